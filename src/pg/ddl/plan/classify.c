/*
 * pg/ddl/plan/classify.c - the steps of planning that all statement types have in common.
 *
 * pg/ddl/plan/plan.c explains the keys.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/guc.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/catalog/row_names.h"
#include "pg/ddl/plan/classify.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/ddl/plan/new_names.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/operator_keys.h"
#include "pg/ddl/plan/owned_keys.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/ddl/plan/role_keys.h"
#include "pg/ddl/plan/schema_keys.h"
#include "pg/ddl/plan/shared.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/submit/reservation.h"
#include "pg/util/run_as.h"
#include "pg/writeset/key_hash.h"

static void
add_reached_keys(DdlPlan *plan, Node *parsetree)
{
	bool		renames_schema = IsA(parsetree, RenameStmt) &&
		((RenameStmt *) parsetree)->renameType == OBJECT_SCHEMA;
	bool		lets_write = plan->lets_write;
	ListCell   *lc;

	plan->lets_lock_rows = false;	/* the row keys of these tables can change */
	plan->reached = mgrepl_ddl_reached(parsetree, &plan->held);
	plan->renamed = mgrepl_row_names_changed_by(parsetree, plan->held);

	foreach(lc, mgrepl_ddl_tops_first(plan->reached))
	{
		if (plan->n_keys > DDL_KEYS_MAX)
			break;

		/* A column's CASCADE spares most of these.  The statement's locks show the others. */
		plan->lets_write = lets_write ||
			(plan->queues && IsA(parsetree, AlterTableStmt) &&
			 ((AlterTableStmt *) parsetree)->objtype == OBJECT_TABLE &&
			 !list_member_oid(plan->held, lfirst_oid(lc)));
		mgrepl_ddl_add_relation_keys(plan, lfirst_oid(lc));
		plan->lets_write = lets_write;
		if (renames_schema)
			mgrepl_ddl_add_renamed_keys(plan, lfirst_oid(lc), NULL,
										((RenameStmt *) parsetree)->newname);
	}
}

static bool
changes_names_of_roles(Node *parsetree)
{
	return IsA(parsetree, DropRoleStmt) ||
		(IsA(parsetree, RenameStmt) && ((RenameStmt *) parsetree)->renameType == OBJECT_ROLE);
}

/* Keeps the keys that "take" adds only if it succeeds. */
static bool
try_keys(DdlPlan *plan, Node *parsetree, bool (*take) (DdlPlan *plan, Node *parsetree))
{
	uint32		n_keys = plan->n_keys;

	if (take(plan, parsetree))
		return true;
	plan->n_keys = n_keys;
	return false;
}

/* Clears "wide" or "everything", if keys for single objects describe all that changes. */
static void
narrow(DdlPlan *plan, Node *parsetree)
{
	/* Each key needs a local lock, so a transaction must not add new ones without a limit. */
	bool		has_room = plan->by_name || mgrepl_reservation_size() < DDL_KEYS_MAX;

	if (!plan->queues || plan->misses_relation)
		return;
	if (IsA(parsetree, IndexStmt))
		mgrepl_ddl_take_index_name(plan, (IndexStmt *) parsetree);
	else if (mgrepl_ddl_former_owners(parsetree) != NIL)
		plan->everything = !has_room || !try_keys(plan, parsetree, mgrepl_ddl_take_owned_here);
	else if (plan->wide && mgrepl_ddl_is_shared(plan->type, parsetree))
	{
		plan->apart = try_keys(plan, parsetree, mgrepl_ddl_take_shared_objects);
		plan->wide = !plan->apart;
	}
	else if (plan->wide && has_room)
		plan->wide = !try_keys(plan, parsetree, mgrepl_ddl_take_by_name) &&
			!try_keys(plan, parsetree, mgrepl_ddl_take_schema_objects) &&
			!try_keys(plan, parsetree, mgrepl_ddl_take_futile_grant);
}

/*
 * Every DROP ROLE takes the key of the roles' names, so a statement avoids that key if the keys of
 * its own roles protect it.  A script can name any role, and DROP DATABASE deletes their settings.
 */
static void
add_keys_of_definitions(DdlPlan *plan, Node *parsetree)
{
	bool		is_wide = plan->wide || plan->everything;

	if (!plan->apart && (!plan->keeps_names || is_wide))
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_definitions(),
						   is_wide ? MG_KEY_UPDATE : MG_KEY_KEY_SHARE);
	else if (plan->queues)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_shared_objects(), MG_KEY_KEY_SHARE);
	else
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_roles(), MG_KEY_KEY_SHARE);
	if (changes_names_of_roles(parsetree))
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_roles(), MG_KEY_UPDATE);
	else if (plan->script || IsA(parsetree, DropdbStmt))
	{
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_roles(), MG_KEY_KEY_SHARE);
		mgrepl_ddl_exclude_owned(plan);
	}
}

/* See mgrepl_key_hash_shared_objects(). */
static void
add_keys_across_databases(DdlPlan *plan, const DdlStatementType *type, Node *parsetree)
{
	Oid			database = mgrepl_database_used_by(parsetree);
	uint32		used = OidIsValid(database) ? mgrepl_database_number_of(database) : 0;
	bool		has_former_owners = mgrepl_ddl_former_owners(parsetree) != NIL;

	if (has_former_owners ?
		!try_keys(plan, parsetree, mgrepl_ddl_take_owned_elsewhere) :
		!plan->apart && mgrepl_ddl_is_shared(type, parsetree))
	{
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_shared_objects(), MG_KEY_UPDATE);

		/* An OWNED statement may have taken only single objects of its own database so far. */
		if (mgrepl_database_number() != 0 || has_former_owners)
			mgrepl_ddl_add_key(plan, mgrepl_key_hash_main_definitions(), MG_KEY_UPDATE);
	}
	else if (mgrepl_database_number() != 0 || used != 0)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_shared_objects(), MG_KEY_KEY_SHARE);
	if (used != 0)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_database_of(used), MG_KEY_UPDATE);
}

static void
classify(DdlPlan *plan, Node *parsetree)
{
	const DdlStatementType *type = plan->type;

	if (type->is_noop != NULL && type->is_noop(parsetree))
	{
		plan->what = DDL_LOCAL;
		plan->nothing = true;
		return;
	}
	plan->what = type->what;
	if (type->plan != NULL || type->what == DDL_REPLICATED)
		mgrepl_ddl_choose_granularity(plan);
	if (type->what == DDL_REFUSED)
		mgrepl_ddl_refuse(plan, "is not a statement type that mgrepl recognizes",
						  "Run the statement on a server that is not part of a cluster.");
	else if (type->plan != NULL)
		type->plan(plan, parsetree);
	plan->wide |= type->wide;
	plan->everything |= type->everything;
	plan->apart |= type->apart;

	if (plan->what == DDL_REPLICATED)
		mgrepl_ddl_look_for_systems_trigger(plan, parsetree);
	if (plan->what == DDL_REPLICATED && plan->n_here == 0)
		mgrepl_ddl_look_for_passing_names(plan, parsetree);
	if (plan->what == DDL_REPLICATED)
		mgrepl_ddl_look_for_own_objects(plan, parsetree);
	if (plan->what == DDL_REPLICATED)
		mgrepl_ddl_look_for_kept_roles(plan, parsetree);
	if (plan->what == DDL_REPLICATED)
		mgrepl_database_plan(plan, parsetree);
	if (plan->what == DDL_REPLICATED && plan->n_here > 0)
	{
		if (plan->n_everywhere > 0)
			mgrepl_ddl_refuse(plan, "names both node-local and replicated objects",
							  "Use one statement for objects that are temporary, unlogged, or "
							  "retained on this node only, and another for the rest.");
		else
			plan->what = DDL_LOCAL;
	}
	if (plan->what == DDL_REPLICATED)
	{
		add_reached_keys(plan, parsetree);
		mgrepl_ddl_add_sequence_keys(plan, parsetree);
		plan->everything |= plan->n_keys > DDL_KEYS_MAX;
		narrow(plan, parsetree);
		if (!plan->wide && mgrepl_ddl_changes_used_type(parsetree))
			plan->wide = !plan->by_name || !try_keys(plan, parsetree, mgrepl_ddl_take_row_types);
		if (!plan->wide && !plan->keeps_names && !plan->apart)
		{
			mgrepl_ddl_on_schemas_used(plan, plan->text);
			mgrepl_ddl_share_mentioned(plan, parsetree);
			mgrepl_ddl_share_operators(plan, parsetree);
		}

		/* The database's key conflicts with whatever any other one would. */
		if (plan->everything)
			plan->n_keys = 0;
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_database(),
						   plan->everything ? MG_KEY_UPDATE : MG_KEY_KEY_SHARE);
		add_keys_of_definitions(plan, parsetree);
		mgrepl_ddl_share_roles(plan, parsetree);
		add_keys_across_databases(plan, type, parsetree);
		mg_keys_normalize(plan->keys, &plan->n_keys);
		mgrepl_ddl_choose_reserved(plan);
		mgrepl_ddl_take_new_names(plan, parsetree);
	}
}

void
mgrepl_ddl_classify(DdlPlan *plan, const DdlStatementType *type, Node *parsetree,
					const char *sql, const char *text)
{
	plan->type = type;
	plan->sql = sql;
	plan->text = text;
	MG_RUN_WITH_SETTINGS(0);
	{
		/* Looking at a statement is not running it: what it has to say comes once. */
		MG_RUN_ASSIGN(client_min_messages, ERROR);
		classify(plan, mgrepl_ddl_explained(parsetree));
	}
	MG_END_RUN();
}
