/*
 * pg/lock/deadlock_report.h - reports a deadlock between nodes as PostgreSQL reports its own.
 *
 * The client gets the processes and their locks.  Only the server log gets their statements.
 */
#ifndef MGREPL_DEADLOCK_REPORT_H
#define MGREPL_DEADLOCK_REPORT_H

#include "postgres.h"

#include "pg/submit/role_call.h"

/*
 * After MG_LOCK_RESULT_DEADLOCK: counts the deadlock, and raises ERROR 40P01.  It first asks the
 * leader for the cycle, and the other nodes for their statements.  It waits up to two seconds for
 * each of the two, and omits what it has not received.
 */
extern void mgrepl_deadlock_report(void);

/* The MgCallServer for MG_REQUEST_STATEMENTS */
extern MgDirectKind mgrepl_deadlock_serve(const MgDirectMessage *request, StringInfo body,
										  StringInfo reply);

#endif							/* MGREPL_DEADLOCK_REPORT_H */
