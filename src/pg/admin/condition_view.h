/*
 * pg/admin/condition_view.h - the conditions and backup chains of all nodes that this node knows,
 * for the views, the metrics and the status page.
 *
 * These functions take status_lock, and need no transaction.
 */
#ifndef MGREPL_CONDITION_VIEW_H
#define MGREPL_CONDITION_VIEW_H

#include "pg/condition/list.h"

typedef struct MgNodeFinding
{
	const char *node;			/* NULL: it concerns the cluster */
	bool		is_self;
	const MgFinding *finding;
} MgNodeFinding;

/* Returns a list of MgNodeFinding: this node's, the other members', and the absent nodes'. */
extern List *mgrepl_conditions_everywhere(void);

/* The codes of this node's conditions, separated by commas, or NULL */
extern char *mgrepl_condition_codes(void);

typedef struct MgNodeChain
{
	const char *node;
	bool		is_self;
	MgBackupChain chain;
} MgNodeChain;

/* Returns a palloc'd MgNodeChain for this node, and for each other data node that it knows. */
extern List *mgrepl_chains_everywhere(void);

#endif							/* MGREPL_CONDITION_VIEW_H */
