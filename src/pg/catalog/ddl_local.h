/*
 * pg/catalog/ddl_local.h - what other nodes do not know: temporary objects.
 */
#ifndef MGREPL_CATALOG_DDL_LOCAL_H
#define MGREPL_CATALOG_DDL_LOCAL_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "nodes/parsenodes.h"

/* InvalidOid: it has none, or is gone.  Of statistics: their table's. */
extern Oid	mgrepl_ddl_schema_of(const ObjectAddress *object);

/*
 * The same; and for a part without a schema (a policy, a member of a family, default privileges)
 * that of the whole.
 */
extern Oid	mgrepl_ddl_home_of(const ObjectAddress *object);

/*
 * A table for values that are stored out of line, or its index: the name holds a number, another
 * one on each node.
 */
extern bool mgrepl_ddl_is_numbered_toast(Oid relid);

/* ERROR if the object, which a statement names, is such a one, or in a temporary schema. */
extern void mgrepl_ddl_require_permanent(const ObjectAddress *object);

/*
 * Follows pg_depend from these objects (a list of ObjectAddress) to what depends
 * on them: `visit` is told of each object and of its schema (InvalidOid if it has
 * none), and says whether to go on from there.
 */
extern void mgrepl_ddl_follow_dependents(List *start, bool (*visit) (const ObjectAddress *object,
										 Oid schema, void *arg),
										 void *arg);

/*
 * The relation that this is, or is a part of: a default, a trigger, a constraint; else InvalidOid.
 */
extern Oid	mgrepl_ddl_relation_of(const ObjectAddress *object);

/*
 * A function that takes or returns a temporary type: made already, or to be made.  It ends with the
 * session, and only this node has it.
 */
extern bool mgrepl_ddl_is_temporary_function(Oid function);
extern bool mgrepl_ddl_makes_temporary_function(const CreateFunctionStmt *stmt);
extern bool mgrepl_ddl_is_temporary_type(Oid type);
extern bool mgrepl_ddl_is_temporary_type_name(const TypeName *name);

/* Those of all sessions, as a list of ObjectAddress: each can be called by all. */
extern List *mgrepl_ddl_temporary_functions(void);

/*
 * Likewise statistics of which either the name or the table is temporary, not both.  Those about
 * this table; with InvalidOid about any.
 */
extern List *mgrepl_ddl_temporary_statistics(Oid relid);

/*
 * An applier drops such functions or statistics; false: the list is empty.  And such statistics of
 * this name, in any schema.
 */
extern bool mgrepl_ddl_drop_temporary(List *objects);
extern void mgrepl_ddl_free_statistics_name(const char *name);

/*
 * Is the name for new statistics taken by some about a temporary table?  Other nodes would find it
 * free.
 */
extern bool mgrepl_ddl_is_name_of_temporary_statistics(List *names);

/*
 * ERROR 0A000 if a permanent object depends on a temporary one of this session, or on such a
 * function of any session; or if one that was noted since the last call depends on any temporary
 * object, or on a TOAST table.
 */
extern void mgrepl_ddl_require_no_temporary(Node *stmt);

/*
 * Before a cluster begins: ERROR if a permanent object depends on a temporary one of any session.
 */
extern void mgrepl_ddl_require_none_on_temporary(void);

/* from object_access_hook */
extern void mgrepl_ddl_note_defined(Oid class, Oid object, int subid);

/*
 * Behind a statement that has made a temporary operator, type or function: ERROR 0A000 if it has
 * made or changed a permanent object beside.
 */
extern void mgrepl_ddl_require_nothing_beside(const char *command, const List *made);

/*
 * Behind a replicated statement: ERROR 0A000 if it has made a foreign key from replicated rows to
 * an unlogged partition.
 */
extern void mgrepl_ddl_require_common_references(const char *command, const List *made);

#endif							/* MGREPL_CATALOG_DDL_LOCAL_H */
