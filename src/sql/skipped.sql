
-- Skipped writesets -----------------------------------------------------------

CREATE FUNCTION mgrepl.skipped_writeset_list(
    OUT seqno bigint, OUT origin_id bigint, OUT submitted_at timestamptz, OUT bytes bigint,
    OUT inserts bigint, OUT updates bigint, OUT deletes bigint, OUT statements bigint,
    OUT tables text[], OUT error text, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_skipped_writeset_rows';
REVOKE ALL ON FUNCTION mgrepl.skipped_writeset_list() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.skipped_writeset_list() IS
'internal: the rows of mgrepl.skipped_writesets';

CREATE VIEW mgrepl.skipped_writesets AS
    SELECT s.seqno, s.origin_id, s.submitted_at, s.bytes, s.inserts, s.updates, s.deletes, s.statements,
           (SELECT pg_catalog.array_agg(DISTINCT t) FROM pg_catalog.unnest(s.tables) AS t) AS tables, s.error, s.database
    FROM mgrepl.skipped_writeset_list() AS s
    ORDER BY s.seqno;
COMMENT ON VIEW mgrepl.skipped_writesets IS
'writesets that were skipped by majority vote and are stored on this node';
COMMENT ON COLUMN mgrepl.skipped_writesets.seqno IS 'seqno of the writeset';
COMMENT ON COLUMN mgrepl.skipped_writesets.origin_id IS 'member ID that its origin had at that time';
COMMENT ON COLUMN mgrepl.skipped_writesets.submitted_at IS 'time of the COMMIT, by the clock of the origin';
COMMENT ON COLUMN mgrepl.skipped_writesets.bytes IS 'size of the writeset';
COMMENT ON COLUMN mgrepl.skipped_writesets.inserts IS 'number of inserted rows';
COMMENT ON COLUMN mgrepl.skipped_writesets.updates IS 'number of updated rows';
COMMENT ON COLUMN mgrepl.skipped_writesets.deletes IS 'number of deleted rows';
COMMENT ON COLUMN mgrepl.skipped_writesets.statements IS 'number of replicated statements, such as DDL and TRUNCATE';
COMMENT ON COLUMN mgrepl.skipped_writesets.tables IS 'tables whose rows it changes or locks; null if there are none';
COMMENT ON COLUMN mgrepl.skipped_writesets.error IS 'reason why the file cannot be read; null if it can';
COMMENT ON COLUMN mgrepl.skipped_writesets.database IS 'database of the writeset; null if it was dropped';
GRANT EXECUTE ON FUNCTION mgrepl.skipped_writeset_list() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.skipped_writesets TO pg_monitor, mgrepl_admin;

CREATE FUNCTION mgrepl.skipped_writeset_sql(seqno bigint) RETURNS SETOF text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_skipped_writeset_sql';
REVOKE ALL ON FUNCTION mgrepl.skipped_writeset_sql(bigint) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.skipped_writeset_sql(bigint) IS
'a skipped writeset as an SQL script that repeats its changes, one statement or comment per row; superusers only';

CREATE FUNCTION mgrepl.replay_skipped_part(seqno bigint, part integer) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_replay_skipped_part';
REVOKE ALL ON FUNCTION mgrepl.replay_skipped_part(bigint, integer) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.replay_skipped_part(bigint, integer) IS
'internal: repeats the changes to one table that mgrepl.skipped_writeset_sql() could not decode in advance';
