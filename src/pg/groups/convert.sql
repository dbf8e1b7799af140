
-- Node groups: converting tables; map.sql describes the layout ------------------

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

CREATE FUNCTION mgrepl.lock_plain_table(tbl regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.groups) THEN
        RAISE 'this database has no node groups'
            USING ERRCODE = '55000', HINT = 'Call mgrepl.add_group() first.';
    ELSIF NOT EXISTS (SELECT FROM pg_class WHERE oid = tbl) THEN
        RAISE 'table % does not exist', tbl USING ERRCODE = '42P01';
    END IF;
    EXECUTE format('LOCK ONLY %s', tbl);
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
    PERFORM mgrepl.check_group_enums(tbl);
END $$;
COMMENT ON FUNCTION mgrepl.lock_plain_table IS 'internal: locks a table that groups can store';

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
    SELECT 2, format('COMMENT ON %s %s IS %L', o.type, o.identity, description)
    FROM pg_description, pg_identify_object(classoid, objoid, 0) o
    WHERE objsubid = 0 AND (classoid, objoid) IN (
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
        UNION ALL
        SELECT pg_describe_object(classid, objid, 0) || ', which uses the row type'
        FROM pg_depend JOIN pg_type t ON refobjid IN (t.oid, typarray)
        WHERE (typrelid, refclassid, classid) = (tbl, t.tableoid, 'pg_proc'::regclass)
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
    IF EXISTS (SELECT FROM pg_class JOIN pg_attribute ON attrelid = oid WHERE oid = tbl
               AND (reloptions <> '{fillfactor=100}' OR attoptions::text ~ 'n_distinct'
                    OR reltablespace <> 0 OR relreplident <> 'd'))
        OR tbl IN (SELECT indrelid FROM pg_index WHERE indisclustered) THEN
        RAISE WARNING 'table % loses its storage settings and replica identity', tbl;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.check_recreation IS 'internal: refuses what a conversion would lose';

CREATE FUNCTION mgrepl.create_shards(tbl regclass, shards integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    places text[]; family text; hashed regtype;
BEGIN
    SELECT opfname, opcintype INTO family, hashed FROM pg_partitioned_table, pg_opclass o,
        pg_opfamily f WHERE partrelid = tbl AND o.oid = partclass[0] AND f.oid = opcfamily;
    PERFORM mgrepl.refuse_conversion(tbl, 'The hash of its key could differ between clusters.',
        'Choose a key that is not an enum, array, range, composite value or OID.')
    FROM pg_type WHERE oid = hashed AND (typtype = 'p' OR typname = 'oid');
    places := coalesce(
        (SELECT array_agg(group_name ORDER BY shard) FROM mgrepl.shards s
         WHERE colocation = shards || '/' || family GROUP BY table_name LIMIT 1),
        ARRAY(SELECT name FROM mgrepl.groups g ORDER BY g.shards, name));
    PERFORM mgrepl.create_group_schema(tbl, name) FROM mgrepl.groups;
    PERFORM mgrepl.in_groups(head || tail) FROM mgrepl.table_parts(tbl);
    PERFORM mgrepl.place_shard(tbl, i, places[i % cardinality(places) + 1], shards)
    FROM generate_series(0, shards - 1) i;
    PERFORM mgrepl.create_shard(tbl, shard, group_name) FROM mgrepl.shards WHERE table_name = tbl;
END $$;
COMMENT ON FUNCTION mgrepl.create_shards IS 'internal: spreads a new partitioned table over groups';

-- Replaces a locked table without foreign keys by a sharded one or, if key is null, by a plain one.
CREATE FUNCTION mgrepl.recreate_table(tbl regclass, key text, shards integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3
SET default_tablespace = '' SET row_security = off AS $$
DECLARE
    name text := tbl;
    owner regrole := relowner FROM pg_class WHERE oid = tbl;
    identities oid[]; identity_names text[]; release text; adopt text;
    extras text; here text; there text; old_sequence regclass;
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

    -- ONLY leaves an index invalid, as a dump would.  Applications see it, and shards enforce it.
    SELECT string_agg(concat(head, CASE WHEN step = 2 OR head ^@ 'CREATE' THEN 'ONLY ' END, tail), ';'),
        string_agg(head || tail, ';') INTO here, there FROM mgrepl.table_parts(tbl) WHERE step > 1;

    -- From here on, tbl is the old table and name is the new one.
    CREATE SCHEMA mgrepl_converting;
    EXECUTE format('%s; ALTER TABLE %s SET SCHEMA mgrepl_converting', release, tbl);
    EXECUTE format('CREATE TABLE %s (LIKE %s INCLUDING DEFAULTS INCLUDING GENERATED INCLUDING '
        'STORAGE INCLUDING COMPRESSION INCLUDING COMMENTS) %s; ALTER TABLE %1$s OWNER TO %4$s; %5$s',
        name, tbl, 'PARTITION BY HASH (' || quote_ident(key) || ')', owner, adopt);
    PERFORM mgrepl.revoke_defaults(r::regclass) FROM unnest(identity_names || name) r;
    FOR i IN 1 .. coalesce(cardinality(identities), 0) LOOP
        -- The function also covers the blocks of other nodes.
        old_sequence := identities[i];
        EXECUTE format('SELECT setval($1, coalesce($2, last_value), $2 IS NOT NULL) FROM %s',
            old_sequence) USING identity_names[i]::regclass, pg_sequence_last_value(old_sequence);
    END LOOP;
    PERFORM mgrepl.create_shards(name::regclass, shards) WHERE key IS NOT NULL;
    EXECUTE format('INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %2$s FROM %3$s',
        name, mgrepl.stored_columns(tbl), tbl);
    PERFORM mgrepl.in_groups(there) WHERE key IS NOT NULL;
    EXECUTE format('DROP TABLE %s; DROP SCHEMA mgrepl_converting; %s; %s', tbl, here, extras);
END $$;
COMMENT ON FUNCTION mgrepl.recreate_table IS 'internal: replaces a table, with rows and properties';

CREATE FUNCTION mgrepl.shard_table(tbl regclass, key text, shards integer DEFAULT NULL,
    colocate_with regclass DEFAULT NULL, cascade boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    tables regclass[] := ARRAY[tbl];
    keys text[] := ARRAY[key];
    i integer := 1;
    names text[]; fk record; drop_keys text; add_keys text;
BEGIN
    PERFORM mgrepl.lock_groups();
    IF colocate_with IS NOT NULL
        AND NOT EXISTS (SELECT FROM mgrepl.shards WHERE table_name = colocate_with) THEN
        RAISE 'table % is not sharded', colocate_with USING ERRCODE = '42809';
    ELSIF shards NOT BETWEEN 1 AND 1024 THEN
        RAISE 'number of shards must be between 1 and 1024' USING ERRCODE = '22023';
    ELSIF NOT EXISTS (SELECT FROM pg_attribute WHERE (attrelid, attname) = (tbl, key)) THEN
        RAISE 'column "%" of table % does not exist', key, tbl USING ERRCODE = '42703';
    END IF;
    shards := coalesce(shards, max(shard_count), 16)
        FROM mgrepl.shards s WHERE table_name = colocate_with;

    -- A table that references a sharded one is sharded by the column that references the key.
    WHILE i <= cardinality(tables) LOOP
        PERFORM mgrepl.lock_plain_table(tables[i]);
        FOR fk IN SELECT conname, conrelid::regclass AS rel, a.attname::text FROM pg_constraint
            JOIN pg_attribute k ON (k.attrelid, k.attname) = (confrelid, keys[i])
            LEFT JOIN pg_attribute a
                ON (a.attrelid, a.attnum) = (conrelid, conkey[array_position(confkey, k.attnum)])
            WHERE confrelid = tables[i] ORDER BY a.attname IS NOT NULL
        LOOP
            IF cascade AND fk.rel <> ALL (tables) THEN
                tables := tables || fk.rel;
                keys := keys || fk.attname;
            END IF;
            PERFORM mgrepl.refuse_conversion(tables[i],
                format('Foreign key %I of table %s would cross groups.', fk.conname, fk.rel),
                'If it references the shard key, cascade => true shards both tables. '
                'Otherwise drop it, or use mgrepl.reference_table().')
            WHERE (keys[array_position(tables, fk.rel)] = fk.attname) IS NOT TRUE;
        END LOOP;
        i := i + 1;
    END LOOP;
    PERFORM mgrepl.refuse_conversion(conrelid, format('Foreign key %I %s.', conname, problem), hint)
    FROM pg_constraint, LATERAL (VALUES
        (confrelid <> ALL (tables || ARRAY(TABLE mgrepl.reference_tables)),
         format('references table %s, which the groups lack', confrelid::regclass),
         'Make that table a reference table, or shard it with cascade => true.'),
        ('d' IN (confupdtype, confdeltype) OR NOT ARRAY[confupdtype, confdeltype] <@ '{a,r}'
            AND conrelid IN (SELECT tgrelid FROM pg_trigger WHERE NOT tgisinternal),
         'has an action that would ignore defaults or triggers', 'Use NO ACTION or RESTRICT.')
    ) v (applies, problem, hint) WHERE conrelid = ANY (tables) AND contype = 'f' AND applies;

    SELECT string_agg(removal, ';'), string_agg(head || tail, ';') INTO drop_keys, add_keys
    FROM unnest(tables) t, mgrepl.table_parts(t) WHERE step = 4;
    EXECUTE concat(drop_keys);
    names := (tables || colocate_with)::text[];
    PERFORM mgrepl.recreate_table(t, k, shards) FROM unnest(tables, keys) u (t, k);
    PERFORM mgrepl.refuse_conversion(names[1]::regclass,
        format('Tables %s cannot be colocated.', array_to_string(names, ', ')),
        'They need the same number of shards, and keys of the same type.')
    FROM mgrepl.shards WHERE table_name::text = ANY (names) HAVING count(DISTINCT colocation) > 1;
    PERFORM mgrepl.in_groups(add_keys);
END $$;
COMMENT ON FUNCTION mgrepl.shard_table IS 'spreads the rows of a table over the node groups';

CREATE FUNCTION mgrepl.unshard_table(tbl regclass, cascade boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    model text; tables regclass[]; names text; add_keys text;
BEGIN
    PERFORM mgrepl.lock_groups();
    model := min(group_name) FROM mgrepl.shards WHERE table_name = tbl;
    IF tbl IN (TABLE mgrepl.reference_tables) THEN
        EXECUTE format('DROP TRIGGER "00_mgrepl_reference" ON %s', tbl);
        PERFORM mgrepl.in_groups('DROP TABLE ' || tbl);
        RETURN;
    ELSIF model IS NULL THEN
        RAISE 'table % is not a sharded or reference table', tbl USING ERRCODE = '42809';
    END IF;
    SELECT array_agg(table_name), string_agg(table_name::text, ', ') INTO tables, names
    FROM mgrepl.shards WHERE shard = 0 AND table_name::text = ANY (ARRAY(
        SELECT r[1] FROM mgrepl.group_query(model, format($query$
            WITH RECURSIVE linked (t) AS (SELECT %L::regclass UNION
                SELECT partrelid::regclass FROM linked, pg_constraint, pg_partitioned_table
                WHERE (t, partrelid) IN ((conrelid, confrelid), (confrelid, conrelid)))
            TABLE linked $query$, tbl), false) r));
    PERFORM mgrepl.refuse_conversion(tbl, format('Foreign keys connect tables %s.', names),
        'Use cascade => true to convert them together.')
    WHERE cardinality(tables) > 1 AND cascade IS NOT TRUE;

    -- The locks in the groups wait for transactions that are still prepared there.
    EXECUTE 'LOCK ' || names;
    PERFORM mgrepl.in_groups('LOCK ' || names);
    add_keys := string_agg(head || tail, ';')
        FROM unnest(tables) t, mgrepl.table_parts(t, model) WHERE step = 4;
    PERFORM mgrepl.recreate_table(t, NULL, NULL) FROM unnest(tables) t;
    EXECUTE concat(add_keys);
    PERFORM mgrepl.in_groups('DROP TABLE ' || names);
END $$;
COMMENT ON FUNCTION mgrepl.unshard_table IS 'makes a sharded or reference table an ordinary table';

REVOKE ALL ON FUNCTION mgrepl.refuse_conversion, mgrepl.lock_plain_table, mgrepl.table_extras,
    mgrepl.check_recreation, mgrepl.create_shards, mgrepl.recreate_table, mgrepl.shard_table,
    mgrepl.unshard_table FROM PUBLIC;
