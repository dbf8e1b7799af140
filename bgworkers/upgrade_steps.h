/*
 * bgworkers/upgrade_steps.h - the work that each node does once when an upgrade is complete.
 */
#ifndef MGREPL_UPGRADE_STEPS_H
#define MGREPL_UPGRADE_STEPS_H

#include "postgres.h"

/* In the notifier, outside a transaction.  Returns "pause_ms", or less to retry a step. */
extern long mgrepl_upgrade_steps_watch(long pause_ms);

#endif							/* MGREPL_UPGRADE_STEPS_H */
