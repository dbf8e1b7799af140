/*
 * bgworkers/verify_visit.c - see verify_visit.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "bgworkers/verify_visit.h"

#define START_MS	4000L		/* less than the coordinator waits for READY */
#define EXIT_MS		1000L
#define HASH_MS		(MG_VERIFY_WHOLE_MS + EXIT_MS)

/* ---- the visitor ---- */

static void
begin_transaction(void)
{
	SetConfigOption("lock_timeout", MG_VERIFY_LOCK_TIMEOUT, PGC_SUSET, PGC_S_OVERRIDE);
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
}

void
mgrepl_verify_list_here(void)
{
	ListCell   *cell;

	begin_transaction();
	foreach(cell, mgrepl_verify_tables(NULL))
		mgrepl_visit_send(mgrepl_visit_caller(), lfirst(cell), sizeof(MgVerifyName));
	AbortCurrentTransaction();
}

static void
name_table(void *arg)
{
	errcontext("verification of %s", mgrepl_verify_describe(arg));
}

/* The verifier limits the wait: it ends the visit when it is no longer armed. */
void
mgrepl_verify_hash_here(void)
{
	MgVerifyPiece piece = *(const MgVerifyPiece *) mgrepl_visit_argument();
	ErrorContextCallback context = {.previous = error_context_stack,.callback = name_table,
	.arg = &piece.name};
	MgVisit    *verifier = mgrepl_visit_caller();
	MgVerifyHashes result = {.status = MG_VERIFY_BUSY};
	Oid			storage;
	char	   *snapshot;

	begin_transaction();
	error_context_stack = &context;
	storage = mgrepl_verify_storage(&piece);
	mgrepl_visit_send(verifier, "", 1);
	snapshot = mgrepl_visit_receive(verifier, NULL, MG_VISIT_NO_TIMEOUT);
	if (snapshot != NULL)
		mgrepl_verify_hash_piece(&piece, storage, snapshot, &result);
	error_context_stack = context.previous;
	AbortCurrentTransaction();
	mgrepl_visit_send(verifier, &result, sizeof(result));
}

/* ---- the verifier ---- */

List *
mgrepl_verify_visit_tables(Oid database)
{
	MgVisit    *visit = mgrepl_visit_begin(database, "mgrepl_verify_list_here", "", 0);
	List	   *tables = NIL;
	const MgVerifyName *name;
	const ErrorData *error;

	while ((name = mgrepl_visit_receive(visit, NULL, START_MS)) != NULL)
		tables = lappend(tables, memcpy(palloc(sizeof(*name)), name, sizeof(*name)));
	error = mgrepl_visit_end(visit, EXIT_MS);
	if (error != NULL)
		mgrepl_visit_raise(database, error);
	return tables;
}

MgVisit *
mgrepl_verify_visit_arm(Oid database, const MgVerifyPiece *piece)
{
	MgVisit    *visit = mgrepl_visit_begin(database, "mgrepl_verify_hash_here", piece,
										   sizeof(*piece));

	if (mgrepl_visit_receive(visit, NULL, START_MS) != NULL)
		return visit;
	(void) mgrepl_visit_end(visit, 0);
	return NULL;
}

void
mgrepl_verify_visit_hash(MgVisit *visit, MgVerifyHashes *result)
{
	const MgVerifyHashes *answer;

	mgrepl_visit_send(visit, mgrepl_verify_shared->snapshot,
					  sizeof(mgrepl_verify_shared->snapshot));
	answer = mgrepl_visit_receive(visit, NULL, HASH_MS);
	if (answer != NULL)
		*result = *answer;
	(void) mgrepl_visit_end(visit, EXIT_MS);
}
