/*
 * pg/conflict/lock_status.c - see lock_status.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "funcapi.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "pg/conflict/lock_status.h"
#include "pg/conflict/lock_wait.h"
#include "pg/node/shmem.h"
#include "pg/patch/builtins.h"
#include "pg/util/compat.h"

typedef struct Row
{
	TupleDesc	desc;
	Datum	   *values;
	bool	   *nulls;
} Row;

static void
set_column(Row *row, const char *name, Datum value)
{
	for (int i = 0; i < row->desc->natts; i++)
		if (strcmp(NameStr(TupleDescAttr(row->desc, i)->attname), name) == 0)
		{
			row->values[i] = value;
			row->nulls[i] = false;
		}
}

static void
put_wait(const ReturnSetInfo *result, const MgLockWait *wait)
{
	int			n = result->setDesc->natts;
	Row			row = {result->setDesc, palloc0(n * sizeof(Datum)), palloc(n * sizeof(bool))};
	const LOCKTAG *tag = &wait->tag;
	PGPROC	   *proc = mgrepl_proc(wait->procno);

	memset(row.nulls, true, n * sizeof(bool));
	set_column(&row, "locktype", CStringGetTextDatum(GetLockNameFromTagType(tag->locktag_type)));
	set_column(&row, "database", ObjectIdGetDatum(tag->locktag_field1));
	if (tag->locktag_type == LOCKTAG_ADVISORY || tag->locktag_type == LOCKTAG_OBJECT)
	{
		set_column(&row, "classid", ObjectIdGetDatum(tag->locktag_field2));
		set_column(&row, "objid", ObjectIdGetDatum(tag->locktag_field3));
		set_column(&row, "objsubid", Int16GetDatum((int16) tag->locktag_field4));
	}
	else if (OidIsValid(wait->relid))
		set_column(&row, "relation", ObjectIdGetDatum(wait->relid));
	set_column(&row, "virtualtransaction",
			   CStringGetTextDatum(psprintf("%d/%u", MgProcBackendId(proc), MgProcLxid(proc))));
	set_column(&row, "pid", Int32GetDatum(wait->pid));
	set_column(&row, "mode", CStringGetTextDatum(GetLockmodeName(DEFAULT_LOCKMETHOD, wait->mode)));
	set_column(&row, "granted", BoolGetDatum(false));
	set_column(&row, "fastpath", BoolGetDatum(false));
	set_column(&row, "waitstart", TimestampTzGetDatum(wait->since));
	tuplestore_putvalues(result->setResult, row.desc, row.values, row.nulls);
}

/* PostgreSQL's function returns one row for each call, and clears fn_extra after the last. */
static void
put_local_locks(FunctionCallInfo fcinfo)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;

	for (;;)
	{
		Datum		row = pg_lock_status(fcinfo);
		HeapTupleData tuple = {0};

		if (result->isDone == ExprEndResult)
			break;
		tuple.t_data = DatumGetHeapTupleHeader(row);
		tuple.t_len = HeapTupleHeaderGetDatumLength(tuple.t_data);
		tuplestore_puttuple(result->setResult, &tuple);
	}
	result->isDone = ExprSingleResult;
	fcinfo->isnull = false;
}

/* If no wait is shown, PostgreSQL's function answers by itself. */
static Datum
lock_status(PG_FUNCTION_ARGS)
{
	ListCell   *cell;

	if (!SRF_IS_FIRSTCALL() || mgrepl_lock_waits_shown() == NIL)
		return pg_lock_status(fcinfo);
	InitMaterializedSRF(fcinfo, 0);
	put_local_locks(fcinfo);
	foreach(cell, mgrepl_lock_waits_shown())
		put_wait((ReturnSetInfo *) fcinfo->resultinfo, lfirst(cell));
	return (Datum) 0;
}

void
mgrepl_lock_status_install(void)
{
	mgrepl_builtins_replace(&(MgReplacement) {F_PG_LOCK_STATUS, lock_status}, 1);
}
