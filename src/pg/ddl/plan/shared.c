/*
 * pg/ddl/plan/shared.c - statements about what all databases of a server share: roles,
 * and databases as objects (databases.h).
 *
 * They are replicated from whichever database they are said in, and run in the
 * replicated one on other nodes.  What concerns tablespaces and the server stays local.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_shdepend.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "parser/scanner.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/shared.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"

bool
mgrepl_ddl_is_shared(const DdlStatementType *type, Node *parsetree)
{
	if (type->object_type != 0)
	{
		ObjectType	kind = DdlField(ObjectType, parsetree, type->object_type);

		if (kind == OBJECT_ROLE || kind == OBJECT_PARAMETER_ACL)
			return true;
	}
	return type->about_roles || mgrepl_database_is_named(parsetree);
}

/* PostgreSQL itself refuses it while the cluster's processes are connected, but FORCE ends them. */
static void
refuse_drop_of_database(DropdbStmt *stmt)
{
	if (mgrepl_ddl_is_own_database(stmt->dbname))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot drop database \"%s\" because it is the main database of a cluster", stmt->dbname),
				 errhint("To restore a dump into it, use pg_restore --clean without --create. "
						 "To empty it, drop its tables or schemas. Other databases can be dropped.")));
}

/* Does it own a database, or have a right, that all nodes know of and no schema holds? */
static bool
has_shared_rights(Oid role, SharedDependencyType type)
{
	Relation	depend = table_open(SharedDependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		found = false;

	ScanKeyInit(&keys[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(AuthIdRelationId));
	ScanKeyInit(&keys[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(role));
	scan = systable_beginscan(depend, SharedDependReferenceIndexId, true, NULL, 2, keys);
	while (!found && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_shdepend form = (Form_pg_shdepend) GETSTRUCT(tuple);

		found = form->deptype == type && (form->classid == ParameterAclRelationId || form->classid == DatabaseRelationId);
	}
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
	return found;
}

/* DROP OWNED and REASSIGN OWNED reach what all databases share, wherever they are said. */
static void
require_no_shared_rights(List *roles, SharedDependencyType type)
{
	ListCell   *lc;

	foreach(lc, roles)
	{
		Oid			role = get_rolespec_oid(lfirst_node(RoleSpec, lc), true);

		if (OidIsValid(role) && has_shared_rights(role, type))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("role \"%s\" has privileges that are replicated", GetUserNameFromId(role, false)),
					 errdetail("This statement would change them on this node only."),
					 errhint("Run it in database \"%s\" first, then here.", mgrepl_database)));
	}
}

/* As long as there is no database to replicate, nobody can say it; and nothing is replicated. */
bool
mgrepl_ddl_server_is_clustered(void)
{
	return OidIsValid(MyDatabaseId) && OidIsValid(mgrepl_replicated_database()) && mgrepl_clustered();
}

/* In a database that is not replicated, its triggers would capture nothing. */
static void
refuse_unreplicated_extension(Node *parsetree)
{
	if (!IsA(parsetree, CreateExtensionStmt) || strcmp(((CreateExtensionStmt *) parsetree)->extname, OWN_EXTENSION) != 0 ||
		mgrepl_in_database() || !mgrepl_ddl_server_is_clustered())
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot create extension \"%s\" in database \"%s\"", OWN_EXTENSION, get_database_name(MyDatabaseId)),
			 errdetail("The database is not replicated."),
			 errhint("Call mgrepl's functions in database \"%s\", or run mgreplctl add-database.", mgrepl_database)));
}

void
mgrepl_ddl_refuse_elsewhere(Node *parsetree)
{
	refuse_unreplicated_extension(parsetree);
	if (!IsA(parsetree, DropdbStmt) && !IsA(parsetree, DropOwnedStmt) && !IsA(parsetree, ReassignOwnedStmt))
		return;

	if ((IsA(parsetree, DropdbStmt) ? mgrepl_in_main_database() : mgrepl_in_database()) || !mgrepl_ddl_server_is_clustered())
		return;
	if (IsA(parsetree, DropdbStmt))
		refuse_drop_of_database((DropdbStmt *) parsetree);
	else if (IsA(parsetree, DropOwnedStmt) && mgrepl_replicate)
		require_no_shared_rights(((DropOwnedStmt *) parsetree)->roles, SHARED_DEPENDENCY_ACL);
	else if (IsA(parsetree, ReassignOwnedStmt) && mgrepl_replicate)
		require_no_shared_rights(((ReassignOwnedStmt *) parsetree)->roles, SHARED_DEPENDENCY_OWNER);
}

static int
encoding_of(Oid database)
{
	HeapTuple	tuple = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));

	return HeapTupleIsValid(tuple) ? ((Form_pg_database) GETSTRUCT(tuple))->encoding : GetDatabaseEncoding();
}

/*
 * Shared catalogs hold bytes.  The database in which a text is read says which bytes an escape
 * stands for, which ones are valid, and where a long name is cut.
 */
void
mgrepl_ddl_require_same_bytes(Node *parsetree, const char *sql)
{
	if (mgrepl_in_database() || encoding_of(mgrepl_replicated_database()) == GetDatabaseEncoding())
		return;
	for (const char *at = sql; *at != '\0'; at++)
		if (IS_HIGHBIT_SET(*at) || pg_strncasecmp(at, "u&'", 3) == 0 || pg_strncasecmp(at, "u&\"", 3) == 0 ||
			(at[0] == '\\' && at[1] != '\0' && strchr("uUx01234567", at[1]) != NULL))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("%s cannot be replicated", CreateCommandName(parsetree)),
					 errdetail("The statement contains an escape sequence or a non-ASCII character, and other nodes would parse it in a database with another encoding."),
					 errhint("Run the statement in the main database, \"%s\".", mgrepl_database)));
}

/* ---- pg_database_owner ---- */

static Oid
owner_of(Oid database)
{
	HeapTuple	tuple = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));

	return HeapTupleIsValid(tuple) ? ((Form_pg_database) GETSTRUCT(tuple))->datdba : InvalidOid;
}

static bool
gives_database_owner_rights(int cache, Oid object, AttrNumber column)
{
	HeapTuple	tuple = SearchSysCacheCopy1(cache, ObjectIdGetDatum(object));
	bool		isnull = true;
	Datum		stored = HeapTupleIsValid(tuple) ? SysCacheGetAttr(cache, tuple, column, &isnull) : (Datum) 0;
	Oid		   *roles;
	int			n = isnull ? 0 : aclmembers(DatumGetAclP(stored), &roles);

	for (int i = 0; i < n; i++)
		if (roles[i] == ROLE_PG_DATABASE_OWNER)
			return true;
	return false;
}

static void
note_if_database_owners(char **name, void *counts)
{
	*(bool *) counts |= owner_of(get_database_oid(*name, true)) == ROLE_PG_DATABASE_OWNER;
}

/* It can be a member of no role.  So only what it owns, is to own, or has rights to can make a difference. */
static bool
database_owner_counts(Node *parsetree)
{
	bool		counts = IsA(parsetree, AlterOwnerStmt) && get_rolespec_oid(((AlterOwnerStmt *) parsetree)->newowner, true) == ROLE_PG_DATABASE_OWNER;
	ListCell   *lc;

	mgrepl_database_visit_names(parsetree, note_if_database_owners, &counts);
	foreach(lc, IsA(parsetree, GrantStmt) ? ((GrantStmt *) parsetree)->objects : NIL)
		if (((GrantStmt *) parsetree)->objtype == OBJECT_PARAMETER_ACL)
			counts |= gives_database_owner_rights(PARAMETERACLOID, ParameterAclLookup(strVal(lfirst(lc)), true), Anum_pg_parameter_acl_paracl);
		else
		{
			Oid			database = get_database_oid(strVal(lfirst(lc)), true);

			/* An owner grants as itself, whatever others may do. */
			counts |= owner_of(database) != GetUserId() && gives_database_owner_rights(DATABASEOID, database, Anum_pg_database_datacl);
		}
	return counts;
}

void
mgrepl_ddl_require_same_rights(Node *parsetree)
{
	Oid			here;
	Oid			there;

	if (mgrepl_in_database() || superuser())
		return;
	here = owner_of(MyDatabaseId);
	there = owner_of(mgrepl_replicated_database());
	if (here != there && (is_member_of_role(GetUserId(), here) || is_member_of_role(GetUserId(), there)) && database_owner_counts(parsetree))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s cannot be replicated", CreateCommandName(parsetree)),
				 errdetail("The statement might depend on the privileges of pg_database_owner, and other nodes would run it in a database with a different owner."),
				 errhint("Run the statement in the main database, \"%s\", or as a superuser.", mgrepl_database)));
}

/* ---- roles that other nodes have dropped ---- */

/* Can a role get this name only by being kept?  `number` is what it holds. */
static bool
looks_kept(const char *name, Oid *number)
{
	int			end = 0;

	return name != NULL && sscanf(name, "dropped_%u_%n", number, &end) == 1 && end > 0;
}

static bool
is_kept(const char *name)
{
	Oid			number;

	return looks_kept(name, &number) && get_role_oid(name, true) == number;
}

static void
count_role(DdlPlan *plan, const char *name)
{
	Oid			number;

	if (is_kept(name))
		plan->n_here++;
	else if (looks_kept(name, &number))
		mgrepl_ddl_refuse(plan, "names a dropped role that only another node has retained",
						  "Run the statement on the node that has the role.");
	else
		plan->n_everywhere++;
}

static void
count_roles(DdlPlan *plan, List *roles)
{
	ListCell   *lc;

	foreach(lc, roles)
		count_role(plan, IsA(lfirst(lc), RoleSpec) ? lfirst_node(RoleSpec, lc)->rolename : lfirst_node(AccessPriv, lc)->priv_name);
}

/* An object that every node has must not name it. */
static void
refuse_kept_roles(DdlPlan *plan, List *roles)
{
	ListCell   *lc;

	foreach(lc, roles)
		if (plan->n_here == 0 && is_kept(lfirst_node(RoleSpec, lc)->rolename))
			mgrepl_ddl_refuse(plan, "names a role that other nodes have dropped", "Use another role.");
}

static void
refuse_kept_name(DdlPlan *plan, const char *name)
{
	Oid			number;

	if (looks_kept(name, &number))
		mgrepl_ddl_refuse(plan, "uses a name of the form reserved for roles that a node retains after another node drops them",
						  "Choose another name.");
}

/* Every node does as the server's first superuser what others have written.  From version 16 on PostgreSQL says no itself. */
static void
refuse_demotion(DdlPlan *plan, AlterRoleStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "superuser") == 0 && !defGetBoolean(lfirst_node(DefElem, lc)) &&
			get_rolespec_oid(stmt->role, true) == BOOTSTRAP_SUPERUSERID)
			mgrepl_ddl_refuse(plan, "would remove the SUPERUSER attribute from the bootstrap superuser, which each node uses to apply replicated changes",
							  "Use NOLOGIN to disable the role instead.");
}

void
mgrepl_ddl_look_for_kept_roles(DdlPlan *plan, Node *parsetree)
{
	switch (nodeTag(parsetree))
	{
		case T_CreateRoleStmt:
			refuse_kept_name(plan, ((CreateRoleStmt *) parsetree)->role);
			break;
		case T_RenameStmt:
			if (((RenameStmt *) parsetree)->renameType != OBJECT_ROLE)
				break;
			refuse_kept_name(plan, ((RenameStmt *) parsetree)->newname);
			count_role(plan, ((RenameStmt *) parsetree)->subname);
			break;
		case T_AlterRoleStmt:
			count_roles(plan, list_make1(((AlterRoleStmt *) parsetree)->role));
			refuse_demotion(plan, (AlterRoleStmt *) parsetree);
			break;
		case T_AlterRoleSetStmt:
			if (((AlterRoleSetStmt *) parsetree)->role != NULL)
				count_roles(plan, list_make1(((AlterRoleSetStmt *) parsetree)->role));
			break;
		case T_DropRoleStmt:
			count_roles(plan, ((DropRoleStmt *) parsetree)->roles);
			break;
		case T_GrantRoleStmt:
			count_roles(plan, ((GrantRoleStmt *) parsetree)->granted_roles);
			count_roles(plan, ((GrantRoleStmt *) parsetree)->grantee_roles);
			break;
		case T_CommentStmt:
			if (((CommentStmt *) parsetree)->objtype == OBJECT_ROLE)
				count_role(plan, strVal(((CommentStmt *) parsetree)->object));
			break;
		case T_DropOwnedStmt:
			count_roles(plan, ((DropOwnedStmt *) parsetree)->roles);
			break;
		case T_ReassignOwnedStmt:
			count_roles(plan, ((ReassignOwnedStmt *) parsetree)->roles);
			break;
		case T_GrantStmt:
			refuse_kept_roles(plan, ((GrantStmt *) parsetree)->grantees);
			break;
		case T_AlterOwnerStmt:
			refuse_kept_roles(plan, list_make1(((AlterOwnerStmt *) parsetree)->newowner));
			break;
		default:
			break;
	}
}

/* ---- passwords ---- */

static DefElem *
password_of(Node *parsetree)
{
	List	   *options = NIL;
	ListCell   *lc;

	if (IsA(parsetree, CreateRoleStmt))
		options = ((CreateRoleStmt *) parsetree)->options;
	else if (IsA(parsetree, AlterRoleStmt))
		options = ((AlterRoleStmt *) parsetree)->options;
	foreach(lc, options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (strcmp(option->defname, "password") == 0 && option->arg != NULL)
			return option;
	}
	return NULL;
}

bool
mgrepl_ddl_sets_password(Node *parsetree)
{
	return password_of(parsetree) != NULL;
}

/* "NULL", or the quoted verifier that the role has now. */
static char *
stored_password(Node *parsetree)
{
	const char *role = IsA(parsetree, CreateRoleStmt) ? ((CreateRoleStmt *) parsetree)->role
		: get_rolespec_name(((AlterRoleStmt *) parsetree)->role);
	HeapTuple	tuple = SearchSysCache1(AUTHNAME, CStringGetDatum(role));
	char	   *password = NULL;
	Datum		value;
	bool		isnull = true;

	if (HeapTupleIsValid(tuple))
	{
		value = SysCacheGetAttr(AUTHNAME, tuple, Anum_pg_authid_rolpassword, &isnull);
		if (!isnull)
			password = quote_literal_cstr(TextDatumGetCString(value));
		ReleaseSysCache(tuple);
	}
	return password != NULL ? password : pstrdup("NULL");
}

/*
 * The scanner finds the literal: the word at the option's place, maybe ENCRYPTED
 * before it, then the literal, which ends where the next token but UESCAPE begins.
 * ENCRYPTED is left out: it means nothing, and the grammar has no NULL behind it.
 */
char *
mgrepl_ddl_with_verifier(Node *parsetree, const char *sql, int sql_location, bool strings)
{
	int			at = password_of(parsetree)->location - Max(sql_location, 0);
	core_yyscan_t scanner;
	core_yy_extra_type extra;
	core_YYSTYPE value;
	YYLTYPE		location;
	int			start = -1;
	int			end = (int) strlen(sql);
	int			skip = 0;

	scanner = scanner_init(sql, &extra, &ScanKeywords, ScanKeywordTokens);
	MgScanStrings(extra, strings);	/* as when the text was parsed */
	while (core_yylex(&value, &location, scanner) != 0)
	{
		if (location < at)
			continue;
		if (pg_strncasecmp(sql + location, "encrypted", 9) == 0 && location == at)
			continue;
		if (start < 0 && pg_strncasecmp(sql + location, "password", 8) == 0)
			continue;
		if (start < 0)
			start = location;
		else if (skip == 0 && pg_strncasecmp(sql + location, "uescape", 7) == 0)
			skip = 2;			/* this word and its literal */
		if (location == start || skip-- > 0)
			continue;
		end = location;
		break;
	}
	scanner_finish(scanner);
	if (start < 0)
		elog(ERROR, "mgrepl: could not find the password in the statement text");
	return psprintf("%.*s PASSWORD %s %s", at, sql, stored_password(parsetree), sql + end);
}
