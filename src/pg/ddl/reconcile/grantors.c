/*
 * pg/ddl/reconcile/grantors.c - see grantors.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_GRANTORS, then the names of roles as texts, in the order of
 * their OIDs on the origin.  Releases before 1.7 skip it and do not send it.  Their appliers, and
 * ours without the message, use their own order.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_shdepend.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/catalog/object_facts.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/grantors.h"
#include "pg/patch/role_order.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"

/* In an applier: the order for the next statement */
static struct
{
	LocalTransactionId lxid;
	List	   *roles;			/* OIDs, in the memory of that transaction */
}			noted;

/* ---- the origin ---- */

/* Does CREATE ROLE or ALTER GROUP add or remove members? */
static bool
lists_roles(const List *options)
{
	ListCell   *lc;

	foreach(lc, options)
		if (lfirst_node(DefElem, lc)->arg != NULL && IsA(lfirst_node(DefElem, lc)->arg, List))
			return true;
	return false;
}

/* Returns the user for whom the statement can search for a grantor, or InvalidOid. */
static Oid
granting_user(Node *stmt)
{
	const CreateSchemaStmt *schema = (CreateSchemaStmt *) stmt;

	switch (nodeTag(stmt))
	{
		case T_GrantStmt:
		case T_GrantRoleStmt:
		case T_DropOwnedStmt:
		case T_CreateExtensionStmt:
		case T_AlterExtensionStmt:
			return GetUserId();
		case T_CreateRoleStmt:
			return lists_roles(((CreateRoleStmt *) stmt)->options) ? GetUserId() : InvalidOid;
		case T_AlterRoleStmt:
			return lists_roles(((AlterRoleStmt *) stmt)->options) ? GetUserId() : InvalidOid;
		case T_CreateSchemaStmt:
			/* Its elements can include GRANT, and run as the owner of the schema. */
			if (schema->schemaElts == NIL)
				return InvalidOid;
			return schema->authrole != NULL ? get_rolespec_oid(schema->authrole, true) :
				GetUserId();
		default:
			return InvalidOid;
	}
}

/*
 * Returns the roles from which the user inherits, ordered by OID.  Returns NIL if that order cannot
 * matter: a superuser acts as the owner, and a single role leaves no choice.
 */
static List *
possible_grantors(Oid user)
{
	List	   *roles;

	if (!OidIsValid(user) || superuser_arg(user))
		return NIL;
	roles = list_make1_oid(user);
	if (has_privs_of_role(user, ROLE_PG_DATABASE_OWNER))
		roles = lappend_oid(roles, ROLE_PG_DATABASE_OWNER);
	for (int i = 0; i < list_length(roles); i++)
	{
		CatCList   *direct = SearchSysCacheList1(AUTHMEMMEMROLE,
												 ObjectIdGetDatum(list_nth_oid(roles, i)));

		CHECK_FOR_INTERRUPTS();
		for (int k = 0; k < direct->n_members; k++)
		{
			HeapTuple	membership = &direct->members[k]->tuple;
			Oid			role = ((Form_pg_auth_members) GETSTRUCT(membership))->roleid;

			if (has_privs_of_role(user, role))
				roles = list_append_unique_oid(roles, role);
		}
		ReleaseSysCacheList(direct);
	}
	roles = list_delete_first(roles);
	list_sort(roles, list_oid_cmp);
	return list_length(roles) > 1 ? roles : NIL;
}

void
mgrepl_grantors_capture(Node *stmt)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	List	   *roles = possible_grantors(granting_user(stmt));
	ListCell   *lc;

	if (roles == NIL)
		return;
	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_GRANTORS);
	foreach(lc, roles)
	{
		const char *name = GetUserNameFromId(lfirst_oid(lc), true);

		if (name != NULL)
			mg_buf_put_text(&body, name);
	}
	mgrepl_capture_message(&body);
}

/* ---- what a REVOKE has left ---- */

static bool
names_column(const AccessPriv *privilege, const ObjectAddress *object)
{
	ListCell   *lc;

	foreach(lc, privilege->cols)
		if (get_attnum(object->objectId, strVal(lfirst(lc))) == object->objectSubId)
			return true;
	return privilege->cols == NIL;
}

/* Returns the bits of an AclItem that the statement revokes from this object or column. */
static AclMode
revoked_bits(const GrantStmt *stmt, const ObjectAddress *object)
{
	AclMode		all = ACL_OPTION_TO_PRIVS(~(AclMode) 0);
	AclMode		bits = stmt->privileges == NIL ? all : ACL_NO_RIGHTS;
	ListCell   *lc;

	foreach(lc, stmt->privileges)
	{
		const AccessPriv *privilege = lfirst_node(AccessPriv, lc);
		Datum		item;

		if (!names_column(privilege, object))
			continue;
		if (privilege->priv_name == NULL)
		{
			bits = all;
			continue;
		}

		/* PostgreSQL exports no other function that parses the name of a privilege. */
		item = DirectFunctionCall4(makeaclitem, ObjectIdGetDatum(ACL_ID_PUBLIC),
								   ObjectIdGetDatum(GetUserId()),
								   CStringGetTextDatum(privilege->priv_name), BoolGetDatum(false));
		bits |= ACLITEM_GET_PRIVS(*DatumGetAclItemP(item));
	}
	return stmt->grant_option ? ACL_GRANT_OPTION_FOR(bits) : bits;
}

static bool
names_grantee(const GrantStmt *stmt, Oid grantee)
{
	ListCell   *lc;

	foreach(lc, stmt->grantees)
	{
		const RoleSpec *role = lfirst_node(RoleSpec, lc);

		if (grantee == (role->roletype == ROLESPEC_PUBLIC ? ACL_ID_PUBLIC :
						get_rolespec_oid(role, false)))
			return true;
	}
	return false;
}

static Acl *
privileges_of(const ObjectAddress *object)
{
	HeapTuple	row;
	bool		isnull;

	if (object->classId != ParameterAclRelationId)
	{
		row = mgrepl_object_row(object);
		return row != NULL ? mgrepl_object_acl(object, row) : NULL;
	}

	/* A parameter has a row only while it has privileges. */
	row = SearchSysCacheCopy1(PARAMETERACLOID, ObjectIdGetDatum(object->objectId));
	return row == NULL ? NULL :
		DatumGetAclP(SysCacheGetAttr(PARAMETERACLOID, row, Anum_pg_parameter_acl_paracl, &isnull));
}

/* Returns an entry that the statement would have revoked as one of these grantors, or NULL. */
static const AclItem *
find_remaining(const GrantStmt *stmt, const ObjectAddress *object, const List *grantors)
{
	Acl		   *acl = privileges_of(object);

	for (int i = 0; acl != NULL && ARR_NDIM(acl) > 0 && i < ACL_NUM(acl); i++)
	{
		const AclItem *item = &ACL_DAT(acl)[i];

		if (names_grantee(stmt, item->ai_grantee) && list_member_oid(grantors, item->ai_grantor) &&
			(item->ai_privs & revoked_bits(stmt, object)) != 0)
			return item;
	}
	return NULL;
}

/* The same, but for a table it includes the columns.  Sets *object to the one with the entry. */
static const AclItem *
find_remaining_within(const GrantStmt *stmt, ObjectAddress *object, const List *grantors)
{
	const AclItem *item = find_remaining(stmt, object, grantors);

	if (object->classId != RelationRelationId || object->objectSubId != 0)
		return item;
	while (item == NULL && SearchSysCacheExists2(ATTNUM, ObjectIdGetDatum(object->objectId),
												 Int16GetDatum(object->objectSubId + 1)))
	{
		object->objectSubId++;
		item = find_remaining(stmt, object, grantors);
	}
	return item;
}

static void
raise_not_revoked(Oid grantor, const ObjectAddress *object)
{
	const char *name = GetUserNameFromId(grantor, false);

	ereport(ERROR,
			(errcode(ERRCODE_INVALID_GRANTOR),
			 errmsg("cannot revoke privileges that role \"%s\" has granted on %s",
					name, getObjectDescription(object, false)),
			 errdetail("On this node, the statement acts as another of the current user's roles."),
			 errhint("Run SET ROLE %s, and repeat the statement.", quote_identifier(name))));
}

static void
check_object(const GrantStmt *stmt, ObjectAddress object, const List *grantors)
{
	const AclItem *item = find_remaining_within(stmt, &object, grantors);

	if (item != NULL)
		raise_not_revoked(item->ai_grantor, &object);
}

/* The record of changes omits parameters. */
static void
check_privileges(const GrantStmt *stmt, const List *grantors)
{
	ListCell   *lc;

	foreach(lc, mgrepl_changes())
		if (((const MgChange *) lfirst(lc))->aspects == MG_ASPECT_PRIVILEGES)
			check_object(stmt, ((const MgChange *) lfirst(lc))->object, grantors);
	foreach(lc, stmt->objtype == OBJECT_PARAMETER_ACL ? stmt->objects : NIL)
	{
		Oid			parameter = ParameterAclLookup(strVal(lfirst(lc)), true);

		if (OidIsValid(parameter))
			check_object(stmt, (ObjectAddress) {ParameterAclRelationId, parameter, 0}, grantors);
	}
}

/* DROP OWNED revokes all privileges of these roles, in this database and on shared objects. */
static void
check_dropped_privileges(List *roles, const List *grantors)
{
	GrantStmt	revoke_all = {.type = T_GrantStmt,.grantees = roles};
	Relation	catalog = table_open(SharedDependRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_shdepend form = (Form_pg_shdepend) GETSTRUCT(tuple);

		if (form->deptype == SHARED_DEPENDENCY_ACL && names_grantee(&revoke_all, form->refobjid) &&
			(form->dbid == MyDatabaseId || !OidIsValid(form->dbid)))
			check_object(&revoke_all, (ObjectAddress) {form->classid, form->objid, form->objsubid},
						 grantors);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* A membership that the statement has found is gone, or has lost an option in this transaction. */
static void
check_memberships(Oid role, const List *members, const List *grantors)
{
	CatCList   *rows = SearchSysCacheList1(AUTHMEMROLEMEM, ObjectIdGetDatum(role));
	ListCell   *lc;

	for (int i = 0; i < rows->n_members; i++)
	{
		HeapTuple	row = &rows->members[i]->tuple;
		Form_pg_auth_members form = (Form_pg_auth_members) GETSTRUCT(row);

		if (!list_member_oid(grantors, form->grantor) ||
			TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->t_data)))
			continue;
		foreach(lc, members)
			if (get_rolespec_oid(lfirst_node(RoleSpec, lc), false) == form->member)
				raise_not_revoked(form->grantor, &(ObjectAddress) {AuthIdRelationId, role, 0});
	}
	ReleaseSysCacheList(rows);
}

static bool
revokes(const Node *stmt)
{
	return IsA(stmt, DropOwnedStmt) ||
		(IsA(stmt, GrantStmt) && !((const GrantStmt *) stmt)->is_grant) ||
		(IsA(stmt, GrantRoleStmt) && !((const GrantRoleStmt *) stmt)->is_grant &&
		 ((const GrantRoleStmt *) stmt)->grantor == NULL) ||
		(IsA(stmt, AlterRoleStmt) && ((const AlterRoleStmt *) stmt)->action < 0);
}

void
mgrepl_grantors_check_revoked(Node *stmt)
{
	List	   *grantors = revokes(stmt) ? possible_grantors(GetUserId()) : NIL;
	ListCell   *lc;

	if (grantors == NIL)
		return;
	CommandCounterIncrement();
	if (IsA(stmt, GrantStmt))
		check_privileges((GrantStmt *) stmt, grantors);
	else if (IsA(stmt, DropOwnedStmt))
		check_dropped_privileges(((DropOwnedStmt *) stmt)->roles, grantors);
	else if (IsA(stmt, GrantRoleStmt))
		foreach(lc, ((GrantRoleStmt *) stmt)->granted_roles)
			check_memberships(get_role_oid(lfirst_node(AccessPriv, lc)->priv_name, false),
							  ((GrantRoleStmt *) stmt)->grantee_roles, grantors);
	else						/* ALTER GROUP ... DROP USER, whose only option lists the members */
		check_memberships(get_rolespec_oid(((AlterRoleStmt *) stmt)->role, false),
						  (List *) linitial_node(DefElem, ((AlterRoleStmt *) stmt)->options)->arg,
						  grantors);
}

/* ---- the applier ---- */

void
mgrepl_grantors_note(mg_reader *r)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	List	   *roles = NIL;

	while (mg_reader_left(r) > 0)
	{
		char		name[NAMEDATALEN];
		Oid			role;

		mg_read_text(r, name, sizeof(name));
		if (r->bad)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("could not decode list of grantors")));

		/* The role can be local to the origin. */
		role = get_role_oid(name, true);
		if (OidIsValid(role))
			roles = lappend_oid(roles, role);
	}
	MemoryContextSwitchTo(caller);
	noted.lxid = MgProcLxid(MyProc);
	noted.roles = roles;
}

void
mgrepl_grantors_begin(void)
{
	if (noted.roles != NIL && noted.lxid == MgProcLxid(MyProc))
		mgrepl_role_order_begin(noted.roles);
}

void
mgrepl_grantors_end(void)
{
	noted.roles = NIL;
	mgrepl_role_order_end();
}
