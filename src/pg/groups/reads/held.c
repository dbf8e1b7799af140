/*
 * pg/groups/reads/held.c - see held.h.
 *
 * A pending transaction can be added to a snapshot after its commit.  It was prepared when the
 * snapshot was taken, so all that it has read or overwritten is in the snapshot already.
 *
 * The pending transactions are listed before the snapshot is taken.  One that ends in between is
 * then in both, instead of in neither.
 */
#include "pg/groups/reads/held.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/transam.h"
#include "access/xact.h"
#include "lib/ilist.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lock.h"
#include "storage/procarray.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/commit/group_commits.h"
#include "pg/groups/members/login.h"
#include "pg/groups/reads/protocol.h"
#include "pg/node/final_error.h"
#include "pg/node/prepared_list.h"
#include "pg/patch/snapshots.h"
#include "pg/submit/sync_wait.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"

/* A healthy two-phase commit ends within this time.  After it, asking the query node is faster. */
#define CHECK_WAIT_MS	10

#define PARAMETER_STATUS_MESSAGE	'S'

typedef struct Prepared
{
	TransactionId xid;
	char	   *token;
} Prepared;

/* The transactions that may still be added to a snapshot.  All in TopTransactionContext. */
typedef struct Pending
{
	List	   *transactions;	/* Prepared */
	TransactionId next_xid;		/* a bound for their XIDs, including those of subtransactions */
} Pending;

typedef struct Held
{
	dlist_node	node;
	uint64		number;
	Snapshot	snapshot;
	Pending		pending;		/* used only at READ COMMITTED */
	bool		is_listed;		/* true while a tag that lists it is being read */
} Held;

static struct
{
	bool		is_greeted;		/* the session was checked for being a query node's */
	bool		has_callback;	/* at_transaction_end() is registered */
	dlist_head	held;
	bool		is_renewed;		/* a request has replaced the transaction's snapshot */
	Pending		pending;		/* those of the transaction's snapshot */
	const QueryDesc *query;		/* the query that is starting, if it has a tag */
	CommandId	first_command;	/* the command ID at which its statement began */
}			session = {.held = DLIST_STATIC_INIT(session.held)};

/* ---- answers ---- */

static void
send_answer(const char *value)
{
	StringInfoData message;

	if (whereToSendOutput != DestRemote)
		return;
	pq_beginmessage(&message, PARAMETER_STATUS_MESSAGE);
	pq_sendstring(&message, MG_ANSWER);
	pq_sendstring(&message, value);
	pq_endmessage(&message);
}

static void
answer(const char *kind, int64 number, const Pending *pending, const List *commits)
{
	StringInfo	value = makeStringInfo();
	ListCell   *cell;

	appendStringInfo(value, "%s " INT64_FORMAT, kind, number);
	foreach(cell, pending->transactions)
	{
		const Prepared *prepared = lfirst(cell);

		appendStringInfo(value, " %u/%s", prepared->xid, prepared->token);
	}
	foreach(cell, commits)
		appendStringInfo(value, " 0/%s", (const char *) lfirst(cell));
	send_answer(value->data);
}

/* ---- pending transactions ---- */

static void
forget_pending(Pending *pending)
{
	ListCell   *cell;

	foreach(cell, pending->transactions)
		pfree(((Prepared *) lfirst(cell))->token);
	list_free_deep(pending->transactions);
	pending->transactions = NIL;
}

static void
list_pending(Pending *pending)
{
	List	   *entries = mgrepl_prepared_list();
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	ListCell   *cell;

	forget_pending(pending);
	foreach(cell, entries)
	{
		const MgPreparedEntry *entry = lfirst(cell);
		char	   *token = entry->database == MyDatabaseId ?
			mgrepl_group_commits_token(entry->name) : NULL;
		Prepared   *prepared;

		if (token == NULL)
			continue;
		prepared = palloc(sizeof(Prepared));
		*prepared = (Prepared) {.xid = entry->xid, .token = token};
		pending->transactions = lappend(pending->transactions, prepared);
	}
	if (pending->transactions != NIL)
		pending->next_xid = ReadNextTransactionId();
	MemoryContextSwitchTo(caller);
}

static void
await_decided(const Prepared *prepared, int64 deadline_us)
{
	if (!mgrepl_group_commits_await(prepared->xid, deadline_us))
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("a committed transaction is still prepared in the group"),
				 errhint("See mgrepl.in_doubt, and retry the transaction.")));
}

/* Is the XID among the numbers with which the text begins? */
static bool
lists_xid(const char *text, TransactionId xid)
{
	char	   *next = unconstify(char *, text);
	uint64		number;

	while ((number = strtou64(next, &next, 10)) != 0)
		if (number == xid)
			return true;
	return false;
}

/* Obeys "with" for a list of snapshots that have the same pending transactions. */
static void
add_decided(Pending *pending, const char *xids, const List *snapshots)
{
	int64		deadline_us = mgrepl_deadline(MG_DECIDED_WAIT_MS);
	ListCell   *cell;
	ListCell   *snapshot;

	foreach(cell, pending->transactions)
	{
		const Prepared *prepared = lfirst(cell);

		if (!lists_xid(xids, prepared->xid))
			continue;
		await_decided(prepared, deadline_us);
		foreach(snapshot, snapshots)
			mgrepl_snapshot_add(lfirst(snapshot), prepared->xid, pending->next_xid);
	}
	forget_pending(pending);
}

/* A foreign key makes a change depend on tables that its plan does not name. */
static bool
checks_foreign_keys(const PlannedStmt *plan)
{
	bool		found = false;
	ListCell   *cell;

	foreach(cell, plan->commandType != CMD_SELECT ? plan->relationOids : NIL)
	{
		Relation	table = relation_open(lfirst_oid(cell), AccessShareLock);

		for (int i = 0; table->trigdesc != NULL && i < table->trigdesc->numtriggers; i++)
			found |= OidIsValid(table->trigdesc->triggers[i].tgconstrrelid);
		relation_close(table, AccessShareLock);
	}
	return found;
}

static bool
is_write_lock_on(const LockInstanceData *lock, const List *relations)
{
	LOCKMASK	reading = LOCKBIT_ON(AccessShareLock) | LOCKBIT_ON(RowShareLock);

	return lock->locktag.locktag_type == LOCKTAG_RELATION &&
		lock->locktag.locktag_field1 == MyDatabaseId && (lock->holdMask & ~reading) != 0 &&
		list_member_oid(relations, lock->locktag.locktag_field2) &&
		get_rel_relkind(lock->locktag.locktag_field2) != RELKIND_PARTITIONED_TABLE;
}

/* Has the transaction written one of the relations?  Its locks share a virtual transaction ID. */
static bool
has_written(const LockData *locks, TransactionId xid, const List *relations)
{
	const LockInstanceData *own = NULL;

	for (int i = 0; i < locks->nelements; i++)
		if (locks->locks[i].locktag.locktag_type == LOCKTAG_TRANSACTION &&
			locks->locks[i].locktag.locktag_field1 == xid &&
			(locks->locks[i].holdMask & LOCKBIT_ON(ExclusiveLock)) != 0)
			own = &locks->locks[i];
	for (int i = 0; own != NULL && i < locks->nelements; i++)
		if (MgLockBackend(&locks->locks[i]) == MgLockBackend(own) &&
			MgLockLxid(&locks->locks[i]) == MgLockLxid(own) &&
			is_write_lock_on(&locks->locks[i], relations))
			return true;
	return false;
}

/*
 * Obeys "check".  Returns false if the plan depends on a transaction that is still prepared.  An
 * earlier plan with this snapshot cannot have read the tables of one that is added now.
 */
static bool
add_ended(Pending *pending, const PlannedStmt *plan, Snapshot snapshot)
{
	int64		deadline_us;
	const LockData *locks;
	ListCell   *cell;

	if (pending->transactions == NIL)
		return true;
	deadline_us = mgrepl_deadline(CHECK_WAIT_MS);
	locks = checks_foreign_keys(plan) ? NULL : GetLockStatusData();
	foreach(cell, pending->transactions)
	{
		Prepared   *prepared = lfirst(cell);

		if ((locks == NULL || has_written(locks, prepared->xid, plan->relationOids)) &&
			!mgrepl_group_commits_await(prepared->xid, deadline_us))
			return false;
		if (TransactionIdIsInProgress(prepared->xid))
			continue;
		if (snapshot != NULL)
			mgrepl_snapshot_add(snapshot, prepared->xid, pending->next_xid);
		pending->transactions = foreach_delete_current(pending->transactions, cell);
		pfree(prepared->token);
		pfree(prepared);
	}
	return true;
}

/* ---- numbered snapshots ---- */

static Held *
find_held(uint64 number)
{
	dlist_iter	iter;

	dlist_foreach(iter, &session.held)
		if (((Held *) iter.cur)->number == number)
			return (Held *) iter.cur;
	return NULL;
}

static void
release_unlisted(void)
{
	dlist_mutable_iter iter;

	dlist_foreach_modify(iter, &session.held)
	{
		Held	   *held = (Held *) iter.cur;

		if (held->is_listed)
		{
			held->is_listed = false;
			continue;
		}
		dlist_delete(&held->node);
		UnregisterSnapshotFromOwner(held->snapshot, TopTransactionResourceOwner);
		forget_pending(&held->pending);
		pfree(held);
	}
}

static void
at_transaction_end(XactEvent event, void *arg)
{
	while (!dlist_is_empty(&session.held))
		release_unlisted();
	forget_pending(&session.pending);
	session.is_renewed = false;
}

static Held *
hold(uint64 number, Snapshot current)
{
	Held	   *held = MemoryContextAllocZero(TopTransactionContext, sizeof(Held));

	held->number = number;
	if (!IsolationUsesXactSnapshot())
	{
		list_pending(&held->pending);
		current = GetLatestSnapshot();
	}
	PushCopiedSnapshot(current);
	held->snapshot = RegisterSnapshotOnOwner(GetActiveSnapshot(), TopTransactionResourceOwner);
	PopActiveSnapshot();
	dlist_push_head(&session.held, &held->node);
	return held;
}

/* Holds just the snapshots with whose numbers the text begins. */
static void
hold_listed(char *numbers, Snapshot current)
{
	uint64		number;

	while ((number = strtou64(numbers, &numbers, 10)) != 0)
	{
		Held	   *held = find_held(number);

		if (held == NULL)
			held = hold(number, current);
		held->is_listed = true;
	}
	release_unlisted();
}

/* The last changes of a moved shard commit together with a new version of its row type. */
static void
check_not_moved(const List *relations, Snapshot snapshot)
{
	ListCell   *cell;

	foreach(cell, relations)
	{
		HeapTuple	row = SearchSysCache1(TYPEOID,
										  ObjectIdGetDatum(get_rel_type_id(lfirst_oid(cell))));
		TransactionId xmin;

		if (!HeapTupleIsValid(row))
			continue;
		xmin = HeapTupleHeaderGetXmin(row->t_data);
		ReleaseSysCache(row);
		if (XidInMVCCSnapshot(xmin, snapshot) && !TransactionIdIsCurrentTransactionId(xmin))
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not serialize access due to a concurrent move of a shard"),
					 mgrepl_errfinal()));
	}
}

static void
use_snapshot(QueryDesc *query, Snapshot snapshot)
{
	check_not_moved(query->plannedstmt->relationOids, snapshot);
	PopActiveSnapshot();
	PushCopiedSnapshot(snapshot);
	UnregisterSnapshot(query->snapshot);
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
}

/* ---- requests ---- */

/* Returns what follows the word if the text begins with it, or NULL. */
static const char *
after_word(const char *text, const char *word)
{
	return strncmp(text, word, strlen(word)) == 0 ? text + strlen(word) : NULL;
}

static void
report(const Pending *pending)
{
	int64		complete_us;
	List	   *commits = mgrepl_group_commits_read(&complete_us);

	answer(MG_ANSWER_COMPLETE, complete_us, pending, commits);
}

static bool
may_renew(void)
{
	return dlist_is_empty(&session.held) && !TransactionIdIsValid(GetTopTransactionIdIfAny());
}

static void
require_renewable(void)
{
	if (XactIsoLevel != XACT_REPEATABLE_READ || !may_renew())
		elog(ERROR, "cannot replace the snapshot of this transaction");
}

static void
obey_repeatable_read(const QueryDesc *query, const char *request)
{
	const char *xids = after_word(request, MG_REQUEST_WITH);

	if (xids != NULL)
		add_decided(&session.pending, xids, list_make2(query->snapshot, GetTransactionSnapshot()));
	if (after_word(request, MG_REQUEST_REPORT) == NULL)
		return;
	require_renewable();

	/* Only the first statement of the transaction has waited for the cluster. */
	if (session.is_renewed)
		mgrepl_sync_wait_renew();
	session.is_renewed = true;
	list_pending(&session.pending);
	mgrepl_sync_wait_renew_snapshots();
	report(&session.pending);
}

/* Such a snapshot cannot be amended, so it must follow the ends of all pending transactions. */
static void
obey_serializable(const char *request)
{
	int64		deadline_us;
	ListCell   *cell;

	if (after_word(request, MG_REQUEST_CHECK) == NULL || session.is_renewed || !may_renew())
		return;
	deadline_us = mgrepl_deadline(MG_DECIDED_WAIT_MS);
	list_pending(&session.pending);
	foreach(cell, session.pending.transactions)
		if (!mgrepl_group_commits_await(((Prepared *) lfirst(cell))->xid, deadline_us))
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not serialize access due to a transaction in doubt"),
					 errhint("See mgrepl.in_doubt, and retry the transaction."),
					 mgrepl_errfinal()));
	mgrepl_sync_wait_renew_snapshots();
	session.is_renewed = true;
}

/* Returns false if the query must be skipped.  "own" is NULL for COPY, which has no snapshot. */
static bool
obey_read_committed(const QueryDesc *query, Held *own, const char *request)
{
	const char *xids = after_word(request, MG_REQUEST_WITH);
	const char *serial = after_word(request, MG_REQUEST_CHECK);
	Pending    *pending = own != NULL ? &own->pending : &session.pending;

	if (own == NULL && (xids != NULL || serial != NULL))
		list_pending(pending);
	if (after_word(request, MG_REQUEST_REPORT) != NULL)
		report(pending);
	else if (xids != NULL)
		add_decided(pending, xids, own != NULL ? list_make1(own->snapshot) : NIL);
	else if (serial != NULL &&
			 !add_ended(pending, query->plannedstmt, own != NULL ? own->snapshot : NULL))
	{
		answer(MG_ANSWER_SKIPPED, strtoi64(serial, NULL, 10), pending, NIL);
		return false;
	}
	return true;
}

/* An error would end the transaction in the group, so the query gets a plan that does nothing. */
static void
skip_query(QueryDesc *query)
{
	Result	   *nothing = makeNode(Result);

	nothing->resconstantqual = (Node *) list_make1(makeBoolConst(false, false));
	query->plannedstmt = makeNode(PlannedStmt);
	query->plannedstmt->commandType = query->operation = CMD_SELECT;
	query->plannedstmt->planTree = &nothing->plan;
}

static void
obey(QueryDesc *query, const char *tag)
{
	char	   *open;
	uint64		read = strtou64(tag, &open, 10);
	char	   *request = open + strspn(open, " 0123456789");
	uint64		own_number = *request == ';' ? strtou64(request + 1, &request, 10) : 0;
	Held	   *own;

	request += strspn(request, " ");
	if (IsolationIsSerializable())
		obey_serializable(request);
	else if (IsolationUsesXactSnapshot())
		obey_repeatable_read(query, request);
	hold_listed(open, query->snapshot);
	own = find_held(own_number);
	if (!IsolationUsesXactSnapshot() && !obey_read_committed(query, own, request))
	{
		skip_query(query);
		return;
	}
	if (find_held(read) != NULL)
		use_snapshot(query, find_held(read)->snapshot);
	session.query = query;
	session.first_command = (own != NULL ? own->snapshot : query->snapshot)->curcid;
}

bool
mgrepl_held_is_tagged(const QueryDesc *query)
{
	const char *sql = query->sourceText;

	return unlikely(sql != NULL && sql[0] == '/') && after_word(sql, MG_TAG) != NULL;
}

/* Any client can send a tag, so a snapshot that something else may be using must stay. */
static bool
owns_snapshot(const QueryDesc *query)
{
	return !IsInParallelMode() && !mgrepl_sync_wait_in_command() && ActiveSnapshotSet() &&
		query->snapshot == GetActiveSnapshot() && debug_query_string != NULL &&
		strcmp(query->sourceText, debug_query_string) == 0 &&
		(ActivePortal == NULL || ActivePortal->portalSnapshot != query->snapshot ||
		 query->snapshot->active_count != 1);
}

void
mgrepl_held_obey_tag(QueryDesc *query)
{
	if (unlikely(!session.is_greeted) && after_word(application_name, MG_REMOTE_PREFIX) != NULL)
		send_answer("");
	session.is_greeted = true;
	session.query = NULL;
	if (!mgrepl_held_is_tagged(query) || !owns_snapshot(query))
		return;
	if (!session.has_callback)
		RegisterXactCallback(at_transaction_end, NULL);
	session.has_callback = true;
	if (after_word(query->sourceText, MG_TAG_RENEW) == NULL)
		obey(query, after_word(query->sourceText, MG_TAG));
	else
	{
		require_renewable();
		mgrepl_sync_wait_renew();
	}
}

/*
 * PostgreSQL recognizes such rows by the command ID, so the query gets the one at which its
 * statement began.  A scan that locks then skips them, as a cursor does, instead of failing for an
 * "invisible" row.  ON CONFLICT DO UPDATE refuses to affect them a second time.
 */
void
mgrepl_held_continue_statement(QueryDesc *query)
{
	const PlannedStmt *plan = query->plannedstmt;
	const ModifyTable *modify = (const ModifyTable *) plan->planTree;

	if (likely(session.query != query) || plan->hasModifyingCTE)
		return;
	if (query->operation == CMD_SELECT && plan->rowMarks != NIL)
		query->estate->es_output_cid = query->snapshot->curcid;
	else if (IsA(modify, ModifyTable) && modify->onConflictAction == ONCONFLICT_UPDATE)
		query->estate->es_output_cid = session.first_command;
}
