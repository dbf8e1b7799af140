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

-- No REVOKE: it checks the caller's privileges itself.
CREATE FUNCTION mgrepl.confirm_backup(name text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_confirm_backup';
COMMENT ON FUNCTION mgrepl.confirm_backup(text) IS
'internal: lets a backup that mgreplctl has completed count for this node''s backup chain';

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
            || '{object_hash,local_indexes,check_objects}'::name[]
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
