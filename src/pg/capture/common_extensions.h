/*
 * pg/capture/common_extensions.h - do all members have the same version of a common extension?
 *
 * The listed extensions have types and operator classes that depend only on their input.  Their
 * SQL objects are replicated, but their files are each node's own.  So the members report the
 * versions of these files: when one of them first needs to know, and after each change.
 */
#ifndef MGREPL_CAPTURE_COMMON_EXTENSIONS_H
#define MGREPL_CAPTURE_COMMON_EXTENSIONS_H

#include "postgres.h"

#include "core/buf.h"

/* The members report the version of ICU in the same way.  No extension can have this name. */
#define MG_ICU_LIBRARY	"/icu"

extern Size mgrepl_common_extensions_shmem_size(void);
extern void mgrepl_common_extensions_shmem_init(void);

/*
 * In a session.  Never waits: if a member has not reported since it started, returns false and has
 * the notifier ask.
 */
extern bool mgrepl_common_extension_is_same(const char *name);

/*
 * In a session.  Of two members with different versions of ICU, at least one returns true: the one
 * that has joined later does so until it has had all reports.  A member that is still to report
 * thus does not affect the others.  Waits up to two seconds for the node's first reports.
 */
extern bool mgrepl_common_icu_may_differ(void);

/* In an applier, for the content of MG_MESSAGE_EXTENSIONS */
extern void mgrepl_common_extensions_apply(mg_reader *r, uint64 seqno);

/* In the notifier: sends this node's report if it is due.  Returns the pause, perhaps shortened. */
extern long mgrepl_common_extensions_watch(long pause_ms);

#endif							/* MGREPL_CAPTURE_COMMON_EXTENSIONS_H */
