/*
 * pg/ddl/plan/role_keys.c - see role_keys.h.
 *
 * A role has a key for its catalog row, which other DDL never shares, so a new password waits for
 * none.  A second key stands for its existence, attributes and memberships, and a third for its
 * name alone.  In each database, it has one for the privileges granted to it, and one for the
 * default privileges of its new objects.
 *
 * Memberships are followed by the statement that changes them, not by those that rely on them,
 * because an application's role can be a member of thousands of others.
 *
 * From PostgreSQL 16 on, a membership without INHERIT and SET gives no privileges.  A role with
 * CREATEROLE gets one in each role that it creates, so changes of those must not block its
 * migrations.  PostgreSQL follows such a membership only to refuse a cycle, and to find the ADMIN
 * option for a statement about a role.  take_indirect_memberships() protects these two uses.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_proc.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_roles.h"
#include "pg/catalog/ddl_text.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/role_keys.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"
#include "pg/writeset/key_hash.h"

#define ROLES_MAX	200			/* in a transaction, because each key needs a local lock */
#define ALL_DATABASES	PG_UINT32_MAX

/* The roles for which the current transaction has planned keys */
static struct
{
	LocalTransactionId lxid;
	int			n;
	uint64		rows[ROLES_MAX];
}			counted;

/* ---- keys ---- */

static uint64
row_of(const char *role)
{
	return mgrepl_hash_text(role, mgrepl_key_hash_roles());
}

/* "database" is a database's number, or ALL_DATABASES. */
static uint64
privileges_of(const char *role, uint32 database)
{
	return mgrepl_key_hash_in(database, mgrepl_hash_text("privileges", row_of(role)));
}

static uint64
defaults_of(const char *role)
{
	return mgrepl_key_hash_in_database(mgrepl_hash_text("defaults", row_of(role)));
}

/* DROP ROLE and RENAME take this key.  DDL whose constants might name the role shares it. */
static uint64
name_key_of(const char *role)
{
	return mgrepl_hash_text("name", row_of(role));
}

/* Adding a member takes this key.  A statement that has listed the role's members shares it. */
static uint64
members_of(const char *role)
{
	return mgrepl_hash_text("members", row_of(role));
}

/* Statements about roles share this key.  Removing an indirect membership of the role takes it. */
static uint64
admin_options_of(const char *role)
{
	return mgrepl_hash_text("admin options", row_of(role));
}

/* Each change of privileges shares this key.  A statement takes it if it cannot list its roles. */
static uint64
any_privileges(void)
{
	return privileges_of("", ALL_DATABASES);
}

/* Returns false if the transaction has too many other roles. */
static bool
count_role(const char *role)
{
	uint64		row = row_of(role);

	if (counted.lxid != MgProcLxid(MyProc))
		counted.n = 0;
	counted.lxid = MgProcLxid(MyProc);
	for (int i = 0; i < counted.n; i++)
		if (counted.rows[i] == row)
			return true;
	if (counted.n == ROLES_MAX)
		return false;
	counted.rows[counted.n++] = row;
	return true;
}

static Oid
owner_in(int cache, AttrNumber column, Oid object)
{
	return GetSysCacheOid1(cache, column, ObjectIdGetDatum(object));
}

/* ---- the roles that a statement relies on ---- */

/* Avoids the catalog cache, which would keep a list for each word of a migration. */
static List *
with_definers(List *roles, const char *name)
{
	Relation	catalog = table_open(ProcedureRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, Anum_pg_proc_proname, BTEqualStrategyNumber, F_NAMEEQ, CStringGetDatum(name));
	scan = systable_beginscan(catalog, ProcedureNameArgsNspIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		Form_pg_proc form = (Form_pg_proc) GETSTRUCT(row);

		if (form->prosecdef)
			roles = list_append_unique_oid(roles, form->proowner);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return roles;
}

/*
 * A constant can have a type such as regrole[] or aclitem, whose input needs only the role's name.
 * Returns false if the transaction has too many other roles.
 */
static bool
share_name(DdlPlan *plan, const char *word)
{
	if (!OidIsValid(get_role_oid(word, true)))
		return true;
	if (!count_role(word))
		return false;
	mgrepl_ddl_add_key(plan, name_key_of(word), MG_KEY_KEY_SHARE);
	return true;
}

static bool
may_need_admin_option(const DdlPlan *plan, Node *stmt)
{
	if (IsA(stmt, CommentStmt))
		return ((CommentStmt *) stmt)->objtype == OBJECT_ROLE;
	if (IsA(stmt, RenameStmt))
		return ((RenameStmt *) stmt)->renameType == OBJECT_ROLE;
	return plan->type->about_roles || plan->script;
}

void
mgrepl_ddl_share_roles(DdlPlan *plan, Node *parsetree)
{
	List	   *roles = list_make2_oid(GetUserId(), GetSessionUserId());
	List	   *words = NIL;
	bool		complete = mgrepl_ddl_words_of(plan->text, !IsA(parsetree, CommentStmt), &words);
	bool		are_listed = mgrepl_ddl_list_roles(parsetree, &roles);
	bool		creates = !plan->apart && mgrepl_ddl_may_create(parsetree);
	bool		reads_rows = plan->stopped != NIL && !mgrepl_ddl_sets_flags(parsetree);
	ListCell   *cell;

	foreach(cell, words)
	{
		const MgWord *word = lfirst(cell);

		if (!are_listed)
			roles = list_append_unique_oid(roles, get_role_oid(word->name, true));
		else if (word->in_string)
			complete &= share_name(plan, word->name);
		if (reads_rows)
			roles = with_definers(roles, word->name);
	}

	/* Index expressions run as the table's owner, who also owns its new sequences. */
	foreach(cell, plan->stopped)
		roles = list_append_unique_oid(roles,
									   owner_in(RELOID, Anum_pg_class_relowner, lfirst_oid(cell)));
	foreach(cell, roles)
	{
		const char *name = GetUserNameFromId(lfirst_oid(cell), true);

		if (name == NULL)
			continue;
		complete &= count_role(name);
		if (!complete)
			break;
		mgrepl_ddl_add_key(plan, privileges_of(name, ALL_DATABASES), MG_KEY_KEY_SHARE);
		if (!plan->apart)
			mgrepl_ddl_add_key(plan, privileges_of(name, mgrepl_database_number()),
							   MG_KEY_KEY_SHARE);
		if (creates)
			mgrepl_ddl_add_key(plan, defaults_of(name), MG_KEY_KEY_SHARE);
		if (may_need_admin_option(plan, parsetree))
			mgrepl_ddl_add_key(plan, admin_options_of(name), MG_KEY_KEY_SHARE);
	}
	if (!complete)
		mgrepl_ddl_add_key(plan, any_privileges(), MG_KEY_UPDATE);
	list_free_deep(words);
	list_free(roles);
}

/* ---- statements about roles ---- */

/* Accepts a role that does not exist, so that PostgreSQL reports the error. */
static const char *
name_of(const RoleSpec *role)
{
	if (role->roletype == ROLESPEC_CSTRING)
		return role->rolename;
	return role->roletype == ROLESPEC_PUBLIC ? "public" : get_rolespec_name(role);
}

static bool
take_row(DdlPlan *plan, const char *role)
{
	mgrepl_ddl_add_key(plan, row_of(role), MG_KEY_UPDATE);
	return count_role(role);
}

static bool
take_group(DdlPlan *plan, const char *role)
{
	mgrepl_ddl_add_key(plan, members_of(role), MG_KEY_UPDATE);
	return take_row(plan, role);
}

/* Appends the role's direct members.  "only_privileged" skips those without its privileges. */
static List *
with_members(List *roles, Oid role, bool only_privileged)
{
	CatCList   *all = SearchSysCacheList1(AUTHMEMROLEMEM, ObjectIdGetDatum(role));

	for (int i = 0; i < all->n_members && list_length(roles) <= ROLES_MAX; i++)
	{
		Form_pg_auth_members form = (Form_pg_auth_members) GETSTRUCT(&all->members[i]->tuple);

		if (!only_privileged || MgMembershipGivesPrivileges(form))
			roles = list_append_unique_oid(roles, form->member);
	}
	ReleaseSysCacheList(all);
	return roles;
}

/* Takes the role, and the direct and indirect members that have its privileges. */
static bool
take_privileges_in(DdlPlan *plan, const char *role, uint32 database)
{
	List	   *roles = list_make1_oid(get_role_oid(role, true));

	/* The catalog does not list the members of these two. */
	if (!plan->queues || strcmp(role, "public") == 0 ||
		linitial_oid(roles) == ROLE_PG_DATABASE_OWNER)
		return false;
	for (int i = 0; i < list_length(roles); i++)
	{
		const char *name = i == 0 ? role : GetUserNameFromId(list_nth_oid(roles, i), true);

		if (name == NULL)
			continue;
		if (!count_role(name))
			return false;
		mgrepl_ddl_add_key(plan, privileges_of(name, database), MG_KEY_UPDATE);

		/* A statement that adds a member shares only the privileges for all databases. */
		if (database != ALL_DATABASES)
			mgrepl_ddl_add_key(plan, members_of(name), MG_KEY_KEY_SHARE);

		roles = with_members(roles, list_nth_oid(roles, i), true);
	}
	mgrepl_ddl_add_key(plan, any_privileges(), MG_KEY_KEY_SHARE);
	return true;
}

static bool
take_privileges(DdlPlan *plan, const char *role)
{
	return take_privileges_in(plan, role, ALL_DATABASES);
}

bool
mgrepl_ddl_take_roles(DdlPlan *plan, const List *roles)
{
	ListCell   *cell;

	foreach(cell, roles)
		if (!take_row(plan, name_of(lfirst(cell))) || !take_privileges(plan, name_of(lfirst(cell))))
			return false;
	return true;
}

/*
 * Adds the keys of the members that take_privileges() has skipped, when the role's memberships
 * change.  They keep their names and get no new members, so that no cycle can arise.  If
 * "may_remove", they can also lose an ADMIN option.
 */
static bool
take_indirect_memberships(DdlPlan *plan, const char *role, bool may_remove)
{
	List	   *roles = list_make1_oid(get_role_oid(role, true));

	for (int i = 0; i < list_length(roles); i++)
	{
		const char *name = GetUserNameFromId(list_nth_oid(roles, i), true);

		if (name == NULL)
			continue;
		if (!count_role(name))
			return false;
		roles = with_members(roles, list_nth_oid(roles, i), false);
		if (mgrepl_ddl_has_key(plan,
							   mg_key_make(privileges_of(name, ALL_DATABASES), MG_KEY_UPDATE)))
			continue;
		mgrepl_ddl_add_key(plan, privileges_of(name, ALL_DATABASES), MG_KEY_KEY_SHARE);
		mgrepl_ddl_add_key(plan, members_of(name), MG_KEY_KEY_SHARE);
		if (may_remove)
			mgrepl_ddl_add_key(plan, admin_options_of(name), MG_KEY_UPDATE);
	}
	return true;
}

/* Takes the roles (RoleSpec) that gain memberships or, if "may_remove", can lose some. */
static bool
take_members(DdlPlan *plan, const List *roles, bool may_remove)
{
	ListCell   *cell;

	if (!mgrepl_ddl_take_roles(plan, roles))
		return false;
	foreach(cell, roles)
		if (!take_indirect_memberships(plan, name_of(lfirst(cell)), may_remove))
			return false;
	return true;
}

static bool
take_new_role(DdlPlan *plan, const CreateRoleStmt *stmt)
{
	const char *self_grant = GetConfigOption("createrole_self_grant", true, false);
	bool		taken = take_row(plan, stmt->role);
	ListCell   *cell;
	ListCell   *group;

	/* Saves a second reservation: after the statement, its text mentions an existing role. */
	mgrepl_ddl_add_key(plan, privileges_of(stmt->role, ALL_DATABASES), MG_KEY_KEY_SHARE);
	if (self_grant != NULL && self_grant[0] != '\0')
		taken &= take_privileges(plan, GetUserNameFromId(GetUserId(), false));
	foreach(cell, stmt->options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "addroleto") == 0)
		{
			foreach(group, castNode(List, option->arg))
				taken &= take_group(plan, name_of(lfirst(group)));
		}
		else if (option->arg != NULL && IsA(option->arg, List))
			taken &= take_members(plan, (List *) option->arg, false);
	}
	return taken;
}

/* How a role logs in cannot change the result of other DDL. */
static bool
take_altered_role(DdlPlan *plan, const AlterRoleStmt *stmt)
{
	bool		taken = take_row(plan, name_of(stmt->role));
	ListCell   *cell;

	foreach(cell, stmt->options)
	{
		const char *name = lfirst_node(DefElem, cell)->defname;

		if (strcmp(name, "rolemembers") == 0)
			taken &= take_group(plan, name_of(stmt->role)) &&
				take_members(plan, castNode(List, lfirst_node(DefElem, cell)->arg),
							 stmt->action < 0);
		else if (strcmp(name, "password") != 0 && strcmp(name, "validUntil") != 0 &&
				 strcmp(name, "canlogin") != 0 && strcmp(name, "connectionlimit") != 0)
			taken &= take_privileges(plan, name_of(stmt->role));
	}
	return taken;
}

/* From version 16 on, PostgreSQL locks the granted role, and CASCADE reaches its other members. */
static bool
take_memberships(DdlPlan *plan, const GrantRoleStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->granted_roles)
	{
		const char *group = lfirst_node(AccessPriv, cell)->priv_name;

		if (group == NULL || !take_group(plan, group))
			return false;
		if (stmt->behavior == DROP_CASCADE &&
			(!take_privileges(plan, group) || !take_indirect_memberships(plan, group, true)))
			return false;
	}
	return take_members(plan, stmt->grantee_roles, MgMayWeakenMembership(stmt));
}

static bool
take_dropped_roles(DdlPlan *plan, const DropRoleStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->roles)
		mgrepl_ddl_add_key(plan, name_key_of(name_of(lfirst(cell))), MG_KEY_UPDATE);
	return take_members(plan, stmt->roles, true);
}

static bool
take_renamed_role(DdlPlan *plan, const RenameStmt *stmt)
{
	if (stmt->renameType != OBJECT_ROLE)
		return false;
	mgrepl_ddl_add_key(plan, name_key_of(stmt->subname), MG_KEY_UPDATE);
	return take_row(plan, stmt->subname) && take_row(plan, stmt->newname) &&
		take_privileges(plan, stmt->subname);
}

bool
mgrepl_ddl_take_grantees(DdlPlan *plan, const GrantStmt *stmt, uint32 database)
{
	ListCell   *cell;

	foreach(cell, mgrepl_ddl_lacks_grant_options(stmt) ? NIL : stmt->grantees)
		if (stmt->behavior == DROP_CASCADE ||
			!take_privileges_in(plan, name_of(lfirst(cell)), database))
			return false;
	return true;
}

/*
 * Statements that do change such an object are wide, or take its name.  The further key orders two
 * statements without effect, because both rewrite the object's row.
 */
bool
mgrepl_ddl_take_futile_grant(DdlPlan *plan, Node *parsetree)
{
	ListCell   *cell;

	if (!IsA(parsetree, GrantStmt) || !mgrepl_ddl_lacks_grant_options((GrantStmt *) parsetree))
		return false;
	foreach(cell, mgrepl_ddl_granted_objects((GrantStmt *) parsetree))
	{
		const char *identity = getObjectIdentity(lfirst(cell), false);

		(void) mgrepl_ddl_take_object(plan, lfirst(cell));
		mgrepl_ddl_add_key(plan, mgrepl_hash_text(identity, mgrepl_key_hash_definitions()),
						   MG_KEY_UPDATE);
	}
	return plan->n_keys <= DDL_KEYS_MAX;
}

void
mgrepl_ddl_take_role_defaults(DdlPlan *plan, const List *roles)
{
	ListCell   *cell;

	if (roles == NIL)
		mgrepl_ddl_add_key(plan, defaults_of(GetUserNameFromId(GetUserId(), false)), MG_KEY_UPDATE);
	foreach(cell, roles)
		mgrepl_ddl_add_key(plan, defaults_of(name_of(lfirst(cell))), MG_KEY_UPDATE);
	mgrepl_ddl_add_key(plan, any_privileges(), MG_KEY_KEY_SHARE);
}

/* ---- statements about databases ---- */

static uint32
number_of(const char *database)
{
	return mgrepl_database_number_of(get_database_oid(database, true));
}

bool
mgrepl_ddl_take_database(DdlPlan *plan, const char *name, bool with_ddl)
{
	Oid			database = name != NULL ? get_database_oid(name, true) : InvalidOid;
	uint32		number = mgrepl_database_number_of(database);

	if (name == NULL || !plan->queues)
		return false;
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_other_database(name), MG_KEY_UPDATE);
	if (!mgrepl_database_is_replicated(database))
		return true;

	/* The main database can have another name on each node. */
	if (number == 0)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_other_database(""), MG_KEY_UPDATE);
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_database_of(number), MG_KEY_KEY_SHARE);
	if (with_ddl)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_definitions_of(number), MG_KEY_UPDATE);
	return true;
}

static bool
take_granted_databases(DdlPlan *plan, const GrantStmt *stmt)
{
	ListCell   *cell;

	if (stmt->objtype != OBJECT_DATABASE)
		return false;
	foreach(cell, stmt->objects)
	{
		const char *name = strVal(lfirst(cell));
		bool		with_ddl = !stmt->is_grant &&
			!mgrepl_ddl_take_grantees(plan, stmt, number_of(name));

		if (!mgrepl_ddl_take_database(plan, name, with_ddl))
			return false;
	}
	return true;
}

/* The former owner leaves pg_database_owner, on which even its TRUNCATE can rely. */
bool
mgrepl_ddl_take_database_with_owner(DdlPlan *plan, const char *name)
{
	Oid			owner = owner_in(DATABASEOID, Anum_pg_database_datdba,
								 get_database_oid(name, true));

	return mgrepl_ddl_take_database(plan, name, true) && OidIsValid(owner) &&
		take_privileges_in(plan, GetUserNameFromId(owner, false), number_of(name));
}

static bool
take_altered_database(DdlPlan *plan, const AlterDatabaseStmt *stmt)
{
	bool		with_ddl = false;
	ListCell   *cell;

	foreach(cell, stmt->options)
		with_ddl |= strcmp(lfirst_node(DefElem, cell)->defname, "allow_connections") == 0;
	return mgrepl_ddl_take_database(plan, stmt->dbname, with_ddl);
}

/* A statement carries its settings, except the path in which appliers search for libraries. */
static bool
take_database_setting(DdlPlan *plan, const AlterDatabaseSetStmt *stmt)
{
	const char *setting = stmt->setstmt->name;

	return mgrepl_ddl_take_database(plan, stmt->dbname, setting == NULL ||
									pg_strcasecmp(setting, "dynamic_library_path") == 0);
}

static bool
take_commented(DdlPlan *plan, const CommentStmt *stmt)
{
	if (stmt->objtype == OBJECT_ROLE)
		return take_row(plan, strVal(stmt->object));
	return stmt->objtype == OBJECT_DATABASE &&
		mgrepl_ddl_take_database(plan, strVal(stmt->object), false);
}

bool
mgrepl_ddl_take_shared_objects(DdlPlan *plan, Node *parsetree)
{
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_shared_objects(), MG_KEY_KEY_SHARE);
	switch (nodeTag(parsetree))
	{
		case T_CreateRoleStmt:
			return take_new_role(plan, (CreateRoleStmt *) parsetree);
		case T_AlterRoleStmt:
			return take_altered_role(plan, (AlterRoleStmt *) parsetree);
		case T_AlterRoleSetStmt:
			return ((AlterRoleSetStmt *) parsetree)->role != NULL &&
				take_row(plan, name_of(((AlterRoleSetStmt *) parsetree)->role));
		case T_GrantRoleStmt:
			return take_memberships(plan, (GrantRoleStmt *) parsetree);
		case T_DropRoleStmt:
			return take_dropped_roles(plan, (DropRoleStmt *) parsetree);
		case T_RenameStmt:
			return take_renamed_role(plan, (RenameStmt *) parsetree);
		case T_CommentStmt:
			return take_commented(plan, (CommentStmt *) parsetree);
		case T_GrantStmt:
			return take_granted_databases(plan, (GrantStmt *) parsetree);
		case T_AlterDatabaseStmt:
			return take_altered_database(plan, (AlterDatabaseStmt *) parsetree);
		case T_AlterDatabaseSetStmt:
			return take_database_setting(plan, (AlterDatabaseSetStmt *) parsetree);
		case T_AlterOwnerStmt:
			return ((AlterOwnerStmt *) parsetree)->objectType == OBJECT_DATABASE &&
				mgrepl_ddl_take_database_with_owner(plan,
													strVal(((AlterOwnerStmt *) parsetree)->object));
		default:
			return false;
	}
}
