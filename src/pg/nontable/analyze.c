/*
 * pg/nontable/analyze.c - see analyze.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_ANALYZE, u16 statistics target, text schema, text name.
 * Both sides use the names as of the commit, because a transaction may rename what it has analyzed.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "commands/vacuum.h"
#include "miscadmin.h"
#include "storage/shmem.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/condition/gate.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/nontable/analyze.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

#define QUEUE_MAX	16384

typedef struct Table
{
	Oid			relid;			/* in a session; an applier has the names */
	uint16		target;
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];
} Table;

static HTAB *queue;				/* of MgAnalysis; protected by status_lock */
static List *tables = NIL;		/* of the current transaction */

/* ---- the queue ---- */

Size
mgrepl_analyze_shmem_size(void)
{
	return hash_estimate_size(QUEUE_MAX, sizeof(MgAnalysis));
}

void
mgrepl_analyze_shmem_init(void)
{
	HASHCTL		info = {.keysize = offsetof(MgAnalysis, target),.entrysize = sizeof(MgAnalysis)};

	queue = MgShmemInitHash("mgrepl analyze", QUEUE_MAX, &info,
							HASH_ELEM | HASH_BLOBS | HASH_FIXED_SIZE);
}

bool
mgrepl_analyze_enqueue(const MgAnalysis *analysis)
{
	MgAnalysis *entry;
	bool		found;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	entry = hash_search(queue, analysis, HASH_ENTER_NULL, &found);
	if (entry != NULL && (!found || entry->seqno <= analysis->seqno))
		*entry = *analysis;
	LWLockRelease(mgrepl_shared->status_lock);
	return entry != NULL;
}

bool
mgrepl_analyze_is_queued(void)
{
	bool		any;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	any = hash_get_num_entries(queue) > 0;
	LWLockRelease(mgrepl_shared->status_lock);
	return any;
}

/* Returns a due entry of this database, or else of the next one that has any. */
static const MgAnalysis *
find_due(uint32 database)
{
	uint64		committed = mgrepl_order_committed();
	int64		now_us = mgrepl_now_us();
	const MgAnalysis *best = NULL;
	const MgAnalysis *entry;
	HASH_SEQ_STATUS scan;

	hash_seq_init(&scan, queue);
	while ((entry = hash_seq_search(&scan)) != NULL)
		if (entry->seqno <= committed && entry->not_before_us <= now_us &&
			(best == NULL || entry->database - database < best->database - database))
			best = entry;
	return best;
}

bool
mgrepl_analyze_next_database(uint32 *database)
{
	const MgAnalysis *entry;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	entry = find_due(*database + 1);
	if (entry != NULL)
		*database = entry->database;
	LWLockRelease(mgrepl_shared->status_lock);
	return entry != NULL;
}

bool
mgrepl_analyze_dequeue(uint32 database, MgAnalysis *analysis)
{
	const MgAnalysis *entry;
	bool		found = false;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	entry = find_due(database);
	if (entry != NULL && entry->database == database)
	{
		*analysis = *entry;
		(void) hash_search(queue, analysis, HASH_REMOVE, &found);
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return found;
}

/* ---- the tables of a transaction ---- */

static void
forget_tables(void *arg)
{
	tables = NIL;
}

static void
add_table(const Table *table)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	Table	   *copy = palloc(sizeof(Table));

	if (tables == NIL)
	{
		MemoryContextCallback *callback = palloc0(sizeof(MemoryContextCallback));

		callback->func = forget_tables;
		MemoryContextRegisterResetCallback(TopTransactionContext, callback);
	}
	*copy = *table;
	tables = lappend(tables, copy);
	MemoryContextSwitchTo(caller);
}

/* ---- in a session ---- */

/* The other nodes check no privileges.  Their catalogs are left to autovacuum. */
static void
note_table(Oid relid, bool is_named)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	const FormData_pg_class *form;

	if (!HeapTupleIsValid(tuple))
		return;
	form = (Form_pg_class) GETSTRUCT(tuple);
	if (relid >= FirstNormalObjectId && form->relpersistence == RELPERSISTENCE_PERMANENT &&
		(form->relkind == RELKIND_RELATION || form->relkind == RELKIND_PARTITIONED_TABLE ||
		 form->relkind == RELKIND_MATVIEW ||
		 (form->relkind == RELKIND_FOREIGN_TABLE && is_named)) &&
		(MgMayMaintain(relid, GetUserId()) || MgOwnsDatabase(MyDatabaseId, GetUserId())))
		add_table(&(Table) {.relid = relid,.target = (uint16) default_statistics_target});
	ReleaseSysCache(tuple);
}

static void
note_database(void)
{
	Relation	classes = table_open(RelationRelationId, AccessShareLock);
	TableScanDesc scan = table_beginscan_catalog(classes, 0, NULL);
	HeapTuple	tuple;

	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
		note_table(((Form_pg_class) GETSTRUCT(tuple))->oid, false);
	table_endscan(scan);
	table_close(classes, AccessShareLock);
}

/* PostgreSQL does not expand an entry that has an OID. */
static void
note_named(const VacuumRelation *named)
{
	Oid			relid = OidIsValid(named->oid) ? named->oid :
		RangeVarGetRelid(named->relation, NoLock, true);
	char		kind = get_rel_relkind(relid);
	bool		recurses = !OidIsValid(named->oid) && named->relation->inh &&
		(kind == RELKIND_PARTITIONED_TABLE || (kind != '\0' && MG_ANALYZES_CHILDREN));
	ListCell   *cell;

	foreach(cell, recurses ? find_all_inheritors(relid, NoLock, NULL) : list_make1_oid(relid))
		note_table(lfirst_oid(cell), true);
}

void
mgrepl_analyze_note(const VacuumStmt *stmt)
{
	bool		analyzes = !stmt->is_vacuumcmd;
	ListCell   *cell;

	foreach(cell, stmt->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "analyze") == 0)
			analyzes = defGetBoolean(lfirst(cell));
	if (!analyzes)
		return;
	if (stmt->rels == NIL)
		note_database();
	foreach(cell, stmt->rels)
		note_named(lfirst_node(VacuumRelation, cell));
}

void
mgrepl_analyze_capture(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	ListCell   *cell;

	/* Maintenance of a node that is out of service must neither fail nor wait. */
	if (likely(tables == NIL) || !mgrepl_node_serves() || mgrepl_shared->donations.desynced)
		return;
	foreach(cell, tables)
	{
		const Table *table = lfirst(cell);
		const char *schema = get_namespace_name(get_rel_namespace(table->relid));
		const char *name = get_rel_name(table->relid);

		if (schema == NULL || name == NULL)
			continue;
		mg_buf_reset(&body);
		mg_buf_put_u8(&body, MG_MESSAGE_ANALYZE);
		mg_buf_put_u16(&body, table->target);
		mg_buf_put_text(&body, schema);
		mg_buf_put_text(&body, name);
		mgrepl_capture_message(&body);
	}
}

/* ---- in an applier ---- */

void
mgrepl_analyze_apply(mg_reader *r)
{
	Table		table = {.target = mg_read_u16(r)};

	mg_read_text(r, table.schema, sizeof(table.schema));
	mg_read_text(r, table.name, sizeof(table.name));
	if (r->bad)
		mgrepl_value_damaged("the name of an analyzed table");
	add_table(&table);
}

void
mgrepl_analyze_at_turn(uint64 seqno)
{
	int			skipped = 0;
	ListCell   *cell;

	if (likely(tables == NIL))
		return;
	AcceptInvalidationMessages();
	foreach(cell, tables)
	{
		const Table *table = lfirst(cell);
		MgAnalysis	analysis = {
			.database = mgrepl_database_number(),
			.relid = get_relname_relid(table->name, get_namespace_oid(table->schema, true)),
			.target = table->target,
			.seqno = seqno
		};

		if (OidIsValid(analysis.relid) && !mgrepl_analyze_enqueue(&analysis))
			skipped++;
	}
	if (skipped > 0)
		ereport(LOG,
				(errmsg("mgrepl: too many tables are waiting for ANALYZE, skipping %d", skipped),
				 errhint("Run ANALYZE on this node.")));
	mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
}
