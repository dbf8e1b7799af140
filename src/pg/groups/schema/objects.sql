
-- Node groups: the types, functions, collations and extensions that tables need ---
--
-- A group gets a copy of each such object that it lacks, and a comment marks the copy.  While a table
-- uses an object, its changes are forwarded or refused.  An unused copy could become outdated, so it
-- is dropped before the next DDL.  A list of objects is an array of [catalog, OID] pairs.

-- Returns the objects to which the tables' parts in the groups refer.
CREATE FUNCTION mgrepl.group_ddl_uses(tables regclass[]) RETURNS oid[] LANGUAGE sql AS $$
    SELECT array_agg(DISTINCT ARRAY[refclassid, refobjid]) FROM pg_depend
    WHERE refclassid <> ALL ('{pg_class,pg_namespace,pg_constraint}'::regclass[])
        AND deptype = 'n' AND (classid, objid) IN (
            SELECT 'pg_class'::regclass::oid, unnest(tables)::oid
            UNION ALL SELECT 'pg_class'::regclass, indexrelid FROM pg_index WHERE indrelid = ANY (tables)
            UNION ALL SELECT tableoid, oid FROM pg_constraint WHERE conrelid = ANY (tables)
            UNION ALL SELECT d.tableoid, oid FROM pg_attrdef d
                JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
                WHERE adrelid = ANY (tables) AND attgenerated <> '')
$$;

-- Returns what one object needs.  A member of an extension needs only that.  The server records
-- nothing about a function's body in a string, so that is searched for calls and casts.  An
-- unqualified name is looked up in pg_catalog, the function's schema and public, as its copy does.
CREATE FUNCTION mgrepl.group_ddl_needs(class oid, object oid) RETURNS TABLE (c oid, o oid)
LANGUAGE plpgsql STABLE ROWS 2 AS $$
BEGIN
    RETURN QUERY SELECT refclassid, refobjid FROM pg_depend
        WHERE (classid, objid, deptype) = (class, object, 'e');
    IF FOUND THEN
        RETURN;
    END IF;
    RETURN QUERY
    SELECT refclassid, refobjid FROM pg_depend
    WHERE refclassid <> ALL ('{pg_class,pg_namespace}'::regclass[]) AND (classid, objid) IN (
        SELECT class, object
        UNION ALL SELECT tableoid, oid FROM pg_constraint
            WHERE class = 'pg_type'::regclass AND contypid = object
        UNION ALL SELECT 'pg_class'::regclass, typrelid FROM pg_type WHERE (tableoid, oid) = (class, object))
    UNION
    SELECT named.tableoid, named.oid FROM pg_proc f,
        regexp_matches(translate(f.prosrc, '"', ''),
            '(::)?(?:([[:alnum:]_]+)[.])?([[:alnum:]_]+) *([(])?', 'g') word,
        LATERAL (
            SELECT x.* FROM (
                SELECT tableoid, oid, pronamespace AS home FROM pg_proc
                WHERE word[4] = '(' AND proname IN (word[3]::name, lower(word[3])::name)
                UNION ALL
                SELECT tableoid, oid, typnamespace FROM pg_type
                WHERE word[1] = '::' AND typname IN (word[3]::name, lower(word[3])::name)) x
            JOIN pg_namespace n ON n.oid = home
            WHERE coalesce(lower(word[2]) = lower(nspname),
                           home = f.pronamespace OR nspname IN ('pg_catalog', 'public'))
            ORDER BY nspname <> 'pg_catalog' FETCH FIRST ROW WITH TIES) named
    WHERE (f.tableoid, f.oid) = (class, object) AND named.oid >= 16384;
END $$;

-- Returns the objects and all that they need, in the order of their creation.
CREATE FUNCTION mgrepl.group_ddl_needed(objects oid[])
RETURNS TABLE (class oid, object oid, type text, schema text, identity text)
LANGUAGE sql STRICT SET jit = off AS $$
    WITH RECURSIVE reached (c, o) AS (
        SELECT objects[i][1], objects[i][2] FROM generate_subscripts(objects, 1) i
        UNION ALL
        SELECT n.* FROM reached r, mgrepl.group_ddl_needs(r.c, r.o) n
    ) CYCLE c, o SET is_cycle USING path
    SELECT c, o, i.type, i.schema, i.identity
    FROM (SELECT c, o, max(cardinality(path)) AS depth FROM reached
          WHERE o >= 16384 AND NOT is_cycle GROUP BY c, o) r, pg_identify_object(c, o, 0) i
    ORDER BY depth DESC, o
$$;

CREATE FUNCTION mgrepl.group_ddl_all_uses() RETURNS oid[] LANGUAGE sql AS $$
    SELECT mgrepl.group_ddl_uses(ARRAY(SELECT table_name FROM mgrepl.shards
        UNION TABLE mgrepl.reference_tables UNION SELECT mgrepl.convert_originals()))
$$;

CREATE FUNCTION mgrepl.group_ddl_type_sql(t pg_type) RETURNS text LANGUAGE sql AS $$
    SELECT CASE t.typtype
    WHEN 'e' THEN (SELECT format('CREATE TYPE %s AS ENUM (%s)', t.oid::regtype,
            string_agg(quote_literal(enumlabel), ',' ORDER BY enumsortorder))
        FROM pg_enum WHERE enumtypid = t.oid)
    WHEN 'd' THEN (SELECT concat_ws(' ', 'CREATE DOMAIN', t.oid::regtype,
            format_type(t.typbasetype, t.typtypmod), 'COLLATE ' || nullif(t.typcollation, 0)::regcollation,
            CASE WHEN t.typnotnull THEN 'NOT NULL' END,
            string_agg(format('; ALTER DOMAIN %s ADD CONSTRAINT %I %s', t.oid::regtype, conname,
                              pg_get_constraintdef(oid)), ''))
        FROM pg_constraint WHERE contypid = t.oid AND contype = 'c')
    WHEN 'c' THEN (SELECT format('CREATE TYPE %s AS (%s)', t.oid::regtype,
            string_agg(concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod),
                'COLLATE ' || nullif(attcollation, 0)::regcollation), ',' ORDER BY attnum))
        FROM pg_class JOIN pg_attribute ON attrelid = oid AND NOT attisdropped
        WHERE oid = t.typrelid AND relkind = 'c' GROUP BY oid)
    WHEN 'r' THEN (SELECT format('CREATE TYPE %s AS RANGE (%s)', t.oid::regtype, concat_ws(',',
            'SUBTYPE = ' || rngsubtype::regtype, 'SUBTYPE_DIFF = ' || nullif(rngsubdiff, 0)::regproc,
            format('SUBTYPE_OPCLASS = %s.%I', opcnamespace::regnamespace, opcname),
            'COLLATION = ' || nullif(rngcollation, 0)::regcollation,
            'MULTIRANGE_TYPE_NAME = ' || rngmultitypid::regtype))
        FROM pg_range JOIN pg_opclass ON oid = rngsubopc WHERE rngtypid = t.oid AND rngcanonical = 0)
    END
$$;

-- Returns null for an object that comes with another, or that must be created by hand.
CREATE FUNCTION mgrepl.group_ddl_object_sql(class oid, object oid) RETURNS text LANGUAGE sql
SET standard_conforming_strings = on SET DateStyle = ISO SET IntervalStyle = postgres
SET extra_float_digits = 3 AS $$
    SELECT sql FROM (
        SELECT mgrepl.group_ddl_type_sql(t) FROM pg_type t WHERE (tableoid, oid) = (class, object)
        UNION ALL
        SELECT concat('SET LOCAL check_function_bodies = off;', pg_get_functiondef(oid),
            CASE WHEN prosqlbody IS NULL AND concat(proconfig) !~ 'search_path=' THEN
                format('; ALTER FUNCTION %s SET search_path = %s, public, pg_temp',
                    oid::regprocedure, pronamespace::regnamespace) END)
        FROM pg_proc WHERE (tableoid, oid) = (class, object) AND prokind = 'f'
        UNION ALL
        SELECT format('CREATE EXTENSION %I SCHEMA %s', extname, extnamespace::regnamespace)
        FROM pg_extension WHERE (tableoid, oid) = (class, object)
        UNION ALL
        SELECT format('CREATE COLLATION %s (%s)', oid::regcollation, concat_ws(',',
            'PROVIDER = ' || CASE collprovider WHEN 'i' THEN 'icu' WHEN 'b' THEN 'builtin' END,
            'LC_COLLATE = ' || quote_literal(collcollate), 'LC_CTYPE = ' || quote_literal(collctype),
            'LOCALE = ' || quote_literal(coalesce(j->>'colllocale', j->>'colliculocale')),
            'RULES = ' || quote_literal(j->>'collicurules'), 'DETERMINISTIC = ' || collisdeterministic))
        FROM pg_collation c, to_jsonb(c) j WHERE (c.tableoid, oid) = (class, object)) s (sql)
    WHERE NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (class, object, 'e'))
$$;

-- Groups run all code as the owner of all shards.  That must not give its author access to the tables
-- of other roles.  So a function, or a check that could read data, needs an owner with the privileges
-- of the owners of all tables in the groups, and of the "newcomers".  Who runs the statement does not
-- matter, because a superuser's statement can contain or call any role's code.
CREATE FUNCTION mgrepl.group_ddl_check_author(class oid, object oid, newcomers regclass[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    author oid := owner FROM (
        SELECT proowner FROM pg_proc WHERE (tableoid, oid) = (class, object)
        UNION ALL SELECT typowner FROM pg_type WHERE (tableoid, oid) = (class, object)
        UNION ALL SELECT relowner FROM pg_class WHERE (tableoid, oid) = (class, object)) o (owner);
    other regclass := min(oid) FROM pg_class
        WHERE NOT pg_has_role(author, relowner, 'USAGE') AND oid IN (
            SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables
            UNION SELECT unnest(newcomers));
    code text;
    hint text;
BEGIN
    IF other IS NULL THEN
        RETURN;
    ELSIF class = 'pg_proc'::regclass THEN
        code := 'function ' || object::regprocedure;
        hint := 'Give the tables one owner, or review the function and make a superuser its owner.';
    ELSE
        code := min(pg_describe_object(tableoid, oid, 0)) FROM pg_constraint
            WHERE object = CASE class WHEN 'pg_type'::regclass THEN contypid ELSE conrelid END
                AND mgrepl.group_ddl_is_impure(conbin::text, false);
        hint := 'Give the tables one owner, or use only immutable functions in the constraint.';
    END IF;
    IF code IS NOT NULL THEN
        RAISE 'permission denied to copy % to the node groups', code USING ERRCODE = '42501',
            DETAIL = format('There it could access table %s, which role %s does not own.',
                other, author::regrole), HINT = hint;
    END IF;
END $$;

-- Checks the code of tables that are about to enter the groups, and the code that is already there.
CREATE FUNCTION mgrepl.group_ddl_admit(newcomers regclass[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    tables regclass[] := newcomers ||
        ARRAY(SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables);
BEGIN
    PERFORM mgrepl.group_ddl_check_author('pg_class'::regclass, conrelid, newcomers)
    FROM pg_constraint
    WHERE conrelid = ANY (tables) AND contype = 'c' AND mgrepl.group_ddl_is_impure(conbin::text, false);
    PERFORM mgrepl.group_ddl_check_author(class, object, newcomers)
    FROM mgrepl.group_ddl_needed(mgrepl.group_ddl_uses(tables))
    WHERE mgrepl.group_ddl_object_sql(class, object) IS NOT NULL;
END $$;

CREATE FUNCTION mgrepl.group_ddl_send_objects(objects oid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    o record;
    sql text;
    target text;
BEGIN
    FOR o IN SELECT * FROM mgrepl.group_ddl_needed(objects) LOOP
        sql := mgrepl.group_ddl_object_sql(o.class, o.object);
        CONTINUE WHEN sql IS NULL;
        o.schema := coalesce(o.schema,
            (SELECT extnamespace::regnamespace::text FROM pg_extension WHERE oid = o.object));
        FOREACH target IN ARRAY mgrepl.current_groups() LOOP
            CONTINUE WHEN r[1] IS NOT NULL FROM mgrepl.group_query(target, format(CASE o.type
                WHEN 'extension' THEN 'SELECT min(oid) FROM pg_extension WHERE quote_ident(extname) = %L'
                WHEN 'function' THEN $sql$SELECT min(oid) FROM pg_proc WHERE oid = to_regprocedure(%L) AND
                    (prosrc = %L OR obj_description(oid, 'pg_proc') IS DISTINCT FROM 'copied by mgrepl')$sql$
                WHEN 'collation' THEN 'SELECT to_regcollation(%L)'
                ELSE 'SELECT to_regtype(%L)' END,
                o.identity, (SELECT prosrc FROM pg_proc WHERE oid = o.object)), false) r;
            PERFORM mgrepl.group_ddl_check_author(o.class, o.object, NULL);
            PERFORM mgrepl.group_query(target, format('%s; %s; COMMENT ON %s %s IS ''copied by mgrepl''',
                mgrepl.schema_sql(o.schema), sql, o.type, o.identity), true);
        END LOOP;
    END LOOP;
END $$;

-- Sends what a table needs, and the functions in these expression trees.
CREATE FUNCTION mgrepl.group_ddl_send_objects_of(tbl regclass, trees text DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mgrepl.group_ddl_send_objects(mgrepl.group_ddl_uses(ARRAY[tbl]) ||
        array_agg(ARRAY['pg_proc'::regclass::oid, m[1]::oid]))
    FROM regexp_matches(trees, 'funcid ([0-9]+)', 'g') m;
    PERFORM mgrepl.check_group_enums(tbl);
END $$;

CREATE FUNCTION mgrepl.group_ddl_drop_unused_objects() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    target text;
    copy text[];
    needed text[];
BEGIN
    FOREACH target IN ARRAY mgrepl.current_groups() LOOP
        FOR copy IN SELECT mgrepl.group_query(target, $sql$
            SELECT type || ' ' || identity FROM pg_description, pg_identify_object(classoid, objoid, 0)
            WHERE objoid >= 16384 AND description = 'copied by mgrepl'
                AND type IN ('type', 'function', 'collation', 'extension')
            ORDER BY objoid DESC$sql$, false)
        LOOP
            needed := coalesce(needed, ARRAY(SELECT type || ' ' || identity
                FROM mgrepl.group_ddl_needed(mgrepl.group_ddl_all_uses())));
            PERFORM mgrepl.group_query(target, 'DO ' || quote_literal(format('BEGIN DROP %s; EXCEPTION '
                'WHEN dependent_objects_still_exist OR insufficient_privilege THEN END', copy[1])), true)
            WHERE copy[1] <> ALL (needed);
        END LOOP;
    END LOOP;
END $$;

CREATE FUNCTION mgrepl.group_ddl_is_used(class oid, object oid) RETURNS boolean LANGUAGE sql AS $$
    SELECT EXISTS (
        WITH RECURSIVE reached (c, o) AS (
            SELECT class, object
            UNION
            SELECT n.* FROM reached, LATERAL (
                SELECT classid, objid FROM pg_depend WHERE (refclassid, refobjid) = (c, o)
                UNION ALL       -- from a part, such as an index or attribute, to its table or type
                SELECT refclassid, refobjid FROM pg_depend WHERE (classid, objid) = (c, o) AND (
                    deptype = 'i' AND (c = 'pg_attrdef'::regclass OR refclassid = 'pg_type'::regclass)
                    OR deptype = 'a' AND (
                    c = 'pg_class'::regclass AND EXISTS (SELECT FROM pg_index WHERE indexrelid = o)
                    OR c = 'pg_constraint'::regclass
                       AND EXISTS (SELECT FROM pg_constraint WHERE oid = o AND contype <> 'f')))) n)
        SELECT FROM reached WHERE c = 'pg_class'::regclass AND o IN (
            SELECT unnest(ARRAY[table_name, shard_name]) FROM mgrepl.shards
            UNION ALL SELECT table_name FROM mgrepl.reference_tables
            UNION ALL SELECT mgrepl.convert_originals()))
    OR ($1, $2) IN (SELECT n.class, n.object FROM mgrepl.group_ddl_needed(mgrepl.group_ddl_all_uses()) n)
$$;

CREATE FUNCTION mgrepl.group_ddl_replace_function(id oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    class oid := 'pg_proc'::regclass;
BEGIN
    IF mgrepl.group_ddl_is_used(class, id) THEN
        PERFORM mgrepl.group_ddl_lock();
        PERFORM mgrepl.group_ddl_refuse('changing a function of an extension')
        WHERE mgrepl.group_ddl_object_sql(class, id) IS NULL;
        PERFORM mgrepl.group_ddl_check_author(class, id, NULL);
        PERFORM mgrepl.group_ddl_send_objects(ARRAY[[class, id]]);
        PERFORM mgrepl.group_ddl_send(mgrepl.group_ddl_object_sql(class, id));
    END IF;
END $$;

CREATE FUNCTION mgrepl.group_ddl_rename_type(id oid, was text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF mgrepl.group_ddl_is_used('pg_type'::regclass, id) THEN
        -- An unused copy can have the new name.
        PERFORM mgrepl.group_ddl_send(format('DROP TYPE IF EXISTS %s; ALTER TYPE %s RENAME TO %I',
            id::regtype, was, typname)) FROM pg_type WHERE oid = id;
    END IF;
END $$;

-- An object other than a table has changed.  If the groups' tables use it, forwards a new or
-- renamed enum label, and refuses anything else.
CREATE FUNCTION mgrepl.group_ddl_changed(class oid, object oid, label text DEFAULT NULL,
    was text DEFAULT NULL) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    clause text;
BEGIN
    IF NOT mgrepl.group_ddl_is_used(class, object) THEN
        RETURN;
    ELSIF label IS NULL THEN
        PERFORM mgrepl.group_ddl_refuse('changing a schema, type or function that is in use');
    END IF;
    PERFORM mgrepl.group_ddl_lock();
    SELECT coalesce('RENAME VALUE ' || quote_literal(was) || ' TO ', 'ADD VALUE ') || quote_literal(label)
           || coalesce(CASE WHEN was IS NULL THEN ' BEFORE ' || quote_literal(next) END, '') INTO clause
    FROM (SELECT enumlabel, lead(enumlabel) OVER (ORDER BY enumsortorder) AS next
          FROM pg_enum WHERE enumtypid = object) e WHERE enumlabel = label;
    -- A group's administrator may own the type, and have made the change already.
    PERFORM mgrepl.group_query(name, format('ALTER TYPE %s %s', object::regtype, clause), true)
    FROM (SELECT name FROM mgrepl.groups OFFSET 0) g WHERE NOT EXISTS (SELECT FROM mgrepl.group_query(name,
        format('SELECT 1 FROM pg_enum WHERE (enumtypid, enumlabel) = (%L::regtype, %L)',
               object::regtype, label), false));
END $$;
