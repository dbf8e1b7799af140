
-- Node groups: CREATE INDEX CONCURRENTLY; see concurrent.c -------------------------

-- Locks a table, but lets other statements pass while a long transaction is in the way.
CREATE FUNCTION mgrepl.group_ddl_wait_for(tbl regclass, mode text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    deadline timestamptz := clock_timestamp() + nullif(current_setting('lock_timeout'), '0')::interval;
BEGIN
    LOOP
        BEGIN
            PERFORM mgrepl.move_lock_tables(ARRAY[tbl], mode);
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            IF clock_timestamp() > deadline THEN
                RAISE;
            END IF;
        END;
        PERFORM pg_sleep(1);
    END LOOP;
    PERFORM mgrepl.group_ddl_lock();
END $$;

-- Describes the index that the table did not have before, or returns null.
CREATE FUNCTION mgrepl.group_ddl_new_index(tbl regclass, before jsonb) RETURNS jsonb LANGUAGE sql AS $$
    SELECT jsonb_build_object('name', name, 'unique', u, 'uses', mgrepl.group_ddl_uses(ARRAY[tbl])::text,
        'definition', substr(sql, length(format('CREATE %sINDEX %I ON %s ', u, name, tbl))))
    FROM mgrepl.group_ddl_rows(mgrepl.group_ddl_parts(tbl), before), substring(sql, '^CREATE (UNIQUE )') u
    WHERE kind = 'INDEX'
$$;

-- The advisory lock tells the other sessions that these indexes are not abandoned.
CREATE FUNCTION mgrepl.group_ddl_build_index(tbl regclass, index jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    name text := 'mgrepl_index_' || replace(gen_random_uuid()::text, '-', '');
    detail text;
BEGIN
    PERFORM mgrepl.group_ddl_drop_unfinished_indexes();
    PERFORM pg_advisory_xact_lock(hashtextextended(name, 0));
    PERFORM mgrepl.group_command(group_name, format('CREATE %sINDEX CONCURRENTLY %s ON %s %s',
        index->>'unique', name, shard_name, index->>'definition'))
    FROM mgrepl.shards WHERE table_name = tbl;
EXCEPTION WHEN integrity_constraint_violation OR data_exception THEN
    GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
    PERFORM mgrepl.group_ddl_drop_unfinished_indexes();
    RAISE USING ERRCODE = SQLSTATE, MESSAGE = replace(SQLERRM, name, index->>'name'), DETAIL = detail;
END $$;

-- Returns the SQL for any CREATE INDEX in the groups, after a semicolon.  The statement would attach
-- the invalid index of a failed build, which enforces nothing.
CREATE FUNCTION mgrepl.group_ddl_create_index(tbl regclass, statement text) RETURNS text LANGUAGE sql AS $$
    SELECT ';DO ' || quote_literal(format($do$
        DECLARE failed regclass;
        BEGIN
            FOR failed IN SELECT indexrelid FROM pg_inherits JOIN pg_index ON indrelid = inhrelid
                WHERE inhparent = %1$L::regclass AND NOT indisvalid
            LOOP
                EXECUTE 'DROP INDEX ' || failed;
            END LOOP;
            EXECUTE %2$L;
            IF EXISTS (SELECT FROM pg_index WHERE indrelid = %1$L::regclass AND NOT indisvalid) THEN
                RAISE serialization_failure USING MESSAGE = 'a concurrent build of this index has failed';
            END IF;
        END $do$, tbl, statement))
$$;

-- Also a periodic job, because the unique index of a canceled statement would reject rows.  A build
-- can end at any time, but the group refuses to drop an index that has been attached.
CREATE FUNCTION mgrepl.group_ddl_drop_unfinished_indexes() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    target text;
    index text[];
BEGIN
    FOREACH target IN ARRAY mgrepl.current_groups() LOOP
        BEGIN
            FOR index IN SELECT mgrepl.group_query_apart(target, $sql$
                SELECT oid::regclass, relname FROM pg_class
                WHERE relname ~ '^mgrepl_index_[0-9a-f]{32}$' AND NOT relispartition$sql$)
            LOOP
                PERFORM mgrepl.group_query_apart(target,
                    'SET LOCAL lock_timeout = 200; DROP INDEX IF EXISTS ' || index[1])
                WHERE pg_try_advisory_xact_lock(hashtextextended(index[2], 0));
            END LOOP;
        EXCEPTION WHEN connection_exception OR lock_not_available OR dependent_objects_still_exist THEN
            NULL;
        END;
    END LOOP;
END $$;
