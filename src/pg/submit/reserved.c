/*
 * pg/submit/reserved.c - see reserved.h.
 *
 * Who writes waits as early as possible.  A client's statement waits when it has
 * been parsed: it gives the locks of its tables back, and is parsed again when the
 * other node's statement is there, with the tables as they are then.  One that was
 * prepared before waits when it is run, and a transaction that has written already
 * at its COMMIT; both hold locks, and if the other node's statement needs these,
 * they make way for it (40001).
 *
 * Deadlocks.  Locks are known to one node, reservations to all, so nobody sees a
 * whole circle.  But each one that is closed by way of another node has a
 * transaction that waits here for a reservation, and one that has reserved
 * something here and waits for a lock.  Where both are, the former gives up.  And
 * between transactions that have reserved something the younger one waits for the
 * older one no longer than deadlock_timeout.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/table.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "parser/analyze.h"
#include "parser/parse_node.h"
#include "storage/condition_variable.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "core/writeset.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/local_waits.h"
#include "pg/conflict/readers.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/submit/reserved.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"

#define LOOK_MS			100

bool		mgrepl_reserved_only_places = false;

/* ---- looking ---- */

static bool
anything_reserved(void)
{
	return mgrepl_shared != NULL && pg_atomic_read_u32(&mgrepl_shared->reservations.n) != 0;
}

static bool
has_conflict(const mg_key *keys, uint32 n, mg_key key)
{
	uint32		low = 0;

	for (uint32 high = n; low < high;)
	{
		uint32		middle = low + (high - low) / 2;

		if (mg_key_get_hash(keys[middle]) < mg_key_get_hash(key))
			low = middle + 1;
		else
			high = middle;
	}
	return low < n && mg_key_get_hash(keys[low]) == mg_key_get_hash(key) &&
		mg_key_strengths_conflict(mg_key_get_strength(keys[low]), mg_key_get_strength(key));
}

/* What is in the way of these keys, or is the reservation at `seqno`.  False: nothing. */
static bool
find_in_the_way(const mg_key *keys, uint32 n, uint64 seqno, mg_cert_reserved *found)
{
	MgReservations *r = &mgrepl_shared->reservations;
	bool		in_the_way = false;

	if (!anything_reserved())
		return false;
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < pg_atomic_read_u32(&r->n) && !in_the_way; i++)
	{
		const MgReserved *reserved = &r->list[i];

		in_the_way = (reserved->until == 0 || reserved->until > mgrepl_order_committed()) &&
			(reserved->by.seqno == seqno || has_conflict(keys, n, reserved->by.key));
		if (in_the_way)
			*found = reserved->by;
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return in_the_way;
}

/* ---- waiting ---- */

/* Does a transaction of this node that has reserved something wait for a lock?  A retry gives up by itself. */
static bool
reserver_is_blocked(void)
{
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
		if (i != (uint32) MgMyProcno() && pg_atomic_read_u64(&mgrepl_slot(i)->reserved_at) != 0 &&
			mgrepl_slot(i)->retry_wait_ms == 0 && mgrepl_proc_waiting((int) i) != NULL)
			return true;
	return false;
}

static void
raise_reserved(const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access: another node is changing the definition of an object that this transaction uses"),
			 errdetail("%s", detail),
			 errhint("Retry the transaction.")));
}

static void
check_limits(int64 waited_ms)
{
	CHECK_FOR_INTERRUPTS();
	mgrepl_bfabort_check();
	mgrepl_commit_require_ready();
	if (LockTimeout > 0 && waited_ms >= LockTimeout)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("canceling statement due to lock timeout"),
				 errdetail("Another node is changing the definition of an object that this transaction uses.")));
	if (mgrepl_ddl_wait_timeout_ms > 0 && waited_ms >= mgrepl_ddl_wait_timeout_ms)
		raise_reserved("mgrepl.ddl_wait_timeout has expired.");
}

/* For a place in a queue any reservation of this transaction is reason enough: to pass costs nothing. */
static bool
may_be_in_circle(const mg_cert_reserved *by, bool is_place)
{
	uint64		own = mgrepl_reserved_only_places ? 0 : pg_atomic_read_u64(&mgrepl_my_slot()->reserved_at);

	return own > (is_place ? 0 : by->first) || reserver_is_blocked();
}

static void
show_no_wait(int code, Datum arg)
{
	pg_atomic_write_u64(&mgrepl_my_slot()->waits_reserved, 0);
	mgrepl_readers_wait_end();
}

typedef enum Wait
{
	WAIT_NEEDLESS,				/* nothing was in the way */
	WAIT_OVER,
	WAIT_PASSED					/* the place is still taken */
} Wait;

static Wait
wait_while_reserved(const mg_key *keys, uint32 n, uint64 seqno, bool are_places)
{
	ConditionVariable *changed = &mgrepl_shared->reservations.changed;
	TimestampTz start = GetCurrentTimestamp();
	mg_cert_reserved by;
	volatile Wait how = WAIT_OVER;

	if (!find_in_the_way(keys, n, seqno, &by))
		return WAIT_NEEDLESS;
	ConditionVariablePrepareToSleep(changed);
	mgrepl_readers_wait_begin();
	PG_ENSURE_ERROR_CLEANUP(show_no_wait, (Datum) 0);
	{
		while (find_in_the_way(keys, n, seqno, &by))
		{
			int64		waited_ms = (GetCurrentTimestamp() - start) / 1000;

			pg_atomic_write_u64(&mgrepl_my_slot()->waits_reserved, by.seqno);
			check_limits(waited_ms);
			mgrepl_local_waits_for_ddl(start);
			if (waited_ms >= DeadlockTimeout && may_be_in_circle(&by, are_places))
			{
				if (!are_places)
					raise_reserved("The two transactions might be deadlocked.");
				how = WAIT_PASSED;
				break;
			}
			(void) ConditionVariableTimedSleep(changed, LOOK_MS, MgWaitEvent(RESERVED));
		}
	}
	PG_END_ENSURE_ERROR_CLEANUP(show_no_wait, (Datum) 0);
	show_no_wait(0, (Datum) 0);
	ConditionVariableCancelSleep();
	return how;
}

/* False: nothing was in the way. */
static bool
wait_until_free(const mg_key *keys, uint32 n, uint64 seqno)
{
	return wait_while_reserved(keys, n, seqno, false) != WAIT_NEEDLESS;
}

bool
mgrepl_reserved_wait_places(const mg_key *places, uint32 n)
{
	return wait_while_reserved(places, n, 0, true) != WAIT_PASSED;
}

void
mgrepl_reserved_wait_keys(const mg_key *keys, uint32 n)
{
	(void) wait_until_free(keys, n, 0);
}

bool
mgrepl_reserved_by_others(const mg_key *keys, uint32 n)
{
	mg_cert_reserved by;

	return find_in_the_way(keys, n, 0, &by);
}

static bool
lists_all(void)
{
	bool		all;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	all = !mgrepl_shared->reservations.more;
	LWLockRelease(mgrepl_shared->status_lock);
	return all;
}

void
mgrepl_reserved_wait_end(uint64 seqno)
{
	/* One that is not listed cannot be waited for, and to submit again at once would fail again. */
	if (!wait_until_free(NULL, 0, seqno) && !lists_all())
		raise_reserved("The other transaction changes too many objects for this one to wait for it.");
}

/* What each writeset with rows of this table has; ascending. */
static void
keys_of_table(Oid relid, mg_key keys[2])
{
	mg_key		table = mgrepl_ddl_table_key(relid);
	uint32		n = 2;

	keys[0] = mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE);
	keys[1] = mg_key_make(mg_key_get_hash(table), MG_KEY_KEY_SHARE);
	mg_keys_normalize(keys, &n);
}

#define ROW_LOCKS_SEED	UINT64CONST(0x6d677265706c726c)

mg_key
mgrepl_reserved_key_of_row_locks(Oid relid, mg_key_strength strength)
{
	return mg_key_make(hash_combine64(mg_key_get_hash(mgrepl_ddl_table_key(relid)), ROW_LOCKS_SEED), strength);
}

static bool
is_concerned(void)
{
	return anything_reserved() && mgrepl_ddl_is_replicated_here();
}

void
mgrepl_reserved_wait_table(Oid relid)
{
	mg_key		keys[2];

	if (!is_concerned() || get_rel_persistence(relid) != RELPERSISTENCE_PERMANENT)
		return;
	keys_of_table(relid, keys);
	(void) wait_until_free(keys, 2, 0);
}

/* ---- before a statement has locked anything ---- */

typedef struct Targets
{
	bool		release;		/* the locks, instead of looking */
	List	   *released;		/* then: where in the text its sublinks stand */
	bool		in_the_way;
	mg_key		keys[2];		/* then: of the table that is reserved */
} Targets;

/* ON CONFLICT names the table once more for what was excluded, under another kind. */
static bool
is_locked_table(const RangeTblEntry *rte)
{
	return rte->rtekind == RTE_RELATION && rte->relkind != RELKIND_COMPOSITE_TYPE;
}

/* As PostgreSQL's plan cache walks over the locks of a query that is not rewritten yet. */
static bool
walk_tables(Node *node, void *context)
{
	Targets    *targets = context;

	if (node == NULL)
		return false;

	/* The parser has locked once for a sublink that it has copied, as for each item of IN. */
	if (IsA(node, SubLink) && targets->release)
	{
		if (list_member_int(targets->released, ((SubLink *) node)->location))
			return false;
		targets->released = lappend_int(targets->released, ((SubLink *) node)->location);
	}
	if (IsA(node, Query))
	{
		Query	   *query = (Query *) node;
		ListCell   *lc;

		foreach(lc, query->rtable)
		{
			RangeTblEntry *rte = lfirst_node(RangeTblEntry, lc);
			mg_cert_reserved by;

			if (!is_locked_table(rte) || targets->in_the_way)
				continue;
			if (targets->release)
				UnlockRelationOid(rte->relid, rte->rellockmode);
			else if (rte->rellockmode == RowExclusiveLock && get_rel_persistence(rte->relid) == RELPERSISTENCE_PERMANENT)
			{
				keys_of_table(rte->relid, targets->keys);
				targets->in_the_way = find_in_the_way(targets->keys, 2, 0, &by);
			}
			else if (rte->rellockmode == RowShareLock && mgrepl_cluster_locks)
			{
				targets->keys[0] = targets->keys[1] = mgrepl_reserved_key_of_row_locks(rte->relid, MG_KEY_KEY_SHARE);
				targets->in_the_way = find_in_the_way(targets->keys, 2, 0, &by);
			}
		}
		return query_tree_walker(query, walk_tables, context, 0);
	}
	return expression_tree_walker(node, walk_tables, context);
}

/* The first analysis has given parameters without a type those of the columns as they were.  Which ones, it does not tell. */
static void
blame_parameters(void *arg)
{
	if (geterrcode() != ERRCODE_DATATYPE_MISMATCH && geterrcode() != ERRCODE_UNDEFINED_FUNCTION)
		return;
	errcode(ERRCODE_T_R_SERIALIZATION_FAILURE);
	errhint("Another node has changed a table while the statement waited. Retry the transaction.");
}

/* The same statement, parsed anew.  What there is to say about it has been said. */
static Query *
analyze_again(ParseState *outer, const Query *query)
{
	ParseState *pstate = make_parsestate(NULL);
	int			messages = client_min_messages;
	ErrorContextCallback watch = {.previous = error_context_stack,.callback = blame_parameters};
	Query	   *volatile again = NULL;

	pstate->p_sourcetext = outer->p_sourcetext;
	pstate->p_queryEnv = outer->p_queryEnv;
	pstate->p_pre_columnref_hook = outer->p_pre_columnref_hook;
	pstate->p_post_columnref_hook = outer->p_post_columnref_hook;
	pstate->p_paramref_hook = outer->p_paramref_hook;
	pstate->p_coerce_param_hook = outer->p_coerce_param_hook;
	pstate->p_ref_hook_state = outer->p_ref_hook_state;
	if (outer->p_coerce_param_hook != NULL)
		error_context_stack = &watch;
	client_min_messages = ERROR;
	PG_TRY();
	{
		ListCell   *lc;

		foreach(lc, pg_parse_query(outer->p_sourcetext))
		{
			RawStmt    *raw = lfirst_node(RawStmt, lc);

			if (IsA(raw->stmt, PrepareStmt))
				raw->stmt = ((PrepareStmt *) raw->stmt)->query;	/* the protocol binds what SQL has prepared */
			if (raw->stmt_location == query->stmt_location)
				again = transformTopLevelStmt(pstate, raw);
		}
	}
	PG_FINALLY();
	{
		client_min_messages = messages;
	}
	PG_END_TRY();
	error_context_stack = watch.previous;
	free_parsestate(pstate);
	return again;
}

void
mgrepl_reserved_wait_unlocked(ParseState *pstate, Query *query, void (*wait) (void *arg), void *arg)
{
	Targets		release = {.release = true};
	Query	   *again;

	if (pstate->p_target_relation != NULL)
		table_close(pstate->p_target_relation, NoLock);
	pstate->p_target_relation = NULL;
	(void) walk_tables((Node *) query, &release);
	wait(arg);
	again = analyze_again(pstate, query);
	if (again == NULL)
		elog(ERROR, "mgrepl: could not find a statement in its query string");
	again->queryId = query->queryId;
	*query = *again;
}

/* Not from inside a function or another statement: its caller has locks anyway.  A deferred trigger runs in no portal. */
bool
mgrepl_reserved_may_analyze_again(const ParseState *pstate, const Query *query)
{
	return query->commandType != CMD_UTILITY && ActivePortal == NULL && debug_query_string != NULL && pstate->p_sourcetext != NULL && strcmp(debug_query_string, pstate->p_sourcetext) == 0;
}

static void
wait_for_target(void *found)
{
	(void) wait_until_free(((Targets *) found)->keys, 2, 0);
}

void
mgrepl_reserved_after_analysis(ParseState *pstate, Query *query)
{
	while (unlikely(anything_reserved()) && mgrepl_reserved_may_analyze_again(pstate, query) && is_concerned())
	{
		Targets		found = {0};

		(void) walk_tables((Node *) query, &found);
		if (!found.in_the_way)
			break;
		mgrepl_reserved_wait_unlocked(pstate, query, wait_for_target, &found);
	}
}
