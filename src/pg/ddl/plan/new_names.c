/*
 * pg/ddl/plan/new_names.c - see new_names.h.
 *
 * This follows PostgreSQL's ChooseIndexName() and generateSerialExtraStmts() for plain columns and
 * for names that are still free.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "commands/defrem.h"
#include "utils/lsyscache.h"

#include "pg/ddl/plan/new_names.h"
#include "pg/ddl/plan/plan_int.h"

/* A plan with this many keys gets no more, so that a prediction never makes it take a schema. */
#define KEYS_MAX	100

/* The table that gets the new objects */
typedef struct Target
{
	DdlPlan    *plan;
	Oid			namespace;
	const char *table;
} Target;

static void
take_name(const Target *target, const char *name)
{
	const char *schema = get_namespace_name(target->namespace);

	if (schema != NULL && target->plan->n_keys < KEYS_MAX &&
		!OidIsValid(get_relname_relid(name, target->namespace)))
		mgrepl_ddl_add_name(target->plan, schema, name, MG_KEY_UPDATE);
}

/* "columns" has String or IndexElem nodes.  Takes nothing if one of them is an expression. */
static void
take_generated(const Target *target, const List *columns, const char *label)
{
	char	   *joined = NULL;
	ListCell   *cell;

	foreach(cell, columns)
	{
		char	   *name = IsA(lfirst(cell), IndexElem) ?
			lfirst_node(IndexElem, cell)->name : strVal(lfirst(cell));

		if (name == NULL)
			return;
		joined = joined != NULL ? psprintf("%s_%s", joined, name) : name;
	}
	take_name(target, makeObjectName(target->table, joined, label));
}

static void
take_identity(const Target *target, const Constraint *constraint, const List *column)
{
	ListCell   *cell;

	foreach(cell, constraint->options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "sequence_name") == 0)
		{
			take_name(target, strVal(llast(castNode(List, option->arg))));
			return;
		}
	}
	take_generated(target, column, "seq");
}

/* "column" is a list of the column's name, or NIL for a table constraint. */
static void
take_constraint(const Target *target, const Constraint *constraint, const List *column)
{
	bool		makes_index = constraint->indexname == NULL &&
		(constraint->contype == CONSTR_PRIMARY || constraint->contype == CONSTR_UNIQUE);

	if (constraint->contype == CONSTR_IDENTITY)
		take_identity(target, constraint, column);
	else if (makes_index && constraint->conname != NULL)
		take_name(target, constraint->conname);
	else if (makes_index && constraint->contype == CONSTR_PRIMARY)
		take_generated(target, NIL, "pkey");
	else if (makes_index)
		take_generated(target, column != NIL ? column :
					   list_concat_copy(constraint->keys, constraint->including), "key");
}

static bool
is_serial(const TypeName *type)
{
	static const char *const names[] = {
		"smallserial", "serial2", "serial", "serial4", "bigserial", "serial8"
	};

	if (type == NULL || list_length(type->names) != 1)
		return false;
	for (size_t i = 0; i < lengthof(names); i++)
		if (strcmp(strVal(linitial(type->names)), names[i]) == 0)
			return true;
	return false;
}

/* Ignores a node that is neither a column nor a table constraint. */
static void
take_element(const Target *target, const Node *element)
{
	if (IsA(element, Constraint))
		take_constraint(target, (const Constraint *) element, NIL);
	else if (IsA(element, ColumnDef))
	{
		const ColumnDef *def = (const ColumnDef *) element;
		List	   *column = list_make1(makeString(def->colname));
		ListCell   *cell;

		if (is_serial(def->typeName))
			take_generated(target, column, "seq");
		foreach(cell, def->constraints)
			take_constraint(target, lfirst_node(Constraint, cell), column);
	}
}

static Target
existing_table(DdlPlan *plan, const RangeVar *name)
{
	return (Target) {plan, get_rel_namespace(RangeVarGetRelid(name, NoLock, true)), name->relname};
}

static void
take_for_create_table(DdlPlan *plan, const CreateStmt *stmt)
{
	Target		target = {
		plan, RangeVarGetCreationNamespace(stmt->relation), stmt->relation->relname
	};
	ListCell   *cell;

	foreach(cell, stmt->tableElts)
		take_element(&target, lfirst(cell));
}

static void
take_for_alter_table(DdlPlan *plan, const AlterTableStmt *stmt)
{
	Target		target = existing_table(plan, stmt->relation);
	ListCell   *cell;

	foreach(cell, stmt->cmds)
	{
		const AlterTableCmd *cmd = lfirst_node(AlterTableCmd, cell);

		if (cmd->subtype == AT_AddColumn || cmd->subtype == AT_AddConstraint)
			take_element(&target, cmd->def);
		else if (cmd->subtype == AT_AddIdentity)
			take_identity(&target, castNode(Constraint, cmd->def),
						  list_make1(makeString(cmd->name)));
	}
}

/* The plan already has a name that the statement specifies. */
static void
take_for_create_index(DdlPlan *plan, const IndexStmt *stmt)
{
	Target		target = existing_table(plan, stmt->relation);

	if (stmt->idxname == NULL)
		take_generated(&target, list_concat_copy(stmt->indexParams, stmt->indexIncludingParams),
					   "idx");
}

void
mgrepl_ddl_take_new_names(DdlPlan *plan, const Node *stmt)
{
	uint32		n_keys = plan->n_keys;

	if (!plan->by_name || plan->wide || plan->everything)
		return;
	if (IsA(stmt, CreateStmt))
		take_for_create_table(plan, (const CreateStmt *) stmt);
	else if (IsA(stmt, AlterTableStmt))
		take_for_alter_table(plan, (const AlterTableStmt *) stmt);
	else if (IsA(stmt, IndexStmt))
		take_for_create_index(plan, (const IndexStmt *) stmt);
	if (plan->n_keys > n_keys)
		mg_keys_normalize(plan->keys, &plan->n_keys);
}
