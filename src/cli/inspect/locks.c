/*
 * cli/inspect/locks.c - mgreplctl locks: prints mgrepl.lock_waits as trees of sessions.
 *
 * A root blocks others and does not wait.  A session can have several blockers.  So that it appears
 * once, it is placed under one that is nearest to a root.  Sessions that no root reaches wait for a
 * deadlock, or for a session whose blocker is unknown.
 */
#include "cli/command.h"

#define STATEMENT_CHARS	"200"
#define INDENT_MAX		12		/* levels; a longer chain is not indented further */

/* Texts come from the applications, and must not control the terminal. */
#define PRINTABLE(text)	"regexp_replace(" text ", '[[:space:][:cntrl:]]+', ' ', 'g')"
#define STATEMENT(text) \
	PRINTABLE("left(" text ", " STATEMENT_CHARS ")") \
	" || CASE WHEN length(" text ") > " STATEMENT_CHARS " THEN '...' ELSE '' END"

/* The argument is a prefix of columns: "" for the waiter, and "blocker_" for its blocker. */
#define WHO(of) \
	"'user ' || " of "usename, nullif(" of "backend_type, 'client backend')," \
	" nullif(" of "application_name, '')"

#define AWAITED_OBJECT \
	"CASE WHEN locktype IN ('tuple', 'transactionid') AND relation IS NOT NULL" \
	"  THEN 'a row of ' || relation" \
	" WHEN locktype = 'relation' THEN coalesce(relation, 'a relation')" \
	" ELSE concat_ws(' ', locktype, coalesce(relation, 'lock')) END"

#define WAIT_DESCRIPTION \
	"format('(%s) has waited %s for %s on %s%s'," \
	" concat_ws(', ', 'database ' || database, " WHO("") ")," \
	" date_trunc('second', waited), mode, " AWAITED_OBJECT "," \
	" CASE WHEN blocker_pid IS NULL" \
	"  THEN concat('; its blocker', ' on ' || blocker_node, ' is unknown') END)"

/* The age of the transaction is exact only if the clocks of the two nodes agree. */
#define BLOCKER_DESCRIPTION \
	"CASE blocker_pid WHEN 0 THEN '(a prepared transaction)' ELSE concat(" \
	" '(' || nullif(concat_ws(', ', " WHO("blocker_") "), '') || ')', ' is ' || blocker_state," \
	" '; its transaction began '" \
	"  || date_trunc('second', waiting_since + waited - blocker_xact_start) || ' ago') END"

#define HOW_TO_END \
	"CASE WHEN blocker_pid = 0" \
	"  THEN 'Find it in pg_prepared_xacts, and end it with COMMIT PREPARED or ROLLBACK PREPARED.'" \
	" WHEN blocker_backend_type LIKE 'mgrepl%'" \
	"  THEN 'This process belongs to mgrepl; see mgrepl.activity on its node.'" \
	" ELSE format('To end it: SELECT mgrepl.terminate_backend(%L, %s);'," \
	"  blocker_node, blocker_pid) END"

/* The columns are in the enum below.  The longest waits come first. */
static const char waits_sql[] =
"SELECT concat_ws(' pid ', node, pid), blocker_node || ' pid ' || blocker_pid,"
PRINTABLE(WAIT_DESCRIPTION) "," STATEMENT("query") ","
PRINTABLE(BLOCKER_DESCRIPTION) "," STATEMENT("blocker_query") "," HOW_TO_END
" FROM mgrepl.lock_waits ORDER BY waiting_since, node, pid, blocker_node, blocker_pid";

static const char json_sql[] =
"SELECT jsonb_pretty(coalesce(jsonb_agg(w ORDER BY waiting_since), '[]'))"
" FROM mgrepl.lock_waits w";

enum
{
	WAITER, BLOCKER, WAIT_TEXT, WAIT_STATEMENT, BLOCKER_TEXT, BLOCKER_STATEMENT, REMEDY
};

typedef struct session
{
	const char *name;
	int			waits_in;		/* the first row in which it waits, or -1 */
	int			blocks_in;		/* the first row in which it blocks, or -1 */
	int			depth;			/* in its tree; -1 until it is placed */
	int			parent;			/* -1 at the top of a tree */
} session;

typedef struct forest
{
	const PGresult *rows;
	int			n_rows;
	session    *sessions;		/* sorted by name */
	int			n;
	int		   *waiters;		/* the session of each row ... */
	int		   *blockers;		/* ... and its blocker, or -1 */
} forest;

static int
compare_sessions(const void *a, const void *b)
{
	return strcmp(((const session *) a)->name, ((const session *) b)->name);
}

/* Returns the number of the session in this field, or -1 if it is null. */
static int
find_session(const forest *f, int row, int column)
{
	session		wanted = {.name = PQgetvalue(f->rows, row, column)};
	const session *found = bsearch(&wanted, f->sessions, f->n, sizeof(session), compare_sessions);

	return found != NULL ? (int) (found - f->sessions) : -1;
}

static void
read_sessions(forest *f)
{
	int			n_named = 0;

	f->sessions = pg_malloc(2 * sizeof(session) * f->n_rows);
	f->waiters = pg_malloc(sizeof(int) * f->n_rows);
	f->blockers = pg_malloc(sizeof(int) * f->n_rows);
	for (int row = 0; row < f->n_rows; row++)
		for (int column = WAITER; column <= BLOCKER; column++)
			if (!PQgetisnull(f->rows, row, column))
				f->sessions[n_named++] = (session) {
					PQgetvalue(f->rows, row, column), -1, -1, -1, -1
				};
	qsort(f->sessions, n_named, sizeof(session), compare_sessions);
	for (int i = 0; i < n_named; i++)
		if (f->n == 0 || compare_sessions(&f->sessions[f->n - 1], &f->sessions[i]) != 0)
			f->sessions[f->n++] = f->sessions[i];
	for (int row = f->n_rows - 1; row >= 0; row--)
	{
		f->waiters[row] = find_session(f, row, WAITER);
		f->blockers[row] = find_session(f, row, BLOCKER);
		f->sessions[f->waiters[row]].waits_in = row;
		if (f->blockers[row] >= 0)
			f->sessions[f->blockers[row]].blocks_in = row;
	}
}

/* Places all sessions that wait for placed ones, level by level. */
static void
grow_trees(forest *f)
{
	bool		has_grown = true;

	for (int depth = 0; has_grown; depth++)
	{
		has_grown = false;
		for (int row = 0; row < f->n_rows; row++)
		{
			session    *waiter = &f->sessions[f->waiters[row]];

			if (waiter->depth >= 0 || f->blockers[row] < 0 ||
				f->sessions[f->blockers[row]].depth != depth)
				continue;
			waiter->depth = depth + 1;
			waiter->parent = f->blockers[row];
			has_grown = true;
		}
	}
}

static void
print_session(const forest *f, const session *s)
{
	int			indent = 4 * Min(s->depth, INDENT_MAX);
	bool		waits = s->waits_in >= 0;
	int			row = waits ? s->waits_in : s->blocks_in;
	const char *statement = PQgetvalue(f->rows, row, waits ? WAIT_STATEMENT : BLOCKER_STATEMENT);

	printf("%*s%s %s\n", indent, s->depth > 0 ? "`- " : "", s->name,
		   PQgetvalue(f->rows, row, waits ? WAIT_TEXT : BLOCKER_TEXT));
	if (statement[0] != '\0')
		printf("%*s  %s\n", indent, "", statement);
}

/* Prints the session and those below it.  Returns the number of the latter. */
static int
print_tree(const forest *f, int top)
{
	int		   *stack = pg_malloc(sizeof(int) * f->n);
	int			n_stacked = 0;
	int			n_printed = 0;

	stack[n_stacked++] = top;
	for (; n_stacked > 0; n_printed++)
	{
		int			at = stack[--n_stacked];

		print_session(f, &f->sessions[at]);
		for (int row = f->sessions[at].blocks_in >= 0 ? f->n_rows - 1 : -1; row >= 0; row--)
		{
			const session *waiter = &f->sessions[f->waiters[row]];

			if (waiter->parent == at && waiter->waits_in == row)
				stack[n_stacked++] = f->waiters[row];
		}
	}
	free(stack);
	return n_printed - 1;
}

static void
print_roots(forest *f)
{
	for (session *s = f->sessions; s < f->sessions + f->n; s++)
		if (s->waits_in < 0)
			s->depth = 0;
	grow_trees(f);
	for (int row = 0; row < f->n_rows; row++)
	{
		const session *root = f->blockers[row] >= 0 ? &f->sessions[f->blockers[row]] : NULL;

		if (root == NULL || root->waits_in >= 0 || root->blocks_in != row)
			continue;
		if (print_tree(f, f->blockers[row]) == 0)
			printf("  It also blocks %s.\n", PQgetvalue(f->rows, row, WAITER));
		printf("%s\n\n", PQgetvalue(f->rows, row, REMEDY));
	}
}

/* Each tree begins where the first blockers end: at an unknown blocker, or within a cycle. */
static void
print_others(forest *f)
{
	for (int row = 0; row < f->n_rows; row++)
		while (f->sessions[f->waiters[row]].depth < 0)
		{
			int			top = f->waiters[row];

			for (int i = 0; i < f->n && f->blockers[f->sessions[top].waits_in] >= 0; i++)
				top = f->blockers[f->sessions[top].waits_in];
			f->sessions[top].depth = 0;
			grow_trees(f);
			(void) print_tree(f, top);
			if (f->blockers[f->sessions[top].waits_in] >= 0)
				printf("%s waits for %s.  This deadlock ends after deadlock_timeout.\n",
					   f->sessions[top].name,
					   PQgetvalue(f->rows, f->sessions[top].waits_in, BLOCKER));
			putchar('\n');
		}
}

static void
print_forest(const PGresult *rows)
{
	forest		f = {.rows = rows,.n_rows = PQntuples(rows)};

	read_sessions(&f);
	print_roots(&f);
	print_others(&f);
	free(f.sessions);
	free(f.waiters);
	free(f.blockers);
}

/* A warning means that a node did not answer, and so that waits may be missing. */
static void
print_notice(void *arg, const PGresult *notice)
{
	const char *severity = PQresultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED);

	if (severity == NULL || strcmp(severity, "WARNING") == 0)
		*(bool *) arg = false;
	cli_error("%s", PQresultErrorField(notice, PG_DIAG_MESSAGE_PRIMARY));
}

static bool
has_view(PGconn *conn)
{
	char		exists[2];

	if (!cli_check_extension(conn) ||
		!cli_value(conn, "SELECT to_regclass($1) IS NOT NULL", "mgrepl.lock_waits", exists,
				   sizeof(exists)))
		return false;
	if (exists[0] != 't')
		cli_error("this command needs a later version of the extension; "
				  "run ALTER EXTENSION mgrepl UPDATE in database \"%s\"", PQdb(conn));
	return exists[0] == 't';
}

static bool as_json;

static int
run_locks(cli_target *target, const char *const *args)
{
	PGconn	   *conn = cli_connect(target);
	PGresult   *rows = NULL;
	bool		is_complete = true;

	if (conn == NULL)
		return CLI_NO_SERVER;
	(void) PQsetNoticeReceiver(conn, print_notice, &is_complete);
	if (has_view(conn))
		rows = cli_query(conn, as_json ? json_sql : waits_sql, 0, NULL);
	PQfinish(conn);
	if (rows == NULL)
		return CLI_FAILED;
	if (as_json)
		printf("%s\n", PQgetvalue(rows, 0, 0));
	else if (PQntuples(rows) > 0)
		print_forest(rows);
	else if (is_complete)
		cli_say("no session waits for a lock");
	PQclear(rows);
	return is_complete ? CLI_DONE : CLI_FAILED;
}

const cli_command cli_locks_command = {
	"locks", "shows which sessions block which, on all nodes",
	"[--json] [CONNECTION]",
	"Prints a tree for each session that blocks others and does not wait itself, with the "
	"statement that ends that session.",
	.options = CLI_OPTIONS(
		{"json", 0, "print the rows of mgrepl.lock_waits as JSON",.flag = &as_json},
		{.include = cli_connection_options}),
	.run = run_locks
};
