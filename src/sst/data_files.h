/*
 * sst/data_files.h - the files of a data directory that a state transfer and a restore replace.
 *
 * All names are relative to the data directory unless noted.  Base backups omit the names that
 * begin with "pgsql_tmp".
 */
#ifndef MG_SST_DATA_FILES_H
#define MG_SST_DATA_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* PostgreSQL's data, as opposed to configuration and logs.  Every base backup has all of it. */
#define MG_DATA_ENTRIES 17
extern const char *const mg_data_entries[MG_DATA_ENTRIES];

/* The prefix of a directory with replaced data, which only the operator removes. */
#define MG_KEPT_DIR			"pgsql_tmp.mgrepl_kept"
#define MG_KEPT_NAME_BYTES	64

/* The name of such a directory for the current time. */
extern const char *mg_data_kept_name(char to[MG_KEPT_NAME_BYTES]);

/*
 * A state file in mgrepl.gcache_dir, with the addresses to join.  It tells the server that its data
 * was replaced, so it discards the writeset log and the member's identity.
 */
#define MG_REPLACED_FILE	"replaced"

/*
 * A state file that makes the server continue on a new timeline.  It holds the last number that is
 * taken, followed by MG_TIMELINE_CUT except in release 1.3.  See pg/sst/timeline.h.
 */
#define MG_TIMELINE_FILE	"global/pgsql_tmp.mgrepl_timeline"
#define MG_TIMELINE_CUT		" cut"

/*
 * The timeline history file that the last mgreplctl restore ended with.  It names the mark, which
 * a new timeline or WAL identity removes from the server's own history.  State transfers copy this
 * directory, and pg_checksums ignores it.
 */
#define MG_RESTORE_HISTORY_FILE	"pg_logical/mgrepl.restore_history"

/* The number of a new timeline, at a `random` distance from `used`.  At least one is skipped. */
extern uint32_t mg_timeline_after(uint32_t used, uint32_t random);

/* The state file MG_LAST_VIEW_FILE has this number in 16 bits, followed by the view. */
#define MG_LAST_VIEW_VERSION	1

/*
 * The server's settings from other sources than postgresql.auto.conf, in the format of that file.
 * With it, a backup has the configuration even where postgresql.conf is outside the data directory.
 */
#define MG_CONFIGURATION_FILE	"mgrepl.configuration"

/*
 * Creates a directory for a new tablespace or new WAL on the disk of `used`, which has the old one.
 * It is beside `used`, or inside if that is the root of a disk or its parent is not writable.  Its
 * name contains ".mgrepl_".  False: `to` has the path that failed, and errno the reason.
 */
extern bool mg_data_make_place(const char *used, mode_t mode, char *to, size_t cap);

/* Removes the suffix of such a place from a path, so that repeated transfers do not lengthen it. */
extern void mg_data_original_place(char *path);

#endif							/* MG_SST_DATA_FILES_H */
