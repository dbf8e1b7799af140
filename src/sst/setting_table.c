/*
 * sst/setting_table.c - see setting_table.h.
 *
 * A setting without a row of its own belongs to the cluster.  That includes the custom settings of
 * applications and extensions, which can change results.
 */
#include "sst/setting_table.h"

#include <fnmatch.h>
#include <stddef.h>
#include <string.h>

#define NODE		MG_SCOPE_NODE
#define MACHINE		MG_SCOPE_MACHINE
#define CLUSTER		MG_SCOPE_CLUSTER

#define SECRET		MG_SETTING_SECRET
#define SETTABLE	MG_SETTING_SETTABLE
#define COMPARED	MG_SETTING_COMPARED
#define ESSENTIAL	MG_SETTING_ESSENTIAL
#define OPTIONAL	MG_SETTING_OPTIONAL
#define RESTORED	MG_SETTING_RESTORED
#define RESUMED		MG_SETTING_RESUMED
#define HOSTS		MG_SETTING_HOSTS
#define MENTIONED	MG_SETTING_MENTIONED
#define IN_TOKEN	MG_SETTING_IN_TOKEN
#define WITH_FILE	MG_SETTING_WITH_FILE
#define ORDINARY	(SETTABLE | COMPARED)

#define ANY_VALUE	"*"

const mg_setting_row mg_setting_table[] = {
	/* a node's name, addresses and place in the cluster */
	{"mgrepl.node_name", NODE, 0, NULL},
	{"mgrepl.node_address", NODE, 0, NULL},
	{"mgrepl.listen_address", NODE, 0, NULL},
	{"mgrepl.sql_address", NODE, 0, NULL},
	{"mgrepl.cluster_address", NODE, 0, NULL},
	{"mgrepl.isolation_allows", NODE, 0, NULL},
	{"mgrepl.sst_donor", NODE, 0, NULL},
	{"mgrepl.transfer_networks", NODE, 0, NULL},
	{"mgrepl.weight", NODE, RESUMED, NULL},
	{"mgrepl.segment", NODE, RESUMED | MENTIONED, NULL},

	/* a node's own files */
	{"data_directory", NODE, 0, NULL},
	{"hba_file", NODE, 0, NULL},
	{"ident_file", NODE, 0, NULL},
	{"external_pid_file", NODE, 0, NULL},

	/* a node's recovery and standbys */
	{"primary_conninfo", NODE, SECRET, NULL},
	{"primary_slot_name", NODE, 0, NULL},
	{"promote_trigger_file", NODE, 0, NULL},
	{"restore_command", NODE, SECRET, NULL},
	{"archive_cleanup_command", NODE, SECRET, NULL},
	{"recovery_end_command", NODE, SECRET, NULL},
	{"recovery_target*", NODE, 0, NULL},
	{"synchronous_standby_names", NODE, 0, NULL},
	{"synchronized_standby_slots", NODE, 0, NULL},

	/* the maintenance of a node; as cluster settings, most would prevent mgrepl.reset() */
	{"default_transaction_read_only", NODE, COMPARED, NULL},
	{"mgrepl.dirty_reads", NODE, ORDINARY, NULL},
	{"mgrepl.drain", NODE, 0, NULL},
	{"mgrepl.osu_method", NODE, COMPARED, NULL},
	{"mgrepl.replicate", NODE, COMPARED, NULL},

	/* the state of a session */
	{"role", NODE, 0, NULL},
	{"session_authorization", NODE, 0, NULL},

	/* archiving, which needs a separate archive for each node */
	{"archive_mode", MACHINE, RESUMED | MENTIONED, NULL},
	{"archive_command", MACHINE, RESUMED | SECRET, NULL},
	{"archive_*", MACHINE, RESUMED, NULL},
	{"basic_archive.*", MACHINE, RESUMED, NULL},
	{"recovery_min_apply_delay", MACHINE, ORDINARY, NULL},

	/* paths */
	{"config_file", MACHINE, 0, NULL},
	{"dynamic_library_path", MACHINE, COMPARED | RESTORED, NULL},
	{"extension_control_path", MACHINE, COMPARED | RESTORED, NULL},
	{"extension_destdir", MACHINE, 0, NULL},
	{"hosts_file", MACHINE, 0, NULL},
	{"krb_server_keyfile", MACHINE, 0, NULL},
	{"log_directory", MACHINE, 0, NULL},
	{"mgrepl.gcache_dir", MACHINE, RESTORED, NULL},
	{"mgrepl.key_file", MACHINE, RESTORED, NULL},
	{"mgrepl.peers_file", MACHINE, RESTORED, NULL},

	/* addresses */
	{"listen_addresses", MACHINE, HOSTS, NULL},
	{"mgrepl.http_address", MACHINE, HOSTS | RESTORED, NULL},
	{"port", MACHINE, 0, NULL},
	{"unix_socket_*", MACHINE, 0, NULL},
	{"bonjour*", MACHINE, 0, NULL},
	{"cluster_name", MACHINE, 0, NULL},

	/* TLS: the policy is the cluster's, and the keys and certificates are the machine's */
	{"ssl_m??_protocol_version", CLUSTER, COMPARED, NULL},
	{"ssl_*ciphers", CLUSTER, COMPARED, NULL},
	{"ssl_ecdh_curve", CLUSTER, COMPARED, NULL},
	{"ssl_groups", CLUSTER, COMPARED, NULL},
	{"ssl_passphrase_command", MACHINE, SECRET, NULL},
	{"ssl_ca_file", MACHINE, MENTIONED | WITH_FILE, NULL},
	{"ssl_crl_*", MACHINE, MENTIONED | WITH_FILE, NULL},
	{"ssl_*", MACHINE, 0, NULL},
	{"ssl", MACHINE, 0, NULL},

	/* A server does not start, or cannot transfer, if its machine lacks what these ask for. */
	{"huge_page*", MACHINE, COMPARED, NULL},
	{"*shared_memory_type", MACHINE, COMPARED, NULL},
	{"io_method", MACHINE, COMPARED, NULL},
	{"timing_clock_source", MACHINE, COMPARED, NULL},
	{"max_stack_depth", MACHINE, ORDINARY, NULL},
	{"mgrepl.sst_method", MACHINE, ORDINARY | RESTORED, NULL},

	/* the record of pg/config/preload.c, which each node derives for itself */
	{"mgrepl_guard.derived", MACHINE, 0, NULL},

	/* what makes the nodes one cluster */
	{"mgrepl.mode", CLUSTER, ORDINARY | ESSENTIAL, NULL},
	{"mgrepl.databases", CLUSTER, ORDINARY | ESSENTIAL, NULL},
	{"mgrepl.prepared_transactions", CLUSTER, ORDINARY | ESSENTIAL, NULL},
	{"mgrepl.hba_rules", CLUSTER, SETTABLE | SECRET, NULL},
	{"shared_preload_libraries", CLUSTER, ORDINARY, "mgrepl"},

	/* inherited, but changed on each node */
	{"mgrepl.cluster_name", CLUSTER, COMPARED | IN_TOKEN, NULL},
	{"mgrepl.database", CLUSTER, COMPARED | IN_TOKEN, NULL},
	{"mgrepl.http_port", CLUSTER, 0, NULL},
	{"mgrepl.notify_command", CLUSTER, SECRET, NULL},
	{"mgrepl.sst_conninfo", CLUSTER, SECRET, NULL},
	{"*_preload_libraries", CLUSTER, COMPARED, NULL},
	{"jit_provider", CLUSTER, COMPARED, NULL},
	{"max_files_per_process", CLUSTER, COMPARED, NULL},

	/* the destination of the log */
	{"event_source", CLUSTER, 0, NULL},
	{"log_destination", CLUSTER, 0, NULL},
	{"log_file*", CLUSTER, 0, NULL},
	{"log_rotation_*", CLUSTER, 0, NULL},
	{"log_truncate_on_rotation", CLUSTER, 0, NULL},
	{"logging_collector", CLUSTER, 0, NULL},
	{"syslog_*", CLUSTER, 0, NULL},

	/* the contents of the log, of which only the audit trail must agree */
	{"log_statement", CLUSTER, ORDINARY, NULL},
	{"log_*connections", CLUSTER, ORDINARY, NULL},
	{"log_line_prefix", CLUSTER, SETTABLE, "%m [%p] %q%u@%d "},
	{"log_timezone", CLUSTER, SETTABLE, ANY_VALUE},
	{"log_*", CLUSTER, SETTABLE, NULL},
	{"debug_*print*", CLUSTER, SETTABLE, NULL},
	{"update_process_title", CLUSTER, SETTABLE, NULL},

	/* A difference between nodes is harmless. */
	{"application_name", CLUSTER, SETTABLE, NULL},
	{"client_encoding", CLUSTER, SETTABLE, NULL},
	{"mgrepl.appliers", CLUSTER, SETTABLE, NULL},
	{"mgrepl.transport", CLUSTER, SETTABLE, NULL},

	/* the lines of initdb, which derives the first ones from the machine */
	{"timezone", CLUSTER, ORDINARY, ANY_VALUE},
	{"datestyle", CLUSTER, ORDINARY, ANY_VALUE},
	{"default_text_search_config", CLUSTER, ORDINARY, ANY_VALUE},
	{"lc_messages", CLUSTER, ORDINARY | OPTIONAL, ANY_VALUE},
	{"lc_*", CLUSTER, ORDINARY, ANY_VALUE},
	{"autovacuum_worker_slots", CLUSTER, ORDINARY, "16"},
	{"max_connections", CLUSTER, ORDINARY, "100"},
	{"max_wal_size", CLUSTER, ORDINARY, "1GB"},
	{"min_wal_size", CLUSTER, ORDINARY, "80MB"},
	{"shared_buffers", CLUSTER, ORDINARY, "128MB"},

	/* custom settings whose names suggest a secret */
	{"*.*_command", CLUSTER, ORDINARY | SECRET, NULL},
	{"*.*conninfo", CLUSTER, ORDINARY | SECRET, NULL},
	{"*.*key", CLUSTER, ORDINARY | SECRET, NULL},
	{"*.*password*", CLUSTER, ORDINARY | SECRET, NULL},
	{"*.*secret*", CLUSTER, ORDINARY | SECRET, NULL},
	{"*.*token*", CLUSTER, ORDINARY | SECRET, NULL},

	{"*", CLUSTER, ORDINARY, NULL},
	{NULL, NODE, 0, NULL}
};

const mg_setting_row *
mg_setting_row_of(const char *name)
{
	const mg_setting_row *row = mg_setting_table;

	while (row->pattern != NULL && fnmatch(row->pattern, name, FNM_CASEFOLD) != 0)
		row++;
	return row;
}

bool
mg_setting_has(const char *name, unsigned flags)
{
	return (mg_setting_row_of(name)->flags & flags) != 0;
}

bool
mg_setting_is_initial(const char *name, const char *value)
{
	const char *initial = mg_setting_row_of(name)->initial;

	return initial != NULL && (strcmp(initial, ANY_VALUE) == 0 || strcmp(initial, value) == 0);
}
