/*
 * sst/backup_name.h - the name with which the label of a base backup by mgreplctl begins.
 *
 * It has a unique number after the prefix.  See pg/backup/last_backup.h for its purpose.
 */
#ifndef MG_SST_BACKUP_NAME_H
#define MG_SST_BACKUP_NAME_H

#define MG_BACKUP_NAME_PREFIX	"mgreplctl backup #"
#define MG_BACKUP_NAME_BYTES	64

#endif							/* MG_SST_BACKUP_NAME_H */
