
DROP FUNCTION IF EXISTS mgrepl.create_shard, mgrepl.lock_plain_table, mgrepl.recreate_table,
    mgrepl.group_ddl_drop_keys, mgrepl.group_ddl_drop_foreign_keys, mgrepl.group_ddl_peers,
    mgrepl.group_ddl_show_foreign_key;
