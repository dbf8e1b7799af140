/*
 * pg/ddl/reconcile/pending.h - replicated DDL and the changes of a rolling upgrade.
 *
 * A table with a pending column (pg/catalog/local_objects.h) has another shape on other nodes, so
 * most replicated DDL that uses it would have another result there.  The origin and a trial refuse
 * such a statement.  An applier that must apply it drops the pending columns, which hold no data.
 *
 * A change that all members have made is adopted: a writeset removes its entries at one seqno.  A
 * node that was absent makes the change then.
 */
#ifndef MGREPL_DDL_RECONCILE_PENDING_H
#define MGREPL_DDL_RECONCILE_PENDING_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/pg_list.h"

#include "core/buf.h"
#include "pg/ddl/reconcile/remedy.h"

/* Before a replicated statement: the tables (OIDs) that it must not use. */
extern List *mgrepl_pending_tables(Node *parsetree);

/* After it, even if it has failed: has its transaction locked one of them?  Cannot fail. */
extern bool mgrepl_pending_is_used(const List *tables);

/* Raises the error for the table that the last call has found. */
extern void mgrepl_pending_refuse(void);

/* Before a relation is dropped: raises that error if a pending column would lose its record. */
extern void mgrepl_pending_check_drop(Oid relid);

/* Remedy: drops the pending columns of that table.  In a trial it raises that error instead. */
extern bool mgrepl_pending_drop(MgFailure *failure);

/* Applier: reads an MG_MESSAGE_ADOPT after its kind.  No table may be open. */
extern void mgrepl_pending_adopt(mg_reader *r);

/* Is that function making a change that this node has missed?  Safe in a signal handler. */
extern bool mgrepl_pending_is_repeating(void);

#endif							/* MGREPL_DDL_RECONCILE_PENDING_H */
