
-- Conflicts -------------------------------------------------------------------

CREATE FUNCTION mgrepl.conflict_list(
    OUT occurred_at timestamptz, OUT kind text, OUT relid oid, OUT table_name text, OUT key text,
    OUT winner_node text, OUT winner_seqno bigint, OUT pid integer, OUT usename text,
    OUT application_name text, OUT statement text, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_conflict_rows';
COMMENT ON FUNCTION mgrepl.conflict_list() IS 'internal: rows of the view mgrepl.conflicts';

CREATE VIEW mgrepl.conflicts AS
    SELECT c.occurred_at, c.kind, c.relid, c.table_name, c.key,
           (SELECT s.node_name FROM mgrepl.stat_node AS s) AS loser_node,
           c.winner_node, c.winner_seqno, c.pid, c.usename, c.application_name, c.statement,
           c.database
    FROM mgrepl.conflict_list() AS c;
COMMENT ON VIEW mgrepl.conflicts IS 'the last 256 conflicts that transactions of this node lost';
COMMENT ON COLUMN mgrepl.conflicts.occurred_at IS 'time of the failure';
COMMENT ON COLUMN mgrepl.conflicts.kind IS 'certification, or abort by an applier';
COMMENT ON COLUMN mgrepl.conflicts.relid IS 'OID of the table; null if unknown or in another database';
COMMENT ON COLUMN mgrepl.conflicts.table_name IS 'qualified name of the table';
COMMENT ON COLUMN mgrepl.conflicts.key IS 'key of the row; null if unknown, not readable or in another database';
COMMENT ON COLUMN mgrepl.conflicts.loser_node IS 'this node';
COMMENT ON COLUMN mgrepl.conflicts.winner_node IS 'node of the winning transaction';
COMMENT ON COLUMN mgrepl.conflicts.winner_seqno IS 'its seqno; null if it was not ordered yet';
COMMENT ON COLUMN mgrepl.conflicts.pid IS 'process ID of the losing session';
COMMENT ON COLUMN mgrepl.conflicts.usename IS 'user of that session';
COMMENT ON COLUMN mgrepl.conflicts.application_name IS 'application of that session';
COMMENT ON COLUMN mgrepl.conflicts.statement IS 'its last statement that changed the table';
COMMENT ON COLUMN mgrepl.conflicts.database IS 'database of the table; null if it was dropped';

CREATE FUNCTION mgrepl.conflict_count_list(
    OUT relid oid, OUT table_name text, OUT cert_failures bigint, OUT bf_aborts bigint,
    OUT last_conflict timestamptz, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_conflict_count_rows';
COMMENT ON FUNCTION mgrepl.conflict_count_list() IS
'internal: rows of the view mgrepl.stat_conflicts';

CREATE VIEW mgrepl.stat_conflicts AS
    SELECT c.relid, c.table_name, c.cert_failures + c.bf_aborts AS conflicts,
           c.cert_failures, c.bf_aborts, c.last_conflict, c.database
    FROM mgrepl.conflict_count_list() AS c;
COMMENT ON VIEW mgrepl.stat_conflicts IS 'conflicts that this node lost since its start, by table';
COMMENT ON COLUMN mgrepl.stat_conflicts.relid IS 'OID of the table; null if unknown or in another database';
COMMENT ON COLUMN mgrepl.stat_conflicts.table_name IS 'qualified name of the table';
COMMENT ON COLUMN mgrepl.stat_conflicts.conflicts IS 'sum of the next two columns';
COMMENT ON COLUMN mgrepl.stat_conflicts.cert_failures IS 'failed certifications';
COMMENT ON COLUMN mgrepl.stat_conflicts.bf_aborts IS 'transactions that an applier aborted';
COMMENT ON COLUMN mgrepl.stat_conflicts.last_conflict IS 'time of the latest one';
COMMENT ON COLUMN mgrepl.stat_conflicts.database IS 'database of the table; null if it was dropped';

GRANT SELECT ON mgrepl.conflicts, mgrepl.stat_conflicts TO PUBLIC;
