/*
 * pg/access/records.h - the records of pg_hba.conf that admit the transfer role.
 *
 * MG_TRANSFER_RECORDS_FILE has the cluster's records (sst/login.h).  They go to the top of
 * pg_hba.conf, where no other record can hide them.  All functions raise an error if they fail.
 */
#ifndef MGREPL_ACCESS_RECORDS_H
#define MGREPL_ACCESS_RECORDS_H

#include "postgres.h"

/* Writes the file for a valid list of networks.  An empty list only records the demand for TLS. */
extern void mgrepl_records_create(const char *networks, bool requires_tls);

/* Changes or creates the file, so that this node and those that join it require TLS. */
extern void mgrepl_records_require_tls(void);

/*
 * Replaces earlier records in pg_hba.conf with those of the file, if this node has the role's
 * password.  Returns true if the server needs a reload.  Needs a transaction.
 */
extern bool mgrepl_records_install(void);

/* The same, but only if pg_hba.conf has no record for the role, so an operator's changes stay. */
extern bool mgrepl_records_restore(void);

#endif							/* MGREPL_ACCESS_RECORDS_H */
