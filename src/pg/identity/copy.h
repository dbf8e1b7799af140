/*
 * pg/identity/copy.h - recognizes a copy of a node, so that it can be read and is called a copy.
 *
 * A copy has its original's name, addresses and paths.  The remedies for a node with wrong settings
 * or a lost key would make it compete with that original, so it gets the condition "duplicate".
 * Only the provider calls these functions, outside a transaction.
 */
#ifndef MGREPL_IDENTITY_COPY_H
#define MGREPL_IDENTITY_COPY_H

#include "postgres.h"

#include "core/wire.h"
#include "pg/condition/table.h"

/* What the provider knows about a node that is outside the cluster */
typedef struct MgOutsider
{
	const mg_view *last_view;
	const char *address;
	bool		has_key;
	bool		is_key_listed;	/* under this node's name */
	bool		has_seeds;
} MgOutsider;

/* Returns why the node is a copy, or NULL if it may be a member or a new node. */
extern const char *mgrepl_copy_evidence(MgOutsider node);

/*
 * The provider cannot start because of this condition.  If a copy on another machine would have it,
 * this tells the sessions that the data belongs to a cluster, so that they can read it.
 */
extern void mgrepl_copy_note_blocked_start(MgCondition condition);

#endif							/* MGREPL_IDENTITY_COPY_H */
