/*
 * pg/ddl/reconcile/refilled.h - a table that an applier has emptied and filled anew, and snapshots from before.
 *
 * Where the rows of ALTER TABLE or of an extension's script travel, an applier gives the table new files,
 * though the origin may have kept its own.  The old versions of the rows are gone then, and the new
 * ones are frozen.  A transaction with an older snapshot would read later commits, so it gets 40001.
 *
 * It also does after COPY FREEZE, whose rows it would see on the origin, but not on other nodes.
 *
 * READ COMMITTED is left alone.  Its statement may just have waited for the applier's lock, and its
 * client does not expect that error.
 */
#ifndef MGREPL_REFILLED_H
#define MGREPL_REFILLED_H

#include "postgres.h"
#include "nodes/parsenodes.h"
#include "utils/snapshot.h"

#include "core/buf.h"

/* Applier: this transaction throws the rows of the table away. */
extern void mgrepl_refilled_note(Oid relid);

/* Origin, before any COPY: captures MG_MESSAGE_FROZEN if the statement freezes replicated rows. */
extern void mgrepl_refilled_capture_frozen(const CopyStmt *stmt);

/* Applier: notes the table that the rest of this message names. */
extern void mgrepl_refilled_apply_frozen(mg_reader *message);

/* The table is locked, and is to be read with the transaction's snapshot.  ERROR 40001 if that is too old for it. */
extern void mgrepl_refilled_check(Oid relid, Snapshot snapshot);

#endif							/* MGREPL_REFILLED_H */
