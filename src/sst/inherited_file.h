/*
 * sst/inherited_file.h - the file with the settings that a server has from a donor or a backup.
 *
 * The file lies beside postgresql.conf, whose first setting line includes it.  So every line of the
 * administrator overrides it, which would not hold for postgresql.auto.conf.  Other users cannot
 * read it, whereas Debian's tools need a postgresql.conf that everyone can read.
 */
#ifndef MG_SST_INHERITED_FILE_H
#define MG_SST_INHERITED_FILE_H

#include "sst/donor.h"

#define MG_INHERITED_FILE	"mgrepl.inherited.conf"
#define MG_INHERITED_HEADING \
	"# Copied from another node or a backup.  The next join or restore replaces this file.\n" \
	"# To change a value, set it in postgresql.conf.\n"

/* In all functions, `main_file` is the path of postgresql.conf. */
extern const char *mg_inherited_path(const char *main_file, char to[MG_PATH_BYTES_MAX]);

/* Returns false for a link, or a read-only or another user's file, which other tools manage. */
extern bool mg_inherited_can_include(const char *main_file);

/*
 * Adds the include line unless it is there, and turns the lines of the settings that are
 * `is_replaced` into comments.  Call it after writing the included file.  The change is atomic and
 * durable, and keeps the permissions.  False: errno has the reason.
 */
extern bool mg_inherited_include(const char *main_file,
								 bool (*is_replaced) (const char *name, const void *arg),
								 const void *arg);

/*
 * Returns NULL if this machine can afford another server's value of shared_buffers.  If that is
 * above half of the memory, the result is a quarter of the memory.
 */
#define MG_INHERITED_SIZE_BYTES 32
extern const char *mg_inherited_fewer_buffers(const char *value, char to[MG_INHERITED_SIZE_BYTES]);

#endif							/* MG_SST_INHERITED_FILE_H */
