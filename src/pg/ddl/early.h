/*
 * pg/ddl/early.h - decides when other nodes start DDL before its COMMIT (decision 0171).
 *
 * The statements become pieces of an open draft (pg/capture/stream.h).  Their trial still takes
 * place at COMMIT, and continues after those pieces.
 */
#ifndef MGREPL_DDL_EARLY_H
#define MGREPL_DDL_EARLY_H

#include "postgres.h"

#include "utils/relcache.h"

#include "pg/ddl/call.h"
#include "pg/ddl/plan/plan.h"

/* May other nodes run this replicated statement before its transaction has ended? */
extern bool mgrepl_ddl_may_go_early(const DdlCall *call, const DdlPlan *plan);

/*
 * Call when a statement that other nodes run as well begins to scan this table.  Sends the
 * statement if it has much to scan.
 */
extern void mgrepl_ddl_early_note_scan(Relation rel);

/* Call after each replicated statement.  Sends the statements of a long migration. */
extern void mgrepl_ddl_early_note_end(void);

#endif							/* MGREPL_DDL_EARLY_H */
