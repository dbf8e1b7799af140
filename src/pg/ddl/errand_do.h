/*
 * pg/ddl/errand_do.h - a node does what another node has asked it to do between two steps
 * (errand.h).
 */
#ifndef MGREPL_DDL_ERRAND_DO_H
#define MGREPL_DDL_ERRAND_DO_H

#include "postgres.h"

#include "core/buf.h"
#include "pg/submit/ask.h"
#include "pg/util/work_pool.h"

/*
 * In the notifier: starts a worker that answers the question, or stops it for MG_QUESTION_OVER.
 * Returns false if there is nothing to do.  If no worker is available, or a conflicting statement
 * cancels it (pg/conflict/bfabort.h), the other node asks again.
 */
extern bool mgrepl_errand_start(mg_reader *asked, MgQuestionKind kind, uint64 number);

extern PGDLLEXPORT void mgrepl_errand_main(const MgWork *work);

#endif							/* MGREPL_DDL_ERRAND_DO_H */
