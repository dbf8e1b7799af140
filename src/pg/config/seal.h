/*
 * pg/config/seal.h - encrypts the values of secret cluster settings.
 *
 * Every role can read the catalog that holds the cluster's entries.  The key is derived from the
 * password verifier of the role MG_SEAL_ROLE, which is in pg_authid.  So it reaches all nodes and
 * backups in the same way as the entries do, and only roles that can read pg_authid have it.
 *
 * These functions need a transaction.
 */
#ifndef MGREPL_CONFIG_SEAL_H
#define MGREPL_CONFIG_SEAL_H

#include "postgres.h"

/* Returns the statement that creates the key, or NULL if it exists.  A superuser must run it. */
extern const char *mgrepl_seal_key_statement(void);

/* Returns the encrypted value, which begins with MG_SEAL_PREFIX.  The key must exist. */
extern const char *mgrepl_seal(const char *value);

/* Returns the original of such a value, or NULL if the key has been changed or removed. */
extern const char *mgrepl_unseal(const char *sealed);

#endif							/* MGREPL_CONFIG_SEAL_H */
