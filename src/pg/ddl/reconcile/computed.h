/*
 * pg/ddl/reconcile/computed.h - hashes the data that each node computes for a DDL statement.
 *
 * The hashes do not depend on the order of the rows.  Call these functions directly after the
 * statement, under its settings, and while its locks are held.  Each returns false if there is
 * nothing that must be equal on all nodes, as for an unlogged table or values that contain OIDs.
 */
#ifndef MGREPL_DDL_RECONCILE_COMPUTED_H
#define MGREPL_DDL_RECONCILE_COMPUTED_H

#include "postgres.h"

#include "access/attnum.h"
#include "fmgr.h"

/* Hashes the values of one type in the same way on all nodes */
typedef struct MgHasher
{
	struct MgCodec *codec;
	bool		as_text;
	FmgrInfo	output;			/* if as_text */
} MgHasher;

/* Returns false if equal values of this type can differ between nodes. */
extern bool mgrepl_hasher_init(MgHasher *hasher, Oid declared);

/* Returns "hash" combined with the value.  Leaks into the current memory context. */
extern uint64 mgrepl_hasher_mix(uint64 hash, MgHasher *hasher, Datum value, bool isnull);

/* Hashes the values of a column.  Scans the table. */
extern bool mgrepl_computed_column(Oid relid, AttrNumber attnum, uint64 *hash);

/* Hashes the value that a new column has in existing rows, if the table was not rewritten. */
extern bool mgrepl_computed_missing_value(Oid relid, AttrNumber attnum, uint64 *hash);

#endif							/* MGREPL_DDL_RECONCILE_COMPUTED_H */
