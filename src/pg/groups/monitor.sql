
-- Monitoring of node groups ---------------------------------------------------

-- A size needs a lock, and the caller may be the worker that has to resolve the lock's holder.
CREATE FUNCTION mgrepl.group_sizes(target text) RETURNS TABLE (shard_name regclass, bytes bigint)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY SELECT r[1]::regclass, r[2]::bigint FROM mgrepl.group_query_apart(target, (
        SELECT format('SET LOCAL lock_timeout = 100;'
            ' SELECT n, pg_total_relation_size(to_regclass(n)) FROM unnest(%L::text[]) n',
            array_agg(s.shard_name)) FROM mgrepl.shards s WHERE s.group_name = target)) r;
EXCEPTION WHEN OTHERS THEN
    RAISE NOTICE 'could not read the shard sizes of group "%": %', target, SQLERRM;
END
$$;
COMMENT ON FUNCTION mgrepl.group_sizes(text) IS 'internal: the size of each shard in a group';

CREATE VIEW mgrepl.shard_sizes AS
    WITH size AS MATERIALIZED (SELECT z.* FROM mgrepl.groups g, mgrepl.group_sizes(g.name) z)
    SELECT s.table_name, s.shard, s.group_name, size.bytes
    FROM mgrepl.shards s LEFT JOIN size USING (shard_name);
COMMENT ON VIEW mgrepl.shard_sizes IS 'current size of each shard; queries the groups';
COMMENT ON COLUMN mgrepl.shard_sizes.table_name IS 'the sharded table';
COMMENT ON COLUMN mgrepl.shard_sizes.shard IS 'number of the shard';
COMMENT ON COLUMN mgrepl.shard_sizes.group_name IS 'the group that stores it';
COMMENT ON COLUMN mgrepl.shard_sizes.bytes IS 'size with indexes; null if it could not be read';

-- pg/admin/group_report.c relies on the order and the types of the columns.
CREATE FUNCTION mgrepl.group_probe(target text, OUT error text, OUT reachable bigint,
    OUT shards bigint, OUT bytes bigint, OUT largest_shard_bytes bigint, OUT in_doubt bigint)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    reachable := 0;
    SELECT g.shards INTO shards FROM mgrepl.groups g WHERE g.name = target;
    SELECT 1, count(*) INTO reachable, in_doubt
    FROM mgrepl.group_prepared(target) p WHERE p.age > interval '5 s';
    SELECT sum(z.bytes), max(z.bytes) INTO bytes, largest_shard_bytes
    FROM (SELECT s.bytes FROM mgrepl.group_sizes(target) s UNION ALL SELECT 0 WHERE shards = 0) z;
EXCEPTION WHEN OTHERS THEN
    GET STACKED DIAGNOSTICS error = PG_EXCEPTION_DETAIL;
    error := regexp_replace(concat_ws(': ', SQLERRM, nullif(error, '')), '\s+', ' ', 'g');
END
$$;
COMMENT ON FUNCTION mgrepl.group_probe(text) IS 'internal: checks a group for mgrepl.stat_groups';

CREATE FUNCTION mgrepl.group_report_refresh() RETURNS void
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_report_refresh';
COMMENT ON FUNCTION mgrepl.group_report_refresh() IS 'internal: updates mgrepl.stat_groups';

CREATE FUNCTION mgrepl.group_report() RETURNS json
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_report';
COMMENT ON FUNCTION mgrepl.group_report() IS 'internal: the rows of mgrepl.stat_groups';

CREATE VIEW mgrepl.stat_groups AS
    SELECT * FROM pg_catalog.json_to_recordset(mgrepl.group_report()) AS r (database text,
        name text, reachable boolean, shards bigint, bytes bigint, largest_shard_bytes bigint,
        in_doubt bigint, age_seconds bigint, error text);
COMMENT ON VIEW mgrepl.stat_groups IS 'this node''s last check of the groups of all databases';
COMMENT ON COLUMN mgrepl.stat_groups.database IS 'the database that uses the group';
COMMENT ON COLUMN mgrepl.stat_groups.name IS 'name of the group';
COMMENT ON COLUMN mgrepl.stat_groups.reachable IS 'whether a usable member answered';
COMMENT ON COLUMN mgrepl.stat_groups.shards IS 'number of its shards, of all tables';
COMMENT ON COLUMN mgrepl.stat_groups.bytes IS 'their size with indexes; null if unknown';
COMMENT ON COLUMN mgrepl.stat_groups.largest_shard_bytes IS 'size of the largest one';
COMMENT ON COLUMN mgrepl.stat_groups.in_doubt IS 'transactions prepared more than 5 seconds ago';
COMMENT ON COLUMN mgrepl.stat_groups.age_seconds IS 'time since the check';
COMMENT ON COLUMN mgrepl.stat_groups.error IS 'why the check failed';

REVOKE ALL ON FUNCTION mgrepl.group_sizes, mgrepl.group_probe, mgrepl.group_report_refresh,
    mgrepl.group_report FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_sizes, mgrepl.group_report TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.shard_sizes, mgrepl.stat_groups TO pg_monitor, mgrepl_admin;

CREATE FUNCTION mgrepl.group_member_report() RETURNS json
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_member_report';
COMMENT ON FUNCTION mgrepl.group_member_report() IS
'internal: the rows of mgrepl.stat_group_members';

CREATE VIEW mgrepl.stat_group_members AS
    SELECT * FROM pg_catalog.json_to_recordset(mgrepl.group_member_report()) AS r (database text,
        group_name text, member text, host text, port integer, configured boolean, usable boolean,
        state text, error text, age_seconds bigint, connections integer, max_connections integer,
        reserved_connections integer);
COMMENT ON VIEW mgrepl.stat_group_members IS
'this node''s last check of the members of the groups of all databases';
COMMENT ON COLUMN mgrepl.stat_group_members.database IS 'the database that uses the group';
COMMENT ON COLUMN mgrepl.stat_group_members.group_name IS 'name of the group';
COMMENT ON COLUMN mgrepl.stat_group_members.member IS 'node name of the member; null if unknown';
COMMENT ON COLUMN mgrepl.stat_group_members.host IS 'its host';
COMMENT ON COLUMN mgrepl.stat_group_members.port IS 'its port';
COMMENT ON COLUMN mgrepl.stat_group_members.configured IS
'true if the connection string has this address, false if it was learned from the group';
COMMENT ON COLUMN mgrepl.stat_group_members.usable IS 'whether a new session could write there';
COMMENT ON COLUMN mgrepl.stat_group_members.state IS
'usable, full, not ready, login fails, unreachable, silent, foreign, absent, unlisted or unknown';
COMMENT ON COLUMN mgrepl.stat_group_members.error IS 'why it is not usable';
COMMENT ON COLUMN mgrepl.stat_group_members.age_seconds IS 'time since the check';
COMMENT ON COLUMN mgrepl.stat_group_members.connections IS
'its sessions, of all clients; null if it is not usable';
COMMENT ON COLUMN mgrepl.stat_group_members.max_connections IS 'its max_connections when last read';
COMMENT ON COLUMN mgrepl.stat_group_members.reserved_connections IS
'how many of those the group''s role cannot use';

REVOKE ALL ON FUNCTION mgrepl.group_member_report FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_member_report TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.stat_group_members TO pg_monitor, mgrepl_admin;

CREATE FUNCTION mgrepl.group_learned_members(group_name text) RETURNS text
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_group_learned_members';
COMMENT ON FUNCTION mgrepl.group_learned_members(text) IS
'internal: the learned members of a group, or null if they are already recorded';

-- See src/pg/groups/members/definition.h.
CREATE FUNCTION mgrepl.groups_record_members() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off
SET standard_conforming_strings = on AS $$
DECLARE
    g record;
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.groups WHERE mgrepl.group_learned_members(name) IS NOT NULL)
    THEN
        RETURN;
    END IF;
    PERFORM mgrepl.lock_groups(during_move => true);
    FOR g IN SELECT name, mgrepl.group_learned_members(name) AS members,
            EXISTS (SELECT FROM pg_options_to_table(srvoptions) WHERE option_name = 'members')
        FROM mgrepl.groups JOIN pg_foreign_server ON srvname = name
    LOOP
        CONTINUE WHEN g.members IS NULL;
        EXECUTE format('ALTER SERVER %I OPTIONS (%s members %L)', g.name,
            CASE WHEN g.exists THEN 'SET' ELSE 'ADD' END, g.members);
        RAISE LOG 'mgrepl: learned members of node group "%": %', g.name, g.members;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.groups_record_members() IS
'internal: records the members that this node has learned from the groups';
REVOKE ALL ON FUNCTION mgrepl.group_learned_members, mgrepl.groups_record_members FROM PUBLIC;
