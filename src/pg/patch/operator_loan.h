/*
 * pg/patch/operator_loan.h - makes an operator visible in pg_catalog for one statement.
 *
 * A loan is a second row of pg_operator, with the operator's own OID and the schema pg_catalog.
 * Only the index of names has that row.  This assumes that the parser takes only the OID from it,
 * so that expressions and dependencies refer to the real operator.  The transaction that makes the
 * row also deletes it, so no other session sees it.
 *
 * Probe: operator_loan.
 */
#ifndef MGREPL_PATCH_OPERATOR_LOAN_H
#define MGREPL_PATCH_OPERATOR_LOAN_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Returns "loans" with the new one.  There is none if pg_catalog already has such an operator. */
extern List *mgrepl_operator_lend(List *loans, Oid operator);

/* Call this before the transaction commits.  A rollback also ends the loans. */
extern void mgrepl_operator_end_loans(List *loans);

#endif							/* MGREPL_PATCH_OPERATOR_LOAN_H */
