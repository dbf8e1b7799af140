/*
 * pg/followers/home_gate.h - keeps the consumers of ordinary slots on their home (home.h).
 *
 * Nothing is checked on a standby, outside a cluster, in a database that is not replicated, or
 * with mgrepl.slot_home = off.  Reading a slot by SQL needs no check, as it takes no start LSN.
 */
#ifndef MGREPL_FOLLOWERS_HOME_GATE_H
#define MGREPL_FOLLOWERS_HOME_GATE_H

#include "postgres.h"

/* Call after a successful authentication, before anything else diverts the client's output. */
extern void mgrepl_home_gate_start_session(void);

/* Call after an SQL function has created a logical slot.  If this fails, it drops the slot. */
extern void mgrepl_home_gate_created(const char *name);

#endif							/* MGREPL_FOLLOWERS_HOME_GATE_H */
