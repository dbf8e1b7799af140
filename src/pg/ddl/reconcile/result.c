/*
 * pg/ddl/reconcile/result.c - see result.h.
 *
 * The origin lists the objects that the statement has created, altered or dropped.  An applier
 * checks each of them, and then checks that it has not created or dropped any others.
 *
 * A false alarm would block a migration, so these differences are accepted:
 *
 * - An object that the statement only alters is missing here.  It is local to the origin.
 * - An index that may be node-local differs, unless both nodes have just created it, or this node
 *	 has dropped or invalidated it while it is valid on the origin.
 * - A role that exists on one node only has privileges there.
 *
 * Between PostgreSQL major versions, only the names of new objects are compared.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_RESULT, u16 PostgreSQL major version, u8 1 if the statement
 * is nested.  Then, for each object: u8 flags, text type, u16 count and texts of its name, the same
 * for its arguments, u8 aspects, u32 count of facts, and for each fact u8 aspect, text role and u64
 * hash.  A change to what the hashes cover needs a new message kind.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_index.h"
#include "catalog/pg_statistic_ext.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/catalog/object_facts.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/result.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"

/* Flags of an object in the message */
#define IS_NEW			0x01
#define IS_DROPPED		0x02
#define MAY_BE_LOCAL	0x04	/* its existence can depend on node-local objects */
#define IS_VALID_INDEX	0x08

/*
 * The contents of an index with MgChange.is_probed.  Releases before 1.6 hash these differently.
 * They ignore this fact, because no role can have its name.
 */
#define ASPECT_PROBED	0x10
#define PROBED_ROLE		"none"

/* What this node has done to the object of one name */
typedef struct Local
{
	uint64		key;			/* hash of the name */
	const MgObjectName *name;
	const MgChange *present;	/* NULL if no recorded object has the name now */
	bool		is_dropped;		/* an earlier object of this name was dropped */
	bool		is_listed;		/* by the origin */
} Local;

/* An object as the origin describes it */
typedef struct Described
{
	int			flags;
	MgObjectName name;
	int			aspects;
	List	   *facts;
} Described;

/* ---- this node's changes, by name ---- */

/* Returns a list of Local in the order of the changes.  *by_name finds the same entries. */
static List *
collect_changes(HTAB **by_name)
{
	HASHCTL		control = {.keysize = sizeof(uint64),.entrysize = sizeof(Local)};
	List	   *locals = NIL;
	ListCell   *lc;

	control.hcxt = CurrentMemoryContext;
	*by_name = hash_create("mgrepl DDL result", 16, &control,
						   HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	foreach(lc, mgrepl_changes())
	{
		const MgChange *change = lfirst(lc);
		HeapTuple	row = mgrepl_object_row(&change->object);
		const MgObjectName *name = change->dropped;
		Local	   *local;
		uint64		key;
		bool		found;

		CHECK_FOR_INTERRUPTS();
		if (row != NULL)
			name = change->aspects != 0 ? mgrepl_object_name(&change->object, row) : NULL;
		else if (OidIsValid(change->dropped_from) && get_rel_relkind(change->dropped_from) == '\0')
			continue;			/* dropped with its relation */
		if (name == NULL)
			continue;
		key = mgrepl_object_name_hash(name);
		local = hash_search(*by_name, &key, HASH_ENTER, &found);
		if (!found)
		{
			*local = (Local) {.key = key,.name = name};
			locals = lappend(locals, local);
		}
		if (row != NULL)
			local->present = change;
		else
			local->is_dropped = true;
	}
	return locals;
}

static bool
is_index(const MgObjectName *name)
{
	return strcmp(name->type, "index") == 0;
}

/* Returns the flags that do not depend on the statement. */
static int
flags_of(const ObjectAddress *object)
{
	HeapTuple	row;
	Form_pg_index index;

	/* The entry exists as long as it differs from the defaults, if only for a node-local role. */
	if (object->classId == DefaultAclRelationId)
		return MAY_BE_LOCAL;
	if (object->classId != RelationRelationId)
		return 0;
	row = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(object->objectId));
	if (!HeapTupleIsValid(row))
		return 0;
	index = (Form_pg_index) GETSTRUCT(row);
	if (!index->indisvalid)
		return MAY_BE_LOCAL;
	return IS_VALID_INDEX | (index->indisunique || index->indisexclusion ? 0 : MAY_BE_LOCAL);
}

/* ---- the origin ---- */

static void
put_texts(mg_buf *to, const List *texts)
{
	ListCell   *lc;

	mg_buf_put_u16(to, (uint16_t) list_length(texts));
	foreach(lc, texts)
		mg_buf_put_text(to, lfirst(lc));
}

static void
put_fact(mg_buf *to, const MgFact *fact)
{
	mg_buf_put_u8(to, (uint8_t) fact->aspect);
	mg_buf_put_text(to, fact->role);
	mg_buf_put_u64(to, fact->hash);
}

static void
put_object(mg_buf *to, const Local *local)
{
	const MgChange *change = local->present;
	bool		has_contents = change != NULL && change->has_contents;
	List	   *facts = NIL;
	int			flags = IS_DROPPED;
	ListCell   *lc;

	if (change != NULL)
	{
		flags = flags_of(&change->object) | (change->is_new ? IS_NEW : 0);
		facts = mgrepl_object_facts(&change->object, mgrepl_object_row(&change->object),
									change->aspects, change->is_new);
	}
	mg_buf_put_u8(to, (uint8_t) flags);
	mg_buf_put_text(to, local->name->type);
	put_texts(to, local->name->name);
	put_texts(to, local->name->args);
	mg_buf_put_u8(to, change != NULL ? (uint8_t) change->aspects : 0);
	mg_buf_put_u32(to, list_length(facts) + has_contents);
	foreach(lc, facts)
		put_fact(to, lfirst(lc));
	if (has_contents && change->is_probed)
		put_fact(to, &(MgFact) {ASPECT_PROBED, PROBED_ROLE, change->contents});
	else if (has_contents)
		put_fact(to, &(MgFact) {MG_ASPECT_CONTENTS, "", change->contents});
}

void
mgrepl_result_capture(bool is_nested)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	MemoryContext all = AllocSetContextCreate(CurrentMemoryContext, "mgrepl DDL result",
											  ALLOCSET_DEFAULT_SIZES);
	MemoryContext one = AllocSetContextCreate(all, "mgrepl DDL object", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(all);
	HTAB	   *by_name;
	List	   *locals = is_nested ? NIL : collect_changes(&by_name);
	ListCell   *lc;

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_RESULT);
	mg_buf_put_u16(&body, MG_PG_MAJOR);
	mg_buf_put_u8(&body, is_nested);
	MemoryContextSwitchTo(one);
	foreach(lc, locals)
	{
		CHECK_FOR_INTERRUPTS();
		put_object(&body, lfirst(lc));
		MemoryContextReset(one);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(all);
	mgrepl_capture_message(&body);
}

/* ---- the applier: reading ---- */

static char *
read_text(mg_reader *r)
{
	static char buffer[UINT16_MAX + 1];

	mg_read_text(r, buffer, sizeof(buffer));
	return pstrdup(r->bad ? "" : buffer);
}

static List *
read_texts(mg_reader *r)
{
	List	   *texts = NIL;

	for (int n = mg_read_u16(r); n > 0 && !r->bad; n--)
		texts = lappend(texts, read_text(r));
	return texts;
}

static void
read_object(mg_reader *r, Described *object)
{
	object->flags = mg_read_u8(r);
	object->name.type = read_text(r);
	object->name.name = read_texts(r);
	object->name.args = read_texts(r);
	object->aspects = mg_read_u8(r);
	object->facts = NIL;
	for (uint32 n = mg_read_u32(r); n > 0 && !r->bad; n--)
	{
		MgFact	   *fact = palloc(sizeof(MgFact));

		fact->aspect = mg_read_u8(r);
		fact->role = read_text(r);
		fact->hash = mg_read_u64(r);
		object->facts = lappend(object->facts, fact);
	}
	if (r->bad)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not decode list of object definitions")));
}

bool
mgrepl_result_is_nested(mg_reader message)
{
	(void) mg_read_u16(&message);
	return mg_read_u8(&message) != 0;
}

/* ---- the applier: finding an object that it has not recorded ---- */

typedef struct Lookup
{
	const MgObjectName *name;
	ObjectAddress object;
} Lookup;

static void
look_up(void *arg)
{
	Lookup	   *lookup = arg;
	const MgObjectName *name = lookup->name;
	bool		is_composite = strncmp(name->type, "composite type", strlen("composite type")) == 0;
	HeapTupleHeader row;
	bool		isnull;

	/* pg_get_object_address() does not accept the relation of a composite type. */
	if (is_composite && list_length(name->name) >= 2)
	{
		Oid			relid = get_relname_relid(lsecond(name->name),
											  get_namespace_oid(linitial(name->name), false));
		bool		is_column = list_length(name->name) > 2;
		int			attnum = is_column ? get_attnum(relid, lthird(name->name)) : 0;

		if (get_rel_relkind(relid) == RELKIND_COMPOSITE_TYPE && (attnum != 0 || !is_column))
			ObjectAddressSubSet(lookup->object, RelationRelationId, relid, attnum);
		return;
	}
	if (strcmp(name->type, "database") == 0)
	{
		ObjectAddressSet(lookup->object, DatabaseRelationId, mgrepl_replicated_database());
		return;
	}
	row = DatumGetHeapTupleHeader(
		OidFunctionCall3(F_PG_GET_OBJECT_ADDRESS,
						 CStringGetTextDatum(strstr(name->type, " column") != NULL ?
											 "table column" : name->type),
						 PointerGetDatum(strlist_to_textarray(name->name)),
						 PointerGetDatum(strlist_to_textarray(name->args))));
	lookup->object.classId = DatumGetObjectId(GetAttributeByNum(row, 1, &isnull));
	lookup->object.objectId = DatumGetObjectId(GetAttributeByNum(row, 2, &isnull));
	lookup->object.objectSubId = DatumGetInt32(GetAttributeByNum(row, 3, &isnull));
}

/* Returns false if there is no such object.  The subtransaction releases the lock of the lookup. */
static bool
find_object(const MgObjectName *name, const Local *local, ObjectAddress *object)
{
	Lookup		lookup = {.name = name};
	ErrorData  *error;

	if (local != NULL && local->present != NULL)
	{
		*object = local->present->object;
		return true;
	}
	error = mgrepl_try_to_look(look_up, &lookup);
	if (error != NULL && mgrepl_ddl_may_pass(error))
		mgrepl_rethrow(error);
	*object = lookup.object;
	return OidIsValid(object->objectId) && mgrepl_object_class_has_facts(object->classId);
}

/* ---- the applier: comparing ---- */

static char *
joined(const List *texts, const char *separator)
{
	StringInfoData result;
	ListCell   *lc;

	initStringInfo(&result);
	foreach(lc, texts)
		appendStringInfo(&result, "%s%s", result.len > 0 ? separator : "", (char *) lfirst(lc));
	return result.data;
}

static char *
describe_name(const MgObjectName *name)
{
	return psprintf(name->args != NIL ? "%s %s(%s)" : "%s %s%s", name->type,
					joined(name->name, "."), joined(name->args, ","));
}

static _Noreturn void
raise_difference(const char *object, const char *difference)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("%s %s", object, difference),
			 errdetail("The statement has a different result on the node where it was run."),
			 errhint("Compare mgrepl.definitions() on both nodes, and correct any difference with "
					 "mgrepl.replicate set to off. Otherwise, name all objects explicitly and "
					 "split the statement.")));
}

static _Noreturn void
raise_different_fact(const ObjectAddress *object, const MgFact *fact)
{
	const char *description = getObjectDescription(object, false);

	if (fact->aspect == MG_ASPECT_DEFINITION)
		raise_difference(description, "has a different definition on this node");
	if (fact->aspect == MG_ASPECT_COMMENT)
		raise_difference(description, "has a different comment or security label on this node");
	if (fact->aspect == MG_ASPECT_PRIVILEGES)
		raise_difference(description,
						 psprintf(object->classId == AuthIdRelationId ?
								  "has a different membership in %s on this node" :
								  "has different privileges for %s on this node",
								  fact->role[0] != '\0' ? quote_identifier(fact->role) : "PUBLIC"));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("%s has different contents on this node", description),
			 errdetail("The statement computes other values on the node where it was run."),
			 errhint("Make sure that the functions it calls depend only on their arguments, and "
					 "compare the table with \"mgreplctl check\".")));
}

/* Removes and returns the matching fact.  Both lists usually have the same order. */
static const MgFact *
take_fact(List *facts, const MgFact *wanted, int *next)
{
	for (int i = 0; i < list_length(facts); i++)
	{
		ListCell   *lc = list_nth_cell(facts, (*next + i) % list_length(facts));
		const MgFact *fact = lfirst(lc);

		if (fact != NULL && fact->aspect == wanted->aspect && strcmp(fact->role, wanted->role) == 0)
		{
			lfirst(lc) = NULL;
			*next += i + 1;
			return fact;
		}
	}
	return NULL;
}

/* Is this new index a copy of another, made by LIKE or for a partition? */
static bool
is_copied_index(Oid index)
{
	ObjectAddress table = {RelationRelationId, IndexGetRelation(index, false), 0};
	const MgChange *change = mgrepl_change_of(&table);

	return get_rel_relispartition(index) || (change != NULL && change->is_new);
}

/* Releases before 1.6 also hash an index whose files ALTER COLUMN TYPE has reused. */
static bool
contents_differ(const MgChange *change, const MgFact *wanted)
{
	bool		is_column = change->object.objectSubId != 0;

	if (!is_column && (!change->is_built || change->is_probed != (wanted->aspect == ASPECT_PROBED)))
		return false;
	return !change->has_contents || change->contents != wanted->hash;
}

static void
compare_facts(const Described *origin, const ObjectAddress *object, const MgChange *change)
{
	HeapTuple	row = mgrepl_object_row(object);
	List	   *facts = row == NULL ? NIL :
		mgrepl_object_facts(object, row, origin->aspects, (origin->flags & IS_NEW) != 0);
	int			next = 0;
	ListCell   *lc;

	foreach(lc, origin->facts)
	{
		const MgFact *wanted = lfirst(lc);
		const MgFact *fact;

		if (wanted->aspect == MG_ASPECT_CONTENTS || wanted->aspect == ASPECT_PROBED)
		{
			if (change != NULL && contents_differ(change, wanted))
				raise_different_fact(object, wanted);
			continue;
		}
		fact = take_fact(facts, wanted, &next);

		/* Copies of two node-local indexes can get the same name.  The definition comes first. */
		if (wanted->aspect == MG_ASPECT_DEFINITION && fact != NULL && fact->hash != wanted->hash &&
			(origin->flags & MAY_BE_LOCAL) && is_index(&origin->name) &&
			is_copied_index(object->objectId))
			return;
		if (fact != NULL ? fact->hash != wanted->hash :
			wanted->role[0] == '\0' || OidIsValid(get_role_oid(wanted->role, true)))
			raise_different_fact(object, wanted);
	}

	/* The origin has a role for certain only if the statement names it. */
	foreach(lc, facts)
	{
		const MgFact *extra = lfirst(lc);

		if (extra != NULL && (extra->role[0] == '\0' || mgrepl_changes_name_role(extra->role)))
			raise_different_fact(object, extra);
	}
}

static void
compare_object(const Described *origin, const Local *local, bool same_version)
{
	const MgChange *change = local != NULL ? local->present : NULL;
	bool		is_dropped = local != NULL && local->is_dropped;
	bool		is_required = (origin->flags & (IS_NEW | MAY_BE_LOCAL)) == IS_NEW;
	ObjectAddress object;
	bool		exists;

	/* From PostgreSQL 18 on, NOT NULL creates a constraint. */
	if (!same_version && (!is_required || strstr(origin->name.type, " constraint") != NULL))
		return;
	if (origin->flags & IS_DROPPED)
	{
		if (!is_index(&origin->name) && (change != NULL || !is_dropped) &&
			find_object(&origin->name, local, &object))
			raise_difference(describe_name(&origin->name), "is not dropped on this node");
		return;
	}
	if (is_index(&origin->name) && (origin->flags & IS_VALID_INDEX) && is_dropped &&
		(change == NULL || !(flags_of(&change->object) & IS_VALID_INDEX)))
		raise_difference(describe_name(&origin->name), "cannot be built on this node");
	if (is_index(&origin->name) && (origin->flags & MAY_BE_LOCAL) &&
		!((origin->flags & IS_NEW) && change != NULL && change->is_new))
		return;
	if (origin->facts == NIL && !(origin->aspects & MG_ASPECT_PRIVILEGES))
		return;
	exists = find_object(&origin->name, local, &object);
	if (!exists && (is_required || (is_dropped && !(origin->flags & MAY_BE_LOCAL))))
		raise_difference(describe_name(&origin->name), "is missing on this node");
	if (exists && same_version)
		compare_facts(origin, &object, change);
}

static bool
have_equal_hashes(const List *facts, const List *others)
{
	ListCell   *fact;
	ListCell   *other;

	forboth(fact, facts, other, others)
		if (((MgFact *) lfirst(fact))->hash != ((MgFact *) lfirst(other))->hash)
			return false;
	return list_length(facts) == list_length(others);
}

bool
mgrepl_result_fits_statistics(mg_reader message, Oid statistics, const List *name)
{
	ObjectAddress object = {StatisticExtRelationId, statistics, 0};
	MgObjectName wanted = {getObjectTypeDescription(&object, false), list_copy(name), NIL};
	HeapTuple	row = mgrepl_object_row(&object);

	if (mg_read_u16(&message) != MG_PG_MAJOR)
		return true;
	(void) mg_read_u8(&message);
	namestrcpy(&((Form_pg_statistic_ext) GETSTRUCT(row))->stxname, llast(name));
	while (mg_reader_left(&message) > 0)
	{
		Described	origin;

		read_object(&message, &origin);
		if (mgrepl_object_name_hash(&origin.name) == mgrepl_object_name_hash(&wanted))
			return have_equal_hashes(origin.facts,
									 mgrepl_object_facts(&object, row, origin.aspects, true));
	}
	return true;
}

/* An applier can drop an object and create it again, where the origin leaves it alone. */
static void
check_unlisted(const Local *local)
{
	const MgChange *change = local->present;

	if (is_index(local->name))
		return;
	if (change == NULL)
		raise_difference(describe_name(local->name), "is dropped on this node only");
	if (change->is_new && !local->is_dropped && !(flags_of(&change->object) & MAY_BE_LOCAL))
		raise_difference(describe_name(local->name), "is created on this node only");
}

void
mgrepl_result_compare(mg_reader message)
{
	bool		same_version = mg_read_u16(&message) == MG_PG_MAJOR;
	MemoryContext all = AllocSetContextCreate(CurTransactionContext, "mgrepl DDL result",
											  ALLOCSET_DEFAULT_SIZES);
	MemoryContext one = AllocSetContextCreate(all, "mgrepl DDL object", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(all);
	HTAB	   *by_name;
	List	   *locals = collect_changes(&by_name);
	ListCell   *lc;

	(void) mg_read_u8(&message);
	MemoryContextSwitchTo(one);
	while (mg_reader_left(&message) > 0)
	{
		Described	origin;
		Local	   *local;
		uint64		key;

		CHECK_FOR_INTERRUPTS();
		read_object(&message, &origin);
		key = mgrepl_object_name_hash(&origin.name);
		local = hash_search(by_name, &key, HASH_FIND, NULL);
		if (local != NULL)
			local->is_listed = true;
		compare_object(&origin, local, same_version);
		MemoryContextReset(one);
	}
	foreach(lc, locals)
		if (same_version && !((Local *) lfirst(lc))->is_listed)
			check_unlisted(lfirst(lc));
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(all);
}
