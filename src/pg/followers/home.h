/*
 * pg/followers/home.h - the one node that has the ordinary logical slots of a database.
 *
 * A consumer resumes at an LSN, which has a meaning only in the WAL that it came from.  So the
 * first ordinary slot of a database claims its node as the home, and the last one releases it.
 * Each claim has a random number, with which the home labels its slots.  A slot with another
 * number is stale for good: its consumer may have continued elsewhere.  A slot without a label is
 * older than the claim, and remains usable.
 *
 * Unless noted, the functions need a transaction and a replicated database.
 */
#ifndef MGREPL_FOLLOWERS_HOME_H
#define MGREPL_FOLLOWERS_HOME_H

#include "postgres.h"

#include "pg/followers/local_slots.h"

typedef struct MgHome
{
	uint64		claim;			/* 0: there is no record */
	const char *slots;			/* see mgrepl_home_slots() */
	const char *node;			/* empty: there is no home */
	bool		is_here;
	bool		is_elsewhere;
} MgHome;

/* The OIDs of the databases that have a record */
extern List *mgrepl_home_databases(void);

/*
 * The names in a record.  A dropped slot stays listed while its spare can restore it.  One that was
 * lost with the node's data stays until mgrepl_home_take(), and mgrepl_home_add() refuses its name.
 */
extern List *mgrepl_home_slots(const MgHome *home);

/* The ID of a slot's spare (spare.h), or 0 */
extern uint64 mgrepl_home_spare_of(Oid database, const char *slot);

/* For this database, after the node has caught up.  ERROR 57P03 if it cannot. */
extern MgHome mgrepl_home_current(void);

/* As committed on this node */
extern MgHome mgrepl_home_read(Oid database);
extern bool mgrepl_home_is_stale(const MgHome *home, const ReplicationSlot *slot);

/* Raises the error that the home is another node. */
extern void mgrepl_home_refuse(const MgHome *home, int sqlerrcode);

/*
 * These commit in a background worker, independently of the caller's transaction, and wait for it.
 * The first adds a new slot of the current database, and fails if the home is another node.  The
 * second replaces any record by one of the local slots that are valid under "claim".
 */
extern void mgrepl_home_add(const char *slot);
extern void mgrepl_home_take(uint64 claim);

extern uint64 mgrepl_home_new_claim(void);

/*
 * In the notifier, outside a transaction: records dropped slots, and those that are older than the
 * cluster or this release.  Returns the time until the next call, at most "pause_ms".
 */
extern long mgrepl_home_watch(long pause_ms);

/* The MgVisitor behind these */
extern PGDLLEXPORT void mgrepl_home_update(void);

#endif							/* MGREPL_FOLLOWERS_HOME_H */
