/*
 * pg/ddl/plan/trees.h - the tables that foreign keys connect to a table or a partition.
 */
#ifndef MGREPL_DDL_PLAN_TREES_H
#define MGREPL_DDL_PLAN_TREES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

typedef enum DdlPartners
{
	DDL_PARTNERS_ALL = 0,
	DDL_PARTNERS_OWN,			/* not those that a partition references because its parent does */
	DDL_PARTNERS_REFERENCING	/* only those that reference the table */
} DdlPartners;

/* The tables at the other ends of this table's foreign keys. */
extern List *mgrepl_ddl_partners(Oid relid, DdlPartners which);

/*
 * True for an ATTACH PARTITION that stops the writers at the other ends of the parent's foreign
 * keys only when PostgreSQL locks those tables, which is after it has built the indexes.
 */
extern bool mgrepl_ddl_locks_partners_late(const AlterTableStmt *stmt);

#endif							/* MGREPL_DDL_PLAN_TREES_H */
