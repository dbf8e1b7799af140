/*
 * pg/sst/owner_settings.c - see owner_settings.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_class.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/config/files.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/sst/owner_settings.h"
#include "pg/util/acting.h"
#include "pg/util/run_as.h"

/* In ascending order of precedence */
#define ROLE_SETTINGS_SQL \
	"SELECT unnest(setconfig) FROM pg_db_role_setting" \
	" WHERE setrole IN (0, %u) AND setdatabase IN (0, %u) ORDER BY setrole, setdatabase"

#define RELATED_SCHEMAS_SQL \
	"SELECT pronamespace, 1 FROM pg_depend JOIN pg_proc p ON p.oid = refobjid" \
	" WHERE (classid, objid, refclassid) = ('pg_class'::regclass, %u, 'pg_proc'::regclass)" \
	" UNION SELECT relnamespace, 2 FROM pg_class WHERE oid = %u" \
	" UNION SELECT extnamespace, 3 FROM pg_extension WHERE extnamespace <> 11 ORDER BY 2, 1"

static const char *const settings[] = {
	"search_path", "default_text_search_config", "DateStyle", "IntervalStyle", "TimeZone",
	"timezone_abbreviations", "lc_monetary", "lc_numeric", "lc_time", "bytea_output",
	"extra_float_digits"
};

typedef struct Call
{
	void		(*step) (Oid);
	Oid			relation;
	Oid			owner;
	List	   *config;			/* see pg/config/files.h */
} Call;

/* Returns the first column as strings. */
static List *
query_texts(const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *texts = NIL;

	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the settings of a table's owner");
	MemoryContextSwitchTo(caller);
	for (uint64 i = 0; i < SPI_processed; i++)
		texts = lappend(texts, SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1));
	SPI_finish();
	return texts;
}

static List *
login_configuration(Oid role)
{
	List	   *config = mgrepl_config_read_all();
	ListCell   *cell;

	config = mgrepl_config_put(config, "search_path", mgrepl_config_string(config, "search_path"));
	foreach(cell, query_texts(psprintf(ROLE_SETTINGS_SQL, role, MyDatabaseId)))
	{
		char	   *value = lfirst(cell);
		const char *name = strsep(&value, "=");

		config = mgrepl_config_put(config, name, value);
	}
	return config;
}

static void
extend_path(Call *call)
{
	const char *path = mgrepl_config_string(call->config, "search_path");
	ListCell   *cell;

	foreach(cell, query_texts(psprintf(RELATED_SCHEMAS_SQL, call->relation, call->relation)))
	{
		Oid			schema = atooid(lfirst(cell));

		if (!mgrepl_acting_schema_is_open(schema, call->owner))
			path = psprintf("%s%s%s", path, path[0] != '\0' ? ", " : "",
							quote_identifier(get_namespace_name(schema)));
	}
	call->config = mgrepl_config_put(call->config, "search_path", path);
}

/* An invalid value is logged and ignored, as at a login. */
static void
take_settings(const Call *call)
{
	for (size_t i = 0; i < lengthof(settings); i++)
	{
		const char *value = mgrepl_config_value(call->config, settings[i]);

		if (value != NULL)
			(void) mgrepl_set_session_as(call->owner, settings[i], value, LOG);
	}
}

static void
run_step(void *arg)
{
	const Call *call = arg;

	MG_RUN_AS(call->owner, MG_RUN_RESTRICTED);
	{
		take_settings(call);
		call->step(call->relation);
	}
	MG_END_RUN();
}

/* The longer path is only the second choice, because it could select other overloaded functions. */
void
mgrepl_with_owner_settings(void (*step) (Oid), Oid relation)
{
	HeapTuple	row = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(relation));
	Call		call = {.step = step,.relation = relation};
	ErrorData  *error;

	if (!HeapTupleIsValid(row))
		return;
	call.owner = ((Form_pg_class) GETSTRUCT(row))->relowner;
	call.config = login_configuration(call.owner);
	error = mgrepl_try(run_step, &call);
	if (error == NULL)
		return;
	if (ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION)
		mgrepl_rethrow(error);
	extend_path(&call);
	run_step(&call);
}
