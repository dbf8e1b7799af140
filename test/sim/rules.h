/*
 * sim/rules.h - what rules.c and votes.c know of each host.
 */
#ifndef MG_SIM_RULES_H
#define MG_SIM_RULES_H

#include "sim/sim.h"

#include "core/group/group.h"

/* What the core saves: core/group/save.c. */
#define SAVED_VERSION_UPGRADED	(2 + MG_RELEASE)
#define SAVED_SELF_AT		18
#define SAVED_LIFE_AT		22
#define SAVED_PROMISED_AT	26
#define SAVED_VOTED_AT		34
#define SAVED_DOUBT_AT		62
#define SAVED_VIEW_AT		86		/* its first field is the seqno of the view's entry */

#define VOTES_MAX			512
#define HEARD_MAX			32
#define LIFE_SHIFT			40		/* a message's number: life of its origin, then a count from 1 */

typedef struct claim
{
	uint64_t	epoch;			/* of the election, 0: none */
	mg_member_id member;		/* as which it asked: it may be another by now */
	uint64_t	last_epoch;		/* the end of the candidate's log */
	mg_seqno	last_seqno;
} claim;

typedef struct vote
{
	uint64_t	epoch;
	mg_member_id voter;
	mg_member_id candidate;
} vote;

typedef struct host_rules
{
	/* promises of this member, whatever its process has forgotten */
	mg_member_id member;
	uint64_t	promised;
	mg_member_id voted;			/* in the epoch `promised`; 0: for nobody */
	uint64_t	stands_epoch;	/* arbitrator: the change that it has acknowledged */
	mg_seqno	stands_seqno;

	/* what its disk says */
	mg_member_id saved_self;	/* the last one that is not 0 */
	uint32_t	saved_life;
	uint64_t	saved_promised;
	mg_member_id saved_voted;
	uint64_t	saved_doubt;
	mg_seqno	saved_view;
	bool		saved_any;
	bool		saved_refusal;	/* of the previous release */

	claim		asked[2];		/* would you?  and: for your vote */
	uint64_t	round_epoch;	/* the log's end, or what an arbitrator stood for, when the round's effects began */
	mg_seqno	round_seqno;

	/* what it judges with */
	mg_seqno	base;			/* its index goes back to here */
	mg_seqno	stamped;		/* the log names the verdicts up to here */
	mg_seqno	position;		/* where its data stood when the process began */
	uint64_t	doubt;			/* not 0: what had been promised when the data got ahead of the log */
	bool		began_anew;		/* the log was reset, and has got no entry since */
	mg_seqno	kept;			/* ... but for what it had up to here */

	mg_view		view;			/* the last in its log */
	struct
	{
		mg_member_id member;
		uint32_t	life;
	}			heard[HEARD_MAX];	/* the last life in which it has spoken to this node */
	uint32_t	n_heard;
	int64_t		fed_us;
	uint64_t	stood_still;	/* epoch that it led when its process stood still, 0: it did not */
	uint64_t	led_epoch;
	mg_seqno	judging;		/* delivery stands at it, in the middle: that it is agreed was decided before */
	mg_seqno	agreed;			/* what it took for agreed at the end of its last round: that was so */
	bool		worked;
	bool		joined;			/* was in state JOINED after the last round */
	int			admitted_by;	/* host + 1 */
	uint32_t	admitted_life;	/* of that host */
	int64_t		fetched_us;
} host_rules;

struct sim_rules
{
	host_rules	hosts[HOSTS_MAX];
	vote		votes[VOTES_MAX];
	uint32_t	n_votes;
	struct
	{
		mg_member_id member;
		uint64_t	msgno;
	}			last[256];		/* message of each origin in the history */
	uint32_t	n_last;
};

static inline host_rules *
of(const world *w, const sim_host *h)
{
	return &w->rules->hosts[h->index];
}

/* Nothing was promised for this disk, or the core does not know yet what it has lost. */
static inline bool
is_excused(const sim_host *h)
{
	return h->destroyed || h->log.damaged;
}

static inline uint64_t
record_epoch(const sim_record *r)
{
	return mg_load_u64(r->bytes + 16);
}

/* Of the last record up to `seqno`; 0 if the log has none there. */
static inline uint64_t
epoch_at(sim_host *h, mg_seqno seqno)
{
	return log_has(&h->log, seqno) ? record_epoch(log_at(&h->log, seqno)) : 0;
}

static inline bool
is_before(uint64_t epoch, mg_seqno seqno, uint64_t other_epoch, mg_seqno other_seqno)
{
	return epoch < other_epoch || (epoch == other_epoch && seqno < other_seqno);
}

/* ---- votes.c ---- */
extern void rules_vote_request(world *w, sim_host *h, const mg_frame_header *fh, mg_reader *r);
extern void rules_vote_reply(world *w, sim_host *h, const mg_frame_header *fh, mg_reader *r, int to);
extern bool rules_is_gone(const world *w, const mg_member *m);	/* its node has lost that identity */
extern void rules_election(world *w, sim_host *h);	/* has a leader got the votes? */

#endif							/* MG_SIM_RULES_H */
