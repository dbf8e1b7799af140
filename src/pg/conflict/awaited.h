/*
 * pg/conflict/awaited.h - tells whether background work holds a lock that another process wants.
 */
#ifndef MGREPL_CONFLICT_AWAITED_H
#define MGREPL_CONFLICT_AWAITED_H

#include "postgres.h"

#include "storage/lock.h"

/* Returns those modes of "held" that are tested for a conflict with the waiter's request. */
typedef LOCKMASK (*MgBlockingModes) (const LockInstanceData *held, int waiter_pid);

/*
 * Returns true if a process waits for a heavyweight lock of the process "pid".  This copies the
 * lock table, unless no process is waiting at all.
 */
extern bool mgrepl_process_is_awaited(int pid, MgBlockingModes blocking_modes);

#endif							/* MGREPL_CONFLICT_AWAITED_H */
