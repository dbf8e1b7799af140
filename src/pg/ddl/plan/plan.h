/*
 * pg/ddl/plan/plan.h - what is to be done with a utility statement.
 *
 * A plan looks at the parse tree and at the catalogs as they are now, and
 * changes nothing.  It keeps no locks; what it names may change until its keys
 * are reserved, so it is made again then, unless it is known to be current.
 */
#ifndef MGREPL_DDL_PLAN_H
#define MGREPL_DDL_PLAN_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "catalog/objectaddress.h"
#include "lib/stringinfo.h"
#include "nodes/parsenodes.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "pg/ddl/plan/statement_type.h"

/* Statements that compute rows: these travel, and no other node computes them. */
typedef enum DdlContents
{
	DDL_CONTENTS_NONE = 0,
	DDL_CONTENTS_REFRESH,		/* of a materialized view: nothing but the rows */
	DDL_CONTENTS_MATVIEW,		/* CREATE MATERIALIZED VIEW: runs WITH NO DATA elsewhere */
	DDL_CONTENTS_TABLE,			/* CREATE TABLE AS, SELECT INTO, LIKE a temporary table: a CREATE TABLE with the columns travels */
	DDL_CONTENTS_ALTERED,		/* ALTER TABLE: after a rewrite, runs on empty tables elsewhere */
	DDL_CONTENTS_IMPORTED		/* IMPORT FOREIGN SCHEMA: the definitions that come out of it travel */
} DdlContents;

typedef struct DdlPlan
{
	const char *sql;			/* what the statement was parsed from */
	const char *text;			/* its own part of that, if it changes definitions; else "" */
	const DdlStatementType *type;	/* its row in the table of statement types */
	Disposition what;
	bool		is_reusable;	/* it stays valid while SharedInvalidMessageCounter ... */
	uint64		invalidations;	/* ... has this value (pg/ddl/origin.c) */
	const char *why;			/* for REFUSED: ends a sentence that begins with the command's name */
	const char *hint;			/* for REFUSED */
	Oid			relid;			/* the table of ALTER TABLE */
	bool		partners;		/* may touch foreign keys: the tables at both ends are concerned */
	bool		keeps_names;	/* makes no name and frees none, and looks up those of tables only */
	bool		lets_write;		/* who writes to its tables goes on meanwhile */
	bool		lets_lock_rows; /* its locks admit the checks of foreign keys */
	bool		locks_late;		/* it waits for tables after work that must not be repeated */
	bool		unlogged;		/* about an unlogged table */
	DdlContents contents;
	char	   *travels;		/* what other nodes run instead of the statement; NULL: the statement */
	Oid			owner;			/* for CLUSTER by a role that may maintain the table, and not alter it: who says `travels`; else invalid */
	char	   *before;			/* what is to be replicated of it apart, as statements that are run before it; or NULL */
	bool		wide;			/* no other statement that defines something runs at the same time */
	bool		apart;			/* it defines nothing in the replicated database, and needs the names of roles only */
	bool		everything;		/* nor any writer, whatever the table */
	bool		queues;			/* its keys are locked in the lock service first (pg/ddl/queue.h) ... */
	uint32		locks_mark;		/* ... from this mgrepl_held_locks_mark() on */
	bool		by_name;		/* it takes names instead of schemas (name_keys.h) */
	bool		misses_relation;	/* it names a relation that does not exist */
	List	   *stopped;		/* OIDs: the relations whose writers its keys stop */
	List	   *reached;		/* OIDs: mgrepl_ddl_reached */
	List	   *held;			/* those of them that mgrepl_ddl_lock_reached has to lock */
	List	   *renamed;		/* OIDs: mgrepl_row_names_changed_by() */
	bool		empties_here;	/* TRUNCATE names a table whose rows only this node has */
	List	   *emptied;		/* OIDs: the tables that other nodes empty for it */
	bool		nothing;		/* IF [NOT] EXISTS finds nothing to do: LOCAL, as long as that is so */
	bool		script;			/* runs statements of its own, which are part of it */
	bool		mute;			/* and whose rows are not to be captured */
	int			n_here;			/* objects met that exist on this node only */
	List	   *temporary;		/* of ObjectAddress: the temporary ones among them, or their tables */
	int			n_everywhere;	/* objects met that exist on every node */
	mg_key	   *keys;
	uint32		n_keys;
	uint32		keys_cap;
	List	   *implied;		/* of mg_key *: further keys, only for the writeset (trees.c) */
	uint64	   *unknown;		/* hashes of those in "keys" that stand for tables which no other node knows yet */
	uint32		n_unknown;
	mg_key	   *reserve;		/* the others: who makes a table of the same name meets its schema's */
	uint32		n_reserve;
} DdlPlan;

/*
 * Functions for the "plan" column of the table of statement types.  These read the fields whose
 * offsets the row gives:
 */
extern void mgrepl_ddl_plan_relation(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_new_relation(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_new_name(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_type(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_object(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_any_object(DdlPlan *plan, Node *parsetree);

/* These serve one statement type each.  named.h and objects.h have more. */
extern void mgrepl_ddl_plan_create_table(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_create_schema(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_create_table_as(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_create_index(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_create_view(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_refresh(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_alter_table(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_statistics(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_explain(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_cluster(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_alter_database(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_reindex(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_create_trigger(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_create_sequence(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_alter_sequence(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_rename(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_set_schema(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_security_label(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_create_extension(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_alter_extension(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_extension_contents(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_alter_function(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_alter_operator_family(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_import_schema(DdlPlan *plan, Node *parsetree);

#endif							/* MGREPL_DDL_PLAN_H */
