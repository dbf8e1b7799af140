/*
 * bgworkers/provider/kept.h - a node keeps transactions that the cluster lacks.
 *
 * A node that is ahead of the cluster, or has committed a writeset that the others skipped, may
 * hold the only copy of an acknowledged commit.  It is INCONSISTENT, is never rebuilt
 * automatically, and reports those transactions to the members (core/kept.h).  The record is a
 * file beside the writeset log.  It goes with the data, or with a forced bootstrap.
 *
 * Only the provider calls these functions.  One that cannot write the record ends the provider.
 */
#ifndef MGREPL_PROVIDER_KEPT_H
#define MGREPL_PROVIDER_KEPT_H

#include "postgres.h"

#include "core/base.h"

#define MGREPL_KEPT_HINT \
	"To accept their loss, call mgrepl.rebuild() on this node. To keep them, make this node the " \
	"source of the cluster as the manual describes under \"Missing transactions\"."

/* Reads the record at startup. */
extern void mgrepl_kept_load(void);

/* Records that the cluster lacks these seqnos.  Call it before the node is marked as different. */
extern void mgrepl_kept_record(mg_seqno first, mg_seqno last);

/* Records what the core has found, if anything. */
extern void mgrepl_kept_follow_core(void);

extern bool mgrepl_kept_exists(void);
extern void mgrepl_kept_forget(void);

/* Is it time to repeat this node's report? */
extern bool mgrepl_kept_report_is_due(void);

/* Sends the report to these addresses, which are separated by commas. */
extern void mgrepl_kept_report(const char *addresses);

/* Publishes the reports of this node and of others.  The caller holds status_lock. */
extern void mgrepl_kept_publish(void);

#endif							/* MGREPL_PROVIDER_KEPT_H */
