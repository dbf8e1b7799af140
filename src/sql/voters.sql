
-- Members that keep their votes ---------------------------------------------------

CREATE FUNCTION mgrepl.absent_rows(OUT name text, OUT address text, OUT role text, OUT weight integer)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_absent_rows';
COMMENT ON FUNCTION mgrepl.absent_rows() IS
'internal: the absent members in mgrepl.voters';

CREATE VIEW mgrepl.voters AS
    SELECT m.name, m.address, m.role, m.weight, true AS present FROM mgrepl.members AS m WHERE m.weight > 0
    UNION ALL
    SELECT a.name, a.address, a.role, a.weight, false FROM mgrepl.absent_rows() AS a;
COMMENT ON VIEW mgrepl.voters IS
'the nodes that count in the quorum, including those that have stopped or were evicted';
COMMENT ON COLUMN mgrepl.voters.name IS 'name of the node';
COMMENT ON COLUMN mgrepl.voters.address IS 'its last known replication address';
COMMENT ON COLUMN mgrepl.voters.role IS 'data or arbitrator';
COMMENT ON COLUMN mgrepl.voters.weight IS 'number of its votes';
COMMENT ON COLUMN mgrepl.voters.present IS 'true if it is in mgrepl.members; false if it only keeps its votes';
GRANT SELECT ON mgrepl.voters TO PUBLIC;

CREATE FUNCTION mgrepl.remove_vote(name text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_remove_vote';
REVOKE ALL ON FUNCTION mgrepl.remove_vote(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.remove_vote(text) TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.remove_vote(text) IS
'removes the vote of an absent member, which keeps its key; works while commits are blocked';
