/*
 * pg/catalog/unlogged_gate.h - refuses the use of a pending unlogged relation (unlogged.h).
 *
 * A node *closes* such a relation when it learns that another node has rows in it, and before it
 * tells another node that it has none.  That lasts until the relation is logged.  A table that is
 * empty here is refused too, because its rows may be elsewhere.  So the one node that has rows
 * serves them without interruption, even while a member is down.
 *
 * A session checks after it has locked the relation.  Close a relation under ShareLock, and no
 * session can write to it afterward.  Sessions with mgrepl.replicate = off are never refused.
 */
#ifndef MGREPL_CATALOG_UNLOGGED_GATE_H
#define MGREPL_CATALOG_UNLOGGED_GATE_H

#include "postgres.h"

#include "utils/relcache.h"

typedef enum MgUnloggedUse
{
	MG_UNLOGGED_WRITE = 0,
	MG_UNLOGGED_READ,			/* allowed with mgrepl.dirty_reads */
	MG_UNLOGGED_WRITTEN			/* the statement has run, and may have emptied the table itself */
} MgUnloggedUse;

/* Raises error 55000 if the session must not use this table or sequence, which it has locked. */
extern void mgrepl_unlogged_require_open(Relation relation, MgUnloggedUse use);

extern void mgrepl_unlogged_close(Oid relid);

/* Removes the records of all closed relations.  Call it when no database has a pending one. */
extern void mgrepl_unlogged_forget_closed(void);

/*
 * Writes the rows of an unlogged table to a file beside the writeset log, and logs its name.  An
 * applier calls this before a committed writeset replaces them.  Does nothing for an empty table.
 */
extern void mgrepl_unlogged_save_rows(Oid relid);

#endif							/* MGREPL_CATALOG_UNLOGGED_GATE_H */
