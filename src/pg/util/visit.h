/*
 * pg/util/visit.h - runs a function in another database, through a background worker.
 *
 * The caller and the worker can exchange messages.  A visit belongs to the caller's resource owner,
 * so an error or a cancel ends the worker, too.  DROP DATABASE, a rename and the use as a template
 * also end it.  No worker can start during recovery.
 */
#ifndef MGREPL_VISIT_H
#define MGREPL_VISIT_H

#include "postgres.h"

#include "pg/util/work_pool.h"

#define MG_VISIT_NO_TIMEOUT	(-1L)

/* One end of a visit */
typedef struct MgVisit MgVisit;

/* It is called as the bootstrap superuser, outside a transaction. */
typedef void (*MgVisitor) (void);

/* ---- the caller ---- */

/*
 * Waits until the MgVisitor that this library exports under that name has returned.  Its error is
 * raised here.
 */
extern void mgrepl_visit(Oid database, const char *function);

/* Starts such a function, and copies its argument.  ERROR 53400 if no worker is available. */
extern MgVisit *mgrepl_visit_begin(Oid database, const char *function, const void *arg, Size len);

/* The same with a worker of another type.  The kind's function must be mgrepl_visitor_main. */
extern MgVisit *mgrepl_visit_begin_as(MgWorkKind *kind, Oid database, const char *function,
									  const void *arg, Size len);

/* The first lets a visit outlast its resource owner.  The second gives it to the current one. */
extern void mgrepl_visit_keep(MgVisit *visit);
extern void mgrepl_visit_resume(MgVisit *visit);

extern bool mgrepl_visit_has_exited(const MgVisit *visit);

/*
 * Stops the exchange of messages, waits for the worker to exit, and frees the visit.  Returns NULL
 * if the function has returned, and otherwise its error.  That is 57P01 if the worker could not
 * connect, could not send a message, was terminated, or is terminated now after the timeout.  It is
 * 53000 if the postmaster could not start the worker.
 */
extern ErrorData *mgrepl_visit_end(MgVisit *visit, long timeout_ms);

/* Raises such an error, with the name of the database. */
extern void mgrepl_visit_raise(Oid database, const ErrorData *error);

/* ---- both ends ---- */

/* Waits while the queue is full.  The message is dropped if the other end has gone. */
extern void mgrepl_visit_send(MgVisit *visit, const void *data, Size len);

/*
 * The next message, which is aligned and valid until the next call.  NULL if the other end has gone
 * or the time is over.  "len" may be NULL.
 */
extern void *mgrepl_visit_receive(MgVisit *visit, Size *len, long timeout_ms);

/* ---- the worker ---- */

/* For the MgVisitor */
extern MgVisit *mgrepl_visit_caller(void);
extern const void *mgrepl_visit_argument(void);

extern PGDLLEXPORT void mgrepl_visitor_main(const MgWork *work);

#endif							/* MGREPL_VISIT_H */
