/*
 * pg/commit/prepare_setting.h - enforces mgrepl.prepared_transactions.
 *
 * mgrepl raises max_prepared_transactions, because a node must be able to prepare what others have
 * prepared.  This setting takes over that parameter's other job: to forbid PREPARE TRANSACTION.  It
 * concerns only the statements of clients, but in all databases, replicated or not.
 */
#ifndef MGREPL_COMMIT_PREPARE_SETTING_H
#define MGREPL_COMMIT_PREPARE_SETTING_H

#include "postgres.h"

/* A query cluster prepares its transactions in a node group under identifiers that begin so. */
#define MG_GROUP_GID_PREFIX		"mgrepl_groups:"

/*
 * Call before PREPARE TRANSACTION.  If that is forbidden, raises PostgreSQL's own error, which
 * rolls the transaction back and ends its block.
 */
extern void mgrepl_prepare_setting_check(const char *gid);

#endif							/* MGREPL_COMMIT_PREPARE_SETTING_H */
