/*
 * pg/util/extension.h - the name and version of this extension.
 */
#ifndef MGREPL_UTIL_EXTENSION_H
#define MGREPL_UTIL_EXTENSION_H

#include "postgres.h"

#define OWN_EXTENSION "mgrepl"
#define OWN_EXTENSION_HINT \
	"Call mgrepl.leave(), remove mgrepl from shared_preload_libraries, restart the server, " \
	"and then drop the extension."

/* Has the current database this version of the SQL objects, or a later one? */
extern bool mgrepl_extension_is_at_least(int major, int minor);

/* Has the current database SQL objects that this library does not support (sst/sql_version.h)? */
extern bool mgrepl_extension_is_outdated(void);

/* Raises an error with SQLSTATE 55000 if it has. */
extern void mgrepl_extension_reject_outdated(void);

#endif							/* MGREPL_UTIL_EXTENSION_H */
