/*
 * pg/storage/tablespaces.h - the guard of the condition "volume_unavailable".
 *
 * A tablespace whose volume fails the test of its stamp (stamp.h) is detached: its link in
 * pg_tblspc then leads to a name that does not exist.  No process can use or create files there,
 * and all other tablespaces keep working.  The link is restored when the volume passes the test,
 * and when the server exits cleanly.
 *
 * Standbys and recoveries of backups are not guarded.  Their volumes get new stamps afterwards.
 */
#ifndef MGREPL_STORAGE_TABLESPACES_H
#define MGREPL_STORAGE_TABLESPACES_H

#include "postgres.h"

/* From _PG_init, before mgrepl_swap_install(), so that replaced data keeps its detached links. */
extern void mgrepl_tablespaces_install(void);

/* Postmaster, after it has created shared memory: tests all volumes. */
extern void mgrepl_tablespaces_before_start(void);

/* For emit_log_hook: makes crash recovery wait for the volumes that it needs, or for a shutdown. */
extern void mgrepl_tablespaces_on_message(void);

/*
 * Verifier: tests all volumes and renews their stamps, if that is due.  Returns the time of the
 * next test.  Makes the server restart if it may have used a wrong volume.
 */
extern int64 mgrepl_tablespaces_tend(void);

/* For the object access hook of DROP TABLESPACE */
extern void mgrepl_tablespaces_before_drop(Oid tablespace);

/* Tests now whether all volumes are usable.  Any process can call this. */
extern bool mgrepl_tablespaces_are_available(void);

/* Gets the real location of a tablespace.  False if this server has no link for it. */
extern bool mgrepl_tablespace_location(Oid tablespace, char location[MAXPGPATH]);

/* The location of an unavailable tablespace if that directory does not exist, palloc'd, or NULL */
extern char *mgrepl_tablespaces_absent_location(void);

#endif							/* MGREPL_STORAGE_TABLESPACES_H */
