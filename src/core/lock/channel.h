/*
 * core/lock/channel.h - carries lock operations between a member and the leader, once and in order.
 *
 * Operations are numbered within a session.  Each message acknowledges what has arrived, and the
 * sender repeats what stays unacknowledged (go-back-N).  An idle channel sends heartbeats.
 *
 * A message is a header of six u64 values, in the order of mg_lock_header, then u64 acknowledged,
 * u64 number of the first operation, and the operations.
 */
#ifndef MG_CORE_LOCK_CHANNEL_H
#define MG_CORE_LOCK_CHANNEL_H

#include "core/lock/op.h"

#define MG_LOCK_QUEUE_MAX	(1u << 19)	/* unacknowledged operations, besides "n_claims" */

typedef struct mg_lock_header
{
	uint64_t	incarnation;	/* of the member */
	uint64_t	session;		/* grows within an epoch; 0: the member has none */
	uint64_t	time_us;		/* the sender's clock */
	uint64_t	echo_us;		/* the last "time_us" that the sender has accepted, or 0 */
	uint64_t	lease_us;		/* from the leader: fenced locks hold this long after "echo_us";
								 * from a member: its fence */
	uint64_t	overflown;		/* from a member: 1 if it needs a new session */
} mg_lock_header;

/* All zeros is a channel without a session. */
typedef struct mg_lock_channel
{
	uint64_t	session;
	bool		overflown;		/* an operation did not fit, so the session must end */
	uint32_t	n_claims;		/* of a member: the most locks that it has had in this session */
	bool		due;			/* send a message in this round */
	bool		is_held;		/* messages carry no operations at present */
	int64_t		sent_us;

	mg_lock_ops out;
	uint32_t	head;			/* index in "out" of the first unacknowledged operation ... */
	uint64_t	acked;			/* ... and its number */
	uint64_t	sent;
	int64_t		moved_us;		/* since then, "acked" has not advanced */

	uint64_t	received;
	uint64_t	received_told;
} mg_lock_channel;

/* Discards the contents and starts this session. */
extern void mg_lock_channel_reset(mg_lock_channel *c, uint64_t session);
extern void mg_lock_channel_put(mg_lock_channel *c, const mg_lock_op *op);

/* Are there operations that the window allows to send? */
extern bool mg_lock_channel_has_unsent(const mg_lock_channel *c);

/* Is there anything to send?  Also schedules the repetition of lost operations. */
extern bool mg_lock_channel_is_due(mg_lock_channel *c, int64_t now_us, int64_t heartbeat_us);

/* Can all unsent operations wait for another frame?  A few for which no session waits can. */
extern bool mg_lock_channel_can_wait(const mg_lock_channel *c);
extern void mg_lock_channel_write(mg_lock_channel *c, const mg_lock_header *h, mg_buf *to);

extern bool mg_lock_header_read(mg_reader *r, mg_lock_header *h) MG_MUST_USE;

/*
 * Reads the rest of a message of this session, up to its first new operation.  Afterwards,
 * mg_lock_channel_next() returns the new operations.  A malformed message marks the reader as bad.
 */
extern void mg_lock_channel_open(mg_lock_channel *c, mg_reader *r, int64_t now_us);
extern bool mg_lock_channel_next(mg_lock_channel *c, mg_reader *r, mg_lock_op *op);

#endif							/* MG_CORE_LOCK_CHANNEL_H */
