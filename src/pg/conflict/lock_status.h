/*
 * pg/conflict/lock_status.h - adds the waits of lock_wait.h to pg_locks, as locks that are not
 * granted.  Their holders are not added, because another node's PID would name the wrong process.
 */
#ifndef MGREPL_CONFLICT_LOCK_STATUS_H
#define MGREPL_CONFLICT_LOCK_STATUS_H

/* In the postmaster: replaces pg_lock_status() (pg/patch/builtins.h). */
extern void mgrepl_lock_status_install(void);

#endif							/* MGREPL_CONFLICT_LOCK_STATUS_H */
