/*
 * pg/nontable/sequence_share.c - see sequence_share.h.
 *
 * An allocation is encoded as u64 first value, u64 increment, u64 count, u8 number of holders, and
 * a u64 token for each.
 */
#include "postgres.h"

#include "pg/nontable/sequence_share.h"

/* A node that has been silent for this long gets no part of a new block. */
#define PEER_US		INT64CONST(5000000)

void
mgrepl_allocation_encode(mg_buf *to, const MgAllocation *allocation)
{
	mg_buf_put_u64(to, (uint64) allocation->first);
	mg_buf_put_u64(to, (uint64) allocation->increment);
	mg_buf_put_u64(to, allocation->count);
	mg_buf_put_u8(to, allocation->n_holders);
	for (int i = 0; i < allocation->n_holders; i++)
		mg_buf_put_u64(to, allocation->holders[i]);
}

bool
mgrepl_allocation_decode(mg_reader *from, MgAllocation *allocation)
{
	allocation->first = (int64) mg_read_u64(from);
	allocation->increment = (int64) mg_read_u64(from);
	allocation->count = mg_read_u64(from);
	allocation->n_holders = mg_read_u8(from);
	if (allocation->n_holders == 0 || allocation->n_holders > lengthof(allocation->holders))
		return false;
	for (int i = 0; i < allocation->n_holders; i++)
		allocation->holders[i] = mg_read_u64(from);
	return allocation->increment != 0 && !from->bad;
}

MgNumbers
mgrepl_allocation_part(const MgAllocation *allocation, uint64 token)
{
	for (uint64 i = 0; i < allocation->n_holders; i++)
		if (allocation->holders[i] == token)
			return (MgNumbers) {
				.next = (int64) ((uint64) allocation->first + i * (uint64) allocation->increment),
				.left = allocation->count,
				.holders = allocation->n_holders
			};
	return (MgNumbers) {0};
}

void
mgrepl_allocation_add_holder(MgAllocation *allocation, uint64 token)
{
	for (int i = 0; i < allocation->n_holders; i++)
		if (allocation->holders[i] == token)
			return;
	if (allocation->n_holders < lengthof(allocation->holders))
		allocation->holders[allocation->n_holders++] = token;
}

static bool
is_active(const MgSequencePeer *peer, int64 now_us)
{
	return peer->heard_us != 0 && now_us - peer->heard_us < PEER_US;
}

static bool
has_active_peer(const MgSequence *s, int64 now_us)
{
	for (int i = 0; i < MG_SEQUENCE_PEERS; i++)
		if (is_active(&s->peers[i], now_us))
			return true;
	return false;
}

void
mgrepl_share_choose_holders(const MgSequence *s, int64 now_us, MgAllocation *allocation)
{
	mgrepl_allocation_add_holder(allocation, s->token);
	for (int i = 0; i < MG_SEQUENCE_PEERS; i++)
		if (is_active(&s->peers[i], now_us))
			mgrepl_allocation_add_holder(allocation, s->peers[i].token);
}

/*
 * Sharing begins only when another node meets this one with a block or a request.  So a bulk load
 * gets consecutive values although another node has drawn one just before.
 */
void
mgrepl_share_note_peer(MgSequence *s, uint64 token, int64 now_us)
{
	MgSequencePeer *slot = &s->peers[0];
	bool		competes = s->block.left > 0 || s->ahead.left > 0 || s->ask == MG_ASK_BLOCK;

	if (token != s->token)
		s->draws++;
	if (token == s->token || (!competes && !has_active_peer(s, now_us)))
		return;
	for (int i = 1; i < MG_SEQUENCE_PEERS && slot->token != token; i++)
		if (s->peers[i].token == token || s->peers[i].heard_us < slot->heard_us)
			slot = &s->peers[i];
	*slot = (MgSequencePeer) {token, now_us};
}

static void
skip_up_to(MgNumbers *numbers, int64 increment, int64 floor)
{
	uint64		stride = mgrepl_numbers_stride(numbers, increment);
	uint64		distance = (uint64) floor - (uint64) numbers->next;
	uint64		skipped;

	if (numbers->left == 0 || numbers->holders == 0 ||
		(increment > 0 ? floor < numbers->next : floor > numbers->next))
		return;
	skipped = increment > 0 ? distance / stride : -distance / -stride;
	skipped = Min(skipped, numbers->left - 1) + 1;
	numbers->next = (int64) ((uint64) numbers->next + skipped * stride);
	numbers->left -= skipped;
}

/*
 * A draw that has begun could have taken its value before this moment, so it may still do so.
 * Otherwise a busier node could overtake each block before the waiting sessions wake up.
 */
void
mgrepl_share_retire_blocks(MgSequence *s, int64 now_us)
{
	const MgNumbers *newest = s->ahead.left > 0 ? &s->ahead : &s->block;

	if (newest->left > 0 && newest->holders > 0)
	{
		s->spare = *newest;
		s->spare_us = now_us;
	}
	s->block.left = s->ahead.left = 0;
}

void
mgrepl_share_raise_floor(MgSequence *s, int64 floor, int64 now_us)
{
	MgNumbers	block = s->block;
	MgNumbers	ahead = s->ahead;

	skip_up_to(&block, s->increment, floor);
	skip_up_to(&ahead, s->increment, floor);
	if (block.left == 0 && ahead.left == 0)
		mgrepl_share_retire_blocks(s, now_us);
	s->block = block;
	s->ahead = ahead;
}

static void
drop_if_unfit(MgSequence *s, MgNumbers *numbers, int64 now_us)
{
	if (numbers->left == 0 || numbers->holders == 1)
		return;
	if (numbers->holders == 0 || (now_us - s->since_us >= PEER_US && !has_active_peer(s, now_us)))
		numbers->left = s->size = 0;
}

void
mgrepl_share_drop_unfit(MgSequence *s, int64 now_us)
{
	drop_if_unfit(s, &s->block, now_us);
	drop_if_unfit(s, &s->ahead, now_us);
}
