/*
 * pg/lock/duplicates.h - predicts whether PostgreSQL will reject a unique value.
 */
#ifndef MGREPL_LOCK_DUPLICATES_H
#define MGREPL_LOCK_DUPLICATES_H

#include "postgres.h"

#include "pg/capture/keys.h"

/*
 * Returns true if a row on this node has the value, no other transaction of this node is writing
 * that row, and the index is checked immediately.  The table must be locked for writing.
 */
extern bool mgrepl_is_duplicate(Relation rel, const MgAddedValue *value);

#endif							/* MGREPL_LOCK_DUPLICATES_H */
