
-- Planned absences ----------------------------------------------------------------

CREATE FUNCTION mgrepl.turn_rows(OUT node text, OUT purpose text, OUT local_pid integer)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_turn_rows';
COMMENT ON FUNCTION mgrepl.turn_rows() IS 'internal: the row of mgrepl.turn';

CREATE VIEW mgrepl.turn AS SELECT * FROM mgrepl.turn_rows();
COMMENT ON VIEW mgrepl.turn IS 'the node to which the leader has granted maintenance';
COMMENT ON COLUMN mgrepl.turn.node IS 'name of that node; null if the maintenance lock is free';
COMMENT ON COLUMN mgrepl.turn.purpose IS 'work, drain, restart, rebuild, repair, leave, expel or space';
COMMENT ON COLUMN mgrepl.turn.local_pid IS
'the session of this node that holds or awaits the maintenance lock';
GRANT SELECT ON mgrepl.turn TO PUBLIC;

CREATE FUNCTION mgrepl.check_turn(purpose text)
RETURNS TABLE (obstacle text, error text, hint text)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_turn';
COMMENT ON FUNCTION mgrepl.check_turn(text) IS
'internal: returns a row if the leader would refuse this node the maintenance lock';

CREATE FUNCTION mgrepl.check_restart() RETURNS TABLE (obstacle text, error text, hint text)
LANGUAGE sql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT * FROM mgrepl.check_turn('restart') $$;
COMMENT ON FUNCTION mgrepl.check_restart() IS
'returns a row if the cluster cannot spare this node for a restart now';

CREATE FUNCTION mgrepl.request_turn(purpose text)
RETURNS TABLE (obstacle text, error text, hint text)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_request_turn';
COMMENT ON FUNCTION mgrepl.request_turn(text) IS
'internal, for mgreplctl: requests the maintenance lock; returns a row unless it is granted';

CREATE FUNCTION mgrepl.end_turn() RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_end_turn';
COMMENT ON FUNCTION mgrepl.end_turn() IS 'internal: withdraws the request of this session';

CREATE FUNCTION mgrepl.take_turn_to_expel(name text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_take_turn_to_expel';
COMMENT ON FUNCTION mgrepl.take_turn_to_expel(text) IS
'internal: the part of mgrepl.expel() for a current member';

REVOKE ALL ON FUNCTION mgrepl.request_turn(text), mgrepl.take_turn_to_expel(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.request_turn(text) TO mgrepl_admin;
