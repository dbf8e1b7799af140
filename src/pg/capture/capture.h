/*
 * pg/capture/capture.h - the rows that a transaction changes, and their keys.
 *
 * One open writeset per backend, begun by the first captured change of a
 * transaction.  Rows arrive from pg/capture/written.h;
 * what leaves is every change of each row (pg/capture/emit.c),
 * each value encoded by pg/writeset/value.h.  Rolled-back savepoints' events leave the
 * writeset.  Above mgrepl.capture_mem events go to a temporary file.  Keys stay
 * in memory: 8 bytes each.
 *
 * Nothing here touches shared memory except to ask for the node's state.
 */
#ifndef MGREPL_CAPTURE_H
#define MGREPL_CAPTURE_H

#include "postgres.h"
#include "access/xact.h"
#include "executor/tuptable.h"
#include "nodes/parsenodes.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"

#include "core/writeset.h"

/*
 * A statement to run on every node, in its place among the rows; with the
 * environment that it needs (search_path, role, and settings that change what
 * DDL does).  Called by pg/hooks/utility.c.
 */
extern void mgrepl_capture_statement(const char *sql);

/*
 * Around a TRUNCATE that was captured as a statement: what its BEFORE triggers
 * changed in the truncated tables has gone with their files, and does not travel.
 * (It was captured behind the statement.)
 */
extern void mgrepl_capture_truncate_begins(const List *relids);
extern void mgrepl_capture_truncated(const List *relids);

/* A row that was inserted ("old" is NULL), updated or deleted ("new" is NULL), as it is stored. */
extern void mgrepl_capture_change(Relation rel, TupleTableSlot *old, TupleTableSlot *new);

/* A row that DDL has computed (pg/capture/contents.h): a new one, or one that is gone. */
extern void mgrepl_capture_untold(Relation rel, TupleTableSlot *row, bool gone);

/*
 * Before a statement whose rows are captured that way behind it: every other node
 * meets it with an empty table, and computes nothing.
 */
extern void mgrepl_capture_contents_begin(Relation rel);

/* The tables whose rows it has, as keys of a SERIALIZABLE transaction that has written to them.  Returns how many; NULL: only that. */
extern uint32 mgrepl_capture_serializable(mg_key *keys);

/*
 * What is locked and not changed, from pg/lock/locks.c at COMMIT, behind all else.  Rows
 * are named by key if mgrepl_capture_finds_rows says so, else by content.  A mode of
 * SHARE UPDATE EXCLUSIVE or more keeps other nodes' writers or lockers out.
 */
extern void mgrepl_capture_locks_begin(void);
extern bool mgrepl_capture_finds_rows(Relation rel);
extern void mgrepl_capture_locked_row(Relation rel, TupleTableSlot *row, mg_key_strength strength);
extern void mgrepl_capture_locked_table(Relation rel, LOCKMODE mode);

/* End of the transaction, either way: forget everything.  Neither fails nor allocates. */
extern void mgrepl_capture_reset(void);

/* Removes the events after a position of the current subtransaction.  Their keys remain. */
struct MgPosition;
extern void mgrepl_capture_withdraw_events(const struct MgPosition *from);

/* From the one subtransaction callback. */
extern void mgrepl_capture_subxact(SubXactEvent event, SubTransactionId my, SubTransactionId parent);

#endif							/* MGREPL_CAPTURE_H */
