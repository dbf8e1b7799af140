/*
 * pg/ddl/reconcile/type_oids.c - see type_oids.h.
 *
 * Each new object takes a group of MG_NEW_TYPES consecutive OIDs.  The seed is the group of a
 * statement's first object.  Other objects, and all in an extension script, hash their name with
 * the seed, because a script can create them in another order on another major version.
 *
 * A relation takes an OID of its row type's group.  A sequence has no row type and takes no group,
 * as in release 1.4.  The first one shares the seed's, so that it precedes its table.
 *
 * A group that is in use is skipped.  If only some nodes skip it, their OIDs differ, so the origin
 * sends the result after the statement.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_TYPE_OIDS, then for each type: u32 OID, text schema, text
 * name, u8 1 if the OID is that of the named type's array.  MG_MESSAGE_RELATION_OIDS is the same
 * without the last byte.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/catalog/ddl_tree.h"
#include "pg/ddl/reconcile/type_oids.h"
#include "pg/node/counters.h"
#include "pg/util/extension.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/statement.h"

/* Places in a group that a row type leaves free */
#define SEQUENCE_PLACE	MG_NEW_MULTIRANGE
#define RELATION_PLACE	MG_NEW_MULTIRANGE_ARRAY

bool		(*mgrepl_type_oids_source) (const RangeVar *name, MgNewOids *oids) = NULL;

/* The first OID of each group that the statement has taken; meaningless without a seed */
static List *groups = NIL;
static List *relations = NIL;	/* the OIDs that it has chosen for relations */

MgTypeOids
mgrepl_type_oids_save(void)
{
	return (MgTypeOids) {mgrepl_statement_type_seed, groups, relations};
}

void
mgrepl_type_oids_restore(MgTypeOids saved)
{
	mgrepl_statement_type_seed = saved.seed;
	groups = saved.groups;
	relations = saved.relations;
}

/* ---- choosing ---- */

static Oid
group_at(uint64 position)
{
	return MG_TYPE_OIDS_FIRST + (Oid) (position * MG_NEW_TYPES % MG_TYPE_OIDS_COUNT);
}

/*
 * A script that drops a type and creates it again must not get the same OID.  The catalog cache
 * would keep a negative entry for each OID.
 */
static bool
is_free(Oid group)
{
	Relation	catalog = table_open(TypeRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	bool		is_used;

	CHECK_FOR_INTERRUPTS();
	ScanKeyInit(&keys[0], Anum_pg_type_oid, BTGreaterEqualStrategyNumber, F_OIDGE,
				ObjectIdGetDatum(group));
	ScanKeyInit(&keys[1], Anum_pg_type_oid, BTLessEqualStrategyNumber, F_OIDLE,
				ObjectIdGetDatum(group + MG_NEW_TYPES - 1));
	scan = systable_beginscan(catalog, TypeOidIndexId, true, NULL, lengthof(keys), keys);
	is_used = HeapTupleIsValid(systable_getnext(scan));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return !is_used && !list_member_oid(groups, group);
}

/* The counter makes one server's seeds distinct and ascending.  The offset separates servers. */
void
mgrepl_type_oids_begin(void)
{
	uint64		offset = hash_bytes_uint32_extended((uint32) PostmasterPid, (uint64) PgStartTime);

	groups = relations = NIL;
	do
		mgrepl_statement_type_seed = group_at(offset + GetNewObjectId());
	while (!is_free(mgrepl_statement_type_seed));
}

void
mgrepl_type_oids_begin_attempt(void)
{
	groups = relations = NIL;
}

static bool
is_free_for_relation(Oid relid)
{
	CHECK_FOR_INTERRUPTS();
	return !SearchSysCacheExists1(RELOID, ObjectIdGetDatum(relid)) &&
		!list_member_oid(relations, relid);
}

static void
remember(List **taken, Oid oid)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);

	*taken = lappend_oid(*taken, oid);
	MemoryContextSwitchTo(caller);
}

static void
derive_from_seed(const RangeVar *name, bool is_sequence, MgNewOids *oids)
{
	uint64		position = mgrepl_hash_text(name->relname, mgrepl_statement_type_seed);
	Oid			group = creating_extension ? group_at(position) : mgrepl_statement_type_seed;
	Oid			place = is_sequence ? SEQUENCE_PLACE : RELATION_PLACE;

	if (!is_sequence)
	{
		while (!is_free(group))
			group = group_at(++position);
		remember(&groups, group);
		for (int i = 0; i < MG_NEW_TYPES; i++)
			oids->types[i] = group + i;
	}
	while (!is_free_for_relation(group + place))
		group = group_at(++position);
	oids->relation = group + place;
	remember(&relations, oids->relation);
}

static void
call_with_seed(void (*run) (void *), void *arg)
{
	PG_TRY();
	{
		mgrepl_type_oids_begin();
		run(arg);
	}
	PG_FINALLY();
	{
		mgrepl_statement_type_seed = InvalidOid;
	}
	PG_END_TRY();
}

void
mgrepl_type_oids_call(Node *stmt, void (*run) (void *), void *arg)
{
	bool		has_seed = OidIsValid(mgrepl_statement_type_seed);
	bool		has_source = has_seed || mgrepl_type_oids_source != NULL;
	RangeVar   *name = has_source ? mgrepl_new_type_name(mgrepl_ddl_explained(stmt)) : NULL;
	MgNewOids	oids = {0};

	if (name != NULL && has_seed)
		derive_from_seed(name, IsA(stmt, CreateSeqStmt), &oids);
	if (name != NULL && (has_seed || mgrepl_type_oids_source(name, &oids)))
		mgrepl_new_type_create(stmt, &oids, run, arg);

	/* If this server joins by dump, it needs the low OIDs for the donor's older types. */
	else if (!has_source && IsA(stmt, CreateExtensionStmt) && !XactReadOnly &&
			 strcmp(((CreateExtensionStmt *) stmt)->extname, OWN_EXTENSION) == 0)
		call_with_seed(run, arg);
	else
		run(arg);
}

/* ---- comparing ---- */

/* An array is named by its element, because its own name is generated. */
static void
put_type(mg_buf *to, Oid type)
{
	Oid			element = get_element_type(type);
	bool		is_array = OidIsValid(element) && get_array_type(element) == type;
	HeapTuple	row = SearchSysCacheCopy1(TYPEOID, ObjectIdGetDatum(is_array ? element : type));
	Form_pg_type form = HeapTupleIsValid(row) ? (Form_pg_type) GETSTRUCT(row) : NULL;

	if (form == NULL || isTempNamespace(form->typnamespace))
		return;
	mg_buf_put_u32(to, type);
	mg_buf_put_text(to, get_namespace_name(form->typnamespace));
	mg_buf_put_text(to, NameStr(form->typname));
	mg_buf_put_u8(to, is_array);
}

static void
capture_relations(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	ListCell   *lc;

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_RELATION_OIDS);
	foreach(lc, relations)
	{
		Oid			relid = lfirst_oid(lc);
		const char *name = get_rel_name(relid);
		uint64		hash = mgrepl_hash_text("relation OID", relid);

		if (name == NULL || isTempNamespace(get_rel_namespace(relid)))
			continue;
		mgrepl_capture_key(mg_key_make(mgrepl_key_hash_in_database(hash), MG_KEY_UPDATE));
		mg_buf_put_u32(&body, relid);
		mg_buf_put_text(&body, get_namespace_name(get_rel_namespace(relid)));
		mg_buf_put_text(&body, name);
	}
	if (body.len > 1)
		mgrepl_capture_message(&body);
}

static void
capture_types(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	ListCell   *lc;

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_TYPE_OIDS);
	foreach(lc, groups)
	{
		/* A concurrent statement on another node can have chosen the same group. */
		uint64		hash = mgrepl_hash_text("type OIDs", lfirst_oid(lc));

		mgrepl_capture_key(mg_key_make(mgrepl_key_hash_in_database(hash), MG_KEY_UPDATE));
		for (int i = 0; i < MG_NEW_TYPES; i++)
			put_type(&body, lfirst_oid(lc) + i);
	}
	mgrepl_capture_message(&body);
}

void
mgrepl_type_oids_capture(void)
{
	mgrepl_statement_type_seed = InvalidOid;
	if (relations == NIL)
		return;
	CommandCounterIncrement();
	if (groups != NIL)
		capture_types();
	capture_relations();
}

/*
 * The digest decides about an object that is missing, or that this node had on its own.  Nodes can
 * update mgrepl from different versions, so its objects need not have been created together.
 */
static bool
differs(const char *schema, Oid here, Oid there)
{
	return here != there && here - MG_TYPE_OIDS_FIRST < MG_TYPE_OIDS_COUNT &&
		strcmp(schema, OWN_EXTENSION) != 0;
}

/* At the writeset's seqno, an error would remove the node. */
static void
report_difference(const char *kind, const char *name, Oid here, Oid there)
{
	if (mgrepl_in_trial())
	{
		mgrepl_trial_differs = true;
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not assign OID %u to %s %s on this node", there, kind, name),
				 errhint("Retry the transaction, which then chooses other OIDs.")));
	}
	mgrepl_count(MG_COUNTER_DEFINITIONS_DIFFER, 1);
	ereport(LOG,
			(errmsg("mgrepl: %s %s has OID %u on this node, but %u on the node that created it",
					kind, name, here, there),
			 errhint("Drop the %s and create it again, or rebuild this node.", kind)));
}

void
mgrepl_type_oids_compare(mg_reader *r)
{
	while (mg_reader_left(r) > 0)
	{
		Oid			there = mg_read_u32(r);
		char		schema[NAMEDATALEN];
		char		name[NAMEDATALEN];
		bool		is_array;
		Oid			here;

		mg_read_text(r, schema, sizeof(schema));
		mg_read_text(r, name, sizeof(name));
		is_array = mg_read_u8(r) != 0;
		if (r->bad)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("could not decode list of type OIDs")));
		here = GetSysCacheOid2(TYPENAMENSP, Anum_pg_type_oid, CStringGetDatum(name),
							   ObjectIdGetDatum(get_namespace_oid(schema, true)));
		if (is_array)
			here = get_array_type(here);
		if (differs(schema, here, there))
		{
			report_difference("type", format_type_extended(here, -1, FORMAT_TYPE_FORCE_QUALIFY),
							  here, there);
			return;
		}
	}
}

void
mgrepl_relation_oids_compare(mg_reader *r)
{
	while (mg_reader_left(r) > 0)
	{
		Oid			there = mg_read_u32(r);
		char		schema[NAMEDATALEN];
		char		name[NAMEDATALEN];
		Oid			here;

		mg_read_text(r, schema, sizeof(schema));
		mg_read_text(r, name, sizeof(name));
		if (r->bad)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("could not decode list of relation OIDs")));
		here = get_relname_relid(name, get_namespace_oid(schema, true));
		if (differs(schema, here, there))
		{
			report_difference("relation", quote_qualified_identifier(schema, name), here, there);
			return;
		}
	}
}
