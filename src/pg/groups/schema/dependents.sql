
-- Node groups: the views, rules and policies that use a converted table ---------
--
-- A conversion replaces a table by another of the same name.  The dependents are then defined again in
-- place, so they keep their OIDs, and with them their owners, privileges and own dependents.

-- "relation" is the view, or the table that has the rule or policy.  The result omits the table's own
-- rules and policies, and those of temporary relations, which only their session can change.
CREATE FUNCTION mgrepl.convert_dependents(tbl regclass)
RETURNS TABLE (class oid, id oid, relation regclass)
LANGUAGE sql STABLE ROWS 3 SET search_path = pg_catalog, pg_temp AS $$
    SELECT DISTINCT classid, objid, c.oid FROM pg_depend
    LEFT JOIN pg_rewrite r ON (r.tableoid, r.oid) = (classid, objid)
    LEFT JOIN pg_policy p ON (p.tableoid, p.oid) = (classid, objid)
    JOIN pg_class c ON c.oid = coalesce(ev_class, polrelid)
    WHERE c.oid <> tbl AND relpersistence <> 't' AND (refclassid, refobjid) IN (
        SELECT 'pg_class'::regclass::oid, tbl::oid
        UNION ALL
        -- The row type and the sequences of identity columns are replaced with the table.
        SELECT classid, objid FROM pg_depend
        WHERE (refclassid, refobjid, deptype) = ('pg_class'::regclass, tbl, 'i'))
$$;
COMMENT ON FUNCTION mgrepl.convert_dependents IS 'internal: the rules and policies that use a table';

-- Parsing a constant can run the checks of a domain inside it, so the owner must do that.
CREATE FUNCTION mgrepl.convert_parsing_runs_code(trees text) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT EXISTS (SELECT FROM regexp_matches(trees, ':consttype ([0-9]+)', 'g') m
        JOIN pg_type t ON t.oid = m[1]::oid JOIN pg_type e ON e.oid IN (t.oid, t.typelem)
        WHERE e.oid >= 16384 AND e.typtype NOT IN ('b', 'e'))
$$;
COMMENT ON FUNCTION mgrepl.convert_parsing_runs_code IS 'internal: can a constant contain a domain?';

CREATE FUNCTION mgrepl.convert_expressions(tbl regclass) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT string_agg(tree, ' ') FROM (
        SELECT concat(indexprs, indpred) FROM pg_index WHERE indrelid = tbl
        UNION ALL SELECT conbin::text FROM pg_constraint WHERE conrelid = tbl
        UNION ALL SELECT tgqual::text FROM pg_trigger WHERE tgrelid = tbl
        UNION ALL SELECT concat(polqual, polwithcheck) FROM pg_policy WHERE polrelid = tbl) e (tree)
$$;
COMMENT ON FUNCTION mgrepl.convert_expressions IS 'internal: the expressions that a conversion parses';

-- Returns the statements that define the dependents, and the role for query_as() to run each.
CREATE FUNCTION mgrepl.convert_redefinitions(tbl regclass, always_as_owner boolean,
    OUT statements text[], OUT actors regrole[])
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT array_agg(CASE
            WHEN rulename = '_RETURN' THEN format('CREATE OR REPLACE VIEW %s %s AS %s', relation,
                (SELECT 'WITH (' || string_agg(format('%I = %L', option_name, option_value), ',') || ')'
                 FROM pg_options_to_table(reloptions) WHERE relkind = 'v'), pg_get_viewdef(relation))
            WHEN rulename IS NOT NULL
                THEN regexp_replace(pg_get_ruledef(id), '^CREATE', 'CREATE OR REPLACE')
            ELSE format('ALTER POLICY %I ON %s %s %s', polname, relation,
                'USING (' || pg_get_expr(polqual, relation) || ')',
                'WITH CHECK (' || pg_get_expr(polwithcheck, relation) || ')') END),
        array_agg(CASE WHEN always_as_owner OR mgrepl.convert_parsing_runs_code(
            concat(ev_qual, ev_action, polqual, polwithcheck)) THEN relowner::regrole END)
    FROM mgrepl.convert_dependents(tbl) JOIN pg_class c ON c.oid = relation
    LEFT JOIN pg_rewrite r ON (r.tableoid, r.oid) = (class, id)
    LEFT JOIN pg_policy p ON (p.tableoid, p.oid) = (class, id)
$$;
COMMENT ON FUNCTION mgrepl.convert_redefinitions IS 'internal: the SQL that keeps a table''s dependents';

-- Returns the tables and the relations of their dependents, in the order in which queries lock them.
-- A view has fewer direct and indirect dependents than any relation that it reads, so it comes first.
CREATE FUNCTION mgrepl.convert_lock_order(tables regclass[]) RETURNS regclass[]
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
    WITH RECURSIVE changed (rel) AS (
        SELECT unnest(tables) UNION SELECT relation FROM unnest(tables) t, mgrepl.convert_dependents(t)),
    path (rel, reader) AS (
        SELECT rel, rel FROM changed
        UNION SELECT rel, relation FROM path, mgrepl.convert_dependents(reader))
    SELECT ARRAY(SELECT rel FROM path GROUP BY rel
                 ORDER BY array_position(tables, rel) NULLS FIRST, count(*), rel)
$$;
COMMENT ON FUNCTION mgrepl.convert_lock_order IS 'internal: the relations that a conversion changes';

-- LOCK refuses a materialized view.  On a view, it also locks all tables below, with the privileges of
-- the view's owner.  Resetting an option that views do not use takes ACCESS EXCLUSIVE on the view alone.
CREATE FUNCTION mgrepl.convert_lock_one(rel regclass, mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF EXISTS (SELECT FROM pg_class WHERE oid = rel AND relkind IN ('v', 'm')) THEN
        EXECUTE format('ALTER TABLE IF EXISTS %s RESET (user_catalog_table)', rel);
    ELSIF EXISTS (SELECT FROM pg_class WHERE oid = rel) THEN
        EXECUTE format('LOCK ONLY %s IN %s MODE', rel, mode);
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.convert_lock_one IS 'internal: locks a table or view, unless it was dropped';

CREATE FUNCTION mgrepl.convert_lock_all(tables regclass[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.convert_lock_one(r, 'ACCESS EXCLUSIVE') FROM unnest(mgrepl.convert_lock_order(tables)) r;
END $$;
COMMENT ON FUNCTION mgrepl.convert_lock_all IS 'internal: locks tables and their dependents';

REVOKE ALL ON FUNCTION mgrepl.convert_dependents, mgrepl.convert_redefinitions,
    mgrepl.convert_parsing_runs_code, mgrepl.convert_expressions,
    mgrepl.convert_lock_order, mgrepl.convert_lock_one, mgrepl.convert_lock_all FROM PUBLIC;
