/*
 * pg/ddl/plan/plan_int.h - what the files of the plan for a statement share:
 *
 *	 pg/ddl/plan/classify.c the steps that all statements have in common
 *	 pg/ddl/plan/plan.c     what is done with each kind of statement
 *	 pg/ddl/plan/named.c    ... that names objects which are there
 *	 pg/ddl/plan/objects.c  the keys of the objects that a statement is about, with what belongs to them
 *	 pg/ddl/plan/trees.c    ... in partition and inheritance trees
 *	 pg/ddl/plan/keys.c     the keys of single names and tables
 *	 pg/ddl/plan/triggers.c what the system has made, and no statement can name
 *
 * Nobody else's business; pg/ddl/plan/plan.h is the contract.
 */
#ifndef MGREPL_DDL_PLAN_INT_H
#define MGREPL_DDL_PLAN_INT_H

#include "postgres.h"

#include "core/writeset.h"
#include "pg/ddl/plan/plan.h"

/*
 * A statement with more keys takes the whole database.  Each key needs a local lock and a place
 * among MGREPL_RESERVED_MAX.
 */
#define DDL_KEYS_MAX 2000

/* ---- pg/ddl/plan/keys.c ---- */
extern void mgrepl_ddl_add_key(DdlPlan *plan, uint64 hash, mg_key_strength strength);
extern void mgrepl_ddl_add_name(DdlPlan *plan, const char *schema, const char *name, mg_key_strength strength);
extern void mgrepl_ddl_choose_reserved(DdlPlan *plan);
extern void mgrepl_ddl_add_relation_keys(DdlPlan *plan, Oid relid);
extern void mgrepl_ddl_add_renamed_keys(DdlPlan *plan, Oid relid, const char *name, const char *schema);
extern void mgrepl_ddl_add_new_table_keys(DdlPlan *plan, const char *schema, const char *table);

/* Stops the allocations from the owned sequences that the statement changes.  Needs "reached". */
extern void mgrepl_ddl_add_sequence_keys(DdlPlan *plan, Node *parsetree);

/* Does the plan have this key, or a stronger one? */
extern bool mgrepl_ddl_has_key(const DdlPlan *plan, mg_key key);

/* Takes the name of a relation, which is "table" or one of its indexes or sequences. */
extern void mgrepl_ddl_add_relation_name(DdlPlan *plan, Oid relid, Oid table);

/* Excludes the statements about the table's ancestors, but not those about its siblings. */
extern void mgrepl_ddl_share_ancestors(DdlPlan *plan, Oid relid);

/* ---- pg/ddl/plan/named.c ---- */
extern void mgrepl_ddl_plan_named_object(DdlPlan *plan, ObjectType type, RangeVar *relation, Node *object);

/* ---- pg/ddl/plan/objects.c ---- */
extern void mgrepl_ddl_on_relid(DdlPlan *plan, Oid relid);
extern void mgrepl_ddl_on_relation(DdlPlan *plan, RangeVar *rv);
extern void mgrepl_ddl_on_new_relation(DdlPlan *plan, RangeVar *rv);
extern void mgrepl_ddl_on_new_name(DdlPlan *plan, List *names);
extern void mgrepl_ddl_on_copied(DdlPlan *plan, Oid relid, const TableLikeClause *like);
extern void mgrepl_ddl_on_object(DdlPlan *plan, ObjectType type, Node *object);
extern void mgrepl_ddl_on_type(DdlPlan *plan, List *names);
extern void mgrepl_ddl_on_schemas(DdlPlan *plan, List *names);

/* Refuses a statement for all nodes that names a temporary object, where what it makes will not depend on that. */
extern void mgrepl_ddl_look_for_passing_names(DdlPlan *plan, Node *parsetree);

/* No relation or row type is made, changed or dropped meanwhile in a schema in which the statement may look for one. */
extern void mgrepl_ddl_on_schemas_used(DdlPlan *plan, const char *text);
extern void mgrepl_ddl_on_partner(DdlPlan *plan, RangeVar *rv);
extern void mgrepl_ddl_on_foreign_keys(DdlPlan *plan, List *constraints);

/* ---- pg/ddl/plan/trees.c ---- */

/* Orders the tables so that the keys of earlier ones imply as many others as possible. */
extern List *mgrepl_ddl_tops_first(const List *relids);

/* For a statement about the table and its descendants */
extern void mgrepl_ddl_add_tree_keys(DdlPlan *plan, Oid relid);

/* For a statement that drops a child.  PostgreSQL locks the parent in "mode". */
extern void mgrepl_ddl_add_parent_keys(DdlPlan *plan, Oid parent, LOCKMODE mode);

/*
 * The same for one that adds or detaches a child, and so copies the parent's foreign keys.
 * Returns false, and does nothing, unless the parent is a replicated table or partitioned index.
 */
extern bool mgrepl_ddl_on_parent(DdlPlan *plan, RangeVar *name, LOCKMODE mode);

/* ---- pg/ddl/plan/triggers.c ---- */
extern void mgrepl_ddl_look_for_systems_trigger(DdlPlan *plan, Node *parsetree);

/* ERROR, as PostgreSQL says it: TRIGGER ALL would reach one, other than that which captures rows. */
extern void mgrepl_ddl_require_no_systems_trigger(Oid relid);
extern void mgrepl_ddl_look_for_own_objects(DdlPlan *plan, Node *parsetree);

#endif							/* MGREPL_DDL_PLAN_INT_H */
