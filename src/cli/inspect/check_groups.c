/*
 * cli/inspect/check_groups.c - see check_groups.h.
 *
 * No snapshot spans the two clusters, so a transaction that is committing looks like a difference.
 * A difference of the map counts if it stays for several rounds.  One of a reference table counts
 * if it is found while the table is locked in both clusters; the lock in the group waits for
 * prepared transactions.
 */
#include "cli/inspect/check_groups.h"

#include <stdlib.h>
#include <string.h>

#include "cli/maintenance/member.h"
#include "core/base.h"

#define MAP_ROUNDS		5
#define MAP_PAUSE_MS	500
#define COPY_ROUNDS		3
#define LOCK_WAIT		"10s"

/* Any role can create a schema mgrepl in a database without the extension, but not this wrapper. */
static const char has_groups_sql[] =
"SELECT FROM pg_foreign_data_wrapper WHERE fdwname = 'mgrepl_groups'";

static const char groups_sql[] =
"SELECT name, names, $1::oid IN (SELECT unnest(ARRAY[table_name, shard_name]) FROM mgrepl.shards)"
" FROM mgrepl.groups, LATERAL (SELECT array_agg(t::text) FROM ("
"  SELECT shard_name FROM mgrepl.shards"
"  WHERE group_name = name AND ($1::oid IS NULL OR $1 IN (table_name, shard_name))"
"  UNION ALL SELECT table_name FROM mgrepl.reference_tables"
"  WHERE $1 IS NULL OR table_name = $1) t (t)) n (names)"
" WHERE $1 IS NULL OR names IS NOT NULL ORDER BY name";

static const char options_sql[] =
"SELECT o.option_name, o.option_value FROM pg_foreign_server s"
" JOIN pg_user_mappings m ON m.srvid = s.oid AND m.umuser = 0,"
" pg_options_to_table(s.srvoptions || m.umoptions) o"
" WHERE s.srvname = $1 AND current_setting('is_superuser')::boolean";

/*
 * A move has a second copy of its shards.  A table that is being sharded is left out: until the
 * switch, the map has it in a staging schema, and the groups under its own name.
 */
static const char map_sql[] =
"SELECT coalesce(jsonb_agg(jsonb_build_object('name', shard_name::text, 'parent', table_name::text,"
" 'bound', format('FOR VALUES WITH (modulus %s, remainder %s)', shard_count, shard),"
" 'is_here', group_name = $1)), '[]'), EXISTS (SELECT FROM mgrepl_groups.moves)"
" FROM mgrepl.shards WHERE ($2::oid IS NULL OR $2 IN (table_name, shard_name))"
" AND NOT (pg_identify_object('pg_class'::regclass, table_name, 0)).schema ~ '^\"?mgrepl_new_'";

static const char misplaced_sql[] =
"SELECT m.name, CASE WHEN NOT is_here THEN 'the map has it in another group'"
" WHEN c.oid IS NULL THEN 'missing' ELSE 'not attached to ' || parent || ' ' || bound END"
" FROM jsonb_to_recordset($1) m (name text, parent text, bound text, is_here boolean)"
" LEFT JOIN pg_class c ON c.oid = to_regclass(m.name) LEFT JOIN pg_inherits i ON inhrelid = c.oid"
" WHERE CASE WHEN is_here THEN (inhparent = to_regclass(parent)"
"  AND pg_get_expr(relpartbound, 0) = bound) IS NOT TRUE"
" ELSE inhparent IS NOT NULL AND NOT $2 END ORDER BY 1";

static const char difference_sql[] =
"SELECT mgrepl.check_difference(ARRAY[$1, $2]::jsonb[])";

static const char rows_sql[] =
"SELECT k, CASE WHEN NOT $1::jsonb ? k THEN 'only in the group'"
" WHEN NOT $2::jsonb ? k THEN 'missing in the group' ELSE 'other values in the group' END"
" FROM jsonb_array_elements_text(mgrepl.check_difference(ARRAY[$1, $2]::jsonb[])) k ORDER BY k";

PGresult *
cli_groups_list(PGconn *query, const char *table)
{
	PGresult   *wrapper = cli_query(query, has_groups_sql, 0, NULL);

	if (PQntuples(wrapper) == 0)
		return wrapper;
	PQclear(wrapper);
	return cli_query(query, groups_sql, 1, &table);
}

PGresult *
cli_groups_reference_tables(PGconn *query, const char *table)
{
	return cli_query(query, "SELECT table_name::text FROM mgrepl.reference_tables"
					 " WHERE $1::oid IS NULL OR table_name = $1 ORDER BY 1", 1, &table);
}

/* ---- connections ---- */

/* Leaves out the options that only postgres_fdw knows. */
static void
append_option(PQExpBuffer conninfo, const char *keyword, const char *value)
{
	PQconninfoOption *known = PQconninfoParse("", NULL);

	for (const PQconninfoOption *o = known; o != NULL && o->keyword != NULL; o++)
		if (strcmp(o->keyword, keyword) == 0)
		{
			appendPQExpBuffer(conninfo, " %s=", keyword);
			appendConnStrVal(conninfo, value);
		}
	PQconninfoFree(known);
}

static bool
read_conninfo(PGconn *query, const char *group, PQExpBuffer conninfo)
{
	PGresult   *options = cli_query(query, options_sql, 1, &group);
	bool		good = PQntuples(options) > 0;

	if (options != NULL && !good)
	{
		cli_error("only a superuser can compare group %s", group);
		cli_hint("Specify a superuser with -U, or run the check on a member of the group.");
	}
	for (int i = 0; good && i < PQntuples(options); i++)
		append_option(conninfo, PQgetvalue(options, i, 0), PQgetvalue(options, i, 1));
	PQclear(options);
	if (PQExpBufferBroken(conninfo))
		mg_out_of_memory(0);
	return good;
}

/* Prefers the member that this query node has found usable, which the stored list may lack. */
static PGresult *
find_usable_member(PGconn *query, const char *group)
{
	return cli_exec_params(query, "SELECT host, port FROM mgrepl.stat_group_members WHERE usable"
						   " AND database = current_database() AND group_name = $1 LIMIT 1",
						   1, &group);
}

PGconn *
cli_groups_connect(PGconn *query, const char *group)
{
	PQExpBuffer conninfo = createPQExpBuffer();
	char		named[CLI_NAME_BYTES];
	cli_target	target = {.application = "mgreplctl check",.quiet = true,.scope = CLI_AS_NAMED};
	PGresult   *usable;
	PGconn	   *conn = NULL;

	if (!read_conninfo(query, group, conninfo))
	{
		destroyPQExpBuffer(conninfo);
		return NULL;
	}
	target.conninfo = conninfo->data;
	memcpy(named, cli_named_database, sizeof(named));
	usable = find_usable_member(query, group);
	if (PQntuples(usable) == 1)
	{
		cli_target	member = target;

		member.host = PQgetvalue(usable, 0, 0);
		member.port = PQgetvalue(usable, 0, 1);
		conn = cli_connect(&member);
	}
	if (conn == NULL)
		conn = cli_connect(&target);
	PQclear(usable);
	destroyPQExpBuffer(conninfo);
	memcpy(cli_named_database, named, sizeof(named));
	if (conn == NULL)
	{
		cli_error("could not connect to group %s: %s", group, cli_connect_failure);
		cli_hint("The check logs in like a query node, so run it on the machine of one.");
	}
	return conn;
}

/* Each statement of the new session sees all commits of its cluster, and its locks hold there. */
static PGconn *
open_transparent(PGconn *like)
{
	PGconn	   *conn = cli_connect_alike(like, PQhost(like), PQport(like));

	if (cli_execute(conn, "SET mgrepl.mode = transparent") &&
		cli_execute(conn, "SET lock_timeout = '" LOCK_WAIT "'"))
		return conn;
	PQfinish(conn);
	return NULL;
}

/* Prints and frees the differences, each a name and a reason.  Returns the exit code. */
static int
report(const char *label, const char *what, PGresult *differences, const char *hint)
{
	int			n = PQntuples(differences);

	if (differences == NULL)
		return CLI_FAILED;
	if (n == 0)
		cli_say("%s: the same", label);
	else
		printf("%s: %d %s\n", label, n, what);
	for (int i = 0; i < n; i++)
		printf("  %s: %s\n", PQgetvalue(differences, i, 0), PQgetvalue(differences, i, 1));
	if (n > 0)
		cli_hint("%s", hint);
	PQclear(differences);
	return n == 0 ? CLI_DONE : CLI_DIFFERENT;
}

/* ---- the shard map ---- */

static PGresult *
find_misplaced(PGconn *query, PGconn *member, const char *group, const char *table)
{
	PGresult   *map = cli_query(query, map_sql, 2, (const char *[]) {group, table});
	PGresult   *found = map == NULL ? NULL :
		cli_query(member, misplaced_sql, 2,
				  (const char *[]) {PQgetvalue(map, 0, 0), PQgetvalue(map, 0, 1)});

	PQclear(map);
	return found;
}

int
cli_groups_check_map(PGconn *query, PGconn *member, const char *group, const char *table,
					 const char *label)
{
	/* A node that lags behind a move would otherwise differ in every round. */
	PGconn	   *conns[] = {open_transparent(query), open_transparent(member)};
	PGresult   *found = NULL;

	if (conns[0] != NULL && conns[1] != NULL)
		found = find_misplaced(conns[0], conns[1], group, table);
	for (int round = 1; round < MAP_ROUNDS && PQntuples(found) > 0; round++)
	{
		PQclear(found);
		found = cli_pause(MAP_PAUSE_MS) ? find_misplaced(conns[0], conns[1], group, table) : NULL;
	}
	PQfinish(conns[0]);
	PQfinish(conns[1]);
	return report(label, "shards differ", found, "If mgrepl.in_doubt is empty, the group was "
				  "changed directly, or the clusters were restored to different points.");
}

/* ---- reference tables ---- */

typedef struct copies
{
	PGconn	   *conns[2];		/* the query node, and the member */
	PGresult   *hashes[2];
	const char *table;
	char		buckets[32];
} copies;

/* Hashes the buckets of both, or the rows of these buckets, and runs `sql` on the results. */
static PGresult *
compare_hashes(copies *c, const char *among, const char *sql)
{
	const char *values[] = {c->table, c->buckets, among};

	for (int i = 0; i < 2; i++)
	{
		PQclear(c->hashes[i]);
		c->hashes[i] = cli_query(c->conns[i], "SELECT mgrepl.check_rows($1, $2, $3)", 3, values);
		if (c->hashes[i] == NULL)
			return NULL;
	}
	return cli_query(c->conns[0], sql, 2, (const char *[]) {PQgetvalue(c->hashes[0], 0, 0),
					 PQgetvalue(c->hashes[1], 0, 0)});
}

/* Writers lock the table in the same order. */
static bool
lock_both(const copies *c)
{
	char		sql[CLI_TEXT_MAX];

	snprintf(sql, sizeof(sql), "LOCK TABLE ONLY %s IN SHARE MODE", c->table);
	for (int i = 0; i < 2; i++)
		if (!cli_execute(c->conns[i], "BEGIN") || !cli_execute(c->conns[i], sql))
			return false;
	return true;
}

/* Returns the rows that differ.  The locks end with the sessions. */
static PGresult *
find_different_rows(copies *c)
{
	PGresult   *found;
	PGresult   *buckets;

	for (int round = 0; round < COPY_ROUNDS; round++)
	{
		found = compare_hashes(c, NULL, rows_sql);
		if (PQntuples(found) == 0)
			return found;
		PQclear(found);
	}
	if (!lock_both(c) || (buckets = compare_hashes(c, NULL, difference_sql)) == NULL)
		return NULL;
	found = compare_hashes(c, PQgetvalue(buckets, 0, 0), rows_sql);
	PQclear(buckets);
	return found;
}

int
cli_groups_check_copy(PGconn *query, PGconn *member, const char *name, const char *label)
{
	copies		c = {.conns = {open_transparent(query), open_transparent(member)},.table = name};
	PGresult   *found = NULL;

	if (c.conns[0] != NULL && c.conns[1] != NULL &&
		cli_value(query, "SELECT greatest(16, least(65536, reltuples / 500))::integer FROM pg_class"
				  " WHERE oid = $1::regclass", name, c.buckets, sizeof(c.buckets)))
		found = find_different_rows(&c);
	for (int i = 0; i < 2; i++)
	{
		PQclear(c.hashes[i]);
		PQfinish(c.conns[i]);
	}
	return report(label, "rows differ from the query cluster", found,
				  "Correct these rows on a member of the group, with the values of a query node.");
}
