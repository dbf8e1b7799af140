/*
 * bgworkers/verify_visit.c - see verify_visit.h.
 *
 * The visitor handles each Request in one transaction.  An acknowledgment is a message of one byte.
 *
 *	 LIST	 an MgVerifyName for each table, then an acknowledgment
 *	 HASH	 an acknowledgment when it is armed; it then receives the snapshot and sends the hashes
 *	 FORGET	 an acknowledgment
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "bgworkers/verify_visit.h"
#include "pg/catalog/local_objects.h"
#include "pg/node/database_map.h"
#include "pg/util/clock.h"
#include "pg/util/session.h"

#define START_MS	4000L		/* less than the coordinator waits for READY */
#define EXIT_MS		1000L
#define HASH_MS		(MG_VERIFY_WHOLE_MS + EXIT_MS)
#define IDLE_MS		60000L		/* ends the visitor of an abandoned pass */
#define WRITES_MAX	64

typedef struct Request
{
	enum
	{
		REQUEST_LIST, REQUEST_HASH, REQUEST_FORGET
	}			type;
	MgVerifyPiece piece;
} Request;

/* ---- in this process's database ---- */

/*
 * The entries for local writes that existed before the first piece of the current table.  Only
 * these writes are certain to be compared.  Entries beyond the limit wait for the next pass.
 */
static struct
{
	int			n;
	ItemPointerData tids[WRITES_MAX];
	TransactionId xmins[WRITES_MAX];
}			earlier_writes;

static List *
local_entries(const MgVerifyName *name)
{
	Oid			relid = get_relname_relid(name->table, get_namespace_oid(name->schema, true));

	return OidIsValid(relid) ? mgrepl_local_entries_of_table(relid) : NIL;
}

static void
note_earlier_writes(const MgVerifyName *name)
{
	ListCell   *cell;

	earlier_writes.n = 0;
	foreach(cell, local_entries(name))
	{
		const MgLocalEntry *entry = lfirst(cell);

		if (entry->change != MG_LOCAL_WRITTEN || earlier_writes.n == WRITES_MAX)
			continue;
		earlier_writes.tids[earlier_writes.n] = entry->tid;
		earlier_writes.xmins[earlier_writes.n++] = entry->xmin;
	}
}

Oid
mgrepl_verify_arm_here(const MgVerifyPiece *piece)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	if (piece->after.len == 0)
		note_earlier_writes(&piece->name);
	return mgrepl_verify_storage(piece);
}

void
mgrepl_verify_forget_here(void *name)
{
	ListCell   *cell;

	foreach(cell, local_entries(name))
	{
		MgLocalEntry *entry = lfirst(cell);

		for (int i = 0; i < earlier_writes.n; i++)
			if (ItemPointerEquals(&entry->tid, &earlier_writes.tids[i]) &&
				entry->xmin == earlier_writes.xmins[i])
				mgrepl_local_remove(entry);
	}
	CommitTransactionCommand();
}

/* ---- the visitor ---- */

static void
acknowledge(void)
{
	mgrepl_visit_send(mgrepl_visit_caller(), "", 1);
}

static void
list_here(void)
{
	ListCell   *cell;

	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, mgrepl_verify_tables(NULL))
		mgrepl_visit_send(mgrepl_visit_caller(), lfirst(cell), sizeof(MgVerifyName));
	AbortCurrentTransaction();
	acknowledge();
}

static void
name_table(void *arg)
{
	errcontext("verification of %s", mgrepl_verify_describe(arg));
}

/* The verifier limits the wait: it ends the visit when it is no longer armed. */
static void
hash_here(MgVerifyPiece *piece)
{
	ErrorContextCallback context = {.previous = error_context_stack,.callback = name_table,
	.arg = &piece->name};
	MgVerifyHashes result = {.status = MG_VERIFY_BUSY};
	Oid			storage;
	char	   *snapshot;
	int64		started;

	error_context_stack = &context;
	storage = mgrepl_verify_arm_here(piece);
	acknowledge();
	snapshot = mgrepl_visit_receive(mgrepl_visit_caller(), NULL, MG_VISIT_NO_TIMEOUT);
	started = mgrepl_now_us();
	if (snapshot != NULL)
		mgrepl_verify_hash_piece(piece, storage, snapshot, &result);
	error_context_stack = context.previous;
	AbortCurrentTransaction();
	result.elapsed_us = mgrepl_now_us() - started;
	mgrepl_visit_send(mgrepl_visit_caller(), &result, sizeof(result));
}

static void
serve_requests(void)
{
	const Request *message;

	mgrepl_session_override("lock_timeout", MG_VERIFY_LOCK_TIMEOUT);
	while ((message = mgrepl_visit_receive(mgrepl_visit_caller(), NULL, IDLE_MS)) != NULL)
	{
		Request		request = *message;

		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		switch (request.type)
		{
			case REQUEST_LIST:
				list_here();
				break;
			case REQUEST_HASH:
				hash_here(&request.piece);
				break;
			case REQUEST_FORGET:
				mgrepl_verify_forget_here(&request.piece.name);
				acknowledge();
				break;
		}
	}
}

void
mgrepl_verify_serve_here(void)
{
	PG_TRY();
	{
		serve_requests();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(TopMemoryContext);
		mgrepl_verify_examine_error(CopyErrorData());
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/* ---- the verifier ---- */

static MgVisit *idle_visit;
static Oid	visited_database;

static MgVisit *
take_idle_visit(void)
{
	MgVisit    *visit = idle_visit;

	if (visit != NULL)
		mgrepl_visit_resume(visit);
	idle_visit = NULL;
	return visit;
}

/* Only a visitor that has answered in full can take another request. */
static void
finish_request(MgVisit *visit, bool answered)
{
	if (answered)
	{
		mgrepl_visit_keep(visit);
		idle_visit = visit;
	}
	else
		(void) mgrepl_visit_end(visit, 0);
}

void
mgrepl_verify_visit_end(void *arg)
{
	if (idle_visit != NULL)
		(void) mgrepl_visit_end(take_idle_visit(), EXIT_MS);
}

/* If the visitor exits just now, the request fails, and the coordinator repeats it. */
static MgVisit *
send_request(Oid database, const Request *request)
{
	MgVisit    *visit;

	if (idle_visit != NULL && (visited_database != database || mgrepl_visit_has_exited(idle_visit)))
		mgrepl_verify_visit_end(NULL);
	visit = take_idle_visit();
	if (visit == NULL)
		visit = mgrepl_visit_begin(database, "mgrepl_verify_serve_here", "", 0);
	visited_database = database;
	mgrepl_visit_send(visit, request, sizeof(*request));
	return visit;
}

List *
mgrepl_verify_visit_tables(Oid database)
{
	MgVisit    *visit = send_request(database, &(Request) {.type = REQUEST_LIST});
	List	   *tables = NIL;
	const MgVerifyName *name;
	Size		len;

	while ((name = mgrepl_visit_receive(visit, &len, START_MS)) != NULL && len == sizeof(*name))
		tables = lappend(tables, memcpy(palloc(len), name, len));
	finish_request(visit, name != NULL);
	if (name == NULL)
		elog(ERROR, "could not list the tables of database %u", database);
	return tables;
}

MgVisit *
mgrepl_verify_visit_arm(Oid database, const MgVerifyPiece *piece)
{
	MgVisit    *visit = send_request(database, &(Request) {.type = REQUEST_HASH,.piece = *piece});

	if (mgrepl_visit_receive(visit, NULL, START_MS) != NULL)
		return visit;
	finish_request(visit, false);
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
	finish_request(visit, answer != NULL);
}

void
mgrepl_verify_visit_forget(void *name)
{
	Request		request = {.type = REQUEST_FORGET,.piece.name = *(const MgVerifyName *) name};
	MgVisit    *visit;

	if (idle_visit == NULL ||
		visited_database != mgrepl_database_oid_of(request.piece.name.database))
		return;
	visit = send_request(visited_database, &request);
	finish_request(visit, mgrepl_visit_receive(visit, NULL, START_MS) != NULL);
}
