
-- Each GRANT above has recorded the object's whole ACL as the extension's own, which pg_dump omits.
-- Remove the roles that an administrator has added.
DO $$
DECLARE
    item record;
    own oid[] := ARRAY[0, 'mgrepl_admin'::pg_catalog.regrole, 'pg_monitor'::pg_catalog.regrole];
BEGIN
    FOR item IN
        SELECT i.classoid, i.objoid, i.objsubid, acl, a.grantee
        FROM pg_catalog.pg_init_privs AS i
        JOIN pg_catalog.pg_depend AS d ON (d.classid, d.objid, d.deptype) = (i.classoid, i.objoid, 'e')
        JOIN pg_catalog.pg_extension AS e ON e.oid = d.refobjid,
        pg_catalog.unnest(i.initprivs) AS acl, pg_catalog.aclexplode(ARRAY[acl]) AS a
        WHERE e.extname = 'mgrepl' AND a.grantee <> a.grantor AND a.grantee <> ALL (own)
    LOOP
        UPDATE pg_catalog.pg_init_privs SET initprivs = pg_catalog.array_remove(initprivs, item.acl)
        WHERE (classoid, objoid, objsubid) = (item.classoid, item.objoid, item.objsubid);

        -- From PostgreSQL 17 on, such a record also keeps the role from being dropped.
        DELETE FROM pg_catalog.pg_shdepend
        WHERE (classid, objid, objsubid, refobjid, deptype) =
              (item.classoid, item.objoid, item.objsubid, item.grantee, 'i')
          AND dbid = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database());
    END LOOP;
END
$$;
