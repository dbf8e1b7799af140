/*
 * bgworkers/verify_visit.h - the verifier's access to the other replicated databases.
 *
 * One visitor (pg/util/visit.h) serves one round, and takes the verifier's place in it: it holds
 * the older snapshot, and hashes the piece.  No process stays in a database between rounds.
 *
 * The verifier calls these functions in a transaction, whose end also ends the visitor.
 */
#ifndef MGREPL_VERIFY_VISIT_H
#define MGREPL_VERIFY_VISIT_H

#include "postgres.h"

#include "pg/admin/verify_piece.h"
#include "pg/util/visit.h"

/* As mgrepl_verify_tables().  Raises an error if the visitor fails. */
extern List *mgrepl_verify_visit_tables(Oid database);

/* Returns a visitor that holds a snapshot, or NULL if it has not got one in time. */
extern MgVisit *mgrepl_verify_visit_arm(Oid database, const MgVerifyPiece *piece);

/* Hashes the piece with the turn's snapshot, and ends the visit.  A failure leaves *result. */
extern void mgrepl_verify_visit_hash(MgVisit *visit, MgVerifyHashes *result);

/* The MgVisitors */
extern PGDLLEXPORT void mgrepl_verify_list_here(void);
extern PGDLLEXPORT void mgrepl_verify_hash_here(void);

#endif							/* MGREPL_VERIFY_VISIT_H */
