
-- Node groups: foreign keys of sharded tables -----------------------------------
--
-- The query cluster lists each key as the user has defined it (keys.h).  In the groups, it is always
-- deferrable (key_checks.h).  A key that is NOT VALID belongs to the single shards there, because
-- partitioned tables cannot have one before PostgreSQL 18.

-- Returns the definition that a constraint has in the groups.
CREATE FUNCTION mgrepl.group_ddl_constraint(id oid) RETURNS text LANGUAGE sql AS $$
    SELECT regexp_replace(pg_get_constraintdef(id), '( NOT VALID)?$',
        CASE WHEN contype = 'f' AND NOT condeferrable THEN ' DEFERRABLE' ELSE '' END || E'\\1')
    FROM pg_constraint WHERE oid = id
$$;

-- Returns the SQL for an ALTER TABLE action on the part with this definition, after a semicolon.
CREATE FUNCTION mgrepl.group_ddl_change(tbl regclass, definition text, action text)
RETURNS text LANGUAGE sql AS $$
    SELECT CASE WHEN definition LIKE 'FOREIGN KEY % NOT VALID' THEN ';DO ' || quote_literal(format($do$
        DECLARE shard regclass;
        BEGIN
            FOR shard IN SELECT inhrelid FROM pg_inherits WHERE inhparent = %L::regclass LOOP
                EXECUTE concat_ws(' ', 'ALTER TABLE', shard, %L);
            END LOOP;
        END $do$, tbl, action))
    ELSE format(';ALTER TABLE %s %s', tbl, action) END
$$;

-- Sends VALIDATE CONSTRAINT, and returns the validated constraints.  All groups scan their rows
-- before any takes the strong locks with which a table attaches the valid keys of its shards.
CREATE FUNCTION mgrepl.group_ddl_validate(tbl regclass, before jsonb, after jsonb)
RETURNS oid[] LANGUAGE plpgsql AS $$
DECLARE
    ids oid[]; scan text; attach text;
BEGIN
    SELECT array_agg(id),
        string_agg(mgrepl.group_ddl_change(tbl, b.sql, format('VALIDATE CONSTRAINT %I', name)), ''),
        string_agg(mgrepl.group_ddl_change(tbl, a.sql, format('ADD CONSTRAINT %I %s', name, a.sql)), '')
            FILTER (WHERE a.sql ^@ 'FOREIGN KEY')
    INTO ids, scan, attach
    FROM mgrepl.group_ddl_rows(before) b JOIN mgrepl.group_ddl_rows(after) a USING (kind, id, name)
    WHERE kind = 'CONSTRAINT' AND b.sql = a.sql || ' NOT VALID';
    PERFORM mgrepl.group_ddl_send(scan);
    PERFORM mgrepl.group_ddl_send(attach);
    RETURN ids;
END $$;

-- Refuses the foreign keys of a sharded table that a group could not enforce by itself.
CREATE FUNCTION mgrepl.group_ddl_check_foreign_keys(tbl regclass) RETURNS void LANGUAGE sql AS $$
    SELECT mgrepl.group_ddl_refuse(format('foreign key "%s"', conname), 'Refer to a reference table, or '
        'from the shard key to that of a colocated table. Actions cannot use defaults or triggers.')
    FROM pg_constraint WHERE conrelid = tbl AND contype = 'f' AND (
        'd' IN (confupdtype, confdeltype)
        OR NOT ARRAY[confupdtype, confdeltype] <@ '{a,r}'
            AND tbl IN (SELECT tgrelid FROM pg_trigger WHERE NOT tgisinternal)
        OR confrelid NOT IN (TABLE mgrepl.reference_tables) AND NOT EXISTS (
            SELECT FROM pg_partitioned_table a, pg_partitioned_table b
            WHERE a.partrelid = tbl AND b.partrelid = confrelid
                AND confkey[array_position(conkey, a.partattrs[0])] = b.partattrs[0]
                AND (SELECT min(colocation) FROM mgrepl.shards WHERE table_name = tbl) =
                    (SELECT min(colocation) FROM mgrepl.shards WHERE table_name = confrelid)))
$$;

-- Shards the ordinary table that has just got this foreign key to a sharded one.  Its owner may have
-- no other privileges, so none of its expressions may run as a superuser.
CREATE FUNCTION mgrepl.group_ddl_shard_by_key(id oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    k record;
BEGIN
    PERFORM mgrepl.group_ddl_lock();
    SELECT conrelid::regclass AS tbl, conrelid::regclass::text AS name, relowner,
        s.table_name AS referenced, s.shard_count, a.attname AS key INTO STRICT k
    FROM pg_constraint c JOIN pg_class r ON r.oid = conrelid
    JOIN mgrepl.shards s ON (s.table_name, s.shard) = (confrelid, 0)
    JOIN pg_partitioned_table ON partrelid = confrelid
    JOIN pg_attribute a ON (attrelid, attnum) = (conrelid, conkey[array_position(confkey, partattrs[0])])
    WHERE c.oid = id;
    PERFORM mgrepl.check_plain_table(k.tbl, 'ACCESS EXCLUSIVE');
    PERFORM mgrepl.refuse_conversion(k.tbl,
        format('It must be sharded to reference table %s, but it is not new.', k.referenced),
        'Call mgrepl.shard_table() before you add the foreign key.')
    WHERE pg_relation_size(k.tbl) > 0;
    PERFORM mgrepl.refuse_conversion(k.tbl,
        format('It must be sharded by column %I to reference table %s.', k.key, k.referenced),
        format('Add that column to unique key %s, or omit the foreign key.', indexrelid::regclass))
    FROM pg_index JOIN pg_attribute ON (attrelid, attname) = (indrelid, k.key)
    WHERE indrelid = k.tbl AND indisunique AND attnum <> ALL (indkey[:indnkeyatts - 1]);
    PERFORM mgrepl.group_ddl_check(conbin::text, false) FROM pg_constraint WHERE conrelid = k.tbl;
    PERFORM mgrepl.convert_at_once(k.tbl, k.key, k.shard_count, k.referenced, false, k.relowner);
    PERFORM mgrepl.group_ddl_check_foreign_keys(k.name::regclass);
END $$;

-- Sets these constraints of sharded tables to DEFERRED or IMMEDIATE in the groups.
CREATE FUNCTION mgrepl.group_ddl_set_mode(ids oid[], mode text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mgrepl.group_query(s.group_name, format('SET CONSTRAINTS %s %s', string_agg(DISTINCT
        format('%s.%I', CASE WHEN pg_get_constraintdef(c.oid) LIKE 'FOREIGN KEY % NOT VALID'
            THEN r.relnamespace ELSE connamespace END::regnamespace, conname), ','), mode), false)
    FROM pg_constraint c JOIN mgrepl.shards s ON s.table_name = conrelid
    JOIN pg_class r ON r.oid = s.shard_name WHERE c.oid = ANY (ids) GROUP BY s.group_name;
END $$;

-- SET CONSTRAINTS for one name, or for ALL.  The result tells ddl.c to run the statement here too.
CREATE FUNCTION mgrepl.group_ddl_set_constraint(schemas text[], key text, deferred boolean)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    mode text := CASE WHEN deferred THEN 'DEFERRED' ELSE 'IMMEDIATE' END;
BEGIN
    IF key IS NULL THEN
        PERFORM mgrepl.group_query(name, 'SET CONSTRAINTS ALL ' || mode, false) FROM mgrepl.groups;
        PERFORM mgrepl.group_ddl_set_mode(array_agg(oid), 'IMMEDIATE') FROM pg_constraint
        WHERE contype = 'f' AND NOT condeferrable HAVING deferred;
    ELSE
        PERFORM mgrepl.groups_upgrade();
        PERFORM mgrepl.group_ddl_set_mode(ARRAY(
            SELECT c.oid FROM pg_constraint c JOIN pg_namespace n ON n.oid = connamespace
            WHERE conname = key AND nspname = ANY (schemas)
            ORDER BY array_position(schemas, nspname::text) FETCH FIRST ROW WITH TIES), mode);
    END IF;
    RETURN true;
END $$;

CREATE FUNCTION mgrepl.group_ddl_layout() RETURNS integer LANGUAGE sql AS $$
    SELECT coalesce(max(option_value::integer), 1)
    FROM pg_foreign_data_wrapper, pg_options_to_table(fdwoptions)
    WHERE fdwname = 'mgrepl_groups' AND option_name = 'layout'
$$;

-- In layout 1, that of release 1.4, only the groups have the foreign keys.  The extension's update
-- script cannot fetch them, because appliers run it too.  The groups worker or the next DDL does.
CREATE FUNCTION mgrepl.groups_upgrade() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    part record;
BEGIN
    PERFORM mgrepl.lock_groups(during_move => true) WHERE mgrepl.group_ddl_layout() = 1;
    IF mgrepl.group_ddl_layout() > 1 THEN
        RETURN;
    END IF;

    -- No table is locked unless all groups answer.
    PERFORM mgrepl.in_groups('SELECT');
    FOR part IN SELECT p.* FROM (SELECT * FROM mgrepl.shards WHERE shard = 0 OFFSET 0) s,
        mgrepl.table_parts(s.table_name, s.group_name) p WHERE step = 4
    LOOP
        EXECUTE part.head || part.tail;

        -- PostgreSQL 18 has accepted such a key for the table instead of its shards.
        PERFORM mgrepl.in_groups(part.removal) WHERE part.tail ~ ' NOT VALID(;|$)';
    END LOOP;
    PERFORM mgrepl.in_groups(mgrepl.group_ddl_change(conrelid, d, CASE WHEN d LIKE '% NOT VALID'
        THEN format('ADD CONSTRAINT %I %s', conname, d)
        ELSE format('ALTER CONSTRAINT %I DEFERRABLE', conname) END))
    FROM pg_constraint, mgrepl.group_ddl_constraint(oid) d
    WHERE contype = 'f' AND (NOT condeferrable OR d LIKE '% NOT VALID')
        AND conrelid IN (SELECT table_name FROM mgrepl.shards);
    ALTER FOREIGN DATA WRAPPER mgrepl_groups OPTIONS (layout '2');
END $$;
COMMENT ON FUNCTION mgrepl.groups_upgrade IS 'internal: updates the sharded tables of release 1.4';
REVOKE ALL ON FUNCTION mgrepl.groups_upgrade FROM PUBLIC;
