/*
 * cli/restore/times.h - converts between texts and microseconds since 1970.
 */
#ifndef MG_CLI_RESTORE_TIMES_H
#define MG_CLI_RESTORE_TIMES_H

#include "cli/conf.h"
#include "cli/cli.h"

#define CLI_TIME_BYTES		64

/* Convert a time such as "2027-03-01 14:29:58.214003+00".  The first reports nothing. */
extern bool cli_time_parse(const char *text, int64_t *time_us);
extern const char *cli_time_text(int64_t time_us, char text[CLI_TIME_BYTES]);

/*
 * Reads any time that SQL accepts, as a server with these settings would.  Without `settings`, the
 * time must have a zone.  False: the error has been reported.
 */
extern bool cli_time_evaluate(const char *bindir, const conf *settings, const char *text,
							  int64_t *time_us);

#endif							/* MG_CLI_RESTORE_TIMES_H */
