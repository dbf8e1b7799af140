/*
 * pg/catalog/ddl_differ.c - would another node compute the same?
 *
 * A statement runs on every node with the origin's users, settings and time, so
 * what depends on those is the same everywhere.  An expression is judged as PostgreSQL
 * evaluates it: with the cast to the type of its column or partition key.  It gives
 * the same on every node if it consists of:
 *
 *	 - the kinds of nodes that may_differ_walker() lists
 *	 - PostgreSQL's own immutable functions but sends_own_bytes() and compares_bytes(), and the stable ones that is_steady() lists.
 *	   Of another function only its volatility is known, and nothing checks that promise.
 *
 * The number of an object is another one on each node.  So these differ all the same: a value
 * of a reg* type that becomes a number, or a text, where the object may be gone; a number or a
 * text that becomes one; and what hashes an enum or makes bytes of it (hashenum(), record_send()).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_coerce.h"
#include "parser/parse_expr.h"
#include "parser/parse_relation.h"
#include "parser/parse_type.h"
#include "storage/lmgr.h"
#include "tsearch/ts_cache.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/partcache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/catalog/ddl_differ.h"
#include "pg/catalog/ddl_local.h"
#include "pg/util/compat.h"
#include "pg/writeset/value.h"

/*
 * An extension's function in C that calls itself immutable can still look at its session
 * (isn_weak()) or at a library of its machine.  Values that it computes for rows travel.  In a
 * constraint or an index it is believed: every change of a column's type would send the table.
 */
typedef enum Use
{
	USE_COMPUTES = 0,
	USE_CHECKS
} Use;

static bool may_differ_walker(Node *node, void *use);

static bool
may_differ(Node *expression, Use use)
{
	return may_differ_walker(expression, &use);
}

/* ---- functions ---- */

/*
 * The setting travels, and PostgreSQL has put the schema into it.  But a temporary configuration does not
 * travel, and a session keeps the one that it has found also when the schema gets another name.
 */
static bool
text_search_is_steady(void)
{
	ObjectAddress config = {TSConfigRelationId, getTSCurrentConfig(false), 0};

	return config.objectId < FirstNormalObjectId ||
		(!isAnyTempNamespace(mgrepl_ddl_schema_of(&config)) &&
		 strcmp(getObjectIdentity(&config, false), GetConfigOption("default_text_search_config", false, false)) == 0);
}

/* Stable functions of PostgreSQL's own that read only what travels with a statement: the time, users, settings and definitions. */
static bool
is_steady(Oid function)
{
	static const char *const families[] = {"date", "time", "interval_", "json", "array_to_"};
	static const char *const names[] = {
		"now", "transaction_timestamp", "statement_timestamp", "current_user", "session_user",
		"age", "extract", "make_timestamptz", "overlaps", "to_char", "to_date", "to_number", "to_timestamp",
		"anytextcat", "textanycat", "concat", "concat_ws", "format", "quote_literal", "quote_nullable",
		"convert", "convert_from", "convert_to", "length", "money", "numeric", "xml", "row_to_json", "to_json", "to_jsonb",
		"to_tsvector", "to_tsquery", "plainto_tsquery", "enum_first", "enum_last", "enum_range",
		"array_in", "array_out", "cash_in", "cash_out", "domain_in", "enum_in", "enum_out", "multirange_in", "multirange_out",
		"range_in", "range_out", "record_in", "record_out", "xml_in",
	};
	char	   *name = get_func_name(function);

	if (name == NULL || function == F_AGE_XID)
		return false;

	if (strstr(name, "to_ts") != NULL && !text_search_is_steady())
		return false;
	for (int i = 0; i < lengthof(families); i++)
		if (strncmp(name, families[i], strlen(families[i])) == 0)
			return true;
	for (int i = 0; i < lengthof(names); i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return false;
}

/*
 * A type's send function calls itself immutable.  But one that sends a text converts it to the
 * client's encoding, and one that sends a float shows the sign of NaN.  Neither travels.
 */
static bool
sends_own_bytes(Oid function)
{
	return function == F_FLOAT4SEND || function == F_FLOAT8SEND || function == F_JSON_SEND || function == F_JSONB_SEND ||
		function == F_JSONPATH_SEND || function == F_TSVECTORSEND || function == F_TSQUERYSEND || function == F_UNKNOWNSEND;
}

/* *= and its kin.  Equal values can have other bytes on other nodes: an array's bitmap of nulls does not travel. */
static bool
compares_bytes(Oid function)
{
	return function == F_RECORD_IMAGE_EQ || function == F_RECORD_IMAGE_NE || function == F_RECORD_IMAGE_LT || function == F_RECORD_IMAGE_GT ||
		function == F_RECORD_IMAGE_LE || function == F_RECORD_IMAGE_GE || function == F_BTRECORDIMAGECMP;
}

static bool
function_may_differ(Oid function, void *use)
{
	char		volatility = func_volatile(function);

	if (function >= FirstNormalObjectId)
		return *(Use *) use == USE_COMPUTES || volatility != PROVOLATILE_IMMUTABLE || mgrepl_differ_is_of_user(function);
	if (sends_own_bytes(function) || compares_bytes(function))
		return true;
	return volatility != PROVOLATILE_IMMUTABLE && (volatility != PROVOLATILE_STABLE || !is_steady(function));
}

static bool
has_type_of_user(Node *node, void *context)
{
	return node != NULL && ((!IsA(node, List) && exprType(node) >= FirstNormalObjectId) ||
							expression_tree_walker(node, has_type_of_user, context));
}

/* to_json() and its kin look for a cast to json of each type that is not PostgreSQL's own, and call it. */
static bool
may_call_cast(const FuncExpr *call)
{
	return (call->funcresulttype == JSONOID || call->funcresulttype == JSONBOID) &&
		func_volatile(call->funcid) == PROVOLATILE_STABLE && has_type_of_user((Node *) call->args, NULL);
}

/* These functions are written in SQL, and say $1::text.  That calls a cast, which can be a user's for any type. */
static bool
cast_to_text_may_differ(Oid function, List *args, void *use)
{
	ListCell   *lc;

	if (function != F_ANYTEXTCAT && function != F_TEXTANYCAT && function != F_QUOTE_LITERAL_ANYELEMENT && function != F_QUOTE_NULLABLE_ANYELEMENT)
		return false;
	foreach(lc, args)
	{
		Oid			cast;

		if (find_coercion_pathway(TEXTOID, exprType(lfirst(lc)), COERCION_EXPLICIT, &cast) == COERCION_PATH_FUNC && function_may_differ(cast, use))
			return true;
	}
	return false;
}

/* ---- values ---- */

static bool
names_objects(Oid type)
{
	return OidIsValid(type) && mgrepl_codec_names_objects(mgrepl_codec_build(type));
}

static bool
holds_names(Node *node, void *context)
{
	return node != NULL && ((!IsA(node, List) && names_objects(exprType(node))) || expression_tree_walker(node, holds_names, context));
}

/* The type of an anonymous row does not tell what is in it. */
static bool
value_names_objects(Node *value)
{
	Oid			type = exprType(value);

	return type == RECORDOID || type == RECORDARRAYOID ? holds_names(value, NULL) : names_objects(type);
}

/* Of an object that is gone nothing is left but its number. */
static bool
tells_names(List *args, Oid result)
{
	ListCell   *lc;

	foreach(lc, args)
		if (value_names_objects(lfirst(lc)))
			return result != BOOLOID && !names_objects(result);
	return false;
}

/* From a number, which means another object on each node; or from a text, which can name a temporary one. */
static bool
finds_objects(Node *node)
{
	return (IsA(node, RelabelType) || IsA(node, CoerceViaIO) || IsA(node, FuncExpr)) && names_objects(exprType(node));
}

/* An enum's label has a number, too, and an array or a row that of its type. */
static bool
call_shows_numbers(const FuncExpr *call)
{
	char	   *name = call->funcid < FirstNormalObjectId ? get_func_name(call->funcid) : NULL;
	ListCell   *lc;

	if (name == NULL)
		return false;
	if (call->funcid == F_FLOAT4SEND || call->funcid == F_FLOAT8SEND)
		return true;			/* the sign of NaN does not travel */
	if ((call->funcformat == COERCE_EXPLICIT_CAST || call->funcformat == COERCE_IMPLICIT_CAST) &&
		names_objects(exprType(linitial(call->args))) != names_objects(call->funcresulttype))
		return true;
	if (strncmp(name, "hash", 4) != 0 && strstr(name, "send") == NULL)
		return false;
	foreach(lc, call->args)
		if (!mgrepl_type_is_portable(exprType(lfirst(lc))))
			return true;
	return false;
}

/* Nothing tells what a user's function does with a name.  An oid that it gives may be the object's; other numbers seldom are, and must travel. */
static bool
user_may_show_numbers(Oid function, List *args, Oid result)
{
	Oid			base;

	if (function < FirstNormalObjectId)
		return false;
	base = getBaseType(result);
	if (OidIsValid(get_element_type(base)))
		base = getBaseType(get_element_type(base));
	return base == OIDOID && tells_names(args, result);
}

/* It makes a number of a name, or a name of a number, or puts names in the order of their numbers. */
static bool
shows_numbers(Node *node)
{
	switch (nodeTag(node))
	{
		case T_FuncExpr:
			return call_shows_numbers((FuncExpr *) node) ||
				user_may_show_numbers(((FuncExpr *) node)->funcid, ((FuncExpr *) node)->args, exprType(node));
		case T_RelabelType:
			return names_objects(exprType((Node *) ((RelabelType *) node)->arg)) != names_objects(exprType(node));
		case T_CoerceToDomain:	/* stands in the place of RelabelType */
			return names_objects(exprType((Node *) ((CoerceToDomain *) node)->arg)) != names_objects(exprType(node));
		case T_OpExpr:
			if (((OpExpr *) node)->opno >= FirstNormalObjectId)
				return user_may_show_numbers(get_opcode(((OpExpr *) node)->opno), ((OpExpr *) node)->args, exprType(node));
			return names_objects(exprType(linitial(((OpExpr *) node)->args)));
		case T_MinMaxExpr:
			return names_objects(exprType(node));
		default:
			return false;
	}
}

static bool
shows_numbers_walker(Node *node, void *context)
{
	return node != NULL && (shows_numbers(node) || expression_tree_walker(node, shows_numbers_walker, context));
}

bool
mgrepl_differ_shows_numbers(Node *expression)
{
	return shows_numbers_walker(expression, NULL);
}

static bool
domain_may_differ(Oid type)
{
	Relation	catalog;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		differs = false;

	if (get_typtype(type) != TYPTYPE_DOMAIN)
		return false;
	catalog = table_open(ConstraintRelationId, AccessShareLock);
	ScanKeyInit(&key, Anum_pg_constraint_contypid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(type));
	scan = systable_beginscan(catalog, ConstraintTypidIndexId, true, NULL, 1, &key);
	while (!differs && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool		isnull;
		Datum		expression = heap_getattr(tuple, Anum_pg_constraint_conbin, RelationGetDescr(catalog), &isnull);

		if (!isnull)
			differs = may_differ(stringToNode(TextDatumGetCString(expression)), USE_CHECKS);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	if (!differs)
	{
		tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));
		if (HeapTupleIsValid(tuple))
		{
			Oid			base = ((Form_pg_type) GETSTRUCT(tuple))->typbasetype;

			ReleaseSysCache(tuple);
			differs = domain_may_differ(base);
		}
	}
	return differs;
}

/* To read a value of this type checks the domains that are inside of it, and calls the input functions of extensions. */
static bool
parts_may_differ(Oid type, Use use)
{
	Oid			base = getBaseType(type);
	bool		differs = false;

	if (type < FirstNormalObjectId)
		return false;
	if (domain_may_differ(type))
		return true;
	if (OidIsValid(get_element_type(base)))
		return parts_may_differ(get_element_type(base), use);
	if (type_is_range(base))
		return parts_may_differ(get_range_subtype(base), use);
	if (type_is_multirange(base))
		return parts_may_differ(get_multirange_range(base), use);
	if (get_typtype(base) == TYPTYPE_BASE)
		return base >= FirstNormalObjectId && use == USE_COMPUTES;
	if (get_typtype(base) == TYPTYPE_COMPOSITE)
	{
		TupleDesc	parts = lookup_rowtype_tupdesc_copy(base, -1);

		for (int i = 0; i < parts->natts && !differs; i++)
			differs = !TupleDescAttr(parts, i)->attisdropped && parts_may_differ(TupleDescAttr(parts, i)->atttypid, use);
	}
	return differs;
}

/* ---- expressions ---- */

static bool
may_differ_walker(Node *node, void *use)
{
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_SQLValueFunction:
			return ((SQLValueFunction *) node)->op == SVFOP_CURRENT_CATALOG || ((SQLValueFunction *) node)->op == SVFOP_CURRENT_SCHEMA;
		case T_Var:
			return ((Var *) node)->varattno < 0;
		case T_CoerceViaIO:
			if (tells_names(list_make1(((CoerceViaIO *) node)->arg), exprType(node)) || parts_may_differ(exprType(node), *(Use *) use))
				return true;
			break;
		case T_FuncExpr:
			if (tells_names(((FuncExpr *) node)->args, exprType(node)) || may_call_cast((FuncExpr *) node) ||
				cast_to_text_may_differ(((FuncExpr *) node)->funcid, ((FuncExpr *) node)->args, use) || parts_may_differ(exprType(node), *(Use *) use))
				return true;
			break;
		case T_OpExpr:
			if (tells_names(((OpExpr *) node)->args, exprType(node)) ||
				cast_to_text_may_differ(get_opcode(((OpExpr *) node)->opno), ((OpExpr *) node)->args, use))
				return true;
			break;
		case T_CoerceToDomain:
			if (domain_may_differ(exprType(node)))
				return true;
			break;
		case T_ArrayCoerceExpr:
		case T_ArrayExpr:
		case T_BoolExpr:
		case T_BooleanTest:
		case T_CaseExpr:
		case T_CaseTestExpr:
		case T_CoalesceExpr:
		case T_CoerceToDomainValue:
		case T_CollateExpr:
		case T_Const:
		case T_ConvertRowtypeExpr:
		case T_DistinctExpr:
		case T_FieldSelect:
		case T_List:
		case T_MinMaxExpr:
		case T_NamedArgExpr:
		case T_NullIfExpr:
		case T_NullTest:
		case T_RelabelType:
		case T_RowCompareExpr:
		case T_RowExpr:
		case T_ScalarArrayOpExpr:
		case T_SubscriptingRef:
			break;
		default:
			return true;
	}
	return shows_numbers(node) || finds_objects(node) || check_functions_in_node(node, function_may_differ, use) ||
		expression_tree_walker(node, may_differ_walker, use);
}

static void
require_permanent(Oid class, Oid number)
{
	ObjectAddress object;

	ObjectAddressSet(object, class, number);
	mgrepl_ddl_require_permanent(&object);
}

static bool
require_permanent_function(Oid function, void *context)
{
	require_permanent(ProcedureRelationId, function);
	return false;
}

/* A bound or USING leaves no dependency behind, nor does a default that the same statement drops. */
static bool
require_permanent_walker(Node *node, void *context)
{
	ListCell   *lc;

	if (node == NULL)
		return false;
	if (!IsA(node, List))
	{
		require_permanent(TypeRelationId, exprType(node));
		require_permanent(CollationRelationId, exprCollation(node));
	}
	if (IsA(node, OpExpr))
		require_permanent(OperatorRelationId, ((OpExpr *) node)->opno);
	else if (IsA(node, ScalarArrayOpExpr))
		require_permanent(OperatorRelationId, ((ScalarArrayOpExpr *) node)->opno);
	foreach(lc, IsA(node, RowCompareExpr) ? ((RowCompareExpr *) node)->opnos : NIL)
		require_permanent(OperatorRelationId, lfirst_oid(lc));
	return check_functions_in_node(node, require_permanent_function, context) || expression_tree_walker(node, require_permanent_walker, context);
}

/*
 * With the cast that makes a value of this type of it.  A bare literal is read by the type's input function, as all
 * constants are (pg/ddl/constants.c).  Without a type or a cast the statement will fail.
 */
static bool
value_may_differ(Node *expression, Oid type)
{
	if (OidIsValid(type) && exprType(expression) != UNKNOWNOID)
		expression = coerce_to_target_type(NULL, expression, exprType(expression), type, -1, COERCION_ASSIGNMENT, COERCE_IMPLICIT_CAST, -1);
	return may_differ(expression, USE_COMPUTES);
}

/* The expression as parsed, which may name columns of the table if there is one.  ERROR if it names a temporary object. */
static Node *
analyze(const char *sql, Relation rel, Node *raw, ParseExprKind kind)
{
	ParseState *pstate = make_parsestate(NULL);
	Node	   *expression;

	pstate->p_sourcetext = sql; /* an error points to its place */
	if (rel != NULL)
		addNSItemToQuery(pstate, addRangeTableEntryForRelation(pstate, rel, AccessShareLock, NULL, false, true),
						 false, true, true);
	expression = transformExpr(pstate, copyObject(raw), kind);
	free_parsestate(pstate);
	(void) require_permanent_walker(expression, NULL);
	return expression;
}

/* ---- what ALTER TABLE computes for the rows that are there ---- */

bool
mgrepl_ddl_leads_to_rows(Relation rel)
{
	return rel->rd_rel->relkind == RELKIND_RELATION || rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE ||
		(rel->rd_rel->relkind == RELKIND_FOREIGN_TABLE && find_inheritance_children(RelationGetRelid(rel), NoLock) != NIL);
}

bool
mgrepl_ddl_is_serial_type(const TypeName *type)
{
	static const char *const serials[] = {"smallserial", "serial2", "serial", "serial4", "bigserial", "serial8"};

	if (type == NULL || list_length(type->names) != 1 || OidIsValid(type->typeOid))
		return false;
	for (int i = 0; i < lengthof(serials); i++)
		if (strcmp(strVal(linitial(type->names)), serials[i]) == 0)
			return true;
	return false;
}

typedef struct Altered
{
	Oid			table;
	const AlterTableStmt *stmt;
} Altered;

/* Will a column of this name be another one, or have another type, when the expression is computed? */
static bool
makes_column(const AlterTableStmt *stmt, const char *name)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		if (cmd->subtype == AT_AddColumn && strcmp(castNode(ColumnDef, cmd->def)->colname, name) == 0)
			return true;
		if (cmd->subtype == AT_AlterColumnType && strcmp(cmd->name, name) == 0)
			return true;
	}
	return false;
}

/* Then it cannot be analyzed yet.  One that is not there is made by the statement, or by nobody. */
static bool
names_new_column(Node *raw, void *context)
{
	const Altered *altered = context;
	Node	   *last = raw != NULL && IsA(raw, ColumnRef) ? llast(((ColumnRef *) raw)->fields) : NULL;

	if (last != NULL && IsA(last, String))
		return get_attnum(altered->table, strVal(last)) == InvalidAttrNumber || makes_column(altered->stmt, strVal(last));
	return raw_expression_tree_walker(raw, names_new_column, context);
}

bool
mgrepl_differ_new_column(const char *sql, Relation rel, const AlterTableStmt *stmt, ColumnDef *column)
{
	Altered		altered = {RelationGetRelid(rel), stmt};
	ListCell   *lc;
	bool		has_default = false;
	Oid			type;

	if (mgrepl_ddl_is_serial_type(column->typeName))
		return true;
	type = column->typeName != NULL ? LookupTypeNameOid(NULL, column->typeName, true) : InvalidOid;
	foreach(lc, column->constraints)
	{
		Constraint *constraint = lfirst_node(Constraint, lc);

		switch (constraint->contype)
		{
			case CONSTR_IDENTITY:
				return true;
			case CONSTR_DEFAULT:
				has_default = true;
				if (value_may_differ(analyze(sql, NULL, constraint->raw_expr, EXPR_KIND_COLUMN_DEFAULT), type))
					return true;
				break;
			case CONSTR_GENERATED:
				has_default = true;
				if (names_new_column(constraint->raw_expr, &altered) ||
					value_may_differ(analyze(sql, rel, constraint->raw_expr, EXPR_KIND_GENERATED_COLUMN), type))
					return true;
				break;
			default:
				break;
		}
	}
	if (!OidIsValid(type))
		return false;
	if (!has_default && may_differ(get_typdefault(type), USE_COMPUTES))
		return true;
	return domain_may_differ(type);
}

static List *
typed_tables(Relation type)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	List	   *tables = NIL;

	ScanKeyInit(&key, Anum_pg_class_reloftype, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(type->rd_rel->reltype));
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		tables = lappend_oid(tables, ((Form_pg_class) GETSTRUCT(tuple))->oid);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return tables;
}

bool
mgrepl_differ_new_attribute(Relation type, ColumnDef *attribute)
{
	Oid			domain = LookupTypeNameOid(NULL, attribute->typeName, true);

	return OidIsValid(domain) && (may_differ(get_typdefault(domain), USE_COMPUTES) || domain_may_differ(domain)) && typed_tables(type) != NIL;
}

static bool
checks_may_differ(Relation rel)
{
	TupleConstr *constr = RelationGetDescr(rel)->constr;

	for (int i = 0; constr != NULL && i < constr->num_check; i++)
		if (may_differ(stringToNode(constr->check[i].ccbin), USE_CHECKS))
			return true;
	return false;
}

bool
mgrepl_differ_validation(Oid constraint)
{
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	Datum		expression;
	bool		isnull;

	if (!HeapTupleIsValid(tuple) || !((Form_pg_constraint) GETSTRUCT(tuple))->convalidated)
		return false;
	expression = SysCacheGetAttr(CONSTROID, tuple, Anum_pg_constraint_conbin, &isnull);
	return !isnull && may_differ(stringToNode(TextDatumGetCString(expression)), USE_CHECKS);
}

/* Indexes are built anew for the rows as they are then. */
static bool
indexes_may_differ(Relation rel)
{
	bool		differs = false;
	ListCell   *lc;

	foreach(lc, RelationGetIndexList(rel))
	{
		Relation	index = index_open(lfirst_oid(lc), AccessShareLock);

		differs |= may_differ((Node *) RelationGetIndexExpressions(index), USE_CHECKS) ||
			may_differ((Node *) RelationGetIndexPredicate(index), USE_CHECKS);
		index_close(index, AccessShareLock);
	}
	return differs;
}

/* Those of its children and partitions, too; of a composite type, those of its tables. */
static bool
looks_may_differ(Relation rel)
{
	bool		differs = checks_may_differ(rel) || indexes_may_differ(rel);
	ListCell   *lc;

	foreach(lc, differs ? NIL :
			rel->rd_rel->relkind == RELKIND_COMPOSITE_TYPE ? typed_tables(rel) : find_inheritance_children(RelationGetRelid(rel), NoLock))
	{
		Relation	child = relation_open(lfirst_oid(lc), AccessShareLock);

		differs |= looks_may_differ(child);
		relation_close(child, AccessShareLock);
	}
	return differs;
}

bool
mgrepl_differ_new_type(const char *sql, Relation rel, const char *name, ColumnDef *column)
{
	AttrNumber	attnum = get_attnum(RelationGetRelid(rel), name);
	Oid			type = LookupTypeNameOid(NULL, column->typeName, true);
	Node	   *expression;

	if (attnum <= 0 || !OidIsValid(type))
		return false;			/* it will fail */
	if (column->raw_default != NULL)
		expression = analyze(sql, rel, column->raw_default, EXPR_KIND_ALTER_COL_TRANSFORM);
	else
	{
		Form_pg_attribute att = TupleDescAttr(RelationGetDescr(rel), attnum - 1);

		expression = (Node *) makeVar(1, attnum, att->atttypid, att->atttypmod, att->attcollation, 0);
	}
	return value_may_differ(expression, type) || domain_may_differ(type) || looks_may_differ(rel);
}

bool
mgrepl_differ_new_expression(const char *sql, Relation rel, const AlterTableStmt *stmt, const char *name, Node *raw)
{
	Altered		altered = {RelationGetRelid(rel), stmt};
	AttrNumber	attnum = get_attnum(RelationGetRelid(rel), name);
	Form_pg_attribute att;

	if (attnum <= 0)
		return false;			/* it will fail */
	att = TupleDescAttr(RelationGetDescr(rel), attnum - 1);
	return att->attgenerated && MgColumnIsStored(att) &&
		(names_new_column(raw, &altered) || value_may_differ(analyze(sql, rel, raw, EXPR_KIND_GENERATED_COLUMN), att->atttypid) ||
		 domain_may_differ(att->atttypid) || looks_may_differ(rel));
}

/* ---- partition bounds ---- */

/* Every value of a list is for the one column of its key.  A domain's constraints do not change a value. */
static bool
bounds_may_differ(const char *sql, List *raw, PartitionKey key)
{
	ListCell   *lc;

	foreach(lc, raw)
	{
		Node	   *bound = lfirst(lc);
		int			column = key != NULL && key->strategy == PARTITION_STRATEGY_LIST ? 0 : foreach_current_index(lc);

		/* MINVALUE and MAXVALUE look like columns, and were taken for what they are if it is analyzed. */
		if (IsA(bound, ColumnRef) || IsA(bound, PartitionRangeDatum))
			continue;
		bound = analyze(sql, NULL, bound, EXPR_KIND_PARTITION_BOUND);

		/* CREATE SCHEMA makes the parent, too: the cast is not known yet. */
		if (key == NULL && (exprType(bound) >= FirstNormalObjectId || names_objects(exprType(bound))))
			return true;
		if (value_may_differ(bound, key != NULL && column < key->partnatts ? getBaseType(key->parttypid[column]) : InvalidOid))
			return true;
	}
	return false;
}

bool
mgrepl_differ_bound(const char *sql, RangeVar *parent, PartitionBoundSpec *bound)
{
	Oid			relid = RangeVarGetRelid(parent, NoLock, true);
	Relation	rel = OidIsValid(relid) ? try_relation_open(relid, AccessShareLock) : NULL;
	PartitionKey key = rel != NULL ? RelationGetPartitionKey(rel) : NULL;
	bool		differs;

	differs = bound != NULL && !bound->is_default &&
		(bounds_may_differ(sql, bound->listdatums, key) || bounds_may_differ(sql, bound->lowerdatums, key) ||
		 bounds_may_differ(sql, bound->upperdatums, key));
	if (rel != NULL)
		relation_close(rel, AccessShareLock);
	return differs;
}

/* ---- partition keys ---- */

/*
 * PostgreSQL hashes an enum's label, and hashes and orders the names of objects, by their
 * numbers, which each node gives.  A row travels to the partition that it has at its
 * origin; another node would look for it in another one, and not find it.
 */
static Oid
type_without_place(Relation rel)
{
	PartitionKey key = RelationGetPartitionKey(rel);	/* NULL: it is not partitioned */

	if (key != NULL && mgrepl_differ_shows_numbers((Node *) key->partexprs))
		return exprType(linitial(key->partexprs));
	for (int i = 0; key != NULL && i < key->partnatts; i++)
		if (key->strategy == PARTITION_STRATEGY_HASH ? !mgrepl_type_is_portable(key->parttypid[i]) :
			key->strategy == PARTITION_STRATEGY_RANGE && mgrepl_codec_names_objects(mgrepl_codec_build(key->parttypid[i])))
			return key->parttypid[i];
	return InvalidOid;
}

static void
require_place(Oid table)
{
	Relation	rel = relation_open(table, AccessShareLock);
	Oid			type;

	type = type_without_place(rel);
	if (OidIsValid(type))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a table that is partitioned by %s of type %s cannot be replicated",
						RelationGetPartitionKey(rel)->strategy == PARTITION_STRATEGY_HASH ? "hash" :
						RelationGetPartitionKey(rel)->strategy == PARTITION_STRATEGY_RANGE ? "range" : "list", format_type_be(type)),
				 errdetail("Partition routing would depend on OIDs, which differ between nodes."),
				 errhint("Use list partitioning, or a different partition key.")));
	relation_close(rel, NoLock);
}

/* Not by its name: a temporary table or a catalog can hide a new table. */
void
mgrepl_differ_require_partitions(const List *made)
{
	ListCell   *lc;

	CommandCounterIncrement();
	foreach(lc, made)
	{
		const ObjectAddress *object = lfirst(lc);

		if (object->classId == RelationRelationId && get_rel_relkind(object->objectId) == RELKIND_PARTITIONED_TABLE &&
			get_rel_persistence(object->objectId) != RELPERSISTENCE_TEMP)
			require_place(object->objectId);
	}
}

Oid
mgrepl_differ_type_without_place(Oid table)
{
	Relation	rel = relation_open(table, AccessShareLock);
	Oid			type = type_without_place(rel);

	relation_close(rel, NoLock);
	return type;
}

List *
mgrepl_differ_with_places(List *relids)
{
	List	   *placed = NIL;
	ListCell   *lc;

	foreach(lc, relids)
	{
		Relation	rel = get_rel_relkind(lfirst_oid(lc)) == RELKIND_PARTITIONED_TABLE ? try_relation_open(lfirst_oid(lc), AccessShareLock) : NULL;

		if (rel == NULL)
			continue;
		if (!OidIsValid(type_without_place(rel)))
			placed = lappend_oid(placed, lfirst_oid(lc));
		relation_close(rel, AccessShareLock);
	}
	return placed;
}

void
mgrepl_differ_require_places(List *relids)
{
	ListCell   *lc;

	if (relids != NIL)
		CommandCounterIncrement();
	foreach(lc, relids)
		if (get_rel_relkind(lfirst_oid(lc)) == RELKIND_PARTITIONED_TABLE)	/* else the statement has dropped it */
			require_place(lfirst_oid(lc));
}

/* One that was there when the cluster was made: its labels have the same numbers everywhere, and new ones have not. */
void
mgrepl_differ_require_label(List *relids)
{
	ListCell   *lc;

	foreach(lc, relids)
	{
		Relation	rel;

		if (get_rel_relkind(lfirst_oid(lc)) != RELKIND_PARTITIONED_TABLE)
			continue;
		rel = relation_open(lfirst_oid(lc), AccessShareLock);
		if (OidIsValid(type_without_place(rel)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot add a label to an enum type by which table \"%s\" is partitioned by hash", RelationGetRelationName(rel)),
					 errdetail("Partition routing would depend on the OID of the label, which differs between nodes."),
					 errhint("Use list partitioning for the table.")));
		relation_close(rel, AccessShareLock);
	}
}
