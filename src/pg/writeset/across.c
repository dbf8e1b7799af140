/*
 * pg/writeset/across.c - see across.h.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/table.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/acl.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/patch/error_texts.h"
#include "pg/util/compat.h"
#include "pg/writeset/across.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/table_info.h"
#include "pg/writeset/write_order.h"

/* Statements that change rows and have not ended, one within the other. */
static int	changing = 0;

/* ---- whether there is one ---- */

/* The action of a foreign key is part of the statement that has caused it, and shares its triggers. */
static bool
changes_rows(const QueryDesc *query)
{
	if (changing > 0 && (query->estate->es_top_eflags & EXEC_FLAG_SKIP_TRIGGERS) != 0)
		return false;
	return query->operation != CMD_SELECT || query->plannedstmt->hasModifyingCTE;
}

void
mgrepl_across_before_run(const QueryDesc *query)
{
	if (changes_rows(query))
		mgrepl_write_order_begin_statement(changing);
}

void
mgrepl_across_after_finish(const QueryDesc *query)
{
	if (changes_rows(query))
		mgrepl_write_order_end_statement(changing);
}

int
mgrepl_across_depth(void)
{
	return changing;
}

int
mgrepl_across_enter(const QueryDesc *query)
{
	int			outer = changing;

	changing += changes_rows(query);
	return outer;
}

void
mgrepl_across_leave(int outer)
{
	changing = outer;
}

/*
 * ATTACH and DETACH PARTITION look through foreign keys by a query (ri_triggers.c).  The origin has
 * done so, with rows that may go out behind the statement.  It has not seen this node's unlogged ones.
 * The rows that refer decide: what replicated rows refer to in an unlogged partition is on their origin only.
 */
bool
mgrepl_across_repeats_check(const QueryDesc *query)
{
	ListCell   *lc;

	if (!mgrepl_is_applier || query->dest->mydest != DestSPI || query->sourceText == NULL || !mgrepl_query_is_fk_table_check(query->sourceText))
		return false;
	foreach(lc, query->plannedstmt->rtable)
	{
		const RangeTblEntry *table = lfirst_node(RangeTblEntry, lc);

		if (table->rtekind == RTE_RELATION && table->relkind != RELKIND_PARTITIONED_TABLE && strcmp(table->eref->aliasname, "fk") == 0 &&
			get_rel_persistence(table->relid) != RELPERSISTENCE_PERMANENT)
			return false;
	}
	return true;
}

void
mgrepl_across_during(void (*work) (void *arg), void *arg)
{
	mgrepl_write_order_begin_statement(changing);
	changing++;
	PG_TRY();
	{
		work(arg);
	}
	PG_FINALLY();
	{
		changing--;
	}
	PG_END_TRY();
}

/* ---- which tables ---- */

static void
add(uint32 barrier, uint32 storage)
{
	if (mgrepl_open.across == NULL)
	{
		mgrepl_open.cap_across = 16;
		mgrepl_open.across = MemoryContextAlloc(mgrepl_writeset_cxt, mgrepl_open.cap_across * sizeof(MgAcross));
	}
	else if (mgrepl_open.at.n_across == mgrepl_open.cap_across)
	{
		mgrepl_open.across = repalloc_huge(mgrepl_open.across, 2 * sizeof(MgAcross) * mgrepl_open.cap_across);
		mgrepl_open.cap_across *= 2;
	}
	mgrepl_open.across[mgrepl_open.at.n_across++] = (MgAcross) {{barrier, storage}, barrier};
	mgrepl_open.chained = true;
}

/* The triggers that a table waits for may be those of a deferred constraint: hence `changing`. */
void
mgrepl_across_note(Oid except)
{
	uint32		barrier = ++mgrepl_open.at.n_barriers;

	for (uint32 i = 0; changing > 0 && i < mgrepl_open.at.n_tables; i++)
	{
		const MgAnnounced *table = &mgrepl_open.tables[i];

		if (table->storage == i + 1 && table->info.relid != except && AfterTriggerPendingOnRel(table->info.relid))
			add(barrier, table->storage);
	}
}

void
mgrepl_across_refuse(Oid relid)
{
	if (changing > 0 && AfterTriggerPendingOnRel(relid))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot rename or alter table \"%s\", its columns or their types in the middle of a statement that changes its rows",
						get_rel_name(relid)),
				 errhint("Run the command before or after that statement.")));
}

void
mgrepl_across_refuse_look(Oid relid)
{
	ListCell   *lc;

	foreach(lc, changing > 0 && OidIsValid(relid) ? find_all_inheritors(relid, NoLock, NULL) : NIL)
		if (get_rel_persistence(lfirst_oid(lc)) == RELPERSISTENCE_PERMANENT && AfterTriggerPendingOnRel(lfirst_oid(lc)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot scan table \"%s\" for a partition or an index in the middle of a statement that changes its rows",
							get_rel_name(lfirst_oid(lc))),
					 errdetail("Other nodes receive these rows only after that statement has ended."),
					 errhint("Run the command before or after that statement.")));
}

/* As RI_Initial_Check() decides.  Else PostgreSQL asks for each row by itself, and repeats_check_of_origin() does not see that. */
static bool
is_read_at_once(const ForeignKeyCacheInfo *key)
{
	Relation	rel = table_open(key->confrelid, AccessShareLock);
	bool		may = !rel->rd_rel->relrowsecurity || has_bypassrls_privilege(GetUserId()) || MgIsOwner(key->confrelid, GetUserId());

	table_close(rel, AccessShareLock);
	if (pg_class_aclcheck(key->confrelid, GetUserId(), ACL_SELECT) != ACLCHECK_OK)
		for (int i = 0; i < key->nkeys; i++)
			may &= pg_attribute_aclcheck(key->confrelid, key->confkey[i], GetUserId(), ACL_SELECT) == ACLCHECK_OK;
	return may;
}

/* A foreign key has a part for each partition that it refers to.  A role needs no right to these. */
static bool
is_part_of_key(const ForeignKeyCacheInfo *key)
{
	Oid			parent = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conparentid, ObjectIdGetDatum(key->conoid));

	return OidIsValid(parent) && GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conrelid, ObjectIdGetDatum(parent)) == key->conrelid;
}

static bool
may_have_rows(Oid relid)
{
	bool		may = false;
	ListCell   *lc;

	foreach(lc, find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	rel = relation_open(lfirst_oid(lc), AccessShareLock);

		may |= rel->rd_rel->relkind == RELKIND_RELATION && RelationGetNumberOfBlocks(rel) > 0;
		relation_close(rel, NoLock);
	}
	return may;
}

void
mgrepl_across_refuse_references(Oid table, Oid partition)
{
	Relation	rel = changing > 0 && OidIsValid(table) && OidIsValid(partition) ? try_relation_open(table, AccessShareLock) : NULL;
	List	   *keys;
	ListCell   *lc;

	if (rel == NULL)
		return;
	keys = copyObject(RelationGetFKeyList(rel));
	relation_close(rel, AccessShareLock);
	foreach(lc, keys)
	{
		const ForeignKeyCacheInfo *key = lfirst_node(ForeignKeyCacheInfo, lc);

		if (!is_part_of_key(key) && !is_read_at_once(key) && may_have_rows(partition))
			mgrepl_across_refuse_look(key->confrelid);
	}
}

static const MgRelInfo *
table_with_names(void)
{
	for (uint32 i = 0; changing > 0 && mgrepl_open.open && i < mgrepl_open.at.n_tables; i++)
	{
		const MgRelInfo *info = &mgrepl_open.tables[i].info;

		if (info->names_objects && AfterTriggerPendingOnRel(info->relid))
			return info;
	}
	return NULL;
}

bool
mgrepl_across_holds_names(void)
{
	return table_with_names() != NULL;
}

void
mgrepl_across_refuse_renaming(void)
{
	const MgRelInfo *info = table_with_names();

	if (info != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot rename or move objects in the middle of a statement that changes rows of table \"%s\"", info->name),
				 errdetail("The table's values refer to objects by name, and other nodes receive them only after that statement has ended."),
				 errhint("Run the command before or after that statement.")));
}

/* ---- reading ---- */

static HTAB *noted = NULL;		/* MgAcross, in mgrepl_writeset_cxt; NULL: nothing */

void
mgrepl_across_prepare(void)
{
	HASHCTL		ctl = {.keysize = sizeof(MgAcrossKey),.entrysize = sizeof(MgAcross),.hcxt = mgrepl_writeset_cxt};

	noted = NULL;
	if (mgrepl_open.at.n_across == 0)
		return;
	noted = hash_create("mgrepl barriers", 64, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);

	/* From the end, so that each knows how far the one behind it leads. */
	for (uint32 i = mgrepl_open.at.n_across; i-- > 0;)
	{
		MgAcrossKey key = mgrepl_open.across[i].key;
		MgAcross   *entry = hash_search(noted, &key, HASH_ENTER, NULL);

		entry->last = mgrepl_across_last(key.storage, key.barrier);
	}
}

uint32
mgrepl_across_last(uint32 storage, uint32 barrier)
{
	MgAcrossKey key = {barrier + 1, storage};
	MgAcross   *entry = noted != NULL ? hash_search(noted, &key, HASH_FIND, NULL) : NULL;

	return entry != NULL ? entry->last : barrier;
}
