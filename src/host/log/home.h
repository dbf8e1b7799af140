/*
 * host/log/home.h - is a directory the one in which its files were written, or a copy?
 *
 * What makes a process the member that it was lies in files.  A copy of them
 * (cp, rsync, tar of a node's data directory) must not become a second process
 * of the same member.  So the directory carries a note of its own inode number
 * and time of birth, which no copying program can take along.
 *
 * Old files that are put back into the same directory are a copy as well: that
 * member has spoken since.  So the note also has these two of its own file, and
 * is written at each start and touched with each view and as the log grows.
 * rsync and tar then replace it by another file.
 *
 * Not noticed: a copy or a rollback of the whole block device (a snapshot of a volume,
 * a clone of a virtual machine), files that are written over (cp, rsync --inplace),
 * and a tool that leaves equal files alone whatever their times (rsync --checksum).
 */
#ifndef MG_HOST_HOME_H
#define MG_HOST_HOME_H

#include "core/base.h"

typedef enum mg_home
{
	MG_HOME_NONE = 0,			/* no note: a new directory, or one from before there were notes */
	MG_HOME_OWN,
	MG_HOME_COPY
} mg_home;

/* MG_E_IO (errno): the directory, or a note that is there, cannot be read.  A damaged note counts as none. */
extern mg_status mg_home_look(const char *dir, mg_home *out) MG_MUST_USE;

/* At each start.  Durably, and behind all that was renamed or removed there: this directory is where its files belong.  MG_E_IO: errno. */
extern mg_status mg_home_settle(const char *dir) MG_MUST_USE;

/* The member has gone on: the note gets another time than it has in any backup.  Not durable, and a failure is not told. */
extern void mg_home_touch(const char *dir);

/* Until release 1.7, mgreplctl join put this file into its copy, which may not have started yet. */
#define MG_JOINED_FILE "mgrepl.joined"

/* Data that has been a member's has this file; see pg/identity/last_view.h. */
#define MG_LAST_VIEW_FILE "pg_stat/mgrepl.last_view"

/*
 * A state file with which mgreplctl requests a new WAL identity.  It holds the first bytes of
 * pg_control at the time of the request.  Base backups omit a file of this name.
 */
#define MG_IDENTITY_FILE "global/pgsql_tmp.mgrepl_identity"
#define MG_IDENTITY_BYTES 512

/* While this file exists, the node is closed for a restore.  Its content is ignored. */
#define MG_CLOSED_FILE "global/pgsql_tmp.mgrepl_closed"

/*
 * A state file with which mgreplctl marks data that it has restored in place.  The next forced
 * bootstrap outranks the data's branch, and the one whose ID the file holds unless it is empty.
 * Base backups omit it.
 */
#define MG_REPLACES_FILE "global/pgsql_tmp.mgrepl_replaces"

#endif							/* MG_HOST_HOME_H */
