/*
 * pg/submit/role_call.h - direct requests (direct.h) that other members serve as the caller's role.
 *
 * They need no login, and work while commits are blocked.  A member serves them one at a time in
 * its sessions worker (bgworkers/sessions.c), so serving one must be quick.
 */
#ifndef MGREPL_SUBMIT_ROLE_CALL_H
#define MGREPL_SUBMIT_ROLE_CALL_H

#include "postgres.h"

#include "pg/submit/direct.h"

/* Appends a string for pq_getmsgrawstring().  pq_sendstring() would convert its encoding. */
extern void mgrepl_call_put_string(StringInfo to, const char *string);

/* ---- the caller, in a transaction ---- */

/* Prepares a call for each other data member, and returns their number. */
extern int	mgrepl_call_members(MgDirectCall calls[MG_MEMBERS_MAX]);

/* Like mgrepl_direct_call_within(), on behalf of the current user.  The body can be NULL. */
extern void mgrepl_call_as_caller(MgDirectCall *calls, int n, MgDirectKind kind,
								  const StringInfoData *body, int timeout_ms);

/* For a call whose result is not MG_REPLY_DONE.  The first returns its SQLSTATE. */
extern int	mgrepl_call_error_code(const MgDirectCall *call);
extern void mgrepl_call_report_failure(const MgDirectCall *call, int elevel, const char *action);

/* ---- the member that is asked ---- */

/*
 * Runs in a transaction that is then rolled back.  It reads the request's body, and writes that of
 * the reply.  It returns MG_REPLY_DONE, or MG_REPLY_ACCEPTED if another process will reply.
 */
typedef MgDirectKind (*MgCallServer) (const MgDirectMessage *request, StringInfo body,
									  StringInfo reply);

/*
 * Outside a transaction: calls the server, and replies through that mailbox with its result or
 * error.  The first function runs it as the caller's role, and the second as the given one.
 */
extern void mgrepl_call_serve(int box, const MgDirectMessage *request, MgCallServer server);
extern void mgrepl_call_serve_as(int box, const MgDirectMessage *request, MgCallServer server,
								 Oid role);

#endif							/* MGREPL_SUBMIT_ROLE_CALL_H */
