/*
 * pg/mgrepl.c - the entry point of the library.
 *
 * pg/hooks/hooks.c assigns all hooks.  The other "install" functions register callbacks, replace
 * built-in functions or adjust parameters.  See docs/internals/server-integration.md.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "bgworkers/databases.h"
#include "bgworkers/workers.h"
#include "host/os/syscalls.h"
#include "pg/access/certificate.h"
#include "pg/access/first_node.h"
#include "pg/capture/hide.h"
#include "pg/capture/install.h"
#include "pg/capture/new_uuids.h"
#include "pg/capture/written.h"
#include "pg/catalog/unlogged.h"
#include "pg/commit/commit.h"
#include "pg/commit/prepared.h"
#include "pg/condition/memory.h"
#include "pg/config/files.h"
#include "pg/config/follow.h"
#include "pg/config/hba.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/lock_status.h"
#include "pg/ddl/constants.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/followers/slot_functions.h"
#include "pg/followers/subscriber.h"
#include "pg/groups/groups.h"
#include "pg/groups/reads/statement.h"
#include "pg/groups/schema/keys_once.h"
#include "pg/groups/schema/pause.h"
#include "pg/hooks/heap.h"
#include "pg/hooks/hooks.h"
#include "pg/hooks/snapshot_ids.h"
#include "pg/isolation/isolation.h"
#include "pg/isolation/marker.h"
#include "pg/lock/advisory_locks.h"
#include "pg/lock/serializable.h"
#include "pg/node/drain.h"
#include "pg/node/position.h"
#include "pg/node/self_test.h"
#include "pg/node/unguarded.h"
#include "pg/node/xact_status.h"
#include "pg/nontable/large_object.h"
#include "pg/nontable/logical_message.h"
#include "pg/nontable/notify.h"
#include "pg/nontable/sequence.h"
#include "pg/patch/cancel_packet.h"
#include "pg/patch/guc_records.h"
#include "pg/patch/internals.h"
#include "pg/patch/new_type.h"
#include "pg/patch/patches.h"
#include "pg/self_test/probe.h"
#include "pg/shortcut/choose.h"
#include "pg/sst/identity.h"
#include "pg/sst/swap.h"
#include "pg/sst/timeline.h"
#include "pg/storage/served_database.h"
#include "pg/storage/tablespaces.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/acting.h"
#include "pg/util/defaults.h"
#include "pg/util/guc.h"
#include "pg/util/names.h"
#include "pg/writeset/custom_settings.h"

PG_MODULE_MAGIC;

extern PGDLLEXPORT void _PG_init(void);

/* It fails where event triggers fire outside of what it has heard, and we fire them around a statement (pg/ddl/call.c). */
static void
warn_behind_pgaudit(void)
{
	int			flags = GetConfigOptionFlags("pgaudit.log", true);

	if (flags != 0 && (flags & GUC_CUSTOM_PLACEHOLDER) == 0)
		ereport(WARNING,
				(errmsg("mgrepl is loaded after pgaudit"),
				 errdetail("In this order, pgaudit rejects DDL statements in databases where its extension is installed, and does not log them in others."),
				 errhint("List mgrepl before pgaudit in shared_preload_libraries.")));
}

/* cli/checksums.c holds this lock while pg_checksums runs, which would undo a server's writes. */
static void
refuse_start_during_checksums(void)
{
	int			fd = mg_syscalls_are_allowed(MG_SYSCALLS_FLOCK) ? open("global", O_RDONLY) : -1;

	if (fd < 0)
		return;
	if (flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK)
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot start the server while data checksums are being enabled"),
				 errhint("mgreplctl starts the server when it has finished or is interrupted.")));
	close(fd);
}

void
_PG_init(void)
{
	mgrepl_internals_check_release();
	mgrepl_memory_install();
	mgrepl_config_save_command_line();

	/* A session has loaded the library, at its start or for a function of the extension. */
	if (!process_shared_preload_libraries_in_progress)
	{
		mgrepl_hooks_install_not_preloaded();
		return;
	}

	mg_syscalls_probe();		/* once, for all processes */
	refuse_start_during_checksums();
	mgrepl_patches_init();

	/* Single-user mode replicates nothing, and must remain available for repairs. */
	if (IsPostmasterEnvironment)
		mgrepl_internals_check();
	warn_behind_pgaudit();
	mgrepl_hooks_install_log();
	mgrepl_drain_define();
	mgrepl_hba_define();
	mgrepl_first_node_define();
	mgrepl_budget_define();
	mgrepl_map_define();
	mgrepl_barrier_install();
	mgrepl_group_reads_install();
	mgrepl_checkpoint_define();
	mgrepl_pause_define();
	mgrepl_keys_once_define();
	mgrepl_served_define();
	mgrepl_unlogged_define();
	mgrepl_defaults_define();
	mgrepl_isolation_define();
	mgrepl_guc_define(mgrepl_guc_override);
	mgrepl_isolation_install();
	mgrepl_config_inherit_at_start();
	mgrepl_names_share();
	mgrepl_position_make_room();

	/* pg_upgrade has read pg_control before it starts the server: nothing may be applied now. */
	if (IsBinaryUpgrade)
	{
		mgrepl_hooks_install_for_upgrade();
		return;
	}
	mgrepl_unguarded_install();
	mgrepl_tablespaces_install();
	mgrepl_swap_install();

	/* Single-user mode has no provider.  It is as a server without the library: VACUUM works, and tables take no rows. */
	if (!IsPostmasterEnvironment)
		return;
	mgrepl_hooks_install(mgrepl_databases_prepare_for_client);
	mgrepl_commit_install();
	mgrepl_subscriber_install();
	mgrepl_bfabort_install();
	mgrepl_sync_wait_install(mgrepl_shortcut_replaces_wait, mgrepl_serializable_defer);
	mgrepl_identity_install();
	mgrepl_timeline_install();
	mgrepl_cancel_packet_install();
	mgrepl_acting_install();
	mgrepl_ddl_constants_install();
	mgrepl_custom_settings_install();
	mgrepl_ddl_inlined_install();
	mgrepl_capture_install_stand_in();
	mgrepl_hide_install();
	mgrepl_new_type_install();
	mgrepl_snapshot_ids_install();
	mgrepl_sequence_install();
	mgrepl_new_uuids_install();
	mgrepl_advisory_locks_install();
	mgrepl_lock_status_install();
	mgrepl_heap_hooks_install();
	mgrepl_notify_install();
	mgrepl_logical_message_install();
	mgrepl_large_object_install(mgrepl_serializable_large_object);
	mgrepl_prepared_install();
	mgrepl_slot_functions_install();
	mgrepl_xact_status_install();
	mgrepl_certificate_replace_lost();
	mgrepl_workers_register();
	mgrepl_probe_register_decoy();
	mgrepl_self_test_note_server();
	mgrepl_internals_check_replacements();
}
