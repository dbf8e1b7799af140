
-- The condition of members -----------------------------------------------------

CREATE FUNCTION mgrepl.member_health_rows(OUT name text, OUT address text, OUT role text,
    OUT condition text, OUT behind bigint, OUT behind_seconds double precision,
    OUT absent_since timestamptz)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_member_health_rows';
COMMENT ON FUNCTION mgrepl.member_health_rows() IS
'internal: the rows of mgrepl.member_health';

CREATE VIEW mgrepl.member_health AS
    SELECT h.name, h.address, h.role, h.condition, h.behind, h.behind_seconds, h.absent_since
    FROM mgrepl.member_health_rows() AS h;
COMMENT ON VIEW mgrepl.member_health IS
'condition of the members, and of former members that have not returned, as this node sees them';
COMMENT ON COLUMN mgrepl.member_health.name IS 'name of the node';
COMMENT ON COLUMN mgrepl.member_health.address IS 'its last known replication address';
COMMENT ON COLUMN mgrepl.member_health.role IS 'data or arbitrator';
COMMENT ON COLUMN mgrepl.member_health.condition IS
'ok, drained, joining, lagging, disk_full, damaged or silent for a member; evicted, left, missing or damaged for a former member';
COMMENT ON COLUMN mgrepl.member_health.behind IS
'writesets that some member has and this one has not committed';
COMMENT ON COLUMN mgrepl.member_health.behind_seconds IS 'age of the oldest of these writesets';
COMMENT ON COLUMN mgrepl.member_health.absent_since IS
'when this node noticed that the former member was gone';
GRANT SELECT ON mgrepl.member_health TO PUBLIC;

CREATE FUNCTION mgrepl.forget_member(name text) RETURNS boolean
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_forget_member';
REVOKE ALL ON FUNCTION mgrepl.forget_member(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.forget_member(text) TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.forget_member(text) IS
'removes a former member from mgrepl.member_health on this node; returns false if there is none of that name';

CREATE FUNCTION mgrepl.clear_damage() RETURNS boolean
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_clear_damage';
REVOKE ALL ON FUNCTION mgrepl.clear_damage() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.clear_damage() TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.clear_damage() IS
'checks this node''s data files after a repair, and removes its finding of damage; returns false if there is none';

CREATE FUNCTION mgrepl.check_start(OUT condition text, OUT database text, OUT error text,
    OUT hint text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_start';
REVOKE ALL ON FUNCTION mgrepl.check_start() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.check_start() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.check_start() IS
'lists what would make this node serve less after a restart than now';

CREATE FUNCTION mgrepl.check_members(OUT node text, OUT checked boolean)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_members';
REVOKE ALL ON FUNCTION mgrepl.check_members() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.check_members() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.check_members() IS
'runs check_start() on all data members; mgrepl.conditions then shows the results';

CREATE FUNCTION mgrepl.self_test(OUT patch text, OUT result text, OUT detail text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_self_test';
REVOKE ALL ON FUNCTION mgrepl.self_test() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.self_test() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.self_test() IS
'verifies each patch of the server by its behavior; result is passed, skipped or failed';

CREATE FUNCTION mgrepl.check_donors(OUT donor text, OUT error text, OUT hint text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_donors';
REVOKE ALL ON FUNCTION mgrepl.check_donors() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.check_donors() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.check_donors() IS
'makes the checks of a state transfer from each other member, and copies nothing; error is null on success';

-- No REVOKE: the function requires the REPLICATION attribute.
CREATE FUNCTION mgrepl.lacks_need(requirement text, name text, detail text) RETURNS boolean
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_lacks_need';
COMMENT ON FUNCTION mgrepl.lacks_need(text, text, text) IS
'internal: tells a joiner whether this machine also lacks a file or locale that the data needs';

CREATE FUNCTION mgrepl.check_donor(sql_address text) RETURNS TABLE (error text, hint text)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_donor';
REVOKE ALL ON FUNCTION mgrepl.check_donor(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.check_donor(text) IS
'internal: returns a row if this node could not copy the data of that server';

-- No REVOKE: it checks for superuser or REPLICATION itself.
CREATE FUNCTION mgrepl.describe_donation(must_serve boolean,
    OUT gtid text, OUT server_version_num integer, OUT catalog_version integer,
    OUT block_size integer, OUT wal_segment_size bigint, OUT data_checksums boolean,
    OUT "collate" text, OUT ctype text, OUT locale_provider text, OUT collation_version text,
    OUT data_bytes bigint, OUT tablespaces jsonb, OUT extension_version text)
RETURNS record
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_describe_donation';
COMMENT ON FUNCTION mgrepl.describe_donation(boolean) IS
'internal: the result of mgrepl.donate(), without a GTID and without becoming a donor';
