/*
 * pg/nontable/sequence.h - sequences of a cluster: no number is drawn on two nodes.
 *
 * A sequence's row in PostgreSQL (last_value, is_called) says how far the cluster
 * has handed its numbers out.  It is the same on every node at the same seqno, and
 * changes by statements and by SEQUENCE events alone.  A node takes blocks of
 * numbers in the one order, ahead of need, and its sessions draw from these in
 * shared memory (decision 0010).  In transparent mode the blocks are ordered, so that the values
 * follow time (sequence_share.h).  A node whose allocation loses joins a queue (sequence_queue.h).
 * A sequence's first values have their own rules, which avoid gaps (sequence_first.h).
 *
 * Limits: MG_SEQUENCE_SETS * MG_SEQUENCE_WAYS sequences have a block at a time; one
 * more gives up what another has left.  Who draws seldom takes one number at a time;
 * who goes on faster than that allows, a block of MG_BLOCK_FIRST, then as many as were
 * needed lately, at most MG_BLOCK_MAX.  What a node has not used when its server stops is skipped.
 * What a node holds is not given back: the others can come to the end of the sequence while
 * it has some left.  So a block is never more than one part in MG_SEQUENCE_PART of the numbers
 * that are left, and the last ones are taken one by one, when they are needed.  (One that
 * cycles has no last ones.)
 *
 * Left to PostgreSQL as it is: temporary and unlogged sequences, sequences whose
 * file the present transaction has made (nobody else can draw from them; what they
 * have come to goes with the transaction), other databases, servers outside of a
 * cluster, standbys, sessions with mgrepl.replicate = off, and appliers.
 */
#ifndef MGREPL_SEQUENCE_H
#define MGREPL_SEQUENCE_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "port/atomics.h"
#include "storage/condition_variable.h"
#include "storage/spin.h"
#include "utils/guc.h"
#include "utils/rel.h"

#include "core/buf.h"
#include "core/writeset.h"

#define MG_SEQUENCE_SETS	1024
#define MG_SEQUENCE_WAYS	8
#define MG_BLOCK_FIRST		32
#define MG_BLOCK_MAX		65536
#define MG_SEQUENCE_PART	256
#define MG_SEQUENCE_CYCLE_PART	8
#define MG_SEQUENCE_PEERS	15	/* other nodes that can share a block */

/* ---- what the processes of a node share ---- */

/* What a sequence needs from the order; one thing at a time. */
typedef enum MgSequenceAsk
{
	MG_ASK_NOTHING = 0,
	MG_ASK_BLOCK,				/* more numbers */
	MG_ASK_ONE,					/* one number, higher than all that were drawn before (mgrepl.ordered_sequences) */
	MG_ASK_FOR_OTHERS,			/* values only for the nodes in the queue */
	MG_ASK_SET,					/* setval() */
	MG_ASK_SETTLE				/* give back what is unused, so that the row says what was drawn last */
} MgSequenceAsk;

#define MG_SET_CALLED	1		/* the value counts as drawn */
#define MG_SET_FORWARD	2		/* a sequence that is beyond the value stays there */
#define MG_SET_ONE_BACK	4		/* ... beyond the number behind it, which the session gives back */
#define MG_SET_AS_HERE	8		/* no value: the position that this node has */

typedef enum MgSequenceAnswer
{
	MG_ANSWER_FAILED = 0,		/* ask again */
	MG_ANSWER_DONE,
	MG_ANSWER_UNKNOWN,			/* setval(): the cluster may still do it, and must not do it twice */
	MG_ANSWER_EXHAUSTED			/* there is no further number */
} MgSequenceAnswer;

typedef struct MgNumbers
{
	int64		next;
	uint64		left;			/* 0: none */
	uint8		holders;		/* nodes that share the block; 0: it is not ordered */
} MgNumbers;

/* Returns the distance between two of these numbers, modulo 2^64. */
static inline uint64
mgrepl_numbers_stride(const MgNumbers *numbers, int64 increment)
{
	return (uint64) increment * Max(numbers->holders, 1);
}

typedef struct MgSequencePeer
{
	uint64		token;
	int64		heard_us;		/* 0: unused */
} MgSequencePeer;

/* See sequence_first.h. */
typedef struct MgFirstValues
{
	bool		is_known;		/* the node has received a value ... */
	int64		value;			/* ... and this was the first */
	uint32		n_drawn;		/* on this node */
	int			drawer_pid;		/* the transaction that has drawn the last one */
	LocalTransactionId drawer_lxid;
	bool		wants_block;	/* that transaction waits for another value */
} MgFirstValues;

/* Guard of all fields: the set's mutex. */
typedef struct MgSequence
{
	Oid			relid;			/* 0: free */
	uint32		database;		/* its number (pg/node/database_map.h) */
	Oid			file;			/* an ALTER or a restart gives it another one: the blocks end */
	int64		increment;
	MgNumbers	block;
	MgNumbers	ahead;			/* the block behind it */
	uint64		size;			/* of the last block; what is behind a single number is not taken ahead of need */
	int64		since_us;		/* when it came; monotonic clock */
	int64		round_us;		/* how long it took */
	int64		asked_us;		/* when the next one was asked for */
	int64		wanted_us;		/* when this one was */
	int64		used_us;		/* when a number was last drawn, or a block came */
	int64		keeps_until_us; /* until then, the end of a burst discards no block */
	bool		overtaken;		/* since the last draw, another node has last taken a single number */
	bool		ends;			/* there is nothing behind these blocks */
	uint32		forgotten;		/* so many times its blocks were ended */

	/*
	 * The token names this entry as the holder of a block.  No other entry has it, also after a
	 * restart, so an allocation that is applied again cannot give out its values twice.
	 */
	uint64		token;
	uint64		seqno;			/* of the last allocation that has given it a block */
	bool		wants_order;	/* new blocks are ordered, because a draw has needed that ... */
	int64		wants_order_us; /* ... at this time */
	uint64		generation;		/* a new token whenever the sequence is set, or its blocks are lost */
	uint64		draws;			/* counts this node's draws, and the news of other nodes' */
	MgNumbers	spare;			/* a block that was overtaken, perhaps before its sessions woke up */
	int64		spare_us;		/* it is for draws that began before this time; 0: none */
	MgSequencePeer peers[MG_SEQUENCE_PEERS];
	MgFirstValues first;

	uint8		ask;			/* MgSequenceAsk */
	bool		is_on_its_way;	/* the sequencer has taken it up */
	bool		is_given_up;	/* setval(): its session does not wait any longer */
	bool		is_queued;		/* its request is ordered, so any later block answers it */
	bool		meets_reservation;	/* its last attempt has lost against one */
	uint32		losses;			/* attempts that have lost against a writeset */
	uint8		set_how;		/* MG_SET_* */
	int64		set_value;
	uint32		answers;		/* so many were given */
	uint8		answer[8];		/* the last ones, MgSequenceAnswer, by their number modulo 8 */
} MgSequence;

typedef struct MgSequenceSet
{
	slock_t		mutex;
	MgSequence	of[MG_SEQUENCE_WAYS];
} MgSequenceSet;

typedef struct MgSequences
{
	int			sequencer;		/* proc number, -1: not running [lock: mutex; read alone without it] */
	ConditionVariable answered;
	pg_atomic_uint64 next_token;	/* starts at a random value */
	slock_t		mutex;
	uint32		head;			/* [lock: mutex] */
	uint32		tail;			/* [lock: mutex] */
	uint16		asked[MG_SEQUENCE_SETS * MG_SEQUENCE_WAYS];	/* ring; each sequence is in it at most once, so there is always room [lock: mutex] */
	bool		is_asked[MG_SEQUENCE_SETS * MG_SEQUENCE_WAYS];	/* it is in the ring, perhaps with a question that was withdrawn [lock: mutex] */
	MgSequenceSet sets[MG_SEQUENCE_SETS];
} MgSequences;

extern MgSequences *mgrepl_sequences;	/* NULL when the library was not preloaded */

extern Size mgrepl_sequence_shmem_size(void);
extern void mgrepl_sequence_shmem_init(void);	/* with AddinShmemInitLock */

/* ---- pg/nontable/sequence.c: what sessions call ---- */

/* From _PG_init: PostgreSQL's functions of sequences. */
extern void mgrepl_sequence_install(void);

/* From the planner hook.  Returns the query to plan, in which identity columns call nextval(). */
extern Query *mgrepl_sequence_before_plan(Query *query);

/* These replace nextval_internal(), nextval_oid(), setval_oid() and so on. */
extern int64 mgrepl_sequence_draw(Oid relid, bool check_rights);
extern Datum mgrepl_sequence_nextval(PG_FUNCTION_ARGS);
extern Datum mgrepl_sequence_setval(PG_FUNCTION_ARGS);
extern Datum mgrepl_sequence_setval3(PG_FUNCTION_ARGS);
extern Datum mgrepl_sequence_currval(PG_FUNCTION_ARGS);
extern Datum mgrepl_sequence_lastval(PG_FUNCTION_ARGS);

/* Has this transaction drawn the value from this node's block?  It remembers only recent ones. */
extern bool mgrepl_sequence_has_drawn(Oid relid, int64 value);

/* Returns how often this session has drawn one of a sequence's first values (sequence_first.h). */
extern uint64 mgrepl_sequence_first_draws(void);

/* DISCARD SEQUENCES, DISCARD ALL: currval and lastval are undefined again. */
extern void mgrepl_sequence_discard_by(const DiscardStmt *stmt);

/* What fills an identity column of this type; asks for no right to the sequence. */
extern Expr *mgrepl_sequence_identity(Oid sequence, Oid type);

/* Before a statement that goes on from what its sequences have come to.  `restarted`: by a TRUNCATE whose trigger says it. */
extern void mgrepl_sequence_settle_for(Node *parsetree, const List *restarted);

/*
 * Before TRUNCATE ... RESTART IDENTITY of these tables; returns the sequences (OIDs) that all nodes have.
 * Other nodes restart them before the work of its BEFORE triggers, and this one behind it.  So positions travel.
 */
extern List *mgrepl_sequence_note_restarted(const List *tables);

/*
 * ALTER TABLE, of a sequence or of a table that owns some: it may have made them, and drawn from them, or have made
 * the position that an unlogged one has on this node everybody's.
 */
extern void mgrepl_sequence_note_altered(const RangeVar *relation);

/* Before the writeset is closed, and before a script that may draw from them on every node: what sequences with new files have come to. */
extern void mgrepl_sequence_tell_new(void);

/* ---- pg/nontable/sequence_copy.c: COPY FROM that leaves an identity column out ---- */

extern bool mgrepl_sequence_concerns_copy(const CopyStmt *stmt);
extern uint64 mgrepl_sequence_copy(const CopyStmt *stmt, const char *text);	/* returns how many rows */

/* ---- pg/nontable/sequence_block.c: blocks ---- */

/* One call of nextval() */
typedef struct MgDraw
{
	int64		began_us;		/* mgrepl_now_us() */
	bool		needs_order;	/* the value must follow time */
	bool		needs_request;	/* it must have been requested after the call began */

	/* The result */
	int64		value;
	uint64		seqno;			/* the value was allocated by then */
	bool		is_shared;		/* other nodes draw from the same block */
	bool		is_first;		/* one of the values without gaps (sequence_first.h) */
	uint64		token;
	uint64		generation;		/* of the sequence, and ... */
	uint64		number;			/* ... its count of draws, including this one */
} MgDraw;

/* Takes one of this node's numbers.  Returns false if it has no suitable one. */
extern bool mgrepl_sequence_take(Oid relid, Oid file, MgDraw *draw);

/*
 * Returns true if the sequence has not been set since this draw.  With "needs_order", no node may
 * be known to have drawn another value since.
 */
extern bool mgrepl_sequence_is_unchanged(Oid relid, const MgDraw *draw, bool needs_order);

/* Applier, in its turn: the holder with this token has drawn this value. */
extern void mgrepl_sequence_raise_floor(Oid relid, int64 value, uint64 token);

/*
 * Has the sequencer take a block or a number, or set the sequence, and waits until that is
 * committed here.  DONE or EXHAUSTED.  Raises if the node takes no writes, on a
 * cancel, and after lock_timeout or mgrepl.ddl_wait_timeout.  If another node is changing
 * the sequence, the session waits for that transaction as pg/submit/reserved.h describes.
 */
extern MgSequenceAnswer mgrepl_sequence_ask(Oid relid, MgSequenceAsk ask, int64 value, uint8 how);

/*
 * Somebody wants to know, or to go on from, what was drawn last: if this node has the
 * last numbers that were handed out, the row will say which of them are used.
 */
extern void mgrepl_sequence_settle(Oid relid);

/*
 * After a transaction has ended and released its locks: returns the first values that it has
 * allocated and not used (sequence_first.h).  It waits for that for a limited time, and cannot fail.
 */
extern void mgrepl_sequence_return_unused(void);

/* The node's blocks end: of one sequence, or of all because its life in a cluster begins or ends. */
extern void mgrepl_sequence_forget(Oid relid);
extern void mgrepl_sequence_forget_all(void);

/* The row of a sequence; no lock is needed, nobody changes its definition (the order sees to that). */
extern void mgrepl_sequence_read(Relation rel, int64 *last, bool *called);

/* PostgreSQL logs a new sequence 32 values ahead.  After a crash, this node would differ from the others. */
extern void mgrepl_sequence_log_exactly(Relation rel);

/* Body of a SEQUENCE event. */
extern void mgrepl_sequence_encode(mg_buf *body, Relation rel, int64 last, bool called, bool ends_blocks);

/*
 * Applier: a row does not wait for a commit to be seen, so it is written at the turn,
 * unless this transaction has made the sequence's file.  The event can also be MG_MESSAGE_ALLOCATION.
 */
extern void mgrepl_sequence_apply(const mg_event *event, uint64 seqno);
extern void mgrepl_sequence_at_turn(uint64 seqno);

/* In the sequencer: sets the sequence on all nodes to this node's position.  False: try again. */
extern bool mgrepl_sequence_publish(Oid relid);

/* For further databases.  An idle sequencer exits, at once if another database needs its place. */
#define MG_SEQUENCERS_MAX	16
#define MG_SEQUENCER_IDLE_MS	10000L

/* Starts the sequencer of a further database if there is room, or lets its idle time begin again. */
extern void mgrepl_sequence_keep_sequencer(uint32 database);

/* The sequencer of the current database begins (with its proc number) or ends (-1). */
extern void mgrepl_sequence_serve_from(int procno);

/* In the sequencer: serves one that waits; false if none does.  *conflict: it has to be tried again, later. */
extern bool mgrepl_sequence_serve(bool *conflict);

#endif							/* MGREPL_SEQUENCE_H */
