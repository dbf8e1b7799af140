/*
 * pg/node/branch.h - the branch (core/branch.h) that this server's data belongs to.
 *
 * The name of a replication origin records it, so backups, standbys and physical state transfers
 * take it along.  Data without such an origin is on the initial branch.  The origin has no
 * position, and does not count against max_replication_slots.  A second origin records the branch
 * that has superseded it.
 */
#ifndef MGREPL_BRANCH_H
#define MGREPL_BRANCH_H

#include "postgres.h"

#include "core/branch.h"

/* Needs a transaction.  The superseder has an empty address if there is none. */
extern mg_branch mgrepl_branch_read(mg_other_branch *superseded_by);

/*
 * Takes effect with the caller's transaction, whose commit is then flushed.  "superseded_by" is
 * NULL for a branch that is open.
 */
extern void mgrepl_branch_write(const mg_branch *branch, const mg_other_branch *superseded_by);

#endif							/* MGREPL_BRANCH_H */
