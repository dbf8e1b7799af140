/*
 * pg/groups/schema/matview.c - see matview.h.
 *
 * StoreViewQuery() stores the queries of both kinds of views.  It compares the columns, and
 * replaces the dependencies.
 */
#include "pg/groups/schema/matview.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/tablecmds.h"
#include "commands/view.h"
#include "parser/analyze.h"
#include "utils/lsyscache.h"

#include "pg/groups/map.h"
#include "pg/writeset/ready.h"

bool
mgrepl_matview_is_replacement(const Node *stmt)
{
	const ViewStmt *view = (const ViewStmt *) stmt;

	return IsA(stmt, ViewStmt) && view->replace && view->view->schemaname != NULL &&
		(mgrepl_is_applier || !mgrepl_map_forward_ddl) && mgrepl_map_has_groups() &&
		get_rel_relkind(RangeVarGetRelid(view->view, NoLock, true)) == RELKIND_MATVIEW;
}

void
mgrepl_matview_replace(const PlannedStmt *planned, const char *text)
{
	const ViewStmt *stmt = castNode(ViewStmt, planned->utilityStmt);
	RawStmt    *query = makeNode(RawStmt);
	Oid			view = RangeVarGetRelidExtended(stmt->view, AccessExclusiveLock, 0,
												RangeVarCallbackOwnsRelation, NULL);

	query->stmt = copyObjectImpl(stmt->query);
	query->stmt_location = planned->stmt_location;
	query->stmt_len = planned->stmt_len;
	StoreViewQuery(view, parse_analyze_fixedparams(query, text, NULL, 0, NULL), true);
	CommandCounterIncrement();
}
