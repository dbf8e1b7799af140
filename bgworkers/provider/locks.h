/*
 * bgworkers/provider/locks.h - connects the sessions' lock slots (pg/node/lock_slots.h) to the
 * core's lock service.
 */
#ifndef MGREPL_PROVIDER_LOCKS_H
#define MGREPL_PROVIDER_LOCKS_H

#include "postgres.h"

/* In each round: passes the sessions' operations to the core. */
extern void mgrepl_provider_take_locks(void);

/* After the end of each round, before its effects: publishes the lease of fenced locks. */
extern void mgrepl_provider_publish_locks(void);

/* Carries out MG_FX_LOCKS. */
extern void mgrepl_provider_answer_locks(const char *bytes, size_t len);

/* The core has been replaced, so all locks and requests of this node are lost. */
extern void mgrepl_provider_forget_locks(void);

#endif							/* MGREPL_PROVIDER_LOCKS_H */
