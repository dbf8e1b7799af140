/*
 * pg/backup/last_backup.h - the record of this node's last base backup, whichever tool took it.
 *
 * The record is a file in the data directory.  It outlasts a state transfer, and base backups omit
 * it.  Only the notifier may call these functions.  They log failures, and raise no error.
 *
 * A backup of mgreplctl counts only after the SQL function mgrepl.confirm_backup() has got its name
 * (sst/backup_name.h).  Other tools do not report a failure after the end of their copy.
 */
#ifndef MGREPL_BACKUP_LAST_BACKUP_H
#define MGREPL_BACKUP_LAST_BACKUP_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "datatype/timestamp.h"

typedef struct MgLastBackup
{
	TimeLineID	timeline;		/* 0: no backup is known */
	XLogRecPtr	start;
	TimestampTz ended_at;
	bool		has_gap;		/* some WAL after "start" was written while archiving was off */
} MgLastBackup;

/*
 * Looks for a newer backup, updates the record, and returns it.  "archived_from" is the position
 * from which archiving has been on without interruption, or PG_UINT64_MAX if it is off.
 */
extern const MgLastBackup *mgrepl_last_backup_update(XLogRecPtr archived_from);

#endif							/* MGREPL_BACKUP_LAST_BACKUP_H */
