
-- Node groups: connections; see src/pg/groups/query.h -------------------------

CREATE FUNCTION mgrepl.group_handler() RETURNS fdw_handler
LANGUAGE C STRICT
AS 'MODULE_PATHNAME', 'mgrepl_group_handler';
COMMENT ON FUNCTION mgrepl.group_handler() IS
'internal: the handler of the foreign-data wrapper mgrepl_groups';

CREATE FUNCTION mgrepl.group_query(group_name text, sql text, writes boolean) RETURNS SETOF text[]
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 10
AS 'MODULE_PATHNAME', 'mgrepl_group_query_sql';
REVOKE ALL ON FUNCTION mgrepl.group_query(text, text, boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_query(text, text, boolean) IS
'internal: runs SQL in a node group, as part of the current transaction';

CREATE FUNCTION mgrepl.group_send(group_name text, sql text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_group_send';
REVOKE ALL ON FUNCTION mgrepl.group_send(text, text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_send(text, text) IS
'internal: starts a change in a node group, as part of the current transaction';

CREATE FUNCTION mgrepl.group_query_apart(group_name text, sql text,
                                         all_members boolean DEFAULT false) RETURNS SETOF text[]
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 10
AS 'MODULE_PATHNAME', 'mgrepl_group_query_apart_sql';
REVOKE ALL ON FUNCTION mgrepl.group_query_apart(text, text, boolean) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_query_apart(text, text, boolean) IS
'internal: runs SQL in a node group, outside the current transaction';

CREATE FUNCTION mgrepl.group_command(group_name text, sql text) RETURNS void
LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_group_command';
REVOKE ALL ON FUNCTION mgrepl.group_command(text, text) FROM PUBLIC;
COMMENT ON FUNCTION mgrepl.group_command(text, text) IS
'internal: runs a long command in a node group, outside the current transaction';
