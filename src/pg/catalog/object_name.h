/*
 * pg/catalog/object_name.h - which objects are compared between nodes, and under which name.
 *
 * Names depend on search_path and quote_all_identifiers, so the caller must fix both.
 */
#ifndef MGREPL_CATALOG_OBJECT_NAME_H
#define MGREPL_CATALOG_OBJECT_NAME_H

#include "postgres.h"

#include "access/htup.h"
#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"

/* The name of the trigger that captures a table's rows.  PostgreSQL appends "_" and an OID. */
#define MGREPL_CAPTURE_TRIGGER	"00_mgrepl_capture"

/* The name of an object on every node, as pg_get_object_address() takes it */
typedef struct MgObjectName
{
	char	   *type;
	List	   *name;
	List	   *args;
} MgObjectName;

/*
 * Returns NULL for an object that is not compared: one that is temporary, belongs to the system or
 * to mgrepl, or is an internal part of another.  "row" is its catalog row.
 */
extern MgObjectName *mgrepl_object_name(const ObjectAddress *object, HeapTuple row);

extern uint64 mgrepl_object_name_hash(const MgObjectName *name);

/* Returns true for an index, including a partitioned one. */
extern bool mgrepl_relation_is_index(Oid relid);

#endif							/* MGREPL_CATALOG_OBJECT_NAME_H */
