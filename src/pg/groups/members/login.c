/*
 * pg/groups/members/login.c - see login.h.
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"

#include "host/os/user_files.h"
#include "pg/groups/members/login.h"
#include "pg/node/shmem.h"

#define OPTIONS_MAX		80

/* The first five are those that postgres_fdw would set.  A session overrides some. */
#define SETTINGS \
	"-c search_path=pg_catalog -c timezone=GMT -c datestyle=ISO -c intervalstyle=postgres " \
	"-c extra_float_digits=3 -c standard_conforming_strings=on -c client_min_messages=warning " \
	"-c lock_timeout=0 -c client_connection_check_interval=1s " \
	"-c tcp_keepalives_idle=10 -c tcp_keepalives_interval=2 " \
	"-c default_transaction_isolation=read\\ committed " \
	"-c mgrepl.mode=transparent -c mgrepl.durability=majority -c mgrepl.dirty_reads=off"

char *
mgrepl_remote_own_name(void)
{
	static NameData name;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].self)
			namestrcpy(&name, mgrepl_shared->members[i].name);
	LWLockRelease(mgrepl_shared->status_lock);
	return NameStr(name);
}

static bool
is_libpq_option(const char *keyword)
{
	static PQconninfoOption *known = NULL;

	if (known == NULL)
		known = PQconninfoParse("", NULL);
	for (const PQconninfoOption *option = known; option && option->keyword; option++)
		if (strcmp(option->keyword, keyword) == 0)
			return true;
	return known == NULL;
}

PGconn *
mgrepl_login_start(const MgGroupDefinition *definition, const MgGroupAddress *address,
				   MgLoginKind kind, const char *session_settings)
{
	const char *keywords[OPTIONS_MAX] = {"keepalives_idle", "keepalives_interval",
		"tcp_user_timeout"};
	const char *values[OPTIONS_MAX] = {"10", "2", "20000"};
	char		settings[4096] = SETTINGS;
	char		name[2 * NAMEDATALEN] = "mgrepl_groups";	/* a drain spares this prefix */
	int			n = 3;
	PGconn	   *conn;
	ListCell   *cell;

	foreach(cell, definition->options)
	{
		DefElem    *option = lfirst(cell);
		const char *value = strVal(option->arg);

		if (!is_libpq_option(option->defname) || mgrepl_definition_is_list(option->defname) ||
			n >= OPTIONS_MAX - 8)
			continue;
		if (strcmp(option->defname, "options") == 0)
			snprintf(settings, sizeof(settings), "%.1024s %s", value, SETTINGS);
		keywords[n] = option->defname;
		values[n++] = value;
	}
	keywords[n] = "host";
	values[n++] = address->host;
	keywords[n] = "hostaddr";
	values[n++] = address->hostaddr;
	keywords[n] = "port";
	values[n++] = address->port;
	if (kind == MG_LOGIN_PROBE)
		strlcat(name, " probe", sizeof(name));
	if (kind == MG_LOGIN_SESSION)
	{
		char		cluster[9] = "";

		/* Several query clusters can share a group, and have nodes of the same name. */
		LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
		(void) hex_encode((const char *) &mgrepl_shared->uuid, 4, cluster);
		LWLockRelease(mgrepl_shared->status_lock);
		snprintf(name, sizeof(name), MG_REMOTE_PREFIX "%s %d %s", cluster, MyProcPid,
				 mgrepl_remote_own_name());
		strlcat(settings, session_settings, sizeof(settings));
	}
	keywords[n] = "application_name";
	values[n++] = name;
	keywords[n] = "options";
	values[n++] = settings;
	keywords[n] = "client_encoding";
	values[n++] = GetDatabaseEncodingName();
	keywords[n] = "target_session_attrs";
	values[n] = kind == MG_LOGIN_PROBE ? "any" : "read-write";
	mg_user_files_choose();
	conn = PQconnectStartParams(keywords, values, false);

	/* Only the verbose message of a failed login has its SQLSTATE. */
	(void) PQsetErrorVerbosity(conn, PQERRORS_VERBOSE);
	return conn;
}
