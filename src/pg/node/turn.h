/*
 * pg/node/turn.h - this node's request for the turn (core/turn.h), and the leader's answers.
 *
 * One session of a node can have a request at a time.  The provider passes it to the core, and
 * publishes the answers ten times a second.  A node that is not a member needs no turn.
 */
#ifndef MGREPL_NODE_TURN_H
#define MGREPL_NODE_TURN_H

#include "postgres.h"

#include "core/step_aside.h"
#include "core/turn.h"

typedef struct MgTurnRequest
{
	int			pid;			/* 0: no session has a request */
	uint64		number;
	mg_turn_kind kind;
	char		subject[MG_NAME_BYTES_MAX];
} MgTurnRequest;

typedef struct MgTurnStatus
{
	int64		published_us;
	bool		is_member;
	uint64		view_id;
	mg_turn		turn;
	uint64		answered;		/* the number of the session's request */
	mg_turn_answer answer;
	mg_turn_answer checks[MG_TURN_KIND_COUNT];
} MgTurnStatus;

/* Why the turn is not granted.  All fields are NULL if it is. */
typedef struct MgTurnRefusal
{
	const char *code;			/* a public interface */
	const char *reason;			/* can be palloc'd */
	const char *hint;
} MgTurnRefusal;

extern Size mgrepl_turn_shmem_size(void);
extern void mgrepl_turn_shmem_init(void);

/* These take only a spinlock.  Only the provider publishes. */
extern MgTurnRequest mgrepl_turn_get_request(void);
extern MgTurnStatus mgrepl_turn_get_status(void);
extern void mgrepl_turn_publish(const MgTurnStatus *status);

/* Only the provider uses this.  It is in shared memory so that it outlasts that process. */
extern mg_step_aside *mgrepl_turn_step_aside(void);

extern MgTurnRefusal mgrepl_turn_explain(const mg_turn_answer *answer);

/* The answer that a request would get.  Waits for a while if the leader's answer is not known. */
extern MgTurnRefusal mgrepl_turn_check(mg_turn_kind kind);

/*
 * Requests the turn, and waits likewise.  The request stays, even if it is refused for now, until
 * the next one, mgrepl_turn_end(), or the end of the session.
 */
extern MgTurnRefusal mgrepl_turn_request(mg_turn_kind kind);
extern void mgrepl_turn_end(void);

/*
 * Obtains the turn at least until the transaction ends, or raises "cannot ACTION now" after a few
 * seconds.  "subject" is the member to expel, or NULL.
 */
extern void mgrepl_turn_require(mg_turn_kind kind, const char *subject, const char *action);

#endif							/* MGREPL_NODE_TURN_H */
