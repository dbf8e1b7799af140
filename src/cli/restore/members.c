/*
 * cli/restore/members.c - see members.h.
 *
 * The local node's list is preferred, because a backup may name members that were removed since.
 */
#include "cli/restore/members.h"

#include <stdlib.h>

#include "cli/restore/password.h"
#include "core/address.h"
#include "core/branch.h"
#include "host/log/home.h"
#include "host/os/statefile.h"
#include "sst/data_files.h"

#define PING_TIMEOUT_S			"10"
#define DEFAULT_CLUSTER_NAME	"mgrepl"

/* ---- the list ---- */

/* The view is empty if the directory has none, as in a backup of release 1.5. */
static void
read_view(const char *directory, mg_view *view)
{
	static char bytes[MG_STATEFILE_BYTES_MAX];
	char		path[CLI_PATH_MAX];
	size_t		len;
	mg_reader	reader;

	snprintf(path, sizeof(path), "%s/" MG_LAST_VIEW_FILE, directory);
	if (mg_statefile_read(path, bytes, sizeof(bytes), &len) != MG_OK)
		len = 0;
	mg_reader_init(&reader, bytes, len);
	if (mg_read_u16(&reader) != MG_LAST_VIEW_VERSION || mg_view_decode(&reader, view) != MG_OK)
		memset(view, 0, sizeof(*view));
}

static void
add_member(cli_old_members *members, const char *name, const char *sql_address, bool is_arbitrator)
{
	cli_old_member *member = members->list;

	while (member < members->list + members->n && strcmp(member->name, name) != 0)
		member++;
	if (member < members->list + members->n || members->n == 2 * MG_MEMBERS_MAX ||
		(members->local_name != NULL && strcmp(name, members->local_name) == 0))
		return;
	snprintf(member->name, sizeof(member->name), "%s", name);
	snprintf(member->sql_address, sizeof(member->sql_address), "%s", sql_address);
	member->is_arbitrator = is_arbitrator;
	members->n++;
}

/* A staging copy has the original's UUID, but its own name.  A backup may lack its settings. */
static bool
has_other_name(const cli_saved *local, const cli_saved *backup)
{
	const char *name = cli_saved_get(backup, "mgrepl.cluster_name",
									 backup->files.n > 0 ? DEFAULT_CLUSTER_NAME : NULL);

	return name != NULL &&
		strcmp(name, cli_saved_get(local, "mgrepl.cluster_name", DEFAULT_CLUSTER_NAME)) != 0;
}

bool
cli_members_find(const cli_restore *p, cli_old_members *members)
{
	static mg_view in_backup;
	static mg_view local;
	const mg_view *view;

	read_view(p->backup, &in_backup);
	if (members->local_name != NULL)
		read_view(p->node.server.pgdata, &local);
	if ((local.n > 0 && in_backup.n > 0 && !mg_uuid_equal(&local.uuid, &in_backup.uuid)) ||
		has_other_name(members->config, &p->saved))
	{
		cli_error("the node in \"%s\" belongs to another cluster than the backup",
				  p->node.server.pgdata);
		cli_hint("For a separate cluster, restore into an empty directory with --staging.");
		return false;
	}

	/* After an earlier restore, the local node knows only itself until the others have joined. */
	view = mg_view_size(&local) > 1 || in_backup.n == 0 ? &local : &in_backup;
	if (view->n == 0)
	{
		cli_error("warning: the backup does not record its cluster's members, so none is closed");
		cli_hint("Make sure that all other nodes are stopped.");
		return true;
	}
	mg_uuid_format(&view->uuid, members->cluster);
	for (const mg_member *m = view->members; m < view->members + mg_view_size(view); m++)
		add_member(members, m->name, m->sql_address, m->role != MG_ROLE_DATA);
	return true;
}

/* ---- sessions ---- */

/* The password may have changed since the backup, so the local node's is tried first. */
static PGconn *
log_in(const cli_restore *p, const cli_old_members *members, const char *host, const char *port)
{
	const char *directories[] = {p->node.server.pgdata, p->backup};
	cli_target	target = {.host = host,.port = port,.user = p->target.user,.quiet = true,
		.database = cli_saved_get(members->config, "mgrepl.database", "postgres"),
		.application = p->target.application,.scope = CLI_MAIN_ONLY};
	PGconn	   *conn = NULL;
	mg_login	login;
	char	   *options;

	if (target.user != NULL)
		return cli_connect(&target);
	options = mg_transfer_options(p->backup,
								  cli_saved_get(members->config, "mgrepl.sst_conninfo", ""));
	target.conninfo = options[0] != '\0' ? options : NULL;
	for (size_t i = 0; conn == NULL && i < sizeof(directories) / sizeof(directories[0]); i++)
	{
		target.password = cli_password_read(directories[i], &login) ? login.password : NULL;
		conn = cli_connect(&target);
	}
	free(options);
	return conn;
}

/* Returns NULL if the member cannot be used, and then sets whether its server has responded. */
static PGconn *
connect_to(const cli_restore *p, const cli_old_members *members, const cli_old_member *member,
		   bool *responds)
{
	static const char *const keywords[] = {"host", "port", "connect_timeout", NULL};
	char		address[MG_ADDRESS_BYTES_MAX];
	const char *values[] = {NULL, NULL, PING_TIMEOUT_S, NULL};

	memcpy(address, member->sql_address, sizeof(address));
	*responds = address[0] != '\0' && mg_address_split(address, &values[0], &values[1]) &&
		PQpingParams(keywords, values, 0) != PQPING_NO_RESPONSE;
	return *responds ? log_in(p, members, values[0], values[1]) : NULL;
}

static bool
add_known_members(PGconn *conn, cli_old_members *members)
{
	PGresult   *rows = cli_query(conn, "SELECT name, sql_address FROM mgrepl.last_view_rows()", 0,
								 NULL);

	for (int i = 0; i < PQntuples(rows); i++)
		add_member(members, PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1), false);
	PQclear(rows);
	return rows != NULL;
}

bool
cli_members_note_branch(PGconn *conn, cli_old_members *members)
{
	mg_branch_name name = {""};
	uint64_t	id;

	if (!cli_value(conn, "SELECT coalesce(max(value), '') FROM mgrepl.status WHERE name = 'branch'",
				   NULL, name.text, sizeof(name.text)))
		return false;
	id = strtoull(name.text, NULL, 16);	/* 0 for "initial" */
	if (name.text[0] != '\0' && (!members->has_branch || mg_branch_outranks(id, members->branch)))
	{
		members->has_branch = true;
		members->branch = id;
	}
	return true;
}

/* Sets `*conn` if the member is to be closed. */
static bool
examine(const cli_restore *p, cli_old_members *members, cli_old_member *member, PGconn **conn)
{
	char		cluster[MG_UUID_TEXT_BYTES] = "";
	char		function[64];
	bool		responds;

	cli_say("contacting node \"%s\"", member->name);
	*conn = connect_to(p, members, member, &responds);
	if (!responds)
	{
		cli_error("warning: node \"%s\" does not respond, so it is not closed", member->name);
		cli_hint("Keep clients away from it until you have run its join command.");
		return !cli_interrupted;
	}
	if (*conn == NULL)
		cli_error("cannot close node \"%s\": %s", member->name, cli_connect_failure);
	else if (!cli_value(*conn, "SELECT pg_catalog.to_regproc('mgrepl.close_for_restore')", NULL,
						function, sizeof(function)))
		cli_error("cannot close node \"%s\": it needs version 1.7 of the extension", member->name);
	else if (cli_value(*conn, "SELECT coalesce(pg_catalog.split_part(mgrepl.gtid(), ':', 1), '')",
					   NULL, cluster, sizeof(cluster)))
	{
		if (strcmp(cluster, members->cluster) == 0)
			return add_known_members(*conn, members) && cli_members_note_branch(*conn, members);
		member->is_foreign = cluster[0] != '\0';
		cli_say("the server at %s has no data of this cluster", member->sql_address);
		PQfinish(*conn);
		*conn = NULL;
		return true;
	}
	cli_hint("Stop the server at %s%s, and repeat this command.", member->sql_address,
			 *conn == NULL ? " or specify a superuser with --username" : "");
	return false;
}

/* A call that fails may have closed the node, so it is reopened then. */
static bool
close_member(PGconn *conn, const cli_old_members *members, cli_old_member *member)
{
	char		was_open[8] = "t";
	bool		good = cli_value(conn, "SELECT mgrepl.close_for_restore($1)", members->cluster,
								 was_open, sizeof(was_open));

	member->was_open = was_open[0] == 't';
	member->was_closed = !member->was_open;
	if (good)
		cli_say("node \"%s\" is closed", member->name);
	else
		cli_error("could not close node \"%s\"", member->name);
	return good;
}

bool
cli_members_close(const cli_restore *p, cli_old_members *members)
{
	PGconn	   *conns[2 * MG_MEMBERS_MAX] = {0};
	bool		good = true;

	for (int i = 0; good && i < members->n; i++)
		good = members->list[i].is_arbitrator || examine(p, members, &members->list[i], &conns[i]);
	for (int i = 0; i < members->n; i++)
	{
		good = good && (conns[i] == NULL || close_member(conns[i], members, &members->list[i]));
		PQfinish(conns[i]);
	}
	return good;
}

void
cli_members_reopen(const cli_restore *p, const cli_old_members *members)
{
	for (const cli_old_member *m = members->list; m < members->list + members->n; m++)
	{
		bool		responds;
		PGconn	   *conn;

		if (m->was_closed)
			cli_hint("Node \"%s\" stays closed from an earlier restore. To abandon that, run "
					 "SELECT mgrepl.reopen() there.", m->name);
		if (!m->was_open)
			continue;
		conn = connect_to(p, members, m, &responds);
		if (conn != NULL && cli_execute(conn, "SELECT mgrepl.reopen()"))
			cli_say("node \"%s\" is open again", m->name);
		else
		{
			cli_error("could not reopen node \"%s\"", m->name);
			cli_hint("Run SELECT mgrepl.reopen() there.");
		}
		PQfinish(conn);
	}
}
