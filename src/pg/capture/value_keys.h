/*
 * pg/capture/value_keys.h - the keys by which SERIALIZABLE certifies a read of "column = value".
 *
 * A column is indexed if it is the first column of a B-tree index on this node, and its values can
 * be hashed.  A writer has a value key for each indexed column of its old and new row versions, and
 * one column key for each other column.  A reader has both keys, so it conflicts with the writer
 * whichever indexes the writer's node has.  Decision 0120 has the proof.
 *
 * The hash of a column key is the seed of the column's MgLookupKey.  Adding a value to it with
 * mgrepl_keys_add_value() gives the hash of a value key.  mgrepl_writer_key() makes keys of both.
 *
 * Owner: the backend.  Only SERIALIZABLE transactions call these functions.
 */
#ifndef MGREPL_CAPTURE_VALUE_KEYS_H
#define MGREPL_CAPTURE_VALUE_KEYS_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

#include "core/writeset.h"
#include "pg/writeset/table_info.h"

typedef struct MgValueKeys MgValueKeys;

/*
 * No pair of strengths lets writers conflict with readers but not with each other.  Such a key
 * therefore exists once for each member: a writer takes that of its own number, a reader all.
 */
extern mg_key mgrepl_writer_key(uint64 hash, int number, mg_key_strength strength);

/*
 * Returns the number under which the open writeset is written, or -1 if this node is no member.  It
 * stays the same until the writeset ends.  Any number is correct, so a new view does not matter.
 */
extern int	mgrepl_writer_number(void);

/* Returns how many numbers the current view uses. */
extern int	mgrepl_writer_count(void);

/* Sets info->value_keys, unless that has been done.  It lives as long as the description. */
extern void mgrepl_value_keys_describe(MgRelInfo *info, Relation rel);

/* Adds the value keys of a changed row.  "new" is NULL unless "row" is updated. */
extern void mgrepl_value_keys_write(const MgValueKeys *keys, Relation rel, TupleTableSlot *row,
									TupleTableSlot *new);

/* Have all tables of the open writeset been described?  Otherwise it must be written by table. */
extern bool mgrepl_value_keys_are_known(void);

/*
 * Stores the column keys for all tables of the open writeset, and returns their number.  With NULL
 * it only counts.  The keys must be known, and the writer's number must not be -1.
 */
extern uint32 mgrepl_value_keys_of_columns(mg_key *to);

/* Returns an MgLookupKey for each indexed column.  They are valid until the transaction ends. */
extern List *mgrepl_value_keys_lookups(MgRelInfo *info, Relation rel);

#endif							/* MGREPL_CAPTURE_VALUE_KEYS_H */
