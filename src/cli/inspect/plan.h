/*
 * cli/inspect/plan.h - the plan that doctor prints: the commands that can be run now, in order.
 *
 * Scripts parse the line of a step, which is two spaces and "run on NODE: COMMAND".
 */
#ifndef MG_CLI_INSPECT_PLAN_H
#define MG_CLI_INSPECT_PLAN_H

#include "cli/cli.h"

typedef struct cli_plan cli_plan;

/*
 * Collects and checks the steps of all nodes that admit the role of `conn`.  Changes nothing on any
 * node.  Returns NULL after it has reported an error.
 */
extern cli_plan *cli_plan_make(PGconn *conn);

/* Prints the plan, and why further steps are withheld.  Frees it.  An empty plan prints nothing. */
extern void cli_plan_print(cli_plan *plan);

#endif							/* MG_CLI_INSPECT_PLAN_H */
