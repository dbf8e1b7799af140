/* src/sql/check.sql - what `mgreplctl check` asks each node, and has it do; see src/cli/check.c */

-- For `mgreplctl check`: a query of a table's rows, each with its place, its content as text and
-- its key, by which nodes know it: the primary key or another unique one that is never null, by
-- name the same on all nodes; or its whole content.  $1: a list of keys; "given": those alone.
-- It says which functions it means, since it runs under mgrepl.path_of().
CREATE FUNCTION mgrepl.check_source(relation regclass, given boolean) RETURNS text
LANGUAGE plpgsql STABLE PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
AS $$
DECLARE
    columns text;
    names text;
    pairs text;
    key text;
    plain boolean;
BEGIN
    -- A domain's constraints are nothing to a key that is only looked for.
    SELECT string_agg(format('%I %s', a.attname, (
               WITH RECURSIVE b (type, modifier) AS (
                   SELECT a.atttypid, a.atttypmod UNION ALL SELECT d.typbasetype, d.typtypmod FROM b JOIN pg_type d ON d.oid = b.type WHERE d.typtype = 'd')
               SELECT format_type(b.type, b.modifier) FROM b JOIN pg_type d ON d.oid = b.type WHERE d.typtype <> 'd')), ', ' ORDER BY a.attnum),
           string_agg(format('%L, t.%I', a.attname, a.attname), ', ' ORDER BY a.attnum),
           string_agg(format('t.%I OPERATOR(pg_catalog.=) k.%I', a.attname, a.attname), ' AND ' ORDER BY a.attnum),
           -- Other values do not come back from JSON as they were, or have no equality in pg_catalog: all rows are looked at then.
           bool_and((SELECT d.typcategory = 'E' OR d.typoutput IN ('uuid_out'::regproc, 'byteaout'::regproc)
                   OR (d.typcategory IN ('B', 'D', 'I', 'N', 'S', 'T') AND (SELECT pronamespace FROM pg_proc WHERE oid = d.typoutput) = 'pg_catalog'::regnamespace
                       AND (d.typtype = 'd' OR d.typnamespace = 'pg_catalog'::regnamespace))
               FROM pg_type d WHERE d.oid = a.atttypid))
    INTO columns, names, pairs, plain
    FROM pg_attribute a, (
        SELECT i.indkey::int2[] AS attnums, i.indnkeyatts AS n FROM pg_index i
        WHERE i.indrelid = relation AND i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
          AND NOT EXISTS (SELECT FROM pg_attribute c WHERE c.attrelid = relation AND c.attnum = ANY (i.indkey) AND NOT c.attnotnull)
          AND NOT EXISTS (SELECT FROM pg_constraint c WHERE c.conrelid = relation AND c.contype = 'n' AND NOT c.convalidated AND c.conkey[1] = ANY (i.indkey))
        ORDER BY i.indisprimary DESC, i.indexrelid::regclass::text COLLATE "C" LIMIT 1) i
    WHERE a.attrelid = relation AND a.attnum = ANY (i.attnums[0:i.n - 1]);

    key := CASE WHEN names IS NULL THEN 'pg_catalog.md5(ROW(t.*)::text)' ELSE format('pg_catalog.jsonb_build_object(%s)::text', names) END;
    -- Tables that inherit from it are looked at by themselves.
    RETURN format('SELECT t.ctid AS place, ROW(t.*)::text AS content, %s AS key FROM %s %s AS t', key,
            (SELECT CASE WHEN c.relkind <> 'p' THEN 'ONLY' END FROM pg_class c WHERE c.oid = relation), relation)
        || CASE WHEN given AND plain
            THEN format(' JOIN pg_catalog.jsonb_to_recordset((SELECT pg_catalog.jsonb_agg(e.value::jsonb) FROM pg_catalog.jsonb_array_elements_text($1) e)) AS k (%s) ON %s', columns, pairs)
            ELSE '' END
        || CASE WHEN given THEN format(' WHERE $1 OPERATOR(pg_catalog.?) %s', key) ELSE '' END;
END
$$;
COMMENT ON FUNCTION mgrepl.check_source(regclass, boolean) IS
'internal: how mgreplctl check finds rows';

-- Without a list, one hash for each of so many buckets of rows; with one of buckets or of
-- keys, a hash for each key among them: {"name": "rows:sum"}.
CREATE FUNCTION mgrepl.check_rows(relation regclass, buckets integer, among jsonb DEFAULT NULL, keys jsonb DEFAULT NULL) RETURNS jsonb
LANGUAGE plpgsql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET datestyle = 'ISO, YMD'
SET intervalstyle = 'iso_8601'
SET timezone = 'UTC'
SET extra_float_digits = 1
SET bytea_output = 'hex'
SET lc_monetary = 'C'
SET row_security = off
AS $$
DECLARE
    bucket constant text := 'pg_catalog.mod(pg_catalog.hashtext(key COLLATE "C") OPERATOR(pg_catalog.&) 2147483647, $2)';
    result jsonb;
    query text;
BEGIN
    query := format('SELECT pg_catalog.jsonb_object_agg(name, hash) FROM (SELECT %s AS name,'
                   ' pg_catalog.concat(pg_catalog.count(*), '':'', pg_catalog.sum(pg_catalog.hashtextextended(content COLLATE "C", 0)::numeric)) AS hash'
                   ' FROM (%s) r WHERE %s GROUP BY 1) g',
        CASE WHEN among IS NULL AND keys IS NULL THEN bucket ELSE 'key' END,
        mgrepl.check_source(relation, keys IS NOT NULL),
        CASE WHEN among IS NOT NULL THEN format('$3 OPERATOR(pg_catalog.?) %s::text', bucket) ELSE 'true' END);
    PERFORM set_config('search_path', mgrepl.path_of(relation), true);
    EXECUTE query INTO result USING keys, buckets, among;
    RETURN coalesce(result, '{}');
END
$$;
COMMENT ON FUNCTION mgrepl.check_rows(regclass, integer, jsonb, jsonb) IS
'internal: hashes of a table''s rows for mgreplctl check';

-- `mgreplctl check --repair` takes rows out of one node and puts those of another in their
-- place.  What travels is the text that was compared.  These write as their caller does: that
-- the change stays on this node, and fires no trigger, is the caller's business.
CREATE FUNCTION mgrepl.repair_read(relation regclass, keys jsonb) RETURNS SETOF text
LANGUAGE plpgsql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET datestyle = 'ISO, YMD'
SET intervalstyle = 'iso_8601'
SET timezone = 'UTC'
SET extra_float_digits = 1
SET bytea_output = 'hex'
SET lc_monetary = 'C'
SET row_security = off
AS $$
DECLARE
    query constant text := format('SELECT content FROM (%s) r', mgrepl.check_source(relation, true));
BEGIN
    PERFORM set_config('search_path', mgrepl.path_of(relation), true);
    RETURN QUERY EXECUTE query USING keys;
END
$$;
COMMENT ON FUNCTION mgrepl.repair_read(regclass, jsonb) IS
'internal: the content of rows for mgreplctl check --repair';

CREATE FUNCTION mgrepl.repair_remove(relation regclass, keys jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET datestyle = 'ISO, YMD'
SET intervalstyle = 'iso_8601'
SET timezone = 'UTC'
SET extra_float_digits = 1
SET bytea_output = 'hex'
SET lc_monetary = 'C'
SET row_security = off
AS $$
DECLARE
    query constant text := format('DELETE FROM ONLY %s WHERE ctid OPERATOR(pg_catalog.=) ANY (ARRAY(SELECT place FROM (%s) r))',
        relation, mgrepl.check_source(relation, true));
BEGIN
    IF EXISTS (SELECT FROM pg_class WHERE oid = relation AND relkind = 'm') THEN
        RAISE 'cannot repair materialized view %: run REFRESH MATERIALIZED VIEW on any node', relation;
    END IF;
    IF EXISTS (SELECT FROM pg_class WHERE oid = relation AND relpersistence <> 'p') THEN
        RAISE 'table % is unlogged, so its rows are not replicated', relation;
    END IF;
    IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = relation AND tgenabled IN ('A', 'R') AND NOT (tgisinternal AND starts_with(tgname, '00_mgrepl_capture'))
            AND tgfoid IS DISTINCT FROM to_regprocedure('mgrepl_admission.refuse()'))
        OR EXISTS (SELECT FROM pg_rewrite WHERE ev_class = relation AND ev_enabled IN ('A', 'R')) THEN
        RAISE 'table % has triggers or rules enabled as ALWAYS or REPLICA, which a repair would fire', relation;
    END IF;
    PERFORM set_config('search_path', mgrepl.path_of(relation), true);
    EXECUTE query USING keys;
END
$$;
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
SET row_security = off
AS $$
DECLARE
    columns text;
    fields text;
    query text;
BEGIN
    SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum), string_agg(format('(r.c).%I', attname), ', ' ORDER BY attnum) INTO columns, fields
    FROM pg_attribute WHERE attrelid = relation AND attnum > 0 AND NOT attisdropped AND attgenerated = '';
    query := format('INSERT INTO %s %s OVERRIDING SYSTEM VALUE SELECT %s FROM (SELECT $1::%s AS c OFFSET 0) r', relation, '(' || columns || ')', fields, relation);
    PERFORM set_config('search_path', mgrepl.path_of(relation), true);
    PERFORM mgrepl.run_as_owner(relation, query, content);
END
$$;
COMMENT ON FUNCTION mgrepl.repair_add(regclass, text) IS
'internal: adds a row for mgreplctl check --repair';

-- Deferrable constraints are checked by triggers, which do not fire in a repair: an index that is built anew looks at all rows.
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
