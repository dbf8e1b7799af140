/*
 * cli/place.c - see place.h.
 */
#include "cli/place.h"

#include <stdlib.h>
#include <string.h>

#include "sst/fit.h"
#include "sst/settings.h"

#define LIBRARIES "shared_preload_libraries"
#define SESSION_LIBRARIES "session_preload_libraries"

void
cli_trouble(PGconn *donor, const mg_trouble *trouble)
{
	cli_error("cannot copy the data of %s:%s: %s", PQhost(donor), PQport(donor), trouble->error);
	if (trouble->hint[0] != '\0')
		cli_hint("%s", trouble->hint);
}

static bool
keep_version(void *arg, char *line)
{
	int		   *major = arg;
	const char *number = strpbrk(line, "0123456789");

	if (strncmp(line, "postgres (PostgreSQL)", 21) == 0 && number != NULL)
		*major = atoi(number);
	return true;
}

static bool
keep_number(void *arg, char *line)
{
	if (line[strspn(line, "0123456789")] == '\0')
		*(int *) arg = atoi(line);
	return true;
}

bool
cli_place_ask_server(cli_place *p)
{
	char		path[CLI_PATH_MAX];
	mg_program	version = {.path = path,.on_line = keep_version,.arg = &p->major};
	mg_program	size = {.path = path,.on_line = keep_number,.arg = &p->block_size};

	cli_find_program(p->bindir, "postgres", path);
	cli_program_add(&version, (const char *const[]) {"-V", NULL});
	cli_program_add(&size, (const char *const[]) {"-C", "block_size", "-D", "/", "-c", "config_file=/dev/null", NULL});
	if (mg_program_run(&version) == 0 && mg_program_run(&size) == 0 && p->major > 0 && p->block_size > 0)
		return true;
	cli_error("could not execute the PostgreSQL server \"%s\"", path);
	cli_hint("Install it, or specify its directory with --bindir.");
	return false;
}

/* What pg_config prints; an empty text is unknown. */
typedef struct installation
{
	int			major;
	char		pkglibdir[CLI_PATH_MAX];
	char		sharedir[CLI_PATH_MAX];
	char		configure[CLI_TEXT_MAX];
} installation;

static bool
keep_installation(void *arg, char *line)
{
	installation *found = arg;
	char	   *value = strstr(line, " = ");

	if (value == NULL)
		return true;
	*value = '\0';
	value += strlen(" = ");
	if (strcmp(line, "PKGLIBDIR") == 0)
		snprintf(found->pkglibdir, sizeof(found->pkglibdir), "%s", value);
	else if (strcmp(line, "SHAREDIR") == 0)
		snprintf(found->sharedir, sizeof(found->sharedir), "%s", value);
	else if (strcmp(line, "CONFIGURE") == 0 && strlen(value) < sizeof(found->configure))
		strcpy(found->configure, value);
	else if (strcmp(line, "VERSION") == 0)
		found->major = atoi(value + strcspn(value, "0123456789"));
	return true;
}

/* A search path of the new node: as it was specified, else the donor's and the default. */
static const char *
search_path(PGconn *donor, const conf *settings, const char *name, const char *standard,
			char to[CLI_TEXT_MAX])
{
	char		theirs[CLI_PATH_MAX] = "";

	if (conf_get(settings, name) != NULL)
		return conf_get(settings, name);
	(void) cli_value(donor, "SELECT pg_catalog.current_setting($1, true)", name, theirs, sizeof(theirs));
	snprintf(to, CLI_TEXT_MAX, "%s:%s", standard, theirs);
	return to;
}

static bool
has_listed_libraries(PGconn *donor, const mg_here *here, const char *setting, const char *list,
					 mg_trouble *trouble)
{
	char		name[CLI_PATH_MAX];

	for (list += strspn(list, ", \t"); *list != '\0'; list += strspn(list, ", \t"))
	{
		bool		quoted = *list == '"';
		size_t		len = strcspn(list + quoted, quoted ? "\"" : ",");

		while (!quoted && strchr(" \t", list[len - 1]) != NULL)
			len--;
		snprintf(name, sizeof(name), "%.*s", (int) len, list + quoted);
		if (!mg_fit_meets(here, PQdb(donor), "library", name, setting, trouble))
			return false;
		list += quoted + len;
		list += strcspn(list, ",");
	}
	return true;
}

/*
 * A member rejects a cluster's list that it cannot load, but a new node has no other list to start
 * with.  Without one of the donor's session libraries, it would refuse all logins.
 */
static bool
has_inherited_libraries(PGconn *donor, const mg_here *here, const conf *given, mg_trouble *trouble)
{
	PGresult   *rows = mg_donor_settings(donor, trouble);
	bool		good = rows != NULL;

	for (int i = 0; good && i < PQntuples(rows); i++)
	{
		mg_donor_setting setting = mg_donor_setting_at(rows, i);
		const char *list = mg_entry_value(setting.entry);

		if (strcmp(setting.name, SESSION_LIBRARIES) == 0)
			list = setting.value;
		else if (strcmp(setting.name, LIBRARIES) != 0)
			continue;
		if (list != NULL && conf_get(given, setting.name) == NULL)
			good = has_listed_libraries(donor, here, setting.name, list, trouble);
	}
	PQclear(rows);
	return good;
}

/* Without the server's own pg_config, the files are first checked when the node starts. */
static bool
server_fits(PGconn *donor, const mg_donation *d, const cli_place *p, mg_trouble *trouble)
{
	mg_here		here = {.major = p->major,.block_size = p->block_size};
	installation found = {0};
	char		path[CLI_PATH_MAX];
	char		libraries[CLI_TEXT_MAX];
	char		extensions[CLI_TEXT_MAX];
	mg_program	pg_config = {.path = path,.on_line = keep_installation,.arg = &found};

	cli_find_program(p->bindir, "pg_config", path);
	if (mg_program_run(&pg_config) == 0 && found.major == p->major)
	{
		here.pkglibdir = found.pkglibdir;
		here.sharedir = found.sharedir;
		here.library_path = search_path(donor, p->settings, "dynamic_library_path", "$libdir", libraries);
		here.extension_path = search_path(donor, p->settings, "extension_control_path", "$system", extensions);
		here.destdir = conf_get(p->settings, "extension_destdir");
		here.build_options = strstr(found.configure, "--") != NULL ? found.configure : NULL;
	}
	return mg_fit_donor(donor, d, &here, trouble) && has_inherited_libraries(donor, &here, p->settings, trouble);
}

static void
map_tablespaces(const cli_place *p, mg_donation *d)
{
	for (int i = 0; i < d->n_tablespaces; i++)
	{
		mg_tablespace *t = &d->tablespaces[i];

		memcpy(t->place, t->location, sizeof(t->place));
		for (int m = 0; m < p->n_mappings; m++)
		{
			size_t		len = strcspn(p->mappings[m], "=");

			if (strlen(t->location) == len && strncmp(p->mappings[m], t->location, len) == 0)
				snprintf(t->place, sizeof(t->place), "%s", p->mappings[m] + len + 1);
		}
	}
}

static bool
has_room(const cli_place *p, const mg_donation *d, mg_trouble *trouble)
{
	mg_room		room = {.n = 0};
	bool		good = mg_room_add(&room, p->pgdata, d->bytes, trouble);

	for (int i = 0; good && i < d->n_tablespaces; i++)
		good = mg_room_add(&room, d->tablespaces[i].place, d->tablespaces[i].bytes, trouble);
	return good && mg_room_is_there(&room, trouble);
}

bool
cli_place_fits(PGconn *donor, mg_donation *d, cli_place *p)
{
	mg_trouble	trouble;

	map_tablespaces(p, d);
	if (!server_fits(donor, d, p, &trouble) || !has_room(p, d, &trouble))
	{
		cli_trouble(donor, &trouble);
		return false;
	}
	for (int i = 0; i < d->n_tablespaces; i++)
		if (!cli_directory_is_free(d->tablespaces[i].place, &p->spaces_existed[i]))
		{
			if (strcmp(d->tablespaces[i].place, d->tablespaces[i].location) == 0)
				cli_hint("This is a tablespace of the donor. Relocate it with --tablespace-mapping=%s=NEWDIR.", d->tablespaces[i].location);
			return false;
		}
	return true;
}

void
cli_place_clear(const cli_place *p, const mg_donation *d)
{
	for (int i = 0; i < d->n_tablespaces; i++)
		(void) cli_directory_clear(d->tablespaces[i].place, p->spaces_existed[i]);
	(void) cli_directory_clear(p->pgdata, p->existed);
}
