/*
 * pg/ddl/plan/databases.c - see databases.h.
 *
 * The origin runs the statement as one server does, but that the files of a dropped database
 * go behind the commit: until then the cluster can still say no.  What travels of CREATE DATABASE is
 * what came of it: templates, and with them all defaults, are each node's own.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/multixact.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_tablespace.h"
#include "commands/comment.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "commands/seclabel.h"
#include "common/relpath.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/portal.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/capture/capture.h"
#include "pg/conflict/make_way.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/storage/served_database.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/util/waits.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"

PG_FUNCTION_INFO_V1(mgrepl_make_database);

/* So many digits have room behind the name of a database that is kept. */
#define NAMESAKES_MAX	9999

/* So long mgrepl.leave() waits for the files of one more database. */
#define FILES_LOOK_MS	100L
#define FILES_LOOKS		150

/* ---- which databases a statement names ---- */

typedef void (*Visit) (char **name, void *arg);

bool
mgrepl_ddl_is_own_database(const char *name)
{
	Oid			database = name != NULL ? get_database_oid(name, true) : InvalidOid;

	return OidIsValid(database) && database == mgrepl_replicated_database();
}

void
mgrepl_ddl_kept_name(char *to, size_t cap, Oid number, const char *name)
{
	snprintf(to, cap, "dropped_%u_%.*s", number, pg_mbcliplen(name, (int) strlen(name), 40), name);
}

void
mgrepl_database_visit_names(Node *stmt, Visit visit, void *arg)
{
	Node	   *object = NULL;
	ListCell   *lc;

	switch (nodeTag(stmt))
	{
		case T_CreatedbStmt:
			visit(&((CreatedbStmt *) stmt)->dbname, arg);
			break;
		case T_DropdbStmt:
			visit(&((DropdbStmt *) stmt)->dbname, arg);
			break;
		case T_AlterDatabaseStmt:
			visit(&((AlterDatabaseStmt *) stmt)->dbname, arg);
			break;
		case T_AlterDatabaseSetStmt:
			visit(&((AlterDatabaseSetStmt *) stmt)->dbname, arg);
			break;
		case T_AlterRoleSetStmt:
			if (((AlterRoleSetStmt *) stmt)->database != NULL)
				visit(&((AlterRoleSetStmt *) stmt)->database, arg);
			break;
		case T_RenameStmt:
			if (((RenameStmt *) stmt)->renameType == OBJECT_DATABASE)
				visit(&((RenameStmt *) stmt)->subname, arg);
			break;
		case T_GrantStmt:
			foreach(lc, ((GrantStmt *) stmt)->objtype == OBJECT_DATABASE ? ((GrantStmt *) stmt)->objects : NIL)
				visit(&strVal(lfirst(lc)), arg);
			break;
		case T_CommentStmt:
			object = ((CommentStmt *) stmt)->objtype == OBJECT_DATABASE ? ((CommentStmt *) stmt)->object : NULL;
			break;
		case T_SecLabelStmt:
			object = ((SecLabelStmt *) stmt)->objtype == OBJECT_DATABASE ? ((SecLabelStmt *) stmt)->object : NULL;
			break;
		case T_AlterOwnerStmt:
			object = ((AlterOwnerStmt *) stmt)->objectType == OBJECT_DATABASE ? ((AlterOwnerStmt *) stmt)->object : NULL;
			break;
		default:
			break;
	}
	if (object != NULL)
		visit(&strVal(object), arg);
}

static void
note_any(char **name, void *arg)
{
	*(bool *) arg = true;
}

bool
mgrepl_database_is_named(Node *parsetree)
{
	bool		any = false;

	mgrepl_database_visit_names(parsetree, note_any, &any);
	return any;
}

static void
note_own(char **name, void *arg)
{
	*(bool *) arg |= mgrepl_ddl_is_own_database(*name);
}

static void
note_replicated(char **name, void *arg)
{
	*(bool *) arg |= mgrepl_database_is_replicated(get_database_oid(*name, true));
}

bool
mgrepl_database_is_other(Node *parsetree)
{
	bool		own = false;

	mgrepl_database_visit_names(parsetree, note_own, &own);
	return !own && mgrepl_database_is_named(parsetree);
}

/* ---- what has been dropped elsewhere ---- */

/* Is it a name of a database that one node has alone, since it was dropped elsewhere?  `number` is what it holds. */
static bool
looks_dropped(const char *name, Oid *number)
{
	int			end = 0;

	return sscanf(name, "dropped_%u_%n", number, &end) == 1 && end > 0;
}

/* A database from a dump can have the name already. */
static void
dropped_name(char to[NAMEDATALEN], Oid database, const char *name)
{
	size_t		len;
	Oid			other;

	mgrepl_ddl_kept_name(to, NAMEDATALEN, database, name);
	len = strlen(to);
	for (int i = 1; i <= NAMESAKES_MAX && OidIsValid(other = get_database_oid(to, true)) && other != database; i++)
		snprintf(to + len, NAMEDATALEN - len, "%d", i);
}

MgDatabaseWork
mgrepl_database_work(const FormData_pg_database *database)
{
	Oid			number;

	if (looks_dropped(NameStr(database->datname), &number) && number == database->oid)
		return database->datallowconn ? MG_DATABASE_NO_WORK : MG_DATABASE_TO_DROP;
	return OidIsValid(database->dattablespace) ? MG_DATABASE_NO_WORK : MG_DATABASE_TO_MAKE;
}

/* The first one that is not there goes to *arg. */
static void
hold(char **name, void *arg)
{
	Oid			database = get_database_oid(*name, true);

	if (OidIsValid(database) && database != mgrepl_replicated_database())
		LockSharedObject(DatabaseRelationId, database, 0, AccessShareLock);
	AcceptInvalidationMessages();
	if (!OidIsValid(database) && *(char **) arg == NULL)
		*(char **) arg = *name;
}

/* ---- the origin ---- */

/* Its files come when somebody connects to it. */
static void
require_files(const char *template)
{
	HeapTuple	row = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(get_database_oid(template, true)));

	if (mgrepl_ddl_is_own_database(template))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot use replicated database \"%s\" as a template", template),
				 errdetail("Replication processes are connected to the database."),
				 errhint("Copy it with pg_dump and psql.")));
	if (!HeapTupleIsValid(row))
		return;					/* PostgreSQL says so */
	if (mgrepl_database_work((Form_pg_database) GETSTRUCT(row)) == MG_DATABASE_TO_MAKE)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("template database \"%s\" was created by another node and has not been used on this node", template),
				 errhint("The contents of the database are not replicated. Run the statement on the node that has the contents, or connect to the template once on this node to copy it empty.")));
	ReleaseSysCache(row);
}

void
mgrepl_database_hold(Node *parsetree)
{
	char	   *missing = NULL;

	if (IsA(parsetree, CreatedbStmt))
	{
		const char *template = mgrepl_database_option((CreatedbStmt *) parsetree, "template");

		require_files(template != NULL ? template : MG_DEFAULT_TEMPLATE);
	}
	if (!IsA(parsetree, CreatedbStmt) && !IsA(parsetree, DropdbStmt))
		mgrepl_database_visit_names(parsetree, hold, &missing);
	mgrepl_database_vacate(parsetree);
}

static void
plan_name(char **name, void *arg)
{
	DdlPlan    *plan = arg;
	Oid			number;

	/* Whatever its number is: the restore of a dump makes such a database anew. */
	if (looks_dropped(*name, &number) && !mgrepl_ddl_is_own_database(*name))
		plan->n_here++;
	else
	{
		plan->n_everywhere++;
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_other_database(*name), MG_KEY_UPDATE);
	}
}

/* A database that was kept here has its OID in its name.  Another one with such a name may be on all nodes. */
static void
warn_if_namesake(char **name, void *arg)
{
	Oid			number;
	Oid			database = looks_dropped(*name, &number) ? get_database_oid(*name, true) : InvalidOid;

	if (OidIsValid(database) && database != number)
		ereport(WARNING,
				(errmsg("database \"%s\" is changed on this node only", *name),
				 errdetail("Its name has the form reserved for databases that a node retains after another node drops them."),
				 errhint("If the database also exists on other nodes, run the statement on each of them.")));
}

void
mgrepl_database_tell_alone(Node *parsetree)
{
	mgrepl_database_visit_names(parsetree, warn_if_namesake, NULL);
}

void
mgrepl_database_plan(DdlPlan *plan, Node *parsetree)
{
	char	   *fresh = IsA(parsetree, CreatedbStmt) ? ((CreatedbStmt *) parsetree)->dbname :
		IsA(parsetree, RenameStmt) && ((RenameStmt *) parsetree)->renameType == OBJECT_DATABASE ? ((RenameStmt *) parsetree)->newname : NULL;
	Oid			number;

	mgrepl_database_visit_names(parsetree, plan_name, plan);
	if (fresh == NULL || plan->n_here > 0)
		return;
	if (looks_dropped(fresh, &number))
		mgrepl_ddl_refuse(plan, "uses a name of the form reserved for databases that a node retains after another node drops them", "Choose another name.");
	else
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_other_database(fresh), MG_KEY_UPDATE);
}

static const char *
provider_name(char provider)
{
	return provider == COLLPROVIDER_ICU ? "icu" : provider == COLLPROVIDER_LIBC ? "libc" : "builtin";
}

static void
add_text(StringInfo sql, const char *option, HeapTuple row, int column)
{
	bool		isnull = true;
	Datum		value = column > 0 ? SysCacheGetAttr(DATABASEOID, row, column, &isnull) : (Datum) 0;

	if (!isnull)
		appendStringInfo(sql, " %s %s", option, quote_literal_cstr(TextDatumGetCString(value)));
}

/* How it may be used, as CREATE and ALTER DATABASE say it. */
static void
add_use(StringInfo sql, Form_pg_database form)
{
	appendStringInfo(sql, " IS_TEMPLATE %s ALLOW_CONNECTIONS %s CONNECTION LIMIT %d",
					 form->datistemplate ? "true" : "false", form->datallowconn ? "true" : "false",
					 Max(form->datconnlimit, DATCONNLIMIT_UNLIMITED)); /* less: the server has crashed in a DROP DATABASE */
}

char *
mgrepl_database_wording(HeapTuple row)
{
	Form_pg_database form = (Form_pg_database) GETSTRUCT(row);
	StringInfoData sql;

	initStringInfo(&sql);
	appendStringInfo(&sql, "CREATE DATABASE %s OWNER %s TEMPLATE template0 ENCODING '%s' LOCALE_PROVIDER %s",
					 quote_identifier(NameStr(form->datname)), quote_literal_cstr(GetUserNameFromId(form->datdba, false)),
					 pg_encoding_to_char(form->encoding), provider_name(form->datlocprovider));
	add_text(&sql, "LC_COLLATE", row, Anum_pg_database_datcollate);
	add_text(&sql, "LC_CTYPE", row, Anum_pg_database_datctype);
	add_text(&sql, form->datlocprovider == COLLPROVIDER_ICU ? "ICU_LOCALE" : "BUILTIN_LOCALE", row, MG_DATABASE_LOCALE);
	add_text(&sql, "ICU_RULES", row, MG_DATABASE_ICU_RULES);
	appendStringInfo(&sql, " IS_TEMPLATE %s ALLOW_CONNECTIONS %s CONNECTION LIMIT %d",
					 form->datistemplate ? "true" : "false", form->datallowconn ? "true" : "false",
					 Max(form->datconnlimit, DATCONNLIMIT_UNLIMITED));	/* less: the server has crashed in a DROP DATABASE */
	return sql.data;
}

char *
mgrepl_database_created(const CreatedbStmt *stmt)
{
	HeapTuple	row;
	char	   *sql;

	CommandCounterIncrement();
	row = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(get_database_oid(stmt->dbname, false)));
	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for database \"%s\"", stmt->dbname);
	sql = mgrepl_database_wording(row);
	ReleaseSysCache(row);
	return sql;
}

/* The role that commits need not be the one that was allowed to change the catalog. */
static void
capture_as_superuser(const char *sql)
{
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	{
		mgrepl_capture_statement(sql);
	}
	MG_END_RUN();
}

bool
mgrepl_database_capture_altered(void)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	bool		travels = true;
	SysScanDesc scan;
	HeapTuple	row;

	CommandCounterIncrement();
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (travels && HeapTupleIsValid(row = systable_getnext(scan)))
	{
		Form_pg_database form = (Form_pg_database) GETSTRUCT(row);
		StringInfoData sql;

		if (!TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->t_data)))
			continue;
		travels = form->datconnlimit >= DATCONNLIMIT_UNLIMITED && (form->datallowconn || form->oid != mgrepl_replicated_database());
		initStringInfo(&sql);
		appendStringInfo(&sql, "ALTER DATABASE %s", quote_identifier(NameStr(form->datname)));
		add_use(&sql, form);
		capture_as_superuser(sql.data);
		mgrepl_capture_key(mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE));
		mgrepl_capture_key(mg_key_make(mgrepl_key_hash_other_database(NameStr(form->datname)), MG_KEY_UPDATE));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return travels;
}

void
mgrepl_database_tell(const CreatedbStmt *stmt)
{
	Oid			number;

	if (looks_dropped(stmt->dbname, &number))
		ereport(WARNING,
				(errmsg("database \"%s\" is created on this node only", stmt->dbname),
				 errdetail("Its name has the form reserved for databases that a node retains after another node drops them."),
				 errhint("Choose another name to create the database on all nodes.")));
	else if (!mgrepl_database_statement_is_pending())
		ereport(NOTICE,
				(errmsg("contents of database \"%s\" will not be replicated", stmt->dbname),
				 errdetail("It is not listed in mgrepl.databases.")));
}

/* ---- an applier: rows of pg_database ---- */

static bool leaves_work = false;	/* this transaction */

void
mgrepl_database_xact_end(bool is_commit)
{
	if (leaves_work && is_commit)
	{
		pg_atomic_write_u32(&mgrepl_shared->database_work, 1);
		mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
	}
	leaves_work = false;
}

void
mgrepl_database_change(Oid database, const MgDatabaseChange *changes, int n)
{
	Relation	catalog = table_open(DatabaseRelationId, RowExclusiveLock);
	HeapTuple	old = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));
	Datum		values[Natts_pg_database] = {0};
	bool		nulls[Natts_pg_database] = {false};
	bool		replaces[Natts_pg_database] = {false};
	HeapTuple	new;

	if (!HeapTupleIsValid(old))
		elog(ERROR, "cache lookup failed for database %u", database);
	for (int i = 0; i < n; i++)
	{
		values[changes[i].column - 1] = changes[i].value;
		nulls[changes[i].column - 1] = changes[i].isnull;
		replaces[changes[i].column - 1] = true;
	}
	LockTuple(catalog, &old->t_self, InplaceUpdateTupleLock);
	new = heap_modify_tuple(old, RelationGetDescr(catalog), values, nulls, replaces);
	mgrepl_catalog_update(catalog, &old->t_self, new);
	UnlockTuple(catalog, &old->t_self, InplaceUpdateTupleLock);
	table_close(catalog, NoLock);
	CommandCounterIncrement();
}

void
mgrepl_database_make_young(Oid database)
{
	MgDatabaseChange ages[] = {
		{Anum_pg_database_datfrozenxid, TransactionIdGetDatum(ReadNextTransactionId())},
		{Anum_pg_database_datminmxid, MultiXactIdGetDatum(ReadNextMultiXactId())},
	};

	mgrepl_database_change(database, ages, lengthof(ages));
}

static void
set_owner(Oid database, Oid owner)
{
	deleteSharedDependencyRecordsFor(DatabaseRelationId, database, 0);
	recordDependencyOnOwner(DatabaseRelationId, database, owner);
}

/*
 * One of this name that only this node has may belong to another role.  Who could make
 * or drop one elsewhere has no right to that.
 */
static bool
is_of_another(Oid database, const char *name)
{
	if (MgOwnsDatabase(database, GetUserId()))
		return false;
	ereport(LOG,
			(errmsg("mgrepl: skipping replicated statement for database \"%s\", which is owned by another role on this node", name),
			 errhint("On this node, use SET mgrepl.replicate = off to drop or rename the database, then run CREATE DATABASE.")));
	return true;
}

/* ---- made ---- */

static MgDatabaseChange
text_change(int column, const char *value)
{
	return (MgDatabaseChange) {column, value != NULL ? CStringGetTextDatum(value) : (Datum) 0, value == NULL};
}

/* Files of a database that was being made when the server crashed may have a number that no row has. */
Oid
mgrepl_database_free_oid(void)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	Oid			number;

	do
		number = GetNewOidWithIndex(catalog, DatabaseOidIndexId, Anum_pg_database_oid);
	while (access(GetDatabasePath(number, DEFAULTTABLESPACE_OID), F_OK) == 0);
	table_close(catalog, AccessShareLock);
	return number;
}

/* The replicated database lends it a row, of which nothing stays but what means nothing without files. */
static Oid
insert_row(const char *name, Oid owner)
{
	Relation	catalog = table_open(DatabaseRelationId, RowExclusiveLock);
	HeapTuple	lent = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(MyDatabaseId));
	Datum		values[Natts_pg_database] = {0};
	bool		nulls[Natts_pg_database] = {false};
	bool		replaces[Natts_pg_database] = {false};
	NameData	datname;
	Oid			database = mgrepl_database_free_oid();

	if (!HeapTupleIsValid(lent))
		elog(ERROR, "cache lookup failed for database %u", MyDatabaseId);
	namestrcpy(&datname, name);
	values[Anum_pg_database_oid - 1] = ObjectIdGetDatum(database);
	replaces[Anum_pg_database_oid - 1] = true;
	values[Anum_pg_database_datname - 1] = NameGetDatum(&datname);
	replaces[Anum_pg_database_datname - 1] = true;
	values[Anum_pg_database_dattablespace - 1] = ObjectIdGetDatum(InvalidOid);
	replaces[Anum_pg_database_dattablespace - 1] = true;
	nulls[Anum_pg_database_datcollversion - 1] = true;
	replaces[Anum_pg_database_datcollversion - 1] = true;
	mgrepl_catalog_insert(catalog, heap_modify_tuple(lent, RelationGetDescr(catalog), values, nulls, replaces));
	table_close(catalog, NoLock);
	CommandCounterIncrement();
	mgrepl_database_make_young(database);
	return database;
}

/* What it holds may be guarded by nothing else. */
static bool
keeps_roles_out(Oid database)
{
	HeapTuple	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));

	return HeapTupleIsValid(row) &&
		(!((Form_pg_database) GETSTRUCT(row))->datallowconn || !heap_attisnull(row, Anum_pg_database_datacl, NULL));
}

static void
make(const CreatedbStmt *stmt)
{
	const char *provider = mgrepl_database_option(stmt, "locale_provider");
	Oid			owner = get_role_oid(mgrepl_database_option(stmt, "owner"), false);
	Oid			database = get_database_oid(stmt->dbname, true);
	MgDatabaseChange rights[] = {
		{Anum_pg_database_datdba, ObjectIdGetDatum(owner)},
		{Anum_pg_database_datacl, (Datum) 0, true},
		{Anum_pg_database_datistemplate, BoolGetDatum(strcmp(mgrepl_database_option(stmt, "is_template"), "true") == 0)},
		{Anum_pg_database_datallowconn, BoolGetDatum(strcmp(mgrepl_database_option(stmt, "allow_connections"), "true") == 0)},
		{Anum_pg_database_datconnlimit, Int32GetDatum(atoi(mgrepl_database_option(stmt, "connection_limit")))},
	};

	if (OidIsValid(database) && is_of_another(database, stmt->dbname))
		return;
	if (OidIsValid(database) && mgrepl_is_applier && keeps_roles_out(database))
	{
		ereport(LOG,
				(errmsg("mgrepl: skipping replicated CREATE DATABASE for existing database \"%s\"", stmt->dbname),
				 errdetail("The database has its own privileges on this node and is left unchanged."),
				 errhint("If the owner and privileges should be the same on all nodes, set them again.")));
		return;
	}
	if (OidIsValid(database))
		ereport(LOG,
				(errmsg("mgrepl: database \"%s\" created by another node already exists on this node", stmt->dbname),
				 errdetail("Its contents are retained.")));
	else
	{
		MgDatabaseChange locale[] = {
			{Anum_pg_database_encoding, Int32GetDatum(pg_char_to_encoding(mgrepl_database_option(stmt, "encoding")))},
			{Anum_pg_database_datlocprovider, CharGetDatum(provider[0] == 'l' ? COLLPROVIDER_LIBC : provider[0])},
			text_change(Anum_pg_database_datcollate, mgrepl_database_option(stmt, "lc_collate")),
			text_change(Anum_pg_database_datctype, mgrepl_database_option(stmt, "lc_ctype")),
			text_change(MG_DATABASE_LOCALE, mgrepl_database_option(stmt, provider[0] == 'i' ? "icu_locale" : "builtin_locale")),
			text_change(MG_DATABASE_ICU_RULES, mgrepl_database_option(stmt, "icu_rules")),
		};

		database = insert_row(stmt->dbname, owner);
		mgrepl_database_change(database, locale, lengthof(locale) - (MG_DATABASE_ICU_RULES == 0));
	}
	mgrepl_database_change(database, rights, lengthof(rights));
	set_owner(database, owner);
	leaves_work |= strcmp(stmt->dbname, MG_DEFAULT_TEMPLATE) == 0;
}

/* make_database(statement text): a copy by statements is loaded, and the donor has this one, too */
Datum
mgrepl_make_database(PG_FUNCTION_ARGS)
{
	static const char *const needed[] = {"owner", "encoding", "locale_provider", "lc_collate", "lc_ctype", "is_template", "allow_connections", "connection_limit"};
	List	   *statements = pg_parse_query(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	const CreatedbStmt *stmt;

	mgrepl_require_main_database();
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to call mgrepl.make_database()"),
				 errhint("This function is intended for use by mgrepl-sst-dump.")));
	if (list_length(statements) != 1 || !IsA(linitial_node(RawStmt, statements)->stmt, CreatedbStmt))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("argument is not a CREATE DATABASE statement"),
				 errhint("This function is intended for use by mgrepl-sst-dump.")));
	stmt = (CreatedbStmt *) linitial_node(RawStmt, statements)->stmt;
	for (size_t i = 0; i < lengthof(needed); i++)
		if (mgrepl_database_option(stmt, needed[i]) == NULL)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("CREATE DATABASE statement lacks the option \"%s\"", needed[i]),
					 errhint("This function is intended for use by mgrepl-sst-dump.")));
	make(stmt);
	PG_RETURN_VOID();
}

/* ---- dropped ---- */

/* No list of rights would mean that every role may connect. */
static Datum
rights_of_superusers(void)
{
	AclItem		public = {.ai_grantee = ACL_ID_PUBLIC,.ai_grantor = BOOTSTRAP_SUPERUSERID,.ai_privs = ACL_ALL_RIGHTS_DATABASE};

	return PointerGetDatum(aclupdate(acldefault(OBJECT_DATABASE, BOOTSTRAP_SUPERUSERID), &public, ACL_MODECHG_DEL,
									 BOOTSTRAP_SUPERUSERID, DROP_RESTRICT));
}

/* It goes out of the way under another name, and its files later. */
static void
close_for_good(const char *name, Oid database, int limit)
{
	char		kept[NAMEDATALEN];
	NameData	datname = {0};
	MgDatabaseChange changes[] = {
		{Anum_pg_database_datname, NameGetDatum(&datname)},
		{Anum_pg_database_datdba, ObjectIdGetDatum(BOOTSTRAP_SUPERUSERID)},
		{Anum_pg_database_datacl, rights_of_superusers()},
		{Anum_pg_database_datistemplate, BoolGetDatum(false)},
		{Anum_pg_database_datallowconn, BoolGetDatum(false)},
		{Anum_pg_database_datconnlimit, Int32GetDatum(limit)},
	};

	dropped_name(kept, database, name);
	namestrcpy(&datname, kept);
	mgrepl_database_change(database, changes, lengthof(changes));
	set_owner(database, BOOTSTRAP_SUPERUSERID);
	leaves_work = true;
}

static void
terminate(void *database)
{
	TerminateOtherDBBackends(*(Oid *) database);
}

/* With the rights of the role that has said FORCE.  The applier does not wait for them, and goes on if they stay. */
static void
end_sessions(const char *name, Oid database)
{
	ErrorData  *error = mgrepl_try(terminate, &database);

	if (error != NULL)
		ereport(LOG,
				(errmsg("mgrepl: could not terminate sessions of database \"%s\", which another node dropped with FORCE: %s", name, error->message),
				 errhint("Terminate the sessions with pg_terminate_backend().")));
}

/* whole: with all that it holds, which is so on the node where it is said. */
static void
drop(const char *name, Oid database, bool whole)
{
	HeapTuple	row;

	if (mgrepl_database_number_of(database) != 0)
	{
		mgrepl_database_evict_all(database);
		mgrepl_database_map_remove(database);
		dropDatabaseDependencies(database); /* its roles can be dropped at once */
		whole = true;
	}
	else if (is_of_another(database, name))
		return;
	LockSharedObject(DatabaseRelationId, database, 0, AccessExclusiveLock);	/* its files may just be made */
	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));
	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for database %u", database);
	DropSetting(database, InvalidOid);
	DeleteSharedComments(database, DatabaseRelationId);
	DeleteSharedSecurityLabel(database, DatabaseRelationId);
	if (mgrepl_database_work((Form_pg_database) GETSTRUCT(row)) == MG_DATABASE_TO_MAKE)
	{
		Relation	catalog = table_open(DatabaseRelationId, RowExclusiveLock);

		mgrepl_catalog_delete(catalog, &row->t_self);
		table_close(catalog, NoLock);
		deleteSharedDependencyRecordsFor(DatabaseRelationId, database, 0);
		CommandCounterIncrement();
	}
	else						/* 0: nobody looks into it; less than unlimited: its files are gone in part */
		close_for_good(name, database, whole ? 0 : Min(((Form_pg_database) GETSTRUCT(row))->datconnlimit, DATCONNLIMIT_UNLIMITED));
}

void
mgrepl_database_put_aside(const char *name)
{
	Oid			database = get_database_oid(name, true);

	if (OidIsValid(database) && mgrepl_in_trial() && mgrepl_served_is_claimed(database))
	{
		mgrepl_trial_differs = true;
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_DATABASE),
				 errmsg("database \"%s\" already exists, and is in use; to replicate it, use "
						"mgreplctl add-database", name)));
	}
	if (OidIsValid(database) && !mgrepl_database_is_replicated(database))
		drop(name, database, false);
	if (OidIsValid(get_database_oid(name, true)))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_DATABASE),
				 errmsg("database \"%s\" already exists", name),
				 errhint("Drop or rename it on this node, with mgrepl.replicate set to off.")));
}

/* ---- dropped by this node ---- */

static char closed[NAMEDATALEN];	/* the name of the one that this session has closed last; "": none */

/* Would PostgreSQL refuse it, for another reason than its sessions? */
static bool
must_stay(Oid database)
{
	HeapTuple	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));
	int			slots;
	int			active_slots;

	(void) ReplicationSlotsCountDBSlots(database, &slots, &active_slots);
	return !HeapTupleIsValid(row) || !MgOwnsDatabase(database, GetUserId()) || ((Form_pg_database) GETSTRUCT(row))->datistemplate ||
		database == MyDatabaseId || active_slots > 0 || CountDBSubscriptions(database) > 0;
}

bool
mgrepl_database_close(const DropdbStmt *stmt)
{
	Oid			database = get_database_oid(stmt->dbname, true);
	int			sessions;
	int			prepared;

	closed[0] = '\0';
	if (!OidIsValid(database))
		return false;
	LockSharedObject(DatabaseRelationId, database, 0, AccessExclusiveLock);
	if (get_database_oid(stmt->dbname, true) != database || must_stay(database))
		return false;
	if (mgrepl_database_is_forced(stmt))
		TerminateOtherDBBackends(database);
	if (CountOtherDBBackends(database, &sessions, &prepared))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" is being accessed by other users", stmt->dbname),
				 errdetail("There are %d other session(s) and %d prepared transaction(s) using the database.", sessions, prepared),
				 errhint("End the sessions and prepared transactions. DROP DATABASE ... WITH (FORCE) disconnects the sessions.")));
	if (mgrepl_database_number_of(database) == 0)
		mgrepl_make_way_note_local();	/* an applier in its place would keep what the database holds */
	drop(stmt->dbname, database, true);
	dropped_name(closed, database, stmt->dbname);
	return true;
}

static void
remove_files(void *name)
{
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	{
		/* The worker may have been first, or there were no files. */
		mgrepl_run_set("client_min_messages", "warning");
		dropdb(name, true, false);
	}
	MG_END_RUN();
}

void
mgrepl_database_remove_closed(void)
{
	ErrorData  *error;

	if (closed[0] == '\0')
		return;
	mgrepl_ddl_next_transaction();
	PushActiveSnapshot(GetTransactionSnapshot());
	error = mgrepl_try(remove_files, closed);
	PopActiveSnapshot();
	if (error != NULL)
		ereport(WARNING,
				(errmsg("database was dropped, but its files could not be removed on this node: %s", error->message),
				 errhint("The node will remove the files automatically. Until then, pg_database lists the database as \"%s\".", closed)));
}

/* ---- a node that has left ---- */

/* Their names go to `names`. */
static int
count_without_files(StringInfo names)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	SysScanDesc scan;
	HeapTuple	row;
	int			n = 0;

	resetStringInfo(names);
	InvalidateCatalogSnapshot();
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
		if (mgrepl_database_work((Form_pg_database) GETSTRUCT(row)) == MG_DATABASE_TO_MAKE)
			appendStringInfo(names, "%s%s", n++ > 0 ? ", " : "", quote_identifier(NameStr(((Form_pg_database) GETSTRUCT(row))->datname)));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return n;
}

void
mgrepl_database_await_files(bool are_coming)
{
	StringInfoData names;
	int			n;
	int			before = 0;

	initStringInfo(&names);
	for (int looks = 0; (n = count_without_files(&names)) > 0 && are_coming && looks < FILES_LOOKS; before = n)
	{
		looks = n < before ? 0 : looks + 1;
		mgrepl_sleep(FILES_LOOK_MS, MG_WAIT_SESSION);
	}
	if (n > 0)
		ereport(WARNING,
				(errmsg("this node has left the cluster, but has no files for some databases created by other nodes: %s", names.data),
				 errdetail("A server without mgrepl cannot connect to or vacuum these databases."),
				 errhint("Connect to each of these databases once before running this server without mgrepl.")));
}

/* ---- renamed ---- */

static void
rename_to(const char *name, Oid database, const char *newname)
{
	NameData	datname = {0};
	MgDatabaseChange change = {Anum_pg_database_datname, NameGetDatum(&datname)};

	if (mgrepl_database_number_of(database) != 0)
		mgrepl_database_put_aside(newname);
	else if (is_of_another(database, name))
		return;
	namestrcpy(&datname, newname);
	if (OidIsValid(get_database_oid(newname, true)))
		ereport(LOG,
				(errmsg("mgrepl: skipping replicated rename of database \"%s\" because database \"%s\" already exists on this node",
						name, newname)));
	else
		mgrepl_database_change(database, &change, 1);
	leaves_work |= strcmp(newname, MG_DEFAULT_TEMPLATE) == 0;
}

/* ---- any statement ---- */

static char origin_database[NAMEDATALEN];	/* "": an older version, which sends statements about that one only */

void
mgrepl_database_set_origin(const char *name)
{
	strlcpy(origin_database, name, sizeof(origin_database));
}

static void
put_own(char **name, void *arg)
{
	if (origin_database[0] == '\0' || strcmp(*name, origin_database) == 0)
		*name = get_database_name(mgrepl_replicated_database());
}

static void
leave_missing_out(GrantStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->objects)
		if (!OidIsValid(get_database_oid(strVal(lfirst(lc)), true)))
			stmt->objects = foreach_delete_current(stmt->objects, lc);
}

/* A DROP DATABASE of this node did not come to its end: PostgreSQL ends whatever process alters that one. */
static bool
is_half_dropped(const char *name)
{
	HeapTuple	row = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(get_database_oid(name, true)));
	bool		half;

	if (!HeapTupleIsValid(row))
		return false;
	half = ((Form_pg_database) GETSTRUCT(row))->datconnlimit < DATCONNLIMIT_UNLIMITED;
	ReleaseSysCache(row);
	return half;
}

bool
mgrepl_database_carry_out(Node *stmt)
{
	char	   *missing = NULL;

	mgrepl_database_visit_names(stmt, put_own, NULL);
	if (IsA(stmt, CreatedbStmt))
	{
		make((CreatedbStmt *) stmt);
		return true;
	}
	mgrepl_database_visit_names(stmt, hold, &missing);
	if (missing != NULL)
	{
		ereport(LOG,
				(errmsg("mgrepl: skipping replicated statement for database \"%s\", which does not exist on this node", missing)));
		if (!IsA(stmt, GrantStmt))
			return true;
		leave_missing_out((GrantStmt *) stmt);
		return ((GrantStmt *) stmt)->objects == NIL;
	}
	if (IsA(stmt, AlterDatabaseStmt) && is_half_dropped(((AlterDatabaseStmt *) stmt)->dbname))
	{
		ereport(LOG,
				(errmsg("mgrepl: skipping replicated ALTER DATABASE for invalid database \"%s\"",
						((AlterDatabaseStmt *) stmt)->dbname),
				 errdetail("A DROP DATABASE on this node was interrupted."),
				 errhint("Use DROP DATABASE to finish dropping it.")));
		return true;
	}
	if (IsA(stmt, DropdbStmt))
	{
		const char *name = ((DropdbStmt *) stmt)->dbname;
		Oid			database = get_database_oid(name, false);
		bool		forced = mgrepl_database_is_forced((DropdbStmt *) stmt) && MgOwnsDatabase(database, GetUserId());

		drop(name, database, false);
		if (forced)
			end_sessions(name, database);
		return true;
	}
	if (IsA(stmt, RenameStmt) && ((RenameStmt *) stmt)->renameType == OBJECT_DATABASE)
	{
		RenameStmt *rename = (RenameStmt *) stmt;

		rename_to(rename->subname, get_database_oid(rename->subname, false), rename->newname);
		return true;
	}
	return false;
}

/* CREATE comes again at its turn: its owner is there by then. */
bool
mgrepl_database_pass_over(const ErrorData *error, Node *stmt)
{
	bool		replicated = false;

	mgrepl_database_visit_names(stmt, note_replicated, &replicated);
	if (IsA(stmt, CreatedbStmt) || replicated || !mgrepl_database_is_other(stmt))
		return false;
	ereport(LOG,
			(errmsg("mgrepl: skipping replicated statement that failed for a non-replicated database: %s",
					error->message)));
	return true;
}
