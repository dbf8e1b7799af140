/*
 * pg/capture/keys.h - the certification keys of a changed row.
 *
 * A key is a hash of (table, unique index, values) with a strength.  Values
 * are hashed by their type's own extended hash function under the index's
 * collation, so what the index calls equal hashes equally, on every node and
 * from both ends of a foreign key.  Everything that enters a hash is a name or
 * a value, never an OID.  A partition's rows count as rows of the topmost
 * table and index.
 *
 *	 INSERT                     UPDATE on each unique index
 *	 DELETE                     UPDATE on each unique index
 *	 UPDATE, no unique value    NO KEY UPDATE on the row's identity
 *	 UPDATE, a unique value     UPDATE on the old and new values; as for
 *	                            PostgreSQL's row lock, on all of the row's keys
 *	 foreign key set or changed KEY SHARE on the referenced row
 *	 locked, not changed        the lock's own strength on the row's identity; FOR
 *	                            UPDATE on all keys that a foreign key may name
 *	 exclusion constraint       UPDATE on the values that it compares with =, or else on the
 *	                            whole constraint (KEY SHARE by a DELETE)
 *	 no key (pg/capture/relation.h)     UPDATE on the content of the row that goes
 *
 * An index that is about to become the identity, or has just been it, counts as one too.
 *
 * The content of a new row is no key, so it conflicts with nothing (decision 0123).  Two
 * transactions that remove identical rows conflict in the key, or in the row if one of them is
 * local (pg/apply/content.c).
 *
 * A unique index whose equality is not its types' own hashable one is one key
 * as a whole: coarser, never unsound.
 */
#ifndef MGREPL_KEYS_H
#define MGREPL_KEYS_H

#include "postgres.h"
#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "core/lock/scope.h"
#include "core/writeset.h"
#include "pg/writeset/table_info.h"

typedef struct MgRelKeys MgRelKeys;

/* Describes the table's keys, in the current memory context; part of mgrepl_relation_get. */
extern MgRelKeys *mgrepl_keys_build(MgRelInfo *info, Relation rel);

/*
 * A foreign key compares by the collation of the referenced column.  Returns that one if it takes
 * values for equal which the column's unique index may tell apart; else InvalidOid.
 */
extern Oid	mgrepl_foreign_key_collation(Oid referenced, AttrNumber attnum, Oid of_index);

/* The branch keys of the table: the database, it, its ancestors, the tables that it references. */
extern void mgrepl_keys_branches(const MgRelKeys *keys);

/*
 * The keys of one changed row, given to mgrepl_capture_key.  The numbers tell
 * rows apart (mgrepl_evaluate).  An update returns how strongly it locks the row.
 * With "locks_keys", it locks the plain unique values even if they stay.
 */
extern void mgrepl_keys_insert(MgRelKeys *keys, TupleTableSlot *new, uint64 row);
extern mg_key_strength mgrepl_keys_update(MgRelKeys *keys, Relation rel, TupleTableSlot *old, uint64 old_row,
										  TupleTableSlot *new, uint64 new_row, bool locks_keys);
extern void mgrepl_keys_delete(MgRelKeys *keys, TupleTableSlot *old, uint64 row);

/*
 * The same of a row that is locked only.  False, and nothing, if the transaction has
 * a key for it that is as strong: it changes the row, or refers to it.
 */
extern bool mgrepl_keys_lock(MgRelKeys *keys, TupleTableSlot *row, uint64 number, mg_key_strength strength);

/*
 * The one key in which all who change, delete or lock the row meet, with this strength;
 * 0: its key is NULL, and nobody else finds it.
 */
extern mg_key mgrepl_keys_row(const MgRelKeys *keys, TupleTableSlot *row, mg_key_strength strength);

/*
 * Finds the key of this row that has the hash.  Returns the number of its columns, which may be 0,
 * or -1 if there is none.  Sets *unsure if it left out a key that needs a user's function.
 */
extern int	mgrepl_keys_find(const MgRelKeys *keys, TupleTableSlot *row, uint64 hash, AttrNumber *attnums, bool *unsure);

/* The hash of the table's own key */
extern uint64 mgrepl_keys_table(const MgRelKeys *keys);

/* What a new row adds to a unique B-tree.  It is valid as long as the row's slot. */
typedef struct MgAddedValue
{
	int			position;		/* of its key in the list */
	const TupleTableSlot *row;	/* the row that adds the value */
	Oid			index;
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];
} MgAddedValue;

typedef struct MgKeyList
{
	mg_row_key *keys;			/* in the current memory context */
	int			n;
	int			cap;
	List	   *added;			/* MgAddedValue, in the order in which this node checks them */
} MgKeyList;

/*
 * As mgrepl_keys_row().  A row without an identity is named by a unique value if it has one, which
 * outlasts updates of other columns, and otherwise by its content.
 */
extern mg_row_key mgrepl_keys_row_to_lock(const MgRelKeys *keys, TupleTableSlot *row,
										  mg_key_strength strength);
extern bool mgrepl_keys_locked_by_content(const MgRelKeys *keys, TupleTableSlot *row);

/*
 * Adds that name, and then the others under which some session may lock the row.  There are others
 * only in rare cases, such as an invalid unique index or a rolling upgrade.
 */
extern void mgrepl_keys_list_names(const MgRelKeys *keys, TupleTableSlot *row, mg_row_key name,
								   MgKeyList *list);

/* The key that must accompany mgrepl_keys_row() if the identity is WITHOUT OVERLAPS, or 0 */
extern mg_key mgrepl_keys_whole_identity(const MgRelKeys *keys, mg_key_strength strength);

/*
 * Adds the keys that must be locked before a row is changed (pg/lock/row_locks.h).  "old" is NULL
 * for an INSERT, and "new" for a DELETE.  For the new row, index expressions and predicates count
 * only if "evaluate", because they can fail.  Foreign key checks lock the referenced rows themselves.
 */
extern void mgrepl_keys_to_lock(MgRelKeys *keys, Relation rel, TupleTableSlot *old,
								TupleTableSlot *new, bool evaluate, MgKeyList *list);

#define MG_SIMPLE_KEYS_MAX	16

/*
 * As above for an INSERT, without prefixes, into an array of MG_SIMPLE_KEYS_MAX.  Returns the number
 * of keys, or -1 unless all are on plain columns and call no function that a user has written.
 */
extern int	mgrepl_keys_of_new_row(const MgRelKeys *keys, TupleTableSlot *row, mg_row_key *names);

/* Adds the name of an existing row, and its values in these unique indexes; NIL stands for all. */
extern void mgrepl_keys_existing(MgRelKeys *keys, TupleTableSlot *row, const List *indexes, MgKeyList *list);

/* Adds those keys of a new row that contain a value just drawn from their column's sequence, or a new UUID. */
extern void mgrepl_keys_drawn(MgRelKeys *keys, Relation rel, TupleTableSlot *new, MgKeyList *list);

/*
 * Adds the rows that foreign key checks will lock at the end of the statement.
 * It omits those that only the check can name.  Both functions follow mgrepl_keys_to_lock().
 */
extern void mgrepl_keys_referenced(const MgRelKeys *keys, Relation rel, TupleTableSlot *old,
								   TupleTableSlot *new, MgKeyList *list);

/* Does the table have an identity, and are all its keys hashes of plain columns? */
extern bool mgrepl_keys_are_plain(const MgRelKeys *keys);

/* Does a foreign key find the table's rows by a comparison that can depend on settings? */
extern bool mgrepl_keys_referenced_by_settings(const MgRelKeys *keys);

/* Is the column part of a unique index, an exclusion constraint or a foreign key? */
extern bool mgrepl_keys_use_column(const MgRelKeys *keys, AttrNumber attnum);

/*
 * Would a transaction of this node that changed the row have met the writeset, which changes it?
 * False: the two nodes name the row in different ways, and could overwrite each other's updates.
 * True, too, where that is not known without calling a function that a user has written.
 */
extern bool mgrepl_keys_meet(const MgRelKeys *keys, TupleTableSlot *row, const mg_writeset *ws);

/* Does this column hold the very same bytes in both rows? */
extern bool mgrepl_keys_same(Relation rel, AttrNumber attnum, TupleTableSlot *old, TupleTableSlot *new);

/*
 * SERIALIZABLE has its own keys for rows (pg/lock/serializable.h), so that other isolation levels
 * never conflict with its reads.  They exist for the unique indexes on plain, hashable columns.
 */
typedef struct MgLookupKey
{
	Oid			index;
	uint64		seed;			/* the hash before the first value is added */
	bool		nulls_equal;	/* NULLS NOT DISTINCT */
	int			n_columns;
	AttrNumber	attnums[INDEX_MAX_KEYS];
	struct MgKeyColumn *columns;
} MgLookupKey;

/* Adds these keys for an old or a new row version to the writeset. */
extern void mgrepl_keys_serializable_write(const MgRelKeys *keys, Relation rel, TupleTableSlot *row);

/* The number of all unique indexes and exclusion constraints */
extern int	mgrepl_keys_count(const MgRelKeys *keys);

/* The MgLookupKey entries that a reader may use, in the current memory context */
extern List *mgrepl_keys_lookups(const MgRelKeys *keys, Relation rel);

/*
 * Describes how to hash a column under its own collation, for an MgLookupKey of that column alone.
 * Returns NULL if there is no such hash, or if it may call a function that is not written in C.
 * The same goes for an enum: it is hashed by its label, which can be renamed beside a reader.
 */
extern struct MgKeyColumn *mgrepl_keys_hasher(Form_pg_attribute att);

/* Computes the key of a row.  Returns false if it contains a NULL. */
extern bool mgrepl_keys_lookup_row(const MgLookupKey *key, TupleTableSlot *row, uint64 *hash);

/*
 * Describes how to hash a value of this type that the operator compares with column i.  Returns
 * NULL unless every row for which the operator is true has the same hash as the value.
 */
extern struct MgKeyColumn *mgrepl_keys_comparand(const MgLookupKey *key, int i, Oid opno,
												 Oid collation, bool column_is_left, Oid type);
extern uint64 mgrepl_keys_add_value(uint64 hash, const struct MgKeyColumn *comparand, Datum value);

#endif							/* MGREPL_KEYS_H */
