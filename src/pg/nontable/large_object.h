/*
 * pg/nontable/large_object.h - large objects are the same on every node.
 *
 * They lie in two catalogs, of which no trigger tells.  What a transaction has made,
 * dropped or written to is noted; before its writeset is closed, and before each of
 * its statements, what has become of these objects is captured: the net effect, page
 * by page.  Rights, owners and comments are statements, as of any other object.
 *
 * Writers of one object wait for each other until the end of their transactions.
 */
#ifndef MGREPL_LARGE_OBJECT_H
#define MGREPL_LARGE_OBJECT_H

#include "postgres.h"

#include "core/writeset.h"

/* Call from _PG_init.  "before_read" is called before an object is opened or read as a whole. */
extern void mgrepl_large_object_install(void (*before_read) (void));

/* From the hook on objects: one was made, or goes, in a session whose changes are captured. */
extern void mgrepl_large_object_made(Oid oid);
extern void mgrepl_large_object_dropped(Oid oid);

/* A function is about to write to one: ERROR in an applier, but in the script of an extension. */
extern void mgrepl_large_object_refuse_in_applier(void);

/* Captures what has become of those that were touched since the last call. */
extern void mgrepl_large_object_settle(void);

/* The key that its writers and statements about it take. */
extern uint64 mgrepl_key_hash_large_object(Oid oid);

/* Creating a large object shares this key of its owner.  DROP OWNED and REASSIGN OWNED take it. */
extern uint64 mgrepl_key_hash_large_objects_of(const char *role);

extern void mgrepl_large_object_apply(const mg_event *event);

#endif							/* MGREPL_LARGE_OBJECT_H */
