
-- Moving shards between groups -------------------------------------------------

-- A move is a row of mgrepl_groups.moves.  Each step is one transaction over all clusters that
-- also updates this row, so a crash or a restore point always finds a move between two steps.
--
--   prepare    Create empty shards in the target.  Start logging row changes in the source.
--   copy       Copy the rows in batches; see move_copy.sql.
--   catch up   Apply the net effect of the logged changes.
--   switch     Lock the tables, apply the rest, and replace the foreign tables.
--   undo       Replaces "switch" if the move was interrupted.
--   clean up   Drop the copy that is no longer used.
--
-- A step that blocks the tables has a deadline (pause.h), and a worker repeats it (steps.h).
--
-- The target enforces all constraints throughout, because validating them at the end would block
-- writers.  Unique and foreign keys contain the shard key, so the changes of any set of shard keys
-- can be applied as one statement.  If that fails, or a cascade changes the copy, the target's log
-- records those keys, and their rows are copied again.
--
-- A change is (t, k, r, n): the table's position in the move, the hash of the shard key, the row
-- as text, and the number of such rows that were added.
--
-- convert_online.sql uses the same steps to copy from the query cluster.  The source is null then,
-- and its log also has each change's shard, s.

CREATE FUNCTION mgrepl.move_query(group_name text, sql text, writes boolean) RETURNS SETOF text[]
LANGUAGE plpgsql ROWS 1 SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF group_name IS NULL THEN
        RETURN QUERY SELECT mgrepl.query_as(NULL, sql);
    ELSE
        RETURN QUERY SELECT mgrepl.group_query(group_name, sql, writes);
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.move_query IS 'internal: runs SQL in a node group, or else in this cluster';

-- Expands a template for each table of a move.  The arguments are: 1 position, 2 shard (in a
-- conversion: table), 3 shard key, 4 its equality operator, 5 log, 6 parent, 7 and 8 the plain and
-- qualified name of the discarded shard, 9 the plain name of the table, 10 the number of shards,
-- 11 the shard, also in a conversion.
CREATE FUNCTION mgrepl.move_sql(m record, template text, separator text DEFAULT ';',
                                only_table integer DEFAULT NULL) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN (SELECT string_agg(format(template, t.i,
                CASE WHEN m.source IS NULL THEN t.name ELSE format('%I.%I', schema, n[2]) END,
                quote_ident(a.attname), format('OPERATOR(%s.=)', o.opcnamespace::regnamespace),
                m.log, t.name, discarded, format('%I.%s', schema, discarded), quote_ident(n[2]),
                split_part(m.colocation, '/', 1), format('%I.%I', schema, n[2])),
                separator ORDER BY t.i)
        FROM unnest(m.tables) WITH ORDINALITY t (name, i)
        JOIN pg_partitioned_table p ON p.partrelid =
            CASE WHEN m.source IS NULL THEN mgrepl.convert_staged_name(t.name) ELSE t.name END::regclass
        JOIN pg_attribute a ON (a.attrelid, a.attnum) = (p.partrelid, p.partattrs[0])
        JOIN pg_opclass o ON o.oid = p.partclass[0],
        parse_ident(t.name) n, mgrepl.shard_schema(n[1], m.shard) schema,
        concat(m.id, '_', t.i) discarded
        WHERE t.i = coalesce(only_table, t.i));
END $$;
COMMENT ON FUNCTION mgrepl.move_sql IS 'internal: expands a template for the tables of a move';

-- Returns the conditions that select the target's part of the source: one for the log, and a template
-- for the rows.
CREATE FUNCTION mgrepl.move_scope(m record, OUT of_log text, OUT of_rows text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    shards text;
BEGIN
    of_log := 'true';
    of_rows := 'true';
    IF m.source IS NULL THEN
        shards := string_agg(s.shard::text, ',') FROM mgrepl.convert_shards(m) s
            WHERE s.group_name = m.target AND (s.shard = m.shard OR m.phase <> 'copy');
        of_log := concat('s IN (', shards, ')');
        of_rows := concat('mgrepl.shard_of(%3$s, %10$s) IN (', shards, ')');
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.move_scope IS 'internal: selects the rows that a step copies';

-- Returns a query for the source's rows (t, k, r) that satisfy a condition, which is a template.
CREATE FUNCTION mgrepl.move_rows_sql(m record, condition text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (SELECT string_agg(format('SELECT %s AS t, k, r FROM %s q (k, r)', t.i,
                CASE WHEN m.source IS NULL THEN format('mgrepl.convert_query(%L, %L)', t.name, query)
                ELSE '(' || query || ')' END), ' UNION ALL ' ORDER BY t.i)
        FROM unnest(m.tables) WITH ORDINALITY t (name, i),
            mgrepl.move_sql(m, 'SELECT hash_array(ARRAY[%3$s]), concat(s.*) FROM %2$s s WHERE '
                || condition, '', t.i::int) query);
END $$;
COMMENT ON FUNCTION mgrepl.move_rows_sql IS 'internal: the SQL that reads the source of a move';

-- Locks the tables within 400 ms in total.  The holder of a later table may be waiting for an
-- earlier one, so a conflict releases all, and that table is then locked first.
CREATE FUNCTION mgrepl.move_lock_tables(tables regclass[], mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '400ms' AS $$
DECLARE
    deadline timestamptz := clock_timestamp() + interval '400 ms';
    tbl regclass;
BEGIN
    PERFORM mgrepl.lock_groups(during_move => true);
    LOOP
        BEGIN
            FOREACH tbl IN ARRAY tables LOOP
                PERFORM set_config('lock_timeout', greatest(1, extract(epoch FROM deadline -
                    clock_timestamp()) * CASE tbl WHEN tables[1] THEN 1000 ELSE 300 END)::text, true);
                PERFORM mgrepl.convert_lock_one(tbl, mode);
            END LOOP;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            IF clock_timestamp() > deadline THEN
                RAISE lock_not_available USING MESSAGE = format('could not lock table %s', tbl);
            END IF;
            tables := tbl || array_remove(tables, tbl);
        END;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.move_lock_tables IS 'internal: locks tables without a long wait';

CREATE FUNCTION mgrepl.move_begin_pause(tables integer) RETURNS void
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_move_begin_pause';
COMMENT ON FUNCTION mgrepl.move_begin_pause IS 'internal: limits this transaction''s waits for groups';

CREATE FUNCTION mgrepl.move_lock(m record, mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    tables regclass[] := ARRAY(SELECT table_name FROM mgrepl.shards
        WHERE colocation = m.colocation AND shard = m.shard ORDER BY 1);
BEGIN
    PERFORM mgrepl.move_begin_pause(cardinality(tables));
    PERFORM mgrepl.move_lock_tables(tables, mode);
END $$;
COMMENT ON FUNCTION mgrepl.move_lock IS 'internal: locks the tables of a move';

-- Waits for a group's maintenance of the shards while no client is blocked yet.  Autovacuum, which
-- is likely after the copy, yields only to a wait of deadlock_timeout.
CREATE FUNCTION mgrepl.move_stop_vacuum(m record, groups text[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
BEGIN
    PERFORM mgrepl.group_query(g,
        format('LOCK %s IN SHARE UPDATE EXCLUSIVE MODE', mgrepl.move_sql(m, '%2$s', ',')), true)
    FROM unnest(groups) g;
END $$;
COMMENT ON FUNCTION mgrepl.move_stop_vacuum IS 'internal: excludes maintenance from a move''s shards';

-- concat() uses a row's output function, whereas a cast could call a function of the table's owner.
CREATE FUNCTION mgrepl.move_start_log(m record, group_name text, condition text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    entry text := 'SELECT hash_array(ARRAY[ROW.%3$s]), %1$s, concat(ROW), ' ||
        CASE WHEN group_name IS NULL THEN 'mgrepl.shard_of(ROW.%3$s, %10$s)' ELSE '0' END;
BEGIN
    PERFORM mgrepl.move_query(group_name, format($sql$
        CREATE TABLE %1$s (k int, t int, r text, s int, n int, id uuid DEFAULT gen_random_uuid(),
                           PRIMARY KEY (k, id));
        CREATE FUNCTION %1$s() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
            SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC
            SET extra_float_digits = 3 SET bytea_output = hex SET lc_monetary FROM CURRENT AS %2$L;
        $sql$, m.log, 'BEGIN CASE TG_ARGV[0]' || mgrepl.move_sql(m, format($sql$
            WHEN '%%1$s' THEN INSERT INTO %%5$s
                %s, -1 WHERE TG_OP <> 'INSERT' UNION ALL %s, 1 WHERE TG_OP <> 'DELETE'
            $sql$, replace(entry, 'ROW', 'OLD'), replace(entry, 'ROW', 'NEW')))
            || '; END CASE; RETURN NULL; END')
        || mgrepl.move_sql(m, 'CREATE TRIGGER mgrepl_move AFTER INSERT OR UPDATE OR DELETE ON %2$s
            FOR EACH ROW WHEN (' || condition || ') EXECUTE FUNCTION %5$s(%1$s)'), true);
END $$;
COMMENT ON FUNCTION mgrepl.move_start_log IS 'internal: starts logging row changes in a cluster';

-- Applies a JSON array of changes to the target.  If that fails and "keys" is not null, these
-- keys are logged there instead.
CREATE FUNCTION mgrepl.move_apply(m record, changes text, keys text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    statement text;
    affected text;
    changed integer[] := ARRAY(SELECT DISTINCT t FROM json_to_recordset(changes::json) x (t int));
BEGIN
    IF changed = '{}' THEN
        RETURN;
    END IF;
    SELECT string_agg(format($sql$,
        c%1$s AS MATERIALIZED (
            SELECT (min(r) FILTER (WHERE n < 0))::%2$s AS o, abs(sum(n)) AS n,
                   (min(r) FILTER (WHERE n > 0))::%2$s AS v, min(n) < 0 AS had, max(n) > 0 AS has,
                   row_number() OVER () AS id
            FROM c WHERE t = %1$s AND n <> 0 GROUP BY %3$s),
        x%1$s AS MATERIALIZED (
            SELECT x.shard, x.tid FROM (
                SELECT s.tableoid AS shard, s.ctid AS tid, c.n, row_number() OVER (PARTITION BY c.id) AS i
                FROM c%1$s c JOIN %2$s s ON %4$s WHERE NOT c.has) x WHERE x.i <= x.n),
        d%1$s AS (DELETE FROM %2$s WHERE ctid = ANY (ARRAY(SELECT tid FROM x%1$s))
                  AND ((tableoid, ctid) IN (TABLE x%1$s)) IS TRUE RETURNING 1),
        u%1$s AS (UPDATE %2$s s SET (%5$s) = ROW(%6$s) FROM c%1$s c
                  WHERE c.had AND c.has AND %4$s RETURNING 1),
        i%1$s AS (INSERT INTO %2$s (%5$s)
                  SELECT %6$s FROM c%1$s c, generate_series(1, c.n) WHERE NOT c.had)
        $sql$, t.i, mgrepl.move_sql(m, '%2$s', '', t.i::int), coalesce(k.identity, 'r'),
        coalesce(k.matches, mgrepl.move_sql(m,
            's.%3$s %4$s (c.o).%3$s AND (s.*)::text = c.o::text', '', t.i::int)),
        a.names, a.new_values), ''),
        string_agg(format('(SELECT count(*) FROM d%1$s) + (SELECT count(*) FROM u%1$s)', t.i), '+')
    INTO statement, affected
    FROM (SELECT m.tables[i], i FROM unnest(changed) i) t (name, i),
    LATERAL (SELECT string_agg(quote_ident(attname), ','),
                    string_agg(format('(c.v).%I', attname), ',')
             FROM pg_attribute WHERE attrelid = t.name::regclass AND attnum > 0
                 AND NOT attisdropped AND attgenerated = '') a (names, new_values),
    LATERAL (SELECT string_agg(format('(r::%s).%I', t.name, attname), ','),
                    string_agg(format('s.%I OPERATOR(%s.=) (c.o).%1$I',
                                      attname, opcnamespace::regnamespace), ' AND ')
             FROM pg_index, unnest(indkey::int2[], indclass::oid[]) u (number, class),
                 pg_attribute, pg_opclass o
             WHERE indrelid = t.name::regclass AND indisprimary AND o.oid = u.class
                 AND attrelid = indrelid AND attnum = u.number) k (identity, matches);

    -- The main query runs the deletions, then the updates.  The insertions follow it.
    IF (SELECT r[1]::bigint <> 0 FROM mgrepl.group_query(m.target, format($sql$
        SET CONSTRAINTS ALL IMMEDIATE;
        WITH c AS MATERIALIZED (SELECT * FROM json_to_recordset(%L) x (t int, r text, n int)) %s
        SELECT %s + coalesce(sum(n), 0) FROM c WHERE n < 0$sql$, changes, statement, affected),
        true) r)
    THEN
        RAISE integrity_constraint_violation;
    END IF;
EXCEPTION WHEN integrity_constraint_violation THEN
    IF keys IS NULL THEN
        RAISE;
    END IF;
    PERFORM mgrepl.group_query(m.target,
        format('INSERT INTO %s SELECT unnest(%L::int[])', m.log, keys), true);
END $$;
COMMENT ON FUNCTION mgrepl.move_apply IS 'internal: applies changes to the target of a move';

CREATE FUNCTION mgrepl.move_backlog(m record) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (SELECT sum(r[1]::bigint) FROM unnest(m.source ||
                CASE WHEN m.source IS NULL THEN mgrepl.current_groups() ELSE ARRAY[m.target] END) g,
            mgrepl.move_query(g, 'SELECT count(*) FROM ' || m.log, false) r);
END $$;
COMMENT ON FUNCTION mgrepl.move_backlog IS 'internal: counts the entries in all logs of a move';

CREATE FUNCTION mgrepl.move_catch_up(m record) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    -- A batch has all entries of its keys, and must fit in a writeset.
    bytes bigint := least(pg_size_bytes('64 MB'),
        nullif(pg_size_bytes(current_setting('mgrepl.max_ws_size')), 0) / 4);
    take text := 'WITH d AS (DELETE FROM %1$s WHERE %2$s AND k = ANY (ARRAY(SELECT k FROM (
            SELECT k, sum(octet_length(r)) OVER (ORDER BY k ROWS UNBOUNDED PRECEDING)
                - octet_length(r) AS earlier FROM %1$s WHERE %2$s LIMIT 10000) e
        WHERE coalesce(earlier, 0) < ' || bytes || ')) RETURNING *) ';
    scope record := mgrepl.move_scope(m);
    keys text;
BEGIN
    PERFORM mgrepl.move_apply(m, r[1], r[2])
    FROM mgrepl.move_query(m.source, format(take, m.log, scope.of_log) ||
        'SELECT json_agg(x), array_agg(DISTINCT k)
        FROM (SELECT t, k, r, sum(n) AS n FROM d GROUP BY t, k, r) x', true) r
    WHERE r[1] IS NOT NULL;

    -- The rest reads the whole source, which a conversion must not do while it blocks writers.
    IF m.source IS NULL AND m.phase = 'switch' THEN
        RETURN;
    END IF;
    SELECT ' = ANY (' || quote_literal(r[1]::int[]) || ')' INTO keys
    FROM mgrepl.group_query(m.target,
        format(take, m.log, 'true') || 'SELECT array_agg(DISTINCT k) FROM d', true) r;
    IF keys IS NOT NULL THEN
        PERFORM mgrepl.group_query(m.target, format('WITH %s SELECT 1', mgrepl.move_sql(m,
            'd%1$s AS (DELETE FROM %2$s WHERE hash_array(ARRAY[%3$s])' || keys || ')', ',')), true);
        PERFORM mgrepl.move_apply(m, r[1], NULL) FROM mgrepl.move_query(m.source, format(
            'WITH d AS (DELETE FROM %s WHERE %s AND k %s)
            SELECT json_agg(x) FROM (SELECT t, r, 1 AS n FROM (%s) u) x',
            m.log, scope.of_log, keys,
            mgrepl.move_rows_sql(m, 'hash_array(ARRAY[%3$s])' || keys || ' AND ' || scope.of_rows)),
            true) r;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.move_catch_up IS 'internal: processes a batch of each log of a move';

-- Works on the last discarded shard, and returns true if it is gone.  A referenced shard is emptied
-- first, because DETACH searches for references to its rows while it blocks the other shards.
CREATE FUNCTION mgrepl.move_discard(m record) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    last integer := cardinality(m.tables);
BEGIN
    IF m.tables[last] = ANY (m.referenced) THEN
        PERFORM mgrepl.group_query(m.discard, format('WITH k AS (%s), %s SELECT 1 FROM k LIMIT 1',
            mgrepl.move_sql(m, 'SELECT %3$s FROM %8$s WHERE %3$s IS NOT NULL LIMIT 9999', '', last),
            mgrepl.move_sql(m, 'd%1$s AS (DELETE FROM %8$s WHERE %3$s %4$s ANY (TABLE k))', ',')),
            true);
        IF FOUND THEN
            RETURN false;
        END IF;
    END IF;

    -- The group locks related shards in its own order, which rarely succeeds beside writers.
    PERFORM mgrepl.move_lock(m, 'ACCESS EXCLUSIVE');
    PERFORM mgrepl.group_query(m.discard, mgrepl.move_sql(m,
        CASE WHEN m.tables[last] = ANY (m.referenced) THEN 'ALTER TABLE %6$s DETACH PARTITION %8$s;'
        ELSE '' END || 'DROP TABLE %8$s', '', last), true);
    RETURN true;
END $$;
COMMENT ON FUNCTION mgrepl.move_discard IS 'internal: removes the unused copy of a shard';

-- Does the work of a step, and returns the changed move.  Its phase is null at the end.
CREATE FUNCTION mgrepl.move_advance(m record, groups text[], copied bigint) RETURNS record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    began timestamptz := clock_timestamp();
    create_shards text;
    backlog bigint;
BEGIN
    CASE m.phase
    WHEN 'prepare' THEN
        create_shards := string_agg(mgrepl.shard_sql(s, s.table_name), ';')
            FROM mgrepl.shards s WHERE (s.colocation, s.shard) = (m.colocation, m.shard);
        PERFORM mgrepl.move_stop_vacuum(m, ARRAY[m.source]);
        PERFORM mgrepl.move_lock(m, 'EXCLUSIVE');
        PERFORM mgrepl.group_send(m.target, create_shards);
        PERFORM mgrepl.move_start_log(m, m.source, 'true');
        PERFORM mgrepl.move_start_log(m, m.target, 'pg_trigger_depth() > 0');
        m.phase := 'copy';
    WHEN 'copy' THEN
        m.rows_copied := coalesce(m.rows_copied, 0) + coalesce(copied, 0);
        m.phase := CASE WHEN copied IS NULL THEN 'catch up' ELSE 'copy' END;
    WHEN 'catch up' THEN
        PERFORM mgrepl.move_catch_up(m);
        m.backlog := mgrepl.move_backlog(m);
        IF m.backlog <= 2000 AND clock_timestamp() - began < '300 ms' THEN
            m.phase := 'switch';
        END IF;
    WHEN 'switch', 'undo' THEN
        -- With any advisory lock, the groups commit before the waiting statements continue.
        PERFORM pg_try_advisory_xact_lock_shared(hashtextextended(m.id, 0));
        PERFORM mgrepl.move_stop_vacuum(m, groups);
        PERFORM mgrepl.move_lock(m, 'ACCESS EXCLUSIVE');

        -- This waits for prepared transactions, and for cascades from reference tables.
        PERFORM mgrepl.group_send(g, 'LOCK ' || mgrepl.move_sql(m, '%2$s', ','))
        FROM unnest(groups) g;
        IF m.phase = 'switch' THEN
            backlog := mgrepl.move_backlog(m);
            IF backlog BETWEEN 1 AND 4000 THEN
                PERFORM mgrepl.move_catch_up(m);
                backlog := mgrepl.move_backlog(m);
            END IF;
            IF backlog > 0 THEN
                RAISE lock_not_available USING MESSAGE = 'too many changes remain';
            END IF;
        END IF;

        -- The new name stops a query node that has lost its locks and missed the switch.
        -- Renaming the other copy and back makes older snapshots fail; see snapshot.c.
        m.discard := CASE m.phase WHEN 'switch' THEN m.source ELSE m.target END;
        PERFORM mgrepl.group_send(g, mgrepl.move_sql(m,
            'DROP TRIGGER mgrepl_move ON %2$s; ALTER TABLE %2$s RENAME TO %7$s' ||
            CASE g WHEN m.discard THEN '' ELSE '; ALTER TABLE %8$s RENAME TO %9$s' END))
        FROM unnest(groups) g;

        -- The groups work meanwhile.
        PERFORM mgrepl.place_shard(t::regclass, m.shard, m.target) FROM unnest(m.tables) t
        WHERE m.phase = 'switch';
        m.phase := 'clean up';
        m.backlog := 0;
    WHEN 'clean up' THEN
        IF m.tables = '{}' OR m.discard <> ALL (groups) THEN
            PERFORM mgrepl.group_query(g, format('DROP FUNCTION %s; DROP TABLE %1$s', m.log),
                                       true) FROM unnest(groups) g;
            m.phase := NULL;
        ELSIF mgrepl.move_discard(m) THEN
            m.tables := trim_array(m.tables, 1);
        END IF;
    END CASE;
    RETURN m;
END $$;
COMMENT ON FUNCTION mgrepl.move_advance IS 'internal: does the work of a move''s step';

-- Runs the next step of a move.  Returns the seconds to pause, or null if the move has ended.
CREATE FUNCTION mgrepl.move_step(move_id text, abandon boolean) RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 0 SET jit = off AS $$
DECLARE
    m record;
    groups text[];
    copied bigint;
    pause integer := 0;
    place text;
    unchanged record;
BEGIN
    IF mgrepl.move_progress_setup() THEN
        RETURN 0;
    END IF;
    SELECT * INTO m FROM mgrepl_groups.moves WHERE id = move_id FOR UPDATE;
    IF NOT FOUND OR abandon AND m.phase = 'prepare' AND m.source IS NOT NULL THEN
        PERFORM mgrepl.move_forget(move_id);
        RETURN NULL;
    END IF;

    -- Release 1.6 copies in another order, and records no position.
    INSERT INTO mgrepl_groups.move_progress (id) VALUES (move_id) ON CONFLICT DO NOTHING;
    IF FOUND AND m.phase = 'copy' AND m.rows_copied IS NOT NULL OR abandon AND m.phase <> 'clean up'
    THEN
        m.phase := 'undo';
    END IF;
    unchanged := m;
    groups := ARRAY(SELECT g.name FROM mgrepl.groups g
        WHERE CASE WHEN m.source IS NULL THEN m.phase <> 'undo' ELSE g.name IN (m.source, m.target) END);

    -- Connect before anything is locked.  A step cannot build on one that is still in doubt.
    IF EXISTS (SELECT FROM unnest(groups) g, mgrepl.group_query(g, format('SET LOCAL jit = off;
        SELECT 1 FROM pg_prepared_xacts WHERE split_part(gid, '':'', 6) = %L', pg_backend_pid()), false))
    THEN
        UPDATE mgrepl_groups.moves SET phase = m.phase, updated = clock_timestamp()
        WHERE id = move_id AND NOT abandon;
        PERFORM mgrepl.move_note_wait(move_id, 'the previous step is still in doubt');
        RETURN 1;
    END IF;

    -- A group cannot declare the cursor in a subtransaction.
    copied := CASE m.phase WHEN 'copy' THEN mgrepl.move_copy(m) END;
    SET LOCAL lock_timeout = '150ms';
    BEGIN
        IF m.source IS NULL THEN
            m := mgrepl.convert_advance(m, copied);
        ELSE
            m := mgrepl.move_advance(m, groups, copied);
        END IF;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
        -- An error of group_send() can arrive at the end of the block, after the assignment.
        m := unchanged;
        IF m.phase = 'copy' THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS place = PG_EXCEPTION_CONTEXT;
        RAISE LOG 'mgrepl: phase "%" of table % will be repeated: %', m.phase, m.table_name, SQLERRM
            USING DETAIL = split_part(place, chr(10), 1);
        PERFORM mgrepl.move_note_wait(move_id,
            coalesce('could not lock a table in ' || substring(place, '^node group ".*?"'), SQLERRM));
        m.phase := replace(m.phase, 'switch', 'catch up');
        m.retries := m.retries + 1;
        pause := mgrepl.move_back_off(m.retries);
    END;
    IF m.phase IS NULL THEN
        PERFORM mgrepl.move_forget(move_id);
        RETURN NULL;
    END IF;

    -- The obstacle of a switch remains while the move catches up again.
    PERFORM mgrepl.move_note_wait(move_id, NULL) WHERE pause = 0 AND unchanged.phase <> 'catch up';
    UPDATE mgrepl_groups.moves
    SET phase = m.phase, shard = m.shard, target = m.target, tables = m.tables, discard = m.discard,
        rows_copied = m.rows_copied, backlog = m.backlog, retries = m.retries,
        updated = CASE WHEN abandon THEN updated ELSE clock_timestamp() END
    WHERE id = move_id;
    RETURN pause;
END $$;
COMMENT ON FUNCTION mgrepl.move_step IS 'internal: runs the next step of a move';

CREATE FUNCTION mgrepl.move_back_off(retries integer) RETURNS integer
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT least(retries / 2 + 1, 5)
$$;
COMMENT ON FUNCTION mgrepl.move_back_off IS 'internal: the seconds to wait after a failed step';

-- The worker (steps.h) calls this after a step was rolled back.  "step" is its SQL, which names the
-- move.  Returns the seconds to pause, or null if there is no work yet that a retry would save.
CREATE FUNCTION mgrepl.move_failed(step text, reason text, has_paused boolean) RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    m record;
BEGIN
    UPDATE mgrepl_groups.moves
    SET phase = replace(phase, 'switch', 'catch up'), retries = retries + 1, updated = clock_timestamp()
    WHERE id = substring(step, '''(mgrepl_move_[0-9a-f]+)''') AND (phase <> 'prepare' OR has_paused)
    RETURNING * INTO m;
    IF NOT FOUND THEN
        RETURN CASE WHEN has_paused THEN 3 END;
    END IF;
    RAISE LOG 'mgrepl: a step of the move of table % will be repeated: %', m.table_name, reason;
    PERFORM mgrepl.move_progress_setup();
    INSERT INTO mgrepl_groups.move_progress (id) SELECT m.id WHERE m.phase = 'prepare'
    ON CONFLICT DO NOTHING;
    PERFORM mgrepl.move_note_wait(m.id,
        reason || CASE WHEN has_paused THEN ', or exceeded mgrepl.max_move_pause' ELSE '' END);
    RETURN mgrepl.move_back_off(m.retries);
END $$;
COMMENT ON FUNCTION mgrepl.move_failed IS 'internal: records that a step will be repeated';

-- Without cycles, a table reaches more tables by foreign keys than any table that it references.
CREATE FUNCTION mgrepl.move_order(members regclass[], OUT tables text[], OUT referenced text[],
                                  OUT cyclic boolean)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    WITH RECURSIVE edge (a, b) AS (
        SELECT conrelid::regclass, confrelid::regclass FROM pg_constraint
        WHERE contype = 'f' AND conrelid = ANY (members)),
    path AS (TABLE edge UNION SELECT p.a, e.b FROM path p JOIN edge e ON e.a = p.b)
    SELECT ARRAY(SELECT t::text FROM unnest(members) t
                 ORDER BY (SELECT count(*) FROM path WHERE a = t), 1),
        ARRAY(SELECT DISTINCT b::text FROM edge), EXISTS (SELECT FROM path WHERE a = b)
$$;
COMMENT ON FUNCTION mgrepl.move_order IS 'internal: orders tables by their foreign keys';

-- Returns the move to run next: an earlier one of this shard, which must be abandoned, or a new
-- one.  Returns nulls if the shard is in that group.
CREATE FUNCTION mgrepl.move_begin(tbl regclass, number integer, to_group text,
                                  OUT move_id text, OUT abandon boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    s record;
    members regclass[];
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.groups WHERE name = to_group) THEN
        RAISE 'group "%" does not exist', to_group
            USING ERRCODE = 'undefined_object', HINT = 'See the view mgrepl.groups.';
    END IF;
    PERFORM mgrepl.lock_groups(during_move => true);
    PERFORM mgrepl.lock_groups() FROM mgrepl_groups.moves WHERE source IS NULL;    -- fails
    PERFORM mgrepl.groups_upgrade();
    SELECT * INTO s FROM mgrepl.shards WHERE table_name = tbl AND shard = number;
    IF NOT FOUND THEN
        RAISE 'table % has no shard %', tbl, number
            USING ERRCODE = 'undefined_object', HINT = 'See the view mgrepl.shards.';
    END IF;
    SELECT id INTO move_id FROM mgrepl_groups.moves
    WHERE colocation = s.colocation AND shard = number;
    abandon := FOUND;
    IF abandon OR s.group_name = to_group THEN
        RETURN;
    END IF;

    members := ARRAY(SELECT table_name FROM mgrepl.shards
                     WHERE colocation = s.colocation AND shard = number);
    PERFORM mgrepl.group_ddl_refuse(format('a move with the NOT VALID foreign key "%s"', conname),
        'Validate or drop the key first.')
    FROM pg_constraint
    WHERE conrelid = ANY (members) AND pg_get_constraintdef(oid) LIKE 'FOREIGN KEY % NOT VALID';
    move_id := 'mgrepl_move_' || replace(gen_random_uuid()::text, '-', '');
    INSERT INTO mgrepl_groups.moves
        (id, table_name, colocation, shard, source, target, log, tables, referenced, cyclic)
    SELECT move_id, tbl, s.colocation, number, s.group_name, to_group,
        relnamespace::regnamespace || '.' || move_id, o.*
    FROM pg_class, mgrepl.move_order(members) o WHERE oid = s.shard_name;
END $$;
COMMENT ON FUNCTION mgrepl.move_begin IS 'internal: records a move';

CREATE PROCEDURE mgrepl.move_run_steps(first text)
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_run_steps_in_procedure';
COMMENT ON PROCEDURE mgrepl.move_run_steps IS 'internal: commits, then runs transactions in a worker';

-- A procedure that commits cannot have a fixed search_path, so these two qualify every name.
CREATE PROCEDURE mgrepl.move_shard(tbl regclass, shard integer, to_group text)
LANGUAGE plpgsql AS $$
DECLARE
    m pg_catalog.record;
BEGIN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    LOOP
        m := mgrepl.move_begin(tbl, shard, to_group);
        IF m.move_id IS NOT NULL THEN
            CALL mgrepl.move_run_steps(pg_catalog.format(
                CASE WHEN m.abandon THEN 'SELECT mgrepl.convert_abandon(%L, NULL)'
                ELSE 'SELECT mgrepl.convert_continue(%L)' END, m.move_id));
        END IF;
        COMMIT AND CHAIN;
        EXIT WHEN NOT m.abandon;
    END LOOP;
    IF NOT EXISTS (SELECT FROM mgrepl.shards s WHERE (s.table_name, s.shard, s.group_name)
                   OPERATOR(pg_catalog.=) (tbl, move_shard.shard, to_group))
    THEN
        RAISE 'the move was canceled by another session' USING ERRCODE = 'query_canceled';
    END IF;
END $$;
COMMENT ON PROCEDURE mgrepl.move_shard IS
'moves a shard and its colocated shards to another group while they are in use';

CREATE FUNCTION mgrepl.move_choose(drain text, OUT tbl regclass, OUT number integer,
                                   OUT to_group text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF drain IS NOT NULL AND (SELECT count(DISTINCT name = drain) < 2 FROM mgrepl.groups) THEN
        RAISE 'cannot drain group "%"', drain USING ERRCODE = 'invalid_parameter_value',
            HINT = 'The group must exist, and must not be the only one.';
    END IF;
    WITH load AS (
        SELECT s.colocation, g.name, min(s.table_name) AS tbl,
            count(DISTINCT s.shard) FILTER (WHERE s.group_name = g.name) AS shards,
            max(s.shard) FILTER (WHERE s.group_name = g.name) AS shard
        FROM mgrepl.shards s, mgrepl.groups g GROUP BY 1, 2)
    SELECT a.tbl, a.shard, b.name INTO tbl, number, to_group
    FROM load a JOIN load b USING (colocation)
    WHERE b.name IS DISTINCT FROM drain
        AND a.shards > CASE a.name WHEN drain THEN 0 ELSE b.shards + 1 END
    ORDER BY a.name = drain DESC, b.shards, a.shards DESC, a.name, b.name LIMIT 1;
END $$;
COMMENT ON FUNCTION mgrepl.move_choose IS 'internal: a move that evens out the groups, or nulls';

CREATE PROCEDURE mgrepl.rebalance(drain text DEFAULT NULL)
LANGUAGE plpgsql AS $$
DECLARE
    m pg_catalog.record;
BEGIN
    LOOP
        m := mgrepl.move_choose(drain);
        EXIT WHEN m.tbl IS NULL;
        RAISE NOTICE 'moving shard % of % to group "%"', m.number, m.tbl, m.to_group;
        CALL mgrepl.move_shard(m.tbl, m.number, m.to_group);
    END LOOP;
END $$;
COMMENT ON PROCEDURE mgrepl.rebalance IS
'moves shards until all groups have equally many, and the group to drain has none';

REVOKE ALL ON ROUTINE mgrepl.move_sql, mgrepl.move_lock, mgrepl.move_start_log, mgrepl.move_apply,
    mgrepl.move_backlog, mgrepl.move_catch_up, mgrepl.move_discard,
    mgrepl.move_step, mgrepl.move_begin, mgrepl.move_shard, mgrepl.move_choose, mgrepl.rebalance,
    mgrepl.move_query, mgrepl.move_scope, mgrepl.move_lock_tables, mgrepl.move_advance,
    mgrepl.move_order, mgrepl.move_rows_sql, mgrepl.move_begin_pause, mgrepl.move_stop_vacuum,
    mgrepl.move_back_off, mgrepl.move_failed, mgrepl.move_run_steps FROM PUBLIC;
