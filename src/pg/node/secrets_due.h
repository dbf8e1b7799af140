/*
 * pg/node/secrets_due.h - records that a joiner still lacks the cluster's secret settings.
 *
 * A joiner can decrypt these, such as the access rules, only when it has the cluster's data.  Until
 * its notifier has applied them, the node does not report SYNCED, and sends refused clients to the
 * next host.  The record survives the restart of a state transfer.
 */
#ifndef MGREPL_NODE_SECRETS_DUE_H
#define MGREPL_NODE_SECRETS_DUE_H

#include "postgres.h"

/* Takes no lock, and raises no error. */
extern bool mgrepl_secrets_are_due(void);

/* Makes the record, or raises an error. */
extern void mgrepl_secrets_expect(void);

/* Removes the record if there is one. */
extern void mgrepl_secrets_note_applied(void);

#endif							/* MGREPL_NODE_SECRETS_DUE_H */
