/*
 * pg/isolation/isolation.h - keeps what mgreplctl restore makes from acting outside itself.
 *
 * A backup has the configuration and the catalogs of a live node.  While MG_ISOLATED_FILE exists,
 * only what is known to be harmless takes effect: see settings.h, tablespaces.h and wrappers.h.
 * Of the background workers, only those of mgrepl and of mgrepl.isolation_allows run.
 *
 * mgreplctl removes the file when a restore in place has succeeded.  The provider removes it when
 * the operator has made the server a member, except in a staging copy.
 */
#ifndef MGREPL_ISOLATION_ISOLATION_H
#define MGREPL_ISOLATION_ISOLATION_H

#include "postgres.h"

#include "postmaster/bgworker.h"

/* The type of a worker that every server registers and removes, so that a probe can check that */
#define MG_DECOY_WORKER	"mgrepl self-test decoy"

/* From _PG_init, as soon as all settings are defined */
extern void mgrepl_isolation_install(void);

/* Postmaster, when all preloaded libraries have registered their workers */
extern void mgrepl_isolation_select_workers(void);

/* Replaces RegisterDynamicBackgroundWorker() in other libraries. */
extern bool mgrepl_isolation_register_worker(BackgroundWorker *worker,
											 BackgroundWorkerHandle **handle);

/* Provider, while the node is a member.  Raises an error if the file cannot be removed. */
extern void mgrepl_isolation_note_member(void);

#endif							/* MGREPL_ISOLATION_ISOLATION_H */
