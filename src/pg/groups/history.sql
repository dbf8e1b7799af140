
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
