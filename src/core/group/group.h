/*
 * core/group/group.h - what the parts of a node share: its state, and who does
 * what.  Internal to the core; the world sees core/node.h.
 * README.md in this folder lists the parts.
 *
 * Three positions run over one sequence of entries,
 *		delivered <= appended (held) <= ordered,
 * and every handler only moves one of them.  Nothing else is remembered about
 * what is on its way, so a lost or doubled frame can only delay.
 *
 * An epoch has one leader.  `promised` is the highest epoch that this node has
 * heard a serious candidate or a leader of; it takes part in `epoch` only as
 * long as nothing higher is promised (mg_active).
 */
#ifndef MG_CORE_GROUP_GROUP_H
#define MG_CORE_GROUP_GROUP_H

#include "core/address.h"
#include "core/awaited.h"
#include "core/duplicate.h"
#include "core/generation.h"
#include "core/guard/clocks.h"
#include "core/guard/veto.h"
#include "core/kept.h"
#include "core/line/fetch.h"
#include "core/line/line.h"
#include "core/line/relay.h"
#include "core/link.h"
#include "core/lock/locks.h"
#include "core/node.h"
#include "core/partner/partner.h"
#include "core/reads.h"
#include "core/release.h"
#include "core/sites.h"
#include "core/slow_leader.h"
#include "core/sole_writer.h"
#include "core/turn.h"
#include "core/voters.h"
#include "core/writeset.h"

#define MG_ENTRY_MASK		(MG_ENTRIES_MAX - 1)
#define MG_PENDING_MASK		(MG_PENDING_MAX - 1)
#define MG_FAILED_CAP		MG_ENTRIES_MAX
#define MG_RESERVATIONS_MAX	1024
#define MG_EPOCHS_MAX		256			/* epochs of the log whose beginnings are remembered */
#define MG_JOIN_RETRY_US	100000
#define MG_JOIN_NEAR		256			/* a learner this close to the tip becomes a member */
#define MG_ORDER_BATCH_MAX	1024
#define MG_ORDER_RUN_MAX	8	/* consecutive seqnos of one origin, while others wait */
#define MG_DELIVER_BATCH_MAX	1024	/* in one go: a round stays short */
#define MG_ELECT_ROOM		64			/* entries kept free for the views of elections */
#define MG_GONE_US			2000000
#define MG_ACK_LAZY_US		1000		/* what clients of other members may wait for */
#define MG_ACK_IDLE_US		5000		/* for flow control, and for the entries of a distant origin */
#define MG_ACK_LEADER_US	20000		/* the rest, between the leader and a follower ... */
#define MG_ACK_PEERS_US		100000		/* ... and between followers */
#define MG_FREED_PER_ROUND	8			/* times round_bytes: more is given back to the system in steps */
#define MG_DYING_MAX		64
#define MG_BODIES_MAX		16
#define MG_SPREAD_PATIENCE	4			/* times resend_us: then an own message that no peer takes in is ordered all the same */
#define MG_FRAME_KEPT_BYTES	(256 * 1024)	/* of the memory of a frame that has gone */
#define MG_YIELD_US		200000		/* a member has so long to take the lead over */
#define MG_LEAD_REPEAT_US	50000		/* LEAD again to who has not answered */
#define MG_ELECT_STEP_US	15000		/* candidates begin so far apart */
#define MG_ELECT_RETRY_US	150000
#define MG_FC_PATIENCE_US	200000		/* who commits nothing for so long does not slow the others */
#define MG_FC_BYTES_PER_US	4			/* with fc_bytes: who applies a large writeset at least so fast is waited for */
#define MG_UNCOMMITTED_MAX	(MG_ENTRIES_MAX / 4)
#define MG_LOG_BEHIND_DATA_MAX	(MG_ENTRIES_MAX / 8 * 7)	/* the rest is for commits that a crash takes back */
#define MG_UNCOMMITTED_HELD_MAX	(MG_ENTRIES_MAX * 4)	/* of a node that waits for an outcome, which is in the order, too */
#define MG_OUTCOMES_MAX		64			/* of the last ones it is known how they ended */
#define MG_MEET_US			1000000		/* in which MG_PEERS_MAX unknown processes are answered */
#define MG_OPT_OUT_US		500000		/* between two OPT_OUT messages; one counts twice as long */
#define MG_EPOCH_LEAP_MAX	(UINT64_C(1) << 20)
#define MG_FORCED_LEAP_MIN	1024	/* a forced bootstrap leaps at least so far */
#define MG_IDS_PER_EPOCH	256			/* member ids that a leader gives */
#define MG_LIVES_MAX		32			/* of its last lives a member can tell which process that was */
#define MG_LANE_SHIFT		4			/* in the flags of a DRAFT message */
#define MG_LIFE_SHIFT		40			/* a message's number: life of its origin, then a count from 1 */
#define MG_REBUILD_HINT		"Inspect the data to determine the cause, then call mgrepl.rebuild() to replace it with a member's data."

typedef struct mg_pending
{
	uint64_t	msgno;			/* 0: empty */
	uint8_t    *bytes;
	uint64_t	len;
	uint64_t	got;			/* bytes that are there; all of them: it may be ordered */
	uint32_t	crc;			/* of those, while it comes in pieces */
	bool		checked;		/* the checksum of the writeset is known to be right */
	bool		opened;			/* it holds what it says: need not be looked through again */
	uint64_t	draft;			/* as which it came, 0: as none ... */
	mg_member_id shown_by;		/* ... and from whom */
	mg_cert_run *run;			/* its keys, if it was expected */
	uint8_t		flags;
	bool		is_forwarded;	/* the other members get it from the leader */
	int32_t		slot;			/* own messages only, else -1 */
	int64_t		sent_us;
	int64_t		passed_us;		/* when the first echo after sent_us came; invalid unless later */
	mg_seqno	missed_at;		/* the last entry that was ordered from here without its payload, or of this node's own; outlives the message */
} mg_pending;

/* Unordered messages of one origin, by msgno. */
typedef struct mg_origin
{
	mg_member_id id;
	bool		open;			/* leader: next_msgno is the origin's own word in this epoch */
	uint64_t	next_msgno;		/* the next to be ordered, 0: not known */
	mg_pending *ring;			/* MG_PENDING_MAX, allocated with the origin */
} mg_origin;

typedef struct mg_entry
{
	mg_seqno	seqno;			/* 0: empty */
	mg_entry_header h;
	uint8_t    *payload;
	uint64_t	len;
	uint64_t	got;			/* of the payload, while it comes in pieces ... */
	uint32_t	crc;			/* ... and their checksum */
	bool		have;
	bool		fetched;		/* a piece came from a log, so the origin need not send the rest */
	bool		checked;		/* the checksum of the writeset is known to be right */
	bool		opened;			/* it holds what it says: need not be looked through again */
	uint64_t	draft;			/* as which it came, 0: as none */
	mg_cert_run *run;			/* its keys, if it was expected */
	int32_t		slot;			/* own submission, else -1 */
	int64_t		since_us;
} mg_entry;

/* What flow control remembers of an entry, also when it is delivered. */
typedef struct mg_flow
{
	uint64_t	bytes;			/* of all entries up to it, counted from anywhere */
	int64_t		since_us;		/* when it got its place */
	mg_member_id origin;
	uint16_t	partners;		/* 0: it is not batched (core/partner/partner.h) */
	bool		is_partner;		/* this node is among them */
} mg_flow;

/* How far may the leader order in this round? */
typedef struct mg_flow_limit
{
	mg_seqno	seqno;
	uint64_t	bytes;			/* as in mg_flow; it may be passed by the last writeset */
} mg_flow_limit;

/* A member that is further behind than the limits, since it was first seen so: the others go on at half its pace. */
typedef struct mg_pace
{
	uint64_t	epoch;			/* 0: it is not */
	mg_seqno	committed;		/* by it, then ... */
	mg_seqno	ordered;		/* ... and this was ordered */
} mg_pace;

/* Bytes that come in pieces, in order. */
typedef struct mg_assembly
{
	uint8_t    *bytes;
	uint64_t	len;
	uint64_t	got;
	uint32_t	crc;			/* of the writeset, as far as it is here */
} mg_assembly;

/* A payload that the log takes before it has a place. */
typedef struct mg_body
{
	const uint8_t *bytes;
	uint64_t	len;
	uint32_t	number;			/* as which the log knows it */
	uint64_t	told;			/* so many bytes are handed over */
	bool		settled;		/* the log has all of them, durably */
} mg_body;

/* What is large is looked through before it is ordered. */
typedef struct mg_looking
{
	mg_writeset_opening opening;
	bool		opened;			/* it is a writeset */
	bool		done;			/* it is none, or nothing is left to do */
	mg_cert_run *run;			/* its keys, once it is opened */
} mg_looking;

/* So many open drafts of one node can hold a lane. */
#define MG_OPEN_DRAFTS_MAX	4

/* A writeset that the owner hands over in pieces; a very large one is a draft when it is whole. */
typedef struct mg_upload
{
	int32_t		slot;
	uint8_t		flags;
	mg_seqno	last_seen;		/* holds the floor; a renewal raises it above the writeset's */
	mg_assembly a;
	uint64_t	draft;			/* its number, 0: it is none */
	bool		is_open;		/* more bytes will follow than a.len (core/draft/open.h) */
	bool		asked;			/* SHOWN was said */
	bool		is_urgent;		/* another writeset waits for its locks */
	int64_t		shown_us;		/* since when it is shown ... */
	int64_t		half_us;		/* ... and since when half of the members are ready for it, 0: they are not */
	mg_looking	looking;
	int			lane;			/* in which it is shown; -1: none yet */
	uint32_t	trial_ms;		/* time limit of its trial; 0: it has none */
	int64_t		moved_us;		/* start of that limit */
	uint32_t	cost_ms;		/* the estimated time to apply it; 0: not known */
	mg_member_id unable;		/* a member that voted UNABLE before any NO, or 0 */
	mg_member_id refused_by;	/* first member that voted NO, or 0 */
	mg_seqno	refused_at;		/* what that member had delivered */
	char		refusal[MG_REASON_BYTES_MAX];
} mg_upload;

/* The last byte of a DRAFT_ACK. */
typedef enum mg_draft_reply
{
	MG_DRAFT_PENDING = 0,
	MG_DRAFT_GAP,				/* as in CHUNK_ACK */
	MG_DRAFT_SEEN,				/* YES */
	MG_DRAFT_RUNNING,
	MG_DRAFT_NO,
	MG_DRAFT_ABSTAIN,
	MG_DRAFT_STALLED,
	MG_DRAFT_LATER				/* it takes no more of an open draft; that is no vote */
} mg_draft_reply;

/* A draft of another member, as it comes. */
typedef struct mg_shown
{
	uint64_t	number;			/* 0: none */
	mg_assembly a;				/* no bytes: it has become a message, or is not wanted */
	bool		seen;			/* the owner has applied it, or will not */
	bool		is_open;		/* only OPEN_DRAFT has come, so a.len is not final */
	bool		postponed;		/* it is requested again when this node has caught up */
	int64_t		heard_us;
	mg_looking	looking;
	uint8_t		vote;			/* mg_trial_vote */
	mg_seqno	voted_at;		/* delivered here at the time of a NO */
	char		reason[MG_REASON_BYTES_MAX];	/* for NO */
} mg_shown;

/* How far a peer has got with this node's large messages, one after the other. */
typedef struct mg_sending
{
	uint64_t	done;			/* it has all up to this one, or has no use for it */
	uint64_t	msgno;			/* the one that is being sent */
	uint64_t	len;
	uint64_t	sent;
	uint64_t	acked;
	uint64_t	again_at;		/* sent again from here ... */
	int64_t		again_us;		/* ... then */
	int64_t		moved_us;		/* when `acked` last moved, or something was sent with nothing on its way */
	int64_t		acked_us;		/* when `acked` last moved, or the message was begun */
	uint8_t		vote;			/* for a draft: the peer's mg_trial_vote on `msgno` */
	bool		direct;			/* the peer's relay is not used for `msgno` */
} mg_sending;

/* The furthest acknowledgement of a member, by which a rollback of its disk shows (former.c). */
typedef struct mg_vouched
{
	mg_member_id member;
	uint32_t	life;			/* the last one whose disk was found to hold it */
	uint64_t	epoch;			/* 0: none is known */
	mg_seqno	flushed;
	bool		broken;			/* a later life has lost it */
} mg_vouched;

typedef enum mg_peer_kind
{
	MG_PEER_NONE = 0,
	MG_PEER_SEED,				/* an address to ask for admission, or for members that are not where they were */
	MG_PEER_LEARNER,			/* leader only: fetches, not in the view yet */
	MG_PEER_MEMBER,
	MG_PEER_GONE				/* left the view; kept a moment so that it gets to know */
} mg_peer_kind;

typedef struct mg_peer
{
	mg_peer_kind kind;
	char		address[MG_ADDRESS_BYTES_MAX];
	char		name[MG_NAME_BYTES_MAX];
	uint64_t	incarnation;	/* 0: not known yet */
	mg_member_id member;
	uint32_t	life;
	uint8_t		role;
	uint8_t		segment;
	uint32_t	weight;			/* of a learner, and of a member that acknowledges, as its configuration says */
	int64_t		heard_us;
	char		sql_address[MG_ADDRESS_BYTES_MAX];
	bool		spoke;			/* this process has heard it */
	int			release;		/* the release number in its last frame (core/release.h) */
	mg_upgrade_stage stage;		/* its stage, if it is a member of this release; else ADMITS */
	bool		knows_self;		/* it has data, and its newest view holds this node in a life that was its own */
	bool		has_answered;	/* it has replied to a request for votes of this process */
	uint32_t	reach;			/* so many entries are in its log, 0: not told */
	uint32_t	told_life;		/* it has told its address itself in this life: only a view of a later one knows better */
	uint32_t	sql_told_life;	/* the same for sql_address, which only its requests for votes tell */
	uint32_t	segment_told_life;	/* the generation in which it has reported told_segment, or 0 */
	uint8_t		told_segment;
	bool		link_lost;		/* its connection broke and was not made again */
	mg_link		link;
	mg_vouched	vouched;

	/* what it has acknowledged in this epoch */
	bool		acked;
	mg_seqno	held;
	mg_seqno	flushed;
	mg_seqno	delivered;
	mg_seqno	committed;
	mg_seqno	min_seen;
	bool		desynced;
	bool		drained;
	bool		catching_up;	/* it serves no clients yet */
	mg_seqno	pinned;			/* all keep the log behind it, for somebody that it gives its data; 0: no */
	mg_seqno	stored;			/* committed, and on its disk, as its last word says */
	mg_seqno	stuck;			/* it cannot apply this and waits for what is decided, 0: no */
	uint8_t		stuck_why;		/* mg_failure */
	bool		stuck_late;		/* that was there before it came in */
	mg_seqno	settled;		/* outcomes in the order up to here are carried out there */
	mg_seqno	failed_at;		/* the last nonzero `stuck` of this generation (hold.c) */
	mg_seqno	stored_known;	/* an earlier `stored` whose outcomes this node knows ... */
	mg_seqno	stored_next;	/* ... and one that replaces it ... */
	mg_seqno	stored_next_at; /* ... when this node has settled this seqno */
	bool		differs;		/* its data differs: it is about to leave */
	bool		awaits_applied; /* a client there waits for what others commit */
	int64_t		progress_us;	/* when it last was at the tip, or came nearer */
	int64_t		commit_us;		/* when `committed` last moved */
	mg_pace		pace;
	int64_t		lead_us;		/* LEAD was sent */

	uint64_t	vote_epoch;		/* it answered our asking for this epoch ... */
	uint8_t		vote_kind;		/* ... of this kind, with yes */
	uint64_t	promised;		/* of one that is no member here and asks for votes: the highest epoch that it has promised */

	mg_seqno	wait_delivered; /* learner: admitted once the leader has delivered this */
	bool		near;			/* learner: close enough to the tip */
	bool		admitted;		/* learner: told where to start ... */
	int64_t		asked_us;		/* ... and last asked for entries then, 0: not yet */
	int64_t		passed_on_us;	/* learner: another member's log reaches back to it; that one is to lead since then, 0: no */
	bool		leaving;		/* asked to leave ... */
	bool		resigns;		/* ... and to give up its vote */
	int64_t		opted_out_us;	/* when it last sent OPT_OUT, 0: never */
	int64_t		name_asked_us;	/* joiner: when it first asked for a running member's name, 0: never */
	uint32_t	stopping_life;	/* the life in which it last sent MG_ACK_STOPPING, else 0 */
	uint64_t	behind_from;	/* leader: mg_flow.bytes when it last kept up, or when this node began to lead */
	bool		replaced;		/* its node asks to join anew: it has lost its identity */
	uint64_t	replaced_probe; /* who asks in its place has to answer this before that is believed, 0: nobody does */
	bool		claimed;		/* a node has asked to join under its name since it last spoke; that proves nothing */
	mg_seqno	joined_at;		/* flow control waits for it only once it has committed this */
	int64_t		gone_us;		/* MG_PEER_GONE: since when */
	bool		only_addressed; /* MG_PEER_GONE: only for addressed messages, not for join requests */
	mg_line		line;
	mg_route	route;
	mg_peer_batch batch;
	mg_serving	serving;
	mg_sending	sending;
	uint32_t	lanes;			/* one bit for each lane of `shown` that may hold bytes */
	mg_seqno	part_seqno;		/* the piece of an entry that it asked for last ... */
	uint64_t	part_at;		/* ... from here on */
	mg_buf		out;			/* frame being built for this peer alone */
	mg_sending	showing[MG_LANES];	/* as `sending`, for this node's drafts; `done`: it has answered all up to this one */
	mg_shown	shown[MG_LANES];	/* its own drafts */
} mg_peer;

/* A bounded queue of seqnos, ascending. */
typedef struct mg_seqno_queue
{
	mg_seqno	ring[MG_FAILED_CAP];
	uint32_t	head,
				tail;
} mg_seqno_queue;

/* A transaction of this node that has reserved something. */
typedef struct mg_reservation
{
	uint64_t	trx_id;
	mg_seqno	seqno;			/* the log has all its keys from here on */
	uint64_t	last_msgno;		/* no later own message is of this transaction */
	uint64_t	renewal;		/* msgno of its last renewal, or 0 */
} mg_reservation;

/* A member with data that was evicted or has become absent. */
typedef struct mg_missed
{
	mg_seqno	at;				/* by this view, 0: none */
	bool		has_asked;		/* it left at its own request */
	char		name[MG_NAME_BYTES_MAX];	/* empty: the view before that one is not known */
} mg_missed;

/* An epoch's first entry in the own log. */
typedef struct mg_epoch_start
{
	uint64_t	epoch;
	mg_seqno	first;
} mg_epoch_start;

/* Which process has led which epoch, in no order (history.c). */
typedef struct mg_history
{
	uint64_t	broken_at;		/* this epoch began from data that differed: data that has not seen it is not the cluster's */
	uint32_t	n;
	struct
	{
		uint64_t	epoch;
		uint64_t	incarnation;
	}			led[MG_EPOCHS_MAX];
} mg_history;

/* The own branch, and what is known of others (branches.c). */
typedef struct mg_branches
{
	mg_branch	own;
	uint64_t	sought;			/* saved: the one to join; not own.id only with the operator's consent */
	bool		may_change;		/* the operator has ordered this join, and no branch is chosen yet */
	mg_branch	offered;		/* of mg_node.offer */
	bool		is_unverified;	/* that offer came with MG_REFUSED_UNVERIFIED */
	uint64_t	companions[MG_PEERS_MAX];	/* the processes in contact at the forced bootstrap ... */
	int64_t		invites_until;	/* ... may follow it until then */
	int64_t		held_until;		/* the node does not stand for election before that */
	bool		has_original;	/* it is a copy, and knows an address of its original (core/copy.h) */
	int64_t		searches_until;	/* it is not synced before that; 0: the search has not begun */
	mg_other_branch superseded_by;	/* without an address: none */
	mg_other_branch other;
	int64_t		other_since_us;
	int64_t		other_us;		/* when it was last heard, 0: never */
} mg_branches;

typedef enum mg_vote_kind
{
	MG_VOTE_NONE = 0,
	MG_VOTE_ASKING,				/* would you? nothing is promised */
	MG_VOTE_REAL,
	MG_VOTE_HANDOVER			/* real, and the leader itself wants it */
} mg_vote_kind;

#define MG_VOTE_REQUEST_BYTES	(8 + 1 + 8 + 8 + 8)	/* of the message, before its addresses */

/* In an acknowledgement. */
#define MG_ACK_DESYNCED		0x01	/* flow control need not wait for its sender */
#define MG_ACK_DIFFERS		0x02	/* its sender's data differs: it is about to leave */
#define MG_ACK_LATE			0x04	/* what it cannot apply was there before it came in */
#define MG_ACK_AWAITS		0x08	/* a client of its sender waits for what others commit; an earlier version does not say so */
#define MG_ACK_STOPPING		0x10	/* its sender is shutting down; earlier releases ignore this */
#define MG_ACK_CATCHING_UP	0x20	/* its sender serves no clients yet; earlier releases ignore this */
#define MG_ACK_KNOWS_LEASES	0x40	/* all read leases of views before its sender's have ended (core/read_grants.c) */
#define MG_ACK_DRAINED		0x80	/* its sender prefers not to lead; earlier releases ignore this */

/* Why somebody is no member any more. */
typedef enum mg_no_member
{
	MG_NO_MEMBER_VIEW = 0,		/* the view was changed */
	MG_NO_MEMBER_LOG,			/* the log does not reach back to what it needs */
	MG_NO_MEMBER_EARLIER_LIFE,	/* the member has been seen in a later life than this process's */
	MG_NO_MEMBER_ROLLED_BACK,	/* its disk lacks what it has acknowledged; earlier releases read it as the one before */
	MG_NO_MEMBER_ABSENT,		/* it keeps its vote, and can return in its next generation (core/voters.h) */
	MG_NO_MEMBER_COPY			/* the sender is that member (core/duplicate.h) */
} mg_no_member;

/* Can a snapshot help somebody who is refused? */
typedef enum mg_refusal
{
	MG_REFUSED = 0,				/* no */
	MG_REFUSED_TOO_OLD,			/* yes, and nothing of this cluster is lost with the data that it has */
	MG_REFUSED_DIFFERS,			/* yes, but it has transactions that this cluster has not */
	MG_REFUSED_BRANCH,			/* not without the operator's consent: the sender is on another branch */
	MG_REFUSED_DUPLICATE,		/* no: a running member has its name */
	MG_REFUSED_UNVERIFIED		/* as TOO_OLD, but the log cannot show that the cluster has all of its commits */
} mg_refusal;

/*
 * The entry behind the last delivered one while its writeset is looked through
 * and judged, which may take several rounds.
 */
typedef struct mg_judging
{
	mg_seqno	seqno;			/* 0: none */
	bool		known;			/* its verdict comes from stamps ... */
	bool		stamped_fail;	/* ... and is this */
	bool		opened;			/* a writeset that holds what it says; now it is certified */
	mg_writeset_opening opening;
} mg_judging;

/* What may still be done before the round ends. */
typedef struct mg_work
{
	uint64_t	bytes;			/* of writesets to be looked through */
	uint64_t	log_bytes;		/* to be appended to the log */
	uint64_t	keys;			/* to be judged */
	uint64_t	send;			/* bytes of large messages to peers */
	uint64_t	purge;			/* keys below the floor to be forgotten */
	uint32_t	answered;		/* peers whose question for entries has got its answer, a bit each */
} mg_work;

struct mg_node
{
	mg_node_config config;
	uint64_t	name_hash;
	uint64_t	cluster_hash;	/* name, uuid and branch */
	mg_node_state state;
	char		reason[MG_REASON_BYTES_MAX];
	int64_t		now_us;
	int64_t		last_step_us;
	int64_t		received_us;	/* when the last frame was read; can be later than "now_us" */
	uint64_t	random;			/* for election delays; seeded by the incarnation */

	mg_uuid		uuid;			/* of the data */
	mg_seqno	position;		/* deliver only above this */
	mg_seqno	base;			/* the queue began above this */

	/* identity and promises: durable (save.c) */
	mg_member_id self;			/* 0: not a member */
	uint32_t	life;
	uint64_t	lives[MG_LIVES_MAX];	/* incarnation in this life, in the one before, ...; 0: not known */
	uint64_t	promised;
	mg_member_id voted;			/* for whom, in `promised` */
	mg_view		latest;			/* newest in the own log */
	mg_view		old;			/* the members before latest.members_id */

	uint64_t	life_promised;	/* `promised` when this life began, or `doubt` */
	mg_seqno	at_seqno;		/* the entry that the data stood at when the log began anew behind it ... */
	uint64_t	at_epoch;		/* ... and its epoch */
	mg_member_id was;			/* joining: as which member its disk has spoken last, 0: none that it knows of */
	uint64_t	data_limit;		/* joining: no transaction of the data is of a higher epoch */
	uint64_t	doubt;			/* not 0: the data is ahead of the log since this was promised */
	mg_seqno	recovered;		/* the own log's end when this life began */
	mg_seqno	arbitrated;		/* arbitrator: the change of members it stands for ... */
	uint64_t	arbitrated_epoch;	/* ... and whose that is */
	uint64_t	told_epoch;		/* arbitrator: whose leader has told it of `latest`, in this process */

	/* epoch */
	uint64_t	epoch;
	mg_member_id leader;		/* 0: none */
	bool		leading;
	mg_seqno	lead_start;		/* the epoch's first entry: acknowledgements below it prove nothing */
	int64_t		leader_us;		/* heard of it, or took part in electing */
	int64_t		leader_missed_us;	/* when a member of the leader's segment last asked for votes */
	uint64_t	probe;			/* the leader has to answer this before the node is in the primary component (again), 0: nothing */
	int64_t		probe_us;		/* when it was asked last, 0: not yet */
	int64_t		probe_first_us; /* when this number was first sent, 0: not yet */
	int64_t		no_leader_us;	/* since when there is none, 0: there is one */
	mg_vote_kind electing;
	uint64_t	elect_epoch;
	uint64_t	wanted_epoch;	/* this process has asked for votes to lead it, 0: or an epoch has begun since */
	int64_t		elect_at;		/* 0: not set */
	uint64_t	seen_epoch;		/* highest that anybody spoke of */
	bool		resumed;		/* began with an identity: in search of the others ... */
	int64_t		resumed_us;		/* ... since then */
	mg_member_id doubted_by;	/* this arbitrator says that the node is no member any more, 0: none does */

	mg_view		view;			/* delivered */

	mg_seqno	delivered;
	mg_seqno	appended;
	uint64_t	append_at;		/* bytes of the record behind it that are handed out, 0: none */
	mg_seqno	ordered;
	mg_seqno	flushed;
	mg_seqno	committed;
	mg_seqno	stored;			/* up to here that survives a crash */
	uint32_t	generation;		/* of the log: counts truncations */
	mg_seqno	heard_delivered; /* known as agreed up to here: some member has delivered it */
	mg_seqno	log_first;		/* first seqno of the own log */
	mg_seqno	sync_at;		/* SYNCED once this is committed here, 0: no wait */
	mg_epoch_start epochs[MG_EPOCHS_MAX];
	uint32_t	n_epochs;
	mg_history	history;		/* saved: the log may have lost the views of an epoch */
	mg_branches branches;
	mg_reads	reads;
	mg_locks	locks;
	mg_vetoes	vetoes;
	mg_clocks	clocks;
	bool		own_leased[MG_PENDING_MAX]; /* by msgno: it was submitted with MG_SUBMIT_LEASED */
	mg_turns	turns;
	mg_slow_leader slow_leader;
	mg_sites	sites;
	mg_sole_writer sole_writer;
	mg_awaited	awaited;
	mg_relay	relay;
	mg_partners partners;
	mg_kept_state kept;
	mg_duplicate duplicate;
	const char *identity_loss;	/* see mg_node_identity_loss() */

	/* a leader that cannot exist in this node's history (former.c) */
	struct
	{
		uint64_t	incarnation;
		int64_t		since_us;
		int64_t		heard_us;
		bool		drains_log; /* entries that are known to be agreed need no leader */
	}			other_history;

	/* stamps: see take_stamps in deliver.c */
	mg_seqno	known_upto;		/* verdicts up to here come from stamps */
	mg_seqno	saved_known_upto;	/* of the earlier life */
	mg_seqno	stamped_upto;	/* stamps seen so far decide up to here */
	mg_seqno_queue stamped_failed; /* failed by stamp, at or below known_upto, not delivered yet */
	mg_seqno	prepared_end;	/* the last one that has ended a prepared transaction, 0: none */
	mg_seqno	last_statement; /* the last one that has passed with DDL, 0: none */
	mg_seqno_queue own_failed;	/* failed here, not named by a delivered stamp */
	mg_seqno	tail_cert_upto;	/* of the last entry in the queue */
	mg_seqno	tail_floor;
	mg_seqno	delivered_cert_upto;
	mg_seqno	delivered_floor;
	mg_seqno	last_floor;		/* leader: never goes back */

	/* from where on the own log is enough to go on from after a crash: see mg_mark_floor */
	mg_seqno	safe_floor;
	mg_seqno	mark_floor;
	mg_seqno	mark_at;		/* 0: no mark */
	mg_seqno	mark_by;		/* 0: not known yet */

	mg_cert    *cert;
	mg_judging	judging;
	mg_work		work;
	mg_entry   *entries;		/* MG_ENTRIES_MAX; none for an arbitrator */
	mg_flow    *flow;			/* the same, by seqno; says something of those above `base` */

	int			n_peers;		/* no later slot has ever been used */
	mg_peer		peers[MG_PEERS_MAX];
	mg_origin	origins[MG_MEMBERS_MAX + 1];
	uint64_t	payload_bytes;	/* in memory */
	struct
	{
		uint8_t    *bytes;
		uint64_t	len;
		bool		is_long;
	}			dying[MG_DYING_MAX];	/* large payloads that nobody needs any more */
	uint32_t	n_dying;
	mg_body		bodies[MG_BODIES_MAX];
	uint32_t	n_bodies;
	uint32_t	last_body;
	uint64_t	next_msgno;		/* own messages */
	uint64_t	own_undelivered; /* own messages below it are delivered */
	mg_seqno	own_seen[MG_PENDING_MAX];	/* last_seen of those that are not, by number */
	uint64_t   *large;			/* own large messages that are not delivered, ascending */
	uint32_t	n_large;
	uint32_t	cap_large;
	uint32_t	send_turn;
	mg_upload  *uploads;		/* own submissions that are not whole yet */
	uint32_t	n_uploads;
	uint32_t	cap_uploads;
	mg_upload	open_drafts[MG_OPEN_DRAFTS_MAX];	/* those that are not submitted yet */
	uint32_t	n_open_drafts;
	uint64_t	n_drafts;		/* of this life */
	mg_reservation reservations[MG_RESERVATIONS_MAX];
	uint32_t	n_reservations;
	mg_seqno	seen_to_come;	/* no submission that is still to come has a lower last_seen */
	uint32_t	order_turn;		/* round robin over origins */
	uint32_t	order_run;		/* seqnos that this origin has got in its turn */
	int64_t		ordered_us;		/* when a message was last ordered */
	bool		order_gathers;	/* a message waits for the leader's flush */

	mg_buf		out_all;		/* frame being built for all data members */
	mg_buf		out_clients;	/* its copy for those that get the payloads from a relay */
	mg_buf		scratch;
	bool		ack_due;		/* to all, at the end of this round */
	uint32_t	ack_urgent;		/* peers that wait for an acknowledgement */
	int64_t		ack_lazy_us;	/* the others get it by then at the latest, 0: they have it ... */
	int64_t		ack_idle_us;	/* ... or need not hurry: by then */
	int64_t		ack_leader_us;	/* the leader gets it by then; 0: it has it */
	mg_seqno	ack_committed;	/* in the last one that the leader got */
	bool		awaits_applied; /* a client here waits until all members have committed its transaction */
	int64_t		last_ack_us;
	int64_t		links_us;		/* when the links were last checked */
	int64_t		last_join_us;
	int64_t		join_since_us;
	bool		doubts_refusal;	/* since then one has come from a leader that may be of the past */
	int64_t		last_fetch_us;
	int64_t		next_fetch_us;
	mg_missing	missing;
	int64_t		handover_us;
	mg_member_id yields_to;		/* leader: this member is to lead in its place ... */
	int64_t		yields_us;		/* ... and nothing is ordered until then */
	int64_t		commit_us;		/* when `committed` last moved */
	mg_pace		pace;
	struct
	{
		int			oldest_release; /* earlier releases are refused for good; this is saved */
		bool		is_ready;	/* the conditions of MG_UPGRADE_READY held at the last test */
		bool		is_complete;	/* this node has reached MG_UPGRADE_COMPLETE */
		int64_t		old_member_us;	/* when a member was last refused as too old; 0: never */
		int64_t		old_in_view_us; /* the same for a generation that the newest view names */
	}			upgrade;		/* see core/release.h */
	uint64_t	frames_damaged;
	uint64_t	held_back_us;	/* leader: so long commits have waited for a member that lags ... */
	int64_t		held_back_since;	/* ... and wait now, 0: they do not */
	int64_t		refused_told_us;	/* when the log last said that a frame was refused, 0: never ... */
	uint64_t	refused_untold; /* ... and how many were since then */
	int64_t		met_since_us;	/* so many unknown processes have asked something ... */
	uint32_t	met;			/* ... since then */
	bool		answer_due;		/* a command waits for its answer */
	char		loss[MG_REASON_BYTES_MAX];	/* what a forced bootstrap may lose: a part of its answer */
	bool		leave_asked;
	bool		rebuilds;		/* it leaves for a rebuild, and keeps its vote */
	bool		abandons;		/* the same, and the others need no majority any more */
	bool		shuts_down;		/* the process is about to end, and the node may keep its vote */
	int64_t		opted_out_us;	/* when it last sent OPT_OUT */
	int64_t		stop_us;		/* the process shuts down, and asks to leave at this time; else 0 */
	bool		more_to_deliver;	/* the last round did not get to the end */
	bool		desynced;
	bool		drained;
	mg_seqno	pinned;
	bool		wants_snapshot;	/* joining: whatever its data is */
	bool		again;			/* joining: it was admitted before, and goes on with what it has got */
	mg_view	   *offer;			/* who could give a snapshot, NULL: none is needed */
	bool		over;			/* EVICTED was said: silent from now on */

	/* what could not be applied: outcome.c */
	mg_seqno	stuck;			/* the owner holds still at it, 0: no */
	uint8_t		stuck_why;		/* mg_failure */
	mg_seqno	member_since;	/* the view that took this node in, 0 if that is not in its log */
	bool		differs;		/* its data differs: it leaves */
	char		differs_why[MG_REASON_BYTES_MAX];
	mg_outcome	outcomes[MG_OUTCOMES_MAX];	/* delivered, the newest at n_outcomes - 1, modulo */
	uint32_t	n_outcomes;
	mg_missed	missed[MG_MEMBERS_MAX];	/* the last ones, whose nodes have not come back */
	mg_seqno	last_restart;	/* the newest delivered view with a new generation of a data member */
	mg_seqno	last_outcome;	/* the newest delivered entry of that kind */
	mg_seqno	unsettled;		/* the first that the owner has not carried out is there or later, 0: none */
	mg_seqno	ordered_outcome;	/* the last that has got a place, which it may have lost since */
	mg_seqno	deciding;		/* leader: its own outcome that is under way
								 * (not delivered yet), or was the last */
	bool		overflown;		/* the own log holds more than fits */
	mg_seqno	unknown_format; /* first entry that this build cannot read, 0: none */
	int64_t		last_entries_us;
	mg_effects *fx;				/* during a step */
};

/* Takes part in its epoch: nothing higher is promised. */
static inline bool
mg_active(const mg_node *node)
{
	return node->epoch != 0 && node->leader != 0 &&
		node->promised == node->epoch;
}

static inline mg_entry *
mg_entry_at(const mg_node *node, mg_seqno seqno)
{
	return &node->entries[seqno & MG_ENTRY_MASK];
}

/* What a payload counts for MG_PAYLOAD_BYTES_MAX: the owner may keep a long one elsewhere. */
static inline uint64_t
mg_in_memory(const mg_node *node, uint64_t len)
{
	return len > node->config.long_bytes ? 0 : len;
}

static inline bool
mg_is_arbitrator(const mg_node *node)
{
	return node->config.role == MG_ROLE_ARBITRATOR;
}

/* Is the newest change of members not known as agreed? */
static inline bool
mg_is_joint(const mg_node *node)
{
	return node->latest.members_id > node->delivered && node->latest.members_id > node->heard_delivered;
}

/* Up to which entry has the owner carried out what was decided? */
static inline mg_seqno
mg_settled(const mg_node *node)
{
	return node->unsettled != 0 ? node->unsettled - 1 : node->delivered;
}

/* Is this process shutting down, with no transaction of its own in progress? */
static inline bool
mg_is_stopping(const mg_node *node)
{
	return node->stop_us != 0 && node->own_undelivered == node->next_msgno;
}

/* Has this member stopped delivering because its appliers are far behind? */
static inline bool
mg_peer_is_far_behind(const mg_peer *p)
{
	return p->acked && p->stuck == 0 && !p->differs && p->delivered >= p->committed + MG_UNCOMMITTED_MAX;
}

/* See mg_node_awaits_flush(). */
static inline bool
mg_awaits_flush(const mg_node *node)
{
	mg_seqno	last = node->partners.flush_due_us != 0 ? node->partners.flushing : node->appended;

	return node->flushed < last && node->delivered < last;
}

static inline bool
mg_is_batched(const mg_node *node, mg_seqno seqno)
{
	return seqno > node->partners.hurried && seqno <= node->partners.batched &&
		node->flow[seqno & MG_ENTRY_MASK].partners != 0;
}

/* Does this node flush and acknowledge the entry at once?  All do unless it is batched. */
static inline bool
mg_is_partner(const mg_node *node, mg_seqno seqno)
{
	return !mg_is_batched(node, seqno) || node->flow[seqno & MG_ENTRY_MASK].is_partner;
}

/* The earlier of a time and a deadline, which is 0 if it is not set. */
static inline int64_t
mg_earlier(int64_t at_us, int64_t deadline_us)
{
	return deadline_us != 0 && deadline_us < at_us ? deadline_us : at_us;
}

static inline bool
mg_is_large(const mg_node *node, size_t len)
{
	return len > node->config.chunk_bytes;
}

static inline bool
mg_is_draft(const mg_node *node, size_t len)
{
	return len > node->config.draft_bytes;
}

/* ---- effect.c ---- */
extern mg_effect *mg_fx_add(mg_node *node, mg_effect_type type);
extern size_t mg_fx_text(mg_node *node, const char *text);
extern void mg_fx_log(mg_node *node, const char *format, ...) __attribute__((format(printf, 2, 3)));

/*
 * A member as log lines name it: 'node "n1"', or 'member 17' if its name is unknown.  The name
 * is looked up in `view` (which may be NULL), then in the node's own views and peers.
 */
typedef struct mg_label
{
	char		text[MG_NAME_BYTES_MAX + sizeof("node \"\"")];
} mg_label;

extern mg_label mg_member_label(const mg_node *node, const mg_view *view, mg_member_id id);

extern void mg_fx_answer(mg_node *node, bool ok, const char *text, const char *hint);
extern void mg_node_shift(mg_node *node, mg_node_state to, const char *why);
extern void mg_node_shift_synced(mg_node *node, const char *why);

/* ---- save.c ---- */
extern uint64_t mg_state_hash(const mg_node *node, uint64_t branch);
extern void mg_state_rehash(mg_node *node);
extern void mg_state_save(mg_node *node);
extern void mg_state_restore(mg_node *node, const void *bytes, size_t len);
extern void mg_life_begins(mg_node *node, uint32_t life);
extern bool mg_life_was_own(const mg_node *node, uint32_t life, uint64_t incarnation);
extern mg_member_id mg_former_self(const mg_node *node);
extern bool mg_still_counts(const mg_node *node);

/* ---- state.c ---- */
extern void mg_state_recover(mg_node *node, const mg_input *in);
extern void mg_state_start(mg_node *node, bool intact);
extern void mg_log_from_data(mg_node *node);

/* ---- payload.c ---- */
extern uint8_t *mg_payload_alloc(mg_node *node, uint64_t len, bool must);
extern void mg_payload_free(mg_node *node, uint8_t *bytes, uint64_t len);
extern void mg_payloads_tidy(mg_node *node, bool all);
extern uint8_t *mg_payload_copy(mg_node *node, const void *bytes, size_t len, bool must);
extern bool mg_assembly_begin(mg_node *node, mg_assembly *a, uint64_t len) MG_MUST_USE;
extern bool mg_assembly_grow(mg_node *node, mg_assembly *a, uint64_t len);
extern void mg_assembly_free(mg_node *node, mg_assembly *a);
extern bool mg_assembly_take(mg_assembly *a, uint64_t offset, const uint8_t *bytes, uint32_t n);
extern bool mg_assembly_is_done(mg_node *node, mg_assembly *a, mg_member_id from);

/* ---- shown.c ---- */
extern void mg_look_end(mg_looking *l);
extern void mg_shown_tell(mg_node *node, int i, int lane, const void *bytes, uint64_t offset, size_t len, uint64_t total);
extern void mg_drafts_look_anew(mg_node *node);
extern void mg_named_drop(mg_node *node, mg_member_id member, uint64_t draft);
extern int	mg_shown_lane(const mg_node *node, int i, uint64_t number);
extern void mg_shown_drop_lane(mg_node *node, int i, int lane);
extern void mg_shown_drop(mg_node *node, int i);
extern void mg_shown_drop_ordered(mg_node *node, int i, uint64_t trx_id);

/* ---- origin.c ---- */
extern void mg_pending_renew(mg_node *node, mg_pending *p);
extern mg_origin *mg_origin_find(mg_node *node, mg_member_id id);
extern void mg_origin_clear(mg_node *node, mg_origin *o);
extern mg_origin *mg_origin_get(mg_node *node, mg_member_id id);
extern mg_pending *mg_origin_next_to_order(const mg_node *node, const mg_origin *o);
extern void mg_origin_expect(mg_node *node, mg_origin *o, uint64_t next_msgno);
extern void mg_origin_in_life(mg_node *node, mg_origin *o, uint32_t life);
extern void mg_origin_begins_life(mg_node *node, mg_origin *o, uint32_t life);
extern void mg_pending_free(mg_node *node, mg_pending *p);

/* ---- core/link.c, beside core/link.h ---- */
extern int64_t mg_suspect_us(const mg_node *node, const mg_peer *p);
extern int64_t mg_inactive_us(const mg_node *node, const mg_peer *p);

/* ---- peer.c ---- */
extern void mg_read_sql_address(mg_reader *r, char *to, size_t cap);
extern int	mg_peer_of_incarnation(const mg_node *node, uint64_t incarnation);
extern int	mg_peer_of_member(const mg_node *node, mg_member_id id);
extern int	mg_peer_of_address(const mg_node *node, const char *address);
extern void mg_peer_moved(mg_node *node, int i, const char *address);
extern int	mg_peer_add(mg_node *node, mg_peer_kind kind, const char *address);
extern bool mg_may_meet(mg_node *node, uint64_t incarnation);
extern int	mg_peer_for_answer(mg_node *node, uint64_t incarnation, const char *address);
extern int	mg_peer_for_notice(mg_node *node, const char *address);
extern void mg_peer_remove(mg_node *node, int i);
extern void mg_peer_begins_life(mg_node *node, int i, uint64_t incarnation, uint32_t life);
extern void mg_peer_is_member(mg_node *node, int i, const mg_member *member);
extern void mg_peer_forget_acks(mg_peer *p);
extern void mg_peers_follow(mg_node *node, const mg_view *view, bool drop_others);
extern bool mg_member_is_heard(const mg_node *node, mg_member_id id);
extern bool mg_peer_is_away(const mg_node *node, int i);

extern size_t mg_msg_all(mg_node *node, mg_msg_type type);
extern size_t mg_msg_peer(mg_node *node, int i, mg_msg_type type);
extern size_t mg_msg_deferred(mg_node *node, int i, mg_msg_type type);	/* in mg_peer_batch.frame */
extern void mg_send_frames(mg_node *node);
extern void mg_peers_tick(mg_node *node);

/* core/release.c */
#define MG_OLD_RELEASE		"has not completed the upgrade to mgrepl " MG_PREVIOUS_RELEASE_NAME
#define MG_OLD_RELEASE_HINT	"Upgrade all nodes, arbitrators and extensions to " MG_PREVIOUS_RELEASE_NAME \
	" first, or stop them all and upgrade them together."
extern bool mg_is_old_release(const mg_node *node, const mg_frame_header *fh);
extern void mg_release_note_old_frame(mg_node *node, const mg_frame_header *fh);
extern bool mg_hears_old_member(const mg_node *node);
#define MG_LATE_RELEASE		"runs mgrepl " MG_PREVIOUS_RELEASE_NAME ", but the cluster has been upgraded to " MG_RELEASE_NAME
extern bool mg_is_late_release(const mg_node *node, const mg_frame_header *fh);
extern void mg_release_note_frame(mg_node *node, int i, const mg_frame_header *fh);
extern void mg_release_on_report(mg_node *node, bool is_updated, bool is_complete);
extern void mg_release_tick(mg_node *node);
extern void mg_put_payload(mg_node *node, const mg_pending *p);
extern void mg_put_payload_except(mg_node *node, uint32_t omitted, const mg_pending *p);
extern void mg_put_payload_for(mg_node *node, int i, const mg_pending *p);
extern bool mg_message_is_whole(mg_node *node, const mg_reader *r);
extern void mg_put_ack(mg_node *node);
extern void mg_put_acks(mg_node *node);
extern void mg_ack_tick(mg_node *node);
extern void mg_ack_all(mg_node *node, bool awaited);
extern void mg_ack_wanted(mg_node *node, mg_seqno seqno);
extern void mg_ack_committed(mg_node *node);
extern mg_seqno mg_min_seen(mg_node *node);

/* ---- upload.c ---- */
extern void mg_put_void(mg_node *node, int i, uint64_t draft);
extern void mg_draft_end(mg_node *node, const mg_upload *u);
extern mg_upload *mg_upload_find(mg_node *node, int32_t slot);
extern mg_upload *mg_upload_add(mg_node *node, const mg_input *in);
extern mg_upload *mg_upload_begin(mg_node *node, const mg_input *in);
extern void mg_upload_refuse(mg_node *node, mg_upload *u, mg_unsent kind, mg_member_id by, const char *why);
extern void mg_upload_end(mg_node *node, mg_upload *u);
extern bool mg_upload_take(mg_upload *u, const mg_input *in);
extern bool mg_upload_is_right(const mg_upload *u);

/* ---- out.c ---- */
extern void mg_own_submissions_unknown(mg_node *node);
extern void mg_inconsistent(mg_node *node, const char *why);
extern void mg_give_up_membership(mg_node *node, const char *why);

/* ---- queue.c ---- */
extern void mg_queue_push(mg_seqno_queue *q, mg_seqno s);
extern bool mg_queue_empty(const mg_seqno_queue *q);
extern mg_seqno mg_queue_front(const mg_seqno_queue *q);
extern uint32_t mg_queue_above(const mg_seqno_queue *q, mg_seqno s);
extern void mg_entry_add(mg_node *node, const mg_entry_header *h, uint8_t *payload, uint64_t len);
extern void mg_entry_drop(mg_node *node, mg_seqno seqno);
extern void mg_append_ready(mg_node *node);
extern void mg_unorder(mg_node *node, mg_seqno to);
extern void mg_truncate(mg_node *node, mg_seqno to);
extern void mg_rebase(mg_node *node, mg_seqno base);
extern uint64_t mg_epoch_of(const mg_node *node, mg_seqno seqno);
extern void mg_own_stream_begin(mg_node *node);
extern void mg_resend_own(mg_node *node, bool all);

/* ---- chunk.c ---- */
extern void mg_large_add(mg_node *node, uint64_t msgno);
extern bool mg_large_is_spread(const mg_node *node, uint64_t msgno);
extern void mg_put_chunks(mg_node *node);
extern void mg_on_chunk(mg_node *node, int i, mg_reader *r);
extern void mg_on_chunk_ack(mg_node *node, int i, mg_reader *r);
extern void mg_put_entry_part(mg_node *node, const mg_input *in);
extern mg_entry *mg_take_entry_part(mg_node *node, int i, mg_seqno seqno, const mg_entry_header *h, uint64_t total,
									uint64_t offset, mg_reader *r);

extern void mg_put_pieces(mg_node *node, int i, mg_sending *s, mg_msg_type type, uint8_t flags, const uint8_t *bytes);
extern void mg_put_pieces_ack(mg_node *node, int i, mg_msg_type type, uint64_t number, uint64_t upto, uint8_t how);
extern void mg_sending_begin(mg_node *node, mg_sending *s, uint64_t number, uint64_t len);
extern void mg_sending_acked(mg_node *node, int i, mg_sending *s, uint64_t upto, bool gap);
extern mg_entry *mg_entry_that_waits(mg_node *node, const mg_origin *o, mg_member_id member, uint64_t msgno);

/* ---- core/draft/lanes.c ---- */
extern uint64_t mg_draft_base(mg_member_id member);
extern void mg_draft_begin(mg_node *node, mg_upload *u);

/* ---- draft.c ---- */
extern void mg_put_named(mg_node *node, uint64_t msgno, const mg_upload *u);
extern uint32_t mg_draft_holders(const mg_node *node, const mg_upload *u);
extern void mg_show_drafts(mg_node *node);
extern void mg_on_draft(mg_node *node, int i, mg_reader *r, bool is_open);
extern void mg_on_draft_ack(mg_node *node, int i, mg_reader *r);
extern void mg_on_named(mg_node *node, int i, mg_reader *r);
extern void mg_on_ahead(mg_node *node, const mg_input *in);
extern void mg_on_body(mg_node *node, uint64_t number, bool taken);

/* ---- trial.c ---- */
typedef enum mg_trial_result
{
	MG_TRIAL_OPEN = 0,
	MG_TRIAL_PASSED,
	MG_TRIAL_REFUSED			/* the upload has ended */
} mg_trial_result;

extern bool mg_trial_asks(const mg_node *node, const mg_peer *p);
extern mg_trial_result mg_trial_judge(mg_node *node, mg_upload *u);

/* ---- body.c ---- */
extern void mg_body_begin(mg_node *node, const mg_assembly *a);
extern void mg_body_grow(mg_node *node, const mg_assembly *a);
extern bool mg_body_is_settled(mg_node *node, const uint8_t *bytes);
extern const uint8_t *mg_body_settle(mg_node *node, uint64_t number, bool taken);
extern void mg_body_end(mg_node *node, const uint8_t *bytes);
extern uint32_t mg_body_use(mg_node *node, const uint8_t *bytes);

/* ---- quorum.c ---- */
extern bool mg_quorum_heard(const mg_node *node, const mg_view *without);
extern bool mg_quorum_votes(const mg_node *node);
extern bool mg_quorum_delivers(const mg_node *node, uint32_t members);
extern bool mg_quorum_has(const mg_node *node, const mg_entry *e);
extern mg_seqno mg_agreed(const mg_node *node);
extern bool mg_quorum_knows_self(const mg_node *node);

/* ---- deliver.c ---- */
extern void mg_mark_floor(mg_node *node);
extern void mg_deliver_ready(mg_node *node, uint32_t max);	/* UINT32_MAX: all, in one go */
extern void mg_deliver_finish(mg_node *node);
extern void mg_cert_tidy(mg_node *node);
extern void mg_work_refill(mg_node *node);

/* ---- flow.c ---- */
extern void mg_flow_note(mg_node *node, const mg_entry *e);
extern mg_flow_limit mg_flow_judge(mg_node *node);
extern bool mg_flow_has_room(const mg_node *node, const mg_flow_limit *limit);
extern void mg_flow_count(mg_node *node, bool held_back);
extern void mg_flow_lag(const mg_node *node, mg_seqno committed, uint64_t *bytes, int64_t *us);

/* ---- order.c ---- */
extern mg_seqno mg_cluster_floor(mg_node *node);
extern void mg_order_pending(mg_node *node, mg_seqno disputed);
extern void mg_order_outcome(mg_node *node, const mg_outcome *outcome);
extern void mg_order_view(mg_node *node, mg_view *view);

/* ---- lead.c ---- */
extern void mg_lead_membership(mg_node *node);
extern void mg_on_expel(mg_node *node, const char *name);
extern void mg_on_expel_request(mg_node *node, int i, mg_reader *r);

/* ---- outcome.c ---- */
extern const mg_outcome *mg_outcome_of(const mg_node *node, mg_seqno seqno);
extern bool mg_members_changed_since(const mg_node *node, mg_seqno seqno);
extern void mg_lose(mg_node *node, const char *why);
extern void mg_on_stuck(mg_node *node, mg_seqno seqno, uint8_t why);
extern void mg_on_settled(mg_node *node, mg_seqno seqno);
extern void mg_deliver_outcome(mg_node *node, const mg_entry *e);
extern void mg_decide_outcome(mg_node *node);
extern mg_seqno mg_failed_on_majority(const mg_node *node);
extern bool mg_will_differ(const mg_node *node);
extern void mg_is_out(mg_node *node);
extern void mg_outcome_follow_view(mg_node *node, const mg_view *view);
extern void mg_missed_forget(mg_node *node, const char *name);
extern bool mg_awaits_right_data(const mg_node *node);

/* ---- hold.c ---- */
extern void mg_hold_note_ack(const mg_node *node, mg_peer *p);

/* ---- check.c ---- */
extern void mg_node_check(const mg_node *node);

/* ---- former.c ---- */
extern bool mg_member_is_over(const mg_node *node, mg_member_id id);
extern void mg_put_reply_head(mg_node *node, int i, uint8_t kind, const char *whom);
extern void mg_put_redirect(mg_node *node, int i);
extern void mg_put_not_member(mg_node *node, int i, mg_member_id whom, mg_no_member why, uint64_t incarnation);
extern void mg_doubt_ends(mg_node *node, const char *why);
extern void mg_on_not_member(mg_node *node, const mg_frame_header *fh, mg_reader *r);
extern bool mg_on_own_life(mg_node *node, const mg_frame_header *fh, int i, uint32_t life, uint64_t incarnation);
extern void mg_leave_history(mg_node *node, const char *why);
extern bool mg_meets_other_history(mg_node *node, const mg_frame_header *fh, bool is_stale);
extern bool mg_may_be_rolled_back(mg_node *node, const mg_frame_header *fh, int i, mg_msg_type type, mg_reader body);

/* ---- branches.c ---- */
extern void mg_branch_note_companions(mg_node *node, bool differed);
extern void mg_branch_begin(mg_node *node, const mg_input *in, bool was_member);
extern void mg_branch_enter(mg_node *node, const mg_branch *branch);
extern bool mg_branch_is_sought(const mg_node *node, const mg_uuid *uuid, const mg_branch *branch);
extern void mg_branch_relay_superseder(mg_node *node, int i);
extern void mg_branch_announce(mg_node *node, const char *address);
extern bool mg_branch_turns_away(mg_node *node, const mg_frame_header *fh, const mg_uuid *uuid, const char *address);
extern bool mg_branch_explain(const mg_node *node, char *to, size_t cap);
extern bool mg_branch_takes(mg_node *node, const mg_frame_header *fh, mg_msg_type type, mg_reader body);

/* ---- history.c ---- */
extern uint64_t mg_history_leader(const mg_node *node, uint64_t epoch);
extern bool mg_history_differs(const mg_node *node, uint64_t epoch, uint64_t incarnation);
extern bool mg_history_log_differs(const mg_node *node, const mg_history *other);
extern bool mg_history_came_by_force(const mg_node *node);
extern void mg_history_note(mg_node *node, uint64_t epoch, uint64_t incarnation);
extern void mg_history_note_view(mg_node *node, const mg_view *view);
extern void mg_history_adopt(mg_node *node, uint64_t epoch, const mg_history *other);
extern void mg_history_encode(mg_buf *b, const mg_history *h);
extern void mg_history_decode(mg_reader *r, mg_history *h);

/* ---- elect.c ---- */
extern bool mg_may_lead(const mg_member *member);
extern uint64_t mg_site_rank(const mg_node *node, mg_member_id id);
extern bool mg_leader_is_there(const mg_node *node);
extern void mg_put_epochs(const mg_node *node, mg_buf *b);
extern uint32_t mg_read_epochs(mg_reader *r, mg_epoch_start *table);
extern void mg_begin_epoch(mg_node *node, uint64_t epoch, mg_member_id leader);
extern uint64_t mg_new_probe(mg_node *node);
extern void mg_put_probe(mg_node *node, int i, uint64_t number, bool answer);
extern void mg_want_answer(mg_node *node);
extern void mg_probe_tick(mg_node *node);
extern void mg_on_probe(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r);
extern mg_member_id mg_first_id(uint64_t epoch);
extern void mg_elect_tick(mg_node *node);
extern void mg_become_leader(mg_node *node);
extern void mg_put_lead(mg_node *node, int i);
extern void mg_tell_arbitrators(mg_node *node, bool at_once);
extern void mg_on_vote_request(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r);
extern void mg_on_vote_reply(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r);
extern void mg_on_handover(mg_node *node, int i);
extern void mg_no_leader(mg_node *node, const char *why);
extern bool mg_epoch_is_absurd(const mg_node *node, uint64_t epoch);
extern void mg_read_addresses(mg_node *node, mg_reader *r, bool believe);
extern void mg_put_vote_reply(mg_node *node, int i, uint64_t epoch, uint8_t kind, bool granted);

/* ---- follow.c ---- */
extern mg_seqno mg_common_point(const mg_node *node, const mg_epoch_start *table, uint32_t n);
extern void mg_on_lead(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r);
extern void mg_on_earlier_life(mg_node *node, const mg_frame_header *fh, mg_reader *r);

/* ---- admit.c ---- */
extern bool mg_is_good_successor(const mg_node *node, const mg_peer *p);
extern bool mg_yield_to(mg_node *node, const mg_peer *p, int64_t for_us);
extern void mg_yield_tick(mg_node *node);
extern void mg_put_refuse(mg_node *node, int i, mg_refusal kind, const char *text, const char *hint);
extern void mg_refuse_name(mg_node *node, int i, const mg_member *has_it);
extern int	mg_holder_of_name(const mg_node *node, const char *name);
extern bool mg_has_room_for(const mg_node *node, const char *name);
extern void mg_on_join_request(mg_node *node, const mg_frame_header *fh, mg_reader *r);
extern bool mg_join_request_is_of(mg_reader r, const char *name, bool arbitrator);	/* one that cannot be read is */
extern void mg_on_joiner_lives(mg_node *node, const mg_frame_header *fh, mg_reader *r);

/* ---- join.c ---- */
extern void mg_put_join_request(mg_node *node, int i);
extern void mg_on_join_reply(mg_node *node, const mg_frame_header *fh, mg_reader *r);
extern void mg_on_redirect(mg_node *node, mg_reader *r);
extern void mg_on_refuse(mg_node *node, const mg_frame_header *fh, mg_reader *r, bool same_version);
extern void mg_join_failed(mg_node *node, const char *text, const char *hint);
extern void mg_join_tick(mg_node *node);
extern void mg_on_bootstrap(mg_node *node, const mg_input *in);
extern void mg_on_join(mg_node *node, const char *addresses, bool with_snapshot, bool ordered);
extern bool mg_next_address(const mg_node *node, const char **addresses, char address[MG_ADDRESS_BYTES_MAX]);
extern void mg_on_addresses(mg_node *node, const char *addresses, bool of_parent);
extern void mg_on_kept(mg_node *node, const char *addresses, mg_seqno first, mg_seqno last);
extern void mg_on_leave(mg_node *node);
extern void mg_on_shutdown(mg_node *node, uint64_t delay_ms);
extern void mg_leave_tick(mg_node *node);
extern void mg_opt_out_tick(mg_node *node);

/* ---- receive.c ---- */
extern void mg_on_receive(mg_node *node, const mg_input *in);
extern void mg_on_log_read(mg_node *node, const mg_input *in);

#endif							/* MG_CORE_GROUP_GROUP_H */
