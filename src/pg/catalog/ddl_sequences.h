/*
 * pg/catalog/ddl_sequences.h - the owned sequences that a statement changes without naming them.
 *
 * A change is anything that an allocation of values must not cross: the sequence is dropped, or
 * gets another name, owner, file or definition.  The functions take no locks, and return OIDs.
 */
#ifndef MGREPL_CATALOG_DDL_SEQUENCES_H
#define MGREPL_CATALOG_DDL_SEQUENCES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Returns those of the tables that the statement names.  PostgreSQL locks these sequences. */
extern List *mgrepl_ddl_changed_sequences(Node *stmt);

/* Returns those that it might change in the tables of mgrepl_ddl_reached(). */
extern List *mgrepl_ddl_reached_sequences(Node *stmt, const List *reached);

#endif							/* MGREPL_CATALOG_DDL_SEQUENCES_H */
