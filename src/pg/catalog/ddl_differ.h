/*
 * pg/catalog/ddl_differ.h - would another node compute the same?
 */
#ifndef MGREPL_CATALOG_DDL_DIFFER_H
#define MGREPL_CATALOG_DDL_DIFFER_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "utils/relcache.h"

/* "sql" is the text that was parsed.  Functions that take it reject temporary objects. */

/* Has it rows in the database, or may a table that inherits from it? */
extern bool mgrepl_ddl_leads_to_rows(Relation rel);

/*
 * ALTER TYPE ... ADD ATTRIBUTE with CASCADE: would rows of the tables of this type get a domain
 * whose default or constraints differ between nodes?
 */
extern bool mgrepl_differ_new_attribute(Relation type, ColumnDef *attribute);

/* As a column's type such a name is no type, also if there is one of that name. */
extern bool mgrepl_ddl_is_serial_type(const TypeName *type);

/* ADD COLUMN: would the rows that are there already get values that differ between nodes? */
extern bool mgrepl_differ_new_column(const char *sql, Relation rel, const AlterTableStmt *stmt,
									 ColumnDef *column);

/* The same for ALTER COLUMN TYPE; the table's CHECK constraints are evaluated again then. */
extern bool mgrepl_differ_new_type(const char *sql, Relation rel, const char *name,
								   ColumnDef *column);
extern bool mgrepl_differ_new_expression(const char *sql, Relation rel, const AlterTableStmt *stmt,
										 const char *name, Node *raw);

/* Is this a valid CHECK constraint that another node could find violated? */
extern bool mgrepl_differ_validation(Oid constraint);

/*
 * Does it give numbers that are each node's own?  For what is kept in a table they travel; an index
 * holds those of its node.
 */
extern bool mgrepl_differ_shows_numbers(Node *expression);

/* The bound, as parsed, of a partition of `parent`; or NULL. */
extern bool mgrepl_differ_bound(const char *sql, RangeVar *parent, PartitionBoundSpec *bound);

/*
 * ERROR if the nodes would not agree on the partition of a row: in what CREATE TABLE or CREATE
 * SCHEMA has made (of ObjectAddress).
 */
extern void mgrepl_differ_require_partitions(const List *made);

/*
 * Why they would not, of a table that was there when the cluster was made: this type in its
 * partition key.  InvalidOid: they do.
 */
extern Oid	mgrepl_differ_type_without_place(Oid table);

/*
 * A row type in a partition key can get another attribute.  Before a statement: the partitioned
 * tables on which the nodes agree.  Behind it: ERROR if they no longer do.
 */
extern List *mgrepl_differ_with_places(List *relids);
extern void mgrepl_differ_require_places(List *relids);

/* ERROR if a new label of the enum would lead to such a table among `relids`. */
extern void mgrepl_differ_require_label(List *relids);

#endif							/* MGREPL_CATALOG_DDL_DIFFER_H */
