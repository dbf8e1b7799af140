/*
 * pg/node/prepared_list.h - reads PostgreSQL's list of prepared transactions.
 */
#ifndef MGREPL_NODE_PREPARED_LIST_H
#define MGREPL_NODE_PREPARED_LIST_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef struct MgPreparedEntry
{
	TransactionId xid;
	const char *name;
	Oid			owner;
	Oid			database;
} MgPreparedEntry;

/* Returns the MgPreparedEntry of all databases, in the current memory context. */
extern List *mgrepl_prepared_list(void);

typedef struct MgPreparedXact
{
	TransactionId xid;
	Oid			owner;
	Oid			database;
	int			all;			/* if there is none of that name: how many others, */
	int			here;			/* and of this database */
} MgPreparedXact;

/* Returns true and fills *found if a prepared transaction has this name. */
extern bool mgrepl_prepared_find(const char *name, MgPreparedXact *found);

/* Is there any in this database? */
extern bool mgrepl_prepared_any(void);

/* Room beyond max_connections: any node can be asked to prepare what another one does. */
#define MG_PREPARED_SPARE	64

#endif							/* MGREPL_NODE_PREPARED_LIST_H */
