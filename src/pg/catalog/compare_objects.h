/*
 * pg/catalog/compare_objects.h - the SQL functions with which mgreplctl check decides whether an
 * object is equal on all nodes.
 *
 * Any role may call them, so they cover only catalogs that any role can read.  They accept null
 * arguments, because pg/hooks/compare_functions.c calls them for functions that any role can
 * declare.
 */
#ifndef MGREPL_CATALOG_COMPARE_OBJECTS_H
#define MGREPL_CATALOG_COMPARE_OBJECTS_H

#include "postgres.h"

#include "fmgr.h"

/*
 * object_hash(catalog oid, object oid, subid integer) returns text
 *
 * Hashes the facts (object_facts.h) by which replicated DDL compares an object's definition and
 * privileges.  The result is null if the object does not exist or its catalog is not covered.
 */
extern PGDLLEXPORT Datum mgrepl_object_hash(PG_FUNCTION_ARGS);

/*
 * local_indexes() returns setof text
 *
 * The qualified names of the indexes that are recorded as created or dropped on this node only.
 */
extern PGDLLEXPORT Datum mgrepl_local_indexes(PG_FUNCTION_ARGS);

#endif							/* MGREPL_CATALOG_COMPARE_OBJECTS_H */
