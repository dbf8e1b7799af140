/*
 * cli/waits.h - reports what a command is waiting for.
 *
 * The reports go to standard error, because scripts read the output.  --quiet suppresses them.
 */
#ifndef MG_CLI_WAITS_H
#define MG_CLI_WAITS_H

#include "cli/cli.h"

/*
 * The value of cli_explain_wait.  It asks each server through a second connection what the
 * statement is waiting for.  Its own failures are not reported.
 */
extern void cli_waits_explain(const cli_statement *statement, int seconds);

/*
 * For each round of a loop that polls.  Prints "waiting for ..." if that is due, as often as a
 * statement is explained.  `*due_us` must be 0 before the first round.
 */
extern void cli_waits_mention(int64_t *due_us, const char *format,...)
			__attribute__((format(printf, 2, 3)));

#endif							/* MG_CLI_WAITS_H */
