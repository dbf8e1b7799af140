/*
 * pg/commit/verify_shared.h - the shared memory of background verification, and its part of the
 * commit order.  bgworkers/verifier.c describes the protocol.
 *
 * Each verification message reaches the inbox of each node's verifier in its turn, so all
 * verifiers read the same messages in the same order.  A full inbox drops new messages.
 *
 * The turn of a TAKE message is the only moment at which a snapshot sees the same transactions on
 * all nodes.  The holder of the turn cannot wait for the verifier, so it leaves a copy of its
 * snapshot here.  The copy is valid because the verifier is "armed": it has held an older
 * snapshot since before that turn, which keeps the row versions from being removed.
 */
#ifndef MGREPL_COMMIT_VERIFY_SHARED_H
#define MGREPL_COMMIT_VERIFY_SHARED_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "port/atomics.h"
#include "storage/spin.h"

#include "core/base.h"
#include "core/buf.h"

#define MG_VERIFY_MESSAGE_BYTES		1536
#define MG_VERIFY_INBOX_MAX			64
#define MG_VERIFY_SNAPSHOT_BYTES	32768	/* a larger snapshot is not passed on */
#define MG_VERIFY_FINDINGS_MAX		128		/* then the least serious finding is dropped */
#define MG_VERIFY_NODES_BYTES		256

/* A message is: u8 MG_MESSAGE_VERIFY, u8 type, u32 sender, u64 pass, u64 round, content. */
typedef enum MgVerifyType
{
	MG_VERIFY_BEGIN = 1,		/* u8 requested by mgrepl.verify() */
	MG_VERIFY_PIECE,			/* MgVerifyPiece */
	MG_VERIFY_READY,
	MG_VERIFY_TAKE,
	MG_VERIFY_HASHES,			/* MgVerifyHashes */
	MG_VERIFY_TABLE,			/* text schema, text table, u8 result, u8 everywhere, u64 seqno,
								 * text nodes, database as in MgVerifyPiece */
	MG_VERIFY_END				/* u8 complete, u32 nodes, u32 tables, u64 rows, u64 view,
								 * u32 member that leaves or 0 */
} MgVerifyType;

/* In ascending order of seriousness. */
typedef enum MgVerifyResult
{
	MG_VERIFY_EQUAL = 0,
	MG_VERIFY_NOT_COMPARED,
	MG_VERIFY_DEFINITION_DIFFERS,
	MG_VERIFY_ROWS_MAY_DIFFER,	/* the difference can be legitimate */
	MG_VERIFY_ROWS_DIFFER,
	MG_VERIFY_DAMAGED,
	MG_VERIFY_RESULT_COUNT
} MgVerifyResult;

typedef struct MgVerifyMessage
{
	uint64		seqno;
	uint32		len;
	uint8		body[MG_VERIFY_MESSAGE_BYTES];
} MgVerifyMessage;

typedef struct MgVerifyName
{
	uint32		database;		/* its number (pg/node/database_map.h) */
	char		database_name[NAMEDATALEN];	/* for messages; empty for the main database */
	char		schema[NAMEDATALEN];
	char		table[NAMEDATALEN];	/* empty: the list of tables */
} MgVerifyName;

typedef struct MgVerifyFinding
{
	MgVerifyResult result;		/* MG_VERIFY_EQUAL: the entry is unused */
	MgVerifyName name;
	bool		everywhere;		/* all data members took part */
	char		nodes[MG_VERIFY_NODES_BYTES];
	uint64		seqno;
	uint64		pass;
	TimestampTz found_at;
} MgVerifyFinding;

typedef struct MgVerifyTotals
{
	uint64		passes;			/* completed since the server started */
	TimestampTz running_since;	/* 0: no pass is running */
	TimestampTz finished_at;	/* this and the rest describe the last completed pass */
	uint32		nodes;
	uint32		tables;
	uint64		rows;
} MgVerifyTotals;

typedef struct MgVerifyShared
{
	slock_t		mutex;
	int			procno;			/* of the verifier, or -1 [lock: mutex] */
	uint32		head;			/* [lock: mutex] */
	uint32		tail;			/* [lock: mutex] */
	uint64		last_seqno;		/* of the newest message [lock: mutex] */
	MgVerifyMessage inbox[MG_VERIFY_INBOX_MAX];	/* [lock: mutex] */

	pg_atomic_uint64 armed;		/* the round that awaits a snapshot, or 0 [atomic] */
	pg_atomic_uint64 taken;		/* the round that "snapshot" belongs to [atomic] */
	uint64		snapshot[MG_VERIFY_SNAPSHOT_BYTES / 8];	/* [owner: the turn, before taken] */

	pg_atomic_uint32 read_errors;	/* damage met by the verifier and its visitor [atomic] */

	pg_atomic_uint64 requested;	/* calls of mgrepl.verify() [atomic] */
	pg_atomic_uint64 served;	/* calls that a completed pass has followed [atomic] */

	/* If not 0, the provider makes this node leave, unless the view has changed. [atomic] */
	pg_atomic_uint64 leave_in_view;
	char		leave_reason[MG_REASON_BYTES_MAX];	/* [owner: verifier, before leave_in_view] */

	MgVerifyTotals totals;		/* [lock: status_lock] */
	MgVerifyFinding findings[MG_VERIFY_FINDINGS_MAX];	/* [lock: status_lock] */
} MgVerifyShared;

extern MgVerifyShared *mgrepl_verify_shared;

extern Size mgrepl_verify_shmem_size(void);
extern void mgrepl_verify_shmem_init(void);

/* Notes the message of the current transaction: in an applier, and in the sending verifier. */
extern void mgrepl_verify_note(const uint8 *body, size_t len);

/* In the turn: delivers the noted message, if there is one.  Never waits. */
extern void mgrepl_verify_at_turn(uint64 seqno);

/* The transaction has ended.  Neither allocates nor fails. */
extern void mgrepl_verify_forget(void);

/* Verifier: takes the oldest message out of the inbox; returns false if it is empty. */
extern bool mgrepl_verify_receive(MgVerifyMessage *message);

/* Wakes the verifier.  Returns false if it is not running. */
extern bool mgrepl_verify_wake(void);

#endif							/* MGREPL_COMMIT_VERIFY_SHARED_H */
