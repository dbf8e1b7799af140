/*
 * cli/maintenance/next_start.c - see next_start.h.
 */
#include "cli/maintenance/next_start.h"

#include "cli/maintenance/member.h"

/* The value that the row `s` of pg_settings will have, as it is written in its file. */
#define NEXT_VALUE \
	"CASE WHEN s.source = 'command line' THEN s.setting ELSE coalesce((SELECT f.setting" \
	" FROM pg_file_settings f WHERE lower(f.name) = s.name ORDER BY seqno DESC LIMIT 1)," \
	" s.boot_val) END"

bool
cli_next_start_check_files(PGconn *conn)
{
	/*
	 * pg_file_settings also reports a valid value that needs a restart as an error.  A setting that
	 * mgrepl has removed, or a number outside its range, causes only a warning at the start.
	 */
	const char *sql = "SELECT format('the server would not start: %s, line %s: %s', f, n, e),"
		" 'Correct the file. Nothing was changed.' FROM (SELECT sourcefile, sourceline, error"
		" FROM pg_file_settings f WHERE NOT EXISTS (SELECT FROM pg_settings s"
		" WHERE s.name = lower(f.name) AND pending_restart) AND sourcefile IS NOT NULL"
		" AND NOT coalesce(f.name ~* '^mgrepl[.]' AND NOT EXISTS (SELECT FROM pg_settings s"
		" WHERE s.name = lower(f.name)"
		" AND (vartype <> 'integer' OR f.setting !~ '^[0-9]+$')), false)"
		" UNION ALL SELECT coalesce(to_jsonb(r) ->> 'file_name', current_setting('hba_file')),"
		" line_number, error FROM pg_hba_file_rules r WHERE type IS NULL) x (f, n, e)"
		" WHERE e IS NOT NULL";

	return cli_execute(conn, "TABLE pg_file_settings") &&	/* sets pending_restart */
		cli_no_problem(cli_query(conn, sql, 0, NULL));
}

bool
cli_next_start_loads_library(PGconn *conn, bool *result)
{
	return cli_member_test(conn, "SELECT EXISTS (SELECT FROM pg_settings s, regexp_matches("
						   NEXT_VALUE ", '\"[^\"]*\"|[^,[:space:]]+', 'g') m"
						   " WHERE s.name = 'shared_preload_libraries'"
						   " AND btrim(m[1], '\"') ~ '(^|/)mgrepl([.]so)?$')", result);
}

/* A server does not start unless the replication origins of its last checkpoint fit. */
bool
cli_next_start_check_without_library(PGconn *conn)
{
	const char *sql = "SELECT format('without mgrepl, the server would not start with %s = %s',"
		" s.name, value), format('Set it to %s or more until mgreplctl uninstall is done.', needed)"
		" FROM pg_settings s, btrim(" NEXT_VALUE ") value,"
		" (SELECT count(*) FROM pg_replication_origin_status) o (needed)"
		" WHERE s.name = CASE WHEN current_setting('server_version_num')::integer >= 180000"
		"  THEN 'max_active_replication_origins' ELSE 'max_replication_slots' END"
		" AND substring(value FROM '^[0-9]+$')::bigint < needed";

	return cli_no_problem(cli_query(conn, sql, 0, NULL));
}

/* PostgreSQL accepts any unambiguous prefix of a Boolean value. */
bool
cli_next_start_check_alter_system(PGconn *conn)
{
	const char *sql = "SELECT 'the node could not be undrained, because its configuration turns"
		" allow_alter_system off', 'Keep that setting on. Nothing was changed.' FROM pg_settings s"
		" WHERE s.name = 'allow_alter_system' AND " NEXT_VALUE " ~* '^(of|[fn0])'";

	return cli_no_problem(cli_query(conn, sql, 0, NULL));
}
