/*
 * bgworkers/open_databases.h - lists the further replicated databases that have client sessions.
 *
 * The list comes from the server's table of processes, so a login does nothing for it.  That table
 * is read without a lock, and the result can be out of date at once.
 */
#ifndef MGREPL_OPEN_DATABASES_H
#define MGREPL_OPEN_DATABASES_H

#include "postgres.h"

#include "core/pool.h"

typedef struct MgOpenDatabase
{
	uint32		number;			/* see pg/node/database_map.h; never 0 */
	Oid			oid;
	int64		due_us;			/* for the caller */
} MgOpenDatabase;

typedef struct MgOpenDatabases
{
	int			n;
	MgOpenDatabase at[MG_POOL_SIZE];	/* in the order in which they were found */
} MgOpenDatabases;

/*
 * Removes the databases that have no session any more, and appends new ones with "due_us".  The
 * list has at most "max" entries afterward.
 */
extern void mgrepl_open_databases_update(MgOpenDatabases *list, int max, int64 due_us);

#endif							/* MGREPL_OPEN_DATABASES_H */
