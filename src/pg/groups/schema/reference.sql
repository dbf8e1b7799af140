
-- Node groups: reference tables -------------------------------------------------
--
-- Rows are sent as literals of the row type.  format() uses the type's output function, whereas a
-- cast to text could call a function of the table's owner.

CREATE FUNCTION mgrepl.copy_to_groups() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3 AS $$
DECLARE
    tbl regclass := TG_RELID;
    statement text; group_name text;
BEGIN
    statement := format(CASE TG_OP
        WHEN 'INSERT' THEN 'INSERT INTO %1$s (%2$s) SELECT %2$s FROM CAST(%3$L AS %1$s) n'
        WHEN 'UPDATE' THEN 'UPDATE %1$s t SET (%2$s) = (SELECT %2$s FROM CAST(%3$L AS %1$s) n) FROM'
        ELSE 'DELETE FROM %1$s t USING' END, tbl, mgrepl.stored_columns(tbl), NEW);

    -- Nested statements can fire this trigger out of order, so the whole old row must match.
    IF TG_OP <> 'INSERT' THEN
        statement := format('%s CAST(%L AS %s) o WHERE %s ROW(%s)::text = ROW(%s)::text',
                statement, OLD, tbl, string_agg(format('t.%I = o.%1$I AND ', attname), ''),
                mgrepl.stored_columns(tbl, 't.'), mgrepl.stored_columns(tbl, 'o.'))
            FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
            WHERE conrelid = tbl AND contype = 'p';
    END IF;
    FOREACH group_name IN ARRAY mgrepl.current_groups() LOOP
        IF (SELECT count(*) FROM mgrepl.group_query(group_name, statement || ' RETURNING 1', true))
            <> 1 THEN
            RAISE 'row of reference table % differs in node group "%"', tbl, group_name
                USING ERRCODE = '40001', DETAIL = 'An earlier change is still in doubt, '
                'this statement changes the row twice, or the copy was changed directly.';
        END IF;
    END LOOP;
    RETURN NULL;
END $$;
COMMENT ON FUNCTION mgrepl.copy_to_groups IS 'internal: the trigger of reference tables';

CREATE FUNCTION mgrepl.current_groups() RETURNS text[]
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_current_groups';
COMMENT ON FUNCTION mgrepl.current_groups IS 'internal: all node groups, regardless of the snapshot';

CREATE FUNCTION mgrepl.reference_table(tbl regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
BEGIN
    PERFORM mgrepl.lock_groups();
    IF tbl IN (TABLE mgrepl.reference_tables) THEN
        RETURN;
    END IF;
    PERFORM mgrepl.check_plain_table(tbl, 'ACCESS EXCLUSIVE');
    PERFORM mgrepl.refuse_conversion(tbl, 'It has no primary key, or a deferrable key.',
        'A reference table needs a primary key, and its unique keys must not be deferrable.')
    FROM pg_index WHERE indrelid = tbl
    HAVING (bool_or(indisprimary) AND bool_and(indimmediate)) IS NOT TRUE;
    PERFORM mgrepl.group_ddl_admit(ARRAY[tbl]);
    PERFORM mgrepl.group_ddl_drop_unused_objects();
    PERFORM mgrepl.group_ddl_send_objects_of(tbl);
    PERFORM mgrepl.create_group_schema(tbl, name) FROM mgrepl.groups;
    PERFORM mgrepl.in_groups(head || tail) FROM mgrepl.table_parts(tbl) WHERE step = 1;
    PERFORM mgrepl.convert_send_rows(tbl, NULL, ARRAY[name], ARRAY[tbl::text]) FROM mgrepl.groups;
    PERFORM mgrepl.in_groups(head || tail) FROM mgrepl.table_parts(tbl) WHERE step IN (2, 3);
    EXECUTE format('CREATE TRIGGER "00_mgrepl_reference" AFTER INSERT OR UPDATE OR DELETE ON %s '
        'FOR EACH ROW EXECUTE FUNCTION mgrepl.copy_to_groups(); '
        'ALTER TABLE %1$s ENABLE ALWAYS TRIGGER "00_mgrepl_reference"', tbl);
END $$;
COMMENT ON FUNCTION mgrepl.reference_table IS 'keeps a copy of a table in each node group';

REVOKE ALL ON FUNCTION mgrepl.copy_to_groups, mgrepl.current_groups, mgrepl.reference_table
    FROM PUBLIC;
