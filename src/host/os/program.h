/*
 * host/os/program.h - runs another program and reads what it says; ends it, with all that
 * it has started, when it is not wanted any more or this process dies.
 *
 * Without a shell: an argument vector.  One program at a time in a process.  Its words are
 * English (LC_ALL is C), its standard input is empty.
 */
#ifndef MG_HOST_PROGRAM_H
#define MG_HOST_PROGRAM_H

#include <sys/types.h>

#include "core/base.h"

#define MG_PROGRAM_ARGS_MAX		320		/* tablespaces have one each */
#define MG_PROGRAM_ENV_MAX		64
#define MG_PROGRAM_SAID_BYTES	8192

/* A postmaster with mgrepl restarts in place if sigqueue() sends it SIGINT with this value. */
#define MG_RESTART_SIGNAL_VALUE	0x6d677273

typedef struct mg_program
{
	const char *path;			/* looked for in PATH if it has no slash */
	char	   *args[MG_PROGRAM_ARGS_MAX + 2];	/* [0] is the path; NULL behind the last */
	int			n_args;
	char	   *env[MG_PROGRAM_ENV_MAX];	/* "NAME=value" is added, "NAME" is removed */
	int			n_env;
	bool		keeps_empty_lines;	/* on_line receives them too */
	bool		gives_way;		/* to all other programs of the machine */

	/* NULL, or asked some times a second: does it go on? */
	bool		(*goes_on) (void *arg);

	/* NULL, or a line of its output: true, it was used; false, it is kept in `said`. */
	bool		(*on_line) (void *arg, char *line);
	void	   *arg;			/* of both */
	char		said[MG_PROGRAM_SAID_BYTES];	/* the end of what was kept, in lines */
} mg_program;

/* Copies; freed when the program has run. */
extern void mg_program_add(mg_program *p, const char *format,...) __attribute__((format(printf, 2, 3)));
extern void mg_program_env(mg_program *p, const char *format,...) __attribute__((format(printf, 2, 3)));

#define MG_PROGRAM_NOT_STARTED	127		/* `said` has the reason */
#define MG_PROGRAM_CALLED_OFF	(-1)	/* it was ended because it does not go on */

/* Runs it to its end.  Gives its exit code, 128 + the signal that has ended it, or one of the above. */
extern int	mg_program_run(mg_program *p);

/* The last line of `said`, "" if there is none.  Cuts off the newline behind it. */
extern const char *mg_program_last_line(mg_program *p);

/* Ends the one that runs, if any: for a process that leaves mg_program_run by a jump. */
extern void mg_program_stop(void);

/*
 * How this process waits for a descriptor (`events` as poll(2) has them; -1: for none) and
 * at most so long.  False: what waits is called off.  It may also leave by a jump.
 */
typedef bool (*mg_wait_function) (int fd, short events, int ms);

/* Set once, before the first program is run; else poll(2). */
extern mg_wait_function mg_wait;

/* NULL, or called in a process that is about to become another program. */
extern void (*mg_program_at_fork) (void);

/* ---- pg_basebackup ---- */

/*
 * What it must be told, behind what the caller has added, over which it wins.  `conninfo` has
 * no password: that is given apart, or is "".
 */
extern void mg_program_basebackup(mg_program *p, const char *directory, const char *conninfo, const char *password);

/* Does a line tell how many bytes are copied?  "  123/456 kB (26%), ..." of pg_basebackup, "progress 123 456" of others. */
extern bool mg_program_progress(const char *line, uint64_t *done, uint64_t *total);

#endif							/* MG_HOST_PROGRAM_H */
