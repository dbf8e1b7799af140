/*
 * bgworkers/provider/reads.h - connects readers in shared memory with core/reads.h and core/guard.
 *
 * Only the provider calls these functions.
 */
#ifndef MGREPL_PROVIDER_READS_H
#define MGREPL_PROVIDER_READS_H

/* Call when the node has been replaced. */
extern void mgrepl_provider_forget_reads(void);

/* Call before the end of each round. */
extern void mgrepl_provider_take_tickets(void);

/* Call after the end of the round, before any of its effects or deliveries is published. */
extern void mgrepl_provider_publish_reads(void);

#endif							/* MGREPL_PROVIDER_READS_H */
