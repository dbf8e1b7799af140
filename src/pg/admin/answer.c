/*
 * pg/admin/answer.c - the notifier answers what other nodes have asked (ask.h).
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/snapmgr.h"

#include "core/buf.h"
#include "pg/admin/answer.h"
#include "pg/admin/facts.h"
#include "pg/ddl/errand_do.h"
#include "pg/ddl/extension.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/ddl/roles.h"
#include "pg/ddl/unlogged_evidence.h"
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"

static bool
next_question(MgQuestion *to)
{
	MgInquiry  *inquiry = &mgrepl_shared->inquiry;
	bool		any;

	SpinLockAcquire(&inquiry->mutex);
	any = inquiry->head != inquiry->tail;
	if (any)
		*to = inquiry->questions[inquiry->head++ % MGREPL_QUESTIONS_MAX];
	SpinLockRelease(&inquiry->mutex);
	return any;
}

static void
answer(const MgQuestion *question)
{
	mg_reader	r;
	uint64		number;
	int			kind;
	char		objection[NAMEDATALEN] = "";

	mg_reader_init(&r, question->body, question->len);
	(void) mg_read_u8(&r);
	number = mg_read_u64(&r);
	kind = mg_read_u8(&r);
	if (kind == MG_QUESTION_UNUSED)
		return;
	if (kind == MG_QUESTION_FACTS)
	{
		mgrepl_facts_answer(&r, number);
		return;
	}
	if (kind == MG_QUESTION_UNLOGGED)
	{
		mgrepl_unlogged_start_answer(&r, number);
		return;
	}
	if (kind == MG_QUESTION_OVER && mg_read_u8(&r) == 0)
	{
		uint8		over[MG_ASK_OVER_BYTES];

		mgrepl_ask_put_over(over, number, true);
		mgrepl_ask_send(over, sizeof(over));
		return;
	}
	if (kind == MG_QUESTION_FILES)
		mgrepl_ddl_find_missing_files(&r, objection);
	else if (kind == MG_QUESTION_ROLES)
		mgrepl_ddl_find_needed_role(&r, objection);
	else if (kind == MG_QUESTION_CLIENTS)
		strlcpy(objection, mgrepl_database_has_clients(mg_read_u32(&r)) ? "in use" : "", sizeof(objection));
	else if (mgrepl_errand_start(&r, kind, number))
		return;
	if (!r.bad && kind != MG_QUESTION_OVER)
		mgrepl_ask_answer(number, objection);
}

void
mgrepl_ask_answer_all(void)
{
	MgQuestion	question;

	while (next_question(&question))
	{
		MemoryContext context = CurrentMemoryContext;

		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		PG_TRY();
		{
			PushActiveSnapshot(GetTransactionSnapshot());
			answer(&question);
			PopActiveSnapshot();
			CommitTransactionCommand();
		}
		PG_CATCH();
		{
			/* The other node does without: see ask.h. */
			MemoryContextSwitchTo(context);
			EmitErrorReport();
			FlushErrorState();
			AbortCurrentTransaction();
		}
		PG_END_TRY();
		MemoryContextSwitchTo(context);
	}
}
