/*
 * pg/admin/facts.h - what each node says of itself when one of them asks: versions,
 * settings, roles, its clock, room on its disk.  mgrepl.drift shows what differs.
 */
#ifndef MGREPL_FACTS_H
#define MGREPL_FACTS_H

#include "postgres.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "datatype/timestamp.h"

/* In the notifier, in a transaction: answers that question; the reader is at its content. */
extern void mgrepl_facts_answer(mg_reader *question, uint64 number);

/* Each is an MgVisitor (pg/util/visit.h). */
extern PGDLLEXPORT void mgrepl_facts_of_this_database(void);
extern PGDLLEXPORT void mgrepl_facts_of_zones(void);

#endif							/* MGREPL_FACTS_H */
