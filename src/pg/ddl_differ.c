/*
 * pg/ddl_differ.c - would another node compute the same?
 *
 * A statement runs on every node with the origin's users, settings and time, so
 * what depends on those is the same everywhere.  What may differ:
 *
 *	 - volatile functions, sequences, and what tells something of the server
 *	 - any function that a user has written, whatever it calls itself: only its
 *	   volatility is known, and that is a promise nobody checks.  Functions in C
 *	   that call themselves immutable are an extension's and are believed.
 *	 - the number of an object, which is another one on each node: a value of a
 *	   reg* type that becomes a number, or a text, where the object may be gone; a number or a text that becomes one; and what
 *	   hashes an enum or makes bytes of it (hashenum(), record_send())
 *	 - columns of the system, samples
 *	 - rows that are on one node only: unlogged, temporary and foreign tables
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
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_coerce.h"
#include "parser/parse_expr.h"
#include "parser/parse_relation.h"
#include "parser/parse_type.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/partcache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/compat.h"
#include "pg/ddl_plan.h"
#include "pg/value.h"

static bool may_differ_walker(Node *node, void *context);

/* ---- functions ---- */

/* Stable functions of PostgreSQL's own that tell the time or a user: both travel with the statement. */
static bool
tells_what_travels(Oid function)
{
	switch (function)
	{
		case F_NOW:
		case F_TRANSACTION_TIMESTAMP:
		case F_STATEMENT_TIMESTAMP:
		case F_CURRENT_USER:
		case F_SESSION_USER:
			return true;
		default:
			return false;
	}
}

/* Of objects or transactions: what it finds under them is each node's own (format_type(), obj_description(), age()). */
static bool
takes_numbers(Oid function)
{
	Oid		   *types;
	int			n;

	(void) get_func_signature(function, &types, &n);
	for (int i = 0; i < n; i++)
		if (types[i] == OIDOID || types[i] == OIDVECTOROID || types[i] == XIDOID)
			return true;
	return false;
}

static bool
function_may_differ(Oid function, void *context)
{
	char		volatility = func_volatile(function);
	char	   *name;

	if (mgrepl_differ_is_of_user(function) || volatility == PROVOLATILE_VOLATILE)
		return true;
	if (volatility == PROVOLATILE_IMMUTABLE || tells_what_travels(function))
		return false;
	if (function >= FirstNormalObjectId || get_func_nargs(function) == 0 || takes_numbers(function))
		return true;
	name = get_func_name(function);
	return name == NULL || strncmp(name, "pg_", 3) == 0 || strncmp(name, "has_", 4) == 0 ||
		strncmp(name, "current_", 8) == 0 ||	/* current_setting(), and current_schemas(), which knows of the session's temporary one */
		strstr(name, "_to_xml") != NULL;	/* of a table's rows, in the order in which they lie here */
}

/* ---- values ---- */

static bool
names_objects(Oid type)
{
	return OidIsValid(type) && mgrepl_codec_names_objects(mgrepl_codec_build(type));
}

/* Of an object that is gone nothing is left but its number. */
static bool
tells_names(List *args, Oid result)
{
	ListCell   *lc;

	foreach(lc, args)
		if (names_objects(exprType(lfirst(lc))))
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
shows_numbers(const FuncExpr *call)
{
	char	   *name = call->funcid < FirstNormalObjectId ? get_func_name(call->funcid) : NULL;
	ListCell   *lc;

	if (name == NULL || (strncmp(name, "hash", 4) != 0 && strstr(name, "_send") == NULL))
		return false;
	foreach(lc, call->args)
		if (!mgrepl_type_is_portable(exprType(lfirst(lc))))
			return true;
	return false;
}

static bool
shows_numbers_walker(Node *node, void *context)
{
	return node != NULL && ((IsA(node, FuncExpr) && shows_numbers((FuncExpr *) node)) ||
							expression_tree_walker(node, shows_numbers_walker, context));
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
			differs = may_differ_walker(stringToNode(TextDatumGetCString(expression)), NULL);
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

/* To read a value of this type checks the domains that are inside of it. */
static bool
parts_may_differ(Oid type)
{
	Oid			base = getBaseType(type);
	bool		differs = false;

	if (type < FirstNormalObjectId)
		return false;
	if (domain_may_differ(type))
		return true;
	if (OidIsValid(get_element_type(base)))
		return parts_may_differ(get_element_type(base));
	if (type_is_range(base))
		return parts_may_differ(get_range_subtype(base));
	if (type_is_multirange(base))
		return parts_may_differ(get_multirange_range(base));
	if (get_typtype(base) == TYPTYPE_COMPOSITE)
	{
		TupleDesc	parts = lookup_rowtype_tupdesc_copy(base, -1);

		for (int i = 0; i < parts->natts && !differs; i++)
			differs = !TupleDescAttr(parts, i)->attisdropped && parts_may_differ(TupleDescAttr(parts, i)->atttypid);
	}
	return differs;
}

/* ---- expressions ---- */

static bool
may_differ_walker(Node *node, void *context)
{
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_NextValueExpr:
		case T_TableSampleClause:
			return true;
		case T_SQLValueFunction:
			if (((SQLValueFunction *) node)->op == SVFOP_CURRENT_CATALOG || ((SQLValueFunction *) node)->op == SVFOP_CURRENT_SCHEMA)
				return true;
			break;
		case T_Var:
			if (((Var *) node)->varattno < 0)
				return true;
			break;
		case T_RelabelType:
			if (names_objects(exprType((Node *) ((RelabelType *) node)->arg)))
				return true;
			break;
		case T_CoerceViaIO:
			if (tells_names(list_make1(((CoerceViaIO *) node)->arg), ((CoerceViaIO *) node)->resulttype) || parts_may_differ(exprType(node)))
				return true;
			break;
		case T_FuncExpr:
			if (tells_names(((FuncExpr *) node)->args, ((FuncExpr *) node)->funcresulttype) || shows_numbers((FuncExpr *) node) ||
				parts_may_differ(exprType(node)))
				return true;
			break;
		case T_CoerceToDomain:
			if (domain_may_differ(((CoerceToDomain *) node)->resulttype))
				return true;
			break;
		default:
			break;
	}
	if (finds_objects(node) || check_functions_in_node(node, function_may_differ, context))
		return true;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, may_differ_walker, context, 0);
	return expression_tree_walker(node, may_differ_walker, context);
}

/* In a column of this type; the type's own constraints are looked at, too. */
static bool
value_may_differ(Node *expression, Oid type)
{
	return may_differ_walker(expression, NULL) ||
		(OidIsValid(type) && type != exprType(expression) && (names_objects(exprType(expression)) || names_objects(type)));
}

/* The expression as parsed, which may name columns of the table if there is one. */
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
	return expression;
}

/* ---- what ALTER TABLE computes for the rows that are there ---- */

bool
mgrepl_ddl_leads_to_rows(Relation rel)
{
	return rel->rd_rel->relkind == RELKIND_RELATION || rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE ||
		(rel->rd_rel->relkind == RELKIND_FOREIGN_TABLE && find_inheritance_children(RelationGetRelid(rel), NoLock) != NIL);
}

static bool
is_serial_type(const TypeName *type)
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

	if (is_serial_type(column->typeName))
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
	if (!has_default && may_differ_walker(get_typdefault(type), NULL))
		return true;
	return domain_may_differ(type);
}

bool
mgrepl_differ_new_attribute(Relation type, ColumnDef *attribute)
{
	Oid			domain = LookupTypeNameOid(NULL, attribute->typeName, true);
	Relation	catalog;
	ScanKeyData key;
	SysScanDesc scan;
	bool		has_tables;

	if (!OidIsValid(domain) || !may_differ_walker(get_typdefault(domain), NULL))
		return false;
	catalog = table_open(RelationRelationId, AccessShareLock);
	ScanKeyInit(&key, Anum_pg_class_reloftype, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(type->rd_rel->reltype));
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 1, &key);
	has_tables = HeapTupleIsValid(systable_getnext(scan));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return has_tables;
}

static bool
checks_may_differ(Relation rel)
{
	TupleConstr *constr = RelationGetDescr(rel)->constr;

	for (int i = 0; constr != NULL && i < constr->num_check; i++)
		if (may_differ_walker(stringToNode(constr->check[i].ccbin), NULL))
			return true;
	return false;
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

		differs |= may_differ_walker((Node *) RelationGetIndexExpressions(index), NULL) ||
			may_differ_walker((Node *) RelationGetIndexPredicate(index), NULL);
		index_close(index, AccessShareLock);
	}
	return differs;
}

/* Those of its children and partitions, too. */
static bool
looks_may_differ(Relation rel)
{
	bool		differs = checks_may_differ(rel) || indexes_may_differ(rel);
	ListCell   *lc;

	foreach(lc, differs ? NIL : find_inheritance_children(RelationGetRelid(rel), NoLock))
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
	if (may_differ_walker(expression, NULL))
		return true;
	expression = coerce_to_target_type(NULL, expression, exprType(expression), type, -1,
									   COERCION_ASSIGNMENT, COERCE_IMPLICIT_CAST, -1);
	return (expression != NULL && may_differ_walker(expression, NULL)) || domain_may_differ(type) ||
		looks_may_differ(rel);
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

static bool
is_temporary(Oid function, void *context)
{
	return isAnyTempNamespace(get_func_namespace(function));
}

static bool
names_temporary(const Const *value)
{
	if (value->constisnull)
		return false;
	if (value->consttype == REGCLASSOID)
		return isAnyTempNamespace(get_rel_namespace(DatumGetObjectId(value->constvalue)));
	return value->consttype == REGTYPEOID && mgrepl_ddl_is_temporary_type(DatumGetObjectId(value->constvalue));
}

static bool
uses_temporary_walker(Node *node, void *context)
{
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_Const:
			if (names_temporary((Const *) node))
				return true;
			/* fall through */
		case T_CoerceToDomain:
		case T_CoerceViaIO:
		case T_RelabelType:
		case T_RowExpr:
			if (mgrepl_ddl_is_temporary_type(exprType(node)))
				return true;
			break;
		default:
			break;
	}
	return check_functions_in_node(node, is_temporary, context) || expression_tree_walker(node, uses_temporary_walker, context);
}

bool
mgrepl_differ_uses_temporary(const char *sql, Relation rel, Node *raw)
{
	return raw != NULL && uses_temporary_walker(analyze(sql, rel, raw, EXPR_KIND_ALTER_COL_TRANSFORM), NULL);
}

/* ---- partition bounds ---- */

static bool
bounds_may_differ(const char *sql, List *raw)
{
	ListCell   *lc;

	foreach(lc, raw)
	{
		Node	   *bound = lfirst(lc);

		/* MINVALUE and MAXVALUE look like columns, and were taken for what they are if it is analyzed. */
		if (IsA(bound, ColumnRef) || IsA(bound, PartitionRangeDatum))
			continue;
		if (may_differ_walker(analyze(sql, NULL, bound, EXPR_KIND_PARTITION_BOUND), NULL))
			return true;
	}
	return false;
}

bool
mgrepl_differ_bound(const char *sql, PartitionBoundSpec *bound)
{
	return bound != NULL && !bound->is_default &&
		(bounds_may_differ(sql, bound->listdatums) || bounds_may_differ(sql, bound->lowerdatums) ||
		 bounds_may_differ(sql, bound->upperdatums));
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
				 errdetail("PostgreSQL finds the partition by numbers that are other ones on each node."),
				 errhint("Partition it by LIST, or by another column.")));
	relation_close(rel, NoLock);
}

void
mgrepl_differ_require_partitions(Node *parsetree)
{
	CreateSchemaStmt *schema = (CreateSchemaStmt *) parsetree;
	Oid			namespace;
	ListCell   *lc;

	CommandCounterIncrement();
	if (IsA(parsetree, CreateStmt))
	{
		if (((CreateStmt *) parsetree)->partspec != NULL)
			require_place(RangeVarGetRelid(((CreateStmt *) parsetree)->relation, NoLock, false));
		return;
	}
	namespace = get_namespace_oid(schema->schemaname != NULL ? schema->schemaname : get_rolespec_name(schema->authrole), false);
	foreach(lc, schema->schemaElts)
		if (IsA(lfirst(lc), CreateStmt) && lfirst_node(CreateStmt, lc)->partspec != NULL)
			require_place(get_relname_relid(lfirst_node(CreateStmt, lc)->relation->relname, namespace));
}

Oid
mgrepl_differ_type_without_place(Oid table)
{
	Relation	rel = relation_open(table, AccessShareLock);
	Oid			type = type_without_place(rel);

	relation_close(rel, NoLock);
	return type;
}

/* One that was there when the cluster was made: its labels have the same numbers everywhere, and new ones have not. */
void
mgrepl_differ_require_label(List *relids)
{
	ListCell   *lc;

	foreach(lc, relids)
	{
		Relation	rel = relation_open(lfirst_oid(lc), AccessShareLock);

		if (OidIsValid(type_without_place(rel)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("an enum by which table \"%s\" is partitioned by hash cannot get a new label", RelationGetRelationName(rel)),
					 errdetail("PostgreSQL finds the partition by the label's number, which is another one on each node."),
					 errhint("Partition the table by LIST.")));
		relation_close(rel, NoLock);
	}
}
