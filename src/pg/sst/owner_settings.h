/*
 * pg/sst/owner_settings.h - runs a table's functions as a session of its owner would.
 *
 * Functions in indexes are often declared IMMUTABLE although they use unqualified names or the
 * session's time zone.  Under a worker's fixed settings, they would fail or give other values.
 */
#ifndef MGREPL_SST_OWNER_SETTINGS_H
#define MGREPL_SST_OWNER_SETTINGS_H

#include "postgres.h"

/*
 * Calls step(relation) as the relation's owner, in a security-restricted operation.  The settings
 * are those with which that role logs in.  If a name is not found, the step is repeated with the
 * schemas of the relation, its functions and all extensions added to the path, except those in
 * which less privileged roles can create objects.
 *
 * For a worker, in a transaction with a snapshot.  Does nothing if the relation was dropped.
 */
extern void mgrepl_with_owner_settings(void (*step) (Oid), Oid relation);

#endif							/* MGREPL_SST_OWNER_SETTINGS_H */
