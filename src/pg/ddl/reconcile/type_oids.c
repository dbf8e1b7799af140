/*
 * pg/ddl/reconcile/type_oids.c - see type_oids.h.
 *
 * Each new object takes a group of MG_NEW_TYPES consecutive OIDs.  The seed is the group of a
 * statement's first object.  Other objects, and all in an extension script, hash their name with
 * the seed, because a script can create them in another order on another major version.
 *
 * A group that is in use is skipped.  If only some nodes skip it, their OIDs differ, so the origin
 * sends the result after the statement.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_TYPE_OIDS, then for each type: u32 OID, text schema, text
 * name, u8 1 if the OID is that of the named type's array.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "utils/builtins.h"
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

bool		(*mgrepl_type_oids_source) (const RangeVar *name, Oid oids[MG_NEW_TYPES]) = NULL;

/* The first OID of each group that the statement has taken; meaningless without a seed */
static List *groups = NIL;

MgTypeOids
mgrepl_type_oids_save(void)
{
	return (MgTypeOids) {mgrepl_statement_type_seed, groups};
}

void
mgrepl_type_oids_restore(MgTypeOids saved)
{
	mgrepl_statement_type_seed = saved.seed;
	groups = saved.groups;
}

/* ---- choosing ---- */

static Oid
group_at(uint64 position)
{
	return MG_TYPE_OIDS_FIRST + (Oid) (position * MG_NEW_TYPES % MG_TYPE_OIDS_COUNT);
}

/* A script that drops a type and creates it again must not get the same OID. */
static bool
is_free(Oid group)
{
	CHECK_FOR_INTERRUPTS();
	for (Oid type = group; type < group + MG_NEW_TYPES; type++)
		if (SearchSysCacheExists1(TYPEOID, ObjectIdGetDatum(type)))
			return false;
	return !list_member_oid(groups, group);
}

/* The counter makes one server's seeds distinct and ascending.  The offset separates servers. */
void
mgrepl_type_oids_begin(void)
{
	uint64		offset = hash_bytes_uint32_extended((uint32) PostmasterPid, (uint64) PgStartTime);

	groups = NIL;
	do
		mgrepl_statement_type_seed = group_at(offset + GetNewObjectId());
	while (!is_free(mgrepl_statement_type_seed));
}

void
mgrepl_type_oids_begin_attempt(void)
{
	groups = NIL;
}

static bool
derive_from_seed(const RangeVar *name, Oid oids[MG_NEW_TYPES])
{
	uint64		position = mgrepl_hash_text(name->relname, mgrepl_statement_type_seed);
	Oid			group = creating_extension ? group_at(position) : mgrepl_statement_type_seed;
	MemoryContext caller;

	while (!is_free(group))
		group = group_at(++position);
	caller = MemoryContextSwitchTo(TopTransactionContext);
	groups = lappend_oid(groups, group);
	MemoryContextSwitchTo(caller);
	for (int i = 0; i < MG_NEW_TYPES; i++)
		oids[i] = group + i;
	return true;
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
	bool		(*source) (const RangeVar *, Oid *) =
		OidIsValid(mgrepl_statement_type_seed) ? derive_from_seed : mgrepl_type_oids_source;
	RangeVar   *name = source != NULL ? mgrepl_new_type_name(mgrepl_ddl_explained(stmt)) : NULL;
	Oid			oids[MG_NEW_TYPES];

	if (name != NULL && source(name, oids))
		mgrepl_new_type_create(stmt, oids, run, arg);

	/* If this server joins by dump, it needs the low OIDs for the donor's older types. */
	else if (source == NULL && IsA(stmt, CreateExtensionStmt) && !XactReadOnly &&
			 strcmp(((CreateExtensionStmt *) stmt)->extname, OWN_EXTENSION) == 0)
		call_with_seed(run, arg);
	else
		run(arg);
	if (IsA(stmt, CreateSeqStmt))
		mgrepl_new_type_after_sequence();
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

void
mgrepl_type_oids_capture(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	ListCell   *lc;

	mgrepl_statement_type_seed = InvalidOid;
	if (groups == NIL)
		return;
	CommandCounterIncrement();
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

/* At the writeset's seqno, an error would remove the node. */
static void
report_difference(Oid here, Oid there)
{
	char	   *name = format_type_extended(here, -1, FORMAT_TYPE_FORCE_QUALIFY);

	if (mgrepl_in_trial())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not assign OID %u to type %s on this node", there, name),
				 errhint("Retry the transaction, which then chooses other OIDs.")));
	mgrepl_count(MG_COUNTER_DEFINITIONS_DIFFER, 1);
	ereport(LOG,
			(errmsg("mgrepl: type %s has OID %u on this node, but %u on the node that created it",
					name, here, there),
			 errhint("Drop the type and create it again, or rebuild this node.")));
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

		/* The digest decides about a type that is missing, or that this node had on its own. */
		if (here != there && here - MG_TYPE_OIDS_FIRST < MG_TYPE_OIDS_COUNT)
		{
			report_difference(here, there);
			return;
		}
	}
}
