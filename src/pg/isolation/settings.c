/*
 * pg/isolation/settings.c - see settings.h.
 *
 * Only a string can hold a command, a path or an address.  So each server-wide string setting of
 * PostgreSQL and mgrepl gets its default unless it is listed here, which also covers the settings
 * of later versions.  Those of other extensions stay, because their workers do not run.
 */
#include "postgres.h"

#include <fnmatch.h>

#include "utils/guc.h"
#include "utils/guc_tables.h"

#include "pg/config/files.h"
#include "pg/isolation/marker.h"
#include "pg/isolation/settings.h"
#include "pg/util/compat.h"

/* Patterns of the settings that every isolated server keeps */
static const char *const harmless[] = {
	/* the recovery itself */
	"restore_command", "recovery_target*",

	/* files that the server needs, or only reads */
	"data_directory", "config_file", "hba_file", "ident_file", "hosts_file", "krb_server_keyfile",
	"ssl_*", "shared_preload_libraries", "jit_provider", "oauth_validator_libraries",

	/* how clients reach the server */
	"listen_addresses", "unix_socket_*", "mgrepl.listen_address", "mgrepl.http_address",
	"mgrepl.hba_rules",

	/* names and formats */
	"cluster_name", "log_filename", "log_line_prefix", "log_timezone", "syslog_ident",
	"mgrepl.cluster_name", "mgrepl.node_name", "mgrepl.database", "mgrepl.databases",

	/* used only by a join, which the operator must order */
	"mgrepl.sst_*",
	NULL
};

/* A restore in place also keeps these, because they name the node's own files and addresses. */
static const char *const own_in_place[] = {
	"external_pid_file", "log_destination", "log_directory", "mgrepl.key_file", "mgrepl.peers_file",
	"mgrepl.node_address", "mgrepl.sql_address", NULL
};

static bool
matches(const char *const *patterns, const char *name)
{
	for (; *patterns != NULL; patterns++)
		if (fnmatch(*patterns, name, 0) == 0)
			return true;
	return false;
}

static bool
is_server_string(const struct config_generic *setting)
{
	return setting->vartype == PGC_STRING &&
		(setting->context == PGC_POSTMASTER || setting->context == PGC_SIGHUP) &&
		(strchr(setting->name, '.') == NULL || fnmatch("mgrepl.*", setting->name, 0) == 0);
}

static bool
is_allowed(const char *name)
{
	return matches(harmless, name) ||
		(mgrepl_isolation_kind() == MG_ISOLATION_IN_PLACE && matches(own_in_place, name));
}

static List *
reset(List *auto_conf, const char *name, const char *value)
{
	if (mgrepl_isolation_has_chosen(name))
		return auto_conf;
	mgrepl_config_replace_at_start(name, value);
	return mgrepl_config_put(auto_conf, name, value);
}

void
mgrepl_isolation_reset_settings(void)
{
	List	   *auto_conf = mgrepl_config_read(PG_AUTOCONF_FILENAME, FATAL);
	int			n;
	struct config_generic **all = MgAllSettings(&n);

	for (int i = 0; i < n; i++)
	{
		const char *value;
		const char *initial;

		if (!is_server_string(all[i]) || is_allowed(all[i]->name))
			continue;
		value = *MgSettingOfType(string, all[i])->variable;
		initial = MgSettingOfType(string, all[i])->boot_val;
		if (initial == NULL)
			initial = "";
		if (value != NULL && strcmp(value, initial) != 0)
			auto_conf = reset(auto_conf, all[i]->name, initial);
	}

	/* WAL would accumulate without an archive, and the port would be the original's. */
	auto_conf = reset(auto_conf, "archive_mode", "off");
	auto_conf = reset(auto_conf, "mgrepl.http_port", "0");
	mgrepl_config_write_auto(auto_conf);
}
