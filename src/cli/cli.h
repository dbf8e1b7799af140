/*
 * cli/cli.h - what the parts of mgreplctl share: exit codes, messages, the
 * connection to a server, programs that are run, progress.
 *
 * Nothing here goes through a shell, and no password passes through an argument:
 * libpq's own means (password file, environment, service) are the only ones, apart from
 * the temporary login in an invitation token.
 */
#ifndef MG_CLI_CLI_H
#define MG_CLI_CLI_H

#include "cli/frontend.h"

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include <libpq-fe.h>

#include "host/os/program.h"

#define CLI_PATH_MAX	1024
#define CLI_TEXT_MAX	8192		/* a message, a connection string */

enum
{
	CLI_DONE = 0,
	CLI_FAILED = 1,
	CLI_USAGE = 2,				/* wrong usage */
	CLI_NO_SERVER = 3,			/* the server, or any donor, cannot be reached */
	CLI_NO_PRIMARY = 4,			/* it is reached, and is not in the primary component */
	CLI_REFUSED = 5,			/* what was checked beforehand does not fit: nothing was changed */
	CLI_DIFFERENT = 6,			/* nodes hold different rows, or definitions */
	CLI_ADVICE = 7				/* the doctor has found something */
};

/* ---- words ---- */
extern bool cli_quiet;
extern void cli_say(const char *format,...) __attribute__((format(printf, 1, 2)));		/* standard output, unless quiet */
extern void cli_error(const char *format,...) __attribute__((format(printf, 1, 2)));
extern void cli_hint(const char *format,...) __attribute__((format(printf, 1, 2)));

/* Until it is called with NULL, the last error and its hint are stored there instead of printed. */
typedef struct cli_refusal
{
	char		error[1024];
	char		hint[1024];
} cli_refusal;
extern void cli_capture_errors(cli_refusal *to);

/* Removes the progress bar, if one is drawn.  The functions above do so themselves. */
extern bool cli_bar_is_drawn;
extern void cli_erase_bar(void);

/* Appends to a text of `cap` bytes that already ends with a 0; false: no room. */
extern bool cli_append(char *to, size_t cap, const char *format,...) __attribute__((format(printf, 3, 4)));

/* Cuts "NAME in DATABASE" after NAME, and returns DATABASE; NULL if the text has no such part. */
extern const char *cli_cut_database(char *text);

/* "1.2 GB", in powers of 1024. */
#define CLI_SIZE_BYTES	32
extern const char *cli_size(uint64_t bytes, char text[CLI_SIZE_BYTES]);

/* SIGINT, SIGTERM, SIGHUP: set by the first of them; what runs is ended, what was begun is undone. */
extern volatile sig_atomic_t cli_interrupted;
extern void cli_catch_signals(void);

/* ---- the server ---- */

/* Where cli_connect() leads if a database is named.  Otherwise it leads to the main database. */
typedef enum cli_scope
{
	CLI_MAIN_PREFERRED = 0,		/* the main one, unless only the named one offers the extension */
	CLI_MAIN_ONLY,
	CLI_AS_NAMED
} cli_scope;

typedef struct cli_target
{
	const char *conninfo;		/* -d: a database or a connection string, NULL */
	const char *host;			/* NULL: libpq's default; each wins over conninfo */
	const char *port;
	const char *user;
	const char *password;		/* NULL: libpq finds it */
	const char *database;		/* where nobody has named one: asked for the replicated one, which is then taken */
	const char *application;
	bool		quiet;			/* another try follows */
	cli_scope	scope;
} cli_target;

/*
 * NULL: the error has been reported, unless the target is quiet.  The caller ends it with PQfinish.
 * All connections have the settings of sst/session.h; the server's own are in pg_settings.reset_val.
 */
extern PGconn *cli_connect(const cli_target *target);

/* The server's name for the database that the last target has named; empty if it named none. */
#define CLI_NAME_BYTES	64
extern char cli_named_database[CLI_NAME_BYTES];

/* Why the last connection to a quiet target has failed. */
extern char cli_connect_failure[1024];

/* Connects to another server with the options of "first".  The caller checks PQstatus. */
extern PGconn *cli_connect_alike(PGconn *first, const char *host, const char *port);
extern PGconn *cli_connect_alike_to(PGconn *first, const char *host, const char *port, const char *database);

/* Does a PostgreSQL server respond there within two seconds?  This needs no login. */
extern bool cli_server_answers(const char *host, const char *port);

/* Connects to another database of the same server.  NULL: the error has been reported. */
extern PGconn *cli_connect_database(PGconn *first, const char *database, const char *application);

/*
 * These replace PQexecParams() and PQexec(), except for COPY.  SIGINT, SIGTERM or SIGHUP cancels
 * the statement, and has its usual effect afterwards.  A second signal closes the connection.
 */
#define CLI_SIMPLE_QUERY	(-1)	/* as `n` */
extern PGresult *cli_exec_params(PGconn *conn, const char *sql, int n, const char *const *values);

static inline PGresult *
cli_exec(PGconn *conn, const char *sql)
{
	return cli_exec_params(conn, sql, CLI_SIMPLE_QUERY, NULL);
}

/* One statement for several servers at once */
#define CLI_CONNECTIONS_MAX	64
typedef struct cli_statement
{
	PGconn	   *const *conns;
	int			n_conns;
	const char *sql;
	int			n_values;
	const char *const *values;
	void		(*show_progress) (void);	/* NULL, or called some times a second */
} cli_statement;

/* Like cli_exec_params(), with one result for each connection.  NULL: it could not be sent. */
extern void cli_exec_all(const cli_statement *statement, PGresult **results);

/* Unless NULL, a child process calls this while a statement runs, at these intervals. */
#define CLI_FIRST_MENTION_US	INT64_C(3000000)
#define CLI_NEXT_MENTION_US		INT64_C(10000000)
extern void (*cli_explain_wait) (const cli_statement *statement, int seconds);

/* Rows, or NULL: it has said why, with the server's hint. */
extern PGresult *cli_query(PGconn *conn, const char *sql, int n, const char *const *values);

/* Returns a successful result.  Reports and frees any other, and returns NULL. */
extern PGresult *cli_check_result(PGconn *conn, PGresult *result);

/* Runs one statement; false: the error has been reported. */
extern bool cli_execute(PGconn *conn, const char *sql);

/* Rolls back the open transaction, if any.  Reports no error. */
extern void cli_rollback(PGconn *conn);

/*
 * These take the result of cli_query(), which may be NULL, and free it.  The first runs each row as
 * a statement, unless interrupted.  The second reports the first row as an error and its hint.
 */
extern bool cli_execute_rows(PGconn *conn, PGresult *statements);
extern bool cli_no_problem(PGresult *problems);

/* One value, copied; false: no row, NULL, or the query failed (said). */
extern bool cli_value(PGconn *conn, const char *sql, const char *parameter, char *to, size_t cap);

/* Returns false if the database has outdated SQL objects (sst/sql_version.h), and reports that. */
extern bool cli_check_extension(PGconn *conn);

/* ---- programs ---- */

/* Adds these, up to a NULL.  Ends this program if they are more than there is room for. */
extern void cli_program_add(mg_program *program, const char *const *args);

/* Runs the program with the user's locale, not with "C". */
extern void cli_program_keep_locale(mg_program *program);

/* The path of this program, or "" if it is unknown. */
extern const char *cli_own_path(void);

/* The path of PostgreSQL's program `name`: in `bindir` if given, beside this program, by PATH, or where Debian has it. */
extern void cli_find_program(const char *bindir, const char *name, char to[CLI_PATH_MAX]);

/* ---- progress ---- */
typedef struct cli_progress
{
	const char *what;
	const char *unit;			/* NULL: bytes */
	bool		is_step;
	bool		terminal;		/* a bar that is drawn anew; else a line now and then */
	int64_t		started_us;
	int64_t		shown_us;
	int			shown_percent;
	uint64_t	done;
	uint64_t	total;			/* 0: not known */
	struct
	{
		int64_t		at_us;
		uint64_t	done;
	}			samples[8];		/* the rate is that of the last seconds */
	int			n_samples;
} cli_progress;

extern void cli_progress_begin(cli_progress *progress, const char *what);
extern void cli_progress_show(cli_progress *progress, uint64_t done, uint64_t total);
extern void cli_progress_end(cli_progress *progress, bool well);

/* Begins a step that is often short.  It shows nothing during its first seconds. */
extern void cli_progress_step(cli_progress *progress, const char *what, const char *unit);

/*
 * mg_program_run() as such a step; uses the program's goes_on.  `measure` is called once a second
 * for the bytes done.  If it is NULL or `total` is 0, the elapsed time replaces the time remaining.
 */
typedef uint64_t (*cli_measure) (const void *arg);
extern int	cli_progress_run(mg_program *program, const char *what, cli_measure measure, const void *arg, uint64_t total);

/* A cli_measure: the size of a file, or of the files below a directory. */
extern uint64_t cli_path_bytes(const void *path);

/* Runs a program, shows its progress as `what`, and reports a failure. */
extern bool cli_program_watch(mg_program *program, const char *what);

/* ---- the base backup ---- */

/* Runs pg_basebackup with the arguments that `program` has, and progress.  False: it has said why. */
extern bool cli_copy_run(PGconn *conn, mg_program *program, const char *directory, const char *bindir, const char *application);
/* Is it absent or an empty directory, as pg_basebackup wants it?  Else it has said why. */
extern bool cli_directory_is_free(const char *path, bool *exists);

/* Follows symbolic links.  The directories need not exist. */
extern bool cli_is_same_directory(const char *a, const char *b);

/* Removes what is below it, and it too unless `keep`; says what it cannot remove. */
extern bool cli_directory_clear(const char *path, bool keep);

/* A text file, to be freed; empty if it does not exist.  NULL: the error has been reported. */
#define CLI_FILE_MAX	(1024 * 1024)
extern char *cli_read_file(const char *path);

/* A file that is whole and durable, or not there: false with errno. */
extern bool cli_write_file(const char *path, const char *text, size_t len, mode_t mode);

/* False with errno. */
extern bool cli_sync_directory(const char *path);

#endif							/* MG_CLI_CLI_H */
