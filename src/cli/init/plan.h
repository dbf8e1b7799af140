/*
 * cli/init/plan.h - what init will do, from its options and the server's present settings.
 *
 * Nothing here changes the server.  Functions that return false or NULL have reported why.
 */
#ifndef MG_CLI_INIT_PLAN_H
#define MG_CLI_INIT_PLAN_H

#include "cli/setup.h"

typedef struct init_plan
{
	cli_setup	node;
	cli_target	target;
	const char *cluster_name;
	char		database[MG_NAME_BYTES_MAX];	/* the main one; "": not chosen yet */
	char		databases[CLI_TEXT_MAX];	/* the value that mgrepl.databases will have */
	const char *networks;
	const char *invite;			/* names, separated by commas */
	int			http_port;		/* 0: not specified */
	const char *const *more;	/* arguments of initdb, up to a NULL */
	char		options[CLI_TEXT_MAX];	/* describes the command line, to recognize a repetition */
	bool		is_dry_run;
	bool		skips_checksums;	/* the restart does not enable them */
	bool		enables_tls;	/* mgrepl.bootstrap() will turn ssl on */
} init_plan;

/*
 * Adds the settings that --http-port stands for, except those that --set has specified.  Reports an
 * error instead of deriving a wildcard from --listen-address.
 */
extern bool init_plan_add_http_settings(init_plan *p);

/* Fills in `options`.  Call it before anything else is added to the settings. */
extern void init_plan_note_options(init_plan *p);

/* Adds the settings that do not depend on the server. */
extern bool init_plan_add_own_settings(init_plan *p);

/* Decides everything else for the running server of `conn`. */
extern bool init_plan_complete(init_plan *p, PGconn *conn);

/*
 * Returns a row for each existing database that will be replicated: its name, and whether it is the
 * main database, or the template from which that will be created.
 */
extern PGresult *init_plan_databases(const init_plan *p, PGconn *conn);

/* Calls `visit` for each invited node, until it returns false. */
extern bool init_plan_each_invited(const init_plan *p, bool (*visit) (const char *name, void *arg),
								   void *arg);

/* Connects to a database of the server.  If `quiet`, cli_connect_failure has the error instead. */
extern PGconn *init_connect(const init_plan *p, const char *database, bool quiet);

/* Gets the present value of a setting; "" if the server does not know it. */
extern bool init_show(PGconn *conn, const char *name, char to[CLI_TEXT_MAX]);

#endif							/* MG_CLI_INIT_PLAN_H */
