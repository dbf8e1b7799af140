/*
 * bgworkers/provider/volumes.h - tracks the free disk space of all members (decision 0060).
 */
#ifndef MGREPL_PROVIDER_VOLUMES_H
#define MGREPL_PROVIDER_VOLUMES_H

#include "core/buf.h"

extern void mgrepl_volumes_watch(void); /* once in each round, among its inputs */
extern void mgrepl_volumes_take_report(uint32_t member, mg_reader *r);	/* MG_REPORT_SPACE */
extern void mgrepl_volumes_publish(void);	/* after the members, under status_lock */
extern int64_t mgrepl_volumes_reserve(uint64_t volume_bytes);

#endif							/* MGREPL_PROVIDER_VOLUMES_H */
