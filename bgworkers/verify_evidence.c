/*
 * bgworkers/verify_evidence.c - see verify_evidence.h.
 *
 * Readable files do not prove a repair: VACUUM FULL with zero_damaged_pages leaves valid files that
 * lack rows.  So all findings but an I/O error last until the rows have been compared.
 */
#include "postgres.h"

#include "bgworkers/verify_evidence.h"
#include "pg/admin/health.h"
#include "pg/admin/verify_piece.h"
#include "pg/condition/store.h"
#include "pg/node/damage.h"
#include "pg/storage/history.h"
#include "pg/util/clock.h"
#include "pg/util/guc.h"

#define PAUSE_US		(2 * USECS_PER_SEC) /* doubles with each pass that settles nothing */
#define DOUBLINGS_MAX	11

static struct
{
	/* The current pass */
	int64		began_us;
	uint64		file_check;		/* the number of its request */
	uint64		damage_count;	/* at its start */
	bool		agrees;			/* all members have equal rows, where they can be compared */
	bool		has_gaps;		/* a table cannot be compared exactly */
	bool		is_partial;		/* a member or a table was left out this time */
	MgVerifyFinding difference; /* the first "rows differ" */

	int			futile_passes;
	int64		request_at_us;	/* no pass is requested for a retest before this time */
	bool		had_bad_pages;	/* at the last retest */
}			evidence;

/* An absent node may be the one with the right data. */
static bool
all_nodes_are_present(void)
{
	int			n;
	MgMemberHealth *rows = mgrepl_health_members(&n);
	bool		are_present = true;

	for (int i = 0; i < n; i++)
		are_present &= rows[i].absent_since == 0 || rows[i].member.role != MG_ROLE_DATA;
	pfree(rows);
	return are_present;
}

static int64
pause_us(void)
{
	return PAUSE_US << evidence.futile_passes;
}

void
mgrepl_evidence_begin_pass(bool requested, bool is_whole)
{
	mgrepl_history_begin_pass();
	evidence.began_us = mgrepl_now_us();
	evidence.damage_count = mgrepl_damage_count();
	evidence.file_check =
		mgrepl_damage_request_check(requested ? MG_CHECK_URGENT : MG_CHECK_BACKGROUND);
	evidence.agrees = true;
	evidence.has_gaps = false;
	evidence.is_partial = !is_whole;
	evidence.difference.result = MG_VERIFY_EQUAL;
}

void
mgrepl_evidence_add_table(const MgVerifyFinding *finding, bool was_skipped)
{
	evidence.is_partial |= !finding->everywhere;
	switch (finding->result)
	{
		case MG_VERIFY_EQUAL:
		case MG_VERIFY_RESULT_COUNT:
			break;
		case MG_VERIFY_NOT_COMPARED:
			evidence.has_gaps = true;
			evidence.is_partial |= !was_skipped;
			break;
		case MG_VERIFY_DEFINITION_DIFFERS:
		case MG_VERIFY_ROWS_MAY_DIFFER:
			evidence.has_gaps = true;
			break;
		case MG_VERIFY_ROWS_DIFFER:
			if (evidence.agrees)
				evidence.difference = *finding;
			evidence.agrees = false;
			break;
		case MG_VERIFY_DAMAGED:
			/* Without a table, this only lists the members that have a finding. */
			evidence.is_partial |= finding->name.table[0] != '\0';
			break;
	}
}

static void
report_difference(void)
{
	char	   *detail = psprintf("the rows of %s differ on %s",
								  mgrepl_verify_describe(&evidence.difference.name),
								  evidence.difference.nodes);

	(void) mgrepl_condition_raise(MG_COND_COPIES_DIFFER, (MgEvidence) {.detail = detail});
	pfree(detail);
}

/* The history comes first, so that the node never counts as independent in between. */
static void
clear_damage(uint64 count)
{
	mgrepl_history_note(MG_HISTORY_SHARED);
	(void) mgrepl_damage_clear(count);
}

static void
accept_agreement(void)
{
	(void) mgrepl_condition_clear(MG_COND_COPIES_DIFFER);
	if (mgrepl_is_damaged() && !evidence.has_gaps &&
		mgrepl_damage_check_is_done(evidence.file_check) &&
		mgrepl_damage_retest() != MG_RETEST_BAD_PAGES)
		clear_damage(evidence.damage_count);
	if (mgrepl_is_damaged() || mgrepl_damage_count() != evidence.damage_count ||
		mgrepl_condition_find(MG_COND_VOLUME_UNAVAILABLE, InvalidOid, NULL) ||
		!all_nodes_are_present())
		return;
	mgrepl_history_clear();
	evidence.futile_passes = 0;
}

void
mgrepl_evidence_end_pass(uint32 nodes, bool has_leaver)
{
	int64		now = mgrepl_now_us();

	evidence.futile_passes = Min(evidence.futile_passes + 1, DOUBLINGS_MAX);
	if (has_leaver)
		(void) mgrepl_condition_clear(MG_COND_COPIES_DIFFER);
	else if (!evidence.agrees)
		report_difference();
	else if (!evidence.is_partial && nodes >= 2)
		accept_agreement();

	/* A requested pass runs at full speed, so the pause after it must keep mgrepl.verify_rate. */
	evidence.request_at_us = !mgrepl_is_damaged() ? 0 :
		now + Max(pause_us(), (now - evidence.began_us) * 100 / mgrepl_verify_rate);
}

int64
mgrepl_evidence_pass_delay_us(void)
{
	return mgrepl_history_is_empty() || !all_nodes_are_present() ? PG_INT64_MAX : pause_us();
}

static bool
is_pass_requested(void)
{
	return pg_atomic_read_u64(&mgrepl_verify_shared->requested) >
		pg_atomic_read_u64(&mgrepl_verify_shared->served);
}

bool
mgrepl_evidence_retest_damage(void)
{
	uint64		count = mgrepl_damage_count();
	MgRetest	result;
	bool		is_due;

	/* A node that has left needs its finding for the rebuild. */
	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0)
		return false;
	result = mgrepl_damage_retest();
	is_due = evidence.had_bad_pages || mgrepl_now_us() >= evidence.request_at_us;
	evidence.had_bad_pages = result == MG_RETEST_BAD_PAGES;
	if (result == MG_RETEST_INTACT)
	{
		clear_damage(count);
		(void) mgrepl_damage_request_check(MG_CHECK_BACKGROUND);
		return false;
	}
	if (result == MG_RETEST_COMPARE && is_due && !is_pass_requested())
		(void) pg_atomic_fetch_add_u64(&mgrepl_verify_shared->requested, 1);
	return !is_pass_requested() && !mgrepl_damage_may_pass() &&
		!mgrepl_condition_find(MG_COND_COPIES_DIFFER, InvalidOid, NULL);
}
