/*
 * pg/nontable/sequence.c - nextval, setval, currval and lastval in a cluster.
 *
 * How they are reached: pg/patch/builtins.h.  (Rejected: a planner support function for
 * nextval() in pg_proc.  It would have to be taken back in every copy of the
 * catalogs before the library may go: decision 0010.)
 *
 * Identity columns are not filled by nextval() but by an expression node of their
 * own, which reaches no function.  The planner's hook turns it into a call of
 * nextval(), marked by a format that no user can write, because such a column asks
 * for no right to the sequence.  COPY, which plans nothing, is started here.
 *
 * What is left to PostgreSQL (see sequence.h) goes to the functions that stood in
 * the table before.  currval and lastval of numbers drawn here are kept here.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/sequence.h"
#include "common/int.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/parsetree.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "core/buf.h"
#include "pg/catalog/unlogged_gate.h"
#include "pg/node/counters.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/nontable/sequence.h"
#include "pg/nontable/sequence_floor.h"
#include "pg/nontable/sequence_repeat.h"
#include "pg/nontable/sequence_unlogged.h"
#include "pg/patch/builtins.h"
#include "pg/shortcut/unlocked.h"
#include "pg/storage/served_database.h"
#include "pg/submit/durability.h"
#include "pg/submit/guard.h"
#include "pg/submit/login.h"
#include "pg/submit/read_index.h"
#include "pg/submit/retry.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"

/* What this session knows of a sequence that it has used. */
typedef struct Drawn
{
	Oid			relid;			/* hash key */
	LocalTransactionId locked;	/* the transaction that has locked it */
	LocalTransactionId drew_new;	/* the transaction that has drawn from a file of its own */
	LocalTransactionId drew;	/* the transaction that has drawn `last` from a block */
	LocalTransactionId moved;	/* the transaction that has changed currval last */
	bool		ordered;		/* as mgrepl.ordered_sequences says, looked up with the lock */
	bool		valid;			/* `last` was drawn or set here, else ask PostgreSQL */
	int64		last;
} Drawn;

static HTAB *drawn = NULL;
static Drawn *last_drawn = NULL;	/* NULL: PostgreSQL knows */
static LocalTransactionId any_moved = InvalidLocalTransactionId;	/* as Drawn.moved, of lastval */
static LocalTransactionId any_new = InvalidLocalTransactionId;
static uint64 first_draws = 0;

typedef struct RecentValue
{
	Oid			relid;
	LocalTransactionId lxid;
	int64		value;
} RecentValue;

/* ---- this session ---- */

static RecentValue *
recent_value(Oid relid, int64 value)
{
	static RecentValue values[1021];	/* a prime number, and enough for a batch of COPY */

	return &values[(mg_mix64(relid) + (uint64) value) % lengthof(values)];
}

bool
mgrepl_sequence_has_drawn(Oid relid, int64 value)
{
	const RecentValue *recent = recent_value(relid, value);

	return recent->relid == relid && recent->value == value && recent->lxid == MgProcLxid(MyProc);
}

uint64
mgrepl_sequence_first_draws(void)
{
	return first_draws;
}

static Drawn *
drawn_from(Oid relid)
{
	static Drawn *recent = NULL;
	bool		found;

	if (recent != NULL && recent->relid == relid)
		return recent;
	if (drawn == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(Oid),.entrysize = sizeof(Drawn)};

		drawn = hash_create("mgrepl sequences of this session", 16, &ctl, HASH_ELEM | HASH_BLOBS);
	}
	recent = hash_search(drawn, &relid, HASH_ENTER, &found);
	if (!found)
	{
		recent->locked = recent->drew_new = recent->drew = recent->moved = InvalidLocalTransactionId;
		recent->valid = false;
	}
	return recent;
}

void
mgrepl_sequence_discard_by(const DiscardStmt *stmt)
{
	HASH_SEQ_STATUS all;
	Drawn	   *seq;

	if (stmt->target != DISCARD_ALL && stmt->target != DISCARD_SEQUENCES)
		return;
	last_drawn = NULL;
	if (drawn == NULL)
		return;
	hash_seq_init(&all, drawn);
	while ((seq = hash_seq_search(&all)) != NULL)
		seq->valid = false;
}

static bool
is_ordered(Oid relid)
{
	List	   *names;
	ListCell   *lc;
	char	   *copy;
	const char *name;
	const char *full;

	if (mgrepl_ordered_sequences[0] == '\0' || (name = get_rel_name(relid)) == NULL)
		return false;
	copy = pstrdup(mgrepl_ordered_sequences);
	full = psprintf("%s.%s", get_namespace_name(get_rel_namespace(relid)), name);
	(void) SplitIdentifierString(copy, ',', &names);
	foreach(lc, names)
		if (strcmp(lfirst(lc), "*") == 0 || strcmp(lfirst(lc), name) == 0 || strcmp(lfirst(lc), full) == 0)
			return true;
	return false;
}

/* Locked as PostgreSQL does it: once in a transaction, until its end. */
static Relation
open_sequence(Drawn *seq)
{
	if (seq->locked != MgProcLxid(MyProc))
	{
		ResourceOwner owner = CurrentResourceOwner;

		CurrentResourceOwner = TopTransactionResourceOwner;
		LockRelationOid(seq->relid, RowExclusiveLock);
		CurrentResourceOwner = owner;
		seq->locked = MgProcLxid(MyProc);
		seq->ordered = is_ordered(seq->relid);
	}
	return relation_open(seq->relid, NoLock);
}

static void
note_new(Drawn *seq)
{
	seq->drew_new = any_new = MgProcLxid(MyProc);
}

void
mgrepl_sequence_note_altered(const RangeVar *relation)
{
	Oid			relid = RangeVarGetRelid(relation, NoLock, true);
	ListCell   *lc;

	if (!OidIsValid(relid))
		return;
	foreach(lc, get_rel_relkind(relid) == RELKIND_SEQUENCE ? list_make1_oid(relid) : getOwnedSequences(relid))
		note_new(drawn_from(lfirst_oid(lc)));
}

List *
mgrepl_sequence_note_restarted(const List *tables)
{
	List	   *shared = NIL;
	ListCell   *table;
	ListCell   *lc;

	foreach(table, tables)
		foreach(lc, getOwnedSequences(lfirst_oid(table)))
			if (get_rel_persistence(lfirst_oid(lc)) == RELPERSISTENCE_PERMANENT)
			{
				note_new(drawn_from(lfirst_oid(lc)));
				shared = lappend_oid(shared, lfirst_oid(lc));
			}
	return shared;
}

/* For a default of an unlogged table's rows, for example.  What the script of an extension draws travels behind it. */
static void
refuse_in_applier(Oid relid)
{
	if (!creating_extension && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a function cannot change sequence \"%s\" while a transaction of another node is applied", get_rel_name(relid)),
				 errdetail("The cluster would allocate the same values again."),
				 errhint("Make the change in a trigger instead."),
				 mgrepl_errfinal()));
}

/*
 * Does the cluster share it?  Otherwise NULL: PostgreSQL's own function does the
 * rest.  If the present transaction has made its file, nobody else can draw from it
 * before the commit, which will say what it has come to.
 */
static Relation
open_if_shared(Drawn *seq, bool draws)
{
	Relation	rel;

	if (mgrepl_is_applier)
		refuse_in_applier(seq->relid);
	if (!mgrepl_ddl_is_replicated_here())
	{
		if (mgrepl_served_is_contested() && get_rel_relkind(seq->relid) == RELKIND_SEQUENCE &&
			get_rel_persistence(seq->relid) != RELPERSISTENCE_TEMP)
			mgrepl_served_require_write();
		return NULL;
	}
	rel = open_sequence(seq);
	mgrepl_unlogged_require_open(rel, MG_UNLOGGED_WRITE);
	if (rel->rd_rel->relkind == RELKIND_SEQUENCE && rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT)
	{
		mgrepl_ddl_refuse_rows();
		if (!MgFileIsNew(rel))
			return rel;
		note_new(seq);
	}
	else if (draws && rel->rd_rel->relpersistence == RELPERSISTENCE_UNLOGGED)
		mgrepl_sequence_note_unlogged(seq->relid);
	relation_close(rel, NoLock);
	return NULL;
}

static void
require_right(Relation rel, AclMode mode)
{
	if (pg_class_aclcheck(RelationGetRelid(rel), GetUserId(), mode) != ACLCHECK_OK)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for sequence %s", RelationGetRelationName(rel))));
}

/* ---- nextval ---- */

static void
raise_exhausted(Relation rel)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(RelationGetRelid(rel)));
	Form_pg_sequence def;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", RelationGetRelid(rel));
	def = (Form_pg_sequence) GETSTRUCT(tuple);
	ereport(ERROR,
			(errcode(ERRCODE_SEQUENCE_GENERATOR_LIMIT_EXCEEDED),
			 def->seqincrement > 0 ?
			 errmsg("nextval: reached maximum value of sequence \"%s\" (%lld)", RelationGetRelationName(rel), (long long) def->seqmax) :
			 errmsg("nextval: reached minimum value of sequence \"%s\" (%lld)", RelationGetRelationName(rel), (long long) def->seqmin)));
}

/* On one server, too, values do not follow time with CYCLE or with a CACHE above 1. */
static bool
must_follow_time(Oid relid)
{
	HeapTuple	tuple;
	const FormData_pg_sequence *def;
	bool		follows;

	if (!mgrepl_monotonic_sequences || !mgrepl_is_transparent())
		return false;
	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(relid));
	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", relid);
	def = (Form_pg_sequence) GETSTRUCT(tuple);
	follows = !def->seqcycle && def->seqcache == 1;
	ReleaseSysCache(tuple);
	return follows;
}

static int64
draw_from_cluster(Drawn *seq, Relation rel)
{
	MgDraw		draw = {.needs_order = must_follow_time(seq->relid),.needs_request = seq->ordered};

	mgrepl_login_require();
	if (draw.needs_order)
		mgrepl_sync_wait_for_sequence();
	if (!mgrepl_is_transparent() || mgrepl_dirty_reads ||
		(IsolationUsesXactSnapshot() && !draw.needs_order))
		mgrepl_guard_rely(MG_GUARD_SEQUENCES);	/* the statement has not waited for current data */
	if (!mgrepl_sequence_reuse(seq->relid, rel->rd_rel->relfilenode, &draw))
	{
		draw.began_us = mgrepl_now_us();
		while (!mgrepl_sequence_take(seq->relid, rel->rd_rel->relfilenode, &draw))
		{
			if (mgrepl_sequence_ask(seq->relid, seq->ordered ? MG_ASK_ONE : MG_ASK_BLOCK, 0, 0) == MG_ANSWER_EXHAUSTED)
				raise_exhausted(rel);
		}
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_SEQUENCE_BLOCK, !seq->ordered);
		mgrepl_sequence_keep(seq->relid, rel->rd_rel->relfilenode, &draw);
	}
	if (draw.is_first)
		first_draws++;

	/* Before COMMIT returns, the other nodes must know the value, or have lost their blocks. */
	if (draw.needs_order && draw.is_shared)
		mgrepl_floor_note(seq->relid, draw.value, draw.token);
	else if (draw.needs_order)
		mgrepl_durability_announce_at_commit(draw.seqno);
	return draw.value;
}

int64
mgrepl_sequence_draw(Oid relid, bool check_rights)
{
	Drawn	   *seq = drawn_from(relid);
	Relation	rel = open_if_shared(seq, true);

	seq->moved = any_moved = MgProcLxid(MyProc);
	if (rel == NULL)
	{
		int64		value;

		mgrepl_unlocked_stop();
		value = nextval_internal(relid, check_rights);
		seq->valid = false;
		last_drawn = NULL;
		return value;
	}
	if (check_rights)
		require_right(rel, ACL_USAGE | ACL_UPDATE);
	PreventCommandIfReadOnly("nextval()");
	PreventCommandIfParallelMode("nextval()");
	seq->last = draw_from_cluster(seq, rel);
	relation_close(rel, NoLock);
	seq->valid = true;
	seq->drew = MgProcLxid(MyProc);
	*recent_value(relid, seq->last) = (RecentValue) {relid, seq->drew, seq->last};
	last_drawn = seq;
	return seq->last;
}

/* A call that stands for an identity column's own expression. */
static const FuncExpr *
identity_call(FunctionCallInfo fcinfo)
{
	Node	   *call = fcinfo->flinfo != NULL ? fcinfo->flinfo->fn_expr : NULL;

	return call != NULL && IsA(call, FuncExpr) && ((FuncExpr *) call)->funcformat == COERCE_SQL_SYNTAX ? (FuncExpr *) call : NULL;
}

Datum
mgrepl_sequence_nextval(PG_FUNCTION_ARGS)
{
	const FuncExpr *identity = identity_call(fcinfo);
	int64		value = mgrepl_sequence_draw(PG_GETARG_OID(0), identity == NULL);

	if (identity != NULL && identity->funcresulttype == INT2OID)
		PG_RETURN_INT16((int16) value);
	if (identity != NULL && identity->funcresulttype == INT4OID)
		PG_RETURN_INT32((int32) value);
	PG_RETURN_INT64(value);
}

/* ---- setval ---- */

static void
require_in_bounds(Relation rel, int64 value)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(RelationGetRelid(rel)));
	Form_pg_sequence def;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", RelationGetRelid(rel));
	def = (Form_pg_sequence) GETSTRUCT(tuple);
	if (value < def->seqmin || value > def->seqmax)
		ereport(ERROR,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("setval: value %lld is out of bounds for sequence \"%s\" (%lld..%lld)",
						(long long) value, RelationGetRelationName(rel), (long long) def->seqmin, (long long) def->seqmax)));
	ReleaseSysCache(tuple);
}

/*
 * setval(s, greatest(nextval(s), ...)) and its like take back no number on one server.  Here
 * nextval() may have drawn from an old block, and other nodes have come further.
 */
static uint8
how_forward(const Drawn *seq, int64 value, bool called)
{
	HeapTuple	tuple = seq->drew == MgProcLxid(MyProc) ? SearchSysCacheCopy1(SEQRELID, ObjectIdGetDatum(seq->relid)) : NULL;
	Form_pg_sequence def = HeapTupleIsValid(tuple) ? (Form_pg_sequence) GETSTRUCT(tuple) : NULL;
	int64		next;

	if (def == NULL || def->seqcycle)
		return 0;
	if (def->seqincrement > 0 ? value >= seq->last : value <= seq->last)
		return MG_SET_FORWARD;
	return called && !pg_add_s64_overflow(value, def->seqincrement, &next) && next == seq->last ? MG_SET_FORWARD | MG_SET_ONE_BACK : 0;
}

static void
set_sequence(Oid relid, int64 value, bool called)
{
	Drawn	   *seq = drawn_from(relid);
	Relation	rel = open_if_shared(seq, false);
	uint8		forward;

	if (called)
		seq->moved = MgProcLxid(MyProc);
	if (rel == NULL)
	{
		(void) DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(relid), Int64GetDatum(value), BoolGetDatum(called));
		if (called)
			seq->valid = false;
		return;
	}
	require_right(rel, ACL_UPDATE);
	PreventCommandIfReadOnly("setval()");
	PreventCommandIfParallelMode("setval()");
	require_in_bounds(rel, value);
	mgrepl_login_require();
	mgrepl_read_index_verify_lease();	/* no rollback would undo the value */
	forward = how_forward(seq, value, called);
	if (forward != 0)
		mgrepl_sequence_settle(relid);	/* the rest of this node's own block is not in the way */
	(void) mgrepl_sequence_ask(relid, MG_ASK_SET, value, (called ? MG_SET_CALLED : 0) | forward);
	mgrepl_durability_await_committed();
	mgrepl_guard_await_enforced(MG_GUARD_SEQUENCES);
	seq->drew = InvalidLocalTransactionId;
	relation_close(rel, NoLock);
	if (called)
	{
		seq->last = value;
		seq->valid = true;
	}
}

Datum
mgrepl_sequence_setval(PG_FUNCTION_ARGS)
{
	set_sequence(PG_GETARG_OID(0), PG_GETARG_INT64(1), true);
	PG_RETURN_INT64(PG_GETARG_INT64(1));
}

Datum
mgrepl_sequence_setval3(PG_FUNCTION_ARGS)
{
	set_sequence(PG_GETARG_OID(0), PG_GETARG_INT64(1), PG_GETARG_BOOL(2));
	PG_RETURN_INT64(PG_GETARG_INT64(1));
}

/* ---- currval, lastval ---- */

static int64
last_of(Drawn *seq)
{
	Relation	rel = open_sequence(seq);

	require_right(rel, ACL_SELECT | ACL_USAGE);
	relation_close(rel, NoLock);
	return seq->last;
}

Datum
mgrepl_sequence_currval(PG_FUNCTION_ARGS)
{
	Drawn	   *seq = drawn_from(PG_GETARG_OID(0));

	mgrepl_retry_refuse_lost(seq->moved);
	if (!seq->valid)
		return currval_oid(fcinfo);
	PG_RETURN_INT64(last_of(seq));
}

Datum
mgrepl_sequence_lastval(PG_FUNCTION_ARGS)
{
	mgrepl_retry_refuse_lost(any_moved);
	if (last_drawn == NULL)
		return lastval(fcinfo);
	mgrepl_retry_refuse_lost(last_drawn->moved);
	if (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(last_drawn->relid)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("lastval is not yet defined in this session")));
	PG_RETURN_INT64(last_of(last_drawn));
}

/* ---- statements ---- */

static void
tell_position(Relation rel)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	int64		last;
	bool		called;

	mgrepl_sequence_read(rel, &last, &called);
	mg_buf_reset(&body);
	mgrepl_sequence_encode(&body, rel, last, called, true);
	mgrepl_capture_sequence(&body);
}

void
mgrepl_sequence_tell_new(void)
{
	HASH_SEQ_STATUS all;
	Drawn	   *seq;

	if (any_new != MgProcLxid(MyProc))
		return;
	hash_seq_init(&all, drawn);
	while ((seq = hash_seq_search(&all)) != NULL)
	{
		Relation	rel = seq->drew_new == any_new ? try_relation_open(seq->relid, AccessShareLock) : NULL;

		if (rel == NULL)
			continue;			/* or dropped, or rolled back */
		if (MgFileIsNew(rel) && rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT)
		{
			tell_position(rel);
			mgrepl_sequence_log_exactly(rel);
		}
		relation_close(rel, NoLock);
	}
}

/* Does it look at how far a sequence has come, or is it the last that can tell other nodes of that? */
static bool
meets_positions(Node *parsetree)
{
	ListCell   *lc;

	foreach(lc, IsA(parsetree, AlterTableStmt) ? ((AlterTableStmt *) parsetree)->cmds : NIL)
	{
		AlterTableType type = lfirst_node(AlterTableCmd, lc)->subtype;

		if (type == AT_SetIdentity || type == AT_AlterColumnType || type == AT_SetUnLogged)
			return true;
	}
	return IsA(parsetree, AlterSeqStmt) || IsA(parsetree, AlterExtensionStmt) || IsA(parsetree, CreateExtensionStmt);
}

/* In a BEFORE TRUNCATE trigger it is restarted on other nodes already, and the statement must meet the same position there. */
static void
settle(Oid relid, const List *restarted)
{
	Relation	rel;

	mgrepl_sequence_settle(relid);
	if (!list_member_oid(restarted, relid))
		return;
	rel = relation_open(relid, AccessShareLock);
	if (rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT)
		tell_position(rel);
	relation_close(rel, NoLock);
}

void
mgrepl_sequence_settle_for(Node *parsetree, const List *restarted)
{
	Oid			relid;
	ListCell   *lc;

	if (meets_positions(parsetree))
		mgrepl_sequence_tell_new();
	if (IsA(parsetree, AlterSeqStmt))
	{
		relid = RangeVarGetRelid(((AlterSeqStmt *) parsetree)->sequence, NoLock, true);
		if (OidIsValid(relid))
			settle(relid, restarted);
	}
	if (!IsA(parsetree, AlterTableStmt))
		return;
	relid = RangeVarGetRelid(((AlterTableStmt *) parsetree)->relation, NoLock, true);
	if (!OidIsValid(relid))
		return;
	if (get_rel_relkind(relid) == RELKIND_SEQUENCE)
		settle(relid, restarted);
	foreach(lc, ((AlterTableStmt *) parsetree)->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);
		bool		about_identity = cmd->subtype == AT_SetIdentity || cmd->subtype == AT_AlterColumnType;
		AttrNumber	column = about_identity ? get_attnum(relid, cmd->name) : InvalidAttrNumber;
		Oid			sequence = column != InvalidAttrNumber ? MgIdentitySequence(relid, column, true) : InvalidOid;

		if (OidIsValid(sequence))
			settle(sequence, restarted);
	}
}

/* ---- identity columns ---- */

Expr *
mgrepl_sequence_identity(Oid sequence, Oid type)
{
	Const	   *which = makeConst(REGCLASSOID, -1, InvalidOid, sizeof(Oid), ObjectIdGetDatum(sequence), false, true);

	return (Expr *) makeFuncExpr(F_NEXTVAL, type, list_make1(which), InvalidOid, InvalidOid, COERCE_SQL_SYNTAX);
}

static Node *
call_nextval(Node *node, void *context)
{
	if (node == NULL)
		return NULL;
	if (IsA(node, NextValueExpr))
		return (Node *) mgrepl_sequence_identity(((NextValueExpr *) node)->seqid, ((NextValueExpr *) node)->typeId);
	if (IsA(node, Query))
		return (Node *) query_tree_mutator((Query *) node, call_nextval, context, 0);
	return expression_tree_mutator(node, call_nextval, context);
}

/* NEW in a rule's action can stand for the default of the rule's table, whatever the action does with it. */
static bool
is_action_of_rule(const Query *query)
{
	return query->querySource != QSRC_ORIGINAL && query->querySource != QSRC_PARSER;
}

/* Does it write to a table that has an identity column?  The rewriter has put its default in. */
static bool
may_fill_identity(const Query *query)
{
	bool		fills = false;
	ListCell   *lc;

	if (is_action_of_rule(query))
		return true;
	if (query->resultRelation != 0 && query->commandType != CMD_DELETE)
	{
		Relation	rel = relation_open(rt_fetch(query->resultRelation, query->rtable)->relid, NoLock);

		for (int i = 0; i < RelationGetNumberOfAttributes(rel) && !fills; i++)
			fills = TupleDescAttr(RelationGetDescr(rel), i)->attidentity != '\0';
		relation_close(rel, NoLock);
	}
	if (query->hasModifyingCTE)
		foreach(lc, query->cteList)
			fills |= may_fill_identity((Query *) lfirst_node(CommonTableExpr, lc)->ctequery);
	return fills;
}

Query *
mgrepl_sequence_before_plan(Query *query)
{
	/* Whether the cluster shares the sequence is asked when it is run: a plan may be older than the cluster. */
	if ((query->resultRelation != 0 || query->hasModifyingCTE || is_action_of_rule(query)) && mgrepl_in_database() && may_fill_identity(query))
		query = (Query *) call_nextval((Node *) query, NULL);
	return query;
}

/* ---- taking over ---- */

void
mgrepl_sequence_install(void)
{
	static const MgReplacement replacements[] = {
		{F_NEXTVAL, mgrepl_sequence_nextval},
		{F_SETVAL_REGCLASS_INT8, mgrepl_sequence_setval},
		{F_SETVAL_REGCLASS_INT8_BOOL, mgrepl_sequence_setval3},
		{F_CURRVAL, mgrepl_sequence_currval},
		{F_LASTVAL, mgrepl_sequence_lastval},
	};

	mgrepl_builtins_replace(replacements, lengthof(replacements));
}
