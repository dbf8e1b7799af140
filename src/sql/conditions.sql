
-- Conditions ------------------------------------------------------------------

CREATE FUNCTION mgrepl.condition_rows(OUT node text, OUT is_self boolean, OUT condition text,
    OUT database text, OUT forbids text[], OUT is_fault boolean, OUT finding text, OUT detail text,
    OUT why text, OUT remedy text, OUT command text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_condition_rows';
COMMENT ON FUNCTION mgrepl.condition_rows() IS 'internal: the rows of mgrepl.conditions';

CREATE VIEW mgrepl.conditions AS
    SELECT c.node, c.is_self, c.condition, c.database, c.forbids, c.is_fault, c.finding, c.detail,
        c.why, c.remedy, c.command
    FROM mgrepl.condition_rows() AS c;
COMMENT ON VIEW mgrepl.conditions IS
'why nodes withhold a service or warn, as this node knows it; empty if all is well';
COMMENT ON COLUMN mgrepl.conditions.node IS 'name of the node, or null for the whole cluster';
COMMENT ON COLUMN mgrepl.conditions.is_self IS 'whether it is this node';
COMMENT ON COLUMN mgrepl.conditions.condition IS 'stable code of the condition';
COMMENT ON COLUMN mgrepl.conditions.database IS 'the affected database, or null for all';
COMMENT ON COLUMN mgrepl.conditions.forbids IS 'the services that it forbids; empty for a warning';
COMMENT ON COLUMN mgrepl.conditions.is_fault IS 'false if the configuration asks for it';
COMMENT ON COLUMN mgrepl.conditions.finding IS 'the condition in words';
COMMENT ON COLUMN mgrepl.conditions.detail IS 'the evidence for it';
COMMENT ON COLUMN mgrepl.conditions.why IS 'why it matters';
COMMENT ON COLUMN mgrepl.conditions.remedy IS 'recommended action';
COMMENT ON COLUMN mgrepl.conditions.command IS
'SQL statement or mgreplctl command for that node; mgreplctl doctor checks whether it can run now';
GRANT SELECT ON mgrepl.conditions TO PUBLIC;

CREATE FUNCTION mgrepl.condition_type_rows(OUT condition text, OUT scope text, OUT forbids text[],
    OUT yields boolean, OUT finding text, OUT clears text, OUT remedy text)
RETURNS SETOF record
LANGUAGE C STABLE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_condition_type_rows';
COMMENT ON FUNCTION mgrepl.condition_type_rows() IS
'internal: all conditions that a node can have, as the manual lists them';

CREATE FUNCTION mgrepl.plan_steps(OUT node text, OUT finding text, OUT stage text,
    OUT command text, OUT loss text, OUT error text, OUT hint text)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_plan_steps';
REVOKE ALL ON FUNCTION mgrepl.plan_steps() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION mgrepl.plan_steps() TO pg_monitor, mgrepl_admin;
COMMENT ON FUNCTION mgrepl.plan_steps() IS
'internal, for mgreplctl doctor: the commands of the conditions; error is null if one can run now';

-- Backup chains ---------------------------------------------------------------

CREATE FUNCTION mgrepl.backup_chain_rows(OUT node text, OUT is_self boolean, OUT state text,
    OUT last_backup timestamptz, OUT last_archived timestamptz)
RETURNS SETOF record
LANGUAGE C VOLATILE PARALLEL UNSAFE
AS 'MODULE_PATHNAME', 'mgrepl_backup_chain_rows';
COMMENT ON FUNCTION mgrepl.backup_chain_rows() IS 'internal: the rows of mgrepl.backup_chains';

CREATE VIEW mgrepl.backup_chains AS
    SELECT c.node, c.is_self, c.state, c.last_backup, c.last_archived
    FROM mgrepl.backup_chain_rows() AS c;
COMMENT ON VIEW mgrepl.backup_chains IS
'for each data node, whether its last base backup and its WAL archive reach the present';
COMMENT ON COLUMN mgrepl.backup_chains.node IS 'name of the node';
COMMENT ON COLUMN mgrepl.backup_chains.is_self IS 'whether it is this node';
COMMENT ON COLUMN mgrepl.backup_chains.state IS
'continuous, stalled, broken, no_backup or off; null if the node is absent or has not reported it';
COMMENT ON COLUMN mgrepl.backup_chains.last_backup IS 'when its last base backup ended';
COMMENT ON COLUMN mgrepl.backup_chains.last_archived IS 'when it last archived a WAL file';
GRANT SELECT ON mgrepl.backup_chains TO PUBLIC;
