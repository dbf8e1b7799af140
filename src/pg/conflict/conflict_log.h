/*
 * pg/conflict/conflict_log.h - the recent conflicts that this node's transactions have lost.
 *
 * The log is a ring in shared memory.  The losing backend adds the entry, which allocates nothing
 * and cannot fail.  Key values are stored as datums, and are converted to text only for a reader
 * that may see them (pg/admin/conflict_view.c).
 */
#ifndef MGREPL_CONFLICT_LOG_H
#define MGREPL_CONFLICT_LOG_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "core/base.h"

#define MGREPL_CONFLICTS_MAX		256 /* the oldest entry is replaced */
#define MGREPL_CONFLICT_TABLES_MAX	256 /* the table with the oldest conflict is replaced */
#define MGREPL_CONFLICT_KEY_BYTES	256 /* of all values of a key */
#define MGREPL_CONFLICT_TEXT_BYTES	512 /* of a statement */
#define MGREPL_CONFLICT_NAME_BYTES	(2 * NAMEDATALEN)

/* Offsets of values that are not stored. */
#define MG_CONFLICT_NULL		(-1)
#define MG_CONFLICT_TOO_LONG	(-2)

/* What the two transactions conflicted on.  All zeros: unknown. */
typedef struct MgConflictSubject
{
	Oid			relid;
	Oid			file;			/* its relfilenode at that time */
	char		name[MGREPL_CONFLICT_NAME_BYTES];	/* schema.table, not quoted; may be empty */
	int			n_columns;
	AttrNumber	attnums[INDEX_MAX_KEYS];
	Oid			types[INDEX_MAX_KEYS];
	int16		offsets[INDEX_MAX_KEYS];
	char		values[MGREPL_CONFLICT_KEY_BYTES];	/* by datumSerialize() */
} MgConflictSubject;

typedef struct MgConflict
{
	TimestampTz at;
	Oid			database;
	bool		at_certification;	/* otherwise an applier aborted the transaction */
	uint64		seqno;			/* of the winner; 0: unknown, or not ordered yet */
	char		winner[MG_NAME_BYTES_MAX];	/* empty: unknown */
	MgConflictSubject subject;
	int			pid;
	Oid			role;
	char		application[NAMEDATALEN];
	char		statement[MGREPL_CONFLICT_TEXT_BYTES];
} MgConflict;

typedef struct MgConflictCount
{
	Oid			database;
	Oid			relid;			/* InvalidOid: the conflicts whose table is unknown */
	char		name[MGREPL_CONFLICT_NAME_BYTES];	/* as in MgConflictSubject */
	uint64		cert_failures;
	uint64		bf_aborts;
	TimestampTz last_at;
} MgConflictCount;

extern void mgrepl_conflict_shmem_request(void);
extern void mgrepl_conflict_shmem_init(void);

/* Copies up to "max" counts, the highest first.  Needs no database connection. */
extern int	mgrepl_conflict_counts(MgConflictCount *to, int max);

/* Copies the log, oldest first; "to" has room for MGREPL_CONFLICTS_MAX entries. */
extern int	mgrepl_conflict_list(MgConflict *to);

/* In the provider, for each delivered seqno. */
extern void mgrepl_conflict_note_origin(uint64 seqno, mg_member_id origin);

/* In the provider, before it reports a failure to the slot: the conflicting key, or 0. */
extern void mgrepl_conflict_note_key(int procno, uint64 key);
extern uint64 mgrepl_conflict_key(void);

/* In an applier, before each writeset of a group. */
extern void mgrepl_conflict_note_applying(uint64 seqno);

/* In a backend, for each changed row: remembers the last statement that changed the table. */
extern void mgrepl_conflict_note_write(Oid relid, const char *schema, const char *table);

/* Sets the table, and the key if n > 0.  Calls no function of a data type. */
extern void mgrepl_conflict_describe(MgConflictSubject *subject, Relation rel, TupleTableSlot *row,
									 const AttrNumber *attnums, int n);

/* Describes a row by the columns of "index", or by the primary key if that is InvalidOid. */
extern void mgrepl_conflict_describe_row(MgConflictSubject *subject, Relation rel,
										 ItemPointerData tid, Oid index);

/*
 * Before a transaction is aborted for the process "asker_pid", which applies "seqno".  The first
 * cause that has a table is kept.
 */
extern void mgrepl_conflict_blame(int procno, LocalTransactionId lxid, uint64 seqno, int asker_pid,
								  const MgConflictSubject *subject);

/* The subject of this process's next mgrepl_bfabort_xid() calls. */
extern MgConflictSubject mgrepl_conflict_obstacle;

/* In the victim: the DETAIL for its current or last aborted transaction; NULL if unknown. */
extern char *mgrepl_conflict_abort_detail(void);

/* In the victim, at the end of the aborted transaction. */
extern void mgrepl_conflict_record_abort(LocalTransactionId lxid);

/* Records a failed certification, and returns its DETAIL. */
extern char *mgrepl_conflict_record_failure(uint64 against, const MgConflictSubject *subject);

#endif							/* MGREPL_CONFLICT_LOG_H */
