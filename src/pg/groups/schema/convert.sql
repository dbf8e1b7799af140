
-- Node groups: converting tables; map.sql describes the layout ------------------
--
-- A conversion creates a staged table in another schema, copies the rows, and replaces the original.
-- The groups and the shards use their final names from the start.  This file does all that in one
-- transaction, and convert_online.sql does it in many.

CREATE FUNCTION mgrepl.query_as(actor regrole, sql text) RETURNS SETOF text[]
LANGUAGE C ROWS 10 AS 'MODULE_PATHNAME', 'mgrepl_query_as';
COMMENT ON FUNCTION mgrepl.query_as IS 'internal: runs SQL in this cluster, as a role unless that is null';

-- Every query on a user's table in this cluster goes through this function, because even the planner
-- calls the owner's functions.
CREATE FUNCTION mgrepl.convert_query(tbl regclass, sql text) RETURNS TABLE (k integer, r text)
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_convert_query';
COMMENT ON FUNCTION mgrepl.convert_query IS 'internal: runs a query as the owner of a table';

CREATE FUNCTION mgrepl.stored_columns(tbl regclass, prefix text DEFAULT '') RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT string_agg(prefix || quote_ident(attname), ', ' ORDER BY attnum) FROM pg_attribute
    WHERE attrelid = tbl AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
$$;
COMMENT ON FUNCTION mgrepl.stored_columns IS 'internal: the columns that are not generated';

CREATE FUNCTION mgrepl.refuse_conversion(tbl regclass, problem text, hint text) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RAISE 'cannot convert table %', tbl USING ERRCODE = '0A000', DETAIL = problem, HINT = hint;
END $$;
COMMENT ON FUNCTION mgrepl.refuse_conversion IS 'internal: raises an error unless an argument is null';

CREATE FUNCTION mgrepl.check_plain_table(tbl regclass, lock_mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.groups) THEN
        RAISE 'this database has no node groups'
            USING ERRCODE = '55000', HINT = 'Call mgrepl.add_group() first.';
    ELSIF NOT EXISTS (SELECT FROM pg_class WHERE oid = tbl) THEN
        RAISE 'table % does not exist', tbl USING ERRCODE = '42P01';
    END IF;
    IF lock_mode IS NOT NULL THEN
        EXECUTE format('LOCK ONLY %s IN %s MODE', tbl, lock_mode);
    END IF;
    PERFORM mgrepl.refuse_conversion(tbl, CASE
        WHEN tbl IN (SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables)
            THEN 'It is already a sharded or reference table.'
        WHEN relkind <> 'r' OR relpersistence <> 'p' OR reloftype <> 0 OR oid < 16384
            OR relnamespace::regnamespace::text ~ '^mgrepl(_|$)'
            OR EXISTS (SELECT FROM pg_inherits WHERE tbl IN (inhrelid, inhparent))
            THEN 'It is not an ordinary table.'
        WHEN tbl IN (SELECT indrelid FROM pg_index WHERE NOT indisvalid)
            THEN 'It has an invalid index.'
        WHEN tbl IN (SELECT srrelid FROM pg_subscription_rel) THEN 'A subscription writes to it.'
        END, 'Specify a logged table without partitions, inheritance or subscriptions.')
    FROM pg_class WHERE oid = tbl;

    -- Groups evaluate checks as their own role.  Operations 9 to 14 are CURRENT_USER and the like.
    PERFORM mgrepl.refuse_conversion(tbl,
        format('Constraint %I depends on the role or on a setting.', conname),
        'Use a policy or a trigger instead.')
    FROM pg_constraint WHERE conrelid = tbl AND (
        conbin::text ~ '[{]SQLVALUEFUNCTION :op (9|1[0-4]) ' OR EXISTS (
            SELECT FROM regexp_matches(conbin::text, ':funcid ([0-9]+)', 'g') m
            JOIN pg_proc p ON p.oid = m[1]::oid AND pronamespace = 'pg_catalog'::regnamespace
            WHERE proname ~ '^(current_|session_user$|pg_has_role$|has_.*_privilege$)'));
END $$;
COMMENT ON FUNCTION mgrepl.check_plain_table IS 'internal: refuses a table that groups cannot store';

-- Returns the statements that restore what neither LIKE nor table_parts() covers.
CREATE FUNCTION mgrepl.table_extras(tbl regclass, sequences oid[]) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT concat(string_agg(statement, ';' ORDER BY step)) FROM (
    SELECT 1, concat(pg_get_triggerdef(oid), format('; ALTER TABLE %s ', tbl) || CASE tgenabled
        WHEN 'D' THEN 'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' END ||
        format(' TRIGGER %I', tgname))
    FROM pg_trigger WHERE tgrelid = tbl AND NOT tgisinternal
    UNION ALL
    SELECT 1, format('CREATE POLICY %I ON %s AS %s FOR %s TO %s %s %s', policyname, tbl, permissive,
        cmd, (SELECT string_agg(quote_ident(r), ',') FROM unnest(roles) r),
        'USING (' || qual || ')', 'WITH CHECK (' || with_check || ')')
    FROM pg_policies WHERE format('%I.%I', schemaname, tablename) = tbl::text
    UNION ALL
    SELECT 1, format('ALTER TABLE %s %s ROW LEVEL SECURITY', tbl, action) FROM pg_class,
        LATERAL (VALUES ('ENABLE', relrowsecurity), ('FORCE', relforcerowsecurity)) v (action, is_on)
    WHERE oid = tbl AND is_on
    UNION ALL
    SELECT 1, format('ALTER TABLE %s ALTER %I SET STATISTICS %s', tbl, attname, attstattarget)
    FROM pg_attribute WHERE attrelid = tbl AND attnum > 0 AND NOT attisdropped AND attstattarget >= 0
    UNION ALL
    SELECT 1, format('REVOKE ALL ON %s FROM %s', oid::regclass, relowner::regrole)
    FROM pg_class WHERE oid = ANY (sequences || tbl::oid) AND relacl IS NOT NULL
    UNION ALL
    SELECT 2, format('GRANT %s ON %s TO %s %s', string_agg(privilege_type || columns, ','),
        rel::regclass, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
        CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
    FROM (SELECT oid, '', relacl FROM pg_class WHERE oid = ANY (sequences || tbl::oid) UNION ALL
          SELECT attrelid, format(' (%I)', attname), attacl FROM pg_attribute
          WHERE attrelid = tbl AND NOT attisdropped) o (rel, columns, acl), aclexplode(acl)
    GROUP BY rel, grantee, is_grantable
    UNION ALL
    SELECT 2, format('COMMENT ON %s %s IS %L', replace(o.type, 'table column', 'column'), o.identity,
        description)
    FROM pg_description, pg_identify_object(classoid, objoid, objsubid) o
    WHERE (classoid, objoid) IN (
        SELECT tableoid, oid FROM pg_class WHERE oid = ANY (sequences || tbl::oid)
        UNION ALL SELECT tableoid, oid FROM pg_trigger WHERE tgrelid = tbl
        UNION ALL SELECT tableoid, oid FROM pg_policy WHERE polrelid = tbl)
) s (step, statement)
$$;
COMMENT ON FUNCTION mgrepl.table_extras IS 'internal: a table''s triggers, policies and privileges';

CREATE FUNCTION mgrepl.check_recreation(tbl regclass, sequences oid[], key text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- Dependents of other tables that pass this test make the final DROP TABLE fail.
    PERFORM mgrepl.refuse_conversion(tbl, format('The conversion cannot keep %s.', what),
        'Remove it first.') FROM (
        SELECT coalesce((SELECT pg_describe_object('pg_class'::regclass, ev_class, 0) FROM pg_rewrite r
                         WHERE (r.tableoid, r.oid, rulename) = (classid, objid, '_RETURN')),
                        pg_describe_object(classid, objid, 0)) FROM pg_depend
        WHERE (refclassid, refobjid) = ('pg_class'::regclass, tbl) AND classid <> ALL (
            '{pg_class,pg_type,pg_attrdef,pg_constraint,pg_trigger,pg_policy}'::regclass[])
            AND (classid, objid) NOT IN (SELECT class, id FROM mgrepl.convert_dependents(tbl))
        UNION ALL
        SELECT format('%s, which uses column %s', pg_describe_object(classid, objid, 0), attname)
        FROM pg_depend JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
        WHERE (refclassid, refobjid) = ('pg_class'::regclass, tbl) AND key IS NOT NULL
            AND attname IN ('xmin', 'xmax', 'cmin', 'cmax')
        UNION ALL
        SELECT pg_describe_object(classid, objid, objsubid) || ', which uses the row type'
        FROM pg_depend JOIN pg_type t ON refobjid IN (t.oid, typarray)
        WHERE (typrelid, refclassid) = (tbl, t.tableoid)
            AND (classid = 'pg_proc'::regclass OR objsubid > 0)
        UNION ALL
        SELECT 'a security label' FROM pg_seclabel
        WHERE (classoid, objoid) = ('pg_class'::regclass, tbl)
        UNION ALL
        SELECT format('a privilege that role %s has granted', grantor::regrole)
        FROM pg_class JOIN pg_attribute ON attrelid = oid, aclexplode(nullif(relacl || attacl, '{}'))
        WHERE oid = ANY (sequences || tbl::oid) AND grantor <> relowner
        UNION ALL
        SELECT format('the table in publication %I', pubname) FROM pg_publication_tables
        WHERE format('%I.%I', schemaname, tablename) = tbl::text AND key IS NOT NULL
        UNION ALL
        SELECT format('trigger %I, which is a constraint or has transition tables', tgname)
        FROM pg_trigger WHERE tgrelid = tbl AND NOT tgisinternal AND key IS NOT NULL
            AND (tgconstraint <> 0 OR coalesce(tgoldtable, tgnewtable) IS NOT NULL)
        UNION ALL
        SELECT format('unique key %s, which lacks the shard key', indexrelid::regclass)
        FROM pg_index JOIN pg_attribute ON (attrelid, attname) = (tbl, key)
        WHERE indrelid = tbl AND indisunique AND attnum <> ALL (indkey[:indnkeyatts - 1])
    ) p (what);
END $$;
COMMENT ON FUNCTION mgrepl.check_recreation IS 'internal: refuses what a conversion would lose';

CREATE FUNCTION mgrepl.convert_warn(tbl regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF EXISTS (SELECT FROM pg_class JOIN pg_attribute ON attrelid = oid WHERE oid = tbl
               AND (reloptions <> '{fillfactor=100}' OR attoptions::text ~ 'n_distinct'
                    OR reltablespace <> 0 OR relreplident <> 'd'))
        OR tbl IN (SELECT indrelid FROM pg_index WHERE indisclustered) THEN
        RAISE WARNING 'table % loses its storage settings and replica identity', tbl;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.convert_warn IS 'internal: warns of the settings that a conversion resets';

-- Returns the foreign keys that tie another table's rows to the shards of this one: all that reference
-- it, and those from its key to an ordinary table.  "other_key" is the column that matches the key, if any.
CREATE FUNCTION mgrepl.convert_neighbors(tbl regclass, key text)
RETURNS TABLE (name name, child regclass, other regclass, other_key text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT conname, conrelid, e.other, a.attname FROM (
        SELECT conname, conrelid, confkey, conrelid, conkey, true FROM pg_constraint WHERE confrelid = tbl
        UNION ALL
        SELECT conname, conrelid, conkey, confrelid, confkey, false FROM pg_constraint
        WHERE conrelid = tbl AND contype = 'f'
            AND confrelid NOT IN (TABLE mgrepl.reference_tables UNION SELECT table_name FROM mgrepl.shards)
    ) e (conname, conrelid, own_columns, other, other_columns, is_incoming)
    JOIN pg_attribute k ON (k.attrelid, k.attname) = (tbl, key)
    LEFT JOIN pg_attribute a
        ON (a.attrelid, a.attnum) = (e.other, other_columns[array_position(own_columns, k.attnum)])
    WHERE is_incoming OR a.attname IS NOT NULL
$$;
COMMENT ON FUNCTION mgrepl.convert_neighbors IS 'internal: the tables to shard together with one';

CREATE FUNCTION mgrepl.convert_plan(tbl regclass, key text, cascade boolean, lock_mode text,
    OUT tables regclass[], OUT keys text[])
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    i integer := 1;
    fk record;
BEGIN
    tables := ARRAY[tbl];
    keys := ARRAY[key];
    WHILE i <= cardinality(tables) LOOP
        PERFORM mgrepl.check_plain_table(tables[i], lock_mode);
        FOR fk IN SELECT * FROM mgrepl.convert_neighbors(tables[i], keys[i])
            ORDER BY other_key IS NOT NULL, other::text, name
        LOOP
            IF cascade AND fk.other <> ALL (tables) THEN
                tables := tables || fk.other;
                keys := keys || fk.other_key;
            END IF;
            PERFORM mgrepl.refuse_conversion(tables[i],
                format('Foreign key %I of table %s would cross groups.', fk.name, fk.child),
                CASE WHEN fk.other_key IS NOT NULL AND fk.other <> ALL (tables)
                THEN 'Call mgrepl.shard_table() with cascade => true, which shards both tables.'
                ELSE 'Add the shard key to it, drop it, or use mgrepl.reference_table().' END)
            WHERE (keys[array_position(tables, fk.other)] = fk.other_key) IS NOT TRUE;
        END LOOP;
        i := i + 1;
    END LOOP;
    PERFORM mgrepl.refuse_conversion(conrelid, format('Foreign key %I %s.', conname, problem), hint)
    FROM pg_constraint, LATERAL (VALUES
        (confrelid <> ALL (tables || ARRAY(TABLE mgrepl.reference_tables
                                           UNION SELECT table_name FROM mgrepl.shards)),
         format('references table %s, which the groups lack', confrelid::regclass),
         'Make that table a reference table, or add the shard key to the foreign key.'),
        ('d' IN (confupdtype, confdeltype) OR NOT ARRAY[confupdtype, confdeltype] <@ '{a,r}'
            AND conrelid IN (SELECT tgrelid FROM pg_trigger
                             WHERE NOT tgisinternal AND tgname <> 'mgrepl_move'),
         'has an action that would ignore defaults or triggers', 'Use NO ACTION or RESTRICT.')
    ) v (applies, problem, hint) WHERE conrelid = ANY (tables) AND contype = 'f' AND applies;
    PERFORM mgrepl.check_recreation(t, NULL, k) FROM unnest(tables, keys) u (t, k);
END $$;
COMMENT ON FUNCTION mgrepl.convert_plan IS 'internal: finds and checks the tables to shard together';

CREATE FUNCTION mgrepl.convert_staged_name(original text) RETURNS text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT format('%I.%I', 'mgrepl_new_' || mgrepl.schema_suffix(n[1]), n[2])
    FROM parse_ident(original) n
$$;
COMMENT ON FUNCTION mgrepl.convert_staged_name IS 'internal: the name of a table''s future replacement';

CREATE FUNCTION mgrepl.convert_schemas(originals text[]) RETURNS SETOF text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT quote_ident((parse_ident(mgrepl.convert_staged_name(t)))[1]) FROM unnest(originals) t
    UNION SELECT 'mgrepl_converting'
$$;
COMMENT ON FUNCTION mgrepl.convert_schemas IS 'internal: the schemas that exist during a conversion';

CREATE FUNCTION mgrepl.convert_colocation(tbl regclass, shards integer) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT shards || '/' || opfname FROM pg_partitioned_table
    JOIN pg_opclass o ON o.oid = partclass[0] JOIN pg_opfamily f ON f.oid = opcfamily
    WHERE partrelid = mgrepl.convert_staged_name(tbl::text)::regclass
$$;
COMMENT ON FUNCTION mgrepl.convert_colocation IS 'internal: the colocation that a table will have';

-- Creates the staged tables, without shards.  A null key gives an ordinary table.
CREATE FUNCTION mgrepl.convert_stage(tables regclass[], keys text[], shards integer,
    colocate_with regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET default_tablespace = '' AS $$
DECLARE
    t record;
    colocations text[] := ARRAY(SELECT colocation FROM mgrepl.shards WHERE table_name = colocate_with);
BEGIN
    FOR t IN SELECT mgrepl.convert_schemas(tables::text[]) AS schema LOOP
        EXECUTE 'CREATE SCHEMA ' || t.schema;
        PERFORM mgrepl.revoke_defaults(NULL, t.schema::regnamespace);
    END LOOP;
    FOR t IN SELECT tbl, key, relowner, mgrepl.convert_staged_name(tbl::text) AS staged
        FROM unnest(tables, keys) u (tbl, key) JOIN pg_class ON oid = tbl
    LOOP
        EXECUTE format('CREATE TABLE %s (LIKE %s INCLUDING DEFAULTS INCLUDING GENERATED INCLUDING '
            'STORAGE INCLUDING COMPRESSION) %s; ALTER TABLE %1$s OWNER TO %4$s', t.staged, t.tbl,
            'PARTITION BY HASH (' || quote_ident(t.key) || ')', t.relowner::regrole);
        PERFORM mgrepl.revoke_defaults(t.staged::regclass);
        PERFORM mgrepl.refuse_conversion(t.tbl, 'The hash of its key could differ between clusters.',
            'Choose a key that is not an enum, array, range, composite value or OID.')
        FROM pg_partitioned_table JOIN pg_opclass o ON o.oid = partclass[0]
        JOIN pg_type h ON h.oid = opcintype
        WHERE partrelid = t.staged::regclass AND (typtype = 'p' OR typname = 'oid');
        colocations := colocations || mgrepl.convert_colocation(t.tbl, shards);
    END LOOP;
    PERFORM mgrepl.refuse_conversion(tables[1],
        format('Tables %s cannot be colocated.', array_to_string(tables || colocate_with, ', ')),
        'They need the same number of shards, and keys of the same type.')
    WHERE colocations[1] <> ANY (colocations);
END $$;
COMMENT ON FUNCTION mgrepl.convert_stage IS 'internal: creates the tables that will replace others';

-- Creates an original's table in the groups, without constraints, and the shards of its staged table.
CREATE FUNCTION mgrepl.create_shards(tbl regclass, shards integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    staged regclass := mgrepl.convert_staged_name(tbl::text);
    wanted text := mgrepl.convert_colocation(tbl, shards);
    places text[] := coalesce(
        (SELECT array_agg(group_name ORDER BY shard) FROM mgrepl.shards s
         WHERE colocation = wanted GROUP BY table_name LIMIT 1),
        ARRAY(SELECT name FROM mgrepl.groups g ORDER BY g.shards, name));
BEGIN
    PERFORM mgrepl.group_ddl_send_objects_of(tbl);
    PERFORM mgrepl.create_group_schema(tbl, name) FROM mgrepl.groups;
    PERFORM mgrepl.in_groups(head || tail || ' PARTITION BY ' || pg_get_partkeydef(staged))
    FROM mgrepl.table_parts(tbl) WHERE step = 1;
    PERFORM mgrepl.place_shard(staged, i, places[i % cardinality(places) + 1], shards)
    FROM generate_series(0, shards - 1) i;
    PERFORM mgrepl.group_query(group_name, string_agg(mgrepl.shard_sql(s, tbl), ';'), true)
    FROM mgrepl.shards s WHERE table_name = staged GROUP BY group_name;
END $$;
COMMENT ON FUNCTION mgrepl.create_shards IS 'internal: spreads a new partitioned table over groups';

-- Sends either the indexes and constraints that all rows satisfy, or the NOT VALID ones.
CREATE FUNCTION mgrepl.convert_send_constraints(tables regclass[], valid boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3 AS $$
BEGIN
    PERFORM mgrepl.in_groups(string_agg(head || tail, ';'))
    FROM unnest(tables) t, mgrepl.table_parts(t) WHERE valid AND step > 1 AND head ^@ 'CREATE';
    PERFORM mgrepl.in_groups(string_agg(mgrepl.group_ddl_change(conrelid, d,
        format('ADD CONSTRAINT %I %s', conname, d)), '' ORDER BY contype = 'f', oid))
    FROM pg_constraint, mgrepl.group_ddl_constraint(oid) d
    WHERE conrelid = ANY (tables) AND contype NOT IN ('n', 't') AND convalidated = valid;
END $$;
COMMENT ON FUNCTION mgrepl.convert_send_constraints IS 'internal: completes new tables in the groups';

-- Replaces a locked table without foreign keys by its staged table.
CREATE FUNCTION mgrepl.convert_replace_one(tbl regclass, actor regrole) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3
SET default_tablespace = '' AS $$
DECLARE
    staged regclass := mgrepl.convert_staged_name(tbl::text);
    home regnamespace := relnamespace FROM pg_class WHERE oid = tbl;
    key text := attname FROM pg_partitioned_table JOIN pg_attribute
        ON (attrelid, attnum) = (partrelid, partattrs[0]) WHERE partrelid = staged;
    identities oid[]; identity_names text[]; release text; adopt text;
    owner regrole := relowner FROM pg_class WHERE oid = tbl;
    extras text; parts text; checks text; old_sequence regclass; dependents record;
BEGIN
    -- A serial column keeps its sequence.  An identity column needs a new one.
    SELECT array_agg(s) FILTER (WHERE deptype = 'i'),
        string_agg(format('ALTER SEQUENCE %s OWNED BY NONE', s), ';') FILTER (WHERE deptype = 'a'),
        string_agg(CASE deptype
            WHEN 'a' THEN format('ALTER SEQUENCE %s OWNED BY %s.%I', s, tbl, attname)
            ELSE format('ALTER TABLE %s ALTER %I ADD GENERATED %s AS IDENTITY (SEQUENCE NAME %s '
                'START %s INCREMENT %s MINVALUE %s MAXVALUE %s CACHE %s %s CYCLE)', tbl, attname,
                CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, s, seqstart,
                seqincrement, seqmin, seqmax, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END) END, ';')
    INTO identities, release, adopt
    FROM pg_depend JOIN pg_sequence ON seqrelid = objid
    JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid), CAST(objid AS regclass) s
    WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid = tbl;
    PERFORM mgrepl.check_recreation(tbl, identities, key);
    identity_names := identities::regclass[]::text[];
    extras := mgrepl.table_extras(tbl, identities);
    dependents := mgrepl.convert_redefinitions(tbl, always_as_owner => actor IS NOT NULL);

    -- The owner need not have the privileges for all statements, such as CREATE on the schema.  So it
    -- runs only those that can call its code.  PostgreSQL builds an index as the owner anyway.
    IF mgrepl.convert_parsing_runs_code(mgrepl.convert_expressions(tbl)) THEN
        actor := owner;
    END IF;

    -- ONLY leaves an index invalid, as a dump would.  Applications see it, and shards enforce it.
    SELECT string_agg(head || 'ONLY ' || tail, ';') FILTER (WHERE step = 2 OR head ^@ 'CREATE'),
        string_agg(head || tail, ';') FILTER (WHERE step = 3 AND head ^@ 'ALTER')
    INTO parts, checks FROM mgrepl.table_parts(tbl) WHERE step > 1;

    EXECUTE format('%s; ALTER TABLE %s SET SCHEMA mgrepl_converting; ALTER TABLE %s SET SCHEMA %s; %s',
        release, tbl, staged, home, adopt);
    PERFORM mgrepl.revoke_defaults(r::regclass) FROM unnest(identity_names) r;
    FOR i IN 1 .. coalesce(cardinality(identities), 0) LOOP
        -- The function also covers the blocks of other nodes.
        old_sequence := identities[i];
        EXECUTE format('SELECT setval($1, coalesce($2, last_value), $2 IS NOT NULL) FROM %s',
            old_sequence) USING identity_names[i]::regclass, pg_sequence_last_value(old_sequence);
    END LOOP;

    -- The keys come first, because a view's GROUP BY can rely on the primary key.
    PERFORM mgrepl.query_as(actor, concat_ws(';', parts, extras));

    -- An ordinary table evaluates a new check for each row.
    PERFORM mgrepl.query_as(CASE WHEN key IS NULL THEN owner ELSE actor END, checks);
    PERFORM mgrepl.query_as(a, s) FROM unnest(dependents.actors, dependents.statements) d (a, s);
    EXECUTE 'DROP TABLE ' || tbl;
END $$;
COMMENT ON FUNCTION mgrepl.convert_replace_one IS 'internal: replaces a table, keeping its properties';

-- "actor" runs all statements that contain the owner's expressions, unless it is null.  The groups must
-- have checked all rows against the foreign keys, because keys.c skips their validation here.
CREATE FUNCTION mgrepl.convert_replace(tables regclass[], actor regrole) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    drop_keys text; add_keys text;
BEGIN
    SELECT string_agg(removal, ';'), string_agg(head || tail, ';') INTO drop_keys, add_keys
    FROM unnest(tables) t, mgrepl.table_parts(t) WHERE step = 4;
    EXECUTE concat(drop_keys);
    PERFORM mgrepl.convert_replace_one(t, actor) FROM unnest(tables) t;
    EXECUTE concat(add_keys);
END $$;
COMMENT ON FUNCTION mgrepl.convert_replace IS 'internal: replaces tables by their staged tables';

CREATE FUNCTION mgrepl.convert_at_once(tbl regclass, key text, shards integer,
    colocate_with regclass, cascade boolean, actor regrole) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    p record;
    schemas text;
BEGIN
    PERFORM mgrepl.lock_groups();
    PERFORM mgrepl.group_ddl_drop_unused_objects();

    -- The tables can change until they are locked, so the plan is made again afterwards.
    PERFORM mgrepl.convert_lock_all((mgrepl.convert_plan(tbl, key, cascade, NULL)).tables);
    p := mgrepl.convert_plan(tbl, key, cascade, 'ACCESS EXCLUSIVE');
    PERFORM mgrepl.group_ddl_admit(p.tables);
    schemas := string_agg(s, ',') FROM mgrepl.convert_schemas(p.tables::text[]) s;
    PERFORM mgrepl.convert_stage(p.tables, p.keys, shards, colocate_with);
    PERFORM mgrepl.convert_warn(t), mgrepl.create_shards(t, shards) FROM unnest(p.tables) t;
    PERFORM mgrepl.convert_send_rows(t, k, array_agg(s.group_name ORDER BY s.shard),
        array_agg(s.shard_name::text ORDER BY s.shard))
    FROM unnest(p.tables, p.keys) u (t, k)
    JOIN mgrepl.shards s ON s.table_name = mgrepl.convert_staged_name(t::text)::regclass
    WHERE pg_relation_size(t) > 0 GROUP BY t, k;
    PERFORM mgrepl.convert_send_constraints(p.tables, valid) FROM unnest(ARRAY[true, false]) valid;
    PERFORM mgrepl.convert_replace(p.tables, actor);
    EXECUTE 'DROP SCHEMA ' || schemas;
END $$;
COMMENT ON FUNCTION mgrepl.convert_at_once IS 'internal: shards tables in the current transaction';

-- Returns true if the table is sharded as specified, and fails if it is sharded in another way.
CREATE FUNCTION mgrepl.convert_is_done(tbl regclass, key text, shards integer, colocate_with regclass)
RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    s mgrepl.shards;
BEGIN
    SELECT * INTO s FROM mgrepl.shards WHERE table_name = tbl LIMIT 1;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    PERFORM mgrepl.refuse_conversion(tbl,
        format('It is already sharded by column %I into %s shards.', s.shard_key, s.shard_count),
        'To change its key, number of shards or colocation, call mgrepl.unshard_table() first.')
    WHERE s.shard_key <> key OR s.shard_count <> shards
        OR s.colocation <> ANY (SELECT colocation FROM mgrepl.shards WHERE table_name = colocate_with);
    RETURN true;
END $$;
COMMENT ON FUNCTION mgrepl.convert_is_done IS 'internal: is a table already sharded in this way?';

-- A statement with several calls has looked up all its tables before the first call replaces them.
-- So a setting maps the OIDs of replaced tables to their names, until the transaction ends.
CREATE FUNCTION mgrepl.convert_remember(tables regclass[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT set_config('mgrepl_groups.replaced', (jsonb_object_agg(t::oid, t::text) ||
        coalesce(nullif(current_setting('mgrepl_groups.replaced', true), ''), '{}')::jsonb)::text, true)
    FROM unnest(tables) t
$$;
COMMENT ON FUNCTION mgrepl.convert_remember IS 'internal: notes the names of tables before a conversion';

CREATE FUNCTION mgrepl.convert_successor(tbl regclass) RETURNS regclass
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce((SELECT oid::regclass FROM pg_class WHERE oid = tbl), to_regclass(
        nullif(current_setting('mgrepl_groups.replaced', true), '')::jsonb ->> tbl::oid::text), tbl)
$$;
COMMENT ON FUNCTION mgrepl.convert_successor IS 'internal: a table, or the one that has replaced it';

CREATE FUNCTION mgrepl.shard_table(tbl regclass, key text, shards integer DEFAULT NULL,
    colocate_with regclass DEFAULT NULL, cascade boolean DEFAULT true) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    tables regclass[];
    number integer;
BEGIN
    tbl := mgrepl.convert_successor(tbl);
    colocate_with := mgrepl.convert_successor(colocate_with);
    IF colocate_with IS NOT NULL
        AND NOT EXISTS (SELECT FROM mgrepl.shards WHERE table_name = colocate_with) THEN
        RAISE 'table % is not sharded', colocate_with USING ERRCODE = '42809';
    ELSIF shards NOT BETWEEN 1 AND 1024 THEN
        RAISE 'number of shards must be between 1 and 1024' USING ERRCODE = '22023';
    ELSIF NOT EXISTS (SELECT FROM pg_attribute WHERE (attrelid, attname) = (tbl, key)) THEN
        RAISE 'column "%" of table % does not exist', key, tbl USING ERRCODE = '42703';
    ELSIF mgrepl.convert_is_done(tbl, key, shards, colocate_with) THEN
        RETURN;
    END IF;
    number := coalesce(shards, max(shard_count), 16)
        FROM mgrepl.shards s WHERE table_name = colocate_with;
    tables := (mgrepl.convert_plan(tbl, key, cascade, NULL)).tables;
    PERFORM mgrepl.convert_remember(tables);
    IF cardinality(tables) > 1 THEN
        RAISE NOTICE 'sharding cascades to %', array_to_string(tables[2:], ', ');
    END IF;
    IF (SELECT sum(pg_relation_size(t)) FROM unnest(tables) t) > 0 AND mgrepl.convert_can_wait() THEN
        PERFORM mgrepl.convert_warn(t) FROM unnest(tables) t;
        PERFORM mgrepl.convert_online(tbl, key, number, colocate_with, cascade);
    ELSE
        -- Another session can shard the table while this one waits for the lock.
        PERFORM mgrepl.lock_groups();
        PERFORM mgrepl.convert_at_once(tbl, key, number, colocate_with, cascade, NULL)
        WHERE NOT mgrepl.convert_is_done(mgrepl.convert_successor(tbl), key, shards, colocate_with);
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.shard_table IS 'spreads the rows of a table over the node groups';

CREATE FUNCTION mgrepl.unshard_table(tbl regclass, cascade boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    tables regclass[]; names text; schemas text;
BEGIN
    PERFORM mgrepl.lock_groups();
    IF tbl IN (TABLE mgrepl.reference_tables) THEN
        EXECUTE format('DROP TRIGGER "00_mgrepl_reference" ON %s', tbl);
        PERFORM mgrepl.in_groups('DROP TABLE ' || tbl);
        RETURN;
    ELSIF NOT EXISTS (SELECT FROM mgrepl.shards WHERE table_name = tbl) THEN
        RAISE 'table % is not a sharded or reference table', tbl USING ERRCODE = '42809';
    END IF;
    WITH RECURSIVE linked (t) AS (SELECT tbl UNION
        SELECT partrelid::regclass FROM linked, pg_constraint, pg_partitioned_table
        WHERE (t, partrelid) IN ((conrelid, confrelid), (confrelid, conrelid)))
    SELECT array_agg(t), string_agg(t::text, ', ') INTO tables, names FROM linked;
    PERFORM mgrepl.refuse_conversion(tbl, format('Foreign keys connect tables %s.', names),
        'Use cascade => true to convert them together.')
    WHERE cardinality(tables) > 1 AND cascade IS NOT TRUE;

    -- The locks in the groups wait for transactions that are still prepared there.
    PERFORM mgrepl.convert_lock_all(tables);
    EXECUTE 'LOCK ' || names;
    PERFORM mgrepl.in_groups('LOCK ' || names);

    -- Run the deferred checks now.  DROP TABLE would discard those of a reference table's changes.
    PERFORM mgrepl.group_ddl_set_mode(array_agg(oid), 'IMMEDIATE') FROM pg_constraint
    WHERE conrelid = ANY (tables) AND contype = 'f';
    PERFORM mgrepl.check_recreation(t, NULL, NULL), mgrepl.convert_warn(t) FROM unnest(tables) t;
    schemas := string_agg(s, ',') FROM mgrepl.convert_schemas(tables::text[]) s;
    PERFORM mgrepl.convert_stage(tables, NULL, NULL, NULL);
    PERFORM mgrepl.convert_query(t, format('INSERT INTO %s (%s) SELECT %2$s FROM %3$s',
        mgrepl.convert_staged_name(t::text), mgrepl.stored_columns(t), t)) FROM unnest(tables) t;
    PERFORM mgrepl.convert_replace(tables, NULL);
    EXECUTE 'DROP SCHEMA ' || schemas;
    PERFORM mgrepl.in_groups('DROP TABLE ' || names);
END $$;
COMMENT ON FUNCTION mgrepl.unshard_table IS 'makes a sharded or reference table an ordinary table';

REVOKE ALL ON FUNCTION mgrepl.query_as, mgrepl.refuse_conversion, mgrepl.check_plain_table,
    mgrepl.table_extras, mgrepl.check_recreation, mgrepl.convert_warn, mgrepl.convert_plan,
    mgrepl.convert_staged_name, mgrepl.convert_schemas, mgrepl.convert_stage,
    mgrepl.convert_colocation, mgrepl.create_shards, mgrepl.convert_send_constraints,
    mgrepl.convert_replace_one, mgrepl.convert_replace,
    mgrepl.convert_neighbors, mgrepl.convert_is_done, mgrepl.convert_remember, mgrepl.convert_successor,
    mgrepl.convert_query, mgrepl.convert_at_once, mgrepl.shard_table, mgrepl.unshard_table FROM PUBLIC;
