/*
 * cli/supervisor.c - see supervisor.h.
 */
#include "cli/supervisor.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/conf.h"
#include "host/os/clock.h"

#define POLL_MS		100

/* ---- which unit ---- */

static bool
has_debian_unit(const cli_server *server)
{
	return cli_server_is_debian(server) &&
		strncmp(server->unit.name, "postgresql@", strlen("postgresql@")) == 0;
}

/* The units know only the clusters in /etc/postgresql. */
static cli_unit
debian_unit(const cli_server *server)
{
	cli_unit	unit = {0};
	char		name[CLI_UNIT_BYTES];

	snprintf(name, sizeof(name), "postgresql@%s-%s.service", server->debian.version,
			 server->debian.name);
	if (cli_server_is_debian(server) && getenv("PG_CLUSTER_CONF_ROOT") == NULL)
		unit = cli_unit_read(name);
	return unit.is_unusable ? (cli_unit) {0} : unit;
}

static bool
runs_other_programs(const cli_unit *unit, pid_t postmaster)
{
	char		link[64];
	char		path[CLI_PATH_MAX] = "";

	snprintf(link, sizeof(link), "/proc/%d/exe", (int) postmaster);
	if (unit->bindir[0] == '\0' || readlink(link, path, sizeof(path) - 1) <= 0)
		return false;
	*basename(path) = '\0';
	return !cli_is_same_directory(path, unit->bindir);
}

void
cli_supervisor_find(cli_server *server, pid_t postmaster)
{
	cli_unit	own;

	if (!cli_has_systemd())
		return;
	server->unit = debian_unit(server);
	if (cli_unit_contains(server->unit.name, postmaster))
		return;
	own = cli_unit_find(server->pgdata, postmaster);
	if (own.name[0] == '\0' || (server->unit.name[0] != '\0' && own.is_disabled &&
								!cli_unit_contains(own.name, postmaster)))
		return;
	server->unit = own;
	server->unit_is_outdated = runs_other_programs(&own, postmaster);
	if (server->bindir == NULL && own.bindir[0] != '\0' && !server->unit_is_outdated)
		server->bindir = server->unit.bindir;
}

void
cli_supervisor_after_upgrade(cli_server *server)
{
	if (has_debian_unit(server))
		server->unit = debian_unit(server);
	else
		server->unit_is_outdated = !cli_is_same_directory(server->unit.bindir, server->bindir);
}

bool
cli_supervisor_uses_unit(const cli_server *server)
{
	return server->unit.name[0] != '\0' && cli_was_root() && !server->unit_is_outdated;
}

bool
cli_supervisor_has_lost(const cli_server *server, pid_t postmaster)
{
	const char *name = server->unit.name;

	return name[0] != '\0' && postmaster > 0 &&
		(!cli_unit_contains(name, postmaster) || cli_unit_read(name).is_stopping);
}

/* ---- start and stop ---- */

/*
 * Prepares postmaster.opts, from which "pg_ctl restart" takes the program and its options.  The
 * program becomes the one in `bindir`, if there is one.  A relative -D is removed, because the
 * directory that it was relative to is unknown; the server then uses the -D of pg_ctl.  It stays if
 * it leads to configuration files that are not in the data directory.
 */
static bool
renew_command(const cli_server *server)
{
	static const char option[] = " \"-D";
	static const char separator[] = "\" \"";
	char		path[CLI_PATH_MAX];
	char		program[CLI_PATH_MAX] = "";
	char	   *old;
	char	   *options;
	char	   *fresh;
	bool		needs_option;
	bool		good;

	snprintf(path, sizeof(path), "%s/postmaster.opts", server->pgdata);
	old = cli_read_file(path);
	if (old == NULL)
		return false;
	old[strcspn(old, "\n")] = '\0';
	options = strstr(old, " \"") != NULL ? strstr(old, " \"") : strchr(old, '\0');
	needs_option = !conf_has_main_file(server->pgdata) && strstr(options, "config_file=") == NULL;
	for (char *at = options; !needs_option && (at = strstr(at, option)) != NULL;)
	{
		char	   *value = at + strlen(option);
		char	   *end;

		value += strncmp(value, separator, strlen(separator)) == 0 ? strlen(separator) : 0;
		end = strchr(value, '"');
		if (value[0] == '/' || end == NULL)
			at = value;
		else
			memmove(at, end + 1, strlen(end));
	}
	if (server->bindir != NULL)
		cli_find_program(server->bindir, "postgres", program);
	fresh = access(program, X_OK) == 0 ? psprintf("%s%s\n", program, options) :
		psprintf("%s\n", old);
	free(old);
	good = cli_write_file(path, fresh, strlen(fresh), 0600);
	free(fresh);
	return good;
}

/*
 * The variables of libpq describe this command's login.  In a server they would apply to its own
 * connections, where PGPASSWORD hides the password file.  PGPORT is also the server's default port.
 */
static void
remove_login_variables(mg_program *program)
{
	PQconninfoOption *options = PQconndefaults();

	for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
		if (o->envvar != NULL && getenv(o->envvar) != NULL && strcmp(o->envvar, "PGPORT") != 0)
			mg_program_env(program, "%s", o->envvar);
	PQconninfoFree(options);
}

/* Starts the server with this log, or with NULL stops it. */
static bool
run_directly(const cli_server *server, const char *log, mg_program *program)
{
	static char path[CLI_PATH_MAX];
	const char *action = log != NULL ? "start" : "stop";

	if (cli_server_is_debian(server))
	{
		program->path = "pg_ctlcluster";
		cli_program_add(program, (const char *const[]) {server->debian.version,
						server->debian.name, action, NULL});
	}
	else
	{
		cli_find_program(server->bindir, "pg_ctl", path);
		program->path = path;
		cli_program_add(program, (const char *const[]) {"-D", server->pgdata, "-w", NULL});
		if (log != NULL)
			cli_program_add(program, (const char *const[]) {"-l", log, NULL});

		/* Unlike "start", "restart" repeats the options that the server had. */
		if (log != NULL && server->was_stopped)
		{
			action = "restart";
			if (!renew_command(server))
				cli_error("warning: could not update postmaster.opts in \"%s\"", server->pgdata);
		}
		mg_program_add(program, "%s", action);
	}
	remove_login_variables(program);
	mg_program_env(program, "PGCTLTIMEOUT=%d", server->timeout_s);
	cli_program_keep_locale(program);
	return mg_program_run(program) == 0;
}

bool
cli_supervisor_start(const cli_server *server, const char *log, mg_program *program)
{
	if (!cli_supervisor_uses_unit(server))
		return run_directly(server, log, program);

	/* Debian's generator adds a new or upgraded cluster to postgresql.service at a reload. */
	if (has_debian_unit(server) && server->unit.is_disabled)
		(void) cli_systemctl(CLI_UNIT_RELOAD_ALL, "", program);
	return cli_systemctl(CLI_UNIT_RESTART, server->unit.name, program) == 0;
}

bool
cli_supervisor_check_stop(const cli_server *server, pid_t postmaster)
{
	if (cli_was_root() || !server->unit.revives ||
		!cli_unit_contains(server->unit.name, postmaster))
		return true;
	cli_error("cannot stop the server, because unit \"%s\" would restart it", server->unit.name);
	cli_hint("Repeat this command as root, or set Restart=no in the unit.");
	return false;
}

/* When the server has ended, systemd runs ExecStop=, which would stop the next server too. */
static void
wait_for_unit_to_stop(const cli_server *server)
{
	int64_t		end = mg_clock_monotonic_us() + server->timeout_s * INT64_C(1000000);
	cli_unit	unit;

	do
		unit = cli_unit_read(server->unit.name);
	while ((unit.main_pid != 0 || unit.is_stopping) && mg_clock_monotonic_us() < end &&
		   mg_wait(-1, 0, POLL_MS));
}

bool
cli_supervisor_stop(const cli_server *server, pid_t postmaster, mg_program *program)
{
	bool		is_inside = cli_unit_contains(server->unit.name, postmaster);
	bool		by_unit = is_inside && cli_was_root();

	/* systemd sends no signal to a unit that it regards as stopping already. */
	if ((!by_unit || cli_supervisor_has_lost(server, postmaster)) &&
		!run_directly(server, NULL, program))
		return false;
	if (by_unit)
		return cli_systemctl(CLI_UNIT_STOP, server->unit.name, program) == 0;
	if (is_inside)
		wait_for_unit_to_stop(server);
	return true;
}

/* ---- advice ---- */

const char *
cli_supervisor_remedy(const cli_server *server, char to[CLI_TEXT_MAX])
{
	snprintf(to, CLI_TEXT_MAX, "%sWhen the other nodes have joined, run \"sudo mgreplctl restart "
			 "--pgdata=%s\" on this machine. Or stop the server with %s, and run \"sudo systemctl "
			 "start %s\".",
			 server->unit_is_outdated ? "Point the unit to the server's present programs. " : "",
			 server->pgdata, cli_server_is_debian(server) ? "pg_ctlcluster" : "pg_ctl",
			 server->unit.name);
	return to;
}

void
cli_supervisor_warn(const cli_server *server, pid_t postmaster)
{
	char		remedy[CLI_TEXT_MAX];

	if (cli_supervisor_has_lost(server, postmaster))
	{
		cli_error("warning: the server runs outside its systemd unit \"%s\"", server->unit.name);
		cli_hint("%s", cli_supervisor_remedy(server, remedy));
	}

	/* On Debian, start.conf decides. */
	if (server->unit.is_disabled && !has_debian_unit(server))
	{
		cli_error("warning: the server will not start at boot");
		cli_hint("Run \"sudo systemctl enable %s\".", server->unit.name);
	}
}
