/*
 * cli/restore/includes.c - see includes.h.
 */
#include "cli/restore/includes.h"

#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/conf.h"

typedef struct walk
{
	char		root[PATH_MAX];
	SimpleStringList files;		/* those in the data directory, in the order of discovery */
	bool		leads_outside;
} walk;

/* Returns the target of an include line, which this function changes, or NULL for another line. */
static const char *
parse_line(char *line, bool *is_directory)
{
	char	   *name = line + strspn(line, " \t");
	char	   *end = name + strcspn(name, " \t='");
	char	   *value = end + strspn(end, " \t=");
	size_t		len = (size_t) (end - name);

	*is_directory = len == strlen("include_dir") && strncasecmp(name, "include_dir", len) == 0;
	if (!*is_directory && (len != strlen("include") || strncasecmp(name, "include", len) != 0) &&
		(len != strlen("include_if_exists") || strncasecmp(name, "include_if_exists", len) != 0))
		return NULL;
	if (value[0] != '\'')
		value[strcspn(value, " \t\r#")] = '\0';
	return conf_unquote(value) ? value : NULL;
}

static void
add_file(walk *w, const char *path)
{
	char		real[PATH_MAX];

	if (realpath(path, real) == NULL || !path_is_prefix_of_path(w->root, real))
		w->leads_outside = true;
	else if (!simple_string_list_member(&w->files, real))
		simple_string_list_append(&w->files, real);
}

/* Notes the files that an include line of `file` names.  False if the server could not read it. */
static bool
follow(walk *w, const char *file, const char *target, bool is_directory)
{
	char		path[MAXPGPATH];
	char		real[PATH_MAX];
	glob_t		found = {0};

	strlcpy(path, is_absolute_path(target) ? "" : file, sizeof(path));
	get_parent_directory(path);
	join_path_components(path, path, target);
	canonicalize_path(path);
	if (access(path, R_OK) != 0)
	{
		w->leads_outside = true;
		return false;
	}
	if (!is_directory)
		add_file(w, path);
	else if (realpath(path, real) == NULL || !path_is_prefix_of_path(w->root, real))
		w->leads_outside = true;
	else
	{
		strlcat(path, "/*.conf", sizeof(path));
		(void) glob(path, 0, NULL, &found);
		for (size_t i = 0; i < found.gl_pathc; i++)
			add_file(w, found.gl_pathv[i]);
		globfree(&found);
	}
	return true;
}

static bool
repair_file(walk *w, const char *path)
{
	char	   *text = cli_read_file(path);
	char	   *rest = text;
	StringInfoData repaired;
	bool		has_changed = false;
	bool		good;

	if (text == NULL)
		return false;
	initStringInfo(&repaired);
	for (const char *line; (line = strsep(&rest, "\n")) != NULL;)
	{
		char	   *copy = pg_strdup(line);
		bool		is_directory;
		const char *target = parse_line(copy, &is_directory);

		if (target != NULL && !follow(w, path, target, is_directory))
		{
			cli_say("this machine lacks the included \"%s\", so the backup's settings replace it",
					target);
			appendStringInfoChar(&repaired, '#');
			has_changed = true;
		}
		appendStringInfo(&repaired, "%s%s", line, rest != NULL ? "\n" : "");
		free(copy);
	}
	good = !has_changed || cli_write_file(path, repaired.data, (size_t) repaired.len, 0600);
	if (!good)
		cli_error("could not write file \"%s\": %m", path);
	free(repaired.data);
	free(text);
	return good;
}

bool
cli_includes_repair(const cli_server *server, bool *leads_outside)
{
	walk		w = {.leads_outside = false};
	char		path[CLI_PATH_MAX];
	bool		good = true;

	if (realpath(server->pgdata, w.root) == NULL)
	{
		cli_error("could not open directory \"%s\": %m", server->pgdata);
		return false;
	}
	add_file(&w, cli_server_path(server, "postgresql.conf", path));
	for (const SimpleStringListCell *cell = w.files.head; good && cell != NULL; cell = cell->next)
		good = repair_file(&w, cell->val);
	simple_string_list_destroy(&w.files);
	*leads_outside = w.leads_outside;
	return good;
}
