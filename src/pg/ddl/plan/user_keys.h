/*
 * pg/ddl/plan/user_keys.h - keys for the users of a function, type or schema.
 *
 * Other DDL can use an object without mentioning it: a table rewrite calls the functions of the
 * table's indexes, and these call others.  A change therefore also takes the names of the object's
 * users, which that DDL shares.  The users are the dependents in pg_depend, the functions whose
 * bodies mention the object, and the users of these (decision 0122).
 *
 * A function that returns false has found no narrow keys.  The statement must then stay wide.
 */
#ifndef MGREPL_DDL_PLAN_USER_KEYS_H
#define MGREPL_DDL_PLAN_USER_KEYS_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* What a statement does to an object.  Each level needs the keys of those before it. */
typedef enum DdlChange
{
	CHANGE_ROW,					/* a comment or a privilege that no user relies on */
	CHANGE_EXTENDS,				/* a new label of an enum */
	CHANGE_MEANING,
	CHANGE_NAME,				/* RENAME, SET SCHEMA, DROP, or other attributes of a row type */
	CHANGE_CASCADES				/* the same with CASCADE */
} DdlChange;

/* Takes existing functions or types (a list of ObjectAddress), and their users. */
extern bool mgrepl_ddl_take_with_users(DdlPlan *plan, const List *objects, DdlChange change);

/* Takes the users that a schema's objects have in other schemas. */
extern bool mgrepl_ddl_take_schema_users(DdlPlan *plan, Oid schema, DdlChange change);

/* Takes the name of a new function or type, and the users of those that it can replace or hide. */
extern bool mgrepl_ddl_take_namesakes(DdlPlan *plan, Oid schema, const char *name);

/* Excludes all DDL that can look up a name in the schema.  For objects that have no name keys. */
extern bool mgrepl_ddl_take_lookups(DdlPlan *plan, Oid schema);

/* Excludes the DDL that names the schema, or has it in its search path. */
extern void mgrepl_ddl_take_contents(DdlPlan *plan, const char *schema);

/* Excludes the transactions whose rows contain this name (pg/writeset/names.h). */
extern void mgrepl_ddl_take_written_name(DdlPlan *plan, const char *schema, const char *name);

#endif							/* MGREPL_DDL_PLAN_USER_KEYS_H */
