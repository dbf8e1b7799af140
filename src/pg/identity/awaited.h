/*
 * pg/identity/awaited.h - the guard of the condition "resuming".
 *
 * After mgrepl.resume(), the first view has one member, whose disk alone must not hold a commit.
 * So each node that takes part refuses writes unless its view has a majority of the former data
 * voters.  A view of two can shrink to one again, so that rule lasts until the view has as many
 * voters as before.  It does not apply under the quorum rule "members".
 *
 * The voters are in a file of the data.  They survive a restart and the loss of the writeset log,
 * and a state transfer passes them on.  Only the provider calls these functions.
 */
#ifndef MGREPL_IDENTITY_AWAITED_H
#define MGREPL_IDENTITY_AWAITED_H

#include "postgres.h"

#include "core/branch.h"
#include "core/wire.h"

/* The node's place in its cluster */
typedef struct MgMembership
{
	const mg_branch *branch;
	const mg_view *view;
	bool		is_member;
	bool		is_joining;
	bool		is_synced;
} MgMembership;

extern void mgrepl_awaited_load(void);

/*
 * Awaits these voters on the branch that will succeed the node's present one.  Returns false, and
 * logs the reason, if that could not be saved.
 */
extern bool mgrepl_awaited_begin(MgMembership node, const mg_view *voters);

/* Raises or clears the condition.  Call this before a new state or view is published. */
extern void mgrepl_awaited_tend(MgMembership node);

/*
 * Call this before a forced bootstrap, by which the operator continues without the other voters.
 * Returns true if this node was in a cluster that only waited for them, so nothing is left to do.
 */
extern bool mgrepl_awaited_give_up(MgMembership node);

#endif							/* MGREPL_IDENTITY_AWAITED_H */
