/*
 * pg/nontable/sequencers.h - the sequencers of the databases other than the main one.
 *
 * At most MG_SEQUENCERS_MAX run, each in one database.  A session starts one when it needs it, and
 * an idle one ends, at once if another database waits for its place.
 */
#ifndef MGREPL_SEQUENCERS_H
#define MGREPL_SEQUENCERS_H

#include "postgres.h"

#define MG_SEQUENCERS_MAX	16

extern Size mgrepl_sequencers_shmem_size(void);
extern void mgrepl_sequencers_shmem_init(void);

/* Wakes or starts that of the current database.  A session repeats this while it waits. */
extern void mgrepl_sequencers_call(void);

/* Returns the database that this process must serve, or 0 if the place does not need it. */
extern uint32 mgrepl_sequencers_join(int place);
extern void mgrepl_sequencers_leave(int place);

/* Returns true to one idle sequencer for each database that has found no place. */
extern bool mgrepl_sequencers_must_make_room(void);

#endif							/* MGREPL_SEQUENCERS_H */
