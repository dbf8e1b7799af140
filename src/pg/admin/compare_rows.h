/*
 * pg/admin/compare_rows.h - the SQL functions that hash, compare and repair the rows of a table.
 *
 * Each checks its caller's privileges, and then queries the table as its owner (util/as_owner.h).
 * They accept null arguments, because pg/hooks/compare_functions.c calls them for functions that
 * any role can declare.
 */
#ifndef MGREPL_COMPARE_ROWS_H
#define MGREPL_COMPARE_ROWS_H

#include "postgres.h"

#include "fmgr.h"

/* path_of(relation regclass) returns text */
extern PGDLLEXPORT Datum mgrepl_path_of(PG_FUNCTION_ARGS);

/* table_hash(relation regclass) returns text */
extern PGDLLEXPORT Datum mgrepl_table_hash(PG_FUNCTION_ARGS);

/* check_rows(relation regclass, buckets integer, among jsonb, keys jsonb) returns jsonb */
extern PGDLLEXPORT Datum mgrepl_check_rows(PG_FUNCTION_ARGS);

/* repair_read(relation regclass, keys jsonb) returns setof text */
extern PGDLLEXPORT Datum mgrepl_repair_read(PG_FUNCTION_ARGS);

/* repair_remove(relation regclass, keys jsonb) returns void */
extern PGDLLEXPORT Datum mgrepl_repair_remove(PG_FUNCTION_ARGS);

/* From the needs_fmgr hook: returns true if the function must not be inlined. */
extern bool mgrepl_compare_stays_a_call(Oid function);

#endif							/* MGREPL_COMPARE_ROWS_H */
