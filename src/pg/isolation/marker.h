/*
 * pg/isolation/marker.h - whether this server is isolated, and what its operator has allowed.
 *
 * The postmaster reads MG_ISOLATED_FILE once, and all processes inherit the contents.
 */
#ifndef MGREPL_ISOLATION_MARKER_H
#define MGREPL_ISOLATION_MARKER_H

#include "postgres.h"

typedef enum MgIsolation
{
	MG_ISOLATION_COPY = 0,
	MG_ISOLATION_IN_PLACE,		/* the recovery of a restore in place */
	MG_ISOLATION_STAGING,		/* a copy that has become a separate cluster */
	MG_ISOLATION_NONE
} MgIsolation;

#define MG_ISOLATION_HINT \
	"To allow it, add \"%s\" to mgrepl.isolation_allows, and restart the server."

/* From _PG_init, before the prefix is reserved.  Reads the marker; an unreadable one is FATAL. */
extern void mgrepl_isolation_define(void);

/* Accesses the file only if the server has started with it. */
extern MgIsolation mgrepl_isolation_kind(void);

/* Returns the rest of the marker's first item that begins with both strings, or NULL. */
extern const char *mgrepl_isolation_item(const char *prefix, const char *key);

/* Returns true if the marker lists the setting as chosen for this server. */
extern bool mgrepl_isolation_has_chosen(const char *setting);

/* Returns the name of a library without its directory and suffix, palloc'd. */
extern char *mgrepl_isolation_library_name(const char *path);

/* Is that name mgrepl's, or listed in mgrepl.isolation_allows? */
extern bool mgrepl_isolation_allows(const char *library);

#endif							/* MGREPL_ISOLATION_MARKER_H */
