-- Differences between nodes ---------------------------------------------------

CREATE FUNCTION mgrepl.database_facts() RETURNS TABLE (kind text, name text, value text)
LANGUAGE sql STABLE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT 'extension', quote_ident(e.extname), format('%s, files of %s', e.extversion, coalesce(a.default_version, 'none'))
    FROM pg_extension e LEFT JOIN pg_available_extensions() a ON a.name = e.extname
    UNION ALL
    SELECT 'schema', l.fact, l.value FROM mgrepl.local_facts() l
$$;
COMMENT ON FUNCTION mgrepl.database_facts() IS
'internal: the properties of the current database that this node reports to the other members';

-- What the notifier of each node tells of it (pg/facts.c).  Kind "own" is for mgrepl.advice,
-- everything else is meant to be the same on all nodes.  mgrepl.setting_scope() selects the
-- settings, and those at their default are left out.
CREATE FUNCTION mgrepl.facts() RETURNS TABLE (kind text, name text, value text)
LANGUAGE sql VOLATILE PARALLEL UNSAFE
SET search_path = pg_catalog, pg_temp
AS $$
    WITH file AS MATERIALIZED (
        SELECT * FROM mgrepl.configured()
    ), setting AS MATERIALIZED (
        -- mgrepl's processes have values of their own for what a session can set.
        SELECT s.name, s.category, s.context, s.boot_val, s.source, s.unit, s.pending_restart,
            CASE WHEN s.source = 'override' AND s.context <> 'postmaster' THEN coalesce(f.canonical, s.boot_val) ELSE s.reset_val END AS value
        FROM pg_settings s LEFT JOIN file f ON f.name = s.name
    ), role AS (
        SELECT quote_ident(r.rolname) AS name, count(*) OVER () AS n,
            concat_ws(' ', CASE WHEN r.rolsuper THEN 'SUPERUSER' END, CASE WHEN r.rolcanlogin THEN 'LOGIN' ELSE 'NOLOGIN' END,
                CASE WHEN r.rolcreaterole THEN 'CREATEROLE' END, CASE WHEN r.rolcreatedb THEN 'CREATEDB' END,
                CASE WHEN r.rolreplication THEN 'REPLICATION' END, CASE WHEN r.rolbypassrls THEN 'BYPASSRLS' END,
                CASE WHEN NOT r.rolinherit THEN 'NOINHERIT' END, 'VALID UNTIL ' || r.rolvaliduntil::text,
                CASE WHEN r.rolconnlimit >= 0 THEN 'CONNECTION LIMIT ' || r.rolconnlimit::text END,
                'IN ' || (SELECT string_agg(DISTINCT m.roleid::regrole::text, ',') FROM pg_auth_members m WHERE m.member = r.oid),
                'settings ' || left(md5(r.rolconfig::text), 8)) AS value
        FROM pg_roles r WHERE r.rolname !~ '^pg_'
    ), db AS (
        SELECT d.oid, to_jsonb(d) AS row FROM pg_database d WHERE d.datname = current_database()
    )
    SELECT 'version', 'PostgreSQL', current_setting('server_version')
    UNION ALL SELECT 'version', 'mgrepl', s.value FROM mgrepl.status_rows() s WHERE s.name = 'version'
    UNION ALL SELECT 'version', 'processor', (regexp_match(version(), ' on ([^- ,]+)'))[1]
    UNION ALL SELECT 'version', 'ICU, which sorts texts', pg_collation_actual_version(c.oid) FROM pg_collation c WHERE c.collname = 'und-x-icu'
    UNION ALL SELECT 'locale', k.key, k.value FROM db, jsonb_each_text(db.row) k
    WHERE k.key IN ('encoding', 'datlocprovider', 'datcollate', 'datctype', 'daticulocale', 'datlocale') AND k.value IS NOT NULL
    UNION ALL SELECT 'locale', 'version of its collation', pg_database_collation_actual_version(db.oid) FROM db
    UNION ALL
    SELECT 'setting', s.name, CASE
        WHEN s.category = 'Customized Options' AND s.name !~ '^mgrepl\.' THEN 'hash ' || left(md5(s.value), 8)
        WHEN s.name = 'session_preload_libraries' THEN left(regexp_replace(v.value, ', mgrepl$', ''), 200)
        WHEN s.unit IN ('B', 'kB', '8kB', 'MB') AND s.value ~ '^[1-9][0-9]*$'
            THEN pg_size_pretty(s.value::bigint * CASE s.unit WHEN 'B' THEN 1 WHEN 'kB' THEN 1024 WHEN '8kB' THEN 8192 ELSE 1048576 END)
        ELSE left(v.value, 200) || CASE WHEN s.value ~ '^[1-9][0-9]*$' THEN coalesce(' ' || s.unit, '') ELSE '' END END
    FROM setting s, mgrepl.canonical_setting(s.name, s.value) v (value)
    WHERE s.source <> 'default' AND s.value IS DISTINCT FROM s.boot_val
      AND (s.name, s.value) <> ('session_preload_libraries', 'mgrepl')   -- a member adds this itself, effective at its next reload
      AND s.context <> 'internal' AND (mgrepl.setting_scope(s.name)).compared
    UNION ALL
    -- pg_settings omits the custom settings that no loaded library defines.
    (SELECT 'setting', lower(f.name), 'hash ' || left(md5(f.value), 8) FROM file f
    WHERE f.name NOT IN (SELECT s.name FROM setting s) AND f.name !~* '^mgrepl[.]' AND (mgrepl.setting_scope(f.name)).compared ORDER BY 2 LIMIT 200)
    UNION ALL
    SELECT 'role', r.name, left(r.value, 200) FROM role r WHERE r.n <= 200
    UNION ALL
    SELECT 'role', 'all roles', md5(string_agg(r.name || ' ' || r.value, ',' ORDER BY r.name COLLATE "C")) FROM role r WHERE r.n > 200 HAVING count(*) > 0
    UNION ALL
    (SELECT 'database', quote_ident(d.datname), concat_ws(' ', pg_encoding_to_char(d.encoding), d.datcollate, 'owner', pg_get_userbyid(d.datdba),
        'the rest ' || left(md5(concat_ws(' ', d.datconnlimit, d.datistemplate, d.datallowconn, mgrepl.acl_text(d.datacl, 'd', d.datdba), shobj_description(d.oid, 'pg_database'),
            (SELECT string_agg(concat_ws(' ', s.setrole::regrole, s.setconfig), ',' ORDER BY s.setrole::regrole::text COLLATE "C") FROM pg_db_role_setting s WHERE s.setdatabase = d.oid))), 8))
    FROM pg_database d WHERE d.datname <> current_database() ORDER BY d.datname LIMIT 200)
    UNION ALL
    SELECT d.kind, d.name, d.value FROM mgrepl.database_facts() d
    UNION ALL
    (SELECT 'tablespace', quote_ident(t.spcname), 'there' FROM pg_tablespace t WHERE t.spcname !~ '^pg_' ORDER BY t.spcname LIMIT 200)
    UNION ALL
    SELECT 'own', s.name, CASE WHEN s.unit = 'MB' AND s.value ~ '^[0-9]+$' THEN (s.value::bigint * 1048576)::text ELSE left(s.value, 200) END FROM setting s
    WHERE s.name IN ('data_checksums', 'data_directory', 'fsync', 'full_page_writes', 'listen_addresses', 'max_connections', 'max_locks_per_transaction',
        'max_prepared_transactions', 'max_wal_senders', 'wal_level', 'mgrepl.gcache_keep_pages_size', 'mgrepl.gcache_size',
        'mgrepl.cluster_address', 'mgrepl.key_file', 'mgrepl.listen_address', 'mgrepl.node_address', 'mgrepl.sql_address')
    UNION ALL
    SELECT 'own', f.name, f.value FROM mgrepl.secret_facts() f
    UNION ALL
    SELECT 'own', 'source of ' || f.name, right(f.source, 200) FROM file f
    WHERE f.name ~ '^(max_|shared_preload_libraries$|mgrepl[.](mode|databases?|suspect_timeout|inactive_timeout)$)'
    UNION ALL
    SELECT 'own', 'waits for a restart', string_agg(s.name, ', ' ORDER BY s.name) FROM setting s WHERE s.pending_restart HAVING count(*) > 0
    UNION ALL
    SELECT 'own', s.name, s.value FROM mgrepl.status_rows() s WHERE s.name IN ('node_state', 'log_bytes', 'set_aside', 'definitions_differ', 'encrypted')
    UNION ALL
    SELECT 'own', 'waits for', string_agg(format('%s (%s s)', m.name, m.waited_for_seconds::bigint), ', ' ORDER BY m.waited_for_seconds DESC)
    FROM mgrepl.stat_members m
    WHERE m.waited_for_seconds > greatest(10, 0.02 * extract(epoch FROM clock_timestamp() - pg_postmaster_start_time())) HAVING count(*) > 0
    UNION ALL
    SELECT 'own', 'collation was made by', db.row ->> 'datcollversion' FROM db WHERE db.row ->> 'datcollversion' <> pg_database_collation_actual_version(db.oid)
    UNION ALL
    SELECT 'own', 'databases kept', string_agg(quote_ident(d.datname), ', ' ORDER BY d.datname) FROM pg_database d
    WHERE d.datname ~ '^dropped_[0-9]+_' AND d.datname <> current_database() HAVING count(*) > 0
    UNION ALL
    SELECT 'own', c.fact, left(string_agg(quote_ident(d.name), ', ' ORDER BY d.name), 200)
    FROM mgrepl.database_rows() d, LATERAL (SELECT CASE
        WHEN starts_with(d.name, 'mgrepl_adding_') THEN 'database being added'
        WHEN d.replicated OR d.name = 'template0' OR d.name ~ '^dropped_[0-9]+_' THEN NULL
        WHEN d.name ~ '_unreplicated$' THEN 'database replaced'
        WHEN mgrepl.database_is_listed(d.name) AND (d.name <> 'template1' OR d.has_local_data) THEN 'database to add'
        WHEN d.has_local_data THEN 'database not replicated' END) AS c (fact)
    WHERE c.fact IS NOT NULL AND mgrepl.gtid() IS NOT NULL GROUP BY c.fact
    UNION ALL
    -- For mgreplctl add-database
    (SELECT 'own', 'in use: ' || d.name, 'yes' FROM mgrepl.databases d
    WHERE NOT d.replicated AND d.name IN (SELECT a.datname FROM pg_stat_activity a WHERE a.backend_type <> 'autovacuum worker'
        UNION ALL SELECT x.database FROM pg_prepared_xacts x) LIMIT 200)
    UNION ALL
    SELECT 'own', 'old data kept', string_agg(d, ', ' ORDER BY d) FROM pg_ls_dir('.') d
    WHERE starts_with(d, 'pgsql_tmp.mgrepl_kept') HAVING count(*) > 0
    UNION ALL
    SELECT 'own', 'foreign paths', left(string_agg(p, ', ' ORDER BY p), 200) FROM mgrepl.foreign_paths() p HAVING count(*) > 0
    UNION ALL
    SELECT 'own', 'relations', count(*)::text FROM pg_class c WHERE c.relkind IN ('r', 'i', 'm', 't', 'S', 'p')
    UNION ALL
    SELECT 'own', 'does not run', string_agg(p, ', ') FROM unnest(ARRAY['provider', 'sequencer', 'applier']) p
    WHERE NOT EXISTS (SELECT FROM pg_stat_activity a WHERE a.backend_type = 'mgrepl ' || p) HAVING count(*) > 0
$$;
REVOKE ALL ON FUNCTION mgrepl.facts() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.facts() IS
'internal: the properties that this node reports to the other members';

CREATE FUNCTION mgrepl.fact_rows(OUT node text, OUT kind text, OUT name text, OUT value text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_fact_rows';
REVOKE ALL ON FUNCTION mgrepl.fact_rows() FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.fact_rows() IS
'internal: collects the properties of all members; waits at most 5 seconds';

CREATE VIEW mgrepl.drift AS
    WITH fact AS MATERIALIZED (
        SELECT DISTINCT f.node, f.kind, f.name, f.value FROM mgrepl.fact_rows() f WHERE f.kind NOT IN ('own', 'deaf')
    ), node AS (
        SELECT f.node, f.value = 'complete' AS complete FROM fact f WHERE f.kind = 'node' AND f.name = 'answer'
    )
    SELECT w.kind, w.name,
           pg_catalog.jsonb_object_agg(n.node, coalesce(f.value, CASE w.kind WHEN 'setting' THEN 'default' WHEN 'schema' THEN 'unchanged' ELSE 'missing' END)) AS nodes
    FROM (SELECT DISTINCT f.kind, f.name FROM fact f) AS w
    JOIN node AS n ON n.complete OR w.kind = 'node' AND w.name = 'answer'
    LEFT JOIN fact AS f ON f.node = n.node AND f.kind = w.kind AND f.name = w.name
    GROUP BY w.kind, w.name
    HAVING count(DISTINCT f.value) > 1 OR count(f.value) < count(*)
    ORDER BY w.kind, w.name;
COMMENT ON VIEW mgrepl.drift IS
'differences between members in what should be identical: settings, versions, roles, other databases, clocks';
COMMENT ON COLUMN mgrepl.drift.kind IS 'setting, version, extension, locale, role, database, tablespace, schema (a change of some nodes only), or node (its clock, and whether it responded)';
COMMENT ON COLUMN mgrepl.drift.name IS 'name of the item that differs';
COMMENT ON COLUMN mgrepl.drift.nodes IS 'value on each node';

CREATE VIEW mgrepl.versions AS
    SELECT DISTINCT f.node, f.name, f.value AS version FROM mgrepl.fact_rows() f WHERE f.kind = 'version' ORDER BY f.node, f.name;
COMMENT ON VIEW mgrepl.versions IS
'versions of PostgreSQL, mgrepl, the collation libraries and the time zone rules on each member';
COMMENT ON COLUMN mgrepl.versions.node IS 'name of the member';
COMMENT ON COLUMN mgrepl.versions.name IS 'name of the component';
COMMENT ON COLUMN mgrepl.versions.version IS 'version of the component';

-- src/sst/settings.h describes the entries, and src/pg/config/follow.c reports their states.
CREATE VIEW mgrepl.settings AS
    WITH fact AS MATERIALIZED (
        SELECT DISTINCT f.node, f.name, f.value FROM mgrepl.fact_rows() f WHERE f.kind IN ('own', 'node')
    ), node AS (
        SELECT f.node, pg_catalog.bool_or(f.name = 'lacks workers') AS follows
        FROM fact f GROUP BY f.node
        UNION ALL
        SELECT h.name, false FROM mgrepl.member_health h
        WHERE h.role = 'data' AND h.name NOT IN (SELECT f.node FROM fact f)
    )
    SELECT e[1] AS name, CASE WHEN e[3] IS NOT NULL THEN coalesce(mgrepl.unsealed_setting(e[3]), '(secret)') END AS value, n.node,
        coalesce(pg_catalog.split_part(f.value, '|', 1), CASE WHEN n.follows THEN 'pending' ELSE 'deferred' END) AS state,
        CASE WHEN n.follows THEN (pg_catalog.regexp_match(f.value, '[|](.*)'))[1]
            ELSE 'the node is absent or did not respond' END AS detail
    FROM pg_catalog.pg_roles r, pg_catalog.unnest(r.rolconfig) item,
        pg_catalog.regexp_match(item, '^mgrepl_set[.]([^=]+)=([0-9]+)(?: (.*))?$') e
        CROSS JOIN node n LEFT JOIN fact f ON f.node = n.node AND f.name = pg_catalog.concat_ws(' ', 'entry', e[1], e[2])
    WHERE r.rolname = 'mgrepl_admin' AND e IS NOT NULL AND (e[3] IS NOT NULL OR f.value IS DISTINCT FROM 'applied')
    ORDER BY 1, 3;
COMMENT ON VIEW mgrepl.settings IS
'the settings made with mgrepl.set(), and their state on each data node';
COMMENT ON COLUMN mgrepl.settings.name IS 'name of the setting, in lower case';
COMMENT ON COLUMN mgrepl.settings.value IS 'the cluster''s value; null for a reset that is not in effect yet; only superusers see a secret one';
COMMENT ON COLUMN mgrepl.settings.node IS 'name of the node';
COMMENT ON COLUMN mgrepl.settings.state IS 'applied, pending, pending restart, deferred, overridden or rejected';
COMMENT ON COLUMN mgrepl.settings.detail IS 'the reason, or the node''s own value and its source';

-- A group without any usable member is reported through mgrepl.stat_groups.  Several addresses can
-- lead to one member.  This script precedes the view that it reads, hence PL/pgSQL.
CREATE FUNCTION mgrepl.group_member_advice() RETURNS TABLE (finding text, why text, remedy text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY
    WITH address AS (
        SELECT m.*, concat(m.host, ':' || m.port) AS address,
            bool_or(m.usable) OVER (PARTITION BY m.database, m.group_name,
                coalesce(m.member, concat(m.host, ':' || m.port))) AS is_served
        FROM mgrepl.stat_group_members m WHERE m.state <> 'unknown'
    ), g AS (
        SELECT format('group "%s" of database "%s"', a.group_name, a.database) AS name,
            count(DISTINCT coalesce(a.member, a.address)) AS members,
            count(DISTINCT coalesce(a.member, a.address)) FILTER (WHERE a.usable) AS usable,
            string_agg(format('%s (%s)', a.address, a.state), ', ' ORDER BY a.address)
                FILTER (WHERE NOT a.is_served AND a.state <> 'unlisted') AS lost,
            string_agg(format('%s (%s)', a.address, a.error), ', ' ORDER BY a.address)
                FILTER (WHERE a.state = 'login fails') AS refusing,
            bool_or(a.configured AND a.state IN ('unreachable', 'silent')) AS has_dead_address,
            string_agg(a.address, ', ' ORDER BY a.address)
                FILTER (WHERE NOT a.configured AND (a.usable OR a.state = 'unlisted')) AS missing
        FROM address a GROUP BY a.database, a.group_name
    )
    SELECT r.finding, r.why, r.remedy FROM g, LATERAL (VALUES
        (g.usable > 0 AND g.lost IS NOT NULL,
            format('%s has %s of %s members usable; not %s', g.name, g.usable, g.members, g.lost),
            'this node has fewer members to turn to if another one fails',
            'See mgrepl.stat_group_members. If a member is gone for good, call mgrepl.alter_group() with the current ones.'),
        (g.refusing IS NOT NULL, format('the login to %s fails at %s', g.name, g.refusing),
            'new sessions cannot use these members',
            'Correct pg_hba.conf or the certificate there, or give mgrepl.alter_group() the current password.'),
        (g.has_dead_address AND g.missing IS NOT NULL,
            format('the connection string of %s is outdated: it lacks %s', g.name, g.missing),
            'the password is sent to any server that takes over a former member''s address',
            'Call mgrepl.alter_group() with the current members.')) r (is_so, finding, why, remedy)
    WHERE r.is_so;
END
$$;
COMMENT ON FUNCTION mgrepl.group_member_advice() IS
'internal: the problems that this node has with the members of node groups';
REVOKE ALL ON FUNCTION mgrepl.group_member_advice() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_member_advice() TO pg_monitor, mgrepl_admin;

-- Compares the connections in use with the slots that remain without the largest member.  Sessions
-- cannot use the reserve of pg/groups/members/reserve.c.  A member that is too full to be probed
-- counts as completely used.  The view that this reads is defined later, hence PL/pgSQL.
CREATE FUNCTION mgrepl.group_budget_advice() RETURNS TABLE (finding text, why text, remedy text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY
    WITH member AS (
        SELECT DISTINCT ON (m.database, m.group_name, coalesce(m.member, m.host || ':' || m.port))
            m.database, m.group_name, coalesce(m.connections, m.max_connections) AS used,
            m.reserved_connections AS reserved,
            m.max_connections - m.reserved_connections - greatest(2, m.max_connections / 20)
                AS slots
        FROM mgrepl.stat_group_members m
        WHERE m.state IN ('usable', 'full') AND m.max_connections IS NOT NULL
    ), budget AS (
        SELECT m.database, m.group_name, count(*) AS members, sum(m.used) AS used,
            sum(m.slots) - max(m.slots) AS remaining, max(m.reserved) AS reserved
        FROM member m GROUP BY 1, 2 HAVING count(*) > 1
    )
    SELECT format('group "%s" of database "%s" could not lose a member: it has %s connections, '
            'and the other members have slots for %s', b.group_name, b.database, b.used,
            b.remaining),
        'after a failure or during a restart, sessions would wait for a slot, and could fail',
        format('Use smaller connection pools, or set max_connections to at least %s in the group.',
            ceil((b.used::numeric / (b.members - 1) + b.reserved + 2) / 0.95))
    FROM budget b WHERE b.used > b.remaining;
END
$$;
COMMENT ON FUNCTION mgrepl.group_budget_advice() IS
'internal: the groups whose connections would not fit without one member';
REVOKE ALL ON FUNCTION mgrepl.group_budget_advice() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.group_budget_advice() TO pg_monitor, mgrepl_admin;

-- Each row of the list is a question that an operator would ask too late.
CREATE VIEW mgrepl.advice AS
    WITH fact AS MATERIALIZED (
        SELECT DISTINCT f.node, f.kind, f.name, f.value FROM mgrepl.fact_rows() f
    ), own AS MATERIALIZED (
        SELECT o.node, o.f, coalesce(nullif(o.f ->> 'mgrepl.node_address', ''), o.f ->> 'mgrepl.listen_address') ~ '^(127\.|localhost:|\[::1\])' AS local,
            (SELECT count(DISTINCT regexp_replace(m.address, ':[0-9]+$', '')) FROM mgrepl.members m) > 1
                OR regexp_replace(o.f ->> 'mgrepl.cluster_address', '^gcomm://', '') !~ '^(127\.|localhost:|\[::1\]|$)' AS apart
        FROM (SELECT f.node, pg_catalog.jsonb_object_agg(f.name, f.value) AS f FROM fact f WHERE f.kind = 'own' GROUP BY f.node) o
    ), must (kind, name, why, remedy) AS (VALUES
        ('version', 'PostgreSQL', 'nodes with different major versions cannot copy each other''s data files', 'Complete the upgrade soon, one node at a time.'),
        ('version', 'mgrepl', 'a feature fails on a node that lacks it', 'Complete the upgrade soon, one node at a time.'),
        ('version', 'time zone rules', 'local times can differ between these nodes, and a node stops applying at DDL that needs a zone which it lacks or defines differently', 'Install the same time zone packages (tzdata, tzdata-legacy) on all nodes, and restart the servers in turn. Compare pg_timezone_names to find the zones.'),
        ('version', 'ICU, which sorts texts', 'text with an ICU collation can sort differently on these nodes', 'Complete the upgrade of the operating system soon, one node at a time. Each node rebuilds its indexes when it starts.'),
        ('version', 'glibc, which sorts texts', 'text can sort differently on these nodes unless its collation is C', 'Complete the upgrade of the operating system soon, one node at a time. Each node rebuilds its indexes when it starts.'),
        ('locale', NULL, 'text can sort differently on these nodes, and verification skips tables with text keys', 'Complete the upgrade of the operating system soon, one node at a time. Each node rebuilds its indexes when it starts.'),
        ('extension', NULL, 'the next CREATE or ALTER EXTENSION is refused, or waits on the node that lacks the files', 'Install the same packages on all nodes.'),
        ('setting', 'mgrepl.database', 'that node does not have the same main database as the others', 'Correct the setting on that node and restart it.'),
        ('setting', 'mgrepl.mode', 'sessions in optimistic mode ignore the locks of other nodes, and can read stale data', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'mgrepl.databases', 'whether a new database is replicated depends on the node that creates it', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'mgrepl.suspect_timeout', 'nodes disagree about which members have failed', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'mgrepl.inactive_timeout', 'nodes disagree about which members have failed', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'max_connections', 'a transaction that fits into one node''s lock table can stall a node with a smaller one', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'max_locks_per_transaction', 'a transaction that fits into one node''s lock table can stall a node with a smaller one', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'max_prepared_transactions', 'a transaction that one node could prepare is refused because of the lower limit on another', 'Give all nodes one value with mgreplctl config set.'),
        ('setting', 'shared_preload_libraries', 'the effects of a library are missing on nodes that do not load it', 'Use the same value on all nodes.'),
        ('role', NULL, 'privileges depend on the node, and a statement can fail on some nodes', 'Compare mgrepl.definitions(), and correct the node that is wrong with SET mgrepl.replicate = off.'),
        ('database', NULL, 'statements on the database are skipped on nodes that lack it', 'Run CREATE DATABASE on a node that lacks it. Nodes that already have the database keep its contents.'),
        ('node', 'clock', 'timestamps in data and logs are not comparable between nodes', 'Run chrony or another NTP client on every node.'),
        ('node', 'answer', 'the node is busy or is not applying writesets', 'Check mgrepl.activity on that node.')
        UNION ALL
        SELECT 'setting', s.name, g.why, 'Give all nodes one value, in their files or with mgreplctl config set.'
        FROM (VALUES
            ('^(TimeZone|timezone_abbreviations|DateStyle|IntervalStyle|lc_(monetary|numeric|time)|default_text_search_config|search_path|extra_float_digits'
                '|bytea_output|xmlbinary|xmloption|array_nulls|backslash_quote|standard_conforming_strings|transform_null_equals|quote_all_identifiers'
                '|row_security|lo_compat_privileges|session_replication_role|default_transaction_isolation)$',
                'the same statement can store or return other values on these nodes'),
            ('^(log_(statement|connections|disconnections)$|pgaudit[.])', 'what is audited depends on the node'),
            ('^ssl_', 'the TLS versions and ciphers that a client can use depend on the node'),
            ('^cron[.](database_name|timezone)$', 'a job can run at another time, or stop, when its node fails')
        ) AS g (pattern, why)
        JOIN (SELECT DISTINCT f.name FROM fact f WHERE f.kind = 'setting') AS s ON s.name ~ g.pattern
    )
    SELECT o.node, r.finding, r.why, r.remedy
    FROM own o, LATERAL (VALUES
        (o.f ->> 'set_aside' <> '0', 'writesets were skipped by majority vote', 'these transactions are lost, although their clients may have seen COMMIT succeed',
            'Check set_aside_last in mgrepl.status, and the server log.'),
        (o.f ->> 'definitions_differ' <> '0', 'definitions differed after a statement', 'a later statement can fail on this node only',
            'Find the objects in the server log, and compare mgrepl.definitions() on two nodes.'),
        (o.f ? 'does not run', 'mgrepl processes are not running: ' || (o.f ->> 'does not run'), 'their work is not done', 'Check the server log, and increase max_worker_processes.'),
        (o.f ? 'databases kept', 'databases that other nodes have dropped are still there: ' || (o.f ->> 'databases kept'), 'they contain objects that only this node has, or sessions are connected to them',
            'Drop or rename them on that node.'),
        (o.f ? 'database not replicated', 'databases that are not replicated contain data: ' || (o.f ->> 'database not replicated'), 'their contents differ between nodes, and are lost with a node',
            'Add them to mgrepl.databases, then run mgreplctl add-database on the node whose contents you want to keep.'),
        (o.f ? 'database to add', 'mgrepl.databases names databases that are not replicated: ' || (o.f ->> 'database to add'), 'the setting does not affect existing databases',
            'Run mgreplctl add-database on the node whose contents you want to keep.'),
        (o.f ? 'database being added', 'mgreplctl add-database has not finished: ' || (o.f ->> 'database being added'), 'the database is unavailable meanwhile',
            'If the command is no longer running, repeat it.'),
        (o.f ? 'database replaced', 'databases that mgreplctl add-database has replaced are still there: ' || (o.f ->> 'database replaced'), 'they still occupy disk space',
            'Drop them when their contents are no longer needed.'),
        (o.f ? 'old data kept', 'data that a state transfer has replaced is still there: ' || (o.f ->> 'old data kept'), 'it still occupies disk space',
            'Remove these directories from the data directory when their contents are no longer needed.'),
        (o.f ? 'waits for', 'commits of all nodes have waited for ' || (o.f ->> 'waits for'), 'it commits more slowly than the others write',
            'Check its disk, its CPU load and sessions that hold locks. Meanwhile, run SELECT mgrepl.desync(true) on that node.'),
        (o.f ? 'waits for a restart', 'settings wait for a restart: ' || (o.f ->> 'waits for a restart'), 'the values in the configuration file are not in effect', 'Restart the server. The other nodes keep running.'),
        (o.f ? 'upgrade is incomplete', 'the upgrade of mgrepl is not complete', 'the cluster keeps the defaults of the previous release',
            'Upgrade and start all nodes and arbitrators, and run ALTER EXTENSION mgrepl UPDATE in the main database of each node.'),
        (o.f ->> 'lacks workers' = 'yes', 'mgrepl.databases was set after the server started', 'max_worker_processes has no room for many further databases',
            'Restart the server, which then raises max_worker_processes.'),
        (o.f ->> 'wal_level' = 'minimal', 'wal_level is minimal', 'this node cannot be a donor, and its WAL contains no restore points of mgrepl.mark()', 'Set wal_level = replica, and restart.'),
        ((o.f ->> 'max_wal_senders')::integer < 2, 'max_wal_senders is ' || (o.f ->> 'max_wal_senders'), 'a state transfer from this node needs two WAL senders', 'Set max_wal_senders = 10, and restart.'),
        (o.f ->> 'fsync' = 'off' OR o.f ->> 'full_page_writes' = 'off', 'fsync or full_page_writes is off', 'an operating system crash can corrupt its data',
            'Turn both on. Commits do not wait for them.'),
        (o.f ->> 'data_checksums' = 'off', 'data checksums are off', 'damage inside a page goes unnoticed, and a state transfer copies it to other nodes',
            'Run mgreplctl checksums on that node''s machine. It stops the node in its turn, while the others keep serving.'),
        (o.local AND o.apart, 'its address is ' || coalesce(nullif(o.f ->> 'mgrepl.node_address', ''), o.f ->> 'mgrepl.listen_address'),
            'the address is reachable only from this machine', 'Set mgrepl.listen_address or mgrepl.node_address to an address that the other nodes can reach, and restart.'),
        (NOT o.local AND o.f ->> 'listen_addresses' IN ('', 'localhost', '127.0.0.1'), 'PostgreSQL listens on this machine only', 'this node cannot be a donor for other machines',
            'Set listen_addresses = ''*'', and restart.'),
        (NOT o.local AND o.f ->> 'encrypted' = 'off' AND o.f ->> 'mgrepl.key_file' = '', 'the nodes have no keys', 'anyone who can connect to ' || (o.f ->> 'mgrepl.listen_address') || ' can change all data',
            'Generate keys with mgreplctl keygen. If only members can connect to that address, set mgrepl.key_file = ''none''.'),
        (starts_with(o.f ->> 'mgrepl.key_file', (o.f ->> 'data_directory') || '/'), 'mgrepl.key_file is in the data directory', 'every copy and backup contains this node''s secret key',
            'Move it elsewhere, and restart.'),
        (o.f ->> 'foreign paths' IS NOT NULL, 'it uses files in another data directory: ' || (o.f ->> 'foreign paths'), 'the node can fail when that directory is removed',
            'Copy them into this node''s data directory, configure relative paths, and restart.'),
        ((o.f ->> 'room for the log')::numeric + (o.f ->> 'log_bytes')::numeric < (o.f ->> 'mgrepl.gcache_size')::numeric + (o.f ->> 'mgrepl.gcache_keep_pages_size')::numeric,
            'its disk has ' || pg_size_pretty((o.f ->> 'room for the log')::bigint) || ' left for the log', 'the log can grow to '
            || pg_size_pretty((o.f ->> 'mgrepl.gcache_size')::bigint + (o.f ->> 'mgrepl.gcache_keep_pages_size')::bigint) || ' for a node that was offline; with less space, that node needs a state transfer',
            'Free some space, or lower mgrepl.gcache_size or mgrepl.gcache_keep_pages_size.'),
        ((o.f ->> 'max_locks_per_transaction')::bigint * ((o.f ->> 'max_connections')::bigint + (o.f ->> 'max_prepared_transactions')::bigint) < (o.f ->> 'relations')::bigint,
            'its lock table is too small for the number of tables and indexes', 'pg_dump fails, and replicated transactions that touch many tables stall on this node',
            'Increase max_locks_per_transaction on all nodes, and restart them one at a time.'),
        (o.f ? 'collation was made by', 'the main database''s indexes were built with another collation version: ' || (o.f ->> 'collation was made by'),
            'indexes on text can miss rows', 'Restart that node: a member rebuilds the indexes when it starts. Outside a cluster, run REINDEX DATABASE, then ALTER DATABASE ... REFRESH COLLATION VERSION.')
    ) AS r (is_so, finding, why, remedy) WHERE r.is_so
    UNION ALL
    SELECT c.node, c.finding, c.why, c.remedy FROM mgrepl.conditions c WHERE c.is_fault AND c.node IS NOT NULL AND c.condition <> 'standalone'
    UNION ALL
    SELECT f.node, 'has received nothing from ' || f.name || ' for ' || f.value || ' ms', r.why, r.remedy
    FROM fact f LEFT JOIN mgrepl.members m ON m.name = f.name, LATERAL (SELECT
        CASE WHEN m.role = 'arbitrator' THEN 'the arbitrator is down, a firewall blocks it, or its peers_file lacks this node''s key' ELSE 'that node is down, or a firewall blocks it' END,
        CASE WHEN m.role = 'arbitrator' THEN 'Check its log. SELECT line FROM mgrepl.keys produces a new peers_file, which it reloads on SIGHUP.' ELSE 'Test the connection between the two nodes in both directions.' END
    ) AS r (why, remedy) WHERE f.kind = 'deaf'
    UNION ALL
    SELECT string_agg(f.node, ', ' ORDER BY f.node),
        pg_catalog.format('extension mgrepl is outdated in %s: %s', coalesce(substring(f.name FROM '^mgrepl in (.*)'), quote_ident(current_database()) COLLATE "default"), f.value),
        'its newer functions and views are missing',
        'When all nodes are upgraded, run ALTER EXTENSION mgrepl UPDATE: on each node in the main database, and once in any other.'
    FROM fact f WHERE f.kind = 'extension' AND f.name ~ '^mgrepl( in |$)' AND split_part(f.value, ', files of ', 1) <> split_part(f.value, ', files of ', 2)
    GROUP BY f.name, f.value
    UNION ALL
    SELECT f.node, pg_catalog.format('cluster setting %s is %s: %s', pg_catalog.split_part(f.name, ' ', 2), s[1], s[2]), 'the node does not have the cluster''s value',
        CASE WHEN s[2] ~ '^rule [0-9]+ is hidden' THEN 'Remove or narrow the earlier record, and reload that node''s configuration. mgreplctl hba lists and changes the rules.'
            WHEN s[1] = 'rejected' THEN 'Correct the cause and reload that node''s configuration, or choose another value with mgreplctl config.'
            ELSE 'Run ALTER SYSTEM RESET on that node and reload its configuration, or remove the setting from its command line.' END
    FROM fact f, pg_catalog.regexp_match(f.value, '^(rejected|overridden)[|](.*)') s WHERE f.kind = 'own' AND starts_with(f.name, 'entry ') AND s IS NOT NULL
    UNION ALL
    SELECT k.name, 'it is admitted but is not a member', 'it is down or has left, so the cluster tolerates fewer failures', 'Check mgrepl.status and the server log on that node. If it is permanently gone and will not be replaced, run mgreplctl expel on a member.'
    FROM mgrepl.keys k WHERE NOT EXISTS (SELECT FROM mgrepl.member_health m WHERE m.name = k.name) AND EXISTS (SELECT FROM mgrepl.members m WHERE m.is_self)
    UNION ALL
    SELECT (SELECT string_agg(n.key, ', ' ORDER BY n.key) FROM pg_catalog.jsonb_each_text(d.nodes) n),
        pg_catalog.concat_ws(' ', d.kind, d.name, 'differs:',
            (SELECT pg_catalog.array_to_string(array_agg(n.value ORDER BY n.key), CASE WHEN bool_or(n.value ~ ',') THEN '; ' ELSE ', ' END)
             FROM pg_catalog.jsonb_each_text(d.nodes) n)), m.why,
        m.remedy || coalesce((SELECT ' It is set by: ' || string_agg(f.value || ' on ' || f.node, ', ' ORDER BY f.node) || '.'
            FROM fact f WHERE d.kind = 'setting' AND f.kind = 'own' AND f.name = 'source of ' || d.name), '')
    FROM mgrepl.drift d JOIN must m ON m.kind = d.kind AND d.name = coalesce(m.name, d.name)
    UNION ALL
    SELECT current_setting('mgrepl.node_name'), 'the cluster lacks transactions that a node has kept: ' || s.value,
        'clients may have seen them commit, and that node may hold the only copy',
        'Read them on that node with mgrepl.dirty_reads = on. To accept their loss, run SELECT mgrepl.rebuild() there. To keep them, see "Missing transactions" in the manual.'
    FROM mgrepl.status s WHERE s.name = 'missing_transactions' AND s.value IS NOT NULL
    UNION ALL
    SELECT (SELECT string_agg(m.name, ', ' ORDER BY m.name) FROM mgrepl.members m), 'nodes that stop or are evicted lose their votes',
        'the last running node acknowledges commits alone, and they are lost with its disk',
        'When all nodes and arbitrators are members, run mgreplctl config set mgrepl.quorum voters.'
    FROM mgrepl.status s WHERE s.name = 'quorum' AND s.value = 'members' AND (SELECT count(*) FROM mgrepl.member_health) > 1
    UNION ALL
    SELECT (SELECT m.name FROM mgrepl.members m WHERE m.is_self), g.finding, g.why, g.remedy FROM mgrepl.group_member_advice() g
    UNION ALL
    SELECT (SELECT m.name FROM mgrepl.members m WHERE m.is_self), g.finding, g.why, g.remedy FROM mgrepl.group_budget_advice() g
    UNION ALL
    SELECT min(c.node) FILTER (WHERE c.state <> 'off'), 'it is the only node that archives WAL',
        'commits made while it is down or being rebuilt can be missing from the archive',
        'Set up archiving on a second node, into an archive of its own, and take a base backup there.'
    FROM mgrepl.backup_chains c
    HAVING count(*) > 1 AND count(c.state) = count(*) AND count(*) FILTER (WHERE c.state <> 'off') = 1
    UNION ALL
    -- Clients cannot verify the certificates that mgrepl or Debian have generated, so those alone are no finding.
    SELECT string_agg(o.node, ', ' ORDER BY o.node),
        'certificates have different issuers: ' || string_agg((o.f ->> 'certificate') || ' on ' || o.node, '; ' ORDER BY o.node),
        'a client that verifies one of them cannot fail over to the other nodes',
        'Give each node a certificate from one authority, with the host names that clients use, and reload.'
    FROM own o WHERE o.f ? 'certificate' HAVING bool_or(o.f ? 'certificate is chosen') AND count(DISTINCT o.f ->> 'certificate') > 1
    UNION ALL
    SELECT string_agg(m.name, ', ' ORDER BY m.name), 'two nodes and no arbitrator',
        'if one node is lost, the other cannot distinguish a crash from a network partition, and stops; after a clean stop, the other acknowledges commits alone',
        'Add a node or an arbitrator. mgrepl-arbitrator holds no data and needs few resources.'
    FROM mgrepl.members m HAVING count(*) = 2 AND NOT EXISTS (SELECT FROM mgrepl.member_health h WHERE h.absent_since IS NOT NULL);
COMMENT ON VIEW mgrepl.advice IS
'configuration problems on any member, with their consequences and remedies';
COMMENT ON COLUMN mgrepl.advice.node IS 'affected node or nodes';
COMMENT ON COLUMN mgrepl.advice.finding IS 'the problem';
COMMENT ON COLUMN mgrepl.advice.why IS 'why it matters';
COMMENT ON COLUMN mgrepl.advice.remedy IS 'recommended action';

GRANT EXECUTE ON FUNCTION mgrepl.fact_rows() TO pg_monitor, mgrepl_admin;
GRANT SELECT ON mgrepl.drift, mgrepl.settings, mgrepl.versions, mgrepl.advice TO pg_monitor, mgrepl_admin;
