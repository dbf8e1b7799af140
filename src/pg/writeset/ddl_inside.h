/*
 * pg/writeset/ddl_inside.h - which kind of statement this process is inside of, and what that means
 * for the rows that it writes.
 */
#ifndef MGREPL_WRITESET_DDL_INSIDE_H
#define MGREPL_WRITESET_DDL_INSIDE_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "utils/relcache.h"

/* What this process is inside of. */
typedef struct DdlInside
{
	bool		definition;		/* a statement that makes, changes or drops something */
	bool		script;			/* a statement whose own statements are part of it */
	bool		import;			/* IMPORT FOREIGN SCHEMA */

	/* a statement that other nodes run as well, with all that it calls */
	bool		everywhere;

	/* ... and that computes an index: its functions are called on every node */
	bool		index;

	/* OIDs: the tables that such a statement changes, if it is ALTER TABLE or ALTER TYPE */
	List	   *altered;
	List	   *restarted;		/* OIDs: the sequences of a TRUNCATE ... RESTART IDENTITY */
	bool		trigger;		/* an event trigger that a statement of a script has fired */
	bool		travels;		/* a statement that is replicated */

	/* of a TRUNCATE that empties some tables on this node only; else NULL */
	const struct DdlPlan *empties;

	/* an applier looks at its own rows, and rolls back all that functions do meanwhile */
	bool		looks;
	bool		sorts;			/* a CLUSTER whose plan has found its index marked already */
	List	   *uncopied;		/* the indexes that its LIKE must not copy */
} DdlInside;

/* A table or materialized view that a query is filling. */
typedef struct DdlFilled
{
	/* with its schema; a function of the query may give it to another table */
	RangeVar   *name;
	Oid			relid;			/* invalid: it is not there yet */
	bool		is_told;		/* its definition travels as it was made, not as it was said */
	TransactionId told_by;		/* the (sub)transaction that has captured that */
	struct DdlFilled *outer;
} DdlFilled;

extern DdlFilled *mgrepl_ddl_filled;	/* the innermost; NULL: none */
extern DdlInside mgrepl_ddl_inside;

/*
 * A function that an applier has called has changed a row: ERROR, but in the script of an
 * extension, whose tables travel behind it.
 */
extern void mgrepl_ddl_refuse_rows_of_applier(Relation rel);

/*
 * Between steps: commits what is open.  The new transaction has no snapshot, so that it can wait
 * for others.  pg/util/catalog_write.h explains when the caller must push one.
 */
extern void mgrepl_ddl_next_transaction(void);

/* True while a later step of a CONCURRENTLY command runs, which a client could not request. */
extern bool mgrepl_ddl_later_step;

/* pg/hooks/utility.c: an index is built, or not any more; its functions cannot write. */
extern void mgrepl_ddl_computes_index(bool begins);

/*
 * The script of an extension changes a row of this table, and no trigger captures it: all of its
 * rows travel behind the statement.
 */
extern void mgrepl_ddl_script_begins(void);
extern void mgrepl_ddl_script_writes(Oid relid);
extern List *mgrepl_ddl_script_has_written(void);	/* those tables (OIDs), in a new list */

/* Objects that are made are appended here, as ObjectAddress; NULL: none is noted. */
extern List **mgrepl_ddl_made;

/*
 * A row is about to be captured: ERROR if each node that runs the present
 * statement would write such a row itself.
 */
extern void mgrepl_ddl_refuse_rows(void);

/*
 * ERROR if the present statement alters the row's table: other nodes would apply the row behind the
 * statement.
 */
extern void mgrepl_ddl_refuse_rows_of_altered(Oid relid);

/*
 * A value names this relation: ERROR if CREATE TABLE AS is filling it, and other nodes would get
 * the value before the table.
 */
extern void mgrepl_ddl_refuse_name_of_filled(Oid relid);

#endif							/* MGREPL_WRITESET_DDL_INSIDE_H */
