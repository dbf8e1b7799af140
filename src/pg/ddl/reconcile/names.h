/*
 * pg/ddl/reconcile/names.h - what PostgreSQL makes up a name for has the same one on all nodes.
 */
#ifndef MGREPL_DDL_RECONCILE_NAMES_H
#define MGREPL_DDL_RECONCILE_NAMES_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "pg/ddl/reconcile/digest.h"

/* A new object as its origin describes it: see pg/ddl/reconcile/digest.c. */
typedef struct MgDefinition
{
	char		type[NAMEDATALEN];
	List	   *name;			/* of char * */
	uint64		hash;
	const mg_reader *result;	/* the statement's MG_MESSAGE_RESULT, or NULL */
} MgDefinition;

/*
 * Renames what the last statement has made here; an index of this node alone makes way.  With
 * !same_version hashes say nothing.
 */
extern void mgrepl_ddl_take_names(const MgTouched *made, List *definitions, bool same_version);

/* Returns true if that function would rename an object. */
extern bool mgrepl_ddl_names_differ(const MgTouched *made, List *definitions, bool same_version);

#endif							/* MGREPL_DDL_RECONCILE_NAMES_H */
