/*
 * pg/capture/icu_keys.h - finds conflicts on keys whose hashes depend on the version of ICU.
 *
 * Text with a nondeterministic collation is hashed by its sort key, which differs between versions
 * of ICU.  Each transaction that has computed such a hash therefore has one more key.  That key is
 * exclusive if the members' versions may differ, and is shared otherwise.  It suffices
 * that one of two transactions knows of the difference, so a change of members needs no barrier.
 *
 * Rejected: to name the rows by their table meanwhile.  All nodes would have to switch at once.
 */
#ifndef MGREPL_CAPTURE_ICU_KEYS_H
#define MGREPL_CAPTURE_ICU_KEYS_H

#include "postgres.h"

/* Returns true if the hash of such a value, or of a part of it, depends on ICU. */
extern bool mgrepl_icu_keys_concern(Oid type, Oid collation);

/* Call when the transaction computes such a hash. */
extern void mgrepl_icu_keys_note(void);

/*
 * Returns true if another member could compute one of this transaction's hashes differently.  Waits
 * up to two seconds if this node has yet to learn the members' versions of ICU.
 */
extern bool mgrepl_icu_keys_may_differ(void);

/* Call when the writeset is closed.  Adds the key if the transaction needs it. */
extern void mgrepl_icu_keys_capture(void);

#endif							/* MGREPL_CAPTURE_ICU_KEYS_H */
