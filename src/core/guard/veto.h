/*
 * core/guard/veto.h - ends what a member's transactions rely on, without that member's help.
 *
 * Each member has a certification key for each guard.  A transaction that relies on the guard
 * shares that key.  A veto is a writeset without events that takes it.  A transaction therefore
 * fails certification if a veto follows its last_seen.  The owner must fail it if a veto lies
 * between the start of its reliance and its last_seen, or the read index of its commit.  Release
 * 1.7 certifies these keys like any others.
 *
 * - The leader vetoes the locks of a member before it grants any without knowing them.
 * - A writeset with mg_guard_enforce_key() asks its origin to enforce it.  It is enforced when each
 *	 other data member has committed it, or has got a veto.  A member has MG_ENFORCE_US for that,
 *	 unless it has not even committed its previous veto.
 *
 * The owner must publish mg_node_vetoes() after each MG_IN_ROUND_END, before it executes the
 * effects of that round.
 */
#ifndef MG_CORE_GUARD_VETO_H
#define MG_CORE_GUARD_VETO_H

#include "core/node.h"
#include "core/writeset.h"

#define MG_ENFORCE_US	INT64_C(1000000)

/* The numbers are part of the keys. */
typedef enum mg_guard
{
	MG_GUARD_LOCKS = 0,			/* explicit row and table locks */
	MG_GUARD_PRIVILEGES,		/* privileges that were checked without a wait for current data */
	MG_GUARD_SEQUENCES,			/* sequence values that were drawn without such a wait */
	MG_GUARD_COUNT
} mg_guard;

typedef struct mg_veto_status
{
	mg_seqno	vetoed;			/* the last delivered veto against this member */
	bool		awaits_reset;	/* for locks: what the member keeps is void until the next RESET */
	mg_seqno	due;			/* the last own writeset that asks to be enforced */
	mg_seqno	enforced;		/* such writesets are enforced up to this seqno */
} mg_veto_status;

/* These two keys are only shared. */
extern mg_key mg_guard_key(mg_guard guard, mg_member_id member);
extern mg_key mg_guard_enforce_key(mg_guard guard);

extern bool mg_writeset_is_veto(const mg_writeset *ws);
extern mg_veto_status mg_node_vetoes(const mg_node *node, mg_guard guard);

/* ---- private to the core ---- */

/* One for each guard and each member of the delivered and of the newest view, and a new one */
#define MG_VETOES_MAX	(2 * MG_GUARD_COUNT * MG_MEMBERS_MAX + 1)

typedef struct mg_veto
{
	mg_guard	guard;
	mg_member_id member;
	uint64_t	session;		/* for locks: names the member's last session with this leader */
} mg_veto;

typedef struct mg_vetoes
{
	mg_veto_status status[MG_GUARD_COUNT];
	mg_seqno	enforcing[MG_GUARD_COUNT];	/* the seqno that the members must commit now, or 0 */
	int64_t		since_us[MG_GUARD_COUNT];	/* start of that wait; 0: its vetoes are queued */
	mg_seqno	last[MG_PEERS_MAX]; /* by peer: this node's last veto against it */

	mg_veto		queue[MG_VETOES_MAX];	/* vetoes that have not passed yet */
	uint32_t	n;
	uint64_t	msgno;			/* the message of the first one; 0: it is not in flight */
} mg_vetoes;

struct mg_entry;

/* For the leader.  It must grant no row or table lock while the second function returns true. */
extern void mg_veto_locks(mg_node *node, mg_member_id member, uint64_t session);
extern bool mg_veto_is_pending(const mg_node *node, mg_guard guard);

/* Call once in a round.  Then send the payload of the second function, unless that is NULL. */
extern void mg_veto_round(mg_node *node);
extern uint8_t *mg_veto_next(mg_node *node, uint64_t *len);

/* Call for each writeset that passes certification. */
extern void mg_veto_note_passed(mg_node *node, const struct mg_entry *e, const mg_writeset *ws,
								bool is_own);

#endif							/* MG_CORE_GUARD_VETO_H */
