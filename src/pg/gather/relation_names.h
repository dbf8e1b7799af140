/*
 * pg/gather/relation_names.h - looks up the names of relations in any database of this node.
 */
#ifndef MGREPL_GATHER_RELATION_NAMES_H
#define MGREPL_GATHER_RELATION_NAMES_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef struct MgRelationName
{
	Oid			database;		/* invalid for a shared catalog */
	Oid			relid;
	const char *name;			/* qualified and quoted, in the encoding of its database */
} MgRelationName;

/*
 * Sets the names in a list of MgRelationName, without a check of privileges.  Each other database
 * needs a background worker.  A name stays NULL if none is available, if the relation is not
 * visible, or after two seconds in all.
 */
extern void mgrepl_relation_names(const List *relations);

/* An MgVisitor (pg/util/visit.h) */
extern PGDLLEXPORT void mgrepl_send_relation_names(void);

#endif							/* MGREPL_GATHER_RELATION_NAMES_H */
