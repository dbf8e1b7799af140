/*
 * pg/node/shmem.h - everything that the processes of one node share.
 *
 * Made in the postmaster (shared_preload_libraries), never resized.  Every
 * field ends with its guard: [lock] the monitor's spinlock, [owner] written by
 * one process only, [atomic], [fixed at start].
 *
 * Three parts:
 *	 slots    one per backend: a transaction on its way to the cluster
 *	 monitor  the order of commits: who may commit next
 *	 status   what the provider lets everybody see
 */
#ifndef MGREPL_SHMEM_H
#define MGREPL_SHMEM_H

#include "postgres.h"
#include "datatype/timestamp.h"
#include "port/atomics.h"
#include "storage/condition_variable.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/spin.h"

#include "core/base.h"
#include "core/cert.h"
#include "core/monitor.h"
#include "core/trial.h"
#include "core/trx.h"
#include "core/wire.h"
#include "host/log/segment.h"
#include "pg/node/debug_point.h"
#include "pg/node/transfer.h"

/* A writeset up to this size travels through its slot, a larger one through a file. */
#define MGREPL_SLOT_BYTES		8192
#define MG_KEEPS_ALL			PG_UINT32_MAX	/* MgSlot.keeps_keys without a request */

#define MGREPL_APPLIERS_MAX		MG_MONITOR_WORKERS	/* the last of them apply ahead (pg/node/ahead.h) */
#define MGREPL_AHEAD_MAX		(MG_MONITOR_WORKERS - MG_MONITOR_AHEAD)

/* ---- node state, as users see it ---- */
typedef enum MgNodeState
{
	MG_NODE_OPEN = 0,			/* not in a cluster */
	MG_NODE_PRIMARY,			/* asks a primary component for admission */
	MG_NODE_JOINER,				/* gets what it lacks: writesets, or a snapshot */
	MG_NODE_JOINED,				/* a member, not level with the others yet */
	MG_NODE_SYNCED,				/* in the primary component */
	MG_NODE_DONOR,				/* as SYNCED, but flow control does not wait for it */
	MG_NODE_NON_PRIMARY,		/* was in a cluster, sees no majority */
	MG_NODE_INCONSISTENT		/* could not apply what the cluster committed */
} MgNodeState;

extern const char *mgrepl_node_state_name(MgNodeState state);

/* ---- slots ---- */
typedef struct MgSlot
{
	pg_atomic_uint32 state;		/* mg_trx_state of core/trx.h, by mgrepl_slot_shift (pg/node/slot.h) alone [atomic] */
	uint32		verdict;		/* mg_verdict [owner: provider, before state] */
	uint64		seqno;			/* [owner: provider, before state] */
	uint64		against;		/* seqno it lost against [owner: provider, before state] */
	uint64		trx_id;			/* [owner: backend, before state] */
	uint64		last_seen;		/* [owner: backend, before state] */
	uint64		xid;			/* PostgreSQL's number of the transaction whose writeset this is, with its epoch; 0: none [owner: backend, before state] */
	uint8		durability;		/* MG_ENTRY_* of core/wire.h [owner: backend, before state] */
	bool		picked;			/* the provider took it out of the queue [owner: provider; backend clears it before state] */
	int64		submitted_us;	/* monotonic clock [owner: backend, before state] */
	int64		picked_us;		/* [owner: provider, before state] */
	int64		verdict_us;		/* [owner: provider, before state] */
	uint64		len;			/* of the writeset [owner: backend, before state] */
	uint16		ws_flags;		/* MG_WS_* [owner: backend, before state] */
	bool		in_file;		/* writeset is in mgrepl_spool_path [owner: backend, before state] */
	bool		continues_stream;	/* that file was the one of stream_id [owner: backend, before state] */
	char		reason[MG_REASON_BYTES_MAX];	/* for REFUSED [owner: provider, before state] */
	mg_unsent	unsent;			/* for REFUSED: the kind of reason ... [owner: provider, before state] */
	char		refused_by[MG_NAME_BYTES_MAX];	/* ... and the member that caused it, or "" [owner: provider, before state] */
	uint32		cost_ms;		/* estimated time to apply a draft; 0: it is none [owner: backend, before state] */
	uint32		trial_ms;		/* time limit of a confirmed writeset; 0: it is plain [owner: backend, before state] */
	pg_atomic_uint64 yields;	/* trx_id whose trial is to end because another writeset needs its locks [atomic] */
	pg_atomic_uint64 stream_id; /* names the contents of mgrepl_stream_path; 0: it has none [atomic] */
	pg_atomic_uint64 stream_bytes;	/* the length of these contents [atomic, before stream_id] */

	/*
	 * Brute-force abort.  The low 32 bits are the victim's local transaction
	 * id (PGPROC.lxid), so that a late request cannot hit the next
	 * transaction; bit 32 is set.  0: nothing asked.  [atomic]
	 */
	pg_atomic_uint64 doomed;
	pg_atomic_uint64 doomed_by;	/* seqno that needed the way free [atomic] */
	pg_atomic_uint64 doomed_at;	/* when `doomed` got its mark, in microseconds of the monotonic clock [atomic] */
	bool		makes_way;		/* it rolls back by itself, and needs no cancel [owner: backend, before state] */

	int			ended;			/* pid of a session whose temporary object is in the way [an applier, before its SIGTERM] */

	/* Seqno at which its transaction first reserved something in the cluster, 0: it has not; see pg/node/slot.h [atomic] */
	pg_atomic_uint64 reserved_at;
	pg_atomic_uint32 keeps_keys;	/* asks the provider to release all but the first so many keys, or MG_KEEPS_ALL [atomic] */
	uint64		reserved_trx;	/* trx_id of the reservation [owner: backend; provider during such a request] */
	uint32		keys_before;	/* for MG_WS_RESERVE: the keys that are reserved already [owner: backend, before state] */
	pg_atomic_uint64 waited_in_vain;	/* one more than was committed when its last wait for this node ran out; 0: none has [atomic] */
	bool		defines;		/* it has changed definitions, not only locked something [owner: backend, before reserved_at] */
	bool		for_statement;	/* it has reserved the keys of a statement, also of a TRUNCATE [owner: backend, before reserved_at] */
	bool		queues;			/* that statement has locked its keys in the lock service [owner: backend] */
	bool		tries_briefly;	/* its statement soon gives up a wait for a lock, and its keys with it [owner: backend] */
	int			retry_wait_ms;	/* its keys are reserved for a retry, which may wait this long; 0: no [owner: backend] */

	/* It is being committed at SERIALIZABLE: one more than transactions of that kind had been lost when that began; 0: no [atomic, written by the owner] */
	pg_atomic_uint64 serializable;

	int			builds;			/* pid of an applier that waits to build or drop an index, 0: none (pg/conflict/beside_prepared.h) [owner: applier; read alone] */

	int			maintains;		/* pid of a backend that runs VACUUM FULL or the like, 0: none (pg/conflict/maintain.h) [owner: backend; read alone] */

	/* Committed, and sleeps until reached[waits_for] is there. */
	uint32		waits_for;		/* MgReached [owner: backend, before mgrepl_waits_until()] */

	/* For people: waits until another node's reservation at this seqno has ended (pg/submit/reserved.c), 0: does not [atomic] */
	pg_atomic_uint64 waits_reserved;

	/* Since when it has waited for a transaction of another node (pg/conflict/readers.h), 0: it does not [atomic] */
	pg_atomic_uint64 blocked_since_us;

	char		bytes[MGREPL_SLOT_BYTES];	/* the writeset [owner: backend until SUBMITTED] */
} MgSlot;

/* ---- monitor: strict commit order ---- */
typedef mg_order_entry MgOrderEntry;

/* An applier's wait for local readers (pg/conflict/readers.h). */
typedef struct MgReaderWait
{
	uint32		limit_ms;		/* of its writeset; 0: it spares no reader [owner: applier; read alone] */
	int			reader_pid;		/* the last one that it waited for [owner: resolver, before waited_us] */
	pg_atomic_uint64 waited_us; /* in all attempts at this writeset [atomic] */
	pg_atomic_uint64 exporter;	/* virtual transaction ID to wait for before the next attempt; 0: none [atomic] */
} MgReaderWait;

typedef struct MgApplier
{
	int			pid;			/* 0: none [lock] */
	pg_atomic_uint32 blocked;	/* it was found waiting for a lock, and the resolver has not looked yet [atomic] */
	pg_atomic_uint64 meets_prepared;	/* it is cancelled at this seqno for a prepared transaction's lock; 0: not [atomic] */
	MgReaderWait readers;
} MgApplier;

typedef struct MgMonitor
{
	slock_t		mutex;
	mg_monitor	ring;			/* core/monitor.h; its workers are the appliers [lock; single words are read alone] */
	MgApplier	appliers[MGREPL_APPLIERS_MAX];
} MgMonitor;

/* ---- counters (pg/node/counters.h names and describes them) ---- */
#define MGREPL_COUNTERS_MAX 96

/* ---- disk space (bgworkers/provider/volumes.h) ---- */
#define MG_SPACE_ANY	(PG_INT64_MAX / 4)	/* unlimited or unknown */

typedef enum MgVolume
{
	MG_VOLUME_LOG, MG_VOLUME_DATA, MG_VOLUME_WAL, MG_VOLUME_TABLESPACE	/* sent to other nodes */
} MgVolume;

typedef struct MgSpace
{
	uint32		member;
	int64		room;			/* free bytes above the reserve, on the fullest volume */
	int64		limit[2];		/* of mgrepl_traffic(); only [1] considers tablespaces */
	uint8		volume[2];		/* the MgVolume that sets the limit */
} MgSpace;

typedef struct MgMemberInfo
{
	uint32		id;
	uint32		weight;
	uint32		life;			/* how often it has started since it joined */
	uint8		role;			/* mg_role of core/wire.h */
	uint8		segment;
	bool		leader;
	bool		self;
	bool		synced;
	bool		desynced;		/* flow control does not wait for it */
	bool		drained;
	char		name[MG_NAME_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];
	char		sql_address[MG_ADDRESS_BYTES_MAX];
	uint64		held;			/* has written its log up to here */
	uint64		flushed;		/* durable up to here */
	uint64		committed;		/* applied and committed up to here */
	int64		silent_ms;		/* since the last word from it */
	uint64		lag_bytes;		/* of writesets that it has still to commit ... */
	int64		lag_ms;			/* ... and since the first of them was ordered */
	uint64		held_back_us;	/* commits have waited for it, while this node led */
	MgSpace		space;
} MgMemberInfo;

/* The members that are not in the view, but keep their votes (core/voters.h). */
typedef struct MgVoters
{
	bool		are_kept;
	uint32		n_absent;
	mg_member	absent[MG_MEMBERS_MAX];
	char		expel[MG_NAME_BYTES_MAX];	/* a session waits until this one has lost its vote; "": none */
} MgVoters;

/* Does this data belong to a cluster, so that writes must replicate? */
typedef enum MgClustered
{
	MG_CLUSTERED_NO = 0,
	MG_CLUSTERED_YES = 1,
	MG_CLUSTERED_UNKNOWN = 2	/* the server has just started, the provider is finding out */
} MgClustered;

/* ---- a draft that is applied before it is ordered (pg/node/ahead.h) ---- */
typedef struct MgAhead
{
	pg_atomic_uint32 stage;		/* MgAheadStage [atomic] */
	pg_atomic_uint32 pid;		/* of its process, which outlives a draft; 0: none [atomic] */
	int			procno;			/* of that process [owner: that process; read alone] */
	uint32		file;			/* see mgrepl_ahead_path [owner: provider, before WANTED] */
	uint64		len;			/* of the writeset [owner: provider, before WANTED, or before open_bytes is 0] */
	pg_atomic_uint64 open_bytes;	/* the length of the file while it still grows, then 0 [atomic] */
	pg_atomic_uint32 is_early;	/* 1: the process applies pieces, and "rank" is not known yet [atomic] */
	uint32		database;		/* as in its header [owner: provider, before WANTED] */
	bool		knows_base;		/* the origin has sent what it had seen [owner: process, before base] */
	bool		fresh;			/* only a process that has applied nothing may take it [owner: provider, before WANTED] */
	mg_trial_rank rank;			/* [owner: provider for the origin, process for the rest, before it locks anything] */
	pg_atomic_uint64 base;		/* committed here before it was begun, 0: it is not begun [atomic] */
	pg_atomic_uint32 meets_prepared;	/* 1: it waits for a lock that an applier gets in its turn [atomic] */
	pg_atomic_uint32 vote;		/* mg_trial_vote; BUSY until it is final [atomic] */
	char		reason[MG_REASON_BYTES_MAX];	/* for NO: SQLSTATE, then the message [owner: process, before vote] */
} MgAhead;

/* ---- donor (pg/node/donor.c) ---- */
#define MGREPL_DONATIONS_MAX	4	/* sessions at once */
#define MGREPL_PINS_MAX			8	/* and those that have just ended */

/* Someone copies this node's data, or has done so and will ask for the writesets behind it. */
typedef struct MgDonation
{
	bool		used;			/* [lock: mutex of MgDonations] */
	int			pid;			/* of the session, 0: it has ended [lock: mutex of MgDonations] */
	char		joiner[MG_NAME_BYTES_MAX];	/* [lock: mutex of MgDonations] */
	TimestampTz since;			/* [lock: mutex of MgDonations] */
	TimestampTz pinned_until;	/* when the session has ended [lock: mutex of MgDonations] */
	uint64		pinned;			/* the log is kept from behind this seqno on [lock: mutex of MgDonations] */
	uint64		data_bytes;		/* to be copied [lock: mutex of MgDonations] */
	uint32		member_before;	/* a member that had the joiner's name, 0: none [lock: mutex of MgDonations] */
} MgDonation;

typedef struct MgDonations
{
	slock_t		mutex;
	bool		desynced;		/* by mgrepl.desync() [lock: mutex; read alone without it] */
	int			n_rolling;		/* sessions in a rolling schema upgrade [lock: mutex; read alone without it] */
	char		desynced_by[NAMEDATALEN];	/* [lock: mutex] */
	TimestampTz desynced_since;	/* [lock: mutex] */
	MgDonation	entries[MGREPL_PINS_MAX];	/* [lock: mutex] */
	pg_atomic_uint32 n_active;	/* sessions [atomic, written with the lock] */
	pg_atomic_uint32 n_pins;	/* used entries [atomic, written with the lock] */
	pg_atomic_uint32 change;	/* counts changes [atomic, written with the lock] */
	pg_atomic_uint32 acts;		/* the provider acts upon changes up to this one [atomic] */
} MgDonations;

/* ---- changes of the node's state that have not been told yet (bgworkers/notifier.c) ---- */
#define MGREPL_NOTICES_MAX	32

typedef struct MgNotice
{
	uint8		from;			/* MgNodeState */
	uint8		to;				/* MgNodeState */
	char		reason[MG_REASON_BYTES_MAX];
} MgNotice;

typedef struct MgNotices
{
	slock_t		mutex;
	int			procno;			/* of the notifier, -1: none [lock: mutex] */
	uint32		head;			/* [lock: mutex] */
	uint32		tail;			/* [lock: mutex] */
	MgNotice	ring[MGREPL_NOTICES_MAX];	/* [lock: mutex] */
} MgNotices;

/* ---- what a statement asks other nodes before it is ordered (pg/submit/ask.h) ---- */
#define MGREPL_QUESTIONS_MAX	8	/* the oldest gives way, and is not answered */
#define MGREPL_WAITED_MAX		64	/* the oldest gives way: writers are rolled back that need not be */
#define MGREPL_QUESTION_BYTES	4096
#define MGREPL_ANSWERS_MAX		(4 * MG_MEMBERS_MAX)	/* the oldest gives way */

typedef struct MgQuestion
{
	uint32		len;
	uint8		body[MGREPL_QUESTION_BYTES];
} MgQuestion;

typedef struct MgAnswer
{
	uint64		number;			/* of the question, 0: no answer */
	uint32		member;
	char		objection[NAMEDATALEN];	/* which of the names; "": none */
} MgAnswer;

typedef struct MgInquiry
{
	slock_t		mutex;
	uint32		head;			/* [lock: mutex] */
	uint32		tail;			/* [lock: mutex] */
	MgQuestion	questions[MGREPL_QUESTIONS_MAX];	/* of other nodes [lock: mutex] */
	uint32		n_answers;		/* [lock: mutex] */
	MgAnswer	answers[MGREPL_ANSWERS_MAX];	/* [lock: mutex] */
	uint32		n_waited;		/* [lock: mutex] */
	TransactionId waited[MGREPL_WAITED_MAX];	/* see mgrepl_errand_has_waited [lock: mutex] */
} MgInquiry;

/* A command from SQL to the provider; one at a time. */
typedef enum MgCommandKind
{
	MG_COMMAND_NONE = 0,
	MG_COMMAND_BOOTSTRAP,		/* argument: "force" or empty */
	MG_COMMAND_JOIN,
	MG_COMMAND_LEAVE,
	MG_COMMAND_REBUILD,			/* argument: as for JOIN, or empty */
	MG_COMMAND_RESUME,
	MG_COMMAND_FREEZE			/* argument: first seqno that the log keeps, empty: as now, "off" */
} MgCommandKind;

typedef struct MgCommand
{
	pg_atomic_uint32 stage;		/* 0 free, 1 asked, 2 answered, 3 being filled, 4 the asker is gone (pg/admin/sqlfuncs.c) [atomic] */
	MgCommandKind kind;			/* [owner: asker] */
	char		argument[1024];	/* [owner: asker] */
	int			asker;			/* proc number [owner: asker] */
	bool		ok;				/* [owner: provider] */
	char		message[1024];	/* [owner: provider] */
	char		hint[MG_REASON_BYTES_MAX];		/* [owner: provider] */
} MgCommand;

/* ---- what other nodes have reserved (pg/submit/reserved.c) ---- */
#define MGREPL_RESERVED_MAX	8192	/* keys; who meets one beyond them fails certification instead of waiting */

typedef struct MgReserved
{
	mg_cert_reserved by;
	uint64		until;			/* 0: reserved; else it has ended, and this seqno is to be committed here */
} MgReserved;

typedef struct MgReservations
{
	pg_atomic_uint32 n;			/* [atomic, written with status_lock] */
	MgReserved	list[MGREPL_RESERVED_MAX];	/* [lock: status_lock] */
	bool		more;			/* some have no room here [lock: status_lock] */
	ConditionVariable changed;
} MgReservations;

/* ---- transactions whose sessions have given them up in COMMIT (pg/node/xact_status.h) ---- */
#define MGREPL_GIVEN_UP_MAX	1024	/* the oldest gives way */

typedef struct MgGivenUp
{
	uint64		xid;			/* as in MgSlot, 0: none */
	uint64		seqno;			/* at which an applier commits it, 0: not known */
} MgGivenUp;

typedef struct MgGivenUpList
{
	slock_t		mutex;
	uint32		n;				/* that ever were in it [lock: mutex] */
	uint64		first_xid;		/* an older one is from before the server started [lock: mutex] */
	uint64		unknown_below;	/* an older transaction may have been in it [lock: mutex] */
	MgGivenUp	entries[MGREPL_GIVEN_UP_MAX];	/* [lock: mutex] */
} MgGivenUpList;

/* How far things are that a COMMIT may wait for when its transaction is committed here. */
typedef enum MgReached
{
	MG_REACHED_FLUSHED_HERE,	/* in this node's log, on disk */
	MG_REACHED_FLUSHED_EVERYWHERE,	/* in the log of every data member that is not suspected */
	MG_REACHED_APPLIED_EVERYWHERE,	/* committed by every data member that is not suspected */
	MG_REACHED_ANNOUNCED,		/* known to every holder of a read lease */
	MG_REACHED_COMMITTED_HERE,	/* the value is in the monitor, not in "reached" */
	MG_REACHED_TICKET,			/* for readers: not a seqno, but the last ticket that is answered */
	MG_REACHED_COUNT			/* as what to wait for: nothing */
} MgReached;

/* Read index and lease (pg/submit/read_index.h). */
typedef struct MgReads
{
	pg_atomic_uint64 tickets;	/* the last one taken [atomic] */
	pg_atomic_uint32 wants_lease;	/* [atomic, before tickets] */
	pg_atomic_uint64 index;		/* [atomic, written by the provider before MG_REACHED_TICKET] */
	pg_atomic_uint64 lease_index;	/* [atomic, written by the provider before lease_until] */
	pg_atomic_uint64 lease_until;	/* by mg_clock_monotonic_us() [atomic, written by the provider] */
} MgReads;

/* What the workers know of mgrepl.database. */
typedef enum MgDatabaseKnown
{
	MG_DATABASE_UNKNOWN = 0,
	MG_DATABASE_DOUBTFUL,		/* the provider could not connect to it */
	MG_DATABASE_THERE
} MgDatabaseKnown;

/* The last transactions that have become visible (pg/lock/serializable.c). */
#define MGREPL_VISIBLE_MAX		1024

typedef struct MgVisible
{
	uint64		first;			/* seqno; one of an applier has those behind it, too */
	TransactionId xid;
} MgVisible;

#define MGREPL_FACTS_BYTES	(256 * 1024)	/* of all nodes together; what comes later is left out */

/* One question at a time, whose answers all sessions of this node share. */
typedef struct MgFacts
{
	uint64		number;			/* of the question, 0: nobody has asked [lock: status_lock] */
	TimestampTz asked_at;		/* [lock: status_lock] */
	uint32		database;		/* number of the database that it is about [lock: status_lock] */
	bool		is_read;		/* a session has copied the answers [lock: status_lock] */
	uint32		n_answered;		/* [lock: status_lock] */
	uint32		answered[MG_MEMBERS_MAX];	/* ids of members that have said all [lock: status_lock] */
	uint32		len;			/* [lock: status_lock] */
	uint8		bytes[MGREPL_FACTS_BYTES];	/* answers as they came: u32 length, i64 received at, body [lock: status_lock] */
} MgFacts;

typedef struct MgShared
{
	pg_atomic_uint32 database;	/* MgDatabaseKnown [atomic, written by the provider] */
	ConditionVariable database_there;

	/* provider and resolver */
	int			provider_procno;	/* -1: not running [lock: monitor] */
	int			resolver_procno;	/* -1: not running [lock: monitor] */

	/* Clients' statements that pg/patch/statement_start.h has not announced [atomic] */
	pg_atomic_uint64 missed_statements;

	pg_atomic_uint32 node_state;	/* MgNodeState [atomic] */
	pg_atomic_uint32 clustered;		/* MgClustered [atomic] */
	pg_atomic_uint32 temporary_functions;	/* 1: some session has made a function of a temporary type (pg/catalog/ddl_local.c) [atomic] */
	pg_atomic_uint32 database_work;	/* 1: another node has dropped a database that has files here, or made template1 (pg/ddl/plan/databases.h) [atomic] */
	pg_atomic_uint32 admission_changed; /* 1: the list of nodes that are let in was written anew (pg/admin/admission.h) [atomic] */
	pg_atomic_uint32 encrypted;	/* 1: the provider uses the keys that are there [atomic; pg/admin/own_key.c sets it to 0 with a new one] */
	pg_atomic_uint32 origin_id;		/* replication origin that carries the position, 0: none [atomic] */
	bool		predates_wide_hashes;	/* a release before 2.0 made the UUID [set with origin_id] */
	pg_atomic_uint32 guarded_origin;	/* replication origin that carries guarded_below, 0: not yet (pg/node/unguarded.h) [atomic] */
	pg_atomic_uint64 guarded_below; /* a full transaction id that WAL has for that origin [atomic] */
	pg_atomic_uint32 initialized;	/* 1: the provider has set the monitor since the server started [atomic] */
	pg_atomic_uint64 apply_failed;	/* this node's data differs since that seqno, 0: it does not [atomic] */
	char		apply_error[MG_REASON_BYTES_MAX];	/* why [owner: provider, before apply_failed] */
	pg_atomic_uint32 halted;	/* 1: an unknown format was found (pg/node/format.h) [atomic] */
	char		halt_reason[MG_REASON_BYTES_MAX];	/* [lock: status_lock; fixed once halted is set] */
	pg_atomic_uint32 extension_is_updated;	/* see pg/node/upgrade.h [atomic] */
	pg_atomic_uint32 members_are_upgraded;	/* the same [atomic, set only by the provider] */
	pg_atomic_uint32 own_sequences; /* 1: sequences have their 1.0 positions (pg/nontable/sequence_upgrade.h) [atomic] */
	pg_atomic_uint32 apply_given_up;	/* 1: what is in the ring and not committed is given up, it comes again
										 * [atomic, written by the provider] */

	/* the applier that has the turn and cannot use it; only one can have it */
	pg_atomic_uint64 apply_stuck;	/* seqno that it cannot apply, until that is decided; 0: none [atomic] */
	pg_atomic_uint32 apply_stuck_why;	/* mg_failure of core/wire.h [atomic, before apply_stuck] */
	pg_atomic_uint64 stands_still_at;	/* the appliers have not worked at this seqno for mgrepl.stall_timeout; 0: none [atomic] */
	pg_atomic_uint64 long_apply_at; /* the last seqno whose applier has worked for long [atomic] */
	pg_atomic_uint32 apply_stalled; /* 1: an applier has been hindered for mgrepl.stall_timeout [atomic] */
	pg_atomic_uint64 state_holds_until; /* node_state, by mg_clock_monotonic_us(); 0: for good [atomic] */
	pg_atomic_uint64 apply_hindered;	/* seqno that it will apply when what hinders it has passed; 0: none [atomic] */
	TimestampTz cannot_connect_since;	/* to the database of that seqno; 0: that is not the hindrance [owner: that applier] */
	char		apply_trouble[MG_REASON_BYTES_MAX];	/* of either [owner: that applier, or the provider if none runs; before them] */
	pg_atomic_uint32 apply_worked;	/* 1: any applier was found at work since the resolver has looked (pg/conflict/standstill.h) [atomic] */
	pg_atomic_uint32 apply_samples; /* how often that was so [atomic] */
	pg_atomic_uint64 space_limit[2];	/* MgSpace.limit of a majority [atomic, written by the provider] */
	pg_atomic_uint64 space_claimed; /* bytes that sessions in COMMIT add [atomic] */
	pg_atomic_uint64 next_trx_id;	/* [atomic] */
	pg_atomic_uint32 lives_ended;	/* of this node in the cluster: what was reserved in one is lost with it (pg/node/slot.h)
									 * [atomic, written by the provider] */

	/* own transactions whose locks went before they were committed here (pg/node/slot.h) */
	pg_atomic_uint32 orphans_in_flight; /* no outcome yet [atomic] */
	pg_atomic_uint64 orphans_upto;	/* highest seqno of one that passed [atomic] */

	/* writesets that have changed names, committed here or about to be (pg/writeset/names.h) */
	pg_atomic_uint64 clears_for;	/* until this seqno is committed no session makes a temporary object (pg/ddl/reconcile/sessions.c) [atomic] */
	pg_atomic_uint64 clears_until;	/* a TimestampTz: but no longer than this [atomic] */
	pg_atomic_uint64 statement_at;	/* the last one with a statement [atomic] */
	pg_atomic_uint64 definitions_at;	/* ... that had all definitions to itself [atomic] */
	pg_atomic_uint64 roles_at;	/* ... that has renamed or dropped a role [atomic] */

	/* what the core knows: below it no new submission refers [atomic, written by the provider] */
	pg_atomic_uint64 committed_told;
	pg_atomic_uint32 n_seen_held;	/* transactions that hold one back (mgrepl_seen_hold) [atomic] */

	/* SERIALIZABLE (pg/lock/serializable.c) */
	pg_atomic_uint64 serializable_lost; /* transactions that their sessions have given up after they were sent [atomic] */
	pg_atomic_uint64 n_visible; /* the next one goes to this place of the ring [atomic, written by who has the turn] */
	MgVisible	visible[MGREPL_VISIBLE_MAX];	/* [who has the turn, before n_visible] */

	/* confirmed writesets (pg/submit/confirm.h) */
	pg_atomic_uint32 streams_changed;	/* 1: the provider has not seen some MgSlot.stream_* yet [atomic] */
	pg_atomic_uint32 some_yield;	/* 1: the provider has not seen some MgSlot.yields yet [atomic] */
	pg_atomic_uint32 some_release;	/* 1: some MgSlot.keeps_keys may hold a request [atomic] */
	pg_atomic_uint64 confirmed_overdue; /* an applier has exceeded the time limit of this seqno [atomic] */
	pg_atomic_uint64 confirmed_last;	/* the last confirmed writeset that an applier has committed [atomic] */
	pg_atomic_uint64 confirmed_stands;	/* none up to this seqno can still be skipped [atomic] */
	pg_atomic_uint64 confirmed_stored;	/* an applier has flushed the commits up to this seqno [atomic] */

	/* durability beyond delivery (mgrepl_order_set_reached) */
	pg_atomic_uint64 reached[MG_REACHED_COUNT]; /* seqnos up to which that is so [atomic, written by the provider] */
	pg_atomic_uint32 n_waiters[MG_REACHED_COUNT];	/* slots that wait for it [atomic] */
	MgReads		reads;

	/* submissions: slot numbers in order, each slot at most once */
	slock_t		submit_mutex;
	uint32		submit_head;	/* [submit_mutex] */
	uint32		submit_tail;	/* [submit_mutex] */
	bool		submit_gathers; /* the provider comes for them by itself, and is not to be woken [submit_mutex] */
	uint32		submit_cap;		/* slots, a power of two [fixed at start] */
	uint32		n_slots;		/* [fixed at start] */

	MgMonitor	monitor;
	MgCommand	command;
	MgTransfer	transfer;		/* of a snapshot to this node */
	MgAhead		ahead[MGREPL_AHEAD_MAX];
	MgDonations donations;
	MgNotices	notices;
	MgReservations reservations;
	MgInquiry	inquiry;
	MgFacts		facts;
	MgGivenUpList given_up;

	/* All seqnos after the first, up to the second, serve global checkpoints [lock: status_lock] */
	uint64		before_checkpoints;
	uint64		last_of_checkpoints;

	/* published by the provider [lock: status_lock] */
	LWLock	   *status_lock;
	mg_uuid		uuid;
	mg_branch	branch;
	char		other_branch[MG_REASON_BYTES_MAX];	/* a node of this cluster that is on another; "": none */
	uint64		view_id;
	uint64		epoch;
	uint64		log_last;
	uint32		self_id;
	uint32		leader_id;
	uint32		n_members;
	MgMemberInfo members[MG_MEMBERS_MAX];
	MgVoters	voters;
	char		kept_by[MG_REASON_BYTES_MAX * 2];	/* nodes with transactions that the cluster lacks; "": none */
	char		state_reason[MG_REASON_BYTES_MAX];

	pg_atomic_uint64 counters[MGREPL_COUNTERS_MAX];	/* [atomic] */
	pg_atomic_uint64 counters_then[MGREPL_COUNTERS_MAX];	/* at the last mgrepl.stat_reset() ... [atomic] */
	pg_atomic_uint64 counters_reset_at; /* ... which was then, 0: never [atomic] */

	pg_atomic_uint64 out_of_memory_us;	/* when a worker last lacked memory [atomic] */

	/* node groups [atomic] */
	pg_atomic_uint64 link_refusal_log_us;	/* when to log a refusal again (reserve.c) */
	pg_atomic_uint32 links;		/* connections of query nodes' sessions (reserve.c) */
	pg_atomic_uint32 group_prepares;	/* admitted, but not prepared yet (prepared_room.c) */
	pg_atomic_uint32 parallel_prepares; /* sessions that prepare in all groups at once (atomic.c) */

#ifdef USE_ASSERT_CHECKING
	MgDebugStop debug[MG_POINT_COUNT];
#endif

	/* followed by uint32 submit_ring[submit_cap], pg_atomic_uint64 seen[2 * n_slots], MgSlot slots[n_slots] */
} MgShared;

extern MgShared *mgrepl_shared;	/* NULL when the library was not preloaded */
extern mg_recent *mgrepl_recent;	/* mgrepl.gcache_mem_size: newest records of the log; NULL: none */

extern MgSlot *mgrepl_slot(uint32 slot);	/* slot number = proc number */
extern MgSlot *mgrepl_my_slot(void);
extern pg_atomic_uint64 *mgrepl_seen_word(uint32 i);	/* two for each slot, one behind the last slot's first; UINT64_MAX: holds nothing (pg/node/slot.h) [atomic] */
extern pg_atomic_uint64 *mgrepl_waits_until(uint32 slot);	/* the awaited seqno, or 0; an array, because commits scan it [atomic] */
extern PGPROC *mgrepl_proc(int procno);

/* That process if it waits for a lock, or one of its parallel workers that does; else NULL.  No lock is taken. */
extern PGPROC *mgrepl_proc_waiting(int procno);
extern void mgrepl_wake(int procno);		/* sets that process's latch; -1 is ignored */

/*
 * The queue of submitted slots.  A slot is in it at most once, so there is always room.
 * A push wakes the provider, unless that has said that it lets submissions gather; it is told
 * whether some wait.
 */
extern uint32 *mgrepl_submit_ring(void);
extern void mgrepl_submit_push(uint32 slot);
extern bool mgrepl_submit_gather(bool gathers);
extern bool mgrepl_submit_pop(uint32 *slot_no);	/* false: it is empty */

extern void mgrepl_spool_path(char *to, size_t cap, uint32 slot);	/* relative to the data directory */

/* ---- node state ---- */
static inline MgNodeState
mgrepl_node_state(void)
{
	return (MgNodeState) pg_atomic_read_u32(&mgrepl_shared->node_state);
}

/* Whoever applies or waits for a turn gives up: this node's data differs, it is halted, or it begins anew behind what is committed. */
static inline bool
mgrepl_apply_is_over(void)
{
	return pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 ||
		pg_atomic_read_u32(&mgrepl_shared->halted) != 0 ||
		pg_atomic_read_u32(&mgrepl_shared->apply_given_up) != 0;
}

/* The provider has stood still for as long as the other members wait for it: they may have gone on. */
extern bool mgrepl_node_state_is_stale(void);

/* What clients go by before they begin: NON_PRIMARY if the state is stale. */
extern MgNodeState mgrepl_node_state_for_clients(void);

/* Is an applier doing long work in commit order?  Clients then see JOINED instead of SYNCED. */
extern bool mgrepl_node_applies_long(void);

/* In the primary component and level with it. */
static inline bool
mgrepl_node_takes_work(void)
{
	MgNodeState state = mgrepl_node_state();

	return state == MG_NODE_SYNCED || state == MG_NODE_DONOR;
}

/* Waits for the provider's answer; ERROR 57P03 if it does not come. */
extern bool mgrepl_clustered_wait(void);

/*
 * Must this backend's writes go to a cluster?  Just after the start of the
 * server nobody knows: then it waits, because a write that slips through on one
 * node alone would be lost or make the nodes differ.  While a snapshot is on its
 * way here the answer is yes as well: what is written now would go with the old data.
 */
static inline bool
mgrepl_clustered(void)
{
	uint32		known;

	if (mgrepl_shared == NULL)
		return false;
	known = pg_atomic_read_u32(&mgrepl_shared->clustered);
	if (known == MG_CLUSTERED_UNKNOWN)
		return mgrepl_clustered_wait();
	return known == MG_CLUSTERED_YES || mgrepl_transfer_stage_runs(mgrepl_transfer_stage()) ||
		pg_atomic_read_u32(&mgrepl_shared->transfer.adopting) != MG_ADOPTING_NO;
}

#endif							/* MGREPL_SHMEM_H */
