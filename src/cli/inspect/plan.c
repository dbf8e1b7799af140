/*
 * cli/inspect/plan.c - see plan.h.
 *
 * Each node checks its own SQL commands in mgrepl.plan_steps() (pg/admin/plan_steps.c).  The
 * commands of mgreplctl are checked here, by the functions that those commands call themselves.
 *
 * All checks are made before any step runs, so a plan may only combine steps that do not
 * invalidate each other's checks.  It has all local steps, followed by the first of these stages
 * that has a step:
 *
 *	start		starts the cluster; only one node does that
 *	return		brings back a node that is outside; each such node has at most one
 *	replace		rebuilds a member, which the cluster allows for one node at a time
 *
 * The steps that can lose commits come last, so an operator who declines one can run the others.
 */
#include "cli/inspect/plan.h"

#include <stdlib.h>
#include <string.h>

#include "cli/maintenance/drain.h"
#include "cli/maintenance/readmit.h"
#include "cli/maintenance/rebuild.h"
#include "core/base.h"

#define NODES_MAX	(2 * MG_MEMBERS_MAX)	/* members and absent nodes; others are not visited */
#define STEPS_MAX	(4 * NODES_MAX)

/* The columns of mgrepl.plan_steps() */
enum
{
	COL_NODE, COL_FINDING, COL_STAGE, COL_COMMAND, COL_LOSS, COL_ERROR, COL_HINT
};

typedef struct plan_node
{
	const char *name;
	PGconn	   *session;		/* one of member.h, or NULL */
	PGresult   *rows;			/* its steps, or NULL */
} plan_node;

/* The texts belong to the rows of a node, or are constants. */
typedef struct plan_step
{
	const char *node;
	const char *finding;
	const char *stage;
	const char *command;
	const char *loss;			/* empty if it loses nothing */
	cli_refusal obstacle;		/* the error is empty if the checks have passed */
	bool		is_planned;
} plan_step;

struct cli_plan
{
	PGresult   *addresses;
	int			n_nodes;
	plan_node	nodes[NODES_MAX];	/* the first is the node of the connection */
	int			n_steps;
	plan_step	steps[STEPS_MAX];
};

static const char steps_sql[] = "SELECT * FROM mgrepl.plan_steps()";

/*
 * This node, and the data nodes that can have steps.  Without a better address, the port of a
 * former member is probably the same as this server's.
 */
static const char addresses_sql[] =
"WITH self AS MATERIALIZED (SELECT node_name, is_primary FROM mgrepl.stat_node),"
" known AS (SELECT DISTINCT ON (name) name, address FROM ("
"  SELECT 1, name, sql_address FROM mgrepl.members WHERE role = 'data'"
"  UNION ALL SELECT 2, name, sql_address FROM mgrepl.last_view_rows()"
"  UNION ALL SELECT 3, name, pg_catalog.rtrim(address, '0123456789')"
"   || pg_catalog.current_setting('port') FROM mgrepl.member_health WHERE role = 'data'"
"  ) k (rank, name, address) WHERE address <> '' ORDER BY name, rank)"
" SELECT node_name, NULL, NULL, false FROM self"
" UNION ALL SELECT name, pg_catalog.btrim(a[1], '[]'), a[2], true"
" FROM self, known, pg_catalog.regexp_match(address, '(.*):(.*)') a"
" WHERE name <> node_name AND a IS NOT NULL AND (NOT is_primary OR name IN (SELECT node"
"  FROM mgrepl.conditions WHERE command IS NOT NULL OR condition IN ('absent', 'silent')))"
" ORDER BY 4, 1";

/* ---- the nodes ---- */

/* A node that is down is among the findings already. */
static PGconn *
visit(PGconn *conn, const char *name, const char *host, const char *port)
{
	cli_refusal refusal = {0};
	PGconn	   *session;

	if (!cli_server_answers(host, port))
		return NULL;
	cli_capture_errors(&refusal);
	session = cli_member_open(conn, host, port, name);
	cli_capture_errors(NULL);
	if (session == NULL)
		cli_say("the steps of %s were not checked: %s; run mgreplctl doctor on that node", name,
				refusal.error);
	return session;
}

static void
visit_nodes(cli_plan *plan, PGconn *conn)
{
	const PGresult *rows = plan->addresses;

	for (int i = 0; i < PQntuples(rows) && i < NODES_MAX; i++)
	{
		plan_node  *node = &plan->nodes[plan->n_nodes++];

		node->name = PQgetvalue(rows, i, 0);
		if (i > 0)
			node->session = visit(conn, node->name, PQgetvalue(rows, i, 1), PQgetvalue(rows, i, 2));
	}
}

/* A node's checks take seconds, so all nodes run them at once.  Only the first has to succeed. */
static bool
fetch_steps(cli_plan *plan, PGconn *conn)
{
	PGconn	   *conns[NODES_MAX];
	PGresult   *results[NODES_MAX];
	plan_node  *owners[NODES_MAX];
	int			n = 0;

	for (plan_node *node = plan->nodes; node < plan->nodes + plan->n_nodes; node++)
	{
		PGconn	   *session = node == plan->nodes ? conn : node->session;

		if (session == NULL)
			continue;
		owners[n] = node;
		conns[n++] = session;
	}
	if (n > 0)
		cli_exec_all(&(cli_statement) {.conns = conns,.n_conns = n,.sql = steps_sql}, results);
	for (int i = 0; i < n; i++)
		owners[i]->rows = results[i];
	plan->nodes[0].rows = cli_check_result(conn, plan->nodes[0].rows);
	return plan->nodes[0].rows != NULL;
}

static plan_node *
find_node(cli_plan *plan, const char *name)
{
	for (plan_node *node = plan->nodes; node < plan->nodes + plan->n_nodes; node++)
		if (strcmp(node->name, name) == 0)
			return node;
	return NULL;
}

/* ---- the checks of mgreplctl's commands ---- */

/* Runs the check in a session on the node.  False: `refusal` has the reason. */
static bool
passes(bool (*check) (PGconn *), cli_plan *plan, const char *name, PGconn *conn,
	   cli_refusal *refusal)
{
	plan_node  *node = find_node(plan, name);
	bool		good = false;

	cli_capture_errors(refusal);
	if (node == plan->nodes && node->session == NULL)
		node->session = cli_member_open(conn, PQhost(conn), PQport(conn), name);
	if (node != NULL && node->session != NULL)
		good = check(node->session);
	else
	{
		cli_error("the checks of its command need a login to that node");
		cli_hint("Run mgreplctl doctor on that node.");
	}
	cli_capture_errors(NULL);
	if (good)
		refusal->error[0] = '\0';
	return good;
}

static void
check_step(cli_plan *plan, plan_step *step, PGconn *conn)
{
	cli_refusal ignored = {0};

	if (strcmp(step->command, "mgreplctl undrain") == 0)
		(void) passes(cli_check_undrain, plan, step->node, conn, &step->obstacle);
	else if (strcmp(step->command, "mgreplctl readmit") == 0)
		(void) passes(cli_check_readmit, plan, step->node, conn, &step->obstacle);
	else if (strcmp(step->command, "SELECT mgrepl.bootstrap(force => true)") == 0 &&
			 passes(cli_check_rebuild_others, plan, step->node, conn, &ignored))
		step->command = "mgreplctl bootstrap --force --rebuild-others";
}

/* ---- the steps ---- */

static void
add_step(cli_plan *plan, const PGresult *rows, int row, PGconn *conn)
{
	plan_step  *step = &plan->steps[plan->n_steps++];

	step->node = PQgetvalue(rows, row, COL_NODE);
	step->finding = PQgetvalue(rows, row, COL_FINDING);
	step->command = PQgetvalue(rows, row, COL_COMMAND);
	step->loss = PQgetvalue(rows, row, COL_LOSS);
	step->stage = PQgetvalue(rows, row, COL_STAGE);
	snprintf(step->obstacle.error, sizeof(step->obstacle.error), "%s",
			 PQgetvalue(rows, row, COL_ERROR));
	snprintf(step->obstacle.hint, sizeof(step->obstacle.hint), "%s",
			 PQgetvalue(rows, row, COL_HINT));
	if (step->obstacle.error[0] == '\0')
		check_step(plan, step, conn);
}

/* A node's own rows count.  Those of the first node stand in for a node that has not answered. */
static void
add_steps(cli_plan *plan, PGconn *conn)
{
	for (plan_node *node = plan->nodes; node < plan->nodes + plan->n_nodes; node++)
		for (int row = 0; row < PQntuples(node->rows) && plan->n_steps < STEPS_MAX; row++)
		{
			const plan_node *subject = find_node(plan, PQgetvalue(node->rows, row, COL_NODE));

			if (subject == node || (node == plan->nodes && (subject == NULL ||
							PQresultStatus(subject->rows) != PGRES_TUPLES_OK)))
				add_step(plan, node->rows, row, conn);
		}
}

cli_plan *
cli_plan_make(PGconn *conn)
{
	cli_plan   *plan = mg_alloc(sizeof(cli_plan));

	plan->addresses = cli_query(conn, addresses_sql, 0, NULL);
	visit_nodes(plan, conn);
	if (plan->n_nodes == 0 || !fetch_steps(plan, conn))
	{
		cli_plan_print(plan);
		return NULL;
	}
	add_steps(plan, conn);
	return plan;
}

/* ---- output ---- */

/* Does an earlier step of the plan make this one superfluous, or its checks void? */
static bool
is_superseded(const cli_plan *plan, const plan_step *step)
{
	bool		is_local = strcmp(step->stage, "local") == 0;

	for (const plan_step *other = plan->steps; other < plan->steps + plan->n_steps; other++)
	{
		bool		is_same_node = strcmp(other->node, step->node) == 0;

		if (!other->is_planned)
			continue;
		if (is_same_node && strcmp(other->command, step->command) == 0)
			return true;
		if (!is_local && strcmp(other->stage, "local") != 0 &&
			(is_same_node || strcmp(other->stage, "return") != 0 ||
			 strcmp(step->stage, "return") != 0))
			return true;
	}
	return false;
}

static void
print_step(const plan_step *step, int number)
{
	if (number == 1)
		printf("plan:\n");
	printf("step %d, for %s: %s\n", number, step->node, step->finding);
	if (step->loss[0] != '\0')
		printf("  warning: this can lose acknowledged commits: %s\n", step->loss);
	printf("  run on %s: %s\n", step->node, step->command);
}

/* Prints the steps that can lose commits, or the others.  `n` counts the printed steps. */
static void
print_steps(cli_plan *plan, bool can_lose, int *n)
{
	static const char *const stages[] = {"local", "start", "return", "replace"};

	for (size_t i = 0; i < sizeof(stages) / sizeof(stages[0]); i++)
		for (plan_step *step = plan->steps; step < plan->steps + plan->n_steps; step++)
			if (strcmp(step->stage, stages[i]) == 0 && step->obstacle.error[0] == '\0' &&
				(step->loss[0] != '\0') == can_lose && !is_superseded(plan, step))
			{
				step->is_planned = true;
				print_step(step, ++*n);
			}
}

static bool
repeats_obstacle(const cli_plan *plan, const plan_step *step)
{
	for (const plan_step *earlier = plan->steps; earlier < step; earlier++)
		if (strcmp(earlier->node, step->node) == 0 &&
			strcmp(earlier->obstacle.error, step->obstacle.error) == 0)
			return true;
	return false;
}

void
cli_plan_print(cli_plan *plan)
{
	int			n = 0;

	print_steps(plan, false, &n);
	print_steps(plan, true, &n);
	if (n > 0)
		printf("after the last step, run mgreplctl doctor again\n");
	for (const plan_step *step = plan->steps; step < plan->steps + plan->n_steps; step++)
		if (step->obstacle.error[0] != '\0' && !is_superseded(plan, step) &&
			!repeats_obstacle(plan, step))
			printf("no step for %s yet: %s\n  do:  %s\n", step->node, step->obstacle.error,
				   step->obstacle.hint);
	for (plan_node *node = plan->nodes; node < plan->nodes + plan->n_nodes; node++)
	{
		PQfinish(node->session);
		PQclear(node->rows);
	}
	PQclear(plan->addresses);
	mg_free(plan);
}
