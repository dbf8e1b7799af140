/*
 * pg/ddl/lock.c - what a replicated statement waits for on its own node, before
 * it reserves anything in the cluster.
 *
 * Two statements of one node are not kept apart by reservations, which are the
 * node's.  So each takes a heavyweight lock for each of its keys, of a tag that
 * nothing else uses until its transaction ends: IF [NOT] EXISTS then looks after
 * the other statement's commit, and both go into the order as they were run.
 *
 * On one server these statements would not meet at all, so none of them may be
 * the victim of a deadlock over such locks.  All take them in the same order, that
 * of all definitions first.  A transaction with several statements could not keep
 * to an order, so it has all definitions to itself from its first one on: who has
 * any other of these locks while it goes on is nobody.  Transparent sessions take
 * these locks by the rules of queue.c instead.
 *
 * A reservation makes writers of other nodes fail, so nobody waits for a local
 * transaction while it is held.  Those that hold a lock in the way are waited for
 * before, as CREATE INDEX CONCURRENTLY does it: for the end of their
 * transactions, not in the queue of the lock, where an applier would come to
 * stand behind.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/partition.h"
#include "catalog/pg_inherits.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "core/writeset.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_sequences.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/conflict/standstill.h"
#include "pg/ddl/concurrent/detach.h"
#include "pg/ddl/concurrent/steps.h"
#include "pg/ddl/lock.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/ddl/plan/trees.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/table_locks.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/names.h"

#define SHARER_MARK	(MG_PREPARED_MARK + 1)

static void
set_tag(LOCKTAG *tag, mg_key key)
{
	uint64		hash = mg_key_get_hash(key);

	tag->locktag_field1 = InvalidOid;	/* statements about roles come from all databases */
	tag->locktag_field2 = (uint32) (hash >> 32);
	tag->locktag_field3 = (uint32) hash;
	tag->locktag_field4 = 0;
	tag->locktag_type = LOCKTAG_USERLOCK;
	tag->locktag_lockmethodid = USER_LOCKMETHOD;
}

static bool
is_definitions(mg_key key)
{
	return mg_key_get_hash(key) == mg_key_get_hash(mg_key_make(mgrepl_key_hash_definitions(), MG_KEY_UPDATE));
}

static LOCKMODE
mode_of(mg_key key, bool series)
{
	return mg_key_get_strength(key) >= MG_KEY_NO_KEY_UPDATE || (series && is_definitions(key)) ? AccessExclusiveLock : AccessShareLock;
}

/* A session that shares a key also locks this tag, so that others can wait for just that session. */
static void
set_sharer_tag(LOCKTAG *tag, mg_key key, PGPROC *sharer)
{
	set_tag(tag, key);
	tag->locktag_field3 ^= (uint32) MgProcBackendId(sharer);
	tag->locktag_field4 = SHARER_MARK;
}

/*
 * These locks belong to the (sub)transaction at once.  A portal remembers only a few locks.  With
 * more, PostgreSQL searches all locks of the transaction after each statement.
 */
static bool
acquire_key(mg_key key, LOCKMODE mode, bool wait)
{
	ResourceOwner caller = CurrentResourceOwner;
	LOCKTAG		tag;
	bool		acquired;

	CurrentResourceOwner = CurTransactionResourceOwner;
	set_tag(&tag, key);
	acquired = LockAcquire(&tag, mode, false, !wait) != LOCKACQUIRE_NOT_AVAIL;
	set_sharer_tag(&tag, key, MyProc);
	if (acquired && mode == AccessShareLock)
		(void) LockAcquire(&tag, ExclusiveLock, false, false);
	CurrentResourceOwner = caller;
	return acquired;
}

static void
release_key(mg_key key, LOCKMODE mode)
{
	ResourceOwner caller = CurrentResourceOwner;
	LOCKTAG		tag;

	CurrentResourceOwner = CurTransactionResourceOwner;
	set_tag(&tag, key);
	(void) LockRelease(&tag, mode, false);
	set_sharer_tag(&tag, key, MyProc);
	if (mode == AccessShareLock)
		(void) LockRelease(&tag, ExclusiveLock, false);
	CurrentResourceOwner = caller;
}

/* Returns false if there was nothing to wait for. */
static bool
wait_until_granted(const LOCKTAG *tag, LOCKMODE mode)
{
	bool		is_busy = LockAcquire(tag, mode, false, true) == LOCKACQUIRE_NOT_AVAIL;

	if (is_busy)
		(void) LockAcquire(tag, mode, false, false);
	(void) LockRelease(tag, mode, false);
	return is_busy;
}

/*
 * Waits until no other session holds the key.  An exclusive request in the key's queue would block
 * all new sharers meanwhile.
 */
static void
wait_for_holders(mg_key key)
{
	for (int n = 1; n > 0;)
	{
		VirtualTransactionId *holders;
		LOCKTAG		tag;
		bool		waited = false;

		set_tag(&tag, key);
		(void) wait_until_granted(&tag, AccessShareLock);
		holders = GetLockConflicts(&tag, AccessExclusiveLock, &n);
		for (int i = 0; i < n && !waited; i++)
		{
			PGPROC	   *holder = MgHolder(holders[i]);

			if (holder == NULL)
				continue;
			set_sharer_tag(&tag, key, holder);
			waited = wait_until_granted(&tag, ShareLock);
		}
		pfree(holders);
		if (n > 0 && !waited)
			mgrepl_sleep(1, MG_WAIT_SESSION);	/* a holder is between its two locks */
	}
}

void
mgrepl_ddl_lock_keys(const DdlPlan *plan, bool series)
{
	for (int definitions = 1; definitions >= 0; definitions--)
		for (uint32 i = 0; i < plan->n_keys; i++)
			if (is_definitions(plan->keys[i]) == definitions)
				(void) acquire_key(plan->keys[i], mode_of(plan->keys[i], series), true);
}

void
mgrepl_ddl_unlock_keys(const DdlPlan *plan, bool series)
{
	for (uint32 i = 0; i < plan->n_keys; i++)
		release_key(plan->keys[i], mode_of(plan->keys[i], series && !plan->queues));
	if (plan->queues)
		mgrepl_held_locks_release_to(plan->locks_mark);
}

bool
mgrepl_ddl_lock_key(mg_key key, bool wait)
{
	LOCKMODE	mode = mode_of(key, false);

	if (wait && mode == AccessExclusiveLock)
		wait_for_holders(key);
	return acquire_key(key, mode, wait);
}

void
mgrepl_ddl_unlock_key(mg_key key)
{
	release_key(key, mode_of(key, false));
}

/* ---- what is prepared ---- */

/* Locks outlive a server with the transaction that is prepared, and copies have them.  This one is in nobody's way. */
static void
set_prepared_tag(LOCKTAG *tag, TransactionId xid)
{
	set_tag(tag, 0);
	tag->locktag_field2 = xid;
	tag->locktag_field4 = MG_PREPARED_MARK;
}

void
mgrepl_ddl_mark_prepared(void)
{
	LOCKTAG		tag;

	set_prepared_tag(&tag, GetTopTransactionId());
	(void) LockAcquire(&tag, AccessShareLock, false, false);
}

bool
mgrepl_ddl_has_prepared(TransactionId xid)
{
	LOCKTAG		tag;

	set_prepared_tag(&tag, xid);
	if (LockAcquire(&tag, AccessExclusiveLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return true;
	(void) LockRelease(&tag, AccessExclusiveLock, false);
	return false;
}

/* ---- tables ---- */

/* The result of mgrepl_ddl_defer_table_locks() while that runs; otherwise NULL */
static List **deferred = NULL;

static bool
needs_request(Oid relid, LOCKMODE mode)
{
	uint64		key = mgrepl_table_lock_key(relid);

	return key != 0 && !mgrepl_holds_table(key, (mg_lock_mode) mode);
}

static void
defer_lock(Oid relid, LOCKMODE mode)
{
	MgTableLock *lock = palloc(sizeof(MgTableLock));

	*lock = (MgTableLock) {relid, mode};
	*deferred = mgrepl_table_lock_list_add(*deferred, lock);
}

/* Locks the tables in the cluster.  Returns false if it has deferred that instead. */
static bool
lock_in_cluster(const List *relids, LOCKMODE mode)
{
	bool		defers = deferred != NULL && *deferred != NIL;
	ListCell   *lc;

	foreach(lc, deferred != NULL ? relids : NIL)
		defers = defers || needs_request(lfirst_oid(lc), mode);
	if (!defers)
	{
		mgrepl_table_lock_for_ddl(relids, mode);
		return true;
	}
	foreach(lc, relids)
		if (list_length(*deferred) <= MG_DDL_TABLES_MAX)
			defer_lock(lfirst_oid(lc), mode);
	return false;
}

List *
mgrepl_ddl_defer_table_locks(void (*wait) (void *arg), void *arg)
{
	List	   *locks = NIL;

	MG_ASSERT(deferred == NULL);
	deferred = &locks;
	PG_TRY();
	{
		wait(arg);
	}
	PG_FINALLY();
	{
		deferred = NULL;
	}
	PG_END_TRY();
	return locks;
}

bool
mgrepl_ddl_table_is_in_use(Oid relid, LOCKMODE mode)
{
	LOCKTAG		tag;
	int			n_holders;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	pfree(GetLockConflicts(&tag, mode, &n_holders));
	return n_holders > 0;
}

static void
wait_for_users_of_all(const List *relids, LOCKMODE mode)
{
	ListCell   *lc;

	if (!lock_in_cluster(relids, mode))
		return;
	foreach(lc, relids)
	{
		LOCKTAG		tag;

		SET_LOCKTAG_RELATION(tag, MyDatabaseId, lfirst_oid(lc));
		if (!CheckRelationOidLockedByMe(lfirst_oid(lc), mode, false))
			WaitForLockers(tag, mode, false);
	}
}

/* With "line", the descendants follow.  They are listed after the wait, which can change them. */
static void
wait_for_users(Oid relid, LOCKMODE mode, bool line)
{
	if (!OidIsValid(relid))
		return;
	wait_for_users_of_all(list_make1_oid(relid), mode);
	if (line && get_rel_relkind(relid) != '\0')
		wait_for_users_of_all(list_delete_first(find_all_inheritors(relid, NoLock, NULL)), mode);
}

void
mgrepl_ddl_wait_for_row_lockers(Oid relid)
{
	wait_for_users(relid, ExclusiveLock, false);
}

static bool
is_own(Oid relid)
{
	return OidIsValid(relid) && MgIsOwner(relid, GetUserId());
}

/* Only what the role could lock by the statement itself. */
static void
wait_for_relid(Oid relid, LOCKMODE mode, bool line)
{
	if (is_own(relid))
		wait_for_users(relid, mode, line);
}

/*
 * Transparent DDL must foresee the other tables that PostgreSQL locks, too.  Once their keys are
 * reserved, their writers cannot commit.
 */
static void
wait_for_related(Oid relid, const List *related, LOCKMODE mode)
{
	ListCell   *lc;

	foreach(lc, mgrepl_is_transparent() && is_own(relid) ? related : NIL)
		wait_for_users(lfirst_oid(lc), mode, get_rel_relkind(lfirst_oid(lc)) == RELKIND_PARTITIONED_TABLE);
}

static void
wait_if_permitted(RangeVar *rv, AclMode privilege, LOCKMODE mode)
{
	Oid			relid = mgrepl_is_transparent() ? RangeVarGetRelid(rv, NoLock, true) : InvalidOid;
	bool		is_gone = false;

	if (OidIsValid(relid) && !is_own(relid) && pg_class_aclcheck_ext(relid, GetUserId(), privilege, &is_gone) == ACLCHECK_OK)
		wait_for_users(relid, mode, rv->inh);
}

static void
wait_for(RangeVar *rv, LOCKMODE mode)
{
	Oid			relid = rv != NULL ? RangeVarGetRelid(rv, NoLock, true) : InvalidOid;

	if (mgrepl_is_transparent() && get_rel_relkind(relid) == RELKIND_PARTITIONED_INDEX && mode == AccessExclusiveLock)
		wait_for_relid(IndexGetRelation(relid, true), mode, true);
	if (OidIsValid(relid) && get_rel_relkind(relid) == RELKIND_INDEX && mode == AccessExclusiveLock)
		wait_for_relid(IndexGetRelation(relid, true), mode, false);
	wait_for_relid(relid, mode, rv != NULL && rv->inh);
}

/* Dropping one end of a foreign key takes the triggers away at the other one. */
static void
wait_for_drop_of(RangeVar *rv)
{
	Oid			relid = RangeVarGetRelid(rv, NoLock, true);
	ListCell   *lc;

	if (mgrepl_is_transparent() && is_own(relid) && get_rel_relispartition(relid))
	{
		Oid			parent = get_partition_parent(relid, true);

		wait_for_users(parent, AccessExclusiveLock, false);
		wait_for_users(get_default_partition_oid(parent), AccessExclusiveLock, false);
	}
	wait_for(rv, AccessExclusiveLock);
	foreach(lc, is_own(relid) ? mgrepl_ddl_partners(relid, DDL_PARTNERS_OWN) : NIL)
		if (mgrepl_is_transparent())
			wait_for_related(relid, list_make1_oid(lfirst_oid(lc)), AccessExclusiveLock);
		else
			wait_for_relid(lfirst_oid(lc), AccessExclusiveLock, false);
}

static void
wait_for_references(List *constraints)
{
	ListCell   *lc;

	foreach(lc, constraints)
	{
		Constraint *constraint = lfirst_node(Constraint, lc);

		if (constraint->contype != CONSTR_FOREIGN)
			continue;
		wait_for(constraint->pktable, ShareRowExclusiveLock);
		wait_if_permitted(constraint->pktable, ACL_REFERENCES, ShareRowExclusiveLock);
	}
}

/* A change of a table's children locks no sibling but the default partition, whose bound changes. */
static void
wait_for_parent(RangeVar *parent, LOCKMODE mode)
{
	Oid			relid = RangeVarGetRelid(parent, NoLock, true);

	if (!is_own(relid))
		return;
	wait_for_users(relid, mode, false);
	wait_for_users(get_default_partition_oid(relid), AccessExclusiveLock, true);
}

/*
 * The foreign keys that the partition has inherited become its own, so the referenced tables get
 * triggers.  PostgreSQL locks those for the owner of the parent, whoever owns the partition.  The
 * tables that reference the partition are checked.
 */
static void
wait_for_detach(RangeVar *parent_name, PartitionCmd *cmd, bool finalize)
{
	Oid			parent = RangeVarGetRelid(parent_name, NoLock, true);
	Oid			relid = RangeVarGetRelid(cmd->name, NoLock, true);
	ListCell   *lc;

	wait_for(cmd->name, cmd->concurrent ? ShareUpdateExclusiveLock : AccessExclusiveLock);
	if (!is_own(parent) || !get_rel_relispartition(relid) ||
		get_partition_parent(relid, true) != parent)
		return;
	if (!cmd->concurrent)
		wait_for_related(parent, list_difference_oid(mgrepl_ddl_partners(relid, DDL_PARTNERS_ALL),
													 mgrepl_ddl_partners(relid, DDL_PARTNERS_OWN)),
						 ShareRowExclusiveLock);
	foreach(lc, finalize ? NIL : mgrepl_ddl_partners(relid, DDL_PARTNERS_ALL))
		wait_for_relid(lfirst_oid(lc), ShareLock, false);
}

/* The partition gets the foreign keys of its parent. */
static void
wait_for_partners(RangeVar *parent)
{
	Oid			relid = RangeVarGetRelid(parent, NoLock, true);

	if (mgrepl_is_transparent() && is_own(relid))
		wait_for_related(relid, mgrepl_ddl_partners(relid, DDL_PARTNERS_ALL),
						 ShareRowExclusiveLock);
}

/* Does PostgreSQL lock only the named table exclusively, so that its descendants remain readable? */
static bool
admits_readers_of_descendants(const AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		const AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		switch (cmd->subtype)
		{
			case AT_AddConstraint:
				if (castNode(Constraint, cmd->def)->contype != CONSTR_UNIQUE &&
					castNode(Constraint, cmd->def)->contype != CONSTR_EXCLUSION)
					return false;
				break;
			case AT_ChangeOwner:
			case AT_ReplicaIdentity:
			case AT_EnableRowSecurity:
			case AT_DisableRowSecurity:
			case AT_ForceRowSecurity:
			case AT_NoForceRowSecurity:
				break;
			default:
				return false;
		}
	}
	return stmt->objtype == OBJECT_TABLE;
}

static void
wait_for_alter_table(AlterTableStmt *stmt)
{
	ListCell   *lc;

	if (mgrepl_ddl_changes_partitions(stmt))
		wait_for_parent(stmt->relation, AlterTableGetLockLevel(stmt->cmds));
	else if (admits_readers_of_descendants(stmt))
	{
		Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);

		wait_for_relid(relid, AccessExclusiveLock, false);
		if (is_own(relid) && stmt->relation->inh && get_rel_relkind(relid) != '\0')
			wait_for_users_of_all(list_delete_first(find_all_inheritors(relid, NoLock, NULL)), ShareLock);
	}
	else
		wait_for(stmt->relation, AlterTableGetLockLevel(stmt->cmds));
	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		if (cmd->subtype == AT_AddConstraint)
			wait_for_references(list_make1(cmd->def));
		else if (cmd->subtype == AT_AddColumn)
			wait_for_references(castNode(ColumnDef, cmd->def)->constraints);
		else if (cmd->subtype == AT_AttachPartition)
		{
			wait_for(castNode(PartitionCmd, cmd->def)->name, AccessExclusiveLock);
			if (!mgrepl_ddl_locks_partners_late(stmt))
				wait_for_partners(stmt->relation);
		}
		else if (cmd->subtype == AT_DetachPartition || cmd->subtype == AT_DetachPartitionFinalize)
			wait_for_detach(stmt->relation, castNode(PartitionCmd, cmd->def),
							cmd->subtype == AT_DetachPartitionFinalize);
		else if (cmd->subtype != AT_ValidateConstraint && mgrepl_is_transparent())
		{
			Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);

			wait_for_related(relid, mgrepl_ddl_partners_touched(relid, cmd), AccessExclusiveLock);
		}
	}
}

/*
 * Its indexes are copied, and a REINDEX is kept off meanwhile (pg/ddl/reconcile/indexes.c).  One that is under
 * way waits for older snapshots, ours among them: PostgreSQL sees that only if we wait for it here.
 */
static void
wait_for_copied(TableLikeClause *like)
{
	Oid			relid = RangeVarGetRelid(like->relation, NoLock, true);
	LOCKTAG		tag;

	if (!OidIsValid(relid) || (like->options & CREATE_TABLE_LIKE_INDEXES) == 0 || mgrepl_ddl_is_vacuumed(relid))
		return;
	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	WaitForLockers(tag, ShareUpdateExclusiveLock, false);
}

static void
wait_for_create_table(CreateStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->inhRelations)
		wait_for_parent(lfirst_node(RangeVar, lc),
						stmt->partbound != NULL ? AccessExclusiveLock : ShareUpdateExclusiveLock);
	if (stmt->partbound != NULL)
		wait_for_partners(linitial_node(RangeVar, stmt->inhRelations));
	foreach(lc, stmt->tableElts)
	{
		if (IsA(lfirst(lc), ColumnDef))
			wait_for_references(lfirst_node(ColumnDef, lc)->constraints);
		else if (IsA(lfirst(lc), Constraint))
			wait_for_references(list_make1(lfirst(lc)));
		else if (IsA(lfirst(lc), TableLikeClause))
			wait_for_copied(lfirst_node(TableLikeClause, lc));
	}
}

static void
wait_for_reindex(ReindexStmt *stmt)
{
	wait_for_relid(mgrepl_ddl_reindexed_table(stmt), ShareLock, false);
	if (stmt->kind == REINDEX_OBJECT_INDEX)
		wait_for_relid(RangeVarGetRelid(stmt->relation, NoLock, true), AccessExclusiveLock, false);
}

static void
wait_for_drop(DropStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->objects)
	{
		List	   *names = IsA(lfirst(lc), List) ? lfirst_node(List, lc) : NIL;

		switch (stmt->removeType)
		{
			case OBJECT_TABLE:
			case OBJECT_INDEX:
			case OBJECT_SEQUENCE:
			case OBJECT_VIEW:
			case OBJECT_MATVIEW:
			case OBJECT_FOREIGN_TABLE:
				wait_for_drop_of(makeRangeVarFromNameList(names));
				break;
			case OBJECT_TRIGGER:
			case OBJECT_RULE:
			case OBJECT_POLICY:
				if (list_length(names) > 1)
					wait_for(makeRangeVarFromNameList(list_truncate(list_copy(names), list_length(names) - 1)),
							 AccessExclusiveLock);
				break;
			default:
				break;
		}
	}
}

/* The table, which is locked already, and its heirs.  TRUNCATE does not keep the lock of another session's temporary heir. */
static List *
lock_heirs(Oid relid)
{
	List	   *line = find_all_inheritors(relid, AccessExclusiveLock, NULL);
	ListCell   *lc;

	foreach(lc, line)
		if (isOtherTempNamespace(get_rel_namespace(lfirst_oid(lc))))
		{
			UnlockRelationOid(lfirst_oid(lc), AccessExclusiveLock);
			line = foreach_delete_current(line, lc);
		}
	return line;
}

/* In PostgreSQL's order, and as far as PostgreSQL would come before an error. */
List *
mgrepl_ddl_lock_emptied(const TruncateStmt *stmt)
{
	List	   *locked = NIL;
	ListCell   *lc;

	foreach(lc, XactReadOnly ? NIL : stmt->relations)
	{
		RangeVar   *rv = lfirst_node(RangeVar, lc);
		Oid			relid = RangeVarGetRelid(rv, NoLock, true);
		bool		is_gone = false;

		if (!OidIsValid(relid) || pg_class_aclcheck_ext(relid, GetUserId(), ACL_TRUNCATE, &is_gone) != ACLCHECK_OK)
			break;
		if (isAnyTempNamespace(get_rel_namespace(relid)))
			continue;
		relid = RangeVarGetRelid(rv, AccessExclusiveLock, true);
		if (OidIsValid(relid))
			locked = list_concat(locked, rv->inh ? lock_heirs(relid) : list_make1_oid(relid));
	}
	return locked;
}

void
mgrepl_ddl_wait_for_snapshots(Node *parsetree)
{
	if (mgrepl_ddl_finishes_detach(parsetree))
		WaitForOlderSnapshots(GetLatestSnapshot()->xmin, false);
}

void
mgrepl_ddl_wait_alter_table(Node *parsetree)
{
	wait_for_alter_table(castNode(AlterTableStmt, parsetree));
}

void
mgrepl_ddl_wait_create_table(Node *parsetree)
{
	wait_for_create_table(castNode(CreateStmt, parsetree));
}

void
mgrepl_ddl_wait_drop(Node *parsetree)
{
	List	   *held;
	ListCell   *lc;

	if (mgrepl_ddl_takes_steps(parsetree))
		return;
	wait_for_drop(castNode(DropStmt, parsetree));
	foreach(lc, mgrepl_is_transparent() ? mgrepl_ddl_reached(parsetree, &held) : NIL)
		if (!list_member_oid(held, lfirst_oid(lc)))
			wait_for_relid(lfirst_oid(lc), AccessExclusiveLock, false);
}

void
mgrepl_ddl_wait_truncate(Node *parsetree)
{
	TruncateStmt *stmt = castNode(TruncateStmt, parsetree);
	List	   *held;
	ListCell   *lc;

	foreach(lc, stmt->relations)
	{
		wait_for(lfirst_node(RangeVar, lc), AccessExclusiveLock);
		wait_if_permitted(lfirst_node(RangeVar, lc), ACL_TRUNCATE, AccessExclusiveLock);
	}
	foreach(lc, mgrepl_ddl_reached(parsetree, &held))
		wait_for_relid(lfirst_oid(lc), AccessExclusiveLock, false);
}

void
mgrepl_ddl_wait_create_index(Node *parsetree)
{
	IndexStmt  *stmt = castNode(IndexStmt, parsetree);

	wait_for(stmt->relation, mgrepl_ddl_takes_steps(parsetree) ?
			 ShareUpdateExclusiveLock : ShareLock);
}

void
mgrepl_ddl_wait_reindex(Node *parsetree)
{
	if (!mgrepl_ddl_takes_steps(parsetree))
		wait_for_reindex(castNode(ReindexStmt, parsetree));
}

void
mgrepl_ddl_wait_alter_sequence(Node *parsetree)
{
	if (mgrepl_is_transparent())
		wait_for(castNode(AlterSeqStmt, parsetree)->sequence, ShareRowExclusiveLock);
}

void
mgrepl_ddl_wait_refresh(Node *parsetree)
{
	RefreshMatViewStmt *stmt = castNode(RefreshMatViewStmt, parsetree);

	wait_for(stmt->relation, stmt->concurrent ? ExclusiveLock : AccessExclusiveLock);
}

/* PostgreSQL renames an index beside the users of its table. */
void
mgrepl_ddl_wait_rename(Node *parsetree)
{
	RenameStmt *stmt = castNode(RenameStmt, parsetree);

	wait_for(stmt->relation, stmt->renameType == OBJECT_INDEX && mgrepl_is_transparent() ?
			 ShareUpdateExclusiveLock : AccessExclusiveLock);
}

void
mgrepl_ddl_wait_create_view(Node *parsetree)
{
	ViewStmt   *stmt = castNode(ViewStmt, parsetree);

	if (stmt->replace && mgrepl_is_transparent())
		wait_for_relid(get_relname_relid(stmt->view->relname, RangeVarGetCreationNamespace(stmt->view)),
					   AccessExclusiveLock, false);
}

/*
 * Takes SHARE UPDATE EXCLUSIVE in the cluster only.  A wait for the local holders would include
 * autovacuum, which the statement's own request cancels.
 */
static void
lock_described(RangeVar *name)
{
	Oid			relid = RangeVarGetRelid(name, NoLock, true);

	if (mgrepl_is_transparent() && is_own(relid))
		(void) lock_in_cluster(list_make1_oid(relid), ShareUpdateExclusiveLock);
}

/* For a table's other parts, such as a trigger, PostgreSQL takes only ACCESS SHARE on the table. */
static void
lock_described_object(ObjectType type, Node *object)
{
	List	   *names = (List *) object;

	if (type == OBJECT_TABLE || type == OBJECT_VIEW || type == OBJECT_MATVIEW ||
		type == OBJECT_FOREIGN_TABLE || type == OBJECT_SEQUENCE)
		lock_described(makeRangeVarFromNameList(names));
	else if (type == OBJECT_COLUMN && list_length(names) > 1)
		lock_described(makeRangeVarFromNameList(list_delete_last(list_copy(names))));
}

void
mgrepl_ddl_wait_comment(Node *parsetree)
{
	CommentStmt *stmt = castNode(CommentStmt, parsetree);

	lock_described_object(stmt->objtype, stmt->object);
}

void
mgrepl_ddl_wait_security_label(Node *parsetree)
{
	SecLabelStmt *stmt = castNode(SecLabelStmt, parsetree);

	lock_described_object(stmt->objtype, stmt->object);
}

void
mgrepl_ddl_wait_create_statistics(Node *parsetree)
{
	ListCell   *lc;

	foreach(lc, castNode(CreateStatsStmt, parsetree)->relations)
		if (IsA(lfirst(lc), RangeVar))
			lock_described(lfirst(lc));
}

void
mgrepl_ddl_wait_for_tables(const DdlStatementType *type, Node *parsetree)
{
	ListCell   *lc;

	mgrepl_names_wait_to_change(parsetree);
	if (type->wait != NULL)
		type->wait(parsetree);
	else if (type->lock != NoLock)
		wait_for(mgrepl_ddl_relation_field(type, parsetree), type->lock);

	/* A transaction that has called nextval() could allocate no more once the key is reserved. */
	foreach(lc, mgrepl_is_transparent() ? mgrepl_ddl_changed_sequences(parsetree) : NIL)
		wait_for_relid(lfirst_oid(lc), ShareRowExclusiveLock, false);
}
