/*
 * pg/sst/options.h - the libpq options of this node's connections to donors.
 */
#ifndef MGREPL_SST_OPTIONS_H
#define MGREPL_SST_OPTIONS_H

#include "postgres.h"

/* The options that the operator has specified. */
extern const char *mgrepl_sst_given_options(void);

/* Those with the cluster's defaults for the login and for TLS (sst/login.h), palloc'd. */
extern char *mgrepl_sst_options(void);

#endif							/* MGREPL_SST_OPTIONS_H */
