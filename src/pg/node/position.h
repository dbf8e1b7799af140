/*
 * pg/node/position.h - which seqno this node's data stands at, exactly, after any crash.
 *
 * The replication origin "mgrepl_<cluster uuid>" carries it: PostgreSQL writes
 * the origin's LSN (here: the seqno) into the commit record itself, restores it
 * in recovery, saves it at checkpoints and copies it in base backups.  Because
 * commits are ordered, the one origin is taken inside the turn and given back
 * when the turn is passed on (docs/decisions/0001).
 */
#ifndef MGREPL_POSITION_H
#define MGREPL_POSITION_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "core/base.h"

/*
 * Reads the origins; false if this data belongs to no cluster.  Needs a
 * transaction.  Sets mgrepl_shared->origin_id.  ERROR if there is more than one.
 */
extern bool mgrepl_position_read(mg_gtid *gtid);

/* What the last commit record says, or 0. */
extern mg_seqno mgrepl_position_now(void);

/* In the turn, without a commit: says the same in a record of its own. */
extern void mgrepl_position_advance(mg_seqno seqno);

/*
 * No transaction of the data is of a higher epoch; 0: not known.  Needs a
 * transaction.  A second origin, "mgrepl_epoch_<cluster uuid>", carries it: a copy
 * of the data, which has no log, could not say otherwise of which of two
 * histories its transactions are, after a forced bootstrap.
 */
extern uint64 mgrepl_position_epoch(const mg_uuid *uuid);

/*
 * Before the first transaction of this epoch may commit; in no transaction.  WAL
 * has it before them, so whatever survives of them has it too.
 */
extern void mgrepl_position_note_epoch(const mg_uuid *uuid, uint64 epoch);

/*
 * The database whose changes the position counts, by its number: mgrepl.database can
 * be another one after a restart.  InvalidOid: the data belongs to no cluster, or
 * comes from a version that did not note it.  Needs a transaction.  The name of a
 * third origin says it, "mgrepl_database_<oid>".
 */
extern Oid	mgrepl_position_database(void);

/* Notes that it is this session's (commits with the caller's transaction). */
extern void mgrepl_position_note_database(void);

/*
 * The format of this data (pg/node/format.h), which the name of an origin "mgrepl_format_<n>"
 * records.  Both need a transaction; a change commits with it.
 */
extern int	mgrepl_position_data_format(void);
extern void mgrepl_position_set_data_format(int format);

/*
 * The data is not what the cluster has at this position.  An origin of the name
 * "mgrepl_differs" says so, because backups and standbys take that along with the
 * data.  Both are called in no transaction; a change is on disk at the return.
 */
extern bool mgrepl_position_differs(void);
extern void mgrepl_position_note_differs(bool differs);

/* The origin that says up to which transaction id the library has seen all commits (pg/node/unguarded.h). */
#define MGREPL_GUARDED_ORIGIN "mgrepl_guarded"

/* Returns a random UUID for a new cluster. */
extern mg_uuid mgrepl_position_new_uuid(void);

/* Makes the origins for a new cluster, in its database (commits with the caller's transaction). */
extern void mgrepl_position_create(const mg_uuid *uuid);

/* The data belongs to no cluster any more: drops the origins (commits with the caller's transaction). */
extern void mgrepl_position_forget(void);

/*
 * Inside the turn, before the commit record: takes the origin and sets its
 * position to `seqno`.  ERROR (nothing changed) if the session follows a
 * replication origin of its own.
 */
extern void mgrepl_position_enter(mg_seqno seqno);

/* After the commit or the abort: gives the origin back.  Does nothing if not entered. */
extern void mgrepl_position_leave(void);

/* Behind all WAL that was written: commits do not wait for its flush, and a few things do. */
extern XLogRecPtr mgrepl_position_wal_end(void);

/* "uuid:seqno" in this node's cluster; NULL outside of one. */
extern char *mgrepl_position_text(mg_seqno seqno);

/* From _PG_init: raises the number of replication origins that the server can have, if that is too low. */
extern void mgrepl_position_make_room(void);

#endif							/* MGREPL_POSITION_H */
