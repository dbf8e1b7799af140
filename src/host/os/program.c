/*
 * host/os/program.c - see program.h.
 *
 * How: the program runs in a process group of its own, because a key pressed on the terminal
 * is this process's to deal with, and because pg_basebackup has a child that goes on for ever
 * when its parent is killed.  The leader of that group is a guard between this process and the
 * program: when the kernel tells it that this process is dead it kills the whole group, which
 * would else write on into the next copy.
 */
#include "host/os/program.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#ifdef __linux__
#include <sys/prctl.h>
#endif
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "host/os/clock.h"
#include "host/os/syscalls.h"

#define LOOK_MS			100
#define DEATH_MS		1000	/* what is killed is dead long before */
#define LAST_READS		100		/* more than a pipe holds */
#define NICE			10
#define DESCRIPTORS_MAX	1024	/* those that may be open */

static bool
poll_wait(int fd, short events, int ms)
{
	struct pollfd one = {.fd = fd,.events = events};

	(void) poll(&one, 1, ms);
	return true;
}

mg_wait_function mg_wait = poll_wait;
void		(*mg_program_at_fork) (void) = NULL;

static pid_t running = 0;		/* the guard, leader of the group */
static int	output = -1;		/* what the group writes to */

/* Of any length: a program that is given half a connection string or path would do something else. */
static char *
format_text(const char *format, va_list args)
{
	char	   *text = NULL;
	int			len = vasprintf(&text, format, args);

	if (len < 0)
		mg_out_of_memory(0);
	return text;
}

void
mg_program_add(mg_program *p, const char *format,...)
{
	va_list		args;

	MG_ASSERT(p->n_args < MG_PROGRAM_ARGS_MAX);
	va_start(args, format);
	p->args[++p->n_args] = format_text(format, args);
	va_end(args);
}

void
mg_program_env(mg_program *p, const char *format,...)
{
	va_list		args;

	MG_ASSERT(p->n_env < MG_PROGRAM_ENV_MAX);
	va_start(args, format);
	p->env[p->n_env++] = format_text(format, args);
	va_end(args);
}

/* ---- in the new processes: nothing that locks ---- */

static void
end_group(int number)
{
	(void) number;
	(void) kill(0, SIGKILL);	/* this process, too */
}

static void __attribute__((noreturn))
become(mg_program *p)
{
	(void) signal(SIGTERM, SIG_DFL);
	(void) setenv("LC_ALL", "C", 1);
	for (int i = 0; i < p->n_env; i++)
		(void) (strchr(p->env[i], '=') != NULL ? putenv(p->env[i]) : unsetenv(p->env[i]));
	execvp(p->path, p->args);
	dprintf(STDERR_FILENO, "could not execute \"%s\": %s\n", p->path, strerror(errno));
	_exit(MG_PROGRAM_NOT_STARTED);
}

static void __attribute__((noreturn))
guard(mg_program *p, int out, pid_t parent)
{
	sigset_t	none;
	int			null = open("/dev/null", O_RDONLY);
	pid_t		program;
	int			status = 0;

	(void) setpgid(0, 0);
	for (int number = 1; number < 32; number++)
		if (number != SIGKILL && number != SIGSTOP)
			(void) signal(number, SIG_DFL);
	(void) signal(SIGTERM, end_group);
	(void) sigemptyset(&none);
	(void) sigprocmask(SIG_SETMASK, &none, NULL);
#ifdef PR_SET_PDEATHSIG
	(void) prctl(PR_SET_PDEATHSIG, SIGTERM);
#endif
	if (getppid() != parent)
		_exit(MG_PROGRAM_NOT_STARTED);	/* it was killed before the kernel was told */
	if (mg_program_at_fork != NULL)
		mg_program_at_fork();
	if (p->gives_way && mg_syscalls_are_allowed(MG_SYSCALLS_PRIORITY))
		(void) setpriority(PRIO_PROCESS, 0, NICE);
	(void) dup2(null, STDIN_FILENO);
	(void) dup2(out, STDOUT_FILENO);
	(void) dup2(out, STDERR_FILENO);
	for (int fd = STDERR_FILENO + 1; fd < DESCRIPTORS_MAX; fd++)
		(void) close(fd);		/* the session at the donor, for one, is not to outlive its process */
	program = fork();
	if (program == 0)
		become(p);
	while (program > 0 && waitpid(program, &status, 0) < 0 && errno == EINTR)
		;
	if (program < 0)
		_exit(MG_PROGRAM_NOT_STARTED);
	_exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
}

/* ---- in this one ---- */

/* Keeps the end of what was said, for the message about a failure. */
static void
keep_line(mg_program *p, const char *line)
{
	size_t		len = strlen(line) + 1;
	size_t		kept = strlen(p->said);

	if (len >= sizeof(p->said))
		return;					/* longer than all that there is room for */
	while (kept + len >= sizeof(p->said))
	{
		char	   *second = strchr(p->said, '\n') + 1;

		kept -= (size_t) (second - p->said);
		memmove(p->said, second, kept + 1);
	}
	(void) snprintf(p->said + kept, sizeof(p->said) - kept, "%s\n", line);
}

typedef struct lines
{
	char		buf[MG_PROGRAM_SAID_BYTES];
	size_t		len;			/* of the line that is not whole yet */
} lines;

static void
take_lines(mg_program *p, lines *l, bool end)
{
	char	   *from = l->buf;
	char	   *stop;

	l->buf[l->len] = '\0';
	while (*(stop = from + strcspn(from, "\r\n")) != '\0' || (end && stop > from))
	{
		bool		last = *stop == '\0';

		*stop = '\0';
		if ((*from != '\0' || p->keeps_empty_lines) && (p->on_line == NULL || !p->on_line(p->arg, from)))
			keep_line(p, from);
		from = last ? stop : stop + 1;
	}
	l->len = strlen(from);
	memmove(l->buf, from, l->len + 1);
	if (l->len == sizeof(l->buf) - 1)
		l->len = 0;				/* no line is so long */
}

/* What there is now; false: nobody can write any more. */
static bool
read_some(mg_program *p, lines *l, ssize_t *n)
{
	*n = read(output, l->buf + l->len, sizeof(l->buf) - 1 - l->len);
	if (*n > 0)
	{
		l->len += (size_t) *n;
		take_lines(p, l, false);
	}
	return *n > 0 || (*n < 0 && (errno == EINTR || errno == EAGAIN));
}

void
mg_program_stop(void)
{
	char		rest[1024];
	struct pollfd out = {.fd = output,.events = POLLIN};
	int64_t		until = mg_clock_monotonic_us() + DEATH_MS * 1000;

	if (running == 0)
		return;
	(void) kill(-running, SIGKILL);
	while (waitpid(running, NULL, 0) < 0 && errno == EINTR)
		;						/* not for long: it was killed */
	running = 0;

	/* Whoever else was of the group is dead when nobody can write any more. */
	while (mg_clock_monotonic_us() < until && poll(&out, 1, DEATH_MS) > 0 && read(output, rest, sizeof(rest)) > 0)
		;
	(void) close(output);
}

static bool
start(mg_program *p)
{
	int			ends[2];
	pid_t		parent = getpid();

	mg_syscalls_probe();		/* the guard must not be the first to ask */
	if (pipe2(ends, O_CLOEXEC) != 0)
		return false;
	(void) fflush(NULL);
	running = fork();
	if (running == 0)
		guard(p, ends[1], parent);
	(void) close(ends[1]);
	if (running < 0)
	{
		running = 0;
		(void) close(ends[0]);
		return false;
	}
	(void) setpgid(running, running);
	output = ends[0];
	(void) fcntl(output, F_SETFL, O_NONBLOCK);
	return true;
}

/* The guard's status, or false: it was called off. */
static bool
attend(mg_program *p, int *status)
{
	lines		l = {.len = 0};
	ssize_t		n;
	bool		ended = false;

	while (!ended)
	{
		if (!mg_wait(output, POLLIN, LOOK_MS) || (p->goes_on != NULL && !p->goes_on(p->arg)))
			return false;

		/* The guard can write as long as it lives.  What the program has left behind may do so longer. */
		ended = waitpid(running, status, WNOHANG) == running;
		if (!read_some(p, &l, &n) && !ended)
			ended = waitpid(running, status, 0) == running;
	}
	(void) kill(-running, SIGKILL);
	running = 0;
	for (int i = 0; i < LAST_READS && read_some(p, &l, &n) && n > 0; i++)
		;
	take_lines(p, &l, true);
	(void) close(output);
	return true;
}

int
mg_program_run(mg_program *p)
{
	int			status;
	int			code;

	MG_ASSERT(running == 0);
	p->args[0] = (char *) (uintptr_t) p->path;
	p->args[p->n_args + 1] = NULL;
	p->said[0] = '\0';
	if (!start(p))
	{
		(void) snprintf(p->said, sizeof(p->said), "could not fork: %s\n", strerror(errno));
		code = MG_PROGRAM_NOT_STARTED;
	}
	else if (!attend(p, &status))
	{
		mg_program_stop();
		code = MG_PROGRAM_CALLED_OFF;
	}
	else
		code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
	while (p->n_args > 0)
		free(p->args[p->n_args--]);
	while (p->n_env > 0)
		free(p->env[--p->n_env]);
	return code;
}

const char *
mg_program_last_line(mg_program *p)
{
	size_t		len = strlen(p->said);
	const char *before;

	if (len > 0)
		p->said[len - 1] = '\0';
	before = strrchr(p->said, '\n');
	return before != NULL ? before + 1 : p->said;
}

/* ---- pg_basebackup ---- */

void
mg_program_basebackup(mg_program *p, const char *directory, const char *conninfo, const char *password)
{
	mg_program_add(p, "--pgdata=%s", directory);
	mg_program_add(p, "--dbname=%s", conninfo);
	mg_program_add(p, "--wal-method=stream");
	mg_program_add(p, "--progress");
	mg_program_add(p, "--no-password");
	if (password[0] != '\0')
		mg_program_env(p, "PGPASSWORD=%s", password);
	p->gives_way = true;		/* a member on the same machine has clients */
}

bool
mg_program_progress(const char *line, uint64_t *done, uint64_t *total)
{
	unsigned long long bytes[2];
	char		unit[4];

	if (sscanf(line, "%llu/%llu %2s", &bytes[0], &bytes[1], unit) == 3 && strcmp(unit, "kB") == 0)
	{
		bytes[0] *= 1024;
		bytes[1] *= 1024;
	}
	else if (sscanf(line, "%llu/%llu MB (%*d%%) %2s", &bytes[0], &bytes[1], unit) == 3)
	{
		bytes[0] *= 1024 * 1024;	/* of pg_checksums */
		bytes[1] *= 1024 * 1024;
	}
	else if (sscanf(line, "progress %llu %llu", &bytes[0], &bytes[1]) != 2)
		return false;
	*done = bytes[0];
	*total = bytes[1] > bytes[0] ? bytes[1] : bytes[0];
	return true;
}
