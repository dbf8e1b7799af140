/*
 * pg/sst/dump_operators.h - a statement of a dump finds the operators that its text cannot name.
 *
 * PostgreSQL writes IS DISTINCT FROM, NULLIF, CASE x WHEN and JOIN ... USING without the schema of their
 * operator, and a comparison of rows with that of its first one.  A dump is loaded with pg_catalog alone in
 * its search_path, so citext would be compared as text.
 *
 * mgrepl-sst-dump lists in a temporary table which operators the donor has in such places, for each table,
 * view, domain and function.  These are lent to pg_catalog while a statement about that object runs.
 */
#ifndef MGREPL_DUMP_OPERATORS_H
#define MGREPL_DUMP_OPERATORS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Before a statement of the session that loads a dump.  Returns the loans for mgrepl_operator_end_loans(). */
extern List *mgrepl_dump_lend_operators(Node *statement);

#endif							/* MGREPL_DUMP_OPERATORS_H */
