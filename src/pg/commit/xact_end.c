/*
 * pg/commit/xact_end.c - the one list of end-of-transaction callbacks.
 *
 * A module that keeps state for a transaction gets a row here.  The rows run in order, after the
 * transaction can no longer fail, so a callback must neither allocate memory nor raise an error.
 */
#include "postgres.h"

#include "pg/capture/capture.h"
#include "pg/capture/unsent_locks.h"
#include "pg/commit/mark.h"
#include "pg/commit/prepared.h"
#include "pg/commit/prepared_room.h"
#include "pg/commit/token.h"
#include "pg/commit/xact_end.h"
#include "pg/config/entries.h"
#include "pg/conflict/bfabort.h"
#include "pg/ddl/concurrent/errand.h"
#include "pg/ddl/plan/create_database.h"
#include "pg/ddl/plan/databases.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/locks.h"
#include "pg/lock/serializable.h"
#include "pg/node/database_map.h"
#include "pg/node/final_error.h"
#include "pg/node/upgrade.h"
#include "pg/nontable/sequence_floor.h"
#include "pg/patch/new_type.h"
#include "pg/sst/dump.h"
#include "pg/submit/reservation.h"
#include "pg/submit/retry.h"
#include "pg/submit/sync_wait.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/write_counts.h"

#define COMMIT_OR_ABORT (MG_XACT_COMMIT | MG_XACT_ABORT)
#define ANY_END			(COMMIT_OR_ABORT | MG_XACT_PREPARE)

typedef struct XactEndCallback
{
	int			when;			/* MgXactEnd bits */

	/* One of the two. */
	void		(*reset) (void);
	void		(*end) (bool succeeded);
} XactEndCallback;

static const XactEndCallback callbacks[] = {
	{ANY_END,.reset = mgrepl_final_error_forget},
	{COMMIT_OR_ABORT,.reset = mgrepl_reservation_release},
	{ANY_END,.reset = mgrepl_held_locks_release},
	{ANY_END,.reset = mgrepl_lock_end_notifying},
	{MG_XACT_ABORT,.reset = mgrepl_mark_forget},
	{MG_XACT_ABORT,.reset = mgrepl_errand_forget},
	{COMMIT_OR_ABORT,.end = mgrepl_dump_xact_end},
	{COMMIT_OR_ABORT,.end = mgrepl_database_xact_end},
	{ANY_END,.end = mgrepl_database_map_xact_end},
	{ANY_END,.reset = mgrepl_database_statement_end},
	{ANY_END,.reset = mgrepl_config_xact_end},
	{ANY_END,.end = mgrepl_new_type_end_transaction},
	{COMMIT_OR_ABORT,.end = mgrepl_retry_xact_end},
	{COMMIT_OR_ABORT,.end = mgrepl_upgrade_xact_end},
	{ANY_END,.reset = mgrepl_locks_forget},
	{ANY_END,.reset = mgrepl_unsent_forget},
	{COMMIT_OR_ABORT,.reset = mgrepl_serializable_forget},
	{COMMIT_OR_ABORT,.reset = mgrepl_prepared_forget},
	{ANY_END,.reset = mgrepl_prepared_room_release},
	{COMMIT_OR_ABORT,.reset = mgrepl_token_xact_end},
	{MG_XACT_COMMIT,.reset = mgrepl_sync_wait_follow_mode},
	{ANY_END,.reset = mgrepl_space_release},
	{ANY_END,.reset = mgrepl_capture_reset},
	{ANY_END,.reset = mgrepl_floor_reset},
	{ANY_END,.reset = mgrepl_write_counts_reset},
	{ANY_END,.end = mgrepl_bfabort_xact_end},
};

void
mgrepl_xact_end(MgXactEnd how)
{
	for (size_t i = 0; i < lengthof(callbacks); i++)
	{
		const XactEndCallback *callback = &callbacks[i];

		if ((callback->when & how) == 0)
			continue;
		if (callback->reset != NULL)
			callback->reset();
		else
			callback->end(how != MG_XACT_ABORT);
	}
}
