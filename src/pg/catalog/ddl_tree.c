/*
 * pg/catalog/ddl_tree.c - what a statement's options say, read from its parse tree alone.
 */
#include "postgres.h"

#include "catalog/index.h"
#include "catalog/namespace.h"
#include "commands/defrem.h"

#include "pg/catalog/ddl_tree.h"
#include "pg/util/compat.h"

Node *
mgrepl_ddl_explained(Node *parsetree)
{
	Query	   *query = IsA(parsetree, ExplainStmt) ? castNode(Query, ((ExplainStmt *) parsetree)->query) : NULL;
	bool		analyze = false;
	ListCell   *lc;

	if (query == NULL || query->commandType != CMD_UTILITY || !IsA(query->utilityStmt, CreateTableAsStmt))
		return parsetree;
	foreach(lc, ((ExplainStmt *) parsetree)->options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "analyze") == 0)
			analyze = defGetBoolean(lfirst_node(DefElem, lc));
	return analyze ? query->utilityStmt : parsetree;
}

bool
mgrepl_ddl_reindexes_concurrently(Node *parsetree)
{
	ListCell   *lc;
	bool		concurrently = false;

	if (IsA(parsetree, ReindexStmt))
		foreach(lc, ((ReindexStmt *) parsetree)->params)
			if (strcmp(lfirst_node(DefElem, lc)->defname, "concurrently") == 0)
				concurrently = defGetBoolean(lfirst_node(DefElem, lc));
	return concurrently;
}

Oid
mgrepl_ddl_reindexed_table(const ReindexStmt *stmt)
{
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);

	return stmt->kind == REINDEX_OBJECT_INDEX ? IndexGetRelation(relid, true) : relid;
}

/*
 * Large tables get a constraint as NOT VALID, and are looked through behind that, so that nobody
 * waits.  All nodes hold new rows against it from the first statement on.
 */
bool
mgrepl_ddl_lets_write(const AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
		if (lfirst_node(AlterTableCmd, lc)->subtype != AT_ValidateConstraint)
			return false;
	return true;
}

/* The grammar allows no other command beside these. */
bool
mgrepl_ddl_changes_partitions(const AlterTableStmt *stmt)
{
	AlterTableType type = linitial_node(AlterTableCmd, stmt->cmds)->subtype;

	return type == AT_AttachPartition || type == AT_DetachPartition ||
		type == AT_DetachPartitionFinalize;
}

bool
mgrepl_ddl_sets_flags(const Node *stmt)
{
	static const AlterTableType types[] = {
		AT_EnableTrig, AT_EnableAlwaysTrig, AT_EnableReplicaTrig, AT_EnableTrigAll,
		AT_EnableTrigUser, AT_DisableTrig, AT_DisableTrigAll, AT_DisableTrigUser,
		AT_EnableRowSecurity, AT_DisableRowSecurity, AT_ForceRowSecurity, AT_NoForceRowSecurity,
		AT_DropNotNull, AT_ReplicaIdentity,
	};
	int			found = 0;
	ListCell   *lc;

	if (!IsA(stmt, AlterTableStmt))
		return false;
	foreach(lc, ((const AlterTableStmt *) stmt)->cmds)
		for (size_t i = 0; i < lengthof(types); i++)
			found += lfirst_node(AlterTableCmd, lc)->subtype == types[i];
	return found == list_length(((const AlterTableStmt *) stmt)->cmds);
}

bool
mgrepl_ddl_repack_has_option(Node *parsetree, const char *name)
{
	bool		is_on = false;
	ListCell   *lc;

	foreach(lc, IsA(parsetree, ClusterStmt) ? MgRepackOptions((ClusterStmt *) parsetree) : NIL)
		if (strcmp(lfirst_node(DefElem, lc)->defname, name) == 0)
			is_on = defGetBoolean(lfirst(lc));
	return is_on;
}
