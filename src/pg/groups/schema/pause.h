/*
 * pg/groups/schema/pause.h - bounds the time for which a step of a move blocks its tables.
 *
 * A step calls move_begin_pause() before it requests its locks.  From then on, its waits for groups
 * share one deadline, including those of its commit or rollback.  A wait that reaches the deadline
 * fails like a lost connection.  The limit ends when the transaction has released its locks.
 *
 * Work in this process is never interrupted, because a retry would only repeat it.
 */
#ifndef MGREPL_GROUPS_SCHEMA_PAUSE_H
#define MGREPL_GROUPS_SCHEMA_PAUSE_H

#include "postgres.h"

/* Defines mgrepl.max_move_pause. */
extern void mgrepl_pause_define(void);

/* Returns the milliseconds of the last pause that has ended since the previous call, or -1. */
extern int64 mgrepl_pause_take_ms(void);

#endif							/* MGREPL_GROUPS_SCHEMA_PAUSE_H */
