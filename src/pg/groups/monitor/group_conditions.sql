
-- The conditions of node groups; see src/pg/groups/monitor/group_conditions.h ---

-- group_conditions.c relies on the order of the columns.  The caller is the worker that resolves
-- transactions in doubt, so it does not wait for a group that is known to be unreachable.
CREATE FUNCTION mgrepl.group_conditions_read(target text)
RETURNS TABLE (database text, group_name text, node text, condition text, finding text,
    detail text, why text, remedy text, is_fault boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.group_timeout = 2000
AS $$
BEGIN
    IF EXISTS (SELECT FROM mgrepl.stat_groups g
               WHERE (g.database, g.name) = (current_database(), target) AND NOT g.reachable) THEN
        RETURN;
    END IF;
    RETURN QUERY SELECT current_database()::text, target, r[1], r[2], r[3], r[4], r[5], r[6],
        r[7]::boolean
    FROM mgrepl.group_query_apart(target,
        'SELECT node, condition, concat(finding, '' in database '' || quote_ident(database)),'
        ' detail, why, remedy, is_fault FROM mgrepl.conditions'
        ' ORDER BY is_fault DESC, cardinality(forbids) DESC, node LIMIT 8') r;
EXCEPTION WHEN OTHERS THEN
    RAISE DEBUG 'could not read the conditions of group "%": %', target, SQLERRM;
END
$$;
COMMENT ON FUNCTION mgrepl.group_conditions_read(text) IS
'internal: the conditions of a group; none if it does not answer';

CREATE FUNCTION mgrepl.group_conditions_refresh() RETURNS void
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_conditions_refresh';
COMMENT ON FUNCTION mgrepl.group_conditions_refresh() IS
'internal: updates mgrepl.stat_group_conditions';

CREATE FUNCTION mgrepl.group_condition_report() RETURNS json
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_condition_report';
COMMENT ON FUNCTION mgrepl.group_condition_report() IS
'internal: the rows of mgrepl.stat_group_conditions';

CREATE VIEW mgrepl.stat_group_conditions AS
    SELECT * FROM pg_catalog.json_to_recordset(mgrepl.group_condition_report()) AS r (
        database text, group_name text, node text, condition text, is_fault boolean, finding text,
        detail text, why text, remedy text);
COMMENT ON VIEW mgrepl.stat_group_conditions IS
'the conditions that the groups of all databases last reported to this node';
COMMENT ON COLUMN mgrepl.stat_group_conditions.database IS 'the database that uses the group';
COMMENT ON COLUMN mgrepl.stat_group_conditions.group_name IS 'name of the group';
COMMENT ON COLUMN mgrepl.stat_group_conditions.node IS 'the member, or null for the whole group';
COMMENT ON COLUMN mgrepl.stat_group_conditions.condition IS 'stable code of the condition';
COMMENT ON COLUMN mgrepl.stat_group_conditions.is_fault IS 'false if the configuration asks for it';
COMMENT ON COLUMN mgrepl.stat_group_conditions.finding IS 'the condition in words';
COMMENT ON COLUMN mgrepl.stat_group_conditions.detail IS 'the evidence for it';
COMMENT ON COLUMN mgrepl.stat_group_conditions.why IS 'why it matters';
COMMENT ON COLUMN mgrepl.stat_group_conditions.remedy IS 'recommended action, in the group';

REVOKE ALL ON FUNCTION mgrepl.group_conditions_read, mgrepl.group_conditions_refresh,
    mgrepl.group_condition_report FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_condition_report TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.stat_group_conditions TO pg_monitor, mgrepl_admin;
