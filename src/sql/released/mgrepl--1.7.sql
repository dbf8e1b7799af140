/* src/sql/mgrepl.sql - what CREATE EXTENSION mgrepl makes, with the other parts here; see docs/internals/releases.md */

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

CREATE VIEW mgrepl.stat_waits AS
    SELECT s.*
    FROM (SELECT pg_catalog.jsonb_object_agg(r.name, r.value) FROM mgrepl.status_rows() AS r) AS j (rows),
         pg_catalog.jsonb_to_record(j.rows) AS s (
            sync_waits bigint, time_sync_us bigint, lock_requests bigint, lock_waits bigint, time_lock_us bigint,
            local_commits bigint, local_retries bigint, since timestamptz);
COMMENT ON VIEW mgrepl.stat_waits IS 'waits of this node''s statements for current data and cluster-wide locks, one row';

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
        WHERE a.attrelid IN ('mgrepl.stat_node'::regclass, 'mgrepl.stat_members'::regclass, 'mgrepl.stat_commit'::regclass, 'mgrepl.stat_apply'::regclass,
                             'mgrepl.stat_waits'::regclass)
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

-- See mgrepl_owner_path() in src/pg/util/as_owner.h.
CREATE FUNCTION mgrepl.path_of(relation regclass) RETURNS text
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_path_of';
COMMENT ON FUNCTION mgrepl.path_of(regclass) IS
'internal: the search_path under which a table with its indexes can be read';

-- No REVOKE: it checks the caller's privileges itself.
CREATE FUNCTION mgrepl.table_hash(relation regclass) RETURNS text
LANGUAGE C STABLE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_table_hash';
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
            'connection ' || nullif((to_jsonb(w) ->> 'fdwconnection')::regproc, 0)::regprocedure,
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
-- its own copies of these functions.  Only a superuser can create those for a repair.  Other roles
-- cannot declare C functions, so the library recognizes a stub (src/pg/hooks/compare_functions.h).
CREATE FUNCTION mgrepl.temporary_functions(for_repair boolean) RETURNS text
LANGUAGE sql STABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
SET standard_conforming_strings = on
SET quote_all_identifiers = off
AS $$
    SELECT string_agg(CASE WHEN p.probin IS NULL OR p.proname = 'run_as_owner'
        THEN regexp_replace(pg_get_functiondef(p.oid), 'mgrepl\.(\w+\()', 'pg_temp.\1', 'g')
        ELSE format('CREATE OR REPLACE FUNCTION pg_temp.%I(%s) RETURNS %s LANGUAGE plpgsql %s SET search_path = pg_catalog, pg_temp AS %L',
            p.proname, pg_get_function_arguments(p.oid), pg_get_function_result(p.oid),
            CASE p.provolatile WHEN 's' THEN 'STABLE' END, 'BEGIN RAISE ''this function needs the library of mgrepl''; END')
        END, ';' ORDER BY f.place)
    FROM unnest('{table_hash,acl_text,definitions,large_objects_hash,own_database_hash,check_rows,check_difference}'::name[]
            || CASE WHEN for_repair THEN '{path_of,run_as_owner,repair_read,repair_remove,repair_add,repair_end}'::name[] END)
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
'internal: the replicated databases other than the current one';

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
GRANT SELECT ON mgrepl.stat_node, mgrepl.stat_members, mgrepl.stat_commit, mgrepl.stat_apply, mgrepl.stat_waits, mgrepl.activity TO pg_monitor, mgrepl_admin;

-- Tables that are here already are captured from now on.
SELECT mgrepl.install_capture();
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

-- Members that keep their votes ---------------------------------------------------

CREATE FUNCTION mgrepl.absent_rows(OUT name text, OUT address text, OUT role text, OUT weight integer)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_absent_rows';
COMMENT ON FUNCTION mgrepl.absent_rows() IS
'internal: the absent members in mgrepl.voters';

CREATE VIEW mgrepl.voters AS
    SELECT m.name, m.address, m.role, m.weight, true AS present FROM mgrepl.members AS m WHERE m.weight > 0
    UNION ALL
    SELECT a.name, a.address, a.role, a.weight, false FROM mgrepl.absent_rows() AS a;
COMMENT ON VIEW mgrepl.voters IS
'the nodes that count in the quorum, including those that have stopped or were evicted';
COMMENT ON COLUMN mgrepl.voters.name IS 'name of the node';
COMMENT ON COLUMN mgrepl.voters.address IS 'its last known replication address';
COMMENT ON COLUMN mgrepl.voters.role IS 'data or arbitrator';
COMMENT ON COLUMN mgrepl.voters.weight IS 'number of its votes';
COMMENT ON COLUMN mgrepl.voters.present IS 'true if it is in mgrepl.members; false if it only keeps its votes';
GRANT SELECT ON mgrepl.voters TO PUBLIC;

CREATE FUNCTION mgrepl.remove_vote(name text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_remove_vote';
REVOKE ALL ON FUNCTION mgrepl.remove_vote(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.remove_vote(text) IS
'internal: the part of mgrepl.expel() for a cluster without node keys';

-- Planned absences ----------------------------------------------------------------

CREATE FUNCTION mgrepl.turn_rows(OUT node text, OUT purpose text, OUT local_pid integer)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_turn_rows';
COMMENT ON FUNCTION mgrepl.turn_rows() IS 'internal: the row of mgrepl.turn';

CREATE VIEW mgrepl.turn AS SELECT * FROM mgrepl.turn_rows();
COMMENT ON VIEW mgrepl.turn IS 'the node to which the leader has granted maintenance';
COMMENT ON COLUMN mgrepl.turn.node IS 'name of that node; null if the turn is free';
COMMENT ON COLUMN mgrepl.turn.purpose IS 'work, drain, restart, rebuild, repair, leave, expel or space';
COMMENT ON COLUMN mgrepl.turn.local_pid IS 'the session of this node that has or awaits the turn';
GRANT SELECT ON mgrepl.turn TO PUBLIC;

CREATE FUNCTION mgrepl.check_turn(purpose text)
RETURNS TABLE (obstacle text, error text, hint text)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_turn';
COMMENT ON FUNCTION mgrepl.check_turn(text) IS
'internal: returns a row if the leader would refuse this node the turn';

CREATE FUNCTION mgrepl.check_restart() RETURNS TABLE (obstacle text, error text, hint text)
LANGUAGE sql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT * FROM mgrepl.check_turn('restart') $$;
COMMENT ON FUNCTION mgrepl.check_restart() IS
'returns a row if the cluster cannot spare this node for a restart now';

CREATE FUNCTION mgrepl.request_turn(purpose text)
RETURNS TABLE (obstacle text, error text, hint text)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_request_turn';
COMMENT ON FUNCTION mgrepl.request_turn(text) IS
'internal, for mgreplctl: requests the turn for this session; returns a row unless it is granted';

CREATE FUNCTION mgrepl.end_turn() RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_end_turn';
COMMENT ON FUNCTION mgrepl.end_turn() IS 'internal: withdraws the request of this session';

CREATE FUNCTION mgrepl.take_turn_to_expel(name text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_take_turn_to_expel';
COMMENT ON FUNCTION mgrepl.take_turn_to_expel(text) IS
'internal: the part of mgrepl.expel() for a current member';

REVOKE ALL ON FUNCTION mgrepl.request_turn(text), mgrepl.take_turn_to_expel(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.request_turn(text) TO mgrepl_admin;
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
-- rotate.sql adds a second key to a node's row, and a row for the transfer password.
CREATE FUNCTION mgrepl.admission_list() RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    grantee text;
    kept record;
    is_new boolean := false;
    file text := pg_read_file('pg_stat/mgrepl.peers', 0, 16777216, true);    -- MGREPL_ADMISSION_FILE
    cluster_uuid text := substring(file FROM '^# mgrepl_admission.nodes of cluster ([0-9a-f-]+)');
BEGIN
    PERFORM mgrepl.admission_cluster();     -- raises an error outside the main database
    IF to_regnamespace('mgrepl_admission') IS NULL THEN
        BEGIN
            CREATE SCHEMA mgrepl_admission;
            is_new := true;
        EXCEPTION WHEN duplicate_schema OR unique_violation THEN
            -- A simultaneous call has created it.  The check of the owner must be able to see it.
            IF NOT EXISTS (SELECT FROM pg_namespace n WHERE n.nspname = 'mgrepl_admission') THEN
                RAISE 'could not serialize access due to a concurrent change of the admitted nodes'
                    USING ERRCODE = 'serialization_failure';
            END IF;
        END;
    END IF;
    IF is_new THEN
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
        SELECT l[3] AS name, l[2] AS kind, coalesce(string_agg(l[1], ' ' ORDER BY line), '') AS key, s[1]::bigint AS since, n.key AS old_key
        FROM regexp_matches(file, '^(?:expelled|([0-9a-fA-F]{64}) (node|arbitrator)) (.+)$', 'gn') WITH ORDINALITY m (l, line)
        LEFT JOIN regexp_matches(file, '^#since ([0-9]+) (.+)$', 'gn') s ON s[2] = l[3]
        LEFT JOIN mgrepl_admission.nodes n ON n.cluster = cluster_uuid AND n.name = l[3]
        WHERE cluster_uuid = mgrepl.admission_cluster() AND (n.name IS NULL OR s[1]::bigint > coalesce(n.since, 0))
        GROUP BY 1, 2, 4, 5
    LOOP
        -- The file does not tell whether a key that has made way was expelled.
        IF length(kept.old_key) = 64 AND strpos(kept.key, kept.old_key) = 0 THEN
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
    IF current_database() <> current_setting('mgrepl.database') THEN
        RAISE 'nodes can be invited and expelled only in the main database' USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = format('Connect to database "%s".', current_setting('mgrepl.database'));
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
-- src/sst/invitation.h describes the protocol.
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
            HINT = 'Choose another name. To replace that node, stop its server first; the new node takes over its votes.';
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

    -- Format 3 makes the joiner verify its donor as this node does.  An arbitrator has no donor.
    SELECT CASE WHEN NOT arbitrator AND current_setting('mgrepl.sst_conninfo') ~ 'channel_binding[[:space:]]*=[[:space:]]*''?require'
                THEN 'mgrepl3:' || secret || left(encode(sha256(decode(secret, 'hex')), 'hex'), 8) ELSE c.token END,
           c.invitation, c.verifier INTO token, invitation_id, encrypted_verifier
    FROM mgrepl.invitation_create() c, split_part(c.token, ':', 2) secret;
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
    cluster_uuid text;
    is_absent boolean := EXISTS (SELECT FROM mgrepl.absent_rows() a WHERE a.name = expel.name);
BEGIN
    -- Without keys a node cannot be locked out, but an absent one can lose its vote.
    IF is_absent AND NOT EXISTS (SELECT FROM mgrepl.known_keys()) THEN
        PERFORM mgrepl.remove_vote(expel.name);
        RETURN;
    END IF;
    cluster_uuid := mgrepl.admission_cluster();
    PERFORM mgrepl.admission_list();
    LOCK TABLE mgrepl_admission.nodes IN SHARE ROW EXCLUSIVE MODE;  -- two calls must not each count on the other's node
    IF EXISTS (SELECT FROM mgrepl.known_keys() k WHERE k.own AND k.name = expel.name)
        OR expel.name = current_setting('mgrepl.node_name') THEN
        RAISE 'a node cannot expel itself' USING ERRCODE = 'object_in_use',
            HINT = 'Run the command on another member, or call mgrepl.leave() on this one.';
    END IF;
    IF NOT is_absent AND NOT EXISTS (SELECT FROM mgrepl.known_keys() k WHERE k.name = expel.name)
        AND NOT EXISTS (SELECT FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.name = expel.name) THEN
        RAISE 'no node named "%" is known', expel.name USING ERRCODE = 'undefined_object',
            HINT = 'List the known nodes with SELECT name FROM mgrepl.keys.';
    END IF;

    -- An expelled member falls silent, and only a majority can take it out of the view.  Without
    -- one no node can be invited or admitted either.
    IF EXISTS (SELECT FROM mgrepl.members m WHERE m.name = expel.name) THEN
        PERFORM mgrepl.take_turn_to_expel(expel.name);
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

CREATE FUNCTION mgrepl.is_symlink(path text) RETURNS boolean
AS 'MODULE_PATHNAME', 'mgrepl_is_symlink' LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION mgrepl.is_symlink(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.is_symlink(text) IS 'internal: whether a file is a symbolic link';

-- No REVOKE: it returns rows only to roles whose base backups contain these files.  Base backups
-- omit symbolic links, which can lead to secret keys outside the data directory.
CREATE FUNCTION mgrepl.transfer_files() RETURNS TABLE (name text, content bytea)
LANGUAGE sql VOLATILE PARALLEL UNSAFE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
    WITH directory AS (SELECT d FROM pg_ls_dir('.') d
        WHERE d !~ '^(base$|global$|pg_|pgsql_tmp|lost[+]found$)' AND (pg_stat_file(d, true)).isdir
            AND NOT mgrepl.is_symlink(d)),
    file AS (SELECT * FROM (SELECT NULL, pg_ls_dir('.')
            UNION ALL SELECT d, d || '/' || pg_ls_dir(d, true, false) FROM directory) AS f (d, path)
        WHERE path ~ '[.](conf|crt|crl|key|pem)$|^mgrepl[.](pgpass|hba)$' AND path !~ '(^|/)pgsql_tmp'
            AND NOT mgrepl.is_symlink(path))
    SELECT * FROM (SELECT path, pg_read_binary_file(path) FROM file
        UNION ALL SELECT d, NULL FROM directory WHERE d ~ '[.]d$' OR d IN (SELECT d FROM file)) f
    WHERE (SELECT rolsuper OR rolreplication AND pg_has_role(oid, to_regrole('mgrepl_transfer'), 'MEMBER')
        FROM pg_roles WHERE rolname = session_user)
$$;
COMMENT ON FUNCTION mgrepl.transfer_files() IS
'internal, for mgreplctl join: the configuration files in the data directory; the content of a directory is null';

-- Replacing node keys and the transfer password --------------------------------
-- mgreplctl calls these functions as a superuser, each in its own transaction.

CREATE FUNCTION mgrepl.next_key(announced text, activate boolean) RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_next_key';
REVOKE ALL ON FUNCTION mgrepl.next_key(text, boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.next_key(text, boolean) IS
'internal: generates or activates the next key of this node, and returns its public half';

CREATE FUNCTION mgrepl.password_create(public_keys bytea) RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_password_create';
REVOKE ALL ON FUNCTION mgrepl.password_create(bytea) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.password_create(bytea) IS
'internal: generates a password, and returns its verifier and an encrypted copy for each key';

CREATE FUNCTION mgrepl.secret_facts() RETURNS TABLE (name text, value text)
LANGUAGE sql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT 'keys of ' || l[2], string_agg(l[1], ' ')
    FROM regexp_matches(pg_read_file('pg_stat/mgrepl.peers', 0, 16777216, true), '^([0-9a-f]{64}) node (.+)$', 'gn') l
    GROUP BY l[2]
    UNION ALL
    SELECT 'transfer password', coalesce(substring(encode(pg_read_binary_file('mgrepl.pgpass', 0, 21, true), 'escape')
        FROM '^# id ([0-9a-f]{16})'), 'initial')
    FROM current_setting('mgrepl.sst_conninfo') c WHERE c ~ 'passfile *= *''?mgrepl[.]pgpass' AND c !~ '\mpassword *='
$$;
REVOKE ALL ON FUNCTION mgrepl.secret_facts() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.secret_facts() IS
'internal: the public keys that this node has stored, and the identifier of its transfer password';

CREATE FUNCTION mgrepl.await_fact(fact text, expected text) RETURNS void
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    deadline timestamptz := clock_timestamp() + interval '30 s';
    missing text;
BEGIN
    LOOP
        SELECT string_agg(m.name, ', ' ORDER BY m.name) INTO missing FROM (
            SELECT name FROM mgrepl.members WHERE role = 'data' UNION SELECT current_setting('mgrepl.node_name') EXCEPT
            SELECT f.node FROM mgrepl.fact_rows() f WHERE (f.kind, f.name, f.value) = ('own', fact, expected)) m;
        PERFORM pg_sleep(0.3);  -- also after success: a provider loads a changed file within 0.1 s
        EXIT WHEN missing IS NULL;
        IF clock_timestamp() > deadline THEN
            RAISE 'these members have not stored the %: %', fact, missing USING ERRCODE = 'object_not_in_prerequisite_state',
                HINT = 'Check that they are SYNCED and have version 1.4 of the extension, and see their server logs. Then repeat the command.';
        END IF;
    END LOOP;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.await_fact(text, text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.await_fact(text, text) IS
'internal: waits until all data members report this value';

-- The node's row goes from 'OLD' to 'OLD NEW' (announce) to 'NEW' (retire).  In between, the key file
-- is replaced (activate).  So the key in that file is accepted wherever the procedure stops.
CREATE FUNCTION mgrepl.rotate_key_step(step text, force boolean) RETURNS text
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    cluster_uuid text := mgrepl.admission_cluster();
    node text := current_setting('mgrepl.node_name');
    own_key text;
    keys text;
    new_key text;
    unaware text;
BEGIN
    PERFORM mgrepl.admission_list();
    LOCK TABLE mgrepl_admission.nodes IN SHARE ROW EXCLUSIVE MODE;
    own_key := (SELECT k.key FROM mgrepl.known_keys() k WHERE k.own);
    keys := coalesce((SELECT n.key FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.name = node), own_key);
    new_key := split_part(keys, ' ', 2);
    IF strpos(keys, own_key) = 0 THEN
        RAISE 'the key of this node is not admitted' USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'The node was expelled, or its key file was changed. Join again with a new token.';
    ELSIF step = 'announce' THEN
        IF new_key <> own_key THEN
            keys := own_key || ' ' || mgrepl.next_key(new_key, false);
        END IF;
    ELSIF step = 'activate' AND new_key <> '' THEN
        PERFORM mgrepl.await_fact('keys of ' || node, keys);
        SELECT string_agg(DISTINCT k.kind || ' ' || k.name, ', ') INTO unaware FROM mgrepl.known_keys() k
        WHERE coalesce(k.until > now(), true) AND k.name NOT IN (SELECT name FROM mgrepl.members WHERE role = 'data');
        IF unaware IS NOT NULL AND NOT force AND new_key <> own_key THEN
            RAISE 'the new key may be unknown to: %', unaware USING ERRCODE = 'object_not_in_prerequisite_state',
                DETAIL = 'The new key is announced, but this node still uses the old one.',
                HINT = 'Start or expel absent nodes, and repeat the command. For an arbitrator, write SELECT line FROM mgrepl.keys to its peers file, reload it, and use --force.';
        END IF;
        RETURN mgrepl.next_key(new_key, true);
    ELSIF step = 'retire' AND new_key = own_key THEN
        INSERT INTO mgrepl_admission.nodes (cluster, name, key)
        VALUES (cluster_uuid, split_part(keys, ' ', 1), 'expelled') ON CONFLICT DO NOTHING;
        keys := own_key;
    ELSE
        RAISE 'another command is replacing the key of this node' USING ERRCODE = 'object_in_use';
    END IF;
    INSERT INTO mgrepl_admission.nodes AS n (cluster, name, kind, key, since)
    VALUES (cluster_uuid, node, 'node', keys, split_part(mgrepl.gtid(), ':', 2)::bigint)
    ON CONFLICT (cluster, name) DO UPDATE SET kind = EXCLUDED.kind, key = EXCLUDED.key, since = greatest(EXCLUDED.since, n.since + 1);
    RETURN keys;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.rotate_key_step(text, boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.rotate_key_step(text, boolean) IS
'internal: one step of mgreplctl rotate-key';

-- See pg/admin/password.h.  The row has the verifier's salt as its kind, and the copies as its key.
CREATE FUNCTION mgrepl.rotate_password() RETURNS text
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    cluster_uuid text := mgrepl.admission_cluster();
    unfit text;
    created text[];
BEGIN
    SELECT string_agg(m.name, ', ' ORDER BY m.name) INTO unfit FROM (
        SELECT name FROM mgrepl.members WHERE role = 'data' EXCEPT
        SELECT f.node FROM mgrepl.fact_rows() f WHERE (f.kind, f.name) = ('own', 'transfer password')) m;
    IF unfit IS NOT NULL THEN
        RAISE 'these members cannot take a new transfer password: %', unfit USING ERRCODE = 'object_not_in_prerequisite_state',
            HINT = 'Each must respond, have version 1.4 of the extension, and have passfile=mgrepl.pgpass but no password in mgrepl.sst_conninfo.';
    END IF;
    PERFORM mgrepl.admission_list();
    LOCK TABLE mgrepl_admission.nodes IN SHARE ROW EXCLUSIVE MODE;

    -- The table takes precedence: known_keys() still has a key that was revoked a moment ago.
    SELECT string_to_array(mgrepl.password_create(decode(string_agg(k.key, ''), 'hex')), ' ') INTO created FROM (
        SELECT n.key FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.kind = 'node' UNION ALL
        SELECT k.key FROM mgrepl.known_keys() k WHERE k.kind = 'node' AND coalesce(k.until > now(), true)
            AND k.name NOT IN (SELECT n.name FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.key IS NOT NULL)) k;
    EXECUTE format('ALTER ROLE mgrepl_transfer PASSWORD %L', created[1]);
    INSERT INTO mgrepl_admission.nodes (cluster, name, kind, key)
    VALUES (cluster_uuid, ' password', split_part(created[1], '$', 2), created[2])
    ON CONFLICT (cluster, name) DO UPDATE SET kind = EXCLUDED.kind, key = EXCLUDED.key;
    RETURN left(created[2], 16);
END
$$;
REVOKE ALL ON FUNCTION mgrepl.rotate_password() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.rotate_password() IS
'internal: gives the transfer role a new password, and returns its identifier';

-- Returning without a majority -------------------------------------------------

CREATE FUNCTION mgrepl.resume() RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_resume';
REVOKE ALL ON FUNCTION mgrepl.resume() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.resume() TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.resume() IS
'restarts a cluster whose voters were moved or restored, from the most advanced one; all of them must run';

CREATE FUNCTION mgrepl.resume(accept_loss boolean) RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_resume';
REVOKE ALL ON FUNCTION mgrepl.resume(boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.resume(boolean) TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.resume(boolean) IS
'like mgrepl.resume(), but with accept_loss it continues even if acknowledged commits may be lost';

CREATE FUNCTION mgrepl.bootstrap(force boolean, replace boolean) RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_bootstrap';
REVOKE ALL ON FUNCTION mgrepl.bootstrap(boolean, boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.bootstrap(boolean, boolean) TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.bootstrap(boolean, boolean) IS
'like mgrepl.bootstrap(force), but with replace the new branch closes the old cluster even if this node is no member';

CREATE FUNCTION mgrepl.accept_log_loss() RETURNS boolean
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_accept_log_loss';
REVOKE ALL ON FUNCTION mgrepl.accept_log_loss() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.accept_log_loss() TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.accept_log_loss() IS
'lets this node start a new writeset log, because its volume is lost; true if the node was waiting for that volume';

CREATE FUNCTION mgrepl.last_view_rows(OUT name text, OUT sql_address text) RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_last_view_rows';
COMMENT ON FUNCTION mgrepl.last_view_rows() IS
'internal: the data nodes of the last view in which this data was SYNCED';

CREATE FUNCTION mgrepl.store_key(name text, key text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_store_key';
REVOKE ALL ON FUNCTION mgrepl.store_key(text, text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.store_key(text, text) IS
'internal: the last step of mgrepl.readmit()';

-- The file then has a later key than the table, which mgrepl.admission_list() writes back.
CREATE FUNCTION mgrepl.readmit(name text, key text, check_only boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET mgrepl.dirty_reads = on
AS $$
DECLARE
    cluster_uuid text := mgrepl.admission_cluster();
    suspect_ms bigint := (SELECT max(s.setting::bigint) FROM pg_settings s
        WHERE s.name IN ('mgrepl.suspect_timeout', 'mgrepl.wan_suspect_timeout'));
    deadline timestamptz := clock_timestamp() + (suspect_ms + 1000) * interval '1 ms';
BEGIN
    IF readmit.key !~ '^[0-9a-f]{64}$' THEN
        RAISE 'invalid public key' USING ERRCODE = 'invalid_parameter_value',
            HINT = 'A key has 64 hexadecimal digits. mgreplctl readmit prints it.';
    END IF;
    IF EXISTS (SELECT FROM mgrepl.known_keys() k WHERE k.listed AND (k.name, k.key) = (readmit.name, readmit.key)) THEN
        RETURN;
    END IF;
    IF NOT EXISTS (SELECT FROM mgrepl.secret_facts() f WHERE f.name = 'keys of ' || readmit.name) THEN
        RAISE 'the admission list has no data node "%"', readmit.name USING ERRCODE = 'undefined_object',
            HINT = 'An expelled node needs a new invitation. Replace a key of mgrepl.peers_file in that file.';
    END IF;
    IF EXISTS (SELECT FROM mgrepl.known_keys() k WHERE k.key = readmit.key AND k.name <> readmit.name)
        OR EXISTS (SELECT FROM mgrepl_admission.nodes n WHERE n.cluster = cluster_uuid AND n.name = readmit.key) THEN
        RAISE 'this key was revoked, or belongs to another node' USING ERRCODE = 'invalid_authorization_specification',
            HINT = 'Stop that node, remove its key file, and start it again.';
    END IF;

    -- A restored copy must not lock its original out.  A member that has just stopped still seems to run.
    WHILE EXISTS (SELECT FROM mgrepl.known_keys() k WHERE k.own AND k.name = readmit.name AND k.key <> readmit.key)
        OR EXISTS (SELECT FROM mgrepl.members m WHERE m.name = readmit.name AND NOT m.is_self AND m.silent_ms < suspect_ms)
    LOOP
        IF clock_timestamp() > deadline THEN
            RAISE 'node "%" is running with another key', readmit.name USING ERRCODE = 'object_in_use',
                HINT = 'To replace that node by a copy, stop it first.';
        END IF;
        PERFORM pg_sleep(0.1);
    END LOOP;
    IF NOT check_only THEN
        PERFORM mgrepl.store_key(readmit.name, readmit.key);
    END IF;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.readmit(text, text, boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.readmit(text, text, boolean) IS
'makes this node accept a new public key for a node that has lost its key; needs no majority';

-- After a move, absolute paths keep working until the old directory is removed.
CREATE FUNCTION mgrepl.foreign_paths() RETURNS SETOF text
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    path text;
    directory text;
BEGIN
    FOR path IN
        SELECT s.setting FROM pg_settings s WHERE s.name ~ '_(file|keyfile|dir|directory)$'
        UNION SELECT s.sourcefile FROM pg_settings s
        UNION SELECT m[1] FROM regexp_matches(current_setting('mgrepl.sst_conninfo'),
            '(?:passfile|sslcert|sslkey|sslrootcert|sslcrl) *= *''?([^ '']+)', 'g') m
    LOOP
        directory := substring(path FROM '^(/.*)/');
        WHILE directory <> current_setting('data_directory') LOOP
            BEGIN
                -- The lock file recognizes this server's own directory behind a symbolic link.
                IF (pg_stat_file(directory || '/global/pg_control', true)).size > 0 AND
                    pg_read_binary_file(directory || '/postmaster.pid', 0, 64, true)
                    IS DISTINCT FROM pg_read_binary_file('postmaster.pid', 0, 64) THEN
                    RETURN NEXT path;
                END IF;
            EXCEPTION WHEN OTHERS THEN
                NULL;   -- the server cannot read that directory
            END;
            directory := substring(directory FROM '^(/.*)/');
        END LOOP;
    END LOOP;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.foreign_paths() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.foreign_paths() IS
'internal: the configured paths that lead into another data directory';

-- Restoring a cluster in place ---------------------------------------------------

-- No REVOKE: these two check the caller themselves, because they also admit mgrepl_transfer.
CREATE FUNCTION mgrepl.close_for_restore(cluster uuid) RETURNS boolean
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_close_for_restore';
COMMENT ON FUNCTION mgrepl.close_for_restore(uuid) IS
'makes this node refuse clients, because its cluster is being restored; true if it was open';

CREATE FUNCTION mgrepl.reopen() RETURNS boolean
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_reopen';
COMMENT ON FUNCTION mgrepl.reopen() IS
'undoes mgrepl.close_for_restore() on this node; true if it was closed';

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
                RAISE 'permission denied for table %', TG_TABLE_NAME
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
'enables commit tokens in this database on all members, and sets the number of seqnos for which outcomes are kept';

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
'ok, drained, joining, lagging, disk_full, damaged or silent for a member; evicted, left, missing or damaged for a former member';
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

CREATE FUNCTION mgrepl.clear_damage() RETURNS boolean
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_clear_damage';
REVOKE ALL ON FUNCTION mgrepl.clear_damage() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.clear_damage() TO mgrepl_admin;
COMMENT ON FUNCTION mgrepl.clear_damage() IS
'checks this node''s data files after a repair, and removes its finding of damage; returns false if there is none';

CREATE FUNCTION mgrepl.check_start(OUT condition text, OUT database text, OUT error text,
    OUT hint text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_start';
REVOKE ALL ON FUNCTION mgrepl.check_start() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.check_start() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.check_start() IS
'lists what would make this node serve less after a restart than now';

CREATE FUNCTION mgrepl.check_members(OUT node text, OUT checked boolean)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_members';
REVOKE ALL ON FUNCTION mgrepl.check_members() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.check_members() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.check_members() IS
'runs check_start() on all data members; mgrepl.conditions then shows the results';

CREATE FUNCTION mgrepl.self_test(OUT patch text, OUT result text, OUT detail text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_self_test';
REVOKE ALL ON FUNCTION mgrepl.self_test() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.self_test() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.self_test() IS
'verifies each patch of the server by its behavior; result is passed, skipped or failed';

CREATE FUNCTION mgrepl.check_donors(OUT donor text, OUT error text, OUT hint text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_donors';
REVOKE ALL ON FUNCTION mgrepl.check_donors() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.check_donors() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.check_donors() IS
'makes the checks of a state transfer from each other member, and copies nothing; error is null on success';

CREATE FUNCTION mgrepl.check_donor(sql_address text) RETURNS TABLE (error text, hint text)
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_donor';
REVOKE ALL ON FUNCTION mgrepl.check_donor(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.check_donor(text) IS
'internal: returns a row if this node could not copy the data of that server';

-- No REVOKE: it checks for superuser or REPLICATION itself.
CREATE FUNCTION mgrepl.describe_donation(must_serve boolean,
    OUT gtid text, OUT server_version_num integer, OUT catalog_version integer,
    OUT block_size integer, OUT wal_segment_size bigint, OUT data_checksums boolean,
    OUT "collate" text, OUT ctype text, OUT locale_provider text, OUT collation_version text,
    OUT data_bytes bigint, OUT tablespaces jsonb, OUT extension_version text)
RETURNS record
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_describe_donation';
COMMENT ON FUNCTION mgrepl.describe_donation(boolean) IS
'internal: the result of mgrepl.donate(), without a GTID and without becoming a donor';

-- Conditions ------------------------------------------------------------------

CREATE FUNCTION mgrepl.condition_rows(OUT node text, OUT is_self boolean, OUT condition text,
    OUT database text, OUT forbids text[], OUT is_fault boolean, OUT finding text, OUT detail text,
    OUT why text, OUT remedy text, OUT command text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_condition_rows';
COMMENT ON FUNCTION mgrepl.condition_rows() IS 'internal: the rows of mgrepl.conditions';

CREATE VIEW mgrepl.conditions AS
    SELECT c.node, c.is_self, c.condition, c.database, c.forbids, c.is_fault, c.finding, c.detail,
        c.why, c.remedy, c.command
    FROM mgrepl.condition_rows() AS c;
COMMENT ON VIEW mgrepl.conditions IS
'why nodes withhold a service or warn, as this node knows it; empty if all is well';
COMMENT ON COLUMN mgrepl.conditions.node IS 'name of the node, or null for the whole cluster';
COMMENT ON COLUMN mgrepl.conditions.is_self IS 'whether it is this node';
COMMENT ON COLUMN mgrepl.conditions.condition IS 'stable code of the condition';
COMMENT ON COLUMN mgrepl.conditions.database IS 'the affected database, or null for all';
COMMENT ON COLUMN mgrepl.conditions.forbids IS 'the services that it forbids; empty for a warning';
COMMENT ON COLUMN mgrepl.conditions.is_fault IS 'false if the configuration asks for it';
COMMENT ON COLUMN mgrepl.conditions.finding IS 'the condition in words';
COMMENT ON COLUMN mgrepl.conditions.detail IS 'the evidence for it';
COMMENT ON COLUMN mgrepl.conditions.why IS 'why it matters';
COMMENT ON COLUMN mgrepl.conditions.remedy IS 'recommended action';
COMMENT ON COLUMN mgrepl.conditions.command IS
'SQL statement or mgreplctl command for that node; mgreplctl doctor checks whether it can run now';
GRANT SELECT ON mgrepl.conditions TO PUBLIC;

CREATE FUNCTION mgrepl.condition_type_rows(OUT condition text, OUT scope text, OUT forbids text[],
    OUT yields boolean, OUT finding text, OUT clears text, OUT remedy text)
RETURNS SETOF record
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_condition_type_rows';
COMMENT ON FUNCTION mgrepl.condition_type_rows() IS
'internal: all conditions that a node can have, as the manual lists them';

CREATE FUNCTION mgrepl.plan_steps(OUT node text, OUT finding text, OUT stage text,
    OUT command text, OUT loss text, OUT error text, OUT hint text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_plan_steps';
REVOKE ALL ON FUNCTION mgrepl.plan_steps() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.plan_steps() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.plan_steps() IS
'internal, for mgreplctl doctor: the commands of the conditions; error is null if one can run now';

-- Backup chains ---------------------------------------------------------------

CREATE FUNCTION mgrepl.backup_chain_rows(OUT node text, OUT is_self boolean, OUT state text,
    OUT last_backup timestamptz, OUT last_archived timestamptz)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_backup_chain_rows';
COMMENT ON FUNCTION mgrepl.backup_chain_rows() IS 'internal: the rows of mgrepl.backup_chains';

CREATE VIEW mgrepl.backup_chains AS
    SELECT c.node, c.is_self, c.state, c.last_backup, c.last_archived
    FROM mgrepl.backup_chain_rows() AS c;
COMMENT ON VIEW mgrepl.backup_chains IS
'for each data node, whether its last base backup and its WAL archive reach the present';
COMMENT ON COLUMN mgrepl.backup_chains.node IS 'name of the node';
COMMENT ON COLUMN mgrepl.backup_chains.is_self IS 'whether it is this node';
COMMENT ON COLUMN mgrepl.backup_chains.state IS
'continuous, stalled, broken, no_backup or off; null if the node is absent or has not reported it';
COMMENT ON COLUMN mgrepl.backup_chains.last_backup IS 'when its last base backup ended';
COMMENT ON COLUMN mgrepl.backup_chains.last_archived IS 'when it last archived a WAL file';
GRANT SELECT ON mgrepl.backup_chains TO PUBLIC;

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
COMMENT ON COLUMN mgrepl.databases.main IS 'true for the database that mgrepl.database names';
GRANT SELECT ON mgrepl.databases TO PUBLIC;

-- Cluster settings ------------------------------------------------------------

-- Both functions check the caller's ALTER SYSTEM privilege on the setting.
CREATE FUNCTION mgrepl.set(name text, value text) RETURNS boolean
LANGUAGE C VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS 'MODULE_PATHNAME', 'mgrepl_set';
COMMENT ON FUNCTION mgrepl.set(text, text) IS
'changes a setting on all present and future members; true if it takes effect only at a restart';

CREATE FUNCTION mgrepl.reset(name text) RETURNS boolean
LANGUAGE C VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS 'MODULE_PATHNAME', 'mgrepl_reset';
COMMENT ON FUNCTION mgrepl.reset(text) IS
'removes a setting from postgresql.auto.conf on all members; true if it takes effect only at a restart';

CREATE FUNCTION mgrepl.configured(OUT name text, OUT value text, OUT canonical text, OUT source text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_configured';
COMMENT ON FUNCTION mgrepl.configured() IS
'internal: the settings in this server''s configuration files and command line';

CREATE FUNCTION mgrepl.check_configuration() RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_check_configuration';
COMMENT ON FUNCTION mgrepl.check_configuration() IS
'raises an error if this server would not start with its present configuration files, or would start without mgrepl';
REVOKE ALL ON FUNCTION mgrepl.check_configuration() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.check_configuration() TO mgrepl_admin;

CREATE FUNCTION mgrepl.hba_overlaps(rules text, OUT earlier integer, OUT later integer, OUT effect text)
RETURNS SETOF record
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_hba_overlaps';
COMMENT ON FUNCTION mgrepl.hba_overlaps(text) IS
'internal: the pairs of access rules, counted from 0, that give one connection different methods';
REVOKE ALL ON FUNCTION mgrepl.hba_overlaps(text) FROM PUBLIC;

CREATE FUNCTION mgrepl.close_idle_session(pid integer) RETURNS boolean
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_close_idle_session';
COMMENT ON FUNCTION mgrepl.close_idle_session(integer) IS
'internal: ends a session of this drained server if it is idle, and never during a commit';
REVOKE ALL ON FUNCTION mgrepl.close_idle_session(integer) FROM PUBLIC;

CREATE FUNCTION mgrepl.restart_server() RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_restart_server';
COMMENT ON FUNCTION mgrepl.restart_server() IS
'internal: restarts this drained server in place, for mgreplctl restart';
REVOKE ALL ON FUNCTION mgrepl.restart_server() FROM PUBLIC;
-- Differences between nodes ---------------------------------------------------

CREATE FUNCTION mgrepl.database_facts() RETURNS TABLE (kind text, name text, value text)
LANGUAGE sql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT 'extension', quote_ident(e.extname), format('%s, files of %s', e.extversion, coalesce(a.default_version, 'none'))
    FROM pg_extension e LEFT JOIN pg_available_extensions() a ON a.name = e.extname
    UNION ALL
    SELECT 'schema', l.fact, l.value FROM mgrepl.local_facts() l
$$;
COMMENT ON FUNCTION mgrepl.database_facts() IS
'internal: the properties of the current database that this node reports to the other members';

-- What the notifier of each node tells of it (pg/facts.c).  Kind "own" is for mgrepl.advice,
-- everything else is meant to be the same on all nodes.  Settings that are a node's own by
-- nature are left out, and so is whatever may hold a password; those at their default, too.
CREATE FUNCTION mgrepl.facts() RETURNS TABLE (kind text, name text, value text)
LANGUAGE sql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
    WITH file AS MATERIALIZED (
        SELECT * FROM mgrepl.configured()
    ), setting AS MATERIALIZED (
        -- mgrepl's processes have values of their own for what a session can set.
        SELECT s.name, s.category, s.boot_val, s.source, s.unit, s.pending_restart,
            CASE WHEN s.source = 'override' AND s.context <> 'postmaster' THEN coalesce(f.canonical, s.boot_val) ELSE s.reset_val END AS value
        FROM pg_settings s LEFT JOIN file f ON f.name = s.name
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
    UNION ALL SELECT 'locale', k.key, k.value FROM db, jsonb_each_text(db.row) k
    WHERE k.key IN ('encoding', 'datlocprovider', 'datcollate', 'datctype', 'daticulocale', 'datlocale') AND k.value IS NOT NULL
    UNION ALL SELECT 'locale', 'version of its collation', pg_database_collation_actual_version(db.oid) FROM db
    UNION ALL
    SELECT 'setting', s.name, CASE
        WHEN s.category = 'Customized Options' AND s.name !~ '^mgrepl\.' THEN 'hash ' || left(md5(s.value), 8)
        WHEN s.name = 'session_preload_libraries' THEN left(regexp_replace(s.value, ', mgrepl$', ''), 200)
        WHEN s.unit IN ('B', 'kB', '8kB', 'MB') AND s.value ~ '^[1-9][0-9]*$'
            THEN pg_size_pretty(s.value::bigint * CASE s.unit WHEN 'B' THEN 1 WHEN 'kB' THEN 1024 WHEN '8kB' THEN 8192 ELSE 1048576 END)
        ELSE left(s.value, 200) || CASE WHEN s.value ~ '^[1-9][0-9]*$' THEN coalesce(' ' || s.unit, '') ELSE '' END END
    FROM setting s
    WHERE s.source <> 'default' AND s.value IS DISTINCT FROM s.boot_val
      AND (s.name, s.value) <> ('session_preload_libraries', 'mgrepl')   -- a member adds this itself, effective at its next reload
      AND (s.category !~ '^(Reporting and Logging|File Locations|Preset Options|Write-Ahead Log / (Archiving|Archive Recovery|Recovery Target)|Connections and Authentication / SSL)'
          OR s.name IN ('log_statement', 'log_connections', 'log_disconnections'))
      AND s.name NOT IN ('listen_addresses', 'port', 'unix_socket_directories', 'unix_socket_group', 'unix_socket_permissions', 'bonjour_name', 'cluster_name',
          'application_name', 'role', 'session_authorization', 'client_encoding', 'primary_conninfo', 'primary_slot_name',
          'synchronous_standby_names', 'krb_server_keyfile', 'mgrepl.node_name', 'mgrepl.node_address', 'mgrepl.listen_address', 'mgrepl.sql_address',
          'mgrepl.cluster_address', 'mgrepl.key_file', 'mgrepl.peers_file', 'mgrepl.weight', 'mgrepl.segment', 'mgrepl.appliers', 'mgrepl.transport',
          'mgrepl.drain', 'mgrepl.sst_donor', 'mgrepl.sst_conninfo', 'mgrepl.http_address', 'mgrepl.http_port', 'mgrepl.notify_command', 'mgrepl.gcache_dir')
    UNION ALL
    -- pg_settings omits the custom settings that no loaded library defines.
    (SELECT 'setting', lower(f.name), 'hash ' || left(md5(f.value), 8) FROM file f
    WHERE f.name NOT IN (SELECT s.name FROM setting s) AND f.name !~* '^(mgrepl|basic_archive)[.]' ORDER BY 2 LIMIT 200)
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
    SELECT d.kind, d.name, d.value FROM mgrepl.database_facts() d
    UNION ALL
    (SELECT 'tablespace', quote_ident(t.spcname), 'there' FROM pg_tablespace t WHERE t.spcname !~ '^pg_' ORDER BY t.spcname LIMIT 200)
    UNION ALL
    SELECT 'own', s.name, CASE WHEN s.unit = 'MB' AND s.value ~ '^[0-9]+$' THEN (s.value::bigint * 1048576)::text ELSE left(s.value, 200) END FROM setting s
    WHERE s.name IN ('data_checksums', 'data_directory', 'fsync', 'full_page_writes', 'listen_addresses', 'max_connections', 'max_locks_per_transaction',
        'max_prepared_transactions', 'max_wal_senders', 'wal_level', 'mgrepl.gcache_keep_pages_size', 'mgrepl.gcache_size',
        'mgrepl.cluster_address', 'mgrepl.key_file', 'mgrepl.listen_address', 'mgrepl.node_address', 'mgrepl.sql_address')
    UNION ALL
    SELECT 'own', f.name, f.value FROM mgrepl.secret_facts() f
    UNION ALL
    SELECT 'own', 'source of ' || f.name, right(f.source, 200) FROM file f
    WHERE f.name ~ '^(max_|shared_preload_libraries$|mgrepl[.](mode|databases?|suspect_timeout|inactive_timeout)$)'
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
    SELECT 'own', 'foreign paths', left(string_agg(p, ', ' ORDER BY p), 200) FROM mgrepl.foreign_paths() p HAVING count(*) > 0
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
'versions of PostgreSQL, mgrepl, the collation libraries and the time zone rules on each member';
COMMENT ON COLUMN mgrepl.versions.node IS 'name of the member';
COMMENT ON COLUMN mgrepl.versions.name IS 'name of the component';
COMMENT ON COLUMN mgrepl.versions.version IS 'version of the component';

-- src/sst/settings.h describes the entries, and src/pg/config/follow.c reports their states.
CREATE VIEW mgrepl.settings AS
    WITH fact AS MATERIALIZED (
        SELECT DISTINCT f.node, f.name, f.value FROM mgrepl.fact_rows() f WHERE f.kind IN ('own', 'node')
    ), node AS (
        SELECT f.node, pg_catalog.bool_or(f.name = 'lacks workers') AS follows
        FROM fact f GROUP BY f.node
        UNION ALL
        SELECT h.name, false FROM mgrepl.member_health h
        WHERE h.role = 'data' AND h.name NOT IN (SELECT f.node FROM fact f)
    )
    SELECT e[1] AS name, e[3] AS value, n.node,
        coalesce(pg_catalog.split_part(f.value, '|', 1), CASE WHEN n.follows THEN 'pending' ELSE 'deferred' END) AS state,
        CASE WHEN n.follows THEN (pg_catalog.regexp_match(f.value, '[|](.*)'))[1]
            ELSE 'the node is absent or did not respond' END AS detail
    FROM pg_catalog.pg_roles r, pg_catalog.unnest(r.rolconfig) item,
        pg_catalog.regexp_match(item, '^mgrepl_set[.]([^=]+)=([0-9]+)(?: (.*))?$') e
        CROSS JOIN node n LEFT JOIN fact f ON f.node = n.node AND f.name = pg_catalog.concat_ws(' ', 'entry', e[1], e[2])
    WHERE r.rolname = 'mgrepl_admin' AND e IS NOT NULL AND (e[3] IS NOT NULL OR f.value IS DISTINCT FROM 'applied')
    ORDER BY 1, 3;
COMMENT ON VIEW mgrepl.settings IS
'the settings made with mgrepl.set(), and their state on each data node';
COMMENT ON COLUMN mgrepl.settings.name IS 'name of the setting, in lower case';
COMMENT ON COLUMN mgrepl.settings.value IS 'the cluster''s value; null for a reset that is not in effect yet';
COMMENT ON COLUMN mgrepl.settings.node IS 'name of the node';
COMMENT ON COLUMN mgrepl.settings.state IS 'applied, pending, pending restart, deferred, overridden or rejected';
COMMENT ON COLUMN mgrepl.settings.detail IS 'the reason, or the node''s own value and its source';

-- A group without any usable member is reported through mgrepl.stat_groups.  Several addresses can
-- lead to one member.  This script precedes the view that it reads, hence PL/pgSQL.
CREATE FUNCTION mgrepl.group_member_advice() RETURNS TABLE (finding text, why text, remedy text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY
    WITH address AS (
        SELECT m.*, concat(m.host, ':' || m.port) AS address,
            bool_or(m.usable) OVER (PARTITION BY m.database, m.group_name,
                coalesce(m.member, concat(m.host, ':' || m.port))) AS is_served
        FROM mgrepl.stat_group_members m WHERE m.state <> 'unknown'
    ), g AS (
        SELECT format('group "%s" of database "%s"', a.group_name, a.database) AS name,
            count(DISTINCT coalesce(a.member, a.address)) AS members,
            count(DISTINCT coalesce(a.member, a.address)) FILTER (WHERE a.usable) AS usable,
            string_agg(format('%s (%s)', a.address, a.state), ', ' ORDER BY a.address)
                FILTER (WHERE NOT a.is_served AND a.state <> 'unlisted') AS lost,
            string_agg(format('%s (%s)', a.address, a.error), ', ' ORDER BY a.address)
                FILTER (WHERE a.state = 'login fails') AS refusing,
            bool_or(a.configured AND a.state IN ('unreachable', 'silent')) AS has_dead_address,
            string_agg(a.address, ', ' ORDER BY a.address)
                FILTER (WHERE NOT a.configured AND (a.usable OR a.state = 'unlisted')) AS missing
        FROM address a GROUP BY a.database, a.group_name
    )
    SELECT r.finding, r.why, r.remedy FROM g, LATERAL (VALUES
        (g.usable > 0 AND g.lost IS NOT NULL,
            format('%s has %s of %s members usable; not %s', g.name, g.usable, g.members, g.lost),
            'this node has fewer members to turn to if another one fails',
            'See mgrepl.stat_group_members. If a member is gone for good, call mgrepl.alter_group() with the current ones.'),
        (g.refusing IS NOT NULL, format('the login to %s fails at %s', g.name, g.refusing),
            'new sessions cannot use these members',
            'Correct pg_hba.conf or the certificate there, or give mgrepl.alter_group() the current password.'),
        (g.has_dead_address AND g.missing IS NOT NULL,
            format('the connection string of %s is outdated: it lacks %s', g.name, g.missing),
            'the password is sent to any server that takes over a former member''s address',
            'Call mgrepl.alter_group() with the current members.')) r (is_so, finding, why, remedy)
    WHERE r.is_so;
END
$$;
COMMENT ON FUNCTION mgrepl.group_member_advice() IS
'internal: the problems that this node has with the members of node groups';
REVOKE ALL ON FUNCTION mgrepl.group_member_advice() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_member_advice() TO pg_monitor, mgrepl_admin;

-- Compares the connections in use with the slots that remain without the largest member.  Sessions
-- cannot use the reserve of pg/groups/members/reserve.c.  A member that is too full to be probed
-- counts as completely used.  The view that this reads is defined later, hence PL/pgSQL.
CREATE FUNCTION mgrepl.group_budget_advice() RETURNS TABLE (finding text, why text, remedy text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY
    WITH member AS (
        SELECT DISTINCT ON (m.database, m.group_name, coalesce(m.member, m.host || ':' || m.port))
            m.database, m.group_name, coalesce(m.connections, m.max_connections) AS used,
            m.reserved_connections AS reserved,
            m.max_connections - m.reserved_connections - greatest(2, m.max_connections / 20)
                AS slots
        FROM mgrepl.stat_group_members m
        WHERE m.state IN ('usable', 'full') AND m.max_connections IS NOT NULL
    ), budget AS (
        SELECT m.database, m.group_name, count(*) AS members, sum(m.used) AS used,
            sum(m.slots) - max(m.slots) AS remaining, max(m.reserved) AS reserved
        FROM member m GROUP BY 1, 2 HAVING count(*) > 1
    )
    SELECT format('group "%s" of database "%s" could not lose a member: it has %s connections, '
            'and the other members have slots for %s', b.group_name, b.database, b.used,
            b.remaining),
        'after a failure or during a restart, sessions would wait for a slot, and could fail',
        format('Use smaller connection pools, or set max_connections to at least %s in the group.',
            ceil((b.used::numeric / (b.members - 1) + b.reserved + 2) / 0.95))
    FROM budget b WHERE b.used > b.remaining;
END
$$;
COMMENT ON FUNCTION mgrepl.group_budget_advice() IS
'internal: the groups whose connections would not fit without one member';
REVOKE ALL ON FUNCTION mgrepl.group_budget_advice() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_budget_advice() TO pg_monitor, mgrepl_admin;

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
        ('version', 'time zone rules', 'local times can differ between these nodes, and a node stops applying at DDL that needs a zone which it lacks or defines differently', 'Install the same time zone packages (tzdata, tzdata-legacy) on all nodes, and restart the servers in turn. Compare pg_timezone_names to find the zones.'),
        ('version', 'ICU, which sorts texts', 'text with an ICU collation can sort differently on these nodes', 'Complete the upgrade of the operating system soon, one node at a time. Each node rebuilds its indexes when it starts.'),
        ('version', 'glibc, which sorts texts', 'text can sort differently on these nodes unless its collation is C', 'Complete the upgrade of the operating system soon, one node at a time. Each node rebuilds its indexes when it starts.'),
        ('locale', NULL, 'text can sort differently on these nodes, and verification skips tables with text keys', 'Complete the upgrade of the operating system soon, one node at a time. Each node rebuilds its indexes when it starts.'),
        ('extension', NULL, 'the next CREATE or ALTER EXTENSION is refused, or waits on the node that lacks the files', 'Install the same packages on all nodes.'),
        ('setting', 'mgrepl.database', 'that node does not have the same main database as the others', 'Correct the setting on that node and restart it.'),
        ('setting', 'mgrepl.mode', 'sessions in optimistic mode ignore the locks of other nodes, and can read stale data', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'mgrepl.databases', 'whether a new database is replicated depends on the node that creates it', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'mgrepl.suspect_timeout', 'nodes disagree about which members have failed', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'mgrepl.inactive_timeout', 'nodes disagree about which members have failed', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'max_connections', 'a transaction that fits into one node''s lock table can stall a node with a smaller one', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'max_locks_per_transaction', 'a transaction that fits into one node''s lock table can stall a node with a smaller one', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'max_prepared_transactions', 'a transaction that one node could prepare is refused because of the lower limit on another', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'shared_preload_libraries', 'the effects of a library are missing on nodes that do not load it', 'Use the same value on all nodes.'),
        ('role', NULL, 'privileges depend on the node, and a statement can fail on some nodes', 'Compare mgrepl.definitions(), and correct the node that is wrong with SET mgrepl.replicate = off.'),
        ('database', NULL, 'statements on the database are skipped on nodes that lack it', 'Run CREATE DATABASE on a node that lacks it. Nodes that already have the database keep its contents.'),
        ('node', 'clock', 'timestamps in data and logs are not comparable between nodes', 'Run chrony or another NTP client on every node.'),
        ('node', 'answer', 'the node is busy or is not applying writesets', 'Check mgrepl.activity on that node.')
        UNION ALL
        SELECT 'setting', s.name, g.why, 'Give all nodes one value, in their files or with mgreplctl config set.'
        FROM (VALUES
            ('^(TimeZone|timezone_abbreviations|DateStyle|IntervalStyle|lc_(monetary|numeric|time)|default_text_search_config|search_path|extra_float_digits'
                '|bytea_output|xmlbinary|xmloption|array_nulls|backslash_quote|standard_conforming_strings|transform_null_equals|quote_all_identifiers'
                '|row_security|lo_compat_privileges|session_replication_role|default_transaction_isolation)$',
                'the same statement can store or return other values on these nodes'),
            ('^(log_(statement|connections|disconnections)$|pgaudit[.])', 'what is audited depends on the node'),
            ('^cron[.](database_name|timezone)$', 'a job can run at another time, or stop, when its node fails')
        ) AS g (pattern, why)
        JOIN (SELECT DISTINCT f.name FROM fact f WHERE f.kind = 'setting') AS s ON s.name ~ g.pattern
    )
    SELECT o.node, r.finding, r.why, r.remedy
    FROM own o, LATERAL (VALUES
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
        (o.f ? 'waits for', 'commits of all nodes have waited for ' || (o.f ->> 'waits for'), 'it commits more slowly than the others write',
            'Check its disk, its CPU load and sessions that hold locks. Meanwhile, run SELECT mgrepl.desync(true) on that node.'),
        (o.f ? 'waits for a restart', 'settings wait for a restart: ' || (o.f ->> 'waits for a restart'), 'the values in the configuration file are not in effect', 'Restart the server. The other nodes keep running.'),
        (o.f ->> 'lacks workers' = 'yes', 'mgrepl.databases was set after the server started', 'max_worker_processes has no room for many further databases',
            'Restart the server, which then raises max_worker_processes.'),
        (o.f ->> 'wal_level' = 'minimal', 'wal_level is minimal', 'this node cannot be a donor, and its WAL contains no restore points of mgrepl.mark()', 'Set wal_level = replica, and restart.'),
        ((o.f ->> 'max_wal_senders')::integer < 2, 'max_wal_senders is ' || (o.f ->> 'max_wal_senders'), 'a state transfer from this node needs two WAL senders', 'Set max_wal_senders = 10, and restart.'),
        (o.f ->> 'fsync' = 'off' OR o.f ->> 'full_page_writes' = 'off', 'fsync or full_page_writes is off', 'an operating system crash can corrupt its data',
            'Turn both on. Commits do not wait for them.'),
        (o.f ->> 'data_checksums' = 'off', 'data checksums are off', 'damage inside a page goes unnoticed, and a state transfer copies it to other nodes',
            'Run mgreplctl checksums on that node''s machine. It stops the node in its turn, while the others keep serving.'),
        (o.local AND o.apart, 'its address is ' || coalesce(nullif(o.f ->> 'mgrepl.node_address', ''), o.f ->> 'mgrepl.listen_address'),
            'the address is reachable only from this machine', 'Set mgrepl.listen_address or mgrepl.node_address to an address that the other nodes can reach, and restart.'),
        (NOT o.local AND o.f ->> 'listen_addresses' IN ('', 'localhost', '127.0.0.1'), 'PostgreSQL listens on this machine only', 'this node cannot be a donor for other machines',
            'Set listen_addresses = ''*'', and restart.'),
        (NOT o.local AND o.f ->> 'encrypted' = 'off' AND o.f ->> 'mgrepl.key_file' = '', 'the nodes have no keys', 'anyone who can connect to ' || (o.f ->> 'mgrepl.listen_address') || ' can change all data',
            'Generate keys with mgreplctl keygen. If only members can connect to that address, set mgrepl.key_file = ''none''.'),
        (starts_with(o.f ->> 'mgrepl.key_file', (o.f ->> 'data_directory') || '/'), 'mgrepl.key_file is in the data directory', 'every copy and backup contains this node''s secret key',
            'Move it elsewhere, and restart.'),
        (o.f ->> 'foreign paths' IS NOT NULL, 'it uses files in another data directory: ' || (o.f ->> 'foreign paths'), 'the node can fail when that directory is removed',
            'Copy them into this node''s data directory, configure relative paths, and restart.'),
        ((o.f ->> 'room for the log')::numeric + (o.f ->> 'log_bytes')::numeric < (o.f ->> 'mgrepl.gcache_size')::numeric + (o.f ->> 'mgrepl.gcache_keep_pages_size')::numeric,
            'its disk has ' || pg_size_pretty((o.f ->> 'room for the log')::bigint) || ' left for the log', 'the log can grow to '
            || pg_size_pretty((o.f ->> 'mgrepl.gcache_size')::bigint + (o.f ->> 'mgrepl.gcache_keep_pages_size')::bigint) || ' for a node that was offline; with less space, that node needs a state transfer',
            'Free some space, or lower mgrepl.gcache_size or mgrepl.gcache_keep_pages_size.'),
        ((o.f ->> 'max_locks_per_transaction')::bigint * ((o.f ->> 'max_connections')::bigint + (o.f ->> 'max_prepared_transactions')::bigint) < (o.f ->> 'relations')::bigint,
            'its lock table is too small for the number of tables and indexes', 'pg_dump fails, and replicated transactions that touch many tables stall on this node',
            'Increase max_locks_per_transaction on all nodes, and restart them one at a time.'),
        (o.f ? 'collation was made by', 'the main database''s indexes were built with another collation version: ' || (o.f ->> 'collation was made by'),
            'indexes on text can miss rows', 'Restart that node: a member rebuilds the indexes when it starts. Outside a cluster, run REINDEX DATABASE, then ALTER DATABASE ... REFRESH COLLATION VERSION.')
    ) AS r (is_so, finding, why, remedy) WHERE r.is_so
    UNION ALL
    SELECT c.node, c.finding, c.why, c.remedy FROM mgrepl.conditions c WHERE c.is_fault AND c.node IS NOT NULL AND c.condition <> 'standalone'
    UNION ALL
    SELECT f.node, 'has received nothing from ' || f.name || ' for ' || f.value || ' ms', r.why, r.remedy
    FROM fact f LEFT JOIN mgrepl.members m ON m.name = f.name, LATERAL (SELECT
        CASE WHEN m.role = 'arbitrator' THEN 'the arbitrator is down, a firewall blocks it, or its peers_file lacks this node''s key' ELSE 'that node is down, or a firewall blocks it' END,
        CASE WHEN m.role = 'arbitrator' THEN 'Check its log. SELECT line FROM mgrepl.keys produces a new peers_file, which it reloads on SIGHUP.' ELSE 'Test the connection between the two nodes in both directions.' END
    ) AS r (why, remedy) WHERE f.kind = 'deaf'
    UNION ALL
    SELECT string_agg(f.node, ', ' ORDER BY f.node),
        pg_catalog.format('extension mgrepl is outdated in %s: %s', coalesce(substring(f.name FROM '^mgrepl in (.*)'), quote_ident(current_database()) COLLATE "default"), f.value),
        'its newer functions and views are missing',
        'When all nodes are upgraded, run ALTER EXTENSION mgrepl UPDATE: on each node in the main database, and once in any other.'
    FROM fact f WHERE f.kind = 'extension' AND f.name ~ '^mgrepl( in |$)' AND split_part(f.value, ', files of ', 1) <> split_part(f.value, ', files of ', 2)
    GROUP BY f.name, f.value
    UNION ALL
    SELECT f.node, pg_catalog.format('cluster setting %s is %s: %s', pg_catalog.split_part(f.name, ' ', 2), s[1], s[2]), 'the node does not have the cluster''s value',
        CASE WHEN s[2] ~ '^rule [0-9]+ is hidden' THEN 'Remove or narrow the earlier record, and reload that node''s configuration. mgreplctl hba lists and changes the rules.'
            WHEN s[1] = 'rejected' THEN 'Correct the cause and reload that node''s configuration, or choose another value with mgreplctl config.'
            ELSE 'Run ALTER SYSTEM RESET on that node and reload its configuration, or remove the setting from its command line.' END
    FROM fact f, pg_catalog.regexp_match(f.value, '^(rejected|overridden)[|](.*)') s WHERE f.kind = 'own' AND starts_with(f.name, 'entry ') AND s IS NOT NULL
    UNION ALL
    SELECT k.name, 'it is admitted but is not a member', 'it is down or has left, so the cluster tolerates fewer failures', 'Check mgrepl.status and the server log on that node. If it is permanently gone and will not be replaced, run mgreplctl expel on a member.'
    FROM mgrepl.keys k WHERE NOT EXISTS (SELECT FROM mgrepl.member_health m WHERE m.name = k.name) AND EXISTS (SELECT FROM mgrepl.members m WHERE m.is_self)
    UNION ALL
    SELECT (SELECT string_agg(n.key, ', ' ORDER BY n.key) FROM pg_catalog.jsonb_each_text(d.nodes) n),
        pg_catalog.concat_ws(' ', d.kind, d.name, 'differs:', (SELECT string_agg(n.value, ', ' ORDER BY n.key) FROM pg_catalog.jsonb_each_text(d.nodes) n)), m.why,
        m.remedy || coalesce((SELECT ' It is set by: ' || string_agg(f.value || ' on ' || f.node, ', ' ORDER BY f.node) || '.'
            FROM fact f WHERE d.kind = 'setting' AND f.kind = 'own' AND f.name = 'source of ' || d.name), '')
    FROM mgrepl.drift d JOIN must m ON m.kind = d.kind AND d.name = coalesce(m.name, d.name)
    UNION ALL
    SELECT current_setting('mgrepl.node_name'), 'the cluster lacks transactions that a node has kept: ' || s.value,
        'clients may have seen them commit, and that node may hold the only copy',
        'Read them on that node with mgrepl.dirty_reads = on. To accept their loss, run SELECT mgrepl.rebuild() there. To keep them, see "Missing transactions" in the manual.'
    FROM mgrepl.status s WHERE s.name = 'missing_transactions' AND s.value IS NOT NULL
    UNION ALL
    SELECT (SELECT string_agg(m.name, ', ' ORDER BY m.name) FROM mgrepl.members m), 'nodes that stop or are evicted lose their votes',
        'the last running node acknowledges commits alone, and they are lost with its disk',
        'When all nodes and arbitrators are members, run mgreplctl config set mgrepl.quorum voters.'
    FROM mgrepl.status s WHERE s.name = 'quorum' AND s.value = 'members' AND (SELECT count(*) FROM mgrepl.member_health) > 1
    UNION ALL
    SELECT (SELECT m.name FROM mgrepl.members m WHERE m.is_self), g.finding, g.why, g.remedy FROM mgrepl.group_member_advice() g
    UNION ALL
    SELECT (SELECT m.name FROM mgrepl.members m WHERE m.is_self), g.finding, g.why, g.remedy FROM mgrepl.group_budget_advice() g
    UNION ALL
    SELECT min(c.node) FILTER (WHERE c.state <> 'off'), 'it is the only node that archives WAL',
        'commits made while it is down or being rebuilt can be missing from the archive',
        'Set up archiving on a second node, into an archive of its own, and take a base backup there.'
    FROM mgrepl.backup_chains c
    HAVING count(*) > 1 AND count(c.state) = count(*) AND count(*) FILTER (WHERE c.state <> 'off') = 1
    UNION ALL
    SELECT string_agg(m.name, ', ' ORDER BY m.name), 'two nodes and no arbitrator',
        'if one node is lost, the other cannot distinguish a crash from a network partition, and stops; after a clean stop, the other acknowledges commits alone',
        'Add a node or an arbitrator. mgrepl-arbitrator holds no data and needs few resources.'
    FROM mgrepl.members m HAVING count(*) = 2 AND NOT EXISTS (SELECT FROM mgrepl.member_health h WHERE h.absent_since IS NOT NULL);
COMMENT ON VIEW mgrepl.advice IS
'configuration problems on any member, with their consequences and remedies';
COMMENT ON COLUMN mgrepl.advice.node IS 'affected node or nodes';
COMMENT ON COLUMN mgrepl.advice.finding IS 'the problem';
COMMENT ON COLUMN mgrepl.advice.why IS 'why it matters';
COMMENT ON COLUMN mgrepl.advice.remedy IS 'recommended action';

GRANT EXECUTE ON FUNCTION mgrepl.fact_rows() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.drift, mgrepl.settings, mgrepl.versions, mgrepl.advice TO pg_monitor, mgrepl_admin;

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
COMMENT ON COLUMN mgrepl.verify_findings.table_name IS 'qualified name of the table; null for the list of tables, and for damage that was found elsewhere';
COMMENT ON COLUMN mgrepl.verify_findings.result IS 'damaged, rows differ, rows may differ, definition differs or not compared';
COMMENT ON COLUMN mgrepl.verify_findings.nodes IS 'members that are damaged, or differ from the majority; all members if there is no majority';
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

-- Sessions of all nodes -------------------------------------------------------

CREATE FUNCTION mgrepl.session_list(
    OUT node text, OUT pid integer, OUT datname text,
    OUT usename text, OUT application_name text, OUT client_addr inet,
    OUT client_port integer, OUT backend_start timestamptz, OUT xact_start timestamptz,
    OUT query_start timestamptz, OUT state_change timestamptz, OUT wait_event_type text,
    OUT wait_event text, OUT state text, OUT query text,
    OUT backend_type text, OUT leader_pid integer, OUT blocking_pids integer[])
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_session_rows';
COMMENT ON FUNCTION mgrepl.session_list() IS
'internal: rows of the view mgrepl.sessions';

CREATE VIEW mgrepl.sessions AS SELECT * FROM mgrepl.session_list();
COMMENT ON VIEW mgrepl.sessions IS 'pg_stat_activity of all nodes';
COMMENT ON COLUMN mgrepl.sessions.node IS 'node of the process';
COMMENT ON COLUMN mgrepl.sessions.pid IS 'process ID on that node';
COMMENT ON COLUMN mgrepl.sessions.datname IS 'database';
COMMENT ON COLUMN mgrepl.sessions.usename IS 'role that has logged in';
COMMENT ON COLUMN mgrepl.sessions.application_name IS 'name of the application';
COMMENT ON COLUMN mgrepl.sessions.client_addr IS 'address of the client';
COMMENT ON COLUMN mgrepl.sessions.client_port IS 'port of the client';
COMMENT ON COLUMN mgrepl.sessions.backend_start IS 'start of the process';
COMMENT ON COLUMN mgrepl.sessions.xact_start IS 'start of the transaction';
COMMENT ON COLUMN mgrepl.sessions.query_start IS 'start of the current or last query';
COMMENT ON COLUMN mgrepl.sessions.state_change IS 'last change of the state';
COMMENT ON COLUMN mgrepl.sessions.wait_event_type IS 'type of the awaited event';
COMMENT ON COLUMN mgrepl.sessions.wait_event IS 'awaited event';
COMMENT ON COLUMN mgrepl.sessions.state IS 'as in pg_stat_activity';
COMMENT ON COLUMN mgrepl.sessions.query IS 'current or last query';
COMMENT ON COLUMN mgrepl.sessions.backend_type IS 'type of the process';
COMMENT ON COLUMN mgrepl.sessions.leader_pid IS 'leader of a parallel worker';
COMMENT ON COLUMN mgrepl.sessions.blocking_pids IS 'pg_blocking_pids() on that node, during a wait for a local lock';
GRANT SELECT ON mgrepl.sessions TO PUBLIC;

CREATE FUNCTION mgrepl.cancel_backend(node text, pid integer) RETURNS boolean
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_cancel_backend';
COMMENT ON FUNCTION mgrepl.cancel_backend(text, integer) IS
'pg_cancel_backend() on any node';

CREATE FUNCTION mgrepl.terminate_backend(node text, pid integer) RETURNS boolean
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_terminate_backend';
COMMENT ON FUNCTION mgrepl.terminate_backend(text, integer) IS
'pg_terminate_backend() on any node';

-- Replication slots -----------------------------------------------------------

CREATE FUNCTION mgrepl.slot_rows(OUT slot_name text, OUT datid oid, OUT kind text, OUT state text,
    OUT home text, OUT movable boolean, OUT lag_bytes bigint, OUT retained_bytes bigint)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_slot_rows';
COMMENT ON FUNCTION mgrepl.slot_rows() IS
'internal: rows of the view mgrepl.slots';

CREATE VIEW mgrepl.slots AS
    SELECT s.slot_name, d.datname::text AS database, s.kind, s.state, s.home, s.movable,
           s.lag_bytes, s.retained_bytes
    FROM mgrepl.slot_rows() AS s LEFT JOIN pg_catalog.pg_database AS d ON d.oid = s.datid;
COMMENT ON VIEW mgrepl.slots IS 'replication slots of this node, and logical slots of the cluster';
COMMENT ON COLUMN mgrepl.slots.slot_name IS 'name of the slot';
COMMENT ON COLUMN mgrepl.slots.database IS 'database of a logical slot';
COMMENT ON COLUMN mgrepl.slots.kind IS 'ordinary, cluster, spare, table copy, temporary or physical';
COMMENT ON COLUMN mgrepl.slots.state IS 'active, idle, remote, missing, incomplete, stale or lost';
COMMENT ON COLUMN mgrepl.slots.home IS 'node that has the ordinary slots of the database';
COMMENT ON COLUMN mgrepl.slots.movable IS 'true if an ordinary slot can be moved to this node';
COMMENT ON COLUMN mgrepl.slots.lag_bytes IS 'WAL of this node after the confirmed position';
COMMENT ON COLUMN mgrepl.slots.retained_bytes IS 'WAL that this node keeps for the slot';
GRANT SELECT ON mgrepl.slots TO PUBLIC;

-- Like PostgreSQL's slot functions, it requires the REPLICATION attribute.
CREATE FUNCTION mgrepl.move_slots(force boolean DEFAULT false) RETURNS SETOF text
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_move_slots';
COMMENT ON FUNCTION mgrepl.move_slots(boolean) IS
'moves the ordinary logical slots of this database to this node, and returns their names';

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

-- Node groups: connections; see src/pg/groups/query.h -------------------------

CREATE FUNCTION mgrepl.group_handler() RETURNS fdw_handler
LANGUAGE C STRICT
AS 'MODULE_PATHNAME', 'mgrepl_group_handler';
COMMENT ON FUNCTION mgrepl.group_handler() IS
'internal: the handler of the foreign-data wrapper mgrepl_groups';

CREATE FUNCTION mgrepl.group_query(group_name text, sql text, writes boolean) RETURNS SETOF text[]
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 10
AS 'MODULE_PATHNAME', 'mgrepl_group_query_sql';
REVOKE ALL ON FUNCTION mgrepl.group_query(text, text, boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_query(text, text, boolean) IS
'internal: runs SQL in a node group, as part of the current transaction';

CREATE FUNCTION mgrepl.group_send(group_name text, sql text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_group_send';
REVOKE ALL ON FUNCTION mgrepl.group_send(text, text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_send(text, text) IS
'internal: starts a change in a node group, as part of the current transaction';

CREATE FUNCTION mgrepl.group_query_apart(group_name text, sql text,
                                         all_members boolean DEFAULT false) RETURNS SETOF text[]
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 10
AS 'MODULE_PATHNAME', 'mgrepl_group_query_apart_sql';
REVOKE ALL ON FUNCTION mgrepl.group_query_apart(text, text, boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_query_apart(text, text, boolean) IS
'internal: runs SQL in a node group, outside the current transaction';

CREATE FUNCTION mgrepl.group_command(group_name text, sql text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_group_command';
REVOKE ALL ON FUNCTION mgrepl.group_command(text, text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_command(text, text) IS
'internal: runs a long command in a node group, outside the current transaction';

-- Node groups: the shard map ---------------------------------------------------
--
-- PostgreSQL's catalogs are the map.  A group is a foreign server of the wrapper mgrepl_groups.  A
-- sharded table is partitioned by hash in every cluster.  Each shard has the table's name, in a
-- schema of its own: it is a partition in one group, and a foreign table in the query cluster.
-- Tables whose keys hash alike into the same number of shards are always colocated.
--
-- The groups enforce the constraints, which the query cluster only lists.
-- Defaults, sequences, privileges, policies and triggers exist only in the query cluster.

CREATE VIEW mgrepl.shards AS
SELECT p.partrelid::regclass AS table_name, bound[2]::integer AS shard,
    s.srvname::text AS group_name, c.oid::regclass AS shard_name, bound[1]::integer AS shard_count,
    a.attname::text AS shard_key, bound[1] || '/' || f.opfname AS colocation
FROM pg_foreign_data_wrapper w
JOIN pg_foreign_server s ON s.srvfdw = w.oid
JOIN pg_foreign_table t ON t.ftserver = s.oid
JOIN pg_class c ON c.oid = t.ftrelid
JOIN pg_inherits i ON i.inhrelid = c.oid
JOIN pg_partitioned_table p ON p.partrelid = i.inhparent
JOIN pg_attribute a ON (a.attrelid, a.attnum) = (p.partrelid, p.partattrs[0])
JOIN pg_opclass o ON o.oid = p.partclass[0]
JOIN pg_opfamily f ON f.oid = o.opcfamily,
    regexp_match(pg_get_expr(c.relpartbound, 0), '([0-9]+), remainder ([0-9]+)') bound
WHERE w.fdwname = 'mgrepl_groups';
COMMENT ON VIEW mgrepl.shards IS 'the shards of sharded tables, and the node groups that store them';
COMMENT ON COLUMN mgrepl.shards.table_name IS 'sharded table';
COMMENT ON COLUMN mgrepl.shards.shard IS 'number of the shard, from 0';
COMMENT ON COLUMN mgrepl.shards.group_name IS 'group that stores it';
COMMENT ON COLUMN mgrepl.shards.shard_name IS 'its foreign table, and its name in the group';
COMMENT ON COLUMN mgrepl.shards.shard_count IS 'number of the table''s shards';
COMMENT ON COLUMN mgrepl.shards.shard_key IS 'column that determines the shard';
COMMENT ON COLUMN mgrepl.shards.colocation IS 'equal for colocated tables';

CREATE VIEW mgrepl.groups AS
SELECT s.srvname::text AS name, o->>'host' AS host, o->>'port' AS port, o->>'dbname' AS dbname,
    (SELECT count(*) FROM pg_foreign_table t JOIN pg_inherits i ON i.inhrelid = t.ftrelid
     WHERE t.ftserver = s.oid) AS shards
FROM pg_foreign_data_wrapper w JOIN pg_foreign_server s ON s.srvfdw = w.oid,
    LATERAL (SELECT jsonb_object_agg(option_name, option_value)
             FROM pg_options_to_table(s.srvoptions)) options (o)
WHERE w.fdwname = 'mgrepl_groups';
COMMENT ON VIEW mgrepl.groups IS 'the node groups of this database';
COMMENT ON COLUMN mgrepl.groups.name IS 'name of the group';
COMMENT ON COLUMN mgrepl.groups.host IS 'hosts of its members';
COMMENT ON COLUMN mgrepl.groups.port IS 'their ports';
COMMENT ON COLUMN mgrepl.groups.dbname IS 'database in the group';
COMMENT ON COLUMN mgrepl.groups.shards IS 'number of its shards, of all tables';

CREATE VIEW mgrepl.reference_tables AS
SELECT t.tgrelid::regclass AS table_name FROM pg_trigger t JOIN pg_proc p ON p.oid = t.tgfoid
WHERE t.tgname = '00_mgrepl_reference' AND p.pronamespace = 'mgrepl'::regnamespace;
COMMENT ON VIEW mgrepl.reference_tables IS 'the tables that have a copy in each node group';
COMMENT ON COLUMN mgrepl.reference_tables.table_name IS 'reference table';
GRANT SELECT ON mgrepl.shards, mgrepl.groups, mgrepl.reference_tables TO PUBLIC;

CREATE FUNCTION mgrepl.schema_suffix(schema_name text) RETURNS text
LANGUAGE sql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
    SELECT CASE WHEN schema_name ^@ 'mgrepl_new_' THEN substr(schema_name, 12)
        WHEN octet_length(schema_name) < 48 THEN schema_name
        ELSE left(encode(sha256(convert_to(schema_name, 'UTF8')), 'hex'), 48) END
$$;
COMMENT ON FUNCTION mgrepl.schema_suffix IS 'internal: stands for a schema in the names of others';

CREATE FUNCTION mgrepl.shard_schema(schema_name text, shard integer) RETURNS text
LANGUAGE sql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
    SELECT format('mgrepl_s%s_%s', shard, mgrepl.schema_suffix(schema_name))
$$;
COMMENT ON FUNCTION mgrepl.shard_schema IS 'internal: the schema of a shard';

CREATE FUNCTION mgrepl.shard_of(key anyelement, shard_count integer) RETURNS integer
LANGUAGE C IMMUTABLE AS 'MODULE_PATHNAME', 'mgrepl_shard_of';
COMMENT ON FUNCTION mgrepl.shard_of IS 'internal: the number of the shard that stores a key';

CREATE FUNCTION mgrepl.lock_groups(during_move boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- An older snapshot would miss rows and shards that were committed before the locks were taken.
    IF current_setting('transaction_isolation') <> 'read committed'
        OR NOT current_setting('mgrepl.replicate')::boolean THEN
        RAISE 'cannot change node groups or their tables in this transaction'
            USING ERRCODE = '0A000', HINT = 'Use READ COMMITTED, with mgrepl.replicate on.';
    ELSIF NOT EXISTS (SELECT FROM pg_foreign_data_wrapper WHERE fdwname = 'mgrepl_groups') THEN
        -- Until then, any role can have created a schema mgrepl_groups.
        RAISE 'this database has no node groups'
            USING ERRCODE = '55000', HINT = 'Call mgrepl.add_group() first.';
    END IF;
    LOCK mgrepl_groups.map_lock IN EXCLUSIVE MODE;
    IF during_move IS NOT TRUE AND EXISTS (SELECT FROM mgrepl_groups.moves) THEN
        RAISE 'cannot change node groups or their tables while a shard is being moved'
            USING ERRCODE = '55006', HINT = 'Wait until the view mgrepl.moves is empty.';
    END IF;
    PERFORM mgrepl.groups_upgrade() WHERE during_move IS NOT TRUE;
END $$;
COMMENT ON FUNCTION mgrepl.lock_groups IS 'internal: excludes other changes of the shard map';

CREATE FUNCTION mgrepl.revoke_defaults(tbl regclass, schema_name regnamespace DEFAULT NULL)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    EXECUTE (SELECT concat(string_agg(DISTINCT format('REVOKE ALL ON %s FROM %s;', what,
            coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC')), ''))
        FROM (SELECT 'TABLE ' || tbl, relacl, relowner FROM pg_class WHERE oid = tbl UNION ALL
              SELECT 'SCHEMA ' || schema_name, nspacl, nspowner FROM pg_namespace
              WHERE oid = schema_name) o (what, acl, owner), aclexplode(acl)
        WHERE grantee <> owner);
END $$;
COMMENT ON FUNCTION mgrepl.revoke_defaults IS 'internal: undoes default privileges on new objects';

-- Returns the parts of a table's definition that groups need, as found in a group or else here.
-- head || tail creates a part, and ONLY fits between the two.  The steps are 1 for the table, 2 for
-- unique keys, 3 for other indexes and checks, and 4 for foreign keys.
CREATE FUNCTION mgrepl.table_parts(tbl regclass, group_name text DEFAULT NULL)
RETURNS TABLE (step integer, head text, tail text, removal text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3 AS $$
DECLARE
    query text := format('WITH t (t) AS (SELECT %L::regclass)', tbl) || $query$
    SELECT '1', 'CREATE TABLE ', format('%s (%s)%s', t, string_agg(concat_ws(' ',
            quote_ident(attname), format_type(atttypid, atttypmod),
            'COLLATE ' || nullif(attcollation, 0)::regcollation,
            'CONSTRAINT ' || quote_ident(conname), CASE WHEN attnotnull THEN 'NOT NULL' END,
            'GENERATED ALWAYS AS (' || pg_get_expr(adbin, t) ||
                CASE attgenerated WHEN 's' THEN ') STORED' WHEN 'v' THEN ') VIRTUAL' END),
            ', ' ORDER BY attnum), ' PARTITION BY ' || pg_get_partkeydef(t)), ''
    FROM t JOIN pg_attribute ON attrelid = t AND attnum > 0 AND NOT attisdropped
    LEFT JOIN pg_attrdef ON (adrelid, adnum) = (t, attnum)
    LEFT JOIN pg_constraint ON (conrelid, contype, conkey[1]) = (t, 'n', attnum) GROUP BY t
    UNION ALL
    SELECT CASE contype WHEN 'f' THEN '4' WHEN 'c' THEN '3' ELSE '2' END, 'ALTER TABLE ',
        format('%s ADD CONSTRAINT %I %s%s%s', t, conname, pg_get_constraintdef(oid),
            format('; COMMENT ON CONSTRAINT %I ON %s IS ', conname, t) ||
                quote_literal(obj_description(oid, 'pg_constraint')),
            CASE WHEN contype <> 'f' THEN format('; COMMENT ON INDEX %s IS ', conindid::regclass) ||
                quote_literal(obj_description(conindid, 'pg_class')) END),
        format('ALTER TABLE %s DROP CONSTRAINT %I', t, conname)
    FROM t JOIN pg_constraint ON conrelid = t AND conparentid = 0 AND contype NOT IN ('n', 't')
    UNION ALL
    SELECT CASE WHEN indisunique THEN '2' ELSE '3' END, head,
        concat(regexp_replace(substr(pg_get_indexdef(oid), length(head) + 1), '^ONLY ', ''),
            format('; COMMENT ON INDEX %s IS ', oid::regclass) ||
                quote_literal(obj_description(oid, 'pg_class'))),
        'DROP INDEX ' || oid::regclass
    FROM t JOIN pg_index ON indrelid = t JOIN pg_class ON oid = indexrelid,
        format('CREATE %sINDEX %I ON ', CASE WHEN indisunique THEN 'UNIQUE ' END, relname) head
    WHERE oid NOT IN (SELECT conindid FROM pg_constraint WHERE conrelid = t AND contype <> 'f')
    ORDER BY 1, 2, 3 $query$;
BEGIN
    IF group_name IS NULL THEN
        RETURN QUERY EXECUTE format('SELECT a::integer, b, c, d FROM (%s) q (a, b, c, d)', query);
    ELSE
        RETURN QUERY SELECT r[1]::integer, r[2], r[3], r[4]
            FROM mgrepl.group_query(group_name, query, false) r;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.table_parts IS 'internal: the statements that define a table in a group';

CREATE FUNCTION mgrepl.in_groups(statement text) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.group_query(name, statement, true) FROM mgrepl.groups ORDER BY name;
END $$;
COMMENT ON FUNCTION mgrepl.in_groups IS 'internal: runs a statement in each node group';

-- Groups compare enum values by their own order of the labels.
CREATE FUNCTION mgrepl.check_group_enums(tbl regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    e record;
BEGIN
    FOR e IN SELECT name, enumtypid::regtype AS type,
            array_agg(enumlabel::text ORDER BY enumsortorder) AS labels
        FROM mgrepl.groups, pg_enum WHERE enumtypid IN (
            SELECT unnest(ARRAY[t.oid, typbasetype, typelem])
            FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = tbl)
        GROUP BY 1, 2 ORDER BY 1, 2
    LOOP
        IF e.labels <> ARRAY(SELECT r[1] FROM mgrepl.group_query(e.name, format(
            'SELECT enumlabel FROM pg_enum WHERE enumtypid = %L::regtype '
            'AND enumlabel = ANY (%L) ORDER BY enumsortorder', e.type, e.labels), false) r) THEN
            RAISE 'type % has other labels in node group "%"', e.type, e.name
                USING ERRCODE = '55000', HINT = 'Create it with the same labels in the same order.';
        END IF;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.check_group_enums IS 'internal: compares a table''s enums with the groups';

CREATE FUNCTION mgrepl.schema_sql(quoted_name text) RETURNS text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT 'DO ' || quote_literal(format(
        'BEGIN IF to_regnamespace(%L) IS NULL THEN CREATE SCHEMA %1$s; END IF; END', quoted_name))
$$;
COMMENT ON FUNCTION mgrepl.schema_sql IS 'internal: a statement that creates a missing schema';

CREATE FUNCTION mgrepl.create_group_schema(tbl regclass, group_name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.group_query(group_name,
        mgrepl.schema_sql((pg_identify_object('pg_class'::regclass, tbl, 0)).schema), true);
END $$;
COMMENT ON FUNCTION mgrepl.create_group_schema IS 'internal: creates a table''s schema in a group';

CREATE FUNCTION mgrepl.shard_sql(s mgrepl.shards, parent regclass) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT format('%s; CREATE TABLE %s PARTITION OF %s FOR VALUES WITH (MODULUS %s, REMAINDER %s)',
        mgrepl.schema_sql((pg_identify_object('pg_class'::regclass, s.shard_name, 0)).schema),
        s.shard_name, parent, s.shard_count, s.shard)
$$;
COMMENT ON FUNCTION mgrepl.shard_sql IS 'internal: the SQL that creates an empty shard in a group';

-- Creates or replaces a foreign table.  shard_count is needed while the table lacks some shards.
CREATE FUNCTION mgrepl.place_shard(tbl regclass, shard integer, group_name text,
    shard_count integer DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off
SET standard_conforming_strings = on AS $$
DECLARE
    schema_name text; name text; owner regrole;
BEGIN
    SELECT quote_ident(s), format('%I.%I', s, relname), relowner INTO schema_name, name, owner
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
        mgrepl.shard_schema(nspname, shard) s WHERE c.oid = tbl;
    IF shard_count IS NULL THEN
        SELECT s.shard_name, s.shard_count INTO STRICT name, shard_count
        FROM mgrepl.shards s WHERE (s.table_name, s.shard) = ($1, $2);
        EXECUTE 'DROP FOREIGN TABLE ' || name;
    ELSIF to_regnamespace(schema_name) IS NULL THEN
        EXECUTE 'CREATE SCHEMA ' || schema_name;
    ELSIF NOT (SELECT rolsuper FROM pg_namespace n JOIN pg_roles r ON r.oid = nspowner
               WHERE n.oid = schema_name::regnamespace) THEN
        RAISE 'schema % is not owned by a superuser', schema_name
            USING ERRCODE = '42501', HINT = 'Rename the schema.';
    END IF;
    EXECUTE format('CREATE FOREIGN TABLE %s PARTITION OF %s FOR VALUES WITH (MODULUS %s, '
        'REMAINDER %s) SERVER %I; ALTER TABLE %1$s OWNER TO %6$s',
        name, tbl, shard_count, shard, group_name, owner);
    PERFORM mgrepl.revoke_defaults(name::regclass, to_regnamespace(schema_name));
END $$;
COMMENT ON FUNCTION mgrepl.place_shard IS 'internal: records which group stores a shard';

CREATE FUNCTION mgrepl.analyze_later(tbl regclass) RETURNS boolean
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_analyze_later';
COMMENT ON FUNCTION mgrepl.analyze_later IS 'internal: queues a table for ANALYZE on this node';

-- A periodic job of each query node, because autovacuum ignores foreign tables.
CREATE FUNCTION mgrepl.analyze_shards(group_name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.analyze_later(c.oid) FROM mgrepl.group_query_apart($1,
        'SELECT oid::regclass, reltuples FROM pg_class WHERE relispartition AND reltuples > 1000') r
    JOIN mgrepl.shards s ON (s.shard_name::text, s.group_name) = (r[1], $1)
    JOIN pg_class c ON c.oid = s.shard_name WHERE c.reltuples / r[2]::real NOT BETWEEN 0.5 AND 2;
END $$;
COMMENT ON FUNCTION mgrepl.analyze_shards IS 'internal: analyzes shards whose size has changed much';

REVOKE ALL ON FUNCTION mgrepl.analyze_later, mgrepl.analyze_shards, mgrepl.check_group_enums,
    mgrepl.lock_groups, mgrepl.revoke_defaults, mgrepl.table_parts,
    mgrepl.in_groups, mgrepl.create_group_schema, mgrepl.place_shard FROM PUBLIC;

-- Node groups: adding, changing and dropping a group ---------------------------

-- These objects are not part of the extension, so that they are replicated and dumped.
CREATE FUNCTION mgrepl.groups_setup() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    CREATE FOREIGN DATA WRAPPER mgrepl_groups HANDLER mgrepl.group_handler OPTIONS (layout '2');
    CREATE SCHEMA mgrepl_groups;
    CREATE TABLE mgrepl_groups.map_lock ();
    CREATE TABLE mgrepl_groups.moves (
        id text PRIMARY KEY, table_name text, colocation text, shard integer, source text,
        target text, discard text, log text, tables text[], referenced text[], cyclic boolean,
        phase text DEFAULT 'prepare', rows_copied bigint, backlog bigint, retries integer DEFAULT 0,
        started timestamptz DEFAULT now(), updated timestamptz DEFAULT now());
    PERFORM mgrepl.revoke_defaults(oid, relnamespace) FROM pg_class
    WHERE relnamespace = to_regnamespace('mgrepl_groups');

    -- pg_dump reads all tables, whoever runs it.
    GRANT USAGE ON SCHEMA mgrepl_groups TO PUBLIC;
    GRANT SELECT ON ALL TABLES IN SCHEMA mgrepl_groups TO PUBLIC;

    -- That function refuses a schema that another role has created.
    IF NOT EXISTS (SELECT FROM pg_namespace n JOIN pg_roles r ON r.oid = nspowner
                   WHERE nspname = 'mgrepl_tokens' AND rolsuper) THEN
        PERFORM mgrepl.enable_commit_tokens();
    END IF;
    CREATE TRIGGER refuse BEFORE INSERT OR UPDATE OR DELETE ON mgrepl_groups.moves
        EXECUTE FUNCTION mgrepl_tokens.refuse();
    ALTER TABLE mgrepl_groups.moves ENABLE ALWAYS TRIGGER refuse;
    PERFORM mgrepl.checkpoints_setup();
END $$;
COMMENT ON FUNCTION mgrepl.groups_setup IS 'internal: prepares a database for its first node group';

CREATE FUNCTION mgrepl.conninfo_options(conninfo text) RETURNS text[]
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_conninfo_options';
COMMENT ON FUNCTION mgrepl.conninfo_options IS 'internal: the keywords and values of a conninfo';

CREATE FUNCTION mgrepl.alter_group(name text, conninfo text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    given jsonb := jsonb_object(mgrepl.conninfo_options(coalesce(conninfo, '')));
    login text[] := '{user,password,sslpassword,scram_client_key,scram_server_key,oauth_client_secret}';
    probe text := $probe$SELECT concat_ws(' ', getdatabaseencoding(), datcollate, datctype,
            to_jsonb(d)->>'daticulocale', to_jsonb(d)->>'datlocale'),
        current_setting('is_superuser'), has_database_privilege(oid, 'CREATE')::text,
        to_regnamespace('mgrepl') FROM pg_database d WHERE datname = current_database()$probe$;
    locale text; there text[]; problem text;
BEGIN
    PERFORM mgrepl.lock_groups(during_move => true);
    IF NOT EXISTS (SELECT FROM mgrepl.groups g WHERE g.name = $1) THEN
        RAISE 'node group "%" does not exist', name USING ERRCODE = '42704';
    ELSIF NOT (given ?& '{host,dbname,user}' AND given ?| '{password,passfile,sslcert}') THEN
        RAISE 'connection string of node group "%" is incomplete', name USING ERRCODE = '22023',
            HINT = 'Specify host, dbname, user, and one of password, passfile and sslcert.';
    END IF;
    given := given || '{"async_capable": "on", "batch_size": 500, "fetch_size": 1000}';
    EXECUTE format('ALTER SERVER %I OPTIONS (%s %s)', name,
        (SELECT string_agg(format('DROP %I,', option_name), '')
         FROM pg_foreign_server, pg_options_to_table(srvoptions) WHERE srvname = name),
        (SELECT string_agg(format('%I %L', key, value), ',') FROM jsonb_each_text(given - login)));

    -- The comment makes pg/util/log_redact.c mask the password on all nodes.
    EXECUTE format('ALTER USER MAPPING /* mgrepl.alter_group */ FOR PUBLIC SERVER %I OPTIONS (%s %s)',
        name, (SELECT string_agg(format('DROP %I,', option_name), '')
               FROM pg_user_mappings, pg_options_to_table(umoptions)
               WHERE srvname = name AND umuser = 0 AND option_name = ANY (login)),
        (SELECT string_agg(format('%I %L', key, value), ',') FROM jsonb_each_text(given)
         WHERE key = ANY (login)));

    EXECUTE probe INTO locale;
    there := mgrepl.group_query_apart(name, probe);
    problem := CASE
        WHEN there[1] <> locale THEN
            format('Its encoding and locale are "%s" instead of "%s".', there[1], locale)
        WHEN there[2]::boolean THEN 'The role is a superuser.'
        WHEN NOT there[3]::boolean THEN 'The role lacks the CREATE privilege on the database.'
        WHEN there[4] IS NULL THEN 'The extension mgrepl is not installed there.'
        ELSE (SELECT format('It lacks shard %s.', r[1]) FROM mgrepl.group_query_apart(name, format(
            'SELECT s FROM unnest(%L::text[]) s WHERE to_regclass(s) IS NULL LIMIT 1',
            ARRAY(SELECT shard_name FROM mgrepl.shards WHERE group_name = name))) r) END;
    IF problem IS NOT NULL THEN
        RAISE 'cannot use this database as node group "%"', name
            USING ERRCODE = '55000', DETAIL = problem;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.alter_group IS 'replaces the connection string of a node group';

CREATE FUNCTION mgrepl.add_group(name text, conninfo text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    model text; tbl regclass; part record;
BEGIN
    IF (name COLLATE "C" ~ '^[A-Za-z0-9_-]{1,63}$') IS NOT TRUE THEN
        RAISE 'invalid node group name "%"', name USING ERRCODE = '42602',
            HINT = 'Use up to 63 letters, digits, underscores and hyphens.';
    ELSIF NOT EXISTS (SELECT FROM pg_foreign_data_wrapper WHERE fdwname = 'mgrepl_groups') THEN
        PERFORM mgrepl.groups_setup();
    END IF;
    PERFORM mgrepl.lock_groups();
    model := min(g.name) FROM mgrepl.groups g;

    -- No row or definition may change until other sessions know the new group.
    FOR tbl IN SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables LOOP
        EXECUTE format('LOCK ONLY %s IN SHARE ROW EXCLUSIVE MODE', tbl);
    END LOOP;
    EXECUTE format('CREATE SERVER %I FOREIGN DATA WRAPPER mgrepl_groups; CREATE USER MAPPING '
        'FOR PUBLIC SERVER %1$I OPTIONS (password_required ''false'')', name);
    PERFORM mgrepl.attach_group(name, coalesce(conninfo, ''));
    IF (SELECT count(DISTINCT split_part(gtid, ':', 1)) < count(*)
        FROM (SELECT mgrepl.gtid() UNION ALL SELECT r[1] FROM mgrepl.groups g,
              mgrepl.group_query_apart(g.name, 'SELECT mgrepl.gtid()') r) clusters (gtid)) THEN
        RAISE 'cannot use this database as node group "%"', name USING ERRCODE = '55000',
            DETAIL = 'Each group must be a replicated database in a cluster of its own.';
    END IF;
    FOR part IN
        SELECT * FROM (SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables) t,
            mgrepl.table_parts(table_name, model) ORDER BY step
    LOOP
        PERFORM mgrepl.group_ddl_send_objects_of(part.table_name) WHERE part.step = 1;
        PERFORM mgrepl.create_group_schema(part.table_name, name) WHERE part.step = 1;
        PERFORM mgrepl.group_query(name, part.head || part.tail, true);
        IF part.step = 1 AND part.table_name IN (TABLE mgrepl.reference_tables) THEN
            PERFORM mgrepl.fill_reference(part.table_name, name);
        END IF;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.add_group IS 'adds another cluster as a node group, which can store shards';

CREATE FUNCTION mgrepl.drop_group(name text, force boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    tables text;
BEGIN
    PERFORM mgrepl.lock_groups(during_move => force);
    tables := string_agg(table_name::text, ', ')
        FROM (SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables) t;
    IF NOT EXISTS (SELECT FROM mgrepl.groups g WHERE g.name = $1) THEN
        RAISE 'node group "%" does not exist', name USING ERRCODE = '42704';
    ELSIF name IN (SELECT group_name FROM mgrepl.shards)
        OR tables IS NOT NULL AND (SELECT count(*) FROM mgrepl.groups) = 1 THEN
        RAISE 'cannot drop node group "%" because tables need it', name USING ERRCODE = '2BP01',
            HINT = 'Use mgrepl.move_shard() or mgrepl.unshard_table() first.';
    ELSIF tables IS NOT NULL THEN
        EXECUTE format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', tables);
        PERFORM mgrepl.group_query(name, 'DROP TABLE ' || tables, true) WHERE force IS NOT TRUE;
    END IF;
    EXECUTE format('DROP USER MAPPING FOR PUBLIC SERVER %I; DROP SERVER %1$I', name);
END $$;
COMMENT ON FUNCTION mgrepl.drop_group IS 'removes a node group that stores no shards';

REVOKE ALL ON FUNCTION mgrepl.groups_setup, mgrepl.conninfo_options, mgrepl.alter_group,
    mgrepl.add_group, mgrepl.drop_group FROM PUBLIC;

-- Node groups: transactions in doubt; see src/pg/groups/atomic.c --------------

CREATE FUNCTION mgrepl.token_seqno(token text) RETURNS bigint
LANGUAGE C STABLE STRICT
AS 'MODULE_PATHNAME', 'mgrepl_token_seqno';
COMMENT ON FUNCTION mgrepl.token_seqno(text) IS
'internal: the seqno in a commit token, or null unless this database has issued it';

CREATE FUNCTION mgrepl.token_prune(resolved bigint) RETURNS boolean
LANGUAGE C VOLATILE STRICT
AS 'MODULE_PATHNAME', 'mgrepl_token_prune';
REVOKE ALL ON FUNCTION mgrepl.token_prune(bigint) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.token_prune(bigint) IS
'internal: deletes a batch of the commit tokens that had expired at this seqno';

-- A gid is mgrepl_groups:<token>:<part>:<hash of the node name>:<pid>:<local transaction ID>.
-- Applications, other databases and other query clusters may also prepare in the group.
CREATE FUNCTION mgrepl.group_prepared(group_name text)
RETURNS TABLE (gid text, token text, prepared timestamptz, age interval, committed boolean)
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY
    SELECT r[1], t, r[2]::timestamptz, r[3]::interval,
           EXISTS (SELECT FROM mgrepl_tokens.committed c
                   WHERE c.seqno = mgrepl.token_seqno(t) AND c.id = substr(t, 54, 32)::uuid)
    FROM mgrepl.group_query_apart(group_name,
            'SELECT gid, prepared, now() - prepared FROM pg_prepared_xacts
             WHERE database = current_database() AND starts_with(gid, ''mgrepl_groups:'')') r,
        substring(r[1], '^mgrepl_groups:(mgc1:[0-9a-f]+):') t
    WHERE mgrepl.token_seqno(t) IS NOT NULL;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.group_prepared(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_prepared(text) IS
'internal: the transactions that this database has prepared in a node group';

-- commit_status() makes a running coordinator fail, so that gets a minute.  Only its own node can
-- see whether it is running.  Only the leader acts on that node's silence, because a follower can
-- lack the link to a healthy member, as it does right after its own return.
CREATE FUNCTION mgrepl.group_resolve(group_name text) RETURNS bigint
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    part record;
    status text;
    leads boolean := EXISTS (SELECT FROM mgrepl.members m WHERE m.is_self AND m.is_leader);
    oldest bigint;
    failure text;
BEGIN
    FOR part IN SELECT p.*, string_to_array(p.gid, ':') AS fields
                FROM mgrepl.group_prepared(group_name) p
    LOOP
        oldest := least(oldest, mgrepl.token_seqno(part.token));
        CONTINUE WHEN part.age BETWEEN '0' AND '0.5 s';
        CONTINUE WHEN part.age < '1 min' AND EXISTS (
            SELECT FROM mgrepl.members m
            WHERE hashtext(m.name)::text = part.fields[5] AND CASE WHEN m.is_self
                THEN EXISTS (SELECT FROM pg_locks l WHERE l.pid::text = part.fields[6]
                             AND split_part(l.virtualtransaction, '/', 2) = part.fields[7])
                ELSE m.synced AND (m.silent_ms < 5000 OR NOT leads) END) AND NOT part.committed;
        BEGIN
            status := mgrepl.commit_status(part.token);
            CONTINUE WHEN status = 'in progress';
            PERFORM mgrepl.group_query_apart(group_name, format('%s PREPARED %L',
                CASE status WHEN 'committed' THEN 'COMMIT' ELSE 'ROLLBACK' END, part.gid));
            RAISE LOG 'mgrepl: resolved transaction "%" in node group "%": %',
                part.gid, group_name, status;
        EXCEPTION
            WHEN undefined_object THEN NULL;    -- another node was faster
            WHEN invalid_parameter_value OR insufficient_privilege THEN
                failure := format('transaction "%s": %s', part.gid, SQLERRM);
        END;
    END LOOP;
    IF failure IS NOT NULL THEN
        RAISE '%', failure USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    RETURN oldest;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.group_resolve(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_resolve(text) IS
'internal: ends the abandoned transactions in a node group; returns the lowest token seqno found';

-- The snapshot of the pruning is later than the inspection of the groups, so only tokens that had
-- expired before the inspection are deleted.
CREATE FUNCTION mgrepl.groups_resolve() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    resolved bigint := split_part(mgrepl.gtid(), ':', 2);
    group_name text;
    failure text;
    code text;
BEGIN
    FOR group_name IN SELECT g.name FROM mgrepl.groups g LOOP
        BEGIN
            resolved := least(resolved, mgrepl.group_resolve(group_name));
        EXCEPTION WHEN OTHERS THEN
            failure := format('node group "%s": %s', group_name, SQLERRM);
            code := SQLSTATE;
        END;
    END LOOP;
    IF failure IS NOT NULL THEN
        RAISE 'mgrepl: could not resolve the transactions of %', failure USING ERRCODE = code;
    END IF;
    IF (SELECT min(c.seqno) FROM mgrepl_tokens.committed c WHERE c.seqno >= 0) <
        resolved - (SELECT max(c.retention) FROM mgrepl_tokens.committed c WHERE c.seqno = -1)
    THEN
        FOR batch IN 1..10 LOOP
            EXIT WHEN NOT mgrepl.token_prune(resolved);
        END LOOP;
    END IF;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.groups_resolve() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.groups_resolve() IS
'internal: resolves the transactions of all node groups, then deletes expired commit tokens';

-- A frozen query node would keep its row locks in the groups.  An application_name is truncated,
-- and only its ASCII characters are preserved, so only the start of a node's name is compared.
CREATE FUNCTION mgrepl.groups_end_orphans() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    group_name text;
BEGIN
    FOR group_name IN SELECT g.name FROM mgrepl.groups g LOOP
        BEGIN
            PERFORM mgrepl.group_query_apart(group_name, format(
                'SELECT pg_terminate_backend(pid) FROM pg_stat_activity
                 WHERE usename = current_user AND xact_start < now() - interval ''5 s''
                     AND substring(application_name, %L) <> ALL (%L)',
                '^ng_' || left(mgrepl.gtid(), 8) || ' [0-9]+ ([-.0-9A-Za-z_]{0,40})',
                array_agg(substring(m.name, '^[-.0-9A-Za-z_]{0,40}'))), true)
            FROM mgrepl.members m;
        EXCEPTION WHEN connection_exception THEN NULL;
        END;
    END LOOP;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.groups_end_orphans() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.groups_end_orphans() IS
'internal: ends the transactions that former members of this cluster have open in node groups';

CREATE FUNCTION mgrepl.in_doubt_list()
RETURNS TABLE (group_name text, gid text, prepared timestamptz, committed boolean)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    FOR group_name IN SELECT g.name FROM mgrepl.groups g LOOP
        BEGIN
            RETURN QUERY SELECT group_name, p.gid, p.prepared, p.committed
                FROM mgrepl.group_prepared(group_name) p;
        EXCEPTION WHEN connection_exception THEN
            RAISE WARNING '%', SQLERRM USING DETAIL = 'Its transactions are not listed.';
        END;
    END LOOP;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.in_doubt_list() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.in_doubt_list() TO mgrepl_admin, pg_monitor;
COMMENT ON FUNCTION mgrepl.in_doubt_list() IS 'internal: the rows of mgrepl.in_doubt';

CREATE VIEW mgrepl.in_doubt AS SELECT * FROM mgrepl.in_doubt_list();
GRANT SELECT ON mgrepl.in_doubt TO mgrepl_admin, pg_monitor;
COMMENT ON VIEW mgrepl.in_doubt IS 'transactions of this database that are prepared in node groups';
COMMENT ON COLUMN mgrepl.in_doubt.group_name IS 'the node group';
COMMENT ON COLUMN mgrepl.in_doubt.gid IS 'its name in pg_prepared_xacts of the group';
COMMENT ON COLUMN mgrepl.in_doubt.prepared IS 'when it was prepared';
COMMENT ON COLUMN mgrepl.in_doubt.committed IS 'true if the query cluster has committed it';

-- Restored node groups; see src/pg/groups/history.h ---------------------------

CREATE FUNCTION mgrepl.history() RETURNS text
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_history';
COMMENT ON FUNCTION mgrepl.history() IS
'internal: identifies the cluster, its branch and this database';

CREATE FUNCTION mgrepl.recovery_end(OUT lsn text, OUT mark text)
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_recovery_end';
COMMENT ON FUNCTION mgrepl.recovery_end() IS
'internal: where the last archive recovery of this data ended, and at which mark';

CREATE FUNCTION mgrepl.group_record_attachment(name text, history text, number bigint DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off
AS $$
BEGIN
    EXECUTE format('ALTER SERVER %I VERSION %L', name, concat_ws(' ', mgrepl.history(), history,
        (mgrepl.recovery_end()).lsn, coalesce(number, mgrepl.checkpoint_clock())));
END
$$;
COMMENT ON FUNCTION mgrepl.group_record_attachment IS
'internal: records the history that a node group must have';

-- Describes what a group lacks, or returns null if that is nothing.  "recorded" has the words of
-- its VERSION.  The seqnos of two branches agree only up to the start of the newer one.
CREATE FUNCTION mgrepl.group_loss(name text, recorded text[], actual text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    key text := name || '/' || recorded[4];
    status jsonb := jsonb_object_agg(r[1], r[2]) FROM mgrepl.group_query_apart(name,
        'SELECT name, value FROM mgrepl.status') r;
    is_same_cluster boolean := left(actual, -16) = left(recorded[2], -16);
    retained bigint := CASE
        WHEN actual = recorded[2] THEN status->>'committed_seqno'
        WHEN is_same_cluster AND right(recorded[2], 16) =
            replace(status->>'branch_parent', 'initial', repeat('0', 16))
        THEN status->>'branch_seqno' END;
    kept record;
    missing text;
BEGIN
    IF actual = recorded[2] AND NOT EXISTS (
        SELECT FROM mgrepl.checkpoint_list() c WHERE (c.groups->>key)::bigint > retained) THEN
        RETURN NULL;
    END IF;
    SELECT * INTO kept FROM mgrepl.checkpoint_list() c WHERE (c.groups->>key)::bigint <= retained
    ORDER BY c.number DESC LIMIT 1;
    missing := string_agg(r[1], ', ') FROM mgrepl.group_query_apart(name, format(
        'SELECT s FROM unnest(%L::text[]) s WHERE to_regclass(s) IS NULL LIMIT 10',
        ARRAY(SELECT s.shard_name FROM mgrepl.shards s WHERE s.group_name = name))) r;
    RETURN concat_ws(' ',
        CASE WHEN NOT is_same_cluster THEN 'Another cluster or database answers at its address.'
            WHEN actual = recorded[2] THEN 'It was replaced by an older copy.'
            ELSE 'It was restored, or its bootstrap was forced.' END,
        CASE WHEN kept.name IS NULL
            THEN 'It is not known to have any global checkpoint, so any of its commits may be lost.'
            ELSE format('It %s global checkpoint %s, so its commits since %s may be lost.',
                -- A copy has used further seqnos since its start.
                CASE WHEN actual = recorded[2] THEN 'appears to have' ELSE 'still has' END,
                kept.name, date_trunc('second', kept.taken)) END,
        'Transactions that also wrote in other clusters may be half applied.',
        'It lacks these shards: ' || missing || '.');
END
$$;
COMMENT ON FUNCTION mgrepl.group_loss IS 'internal: describes the commits that a node group lacks';

-- Notes in a restored group that this database uses it in place of the history "former".  A restore
-- of the group to a mark of that history removes the note.  A transaction that is prepared in the
-- group may block this, and is resolved only after the attachment.
CREATE FUNCTION mgrepl.group_note_successor(name text, former text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    PERFORM mgrepl.group_query_apart(name, format($sql$
        SET LOCAL lock_timeout = '5s';
        CREATE SCHEMA IF NOT EXISTS mgrepl_restored;
        CREATE TABLE IF NOT EXISTS mgrepl_restored.successors (
            former text, successor text, PRIMARY KEY (former, successor));
        INSERT INTO mgrepl_restored.successors VALUES (%L, %L) ON CONFLICT DO NOTHING$sql$,
        former, mgrepl.history()));
EXCEPTION WHEN lock_not_available OR transaction_rollback OR insufficient_privilege THEN
    RAISE WARNING 'could not record the attachment in group "%": %', name, SQLERRM
        USING HINT = 'If you repeat this restore, be sure to restore this group again.';
END
$$;
COMMENT ON FUNCTION mgrepl.group_note_successor IS
'internal: records in a restored node group which database uses it';

-- Describes why a restored group may not match this restored database, or returns null.
CREATE FUNCTION mgrepl.group_restore_mismatch(name text, recorded text[]) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    -- A recovery that preceded the last attachment says nothing about this branch.
    own text := mark FROM mgrepl.recovery_end() WHERE lsn IS DISTINCT FROM recorded[3];
    other text;
BEGIN
    IF own ^@ 'mgrepl_gcp_' AND NOT own ^@ mgrepl.checkpoint_prefix() THEN
        RETURN format('The query cluster stopped at %s, a global checkpoint of another database. '
            'Transactions that wrote in several clusters may be half applied.', own);
    END IF;

    -- The nested test keeps the second query from running without the table.
    IF EXISTS (SELECT FROM mgrepl.group_query_apart(name, $sql$SELECT 1 FROM pg_tables
        WHERE (schemaname, tablename) = ('mgrepl_restored', 'successors')$sql$)) THEN
        IF EXISTS (SELECT FROM mgrepl.group_query_apart(name, format(
            'SELECT 1 FROM mgrepl_restored.successors WHERE former = %L AND successor <> %L',
            recorded[1], mgrepl.history()))) THEN
            RETURN 'Since its recovery, the group was attached to another copy of this database, '
                'so it may have later commits. Restore the group again.';
        END IF;
    END IF;
    BEGIN
        other := max(r[1]) FROM mgrepl.group_query_apart(name,
            'SELECT mark FROM mgrepl.recovery_end()', all_members => true) r;
    EXCEPTION WHEN undefined_function THEN
        IF own IS NOT NULL THEN
            RAISE WARNING 'could not check that group "%" was restored to mark "%"', name, own
                USING DETAIL = 'The group has an earlier version of the extension.';
            RETURN NULL;
        END IF;
    END;
    RETURN CASE WHEN (own = other) IS NOT TRUE THEN format(
        'The query cluster stopped at %s, and the group at %s. '
        'Transactions that wrote in several clusters may be half applied.',
        coalesce('mark "' || own || '"', 'no mark'), coalesce('mark "' || other || '"', 'no mark'))
    END;
END
$$;
COMMENT ON FUNCTION mgrepl.group_restore_mismatch IS
'internal: compares the marks at which this cluster and a node group were restored';

CREATE FUNCTION mgrepl.attach_group(
    name text, conninfo text DEFAULT NULL, force boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET mgrepl.forward_ddl = off
AS $$
DECLARE
    recorded text[] := (SELECT string_to_array(srvversion, ' ')
                        FROM pg_foreign_server WHERE srvname = name);
    is_copy boolean := recorded[1] <> mgrepl.history();
    actual text;
    loss text;
BEGIN
    -- Until the commit, this admits only the current session.
    EXECUTE format('ALTER SERVER %I VERSION NULL', name);
    IF conninfo IS NOT NULL THEN
        PERFORM mgrepl.alter_group(name, conninfo);
    END IF;
    SELECT r[1] INTO actual FROM mgrepl.group_query_apart(name, 'SELECT mgrepl.history()') r;
    IF is_copy AND recorded[2] = actual AND force IS NOT TRUE THEN
        RAISE 'group "%" was not restored with this database', name
            USING ERRCODE = 'object_not_in_prerequisite_state',
            DETAIL = 'The original query cluster may still use the group.',
            HINT = 'Pass the address of the restored group. If this cluster replaces '
                'the original, use force => true.';
    END IF;
    IF is_copy AND recorded[2] <> actual THEN
        loss := mgrepl.group_restore_mismatch(name, recorded);
    ELSIF recorded IS NOT NULL THEN
        loss := mgrepl.group_loss(name, recorded, actual);
    END IF;
    IF loss IS NOT NULL AND force IS NOT TRUE THEN
        RAISE 'group "%" may not match the other clusters', name
            USING ERRCODE = 'object_not_in_prerequisite_state', DETAIL = loss,
            HINT = 'Restore all clusters to one global checkpoint, or accept the loss with '
                'force => true.';
    ELSIF loss IS NOT NULL THEN
        RAISE WARNING 'attaching group "%", which may not match the other clusters', name
            USING DETAIL = loss;
    END IF;

    IF is_copy AND recorded[2] <> actual THEN
        PERFORM mgrepl.group_note_successor(name, recorded[1]);
    END IF;

    -- With a new number, the positions of earlier checkpoints no longer apply to the group.
    PERFORM mgrepl.group_record_attachment(name, actual,
        CASE WHEN loss IS NULL AND NOT is_copy THEN recorded[4]::bigint END);
END
$$;
COMMENT ON FUNCTION mgrepl.attach_group(text, text, boolean) IS
'resumes the use of a node group after a restore or a forced bootstrap, or describes the loss';

REVOKE ALL ON FUNCTION mgrepl.group_record_attachment, mgrepl.group_loss,
    mgrepl.group_note_successor, mgrepl.group_restore_mismatch, mgrepl.attach_group FROM PUBLIC;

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

-- Deadlocks over node groups --------------------------------------------------

CREATE FUNCTION mgrepl.lock_blockers(
    OUT node text, OUT pid integer, OUT blocker_node text, OUT blocker_pid integer)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_lock_blockers';
REVOKE ALL ON FUNCTION mgrepl.lock_blockers() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.lock_blockers() IS
'internal: which sessions wait for the cluster-wide locks of which';

-- A process is named "PID NODE".  One that works for a query node has the name of its session
-- there; any other gets the prefix.  Like pg_locks, this is public.
CREATE FUNCTION mgrepl.lock_waits(prefix text)
RETURNS TABLE (waiter text, holder text, since numeric)
LANGUAGE sql VOLATILE PARALLEL UNSAFE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
    WITH s AS MATERIALIZED (
        SELECT node, pid, blocking_pids, wait_event_type,
            xact_start IS NOT NULL AND NOT backend_type ^@ 'mgrepl'
                AND application_name <> 'mgrepl_groups' AS is_busy,
            coalesce(substring(application_name FROM '^ng_[0-9a-f]{8} (.*)'),
                     prefix || left(pid || ' ' || node, 51)) AS name,
            CASE WHEN usename = session_user THEN extract(epoch FROM query_start) END AS since
        FROM mgrepl.sessions WHERE datname = current_database()
    )
    SELECT w.name, h.name, w.since
    FROM (SELECT node, pid, node, unnest(blocking_pids) FROM s
          UNION
          -- This asks the leader, which is needed only for waits between nodes.
          SELECT * FROM mgrepl.lock_blockers()
          WHERE EXISTS (SELECT FROM s w JOIN s h ON w.node <> h.node
              WHERE w.wait_event_type = 'Extension' AND w.is_busy AND h.is_busy)
         ) e (node, pid, holder_node, holder_pid)
    JOIN s w USING (node, pid)
    JOIN s h ON (h.node, h.pid) = (e.holder_node, e.holder_pid)
$$;
COMMENT ON FUNCTION mgrepl.lock_waits(text) IS
'internal: which sessions of this database wait for which, on all nodes';

CREATE FUNCTION mgrepl.cancel_deadlocked(pid integer) RETURNS boolean
LANGUAGE C STRICT VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_cancel_deadlocked';
COMMENT ON FUNCTION mgrepl.cancel_deadlocked(integer) IS
'internal: cancels a statement of the same role with a deadlock error';

CREATE FUNCTION mgrepl.group_waits()
RETURNS TABLE (place text, waiter text, holder text, since numeric)
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY SELECT '', * FROM mgrepl.lock_waits('');
    FOR place IN SELECT g.name FROM mgrepl.groups g LOOP
        BEGIN
            RETURN QUERY SELECT place, r[1], r[2], r[3]::numeric FROM mgrepl.group_query_apart(
                place, format('SELECT * FROM mgrepl.lock_waits(%L)', place || ':')) r;
        EXCEPTION WHEN connection_exception OR operator_intervention
            OR object_not_in_prerequisite_state OR insufficient_resources THEN
            NULL;   -- a cycle among the other groups can still be found
        END;
    END LOOP;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.group_waits() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_waits() IS
'internal: the lock waits of the query cluster and of all reachable groups';

-- The clusters answer at different times, so only waits that two rounds find count.  A cycle's
-- victim is the session that began last to wait in a group.  Only its own node cancels it.
CREATE FUNCTION mgrepl.break_group_deadlocks() RETURNS void
LANGUAGE plpgsql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
    suspects text[] := ARRAY(
        SELECT left(pid || ' ' || (SELECT value FROM mgrepl.status WHERE name = 'node_name'), 51)
        FROM pg_stat_activity
        WHERE datname = current_database() AND state = 'active' AND pid <> pg_backend_pid()
            AND wait_event_type IN ('Extension', 'IPC')
            AND query_start < now() - current_setting('deadlock_timeout')::interval);
BEGIN
    IF suspects = '{}' THEN
        RETURN;
    END IF;
    PERFORM mgrepl.group_query_apart(place, format(
        'SELECT mgrepl.cancel_deadlocked(pid) FROM pg_stat_activity WHERE state = ''active'''
        ' AND application_name = %L AND extract(epoch FROM query_start) = %L',
        'ng_' || left(mgrepl.gtid(), 8) || ' ' || waiter, since), true)
    FROM (
        WITH RECURSIVE waits AS (
            SELECT * FROM mgrepl.group_waits() INTERSECT SELECT * FROM mgrepl.group_waits()
        ), reach AS (
            SELECT waiter, holder FROM waits
            UNION
            SELECT r.waiter, w.holder FROM reach r JOIN waits w ON w.waiter = r.holder
        ), cycles AS (
            SELECT a.waiter, min(a.holder) AS cycle
            FROM reach a JOIN reach b ON (b.waiter, b.holder) = (a.holder, a.waiter) GROUP BY 1
        ), inside AS (
            SELECT w.*, a.cycle FROM waits w JOIN cycles a USING (waiter)
            JOIN cycles b ON (b.waiter, b.cycle) = (w.holder, a.cycle)
        )
        -- Each cluster ends the cycles that lie within it.
        SELECT DISTINCT ON (cycle) * FROM inside i
        WHERE place <> '' AND NOT starts_with(waiter, place || ':')
            AND EXISTS (SELECT FROM inside o WHERE o.cycle = i.cycle AND o.place <> i.place)
        ORDER BY cycle, since DESC NULLS LAST, waiter) victims
    WHERE waiter = ANY (suspects);
END
$$;
REVOKE ALL ON FUNCTION mgrepl.break_group_deadlocks() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.break_group_deadlocks() IS
'internal: ends the deadlocks over several clusters whose victim is on this node';

-- Monitoring of node groups ---------------------------------------------------

-- A size needs a lock, and the caller may be the worker that has to resolve the lock's holder.
CREATE FUNCTION mgrepl.group_sizes(target text) RETURNS TABLE (shard_name regclass, bytes bigint)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY SELECT r[1]::regclass, r[2]::bigint FROM mgrepl.group_query_apart(target, (
        SELECT format('SET LOCAL lock_timeout = 100;'
            ' SELECT n, pg_total_relation_size(to_regclass(n)) FROM unnest(%L::text[]) n',
            array_agg(s.shard_name)) FROM mgrepl.shards s WHERE s.group_name = target)) r;
EXCEPTION WHEN OTHERS THEN
    RAISE NOTICE 'could not read the shard sizes of group "%": %', target, SQLERRM;
END
$$;
COMMENT ON FUNCTION mgrepl.group_sizes(text) IS 'internal: the size of each shard in a group';

CREATE VIEW mgrepl.shard_sizes AS
    WITH size AS MATERIALIZED (SELECT z.* FROM mgrepl.groups g, mgrepl.group_sizes(g.name) z)
    SELECT s.table_name, s.shard, s.group_name, size.bytes
    FROM mgrepl.shards s LEFT JOIN size USING (shard_name);
COMMENT ON VIEW mgrepl.shard_sizes IS 'current size of each shard; queries the groups';
COMMENT ON COLUMN mgrepl.shard_sizes.table_name IS 'the sharded table';
COMMENT ON COLUMN mgrepl.shard_sizes.shard IS 'number of the shard';
COMMENT ON COLUMN mgrepl.shard_sizes.group_name IS 'the group that stores it';
COMMENT ON COLUMN mgrepl.shard_sizes.bytes IS 'size with indexes; null if it could not be read';

-- pg/admin/group_report.c relies on the order and the types of the columns.
CREATE FUNCTION mgrepl.group_probe(target text, OUT error text, OUT reachable bigint,
    OUT shards bigint, OUT bytes bigint, OUT largest_shard_bytes bigint, OUT in_doubt bigint)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    reachable := 0;
    SELECT g.shards INTO shards FROM mgrepl.groups g WHERE g.name = target;
    SELECT 1, count(*) INTO reachable, in_doubt
    FROM mgrepl.group_prepared(target) p WHERE p.age > interval '5 s';
    SELECT sum(z.bytes), max(z.bytes) INTO bytes, largest_shard_bytes
    FROM (SELECT s.bytes FROM mgrepl.group_sizes(target) s UNION ALL SELECT 0 WHERE shards = 0) z;
EXCEPTION WHEN OTHERS THEN
    GET STACKED DIAGNOSTICS error = PG_EXCEPTION_DETAIL;
    error := regexp_replace(concat_ws(': ', SQLERRM, nullif(error, '')), '\s+', ' ', 'g');
END
$$;
COMMENT ON FUNCTION mgrepl.group_probe(text) IS 'internal: checks a group for mgrepl.stat_groups';

CREATE FUNCTION mgrepl.group_report_refresh() RETURNS void
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_report_refresh';
COMMENT ON FUNCTION mgrepl.group_report_refresh() IS 'internal: updates mgrepl.stat_groups';

CREATE FUNCTION mgrepl.group_report() RETURNS json
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_report';
COMMENT ON FUNCTION mgrepl.group_report() IS 'internal: the rows of mgrepl.stat_groups';

CREATE VIEW mgrepl.stat_groups AS
    SELECT * FROM pg_catalog.json_to_recordset(mgrepl.group_report()) AS r (database text,
        name text, reachable boolean, shards bigint, bytes bigint, largest_shard_bytes bigint,
        in_doubt bigint, age_seconds bigint, error text);
COMMENT ON VIEW mgrepl.stat_groups IS 'this node''s last check of the groups of all databases';
COMMENT ON COLUMN mgrepl.stat_groups.database IS 'the database that uses the group';
COMMENT ON COLUMN mgrepl.stat_groups.name IS 'name of the group';
COMMENT ON COLUMN mgrepl.stat_groups.reachable IS 'whether a usable member answered';
COMMENT ON COLUMN mgrepl.stat_groups.shards IS 'number of its shards, of all tables';
COMMENT ON COLUMN mgrepl.stat_groups.bytes IS 'their size with indexes; null if unknown';
COMMENT ON COLUMN mgrepl.stat_groups.largest_shard_bytes IS 'size of the largest one';
COMMENT ON COLUMN mgrepl.stat_groups.in_doubt IS 'transactions prepared more than 5 seconds ago';
COMMENT ON COLUMN mgrepl.stat_groups.age_seconds IS 'time since the check';
COMMENT ON COLUMN mgrepl.stat_groups.error IS 'why the check failed';

REVOKE ALL ON FUNCTION mgrepl.group_sizes, mgrepl.group_probe, mgrepl.group_report_refresh,
    mgrepl.group_report FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_sizes, mgrepl.group_report TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.shard_sizes, mgrepl.stat_groups TO pg_monitor, mgrepl_admin;

CREATE FUNCTION mgrepl.group_member_report() RETURNS json
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_member_report';
COMMENT ON FUNCTION mgrepl.group_member_report() IS
'internal: the rows of mgrepl.stat_group_members';

CREATE VIEW mgrepl.stat_group_members AS
    SELECT * FROM pg_catalog.json_to_recordset(mgrepl.group_member_report()) AS r (database text,
        group_name text, member text, host text, port integer, configured boolean, usable boolean,
        state text, error text, age_seconds bigint, connections integer, max_connections integer,
        reserved_connections integer);
COMMENT ON VIEW mgrepl.stat_group_members IS
'this node''s last check of the members of the groups of all databases';
COMMENT ON COLUMN mgrepl.stat_group_members.database IS 'the database that uses the group';
COMMENT ON COLUMN mgrepl.stat_group_members.group_name IS 'name of the group';
COMMENT ON COLUMN mgrepl.stat_group_members.member IS 'node name of the member; null if unknown';
COMMENT ON COLUMN mgrepl.stat_group_members.host IS 'its host';
COMMENT ON COLUMN mgrepl.stat_group_members.port IS 'its port';
COMMENT ON COLUMN mgrepl.stat_group_members.configured IS
'true if the connection string has this address, false if it was learned from the group';
COMMENT ON COLUMN mgrepl.stat_group_members.usable IS 'whether a new session could write there';
COMMENT ON COLUMN mgrepl.stat_group_members.state IS
'usable, full, not ready, login fails, unreachable, silent, foreign, absent, unlisted or unknown';
COMMENT ON COLUMN mgrepl.stat_group_members.error IS 'why it is not usable';
COMMENT ON COLUMN mgrepl.stat_group_members.age_seconds IS 'time since the check';
COMMENT ON COLUMN mgrepl.stat_group_members.connections IS
'its sessions, of all clients; null if it is not usable';
COMMENT ON COLUMN mgrepl.stat_group_members.max_connections IS 'its max_connections when last read';
COMMENT ON COLUMN mgrepl.stat_group_members.reserved_connections IS
'how many of those the group''s role cannot use';

REVOKE ALL ON FUNCTION mgrepl.group_member_report FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_member_report TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.stat_group_members TO pg_monitor, mgrepl_admin;

CREATE FUNCTION mgrepl.group_learned_members(group_name text) RETURNS text
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_group_learned_members';
COMMENT ON FUNCTION mgrepl.group_learned_members(text) IS
'internal: the learned members of a group, or null if they are already recorded';

-- See src/pg/groups/members/definition.h.
CREATE FUNCTION mgrepl.groups_record_members() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off
SET standard_conforming_strings = on AS $$
DECLARE
    g record;
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.groups WHERE mgrepl.group_learned_members(name) IS NOT NULL)
    THEN
        RETURN;
    END IF;
    PERFORM mgrepl.lock_groups(during_move => true);
    FOR g IN SELECT name, mgrepl.group_learned_members(name) AS members,
            EXISTS (SELECT FROM pg_options_to_table(srvoptions) WHERE option_name = 'members')
        FROM mgrepl.groups JOIN pg_foreign_server ON srvname = name
    LOOP
        CONTINUE WHEN g.members IS NULL;
        EXECUTE format('ALTER SERVER %I OPTIONS (%s members %L)', g.name,
            CASE WHEN g.exists THEN 'SET' ELSE 'ADD' END, g.members);
        RAISE LOG 'mgrepl: learned members of node group "%": %', g.name, g.members;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.groups_record_members() IS
'internal: records the members that this node has learned from the groups';
REVOKE ALL ON FUNCTION mgrepl.group_learned_members, mgrepl.groups_record_members FROM PUBLIC;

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

-- Node groups: converting tables; map.sql describes the layout ------------------
--
-- A conversion creates a staged table in another schema, copies the rows, and replaces the original.
-- The groups and the shards use their final names from the start.  This file does all that in one
-- transaction, and convert_online.sql does it in many.

CREATE FUNCTION mgrepl.query_as(actor regrole, sql text) RETURNS SETOF text[]
LANGUAGE C ROWS 10 AS 'MODULE_PATHNAME', 'mgrepl_query_as';
COMMENT ON FUNCTION mgrepl.query_as IS 'internal: runs SQL in this cluster, as a role unless that is null';

-- Every query on a user's table in this cluster goes through this function, because even the planner
-- calls the owner's functions.
CREATE FUNCTION mgrepl.convert_query(tbl regclass, sql text) RETURNS TABLE (k integer, r text)
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_convert_query';
COMMENT ON FUNCTION mgrepl.convert_query IS 'internal: runs a query as the owner of a table';

CREATE FUNCTION mgrepl.stored_columns(tbl regclass, prefix text DEFAULT '') RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT string_agg(prefix || quote_ident(attname), ', ' ORDER BY attnum) FROM pg_attribute
    WHERE attrelid = tbl AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
$$;
COMMENT ON FUNCTION mgrepl.stored_columns IS 'internal: the columns that are not generated';

CREATE FUNCTION mgrepl.refuse_conversion(tbl regclass, problem text, hint text) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RAISE 'cannot convert table %', tbl USING ERRCODE = '0A000', DETAIL = problem, HINT = hint;
END $$;
COMMENT ON FUNCTION mgrepl.refuse_conversion IS 'internal: raises an error unless an argument is null';

CREATE FUNCTION mgrepl.check_plain_table(tbl regclass, lock_mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.groups) THEN
        RAISE 'this database has no node groups'
            USING ERRCODE = '55000', HINT = 'Call mgrepl.add_group() first.';
    ELSIF NOT EXISTS (SELECT FROM pg_class WHERE oid = tbl) THEN
        RAISE 'table % does not exist', tbl USING ERRCODE = '42P01';
    END IF;
    IF lock_mode IS NOT NULL THEN
        EXECUTE format('LOCK ONLY %s IN %s MODE', tbl, lock_mode);
    END IF;
    PERFORM mgrepl.refuse_conversion(tbl, CASE
        WHEN tbl IN (SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables)
            THEN 'It is already a sharded or reference table.'
        WHEN relkind <> 'r' OR relpersistence <> 'p' OR reloftype <> 0 OR oid < 16384
            OR relnamespace::regnamespace::text ~ '^mgrepl(_|$)'
            OR EXISTS (SELECT FROM pg_inherits WHERE tbl IN (inhrelid, inhparent))
            THEN 'It is not an ordinary table.'
        WHEN tbl IN (SELECT indrelid FROM pg_index WHERE NOT indisvalid)
            THEN 'It has an invalid index.'
        WHEN tbl IN (SELECT srrelid FROM pg_subscription_rel) THEN 'A subscription writes to it.'
        END, 'Specify a logged table without partitions, inheritance or subscriptions.')
    FROM pg_class WHERE oid = tbl;

    -- Groups evaluate checks as their own role.  Operations 9 to 14 are CURRENT_USER and the like.
    PERFORM mgrepl.refuse_conversion(tbl,
        format('Constraint %I depends on the role or on a setting.', conname),
        'Use a policy or a trigger instead.')
    FROM pg_constraint WHERE conrelid = tbl AND (
        conbin::text ~ '[{]SQLVALUEFUNCTION :op (9|1[0-4]) ' OR EXISTS (
            SELECT FROM regexp_matches(conbin::text, ':funcid ([0-9]+)', 'g') m
            JOIN pg_proc p ON p.oid = m[1]::oid AND pronamespace = 'pg_catalog'::regnamespace
            WHERE proname ~ '^(current_|session_user$|pg_has_role$|has_.*_privilege$)'));
END $$;
COMMENT ON FUNCTION mgrepl.check_plain_table IS 'internal: refuses a table that groups cannot store';

-- Returns the statements that restore what neither LIKE nor table_parts() covers.
CREATE FUNCTION mgrepl.table_extras(tbl regclass, sequences oid[]) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT concat(string_agg(statement, ';' ORDER BY step)) FROM (
    SELECT 1, concat(pg_get_triggerdef(oid), format('; ALTER TABLE %s ', tbl) || CASE tgenabled
        WHEN 'D' THEN 'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' END ||
        format(' TRIGGER %I', tgname))
    FROM pg_trigger WHERE tgrelid = tbl AND NOT tgisinternal
    UNION ALL
    SELECT 1, format('CREATE POLICY %I ON %s AS %s FOR %s TO %s %s %s', policyname, tbl, permissive,
        cmd, (SELECT string_agg(quote_ident(r), ',') FROM unnest(roles) r),
        'USING (' || qual || ')', 'WITH CHECK (' || with_check || ')')
    FROM pg_policies WHERE format('%I.%I', schemaname, tablename) = tbl::text
    UNION ALL
    SELECT 1, format('ALTER TABLE %s %s ROW LEVEL SECURITY', tbl, action) FROM pg_class,
        LATERAL (VALUES ('ENABLE', relrowsecurity), ('FORCE', relforcerowsecurity)) v (action, is_on)
    WHERE oid = tbl AND is_on
    UNION ALL
    SELECT 1, format('ALTER TABLE %s ALTER %I SET STATISTICS %s', tbl, attname, attstattarget)
    FROM pg_attribute WHERE attrelid = tbl AND attnum > 0 AND NOT attisdropped AND attstattarget >= 0
    UNION ALL
    SELECT 1, format('REVOKE ALL ON %s FROM %s', oid::regclass, relowner::regrole)
    FROM pg_class WHERE oid = ANY (sequences || tbl::oid) AND relacl IS NOT NULL
    UNION ALL
    SELECT 2, format('GRANT %s ON %s TO %s %s', string_agg(privilege_type || columns, ','),
        rel::regclass, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
        CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
    FROM (SELECT oid, '', relacl FROM pg_class WHERE oid = ANY (sequences || tbl::oid) UNION ALL
          SELECT attrelid, format(' (%I)', attname), attacl FROM pg_attribute
          WHERE attrelid = tbl AND NOT attisdropped) o (rel, columns, acl), aclexplode(acl)
    GROUP BY rel, grantee, is_grantable
    UNION ALL
    SELECT 2, format('COMMENT ON %s %s IS %L', replace(o.type, 'table column', 'column'), o.identity,
        description)
    FROM pg_description, pg_identify_object(classoid, objoid, objsubid) o
    WHERE (classoid, objoid) IN (
        SELECT tableoid, oid FROM pg_class WHERE oid = ANY (sequences || tbl::oid)
        UNION ALL SELECT tableoid, oid FROM pg_trigger WHERE tgrelid = tbl
        UNION ALL SELECT tableoid, oid FROM pg_policy WHERE polrelid = tbl)
) s (step, statement)
$$;
COMMENT ON FUNCTION mgrepl.table_extras IS 'internal: a table''s triggers, policies and privileges';

CREATE FUNCTION mgrepl.check_recreation(tbl regclass, sequences oid[], key text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- Dependents of other tables that pass this test make the final DROP TABLE fail.
    PERFORM mgrepl.refuse_conversion(tbl, format('The conversion cannot keep %s.', what),
        'Remove it first.') FROM (
        SELECT coalesce((SELECT pg_describe_object('pg_class'::regclass, ev_class, 0) FROM pg_rewrite r
                         WHERE (r.tableoid, r.oid, rulename) = (classid, objid, '_RETURN')),
                        pg_describe_object(classid, objid, 0)) FROM pg_depend
        WHERE (refclassid, refobjid) = ('pg_class'::regclass, tbl) AND classid <> ALL (
            '{pg_class,pg_type,pg_attrdef,pg_constraint,pg_trigger,pg_policy}'::regclass[])
            AND (classid, objid) NOT IN (SELECT class, id FROM mgrepl.convert_dependents(tbl))
        UNION ALL
        SELECT format('%s, which uses column %s', pg_describe_object(classid, objid, 0), attname)
        FROM pg_depend JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
        WHERE (refclassid, refobjid) = ('pg_class'::regclass, tbl) AND key IS NOT NULL
            AND attname IN ('xmin', 'xmax', 'cmin', 'cmax')
        UNION ALL
        SELECT pg_describe_object(classid, objid, objsubid) || ', which uses the row type'
        FROM pg_depend JOIN pg_type t ON refobjid IN (t.oid, typarray)
        WHERE (typrelid, refclassid) = (tbl, t.tableoid)
            AND (classid = 'pg_proc'::regclass OR objsubid > 0)
        UNION ALL
        SELECT 'a security label' FROM pg_seclabel
        WHERE (classoid, objoid) = ('pg_class'::regclass, tbl)
        UNION ALL
        SELECT format('a privilege that role %s has granted', grantor::regrole)
        FROM pg_class JOIN pg_attribute ON attrelid = oid, aclexplode(nullif(relacl || attacl, '{}'))
        WHERE oid = ANY (sequences || tbl::oid) AND grantor <> relowner
        UNION ALL
        SELECT format('the table in publication %I', pubname) FROM pg_publication_tables
        WHERE format('%I.%I', schemaname, tablename) = tbl::text AND key IS NOT NULL
        UNION ALL
        SELECT format('trigger %I, which is a constraint or has transition tables', tgname)
        FROM pg_trigger WHERE tgrelid = tbl AND NOT tgisinternal AND key IS NOT NULL
            AND (tgconstraint <> 0 OR coalesce(tgoldtable, tgnewtable) IS NOT NULL)
        UNION ALL
        SELECT format('unique key %s, which lacks the shard key', indexrelid::regclass)
        FROM pg_index JOIN pg_attribute ON (attrelid, attname) = (tbl, key)
        WHERE indrelid = tbl AND indisunique AND attnum <> ALL (indkey[:indnkeyatts - 1])
    ) p (what);
END $$;
COMMENT ON FUNCTION mgrepl.check_recreation IS 'internal: refuses what a conversion would lose';

CREATE FUNCTION mgrepl.convert_warn(tbl regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF EXISTS (SELECT FROM pg_class JOIN pg_attribute ON attrelid = oid WHERE oid = tbl
               AND (reloptions <> '{fillfactor=100}' OR attoptions::text ~ 'n_distinct'
                    OR reltablespace <> 0 OR relreplident <> 'd'))
        OR tbl IN (SELECT indrelid FROM pg_index WHERE indisclustered) THEN
        RAISE WARNING 'table % loses its storage settings and replica identity', tbl;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.convert_warn IS 'internal: warns of the settings that a conversion resets';

-- Returns the foreign keys that tie another table's rows to the shards of this one: all that reference
-- it, and those from its key to an ordinary table.  "other_key" is the column that matches the key, if any.
CREATE FUNCTION mgrepl.convert_neighbors(tbl regclass, key text)
RETURNS TABLE (name name, child regclass, other regclass, other_key text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT conname, conrelid, e.other, a.attname FROM (
        SELECT conname, conrelid, confkey, conrelid, conkey, true FROM pg_constraint WHERE confrelid = tbl
        UNION ALL
        SELECT conname, conrelid, conkey, confrelid, confkey, false FROM pg_constraint
        WHERE conrelid = tbl AND contype = 'f'
            AND confrelid NOT IN (TABLE mgrepl.reference_tables UNION SELECT table_name FROM mgrepl.shards)
    ) e (conname, conrelid, own_columns, other, other_columns, is_incoming)
    JOIN pg_attribute k ON (k.attrelid, k.attname) = (tbl, key)
    LEFT JOIN pg_attribute a
        ON (a.attrelid, a.attnum) = (e.other, other_columns[array_position(own_columns, k.attnum)])
    WHERE is_incoming OR a.attname IS NOT NULL
$$;
COMMENT ON FUNCTION mgrepl.convert_neighbors IS 'internal: the tables to shard together with one';

CREATE FUNCTION mgrepl.convert_plan(tbl regclass, key text, cascade boolean, lock_mode text,
    OUT tables regclass[], OUT keys text[])
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    i integer := 1;
    fk record;
BEGIN
    tables := ARRAY[tbl];
    keys := ARRAY[key];
    WHILE i <= cardinality(tables) LOOP
        PERFORM mgrepl.check_plain_table(tables[i], lock_mode);
        FOR fk IN SELECT * FROM mgrepl.convert_neighbors(tables[i], keys[i])
            ORDER BY other_key IS NOT NULL, other::text, name
        LOOP
            IF cascade AND fk.other <> ALL (tables) THEN
                tables := tables || fk.other;
                keys := keys || fk.other_key;
            END IF;
            PERFORM mgrepl.refuse_conversion(tables[i],
                format('Foreign key %I of table %s would cross groups.', fk.name, fk.child),
                CASE WHEN fk.other_key IS NOT NULL AND fk.other <> ALL (tables)
                THEN 'Call mgrepl.shard_table() with cascade => true, which shards both tables.'
                ELSE 'Add the shard key to it, drop it, or use mgrepl.reference_table().' END)
            WHERE (keys[array_position(tables, fk.other)] = fk.other_key) IS NOT TRUE;
        END LOOP;
        i := i + 1;
    END LOOP;
    PERFORM mgrepl.refuse_conversion(conrelid, format('Foreign key %I %s.', conname, problem), hint)
    FROM pg_constraint, LATERAL (VALUES
        (confrelid <> ALL (tables || ARRAY(TABLE mgrepl.reference_tables
                                           UNION SELECT table_name FROM mgrepl.shards)),
         format('references table %s, which the groups lack', confrelid::regclass),
         'Make that table a reference table, or add the shard key to the foreign key.'),
        ('d' IN (confupdtype, confdeltype) OR NOT ARRAY[confupdtype, confdeltype] <@ '{a,r}'
            AND conrelid IN (SELECT tgrelid FROM pg_trigger
                             WHERE NOT tgisinternal AND tgname <> 'mgrepl_move'),
         'has an action that would ignore defaults or triggers', 'Use NO ACTION or RESTRICT.')
    ) v (applies, problem, hint) WHERE conrelid = ANY (tables) AND contype = 'f' AND applies;
    PERFORM mgrepl.check_recreation(t, NULL, k) FROM unnest(tables, keys) u (t, k);
END $$;
COMMENT ON FUNCTION mgrepl.convert_plan IS 'internal: finds and checks the tables to shard together';

CREATE FUNCTION mgrepl.convert_staged_name(original text) RETURNS text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT format('%I.%I', 'mgrepl_new_' || mgrepl.schema_suffix(n[1]), n[2])
    FROM parse_ident(original) n
$$;
COMMENT ON FUNCTION mgrepl.convert_staged_name IS 'internal: the name of a table''s future replacement';

CREATE FUNCTION mgrepl.convert_schemas(originals text[]) RETURNS SETOF text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT quote_ident((parse_ident(mgrepl.convert_staged_name(t)))[1]) FROM unnest(originals) t
    UNION SELECT 'mgrepl_converting'
$$;
COMMENT ON FUNCTION mgrepl.convert_schemas IS 'internal: the schemas that exist during a conversion';

CREATE FUNCTION mgrepl.convert_colocation(tbl regclass, shards integer) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT shards || '/' || opfname FROM pg_partitioned_table
    JOIN pg_opclass o ON o.oid = partclass[0] JOIN pg_opfamily f ON f.oid = opcfamily
    WHERE partrelid = mgrepl.convert_staged_name(tbl::text)::regclass
$$;
COMMENT ON FUNCTION mgrepl.convert_colocation IS 'internal: the colocation that a table will have';

-- Creates the staged tables, without shards.  A null key gives an ordinary table.
CREATE FUNCTION mgrepl.convert_stage(tables regclass[], keys text[], shards integer,
    colocate_with regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET default_tablespace = '' AS $$
DECLARE
    t record;
    colocations text[] := ARRAY(SELECT colocation FROM mgrepl.shards WHERE table_name = colocate_with);
BEGIN
    FOR t IN SELECT mgrepl.convert_schemas(tables::text[]) AS schema LOOP
        EXECUTE 'CREATE SCHEMA ' || t.schema;
        PERFORM mgrepl.revoke_defaults(NULL, t.schema::regnamespace);
    END LOOP;
    FOR t IN SELECT tbl, key, relowner, mgrepl.convert_staged_name(tbl::text) AS staged
        FROM unnest(tables, keys) u (tbl, key) JOIN pg_class ON oid = tbl
    LOOP
        EXECUTE format('CREATE TABLE %s (LIKE %s INCLUDING DEFAULTS INCLUDING GENERATED INCLUDING '
            'STORAGE INCLUDING COMPRESSION) %s; ALTER TABLE %1$s OWNER TO %4$s', t.staged, t.tbl,
            'PARTITION BY HASH (' || quote_ident(t.key) || ')', t.relowner::regrole);
        PERFORM mgrepl.revoke_defaults(t.staged::regclass);
        PERFORM mgrepl.refuse_conversion(t.tbl, 'The hash of its key could differ between clusters.',
            'Choose a key that is not an enum, array, range, composite value or OID.')
        FROM pg_partitioned_table JOIN pg_opclass o ON o.oid = partclass[0]
        JOIN pg_type h ON h.oid = opcintype
        WHERE partrelid = t.staged::regclass AND (typtype = 'p' OR typname = 'oid');
        colocations := colocations || mgrepl.convert_colocation(t.tbl, shards);
    END LOOP;
    PERFORM mgrepl.refuse_conversion(tables[1],
        format('Tables %s cannot be colocated.', array_to_string(tables || colocate_with, ', ')),
        'They need the same number of shards, and keys of the same type.')
    WHERE colocations[1] <> ANY (colocations);
END $$;
COMMENT ON FUNCTION mgrepl.convert_stage IS 'internal: creates the tables that will replace others';

-- Creates an original's table in the groups, without constraints, and the shards of its staged table.
CREATE FUNCTION mgrepl.create_shards(tbl regclass, shards integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    staged regclass := mgrepl.convert_staged_name(tbl::text);
    wanted text := mgrepl.convert_colocation(tbl, shards);
    places text[] := coalesce(
        (SELECT array_agg(group_name ORDER BY shard) FROM mgrepl.shards s
         WHERE colocation = wanted GROUP BY table_name LIMIT 1),
        ARRAY(SELECT name FROM mgrepl.groups g ORDER BY g.shards, name));
BEGIN
    PERFORM mgrepl.group_ddl_send_objects_of(tbl);
    PERFORM mgrepl.create_group_schema(tbl, name) FROM mgrepl.groups;
    PERFORM mgrepl.in_groups(head || tail || ' PARTITION BY ' || pg_get_partkeydef(staged))
    FROM mgrepl.table_parts(tbl) WHERE step = 1;
    PERFORM mgrepl.place_shard(staged, i, places[i % cardinality(places) + 1], shards)
    FROM generate_series(0, shards - 1) i;
    PERFORM mgrepl.group_query(group_name, string_agg(mgrepl.shard_sql(s, tbl), ';'), true)
    FROM mgrepl.shards s WHERE table_name = staged GROUP BY group_name;
END $$;
COMMENT ON FUNCTION mgrepl.create_shards IS 'internal: spreads a new partitioned table over groups';

-- Sends either the indexes and constraints that all rows satisfy, or the NOT VALID ones.
CREATE FUNCTION mgrepl.convert_send_constraints(tables regclass[], valid boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3 AS $$
BEGIN
    PERFORM mgrepl.in_groups(string_agg(head || tail, ';'))
    FROM unnest(tables) t, mgrepl.table_parts(t) WHERE valid AND step > 1 AND head ^@ 'CREATE';
    PERFORM mgrepl.in_groups(string_agg(mgrepl.group_ddl_change(conrelid, d,
        format('ADD CONSTRAINT %I %s', conname, d)), '' ORDER BY contype = 'f', oid))
    FROM pg_constraint, mgrepl.group_ddl_constraint(oid) d
    WHERE conrelid = ANY (tables) AND contype NOT IN ('n', 't') AND convalidated = valid;
END $$;
COMMENT ON FUNCTION mgrepl.convert_send_constraints IS 'internal: completes new tables in the groups';

-- Replaces a locked table without foreign keys by its staged table.
CREATE FUNCTION mgrepl.convert_replace_one(tbl regclass, actor regrole) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3
SET default_tablespace = '' AS $$
DECLARE
    staged regclass := mgrepl.convert_staged_name(tbl::text);
    home regnamespace := relnamespace FROM pg_class WHERE oid = tbl;
    key text := attname FROM pg_partitioned_table JOIN pg_attribute
        ON (attrelid, attnum) = (partrelid, partattrs[0]) WHERE partrelid = staged;
    identities oid[]; identity_names text[]; release text; adopt text;
    owner regrole := relowner FROM pg_class WHERE oid = tbl;
    extras text; parts text; checks text; old_sequence regclass; dependents record;
BEGIN
    -- A serial column keeps its sequence.  An identity column needs a new one.
    SELECT array_agg(s) FILTER (WHERE deptype = 'i'),
        string_agg(format('ALTER SEQUENCE %s OWNED BY NONE', s), ';') FILTER (WHERE deptype = 'a'),
        string_agg(CASE deptype
            WHEN 'a' THEN format('ALTER SEQUENCE %s OWNED BY %s.%I', s, tbl, attname)
            ELSE format('ALTER TABLE %s ALTER %I ADD GENERATED %s AS IDENTITY (SEQUENCE NAME %s '
                'START %s INCREMENT %s MINVALUE %s MAXVALUE %s CACHE %s %s CYCLE)', tbl, attname,
                CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, s, seqstart,
                seqincrement, seqmin, seqmax, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END) END, ';')
    INTO identities, release, adopt
    FROM pg_depend JOIN pg_sequence ON seqrelid = objid
    JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid), CAST(objid AS regclass) s
    WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid = tbl;
    PERFORM mgrepl.check_recreation(tbl, identities, key);
    identity_names := identities::regclass[]::text[];
    extras := mgrepl.table_extras(tbl, identities);
    dependents := mgrepl.convert_redefinitions(tbl, always_as_owner => actor IS NOT NULL);

    -- The owner need not have the privileges for all statements, such as CREATE on the schema.  So it
    -- runs only those that can call its code.  PostgreSQL builds an index as the owner anyway.
    IF mgrepl.convert_parsing_runs_code(mgrepl.convert_expressions(tbl)) THEN
        actor := owner;
    END IF;

    -- ONLY leaves an index invalid, as a dump would.  Applications see it, and shards enforce it.
    SELECT string_agg(head || 'ONLY ' || tail, ';') FILTER (WHERE step = 2 OR head ^@ 'CREATE'),
        string_agg(head || tail, ';') FILTER (WHERE step = 3 AND head ^@ 'ALTER')
    INTO parts, checks FROM mgrepl.table_parts(tbl) WHERE step > 1;

    EXECUTE format('%s; ALTER TABLE %s SET SCHEMA mgrepl_converting; ALTER TABLE %s SET SCHEMA %s; %s',
        release, tbl, staged, home, adopt);
    PERFORM mgrepl.revoke_defaults(r::regclass) FROM unnest(identity_names) r;
    FOR i IN 1 .. coalesce(cardinality(identities), 0) LOOP
        -- The function also covers the blocks of other nodes.
        old_sequence := identities[i];
        EXECUTE format('SELECT setval($1, coalesce($2, last_value), $2 IS NOT NULL) FROM %s',
            old_sequence) USING identity_names[i]::regclass, pg_sequence_last_value(old_sequence);
    END LOOP;

    -- The keys come first, because a view's GROUP BY can rely on the primary key.
    PERFORM mgrepl.query_as(actor, concat_ws(';', parts, extras));

    -- An ordinary table evaluates a new check for each row.
    PERFORM mgrepl.query_as(CASE WHEN key IS NULL THEN owner ELSE actor END, checks);
    PERFORM mgrepl.query_as(a, s) FROM unnest(dependents.actors, dependents.statements) d (a, s);
    EXECUTE 'DROP TABLE ' || tbl;
END $$;
COMMENT ON FUNCTION mgrepl.convert_replace_one IS 'internal: replaces a table, keeping its properties';

-- "actor" runs all statements that contain the owner's expressions, unless it is null.  The groups must
-- have checked all rows against the foreign keys, because keys.c skips their validation here.
CREATE FUNCTION mgrepl.convert_replace(tables regclass[], actor regrole) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    drop_keys text; add_keys text;
BEGIN
    SELECT string_agg(removal, ';'), string_agg(head || tail, ';') INTO drop_keys, add_keys
    FROM unnest(tables) t, mgrepl.table_parts(t) WHERE step = 4;
    EXECUTE concat(drop_keys);
    PERFORM mgrepl.convert_replace_one(t, actor) FROM unnest(tables) t;
    EXECUTE concat(add_keys);
END $$;
COMMENT ON FUNCTION mgrepl.convert_replace IS 'internal: replaces tables by their staged tables';

CREATE FUNCTION mgrepl.convert_copy_all(tbl regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.convert_query(tbl, format('INSERT INTO %s (%s) SELECT %2$s FROM %3$s',
        mgrepl.convert_staged_name(tbl::text), mgrepl.stored_columns(tbl), tbl));
END $$;
COMMENT ON FUNCTION mgrepl.convert_copy_all IS 'internal: fills the staged table of a locked one';

CREATE FUNCTION mgrepl.convert_at_once(tbl regclass, key text, shards integer,
    colocate_with regclass, cascade boolean, actor regrole) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    p record;
    schemas text;
BEGIN
    PERFORM mgrepl.lock_groups();
    PERFORM mgrepl.group_ddl_drop_unused_objects();

    -- The tables can change until they are locked, so the plan is made again afterwards.
    PERFORM mgrepl.convert_lock_all((mgrepl.convert_plan(tbl, key, cascade, NULL)).tables);
    p := mgrepl.convert_plan(tbl, key, cascade, 'ACCESS EXCLUSIVE');
    PERFORM mgrepl.group_ddl_admit(p.tables);
    schemas := string_agg(s, ',') FROM mgrepl.convert_schemas(p.tables::text[]) s;
    PERFORM mgrepl.convert_stage(p.tables, p.keys, shards, colocate_with);
    PERFORM mgrepl.convert_warn(t), mgrepl.create_shards(t, shards) FROM unnest(p.tables) t;
    PERFORM mgrepl.convert_copy_all(t) FROM unnest(p.tables) t WHERE pg_relation_size(t) > 0;
    PERFORM mgrepl.convert_send_constraints(p.tables, valid) FROM unnest(ARRAY[true, false]) valid;
    PERFORM mgrepl.convert_replace(p.tables, actor);
    EXECUTE 'DROP SCHEMA ' || schemas;
END $$;
COMMENT ON FUNCTION mgrepl.convert_at_once IS 'internal: shards tables in the current transaction';

-- Returns true if the table is sharded as specified, and fails if it is sharded in another way.
CREATE FUNCTION mgrepl.convert_is_done(tbl regclass, key text, shards integer, colocate_with regclass)
RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    s mgrepl.shards;
BEGIN
    SELECT * INTO s FROM mgrepl.shards WHERE table_name = tbl LIMIT 1;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    PERFORM mgrepl.refuse_conversion(tbl,
        format('It is already sharded by column %I into %s shards.', s.shard_key, s.shard_count),
        'To change its key, number of shards or colocation, call mgrepl.unshard_table() first.')
    WHERE s.shard_key <> key OR s.shard_count <> shards
        OR s.colocation <> ANY (SELECT colocation FROM mgrepl.shards WHERE table_name = colocate_with);
    RETURN true;
END $$;
COMMENT ON FUNCTION mgrepl.convert_is_done IS 'internal: is a table already sharded in this way?';

-- A statement with several calls has looked up all its tables before the first call replaces them.
-- So a setting maps the OIDs of replaced tables to their names, until the transaction ends.
CREATE FUNCTION mgrepl.convert_remember(tables regclass[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT set_config('mgrepl_groups.replaced', (jsonb_object_agg(t::oid, t::text) ||
        coalesce(nullif(current_setting('mgrepl_groups.replaced', true), ''), '{}')::jsonb)::text, true)
    FROM unnest(tables) t
$$;
COMMENT ON FUNCTION mgrepl.convert_remember IS 'internal: notes the names of tables before a conversion';

CREATE FUNCTION mgrepl.convert_successor(tbl regclass) RETURNS regclass
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce((SELECT oid::regclass FROM pg_class WHERE oid = tbl), to_regclass(
        nullif(current_setting('mgrepl_groups.replaced', true), '')::jsonb ->> tbl::oid::text), tbl)
$$;
COMMENT ON FUNCTION mgrepl.convert_successor IS 'internal: a table, or the one that has replaced it';

CREATE FUNCTION mgrepl.shard_table(tbl regclass, key text, shards integer DEFAULT NULL,
    colocate_with regclass DEFAULT NULL, cascade boolean DEFAULT true) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    tables regclass[];
    number integer;
BEGIN
    tbl := mgrepl.convert_successor(tbl);
    colocate_with := mgrepl.convert_successor(colocate_with);
    IF colocate_with IS NOT NULL
        AND NOT EXISTS (SELECT FROM mgrepl.shards WHERE table_name = colocate_with) THEN
        RAISE 'table % is not sharded', colocate_with USING ERRCODE = '42809';
    ELSIF shards NOT BETWEEN 1 AND 1024 THEN
        RAISE 'number of shards must be between 1 and 1024' USING ERRCODE = '22023';
    ELSIF NOT EXISTS (SELECT FROM pg_attribute WHERE (attrelid, attname) = (tbl, key)) THEN
        RAISE 'column "%" of table % does not exist', key, tbl USING ERRCODE = '42703';
    ELSIF mgrepl.convert_is_done(tbl, key, shards, colocate_with) THEN
        RETURN;
    END IF;
    number := coalesce(shards, max(shard_count), 16)
        FROM mgrepl.shards s WHERE table_name = colocate_with;
    tables := (mgrepl.convert_plan(tbl, key, cascade, NULL)).tables;
    PERFORM mgrepl.convert_remember(tables);
    IF cardinality(tables) > 1 THEN
        RAISE NOTICE 'sharding cascades to %', array_to_string(tables[2:], ', ');
    END IF;
    IF (SELECT sum(pg_relation_size(t)) FROM unnest(tables) t) > 0 AND mgrepl.convert_can_wait() THEN
        PERFORM mgrepl.convert_warn(t) FROM unnest(tables) t;
        PERFORM mgrepl.convert_online(tbl, key, number, colocate_with, cascade);
    ELSE
        -- Another session can shard the table while this one waits for the lock.
        PERFORM mgrepl.lock_groups();
        PERFORM mgrepl.convert_at_once(tbl, key, number, colocate_with, cascade, NULL)
        WHERE NOT mgrepl.convert_is_done(mgrepl.convert_successor(tbl), key, shards, colocate_with);
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.shard_table IS 'spreads the rows of a table over the node groups';

CREATE FUNCTION mgrepl.unshard_table(tbl regclass, cascade boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    tables regclass[]; names text; schemas text;
BEGIN
    PERFORM mgrepl.lock_groups();
    IF tbl IN (TABLE mgrepl.reference_tables) THEN
        EXECUTE format('DROP TRIGGER "00_mgrepl_reference" ON %s', tbl);
        PERFORM mgrepl.in_groups('DROP TABLE ' || tbl);
        RETURN;
    ELSIF NOT EXISTS (SELECT FROM mgrepl.shards WHERE table_name = tbl) THEN
        RAISE 'table % is not a sharded or reference table', tbl USING ERRCODE = '42809';
    END IF;
    WITH RECURSIVE linked (t) AS (SELECT tbl UNION
        SELECT partrelid::regclass FROM linked, pg_constraint, pg_partitioned_table
        WHERE (t, partrelid) IN ((conrelid, confrelid), (confrelid, conrelid)))
    SELECT array_agg(t), string_agg(t::text, ', ') INTO tables, names FROM linked;
    PERFORM mgrepl.refuse_conversion(tbl, format('Foreign keys connect tables %s.', names),
        'Use cascade => true to convert them together.')
    WHERE cardinality(tables) > 1 AND cascade IS NOT TRUE;

    -- The locks in the groups wait for transactions that are still prepared there.
    PERFORM mgrepl.convert_lock_all(tables);
    EXECUTE 'LOCK ' || names;
    PERFORM mgrepl.in_groups('LOCK ' || names);

    -- Run the deferred checks now.  DROP TABLE would discard those of a reference table's changes.
    PERFORM mgrepl.group_ddl_set_mode(array_agg(oid), 'IMMEDIATE') FROM pg_constraint
    WHERE conrelid = ANY (tables) AND contype = 'f';
    PERFORM mgrepl.check_recreation(t, NULL, NULL), mgrepl.convert_warn(t) FROM unnest(tables) t;
    schemas := string_agg(s, ',') FROM mgrepl.convert_schemas(tables::text[]) s;
    PERFORM mgrepl.convert_stage(tables, NULL, NULL, NULL);
    PERFORM mgrepl.convert_copy_all(t) FROM unnest(tables) t;
    PERFORM mgrepl.convert_replace(tables, NULL);
    EXECUTE 'DROP SCHEMA ' || schemas;
    PERFORM mgrepl.in_groups('DROP TABLE ' || names);
END $$;
COMMENT ON FUNCTION mgrepl.unshard_table IS 'makes a sharded or reference table an ordinary table';

REVOKE ALL ON FUNCTION mgrepl.query_as, mgrepl.refuse_conversion, mgrepl.check_plain_table,
    mgrepl.table_extras, mgrepl.check_recreation, mgrepl.convert_warn, mgrepl.convert_plan,
    mgrepl.convert_staged_name, mgrepl.convert_schemas, mgrepl.convert_stage,
    mgrepl.convert_colocation, mgrepl.create_shards, mgrepl.convert_send_constraints,
    mgrepl.convert_replace_one, mgrepl.convert_replace, mgrepl.convert_copy_all,
    mgrepl.convert_neighbors, mgrepl.convert_is_done, mgrepl.convert_remember, mgrepl.convert_successor,
    mgrepl.convert_query, mgrepl.convert_at_once, mgrepl.shard_table, mgrepl.unshard_table FROM PUBLIC;

-- Node groups: reference tables -------------------------------------------------
--
-- Rows are sent as literals of the row type.  format() uses the type's output function, whereas a
-- cast to text could call a function of the table's owner.

CREATE FUNCTION mgrepl.fill_reference(tbl regclass, group_name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3 AS $$
DECLARE
    batch text;
BEGIN
    FOR batch IN SELECT r FROM mgrepl.convert_query(tbl, format(
        'SELECT 0, format(''%%L'', array_agg(t.*)) FROM %s t '
        'GROUP BY (t.ctid::text::point)[0]::bigint / 16', tbl))
    LOOP
        PERFORM mgrepl.group_query(group_name,
            format('INSERT INTO %s (%s) SELECT %2$s FROM unnest(%3$s::%1$s[])',
                tbl, mgrepl.stored_columns(tbl), batch), true);
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.fill_reference IS 'internal: copies a reference table''s rows to a group';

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
    PERFORM mgrepl.fill_reference(tbl, name) FROM mgrepl.groups;
    PERFORM mgrepl.in_groups(head || tail) FROM mgrepl.table_parts(tbl) WHERE step IN (2, 3);
    EXECUTE format('CREATE TRIGGER "00_mgrepl_reference" AFTER INSERT OR UPDATE OR DELETE ON %s '
        'FOR EACH ROW EXECUTE FUNCTION mgrepl.copy_to_groups(); '
        'ALTER TABLE %1$s ENABLE ALWAYS TRIGGER "00_mgrepl_reference"', tbl);
END $$;
COMMENT ON FUNCTION mgrepl.reference_table IS 'keeps a copy of a table in each node group';

REVOKE ALL ON FUNCTION mgrepl.fill_reference, mgrepl.copy_to_groups, mgrepl.current_groups,
    mgrepl.reference_table FROM PUBLIC;

-- Moving shards between groups -------------------------------------------------

-- A move is a row of mgrepl_groups.moves.  Each step is one transaction over all clusters that
-- also updates this row, so a crash or a restore point always finds a move between two steps.
--
--   prepare    Create empty shards in the target.  Start logging row changes in the source.
--   copy       Copy the rows in batches; see move_copy.sql.
--   catch up   Apply the net effect of the logged changes.
--   switch     Lock the tables, apply the rest, and replace the foreign tables.
--   undo       Replaces "switch" if the move was interrupted.
--   clean up   Drop the copy that is no longer used.
--
-- A step that blocks the tables has a deadline (pause.h), and a worker repeats it (steps.h).
--
-- The target enforces all constraints throughout, because validating them at the end would block
-- writers.  Unique and foreign keys contain the shard key, so the changes of any set of shard keys
-- can be applied as one statement.  If that fails, or a cascade changes the copy, the target's log
-- records those keys, and their rows are copied again.
--
-- A change is (t, k, r, n): the table's position in the move, the hash of the shard key, the row
-- as text, and the number of such rows that were added.
--
-- convert_online.sql uses the same steps to copy from the query cluster.  The source is null then,
-- and its log also has each change's shard, s.

CREATE FUNCTION mgrepl.move_query(group_name text, sql text, writes boolean) RETURNS SETOF text[]
LANGUAGE plpgsql ROWS 1 SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF group_name IS NULL THEN
        RETURN QUERY SELECT mgrepl.query_as(NULL, sql);
    ELSE
        RETURN QUERY SELECT mgrepl.group_query(group_name, sql, writes);
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.move_query IS 'internal: runs SQL in a node group, or else in this cluster';

-- Expands a template for each table of a move.  The arguments are: 1 position, 2 shard (in a
-- conversion: table), 3 shard key, 4 its equality operator, 5 log, 6 parent, 7 and 8 the plain and
-- qualified name of the discarded shard, 9 the plain name of the table, 10 the number of shards,
-- 11 the shard, also in a conversion.
CREATE FUNCTION mgrepl.move_sql(m record, template text, separator text DEFAULT ';',
                                only_table integer DEFAULT NULL) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    RETURN (SELECT string_agg(format(template, t.i,
                CASE WHEN m.source IS NULL THEN t.name ELSE format('%I.%I', schema, n[2]) END,
                quote_ident(a.attname), format('OPERATOR(%s.=)', o.opcnamespace::regnamespace),
                m.log, t.name, discarded, format('%I.%s', schema, discarded), quote_ident(n[2]),
                split_part(m.colocation, '/', 1), format('%I.%I', schema, n[2])),
                separator ORDER BY t.i)
        FROM unnest(m.tables) WITH ORDINALITY t (name, i)
        JOIN pg_partitioned_table p ON p.partrelid =
            CASE WHEN m.source IS NULL THEN mgrepl.convert_staged_name(t.name) ELSE t.name END::regclass
        JOIN pg_attribute a ON (a.attrelid, a.attnum) = (p.partrelid, p.partattrs[0])
        JOIN pg_opclass o ON o.oid = p.partclass[0],
        parse_ident(t.name) n, mgrepl.shard_schema(n[1], m.shard) schema,
        concat(m.id, '_', t.i) discarded
        WHERE t.i = coalesce(only_table, t.i));
END $$;
COMMENT ON FUNCTION mgrepl.move_sql IS 'internal: expands a template for the tables of a move';

-- Returns the conditions that select the target's part of the source: one for the log, and a template
-- for the rows.
CREATE FUNCTION mgrepl.move_scope(m record, OUT of_log text, OUT of_rows text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    shards text;
BEGIN
    of_log := 'true';
    of_rows := 'true';
    IF m.source IS NULL THEN
        shards := string_agg(s.shard::text, ',') FROM mgrepl.convert_shards(m) s
            WHERE s.group_name = m.target AND (s.shard = m.shard OR m.phase <> 'copy');
        of_log := concat('s IN (', shards, ')');
        of_rows := concat('mgrepl.shard_of(%3$s, %10$s) IN (', shards, ')');
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.move_scope IS 'internal: selects the rows that a step copies';

-- Returns a query for the source's rows (t, k, r) that satisfy a condition, which is a template.
CREATE FUNCTION mgrepl.move_rows_sql(m record, condition text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (SELECT string_agg(format('SELECT %s AS t, k, r FROM %s q (k, r)', t.i,
                CASE WHEN m.source IS NULL THEN format('mgrepl.convert_query(%L, %L)', t.name, query)
                ELSE '(' || query || ')' END), ' UNION ALL ' ORDER BY t.i)
        FROM unnest(m.tables) WITH ORDINALITY t (name, i),
            mgrepl.move_sql(m, 'SELECT hash_array(ARRAY[%3$s]), concat(s.*) FROM %2$s s WHERE '
                || condition, '', t.i::int) query);
END $$;
COMMENT ON FUNCTION mgrepl.move_rows_sql IS 'internal: the SQL that reads the source of a move';

-- Locks the tables within 400 ms in total.  The holder of a later table may be waiting for an
-- earlier one, so a conflict releases all, and that table is then locked first.
CREATE FUNCTION mgrepl.move_lock_tables(tables regclass[], mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '400ms' AS $$
DECLARE
    deadline timestamptz := clock_timestamp() + interval '400 ms';
    tbl regclass;
BEGIN
    PERFORM mgrepl.lock_groups(during_move => true);
    LOOP
        BEGIN
            FOREACH tbl IN ARRAY tables LOOP
                PERFORM set_config('lock_timeout', greatest(1, extract(epoch FROM deadline -
                    clock_timestamp()) * CASE tbl WHEN tables[1] THEN 1000 ELSE 300 END)::text, true);
                PERFORM mgrepl.convert_lock_one(tbl, mode);
            END LOOP;
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            IF clock_timestamp() > deadline THEN
                RAISE lock_not_available USING MESSAGE = format('could not lock table %s', tbl);
            END IF;
            tables := tbl || array_remove(tables, tbl);
        END;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.move_lock_tables IS 'internal: locks tables without a long wait';

CREATE FUNCTION mgrepl.move_begin_pause(tables integer) RETURNS void
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_move_begin_pause';
COMMENT ON FUNCTION mgrepl.move_begin_pause IS 'internal: limits this transaction''s waits for groups';

CREATE FUNCTION mgrepl.move_lock(m record, mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    tables regclass[] := ARRAY(SELECT table_name FROM mgrepl.shards
        WHERE colocation = m.colocation AND shard = m.shard ORDER BY 1);
BEGIN
    PERFORM mgrepl.move_begin_pause(cardinality(tables));
    PERFORM mgrepl.move_lock_tables(tables, mode);
END $$;
COMMENT ON FUNCTION mgrepl.move_lock IS 'internal: locks the tables of a move';

-- Waits for a group's maintenance of the shards while no client is blocked yet.  Autovacuum, which
-- is likely after the copy, yields only to a wait of deadlock_timeout.
CREATE FUNCTION mgrepl.move_stop_vacuum(m record, groups text[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
BEGIN
    PERFORM mgrepl.group_query(g,
        format('LOCK %s IN SHARE UPDATE EXCLUSIVE MODE', mgrepl.move_sql(m, '%2$s', ',')), true)
    FROM unnest(groups) g;
END $$;
COMMENT ON FUNCTION mgrepl.move_stop_vacuum IS 'internal: excludes maintenance from a move''s shards';

-- concat() uses a row's output function, whereas a cast could call a function of the table's owner.
CREATE FUNCTION mgrepl.move_start_log(m record, group_name text, condition text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    entry text := 'SELECT hash_array(ARRAY[ROW.%3$s]), %1$s, concat(ROW), ' ||
        CASE WHEN group_name IS NULL THEN 'mgrepl.shard_of(ROW.%3$s, %10$s)' ELSE '0' END;
BEGIN
    PERFORM mgrepl.move_query(group_name, format($sql$
        CREATE TABLE %1$s (k int, t int, r text, s int, n int, id uuid DEFAULT gen_random_uuid(),
                           PRIMARY KEY (k, id));
        CREATE FUNCTION %1$s() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
            SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC
            SET extra_float_digits = 3 SET bytea_output = hex SET lc_monetary FROM CURRENT AS %2$L;
        $sql$, m.log, 'BEGIN CASE TG_ARGV[0]' || mgrepl.move_sql(m, format($sql$
            WHEN '%%1$s' THEN INSERT INTO %%5$s
                %s, -1 WHERE TG_OP <> 'INSERT' UNION ALL %s, 1 WHERE TG_OP <> 'DELETE'
            $sql$, replace(entry, 'ROW', 'OLD'), replace(entry, 'ROW', 'NEW')))
            || '; END CASE; RETURN NULL; END')
        || mgrepl.move_sql(m, 'CREATE TRIGGER mgrepl_move AFTER INSERT OR UPDATE OR DELETE ON %2$s
            FOR EACH ROW WHEN (' || condition || ') EXECUTE FUNCTION %5$s(%1$s)'), true);
END $$;
COMMENT ON FUNCTION mgrepl.move_start_log IS 'internal: starts logging row changes in a cluster';

-- Applies a JSON array of changes to the target.  If that fails and "keys" is not null, these
-- keys are logged there instead.
CREATE FUNCTION mgrepl.move_apply(m record, changes text, keys text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    statement text;
    affected text;
    changed integer[] := ARRAY(SELECT DISTINCT t FROM json_to_recordset(changes::json) x (t int));
BEGIN
    IF changed = '{}' THEN
        RETURN;
    END IF;
    SELECT string_agg(format($sql$,
        c%1$s AS MATERIALIZED (
            SELECT (min(r) FILTER (WHERE n < 0))::%2$s AS o, abs(sum(n)) AS n,
                   (min(r) FILTER (WHERE n > 0))::%2$s AS v, min(n) < 0 AS had, max(n) > 0 AS has,
                   row_number() OVER () AS id
            FROM c WHERE t = %1$s AND n <> 0 GROUP BY %3$s),
        x%1$s AS MATERIALIZED (
            SELECT x.shard, x.tid FROM (
                SELECT s.tableoid AS shard, s.ctid AS tid, c.n, row_number() OVER (PARTITION BY c.id) AS i
                FROM c%1$s c JOIN %2$s s ON %4$s WHERE NOT c.has) x WHERE x.i <= x.n),
        d%1$s AS (DELETE FROM %2$s WHERE ctid = ANY (ARRAY(SELECT tid FROM x%1$s))
                  AND ((tableoid, ctid) IN (TABLE x%1$s)) IS TRUE RETURNING 1),
        u%1$s AS (UPDATE %2$s s SET (%5$s) = ROW(%6$s) FROM c%1$s c
                  WHERE c.had AND c.has AND %4$s RETURNING 1),
        i%1$s AS (INSERT INTO %2$s (%5$s)
                  SELECT %6$s FROM c%1$s c, generate_series(1, c.n) WHERE NOT c.had)
        $sql$, t.i, mgrepl.move_sql(m, '%2$s', '', t.i::int), coalesce(k.identity, 'r'),
        coalesce(k.matches, mgrepl.move_sql(m,
            's.%3$s %4$s (c.o).%3$s AND (s.*)::text = c.o::text', '', t.i::int)),
        a.names, a.new_values), ''),
        string_agg(format('(SELECT count(*) FROM d%1$s) + (SELECT count(*) FROM u%1$s)', t.i), '+')
    INTO statement, affected
    FROM (SELECT m.tables[i], i FROM unnest(changed) i) t (name, i),
    LATERAL (SELECT string_agg(quote_ident(attname), ','),
                    string_agg(format('(c.v).%I', attname), ',')
             FROM pg_attribute WHERE attrelid = t.name::regclass AND attnum > 0
                 AND NOT attisdropped AND attgenerated = '') a (names, new_values),
    LATERAL (SELECT string_agg(format('(r::%s).%I', t.name, attname), ','),
                    string_agg(format('s.%I OPERATOR(%s.=) (c.o).%1$I',
                                      attname, opcnamespace::regnamespace), ' AND ')
             FROM pg_index, unnest(indkey::int2[], indclass::oid[]) u (number, class),
                 pg_attribute, pg_opclass o
             WHERE indrelid = t.name::regclass AND indisprimary AND o.oid = u.class
                 AND attrelid = indrelid AND attnum = u.number) k (identity, matches);

    -- The main query runs the deletions, then the updates.  The insertions follow it.
    IF (SELECT r[1]::bigint <> 0 FROM mgrepl.group_query(m.target, format($sql$
        SET CONSTRAINTS ALL IMMEDIATE;
        WITH c AS MATERIALIZED (SELECT * FROM json_to_recordset(%L) x (t int, r text, n int)) %s
        SELECT %s + coalesce(sum(n), 0) FROM c WHERE n < 0$sql$, changes, statement, affected),
        true) r)
    THEN
        RAISE integrity_constraint_violation;
    END IF;
EXCEPTION WHEN integrity_constraint_violation THEN
    IF keys IS NULL THEN
        RAISE;
    END IF;
    PERFORM mgrepl.group_query(m.target,
        format('INSERT INTO %s SELECT unnest(%L::int[])', m.log, keys), true);
END $$;
COMMENT ON FUNCTION mgrepl.move_apply IS 'internal: applies changes to the target of a move';

CREATE FUNCTION mgrepl.move_backlog(m record) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (SELECT sum(r[1]::bigint) FROM unnest(m.source ||
                CASE WHEN m.source IS NULL THEN mgrepl.current_groups() ELSE ARRAY[m.target] END) g,
            mgrepl.move_query(g, 'SELECT count(*) FROM ' || m.log, false) r);
END $$;
COMMENT ON FUNCTION mgrepl.move_backlog IS 'internal: counts the entries in all logs of a move';

CREATE FUNCTION mgrepl.move_catch_up(m record) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    -- A batch has all entries of its keys, and must fit in a writeset.
    bytes bigint := least(pg_size_bytes('64 MB'),
        nullif(pg_size_bytes(current_setting('mgrepl.max_ws_size')), 0) / 4);
    take text := 'WITH d AS (DELETE FROM %1$s WHERE %2$s AND k = ANY (ARRAY(SELECT k FROM (
            SELECT k, sum(octet_length(r)) OVER (ORDER BY k ROWS UNBOUNDED PRECEDING)
                - octet_length(r) AS earlier FROM %1$s WHERE %2$s LIMIT 10000) e
        WHERE coalesce(earlier, 0) < ' || bytes || ')) RETURNING *) ';
    scope record := mgrepl.move_scope(m);
    keys text;
BEGIN
    PERFORM mgrepl.move_apply(m, r[1], r[2])
    FROM mgrepl.move_query(m.source, format(take, m.log, scope.of_log) ||
        'SELECT json_agg(x), array_agg(DISTINCT k)
        FROM (SELECT t, k, r, sum(n) AS n FROM d GROUP BY t, k, r) x', true) r
    WHERE r[1] IS NOT NULL;

    -- The rest reads the whole source, which a conversion must not do while it blocks writers.
    IF m.source IS NULL AND m.phase = 'switch' THEN
        RETURN;
    END IF;
    SELECT ' = ANY (' || quote_literal(r[1]::int[]) || ')' INTO keys
    FROM mgrepl.group_query(m.target,
        format(take, m.log, 'true') || 'SELECT array_agg(DISTINCT k) FROM d', true) r;
    IF keys IS NOT NULL THEN
        PERFORM mgrepl.group_query(m.target, format('WITH %s SELECT 1', mgrepl.move_sql(m,
            'd%1$s AS (DELETE FROM %2$s WHERE hash_array(ARRAY[%3$s])' || keys || ')', ',')), true);
        PERFORM mgrepl.move_apply(m, r[1], NULL) FROM mgrepl.move_query(m.source, format(
            'WITH d AS (DELETE FROM %s WHERE %s AND k %s)
            SELECT json_agg(x) FROM (SELECT t, r, 1 AS n FROM (%s) u) x',
            m.log, scope.of_log, keys,
            mgrepl.move_rows_sql(m, 'hash_array(ARRAY[%3$s])' || keys || ' AND ' || scope.of_rows)),
            true) r;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.move_catch_up IS 'internal: processes a batch of each log of a move';

-- Works on the last discarded shard, and returns true if it is gone.  A referenced shard is emptied
-- first, because DETACH searches for references to its rows while it blocks the other shards.
CREATE FUNCTION mgrepl.move_discard(m record) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    last integer := cardinality(m.tables);
BEGIN
    IF m.tables[last] = ANY (m.referenced) THEN
        PERFORM mgrepl.group_query(m.discard, format('WITH k AS (%s), %s SELECT 1 FROM k LIMIT 1',
            mgrepl.move_sql(m, 'SELECT %3$s FROM %8$s WHERE %3$s IS NOT NULL LIMIT 9999', '', last),
            mgrepl.move_sql(m, 'd%1$s AS (DELETE FROM %8$s WHERE %3$s %4$s ANY (TABLE k))', ',')),
            true);
        IF FOUND THEN
            RETURN false;
        END IF;
    END IF;

    -- The group locks related shards in its own order, which rarely succeeds beside writers.
    PERFORM mgrepl.move_lock(m, 'ACCESS EXCLUSIVE');
    PERFORM mgrepl.group_query(m.discard, mgrepl.move_sql(m,
        CASE WHEN m.tables[last] = ANY (m.referenced) THEN 'ALTER TABLE %6$s DETACH PARTITION %8$s;'
        ELSE '' END || 'DROP TABLE %8$s', '', last), true);
    RETURN true;
END $$;
COMMENT ON FUNCTION mgrepl.move_discard IS 'internal: removes the unused copy of a shard';

-- Does the work of a step, and returns the changed move.  Its phase is null at the end.
CREATE FUNCTION mgrepl.move_advance(m record, groups text[], copied bigint) RETURNS record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    began timestamptz := clock_timestamp();
    create_shards text;
    backlog bigint;
BEGIN
    CASE m.phase
    WHEN 'prepare' THEN
        create_shards := string_agg(mgrepl.shard_sql(s, s.table_name), ';')
            FROM mgrepl.shards s WHERE (s.colocation, s.shard) = (m.colocation, m.shard);
        PERFORM mgrepl.move_stop_vacuum(m, ARRAY[m.source]);
        PERFORM mgrepl.move_lock(m, 'EXCLUSIVE');
        PERFORM mgrepl.group_send(m.target, create_shards);
        PERFORM mgrepl.move_start_log(m, m.source, 'true');
        PERFORM mgrepl.move_start_log(m, m.target, 'pg_trigger_depth() > 0');
        m.phase := 'copy';
    WHEN 'copy' THEN
        m.rows_copied := coalesce(m.rows_copied, 0) + coalesce(copied, 0);
        m.phase := CASE WHEN copied IS NULL THEN 'catch up' ELSE 'copy' END;
    WHEN 'catch up' THEN
        PERFORM mgrepl.move_catch_up(m);
        m.backlog := mgrepl.move_backlog(m);
        IF m.backlog <= 2000 AND clock_timestamp() - began < '300 ms' THEN
            m.phase := 'switch';
        END IF;
    WHEN 'switch', 'undo' THEN
        -- With any advisory lock, the groups commit before the waiting statements continue.
        PERFORM pg_try_advisory_xact_lock_shared(hashtextextended(m.id, 0));
        PERFORM mgrepl.move_stop_vacuum(m, groups);
        PERFORM mgrepl.move_lock(m, 'ACCESS EXCLUSIVE');

        -- This waits for prepared transactions, and for cascades from reference tables.
        PERFORM mgrepl.group_send(g, 'LOCK ' || mgrepl.move_sql(m, '%2$s', ','))
        FROM unnest(groups) g;
        IF m.phase = 'switch' THEN
            backlog := mgrepl.move_backlog(m);
            IF backlog BETWEEN 1 AND 4000 THEN
                PERFORM mgrepl.move_catch_up(m);
                backlog := mgrepl.move_backlog(m);
            END IF;
            IF backlog > 0 THEN
                RAISE lock_not_available USING MESSAGE = 'too many changes remain';
            END IF;
        END IF;

        -- The new name stops a query node that has lost its locks and missed the switch.
        -- Renaming the other copy and back makes older snapshots fail; see snapshot.c.
        m.discard := CASE m.phase WHEN 'switch' THEN m.source ELSE m.target END;
        PERFORM mgrepl.group_send(g, mgrepl.move_sql(m,
            'DROP TRIGGER mgrepl_move ON %2$s; ALTER TABLE %2$s RENAME TO %7$s' ||
            CASE g WHEN m.discard THEN '' ELSE '; ALTER TABLE %8$s RENAME TO %9$s' END))
        FROM unnest(groups) g;

        -- The groups work meanwhile.
        PERFORM mgrepl.place_shard(t::regclass, m.shard, m.target) FROM unnest(m.tables) t
        WHERE m.phase = 'switch';
        m.phase := 'clean up';
        m.backlog := 0;
    WHEN 'clean up' THEN
        IF m.tables = '{}' OR m.discard <> ALL (groups) THEN
            PERFORM mgrepl.group_query(g, format('DROP FUNCTION %s; DROP TABLE %1$s', m.log),
                                       true) FROM unnest(groups) g;
            m.phase := NULL;
        ELSIF mgrepl.move_discard(m) THEN
            m.tables := trim_array(m.tables, 1);
        END IF;
    END CASE;
    RETURN m;
END $$;
COMMENT ON FUNCTION mgrepl.move_advance IS 'internal: does the work of a move''s step';

-- Runs the next step of a move.  Returns the seconds to pause, or null if the move has ended.
CREATE FUNCTION mgrepl.move_step(move_id text, abandon boolean) RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 0 SET jit = off AS $$
DECLARE
    m record;
    groups text[];
    copied bigint;
    pause integer := 0;
    place text;
    unchanged record;
BEGIN
    IF mgrepl.move_progress_setup() THEN
        RETURN 0;
    END IF;
    SELECT * INTO m FROM mgrepl_groups.moves WHERE id = move_id FOR UPDATE;
    IF NOT FOUND OR abandon AND m.phase = 'prepare' AND m.source IS NOT NULL THEN
        PERFORM mgrepl.move_forget(move_id);
        RETURN NULL;
    END IF;

    -- Release 1.6 copies in another order, and records no position.
    INSERT INTO mgrepl_groups.move_progress (id) VALUES (move_id) ON CONFLICT DO NOTHING;
    IF FOUND AND m.phase = 'copy' AND m.rows_copied IS NOT NULL OR abandon AND m.phase <> 'clean up'
    THEN
        m.phase := 'undo';
    END IF;
    unchanged := m;
    groups := ARRAY(SELECT g.name FROM mgrepl.groups g
        WHERE CASE WHEN m.source IS NULL THEN m.phase <> 'undo' ELSE g.name IN (m.source, m.target) END);

    -- Connect before anything is locked.  A step cannot build on one that is still in doubt.
    IF EXISTS (SELECT FROM unnest(groups) g, mgrepl.group_query(g, format('SET LOCAL jit = off;
        SELECT 1 FROM pg_prepared_xacts WHERE split_part(gid, '':'', 6) = %L', pg_backend_pid()), false))
    THEN
        UPDATE mgrepl_groups.moves SET phase = m.phase, updated = clock_timestamp()
        WHERE id = move_id AND NOT abandon;
        PERFORM mgrepl.move_note_wait(move_id, 'the previous step is still in doubt');
        RETURN 1;
    END IF;

    -- A group cannot declare the cursor in a subtransaction.
    copied := CASE m.phase WHEN 'copy' THEN mgrepl.move_copy(m) END;
    SET LOCAL lock_timeout = '150ms';
    BEGIN
        IF m.source IS NULL THEN
            m := mgrepl.convert_advance(m, copied);
        ELSE
            m := mgrepl.move_advance(m, groups, copied);
        END IF;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
        -- An error of group_send() can arrive at the end of the block, after the assignment.
        m := unchanged;
        IF m.phase = 'copy' THEN
            RAISE;
        END IF;
        GET STACKED DIAGNOSTICS place = PG_EXCEPTION_CONTEXT;
        RAISE LOG 'mgrepl: phase "%" of table % will be repeated: %', m.phase, m.table_name, SQLERRM
            USING DETAIL = split_part(place, chr(10), 1);
        PERFORM mgrepl.move_note_wait(move_id,
            coalesce('could not lock a table in ' || substring(place, '^node group ".*?"'), SQLERRM));
        m.phase := replace(m.phase, 'switch', 'catch up');
        m.retries := m.retries + 1;
        pause := mgrepl.move_back_off(m.retries);
    END;
    IF m.phase IS NULL THEN
        PERFORM mgrepl.move_forget(move_id);
        RETURN NULL;
    END IF;

    -- The obstacle of a switch remains while the move catches up again.
    PERFORM mgrepl.move_note_wait(move_id, NULL) WHERE pause = 0 AND unchanged.phase <> 'catch up';
    UPDATE mgrepl_groups.moves
    SET phase = m.phase, shard = m.shard, target = m.target, tables = m.tables, discard = m.discard,
        rows_copied = m.rows_copied, backlog = m.backlog, retries = m.retries,
        updated = CASE WHEN abandon THEN updated ELSE clock_timestamp() END
    WHERE id = move_id;
    RETURN pause;
END $$;
COMMENT ON FUNCTION mgrepl.move_step IS 'internal: runs the next step of a move';

CREATE FUNCTION mgrepl.move_back_off(retries integer) RETURNS integer
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT least(retries / 2 + 1, 5)
$$;
COMMENT ON FUNCTION mgrepl.move_back_off IS 'internal: the seconds to wait after a failed step';

-- The worker (steps.h) calls this after a step was rolled back.  "step" is its SQL, which names the
-- move.  Returns the seconds to pause, or null if there is no work yet that a retry would save.
CREATE FUNCTION mgrepl.move_failed(step text, reason text, has_paused boolean) RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    m record;
BEGIN
    UPDATE mgrepl_groups.moves
    SET phase = replace(phase, 'switch', 'catch up'), retries = retries + 1, updated = clock_timestamp()
    WHERE id = substring(step, '''(mgrepl_move_[0-9a-f]+)''') AND (phase <> 'prepare' OR has_paused)
    RETURNING * INTO m;
    IF NOT FOUND THEN
        RETURN CASE WHEN has_paused THEN 3 END;
    END IF;
    RAISE LOG 'mgrepl: a step of the move of table % will be repeated: %', m.table_name, reason;
    PERFORM mgrepl.move_progress_setup();
    INSERT INTO mgrepl_groups.move_progress (id) SELECT m.id WHERE m.phase = 'prepare'
    ON CONFLICT DO NOTHING;
    PERFORM mgrepl.move_note_wait(m.id,
        reason || CASE WHEN has_paused THEN ', or exceeded mgrepl.max_move_pause' ELSE '' END);
    RETURN mgrepl.move_back_off(m.retries);
END $$;
COMMENT ON FUNCTION mgrepl.move_failed IS 'internal: records that a step will be repeated';

-- Without cycles, a table reaches more tables by foreign keys than any table that it references.
CREATE FUNCTION mgrepl.move_order(members regclass[], OUT tables text[], OUT referenced text[],
                                  OUT cyclic boolean)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    WITH RECURSIVE edge (a, b) AS (
        SELECT conrelid::regclass, confrelid::regclass FROM pg_constraint
        WHERE contype = 'f' AND conrelid = ANY (members)),
    path AS (TABLE edge UNION SELECT p.a, e.b FROM path p JOIN edge e ON e.a = p.b)
    SELECT ARRAY(SELECT t::text FROM unnest(members) t
                 ORDER BY (SELECT count(*) FROM path WHERE a = t), 1),
        ARRAY(SELECT DISTINCT b::text FROM edge), EXISTS (SELECT FROM path WHERE a = b)
$$;
COMMENT ON FUNCTION mgrepl.move_order IS 'internal: orders tables by their foreign keys';

-- Returns the move to run next: an earlier one of this shard, which must be abandoned, or a new
-- one.  Returns nulls if the shard is in that group.
CREATE FUNCTION mgrepl.move_begin(tbl regclass, number integer, to_group text,
                                  OUT move_id text, OUT abandon boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    s record;
    members regclass[];
BEGIN
    IF NOT EXISTS (SELECT FROM mgrepl.groups WHERE name = to_group) THEN
        RAISE 'group "%" does not exist', to_group
            USING ERRCODE = 'undefined_object', HINT = 'See the view mgrepl.groups.';
    END IF;
    PERFORM mgrepl.lock_groups(during_move => true);
    PERFORM mgrepl.lock_groups() FROM mgrepl_groups.moves WHERE source IS NULL;    -- fails
    PERFORM mgrepl.groups_upgrade();
    SELECT * INTO s FROM mgrepl.shards WHERE table_name = tbl AND shard = number;
    IF NOT FOUND THEN
        RAISE 'table % has no shard %', tbl, number
            USING ERRCODE = 'undefined_object', HINT = 'See the view mgrepl.shards.';
    END IF;
    SELECT id INTO move_id FROM mgrepl_groups.moves
    WHERE colocation = s.colocation AND shard = number;
    abandon := FOUND;
    IF abandon OR s.group_name = to_group THEN
        RETURN;
    END IF;

    members := ARRAY(SELECT table_name FROM mgrepl.shards
                     WHERE colocation = s.colocation AND shard = number);
    PERFORM mgrepl.group_ddl_refuse(format('a move with the NOT VALID foreign key "%s"', conname),
        'Validate or drop the key first.')
    FROM pg_constraint
    WHERE conrelid = ANY (members) AND pg_get_constraintdef(oid) LIKE 'FOREIGN KEY % NOT VALID';
    move_id := 'mgrepl_move_' || replace(gen_random_uuid()::text, '-', '');
    INSERT INTO mgrepl_groups.moves
        (id, table_name, colocation, shard, source, target, log, tables, referenced, cyclic)
    SELECT move_id, tbl, s.colocation, number, s.group_name, to_group,
        relnamespace::regnamespace || '.' || move_id, o.*
    FROM pg_class, mgrepl.move_order(members) o WHERE oid = s.shard_name;
END $$;
COMMENT ON FUNCTION mgrepl.move_begin IS 'internal: records a move';

CREATE PROCEDURE mgrepl.move_run_steps(first text)
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_run_steps_in_procedure';
COMMENT ON PROCEDURE mgrepl.move_run_steps IS 'internal: commits, then runs transactions in a worker';

-- A procedure that commits cannot have a fixed search_path, so these two qualify every name.
CREATE PROCEDURE mgrepl.move_shard(tbl regclass, shard integer, to_group text)
LANGUAGE plpgsql AS $$
DECLARE
    m pg_catalog.record;
BEGIN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    LOOP
        m := mgrepl.move_begin(tbl, shard, to_group);
        IF m.move_id IS NOT NULL THEN
            CALL mgrepl.move_run_steps(pg_catalog.format(
                CASE WHEN m.abandon THEN 'SELECT mgrepl.convert_abandon(%L, NULL)'
                ELSE 'SELECT mgrepl.convert_continue(%L)' END, m.move_id));
        END IF;
        COMMIT AND CHAIN;
        EXIT WHEN NOT m.abandon;
    END LOOP;
    IF NOT EXISTS (SELECT FROM mgrepl.shards s WHERE (s.table_name, s.shard, s.group_name)
                   OPERATOR(pg_catalog.=) (tbl, move_shard.shard, to_group))
    THEN
        RAISE 'the move was canceled by another session' USING ERRCODE = 'query_canceled';
    END IF;
END $$;
COMMENT ON PROCEDURE mgrepl.move_shard IS
'moves a shard and its colocated shards to another group while they are in use';

CREATE FUNCTION mgrepl.move_choose(drain text, OUT tbl regclass, OUT number integer,
                                   OUT to_group text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF drain IS NOT NULL AND (SELECT count(DISTINCT name = drain) < 2 FROM mgrepl.groups) THEN
        RAISE 'cannot drain group "%"', drain USING ERRCODE = 'invalid_parameter_value',
            HINT = 'The group must exist, and must not be the only one.';
    END IF;
    WITH load AS (
        SELECT s.colocation, g.name, min(s.table_name) AS tbl,
            count(DISTINCT s.shard) FILTER (WHERE s.group_name = g.name) AS shards,
            max(s.shard) FILTER (WHERE s.group_name = g.name) AS shard
        FROM mgrepl.shards s, mgrepl.groups g GROUP BY 1, 2)
    SELECT a.tbl, a.shard, b.name INTO tbl, number, to_group
    FROM load a JOIN load b USING (colocation)
    WHERE b.name IS DISTINCT FROM drain
        AND a.shards > CASE a.name WHEN drain THEN 0 ELSE b.shards + 1 END
    ORDER BY a.name = drain DESC, b.shards, a.shards DESC, a.name, b.name LIMIT 1;
END $$;
COMMENT ON FUNCTION mgrepl.move_choose IS 'internal: a move that evens out the groups, or nulls';

CREATE PROCEDURE mgrepl.rebalance(drain text DEFAULT NULL)
LANGUAGE plpgsql AS $$
DECLARE
    m pg_catalog.record;
BEGIN
    LOOP
        m := mgrepl.move_choose(drain);
        EXIT WHEN m.tbl IS NULL;
        RAISE NOTICE 'moving shard % of % to group "%"', m.number, m.tbl, m.to_group;
        CALL mgrepl.move_shard(m.tbl, m.number, m.to_group);
    END LOOP;
END $$;
COMMENT ON PROCEDURE mgrepl.rebalance IS
'moves shards until all groups have equally many, and the group to drain has none';

REVOKE ALL ON ROUTINE mgrepl.move_sql, mgrepl.move_lock, mgrepl.move_start_log, mgrepl.move_apply,
    mgrepl.move_backlog, mgrepl.move_catch_up, mgrepl.move_discard,
    mgrepl.move_step, mgrepl.move_begin, mgrepl.move_shard, mgrepl.move_choose, mgrepl.rebalance,
    mgrepl.move_query, mgrepl.move_scope, mgrepl.move_lock_tables, mgrepl.move_advance,
    mgrepl.move_order, mgrepl.move_rows_sql, mgrepl.move_begin_pause, mgrepl.move_stop_vacuum,
    mgrepl.move_back_off, mgrepl.move_failed, mgrepl.move_run_steps FROM PUBLIC;

-- The phase "copy" of a move; see move.sql ---------------------------------------
--
-- A cursor in the source has the batches of one snapshot.  It also has the log entries which that
-- snapshot contains, and they are deleted with their batch.  A step fetches its batch by number, so
-- it can be repeated.
--
-- The batches are ordered by the hash of the shard key.  Different keys need not come from the same
-- snapshot.  So if the cursor is lost with its member, a new one continues at the last key.

-- Deletes a batch of the target's rows of a key, and returns their number.  It undoes the copy in
-- reverse order, so no foreign key is violated.  With a cycle, the rows came in one batch.
CREATE FUNCTION mgrepl.move_copy_delete(m record, key integer) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    of_key text := 'hash_array(ARRAY[%3$s]) = ' || key;
    deleted bigint;
BEGIN
    IF m.cyclic THEN
        RETURN (SELECT r[1] FROM mgrepl.group_query(m.target, format('WITH %s SELECT %s',
            mgrepl.move_sql(m, 'd%1$s AS (DELETE FROM %11$s WHERE ' || of_key || ' RETURNING 1)', ','),
            mgrepl.move_sql(m, '(SELECT count(*) FROM d%1$s)', '+')), true) r);
    END IF;

    -- Each batch searches the shard again, so it is as large as a writeset safely allows.
    FOR t IN REVERSE cardinality(m.tables)..1 LOOP
        SELECT r[1] INTO deleted FROM mgrepl.group_query(m.target, mgrepl.move_sql(m, $sql$
            WITH x AS MATERIALIZED (
                SELECT shard, tid FROM (
                    SELECT shard, tid, sum(bytes) OVER (ROWS UNBOUNDED PRECEDING) - bytes
                    FROM (SELECT s.tableoid, s.ctid, octet_length(concat(s.*)) + 100
                          FROM %11$s s WHERE $sql$ || of_key || $sql$ LIMIT 100000)
                        s (shard, tid, bytes)) s (shard, tid, earlier)
                WHERE earlier < least(pg_size_bytes('64 MB'),
                    nullif(pg_size_bytes(current_setting('mgrepl.max_ws_size')), 0) / 4)),
            d AS (DELETE FROM %11$s WHERE ctid = ANY (ARRAY(SELECT tid FROM x))
                  AND ((tableoid, ctid) IN (TABLE x)) IS TRUE RETURNING 1)
            SELECT count(*) FROM d$sql$, '', t), true) r;
        EXIT WHEN deleted > 0;
    END LOOP;
    RETURN deleted;
END $$;
COMMENT ON FUNCTION mgrepl.move_copy_delete IS 'internal: deletes rows that a move will copy again';

-- Declares the cursor, once the target has no rows of from_key.  Returns the change in the number
-- of copied rows.
CREATE FUNCTION mgrepl.move_copy_open(m record, from_key integer) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    scope record := mgrepl.move_scope(m);
    name text := 'mgrepl_copy_' || replace(gen_random_uuid()::text, '-', '');
    deleted bigint;
BEGIN
    -- The target can have a part of the last key.  Another session may still have the old cursor,
    -- and must not continue with it.
    IF from_key IS NOT NULL THEN
        deleted := mgrepl.move_copy_delete(m, from_key);
    END IF;
    IF deleted > 0 THEN
        UPDATE mgrepl_groups.move_progress SET cursor_name = NULL WHERE id = m.id;
        RETURN -deleted;
    END IF;
    PERFORM mgrepl.move_query(m.source, 'CLOSE ' || r[1], false)
    FROM mgrepl.move_query(m.source,
        'SELECT name FROM pg_cursors WHERE name ~ ''^mgrepl_copy_[0-9a-f]+$''', false) r;

    -- Within a key, referenced tables come first.  If the references form a cycle, all rows of a key
    -- are in the same batch.  A batch has about 1 MB, because a larger one delays the target's commits.
    -- A transaction that declares such a cursor cannot be prepared, so a group commits at once.
    PERFORM mgrepl.move_query(m.source, format($sql$
        DECLARE %s SCROLL CURSOR WITH HOLD FOR
        SELECT array_agg(t) FILTER (WHERE t > 0), array_agg(r) FILTER (WHERE t > 0),
            json_agg(json_build_object('k', k, 'id', r)) FILTER (WHERE t = 0),
            array_agg(DISTINCT k), max(k), max(rows_so_far)
        FROM (SELECT *, sum(octet_length(r) + 100) OVER w / 1000000 AS b,
                  count(*) FILTER (WHERE t > 0) OVER w AS rows_so_far
              FROM (SELECT 0 AS t, k, id::text AS r FROM %s WHERE %s UNION ALL %s) u WHERE %s
              WINDOW w AS (ORDER BY %s)) x
        GROUP BY b ORDER BY b %s$sql$,
        name, m.log, scope.of_log, mgrepl.move_rows_sql(m, scope.of_rows),
        coalesce('k >= ' || from_key, 'true'),
        CASE WHEN m.cyclic THEN 'k' ELSE 'k, t ROWS UNBOUNDED PRECEDING' END,
        CASE WHEN m.source IS NOT NULL THEN '; COMMIT AND CHAIN' END), false);
    UPDATE mgrepl_groups.move_progress SET cursor_name = name, batch = 0 WHERE id = m.id;
    RETURN 0;
END $$;
COMMENT ON FUNCTION mgrepl.move_copy_open IS 'internal: starts or resumes the copy of a shard';

-- Inserts rows into the target.  If they violate a constraint, their keys are logged there instead.
CREATE FUNCTION mgrepl.move_copy_insert(m record, tables integer[], row_texts text, keys text)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    inserts text := string_agg(format($sql$,
            i%1$s AS (INSERT INTO %2$s (%3$s)
                      SELECT %4$s FROM (SELECT r::%2$s AS v FROM c WHERE t = %1$s OFFSET 0) c)$sql$,
            t, mgrepl.move_sql(m, '%11$s', '', t), mgrepl.stored_columns(m.tables[t]::regclass),
            mgrepl.stored_columns(m.tables[t]::regclass, '(c.v).')), '')
        FROM (SELECT DISTINCT unnest(tables)) u (t);
BEGIN
    -- The session keeps the plans of foreign key checks, which it makes while the shards are small.
    PERFORM mgrepl.group_query(m.target, format($sql$
        SET LOCAL enable_seqscan = off; SET CONSTRAINTS ALL IMMEDIATE;
        WITH c (t, r) AS MATERIALIZED (SELECT * FROM unnest(%L::int[], %L::text[])) %s SELECT$sql$,
        tables, row_texts, inserts), true);
EXCEPTION WHEN integrity_constraint_violation THEN
    PERFORM mgrepl.group_query(m.target,
        format('INSERT INTO %s SELECT unnest(%L::int[])', m.log, keys), true);
END $$;
COMMENT ON FUNCTION mgrepl.move_copy_insert IS 'internal: inserts a batch into the target of a move';

-- Does the next step of copying a shard.  Returns the number of added rows, or null at the end.
CREATE FUNCTION mgrepl.move_copy(m record) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    p record;
    fetched text[];
BEGIN
    SELECT * INTO STRICT p FROM mgrepl_groups.move_progress WHERE id = m.id;
    IF NOT EXISTS (SELECT FROM mgrepl.move_query(m.source,
        format('SELECT 1 FROM pg_cursors WHERE name = %L', p.cursor_name), false))
    THEN
        RETURN mgrepl.move_copy_open(m, p.last_key);
    END IF;

    -- A conversion extrapolates from the shards that it has read.
    IF p.batch = 0 THEN
        SELECT r INTO fetched FROM mgrepl.move_query(m.source, 'FETCH LAST ' || p.cursor_name, false) r;
        p.rows_total := coalesce(m.rows_copied, 0) + coalesce(fetched[6]::bigint, 0);
        IF m.source IS NULL THEN
            p.rows_total := p.rows_total * split_part(m.colocation, '/', 1)::integer / (m.shard + 1);
        END IF;
    END IF;
    SELECT r INTO fetched FROM mgrepl.move_query(m.source,
        format('FETCH ABSOLUTE %s %s', p.batch + 1, p.cursor_name), false) r;
    IF NOT FOUND THEN
        PERFORM mgrepl.group_query(m.target, mgrepl.move_sql(m, 'ANALYZE %11$s'), false);
        PERFORM mgrepl.move_query(m.source, 'CLOSE ' || p.cursor_name, false);
        UPDATE mgrepl_groups.move_progress
        SET cursor_name = NULL, last_key = NULL, rows_total = p.rows_total WHERE id = m.id;
        RETURN NULL;
    END IF;
    PERFORM mgrepl.move_query(m.source, format('DELETE FROM %s WHERE (k, id) IN
        (SELECT * FROM json_to_recordset(%L) x (k int, id uuid))', m.log, fetched[3]), true)
    WHERE fetched[3] IS NOT NULL;
    PERFORM mgrepl.move_copy_insert(m, fetched[1]::integer[], fetched[2], fetched[4])
    WHERE fetched[1] IS NOT NULL;
    UPDATE mgrepl_groups.move_progress
    SET batch = p.batch + 1, last_key = fetched[5]::integer, rows_total = p.rows_total WHERE id = m.id;
    RETURN coalesce(cardinality(fetched[1]::integer[]), 0);
END $$;
COMMENT ON FUNCTION mgrepl.move_copy IS 'internal: copies a batch of rows';

REVOKE ALL ON FUNCTION mgrepl.move_copy_delete, mgrepl.move_copy_open, mgrepl.move_copy_insert,
    mgrepl.move_copy FROM PUBLIC;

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

-- Node groups: sharding tables while they are in use ------------------------------
--
-- Such a conversion is a move (move.sql) without a source group.  It copies from the original tables
-- into the groups' partitioned tables, one shard at a time, and catches up one group at a time.  The
-- move's "shard" and "target" tell which.  Its "discard" is not null if groups have tables to undo.

CREATE FUNCTION mgrepl.convert_run_steps(first text) RETURNS void
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_run_steps';
COMMENT ON FUNCTION mgrepl.convert_run_steps IS 'internal: runs transactions in a background worker';

CREATE FUNCTION mgrepl.convert_is_alone() RETURNS boolean
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_is_alone_in_transaction';
COMMENT ON FUNCTION mgrepl.convert_is_alone IS 'internal: is this statement a transaction of its own?';

-- The worker would wait forever for a table that its caller has locked.
CREATE FUNCTION mgrepl.convert_can_wait() RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT mgrepl.convert_is_alone() AND current_setting('mgrepl.replicate')::boolean
        AND current_setting('transaction_isolation') = 'read committed'
        AND NOT EXISTS (SELECT FROM pg_locks JOIN pg_class c ON c.oid = relation
            WHERE pid = pg_backend_pid() AND relation >= 16384 AND relkind IN ('r', 'p', 'S'))
$$;
COMMENT ON FUNCTION mgrepl.convert_can_wait IS 'internal: can a worker convert tables for this session?';

CREATE FUNCTION mgrepl.convert_originals() RETURNS SETOF regclass
LANGUAGE sql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp AS $$
    SELECT tgrelid::regclass FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
    WHERE tgname = 'mgrepl_move' AND pronamespace = to_regnamespace('mgrepl_converting')
$$;
COMMENT ON FUNCTION mgrepl.convert_originals IS 'internal: the tables whose rows are being copied';

-- Autovacuum yields only to a wait of deadlock_timeout.  The first lock blocks no writer meanwhile.
CREATE FUNCTION mgrepl.convert_lock(tables regclass[], mode text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET lock_timeout = '2s' SET deadlock_timeout = '100ms' AS $$
BEGIN
    EXECUTE format('LOCK %s IN SHARE UPDATE EXCLUSIVE MODE', string_agg(t::text, ',' ORDER BY i))
    FROM unnest(tables) WITH ORDINALITY u (t, i) JOIN pg_class ON oid = t WHERE relkind IN ('r', 'p');
    PERFORM mgrepl.move_begin_pause(cardinality(ARRAY(SELECT DISTINCT unnest(tables))));
    PERFORM mgrepl.move_lock_tables(tables, mode);
END $$;
COMMENT ON FUNCTION mgrepl.convert_lock IS 'internal: locks tables and views without a long wait';

-- The next three functions are steps of the worker (steps.h), and moves use the last two as well.
-- This one stages the tables, and starts logging their changes.  From then on, ddl.c refuses to
-- change them.
CREATE FUNCTION mgrepl.convert_begin(move_id text, tbl regclass, key text, shards integer,
    colocate_with regclass, cascade boolean) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = 0 AS $$
DECLARE
    again text := format('SELECT mgrepl.convert_begin(%L, %L, %L, %s, %L, %L)', $1, $2, $3, $4, $5, $6);
    earlier text := id FROM mgrepl_groups.moves WHERE source IS NULL AND table_name = tbl::text;
    m record;
    p record;
BEGIN
    IF earlier IS NOT NULL THEN
        RETURN format('SELECT mgrepl.convert_abandon(%L, %L)', earlier, again);
    END IF;
    PERFORM mgrepl.lock_groups();
    PERFORM mgrepl.group_ddl_drop_unused_objects();
    p := mgrepl.convert_plan(tbl, key, cascade, 'SHARE UPDATE EXCLUSIVE');
    PERFORM mgrepl.group_ddl_admit(p.tables);
    PERFORM mgrepl.convert_lock(p.tables, 'EXCLUSIVE');
    SET LOCAL lock_timeout = '150ms';
    PERFORM mgrepl.convert_stage(p.tables, p.keys, shards, colocate_with);
    INSERT INTO mgrepl_groups.moves (id, table_name, colocation, shard, log, tables, referenced, cyclic)
    SELECT move_id, tbl, mgrepl.convert_colocation(tbl, shards), 0, 'mgrepl_converting.' || move_id, o.*
    FROM mgrepl.move_order(p.tables) o RETURNING * INTO m;
    PERFORM mgrepl.move_start_log(m, NULL, 'true');
    PERFORM mgrepl.revoke_defaults(m.log::regclass);
    EXECUTE format('ALTER FUNCTION %s SECURITY DEFINER; REVOKE ALL ON FUNCTION %1$s FROM PUBLIC; %s',
        m.log, mgrepl.move_sql(m, 'ALTER TABLE %2$s ENABLE ALWAYS TRIGGER mgrepl_move'));
    RETURN format('SELECT mgrepl.convert_continue(%L)', move_id);
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RETURN 'SELECT pg_sleep(1);' || again;
END $$;
COMMENT ON FUNCTION mgrepl.convert_begin IS 'internal: starts a conversion in steps';

CREATE FUNCTION mgrepl.convert_continue(move_id text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT 'SELECT pg_sleep(' || mgrepl.move_step(move_id, false) ||
        format('); SELECT mgrepl.convert_continue(%L)', move_id)
$$;
COMMENT ON FUNCTION mgrepl.convert_continue IS 'internal: runs a step of a conversion';

CREATE FUNCTION mgrepl.convert_abandon(move_id text, afterwards text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce('SELECT pg_sleep(' || mgrepl.move_step(move_id, true) ||
        format('); SELECT mgrepl.convert_abandon(%L, %L)', move_id, afterwards), afterwards)
$$;
COMMENT ON FUNCTION mgrepl.convert_abandon IS 'internal: runs a step that ends a failed conversion';

CREATE FUNCTION mgrepl.convert_online(tbl regclass, key text, shards integer,
    colocate_with regclass, cascade boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    move_id text := 'mgrepl_move_' || replace(gen_random_uuid()::text, '-', '');
BEGIN
    BEGIN
        PERFORM mgrepl.convert_run_steps(format('SELECT mgrepl.convert_begin(%L, %L, %L, %s, %L, %L)',
            move_id, tbl, key, shards, colocate_with, cascade));
    EXCEPTION WHEN OTHERS THEN
        BEGIN
            PERFORM mgrepl.convert_run_steps(format('SELECT mgrepl.convert_abandon(%L, NULL)', move_id));
        EXCEPTION WHEN OTHERS THEN
            RAISE WARNING 'the conversion will be cleaned up later: %', SQLERRM;
        END;
        RAISE;
    END;
    IF EXISTS (SELECT FROM pg_class WHERE oid = tbl) THEN
        RAISE 'the conversion was canceled by another session' USING ERRCODE = 'query_canceled';
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.convert_online IS 'internal: shards tables while they are in use';

CREATE FUNCTION mgrepl.convert_shards(m record) RETURNS SETOF mgrepl.shards
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    staged regclass := mgrepl.convert_staged_name(m.table_name);
BEGIN
    RETURN QUERY SELECT * FROM mgrepl.shards WHERE table_name = staged;
END $$;
COMMENT ON FUNCTION mgrepl.convert_shards IS 'internal: the shards that a conversion fills';

-- Applies a batch of the logged changes in each group.
CREATE FUNCTION mgrepl.convert_catch_up(m record) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    FOREACH m.target IN ARRAY ARRAY(SELECT DISTINCT group_name FROM mgrepl.convert_shards(m)) LOOP
        PERFORM mgrepl.move_catch_up(m);
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.convert_catch_up IS 'internal: processes a batch of a conversion''s logs';

-- The caller's snapshot keeps the deleted entries of the log, and the switch must not read them all.
-- So the writers get a new log.  The next step moves the remaining entries there, without locks.
CREATE FUNCTION mgrepl.convert_renew_log(m record) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.convert_lock(m.tables::regclass[] || m.log::regclass, 'EXCLUSIVE');
    EXECUTE format('ALTER TABLE %s RENAME TO %s_old; CREATE TABLE %1$s (LIKE %1$s_old INCLUDING ALL)',
        m.log, m.id);
    PERFORM mgrepl.revoke_defaults(m.log::regclass);
END $$;
COMMENT ON FUNCTION mgrepl.convert_renew_log IS 'internal: replaces the bloated log of a conversion';

CREATE FUNCTION mgrepl.convert_switch(m record) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    tables regclass[] := m.tables;
    stop_log text := mgrepl.move_sql(m, 'DROP TRIGGER mgrepl_move ON %2$s');
BEGIN
    -- With any advisory lock, the groups commit before the waiting statements continue.
    PERFORM pg_try_advisory_xact_lock_shared(hashtextextended(m.id, 0));
    PERFORM mgrepl.convert_lock(mgrepl.convert_lock_order(tables) || m.referenced::regclass[],
        'ACCESS EXCLUSIVE');

    -- Unlike the locks, DDL also stops the optimistic writers of other nodes.
    EXECUTE stop_log;
    PERFORM mgrepl.convert_catch_up(m) WHERE mgrepl.move_backlog(m) BETWEEN 1 AND 4000;
    PERFORM mgrepl.in_groups(stop_log);
    IF mgrepl.move_backlog(m) > 0 THEN
        RAISE lock_not_available USING MESSAGE = 'too many changes remain';
    END IF;
    PERFORM mgrepl.convert_send_constraints(tables, false);
    PERFORM mgrepl.convert_replace(tables, NULL);
END $$;
COMMENT ON FUNCTION mgrepl.convert_switch IS 'internal: replaces the originals of a conversion';

-- Does the work of a step, and returns the changed move.  "copied" is the result of move_copy().
CREATE FUNCTION mgrepl.convert_advance(m record, copied bigint) RETURNS record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off
SET client_min_messages = warning AS $$
DECLARE
    shards integer := split_part(m.colocation, '/', 1);
    began timestamptz := clock_timestamp();
    before bigint := m.backlog;
BEGIN
    CASE m.phase
    WHEN 'prepare' THEN
        PERFORM mgrepl.create_shards(t::regclass, shards) FROM unnest(m.tables) t;
        PERFORM mgrepl.in_groups(mgrepl.schema_sql('mgrepl_converting'));
        PERFORM mgrepl.move_start_log(m, name, 'pg_trigger_depth() > 0') FROM mgrepl.groups;
        PERFORM mgrepl.convert_send_constraints(m.tables::regclass[], true);
        m.target := group_name FROM mgrepl.convert_shards(m) WHERE shard = 0;
        m.phase := 'copy';
    WHEN 'copy' THEN
        m.rows_copied := coalesce(m.rows_copied, 0) + coalesce(copied, 0);
        IF copied IS NULL AND m.shard + 1 < shards THEN
            m.shard := m.shard + 1;
            m.target := group_name FROM mgrepl.convert_shards(m) s WHERE s.shard = m.shard;
        ELSIF copied IS NULL THEN
            m.phase := 'catch up';
        END IF;
    WHEN 'catch up' THEN
        IF to_regclass(m.log || '_old') IS NOT NULL THEN
            EXECUTE format('INSERT INTO %s TABLE %1$s_old; DROP TABLE %1$s_old', m.log);
            RETURN m;
        END IF;
        PERFORM mgrepl.convert_catch_up(m);
        m.backlog := mgrepl.move_backlog(m);
        IF m.backlog <= 2000 AND pg_relation_size(m.log::regclass) > pg_size_bytes('8 MB') THEN
            PERFORM mgrepl.convert_renew_log(m);
        ELSIF m.backlog <= 2000 AND (clock_timestamp() - began < '300 ms' OR m.backlog >= before) THEN
            -- With many groups, even the shortest round takes long.
            m.phase := 'switch';
        END IF;
    WHEN 'switch' THEN
        PERFORM mgrepl.convert_switch(m);
        m.backlog := 0;
        m.phase := 'clean up';
    WHEN 'undo' THEN
        -- This needs no group, so that a lost one cannot make the log grow forever.
        PERFORM mgrepl.convert_lock(ARRAY(SELECT mgrepl.convert_originals()), 'ACCESS EXCLUSIVE');
        EXECUTE format('DROP FUNCTION %s CASCADE; DROP TABLE %s', m.log,
            string_agg(mgrepl.convert_staged_name(t), ',')) FROM unnest(m.tables) t;
        m.discard := m.target;
        m.phase := 'clean up';
    WHEN 'clean up' THEN
        PERFORM mgrepl.in_groups('DROP TABLE ' || array_to_string(m.tables, ','))
        WHERE m.discard IS NOT NULL;
        PERFORM mgrepl.in_groups(format('DROP FUNCTION %s; DROP TABLE %1$s', m.log))
        WHERE m.target IS NOT NULL;
        EXECUTE format('DROP FUNCTION IF EXISTS %s; DROP TABLE IF EXISTS %1$s, %1$s_old; DROP SCHEMA %s',
            m.log, string_agg(s, ',')) FROM mgrepl.convert_schemas(m.tables) s;
        m.phase := NULL;
    END CASE;
    RETURN m;
END $$;
COMMENT ON FUNCTION mgrepl.convert_advance IS 'internal: does the work of a conversion''s step';

REVOKE ALL ON FUNCTION mgrepl.convert_run_steps, mgrepl.convert_is_alone, mgrepl.convert_can_wait,
    mgrepl.convert_originals, mgrepl.convert_begin, mgrepl.convert_continue, mgrepl.convert_abandon,
    mgrepl.convert_online, mgrepl.convert_shards, mgrepl.convert_catch_up, mgrepl.convert_switch,
    mgrepl.convert_lock, mgrepl.convert_renew_log, mgrepl.convert_advance FROM PUBLIC;

-- Node groups: foreign keys of sharded tables -----------------------------------
--
-- The query cluster lists each key as the user has defined it (keys.h).  In the groups, it is always
-- deferrable (key_checks.h).  A key that is NOT VALID belongs to the single shards there, because
-- partitioned tables cannot have one before PostgreSQL 18.

-- Returns the definition that a constraint has in the groups.
CREATE FUNCTION mgrepl.group_ddl_constraint(id oid) RETURNS text LANGUAGE sql AS $$
    SELECT regexp_replace(pg_get_constraintdef(id), '( NOT VALID)?$',
        CASE WHEN contype = 'f' AND NOT condeferrable THEN ' DEFERRABLE' ELSE '' END || E'\\1')
    FROM pg_constraint WHERE oid = id
$$;

-- Returns the SQL for an ALTER TABLE action on the part with this definition, after a semicolon.
CREATE FUNCTION mgrepl.group_ddl_change(tbl regclass, definition text, action text)
RETURNS text LANGUAGE sql AS $$
    SELECT CASE WHEN definition LIKE 'FOREIGN KEY % NOT VALID' THEN ';DO ' || quote_literal(format($do$
        DECLARE shard regclass;
        BEGIN
            FOR shard IN SELECT inhrelid FROM pg_inherits WHERE inhparent = %L::regclass LOOP
                EXECUTE concat_ws(' ', 'ALTER TABLE', shard, %L);
            END LOOP;
        END $do$, tbl, action))
    ELSE format(';ALTER TABLE %s %s', tbl, action) END
$$;

-- Sends VALIDATE CONSTRAINT, and returns the validated constraints.  All groups scan their rows
-- before any takes the strong locks with which a table attaches the valid keys of its shards.
CREATE FUNCTION mgrepl.group_ddl_validate(tbl regclass, before jsonb, after jsonb)
RETURNS oid[] LANGUAGE plpgsql AS $$
DECLARE
    ids oid[]; scan text; attach text;
BEGIN
    SELECT array_agg(id),
        string_agg(mgrepl.group_ddl_change(tbl, b.sql, format('VALIDATE CONSTRAINT %I', name)), ''),
        string_agg(mgrepl.group_ddl_change(tbl, a.sql, format('ADD CONSTRAINT %I %s', name, a.sql)), '')
            FILTER (WHERE a.sql ^@ 'FOREIGN KEY')
    INTO ids, scan, attach
    FROM mgrepl.group_ddl_rows(before) b JOIN mgrepl.group_ddl_rows(after) a USING (kind, id, name)
    WHERE kind = 'CONSTRAINT' AND b.sql = a.sql || ' NOT VALID';
    PERFORM mgrepl.group_ddl_send(scan);
    PERFORM mgrepl.group_ddl_send(attach);
    RETURN ids;
END $$;

-- Refuses the foreign keys of a sharded table that a group could not enforce by itself.
CREATE FUNCTION mgrepl.group_ddl_check_foreign_keys(tbl regclass) RETURNS void LANGUAGE sql AS $$
    SELECT mgrepl.group_ddl_refuse(format('foreign key "%s"', conname), 'Refer to a reference table, or '
        'from the shard key to that of a colocated table. Actions cannot use defaults or triggers.')
    FROM pg_constraint WHERE conrelid = tbl AND contype = 'f' AND (
        'd' IN (confupdtype, confdeltype)
        OR NOT ARRAY[confupdtype, confdeltype] <@ '{a,r}'
            AND tbl IN (SELECT tgrelid FROM pg_trigger WHERE NOT tgisinternal)
        OR confrelid NOT IN (TABLE mgrepl.reference_tables) AND NOT EXISTS (
            SELECT FROM pg_partitioned_table a, pg_partitioned_table b
            WHERE a.partrelid = tbl AND b.partrelid = confrelid
                AND confkey[array_position(conkey, a.partattrs[0])] = b.partattrs[0]
                AND (SELECT min(colocation) FROM mgrepl.shards WHERE table_name = tbl) =
                    (SELECT min(colocation) FROM mgrepl.shards WHERE table_name = confrelid)))
$$;

-- Shards the ordinary table that has just got this foreign key to a sharded one.  Its owner may have
-- no other privileges, so none of its expressions may run as a superuser.
CREATE FUNCTION mgrepl.group_ddl_shard_by_key(id oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    k record;
BEGIN
    PERFORM mgrepl.group_ddl_lock();
    SELECT conrelid::regclass AS tbl, conrelid::regclass::text AS name, relowner,
        s.table_name AS referenced, s.shard_count, a.attname AS key INTO STRICT k
    FROM pg_constraint c JOIN pg_class r ON r.oid = conrelid
    JOIN mgrepl.shards s ON (s.table_name, s.shard) = (confrelid, 0)
    JOIN pg_partitioned_table ON partrelid = confrelid
    JOIN pg_attribute a ON (attrelid, attnum) = (conrelid, conkey[array_position(confkey, partattrs[0])])
    WHERE c.oid = id;
    PERFORM mgrepl.check_plain_table(k.tbl, 'ACCESS EXCLUSIVE');
    PERFORM mgrepl.refuse_conversion(k.tbl,
        format('It must be sharded to reference table %s, but it is not new.', k.referenced),
        'Call mgrepl.shard_table() before you add the foreign key.')
    WHERE pg_relation_size(k.tbl) > 0;
    PERFORM mgrepl.refuse_conversion(k.tbl,
        format('It must be sharded by column %I to reference table %s.', k.key, k.referenced),
        format('Add that column to unique key %s, or omit the foreign key.', indexrelid::regclass))
    FROM pg_index JOIN pg_attribute ON (attrelid, attname) = (indrelid, k.key)
    WHERE indrelid = k.tbl AND indisunique AND attnum <> ALL (indkey[:indnkeyatts - 1]);
    PERFORM mgrepl.group_ddl_check(conbin::text, false) FROM pg_constraint WHERE conrelid = k.tbl;
    PERFORM mgrepl.convert_at_once(k.tbl, k.key, k.shard_count, k.referenced, false, k.relowner);
    PERFORM mgrepl.group_ddl_check_foreign_keys(k.name::regclass);
END $$;

-- Sets these constraints of sharded tables to DEFERRED or IMMEDIATE in the groups.
CREATE FUNCTION mgrepl.group_ddl_set_mode(ids oid[], mode text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mgrepl.group_query(s.group_name, format('SET CONSTRAINTS %s %s', string_agg(DISTINCT
        format('%s.%I', CASE WHEN pg_get_constraintdef(c.oid) LIKE 'FOREIGN KEY % NOT VALID'
            THEN r.relnamespace ELSE connamespace END::regnamespace, conname), ','), mode), false)
    FROM pg_constraint c JOIN mgrepl.shards s ON s.table_name = conrelid
    JOIN pg_class r ON r.oid = s.shard_name WHERE c.oid = ANY (ids) GROUP BY s.group_name;
END $$;

-- SET CONSTRAINTS for one name, or for ALL.  The result tells ddl.c to run the statement here too.
CREATE FUNCTION mgrepl.group_ddl_set_constraint(schemas text[], key text, deferred boolean)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    mode text := CASE WHEN deferred THEN 'DEFERRED' ELSE 'IMMEDIATE' END;
BEGIN
    IF key IS NULL THEN
        PERFORM mgrepl.group_query(name, 'SET CONSTRAINTS ALL ' || mode, false) FROM mgrepl.groups;
        PERFORM mgrepl.group_ddl_set_mode(array_agg(oid), 'IMMEDIATE') FROM pg_constraint
        WHERE contype = 'f' AND NOT condeferrable HAVING deferred;
    ELSE
        PERFORM mgrepl.groups_upgrade();
        PERFORM mgrepl.group_ddl_set_mode(ARRAY(
            SELECT c.oid FROM pg_constraint c JOIN pg_namespace n ON n.oid = connamespace
            WHERE conname = key AND nspname = ANY (schemas)
            ORDER BY array_position(schemas, nspname::text) FETCH FIRST ROW WITH TIES), mode);
    END IF;
    RETURN true;
END $$;

CREATE FUNCTION mgrepl.group_ddl_layout() RETURNS integer LANGUAGE sql AS $$
    SELECT coalesce(max(option_value::integer), 1)
    FROM pg_foreign_data_wrapper, pg_options_to_table(fdwoptions)
    WHERE fdwname = 'mgrepl_groups' AND option_name = 'layout'
$$;

-- In layout 1, that of release 1.4, only the groups have the foreign keys.  The extension's update
-- script cannot fetch them, because appliers run it too.  The groups worker or the next DDL does.
CREATE FUNCTION mgrepl.groups_upgrade() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    part record;
BEGIN
    PERFORM mgrepl.lock_groups(during_move => true) WHERE mgrepl.group_ddl_layout() = 1;
    IF mgrepl.group_ddl_layout() > 1 THEN
        RETURN;
    END IF;

    -- No table is locked unless all groups answer.
    PERFORM mgrepl.in_groups('SELECT');
    FOR part IN SELECT p.* FROM (SELECT * FROM mgrepl.shards WHERE shard = 0 OFFSET 0) s,
        mgrepl.table_parts(s.table_name, s.group_name) p WHERE step = 4
    LOOP
        EXECUTE part.head || part.tail;

        -- PostgreSQL 18 has accepted such a key for the table instead of its shards.
        PERFORM mgrepl.in_groups(part.removal) WHERE part.tail ~ ' NOT VALID(;|$)';
    END LOOP;
    PERFORM mgrepl.in_groups(mgrepl.group_ddl_change(conrelid, d, CASE WHEN d LIKE '% NOT VALID'
        THEN format('ADD CONSTRAINT %I %s', conname, d)
        ELSE format('ALTER CONSTRAINT %I DEFERRABLE', conname) END))
    FROM pg_constraint, mgrepl.group_ddl_constraint(oid) d
    WHERE contype = 'f' AND (NOT condeferrable OR d LIKE '% NOT VALID')
        AND conrelid IN (SELECT table_name FROM mgrepl.shards);
    ALTER FOREIGN DATA WRAPPER mgrepl_groups OPTIONS (layout '2');
END $$;
COMMENT ON FUNCTION mgrepl.groups_upgrade IS 'internal: updates the sharded tables of release 1.4';
REVOKE ALL ON FUNCTION mgrepl.groups_upgrade FROM PUBLIC;

-- Node groups: the types, functions, collations and extensions that tables need ---
--
-- A group gets a copy of each such object that it lacks, and a comment marks the copy.  While a table
-- uses an object, its changes are forwarded or refused.  An unused copy could become outdated, so it
-- is dropped before the next DDL.  A list of objects is an array of [catalog, OID] pairs.

-- Returns the objects to which the tables' parts in the groups refer.
CREATE FUNCTION mgrepl.group_ddl_uses(tables regclass[]) RETURNS oid[] LANGUAGE sql AS $$
    SELECT array_agg(DISTINCT ARRAY[refclassid, refobjid]) FROM pg_depend
    WHERE refclassid <> ALL ('{pg_class,pg_namespace,pg_constraint}'::regclass[])
        AND deptype = 'n' AND (classid, objid) IN (
            SELECT 'pg_class'::regclass::oid, unnest(tables)::oid
            UNION ALL SELECT 'pg_class'::regclass, indexrelid FROM pg_index WHERE indrelid = ANY (tables)
            UNION ALL SELECT tableoid, oid FROM pg_constraint WHERE conrelid = ANY (tables)
            UNION ALL SELECT d.tableoid, oid FROM pg_attrdef d
                JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
                WHERE adrelid = ANY (tables) AND attgenerated <> '')
$$;

-- Returns what one object needs.  A member of an extension needs only that.  The server records
-- nothing about a function's body in a string, so that is searched for calls and casts.  An
-- unqualified name is looked up in pg_catalog, the function's schema and public, as its copy does.
CREATE FUNCTION mgrepl.group_ddl_needs(class oid, object oid) RETURNS TABLE (c oid, o oid)
LANGUAGE plpgsql STABLE ROWS 2 AS $$
BEGIN
    RETURN QUERY SELECT refclassid, refobjid FROM pg_depend
        WHERE (classid, objid, deptype) = (class, object, 'e');
    IF FOUND THEN
        RETURN;
    END IF;
    RETURN QUERY
    SELECT refclassid, refobjid FROM pg_depend
    WHERE refclassid <> ALL ('{pg_class,pg_namespace}'::regclass[]) AND (classid, objid) IN (
        SELECT class, object
        UNION ALL SELECT tableoid, oid FROM pg_constraint
            WHERE class = 'pg_type'::regclass AND contypid = object
        UNION ALL SELECT 'pg_class'::regclass, typrelid FROM pg_type WHERE (tableoid, oid) = (class, object))
    UNION
    SELECT named.tableoid, named.oid FROM pg_proc f,
        regexp_matches(translate(f.prosrc, '"', ''),
            '(::)?(?:([[:alnum:]_]+)[.])?([[:alnum:]_]+) *([(])?', 'g') word,
        LATERAL (
            SELECT x.* FROM (
                SELECT tableoid, oid, pronamespace AS home FROM pg_proc
                WHERE word[4] = '(' AND proname IN (word[3]::name, lower(word[3])::name)
                UNION ALL
                SELECT tableoid, oid, typnamespace FROM pg_type
                WHERE word[1] = '::' AND typname IN (word[3]::name, lower(word[3])::name)) x
            JOIN pg_namespace n ON n.oid = home
            WHERE coalesce(lower(word[2]) = lower(nspname),
                           home = f.pronamespace OR nspname IN ('pg_catalog', 'public'))
            ORDER BY nspname <> 'pg_catalog' FETCH FIRST ROW WITH TIES) named
    WHERE (f.tableoid, f.oid) = (class, object) AND named.oid >= 16384;
END $$;

-- Returns the objects and all that they need, in the order of their creation.
CREATE FUNCTION mgrepl.group_ddl_needed(objects oid[])
RETURNS TABLE (class oid, object oid, type text, schema text, identity text)
LANGUAGE sql STRICT SET jit = off AS $$
    WITH RECURSIVE reached (c, o) AS (
        SELECT objects[i][1], objects[i][2] FROM generate_subscripts(objects, 1) i
        UNION ALL
        SELECT n.* FROM reached r, mgrepl.group_ddl_needs(r.c, r.o) n
    ) CYCLE c, o SET is_cycle USING path
    SELECT c, o, i.type, i.schema, i.identity
    FROM (SELECT c, o, max(cardinality(path)) AS depth FROM reached
          WHERE o >= 16384 AND NOT is_cycle GROUP BY c, o) r, pg_identify_object(c, o, 0) i
    ORDER BY depth DESC, o
$$;

CREATE FUNCTION mgrepl.group_ddl_all_uses() RETURNS oid[] LANGUAGE sql AS $$
    SELECT mgrepl.group_ddl_uses(ARRAY(SELECT table_name FROM mgrepl.shards
        UNION TABLE mgrepl.reference_tables UNION SELECT mgrepl.convert_originals()))
$$;

CREATE FUNCTION mgrepl.group_ddl_type_sql(t pg_type) RETURNS text LANGUAGE sql AS $$
    SELECT CASE t.typtype
    WHEN 'e' THEN (SELECT format('CREATE TYPE %s AS ENUM (%s)', t.oid::regtype,
            string_agg(quote_literal(enumlabel), ',' ORDER BY enumsortorder))
        FROM pg_enum WHERE enumtypid = t.oid)
    WHEN 'd' THEN (SELECT concat_ws(' ', 'CREATE DOMAIN', t.oid::regtype,
            format_type(t.typbasetype, t.typtypmod), 'COLLATE ' || nullif(t.typcollation, 0)::regcollation,
            CASE WHEN t.typnotnull THEN 'NOT NULL' END,
            string_agg(format('; ALTER DOMAIN %s ADD CONSTRAINT %I %s', t.oid::regtype, conname,
                              pg_get_constraintdef(oid)), ''))
        FROM pg_constraint WHERE contypid = t.oid AND contype = 'c')
    WHEN 'c' THEN (SELECT format('CREATE TYPE %s AS (%s)', t.oid::regtype,
            string_agg(concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod),
                'COLLATE ' || nullif(attcollation, 0)::regcollation), ',' ORDER BY attnum))
        FROM pg_class JOIN pg_attribute ON attrelid = oid AND NOT attisdropped
        WHERE oid = t.typrelid AND relkind = 'c' GROUP BY oid)
    WHEN 'r' THEN (SELECT format('CREATE TYPE %s AS RANGE (%s)', t.oid::regtype, concat_ws(',',
            'SUBTYPE = ' || rngsubtype::regtype, 'SUBTYPE_DIFF = ' || nullif(rngsubdiff, 0)::regproc,
            format('SUBTYPE_OPCLASS = %s.%I', opcnamespace::regnamespace, opcname),
            'COLLATION = ' || nullif(rngcollation, 0)::regcollation,
            'MULTIRANGE_TYPE_NAME = ' || rngmultitypid::regtype))
        FROM pg_range JOIN pg_opclass ON oid = rngsubopc WHERE rngtypid = t.oid AND rngcanonical = 0)
    END
$$;

-- Returns null for an object that comes with another, or that must be created by hand.
CREATE FUNCTION mgrepl.group_ddl_object_sql(class oid, object oid) RETURNS text LANGUAGE sql
SET standard_conforming_strings = on SET DateStyle = ISO SET IntervalStyle = postgres
SET extra_float_digits = 3 AS $$
    SELECT sql FROM (
        SELECT mgrepl.group_ddl_type_sql(t) FROM pg_type t WHERE (tableoid, oid) = (class, object)
        UNION ALL
        SELECT concat('SET LOCAL check_function_bodies = off;', pg_get_functiondef(oid),
            CASE WHEN prosqlbody IS NULL AND concat(proconfig) !~ 'search_path=' THEN
                format('; ALTER FUNCTION %s SET search_path = %s, public, pg_temp',
                    oid::regprocedure, pronamespace::regnamespace) END)
        FROM pg_proc WHERE (tableoid, oid) = (class, object) AND prokind = 'f'
        UNION ALL
        SELECT format('CREATE EXTENSION %I SCHEMA %s', extname, extnamespace::regnamespace)
        FROM pg_extension WHERE (tableoid, oid) = (class, object)
        UNION ALL
        SELECT format('CREATE COLLATION %s (%s)', oid::regcollation, concat_ws(',',
            'PROVIDER = ' || CASE collprovider WHEN 'i' THEN 'icu' WHEN 'b' THEN 'builtin' END,
            'LC_COLLATE = ' || quote_literal(collcollate), 'LC_CTYPE = ' || quote_literal(collctype),
            'LOCALE = ' || quote_literal(coalesce(j->>'colllocale', j->>'colliculocale')),
            'RULES = ' || quote_literal(j->>'collicurules'), 'DETERMINISTIC = ' || collisdeterministic))
        FROM pg_collation c, to_jsonb(c) j WHERE (c.tableoid, oid) = (class, object)) s (sql)
    WHERE NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (class, object, 'e'))
$$;

-- Groups run all code as the owner of all shards.  That must not give its author access to the tables
-- of other roles.  So a function, or a check that could read data, needs an owner with the privileges
-- of the owners of all tables in the groups, and of the "newcomers".  Who runs the statement does not
-- matter, because a superuser's statement can contain or call any role's code.
CREATE FUNCTION mgrepl.group_ddl_check_author(class oid, object oid, newcomers regclass[])
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    author oid := owner FROM (
        SELECT proowner FROM pg_proc WHERE (tableoid, oid) = (class, object)
        UNION ALL SELECT typowner FROM pg_type WHERE (tableoid, oid) = (class, object)
        UNION ALL SELECT relowner FROM pg_class WHERE (tableoid, oid) = (class, object)) o (owner);
    other regclass := min(oid) FROM pg_class
        WHERE NOT pg_has_role(author, relowner, 'USAGE') AND oid IN (
            SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables
            UNION SELECT unnest(newcomers));
    code text;
    hint text;
BEGIN
    IF other IS NULL THEN
        RETURN;
    ELSIF class = 'pg_proc'::regclass THEN
        code := 'function ' || object::regprocedure;
        hint := 'Give the tables one owner, or review the function and make a superuser its owner.';
    ELSE
        code := min(pg_describe_object(tableoid, oid, 0)) FROM pg_constraint
            WHERE object = CASE class WHEN 'pg_type'::regclass THEN contypid ELSE conrelid END
                AND mgrepl.group_ddl_is_impure(conbin::text, false);
        hint := 'Give the tables one owner, or use only immutable functions in the constraint.';
    END IF;
    IF code IS NOT NULL THEN
        RAISE 'permission denied to copy % to the node groups', code USING ERRCODE = '42501',
            DETAIL = format('There it could access table %s, which role %s does not own.',
                other, author::regrole), HINT = hint;
    END IF;
END $$;

-- Checks the code of tables that are about to enter the groups, and the code that is already there.
CREATE FUNCTION mgrepl.group_ddl_admit(newcomers regclass[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    tables regclass[] := newcomers ||
        ARRAY(SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables);
BEGIN
    PERFORM mgrepl.group_ddl_check_author('pg_class'::regclass, conrelid, newcomers)
    FROM pg_constraint
    WHERE conrelid = ANY (tables) AND contype = 'c' AND mgrepl.group_ddl_is_impure(conbin::text, false);
    PERFORM mgrepl.group_ddl_check_author(class, object, newcomers)
    FROM mgrepl.group_ddl_needed(mgrepl.group_ddl_uses(tables))
    WHERE mgrepl.group_ddl_object_sql(class, object) IS NOT NULL;
END $$;

CREATE FUNCTION mgrepl.group_ddl_send_objects(objects oid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    o record;
    sql text;
    target text;
BEGIN
    FOR o IN SELECT * FROM mgrepl.group_ddl_needed(objects) LOOP
        sql := mgrepl.group_ddl_object_sql(o.class, o.object);
        CONTINUE WHEN sql IS NULL;
        o.schema := coalesce(o.schema,
            (SELECT extnamespace::regnamespace::text FROM pg_extension WHERE oid = o.object));
        FOREACH target IN ARRAY mgrepl.current_groups() LOOP
            CONTINUE WHEN r[1] IS NOT NULL FROM mgrepl.group_query(target, format(CASE o.type
                WHEN 'extension' THEN 'SELECT min(oid) FROM pg_extension WHERE quote_ident(extname) = %L'
                WHEN 'function' THEN $sql$SELECT min(oid) FROM pg_proc WHERE oid = to_regprocedure(%L) AND
                    (prosrc = %L OR obj_description(oid, 'pg_proc') IS DISTINCT FROM 'copied by mgrepl')$sql$
                WHEN 'collation' THEN 'SELECT to_regcollation(%L)'
                ELSE 'SELECT to_regtype(%L)' END,
                o.identity, (SELECT prosrc FROM pg_proc WHERE oid = o.object)), false) r;
            PERFORM mgrepl.group_ddl_check_author(o.class, o.object, NULL);
            PERFORM mgrepl.group_query(target, format('%s; %s; COMMENT ON %s %s IS ''copied by mgrepl''',
                mgrepl.schema_sql(o.schema), sql, o.type, o.identity), true);
        END LOOP;
    END LOOP;
END $$;

-- Sends what a table needs, and the functions in these expression trees.
CREATE FUNCTION mgrepl.group_ddl_send_objects_of(tbl regclass, trees text DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mgrepl.group_ddl_send_objects(mgrepl.group_ddl_uses(ARRAY[tbl]) ||
        array_agg(ARRAY['pg_proc'::regclass::oid, m[1]::oid]))
    FROM regexp_matches(trees, 'funcid ([0-9]+)', 'g') m;
    PERFORM mgrepl.check_group_enums(tbl);
END $$;

CREATE FUNCTION mgrepl.group_ddl_drop_unused_objects() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    target text;
    copy text[];
    needed text[];
BEGIN
    FOREACH target IN ARRAY mgrepl.current_groups() LOOP
        FOR copy IN SELECT mgrepl.group_query(target, $sql$
            SELECT type || ' ' || identity FROM pg_description, pg_identify_object(classoid, objoid, 0)
            WHERE objoid >= 16384 AND description = 'copied by mgrepl'
                AND type IN ('type', 'function', 'collation', 'extension')
            ORDER BY objoid DESC$sql$, false)
        LOOP
            needed := coalesce(needed, ARRAY(SELECT type || ' ' || identity
                FROM mgrepl.group_ddl_needed(mgrepl.group_ddl_all_uses())));
            PERFORM mgrepl.group_query(target, 'DO ' || quote_literal(format('BEGIN DROP %s; EXCEPTION '
                'WHEN dependent_objects_still_exist OR insufficient_privilege THEN END', copy[1])), true)
            WHERE copy[1] <> ALL (needed);
        END LOOP;
    END LOOP;
END $$;

CREATE FUNCTION mgrepl.group_ddl_is_used(class oid, object oid) RETURNS boolean LANGUAGE sql AS $$
    SELECT EXISTS (
        WITH RECURSIVE reached (c, o) AS (
            SELECT class, object
            UNION
            SELECT n.* FROM reached, LATERAL (
                SELECT classid, objid FROM pg_depend WHERE (refclassid, refobjid) = (c, o)
                UNION ALL       -- from a part, such as an index or attribute, to its table or type
                SELECT refclassid, refobjid FROM pg_depend WHERE (classid, objid) = (c, o) AND (
                    deptype = 'i' AND (c = 'pg_attrdef'::regclass OR refclassid = 'pg_type'::regclass)
                    OR deptype = 'a' AND (
                    c = 'pg_class'::regclass AND EXISTS (SELECT FROM pg_index WHERE indexrelid = o)
                    OR c = 'pg_constraint'::regclass
                       AND EXISTS (SELECT FROM pg_constraint WHERE oid = o AND contype <> 'f')))) n)
        SELECT FROM reached WHERE c = 'pg_class'::regclass AND o IN (
            SELECT unnest(ARRAY[table_name, shard_name]) FROM mgrepl.shards
            UNION ALL SELECT table_name FROM mgrepl.reference_tables
            UNION ALL SELECT mgrepl.convert_originals()))
    OR ($1, $2) IN (SELECT n.class, n.object FROM mgrepl.group_ddl_needed(mgrepl.group_ddl_all_uses()) n)
$$;

CREATE FUNCTION mgrepl.group_ddl_replace_function(id oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    class oid := 'pg_proc'::regclass;
BEGIN
    IF mgrepl.group_ddl_is_used(class, id) THEN
        PERFORM mgrepl.group_ddl_lock();
        PERFORM mgrepl.group_ddl_refuse('changing a function of an extension')
        WHERE mgrepl.group_ddl_object_sql(class, id) IS NULL;
        PERFORM mgrepl.group_ddl_check_author(class, id, NULL);
        PERFORM mgrepl.group_ddl_send_objects(ARRAY[[class, id]]);
        PERFORM mgrepl.group_ddl_send(mgrepl.group_ddl_object_sql(class, id));
    END IF;
END $$;

CREATE FUNCTION mgrepl.group_ddl_rename_type(id oid, was text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF mgrepl.group_ddl_is_used('pg_type'::regclass, id) THEN
        -- An unused copy can have the new name.
        PERFORM mgrepl.group_ddl_send(format('DROP TYPE IF EXISTS %s; ALTER TYPE %s RENAME TO %I',
            id::regtype, was, typname)) FROM pg_type WHERE oid = id;
    END IF;
END $$;

-- An object other than a table has changed.  If the groups' tables use it, forwards a new or
-- renamed enum label, and refuses anything else.
CREATE FUNCTION mgrepl.group_ddl_changed(class oid, object oid, label text DEFAULT NULL,
    was text DEFAULT NULL) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    clause text;
BEGIN
    IF NOT mgrepl.group_ddl_is_used(class, object) THEN
        RETURN;
    ELSIF label IS NULL THEN
        PERFORM mgrepl.group_ddl_refuse('changing a schema, type or function that is in use');
    END IF;
    PERFORM mgrepl.group_ddl_lock();
    SELECT coalesce('RENAME VALUE ' || quote_literal(was) || ' TO ', 'ADD VALUE ') || quote_literal(label)
           || coalesce(CASE WHEN was IS NULL THEN ' BEFORE ' || quote_literal(next) END, '') INTO clause
    FROM (SELECT enumlabel, lead(enumlabel) OVER (ORDER BY enumsortorder) AS next
          FROM pg_enum WHERE enumtypid = object) e WHERE enumlabel = label;
    -- A group's administrator may own the type, and have made the change already.
    PERFORM mgrepl.group_query(name, format('ALTER TYPE %s %s', object::regtype, clause), true)
    FROM (SELECT name FROM mgrepl.groups OFFSET 0) g WHERE NOT EXISTS (SELECT FROM mgrepl.group_query(name,
        format('SELECT 1 FROM pg_enum WHERE (enumtypid, enumlabel) = (%L::regtype, %L)',
               object::regtype, label), false));
END $$;

-- Node groups: CREATE INDEX CONCURRENTLY; see concurrent.c -------------------------

-- Locks a table, but lets other statements pass while a long transaction is in the way.
CREATE FUNCTION mgrepl.group_ddl_wait_for(tbl regclass, mode text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    deadline timestamptz := clock_timestamp() + nullif(current_setting('lock_timeout'), '0')::interval;
BEGIN
    LOOP
        BEGIN
            PERFORM mgrepl.move_lock_tables(ARRAY[tbl], mode);
            EXIT;
        EXCEPTION WHEN lock_not_available THEN
            IF clock_timestamp() > deadline THEN
                RAISE;
            END IF;
        END;
        PERFORM pg_sleep(1);
    END LOOP;
    PERFORM mgrepl.group_ddl_lock();
END $$;

-- Describes the index that the table did not have before, or returns null.
CREATE FUNCTION mgrepl.group_ddl_new_index(tbl regclass, before jsonb) RETURNS jsonb LANGUAGE sql AS $$
    SELECT jsonb_build_object('name', name, 'unique', u, 'uses', mgrepl.group_ddl_uses(ARRAY[tbl])::text,
        'definition', substr(sql, length(format('CREATE %sINDEX %I ON %s ', u, name, tbl))))
    FROM mgrepl.group_ddl_rows(mgrepl.group_ddl_parts(tbl), before), substring(sql, '^CREATE (UNIQUE )') u
    WHERE kind = 'INDEX'
$$;

-- The advisory lock tells the other sessions that these indexes are not abandoned.
CREATE FUNCTION mgrepl.group_ddl_build_index(tbl regclass, index jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    name text := 'mgrepl_index_' || replace(gen_random_uuid()::text, '-', '');
    detail text;
BEGIN
    PERFORM mgrepl.group_ddl_drop_unfinished_indexes();
    PERFORM pg_advisory_xact_lock(hashtextextended(name, 0));
    PERFORM mgrepl.group_command(group_name, format('CREATE %sINDEX CONCURRENTLY %s ON %s %s',
        index->>'unique', name, shard_name, index->>'definition'))
    FROM mgrepl.shards WHERE table_name = tbl;
EXCEPTION WHEN integrity_constraint_violation OR data_exception THEN
    GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
    PERFORM mgrepl.group_ddl_drop_unfinished_indexes();
    RAISE USING ERRCODE = SQLSTATE, MESSAGE = replace(SQLERRM, name, index->>'name'), DETAIL = detail;
END $$;

-- Returns the SQL for any CREATE INDEX in the groups, after a semicolon.  The statement would attach
-- the invalid index of a failed build, which enforces nothing.
CREATE FUNCTION mgrepl.group_ddl_create_index(tbl regclass, statement text) RETURNS text LANGUAGE sql AS $$
    SELECT ';DO ' || quote_literal(format($do$
        DECLARE failed regclass;
        BEGIN
            FOR failed IN SELECT indexrelid FROM pg_inherits JOIN pg_index ON indrelid = inhrelid
                WHERE inhparent = %1$L::regclass AND NOT indisvalid
            LOOP
                EXECUTE 'DROP INDEX ' || failed;
            END LOOP;
            EXECUTE %2$L;
            IF EXISTS (SELECT FROM pg_index WHERE indrelid = %1$L::regclass AND NOT indisvalid) THEN
                RAISE serialization_failure USING MESSAGE = 'a concurrent build of this index has failed';
            END IF;
        END $do$, tbl, statement))
$$;

-- Also a periodic job, because the unique index of a canceled statement would reject rows.  A build
-- can end at any time, but the group refuses to drop an index that has been attached.
CREATE FUNCTION mgrepl.group_ddl_drop_unfinished_indexes() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    target text;
    index text[];
BEGIN
    FOREACH target IN ARRAY mgrepl.current_groups() LOOP
        BEGIN
            FOR index IN SELECT mgrepl.group_query_apart(target, $sql$
                SELECT oid::regclass, relname FROM pg_class
                WHERE relname ~ '^mgrepl_index_[0-9a-f]{32}$' AND NOT relispartition$sql$)
            LOOP
                PERFORM mgrepl.group_query_apart(target,
                    'SET LOCAL lock_timeout = 200; DROP INDEX IF EXISTS ' || index[1])
                WHERE pg_try_advisory_xact_lock(hashtextextended(index[2], 0));
            END LOOP;
        EXCEPTION WHEN connection_exception OR lock_not_available OR dependent_objects_still_exist THEN
            NULL;
        END;
    END LOOP;
END $$;

-- DDL on sharded and reference tables.  All functions named group_ddl_* must be called as a
-- superuser, with a fixed search_path, and with forwarding off.

CREATE FUNCTION mgrepl.group_ddl_refuse(what text, hint text DEFAULT
    'Use mgrepl.unshard_table(), make the change, and distribute the table again.')
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RAISE feature_not_supported USING HINT = hint,
        MESSAGE = what || ' is not supported for sharded and reference tables';
END $$;

-- Excludes other such DDL and changes of the map.  Later queries see the current catalogs.
CREATE FUNCTION mgrepl.group_ddl_lock() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mgrepl.group_ddl_refuse('RSU') WHERE current_setting('mgrepl.osu_method') ILIKE 'RSU';
    PERFORM mgrepl.lock_groups();
END $$;

CREATE FUNCTION mgrepl.group_ddl_send(sql text) RETURNS void STRICT LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mgrepl.group_ddl_lock();
    PERFORM mgrepl.in_groups(nullif(sql, ''));
END $$;

-- Could an expression read data, run SQL, or depend on the session?
CREATE FUNCTION mgrepl.group_ddl_is_impure(tree text, random_ok boolean) RETURNS boolean
LANGUAGE sql AS $$
    SELECT tree ~ '[{](NEXTVALUEEXPR|SQLVALUEFUNCTION)' OR EXISTS (
        SELECT FROM regexp_matches(tree, ':funcid ([0-9]+)', 'g') m
        JOIN pg_proc p ON p.oid = m[1]::oid
        WHERE provolatile <> 'i' AND p.oid NOT IN (SELECT castfunc FROM pg_cast WHERE oid < 16384)
          AND NOT (pronamespace = 'pg_catalog'::regnamespace
                   AND (proname ~ '^(to_(char|date|timestamp|jsonb?)|date_trunc|concat)$' OR random_ok
                        AND proname ~ '^(random|gen_random_uuid|uuidv[47]|clock_timestamp)$')))
$$;

-- Groups evaluate an expression as the owner of all shards, so it must not read data or run SQL.
CREATE FUNCTION mgrepl.group_ddl_check(tree text, random_ok boolean) RETURNS void LANGUAGE sql AS $$
    SELECT mgrepl.group_ddl_refuse('a volatile or session-dependent expression in this statement',
               'Use immutable functions. To fill a new column, add it without a default, '
               'then set the default and update the rows.')
    WHERE mgrepl.group_ddl_is_impure(tree, random_ok)
$$;

-- The parts of a table that matter to the groups, in the order of their creation.  A part with
-- the same "key" needs no change.
CREATE FUNCTION mgrepl.group_ddl_parts(tbl regclass) RETURNS jsonb LANGUAGE sql AS $$
    SELECT jsonb_agg(p ORDER BY rank, id) FROM (
        SELECT 0 AS rank, 'TABLE' AS kind, oid AS id, relname AS name, '' AS key, relowner::text AS sql
        FROM pg_class WHERE oid = tbl
        UNION ALL
        SELECT 1, 'COLUMN', attnum, attname, attnum::text, format_type(atttypid, atttypmod)
               || coalesce(' COLLATE ' || nullif(attcollation, 0)::regcollation, '')
        FROM pg_attribute WHERE attrelid = tbl AND attnum > 0 AND NOT attisdropped
        UNION ALL
        SELECT 2, 'GENERATED', attnum, attname, attnum || pg_get_expr(adbin, tbl), attgenerated::text
        FROM pg_attribute JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
        WHERE attrelid = tbl AND attgenerated <> ''
        UNION ALL
        SELECT 3, 'NOT NULL', attnum, attname, attnum::text, NULL
        FROM pg_attribute WHERE attrelid = tbl AND attnum > 0 AND attnotnull
        UNION ALL
        SELECT 4, 'INDEX', c.oid, relname, d || indkey::text,
               replace(d, format(' ON ONLY %s USING ', tbl), format(' ON %s USING ', tbl))
        FROM pg_index JOIN pg_class c ON c.oid = indexrelid, pg_get_indexdef(c.oid) d
        WHERE indrelid = tbl
          AND NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = c.oid AND contype <> 'f')
        UNION ALL
        SELECT 5 + (contype = 'f')::int, 'CONSTRAINT', oid, conname, concat(conname, d, conkey), d
        FROM pg_constraint, mgrepl.group_ddl_constraint(oid) d
        WHERE conrelid = tbl AND (contype IN ('c', 'p', 'u', 'x') OR contype = 'f'
                                  AND tbl IN (SELECT partrelid FROM pg_partitioned_table))
        UNION ALL
        SELECT 7, 'TRIGGER', oid, tgname, pg_get_triggerdef(oid), tgenabled::text
        FROM pg_trigger WHERE tgrelid = tbl AND tgname = '00_mgrepl_reference') p
$$;

CREATE FUNCTION mgrepl.group_ddl_rows(parts jsonb, but jsonb DEFAULT '[]')
RETURNS TABLE (rank int, kind text, id oid, name text, key text, sql text) LANGUAGE sql AS $$
    SELECT * FROM jsonb_to_recordset(parts) p(rank int, kind text, id oid, name text, key text, sql text)
    WHERE NOT but @> jsonb_build_array(jsonb_build_object('kind', p.kind, 'key', p.key))
$$;

-- Returns the SQL that creates the foreign tables again.
CREATE FUNCTION mgrepl.group_ddl_drop_shards(tbl regclass, OUT undo text) LANGUAGE plpgsql AS $$
DECLARE
    names text;
BEGIN
    SELECT string_agg(shard_name::text, ','), string_agg(format(
        'SELECT mgrepl.place_shard(%L, %s, %L, %s)', tbl, shard, group_name, shard_count), ';')
    INTO names, undo FROM mgrepl.shards WHERE table_name = tbl;
    EXECUTE 'DROP FOREIGN TABLE ' || names;
END $$;

-- Sends the difference between two lists of parts.  A row of "exprs" has 'new' or 'type', a
-- column, and the text and the tree of the expression for the existing rows.
CREATE FUNCTION mgrepl.group_ddl_alter(tbl regclass, before jsonb, after jsonb, exprs text[],
    cascade boolean, date_style text, interval_style text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    prefix text := format(';ALTER TABLE %s ', tbl);
    rel pg_class := (SELECT c FROM pg_class c WHERE oid = tbl);
    behavior text := CASE WHEN cascade THEN 'CASCADE' END;
    script text := '';
    types text;
    e text[];
    validated oid[] := mgrepl.group_ddl_validate(tbl, before, after);
    p record;
BEGIN
    PERFORM mgrepl.group_ddl_refuse('dropping the primary key or adding a deferrable key')
    FROM pg_index WHERE indrelid = tbl
    HAVING rel.relkind = 'r' AND (bool_or(indisprimary) AND bool_and(indimmediate)) IS NOT TRUE;
    FOR p IN SELECT * FROM mgrepl.group_ddl_rows(before, after) ORDER BY rank DESC, id DESC LOOP
        CONTINUE WHEN p.kind = 'CONSTRAINT' AND p.id = ANY (validated);
        IF p.kind = 'TRIGGER' THEN
            PERFORM mgrepl.group_ddl_refuse('changing the trigger or primary key that copies rows');
        ELSIF p.kind = 'GENERATED'
              AND EXISTS (SELECT FROM mgrepl.group_ddl_rows(after) WHERE (rank, id) = (1, p.id)) THEN
            PERFORM mgrepl.group_ddl_refuse('changing a generation expression');
        END IF;
        script := script || CASE p.kind WHEN 'GENERATED' THEN ''
            WHEN 'NOT NULL' THEN prefix || format('ALTER %I DROP NOT NULL', p.name)
            WHEN 'INDEX' THEN format(';DROP INDEX %s.%I %s', rel.relnamespace::regnamespace, p.name, behavior)
            ELSE mgrepl.group_ddl_change(tbl, p.sql, format('DROP %s %I %s', p.kind, p.name, behavior)) END;
    END LOOP;
    FOR i IN 1 .. coalesce(array_length(exprs, 1), 0) LOOP
        SELECT c.*, g.sql AS generated INTO p
        FROM mgrepl.group_ddl_rows(after, CASE exprs[i][1] WHEN 'new' THEN before ELSE '[]' END) c
        LEFT JOIN mgrepl.group_ddl_rows(after) g ON (g.kind, g.id) = ('GENERATED', c.id)
        WHERE c.kind = 'COLUMN' AND c.name = exprs[i][2];
        CONTINUE WHEN NOT FOUND;
        PERFORM mgrepl.group_ddl_check(exprs[i][4], rel.relkind = 'p');
        IF exprs[i][1] = 'type' THEN
            types := concat_ws(',', types,
                format('ALTER %I TYPE %s %s', p.name, p.sql, 'USING ' || nullif(exprs[i][3], '')));
        ELSE
            e := e || (prefix || format('ADD %I %s ' || CASE p.generated
                WHEN 's' THEN 'GENERATED ALWAYS AS (%s) STORED' WHEN 'v' THEN 'GENERATED ALWAYS AS (%s)'
                ELSE 'DEFAULT (%s) %s ALTER %1$I DROP DEFAULT' END,
                p.name, p.sql, coalesce(nullif(exprs[i][3], ''), 'NULL'), prefix));
        END IF;
    END LOOP;
    -- Casts follow the client's settings.
    script := concat(script,
        format(';SET LOCAL DateStyle = %L; SET LOCAL IntervalStyle = %L', date_style, interval_style)
        || prefix || types || ';SET LOCAL DateStyle = ISO; SET LOCAL IntervalStyle = postgres',
        array_to_string(e, ''));
    FOR p IN SELECT * FROM mgrepl.group_ddl_rows(after, before) WHERE rank BETWEEN 3 AND 6 LOOP
        CONTINUE WHEN p.kind = 'CONSTRAINT' AND p.id = ANY (validated);
        PERFORM mgrepl.group_ddl_check(conbin::text, false)
        FROM pg_constraint WHERE p.kind = 'CONSTRAINT' AND oid = p.id;
        script := script || CASE p.kind WHEN 'INDEX' THEN mgrepl.group_ddl_create_index(tbl, p.sql)
            WHEN 'NOT NULL' THEN prefix || format('ALTER %I SET NOT NULL', p.name)
            ELSE mgrepl.group_ddl_change(tbl, p.sql, format('ADD CONSTRAINT %I %s', p.name, p.sql)) END;
    END LOOP;
    PERFORM mgrepl.group_ddl_send_objects_of(tbl, array_to_string(exprs[:][4:4], ' ')) WHERE script <> '';
    PERFORM mgrepl.group_ddl_send(script);

    -- A new owner must be safe from the code of the others.
    PERFORM mgrepl.group_ddl_admit('{}') FROM mgrepl.group_ddl_rows(before)
    WHERE kind = 'TABLE' AND sql <> rel.relowner::text;

    -- DISABLE TRIGGER must not stop the copying, and shards follow OWNER TO.
    EXECUTE concat((SELECT prefix || format('ENABLE ALWAYS TRIGGER %I;', name)
                    FROM mgrepl.group_ddl_rows(after) WHERE kind = 'TRIGGER' AND sql <> 'A'),
        (SELECT string_agg(format('ALTER TABLE %s OWNER TO %s', oid::regclass, rel.relowner::regrole), ';')
         FROM pg_inherits JOIN pg_class ON oid = inhrelid
         WHERE inhparent = tbl AND relowner <> rel.relowner), ';SELECT');
END $$;

CREATE FUNCTION mgrepl.group_ddl_rename(tbl regclass, before jsonb, after jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    p record;
    s record;
BEGIN
    SELECT kind, b.name AS was, a.name, a.sql, relnamespace::regnamespace AS schema INTO p
    FROM pg_class c, mgrepl.group_ddl_rows(before) b
    LEFT JOIN mgrepl.group_ddl_rows(after) a USING (rank, kind, id)
    WHERE c.oid = tbl AND a.name IS DISTINCT FROM b.name ORDER BY rank;
    IF p.kind = 'TRIGGER' THEN
        PERFORM mgrepl.group_ddl_refuse('changing the trigger or primary key that copies rows');
    ELSIF p.kind IN ('TABLE', 'INDEX') THEN
        PERFORM mgrepl.group_ddl_send(format('ALTER %s %s.%I RENAME TO %I', p.kind, p.schema, p.was, p.name));
    ELSIF FOUND THEN
        PERFORM mgrepl.group_ddl_send(
            mgrepl.group_ddl_change(tbl, p.sql, format('RENAME %s %I TO %I', p.kind, p.was, p.name)));
    END IF;
    FOR s IN SELECT group_name, string_agg(format('ALTER TABLE %s RENAME TO %I', shard_name, p.name), ';') AS sql
             FROM mgrepl.shards WHERE table_name = tbl AND p.kind = 'TABLE' GROUP BY 1 LOOP
        EXECUTE s.sql;
        PERFORM mgrepl.group_query(s.group_name, s.sql, true);
    END LOOP;
END $$;

-- A row of "dropped" has a table's OID, schema and name, then a part's type, name and address.
CREATE FUNCTION mgrepl.group_ddl_drop(dropped text[], cascade boolean)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    suffix text := CASE WHEN cascade THEN ' CASCADE;' ELSE ';' END;
    tables text[];
    script text;
    d text[];
BEGIN
    FOREACH d SLICE 1 IN ARRAY dropped LOOP
        IF NOT EXISTS (SELECT FROM pg_class WHERE oid = d[1]::oid) THEN
            tables := array_remove(tables, format('%I.%I', d[2], d[3])) || format('%I.%I', d[2], d[3]);
        ELSIF (pg_identify_object_as_address(d[6]::oid, d[7]::oid, d[8]::int)).object_names @> d[5:5]
              AND NOT EXISTS (SELECT FROM pg_attribute
                              WHERE (attrelid, attnum) = (d[7]::oid, d[8]::int) AND attisdropped) THEN
            CONTINUE;           -- from an attempt that was rolled back
        ELSIF d[4] = 'table constraint'
              AND EXISTS (SELECT FROM pg_constraint WHERE (conrelid, conname) = (d[1]::oid, d[5])) THEN
            CONTINUE;           -- rebuilt for a referenced column's new type, in the groups too
        ELSIF d[4] = 'foreign table' THEN
            PERFORM mgrepl.group_ddl_refuse('changing a single shard');
        ELSIF d[5] = '00_mgrepl_reference' OR d[1]::oid IN (SELECT table_name::oid
              FROM mgrepl.reference_tables EXCEPT SELECT indrelid FROM pg_index WHERE indisprimary) THEN
            PERFORM mgrepl.group_ddl_refuse('changing the trigger or primary key that copies rows');
        ELSIF d[4] = 'index' THEN
            script := concat(script, format('DROP INDEX IF EXISTS %I.%I', d[2], d[5]), suffix);
        ELSIF d[4] IN ('table column', 'table constraint') THEN
            script := concat(format('ALTER TABLE %I.%I DROP %s IF EXISTS %I', d[2], d[3],
                                    substr(d[4], 7), d[5]), suffix, script);
        END IF;
    END LOOP;
    PERFORM mgrepl.group_ddl_send(concat(script, 'DROP TABLE ' || array_to_string(tables, ',') || suffix));
END $$;

-- One statement names all parents, as their foreign keys require.  CASCADE is not sent: it would
-- reach tables whose privileges nobody has checked.
CREATE FUNCTION mgrepl.group_ddl_truncate(tables oid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    parents regclass[] := ARRAY(SELECT oid FROM pg_class WHERE oid = ANY (tables) AND relkind <> 'f');
BEGIN
    PERFORM mgrepl.group_ddl_refuse('changing a single shard')
    FROM pg_foreign_table LEFT JOIN pg_inherits ON inhrelid = ftrelid AND inhparent = ANY (tables)
    WHERE ftrelid = ANY (tables) AND inhrelid IS NULL;
    -- The rows that such a trigger has inserted would be lost.
    PERFORM mgrepl.group_ddl_refuse('TRUNCATE with an AFTER TRUNCATE trigger', 'Use DELETE.')
    FROM pg_trigger WHERE tgrelid = ANY (tables) AND tgtype & 34 = 32 AND tgenabled <> 'D'
        AND tgfoid::regproc::text NOT LIKE 'mgrepl.%' AND NOT tgisinternal;
    PERFORM mgrepl.group_ddl_send('TRUNCATE ' || array_to_string(parents, ','));
END $$;

-- A foreign key's action runs in the groups, where it would fire no trigger.  Transition tables
-- would lack the rows that the groups change.
CREATE FUNCTION mgrepl.group_ddl_check_trigger(tbl regclass) RETURNS void LANGUAGE sql AS $$
    SELECT mgrepl.group_ddl_refuse('a trigger with transition tables', 'Use a row-level trigger.')
    FROM pg_trigger JOIN pg_partitioned_table ON partrelid = tgrelid
    WHERE tgrelid = tbl AND coalesce(tgoldtable, tgnewtable) IS NOT NULL;
    SELECT mgrepl.group_ddl_refuse('a trigger beside a foreign key action', 'Use NO ACTION.')
    FROM pg_constraint JOIN pg_partitioned_table ON partrelid = conrelid
    WHERE conrelid = tbl AND ARRAY[confupdtype, confdeltype] && '{c,n}'
$$;

DO $$ BEGIN
    EXECUTE (SELECT string_agg(format('REVOKE ALL ON FUNCTION %s FROM PUBLIC; COMMENT ON FUNCTION %1$s '
        'IS ''internal: DDL on sharded and reference tables''', oid::regprocedure), ';')
        FROM pg_proc WHERE pronamespace = 'mgrepl'::regnamespace AND proname ~ '^group_ddl_');
END $$;

-- The conditions of node groups; see src/pg/groups/monitor/group_conditions.h ---

-- group_conditions.c relies on the order of the columns.  The caller is the worker that resolves
-- transactions in doubt, so it does not wait for a group that is known to be unreachable.
CREATE FUNCTION mgrepl.group_conditions_read(target text)
RETURNS TABLE (database text, group_name text, node text, condition text, finding text,
    detail text, why text, remedy text, is_fault boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.group_timeout = 2000
AS $$
BEGIN
    IF EXISTS (SELECT FROM mgrepl.stat_groups g
               WHERE (g.database, g.name) = (current_database(), target) AND NOT g.reachable) THEN
        RETURN;
    END IF;
    RETURN QUERY SELECT current_database()::text, target, r[1], r[2], r[3], r[4], r[5], r[6],
        r[7]::boolean
    FROM mgrepl.group_query_apart(target,
        'SELECT node, condition, concat(finding, '' in database '' || quote_ident(database)),'
        ' detail, why, remedy, is_fault FROM mgrepl.conditions'
        ' ORDER BY is_fault DESC, cardinality(forbids) DESC, node LIMIT 8') r;
EXCEPTION WHEN OTHERS THEN
    RAISE DEBUG 'could not read the conditions of group "%": %', target, SQLERRM;
END
$$;
COMMENT ON FUNCTION mgrepl.group_conditions_read(text) IS
'internal: the conditions of a group; none if it does not answer';

CREATE FUNCTION mgrepl.group_conditions_refresh() RETURNS void
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_conditions_refresh';
COMMENT ON FUNCTION mgrepl.group_conditions_refresh() IS
'internal: updates mgrepl.stat_group_conditions';

CREATE FUNCTION mgrepl.group_condition_report() RETURNS json
LANGUAGE C AS 'MODULE_PATHNAME', 'mgrepl_group_condition_report';
COMMENT ON FUNCTION mgrepl.group_condition_report() IS
'internal: the rows of mgrepl.stat_group_conditions';

CREATE VIEW mgrepl.stat_group_conditions AS
    SELECT * FROM pg_catalog.json_to_recordset(mgrepl.group_condition_report()) AS r (
        database text, group_name text, node text, condition text, is_fault boolean, finding text,
        detail text, why text, remedy text);
COMMENT ON VIEW mgrepl.stat_group_conditions IS
'the conditions that the groups of all databases last reported to this node';
COMMENT ON COLUMN mgrepl.stat_group_conditions.database IS 'the database that uses the group';
COMMENT ON COLUMN mgrepl.stat_group_conditions.group_name IS 'name of the group';
COMMENT ON COLUMN mgrepl.stat_group_conditions.node IS 'the member, or null for the whole group';
COMMENT ON COLUMN mgrepl.stat_group_conditions.condition IS 'stable code of the condition';
COMMENT ON COLUMN mgrepl.stat_group_conditions.is_fault IS 'false if the configuration asks for it';
COMMENT ON COLUMN mgrepl.stat_group_conditions.finding IS 'the condition in words';
COMMENT ON COLUMN mgrepl.stat_group_conditions.detail IS 'the evidence for it';
COMMENT ON COLUMN mgrepl.stat_group_conditions.why IS 'why it matters';
COMMENT ON COLUMN mgrepl.stat_group_conditions.remedy IS 'recommended action, in the group';

REVOKE ALL ON FUNCTION mgrepl.group_conditions_read, mgrepl.group_conditions_refresh,
    mgrepl.group_condition_report FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_condition_report TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.stat_group_conditions TO pg_monitor, mgrepl_admin;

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
              SELECT 'f', p.proowner, pg_catalog.format('ALL ON ROUTINE %s', p.oid::pg_catalog.regprocedure)
              FROM pg_catalog.pg_proc p WHERE p.pronamespace = 'mgrepl'::pg_catalog.regnamespace AND (p.proname ~ '^(group_ddl|convert)_' OR p.proname IN (
                  'add_group', 'alter_group', 'analyze_later', 'analyze_shards', 'check_group_enums', 'check_recreation', 'conninfo_options',
                  'copy_to_groups', 'create_group_schema', 'create_shards', 'current_groups', 'drop_group',
                  'fill_reference', 'group_probe', 'group_report', 'group_report_refresh', 'group_sizes', 'groups_setup',
                  'in_groups', 'lock_groups', 'move_apply', 'move_backlog', 'move_begin', 'move_catch_up',
                  'move_choose', 'move_copy', 'move_discard', 'move_lock', 'move_shard', 'move_sql', 'move_start_log',
                  'move_step', 'place_shard', 'rebalance', 'reference_table', 'refuse_conversion',
                  'check_plain_table', 'group_command', 'groups_upgrade', 'move_advance', 'move_lock_tables', 'move_order',
                  'move_query', 'move_rows_sql', 'move_scope', 'query_as',
                  'move_back_off', 'move_begin_pause', 'move_copy_delete', 'move_copy_insert', 'move_copy_open', 'move_failed',
                  'move_forget', 'move_note_wait', 'move_progress_setup', 'move_run_steps', 'move_stop_vacuum',
                  'group_note_successor', 'group_send',
                  'revoke_defaults', 'shard_table', 'table_extras', 'table_parts', 'unshard_table',
                  'group_query', 'group_query_apart', 'group_prepared', 'group_resolve', 'groups_resolve', 'groups_end_orphans', 'in_doubt_list', 'token_prune',
                  'checkpoint_list', 'checkpoint_next', 'checkpoint_record', 'checkpoints_setup', 'checkpoints_upgrade',
                  'group_attachments', 'group_loss', 'group_record_attachment', 'group_restore_mismatch',
                  'group_budget_advice', 'group_member_advice', 'group_member_report', 'group_learned_members', 'groups_record_members',
                  'attach_group', 'break_group_deadlocks', 'group_waits', 'lock_blockers', 'lock_list', 'verify', 'verify_finding_list', 'verify_total_rows',
                  'activity_list', 'admission_cluster', 'admission_list', 'adopt_position', 'bootstrap', 'capture_row', 'desync', 'expel',
                  'enable_commit_tokens', 'forget_local_changes', 'check_configuration', 'check_donors', 'forget_member',
                  'clear_damage', 'remove_vote', 'restart_server', 'self_test',
                  'check_donor', 'check_members', 'check_start', 'hba_overlaps', 'plan_steps',
                  'fact_rows', 'facts', 'gcache_freeze', 'gcache_unfreeze', 'install_capture', 'invite', 'join', 'known_keys', 'leave',
                  'request_turn', 'take_turn_to_expel',
                  'await_fact', 'next_key', 'password_create', 'rotate_key_step', 'rotate_password', 'secret_facts',
                  'invitation_create', 'invitation_seal', 'is_symlink', 'make_database', 'mark', 'rebuild', 'run_as_owner', 'stat_reset',
                  'foreign_paths', 'readmit', 'resume', 'store_key',
                  'accept_log_loss', 'close_idle_session',
                  'group_condition_report', 'group_conditions_read', 'group_conditions_refresh',
                  'replay_skipped_part', 'skipped_writeset_list', 'skipped_writeset_sql'))
        ) AS o (kind, owner, what)
        JOIN pg_catalog.pg_default_acl d ON d.defaclobjtype::text = o.kind AND d.defaclrole = o.owner AND d.defaclnamespace = 0,
        pg_catalog.aclexplode(d.defaclacl) a
        WHERE a.grantee NOT IN (o.owner, 'mgrepl_admin'::pg_catalog.regrole, 'pg_monitor'::pg_catalog.regrole)
    LOOP
        EXECUTE statement;
    END LOOP;
END
$$;
