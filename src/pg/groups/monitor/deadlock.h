/*
 * pg/groups/monitor/deadlock.h - ends the wait of a deadlock's victim, in a group, with 40P01.
 *
 * deadlock.sql finds the victim.  Shared memory has one entry for each backend.
 */
#ifndef MGREPL_GROUPS_DEADLOCK_H
#define MGREPL_GROUPS_DEADLOCK_H

#include "postgres.h"

extern Size mgrepl_deadlock_shmem_size(void);
extern void mgrepl_deadlock_shmem_init(void);

/* From the emit_log hook: turns the victim's cancel into a deadlock error. */
extern void mgrepl_deadlock_on_message(ErrorData *error);

#endif							/* MGREPL_GROUPS_DEADLOCK_H */
