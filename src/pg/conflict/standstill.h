/*
 * pg/conflict/standstill.h - a transaction that has reserved something keeps other nodes
 * waiting, so it is rolled back (pg/conflict/bfabort.h) when it cannot go on:
 *
 *	 it is idle, or waits for a lock	after mgrepl.ddl_idle_timeout; after
 *										mgrepl.lock_idle_timeout if it has only locked something
 *	 its client is slow with rows		after the longer of these two
 *	 it waits, and its node stalls		after mgrepl.stall_timeout
 *	 it waits for prepared definitions	after deadlock_timeout, if it keeps the keys of a statement;
 *										also if it waits for them by way of other transactions
 *
 * The wait graph finds the deadlocks of transparent DDL, so the first two limits apply to it only
 * if they are set explicitly.  The defaults return while its node stalls, while reservations that
 * cannot be renewed retain much memory or log, and for any wait for a lock while definitions are
 * prepared.
 */
#ifndef MGREPL_STANDSTILL_H
#define MGREPL_STANDSTILL_H

#include "postgres.h"

/* The last field of the user lock that a transaction holds which is prepared with definitions in it (pg/ddl/lock.c). */
#define MG_PREPARED_MARK	1

/* In the resolver, twice a second at least: judges the node, and rolls these transactions back. */
extern void mgrepl_standstill_end(void);

/* In an applier's timer, which is a signal handler: notes it if the applier works at this moment. */
extern void mgrepl_standstill_sample(void);

#endif							/* MGREPL_STANDSTILL_H */
