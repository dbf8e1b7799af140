/*
 * pg/commit/token_table.h - mgrepl_tokens.committed, the tokens of committed transactions.
 *
 * This is an ordinary replicated table, so state transfers, prepared transactions, skipped
 * writesets and members of earlier releases need no special treatment.
 * mgrepl.enable_commit_tokens() creates it, with a header row that holds the horizon: no row was
 * deleted whose token has a seqno at or above it.
 *
 * All functions need a transaction.  They check no privileges and take no predicate locks.
 */
#ifndef MGREPL_COMMIT_TOKEN_TABLE_H
#define MGREPL_COMMIT_TOKEN_TABLE_H

#include "postgres.h"

#include "utils/snapshot.h"

#include "core/base.h"

#define TOKEN_SCHEMA	"mgrepl_tokens"
#define TOKEN_TABLE		"committed"

typedef struct MgToken
{
	mg_uuid		cluster;
	uint64		seqno;			/* the transaction gets a higher one */
	mg_uuid		id;				/* random, and secret until the transaction has committed */
} MgToken;

typedef enum MgTokenRow
{
	MG_TOKEN_EXPIRED = 0,		/* there is no row, but there may have been one */
	MG_TOKEN_ABSENT,
	MG_TOKEN_PRESENT
} MgTokenRow;

/* These raise 55000 unless commit tokens are enabled for the cluster. */
extern uint64 mgrepl_token_table_horizon(const mg_uuid *cluster);
extern MgTokenRow mgrepl_token_table_find(const MgToken *token, Snapshot snapshot);

/* Returns true if a prepared transaction has inserted the row. */
extern bool mgrepl_token_table_is_prepared(const MgToken *token);

/* Inserts the row.  Raises an error if it does not become part of the writeset. */
extern void mgrepl_token_table_insert(const MgToken *token);

/* Deletes one batch of expired rows, as a superuser.  Returns true if more may be left. */
extern bool mgrepl_token_table_prune(const mg_uuid *cluster, uint64 at_seqno);

#endif							/* MGREPL_COMMIT_TOKEN_TABLE_H */
