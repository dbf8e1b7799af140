/*
 * pg/ddl/roles.c - DROP ROLE and REASSIGN OWNED, where another node has things of its own
 * that belong to the role.
 *
 * On one server a role stays as long as something in any of its databases depends on it.
 * Here each node has databases of its own, so the others are asked before the statement
 * is ordered (ask.h), and it is refused as one server would refuse it.  What comes up
 * behind the answer is kept for the node that has it (pg/ddl/reconcile/repair.c).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_tablespace.h"
#include "commands/user.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"

#include "core/buf.h"
#include "pg/ddl/reconcile/repair.h"
#include "pg/ddl/roles.h"
#include "pg/node/database_map.h"
#include "pg/submit/ask.h"
#include "pg/util/run_as.h"

/* In a database that is not replicated, or an object of the server that no other node has; databases are the same everywhere. */
static bool
is_own(Form_pg_shdepend form)
{
	if (OidIsValid(form->dbid))
		return !mgrepl_database_is_replicated(form->dbid);
	return form->classid == TableSpaceRelationId || form->classid == SubscriptionRelationId;
}

static bool
is_needed(Oid role)
{
	Relation	depend = table_open(SharedDependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		needed = mgrepl_ddl_role_is_prepared(role);

	ScanKeyInit(&keys[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(AuthIdRelationId));
	ScanKeyInit(&keys[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(role));
	scan = systable_beginscan(depend, SharedDependReferenceIndexId, true, NULL, 2, keys);
	while (!needed && HeapTupleIsValid(tuple = systable_getnext(scan)))
		needed = is_own((Form_pg_shdepend) GETSTRUCT(tuple));
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
	return needed;
}

void
mgrepl_ddl_find_needed_role(mg_reader *asked, char needed[NAMEDATALEN])
{
	char		name[NAMEDATALEN];

	for (int n = mg_read_u16(asked); n > 0 && !asked->bad && needed[0] == '\0'; n--)
	{
		Oid			role;

		mg_read_text(asked, name, sizeof(name));
		role = asked->bad ? InvalidOid : get_role_oid(name, true);
		if (OidIsValid(role) && is_needed(role))
			strlcpy(needed, name, NAMEDATALEN);
	}
}

static void
put_roles(mg_buf *question, List *roles)
{
	ListCell   *lc;

	mg_buf_put_u16(question, (uint16_t) list_length(roles));
	foreach(lc, roles)
	{
		RoleSpec   *role = lfirst_node(RoleSpec, lc);

		mg_buf_put_text(question, role->roletype == ROLESPEC_CSTRING ? role->rolename : get_rolespec_name(role));
	}
}

void
mgrepl_ddl_require_free_roles(Node *parsetree)
{
	static mg_buf question;
	MgObjection no;

	if (!IsA(parsetree, DropRoleStmt))
		return;
	mgrepl_ask_begin(&question, MG_QUESTION_ROLES);
	put_roles(&question, ((DropRoleStmt *) parsetree)->roles);
	if (mgrepl_ask(&question, &no))
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("role \"%s\" cannot be dropped because some objects depend on it", no.what),
				 errdetail("On node \"%s\", the role is referenced by objects in another database, a subscription, or a prepared transaction.", no.member),
				 errhint("On that node, run REASSIGN OWNED or DROP OWNED in the other databases, or ALTER SUBSCRIPTION ... OWNER TO for a subscription, then retry the statement.")));
}

/* ---- REASSIGN OWNED of another node ---- */

/* Subscriptions of the role; from now on nothing in the catalogs says that they are. */
static List *
hide_subscriptions(Oid role)
{
	Relation	depend = table_open(SharedDependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	List	   *subscriptions = NIL;
	ListCell   *lc;

	ScanKeyInit(&keys[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(AuthIdRelationId));
	ScanKeyInit(&keys[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(role));
	scan = systable_beginscan(depend, SharedDependReferenceIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (((Form_pg_shdepend) GETSTRUCT(tuple))->classid == SubscriptionRelationId)
			subscriptions = lappend_oid(subscriptions, ((Form_pg_shdepend) GETSTRUCT(tuple))->objid);
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
	foreach(lc, subscriptions)
		deleteSharedDependencyRecordsFor(SubscriptionRelationId, lfirst_oid(lc), 0);
	return subscriptions;
}

/*
 * It reaches what only this server has.  The origin's user may have no right to that, so it
 * is done with all rights.  A subscription can belong to a superuser only: it stays with its
 * owner if the new one is none.
 */
void
mgrepl_ddl_reassign(ReassignOwnedStmt *stmt)
{
	bool		all = superuser_arg(get_rolespec_oid(stmt->newrole, false));
	List	   *roles = roleSpecsToIds(stmt->roles);
	List	   *kept = NIL;
	ListCell   *lc;
	ListCell   *subscription;

	foreach(lc, lappend(list_copy(stmt->roles), stmt->newrole))
	{
		RoleSpec   *role = lfirst_node(RoleSpec, lc);

		role->rolename = get_rolespec_name(role);
		role->roletype = ROLESPEC_CSTRING;
	}
	foreach(lc, roles)
		kept = lappend(kept, all ? NIL : hide_subscriptions(lfirst_oid(lc)));
	CommandCounterIncrement();

	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, 0);
	{
		ReassignOwnedObjects(stmt);
	}
	MG_END_RUN();

	foreach(lc, roles)
		foreach(subscription, list_nth(kept, foreach_current_index(lc)))
			recordDependencyOnOwner(SubscriptionRelationId, lfirst_oid(subscription), lfirst_oid(lc));
}
