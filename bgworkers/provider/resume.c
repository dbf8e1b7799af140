/*
 * bgworkers/provider/resume.c - see resume.h.
 *
 * The command does not set mgrepl_me.asked while it runs.  Its joins therefore count as automatic,
 * so a node with transactions that the founder lacks keeps and reports them.
 */
#include "bgworkers/provider/resume.h"

#include "bgworkers/provider/causes.h"
#include "bgworkers/provider/duplicate.h"
#include "bgworkers/provider/provider_int.h"
#include "pg/identity/awaited.h"
#include "pg/identity/last_view.h"
#include "pg/isolation/isolation.h"
#include "pg/node/order.h"
#include "pg/node/survey.h"
#include "pg/storage/flag_file.h"
#include "pg/storage/gaps.h"
#include "pg/util/guc.h"

#define STAGE_ASKED 1

static struct
{
	int64		tick_at;
	uint64		saved_view;		/* the ID of the last view that was saved */
	bool		is_calling;		/* for a session of this node */
	uint64		survey;			/* the request that the last check answers */
	bool		has_caught_up;	/* in this process, so the gaps are closed */
}			state;

static MgMembership
membership(void)
{
	const mg_node *node = mgrepl_me.node;

	return (MgMembership) {
		.branch = mg_node_branch(node),
		.view = mg_node_view(node),
		.is_member = mg_node_self(node) != 0,
		.is_joining = mg_state_is_joining(mg_node_get_state(node)),
		.is_synced = mg_state_is_synced(mg_node_get_state(node))
	};
}

static void
answer(bool ok, const char *message, const char *hint)
{
	state.is_calling = false;
	mgrepl_me.asked = true;
	mgrepl_provider_answer(ok, message, hint);
}

/* Returns why this node may not ask the others, or NULL. */
static const char *
own_obstacle(const char **hint)
{
	*hint = "";
	if (!mg_uuid_is_zero(&mgrepl_me.position.uuid))
		return mgrepl_duplicate_reason();
	*hint = "Call mgrepl.resume() on a former member.";
	return "the data of this server belongs to no cluster";
}

static void
begin_call(void)
{
	const char *hint;
	const char *obstacle = own_obstacle(&hint);

	if (obstacle != NULL)
		answer(false, obstacle, hint);
	else
	{
		state.is_calling = true;
		mgrepl_last_view_read(&mgrepl_me.position.uuid, &mgrepl_me.resume.voters);
		mgrepl_provider_add_setting_to_seeds();
		mg_resume_begin(&mgrepl_me.resume, mgrepl_me.node, mgrepl_me.seeds);
		mgrepl_me.resume.accepts_loss = mgrepl_shared->command.argument[0] != '\0';
	}
}

/* A call replaces a check in progress.  The request then remains, so the check begins again. */
static void
begin_check_if_requested(void)
{
	const mg_other_branch *other = mg_node_other_branch(mgrepl_me.node);
	char		requested[MG_ADDRESS_BYTES_MAX];
	char		setting[sizeof(mgrepl_me.seeds) / 2];
	char	   *addresses;
	const char *hint;
	const char *obstacle;

	state.survey = mgrepl_survey_request(requested);
	if (state.survey == 0)
		return;
	obstacle = own_obstacle(&hint);
	if (obstacle != NULL)
	{
		mgrepl_survey_refuse(state.survey, obstacle, hint);
		return;
	}
	mgrepl_last_view_read(&mgrepl_me.position.uuid, &mgrepl_me.resume.voters);
	mgrepl_provider_addresses_of(mgrepl_cluster_address, setting, sizeof(setting));
	addresses = psprintf("%s,%s,%s,%s", requested, other != NULL ? other->address : "", setting,
						 mgrepl_me.seeds);
	mg_resume_begin_check(&mgrepl_me.resume, mgrepl_me.node, addresses);
	mgrepl_me.resume.accepts_loss = true;	/* the survey reports whether that is needed */
	pfree(addresses);
}

/* Makes the node ask for admission there too, even after a restart. */
static void
rejoin_at(const char *address)
{
	if (!mgrepl_provider_lists_address(mgrepl_me.seeds, address))
	{
		if (mgrepl_me.seeds[0] != '\0')
			strlcat(mgrepl_me.seeds, ",", sizeof(mgrepl_me.seeds));
		strlcat(mgrepl_me.seeds, address, sizeof(mgrepl_me.seeds));
		mgrepl_provider_write_seeds();
	}
	if (mgrepl_provider_is_out())
		mgrepl_me.rejoin_at = mgrepl_me.now;
}

static void
end_call(const mg_resume *r)
{
	char		message[2 * MG_REASON_BYTES_MAX];

	if (r->result == MG_RESUME_RUNNING)
		rejoin_at(r->address);
	snprintf(message, sizeof(message), "could not resume the cluster: %s", r->problem);
	if (r->result == MG_RESUME_REFUSED)
		answer(false, message, r->hint);
	else if (r->may_lose)
		answer(true, "", "the cluster has resumed without a majority of its writeset logs, so "
			   "acknowledged commits may be lost");
	else
		answer(true, "", "");
}

static void
describe(mg_resume_report *own)
{
	mg_replica_describe(&mgrepl_me.replica, mgrepl_order_committed(), mgrepl_me.data_epoch, own);
	if (mg_log_damaged(mgrepl_me.log) || mgrepl_gap_exists(MG_GAP_LOG))
		own->flags &= ~MG_RESUME_HAS_LOG;
	if (mgrepl_gap_exists(MG_GAP_BACKUP))
		own->flags |= MG_RESUME_RESTORED;
	else if (!mgrepl_gap_exists(MG_GAP_CRASH))
		own->flags |= MG_RESUME_COMPLETE;
	if (mgrepl_me.put_back)
		own->flags |= MG_RESUME_UNDONE;
	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0)
		own->flags |= MG_RESUME_DIFFERS;
	else if (!mgrepl_provider_ring_is_drained() || mgrepl_me.ordered_at != 0 || mgrepl_me.asked ||
			 mgrepl_provider_shutdown_asked)
		own->flags |= MG_RESUME_BUSY;
}

static void
follow(const char *address, const mg_view *voters)
{
	/*
	 * Follow even if the voters could not be saved, or one bad disk would prevent the resume.  The
	 * founder has saved them.  This node can then commit alone only if its view shrinks to itself.
	 */
	(void) mgrepl_awaited_begin(membership(), voters);
	ereport(LOG, (errmsg("mgrepl: resuming the cluster from the node at %s", address)));
	mgrepl_me.evicted = true;	/* the join needs a new core */
	rejoin_at(address);
	mgrepl_me.follows_founder = true;
	mgrepl_provider_join(address);
	mgrepl_me.follows_founder = false;
}

static void
found(const mg_view *voters)
{
	if (!mgrepl_awaited_begin(membership(), voters))
		return;
	ereport(LOG, (errmsg("mgrepl: resuming the cluster from this node, the most advanced voter")));
	mgrepl_me.evicted = true;	/* the bootstrap needs a new core */
	mgrepl_provider_bootstrap(true, true);
	mgrepl_awaited_tend(membership());
}

static void
tick(mg_resume *r)
{
	mg_input	in = mgrepl_provider_input(MG_IN_DIRECT);
	mg_buf		message = {0};
	mg_resume_report own;
	mg_resume_step step;
	bool		is_checking = r->request.is_check;

	describe(&own);
	step = mg_resume_tick(r, &own, mgrepl_me.now);
	if (is_checking && r->result != MG_RESUME_PENDING)
		mgrepl_survey_publish(state.survey, r, mgrepl_provider_containing_branch());
	if (step == MG_RESUME_FOLLOW)
		follow(r->address, &r->voters);
	else if (step == MG_RESUME_FOUND)
		found(&r->voters);
	while ((in.text = mg_resume_next_message(r, &message)) != NULL)
	{
		in.bytes = message.data;
		in.len = message.len;
		mgrepl_provider_step(&in);
	}
	mg_buf_free(&message);
	mgrepl_me.replica.again = true;
	if (state.is_calling && r->result != MG_RESUME_PENDING)
		end_call(r);
}

static bool
is_asked(MgCommandKind kind)
{
	if (pg_atomic_read_u32(&mgrepl_shared->command.stage) != STAGE_ASKED)
		return false;
	pg_read_barrier();
	return mgrepl_shared->command.kind == kind;
}

/* A forced bootstrap continues without the other voters.  A resumed cluster only stops waiting. */
static void
take_forced_bootstrap(void)
{
	if (!mgrepl_me.asked && is_asked(MG_COMMAND_BOOTSTRAP) &&
		mgrepl_shared->command.argument[0] != '\0' && mgrepl_awaited_give_up(membership()))
		answer(true, "", "this node no longer waits for the other voters, so its commits are on "
			   "a minority of the former disks");
}

/* A replacement log looks like any other once it has entries, so the loss is noted beforehand. */
static void
load_state(void)
{
	mgrepl_last_view_read(&mgrepl_me.position.uuid, &mgrepl_me.resume.voters);
	mgrepl_awaited_load();
	if (mg_log_last(mgrepl_me.log) == 0 && !mg_uuid_is_zero(&mgrepl_me.position.uuid))
		mgrepl_gap_set(MG_GAP_LOG, true);
}

/* Every commit that this node acknowledged before its start precedes its present view. */
static void
close_gaps(const mg_view *view)
{
	if (state.has_caught_up || !mg_state_is_synced(mg_node_get_state(mgrepl_me.node)) ||
		mgrepl_order_committed() < view->id)
		return;
	state.has_caught_up = true;
	for (MgGap gap = 0; gap < MG_GAP_COUNT; gap++)
		mgrepl_gap_set(gap, false);
}

void
mgrepl_provider_tend_resume(void)
{
	mg_resume  *r = &mgrepl_me.resume;
	const mg_view *view = mg_node_view(mgrepl_me.node);

	if (state.tick_at == 0)
		load_state();
	if (view->id != state.saved_view && mg_state_is_synced(mg_node_get_state(mgrepl_me.node)))
	{
		state.saved_view = view->id;
		r->voters = *view;
		mgrepl_last_view_write(view);
		mgrepl_flag_file_set(mgrepl_gcache_dir, LEFT_FILE, false);
		mgrepl_isolation_note_member();
	}
	close_gaps(view);
	mgrepl_awaited_tend(membership());
	take_forced_bootstrap();
	if (mgrepl_me.now < state.tick_at)
		return;
	state.tick_at = mgrepl_me.now + MG_RESUME_TICK_US;
	if (!is_asked(MG_COMMAND_RESUME))
	{
		state.is_calling = false;
		if (!r->request.is_check || mgrepl_duplicate_reason() != NULL)
		{
			mg_resume_cancel(r);
			begin_check_if_requested();
		}
	}
	else if (!state.is_calling)
		begin_call();

	/* A known copy must not answer in place of its original. */
	if (r->n_nodes > 0 && (state.is_calling || mgrepl_duplicate_reason() == NULL))
		tick(r);
}
