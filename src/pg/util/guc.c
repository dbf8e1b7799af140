/*
 * pg/util/guc.c - the settings, all under "mgrepl.".
 *
 * What the provider or the layout of shared memory is built on can change only
 * with a restart (PGC_POSTMASTER), so that SHOW never tells anything but what
 * is in force.  Addresses are checked when they are set: a typing error is
 * told with its place, not found by a node that cannot reach anybody.  The check
 * hooks store the canonical form, so other code never sees the typed one.  Times
 * that must fit each other are compared when all of them are known, at the start
 * of the server, which then uses values that fit, and says so: a hook sees one
 * setting at a time, and a node that does not start helps nobody.
 */
#include "postgres.h"

#include <limits.h>
#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/varlena.h"

#include "core/address.h"
#include "core/base.h"
#include "core/monitor.h"
#include "core/text.h"
#include "core/wire.h"
#include "host/net/resolve.h"
#include "host/os/redact.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "sst/login.h"

#define KEEPALIVE_MS	100
#define SUSPECT_MS		1000
#define SUSPECT_MIN_MS	50
#define INACTIVE_MS		5000

char	   *mgrepl_node_name = NULL;
char	   *mgrepl_cluster_name = NULL;
char	   *mgrepl_cluster_address = NULL;
char	   *mgrepl_listen_address = NULL;
char	   *mgrepl_node_address = NULL;
char	   *mgrepl_sql_address = NULL;
char	   *mgrepl_key_file = NULL;
char	   *mgrepl_peers_file = NULL;
char	   *mgrepl_sst_method = NULL;
char	   *mgrepl_sst_donor = NULL;
char	   *mgrepl_sst_conninfo = NULL;
bool		mgrepl_auto_rebuild = true;
bool		mgrepl_sst_keep_old = false;
char	   *mgrepl_database = NULL;
char	   *mgrepl_gcache_dir = NULL;
int			mgrepl_gcache_size_mb = 1024;
int			mgrepl_gcache_keep_pages_size_mb = 4096;
int			mgrepl_gcache_mem_size_kb = 4 * 1024;
int			mgrepl_appliers = 0;
int			mgrepl_appliers_with_extras = 0;
int			mgrepl_applier_cache_tables = 1000;
int			mgrepl_retry_autocommit = 0;
int			mgrepl_max_ws_size_kb = 0;
int			mgrepl_disk_reserve_mb = -1;
int			mgrepl_capture_mem_kb = 4 * 1024;
int			mgrepl_fc_limit = 4096;
int			mgrepl_fc_limit_size_mb = 0;
int			mgrepl_fc_limit_age_s = 0;
int			mgrepl_batch_interval_ms = 10;
int			mgrepl_keepalive_period_ms = KEEPALIVE_MS;
int			mgrepl_suspect_timeout_ms = SUSPECT_MS;
int			mgrepl_inactive_timeout_ms = INACTIVE_MS;
int			mgrepl_leave_delay_ms = MG_LEAVE_DELAY_MS;
int			mgrepl_wan_suspect_timeout_ms = 0;
int			mgrepl_wan_inactive_timeout_ms = 0;
bool		mgrepl_wan_compression = true;
bool		mgrepl_wan_local_reads = false;
int			mgrepl_segment = 0;
int			mgrepl_weight = 1;
bool		mgrepl_leader_follows_writer = true;
int			mgrepl_commit_timeout_ms = 0;
int			mgrepl_confirm = MG_CONFIRM_AUTO;
int			mgrepl_preapply_min_ms = 50;
int			mgrepl_confirm_timeout_ms = 10000;
char	   *mgrepl_trusted_extensions = NULL;
int			mgrepl_ddl_wait_timeout_ms = 60000;
int			mgrepl_ddl_idle_timeout_ms = 10000;
int			mgrepl_deferrable_timeout_ms = 0;
int			mgrepl_lock_idle_timeout_ms = 300000;
int			mgrepl_lock_memory_bytes = 256 * 1024 * 1024;
int			mgrepl_stall_timeout_ms = 10000;
int			mgrepl_verify_interval_s = 3600;
int			mgrepl_verify_rate = 1;
bool		mgrepl_cluster_locks = false;
bool		mgrepl_local_functions = false;
char	   *mgrepl_ordered_sequences = "";
bool		mgrepl_monotonic_sequences = true;
int			mgrepl_durability = MG_DURABILITY_MAJORITY;
int			mgrepl_transport = MG_TRANSPORT_ZEROMQ;
bool		mgrepl_log_conflicts = false;
int			mgrepl_osu_method = MG_OSU_TOI;
int			mgrepl_maintenance = MG_MAINTENANCE_ALL;
bool		mgrepl_replicate = true;
LocalTransactionId mgrepl_replicate_changed_in = InvalidLocalTransactionId;
bool		mgrepl_slot_home = true;
bool		mgrepl_prepared_transactions = true;
bool		mgrepl_dirty_reads = false;
static bool single_node_xids = false;	/* pg/hooks/stored_xids.c reads it by its name */
bool		mgrepl_sync_wait = false;
bool		mgrepl_donor_rejects_queries = false;
char	   *mgrepl_notify_command = NULL;
int			mgrepl_http_port = 0;
char	   *mgrepl_http_address = NULL;

static const struct config_enum_entry osu_method_options[] = {
	{"TOI", MG_OSU_TOI, false},
	{"RSU", MG_OSU_RSU, false},
	{NULL, 0, false}
};

static const struct config_enum_entry maintenance_options[] = {
	{"all", MG_MAINTENANCE_ALL, false},
	{"local", MG_MAINTENANCE_LOCAL, false},
	{NULL, 0, false}
};

static const struct config_enum_entry durability_options[] = {
	{"memory", MG_DURABILITY_MEMORY, false},
	{"local", MG_DURABILITY_LOCAL, false},
	{"majority", MG_DURABILITY_MAJORITY, false},
	{"all", MG_DURABILITY_ALL, false},
	{"applied", MG_DURABILITY_APPLIED, false},
	{NULL, 0, false}
};

static const struct config_enum_entry confirm_options[] = {
	{"auto", MG_CONFIRM_AUTO, false},
	{"always", MG_CONFIRM_ALWAYS, false},
	{"never", MG_CONFIRM_NEVER, false},
	{NULL, 0, false}
};

static const struct config_enum_entry transport_options[] = {
	{"zeromq", MG_TRANSPORT_ZEROMQ, false},
	{"plain", MG_TRANSPORT_PLAIN, false},
	{NULL, 0, false}
};

static bool
check_ordered_sequences(char **value, void **extra, GucSource source)
{
	List	   *names;
	char	   *copy = pstrdup(*value);
	bool		valid = SplitIdentifierString(copy, ',', &names);

	if (!valid)
		GUC_check_errdetail("The value must be a list of names, optionally schema-qualified, or *.");
	list_free(names);
	pfree(copy);
	return valid;
}

static bool
check_trusted_extensions(char **value, void **extra, GucSource source)
{
	if (check_ordered_sequences(value, extra, source))
		return true;
	GUC_check_errdetail("The value must be a list of extension names.");
	return false;
}

/*
 * PostgreSQL passes over a wrong value of a library's setting when it starts, with a WARNING,
 * and takes the default.  Who a node is, and where, has none that would do: the server
 * does not start, as with a wrong value of its own.
 */
static bool
is_usable(bool valid, const char *name, const char *value)
{
	if (!valid && process_shared_preload_libraries_in_progress)
		ereport(FATAL,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for parameter \"%s\": \"%s\"", name, value),
				 GUC_check_errdetail_string ? errdetail_internal("%s", GUC_check_errdetail_string) : 0,
				 GUC_check_errhint_string ? errhint("%s", GUC_check_errhint_string) : 0));
	return valid;
}

static bool
replace_value(char **newval, const char *canonical)
{
	char	   *copy = MgGucStrdup(canonical);

	if (copy == NULL)
		return false;
	MgGucFree(*newval);
	*newval = copy;
	return true;
}

/* Is the value this keyword, apart from case and surrounding white space? */
static bool
is_keyword(const char *value, const char *keyword)
{
	value += mg_text_indent(value);
	return mg_text_trimmed_length(value) == strlen(keyword) && mg_text_begins_with(value, keyword);
}

static bool
refuse_address(const char *text, size_t len, const char *trouble)
{
	GUC_check_errdetail("Address \"%.*s\" is not valid: %s.", (int) len, text, trouble);
	GUC_check_errhint("An address is host:port, for example \"10.0.0.1:5701\" or \"[2001:db8::1]:5701\".");
	return false;
}

bool
mgrepl_guc_check_cluster_address(const char *text, char *list)
{
	char		advice[1024];
	const char *at;
	size_t		len;
	const char *trouble;

	if (mg_redact_needed(text))
	{
		GUC_check_errdetail("An invitation token is not a cluster address.");
		GUC_check_errhint("Pass the token to mgrepl.join() instead.");
		return false;
	}
	trouble = mg_address_read_list(text, list, MG_ADDRESS_LIST_BYTES, &at, &len);
	if (trouble != NULL)
		return refuse_address(at, len, trouble);

	/* At a reload, every process checks the value.  One warning is enough. */
	if ((!IsUnderPostmaster || debug_query_string != NULL) && mg_address_options(text, true, advice, sizeof(advice)))
		ereport(WARNING, (errmsg("options in a cluster address have no effect"), errhint("%s", advice)));
	return true;
}

static bool
check_cluster_address(char **newval, void **extra, GucSource source)
{
	char		url[sizeof(MG_GCOMM_SCHEME) + MG_ADDRESS_LIST_BYTES] = MG_GCOMM_SCHEME;

	if (is_keyword(*newval, ""))
		return replace_value(newval, "");
	return is_usable(mgrepl_guc_check_cluster_address(*newval, url + strlen(url)), "mgrepl.cluster_address", *newval) &&
		replace_value(newval, url);
}

static bool
check_address(char **newval, const char *name, mg_address_use use, const char *default_port)
{
	char		address[MG_ADDRESS_BYTES_MAX];
	const char *trouble;

	if (use == MG_ADDRESS_CONNECT && is_keyword(*newval, ""))
		return replace_value(newval, "");
	trouble = mg_address_read(*newval, use, default_port, address);
	return is_usable(trouble == NULL || refuse_address(*newval, strlen(*newval), trouble), name, *newval) &&
		replace_value(newval, address);
}

static bool
check_listen_address(char **newval, void **extra, GucSource source)
{
	return check_address(newval, "mgrepl.listen_address", MG_ADDRESS_LISTEN, MG_DEFAULT_PORT);
}

static bool
check_node_address(char **newval, void **extra, GucSource source)
{
	return check_address(newval, "mgrepl.node_address", MG_ADDRESS_CONNECT, MG_DEFAULT_PORT);
}

static bool
check_sql_address(char **newval, void **extra, GucSource source)
{
	return check_address(newval, "mgrepl.sql_address", MG_ADDRESS_CONNECT, NULL);
}

/* The provider never waits for a name server, so it cannot tell why an address did not answer. */
void
mgrepl_guc_check_hosts(const char *list)
{
	char	   *rest = pstrdup(list);
	char	   *address;
	bool		any = false;

	while ((address = strsep(&rest, ",")) != NULL)
	{
		mg_host_addresses found;
		char		reason[MG_REASON_BYTES_MAX];
		const char *host;
		const char *port;

		CHECK_FOR_INTERRUPTS();
		if (!mg_address_split(address, &host, &port) || mg_resolve_is_numeric(host, &found.list[0]) ||
			mg_resolve_by_system(host, &found, reason))
			any = true;
		else
			ereport(any || rest != NULL ? WARNING : ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not resolve host name \"%s\" in the cluster address: %s", host, reason),
					 errhint("Check mgrepl.cluster_address or the argument of mgrepl.join().")));
	}
}

/* Names go into messages and views of all nodes: printable, and not too long. */
static bool
is_name(const char *name)
{
	const char *p;

	if (name[0] == '\0')
	{
		GUC_check_errdetail("The name is empty.");
		return false;
	}
	if (strlen(name) >= MG_NAME_BYTES_MAX)
	{
		GUC_check_errdetail("The name has %d bytes, but at most %d are allowed.",
							(int) strlen(name), MG_NAME_BYTES_MAX - 1);
		return false;
	}
	for (p = name; *p; p++)
	{
		if ((unsigned char) *p < ' ' || *p == 127)
		{
			GUC_check_errdetail("The name contains a control character.");
			return false;
		}
	}
	return true;
}

/* Releases up to 1.2 accepted any encoding, and their configurations must still start. */
static bool
check_name(const char *setting, const char *name)
{
	if (!is_usable(is_name(name), setting, name))
		return false;
	if (mg_text_is_utf8(name) || process_shared_preload_libraries_in_progress)
		return true;
	GUC_check_errdetail("The name is not valid UTF-8.");
	return false;
}

static bool
check_node_name(char **newval, void **extra, GucSource source)
{
	char		name[MG_NAME_BYTES_MAX];

	if (!check_name("mgrepl.node_name", *newval))
		return false;
	if (mg_text_is_utf8(*newval))
		return true;
	mg_text_to_utf8(*newval, name, sizeof(name));
	ereport(WARNING,
			(errmsg("mgrepl.node_name is not valid UTF-8, reading it as Latin-1: \"%s\"", name),
			 errhint("Save the configuration file as UTF-8.")));
	return replace_value(newval, name);
}

/* Unlike a node name, it is not converted: it must match the name that older members have. */
static bool
check_name_of_cluster(char **newval, void **extra, GucSource source)
{
	if (!check_name("mgrepl.cluster_name", *newval))
		return false;
	if (!mg_text_is_utf8(*newval))
		ereport(WARNING,
				(errmsg("mgrepl.cluster_name is not valid UTF-8"),
				 errhint("Stop all nodes and save their configuration files as UTF-8.")));
	return true;
}

void
mgrepl_guc_require_cluster_name(void)
{
	if (!mg_text_is_utf8(mgrepl_cluster_name))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("mgrepl.cluster_name is not valid UTF-8"),
				 errhint("Save the configuration file as UTF-8 and restart the server.")));
}

static bool
check_key_file(char **newval, void **extra, GucSource source)
{
	return !is_keyword(*newval, "none") || replace_value(newval, "none");
}

bool
mgrepl_guc_lists_database(const char *name)
{
	List	   *names;
	ListCell   *cell;

	(void) SplitGUCList(pstrdup(mgrepl_databases), ',', &names);
	foreach(cell, names)
		if (strcmp(lfirst(cell), "*") == 0 || strcmp(lfirst(cell), name) == 0)
			return true;
	return false;
}

static bool
check_database(char **newval, void **extra, GucSource source)
{
	if ((*newval)[0] == '\0' || strlen(*newval) >= NAMEDATALEN)
	{
		GUC_check_errdetail("A database name must have 1 to %d bytes.", NAMEDATALEN - 1);
		return is_usable(false, "mgrepl.database", *newval);
	}
	return true;
}

static bool
check_gcache_dir(char **newval, void **extra, GucSource source)
{
	char	   *path = *newval;

	if (path[0] == '\0' || strlen(path) >= MAXPGPATH - 64)
	{
		GUC_check_errdetail("The path is empty or too long.");
		return false;
	}
	canonicalize_path(path);
	if (!is_absolute_path(path) && (strcmp(path, ".") == 0 || path_contains_parent_reference(path)))
	{
		GUC_check_errdetail("A relative path must stay below the data directory.");
		GUC_check_errhint("Use an absolute path for a directory outside the data directory.");
		return false;
	}
	return true;
}

static bool
check_notify_command(char **newval, void **extra, GucSource source)
{
	if ((*newval)[0] != '\0' && !is_absolute_path(*newval))
	{
		GUC_check_errdetail("The command is run without a shell and must be the absolute path of an executable.");
		GUC_check_errhint("To pass options, use a wrapper script.");
		return false;
	}
	return true;
}

static bool
check_http_port(int *newval, void **extra, GucSource source)
{
#ifndef MGREPL_HTTP
	if (*newval != 0)
	{
		GUC_check_errdetail("This mgrepl was built without libmicrohttpd.");
		GUC_check_errhint("Install libmicrohttpd-dev, then rebuild and reinstall mgrepl.");
		return false;
	}
#endif
	return true;
}

/* A node is called as its machine unless it is told otherwise. */
static const char *
default_node_name(void)
{
	static char name[MG_NAME_BYTES_MAX];

	if (gethostname(name, sizeof(name) - 1) != 0 || name[0] == '\0')
		strlcpy(name, "node", sizeof(name));
	name[sizeof(name) - 1] = '\0';
	return name;
}

static void
define_identity(void)
{
	DefineCustomStringVariable("mgrepl.node_name",
							   "Name of this node, as shown in messages and in mgrepl.members.",
							   "Each node of a cluster should have a unique name. The default is the host name.",
							   &mgrepl_node_name, default_node_name(),
							   PGC_POSTMASTER, 0, check_node_name, NULL, NULL);
	DefineCustomStringVariable("mgrepl.cluster_name",
							   "Name of the cluster; nodes with a different cluster name are rejected.",
							   NULL,
							   &mgrepl_cluster_name, "mgrepl",
							   PGC_POSTMASTER, 0, check_name_of_cluster, NULL, NULL);
	DefineCustomStringVariable("mgrepl.cluster_address",
							   "Members to join through: gcomm://host:port,host:port.",
							   "If the list is empty, the node waits for mgrepl.bootstrap() or mgrepl.join(address).",
							   &mgrepl_cluster_address, "",
							   PGC_SIGHUP, 0, check_cluster_address, NULL, NULL);
	DefineCustomStringVariable("mgrepl.listen_address",
							   "Address that this node listens on for other nodes: host:port.",
							   "The host can be * for all local addresses; mgrepl.node_address must then be set.",
							   &mgrepl_listen_address, "127.0.0.1:5701",
							   PGC_POSTMASTER, 0, check_listen_address, NULL, NULL);
	DefineCustomStringVariable("mgrepl.node_address",
							   "Address at which other nodes reach this node: host:port.",
							   "If empty, mgrepl.listen_address is used.",
							   &mgrepl_node_address, "",
							   PGC_POSTMASTER, 0, check_node_address, NULL, NULL);
	DefineCustomStringVariable("mgrepl.sql_address",
							   "Address at which other nodes reach this node's PostgreSQL server: host:port.",
							   "If empty, the host of mgrepl.node_address and the server's port are used. Joiners connect to this address for a state transfer.",
							   &mgrepl_sql_address, "",
							   PGC_POSTMASTER, 0, check_sql_address, NULL, NULL);
	DefineCustomEnumVariable("mgrepl.transport",
							 "Network transport used between this node and the others.",
							 "zeromq uses ZeroMQ sockets and their I/O thread; plain uses ordinary sockets in the provider process. Both use the same wire format, with or without keys, so nodes can use different transports.",
							 &mgrepl_transport, MG_TRANSPORT_ZEROMQ, transport_options,
							 PGC_POSTMASTER, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("mgrepl.key_file",
							   "File containing this node's secret key, created by mgreplctl keygen, or none.",
							   "With a key, all connections between nodes are encrypted and only known nodes are accepted. If empty, a node that is reachable from other hosts generates a key when it bootstraps a cluster or joins with a token.",
							   &mgrepl_key_file, "",
							   PGC_POSTMASTER, GUC_SUPERUSER_ONLY, check_key_file, NULL, NULL);
	DefineCustomStringVariable("mgrepl.peers_file",
							   "File containing the public keys of all nodes, identical on every node.",
							   "The file is read again when the configuration is reloaded. Nodes admitted by mgrepl.invite() need not be listed.",
							   &mgrepl_peers_file, "",
							   PGC_SIGHUP, GUC_SUPERUSER_ONLY, NULL, NULL, NULL);
	DefineCustomStringVariable("mgrepl.database",
							   "The main database, which is replicated and holds the extension.",
							   "Other databases are replicated as mgrepl.databases says.",
							   &mgrepl_database, "postgres",
							   PGC_POSTMASTER, 0, check_database, NULL, NULL);
}

/* Shows the options in force, which include the cluster's defaults. */
static const char *
show_sst_conninfo(void)
{
	static char *options = NULL;

	free(options);
	options = NULL;
	options = mg_transfer_options(".", mgrepl_sst_conninfo);
	return options;
}

/* A known method, or a program by its path. */
static bool
check_sst_method(char **newval, void **extra, GucSource source)
{
	static const char *const methods[] = {"basebackup", "rsync", "dump", "none"};

	for (size_t i = 0; i < lengthof(methods); i++)
		if (is_keyword(*newval, methods[i]))
			return replace_value(newval, methods[i]);
	if (is_absolute_path(*newval))
		return true;
	GUC_check_errdetail("State transfer method \"%s\" does not exist.", *newval);
	GUC_check_errhint("Valid methods are \"basebackup\", \"rsync\", \"dump\", \"none\", and the absolute path of a program.");
	return false;
}

static void
define_transfer(void)
{
	DefineCustomStringVariable("mgrepl.sst_method",
							   "Method by which this node receives a state transfer.",
							   "basebackup uses pg_basebackup; rsync uses mgrepl-sst-rsync; dump loads the output of pg_dump into the running server; none disables automatic state transfers. The path of a program is also accepted.",
							   &mgrepl_sst_method, "basebackup",
							   PGC_SIGHUP, GUC_SUPERUSER_ONLY, check_sst_method, NULL, NULL);
	DefineCustomStringVariable("mgrepl.sst_donor",
							   "Names of the preferred donors for a state transfer, in order of preference.",
							   "If the list is empty or none of them is available, the least loaded member is chosen, preferably in this node's segment.",
							   &mgrepl_sst_donor, "",
							   PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("mgrepl.sst_conninfo",
							   "libpq options for connections to a donor, such as user, passfile and sslmode.",
							   "The donor's host and port are used unless they are specified here. The login and TLS default to those of the cluster.",
							   &mgrepl_sst_conninfo, "",
							   PGC_SIGHUP, GUC_SUPERUSER_ONLY, NULL, NULL, show_sst_conninfo);
	DefineCustomBoolVariable("mgrepl.auto_rebuild",
							 "Rebuilds this node by a state transfer when its data has diverged from the majority's.",
							 "The old data is kept in the data directory as pgsql_tmp.mgrepl_kept with a timestamp.",
							 &mgrepl_auto_rebuild, true,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.sst_keep_old",
							 "Keeps the old data after a state transfer has replaced it.",
							 "The old data is stored in the data directory as pgsql_tmp.mgrepl_kept with a timestamp. If off, it is removed when the node is SYNCED.",
							 &mgrepl_sst_keep_old, false,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
}

static void
define_resources(void)
{
	DefineCustomStringVariable("mgrepl.gcache_dir",
							   "Directory of the writeset log, relative to the data directory.",
							   "The name should begin with pgsql_tmp so that base backups exclude it. One node's log must never be used by another node.",
							   &mgrepl_gcache_dir, "pgsql_tmp.mgrepl",
							   PGC_POSTMASTER, GUC_SUPERUSER_ONLY, check_gcache_dir, NULL, NULL);
	DefineCustomIntVariable("mgrepl.gcache_size",
							"Amount of writeset log retained for nodes that rejoin.",
							"Writesets that other nodes still need are retained beyond this size, up to an additional mgrepl.gcache_keep_pages_size.",
							&mgrepl_gcache_size_mb, 1024, 64, INT_MAX / 2,
							PGC_SIGHUP, GUC_UNIT_MB, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.gcache_keep_pages_size",
							"Amount of writeset log retained beyond mgrepl.gcache_size while it is still needed.",
							"It is used for lagging members, joiners, state transfers and freezes. Beyond this size the oldest writesets are removed, and nodes that need them require a state transfer. Writesets that this node needs are always retained.",
							&mgrepl_gcache_keep_pages_size_mb, 4096, 0, INT_MAX / 2,
							PGC_SIGHUP, GUC_UNIT_MB, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.gcache_mem_size",
							"Shared memory for the newest records of the writeset log.",
							"If 0, records are read from the log files through the operating system's cache.",
							&mgrepl_gcache_mem_size_kb, 4 * 1024, 0, MAX_KILOBYTES,
							PGC_POSTMASTER, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.appliers",
							"Number of processes that apply the writesets of other nodes.",
							"0 starts one for each processor core, and more while page reads are slow, up to 16 in all.",
							&mgrepl_appliers, 0, 0, MG_MONITOR_POOL,
							PGC_POSTMASTER, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.applier_cache_tables",
							"Number of tables that each applier keeps in its caches.",
							"An applier that has changed more tables empties its caches.",
							&mgrepl_applier_cache_tables, 1000, 1, INT_MAX,
							PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.max_ws_size",
							"Maximum writeset size of a transaction; a larger one fails with SQLSTATE 54000.",
							"0 means a quarter of the free space on the disk of mgrepl.gcache_dir, up to 15 GB.",
							&mgrepl_max_ws_size_kb, 0, 0, MG_WRITESET_BYTES_MAX / 1024,
							PGC_SUSET, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.disk_reserve",
							"Free space on each volume below which writes that add data fail with SQLSTATE 53100.",
							"-1 derives it from the size of the volume. 0 turns the check off.",
							&mgrepl_disk_reserve_mb, -1, -1, INT_MAX,
							PGC_SUSET, GUC_UNIT_MB, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.capture_mem",
							"Memory for a transaction's captured rows before they spill to a temporary file.",
							NULL,
							&mgrepl_capture_mem_kb, 4 * 1024, 64, MAX_KILOBYTES,
							PGC_USERSET, GUC_UNIT_KB, NULL, NULL, NULL);
}

static void
assign_replicate(bool value, void *extra)
{
	mgrepl_replicate_changed_in = MyProc != NULL ? MgProcLxid(MyProc) : InvalidLocalTransactionId;
}

static void
define_cluster(void)
{
	DefineCustomIntVariable("mgrepl.fc_limit",
							"Number of writesets by which a member can lag before flow control slows the cluster.",
							NULL,
							&mgrepl_fc_limit, 4096, 16, 12000,
							PGC_POSTMASTER, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.fc_limit_age",
							"Time by which a member can lag before flow control slows the cluster; 0 means no limit.",
							NULL,
							&mgrepl_fc_limit_age_s, 0, 0, 86400,
							PGC_POSTMASTER, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.fc_limit_size",
							"Total size of the writesets by which a member can lag before flow control slows the cluster; 0 means no limit.",
							NULL,
							&mgrepl_fc_limit_size_mb, 0, 0, 1024 * 1024,
							PGC_POSTMASTER, GUC_UNIT_MB, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.commit_timeout",
							"Maximum time that COMMIT waits for the cluster; 0 means no limit.",
							"On timeout, the outcome is reported as unknown (SQLSTATE 08007). If the transaction is committed and waits only for durability \"local\", \"all\" or \"applied\", a warning is reported instead.",
							&mgrepl_commit_timeout_ms, 0, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomEnumVariable("mgrepl.confirm",
							 "Selects the transactions that the other members must apply before COMMIT returns.",
							 "auto: all except changes to plain tables. With never, an acknowledged commit is lost if most members cannot apply it.",
							 &mgrepl_confirm, MG_CONFIRM_AUTO, confirm_options,
							 PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.confirm_timeout",
							"Time that the other members have to apply a transaction that needs their confirmation.",
							"Ten times the duration of the transaction is added to this time.",
							&mgrepl_confirm_timeout_ms, 10000, 1, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.preapply_min_duration",
							"Minimum estimated work for which the other members apply a transaction before it is ordered.",
							"0 selects all transactions, and -1 only those that are large or confirmed.",
							&mgrepl_preapply_min_ms, 50, -1, INT_MAX,
							PGC_SUSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomStringVariable("mgrepl.trusted_extensions",
							   "Extensions whose data types, operator classes and casts count as built in.",
							   "Changes to tables that use only these are not confirmed by the other members.",
							   &mgrepl_trusted_extensions, "",
							   PGC_SUSET, GUC_LIST_INPUT, check_trusted_extensions, NULL, NULL);
	DefineCustomIntVariable("mgrepl.retry_autocommit",
							"Number of times that a statement outside a transaction block is retried after a conflict with another node.",
							"0 reports the conflict (SQLSTATE 40001) immediately. Transaction blocks must always be retried by the client.",
							&mgrepl_retry_autocommit, 1000, 0, INT_MAX,
							PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.lock_memory",
							"Memory for the row locks of large transactions on this node.",
							"Further locks are kept in files.",
							&mgrepl_lock_memory_bytes, 256 * 1024 * 1024, 0, INT_MAX,
							PGC_SUSET, GUC_UNIT_BYTE, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.ddl_wait_timeout",
							"Maximum time that a write waits for DDL on another node, or transparent DDL for readers there; 0 means no limit.",
							"On timeout, the statement fails. lock_timeout also limits this wait.",
							&mgrepl_ddl_wait_timeout_ms, 60000, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.ddl_idle_timeout",
							"Maximum time that a transaction that has executed DDL can be idle or wait for a lock; 0 means no limit.",
							"Such a transaction blocks writes on other nodes. On timeout, it is rolled back.",
							&mgrepl_ddl_idle_timeout_ms, 10000, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.deferrable_timeout",
							"Maximum time that a DEFERRABLE transaction waits for a snapshot that is safe on all nodes; 0 means no limit.",
							"On timeout, the statement fails.",
							&mgrepl_deferrable_timeout_ms, 0, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.cluster_locks",
							 "Acquires explicit locks cluster-wide.",
							 "If on, SELECT ... FOR UPDATE and related clauses, LOCK TABLE and transaction-level advisory locks take effect on all nodes immediately, at the cost of one round trip each. If off, locks are replicated only when a writing transaction commits.",
							 &mgrepl_cluster_locks, false,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.local_functions",
							 "Allows functions that use temporary types outside pg_temp, on this node only.",
							 "Such a function is visible to all sessions of this node until its type is dropped. It is not replicated.",
							 &mgrepl_local_functions, false,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.lock_idle_timeout",
							"Maximum time that a transaction holding cluster-wide locks can be idle or wait for another lock; 0 means no limit.",
							"All nodes must track the writes made since such a lock was acquired. On timeout, the transaction is rolled back.",
							&mgrepl_lock_idle_timeout_ms, 300000, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.stall_timeout",
							"Maximum time that a transaction that blocks other nodes can wait while its own node applies nothing; 0 means no limit.",
							"On timeout, the transaction is rolled back. The limit is 30 times as long while an applier is working on a single writeset.",
							&mgrepl_stall_timeout_ms, 10000, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.verify_interval",
							"Time between background passes that compare the tables of all members; 0 means that this node starts none.",
							"The interval is 24 times as long while nothing is committed.",
							&mgrepl_verify_interval_s, 3600, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.verify_rate",
							"Percentage of time for which a background verification pass works.",
							"One process on each node works for this share of the time, and pauses for the rest.",
							&mgrepl_verify_rate, 1, 1, 100,
							PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("mgrepl.ordered_sequences",
							   "Sequences whose values increase in time order across all nodes; * means all.",
							   "For these sequences, nextval() requests each value from the cluster. Other sequences are allocated to nodes in blocks.",
							   &mgrepl_ordered_sequences, "",
							   PGC_USERSET, GUC_LIST_INPUT, check_ordered_sequences, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.monotonic_sequences",
							 "In transparent mode, makes nextval() exceed the values of all transactions that have committed.",
							 "When off, each node draws from a block of its own, which leaves fewer gaps.",
							 &mgrepl_monotonic_sequences, true,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomEnumVariable("mgrepl.durability",
							 "Durability that a transaction must reach before COMMIT returns.",
							 "memory: received by a majority; local: also flushed to disk on this node; majority: flushed by a majority; all: flushed by all members; applied: flushed by a majority and committed by all members. COMMIT does not wait for members that are suspected to have failed.",
							 &mgrepl_durability, MG_DURABILITY_MAJORITY, durability_options,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.replicate",
							 "Replicates the writes of this session.",
							 "If off, writes affect only this node, and the superuser is responsible for keeping the nodes consistent.",
							 &mgrepl_replicate, true,
							 PGC_SUSET, 0, NULL, assign_replicate, NULL);
	DefineCustomEnumVariable("mgrepl.osu_method",
							 "Method by which schema changes reach the nodes.",
							 "TOI replicates DDL to all nodes. RSU runs a compatible change on this node only, which is desynced meanwhile.",
							 &mgrepl_osu_method, MG_OSU_TOI, osu_method_options,
							 PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomEnumVariable("mgrepl.maintenance",
							 "Nodes that run a session's ANALYZE, VACUUM and REINDEX CONCURRENTLY.",
							 "With all, the other nodes repeat these commands in the background.",
							 &mgrepl_maintenance, MG_MAINTENANCE_ALL, maintenance_options,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.prepared_transactions",
							 "Allows clients to run PREPARE TRANSACTION.",
							 "mgrepl raises max_prepared_transactions, so that parameter cannot forbid it.",
							 &mgrepl_prepared_transactions, true,
							 PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.log_conflicts",
							 "Logs transactions that fail because of a conflict with another node.",
							 "If off, conflicts are only reported to the client (SQLSTATE 40001) and counted in mgrepl.status.",
							 &mgrepl_log_conflicts, false,
							 PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.slot_home",
							 "Keeps the ordinary logical replication slots of a database on one node.",
							 "Without this, a consumer that changes nodes misses transactions.",
							 &mgrepl_slot_home, true,
							 PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.dirty_reads",
							 "Allows reading tables while this node is not in the primary component.",
							 "Such reads can return stale data.",
							 &mgrepl_dirty_reads, false,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.single_node_xids",
							 "Allows comparing stored transaction IDs with snapshots.",
							 "All sessions that store or compare these IDs must use the same node.",
							 &single_node_xids, false,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.sync_wait",
							 "Waits before reading until this node has applied everything that the cluster has committed.",
							 "A transaction waits once, before its first statement.",
							 &mgrepl_sync_wait, false,
							 PGC_USERSET, 0, NULL, NULL, NULL);
}

static void
define_state(void)
{
	DefineCustomBoolVariable("mgrepl.donor_rejects_queries",
							 "Rejects client reads and writes while this node is the donor of a state transfer.",
							 "If off, a donor serves clients like any other member.",
							 &mgrepl_donor_rejects_queries, false,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.http_port",
							"Port of the HTTP endpoint for /health, /health/read and /metrics; 0 disables it.",
							"The endpoint is intended for load balancers and Prometheus. It exposes no user data.",
							&mgrepl_http_port, 0, 0, 65535,
							PGC_POSTMASTER, 0, check_http_port, NULL, NULL);
	DefineCustomStringVariable("mgrepl.http_address",
							   "Address that the HTTP endpoint listens on; * means all local addresses.",
							   NULL,
							   &mgrepl_http_address, "127.0.0.1",
							   PGC_POSTMASTER, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("mgrepl.notify_command",
							   "Executable that is run when this node's state or the cluster membership changes.",
							   "It is run without a shell, with the arguments --status, --uuid, --primary, --members and --index.",
							   &mgrepl_notify_command, "",
							   PGC_SIGHUP, GUC_SUPERUSER_ONLY, check_notify_command, NULL, NULL);
}

static void
define_membership(void)
{
	DefineCustomIntVariable("mgrepl.weight",
							"Number of votes that this node has in the quorum.",
							NULL,
							&mgrepl_weight, 1, 0, MG_WEIGHT_MAX,
							PGC_POSTMASTER, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.leader_follows_writer",
							 "Moves the leadership to a node that sends nearly all writes.",
							 "It must be on for both the leader and that node.",
							 &mgrepl_leader_follows_writer, true,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.segment",
							"Network segment of this node; nodes in one segment are close to each other.",
							"The wan_ timeouts apply to members of other segments.",
							&mgrepl_segment, 0, 0, 255,
							PGC_POSTMASTER, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.batch_interval",
							"Time for which a busy cluster collects commits for the nodes that no client waits for.",
							"With 0, every commit involves all nodes at once.",
							&mgrepl_batch_interval_ms, 10, 0, 20,
							PGC_POSTMASTER, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.keepalive_period",
							"Idle time after which a node sends a keepalive message.",
							"Must be less than a third of mgrepl.suspect_timeout.",
							&mgrepl_keepalive_period_ms, KEEPALIVE_MS, 10, 60 * 1000,
							PGC_POSTMASTER, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.suspect_timeout",
							"Time without messages after which a member is suspected to have failed.",
							"A leader that is silent for this long is replaced. A node that cannot reach a majority for this long stops accepting writes.",
							&mgrepl_suspect_timeout_ms, SUSPECT_MS, SUSPECT_MIN_MS, 600 * 1000,
							PGC_POSTMASTER, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.inactive_timeout",
							"Time without messages or progress after which a member is evicted.",
							"Must not be less than mgrepl.suspect_timeout.",
							&mgrepl_inactive_timeout_ms, INACTIVE_MS, SUSPECT_MIN_MS, 3600 * 1000,
							PGC_POSTMASTER, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.leave_delay",
							"Time that a server waits at shutdown before it leaves the cluster.",
							"If all data nodes shut down within this time, none leaves, and any majority of them can restart the cluster.",
							&mgrepl_leave_delay_ms, MG_LEAVE_DELAY_MS, 0, MG_LEAVE_DELAY_MAX_MS,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.wan_suspect_timeout",
							"mgrepl.suspect_timeout for members of other segments; 0 uses the same value.",
							NULL,
							&mgrepl_wan_suspect_timeout_ms, 0, 0, 600 * 1000,
							PGC_POSTMASTER, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.wan_compression",
							 "Compresses replication traffic between network segments.",
							 "Traffic between two nodes is compressed only if this is on for both.",
							 &mgrepl_wan_compression, true,
							 PGC_POSTMASTER, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.wan_local_reads",
							 "Lets this node hold a read lease even if it is far from the majority.",
							 "While it has readers, commits on all other nodes wait for a round trip to it.",
							 &mgrepl_wan_local_reads, false,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("mgrepl.wan_inactive_timeout",
							"mgrepl.inactive_timeout for members of other segments; 0 uses the same value.",
							NULL,
							&mgrepl_wan_inactive_timeout_ms, 0, 0, 3600 * 1000,
							PGC_POSTMASTER, GUC_UNIT_MS, NULL, NULL, NULL);
}

/* Another value than asked for, which works.  A default that gives way is no reason to warn. */
static void
use_instead(MgGucOverride override, const char *name, bool is_default, int ms, const char *why)
{
	ereport(is_default ? LOG : WARNING,
			(errmsg("%s is set to %d ms instead of %s ms", name, ms, GetConfigOption(name, false, false)),
			 errhint("%s", why)));
	override(name, ms);
}

/*
 * One lost sign of life must not make a member suspected, and nobody is evicted
 * who is not even suspected.
 */
static void
fit_timeouts(MgGucOverride override)
{
	int			suspect;
	int			inactive;

	if (mgrepl_wan_suspect_timeout_ms > 0 && mgrepl_wan_suspect_timeout_ms < SUSPECT_MIN_MS)
		use_instead(override, "mgrepl.wan_suspect_timeout", false, SUSPECT_MIN_MS, "Set it to 0 to use mgrepl.suspect_timeout.");
	suspect = mgrepl_suspect_timeout_ms;
	if (mgrepl_wan_suspect_timeout_ms > 0)
		suspect = Min(suspect, mgrepl_wan_suspect_timeout_ms);
	if (mgrepl_keepalive_period_ms * 3 >= suspect)
		use_instead(override, "mgrepl.keepalive_period", mgrepl_keepalive_period_ms == KEEPALIVE_MS, suspect / 4,
					"It must be less than a third of mgrepl.suspect_timeout and mgrepl.wan_suspect_timeout.");
	if (mgrepl_inactive_timeout_ms < mgrepl_suspect_timeout_ms)
		use_instead(override, "mgrepl.inactive_timeout", mgrepl_inactive_timeout_ms == INACTIVE_MS, mgrepl_suspect_timeout_ms,
					"It must not be less than mgrepl.suspect_timeout.");

	/* 0 stands for the value of the own segment, which may not fit the other one of the pair. */
	suspect = mgrepl_wan_suspect_timeout_ms > 0 ? mgrepl_wan_suspect_timeout_ms : mgrepl_suspect_timeout_ms;
	inactive = mgrepl_wan_inactive_timeout_ms > 0 ? mgrepl_wan_inactive_timeout_ms : mgrepl_inactive_timeout_ms;
	if (inactive < suspect)
		use_instead(override, "mgrepl.wan_inactive_timeout", mgrepl_wan_inactive_timeout_ms == 0, suspect,
					"It must not be less than mgrepl.wan_suspect_timeout.");
}

void
mgrepl_guc_check_own_address(int elevel)
{
	bool		is_set = mgrepl_node_address[0] != '\0';
	const char *address = is_set ? mgrepl_node_address : mgrepl_listen_address;

	if (mg_address_is_wildcard(address))
		ereport(elevel,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 is_set ? errmsg("mgrepl.node_address is \"%s\"", address) :
				 errmsg("mgrepl.listen_address is \"%s\", and mgrepl.node_address is not set", address),
				 errdetail("The other members would be told to reach this node at \"%s\".", address),
				 errhint("Set mgrepl.node_address to the host and port at which the other members can reach this node.")));
}

/* It would let VACUUM remove rows that an applier still needs.  PostgreSQL 17 has removed it. */
static void
disable_old_snapshot_threshold(MgGucOverride override)
{
	const char *value = GetConfigOption("old_snapshot_threshold", true, false);

	if (value == NULL || strcmp(value, "-1") == 0 || !process_shared_preload_libraries_in_progress)
		return;
	ereport(WARNING,
			(errmsg("old_snapshot_threshold has no effect with mgrepl"),
			 errdetail("It could make a node fail to apply a large transaction."),
			 errhint("Remove the setting.")));
	override("old_snapshot_threshold", -1);
}

void
mgrepl_guc_define(MgGucOverride override)
{
	define_identity();
	define_resources();
	define_transfer();
	define_cluster();
	define_state();
	define_membership();
	MarkGUCPrefixReserved("mgrepl");

	/* Releases up to 1.2 started with 0.0.0.0 and [::], but not with "*". */
	if (process_shared_preload_libraries_in_progress)
		mgrepl_guc_check_own_address(mgrepl_listen_address[0] == '*' && mgrepl_node_address[0] == '\0' ? FATAL : WARNING);
	fit_timeouts(override);
	disable_old_snapshot_threshold(override);
}
