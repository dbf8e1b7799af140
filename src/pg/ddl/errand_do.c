/*
 * pg/ddl/errand_do.c - a node does what another node has asked it to do between two steps
 * (errand.h).
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "core/buf.h"
#include "pg/conflict/bfabort.h"
#include "pg/ddl/apply.h"
#include "pg/ddl/concurrent/errand.h"
#include "pg/ddl/concurrent/index.h"
#include "pg/ddl/errand_do.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"
#include "pg/writeset/circumstances.h"

#define ERRANDS_MAX		4

/* The key is the question's number.  The arguments are its kind, database number and relation. */
static MgWorkKind errands = {
	.type = "mgrepl errand",.function = "mgrepl_errand_main",.limit = ERRANDS_MAX,
	.what = "a background worker for a CONCURRENTLY command that is waiting for this node"
};

static Oid
read_relation(mg_reader *asked)
{
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];

	mg_read_text(asked, schema, sizeof(schema));
	mg_read_text(asked, name, sizeof(name));
	return asked->bad ? InvalidOid : get_relname_relid(name, get_namespace_oid(schema, true));
}

/* Returns InvalidOid if there is nothing to do. */
static Oid
find_work(mg_reader *asked, MgQuestionKind kind)
{
	Oid			relid = read_relation(asked);
	bool		has_work = OidIsValid(relid) &&
		(kind == MG_QUESTION_BUILD ? mgrepl_index_is_to_be_built(relid) : !mgrepl_errand_finds_no_users(relid));

	return has_work ? relid : InvalidOid;
}

bool
mgrepl_errand_start(mg_reader *asked, MgQuestionKind kind, uint64 number)
{
	uint32		database = 0;
	Oid			oid = InvalidOid;
	Oid			relid = InvalidOid;

	if (kind == MG_QUESTION_OVER)
		mgrepl_work_stop(&errands, number);
	else if (kind == MG_QUESTION_IN_DATABASE)
	{
		database = mg_read_u32(asked);
		kind = (MgQuestionKind) mg_read_u8(asked);
		oid = mgrepl_database_oid_of(database);
	}
	else if (OidIsValid(relid = find_work(asked, kind)))
		oid = MyDatabaseId;
	if (OidIsValid(oid))
		(void) mgrepl_work_start((MgWork) {&errands, number, oid, {kind, database, relid}}, NULL);
	return OidIsValid(oid);
}

/* Those of the session that has asked.  False: nobody knows any more. */
static bool
take_settings(uint64 number)
{
	MgQuestion	asked;
	mg_reader	r;

	if (!mgrepl_ask_content(number, &asked, &r))
		return false;
	StartTransactionCommand();
	(void) read_relation(&r);
	mgrepl_ddl_take_settings(r.p, mg_reader_left(&r));
	CommitTransactionCommand();
	return true;
}

/* In PG_CATCH: returns the class of the error, or of the final error that a handler has caught. */
static MgErrorClass
class_of_failure(void)
{
	ErrorData	caught = {.sqlerrcode = mgrepl_final_error_code()};

	if (mgrepl_bfabort_doomed())
		return MG_ERROR_CONFLICT;
	return mgrepl_error_class(caught.sqlerrcode == geterrcode() ? CopyErrorData() : &caught);
}

/* What the notifier does for the main database.  Returns as find_work(). */
static Oid
look_up(uint64 number, MgQuestionKind kind, uint32 database)
{
	MgQuestion	asked;
	mg_reader	r;
	Oid			relid = InvalidOid;

	StartTransactionCommand();
	if (mgrepl_database_number() == database && mgrepl_ask_content(number, &asked, &r))
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		relid = find_work(&r, kind);
		PopActiveSnapshot();
		if (!OidIsValid(relid))
			mgrepl_ask_answer(number, "");
	}
	CommitTransactionCommand();
	return relid;
}

void
mgrepl_errand_main(const MgWork *work)
{
	MgQuestionKind kind = (MgQuestionKind) work->args[0];
	volatile Oid relid = work->args[2];
	MemoryContext context = CurrentMemoryContext;
	char		failure[6] = "";
	volatile bool again = false;

	ereport(LOG, (errmsg("mgrepl errand: started pid=%d", MyProcPid)));
	if (!OidIsValid(relid) && !OidIsValid(relid = look_up(work->key, kind, work->args[1])))
		return;
	if (kind == MG_QUESTION_BUILD && !take_settings(work->key))
		return;					/* it is asked for again */
	StartTransactionCommand();
	PG_TRY();
	{
		if (kind == MG_QUESTION_BUILD)
			(void) mgrepl_index_build(relid);
		else
			mgrepl_errand_wait_here(relid);
	}
	PG_CATCH();
	{
		int			code = mgrepl_final_error_code();
		MgErrorClass error_class;
		MgErrorAction action;

		MemoryContextSwitchTo(context);
		error_class = class_of_failure();
		EmitErrorReport();
		FlushErrorState();
		AbortCurrentTransaction();
		StartTransactionCommand();
		action = mgrepl_error_action(MG_PHASE_STEP, error_class,
									 mgrepl_circumstances_of_error(error_class));
		again = action == MG_ACTION_RETRY;
		if (action == MG_ACTION_REFUSE)
			strlcpy(failure, unpack_sql_state(code), sizeof(failure));
	}
	PG_END_TRY();
	if (!again)
		mgrepl_ask_answer(work->key, failure);
	CommitTransactionCommand();
}
