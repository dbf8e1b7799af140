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
            HINT = 'Join a new node by address: SELECT mgrepl.join(''gcomm://host:port''). Unless its mgrepl.listen_address is on loopback, first set mgrepl.key_file = ''none'' there. To use keys, generate one for each existing node with mgreplctl keygen, and set mgrepl.key_file and mgrepl.peers_file.';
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

CREATE FUNCTION mgrepl.invitation_password(token text) RETURNS text
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_invitation_password';
REVOKE ALL ON FUNCTION mgrepl.invitation_password(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.invitation_password(text) IS
'internal: returns the SCRAM verifier of the temporary login of a token';

CREATE FUNCTION mgrepl.invitation_begin_keys() RETURNS void
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_invitation_begin_keys';
REVOKE ALL ON FUNCTION mgrepl.invitation_begin_keys() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.invitation_begin_keys() IS
'internal: gives the only node of a cluster without keys a key, and prepares it for joiners';

-- The leader drops the logins of used and expired tokens (src/pg/access/upkeep.h).
CREATE FUNCTION mgrepl.invitation_drop_login(node text) RETURNS void
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    login name;
BEGIN
    FOR login IN
        SELECT r.rolname FROM mgrepl_admission.nodes n
        JOIN pg_roles r ON r.rolname = 'mgrepl_join_' || left(encode(n.invitation, 'hex'), 16)
        WHERE n.name = node
    LOOP
        EXECUTE format('DROP ROLE IF EXISTS %I', login);
    END LOOP;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.invitation_drop_login(text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.invitation_drop_login(text) IS
'internal: drops the temporary login of the present token of a node';

CREATE FUNCTION mgrepl.invitation_add_login(node text, password text) RETURNS void
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    command text;
BEGIN
    -- A node with a later major version needs a dump.
    FOR command IN
        SELECT format(s.template, r.rolname, s.database) FROM pg_roles r, LATERAL (
            VALUES ('ALTER ROLE %I BYPASSRLS', ''::name, r.rolbypassrls),
                   ('GRANT pg_read_all_data TO %I', '', pg_has_role(r.oid, 'pg_read_all_data', 'USAGE'))
            UNION ALL
            SELECT 'GRANT ' || p || ' ON DATABASE %2$I TO %1$I', d.datname, has_database_privilege(r.oid, d.oid, p)
            FROM unnest('{CONNECT,TEMP}'::text[]) p, pg_database d
            JOIN pg_replication_origin o ON o.roname ~ format('^mgrepl_db_[0-9]+_%s$', d.oid)
        ) s (template, database, is_done)
        WHERE r.rolname = 'mgrepl_transfer' AND NOT s.is_done
    LOOP
        EXECUTE command;
    END LOOP;
    SELECT format('CREATE ROLE %I LOGIN REPLICATION PASSWORD %L VALID UNTIL %L IN ROLE mgrepl_transfer',
                  'mgrepl_join_' || left(encode(n.invitation, 'hex'), 16), password, to_json(n.until) #>> '{}')
    INTO STRICT command FROM mgrepl_admission.nodes n WHERE n.name = node;
    EXECUTE command;
END
$$;
REVOKE ALL ON FUNCTION mgrepl.invitation_add_login(text, text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.invitation_add_login(text, text) IS
'internal: creates the temporary login of the present token of a node';

-- A token consists of a secret, addresses, and the database, which may be the only one that
-- pg_hba.conf lets the new node connect to (omitted if a line of text cannot hold its name).
-- src/sst/invitation.h describes the protocol.
CREATE FUNCTION mgrepl.invite(name text, valid_for interval DEFAULT '1 hour', arbitrator boolean DEFAULT false) RETURNS text
LANGUAGE plpgsql VOLATILE STRICT PARALLEL UNSAFE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
    cluster_uuid text;
    token text;     -- must not be used in a query: some servers log parameters
    password text;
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

    -- A cluster that began on loopback has no keys.  It can get them while that locks no node out.
    IF current_setting('mgrepl.key_file') = '' AND NOT EXISTS (SELECT FROM mgrepl.known_keys())
        AND current_database() = current_setting('mgrepl.database')
        AND (SELECT count(*) FROM mgrepl.members) = 1 AND (SELECT count(*) FROM mgrepl.member_health) = 1 THEN
        PERFORM mgrepl.invitation_begin_keys();
    END IF;
    cluster_uuid := mgrepl.admission_cluster();
    PERFORM mgrepl.admission_list();
    PERFORM mgrepl.invitation_drop_login(invite.name);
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
    token := token || '@' || addresses || coalesce('/' || substring(current_database() FROM '^[[:alnum:]_.-]+$'), '');

    -- An arbitrator gets no login, which would let it copy the data.
    IF NOT arbitrator AND to_regrole('mgrepl_transfer') IS NOT NULL THEN
        password := mgrepl.invitation_password(token);
        PERFORM mgrepl.invitation_add_login(invite.name, password);
    END IF;
    RETURN token;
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
    invited record;
    good boolean := false;
BEGIN
    IF to_regclass('mgrepl_admission.nodes') IS NOT NULL AND length(public_key) = 32 AND length(proof) = 32 THEN
        PERFORM mgrepl.admission_list();
        SELECT n.* INTO invited FROM mgrepl_admission.nodes n
        WHERE n.cluster = cluster_uuid AND n.invitation = accept_invitation.invitation AND n.until > clock_timestamp() FOR UPDATE;
        IF FOUND THEN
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
    seal := mgrepl.invitation_seal(invited.verifier, public_key, proof, answer);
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
    PERFORM mgrepl.invitation_drop_login(expel.name);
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
'internal, for joiners: the configuration files in the data directory; the content of a directory is null';
