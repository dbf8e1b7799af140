
-- Cluster-wide locks ----------------------------------------------------------

CREATE FUNCTION mgrepl.lock_list(
    OUT node text, OUT pid integer, OUT locktype text, OUT relation regclass,
    OUT key bigint, OUT key2 integer, OUT mode text, OUT granted boolean, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_lock_rows';
REVOKE ALL ON FUNCTION mgrepl.lock_list() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.lock_list() IS
'internal: rows of the view mgrepl.locks';

CREATE VIEW mgrepl.locks AS
    SELECT l.node, l.pid, l.locktype, l.relation, l.key, l.key2, l.mode, l.granted, l.database
    FROM mgrepl.lock_list() AS l;
COMMENT ON VIEW mgrepl.locks IS
'cluster-wide locks that sessions in transparent mode hold or await, on all nodes';
COMMENT ON COLUMN mgrepl.locks.node IS 'node of the session; null if it is no longer a member';
COMMENT ON COLUMN mgrepl.locks.pid IS 'process ID on that node';
COMMENT ON COLUMN mgrepl.locks.locktype IS 'relation, tuple, batch, advisory or object';
COMMENT ON COLUMN mgrepl.locks.relation IS 'table; null for an advisory lock, and in another database';
COMMENT ON COLUMN mgrepl.locks.key IS 'advisory key or its first part, or the hash of a row''s key';
COMMENT ON COLUMN mgrepl.locks.key2 IS 'second part of an advisory key of two integers';
COMMENT ON COLUMN mgrepl.locks.mode IS 'lock mode';
COMMENT ON COLUMN mgrepl.locks.granted IS 'true if the lock is held, false if it is awaited';
COMMENT ON COLUMN mgrepl.locks.database IS 'database of the session';

GRANT EXECUTE ON FUNCTION mgrepl.lock_list() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.locks TO pg_monitor, mgrepl_admin;
