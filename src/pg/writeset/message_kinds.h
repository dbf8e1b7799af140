/*
 * pg/writeset/message_kinds.h - the kinds of MESSAGE events.
 */
#ifndef MGREPL_WRITESET_MESSAGE_KINDS_H
#define MGREPL_WRITESET_MESSAGE_KINDS_H

#include "postgres.h"

/* The first byte of a MESSAGE event's body. */
#define MG_MESSAGE_MARK		1		/* text name */

/* nothing: only its sender has something to do there (pg/sst/dump.h) */
#define MG_MESSAGE_PLACE	2

/* has another node something against a statement? (pg/submit/ask.h) */
#define MG_MESSAGE_QUESTION	3
#define MG_MESSAGE_ANSWER	4

/* behind a statement: what it has made (pg/ddl/reconcile/digest.c) */
#define MG_MESSAGE_DEFINITIONS 5

/* padding from releases 1.1 and 1.2, or counts (pg/nontable/table_counts.h) */
#define MG_MESSAGE_BALLAST	6

/* before all rows, if some row has MG_ROW_FOLLOWS; it halts a release that would misread that */
#define MG_MESSAGE_CHAINS	7

/* alone: a block of sequence values that ends the blocks of other nodes (pg/nontable/sequence.h) */
#define MG_MESSAGE_ALLOCATION 8

/* before ALTER TABLE: the values of its new columns (pg/ddl/reconcile/kept_rows.h) */
#define MG_MESSAGE_KEPT_ROWS 12

/*
 * From here on a node that does not know a kind passes over it: older versions can be members
 * beside newer ones.
 */
#define MG_MESSAGE_OPTIONAL	128

/* before a statement: an index that it builds on (pg/ddl/reconcile/built_on.c) */
#define MG_MESSAGE_BUILT_ON	128
#define MG_MESSAGE_LOGICAL	129		/* for logical decoding (pg/nontable/logical_message.h) */

/* alone: background verification (pg/commit/verify_shared.h) */
#define MG_MESSAGE_VERIFY	148

/* directly before a statement: the order of its user's roles (pg/ddl/reconcile/grantors.c) */
#define MG_MESSAGE_GRANTORS	171

/* behind all rows of a table: it was emptied for these, and not for a statement */
#define MG_MESSAGE_REFILLED	130

/* behind a statement: the indexes of its foreign keys (pg/ddl/reconcile/references.c) */
#define MG_MESSAGE_REFERENCES 131

/* directly before MG_MESSAGE_DEFINITIONS: all that has changed (pg/ddl/reconcile/result.c) */
#define MG_MESSAGE_RESULT	140

/* after a statement: the OIDs of its new types (pg/ddl/reconcile/type_oids.c) */
#define MG_MESSAGE_TYPE_OIDS 146
#define MG_MESSAGE_RELATION_OIDS 192	/* and those of its new relations */

/* before a statement: it alters an index that decides nothing (pg/ddl/reconcile/built_on.c) */
#define MG_MESSAGE_ABOUT_INDEX 132

/* after a statement: a rolling upgrade ends (pg/ddl/reconcile/pending.h) */
#define MG_MESSAGE_ADOPT	144

/* before a statement: objects that rows behind it name (pg/writeset/value.h) */
#define MG_MESSAGE_NAMED	133

/* Kind 134 is reserved: releases up to 1.5 send it, and it is ignored. */

/* behind all rows: LOCK TABLE of a partitioned table (pg/lock/locks.h) */
#define MG_MESSAGE_LOCK_PARTITIONED 135

/* behind all rows: the writeset is confirmed (pg/submit/confirm.h) */
#define MG_MESSAGE_CONFIRM	136
#define MG_MESSAGE_DRAFT	137		/* instead: it is only pre-applied */

/* Begins a piece of a streamed writeset (pg/writeset/piece.h). */
#define MG_MESSAGE_PIECE	212

/* the advisory locks of a transaction that is to be prepared (pg/conflict/prepared_advisory.h) */
#define MG_MESSAGE_ADVISORY	186

/* alone: u64 job, u64 scheduled time, u32 member, u32 its restart generation (pg/cron/claim.c) */
#define MG_MESSAGE_CRON		174

/* behind all rows: a table that the transaction has analyzed (pg/nontable/maintenance.h) */
#define MG_MESSAGE_ANALYZE	181

/* alone: a member's versions of common extensions (pg/capture/common_extensions.h) */
#define MG_MESSAGE_EXTENSIONS 182

/* 16 bytes: the transaction with this token must not commit any more (pg/commit/token.h) */
#define MG_MESSAGE_FENCE	160

/* alone: the progress of a cluster slot (pg/followers/progress.c) */
#define MG_MESSAGE_SLOT		190

/* after all rows: the last value drawn from a shared block (pg/nontable/sequence_floor.c) */
#define MG_MESSAGE_FLOOR	191

/* alone: a node waits for values of a sequence (pg/nontable/sequence_queue.c) */
#define MG_MESSAGE_SEQUENCE_REQUEST 193

/* the first event: the rows that the writeset changes (pg/writeset/footprint.h) */
#define MG_MESSAGE_FOOTPRINT 194

/* text schema, text name: COPY FREEZE loads this table (pg/ddl/reconcile/refilled.h) */
#define MG_MESSAGE_FROZEN	197

/* text schema, text name: an unlogged table is being converted (pg/ddl/reconcile/unlogged.h) */
#define MG_MESSAGE_CONVERSION 203

/* a relation that VACUUM or REINDEX CONCURRENTLY has processed (pg/nontable/maintenance.h) */
#define MG_MESSAGE_MAINTENANCE 211

#endif							/* MGREPL_WRITESET_MESSAGE_KINDS_H */
