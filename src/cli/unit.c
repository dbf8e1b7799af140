/*
 * cli/unit.c - see unit.h.
 *
 * "systemctl show" prints an empty line between units.  The order of a unit's properties is
 * undefined and has changed in systemd 258, so they are combined only at the end of the unit.
 */
#include "cli/unit.h"

#include <stdlib.h>
#include <string.h>

typedef struct description
{
	cli_unit	unit;
	char		option[CLI_PATH_MAX];	/* the value of -D */
	char		variable[CLI_PATH_MAX]; /* the value of PGDATA */
	char		files[CLI_TEXT_MAX];	/* the environment files, separated by spaces */
	bool		has_user;
	bool		forks;
	bool		restarts_on_failure;
} description;

typedef enum match
{
	MATCH_NONE = 0,
	MATCH_DISABLED,
	MATCH_ENABLED,
	MATCH_CERTAIN
} match;

typedef struct search
{
	const char *pgdata;			/* NULL: any unit matches */
	pid_t		postmaster;
	description current;
	cli_unit	best;
	match		best_match;
} search;

/* If a word of `text` begins with `prefix`, copies the remainder of that word. */
static void
copy_value(const char *text, const char *prefix, char to[CLI_PATH_MAX])
{
	for (const char *at = strstr(text, prefix); at != NULL; at = strstr(at + 1, prefix))
	{
		const char *value = at + strlen(prefix) + strspn(at + strlen(prefix), " \"'");
		bool		is_quoted = strchr("\"'", value[-1]) != NULL || (at > text && at[-1] == '"');

		if (at == text || at[-1] == ' ' || at[-1] == '"')
			snprintf(to, CLI_PATH_MAX, "%.*s", (int) strcspn(value, is_quoted ? "\"'" : " \n"),
					 value);
	}
}

/* The value has the form "{ path=PROGRAM ; argv[]=PROGRAM ARGUMENT ... ; ... }". */
static void
take_command(description *d, const char *value)
{
	char		path[CLI_PATH_MAX] = "";
	const char *name;
	char	   *real;

	copy_value(value, "path=", path);
	name = basename(path);
	if (strcmp(name, "postgres") != 0 && strcmp(name, "postmaster") != 0 &&
		strcmp(name, "pg_ctl") != 0)
		return;
	real = realpath(path, NULL);
	if (real != NULL)
		snprintf(d->unit.bindir, CLI_PATH_MAX, "%.*s", (int) (strrchr(real, '/') - real), real);
	free(real);
	copy_value(value, "-D", d->option);
	copy_value(value, "--pgdata=", d->option);
}

static void
read_environment_file(description *d, const char *path)
{
	FILE	   *file = fopen(path, "re");
	char		line[CLI_PATH_MAX];

	if (file == NULL)
		return;
	while (fgets(line, sizeof(line), file) != NULL)
		if (strncmp(line, "PGDATA=", strlen("PGDATA=")) == 0)
			copy_value(line, "PGDATA=", d->variable);
	fclose(file);
}

static match
match_of(const search *s, const description *d)
{
	bool		uses_variable = d->option[0] == '\0' || strcmp(d->option, "${PGDATA}") == 0 ||
		strcmp(d->option, "$PGDATA") == 0;
	const char *directory = uses_variable ? d->variable : d->option;

	if (s->pgdata == NULL ||
		(d->has_user && s->postmaster > 0 && d->unit.main_pid == s->postmaster))
		return MATCH_CERTAIN;
	if (d->unit.is_unusable || d->unit.bindir[0] == '\0' || directory[0] != '/' ||
		!cli_is_same_directory(directory, s->pgdata))
		return MATCH_NONE;
	return d->unit.is_disabled ? MATCH_DISABLED : MATCH_ENABLED;
}

static void
end_description(search *s)
{
	description *d = &s->current;
	match		m;

	/* An environment file overrides Environment=. */
	for (char *rest = d->files; d->unit.bindir[0] != '\0' && rest != NULL && rest[0] != '\0';)
		read_environment_file(d, strsep(&rest, " "));

	/* After pg_ctl stop, the ExecStop= of a forking unit fails, so Restart=on-failure applies. */
	d->unit.revives |= d->forks && d->restarts_on_failure;
	m = d->unit.name[0] != '\0' ? match_of(s, d) : MATCH_NONE;
	if (m > s->best_match)
	{
		s->best = d->unit;
		s->best_match = m;
	}
	memset(d, 0, sizeof(*d));
}

static bool
take_property(void *arg, char *value)
{
	description *d = &((search *) arg)->current;
	const char *name = strsep(&value, "=");

	if (name[0] == '\0')
		end_description(arg);
	if (value == NULL)
		return true;
	if (strcmp(name, "Type") == 0)
		d->forks = strcmp(value, "forking") == 0;
	else if (strcmp(name, "Restart") == 0)
	{
		d->unit.revives = strcmp(value, "always") == 0 || strcmp(value, "on-success") == 0;
		d->restarts_on_failure = strcmp(value, "on-failure") == 0;
	}
	else if (strcmp(name, "MainPID") == 0)
		d->unit.main_pid = (pid_t) strtol(value, NULL, 10);
	else if (strcmp(name, "ExecStart") == 0)
		take_command(d, value);
	else if (strcmp(name, "Environment") == 0)
		copy_value(value, "PGDATA=", d->variable);
	else if (strcmp(name, "EnvironmentFiles") == 0)	/* "PATH (ignore_errors=no)" */
		(void) cli_append(d->files, sizeof(d->files), "%s ", strsep(&value, " "));
	else if (strcmp(name, "User") == 0)
		d->has_user = value[0] != '\0';
	else if (strcmp(name, "Id") == 0)
		snprintf(d->unit.name, sizeof(d->unit.name), "%s", value);
	else if (strcmp(name, "LoadState") == 0)
		d->unit.is_unusable = strcmp(value, "loaded") != 0;
	else if (strcmp(name, "ActiveState") == 0)
		d->unit.is_stopping = strcmp(value, "deactivating") == 0;
	else if (strcmp(name, "UnitFileState") == 0)
		d->unit.is_disabled = strcmp(value, "disabled") == 0;
	return true;
}

static void
consider(search *s, const char *pattern)
{
	mg_program	program = {.on_line = take_property,.arg = s};

	/* An incomplete description could pass for that of a unit which has stopped. */
	if (cli_systemctl(CLI_UNIT_SHOW, pattern, &program) == 0)
		end_description(s);
	memset(&s->current, 0, sizeof(s->current));
}

/* systemd does not keep a unit loaded that is stopped and disabled, so a pattern omits it. */
static void
consider_files(search *s, const char *pattern)
{
	mg_program	program = {0};
	char	   *rest = program.said;

	if (s->best_match != MATCH_NONE || cli_systemctl(CLI_UNIT_LIST, pattern, &program) != 0)
		return;
	for (char *line; (line = strsep(&rest, "\n")) != NULL;)
		if (line[0] != '\0' && strstr(line, "@.service") == NULL)
			consider(s, strsep(&line, " "));
}

cli_unit
cli_unit_read(const char *name)
{
	search		s = {0};

	snprintf(s.best.name, sizeof(s.best.name), "%s", name);
	consider(&s, name);
	return s.best;
}

cli_unit
cli_unit_find(const char *pgdata, pid_t postmaster)
{
	search		s = {.pgdata = pgdata,.postmaster = postmaster};

	consider(&s, "*.service");
	consider_files(&s, "*postgres*.service");
	consider_files(&s, "pg*.service");
	return s.best;
}

bool
cli_unit_contains(const char *name, pid_t pid)
{
	char		line[CLI_PATH_MAX];
	FILE	   *file;
	bool		found = false;

	snprintf(line, sizeof(line), "/proc/%d/cgroup", (int) pid);
	file = name[0] != '\0' ? fopen(line, "re") : NULL;
	if (file == NULL)
		return false;
	while (fgets(line, sizeof(line), file) != NULL)
		for (char *rest = line; rest != NULL;)
			found |= strcmp(strsep(&rest, "/\n"), name) == 0;
	fclose(file);
	return found;
}
