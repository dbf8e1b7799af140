
-- Restored node groups; see src/pg/groups/history.h ---------------------------

CREATE FUNCTION mgrepl.history() RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_history';
COMMENT ON FUNCTION mgrepl.history() IS
'internal: identifies the cluster, its branch and this database';

CREATE FUNCTION mgrepl.attach_group(
    name text, conninfo text DEFAULT NULL, force boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET mgrepl.forward_ddl = off
AS $$
DECLARE
    recorded text[] := (SELECT string_to_array(srvversion, ' ')
                        FROM pg_foreign_server WHERE srvname = name);
    actual text;
BEGIN
    -- Until the commit, this admits only the current session.
    EXECUTE format('ALTER SERVER %I VERSION NULL', name);
    IF conninfo IS NOT NULL THEN
        PERFORM mgrepl.alter_group(name, conninfo);
    END IF;
    SELECT r[1] INTO actual FROM mgrepl.group_query_apart(name, 'SELECT mgrepl.history()') r;
    IF recorded[1] <> mgrepl.history() AND recorded[2] = actual AND force IS NOT TRUE THEN
        RAISE 'group "%" was not restored with this database', name
            USING ERRCODE = 'object_not_in_prerequisite_state',
            DETAIL = 'The original query cluster may still use the group.',
            HINT = 'Pass the address of the restored group. If this cluster replaces '
                'the original, use force => true.';
    END IF;
    EXECUTE format('ALTER SERVER %I VERSION %L', name, mgrepl.history() || ' ' || actual);
END
$$;
REVOKE ALL ON FUNCTION mgrepl.attach_group(text, text, boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.attach_group(text, text, boolean) IS
'resumes the use of a node group after a restore or a forced bootstrap';
