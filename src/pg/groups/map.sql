
-- Node groups: the shard map ---------------------------------------------------
--
-- PostgreSQL's catalogs are the map.  A group is a foreign server of the wrapper mgrepl_groups.  A
-- sharded table is partitioned by hash in every cluster.  Each shard has the table's name, in a
-- schema of its own: it is a partition in one group, and a foreign table in the query cluster.
-- Tables whose keys hash alike into the same number of shards are always colocated.
--
-- The groups enforce the constraints, which the query cluster only lists.
-- Defaults, sequences, privileges, policies and triggers exist only in the query cluster.

CREATE VIEW mgrepl.shards AS
SELECT p.partrelid::regclass AS table_name, bound[2]::integer AS shard,
    s.srvname::text AS group_name, c.oid::regclass AS shard_name, bound[1]::integer AS shard_count,
    a.attname::text AS shard_key, bound[1] || '/' || f.opfname AS colocation
FROM pg_foreign_data_wrapper w
JOIN pg_foreign_server s ON s.srvfdw = w.oid
JOIN pg_foreign_table t ON t.ftserver = s.oid
JOIN pg_class c ON c.oid = t.ftrelid
JOIN pg_inherits i ON i.inhrelid = c.oid
JOIN pg_partitioned_table p ON p.partrelid = i.inhparent
JOIN pg_attribute a ON (a.attrelid, a.attnum) = (p.partrelid, p.partattrs[0])
JOIN pg_opclass o ON o.oid = p.partclass[0]
JOIN pg_opfamily f ON f.oid = o.opcfamily,
    regexp_match(pg_get_expr(c.relpartbound, 0), '([0-9]+), remainder ([0-9]+)') bound
WHERE w.fdwname = 'mgrepl_groups';
COMMENT ON VIEW mgrepl.shards IS 'the shards of sharded tables, and the node groups that store them';
COMMENT ON COLUMN mgrepl.shards.table_name IS 'sharded table';
COMMENT ON COLUMN mgrepl.shards.shard IS 'number of the shard, from 0';
COMMENT ON COLUMN mgrepl.shards.group_name IS 'group that stores it';
COMMENT ON COLUMN mgrepl.shards.shard_name IS 'its foreign table, and its name in the group';
COMMENT ON COLUMN mgrepl.shards.shard_count IS 'number of the table''s shards';
COMMENT ON COLUMN mgrepl.shards.shard_key IS 'column that determines the shard';
COMMENT ON COLUMN mgrepl.shards.colocation IS 'equal for colocated tables';

CREATE VIEW mgrepl.groups AS
SELECT s.srvname::text AS name, o->>'host' AS host, o->>'port' AS port, o->>'dbname' AS dbname,
    (SELECT count(*) FROM pg_foreign_table t JOIN pg_inherits i ON i.inhrelid = t.ftrelid
     WHERE t.ftserver = s.oid) AS shards
FROM pg_foreign_data_wrapper w JOIN pg_foreign_server s ON s.srvfdw = w.oid,
    LATERAL (SELECT jsonb_object_agg(option_name, option_value)
             FROM pg_options_to_table(s.srvoptions)) options (o)
WHERE w.fdwname = 'mgrepl_groups';
COMMENT ON VIEW mgrepl.groups IS 'the node groups of this database';
COMMENT ON COLUMN mgrepl.groups.name IS 'name of the group';
COMMENT ON COLUMN mgrepl.groups.host IS 'hosts of its members';
COMMENT ON COLUMN mgrepl.groups.port IS 'their ports';
COMMENT ON COLUMN mgrepl.groups.dbname IS 'database in the group';
COMMENT ON COLUMN mgrepl.groups.shards IS 'number of its shards, of all tables';

CREATE VIEW mgrepl.reference_tables AS
SELECT t.tgrelid::regclass AS table_name FROM pg_trigger t JOIN pg_proc p ON p.oid = t.tgfoid
WHERE t.tgname = '00_mgrepl_reference' AND p.pronamespace = 'mgrepl'::regnamespace;
COMMENT ON VIEW mgrepl.reference_tables IS 'the tables that have a copy in each node group';
COMMENT ON COLUMN mgrepl.reference_tables.table_name IS 'reference table';
GRANT SELECT ON mgrepl.shards, mgrepl.groups, mgrepl.reference_tables TO PUBLIC;

CREATE FUNCTION mgrepl.schema_suffix(schema_name text) RETURNS text
LANGUAGE sql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
    SELECT CASE WHEN schema_name ^@ 'mgrepl_new_' THEN substr(schema_name, 12)
        WHEN octet_length(schema_name) < 48 THEN schema_name
        ELSE left(encode(sha256(convert_to(schema_name, 'UTF8')), 'hex'), 48) END
$$;
COMMENT ON FUNCTION mgrepl.schema_suffix IS 'internal: stands for a schema in the names of others';

CREATE FUNCTION mgrepl.shard_schema(schema_name text, shard integer) RETURNS text
LANGUAGE sql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
    SELECT format('mgrepl_s%s_%s', shard, mgrepl.schema_suffix(schema_name))
$$;
COMMENT ON FUNCTION mgrepl.shard_schema IS 'internal: the schema of a shard';

CREATE FUNCTION mgrepl.shard_of(key anyelement, shard_count integer) RETURNS integer
LANGUAGE C IMMUTABLE AS 'MODULE_PATHNAME', 'mgrepl_shard_of';
COMMENT ON FUNCTION mgrepl.shard_of IS 'internal: the number of the shard that stores a key';

CREATE FUNCTION mgrepl.lock_groups(during_move boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    -- An older snapshot would miss rows and shards that were committed before the locks were taken.
    IF current_setting('transaction_isolation') <> 'read committed'
        OR NOT current_setting('mgrepl.replicate')::boolean THEN
        RAISE 'cannot change node groups or their tables in this transaction'
            USING ERRCODE = '0A000', HINT = 'Use READ COMMITTED, with mgrepl.replicate on.';
    ELSIF NOT EXISTS (SELECT FROM pg_foreign_data_wrapper WHERE fdwname = 'mgrepl_groups') THEN
        -- Until then, any role can have created a schema mgrepl_groups.
        RAISE 'this database has no node groups'
            USING ERRCODE = '55000', HINT = 'Call mgrepl.add_group() first.';
    END IF;
    LOCK mgrepl_groups.map_lock IN EXCLUSIVE MODE;
    IF during_move IS NOT TRUE AND EXISTS (SELECT FROM mgrepl_groups.moves) THEN
        RAISE 'cannot change node groups or their tables while a shard is being moved'
            USING ERRCODE = '55006', HINT = 'Wait until the view mgrepl.moves is empty.';
    END IF;
    PERFORM mgrepl.groups_upgrade() WHERE during_move IS NOT TRUE;
END $$;
COMMENT ON FUNCTION mgrepl.lock_groups IS 'internal: excludes other changes of the shard map';

CREATE FUNCTION mgrepl.revoke_defaults(tbl regclass, schema_name regnamespace DEFAULT NULL)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    EXECUTE (SELECT concat(string_agg(DISTINCT format('REVOKE ALL ON %s FROM %s;', what,
            coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC')), ''))
        FROM (SELECT 'TABLE ' || tbl, relacl, relowner FROM pg_class WHERE oid = tbl UNION ALL
              SELECT 'SCHEMA ' || schema_name, nspacl, nspowner FROM pg_namespace
              WHERE oid = schema_name) o (what, acl, owner), aclexplode(acl)
        WHERE grantee <> owner);
END $$;
COMMENT ON FUNCTION mgrepl.revoke_defaults IS 'internal: undoes default privileges on new objects';

-- Returns the parts of a table's definition that groups need, as found in a group or else here.
-- head || tail creates a part, and ONLY fits between the two.  The steps are 1 for the table, 2 for
-- unique keys, 3 for other indexes and checks, and 4 for foreign keys.
CREATE FUNCTION mgrepl.table_parts(tbl regclass, group_name text DEFAULT NULL)
RETURNS TABLE (step integer, head text, tail text, removal text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3 AS $$
DECLARE
    query text := format('WITH t (t) AS (SELECT %L::regclass)', tbl) || $query$
    SELECT '1', 'CREATE TABLE ', format('%s (%s)%s', t, string_agg(concat_ws(' ',
            quote_ident(attname), format_type(atttypid, atttypmod),
            'COLLATE ' || nullif(attcollation, 0)::regcollation,
            'CONSTRAINT ' || quote_ident(conname), CASE WHEN attnotnull THEN 'NOT NULL' END,
            'GENERATED ALWAYS AS (' || pg_get_expr(adbin, t) ||
                CASE attgenerated WHEN 's' THEN ') STORED' WHEN 'v' THEN ') VIRTUAL' END),
            ', ' ORDER BY attnum), ' PARTITION BY ' || pg_get_partkeydef(t)), ''
    FROM t JOIN pg_attribute ON attrelid = t AND attnum > 0 AND NOT attisdropped
    LEFT JOIN pg_attrdef ON (adrelid, adnum) = (t, attnum)
    LEFT JOIN pg_constraint ON (conrelid, contype, conkey[1]) = (t, 'n', attnum) GROUP BY t
    UNION ALL
    SELECT CASE contype WHEN 'f' THEN '4' WHEN 'c' THEN '3' ELSE '2' END, 'ALTER TABLE ',
        format('%s ADD CONSTRAINT %I %s%s%s', t, conname, pg_get_constraintdef(oid),
            format('; COMMENT ON CONSTRAINT %I ON %s IS ', conname, t) ||
                quote_literal(obj_description(oid, 'pg_constraint')),
            CASE WHEN contype <> 'f' THEN format('; COMMENT ON INDEX %s IS ', conindid::regclass) ||
                quote_literal(obj_description(conindid, 'pg_class')) END),
        format('ALTER TABLE %s DROP CONSTRAINT %I', t, conname)
    FROM t JOIN pg_constraint ON conrelid = t AND conparentid = 0 AND contype NOT IN ('n', 't')
    UNION ALL
    SELECT CASE WHEN indisunique THEN '2' ELSE '3' END, head,
        concat(regexp_replace(substr(pg_get_indexdef(oid), length(head) + 1), '^ONLY ', ''),
            format('; COMMENT ON INDEX %s IS ', oid::regclass) ||
                quote_literal(obj_description(oid, 'pg_class'))),
        'DROP INDEX ' || oid::regclass
    FROM t JOIN pg_index ON indrelid = t JOIN pg_class ON oid = indexrelid,
        format('CREATE %sINDEX %I ON ', CASE WHEN indisunique THEN 'UNIQUE ' END, relname) head
    WHERE oid NOT IN (SELECT conindid FROM pg_constraint WHERE conrelid = t AND contype <> 'f')
    ORDER BY 1, 2, 3 $query$;
BEGIN
    IF group_name IS NULL THEN
        RETURN QUERY EXECUTE format('SELECT a::integer, b, c, d FROM (%s) q (a, b, c, d)', query);
    ELSE
        RETURN QUERY SELECT r[1]::integer, r[2], r[3], r[4]
            FROM mgrepl.group_query(group_name, query, false) r;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.table_parts IS 'internal: the statements that define a table in a group';

CREATE FUNCTION mgrepl.in_groups(statement text) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.group_query(name, statement, true) FROM mgrepl.groups ORDER BY name;
END $$;
COMMENT ON FUNCTION mgrepl.in_groups IS 'internal: runs a statement in each node group';

-- Groups compare enum values by their own order of the labels.
CREATE FUNCTION mgrepl.check_group_enums(tbl regclass) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    e record;
BEGIN
    FOR e IN SELECT name, enumtypid::regtype AS type,
            array_agg(enumlabel::text ORDER BY enumsortorder) AS labels
        FROM mgrepl.groups, pg_enum WHERE enumtypid IN (
            SELECT unnest(ARRAY[t.oid, typbasetype, typelem])
            FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = tbl)
        GROUP BY 1, 2 ORDER BY 1, 2
    LOOP
        IF e.labels <> ARRAY(SELECT r[1] FROM mgrepl.group_query(e.name, format(
            'SELECT enumlabel FROM pg_enum WHERE enumtypid = %L::regtype '
            'AND enumlabel = ANY (%L) ORDER BY enumsortorder', e.type, e.labels), false) r) THEN
            RAISE 'type % has other labels in node group "%"', e.type, e.name
                USING ERRCODE = '55000', HINT = 'Create it with the same labels in the same order.';
        END IF;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.check_group_enums IS 'internal: compares a table''s enums with the groups';

CREATE FUNCTION mgrepl.schema_sql(quoted_name text) RETURNS text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT 'DO ' || quote_literal(format(
        'BEGIN IF to_regnamespace(%L) IS NULL THEN CREATE SCHEMA %1$s; END IF; END', quoted_name))
$$;
COMMENT ON FUNCTION mgrepl.schema_sql IS 'internal: a statement that creates a missing schema';

CREATE FUNCTION mgrepl.create_group_schema(tbl regclass, group_name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.group_query(group_name,
        mgrepl.schema_sql((pg_identify_object('pg_class'::regclass, tbl, 0)).schema), true);
END $$;
COMMENT ON FUNCTION mgrepl.create_group_schema IS 'internal: creates a table''s schema in a group';

CREATE FUNCTION mgrepl.shard_sql(s mgrepl.shards, parent regclass) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT format('%s; CREATE TABLE %s PARTITION OF %s FOR VALUES WITH (MODULUS %s, REMAINDER %s)',
        mgrepl.schema_sql((pg_identify_object('pg_class'::regclass, s.shard_name, 0)).schema),
        s.shard_name, parent, s.shard_count, s.shard)
$$;
COMMENT ON FUNCTION mgrepl.shard_sql IS 'internal: the SQL that creates an empty shard in a group';

-- Creates or replaces a foreign table.  shard_count is needed while the table lacks some shards.
CREATE FUNCTION mgrepl.place_shard(tbl regclass, shard integer, group_name text,
    shard_count integer DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off
SET standard_conforming_strings = on AS $$
DECLARE
    schema_name text; name text; owner regrole;
BEGIN
    SELECT quote_ident(s), format('%I.%I', s, relname), relowner INTO schema_name, name, owner
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
        mgrepl.shard_schema(nspname, shard) s WHERE c.oid = tbl;
    IF shard_count IS NULL THEN
        SELECT s.shard_name, s.shard_count INTO STRICT name, shard_count
        FROM mgrepl.shards s WHERE (s.table_name, s.shard) = ($1, $2);
        EXECUTE 'DROP FOREIGN TABLE ' || name;
    ELSIF to_regnamespace(schema_name) IS NULL THEN
        EXECUTE 'CREATE SCHEMA ' || schema_name;
    ELSIF NOT (SELECT rolsuper FROM pg_namespace n JOIN pg_roles r ON r.oid = nspowner
               WHERE n.oid = schema_name::regnamespace) THEN
        RAISE 'schema % is not owned by a superuser', schema_name
            USING ERRCODE = '42501', HINT = 'Rename the schema.';
    END IF;
    EXECUTE format('CREATE FOREIGN TABLE %s PARTITION OF %s FOR VALUES WITH (MODULUS %s, '
        'REMAINDER %s) SERVER %I; ALTER TABLE %1$s OWNER TO %6$s',
        name, tbl, shard_count, shard, group_name, owner);
    PERFORM mgrepl.revoke_defaults(name::regclass, to_regnamespace(schema_name));
END $$;
COMMENT ON FUNCTION mgrepl.place_shard IS 'internal: records which group stores a shard';

CREATE FUNCTION mgrepl.analyze_later(tbl regclass) RETURNS boolean
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_analyze_later';
COMMENT ON FUNCTION mgrepl.analyze_later IS 'internal: queues a table for ANALYZE on this node';

-- A periodic job of each query node, because autovacuum ignores foreign tables.
CREATE FUNCTION mgrepl.analyze_shards(group_name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mgrepl.analyze_later(c.oid) FROM mgrepl.group_query_apart($1,
        'SELECT oid::regclass, reltuples FROM pg_class WHERE relispartition AND reltuples > 1000') r
    JOIN mgrepl.shards s ON (s.shard_name::text, s.group_name) = (r[1], $1)
    JOIN pg_class c ON c.oid = s.shard_name WHERE c.reltuples / r[2]::real NOT BETWEEN 0.5 AND 2;
END $$;
COMMENT ON FUNCTION mgrepl.analyze_shards IS 'internal: analyzes shards whose size has changed much';

REVOKE ALL ON FUNCTION mgrepl.analyze_later, mgrepl.analyze_shards, mgrepl.check_group_enums,
    mgrepl.lock_groups, mgrepl.revoke_defaults, mgrepl.table_parts,
    mgrepl.in_groups, mgrepl.create_group_schema, mgrepl.place_shard FROM PUBLIC;

-- Node groups: adding, changing and dropping a group ---------------------------

-- These objects are not part of the extension, so that they are replicated and dumped.
CREATE FUNCTION mgrepl.groups_setup() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    CREATE FOREIGN DATA WRAPPER mgrepl_groups HANDLER mgrepl.group_handler OPTIONS (layout '2');
    CREATE SCHEMA mgrepl_groups;
    CREATE TABLE mgrepl_groups.map_lock ();
    CREATE TABLE mgrepl_groups.moves (
        id text PRIMARY KEY, table_name text, colocation text, shard integer, source text,
        target text, discard text, log text, tables text[], referenced text[], cyclic boolean,
        phase text DEFAULT 'prepare', rows_copied bigint, backlog bigint, retries integer DEFAULT 0,
        started timestamptz DEFAULT now(), updated timestamptz DEFAULT now());
    PERFORM mgrepl.revoke_defaults(oid, relnamespace) FROM pg_class
    WHERE relnamespace = to_regnamespace('mgrepl_groups');

    -- pg_dump reads all tables, whoever runs it.
    GRANT USAGE ON SCHEMA mgrepl_groups TO PUBLIC;
    GRANT SELECT ON ALL TABLES IN SCHEMA mgrepl_groups TO PUBLIC;

    -- That function refuses a schema that another role has created.
    IF NOT EXISTS (SELECT FROM pg_namespace n JOIN pg_roles r ON r.oid = nspowner
                   WHERE nspname = 'mgrepl_tokens' AND rolsuper) THEN
        PERFORM mgrepl.enable_commit_tokens();
    END IF;
    CREATE TRIGGER refuse BEFORE INSERT OR UPDATE OR DELETE ON mgrepl_groups.moves
        EXECUTE FUNCTION mgrepl_tokens.refuse();
    ALTER TABLE mgrepl_groups.moves ENABLE ALWAYS TRIGGER refuse;
    PERFORM mgrepl.checkpoints_setup();
END $$;
COMMENT ON FUNCTION mgrepl.groups_setup IS 'internal: prepares a database for its first node group';

CREATE FUNCTION mgrepl.conninfo_options(conninfo text) RETURNS text[]
LANGUAGE C STRICT AS 'MODULE_PATHNAME', 'mgrepl_conninfo_options';
COMMENT ON FUNCTION mgrepl.conninfo_options IS 'internal: the keywords and values of a conninfo';

CREATE FUNCTION mgrepl.alter_group(name text, conninfo text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    given jsonb := jsonb_object(mgrepl.conninfo_options(coalesce(conninfo, '')));
    login text[] := '{user,password,sslpassword,scram_client_key,scram_server_key,oauth_client_secret}';
    probe text := $probe$SELECT concat_ws(' ', getdatabaseencoding(), datcollate, datctype,
            to_jsonb(d)->>'daticulocale', to_jsonb(d)->>'datlocale'),
        current_setting('is_superuser'), has_database_privilege(oid, 'CREATE')::text,
        to_regnamespace('mgrepl') FROM pg_database d WHERE datname = current_database()$probe$;
    locale text; there text[]; problem text;
BEGIN
    PERFORM mgrepl.lock_groups(during_move => true);
    IF NOT EXISTS (SELECT FROM mgrepl.groups g WHERE g.name = $1) THEN
        RAISE 'node group "%" does not exist', name USING ERRCODE = '42704';
    ELSIF NOT (given ?& '{host,dbname,user}' AND given ?| '{password,passfile,sslcert}') THEN
        RAISE 'connection string of node group "%" is incomplete', name USING ERRCODE = '22023',
            HINT = 'Specify host, dbname, user, and one of password, passfile and sslcert.';
    END IF;
    given := given || '{"async_capable": "on", "batch_size": 500, "fetch_size": 1000}';
    EXECUTE format('ALTER SERVER %I OPTIONS (%s %s)', name,
        (SELECT string_agg(format('DROP %I,', option_name), '')
         FROM pg_foreign_server, pg_options_to_table(srvoptions) WHERE srvname = name),
        (SELECT string_agg(format('%I %L', key, value), ',') FROM jsonb_each_text(given - login)));

    -- The comment makes pg/util/log_redact.c mask the password on all nodes.
    EXECUTE format('ALTER USER MAPPING /* mgrepl.alter_group */ FOR PUBLIC SERVER %I OPTIONS (%s %s)',
        name, (SELECT string_agg(format('DROP %I,', option_name), '')
               FROM pg_user_mappings, pg_options_to_table(umoptions)
               WHERE srvname = name AND umuser = 0 AND option_name = ANY (login)),
        (SELECT string_agg(format('%I %L', key, value), ',') FROM jsonb_each_text(given)
         WHERE key = ANY (login)));

    EXECUTE probe INTO locale;
    there := mgrepl.group_query_apart(name, probe);
    problem := CASE
        WHEN there[1] <> locale THEN
            format('Its encoding and locale are "%s" instead of "%s".', there[1], locale)
        WHEN there[2]::boolean THEN 'The role is a superuser.'
        WHEN NOT there[3]::boolean THEN 'The role lacks the CREATE privilege on the database.'
        WHEN there[4] IS NULL THEN 'The extension mgrepl is not installed there.'
        ELSE (SELECT format('It lacks shard %s.', r[1]) FROM mgrepl.group_query_apart(name, format(
            'SELECT s FROM unnest(%L::text[]) s WHERE to_regclass(s) IS NULL LIMIT 1',
            ARRAY(SELECT shard_name FROM mgrepl.shards WHERE group_name = name))) r) END;
    IF problem IS NOT NULL THEN
        RAISE 'cannot use this database as node group "%"', name
            USING ERRCODE = '55000', DETAIL = problem;
    END IF;
END $$;
COMMENT ON FUNCTION mgrepl.alter_group IS 'replaces the connection string of a node group';

CREATE FUNCTION mgrepl.add_group(name text, conninfo text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    model text; tbl regclass; part record;
BEGIN
    IF (name COLLATE "C" ~ '^[A-Za-z0-9_-]{1,63}$') IS NOT TRUE THEN
        RAISE 'invalid node group name "%"', name USING ERRCODE = '42602',
            HINT = 'Use up to 63 letters, digits, underscores and hyphens.';
    ELSIF NOT EXISTS (SELECT FROM pg_foreign_data_wrapper WHERE fdwname = 'mgrepl_groups') THEN
        PERFORM mgrepl.groups_setup();
    END IF;
    PERFORM mgrepl.lock_groups();
    model := min(g.name) FROM mgrepl.groups g;

    -- No row or definition may change until other sessions know the new group.
    FOR tbl IN SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables LOOP
        EXECUTE format('LOCK ONLY %s IN SHARE ROW EXCLUSIVE MODE', tbl);
    END LOOP;
    EXECUTE format('CREATE SERVER %I FOREIGN DATA WRAPPER mgrepl_groups; CREATE USER MAPPING '
        'FOR PUBLIC SERVER %1$I OPTIONS (password_required ''false'')', name);
    PERFORM mgrepl.attach_group(name, coalesce(conninfo, ''));
    IF (SELECT count(DISTINCT split_part(gtid, ':', 1)) < count(*)
        FROM (SELECT mgrepl.gtid() UNION ALL SELECT r[1] FROM mgrepl.groups g,
              mgrepl.group_query_apart(g.name, 'SELECT mgrepl.gtid()') r) clusters (gtid)) THEN
        RAISE 'cannot use this database as node group "%"', name USING ERRCODE = '55000',
            DETAIL = 'Each group must be a replicated database in a cluster of its own.';
    END IF;
    FOR part IN
        SELECT * FROM (SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables) t,
            mgrepl.table_parts(table_name, model) ORDER BY step
    LOOP
        PERFORM mgrepl.group_ddl_send_objects_of(part.table_name) WHERE part.step = 1;
        PERFORM mgrepl.create_group_schema(part.table_name, name) WHERE part.step = 1;
        PERFORM mgrepl.group_query(name, part.head || part.tail, true);
        IF part.step = 1 AND part.table_name IN (TABLE mgrepl.reference_tables) THEN
            PERFORM mgrepl.convert_send_rows(part.table_name, NULL, ARRAY[name],
                ARRAY[part.table_name::text]);
        END IF;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.add_group IS 'adds another cluster as a node group, which can store shards';

CREATE FUNCTION mgrepl.drop_group(name text, force boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET mgrepl.forward_ddl = off AS $$
DECLARE
    tables text;
BEGIN
    PERFORM mgrepl.lock_groups(during_move => force);
    tables := string_agg(table_name::text, ', ')
        FROM (SELECT table_name FROM mgrepl.shards UNION TABLE mgrepl.reference_tables) t;
    IF NOT EXISTS (SELECT FROM mgrepl.groups g WHERE g.name = $1) THEN
        RAISE 'node group "%" does not exist', name USING ERRCODE = '42704';
    ELSIF name IN (SELECT group_name FROM mgrepl.shards)
        OR tables IS NOT NULL AND (SELECT count(*) FROM mgrepl.groups) = 1 THEN
        RAISE 'cannot drop node group "%" because tables need it', name USING ERRCODE = '2BP01',
            HINT = 'Use mgrepl.move_shard() or mgrepl.unshard_table() first.';
    ELSIF tables IS NOT NULL THEN
        EXECUTE format('LOCK %s IN SHARE ROW EXCLUSIVE MODE', tables);
        PERFORM mgrepl.group_query(name, 'DROP TABLE ' || tables, true) WHERE force IS NOT TRUE;
    END IF;
    EXECUTE format('DROP USER MAPPING FOR PUBLIC SERVER %I; DROP SERVER %1$I', name);
END $$;
COMMENT ON FUNCTION mgrepl.drop_group IS 'removes a node group that stores no shards';

REVOKE ALL ON FUNCTION mgrepl.groups_setup, mgrepl.conninfo_options, mgrepl.alter_group,
    mgrepl.add_group, mgrepl.drop_group FROM PUBLIC;
