/*
 * pg/submit/message.h - a writeset that is no transaction's: a mark, a question, numbers of a
 * sequence, the end of what is prepared.
 */
#ifndef MGREPL_MESSAGE_H
#define MGREPL_MESSAGE_H

#include "postgres.h"

#include "core/writeset.h"
#include "pg/submit/handover.h"

#define MG_MESSAGE_KEYS_MAX	8

/* A writeset of one event that is no transaction's. */
typedef struct MgMessage
{
	mg_event_type type;
	const void *body;
	uint32		len;
	mg_key		keys[MG_MESSAGE_KEYS_MAX];
	uint32		n_keys;			/* 0: nothing can be in its way */
	bool		defines;		/* it changes definitions */
	bool		releases;		/* it ends its session's reservation, whatever the verdict */
	const MgFate *fate;			/* with at_turn: NULL if to do it twice does no harm */

	/* NULL, or fills the above, when everything that certification will not look at is committed here; false: do not send it */
	bool		(*prepare) (struct MgMessage *message);
	void		(*at_turn) (uint64 seqno);	/* NULL: an applier does it, here as on other nodes */
	bool		lost;			/* certification has decided against it */
	uint64		winner;			/* then the conflicting writeset; 0 for a reservation */
} MgMessage;

/*
 * Not in a transaction that has reserved something, unless the message releases that:
 * a session that gives it up could not say so before it has come out.
 * Sends it and waits for its turn, in which `at_turn` is called: everything below
 * its seqno is committed and visible here then, and nothing above can become so.
 * Returns the seqno, or 0: not sent, or lost.  Otherwise raises as a COMMIT does.
 * Nothing of it is part of the caller's transaction.
 */
extern uint64 mgrepl_commit_message(MgMessage *message);

#endif							/* MGREPL_MESSAGE_H */
