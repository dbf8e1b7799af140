/*
 * pg/ddl/concurrent/steps.c - CONCURRENTLY: statements that take several transactions.
 *
 * PostgreSQL commits inside of such a statement, so that nobody who reads or writes
 * the table is in its way, or waits for it.  Each of its transactions could end in
 * another way on each node.  So they are steps here, each of which all nodes run at
 * its place in the order.  Between them all nodes wait as one server does (errand.h).
 * A node that was not waited for lets nobody wait for a step: who is in its way there is
 * rolled back.
 *
 *	 DETACH PARTITION   the mark; FINALIZE (pg/ddl/concurrent/detach.c)
 *	 CREATE INDEX       an index that nobody uses yet; REINDEX INDEX, when all have built it (pg/ddl/concurrent/index.c)
 *	 DROP INDEX         not read any more; not written to; gone (pg/ddl/concurrent/index_drop.c)
 *
 * A statement that ends in between leaves what it leaves on one server, and the same
 * on all nodes.  Where one step is as good (indexes of unlogged tables, for example),
 * the statement runs without CONCURRENTLY.
 */
#include "postgres.h"

#include "access/xact.h"
#include "tcop/cmdtag.h"
#include "tcop/utility.h"

#include "pg/ddl/concurrent/detach.h"
#include "pg/ddl/concurrent/index.h"
#include "pg/ddl/concurrent/index_drop.h"
#include "pg/ddl/concurrent/steps.h"
#include "pg/util/compat.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ready.h"

static bool *
flag_of(Node *parsetree)
{
	ListCell   *lc;

	if (IsA(parsetree, IndexStmt))
		return &((IndexStmt *) parsetree)->concurrent;
	if (IsA(parsetree, DropStmt))
		return &((DropStmt *) parsetree)->concurrent;
	if (IsA(parsetree, AlterTableStmt))
		foreach(lc, ((AlterTableStmt *) parsetree)->cmds)
			if (lfirst_node(AlterTableCmd, lc)->subtype == AT_DetachPartition)
				return &castNode(PartitionCmd, lfirst_node(AlterTableCmd, lc)->def)->concurrent;
	return NULL;
}

bool
mgrepl_ddl_is_concurrent(Node *parsetree)
{
	bool	   *flag = flag_of(parsetree);

	return flag != NULL && *flag;
}

PlannedStmt *
mgrepl_ddl_without_concurrency(PlannedStmt *pstmt)
{
	PlannedStmt *one = copyObject(pstmt);

	*flag_of(one->utilityStmt) = false;
	return one;
}

void
mgrepl_ddl_refuse_concurrency_in_block(Node *parsetree, bool top_level)
{
	PreventInTransactionBlock(top_level,
							  psprintf("%s CONCURRENTLY", IsA(parsetree, AlterTableStmt) ? "ALTER TABLE ... DETACH" :
									   CreateCommandName(parsetree)));
}

bool
mgrepl_ddl_takes_steps(Node *parsetree)
{
	if (IsA(parsetree, ReindexStmt))
		return mgrepl_ddl_later_step || mgrepl_is_applier;
	if (!mgrepl_ddl_is_concurrent(parsetree))
		return false;
	switch (nodeTag(parsetree))
	{
		case T_IndexStmt:
			return mgrepl_index_is_made_in_steps((IndexStmt *) parsetree);
		case T_DropStmt:
			return mgrepl_index_is_dropped_in_steps((DropStmt *) parsetree);
		default:
			return mgrepl_ddl_detaches_concurrently(parsetree);
	}
}

void
mgrepl_ddl_run_step(Node *parsetree, const char *sql)
{
	if (IsA(parsetree, IndexStmt))
		mgrepl_index_make((IndexStmt *) parsetree, sql);
	else if (IsA(parsetree, ReindexStmt))
		mgrepl_index_make_valid((ReindexStmt *) parsetree);
	else if (IsA(parsetree, DropStmt))
		mgrepl_index_drop_step((DropStmt *) parsetree);
	else
		mgrepl_ddl_detach_mark((AlterTableStmt *) parsetree);
}

bool
mgrepl_ddl_is_last_step(Node *parsetree)
{
	/* That of CREATE INDEX is another statement. */
	return IsA(parsetree, IndexStmt) || (IsA(parsetree, DropStmt) && mgrepl_index_is_dead((DropStmt *) parsetree));
}

void
mgrepl_ddl_finish_steps(Node *parsetree)
{
	if (mgrepl_ddl_later_step)
		return;
	if (IsA(parsetree, IndexStmt))
		mgrepl_index_finish_make((IndexStmt *) parsetree);
	else if (IsA(parsetree, DropStmt))
		mgrepl_index_finish_drop((DropStmt *) parsetree);
	else
		mgrepl_ddl_detach_finish((AlterTableStmt *) parsetree);
}
