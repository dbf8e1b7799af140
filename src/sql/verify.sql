
-- Background verification ------------------------------------------------------

CREATE FUNCTION mgrepl.verify(wait boolean DEFAULT true) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_verify';
REVOKE ALL ON FUNCTION mgrepl.verify(boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.verify(boolean) IS
'compares the tables of all members now, at full speed; see mgrepl.verify_findings for the result';

CREATE FUNCTION mgrepl.verify_finding_list(
    OUT table_name text, OUT result text, OUT nodes text, OUT seqno bigint, OUT found_at timestamptz,
    OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_verify_finding_rows';
REVOKE ALL ON FUNCTION mgrepl.verify_finding_list() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.verify_finding_list() IS
'internal: rows of the view mgrepl.verify_findings';

CREATE VIEW mgrepl.verify_findings AS
    SELECT f.table_name, f.result, f.nodes, f.seqno, f.found_at, f.database
    FROM mgrepl.verify_finding_list() AS f;
COMMENT ON VIEW mgrepl.verify_findings IS
'tables that verification found to differ between members, or could not compare';
COMMENT ON COLUMN mgrepl.verify_findings.table_name IS 'qualified name of the table; null for the list of tables, and for damage that was found elsewhere';
COMMENT ON COLUMN mgrepl.verify_findings.result IS 'damaged, rows differ, rows may differ, definition differs or not compared';
COMMENT ON COLUMN mgrepl.verify_findings.nodes IS 'members that are damaged, or differ from the majority; all members if there is no majority';
COMMENT ON COLUMN mgrepl.verify_findings.seqno IS 'seqno at which the difference was confirmed';
COMMENT ON COLUMN mgrepl.verify_findings.found_at IS 'time of the finding';
COMMENT ON COLUMN mgrepl.verify_findings.database IS 'database of the table';

CREATE FUNCTION mgrepl.verify_total_rows(
    OUT passes bigint, OUT running_since timestamptz, OUT finished_at timestamptz,
    OUT nodes integer, OUT tables integer, OUT rows bigint)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_verify_total_rows';
REVOKE ALL ON FUNCTION mgrepl.verify_total_rows() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.verify_total_rows() IS
'internal: the row of the view mgrepl.stat_verify';

CREATE VIEW mgrepl.stat_verify AS
    SELECT t.passes, t.running_since, t.finished_at, t.nodes, t.tables, t.rows FROM mgrepl.verify_total_rows() AS t;
COMMENT ON VIEW mgrepl.stat_verify IS
'progress of background verification';
COMMENT ON COLUMN mgrepl.stat_verify.passes IS 'passes completed since server start';
COMMENT ON COLUMN mgrepl.stat_verify.running_since IS 'start time of the current pass; null if none is running';
COMMENT ON COLUMN mgrepl.stat_verify.finished_at IS 'end time of the last complete pass';
COMMENT ON COLUMN mgrepl.stat_verify.nodes IS 'fewest members that took part in a comparison of that pass';
COMMENT ON COLUMN mgrepl.stat_verify.tables IS 'tables that the pass compared completely';
COMMENT ON COLUMN mgrepl.stat_verify.rows IS 'rows that the pass compared';

GRANT EXECUTE ON FUNCTION mgrepl.verify(boolean) TO mgrepl_admin;
GRANT EXECUTE ON FUNCTION mgrepl.verify_finding_list(), mgrepl.verify_total_rows() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.verify_findings, mgrepl.stat_verify TO pg_monitor, mgrepl_admin;
