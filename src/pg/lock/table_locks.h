/*
 * pg/lock/table_locks.h - cluster-wide table locks in transparent mode.
 *
 * LOCK TABLE and DDL wait for the readers and writers of other nodes, and these wait for them.
 * The applier of the holder's writeset needs the local lock, so the cluster-wide lock is always
 * taken first (pg/patch/relation_locks.h).  PostgreSQL then revalidates names and plans as after
 * any wait for a lock.  In either mode, writers wait for other nodes' reservations at that point.
 */
#ifndef MGREPL_TABLE_LOCKS_H
#define MGREPL_TABLE_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

/* The key of the table's lock, or 0 in optimistic mode or if other nodes do not have the table */
extern uint64 mgrepl_table_lock_key(Oid relid);

/*
 * Call these before taking the local lock.  Unless "wait", the first returns false if another node
 * holds a conflicting lock.  The second raises ERROR 55P03 after mgrepl.ddl_wait_timeout.
 */
extern bool mgrepl_table_lock(Oid relid, LOCKMODE mode, bool wait);
extern void mgrepl_table_lock_for_ddl(const List *relids, LOCKMODE mode);

/* What the running utility statement does about other nodes' table locks */
typedef enum MgTableLocking
{
	MG_TABLES_ORDINARY = 0,		/* holds weak locks, and strong ones if it is replicated DDL */
	MG_TABLES_EXPLICIT,			/* LOCK TABLE: holds all locks */
	MG_TABLES_NOWAIT,			/* the same, with ERROR 55P03 in place of a wait */
	MG_TABLES_MAINTENANCE,		/* holds a strong lock only as far as it blocks writers */
	MG_TABLES_IGNORED			/* has already left out the locked tables */
} MgTableLocking;

/* The ProcessUtility hook restores this at the end of each statement. */
extern MgTableLocking mgrepl_table_locking;

typedef struct MgTableLock
{
	Oid			relid;
	LOCKMODE	mode;
} MgTableLock;

/* Appends the lock to a list of MgTableLock, unless that has an equal one. */
extern List *mgrepl_table_lock_list_add(List *locks, MgTableLock *lock);

typedef struct MgTableRequests
{
	List	   *locks;			/* MgTableLock, in order; in TopTransactionContext */
	bool		refused;		/* the last one was busy, and has ended the statement */
} MgTableRequests;

/*
 * Set while DDL runs that can release its reservation and start again.  Its requests for SHARE and
 * stronger modes are listed here.  It does not wait for a table whose writers the reservation
 * stops, because their COMMIT would wait for it in turn, but raises a final ERROR 55P03.
 */
extern MgTableRequests *mgrepl_table_requests;

/* Call this before a session's first lock on a table.  Further calls do nothing. */
extern void mgrepl_table_locks_start_session(void);

#endif							/* MGREPL_TABLE_LOCKS_H */
