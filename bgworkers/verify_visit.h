/*
 * bgworkers/verify_visit.h - the steps of verification that run in the table's database.
 *
 * The verifier runs them itself in the main database.  In any other one, a visitor
 * (pg/util/visit.h) takes its place: it holds the older snapshot, and hashes the piece.  Starting a
 * process costs more than most pieces, so one visitor serves all rounds of its database.  Between
 * rounds it has no transaction, and it is replaced if something has ended it.
 *
 * The verifier calls these functions in a transaction.  If that ends between arming and hashing,
 * or with an error in one of these functions, the visitor ends too.
 */
#ifndef MGREPL_VERIFY_VISIT_H
#define MGREPL_VERIFY_VISIT_H

#include "postgres.h"

#include "pg/admin/verify_piece.h"
#include "pg/util/visit.h"

/* ---- in this process's database ---- */

/* Takes the older snapshot, and returns mgrepl_verify_storage(). */
extern Oid	mgrepl_verify_arm_here(const MgVerifyPiece *piece);

/*
 * Removes the records of local writes that existed when this process armed for the first piece of
 * the table (an MgVerifyName).  Commits the transaction.
 */
extern void mgrepl_verify_forget_here(void *name);

/* ---- in another database ---- */

/* As mgrepl_verify_tables().  Raises an error if the visitor fails. */
extern List *mgrepl_verify_visit_tables(Oid database);

/* Returns a visitor that holds a snapshot, or NULL if it has not got one in time. */
extern MgVisit *mgrepl_verify_visit_arm(Oid database, const MgVerifyPiece *piece);

/* Hashes the piece with the turn's snapshot.  A failure leaves *result. */
extern void mgrepl_verify_visit_hash(MgVisit *visit, MgVerifyHashes *result);

/* As mgrepl_verify_forget_here(), in the visitor that has hashed the table. */
extern void mgrepl_verify_visit_forget(void *name);

/* Ends the idle visitor, if there is one.  The argument is unused. */
extern void mgrepl_verify_visit_end(void *arg);

/* The MgVisitor */
extern PGDLLEXPORT void mgrepl_verify_serve_here(void);

#endif							/* MGREPL_VERIFY_VISIT_H */
