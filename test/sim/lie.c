/*
 * An arbitrator whose key is in wrong hands.
 *
 * In some seeds the first arbitrator speaks with two voices: what its core says, and beside
 * that what somebody says who has its key, and knows all that it could know.  None of it may
 * take a member out, get at data or stand for any, and members with data alone are enough to
 * go on.  (What a vote can do is an arbitrator's to do: there it does not lie.)
 */
#include "sim/rules.h"

typedef enum lie_kind
{
	LIE_WENT_ON = 0,			/* you are no member any more ... */
	LIE_LATER_LIFE,				/* ... because there is a later life of yours */
	LIE_LOG,					/* ... because no log reaches back */
	LIE_OTHER_PROCESS,			/* your last life was not yours; and all that you have is agreed */
	LIE_OTHER_ACKS,				/* in the name of a member with data: I have all that there is */
	LIE_OTHER_VOTES,			/* the same: I vote for you */
	LIE_FETCHES,				/* send me the log */
	LIE_KINDS
} lie_kind;

void
lie_scenario(world *w, int arbitrators)
{
	w->lies = w->has_liar = arbitrators > 0 && mg_mix64(w->seed ^ UINT64_C(0x6c6965)) % 3 == 0;
}

static bool
has_one_with_data(const mg_view *view)
{
	int			n = 0;

	for (uint32_t m = 0; m < view->n; m++)
		n += view->members[m].role == MG_ROLE_DATA;
	return n < 2;
}

/*
 * Is a key in wrong hands that can keep all from going on?  The only member with data believes
 * an arbitrator that its disk is an old copy, until that one takes it back.
 */
bool
lie_counts(world *w)
{
	if (!w->has_liar || w->last_view == 0)
		return false;
	if (has_one_with_data(w->history[w->last_view].e.view))
		return true;
	for (int i = 0; i < w->n; i++)
	{
		sim_log    *log = &w->hosts[i].log;

		for (mg_seqno s = log->first > w->last_view ? log->first : w->last_view; s <= log->last; s++)
			if (log_has(log, s) && log_at(log, s)->bytes[2] == MG_ENTRY_VIEW)
			{
				sim_entry	e;
				bool		one;

				entry_parse(w, log_at(log, s)->bytes, log_at(log, s)->len, &e);
				one = has_one_with_data(e.view);
				entry_free(&e);
				if (one)
					return true;
			}
	}
	return false;
}

static void
put_not_member(mg_buf *b, const mg_node *whom, mg_no_member why)
{
	size_t		mark = mg_msg_begin(b, MG_MSG_NOT_MEMBER);

	mg_buf_put_u8(b, (uint8_t) why);
	mg_buf_put_u64(b, whom->view.id + 1000);
	mg_buf_put_u32(b, whom->self);
	mg_buf_put_u64(b, whom->config.incarnation);
	mg_msg_end(b, mark);
}

static void
put_vote(mg_buf *b, const mg_node *whom, bool yes)
{
	size_t		mark = mg_msg_begin(b, MG_MSG_VOTE_REPLY);

	mg_buf_put_u64(b, whom->elect_epoch);
	mg_buf_put_u8(b, (uint8_t) whom->electing);
	mg_buf_put_u8(b, yes);
	mg_buf_put_u64(b, whom->promised);
	mg_buf_put_u64(b, mg_epoch_of(whom, whom->appended));
	mg_buf_put_u64(b, whom->appended);
	mg_buf_put_u32(b, yes ? 0 : whom->self);
	mg_buf_put_u32(b, whom->life);
	mg_buf_put_u64(b, 4711);
	mg_msg_end(b, mark);
}

static void
put_ack(mg_buf *b, const mg_node *whom)
{
	size_t		mark = mg_msg_begin(b, MG_MSG_ACK);

	for (int k = 0; k < 4; k++)
		mg_buf_put_u64(b, whom->ordered);
	mg_buf_put_u64(b, 0);
	mg_buf_put_u64(b, 0);
	mg_buf_put_u8(b, 0);
	mg_buf_put_u64(b, 0);
	mg_buf_put_u32(b, 1);
	mg_buf_put_u64(b, 0);
	mg_buf_put_u8(b, 0);
	mg_buf_put_u64(b, 0);
	mg_buf_put_u64(b, 0);
	mg_msg_end(b, mark);
}

/* What this host has just said to others, it, or who has its key, adds something to. */
void
lie_behind(world *w, sim_host *h, const void *said, size_t len)
{
	uint64_t	r = mg_mix64(w->seed ^ (w->sum.frames << 20));
	sim_host   *to = &w->hosts[(r >> 8) % (uint64_t) w->n];
	const sim_host *other = &w->hosts[(r >> 16) % (uint64_t) w->n];
	lie_kind	kind = (lie_kind) ((r >> 24) % LIE_KINDS);
	mg_frame_header fh;
	mg_reader	reader;
	uint16_t	version;
	mg_buf		b = {0};
	size_t		mark;
	sim_frame  *f;

	if (!w->lies || h->index != 1 || r % 3 != 0 || to == h || !to->running ||
		mg_frame_open(said, len, &fh, &reader, &version) != MG_OK || fh.member == 0)
		return;
	if (kind == LIE_OTHER_ACKS || kind == LIE_OTHER_VOTES)
	{
		if (!other->running || other == h || other == to || other->role != MG_ROLE_DATA)
			return;
		fh.member = fh.was = 0;
		fh.incarnation = other->node->config.incarnation;
		fh.epoch = to->node->epoch;
	}
	fh.flags &= MG_FRAME_RECEIPT - 1;	/* for whoever gets it */
	mg_frame_begin(&b, &fh);
	switch (kind)
	{
		case LIE_WENT_ON:
			put_not_member(&b, to->node, MG_NO_MEMBER_VIEW);
			break;
		case LIE_LATER_LIFE:
			put_not_member(&b, to->node, MG_NO_MEMBER_EARLIER_LIFE);
			break;
		case LIE_LOG:
			put_not_member(&b, to->node, MG_NO_MEMBER_LOG);
			break;
		case LIE_OTHER_PROCESS:
		case LIE_OTHER_VOTES:
			put_vote(&b, to->node, kind == LIE_OTHER_VOTES);
			break;
		case LIE_OTHER_ACKS:
			put_ack(&b, to->node);
			break;
		case LIE_FETCHES:
		case LIE_KINDS:
			mark = mg_msg_begin(&b, MG_MSG_FETCH);
			mg_buf_put_u64(&b, to->node->log_first);
			mg_msg_end(&b, mark);
			break;
	}
	mg_frame_end(&b);
	f = frame_make(h->index, b.data, b.len);
	mg_buf_free(&b);
	w->sum.lies++;
	world_send(w, h->index, to->index, f);
	frame_release(f);
}

/* A member gives itself up: is it none? */
void
lie_check_end(world *w, sim_host *h)
{
	static const char *const told[] = {"the cluster continued without this node", "have seen a later restart of this member"};
	const mg_view *view = w->last_view != 0 ? w->history[w->last_view].e.view : NULL;
	const char *why = mg_node_reason(h->node);

	if (view == NULL || mg_view_find_voter(view, h->identity) < 0 || is_excused(h))
		return;
	if (h->restored && strstr(why, told[1]) != NULL)
	{
		h->restored = false;	/* which is true */
		return;
	}
	for (size_t k = 0; k < sizeof(told) / sizeof(told[0]); k++)
		if (strstr(why, told[k]) != NULL)
			sim_fail(w, "%s is member %u of view %llu, and gives that up: %s", h->name, h->identity,
					 (unsigned long long) w->last_view, why);
}
