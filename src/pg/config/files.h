/*
 * pg/config/files.h - this server's configuration, as its files and command line specify it.
 *
 * pg_settings cannot tell that where a role, a session or mgrepl itself has overridden a value.
 * A configuration is a List of ConfigVariable with one element per name, in the current memory
 * context.  No function here needs a transaction.
 */
#ifndef MGREPL_CONFIG_FILES_H
#define MGREPL_CONFIG_FILES_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"

/* From _PG_init, before any setting is overridden. */
extern void mgrepl_config_save_command_line(void);
extern const List *mgrepl_config_command_line(void);

/* The definition of a setting, in any letter case.  NULL if no loaded library defines it. */
extern struct config_generic *mgrepl_config_definition(const char *name);

/*
 * For the postmaster: sets a defined setting with the priority of its present value, so this also
 * replaces a server argument.
 */
extern void mgrepl_config_replace_at_start(const char *name, const char *value);

/* NULL if the configuration does not have that setting */
extern ConfigVariable *mgrepl_config_find(const List *config, const char *name);
extern const char *mgrepl_config_value(const List *config, const char *name);

/* The value of one of PostgreSQL's string settings, or its default */
extern const char *mgrepl_config_string(const List *config, const char *name);

/* Are these two spellings of one value? */
extern bool mgrepl_config_is_equal(const char *name, const char *a, const char *b);

/* Modifies the list, and does not copy the strings.  A NULL value removes the setting. */
extern List *mgrepl_config_put(List *config, const char *name, const char *value);

/* A missing file is empty.  A syntax error is reported at that level. */
extern List *mgrepl_config_read(const char *path, int elevel);

/* Puts the item's file and line before a message, if it has them. */
extern const char *mgrepl_config_locate(const ConfigVariable *item, const char *message);

/* Returns the first error for which a reload would apply nothing, with its position, or NULL. */
extern const char *mgrepl_config_file_error(void);

/* Replaces the file atomically and durably, or raises an error. */
extern void mgrepl_config_write(const char *path, const char *heading, const List *config);

/* What the server would start with now.  The file name of an argument is "command line". */
extern List *mgrepl_config_read_all(void);

/* The same with another postgresql.auto.conf, and without the argument "unhidden" (NULL: none). */
extern List *mgrepl_config_with(const List *auto_conf, const char *unhidden);

/* The value that an integer setting would have at that start, before mgrepl raises it. */
extern int	mgrepl_config_next_integer(const char *name);

/* Replaces postgresql.auto.conf.  The caller has held AutoFileLock since it read the file. */
extern void mgrepl_config_write_auto(const List *config);

/* Changes postgresql.auto.conf as ALTER SYSTEM does, but without any check. */
extern void mgrepl_config_alter(const char *name, const char *value);

#endif							/* MGREPL_CONFIG_FILES_H */
