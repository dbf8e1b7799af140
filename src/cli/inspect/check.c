/*
 * cli/inspect/check.c - do all nodes hold the same rows, and which differ?
 *
 * Nobody is kept from writing while tables are read.  So each node is read at a
 * moment of its own, and what was being written then seems to differ.  Whatever seems
 * so is asked for again, by its key, when all nodes have committed what the first had;
 * what still differs after some rounds is asked for while the cluster holds off writers
 * of that table, all nodes at one seqno: that answer counts.
 *
 * The servers do the work: a table is hashed in buckets, only rows of buckets that
 * differ travel (mgrepl.check_rows), and a server compares (mgrepl.check_difference).
 *
 * That takes eight statements for a table.  Small tables are therefore hashed in batches first, and
 * need no further statement if all nodes return the same hashes.
 *
 * A repair writes on the nodes that are wrong, outside of the order of writesets.  That is
 * safe while nothing of the order changes the table there, between the moment at which the
 * nodes were compared and the COMMIT.  The cluster's lock holds writers off, but it is gone
 * when the node that has it leaves.  So each node has a lock of its own as well, taken before
 * all have committed what any has heard of: an applier that needs the table later rolls the
 * repair back.  Each node's COMMIT stands alone, and makes rows there what most nodes hold.
 *
 * Other replicated databases need no extension.  Each is checked through a second connection to
 * each node, which creates temporary copies of the functions.
 *
 * The members of a database's node groups are compared in the same way, one group after the other.
 * check_groups.h compares each group with the query cluster.
 */
#include "cli/command.h"

#include <stdlib.h>
#include <string.h>

#include "cli/inspect/check_groups.h"
#include "cli/maintenance/member.h"
#include "core/address.h"

#define NODES_MAX		CLI_CONNECTIONS_MAX
#define PASSES		10			/* of a table of which too many rows seem to differ */
#define ROUNDS			5
#define TRIES			100			/* while definitions change */
#define BATCH_TABLES	50			/* a batch holds their locks until it ends */
#define BATCH_TABLE_BYTES "262144"	/* a larger table is left out of a batch */
#define WAIT_MS			"60000"
#define LOCK_WAIT		"10s"
#define BEGIN			"BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE"	/* each statement sees what it has waited for */

typedef struct Node
{
	char		name[128];
	PGconn	   *conn;			/* to the database that is being checked */
	PGconn	   *main_conn;
	PGresult   *answer;
	bool		has_read_error; /* its data files may be damaged */
	int			repaired;		/* rows, in the transaction that is open */
} Node;

static Node nodes[NODES_MAX];
static int	n_nodes;
static bool stands_still;		/* a node does not commit what the others have */
static bool unreadable;			/* this role may not read some table */
static cli_progress progress;	/* of the tables of one database */

/* The replicated databases.  The first row is the main one. */
static PGresult *databases;
enum
{
	DB_OID, DB_NAME, DB_QUOTED
};
#define MAIN_DATABASE	0

static int	database = MAIN_DATABASE;	/* the row of the one that is being checked */
static bool names_database;		/* there are several, and one of them is being checked */

/* While the nodes are the members of a node group, its name for messages, such as "group a of shop" */
static char group_label[3 * CLI_NAME_BYTES + 32];

/* The table of the main database that is being checked, and its name under the user's search_path */
static const char *current_table;
static char current_table_shown[CLI_TEXT_MAX / 2];

/* Names an object in a message.  The result is valid until the next call. */
static const char *
label(const char *name)
{
	static char text[CLI_TEXT_MAX];

	if (name == current_table)
		name = current_table_shown;
	if (!names_database && group_label[0] == '\0')
		return name;
	snprintf(text, sizeof(text), "%s in %s", name, group_label[0] != '\0' ? group_label : PQgetvalue(databases, database, DB_QUOTED));
	return text;
}

/* Replaces each @ with the schema of mgrepl's functions.  The result is valid until the next call. */
static const char *
own(const char *sql)
{
	static char text[CLI_TEXT_MAX];

	text[0] = '\0';
	for (const char *at; (at = strchr(sql, '@')) != NULL; sql = at + 1)
		(void) cli_append(text, sizeof(text), "%.*s%s.", (int) (at - sql), sql, database != MAIN_DATABASE ? "pg_temp" : "mgrepl");
	(void) cli_append(text, sizeof(text), "%s", sql);
	return text;
}

/* For the last line: among a hundred tables one that differs is easily missed. */
typedef struct Names
{
	int			n;
	char		text[CLI_TEXT_MAX];		/* as many of them as there is room for */
} Names;

static int	n_same;
static Names differing;
static Names not_compared;

static void
add_name(Names *names, const char *name)
{
	(void) cli_append(names->text, sizeof(names->text), "%s%s", names->n++ > 0 ? ", " : "", label(name));
}

/* What libpq says of a node, which ends with a newline. */
static void
say_trouble(const char *what, PGconn *conn)
{
	const char *message = conn != NULL ? PQerrorMessage(conn) : "the node advertises no SQL address";

	cli_error("%s: %.*s", what, (int) strcspn(message, "\n"), message);
}

/* Was it in the way of a statement of another node, and in no transaction that is lost by that? */
static bool
made_way(const Node *node)
{
	const char *state = PQresultErrorField(node->answer, PG_DIAG_SQLSTATE);

	return state != NULL && strcmp(state, "40001") == 0 && PQtransactionStatus(node->conn) == PQTRANS_IDLE;
}

/* Can the node's error be due to damaged files?  Only verification decides that. */
static bool
is_read_error(const Node *node)
{
	static const char *const states[] = {"XX001", "XX002", "58030", "58P01"};
	const char *state = PQresultErrorField(node->answer, PG_DIAG_SQLSTATE);

	for (size_t i = 0; state != NULL && i < sizeof(states) / sizeof(states[0]); i++)
		if (strcmp(state, states[i]) == 0)
			return true;
	return false;
}

static void
show_progress(void)
{
	cli_progress_show(&progress, progress.done, progress.total);
}

/* Runs a statement on all nodes at once.  Each node's result, or error, becomes its `answer`. */
static void
run_on_all(const char *sql, int n, const char *const *values)
{
	PGconn	   *conns[NODES_MAX];
	PGresult   *results[NODES_MAX];
	cli_statement statement = {
		.conns = conns,.n_conns = n_nodes,.sql = sql,.n_values = n,.values = values
	};

	/* Elsewhere than on a terminal, scripts read the output. */
	if (progress.terminal)
		statement.show_progress = show_progress;
	for (int i = 0; i < n_nodes; i++)
		conns[i] = nodes[i].conn;
	cli_exec_all(&statement, results);
	for (int i = 0; i < n_nodes; i++)
	{
		PQclear(nodes[i].answer);
		nodes[i].answer = results[i];
	}
}

/* `again`: NULL, or whether it is to be asked once more. */
static bool
ask_once(const char *sql, int n, const char *const *values, bool *again)
{
	bool		good = true;

	run_on_all(sql, n, values);
	for (int i = 0; i < n_nodes; i++)
	{
		if (PQresultStatus(nodes[i].answer) == PGRES_COMMAND_OK ||
			(PQresultStatus(nodes[i].answer) == PGRES_TUPLES_OK && PQntuples(nodes[i].answer) == 1))
			continue;
		if (again != NULL && made_way(&nodes[i]))
		{
			*again = true;
			continue;
		}
		nodes[i].has_read_error |= is_read_error(&nodes[i]);
		if (good)
			say_trouble(nodes[i].name, nodes[i].conn);
		good = false;
	}
	return good && !cli_interrupted;
}

/* The same on all nodes at once: one value each, in `answer`, or a command. */
static bool
ask_all(const char *sql, int n, const char *const *values)
{
	for (int tries = 1;; tries++)
	{
		bool		again = false;
		bool		good = ask_once(sql, n, values, tries < TRIES ? &again : NULL);

		if (!good || !again)
			return good;
	}
}

static const char *
answer_of(int i)
{
	return PQgetvalue(nodes[i].answer, 0, 0);
}

static bool
settle_in_main_database(void)
{
	char		highest[32] = "0";
	const char *values[] = {highest};

	if (!ask_all("SELECT value FROM mgrepl.status WHERE name = 'delivered'", 0, NULL))
		return false;
	for (int i = 0; i < n_nodes; i++)
		if (strtoull(answer_of(i), NULL, 10) > strtoull(highest, NULL, 10))
			snprintf(highest, sizeof(highest), "%s", answer_of(i));
	if (!ask_all("SELECT mgrepl.wait_for_seqno($1, " WAIT_MS ")", 1, values))
		return false;
	for (int i = 0; i < n_nodes; i++)
		if (strcmp(answer_of(i), "t") != 0)
		{
			cli_error("node %s has not committed seqno %s within a minute", nodes[i].name, highest);
			cli_hint("Look at mgrepl.activity on that node, then repeat the check.");
			stands_still = true;
			return false;
		}
	return true;
}

static void
swap_connections(void)
{
	for (int i = 0; i < n_nodes; i++)
	{
		PGconn	   *conn = nodes[i].conn;

		nodes[i].conn = nodes[i].main_conn;
		nodes[i].main_conn = conn;
	}
}

/* All have committed what any of them has heard of. */
static bool
settle(void)
{
	bool		good;

	swap_connections();
	good = settle_in_main_database();
	swap_connections();
	return good;
}

/* A query over the answers of all nodes, by the first one; NULL: it has said why. */
static PGresult *
compare(const char *before, const char *behind, const char *parameter)
{
	const char *values[NODES_MAX + 1];
	char		sql[CLI_TEXT_MAX] = "";

	(void) cli_append(sql, sizeof(sql), "%s", before);
	for (int i = 0; i < n_nodes; i++)
	{
		values[i] = answer_of(i);
		(void) cli_append(sql, sizeof(sql), "%s$%d::jsonb", i > 0 ? ", " : "", i + 1);
	}
	values[n_nodes] = parameter;
	(void) cli_append(sql, sizeof(sql), behind, n_nodes + 1);
	return cli_query(nodes[0].conn, sql, n_nodes + (parameter != NULL), values);
}

/* A list of differences was cut short: mgrepl.check_difference() names 1,000 at most. */
static bool was_cut;

/* What differs between the answers of all nodes, as a list, malloc'd; "[]": nothing; NULL: it has said why. */
static char *
difference(void)
{
	PGresult   *result = compare(own("SELECT d, pg_catalog.jsonb_array_length(d) >= 1000 FROM @check_difference(ARRAY["), "]) d", NULL);
	char	   *list = result != NULL ? strdup(PQgetvalue(result, 0, 0)) : NULL;

	was_cut |= list != NULL && PQgetvalue(result, 0, 1)[0] == 't';
	PQclear(result);
	return list;
}

/* Keys that seem to differ: asks for these rows alone, and keeps those that still do. */
static bool
look_again(const char *table, const char *buckets, char **keys)
{
	const char *values[] = {table, buckets, *keys};
	bool		good = settle() && ask_all(own("SELECT @check_rows($1, $2, keys => $3)"), 3, values);

	free(*keys);
	*keys = good ? difference() : NULL;
	return *keys != NULL;
}

/* In the transaction of the first node: nobody writes to the table, on any node. */
static bool
hold_off_writers(const char *table, const char *mode)
{
	char		sql[CLI_TEXT_MAX];
	const char *sets[] = {"SET LOCAL mgrepl.cluster_locks = on", "SET LOCAL lock_timeout = '" LOCK_WAIT "'", sql};
	bool		good = true;

	snprintf(sql, sizeof(sql), "LOCK TABLE %s IN %s MODE", table, mode);
	for (size_t i = 0; good && i < sizeof(sets) / sizeof(sets[0]); i++)
	{
		PGresult   *result = cli_exec(nodes[0].conn, sets[i]);

		good = PQresultStatus(result) == PGRES_COMMAND_OK;
		if (!good)
		{
			const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);

			say_trouble("could not lock the table", nodes[0].conn);
			if (sqlstate != NULL && strcmp(sqlstate, "42501") == 0)
				cli_hint("Rows appear to differ. Repeat the check as a user who can update the table: LOCK TABLE requires that privilege.");
			else
				cli_hint("Rows appear to differ. Repeat the check when the table receives fewer writes.");
		}
		PQclear(result);
	}
	return good;
}

static bool
look_for_good(const char *table, const char *buckets, char **keys)
{
	char		kind[2];
	bool		good;

	/* LOCK TABLE takes no materialized view. */
	PQclear(cli_exec(nodes[0].conn, BEGIN));
	good = cli_value(nodes[0].conn, "SELECT relkind FROM pg_catalog.pg_class WHERE oid = $1::pg_catalog.regclass", table, kind, sizeof(kind)) &&
		(kind[0] == 'm' || hold_off_writers(table, "SHARE")) && look_again(table, buckets, keys);
	cli_rollback(nodes[0].conn);
	return good;
}

/* The rows of these keys, and a hash of what each node holds. */
static PGresult *
contents(const char *keys)
{
	return compare("SELECT k, string_agg(coalesce(left(md5(d ->> k), 8), 'missing'), ' ' ORDER BY i) FROM unnest(ARRAY[",
				   "]) WITH ORDINALITY AS u (d, i), jsonb_array_elements_text($%d) AS k GROUP BY k ORDER BY k", keys);
}

static void
show(const char *table, const char *what, const PGresult *rows)
{
	cli_erase_bar();
	printf("%s: %d %s differ; content on", label(table), PQntuples(rows), what);
	for (int i = 0; i < n_nodes; i++)
		printf(" %s", nodes[i].name);
	printf("\n");
	for (int i = 0; i < PQntuples(rows); i++)
		printf("  %s: %s\n", PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1));
}

#define WRONG_NODE	"Compare the output of SELECT * FROM mgrepl.definitions() on each node. " \
	"Undo or complete any change that was made on some nodes only; see mgrepl.local_changes. " \
	"Otherwise, run SELECT mgrepl.rebuild() on the node that is wrong."

/* With other columns all rows differ, and none can be copied.  False: it has said why. */
static bool
same_columns(const char *table)
{
	if (!ask_all("SELECT coalesce(string_agg(pg_catalog.format('%I %s', attname, pg_catalog.format_type(atttypid, atttypmod)), ', ' ORDER BY attnum), '')"
				 " FROM pg_catalog.pg_attribute WHERE attrelid = $1::pg_catalog.regclass AND attnum > 0 AND NOT attisdropped", 1, &table))
		return false;
	for (int i = 1; i < n_nodes; i++)
		if (strcmp(answer_of(i), answer_of(0)) != 0)
		{
			cli_error("%s has different columns on %s (%s) and on %s (%s)", label(table), nodes[i].name, answer_of(i), nodes[0].name, answer_of(0));
			cli_hint(WRONG_NODE);
			return false;
		}
	return true;
}

/* ---- repair ---- */

/*
 * What is to be done: a node, the node that has the rows as most nodes do (NULL: most have
 * none), their keys, and how many.  Rows of which no majority holds the same are not in it.
 */
static PGresult *
plan_repair(const char *keys)
{
	return compare("WITH v AS (SELECT k, i, d ->> k AS value FROM unnest(ARRAY[",
				   "]) WITH ORDINALITY AS u (d, i), jsonb_array_elements_text($%d) AS k),"
				   " most AS (SELECT k, value, min(i) AS model FROM v GROUP BY k, value HAVING count(*) * 2 > (SELECT count(DISTINCT i) FROM v))"
				   " SELECT v.i, CASE WHEN most.value IS NOT NULL THEN most.model END, jsonb_agg(k), count(*)"
				   " FROM v JOIN most USING (k) WHERE v.value IS DISTINCT FROM most.value GROUP BY 1, 2 ORDER BY 1, 2", keys);
}

static Node *
node_of(const PGresult *plan, int row, int column)
{
	return &nodes[atoi(PQgetvalue(plan, row, column)) - 1];
}

/* One statement on one node, whose answer is of no interest. */
static bool
tell(Node *node, const char *sql, const char *table, const char *value)
{
	const char *values[] = {table, value};
	PGresult   *result = cli_exec_params(node->conn, sql, value != NULL ? 2 : 1, values);
	bool		good = PQresultStatus(result) == PGRES_TUPLES_OK;

	if (!good)
		say_trouble(node->name, node->conn);
	PQclear(result);
	return good && !cli_interrupted;
}

/* One row after the other, so that neither side needs room for all in one value. */
static bool
copy_rows(const char *table, Node *from, Node *to, const char *keys)
{
	const char *values[] = {table, keys};
	PGresult   *rows = cli_query(from->conn, own("SELECT @repair_read($1, $2)"), 2, values);
	bool		good = rows != NULL;

	for (int i = 0; good && i < PQntuples(rows); i++)
		good = tell(to, own("SELECT @repair_add($1, $2)"), table, PQgetvalue(rows, i, 0));
	PQclear(rows);
	return good;
}

/* All that is wrong goes first: what comes may have a unique value of it. */
static bool
carry_out(const char *table, const PGresult *plan)
{
	bool		good = true;

	for (int i = 0; good && i < PQntuples(plan); i++)
	{
		node_of(plan, i, 0)->repaired += atoi(PQgetvalue(plan, i, 3));
		good = tell(node_of(plan, i, 0), own("SELECT @repair_remove($1, $2)"), table, PQgetvalue(plan, i, 2));
	}
	for (int i = 0; good && i < PQntuples(plan); i++)
		if (!PQgetisnull(plan, i, 1))
			good = copy_rows(table, node_of(plan, i, 1), node_of(plan, i, 0), PQgetvalue(plan, i, 2));
	for (int i = 0; good && i < n_nodes; i++)
		if (nodes[i].repaired > 0)
			good = tell(&nodes[i], own("SELECT @repair_end($1)"), table, NULL);
	return good;
}

/*
 * Opens a transaction on each node in which nothing is replicated, with the table locked.
 * Who waits there for the cluster's lock may hold what the local one needs.  It gives up for a
 * session that has something of the cluster itself: that is what the advisory lock is for.
 */
static bool
hold_everywhere(const char *table)
{
	char		sql[CLI_TEXT_MAX];

	snprintf(sql, sizeof(sql), "LOCK TABLE ONLY %s IN SHARE ROW EXCLUSIVE MODE", table);
	return ask_all(BEGIN, 0, NULL) &&
		ask_all("SELECT pg_catalog.set_config('mgrepl.cluster_locks', 'on', true), pg_catalog.set_config('lock_timeout', '" LOCK_WAIT "', true)", 0, NULL) &&
		ask_all("SELECT pg_catalog.pg_advisory_xact_lock((pg_catalog.random() * 1e18)::bigint)", 0, NULL) &&
		hold_off_writers(table, "SHARE ROW EXCLUSIVE") && settle() &&
		ask_all("SELECT pg_catalog.set_config('mgrepl.replicate', 'off', true), pg_catalog.set_config('session_replication_role', 'replica', true)", 0, NULL) &&
		ask_all(sql, 0, NULL);
}

/* The first node has the cluster's lock, and is the last.  False: it has said where it failed; `repaired` is 0 there. */
static bool
commit_everywhere(const char *table)
{
	bool		good = true;

	for (int i = n_nodes - 1; i >= 0; i--)
	{
		PGresult   *result = cli_exec(nodes[i].conn, nodes[i].repaired > 0 ? "COMMIT" : "ROLLBACK");

		if (nodes[i].repaired > 0 && strcmp(PQcmdStatus(result), "COMMIT") != 0)
		{
			say_trouble(nodes[i].name, nodes[i].conn);
			cli_hint("Rows of %s may not have been repaired on that node. Repeat the check.", label(table));
			nodes[i].repaired = 0;
			good = false;
		}
		PQclear(result);
	}
	return good;
}

/* Gives the nodes that differ what most nodes hold; `repaired`: there was something to do. */
static bool
repair(const char *table, const char *buckets, char **keys, bool *repaired)
{
	PGresult   *before = NULL;
	PGresult   *plan = NULL;
	PGresult   *rest = NULL;
	const char *values[] = {table, buckets, NULL};
	bool		good;

	for (int i = 0; i < n_nodes; i++)
		nodes[i].repaired = 0;
	good = hold_everywhere(table) && same_columns(table) && look_again(table, buckets, keys) &&
		(before = contents(*keys)) != NULL && (plan = plan_repair(*keys)) != NULL;
	*repaired = good && PQntuples(plan) > 0;
	if (*repaired)
	{
		values[2] = *keys;
		good = carry_out(table, plan) && ask_all(own("SELECT @check_rows($1, $2, keys => $3)"), 3, values) &&
			(rest = plan_repair(*keys)) != NULL;
		if (good && PQntuples(rest) > 0)
		{
			cli_error("%s: rows still differ after they were copied", label(table));
			good = false;
		}
	}
	if (good && *repaired)
	{
		/* Words come later: nobody is to wait for a reader of standard output. */
		good = commit_everywhere(table);
		show(table, "rows", before);
		for (int i = 0; i < n_nodes; i++)
			if (nodes[i].repaired > 0)
				cli_say("%s: %d rows repaired on %s", label(table), nodes[i].repaired, nodes[i].name);
	}
	else
	{
		for (int i = 0; i < n_nodes; i++)
			PQclear(cli_exec(nodes[i].conn, "ROLLBACK"));
		if (!good)
			cli_hint("Nothing was changed in %s.", label(table));
	}
	PQclear(before);
	PQclear(plan);
	PQclear(rest);
	return good;
}

/*
 * On how many nodes is it?  On none, if it was dropped since the tables were listed.
 * `readable`: by this role, on all of them.  Negative: it has said why.
 */
static int
nodes_with(const char *schema, const char *name, bool *readable)
{
	const char *values[] = {schema, name};
	int			n = -1;

	for (int round = 0; (n < 0 || (n > 0 && n < n_nodes)) && round < ROUNDS; round++)
	{
		if (!settle() ||
			!ask_all("SELECT coalesce((SELECT CASE WHEN pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND pg_catalog.has_table_privilege(c.oid, 'SELECT')"
					 " THEN 'readable' ELSE 'there' END FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace"
					 " WHERE n.nspname = $1 AND c.relname = $2), '')", 2, values))
			return -1;
		n = 0;
		*readable = true;
		for (int i = 0; i < n_nodes; i++)
		{
			n += answer_of(i)[0] != '\0';
			*readable = *readable && strcmp(answer_of(i), "there") != 0;
		}
	}
	return n;
}

/* *found: the keys of rows that differ, malloc'd.  False: it has said why. */
static bool
find_rows(const char *table, const char *buckets, char **found, bool *repaired)
{
	const char *values[] = {table, buckets, NULL};
	bool		good = settle() && ask_all(own("SELECT @check_rows($1, $2)"), 2, values) && (*found = difference()) != NULL;

	if (good && strcmp(*found, "[]") != 0)
	{
		values[2] = *found;
		good = ask_all(own("SELECT @check_rows($1, $2, among => $3)"), 3, values);
		free(*found);
		*found = good ? difference() : NULL;
		good = *found != NULL;
	}
	for (int round = 0; good && strcmp(*found, "[]") != 0 && round < ROUNDS; round++)
		good = look_again(table, buckets, found);
	if (good && strcmp(*found, "[]") != 0)
		good = repaired != NULL ? repair(table, buckets, found, repaired) : look_for_good(table, buckets, found);
	return good;
}

/* CLI_DONE: the same everywhere.  `repaired`: NULL, or whether rows were repaired, and it is to be checked again. */
static int
check_table(const char *table, bool *repaired)
{
	char		buckets[32];
	char	   *found = NULL;
	bool		good;
	bool		same;
	bool		open = true;

	good = cli_value(nodes[0].conn, "SELECT greatest(16, least(65536, reltuples / 500))::integer FROM pg_catalog.pg_class WHERE oid = $1::regclass",
					 table, buckets, sizeof(buckets));

	/* That the rows of a list which was cut short were only being written says nothing about those behind them. */
	for (int tries = 0; good && open && tries < PASSES; tries++)
	{
		free(found);
		found = NULL;
		was_cut = false;
		good = find_rows(table, buckets, &found, repaired);
		open = good && was_cut && strcmp(found, "[]") == 0 && (repaired == NULL || !*repaired);
	}
	if (good && open)
	{
		cli_error("%s: too many of its rows are being written to complete the comparison", label(table));
		cli_hint("Repeat the check when the table receives fewer writes.");
		good = false;
	}
	same = good && strcmp(found, "[]") == 0;
	if (same)
		cli_say("%s: the same", label(table));
	else if (good && (repaired == NULL || !*repaired))
	{
		PGresult   *rows = contents(found);

		good = rows != NULL;
		if (good && same_columns(table))
			show(table, "rows", rows);
		if (good && repaired != NULL)
			cli_hint("No majority of the nodes agrees on these rows, so they were not changed. Update them to the correct values, or rebuild the nodes that are wrong.");
		PQclear(rows);
	}
	free(found);
	return !good ? CLI_FAILED : same ? CLI_DONE : CLI_DIFFERENT;
}

/* So many rows at a time as a check names. */
static int
repair_table(const char *table)
{
	bool		repaired;
	int			code;

	do
	{
		repaired = false;
		code = check_table(table, &repaired);
	} while (code == CLI_DIFFERENT && repaired);
	return code;
}

static PGconn *
connect_to(PGconn *first, char *address)
{
	const char *host;
	const char *port;

	return mg_address_split(address, &host, &port) ? cli_connect_alike(first, host, port) : NULL;
}

/* A pooler can give each statement another session, so bypass it if possible. */
static PGconn *
without_pooler(PGconn *first, char *address)
{
	char		pid[16];
	PGconn	   *direct;

	if (!cli_value(first, "SELECT pg_catalog.pg_backend_pid()", NULL, pid, sizeof(pid)) || atoi(pid) == PQbackendPID(first))
		return first;
	direct = connect_to(first, address);
	if (PQstatus(direct) == CONNECTION_OK)
		return direct;
	PQfinish(direct);
	return first;
}

/* All that hold data; the first one is the node that was asked.  CLI_DONE, or the exit code: it has said why. */
static int
connect_all(PGconn *first)
{
	PGresult   *members = cli_query(first, "SELECT name, sql_address FROM mgrepl.members WHERE role = 'data' ORDER BY is_self DESC, id", 0, NULL);
	int			code = members == NULL ? CLI_FAILED : CLI_DONE;

	if (members != NULL && PQntuples(members) == 0)
	{
		cli_error("this node is not in a cluster");
		cli_hint("Run mgreplctl status to see the reason.");
		code = CLI_NO_PRIMARY;
	}
	for (int i = 0; code == CLI_DONE && i < PQntuples(members) && i < NODES_MAX; i++)
	{
		snprintf(nodes[i].name, sizeof(nodes[i].name), "%s", PQgetvalue(members, i, 0));
		nodes[i].conn = i == 0 ? without_pooler(first, PQgetvalue(members, i, 1)) : connect_to(first, PQgetvalue(members, i, 1));
		nodes[i].main_conn = nodes[i].conn;
		n_nodes = i + 1;
		if (PQstatus(nodes[i].conn) != CONNECTION_OK)
		{
			say_trouble(nodes[i].name, nodes[i].conn);
			if (!cli_member_hint_password(nodes[i].conn))
				cli_hint("Every node must be reachable at its mgrepl.sql_address, with the same user and password.");
			code = CLI_NO_SERVER;
		}
		else if (!cli_check_extension(nodes[i].conn))
			code = CLI_REFUSED;
	}
	PQclear(members);
	return code;
}

#define NAMES_OF_TABLES "SELECT c.oid::pg_catalog.regclass::text, n.nspname, c.relname, (c.relpages + 1::bigint) * 8192 FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace"
#define IN_ORDER	"ORDER BY c.oid::pg_catalog.regclass::text COLLATE \"C\""
#define IS_CHECKED	"c.relkind IN ('r', 'm') AND c.relispopulated AND c.relpersistence = 'p'"

/* False: it has said why. */
static bool
may_repair(void)
{
	if (!ask_all("SELECT pg_catalog.current_setting('is_superuser')", 0, NULL))
		return false;
	for (int i = 0; i < n_nodes; i++)
		if (strcmp(answer_of(i), "on") != 0)
		{
			cli_error("%s: only a superuser can repair rows on a single node", nodes[i].name);
			cli_hint("Specify a superuser with -U.");
			return false;
		}
	return true;
}

/*
 * Returns the value of a query under the user's search_path, which no other query may use: the
 * database's owner can have set it.  The query must qualify all of its own names.
 */
static bool
value_under_users_path(const char *sql, const char *parameter, char *value, size_t cap)
{
	PGconn	   *conn = nodes[0].conn;
	bool		good = cli_execute(conn, "BEGIN") && cli_execute(conn, "SET LOCAL search_path TO DEFAULT") &&
		cli_value(conn, sql, parameter, value, cap);

	cli_rollback(conn);
	return good;
}

/* The OID is 0 if there is no such relation. */
static bool
find_relation(const char *name, char *oid, size_t cap)
{
	return value_under_users_path("SELECT coalesce(pg_catalog.to_regclass($1)::pg_catalog.oid, '0')", name, oid, cap);
}

/* Makes label() show a table of the main database as the user would name it. */
static void
begin_table(const char *table)
{
	bool		found = database == MAIN_DATABASE && group_label[0] == '\0' && PQstatus(nodes[0].conn) == CONNECTION_OK && !cli_interrupted &&
		value_under_users_path("SELECT coalesce(pg_catalog.to_regclass($1)::pg_catalog.text, $1)", table,
							   current_table_shown, sizeof(current_table_shown));

	current_table = found ? table : NULL;
}

/* The tables that hold the rows of this one: its partitions, or itself. */
static PGresult *
tables_of(const char *oid)
{
	return cli_query(nodes[0].conn, NAMES_OF_TABLES " WHERE c.oid = $1 AND c.relkind <> 'p' OR " IS_CHECKED
					 " AND c.oid IN (SELECT relid FROM pg_catalog.pg_partition_tree($1)) " IN_ORDER, 1, &oid);
}

static PGresult *
all_tables(void)
{
	return cli_query(nodes[0].conn, NAMES_OF_TABLES " WHERE " IS_CHECKED " AND n.nspname NOT IN ('information_schema', 'mgrepl') AND n.nspname !~ '^pg_' " IN_ORDER, 0, NULL);
}

/* A table that cannot be compared keeps nobody from the others; a node that is gone, or stands still, does. */
static bool
goes_on(void)
{
	bool		good = !stands_still && !cli_interrupted;

	for (int i = 0; i < n_nodes; i++)
		good = good && PQstatus(nodes[i].conn) == CONNECTION_OK;
	return good;
}

/* Remembers what became of it.  Returns `code`, or what is worse. */
static int
note(const char *name, int result, int code)
{
	if (result == CLI_DONE)
		n_same++;
	else
		add_name(result == CLI_DIFFERENT ? &differing : &not_compared, name);
	return code == CLI_FAILED || result == CLI_DONE ? code : result;
}

/*
 * One row for each table of the schemas $1 and the names $2: its hashes, or null if it is missing,
 * large or unreadable.  The statement holds locks on the earlier tables, so it must not wait for a
 * lock long enough to make another transaction the victim of a deadlock.
 */
#define BATCH_HASHES \
	"SELECT (SELECT CASE WHEN pg_catalog.has_schema_privilege(n.oid, 'USAGE')" \
	"  AND pg_catalog.has_table_privilege(c.oid, 'SELECT')" \
	"  AND pg_catalog.pg_table_size(c.oid) <= " BATCH_TABLE_BYTES \
	"  THEN @check_rows(c.oid, 16) END" \
	" FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace" \
	" WHERE n.nspname = ($1::pg_catalog.name[])[i] AND c.relname = ($2::pg_catalog.name[])[i])" \
	" FROM pg_catalog.generate_subscripts($1::pg_catalog.name[], 1) i" \
	" WHERE (SELECT pg_catalog.set_config('lock_timeout', '10ms', true)) IS NOT NULL"

/* Returns an array literal of a column's values in `n` rows, which the caller must free. */
static PQExpBuffer
column_array(const PGresult *rows, int column, int first, int n)
{
	PQExpBuffer array = createPQExpBuffer();

	appendPQExpBufferChar(array, '{');
	for (int i = first; i < first + n; i++)
		appendPGArray(array, PQgetvalue(rows, i, column));
	appendPQExpBufferChar(array, '}');
	return array;
}

static bool
has_same_hashes(const PGresult *a, const PGresult *b, int row)
{
	return !PQgetisnull(a, row, 0) && strcmp(PQgetvalue(a, row, 0), PQgetvalue(b, row, 0)) == 0;
}

/*
 * Hashes the batch that begins at the row `first` of the list.  Sets is_same[i] if its table i is
 * the same on all nodes.  Errors are not reported, because the other tables are checked singly.
 */
static void
compare_batch(const PGresult *tables, int first, bool is_same[BATCH_TABLES])
{
	int			n = Min(BATCH_TABLES, PQntuples(tables) - first);
	PQExpBuffer schemas;
	PQExpBuffer names;

	memset(is_same, 0, BATCH_TABLES * sizeof(bool));
	if (n == 1 || !goes_on() || !settle())
		return;
	schemas = column_array(tables, 1, first, n);
	names = column_array(tables, 2, first, n);
	run_on_all(own(BATCH_HASHES), 2, (const char *const[]) {schemas->data, names->data});
	destroyPQExpBuffer(schemas);
	destroyPQExpBuffer(names);

	for (int i = 0; i < n_nodes; i++)
		if (PQresultStatus(nodes[i].answer) != PGRES_TUPLES_OK || PQntuples(nodes[i].answer) != n)
			return;
	for (int row = 0; row < n; row++)
	{
		is_same[row] = true;
		for (int i = 0; i < n_nodes; i++)
			is_same[row] &= has_same_hashes(nodes[0].answer, nodes[i].answer, row);
	}
}

/* Checks the table in this row of the list by itself.  Returns `code`, or what is worse. */
static int
check_singly(const PGresult *tables, int row, bool repairs, int code)
{
	const char *table = PQgetvalue(tables, row, 0);
	bool		readable = true;
	int			n = !goes_on() ? -1 :
		nodes_with(PQgetvalue(tables, row, 1), PQgetvalue(tables, row, 2), &readable);

	unreadable = unreadable || !readable;
	if (n == n_nodes && readable)
		return note(table, repairs ? repair_table(table) : check_table(table, NULL), code);
	if (n > 0 && n < n_nodes)
	{
		cli_error("%s exists on %d of %d nodes only", label(table), n, n_nodes);
		cli_hint(WRONG_NODE);
		return note(table, CLI_DIFFERENT, code);
	}
	return n != 0 ? note(table, CLI_FAILED, code) : code;
}

/* `tables` is the list that `name` stands for (NULL: all), or NULL: it has said why.  Returns `code`, or what is worse. */
static int
check(const char *name, PGresult *tables, bool repairs, int code)
{
	bool		is_same[BATCH_TABLES];

	if (tables != NULL && PQntuples(tables) == 0 && name != NULL)
	{
		cli_error("table \"%s\" does not exist or has no partitions", label(name));
		code = note(name, CLI_FAILED, code);
	}
	if (tables == NULL)
		return note(name != NULL ? name : "tables", CLI_FAILED, code);
	cli_progress_step(&progress, "check", NULL);
	for (int i = 0; i < PQntuples(tables); i++)
		progress.total += strtoull(PQgetvalue(tables, i, 3), NULL, 10);
	for (int i = 0; i < PQntuples(tables); i++)
	{
		const char *table = PQgetvalue(tables, i, 0);

		if (i % BATCH_TABLES == 0)
			compare_batch(tables, i, is_same);
		begin_table(table);
		if (is_same[i % BATCH_TABLES])
		{
			cli_say("%s: the same", label(table));
			code = note(table, CLI_DONE, code);
		}
		else
			code = check_singly(tables, i, repairs, code);
		progress.done += strtoull(PQgetvalue(tables, i, 3), NULL, 10);
	}
	cli_erase_bar();
	progress.terminal = false;
	current_table = NULL;
	PQclear(tables);
	return code;
}

/*
 * The definitions without what depends on the major version: built-in roles, NOT NULL as a constraint, rights of
 * multiranges, MAINTAIN, grantors of memberships, new catalog columns, quoted keywords and the text of expressions.
 */
#define UNQUOTED(text) "regexp_replace(" text ", '\"([a-z_][a-z0-9_]*)\"', $$\\1$$, 'g')"
#define PORTABLE_DEFINITIONS \
	"(SELECT DISTINCT class, " UNQUOTED("name") " AS name, CASE class WHEN 'comment' THEN definition" \
	" WHEN 'membership' THEN substring(definition FROM 'admin_option\": .') ELSE " UNQUOTED("words") " END AS definition" \
	" FROM @definitions(), regexp_replace(split_part(definition, ' expressions: ', 1), '=MAINTAIN[*]?/[^=]*(?==REFERENCES)', '', 'g') facts," \
	" regexp_replace(facts, '[^ ,]*=MAINTAIN[*]?/[^ ,]*,|,?[^ ,]*=MAINTAIN[*]?/[^ ,]*" \
	"|, \"((dat|coll)(locale|iculocale|icurules)|dathasloginevt|pubgencols|puballsequences)\": (\"[^\"]*\"|[a-z]+)', '', 'g') words" \
	" WHERE NOT (class IN ('role', 'membership') AND name ~ '^pg_') AND (class, left(definition, 2)) NOT IN (('constraint', 'n '), ('type', 'm '))) p"

#define HASHES_OF(definitions) "SELECT coalesce(jsonb_object_agg(name, hash), '{}') FROM (" \
	"SELECT class || ' ' || name AS name, md5(string_agg(coalesce(definition, ''), ' ' ORDER BY definition COLLATE \"C\")) AS hash FROM " definitions \
	" WHERE $2 OR class NOT IN ('role', 'membership', 'role setting', 'database') GROUP BY 1" \
	" UNION ALL SELECT 'content of large objects', @large_objects_hash()) d" \
	" WHERE ($1::jsonb IS NULL OR $1::jsonb ? name) AND name NOT IN (SELECT jsonb_array_elements_text($3))"

/* Asks for the hashes of the texts of these objects (NULL: all), except those in `accepted`. */
static bool
ask_for_definitions(const char *names, const char *accepted)
{
	const char *sql = HASHES_OF("@definitions()");
	const char *values[] = {names, database == MAIN_DATABASE ? "true" : "false", accepted};

	for (int i = 1; i < n_nodes; i++)
		if (PQserverVersion(nodes[i].conn) / 10000 != PQserverVersion(nodes[0].conn) / 10000)
			sql = HASHES_OF(PORTABLE_DEFINITIONS);
	return ask_all(own(sql), 3, values);
}

/*
 * Returns the objects whose texts differ, as difference() does, except those in `accepted`.  Nothing
 * holds definitions still, so those count that differ each time when all nodes are level.
 */
static char *
find_definitions(const char *accepted)
{
	char	   *found = NULL;
	bool		good = true;

	was_cut = false;
	for (int round = 0; good && (found == NULL || strcmp(found, "[]") != 0) && round < ROUNDS; round++)
	{
		good = settle() && ask_for_definitions(found, accepted);
		free(found);
		found = good ? difference() : NULL;
		good = found != NULL;
	}
	return found;
}

/*
 * Compares the nodes' answers to mgrepl.check_objects(), and returns the objects that are equal.  A
 * node does not count if it has recorded the object as a local index, unless that index is unique
 * on another node.  Each row has the name, the numbers of those nodes, and the name in JSON.
 */
static PGresult *
equal_objects(const char *names)
{
	return compare("SELECT k, string_agg(i::text, ' ' ORDER BY i) FILTER (WHERE v = 'local'), to_jsonb(k)"
				   " FROM (SELECT k, i, coalesce(d ->> k, CASE WHEN d ->> max(d ->> ('root of ' || k))"
				   " OVER (PARTITION BY k) = 'local' THEN 'local' ELSE '' END) AS v FROM unnest(ARRAY[",
				   "]) WITH ORDINALITY AS u (d, i), jsonb_array_elements_text($%d) AS k) s GROUP BY k"
				   " HAVING count(DISTINCT v) FILTER (WHERE v <> 'local') <= 1"
				   " AND CASE WHEN bool_or(v = 'local') THEN NOT bool_or(starts_with(v, 'unique'))"
				   " ELSE bool_and(v <> '') END ORDER BY k", names);
}

static void
note_equal_object(const char *name, const char *local_nodes)
{
	char		names[CLI_TEXT_MAX] = "";
	char	   *end;

	for (; *local_nodes != '\0'; local_nodes = end)
		(void) cli_append(names, sizeof(names), " %s", nodes[strtol(local_nodes, &end, 10) - 1].name);
	if (names[0] != '\0')
		cli_say("note: %s is recorded as a local change on%s", label(name), names);
	else
	{
		/* That rule is lenient about expressions, so --quiet does not hide this. */
		printf("note: the texts of %s differ, but replicated DDL treats them as equal\n", label(name));
	}
}

/*
 * Adds to *accepted those of the objects that are no difference, and prints a note for each.  Both
 * lists are JSON arrays.  Returns their number, or -1 after an error.
 */
static int
accept_equal_objects(const char *found, char **accepted)
{
	PGresult   *equal;
	PQExpBuffer list;
	int			n;

	/* The SQL objects of release 1.7 lack the function. */
	if (!ask_all(own("SELECT pg_catalog.to_regprocedure('@check_objects(jsonb)') IS NOT NULL"), 0, NULL))
		return -1;
	for (int i = 0; i < n_nodes; i++)
		if (strcmp(answer_of(i), "t") != 0)
			return 0;
	if (!ask_all(own("SELECT @check_objects($1)"), 1, &found) || (equal = equal_objects(found)) == NULL)
		return -1;
	n = PQntuples(equal);
	list = createPQExpBuffer();
	appendBinaryPQExpBuffer(list, *accepted, strlen(*accepted) - strlen("]"));
	for (int i = 0; i < n; i++)
	{
		note_equal_object(PQgetvalue(equal, i, 0), PQgetvalue(equal, i, 1));
		appendPQExpBuffer(list, "%s%s", list->len > strlen("[") ? "," : "", PQgetvalue(equal, i, 2));
	}
	free(*accepted);
	*accepted = psprintf("%s]", list->data);
	destroyPQExpBuffer(list);
	PQclear(equal);
	return n;
}

/*
 * What else nodes have in common.  Equal texts prove that objects are equal.  For the others, the
 * rule of replicated DDL decides.  The search is repeated without the objects that it accepts,
 * because they may have filled the list of differences.  Returns `code`, or what is worse.
 */
static int
check_definitions(int code)
{
	char	   *accepted = pg_strdup("[]");
	char	   *found = NULL;
	PGresult   *objects = NULL;
	int			n_accepted;
	bool		good;

	do
	{
		free(found);
		found = find_definitions(accepted);
		n_accepted = found != NULL && strcmp(found, "[]") != 0 ? accept_equal_objects(found, &accepted) : 0;
	} while (n_accepted > 0);

	/* The report needs the hashes of the texts, which the last question has replaced. */
	if (n_accepted == 0 && found != NULL && strcmp(found, "[]") != 0 && !ask_for_definitions(found, accepted))
		n_accepted = -1;
	good = found != NULL && n_accepted == 0;
	free(accepted);
	if (good && was_cut && strcmp(found, "[]") == 0)
	{
		cli_error("%s: too many are being changed to complete the comparison", label("definitions"));
		cli_hint("Repeat the check when no migration is running.");
		good = false;
	}
	else if (good && strcmp(found, "[]") == 0)
		cli_say("%s: the same", label("definitions"));
	else if (good && (objects = contents(found)) != NULL)
	{
		show("definitions", "objects", objects);
		cli_hint(WRONG_NODE);
	}
	code = note("definitions", !good ? CLI_FAILED : objects != NULL ? CLI_DIFFERENT : CLI_DONE, code);
	PQclear(objects);
	free(found);
	return code;
}

/* The database's owner can have set any search_path for it. */
static bool
enter_database(Node *node, bool repairs)
{
	const char *parameter = repairs ? "true" : "false";
	PGresult   *functions = cli_query(node->main_conn, "SELECT mgrepl.temporary_functions($1)", 1, &parameter);
	PGresult   *result = NULL;
	bool		good = functions != NULL;

	node->conn = cli_connect_alike_to(node->main_conn, PQhost(node->main_conn), PQport(node->main_conn), PQgetvalue(databases, database, DB_NAME));
	good = good && PQstatus(node->conn) == CONNECTION_OK && cli_execute(node->conn, "SET search_path = pg_catalog, pg_temp") &&
		cli_execute(node->conn, BEGIN) &&
		cli_execute(node->conn, "SELECT set_config('session_replication_role', 'replica', true) WHERE current_setting('is_superuser')::boolean") &&
		PQresultStatus(result = cli_exec(node->conn, PQgetvalue(functions, 0, 0))) == PGRES_COMMAND_OK &&
		cli_execute(node->conn, "COMMIT");
	if (!good && functions != NULL)
		say_trouble(label(node->name), node->conn);
	PQclear(result);
	PQclear(functions);
	return good;
}

/* A node that is not there now is not compared, and nobody is to think that it was. */
static void
say_nodes(void)
{
	char		names[CLI_TEXT_MAX] = "";

	for (int i = 0; i < n_nodes; i++)
		(void) cli_append(names, sizeof(names), " %s", nodes[i].name);
	cli_say("compares%s%s%s", names, group_label[0] != '\0' ? " in " : "", group_label);
}

/* Closes the connections that connect_all() has opened. */
static void
disconnect_all(const PGconn *first)
{
	for (int i = 0; i < n_nodes; i++)
	{
		PQclear(nodes[i].answer);
		if (nodes[i].conn != first)
			PQfinish(nodes[i].conn);
	}
}

/* ---- node groups ---- */

/* Compares a group's members: these tables, and with `everything` also the definitions and what else the group's role owns.  Returns `code`, or what is worse. */
static int
check_members(PGconn *member, const char *tables, bool everything, int code)
{
	const char *values[] = {tables[0] != '\0' ? tables : NULL, everything ? "true" : "false"};
	int			n_differing = differing.n;

	if (connect_all(member) != CLI_DONE)
		code = note("members", CLI_FAILED, code);
	else
	{
		say_nodes();
		if (everything)
			code = check_definitions(code);
		code = check(NULL, cli_query(member, NAMES_OF_TABLES " WHERE " IS_CHECKED " AND (c.oid IN (SELECT pg_catalog.to_regclass(pg_catalog.unnest($1::text[])))"
									 " OR $2 AND pg_catalog.pg_has_role(c.relowner, 'USAGE')) " IN_ORDER, 2, values), false, code);
	}
	if (differing.n > n_differing)
		cli_hint("To repair the members of %s, run mgreplctl check --repair as a superuser on one of them.", group_label);
	for (int i = 0; i < n_nodes; i++)
		if (nodes[i].has_read_error)
			cli_error("data files may be damaged on %s; run SELECT mgrepl.verify() there", label(nodes[i].name));
	disconnect_all(member);
	return code;
}

/* Compares a group with the shard map and the reference tables.  Returns `code`, or what is worse. */
static int
check_against_query_node(PGconn *query, PGconn *member, const char *group, const char *oid, int code)
{
	PGresult   *references = cli_groups_reference_tables(query, oid);
	char		name[CLI_TEXT_MAX / 2];

	if (references == NULL)
		code = note("reference tables", CLI_FAILED, code);
	if (oid == NULL || PQntuples(references) == 0)
		code = note("shard map", cli_groups_check_map(query, member, group, oid, label("shard map")), code);
	for (int i = 0; i < PQntuples(references); i++)
	{
		snprintf(name, sizeof(name), "copy of %s", PQgetvalue(references, i, 0));
		code = note(name, cli_interrupted ? CLI_FAILED : cli_groups_check_copy(query, member, PQgetvalue(references, i, 0), label(name)), code);
	}
	PQclear(references);
	return code;
}

/* Checks one row of cli_groups_list(), whose members take the place of the nodes meanwhile. */
static int
check_group(const PGresult *groups, int row, const char *oid, int code)
{
	static Node query_nodes[NODES_MAX];
	const char *group = PQgetvalue(groups, row, CLI_GROUP_NAME);
	int			n_query_nodes = n_nodes;
	int			query_database = database;
	bool		query_stands_still = stands_still;
	PGconn	   *query = nodes[0].conn;
	PGconn	   *member = cli_interrupted ? NULL : cli_groups_connect(query, group);

	snprintf(group_label, sizeof(group_label), "group %s of %s", group, PQgetvalue(databases, database, DB_QUOTED));
	memcpy(query_nodes, nodes, sizeof(nodes));
	memset(nodes, 0, sizeof(nodes));
	n_nodes = 0;
	database = MAIN_DATABASE;	/* a group's database has the extension */
	if (member == NULL)
		code = note("everything", CLI_FAILED, code);
	else
	{
		code = check_members(member, PQgetvalue(groups, row, CLI_GROUP_TABLES), oid == NULL, code);
		code = check_against_query_node(query, member, group, oid, code);
	}
	PQfinish(member);
	memcpy(nodes, query_nodes, sizeof(nodes));
	n_nodes = n_query_nodes;
	database = query_database;
	stands_still = query_stands_still;
	group_label[0] = '\0';
	return code;
}

/* Checks one table, or with NULL all of them, in this cluster and in its groups.  Returns `code`, or what is worse. */
static int
check_everywhere(const char *name, const char *oid, bool repairs, int code)
{
	PGresult   *groups = cli_groups_list(nodes[0].conn, oid);

	if (oid == NULL)
		code = check(NULL, all_tables(), repairs, code);
	else if (PQntuples(groups) == 0 || PQgetvalue(groups, 0, CLI_GROUP_IS_SHARDED)[0] != 't')
		code = check(name, tables_of(oid), repairs, code);
	if (groups == NULL)
		code = note("node groups", CLI_FAILED, code);
	for (int i = 0; i < PQntuples(groups); i++)
		code = check_group(groups, i, oid, code);
	PQclear(groups);
	return code;
}

/* ---- the command ---- */

/* Accepts every name that the result can list for this cluster; a table of that name has precedence.  NULL is "everything". */
static int
check_object(const char *name, bool repairs, int code)
{
	char		oid[16] = "0";

	if (name != NULL && !find_relation(name, oid, sizeof(oid)))
		return note(name, CLI_FAILED, code);
	if (strcmp(oid, "0") == 0)
	{
		if (name == NULL || strcmp(name, "everything") == 0)
			return check_everywhere(NULL, NULL, repairs, check_definitions(code));
		if (strcmp(name, "definitions") == 0)
			return check_definitions(code);
	}
	return check_everywhere(name, oid, repairs, code);
}

/* A database that is dropped meanwhile counts only if it was asked for.  Returns `code`, or what is worse. */
static int
check_database(int row, const char *name, bool repairs, int code)
{
	char		exists[2] = "t";
	bool		good = goes_on() && settle();

	database = row;
	names_database = PQntuples(databases) > 1;
	for (int i = 0; good && row != MAIN_DATABASE && i < n_nodes; i++)
		good = enter_database(&nodes[i], repairs);
	if (good)
		code = check_object(name, repairs, code);
	for (int i = 0; i < n_nodes; i++)
	{
		if (nodes[i].conn != nodes[i].main_conn)
			PQfinish(nodes[i].conn);
		nodes[i].conn = nodes[i].main_conn;
	}
	if (!good && name == NULL && row != MAIN_DATABASE && goes_on() && settle())
		(void) cli_value(nodes[0].conn, "SELECT $1 IN (SELECT oid FROM mgrepl.other_databases())", PQgetvalue(databases, row, DB_OID), exists, sizeof(exists));
	if (!good && exists[0] == 't')
		code = note(name != NULL ? name : "everything", CLI_FAILED, code);
	names_database = false;
	return code;
}

/* The row that has this name in the column, or -1. */
static int
find_database(const char *name, int column)
{
	for (int i = 0; i < PQntuples(databases); i++)
		if (strcmp(PQgetvalue(databases, i, column), name) == 0)
			return i;
	return -1;
}

/* "NAME in DATABASE", or a name in the database of the connection options. */
static int
check_argument(const char *argument, bool repairs, int code)
{
	char		name[CLI_TEXT_MAX];
	const char *in;
	int			row;

	snprintf(name, sizeof(name), "%s", argument);
	in = cli_cut_database(name);
	if (in != NULL)
		row = find_database(in, in[0] == '"' ? DB_QUOTED : DB_NAME);
	else
		row = cli_named_database[0] != '\0' ? find_database(cli_named_database, DB_NAME) : MAIN_DATABASE;
	if (row >= 0)
		return check_database(row, name, repairs, code);
	cli_error("there is no replicated database \"%s\"", in != NULL ? in : cli_named_database);
	cli_hint("The view mgrepl.databases lists the replicated databases.");
	return note(argument, CLI_FAILED, code);
}

static bool
list_databases(void)
{
	databases = cli_query(nodes[0].conn, "SELECT * FROM (SELECT 0::pg_catalog.oid, d::text, pg_catalog.quote_ident(d) FROM pg_catalog.current_database() d"
						  " UNION ALL SELECT oid, name, pg_catalog.quote_ident(name) FROM mgrepl.other_databases())"
						  " d (oid, name) ORDER BY oid <> 0, name COLLATE \"C\"", 0, NULL);
	return databases != NULL;
}

static void
say_result(void)
{
	if (differing.n + not_compared.n == 0)
		cli_say("%d compared, all the same", n_same);
	else
		printf("%d compared, %d differ%s%s\n", n_same + differing.n, differing.n, differing.n > 0 ? ": " : "", differing.text);
	if (not_compared.n > 0)
		printf("%d not compared: %s\n", not_compared.n, not_compared.text);
	if (unreadable)
		cli_hint("This role may not read all tables. Use a member of pg_read_all_data.");
}

/* A session's error is not always evidence of damage, so the verifiers read the data again. */
static void
report_read_errors(PGconn *conn)
{
	char		names[CLI_TEXT_MAX] = "";
	PGresult   *result;

	for (int i = 0; i < n_nodes; i++)
		if (nodes[i].has_read_error)
			(void) cli_append(names, sizeof(names), " %s", nodes[i].name);
	if (names[0] == '\0' || cli_interrupted)
		return;
	cli_error("data files may be damaged on%s", names);
	result = cli_exec(conn, "SELECT mgrepl.verify(wait => false)");
	if (PQresultStatus(result) == PGRES_TUPLES_OK)
		cli_hint("Verification was started. It reports damage in mgrepl.verify_findings and mgreplctl status.");
	else
		cli_hint("Run SELECT mgrepl.verify() as an administrator, then read mgrepl.verify_findings.");
	PQclear(result);
}

static bool repairs;

static int
run_check(cli_target *target, const char *const *args)
{
	PGconn	   *conn = cli_connect(target);
	int			code;

	if (conn == NULL)
		return CLI_NO_SERVER;
	cli_catch_signals();
	code = connect_all(conn);
	if (code == CLI_DONE && repairs && !may_repair())
		code = CLI_REFUSED;
	if (code == CLI_DONE && !list_databases())
		code = CLI_FAILED;
	if (code == CLI_DONE)
	{
		say_nodes();
		for (int i = 0; args[0] == NULL && i < PQntuples(databases); i++)
			code = check_database(i, NULL, repairs, code);
		for (int i = 0; args[i] != NULL; i++)
			code = check_argument(args[i], repairs, code);
		say_result();
		report_read_errors(conn);
	}
	disconnect_all(conn);
	PQclear(databases);
	PQfinish(conn);
	return code;
}

const cli_command cli_check_command = {
	"check", "finds and repairs rows that differ between nodes",
	"[--repair] [CONNECTION] [TABLE ...]",
	"Compares the tables on all nodes (default: all replicated tables and all definitions) while "
	"writes continue, and lists the rows that differ. The last line names the tables. Every node "
	"must be reachable at its mgrepl.sql_address, as the same user, who must be able to read the "
	"tables. TABLE is a table in the database of -d, or 'TABLE in DATABASE'. On a query node, a "
	"superuser's check also covers the node groups, but does not repair them.",
	.options = CLI_OPTIONS(
		{"repair", 0, "replace differing rows with those that a majority of the nodes holds, "
			"then check again; requires a superuser",.flag = &repairs},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.any_arguments = true,.run = run_check
};
