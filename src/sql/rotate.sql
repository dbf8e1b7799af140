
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
