/*
 * core/resume.h - restarts a cluster whose voters have lost their member identities.
 *
 * Such nodes only ask for admission, and no leader exists that could admit them.  On an operator's
 * command, one node (the caller) takes three steps:
 *
 *	ASK		It collects a report from every data member of the newest view that any of them knows.
 *			The one with the most advanced log becomes the founder.
 *	FOLLOW	All others give up their identities, if they still have any, and ask the founder for
 *			admission.  From then on they acknowledge nothing, so their reports are final.
 *	FOUND	The founder forces a bootstrap, which starts a branch.
 *
 * A call that could lose an acknowledged commit is refused, unless the operator accepts that.
 * A check (mg_resume_begin_check) ends after ASK, with what a call would find.
 *
 * No node takes a step while it has a leader.  A follower neither founds nor follows a second
 * founder, so concurrent calls start one branch.  A call that ends early can be repeated.
 *
 * The state is separate from mg_node, which the owner replaces for each attempt to join.  All
 * zeros is the initial state.  Messages are addressed ones (core/line/direct.h), and can be lost.
 */
#ifndef MG_CORE_RESUME_H
#define MG_CORE_RESUME_H

#include "core/node.h"

#define MG_RESUME_TICK_US	100000
#define MG_RESUME_NODES_MAX	(3 * MG_MEMBERS_MAX)	/* further addresses are ignored */

/* Flags of a report */
#define MG_RESUME_HAS_LEADER	0x01
#define MG_RESUME_HAS_IDENTITY	0x02
#define MG_RESUME_HAS_LOG		0x04	/* its log continues its data, and has lost nothing */
#define MG_RESUME_BUSY			0x08	/* it is applying or copying, and cannot take a step yet */
#define MG_RESUME_DIFFERS		0x10	/* its data has diverged: it neither founds nor follows */
#define MG_RESUME_UNDONE		0x20	/* a restore undid the end of its log: it only follows */

/* Release 1.6 ignores these flags and never sets them, so its nodes count as crashed. */
#define MG_RESUME_COMPLETE		0x40	/* its data has all commits that its clients saw succeed */
#define MG_RESUME_RESTORED		0x80	/* its data is a backup, and has not caught up since */

typedef struct mg_resume_report
{
	char		name[MG_NAME_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];
	char		follows[MG_NAME_BYTES_MAX]; /* a founder, or "" */
	uint8_t		flags;
	uint64_t	branch;
	uint64_t	epoch;			/* of the last entry in its log, or without one, of its data */
	mg_seqno	last;			/* likewise */
	mg_seqno	applied;		/* the position of its data */
} mg_resume_report;

typedef enum mg_resume_step
{
	MG_RESUME_ASK = 0,
	MG_RESUME_FOLLOW,
	MG_RESUME_FOUND
} mg_resume_step;

typedef struct mg_resume_request
{
	uint64_t	call;			/* identifies the call; 0: there is none */
	mg_resume_step step;
	char		founder[MG_NAME_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];	/* of the founder */
	bool		is_check;		/* a check ends after ASK; other nodes do not get this flag */
} mg_resume_request;

typedef struct mg_resume_node
{
	mg_resume_report report;	/* at first only the address */
	mg_resume_request request;	/* its request that has not been answered */
	bool		has_answered;	/* this node's call */
	bool		is_due;			/* it gets a message after this tick */
} mg_resume_node;

typedef enum mg_resume_result
{
	MG_RESUME_PENDING = 0,
	MG_RESUME_DONE,				/* this node has a leader, or follows a founder that is one */
	MG_RESUME_RUNNING,			/* its cluster runs at "address", and it only has to join */
	MG_RESUME_READY,			/* only for a check: a call would start the cluster */
	MG_RESUME_REFUSED			/* see "problem" and "hint" */
} mg_resume_result;

typedef struct mg_resume
{
	mg_view		voters;			/* the newest view that is known */
	mg_resume_node nodes[MG_RESUME_NODES_MAX];	/* the first is this node */
	int			n_nodes;		/* 0: idle */
	int64_t		follows_until_us;
	char		address[MG_ADDRESS_BYTES_MAX];	/* where the owner is to join */

	/* this node's call */
	mg_resume_request request;
	int64_t		step_us;		/* when its current step began */
	bool		accepts_loss;	/* the owner can set this after mg_resume_begin() */
	bool		may_lose;		/* the founder may lack acknowledged commits */
	mg_resume_result result;
	char		problem[MG_REASON_BYTES_MAX];
	const char *hint;
} mg_resume;

/* Fills in what the core knows.  The owner adds the other flags, and the positions. */
extern void mg_resume_describe(const mg_node *node, mg_resume_report *own);

/* Takes a view of this node's cluster, if it is newer than the known one. */
extern void mg_resume_note_view(mg_resume *r, const mg_view *view);

/* Starts a call.  It also asks "addresses", a list as for MG_IN_JOIN. */
extern void mg_resume_begin(mg_resume *r, const mg_node *node, const char *addresses);
extern void mg_resume_begin_check(mg_resume *r, const mg_node *node, const char *addresses);
extern void mg_resume_cancel(mg_resume *r);

/*
 * These three evaluate the answers to a check.  Call them after the tick that has ended it, and
 * before its messages are sent.
 *
 * If all data voters have answered and all have diverged, only a forced bootstrap can start the
 * cluster, even if they still have a leader.  The first function then returns the most advanced of
 * them, and otherwise NULL.  The second returns the name of a data voter that has not answered, or
 * NULL.  The third returns true if two nodes have answered under one name.
 */
extern const mg_resume_report *mg_resume_last_resort(const mg_resume *r);
extern const char *mg_resume_silent_voter(const mg_resume *r);
extern bool mg_resume_has_met_copy(const mg_resume *r);

/* Takes the bytes of an MG_FX_DIRECT from member 0.  Invalid ones are ignored. */
extern void mg_resume_receive(mg_resume *r, const void *bytes, size_t len);

/*
 * Call this every MG_RESUME_TICK_US unless the state is idle.  The owner executes the returned
 * step, and then sends all messages.  FOLLOW means an ordered join at r->address, and FOUND a
 * forced bootstrap.  A call ends when r->result is no longer PENDING.
 */
extern mg_resume_step mg_resume_tick(mg_resume *r, const mg_resume_report *own, int64_t now_us);

/* Replaces the content of "to" by the next message, and returns its address, or NULL. */
extern const char *mg_resume_next_message(mg_resume *r, mg_buf *to);

#endif							/* MG_CORE_RESUME_H */
