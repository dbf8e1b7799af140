/*
 * bgworkers/provider/causes.h - raises the conditions that explain why a node that has started is
 * outside the primary component, and those about other branches.
 */
#ifndef MGREPL_PROVIDER_CAUSES_H
#define MGREPL_PROVIDER_CAUSES_H

#include "postgres.h"

#include "core/node.h"
#include "pg/node/shmem.h"

/* Tests all of them.  The provider calls this just before it publishes "state". */
extern void mgrepl_provider_test_causes(MgNodeState state);

/* Returns the other branch that this node has heard of, if that has all of this node's commits. */
extern const mg_branch *mgrepl_provider_containing_branch(void);

/*
 * A file beside the log records why the node has lost its member identity.  It is removed when the
 * node is a member again, or is told to leave.  Load it at the start, before recording a cause.
 */
extern void mgrepl_identity_load_loss(void);
extern void mgrepl_identity_record_loss(const char *why);
extern void mgrepl_identity_forget_loss(void);

#endif							/* MGREPL_PROVIDER_CAUSES_H */
