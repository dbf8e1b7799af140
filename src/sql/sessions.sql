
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
