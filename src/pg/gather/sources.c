/*
 * pg/gather/sources.c - see sources.h.
 *
 * A request names only an entry of the list below.  The view of that name must belong to
 * PostgreSQL or to the listed extension, so no user's code runs.  It is read with an ordinary
 * query, so PostgreSQL decides what the role may see.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/gather/sources.h"
#include "pg/submit/role_call.h"
#include "pg/util/extension.h"
#include "pg/util/run_as.h"

#define STATEMENTS_EXTENSION	"pg_stat_statements"

/*
 * The counters of a database begin when they are reset, or when the server discards all statistics,
 * as after a crash or a state transfer.  The latter time is recorded only for the shared counters.
 * Those can also be reset individually, so the earliest of them counts.
 */
#define DATABASE_START_QUERY \
	"SELECT greatest((SELECT stats_reset FROM pg_stat_database" \
	" WHERE datname = current_database()), least((SELECT stats_reset FROM pg_stat_archiver)," \
	" (SELECT stats_reset FROM pg_stat_wal), (SELECT min(stats_reset) FROM pg_stat_slru)))"

/* Since when does a view count? */
typedef enum Start
{
	START_NONE = 0,				/* it shows the present state, or has a column stats_reset */
	START_DATABASE,
	START_STATEMENTS
} Start;

typedef struct Source
{
	const char *name;
	Start		start;
	const char *extension;		/* NULL: the view is in pg_catalog */
} Source;

/* Some of these exist only in later major versions. */
static const Source sources[] = {
	{"pg_stat_all_tables", START_DATABASE},
	{"pg_stat_sys_tables", START_DATABASE},
	{"pg_stat_user_tables", START_DATABASE},
	{"pg_stat_all_indexes", START_DATABASE},
	{"pg_stat_sys_indexes", START_DATABASE},
	{"pg_stat_user_indexes", START_DATABASE},
	{"pg_stat_user_functions", START_DATABASE},
	{"pg_statio_all_tables", START_DATABASE},
	{"pg_statio_sys_tables", START_DATABASE},
	{"pg_statio_user_tables", START_DATABASE},
	{"pg_statio_all_indexes", START_DATABASE},
	{"pg_statio_sys_indexes", START_DATABASE},
	{"pg_statio_user_indexes", START_DATABASE},
	{"pg_statio_all_sequences", START_DATABASE},
	{"pg_statio_sys_sequences", START_DATABASE},
	{"pg_statio_user_sequences", START_DATABASE},

	{"pg_locks"},
	{"pg_prepared_xacts"},
	{"pg_replication_slots"},
	{"pg_stat_activity"},
	{"pg_stat_archiver"},
	{"pg_stat_bgwriter"},
	{"pg_stat_checkpointer"},
	{"pg_stat_database"},
	{"pg_stat_database_conflicts"},
	{"pg_stat_gssapi"},
	{"pg_stat_io"},
	{"pg_stat_progress_analyze"},
	{"pg_stat_progress_basebackup"},
	{"pg_stat_progress_cluster"},
	{"pg_stat_progress_copy"},
	{"pg_stat_progress_create_index"},
	{"pg_stat_progress_vacuum"},
	{"pg_stat_replication"},
	{"pg_stat_replication_slots"},
	{"pg_stat_slru"},
	{"pg_stat_ssl"},
	{"pg_stat_subscription"},
	{"pg_stat_subscription_stats"},
	{"pg_stat_wal"},

	{"pg_stat_statements", START_STATEMENTS, STATEMENTS_EXTENSION},
	{"pg_stat_statements_info", START_NONE, STATEMENTS_EXTENSION},

	/* These resolve what has a meaning only on its own node, such as OIDs and XIDs. */
	{"node_indexes", START_DATABASE, OWN_EXTENSION},
	{"node_progress", START_NONE, OWN_EXTENSION},
	{"node_snapshots", START_NONE, OWN_EXTENSION},
	{"node_statements", START_STATEMENTS, OWN_EXTENSION},
};

/* ---- the list ---- */

static bool
is_genuine(Oid view, const char *extension)
{
	Oid			owner;

	if (get_rel_relkind(view) != RELKIND_VIEW)
		return false;
	if (extension == NULL)
		return view < FirstNormalObjectId && get_rel_namespace(view) == PG_CATALOG_NAMESPACE;
	owner = getExtensionOfObject(RelationRelationId, view);
	return OidIsValid(owner) && owner == get_extension_oid(extension, true);
}

int
mgrepl_source_of_type(Oid type)
{
	Oid			view = get_typ_typrelid(type);
	const char *name = OidIsValid(view) ? get_rel_name(view) : NULL;

	for (int i = 0; name != NULL && i < (int) lengthof(sources); i++)
	{
		if (strcmp(name, sources[i].name) != 0 || !is_genuine(view, sources[i].extension))
			continue;

		/* Other nodes may not have applied a REVOKE yet. */
		if (pg_class_aclcheck(view, GetUserId(), ACL_SELECT) != ACLCHECK_OK)
			aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_VIEW, name);
		return i;
	}
	ereport(ERROR,
			(errcode(ERRCODE_WRONG_OBJECT_TYPE),
			 errmsg("type %s is not the row type of a supported statistics view",
					format_type_be(type)),
			 errhint("Use an argument such as NULL::pg_stat_user_indexes.")));
}

int
mgrepl_source_named(const char *name)
{
	for (int i = 0; i < (int) lengthof(sources); i++)
		if (strcmp(name, sources[i].name) == 0)
			return i;
	ereport(ERROR,
			(errcode(ERRCODE_WRONG_OBJECT_TYPE),
			 errmsg("\"%s\" is not a supported statistics view", name)));
}

const char *
mgrepl_source_name(int source)
{
	return sources[source].name;
}

/* ---- reading ---- */

/* The result lasts until SPI_finish(). */
static const SPITupleTable *
run_query(const char *sql)
{
	if (SPI_execute(sql, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read a statistics view");
	return SPI_tuptable;
}

/* Returns InvalidOid if the extension is not installed. */
static Oid
schema_of(const char *extension)
{
	const SPITupleTable *rows;
	bool		is_null;

	if (extension == NULL)
		return PG_CATALOG_NAMESPACE;
	if (strcmp(extension, OWN_EXTENSION) == 0)
		return get_namespace_oid(OWN_EXTENSION, true);
	rows = run_query(psprintf("SELECT extnamespace FROM pg_extension WHERE extname = %s",
							  quote_literal_cstr(extension)));
	return rows->numvals == 0 ? InvalidOid :
		DatumGetObjectId(SPI_getbinval(rows->vals[0], rows->tupdesc, 1, &is_null));
}

static const SPITupleTable *
read_view(const char *columns, const char *name, const char *extension)
{
	Oid			schema = schema_of(extension);

	if (!is_genuine(get_relname_relid(name, schema), extension))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("view \"%s\" does not exist", name),
				 extension != NULL ?
				 errdetail("Extension \"%s\" must be installed and up to date in this database.",
						   extension) : 0));
	return run_query(psprintf("SELECT %s FROM %s", columns,
							  quote_qualified_identifier(get_namespace_name(schema), name)));
}

/* Returns NULL if the view has no such time. */
static const char *
read_start(Start start)
{
	const SPITupleTable *rows;

	if (start == START_NONE)
		return NULL;
	rows = start == START_DATABASE ? run_query(DATABASE_START_QUERY) :
		read_view("stats_reset", "pg_stat_statements_info", STATEMENTS_EXTENSION);
	return rows->numvals == 1 ? SPI_getvalue(rows->vals[0], rows->tupdesc, 1) : NULL;
}

static void
put_value(StringInfo to, const char *value)
{
	pq_sendbyte(to, value != NULL);
	if (value != NULL)
		mgrepl_call_put_string(to, value);
}

static void
put_rows(StringInfo to, const SPITupleTable *rows)
{
	TupleDesc	desc = rows->tupdesc;
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl statistics row",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext outer = MemoryContextSwitchTo(scratch);

	pq_sendint16(to, (uint16) desc->natts);
	for (int column = 1; column <= desc->natts; column++)
		mgrepl_call_put_string(to, SPI_fname(desc, column));
	for (uint64 i = 0; i < rows->numvals; i++)
	{
		CHECK_FOR_INTERRUPTS();
		for (int column = 1; column <= desc->natts; column++)
			put_value(to, SPI_getvalue(rows->vals[i], desc, column));
		if (to->len > MG_SOURCE_BYTES_MAX)
			ereport(ERROR,
					(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
					 errmsg("statistics view has more than %d bytes", MG_SOURCE_BYTES_MAX),
					 errdetail("It can be read only on each node separately.")));
		MemoryContextReset(scratch);
	}
	MemoryContextSwitchTo(outer);
}

void
mgrepl_source_read(int source, StringInfo to)
{
	const Source *view = &sources[source];

	pgstat_clear_snapshot();	/* as current as the rows of other nodes */
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		const SPITupleTable *rows;

		/* These formats are exact, and any session can parse them. */
		mgrepl_run_set("DateStyle", "ISO");
		mgrepl_run_set("IntervalStyle", "iso_8601");
		mgrepl_run_set("extra_float_digits", "1");
		mgrepl_run_set("quote_all_identifiers", "off");
		mgrepl_run_set("search_path", "pg_catalog, pg_temp");
		SPI_connect();

		/* In this order, a concurrent reset cannot make the period seem too long. */
		rows = read_view("*", view->name, view->extension);
		pgstat_clear_snapshot();
		put_value(to, read_start(view->start));
		put_rows(to, rows);
		SPI_finish();
	}
	MG_END_RUN();
}
