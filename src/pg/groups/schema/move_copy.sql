
-- The phase "copy" of a move; see move.sql ---------------------------------------
--
-- A cursor in the source has the batches of one snapshot.  It also has the log entries which that
-- snapshot contains, and they are deleted with their batch.  A step fetches its batch by number, so
-- it can be repeated.
--
-- The batches are ordered by the hash of the shard key.  Different keys need not come from the same
-- snapshot.  So if the cursor is lost with its member, a new one continues at the last key.
--
-- A batch is one string, with the rows of each table as in send_rows.sql and ;\; between tables.

-- Returns the size of a batch, which must fit in a writeset of both clusters.  A large batch takes
-- few row locks, and the target's members apply it while it is inserted.  In release 1.7, it would
-- delay the target's commits instead.
CREATE FUNCTION mgrepl.move_copy_bytes(source text, target text) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT min(least(nullif(pg_size_bytes(r[1]), 0) / 4,
        CASE WHEN g = target AND r[2] IS NULL THEN 1000000 ELSE 8000000 END))
    FROM unnest(ARRAY[source, target]) g, mgrepl.move_query(g, $sql$
        SELECT current_setting('mgrepl.max_ws_size'), max(extversion) FROM pg_extension
        WHERE extname = 'mgrepl' AND NOT extversion ^@ '1.'$sql$, false) r
$$;
COMMENT ON FUNCTION mgrepl.move_copy_bytes IS 'internal: the size of the batches of a move';

-- Deletes a batch of the target's rows of a key, and returns their number.  It undoes the copy in
-- reverse order, so no foreign key is violated.  With a cycle, the rows came in one batch.
CREATE FUNCTION mgrepl.move_copy_delete(m record, key integer) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    of_key text := 'hash_array(ARRAY[%3$s]) = ' || key;
    deleted bigint;
BEGIN
    IF m.cyclic THEN
        RETURN (SELECT r[1] FROM mgrepl.group_query(m.target, format('WITH %s SELECT %s',
            mgrepl.move_sql(m, 'd%1$s AS (DELETE FROM %11$s WHERE ' || of_key || ' RETURNING 1)', ','),
            mgrepl.move_sql(m, '(SELECT count(*) FROM d%1$s)', '+')), true) r);
    END IF;

    -- Each batch searches the shard again, so it is as large as a writeset safely allows.
    FOR t IN REVERSE cardinality(m.tables)..1 LOOP
        SELECT r[1] INTO deleted FROM mgrepl.group_query(m.target, mgrepl.move_sql(m, $sql$
            WITH x AS MATERIALIZED (
                SELECT shard, tid FROM (
                    SELECT shard, tid, sum(bytes) OVER (ROWS UNBOUNDED PRECEDING) - bytes
                    FROM (SELECT s.tableoid, s.ctid, octet_length(concat(s.*)) + 100
                          FROM %11$s s WHERE $sql$ || of_key || $sql$ LIMIT 100000)
                        s (shard, tid, bytes)) s (shard, tid, earlier)
                WHERE earlier < least(pg_size_bytes('64 MB'),
                    nullif(pg_size_bytes(current_setting('mgrepl.max_ws_size')), 0) / 4)),
            d AS (DELETE FROM %11$s WHERE ctid = ANY (ARRAY(SELECT tid FROM x))
                  AND ((tableoid, ctid) IN (TABLE x)) IS TRUE RETURNING 1)
            SELECT count(*) FROM d$sql$, '', t), true) r;
        EXIT WHEN deleted > 0;
    END LOOP;
    RETURN deleted;
END $$;
COMMENT ON FUNCTION mgrepl.move_copy_delete IS 'internal: deletes rows that a move will copy again';

-- Declares the cursor, once the target has no rows of from_key.  Returns the change in the number
-- of copied rows.
CREATE FUNCTION mgrepl.move_copy_open(m record, from_key integer) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    scope record := mgrepl.move_scope(m);
    name text := 'mgrepl_batches_' || replace(gen_random_uuid()::text, '-', '');
    deleted bigint;
BEGIN
    -- The target can have a part of the last key.  Another session may still have the old cursor,
    -- and must not continue with it.
    IF from_key IS NOT NULL THEN
        deleted := mgrepl.move_copy_delete(m, from_key);
    END IF;
    IF deleted > 0 THEN
        UPDATE mgrepl_groups.move_progress SET cursor_name = NULL WHERE id = m.id;
        RETURN -deleted;
    END IF;
    PERFORM mgrepl.move_query(m.source, 'CLOSE ' || r[1], false)
    FROM mgrepl.move_query(m.source,
        'SELECT name FROM pg_cursors WHERE name ~ ''^mgrepl_(batches|copy)_[0-9a-f]+$''', false) r;

    -- Within a key, referenced tables come first.  If the references form a cycle, all rows of a key
    -- are in the same batch.
    -- A transaction that declares such a cursor cannot be prepared, so a group commits at once.
    PERFORM mgrepl.move_query(m.source, format($sql$
        DECLARE %s SCROLL CURSOR WITH HOLD FOR
        SELECT count(*) FILTER (WHERE t > 0), array_to_string(ARRAY[%s], E';\\;', ''),
            json_agg(json_build_object('k', k, 'id', r)) FILTER (WHERE t = 0),
            array_agg(DISTINCT k), max(k), max(rows_so_far)
        FROM (SELECT *, sum(octet_length(r) + 100) OVER w / %s AS b,
                  count(*) FILTER (WHERE t > 0) OVER w AS rows_so_far
              FROM (SELECT 0 AS t, k, id::text AS r FROM %s WHERE %s UNION ALL %s) u WHERE %s
              WINDOW w AS (ORDER BY %s)) x
        GROUP BY b ORDER BY b %s$sql$,
        name, mgrepl.move_sql(m, $sql$string_agg(r, E',\\,') FILTER (WHERE t = %1$s)$sql$, ','),
        mgrepl.move_copy_bytes(m.source, m.target),
        m.log, scope.of_log, mgrepl.move_rows_sql(m, scope.of_rows),
        coalesce('k >= ' || from_key, 'true'),
        CASE WHEN m.cyclic THEN 'k' ELSE 'k, t ROWS UNBOUNDED PRECEDING' END,
        CASE WHEN m.source IS NOT NULL THEN '; COMMIT AND CHAIN' END), false);
    UPDATE mgrepl_groups.move_progress SET cursor_name = name, batch = 0 WHERE id = m.id;
    RETURN 0;
END $$;
COMMENT ON FUNCTION mgrepl.move_copy_open IS 'internal: starts or resumes the copy of a shard';

-- Inserts a batch into the target.  If it violates a constraint, its keys are logged there instead.
CREATE FUNCTION mgrepl.move_copy_send(m record, batch text, keys text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    -- PostgreSQL runs the last of these first.  If a referenced row came after its references, the
    -- target's other members would search all shards for it.
    inserts text := string_agg(
            format('i%s AS (%s)', t, mgrepl.convert_insert_sql(m.tables[t]::regclass,
                mgrepl.move_sql(m, '%11$s', '', t::int), part)), ',' ORDER BY t DESC)
        FROM unnest(string_to_array(batch, E';\\;')) WITH ORDINALITY u (part, t) WHERE part <> '';

    -- PostgreSQL would plan each check of a foreign key again, because the referenced table is
    -- partitioned.  A generic plan is faster unless there are many shards, all of which it opens.
    plans text := CASE WHEN split_part(m.colocation, '/', 1)::integer <= 64
        THEN 'force_generic_plan' ELSE 'auto' END;
BEGIN
    -- The session keeps the plans of foreign key checks, which it makes while the shards are small.
    -- A member of release 1.7 lacks the setting (keys_once.h), and checks every row.
    PERFORM mgrepl.group_query(m.target, format($sql$
        SET LOCAL enable_seqscan = off; SET LOCAL plan_cache_mode = %s;
        SET CONSTRAINTS ALL IMMEDIATE;
        SELECT set_config('mgrepl.check_keys_once', 'on', true)
        WHERE current_setting('mgrepl.check_keys_once', true) IS NOT NULL;
        WITH %s SELECT$sql$, plans, inserts), true);
EXCEPTION WHEN integrity_constraint_violation THEN
    PERFORM mgrepl.group_query(m.target,
        format('INSERT INTO %s SELECT unnest(%L::int[])', m.log, keys), true);
END $$;
COMMENT ON FUNCTION mgrepl.move_copy_send IS 'internal: inserts a batch into the target of a move';

-- Does the next step of copying a shard.  Returns the number of added rows, or null at the end.
CREATE FUNCTION mgrepl.move_copy(m record) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    p record;
    fetched text[];
BEGIN
    SELECT * INTO STRICT p FROM mgrepl_groups.move_progress WHERE id = m.id;

    -- The extension can be updated during a move, and a cursor of release 1.7 has other columns.
    IF p.cursor_name ^@ 'mgrepl_copy_' OR NOT EXISTS (SELECT FROM mgrepl.move_query(m.source,
        format('SELECT 1 FROM pg_cursors WHERE name = %L', p.cursor_name), false))
    THEN
        RETURN mgrepl.move_copy_open(m, p.last_key);
    END IF;

    -- A conversion extrapolates from the shards that it has read.
    IF p.batch = 0 THEN
        SELECT r INTO fetched FROM mgrepl.move_query(m.source, 'FETCH LAST ' || p.cursor_name, false) r;
        p.rows_total := coalesce(m.rows_copied, 0) + coalesce(fetched[6]::bigint, 0);
        IF m.source IS NULL THEN
            p.rows_total := p.rows_total * split_part(m.colocation, '/', 1)::integer / (m.shard + 1);
        END IF;
    END IF;
    SELECT r INTO fetched FROM mgrepl.move_query(m.source,
        format('FETCH ABSOLUTE %s %s', p.batch + 1, p.cursor_name), false) r;
    IF NOT FOUND THEN
        PERFORM mgrepl.group_query(m.target, mgrepl.move_sql(m, 'ANALYZE %11$s'), false);
        PERFORM mgrepl.move_query(m.source, 'CLOSE ' || p.cursor_name, false);
        UPDATE mgrepl_groups.move_progress
        SET cursor_name = NULL, last_key = NULL, rows_total = p.rows_total WHERE id = m.id;
        RETURN NULL;
    END IF;
    PERFORM mgrepl.move_query(m.source, format('DELETE FROM %s WHERE (k, id) IN
        (SELECT * FROM json_to_recordset(%L) x (k int, id uuid))', m.log, fetched[3]), true)
    WHERE fetched[3] IS NOT NULL;
    IF fetched[1]::bigint > 0 THEN
        PERFORM mgrepl.move_copy_send(m, fetched[2], fetched[4]);
    END IF;
    UPDATE mgrepl_groups.move_progress
    SET batch = p.batch + 1, last_key = fetched[5]::integer, rows_total = p.rows_total WHERE id = m.id;
    RETURN fetched[1]::bigint;
END $$;
COMMENT ON FUNCTION mgrepl.move_copy IS 'internal: copies a batch of rows';

REVOKE ALL ON FUNCTION mgrepl.move_copy_bytes, mgrepl.move_copy_delete, mgrepl.move_copy_open,
    mgrepl.move_copy_send, mgrepl.move_copy FROM PUBLIC;
