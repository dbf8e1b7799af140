
-- Deadlocks over node groups --------------------------------------------------

CREATE FUNCTION mgrepl.lock_blockers(
    OUT node text, OUT pid integer, OUT blocker_node text, OUT blocker_pid integer)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_lock_blockers';
REVOKE ALL ON FUNCTION mgrepl.lock_blockers() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.lock_blockers() IS
'internal: which sessions wait for the cluster-wide locks of which';

-- A process is named "PID NODE".  One that works for a query node has the name of its session
-- there; any other gets the prefix.  Like pg_locks, this is public.
CREATE FUNCTION mgrepl.lock_waits(prefix text)
RETURNS TABLE (waiter text, holder text, since numeric)
LANGUAGE sql VOLATILE PARALLEL UNSAFE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
    WITH s AS MATERIALIZED (
        SELECT node, pid, blocking_pids, wait_event_type,
            xact_start IS NOT NULL AND NOT backend_type ^@ 'mgrepl'
                AND application_name <> 'mgrepl_groups' AS is_busy,
            coalesce(substring(application_name FROM '^ng_[0-9a-f]{8} (.*)'),
                     prefix || left(pid || ' ' || node, 51)) AS name,
            CASE WHEN usename = session_user THEN extract(epoch FROM query_start) END AS since
        FROM mgrepl.sessions WHERE datname = current_database()
    )
    SELECT w.name, h.name, w.since
    FROM (SELECT node, pid, node, unnest(blocking_pids) FROM s
          UNION
          -- This asks the leader, which is needed only for waits between nodes.  These have
          -- no local blocker, and the type Extension until they are shown as lock waits.
          SELECT * FROM mgrepl.lock_blockers()
          WHERE EXISTS (SELECT FROM s w JOIN s h ON w.node <> h.node
              WHERE (w.wait_event_type = 'Extension' OR w.blocking_pids = '{}')
                  AND w.is_busy AND h.is_busy)
         ) e (node, pid, holder_node, holder_pid)
    JOIN s w USING (node, pid)
    JOIN s h ON (h.node, h.pid) = (e.holder_node, e.holder_pid)
$$;
COMMENT ON FUNCTION mgrepl.lock_waits(text) IS
'internal: which sessions of this database wait for which, on all nodes';

CREATE FUNCTION mgrepl.cancel_deadlocked(pid integer) RETURNS boolean
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_cancel_deadlocked';
COMMENT ON FUNCTION mgrepl.cancel_deadlocked(integer) IS
'internal: cancels a statement of the same role with a deadlock error';

CREATE FUNCTION mgrepl.group_waits()
RETURNS TABLE (place text, waiter text, holder text, since numeric)
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY SELECT '', * FROM mgrepl.lock_waits('');
    FOR place IN SELECT g.name FROM mgrepl.groups g LOOP
        BEGIN
            RETURN QUERY SELECT place, r[1], r[2], r[3]::numeric FROM mgrepl.group_query_apart(
                place, format('SELECT * FROM mgrepl.lock_waits(%L)', place || ':')) r;
        EXCEPTION WHEN connection_exception OR operator_intervention
            OR object_not_in_prerequisite_state OR insufficient_resources THEN
            NULL;   -- a cycle among the other groups can still be found
        END;
    END LOOP;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.group_waits() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_waits() IS
'internal: the lock waits of the query cluster and of all reachable groups';

-- The clusters answer at different times, so only waits that two rounds find count.  A cycle's
-- victim is the session that began last to wait in a group.  Only its own node cancels it.
CREATE FUNCTION mgrepl.break_group_deadlocks() RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
    suspects text[] := ARRAY(
        SELECT left(pid || ' ' || (SELECT value FROM mgrepl.status WHERE name = 'node_name'), 51)
        FROM pg_stat_activity
        WHERE datname = current_database() AND state = 'active' AND pid <> pg_backend_pid()
            AND wait_event_type IN ('Extension', 'IPC')
            AND query_start < now() - current_setting('deadlock_timeout')::interval);
BEGIN
    IF suspects = '{}' THEN
        RETURN;
    END IF;
    PERFORM mgrepl.group_query_apart(place, format(
        'SELECT mgrepl.cancel_deadlocked(pid) FROM pg_stat_activity WHERE state = ''active'''
        ' AND application_name = %L AND extract(epoch FROM query_start) = %L',
        'ng_' || left(mgrepl.gtid(), 8) || ' ' || waiter, since), true)
    FROM (
        WITH RECURSIVE waits AS (
            SELECT * FROM mgrepl.group_waits() INTERSECT SELECT * FROM mgrepl.group_waits()
        ), reach AS (
            SELECT waiter, holder FROM waits
            UNION
            SELECT r.waiter, w.holder FROM reach r JOIN waits w ON w.waiter = r.holder
        ), cycles AS (
            SELECT a.waiter, min(a.holder) AS cycle
            FROM reach a JOIN reach b ON (b.waiter, b.holder) = (a.holder, a.waiter) GROUP BY 1
        ), inside AS (
            SELECT w.*, a.cycle FROM waits w JOIN cycles a USING (waiter)
            JOIN cycles b ON (b.waiter, b.cycle) = (w.holder, a.cycle)
        )
        -- Each cluster ends the cycles that lie within it.
        SELECT DISTINCT ON (cycle) * FROM inside i
        WHERE place <> '' AND NOT starts_with(waiter, place || ':')
            AND EXISTS (SELECT FROM inside o WHERE o.cycle = i.cycle AND o.place <> i.place)
        ORDER BY cycle, since DESC NULLS LAST, waiter) victims
    WHERE waiter = ANY (suspects);
END
$$;
REVOKE ALL ON FUNCTION mgrepl.break_group_deadlocks() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.break_group_deadlocks() IS
'internal: ends the deadlocks over several clusters whose victim is on this node';
