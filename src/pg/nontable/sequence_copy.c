/*
 * pg/nontable/sequence_copy.c - COPY FROM into a table whose identity column is left out.
 *
 * COPY evaluates defaults by itself, without the planner, and an identity column's
 * default calls no function that could be exchanged (pg/nontable/sequence.c).  So such a COPY
 * is begun by pg/patch/copy_from.h, and before the first row
 * the column gets an expression that draws from this node's numbers.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "commands/copy.h"
#include "commands/defrem.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg/nontable/sequence.h"
#include "pg/patch/copy_from.h"
#include "pg/util/compat.h"
#include "pg/writeset/late_rows.h"
#include "pg/writeset/ready.h"

/* A marker in the rows may ask for any column's default. */
static bool
has_default_marker(const CopyStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "default") == 0)
			return true;
	return false;
}

static bool
names_column(const List *columns, const char *name)
{
	ListCell   *lc;

	foreach(lc, columns)
		if (strcmp(strVal(lfirst(lc)), name) == 0)
			return true;
	return false;
}

bool
mgrepl_sequence_concerns_copy(const CopyStmt *stmt)
{
	Relation	rel;
	bool		concerns = false;

	if (!stmt->is_from || stmt->relation == NULL || (stmt->attlist == NIL && !has_default_marker(stmt)) || !mgrepl_ddl_is_replicated_here())
		return false;

	/* With the lock that COPY takes first of all: the name may be another table's behind the wait. */
	rel = relation_openrv_extended(stmt->relation, RowExclusiveLock, true);
	if (rel == NULL)
		return false;
	for (int i = 0; i < RelationGetNumberOfAttributes(rel) && !concerns; i++)
	{
		Form_pg_attribute att = TupleDescAttr(RelationGetDescr(rel), i);

		concerns = att->attidentity && !att->attisdropped &&
			(has_default_marker(stmt) || !names_column(stmt->attlist, NameStr(att->attname)));
	}
	relation_close(rel, NoLock);
	return concerns;
}

static Expr *
draw_from_block(Relation table, int column)
{
	Form_pg_attribute att = TupleDescAttr(RelationGetDescr(table), column);

	if (!att->attidentity)
		return NULL;
	return mgrepl_sequence_identity(MgIdentitySequence(RelationGetRelid(table), column + 1, false), att->atttypid);
}

typedef struct Work
{
	CopyFromState copy;
	uint64		rows;
} Work;

static void
copy_rows(void *arg)
{
	Work	   *work = arg;

	work->rows = CopyFrom(work->copy);
}

uint64
mgrepl_sequence_copy(const CopyStmt *stmt, const char *text)
{
	Work		work = {.copy = mgrepl_copy_from_begin(stmt, text, draw_from_block)};

	mgrepl_writing_during(copy_rows, &work);
	mgrepl_copy_from_end(work.copy);
	return work.rows;
}
