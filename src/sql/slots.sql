
-- Replication slots -----------------------------------------------------------

CREATE FUNCTION mgrepl.slot_rows(OUT slot_name text, OUT datid oid, OUT kind text, OUT state text,
    OUT home text, OUT movable boolean, OUT lag_bytes bigint, OUT retained_bytes bigint)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_slot_rows';
COMMENT ON FUNCTION mgrepl.slot_rows() IS
'internal: rows of the view mgrepl.slots';

CREATE VIEW mgrepl.slots AS
    SELECT s.slot_name, d.datname::text AS database, s.kind, s.state, s.home, s.movable,
           s.lag_bytes, s.retained_bytes
    FROM mgrepl.slot_rows() AS s LEFT JOIN pg_catalog.pg_database AS d ON d.oid = s.datid;
COMMENT ON VIEW mgrepl.slots IS 'replication slots of this node, and logical slots of the cluster';
COMMENT ON COLUMN mgrepl.slots.slot_name IS 'name of the slot';
COMMENT ON COLUMN mgrepl.slots.database IS 'database of a logical slot';
COMMENT ON COLUMN mgrepl.slots.kind IS 'ordinary, cluster, spare, table copy, temporary or physical';
COMMENT ON COLUMN mgrepl.slots.state IS 'active, idle, remote, missing, incomplete, stale or lost';
COMMENT ON COLUMN mgrepl.slots.home IS 'node that has the ordinary slots of the database';
COMMENT ON COLUMN mgrepl.slots.movable IS 'true if an ordinary slot can be moved to this node';
COMMENT ON COLUMN mgrepl.slots.lag_bytes IS 'WAL of this node after the confirmed position';
COMMENT ON COLUMN mgrepl.slots.retained_bytes IS 'WAL that this node keeps for the slot';
GRANT SELECT ON mgrepl.slots TO PUBLIC;

-- Like PostgreSQL's slot functions, it requires the REPLICATION attribute.
CREATE FUNCTION mgrepl.move_slots(force boolean DEFAULT false) RETURNS SETOF text
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_move_slots';
COMMENT ON FUNCTION mgrepl.move_slots(boolean) IS
'moves the ordinary logical slots of this database to this node, and returns their names';
