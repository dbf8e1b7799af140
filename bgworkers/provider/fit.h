/*
 * bgworkers/provider/fit.h - keeps a node out of the cluster while its server does not fit its
 * data (pg/sst/own_fit.h).
 */
#ifndef MGREPL_PROVIDER_FIT_H
#define MGREPL_PROVIDER_FIT_H

#include "postgres.h"

/*
 * Call this before the core is made.  It waits until the server fits, or until the data is to be
 * replaced.  Returns false if the node must not resume its membership or replay its log.
 */
extern bool mgrepl_provider_wait_until_fit(void);

/*
 * Call this in each round, before the node may join by itself.  If the wait ended for a replacement
 * that has failed, the process exits, and its successor waits again.
 */
extern void mgrepl_provider_exit_if_unfit(void);

#endif							/* MGREPL_PROVIDER_FIT_H */
