/*
 * pg/isolation/wrappers.h - keeps an isolated server away from all foreign servers.
 *
 * Node groups are exempt, because pg/groups/history.h keeps a copy away from them.
 */
#ifndef MGREPL_ISOLATION_WRAPPERS_H
#define MGREPL_ISOLATION_WRAPPERS_H

#include "postgres.h"

#include "fmgr.h"

/* For needs_fmgr_hook and fmgr_hook */
extern bool mgrepl_isolation_needs_fmgr(Oid function);
extern void mgrepl_isolation_around_function(FmgrHookEventType event, FmgrInfo *function);

#endif							/* MGREPL_ISOLATION_WRAPPERS_H */
