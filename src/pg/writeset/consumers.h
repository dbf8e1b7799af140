/*
 * pg/writeset/consumers.h - tells whether logical decoding on other nodes depends on this session.
 *
 * Such a consumer sees only what writesets carry.  A change that they cannot convey is refused
 * while one exists.  pg/followers knows the slots, and supplies the test.
 */
#ifndef MGREPL_WRITESET_CONSUMERS_H
#define MGREPL_WRITESET_CONSUMERS_H

#include "postgres.h"

/* Call from _PG_init.  "test" returns true if the current database has such a consumer. */
extern void mgrepl_consumers_install(bool (*test) (void));

/* Returns the result of that test.  Needs a transaction in a replicated database. */
extern bool mgrepl_has_remote_consumers(void);

#endif							/* MGREPL_WRITESET_CONSUMERS_H */
