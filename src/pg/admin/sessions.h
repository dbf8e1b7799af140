/*
 * pg/admin/sessions.h - mgrepl.sessions, mgrepl.cancel_backend() and mgrepl.terminate_backend().
 */
#ifndef MGREPL_ADMIN_SESSIONS_H
#define MGREPL_ADMIN_SESSIONS_H

#include "postgres.h"

#include "pg/submit/direct.h"

/* In the worker, outside a transaction: executes a request, and replies with a result or error. */
extern void mgrepl_sessions_serve(const MgDirectMessage *request);

#endif							/* MGREPL_ADMIN_SESSIONS_H */
