/* src/sql/check.sql - what `mgreplctl check` asks each node, and has it do; see src/cli/inspect/check.c */

-- The C functions check the caller's privileges, and query the table as its owner; see src/pg/admin/compare_rows.h.

-- Without a list, one hash for each of so many buckets of rows; with one of buckets or of
-- keys, a hash for each key among them: {"name": "rows:sum"}.
CREATE FUNCTION mgrepl.check_rows(relation regclass, buckets integer, among jsonb DEFAULT NULL, keys jsonb DEFAULT NULL) RETURNS jsonb
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_rows';
COMMENT ON FUNCTION mgrepl.check_rows(regclass, integer, jsonb, jsonb) IS
'internal: hashes of a table''s rows for mgreplctl check';

-- `mgreplctl check --repair` takes rows out of one node and puts those of another in their
-- place.  What travels is the text that was compared.  The caller must see to it that the
-- change stays on this node, and fires no trigger.
CREATE FUNCTION mgrepl.repair_read(relation regclass, keys jsonb) RETURNS SETOF text
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_repair_read';
COMMENT ON FUNCTION mgrepl.repair_read(regclass, jsonb) IS
'internal: the content of rows for mgreplctl check --repair';

CREATE FUNCTION mgrepl.repair_remove(relation regclass, keys jsonb) RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_repair_remove';
COMMENT ON FUNCTION mgrepl.repair_remove(regclass, jsonb) IS
'internal: removes rows for mgreplctl check --repair';

CREATE FUNCTION mgrepl.run_as_owner(relation regclass, statement text, parameter text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_run_as_owner';
REVOKE ALL ON FUNCTION mgrepl.run_as_owner(regclass, text, text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.run_as_owner(regclass, text, text) IS
'internal: runs a superuser''s statement on a table with the privileges of the table''s owner';

CREATE FUNCTION mgrepl.repair_add(relation regclass, content text) RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET datestyle = 'ISO, YMD'
SET intervalstyle = 'iso_8601'
SET timezone = 'UTC'
SET extra_float_digits = 1
SET bytea_output = 'hex'
SET lc_monetary = 'C'
SET array_nulls = on
SET xmloption = content
AS $$
DECLARE
    columns text;
    fields text;
    query text;
BEGIN
    SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum), string_agg(format('(r.c).%I', attname), ', ' ORDER BY attnum) INTO columns, fields
    FROM pg_attribute WHERE attrelid = relation AND attnum > 0 AND NOT attisdropped AND attgenerated = '';
    query := format('INSERT INTO %s %s OVERRIDING SYSTEM VALUE SELECT %s FROM (SELECT $1::%s AS c OFFSET 0) r', relation, '(' || columns || ')', fields, relation);
    PERFORM mgrepl.run_as_owner(relation, query, content);
END
$$;
COMMENT ON FUNCTION mgrepl.repair_add(regclass, text) IS
'internal: adds a row for mgreplctl check --repair';

-- Deferrable constraints are checked by triggers, which do not fire in a repair: an index that is built anew looks at all rows.
-- REINDEX itself switches to the table's owner.
CREATE FUNCTION mgrepl.repair_end(relation regclass) RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    query constant text := (SELECT string_agg(format('REINDEX INDEX %s', conindid::regclass), '; ') FROM pg_constraint
        WHERE conrelid = relation AND condeferrable AND contype IN ('p', 'u', 'x'));
BEGIN
    IF query IS NOT NULL THEN
        PERFORM set_config('search_path', mgrepl.path_of(relation), true);
        EXECUTE query;
    END IF;
END
$$;
COMMENT ON FUNCTION mgrepl.repair_end(regclass) IS
'internal: checks deferrable constraints for mgreplctl check --repair';

CREATE FUNCTION mgrepl.check_difference(documents jsonb[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
AS $$
    SELECT coalesce(jsonb_agg(name), '[]')
    FROM (SELECT e.key AS name FROM unnest(documents) d, jsonb_each_text(d) e
          GROUP BY e.key HAVING count(*) < cardinality(documents) OR count(DISTINCT e.value) > 1
          ORDER BY e.key LIMIT 1000) n
$$;
COMMENT ON FUNCTION mgrepl.check_difference(jsonb[]) IS
'internal: up to 1,000 names whose values differ among these objects';

-- Equal objects can have different texts in mgrepl.definitions(), for example after a join by dump.
-- So for the objects whose texts differ, these functions apply the rule of replicated DDL.
CREATE FUNCTION mgrepl.object_hash(catalog oid, object oid, subid integer) RETURNS text
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_object_hash';
COMMENT ON FUNCTION mgrepl.object_hash(oid, oid, integer) IS
'internal: hash of the facts by which replicated DDL compares an object';

CREATE FUNCTION mgrepl.local_indexes() RETURNS SETOF text
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_local_indexes';
COMMENT ON FUNCTION mgrepl.local_indexes() IS
'internal: the indexes that were created or dropped on this node only';

-- Each name is a class and a name of mgrepl.definitions().  Its value is "local" for a local index,
-- and otherwise a hash.  That begins with "unique" for an index that restricts rows, which must
-- never be local.  A name is omitted if the object is missing or of another class.
--
-- A local DROP INDEX is not recorded for the indexes of partitions.  So the result also has all
-- local indexes, and "root of" each partition's index gives the name of its topmost parent.
CREATE FUNCTION mgrepl.check_objects(names jsonb) RETURNS jsonb
LANGUAGE sql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET datestyle = 'ISO, YMD'
SET intervalstyle = 'iso_8601'
SET timezone = 'UTC'
SET extra_float_digits = 1
SET bytea_output = 'hex'
SET lc_monetary = 'C'
SET quote_all_identifiers = off
SET standard_conforming_strings = on
AS $$
    WITH wanted (name) AS (
        SELECT jsonb_array_elements_text(names)
    ), part (name, catalog, object, subid, extra) AS (
        -- A TOAST table has no name that nodes share, so its parameters count as its table's.
        SELECT CASE WHEN c.relkind IN ('i', 'I') THEN 'index ' ELSE 'table ' END || c.oid::regclass,
            c.tableoid, c.oid, 0, (SELECT string_agg(k, ',' ORDER BY k COLLATE "C")
                FROM pg_class t, unnest(t.reloptions) k WHERE t.oid = c.reltoastrelid)
        FROM pg_class c
        UNION ALL
        SELECT format('column %s.%I', attrelid::regclass, attname), 'pg_class'::regclass, attrelid,
            attnum, NULL
        FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped
        UNION ALL
        SELECT format('constraint %s.%I',
                coalesce(nullif(conrelid, 0)::regclass::text, contypid::regtype::text), conname),
            tableoid, oid, 0, NULL
        FROM pg_constraint
        UNION ALL
        SELECT CASE WHEN rulename = '_RETURN' THEN 'table ' || ev_class::regclass
            ELSE format('rule %s.%I', ev_class::regclass, rulename) END, tableoid, oid, 0, NULL
        FROM pg_rewrite
        UNION ALL
        SELECT format('trigger %s.%I', tgrelid::regclass, tgname), tableoid, oid, 0, NULL
        FROM pg_trigger
        UNION ALL
        SELECT format('policy %s.%I', polrelid::regclass, polname), tableoid, oid, 0, NULL
        FROM pg_policy
        UNION ALL
        SELECT format('statistics %s.%I', stxnamespace::regnamespace, stxname), tableoid, oid, 0,
            NULL
        FROM pg_statistic_ext
        UNION ALL
        SELECT 'function ' || oid::regprocedure, tableoid, oid, 0, NULL FROM pg_proc
        UNION ALL
        SELECT 'type ' || oid::regtype, tableoid, oid, 0, NULL FROM pg_type
        UNION ALL
        SELECT format('publication member %I %s', p.pubname, m.prrelid::regclass), m.tableoid,
            m.oid, 0, NULL
        FROM pg_publication_rel m JOIN pg_publication p ON p.oid = m.prpubid
    ), hashed (name, hash) AS (
        SELECT p.name, string_agg(concat_ws(' ',
                CASE WHEN i.indisunique OR i.indisexclusion THEN 'unique' END,
                mgrepl.object_hash(p.catalog, p.object, p.subid), p.extra), ' ' ORDER BY p.catalog)
        FROM part p JOIN wanted USING (name)
            LEFT JOIN pg_index i ON p.catalog = 'pg_class'::regclass AND i.indexrelid = p.object
        GROUP BY p.name
    ), own (name) AS (
        SELECT DISTINCT class || index
        FROM mgrepl.local_indexes() index, unnest(ARRAY['index ', 'comment index ']) class
    )
    SELECT coalesce(jsonb_object_agg(name, value), '{}') FROM (
        SELECT name, CASE WHEN o.name IS NULL OR h.hash LIKE 'unique%' THEN h.hash ELSE 'local' END
        FROM hashed h FULL JOIN own o USING (name)
        UNION ALL
        SELECT 'root of ' || w.name, 'index ' || pg_partition_root(c.oid)
        FROM pg_class c JOIN wanted w ON w.name = 'index ' || c.oid::regclass
        WHERE c.relispartition
    ) entry (name, value)
$$;
COMMENT ON FUNCTION mgrepl.check_objects(jsonb) IS
'internal: how replicated DDL would compare these objects, for mgreplctl check';
