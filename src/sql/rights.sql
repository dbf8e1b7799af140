
-- Default privileges ----------------------------------------------------------

-- ALTER DEFAULT PRIVILEGES is meant for an application's objects.  It must not give a role the
-- functions that are taken from PUBLIC above, nor a place beside them for functions of the same name.
DO $$
DECLARE
    statement text;
BEGIN
    FOR statement IN
        SELECT DISTINCT pg_catalog.format('REVOKE %s FROM %s', o.what, CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE a.grantee::pg_catalog.regrole::text END)
        FROM (SELECT 'n', n.nspowner, 'CREATE ON SCHEMA mgrepl' FROM pg_catalog.pg_namespace n WHERE n.nspname = 'mgrepl'
              UNION ALL
              SELECT 'f', p.proowner, pg_catalog.format('ALL ON ROUTINE %s', p.oid::pg_catalog.regprocedure)
              FROM pg_catalog.pg_proc p WHERE p.pronamespace = 'mgrepl'::pg_catalog.regnamespace AND (p.proname ~ '^(group_ddl|convert|invitation)_' OR p.proname IN (
                  'add_group', 'alter_group', 'analyze_later', 'analyze_shards', 'check_group_enums', 'check_recreation', 'conninfo_options',
                  'copy_to_groups', 'create_group_schema', 'create_shards', 'current_groups', 'drop_group',
                  'group_probe', 'group_report', 'group_report_refresh', 'group_sizes', 'groups_setup',
                  'in_groups', 'lock_groups', 'move_apply', 'move_backlog', 'move_begin', 'move_catch_up',
                  'move_choose', 'move_copy', 'move_discard', 'move_lock', 'move_shard', 'move_sql', 'move_start_log',
                  'move_step', 'place_shard', 'rebalance', 'reference_table', 'refuse_conversion',
                  'check_plain_table', 'group_command', 'groups_upgrade', 'move_advance', 'move_lock_tables', 'move_order',
                  'move_query', 'move_rows_sql', 'move_scope', 'query_as',
                  'move_back_off', 'move_begin_pause', 'move_copy_bytes', 'move_copy_delete', 'move_copy_open', 'move_copy_send', 'move_failed',
                  'move_forget', 'move_note_wait', 'move_progress_setup', 'move_run_steps', 'move_stop_vacuum',
                  'group_note_successor', 'group_send',
                  'revoke_defaults', 'shard_table', 'table_extras', 'table_parts', 'unshard_table',
                  'group_query', 'group_query_apart', 'group_prepared', 'group_resolve', 'groups_resolve', 'groups_end_orphans', 'in_doubt_list', 'token_prune',
                  'checkpoint_list', 'checkpoint_next', 'checkpoint_record', 'checkpoints_setup', 'checkpoints_upgrade',
                  'group_attachments', 'group_loss', 'group_record_attachment', 'group_restore_mismatch',
                  'group_budget_advice', 'group_member_advice', 'group_member_report', 'group_learned_members', 'groups_record_members',
                  'attach_group', 'break_group_deadlocks', 'group_waits', 'lock_blockers', 'lock_list', 'verify', 'verify_finding_list', 'verify_total_rows',
                  'activity_list', 'admission_cluster', 'admission_list', 'adopt_position', 'bootstrap', 'capture_row', 'desync', 'expel',
                  'enable_commit_tokens', 'forget_local_changes', 'check_configuration', 'check_donors', 'forget_member',
                  'clear_damage', 'remove_vote', 'restart_server', 'self_test',
                  'check_donor', 'check_members', 'check_start', 'hba_overlaps', 'plan_steps',
                  'fact_rows', 'facts', 'gcache_freeze', 'gcache_unfreeze', 'install_capture', 'invite', 'join', 'known_keys', 'leave',
                  'request_turn', 'take_turn_to_expel',
                  'await_fact', 'next_key', 'password_create', 'rotate_key_step', 'rotate_password', 'secret_facts',
                  'is_symlink', 'make_database', 'mark', 'rebuild', 'run_as_owner', 'stat_reset',
                  'foreign_paths', 'readmit', 'resume', 'store_key',
                  'accept_log_loss', 'close_idle_session',
                  'group_condition_report', 'group_conditions_read', 'group_conditions_refresh',
                  'replay_skipped_part', 'skipped_writeset_list', 'skipped_writeset_sql'))
        ) AS o (kind, owner, what)
        JOIN pg_catalog.pg_default_acl d ON d.defaclobjtype::text = o.kind AND d.defaclrole = o.owner AND d.defaclnamespace = 0,
        pg_catalog.aclexplode(d.defaclacl) a
        WHERE a.grantee NOT IN (o.owner, 'mgrepl_admin'::pg_catalog.regrole, 'pg_monitor'::pg_catalog.regrole)
    LOOP
        EXECUTE statement;
    END LOOP;
END
$$;
