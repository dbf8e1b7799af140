/*
 * bgworkers/provider/damage.h - saves this node's finding of damage (pg/node/damage.h), and
 * exchanges such findings with the other members.
 */
#ifndef MGREPL_PROVIDER_DAMAGE_H
#define MGREPL_PROVIDER_DAMAGE_H

#include "core/buf.h"

/* Once in each round, among its inputs.  The first call loads a saved finding. */
extern void mgrepl_provider_watch_damage(void);

/* Takes an MG_REPORT_DAMAGE, whose body is one byte: 1 if the member is damaged, else 0. */
extern void mgrepl_provider_take_damage_report(uint32_t member, mg_reader *r);

#endif							/* MGREPL_PROVIDER_DAMAGE_H */
