/*
 * pg/admin/admission.c - see admission.h.
 *
 * The notifier looks at the table once a second.  Appliers carry out rows and do not
 * know what they mean, so nobody could tell it.
 *
 * Whoever can write to the table can let in a node, which may do everything.  So it
 * counts only if it, and its schema, are a superuser's; a trigger keeps out who may
 * write to all tables.  Where it does not count, or is gone, the list stays as it was:
 * members that lose their keys, since its owner has lost a right, would be an outage.
 *
 * So would be an older table: a dump that is restored, with --clean or behind a TRUNCATE,
 * first leaves none or an empty one, and then what was so when it was taken.  Therefore a row
 * that is missing says nothing: who was let in stays so until a row says otherwise.
 * Nor does an older row say anything: each key has the seqno at which it was written, in the
 * table and in the file, and the later one counts.  mgrepl.admission_list() reads the
 * file, too, and gives the table the later rows again.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "funcapi.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "host/net/credentials.h"
#include "host/net/curve.h"
#include "pg/admin/admission.h"
#include "pg/admin/own_key.h"
#include "pg/admin/password.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

PG_FUNCTION_INFO_V1(mgrepl_known_keys);

#define LOOK_MS				1000
#define NO_LOOK_MS			3600000L
#define TROUBLE_MS			60000	/* to the next line in the log */
#define HEADING				"# mgrepl_admission.nodes of cluster "
#define EXPELLED			"expelled "
#define SINCE				"#since "	/* seqno and name; a comment to host/net/credentials.h */

/* ---- lines ---- */

/* Whom a line names, to the end of that line. */
static const char *
named_in(const char *line)
{
	for (int words = strncmp(line, EXPELLED, strlen(EXPELLED)) == 0 ? 1 : 2; words > 0; words--)
	{
		line += strcspn(line, " \n");
		line += *line == ' ';
	}
	return line;
}

static const char *
next_line(const char *line)
{
	line += strcspn(line, "\n");
	return line + (*line == '\n');
}

/* The seqno at which the key of that node was written; 0: not known. */
static int64
since_in(const char *lines, const char *name)
{
	size_t		len = strlen(name);

	for (; *lines != '\0'; lines = next_line(lines))
		if (strncmp(lines, SINCE, strlen(SINCE)) == 0 && strncmp(named_in(lines), name, len) == 0 && named_in(lines)[len] == '\n')
			return strtoll(lines + strlen(SINCE), NULL, 10);
	return 0;
}

/* ---- the table ---- */

typedef enum Column
{
	CLUSTER = 0,
	NAME,
	KIND,
	KEY,
	COLUMNS
} Column;

static bool
is_superusers(Oid schema, Relation rel)
{
	HeapTuple	row = SearchSysCache1(NAMESPACEOID, ObjectIdGetDatum(schema));
	bool		right = HeapTupleIsValid(row) && superuser_arg(((Form_pg_namespace) GETSTRUCT(row))->nspowner) &&
		superuser_arg(rel->rd_rel->relowner);

	if (HeapTupleIsValid(row))
		ReleaseSysCache(row);
	return right;
}

/* False: it has other columns than this version knows. */
static bool
find_columns(Relation rel, AttrNumber columns[COLUMNS])
{
	static const char *const names[COLUMNS] = {"cluster", "name", "kind", "key"};

	for (int i = 0; i < COLUMNS; i++)
	{
		columns[i] = get_attnum(RelationGetRelid(rel), names[i]);
		if (columns[i] == InvalidAttrNumber || TupleDescAttr(RelationGetDescr(rel), columns[i] - 1)->atttypid != TEXTOID)
			return false;
	}
	return true;
}

static char *
column_text(Relation rel, HeapTuple row, AttrNumber column)
{
	bool		isnull;
	Datum		value = heap_getattr(row, column, RelationGetDescr(rel), &isnull);

	return isnull ? NULL : TextDatumGetCString(value);
}

/* 0: not known, as in the table of an earlier version. */
static int64
column_since(Relation rel, HeapTuple row)
{
	AttrNumber	column = get_attnum(RelationGetRelid(rel), "since");
	bool		isnull = true;
	Datum		value = 0;

	if (column != InvalidAttrNumber && TupleDescAttr(RelationGetDescr(rel), column - 1)->atttypid == INT8OID)
		value = heap_getattr(row, column, RelationGetDescr(rel), &isnull);
	return isnull ? 0 : DatumGetInt64(value);
}

/* A row's lines of the file, unless `before` has later ones, or the name was written by hand and would make more lines. */
static void
put_lines(StringInfo lines, const char *before, const char *name, const char *kind, char *key, int64 since)
{
	uint8_t		bytes[MG_KEY_BYTES];
	int			start = lines->len;

	if (name == NULL || name[0] == '\0' || strlen(name) >= MG_NAME_BYTES_MAX || strpbrk(name, "\r\n") != NULL ||
		key == NULL || since < since_in(before, name))
		return;
	if (key[0] == '\0')
		appendStringInfo(lines, EXPELLED "%s\n", name);
	else if (kind != NULL && strcmp(name, MGREPL_PASSWORD_ROW) == 0)
		mgrepl_password_put_lines(lines, kind, key);
	else
		for (const char *one; (one = strsep(&key, " ")) != NULL;)	/* two while the key is replaced */
			if (kind != NULL && mg_key_parse(one, bytes))
				appendStringInfo(lines, "%s %s %s\n", one, strcmp(kind, "arbitrator") == 0 ? kind : "node", name);
	if (since > 0 && lines->len > start)
		appendStringInfo(lines, SINCE "%lld %s\n", (long long) since, name);
}

/* What the file is to say; false: the table cannot be read now, and `trouble` says why if that does not pass. */
static bool
read_table(StringInfo lines, const char *before, const char *cluster, const char **trouble)
{
	Oid			schema = get_namespace_oid(ADMISSION_SCHEMA, true);
	Oid			relid = OidIsValid(schema) ? get_relname_relid(ADMISSION_TABLE, schema) : InvalidOid;
	AttrNumber	columns[COLUMNS];
	Relation	rel;
	SysScanDesc scan;
	HeapTuple	row;

	if (!OidIsValid(relid))
	{
		*trouble = "no longer exists";
		return false;
	}
	if (!ConditionalLockRelationOid(relid, AccessShareLock))
		return false;
	rel = try_relation_open(relid, NoLock);
	if (rel == NULL)
		return false;
	if (!is_superusers(schema, rel))
		*trouble = "or its schema is not owned by a superuser";
	else if (rel->rd_rel->relkind != RELKIND_RELATION || !find_columns(rel, columns))
		*trouble = "is not the table that mgrepl created";
	else
	{
		scan = systable_beginscan(rel, InvalidOid, false, GetActiveSnapshot(), 0, NULL);
		while (HeapTupleIsValid(row = systable_getnext(scan)))
		{
			char	   *of = column_text(rel, row, columns[CLUSTER]);

			/* In a copy of the data that has become another cluster the rows say nothing. */
			if (of != NULL && strcmp(of, cluster) == 0)
				put_lines(lines, before, column_text(rel, row, columns[NAME]), column_text(rel, row, columns[KIND]),
						  column_text(rel, row, columns[KEY]), column_since(rel, row));
		}
		systable_endscan(scan);
	}
	relation_close(rel, AccessShareLock);
	return *trouble == NULL;
}

/* ---- the file ---- */

char *
mgrepl_admission_read(void)
{
	char	   *text = palloc0(MGREPL_ADMISSION_BYTES_MAX + 1);
	FILE	   *file = AllocateFile(MGREPL_ADMISSION_FILE, "r");

	if (file != NULL)
	{
		text[fread(text, 1, MGREPL_ADMISSION_BYTES_MAX, file)] = '\0';
		FreeFile(file);
	}
	return text;
}

bool
mgrepl_admission_is_expelled(const char *name)
{
	char	   *text = mgrepl_admission_read();
	char	   *line = psprintf("\n" EXPELLED "%s\n", name);
	bool		found = strstr(text, line) != NULL || strncmp(text, line + 1, strlen(line + 1)) == 0;

	pfree(line);
	pfree(text);
	return found;
}

static bool
write_lines(const StringInfoData *lines)
{
	FILE	   *file = AllocateFile(MGREPL_ADMISSION_FILE ".new", "w");
	bool		good = file != NULL && fwrite(lines->data, 1, lines->len, file) == (size_t) lines->len;

	if (file != NULL && FreeFile(file) != 0)
		good = false;
	if (!good)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write the list of admitted nodes to \"%s\": %m", MGREPL_ADMISSION_FILE)));
	return good && durable_rename(MGREPL_ADMISSION_FILE ".new", MGREPL_ADMISSION_FILE, LOG) == 0;
}

static bool
is_named(const char *lines, const char *name)
{
	size_t		len = next_line(name) - name;

	for (; *lines != '\0'; lines = next_line(lines))
		if (lines[0] != '#' && strncmp(named_in(lines), name, len) == 0)
			return true;
	return false;
}

/* Adds what was said `before`, behind its heading, about the nodes of which the table says nothing. */
static void
keep_others(StringInfo lines, const char *before)
{
	char	   *said = pstrdup(lines->data);

	for (const char *line = next_line(before), *next; *line != '\0'; line = next)
	{
		next = next_line(line);
		if (strncmp(line, MGREPL_PASSWORD_LINE, strlen(MGREPL_PASSWORD_LINE)) != 0 && !is_named(said, named_in(line)))
			appendBinaryStringInfo(lines, line, next - line);
	}
}

/* Serializes the writers of the file.  The lock names no existing object. */
static void
lock_file(void)
{
	LockSharedObject(NamespaceRelationId, InvalidOid, 0, ExclusiveLock);
}

static void
unlock_file(void)
{
	UnlockSharedObject(NamespaceRelationId, InvalidOid, 0, ExclusiveLock);
}

void
mgrepl_admission_replace_key(const char *name, char *key)
{
	char	   *ending = psprintf("%s\n", name);
	char	   *before;
	StringInfoData lines;

	lock_file();
	before = mgrepl_admission_read();
	initStringInfo(&lines);
	for (const char *line = before; *line != '\0'; line = next_line(line))
		if (strncmp(named_in(line), ending, strlen(ending)) != 0)
			appendStringInfo(&lines, "%.*s\n", (int) strcspn(line, "\n"), line);
	put_lines(&lines, before, name, "node", key, since_in(before, name) + 1);
	if (!write_lines(&lines))
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("could not write file \"%s\"", MGREPL_ADMISSION_FILE),
				 errhint("See the server log.")));
	unlock_file();
	ereport(LOG, (errmsg("mgrepl: mgrepl.readmit() has replaced the key of node \"%s\"", name)));
	pg_atomic_write_u32(&mgrepl_shared->admission_changed, 1);
}

/* In the log, once a minute at most. */
static void
complain(const char *trouble)
{
	static TimestampTz last = 0;
	TimestampTz now = GetCurrentTimestamp();

	if (last != 0 && !TimestampDifferenceExceeds(last, now, TROUBLE_MS))
		return;
	last = now;
	ereport(LOG,
			(errmsg("mgrepl: the list of admitted nodes was not updated: table mgrepl_admission.nodes %s", trouble),
			 errhint("Make a superuser the owner of the schema and the table. If the table was dropped, the next mgrepl.invite() or mgrepl.expel() creates it again.")));
}

/* Has the table changed?  Then so does the file.  False: it cannot be written. */
static bool
follow(const char *cluster)
{
	static bool password_due = true;
	const char *trouble = NULL;
	char	   *heading = psprintf(HEADING "%s\n", cluster);
	char	   *there = mgrepl_admission_read();
	bool		ours = strncmp(there, heading, strlen(heading)) == 0;
	StringInfoData lines;

	initStringInfo(&lines);
	appendStringInfoString(&lines, heading);
	if (!read_table(&lines, ours ? there : "", cluster, &trouble))
	{
		if (trouble == NULL || there[0] == '\0')
			return true;
		if (ours)
		{
			complain(trouble);
			return true;
		}

		/* Another cluster's, of which this data was once. */
	}
	else if (ours)
		keep_others(&lines, there);
	if (password_due || strcmp(there, lines.data) != 0)
		password_due = !mgrepl_node_takes_work() || !mgrepl_password_install(lines.data);
	if (strcmp(there, lines.data) == 0 || (there[0] == '\0' && strcmp(lines.data, heading) == 0))
		return true;
	if (!write_lines(&lines))
		return false;
	ereport(LOG, (errmsg("mgrepl: the list of admitted nodes has changed")));
	pg_atomic_write_u32(&mgrepl_shared->admission_changed, 1);
	return true;
}

long
mgrepl_admission_watch(void)
{
	static TimestampTz next_look = 0;
	MgNodeState state = mgrepl_node_state();
	char		cluster[MG_UUID_TEXT_BYTES];
	mg_uuid		uuid;
	MemoryContext context = CurrentMemoryContext;
	bool		well;

	if (pg_atomic_read_u32(&mgrepl_shared->encrypted) == 0)
		return NO_LOOK_MS;		/* the next change of state wakes it */
	if (GetCurrentTimestamp() < next_look)
		return LOOK_MS;
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	uuid = mgrepl_shared->uuid;
	LWLockRelease(mgrepl_shared->status_lock);

	/* One that is behind the others has an older list than the file may be; a new copy of the data has perhaps no file. */
	if (mg_uuid_is_zero(&uuid) || (state != MG_NODE_SYNCED && state != MG_NODE_DONOR && access(MGREPL_ADMISSION_FILE, F_OK) == 0))
		return LOOK_MS;
	mg_uuid_format(&uuid, cluster);
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	lock_file();
	well = follow(cluster);
	unlock_file();
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(context);
	if (!well)
		next_look = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), TROUBLE_MS);
	return LOOK_MS;
}

/* ---- the file of another node ---- */

/* False: the line gives no key. */
static bool
peer_of_line(const char *line, mg_known_peer *peer)
{
	const char *name = named_in(line);
	size_t		len = strcspn(name, "\n");
	uint8_t		key[MG_KEY_BYTES];

	if (strcspn(line, " \n") != MG_KEY_TEXT_BYTES - 1 || len == 0 || len >= sizeof(peer->name) || name[len] != '\n')
		return false;
	*peer = (mg_known_peer) {.role = strncmp(line + MG_KEY_TEXT_BYTES, "node ", strlen("node ")) == 0 ? MG_ROLE_DATA : MG_ROLE_ARBITRATOR};
	memcpy(peer->name, name, len);
	memcpy(peer->key, line, MG_KEY_TEXT_BYTES - 1);
	if (!mg_key_parse(peer->key, key))
		return false;
	mg_key_format(key, peer->key);
	return true;
}

void
mgrepl_admission_add_later(mg_credentials *to, const char *told)
{
	char	   *own = mgrepl_admission_read();
	mg_known_peer peer;

	/* The seqnos of two clusters cannot be compared.  The file that a token has brought names no cluster. */
	if (strncmp(own, HEADING, strlen(HEADING)) != 0 || strncmp(own, told, next_line(own) - own) == 0)
		for (const char *line = told; *line != '\0' && to->n < MG_KNOWN_PEERS_MAX; line = next_line(line))
			if (peer_of_line(line, &peer) && mg_credentials_find(to, peer.key) == NULL &&
				(!is_named(own, named_in(line)) || since_in(told, peer.name) > since_in(own, peer.name)))
				to->known[to->n++] = peer;
	pfree(own);
}

/* ---- what there is in all ---- */

static void
put_key(ReturnSetInfo *rsinfo, const mg_known_peer *peer, bool own, bool listed)
{
	Datum		values[6];
	bool		nulls[6] = {0};

	values[0] = CStringGetTextDatum(peer->name);
	values[1] = CStringGetTextDatum(peer->role == MG_ROLE_ARBITRATOR ? "arbitrator" : "node");
	values[2] = CStringGetTextDatum(peer->key);
	values[3] = TimestampTzGetDatum(peer->until_us - (int64) (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY);
	nulls[3] = peer->until_us == 0;
	values[4] = BoolGetDatum(own);
	values[5] = BoolGetDatum(listed);
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
}

/* Whom this node lets in, from all lists; and its own key, which a list has or has not. */
Datum
mgrepl_known_keys(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	mg_credentials credentials = {.n = 0};
	mg_known_peer own = {.role = MG_ROLE_DATA};
	uint8_t		key[MG_KEY_BYTES];
	char		reason[MG_REASON_BYTES_MAX];
	bool		listed = false;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	if (mgrepl_own_key_path()[0] == '\0')
		return (Datum) 0;
	if (mg_credentials_read(&credentials, mgrepl_own_key_path(), mgrepl_own_key_peers(), MGREPL_ADMISSION_FILE, reason) != MG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("the node keys cannot be used: %s", reason)));
	if (!mg_curve_public_key(credentials.secret, key))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the installed libzmq does not support CURVE")));
	explicit_bzero(credentials.secret, sizeof(credentials.secret));
	mg_key_format(key, own.key);
	strlcpy(own.name, mgrepl_node_name, sizeof(own.name));
	for (int i = 0; i < credentials.n; i++)
	{
		const mg_known_peer *peer = &credentials.known[i];
		bool		is_own = strcmp(peer->key, own.key) == 0;

		put_key(rsinfo, peer, is_own, true);
		listed = listed || is_own;
	}
	if (!listed)
		put_key(rsinfo, &own, true, false);
	return (Datum) 0;
}
