/*
 * pg/catalog/object_facts.h - describes a database object as a list of hashes.
 *
 * The functions read system catalogs, and keep no lock on an existing object.  The conditions of
 * pg/catalog/row_hash.h apply.
 */
#ifndef MGREPL_CATALOG_OBJECT_FACTS_H
#define MGREPL_CATALOG_OBJECT_FACTS_H

#include "postgres.h"

#include "access/htup.h"
#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"
#include "utils/acl.h"

/* The aspects of an object.  These values are sent to other nodes. */
#define MG_ASPECT_DEFINITION	0x01	/* includes the owner */
#define MG_ASPECT_PRIVILEGES	0x02	/* of a role: its memberships */
#define MG_ASPECT_COMMENT		0x04	/* includes security labels */
#define MG_ASPECT_CONTENTS		0x08	/* see pg/ddl/reconcile/computed.h */

#define MG_ASPECTS_OF_CATALOG \
	(MG_ASPECT_DEFINITION | MG_ASPECT_PRIVILEGES | MG_ASPECT_COMMENT)

typedef struct MgFact
{
	int			aspect;
	const char *role;			/* for privileges, one fact per role; "" for PUBLIC and otherwise */
	uint64		hash;
} MgFact;

/* Returns true if objects of this catalog can be described. */
extern bool mgrepl_object_class_has_facts(Oid class);

/* Returns a copy of the catalog row of the object or column, or NULL if it does not exist. */
extern HeapTuple mgrepl_object_row(const ObjectAddress *object);

/*
 * Returns a list of MgFact for the given aspects.  If is_new, the facts of a relation include its
 * columns.  Indexes, constraints and triggers are always separate objects.
 */
extern List *mgrepl_object_facts(const ObjectAddress *object, HeapTuple row, int aspects,
								 bool is_new);

/* Returns a copy of the access control list of an object or column, or NULL if it has none. */
extern Acl *mgrepl_object_acl(const ObjectAddress *object, HeapTuple row);

/* Hashes such a list, whatever its order.  The list can be NULL, and is modified. */
extern uint64 mgrepl_acl_hash(Acl *acl);

/* Hashes the list of an object or column.  Returns 0 if it holds just the built-in defaults. */
extern uint64 mgrepl_object_privileges_hash(const ObjectAddress *object, HeapTuple row);

#endif							/* MGREPL_CATALOG_OBJECT_FACTS_H */
