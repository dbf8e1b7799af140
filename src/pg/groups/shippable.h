/*
 * pg/groups/shippable.h - tells which parts of a query mean the same in a group.
 *
 * A group runs them as the owner of all shards, and has only those of the session's settings that
 * settings.h lists.
 */
#ifndef MGREPL_GROUPS_SHIPPABLE_H
#define MGREPL_GROUPS_SHIPPABLE_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* What is known to exist in the groups, besides built-in objects.  Start with zeros. */
typedef struct MgShippable
{
	List	   *types;			/* the user-defined types of the tables' columns */
	bool		with_extensions;	/* also the other objects of those types' extensions */
} MgShippable;

/* Adds the column types of a table that the groups have.  The table must be locked. */
extern void mgrepl_shippable_add_table(MgShippable *known, Oid relid);

extern bool mgrepl_shippable_type(Oid type, const MgShippable *known);

/* Examines a node, but not its children.  The tables of a Query are added to "known". */
extern bool mgrepl_shippable_node(Node *node, MgShippable *known);

#endif							/* MGREPL_GROUPS_SHIPPABLE_H */
