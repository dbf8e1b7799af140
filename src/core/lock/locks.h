/*
 * core/lock/locks.h - cluster-wide locks, granted by the leader outside the log.
 *
 * The owner passes operations (op.h) in MG_IN_LOCKS and gets answers in MG_FX_LOCKS.  It must
 * answer RECALL, HOLE, NOTICE, RESET and PROBE in order, except that the first three may overtake a
 * PROBE.  The service is dormant until its first use.
 *
 * The owner limits the number of its locks; the leader records all that a member sends.  The tags
 * of a slot must grow.  A request may arrive in several inputs.
 *
 * Each member remembers its own locks, and claims them from a new leader.  Row and table locks
 * only prevent failures of certification, so the leader drops those of a member that it does not
 * hear.  Two nodes can then hold such a lock.  Later grants cover the writesets that had arrived
 * from that member, although a new leader may still drop those entries.
 *
 * Fenced locks are valid only until mg_locks_status.fenced_until_us.  If that time passes before
 * the owner has published a later one, the owner must end their holders, and it must not accept a
 * grant meanwhile.  It must also end them before it replaces the node, and when that time goes back
 * to 0 because the node is leaving.  The leader gives such a lock away after the fence (fence.h).
 * This assumes clock rates that differ by less than a quarter.
 */
#ifndef MG_CORE_LOCK_LOCKS_H
#define MG_CORE_LOCK_LOCKS_H

#include "core/lock/batches.h"
#include "core/lock/channel.h"
#include "core/node.h"

typedef struct mg_locks_status
{
	int64_t		fenced_until_us;
} mg_locks_status;

extern mg_locks_status mg_node_locks(const mg_node *node);

/* ---- private to the core ---- */

/* The locks of one slot: the granted ones, then its open request */
typedef struct mg_own_locks
{
	mg_lock_ops ops;
	uint32_t	n_granted;
} mg_own_locks;

typedef struct mg_locks
{
	/* as a member */
	bool		awake;
	uint64_t	epoch;			/* of the channel */
	mg_lock_channel channel;
	bool		synced;			/* the owner has answered this session's RESET */
	int64_t		release_us;		/* until then, releases wait for another frame; or 0 */
	uint64_t	leader_time_us;
	int64_t		fenced_until_us;
	int64_t		leaving_us;		/* since then it wants to leave; 0: it does not */
	int64_t		resigned_us;	/* heartbeats up to this time earn no lease */
	mg_own_locks *own;			/* by slot */
	uint32_t	n_own;
	uint32_t	n_locks;
	mg_batches	batches;
	mg_buf		to_owner;

	/* as the leader */
	struct mg_lock_leader *leader;
	int64_t		fence_us;		/* the longest that any view has needed */
	uint64_t	members;		/* a hash of the newest view's members */
	uint64_t	members_cleared;	/* a leader said that only these can hold fenced locks */
	int64_t		members_changed_us; /* a holder may have left the view then; 0: none has */
} mg_locks;

/* ---- member.c ---- */
extern void mg_locks_input(mg_node *node, const void *bytes, size_t len);
extern void mg_locks_receive(mg_node *node, int i, mg_reader *r);
extern void mg_locks_round(mg_node *node);
extern void mg_locks_free(mg_node *node);

/* Sends LEAVE_REQUEST to peer i, unless the holders of fenced locks should get time to end. */
extern void mg_locks_put_leave_request(mg_node *node, int i);

/* ---- leader.c ---- */

/*
 * Returns the entry flags for the writeset that gets the next seqno.  One with MG_ENTRY_UNLOCKED is
 * refused if it could make a lock's holder fail, or if its origin may have missed DDL.  If it is
 * not, later grants name its seqno, although a new leader may still drop that entry.
 */
extern uint8_t mg_locks_check_order(mg_node *node, mg_member_id origin, uint8_t flags,
									const uint8_t *bytes, size_t len);

/* Could a successor take the locks over quickly, and without an effect on any session? */
extern bool mg_locks_can_move(const mg_node *node);

/* The bodies of both messages are optional. */
extern void mg_locks_on_leave_request(mg_node *node, int i, mg_reader *r);
extern void mg_locks_put_handover(mg_node *node, int i);
extern void mg_locks_on_handover(mg_node *node, int i, mg_reader *r);

#endif							/* MG_CORE_LOCK_LOCKS_H */
