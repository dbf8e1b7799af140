/*
 * cli/conf.h - makes a copy of one node's data directory that of another node:
 * its settings, and what it must not inherit.
 */
#ifndef MG_CLI_CONF_H
#define MG_CLI_CONF_H

#include <stdbool.h>
#include <stddef.h>

#define CONF_MAX 1024
#define CONF_AUTO_FILE "postgresql.auto.conf"

typedef struct conf_setting
{
	char	   *name;
	char	   *value;
} conf_setting;

typedef struct conf
{
	int			n;
	conf_setting list[CONF_MAX];
} conf;

/*
 * The later one of a name wins.  A NULL value removes the setting from the file.
 * False: it is no name of a setting, or there are too many.
 */
extern bool conf_set(conf *c, const char *name, const char *value);

/*
 * If a value begins with a single quote, removes the quotes, escapes and comment as PostgreSQL does
 * in postgresql.conf.  Returns false, and leaves the value undefined, unless it is one such string.
 */
extern bool conf_unquote(char *value);

/* "name=value", with the quotes of conf_unquote(); false: it is none. */
extern bool conf_set_pair(conf *c, const char *pair);
extern const char *conf_get(const conf *c, const char *name);	/* NULL: not set */
extern void conf_free(conf *c);

/*
 * Adds the settings of a configuration file, which need not exist.  Its includes are not followed.
 * False: the error has been reported.
 */
extern bool conf_read(const char *path, conf *to);

/* Replaces a file by one that other users cannot read.  False: the error has been reported. */
extern bool conf_create(const char *path, const char *heading, const conf *settings);

/* Does the directory hold its own postgresql.conf?  Debian keeps it elsewhere. */
extern bool conf_has_main_file(const char *directory);

/* Puts the settings into postgresql.auto.conf, and keeps its other lines.  False: it has said why. */
extern bool conf_write(const char *directory, const conf *settings);

/* The same for another file of the directory. */
extern bool conf_write_file(const char *directory, const char *name, const conf *settings);

/*
 * Puts the settings into postgresql.auto.conf, which wins over every other file,
 * takes out those that only the donor may have, writes the files without which a
 * server does not start (unless it has its `files_elsewhere`), and removes slots, signals and `log_directory` (the
 * donor's writeset log, relative; NULL: not in the copy).  False: it has said why.
 */
extern bool conf_make_own(const char *directory, const conf *settings, const char *log_directory, bool files_elsewhere);

#endif							/* MG_CLI_CONF_H */
