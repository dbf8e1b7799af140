/*
 * cli/conf.c - see conf.h.
 *
 * How: postgresql.auto.conf is read last by the server, so what is written there
 * holds whatever the copied files say.  It is replaced as a whole: until the new
 * one is there the directory is the donor's copy, afterwards it is the node's.
 */
#include "cli/conf.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cli/server.h"
#include "sst/setting_table.h"

static char *
copy_text(const char *text)
{
	char	   *copy = text != NULL ? strdup(text) : NULL;

	if (text != NULL && copy == NULL)
	{
		cli_error("out of memory");
		exit(CLI_FAILED);
	}
	return copy;
}

static bool
is_setting_name(const char *name)
{
	if (!isalpha((unsigned char) *name) && *name != '_')
		return false;
	for (; *name != '\0'; name++)
		if (!isalnum((unsigned char) *name) && *name != '_' && *name != '.')
			return false;
	return true;
}

bool
conf_set(conf *c, const char *name, const char *value)
{
	if (!is_setting_name(name))
		return false;
	for (int i = 0; i < c->n; i++)
		if (strcasecmp(c->list[i].name, name) == 0)
		{
			free(c->list[i].value);
			c->list[i].value = copy_text(value);
			return true;
		}
	if (c->n == CONF_MAX)
		return false;
	c->list[c->n].name = copy_text(name);
	c->list[c->n++].value = copy_text(value);
	return true;
}

/* Reads the escape after a backslash as PostgreSQL does, and advances to its last character. */
static char
read_escape(const char **at)
{
	static const char letters[] = "bfnrt";
	const char *letter = strchr(letters, **at);
	int			digits = 0;
	int			code = 0;

	for (; digits < 3 && (*at)[digits] >= '0' && (*at)[digits] <= '7'; digits++)
		code = 8 * code + (*at)[digits] - '0';
	if (digits == 0)
		return (char) (letter != NULL ? "\b\f\n\r\t"[letter - letters] : **at);
	*at += digits - 1;
	return (char) code;
}

bool
conf_unquote(char *value)
{
	const char *at = value + strspn(value, " \t");
	char	   *to = value;

	if (*at != '\'')
		return true;
	for (at++; at[0] != '\'' || at[1] == '\''; at++)
	{
		bool		is_escape = at[0] == '\\';

		at += is_escape || at[0] == '\'';
		if (*at == '\0')
			return false;
		*to++ = (char) (is_escape ? read_escape(&at) : *at);
	}
	at += 1 + strspn(at + 1, " \t\r");
	*to = '\0';
	return *at == '\0' || *at == '#';
}

bool
conf_set_pair(conf *c, const char *pair)
{
	const char *equals = strchr(pair, '=');
	char	   *name;
	bool		good;

	if (equals == NULL || strpbrk(pair, "\r\n") != NULL)
		return false;
	name = copy_text(pair);
	name[equals - pair] = '\0';
	good = conf_unquote(name + (equals - pair) + 1) && conf_set(c, name, name + (equals - pair) + 1);
	free(name);
	return good;
}

const char *
conf_get(const conf *c, const char *name)
{
	for (int i = 0; i < c->n; i++)
		if (strcasecmp(c->list[i].name, name) == 0)
			return c->list[i].value;
	return NULL;
}

void
conf_free(conf *c)
{
	for (int i = 0; i < c->n; i++)
	{
		free(c->list[i].name);
		free(c->list[i].value);
	}
	c->n = 0;
}

/* ---- reading ---- */

bool
conf_read(const char *path, conf *to)
{
	char	   *text = cli_read_file(path);
	char	   *rest = text;
	bool		good = text != NULL;

	for (char *name; good && (name = strsep(&rest, "\n")) != NULL;)
	{
		char	   *end;
		char	   *value;

		name += strspn(name, " \t");
		end = name + strcspn(name, " \t=");
		value = end + strspn(end, " \t=");
		*end = '\0';
		if (value == end || !is_setting_name(name) || strncasecmp(name, "include", strlen("include")) == 0)
			continue;
		if (value[0] != '\'')
			value[strcspn(value, " \t\r#")] = '\0';
		else if (!conf_unquote(value))
			continue;			/* the server reports the syntax error if it reads this file */
		good = conf_set(to, name, value);
		if (!good)
			cli_error("file \"%s\" has too many settings", path);
	}
	free(text);
	return good;
}

/* ---- postgresql.auto.conf ---- */

static bool
path_in(char to[CLI_PATH_MAX], const char *directory, const char *name)
{
	if (snprintf(to, CLI_PATH_MAX, "%s/%s", directory, name) < CLI_PATH_MAX)
		return true;
	cli_error("the path \"%s/%s\" is too long", directory, name);
	return false;
}

/*
 * Does this line set what the donor alone may have, or what is set anew?  No settings: it is a line of the
 * operator's own file.  That stays, unless it would start the new server on the donor's data.
 */
static bool
is_dropped(const char *line, const conf *settings, bool is_copy)
{
	char		name[128];
	size_t		len;

	line += strspn(line, " \t");
	len = strcspn(line, " \t=\n");
	if (len == 0 || len >= sizeof(name))
		return false;
	memcpy(name, line, len);
	name[len] = '\0';
	if (settings == NULL)
		return strcasecmp(name, "data_directory") == 0;
	for (int i = 0; i < settings->n; i++)
		if (strcasecmp(name, settings->list[i].name) == 0)
			return true;
	return is_copy && mg_setting_row_of(name)->scope == MG_SCOPE_NODE;
}

static bool
put_settings(char *to, size_t cap, const conf *settings)
{
	bool		good = true;

	for (int i = 0; good && i < settings->n; i++)
	{
		if (settings->list[i].value == NULL)
			continue;
		good = cli_append(to, cap, "%s = '", settings->list[i].name);
		for (const char *p = settings->list[i].value; good && *p != '\0'; p++)
			good = *p == '\n' ? cli_append(to, cap, "\\n") :
				cli_append(to, cap, *p == '\'' || *p == '\\' ? "%c%c" : "%c", *p, *p);
		good = good && cli_append(to, cap, "'\n");
	}
	return good;
}

static bool
rewrite(const char *directory, const char *name, const conf *settings, bool is_copy)
{
	char		path[CLI_PATH_MAX];
	char	   *old;
	char	   *fresh = malloc(2 * CLI_FILE_MAX);
	size_t		len = 0;
	bool		good;

	if (!path_in(path, directory, name) || fresh == NULL || (old = cli_read_file(path)) == NULL)
	{
		free(fresh);
		return false;
	}
	for (char *line = old; *line != '\0';)
	{
		size_t		n = strcspn(line, "\n");
		char		stop = line[n];

		line[n] = '\0';
		if (!is_dropped(line, settings, is_copy))
		{
			memcpy(fresh + len, line, n);
			fresh[len + n] = '\n';
			len += n + 1;
		}
		line += n + (stop != '\0');
	}
	fresh[len] = '\0';
	good = settings == NULL || put_settings(fresh, 2 * CLI_FILE_MAX, settings);
	if (!good)
		cli_error("the settings do not fit into \"%s\"", path);
	else if (!cli_write_file(path, fresh, strlen(fresh), 0600))
	{
		cli_error("could not write file \"%s\": %s", path, strerror(errno));
		good = false;
	}
	free(old);
	free(fresh);
	return good;
}

bool
conf_write(const char *directory, const conf *settings)
{
	return rewrite(directory, CONF_AUTO_FILE, settings, false);
}

/* ---- the other files ---- */

bool
conf_write_file(const char *directory, const char *name, const conf *settings)
{
	return rewrite(directory, name, settings, false);
}

bool
conf_create(const char *path, const char *heading, const conf *settings)
{
	char	   *text = pg_malloc0(CLI_FILE_MAX);
	bool		good = cli_append(text, CLI_FILE_MAX, "%s", heading) &&
		put_settings(text, CLI_FILE_MAX, settings);

	if (!good)
		cli_error("the settings do not fit into \"%s\"", path);
	else if (!cli_write_file(path, text, strlen(text), 0600))
	{
		cli_error("could not write file \"%s\": %s", path, strerror(errno));
		good = false;
	}
	free(text);
	return good;
}

bool
conf_has_main_file(const char *directory)
{
	char		path[CLI_PATH_MAX];

	return path_in(path, directory, "postgresql.conf") && access(path, F_OK) == 0;
}

/* The donor keeps them elsewhere: the least that a server needs. */
static bool
write_missing(const char *directory)
{
	static const struct
	{
		const char *name;
		const char *text;
	}			files[] = {
		{"pg_hba.conf", "# TYPE  DATABASE     USER  ADDRESS       METHOD\n"
			"local   all          all                 peer\n"
			"host    all          all   127.0.0.1/32  scram-sha-256\n"
			"host    all          all   ::1/128       scram-sha-256\n"
			"local   replication  all                 peer\n"},
		{"pg_ident.conf", "# MAPNAME  SYSTEM-USERNAME  PG-USERNAME\n"}
	};
	char		path[CLI_PATH_MAX];

	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
	{
		if (!path_in(path, directory, files[i].name))
			return false;
		if (access(path, F_OK) == 0)
			continue;
		if (!cli_write_file(path, files[i].text, strlen(files[i].text), 0600))
		{
			cli_error("could not write file \"%s\": %s", path, strerror(errno));
			return false;
		}
		if (strcmp(files[i].name, "pg_hba.conf") == 0)
			cli_say("the original pg_hba.conf is outside the data directory and was not copied: review \"%s\"", path);
	}
	return true;
}

static bool
remove_inherited(const char *directory, const char *log_directory)
{
	static const char *const files[] = {"standby.signal", "recovery.signal", "postmaster.pid", "postmaster.opts", CLI_SERVER_LOG};
	char		path[CLI_PATH_MAX];

	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
	{
		if (!path_in(path, directory, files[i]))
			return false;
		if (unlink(path) != 0 && errno != ENOENT)
		{
			cli_error("could not remove \"%s\": %s", path, strerror(errno));
			return false;
		}
	}
	if (!path_in(path, directory, "pg_replslot") || !cli_directory_clear(path, true))
		return false;
	return log_directory == NULL || (path_in(path, directory, log_directory) && cli_directory_clear(path, false));
}

bool
conf_make_own(const char *directory, const conf *settings, const char *log_directory, bool files_elsewhere)
{
	return remove_inherited(directory, log_directory) &&
		(files_elsewhere || (write_missing(directory) && rewrite(directory, "postgresql.conf", NULL, true))) &&
		rewrite(directory, CONF_AUTO_FILE, settings, true);
}
