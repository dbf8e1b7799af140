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
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"

static Oid
read_relation(mg_reader *asked)
{
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];

	mg_read_text(asked, schema, sizeof(schema));
	mg_read_text(asked, name, sizeof(name));
	return asked->bad ? InvalidOid : get_relname_relid(name, get_namespace_oid(schema, true));
}

bool
mgrepl_errand_take(mg_reader *asked, MgQuestionKind kind, uint64 number, MgErrand *errand)
{
	*errand = (MgErrand) {.kind = kind,.number = number};
	if (kind == MG_QUESTION_OVER)
		return true;
	if (kind == MG_QUESTION_IN_DATABASE)
	{
		errand->database = mg_read_u32(asked);
		errand->kind = (MgQuestionKind) mg_read_u8(asked);
		return OidIsValid(mgrepl_database_oid_of(errand->database));
	}
	errand->relid = read_relation(asked);
	return OidIsValid(errand->relid) &&
		(kind == MG_QUESTION_BUILD ? mgrepl_index_is_to_be_built(errand->relid) : !mgrepl_errand_finds_no_users(errand->relid));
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

/* A full disk, say, is told as on one server: who waits for it to pass would wait without a word. */
static bool
has_made_way(int code)
{
	return mgrepl_bfabort_doomed() || ERRCODE_TO_CATEGORY(code) == ERRCODE_TRANSACTION_ROLLBACK || code == ERRCODE_LOCK_NOT_AVAILABLE;
}

/* What the notifier does for the main database.  False: nothing is left to do. */
static bool
look_up(MgErrand *errand)
{
	MgQuestion	asked;
	mg_reader	r;
	bool		has_work;

	if (!mgrepl_ask_content(errand->number, &asked, &r))
		return false;			/* it is asked for again */
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	has_work = mgrepl_errand_take(&r, errand->kind, errand->number, errand);
	PopActiveSnapshot();
	if (!has_work)
		mgrepl_ask_answer(errand->number, "");
	CommitTransactionCommand();
	return has_work;
}

void
mgrepl_errand_do(MgErrand *errand)
{
	MemoryContext context = CurrentMemoryContext;
	char		failure[6] = "";
	volatile bool again = false;

	if (errand->database != 0 && !look_up(errand))
		return;
	if (errand->kind == MG_QUESTION_BUILD && !take_settings(errand->number))
		return;					/* it is asked for again */
	StartTransactionCommand();
	PG_TRY();
	{
		if (errand->kind == MG_QUESTION_BUILD)
			(void) mgrepl_index_build(errand->relid);
		else
			mgrepl_errand_wait_here(errand->relid);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		again = has_made_way(error->sqlerrcode);
		EmitErrorReport();
		FlushErrorState();
		AbortCurrentTransaction();
		StartTransactionCommand();
		strlcpy(failure, unpack_sql_state(error->sqlerrcode), sizeof(failure));
	}
	PG_END_TRY();
	if (!again)
		mgrepl_ask_answer(errand->number, failure);
	CommitTransactionCommand();
}
