/*
 * pg/ddl/plan/named.c - the plan for statements about objects that are there, by their names:
 * DROP, TRUNCATE, GRANT, and what is renamed, moved or commented.
 *
 * One statement can name what only this node has together with what all have.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_roles.h"
#include "pg/catalog/ddl_text.h"
#include "pg/ddl/plan/named.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/node/error.h"
#include "pg/nontable/large_object.h"
#include "pg/util/extension.h"

/* ---- what all have travels alone ---- */

/* Called behind mgrepl_ddl_on_relation(), which has counted what there was before. */
static void
add_name(StringInfo names, const DdlPlan *plan, int n_everywhere, const char *only, const char *name)
{
	if (plan->n_everywhere > n_everywhere)
		appendStringInfo(names, "%s%s%s", names->len > 0 ? ", " : "", only, name);
}

static void
let_names_travel(DdlPlan *plan, const char *command, const StringInfoData *names, const char *options)
{
	plan->travels = psprintf("%s %s%s", command, names->data, options);
	plan->n_here = 0;
}

static void
on_dropped_relation(DdlPlan *plan, RangeVar *name)
{
	Oid			relid;
	char		kind;

	mgrepl_ddl_on_relation(plan, name);
	relid = plan->what != DDL_REFUSED ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;
	kind = get_rel_relkind(relid);
	if (get_rel_relispartition(relid) && kind != RELKIND_INDEX && kind != RELKIND_PARTITIONED_INDEX &&
		get_rel_persistence(relid) != RELPERSISTENCE_TEMP)
		mgrepl_ddl_add_parent_keys(plan, get_partition_parent(relid, true), AccessExclusiveLock);
}

void
mgrepl_ddl_plan_drop(DdlPlan *plan, Node *parsetree)
{
	DropStmt   *stmt = castNode(DropStmt, parsetree);
	ListCell   *lc;
	StringInfoData names;

	/* Another node may be making what depends on it, in a schema of its own: a column of its rows, a default. */
	plan->wide |= stmt->behavior == DROP_CASCADE || stmt->removeType != OBJECT_INDEX;
	plan->partners = !plan->queues || stmt->removeType == OBJECT_TABLE || stmt->behavior == DROP_CASCADE;
	initStringInfo(&names);
	foreach(lc, stmt->objects)
	{
		Node	   *object = lfirst(lc);
		int			n_everywhere = plan->n_everywhere;

		switch (stmt->removeType)
		{
			case OBJECT_TABLE:
			case OBJECT_INDEX:
			case OBJECT_SEQUENCE:
			case OBJECT_VIEW:
			case OBJECT_MATVIEW:
			case OBJECT_FOREIGN_TABLE:
				on_dropped_relation(plan, makeRangeVarFromNameList(castNode(List, object)));
				add_name(&names, plan, n_everywhere, "", NameListToQuotedString(castNode(List, object)));
				break;
			case OBJECT_TRIGGER:
			case OBJECT_RULE:
			case OBJECT_POLICY:
				{
					List	   *parts = list_copy(castNode(List, object));

					if (list_length(parts) > 1)
						mgrepl_ddl_on_relation(plan, makeRangeVarFromNameList(list_truncate(parts, list_length(parts) - 1)));
				}
				break;
			case OBJECT_EXTENSION:
				mgrepl_ddl_on_object(plan, stmt->removeType, object);
				if (strcmp(strVal(object), OWN_EXTENSION) == 0 && mgrepl_in_main_database())
				{
					mgrepl_ddl_refuse(plan, "would remove mgrepl from a cluster node", OWN_EXTENSION_HINT);
					return;
				}
				break;
			default:
				mgrepl_ddl_on_object(plan, stmt->removeType, object);
		}
	}
	if (plan->n_here > 0 && plan->n_everywhere > 0 && names.len > 0)
		let_names_travel(plan, psprintf("%s%s", CreateCommandName((Node *) stmt), stmt->missing_ok ? " IF EXISTS" : ""), &names,
						 stmt->behavior == DROP_CASCADE ? " CASCADE" : "");
}

bool
mgrepl_ddl_has_common_rows(Oid relid)
{
	return get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT && get_rel_relkind(relid) != RELKIND_FOREIGN_TABLE;
}

/* An unlogged or foreign table can have partitions, heirs, and tables that refer to it, whose rows all nodes have. */
static bool
has_local_rows_only(const List *relids)
{
	ListCell   *lc;

	foreach(lc, relids)
		if (mgrepl_ddl_has_common_rows(lfirst_oid(lc)))
			return false;
	return true;
}

/* A sequence that all nodes have can belong to a table that other nodes do not empty.  NULL: there is none. */
static char *
restart_shared_sequences(TruncateStmt *stmt)
{
	StringInfoData sql;
	ListCell   *lc;
	ListCell   *sequence;

	initStringInfo(&sql);
	foreach(lc, stmt->restart_seqs ? mgrepl_ddl_truncated(stmt) : NIL)
	{
		if (get_rel_persistence(lfirst_oid(lc)) != RELPERSISTENCE_UNLOGGED && get_rel_relkind(lfirst_oid(lc)) != RELKIND_FOREIGN_TABLE)
			continue;
		foreach(sequence, getOwnedSequences(lfirst_oid(lc)))
			if (get_rel_persistence(lfirst_oid(sequence)) == RELPERSISTENCE_PERMANENT)
				appendStringInfo(&sql, "ALTER SEQUENCE %s RESTART;",
								 quote_qualified_identifier(get_namespace_name(get_rel_namespace(lfirst_oid(sequence))), get_rel_name(lfirst_oid(sequence))));
	}
	return sql.len > 0 ? sql.data : NULL;
}

/*
 * Rows of temporary, unlogged and foreign tables are this node's business.  What is emptied
 * travels with its schema: nothing that others do to definitions then changes what it means,
 * unless it is about one of the tables, or about the role.
 */
void
mgrepl_ddl_plan_truncate(DdlPlan *plan, Node *parsetree)
{
	TruncateStmt *stmt = castNode(TruncateStmt, parsetree);
	ListCell   *lc;
	StringInfoData names;

	plan->keeps_names = true;
	plan->before = restart_shared_sequences(stmt);
	initStringInfo(&names);
	foreach(lc, mgrepl_ddl_with_schemas(stmt)->relations)
	{
		RangeVar   *rv = lfirst_node(RangeVar, lc);
		Oid			relid = RangeVarGetRelid(rv, NoLock, true);
		List	   *relids = mgrepl_ddl_truncated(&(TruncateStmt) {.type = T_TruncateStmt,.relations = list_make1(rv),.behavior = stmt->behavior});
		int			n_everywhere = plan->n_everywhere;

		if (OidIsValid(relid) && has_local_rows_only(relids))
		{
			plan->n_here++;
			plan->empties_here = true;
		}
		else
		{
			mgrepl_ddl_on_relation(plan, rv);
			plan->emptied = list_concat(plan->emptied, relids);
		}
		add_name(&names, plan, n_everywhere, rv->inh ? "" : "ONLY ", quote_qualified_identifier(rv->schemaname, rv->relname));
	}
	if (plan->n_everywhere > 0 && !plan->wide)
		let_names_travel(plan, "TRUNCATE", &names,
						 psprintf("%s%s", stmt->restart_seqs ? " RESTART IDENTITY" : "", stmt->behavior == DROP_CASCADE ? " CASCADE" : ""));
}

/* Objects of the server, not of the replicated database. */
static bool
is_server_object(ObjectType type)
{
	return type == OBJECT_TABLESPACE || type == OBJECT_SUBSCRIPTION;
}

static void
on_large_object(DdlPlan *plan, Node *number)
{
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_large_object(oidparse(number)), MG_KEY_UPDATE);
	plan->n_everywhere++;
}

void
mgrepl_ddl_plan_named_object(DdlPlan *plan, ObjectType type, RangeVar *relation, Node *object)
{
	if (type == OBJECT_DATABASE)
		plan->wide = true;
	else if (is_server_object(type))
		plan->what = DDL_LOCAL;
	else if (type == OBJECT_LARGEOBJECT)
		on_large_object(plan, object);
	else if (relation != NULL)
		mgrepl_ddl_on_relation(plan, relation);
	else if (object != NULL)
		mgrepl_ddl_on_object(plan, type, object);
	else
		plan->wide = true;
}

void
mgrepl_ddl_plan_default_privileges(DdlPlan *plan, Node *parsetree)
{
	AlterDefaultPrivilegesStmt *stmt = castNode(AlterDefaultPrivilegesStmt, parsetree);
	ListCell   *lc;

	plan->wide = true;

	/* Who makes a large object shares no key of definitions, and gives it these rights. */
	plan->everything = stmt->action->objtype == OBJECT_LARGEOBJECT;
	foreach(lc, stmt->options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "schemas") == 0)
			mgrepl_ddl_on_schemas(plan, castNode(List, lfirst_node(DefElem, lc)->arg));
}

void
mgrepl_ddl_plan_grant(DdlPlan *plan, Node *parsetree)
{
	GrantStmt  *stmt = castNode(GrantStmt, parsetree);
	ListCell   *lc;

	if (stmt->objtype == OBJECT_LARGEOBJECT)
	{
		foreach(lc, stmt->objects)
			on_large_object(plan, lfirst(lc));
		return;
	}
	plan->wide = true;
	if (is_server_object(stmt->objtype))
		plan->what = DDL_LOCAL;
	else if (stmt->targtype == ACL_TARGET_ALL_IN_SCHEMA || stmt->objtype == OBJECT_SCHEMA)
		mgrepl_ddl_on_schemas(plan, stmt->objects);
	else if (stmt->targtype == ACL_TARGET_OBJECT &&
			 (stmt->objtype == OBJECT_FUNCTION || stmt->objtype == OBJECT_PROCEDURE || stmt->objtype == OBJECT_ROUTINE ||
			  stmt->objtype == OBJECT_TYPE || stmt->objtype == OBJECT_DOMAIN))
		foreach(lc, stmt->objects)
			mgrepl_ddl_on_object(plan, stmt->objtype, lfirst(lc));
	else if (stmt->targtype == ACL_TARGET_OBJECT &&
			 (stmt->objtype == OBJECT_TABLE || stmt->objtype == OBJECT_SEQUENCE))
	{
		StringInfoData names;

		plan->lets_write = plan->queues || stmt->is_grant || mgrepl_ddl_lacks_grant_options(stmt);
		initStringInfo(&names);
		foreach(lc, stmt->objects)
		{
			RangeVar   *rv = lfirst_node(RangeVar, lc);
			int			n_everywhere = plan->n_everywhere;

			mgrepl_ddl_on_relation(plan, rv);
			add_name(&names, plan, n_everywhere, "", quote_qualified_identifier(rv->schemaname, rv->relname));
		}
		if (plan->n_here > 0 && plan->n_everywhere > 0)
			let_names_travel(plan, mgrepl_ddl_grant_begins(stmt), &names, mgrepl_ddl_grant_ends(stmt));
	}
}
