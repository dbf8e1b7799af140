/*
 * pg/nontable/analyze.h - repeats an explicit ANALYZE on the other nodes.
 *
 * The transaction's writeset names the analyzed tables.  An applier only adds them to a queue in
 * shared memory, and a worker (bgworkers/analyzer.c) samples them after the commit.  Statistics
 * decide no result, so the queue may be lost in a restart.
 */
#ifndef MGREPL_NONTABLE_ANALYZE_H
#define MGREPL_NONTABLE_ANALYZE_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "core/buf.h"

typedef struct MgAnalysis
{
	uint32		database;		/* its number (pg/node/database_map.h) */
	Oid			relid;
	int			target;			/* default_statistics_target of the session */
	uint64		seqno;			/* it is due when this is committed ... */
	int64		not_before_us;	/* ... and mgrepl_now_us() has reached this */
} MgAnalysis;

extern Size mgrepl_analyze_shmem_size(void);
extern void mgrepl_analyze_shmem_init(void);

/* In a session: after VACUUM or ANALYZE has succeeded, and before the transaction commits. */
extern void mgrepl_analyze_note(const VacuumStmt *stmt);
extern void mgrepl_analyze_capture(void);

/* In an applier: for the content of MG_MESSAGE_ANALYZE, and when the transaction has its turn. */
extern void mgrepl_analyze_apply(mg_reader *r);
extern void mgrepl_analyze_at_turn(uint64 seqno);

/* The queue holds a table once.  Returns false if it is full. */
extern bool mgrepl_analyze_enqueue(const MgAnalysis *analysis);
extern bool mgrepl_analyze_is_queued(void);

/* Finds a database with an entry that is due: the first after *database, in cyclic order. */
extern bool mgrepl_analyze_next_database(uint32 *database);

/* Removes an entry of this database that is due.  Returns false if there is none. */
extern bool mgrepl_analyze_dequeue(uint32 database, MgAnalysis *analysis);

#endif							/* MGREPL_NONTABLE_ANALYZE_H */
