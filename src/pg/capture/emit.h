/*
 * pg/capture/emit.h - reads the captured events of the open writeset, and writes them as they are
 * sent.
 */
#ifndef MGREPL_CAPTURE_EMIT_H
#define MGREPL_CAPTURE_EMIT_H

#include "postgres.h"

#include "utils/hsearch.h"

#include "pg/capture/sink.h"
#include "pg/writeset/open_writeset.h"

/* How a range of captured events is sent.  Its memory is in mgrepl_writeset_cxt. */
typedef struct MgEmitPlan
{
	MgPosition	from;
	uint64		end;			/* counted as MgPosition.bytes */
	MgEventCount count;			/* of the events as they are sent */
	HTAB	   *versions;		/* the row versions that the range replaces; NULL: none are own */
	bool		has_chains;		/* it has also made one of them */
	uint32		pass;			/* counts the calls of mgrepl_emit_events() */
} MgEmitPlan;

/* Chains end with the range, so the caller must send a barrier between two ranges. */
extern MgEmitPlan mgrepl_emit_plan(const MgPosition *from, const MgPosition *to);
extern void mgrepl_emit_events(MgSink *sink, MgEmitPlan *plan);
extern void mgrepl_emit_free(MgEmitPlan *plan);

/*
 * Returns true if other nodes may apply this range before COMMIT.  Earlier ranges must qualify.
 * *has_references says whether those have a row of a table with a foreign key, and is updated.
 */
extern bool mgrepl_emit_can_go_early(const MgPosition *from, const MgPosition *to,
									 bool *has_references);

/* Checks the deferrable unique constraints whose triggers have not fired.  Raises their errors. */
extern void mgrepl_capture_check_unchecked(void);

/* Calls visit() for each changed row version, until it returns false.  "table" counts from 0. */
typedef bool (*MgVisitRow) (void *arg, uint32 table, ItemPointerData *tid);
extern void mgrepl_capture_visit_rows(MgVisitRow visit, void *arg);

#endif							/* MGREPL_CAPTURE_EMIT_H */
