/*
 * core/step_aside.h - a member whose full disk stops all writes leaves until it has space again.
 *
 * Writes need space on a majority of the present data members.  With an arbitrator, one full member
 * can prevent that, although the others are a quorum without it (decision 0110).
 *
 * States:
 *	 member -> aside	(it has blocked writes for MG_STEP_ASIDE_DELAY_US, and gets MG_TURN_SPACE)
 *	 aside	-> member	(see mg_return_cause)
 *
 * To step aside, the owner stops its node as for a shutdown, so the node becomes absent and keeps
 * its vote.  The owner then runs a node without identity or log, which only carries addressed
 * messages (core/line/direct.h).  These ask the members whether they still serve.  To return, the
 * owner starts its node as after a restart.  Both are safe at any time, so a wrong or lost message
 * can only affect availability.
 *
 * The state is separate from mg_node, and must outlast it.  All zeros is the initial state.
 */
#ifndef MG_CORE_STEP_ASIDE_H
#define MG_CORE_STEP_ASIDE_H

#include "core/node.h"

#define MG_STEP_ASIDE_DELAY_US		INT64_C(3000000)	/* a temporary file may be gone by then */
#define MG_STEP_ASIDE_ASK_US		INT64_C(500000)
#define MG_STEP_ASIDE_NEEDED_US		INT64_C(3000000)	/* an election or a restart is shorter */
#define MG_STEP_ASIDE_SILENCE_US	INT64_C(60000000)	/* a reboot is shorter */

/* Space must last this long before a return.  The pause grows if the disk fills repeatedly. */
#define MG_STEP_ASIDE_PAUSE_MIN_US	INT64_C(2000000)
#define MG_STEP_ASIDE_PAUSE_MAX_US	INT64_C(300000000)

typedef enum mg_return_cause
{
	MG_RETURN_NOT_YET = 0,
	MG_RETURN_HAS_SPACE,
	MG_RETURN_DATA_SHRANK,		/* a member has freed as much space as this node lacks */
	MG_RETURN_NEEDED,			/* the members that answer have no majority */
	MG_RETURN_UNANSWERED
} mg_return_cause;

typedef struct mg_step_aside
{
	bool		is_aside;
	int64_t		blocks_since_us;	/* 0: this node does not block writes */
	int64_t		requested_us;	/* when its request began, or 0 if it has none */
	int64_t		returned_us;	/* 0: never */
	int64_t		pause_us;

	/* while it is aside */
	int64_t		asked_us;
	int64_t		confirmed_us;	/* a member last answered that it serves */
	int64_t		denied_us;		/* the first answer to the contrary after that, or 0 */
	bool		is_needed;
	int64_t		space_since_us; /* 0: it lacks space */
	char		witness[MG_NAME_BYTES_MAX]; /* the first member that confirmed */
	int64_t		witness_room;	/* its room at that time */
	int64_t		freed_bytes;	/* the growth of its room since then */

	/* on a member */
	char		asker[MG_NAME_BYTES_MAX];
	int64_t		asker_heard_us;
} mg_step_aside;

/*
 * Returns the number of the request for MG_TURN_SPACE, or 0 if there is to be none.  Call this
 * before each MG_IN_TURN that has no other request.  "blocks_writes" is true if this node is full,
 * and no majority of the present data members has space.
 */
extern uint64_t mg_step_aside_request(mg_step_aside *s, const mg_node *node, bool blocks_writes);

/* Call this after passing that request on.  Returns true once if the owner is to stop its node. */
extern bool mg_step_aside_begin(mg_step_aside *s, const mg_node *node);

/* If it is time to ask, puts the question for all members into "to", and returns true. */
extern bool mg_step_aside_ask(mg_step_aside *s, const mg_node *node, mg_buf *to);

/*
 * Takes the bytes of an MG_FX_DIRECT from member 0, and ignores those of other kinds.  Returns true
 * if the owner is to send "reply" to "address".  "room" is this node's usable space in bytes.
 */
extern bool mg_step_aside_receive(mg_step_aside *s, const mg_node *node, const void *bytes,
								  size_t len, int64_t room, mg_buf *reply,
								  char address[MG_ADDRESS_BYTES_MAX]);

/*
 * Decides whether a node that is aside returns.  "shortage" is the number of bytes that it lacks
 * for that.  Unless the result is MG_RETURN_NOT_YET, the owner calls mg_step_aside_end().
 */
extern mg_return_cause mg_step_aside_judge(mg_step_aside *s, const mg_node *node, int64_t shortage);

/* The owner is about to start its node as a member, for any reason. */
extern void mg_step_aside_end(mg_step_aside *s, const mg_node *node);

/* On a member: the name of a node that is known to be aside, or NULL. */
extern const char *mg_step_aside_other(const mg_step_aside *s, const mg_node *node);

#endif							/* MG_CORE_STEP_ASIDE_H */
