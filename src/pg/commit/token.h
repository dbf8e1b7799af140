/*
 * pg/commit/token.h - commit tokens: mgrepl.commit_token() and mgrepl.commit_status().
 *
 * A transaction that has taken a token records it in a replicated table when it commits
 * (token_table.h).  commit_status() first orders a fence, after which that transaction cannot
 * commit any more, and then looks for the row.  See docs/decisions/0028.
 *
 * Shared memory has one entry for each backend, which holds its last token.
 */
#ifndef MGREPL_COMMIT_TOKEN_H
#define MGREPL_COMMIT_TOKEN_H

#include "postgres.h"

#include "fmgr.h"

#include "core/buf.h"
#include "pg/commit/token_table.h"

/* A token's text has a fixed length.  Its first characters identify the issuing database. */
#define MG_TOKEN_PREFIX			"mgc1:"
#define MG_TOKEN_CHARS			93
#define MG_TOKEN_ISSUER_CHARS	37

/* In a database with this foreign-data wrapper, only the resolver of node groups prunes tokens. */
#define MG_GROUPS_FDW	"mgrepl_groups"

extern PGDLLEXPORT Datum mgrepl_commit_token(PG_FUNCTION_ARGS);

extern Size mgrepl_token_shmem_size(void);
extern void mgrepl_token_shmem_init(void);

/* Returns true if the current transaction, or an earlier attempt at its statement, has a token. */
extern bool mgrepl_token_is_taken(void);

/*
 * Looks for a token's commit in a snapshot, or in the latest one for NULL.  A text that this
 * database has not issued counts as expired.  Sets no fence.
 */
extern MgTokenRow mgrepl_token_find(const char *chars, Snapshot snapshot);

/*
 * At COMMIT: adds the token's row and key to the writeset, if there is a token.  Call it after
 * mgrepl_serializable_capture(), or all SERIALIZABLE transactions with tokens would conflict.
 */
extern void mgrepl_token_capture(void);

/*
 * Raises 40001 if the token is fenced.  Call it whenever a writeset is given its last_seen, after
 * that value was read.  Certification finds only the fences that follow last_seen.
 */
extern void mgrepl_token_check(void);

/* At the end of a transaction.  Neither allocates nor fails. */
extern void mgrepl_token_xact_end(void);

/* Applier: the body of an MG_MESSAGE_FENCE. */
extern void mgrepl_token_apply_fence(mg_reader *body);

/*
 * Notifier, outside a transaction: deletes expired rows if this node has recorded new ones.
 * Returns pause_ms, or less if it must be called sooner.
 */
extern long mgrepl_token_watch(long pause_ms);

/* Its MgVisitor (pg/util/visit.h) */
extern PGDLLEXPORT void mgrepl_token_prune_this_database(void);

#endif							/* MGREPL_COMMIT_TOKEN_H */
