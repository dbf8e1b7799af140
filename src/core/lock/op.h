/*
 * core/lock/op.h - the operations of the lock service.
 *
 * The same records pass from a node's owner to its core, from there to the leader, and back.  On
 * the wire, an operation has MG_LOCK_OP_BYTES: the fields below in their order, little-endian.
 * The exception is "prefix".  It is the high half of "value" in ACQUIRE and CLAIM.
 */
#ifndef MG_CORE_LOCK_OP_H
#define MG_CORE_LOCK_OP_H

#include "core/buf.h"
#include "core/writeset.h"

#define MG_LOCK_OP_BYTES	44
#define MG_LOCK_SLOTS_MAX	(1u << 18)	/* PostgreSQL's limit for backends */
#define MG_LOCKS_MAX		(1u << 25)	/* of one member; its owner's budget is far below */
#define MG_LOCKS_RESERVE	(1u << 13)	/* of these, not available for rows */
#define MG_LOCK_LIST_MAX	10000
#define MG_LOCK_PARTIES_EACH 9	/* holders, and as many waiters, in the answer to an EXPLAIN */
#define MG_LOCK_PARTIES_MAX	(1 + 2 * MG_LOCK_PARTIES_EACH)
#define MG_TABLE_STATES		1024
#define MG_BATCH_ROWS_MAX	(1u << 31)	/* of one transaction */
#define MG_VERIFY_ROWS_MAX	1024

/* PostgreSQL's table lock modes, with its numbers and conflicts */
typedef enum mg_lock_mode
{
	MG_LOCK_ACCESS_SHARE = 1,	/* of a row: waits only for its deletion */
	MG_LOCK_ROW_SHARE,			/* of a row: FOR KEY SHARE */
	MG_LOCK_ROW_EXCLUSIVE,
	MG_LOCK_SHARE_UPDATE_EXCLUSIVE,
	MG_LOCK_SHARE,				/* of a row: FOR SHARE */
	MG_LOCK_SHARE_ROW_EXCLUSIVE,	/* of a row: FOR NO KEY UPDATE */
	MG_LOCK_EXCLUSIVE,			/* of a row: FOR UPDATE */
	MG_LOCK_ACCESS_EXCLUSIVE	/* of a row: its key is inserted or deleted */
} mg_lock_mode;

/* A lock is identified by its kind and key.  A row lock requires an earlier lock on its table. */
typedef enum mg_lock_kind
{
	MG_LOCK_ROW = 0,
	MG_LOCK_TABLE,				/* the key is the table */
	MG_LOCK_ADVISORY,			/* one 64-bit key */
	MG_LOCK_ADVISORY_PAIR,		/* two 32-bit keys */
	MG_LOCK_BATCH				/* see mg_batch_lock() */
} mg_lock_kind;

/* The keys of DDL are locked as rows of this table, which is itself never locked or kept. */
#define MG_LOCK_DEFINITIONS	UINT64_MAX

#define MG_LOCK_LAST		0x01	/* completes a request */
#define MG_LOCK_NOWAIT		0x02
#define MG_LOCK_SESSION		0x04	/* ended only by UNLOCK, or by a RELEASE with this flag */
#define MG_LOCK_UNFENCED	0x08	/* a RELEASE that spares fenced locks */
#define MG_LOCK_GRANTED		0x10	/* in an ENTRY */
#define MG_LOCK_SOFT		0x20	/* in BLOCKS: the wait ends if this slot yields;
									 * in a table lock: an escalation */
#define MG_LOCK_BARRIER		0x40	/* waits only for the present holders, and blocks nobody */
#define MG_LOCK_ADDS		0x80	/* of a row lock: the value is being added */

/*
 * Row locks reuse a flag that has no other meaning for them.  Release 1.6 also sets 0x08 on them,
 * and takes a GRANT without that flag as an ordinary one.
 */
#define MG_LOCK_NEW			MG_LOCK_SOFT	/* the row is being inserted, and is not kept yet */

typedef enum mg_lock_denial
{
	MG_LOCK_BUSY = 1,
	MG_LOCK_DEADLOCK,
	MG_LOCK_FULL,
	MG_LOCK_YIELD				/* let the local sessions go first, then ask again */
} mg_lock_denial;

/*
 * What a LIST asks for.  The ENTRY of a wait has no mode.  It names the waiter as a lock's ENTRY
 * does, and its "key" has the blocker's "pid" in the high half and its member in the low half.
 * A leader of release 1.6 always lists locks.
 */
typedef enum mg_lock_listing
{
	MG_LIST_LOCKS = 0,
	MG_LIST_WAITS
} mg_lock_listing;

/*
 * The answer to an EXPLAIN, and its parties.  In a deadlock, the first party is the victim, and
 * each waits for the next.  A party without a mode waits through the local locks of its node.
 */
typedef enum mg_lock_cause
{
	MG_LOCK_CAUSE_NONE = 0,		/* no session blocks the request, or it is unknown; no parties */
	MG_LOCK_CAUSE_BLOCKED,		/* the blocked lock; then holders, and the front of the queue */
	MG_LOCK_CAUSE_CYCLE,		/* the last party waits for the first */
	MG_LOCK_CAUSE_LONG_CYCLE,	/* the last party waits for the first through omitted ones */
	MG_LOCK_CAUSE_DDL			/* the last party leads to a wait for DDL that the first delays */
} mg_lock_cause;

typedef enum mg_lock_op_type
{
	/* Toward the leader.  The core sets "value" in releases and in answers. */
	MG_LOCK_ACQUIRE = 1,		/* part of a request, which is granted in order; "value" is the
								 * number of the database, for display */
	MG_LOCK_CLAIM,				/* a lock that the slot already holds */
	MG_LOCK_RELEASE,			/* the slot's locks from "tag" on, and its open request; "key" is
								 * 0, or the seqno of the commit until which all were held */
	MG_LOCK_UNLOCK,				/* one session lock, by kind, key and mode */
	MG_LOCK_BLOCKS,				/* slot "value" waits for this slot through local locks */
	MG_LOCK_CHECK,				/* looks for a deadlock; follows the slot's BLOCKS.
								 * "value" is 1 if the slot keeps some DDL from finishing */
	MG_LOCK_AWAITS_DDL,			/* this slot waits, possibly through local locks, for DDL or its
								 * steps on other nodes */
	MG_LOCK_RETURN,				/* answers RECALL, after the claims under "key"; "pid" counts the
								 * scope's hits */
	MG_LOCK_SYNCED,				/* answers RESET with its "tag", after all claims */
	MG_LOCK_PROBED,				/* answers PROBE with its "tag", after all earlier operations */
	MG_LOCK_LIST,				/* asks for ENTRY operations; "value" is an mg_lock_listing */

	/* From the leader.  A "value" in GRANT or KEEP is a seqno that must be committed first. */
	MG_LOCK_GRANT,				/* the request whose last tag is "tag"; "key" is 0, or the
								 * mg_scope_mark() for which it would be refused if unlocked */
	MG_LOCK_DENY,				/* the same; "value" is an mg_lock_denial.  RELEASE must follow */
	MG_LOCK_KEEP,				/* the scope "key" needs no request in the modes that "tag"
								 * covers; "mode" is an mg_scope_use */
	MG_LOCK_RECALL,				/* ends that for "key" and "mode" */
	MG_LOCK_RESET,				/* voids each KEEP, HOLE and STRONG, and an open LIST */
	MG_LOCK_PROBE,
	MG_LOCK_STRONG,				/* "value": the strong modes held or awaited on tables with the
								 * index of "table", one bit each, and MG_ROWS_ESCALATED;
								 * "tag": a seqno as in GRANT */
	MG_LOCK_ENTRY,				/* for the LIST with this "tag": a lock of the member in the low
								 * half of "value"; the high half is the lock's own "value".  A
								 * batch lock has the mode of its rows */
	MG_LOCK_LISTED,				/* ends that list; "value" is the number of omitted locks */

	/* Holes in kept scopes */
	MG_LOCK_HOLE,				/* the row "key" needs a request, although the member keeps the
								 * scope "table" for the use "mode" */
	MG_LOCK_FILL,				/* ends one HOLE at "key"; "value" is a seqno as in GRANT */
	MG_LOCK_OPENED,				/* toward the leader: answers HOLE, as RETURN answers RECALL */

	/*
	 * Toward the leader, which must not run release 1.6.  It begins a request for only the first
	 * free one of the following row locks (choice.c).  They must have MG_LOCK_NOWAIT.  "key" is a
	 * seqno that covers the commits that were acknowledged before the statement began.
	 *
	 * In the answer, "pid" is the position of the granted row, or of the last busy one.  The
	 * earlier rows are busy.  A granted row gets the last tag of the request.
	 */
	MG_LOCK_CHOOSE,

	/* Batches (batches.h).  No member may run release 1.7.  The first two end in the core. */
	MG_LOCK_ROWS,				/* replaces the slot's rows from position "key" on by the "pid"
								 * values of mg_batch_row that follow, as u64; "value" is the limit
								 * for the memory of the node's rows */
	MG_LOCK_VERIFY,				/* checks the "value" rows of "table" from position "key" on.  In
								 * the GRANT, "pid" counts the rows before the first conflict; "key"
								 * is 1 if all rows must be requested from the leader instead */
	MG_LOCK_NOTICE,				/* from the leader: member "pid" has or wants a lock of this kind on
								 * "key"; for a batch lock, "mode" is that of its rows */
	MG_LOCK_NOTICE_END,			/* ends one such notice; "value" is a seqno as in GRANT */
	MG_LOCK_NOTED,				/* answers NOTICE with its fields, after all earlier ROWS */
	MG_LOCK_REPORT,				/* precedes NOTED: the slot's batch holds that row at position
								 * "tag"; "value" is as in ACQUIRE */
	MG_LOCK_CUT,				/* ends the slot's reported rows from position "tag" on */

	/* Explanations (explain.c).  No member may run release 1.7. */
	MG_LOCK_EXPLAIN,			/* toward the leader: what blocks the request whose last tag is
								 * "key", or has made it a deadlock's victim?  If "value" is 0, the
								 * holders and the queue of a blocked lock are not wanted */
	MG_LOCK_PARTY,				/* a lock as in ENTRY, but with the "slot" and "tag" of EXPLAIN */
	MG_LOCK_EXPLAINED,			/* follows the parties; "value" is an mg_lock_cause */
	MG_LOCK_OP_COUNT
} mg_lock_op_type;

typedef struct mg_lock_op
{
	uint8_t		type;			/* mg_lock_op_type */
	uint8_t		kind;			/* mg_lock_kind */
	uint8_t		mode;			/* mg_lock_mode */
	uint8_t		flags;
	uint32_t	slot;			/* the session, within its node */
	uint32_t	pid;			/* for display */
	uint32_t	prefix;			/* of a row: a hash of its key's first column, or 0 (scope.h);
								 * of a batch lock: the mode of its rows;
								 * of an escalation: the mg_lock_strength_of() of its rows */
	uint64_t	tag;			/* grows with each lock of the slot */
	uint64_t	key;
	uint64_t	table;
	uint64_t	value;
} mg_lock_op;

/* While MG_LOCK_STRONG has this bit, a member must request even the rows that it keeps. */
#define MG_ROWS_ESCALATED	0x01

/* A growing array; all zeros is an empty one. */
typedef struct mg_lock_ops
{
	mg_lock_op *at;
	uint32_t	n;
	uint32_t	cap;
} mg_lock_ops;

extern void mg_lock_ops_add(mg_lock_ops *ops, const mg_lock_op *op);

/* These remove the operations from "n" on, or all.  A large array returns its unused memory. */
extern void mg_lock_ops_cut(mg_lock_ops *ops, uint32_t n);
extern void mg_lock_ops_clear(mg_lock_ops *ops);
extern void mg_lock_ops_free(mg_lock_ops *ops);

extern void mg_lock_op_encode(mg_buf *to, const mg_lock_op *op);

/* Returns false, and marks the reader as bad, unless it holds a valid operation. */
extern bool mg_lock_op_decode(mg_reader *r, mg_lock_op *op) MG_MUST_USE;

/* The modes that conflict with this one, one bit each */
extern uint16_t mg_lock_conflicts(uint8_t mode);

static inline bool
mg_lock_modes_conflict(uint8_t a, uint8_t b)
{
	return (mg_lock_conflicts(a) >> b & 1) != 0;
}

static inline bool
mg_lock_is_excluded(uint8_t mode, uint64_t excluded)
{
	return (excluded >> mode & 1) != 0;
}

/* Is this mode safe while no other member has any of the "excluded" ones? */
static inline bool
mg_lock_is_covered(uint8_t mode, uint64_t excluded)
{
	return (mg_lock_conflicts(mode) & ~excluded) == 0;
}

static inline mg_lock_mode
mg_lock_mode_of_row(mg_key key)
{
	static const mg_lock_mode modes[] = {
		[MG_KEY_KEY_SHARE] = MG_LOCK_ROW_SHARE,
		[MG_KEY_SHARE] = MG_LOCK_SHARE,
		[MG_KEY_NO_KEY_UPDATE] = MG_LOCK_SHARE_ROW_EXCLUSIVE,
		[MG_KEY_UPDATE] = MG_LOCK_EXCLUSIVE,
	};

	return modes[mg_key_get_strength(key)];
}

/*
 * A batch lock lets its session lock rows of the table in this mode on its own node.  It conflicts
 * with nothing, and only a RELEASE from tag 0 ends it.
 */
static inline mg_lock_op
mg_batch_lock(uint64_t table, mg_lock_mode row_mode)
{
	return (mg_lock_op) {
		.kind = MG_LOCK_BATCH,.mode = MG_LOCK_ACCESS_SHARE,.prefix = row_mode,.key = table,
		.table = table
	};
}

/* A row lock of a batch: 61 bits of the row's hash, which are its name, and the mode */
typedef uint64_t mg_batch_row;

static inline mg_batch_row
mg_batch_row_make(uint64_t key, uint8_t mode)
{
	return mg_key_get_hash(key) << 1 | (uint64_t) (mode - 1);
}

static inline uint64_t
mg_batch_row_name(mg_batch_row row)
{
	return row >> 3;
}

static inline uint8_t
mg_batch_row_mode(mg_batch_row row)
{
	return (uint8_t) ((row & 7) + 1);
}

static inline bool
mg_batch_rows_conflict(mg_batch_row a, mg_batch_row b)
{
	return mg_batch_row_name(a) == mg_batch_row_name(b) &&
		mg_lock_modes_conflict(mg_batch_row_mode(a), mg_batch_row_mode(b));
}

/* Readers and writers take the other table locks, which do not conflict with each other. */
static inline bool
mg_lock_is_strong(const mg_lock_op *op)
{
	return op->kind == MG_LOCK_TABLE && op->mode > MG_LOCK_ROW_EXCLUSIVE &&
		(op->flags & MG_LOCK_BARRIER) == 0;
}

/* See strength.c and escalation.c. */
static inline bool
mg_lock_is_escalation(const mg_lock_op *op)
{
	return mg_lock_is_strong(op) && (op->flags & MG_LOCK_SOFT) != 0;
}

/* An escalation that names no strength excludes all writers, as each does in release 1.6. */
static inline bool
mg_lock_is_narrow_escalation(const mg_lock_op *op)
{
	return mg_lock_is_escalation(op) && op->prefix != 0;
}

/*
 * A set of strengths has one bit for each mode in which existing rows are locked, and this bit for
 * added values.  Those conflict only with each other, because no other transaction sees their rows.
 */
#define MG_STRENGTH_ADDS	0x01

static inline uint16_t
mg_lock_strength_of(const mg_lock_op *row)
{
	return (row->flags & MG_LOCK_ADDS) != 0 ? MG_STRENGTH_ADDS : (uint16_t) (1 << row->mode);
}

extern bool mg_lock_strengths_conflict(uint16_t a, uint16_t b);

static inline bool
mg_lock_op_is_lock(const mg_lock_op *op)
{
	return op->type == MG_LOCK_ACQUIRE || op->type == MG_LOCK_CLAIM;
}

/* Does this RELEASE or UNLOCK end the granted lock? */
extern bool mg_lock_op_ends(const mg_lock_op *op, const mg_lock_op *lock);

/*
 * Must the search for such locks, which begins at the slot's newest lock, go on to this one?
 * "next" is the lock after it, or NULL.  A release thus does not visit the older locks of a batch.
 */
static inline bool
mg_lock_op_reaches(const mg_lock_op *op, const mg_lock_op *lock, const mg_lock_op *next)
{
	if (op->type == MG_LOCK_UNLOCK)
		return next == NULL || !mg_lock_op_ends(op, next);
	return lock->tag >= op->tag;
}

/* Certification does not protect a fenced lock, so it never has two holders (locks.h). */
static inline bool
mg_lock_is_fenced(uint8_t kind)
{
	return kind == MG_LOCK_ADVISORY || kind == MG_LOCK_ADVISORY_PAIR;
}

/* Tables with the same index share their strong modes and statistics. */
static inline uint32_t
mg_table_index(uint64_t table)
{
	return (uint32_t) (mg_mix64(table) % MG_TABLE_STATES);
}

#endif							/* MG_CORE_LOCK_OP_H */
