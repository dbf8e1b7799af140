
-- Global checkpoints; see src/pg/groups/checkpoint.h --------------------------

CREATE FUNCTION mgrepl.last_write_seqno() RETURNS bigint
LANGUAGE C VOLATILE
AS 'MODULE_PATHNAME', 'mgrepl_last_write_seqno';
COMMENT ON FUNCTION mgrepl.last_write_seqno() IS
'internal: a seqno after which this node has committed only global checkpoints';

CREATE FUNCTION mgrepl.checkpoint_clock() RETURNS bigint
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
    SELECT (extract(epoch FROM clock_timestamp() - '2000-01-01 00:00+00') * 1000000)::bigint
$$;
COMMENT ON FUNCTION mgrepl.checkpoint_clock IS 'internal: the microseconds since 2000';

CREATE FUNCTION mgrepl.checkpoint_prefix() RETURNS text
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
    SELECT format('mgrepl_gcp_%s_', split_part(mgrepl.history(), '/', 2))
$$;
COMMENT ON FUNCTION mgrepl.checkpoint_prefix IS
'internal: the start of the names of this database''s global checkpoints';

-- The table is not part of the extension, so that it is replicated.  A seqno is the position at
-- which a recovery to the mark ends.  "groups" has one for each "<name>/<number of attachment>".
CREATE FUNCTION mgrepl.checkpoints_setup() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
BEGIN
    CREATE TABLE mgrepl_groups.checkpoints (
        number bigint PRIMARY KEY, name text, taken timestamptz, expires timestamptz,
        seqno bigint, groups jsonb);
    PERFORM mgrepl.revoke_defaults('mgrepl_groups.checkpoints');
    GRANT SELECT ON mgrepl_groups.checkpoints TO PUBLIC;
    CREATE TRIGGER refuse BEFORE INSERT OR UPDATE OR DELETE ON mgrepl_groups.checkpoints
        EXECUTE FUNCTION mgrepl_tokens.refuse();
    ALTER TABLE mgrepl_groups.checkpoints ENABLE ALWAYS TRIGGER refuse;
END $$;
COMMENT ON FUNCTION mgrepl.checkpoints_setup IS 'internal: creates the table of global checkpoints';

-- Release 1.6 went on using a group after its branch had changed, so the current one is adopted.
CREATE FUNCTION mgrepl.checkpoints_upgrade() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.group_timeout = 2000 AS $$
DECLARE
    histories jsonb := '{}';
    old record;
BEGIN
    FOR old IN SELECT a.name FROM mgrepl.group_attachments() a WHERE a.key IS NULL LOOP
        BEGIN
            histories := histories || jsonb_object(ARRAY[old.name, r[1]])
            FROM mgrepl.group_query_apart(old.name, 'SELECT mgrepl.history()') r;
        EXCEPTION WHEN connection_exception THEN NULL;
        END;
    END LOOP;
    IF histories = '{}' AND to_regclass('mgrepl_groups.checkpoints') IS NOT NULL THEN
        RETURN;
    END IF;
    PERFORM mgrepl.lock_groups(during_move => true);
    PERFORM mgrepl.checkpoints_setup() WHERE to_regclass('mgrepl_groups.checkpoints') IS NULL;
    FOR old IN SELECT a.name FROM mgrepl.group_attachments() a
               WHERE a.key IS NULL AND histories ? a.name LOOP
        PERFORM mgrepl.group_record_attachment(old.name, histories->>old.name);
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.checkpoints_upgrade IS
'internal: prepares the node groups of release 1.6 for global checkpoints';

-- Without the wrapper, any role can have created a schema mgrepl_groups.
CREATE FUNCTION mgrepl.checkpoint_list(at_most bigint DEFAULT NULL)
RETURNS TABLE (number bigint, name text, taken timestamptz, seqno bigint, groups jsonb)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF EXISTS (SELECT FROM pg_foreign_data_wrapper WHERE fdwname = 'mgrepl_groups')
        AND to_regclass('mgrepl_groups.checkpoints') IS NOT NULL THEN
        RETURN QUERY SELECT c.number, c.name, c.taken, c.seqno, c.groups
            FROM mgrepl_groups.checkpoints c ORDER BY c.number DESC LIMIT at_most;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.checkpoint_list IS 'internal: the latest global checkpoints';

CREATE VIEW mgrepl.global_checkpoints AS SELECT name, taken, seqno FROM mgrepl.checkpoint_list();
COMMENT ON VIEW mgrepl.global_checkpoints IS
'recent global checkpoints of this database and its node groups, the latest first';
COMMENT ON COLUMN mgrepl.global_checkpoints.name IS 'name of the mark in all clusters';
COMMENT ON COLUMN mgrepl.global_checkpoints.taken IS 'it has all commits acknowledged before this';
COMMENT ON COLUMN mgrepl.global_checkpoints.seqno IS 'position of the query cluster';

-- src/pg/groups/checkpoint.c relies on the order of the columns.
CREATE FUNCTION mgrepl.group_attachments() RETURNS TABLE (name text, seqno bigint, key text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT s.srvname::text, (c.groups->>k)::bigint, k
    FROM pg_foreign_data_wrapper w JOIN pg_foreign_server s ON s.srvfdw = w.oid
    LEFT JOIN mgrepl.checkpoint_list(1) c ON true,
        LATERAL (SELECT s.srvname || '/' || nullif(split_part(s.srvversion, ' ', 4), '')) key (k)
    WHERE w.fdwname = 'mgrepl_groups'
$$;
COMMENT ON FUNCTION mgrepl.group_attachments IS
'internal: each node group with its position at the last global checkpoint';

-- Returns the name of the next checkpoint, or null if no cluster has written since the last.  Asks
-- every group in any case, so that no commit is stopped for one that does not answer.  The caller
-- must commit before it uses the name.
CREATE FUNCTION mgrepl.checkpoint_next() RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.group_timeout = 2000 AS $$
DECLARE
    last record;
    g record;
    written bigint;
    is_due boolean;
    chosen bigint;
BEGIN
    SELECT * INTO last FROM mgrepl.checkpoint_list(1);

    -- A mark has the seqno after its position.
    is_due := (mgrepl.last_write_seqno() <= last.seqno + 1) IS NOT TRUE;
    FOR g IN SELECT * FROM mgrepl.group_attachments() LOOP
        -- A group of release 1.6 cannot tell checkpoints from writes.
        written := r[2] FROM mgrepl.group_query_apart(g.name,
            'SELECT to_regproc(''mgrepl.last_write_seqno''), split_part(mgrepl.gtid(), '':'', 2)') r
            WHERE r[1] IS NULL;
        IF written IS NULL THEN
            written := r[1]
            FROM mgrepl.group_query_apart(g.name, 'SELECT mgrepl.last_write_seqno()') r;
        END IF;
        IF g.key IS NULL THEN
            RETURN NULL;    -- mgrepl.checkpoints_upgrade() comes first
        END IF;
        is_due := is_due OR (written <= g.seqno + 1) IS NOT TRUE;
    END LOOP;
    IF NOT (is_due AND FOUND) OR to_regclass('mgrepl_groups.checkpoints') IS NULL THEN
        RETURN NULL;
    END IF;

    -- A failed attempt leaves its mark in some groups, and a recovery stops at the first mark of a
    -- name.  So no name may be used twice.  If the clock is behind, the last row keeps the count.
    chosen := mgrepl.checkpoint_clock();
    IF chosen <= last.number THEN
        UPDATE mgrepl_groups.checkpoints c SET number = c.number + 1 WHERE c.number = last.number
        RETURNING c.number INTO chosen;
    END IF;
    RETURN mgrepl.checkpoint_prefix() || chosen;
END $$;
COMMENT ON FUNCTION mgrepl.checkpoint_next IS 'internal: names a global checkpoint, if one is due';

-- The rows serve to describe a loss.  Those of the last ten minutes are kept, and the first of each
-- hour for a month.
CREATE FUNCTION mgrepl.checkpoint_record(name text, taken timestamptz, seqno bigint, groups jsonb)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    chosen bigint := split_part(name, '_', 4);
BEGIN
    -- mgrepl.checkpoint_next() may have given this number to the last row.
    UPDATE mgrepl_groups.checkpoints c SET number = split_part(c.name, '_', 4)::bigint
    WHERE c.number = chosen;
    INSERT INTO mgrepl_groups.checkpoints VALUES (chosen, name, taken,
        taken + CASE WHEN date_trunc('hour', taken) =
            (SELECT date_trunc('hour', c.taken) FROM mgrepl.checkpoint_list(1) c)
            THEN interval '10 min' ELSE interval '31 days' END, seqno, groups);
    DELETE FROM mgrepl_groups.checkpoints c WHERE c.expires < $2;
END $$;
COMMENT ON FUNCTION mgrepl.checkpoint_record IS 'internal: records a global checkpoint';

REVOKE ALL ON FUNCTION mgrepl.checkpoints_setup, mgrepl.checkpoints_upgrade, mgrepl.checkpoint_list,
    mgrepl.group_attachments, mgrepl.checkpoint_next, mgrepl.checkpoint_record FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.checkpoint_list TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.global_checkpoints TO pg_monitor, mgrepl_admin;
