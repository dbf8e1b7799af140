/*
 * pg/capture/keys.c - certification keys of rows (keys.h says which).
 *
 * How: when a table is first met, each unique index, exclusion constraint and
 * foreign key is boiled down to an array of columns with the hash function to
 * call, and to a seed that stands for the constraint's name.  A row then costs
 * one function call per column and key; an UPDATE that touches no key column
 * compares bytes and hashes only the identity.
 *
 * Equal values, equal hashes: a column is hashed by value only if the index's
 * equality operator is its type's default one, since PostgreSQL promises that
 * operator and hash function agree for that one only.  A foreign key whose
 * column has another type may be hashed by its own type's function if both
 * types share the hash operator family and the operator that compares them is
 * in it.  Otherwise the constraint is one key as a whole (`whole`), or, if
 * only that foreign key is to blame, gets one beside its row keys (`whole_too`).
 *
 * An exclusion constraint, or a key WITHOUT OVERLAPS, is hashed by the columns that it compares
 * with such an equality, because two rows can conflict only if these are equal.  Its other columns
 * count only if they are NULL, in which case the row conflicts with none.
 *
 * Same hash on every node: OIDs differ between nodes, and an enum's hash
 * function hashes its label's OID, reg* types are OIDs.  So a scalar enum is
 * hashed by its label, and what else contains such a type counts as unhashable.
 *
 * Deviation from PostgreSQL's row locks: none in strength.  All keys of a row
 * get UPDATE when one of its plain unique values changes, also the unchanged
 * ones, because a foreign key may name the row by any of them, and because
 * appliers must find the same order that row locks would give.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/hash.h"
#include "access/htup_details.h"
#include "access/stratnum.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/partition.h"
#include "catalog/pg_am.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_index.h"
#include "catalog/pg_range.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "nodes/execnodes.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "rewrite/rewriteHandler.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "core/writeset.h"
#include "pg/capture/evaluate.h"
#include "pg/capture/foreign_key.h"
#include "pg/capture/icu_keys.h"
#include "pg/capture/keys.h"
#include "pg/capture/new_uuids.h"
#include "pg/capture/relation.h"
#include "pg/capture/wide_values.h"
#include "pg/catalog/fingerprint.h"
#include "pg/node/counters.h"
#include "pg/nontable/sequence.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/table_info.h"
#include "pg/writeset/tree_keys.h"
#include "pg/writeset/value.h"

#define VALUE_SEED		UINT64CONST(0x6d677265706c7631)
#define NULL_HASH		UINT64CONST(0x9e3779b97f4a7c15)

typedef enum MgHashForm
{
	MG_HASH_NONE = 0,			/* no hash that agrees with equality on every node */
	MG_HASH_TYPE,				/* the type's extended hash function */
	MG_HASH_TRIMMED,			/* the same, of char(n) without its padding */
	MG_HASH_LABEL,				/* an enum: its label */
	MG_HASH_OMITTED,			/* an exclusion constraint compares it by no known equality */
	MG_HASH_BYTES				/* only to tell rows apart: the bytes */
} MgHashForm;

typedef struct MgKeyColumn
{
	AttrNumber	attnum;			/* in the table; 0: an expression */
	MgHashForm	form;
	Oid			collation;
	TypeCacheEntry *type;		/* lives as long as the backend */
	bool		uses_icu;		/* see pg/capture/icu_keys.h */
	MgWidth		width;			/* see pg/capture/wide_values.h */
} MgKeyColumn;

typedef struct MgIndexKey
{
	Oid			indexoid;
	uint64		seed;			/* stands for table and index name */
	bool		primary;
	bool		exclusion;
	bool		overlaps;		/* exclusion or WITHOUT OVERLAPS: several rows can have one key */
	bool		valid;
	bool		whole;			/* one key for all rows */
	bool		whole_too;		/* and beside row keys that one, for a foreign key of another type */
	bool		plain;			/* unique, neither expressions nor predicate */
	bool		names_row;		/* the identity, or one of keys_in_change (relation.h) */
	bool		nulls_equal;	/* NULLS NOT DISTINCT */
	int			n_columns;
	MgKeyColumn *columns;
	bool		uses_row;		/* depends on the whole row */
	int			n_uses;
	AttrNumber *uses;			/* all table columns that the entry depends on */

	AttrNumber	serial;			/* a column that a sequence fills; -1: none; 0: not looked up */
	Oid			sequence;

	bool		changed;		/* scratch for one UPDATE */

	MgEvaluated *evaluated;		/* expressions and predicate; NULL if it has neither */
} MgIndexKey;

typedef struct MgForeignKey
{
	uint64		seed;			/* of the referenced index */
	uint64		table;			/* in which each statement locks that key; or 0 */
	bool		overlaps;		/* it has a PERIOD */
	bool		whole;
	int			n_columns;
	MgKeyColumn *columns;		/* in the order of the referenced index */
} MgForeignKey;

struct MgRelKeys
{
	int			n_indexes;
	MgIndexKey *indexes;
	int			identity;		/* which index names the row; -1: none, the row itself is its key */
	uint64		table;			/* the table's own key, a branch */
	uint64		row_seed;
	int			n_row_columns;
	MgKeyColumn *row_columns;
	int			n_foreign;
	MgForeignKey *foreign;
	int			n_branches;
	int			cap_branches;
	uint64	   *branches;
	int			attnum_max;		/* columns up to here are looked at */
	bool		calls_users;	/* what names a row may be hashed by a function that is not written in C */
	bool		are_simple;		/* see mgrepl_keys_of_new_row() */
	bool		referenced_by_settings; /* see mgrepl_keys_referenced_by_settings() */
};

/* ---- names to hashes ---- */

static inline uint64
whole_hash(uint64 seed)
{
	return mg_mix64(seed ^ NULL_HASH);
}

/* Returns true if equal keys under this index mean equal values of plain columns. */
static inline bool
has_unique_keys(const MgIndexKey *key)
{
	return key->plain && !key->whole && !key->overlaps;
}

/*
 * Returns true if a row of an exclusion constraint also needs the key of the whole constraint.
 * A foreign key that cannot be hashed knows no other.
 */
static inline bool
needs_whole_key(const MgIndexKey *key)
{
	return key->overlaps && !key->whole && key->whole_too;
}

/* The table's key hash; notes that renaming it or its schema matters. */
static uint64
table_hash(MgRelInfo *info, Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	Form_pg_class class;
	char	   *schema;
	uint64		hash;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for relation %u", relid);
	class = (Form_pg_class) GETSTRUCT(tuple);
	schema = get_namespace_name(class->relnamespace);
	if (schema == NULL)
		elog(ERROR, "cache lookup failed for namespace %u", class->relnamespace);
	hash = mgrepl_key_hash_table(schema, NameStr(class->relname));
	mgrepl_relation_depend(info, MG_DEPEND_RELATION, relid);
	mgrepl_relation_depend_namespace(info, class->relnamespace);
	pfree(schema);
	ReleaseSysCache(tuple);
	return hash;
}

/*
 * What stands for an index in keys: its topmost ancestor's name and table, so
 * that a row has the same keys as a row of the leaf and of the root.
 */
static uint64
index_seed(MgRelInfo *info, Oid indexoid)
{
	char	   *name;
	uint64		hash;

	mgrepl_relation_depend(info, MG_DEPEND_RELATION, indexoid);
	while (get_rel_relispartition(indexoid))
	{
		indexoid = get_partition_parent(indexoid, true);
		mgrepl_relation_depend(info, MG_DEPEND_RELATION, indexoid);
	}
	name = get_rel_name(indexoid);
	if (name == NULL)
		elog(ERROR, "cache lookup failed for index %u", indexoid);
	hash = mgrepl_hash_text(name, table_hash(info, IndexGetRelation(indexoid, false)));
	pfree(name);
	return hash;
}

/* ---- types to hash functions ---- */

/* A class or a cast can give a hash function to a type of PostgreSQL's own.  No table depends on such a type, so none is held still then. */
static bool
has_added_hash(Oid typid)
{
	Oid			base = getBaseType(typid);
	TypeCacheEntry *type;

	if (OidIsValid(get_element_type(base)))
		return has_added_hash(get_element_type(base));
	if (base >= FirstNormalObjectId || get_typtype(base) != TYPTYPE_BASE || base == VARCHAROID || base == CIDROID)
		return false;
	type = lookup_type_cache(base, TYPECACHE_HASH_OPFAMILY);
	return type->hash_opf >= FirstNormalObjectId || type->hash_opintype != base;
}

/*
 * A range is hashed by its subtype's default class, even if it is compared by another one.  Of the bounds and
 * fields that have a nondeterministic collation only text is hashed by that.  `collation` is such a part's.
 */
static bool
has_part_of_own_order(Oid typid, Oid collation)
{
	Oid			base = getBaseType(typid);
	bool		has = false;

	if (OidIsValid(get_element_type(base)))
		return has_part_of_own_order(get_element_type(base), collation);
	if (OidIsValid(collation) && !get_collation_isdeterministic(collation))
		return base != TEXTOID && base != VARCHAROID;
	if (type_is_multirange(base))
		return has_part_of_own_order(get_multirange_range(base), InvalidOid);
	if (type_is_range(base))
	{
		HeapTuple	tuple = SearchSysCache1(RANGETYPE, ObjectIdGetDatum(base));
		Form_pg_range range;

		if (!HeapTupleIsValid(tuple))
			elog(ERROR, "cache lookup failed for range type %u", base);
		range = (Form_pg_range) GETSTRUCT(tuple);
		has = get_opclass_family(range->rngsubopc) != lookup_type_cache(getBaseType(range->rngsubtype), TYPECACHE_BTREE_OPFAMILY)->btree_opf ||
			has_part_of_own_order(range->rngsubtype, range->rngcollation);
		ReleaseSysCache(tuple);
	}
	else if (get_typtype(base) == TYPTYPE_COMPOSITE)
	{
		TupleDesc	fields = lookup_rowtype_tupdesc_copy(base, -1);

		for (int i = 0; i < fields->natts && !has; i++)
			has = !TupleDescAttr(fields, i)->attisdropped &&
				has_part_of_own_order(TupleDescAttr(fields, i)->atttypid, TupleDescAttr(fields, i)->attcollation);
		FreeTupleDesc(fields);
	}
	return has;
}

static MgKeyColumn
describe_column(AttrNumber attnum, Oid typid, Oid collation)
{
	MgKeyColumn column = {attnum, MG_HASH_NONE, collation, NULL};

	column.type = lookup_type_cache(typid, TYPECACHE_EQ_OPR | TYPECACHE_HASH_OPFAMILY |
									TYPECACHE_HASH_EXTENDED_PROC_FINFO);
	if (get_typtype(getBaseType(typid)) == TYPTYPE_ENUM)
		column.form = MG_HASH_LABEL;
	else if (OidIsValid(column.type->hash_extended_proc_finfo.fn_oid) && mgrepl_type_is_portable(typid) && !has_added_hash(typid) &&
			 !has_part_of_own_order(typid, InvalidOid))
		column.form = MG_HASH_TYPE;

	/* The hash functions of name and citext do not ask the collation, which their operators do. */
	if (column.form == MG_HASH_TYPE && OidIsValid(collation) && !get_collation_isdeterministic(collation) &&
		column.type->hash_extended_proc != F_HASHTEXTEXTENDED)
		column.form = column.type->hash_extended_proc == F_HASHBPCHAREXTENDED ? MG_HASH_TRIMMED : MG_HASH_NONE;
	column.uses_icu = mgrepl_icu_keys_concern(typid, collation);
	column.width = mgrepl_width_of_type(typid);
	return column;
}

/* Returns true if two types of one hash operator family are hashed in the same way. */
static bool
are_hashed_alike(const MgKeyColumn *a, const MgKeyColumn *b)
{
	return a->form == b->form && mgrepl_widths_agree(a->width, b->width);
}

static uint64
enum_label_hash(Oid label)
{
	HeapTuple	tuple = SearchSysCache1(ENUMOID, ObjectIdGetDatum(label));
	uint64		hash;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for enum label %u", label);
	hash = mgrepl_hash_text(NameStr(((Form_pg_enum) GETSTRUCT(tuple))->enumlabel), VALUE_SEED);
	ReleaseSysCache(tuple);
	return hash;
}

static inline uint64
value_hash(const MgKeyColumn *column, Datum value)
{
	uint64		hash;

	if (column->form == MG_HASH_LABEL)
		return enum_label_hash(DatumGetObjectId(value));
	if (column->form == MG_HASH_OMITTED)
		return 0;
	if (column->form == MG_HASH_BYTES)
		return datum_image_hash(value, column->type->typbyval, column->type->typlen);
	if (column->width == MG_WIDTH_WIDE && mgrepl_wide_value_hash(value, &hash))
		return hash;
	if (unlikely(column->uses_icu))
		mgrepl_icu_keys_note();

	/* Under a nondeterministic collation hashbpcharextended() takes in the padding, which = leaves out. */
	if (column->form == MG_HASH_TRIMMED)
		value = DirectFunctionCall1(rtrim1, value);
	return DatumGetUInt64(FunctionCall2Coll(&column->type->hash_extended_proc_finfo,
											column->collation, value,
											UInt64GetDatum(VALUE_SEED)));
}

static inline uint64
add_hash(uint64 hash, uint64 value)
{
	return mg_mix64(hash_combine64(hash, value));
}

/* ---- building: indexes ---- */

static void
index_uses(MgIndexKey *key, Form_pg_index index, HeapTuple tuple)
{
	Bitmapset  *used = NULL;
	int			member = -1;

	for (int i = 0; i < index->indnkeyatts; i++)
		if (index->indkey.values[i] != 0)
			used = bms_add_member(used, index->indkey.values[i] - FirstLowInvalidHeapAttributeNumber);

	key->plain = !key->exclusion;
	for (int i = 0; i < 2; i++)
	{
		bool		isnull;
		Datum		source = SysCacheGetAttr(INDEXRELID, tuple,
										   i == 0 ? Anum_pg_index_indexprs : Anum_pg_index_indpred,
										   &isnull);

		if (isnull)
			continue;
		key->plain = false;
		pull_varattnos(stringToNode(TextDatumGetCString(source)), 1, &used);
	}

	key->uses = palloc(Max(bms_num_members(used), 1) * sizeof(AttrNumber));
	while ((member = bms_next_member(used, member)) >= 0)
	{
		AttrNumber	attnum = member + FirstLowInvalidHeapAttributeNumber;

		if (attnum > 0)
			key->uses[key->n_uses++] = attnum;
		else
			key->uses_row = true;
	}
}

static Oid
index_access_method(Oid indexoid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(indexoid));
	Oid			method;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", indexoid);
	method = ((Form_pg_class) GETSTRUCT(tuple))->relam;
	ReleaseSysCache(tuple);
	return method;
}

/* The index's own attribute has the type that it stores, which differs for GiST and hash. */
static Oid
expression_type(const MgEvaluated *e, int place)
{
	for (int i = 0; e != NULL && i < e->n_expressions; i++)
		if (e->places[i] == place)
			return e->types[i];
	elog(ERROR, "column %d of an index has no expression", place + 1);
	pg_unreachable();
}

/* Describes the columns of an exclusion constraint.  Returns false if none can be hashed. */
static bool
describe_exclusion(MgIndexKey *key, Form_pg_index index, const oidvector *collations)
{
	Oid			constraint = get_index_constraint(key->indexoid);
	HeapTuple	tuple = SearchSysCache1(CONSTROID, ObjectIdGetDatum(constraint));
	ArrayType  *operators;
	bool		isnull;
	bool		is_hashed = false;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for the constraint of index %u", key->indexoid);
	operators = DatumGetArrayTypeP(SysCacheGetAttr(CONSTROID, tuple, Anum_pg_constraint_conexclop, &isnull));
	for (int i = 0; i < key->n_columns; i++)
	{
		AttrNumber	attnum = index->indkey.values[i];
		Oid			typid = attnum != 0 ? get_atttype(index->indrelid, attnum) : expression_type(key->evaluated, i);
		MgKeyColumn *column = &key->columns[i];

		*column = describe_column(attnum, typid, collations->values[i]);
		if (column->form != MG_HASH_NONE && column->type->eq_opr == ((Oid *) ARR_DATA_PTR(operators))[i])
			is_hashed = true;
		else
			column->form = MG_HASH_OMITTED;
	}
	ReleaseSysCache(tuple);
	return is_hashed;
}

/* Reads only the catalogs: a referenced table's index need not be locked. */
static bool
describe_index(MgRelInfo *info, Oid indexoid, MgIndexKey *key)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(indexoid));
	Form_pg_index index;
	oidvector  *classes;
	oidvector  *collations;
	bool		isnull;

	memset(key, 0, sizeof(*key));
	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", indexoid);
	index = (Form_pg_index) GETSTRUCT(tuple);
	if (!(index->indisready || list_member_oid(info->keys_in_change, indexoid)) || !(index->indisunique || index->indisexclusion))
	{
		ReleaseSysCache(tuple);
		return false;
	}

	key->indexoid = indexoid;
	key->seed = index_seed(info, indexoid);
	key->nulls_equal = index->indnullsnotdistinct;
	for (int i = 0; i < info->n_evaluated; i++)
		if (info->evaluated[i].indexoid == indexoid)
			key->evaluated = &info->evaluated[i];
	key->exclusion = index->indisexclusion && !index->indisunique;
	key->overlaps = index->indisexclusion;
	key->valid = index->indisvalid;
	key->primary = index->indisprimary;
	index_uses(key, index, tuple);

	classes = (oidvector *) DatumGetPointer(SysCacheGetAttr(INDEXRELID, tuple, Anum_pg_index_indclass, &isnull));
	collations = (oidvector *) DatumGetPointer(SysCacheGetAttr(INDEXRELID, tuple, Anum_pg_index_indcollation, &isnull));
	key->whole = (!key->overlaps && index_access_method(indexoid) != BTREE_AM_OID) ||
		(key->evaluated != NULL && key->evaluated->is_own);
	key->n_columns = index->indnkeyatts;
	key->columns = palloc(key->n_columns * sizeof(MgKeyColumn));
	if (key->overlaps && !key->whole)
		key->whole = !describe_exclusion(key, index, collations);
	for (int i = 0; i < key->n_columns && !key->whole && !key->overlaps; i++)
	{
		AttrNumber	attnum = index->indkey.values[i];
		Oid			opclass = classes->values[i];
		Oid			input = get_opclass_input_type(opclass);
		Oid			typid = attnum != 0 ? get_atttype(index->indrelid, attnum) : get_atttype(indexoid, i + 1);
		MgKeyColumn *column = &key->columns[i];

		*column = describe_column(attnum, typid, collations->values[i]);
		if (column->form == MG_HASH_NONE ||
			column->type->eq_opr != get_opfamily_member(get_opclass_family(opclass), input, input,
														BTEqualStrategyNumber))
			key->whole = true;
	}
	ReleaseSysCache(tuple);
	return true;
}

/* ---- building: foreign keys ---- */

Oid
mgrepl_foreign_key_collation(Oid referenced, AttrNumber attnum, Oid of_index)
{
	Oid			type;
	int32		typmod;
	Oid			collation;

	get_atttypetypmodcoll(referenced, attnum, &type, &typmod, &collation);
	return OidIsValid(collation) && collation != of_index && !get_collation_isdeterministic(collation) ? collation : InvalidOid;
}

/*
 * The columns of the constraint, in the order of the referenced index, hashed
 * so that they meet the referenced row's key; false if that cannot be.
 */
static bool
foreign_columns(HeapTuple constraint, const MgIndexKey *referenced, MgKeyColumn *columns)
{
	Form_pg_constraint con = (Form_pg_constraint) GETSTRUCT(constraint);
	int			n;
	AttrNumber	conkey[INDEX_MAX_KEYS];
	AttrNumber	confkey[INDEX_MAX_KEYS];
	Oid			equal[INDEX_MAX_KEYS];

	DeconstructFkConstraintRow(constraint, &n, conkey, confkey, equal, NULL, NULL, NULL, NULL);

	if (referenced->whole || n != referenced->n_columns)
		return false;

	for (int i = 0; i < referenced->n_columns; i++)
	{
		const MgKeyColumn *target = &referenced->columns[i];
		Oid			typid;
		int			j = 0;

		while (j < n && confkey[j] != target->attnum)
			j++;
		if (j == n)
			return false;
		if (target->form == MG_HASH_OMITTED)
		{
			columns[i] = (MgKeyColumn) {conkey[j], MG_HASH_OMITTED, InvalidOid, NULL};
			continue;
		}
		if (OidIsValid(mgrepl_foreign_key_collation(con->confrelid, confkey[j], target->collation)))
			return false;
		typid = get_atttype(con->conrelid, conkey[j]);
		columns[i] = describe_column(conkey[j], typid, target->collation);
		if (!are_hashed_alike(&columns[i], target))
			return false;
		if (target->form == MG_HASH_LABEL)
		{
			if (getBaseType(typid) != getBaseType(target->type->type_id))
				return false;
		}
		else if (columns[i].type->hash_opf != target->type->hash_opf ||
				 !op_in_opfamily(equal[j], target->type->hash_opf))
			return false;
	}
	return true;
}

static void
add_branch(MgRelKeys *keys, uint64 hash)
{
	if (keys->branches == NULL)
	{
		keys->cap_branches = 8;
		keys->branches = palloc(keys->cap_branches * sizeof(uint64));
	}
	else if (keys->n_branches == keys->cap_branches)
	{
		keys->cap_branches *= 2;
		keys->branches = repalloc(keys->branches, keys->cap_branches * sizeof(uint64));
	}
	keys->branches[keys->n_branches++] = hash;
}

/* DDL on an ancestor reaches the table too.  "written" is false for a referenced table. */
static void
add_table_branches(MgRelInfo *info, MgRelKeys *keys, Oid relid, bool written)
{
	ListCell   *cell;

	foreach(cell, lcons_oid(relid, mgrepl_tree_ancestors(relid)))
	{
		uint64		hash = table_hash(info, lfirst_oid(cell));

		add_branch(keys, hash);
		if (written)
			add_branch(keys, mgrepl_tree_writers_key(hash, MG_KEY_KEY_SHARE));
	}
}

static void
build_foreign_key(MgRelInfo *info, MgRelKeys *keys, HeapTuple constraint, const Trigger *check)
{
	Form_pg_constraint con = (Form_pg_constraint) GETSTRUCT(constraint);
	MgForeignKey *key = &keys->foreign[keys->n_foreign];
	MgIndexKey	referenced;
	int			n;
	AttrNumber	conkey[INDEX_MAX_KEYS];
	AttrNumber	confkey[INDEX_MAX_KEYS];
	Oid			equal[INDEX_MAX_KEYS];

	memset(key, 0, sizeof(*key));
	add_table_branches(info, keys, con->confrelid, false);
	if (!describe_index(info, con->conindid, &referenced))
		return;

	DeconstructFkConstraintRow(constraint, &n, conkey, confkey, equal, NULL, NULL, NULL, NULL);
	key->seed = referenced.seed;
	key->overlaps = referenced.overlaps;
	key->n_columns = n;
	key->columns = palloc(n * sizeof(MgKeyColumn));
	if (!foreign_columns(constraint, &referenced, key->columns))
	{
		key->whole = true;
		for (int i = 0; i < n; i++)
			key->columns[i] = (MgKeyColumn) {conkey[i], MG_HASH_NONE, InvalidOid, NULL};
	}
	else if (referenced.primary && !referenced.overlaps && !check->tgdeferrable && check->tgenabled == TRIGGER_FIRES_ON_ORIGIN &&
			 get_rel_relkind(con->confrelid) == RELKIND_RELATION)
		key->table = mg_key_get_hash(table_hash(info, con->confrelid));
	keys->n_foreign++;
}

/* Returns true if an operator or a cast of the foreign key is not immutable. */
static bool
compares_by_settings(HeapTuple constraint)
{
	Oid			referencing = ((Form_pg_constraint) GETSTRUCT(constraint))->conrelid;
	int			n;
	AttrNumber	conkey[INDEX_MAX_KEYS];
	AttrNumber	confkey[INDEX_MAX_KEYS];
	Oid			equal[INDEX_MAX_KEYS];

	DeconstructFkConstraintRow(constraint, &n, conkey, confkey, equal, NULL, NULL, NULL, NULL);
	for (int i = 0; i < n; i++)
		if (mgrepl_foreign_key_uses_settings(get_atttype(referencing, conkey[i]), equal[i]))
			return true;
	return false;
}

/*
 * Foreign keys are found by the triggers that enforce them: they hang on both
 * tables, on each partition, and making or dropping one invalidates the table.
 */
static void
build_foreign_keys(MgRelInfo *info, MgRelKeys *keys, Relation rel)
{
	TriggerDesc *triggers = rel->trigdesc;

	if (triggers == NULL)
		return;
	keys->foreign = palloc(triggers->numtriggers * sizeof(MgForeignKey));

	for (int i = 0; i < triggers->numtriggers; i++)
	{
		Trigger    *trigger = &triggers->triggers[i];
		int			side = RI_FKey_trigger_type(trigger->tgfoid);
		HeapTuple	tuple;
		Form_pg_constraint con;
		bool		again = false;

		if (side == RI_TRIGGER_NONE || !OidIsValid(trigger->tgconstraint))
			continue;
		/* Each side has two triggers per constraint. */
		for (int j = 0; j < i && !again; j++)
			again = triggers->triggers[j].tgconstraint == trigger->tgconstraint &&
				RI_FKey_trigger_type(triggers->triggers[j].tgfoid) == side;
		if (again)
			continue;

		tuple = SearchSysCache1(CONSTROID, ObjectIdGetDatum(trigger->tgconstraint));
		if (!HeapTupleIsValid(tuple))
			elog(ERROR, "cache lookup failed for constraint %u", trigger->tgconstraint);
		con = (Form_pg_constraint) GETSTRUCT(tuple);
		if (side == RI_TRIGGER_FK && con->contype == CONSTRAINT_FOREIGN)
			build_foreign_key(info, keys, tuple, trigger);
		else if (side == RI_TRIGGER_PK && con->contype == CONSTRAINT_FOREIGN)
		{
			MgKeyColumn columns[INDEX_MAX_KEYS];

			keys->referenced_by_settings |= compares_by_settings(tuple);
			for (int k = 0; k < keys->n_indexes; k++)
				if (keys->indexes[k].indexoid == con->conindid &&
					!foreign_columns(tuple, &keys->indexes[k], columns))
					keys->indexes[k].whole_too = !keys->indexes[k].whole;
		}
		ReleaseSysCache(tuple);
	}
}

/* ---- building: the row as its own key ---- */

/*
 * A built-in type without a hash function (json, xml, point, money): identical
 * rows have identical bytes.  Values of other types may be stored in several ways.
 */
static bool
bytes_can_be_hashed(Oid typid)
{
	return typid < FirstNormalObjectId && get_typtype(typid) == TYPTYPE_BASE &&
		!OidIsValid(get_element_type(typid)) && mgrepl_type_is_portable(typid);
}

/*
 * Identical rows have the same key.  Columns without a usable hash are left out:
 * more rows share a key then.
 */
static void
build_row_key(MgRelKeys *keys, Relation rel, uint64 table)
{
	TupleDesc	desc = RelationGetDescr(rel);

	keys->row_seed = mgrepl_hash_text("row", table);
	keys->row_columns = palloc(desc->natts * sizeof(MgKeyColumn));
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		MgKeyColumn column;

		if (!mgrepl_column_is_sent(att))
			continue;
		column = describe_column(att->attnum, att->atttypid, att->attcollation);
		if (column.form == MG_HASH_NONE && bytes_can_be_hashed(att->atttypid))
			column.form = MG_HASH_BYTES;
		if (column.form != MG_HASH_NONE)
			keys->row_columns[keys->n_row_columns++] = column;
	}
}

/* An array, a row or a range is hashed by the functions of its parts, which are not looked at here. */
static bool
may_call_users(const MgKeyColumn *columns, int n)
{
	for (int i = 0; i < n; i++)
	{
		Oid			function = columns[i].form == MG_HASH_TYPE ? columns[i].type->hash_extended_proc : InvalidOid;

		if (mgrepl_differ_is_of_user(function) || function == F_HASH_ARRAY_EXTENDED || function == F_HASH_RECORD_EXTENDED ||
			function == F_HASH_RANGE_EXTENDED || function == F_HASH_MULTIRANGE_EXTENDED)
			return true;
	}
	return false;
}

/*
 * Orders the indexes, and thus the locks on a row's values, in the same way on all nodes.  The OIDs cannot serve,
 * because REINDEX CONCURRENTLY changes them on one node.  The order of the columns usually agrees with them.
 */
static int
compare_indexes(const void *a, const void *b)
{
	const MgIndexKey *x = a;
	const MgIndexKey *y = b;

	if (x->primary != y->primary)
		return x->primary ? -1 : 1;
	for (int i = 0; i < x->n_uses && i < y->n_uses; i++)
		if (x->uses[i] != y->uses[i])
			return x->uses[i] - y->uses[i];
	if (x->n_uses != y->n_uses)
		return x->n_uses - y->n_uses;
	return (x->seed > y->seed) - (x->seed < y->seed);
}

MgRelKeys *
mgrepl_keys_build(MgRelInfo *info, Relation rel)
{
	MgRelKeys  *keys = palloc0(sizeof(MgRelKeys));
	List	   *indexes = RelationGetIndexList(rel);
	uint64		table = table_hash(info, RelationGetRelid(rel));
	ListCell   *cell;

	keys->identity = -1;
	keys->table = table;
	keys->indexes = palloc(Max(list_length(indexes), 1) * sizeof(MgIndexKey));
	foreach(cell, indexes)
	{
		MgIndexKey *key = &keys->indexes[keys->n_indexes];

		if (!describe_index(info, lfirst_oid(cell), key))
			continue;
		key->names_row = key->indexoid == info->key || list_member_oid(info->keys_in_change, key->indexoid);
		keys->calls_users |= key->names_row && !key->whole && may_call_users(key->columns, key->n_columns);
		for (int i = 0; i < key->n_uses; i++)
			keys->attnum_max = Max(keys->attnum_max, key->uses[i]);
		keys->n_indexes++;
	}
	list_free(indexes);
	qsort(keys->indexes, keys->n_indexes, sizeof(MgIndexKey), compare_indexes);
	for (int i = 0; i < keys->n_indexes; i++)
		if (keys->indexes[i].indexoid == info->key)
			keys->identity = i;
	keys->are_simple = keys->n_indexes <= MG_SIMPLE_KEYS_MAX;
	for (const MgIndexKey *key = keys->indexes; key < keys->indexes + keys->n_indexes; key++)
		keys->are_simple &= has_unique_keys(key) && !may_call_users(key->columns, key->n_columns);

	add_branch(keys, mgrepl_key_hash_database());
	add_table_branches(info, keys, RelationGetRelid(rel), true);
	build_foreign_keys(info, keys, rel);
	for (int i = 0; i < keys->n_foreign; i++)
		for (int j = 0; j < keys->foreign[i].n_columns; j++)
			keys->attnum_max = Max(keys->attnum_max, keys->foreign[i].columns[j].attnum);

	if (keys->identity < 0)
	{
		build_row_key(keys, rel, table);
		keys->calls_users |= may_call_users(keys->row_columns, keys->n_row_columns);
		keys->attnum_max = RelationGetDescr(rel)->natts;
	}
	return keys;
}

/* ---- rows to keys ---- */

static inline void
add_key(uint64 hash, mg_key_strength strength)
{
	mgrepl_capture_key(mg_key_make(hash, strength));
}

/* False if the index, or a match of the foreign key, ignores a row with such a NULL. */
static bool
columns_hash(const MgKeyColumn *columns, int n, uint64 seed, bool nulls_hash,
			 TupleTableSlot *slot, uint64 *hash)
{
	*hash = seed;
	for (int i = 0; i < n; i++)
	{
		int			at = columns[i].attnum - 1;

		if (!slot->tts_isnull[at])
			*hash = add_hash(*hash, value_hash(&columns[i], slot->tts_values[at]));
		else if (nulls_hash)
			*hash = add_hash(*hash, NULL_HASH);
		else
			return false;
	}
	return true;
}

/* An index with expressions or a predicate: let the executor say what it holds. */
static bool
evaluated_hash(MgIndexKey *key, TupleTableSlot *slot, uint64 row, uint64 *hash)
{
	MgEvaluated *e = key->evaluated;

	if (!mgrepl_evaluate(e, slot, row))
		return false;
	*hash = key->seed;
	for (int i = 0; i < key->n_columns; i++)
	{
		if (!e->isnull[i])
			*hash = add_hash(*hash, value_hash(&key->columns[i], e->values[i]));
		else if (key->nulls_equal)
			*hash = add_hash(*hash, NULL_HASH);
		else
			return false;
	}
	return true;
}

/* False if the index holds nothing of the row that another row could meet. */
static bool
index_hash(MgIndexKey *key, TupleTableSlot *slot, uint64 row, uint64 *hash)
{
	if (key->whole)
	{
		*hash = whole_hash(key->seed);
		return true;
	}
	return key->evaluated == NULL ? columns_hash(key->columns, key->n_columns, key->seed, key->nulls_equal, slot, hash) :
		evaluated_hash(key, slot, row, hash);
}

/* The keys of one row under one unique index. */
static void
add_index_keys(MgIndexKey *key, TupleTableSlot *slot, uint64 row, mg_key_strength strength)
{
	uint64		hash;

	if ((key->whole_too && strength == MG_KEY_UPDATE) || needs_whole_key(key))
		add_key(whole_hash(key->seed), strength);
	if (index_hash(key, slot, row, &hash))
		add_key(hash, strength);
}

/* Of the old row.  What it had in the index may not be known any more: then it is in the way of all who write to the table. */
static void
add_old_index_keys(const MgRelKeys *keys, MgIndexKey *key, TupleTableSlot *old, uint64 row, mg_key_strength strength)
{
	if (key->evaluated != NULL && !key->whole && !mgrepl_try_evaluate(key->evaluated, old, row))
	{
		add_key(keys->table, MG_KEY_UPDATE);
		return;
	}
	add_index_keys(key, old, row, strength);
}

static void
add_row_key(const MgRelKeys *keys, TupleTableSlot *slot, mg_key_strength strength)
{
	uint64		hash;

	(void) columns_hash(keys->row_columns, keys->n_row_columns, keys->row_seed, true, slot, &hash);
	add_key(hash, strength);
}

static void
add_foreign_key(const MgForeignKey *key, TupleTableSlot *slot)
{
	uint64		hash;

	if (key->whole)
	{
		for (int i = 0; i < key->n_columns; i++)
			if (slot->tts_isnull[key->columns[i].attnum - 1])
				return;
		add_key(whole_hash(key->seed), MG_KEY_KEY_SHARE);
	}
	else if (columns_hash(key->columns, key->n_columns, key->seed, false, slot, &hash))
		add_key(hash, MG_KEY_KEY_SHARE);
}

bool
mgrepl_keys_same(Relation rel, AttrNumber attnum, TupleTableSlot *old, TupleTableSlot *new)
{
	int			at = attnum - 1;
	Form_pg_attribute att = TupleDescAttr(RelationGetDescr(rel), at);
	Datum		a = old->tts_values[at];
	Datum		b = new->tts_values[at];

	if (old->tts_isnull[at] || new->tts_isnull[at])
		return old->tts_isnull[at] && new->tts_isnull[at];
	if (att->attbyval)
		return a == b;

	/* For heap_update(), an out-of-line value has changed unless the row has kept its pointer. */
	if (att->attlen == -1 && VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(a)))
		return datumIsEqual(a, b, false, att->attlen);
	return datum_image_eq(a, b, false, att->attlen);
}

static bool
index_changed(const MgIndexKey *key, Relation rel, TupleTableSlot *old, TupleTableSlot *new)
{
	if (key->uses_row)
		return true;
	for (int i = 0; i < key->n_uses; i++)
		if (!mgrepl_keys_same(rel, key->uses[i], old, new))
			return true;
	return false;
}

static bool
foreign_changed(const MgForeignKey *key, Relation rel, TupleTableSlot *old, TupleTableSlot *new)
{
	for (int i = 0; i < key->n_columns; i++)
		if (!mgrepl_keys_same(rel, key->columns[i].attnum, old, new))
			return true;
	return false;
}

void
mgrepl_keys_branches(const MgRelKeys *keys)
{
	for (int i = 0; i < keys->n_branches; i++)
		add_key(keys->branches[i], MG_KEY_KEY_SHARE);
}

void
mgrepl_keys_insert(MgRelKeys *keys, TupleTableSlot *new, uint64 row)
{
	slot_getsomeattrs(new, keys->attnum_max);
	for (int i = 0; i < keys->n_indexes; i++)
		add_index_keys(&keys->indexes[i], new, row, MG_KEY_UPDATE);
	for (int i = 0; i < keys->n_foreign; i++)
		add_foreign_key(&keys->foreign[i], new);
}

void
mgrepl_keys_delete(MgRelKeys *keys, TupleTableSlot *old, uint64 row)
{
	slot_getsomeattrs(old, keys->attnum_max);
	for (int i = 0; i < keys->n_indexes; i++)
	{
		MgIndexKey *key = &keys->indexes[i];

		/*
		 * Deletes do not offend an exclusion constraint, nor each other; but
		 * a later insert that they made room for must be applied after them.
		 */
		add_old_index_keys(keys, key, old, row, key->exclusion ? MG_KEY_KEY_SHARE : MG_KEY_UPDATE);
	}
	if (keys->identity < 0)
		add_row_key(keys, old, MG_KEY_UPDATE);
}

mg_key_strength
mgrepl_keys_update(MgRelKeys *keys, Relation rel, TupleTableSlot *old, uint64 old_row,
				   TupleTableSlot *new, uint64 new_row, bool locks_keys)
{
	bool		key_update = false;

	slot_getsomeattrs(old, keys->attnum_max);
	slot_getsomeattrs(new, keys->attnum_max);

	for (int i = 0; i < keys->n_indexes; i++)
	{
		MgIndexKey *key = &keys->indexes[i];

		key->changed = index_changed(key, rel, old, new);
		key_update |= (key->changed || locks_keys) && key->plain;
	}

	for (int i = 0; i < keys->n_indexes; i++)
	{
		MgIndexKey *key = &keys->indexes[i];

		if (key->changed)
		{
			add_old_index_keys(keys, key, old, old_row, MG_KEY_UPDATE);
			if (!key->whole)
				add_index_keys(key, new, new_row, MG_KEY_UPDATE);
		}
		else if (key_update && key->plain)
			add_index_keys(key, old, old_row, MG_KEY_UPDATE);
		else if (key->names_row)
			add_index_keys(key, old, old_row, MG_KEY_NO_KEY_UPDATE);
	}

	for (int i = 0; i < keys->n_foreign; i++)
		if (foreign_changed(&keys->foreign[i], rel, old, new))
			add_foreign_key(&keys->foreign[i], new);
	if (keys->identity < 0)
		add_row_key(keys, old, MG_KEY_UPDATE);
	return key_update ? MG_KEY_UPDATE : MG_KEY_NO_KEY_UPDATE;
}

bool
mgrepl_keys_lock(MgRelKeys *keys, TupleTableSlot *row, uint64 number, mg_key_strength strength)
{
	mg_key		key = mgrepl_keys_row(keys, row, strength);

	/* The key of the content would conflict with the updates that FOR KEY SHARE permits. */
	if (keys->identity < 0 && strength == MG_KEY_KEY_SHARE && !mgrepl_keys_locked_by_content(keys, row))
	{
		add_key(mgrepl_keys_row_to_lock(keys, row, strength).key, strength);
		return true;
	}

	/* A weaker key than that of a change, because an inserted identical row may share it. */
	if (keys->identity < 0)
		add_key(key, Min(strength, MG_KEY_NO_KEY_UPDATE));
	if (key != 0 && (keys->identity < 0 ? keys->n_indexes == 0 : has_unique_keys(&keys->indexes[keys->identity])) &&
		mgrepl_capture_has_key(key))
		return false;
	for (int i = 0; i < keys->n_indexes; i++)
		if (keys->indexes[i].names_row || (strength == MG_KEY_UPDATE && keys->indexes[i].plain))
			add_index_keys(&keys->indexes[i], row, number, strength);
	return true;
}

mg_key
mgrepl_keys_row(const MgRelKeys *keys, TupleTableSlot *row, mg_key_strength strength)
{
	const MgIndexKey *identity = keys->identity >= 0 ? &keys->indexes[keys->identity] : NULL;
	uint64		hash;

	slot_getsomeattrs(row, keys->attnum_max);
	if (identity == NULL)
	{
		(void) columns_hash(keys->row_columns, keys->n_row_columns, keys->row_seed, true, row, &hash);
		return mg_key_make(hash, MG_KEY_UPDATE);
	}
	if (identity->whole)
		return mg_key_make(whole_hash(identity->seed), strength);
	return columns_hash(identity->columns, identity->n_columns, identity->seed, identity->nulls_equal, row, &hash) ?
		mg_key_make(hash, strength) : 0;
}

static int
match_columns(const MgKeyColumn *columns, int n, uint64 seed, TupleTableSlot *row, uint64 wanted, AttrNumber *attnums)
{
	uint64		hash;

	(void) columns_hash(columns, n, seed, true, row, &hash);
	if (mg_key_get_hash(hash) != wanted)
		return -1;
	for (int i = 0; i < n && attnums != NULL; i++)
		attnums[i] = columns[i].attnum;
	return attnums != NULL ? n : 0;
}

int
mgrepl_keys_find(const MgRelKeys *keys, TupleTableSlot *row, uint64 hash, AttrNumber *attnums, bool *unsure)
{
	int			n = -1;

	*unsure |= keys->calls_users;
	if (keys->calls_users)
		return -1;
	slot_getsomeattrs(row, keys->attnum_max);
	for (const MgIndexKey *key = keys->indexes; key < keys->indexes + keys->n_indexes && n < 0; key++)
	{
		if (mg_key_get_hash(whole_hash(key->seed)) == hash)
			return 0;
		*unsure |= key->evaluated != NULL;
		if (!key->whole && key->evaluated == NULL)
			n = match_columns(key->columns, key->n_columns, key->seed, row, hash, attnums);
	}
	for (const MgForeignKey *key = keys->foreign; key < keys->foreign + keys->n_foreign && n < 0; key++)
		if (!key->whole)
			n = match_columns(key->columns, key->n_columns, key->seed, row, hash, attnums);
	if (n < 0 && keys->identity < 0)
		n = match_columns(keys->row_columns, keys->n_row_columns, keys->row_seed, row, hash, NULL);
	return n;
}

/* ---- keys to lock ---- */

uint64
mgrepl_keys_table(const MgRelKeys *keys)
{
	return mg_key_get_hash(keys->table);
}

/* Returns the prefix of a key that has this value in the first of its n columns (core/lock/scope.h). */
static uint32
prefix_hash(const MgKeyColumn *first, int n, uint64 seed, Datum value, bool isnull)
{
	return n > 1 ? (uint32) add_hash(seed, isnull ? NULL_HASH : value_hash(first, value)) | 1 : 0;
}

static uint32
columns_prefix(const MgKeyColumn *columns, int n, uint64 seed, const TupleTableSlot *row)
{
	int			at = columns[0].attnum - 1;

	return prefix_hash(columns, n, seed, row->tts_values[at], row->tts_isnull[at]);
}

/* Adds the scopes to a key that has just been computed for this index and row. */
static mg_row_key
index_row_key(const MgRelKeys *keys, const MgIndexKey *index, const TupleTableSlot *row, mg_key key)
{
	const MgEvaluated *e = index->evaluated;
	mg_row_key	result = {.table = mgrepl_keys_table(keys),.key = key};

	if (!index->whole)
		result.prefix = e == NULL ? columns_prefix(index->columns, index->n_columns, index->seed, row) :
			prefix_hash(index->columns, index->n_columns, index->seed, e->values[0], e->isnull[0]);
	return result;
}

static void
list_key(MgKeyList *list, mg_row_key key)
{
	if (list->n == list->cap)
	{
		list->cap = Max(8, 2 * list->cap);
		list->keys = list->keys == NULL ? palloc(list->cap * sizeof(mg_row_key)) :
			repalloc(list->keys, list->cap * sizeof(mg_row_key));
	}
	if (key.key != 0)
		list->keys[list->n++] = key;
}

/* Notes the value of the list's last key.  The next evaluation overwrites the results of expressions, so they are copied. */
static void
note_added(MgKeyList *list, const MgIndexKey *key, const TupleTableSlot *row)
{
	const MgEvaluated *e = key->evaluated;
	MgAddedValue *added = palloc(sizeof(MgAddedValue));
	int			at = list_length(list->added);

	added->row = row;
	added->position = list->n - 1;
	added->index = key->indexoid;
	for (int i = 0; i < key->n_columns; i++)
	{
		const MgKeyColumn *column = &key->columns[i];

		added->isnull[i] = column->attnum != 0 ? row->tts_isnull[column->attnum - 1] : e->isnull[i];
		if (added->isnull[i])
			added->values[i] = (Datum) 0;
		else if (column->attnum != 0)
			added->values[i] = row->tts_values[column->attnum - 1];
		else
			added->values[i] = datumCopy(e->values[i], column->type->typbyval, column->type->typlen);
	}

	/* PostgreSQL checks a row's indexes in the order of their OIDs. */
	for (; at > 0; at--)
	{
		const MgAddedValue *earlier = list_nth(list->added, at - 1);

		if (earlier->row != row || earlier->index < added->index)
			break;
	}
	list->added = list_insert_nth(list->added, at, added);
}

static void
list_whole_key(MgKeyList *list, const MgRelKeys *keys, const MgIndexKey *index, mg_key_strength strength)
{
	list_key(list, (mg_row_key) {.table = mgrepl_keys_table(keys),.key = mg_key_make(whole_hash(index->seed), strength)});
}

/* Adds the row's key under one index, if it has one.  A value that cannot be computed is left to certification. */
static void
list_index_key(MgKeyList *list, const MgRelKeys *keys, MgIndexKey *key, TupleTableSlot *row, bool is_new, bool evaluate)
{
	static uint64 last_number = PG_UINT64_MAX;	/* capture counts its rows upward */
	uint64		number = last_number--;
	uint64		hash;
	mg_row_key	name;

	if (needs_whole_key(key))
		list_whole_key(list, keys, key, MG_KEY_UPDATE);
	if (key->evaluated != NULL && !key->whole)
	{
		if (!evaluate)
			return;
		mgrepl_capture_prepare();
		if (!mgrepl_try_evaluate(key->evaluated, row, number))
			return;
	}
	if (!index_hash(key, row, number, &hash))
		return;
	name = index_row_key(keys, key, row, mg_key_make(hash, MG_KEY_UPDATE));
	name.is_new = is_new && !key->whole && !key->overlaps;
	name.is_identity = key->names_row;
	list_key(list, name);
	if (name.is_new && name.key != 0)
		note_added(list, key, row);
}

mg_row_key
mgrepl_keys_row_to_lock(const MgRelKeys *keys, TupleTableSlot *row, mg_key_strength strength)
{
	const MgIndexKey *chosen = NULL;
	mg_key		name = 0;
	uint64		hash;

	if (keys->identity >= 0)
		return index_row_key(keys, &keys->indexes[keys->identity], row, mgrepl_keys_row(keys, row, strength));
	slot_getsomeattrs(row, keys->attnum_max);

	/* The seeds and the valid indexes are the same on all nodes and in all releases. */
	for (const MgIndexKey *key = keys->indexes; key < keys->indexes + keys->n_indexes; key++)
		if (has_unique_keys(key) && key->valid && (chosen == NULL || key->seed < chosen->seed) &&
			columns_hash(key->columns, key->n_columns, key->seed, key->nulls_equal, row, &hash))
		{
			chosen = key;
			name = mg_key_make(hash, strength);
		}
	if (chosen != NULL)
		return index_row_key(keys, chosen, row, name);
	return (mg_row_key) {.table = mgrepl_keys_table(keys),.key = mg_key_make(mgrepl_keys_row(keys, row, strength), strength)};
}

/*
 * Returns true if some session may name rows by this index, although this one does not.  An index
 * becomes valid or invalid beside the holders of row locks.
 */
static bool
is_other_name(const MgRelKeys *keys, const MgIndexKey *key)
{
	return key->names_row ||
		(keys->identity < 0 && has_unique_keys(key) && !key->valid);
}

void
mgrepl_keys_list_names(const MgRelKeys *keys, TupleTableSlot *row, mg_row_key name, MgKeyList *list)
{
	mg_key_strength strength = mg_key_get_strength(name.key);

	list_key(list, name);
	for (int i = 0; i < keys->n_indexes && name.key != 0; i++)
	{
		const MgIndexKey *key = &keys->indexes[i];
		uint64		hash;

		if (!is_other_name(keys, key))
			continue;
		if (needs_whole_key(key) || (key->whole && i != keys->identity))
			list_whole_key(list, keys, key, strength);
		if (i != keys->identity && !key->whole &&
			columns_hash(key->columns, key->n_columns, key->seed, key->nulls_equal, row, &hash) &&
			mg_key_make(hash, strength) != name.key)
			list_key(list, index_row_key(keys, key, row, mg_key_make(hash, strength)));
	}
}

mg_key
mgrepl_keys_whole_identity(const MgRelKeys *keys, mg_key_strength strength)
{
	const MgIndexKey *identity = keys->identity >= 0 ? &keys->indexes[keys->identity] : NULL;

	return identity != NULL && needs_whole_key(identity) ? mg_key_make(whole_hash(identity->seed), strength) : 0;
}

bool
mgrepl_keys_locked_by_content(const MgRelKeys *keys, TupleTableSlot *row)
{
	return keys->identity < 0 && mgrepl_keys_row_to_lock(keys, row, MG_KEY_UPDATE).key ==
		mgrepl_keys_row(keys, row, MG_KEY_UPDATE);
}

void
mgrepl_keys_to_lock(MgRelKeys *keys, Relation rel, TupleTableSlot *old, TupleTableSlot *new,
					bool evaluate, MgKeyList *list)
{
	bool		is_update = old != NULL && new != NULL;
	bool		keeps_keys = is_update;

	if (new != NULL)
		slot_getsomeattrs(new, keys->attnum_max);
	if (old != NULL)
	{
		mg_row_key	name;

		slot_getsomeattrs(old, keys->attnum_max);
		for (int i = 0; i < keys->n_indexes && keeps_keys; i++)
			keeps_keys = !keys->indexes[i].plain || !index_changed(&keys->indexes[i], rel, old, new);
		name = mgrepl_keys_row_to_lock(keys, old, keeps_keys ? MG_KEY_NO_KEY_UPDATE : MG_KEY_UPDATE);
		mgrepl_keys_list_names(keys, old, name, list);
	}
	for (int i = 0; i < keys->n_indexes; i++)
	{
		MgIndexKey *key = &keys->indexes[i];

		if (is_update && !index_changed(key, rel, old, new))
			continue;
		if (old != NULL && i != keys->identity)
			list_index_key(list, keys, key, old, false, true);
		if (new != NULL)
			list_index_key(list, keys, key, new, true, evaluate);
	}
}

int
mgrepl_keys_of_new_row(const MgRelKeys *keys, TupleTableSlot *row, mg_row_key *names)
{
	int			n = 0;

	if (!keys->are_simple)
		return -1;
	slot_getsomeattrs(row, keys->attnum_max);
	for (const MgIndexKey *key = keys->indexes; key < keys->indexes + keys->n_indexes; key++)
	{
		uint64		hash;

		if (columns_hash(key->columns, key->n_columns, key->seed, key->nulls_equal, row, &hash))
			names[n++] = (mg_row_key) {.table = mgrepl_keys_table(keys),.key = mg_key_make(hash, MG_KEY_UPDATE)};
	}
	return n;
}

/* A plain index needs no key of its own here, because a change of its value also locks the row's name as freed. */
void
mgrepl_keys_existing(MgRelKeys *keys, TupleTableSlot *row, const List *indexes, MgKeyList *list)
{
	mgrepl_keys_list_names(keys, row, mgrepl_keys_row_to_lock(keys, row, MG_KEY_UPDATE), list);
	for (MgIndexKey *key = keys->indexes; key < keys->indexes + keys->n_indexes; key++)
		if (!key->plain && (indexes == NIL || list_member_oid(indexes, key->indexoid)))
			list_index_key(list, keys, key, row, false, true);
}

static Oid
sequence_of_column(Relation rel, AttrNumber attnum)
{
	Form_pg_attribute column = TupleDescAttr(RelationGetDescr(rel), attnum - 1);
	Node	   *value;

	if (column->atttypid != INT4OID && column->atttypid != INT8OID)
		return InvalidOid;
	value = strip_implicit_coercions(build_column_default(rel, attnum));
	if (value != NULL && IsA(value, NextValueExpr))
		return ((NextValueExpr *) value)->seqid;
	if (!is_funcclause(value) || ((FuncExpr *) value)->funcid != F_NEXTVAL)
		return InvalidOid;
	value = linitial(((FuncExpr *) value)->args);
	return IsA(value, Const) ? DatumGetObjectId(((Const *) value)->constvalue) : InvalidOid;
}

static bool
has_drawn_value(MgIndexKey *key, Relation rel, const TupleTableSlot *new)
{
	Datum		value;
	bool		is_int4;

	for (int i = 0; key->serial == 0 && i < key->n_columns; i++)
		if ((key->sequence = sequence_of_column(rel, key->columns[i].attnum)) != InvalidOid)
			key->serial = key->columns[i].attnum;
	if (key->serial == 0)
		key->serial = -1;
	if (key->serial < 0 || new->tts_isnull[key->serial - 1])
		return false;
	value = new->tts_values[key->serial - 1];
	is_int4 = TupleDescAttr(RelationGetDescr(rel), key->serial - 1)->atttypid == INT4OID;
	if (!mgrepl_sequence_has_drawn(key->sequence, is_int4 ? DatumGetInt32(value) : DatumGetInt64(value)))
		return false;
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_SERIAL_KEY, 1);
	return true;
}

static bool
has_new_uuid(const MgIndexKey *key, const TupleTableSlot *new)
{
	for (const MgKeyColumn *column = key->columns; column < key->columns + key->n_columns; column++)
		if (column->type->type_id == UUIDOID && !new->tts_isnull[column->attnum - 1] &&
			mgrepl_uuid_is_new(new->tts_values[column->attnum - 1]))
			return true;
	return false;
}

void
mgrepl_keys_drawn(MgRelKeys *keys, Relation rel, TupleTableSlot *new, MgKeyList *list)
{
	for (MgIndexKey *key = keys->indexes; key < keys->indexes + keys->n_indexes; key++)
		if (has_unique_keys(key) && (has_drawn_value(key, rel, new) || has_new_uuid(key, new)))
			list_index_key(list, keys, key, new, true, false);
}

void
mgrepl_keys_referenced(const MgRelKeys *keys, Relation rel, TupleTableSlot *old,
					   TupleTableSlot *new, MgKeyList *list)
{
	for (int i = 0; i < keys->n_foreign && SessionReplicationRole != SESSION_REPLICATION_ROLE_REPLICA; i++)
	{
		const MgForeignKey *key = &keys->foreign[i];
		uint64		hash;

		if (key->table == 0 || (old != NULL && !foreign_changed(key, rel, old, new)) ||
			!columns_hash(key->columns, key->n_columns, key->seed, false, new, &hash) || mg_key_get_hash(hash) == 0)
			continue;
		list_key(list, (mg_row_key) {
			.table = key->table,.key = mg_key_make(hash, MG_KEY_KEY_SHARE),
			.prefix = columns_prefix(key->columns, key->n_columns, key->seed, new)
		});
	}
}

bool
mgrepl_keys_referenced_by_settings(const MgRelKeys *keys)
{
	return keys->referenced_by_settings;
}

bool
mgrepl_keys_are_plain(const MgRelKeys *keys)
{
	for (int i = 0; i < keys->n_indexes; i++)
		if (!has_unique_keys(&keys->indexes[i]))
			return false;
	return keys->identity >= 0;
}

bool
mgrepl_keys_use_column(const MgRelKeys *keys, AttrNumber attnum)
{
	bool		is_used = false;

	for (const MgIndexKey *key = keys->indexes; key < keys->indexes + keys->n_indexes; key++)
	{
		is_used |= key->uses_row;
		for (int i = 0; i < key->n_uses; i++)
			is_used |= key->uses[i] == attnum;
	}
	for (int k = 0; k < keys->n_foreign; k++)
		for (int i = 0; i < keys->foreign[k].n_columns; i++)
			is_used |= keys->foreign[k].columns[i].attnum == attnum;
	return is_used;
}

/* ---- another node's keys ---- */

static bool
any_uses_icu(const MgKeyColumn *columns, int n)
{
	for (int i = 0; i < n; i++)
		if (columns[i].uses_icu)
			return true;
	return false;
}

/* The origin may have had another version of ICU, even if all members now have the same one. */
bool
mgrepl_keys_meet(const MgRelKeys *keys, TupleTableSlot *row, const mg_writeset *ws)
{
	uint64		hash;

	if (keys->calls_users || any_uses_icu(keys->row_columns, keys->n_row_columns))
		return true;
	slot_getsomeattrs(row, keys->attnum_max);
	for (int i = 0; i < keys->n_indexes; i++)
	{
		const MgIndexKey *key = &keys->indexes[i];

		if (!key->names_row)
			continue;
		if (!key->whole && any_uses_icu(key->columns, key->n_columns))
			return true;

		/* A writeset of release 1.6 has only the key of the whole constraint. */
		if (key->overlaps && mg_writeset_has_key(ws, mg_key_make(whole_hash(key->seed), MG_KEY_NO_KEY_UPDATE)))
			return true;
		if (key->whole)
			hash = whole_hash(key->seed);
		else if (!columns_hash(key->columns, key->n_columns, key->seed, key->nulls_equal, row, &hash))
			continue;
		if (mg_writeset_has_key(ws, mg_key_make(hash, MG_KEY_NO_KEY_UPDATE)))
			return true;
	}
	return (keys->identity < 0 && mg_writeset_has_key(ws, mgrepl_keys_row(keys, row, MG_KEY_UPDATE))) ||
		mg_writeset_has_key(ws, mg_key_make(keys->table, MG_KEY_UPDATE));
}

/* ---- SERIALIZABLE ---- */

/* Column names identify the key, because an index can be renamed or rebuilt beside its readers. */
static uint64
lookup_seed(const MgRelKeys *keys, const MgIndexKey *key, Relation rel)
{
	uint64		seed = mgrepl_hash_text("lookup", keys->table);

	for (int i = 0; i < key->n_columns; i++)
	{
		Form_pg_attribute att = TupleDescAttr(RelationGetDescr(rel), key->columns[i].attnum - 1);

		seed = mgrepl_hash_text(NameStr(att->attname), seed);
	}
	return seed;
}

void
mgrepl_keys_serializable_write(const MgRelKeys *keys, Relation rel, TupleTableSlot *row)
{
	slot_getsomeattrs(row, keys->attnum_max);
	for (int i = 0; i < keys->n_indexes; i++)
	{
		const MgIndexKey *key = &keys->indexes[i];
		uint64		hash;

		if (has_unique_keys(key) &&
			columns_hash(key->columns, key->n_columns, lookup_seed(keys, key, rel), false, row, &hash))
			add_key(hash, MG_KEY_NO_KEY_UPDATE);
	}
}

int
mgrepl_keys_count(const MgRelKeys *keys)
{
	return keys->n_indexes;
}

List *
mgrepl_keys_lookups(const MgRelKeys *keys, Relation rel)
{
	List	   *lookups = NIL;

	for (int i = 0; i < keys->n_indexes; i++)
	{
		const MgIndexKey *key = &keys->indexes[i];
		MgLookupKey *lookup;

		/* Writers on other nodes may ignore an index that is not valid. */
		if (!has_unique_keys(key) || !get_index_isvalid(key->indexoid))
			continue;
		lookup = palloc(sizeof(MgLookupKey));
		lookup->index = key->indexoid;
		lookup->seed = lookup_seed(keys, key, rel);
		lookup->nulls_equal = key->nulls_equal;
		lookup->n_columns = key->n_columns;
		lookup->columns = palloc(key->n_columns * sizeof(MgKeyColumn));
		for (int k = 0; k < key->n_columns; k++)
		{
			lookup->columns[k] = key->columns[k];
			lookup->attnums[k] = key->columns[k].attnum;
		}
		lookups = lappend(lookups, lookup);
	}
	return lookups;
}

MgKeyColumn *
mgrepl_keys_hasher(Form_pg_attribute att)
{
	MgKeyColumn column = describe_column(att->attnum, att->atttypid, att->attcollation);
	MgKeyColumn *hasher;

	if (column.form == MG_HASH_NONE || column.form == MG_HASH_LABEL ||
		(getBaseType(att->atttypid) >= FirstNormalObjectId && may_call_users(&column, 1)))
		return NULL;
	hasher = palloc(sizeof(MgKeyColumn));
	*hasher = column;
	return hasher;
}

bool
mgrepl_keys_lookup_row(const MgLookupKey *key, TupleTableSlot *row, uint64 *hash)
{
	slot_getallattrs(row);
	return columns_hash(key->columns, key->n_columns, key->seed, false, row, hash);
}

/* Is the column hashed by the function that the operator family has for this input type? */
static bool
is_hashed_as(const MgKeyColumn *column, Oid family, Oid input)
{
	return column->type->hash_extended_proc ==
		get_opfamily_proc(family, input, input, HASHEXTENDED_PROC);
}

MgKeyColumn *
mgrepl_keys_comparand(const MgLookupKey *key, int i, Oid opno, Oid collation, bool column_is_left,
					  Oid type)
{
	const MgKeyColumn *column = &key->columns[i];
	Oid			family = column->type->hash_opf;
	MgKeyColumn *value;
	Oid			left;
	Oid			right;

	if (!OidIsValid(type) || !op_in_opfamily(opno, family) || !op_strict(opno))
		return NULL;

	/* Values that are equal under a deterministic collation are equal under any. */
	if (OidIsValid(collation) && collation != column->collation &&
		!get_collation_isdeterministic(collation))
		return NULL;

	op_input_types(opno, &left, &right);
	if (get_typtype(left) == TYPTYPE_PSEUDO && getBaseType(type) != getBaseType(column->type->type_id))
		return NULL;
	value = palloc(sizeof(MgKeyColumn));
	*value = describe_column(0, type, column->collation);
	if (!are_hashed_alike(value, column) ||
		!is_hashed_as(column, family, column_is_left ? left : right) ||
		!is_hashed_as(value, family, column_is_left ? right : left))
		return NULL;
	return value;
}

uint64
mgrepl_keys_add_value(uint64 hash, const MgKeyColumn *comparand, Datum value)
{
	return add_hash(hash, value_hash(comparand, value));
}
