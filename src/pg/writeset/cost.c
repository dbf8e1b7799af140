/*
 * pg/writeset/cost.c - see cost.h.
 *
 * An applier makes the same changes to the same indexes, so the origin's own effort is the best
 * estimate.  It is measured as CPU time and disk reads.  Elapsed time would include the waits for
 * locks and for a CPU, so an overloaded node would pre-apply everything and increase its load.
 */
#include "postgres.h"

#include <sys/resource.h>

#include "access/xact.h"
#include "storage/bufmgr.h"
#include "storage/proc.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "pg/util/clock.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/cost.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

#define US_PER_MS			INT64CONST(1000)

/* Smaller transactions save the system calls.  If their rows are wide, elapsed time is used. */
#define MEASURED_ROWS		16
#define WIDE_BYTES			32768

#define READ_US				64	/* for each 512 bytes; a page takes 1 ms on a network volume */
#define EVENT_US			10	/* at least, because an applier looks up each row separately */
#define BYTES_PER_US		50
#define SCAN_US				20	/* for each page that is searched for a row */
#define SCANS_MAX			16	/* an applier then finds all rows in one pass */

#define ROWS_SLOWDOWN		10	/* in the limit, for the rows beside the statements */
#define LIMIT_MIN_MS		1000	/* a new applier has to fill its caches first */

static int64
used_us(void)
{
	struct rusage usage = {0};

	(void) getrusage(RUSAGE_SELF, &usage);
	return (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * USECS_PER_SEC +
		usage.ru_utime.tv_usec + usage.ru_stime.tv_usec + (int64) usage.ru_inblock * READ_US;
}

void
mgrepl_cost_note_rows(Relation rel, int n)
{
	MgXactState *xact = mgrepl_xact();

	if (mgrepl_is_applier || !RelationIsPermanent(rel) || xact->rows_written >= 2 * MEASURED_ROWS)
		return;
	if (xact->rows_written == 0)
		xact->first_write_us = mgrepl_now_us();
	if (xact->rows_written < MEASURED_ROWS && xact->rows_written + n >= MEASURED_ROWS)
		xact->used_before_us = used_us();
	xact->rows_written += n;
}

void
mgrepl_cost_note_search(Relation rel)
{
	MgXactState *xact = mgrepl_xact();
	int64		scan_us;

	if (xact->searched_table != RelationGetRelid(rel))
		xact->searches = 0;
	xact->searched_table = RelationGetRelid(rel);
	if (xact->searches == SCANS_MAX)
		return;
	xact->searches++;
	scan_us = (int64) RelationGetNumberOfBlocks(rel) * SCAN_US;

	/* An index probably avoids the scan, so the writeset is pre-applied as a short one. */
	if (rel->rd_rel->relhasindex)
		xact->search_us = Max(xact->search_us, Min(scan_us, mgrepl_preapply_min_ms * US_PER_MS));
	else
		xact->search_us += scan_us;
}

void
mgrepl_cost_note_statement(void)
{
	mgrepl_xact()->timeouts_ms += StatementTimeout > 0 ? StatementTimeout : PG_INT32_MAX;
}

static uint64
writeset_bytes(void)
{
	return mgrepl_open.at.bytes + (uint64) mgrepl_open.at.n_keys * sizeof(mg_key);
}

/* Returns the origin's effort since its first write. */
static int64
effort_us(void)
{
	const MgXactState *xact = mgrepl_xact();
	int64		elapsed_us = xact->rows_written > 0 ? mgrepl_now_us() - xact->first_write_us : 0;
	int64		measured_us;

	if (xact->rows_written < 2 * MEASURED_ROWS && writeset_bytes() >= WIDE_BYTES)
		return elapsed_us;
	if (xact->rows_written < MEASURED_ROWS)
		return 0;
	if (elapsed_us < mgrepl_preapply_min_ms * US_PER_MS)
		return elapsed_us;
	measured_us = used_us() - xact->used_before_us;
	return Min(elapsed_us, measured_us);
}

static int64
rows_ms(void)
{
	int64		measured_us = effort_us();
	int64		least_us = (int64) mgrepl_open.at.n_events * EVENT_US +
		(int64) (writeset_bytes() / BYTES_PER_US);

	return (Max(measured_us, least_us) + mgrepl_xact()->search_us) / US_PER_MS;
}

uint32
mgrepl_cost_estimate(void)
{
	int64		cost_ms = rows_ms();

	/* Statements are tried anyway, and parallel workers can have done their work. */
	if (mgrepl_capture_has_statements())
	{
		int64		age_ms = TimestampDifferenceMilliseconds(GetCurrentTransactionStartTimestamp(),
															 GetCurrentTimestamp());

		cost_ms = Max(cost_ms, age_ms);
	}
	return (uint32) Min(Max(cost_ms, 1), PG_INT32_MAX);
}

/* Writesets without rows or statements are cheap, and some must consist of a single event. */
bool
mgrepl_cost_is_high(uint32 cost_ms)
{
	return writeset_bytes() > MG_LIMITS_DRAFT_BYTES ||
		(mgrepl_preapply_min_ms >= 0 && cost_ms >= (uint32) mgrepl_preapply_min_ms &&
		 (mgrepl_open.at.n_tables > 0 || mgrepl_capture_has_statements()));
}

uint32
mgrepl_cost_limit(void)
{
	int64		limit_ms = mgrepl_xact()->timeouts_ms;

	if (limit_ms == 0)
		return 0;
	if (mgrepl_open.at.n_tables > 0 || mgrepl_open.at.n_touched > 0)
		limit_ms += ROWS_SLOWDOWN * rows_ms();
	return limit_ms < PG_INT32_MAX ? (uint32) Max(limit_ms, LIMIT_MIN_MS) : 0;
}
