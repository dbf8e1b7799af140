/*
 * core/kept.h - transactions that one node has kept, and the cluster lacks.
 *
 * Private to the core.  A node that is ahead of the cluster, or has committed a writeset that the
 * others skipped, may hold the only copy of an acknowledged commit.  It stays outside with its
 * data.  This module finds the seqnos concerned, and lets that node report them to the members.
 *
 * The owner repeats input KEPT about once a second.  A member forgets a report after
 * MG_KEPT_VALID_US, so the alarm ends when the node is rebuilt.  No decision depends on a report.
 */
#ifndef MG_CORE_KEPT_H
#define MG_CORE_KEPT_H

#include "core/node.h"

#define MG_KEPT_VALID_US	INT64_C(5000000)

typedef struct mg_kept_state
{
	mg_seqno	own_first;		/* the cluster lacks this node's entries from here on; 0: no */
	mg_seqno	own_last;
	struct
	{
		mg_kept		report;
		int64_t		heard_us;	/* 0: unused */
	}			others[MG_MEMBERS_MAX];
} mg_kept_state;

/* Notes that the cluster lacks what this node has delivered after seqno "common". */
extern void mg_kept_note(mg_node *node, mg_seqno common);

/* Notes that the cluster has skipped a writeset that this node has committed. */
extern void mg_kept_note_skipped(mg_node *node, mg_seqno seqno);

/* Sends this node's report to the member at "address". */
extern void mg_kept_announce(mg_node *node, const char *address, mg_seqno first, mg_seqno last);

/* Takes a report.  "key_name" belongs to the sender's key, or is NULL without keys. */
extern void mg_kept_receive(mg_node *node, const char *key_name, mg_reader *r);

#endif							/* MG_CORE_KEPT_H */
