/*
 * pg/lock/read_set.h - what the current SERIALIZABLE transaction has read.
 *
 * A table is read by unique key, by the value of an indexed column, or as a whole.  The set holds
 * at most MG_READ_KEYS_MAX keys of the first two kinds.  When it is full, the table with the most
 * keys counts as read as a whole, and its keys are dropped.
 *
 * Owner: the backend.  The set lives in TopTransactionContext, and a rollback to a savepoint
 * removes nothing from it.
 */
#ifndef MGREPL_LOCK_READ_SET_H
#define MGREPL_LOCK_READ_SET_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/writeset.h"

#define MG_READ_KEYS_MAX	4096

typedef enum MgReadWhen
{
	MG_READ_ALWAYS = 0,

	/*
	 * The read is a constraint check.  If the statement stands, the keys of its rows cover the
	 * check.  If its subtransaction aborts, those keys are gone, but the client knows the result.
	 */
	MG_READ_IF_ABORTED
} MgReadWhen;

typedef struct MgRead
{
	bool		counts;
	TransactionId unless;		/* it also counts if this subtransaction has aborted */
} MgRead;

typedef struct MgReadTable
{
	Oid			relid;			/* hash key */

	/* Both are computed at the first use, because the transaction may rename or drop the table. */
	uint64		hash;			/* mgrepl_key_hash_serializable() */
	uint64		own_hash;		/* mgrepl_key_hash_table() */

	MgRead		used;			/* in any way */
	MgRead		whole;
	MgRead		by_value;
	bool		truncated;
	int			n_keys;

	/* Calls of scans by key that have not returned.  Any row may have caused their error. */
	int			n_unfinished;
} MgReadTable;

/* Creates the set.  The functions below need it. */
extern void mgrepl_read_set_begin(void);

/* End of the transaction.  Neither allocates nor fails. */
extern void mgrepl_read_set_forget(void);

/* Finds or adds a table.  Returns NULL for catalogs and other relations whose reads are ignored. */
extern MgReadTable *mgrepl_read_set_table(Oid relid, char relkind);

extern void mgrepl_read_set_use(MgReadTable *table, MgReadWhen when);
extern void mgrepl_read_set_add_whole(MgReadTable *table, MgReadWhen when);
extern void mgrepl_read_set_add_key(MgReadTable *table, uint64 hash, MgReadWhen when);

/* Adds the hashes of a column key and of one of its value keys (pg/capture/value_keys.h). */
extern void mgrepl_read_set_add_value(MgReadTable *table, uint64 column, uint64 value,
									  MgReadWhen when);

extern bool mgrepl_read_set_is_empty(void);
extern bool mgrepl_read_set_is_whole(const MgReadTable *table);
extern bool mgrepl_read_set_has_values(const MgReadTable *table);

/* The MgReadTable entries that count as used, in the current memory context. */
extern List *mgrepl_read_set_tables(void);

/*
 * Stores the SHARE keys of all reads by key or by value, and returns their number.  With NULL it
 * only counts.  Reads by value get the keys of the writers whose numbers are below n_writers.
 */
extern uint32 mgrepl_read_set_keys(mg_key *keys, int n_writers);

#endif							/* MGREPL_LOCK_READ_SET_H */
