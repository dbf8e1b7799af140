/*
 * pg/submit/message.c - see message.h.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "core/wire.h"
#include "pg/conflict/bfabort.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/submit/durability.h"
#include "pg/submit/guard.h"
#include "pg/submit/handover.h"
#include "pg/submit/message.h"
#include "pg/submit/reservation.h"
#include "pg/submit/stall_guard.h"
#include "pg/util/compat.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"

static const MgFate ends = {"ended", "The transaction is prepared; the cluster may still finish it."};

/* The statements of a prepared transaction are not known here, so any may be a REVOKE. */
static bool
ends_prepared_ddl(const MgMessage *message)
{
	return message->type == MG_EVENT_PREPARED && message->defines;
}

/* The writeset of a message, made in the slot itself.  False: there is nothing to send. */
static bool
message_writeset(MgSlot *slot, MgMessage *message)
{
	mg_writeset_header h;
	uint8	   *p = (uint8 *) slot->bytes + MG_WRITESET_HEADER_BYTES;
	uint32		crc;

	memset(&h, 0, sizeof(h));
	h.last_seen = mgrepl_seen_take(MgMyProcno());
	if (message->prepare != NULL && !message->prepare(message))
	{
		mgrepl_seen_forget(MgMyProcno());
		return false;
	}
	if (ends_prepared_ddl(message))
	{
		message->keys[message->n_keys++] = mg_guard_enforce_key(MG_GUARD_PRIVILEGES);
		message->keys[message->n_keys++] = mg_guard_enforce_key(MG_GUARD_SEQUENCES);
	}
	h.database = message->n_keys > 0 ? mgrepl_database_number() : 0;	/* without keys, it needs no database */
	MG_ASSERT(message->n_keys + (h.database != 0) <= MG_MESSAGE_KEYS_MAX);
	if (h.database != 0)		/* it must not follow DROP DATABASE */
		message->keys[message->n_keys++] = mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE);
	mg_keys_normalize(message->keys, &message->n_keys);
	MG_ASSERT(MG_WRITESET_HEADER_BYTES + message->n_keys * 8 + MG_EVENT_HEADER_BYTES + message->len <= MGREPL_SLOT_BYTES);
	h.flags = message->n_keys > 0 ? MG_WS_STRICT : 0;	/* no lock has decided between those of this node */
	if (message->defines)
		h.flags |= MG_WS_STATEMENT;
	if (message->releases)
		h.flags |= MG_WS_RELEASE;
	h.trx_id = message->releases ? slot->reserved_trx : pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);
	h.time_us = (uint64) (GetCurrentTimestamp() + (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY);
	h.n_keys = message->n_keys;
	h.n_events = 1;
	h.events_len = MG_EVENT_HEADER_BYTES + message->len;
	for (uint32 i = 0; i < h.n_keys; i++, p += 8)
		mg_store_u64(p, message->keys[i]);
	p[0] = message->type;
	mg_store_u32(p + 1, message->len);
	memcpy(p + MG_EVENT_HEADER_BYTES, message->body, message->len);
	crc = mg_crc32c(mg_writeset_crc_begin(&h), slot->bytes + MG_WRITESET_HEADER_BYTES, h.n_keys * 8 + h.events_len);
	mg_writeset_header_encode(&h, crc, (uint8 *) slot->bytes);
	slot->len = h.total_len;
	slot->ws_flags = h.flags;
	slot->trx_id = h.trx_id;
	slot->last_seen = h.last_seen;
	slot->in_file = false;
	slot->cost_ms = slot->trial_ms = 0;
	slot->durability = MG_ENTRY_MAJORITY;
	return true;
}

/*
 * A message with keys is applied in this database, and "prepare" can add keys.  The end of a
 * prepared transaction is never refused, because its locks can be why the database is closed.
 */
static void
refuse_if_majority_would_wait(const MgMessage *message)
{
	if ((message->n_keys > 0 || message->prepare != NULL) && message->type != MG_EVENT_PREPARED)
		mgrepl_stall_guard_check_message();
}

uint64
mgrepl_commit_message(MgMessage *message)
{
	MgSlot	   *slot = mgrepl_my_slot();
	bool		by_applier = message->at_turn == NULL;
	uint64		seqno;

	mgrepl_commit_require_ready();
	refuse_if_majority_would_wait(message);
	if (mgrepl_reservation_exists() != message->releases)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot perform this operation in a transaction that holds cluster-wide locks"),
				 errhint("Perform the operation in a separate transaction.")));
	mgrepl_handover_wait_for_slot(slot);
	mgrepl_reservation_require();
	CHECK_FOR_INTERRUPTS();		/* behind the hand-over a pending cancel would leave the outcome open */
	if (!message_writeset(slot, message))
		return 0;
	if (by_applier)
		mgrepl_durability_use(slot);
	mgrepl_handover_watch();
	mgrepl_handover_submit(slot, by_applier ? &ends : message->fate);
	if (message->releases)
		mgrepl_reservation_was_sent();
	seqno = mgrepl_handover_wait(slot, by_applier ? MG_UNTIL_VERDICT : MG_UNTIL_TURN, message->n_keys > 0 ? MG_LOSS_RETURNS : MG_LOSS_RAISES);
	message->lost = seqno == 0;
	message->winner = message->lost && slot->verdict == MG_VERDICT_CONFLICT ? slot->against : 0;
	if (by_applier && seqno != 0)
	{
		(void) mgrepl_handover_give_up(slot);
		mgrepl_durability_wait_for_applier(seqno);
		if (ends_prepared_ddl(message))
		{
			mgrepl_guard_note_change(MG_GUARD_PRIVILEGES);
			mgrepl_guard_note_change(MG_GUARD_SEQUENCES);
		}
	}
	else if (by_applier)
		mgrepl_bfabort_submitted(false);
	else if (seqno != 0)
	{
		if (!mgrepl_order_enter(seqno, seqno))
			mgrepl_handover_was_set_aside(slot);

		/* If this fails, an applier takes the place over. */
		HOLD_INTERRUPTS();
		message->at_turn(seqno);
		mgrepl_position_advance(seqno);
		(void) mgrepl_slot_shift(slot, MG_TRX_COMMIT);
		mgrepl_order_leave(seqno);
		(void) mgrepl_slot_shift(slot, MG_TRX_END);
		RESUME_INTERRUPTS();
	}
	mgrepl_handover_unwatch();
	return seqno;
}
