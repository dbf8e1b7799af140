/*
 * pg/sst/restart.h - a server that executes itself anew: the same process id, the same
 * arguments, nothing left of the old one.  In the postmaster alone, when all its other
 * processes have ended after a state transfer (pg/sst/swap.h) or for mgreplctl restart.
 * systemd is not notified of the shutdown, so a unit of Type=notify stays active.
 */
#ifndef MGREPL_RESTART_H
#define MGREPL_RESTART_H

#include "postgres.h"

/* From _PG_init: what must be known later. */
extern void mgrepl_restart_prepare(void);

/*
 * In a child of the postmaster, when the copy is READY (pg/sst/swap.h): a fast shutdown, and the
 * server comes back with the copy, unless somebody else has told the server to stop too.
 */
extern void mgrepl_restart_request(void);

/* In a child of the postmaster: a fast shutdown, and unless `stop` is set a restart in place. */
extern void mgrepl_restart_or_stop(bool stop);

/* Has anybody but mgrepl_restart_request told the server to stop?  Then it must not come back. */
extern bool mgrepl_restart_is_unwanted(void);

/* Returns only if it failed, with errno. */
extern void mgrepl_restart_execute(void);

#endif							/* MGREPL_RESTART_H */
