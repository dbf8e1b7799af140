/*
 * cli/root.c - see root.h.
 *
 * A child process, the agent, stays root until the command ends.  It receives a verb and a unit
 * over a socket pair, and trusts neither.  It sends back each line of systemctl, then the exit
 * code.  A new request cancels the previous one.
 */
#include "cli/root.h"

#include <errno.h>
#include <fnmatch.h>
#include <grp.h>
#include <poll.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "host/os/user_files.h"

#define POLL_MS		100
#define PROPERTIES	"Id,LoadState,ActiveState,UnitFileState,Type,Restart,User,MainPID,ExecStart," \
	"Environment,EnvironmentFiles"

typedef struct request
{
	int			serial;
	cli_verb	verb;
	char		unit[CLI_UNIT_BYTES];
} request;

typedef struct reply
{
	int			serial;
	bool		is_last;
	int			code;
	char		line[MG_PROGRAM_SAID_BYTES];
} reply;

static struct
{
	bool		was_root;
	int			socket;			/* to the other process; -1: there is no agent */
	int			serial;			/* of the current request */
}			state = {.socket = -1};

static int
run_systemctl(cli_verb verb, const char *unit, mg_program *program)
{
	static const char *const words[][4] = {
		[CLI_UNIT_SHOW] = {"show", "--all", ("--property=" PROPERTIES)},
		[CLI_UNIT_LIST] = {"list-unit-files", "--no-legend", "--full"},
		[CLI_UNIT_RELOAD_ALL] = {"daemon-reload"},
		[CLI_UNIT_RESTART] = {"restart"},
		[CLI_UNIT_STOP] = {"stop"}
	};

	program->path = "systemctl";
	program->keeps_empty_lines = verb == CLI_UNIT_SHOW;
	cli_program_add(program, words[verb]);
	if (verb != CLI_UNIT_RELOAD_ALL)
		cli_program_add(program, (const char *const[]) {"--", unit, NULL});
	return mg_program_run(program);
}

/* ---- the agent ---- */

static void
send_reply(bool is_last, int code, const char *line)
{
	reply		r = {.serial = state.serial,.is_last = is_last,.code = code};

	snprintf(r.line, sizeof(r.line), "%s", line);
	(void) send(state.socket, &r, offsetof(reply, line) + strlen(r.line) + 1, MSG_NOSIGNAL);
}

static bool
forward_line(void *arg, char *line)
{
	send_reply(false, 0, line);
	return false;
}

static bool
is_awaited(void *arg)
{
	return poll(&(struct pollfd) {.fd = state.socket,.events = POLLIN}, 1, 0) <= 0;
}

static bool
find_server_user(void *found, char *line)
{
	*(bool *) found |= strcmp(line, "User=" CLI_SERVER_USER) == 0;
	return true;
}

/* Debian's unit has no User=, because pg_ctlcluster changes the user. */
static bool
is_allowed(const request *r)
{
	bool		has_user = false;
	mg_program	show = {.on_line = find_server_user,.arg = &has_user};

	if (r->verb == CLI_UNIT_SHOW || r->verb == CLI_UNIT_LIST || r->verb == CLI_UNIT_RELOAD_ALL)
		return true;
	if ((r->verb != CLI_UNIT_RESTART && r->verb != CLI_UNIT_STOP) ||
		strpbrk(r->unit, "*?[/") != NULL)
		return false;
	return fnmatch("postgresql@[1-9]*-*.service", r->unit, 0) == 0 ||
		(run_systemctl(CLI_UNIT_SHOW, r->unit, &show) == 0 && has_user);
}

static void __attribute__((noreturn))
run_agent(void)
{
	request		r;

	/* Leave the terminal's process group: after Ctrl-C, the command may start the server again. */
	if (setsid() < 0 || chdir("/") != 0 || clearenv() != 0 ||
		setenv("PATH", "/usr/bin:/bin", 1) != 0)
		_exit(CLI_FAILED);
	while (recv(state.socket, &r, sizeof(r), 0) == sizeof(r))
	{
		mg_program	program = {.on_line = forward_line,.goes_on = is_awaited};

		state.serial = r.serial;
		r.unit[sizeof(r.unit) - 1] = '\0';
		if (is_allowed(&r))
			send_reply(true, run_systemctl(r.verb, r.unit, &program), program.said);
		else
			send_reply(true, CLI_REFUSED, "its unit lacks User=" CLI_SERVER_USER "\n");
	}
	_exit(CLI_DONE);
}

/* ---- the command ---- */

static bool
start_agent(void)
{
	int			ends[2];
	pid_t		pid;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
		return false;
	(void) fflush(NULL);
	pid = fork();
	state.socket = ends[pid == 0];
	(void) close(ends[pid != 0]);
	if (pid == 0)
		run_agent();
	return pid > 0;
}

static int
ask_agent(cli_verb verb, const char *unit, mg_program *program)
{
	request		q = {.serial = ++state.serial,.verb = verb};
	reply		r;
	ssize_t		n;

	snprintf(q.unit, sizeof(q.unit), "%s", unit);
	program->said[0] = '\0';
	n = send(state.socket, &q, sizeof(q), MSG_NOSIGNAL);
	while (n > 0 || (n < 0 && errno == EAGAIN))
	{
		if (!mg_wait(state.socket, POLLIN, POLL_MS) ||
			(program->goes_on != NULL && !program->goes_on(program->arg)))
			return MG_PROGRAM_CALLED_OFF;
		n = recv(state.socket, &r, sizeof(r), MSG_DONTWAIT);
		if (n <= 0 || r.serial != q.serial)
			continue;
		if (r.is_last)
		{
			snprintf(program->said, sizeof(program->said), "%s", r.line);
			return r.code;
		}
		if (program->on_line != NULL)
			(void) program->on_line(program->arg, r.line);
	}
	snprintf(program->said, sizeof(program->said), "the process that runs systemctl has ended\n");
	return MG_PROGRAM_NOT_STARTED;
}

/* The agent also runs the queries, because other users cannot reach systemd without D-Bus. */
int
cli_systemctl(cli_verb verb, const char *unit, mg_program *program)
{
	return state.socket >= 0 ? ask_agent(verb, unit, program) : run_systemctl(verb, unit, program);
}

bool
cli_has_systemd(void)
{
	return access("/run/systemd/system", F_OK) == 0;
}

bool
cli_was_root(void)
{
	return state.was_root;
}

bool
cli_root_means_server_user(const cli_target *target)
{
	return geteuid() == 0 && getenv("SUDO_UID") != NULL && getpwnam(CLI_SERVER_USER) != NULL &&
		target->user == NULL && target->host == NULL &&
		(target->conninfo == NULL || strpbrk(target->conninfo, "=:") == NULL) &&
		getenv("PGUSER") == NULL && getenv("PGHOST") == NULL && getenv("PGHOSTADDR") == NULL &&
		getenv("PGSERVICE") == NULL;
}

bool
cli_root_leave(void)
{
	const struct passwd *user;

	if (geteuid() != 0)
		return true;
	user = getpwnam(CLI_SERVER_USER);
	if (user == NULL || user->pw_uid == 0)
		cli_error("this command cannot run as root, and there is no user \"" CLI_SERVER_USER "\"");
	else if ((cli_has_systemd() && !start_agent()) || setenv("HOME", user->pw_dir, 1) != 0 ||
			 setenv("USER", CLI_SERVER_USER, 1) != 0 ||
			 setenv("LOGNAME", CLI_SERVER_USER, 1) != 0 ||
			 initgroups(CLI_SERVER_USER, user->pw_gid) != 0 ||
			 setresgid(user->pw_gid, user->pw_gid, user->pw_gid) != 0 ||
			 setresuid(user->pw_uid, user->pw_uid, user->pw_uid) != 0)
		cli_error("could not change from root to user \"" CLI_SERVER_USER "\": %m");
	else
	{
		state.was_root = true;
		mg_user_files_choose();
		return true;
	}
	cli_hint("Run the command as the user that runs the server.");
	return false;
}
