/*
 * pg/ddl/extension.c - files that another node lacks: those of extensions, and
 * without a question beforehand, those of dictionaries and locales.
 *
 * An extension's script is a file of each machine.  Before the statement is ordered, its
 * node asks the others whether they have the same versions (ask.h).  If one says no, the
 * statement is refused.  The version is written into the statement, because what is the
 * newest one here need not be so elsewhere.  What CASCADE installs beside is said before it.
 *
 * A member that was not asked, or did not answer, waits for files that it lacks when it
 * comes to the statement: an operator installs them, and it goes on.  So it does for a
 * dictionary and for a locale (the C library may want a new process).
 *
 * Extensions that are known to write tables without firing triggers are refused.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "core/buf.h"
#include "pg/ddl/extension.h"
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"
#include "pg/util/audit.h"
#include "pg/util/extension.h"
#include "pg/util/run_as.h"
#include "sst/sql_version.h"

/*
 * The name under which a question asks for mgrepl itself.  A package installs the scripts of a
 * release before the server loads its library, so the files alone do not suffice.
 */
#define OWN_LIBRARY		"mgrepl/loaded"

/* What the statement needs: the extension, and with CASCADE what that needs and is not here yet; each before what needs it. */
static const char *const needed_sql =
	"WITH RECURSIVE needed(name, version, depth) AS ("
	" SELECT $1::name, coalesce($2, (SELECT a.default_version FROM pg_catalog.pg_available_extensions() a WHERE a.name = $1)), 0"
	" UNION SELECT a.name, a.default_version, n.depth + 1 FROM needed n"
	" JOIN pg_catalog.pg_available_extension_versions() v ON v.name = n.name AND v.version = n.version"
	" JOIN pg_catalog.pg_available_extensions() a ON a.name = ANY (v.requires)"
	" WHERE n.depth < 32 AND NOT EXISTS (SELECT FROM pg_catalog.pg_extension e WHERE e.extname = a.name))"	/* they may need each other */
	"SELECT name::text, version FROM needed WHERE version IS NOT NULL GROUP BY 1, 2 ORDER BY pg_catalog.max(depth) DESC, 1";

static const char *const have_sql =
	"SELECT 1 FROM pg_catalog.pg_available_extension_versions() v WHERE v.name = $1 AND v.version = $2";

static bool
is_own_library(const char *name)
{
	return strcmp(name, OWN_LIBRARY) == 0;
}

/* ---- extensions that cannot be replicated ---- */

/* These write their own catalogs or storage directly, so the capture triggers miss the changes. */
static const char *const unsupported_extensions[] = {
	"citus",
	"citus_columnar",
	"columnar",					/* Hydra's fork of citus_columnar */
	"pglogical",
	"timescaledb",
};

static void
refuse_if_unsupported(const char *name, bool is_installed)
{
	for (size_t i = 0; i < lengthof(unsupported_extensions); i++)
		if (strcmp(name, unsupported_extensions[i]) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("extension \"%s\" is not supported in a replicated database", name),
					 errdetail("The extension modifies tables without firing triggers, "
							   "so the nodes would diverge."),
					 is_installed ?
					 errhint("Drop the extension, or replicate another database.") :
					 errhint("Create the extension in a database that is not replicated.")));
}

/* This also sees the extensions that CASCADE installs, before their scripts run. */
void
mgrepl_ddl_check_new_extension(Oid extension)
{
	Relation	catalog = table_open(ExtensionRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	/* The new row is not yet visible to the catalog snapshot. */
	ScanKeyInit(&key, Anum_pg_extension_oid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(extension));
	scan = systable_beginscan(catalog, ExtensionOidIndexId, true, SnapshotSelf, 1, &key);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple))
		refuse_if_unsupported(NameStr(((Form_pg_extension) GETSTRUCT(tuple))->extname), false);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* Earlier releases accepted pglogical, so it must not prevent a bootstrap.  Its writes fail. */
void
mgrepl_ddl_check_installed_extensions(void)
{
	for (size_t i = 0; i < lengthof(unsupported_extensions); i++)
		if (strcmp(unsupported_extensions[i], "pglogical") != 0 &&
			OidIsValid(get_extension_oid(unsupported_extensions[i], true)))
			refuse_if_unsupported(unsupported_extensions[i], true);
}

/* ---- the node that asks ---- */

/* NULL: the statement says none. */
static const char *
option_said(Node *parsetree, const char *name)
{
	ListCell   *lc;

	foreach(lc, IsA(parsetree, CreateExtensionStmt) ? ((CreateExtensionStmt *) parsetree)->options
			: ((AlterExtensionStmt *) parsetree)->options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (strcmp(option->defname, name) == 0)
			return defGetString(option);
	}
	return NULL;
}

/*
 * Puts the names and versions into the question, and into `before` the statements that make
 * what CASCADE would, in these versions.  Returns the version of the extension itself, or NULL.
 */
static char *
find_needed(const char *name, const char *version, const char *schema, mg_buf *question, StringInfo before)
{
	Oid			types[] = {NAMEOID, TEXTOID};
	Datum		values[] = {(Datum) 0, version != NULL ? CStringGetTextDatum(version) : (Datum) 0};
	const char	nulls[] = {' ', version != NULL ? ' ' : 'n'};
	MemoryContext caller = CurrentMemoryContext;
	NameData	padded;
	char	   *own = NULL;

	namestrcpy(&padded, name);
	values[0] = NameGetDatum(&padded);
	PushActiveSnapshot(GetLatestSnapshot());
	MG_RUN_WITH_SETTINGS(0);
	{
		/* The user's own operators and types must not run here, where nothing is audited. */
		mgrepl_run_set("search_path", "pg_catalog, pg_temp");
		mgrepl_audit_omit();
		if (SPI_connect() != SPI_OK_CONNECT ||
			SPI_execute_with_args(needed_sql, 2, types, values, nulls, true, 0) != SPI_OK_SELECT)
			elog(ERROR, "could not read the list of available extensions");
	}
	MG_END_RUN();
	mg_buf_put_u16(question, (uint16_t) SPI_processed);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		char	   *needed = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1);
		char	   *needed_version = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2);

		mg_buf_put_text(question, strcmp(needed, OWN_EXTENSION) == 0 ? OWN_LIBRARY : needed);
		mg_buf_put_text(question, needed_version);
		if (strcmp(needed, name) == 0)
			own = MemoryContextStrdup(caller, needed_version);
		else
			appendStringInfo(before, "CREATE EXTENSION IF NOT EXISTS %s VERSION %s%s%s CASCADE;\n", quote_identifier(needed),
							 quote_literal_cstr(needed_version), schema != NULL ? " SCHEMA " : "", schema != NULL ? quote_identifier(schema) : "");
	}
	SPI_finish();
	PopActiveSnapshot();
	return own;
}

static void
report_objection(const MgObjection *no)
{
	if (is_own_library(no->what))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("this version of extension \"%s\" is not available on node \"%s\"", OWN_EXTENSION, no->member),
				 errhint("Upgrade mgrepl on every node and restart it, then try again.")));
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("extension \"%s\" is not available on node \"%s\"", no->what, no->member),
			 errdetail("The extension's files are missing on that node, or are for a different version than on this node."),
			 errhint("Install the same package on every node, then try again.")));
}

char *
mgrepl_ddl_require_files(Node *parsetree, char *sql)
{
	static mg_buf question;
	bool		creates = IsA(parsetree, CreateExtensionStmt);
	const char *said;
	char	   *version;
	StringInfoData before;
	MgObjection no;

	if (!creates && !IsA(parsetree, AlterExtensionStmt))
		return sql;

	/* Do not advise installing an extension on other nodes if it would then be refused. */
	if (creates)
		refuse_if_unsupported(((CreateExtensionStmt *) parsetree)->extname, false);
	said = option_said(parsetree, "new_version");
	if (said != NULL && strlen(said) >= MAXPGPATH)
		return sql;				/* no file has such a name, and a question has no room for it */
	initStringInfo(&before);
	mgrepl_ask_begin(&question, MG_QUESTION_FILES);
	version = find_needed(creates ? ((CreateExtensionStmt *) parsetree)->extname : ((AlterExtensionStmt *) parsetree)->extname,
						  said, option_said(parsetree, "schema"), &question, &before);
	if (version != NULL && mgrepl_ask(&question, &no))
		report_objection(&no);

	if (creates && before.len > 0)
		sql = psprintf("%s%s", before.data, sql);	/* without CASCADE it fails here, and nothing travels */

	/* On a line of its own: the text may end with a comment. */
	if (version == NULL || said != NULL)
		return sql;
	return psprintf("%s\n%s %s", sql, creates ? "VERSION" : "TO", quote_literal_cstr(version));
}

/* ---- in an applier ---- */

bool
mgrepl_ddl_replace_outdated_version(Node *stmt)
{
	List	   *options = NIL;
	ListCell   *lc;

	if (IsA(stmt, CreateExtensionStmt) &&
		strcmp(((CreateExtensionStmt *) stmt)->extname, OWN_EXTENSION) == 0)
		options = ((CreateExtensionStmt *) stmt)->options;
	else if (IsA(stmt, AlterExtensionStmt) &&
			 strcmp(((AlterExtensionStmt *) stmt)->extname, OWN_EXTENSION) == 0)
		options = ((AlterExtensionStmt *) stmt)->options;
	foreach(lc, options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (strcmp(option->defname, "new_version") == 0 &&
			strverscmp(defGetString(option), MG_SQL_OLDEST) < 0)
		{
			option->arg = (Node *) makeString(pstrdup(MG_SQL_OLDEST));
			return true;
		}
	}
	return false;
}

bool
mgrepl_ddl_lacks_files(const ErrorData *error, Node *stmt)
{
	if (error->sqlerrcode == ERRCODE_CONFIG_FILE_ERROR)
		return true;			/* words of a dictionary */
	if (IsA(stmt, DefineStmt) && ((DefineStmt *) stmt)->kind == OBJECT_COLLATION)
		return error->sqlerrcode == ERRCODE_INVALID_PARAMETER_VALUE;	/* "could not create locale" */
	if (!IsA(stmt, CreateExtensionStmt) && !IsA(stmt, AlterExtensionStmt))
		return false;

	/* "is not available", "has no installation script", "has no update path" */
	return error->sqlerrcode == ERRCODE_FEATURE_NOT_SUPPORTED || error->sqlerrcode == ERRCODE_INVALID_PARAMETER_VALUE ||
		error->sqlerrcode == ERRCODE_UNDEFINED_FILE;
}

/* ---- the node that answers ---- */

static bool
is_here(const char *name, const char *version)
{
	Oid			types[] = {NAMEOID, TEXTOID};
	NameData	padded;
	Datum		values[2];
	bool		here;

	namestrcpy(&padded, name);
	values[0] = NameGetDatum(&padded);
	values[1] = CStringGetTextDatum(version);
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute_with_args(have_sql, 2, types, values, NULL, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "could not read the list of available extensions");
	here = SPI_processed > 0;
	SPI_finish();
	return here;
}

static bool
is_usable(const char *name, const char *version)
{
	if (is_own_library(name))
		return strverscmp(version, MGREPL_VERSION) <= 0 && is_here(OWN_EXTENSION, version);
	return is_here(name, version);
}

void
mgrepl_ddl_find_missing_files(mg_reader *asked, char missing[NAMEDATALEN])
{
	char		name[NAMEDATALEN];
	char		version[MGREPL_QUESTION_BYTES];

	for (int n = mg_read_u16(asked); n > 0 && !asked->bad && missing[0] == '\0'; n--)
	{
		mg_read_text(asked, name, sizeof(name));
		mg_read_text(asked, version, sizeof(version));
		if (!asked->bad && !is_usable(name, version))
			strlcpy(missing, name, NAMEDATALEN);
	}
}
