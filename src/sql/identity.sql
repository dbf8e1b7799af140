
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
                HINT = 'This server is a copy of that node. To add it to the cluster, give it its own name, and invite it.';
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
