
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

CREATE FUNCTION mgrepl.canonical_setting(name text, value text) RETURNS text
LANGUAGE C STRICT STABLE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'mgrepl_canonical_setting';
COMMENT ON FUNCTION mgrepl.canonical_setting(text, text) IS
'internal: one spelling for all equal values of a setting';

CREATE FUNCTION mgrepl.setting_scope(name text, OUT scope text, OUT secret boolean, OUT compared boolean)
LANGUAGE C STRICT STABLE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'mgrepl_setting_scope';
COMMENT ON FUNCTION mgrepl.setting_scope(text) IS
'whether a setting belongs to the cluster, a node or a machine, is secret, and is compared by mgrepl.drift';

CREATE FUNCTION mgrepl.unsealed_setting(value text) RETURNS text
LANGUAGE C STRICT STABLE PARALLEL SAFE
AS 'MODULE_PATHNAME', 'mgrepl_unsealed_setting';
COMMENT ON FUNCTION mgrepl.unsealed_setting(text) IS
'internal: decrypts the stored value of a secret cluster setting; null unless the caller is a superuser';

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
