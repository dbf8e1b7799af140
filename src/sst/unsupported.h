/*
 * sst/unsupported.h - the extensions that a replicated database cannot have.
 *
 * They write their own catalogs or storage directly, so the capture triggers miss the changes.
 * The server refuses them, and "mgreplctl init" looks for them before it restarts a server.
 */
#ifndef MG_SST_UNSUPPORTED_H
#define MG_SST_UNSUPPORTED_H

/* The elements of an array.  "columnar" is Hydra's fork of citus_columnar. */
#define MG_UNSUPPORTED_EXTENSIONS "citus", "citus_columnar", "columnar", "pglogical", "timescaledb"

/* Earlier releases accepted this one, so it does not prevent a bootstrap.  Its writes fail. */
#define MG_TOLERATED_EXTENSION "pglogical"

#endif							/* MG_SST_UNSUPPORTED_H */
