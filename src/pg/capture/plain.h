/*
 * pg/capture/plain.h - decides which writesets are plain.
 *
 * An applier runs only built-in code for a plain writeset, and that code gives the same result on
 * every node.  Such a writeset is committed after one round trip.  All others are confirmed
 * (pg/submit/confirm.h).  The rules are allow-lists, so anything unforeseen is confirmed.
 *
 * Backends call these functions.
 */
#ifndef MGREPL_CAPTURE_PLAIN_H
#define MGREPL_CAPTURE_PLAIN_H

#include "postgres.h"

#include "utils/relcache.h"

#include "pg/writeset/table_info.h"

/* Sets "plain" and "extensions", in the current memory context.  "evaluated" must be set. */
extern void mgrepl_plain_describe(MgRelInfo *info, Relation rel);

/* Is this a built-in scalar type whose values do not depend on the catalogs? */
extern bool mgrepl_plain_is_built_in(Oid type);

/* Is the open writeset plain? */
extern bool mgrepl_plain_writeset(void);

#endif							/* MGREPL_CAPTURE_PLAIN_H */
