/*
 * bgworkers/sequencer.h - the process that takes blocks of numbers for this node's
 * sequences in the cluster's order, and sets them (pg/nontable/sequence.h).
 */
#ifndef MGREPL_SEQUENCER_H
#define MGREPL_SEQUENCER_H

#include "postgres.h"

extern PGDLLEXPORT void mgrepl_sequencer_main(Datum arg);
extern PGDLLEXPORT void mgrepl_sequencer_other_main(Datum place);	/* pg/nontable/sequencers.h */

/* From _PG_init. */
extern void mgrepl_sequencer_register(void);

#endif							/* MGREPL_SEQUENCER_H */
