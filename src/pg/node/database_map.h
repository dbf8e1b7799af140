/*
 * pg/node/database_map.h - which databases are replicated, and their numbers in the cluster.
 *
 * The main database, mgrepl.database, has the number 0 and needs the extension.  Every other
 * replicated database has a random number that is the same on all nodes, while its OID is not.  A
 * replication origin named "mgrepl_db_<number>_<OID>" records it, so the list commits with the
 * statement that changes it and is part of every physical copy.
 *
 * Shared memory mirrors the list for processes that cannot read catalogs.  A change reaches it
 * before the transaction passes the turn on.
 */
#ifndef MGREPL_DATABASE_MAP_H
#define MGREPL_DATABASE_MAP_H

#include "postgres.h"

#include "nodes/pg_list.h"

#define MG_DATABASES_MAX	4096

typedef struct MgDatabase
{
	uint32		number;
	Oid			oid;
} MgDatabase;

extern Size mgrepl_database_map_shmem_size(void);
extern void mgrepl_database_map_shmem_init(void);

/* ---- from the catalogs; these need a transaction ---- */

/* The MgDatabase of each replicated database except the main one */
extern List *mgrepl_database_list(void);

/* 0 for the main database, and for one that is not replicated */
extern uint32 mgrepl_database_number_of(Oid database);
extern bool mgrepl_database_is_replicated(Oid database);

/* Records a database as replicated, and returns its number.  Pass 0 to choose a new one. */
extern uint32 mgrepl_database_map_add(Oid database, uint32 number);

/* Does nothing for a database that is not listed. */
extern void mgrepl_database_map_remove(Oid database);

/* Fills the mirror.  The provider calls this before anything is applied. */
extern void mgrepl_database_map_load(void);

/* ---- without catalogs ---- */

/* InvalidOid if no such database has been committed on this node */
extern Oid	mgrepl_database_oid_of(uint32 number);
extern bool mgrepl_database_is_listed(Oid database);
extern uint32 mgrepl_database_listed_number(Oid database);	/* 0 if it is not listed */

/* The worker slots that remain beside the permanent workers and a reserve for urgent work */
extern int	mgrepl_database_spare_worker_slots(void);

/*
 * Call this before a statement can start parallel workers.  Any role may raise
 * max_parallel_workers, and could leave no worker slot for the applier of a further database.
 */
extern void mgrepl_database_keep_worker_slots(void);

/* Grows with each committed change of the list. */
extern uint32 mgrepl_database_map_version(void);

/* At the end of each transaction.  Cannot fail. */
extern void mgrepl_database_map_xact_end(bool is_commit);

#endif							/* MGREPL_DATABASE_MAP_H */
