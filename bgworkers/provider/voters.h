/*
 * bgworkers/provider/voters.h - the provider's part in the votes of absent members.
 *
 * Only the provider calls these functions.  core/voters.h has the protocol.
 */
#ifndef MGREPL_PROVIDER_VOTERS_H
#define MGREPL_PROVIDER_VOTERS_H

#include "postgres.h"

/* Passes a changed mgrepl.quorum to the core, and the names of absent members that are expelled. */
extern void mgrepl_voters_tend(void);

/* Publishes the rule and the absent members.  The caller holds status_lock. */
extern void mgrepl_voters_publish(void);

#endif							/* MGREPL_PROVIDER_VOTERS_H */
