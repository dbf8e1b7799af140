
-- A role that was allowed to read the view mgrepl.activity keeps that privilege.
DO $$
DECLARE
    item record;
    successor oid := 'mgrepl.activity_list()'::pg_catalog.regprocedure;
    initial aclitem[] := (SELECT proacl FROM pg_catalog.pg_proc WHERE oid = successor);
BEGIN
    FOR item IN
        SELECT a.grantee, a.is_grantable
        FROM pg_catalog.pg_proc AS p, pg_catalog.aclexplode(p.proacl) AS a
        WHERE p.oid = pg_catalog.to_regprocedure('mgrepl.activity_rows()')
          AND a.grantee <> p.proowner
    LOOP
        EXECUTE pg_catalog.format('GRANT EXECUTE ON FUNCTION mgrepl.activity_list() TO %s%s',
            CASE item.grantee WHEN 0 THEN 'PUBLIC'
                ELSE item.grantee::pg_catalog.regrole::pg_catalog.text END,
            CASE WHEN item.is_grantable THEN ' WITH GRANT OPTION' END);
    END LOOP;

    -- GRANT has recorded these as the extension's own privileges, which pg_dump would omit.
    UPDATE pg_catalog.pg_init_privs SET initprivs = initial
    WHERE classoid = 'pg_catalog.pg_proc'::pg_catalog.regclass AND objoid = successor
      AND initprivs::pg_catalog.text <> initial::pg_catalog.text;
END
$$;

-- These functions have successors with a further column, which CREATE OR REPLACE cannot add.
DROP FUNCTION IF EXISTS mgrepl.activity_rows(), mgrepl.conflict_rows(), mgrepl.conflict_count_rows(),
    mgrepl.lock_rows(), mgrepl.skipped_writeset_rows(), mgrepl.verify_finding_rows();
