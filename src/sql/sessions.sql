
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
COMMENT ON COLUMN mgrepl.sessions.blocking_pids IS 'pg_blocking_pids() on that node, during a wait for a lock';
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

-- Lock waits of all nodes -----------------------------------------------------

CREATE FUNCTION mgrepl.lock_wait_list(
    OUT node text, OUT pid integer, OUT database text, OUT locktype text, OUT relation text,
    OUT mode text, OUT waiting_since timestamptz, OUT waited interval,
    OUT blocker_node text, OUT blocker_pid integer)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_lock_wait_rows';
COMMENT ON FUNCTION mgrepl.lock_wait_list() IS
'internal: the waits in the view mgrepl.lock_waits';

-- The columns about sessions come from mgrepl.session_list(), which applies PostgreSQL's privileges.
CREATE VIEW mgrepl.lock_waits AS
    WITH w AS MATERIALIZED (SELECT DISTINCT * FROM mgrepl.lock_wait_list()),
        s AS MATERIALIZED (SELECT * FROM mgrepl.session_list())
    SELECT w.node, w.pid, w.database, a.usename, a.application_name, a.backend_type, a.query,
        w.locktype, w.relation, w.mode, w.waiting_since, w.waited,
        w.blocker_node, w.blocker_pid, b.usename AS blocker_usename,
        b.application_name AS blocker_application_name, b.backend_type AS blocker_backend_type,
        b.state AS blocker_state, b.xact_start AS blocker_xact_start, b.query AS blocker_query,
        CASE WHEN w.blocker_pid IS NOT NULL THEN n.pid IS NULL END AS blocker_is_root
    FROM w
    LEFT JOIN s a ON a.node = w.node AND a.pid = w.pid
    LEFT JOIN s b ON b.node = w.blocker_node AND b.pid = w.blocker_pid
    LEFT JOIN (SELECT DISTINCT node, pid FROM w) n
        ON n.node = w.blocker_node AND n.pid = w.blocker_pid;
COMMENT ON VIEW mgrepl.lock_waits IS
'one row for each process that waits for a lock and each process that blocks it, on all nodes';
COMMENT ON COLUMN mgrepl.lock_waits.node IS 'node of the waiting process';
COMMENT ON COLUMN mgrepl.lock_waits.pid IS 'process ID on that node';
COMMENT ON COLUMN mgrepl.lock_waits.database IS 'its database';
COMMENT ON COLUMN mgrepl.lock_waits.usename IS 'its role';
COMMENT ON COLUMN mgrepl.lock_waits.application_name IS 'its application';
COMMENT ON COLUMN mgrepl.lock_waits.backend_type IS 'its type, as in pg_stat_activity';
COMMENT ON COLUMN mgrepl.lock_waits.query IS 'its statement';
COMMENT ON COLUMN mgrepl.lock_waits.locktype IS 'type of the awaited lock, as in pg_locks';
COMMENT ON COLUMN mgrepl.lock_waits.relation IS 'qualified name of the table, if it is known';
COMMENT ON COLUMN mgrepl.lock_waits.mode IS 'awaited mode, as in pg_locks';
COMMENT ON COLUMN mgrepl.lock_waits.waiting_since IS 'start of the wait, by the clock of its node';
COMMENT ON COLUMN mgrepl.lock_waits.waited IS 'duration of the wait';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_node IS 'node of the blocking process';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_pid IS 'process ID on that node; 0 for a prepared transaction';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_usename IS 'its role';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_application_name IS 'its application';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_backend_type IS 'its type';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_state IS 'its state, as in pg_stat_activity';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_xact_start IS 'start of its transaction';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_query IS 'its current or last statement';
COMMENT ON COLUMN mgrepl.lock_waits.blocker_is_root IS 'true if it waits for no lock itself';
GRANT SELECT ON mgrepl.lock_waits TO PUBLIC;
