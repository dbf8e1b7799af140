/*
 * cli/restore/sharding.c - see sharding.h.
 *
 * The survey reads only PostgreSQL's catalogs.  So it needs no privilege, and works with any
 * release of the extension, and on a recovered server that is not a member yet.
 */
#include "cli/restore/sharding.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "cli/invite.h"

#define GROUP_KEY		"NODE GROUP:"
#define SHARDS_KEY		"SHARDS IN:"
#define UNCHECKED_KEY	"UNCHECKED:"

/* pg/groups/history.h describes the version of a group's foreign server. */
static const char parts_sql[] =
"SELECT '" GROUP_KEY "', srvname, split_part(srvversion, '/', 2),"
" split_part(split_part(srvversion, ' ', 2), '/', 1), o->>'host', o->>'port'"
" FROM pg_foreign_server s JOIN pg_foreign_data_wrapper w ON w.oid = srvfdw,"
" LATERAL (SELECT jsonb_object_agg(option_name, option_value)"
"  FROM pg_options_to_table(srvoptions)) options (o) WHERE fdwname = 'mgrepl_groups'"
" UNION ALL SELECT '" SHARDS_KEY "', NULL, NULL, NULL, NULL, NULL WHERE EXISTS (SELECT"
"  FROM pg_namespace n JOIN pg_class ON relnamespace = n.oid"
"  WHERE nspname ~ '^mgrepl_s[0-9]+_' AND relkind = 'r' AND relispartition) ORDER BY 1, 2";

/* ---- the label ---- */

void
cli_sharding_put_word(FILE *to, const char *word)
{
	fputs(word[0] == '\0' ? " %" : " ", to);
	for (const unsigned char *c = (const unsigned char *) word; *c != '\0'; c++)
		fprintf(to, *c <= ' ' || *c == '%' || *c == 0x7f ? "%%%02X" : "%c", *c);
}

char *
cli_sharding_take_word(char **line)
{
	char	   *word = strtok_r(*line, " ", line);
	char	   *to = word;

	if (word == NULL)
		return NULL;
	for (const char *c = word; *c != '\0'; c++)
		if (*c != '%')
			*to++ = *c;
		else if (isxdigit((unsigned char) c[1]) && isxdigit((unsigned char) c[2]))
		{
			*to++ = (char) strtol((const char[]) {c[1], c[2], '\0'}, NULL, 16);
			c += 2;
		}
	*to = '\0';
	return word;
}

/* Writes the lines of one database, on a connection of its own. */
static void
survey_database(PGconn *first, const char *database, FILE *to)
{
	PGconn	   *conn = cli_connect_alike_to(first, PQhost(first), PQport(first), database);
	PGresult   *rows = NULL;

	if (PQstatus(conn) == CONNECTION_OK)
	{
		PQclear(cli_exec(conn, "SET search_path = pg_catalog; SET mgrepl.dirty_reads = on"));
		rows = cli_exec(conn, parts_sql);
	}
	if (PQresultStatus(rows) != PGRES_TUPLES_OK)
	{
		cli_error("warning: could not check database \"%s\" for node groups: %.*s", database,
				  (int) strcspn(PQerrorMessage(conn), "\n"), PQerrorMessage(conn));
		fputs(UNCHECKED_KEY, to);
		cli_sharding_put_word(to, database);
		fputc('\n', to);
	}
	for (int row = 0; row < PQntuples(rows); row++)
	{
		fputs(PQgetvalue(rows, row, 0), to);
		cli_sharding_put_word(to, database);
		for (int column = 1; column < PQnfields(rows) && !PQgetisnull(rows, row, 1); column++)
			cli_sharding_put_word(to, PQgetvalue(rows, row, column));
		fputc('\n', to);
	}
	PQclear(rows);
	PQfinish(conn);
}

char *
cli_sharding_survey(PGconn *conn)
{
	char	   *text = NULL;
	size_t		len;
	FILE	   *to = open_memstream(&text, &len);
	PGresult   *names;

	if (to == NULL)
		mg_out_of_memory(0);
	PQclear(cli_exec(conn, "BEGIN; SET LOCAL mgrepl.dirty_reads = on;"
					 " SET LOCAL search_path = pg_catalog"));
	names = cli_query(conn, "SELECT datname FROM pg_database"
					  " WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1", 0, NULL);
	cli_rollback(conn);
	if (names == NULL)
		fputs(UNCHECKED_KEY " *\n", to);
	for (int i = 0; i < PQntuples(names) && !cli_interrupted; i++)
		survey_database(conn, PQgetvalue(names, i, 0), to);
	PQclear(names);
	if (fclose(to) != 0)
		mg_out_of_memory(0);
	return text;
}

static bool
parse_group(char *words, cli_sharding *sharding)
{
	cli_group	group;
	char	  **fields[] = {&group.database, &group.name, &group.number, &group.cluster,
	&group.hosts, &group.ports};

	for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++)
		if ((*fields[i] = cli_sharding_take_word(&words)) == NULL)
			return false;
	sharding->groups = mg_realloc(sharding->groups,
								  sizeof(group) * (size_t) (sharding->n_groups + 1));
	sharding->groups[sharding->n_groups++] = group;
	return true;
}

/* Returns the rest of a line that begins with the key, or NULL. */
static char *
after_key(char *line, const char *key)
{
	return strncmp(line, key, strlen(key)) == 0 ? line + strlen(key) : NULL;
}

bool
cli_sharding_parse(const char *label, cli_sharding *sharding)
{
	char	   *rest = memcpy(mg_alloc(strlen(label) + 1), label, strlen(label));

	*sharding = (cli_sharding) {0};
	for (char *line; (line = strsep(&rest, "\n")) != NULL;)
	{
		char	   *words;

		if (after_key(line, SHARDS_KEY) != NULL)
			sharding->has_shards = true;
		else if ((words = after_key(line, UNCHECKED_KEY)) != NULL)
			sharding->unchecked = cli_sharding_take_word(&words);
		else if ((words = after_key(line, GROUP_KEY)) != NULL && !parse_group(words, sharding))
		{
			cli_error("a line \"" GROUP_KEY "\" of the backup's label is incomplete");
			return false;
		}
	}
	return true;
}

char *
cli_sharding_read_label(const char *backup)
{
	char		path[CLI_PATH_MAX];

	snprintf(path, sizeof(path), "%s/" CLI_LABEL_FILE, backup);
	return cli_read_file(path);
}

/* Reads the part that a backup records.  It has none if its label is missing or damaged. */
static cli_sharding
recorded_in(const char *backup)
{
	cli_sharding sharding = {0};
	char	   *label = cli_sharding_read_label(backup);

	if (label != NULL)
		(void) cli_sharding_parse(label, &sharding);
	free(label);
	return sharding;
}

/* ---- backup ---- */

/* One cluster can hold groups of several databases, and needs only one backup. */
static bool
is_first_of_cluster(const cli_sharding *sharding, const cli_group *group)
{
	for (const cli_group *other = sharding->groups; other < group; other++)
		if (group->cluster[0] != '\0' && strcmp(other->cluster, group->cluster) == 0)
			return false;
	return true;
}

void
cli_sharding_print_backups(const cli_sharding *sharding, const char *directory)
{
	int			len = (int) strlen(directory);

	while (len > 1 && directory[len - 1] == '/')
		len--;
	for (const cli_group *g = sharding->groups; g < sharding->groups + sharding->n_groups; g++)
	{
		char		target[2 * CLI_PATH_MAX];

		if (!is_first_of_cluster(sharding, g))
			continue;
		snprintf(target, sizeof(target), "--target=%.*s.%s.%s", len, directory, g->database,
				 g->name);
		cli_say("\nFor group \"%s\" of database \"%s\" (host %s%s%s), run this on a member that "
				"archives its WAL:", g->name, g->database, g->hosts,
				g->ports[0] != '\0' ? ", port " : "", g->ports);
		cli_print_command((const char *const[]) {"backup", target, NULL});
	}
}

/* ---- restore ---- */

void
cli_sharding_warn_of_restore(const char *backup, const char *mark)
{
	cli_sharding sharding = recorded_in(backup);

	if ((sharding.n_groups == 0 && !sharding.has_shards) ||
		(mark != NULL && strncmp(mark, CLI_CHECKPOINT_PREFIX, strlen(CLI_CHECKPOINT_PREFIX)) == 0))
		return;
	cli_error("warning: this backup has only %s of a sharded installation",
			  sharding.n_groups > 0 ? "the query cluster" : "one node group");
	cli_hint("Transactions that span clusters can be incomplete, unless all clusters return to "
			 "the same global checkpoint or mark. mgreplctl restore --installation finds the "
			 "last checkpoint.");
}

/* Prints an SQL literal that does not depend on standard_conforming_strings. */
static void
print_literal(const char *text)
{
	fputs(strchr(text, '\\') != NULL ? "E'" : "'", stdout);
	for (; *text != '\0'; text++)
		if (putchar(*text) == '\'' || *text == '\\')
			putchar(*text);
	putchar('\'');
}

void
cli_sharding_print_attach(const cli_sharding *sharding)
{
	if (cli_quiet)
		return;
	for (const cli_group *g = sharding->groups; g < sharding->groups + sharding->n_groups; g++)
	{
		if (g == sharding->groups || strcmp(g->database, g[-1].database) != 0)
			cli_say("\nWhen all clusters are restored, run this on the query node, in database "
					"\"%s\":", g->database);
		fputs("  SELECT mgrepl.attach_group(", stdout);
		print_literal(g->name);
		fputs(");\n", stdout);
	}
	cli_say("If a group has a new address, add its connection string as a second argument.\n"
			"Wait until the view mgrepl.in_doubt is empty, then start the clients.");
}

static bool
has_group(const cli_sharding *sharding, const cli_group *group)
{
	for (const cli_group *g = sharding->groups; g < sharding->groups + sharding->n_groups; g++)
		if (strcmp(g->number, group->number) == 0 && strcmp(g->name, group->name) == 0)
			return true;
	return false;
}

void
cli_sharding_explain_restore(const cli_restore *p, PGconn *conn)
{
	cli_sharding recorded = recorded_in(p->backup);
	cli_sharding found;
	char	   *lines = cli_sharding_survey(conn);

	(void) cli_sharding_parse(lines, &found);
	free(lines);
	if (found.n_groups == 0 && !found.has_shards)
		return;
	cli_say("\nThis is %s of a sharded installation. Restore the other clusters to the same "
			"global checkpoint or mark.",
			found.n_groups > 0 ? "the query cluster" : "a node group");
	if (!p->in_place && !p->staging)
		cli_say("To use this copy in it, first run mgreplctl bootstrap --force --port=%s.",
				PQport(conn));
	if (found.n_groups == 0)
	{
		cli_say("If only this group was lost, the query cluster refuses it until you accept the "
				"loss there with mgrepl.attach_group().");
		return;
	}
	for (const cli_group *g = found.groups; g < found.groups + found.n_groups; g++)
		if (!has_group(&recorded, g))
			cli_error("warning: the backup does not list group \"%s\" of database \"%s\", which "
					  "must be restored too", g->name, g->database);
	cli_sharding_print_attach(&found);
	if (p->in_place)
		cli_say("If only the query cluster was lost, each call describes the loss, and how to "
				"accept it.");
	else
		cli_say("Do not attach this copy to the groups of a live query cluster.");
}
