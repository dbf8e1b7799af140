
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
