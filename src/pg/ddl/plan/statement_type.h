/*
 * pg/ddl/plan/statement_type.h - one row of the table of statement types.
 *
 * The table is in pg/ddl/statements.c, above the functions that it names.  Lower layers receive a
 * row as an argument or through DdlPlan.type.  Every column is optional: zero means "none" or "no".
 */
#ifndef MGREPL_DDL_PLAN_STATEMENT_TYPE_H
#define MGREPL_DDL_PLAN_STATEMENT_TYPE_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "storage/lockdefs.h"

typedef enum Disposition
{
	DDL_REFUSED = 0,
	DDL_LOCAL,
	DDL_REPLICATED
} Disposition;

struct DdlPlan;
struct DdlApplying;

typedef struct DdlStatementType
{
	/* Classification and keys (pg/ddl/plan/classify.c); the flags take effect after plan() */
	Disposition what;			/* the class, unless plan() changes it */
	bool		(*is_noop) (Node *parsetree);	/* IF [NOT] EXISTS finds nothing to do */
	void		(*plan) (struct DdlPlan *plan, Node *parsetree);	/* adds keys; may reclassify */
	bool		wide;			/* excludes all other DDL */
	bool		everything;		/* excludes all other DDL and all writers */
	bool		apart;			/* takes long, and no other statement needs to wait for it */

	/* Offsets of fields in the parse node.  No field has offset 0, where the node tag is. */
	size_t		relation;		/* RangeVar *: the relation that it names; may be NULL */
	size_t		name;			/* Node *: the name of the object */
	size_t		object_type;	/* ObjectType, in a statement for many kinds of objects */
	size_t		if_not_exists;	/* bool: an applier clears it */

	ObjectType	kind;			/* what "name" names, for mgrepl_ddl_plan_object() */

	/* On the origin */
	LOCKMODE	lock;			/* wait for sessions that block this lock on "relation" */
	void		(*wait) (Node *parsetree);	/* the same for any other set of locks */
	bool		waits_for_no_table; /* runs without the short lock timeout */
	bool		runs_query;		/* uses the transaction's snapshot instead of the latest */
	bool		loads_library;	/* runs without the session's dynamic_library_path */
	bool		inspect_if_replicated;	/* the objects that it creates are checked afterwards */
	bool		inspect_if_local;	/* the same, if it turns out to be local */
	bool		about_roles;	/* replicated from any database of the server */
	bool		goes_early;		/* other nodes may start it before COMMIT (pg/ddl/early.h) */
	bool		about_settings; /* allowed in every state of the node */

	/* On an applier (pg/ddl/run.c) */
	bool		(*before) (Node *parsetree, struct DdlApplying *applying);	/* false: done */
	void		(*after) (Node *parsetree); /* not called if before() returned false */
	bool		unrestricted;	/* runs without SECURITY_RESTRICTED_OPERATION */
	bool		foreign_options;	/* has options for a foreign-data wrapper's validator */
	bool		adds_constraints;	/* node-local rows are checked against them afterwards */
} DdlStatementType;

/* The field of a parse node at one of the offsets above, as an lvalue. */
#define DdlField(ctype, parsetree, offset) (*(ctype *) ((char *) (parsetree) + (offset)))

/* The relation that the statement names, or NULL. */
static inline RangeVar *
mgrepl_ddl_relation_field(const DdlStatementType *type, Node *parsetree)
{
	return type->relation != 0 ? DdlField(RangeVar *, parsetree, type->relation) : NULL;
}

#endif							/* MGREPL_DDL_PLAN_STATEMENT_TYPE_H */
