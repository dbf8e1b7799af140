/*
 * core/reads.h - tells a reader up to which seqno its node must have committed.
 *
 * A reader takes the next ticket number, and the owner passes the highest one in MG_IN_READ.  The
 * answer is a read index: no commit above it was visible on any node when the ticket was taken.
 * This costs one round trip and no log entry, and does not depend on clocks.
 *
 * Readers that accept a lease need no ticket while the node holds one.  The lease index covers what
 * other nodes of the segment have delivered, and what any other node has acknowledged or notified.
 * In exchange, the core delays deliveries, and an origin acknowledges a commit only when it is
 * "announced", or MG_GRANT_MAX_US after its delivery.  A lease assumes that no clock runs 25 %
 * faster than another.  MG_IN_READ with "up" says that such readers are active; with "flags", the
 * node wants a lease even if it is much farther away than the majority.
 *
 * The owner must publish mg_node_reads() after each MG_IN_ROUND_END, before it executes the
 * effects of that round.
 *
 * An index can name an entry that the cluster loses later, and may then never be reached.  A
 * reader that is still waiting for delivery takes a new ticket and uses the lower index.  The
 * lease index covers no writeset of a later epoch, so a holder may judge by its own log which of
 * the entries up to that index a reader needs.
 */
#ifndef MG_CORE_READS_H
#define MG_CORE_READS_H

#include "core/node.h"

/* These are part of the protocol: a restarted member honors grants that it has forgotten. */
#define MG_LEASE_MAX_US			INT64_C(600000)
#define MG_GRANT_US(lease_us)	((lease_us) * 5 / 4)
#define MG_GRANT_MAX_US			MG_GRANT_US(MG_LEASE_MAX_US)

typedef struct mg_reads_status
{
	uint64_t	wanted;			/* the highest ticket that this node was given */
	uint64_t	answered;		/* "index" holds for all tickets up to this one */
	mg_seqno	index;
	int64_t		lease_until_us; /* 0: no lease */
	mg_seqno	lease_index;
	mg_seqno	announced;		/* delivered commits up to here may be acknowledged */
} mg_reads_status;

extern mg_reads_status mg_node_reads(const mg_node *node);

/* ---- private to the core ---- */

/* The first byte of MG_MSG_READS.  3 and 4 are reserved. */
typedef enum mg_read_message
{
	MG_READ_ASK = 1,			/* ticket, time, view id, at any distance, u8 read_wish */
	MG_READ_ANSWER,				/* the asker's incarnation, ticket and time; view id, ordered,
								 * floor, u8 read_offer; if granted, the lease's length */
	MG_READ_CONFIRM = 5,		/* view id, lease index */
	MG_READ_CLOCK_QUESTION,		/* time, echo, the lease's length, u8 state (guard/clocks.c) */
	MG_READ_CLOCK_ANSWER		/* the asker's incarnation and time, the own time, u8 0 */
} mg_read_message;

/* A member's latest answer in the current view. */
typedef struct mg_read_answer
{
	uint64_t	ticket;
	int64_t		willing_until_us;	/* until then, it is expected to grant a lease */
	int64_t		lease_until_us;
} mg_read_answer;

/* A lease that another process may hold. */
typedef struct mg_read_grant
{
	uint64_t	incarnation;	/* of the holder */
	mg_seqno	view_id;
	uint64_t	epoch;			/* of that view */
	bool		same_segment;
	int64_t		granted_us;
	int64_t		starting_us;	/* length of a lease that until_us does not cover yet, or 0 */
	int64_t		until_us;
	mg_seqno	heard;			/* confirmed by the holder */
	mg_seqno	due;			/* this node waits for it, if it is above "heard" */
	int64_t		due_since_us;
} mg_read_grant;

typedef struct mg_reads
{
	/* as a reader */
	mg_reads_status status;
	uint64_t	asked;			/* the ticket of the last request */
	int64_t		asked_us;
	mg_seqno	view_id;		/* the view to which the answers and the lease belong */
	mg_read_answer answers[MG_MEMBERS_MAX];
	mg_seqno	leader_index;

	/* as a holder */
	bool		at_any_distance;
	int64_t		lease_us;		/* the shortest lease that a member is expected to grant */
	int64_t		read_until_us;	/* the last reader counts as recent until then */
	int64_t		renew_until_us;
	int64_t		confirm_until_us;
	int64_t		patience_us;	/* an entry is confirmed at this age, even without a quorum */
	bool		ages;			/* an entry waits for that */
	uint32_t	segment;		/* the positions in the view of this segment's data members */
	bool		has_other_segments;
	mg_seqno	known;			/* the next confirmation raises the lease index to it */

	/* as a grantor */
	mg_member_id member;		/* as which the unknown holder was granted a lease ... */
	int64_t		member_us;		/* ... at this time */
	int64_t		unknown_until_us;	/* 0: that grant has ended */
	mg_seqno	own_last;		/* the last delivered commit of this member */
	mg_seqno	cleared_view;	/* all leases of earlier views have ended; 0: not known */
	bool		delays;			/* delivery waits for a holder */
	uint32_t	direct;			/* the peers that get each acknowledgement, see read_grants.c */
	uint32_t	n_grants;
	mg_read_grant grants[MG_PEERS_MAX];
	int64_t		refused_until_us[MG_PEERS_MAX]; /* by peer */
} mg_reads;

struct mg_entry;

extern void mg_reads_want(mg_node *node, const mg_input *in);
extern void mg_reads_receive(mg_node *node, int i, mg_reader *r);
extern void mg_reads_round(mg_node *node);
extern bool mg_reads_wants_tick(const mg_node *node);

/* Call for the next entry when it is agreed.  False if its delivery must wait for a holder. */
extern bool mg_reads_may_deliver(mg_node *node, const struct mg_entry *e);

/* Call after the round's acknowledgements.  Adds a confirmation to the frames that are open. */
extern void mg_reads_confirm(mg_node *node);

/*
 * core/guard/message.c.  "i" is a peer, or -1 for all data members.  "last" and "lease_us" depend
 * on the kind.  With "can_wait", the message may travel with a batch.
 */
extern void mg_reads_put(mg_node *node, int i, bool can_wait, mg_read_message kind,
						 const uint64_t *words, size_t n, uint8_t last, int64_t lease_us);

/* core/read_grants.c; "i" is a peer */
extern int64_t mg_grants_lease_us(const mg_node *node, int i);
extern int64_t mg_grants_commit_us(const mg_node *node);
extern bool mg_grants_is_willing(const mg_node *node, int i, bool at_any_distance);
extern int64_t mg_grants_give(mg_node *node, int i, mg_seqno floor);
extern void mg_grants_on_confirm(mg_node *node, int i, mg_seqno view_id, mg_seqno index);
extern void mg_grants_on_ack(mg_node *node, int i, mg_seqno delivered);
extern bool mg_grants_has_holder(const mg_node *node, int i);
extern int64_t mg_grants_deadline(const mg_node *node);
extern void mg_grants_on_view(mg_node *node, const struct mg_entry *e);
extern bool mg_grants_are_unknown(const mg_node *node);
extern bool mg_grants_allow(mg_node *node, const struct mg_entry *e);
extern mg_seqno mg_grants_announced(const mg_node *node);
extern void mg_grants_round(mg_node *node);

#endif							/* MG_CORE_READS_H */
