/*
 * pg/node/format.h - the format of a node's data, and what happens at a format that is unknown.
 *
 * A node that finds a stored or replicated format which this build cannot read halts: it
 * applies nothing more, takes no part in the cluster and rejects clients until the server is
 * restarted with a build that can read it.  It does not vote on the writeset, so the cluster
 * never skips a transaction because a member is too old.
 */
#ifndef MGREPL_FORMAT_H
#define MGREPL_FORMAT_H

#include "postgres.h"

#include "core/release.h"

/* Formats of what mgrepl keeps in the database. */
#define MG_DATA_FORMAT_1_0		1	/* each node has its own sequence positions */
#define MG_DATA_FORMAT			2	/* sequence positions are the same on all nodes */
#define MG_DATA_FORMAT_DATABASES 3	/* several databases are replicated (database_map.h) */

/* The extension is of this release (upgrade.h).  That is format 4 in 1.7, and 5 in 2.0. */
#define MG_DATA_FORMAT_UPGRADED	(MG_DATA_FORMAT_DATABASES + MG_RELEASE)

/*
 * Halts this node.  "what" names the object and its format, as in "writeset 7 has format 2".
 * The first reason is kept.  Any process may call this; it returns, and the provider acts.
 */
extern void mgrepl_format_halt(const char *what);

/* The same, followed by an ERROR that ends the caller's transaction. */
extern void mgrepl_format_reject(const char *what) __attribute__((noreturn));

/* The reason why this node is halted, or NULL. */
extern const char *mgrepl_format_halted(void);

#endif							/* MGREPL_FORMAT_H */
