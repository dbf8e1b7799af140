/*
 * pg/condition/wraparound.h - the guard of the conditions xid_age and xid_limit (decision 0117).
 *
 * Both cover XIDs and multixact IDs, and at most one of them is raised:
 *
 *	 xid_age	Something has held an XID for longer than autovacuum_freeze_max_age, or the oldest
 *				ID is halfway from the start of forced autovacuums to PostgreSQL's limit.
 *	 xid_limit	Only MG_XIDS_RESERVED IDs are left.  The node refuses changes, but still applies
 *				those of other nodes, and sends messages such as the end of a prepared transaction.
 */
#ifndef MGREPL_CONDITION_WRAPAROUND_H
#define MGREPL_CONDITION_WRAPAROUND_H

#include "postgres.h"

/* In the notifier, outside a transaction.  Returns the pause, shortened to the next check. */
extern long mgrepl_wraparound_watch(long pause_ms);

#endif							/* MGREPL_CONDITION_WRAPAROUND_H */
