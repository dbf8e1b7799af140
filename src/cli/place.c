/*
 * cli/place.c - see place.h.
 */
#include "cli/place.h"

#include <gnu/libc-version.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>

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

/* See mg_here.  What ICU is here is the server's to know: it warns if it is another one. */
static const char *
locale_version(char provider, const char *name)
{
	locale_t	l;

	if (provider != 'c')
		return "";
	if ((l = newlocale(LC_COLLATE_MASK | LC_CTYPE_MASK, name, (locale_t) 0)) == (locale_t) 0)
		return NULL;
	freelocale(l);
	return gnu_get_libc_version();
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
	mg_here		here = {.major = p->major,.block_size = p->block_size,.locale_version = locale_version};
	mg_trouble	trouble;

	map_tablespaces(p, d);
	if (!mg_donor_fits(donor, d, &here, &trouble) || !has_room(p, d, &trouble))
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
