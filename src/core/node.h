/*
 * core/node.h - one node of the cluster as a deterministic state machine.
 *
 * Decides: membership, the one order, delivery, certification.  Inputs come in
 * through mg_node_step, effects go out in a list; no clock, no socket, no file,
 * no thread, no randomness inside: the same inputs give the same effects on any
 * machine.  The owner (the provider worker, or a simulation) feeds inputs in
 * rounds: any number of inputs, then one MG_IN_ROUND_END, which orders, delivers
 * and closes the frames, so that a round's messages share a frame; after that
 * it carries out the effects in their order and calls mg_effects_reset.
 *
 * A new node whose directory holds the state of an earlier life first gets
 * MG_IN_RESTORE (what the last SAVE held), MG_IN_RECOVER for each entry of its
 * own log in ascending order, then MG_IN_START.  It resumes its membership by
 * itself; one without such a state stays OPEN until it is told to bootstrap or
 * to join.
 *
 * SAVE, TRUNCATE and RESET_LOG are promises: the owner makes them durable
 * before it carries out the effects behind them; if it cannot, the node ends
 * there (as a crash), it never goes on.  Before a RESET_LOG what is committed here
 * becomes durable: the old log could bring it back, and goes.
 *
 * States (transitions only through mg_node_shift, which knows the table of
 * those that are possible: mg_node_may_shift):
 *	 OPEN        -> PRIMARY (command join)  -> JOINED (bootstrap)
 *	             -> NON_PRIMARY (start of a member of an earlier life)
 *	 PRIMARY     -> JOINER (admitted, or a snapshot is needed) -> OPEN (refused)
 *	 JOINER      -> JOINED (the view that takes it in is in its log) -> OPEN (given up)
 *	             -> PRIMARY (nothing comes from its leader any more)
 *	 JOINED      -> SYNCED, DONOR (all up to that view committed here)
 *	 SYNCED      -> DONOR (desynced) -> NON_PRIMARY (no leader, no majority)
 *	             -> OPEN (left)  -> INCONSISTENT (verdict or history differs)
 *	 DONOR       as SYNCED in all but one: flow control does not wait for it
 *	 NON_PRIMARY -> SYNCED, DONOR (the primary component is there, caught up with
 *	                it); when the cluster went on without this node: effect
 *	                EVICTED, the owner makes a new node, which joins or resumes
 *	 INCONSISTENT -> OPEN (left)
 *
 * Protocol: docs/internals/protocol.md; why it is right: docs/internals/invariants.md.  A log
 * replicated under epochs with one leader each, elected by a quorum of the last
 * primary view; views are entries of that log.
 *
 * Limits: MG_PENDING_MAX unordered messages per origin (more are dropped and
 * fetched or sent again later), MG_ENTRIES_MAX undelivered entries (the leader
 * stops ordering at half of that), MG_PAYLOAD_BYTES_MAX of waiting payloads.
 */
#ifndef MG_CORE_NODE_H
#define MG_CORE_NODE_H

#include "core/base.h"
#include "core/branch.h"
#include "core/buf.h"
#include "core/cert.h"
#include "core/saved_state.h"
#include "core/trial.h"
#include "core/wire.h"

#define MG_PEERS_MAX			32
#ifndef MG_PENDING_MAX				/* fuzzing is faster, and meets them, with lower ones */
#define MG_PENDING_MAX			4096		/* power of two */
#endif
#ifndef MG_ENTRIES_MAX
#define MG_ENTRIES_MAX			65536		/* power of two */
#endif
#define MG_PAYLOAD_BYTES_MAX	(UINT64_C(2) * 1024 * 1024 * 1024)
#define MG_FETCH_BYTES			(1024u * 1024u)
#define MG_SEEDS_MAX			MG_MEMBERS_MAX
#define MG_LANES				16			/* concurrent drafts of one origin; further ones wait */

typedef struct mg_node mg_node;

typedef enum mg_node_state
{
	MG_STATE_OPEN = 0,
	MG_STATE_PRIMARY,
	MG_STATE_JOINER,
	MG_STATE_JOINED,
	MG_STATE_SYNCED,
	MG_STATE_DONOR,
	MG_STATE_NON_PRIMARY,
	MG_STATE_INCONSISTENT,
	MG_STATE_COUNT				/* not a state */
} mg_node_state;

extern bool mg_node_may_shift(mg_node_state from, mg_node_state to);

static inline bool
mg_state_is_joining(mg_node_state state)
{
	return state == MG_STATE_PRIMARY || state == MG_STATE_JOINER || state == MG_STATE_JOINED;
}

/* In the primary component and level with it: takes submissions. */
static inline bool
mg_state_is_synced(mg_node_state state)
{
	return state == MG_STATE_SYNCED || state == MG_STATE_DONOR;
}

typedef struct mg_node_config
{
	mg_role		role;			/* an arbitrator has no log and no data: it votes */
	uint8_t		segment;		/* members of other segments get the wan_ timeouts */
	char		name[MG_NAME_BYTES_MAX];
	char		cluster_name[MG_NAME_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];	/* told to peers */
	char		sql_address[MG_ADDRESS_BYTES_MAX];	/* told to peers: where clients reach the server, or "" */
	uint64_t	incarnation;	/* random, not 0 */
	uint64_t	data_epoch;		/* the highest of which the node has delivered entries for its data; 0: not known */
	mg_branch	branch;			/* as the data records it; see mg_node_branch */
	mg_other_branch superseded_by;	/* likewise; see mg_node_superseded_by.  No address: none */
	uint64_t	uncommitted;	/* so many seqnos up to the position are delivered, but not committed yet: the
								 * process around the node began anew, what applies goes on */
	uint32_t	weight;
	int64_t		keepalive_us;
	int64_t		suspect_us;		/* a leader silent for so long is replaced; no majority for so long: no writes */
	int64_t		inactive_us;	/* a member silent, or without progress, for so long is evicted */
	int64_t		wan_suspect_us;	/* 0: as suspect_us */
	int64_t		wan_inactive_us;
	int64_t		resend_us;		/* unordered submissions are sent again after this */
	int64_t		join_timeout_us;	/* a join that nobody answers is given up, 0: never */
	int64_t		fetch_us;		/* a missing payload or order is fetched after this */
	int64_t		batch_us;		/* the batch interval (core/partner/partner.h); 0: nothing is batched */
	uint32_t	fc_limit;		/* seqnos that the slowest member may lag ... */
	uint64_t	fc_bytes;		/* ... and bytes of writesets, 0: any number ... */
	int64_t		fc_age_us;		/* ... and the time since the next that it has to commit was ordered, 0: any */

	/* How much is done in one go; 0: as MG_LIMITS_* say */
	uint32_t	chunk_bytes;	/* larger payloads travel, and are logged, in pieces of this size */
	uint32_t	window_bytes;	/* of pieces that one peer has not acknowledged */
	uint32_t	round_bytes;	/* of the log's records in a round, and of writesets that are looked through */
	uint32_t	round_keys;		/* judged in a round */
	uint32_t	draft_bytes;	/* larger writesets are shown to the others before they are ordered */
	uint32_t	body_bytes;		/* drafts larger than that are in the log before they have a place: effect BODY; 0: none */
	uint64_t	long_bytes;		/* larger payloads are in mg_long blocks, which the owner may keep in files */
	uint32_t	recover_bytes;	/* of the own log that a node which starts again holds back until it hears the others */
	uint32_t	renew_bytes;	/* of log after a reservation or a draft, until it is renewed */
	bool		ahead;			/* the owner applies others' drafts ahead: effect AHEAD, input AHEAD */
	uint8_t		quorum;			/* mg_quorum_rule */
	bool		compress;		/* frames between network segments may be compressed */
} mg_node_config;

#define MG_LIMITS_CHUNK_BYTES	(256u * 1024u)
#define MG_LIMITS_WINDOW_BYTES	(1024u * 1024u)
#define MG_LIMITS_ROUND_BYTES	(1024u * 1024u)
#define MG_LIMITS_ROUND_KEYS	5000u
#define MG_LIMITS_RENEW_BYTES	(2u * 1024u * 1024u)
#define MG_LIMITS_RECOVER_BYTES	(256u * 1024u * 1024u)

/* ---- inputs ---- */
typedef enum mg_input_type
{
	MG_IN_NONE = 0,
	MG_IN_TICK,					/* nothing but the time */
	MG_IN_ROUND_END,
	MG_IN_RECEIVE,				/* bytes: a frame; text: the name that goes with the key of its sender, NULL: no
								 * keys are in use; up: the key is an arbitrator's; offset: it was read so
								 * many microseconds after now_us, if the owner knows that */
	MG_IN_LINK,					/* peer, up: its connection was made or lost; text: the name of the key that answered, or NULL */
	MG_IN_SUBMIT,				/* slot, flags (MG_ENTRY_*, MG_SUBMIT_ORDINARY), last_seen, bytes: a writeset; or, with offset and
								 * total, a piece of one, in order: it is sent when the last is there.
								 * With trial_ms, only after a trial, and SHOWN is said first.  seqno, if not 0: the
								 * milliseconds needed to apply it; it is then a draft even without a trial.
								 * up: this first piece continues the slot's open draft, and has its length as offset */
	MG_IN_OPEN_DRAFT,			/* slot, offset, bytes: the next bytes of a streamed writeset whose transaction still runs
								 * (core/draft/open.h).  Offset 0 begins it, and no bytes void it.  There is no answer;
								 * mg_node_open_bytes() tells whether the node has taken them */
	MG_IN_SUBMIT_VOID,			/* slot, text (why, or NULL): it is not to be sent, or the rest of its pieces will
								 * not come.  REFUSED answers if this came in time; else another answer is out already.
								 * up: it yields to another writeset */
	MG_IN_SUBMIT_GO,			/* slot: answers SHOWN: its client still waits, it may be sent.  up: instead, a draft
								 * without a trial is to stop waiting for the members; SHOWN follows */
	MG_IN_AHEAD,				/* peer, seqno: its draft of that number; flags: an mg_trial_vote; text: the reason
								 * for NO.  BUSY after YES: the draft was rolled back, and is applied again */
	MG_IN_COMMITTED,			/* seqno: all up to it are committed here; up: a client waits until all members have
								 * committed its transaction, or one did a moment ago */
	MG_IN_STORED,				/* seqno: what is committed up to it survives a crash of the server; up: an
								 * origin holds its commit until it hears that */
	MG_IN_SEEN,					/* last_seen: no SUBMIT that is still to come names a lower one;
								 * UINT64_MAX: nor one below `committed`.  Right behind COMMITTED.
								 * up: the extension is updated.  flags: nonzero if the upgrade
								 * is known to be complete (core/release.h) */
	MG_IN_FLUSHED,				/* seqno, generation: the log is durable up to it */
	MG_IN_BODY,					/* seqno: the number of a body; up: the log has all of it, durably, else it has none of it */
	MG_IN_LOG_FIRST,			/* seqno: the log begins there now */
	MG_IN_RESTORE,				/* bytes: what the last SAVE held; before anything else */
	MG_IN_RECOVER,				/* seqno, bytes: an entry of the own log, ascending, before START or BOOTSTRAP */
	MG_IN_START,				/* up: the log is as it was left; false: it lost entries that were durable */
	MG_IN_LOG_READ,				/* peer, seqno, generation, bytes: answers READ_LOG, one per entry; with
								 * offset and total one piece of a large one */
	MG_IN_BOOTSTRAP,			/* uuid: of the new cluster, or of the one this data belongs to; up: force;
								 * flags: MG_BOOTSTRAP_*; total: the branch for MG_BOOTSTRAP_REPLACES */
	MG_IN_JOIN,					/* text: "host:port,host:port"; up: with a snapshot, whatever its data is;
								 * flags 1: the operator has ordered it, so the node may change its branch */
	MG_IN_ADDRESSES,			/* text as for JOIN: where members may be, too.  A member that hears no leader
								 * asks there as well: the others may have moved, or the cluster may have others.
								 * flags: see core/copy.h */
	MG_IN_LEAVE,				/* up: the process shuts down, so the node may keep its vote.  seqno, if not 0: the
								 * same, and it waits so many milliseconds first.  If all data members do so
								 * meanwhile, the node stops but remains a member.  flags 1: it keeps its vote,
								 * because it leaves to be rebuilt.  flags 2: the same, but it stops
								 * as in a crash if the others have no majority without it */
	MG_IN_STUCK,				/* seqno, flags (mg_failure): the owner could not apply it at its turn, for a
								 * reason that does not pass, and waits for what is decided; 0: no more */
	MG_IN_SETTLED,				/* seqno: the outcomes in the order up to it are carried out here */
	MG_IN_DIFFERS,				/* text: this node's data differs from the cluster's: it leaves */
	MG_IN_DESYNC,				/* up: flow control need not wait for this node; seqno, if not 0: all
								 * members keep what is behind it, for somebody that this node gives its data;
								 * flags, if not 0: it is drained, and another member should lead */
	MG_IN_READ,					/* seqno: the highest ticket of a reader; up: a lease is wanted (core/reads.h) */
	MG_IN_LOCKS,				/* bytes: lock operations (core/lock/locks.h) */
	MG_IN_DIRECT,				/* seqno: a member, or 0 and text: an address; bytes: a message for it
								 * (core/line/direct.h) */
	MG_IN_QUORUM,				/* flags: the new value of mg_node_config.quorum */
	MG_IN_TURN,					/* see core/turn.h */
	MG_IN_EXPEL,				/* text: a name.  That member is removed if it is absent; repeat it */
	MG_IN_AWAITED,				/* seqno: the highest that a session waits to see committed here, or 0 */
	MG_IN_KEPT					/* text as for JOIN: tell those nodes that the cluster lacks this node's
								 * transactions from offset to total (core/kept.h) */
} mg_input_type;

/* Flags of MG_IN_BOOTSTRAP */
#define MG_BOOTSTRAP_DIFFERED	0x01	/* no other node has a beginning of this data */
#define MG_BOOTSTRAP_RESUMES	0x02	/* all data voters follow this node (core/resume.h) */
#define MG_BOOTSTRAP_REPLACES	0x04	/* the operator says that this data replaces a cluster */
#define MG_BOOTSTRAP_RESTORED	0x08	/* the data comes from a base backup */
#define MG_BOOTSTRAP_LEFT		0x10	/* the node has left, and has not been a member since */

typedef struct mg_input
{
	mg_input_type type;
	int64_t		now_us;			/* monotonic */
	int			peer;
	int32_t		slot;
	bool		up;
	uint8_t		flags;
	uint32_t	generation;		/* of the log: that of the last TRUNCATE or RESET_LOG carried out, 0 before */
	uint32_t	trial_ms;		/* time limit of a submission's trial; 0: no trial */
	mg_seqno	seqno;
	mg_seqno	last_seen;
	const void *bytes;
	size_t		len;
	uint64_t	offset;			/* of a piece ... */
	uint64_t	total;			/* ... of so many bytes; 0: `bytes` is the whole */
	mg_uuid		uuid;
	const char *text;
} mg_input;

/* ---- effects ---- */
typedef enum mg_effect_type
{
	MG_FX_NONE = 0,
	MG_FX_CONNECT,				/* peer, text: address; ok: the same as before, but it did not reach the peer (core/link.h) */
	MG_FX_DISCONNECT,			/* peer */
	MG_FX_SEND,					/* peers (mask), at, len: a frame; it may be compressed for those in `compress`;
								 * ok: it must not reach an arbitrator's key */
	MG_FX_SAVE,					/* at, len: the node's state; durable before what follows */
	MG_FX_APPEND,				/* seqno, offset, total, at, len: to the log; a large record comes in
								 * pieces, in order; one at offset 0 begins (anew), what was unfinished is void.
								 * With `body` this is its beginning, and the rest is that body.  The log is then
								 * flushed in the background, unless `ok` says that this can wait */
	MG_FX_FLUSH,				/* flush the log in the background */
	MG_FX_BODY,					/* body, offset, total, at, len: a piece of the end of a record that may follow, in
								 * order; one at offset 0 begins (anew); total 0: it is void.  Answer with BODY */
	MG_FX_TRUNCATE,				/* seqno, generation: cut the log behind it; durable before what follows */
	MG_FX_RESET_LOG,			/* seqno, generation: another range follows behind it in the log, which may keep
								 * what it has up to there for others, if that is durable; 0: it is emptied */
	MG_FX_READ_LOG,				/* peer, seqno, offset, len: answer with LOG_READ inputs, up to MG_FETCH_BYTES.  A
								 * writeset's record of more than `len` bytes, or one that is asked for from
								 * an offset on: one piece of at most so many, and no further entry.  Unless
								 * they are 0, `total` limits the answer and a piece, and `about` is the last seqno */
	MG_FX_DELIVER,				/* seqno, epoch, kind, slot, depends, member (origin), verdict, against;
								 * OUTCOME: about, aside, lost, why */
	MG_FX_VERDICT,				/* slot, verdict, seqno, against, about (the conflicting key, or 0): a
								 * reservation or a loser of this node */
	MG_FX_UNKNOWN,				/* slot: the outcome will not be known here */
	MG_FX_REFUSED,				/* slot, unsent, text, member (the cause, or 0): not sent, nothing happened */
	MG_FX_SHOWN,				/* slot: the others are ready for this draft.  Answer with SUBMIT_GO, or
								 * with SUBMIT_VOID if its client has given it up: its locks are gone then, and
								 * what followed them may have been sent before it */
	MG_FX_AHEAD,				/* peer, member, seqno: a number; offset, total, at, len: a piece of that draft, in
								 * order.  One at offset 0 begins (anew); total 0 (and no peer): it is void.  When it is
								 * whole, and applied or not to be, input AHEAD.  ok: it is known to be short.
								 * is_open: it is still growing, and total is its length so far */
	MG_FX_STATE,				/* the state or the view changed */
	MG_FX_EVICTED,				/* the cluster went on without this node: make a new one and join.  ok: it
								 * keeps its identity, so start the new one as after a crash of the process */
	MG_FX_SNAPSHOT,				/* text, hint: cannot join without a snapshot of a member's data
								 * (mg_node_offer); ok: no transaction of the cluster is lost with
								 * the data that is here.  The node is silent from then on. */
	MG_FX_ANSWER,				/* ok, text, hint: the outcome of a command */
	MG_FX_LOG,					/* text: one line */
	MG_FX_LOCKS,				/* at, len: lock operations (core/lock/locks.h) */
	MG_FX_DIRECT				/* member, at, len: its message (core/line/direct.h) */
} mg_effect_type;

typedef enum mg_deliver_kind
{
	MG_DELIVER_SKIP = 0,		/* nothing to apply */
	MG_DELIVER_LOCAL,			/* the transaction of `slot` passed */
	MG_DELIVER_REMOTE,			/* apply it from the log */
	MG_DELIVER_OUTCOME			/* `about` is decided: see mg_effect */
} mg_deliver_kind;

typedef struct mg_effect
{
	mg_effect_type type;
	mg_deliver_kind kind;
	mg_verdict	verdict;
	mg_unsent	unsent;
	bool		ok;
	int			peer;
	uint32_t	peers;
	uint32_t	compress;
	uint32_t	generation;
	int32_t		slot;
	mg_member_id member;
	mg_seqno	seqno;
	mg_seqno	depends;
	uint32_t	database;		/* DELIVER: as in the writeset's header */
	mg_seqno	against;
	mg_seqno	about;			/* OUTCOME: of the writeset that is decided */
	bool		aside;			/* OUTCOME: it is set aside: who has applied it differs */
	bool		lost;			/* OUTCOME: this node leaves, whatever its data holds */
	mg_failure	why;			/* OUTCOME */
	uint64_t	epoch;			/* DELIVER: of the entry; TRUNCATE: of the leader that has others, or 0 */
	uint64_t	draft;			/* DELIVER: as which it was shown before, 0: it was not */
	size_t		at;				/* bytes or text: offset into effects->bytes */
	size_t		len;
	size_t		hint_at;		/* text, 0-terminated */
	bool		is_open;		/* AHEAD */
	uint64_t	offset;			/* of a piece of a log record ... */
	uint64_t	total;			/* ... which has so many bytes */
	uint32_t	body;			/* a number that the core gives, 0: none */
} mg_effect;

typedef struct mg_effects
{
	mg_effect  *list;
	size_t		n;
	size_t		cap;
	mg_buf		bytes;
} mg_effects;

extern void mg_effects_reset(mg_effects *effects);
extern void mg_effects_free(mg_effects *effects);

/*
 * `position`: what the data of this node stands at; a zero uuid if it belongs
 * to no cluster.
 */
extern mg_node *mg_node_new(const mg_node_config *config, const mg_gtid *position, int64_t now_us);
extern void mg_node_free(mg_node *node);

extern void mg_node_step(mg_node *node, const mg_input *in, mg_effects *out);

/* Asserts all that must hold of the state; mg_node_step does the cheap part of it itself. */
extern void mg_node_check_all(const mg_node *node);

/* The last round has stopped for its length alone: the next one is due at once. */
extern bool mg_node_has_more(const mg_node *node);

/* Returns the length of the slot's open draft, or 0 if it has none. */
extern uint64_t mg_node_open_bytes(mg_node *node, int32_t slot);

/* Would it take a small writeset now? */
extern bool mg_node_takes_submissions(mg_node *node);

/* Has another member a weight?  If not, no cluster can go on without this node. */
extern bool mg_node_others_count(const mg_node *node);

/* Something waits for the time to pass: tick again within a millisecond. */
extern bool mg_node_wants_tick(const mg_node *node);

/* Otherwise the next round, with a tick, is due after so long, and after "most_us" at the latest. */
extern int64_t mg_node_patience_us(const mg_node *node, int64_t most_us);

/* Are commits being batched, while no other node waits for this one's commits or locks? */
extern bool mg_node_is_batching(const mg_node *node);

typedef struct mg_partner_counts
{
	uint64_t	commits;		/* own entries that were batched */
	uint64_t	late;			/* times that one waited for a whole interval */
} mg_partner_counts;

extern mg_partner_counts mg_node_partner_counts(const mg_node *node);

/* What the origin does with a confirmed writeset that it has not committed (core/group/hold.c). */
typedef enum mg_hold
{
	MG_HOLD_WAIT = 0,
	MG_HOLD_RELEASE,			/* commit it, flush that commit, then acknowledge it */
	MG_HOLD_FAIL,				/* at its turn, report it with input STUCK and wait for the outcome */
	MG_HOLD_LAPSE				/* stop holding it, but do not acknowledge it */
} mg_hold;

/* "seqno" must have been delivered by this mg_node. */
extern mg_hold mg_node_hold(const mg_node *node, mg_seqno seqno);

/*
 * A node that has committed a confirmed writeset without holding it acknowledges nothing more until
 * mg_node_hold() says RELEASE for it.  If this returns true, it need not wait for other origins.
 */
extern bool mg_node_decides_with_origin(const mg_node *node);

/* ---- for status ---- */
extern mg_node_state mg_node_get_state(const mg_node *node);
extern uint64_t mg_node_epoch(const mg_node *node);		/* of the leader that this node follows */
extern mg_member_id mg_node_leader(const mg_node *node);	/* 0: none known */

/*
 * Lowest seqno that this node and every data member of the view that is not
 * suspected has committed, or has on disk (durability `applied`, `all`).  May
 * fall back for a moment after a change of leader; 0 while no quorum is heard.
 */
extern mg_seqno mg_node_applied(const mg_node *node);
extern mg_seqno mg_node_flushed_everywhere(const mg_node *node);
extern const char *mg_node_state_name(mg_node_state state);
extern const char *mg_node_reason(const mg_node *node);		/* why it is in this state */
extern const mg_view *mg_node_view(const mg_node *node);
extern mg_member_id mg_node_self(const mg_node *node);
extern uint32_t mg_node_life(const mg_node *node);	/* its own, which the view may not have yet */
extern mg_seqno mg_node_delivered(const mg_node *node);
/* An arbitrator: seqno of the change of members that it has acknowledged, without which it votes for nobody; 0: none. */
extern mg_seqno mg_node_stands_for(const mg_node *node);
extern mg_seqno mg_node_held(const mg_node *node);
extern mg_seqno mg_node_ordered(const mg_node *node);
extern uint64_t mg_node_unordered(const mg_node *node);	/* own submissions without a place yet */
extern uint64_t mg_node_undelivered(const mg_node *node);	/* ... and without a verdict yet */
extern uint64_t mg_node_damaged(const mg_node *node);		/* frames refused */
extern uint64_t mg_node_held_back_us(const mg_node *node);	/* as the leader, by flow control */

/*
 * Does a majority of the data members include one behind a slow link (core/line/line.h)?  Nothing
 * gathers then, because a commit would wait for about a round trip before it is sent.
 */
extern bool mg_node_has_slow_quorum(const mg_node *node);

/*
 * Is the last entry that is being flushed still undelivered?  A further entry would then wait for
 * the next flush anyway.  Submissions and orders gather meanwhile, but no longer than MG_GATHER_US
 * after the previous batch (decision 0022).
 */
#define MG_GATHER_US	2000

extern bool mg_node_awaits_flush(const mg_node *node);

/* To look at; it may be another one after the next step. */
extern const mg_cert *mg_node_cert(const mg_node *node);

/* After MG_FX_SNAPSHOT: the members that the one who refused knows; else an empty view. */
extern const mg_view *mg_node_offer(const mg_node *node);

/*
 * The branch of those members.  Within the node's own cluster, it is the node's branch unless
 * the operator has consented to another.  The owner must refuse a donor that is not on it.
 */
extern const mg_branch *mg_node_offer_branch(const mg_node *node);

/* May it lack commits of this node's data, because it is another branch or its log cannot tell? */
extern bool mg_node_offer_drops_commits(const mg_node *node);

/*
 * The node's branch.  When it differs from the one in the data, the owner must record it there
 * durably before carrying out the next SAVE.  An arbitrator keeps its branch in the saved state.
 */
extern const mg_branch *mg_node_branch(const mg_node *node);

/*
 * The highest branch that has superseded the node's own, or NULL.  The owner must then refuse
 * clients.  It records the result in the data, together with the node's branch.
 */
extern const mg_other_branch *mg_node_superseded_by(const mg_node *node);

/* A node of this cluster on another branch that has spoken recently, or NULL. */
extern const mg_other_branch *mg_node_other_branch(const mg_node *node);

/* Is this a member without a leader, to which only another branch's primary component answers? */
extern bool mg_node_awaits_consent(const mg_node *node);

/* This node's data differs from the cluster's: it leaves, or has left.  The text says why. */
extern bool mg_node_differs(const mg_node *node);
extern const char *mg_node_differs_why(const mg_node *node);

/* Transactions that one node has committed, and the cluster lacks (core/kept.h). */
typedef struct mg_kept
{
	char		name[MG_NAME_BYTES_MAX];
	mg_seqno	first;			/* by that node's log; the cluster may have some of the first ones */
	mg_seqno	last;
} mg_kept;

/* Has this node found that it is ahead of the cluster? */
extern bool mg_node_own_kept(const mg_node *node, mg_kept *kept);

/* What other nodes have recently reported.  Returns the number of reports. */
extern uint32_t mg_node_kept_elsewhere(const mg_node *node, mg_kept reports[MG_MEMBERS_MAX]);

/* Has this node met a running member of its own name?  It should then not ask to join again. */
extern bool mg_node_is_duplicate(const mg_node *node);

/* Why this node has given up its member identity, or NULL. */
extern const char *mg_node_identity_loss(const mg_node *node);

/* For a member: the name of a voter that has lost its identity and asks to join, or NULL. */
extern const char *mg_node_joining_voter(const mg_node *node);

/*
 * The seqno of an entry in a format that this build cannot read, or 0.  The node delivers
 * nothing more.  Its owner must stop it without carrying out further effects.
 */
extern mg_seqno mg_node_unknown_format(const mg_node *node);

/* Lowest seqno that some member or the certification still needs from the log. */
extern mg_seqno mg_node_log_needed(const mg_node *node);

/* The same without the others: below it this node can do without. */
extern mg_seqno mg_node_log_needed_here(const mg_node *node);

typedef struct mg_peer_info
{
	mg_seqno	held;
	mg_seqno	flushed;
	mg_seqno	committed;
	mg_seqno	joined_at;		/* the view that took it in, 0 if that was before this node's time */
	int64_t		heard_us;		/* time of its last word */
	bool		desynced;		/* flow control does not wait for it */
	bool		drained;
	mg_seqno	stuck;			/* it holds still at this seqno, which it cannot apply; 0: no */
	mg_seqno	pinned;			/* all keep what is behind it, 0: nothing */
	uint64_t	lag_bytes;		/* of writesets that this node has and the member has not committed; at least, if they are very many */
	int64_t		lag_us;			/* since the first of them was ordered */
} mg_peer_info;

/* False if nothing is known of the member; for this node itself it is exact. */
extern bool mg_node_peer_info(const mg_node *node, mg_member_id member, mg_peer_info *info);

#endif							/* MG_CORE_NODE_H */
