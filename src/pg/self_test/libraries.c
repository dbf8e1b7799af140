/*
 * pg/self_test/libraries.c - probes for the calls of other libraries, and for postgres_fdw.
 *
 * No probe connects to another server.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "executor/spi.h"
#include "foreign/foreign.h"
#include "libpq-fe.h"
#include "miscadmin.h"
#include "utils/snapmgr.h"

#include "pg/groups/redirect.h"
#include "pg/hooks/libraries.h"
#include "pg/patch/library_calls.h"
#include "pg/patch/postgres_fdw.h"
#include "pg/self_test/probe.h"

#define FETCH_SIZE	77

static bool has_connected_to_spi = false;
static Oid	last_server = InvalidOid;

static bool
has_library(const char *name)
{
	return access(psprintf("%s/%s" DLSUFFIX, pkglib_path, name), F_OK) == 0;
}

static int
note_spi_connect(int options)
{
	has_connected_to_spi = true;
	return SPI_connect_ext(options);
}

/* PL/pgSQL is built and linked as the server's extensions are. */
void
mgrepl_probe_library_calls(void)
{
	const MgRedirection call = {(pg_funcptr_t) SPI_connect_ext, (pg_funcptr_t) note_spi_connect};
	InlineCodeBlock block = {
		.type = T_InlineCodeBlock, .source_text = "BEGIN END", .atomic = true
	};
	PGFunction	handler = (PGFunction)
		load_external_function("$libdir/plpgsql", "plpgsql_inline_handler", true, NULL);

	(void) mgrepl_library_calls_redirect_in((pg_funcptr_t) handler, &call, 1);
	PushActiveSnapshot(GetTransactionSnapshot());
	(void) DirectFunctionCall1(handler, PointerGetDatum(&block));
	MG_PROBE_EXPECT(has_connected_to_spi, "a library's call to the server was not redirected");

	/* Every installation has this library, and none preloads it. */
	load_file("$libdir/utf8_and_iso8859_1", false);
	MG_PROBE_EXPECT(mgrepl_libraries_loaded_later() > 0, "the loading of a library went unnoticed");
}

/* ---- postgres_fdw ---- */

/* The wrapper and the server cannot be temporary, but the rollback removes them. */
static void
create_foreign_table(void)
{
	const char *name = psprintf("mgrepl_self_test_%d", MyProcPid);

	if (!has_library("postgres_fdw"))
		mgrepl_probe_skip("postgres_fdw is not installed");
	(void) mgrepl_probe_sql(psprintf("CREATE FUNCTION pg_temp.handler() RETURNS fdw_handler"
									 " LANGUAGE C AS '" MG_FDW_LIBRARY "', 'postgres_fdw_handler';"
									 "CREATE FOREIGN DATA WRAPPER %s HANDLER pg_temp.handler;"
									 "CREATE SERVER %s FOREIGN DATA WRAPPER %s"
									 " OPTIONS (host '/dev/null', fetch_size '%d');"
									 "CREATE USER MAPPING FOR PUBLIC SERVER %s;"
									 "CREATE FOREIGN TABLE pg_temp.f (a int, b int) SERVER %s",
									 name, name, name, FETCH_SIZE, name, name));
	CommandCounterIncrement();
}

static ForeignServer *
note_server(Oid server)
{
	last_server = server;
	return GetForeignServer(server);
}

static void
trap_connection(void)
{
	MG_PROBE_EXPECT(OidIsValid(last_server), "postgres_fdw did not look up its server");
	mgrepl_probe_trap();
}

/* Two functions, so that each redirection can be undone. */
static void
trap_connection_start(void)
{
	trap_connection();
	elog(ERROR, "the trap has returned");
}

void
mgrepl_probe_postgres_fdw(void)
{
	MgRedirection calls[] = {
		{(pg_funcptr_t) GetForeignServer, (pg_funcptr_t) note_server},
		{(pg_funcptr_t) PQconnectdbParams, trap_connection},
		{(pg_funcptr_t) PQconnectStartParams, trap_connection_start}
	};
	bool		is_trapped;

	create_foreign_table();
	(void) mgrepl_fdw_redirect(calls, lengthof(calls));
	is_trapped = mgrepl_probe_is_trapped("SELECT FROM f") &&
		mgrepl_probe_is_trapped("DELETE FROM f");
	for (size_t i = 0; i < lengthof(calls); i++)
		calls[i] = (MgRedirection) {calls[i].to, calls[i].from};
	(void) mgrepl_fdw_redirect(calls, lengthof(calls));
	MG_PROBE_EXPECT(is_trapped, "the connection of postgres_fdw was not intercepted");
	MG_PROBE_EXPECT(mgrepl_redirect_install(), "postgres_fdw uses other functions of libpq");
}

static ForeignScan *
plan_foreign_scan(const char *sql)
{
	Plan	   *plan = mgrepl_probe_plan(sql)->planTree;

	while (plan != NULL && !IsA(plan, ForeignScan))
		plan = outerPlan(plan);
	MG_PROBE_EXPECT(plan != NULL, "there is no foreign scan in: %s", sql);
	return (ForeignScan *) plan;
}

static char *
sql_of(const List *private)
{
	MG_PROBE_EXPECT(private != NIL && linitial(private) != NULL && IsA(linitial(private), String),
					"a plan of postgres_fdw does not begin with its SQL");
	return strVal(linitial(private));
}

static void
check_change(const char *sql, List *returned)
{
	List	   *private = plan_foreign_scan(sql)->fdw_private;

	MG_PROBE_EXPECT(equal(private, mgrepl_fdw_change_list(sql_of(private), returned != NIL,
														  returned, true)),
					"postgres_fdw has another plan for: %s", sql);
}

static void
check_added_condition(void)
{
	ForeignScan *added = plan_foreign_scan("SELECT b FROM f WHERE a < 1 FOR SHARE");
	ForeignScan *own = plan_foreign_scan("SELECT b FROM f WHERE a < 1 AND b < 2 FOR SHARE");

	mgrepl_fdw_scan_add_condition(added, "((b < 2))");
	MG_PROBE_EXPECT(equal(added->fdw_private, own->fdw_private),
					"postgres_fdw writes the conditions of a scan differently");
	MG_PROBE_EXPECT(list_length(own->fdw_recheck_quals) == 2,
					"a scan of postgres_fdw does not list the conditions that it sends");
}

/* Compares the lists that mgrepl builds with those of postgres_fdw itself. */
void
mgrepl_probe_fdw_plans(void)
{
	List	   *second = list_make1_int(2);
	List	   *private;
	const char *returning;
	char	   *sql;

	create_foreign_table();
	PushActiveSnapshot(GetTransactionSnapshot());
	private = plan_foreign_scan("SELECT b FROM f")->fdw_private;
	MG_PROBE_EXPECT(equal(private, mgrepl_fdw_scan_list(sql_of(private), second, FETCH_SIZE)),
					"postgres_fdw has another plan for a scan");
	sql = sql_of(plan_foreign_scan("SELECT b FROM f FOR UPDATE")->fdw_private);
	MG_PROBE_EXPECT(strcmp(sql + Max(strlen(sql), 11) - 11, " FOR UPDATE") == 0,
					"a locking scan of postgres_fdw does not end with FOR UPDATE");
	check_added_condition();
	check_change("UPDATE f SET b = 1", NIL);
	check_change("UPDATE f SET b = 1 RETURNING b", second);

	private = linitial(castNode(ModifyTable, mgrepl_probe_plan("INSERT INTO f VALUES (1, 1)"
															   " RETURNING b")->planTree)
					   ->fdwPrivLists);
	sql = sql_of(private);
	returning = strstr(sql, " RETURNING");
	MG_PROBE_EXPECT(returning != NULL &&
					equal(private, mgrepl_fdw_insert_list(sql, list_make2_int(1, 2),
														  (int) (returning - sql), true, second)),
					"postgres_fdw has another plan for INSERT");
}
