/*
 * pg/hooks/shmem_init.c - asks for the shared memory of a node and fills it, with the parts
 * of all modules.
 *
 * One allocation: MgShared, then the ring of submitted slots, what submissions have
 * seen (close together, because the provider looks at all of them), the slots.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"

#include "pg/admin/group_report.h"
#include "pg/admin/cancel.h"
#include "pg/admin/health.h"
#include "pg/backup/chain.h"
#include "pg/capture/common_extensions.h"
#include "pg/commit/group_commits.h"
#include "pg/commit/token.h"
#include "pg/commit/verify_file.h"
#include "pg/commit/verify_shared.h"
#include "pg/condition/store.h"
#include "pg/conflict/conflict_log.h"
#include "pg/cron/claim.h"
#include "pg/ddl/reconcile/entries.h"
#include "pg/followers/keeper.h"
#include "pg/followers/progress.h"
#include "pg/groups/groups.h"
#include "pg/groups/monitor/deadlock.h"
#include "pg/groups/monitor/group_conditions.h"
#include "pg/hooks/shmem_init.h"
#include "pg/identity/closed.h"
#include "pg/lock/open_writers.h"
#include "pg/node/batch_slots.h"
#include "pg/node/ahead.h"
#include "pg/node/counters.h"
#include "pg/node/database_map.h"
#include "pg/node/donor.h"
#include "pg/node/lock_slots.h"
#include "pg/node/group_members.h"
#include "pg/node/shmem.h"
#include "pg/node/survey.h"
#include "pg/node/transfer.h"
#include "pg/node/turn.h"
#include "pg/nontable/maintenance_queue.h"
#include "pg/nontable/sequence.h"
#include "pg/shortcut/recent_writes.h"
#include "pg/sst/own_fit.h"
#include "pg/submit/direct.h"
#include "pg/submit/guard.h"
#include "pg/submit/login.h"
#include "pg/submit/takeover.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/util/work_pool.h"
#include "pg/writeset/custom_settings.h"

#define TRANCHE "mgrepl"

static uint32
ring_capacity(void)
{
	uint32		cap = 1;

	while (cap < (uint32) MaxBackends + 1)
		cap <<= 1;
	return cap;
}

static Size
shared_size(void)
{
	Size		size = MAXALIGN(sizeof(MgShared));

	size = add_size(size, MAXALIGN(mul_size(ring_capacity(), sizeof(uint32))));
	size = add_size(size, MAXALIGN(mul_size(3 * MaxBackends, sizeof(pg_atomic_uint64))));
	size = add_size(size, mul_size(MaxBackends, MAXALIGN(sizeof(MgSlot))));
	return size;
}

static Size
recent_size(void)
{
	return mgrepl_gcache_mem_size_kb > 0 ? mg_recent_size((uint64) mgrepl_gcache_mem_size_kb * 1024) : 0;
}

void
mgrepl_shmem_request(void)
{
	RequestAddinShmemSpace(add_size(add_size(shared_size(), recent_size()), mgrepl_sequence_shmem_size()));
	RequestAddinShmemSpace(mgrepl_counters_shmem_size());
	RequestAddinShmemSpace(mgrepl_token_shmem_size());
	RequestAddinShmemSpace(mgrepl_group_commits_shmem_size());
	RequestAddinShmemSpace(mgrepl_budget_shmem_size());
	RequestAddinShmemSpace(mgrepl_deadlock_shmem_size());
	RequestAddinShmemSpace(mgrepl_groups_worker_shmem_size());
	RequestAddinShmemSpace(mgrepl_history_shmem_size());
	RequestAddinShmemSpace(mgrepl_checkpoint_shmem_size());
	mgrepl_conflict_shmem_request();
	RequestAddinShmemSpace(mgrepl_turn_shmem_size());
	RequestAddinShmemSpace(mgrepl_survey_shmem_size());
	RequestAddinShmemSpace(mgrepl_conditions_shmem_size());
	RequestAddinShmemSpace(mgrepl_chain_shmem_size());
	RequestAddinShmemSpace(mgrepl_health_shmem_size());
	RequestAddinShmemSpace(mgrepl_direct_shmem_size());
	RequestAddinShmemSpace(mgrepl_open_writers_shmem_size());
	RequestAddinShmemSpace(mgrepl_login_shmem_size());
	RequestAddinShmemSpace(mgrepl_recent_writes_shmem_size());
	RequestAddinShmemSpace(mgrepl_fit_shmem_size());
	RequestAddinShmemSpace(mgrepl_cancel_shmem_size());
	RequestAddinShmemSpace(mgrepl_cron_shmem_size());
	RequestAddinShmemSpace(mgrepl_entries_shmem_size());
	RequestAddinShmemSpace(mgrepl_custom_settings_shmem_size());
	RequestAddinShmemSpace(mgrepl_database_map_shmem_size());
	RequestAddinShmemSpace(mgrepl_work_shmem_size());
	RequestAddinShmemSpace(mgrepl_lock_slots_shmem_size());
	RequestAddinShmemSpace(mgrepl_batch_slots_shmem_size());
	RequestAddinShmemSpace(mgrepl_guard_shmem_size());
	RequestAddinShmemSpace(mgrepl_takeover_shmem_size());
	RequestAddinShmemSpace(mgrepl_tasks_shmem_size());
	RequestAddinShmemSpace(mgrepl_common_extensions_shmem_size());
	RequestAddinShmemSpace(mgrepl_keeper_shmem_size());
	RequestAddinShmemSpace(mgrepl_progress_shmem_size());
	RequestNamedLWLockTranche(TRANCHE, 1);
	RequestAddinShmemSpace(mgrepl_verify_shmem_size());
	RequestAddinShmemSpace(mgrepl_group_conditions_shmem_size());
	RequestAddinShmemSpace(mgrepl_group_report_shmem_size());
	RequestAddinShmemSpace(mgrepl_group_members_shmem_size());
}

void
mgrepl_shmem_startup(void)
{
	bool		found;
	LWLockPadded *locks;

	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	mgrepl_shared = ShmemInitStruct("mgrepl", shared_size(), &found);
	if (!found)
	{
		MgShared   *s = mgrepl_shared;

		memset(s, 0, shared_size());
		locks = GetNamedLWLockTranche(TRANCHE);
		s->status_lock = &locks[0].lock;
		pg_atomic_init_u32(&s->database, MG_DATABASE_UNKNOWN);
		ConditionVariableInit(&s->database_there);
		s->provider_procno = -1;
		s->resolver_procno = -1;
		pg_atomic_init_u64(&s->missed_statements, 0);
		s->n_slots = MaxBackends;
		pg_atomic_init_u64(&s->link_refusal_log_us, 0);
		pg_atomic_init_u32(&s->links, 0);
		pg_atomic_init_u32(&s->group_prepares, 0);
		pg_atomic_init_u32(&s->parallel_prepares, 0);
		s->submit_cap = ring_capacity();
		SpinLockInit(&s->submit_mutex);
		SpinLockInit(&s->monitor.mutex);
		pg_atomic_init_u32(&s->node_state, MG_NODE_OPEN);
		pg_atomic_init_u32(&s->clustered, MG_CLUSTERED_UNKNOWN);
		pg_atomic_init_u32(&s->temporary_functions, 0);
		pg_atomic_init_u32(&s->database_work, 0);
		pg_atomic_init_u32(&s->admission_changed, 0);
		pg_atomic_init_u32(&s->encrypted, 0);
		pg_atomic_init_u32(&s->origin_id, 0);
		pg_atomic_init_u32(&s->guarded_origin, 0);
		pg_atomic_init_u64(&s->guarded_below, 0);
		pg_atomic_init_u32(&s->initialized, 0);
		pg_atomic_init_u64(&s->apply_failed, 0);
		pg_atomic_init_u32(&s->halted, 0);
		pg_atomic_init_u32(&s->own_sequences, 0);
		pg_atomic_init_u32(&s->apply_given_up, 0);
		pg_atomic_init_u64(&s->apply_stuck, 0);
		pg_atomic_init_u32(&s->apply_stuck_why, 0);
		pg_atomic_init_u64(&s->apply_hindered, 0);
		pg_atomic_init_u64(&s->stands_still_at, 0);
		pg_atomic_init_u64(&s->long_apply_at, 0);
		pg_atomic_init_u32(&s->apply_stalled, 0);
		pg_atomic_init_u64(&s->out_of_memory_us, 0);
		pg_atomic_init_u64(&s->state_holds_until, 0);
		pg_atomic_init_u32(&s->apply_worked, 0);
		pg_atomic_init_u32(&s->apply_samples, 0);
		pg_atomic_init_u64(&s->space_limit[0], MG_SPACE_ANY);
		pg_atomic_init_u64(&s->space_limit[1], MG_SPACE_ANY);
		pg_atomic_init_u64(&s->space_claimed, 0);
		pg_atomic_init_u64(&s->next_trx_id, 1);
		pg_atomic_init_u32(&s->lives_ended, 0);
		pg_atomic_init_u32(&s->orphans_in_flight, 0);
		pg_atomic_init_u64(&s->orphans_upto, 0);
		pg_atomic_init_u64(&s->clears_for, 0);
		pg_atomic_init_u64(&s->clears_until, 0);
		pg_atomic_init_u64(&s->statement_at, 0);
		pg_atomic_init_u64(&s->definitions_at, 0);
		pg_atomic_init_u64(&s->roles_at, 0);
		pg_atomic_init_u64(&s->committed_told, 0);
		for (int i = 0; i < MG_REACHED_COUNT; i++)
		{
			pg_atomic_init_u64(&s->reached[i], 0);
			pg_atomic_init_u32(&s->n_waiters[i], 0);
		}
		pg_atomic_init_u64(&s->reads.tickets, 0);
		pg_atomic_init_u32(&s->reads.wants_lease, 0);
		pg_atomic_init_u64(&s->reads.index, 0);
		pg_atomic_init_u64(&s->reads.lease_index, 0);
		pg_atomic_init_u64(&s->reads.lease_until, 0);
		pg_atomic_init_u32(&s->command.stage, 0);
		for (int i = 0; i < MGREPL_AHEAD_MAX; i++)
		{
			pg_atomic_init_u32(&s->ahead[i].stage, MG_AHEAD_NONE);
			pg_atomic_init_u32(&s->ahead[i].pid, 0);
			pg_atomic_init_u64(&s->ahead[i].base, 0);
			pg_atomic_init_u64(&s->ahead[i].open_bytes, 0);
			pg_atomic_init_u32(&s->ahead[i].is_early, 0);
			pg_atomic_init_u32(&s->ahead[i].meets_prepared, 0);
			pg_atomic_init_u32(&s->ahead[i].vote, MG_TRIAL_BUSY);
			s->ahead[i].procno = -1;
		}
		pg_atomic_init_u32(&s->some_yield, 0);
		pg_atomic_init_u32(&s->streams_changed, 0);
		pg_atomic_init_u32(&s->some_release, 0);
		pg_atomic_init_u64(&s->confirmed_overdue, 0);
		pg_atomic_init_u64(&s->confirmed_last, 0);
		pg_atomic_init_u64(&s->confirmed_stands, 0);
		pg_atomic_init_u64(&s->confirmed_stored, 0);
		mgrepl_transfer_init(&s->transfer);
		mgrepl_donor_shmem_init();
		SpinLockInit(&s->notices.mutex);
		s->notices.procno = -1;
		pg_atomic_init_u32(&s->reservations.n, 0);
		ConditionVariableInit(&s->reservations.changed);
		SpinLockInit(&s->inquiry.mutex);
		SpinLockInit(&s->given_up.mutex);
		mg_monitor_init(&s->monitor.ring);
		for (int i = 0; i < MGREPL_APPLIERS_MAX; i++)
		{
			pg_atomic_init_u32(&s->monitor.appliers[i].blocked, 0);
			pg_atomic_init_u64(&s->monitor.appliers[i].meets_prepared, 0);
			pg_atomic_init_u64(&s->monitor.appliers[i].readers.waited_us, 0);
			pg_atomic_init_u64(&s->monitor.appliers[i].readers.exporter, 0);
		}
		for (int i = 0; i < MGREPL_COUNTERS_MAX; i++)
		{
			pg_atomic_init_u64(&s->counters[i], 0);
			pg_atomic_init_u64(&s->counters_then[i], 0);
		}
		pg_atomic_init_u64(&s->counters_reset_at, 0);
		for (uint32 i = 0; i < s->n_slots; i++)
		{
			MgSlot	   *slot = mgrepl_slot(i);

			pg_atomic_init_u64(mgrepl_seen_word(i), UINT64_MAX);
			pg_atomic_init_u64(mgrepl_seen_word(s->n_slots + i), UINT64_MAX);
			pg_atomic_init_u64(&slot->serializable, 0);
			pg_atomic_init_u32(&slot->state, MG_TRX_EXECUTING);
			pg_atomic_init_u64(&slot->doomed, 0);
			pg_atomic_init_u64(&slot->doomed_by, 0);
			pg_atomic_init_u64(&slot->doomed_at, 0);
			pg_atomic_init_u64(&slot->yields, 0);
			pg_atomic_init_u64(&slot->stream_id, 0);
			pg_atomic_init_u64(&slot->stream_bytes, 0);
			pg_atomic_init_u64(&slot->reserved_at, 0);
			pg_atomic_init_u32(&slot->keeps_keys, MG_KEEPS_ALL);
			pg_atomic_init_u64(&slot->waited_in_vain, 0);
			pg_atomic_init_u64(mgrepl_waits_until(i), 0);
			pg_atomic_init_u64(&slot->waits_reserved, 0);
			pg_atomic_init_u64(&slot->blocked_since_us, 0);
		}
	}
	mgrepl_counters_shmem_init();
	mgrepl_verify_shmem_init();
	if (!found)
		mgrepl_verify_file_load();
	mgrepl_group_conditions_shmem_init();
	mgrepl_group_report_shmem_init();
	mgrepl_group_members_shmem_init();
	mgrepl_database_map_shmem_init();
	mgrepl_sequence_shmem_init();
	mgrepl_work_shmem_init();
	mgrepl_token_shmem_init();
	mgrepl_group_commits_shmem_init();
	mgrepl_budget_shmem_init();
	mgrepl_deadlock_shmem_init();
	mgrepl_groups_worker_shmem_init();
	mgrepl_history_shmem_init();
	mgrepl_checkpoint_shmem_init();
	mgrepl_conflict_shmem_init();
	mgrepl_turn_shmem_init();
	mgrepl_survey_shmem_init();
	mgrepl_conditions_shmem_init();
	mgrepl_closed_at_start();
	mgrepl_chain_shmem_init();
	mgrepl_health_shmem_init();
	mgrepl_direct_shmem_init();
	mgrepl_open_writers_shmem_init();
	mgrepl_login_shmem_init();
	mgrepl_recent_writes_shmem_init();
	mgrepl_fit_shmem_init();
	mgrepl_cancel_shmem_init();
	mgrepl_cron_shmem_init();
	mgrepl_entries_shmem_init();
	mgrepl_custom_settings_shmem_init();
	mgrepl_tasks_shmem_init();
	mgrepl_common_extensions_shmem_init();
	mgrepl_lock_slots_shmem_init();
	mgrepl_batch_slots_shmem_init();
	mgrepl_guard_shmem_init();
	mgrepl_takeover_shmem_init();
	mgrepl_keeper_shmem_init();
	mgrepl_progress_shmem_init();
	if (recent_size() > 0)
	{
		mgrepl_recent = ShmemInitStruct("mgrepl recent", recent_size(), &found);
		if (!found)
		{
			memset(mgrepl_recent, 0, recent_size());
			(void) mg_recent_init(mgrepl_recent, (uint64) mgrepl_gcache_mem_size_kb * 1024);
		}
	}
	LWLockRelease(AddinShmemInitLock);
	mgrepl_waits_init();
}
