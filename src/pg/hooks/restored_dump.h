/*
 * pg/hooks/restored_dump.h - keeps a restored dump from replacing the state of a live cluster.
 *
 * A cluster keeps some of its state in ordinary objects, so dumps contain it.  That state is older
 * than the cluster's, or belongs to another cluster.  A member therefore skips these statements:
 *
 *	- the removal of the extension from the main database
 *	- all that concerns the main database's schema mgrepl_admission, which holds the node keys
 *	- the rows of that schema's table, and those of the commit tokens, in every database
 *	- the settings of the role mgrepl_admin: cluster settings, access rules and cluster slots
 *	- the attributes and passwords of the logins for state transfers
 *
 * Only a client's own statements are skipped, and only on their origin, so other members may run
 * an earlier release.  With mgrepl.replicate off, as in a join by dump, nothing is skipped.
 */
#ifndef MGREPL_HOOKS_RESTORED_DUMP_H
#define MGREPL_HOOKS_RESTORED_DUMP_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "parser/parse_node.h"

/*
 * Returns true if a top-level utility statement must not run.  The data of a skipped COPY has then
 * been read.  Raises an error for DROP ROLE of this node's login for state transfers.
 */
extern bool mgrepl_restored_dump_skips(Node *statement);

/* After parse analysis: changes a skipped INSERT in place, so that it inserts no row. */
extern void mgrepl_restored_dump_filter_insert(const ParseState *pstate, Query *query);

#endif							/* MGREPL_HOOKS_RESTORED_DUMP_H */
