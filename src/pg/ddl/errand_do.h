/*
 * pg/ddl/errand_do.h - a node does what another node has asked it to do between two steps
 * (errand.h).
 */
#ifndef MGREPL_DDL_ERRAND_DO_H
#define MGREPL_DDL_ERRAND_DO_H

#include "postgres.h"

#include "core/buf.h"
#include "pg/ddl/concurrent/errand.h"
#include "pg/submit/ask.h"

/* Notifier: reads what is asked; false: there is nothing to do. */
extern bool mgrepl_errand_take(mg_reader *asked, MgQuestionKind kind, uint64 number,
							   MgErrand *errand);

/* In a process of its own, and not for MG_QUESTION_OVER: does it, and answers. */
extern void mgrepl_errand_do(MgErrand *errand);

#endif							/* MGREPL_DDL_ERRAND_DO_H */
