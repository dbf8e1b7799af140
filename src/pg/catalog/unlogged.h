/*
 * pg/catalog/unlogged.h - which unlogged tables and sequences must become logged.
 *
 * The rows of an unlogged table are not replicated, so a cluster keeps only the *exempt* ones:
 * members of extensions, and relations that were created on one node only.  Any other one is
 * *pending*.  mgrepl.bootstrap() converts those that exist (pg/admin/adopt.h), and the converter
 * those that an earlier release has left (bgworkers/converter.h).  See docs/decisions/0142.
 *
 * The functions that take or return OIDs need a transaction.
 */
#ifndef MGREPL_CATALOG_UNLOGGED_H
#define MGREPL_CATALOG_UNLOGGED_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Defines mgrepl.debug_keep_unlogged.  For _PG_init(). */
extern void mgrepl_unlogged_define(void);

/* Do these rules apply?  Until an upgraded cluster has switched, those of release 1.7 do. */
extern bool mgrepl_unlogged_is_ruled_out(void);

/* Is it a pending table, partitioned table or sequence?  It need not be locked, or exist. */
extern bool mgrepl_unlogged_is_pending(Oid relid);

/* The OIDs of the current database's pending relations, with the sequences first */
extern List *mgrepl_unlogged_list_pending(void);

/* The OIDs of the table's foreign keys that reference other pending tables */
extern List *mgrepl_unlogged_references(Oid relid);

/*
 * A logged table cannot reference an unlogged one.  Returns a pending relation together with all
 * pending tables that it references, directly or not.  Except in a cycle, each one comes after
 * those that it references.
 */
extern List *mgrepl_unlogged_with_referenced(Oid relid);

/* Does an unlogged table have live rows on this node?  The caller has locked it. */
extern bool mgrepl_unlogged_has_rows(Oid relid);

/* Makes a partitioned table and its indexes logged.  PostgreSQL's SET LOGGED leaves them. */
extern void mgrepl_unlogged_convert_parent(Oid relid);

#endif							/* MGREPL_CATALOG_UNLOGGED_H */
