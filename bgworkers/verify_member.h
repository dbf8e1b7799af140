/*
 * bgworkers/verify_member.h - what each node's verifier does with the messages of a pass,
 * including the verifier that coordinates it.  verifier.c describes the protocol.
 *
 * Only the verifier calls these functions.  They catch their errors: a node that cannot answer
 * is left out of the comparison.
 */
#ifndef MGREPL_VERIFY_MEMBER_H
#define MGREPL_VERIFY_MEMBER_H

#include "postgres.h"

#include "pg/admin/verify_piece.h"
#include "pg/node/shmem.h"

#define MG_VERIFY_SILENCE_MS	60000	/* then a requested pass counts as abandoned */
#define MG_VERIFY_READY_MS	5000	/* how long a coordinator waits for READY */

/* The data members of the current view. */
typedef struct MgVerifyView
{
	uint64		id;
	uint32		self;
	int			n;
	MgMemberInfo members[MG_MEMBERS_MAX];
} MgVerifyView;

typedef struct MgVerifyAnswer
{
	uint32		member;
	bool		has_hashes;		/* false: only READY has arrived */
	MgVerifyHashes hashes;
} MgVerifyAnswer;

/* The state of the latest pass, as the messages have shown it so far. */
typedef struct MgVerifyState
{
	uint64		pass;			/* seqno of its BEGIN */
	bool		open;
	bool		requested;		/* by mgrepl.verify() */
	uint32		coordinator;
	int64		heard_us;		/* time of its last message */
	uint64		ended_at;		/* seqno of its END, if it was complete */

	uint64		round;			/* seqno of the latest PIECE */
	uint64		taken_at;		/* seqno of its TAKE, or 0 */
	MgVerifyPiece piece;
	int			n_answers;
	MgVerifyAnswer answers[MG_MEMBERS_MAX];

	int			n_late;			/* the coordinator resets this */
	uint32		late[MG_MEMBERS_MAX];	/* members whose READY came after the TAKE */

	uint64		serves;			/* calls of mgrepl.verify() that this node's own pass serves */
} MgVerifyState;

extern MgVerifyState mgrepl_verify_state;

extern void mgrepl_verify_view(MgVerifyView *view);

/* Runs what(arg) in a transaction that is rolled back.  Returns false after an error. */
extern bool mgrepl_verify_try(void (*what) (void *arg), void *arg);

/* Starts a message in a static buffer; the caller appends the content and sends it. */
extern mg_buf *mgrepl_verify_message(MgVerifyType type);

/* Returns the message's seqno, or 0 if it may not have been sent. */
extern uint64 mgrepl_verify_send(mg_buf *message);

/*
 * Handles the messages in the inbox.  If there are none, waits for one until that time at most.
 * Between rounds, it also continues the file check and starts the repair of a damaged node.
 */
extern void mgrepl_verify_serve(int64 until_us);

/* The member's answer in the latest round, or NULL. */
extern MgVerifyAnswer *mgrepl_verify_answer_of(uint32 member);

/* The number of members in the latest round whose hash equals that of this answer. */
extern int	mgrepl_verify_agreeing(const MgVerifyAnswer *answer, MgVerifyHash which);

extern bool mgrepl_verify_any_has_status(MgVerifyStatus status);

/*
 * Does the latest round show that this member's rows are wrong?  A majority of "nodes" must agree
 * on other rows.  Its independent members must outnumber this member's side, unless this member's
 * local writes explain the difference.
 */
extern bool mgrepl_verify_is_outvoted(uint32 member, int nodes);

#endif							/* MGREPL_VERIFY_MEMBER_H */
