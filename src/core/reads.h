/*
 * core/reads.h - tells a reader up to which seqno its node must have committed.
 *
 * A reader takes the next ticket number, and the owner passes the highest one in MG_IN_READ.  The
 * answer is a read index: no commit above it was visible on any node when the ticket was taken.
 * This costs one round trip and no log entry, and does not depend on clocks.
 *
 * Readers that accept a lease need no ticket while the node holds one.  The lease index covers the
 * commits that other nodes have acknowledged.  In exchange, an origin acknowledges a commit only
 * when it is "announced", or MG_GRANT_US after its delivery.  A lease assumes that no clock
 * advances by MG_GRANT_US while another advances by less than MG_LEASE_US.
 *
 * The owner must publish mg_node_reads() after each MG_IN_ROUND_END, before it executes the
 * effects of that round.
 *
 * An index can name an entry that the cluster loses later, and may then never be reached.  A
 * reader that is still waiting for delivery takes a new ticket and uses the lower index.
 */
#ifndef MG_CORE_READS_H
#define MG_CORE_READS_H

#include "core/node.h"

/* Both are part of the protocol: a restarted member honors grants that it has forgotten. */
#define MG_LEASE_US		INT64_C(100000)
#define MG_GRANT_US		INT64_C(125000)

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

/* A member's latest answer in the current view. */
typedef struct mg_read_answer
{
	uint64_t	ticket;
	int64_t		willing_us;		/* time of the last request that it could have granted */
	int64_t		near_us;		/* time of its last fast answer */
	int64_t		lease_until_us;
} mg_read_answer;

/* A lease that another process may hold. */
typedef struct mg_read_grant
{
	uint64_t	incarnation;	/* of the holder; 0: unknown, granted before this node's time */
	int64_t		granted_us;
	int64_t		until_us;		/* 0: not yet set */
	mg_seqno	told;			/* sent to the holder */
	mg_seqno	heard;			/* confirmed by the holder */
} mg_read_grant;

typedef struct mg_reads
{
	/* as a reader */
	mg_reads_status status;
	bool		wants_lease;
	uint64_t	asked;			/* the ticket of the last request */
	int64_t		asked_us;
	mg_seqno	view_id;		/* the view to which the next two fields belong */
	mg_read_answer answers[MG_MEMBERS_MAX];
	mg_seqno	leader_index;
	uint32_t	confirm_to;		/* peers whose announcement is not yet confirmed */

	/* as an origin */
	mg_member_id member;		/* as which "grants" is complete */
	mg_seqno	own_last;		/* the last delivered commit of this member */
	uint32_t	n_grants;
	mg_read_grant grants[MG_PEERS_MAX + 1];
} mg_reads;

extern void mg_reads_want(mg_node *node, uint64_t ticket, bool lease);
extern void mg_reads_receive(mg_node *node, int i, mg_reader *r);
extern void mg_reads_round(mg_node *node);
extern bool mg_reads_wants_tick(const mg_node *node);

#endif							/* MG_CORE_READS_H */
