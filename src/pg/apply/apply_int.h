/*
 * pg/apply/apply_int.h - what the files of the row apply share:
 *
 *	 apply.c         writesets, segments, events, decoding
 *	 pg/apply/trx.c     the present transaction, and as which owner the process works
 *	 pg/apply/table.c   what a table is, opening and closing it
 *	 pg/apply/find.c    finding and locking a row, getting others out of the way
 *	 pg/apply/holders.c who has locked a row
 *	 pg/apply/content.c finding a row that has no key
 *	 pg/apply/index.c   entries in indexes, uniqueness
 *	 pg/apply/fk.c      locks on referenced rows
 *	 pg/apply/many.c    inserting, many rows at once if there are many
 *	 pg/apply/long.c    room for long values
 *
 * Nobody else's business; pg/apply/apply.h is the contract.
 */
#ifndef MGREPL_APPLY_INT_H
#define MGREPL_APPLY_INT_H

#include "postgres.h"

#include "access/genam.h"
#include "access/multixact.h"
#include "access/skey.h"
#include "access/tableam.h"
#include "executor/tuptable.h"
#include "nodes/execnodes.h"
#include "utils/relcache.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "pg/capture/evaluate.h"
#include "pg/capture/foreign_key.h"
#include "pg/capture/relation.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/value.h"

/* ---- what this process knows about a table ---- */

/* A column that travels. */
typedef struct MgColumn
{
	int			att;			/* index into the tuple descriptor */
	Oid			type;
	int16		len;
	bool		byval;
	bool		is_key;			/* in some unique index: a change needs the stronger lock */
	bool		is_identity;	/* rows are found by it */
	bool		is_plain;		/* its values could be compressed, and PostgreSQL leaves them as they come */
	MgCodec    *codec;
} MgColumn;

/* A foreign key, towards one table that holds rows: a partitioned one has one per leaf, one behind the other. */
typedef struct MgApplyForeignKey
{
	int			n_leaves;		/* of the first one; 0: of another */
	int			latest;			/* of the first one: which leaf had the row that was looked for last */
	Oid			relid;			/* the referenced table */
	Oid			index;			/* its unique index */
	bool		has_period;		/* PERIOD: several rows together may cover ours */
	bool		without_index;	/* the index has another collation, and would miss rows */
	int			n_keys;
	AttrNumber	attnos[INDEX_MAX_KEYS]; /* our columns, in the index's order */
	MgKeyCast	how[INDEX_MAX_KEYS];
	FmgrInfo	casts[INDEX_MAX_KEYS];	/* of how[].function */
	ScanKeyData keys[INDEX_MAX_KEYS];
} MgApplyForeignKey;

typedef struct MgTableName
{
	char		schema[NAMEDATALEN];
	char		table[NAMEDATALEN];
} MgTableName;

/* The columns by which the origin names a row, as numbers of those that travel; none: all, and it need not be the only one. */
typedef struct MgIdentity
{
	int			n;
	uint16		columns[INDEX_MAX_KEYS];
} MgIdentity;

struct MgOpenTable;

typedef struct MgTable
{
	MgTableName name;			/* hash key, padded with zeros */
	Oid			relid;
	bool		built;			/* the rest is filled in */
	bool		stale;			/* an invalidation arrived since */
	uint64		names_seen;		/* names_changed when relid was looked up */
	MemoryContext context;		/* of everything below */
	uint64		fingerprint;
	int			needs;			/* MG_NEEDS_* of its columns */
	int			n_columns;
	MgColumn   *columns;
	bool		has_plain;
	MgIdentity	identity;
	Oid			finder;			/* index by which rows are looked for; invalid: none helps */
	bool		finds_one;		/* it holds one row for each identity; else what it gives must be compared */
	int			n_finder;
	ScanKeyData *finder_keys;
	AttrNumber *finder_attnos;
	int			n_foreign_keys;
	MgApplyForeignKey *foreign_keys;
	List	   *watched;		/* OIDs of partitioned tables that went into foreign_keys, and of the indexes in `evaluated` */
	bool		is_extensions;	/* belongs to an extension */
	char	   *search_path;	/* with which functions of users compare its values, as the origin has said last; NULL: there are none */
	uint64		functions_seen; /* for mgrepl_ddl_renew_index_calls */
	int			n_evaluated;
	MgEvaluated *evaluated;		/* of its indexes, in their order */

	uint64		refilled_in;	/* the "stretch" of MgApplyTransaction that brings all its rows anew, */
	bool		is_rewritten;	/* and whether logical decoding must skip those rows */
	uint64		opened_in;		/* `open` is good in the transaction with this serial number only */
	struct MgOpenTable *open;
} MgTable;

/* ---- a table in use by the present transaction ---- */

/* A row as it arrived, spread over the local table's columns. */
typedef struct MgRow
{
	Datum	   *values;
	bool	   *isnull;
	bool	   *unsent;			/* unchanged value that was not sent */
	const uint8 **bytes;		/* the value as it travelled */
	uint32	   *lens;
	const uint8 *all;			/* all of it as it travelled */
	uint32		all_len;
} MgRow;

typedef struct MgOpenForeignKey
{
	Relation	rel;			/* NULL until it is first needed */
	Relation	index;
	IndexScanDesc scan;
	TupleTableSlot *slot;
} MgOpenForeignKey;

typedef struct MgOpenIndex
{
	Relation	rel;
	IndexInfo  *info;			/* without expressions and predicate: to look at them can run code of users */
	IndexInfo  *whole;			/* with them; NULL until this node must evaluate them */
	MgEvaluated *evaluated;		/* NULL: neither expressions nor a predicate */
	struct MgOpenIndex *twin;	/* REINDEX CONCURRENTLY has made the one of the other: the origin speaks of that one; or NULL */
	bool		is_local;		/* in a trial: it is recorded as this node's own */
	bool		may_be_long;	/* mgrepl_entry_may_be_long */
	bool		given;			/* the row brought what this index holds of it: */
	bool		holds;
	Datum		values[INDEX_MAX_KEYS]; /* of the expressions, in their order */
	bool		isnull[INDEX_MAX_KEYS];
} MgOpenIndex;

/* What looking for rows by their content has come to, in the present segment (pg/apply/content.c). */
typedef struct MgContent
{
	uint64		segment;		/* which one, MgApplyTransaction; else all of this is old */
	uint64		searches;
	uint64		looked_at;		/* rows compared */
	bool		names_objects;	/* some value can */
	bool		gone_are_one;	/* of these, those that are not there */
	bool		only_locks;		/* this search leaves the row for a later change */
	bool		prepares;		/* the writeset is to be prepared */
	int			holders;		/* that this search accepts: MG_HELD_* */
	bool		uncommitted;	/* it wants a row that the writeset has written */
	bool		passed_over;	/* it has rejected an identical row for its holders */
	bool		gathered;		/* it was decided whether to gather: */
	struct HTAB *places;		/* where the rows are that the segment changes; NULL: not gathered */
	ItemPointerData *tids;
	struct HTAB *joined;		/* for mgrepl_use_joined_row(), or NULL */
} MgContent;

/* Lives in its own executor state's memory. */
typedef struct MgOpenTable
{
	MgTable    *table;
	Relation	rel;
	LOCKMODE	mode;			/* less than RowExclusiveLock: a prepared transaction keeps writers out ... */
	bool		only_locks;		/* ... or it was opened only to lock rows */
	EState	   *estate;
	int			n_indexes;
	MgOpenIndex *indexes;
	IndexScanDesc scan;			/* on table->finder; NULL if there is none */
	ItemPointerData last_found; /* by its identity; invalid: none yet */
	bool		in_a_row;		/* that row lay right behind the one that was found before it */
	MgContent	content;
	TupleTableSlot *local_slot; /* the row as it is here */
	TupleTableSlot *lock_slot;
	TupleTableSlot *new_slot;
	TupleTableSlot **waiting;	/* to be inserted together; NULL until there are some */
	int			n_waiting;
	Size		waiting_bytes;
	MgRow		old_row;
	MgRow		new_row;
	MgOpenForeignKey *foreign_keys;
	struct MgOpenTable *next;
} MgOpenTable;

/* An index of which the origin says what it holds of a row. */
typedef struct MgListed
{
	char		name[NAMEDATALEN];
	uint64		signature;
	int			n_expressions;
	MgOpenIndex *index;			/* ours; NULL if it is not here or another one */
} MgListed;

/* A table's number within one writeset. */
typedef struct MgTableRef
{
	uint32		number;
	uint64		fingerprint;
	MgIdentity	identity;
	int			compression;	/* default_toast_compression of the origin's session */
	char	   *search_path;	/* its search_path; NULL: nothing depends on it */
	Oid			emptied;		/* the table that a TRUNCATE event has emptied under this number; invalid: none */
	bool		only_locks;		/* MG_RELATION_LOCKS */
	bool		keys_compared;	/* at the first row that it changes */
	ItemPointerData first_row;	/* that row, if it was in a piece and the keys had not arrived */
	MgTable    *table;
	int			n_listed;
	MgListed   *listed;
	MgOpenTable *listed_for;	/* `listed[].index` are of this one */
	uint64		listed_in;		/* and of its opening */
} MgTableRef;

/* State of the present transaction; everything it points to dies with the transaction. */
typedef struct MgApplyTransaction
{
	uint64		serial;			/* of transactions, counts up */
	LocalTransactionId lxid;	/* which one it is; invalid: none */
	MemoryContext context;
	MemoryContext writeset_context; /* reset after each writeset */
	MemoryContext row_context;	/* reset after each event */
	MgOpenTable *open;
	uint64		openings;		/* of tables, counts up */
	uint64		segments;		/* counts up */
	uint64		stretch;		/* numbers the runs of rows between barriers; a piece's end is none */
	MgTableRef *refs;
	int			n_refs;
	int			refs_cap;
} MgApplyTransaction;

extern MgApplyTransaction mgrepl_trx;

/* The row versions that the writeset has written and will change again (chain.c) */
typedef struct MgChains
{
	struct MgChainVersion *versions;
	Size		n;
	Size		capacity;
} MgChains;

/* Gives the next number to the version that was just written from t->new_slot. */
extern void mgrepl_chain_remember(MgChains *chains, const MgOpenTable *t);

/* Fetches that version into t->local_slot, so that the current command can change it. */
extern void mgrepl_chain_fetch(MgChains *chains, uint32 number, MgOpenTable *t);

/* Rows of pieces whose referenced rows are not locked yet (postponed.c) */
typedef struct MgPostponed
{
	struct MgPostponedRun *runs;
	Size		n;
	Size		capacity;
} MgPostponed;

/* What is being applied, also for messages. */
typedef struct MgApplyPoint
{
	mg_seqno	seqno;
	mg_event_type type;
	const MgTableName *name;
	MgTableRef *ref;			/* of the row event at hand */
	const mg_writeset *ws;
	bool		is_piece;		/* "ws" has only the events so far, and no keys */
	bool		in_turn;		/* all earlier writesets were committed when it began */
	uint64		segment_start;	/* offsets of events */
	uint64		segment_end;
	MgChains	chains;
	MgPostponed *postponed;
	uint8		row_flags;		/* MG_ROW_* of the row event at hand */
	uint32		follows;		/* with MG_ROW_FOLLOWS, the version that it replaces */
} MgApplyPoint;

/* The table as whose owner the process works at the moment. */
typedef struct MgEntered
{
	MgOpenTable *table;			/* NULL: as itself */
	MgRun		run;
} MgEntered;

extern MgEntered mgrepl_entered;

/* ---- pg/apply/trx.c ---- */
extern void mgrepl_table_leave(void);
extern MgTableRef *mgrepl_find_ref(uint32 number);

/* From here on as the table's owner, with the table's needs; until the next table, or the end of the segment. */
extern void mgrepl_table_enter(MgOpenTable *t);

/*
 * The old rows of this table in the present segment, as they travelled, one by
 * one; *offset begins with at->segment_start.
 */
extern bool mgrepl_next_old_row(const MgApplyPoint *at, uint64 *offset, const MgTable *table,
								const uint8 **row, uint32 *len);

/* ---- pg/apply/table.c ---- */
extern void mgrepl_tables_init(void);
extern MgTable *mgrepl_table_by_name(const MgTableName *name);	/* perhaps not built yet */

/*
 * The table, open in this transaction, equal to the origin's; ERROR if it is not here or differs.
 * With "only_locks", no row of it may be changed before the next call without that.
 */
extern MgOpenTable *mgrepl_table_use(MgTable *table, uint64 fingerprint, const MgIdentity *identity,
									 bool only_locks);

/* Returns the table of a RELATION event, which is opened again if it was closed. */
extern MgOpenTable *mgrepl_open_ref(const MgTableRef *ref);
extern bool mgrepl_table_is_open(const MgTable *table);

/* The same if this writeset has used it before, whatever a statement of the writeset has made of it since; NULL if it is gone. */
extern MgOpenTable *mgrepl_table_again(MgTable *table, Oid relid);
extern void mgrepl_table_close(MgOpenTable *t);
extern void mgrepl_tables_close_all(void);

/* ---- pg/apply/holders.c ---- */

/* How the transaction in a row's xmax holds the row, if that is no multixact. */
extern MultiXactStatus mgrepl_single_xmax_status(uint16 infomask, uint16 infomask2);

/* Nobody had locked or changed the row when it was found. */
extern bool mgrepl_row_is_free(TupleTableSlot *slot);

/* Who has locked a row, in SHARE mode or a stronger one.  Running sessions do not count. */
#define MG_HELD_BY_NONE				0
#define MG_HELD_BY_SELF				0x01
#define MG_HELD_PREPARED_SHARE		0x02
#define MG_HELD_PREPARED_EXCLUSIVE	0x04
#define MG_HELD_BY_ANY				(-1)	/* for a search */

extern int	mgrepl_row_holders(TupleTableSlot *slot);

/* ---- pg/apply/find.c ---- */
typedef enum MgLockResult
{
	MG_LOCK_OK,
	MG_LOCK_CHANGED,			/* by somebody else: look again, with a newer snapshot */
	MG_LOCK_OWN					/* by the writeset that is being applied */
} MgLockResult;

extern MgLockResult mgrepl_lock_result(TM_Result result);

extern MgLockResult mgrepl_lock_row(Relation rel, ItemPointerData tid, TupleTableSlot *scratch,
									LockTupleMode mode, uint8 flags, mg_seqno seqno);

/* The row that the key finds, as of the active snapshot, in t->local_slot; false, or ERROR, if it is not there. */
extern bool mgrepl_seek_row(MgOpenTable *t, const MgRow *key, bool only_locks, const MgApplyPoint *at);
extern void mgrepl_find_row(MgOpenTable *t, const MgRow *key, const MgApplyPoint *at);

/* The first entry of the scan with these keys, as of the active snapshot. */
extern bool mgrepl_next_in_index(IndexScanDesc scan, ScanKey keys, int n_keys, TupleTableSlot *slot);

/* Asks the transaction to make way if it may be asked, and waits for its end in any case. */
extern void mgrepl_wait_out(TransactionId xid, mg_seqno seqno, Relation rel, ItemPointerData tid);

/* ---- pg/apply/content.c ---- */

/*
 * A row that is identical in the columns of the identity, as of the active
 * snapshot, into t->local_slot.  Only the first change of a row in a segment searches.  A change
 * avoids the rows that a prepared transaction holds.
 */
extern bool mgrepl_find_by_content(MgOpenTable *t, const MgRow *key, bool only_locks, const MgApplyPoint *at);

/* The same for a lock.  Finds only a row with exactly these holders, unless they are MG_HELD_BY_ANY. */
extern bool mgrepl_find_held_by(MgOpenTable *t, const MgRow *key, int holders, const MgApplyPoint *at);

/*
 * Counts the identical rows that the segment has come to share with prepared transactions.  Adds "more"
 * of them, and assigns one to the present event.  Returns false if all are assigned already.
 */
extern bool mgrepl_use_joined_row(MgOpenTable *t, const MgRow *key, uint32 more);

/* Has the segment called that for this content?  Then no further shared row is left to be joined. */
extern bool mgrepl_has_joined_rows(MgOpenTable *t, const MgRow *key);

/* Once more, where that has not found it: an index is out of order when an attribute of its type has been dropped. */
extern bool mgrepl_find_past_index(MgOpenTable *t, const MgRow *key);

/* Sets the keys of t->scan to the row's values; false if it cannot have any such row. */
extern bool mgrepl_set_finder_keys(MgOpenTable *t, const MgRow *key);

/* ---- pg/apply/index.c ---- */

/*
 * Entries for the row in the slot, whose address is set.  For an UPDATE
 * `changed` are its changed columns and `which` what the table's access method
 * said; else NULL.
 */
extern void mgrepl_index_row(MgOpenTable *t, TupleTableSlot *slot, const Bitmapset *changed,
							 const MgUpdateIndexes *which, const MgApplyPoint *at);

/* At the end of a writeset: ERROR if a unique or exclusion constraint does not hold after all. */
extern void mgrepl_index_recheck(MgApplyPoint *at);
extern void mgrepl_index_forget(void);	/* what was to be rechecked */

/* ---- pg/apply/fk.c ---- */
extern void mgrepl_learn_foreign_keys(MgTable *table, Relation rel);

/* Locks the rows that this one refers to.  changed == NULL: all its columns are new. */
extern void mgrepl_lock_referenced(MgOpenTable *t, TupleTableSlot *row, const Bitmapset *changed, mg_seqno seqno);

/* Would that function look for a row?  "changed" is NULL for an insertion. */
extern bool mgrepl_changes_references(const MgTable *table, const Bitmapset *changed);

/* ---- postponed.c ---- */

/* As mgrepl_lock_referenced().  For a row of a piece, the second function does it later. */
extern void mgrepl_lock_referenced_when_due(MgOpenTable *t, TupleTableSlot *row,
											const Bitmapset *changed, const MgApplyPoint *at);
extern void mgrepl_lock_postponed(MgApplyPoint *at);

/* ---- pg/apply/many.c ---- */

/*
 * Inserts t->new_slot, with its entries in indexes.  `more`: another row of this table
 * comes next, so that it may wait for that one; the last row says that none does.
 */
extern void mgrepl_insert_row(MgOpenTable *t, bool more, const MgApplyPoint *at);

/* ---- pg/apply/long.c ---- */

/* Compress the long values of a row that is applied, for the table's indexes and for the table. */
extern void mgrepl_shrink_indexed(MgOpenTable *t, TupleTableSlot *row);
extern void mgrepl_shrink_row(const MgTable *table, TupleTableSlot *row);

/* The DDL statements that this process has run since it emptied its caches */
extern uint64 mgrepl_apply_cached_statements;

#endif							/* MGREPL_APPLY_INT_H */
