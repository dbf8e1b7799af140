/*
 * pg/capture/contents.h - rows that no trigger tells of, because a statement has computed them
 * (pg/ddl/contents.c).
 */
#ifndef MGREPL_CAPTURE_CONTENTS_H
#define MGREPL_CAPTURE_CONTENTS_H

#include "postgres.h"

#include "utils/relcache.h"

/*
 * The contents of a table or materialized view as they stand now, to replace
 * those that it has on every other node; call it after the statement that made
 * them.  Row by row no key is taken: the caller takes the table's own key with
 * MG_KEY_UPDATE, so that nobody else writes to it at the same time.  Uses a new
 * snapshot and increments the command counter.  Not for a table with rows of
 * this transaction that were captured before.
 *
 * `since`: only the rows that this transaction has deleted or inserted from that
 * command on, to change the same ones elsewhere; InvalidCommandId: all.
 *
 * Logical decoding on other nodes reports the rows as insertions, unless the writeset has emptied
 * the table before.  So for a rewrite, call mgrepl_capture_contents_begin() first.
 */
extern void mgrepl_capture_contents(Relation rel, CommandId since);

#endif							/* MGREPL_CAPTURE_CONTENTS_H */
