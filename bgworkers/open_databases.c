/*
 * bgworkers/open_databases.c - see open_databases.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"

#include "bgworkers/open_databases.h"
#include "pg/node/database_map.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"

/*
 * Returns the database of a client's session, or InvalidOid.  Clients have the first MaxConnections
 * entries.  An entry can keep its database after its process has ended, but not its latch.
 */
static Oid
session_database(int procno)
{
	const volatile PGPROC *proc = mgrepl_proc(procno);

	return proc->procLatch.owner_pid != 0 ? proc->databaseId : InvalidOid;
}

static bool
has_session(Oid database)
{
	for (int procno = 0; procno < MaxConnections; procno++)
		if (session_database(procno) == database)
			return true;
	return false;
}

static bool
is_listed(const MgOpenDatabases *list, Oid database)
{
	for (int i = 0; i < list->n; i++)
		if (list->at[i].oid == database)
			return true;
	return false;
}

void
mgrepl_open_databases_update(MgOpenDatabases *list, int max, int64 due_us)
{
	int			n_before = list->n;

	MG_ASSERT(max <= MG_POOL_SIZE);
	list->n = 0;
	for (int i = 0; i < n_before && list->n < max; i++)
	{
		MgOpenDatabase database = list->at[i];

		if (has_session(database.oid) &&
			mgrepl_database_listed_number(database.oid) == database.number)
			list->at[list->n++] = database;
	}
	for (int procno = 0; procno < MaxConnections && list->n < max; procno++)
	{
		Oid			oid = session_database(procno);
		uint32		number;

		if (!OidIsValid(oid) || oid == MyDatabaseId || is_listed(list, oid))
			continue;
		number = mgrepl_database_listed_number(oid);
		if (number != 0)
			list->at[list->n++] = (MgOpenDatabase) {number, oid, due_us};
	}
}
