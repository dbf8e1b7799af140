
-- DDL on sharded and reference tables.  All functions named group_ddl_* must be called as a
-- superuser, with a fixed search_path, and with forwarding off.

CREATE FUNCTION mgrepl.group_ddl_refuse(what text, hint text DEFAULT
    'Use mgrepl.unshard_table(), make the change, and distribute the table again.')
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RAISE feature_not_supported USING HINT = hint,
        MESSAGE = what || ' is not supported for sharded and reference tables';
END $$;

-- Excludes other such DDL and changes of the map.  Later queries see the current catalogs.
CREATE FUNCTION mgrepl.group_ddl_lock() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mgrepl.group_ddl_refuse('RSU') WHERE current_setting('mgrepl.osu_method') ILIKE 'RSU';
    PERFORM mgrepl.lock_groups();
END $$;

CREATE FUNCTION mgrepl.group_ddl_send(sql text) RETURNS void STRICT LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mgrepl.group_ddl_lock();
    PERFORM mgrepl.in_groups(nullif(sql, ''));
END $$;

-- Could an expression read data, run SQL, or depend on the session?
CREATE FUNCTION mgrepl.group_ddl_is_impure(tree text, random_ok boolean) RETURNS boolean
LANGUAGE sql AS $$
    SELECT tree ~ '[{](NEXTVALUEEXPR|SQLVALUEFUNCTION)' OR EXISTS (
        SELECT FROM regexp_matches(tree, ':funcid ([0-9]+)', 'g') m
        JOIN pg_proc p ON p.oid = m[1]::oid
        WHERE provolatile <> 'i' AND p.oid NOT IN (SELECT castfunc FROM pg_cast WHERE oid < 16384)
          AND NOT (pronamespace = 'pg_catalog'::regnamespace
                   AND (proname ~ '^(to_(char|date|timestamp|jsonb?)|date_trunc|concat)$' OR random_ok
                        AND proname ~ '^(random|gen_random_uuid|uuidv[47]|clock_timestamp)$')))
$$;

-- Groups evaluate an expression as the owner of all shards, so it must not read data or run SQL.
CREATE FUNCTION mgrepl.group_ddl_check(tree text, random_ok boolean) RETURNS void LANGUAGE sql AS $$
    SELECT mgrepl.group_ddl_refuse('a volatile or session-dependent expression in this statement',
               'Use immutable functions. To fill a new column, add it without a default, '
               'then set the default and update the rows.')
    WHERE mgrepl.group_ddl_is_impure(tree, random_ok)
$$;

-- The parts of a table that matter to the groups, in the order of their creation.  A part with
-- the same "key" needs no change.
CREATE FUNCTION mgrepl.group_ddl_parts(tbl regclass) RETURNS jsonb LANGUAGE sql AS $$
    SELECT jsonb_agg(p ORDER BY rank, id) FROM (
        SELECT 0 AS rank, 'TABLE' AS kind, oid AS id, relname AS name, '' AS key, relowner::text AS sql
        FROM pg_class WHERE oid = tbl
        UNION ALL
        SELECT 1, 'COLUMN', attnum, attname, attnum::text, format_type(atttypid, atttypmod)
               || coalesce(' COLLATE ' || nullif(attcollation, 0)::regcollation, '')
        FROM pg_attribute WHERE attrelid = tbl AND attnum > 0 AND NOT attisdropped
        UNION ALL
        SELECT 2, 'GENERATED', attnum, attname, attnum || pg_get_expr(adbin, tbl), attgenerated::text
        FROM pg_attribute JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
        WHERE attrelid = tbl AND attgenerated <> ''
        UNION ALL
        SELECT 3, 'NOT NULL', attnum, attname, attnum::text, NULL
        FROM pg_attribute WHERE attrelid = tbl AND attnum > 0 AND attnotnull
        UNION ALL
        SELECT 4, 'INDEX', c.oid, relname, d || indkey::text,
               replace(d, format(' ON ONLY %s USING ', tbl), format(' ON %s USING ', tbl))
        FROM pg_index JOIN pg_class c ON c.oid = indexrelid, pg_get_indexdef(c.oid) d
        WHERE indrelid = tbl
          AND NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = c.oid AND contype <> 'f')
        UNION ALL
        SELECT 5 + (contype = 'f')::int, 'CONSTRAINT', oid, conname, concat(conname, d, conkey), d
        FROM pg_constraint, mgrepl.group_ddl_constraint(oid) d
        WHERE conrelid = tbl AND (contype IN ('c', 'p', 'u', 'x') OR contype = 'f'
                                  AND tbl IN (SELECT partrelid FROM pg_partitioned_table))
        UNION ALL
        SELECT 7, 'TRIGGER', oid, tgname, pg_get_triggerdef(oid), tgenabled::text
        FROM pg_trigger WHERE tgrelid = tbl AND tgname = '00_mgrepl_reference') p
$$;

CREATE FUNCTION mgrepl.group_ddl_rows(parts jsonb, but jsonb DEFAULT '[]')
RETURNS TABLE (rank int, kind text, id oid, name text, key text, sql text) LANGUAGE sql AS $$
    SELECT * FROM jsonb_to_recordset(parts) p(rank int, kind text, id oid, name text, key text, sql text)
    WHERE NOT but @> jsonb_build_array(jsonb_build_object('kind', p.kind, 'key', p.key))
$$;

-- Returns the SQL that creates the foreign tables again.
CREATE FUNCTION mgrepl.group_ddl_drop_shards(tbl regclass, OUT undo text) LANGUAGE plpgsql AS $$
DECLARE
    names text;
BEGIN
    SELECT string_agg(shard_name::text, ','), string_agg(format(
        'SELECT mgrepl.place_shard(%L, %s, %L, %s)', tbl, shard, group_name, shard_count), ';')
    INTO names, undo FROM mgrepl.shards WHERE table_name = tbl;
    EXECUTE 'DROP FOREIGN TABLE ' || names;
END $$;

-- Sends the difference between two lists of parts.  A row of "exprs" has 'new' or 'type', a
-- column, and the text and the tree of the expression for the existing rows.
CREATE FUNCTION mgrepl.group_ddl_alter(tbl regclass, before jsonb, after jsonb, exprs text[],
    cascade boolean, date_style text, interval_style text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    prefix text := format(';ALTER TABLE %s ', tbl);
    rel pg_class := (SELECT c FROM pg_class c WHERE oid = tbl);
    behavior text := CASE WHEN cascade THEN 'CASCADE' END;
    script text := '';
    types text;
    e text[];
    validated oid[] := mgrepl.group_ddl_validate(tbl, before, after);
    p record;
BEGIN
    PERFORM mgrepl.group_ddl_refuse('dropping the primary key or adding a deferrable key')
    FROM pg_index WHERE indrelid = tbl
    HAVING rel.relkind = 'r' AND (bool_or(indisprimary) AND bool_and(indimmediate)) IS NOT TRUE;
    FOR p IN SELECT * FROM mgrepl.group_ddl_rows(before, after) ORDER BY rank DESC, id DESC LOOP
        CONTINUE WHEN p.kind = 'CONSTRAINT' AND p.id = ANY (validated);
        IF p.kind = 'TRIGGER' THEN
            PERFORM mgrepl.group_ddl_refuse('changing the trigger or primary key that copies rows');
        ELSIF p.kind = 'GENERATED'
              AND EXISTS (SELECT FROM mgrepl.group_ddl_rows(after) WHERE (rank, id) = (1, p.id)) THEN
            PERFORM mgrepl.group_ddl_refuse('changing a generation expression');
        END IF;
        script := script || CASE p.kind WHEN 'GENERATED' THEN ''
            WHEN 'NOT NULL' THEN prefix || format('ALTER %I DROP NOT NULL', p.name)
            WHEN 'INDEX' THEN format(';DROP INDEX %s.%I %s', rel.relnamespace::regnamespace, p.name, behavior)
            ELSE mgrepl.group_ddl_change(tbl, p.sql, format('DROP %s %I %s', p.kind, p.name, behavior)) END;
    END LOOP;
    FOR i IN 1 .. coalesce(array_length(exprs, 1), 0) LOOP
        SELECT c.*, g.sql AS generated INTO p
        FROM mgrepl.group_ddl_rows(after, CASE exprs[i][1] WHEN 'new' THEN before ELSE '[]' END) c
        LEFT JOIN mgrepl.group_ddl_rows(after) g ON (g.kind, g.id) = ('GENERATED', c.id)
        WHERE c.kind = 'COLUMN' AND c.name = exprs[i][2];
        CONTINUE WHEN NOT FOUND;
        PERFORM mgrepl.group_ddl_check(exprs[i][4], rel.relkind = 'p');
        IF exprs[i][1] = 'type' THEN
            types := concat_ws(',', types,
                format('ALTER %I TYPE %s %s', p.name, p.sql, 'USING ' || nullif(exprs[i][3], '')));
        ELSE
            e := e || (prefix || format('ADD %I %s ' || CASE p.generated
                WHEN 's' THEN 'GENERATED ALWAYS AS (%s) STORED' WHEN 'v' THEN 'GENERATED ALWAYS AS (%s)'
                ELSE 'DEFAULT (%s) %s ALTER %1$I DROP DEFAULT' END,
                p.name, p.sql, coalesce(nullif(exprs[i][3], ''), 'NULL'), prefix));
        END IF;
    END LOOP;
    -- Casts follow the client's settings.
    script := concat(script,
        format(';SET LOCAL DateStyle = %L; SET LOCAL IntervalStyle = %L', date_style, interval_style)
        || prefix || types || ';SET LOCAL DateStyle = ISO; SET LOCAL IntervalStyle = postgres',
        array_to_string(e, ''));
    FOR p IN SELECT * FROM mgrepl.group_ddl_rows(after, before) WHERE rank BETWEEN 3 AND 6 LOOP
        CONTINUE WHEN p.kind = 'CONSTRAINT' AND p.id = ANY (validated);
        PERFORM mgrepl.group_ddl_check(conbin::text, false)
        FROM pg_constraint WHERE p.kind = 'CONSTRAINT' AND oid = p.id;
        script := script || CASE p.kind WHEN 'INDEX' THEN mgrepl.group_ddl_create_index(tbl, p.sql)
            WHEN 'NOT NULL' THEN prefix || format('ALTER %I SET NOT NULL', p.name)
            ELSE mgrepl.group_ddl_change(tbl, p.sql, format('ADD CONSTRAINT %I %s', p.name, p.sql)) END;
    END LOOP;
    PERFORM mgrepl.group_ddl_send_objects_of(tbl, array_to_string(exprs[:][4:4], ' ')) WHERE script <> '';
    PERFORM mgrepl.group_ddl_send(script);

    -- A new owner must be safe from the code of the others.
    PERFORM mgrepl.group_ddl_admit('{}') FROM mgrepl.group_ddl_rows(before)
    WHERE kind = 'TABLE' AND sql <> rel.relowner::text;

    -- DISABLE TRIGGER must not stop the copying, and shards follow OWNER TO.
    EXECUTE concat((SELECT prefix || format('ENABLE ALWAYS TRIGGER %I;', name)
                    FROM mgrepl.group_ddl_rows(after) WHERE kind = 'TRIGGER' AND sql <> 'A'),
        (SELECT string_agg(format('ALTER TABLE %s OWNER TO %s', oid::regclass, rel.relowner::regrole), ';')
         FROM pg_inherits JOIN pg_class ON oid = inhrelid
         WHERE inhparent = tbl AND relowner <> rel.relowner), ';SELECT');
END $$;

CREATE FUNCTION mgrepl.group_ddl_rename(tbl regclass, before jsonb, after jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    p record;
    s record;
BEGIN
    SELECT kind, b.name AS was, a.name, a.sql, relnamespace::regnamespace AS schema INTO p
    FROM pg_class c, mgrepl.group_ddl_rows(before) b
    LEFT JOIN mgrepl.group_ddl_rows(after) a USING (rank, kind, id)
    WHERE c.oid = tbl AND a.name IS DISTINCT FROM b.name ORDER BY rank;
    IF p.kind = 'TRIGGER' THEN
        PERFORM mgrepl.group_ddl_refuse('changing the trigger or primary key that copies rows');
    ELSIF p.kind IN ('TABLE', 'INDEX') THEN
        PERFORM mgrepl.group_ddl_send(format('ALTER %s %s.%I RENAME TO %I', p.kind, p.schema, p.was, p.name));
    ELSIF FOUND THEN
        PERFORM mgrepl.group_ddl_send(
            mgrepl.group_ddl_change(tbl, p.sql, format('RENAME %s %I TO %I', p.kind, p.was, p.name)));
    END IF;
    FOR s IN SELECT group_name, string_agg(format('ALTER TABLE %s RENAME TO %I', shard_name, p.name), ';') AS sql
             FROM mgrepl.shards WHERE table_name = tbl AND p.kind = 'TABLE' GROUP BY 1 LOOP
        EXECUTE s.sql;
        PERFORM mgrepl.group_query(s.group_name, s.sql, true);
    END LOOP;
END $$;

-- A row of "dropped" has a table's OID, schema and name, then a part's type, name and address.
CREATE FUNCTION mgrepl.group_ddl_drop(dropped text[], cascade boolean)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    suffix text := CASE WHEN cascade THEN ' CASCADE;' ELSE ';' END;
    tables text[];
    script text;
    d text[];
BEGIN
    FOREACH d SLICE 1 IN ARRAY dropped LOOP
        IF NOT EXISTS (SELECT FROM pg_class WHERE oid = d[1]::oid) THEN
            tables := array_remove(tables, format('%I.%I', d[2], d[3])) || format('%I.%I', d[2], d[3]);
        ELSIF (pg_identify_object_as_address(d[6]::oid, d[7]::oid, d[8]::int)).object_names @> d[5:5]
              AND NOT EXISTS (SELECT FROM pg_attribute
                              WHERE (attrelid, attnum) = (d[7]::oid, d[8]::int) AND attisdropped) THEN
            CONTINUE;           -- from an attempt that was rolled back
        ELSIF d[4] = 'table constraint'
              AND EXISTS (SELECT FROM pg_constraint WHERE (conrelid, conname) = (d[1]::oid, d[5])) THEN
            CONTINUE;           -- rebuilt for a referenced column's new type, in the groups too
        ELSIF d[4] = 'foreign table' THEN
            PERFORM mgrepl.group_ddl_refuse('changing a single shard');
        ELSIF d[5] = '00_mgrepl_reference' OR d[1]::oid IN (SELECT table_name::oid
              FROM mgrepl.reference_tables EXCEPT SELECT indrelid FROM pg_index WHERE indisprimary) THEN
            PERFORM mgrepl.group_ddl_refuse('changing the trigger or primary key that copies rows');
        ELSIF d[4] = 'index' THEN
            script := concat(script, format('DROP INDEX IF EXISTS %I.%I', d[2], d[5]), suffix);
        ELSIF d[4] IN ('table column', 'table constraint') THEN
            script := concat(format('ALTER TABLE %I.%I DROP %s IF EXISTS %I', d[2], d[3],
                                    substr(d[4], 7), d[5]), suffix, script);
        END IF;
    END LOOP;
    PERFORM mgrepl.group_ddl_send(concat(script, 'DROP TABLE ' || array_to_string(tables, ',') || suffix));
END $$;

-- One statement names all parents, as their foreign keys require.  CASCADE is not sent: it would
-- reach tables whose privileges nobody has checked.
CREATE FUNCTION mgrepl.group_ddl_truncate(tables oid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    parents regclass[] := ARRAY(SELECT oid FROM pg_class WHERE oid = ANY (tables) AND relkind <> 'f');
BEGIN
    PERFORM mgrepl.group_ddl_refuse('changing a single shard')
    FROM pg_foreign_table LEFT JOIN pg_inherits ON inhrelid = ftrelid AND inhparent = ANY (tables)
    WHERE ftrelid = ANY (tables) AND inhrelid IS NULL;
    -- The rows that such a trigger has inserted would be lost.
    PERFORM mgrepl.group_ddl_refuse('TRUNCATE with an AFTER TRUNCATE trigger', 'Use DELETE.')
    FROM pg_trigger WHERE tgrelid = ANY (tables) AND tgtype & 34 = 32 AND tgenabled <> 'D'
        AND tgfoid::regproc::text NOT LIKE 'mgrepl.%' AND NOT tgisinternal;
    PERFORM mgrepl.group_ddl_send('TRUNCATE ' || array_to_string(parents, ','));
END $$;

-- A foreign key's action runs in the groups, where it would fire no trigger.  Transition tables
-- would lack the rows that the groups change.
CREATE FUNCTION mgrepl.group_ddl_check_trigger(tbl regclass) RETURNS void LANGUAGE sql AS $$
    SELECT mgrepl.group_ddl_refuse('a trigger with transition tables', 'Use a row-level trigger.')
    FROM pg_trigger JOIN pg_partitioned_table ON partrelid = tgrelid
    WHERE tgrelid = tbl AND coalesce(tgoldtable, tgnewtable) IS NOT NULL;
    SELECT mgrepl.group_ddl_refuse('a trigger beside a foreign key action', 'Use NO ACTION.')
    FROM pg_constraint JOIN pg_partitioned_table ON partrelid = conrelid
    WHERE conrelid = tbl AND ARRAY[confupdtype, confdeltype] && '{c,n}'
$$;

DO $$ BEGIN
    EXECUTE (SELECT string_agg(format('REVOKE ALL ON FUNCTION %s FROM PUBLIC; COMMENT ON FUNCTION %1$s '
        'IS ''internal: DDL on sharded and reference tables''', oid::regprocedure), ';')
        FROM pg_proc WHERE pronamespace = 'mgrepl'::regnamespace AND proname ~ '^group_ddl_');
END $$;
