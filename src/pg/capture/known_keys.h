/*
 * pg/capture/known_keys.h - passes the keys of a row from its lock to the capture trigger.
 *
 * The trigger fires at the end of the statement, so a key is kept by index and row address.  It is
 * valid for one command of one subtransaction, during which that address cannot be reused.  The
 * memory is fixed; a key that is not found must be computed again.
 */
#ifndef MGREPL_KNOWN_KEYS_H
#define MGREPL_KNOWN_KEYS_H

#include "postgres.h"

#include "storage/itemptr.h"

/* This subtransaction has just written, replaced or deleted the row version. */
extern void mgrepl_known_key_put(Oid index, uint64 seed, ItemPointerData tid, uint64 hash);
extern bool mgrepl_known_key_get(Oid index, uint64 seed, ItemPointerData tid, uint64 *hash);

/* A speculative insertion has failed, which frees its address at once. */
extern void mgrepl_known_keys_forget(void);

#endif							/* MGREPL_KNOWN_KEYS_H */
