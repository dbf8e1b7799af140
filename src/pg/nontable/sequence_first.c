/*
 * pg/nontable/sequence_first.c - see sequence_first.h.
 *
 * Allocating all first values singly would be simpler, but a bulk load into each new table would
 * then wait for 300 round trips.  Returning a block only moves the sequence's row back, so it
 * needs no support from the other nodes.
 */
#include "postgres.h"

#include "storage/proc.h"

#include "pg/nontable/sequence_first.h"
#include "pg/util/compat.h"

/* Returns how many of the first values remain, beginning with this one. */
static uint64
remaining_from(const MgSequence *s, int64 value)
{
	uint64		distance = (uint64) value - (uint64) s->first.value;
	uint64		position;

	if (s->first.n_drawn >= MG_SEQUENCE_FIRST)
		return 0;
	if (!s->first.is_known)
		return MG_SEQUENCE_FIRST;
	position = s->increment > 0 ? distance / (uint64) s->increment :
		-distance / -(uint64) s->increment;
	return MG_SEQUENCE_FIRST - Min(position, MG_SEQUENCE_FIRST);
}

void
mgrepl_first_reset(MgSequence *s)
{
	s->first = (MgFirstValues) {0};
}

void
mgrepl_first_end(MgSequence *s)
{
	s->first.n_drawn = MG_SEQUENCE_FIRST;
}

void
mgrepl_first_note_block(MgSequence *s, int64 value)
{
	if (!s->first.is_known)
		s->first.value = value;
	s->first.is_known = true;
	s->first.wants_block = false;
}

/* Counting the draws ends the rules for a short cycle, which never gets far from its start. */
bool
mgrepl_first_note_draw(MgSequence *s, int64 value)
{
	if (remaining_from(s, value) == 0)
	{
		mgrepl_first_end(s);
		return false;
	}
	s->first.n_drawn++;
	s->first.drawer_pid = MyProc->pid;
	s->first.drawer_lxid = MgProcLxid(MyProc);
	return true;
}

bool
mgrepl_first_note_miss(MgSequence *s)
{
	s->first.wants_block = s->first.n_drawn < MG_SEQUENCE_FIRST &&
		s->first.drawer_pid == MyProc->pid && s->first.drawer_lxid == MgProcLxid(MyProc);
	return s->first.wants_block;
}

uint64
mgrepl_first_block_size(const MgSequence *s, Oid file, int64 next)
{
	uint64		remaining;

	if (s->file != file)
		return 1;
	remaining = remaining_from(s, next);
	return s->first.wants_block ? remaining : Min(remaining, 1);
}

bool
mgrepl_first_has_unused(const MgSequence *s)
{
	return s->block.left > 0 && remaining_from(s, s->block.next) > 0;
}
