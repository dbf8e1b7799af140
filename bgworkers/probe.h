/*
 * bgworkers/probe.h - tests whether this server can start new sessions, for /health.
 *
 * The probe raises and clears the conditions "postmaster_silent" and "logins_fail".  Each test
 * starts a process, so it runs only for a while after a request, and while a condition lasts.
 */
#ifndef MGREPL_PROBE_H
#define MGREPL_PROBE_H

#include "postgres.h"

#include "pg/util/work_pool.h"

/* In the HTTP worker, at least once a second.  Never waits.  "is_wanted": a client has asked. */
extern void mgrepl_health_probe_advance(bool is_wanted);

extern PGDLLEXPORT void mgrepl_health_probe_main(const MgWork *work);

#endif							/* MGREPL_PROBE_H */
