/*
 * pg/storage/stamp.h - ties a volume to one state of one data directory.
 *
 * The volume has a stamp, and the data directory has a record of it.  Renewing changes the stamp
 * first, and the new stamp names the recorded one, so they match after a crash at any point.
 * Base backups omit both.  The next state transfer or major version starts without records.
 *
 * The volume holds a tablespace or the writeset log.  The log's tokens count its renewals, and only
 * a log that is older than the record is in the state OTHER_TIME.
 *
 * Any process can inspect.  A process that changes a tablespace's stamp or record must hold
 * TablespaceCreateLock, or be the only one.  No function raises an error.
 */
#ifndef MGREPL_STORAGE_STAMP_H
#define MGREPL_STORAGE_STAMP_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Stands for the writeset log where a tablespace is expected */
#define MG_STAMP_OF_LOG InvalidOid

typedef enum MgVolumeState
{
	MG_STAMP_GOOD = 0,			/* or the server has nothing there that it could miss */
	MG_STAMP_UNREADABLE,
	MG_STAMP_MISSING,

	/* In these states, the location has files that the server must not use. */
	MG_STAMP_UNSTAMPED,
	MG_STAMP_FOREIGN,
	MG_STAMP_OTHER_TIME,
	MG_STAMP_INCOMPLETE
} MgVolumeState;

/* Stored as it is.  All zeros if the tablespace has no record. */
typedef struct MgStampRecord
{
	uint64		id;				/* random, and constant; 0: the volume is not stamped */
	uint64		token;			/* new at each renewal; random for a tablespace */
	XLogRecPtr	wal_end;		/* before the last renewal */
	XLogRecPtr	checkpoint;		/* likewise */
	uint64		device;			/* of the directory that has the stamp */
	uint64		inode;			/* likewise */
	TransactionId dropper;		/* has run DROP TABLESPACE, which removes the stamp */
	uint16		has_data;		/* other than temporary files */
	uint16		is_incomplete;	/* writes may have gone to another volume */
} MgStampRecord;

typedef struct MgStampedVolume
{
	Oid			tablespace;
	char		directory[MAXPGPATH];	/* the log's, or this major version's in a location */

	/* Results of mgrepl_stamp_inspect() */
	MgVolumeState state;
	MgStampRecord record;
	char		stamp[MAXPGPATH];	/* its path, or empty */
	bool		has_data;
	uint64		device;
	uint64		inode;			/* 0: the directory could not be read */
} MgStampedVolume;

/* The caller sets the first two fields. */
extern void mgrepl_stamp_inspect(MgStampedVolume *volume);

/* Completes the sentence "the volume ...", for any state but GOOD. */
extern const char *mgrepl_stamp_state_text(MgVolumeState state);

/* Stamps an inspected volume, and saves volume->record.  Durable; false with errno. */
extern bool mgrepl_stamp_renew(MgStampedVolume *volume);

/* Saves volume->record.  Durable; false with errno. */
extern bool mgrepl_stamp_save_record(const MgStampedVolume *volume);

/* Relative to the data directory, and valid until the next call */
extern const char *mgrepl_stamp_record_path(Oid tablespace);

/* Removes all records, or only those of tablespaces that no longer exist. */
extern void mgrepl_stamp_remove_records(bool all);

#endif							/* MGREPL_STORAGE_STAMP_H */
