
-- Node groups: sharding tables while they are in use ------------------------------
--
-- Such a conversion is a move (move.sql) without a source group.  It copies from the original tables
-- into the groups' partitioned tables, one shard at a time, and catches up one group at a time.  The
-- move's "shard" and "target" tell which.  Its "discard" is not null if groups have tables to undo.

CREATE FUNCTION mgrepl.convert_run_steps(first text) RETURNS void
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_run_steps';
COMMENT ON FUNCTION mgrepl.convert_run_steps IS 'internal: runs transactions in a background worker';

CREATE FUNCTION mgrepl.convert_is_alone() RETURNS boolean
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_is_alone_in_transaction';
COMMENT ON FUNCTION mgrepl.convert_is_alone IS 'internal: is this statement a transaction of its own?';

-- The worker would wait forever for a table that its caller has locked.
CREATE FUNCTION mgrepl.convert_can_wait() RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT mgrepl.convert_is_alone() AND current_setting('mgrepl.replicate')::boolean
        AND current_setting('transaction_isolation') = 'read committed'
        AND NOT EXISTS (SELECT FROM pg_locks JOIN pg_class c ON c.oid = relation
            WHERE pid = pg_backend_pid() AND relation >= 16384 AND relkind IN ('r', 'p', 'S'))
$$;
COMMENT ON FUNCTION mgrepl.convert_can_wait IS 'internal: can a worker convert tables for this session?';

CREATE FUNCTION mgrepl.convert_originals() RETURNS SETOF regclass
LANGUAGE sql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp AS $$
    SELECT tgrelid::regclass FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
    WHERE tgname = 'mgrepl_move' AND pronamespace = to_regnamespace('mgrepl_converting')
$$;
COMMENT ON FUNCTION mgrepl.convert_originals IS 'internal: the tables whose rows are being copied';

-- Autovacuum yields only to a wait of deadlock_timeout.  The first lock blocks no writer meanwhile.
CREATE FUNCTION mgrepl.convert_lock(tables regclass[], mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET lock_timeout = '2s' SET deadlock_timeout = '100ms' AS $$
BEGIN
    EXECUTE format('LOCK %s IN SHARE UPDATE EXCLUSIVE MODE', string_agg(t::text, ',' ORDER BY i))
    FROM unnest(tables) WITH ORDINALITY u (t, i) JOIN pg_class ON oid = t WHERE relkind IN ('r', 'p');
    PERFORM mgrepl.move_begin_pause(cardinality(ARRAY(SELECT DISTINCT unnest(tables))));
    PERFORM mgrepl.move_lock_tables(tables, mode);
END $$;
COMMENT ON FUNCTION mgrepl.convert_lock IS 'internal: locks tables and views without a long wait';

-- The next three functions are steps of the worker (steps.h), and moves use the last two as well.
-- This one stages the tables, and starts logging their changes.  From then on, ddl.c refuses to
-- change them.
CREATE FUNCTION mgrepl.convert_begin(move_id text, tbl regclass, key text, shards integer,
    colocate_with regclass, cascade boolean) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 0 AS $$
DECLARE
    again text := format('SELECT mgrepl.convert_begin(%L, %L, %L, %s, %L, %L)', $1, $2, $3, $4, $5, $6);
    earlier text := id FROM mgrepl_groups.moves WHERE source IS NULL AND table_name = tbl::text;
    m record;
    p record;
BEGIN
    IF earlier IS NOT NULL THEN
        RETURN format('SELECT mgrepl.convert_abandon(%L, %L)', earlier, again);
    END IF;
    PERFORM mgrepl.lock_groups();
    PERFORM mgrepl.group_ddl_drop_unused_objects();
    p := mgrepl.convert_plan(tbl, key, cascade, 'SHARE UPDATE EXCLUSIVE');
    PERFORM mgrepl.group_ddl_admit(p.tables);
    PERFORM mgrepl.convert_lock(p.tables, 'EXCLUSIVE');
    SET LOCAL lock_timeout = '150ms';
    PERFORM mgrepl.convert_stage(p.tables, p.keys, shards, colocate_with);
    INSERT INTO mgrepl_groups.moves (id, table_name, colocation, shard, log, tables, referenced, cyclic)
    SELECT move_id, tbl, mgrepl.convert_colocation(tbl, shards), 0, 'mgrepl_converting.' || move_id, o.*
    FROM mgrepl.move_order(p.tables) o RETURNING * INTO m;
    PERFORM mgrepl.move_start_log(m, NULL, 'true');
    PERFORM mgrepl.revoke_defaults(m.log::regclass);
    EXECUTE format('ALTER FUNCTION %s SECURITY DEFINER; REVOKE ALL ON FUNCTION %1$s FROM PUBLIC; %s',
        m.log, mgrepl.move_sql(m, 'ALTER TABLE %2$s ENABLE ALWAYS TRIGGER mgrepl_move'));
    RETURN format('SELECT mgrepl.convert_continue(%L)', move_id);
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN 'SELECT pg_sleep(1);' || again;
END $$;
COMMENT ON FUNCTION mgrepl.convert_begin IS 'internal: starts a conversion in steps';

CREATE FUNCTION mgrepl.convert_continue(move_id text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT 'SELECT pg_sleep(' || mgrepl.move_step(move_id, false) ||
        format('); SELECT mgrepl.convert_continue(%L)', move_id)
$$;
COMMENT ON FUNCTION mgrepl.convert_continue IS 'internal: runs a step of a conversion';

CREATE FUNCTION mgrepl.convert_abandon(move_id text, afterwards text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce('SELECT pg_sleep(' || mgrepl.move_step(move_id, true) ||
        format('); SELECT mgrepl.convert_abandon(%L, %L)', move_id, afterwards), afterwards)
$$;
COMMENT ON FUNCTION mgrepl.convert_abandon IS 'internal: runs a step that ends a failed conversion';

CREATE FUNCTION mgrepl.convert_online(tbl regclass, key text, shards integer,
    colocate_with regclass, cascade boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    move_id text := 'mgrepl_move_' || replace(gen_random_uuid()::text, '-', '');
BEGIN
    BEGIN
        PERFORM mgrepl.convert_run_steps(format('SELECT mgrepl.convert_begin(%L, %L, %L, %s, %L, %L)',
            move_id, tbl, key, shards, colocate_with, cascade));
    EXCEPTION WHEN OTHERS THEN
        BEGIN
            PERFORM mgrepl.convert_run_steps(format('SELECT mgrepl.convert_abandon(%L, NULL)', move_id));
        EXCEPTION WHEN OTHERS THEN
            RAISE WARNING 'the conversion will be cleaned up later: %', SQLERRM;
        END;
        RAISE;
    END;
    IF EXISTS (SELECT FROM pg_class WHERE oid = tbl) THEN
        RAISE 'the conversion was canceled by another session' USING ERRCODE = 'query_canceled';
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.convert_online IS 'internal: shards tables while they are in use';

CREATE FUNCTION mgrepl.convert_shards(m record) RETURNS SETOF mgrepl.shards
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    staged regclass := mgrepl.convert_staged_name(m.table_name);
BEGIN
    RETURN QUERY SELECT * FROM mgrepl.shards WHERE table_name = staged;
END $$;
COMMENT ON FUNCTION mgrepl.convert_shards IS 'internal: the shards that a conversion fills';

-- Applies a batch of the logged changes in each group.
CREATE FUNCTION mgrepl.convert_catch_up(m record) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    FOREACH m.target IN ARRAY ARRAY(SELECT DISTINCT group_name FROM mgrepl.convert_shards(m)) LOOP
        PERFORM mgrepl.move_catch_up(m);
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.convert_catch_up IS 'internal: processes a batch of a conversion''s logs';

-- The caller's snapshot keeps the deleted entries of the log, and the switch must not read them all.
-- So the writers get a new log.  The next step moves the remaining entries there, without locks.
CREATE FUNCTION mgrepl.convert_renew_log(m record) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.convert_lock(m.tables::regclass[] || m.log::regclass, 'EXCLUSIVE');
    EXECUTE format('ALTER TABLE %s RENAME TO %s_old; CREATE TABLE %1$s (LIKE %1$s_old INCLUDING ALL)',
        m.log, m.id);
    PERFORM mgrepl.revoke_defaults(m.log::regclass);
END $$;
COMMENT ON FUNCTION mgrepl.convert_renew_log IS 'internal: replaces the bloated log of a conversion';

CREATE FUNCTION mgrepl.convert_switch(m record) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    tables regclass[] := m.tables;
    stop_log text := mgrepl.move_sql(m, 'DROP TRIGGER mgrepl_move ON %2$s');
BEGIN
    -- With any advisory lock, the groups commit before the waiting statements continue.
    PERFORM pg_try_advisory_xact_lock_shared(hashtextextended(m.id, 0));
    PERFORM mgrepl.convert_lock(mgrepl.convert_lock_order(tables) || m.referenced::regclass[],
        'ACCESS EXCLUSIVE');

    -- Unlike the locks, DDL also stops the optimistic writers of other nodes.
    EXECUTE stop_log;
    PERFORM mgrepl.convert_catch_up(m) WHERE mgrepl.move_backlog(m) BETWEEN 1 AND 4000;
    PERFORM mgrepl.in_groups(stop_log);
    IF mgrepl.move_backlog(m) > 0 THEN
        RAISE lock_not_available USING MESSAGE = 'too many changes remain';
    END IF;
    PERFORM mgrepl.convert_send_constraints(tables, false);
    PERFORM mgrepl.convert_replace(tables, NULL);
END $$;
COMMENT ON FUNCTION mgrepl.convert_switch IS 'internal: replaces the originals of a conversion';

-- Does the work of a step, and returns the changed move.  "copied" is the result of move_copy().
CREATE FUNCTION mgrepl.convert_advance(m record, copied bigint) RETURNS record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off
SET client_min_messages = warning AS $$
DECLARE
    shards integer := split_part(m.colocation, '/', 1);
    began timestamptz := clock_timestamp();
    before bigint := m.backlog;
BEGIN
    CASE m.phase
    WHEN 'prepare' THEN
        PERFORM mgrepl.create_shards(t::regclass, shards) FROM unnest(m.tables) t;
        PERFORM mgrepl.in_groups(mgrepl.schema_sql('mgrepl_converting'));
        PERFORM mgrepl.move_start_log(m, name, 'pg_trigger_depth() > 0') FROM mgrepl.groups;
        PERFORM mgrepl.convert_send_constraints(m.tables::regclass[], true);
        m.target := group_name FROM mgrepl.convert_shards(m) WHERE shard = 0;
        m.phase := 'copy';
    WHEN 'copy' THEN
        m.rows_copied := coalesce(m.rows_copied, 0) + coalesce(copied, 0);
        IF copied IS NULL AND m.shard + 1 < shards THEN
            m.shard := m.shard + 1;
            m.target := group_name FROM mgrepl.convert_shards(m) s WHERE s.shard = m.shard;
        ELSIF copied IS NULL THEN
            m.phase := 'catch up';
        END IF;
    WHEN 'catch up' THEN
        IF to_regclass(m.log || '_old') IS NOT NULL THEN
            EXECUTE format('INSERT INTO %s TABLE %1$s_old; DROP TABLE %1$s_old', m.log);
            RETURN m;
        END IF;
        PERFORM mgrepl.convert_catch_up(m);
        m.backlog := mgrepl.move_backlog(m);
        IF m.backlog <= 2000 AND pg_relation_size(m.log::regclass) > pg_size_bytes('8 MB') THEN
            PERFORM mgrepl.convert_renew_log(m);
        ELSIF m.backlog <= 2000 AND (clock_timestamp() - began < '300 ms' OR m.backlog >= before) THEN
            -- With many groups, even the shortest round takes long.
            m.phase := 'switch';
        END IF;
    WHEN 'switch' THEN
        PERFORM mgrepl.convert_switch(m);
        m.backlog := 0;
        m.phase := 'clean up';
    WHEN 'undo' THEN
        -- This needs no group, so that a lost one cannot make the log grow forever.
        PERFORM mgrepl.convert_lock(ARRAY(SELECT mgrepl.convert_originals()), 'ACCESS EXCLUSIVE');
        EXECUTE format('DROP FUNCTION %s CASCADE; DROP TABLE %s', m.log,
            string_agg(mgrepl.convert_staged_name(t), ',')) FROM unnest(m.tables) t;
        m.discard := m.target;
        m.phase := 'clean up';
    WHEN 'clean up' THEN
        PERFORM mgrepl.in_groups('DROP TABLE ' || array_to_string(m.tables, ','))
        WHERE m.discard IS NOT NULL;
        PERFORM mgrepl.in_groups(format('DROP FUNCTION %s; DROP TABLE %1$s', m.log))
        WHERE m.target IS NOT NULL;
        EXECUTE format('DROP FUNCTION IF EXISTS %s; DROP TABLE IF EXISTS %1$s, %1$s_old; DROP SCHEMA %s',
            m.log, string_agg(s, ',')) FROM mgrepl.convert_schemas(m.tables) s;
        m.phase := NULL;
    END CASE;
    RETURN m;
END $$;
COMMENT ON FUNCTION mgrepl.convert_advance IS 'internal: does the work of a conversion''s step';

REVOKE ALL ON FUNCTION mgrepl.convert_run_steps, mgrepl.convert_is_alone, mgrepl.convert_can_wait,
    mgrepl.convert_originals, mgrepl.convert_begin, mgrepl.convert_continue, mgrepl.convert_abandon,
    mgrepl.convert_online, mgrepl.convert_shards, mgrepl.convert_catch_up, mgrepl.convert_switch,
    mgrepl.convert_lock, mgrepl.convert_renew_log, mgrepl.convert_advance FROM PUBLIC;
