/*
 * pg/ddl/plan/operator_keys.c - see operator_keys.h.
 *
 * A key for each operator's name would not suffice.  IN, CASE and JOIN USING look up "=", and even
 * an operator for a new domain can make a call for the domain's base type ambiguous.
 */
#include "postgres.h"

#include "catalog/pg_amop.h"
#include "catalog/pg_amproc.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_operator.h"

#include "pg/ddl/plan/operator_keys.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/writeset/key_hash.h"

bool
mgrepl_ddl_is_operator_kind(ObjectType type)
{
	return type == OBJECT_OPERATOR || type == OBJECT_CAST || type == OBJECT_OPCLASS ||
		type == OBJECT_OPFAMILY;
}

bool
mgrepl_ddl_is_operator_catalog(Oid catalog)
{
	return catalog == OperatorRelationId || catalog == CastRelationId ||
		catalog == OperatorClassRelationId || catalog == AccessMethodOperatorRelationId ||
		catalog == AccessMethodProcedureRelationId;
}

static uint64
operators_hash(void)
{
	return mgrepl_hash_text("operators", mgrepl_key_hash_definitions());
}

void
mgrepl_ddl_take_operators(DdlPlan *plan)
{
	mgrepl_ddl_add_key(plan, operators_hash(), MG_KEY_UPDATE);
}

/* A body in a string does not count, because appliers run without check_function_bodies. */
static bool
function_has_expression(const CreateFunctionStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->parameters)
		if (lfirst_node(FunctionParameter, cell)->defexpr != NULL)
			return true;
	return stmt->sql_body != NULL;
}

static bool
is_plain_declaration(const Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CreateFunctionStmt:
			return !function_has_expression((const CreateFunctionStmt *) stmt);
		case T_CreateDomainStmt:
			return ((const CreateDomainStmt *) stmt)->constraints == NIL;	/* includes DEFAULT */
		case T_DefineStmt:
			return ((const DefineStmt *) stmt)->kind == OBJECT_TYPE;
		case T_CompositeTypeStmt:
		case T_CreateEnumStmt:
			return true;
		default:
			return false;
	}
}

void
mgrepl_ddl_share_operators(DdlPlan *plan, const Node *parsetree)
{
	if (!is_plain_declaration(parsetree))
		mgrepl_ddl_add_key(plan, operators_hash(), MG_KEY_KEY_SHARE);
}
