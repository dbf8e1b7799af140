/*
 * pg/ddl/unlogged_evidence.h - asks the other members what they have in an unlogged relation.
 *
 * A member that reports nothing has closed the relation (pg/catalog/unlogged_gate.h), so its answer
 * stays true.  For a sequence, "nothing" means no position beyond that of the node that asks.
 */
#ifndef MGREPL_DDL_UNLOGGED_EVIDENCE_H
#define MGREPL_DDL_UNLOGGED_EVIDENCE_H

#include "postgres.h"

#include "core/buf.h"
#include "pg/util/work_pool.h"

typedef enum MgOthersHave
{
	MG_OTHERS_UNKNOWN = 0,		/* a member of the view has not answered, or could not tell */
	MG_OTHERS_HAVE_NOTHING,		/* all of them have said so */
	MG_OTHERS_HAVE_MORE			/* one has rows, or a further position */
} MgOthersHave;

/*
 * Asks the data members of the current view, and waits up to ten seconds.  The transaction must not
 * have changed anything.
 */
extern MgOthersHave mgrepl_unlogged_ask_others(Oid relid);

/* In the notifier, with the content of MG_QUESTION_UNLOGGED: starts the worker that answers. */
extern void mgrepl_unlogged_start_answer(mg_reader *question, uint64 number);

extern PGDLLEXPORT void mgrepl_unlogged_answer_main(const MgWork *work);

#endif							/* MGREPL_DDL_UNLOGGED_EVIDENCE_H */
