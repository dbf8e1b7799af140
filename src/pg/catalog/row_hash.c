/*
 * pg/catalog/row_hash.c - see row_hash.h.
 *
 * Every catalog column counts unless it is listed below, so a new PostgreSQL feature is covered
 * without new code.  PostgreSQL's own list of the catalogs' foreign keys identifies the columns
 * that hold OIDs, which are replaced by names.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "catalog/system_fk_info.h"
#include "common/hashfn.h"
#include "parser/scansup.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/catalog/row_hash.h"
#include "pg/util/audit.h"

/* Columns that can differ between nodes that have the same schema */
static const char *const ignored_columns[] = {
	/* storage and statistics */
	"relfilenode", "reltablespace", "reltoastrelid", "relrewrite", "relpages", "reltuples",
	"relallvisible", "relallfrozen", "relfrozenxid", "relminmxid", "attcacheoff", "atthasmissing",
	"attmissingval", "indcheckxmin", "indisready", "dattablespace", "datfrozenxid", "datminmxid",
	/* hints, and counts of objects that are compared separately */
	"relnatts", "relchecks", "relhasindex", "relhasrules", "relhastriggers", "relhassubclass",
	"dathasloginevt",
	/* not preserved by a dump, or by the text that replaces CREATE TABLE AS */
	"attnum", "adnum", "attndims", "typndims", "attinhcount", "coninhcount", "connoinherit",
	"inhseqno", "enumsortorder", "mapseqno",
	/* printed under the settings of the session that created the domain */
	"typdefault",
	/* assigned after the comparison, or affected by node-local indexes */
	"conindid", "tgconstrindid", "indisclustered",
	/* properties of a server */
	"datname", "collversion", "datcollversion", "rolpassword",
	/* the same for all columns of a relation */
	"attrelid",
};

/* Arrays whose order has no meaning, besides those named "...options" */
static const char *const unordered_columns[] = {"polroles", "extconfig", "extcondition"};

/* Columns that refer to the columns of a relation: lists of column numbers, and expressions */
typedef struct Dependent
{
	const char *name;
	const char *relation;		/* the column that holds the relation's OID, or NULL */
	bool		is_alterable;	/* counts for existing objects, too */
	PGFunction	deparse;		/* takes the row's OID; NULL means pg_get_expr() */
} Dependent;

static const Dependent dependent_columns[] = {
	{"indkey", "indrelid", true},
	{"conkey", "conrelid", true},
	{"confkey", "confrelid", true},
	{"confdelsetcols", "conrelid", true},
	{"tgattr", "tgrelid", true},
	{"stxkeys", "stxrelid", true},
	{"partattrs", "partrelid", true},
	{"prattrs", "prrelid", true},
	{"adbin", "adrelid", true},
	{"polqual", "polrelid", true},
	{"polwithcheck", "polrelid", true},
	{"prqual", "prrelid", true},
	{"relpartbound", NULL, true},
	{"typdefaultbin", NULL, true},
	{"conbin", "conrelid"},
	{"indexprs", "indrelid"},
	{"indpred", "indrelid"},
	{"partexprs", "partrelid"},
	{"stxexprs", "stxrelid"},
	{"proargdefaults", NULL},
	{"prosqlbody", NULL, false, pg_get_function_sqlbody},
	{"ev_action", NULL, false, mgrepl_unaudited_ruledef},
	{"tgqual", NULL, false, pg_get_triggerdef},
};

typedef struct Column
{
	bool		is_ignored;
	bool		is_unordered;
	Oid			referenced;		/* the catalog that its OIDs refer to, if any */
	const Dependent *dependent;
	AttrNumber	relation;		/* the number of dependent->relation */
} Column;

typedef struct Catalog
{
	Oid			oid;
	Column		columns[FLEXIBLE_ARRAY_MEMBER];
} Catalog;

/* One entry for each catalog that this process has hashed */
static List *catalogs = NIL;

uint64
mgrepl_mix_bytes(uint64 hash, const void *bytes, size_t len)
{
	return hash_combine64(hash, hash_bytes_extended(bytes, (int) len, 1));
}

uint64
mgrepl_mix_text(uint64 hash, const char *string)
{
	return string == NULL ? hash_combine64(hash, 0) :
		mgrepl_mix_bytes(hash, string, strlen(string));
}

/* ---- how each column is treated ---- */

static bool
is_listed(const char *name, const char *const *list, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(name, list[i]) == 0)
			return true;
	return false;
}

static Oid
referenced_catalog(Oid catalog, const char *column)
{
	const char *columns = psprintf("{%s}", column);

	for (size_t i = 0; i < lengthof(sys_fk_relationships); i++)
	{
		const SysFKRelationship *key = &sys_fk_relationships[i];

		if (key->fk_table == catalog && strcmp(key->fk_columns, columns) == 0 &&
			strcmp(key->pk_columns, "{oid}") == 0)
			return key->pk_table;
	}
	return InvalidOid;
}

static void
classify(Column *column, Oid catalog, Form_pg_attribute attribute)
{
	const char *name = NameStr(attribute->attname);
	Oid			type = attribute->atttypid;

	column->referenced = referenced_catalog(catalog, name);
	for (size_t i = 0; i < lengthof(dependent_columns); i++)
		if (strcmp(name, dependent_columns[i].name) == 0)
			column->dependent = &dependent_columns[i];
	if (column->dependent != NULL && column->dependent->relation != NULL)
		column->relation = get_attnum(catalog, column->dependent->relation);
	column->is_unordered = strstr(name, "options") != NULL ||
		is_listed(name, unordered_columns, lengthof(unordered_columns));
	column->is_ignored = is_listed(name, ignored_columns, lengthof(ignored_columns)) ||
		type == ACLITEMARRAYOID || (type == OIDOID && !OidIsValid(column->referenced)) ||
		(type == PG_NODE_TREEOID && column->dependent == NULL);
}

static const Column *
columns_of(Relation rel)
{
	TupleDesc	desc = RelationGetDescr(rel);
	MemoryContext caller;
	Catalog    *catalog;
	ListCell   *lc;

	foreach(lc, catalogs)
		if (((Catalog *) lfirst(lc))->oid == RelationGetRelid(rel))
			return ((Catalog *) lfirst(lc))->columns;
	catalog = MemoryContextAllocZero(TopMemoryContext,
									 offsetof(Catalog, columns) + desc->natts * sizeof(Column));
	catalog->oid = RelationGetRelid(rel);
	for (int i = 0; i < desc->natts; i++)
		classify(&catalog->columns[i], catalog->oid, TupleDescAttr(desc, i));
	caller = MemoryContextSwitchTo(TopMemoryContext);
	catalogs = lappend(catalogs, catalog);
	MemoryContextSwitchTo(caller);
	return catalog->columns;
}

/* ---- expressions ---- */

static const char *
skip_quoted(const char *at)
{
	const char *end = strchr(at + 1, *at);

	return end != NULL ? end + 1 : at + strlen(at);
}

/* PostgreSQL prints unquoted type names in lower case, and keywords in upper case. */
static const char *
skip_type_name(const char *at)
{
	for (;;)
	{
		size_t		typmod = *at == '(' ? strspn(at + 1, "0123456789,") : 0;

		if (*at == '"')
			at = skip_quoted(at);
		else if (typmod > 0 && at[typmod + 1] == ')')
			at += typmod + 2;
		else if (at[0] == '[' && at[1] == ']')
			at += 2;
		else if (*at != '\0' && strchr("abcdefghijklmnopqrstuvwxyz0123456789_. ", *at) != NULL)
			at++;
		else
			return at;
	}
}

/*
 * Restoring a dump can move casts and parentheses, and new objects can copy such an expression
 * from old ones.  So neither counts.
 */
static uint64
hash_expression(uint64 hash, const char *sql)
{
	StringInfoData kept;

	initStringInfo(&kept);
	while (*sql != '\0')
	{
		const char *next = *sql == '\'' || *sql == '"' ? skip_quoted(sql) : sql + 1;

		if (sql[0] == ':' && sql[1] == ':')
			next = skip_type_name(sql + 2);
		else if (*sql != '(' && *sql != ')' && !scanner_isspace(*sql))
			appendBinaryStringInfo(&kept, sql, (int) (next - sql));
		sql = next;
	}
	return mgrepl_mix_bytes(hash, kept.data, kept.len);
}

static char *
deparse(const Dependent *column, Datum tree, Datum object, Oid relation)
{
	LOCAL_FCINFO(call, 2);
	Datum		sql;

	/* With a relation, pg_get_expr() takes time in proportion to the number of its columns. */
	if (strstr(TextDatumGetCString(tree), "{VAR ") == NULL)
		relation = InvalidOid;

	/* The result is null if the object is gone, which DirectFunctionCall does not allow. */
	InitFunctionCallInfoData(*call, NULL, column->deparse != NULL ? 1 : 2, InvalidOid, NULL, NULL);
	call->args[0] = (NullableDatum) {.value = column->deparse != NULL ? object : tree};
	call->args[1] = (NullableDatum) {.value = ObjectIdGetDatum(relation)};
	sql = column->deparse != NULL ? column->deparse(call) : pg_get_expr(call);
	return call->isnull ? "" : TextDatumGetCString(sql);
}

/* ---- values ---- */

static uint64
hash_reference(uint64 hash, Oid catalog, Oid oid)
{
	ObjectAddress object;

	/* The schema "public" and the bootstrap superuser can have other OIDs after a dump. */
	if (!OidIsValid(oid) || (oid < FirstGenbkiObjectId &&
							 catalog != NamespaceRelationId && catalog != AuthIdRelationId))
		return hash_combine64(hash, oid);
	ObjectAddressSet(object, catalog, oid);
	return mgrepl_mix_text(hash, getObjectIdentity(&object, true));
}

static uint64
hash_scalar(uint64 hash, const Column *column, Oid relation, Datum value, int len, bool by_value)
{
	struct varlena *bytes;

	if (OidIsValid(column->referenced))
		return hash_reference(hash, column->referenced, DatumGetObjectId(value));
	if (column->dependent != NULL)
		return mgrepl_mix_text(hash, get_attname(relation, DatumGetInt16(value), true));
	if (by_value)
		return hash_combine64(hash, (uint64) value);
	if (len == NAMEDATALEN)
		return mgrepl_mix_text(hash, NameStr(*DatumGetName(value)));
	if (len > 0)
		return mgrepl_mix_bytes(hash, DatumGetPointer(value), len);
	bytes = PG_DETOAST_DATUM_PACKED(value);
	return mgrepl_mix_bytes(hash, VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes));
}

static uint64
hash_elements(uint64 hash, const Column *column, Oid relation, ArrayType *array)
{
	uint64		sum = 0;
	int16		len;
	bool		by_value;
	char		align;
	Datum	   *values;
	bool	   *isnull;
	int			n;

	get_typlenbyvalalign(ARR_ELEMTYPE(array), &len, &by_value, &align);
	deconstruct_array(array, ARR_ELEMTYPE(array), len, by_value, align, &values, &isnull, &n);
	for (int i = 0; i < n; i++)
	{
		uint64		element;

		/* PostgreSQL uses options named pg_... for its own bookkeeping. */
		if (isnull[i] || (column->is_unordered && ARR_ELEMTYPE(array) == TEXTOID &&
						  strncmp(TextDatumGetCString(values[i]), "pg_", 3) == 0))
			continue;
		element = hash_scalar(0, column, relation, values[i], len, by_value);
		sum = column->is_unordered ? sum + element : hash_combine64(sum, element);
	}
	return hash_combine64(hash, sum);
}

uint64
mgrepl_hash_catalog_row(uint64 hash, Relation catalog, HeapTuple row, bool is_new)
{
	TupleDesc	desc = RelationGetDescr(catalog);
	const Column *columns = columns_of(catalog);
	Datum	   *values = palloc(desc->natts * sizeof(Datum));
	bool	   *isnull = palloc(desc->natts * sizeof(bool));

	heap_deform_tuple(row, desc, values, isnull);
	for (int i = 0; i < desc->natts; i++)
	{
		const Column *column = &columns[i];
		Form_pg_attribute attribute = TupleDescAttr(desc, i);
		Oid			relation = column->relation != InvalidAttrNumber ?
			DatumGetObjectId(values[column->relation - 1]) : InvalidOid;

		if (column->is_ignored)
			continue;

		/* A null counts as an empty array. */
		if (isnull[i])
			hash = hash_combine64(hash, 0);
		else if (attribute->atttypid == PG_NODE_TREEOID)
		{
			if (is_new || column->dependent->is_alterable)
				hash = hash_expression(hash,
									   deparse(column->dependent, values[i], values[0], relation));
		}
		else if (attribute->attlen == -1 && type_is_array(attribute->atttypid))
			hash = hash_elements(hash, column, relation, DatumGetArrayTypeP(values[i]));
		else
			hash = hash_scalar(hash, column, relation, values[i], attribute->attlen,
							   attribute->attbyval);
	}
	return hash;
}
