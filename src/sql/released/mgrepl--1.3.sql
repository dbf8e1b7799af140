/* src/sql/mgrepl.sql - what CREATE EXTENSION mgrepl makes, with the other parts here; see docs/admin/upgrade.md */

-- complain if script is sourced in psql, rather than via CREATE EXTENSION
\echo Use "CREATE EXTENSION mgrepl" to load this file. \quit

-- A member of the extension, so that pg_dump leaves it out; that is why the control file names another one.
CREATE SCHEMA mgrepl;
COMMENT ON SCHEMA mgrepl IS 'synchronous multi-master replication';

-- Capture -------------------------------------------------------------------

CREATE FUNCTION mgrepl.capture_row() RETURNS trigger
LANGUAGE C
AS 'MODULE_PATHNAME', 'mgrepl_capture_row';
REVOKE ALL ON FUNCTION mgrepl.capture_row() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.capture_row() IS
'internal: puts a changed row into the transaction''s writeset';

CREATE FUNCTION mgrepl.install_capture() RETURNS integer
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_install_capture';
REVOKE ALL ON FUNCTION mgrepl.install_capture() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.install_capture() IS
'creates the capture trigger on every table of this database that lacks it; returns the number of tables';

-- Commands ------------------------------------------------------------------

CREATE FUNCTION mgrepl.bootstrap(force boolean DEFAULT false) RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_bootstrap';
REVOKE ALL ON FUNCTION mgrepl.bootstrap(boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.bootstrap(boolean) IS
'makes this node the first member of a primary component; with force, abandons the previous members and any data that only they hold; returns the position';

CREATE FUNCTION mgrepl.join(address text DEFAULT NULL) RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_join';
REVOKE ALL ON FUNCTION mgrepl.join(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.join(text) IS
'joins the cluster through these members (default: mgrepl.cluster_address), or with a token of mgrepl.invite(); returns the position';

CREATE FUNCTION mgrepl.leave() RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_leave';
REVOKE ALL ON FUNCTION mgrepl.leave() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.leave() IS
'leaves the cluster gracefully, so that this node no longer counts toward the quorum';

CREATE FUNCTION mgrepl.rebuild(address text DEFAULT NULL) RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_rebuild';
REVOKE ALL ON FUNCTION mgrepl.rebuild(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.rebuild(text) IS
'replaces this node''s data by a state transfer, given a member address (default: a known member) or a token; the server restarts automatically';

CREATE FUNCTION mgrepl.gcache_freeze(seqno bigint DEFAULT NULL) RETURNS bigint
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_gcache_freeze';
REVOKE ALL ON FUNCTION mgrepl.gcache_freeze(bigint) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.gcache_freeze(bigint) IS
'retains the writeset log from this seqno on (default: what the current members may need), up to its hard limit and across restarts; returns the seqno';

CREATE FUNCTION mgrepl.gcache_unfreeze() RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_gcache_unfreeze';
REVOKE ALL ON FUNCTION mgrepl.gcache_unfreeze() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.gcache_unfreeze() IS
'ends mgrepl.gcache_freeze()';

-- State ---------------------------------------------------------------------

CREATE FUNCTION mgrepl.gtid() RETURNS text
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'mgrepl_gtid';
COMMENT ON FUNCTION mgrepl.gtid() IS
'GTID (cluster uuid:seqno) up to which everything is committed here; NULL outside a cluster';

CREATE FUNCTION mgrepl.wait_for_seqno(seqno bigint, timeout_ms integer DEFAULT 10000) RETURNS boolean
LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_wait_for_seqno';
COMMENT ON FUNCTION mgrepl.wait_for_seqno(bigint, integer) IS
'waits until everything up to this seqno is committed on this node, checking every 5 ms; returns false on timeout';

CREATE FUNCTION mgrepl.status_rows(OUT name text, OUT value text, OUT description text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_status_rows';
COMMENT ON FUNCTION mgrepl.status_rows() IS
'internal: rows of the view mgrepl.status';

CREATE VIEW mgrepl.status AS
    SELECT s.name, s.value, s.description FROM mgrepl.status_rows() AS s;
COMMENT ON VIEW mgrepl.status IS
'state and counters of this node, one row each';
COMMENT ON COLUMN mgrepl.status.name IS 'name of the status item';
COMMENT ON COLUMN mgrepl.status.value IS 'current value';
COMMENT ON COLUMN mgrepl.status.description IS 'description of the item';

CREATE FUNCTION mgrepl.peer_rows(
    OUT id bigint, OUT name text, OUT address text, OUT sql_address text, OUT role text,
    OUT weight integer, OUT segment integer, OUT life bigint,
    OUT is_leader boolean, OUT is_self boolean, OUT synced boolean, OUT desynced boolean,
    OUT held bigint, OUT flushed bigint, OUT committed bigint, OUT silent_ms bigint, OUT lag_bytes bigint, OUT lag_ms bigint,
    OUT held_back_ms bigint)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_member_rows';
COMMENT ON FUNCTION mgrepl.peer_rows() IS
'internal: rows of the views mgrepl.members and mgrepl.stat_members';

CREATE VIEW mgrepl.members AS
    SELECT m.id, m.name, m.address, m.sql_address, m.role, m.weight, m.segment, m.life,
           m.is_leader, m.is_self, m.synced, m.desynced, m.held, m.flushed, m.committed, m.silent_ms
    FROM mgrepl.peer_rows() AS m;
COMMENT ON VIEW mgrepl.members IS
'members of the current view, as this node sees them';
COMMENT ON COLUMN mgrepl.members.id IS 'member ID; never reused';
COMMENT ON COLUMN mgrepl.members.name IS 'mgrepl.node_name of the member';
COMMENT ON COLUMN mgrepl.members.address IS 'address that other members connect to';
COMMENT ON COLUMN mgrepl.members.sql_address IS 'address of its PostgreSQL server (mgrepl.sql_address of the member)';
COMMENT ON COLUMN mgrepl.members.role IS 'data, or arbitrator (votes but holds no data)';
COMMENT ON COLUMN mgrepl.members.weight IS 'its weight in the quorum (mgrepl.weight of the member)';
COMMENT ON COLUMN mgrepl.members.segment IS 'its network segment (mgrepl.segment of the member)';
COMMENT ON COLUMN mgrepl.members.life IS 'restart generation: the number of times it has started as this member';
COMMENT ON COLUMN mgrepl.members.is_leader IS 'true if it orders the writesets';
COMMENT ON COLUMN mgrepl.members.is_self IS 'true for this node';
COMMENT ON COLUMN mgrepl.members.synced IS 'true if it has caught up and counts toward the quorum';
COMMENT ON COLUMN mgrepl.members.desynced IS 'true if flow control does not wait for it, because it is a donor or was desynced by an operator';
COMMENT ON COLUMN mgrepl.members.held IS 'last seqno written to its log';
COMMENT ON COLUMN mgrepl.members.flushed IS 'last seqno flushed to its log';
COMMENT ON COLUMN mgrepl.members.committed IS 'seqno up to which it has committed';
COMMENT ON COLUMN mgrepl.members.silent_ms IS 'milliseconds since its last message';

CREATE VIEW mgrepl.stat_members AS
    SELECT m.id, m.name, m.role,
           CASE WHEN m.role = 'arbitrator' THEN 'ARBITRATOR' WHEN NOT m.synced THEN 'JOINED'
                WHEN m.desynced THEN 'DONOR' ELSE 'SYNCED' END AS state,
           m.is_leader, m.is_self, m.address, m.sql_address, m.weight, m.segment,
           m.held, m.flushed, m.committed,
           CASE WHEN m.role = 'data' THEN greatest(max(m.held) OVER () - m.committed, 0) END AS behind,
           m.silent_ms,
           CASE WHEN m.role = 'data' THEN m.lag_bytes END AS behind_bytes,
           CASE WHEN m.role = 'data' THEN m.lag_ms / 1000.0::double precision END AS behind_seconds,
           m.held_back_ms / 1000.0::double precision AS waited_for_seconds
    FROM mgrepl.peer_rows() AS m;
COMMENT ON VIEW mgrepl.stat_members IS
'members of the current view and their replication lag, as this node sees them';
COMMENT ON COLUMN mgrepl.stat_members.state IS 'node_state of the member, as far as the other members know it';
COMMENT ON COLUMN mgrepl.stat_members.behind IS 'writesets that some member has and this one has not committed; null for an arbitrator';
COMMENT ON COLUMN mgrepl.stat_members.behind_bytes IS 'bytes of the writesets that this node has and that one has not committed, of the last 65,536: what mgrepl.fc_limit_size limits';
COMMENT ON COLUMN mgrepl.stat_members.behind_seconds IS 'seconds since the first of them was ordered: what mgrepl.fc_limit_age limits';
COMMENT ON COLUMN mgrepl.stat_members.waited_for_seconds IS 'total time that commits on all nodes have waited for this member because of its lag; known to the node that was the leader';

-- The rows of mgrepl.status under the same names, with types, each view one row.
CREATE VIEW mgrepl.stat_node AS
    SELECT s.node_name, s.node_state, s.node_state_reason, s."primary" AS is_primary, s.desynced,
           s.cluster_name, s.cluster_uuid, s.cluster_size, s.leader, s.view_id, s.epoch,
           s.delivered, s.committed_seqno, s.delivered - s.committed_seqno AS queue, s.next_commit,
           s.log_first, s.log_last, s.log_bytes, s.flushed_everywhere, s.applied_everywhere,
           s.protocol_version, s.version, pg_catalog.pg_postmaster_start_time() AS started_at
    FROM (SELECT pg_catalog.jsonb_object_agg(r.name, r.value) FROM mgrepl.status_rows() AS r) AS j (rows),
         pg_catalog.jsonb_to_record(j.rows) AS s (
            node_name text, node_state text, node_state_reason text, "primary" boolean, desynced text,
            cluster_name text, cluster_uuid uuid, cluster_size integer, leader text, view_id bigint, epoch bigint,
            delivered bigint, committed_seqno bigint, next_commit text,
            log_first bigint, log_last bigint, log_bytes bigint, flushed_everywhere bigint, applied_everywhere bigint,
            protocol_version integer, version text);
COMMENT ON VIEW mgrepl.stat_node IS 'state of this node, one row';
COMMENT ON COLUMN mgrepl.stat_node.is_primary IS 'true if this node is in the primary component';
COMMENT ON COLUMN mgrepl.stat_node.queue IS 'writesets that are ordered and not committed here yet';
COMMENT ON COLUMN mgrepl.stat_node.started_at IS 'start time of the server';

CREATE VIEW mgrepl.stat_commit AS
    SELECT s.local_commits, s.local_cert_failures, s.local_bf_aborts, s.local_replays, s.replicated_bytes,
           (s.time_submit_us + s.time_order_us + s.time_turn_us + s.time_commit_us) / nullif(s.local_commits, 0) / 1000.0::double precision AS mean_ms,
           s.time_submit_us, s.time_order_us, s.time_turn_us, s.time_commit_us,
           s.since,
           s.time_held_back_us / 1000000.0::double precision / nullif(extract(epoch FROM clock_timestamp() - s.since), 0)::double precision AS held_back
    FROM (SELECT pg_catalog.jsonb_object_agg(r.name, r.value) FROM mgrepl.status_rows() AS r) AS j (rows),
         pg_catalog.jsonb_to_record(j.rows) AS s (
            local_commits bigint, local_cert_failures bigint, local_bf_aborts bigint, local_replays bigint, replicated_bytes bigint,
            time_submit_us bigint, time_order_us bigint, time_turn_us bigint, time_commit_us bigint, time_held_back_us bigint, since timestamptz);
COMMENT ON VIEW mgrepl.stat_commit IS 'transactions of this node''s clients, one row';
COMMENT ON COLUMN mgrepl.stat_commit.mean_ms IS 'milliseconds from submission to the local commit, on average';
COMMENT ON COLUMN mgrepl.stat_commit.held_back IS 'fraction of time, from 0 to 1, in which commits on all nodes have waited for a lagging member; known to the node that was the leader';

CREATE VIEW mgrepl.stat_apply AS
    SELECT s.delivered - s.committed_seqno AS queue,
           s.applied, s.applied_ahead, s.apply_groups, s.apply_retries, s.apply_waits, s.apply_hindered, s.resolver_calls,
           s.received_bytes, s.definitions_differ, s.notifications_lost, s.set_aside, s.set_aside_last,
           s.since
    FROM (SELECT pg_catalog.jsonb_object_agg(r.name, r.value) FROM mgrepl.status_rows() AS r) AS j (rows),
         pg_catalog.jsonb_to_record(j.rows) AS s (
            delivered bigint, committed_seqno bigint,
            applied bigint, applied_ahead bigint, apply_groups bigint, apply_retries bigint, apply_waits bigint, apply_hindered bigint, resolver_calls bigint,
            received_bytes bigint, definitions_differ bigint, notifications_lost bigint, set_aside bigint, set_aside_last bigint, since timestamptz);
COMMENT ON VIEW mgrepl.stat_apply IS 'writesets of other nodes applied on this node, one row';
COMMENT ON COLUMN mgrepl.stat_apply.queue IS 'writesets that are ordered and not committed here yet';

CREATE FUNCTION mgrepl.stat_reset() RETURNS void
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'mgrepl_stat_reset';
REVOKE ALL ON FUNCTION mgrepl.stat_reset() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.stat_reset() IS
'resets the counters in this node''s views; the counters of /metrics are not reset';

-- What has a name of mgrepl.status or mgrepl.members means the same.
DO $$
DECLARE
    comment text;
BEGIN
    FOR comment IN
        SELECT pg_catalog.format('COMMENT ON COLUMN %s.%I IS %L', a.attrelid::regclass, a.attname,
                                 coalesce(s.description, pg_catalog.col_description(m.attrelid, m.attnum)))
        FROM pg_catalog.pg_attribute a LEFT JOIN mgrepl.status_rows() s ON s.name = a.attname
            LEFT JOIN pg_catalog.pg_attribute m ON m.attrelid = 'mgrepl.members'::regclass AND m.attname = a.attname
        WHERE a.attrelid IN ('mgrepl.stat_node'::regclass, 'mgrepl.stat_members'::regclass, 'mgrepl.stat_commit'::regclass, 'mgrepl.stat_apply'::regclass)
            AND coalesce(s.description, pg_catalog.col_description(m.attrelid, m.attnum)) IS NOT NULL
    LOOP
        EXECUTE comment;
    END LOOP;
END
$$;

CREATE FUNCTION mgrepl.activity_list(
    OUT pid integer, OUT kind text, OUT stage text, OUT seqno bigint, OUT since timestamptz, OUT waits_for text, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_activity_rows';
COMMENT ON FUNCTION mgrepl.activity_list() IS
'internal: rows of the view mgrepl.activity';

CREATE VIEW mgrepl.activity AS
    SELECT a.pid, a.kind, a.stage, a.seqno, a.since, a.waits_for, a.database FROM mgrepl.activity_list() AS a;
COMMENT ON VIEW mgrepl.activity IS
'processes of this node that are committing, applying or waiting to write, and what they wait for; see also pg_stat_activity';
COMMENT ON COLUMN mgrepl.activity.pid IS 'process ID, as in pg_stat_activity';
COMMENT ON COLUMN mgrepl.activity.kind IS 'session or applier';
COMMENT ON COLUMN mgrepl.activity.stage IS 'current stage';
COMMENT ON COLUMN mgrepl.activity.seqno IS 'seqno of its writeset; null if it is not ordered yet';
COMMENT ON COLUMN mgrepl.activity.since IS 'start time of this stage; null if unknown';
COMMENT ON COLUMN mgrepl.activity.waits_for IS 'what the process waits for; null if it is not waiting';
COMMENT ON COLUMN mgrepl.activity.database IS 'database that the process is connected to';

-- Giving data to a joiner, and backups ---------------------------------------

-- No REVOKE: it checks for superuser or REPLICATION itself.
CREATE FUNCTION mgrepl.donate(joiner text,
    OUT gtid text, OUT server_version_num integer, OUT catalog_version integer,
    OUT block_size integer, OUT wal_segment_size bigint, OUT data_checksums boolean,
    OUT "collate" text, OUT ctype text, OUT locale_provider text, OUT collation_version text,
    OUT data_bytes bigint, OUT tablespaces jsonb, OUT extension_version text)
RETURNS record
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_donate';
COMMENT ON FUNCTION mgrepl.donate(text) IS
'makes this node the DONOR of a joiner and retains its writeset log until the session ends; returns the properties that the joiner must match, and sizes (data_bytes excludes tablespaces, which are listed separately)';

-- No REVOKE: it can be called in a session that donates only.
CREATE FUNCTION mgrepl.export_snapshot(OUT snapshot text, OUT gtid text, OUT epoch bigint)
RETURNS record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_export_snapshot';
COMMENT ON FUNCTION mgrepl.export_snapshot() IS
'for pg_dump --snapshot: exports a snapshot of exactly that GTID, until the end of the transaction; in a session that has called mgrepl.donate()';

CREATE FUNCTION mgrepl.adopt_position(gtid text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_adopt_position';
REVOKE ALL ON FUNCTION mgrepl.adopt_position(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.adopt_position(text) IS
'internal: sets the cluster position in the transaction that loads a dump';

CREATE FUNCTION mgrepl.desync(enabled boolean) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_desync';
REVOKE ALL ON FUNCTION mgrepl.desync(boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.desync(boolean) IS
'true exempts this node from flow control, for a backup or maintenance, until it is set to false or the server restarts';

CREATE FUNCTION mgrepl.donation_rows(
    OUT joiner text, OUT pid integer, OUT started_at timestamptz, OUT data_bytes bigint,
    OUT log_kept_from bigint, OUT log_kept_until timestamptz)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_donation_rows';
COMMENT ON FUNCTION mgrepl.donation_rows() IS
'joiners that this node is donating to (pid identifies the session), or for which it still retains its writeset log (pid is null)';

CREATE FUNCTION mgrepl.joining_rows(
    OUT peer text, OUT method text, OUT phase text, OUT bytes_done bigint, OUT bytes_total bigint,
    OUT started_at timestamptz, OUT seconds double precision, OUT error text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_joining_rows';
COMMENT ON FUNCTION mgrepl.joining_rows() IS
'internal: the current or last state transfer to this node; seconds is the time spent copying';

-- What a donor's walsender does is told to those who may see it in pg_stat_activity.
CREATE VIEW mgrepl.transfer_progress AS
    SELECT t.role, t.peer, t.method, t.phase, t.bytes_done, t.bytes_total,
           least(round(100.0 * t.bytes_done / nullif(t.bytes_total, 0), 1), 100.0) AS percent,
           (t.bytes_done / nullif(t.seconds, 0))::bigint AS bytes_per_second,
           CASE WHEN t.bytes_done > 0 AND t.seconds IS NOT NULL
                THEN (t.seconds * greatest(t.bytes_total - t.bytes_done, 0) / t.bytes_done)::bigint END AS seconds_left,
           t.started_at, t.error
    FROM (
        SELECT 'donor', d.joiner, b.method, coalesce(b.phase, 'session of the joiner is open'),
               b.backup_streamed, coalesce(b.backup_total, d.data_bytes),
               d.started_at, b.seconds, NULL::text
        FROM mgrepl.donation_rows() AS d
        LEFT JOIN LATERAL (
            SELECT 'basebackup' AS method, p.phase, p.backup_streamed, p.backup_total,
                   extract(epoch FROM clock_timestamp() - a.backend_start)::double precision AS seconds
            FROM pg_stat_progress_basebackup AS p JOIN pg_stat_activity AS a USING (pid)
            WHERE a.application_name = left('mgrepl sst ' || d.joiner, 63)
            ORDER BY a.backend_start DESC LIMIT 1) AS b ON true
        WHERE d.pid IS NOT NULL
        UNION ALL
        SELECT 'joiner', j.peer, j.method, j.phase, j.bytes_done, j.bytes_total, j.started_at, j.seconds, j.error
        FROM mgrepl.joining_rows() AS j
    ) AS t (role, peer, method, phase, bytes_done, bytes_total, started_at, seconds, error);
COMMENT ON VIEW mgrepl.transfer_progress IS
'state transfers from or to this node';
COMMENT ON COLUMN mgrepl.transfer_progress.role IS 'role of this node: donor or joiner';
COMMENT ON COLUMN mgrepl.transfer_progress.peer IS 'name of the other node';
COMMENT ON COLUMN mgrepl.transfer_progress.method IS 'transfer method (mgrepl.sst_method of the joiner); null if unknown on this node';
COMMENT ON COLUMN mgrepl.transfer_progress.phase IS 'current phase';
COMMENT ON COLUMN mgrepl.transfer_progress.bytes_done IS 'bytes copied so far; null if unknown on this node';
COMMENT ON COLUMN mgrepl.transfer_progress.bytes_total IS 'estimated total number of bytes';
COMMENT ON COLUMN mgrepl.transfer_progress.percent IS 'percentage completed';
COMMENT ON COLUMN mgrepl.transfer_progress.bytes_per_second IS 'mean rate since the copying began';
COMMENT ON COLUMN mgrepl.transfer_progress.seconds_left IS 'time left at that rate';
COMMENT ON COLUMN mgrepl.transfer_progress.started_at IS 'when the transfer began';
COMMENT ON COLUMN mgrepl.transfer_progress.error IS 'reason why the last attempt failed; null if it did not fail';

CREATE FUNCTION mgrepl.backup_label() RETURNS text
LANGUAGE C VOLATILE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'mgrepl_backup_label';
COMMENT ON FUNCTION mgrepl.backup_label() IS
'label for a backup that starts now: GTID, node, cluster, state and time, one per line; NULL outside a cluster';

CREATE FUNCTION mgrepl.mark(name text) RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_mark';
REVOKE ALL ON FUNCTION mgrepl.mark(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.mark(text) IS
'writes a named restore point into the WAL of every node at the same seqno; returns the GTID at which a recovery with recovery_target_name ends';

-- Comparing nodes -----------------------------------------------------------

-- Whoever reads a table has PostgreSQL look at its indexes, and so at the bodies of SQL functions
-- in them, which may name others without a schema: ll_to_earth() of earthdistance does, and so do
-- the usual wrappers of unaccent().  They find them in their own schema, in public and in those of
-- extensions.  The path is the same on all nodes, since names in values are written as it allows.
-- What runs under it is made before, and says which functions and operators it means.
CREATE FUNCTION mgrepl.path_of(relation regclass) RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
AS $$
    WITH own AS (
        SELECT DISTINCT p.pronamespace AS schema
        FROM pg_index i
        JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = i.indexrelid AND d.refclassid = 'pg_proc'::regclass
        JOIN pg_proc p ON p.oid = d.refobjid
        WHERE i.indrelid = relation)
    SELECT concat_ws(', ', 'pg_catalog', string_agg(quote_ident(n.nspname), ', ' ORDER BY n.oid IN (SELECT schema FROM own) DESC, n.nspname <> 'public', n.nspname), 'pg_temp')
    FROM pg_namespace n
    WHERE EXISTS (SELECT FROM own) AND n.nspname <> 'pg_catalog'
      AND (n.nspname = 'public' OR n.oid IN (SELECT schema FROM own UNION ALL SELECT extnamespace FROM pg_extension WHERE extname <> 'mgrepl'))
$$;
COMMENT ON FUNCTION mgrepl.path_of(regclass) IS
'internal: the search_path under which a table with its indexes can be read';

-- Independent of the rows' order; the settings that change how a value is
-- written as text are fixed, so that two nodes agree if their rows do.  The text
-- decides and not equality: 1.0 and 1.00 differ, and so do 'a' and 'A' in citext;
-- and names instead of OIDs stand for what is not the same number everywhere
-- (regclass and its like), which the binary form would show.  Also
-- outside the primary component: that is where one wants to compare.
CREATE FUNCTION mgrepl.table_hash(relation regclass) RETURNS text
LANGUAGE plpgsql STABLE STRICT PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET datestyle = 'ISO, YMD'
SET intervalstyle = 'iso_8601'
SET timezone = 'UTC'
SET extra_float_digits = 1
SET bytea_output = 'hex'
SET lc_monetary = 'C'
SET row_security = off
SET mgrepl.dirty_reads = on
AS $$
DECLARE
    result text;
    query constant text := format(
        'SELECT pg_catalog.concat(pg_catalog.count(*), '':'', '
        'coalesce(pg_catalog.sum(pg_catalog.hashtextextended(ROW(mgrepl_t.*)::text COLLATE "C", 0)::numeric), 0)) '
        'FROM %s %s AS mgrepl_t',
        -- A table that inherits from it has a hash of its own; or none, if its rows are each node's own.
        (SELECT CASE WHEN c.relkind <> 'p' THEN 'ONLY' END FROM pg_class c WHERE c.oid = relation), relation);
BEGIN
    IF relation::text = relation::oid::text THEN
        RETURN 'dropped meanwhile';     -- it has no name any more
    END IF;
    PERFORM set_config('search_path', mgrepl.path_of(relation), true);
    EXECUTE query INTO result;
    RETURN result;
END
$$;
COMMENT ON FUNCTION mgrepl.table_hash(regclass) IS
'order-independent hash of a table''s rows, as "count:sum"; equal on nodes that hold the same rows; raises an error if row security would hide rows';

-- What an access control list says, whatever the order in which it was granted;
-- a list that is not there is the default for that kind of object.
CREATE FUNCTION mgrepl.acl_text(acl aclitem[], kind "char", owner oid) RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
AS $$
    SELECT coalesce(string_agg(item, ',' ORDER BY item COLLATE "C"), '')
    FROM (SELECT CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE pg_get_userbyid(a.grantee) END || '='
                 || a.privilege_type || CASE WHEN a.is_grantable THEN '*' ELSE '' END
                 || '/' || pg_get_userbyid(a.grantor) AS item
          FROM aclexplode(coalesce(acl, CASE WHEN kind <> 'c' THEN acldefault(kind, owner) END)) a) items
$$;
COMMENT ON FUNCTION mgrepl.acl_text(aclitem[], "char", oid) IS
'internal: an access control list in canonical order, with role names';

-- Everything that is defined in this database, and the roles and databases of its server, one
-- row each, by names and never by OIDs: nodes that hold the same definitions give
-- the same rows, so that two nodes' answers can be compared line by line.
--
-- class is one of: schema, table (partitioned, foreign, view, materialized view,
-- composite type ... say so), column, constraint, index, trigger, rule, policy,
-- sequence, function, aggregate, type, cast, operator, operator class, operator
-- family, collation, conversion, text search object, language, access method,
-- transform, foreign-data wrapper, foreign server, foreign table, user mapping,
-- publication, publication member, statistics, event trigger, extension, default
-- privileges, large object (owner and rights), security label, comment, role,
-- membership, role setting, database.
--
-- What is a node's own is left out: options of columns that PostgreSQL sets for
-- itself ("pg_..."), temporary objects, this extension's objects
-- and triggers, subscriptions, tablespaces and what lies in which, versions of
-- collations, passwords (a node may hold them with another salt), the triggers and
-- constraints that PostgreSQL makes for partitions by itself.  The places of dropped
-- columns do not count.  A user mapping's options show to those only who may see them.
-- The options of foreign data are sorted: their order means nothing, and pg_dump changes it.
--
-- Text that PostgreSQL writes from a parsed expression stands last, behind " expressions: ".
-- That text can come out otherwise when it is parsed again, or in another major version.
-- So mgrepl-sst-dump compares what stands before it.
--
-- In PL/pgSQL, because a session then keeps the plan: to make it takes longer than to run it.
CREATE FUNCTION mgrepl.definitions() RETURNS TABLE (class text, name text, definition text)
LANGUAGE plpgsql STABLE PARALLEL SAFE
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
#variable_conflict use_column
BEGIN
    RETURN QUERY
    WITH ns AS MATERIALIZED (
        SELECT n.oid, n.nspname, n.nspowner, n.nspacl FROM pg_namespace n
        WHERE n.nspname NOT IN ('information_schema', 'mgrepl') AND left(n.nspname, 3) <> 'pg_'
    ), own AS MATERIALIZED (
        SELECT d.classid, d.objid FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
        WHERE d.refclassid = 'pg_extension'::regclass AND e.extname = 'mgrepl' AND d.deptype = 'e'
    ), rel AS MATERIALIZED (
        SELECT c.*, c.oid::regclass::text AS full_name FROM pg_class c JOIN ns ON ns.oid = c.relnamespace
        WHERE c.relpersistence <> 't'
    ), ending AS MATERIALIZED (
        -- Functions that take or return a temporary type end with its session, in whichever schema they are.
        SELECT d.objid AS oid FROM pg_depend d JOIN pg_type t ON t.oid = d.refobjid JOIN pg_namespace n ON n.oid = t.typnamespace
        WHERE d.classid = 'pg_proc'::regclass AND d.refclassid = 'pg_type'::regclass AND left(n.nspname, 7) = 'pg_temp'
    ), db AS MATERIALIZED (
        -- What nodes have kept when others dropped it is their own.
        SELECT d.*, CASE WHEN d.datname <> current_database() THEN quote_ident(d.datname) END AS other
        FROM pg_database d WHERE d.datname = current_database() OR d.oid >= 16384 AND d.datname !~ '^dropped_[0-9]+_'
            AND d.datname NOT IN ('postgres', 'template1')  -- a join by dump re-creates them
    )

    SELECT 'schema', quote_ident(nspname),
        concat_ws(' ', 'owner', pg_get_userbyid(nspowner), 'rights', mgrepl.acl_text(nspacl, 'n', nspowner))
    FROM ns
    UNION ALL
    SELECT CASE WHEN c.relkind = 'S' THEN 'sequence' ELSE 'table' END, c.full_name,
        concat_ws(' ', 'kind', c.relkind, c.relpersistence, 'owner', pg_get_userbyid(c.relowner),
            'rights', mgrepl.acl_text(c.relacl, CASE WHEN c.relkind = 'S' THEN 's'::"char" ELSE 'r' END, c.relowner),
            'options', c.reloptions::text, (SELECT t.reloptions::text FROM pg_class t WHERE t.oid = c.reltoastrelid),
            'row security', c.relrowsecurity, c.relforcerowsecurity, 'identity', c.relreplident,
            'access', (SELECT a.amname FROM pg_am a WHERE a.oid = c.relam),
            'of', nullif(c.reloftype, 0)::regtype,
            'populated', c.relispopulated,
            'parents', (SELECT string_agg(i.inhparent::regclass || CASE WHEN i.inhdetachpending THEN ' detaching' ELSE '' END, ', ' ORDER BY i.inhseqno)
                        FROM pg_inherits i WHERE i.inhrelid = c.oid),
            'bound', pg_get_expr(c.relpartbound, c.oid),
            'sequence', (SELECT concat_ws(' ', s.seqtypid::regtype, s.seqstart, s.seqincrement, s.seqmin, s.seqmax, s.seqcache, s.seqcycle)
                         FROM pg_sequence s WHERE s.seqrelid = c.oid),
            (SELECT 'of column ' || d.refobjid::regclass || '.' || quote_ident(a.attname) || ' ' || d.deptype::text
             FROM pg_depend d JOIN pg_attribute a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid
             WHERE c.relkind = 'S' AND d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.objsubid = 0
               AND d.refclassid = 'pg_class'::regclass AND d.refobjsubid > 0 AND d.deptype IN ('a', 'i')),
            'expressions: ' || CASE WHEN c.relkind = 'p' THEN pg_get_partkeydef(c.oid) WHEN c.relkind IN ('v', 'm') THEN pg_get_viewdef(c.oid) END)
    FROM rel c WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f', 'c', 'S')
    UNION ALL
    SELECT 'column', c.full_name || '.' || quote_ident(a.attname),
        concat_ws(' ', row_number() OVER (PARTITION BY a.attrelid ORDER BY a.attnum), format_type(a.atttypid, a.atttypmod),
            'not null', a.attnotnull, 'default', d.oid IS NOT NULL,
            'identity', nullif(a.attidentity, ''), 'generated', nullif(a.attgenerated, ''),
            'storage', a.attstorage, 'compression', nullif(a.attcompression, ''), 'local', a.attislocal,
            'collation', nullif(a.attcollation, 0)::regcollation, 'target', coalesce(nullif(a.attstattarget, -1)::text, '-'),
            'options', (SELECT string_agg(k, ',' ORDER BY k COLLATE "C") FROM unnest(a.attoptions) k WHERE left(k, 3) <> 'pg_'),
            (SELECT array_agg(k ORDER BY k COLLATE "C")::text FROM unnest(a.attfdwoptions) k),
            'rights', CASE WHEN a.attacl IS NULL THEN '' ELSE mgrepl.acl_text(a.attacl, 'c', c.relowner) END,
            'expressions: ' || pg_get_expr(d.adbin, d.adrelid))
    FROM rel c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
        LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum
    WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f', 'c')
    UNION ALL
    SELECT 'constraint', coalesce(nullif(k.conrelid, 0)::regclass::text, k.contypid::regtype::text) || '.' || quote_ident(k.conname),
        concat_ws(' ', k.contype, 'valid', k.convalidated, 'local', k.conislocal,
            CASE WHEN k.contype IN ('c', 'x') THEN 'expressions:' END, pg_get_constraintdef(k.oid))
    FROM pg_constraint k JOIN ns ON ns.oid = k.connamespace LEFT JOIN pg_class c ON c.oid = k.conrelid
    WHERE (k.conparentid = 0 OR k.contype NOT IN ('f', 't')) AND coalesce(c.relpersistence, 'p') <> 't'
    UNION ALL
    SELECT 'index', i.indexrelid::regclass::text,
        concat_ws(' ', 'of', c.full_name, 'unique', i.indisunique, 'valid', i.indisvalid, i.indislive, 'clustered', i.indisclustered,
            'identity', i.indisreplident, 'parent', (SELECT h.inhparent::regclass FROM pg_inherits h WHERE h.inhrelid = i.indexrelid),
            'targets', (SELECT string_agg(coalesce(nullif(a.attstattarget, -1)::text, '-'), ',' ORDER BY a.attnum) FROM pg_attribute a WHERE a.attrelid = i.indexrelid),
            CASE WHEN i.indexprs IS NOT NULL OR i.indpred IS NOT NULL THEN 'expressions:' END, pg_get_indexdef(i.indexrelid))
    FROM rel c JOIN pg_index i ON i.indrelid = c.oid
    UNION ALL
    SELECT 'trigger', c.full_name || '.' || quote_ident(t.tgname),
        concat_ws(' ', 'enabled', t.tgenabled, 'of partition', t.tgparentid <> 0, CASE WHEN t.tgqual IS NOT NULL THEN 'expressions:' END, pg_get_triggerdef(t.oid))
    FROM rel c JOIN pg_trigger t ON t.tgrelid = c.oid AND NOT t.tgisinternal
    WHERE NOT EXISTS (SELECT FROM own o WHERE o.classid = 'pg_proc'::regclass AND o.objid = t.tgfoid)
    UNION ALL
    SELECT 'trigger', c.full_name || ' of ' || k.conrelid::regclass || '.' || quote_ident(k.conname) || ' ' || t.tgfoid::regproc,
        concat_ws(' ', 'enabled', t.tgenabled, t.tgtype, t.tgdeferrable, t.tginitdeferred)
    FROM rel c JOIN pg_trigger t ON t.tgrelid = c.oid AND t.tgisinternal
        JOIN pg_constraint k ON k.oid = t.tgconstraint AND k.conparentid = 0 AND k.conrelid <> 0
    UNION ALL
    SELECT 'rule', c.full_name || '.' || quote_ident(r.rulename), concat_ws(' ', 'enabled', r.ev_enabled, 'expressions:', pg_get_ruledef(r.oid))
    FROM rel c JOIN pg_rewrite r ON r.ev_class = c.oid AND r.rulename <> '_RETURN'
    UNION ALL
    SELECT 'policy', c.full_name || '.' || quote_ident(p.polname),
        concat_ws(' ', p.polcmd, p.polpermissive, 'to',
            (SELECT string_agg(CASE WHEN r = 0 THEN 'PUBLIC' ELSE pg_get_userbyid(r) END, ',' ORDER BY pg_get_userbyid(r) COLLATE "C") FROM unnest(p.polroles) r),
            'expressions: using', pg_get_expr(p.polqual, p.polrelid), 'check', pg_get_expr(p.polwithcheck, p.polrelid))
    FROM rel c JOIN pg_policy p ON p.polrelid = c.oid
    UNION ALL
    SELECT 'foreign table', c.full_name, concat_ws(' ', 'server', s.srvname, (SELECT array_agg(k ORDER BY k COLLATE "C")::text FROM unnest(f.ftoptions) k))
    FROM rel c JOIN pg_foreign_table f ON f.ftrelid = c.oid JOIN pg_foreign_server s ON s.oid = f.ftserver
    UNION ALL
    SELECT 'statistics', format('%I.%I', ns.nspname, s.stxname),
        concat_ws(' ', 'owner', pg_get_userbyid(s.stxowner), 'target', coalesce(nullif(s.stxstattarget, -1)::text, '-'),
            CASE WHEN s.stxexprs IS NOT NULL THEN 'expressions:' END, pg_get_statisticsobjdef(s.oid))
    FROM pg_statistic_ext s JOIN ns ON ns.oid = s.stxnamespace JOIN pg_class c ON c.oid = s.stxrelid
    WHERE c.relpersistence <> 't'
    UNION ALL
    SELECT 'function', p.oid::regprocedure::text,
        concat_ws(' ', 'owner', pg_get_userbyid(p.proowner), 'rights', mgrepl.acl_text(p.proacl, 'f', p.proowner),
            CASE WHEN p.prosqlbody IS NOT NULL OR p.proargdefaults IS NOT NULL THEN 'expressions:' END, pg_get_functiondef(p.oid))
    FROM pg_proc p JOIN ns ON ns.oid = p.pronamespace WHERE p.prokind <> 'a' AND p.oid NOT IN (SELECT oid FROM ending)
    UNION ALL
    SELECT 'aggregate', p.oid::regprocedure::text,
        concat_ws(' ', pg_get_function_arguments(p.oid), 'returns', pg_get_function_result(p.oid), p.provolatile, p.proparallel,
            'owner', pg_get_userbyid(p.proowner), 'rights', mgrepl.acl_text(p.proacl, 'f', p.proowner),
            'state', a.aggtranstype::regtype, a.aggmtranstype::regtype, 'sort', nullif(a.aggsortop, 0)::regoperator,
            to_jsonb(a) - '{aggfnoid,aggtranstype,aggmtranstype,aggsortop}'::text[])
    FROM pg_proc p JOIN ns ON ns.oid = p.pronamespace JOIN pg_aggregate a ON a.aggfnoid = p.oid WHERE p.oid NOT IN (SELECT oid FROM ending)
    UNION ALL
    SELECT 'type', t.oid::regtype::text,
        concat_ws(' ', t.typtype, 'owner', pg_get_userbyid(t.typowner), 'rights', mgrepl.acl_text(t.typacl, 'T', t.typowner),
            t.typlen, t.typbyval, t.typcategory, t.typispreferred, t.typisdefined, t.typdelim, t.typalign, t.typstorage,
            t.typinput, t.typoutput, t.typreceive, t.typsend, t.typmodin, t.typmodout, t.typanalyze, t.typsubscript,
            'base', CASE WHEN t.typbasetype <> 0 THEN format_type(t.typbasetype, t.typtypmod) END, 'not null', t.typnotnull,
            'default', CASE WHEN t.typdefaultbin IS NULL THEN t.typdefault ELSE 'expression' END, 'collation', nullif(t.typcollation, 0)::regcollation,
            'labels', (SELECT string_agg(quote_literal(e.enumlabel), ',' ORDER BY e.enumsortorder) FROM pg_enum e WHERE e.enumtypid = t.oid),
            'range', (SELECT concat_ws(' ', format_type(r.rngsubtype, NULL), nullif(r.rngcollation, 0)::regcollation, o.opcnamespace::regnamespace, o.opcname,
                              r.rngcanonical, r.rngsubdiff, r.rngmultitypid::regtype)
                      FROM pg_range r JOIN pg_opclass o ON o.oid = r.rngsubopc WHERE r.rngtypid = t.oid),
            'expressions: ' || pg_get_expr(t.typdefaultbin, 0))
    FROM pg_type t JOIN ns ON ns.oid = t.typnamespace LEFT JOIN pg_class c ON c.oid = t.typrelid
    WHERE (t.typrelid = 0 OR c.relkind = 'c') AND NOT EXISTS (SELECT FROM pg_type e WHERE e.typarray = t.oid)
    UNION ALL
    SELECT 'cast', format('(%s AS %s)', k.castsource::regtype, k.casttarget::regtype),
        concat_ws(' ', nullif(k.castfunc, 0)::regprocedure, k.castcontext, k.castmethod)
    FROM pg_cast k WHERE k.oid >= 16384
    UNION ALL
    SELECT 'operator', o.oid::regoperator::text,
        concat_ws(' ', 'owner', pg_get_userbyid(o.oprowner), o.oprcode, o.oprcanmerge, o.oprcanhash, o.oprresult::regtype,
            nullif(o.oprcom, 0)::regoperator, nullif(o.oprnegate, 0)::regoperator, o.oprrest, o.oprjoin)
    FROM pg_operator o JOIN ns ON ns.oid = o.oprnamespace
    UNION ALL
    SELECT 'operator class', format('%I.%I USING %I', ns.nspname, o.opcname, m.amname),
        concat_ws(' ', 'owner', pg_get_userbyid(o.opcowner), 'family', f.opfnamespace::regnamespace, f.opfname,
            o.opcintype::regtype, o.opcdefault, nullif(o.opckeytype, 0)::regtype)
    FROM pg_opclass o JOIN ns ON ns.oid = o.opcnamespace JOIN pg_am m ON m.oid = o.opcmethod JOIN pg_opfamily f ON f.oid = o.opcfamily
    UNION ALL
    SELECT 'operator family', format('%I.%I USING %I', ns.nspname, f.opfname, m.amname),
        concat_ws(' ', 'owner', pg_get_userbyid(f.opfowner),
            (SELECT string_agg(concat_ws(' ', a.amopstrategy, a.amopopr::regoperator, a.amoppurpose, s.opfname), ', '
                        ORDER BY a.amopstrategy, a.amopopr::regoperator::text COLLATE "C")
             FROM pg_amop a LEFT JOIN pg_opfamily s ON s.oid = a.amopsortfamily WHERE a.amopfamily = f.oid),
            (SELECT string_agg(concat_ws(' ', p.amprocnum, p.amproclefttype::regtype, p.amprocrighttype::regtype, p.amproc::regprocedure), ', '
                        ORDER BY p.amprocnum, p.amproclefttype::regtype::text COLLATE "C", p.amprocrighttype::regtype::text COLLATE "C")
             FROM pg_amproc p WHERE p.amprocfamily = f.oid))
    FROM pg_opfamily f JOIN ns ON ns.oid = f.opfnamespace JOIN pg_am m ON m.oid = f.opfmethod
    UNION ALL
    SELECT 'collation', k.oid::regcollation::text,
        concat_ws(' ', 'owner', pg_get_userbyid(k.collowner), to_jsonb(k) - '{oid,collname,collnamespace,collowner,collversion}'::text[])
    FROM pg_collation k JOIN ns ON ns.oid = k.collnamespace
    UNION ALL
    SELECT 'conversion', format('%I.%I', ns.nspname, k.conname),
        concat_ws(' ', 'owner', pg_get_userbyid(k.conowner), to_jsonb(k) - '{oid,conname,connamespace,conowner}'::text[])
    FROM pg_conversion k JOIN ns ON ns.oid = k.connamespace
    UNION ALL
    SELECT 'text search object', 'configuration ' || k.oid::regconfig,
        concat_ws(' ', 'owner', pg_get_userbyid(k.cfgowner), p.prsnamespace::regnamespace, p.prsname,
            (SELECT string_agg(concat_ws(' ', m.maptokentype, m.mapdict::regdictionary), ', ' ORDER BY m.maptokentype, m.mapseqno)
             FROM pg_ts_config_map m WHERE m.mapcfg = k.oid))
    FROM pg_ts_config k JOIN ns ON ns.oid = k.cfgnamespace JOIN pg_ts_parser p ON p.oid = k.cfgparser
    UNION ALL
    SELECT 'text search object', 'dictionary ' || d.oid::regdictionary,
        concat_ws(' ', 'owner', pg_get_userbyid(d.dictowner), t.tmplnamespace::regnamespace, t.tmplname, d.dictinitoption)
    FROM pg_ts_dict d JOIN ns ON ns.oid = d.dictnamespace JOIN pg_ts_template t ON t.oid = d.dicttemplate
    UNION ALL
    SELECT 'text search object', format('parser %I.%I', ns.nspname, p.prsname), (to_jsonb(p) - '{oid,prsname,prsnamespace}'::text[])::text
    FROM pg_ts_parser p JOIN ns ON ns.oid = p.prsnamespace
    UNION ALL
    SELECT 'text search object', format('template %I.%I', ns.nspname, t.tmplname), (to_jsonb(t) - '{oid,tmplname,tmplnamespace}'::text[])::text
    FROM pg_ts_template t JOIN ns ON ns.oid = t.tmplnamespace
    UNION ALL
    SELECT 'language', quote_ident(l.lanname),
        concat_ws(' ', 'owner', pg_get_userbyid(l.lanowner), 'rights', mgrepl.acl_text(l.lanacl, 'l', l.lanowner), l.lanpltrusted,
            nullif(l.lanplcallfoid, 0)::regprocedure, nullif(l.laninline, 0)::regprocedure, nullif(l.lanvalidator, 0)::regprocedure)
    FROM pg_language l
    UNION ALL
    SELECT 'access method', quote_ident(m.amname), concat_ws(' ', m.amtype, m.amhandler) FROM pg_am m WHERE m.oid >= 16384
    UNION ALL
    SELECT 'transform', format('%s LANGUAGE %I', t.trftype::regtype, l.lanname),
        concat_ws(' ', nullif(t.trffromsql, 0)::regprocedure, nullif(t.trftosql, 0)::regprocedure)
    FROM pg_transform t JOIN pg_language l ON l.oid = t.trflang
    UNION ALL
    SELECT 'foreign-data wrapper', quote_ident(w.fdwname),
        concat_ws(' ', 'owner', pg_get_userbyid(w.fdwowner), 'rights', mgrepl.acl_text(w.fdwacl, 'F', w.fdwowner),
            nullif(w.fdwhandler, 0)::regprocedure, nullif(w.fdwvalidator, 0)::regprocedure,
            (SELECT array_agg(k ORDER BY k COLLATE "C")::text FROM unnest(w.fdwoptions) k))
    FROM pg_foreign_data_wrapper w
    UNION ALL
    SELECT 'foreign server', quote_ident(s.srvname),
        concat_ws(' ', 'owner', pg_get_userbyid(s.srvowner), 'rights', mgrepl.acl_text(s.srvacl, 'S', s.srvowner),
            w.fdwname, s.srvtype, s.srvversion, (SELECT array_agg(k ORDER BY k COLLATE "C")::text FROM unnest(s.srvoptions) k))
    FROM pg_foreign_server s JOIN pg_foreign_data_wrapper w ON w.oid = s.srvfdw
    UNION ALL
    SELECT 'user mapping', format('%I FOR %I', m.srvname, m.usename), (SELECT array_agg(k ORDER BY k COLLATE "C")::text FROM unnest(m.umoptions) k) FROM pg_user_mappings m
    UNION ALL
    SELECT 'publication', quote_ident(p.pubname),
        concat_ws(' ', 'owner', pg_get_userbyid(p.pubowner), to_jsonb(p) - '{oid,pubname,pubowner}'::text[])
    FROM pg_publication p
    UNION ALL
    SELECT 'publication member', format('%I %s', p.pubname, m.prrelid::regclass),
        concat_ws(' ', 'columns', (SELECT string_agg(quote_ident(a.attname), ',' ORDER BY a.attnum)
             FROM pg_attribute a WHERE a.attrelid = m.prrelid AND a.attnum = ANY (m.prattrs)), 'expressions: ' || pg_get_expr(m.prqual, m.prrelid))
    FROM pg_publication_rel m JOIN pg_publication p ON p.oid = m.prpubid
    UNION ALL
    SELECT 'publication member', format('%I schema %s', p.pubname, m.pnnspid::regnamespace), ''
    FROM pg_publication_namespace m JOIN pg_publication p ON p.oid = m.pnpubid
    UNION ALL
    SELECT 'event trigger', quote_ident(t.evtname),
        concat_ws(' ', 'owner', pg_get_userbyid(t.evtowner), t.evtevent, t.evtfoid::regprocedure, 'enabled', t.evtenabled, t.evttags::text)
    FROM pg_event_trigger t
    WHERE NOT EXISTS (SELECT FROM own o WHERE o.classid = 'pg_event_trigger'::regclass AND o.objid = t.oid)
    UNION ALL
    SELECT 'extension', quote_ident(e.extname),
        concat_ws(' ', 'owner', pg_get_userbyid(e.extowner), 'version', e.extversion, 'schema', e.extnamespace::regnamespace,
            (SELECT string_agg(k::regclass::text, ',' ORDER BY k::regclass::text COLLATE "C") FROM unnest(e.extconfig) k), e.extcondition::text)
    FROM pg_extension e
    UNION ALL
    SELECT 'default privileges', concat_ws(' ', pg_get_userbyid(d.defaclrole), nullif(d.defaclnamespace, 0)::regnamespace, d.defaclobjtype),
        mgrepl.acl_text(d.defaclacl, 'c', d.defaclrole)
    FROM pg_default_acl d
    UNION ALL
    SELECT 'large object', m.oid::text,
        concat_ws(' ', 'owner', pg_get_userbyid(m.lomowner), 'rights', mgrepl.acl_text(m.lomacl, 'L', m.lomowner))
    FROM pg_largeobject_metadata m
    UNION ALL
    SELECT 'security label', concat_ws(' ', i.type, i.identity, l.provider), l.label
    FROM pg_seclabel l, pg_identify_object(l.classoid, l.objoid, l.objsubid) i
    UNION ALL
    SELECT 'comment', concat_ws(' ', i.type, i.identity), d.description
    FROM pg_description d, pg_identify_object(d.classoid, d.objoid, d.objsubid) i
    WHERE (d.objoid >= 16384 OR d.classoid IN ('pg_namespace'::regclass, 'pg_language'::regclass))
      AND d.classoid <> 'pg_subscription'::regclass AND left(coalesce(i.schema, ''), 7) <> 'pg_temp'
      AND NOT (d.classoid = 'pg_proc'::regclass AND d.objoid IN (SELECT oid FROM ending))
      AND NOT EXISTS (SELECT FROM own o WHERE o.classid = d.classoid AND o.objid = d.objoid)
    UNION ALL
    SELECT 'comment', CASE WHEN d.classoid = 'pg_database'::regclass THEN concat_ws(' ', 'database', db.other) ELSE i.type || ' ' || i.identity END, d.description
    FROM pg_shdescription d LEFT JOIN db ON db.oid = d.objoid, pg_identify_object(d.classoid, d.objoid, 0) i
    WHERE d.classoid = 'pg_authid'::regclass OR d.classoid = 'pg_database'::regclass AND db.oid IS NOT NULL
    UNION ALL
    SELECT 'role', quote_ident(r.rolname), (to_jsonb(r) - '{oid,rolname,rolpassword,rolconfig}'::text[])::text
    FROM pg_roles r
    UNION ALL
    SELECT 'membership', format('%s IN %s', m.member::regrole, m.roleid::regrole),
        concat_ws(' ', m.grantor::regrole, to_jsonb(m) - '{oid,roleid,member,grantor}'::text[])
    FROM pg_auth_members m
    UNION ALL
    SELECT 'role setting', concat_ws(' ', coalesce(nullif(s.setrole, 0)::regrole::text, 'ALL'), CASE WHEN s.setdatabase <> 0 THEN 'in ' || coalesce(db.other, 'this database') END),
        (SELECT string_agg(k, ', ' ORDER BY k COLLATE "C") FROM unnest(s.setconfig) k)
    FROM pg_db_role_setting s LEFT JOIN db ON db.oid = s.setdatabase WHERE s.setdatabase = 0 OR db.oid IS NOT NULL
    UNION ALL
    SELECT 'database', coalesce(d.other, ''), concat_ws(' ', 'owner', pg_get_userbyid(d.datdba), 'rights', mgrepl.acl_text(d.datacl, 'd', d.datdba),
        to_jsonb(d) - '{oid,datname,datdba,datacl,datfrozenxid,datminmxid,datlastsysoid,dattablespace,datcollversion,other}'::text[])
    FROM db d;
END
$$;
COMMENT ON FUNCTION mgrepl.definitions() IS
'definitions of all objects in this database and of roles, by name; equal on nodes with the same schema';

-- For mgrepl-sst-dump: files are made when the node has joined.
CREATE FUNCTION mgrepl.make_database(statement text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_make_database';
REVOKE ALL ON FUNCTION mgrepl.make_database(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.make_database(text) IS
'internal: creates an empty local copy of a database that other nodes have';

-- Large objects byte for byte; null if the caller may not read them.
CREATE FUNCTION mgrepl.large_objects_hash() RETURNS text
LANGUAGE plpgsql STABLE PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
AS $$
DECLARE
    result text;
BEGIN
    IF has_table_privilege('pg_largeobject', 'SELECT') THEN
        -- A hole and a page of zeros read the same.
        SELECT concat((SELECT count(*) FROM pg_largeobject_metadata), ':', coalesce(sum(hash), 0)) INTO result
        FROM (SELECT hashtextextended(loid::text || ' ' || pageno::text || ' ' || md5(rtrim(data, '\x00'::bytea)), 0)::numeric AS hash
              FROM pg_largeobject WHERE rtrim(data, '\x00'::bytea) <> ''
              UNION ALL
              SELECT hashtextextended(loid::text || ' ' || max(pageno::int8 * 2048 + length(data))::text, 0)::numeric FROM pg_largeobject GROUP BY loid) pages;
    END IF;
    RETURN result;
END
$$;
COMMENT ON FUNCTION mgrepl.large_objects_hash() IS
'hash of the contents of all large objects; null without the privilege to read pg_largeobject';

-- One row for each table and materialized view that is replicated (unlogged and
-- temporary tables are not): its name and mgrepl.table_hash(), for which the
-- caller needs SELECT on it.  Then one row, in brackets, for each class of
-- mgrepl.definitions() that there is, with the number of its objects and the sum of their
-- hashes, one for the content of large objects, and with "positions" one for
-- how far the numbers of sequences are handed out.  A node may be taking more at any
-- time: compare these when nobody draws.
CREATE FUNCTION mgrepl.own_database_hash(positions boolean) RETURNS TABLE (table_name text, hash text)
LANGUAGE sql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET quote_all_identifiers = off
AS $$
    (SELECT c.oid::regclass::text, CASE WHEN c.relispopulated THEN mgrepl.table_hash(c.oid::regclass) ELSE 'not populated' END
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'm') AND c.relpersistence = 'p'
      AND n.nspname NOT IN ('information_schema', 'mgrepl') AND left(n.nspname, 3) <> 'pg_'
    ORDER BY c.oid::regclass::text COLLATE "C")
    UNION ALL
    (SELECT '[' || d.class || ']', count(*)::text || ':' || sum(hashtextextended(d.name || E'\n' || coalesce(d.definition, ''), 0)::numeric)::text
    FROM mgrepl.definitions() d GROUP BY d.class ORDER BY d.class COLLATE "C")
    UNION ALL
    SELECT '[content of large objects]', mgrepl.large_objects_hash()
    UNION ALL
    SELECT '[positions of sequences]',
        count(*)::text || ':' || coalesce(sum(hashtextextended(c.oid::regclass || ' ' || coalesce(pg_sequence_last_value(c.oid), 0)::text, 0)::numeric), 0)::text
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind = 'S' AND c.relpersistence = 'p' AND n.nspname <> 'mgrepl' AND left(n.nspname, 3) <> 'pg_' HAVING positions
$$;
COMMENT ON FUNCTION mgrepl.own_database_hash(boolean) IS
'internal: the rows of mgrepl.database_hash() for the current database';

-- The other replicated databases have no extension, so a session that compares one of them creates
-- its own copies of these functions.  Only a superuser can create those for a repair.
CREATE FUNCTION mgrepl.temporary_functions(for_repair boolean) RETURNS text
LANGUAGE sql STABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET quote_all_identifiers = off
AS $$
    SELECT string_agg(regexp_replace(pg_get_functiondef(p.oid), 'mgrepl\.(\w+\()', 'pg_temp.\1', 'g'), ';' ORDER BY f.place)
    FROM unnest('{path_of,table_hash,acl_text,definitions,large_objects_hash,own_database_hash,check_source,check_rows,check_difference}'::name[]
            || CASE WHEN for_repair THEN '{run_as_owner,repair_read,repair_remove,repair_add,repair_end}'::name[] END)
        WITH ORDINALITY AS f (name, place)
    JOIN pg_proc p ON p.proname = f.name AND p.pronamespace = 'mgrepl'::regnamespace
    JOIN pg_depend d ON d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e'
    JOIN pg_extension e ON e.oid = d.refobjid AND e.extname = 'mgrepl'
$$;
COMMENT ON FUNCTION mgrepl.temporary_functions(boolean) IS
'internal: statements that create temporary copies of the functions that compare nodes';

CREATE FUNCTION mgrepl.other_databases(OUT oid oid, OUT name text) RETURNS SETOF record
LANGUAGE C STABLE PARALLEL UNSAFE ROWS 10
AS 'MODULE_PATHNAME', 'mgrepl_other_databases';
COMMENT ON FUNCTION mgrepl.other_databases() IS
'internal: the replicated databases other than the main one';

-- No REVOKE: it checks the caller's privileges itself.
CREATE FUNCTION mgrepl.other_database_hash(database oid, positions boolean) RETURNS TABLE (table_name text, hash text)
LANGUAGE C STABLE STRICT PARALLEL UNSAFE ROWS 100
SET search_path = pg_catalog, pg_temp
AS 'MODULE_PATHNAME', 'mgrepl_other_database_hash';
COMMENT ON FUNCTION mgrepl.other_database_hash(oid, boolean) IS
'internal: the rows of mgrepl.database_hash() for another replicated database';

-- The rows of the main database come first.  Each other database is read with a snapshot of its own.
CREATE FUNCTION mgrepl.database_hash(positions boolean DEFAULT false) RETURNS TABLE (table_name text, hash text)
LANGUAGE sql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET quote_all_identifiers = off
AS $$
    SELECT h.table_name, h.hash FROM mgrepl.own_database_hash(positions) h
    UNION ALL
    (SELECT h.table_name || ' in ' || quote_ident(d.name), h.hash
    FROM mgrepl.other_databases() d, mgrepl.other_database_hash(d.oid, coalesce(positions, false)) WITH ORDINALITY h
    ORDER BY d.name COLLATE "C", h.ordinality)
$$;
COMMENT ON FUNCTION mgrepl.database_hash(boolean) IS
'for all replicated databases, hashes of every replicated table and materialized view, of the definitions by class, of large objects, and optionally of sequence positions; equal on consistent nodes';

-- Rights --------------------------------------------------------------------

-- Commands are for members of mgrepl_admin, which all databases of the server share; it
-- stays when the extension is dropped.
DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = 'mgrepl_admin') THEN
        CREATE ROLE mgrepl_admin NOLOGIN;
    END IF;
END
$$;
GRANT EXECUTE ON FUNCTION mgrepl.bootstrap(boolean), mgrepl.join(text), mgrepl.leave(), mgrepl.rebuild(text), mgrepl.desync(boolean),
    mgrepl.gcache_freeze(bigint), mgrepl.gcache_unfreeze(), mgrepl.mark(text), mgrepl.install_capture(), mgrepl.stat_reset() TO mgrepl_admin;

-- Everybody may know where the cluster is and how it is; what sessions do is for those who watch over the server.
GRANT USAGE ON SCHEMA mgrepl TO PUBLIC;
GRANT SELECT ON mgrepl.status, mgrepl.members, mgrepl.transfer_progress TO PUBLIC;
REVOKE ALL ON FUNCTION mgrepl.activity_list() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.activity_list() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.stat_node, mgrepl.stat_members, mgrepl.stat_commit, mgrepl.stat_apply, mgrepl.activity TO pg_monitor, mgrepl_admin;

-- Tables that are here already are captured from now on.
SELECT mgrepl.install_capture();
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

-- Changes of one node ---------------------------------------------------------

-- Never populated by SQL: src/pg/catalog/local_objects.c reads and writes it, and explains why it
-- is not a table.  No column has the type oid, because vacuumlo would try to read it.
DO $$
BEGIN
    IF pg_catalog.to_regclass('mgrepl.local_record') IS NULL THEN
        CREATE MATERIALIZED VIEW mgrepl.local_record USING heap AS
            SELECT 0::regclass AS relid, 0::regclass AS classid, 0::regclass AS objid,
                0 AS objsubid,
                'c'::"char" AS change, false AS rolling, NULL::timestamptz AS since,
                ''::text AS type, ''::text AS name
            WITH NO DATA;
        CREATE INDEX local_record_relid ON mgrepl.local_record (relid);
        CREATE INDEX local_record_objid ON mgrepl.local_record (objid);
    END IF;
END
$$;
COMMENT ON MATERIALIZED VIEW mgrepl.local_record IS
'internal: the storage behind mgrepl.local_changes';
COMMENT ON COLUMN mgrepl.local_record.relid IS 'the table that the object belongs to, or 0';
COMMENT ON COLUMN mgrepl.local_record.classid IS 'the catalog of the object';
COMMENT ON COLUMN mgrepl.local_record.objid IS 'the OID of the object';
COMMENT ON COLUMN mgrepl.local_record.objsubid IS 'the column number, or 0';
COMMENT ON COLUMN mgrepl.local_record.change IS 'the kind of change';
COMMENT ON COLUMN mgrepl.local_record.rolling IS 'whether it is part of a rolling schema upgrade';
COMMENT ON COLUMN mgrepl.local_record.since IS 'the time of the change';
COMMENT ON COLUMN mgrepl.local_record.type IS 'the type of the object';
COMMENT ON COLUMN mgrepl.local_record.name IS 'the name of the object';
COMMENT ON INDEX mgrepl.local_record_relid IS 'internal: finds the changes of a table';
COMMENT ON INDEX mgrepl.local_record_objid IS 'internal: finds the changes of an object';

CREATE FUNCTION mgrepl.local_rows(OUT relid oid, OUT classid oid, OUT objid oid,
    OUT objsubid integer, OUT change "char", OUT rolling boolean, OUT since timestamptz,
    OUT type text, OUT name text, OUT identity text, OUT definition text)
RETURNS SETOF record
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_local_rows';
COMMENT ON FUNCTION mgrepl.local_rows() IS
'internal: the entries of mgrepl.local_record';

CREATE VIEW mgrepl.local_changes AS
    SELECT l.type, l.identity AS name, nullif(l.relid, 0)::pg_catalog.regclass AS relation,
        CASE l.change WHEN 'c' THEN 'created' WHEN 'a' THEN 'altered' WHEN 'd' THEN 'dropped'
            ELSE 'rows written' END AS change,
        l.rolling, pg_catalog.min(l.since) AS since
    FROM mgrepl.local_rows() l GROUP BY 1, 2, 3, 4, 5 ORDER BY 1, 2, 4, 5;
COMMENT ON VIEW mgrepl.local_changes IS
'objects and tables that were changed on this node only';
COMMENT ON COLUMN mgrepl.local_changes.type IS 'type of the object';
COMMENT ON COLUMN mgrepl.local_changes.name IS 'qualified name of the object';
COMMENT ON COLUMN mgrepl.local_changes.relation IS 'table that the object belongs to, if any';
COMMENT ON COLUMN mgrepl.local_changes.change IS 'created, altered, dropped or rows written';
COMMENT ON COLUMN mgrepl.local_changes.rolling IS
'true for a rolling schema upgrade, false for mgrepl.replicate = off';
COMMENT ON COLUMN mgrepl.local_changes.since IS 'time of the first such change';
GRANT SELECT ON mgrepl.local_changes TO pg_monitor, mgrepl_admin;

-- The value of a column includes its position, because rows are replicated by position.
CREATE FUNCTION mgrepl.local_facts(OUT fact text, OUT value text, OUT relid oid,
    OUT objsubid integer, OUT type text, OUT name text, OUT definition text)
RETURNS SETOF record
LANGUAGE sql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT DISTINCT ON (l.definition IS NULL, l.type, l.identity)
        left(l.type || ' ' || l.identity, 200),
        CASE WHEN length(v.value) > 200 THEN left(v.value, 160) || '... ' || md5(v.value)
            ELSE v.value END,
        l.relid, l.objsubid, l.type, l.name, l.definition
    FROM mgrepl.local_rows() l, LATERAL (SELECT coalesce(
        l.definition || CASE WHEN l.objsubid = 0 THEN '' ELSE ', column ' || (
            SELECT count(*) FROM pg_attribute a WHERE a.attrelid = l.relid
                AND a.attnum BETWEEN 1 AND l.objsubid AND NOT a.attisdropped) END,
        CASE l.change WHEN 'c' THEN 'created' WHEN 'a' THEN 'altered' ELSE 'dropped' END)
    ) AS v (value)
    WHERE l.change <> 'w'
    ORDER BY l.definition IS NULL, l.type, l.identity LIMIT 100
$$;
COMMENT ON FUNCTION mgrepl.local_facts() IS
'internal: the local schema changes that this node reports for mgrepl.drift';

CREATE FUNCTION mgrepl.adopt_local(relation regclass, type text, name text, definition text)
RETURNS boolean
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_adopt_local';
COMMENT ON FUNCTION mgrepl.adopt_local(regclass, text, text, text) IS
'internal: makes a change count as replicated on all nodes';

CREATE FUNCTION mgrepl.finish_schema_upgrade() RETURNS integer
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET mgrepl.osu_method = 'TOI'
AS $$
DECLARE
    agreed record;
    adopted integer := 0;
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.local_facts() l WHERE l.definition IS NOT NULL) THEN
        RETURN 0;
    END IF;
    FOR agreed IN
        WITH fact AS MATERIALIZED (SELECT DISTINCT * FROM mgrepl.fact_rows())
        SELECT l.*, c.relowner FROM mgrepl.local_facts() l JOIN pg_class c ON c.oid = l.relid
        WHERE l.definition IS NOT NULL AND NOT EXISTS (
            SELECT FROM fact n WHERE n.kind = 'node' AND n.name = 'answer' AND NOT EXISTS (
                SELECT FROM fact f
                WHERE (f.node, f.kind, f.name, f.value) = (n.node, 'schema', l.fact, l.value)))
        ORDER BY l.relid, l.objsubid = 0, l.objsubid
    LOOP
        -- These change nothing, but lock the table on all nodes.  Only a column must stop writers.
        EXECUTE format('ALTER TABLE %s %s', agreed.relid::regclass, CASE WHEN agreed.objsubid > 0
            THEN 'OWNER TO ' || agreed.relowner::regrole ELSE 'RESET (mgrepl_rolling)' END);
        IF mgrepl.adopt_local(agreed.relid, agreed.type, agreed.name, agreed.definition) THEN
            adopted := adopted + 1;
        END IF;
    END LOOP;
    RETURN adopted;
END
$$;
COMMENT ON FUNCTION mgrepl.finish_schema_upgrade() IS
'makes the local changes that all members have made count as replicated; returns their number';

CREATE FUNCTION mgrepl.forget_local_changes(relation regclass) RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_forget_local_changes';
REVOKE ALL ON FUNCTION mgrepl.forget_local_changes(regclass) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.forget_local_changes(regclass) IS
'removes a table''s rows from mgrepl.local_changes on this node; with null, those without a table';

CREATE FUNCTION mgrepl.restore_local(relid oid, classid oid, objid oid, objsubid integer,
    change "char", rolling boolean, since timestamptz, type text, name text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_restore_local';
COMMENT ON FUNCTION mgrepl.restore_local(oid, oid, oid, integer, "char", boolean, timestamptz,
    text, text) IS
'internal: adds an entry of the donor during a join by dump';

-- An invalid index may be missing from a dump; its entry is then ignored.
CREATE FUNCTION mgrepl.dump_local() RETURNS SETOF text
LANGUAGE sql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET datestyle = 'ISO, YMD'
AS $$
    SELECT format('SELECT mgrepl.restore_local(%L::pg_catalog.regclass, %s, o.objid, o.objsubid, '
        '%L, %L, %L, %L, %L) FROM %s AS o;', l.relid::regclass, l.classid,
        l.change, l.rolling, l.since, l.type, l.name,
        CASE WHEN l.change = 'd' OR l.type = 'index'
            THEN '(SELECT 0::pg_catalog.oid AS objid, 0 AS objsubid)'
            ELSE (SELECT format('pg_catalog.pg_get_object_address(%L, %L, %L)',
                    CASE a.type WHEN 'view column' THEN 'table column'
                        WHEN 'materialized view column' THEN 'table column'
                        WHEN 'composite type column' THEN 'table column'
                        ELSE a.type END, a.object_names, a.object_args)
                FROM pg_identify_object_as_address(l.classid, l.objid, l.objsubid) a) END)
    FROM mgrepl.local_rows() l
$$;
COMMENT ON FUNCTION mgrepl.dump_local() IS
'internal: the statements that copy mgrepl.local_record to a node that joins by dump';
/* src/sql/admission.sql - who is let into the cluster, said once for all nodes; see src/pg/admission.h */

CREATE FUNCTION mgrepl.known_keys(
    OUT name text, OUT kind text, OUT key text, OUT until timestamptz, OUT own boolean, OUT listed boolean)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_known_keys';
REVOKE ALL ON FUNCTION mgrepl.known_keys() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.known_keys() IS
'internal: rows of the view mgrepl.keys, plus this node''s own key if it is not listed';

CREATE VIEW mgrepl.keys AS
    SELECT k.name, k.kind, k.until, k.own,
           concat_ws(' ', k.key, 'until=' || to_char(k.until AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), k.kind, k.name) AS line
    FROM mgrepl.known_keys() AS k WHERE k.listed;
COMMENT ON VIEW mgrepl.keys IS
'nodes and arbitrators that this node admits, from mgrepl.peers_file and the cluster''s admission list';
COMMENT ON COLUMN mgrepl.keys.name IS 'name of the node';
COMMENT ON COLUMN mgrepl.keys.kind IS 'node, or arbitrator (whose key permits only voting)';
COMMENT ON COLUMN mgrepl.keys.until IS 'expiration time of the key; null if it does not expire';
COMMENT ON COLUMN mgrepl.keys.own IS 'true for this node''s own key';
COMMENT ON COLUMN mgrepl.keys.line IS 'the entry in the format of mgrepl.peers_file: public key, kind and name';

-- The cluster's list: what is in it holds for all nodes, and counts more than the
-- operator's files.  key: '' if none of that name counts any more, null as long as the
-- node is only invited.  An invitation is what the three columns behind that say: an
-- identifier, a verifier, and a time.  A key that was expelled has a row, too, with the
-- key as its name: the node may come back, but not with what somebody else may have.
-- since: the seqno of the node that wrote the key, at that moment.  A node keeps a later key.
CREATE FUNCTION mgrepl.admission_list() RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    grantee text;
    kept record;
    file text := pg_read_file('pg_stat/mgrepl.peers', 0, 16777216, true);    -- MGREPL_ADMISSION_FILE
    cluster_uuid text := substring(file FROM '^# mgrepl_admission.nodes of cluster ([0-9a-f-]+)');
BEGIN
    IF to_regnamespace('mgrepl_admission') IS NULL THEN
        CREATE SCHEMA mgrepl_admission;
        CREATE TABLE mgrepl_admission.nodes (
            cluster text, name text, kind text, key text,
            invited_as text, invitation bytea, verifier bytea, until timestamptz, since bigint,
            PRIMARY KEY (cluster, name)) USING heap;
        COMMENT ON SCHEMA mgrepl_admission IS 'mgrepl: nodes that are let into the cluster';
        FOR grantee IN
            SELECT DISTINCT CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
            FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, aclexplode(c.relacl || n.nspacl) a
            WHERE c.oid = 'mgrepl_admission.nodes'::regclass AND a.grantee <> c.relowner
        LOOP
            EXECUTE 'REVOKE ALL ON mgrepl_admission.nodes FROM ' || grantee;
            EXECUTE 'REVOKE ALL ON SCHEMA mgrepl_admission FROM ' || grantee;
        END LOOP;

        -- pg_dump reads all tables, whoever runs it.  Row security would end it.
        -- Verifiers are therefore stored encrypted.
        GRANT USAGE ON SCHEMA mgrepl_admission TO PUBLIC;
        GRANT SELECT ON mgrepl_admission.nodes TO PUBLIC;

        -- Roles that may write to all tables let nobody in.
        CREATE FUNCTION mgrepl_admission.refuse() RETURNS trigger
        LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
        AS $refuse$
        BEGIN
            IF NOT (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user) THEN
                RAISE 'permission denied for table nodes' USING ERRCODE = 'insufficient_privilege',
                    HINT = 'Use mgrepl.invite() and mgrepl.expel() to change it.';
            END IF;
            RETURN NULL;
        END
        $refuse$;
        CREATE TRIGGER refuse BEFORE INSERT OR UPDATE OR DELETE ON mgrepl_admission.nodes EXECUTE FUNCTION mgrepl_admission.refuse();
        ALTER TABLE mgrepl_admission.nodes ENABLE ALWAYS TRIGGER refuse;    -- whatever session_replication_role is
        IF EXISTS (SELECT FROM pg_publication p WHERE p.puballtables) THEN
            RAISE WARNING 'the new table mgrepl_admission.nodes is in each publication FOR ALL TABLES'
                USING DETAIL = 'A subscriber that lacks the table stops at its first row, and its slot retains WAL on this node.',
                HINT = 'On each subscriber, run the output of pg_dump --schema-only --no-owner -n mgrepl_admission.';
        END IF;
    END IF;
    IF EXISTS (SELECT FROM pg_namespace n LEFT JOIN pg_class c ON c.relnamespace = n.oid JOIN pg_roles r ON r.oid IN (n.nspowner, c.relowner)
               WHERE n.nspname = 'mgrepl_admission' AND NOT r.rolsuper) THEN
        RAISE 'schema mgrepl_admission is not owned by a superuser' USING ERRCODE = 'insufficient_privilege',
            HINT = 'Anyone who can write to it can admit nodes to the cluster. Make a superuser the owner of the schema and its table, or drop the schema if mgrepl did not create it.';
    END IF;
    IF NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = 'mgrepl_admission.nodes'::regclass AND a.attname = 'since') THEN
        ALTER TABLE mgrepl_admission.nodes ADD COLUMN since bigint;     -- an earlier version has made it
    END IF;

    -- The restore of a dump brings older rows back.  A member keeps the later ones in its file,
    -- but a node that is invited has the table alone.  So the table gets them again.
    FOR kept IN
        SELECT l[3] AS name, l[2] AS kind, coalesce(l[1], '') AS key, s[1]::bigint AS since, n.key AS old_key
        FROM regexp_matches(file, '^(?:expelled|([0-9a-fA-F]{64}) (node|arbitrator)) (.+)$', 'gn') l
        LEFT JOIN regexp_matches(file, '^#since ([0-9]+) (.+)$', 'gn') s ON s[2] = l[3]
        LEFT JOIN mgrepl_admission.nodes n ON n.cluster = cluster_uuid AND n.name = l[3]
        WHERE cluster_uuid = mgrepl.admission_cluster() AND (n.name IS NULL OR s[1]::bigint > coalesce(n.since, 0))
    LOOP
        -- The file does not tell whether a key that has made way was expelled.
        IF length(kept.old_key) = 64 AND kept.old_key <> kept.key THEN
            INSERT INTO mgrepl_admission.nodes (cluster, name, key) VALUES (cluster_uuid, kept.old_key, 'expelled') ON CONFLICT DO NOTHING;
        END IF;
        INSERT INTO mgrepl_admission.nodes AS n (cluster, name, kind, key, since) VALUES (cluster_uuid, kept.name, kept.kind, kept.key, kept.since)
        ON CONFLICT (cluster, name) DO UPDATE SET kind = EXCLUDED.kind, key = EXCLUDED.key, since = EXCLUDED.since,
            invited_as = NULL, invitation = NULL, verifier = NULL, until = NULL
        WHERE EXCLUDED.since > coalesce(n.since, 0);
    END LOOP;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.admission_list() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.admission_list() IS
'internal: creates the admission table if it is missing, and adds the newer rows that this node knows';

CREATE FUNCTION mgrepl.admission_cluster() RETURNS text
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    cluster text := (SELECT s.value FROM mgrepl.status s WHERE s.name = 'cluster_uuid');
BEGIN
    IF cluster IS NULL THEN
        RAISE 'this node is not in a cluster' USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'Run the command on a member.';
    END IF;
    IF NOT (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user) THEN
        RAISE 'role "%" owns the functions of mgrepl but is not a superuser', current_user USING ERRCODE = 'insufficient_privilege',
            HINT = 'Transfer them to a superuser with REASSIGN OWNED, which also transfers all other objects of the role.';
    END IF;
    IF NOT EXISTS (SELECT FROM mgrepl.known_keys()) THEN
        RAISE 'the nodes of this cluster have no keys, so any node that can connect is admitted' USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'Join a new node by address: SELECT mgrepl.join(''gcomm://host:port''). To use keys, generate one for each existing node with mgreplctl keygen, and set mgrepl.key_file and mgrepl.peers_file.';
    END IF;
    RETURN cluster;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.admission_cluster() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.admission_cluster() IS
'internal: the cluster that the admission list belongs to';

CREATE FUNCTION mgrepl.invitation_create(OUT token text, OUT invitation bytea, OUT verifier bytea)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_invitation_create';
REVOKE ALL ON FUNCTION mgrepl.invitation_create() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.invitation_create() IS
'internal: generates a token without addresses, its identifier and its encrypted verifier';

CREATE FUNCTION mgrepl.invitation_seal(verifier bytea, public_key bytea, proof bytea, answer bytea)
RETURNS bytea
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_invitation_seal';
REVOKE ALL ON FUNCTION mgrepl.invitation_seal(bytea, bytea, bytea, bytea) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.invitation_seal(bytea, bytea, bytea, bytea) IS
'internal: returns the seal of the answer to a joiner, or null if the joiner''s proof is wrong';

-- A token consists of a secret, addresses, and the database, which may be the only one that
-- pg_hba.conf lets the new node connect to (omitted if a line of text cannot hold its name).
-- src/snapshot/invitation.h describes the protocol.
CREATE FUNCTION mgrepl.invite(name text, valid_for interval DEFAULT '1 hour', arbitrator boolean DEFAULT false) RETURNS text
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
    cluster_uuid text := mgrepl.admission_cluster();
    token text;     -- must not be used in a query: some servers log parameters
    invitation_id bytea;
    encrypted_verifier bytea;
    addresses text;
    own record;
BEGIN
    IF invite.name !~ '^[^[:cntrl:][:space:]]([^[:cntrl:]]*[^[:cntrl:][:space:]])?$' OR octet_length(invite.name) > 63 THEN
        RAISE 'invalid node name "%"', invite.name USING ERRCODE = 'invalid_parameter_value',
            HINT = 'A name has 1 to 63 bytes and no leading or trailing spaces.';
    END IF;
    IF valid_for NOT BETWEEN interval '1 second' AND interval '30 days' THEN
        RAISE 'an invitation is valid for 30 days at most' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF EXISTS (SELECT FROM mgrepl.members m WHERE m.name = invite.name) THEN
        RAISE 'a node named "%" is a member already', invite.name USING ERRCODE = 'duplicate_object',
            HINT = 'Choose another name. To replace that node, first make it leave or expel it.';
    END IF;
    PERFORM mgrepl.admission_list();
    DELETE FROM mgrepl_admission.nodes n WHERE n.cluster <> cluster_uuid OR (n.key IS NULL AND n.until < clock_timestamp());
    IF (SELECT count(*) FROM mgrepl.known_keys()) + (SELECT count(*) FROM mgrepl_admission.nodes n WHERE n.key IS NULL) >= 60 THEN
        RAISE 'too many node keys' USING ERRCODE = 'program_limit_exceeded',
            HINT = 'The limit is 64. List the keys with SELECT * FROM mgrepl.keys, and remove one with mgrepl.expel().';
    END IF;

    -- The first node of a cluster may be in nobody's list.
    SELECT k.* INTO own FROM mgrepl.known_keys() k WHERE k.own AND NOT k.listed;
    IF FOUND THEN
        INSERT INTO mgrepl_admission.nodes AS n (cluster, name, kind, key, since)
        VALUES (cluster_uuid, own.name, own.kind, own.key, split_part(mgrepl.gtid(), ':', 2)::bigint)
        ON CONFLICT (cluster, name) DO UPDATE SET kind = EXCLUDED.kind, key = EXCLUDED.key, since = EXCLUDED.since;
    END IF;
    SELECT c.token, c.invitation, c.verifier INTO token, invitation_id, encrypted_verifier
    FROM mgrepl.invitation_create() c;
    INSERT INTO mgrepl_admission.nodes AS n (cluster, name, invited_as, invitation, verifier, until)
    VALUES (cluster_uuid, invite.name, CASE WHEN arbitrator THEN 'arbitrator' ELSE 'node' END,
            invitation_id, encrypted_verifier, clock_timestamp() + valid_for)
    ON CONFLICT (cluster, name) DO UPDATE SET invited_as = EXCLUDED.invited_as, invitation = EXCLUDED.invitation,
        verifier = EXCLUDED.verifier, until = EXCLUDED.until;
    SELECT string_agg(m.sql_address, ',' ORDER BY m.is_self DESC, m.id) INTO addresses
    FROM mgrepl.members m WHERE m.role = 'data' AND m.sql_address <> '';
    RETURN token || '@' || addresses || coalesce('/' || substring(current_database() FROM '^[[:alnum:]_.-]+$'), '');
END
$$;
REVOKE ALL ON FUNCTION mgrepl.invite(text, interval, boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.invite(text, interval, boolean) TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.invite(text, interval, boolean) IS
'returns a token that admits one new node of this name, for mgrepl.join() or mgreplctl join --token; keep it secret until it is used';

-- For everybody: the token is the right.  Said again with the same key it gives the same
-- answer, since a joiner may fail behind it.
CREATE FUNCTION mgrepl.accept_invitation(invitation bytea, public_key bytea, proof bytea, OUT answer bytea, OUT seal bytea)
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
    cluster_uuid text := mgrepl.admission_cluster();
    hex_key text := encode(public_key, 'hex');
    secret bytea := proof;
    mask bytea;
    invited record;
    good boolean := false;
BEGIN
    IF to_regclass('mgrepl_admission.nodes') IS NOT NULL AND length(public_key) = 32 AND length(proof) = 32 THEN
        PERFORM mgrepl.admission_list();
        SELECT n.* INTO invited FROM mgrepl_admission.nodes n
        WHERE n.cluster = cluster_uuid AND n.invitation = accept_invitation.invitation AND n.until > clock_timestamp() FOR UPDATE;
        IF FOUND AND length(invited.verifier) = 32 THEN
            -- Format 1, issued by a node with version 1.1 of the extension.
            mask := sha256(invited.verifier || public_key);
            FOR i IN 0 .. 31 LOOP
                secret := set_byte(secret, i, get_byte(proof, i) # get_byte(mask, i));
            END LOOP;
            good := sha256(secret) = invited.verifier;
        ELSIF FOUND THEN
            good := mgrepl.invitation_seal(invited.verifier, public_key, proof, '') IS NOT NULL;
        END IF;
        good := good AND (invited.invited_as IS NOT NULL OR invited.key = hex_key);
    END IF;
    IF good IS NOT TRUE THEN
        RAISE 'invitation token is not valid' USING ERRCODE = 'invalid_authorization_specification',
            HINT = 'The token was used, has expired, or was replaced by a newer one for the same node. Create a new one with mgreplctl invite on any member.';
    END IF;
    IF EXISTS (SELECT FROM mgrepl.members m WHERE m.name = invited.name) THEN
        RAISE 'a node named "%" is a member already', invited.name USING ERRCODE = 'duplicate_object';
    END IF;
    IF EXISTS (SELECT FROM mgrepl.known_keys() k WHERE k.key = hex_key AND k.name <> invited.name)
        OR EXISTS (SELECT FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.key = hex_key AND n.name <> invited.name) THEN
        RAISE 'this key belongs to another node' USING ERRCODE = 'unique_violation',
            HINT = 'Each node needs its own key. Generate one with mgreplctl keygen.';
    END IF;
    IF EXISTS (SELECT FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.name = hex_key) THEN
        RAISE 'this key was expelled' USING ERRCODE = 'invalid_authorization_specification',
            HINT = 'Anyone with a copy of the key would be admitted too. Remove the secret key file and repeat the command, which generates a new key. The token remains valid.';
    END IF;
    IF invited.invited_as IS NOT NULL THEN
        UPDATE mgrepl_admission.nodes n SET kind = invited_as, key = hex_key, invited_as = NULL, since = split_part(mgrepl.gtid(), ':', 2)::bigint
        WHERE n.cluster = cluster_uuid AND n.name = invited.name;
        invited.kind := invited.invited_as;
    END IF;

    answer := convert_to(concat_ws(E'\n', invited.name, invited.kind, current_setting('mgrepl.cluster_name'),
        (SELECT string_agg(m.address, ',' ORDER BY m.is_self DESC, m.id) FROM mgrepl.members m WHERE m.role = 'data'),
        (SELECT string_agg(concat_ws(' ', k.key, 'until=' || to_char(k.until AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), k.kind, k.name), E'\n')
         FROM mgrepl.known_keys() k WHERE k.name <> invited.name),
        concat_ws(' ', hex_key, invited.kind, invited.name)), getdatabaseencoding());
    IF length(invited.verifier) = 32 THEN
        seal := sha256(invited.verifier || sha256(answer));
    ELSE
        seal := mgrepl.invitation_seal(invited.verifier, public_key, proof, answer);
    END IF;
END
$$;
COMMENT ON FUNCTION mgrepl.accept_invitation(bytea, bytea, bytea) IS
'internal: called by a node that joins with a token; registers its key with all members';

CREATE FUNCTION mgrepl.expel(name text) RETURNS void
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
    cluster_uuid text := mgrepl.admission_cluster();
    suspect_ms bigint := (SELECT max(s.setting::bigint) FROM pg_settings s WHERE s.name IN ('mgrepl.suspect_timeout', 'mgrepl.wan_suspect_timeout'));
BEGIN
    PERFORM mgrepl.admission_list();
    LOCK TABLE mgrepl_admission.nodes IN SHARE ROW EXCLUSIVE MODE;  -- two calls must not each count on the other's node
    IF EXISTS (SELECT FROM mgrepl.known_keys() k WHERE k.own AND k.name = expel.name)
        OR expel.name = current_setting('mgrepl.node_name') THEN
        RAISE 'a node cannot expel itself' USING ERRCODE = 'object_in_use',
            HINT = 'Run the command on another member, or call mgrepl.leave() on this one.';
    END IF;
    IF NOT EXISTS (SELECT FROM mgrepl.known_keys() k WHERE k.name = expel.name)
        AND NOT EXISTS (SELECT FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.name = expel.name) THEN
        RAISE 'no node named "%" is known', expel.name USING ERRCODE = 'undefined_object',
            HINT = 'List the known nodes with SELECT name FROM mgrepl.keys.';
    END IF;

    -- An expelled member falls silent, and only a majority can take it out of the view.  Without
    -- one no node can be invited or admitted either.
    IF (SELECT bool_or(m.name = expel.name) AND sum(m.weight) >= 2 * coalesce(sum(m.weight) FILTER (
                WHERE m.name <> expel.name AND (m.is_self OR m.silent_ms < suspect_ms) AND NOT EXISTS (
                    SELECT FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.name = m.name AND n.key = '')), 0)
        FROM mgrepl.members m WHERE m.synced) THEN
        RAISE 'without "%" the other members would not be a majority', expel.name USING ERRCODE = 'object_not_in_prerequisite_state',
            DETAIL = 'All nodes would stop accepting writes.',
            HINT = 'Wait until unresponsive members have left mgrepl.members, or stop that node, or start another node; then expel it. If none of that is possible, disconnect it, call mgrepl.bootstrap(force => true) here, and then expel it.';
    END IF;
    INSERT INTO mgrepl_admission.nodes AS n (cluster, name, key)
    SELECT cluster_uuid, k.key, 'expelled' FROM (
        SELECT k.key FROM mgrepl.known_keys() k WHERE k.name = expel.name UNION
        SELECT n.key FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.name = expel.name) k
    WHERE length(k.key) = 64 ON CONFLICT DO NOTHING;
    INSERT INTO mgrepl_admission.nodes AS n (cluster, name, key, since) VALUES (cluster_uuid, expel.name, '', split_part(mgrepl.gtid(), ':', 2)::bigint)
    ON CONFLICT (cluster, name) DO UPDATE SET key = '', since = EXCLUDED.since, invited_as = NULL, invitation = NULL, verifier = NULL, until = NULL;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.expel(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.expel(text) TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.expel(text) IS
'revokes the keys and invitations of a node on all members; the node is evicted within seconds and cannot join until it is invited again';

GRANT EXECUTE ON FUNCTION mgrepl.known_keys() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.keys TO pg_monitor, mgrepl_admin;

-- Commit tokens; see src/pg/commit/token.h ------------------------------------

CREATE FUNCTION mgrepl.commit_token() RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_commit_token';
COMMENT ON FUNCTION mgrepl.commit_token() IS
'returns a token for the current transaction, with which mgrepl.commit_status() finds its outcome';

CREATE FUNCTION mgrepl.commit_status(token text) RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_commit_status';
COMMENT ON FUNCTION mgrepl.commit_status(text) IS
'returns committed, aborted or in progress; a transaction that is still open can no longer commit';

-- The table is not part of the extension, so that it is replicated and a join by dump copies its
-- rows.  It is created on request, because it appears in dumps and in publications.
CREATE FUNCTION mgrepl.enable_commit_tokens(retention bigint DEFAULT 1000000) RETURNS void
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    cluster_uuid uuid := split_part(mgrepl.gtid(), ':', 1);
    grantee text;
BEGIN
    IF cluster_uuid IS NULL OR NOT current_setting('mgrepl.replicate')::boolean THEN
        RAISE 'commit tokens can be enabled only for a whole cluster'
            USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'Run the command on a member, with mgrepl.replicate on.';
    END IF;
    IF retention < 1 THEN
        RAISE 'retention must be positive' USING ERRCODE = 'invalid_parameter_value',
            HINT = 'Specify the number of seqnos for which an outcome is kept.';
    END IF;
    IF to_regnamespace('mgrepl_tokens') IS NULL THEN
        CREATE SCHEMA mgrepl_tokens;
        COMMENT ON SCHEMA mgrepl_tokens IS 'mgrepl: tokens of committed transactions';

        -- The header row has seqno -1 and the cluster's UUID.  Only it uses the last two columns.
        CREATE TABLE mgrepl_tokens.committed (
            seqno bigint, id uuid, horizon bigint, retention bigint,
            PRIMARY KEY (seqno, id)) USING heap;
        FOR grantee IN
            SELECT DISTINCT CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
            FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace,
                aclexplode(c.relacl || n.nspacl) a
            WHERE c.oid = 'mgrepl_tokens.committed'::regclass AND a.grantee <> c.relowner
        LOOP
            EXECUTE 'REVOKE ALL ON mgrepl_tokens.committed FROM ' || grantee;
            EXECUTE 'REVOKE ALL ON SCHEMA mgrepl_tokens FROM ' || grantee;
        END LOOP;

        -- pg_dump reads all tables, whoever runs it.  The token of a commit is no secret.
        GRANT USAGE ON SCHEMA mgrepl_tokens TO PUBLIC;
        GRANT SELECT ON mgrepl_tokens.committed TO PUBLIC;

        -- Members of pg_write_all_data must not be able to change outcomes.
        CREATE FUNCTION mgrepl_tokens.refuse() RETURNS trigger
        LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
        AS $refuse$
        BEGIN
            IF NOT (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user) THEN
                RAISE 'permission denied for table committed'
                    USING ERRCODE = 'insufficient_privilege',
                    HINT = 'Only mgrepl changes this table.';
            END IF;
            RETURN NULL;
        END
        $refuse$;
        CREATE TRIGGER refuse BEFORE INSERT OR UPDATE OR DELETE ON mgrepl_tokens.committed
            EXECUTE FUNCTION mgrepl_tokens.refuse();
        ALTER TABLE mgrepl_tokens.committed ENABLE ALWAYS TRIGGER refuse;
        IF EXISTS (SELECT FROM pg_publication p WHERE p.puballtables) THEN
            RAISE WARNING 'table mgrepl_tokens.committed is in each publication FOR ALL TABLES'
                USING DETAIL = 'A subscriber that lacks the table stops at its first row.',
                HINT = 'On each subscriber, run the output of '
                    'pg_dump --schema-only --no-owner -n mgrepl_tokens.';
        END IF;
    END IF;
    IF EXISTS (SELECT FROM pg_namespace n LEFT JOIN pg_class c ON c.relnamespace = n.oid
               JOIN pg_roles r ON r.oid IN (n.nspowner, c.relowner)
               WHERE n.nspname = 'mgrepl_tokens' AND NOT r.rolsuper) THEN
        RAISE 'schema mgrepl_tokens is not owned by a superuser'
            USING ERRCODE = 'insufficient_privilege',
            HINT = 'Drop the schema, then repeat the command.';
    END IF;

    -- Rows that were restored from another cluster have unrelated seqnos and might never expire.
    IF EXISTS (SELECT FROM mgrepl_tokens.committed t WHERE t.seqno = -1 AND t.id <> cluster_uuid)
    THEN
        TRUNCATE mgrepl_tokens.committed;
    END IF;

    -- The rows of earlier tokens may have been removed, so a new header makes those tokens expire.
    INSERT INTO mgrepl_tokens.committed
    VALUES (-1, cluster_uuid, split_part(mgrepl.gtid(), ':', 2)::bigint + 1, retention)
    ON CONFLICT (seqno, id) DO UPDATE SET retention = EXCLUDED.retention;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.enable_commit_tokens(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.enable_commit_tokens(bigint) TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.enable_commit_tokens(bigint) IS
'enables commit tokens on all members, and sets the number of seqnos for which outcomes are kept';

-- The condition of members -----------------------------------------------------

CREATE FUNCTION mgrepl.member_health_rows(OUT name text, OUT address text, OUT role text,
    OUT condition text, OUT behind bigint, OUT behind_seconds double precision,
    OUT absent_since timestamptz)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_member_health_rows';
COMMENT ON FUNCTION mgrepl.member_health_rows() IS
'internal: the rows of mgrepl.member_health';

CREATE VIEW mgrepl.member_health AS
    SELECT h.name, h.address, h.role, h.condition, h.behind, h.behind_seconds, h.absent_since
    FROM mgrepl.member_health_rows() AS h;
COMMENT ON VIEW mgrepl.member_health IS
'condition of the members, and of former members that have not returned, as this node sees them';
COMMENT ON COLUMN mgrepl.member_health.name IS 'name of the node';
COMMENT ON COLUMN mgrepl.member_health.address IS 'its last known replication address';
COMMENT ON COLUMN mgrepl.member_health.role IS 'data or arbitrator';
COMMENT ON COLUMN mgrepl.member_health.condition IS
'ok, joining, lagging or silent for a member; evicted, left or missing for a former member';
COMMENT ON COLUMN mgrepl.member_health.behind IS
'writesets that some member has and this one has not committed';
COMMENT ON COLUMN mgrepl.member_health.behind_seconds IS 'age of the oldest of these writesets';
COMMENT ON COLUMN mgrepl.member_health.absent_since IS
'when this node noticed that the former member was gone';
GRANT SELECT ON mgrepl.member_health TO PUBLIC;

CREATE FUNCTION mgrepl.forget_member(name text) RETURNS boolean
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_forget_member';
REVOKE ALL ON FUNCTION mgrepl.forget_member(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.forget_member(text) TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.forget_member(text) IS
'removes a former member from mgrepl.member_health on this node; returns false if there is none of that name';

CREATE FUNCTION mgrepl.check_donors(OUT donor text, OUT error text, OUT hint text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_donors';
REVOKE ALL ON FUNCTION mgrepl.check_donors() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.check_donors() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.check_donors() IS
'connects to each other member with mgrepl.sst_conninfo, as a state transfer would; error is null on success';

-- Databases --------------------------------------------------------------------

CREATE FUNCTION mgrepl.database_rows(OUT name text, OUT replicated boolean, OUT main boolean,
    OUT has_local_data boolean)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_database_rows';
COMMENT ON FUNCTION mgrepl.database_rows() IS
'internal: the rows of mgrepl.databases';

CREATE FUNCTION mgrepl.database_is_listed(name text) RETURNS boolean
LANGUAGE C STABLE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_database_is_named_by_setting';
COMMENT ON FUNCTION mgrepl.database_is_listed(text) IS
'internal: whether the setting mgrepl.databases matches a name';

CREATE VIEW mgrepl.databases AS
    SELECT d.name, d.replicated, d.main FROM mgrepl.database_rows() AS d ORDER BY d.name;
COMMENT ON VIEW mgrepl.databases IS
'databases of this server, and whether their contents are replicated';
COMMENT ON COLUMN mgrepl.databases.name IS 'name of the database';
COMMENT ON COLUMN mgrepl.databases.replicated IS 'false if each node has its own contents';
COMMENT ON COLUMN mgrepl.databases.main IS 'true for the database that holds the extension';
GRANT SELECT ON mgrepl.databases TO PUBLIC;
-- Differences between nodes ---------------------------------------------------

-- What the notifier of each node tells of it (pg/facts.c).  Kind "own" is for mgrepl.advice,
-- everything else is meant to be the same on all nodes.  Settings that are a node's own by
-- nature are left out, and so is whatever may hold a password; those at their default, too.
CREATE FUNCTION mgrepl.facts() RETURNS TABLE (kind text, name text, value text)
LANGUAGE sql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
    WITH file AS MATERIALIZED (
        SELECT DISTINCT ON (lower(f.name)) lower(f.name) AS name, f.setting FROM pg_file_settings f
        WHERE f.name IS NOT NULL AND f.error IS NULL ORDER BY lower(f.name), f.seqno DESC
    ), setting AS MATERIALIZED (
        -- mgrepl's processes have values of their own for what a session can set.
        SELECT s.name, s.category, s.boot_val, s.source, s.unit, s.pending_restart,
            CASE WHEN s.source = 'override' AND s.context <> 'postmaster' THEN coalesce(f.setting, s.boot_val) ELSE s.reset_val END AS value
        FROM pg_settings s LEFT JOIN file f ON f.name = lower(s.name)
    ), role AS (
        SELECT quote_ident(r.rolname) AS name, count(*) OVER () AS n,
            concat_ws(' ', CASE WHEN r.rolsuper THEN 'SUPERUSER' END, CASE WHEN r.rolcanlogin THEN 'LOGIN' ELSE 'NOLOGIN' END,
                CASE WHEN r.rolcreaterole THEN 'CREATEROLE' END, CASE WHEN r.rolcreatedb THEN 'CREATEDB' END,
                CASE WHEN r.rolreplication THEN 'REPLICATION' END, CASE WHEN r.rolbypassrls THEN 'BYPASSRLS' END,
                CASE WHEN NOT r.rolinherit THEN 'NOINHERIT' END, 'VALID UNTIL ' || r.rolvaliduntil::text,
                CASE WHEN r.rolconnlimit >= 0 THEN 'CONNECTION LIMIT ' || r.rolconnlimit::text END,
                'IN ' || (SELECT string_agg(DISTINCT m.roleid::regrole::text, ',') FROM pg_auth_members m WHERE m.member = r.oid),
                'settings ' || left(md5(r.rolconfig::text), 8)) AS value
        FROM pg_roles r WHERE r.rolname !~ '^pg_'
    ), db AS (
        SELECT d.oid, to_jsonb(d) AS row FROM pg_database d WHERE d.datname = current_database()
    )
    SELECT 'version', 'PostgreSQL', current_setting('server_version')
    UNION ALL SELECT 'version', 'mgrepl', s.value FROM mgrepl.status_rows() s WHERE s.name = 'version'
    UNION ALL SELECT 'version', 'processor', (regexp_match(version(), ' on ([^- ,]+)'))[1]
    UNION ALL SELECT 'version', 'ICU, which sorts texts', pg_collation_actual_version(c.oid) FROM pg_collation c WHERE c.collname = 'und-x-icu'
    UNION ALL SELECT 'extension', quote_ident(e.extname), format('%s, files of %s', e.extversion, coalesce(a.default_version, 'none'))
    FROM pg_extension e LEFT JOIN pg_available_extensions() a ON a.name = e.extname
    UNION ALL SELECT 'locale', k.key, k.value FROM db, jsonb_each_text(db.row) k
    WHERE k.key IN ('encoding', 'datlocprovider', 'datcollate', 'datctype', 'daticulocale', 'datlocale') AND k.value IS NOT NULL
    UNION ALL SELECT 'locale', 'version of its collation', pg_database_collation_actual_version(db.oid) FROM db
    UNION ALL
    SELECT 'setting', s.name, CASE
        WHEN s.category = 'Customized Options' AND s.name !~ '^mgrepl\.' THEN 'hash ' || left(md5(s.value), 8)
        WHEN s.unit IN ('B', 'kB', '8kB', 'MB') AND s.value ~ '^[1-9][0-9]*$'
            THEN pg_size_pretty(s.value::bigint * CASE s.unit WHEN 'B' THEN 1 WHEN 'kB' THEN 1024 WHEN '8kB' THEN 8192 ELSE 1048576 END)
        ELSE left(s.value, 200) || CASE WHEN s.value ~ '^[1-9][0-9]*$' THEN coalesce(' ' || s.unit, '') ELSE '' END END
    FROM setting s
    WHERE s.source <> 'default' AND s.value IS DISTINCT FROM s.boot_val
      AND s.category !~ '^(Reporting and Logging|File Locations|Preset Options|Write-Ahead Log / (Archiving|Archive Recovery|Recovery Target)|Connections and Authentication / SSL)'
      AND s.name NOT IN ('listen_addresses', 'port', 'unix_socket_directories', 'unix_socket_group', 'unix_socket_permissions', 'bonjour_name', 'cluster_name',
          'application_name', 'role', 'session_authorization', 'client_encoding', 'primary_conninfo', 'primary_slot_name',
          'synchronous_standby_names', 'krb_server_keyfile', 'mgrepl.node_name', 'mgrepl.node_address', 'mgrepl.listen_address', 'mgrepl.sql_address',
          'mgrepl.cluster_address', 'mgrepl.key_file', 'mgrepl.peers_file', 'mgrepl.weight', 'mgrepl.segment', 'mgrepl.appliers', 'mgrepl.transport',
          'mgrepl.sst_donor', 'mgrepl.sst_conninfo', 'mgrepl.http_address', 'mgrepl.http_port', 'mgrepl.notify_command', 'mgrepl.gcache_dir')
    UNION ALL
    SELECT 'role', r.name, left(r.value, 200) FROM role r WHERE r.n <= 200
    UNION ALL
    SELECT 'role', 'all roles', md5(string_agg(r.name || ' ' || r.value, ',' ORDER BY r.name COLLATE "C")) FROM role r WHERE r.n > 200 HAVING count(*) > 0
    UNION ALL
    (SELECT 'database', quote_ident(d.datname), concat_ws(' ', pg_encoding_to_char(d.encoding), d.datcollate, 'owner', pg_get_userbyid(d.datdba),
        'the rest ' || left(md5(concat_ws(' ', d.datconnlimit, d.datistemplate, d.datallowconn, mgrepl.acl_text(d.datacl, 'd', d.datdba), shobj_description(d.oid, 'pg_database'),
            (SELECT string_agg(concat_ws(' ', s.setrole::regrole, s.setconfig), ',' ORDER BY s.setrole::regrole::text COLLATE "C") FROM pg_db_role_setting s WHERE s.setdatabase = d.oid))), 8))
    FROM pg_database d WHERE d.datname <> current_database() ORDER BY d.datname LIMIT 200)
    UNION ALL
    SELECT 'schema', l.fact, l.value FROM mgrepl.local_facts() l
    UNION ALL
    (SELECT 'tablespace', quote_ident(t.spcname), 'there' FROM pg_tablespace t WHERE t.spcname !~ '^pg_' ORDER BY t.spcname LIMIT 200)
    UNION ALL
    SELECT 'own', s.name, CASE WHEN s.unit = 'MB' AND s.value ~ '^[0-9]+$' THEN (s.value::bigint * 1048576)::text ELSE left(s.value, 200) END FROM setting s
    WHERE s.name IN ('data_directory', 'fsync', 'full_page_writes', 'listen_addresses', 'max_connections', 'max_locks_per_transaction',
        'max_prepared_transactions', 'max_wal_senders', 'wal_level', 'mgrepl.gcache_keep_pages_size', 'mgrepl.gcache_size',
        'mgrepl.cluster_address', 'mgrepl.key_file', 'mgrepl.listen_address', 'mgrepl.node_address', 'mgrepl.sql_address')
    UNION ALL
    SELECT 'own', 'waits for a restart', string_agg(s.name, ', ' ORDER BY s.name) FROM setting s WHERE s.pending_restart HAVING count(*) > 0
    UNION ALL
    SELECT 'own', s.name, s.value FROM mgrepl.status_rows() s WHERE s.name IN ('node_state', 'log_bytes', 'set_aside', 'definitions_differ', 'encrypted')
    UNION ALL
    SELECT 'own', 'waits for', string_agg(format('%s (%s s)', m.name, m.waited_for_seconds::bigint), ', ' ORDER BY m.waited_for_seconds DESC)
    FROM mgrepl.stat_members m
    WHERE m.waited_for_seconds > greatest(10, 0.02 * extract(epoch FROM clock_timestamp() - pg_postmaster_start_time())) HAVING count(*) > 0
    UNION ALL
    SELECT 'own', 'collation was made by', db.row ->> 'datcollversion' FROM db WHERE db.row ->> 'datcollversion' <> pg_database_collation_actual_version(db.oid)
    UNION ALL
    SELECT 'own', 'databases kept', string_agg(quote_ident(d.datname), ', ' ORDER BY d.datname) FROM pg_database d
    WHERE d.datname ~ '^dropped_[0-9]+_' AND d.datname <> current_database() HAVING count(*) > 0
    UNION ALL
    SELECT 'own', c.fact, left(string_agg(quote_ident(d.name), ', ' ORDER BY d.name), 200)
    FROM mgrepl.database_rows() d, LATERAL (SELECT CASE
        WHEN starts_with(d.name, 'mgrepl_adding_') THEN 'database being added'
        WHEN d.replicated OR d.name = 'template0' OR d.name ~ '^dropped_[0-9]+_' THEN NULL
        WHEN d.name ~ '_unreplicated$' THEN 'database replaced'
        WHEN mgrepl.database_is_listed(d.name) AND (d.name <> 'template1' OR d.has_local_data) THEN 'database to add'
        WHEN d.has_local_data THEN 'database not replicated' END) AS c (fact)
    WHERE c.fact IS NOT NULL AND mgrepl.gtid() IS NOT NULL GROUP BY c.fact
    UNION ALL
    -- For mgreplctl add-database
    (SELECT 'own', 'in use: ' || d.name, 'yes' FROM mgrepl.databases d
    WHERE NOT d.replicated AND d.name IN (SELECT a.datname FROM pg_stat_activity a WHERE a.backend_type <> 'autovacuum worker'
        UNION ALL SELECT x.database FROM pg_prepared_xacts x) LIMIT 200)
    UNION ALL
    SELECT 'own', 'old data kept', string_agg(d, ', ' ORDER BY d) FROM pg_ls_dir('.') d
    WHERE starts_with(d, 'pgsql_tmp.mgrepl_kept') HAVING count(*) > 0
    UNION ALL
    SELECT 'own', 'not archived', a.last_failed_wal FROM pg_stat_archiver a
    WHERE current_setting('archive_mode') <> 'off' AND a.last_failed_time > coalesce(a.last_archived_time, '-infinity')
    UNION ALL
    SELECT 'own', 'relations', count(*)::text FROM pg_class c WHERE c.relkind IN ('r', 'i', 'm', 't', 'S', 'p')
    UNION ALL
    SELECT 'own', 'does not run', string_agg(p, ', ') FROM unnest(ARRAY['provider', 'sequencer', 'applier']) p
    WHERE NOT EXISTS (SELECT FROM pg_stat_activity a WHERE a.backend_type = 'mgrepl ' || p) HAVING count(*) > 0
$$;
REVOKE ALL ON FUNCTION mgrepl.facts() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.facts() IS
'internal: the properties that this node reports to the other members';

CREATE FUNCTION mgrepl.fact_rows(OUT node text, OUT kind text, OUT name text, OUT value text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_fact_rows';
REVOKE ALL ON FUNCTION mgrepl.fact_rows() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.fact_rows() IS
'internal: collects the properties of all members; waits at most 5 seconds';

CREATE VIEW mgrepl.drift AS
    WITH fact AS MATERIALIZED (
        SELECT DISTINCT f.node, f.kind, f.name, f.value FROM mgrepl.fact_rows() f WHERE f.kind NOT IN ('own', 'deaf')
    ), node AS (
        SELECT f.node, f.value = 'complete' AS complete FROM fact f WHERE f.kind = 'node' AND f.name = 'answer'
    )
    SELECT w.kind, w.name,
           pg_catalog.jsonb_object_agg(n.node, coalesce(f.value, CASE w.kind WHEN 'setting' THEN 'default' WHEN 'schema' THEN 'unchanged' ELSE 'missing' END)) AS nodes
    FROM (SELECT DISTINCT f.kind, f.name FROM fact f) AS w
    JOIN node AS n ON n.complete OR w.kind = 'node' AND w.name = 'answer'
    LEFT JOIN fact AS f ON f.node = n.node AND f.kind = w.kind AND f.name = w.name
    GROUP BY w.kind, w.name
    HAVING count(DISTINCT f.value) > 1 OR count(f.value) < count(*)
    ORDER BY w.kind, w.name;
COMMENT ON VIEW mgrepl.drift IS
'differences between members in what should be identical: settings, versions, roles, other databases, clocks';
COMMENT ON COLUMN mgrepl.drift.kind IS 'setting, version, extension, locale, role, database, tablespace, schema (a change of some nodes only), or node (its clock, and whether it responded)';
COMMENT ON COLUMN mgrepl.drift.name IS 'name of the item that differs';
COMMENT ON COLUMN mgrepl.drift.nodes IS 'value on each node';

CREATE VIEW mgrepl.versions AS
    SELECT DISTINCT f.node, f.name, f.value AS version FROM mgrepl.fact_rows() f WHERE f.kind = 'version' ORDER BY f.node, f.name;
COMMENT ON VIEW mgrepl.versions IS
'versions of PostgreSQL, mgrepl and the collation libraries on each member';
COMMENT ON COLUMN mgrepl.versions.node IS 'name of the member';
COMMENT ON COLUMN mgrepl.versions.name IS 'name of the component';
COMMENT ON COLUMN mgrepl.versions.version IS 'version of the component';

-- Each row of the list is a question that an operator would ask too late.
CREATE VIEW mgrepl.advice AS
    WITH fact AS MATERIALIZED (
        SELECT DISTINCT f.node, f.kind, f.name, f.value FROM mgrepl.fact_rows() f
    ), own AS MATERIALIZED (
        SELECT o.node, o.f, coalesce(nullif(o.f ->> 'mgrepl.node_address', ''), o.f ->> 'mgrepl.listen_address') ~ '^(127\.|localhost:|\[::1\])' AS local,
            (SELECT count(DISTINCT regexp_replace(m.address, ':[0-9]+$', '')) FROM mgrepl.members m) > 1
                OR regexp_replace(o.f ->> 'mgrepl.cluster_address', '^gcomm://', '') !~ '^(127\.|localhost:|\[::1\]|$)' AS apart
        FROM (SELECT f.node, pg_catalog.jsonb_object_agg(f.name, f.value) AS f FROM fact f WHERE f.kind = 'own' GROUP BY f.node) o
    ), must (kind, name, why, remedy) AS (VALUES
        ('version', 'PostgreSQL', 'nodes with different major versions cannot copy each other''s data files', 'Complete the upgrade soon, one node at a time.'),
        ('version', 'mgrepl', 'a feature fails on a node that lacks it', 'Complete the upgrade soon, one node at a time.'),
        ('version', 'ICU, which sorts texts', 'indexes copied from another node can miss rows if they use an ICU collation', 'Install the same version on all nodes, then run REINDEX.'),
        ('version', 'glibc, which sorts texts', 'indexes copied from another node can miss rows unless their collation is C', 'Install the same operating system version on all nodes, then run REINDEX.'),
        ('locale', NULL, 'indexes copied from another node can miss rows', 'Install the same operating system version on all nodes, then run REINDEX.'),
        ('extension', NULL, 'the next CREATE or ALTER EXTENSION is refused, or waits on the node that lacks the files', 'Install the same packages on all nodes.'),
        ('setting', 'mgrepl.database', 'that node does not replicate the same database as the others', 'Correct the setting on that node and restart it.'),
        ('setting', 'mgrepl.databases', 'whether a new database is replicated depends on the node that creates it', 'Use the same value on all nodes, and reload their configuration.'),
        ('setting', 'mgrepl.suspect_timeout', 'nodes disagree about which members have failed', 'Use the same value on all nodes.'),
        ('setting', 'mgrepl.inactive_timeout', 'nodes disagree about which members have failed', 'Use the same value on all nodes.'),
        ('setting', 'max_connections', 'a transaction that fits into one node''s lock table can stall a node with a smaller one', 'Use the same value on all nodes.'),
        ('setting', 'max_locks_per_transaction', 'a transaction that fits into one node''s lock table can stall a node with a smaller one', 'Use the same value on all nodes.'),
        ('setting', 'max_prepared_transactions', 'a transaction that one node could prepare is refused because of the lower limit on another', 'Use the same value on all nodes.'),
        ('setting', 'shared_preload_libraries', 'the effects of a library are missing on nodes that do not load it', 'Use the same value on all nodes.'),
        ('role', NULL, 'privileges depend on the node, and a statement can fail on some nodes', 'Compare mgrepl.definitions(), and correct the node that is wrong with SET mgrepl.replicate = off.'),
        ('database', NULL, 'statements on the database are skipped on nodes that lack it', 'Run CREATE DATABASE on a node that lacks it. Nodes that already have the database keep its contents.'),
        ('node', 'clock', 'timestamps in data and logs are not comparable between nodes', 'Run chrony or another NTP client on every node.'),
        ('node', 'answer', 'the node is busy or is not applying writesets', 'Check mgrepl.activity on that node.')
    )
    SELECT o.node, r.finding, r.why, r.remedy
    FROM own o, LATERAL (VALUES
        (o.f ->> 'node_state' = 'INCONSISTENT', 'its data differs', 'the node takes no part in the cluster',
            'Check node_state_reason in mgrepl.status on that node, then run SELECT mgrepl.rebuild().'),
        (o.f ->> 'set_aside' <> '0', 'writesets were skipped by majority vote', 'these transactions are lost, although their clients may have seen COMMIT succeed',
            'Check set_aside_last in mgrepl.status, and the server log.'),
        (o.f ->> 'definitions_differ' <> '0', 'definitions differed after a statement', 'a later statement can fail on this node only',
            'Find the objects in the server log, and compare mgrepl.definitions() on two nodes.'),
        (o.f ? 'does not run', 'mgrepl processes are not running: ' || (o.f ->> 'does not run'), 'their work is not done', 'Check the server log, and increase max_worker_processes.'),
        (o.f ? 'databases kept', 'databases that other nodes have dropped are still there: ' || (o.f ->> 'databases kept'), 'they contain objects that only this node has, or sessions are connected to them',
            'Drop or rename them on that node.'),
        (o.f ? 'database not replicated', 'databases that are not replicated contain data: ' || (o.f ->> 'database not replicated'), 'their contents differ between nodes, and are lost with a node',
            'Add them to mgrepl.databases, then run mgreplctl add-database on the node whose contents you want to keep.'),
        (o.f ? 'database to add', 'mgrepl.databases names databases that are not replicated: ' || (o.f ->> 'database to add'), 'the setting does not affect existing databases',
            'Run mgreplctl add-database on the node whose contents you want to keep.'),
        (o.f ? 'database being added', 'mgreplctl add-database has not finished: ' || (o.f ->> 'database being added'), 'the database is unavailable meanwhile',
            'If the command is no longer running, repeat it.'),
        (o.f ? 'database replaced', 'databases that mgreplctl add-database has replaced are still there: ' || (o.f ->> 'database replaced'), 'they still occupy disk space',
            'Drop them when their contents are no longer needed.'),
        (o.f ? 'old data kept', 'data that a state transfer has replaced is still there: ' || (o.f ->> 'old data kept'), 'it still occupies disk space',
            'Remove these directories from the data directory when their contents are no longer needed.'),
        (o.f ? 'not archived', 'its WAL is not archived, from ' || (o.f ->> 'not archived') || ' on', 'pg_wal grows until its disk is full, and point-in-time recovery is not possible',
            'See the server log for the cause.'),
        (o.f ? 'waits for', 'commits of all nodes have waited for ' || (o.f ->> 'waits for'), 'it commits more slowly than the others write',
            'Check its disk, its CPU load and sessions that hold locks. Meanwhile, run SELECT mgrepl.desync(true) on that node.'),
        (o.f ? 'waits for a restart', 'settings wait for a restart: ' || (o.f ->> 'waits for a restart'), 'the values in the configuration file are not in effect', 'Restart the server. The other nodes keep running.'),
        (o.f ->> 'wal_level' = 'minimal', 'wal_level is minimal', 'this node cannot be a donor, and its WAL contains no restore points of mgrepl.mark()', 'Set wal_level = replica, and restart.'),
        ((o.f ->> 'max_wal_senders')::integer < 2, 'max_wal_senders is ' || (o.f ->> 'max_wal_senders'), 'a state transfer from this node needs two WAL senders', 'Set max_wal_senders = 10, and restart.'),
        (o.f ->> 'fsync' = 'off' OR o.f ->> 'full_page_writes' = 'off', 'fsync or full_page_writes is off', 'an operating system crash can corrupt its data',
            'Turn both on. Commits do not wait for them.'),
        (o.local AND o.apart, 'its address is ' || coalesce(nullif(o.f ->> 'mgrepl.node_address', ''), o.f ->> 'mgrepl.listen_address'),
            'the address is reachable only from this machine', 'Set mgrepl.listen_address or mgrepl.node_address to an address that the other nodes can reach, and restart.'),
        (NOT o.local AND o.f ->> 'listen_addresses' IN ('', 'localhost', '127.0.0.1'), 'PostgreSQL listens on this machine only', 'this node cannot be a donor for other machines',
            'Set listen_addresses = ''*'', and restart.'),
        (NOT o.local AND o.f ->> 'encrypted' = 'off' AND o.f ->> 'mgrepl.key_file' = '', 'the nodes have no keys', 'anyone who can connect to ' || (o.f ->> 'mgrepl.listen_address') || ' can change all data',
            'Generate keys with mgreplctl keygen. If only members can connect to that address, set mgrepl.key_file = ''none''.'),
        (starts_with(o.f ->> 'mgrepl.key_file', (o.f ->> 'data_directory') || '/'), 'mgrepl.key_file is in the data directory', 'every copy and backup contains this node''s secret key',
            'Move it elsewhere, and restart.'),
        ((o.f ->> 'room for the log')::numeric + (o.f ->> 'log_bytes')::numeric < (o.f ->> 'mgrepl.gcache_size')::numeric + (o.f ->> 'mgrepl.gcache_keep_pages_size')::numeric,
            'its disk has ' || pg_size_pretty((o.f ->> 'room for the log')::bigint) || ' left for the log', 'the log can grow to '
            || pg_size_pretty((o.f ->> 'mgrepl.gcache_size')::bigint + (o.f ->> 'mgrepl.gcache_keep_pages_size')::bigint) || ' for a node that was offline; with less space, that node needs a state transfer',
            'Free some space, or lower mgrepl.gcache_size or mgrepl.gcache_keep_pages_size.'),
        ((o.f ->> 'max_locks_per_transaction')::bigint * ((o.f ->> 'max_connections')::bigint + (o.f ->> 'max_prepared_transactions')::bigint) < (o.f ->> 'relations')::bigint,
            'its lock table is too small for the number of tables and indexes', 'pg_dump fails, and replicated transactions that touch many tables stall on this node',
            'Increase max_locks_per_transaction on all nodes, and restart them one at a time.'),
        (o.f ? 'collation was made by', 'the database''s indexes were built with another collation version: ' || (o.f ->> 'collation was made by'),
            'indexes on text can miss rows', 'Run REINDEX DATABASE, then ALTER DATABASE ... REFRESH COLLATION VERSION.')
    ) AS r (is_so, finding, why, remedy) WHERE r.is_so
    UNION ALL
    SELECT f.node, 'has received nothing from ' || f.name || ' for ' || f.value || ' ms', r.why, r.remedy
    FROM fact f LEFT JOIN mgrepl.members m ON m.name = f.name, LATERAL (SELECT
        CASE WHEN m.role = 'arbitrator' THEN 'the arbitrator is down, a firewall blocks it, or its peers_file lacks this node''s key' ELSE 'that node is down, or a firewall blocks it' END,
        CASE WHEN m.role = 'arbitrator' THEN 'Check its log. SELECT line FROM mgrepl.keys produces a new peers_file, which it reloads on SIGHUP.' ELSE 'Test the connection between the two nodes in both directions.' END
    ) AS r (why, remedy) WHERE f.kind = 'deaf'
    UNION ALL
    SELECT k.name, 'it is admitted but is not a member', 'it is down or has left, so the cluster tolerates fewer failures', 'Check mgrepl.status and the server log on that node. If it is permanently gone, run mgreplctl expel on a member.'
    FROM mgrepl.keys k WHERE NOT EXISTS (SELECT FROM mgrepl.members m WHERE m.name = k.name) AND EXISTS (SELECT FROM mgrepl.members m WHERE m.is_self)
    UNION ALL
    SELECT (SELECT string_agg(n.key, ', ' ORDER BY n.key) FROM pg_catalog.jsonb_each_text(d.nodes) n),
        pg_catalog.concat_ws(' ', d.kind, d.name, 'differs:', (SELECT string_agg(n.value, ', ' ORDER BY n.key) FROM pg_catalog.jsonb_each_text(d.nodes) n)), m.why, m.remedy
    FROM mgrepl.drift d JOIN must m ON m.kind = d.kind AND d.name = coalesce(m.name, d.name)
    UNION ALL
    SELECT string_agg(m.name, ', ' ORDER BY m.name), 'two nodes and no arbitrator', 'if one node is lost, the other cannot distinguish a crash from a network partition, and stops',
        'Add a node or an arbitrator. mgrepl-arbitrator holds no data and needs few resources.'
    FROM mgrepl.members m HAVING count(*) = 2 AND NOT EXISTS (SELECT FROM mgrepl.member_health h WHERE h.absent_since IS NOT NULL);
COMMENT ON VIEW mgrepl.advice IS
'configuration problems on any member, with their consequences and remedies';
COMMENT ON COLUMN mgrepl.advice.node IS 'affected node or nodes';
COMMENT ON COLUMN mgrepl.advice.finding IS 'the problem';
COMMENT ON COLUMN mgrepl.advice.why IS 'why it matters';
COMMENT ON COLUMN mgrepl.advice.remedy IS 'recommended action';

GRANT EXECUTE ON FUNCTION mgrepl.fact_rows() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.drift, mgrepl.versions, mgrepl.advice TO pg_monitor, mgrepl_admin;

-- Skipped writesets -----------------------------------------------------------

CREATE FUNCTION mgrepl.skipped_writeset_list(
    OUT seqno bigint, OUT origin_id bigint, OUT submitted_at timestamptz, OUT bytes bigint,
    OUT inserts bigint, OUT updates bigint, OUT deletes bigint, OUT statements bigint,
    OUT tables text[], OUT error text, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_skipped_writeset_rows';
REVOKE ALL ON FUNCTION mgrepl.skipped_writeset_list() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.skipped_writeset_list() IS
'internal: the rows of mgrepl.skipped_writesets';

CREATE VIEW mgrepl.skipped_writesets AS
    SELECT s.seqno, s.origin_id, s.submitted_at, s.bytes, s.inserts, s.updates, s.deletes, s.statements,
           (SELECT pg_catalog.array_agg(DISTINCT t) FROM pg_catalog.unnest(s.tables) AS t) AS tables, s.error, s.database
    FROM mgrepl.skipped_writeset_list() AS s
    ORDER BY s.seqno;
COMMENT ON VIEW mgrepl.skipped_writesets IS
'writesets that were skipped by majority vote and are stored on this node';
COMMENT ON COLUMN mgrepl.skipped_writesets.seqno IS 'seqno of the writeset';
COMMENT ON COLUMN mgrepl.skipped_writesets.origin_id IS 'member ID that its origin had at that time';
COMMENT ON COLUMN mgrepl.skipped_writesets.submitted_at IS 'time of the COMMIT, by the clock of the origin';
COMMENT ON COLUMN mgrepl.skipped_writesets.bytes IS 'size of the writeset';
COMMENT ON COLUMN mgrepl.skipped_writesets.inserts IS 'number of inserted rows';
COMMENT ON COLUMN mgrepl.skipped_writesets.updates IS 'number of updated rows';
COMMENT ON COLUMN mgrepl.skipped_writesets.deletes IS 'number of deleted rows';
COMMENT ON COLUMN mgrepl.skipped_writesets.statements IS 'number of replicated statements, such as DDL and TRUNCATE';
COMMENT ON COLUMN mgrepl.skipped_writesets.tables IS 'tables whose rows it changes or locks; null if there are none';
COMMENT ON COLUMN mgrepl.skipped_writesets.error IS 'reason why the file cannot be read; null if it can';
COMMENT ON COLUMN mgrepl.skipped_writesets.database IS 'database of the writeset; null if it was dropped';
GRANT EXECUTE ON FUNCTION mgrepl.skipped_writeset_list() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.skipped_writesets TO pg_monitor, mgrepl_admin;

CREATE FUNCTION mgrepl.skipped_writeset_sql(seqno bigint) RETURNS SETOF text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_skipped_writeset_sql';
REVOKE ALL ON FUNCTION mgrepl.skipped_writeset_sql(bigint) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.skipped_writeset_sql(bigint) IS
'a skipped writeset as an SQL script that repeats its changes, one statement or comment per row; superusers only';

CREATE FUNCTION mgrepl.replay_skipped_part(seqno bigint, part integer) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_replay_skipped_part';
REVOKE ALL ON FUNCTION mgrepl.replay_skipped_part(bigint, integer) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.replay_skipped_part(bigint, integer) IS
'internal: repeats the changes to one table that mgrepl.skipped_writeset_sql() could not decode in advance';

-- Background verification ------------------------------------------------------

CREATE FUNCTION mgrepl.verify(wait boolean DEFAULT true) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_verify';
REVOKE ALL ON FUNCTION mgrepl.verify(boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.verify(boolean) IS
'compares the tables of all members now, at full speed; see mgrepl.verify_findings for the result';

CREATE FUNCTION mgrepl.verify_finding_list(
    OUT table_name text, OUT result text, OUT nodes text, OUT seqno bigint, OUT found_at timestamptz,
    OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_verify_finding_rows';
REVOKE ALL ON FUNCTION mgrepl.verify_finding_list() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.verify_finding_list() IS
'internal: rows of the view mgrepl.verify_findings';

CREATE VIEW mgrepl.verify_findings AS
    SELECT f.table_name, f.result, f.nodes, f.seqno, f.found_at, f.database
    FROM mgrepl.verify_finding_list() AS f;
COMMENT ON VIEW mgrepl.verify_findings IS
'tables that verification found to differ between members, or could not compare';
COMMENT ON COLUMN mgrepl.verify_findings.table_name IS 'qualified name of the table; null for the list of tables';
COMMENT ON COLUMN mgrepl.verify_findings.result IS 'rows differ, rows may differ, definition differs or not compared';
COMMENT ON COLUMN mgrepl.verify_findings.nodes IS 'members that differ from the majority; all members if there is no majority';
COMMENT ON COLUMN mgrepl.verify_findings.seqno IS 'seqno at which the difference was confirmed';
COMMENT ON COLUMN mgrepl.verify_findings.found_at IS 'time of the finding';
COMMENT ON COLUMN mgrepl.verify_findings.database IS 'database of the table';

CREATE FUNCTION mgrepl.verify_total_rows(
    OUT passes bigint, OUT running_since timestamptz, OUT finished_at timestamptz,
    OUT nodes integer, OUT tables integer, OUT rows bigint)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL RESTRICTED
AS 'MODULE_PATHNAME', 'mgrepl_verify_total_rows';
REVOKE ALL ON FUNCTION mgrepl.verify_total_rows() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.verify_total_rows() IS
'internal: the row of the view mgrepl.stat_verify';

CREATE VIEW mgrepl.stat_verify AS
    SELECT t.passes, t.running_since, t.finished_at, t.nodes, t.tables, t.rows FROM mgrepl.verify_total_rows() AS t;
COMMENT ON VIEW mgrepl.stat_verify IS
'progress of background verification';
COMMENT ON COLUMN mgrepl.stat_verify.passes IS 'passes completed since server start';
COMMENT ON COLUMN mgrepl.stat_verify.running_since IS 'start time of the current pass; null if none is running';
COMMENT ON COLUMN mgrepl.stat_verify.finished_at IS 'end time of the last complete pass';
COMMENT ON COLUMN mgrepl.stat_verify.nodes IS 'fewest members that took part in a comparison of that pass';
COMMENT ON COLUMN mgrepl.stat_verify.tables IS 'tables that the pass compared completely';
COMMENT ON COLUMN mgrepl.stat_verify.rows IS 'rows that the pass compared';

GRANT EXECUTE ON FUNCTION mgrepl.verify(boolean) TO mgrepl_admin;
GRANT EXECUTE ON FUNCTION mgrepl.verify_finding_list(), mgrepl.verify_total_rows() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.verify_findings, mgrepl.stat_verify TO pg_monitor, mgrepl_admin;

-- Cluster-wide locks ----------------------------------------------------------

CREATE FUNCTION mgrepl.lock_list(
    OUT node text, OUT pid integer, OUT locktype text, OUT relation regclass,
    OUT key bigint, OUT key2 integer, OUT mode text, OUT granted boolean, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_lock_rows';
REVOKE ALL ON FUNCTION mgrepl.lock_list() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.lock_list() IS
'internal: rows of the view mgrepl.locks';

CREATE VIEW mgrepl.locks AS
    SELECT l.node, l.pid, l.locktype, l.relation, l.key, l.key2, l.mode, l.granted, l.database
    FROM mgrepl.lock_list() AS l;
COMMENT ON VIEW mgrepl.locks IS
'cluster-wide locks that sessions in transparent mode hold or await, on all nodes';
COMMENT ON COLUMN mgrepl.locks.node IS 'node of the session; null if it is no longer a member';
COMMENT ON COLUMN mgrepl.locks.pid IS 'process ID on that node';
COMMENT ON COLUMN mgrepl.locks.locktype IS 'relation, tuple or advisory';
COMMENT ON COLUMN mgrepl.locks.relation IS 'table; null for an advisory lock, and in another database';
COMMENT ON COLUMN mgrepl.locks.key IS 'advisory key or its first part, or the hash of a row''s key';
COMMENT ON COLUMN mgrepl.locks.key2 IS 'second part of an advisory key of two integers';
COMMENT ON COLUMN mgrepl.locks.mode IS 'lock mode';
COMMENT ON COLUMN mgrepl.locks.granted IS 'true if the lock is held, false if it is awaited';
COMMENT ON COLUMN mgrepl.locks.database IS 'database of the session';

GRANT EXECUTE ON FUNCTION mgrepl.lock_list() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.locks TO pg_monitor, mgrepl_admin;

-- Conflicts -------------------------------------------------------------------

CREATE FUNCTION mgrepl.conflict_list(
    OUT occurred_at timestamptz, OUT kind text, OUT relid oid, OUT table_name text, OUT key text,
    OUT winner_node text, OUT winner_seqno bigint, OUT pid integer, OUT usename text,
    OUT application_name text, OUT statement text, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_conflict_rows';
COMMENT ON FUNCTION mgrepl.conflict_list() IS 'internal: rows of the view mgrepl.conflicts';

CREATE VIEW mgrepl.conflicts AS
    SELECT c.occurred_at, c.kind, c.relid, c.table_name, c.key,
           (SELECT s.node_name FROM mgrepl.stat_node AS s) AS loser_node,
           c.winner_node, c.winner_seqno, c.pid, c.usename, c.application_name, c.statement,
           c.database
    FROM mgrepl.conflict_list() AS c;
COMMENT ON VIEW mgrepl.conflicts IS 'the last 256 conflicts that transactions of this node lost';
COMMENT ON COLUMN mgrepl.conflicts.occurred_at IS 'time of the failure';
COMMENT ON COLUMN mgrepl.conflicts.kind IS 'certification, or abort by an applier';
COMMENT ON COLUMN mgrepl.conflicts.relid IS 'OID of the table; null if unknown or in another database';
COMMENT ON COLUMN mgrepl.conflicts.table_name IS 'qualified name of the table';
COMMENT ON COLUMN mgrepl.conflicts.key IS 'key of the row; null if unknown, not readable or in another database';
COMMENT ON COLUMN mgrepl.conflicts.loser_node IS 'this node';
COMMENT ON COLUMN mgrepl.conflicts.winner_node IS 'node of the winning transaction';
COMMENT ON COLUMN mgrepl.conflicts.winner_seqno IS 'its seqno; null if it was not ordered yet';
COMMENT ON COLUMN mgrepl.conflicts.pid IS 'process ID of the losing session';
COMMENT ON COLUMN mgrepl.conflicts.usename IS 'user of that session';
COMMENT ON COLUMN mgrepl.conflicts.application_name IS 'application of that session';
COMMENT ON COLUMN mgrepl.conflicts.statement IS 'its last statement that changed the table';
COMMENT ON COLUMN mgrepl.conflicts.database IS 'database of the table; null if it was dropped';

CREATE FUNCTION mgrepl.conflict_count_list(
    OUT relid oid, OUT table_name text, OUT cert_failures bigint, OUT bf_aborts bigint,
    OUT last_conflict timestamptz, OUT database text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_conflict_count_rows';
COMMENT ON FUNCTION mgrepl.conflict_count_list() IS
'internal: rows of the view mgrepl.stat_conflicts';

CREATE VIEW mgrepl.stat_conflicts AS
    SELECT c.relid, c.table_name, c.cert_failures + c.bf_aborts AS conflicts,
           c.cert_failures, c.bf_aborts, c.last_conflict, c.database
    FROM mgrepl.conflict_count_list() AS c;
COMMENT ON VIEW mgrepl.stat_conflicts IS 'conflicts that this node lost since its start, by table';
COMMENT ON COLUMN mgrepl.stat_conflicts.relid IS 'OID of the table; null if unknown or in another database';
COMMENT ON COLUMN mgrepl.stat_conflicts.table_name IS 'qualified name of the table';
COMMENT ON COLUMN mgrepl.stat_conflicts.conflicts IS 'sum of the next two columns';
COMMENT ON COLUMN mgrepl.stat_conflicts.cert_failures IS 'failed certifications';
COMMENT ON COLUMN mgrepl.stat_conflicts.bf_aborts IS 'transactions that an applier aborted';
COMMENT ON COLUMN mgrepl.stat_conflicts.last_conflict IS 'time of the latest one';
COMMENT ON COLUMN mgrepl.stat_conflicts.database IS 'database of the table; null if it was dropped';

GRANT SELECT ON mgrepl.conflicts, mgrepl.stat_conflicts TO PUBLIC;

-- Default privileges ----------------------------------------------------------

-- ALTER DEFAULT PRIVILEGES is meant for an application's objects.  It must not give a role the
-- functions that are taken from PUBLIC above, nor a place beside them for functions of the same name.
DO $$
DECLARE
    statement text;
BEGIN
    FOR statement IN
        SELECT DISTINCT pg_catalog.format('REVOKE %s FROM %s', o.what, CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE a.grantee::pg_catalog.regrole::text END)
        FROM (SELECT 'n', n.nspowner, 'CREATE ON SCHEMA mgrepl' FROM pg_catalog.pg_namespace n WHERE n.nspname = 'mgrepl'
              UNION ALL
              SELECT 'f', p.proowner, pg_catalog.format('ALL ON FUNCTION %s', p.oid::pg_catalog.regprocedure)
              FROM pg_catalog.pg_proc p WHERE p.pronamespace = 'mgrepl'::pg_catalog.regnamespace AND p.proname IN (
                  'lock_list', 'verify', 'verify_finding_list', 'verify_total_rows',
                  'activity_list', 'admission_cluster', 'admission_list', 'adopt_position', 'bootstrap', 'capture_row', 'desync', 'expel',
                  'enable_commit_tokens', 'forget_local_changes', 'check_donors', 'forget_member',
                  'fact_rows', 'facts', 'gcache_freeze', 'gcache_unfreeze', 'install_capture', 'invite', 'join', 'known_keys', 'leave',
                  'invitation_create', 'invitation_seal', 'make_database', 'mark', 'rebuild', 'run_as_owner', 'stat_reset',
                  'replay_skipped_part', 'skipped_writeset_list', 'skipped_writeset_sql')
        ) AS o (kind, owner, what)
        JOIN pg_catalog.pg_default_acl d ON d.defaclobjtype::text = o.kind AND d.defaclrole = o.owner AND d.defaclnamespace = 0,
        pg_catalog.aclexplode(d.defaclacl) a
        WHERE a.grantee NOT IN (o.owner, 'mgrepl_admin'::pg_catalog.regrole, 'pg_monitor'::pg_catalog.regrole)
    LOOP
        EXECUTE statement;
    END LOOP;
END
$$;
