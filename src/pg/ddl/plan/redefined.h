/*
 * pg/ddl/plan/redefined.h - REINDEX of an index whose meaning a statement can have changed.
 */
#ifndef MGREPL_DDL_PLAN_REDEFINED_H
#define MGREPL_DDL_PLAN_REDEFINED_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Does the index use a function, operator class, row type or configuration that a user defines? */
extern bool mgrepl_ddl_index_has_definitions(Oid index);

/* What other nodes run for this REINDEX; NULL: it is this node's own. */
extern char *mgrepl_ddl_reindex_travels(ReindexStmt *stmt);

/*
 * Call for each index of a REINDEX that is this node's own.  If the index is older than one of its
 * definitions, returns the statement that must first rebuild it on all nodes, or raises an error.
 */
extern char *mgrepl_ddl_reindex_everywhere(ReindexStmt *stmt, Oid index);

/*
 * Call before an index, or all indexes of a table, are rebuilt on this node only.  Raises ERROR
 * 0A000 for an index that is older than one of its definitions.
 */
extern void mgrepl_ddl_refuse_outdated_index(Oid index);
extern void mgrepl_ddl_refuse_outdated_indexes(Oid table);

#endif							/* MGREPL_DDL_PLAN_REDEFINED_H */
