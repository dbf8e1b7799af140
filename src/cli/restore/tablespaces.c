/*
 * cli/restore/tablespaces.c - see tablespaces.h.
 *
 * pg_basebackup always creates pg_tblspc/OID as a link, so it copies into a temporary directory.
 */
#include "cli/restore/tablespaces.h"

#include <stdlib.h>
#include <unistd.h>

#include "cli/conf.h"
#include "cli/restore/sharding.h"

#define TEMPORARY_DIR	"pgsql_tmp.mgrepl_tablespaces"
#define LABEL_KEY		"TABLESPACE:"

/* A relative location means a directory in pg_tblspc, which is copied with the rest. */
static PGresult *
list_tablespaces(PGconn *conn)
{
	PGresult   *rows;

	PQclear(cli_exec(conn, "BEGIN; SET LOCAL mgrepl.dirty_reads = on;"
					 " SET LOCAL search_path = pg_catalog"));
	rows = cli_query(conn, "SELECT oid, path FROM pg_tablespace, pg_tablespace_location(oid) path"
					 " WHERE path LIKE '/%' ORDER BY oid", 0, NULL);
	cli_rollback(conn);
	return rows;
}

static void
append_escaped(StringInfo to, const char *path)
{
	for (const char *c = path; *c != '\0'; c++)
		appendStringInfo(to, *c == '=' ? "\\%c" : "%c", *c);
}

PGresult *
cli_tablespaces_map(PGconn *conn, const char *directory, mg_program *program)
{
	PGresult   *rows = list_tablespaces(conn);

	for (int i = 0; i < PQntuples(rows); i++)
	{
		StringInfoData option;

		initStringInfo(&option);
		appendStringInfoString(&option, "--tablespace-mapping=");
		append_escaped(&option, PQgetvalue(rows, i, 1));
		appendStringInfoChar(&option, '=');
		append_escaped(&option, directory);
		appendStringInfo(&option, "/" TEMPORARY_DIR "/%s", PQgetvalue(rows, i, 0));
		cli_program_add(program, (const char *const[]) {option.data, NULL});
		free(option.data);
	}
	return rows;
}

/* A tablespace that was created after the mapping has been copied to its original path. */
static bool
check_unchanged(PGconn *conn, const PGresult *before, const char *directory)
{
	PGresult   *now = list_tablespaces(conn);
	bool		good = now != NULL;

	for (int i = 0; good && i < PQntuples(now); i++)
	{
		char		path[2 * CLI_PATH_MAX];

		snprintf(path, sizeof(path), "%s/pg_tblspc/%s", directory, PQgetvalue(now, i, 0));
		good = access(path, F_OK) != 0;
		for (int j = 0; j < PQntuples(before); j++)
			good |= strcmp(PQgetvalue(before, j, 0), PQgetvalue(now, i, 0)) == 0;
		if (!good)
			cli_error("tablespace \"%s\" was created while the backup started",
					  PQgetvalue(now, i, 1));
	}
	PQclear(now);
	return good;
}

/* The tar format, an earlier mapping or DROP TABLESPACE leaves nothing to move. */
static bool
move_inside(const char *directory, const char *oid, int *n_moved)
{
	char		from[2 * CLI_PATH_MAX];
	char		to[2 * CLI_PATH_MAX];

	snprintf(from, sizeof(from), "%s/" TEMPORARY_DIR "/%s", directory, oid);
	snprintf(to, sizeof(to), "%s/pg_tblspc/%s", directory, oid);
	if (access(from, F_OK) != 0 && errno == ENOENT)
		return true;
	++*n_moved;
	if (unlink(to) == 0 && rename(from, to) == 0)
		return true;
	cli_error("could not rename \"%s\" to \"%s\": %m", from, to);
	return false;
}

/* The setting lets a server start directly in the backup. */
static bool
finish_moves(const char *directory)
{
	char		path[2 * CLI_PATH_MAX];
	conf		settings = {.n = 0};
	bool		good;

	snprintf(path, sizeof(path), "%s/pg_tblspc", directory);
	if (!cli_sync_directory(path))
	{
		cli_error("could not fsync directory \"%s\": %m", path);
		return false;
	}
	snprintf(path, sizeof(path), "%s/" TEMPORARY_DIR, directory);
	good = cli_directory_clear(path, false) &&
		conf_set(&settings, CLI_INNER_TABLESPACES_SETTING, "on") &&
		conf_write(directory, &settings);
	conf_free(&settings);
	return good;
}

char *
cli_tablespaces_gather(PGconn *conn, const PGresult *tablespaces, const char *directory)
{
	char	   *lines = NULL;
	size_t		len;
	FILE	   *to = open_memstream(&lines, &len);
	int			n_moved = 0;
	bool		good = check_unchanged(conn, tablespaces, directory);

	if (to == NULL)
		mg_out_of_memory(0);
	for (int i = 0; good && i < PQntuples(tablespaces); i++)
	{
		good = move_inside(directory, PQgetvalue(tablespaces, i, 0), &n_moved);
		fprintf(to, LABEL_KEY " %s", PQgetvalue(tablespaces, i, 0));
		cli_sharding_put_word(to, PQgetvalue(tablespaces, i, 1));
		fputc('\n', to);
	}
	if (fclose(to) != 0)
		mg_out_of_memory(0);
	if (good && (n_moved == 0 || finish_moves(directory)))
		return lines;
	free(lines);
	return NULL;
}

bool
cli_tablespaces_find(const char *label, const char *oid, char to[CLI_PATH_MAX])
{
	char	   *key = psprintf("\n" LABEL_KEY " %s ", oid);
	const char *line = strstr(label, key);
	char	   *words = line != NULL ?
		pnstrdup(line + strlen(key), strcspn(line + strlen(key), "\n")) : NULL;
	char	   *rest = words;
	const char *path = words != NULL ? cli_sharding_take_word(&rest) : NULL;
	bool		found = path != NULL && strlcpy(to, path, CLI_PATH_MAX) < CLI_PATH_MAX;

	free(words);
	free(key);
	return found;
}
