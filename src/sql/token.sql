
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
