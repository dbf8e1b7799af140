
-- The progress of moves --------------------------------------------------------

-- Creates the table that supplements mgrepl_groups.moves, and returns true, unless it exists.
-- Further columns would not do, because a move or a query node of release 1.6 can be using that table.
--
--   cursor_name, batch   The source's cursor for the current shard, and the batches copied from it.
--   last_key             The highest hash of a shard key in the batches of this shard.
CREATE FUNCTION mgrepl.move_progress_setup() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
BEGIN
    PERFORM mgrepl.lock_groups(during_move => true)
    WHERE to_regclass('mgrepl_groups.move_progress') IS NULL;
    IF EXISTS (SELECT FROM pg_class
               WHERE (relnamespace, relname) = (to_regnamespace('mgrepl_groups'), 'move_progress')) THEN
        RETURN false;
    END IF;
    CREATE TABLE mgrepl_groups.move_progress (id text PRIMARY KEY, cursor_name text, batch bigint,
        last_key integer, rows_total bigint, obstacle text);
    PERFORM mgrepl.revoke_defaults('mgrepl_groups.move_progress'::text::regclass);

    -- pg_dump reads all tables, whoever runs it.
    GRANT SELECT ON mgrepl_groups.move_progress TO PUBLIC;
    CREATE TRIGGER refuse BEFORE INSERT OR UPDATE OR DELETE ON mgrepl_groups.move_progress
        EXECUTE FUNCTION mgrepl_tokens.refuse();
    ALTER TABLE mgrepl_groups.move_progress ENABLE ALWAYS TRIGGER refuse;
    RETURN true;
END $$;
COMMENT ON FUNCTION mgrepl.move_progress_setup IS 'internal: prepares a database for its first move';

CREATE FUNCTION mgrepl.move_note_wait(move_id text, reason text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    UPDATE mgrepl_groups.move_progress SET obstacle = reason
    WHERE id = move_id AND obstacle IS DISTINCT FROM reason;
END $$;
COMMENT ON FUNCTION mgrepl.move_note_wait IS 'internal: records why a move waits';

-- This also removes the progress of moves that a query node of release 1.6 has ended.
CREATE FUNCTION mgrepl.move_forget(move_id text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    DELETE FROM mgrepl_groups.moves WHERE id = move_id;
    DELETE FROM mgrepl_groups.move_progress WHERE id NOT IN (SELECT id FROM mgrepl_groups.moves);
END $$;
COMMENT ON FUNCTION mgrepl.move_forget IS 'internal: removes the record of a move';

CREATE FUNCTION mgrepl.move_report()
RETURNS TABLE (table_name text, shard integer, source text, target text, phase text,
    rows_copied bigint, backlog bigint, retries integer, started timestamptz, updated timestamptz,
    rows_total bigint, obstacle text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.groups) THEN
        RETURN;
    ELSIF to_regclass('mgrepl_groups.move_progress') IS NULL THEN
        RETURN QUERY SELECT m.table_name, m.shard, m.source, m.target, m.phase, m.rows_copied,
            m.backlog, m.retries, m.started, m.updated, NULL::bigint, NULL::text
        FROM mgrepl_groups.moves m;
    ELSE
        RETURN QUERY SELECT m.table_name, m.shard, m.source, m.target, m.phase, m.rows_copied,
            m.backlog, m.retries, m.started, m.updated, p.rows_total, p.obstacle
        FROM mgrepl_groups.moves m LEFT JOIN mgrepl_groups.move_progress p USING (id);
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.move_report IS 'internal: the rows of mgrepl.moves';

CREATE VIEW mgrepl.moves AS SELECT * FROM mgrepl.move_report();
COMMENT ON VIEW mgrepl.moves IS 'the progress of shard moves';
COMMENT ON COLUMN mgrepl.moves.table_name IS 'table whose shard moves';
COMMENT ON COLUMN mgrepl.moves.shard IS 'number of the shard';
COMMENT ON COLUMN mgrepl.moves.source IS 'group that it leaves; null while a table is being sharded';
COMMENT ON COLUMN mgrepl.moves.target IS 'group that receives it';
COMMENT ON COLUMN mgrepl.moves.phase IS 'current step';
COMMENT ON COLUMN mgrepl.moves.rows_copied IS 'rows copied so far';
COMMENT ON COLUMN mgrepl.moves.backlog IS 'changes that remain to be copied';
COMMENT ON COLUMN mgrepl.moves.retries IS 'number of repeated attempts';
COMMENT ON COLUMN mgrepl.moves.started IS 'start of the move';
COMMENT ON COLUMN mgrepl.moves.updated IS 'time of the last progress';
COMMENT ON COLUMN mgrepl.moves.rows_total IS 'rows to copy; an estimate while a table is being sharded';
COMMENT ON COLUMN mgrepl.moves.obstacle IS 'why the move waits, or null';
GRANT SELECT ON mgrepl.moves TO PUBLIC;

REVOKE ALL ON FUNCTION mgrepl.move_progress_setup, mgrepl.move_note_wait, mgrepl.move_forget
    FROM PUBLIC;
