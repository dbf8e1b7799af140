/*
 * pg/access/upkeep.h - what a member with keys does by itself for state transfers.
 *
 * - After a start or a reload, it restores a missing certificate or missing records.
 * - The leader drops the logins of tokens that are used, replaced or expired.
 * - If the cluster does not require TLS, as after an upgrade, the member gets a certificate once
 *   the upgrade is complete.  It requires TLS when all data nodes have reported one.
 */
#ifndef MGREPL_ACCESS_UPKEEP_H
#define MGREPL_ACCESS_UPKEEP_H

#include "postgres.h"

/* In the notifier, outside a transaction.  Returns how long it may sleep, at most `pause_ms`. */
extern long mgrepl_upkeep_watch(long pause_ms);

/* An MgVisitor (pg/util/visit.h) */
extern PGDLLEXPORT void mgrepl_upkeep_visit(void);

#endif							/* MGREPL_ACCESS_UPKEEP_H */
