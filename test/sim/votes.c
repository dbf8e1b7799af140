/*
 * The rules of elections (sim/rules.h): what a candidate says of its log, who may vote
 * for it, and whether the votes of a leader suffice.
 */
#include "sim/rules.h"

/* A candidate says where its log ends. */
void
rules_vote_request(world *w, sim_host *h, const mg_frame_header *fh, mg_reader *r)
{
	host_rules *x = of(w, h);
	uint64_t	epoch = mg_read_u64(r);
	bool		real = mg_read_u8(r) > MG_VOTE_ASKING;
	uint64_t	last_epoch;
	mg_seqno	last_seqno;
	claim	   *c = &x->asked[real];

	(void) mg_read_u64(r);
	last_epoch = mg_read_u64(r);
	last_seqno = mg_read_u64(r);
	if (h->role == MG_ROLE_DATA && log_has(&h->log, last_seqno) && epoch_at(h, last_seqno) != last_epoch)
		sim_fail(w, "%s says that its log ends with epoch %llu seqno %llu, that entry is of epoch %llu", h->name,
				 (unsigned long long) last_epoch, (unsigned long long) last_seqno,
				 (unsigned long long) epoch_at(h, last_seqno));
	/* A log that power took behind the data begins anew there: what the data holds counts as held. */
	if (h->role == MG_ROLE_DATA && last_seqno > h->log.last && last_seqno > h->store.committed)
		sim_fail(w, "%s says that its log ends at seqno %llu, it ends at seqno %llu", h->name,
				 (unsigned long long) last_seqno, (unsigned long long) h->log.last);
	if (c->epoch != epoch || is_before(c->last_epoch, c->last_seqno, last_epoch, last_seqno))
		*c = (claim) {epoch, fh->member, last_epoch, last_seqno};
	if (!real || is_excused(h))
		return;
	if (epoch < x->promised || (epoch == x->promised && x->voted != 0 && x->voted != fh->member))
		sim_fail(w, "%s asks for votes for epoch %llu, it has promised epoch %llu to member %u", h->name,
				 (unsigned long long) epoch, (unsigned long long) x->promised, x->voted);
	if (x->saved_promised < epoch || (x->saved_promised == epoch && x->saved_voted != fh->member))
		sim_fail(w, "%s asks for votes for epoch %llu, and has not saved that", h->name, (unsigned long long) epoch);
	x->promised = epoch;
	x->voted = fh->member;
}

/* Is the candidate's log at least as advanced as the voter's, as that stands now or stood before this round? */
static void
check_vote(world *w, sim_host *h, const sim_host *candidate, const claim *c)
{
	host_rules *x = of(w, h);
	uint64_t	epoch = h->role == MG_ROLE_DATA ? epoch_at(h, h->log.last) : x->stands_epoch;
	mg_seqno	seqno = h->role == MG_ROLE_DATA ? h->log.last : x->stands_seqno;

	if (is_before(x->round_epoch, x->round_seqno, epoch, seqno))
	{
		epoch = x->round_epoch;
		seqno = x->round_seqno;
	}
	if (is_before(c->last_epoch, c->last_seqno, epoch, seqno))
		sim_fail(w, "%s (epoch %llu seqno %llu) would vote for %s, whose log ends before that (epoch %llu seqno %llu)",
				 h->name, (unsigned long long) epoch, (unsigned long long) seqno, candidate->name,
				 (unsigned long long) c->last_epoch, (unsigned long long) c->last_seqno);
	if (h->role == MG_ROLE_DATA && h->log.last < x->position && c->last_seqno < x->position)
		sim_fail(w, "%s, whose data stands at seqno %llu, would vote for %s, whose log ends at seqno %llu", h->name,
				 (unsigned long long) x->position, candidate->name, (unsigned long long) c->last_seqno);
}

void
rules_vote_reply(world *w, sim_host *h, const mg_frame_header *fh, mg_reader *r, int to)
{
	host_rules *x = of(w, h);
	uint64_t	epoch = mg_read_u64(r);
	bool		real = mg_read_u8(r) > MG_VOTE_ASKING;
	bool		granted = mg_read_u8(r) != 0;
	sim_host   *candidate = to >= 0 ? &w->hosts[to] : NULL;
	const claim *c = candidate != NULL ? &of(w, candidate)->asked[real] : NULL;
	mg_member_id whom;

	if (!granted || candidate == NULL || c->epoch != epoch)
		return;
	whom = c->member;
	if (real)
		w->rules->votes[w->rules->n_votes++ % VOTES_MAX] = (vote) {epoch, fh->member, whom};
	if (is_excused(h))
		return;
	check_vote(w, h, candidate, c);
	if (!real)
		return;
	if (epoch < x->promised || (epoch == x->promised && x->voted != 0 && x->voted != whom))
		sim_fail(w, "%s votes for %s in epoch %llu, it has promised epoch %llu to member %u", h->name, candidate->name,
				 (unsigned long long) epoch, (unsigned long long) x->promised, x->voted);
	if (x->saved_promised < epoch || (x->saved_promised == epoch && x->saved_voted != whom))
		sim_fail(w, "%s votes for %s in epoch %llu, and has not saved that", h->name, candidate->name,
				 (unsigned long long) epoch);
	x->promised = epoch;
	x->voted = whom;
}

static bool
has_voted(const world *w, uint64_t epoch, mg_member_id voter, mg_member_id candidate)
{
	if (voter == candidate)
		return true;
	for (uint32_t i = 0; i < VOTES_MAX && i < w->rules->n_votes; i++)
		if (w->rules->votes[i].epoch == epoch && w->rules->votes[i].voter == voter &&
			w->rules->votes[i].candidate == candidate)
			return true;
	return false;
}

/* Is this member's node known, or about to be known, as one that has lost its identity? */
bool
rules_is_gone(const world *w, const mg_member *m)
{
	int			i = world_host_of(w, m->address);

	return i < 0 || w->hosts[i].identity != m->id || is_excused(&w->hosts[i]);
}

/* Do the votes that were given suffice in this view? */
static void
check_votes_in(world *w, const sim_host *h, const mg_view *view, uint64_t epoch, mg_member_id self)
{
	uint64_t	all = 0,
				yes = 0,
				data = 0,
				data_yes = 0;
	bool		half = false;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		const mg_member *member = &view->members[m];
		bool		votes = has_voted(w, epoch, member->id, self);

		half = half || (m < view->n && member->weight > 0 && rules_is_gone(w, member));
		all += member->weight;
		yes += votes ? member->weight : 0;
		if (member->role == MG_ROLE_DATA)
		{
			data += member->weight;
			data_yes += votes ? member->weight : 0;
		}
	}
	if (yes * 2 <= all && !(half && yes * 2 == all && data_yes * 2 >= data))
		sim_fail(w, "%s leads epoch %llu with votes of %llu of %llu (data %llu of %llu) of view %llu", h->name,
				 (unsigned long long) epoch, (unsigned long long) yes, (unsigned long long) all,
				 (unsigned long long) data_yes, (unsigned long long) data, (unsigned long long) view->id);
	if ((mg_view_find_voter(view, self) < 0 || view->members[mg_view_find_voter(view, self)].weight == 0) && data_yes * 2 < data)
		sim_fail(w, "%s leads epoch %llu, whom view %llu takes out, with votes of %llu of %llu data", h->name,
				 (unsigned long long) epoch, (unsigned long long) view->id, (unsigned long long) data_yes,
				 (unsigned long long) data);
}

void
rules_election(world *w, sim_host *h)
{
	host_rules *x = of(w, h);
	uint64_t	epoch = mg_node_epoch(h->node);
	mg_member_id self = mg_node_self(h->node);
	mg_seqno	s = h->log.last;

	if (x->led_epoch == epoch)
		return;
	x->led_epoch = epoch;
	if (h->wait_bootstrap || x->promised != epoch || x->view.n == 0)
		return;
	if (x->voted != self)
		sim_fail(w, "%s leads epoch %llu, in which its vote is for member %u", h->name, (unsigned long long) epoch, x->voted);
	/* The members are those of the view before this epoch's first entry; a change that is agreed is in force alone. */
	check_votes_in(w, h, &x->view, epoch, self);
	while (log_has(&h->log, s) && record_epoch(log_at(&h->log, s)) == epoch)
		s--;
	if (x->view.members_id > w->n_history && x->view.members_id <= s && w->last_view != 0)
		check_votes_in(w, h, w->history[w->last_view].e.view, epoch, self);
}
