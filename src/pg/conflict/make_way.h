/*
 * pg/conflict/make_way.h - a certified transaction gives its locks back in the middle of
 * its COMMIT, and the COMMIT goes on.
 *
 * An earlier transaction of the cluster may need a lock that certification does not
 * know of: a table that was only read, and that another node's ALTER TABLE changes.
 * Both will be committed, the other one first.  So the work of this session is
 * rolled back, an applier does it again from the writeset, and the client hears
 * COMMIT when that is visible.  Its advisory locks, which appliers do not know, are
 * kept until then.
 */
#ifndef MGREPL_MAKE_WAY_H
#define MGREPL_MAKE_WAY_H

#include "postgres.h"

#include "storage/lock.h"

/* The present transaction has done something that is not in its writeset, and that no lock of a table tells. */
extern void mgrepl_make_way_note_local(void);

/*
 * Has the transaction written to foreign tables?  Not every wrapper can roll back, and an error can
 * still follow the commit of postgres_fdw (pg/commit/secure.h).  pg/conflict/bfabort.c therefore
 * adds a warning to the hint of each 40001.
 */
extern bool mgrepl_make_way_wrote_foreign(void);
extern void mgrepl_make_way_note_foreign(void);

/* The hint of a 40001, with that warning in front where it is due. */
extern const char *mgrepl_make_way_hint(const char *hint);

/*
 * At COMMIT, before temporary tables are emptied.  `listens`: it has said LISTEN or
 * UNLISTEN, or notifies what is not in its writeset.
 */
extern void mgrepl_make_way_prepare(bool listens);

/* Is all that it did in its writeset, so that an applier can do it? */
extern bool mgrepl_make_way_is_possible(void);

/*
 * Has it changed data or definitions that are in no writeset?  Only this node's WAL has
 * them, and after a crash no log brings them back.
 */
extern bool mgrepl_make_way_left_more(void);

/*
 * Only inside of PRE_COMMIT: rolls the transaction back; one stands in its place that
 * has its advisory locks and nothing else, and commits.
 */
extern void mgrepl_make_way(void);

/* The same, but end() ends the transaction, which keeps the user locks that is_left() selects. */
extern void mgrepl_make_way_by(void (*end) (void), bool (*is_left) (const LOCKTAG *tag));

#endif							/* MGREPL_MAKE_WAY_H */
