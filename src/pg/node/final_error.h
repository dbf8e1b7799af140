/*
 * pg/node/final_error.h - errors that no exception handler can cancel.
 *
 * mgrepl raises some errors below a user's function that one server would not raise there.  A
 * handler that caught one would go on with a wrong result, and could store it.  Such an error is
 * therefore "final": it ends the client's statement, and the client receives it unchanged.  After
 * that, the client can roll back to a savepoint as after any other error.
 *
 *	NONE	-> RAISED	mgrepl_errfinal()
 *	RAISED	-> CAUGHT	a subtransaction is rolled back, which is how every language catches errors
 *	CAUGHT				each interrupt check and each mgrepl_final_error_check() raises an error
 *	any		-> NONE		the error is reported, mgrepl's own code catches it, or the transaction ends
 *
 * Errors that one server also raises, such as a lock timeout or a deadlock, are not final.  Nor is
 * the refusal of a whole statement that mgrepl does not support.  The state belongs to the process.
 */
#ifndef MGREPL_NODE_FINAL_ERROR_H
#define MGREPL_NODE_FINAL_ERROR_H

#include "postgres.h"

/*
 * Makes an error final.  Use it as the last argument of ereport(ERROR), or in an error context
 * callback.
 */
extern int	mgrepl_errfinal(void);

/*
 * Call when a subtransaction is rolled back.  With "is_canceled", the statement must stop in any
 * case, as if a final query cancel had been caught.  Neither allocates nor fails.
 */
extern void mgrepl_final_error_roll_back(bool is_canceled);

/* Call before and after each statement, and before a commit.  Raises a caught error again. */
extern void mgrepl_final_error_check(void);

/* From the emit_log hook: replaces the error that has ended a statement by the caught one. */
extern void mgrepl_final_error_on_message(ErrorData *edata);

/* Call when the transaction ends or is about to be rolled back.  Neither allocates nor fails. */
extern void mgrepl_final_error_forget(void);

/* ---- for mgrepl's own PG_CATCH blocks ---- */

/* As geterrcode(), but returns the code of the final error that a handler below has caught. */
extern int	mgrepl_final_error_code(void);

/*
 * Replaces CopyErrorData() and FlushErrorState(), before the caller rolls back its subtransaction.
 * A final error from inside that subtransaction is then the caller's to handle.
 */
extern ErrorData *mgrepl_catch_error(void);

/* Replaces ReThrowError() for the last result of that function.  A final error stays final. */
extern void mgrepl_rethrow(ErrorData *error) __attribute__((noreturn));

/* Raises any saved error as a final one. */
extern void mgrepl_rethrow_as_final(ErrorData *error) __attribute__((noreturn));

#endif							/* MGREPL_NODE_FINAL_ERROR_H */
