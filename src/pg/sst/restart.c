/*
 * pg/sst/restart.c - see restart.h.
 *
 * Linux tells a process its own arguments (/proc/self/cmdline): PostgreSQL keeps none
 * that could be given to execv.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#ifdef __linux__
#include <sys/syscall.h>
#endif
#include <time.h>
#include <unistd.h>

#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/guc.h"

#include "host/os/listeners.h"
#include "host/os/program.h"
#include "host/os/syscalls.h"
#include "pg/node/drain.h"
#include "pg/patch/stop_signals.h"
#include "pg/sst/restart.h"

/* The sigqueue() value of the SIGINT that follows a state transfer */
#define SWAP_SIGNAL_VALUE	(MG_RESTART_SIGNAL_VALUE + 1)

static pid_t postmaster = 0;	/* which has prepared it */

/*
 * Has anybody but mgrepl_restart_request told the postmaster to stop?  Then it
 * does, with the new data in place.
 */
static volatile sig_atomic_t stop_asked = false;
static volatile sig_atomic_t restart_asked = false;	/* by mgreplctl restart */

/* Sends SIGINT again; see defer_fast_stop. */
static timer_t stop_timer;
static volatile sig_atomic_t may_defer_stop = false;
static volatile sig_atomic_t stop_is_deferred = false;

/*
 * Where the server was started to write to.  A log collector takes their place
 * later; one that found its predecessor's pipe there would keep that one alive.
 */
static int	first_stdout = -1;
static int	first_stderr = -1;

/*
 * The environment's entry for systemd's socket, or NULL.  A postmaster that shuts down sends
 * STOPPING=1 there, and systemd then kills the process after its timeout, even if it has restarted.
 */
#define NOTIFY_VARIABLE	"NOTIFY_SOCKET"
static char *notify_entry = NULL;

/* putenv() keeps the string itself, so a later change of the string changes the environment. */
static void
own_notify_entry(void)
{
	const char *address = getenv(NOTIFY_VARIABLE);

	if (address == NULL)
		return;
	notify_entry = strdup(psprintf(NOTIFY_VARIABLE "=%s", address));
	if (notify_entry == NULL || putenv(notify_entry) != 0)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
}

/* Renames the variable, because unsetenv() is not async-signal-safe. */
static void
hide_notify_socket(bool hidden)
{
	if (notify_entry != NULL)
		notify_entry[0] = hidden ? '_' : NOTIFY_VARIABLE[0];
}

/* Does an argument, or the environment, say where things are relative to where the server was started? */
static bool
has_relative_path(char *const *argv)
{
	bool		data_given = false;

	for (int i = 1; argv[i] != NULL; i++)
	{
		const char *path = NULL;

		if (strncmp(argv[i], "-D", 2) == 0)
			path = argv[i][2] != '\0' ? argv[i] + 2 : argv[i + 1];
		else if (strstr(argv[i], "_file=") != NULL || strstr(argv[i], "-file=") != NULL ||
				 strstr(argv[i], "data_directory=") != NULL || strstr(argv[i], "data-directory=") != NULL)
			path = strchr(argv[i], '=') + 1;
		if (path == NULL)
			continue;
		data_given |= strncmp(argv[i], "-D", 2) == 0;
		if (!is_absolute_path(path))
			return true;
	}
	return !data_given && getenv("PGDATA") != NULL && !is_absolute_path(getenv("PGDATA"));
}

/*
 * The arguments that this process was started with.  Those that were relative
 * to a directory which is no longer the current one are said again, absolute:
 * the last one counts.
 */
static char **
own_arguments(void)
{
	static const char *const files[] = {"config_file", "hba_file", "ident_file", "hosts_file"};
	static char bytes[65536];
	char	  **argv;
	int			argc = 0;
	int			fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
	ssize_t		n = fd < 0 ? -1 : read(fd, bytes, sizeof(bytes));

	if (fd >= 0)
		close(fd);
	if (n <= 0 || n == sizeof(bytes))
		return NULL;
	for (ssize_t i = 0; i < n; i++)
		argc += bytes[i] == '\0';
	argv = malloc((argc + 2 + 2 * lengthof(files) + 1) * sizeof(char *));
	if (argv == NULL)
		return NULL;
	argc = 0;
	for (char *p = bytes; p < bytes + n; p += strlen(p) + 1)
		argv[argc++] = p;
	argv[argc] = NULL;
	argv[0] = my_exec_path;
	if (has_relative_path(argv))
	{
		argv[argc++] = "-D";
		argv[argc++] = DataDir;
		for (int i = 0; i < lengthof(files); i++)
		{
			const char *path = GetConfigOption(files[i], true, false);

			if (path == NULL)
				continue;		/* hosts_file is new in PostgreSQL 19 */
			argv[argc++] = "-c";
			argv[argc++] = psprintf("%s=%s", files[i], path);
		}
		argv[argc] = NULL;
	}
	return argv;
}

void
mgrepl_restart_execute(void)
{
	char	  **argv = own_arguments();
	sigset_t	all;
	long		open_max = sysconf(_SC_OPEN_MAX);

	if (argv == NULL)
	{
		errno = ENOENT;
		return;
	}
	ereport(LOG, (errmsg("mgrepl: %srestarting the server", restart_asked ? "" : "the new data is in place, ")));

	/*
	 * Signals wait for the new server, which sets its own mask.  The log
	 * collector ends as soon as its pipe is closed: a handler that is still
	 * ours would start another.  Nothing of the old server's sockets and pipes
	 * may stay open.
	 */
	sigfillset(&all);
	(void) sigprocmask(SIG_SETMASK, &all, NULL);
	if (first_stdout >= 0)
		(void) dup2(first_stdout, STDOUT_FILENO);
	if (first_stderr >= 0)
		(void) dup2(first_stderr, STDERR_FILENO);
#ifdef SYS_close_range
	if (!mg_syscalls_are_allowed(MG_SYSCALLS_CLOSE_RANGE) || syscall(SYS_close_range, 3U, ~0U, 0) != 0)
#endif
		for (int fd = 3; fd < Min(open_max, 65536); fd++)
			(void) close(fd);
	hide_notify_socket(false);
	execv(my_exec_path, argv);
}

/* Also those that wait until the postmaster looks at them. */
bool
mgrepl_restart_is_unwanted(void)
{
	return stop_asked || mgrepl_stop_signals_are_pending();
}

static void
request_shutdown(int value)
{
	if (sigqueue(PostmasterPid, SIGINT, (union sigval) {.sival_int = value}) != 0)
		ereport(LOG, (errmsg("mgrepl: could not send a signal to the postmaster: %m"),
					  errhint("Restart the server to install the new data.")));
}

void
mgrepl_restart_request(void)
{
	request_shutdown(SWAP_SIGNAL_VALUE);
}

void
mgrepl_restart_or_stop(bool stop)
{
	request_shutdown(stop ? 0 : MG_RESTART_SIGNAL_VALUE);
}

/*
 * A fast shutdown disconnects clients that are logging in, and libpq then tries no other host.
 * So a drained server first stops listening, and takes half a second to refuse them properly.
 */
static void
defer_fast_stop(void)
{
	const struct itimerspec delay = {.it_value.tv_nsec = 500L * 1000 * 1000};

	if (!may_defer_stop || !mgrepl_is_drained() || timer_settime(stop_timer, 0, &delay, NULL) != 0)
		return;
	may_defer_stop = false;
	stop_is_deferred = true;
	mg_listeners_refuse();
}

/*
 * Whoever stops the server waits for its end: it must not come back.
 *
 * This is an MgStopFilter.  It and its callees use only variables of this process, and system calls
 * that are async-signal-safe.
 */
static bool
at_stop_signal(int signo, const siginfo_t *info)
{
	int			value = info->si_code == SI_QUEUE ? info->si_value.sival_int : 0;

	if (stop_is_deferred && info->si_code == SI_TIMER)
	{
		stop_is_deferred = false;
		return true;
	}
	if (value == MG_RESTART_SIGNAL_VALUE)
		restart_asked = true;
	else if (value != SWAP_SIGNAL_VALUE)
		stop_asked = true;
	hide_notify_socket(!stop_asked);
	if (signo != SIGINT)
		return true;
	defer_fast_stop();
	return !stop_is_deferred;
}

static void
restart_if_asked(int code, Datum arg)
{
	if (code != 0 || getpid() != postmaster || !restart_asked || mgrepl_restart_is_unwanted())
		return;
	mgrepl_restart_execute();
	ereport(LOG, (errmsg("mgrepl: could not re-execute the server: %m")));
}

void
mgrepl_restart_prepare(void)
{
	struct sigevent expiry = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGINT};

	postmaster = getpid();
	own_notify_entry();
	may_defer_stop = mg_syscalls_are_allowed(MG_SYSCALLS_TIMER) &&
		timer_create(CLOCK_MONOTONIC, &expiry, &stop_timer) == 0;
	if (!mgrepl_stop_signals_filter(at_stop_signal))
		ereport(WARNING,
				(errmsg("mgrepl could not find the postmaster's handlers of shutdown signals"),
				 errdetail("A restart in place may stop the server, and a shutdown after a state "
						   "transfer may restart it.")));
	on_proc_exit(restart_if_asked, (Datum) 0);
	first_stdout = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3);
	first_stderr = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3);
}
