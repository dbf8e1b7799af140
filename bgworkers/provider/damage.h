/*
 * bgworkers/provider/damage.h - saves this node's finding of damage (pg/node/damage.h).
 */
#ifndef MGREPL_PROVIDER_DAMAGE_H
#define MGREPL_PROVIDER_DAMAGE_H

/* Once in each round, among its inputs.  The first call loads a saved finding. */
extern void mgrepl_provider_watch_damage(void);

#endif							/* MGREPL_PROVIDER_DAMAGE_H */
