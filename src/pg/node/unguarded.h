/*
 * pg/node/unguarded.h - changes of a member's data that the library would not hear of.
 *
 * A server that is started without the library, or in single-user mode, refuses rows, by its triggers.  It takes
 * TRUNCATE, definitions, roles and large objects.  At the next start with the library its
 * position would still say that it holds what the cluster held.  So each stop leaves a note of
 * what pg_control says, and each start looks whether a transaction has written since.
 *
 * A server that was killed leaves no note, and a backup or a standby has none.  For these WAL says
 * before each commit below which transaction id the library was there, by a replication origin.
 * That is asked only if another server has stopped the data in order, never behind a mere crash:
 * a fault in it must not mark all members after a loss of power.
 *
 * pg_resetwal behind a crash leaves pages that the position does not count.  That is told in the same way.
 * pg_control shows it until the next start only, which may be one without the library.  So a crash also
 * leaves a file that PostgreSQL's recovery removes: data that is stopped in order and has it was not recovered.
 *
 * The position itself is in replication origins (pg/node/position.h).  Without them a member would
 * start as a server of no cluster, and take writes.  So sessions cannot drop or move them.
 */
#ifndef MGREPL_UNGUARDED_H
#define MGREPL_UNGUARDED_H

#include "postgres.h"

/* From _PG_init, before mgrepl_swap_install: the note is written behind an exchange of the data. */
extern void mgrepl_unguarded_install(void);

/* This server was started on a base backup, as a standby, or for a recovery from an archive. */
extern bool mgrepl_unguarded_began_as_backup(void);

/* That recovery has not ended yet. */
extern bool mgrepl_unguarded_is_backup(void);

/* Provider, outside of a transaction: one has committed without the library.  That stays so over restarts, until it is forgotten. */
extern bool mgrepl_unguarded_has_written(void);
extern void mgrepl_unguarded_forget(void);

/* Provider of a cluster's data, behind these two and outside of a transaction, now and then: commits are noted from the first call on. */
extern void mgrepl_unguarded_watch(void);

/* Before a transaction commits or is prepared: at most one short WAL record. */
extern void mgrepl_unguarded_pre_commit(void);

#endif							/* MGREPL_UNGUARDED_H */
