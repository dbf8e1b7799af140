/*
 * pg/gather/sessions.h - mgrepl.sessions, mgrepl.cancel_backend() and mgrepl.terminate_backend().
 */
#ifndef MGREPL_GATHER_SESSIONS_H
#define MGREPL_GATHER_SESSIONS_H

#include "postgres.h"

#include "pg/submit/role_call.h"

/* The MgCallServer for the requests to list, cancel and terminate sessions */
extern MgDirectKind mgrepl_sessions_serve(const MgDirectMessage *request, StringInfo body,
										  StringInfo reply);

#endif							/* MGREPL_GATHER_SESSIONS_H */
