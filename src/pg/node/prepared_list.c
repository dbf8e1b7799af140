/*
 * pg/node/prepared_list.c - reads PostgreSQL's list of prepared transactions.
 */
#include "postgres.h"

#include "executor/executor.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"

#include "pg/node/prepared_list.h"

/* By PostgreSQL's own list, called as a function: nobody can have revoked that. */
List *
mgrepl_prepared_list(void)
{
	LOCAL_FCINFO(fcinfo, 0);
	ReturnSetInfo result = {.type = T_ReturnSetInfo,
							.allowedModes = SFRM_ValuePerCall,
							.returnMode = SFRM_ValuePerCall};
	FmgrInfo	function;
	List	   *entries = NIL;

	result.econtext = CreateStandaloneExprContext();
	fmgr_info(F_PG_PREPARED_XACT, &function);
	InitFunctionCallInfoData(*fcinfo, &function, 0, InvalidOid, NULL, (Node *) &result);
	for (;;)
	{
		Datum		row = FunctionCallInvoke(fcinfo);
		HeapTupleHeader tuple;
		MgPreparedEntry *entry;
		bool		isnull;

		if (result.isDone == ExprEndResult)
			break;
		tuple = DatumGetHeapTupleHeader(row);
		entry = palloc(sizeof(MgPreparedEntry));
		entry->xid = DatumGetTransactionId(GetAttributeByNum(tuple, 1, &isnull));
		entry->name = TextDatumGetCString(GetAttributeByNum(tuple, 2, &isnull));
		entry->owner = DatumGetObjectId(GetAttributeByNum(tuple, 4, &isnull));
		entry->database = DatumGetObjectId(GetAttributeByNum(tuple, 5, &isnull));
		entries = lappend(entries, entry);
	}
	FreeExprContext(result.econtext, true);
	return entries;
}

bool
mgrepl_prepared_find(const char *name, MgPreparedXact *found)
{
	ListCell   *cell;

	found->all = found->here = 0;
	foreach(cell, mgrepl_prepared_list())
	{
		const MgPreparedEntry *entry = lfirst(cell);

		found->xid = entry->xid;
		found->owner = entry->owner;
		found->database = entry->database;
		found->all++;
		found->here += entry->database == MyDatabaseId;
		if (strcmp(entry->name, name) == 0)
			return true;
	}
	return false;
}

bool
mgrepl_prepared_any(void)
{
	MgPreparedXact found;

	return mgrepl_prepared_find("", &found) || found.here > 0;
}
