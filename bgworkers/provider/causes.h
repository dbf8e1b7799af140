/*
 * bgworkers/provider/causes.h - raises the conditions that explain why a node that has started is
 * outside the primary component.
 */
#ifndef MGREPL_PROVIDER_CAUSES_H
#define MGREPL_PROVIDER_CAUSES_H

#include "postgres.h"

#include "pg/node/shmem.h"

/* Tests all of them.  The provider calls this just before it publishes "state". */
extern void mgrepl_provider_test_causes(MgNodeState state);

#endif							/* MGREPL_PROVIDER_CAUSES_H */
