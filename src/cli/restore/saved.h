/*
 * cli/restore/saved.h - the settings that a backup records, and which of them a restore takes.
 *
 * sst/setting_table.h decides that, as for a join.  Functions that return false have reported why.
 */
#ifndef MG_CLI_RESTORE_SAVED_H
#define MG_CLI_RESTORE_SAVED_H

#include "cli/setup.h"

/* The settings that a base backup or a stopped node's data directory records. */
typedef struct cli_saved
{
	conf		files;			/* from postgresql.conf, its includes and the command line */
	conf		auto_conf;
} cli_saved;

/* `main_file` is NULL for the directory's postgresql.conf. */
extern bool cli_saved_read(const char *directory, const char *main_file, cli_saved *to);
extern const char *cli_saved_get(const cli_saved *saved, const char *name, const char *otherwise);

/* Before the copy: can this machine take the settings that change results? */
extern bool cli_saved_check(const cli_saved *saved, const cli_setup *node);

/*
 * Makes the copy in the data directory this node's, with node->settings in postgresql.auto.conf.
 * If the server does not use the backup's postgresql.conf, it gets that file's settings in
 * MG_INHERITED_FILE, and the values that its own files override are reported.  With `is_same_node`,
 * it also takes the archive's settings, the weight and the segment.
 */
extern bool cli_saved_install(const cli_saved *saved, bool is_same_node, cli_setup *node);

#endif							/* MG_CLI_RESTORE_SAVED_H */
