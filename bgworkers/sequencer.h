/*
 * bgworkers/sequencer.h - the process that takes blocks of numbers for this node's
 * sequences in the cluster's order, and sets them (pg/nontable/sequence.h).
 */
#ifndef MGREPL_SEQUENCER_H
#define MGREPL_SEQUENCER_H

#include "postgres.h"

#include "pg/util/work_pool.h"

extern PGDLLEXPORT void mgrepl_sequencer_main(Datum arg);
extern PGDLLEXPORT void mgrepl_sequencer_other_main(const MgWork *work);	/* key: the database's number */

/* From _PG_init. */
extern void mgrepl_sequencer_register(void);

#endif							/* MGREPL_SEQUENCER_H */
