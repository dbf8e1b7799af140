/*
 * test/lib/steps.c - lists the steps of an mgreplctl command, and gives one of them a fault.
 *
 * MgSteps.pm preloads this library, which replaces the functions with which the command acts on
 * anything outside itself.  The command's own programs run without it.
 *
 *	MG_STEPS_LOG	receives the name of each step, and "FAULT" after the chosen one
 *	MG_STEPS_NAME	the name of the chosen step
 *	MG_STEPS_COUNT	which occurrence of that name, from 1
 *	MG_STEPS_FAULT	"fail" or "interrupt"
 *
 * A name omits each word with a digit or a slash, because those differ between runs.
 *
 * A connection or statement that recurs before the next file or program is one step.  That omits
 * the set-up of further sessions, and the rounds of a wait, whose number also differs between runs.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <libpq-fe.h>

#define NAME_BYTES	160
#define RECENT_MAX	1024
#define TEXT_WORDS	8			/* of a statement or a parameter */
#define BLANKS		" \t\n"
#define FAILING_SQL	"DO $$BEGIN RAISE 'fault of the test'; END$$"

#define REAL(function) ((__typeof__(&(function))) dlsym(RTLD_NEXT, #function))

typedef enum fault
{
	FAULT_NONE = 0,
	FAULT_FAIL,
	FAULT_INTERRUPT
} fault;

/* Shared with the children that execute programs */
typedef struct progress
{
	long		occurrences;	/* of the chosen name */
	int			n_recent;
	char		recent[RECENT_MAX][NAME_BYTES]; /* the steps since the last file or program */
} progress;

static pid_t command;
static progress *shared;

__attribute__((constructor))
static void
begin(void)
{
	command = getpid();
	shared = mmap(NULL, sizeof(progress), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
				  -1, 0);
	if (shared == MAP_FAILED || unsetenv("LD_PRELOAD") != 0)
		abort();
}

/* ---- steps ---- */

static const char *
variable(const char *name)
{
	const char *value = getenv(name);

	return value != NULL ? value : "";
}

static void
add_words(char name[NAME_BYTES], const char *text)
{
	for (int n = 0; n < TEXT_WORDS && *(text += strspn(text, BLANKS)) != '\0'; n++)
	{
		size_t		len = strcspn(text, BLANKS);
		size_t		used = strlen(name);

		if (strcspn(text, "0123456789/") >= len)
			snprintf(name + used, NAME_BYTES - used, " %.*s", (int) len, text);
		text += len;
	}
}

/* Logs a step, and returns its fault. */
static fault
reach(const char *name)
{
	int			log = open(variable("MG_STEPS_LOG"), O_WRONLY | O_APPEND | O_CLOEXEC);
	bool		is_chosen = strcmp(name, variable("MG_STEPS_NAME")) == 0 &&
		++shared->occurrences == strtol(variable("MG_STEPS_COUNT"), NULL, 10);

	if (log < 0 || dprintf(log, "%s\n%s", name, is_chosen ? "FAULT\n" : "") < 0)
		abort();
	close(log);
	if (!is_chosen)
		return FAULT_NONE;
	return strcmp(variable("MG_STEPS_FAULT"), "fail") == 0 ? FAULT_FAIL : FAULT_INTERRUPT;
}

/* Logs a step, and interrupts the command if that is its fault.  Returns true if it must fail. */
static bool
fails(const char *name)
{
	fault		found = reach(name);

	if (found == FAULT_INTERRUPT)
		(void) kill(command, SIGINT);
	return found == FAULT_FAIL;
}

/* Like fails(), for a file or a program. */
static bool
action_fails(const char *name)
{
	shared->n_recent = 0;
	return fails(name);
}

/* Like fails(), for a connection or a statement.  A repetition is neither logged nor counted. */
static bool
request_fails(const char *name)
{
	int			n = shared->n_recent;

	for (int i = 0; i < n; i++)
		if (strcmp(shared->recent[i], name) == 0)
			return false;
	if (n == RECENT_MAX)
		abort();
	snprintf(shared->recent[n], NAME_BYTES, "%s", name);
	shared->n_recent = n + 1;
	return fails(name);
}

/* ---- connections and statements ---- */

/* An invalid option fails before libpq opens a socket. */
PGconn *
PQconnectdbParams(const char *const *keywords, const char *const *values, int expand_dbname)
{
	if (getpid() == command && request_fails("connect"))
		return PQconnectdb("fault_of_the_test=1");
	return REAL(PQconnectdbParams) (keywords, values, expand_dbname);
}

static bool
statement_fails(const char *sql, const char *parameter)
{
	char		name[NAME_BYTES] = "statement";

	add_words(name, sql);
	add_words(name, parameter != NULL ? parameter : "");
	return getpid() == command && request_fails(name);
}

int
PQsendQuery(PGconn *conn, const char *query)
{
	return REAL(PQsendQuery) (conn, statement_fails(query, NULL) ? FAILING_SQL : query);
}

int
PQsendQueryParams(PGconn *conn, const char *sql, int n, const Oid *types,
				  const char *const *values, const int *lengths, const int *formats, int format)
{
	if (statement_fails(sql, n > 0 ? values[0] : NULL))
		return REAL(PQsendQuery) (conn, FAILING_SQL);
	return REAL(PQsendQueryParams) (conn, sql, n, types, values, lengths, formats, format);
}

/* ---- files ---- */

/* Each file that the command writes gets its name in this way. */
int
rename(const char *from, const char *to)
{
	char		name[NAME_BYTES] = "file";

	add_words(name, basename(to));
	if (getpid() != command || !action_fails(name))
		return REAL(rename) (from, to);
	errno = ENOSPC;
	return -1;
}

/* ---- programs ---- */

static void
program_step(const char *kind, char *const *args)
{
	char		name[NAME_BYTES];

	snprintf(name, sizeof(name), "%s %s", kind, basename(args[0]));
	while (*++args != NULL)
		if (**args != '-')
			add_words(name, *args);
	if (action_fails(name))
	{
		dprintf(STDERR_FILENO, "fault of the test\n");
		_exit(1);
	}
}

/* A program has two steps.  At the second, it has done its work, but the command does not know. */
int
execvp(const char *file, char *const *args)
{
	pid_t		child;
	int			status;

	program_step("start of", args);
	child = fork();
	if (child <= 0)
		return child == 0 ? REAL(execvp) (file, args) : -1;
	if (waitpid(child, &status, 0) != child)
		abort();
	program_step("end of", args);
	_exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
}
