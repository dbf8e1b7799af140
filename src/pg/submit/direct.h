/*
 * pg/submit/direct.h - requests to other members that bypass the order and the writeset log.
 *
 * Unlike the questions of ask.h, they work while commits are blocked, and leave nothing on disk.
 * A process exchanges messages with the provider through a mailbox.  Each direction holds one
 * message, and has one writer and one reader.  So a process may exit at any point.
 */
#ifndef MGREPL_SUBMIT_DIRECT_H
#define MGREPL_SUBMIT_DIRECT_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "port/atomics.h"

#include "core/base.h"

#define MG_DIRECT_TIMEOUT_MS	5000
#define MG_DIRECT_ACCEPTED_MS	30000	/* the timeout after MG_REPLY_ACCEPTED */
#define MG_DIRECT_BODY_BYTES	8192
#define MG_DIRECT_CANCEL_BOXES	32

/* Numbers of mailboxes */
#define MG_BOX_WORKER			0	/* bgworkers/sessions.c */
#define MG_BOX_CANCEL(i)		(1 + (i))
#define MG_BOX_BACKEND(procno)	(MG_BOX_CANCEL(MG_DIRECT_CANCEL_BOXES) + (procno))
#define MG_BOX_COUNT			MG_BOX_BACKEND(MaxBackends)

/* These values are sent to other nodes. */
typedef enum MgDirectKind
{
	MG_REPLY_NONE = 0,
	MG_REPLY_PART,				/* a further reply continues the body */
	MG_REPLY_DONE,
	MG_REPLY_FAILED,			/* the body is empty, or an error (role_call.c) */
	MG_REPLY_UNREACHABLE,		/* from the local provider, which has not sent the request */
	MG_REPLY_ACCEPTED,			/* another process will reply; only to MG_REQUEST_STATISTICS */
	MG_REPORT_SPACE = 6,		/* has its own layout (bgworkers/provider/volumes.c) */

	/* The member's provider answers these. */
	MG_REQUEST_CLOCK,
	MG_REQUEST_FIND_KEY,		/* pg/admin/cancel.c */
	MG_REQUEST_CANCEL_KEY,

	/* Its worker answers these (pg/gather/sessions.c). */
	MG_REQUEST_SESSIONS,
	MG_REQUEST_CANCEL,
	MG_REQUEST_TERMINATE,

	MG_REPORT_RETIRED,			/* unused; it keeps the numbers of the later kinds */
	MG_REPORT_CONDITIONS,		/* has its own layout (bgworkers/provider/conditions.h) */

	MG_REQUEST_CHECK_START = 24,	/* the provider answers it (pg/start/check.h) */
	MG_REQUEST_SAFE_SNAPSHOT = 25,	/* likewise, also for its own node (pg/lock/deferrable.h) */
	MG_REQUEST_STATISTICS = 26,	/* the worker accepts it (pg/gather/statistics.c) */
	MG_REQUEST_LOCK_WAITS = 27,	/* the worker answers it (pg/gather/lock_waits.h) */
	MG_REQUEST_STATEMENTS = 28	/* likewise (pg/lock/deadlock_report.h) */
} MgDirectKind;

/* Does the sessions worker serve requests of this kind? */
extern bool mgrepl_direct_is_for_worker(uint32 kind);

typedef struct MgDirectMessage
{
	uint32		member;			/* the other node */
	uint32		kind;			/* MgDirectKind */
	uint32		box;			/* of the caller */
	uint64		call;			/* random; the replies repeat it */
	uint32		offset;			/* of the body within the whole reply */
	int64		expires_us;		/* see MgDirectCall */
	uint32		len;
	char		body[MG_DIRECT_BODY_BYTES];
} MgDirectMessage;

typedef struct MgDirectTray
{
	pg_atomic_uint32 is_full;	/* [atomic] */
	MgDirectMessage message;	/* [owner: the reader while is_full, else the writer] */
} MgDirectTray;

typedef struct MgDirectBox
{
	int			procno;			/* to wake; -1: the process polls [owner: that process] */
	MgDirectTray out;
	MgDirectTray in;
} MgDirectBox;

typedef struct MgDirectBoxes
{
	pg_atomic_uint32 changed;	/* the provider has to check the trays [atomic] */
	MgDirectBox boxes[FLEXIBLE_ARRAY_MEMBER];
} MgDirectBoxes;

extern MgDirectBoxes *mgrepl_direct;

extern Size mgrepl_direct_shmem_size(void);
extern void mgrepl_direct_shmem_init(void);

/* These return false if the tray is full, or empty. */
extern bool mgrepl_direct_put(MgDirectTray *tray, const MgDirectMessage *message);
extern bool mgrepl_direct_take(MgDirectTray *tray, MgDirectMessage *message);

/*
 * A request to one member, and its reply.  Each reply sets expires_us to MG_DIRECT_TIMEOUT_MS
 * later, by that member's clock.  The member ignores the next request after that time.  So
 * a request that follows a reply cannot take effect once its caller has timed out.
 */
typedef struct MgDirectCall
{
	uint32		member;
	char		name[MG_NAME_BYTES_MAX];
	int64		expires_us;		/* 0: there was no reply yet */
	MgDirectKind result;		/* NONE or PART after a timeout */
	StringInfoData reply;
	int64		deadline_us;	/* until when the reply was awaited */
} MgDirectCall;

/* Prepares a call for each other data member, and returns their number.  Needs status_lock. */
extern int	mgrepl_direct_members(MgDirectCall calls[MG_MEMBERS_MAX]);

/*
 * Sends a request to "n" members, and waits up to MG_DIRECT_TIMEOUT_MS for their replies.  For
 * MG_REQUEST_FIND_KEY, the first success ends the wait.  The process needs no PGPROC.
 */
extern void mgrepl_direct_call(int box, MgDirectCall *calls, int n, MgDirectKind kind,
							   const char *body, int len);

/*
 * The same with another timeout.  A member that accepts the request has MG_DIRECT_ACCEPTED_MS from
 * then on.  The wait for all members ends as soon as one has timed out.
 */
extern void mgrepl_direct_call_within(int box, MgDirectCall *calls, int n, MgDirectKind kind,
									  const char *body, int len, int timeout_ms);

/* For workers.  Receiving returns false at the deadline. */
extern bool mgrepl_direct_receive(int box, MgDirectMessage *message, int64 deadline_us);
extern void mgrepl_direct_reply(int box, const MgDirectMessage *request, MgDirectKind kind,
								const StringInfoData *body);

#endif							/* MGREPL_SUBMIT_DIRECT_H */
