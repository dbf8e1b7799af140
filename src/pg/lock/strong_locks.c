/*
 * pg/lock/strong_locks.c - see strong_locks.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "storage/lmgr.h"
#include "utils/memutils.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/lock/strong_locks.h"
#include "pg/patch/relation_locks.h"
#include "pg/util/xact_state.h"

typedef struct Request
{
	Oid			relid;
	SubTransactionId taken_in;
} Request;

typedef struct MgStrongLocks
{
	List	   *requests;
	int			n_taken;		/* the first so many have been returned */
} MgStrongLocks;

void
mgrepl_strong_locks_note(Oid relid)
{
	MgStrongLocks *locks = mgrepl_xact()->strong_locks;
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	Request    *request = palloc0(sizeof(Request));

	if (locks == NULL)
		locks = mgrepl_xact()->strong_locks = palloc0(sizeof(MgStrongLocks));
	request->relid = relid;
	locks->requests = lappend(locks->requests, request);
	MemoryContextSwitchTo(caller);
}

/* A request whose lock is gone is deleted, so that repeated rollbacks accumulate none. */
List *
mgrepl_strong_locks_take(void)
{
	MgStrongLocks *locks = mgrepl_xact()->strong_locks;
	List	   *tables = NIL;

	if (!mgrepl_relation_locks_are_watched())
		return mgrepl_ddl_locked_tables(ShareLock);
	while (locks != NULL && locks->n_taken < list_length(locks->requests))
	{
		ListCell   *next = list_nth_cell(locks->requests, locks->n_taken);
		Request    *request = lfirst(next);

		if (CheckRelationOidLockedByMe(request->relid, ShareLock, true))
		{
			if (mgrepl_ddl_is_older_table(request->relid))
				tables = lappend_oid(tables, request->relid);
			request->taken_in = GetCurrentSubTransactionId();
			locks->n_taken++;
		}
		else
		{
			lfirst(next) = llast(locks->requests);
			locks->requests = list_delete_last(locks->requests);
			pfree(request);
		}
	}
	list_sort(tables, list_oid_cmp);
	list_deduplicate_oid(tables);
	return tables;
}

void
mgrepl_strong_locks_roll_back(SubTransactionId from)
{
	MgStrongLocks *locks = mgrepl_xact()->strong_locks;

	while (locks != NULL && locks->n_taken > 0 &&
		   ((const Request *) list_nth(locks->requests, locks->n_taken - 1))->taken_in >= from)
		locks->n_taken--;
}
