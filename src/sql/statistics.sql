
-- Statistics of all nodes -----------------------------------------------------

-- No REVOKE: each node reads the view as the caller.  src/pg/gather/sources.c lists the views.
CREATE FUNCTION mgrepl.on_all_nodes(view anyelement, nodes text[] DEFAULT NULL)
RETURNS TABLE (node text, counted_since timestamptz, stat anyelement)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_on_all_nodes';
COMMENT ON FUNCTION mgrepl.on_all_nodes(anyelement, text[]) IS
'the rows of a statistics view on all nodes, or on the named ones';

-- security_invoker keeps the effect of a REVOKE on PostgreSQL's views.  The size is an estimate,
-- because pg_relation_size() would wait for a lock on the index.
CREATE VIEW mgrepl.node_indexes WITH (security_invoker) AS
    SELECT s.schemaname, s.relname, s.indexrelname, s.idx_scan, s.idx_tup_read, s.idx_tup_fetch,
        c.relpages * pg_catalog.current_setting('block_size')::bigint AS bytes
    FROM pg_catalog.pg_stat_user_indexes s JOIN pg_catalog.pg_class c ON c.oid = s.indexrelid;
COMMENT ON VIEW mgrepl.node_indexes IS 'internal: this node''s part of mgrepl.stat_indexes';

-- OIDs can differ between nodes, so these views combine rows by name.  The names of temporary
-- tables say nothing about their identity.
CREATE VIEW mgrepl.stat_indexes AS
    SELECT (n.stat).schemaname, (n.stat).relname, (n.stat).indexrelname,
        pg_catalog.sum((n.stat).idx_scan)::bigint AS idx_scan,
        pg_catalog.sum((n.stat).idx_tup_read)::bigint AS idx_tup_read,
        pg_catalog.sum((n.stat).idx_tup_fetch)::bigint AS idx_tup_fetch,
        pg_catalog.max(n.counted_since) AS counted_since,
        pg_catalog.jsonb_object_agg(n.node, (n.stat).idx_scan) AS node_idx_scan,
        pg_catalog.jsonb_object_agg(n.node, n.counted_since) AS node_counted_since,
        pg_catalog.jsonb_object_agg(n.node, (n.stat).bytes) AS node_bytes
    FROM mgrepl.on_all_nodes(NULL::mgrepl.node_indexes) n
    WHERE NOT pg_catalog.starts_with((n.stat).schemaname, 'pg_temp_')
    GROUP BY 1, 2, 3;
COMMENT ON VIEW mgrepl.stat_indexes IS 'the use of each index on all nodes';
COMMENT ON COLUMN mgrepl.stat_indexes.schemaname IS 'schema';
COMMENT ON COLUMN mgrepl.stat_indexes.relname IS 'table';
COMMENT ON COLUMN mgrepl.stat_indexes.indexrelname IS 'index';
COMMENT ON COLUMN mgrepl.stat_indexes.idx_scan IS 'scans on all nodes';
COMMENT ON COLUMN mgrepl.stat_indexes.idx_tup_read IS 'index entries that they returned';
COMMENT ON COLUMN mgrepl.stat_indexes.idx_tup_fetch IS 'live rows that they fetched';
COMMENT ON COLUMN mgrepl.stat_indexes.counted_since IS 'all nodes have counted since this time';
COMMENT ON COLUMN mgrepl.stat_indexes.node_idx_scan IS 'scans on each node that has the index';
COMMENT ON COLUMN mgrepl.stat_indexes.node_counted_since IS 'since when each node has counted';
COMMENT ON COLUMN mgrepl.stat_indexes.node_bytes IS
'size on each node at its last VACUUM, ANALYZE or build';

-- Every node counts every written row, so a sum would multiply them.
CREATE VIEW mgrepl.stat_tables AS
    SELECT (n.stat).schemaname, (n.stat).relname,
        pg_catalog.sum((n.stat).seq_scan)::bigint AS seq_scan,
        pg_catalog.sum((n.stat).seq_tup_read)::bigint AS seq_tup_read,
        pg_catalog.sum((n.stat).idx_scan)::bigint AS idx_scan,
        pg_catalog.sum((n.stat).idx_tup_fetch)::bigint AS idx_tup_fetch,
        pg_catalog.max((n.stat).n_tup_ins) AS n_tup_ins,
        pg_catalog.max((n.stat).n_tup_upd) AS n_tup_upd,
        pg_catalog.max((n.stat).n_tup_del) AS n_tup_del,
        pg_catalog.max((n.stat).n_live_tup) AS n_live_tup,
        pg_catalog.max((n.stat).n_dead_tup) AS n_dead_tup,
        CASE WHEN pg_catalog.every(t.vacuumed IS NOT NULL) THEN pg_catalog.min(t.vacuumed) END
            AS last_vacuum,
        CASE WHEN pg_catalog.every(t.analyzed IS NOT NULL) THEN pg_catalog.min(t.analyzed) END
            AS last_analyze,
        pg_catalog.max(n.counted_since) AS counted_since,
        pg_catalog.jsonb_object_agg(n.node, n.counted_since) AS node_counted_since
    FROM mgrepl.on_all_nodes(NULL::pg_catalog.pg_stat_user_tables) n,
        LATERAL (SELECT greatest((n.stat).last_vacuum, (n.stat).last_autovacuum),
            greatest((n.stat).last_analyze, (n.stat).last_autoanalyze)) t (vacuumed, analyzed)
    WHERE NOT pg_catalog.starts_with((n.stat).schemaname, 'pg_temp_')
    GROUP BY 1, 2;
COMMENT ON VIEW mgrepl.stat_tables IS 'the use of each table on all nodes';
COMMENT ON COLUMN mgrepl.stat_tables.schemaname IS 'schema';
COMMENT ON COLUMN mgrepl.stat_tables.relname IS 'table';
COMMENT ON COLUMN mgrepl.stat_tables.seq_scan IS 'sequential scans on all nodes';
COMMENT ON COLUMN mgrepl.stat_tables.seq_tup_read IS 'live rows that they fetched';
COMMENT ON COLUMN mgrepl.stat_tables.idx_scan IS 'index scans on all nodes';
COMMENT ON COLUMN mgrepl.stat_tables.idx_tup_fetch IS 'live rows that they fetched';
COMMENT ON COLUMN mgrepl.stat_tables.n_tup_ins IS 'inserted rows; the highest count of any node';
COMMENT ON COLUMN mgrepl.stat_tables.n_tup_upd IS 'updated rows; the highest count of any node';
COMMENT ON COLUMN mgrepl.stat_tables.n_tup_del IS 'deleted rows; the highest count of any node';
COMMENT ON COLUMN mgrepl.stat_tables.n_live_tup IS 'live rows; the highest estimate of any node';
COMMENT ON COLUMN mgrepl.stat_tables.n_dead_tup IS 'dead rows; the highest estimate of any node';
COMMENT ON COLUMN mgrepl.stat_tables.last_vacuum IS
'all nodes have vacuumed it since this time, manually or not; null if one never has';
COMMENT ON COLUMN mgrepl.stat_tables.last_analyze IS
'all nodes have analyzed it since this time, manually or not; null if one never has';
COMMENT ON COLUMN mgrepl.stat_tables.counted_since IS 'all nodes have counted since this time';
COMMENT ON COLUMN mgrepl.stat_tables.node_counted_since IS 'since when each node has counted';

-- A view cannot name pg_stat_statements, which may be installed later and in any schema.  A node
-- without statements returns one row of nulls, so that the start of its counting is reported.
CREATE FUNCTION mgrepl.statement_list(
    OUT usename name, OUT datname name, OUT toplevel boolean, OUT queryid bigint, OUT query text,
    OUT calls bigint, OUT total_plan_time double precision, OUT total_exec_time double precision,
    OUT max_exec_time double precision, OUT rows bigint, OUT shared_blks_hit bigint,
    OUT shared_blks_read bigint, OUT temp_blks_written bigint, OUT wal_bytes numeric)
RETURNS SETOF record
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    statements regclass := (SELECT c.oid FROM pg_extension e
        JOIN pg_depend d ON d.refclassid = e.tableoid AND d.refobjid = e.oid AND d.deptype = 'e'
        JOIN pg_class c ON d.classid = c.tableoid AND d.objid = c.oid
        WHERE e.extname = 'pg_stat_statements' AND c.relname = 'pg_stat_statements');
BEGIN
    IF statements IS NULL THEN
        RAISE undefined_table USING
            MESSAGE = 'extension "pg_stat_statements" is not installed in this database',
            HINT = 'Preload its library on all nodes, and run CREATE EXTENSION pg_stat_statements.';
    END IF;
    RETURN QUERY EXECUTE format('SELECT r.rolname, d.datname, s.toplevel, s.queryid, s.query,
            s.calls, s.total_plan_time, s.total_exec_time, s.max_exec_time, s.rows,
            s.shared_blks_hit, s.shared_blks_read, s.temp_blks_written, s.wal_bytes
        FROM (SELECT) one LEFT JOIN %s s ON true
            LEFT JOIN pg_roles r ON r.oid = s.userid LEFT JOIN pg_database d ON d.oid = s.dbid',
        statements);
END
$$;
COMMENT ON FUNCTION mgrepl.statement_list() IS 'internal: rows of the view mgrepl.node_statements';

CREATE VIEW mgrepl.node_statements AS SELECT * FROM mgrepl.statement_list();
COMMENT ON VIEW mgrepl.node_statements IS 'internal: this node''s part of mgrepl.stat_statements';

-- A query identifier depends on OIDs, so two nodes can use the same one for different statements.
-- Entries are therefore matched by their text.  Each node keeps the first text that it has seen, so
-- comments and spacing must not count.
CREATE VIEW mgrepl.stat_statements AS
    WITH entry AS MATERIALIZED (
        SELECT n.node, n.counted_since, (n.stat).*,
            pg_catalog.btrim(pg_catalog.regexp_replace(pg_catalog.regexp_replace((n.stat).query,
                E'(''[^'']*''|"[^"]*")|/[*](?:[^*]|[*]+[^*/])*[*]+/|--[^\n]*', E'\\1 ', 'g'),
                '[[:space:]]+', ' ', 'g')) AS bare_text
        FROM mgrepl.on_all_nodes(NULL::mgrepl.node_statements) n
    ), counted AS (
        SELECT pg_catalog.max(e.counted_since) AS latest,
            pg_catalog.jsonb_object_agg(e.node, e.counted_since) AS by_node
        FROM (SELECT DISTINCT node, counted_since FROM entry) e
    )
    SELECT e.usename, e.datname, e.toplevel, pg_catalog.min(e.queryid) AS queryid,
        pg_catalog.min(e.query) AS query,
        pg_catalog.sum(e.calls)::bigint AS calls,
        pg_catalog.sum(e.total_plan_time) AS total_plan_time,
        pg_catalog.sum(e.total_exec_time) AS total_exec_time,
        pg_catalog.sum(e.total_exec_time) / nullif(pg_catalog.sum(e.calls), 0)::double precision
            AS mean_exec_time,
        pg_catalog.max(e.max_exec_time) AS max_exec_time,
        pg_catalog.sum(e.rows)::bigint AS rows,
        pg_catalog.sum(e.shared_blks_hit)::bigint AS shared_blks_hit,
        pg_catalog.sum(e.shared_blks_read)::bigint AS shared_blks_read,
        pg_catalog.sum(e.temp_blks_written)::bigint AS temp_blks_written,
        pg_catalog.sum(e.wal_bytes) AS wal_bytes,
        pg_catalog.array_agg(DISTINCT e.node ORDER BY e.node) AS nodes,
        (SELECT latest FROM counted) AS counted_since,
        (SELECT by_node FROM counted) AS node_counted_since
    FROM entry e WHERE e.calls IS NOT NULL
    GROUP BY e.usename, e.datname, e.toplevel, e.bare_text;
COMMENT ON VIEW mgrepl.stat_statements IS 'pg_stat_statements, added up over all nodes';
COMMENT ON COLUMN mgrepl.stat_statements.usename IS 'role that ran the statement';
COMMENT ON COLUMN mgrepl.stat_statements.datname IS 'database';
COMMENT ON COLUMN mgrepl.stat_statements.toplevel IS 'false if it ran within another statement';
COMMENT ON COLUMN mgrepl.stat_statements.queryid IS 'its identifier on at least one node';
COMMENT ON COLUMN mgrepl.stat_statements.query IS 'its text on at least one node';
COMMENT ON COLUMN mgrepl.stat_statements.calls IS 'executions';
COMMENT ON COLUMN mgrepl.stat_statements.total_plan_time IS 'time of all planning, in ms';
COMMENT ON COLUMN mgrepl.stat_statements.total_exec_time IS 'time of all executions, in ms';
COMMENT ON COLUMN mgrepl.stat_statements.mean_exec_time IS 'mean time of an execution, in ms';
COMMENT ON COLUMN mgrepl.stat_statements.max_exec_time IS 'longest execution, in ms';
COMMENT ON COLUMN mgrepl.stat_statements.rows IS 'returned or affected rows';
COMMENT ON COLUMN mgrepl.stat_statements.shared_blks_hit IS 'blocks found in shared buffers';
COMMENT ON COLUMN mgrepl.stat_statements.shared_blks_read IS 'blocks read into shared buffers';
COMMENT ON COLUMN mgrepl.stat_statements.temp_blks_written IS 'blocks written to temporary files';
COMMENT ON COLUMN mgrepl.stat_statements.wal_bytes IS 'WAL written where the statement ran';
COMMENT ON COLUMN mgrepl.stat_statements.nodes IS 'nodes that have run it';
COMMENT ON COLUMN mgrepl.stat_statements.counted_since IS 'all nodes have counted since this time';
COMMENT ON COLUMN mgrepl.stat_statements.node_counted_since IS 'since when each node has counted';

CREATE VIEW mgrepl.node_progress WITH (security_invoker) AS
    SELECT p.pid, p.datname, p.command,
        CASE WHEN p.datname = pg_catalog.current_database()
            THEN nullif(p.relid, 0)::pg_catalog.regclass::text END AS relation,
        p.phase, p.done, p.total, p.unit, a.query_start, a.backend_type, a.query
    FROM (
        SELECT pid, datname, 'VACUUM', relid, phase, heap_blks_scanned, heap_blks_total, 'blocks'
        FROM pg_catalog.pg_stat_progress_vacuum
        UNION ALL
        SELECT pid, datname, 'ANALYZE', relid, phase, sample_blks_scanned, sample_blks_total,
            'blocks'
        FROM pg_catalog.pg_stat_progress_analyze
        UNION ALL
        SELECT pid, datname, command, relid, phase, heap_blks_scanned, heap_blks_total, 'blocks'
        FROM pg_catalog.pg_stat_progress_cluster
        UNION ALL
        SELECT pid, datname, command, relid, phase,
            CASE WHEN tuples_total > 0 THEN tuples_done ELSE blocks_done END,
            CASE WHEN tuples_total > 0 THEN tuples_total ELSE blocks_total END,
            CASE WHEN tuples_total > 0 THEN 'rows' ELSE 'blocks' END
        FROM pg_catalog.pg_stat_progress_create_index
        UNION ALL
        SELECT pid, datname, command, relid, NULL, bytes_processed, nullif(bytes_total, 0), 'bytes'
        FROM pg_catalog.pg_stat_progress_copy
        UNION ALL
        SELECT pid, NULL, 'BASE_BACKUP', NULL, phase, backup_streamed, backup_total, 'bytes'
        FROM pg_catalog.pg_stat_progress_basebackup
    ) p (pid, datname, command, relid, phase, done, total, unit)
    LEFT JOIN pg_catalog.pg_stat_activity a ON a.pid = p.pid;
COMMENT ON VIEW mgrepl.node_progress IS 'internal: this node''s part of mgrepl.stat_progress';

CREATE VIEW mgrepl.stat_progress AS
    SELECT n.node, (n.stat).* FROM mgrepl.on_all_nodes(NULL::mgrepl.node_progress) n;
COMMENT ON VIEW mgrepl.stat_progress IS 'the progress of long commands on all nodes';
COMMENT ON COLUMN mgrepl.stat_progress.node IS 'node of the process';
COMMENT ON COLUMN mgrepl.stat_progress.pid IS 'process ID on that node';
COMMENT ON COLUMN mgrepl.stat_progress.datname IS 'database';
COMMENT ON COLUMN mgrepl.stat_progress.command IS 'kind of command';
COMMENT ON COLUMN mgrepl.stat_progress.relation IS 'table; null in another database';
COMMENT ON COLUMN mgrepl.stat_progress.phase IS 'as in PostgreSQL''s progress view';
COMMENT ON COLUMN mgrepl.stat_progress.done IS 'work done in the current or last scan';
COMMENT ON COLUMN mgrepl.stat_progress.total IS 'all work of that scan, if known';
COMMENT ON COLUMN mgrepl.stat_progress.unit IS 'blocks, rows or bytes';
COMMENT ON COLUMN mgrepl.stat_progress.query_start IS 'start of the query';
COMMENT ON COLUMN mgrepl.stat_progress.backend_type IS 'type of the process';
COMMENT ON COLUMN mgrepl.stat_progress.query IS 'text of the query';

CREATE VIEW mgrepl.node_snapshots WITH (security_invoker) AS
    SELECT * FROM (
        SELECT 'session', pid, NULL::text, datname, usename,
            greatest(pg_catalog.age(backend_xmin), pg_catalog.age(backend_xid)),
            xact_start, state, query
        FROM pg_catalog.pg_stat_activity WHERE pid <> pg_catalog.pg_backend_pid()
        UNION ALL
        SELECT 'prepared transaction', NULL, gid, database, owner, pg_catalog.age(transaction),
            prepared, NULL, NULL
        FROM pg_catalog.pg_prepared_xacts
        UNION ALL
        SELECT 'replication slot', active_pid, slot_name::text COLLATE "default", database, NULL,
            greatest(pg_catalog.age(xmin), pg_catalog.age(catalog_xmin)), NULL, NULL, NULL
        FROM pg_catalog.pg_replication_slots
    ) h (holder, pid, name, datname, usename, xid_age, since, state, query)
    WHERE h.xid_age IS NOT NULL;
COMMENT ON VIEW mgrepl.node_snapshots IS 'internal: this node''s part of mgrepl.stat_snapshots';

CREATE VIEW mgrepl.stat_snapshots AS
    SELECT n.node, (n.stat).* FROM mgrepl.on_all_nodes(NULL::mgrepl.node_snapshots) n
    ORDER BY (n.stat).xid_age DESC;
COMMENT ON VIEW mgrepl.stat_snapshots IS
'what keeps VACUUM from removing rows on any node, the oldest first';
COMMENT ON COLUMN mgrepl.stat_snapshots.node IS 'node whose rows are kept';
COMMENT ON COLUMN mgrepl.stat_snapshots.holder IS
'session, prepared transaction or replication slot';
COMMENT ON COLUMN mgrepl.stat_snapshots.pid IS 'process ID on that node';
COMMENT ON COLUMN mgrepl.stat_snapshots.name IS 'name of the prepared transaction or slot';
COMMENT ON COLUMN mgrepl.stat_snapshots.datname IS 'database';
COMMENT ON COLUMN mgrepl.stat_snapshots.usename IS 'role';
COMMENT ON COLUMN mgrepl.stat_snapshots.xid_age IS 'age in transactions of that node';
COMMENT ON COLUMN mgrepl.stat_snapshots.since IS 'start of the transaction, or its PREPARE';
COMMENT ON COLUMN mgrepl.stat_snapshots.state IS 'as in pg_stat_activity';
COMMENT ON COLUMN mgrepl.stat_snapshots.query IS 'current or last query';

GRANT SELECT ON mgrepl.stat_indexes, mgrepl.stat_tables, mgrepl.stat_statements,
    mgrepl.stat_progress, mgrepl.stat_snapshots, mgrepl.node_indexes, mgrepl.node_statements,
    mgrepl.node_progress, mgrepl.node_snapshots TO PUBLIC;

-- The public views describe the columns of the internal ones.
DO $$
DECLARE
    statement text;
BEGIN
    FOR statement IN
        SELECT pg_catalog.format('COMMENT ON COLUMN mgrepl.node_%s.%I IS %L', v.name, a.attname,
            'as in mgrepl.stat_' || v.name)
        FROM pg_catalog.unnest(ARRAY['indexes', 'statements', 'progress', 'snapshots']) v (name)
        JOIN pg_catalog.pg_attribute a
            ON a.attrelid = ('mgrepl.node_' || v.name)::pg_catalog.regclass AND a.attnum > 0
        ORDER BY v.name, a.attnum
    LOOP
        EXECUTE statement;
    END LOOP;
END
$$;
