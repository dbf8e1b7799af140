/*
 * pg/isolation/marker.c - see marker.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/varlena.h"

#include "host/os/statefile.h"
#include "pg/isolation/marker.h"
#include "sst/isolated_file.h"

static struct
{
	char	   *items;			/* NULL: the server has started without the marker */
	size_t		len;
	char	   *allowed;		/* mgrepl.isolation_allows */
}			marker;

static bool
check_allowed(char **value, void **extra, GucSource source)
{
	List	   *names;

	if (SplitGUCList(pstrdup(*value), ',', &names))
		return true;
	GUC_check_errdetail("List syntax is invalid.");
	return false;
}

static void
read_marker(void)
{
	char	   *items = MemoryContextAllocZero(TopMemoryContext, MG_STATEFILE_BYTES_MAX + 1);
	mg_status	status = mg_statefile_read(MG_ISOLATED_FILE, items, MG_STATEFILE_BYTES_MAX,
										   &marker.len);

	if (status == MG_OK)
		marker.items = items;
	else if (status == MG_E_NOT_FOUND)
		pfree(items);
	else
		ereport(FATAL,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("mgrepl: could not read file \"%s\": %s", MG_ISOLATED_FILE,
						mg_status_name(status)),
				 errhint("Repeat mgreplctl restore.")));
}

void
mgrepl_isolation_define(void)
{
	DefineCustomStringVariable("mgrepl.isolation_allows",
							   "Libraries that may act outside a restored copy.",
							   "Their background workers and foreign-data wrappers run.",
							   &marker.allowed, "", PGC_POSTMASTER, GUC_LIST_INPUT, check_allowed,
							   NULL, NULL);
	read_marker();
}

MgIsolation
mgrepl_isolation_kind(void)
{
	if (likely(marker.items == NULL) || (access(MG_ISOLATED_FILE, F_OK) != 0 && errno == ENOENT))
		return MG_ISOLATION_NONE;
	if (strcmp(marker.items, MG_ISOLATED_IN_PLACE) == 0)
		return MG_ISOLATION_IN_PLACE;
	if (strcmp(marker.items, MG_ISOLATED_STAGING) == 0)
		return MG_ISOLATION_STAGING;
	return MG_ISOLATION_COPY;
}

/* Returns the rest of the first item after "previous" that has the prefix, or NULL. */
static const char *
next_item(const char *previous, const char *prefix)
{
	const char *end = marker.items + marker.len;

	for (const char *at = previous + strlen(previous) + 1; at < end; at += strlen(at) + 1)
		if (strncmp(at, prefix, strlen(prefix)) == 0)
			return at + strlen(prefix);
	return NULL;
}

const char *
mgrepl_isolation_item(const char *prefix, const char *key)
{
	return next_item(marker.items, psprintf("%s%s", prefix, key));
}

bool
mgrepl_isolation_has_chosen(const char *setting)
{
	for (const char *name = marker.items; (name = next_item(name, MG_ISOLATED_SETTING)) != NULL;)
		if (pg_strcasecmp(name, setting) == 0)
			return true;
	return false;
}

char *
mgrepl_isolation_library_name(const char *path)
{
	const char *slash = last_dir_separator(path);
	char	   *name = pstrdup(slash != NULL ? slash + 1 : path);
	char	   *suffix = strrchr(name, '.');

	if (suffix != NULL && strcmp(suffix, DLSUFFIX) == 0)
		*suffix = '\0';
	return name;
}

bool
mgrepl_isolation_allows(const char *library)
{
	List	   *names;
	ListCell   *cell;

	(void) SplitGUCList(pstrdup(marker.allowed), ',', &names);
	foreach(cell, names)
		if (strcmp(lfirst(cell), library) == 0)
			return true;
	return strcmp(library, "mgrepl") == 0;
}
