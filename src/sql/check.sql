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
