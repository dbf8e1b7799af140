/*
 * pg/config/preload.c - see preload.h.
 *
 * An entry in postgresql.auto.conf hides the one in postgresql.conf.  So unless the administrator
 * has set the list with ALTER SYSTEM, the entry is derived from postgresql.conf, and again after
 * each reload.  DERIVED holds a copy of a derived entry.  It is in the same file, so it also
 * reaches the nodes that are copied from this one.
 */
#include "postgres.h"

#include <unistd.h>

#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/varlena.h"

#include "pg/config/files.h"
#include "pg/config/preload.h"
#include "pg/node/shmem.h"

#define MARKER_FILE	"pgsql_tmp.mgrepl_member"
#define SETTING		"session_preload_libraries"
#define DERIVED		"mgrepl_guard.derived"	/* also in cli/maintenance/uninstall.c */

/* ---- lists of libraries ---- */

/* PostgreSQL loads nothing from a list with a syntax error. */
static List *
split(const char *libraries)
{
	List	   *names = NIL;

	if (libraries == NULL || !SplitDirectoriesString(pstrdup(libraries), ',', &names))
		return NIL;
	return names;
}

static bool
names_mgrepl(const char *path)
{
	const char *slash = last_dir_separator(path);
	const char *file = slash != NULL ? slash + 1 : path;

	return strcmp(file, "mgrepl") == 0 || strcmp(file, "mgrepl" DLSUFFIX) == 0;
}

const char *
mgrepl_preload_find(const char *libraries)
{
	ListCell   *cell;

	foreach(cell, split(libraries))
		if (names_mgrepl(lfirst(cell)))
			return lfirst(cell);
	return NULL;
}

static const char *
append(const char *libraries, const char *name)
{
	return psprintf("%s%s%s", libraries, libraries[0] != '\0' ? ", " : "", quote_identifier(name));
}

const char *
mgrepl_preload_others(const char *libraries)
{
	const char *rest = "";
	ListCell   *cell;

	foreach(cell, split(libraries))
		if (!names_mgrepl(lfirst(cell)))
			rest = append(rest, lfirst(cell));
	return rest;
}

/* The spelling is that of shared_preload_libraries, because another path can be another build. */
static const char *
with_mgrepl(const char *libraries)
{
	const char *name = mgrepl_preload_find(shared_preload_libraries_string);

	return append(mgrepl_preload_others(libraries), name != NULL ? name : "mgrepl");
}

/* ---- the guard ---- */

/* Returns the list that the administrator has set with ALTER SYSTEM, or NULL. */
static const char *
own_list(const List *auto_conf)
{
	const char *list = mgrepl_config_value(auto_conf, SETTING);
	const char *derived = mgrepl_config_value(auto_conf, DERIVED);

	return list != NULL && derived != NULL && strcmp(list, derived) == 0 ? NULL : list;
}

List *
mgrepl_preload_without_guard(List *auto_conf)
{
	const char *own = own_list(auto_conf);

	if (own == NULL)
		return mgrepl_config_put(auto_conf, SETTING, NULL);
	mgrepl_config_find(auto_conf, SETTING)->value = pstrdup(mgrepl_preload_others(own));
	return auto_conf;
}

static void
write_entries(List *auto_conf, const char *list, const char *derived)
{
	mgrepl_config_write_auto(mgrepl_config_put(mgrepl_config_put(auto_conf, SETTING, list),
											   DERIVED, derived));
}

/* Returns true if a derived list has changed. */
static bool
update_entries(void)
{
	List	   *auto_conf = mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR);
	const char *present = mgrepl_config_value(auto_conf, SETTING);
	const char *own = own_list(auto_conf);
	const char *wanted;

	if (own != NULL)
	{
		if (mgrepl_preload_find(own) == NULL)
			write_entries(auto_conf, with_mgrepl(own), NULL);
		return false;
	}
	wanted = with_mgrepl(mgrepl_config_value(mgrepl_config_read(ConfigFileName, DEBUG3), SETTING));
	if (present != NULL && strcmp(present, wanted) == 0)
		return false;
	write_entries(auto_conf, wanted, wanted);
	return present != NULL;
}

bool
mgrepl_preload_is_guarded(void)
{
	return access(MARKER_FILE, F_OK) == 0;
}

bool
mgrepl_preload_guard(void)
{
	bool		needs_reload = false;

	/* The state is read under the lock, so that this cannot undo mgrepl_preload_unguard(). */
	LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
	if (mgrepl_node_state() != MG_NODE_OPEN && !mgrepl_preload_is_guarded() &&
		pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES)
		mgrepl_config_write(MARKER_FILE, "# This server is a member of an mgrepl cluster.\n", NIL);
	if (mgrepl_preload_is_guarded())
		needs_reload = update_entries();
	LWLockRelease(AutoFileLock);
	return needs_reload;
}

void
mgrepl_preload_unguard(void)
{
	List	   *auto_conf;
	const char *own;

	LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
	if (mgrepl_preload_is_guarded())
		(void) durable_unlink(MARKER_FILE, ERROR);
	auto_conf = mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR);
	own = own_list(auto_conf);
	if (mgrepl_preload_find(mgrepl_config_value(auto_conf, SETTING)) != NULL)
		write_entries(auto_conf, own != NULL ? mgrepl_preload_others(own) : NULL, NULL);
	LWLockRelease(AutoFileLock);
}
