
DROP FUNCTION IF EXISTS mgrepl.check_source(regclass, boolean),
    mgrepl.group_ddl_check_trust(oid, oid), mgrepl.move_list();
