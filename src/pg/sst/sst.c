/*
 * pg/sst/sst.c - see sst.h.
 *
 * What a server that joins knows of itself; the session on the donor is in sst/donor.h.
 *
 * How: libpq without blocking, under this process's latch, so that a donor
 * that hangs costs its timeout and nothing else.  Passwords stay where libpq
 * looks for them: in the password file, or in mgrepl.sst_conninfo, from where a
 * program gets them through its environment, never through its arguments.
 */
#include "postgres.h"

#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/twophase.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "common/controldata_utils.h"
#include "common/file_perm.h"
#include "common/string.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "replication/origin.h"
#include "replication/slot.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/pmsignal.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "core/address.h"
#include "host/os/program.h"
#include "host/os/user_files.h"
#include "pg/condition/new_node.h"
#include "pg/config/follow.h"
#include "pg/node/shmem.h"
#include "pg/sst/inherit.h"
#include "pg/sst/options.h"
#include "pg/sst/own_fit.h"
#include "pg/sst/prepared.h"
#include "pg/sst/sst.h"
#include "pg/sst/swap.h"
#include "pg/storage/tablespaces.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/names.h"
#include "pg/util/waits.h"

#define CONNECT_MS		5000

static const char permission_hint[] =
	"Set mgrepl.sst_conninfo (user, passfile, sslmode ...) on this node. In the donor's pg_hba.conf, allow that role to connect to the database and to \"replication\".";

MgDumpHere	mgrepl_dump_here;

void
mgrepl_sst_check(void)
{
	CHECK_FOR_INTERRUPTS();
	if (!PostmasterIsAlive())
		proc_exit(1);			/* there is no server any more that could get it */
	if (pg_atomic_read_u32(&mgrepl_shared->transfer.cancelled) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_QUERY_CANCELED),
				 errmsg("the state transfer was canceled")));
}

bool
mgrepl_sst_wait(int fd, short events, int ms)
{
	int			wanted = (events & POLLIN ? WL_SOCKET_READABLE : 0) | (events & POLLOUT ? WL_SOCKET_WRITEABLE : 0);

	(void) WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | WL_TIMEOUT | wanted, fd, ms, MgWaitEvent(TRANSFER));
	ResetLatch(MyLatch);
	mgrepl_sst_check();
	return true;
}

bool
mgrepl_sst_is_logical(void)
{
	return strcmp(mgrepl_prepared_method(), MGREPL_SST_METHOD_DUMP) == 0;
}

/* ---------------------------------------------------------------- connection */

#define OPTIONS_MAX 64

PGconn *
mgrepl_sst_connect(const char *sql_address, bool replication, mg_trouble *trouble)
{
	return mgrepl_sst_connect_with(mgrepl_sst_options(), sql_address, replication, trouble);
}

/* Combines the address and the connection string; the latter wins. */
PGconn *
mgrepl_sst_connect_with(const char *conninfo, const char *sql_address, bool replication, mg_trouble *trouble)
{
	PGconn	   *conn;
	const char *keywords[OPTIONS_MAX + 8];
	const char *values[OPTIONS_MAX + 8];
	char		address[MG_ADDRESS_BYTES_MAX];
	const char *host;
	const char *port;
	char	   *error = NULL;
	PQconninfoOption *options = PQconninfoParse(conninfo, &error);
	int			n = 0;

	if (options == NULL)
	{
		if (error != NULL)
			error[strcspn(error, "\n")] = '\0';
		mg_trouble_is(trouble, "Use the form \"user=... passfile=... sslmode=...\".",
				   "mgrepl.sst_conninfo cannot be used: %s", error != NULL ? error : "out of memory");
		PQfreemem(error);
		return NULL;
	}
	strlcpy(address, sql_address, sizeof(address));
	if (!mg_address_split(address, &host, &port))
	{
		PQconninfoFree(options);
		mg_trouble_is(trouble, "Set mgrepl.sql_address on that member.", "its SQL address is not known");
		return NULL;
	}
	keywords[n] = "host";
	values[n++] = host;
	keywords[n] = "port";
	values[n++] = port;
	keywords[n] = "application_name";
	values[n++] = "mgrepl joiner";
	keywords[n] = "keepalives_idle";
	values[n++] = "5";
	for (PQconninfoOption *o = options; o->keyword != NULL && n < OPTIONS_MAX; o++)
		if (o->val != NULL && strcmp(o->keyword, "dbname") != 0)
		{
			/* A later one of the same name wins, but "host" beats a "hostaddr" of ours never given. */
			keywords[n] = o->keyword;
			values[n++] = o->val;
		}
	keywords[n] = "dbname";
	values[n++] = replication ? "replication" : mgrepl_cluster_database;	/* the names that a password file knows */
	keywords[n] = "replication";
	values[n++] = replication ? "true" : "false";
	keywords[n] = values[n] = NULL;

	mg_user_files_choose();
	conn = PQconnectStartParams(keywords, values, 0);
	PQconninfoFree(options);
	if (conn == NULL)
	{
		mg_trouble_is(trouble, "", "out of memory");
		return NULL;
	}
	if (!mg_donor_await_connection(conn, CONNECT_MS))
	{
		PQfinish(conn);
		mg_trouble_is(trouble, "Check mgrepl.sql_address of that member, its listen_addresses and the network.",
					  "no connection to %s within %d s", sql_address, CONNECT_MS / 1000);
		return NULL;
	}
	if (PQstatus(conn) != CONNECTION_OK)
	{
		/* The server's own refusals (password, pg_hba) begin with FATAL. */
		bool		refused = strstr(PQerrorMessage(conn), "FATAL") != NULL || PQconnectionNeedsPassword(conn);

		mg_trouble_is(trouble, refused ? permission_hint :
				   "Check mgrepl.sql_address of that member, its listen_addresses and the network.",
				   "%s", mg_donor_said(conn));
		PQfinish(conn);
		return NULL;
	}
	(void) PQsetnonblocking(conn, 1);
	if (!replication && !(mg_donor_set_session(conn, PQbackendPID(conn), trouble) && mg_donor_as_user(conn, trouble)))
	{
		PQfinish(conn);
		return NULL;
	}
	return conn;
}

void
mgrepl_sst_close(MgSst *sst)
{
	if (sst->conn != NULL)
		PQfinish(sst->conn);
	sst->conn = NULL;
}

/* --------------------------------------------------------------- the choice */

bool
mgrepl_sst_probe(MgSst *sst, mg_trouble *trouble)
{
	const char *wanted = mg_join_request_get(mgrepl_new_node_request(), MG_JOIN_DONORS);
	PGconn	   *conn = mgrepl_sst_connect(sst->donor.sql_address, false, trouble);
	bool		good = conn != NULL &&
		mg_choice_look(conn, MG_PG_MAJOR, sst->donor.name, wanted != NULL ? wanted : mgrepl_sst_donor,
					   sst->donor.segment != mgrepl_segment, &sst->choice, trouble);

	PQfinish(conn);
	return good;
}

/* ------------------------------------------------------- does its data fit? */

static bool
files_fit(MgSst *sst, mg_trouble *trouble)
{
	mg_here		here = mgrepl_fit_here();
	int			prepared_max;

	if (!mg_fit_donor(sst->conn, &sst->data, &here, trouble) ||
		!mgrepl_inherit_for_transfer(sst->conn, trouble))
		return false;
	prepared_max = mgrepl_config_raise_prepared_max(sst->data.prepared_max);
	return sst->data.prepared_max <= prepared_max ||
		mg_trouble_is(trouble, "The setting defaults to max_connections. "
					  "Set either one to at least the donor's value, and restart.",
					  "its max_prepared_transactions is %d, this server's is %d",
					  sst->data.prepared_max, prepared_max);
}

/*
 * What a dump can be loaded from.  Keys of rows are compared between nodes by
 * hashes of values, of lower(name) for example: encoding and locale must agree.
 */
static bool
rows_fit(const mg_donation *d, mg_trouble *trouble)
{
	static const char newdb[] = "Re-create this server's database with the encoding and locale of the cluster's database.";
	const MgDumpHere *here = &mgrepl_dump_here;

	if (d->major > MG_PG_MAJOR)
		return mg_trouble_is(trouble, "Install the cluster's major version, or a later one, on this node.",
							 "it runs PostgreSQL %d, which pg_dump of PostgreSQL %d cannot dump", d->major, MG_PG_MAJOR);
	if (strcmp(d->extension_version, MGREPL_VERSION) != 0)
		return mg_trouble_is(trouble, "Install the same version of mgrepl on every node, and run ALTER EXTENSION mgrepl UPDATE on a member.",
							 "its extension mgrepl is of version %s, but this server's is of version %s", d->extension_version, MGREPL_VERSION);
	if (strcmp(d->encoding, here->encoding) != 0)
		return mg_trouble_is(trouble, newdb, "its database has the encoding %s, but this server's has %s", d->encoding, here->encoding);
	if (strcmp(d->collate, here->collate) != 0 || strcmp(d->ctype, here->ctype) != 0 || strcmp(d->provider, here->provider) != 0)
		return mg_trouble_is(trouble, newdb, "its database has the locale \"%s\", \"%s\" (%s), but this server's has \"%s\", \"%s\" (%s)",
							 d->collate, d->ctype, d->provider, here->collate, here->ctype, here->provider);
	return true;
}

/* From now on the control session is in a transaction: as long as that lives, the snapshot does. */
static bool
export_snapshot(MgSst *sst, mg_trouble *trouble)
{
	PGresult   *r = mg_donor_query(sst->conn, "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY", NULL, "", trouble);

	if (r == NULL)
		return false;
	PQclear(r);
	r = mg_donor_query(sst->conn, "SELECT snapshot, gtid, epoch FROM mgrepl.export_snapshot()", NULL, permission_hint, trouble);
	if (r == NULL)
		return false;
	strlcpy(sst->snapshot, PQgetvalue(r, 0, 0), sizeof(sst->snapshot));
	strlcpy(sst->data.gtid, PQgetvalue(r, 0, 1), sizeof(sst->data.gtid));
	sst->epoch = strtoull(PQgetvalue(r, 0, 2), NULL, 10);
	PQclear(r);
	return true;
}

/*
 * pg_hba.conf has lines of their own for replication, which are easily forgotten.
 * Found out by pg_basebackup it would be told after join() has returned.
 */
static bool
may_replicate(const MgSst *sst, mg_trouble *trouble)
{
	PGconn	   *conn = mgrepl_sst_connect(sst->donor.sql_address, true, trouble);

	PQfinish(conn);
	return conn != NULL;
}

/* The server at a member's address may have been bootstrapped by force since it was offered. */
bool
mgrepl_sst_is_on_branch(const MgSst *sst, mg_trouble *trouble)
{
	mg_branch_name wanted = mg_branch_name_of(mgrepl_shared->transfer.branch.id);
	PGresult   *r = mg_donor_query(sst->conn, "SELECT coalesce(max(value), 'initial') FROM mgrepl.status WHERE name = 'branch'",
								   NULL, "", trouble);
	bool		good = r != NULL &&
		(strcmp(PQgetvalue(r, 0, 0), wanted.text) == 0 ||
		 mg_trouble_is(trouble, "Check mgrepl.sql_address of that member, and whether it was bootstrapped by force.",
					   "it is on branch %s, but the cluster is on branch %s", PQgetvalue(r, 0, 0), wanted.text));

	PQclear(r);
	return good;
}

bool
mgrepl_sst_donate(MgSst *sst, mg_trouble *trouble)
{
	if (strcmp(mgrepl_prepared_method(), MGREPL_SST_METHOD_BASEBACKUP) == 0 && !may_replicate(sst, trouble))
		return false;
	if ((sst->conn = mgrepl_sst_connect(sst->donor.sql_address, false, trouble)) == NULL || !mg_donor_ask(sst->conn, mgrepl_node_name, permission_hint, &sst->data, trouble))
		return false;
	if (!mgrepl_sst_is_on_branch(sst, trouble))
		return false;
	if (!mgrepl_sst_is_logical())
		return files_fit(sst, trouble);
	return rows_fit(&sst->data, trouble) && mgrepl_inherit_for_transfer(sst->conn, trouble) && export_snapshot(sst, trouble);
}

/* ------------------------------------------------------------ where it goes */

/*
 * Makes a directory for the copy alone: `wanted`, or, if something is there, one
 * beside it, or in it where it is a disk's root or its parent is not ours.  A
 * directory that was found is never used itself, however empty: it may just have
 * been made by another server's transfer.
 */
static bool
find_place(const char *wanted, MgSwapPlace *place, mg_trouble *trouble)
{
	char		parent[MAXPGPATH];

	strlcpy(place->path, wanted, sizeof(place->path));
	strlcpy(parent, wanted, sizeof(parent));
	get_parent_directory(parent);

	/* On a former member, a missing parent is probably a volume that is not mounted. */
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES)
		(void) pg_mkdir_p(parent, pg_dir_create_mode);
	if (mkdir(wanted, pg_dir_create_mode) == 0 ||
		mg_data_make_place(wanted, pg_dir_create_mode, place->path, sizeof(place->path)))
		return true;
	return mg_trouble_is(trouble, "Mount or create the parent directory, and allow the server's operating system user to create directories there.",
					  "could not create directory \"%s\" or \"%s\": %m", wanted, place->path);
}

bool
mgrepl_sst_has_room(MgSst *sst, mg_trouble *trouble)
{
	mg_room    *room = palloc0(sizeof(mg_room));

	return mg_room_add(room, DataDir, sst->data.all_bytes, trouble) && mg_room_is_there(room, trouble);
}

/* WAL that lies on another disk stays there. */
static bool
find_wal_place(MgSst *sst, MgSwapPlace *places, int *n, mg_trouble *trouble)
{
	const char *wanted = mg_join_request_get(mgrepl_new_node_request(), MG_JOIN_WAL_DIRECTORY);
	char		target[MAXPGPATH];
	ssize_t		len = readlink("pg_wal", target, sizeof(target) - 1);

	sst->wal_place[0] = '\0';
	if (len <= 0 && wanted == NULL)
		return true;
	target[Max(len, 0)] = '\0';
	if (wanted != NULL ? !mgrepl_prepared_place_wal(wanted, &places[*n], trouble) :
		!find_place(target, &places[*n], trouble))
		return false;
	strlcpy(sst->wal_place, places[*n].path, sizeof(sst->wal_place));
	(*n)++;
	return true;
}

void
mgrepl_sst_drop_places(const MgSwapPlace *places, int n)
{
	for (int i = 0; i < n; i++)
		(void) rmdir(places[i].path);
}

/* Only the operator can tell a lost volume from a late one, and does so by creating its path. */
bool
mgrepl_sst_volumes_allow_copy(bool is_automatic, mg_trouble *trouble)
{
	const char *absent = mgrepl_tablespaces_absent_location();

	if (absent != NULL)
		return mg_trouble_is(trouble, "Mount its volume. If that is lost, create the directory on "
							 "a new one, and call mgrepl.rebuild().",
							 "the tablespace directory \"%s\" does not exist on this node", absent);
	if (is_automatic && !mgrepl_tablespaces_are_available())
		return mg_trouble_is(trouble, "Mount the right volume, or call mgrepl.rebuild().",
							 "the volume of a tablespace is unavailable on this node");
	return true;
}

/* Returns a palloc'd location without all that find_place() may have appended. */
static char *
original_location(const char *location)
{
	char	   *path = pstrdup(location);

	mg_data_original_place(path);
	while (pg_str_endswith(path, "/data"))
		get_parent_directory(path);
	return path;
}

static bool
find_own_by_path(const char *location, char own[MAXPGPATH])
{
	const char *wanted = original_location(location);
	DIR		   *dir = AllocateDir("pg_tblspc");
	const struct dirent *entry;
	bool		found = false;

	while (!found && (entry = ReadDirExtended(dir, "pg_tblspc", LOG)) != NULL)
		found = mgrepl_tablespace_location(atooid(entry->d_name), own) &&
			strcmp(original_location(own), wanted) == 0;
	FreeDir(dir);
	return found;
}

/*
 * Finds this node's location for a tablespace of the donor.  CREATE TABLESPACE is local, so an OID
 * can belong to another tablespace here, and this process cannot read the names.  The path is
 * therefore tried first, and OIDs count only if this node has all of the donor's.
 */
static bool
find_own_location(const mg_donation *data, const mg_tablespace *space, char own[MAXPGPATH])
{
	if (find_own_by_path(space->location, own))
		return true;
	for (int i = 0; i < data->n_tablespaces; i++)
		if (!mgrepl_tablespace_location(atooid(data->tablespaces[i].oid), own))
			return false;
	return mgrepl_tablespace_location(atooid(space->oid), own);
}

/* A new place is on the disk of the location that it replaces. */
bool
mgrepl_sst_would_have_room(const mg_donation *data, mg_trouble *trouble)
{
	mg_room    *room = palloc0(sizeof(mg_room));
	bool		good = true;

	for (const mg_tablespace *t = data->tablespaces; good && t < data->tablespaces + data->n_tablespaces; t++)
	{
		char		own[MAXPGPATH];

		good = mg_room_add(room, find_own_location(data, t, own) ? own : t->location, t->bytes, trouble);
	}
	good = good && mg_room_add(room, DataDir, data->bytes, trouble) && mg_room_is_there(room, trouble);
	pfree(room);
	return good;
}

static bool
find_tablespace_place(const MgSst *sst, const mg_tablespace *space, MgSwapPlace *place, mg_trouble *trouble)
{
	char		own[MAXPGPATH];

	if (mgrepl_new_node_is_prepared())
		return mgrepl_prepared_place_tablespace(space->location, place, trouble);
	return find_place(find_own_location(&sst->data, space, own) ? own : space->location, place, trouble);
}

/* Puts the name of the tablespace in front of the error. */
static void
blame_tablespace(const MgSst *sst, const mg_tablespace *space, mg_trouble *trouble)
{
	mg_trouble	ignored;
	PGresult   *name = mg_donor_query(sst->conn, "SELECT spcname FROM pg_catalog.pg_tablespace"
									  " WHERE oid OPERATOR(pg_catalog.=) $1", space->oid, "", &ignored);

	snprintf(trouble->error, sizeof(trouble->error), "tablespace \"%s\": %s",
			 name != NULL ? PQgetvalue(name, 0, 0) : space->oid, pstrdup(trouble->error));
	PQclear(name);
}

bool
mgrepl_sst_find_places(MgSst *sst, MgSwapPlace *places, int *n, mg_trouble *trouble)
{
	mg_room    *room = palloc0(sizeof(mg_room));
	bool		is_automatic = mgrepl_shared->transfer.automatic || mgrepl_shared->transfer.auto_rebuild;
	bool		good = mgrepl_sst_volumes_allow_copy(is_automatic, trouble);

	*n = 0;
	for (int i = 0; good && i < sst->data.n_tablespaces; i++)
	{
		mg_tablespace *t = &sst->data.tablespaces[i];

		good = find_tablespace_place(sst, t, &places[*n], trouble);
		if (good)
		{
			strlcpy(t->place, places[*n].path, sizeof(t->place));
			(*n)++;
			good = mg_room_add(room, t->place, t->bytes, trouble);
		}
		if (!good)
			blame_tablespace(sst, t, trouble);
	}
	good = good && find_wal_place(sst, places, n, trouble) && mg_room_add(room, DataDir, sst->data.bytes, trouble) &&
		mg_room_is_there(room, trouble);
	pfree(room);
	if (!good)
		mgrepl_sst_drop_places(places, *n);
	return good;
}

/* ------------------------------------------------------------------ the copy */

/* What a program is given of the connection's options. */
const char *
mgrepl_sst_option(MgSst *sst, const char *keyword)
{
	PQconninfoOption *options = PQconninfo(sst->conn);
	const char *value = "";

	for (PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
		if (strcmp(o->keyword, keyword) == 0 && o->val != NULL)
			value = pstrdup(o->val);
	PQconninfoFree(options);
	return value;
}

bool
mgrepl_sst_verify(mg_trouble *trouble)
{
	bool		here_ok;
	bool		there_ok;
	ControlFileData *here;
	ControlFileData *there;

	if (access(MGREPL_STAGING_DIR "/" XLOG_CONTROL_FILE, R_OK) != 0)
		return mg_trouble_is(trouble, "Check the state transfer method (mgrepl.sst_method).", "the copy is incomplete: %s is missing", XLOG_CONTROL_FILE);
	here = get_controlfile(DataDir, &here_ok);
	there = get_controlfile(MGREPL_STAGING_DIR, &there_ok);
	if (!there_ok)
		return mg_trouble_is(trouble, "Try again with another donor.", "the copy's control file is damaged");
	if (here->pg_control_version != there->pg_control_version || here->catalog_version_no != there->catalog_version_no ||
		here->maxAlign != there->maxAlign || here->floatFormat != there->floatFormat || here->blcksz != there->blcksz ||
		here->relseg_size != there->relseg_size || here->xlog_blcksz != there->xlog_blcksz ||
		here->xlog_seg_size != there->xlog_seg_size || here->nameDataLen != there->nameDataLen ||
		here->indexMaxKeys != there->indexMaxKeys || here->toast_max_chunk_size != there->toast_max_chunk_size ||
		here->loblksize != there->loblksize || here->float8ByVal != there->float8ByVal)
		return mg_trouble_is(trouble, "Install a compatible PostgreSQL build for the same processor architecture on every node.",
						  "this server cannot read the copy: it comes from a PostgreSQL that was built differently");
	return true;
}
