/*
 * core/partner/partner.h - an ordinary commit involves only a quorum at once.  Private to the core.
 *
 * The origin sends a small writeset to the leader alone, which forwards it with its seqno.  While
 * commits follow each other within the batch interval, the leader also names a quorum as the
 * entry's partners.  Only they flush and acknowledge it at once, and only they, the origin and the
 * holders of read leases receive it at once.  Everything else about such a "batched" entry waits
 * for the next frame or flush, for the end of the interval, or until a session needs it.
 *
 * This only delays frames and flushes, as a slow network or disk could.  No rule for quorums,
 * delivery or leases depends on it.  It is used only while all data members are close to each other
 * in one segment.
 *
 * In all functions, `i` is the slot of a peer.  A set of peers has one bit for each slot, and a set
 * of members one for each position in the newest view.
 */
#ifndef MG_CORE_PARTNER_PARTNER_H
#define MG_CORE_PARTNER_PARTNER_H

#include "core/node.h"

#define MG_FORWARD_BYTES_MAX	16384	/* larger payloads would load the leader's link */

_Static_assert(MG_MEMBERS_MAX <= 16, "a set of members is a uint16_t");

/* MG_MSG_BATCH consists of a u8 kind, a u64 value and a u16 set of members. */
typedef enum mg_batch_message
{
	MG_BATCH_WANT = 1,			/* a session of the sender waits: delay nothing for one interval */
	MG_BATCH_HURRY,				/* treat no entry up to this seqno as batched */
	MG_BATCH_LATE,				/* the same, because a commit has waited for these members */
	MG_BATCH_CONTENDED,			/* from the leader: a request waits, so release locks promptly */
	MG_BATCH_FLUSH_TIME			/* to the leader: the sender's mean, in microseconds */
} mg_batch_message;

/* How good a partner a member is. */
typedef struct mg_partner_record
{
	int64_t		flush_us;		/* mean duration of its flushes */
	int64_t		avoided_until;
	int64_t		avoided_us;		/* the length of its last avoidance */
	uint64_t	uses;			/* as a partner, since then */
} mg_partner_record;

/* The state for one peer. */
typedef struct mg_peer_batch
{
	mg_buf		frame;			/* is sent before the next other frame ... */
	uint64_t	epoch;			/* ... if the node still takes part in this epoch */
	int64_t		due_us;			/* the peer gets an acknowledgement by then; 0: none is owed */
	int64_t		told_us;		/* when it last got one together with another message */
	int64_t		wants_until;	/* nothing is delayed for the peer until then */
	int64_t		asked_us;		/* when this node last sent it MG_BATCH_WANT */
	mg_partner_record record;
} mg_peer_batch;

typedef struct mg_partners
{
	uint32_t	peers;			/* the other data members; 0 while nothing may be forwarded */
	uint32_t	deferring;		/* includes the peers whose mg_peer_batch has a frame */
	uint64_t	epoch;			/* of the seqnos below */
	mg_seqno	batched;		/* the last batched entry ... */
	int64_t		batched_us;		/* ... and its arrival */
	mg_seqno	hurried;		/* no entry up to here counts as batched */
	mg_seqno	watched;		/* no own batched entry before it is undelivered */
	mg_seqno	awaited;		/* see MG_IN_AWAITED */
	mg_seqno	unbatched;		/* the last appended entry that is not batched */
	int64_t		own_us;			/* the arrival of the last own batched entry */
	int64_t		contended_until;	/* locks are released promptly until then */

	/* the log */
	mg_seqno	flushing;		/* a flush has been requested up to here */
	int64_t		flush_due_us;	/* the rest follows by then; 0: there is none */
	mg_seqno	timed;			/* the flush of this entry is being measured ... */
	int64_t		timed_us;		/* ... since then */
	int64_t		reported_us;	/* when the leader last got the mean */
	mg_partner_record record;

	/* as the leader */
	uint16_t	fit;			/* the members that may be partners ... */
	mg_seqno	fit_view;		/* ... in this view ... */
	int64_t		fit_until;		/* ... until then */
	mg_member_id last_origin;	/* the last follower that has committed */
	mg_seqno	conflict;		/* the last batched entry that failed certification */
	int64_t		paused_until;	/* no entry is batched until then */

	mg_partner_counts counts;
} mg_partners;

struct mg_entry;
struct mg_pending;

/* ---- forward.c ---- */

/* Decides whether payloads may be forwarded.  Call it first in a round. */
extern void mg_forward_follow(mg_node *node);

/* Sends an own message of MG_SUBMIT_ORDINARY through the leader.  False if that is not possible. */
extern bool mg_forward_submit(mg_node *node, struct mg_pending *p);

/* The leader gives such a message the next seqno.  "is_busy": the previous entry is recent. */
extern void mg_forward_order(mg_node *node, const mg_entry_header *h, bool is_busy);

/* ---- choose.c ---- */

/* The partners for an entry of this origin, or 0 if it is not to be batched. */
extern uint16_t mg_partners_choose(mg_node *node, mg_member_id origin);

/* A commit has waited a whole interval: for these members, or for something else if none. */
extern void mg_partners_avoid(mg_node *node, uint16_t members);

/* This batched entry has failed certification. */
extern void mg_partners_note_conflict(mg_node *node, mg_seqno seqno);

/* Batches nothing for a while. */
extern void mg_partners_pause(mg_node *node);

/* ---- batch.c ---- */

/* Records the partners of the entry that was added last, before it is appended. */
extern void mg_batch_note_ordered(mg_node *node, uint16_t partners);

/* Returns true if the flush of this entry can wait.  Call it once, when the entry is appended. */
extern bool mg_batch_note_appended(mg_node *node, mg_seqno seqno);

extern void mg_batch_note_flushed(mg_node *node);
extern void mg_batch_note_delivered(mg_node *node, const struct mg_entry *e);

/* Has an entry been batched within the last few intervals? */
extern bool mg_batch_is_recent(const mg_node *node);

/* Is it worthwhile to defer a message for peer i? */
extern bool mg_batch_expects_frame(const mg_node *node, int i);

/* Should agreed entries wait, so that an applier gets more of them together? */
extern bool mg_batch_delays_delivery(const mg_node *node);

/* May the release of a lock wait for one interval? */
extern bool mg_batch_delays_releases(const mg_node *node);

/* The leader calls this in each round in which a lock request waits. */
extern void mg_batch_note_contention(mg_node *node);

/* Peer i gets a frame within one interval. */
extern void mg_batch_owe(mg_node *node, int i);

extern void mg_batch_receive(mg_node *node, int i, mg_reader *r);

/* Ends the waits that are over.  Call it before messages look for a frame to share. */
extern void mg_batch_round(mg_node *node);

/* Adds to the frames that are open.  Call it just before the acknowledgements. */
extern void mg_batch_fill_frames(mg_node *node);

/* When mg_batch_round() has work next, or INT64_MAX. */
extern int64_t mg_batch_deadline(const mg_node *node);

#endif							/* MG_CORE_PARTNER_PARTNER_H */
