
-- Databases --------------------------------------------------------------------

CREATE FUNCTION mgrepl.database_rows(OUT name text, OUT replicated boolean, OUT main boolean,
    OUT has_local_data boolean)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_database_rows';
COMMENT ON FUNCTION mgrepl.database_rows() IS
'internal: the rows of mgrepl.databases';

CREATE FUNCTION mgrepl.database_is_listed(name text) RETURNS boolean
LANGUAGE C STABLE STRICT PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_database_is_named_by_setting';
COMMENT ON FUNCTION mgrepl.database_is_listed(text) IS
'internal: whether the setting mgrepl.databases matches a name';

CREATE VIEW mgrepl.databases AS
    SELECT d.name, d.replicated, d.main FROM mgrepl.database_rows() AS d ORDER BY d.name;
COMMENT ON VIEW mgrepl.databases IS
'databases of this server, and whether their contents are replicated';
COMMENT ON COLUMN mgrepl.databases.name IS 'name of the database';
COMMENT ON COLUMN mgrepl.databases.replicated IS 'false if each node has its own contents';
COMMENT ON COLUMN mgrepl.databases.main IS 'true for the database that mgrepl.database names';
GRANT SELECT ON mgrepl.databases TO PUBLIC;
