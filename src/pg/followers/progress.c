/*
 * pg/followers/progress.c - see progress.h.
 *
 * Message: u8 MG_MESSAGE_SLOT, u64 slot, u64 confirmed, u64 bound, u32 member, u8 asks.  A member
 * asks after a restart and when its copy appears or disappears.  All others then send their state.
 */
#include "postgres.h"

#include "storage/shmem.h"

#include "core/wire.h"
#include "pg/condition/gate.h"
#include "pg/followers/progress.h"
#include "pg/followers/registry.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/submit/message.h"
#include "pg/writeset/message_kinds.h"

#define BODY_BYTES	(1 + 8 + 8 + 8 + 4 + 1)

/* Dropped slots and sync slots take room until the notifier's next round. */
#define TRACKED_MAX	(4 * MG_CLUSTER_SLOTS_MAX)

typedef struct Report
{
	uint32		member;
	uint64		bound;
	uint64		seqno;			/* of its message; appliers work in parallel */
} Report;

typedef struct Progress
{
	uint64		id;
	Oid			database;
	uint64		used_at;		/* a seqno; see mgrepl_progress_retain() */
	uint64		confirmed;
	uint64		announced;		/* the highest position in any message */
	uint64		bound;
	bool		must_ask;
	uint64		asked_at;		/* seqno of another member's last question */
	uint64		told_at;		/* seqno of this node's last message */
	Report		reports[MG_MEMBERS_MAX];
} Progress;

/* [lock: status_lock] */
typedef struct Shared
{
	/* These seqnos are all our own messages.  To announce their confirmation would never end. */
	uint64		quiet_after;
	uint64		quiet_until;
	int			n;
	Progress	slots[TRACKED_MAX];
} Shared;

static Shared *shared = NULL;
static uint8 sending[BODY_BYTES] = {MG_MESSAGE_SLOT};

Size
mgrepl_progress_shmem_size(void)
{
	return sizeof(Shared);
}

void
mgrepl_progress_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl slot progress", sizeof(Shared), &found);
	if (!found)
		memset(shared, 0, offsetof(Shared, slots));
}

/* Takes status_lock.  If the table is full, changes to the result are lost. */
static Progress *
lock_slot(uint64 id)
{
	static Progress overflow;
	uint64		next = mgrepl_order_committed() + 1;
	Progress   *slot;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < shared->n; i++)
		if (shared->slots[i].id == id)
			return &shared->slots[i];
	slot = shared->n < TRACKED_MAX ? &shared->slots[shared->n++] : &overflow;
	*slot = (Progress) {.id = id, .used_at = next, .bound = MG_NO_COPY, .must_ask = true};
	return slot;
}

static void
unlock(void)
{
	LWLockRelease(mgrepl_shared->status_lock);
}

uint64
mgrepl_progress_confirmed(uint64 id)
{
	uint64		confirmed = lock_slot(id)->confirmed;

	unlock();
	return confirmed;
}

void
mgrepl_progress_confirm(uint64 id, uint64 seqno)
{
	Progress   *slot = lock_slot(id);

	slot->confirmed = Max(slot->confirmed, seqno);
	unlock();
}

void
mgrepl_progress_note_copy(uint64 id, Oid database, uint64 bound)
{
	Progress   *slot = lock_slot(id);

	/* A bound that merely follows the consumer is no news. */
	slot->must_ask |= bound != slot->bound && Max(bound, slot->bound) > slot->confirmed;
	slot->bound = bound;
	slot->database = database;
	unlock();
}

void
mgrepl_progress_retain(const List *entries, uint64 seqno)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (int i = shared->n - 1; i >= 0; i--)
	{
		bool		is_needed = shared->slots[i].used_at > seqno;
		const ListCell *lc;

		foreach(lc, entries)
			is_needed |= ((const MgSlotEntry *) lfirst(lc))->id == shared->slots[i].id;
		if (!is_needed)
			shared->slots[i] = shared->slots[--shared->n];
	}
	unlock();
}

/* ---- the members' copies ---- */

static bool
is_synced_peer(const MgMemberInfo *member)
{
	return !member->self && member->synced && member->role == MG_ROLE_DATA;
}

static uint64
bound_of(const Progress *slot, uint32 member)
{
	if (member == mgrepl_shared->self_id)
		return slot->bound;
	for (int i = 0; i < MG_MEMBERS_MAX; i++)
		if (slot->reports[i].member == member)
			return slot->reports[i].bound;
	return MG_NO_COPY;
}

char *
mgrepl_progress_highest_bound(uint64 id, uint64 *bound)
{
	const Progress *slot = lock_slot(id);
	char	   *missing = NULL;

	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		const MgMemberInfo *member = &mgrepl_shared->members[i];
		uint64		own = is_synced_peer(member) ? bound_of(slot, member->id) : 0;

		if (own == MG_NO_COPY)
			missing = pstrdup(member->name);
		else
			*bound = Max(*bound, own);
	}
	unlock();
	return missing;
}

static int
count_usable(Oid database, uint32 member)
{
	int			n = 0;

	for (const Progress *slot = shared->slots; slot < shared->slots + shared->n; slot++)
		n += slot->database == database && bound_of(slot, member) <= slot->confirmed;
	return n;
}

/* A slot that no member can serve must not lock out the other consumers, or its own DROP. */
bool
mgrepl_progress_is_served_elsewhere(Oid database)
{
	bool		serves = mgrepl_node_serves();
	bool		elsewhere = false;
	int			usable_here;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	usable_here = count_usable(database, mgrepl_shared->self_id);
	for (int i = 0; i < shared->n; i++)
		elsewhere |= !serves && shared->slots[i].database == database;
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		elsewhere |= is_synced_peer(&mgrepl_shared->members[i]) &&
			count_usable(database, mgrepl_shared->members[i].id) > usable_here;
	unlock();
	return elsewhere;
}

/* ---- messages ---- */

/* Replaces the member's report, or else the oldest. */
static void
store_report(Progress *slot, const Report *report)
{
	Report	   *place = &slot->reports[0];

	for (int i = 1; i < MG_MEMBERS_MAX && place->member != report->member; i++)
		if (slot->reports[i].member == report->member || slot->reports[i].seqno < place->seqno)
			place = &slot->reports[i];
	if (place->seqno < report->seqno)
		*place = *report;
}

void
mgrepl_progress_apply(mg_reader *body, uint64 seqno)
{
	uint64		id = mg_read_u64(body);
	uint64		confirmed = mg_read_u64(body);
	uint64		bound = mg_read_u64(body);
	uint32		member = mg_read_u32(body);
	bool		asks = mg_read_u8(body) != 0;
	Progress   *slot;

	if (body->bad)
		return;
	slot = lock_slot(id);
	slot->used_at = Max(slot->used_at, seqno);
	slot->confirmed = Max(slot->confirmed, confirmed);
	slot->announced = Max(slot->announced, confirmed);
	store_report(slot, &(Report) {member, bound, seqno});
	if (asks)
		slot->asked_at = Max(slot->asked_at, seqno);
	if (asks || seqno != shared->quiet_until + 1)
		shared->quiet_after = seqno - 1;
	shared->quiet_until = seqno;
	unlock();
	if (asks)
		mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
}

static void
apply_own(uint64 seqno)
{
	mg_reader	body;

	mg_reader_init(&body, sending + 1, sizeof(sending) - 1);
	mgrepl_progress_apply(&body, seqno);
}

static bool
has_news(const Progress *slot)
{
	if (slot->must_ask || slot->asked_at > slot->told_at)
		return true;
	return slot->confirmed > slot->announced &&
		(slot->announced < shared->quiet_after || slot->confirmed > shared->quiet_until);
}

void
mgrepl_progress_announce(uint64 id)
{
	MgMessage	message = {
		.type = MG_EVENT_MESSAGE, .body = sending, .len = sizeof(sending), .at_turn = apply_own
	};
	Progress   *slot = lock_slot(id);
	bool		is_due = has_news(slot);
	uint64		bound = slot->bound;
	uint64		seqno;

	mg_store_u64(sending + 1, id);
	mg_store_u64(sending + 9, slot->confirmed);
	mg_store_u64(sending + 17, bound);
	mg_store_u32(sending + 25, mgrepl_shared->self_id);
	sending[29] = slot->must_ask;
	unlock();
	if (!is_due)
		return;
	seqno = mgrepl_commit_message(&message);
	slot = lock_slot(id);
	slot->told_at = Max(slot->told_at, seqno);
	slot->must_ask &= slot->bound != bound;
	unlock();
}
