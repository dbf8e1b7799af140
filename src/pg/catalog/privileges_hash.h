/*
 * pg/catalog/privileges_hash.h - hashes all privileges of a database, for background verification.
 *
 * The hashes cover the access control lists of objects and columns, and default privileges.  They
 * depend neither on OIDs nor on the order of grants.  Temporary objects, system objects, mgrepl's
 * own schema and tablespaces are left out.  No user code runs.
 */
#ifndef MGREPL_CATALOG_PRIVILEGES_HASH_H
#define MGREPL_CATALOG_PRIVILEGES_HASH_H

#include "postgres.h"

#include "utils/snapshot.h"

typedef struct MgPrivilegesHash
{
	/* An object that has only the built-in default privileges adds nothing to these two. */
	uint64		privileges;
	uint64		of_extensions;	/* their scripts can differ between packages */

	/* The names of all roles, and the names and owners of all objects */
	uint64		objects;
} MgPrivilegesHash;

/*
 * Fills *result.  with_server adds role memberships and the privileges on parameters.  Returns
 * false if it is not done by deadline_us (pg/util/clock.h).
 *
 * The snapshot must be active.  Names come from the current catalogs, so the caller must discard
 * the result after concurrent DDL, which can also cause an error.
 */
extern bool mgrepl_privileges_hash(Snapshot snapshot, bool with_server, int64 deadline_us,
								   MgPrivilegesHash *result);

#endif							/* MGREPL_CATALOG_PRIVILEGES_HASH_H */
