/*
 * pg/followers/sub_rows.h - the replicated table that records how far each subscription has come.
 *
 * A subscription has one main row, whose "relation" is empty, and one row for each table:
 *
 *	lsn		the publisher's position after the last applied transaction, or of a table's copy
 *	fence	a random number; a worker may commit only while its row has the number that it set
 *	copier	the node that synchronizes the table, or NULL if the table follows the main row
 *
 * Subscriptions of the same name on different nodes share these rows.  All functions need a
 * transaction, and act as the bootstrap superuser.
 */
#ifndef MGREPL_FOLLOWERS_SUB_ROWS_H
#define MGREPL_FOLLOWERS_SUB_ROWS_H

#include "postgres.h"

#include "access/xlogdefs.h"

#define PROGRESS_SCHEMA		"mgrepl_subscriptions"
#define PROGRESS			PROGRESS_SCHEMA ".progress"

/* The parameters of a query.  $7 is this node's value for "copier". */
typedef struct MgSubRow
{
	const char *name;			/* $1 */
	Oid			subscription;	/* $2 */
	Oid			table;			/* $3; InvalidOid for the main row */
	XLogRecPtr	lsn;			/* $4 */
	int64		fence;			/* $5 */
	const char *text;			/* $6; may be NULL */
} MgSubRow;

/* Parts of queries */
#define PROGRESS_ROW \
	" subscription = $1 AND relation = CASE $3 WHEN 0 THEN '' ELSE $3::regclass::text END "
#define LOCAL_TABLES \
	" (SELECT srrelid, srrelid::regclass::text AS relation, srsubstate AS state" \
	"  FROM pg_subscription_rel JOIN pg_class c ON c.oid = srrelid" \
	"  WHERE srsubid = $2 AND relkind <> 'S') l "
#define LOCAL_SLOT " (SELECT subslotname::text COLLATE \"C\" FROM pg_subscription WHERE oid = $2) "
#define LOCAL_PUBLICATIONS \
	" ARRAY(SELECT unnest(subpublications) FROM pg_subscription WHERE oid = $2 ORDER BY 1) "

/* Raises an error if the table exists but cannot be trusted. */
extern bool mgrepl_sub_rows_exists(void);

/* Returns the first value of the result, or NULL.  "sql" must be a constant: its plan is kept. */
extern char *mgrepl_sub_rows_query(const MgSubRow *row, const char *sql);

/* Reads lsn and fence.  Returns false if there is no such row. */
extern bool mgrepl_sub_rows_read(MgSubRow *row);

/*
 * Creates the table and the main row if necessary, and adds the tables of the local subscription.
 * Returns true if it has added a table.
 */
extern bool mgrepl_sub_rows_register(const MgSubRow *row);

/* Locks the row and sets a new fence, which stops its present worker.  Reads lsn and fence. */
extern void mgrepl_sub_rows_claim(MgSubRow *row);

/* Raise an error if the local subscription would apply other changes than the rows describe. */
extern void mgrepl_sub_rows_check_options(const MgSubRow *row);
extern void mgrepl_sub_rows_check_tables(const MgSubRow *row);

#endif							/* MGREPL_FOLLOWERS_SUB_ROWS_H */
