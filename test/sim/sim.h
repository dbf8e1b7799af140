/*
 * sim/sim.h - a whole cluster in one process, driven by one seed.
 *
 * world: the event queue, the network, the true time.  host: a machine with a clock of
 * its own, and a process that owns a replica (src/host/replica.c, as it ships).
 * log: its disk.  machine: the two behind the interfaces of src/host.  store: the toy database of a host and its clients.  check: what must
 * hold after every step.  rules: what each node may say, and when.  transfer:
 * snapshots, old copies of disks.  lie: an arbitrator whose key is in wrong hands.  fault: what goes wrong, the operator, and the phases of a run.
 * voters: clean stops and kept votes.  plot: faults that meet in one order.  confirm: trials and held commits.
 *
 * Everything that is random comes from world.rng, so a seed is a run.
 */
#ifndef MG_SIM_H
#define MG_SIM_H

#include <stdio.h>

#include "core/node.h"
#include "core/trx.h"
#include "core/step_aside.h"
#include "core/turn.h"
#include "core/writeset.h"
#include "host/replica.h"

#define HOSTS_MAX		8
#define ROWS_MAX		32
#define CLIENTS_MAX		6		/* per host; a client's number is its slot */
#define OPS_MAX			3
#define KEYS_MAX		4		/* of a writeset: its operations, or one and those of locks_choose_unlocked() */
#define RESERVATIONS_MAX	4	/* of a transaction */
#define SENDS_MAX		20		/* of its writesets; then it fails */
#define EPOCHS_MAX		65536
#define THIN_PADDING_MAX	6000000	/* bytes of a writeset in thin.c */
#define INBOX_MAX		4000	/* frames that wait for a host; more are dropped */

#define MS				INT64_C(1000)
#define SECOND			INT64_C(1000000)

/* What happened, summed over all seeds: shows that the scenarios do occur. */
#define SIM_COUNTERS(X) \
	X(deliveries) X(history) X(acked) X(conflicts) X(too_old) X(refused) X(unknown) X(unknown_passed) \
	X(cleared_away) X(given_up_submitted) X(given_up_sent) X(given_up_passed) X(given_up_in_turn) X(orphans_passed) X(made_way) \
	X(strict) X(strict_failed) X(late_submissions) X(reservations) X(sent_again) X(snapshot_reads) X(volatile_acked) X(volatile_lost) X(forks) \
	X(views) X(leader_changes) X(elections) X(truncations) X(resets) X(resets_kept) X(evictions) X(rejoined_views) \
	X(plots) X(kills) X(provider_ends) X(power_failures) X(mid_effect_crashes) X(torn_tails) \
	X(lost_records) X(flipped) X(damaged_starts) X(wipes) X(identity_losses) X(disk_full) X(slow_disks) \
	X(restarts) X(moves) X(all_at_once) X(pauses) X(partitions) X(one_way) X(cut_links) X(clock_faults) \
	X(frames) X(frames_lost) X(frames_doubled) X(frames_damaged) X(joins) X(leaves) X(left_alone) \
	X(snapshots) X(snapshots_failed) X(desyncs) X(restored_copies) X(unnoticed_copies) X(lies) X(doubts) X(ended) X(join_refusals) X(asked_again) X(recycled) X(dropped_though_needed) X(log_reads) \
	X(bootstraps_refused) X(bootstraps_forced) X(minority_failed) X(came_back_without) X(arbitrator_runs) \
	X(redials) X(links_holed) X(large_packets_lost) X(frames_astray) \
	X(thin_payload) X(thin_carried) X(frames_compressible) X(relayed) X(sick_relays) \
	X(starved) X(all_starved) X(leaders_relieved) X(all_shut_down) X(writers_followed) \
	X(turns) X(turns_abandoned) X(rebuilds) \
	X(stepped_aside) X(stayed_full) X(returned_needed) X(returned_with_space) \
	X(clean_stops) X(absences) X(returns) X(expulsions) X(rule_changes) X(stop_scenes) X(resume_scenes) X(refused_resumes) X(damaged_members) \
	X(reservations_renewed) X(drafts_below_floor) \
	X(extra_appliers) X(extras_retired) \
	X(unlocked_passed) X(unlocked_refused) \
	X(strays) X(stray_frames) X(consents) X(companions) X(split_scenes) X(closed_hosts) \
	X(batched_entries) X(batches_wanted) X(batches_hurried) X(batches_contended) X(late_partners) \
	X(reads_by_ticket) X(reads_by_lease) X(reads_with_direct_holders) X(announcements_awaited) X(announcements_timed_out) \
	X(locks_granted) X(locks_by_lease) X(locks_fenced) X(locks_busy) X(locks_expired) X(leases_revoked) X(holes) X(deadlocks) \
	X(rows_chosen) X(rows_skipped) X(batch_rows) X(batch_verifications) X(batch_conflicts) \
	X(vetoes) X(double_locks) X(changes_enforced) X(clock_stops) X(stale_reads) X(stale_writes_failed) \
	X(clean_changes) X(silences_survived) \
	X(apply_failures) X(outcomes) X(set_aside) X(differ) X(votes_awaited) X(witness_scenes) \
	X(trials) X(trials_refused) X(trials_too_slow) X(trials_unanswered) X(trials_yielded) X(trials_lost) X(drafts_repeated) \
	X(streams_continued) X(streams_voided) X(streams_applied) \
	X(holds_released) X(holds_failed) X(holds_lapsed) X(doubts_ended) X(stood_after_change) \
	X(log_pieces) X(bodies) X(read_pieces) X(upload_pieces) X(uploads_given_up) X(large) X(drafts) X(drafts_given_up) X(drafts_ahead) X(drafts_declined)

typedef struct sim_totals
{
#define X(name) uint64_t name;
	SIM_COUNTERS(X)
#undef X
} sim_totals;

/* ---- transactions ---- */
typedef enum op_kind
{
	OP_NONE = 0,
	OP_INCREMENT,				/* NO_KEY_UPDATE: value + 1 */
	OP_REKEY,					/* UPDATE: value + 1, version + 1 */
	OP_REFER					/* KEY_SHARE: the version must stay */
} op_kind;

static inline mg_key_strength
op_strength(uint8_t kind)
{
	return kind == OP_INCREMENT ? MG_KEY_NO_KEY_UPDATE : kind == OP_REKEY ? MG_KEY_UPDATE : MG_KEY_KEY_SHARE;
}

typedef struct sim_op
{
	uint8_t		kind;
	uint32_t	row;
	uint64_t	value;			/* as read, under the row's lock */
	uint64_t	version;
} sim_op;

typedef struct sim_row
{
	uint64_t	value;
	uint64_t	version;
} sim_row;

typedef enum trx_state
{
	TRX_NONE = 0,
	TRX_WORKING,				/* nobody but its host knows of it */
	TRX_SENT,
	TRX_ACKED,
	TRX_FAILED,
	TRX_REFUSED,
	TRX_ABORTED,				/* never sent */
	TRX_UNKNOWN
} trx_state;

/* Of a confirmed transaction.  Masks have one bit for each host. */
typedef struct sim_trial
{
	bool		on;
	bool		justified;		/* the votes allowed its origin to send it */
	uint8_t		fails;			/* in the trial, and at its seqno */
	uint8_t		hangs;
	uint8_t		differs;		/* another digest: fails in the trial only */
	uint8_t		tried;			/* these have applied it in a trial */
	uint8_t		abstained;		/* these have sent that answer */
	uint8_t		stalled;
	uint32_t	yes_life[HOSTS_MAX];	/* generation that has sent YES, 0: none */
	uint64_t	draft;
	mg_trial_rank rank;
} sim_trial;

/* The ledger: what a client was told. */
typedef struct sim_trx
{
	uint8_t		state;
	uint8_t		flags;			/* MG_ENTRY_* */
	bool		reserve;
	uint8_t		n;
	int			host;
	mg_seqno	seqno;			/* as told, 0 if not */
	mg_seqno	found;			/* where the history has it, 0 if nowhere */
	uint8_t		n_reservations; /* asked for ... */
	uint8_t		n_reserved;		/* ... and found in the history */
	uint8_t		n_sent;			/* the same for the writeset: where a reservation is in the way, it is sent again */
	uint8_t		n_found;
	sim_op		ops[OPS_MAX];
	int			guard;			/* a row that it locks without a key, -1: none */
	sim_trial	trial;
} sim_trx;

/* An entry, taken apart from its bytes. */
typedef struct sim_entry
{
	mg_entry_header h;
	bool		is_writeset;	/* a whole one */
	bool		is_outcome;
	mg_outcome	outcome;
	bool		is_renewal;		/* a reservation that the core has made */
	uint64_t	ws_bytes;
	uint16_t	ws_flags;
	mg_seqno	last_seen;
	uint64_t	trx_id;
	uint32_t	n_keys;
	bool		is_veto;
	mg_key		keys[KEYS_MAX];
	uint32_t	n_ops;
	sim_op		ops[OPS_MAX];
	mg_view    *view;			/* owned; NULL if none */
} sim_entry;

/* ---- network ---- */
typedef struct sim_frame
{
	uint32_t	refs;
	uint32_t	len;
	int			from;			/* whose key it came with */
	uint8_t		bytes[];
} sim_frame;

typedef struct sim_conn
{
	int			to;				/* host, or -1 */
	int			reaches;		/* the host that has accepted it; another one if the name was wrong */
	bool		swallows;		/* it stays up, and nothing arrives */
	bool		reset;			/* it has been closed, which is not reported yet */
	bool		moved;			/* it listens at another port by now */
	bool		up;
	bool		refused_by_primary; /* and that is not reported yet */
	uint32_t	life;			/* of the process at the other end */
	int64_t		broken_us;		/* since when nothing gets through, 0: it does */
	int64_t		patience_us;	/* then it is reported */
	int64_t		retry_us;
} sim_conn;

/* ---- disk ---- */
typedef struct sim_record
{
	uint8_t    *bytes;
	uint32_t	len;
	bool		bad;			/* its checksum would not match */
	uint64_t	hash;
} sim_record;

/* Seqnos first .. last; empty if last < first. */
typedef struct sim_log
{
	sim_record *ring;
	size_t		cap;			/* power of two */
	mg_seqno	first;
	mg_seqno	last;			/* in the process's buffer at least */
	mg_seqno	written;		/* survives the process */
	mg_seqno	flushed;		/* survives the machine */
	uint32_t	n_bad;
	bool		damaged;		/* lost durable records, or is an old copy, and the core has not saved that yet */
} sim_log;

/* ---- store and clients ---- */
typedef struct sim_delivery
{
	mg_seqno	seqno;
	mg_deliver_kind kind;
	int			client;			/* LOCAL: whose, -1 if nobody waits */
	uint64_t	trx_id;
	uint64_t	hash;
	bool		passed;
	uint64_t	epoch;
	uint32_t	n_ops;
	sim_op		ops[OPS_MAX];
	uint32_t	held_by;		/* the host's core that holds this commit (n_cores), 0: not held */
	int64_t		held_until;		/* 0: it has not had its turn yet */
} sim_delivery;

/* What its session does; how far its writeset is, the slot says. */
typedef enum client_phase
{
	CLIENT_IDLE = 0,
	CLIENT_RESERVING,			/* its reservation is on the way */
	CLIENT_RESERVED,			/* waits until all below it is committed here */
	CLIENT_WORKING,				/* holds row locks */
	CLIENT_COMMITTING,			/* handed over: holds them until the slot's state says otherwise */
	CLIENT_GAVE_UP				/* holds none; its slot is not free yet */
} client_phase;

typedef struct sim_client
{
	client_phase phase;
	mg_trx_state slot;
	uint64_t	trx;
	int64_t		at_us;			/* next action */
	int64_t		give_up_us;		/* does not wait for its outcome any longer then, 0: it does */
	mg_seqno	seqno;
	mg_seqno	last_seen;		/* taken when it was submitted; the provider may take it much later */
	mg_seqno	make_way;		/* the lowest seqno that needs what it holds without a key, 0: none */
	uint16_t	flags;			/* of the writeset */
	bool		reserved;		/* has a reservation */
	bool		must_fail;		/* a row of its was changed meanwhile */
	mg_member_id member;		/* as which its last_seen was taken, 0: as none */
	bool		queued;			/* the provider has not taken it yet */
	bool		delivered;		/* its place is known here, and about to be published */
} sim_client;

typedef struct sim_store
{
	sim_row		rows[ROWS_MAX];
	mg_seqno	committed;
	sim_row		durable_rows[ROWS_MAX];
	mg_seqno	durable;		/* <= committed */
	int64_t		flush_us;		/* next flush */
	int64_t		commit_us;		/* next commit */
	sim_delivery *pending;		/* delivered, not committed */
	size_t		n_pending;
	size_t		head;
	size_t		cap;
	size_t		n_published;	/* of those behind head: survive the provider */
	mg_seqno	orphan;			/* holds, or will commit, what the cluster has lost from here on (memory durability), 0: nothing */
	uint8_t    *aside;			/* by seqno: set aside here; durable */
	size_t		aside_cap;
	mg_seqno	stuck;			/* cannot be applied: holds still there, 0: no */
	bool		differs;		/* it has done otherwise than the others; durable */
	bool		empty;			/* belongs to no cluster: a new machine */
	uint64_t	epoch;			/* noted in the data: nothing in it is of a higher one */
} sim_store;

/* What `cp` has taken of a stopped node's disk. */
typedef struct sim_copy
{
	bool		there;
	sim_log		log;
	uint8_t    *saved;
	size_t		saved_len;
	sim_row		rows[ROWS_MAX];
	mg_seqno	committed;
	uint64_t	epoch;
	mg_seqno	orphan;
	bool		differs;
} sim_copy;

typedef enum crash_kind
{
	CRASH_PROVIDER = 0,			/* the process around the core, the store goes on */
	CRASH_KILL,					/* all processes: the store loses what it had not written */
	CRASH_POWER					/* the machine: the log, too */
} crash_kind;

#define SIM_HELD_MAX	128

#define STREAM_BYTES_MAX	8192

/* The beginning of a slot's next writeset (commit/streams.c) */
typedef struct sim_stream
{
	uint8_t		bytes[STREAM_BYTES_MAX];
	uint32_t	len;			/* 0: there is none */
	uint32_t	n_events;
} sim_stream;

typedef struct sim_host
{
	int			index;
	char		name[16];
	char		address[32];
	char		journal[300];
	uint32_t	moves;			/* to another port */
	mg_role		role;
	uint32_t	weight;
	uint8_t		segment;

	/* disk */
	sim_log		log;
	uint8_t    *saved;
	size_t		saved_len;
	bool		have_saved;
	bool		disk_full;
	mg_member_id identity;		/* as which member it saw itself last, 0: none */
	sim_copy	copy;
	bool		restored;		/* the disk is an old copy, and nobody has said so yet */
	bool		destroyed;		/* durable data was lost and not yet caught up with */
	mg_seqno	destroyed_at;
	mg_seqno	destroyed_flushed;	/* how far its log was flushed then */

	/* process */
	mg_replica	replica;
	mg_node    *node;			/* the replica's */
	uint8_t    *part;			/* of a large record: what has been appended of it */
	uint64_t	part_len;
	struct
	{
		uint32_t	number;		/* 0: none */
		uint8_t    *bytes;
		uint32_t	len;
		uint32_t	got;
		int64_t		durable_us;
		bool		told;
	}			bodies[MG_LOG_BODIES_MAX];	/* ends of records that have no place yet */
	mg_seqno	part_seqno;
	struct sim_upload *uploads; /* writesets that are handed to the core in pieces */
	uint32_t	n_uploads;
	sim_stream	streams[CLIENTS_MAX];
	struct sim_ahead
	{
		uint64_t	number;
		mg_member_id member;
		int			peer;
		uint64_t	trx;		/* of a trial, else 0 */
		uint32_t	got;
		int64_t		at_us;		/* when it is applied ahead, 0: it is not whole yet */
		bool		declined;	/* there was no room, or no disk */
		bool		was_open;	/* it began to arrive before its submission */
		uint8_t		first[MG_WRITESET_HEADER_BYTES];	/* its first bytes ... */
		uint8_t		last[MG_WRITESET_TRAILER_BYTES];	/* ... and its last so far */
		uint32_t	crc;		/* of the bytes so far */
	}			ahead[SIM_HELD_MAX];	/* drafts of the others */
	uint32_t	n_ahead;
	uint32_t	n_cores;		/* made so far */
	mg_seqno	in_doubt;		/* a confirmed writeset that an applier has committed; 0: it stands */
	bool		has_lapsed;		/* one of its own is among those */
	bool		stored_awaited; /* an origin holds its commit until it hears of the last flush */
	struct
	{
		mg_member_id member;
		uint64_t	number;
		int64_t		since_us;
	}			held[SIM_HELD_MAX]; /* those that are applied, and hold locks until they have a place or are void */
	uint32_t	n_held;
	struct
	{
		mg_effect	e;
		int64_t		at_us;
	}		   *outcomes;		/* delivered, and not carried out yet */
	uint32_t	n_outcomes;
	uint32_t	cap_outcomes;
	bool		running;
	int64_t		started_us;
	bool		paused;
	bool		refuses_following;	/* mgrepl.leader_follows_writer is off */
	bool		only_reads;		/* its clients begin no transactions */
	int64_t		starved_until;	/* it is paused again and again until then */
	bool		shuts_down;		/* it does not ask to join */
	int64_t		stops_until;	/* it shuts down, and ends then at the latest */
	bool		resumes;		/* its generation is over: the process ends, and starts again */
	bool		quiet;			/* its end was not told to anybody */
	uint32_t	life;
	bool		has_new_key;	/* no other host knows its key */
	bool		is_primary;		/* what it tells such a host when it refuses it */
	sim_conn	conn[MG_PEERS_MAX];
	sim_frame **inbox;
	size_t		n_inbox;
	size_t		n_read;			/* of these, the core has got so many */
	size_t		inbox_cap;
	int64_t		round_us;		/* when the next round is due, 0: none */
	bool		desync_due;		/* the core does not know yet whether it is to stand aside */
	bool		flushing;
	int			flush;			/* number of the one that is under way ... */
	mg_seqno	flush_seqno;	/* ... up to here */
	mg_seqno	late_flush;		/* told of a log that has been cut since, 0: no ... */
	uint32_t	late_generation;	/* ... of this one */
	mg_seqno	delivered;
	uint64_t	cuts_for;		/* the epoch of the last TRUNCATE */
	mg_seqno	view_id;		/* of the last view seen in an APPEND */
	mg_seqno	change_id;		/* of the last view that stands for a change of members */
	int64_t		slow_flush_us;	/* disk hangs: a flush takes so long */
	int			crash_after;	/* effects, -1: no */
	crash_kind	crash_how;
	int64_t		restart_in_us;

	/* what its operator, or his unit file, wants */
	bool		out;			/* left, or never was in */
	bool		gone;			/* failed for good, the others must go on */
	bool		leaving;
	bool		evicted;
	bool		desynced;		/* by command */
	bool		drained;
	mg_turn_kind turn;			/* its request */
	uint64_t	n_turns;
	bool		refuses_donating;	/* as it reports to turns */
	int64_t		room;			/* on its disk, in space_scene() */
	mg_step_aside aside;
	mg_quorum_rule quorum;		/* its configuration */
	bool		may_go;			/* it was asked to leave, or expelled */
	uint32_t	votes;			/* by the ledger of voters.c */
	bool		wants_snapshot; /* to be rebuilt, whatever its data is */
	bool		needs_snapshot; /* the core says so: its node has ended */
	int			transfer;		/* number of the one that is under way, 0: none */
	int			donor;			/* ... from this host */
	uint32_t	donor_life;
	int			donations;		/* to others */
	mg_seqno	pinned;			/* the log from there on is kept for them, 0: need not be */
	int64_t		join_us;		/* when to ask for admission (again), 0: no */
	bool		wait_bootstrap;
	bool		bootstrap_due;	/* it has not begun with that ... */
	bool		by_force;		/* ... which is meant so */

	/* clock: local time = clock_us + (true time - clock_since) * rate / 1000 */
	int64_t		clock_us;
	int64_t		clock_since;
	int64_t		clock_rate;
	int64_t		alone_us;		/* since when a majority cannot be reached, 0: not so */
	mg_seqno	alone_in;		/* by which members */

	sim_store	store;
	sim_client	clients[CLIENTS_MAX];
	mg_orphans	orphans;		/* in shared memory: outlives the provider */
	uint64_t	release[64];	/* reservations to be given back */
	uint32_t	n_release;
	uint64_t	n_acked;
	mg_node_state state_seen;
	mg_member_id taken_out;		/* as this member, by a view that the others have delivered ... */
	int64_t		taken_out_us;	/* ... then */
	uint64_t	led_epoch;
} sim_host;

/* ---- the one history ---- */
typedef struct sim_history
{
	uint64_t	hash;
	uint64_t	content;		/* of the store once this is committed */
	mg_seqno	floor;			/* the highest so far */
	uint64_t	delivered_in;	/* the epoch of the node that has delivered it first */
	mg_seqno	view_before;	/* the last view below, 0: none */
	bool		passed;
	uint32_t	spoiled;		/* hosts that cannot apply it */
	uint32_t	damaged;		/* those of them whose files are damaged */
	uint32_t	reported;		/* hosts that have told their core that they cannot apply it */
	uint32_t	spoiled_later;	/* ... once they have restarted */
	int64_t		spoiled_us;
	int64_t		fails_at_us;	/* before this time, a host that cannot apply it is still trying */
	mg_seqno	decided;		/* its outcome in the order, 0: none */
	bool		aside;
	bool		is_void;		/* an outcome that a forced bootstrap has voided */
	bool		built_on;		/* a host has applied it, and let a later commit be acknowledged */
	bool		broken;			/* has read what is set aside */
	sim_entry	e;
} sim_history;

typedef struct sim_reservation
{
	mg_member_id origin;
	uint32_t	life;
	uint64_t	trx_id;
	mg_seqno	seqno;
} sim_reservation;

/* ---- events ---- */
struct world;
typedef void (*sim_call) (struct world *w, int a, int b);

typedef enum event_type
{
	EVENT_NONE = 0,
	EVENT_ROUND,
	EVENT_FRAME,
	EVENT_FLUSH,
	EVENT_CALL
} event_type;

typedef struct sim_event
{
	int64_t		at;
	uint64_t	order;
	event_type	type;
	int			a;				/* host */
	int			b;
	uint32_t	life;
	mg_seqno	seqno;
	sim_frame  *frame;
	bool		of_leader;		/* a doubled frame: of one that led when it was sent */
	uint32_t	address;		/* a frame: how often its host had moved; one that has since does not get it */
	sim_call	call;
} sim_event;

typedef struct sim_options
{
	bool		trace;
	bool		remember;		/* keep the last lines of the trace */
	uint32_t	only;			/* mask of fault kinds, 0: as the seed says */
	uint32_t	without;
	bool		sites;			/* the scenes of sites.c instead of faults */
	bool		thin;			/* the scenario of thin.c instead of faults */
	bool		locks;			/* every seed has sessions that take locks */
	int			hosts;			/* 0: as the seed says */
	int			seconds;		/* 0: as the seed says */
	const char *journals;		/* each host writes what its nodes are told into a file here; NULL: none */
} sim_options;

typedef struct world
{
	sim_options opt;
	uint64_t	seed;
	uint64_t	rng;
	int64_t		now;
	sim_event  *heap;
	size_t		n_heap;
	size_t		heap_cap;
	uint64_t	orders;
	uint64_t	steps;
	uint64_t	n_long;			/* blocks asked for */

	sim_host	hosts[HOSTS_MAX];
	int			n;
	mg_uuid		uuid;

	/* network */
	bool		cut[HOSTS_MAX][HOSTS_MAX];	/* from, to */
	int64_t		last_arrival[HOSTS_MAX][HOSTS_MAX];
	int64_t		latency[HOSTS_MAX][HOSTS_MAX];
	int			misled_by[HOSTS_MAX][HOSTS_MAX];	/* from, to: the name leads so many hosts further ... */
	int64_t		misled_until;	/* ... until then */
	bool		drops_large[HOSTS_MAX][HOSTS_MAX];	/* from, to: large packets are lost */
	int64_t		jitter_us;
	int			loss;			/* in 1000 */
	int			doubling;
	int			damaging;

	/* load */
	int			n_rows;
	int			n_clients;
	int64_t		think_us;
	int64_t		work_us;
	int64_t		apply_us;
	int64_t		flush_us;
	int64_t		tick_us;		/* what waits for the time to pass is looked at so often */
	int			volatile_percent;	/* memory or local durability */
	int			reserve_percent;
	int			give_up_percent;	/* of those that are handed over */
	int			guard_percent;		/* lock a row that they do not change */
	int			late_percent;		/* are taken long after their last_seen was */
	int			ring_records;	/* 0: nothing is ever recycled */
	int			log_limit;		/* records, whoever may need them; 0: none */
	uint32_t	fc_limit;
	uint64_t	fc_bytes;
	int64_t		fc_age_us;
	int64_t		suspect_us;
	int64_t		inactive_us;
	int			unlucky;		/* of 100 new leaders so many end soon */
	bool		load;
	bool		clocks_lie;		/* some run fast, slow or jump */
	bool		has_liar;		/* an arbitrator's key is in wrong hands ... */
	bool		lies;			/* ... and used now */

	/* faults */
	uint32_t	kinds;
	bool		spoils;			/* some writesets cannot be applied */
	bool		takes_turns;
	bool		follows_writer;
	bool		counts_space;	/* space_scene() is running */
	sim_host   *turn_holder;	/* in the scene of turns.c */
	bool		has_voters;		/* views keep votes ... */
	bool		changes_rule;	/* ... at times */
	bool		stops;			/* hosts stop cleanly */
	int			n_spoiled;
	int			n_aside;
	bool		has_void_outcome;	/* the nodes that were not forced must be rebuilt */
	bool		faults;
	int64_t		faults_until;
	int64_t		fault_every_us;
	mg_seqno	settled;		/* where all stood after the faults */
	int64_t		stirred_us;		/* when the network changed last, or somebody woke up */
	int			partition;		/* number of the last one: an older one's end is void */
	int			transfers;
	int64_t		down_us;		/* since when there is no primary component, 0: there is one */
	mg_member_id dead[64];		/* members whose disks were destroyed, or who cannot be brought level */
	uint32_t	n_dead;

	/* the history, from 1 */
	sim_history *history;
	size_t		history_cap;
	mg_seqno	n_history;
	uint8_t    *lost;			/* by seqno: some crash lost such a record */
	size_t		lost_cap;
	sim_row		rows[ROWS_MAX];
	mg_seqno	last_view;
	sim_reservation reserved[256];
	uint32_t	n_reserved;
	sim_trx    *trx;			/* from 1 */
	uint64_t	n_trx;
	size_t		trx_cap;
	int8_t		epoch_leader[EPOCHS_MAX];	/* host + 1 */
	struct sim_rules *rules;	/* rules.c */
	struct mg_resume *resumes;	/* one for each host during resume_scene(), else NULL */
	struct sim_branches *branches;	/* branch.c */
	struct sim_thin *thin;		/* thin.c; NULL in an ordinary run */
	struct sim_reads *reads;	/* reads.c */
	struct sim_locks *locks;	/* locks.c */
	struct sim_guards *guards;	/* commit/guards.c */

	sim_totals	sum;
} world;

/* ---- main.c: the end of a seed, the trace ---- */
extern void sim_fail(world *w, const char *format, ...)
	__attribute__((noreturn, cold, format(printf, 2, 3)));
extern void sim_over(world *w) __attribute__((noreturn, cold));	/* there is nothing more to promise */
extern void sim_stuck(world *w, const char *format, ...)
	__attribute__((noreturn, cold, format(printf, 2, 3)));	/* nothing wrong, but it does not come to an end */
extern void sim_trace_line(world *w, int host, const char *format, ...)
	__attribute__((cold, format(printf, 3, 4)));

/* The arguments are evaluated only if somebody reads them. */
#define TRACE(w, host, ...) \
	do { \
		if ((w)->opt.trace || (w)->opt.remember) \
			sim_trace_line((w), (host), __VA_ARGS__); \
	} while (0)

static inline uint64_t
rnd(world *w, uint64_t n)
{
	w->rng += UINT64_C(0x9e3779b97f4a7c15);
	return mg_mix64(w->rng) % n;
}

static inline bool
percent(world *w, int p)
{
	return (int) rnd(w, 100) < p;
}

static inline int64_t
between(world *w, int64_t low, int64_t high)
{
	return low + (int64_t) rnd(w, (uint64_t) (high - low + 1));
}

/* Mostly short, sometimes long: each order of magnitude is as likely. */
static inline int64_t
spread(world *w, int64_t low, int64_t high)
{
	int64_t		top = low;

	while (top < high && percent(w, 70))
		top *= 3;
	return between(w, low, top < high ? (top > low ? top : low + 1) : high);
}

/* ---- world.c ---- */
extern void world_call(world *w, int64_t in_us, sim_call call, int a, int b);
extern void world_push(world *w, sim_event *event);
extern bool world_step(world *w);	/* carries out one event; false if there is none */
extern void world_send(world *w, int from, int to, sim_frame *frame);
extern sim_frame *frame_make(int from, const void *bytes, size_t len);	/* one reference, the caller's */
extern void frame_release(sim_frame *frame);
extern bool world_reaches(const world *w, int from, int to);
extern int64_t host_time(const world *w, const sim_host *h);
extern int	world_host_of(const world *w, const char *address);
extern void world_free(world *w);

/* ---- host.c ---- */
extern void host_init(world *w, int i);
extern void host_free(sim_host *h);
extern void host_start(world *w, sim_host *h);
extern void host_crash(world *w, sim_host *h, crash_kind how, int64_t restart_in_us);
extern void host_wake(world *w, sim_host *h, int64_t in_us);
extern void host_round(world *w, sim_host *h);
extern void host_desync(world *w, sim_host *h);
extern void host_rejoin(world *w, sim_host *h);	/* a new core over the same data, which asks for admission */
extern void host_bootstrap(world *w, sim_host *h, bool force);
extern void host_feed(world *w, sim_host *h, mg_input *in);
extern bool host_is(const sim_host *h, mg_node_state state);
extern bool host_works(const sim_host *h);	/* takes submissions */
extern bool host_leads(const sim_host *h);
extern void host_appended(world *w, sim_host *h, mg_seqno seqno);

/* ---- machine.c ---- */
extern void machine_of(world *w);	/* whose hosts the functions of src/host mean from now on */
extern struct world *machine_world(void);
extern void machine_attach(sim_host *h);	/* disk and network to its replica */
extern void machine_close(sim_host *h);	/* the process has ended */

/* ---- links.c ---- */
extern int	links_resolve(const world *w, int from, int to);	/* where a new connection leads */
extern void links_swap(world *w, int64_t for_us);
extern void links_hole(world *w, const sim_host *h);
extern void links_send_large(world *w, int from, int to);	/* blocks the connection if drops_large */
extern bool links_are_right(const world *w);
extern void links_send(world *w, const sim_host *h, const sim_conn *c, sim_frame *frame);
extern void links_check_host(world *w, const sim_host *h);

/* ---- log.c ---- */
extern sim_record *log_at(sim_log *log, mg_seqno seqno);
extern bool log_has(const sim_log *log, mg_seqno seqno);
extern void log_spoil(sim_log *log, mg_seqno seqno);
extern void log_unspoil(sim_log *log);
extern void log_empty(sim_log *log);
extern void log_copy(sim_log *to, const sim_log *from);
extern void log_cut(sim_log *log, mg_seqno last);
extern void log_append(world *w, sim_host *h, mg_seqno seqno, const uint8_t *bytes, size_t len);
extern void log_lose(world *w, sim_host *h, mg_seqno keep, bool torn);	/* by a crash */
extern void log_open(world *w, sim_host *h);
extern void log_recycle(world *w, sim_host *h);
extern void log_flush(world *w, sim_host *h);	/* if there is something, and none is under way */
extern void log_flush_ends(world *w, sim_host *h);
extern void host_flushed(world *w, sim_host *h, const sim_event *event);

/* ---- upload.c ---- */
extern void upload_writeset(world *w, sim_host *h, int slot, uint64_t trx, uint16_t flags, mg_seqno last_seen);
extern void uploads_advance(world *w, sim_host *h);
extern void streams_advance(world *w, sim_host *h);

/* Makes "bytes" a streamed writeset that continues the slot's open draft.  Returns its length. */
extern size_t streams_convert(sim_host *h, int slot, mg_writeset_header *header, uint8_t *bytes);
extern void drafts_advance(world *w, sim_host *h);
extern void draft_shown(world *w, sim_host *h, int slot);
extern void draft_ahead(world *w, sim_host *h, const mg_effect *e, const uint8_t *bytes);
extern void draft_let_go(sim_host *h, mg_member_id member, uint64_t number);	/* what it has locked */
extern void upload_drop(sim_host *h, int slot);	/* -1: all */
extern void upload_free(sim_host *h);

/* ---- store.c ---- */
extern void store_restart(world *w, sim_host *h, crash_kind how);
extern void store_deliver(world *w, sim_host *h, const sim_delivery *d);
extern void store_publish(world *w, sim_host *h);
extern mg_seqno store_published(const sim_host *h);
extern mg_seqno store_end(const sim_store *s);
extern void store_drop_pending(sim_store *s);
extern void store_advance(world *w, sim_host *h);
extern void store_flush(world *w, sim_host *h);
extern void store_set(sim_store *s, const sim_row *rows, mg_seqno committed, uint64_t epoch);
extern void clients_act(world *w, sim_host *h);
extern int64_t clients_next(const world *w, const sim_host *h);
extern bool clients_idle(const sim_host *h);
extern bool client_is_held(const sim_host *h, const sim_client *c);	/* the floor must not pass its last_seen */
extern mg_seqno clients_seen(const world *w, const sim_host *h);	/* the lowest last_seen that is still to come */
extern void client_verdict(world *w, sim_host *h, int slot, mg_verdict verdict, mg_seqno seqno);
extern void client_unknown(world *w, sim_host *h, int slot);
extern void client_give_up(world *w, sim_host *h, int slot);
extern void client_refused(world *w, sim_host *h, int slot);
extern uint64_t rows_content(const world *w, const sim_row *rows);
extern bool op_apply(sim_row *rows, const sim_op *op);	/* false: the row is not as it was read */

/* ---- apply.c ---- */
extern bool apply_is_aside(const sim_store *s, mg_seqno seqno);
extern void apply_forget(sim_store *s);
extern bool apply_rows(sim_row *rows, const sim_op *ops, uint32_t n);
extern bool apply_holds(world *w, sim_host *h);
extern void apply_tell(world *w, sim_host *h);
extern void apply_tell_differs(world *w, sim_host *h);
extern void apply_outcome(world *w, sim_host *h, const mg_effect *e);	/* is carried out soon */
extern void apply_outcomes(world *w, sim_host *h);	/* those whose time has come */
extern void apply_give_up(world *w, sim_host *h);
extern void apply_counts(world *w, sim_host *h);
extern void apply_spoil(world *w, sim_history *x);
extern void apply_history_outcome(world *w, mg_seqno at);
extern bool apply_right_data_is_away(const world *w);
extern bool apply_vote_awaits(const world *w, const sim_host *away);
extern bool apply_is_clean(const world *w, const sim_host *h);
extern void apply_check_end(world *w);

/* ---- commit/appliers.c ---- */
extern void appliers_scene(world *w);

/* ---- confirm.c ---- */
extern void confirm_configure(const world *w, const sim_host *h, mg_node_config *c);
extern void confirm_choose(world *w, uint64_t trx);
extern uint32_t confirm_submit(world *w, sim_host *h, uint64_t trx, uint16_t flags, mg_seqno last_seen);	/* trial_ms */
extern mg_trial_vote confirm_try(world *w, sim_host *h, uint64_t trx);
extern void confirm_message(world *w, sim_host *h, uint32_t life, mg_msg_type type, mg_reader body, int to);
extern void confirm_shown(world *w, sim_host *h, int slot);
extern void confirm_refused(world *w, sim_host *h, const mg_effect *e);
extern void confirm_history(world *w, sim_history *x);
extern bool confirm_holds(world *w, sim_host *h);	/* the next commit waits */
extern void confirm_committed(world *w, sim_host *h, const sim_delivery *d, bool acknowledged);

/* ---- renew.c ---- */
extern void renew_configure(const world *w, mg_node_config *c);
extern int64_t renew_work_us(const world *w, uint64_t trx);	/* extra time under a reservation */
extern void renew_follow(sim_host *h);	/* updates the last_seen of clients with renewed drafts */
extern void renew_history(world *w, mg_seqno seqno);
extern void renew_check(world *w, sim_host *h);	/* at the end of a round */

/* ---- locks.c ---- */
extern void locks_begin(world *w);
extern void locks_end(world *w);
extern void locks_forget(world *w, const sim_host *h);	/* its node is replaced */
extern void locks_take(world *w, sim_host *h);
extern void locks_publish(world *w, const sim_host *h);
extern void locks_answer(world *w, sim_host *h, const void *bytes, size_t len);
extern uint32_t locks_choose_unlocked(world *w, const sim_host *h, mg_key *keys);	/* a row and its scopes; returns their number */
extern void locks_check_unlocked(world *w, mg_seqno seqno);	/* at its first delivery */
extern bool locks_are_excused(world *w);
extern void locks_check_end(world *w);
extern void locks_start(world *w);	/* starts the sessions */
extern void locks_check_waits(world *w, int64_t limit_us);	/* in a scene of fence.c */

/* ---- fence.c ---- */
extern bool fence_is_scene(const world *w);
extern void fence_configure(const world *w, mg_node_config *c);
extern void fence_run(world *w);

/* ---- reads.c ---- */
extern void reads_begin(world *w);
extern void reads_end(world *w);
extern void reads_take_tickets(world *w, sim_host *h);
extern void reads_publish(world *w, sim_host *h);
extern void reads_committed(world *w, sim_host *h, mg_seqno seqno);	/* for a client of this host */
extern void reads_visible(world *w, const sim_host *h, mg_seqno seqno);	/* any commit on this host */
extern bool reads_notifies(const world *w, uint64_t trx);
extern void reads_crash(world *w, sim_host *h, crash_kind how);
extern void reads_sent(world *w, const sim_host *h, int to);
extern void reads_check_end(world *w);

/* ---- sites.c ---- */
extern void sites_scenario(world *w);
extern void sites_configure(const world *w, mg_node_config *c);
extern void sites_run(world *w);

/* ---- thin.c ---- */
extern void thin_scenario(world *w);
extern void thin_run(world *w);
extern bool thin_report(void);	/* prints the traffic of all seeds; false if it exceeds the limit */
extern int64_t thin_departure(world *w, int from, int to, uint32_t len);	/* when the frame has left */
extern uint32_t thin_padding(world *w, const sim_host *h, uint64_t trx, uint32_t padding);
extern bool thin_is_receiving(const world *w, const sim_host *h);
extern bool thin_is_sending(const world *w, mg_member_id member);
extern void thin_heard(const world *w, sim_frame *frame);
extern void thin_mark_sent(world *w, const sim_host *h, mg_reader *body, int to);
extern void thin_relay_sent(world *w, const sim_host *h, mg_msg_type type, int to);
extern void thin_frame_sent(world *w, const sim_host *h, const mg_effect *e);

/* ---- lie.c ---- */
extern void lie_scenario(world *w, int arbitrators);
extern void lie_behind(world *w, sim_host *h, const void *said, size_t len);
extern bool lie_counts(world *w);
extern void lie_check_end(world *w, sim_host *h);

/* ---- branch.c ---- */
typedef enum branch_disk_event
{
	BRANCH_DISK_WIPED = 0,
	BRANCH_DISK_COPIED,
	BRANCH_DISK_RESTORED
} branch_disk_event;

extern void branch_consent(world *w, sim_host *h);
extern void branch_begin(world *w);
extern void branch_end(world *w);
extern void branch_configure(const world *w, const sim_host *h, mg_node_config *config);
extern bool branch_is_main(const world *w, const sim_host *h);
extern bool branch_is_ordered(const world *w, const sim_host *h);	/* the operator tells it to join */
extern void branch_saves(world *w, sim_host *h);
extern bool branch_may_donate(const world *w, const sim_host *h, const sim_host *donor);
extern void branch_transferred(world *w, const sim_host *h, const sim_host *donor);
extern void branch_disk(world *w, const sim_host *h, branch_disk_event event);
extern void branch_not_member(world *w, const sim_host *h, mg_reader *r, int to);
extern void branch_delivers(world *w, const sim_host *h, mg_seqno seqno);
extern void branch_check_host(world *w, const sim_host *h);
extern void branch_force(world *w, sim_host *h);	/* beside the main branch */
extern void branch_split_scene(world *w);
extern bool branch_stray_round(world *w, sim_host *h);	/* false: the host runs its own node */
extern void branch_end_of(world *w, const sim_host *h);	/* its process ends */

/* ---- transfer.c ---- */
extern void transfer_wipe(world *w, sim_host *h);	/* the disk is lost; a new one is put in */
extern void transfer_begin(world *w, sim_host *h);	/* whoever the core offers gives a snapshot */
extern void transfer_end_of(world *w, sim_host *h);	/* its process ends, and with it what it took part in */
extern void transfer_take_copy(world *w, sim_host *h);
extern void transfer_restore_copy(world *w, sim_host *h);
extern bool transfer_witness_scene(world *w);	/* false if the scene does not apply */
extern void transfer_free(sim_host *h);

/* ---- check.c ---- */
extern void entry_parse(world *w, const uint8_t *bytes, size_t len, sim_entry *e);
extern void entry_free(sim_entry *e);
extern void check_delivery(world *w, sim_host *h, const mg_effect *fx, const sim_record *record,
						   sim_entry *e);	/* may take over e->view */
extern void check_truncate(world *w, sim_host *h, mg_seqno seqno, uint64_t epoch);	/* for its leader; 0: for none */
extern void check_host(world *w, sim_host *h);
extern void check_lost(world *w, mg_seqno seqno);
extern void check_log_lost(world *w, const sim_host *h);	/* all of it */
extern void check_replay(world *w, mg_seqno to);
extern void check_end(world *w);
extern bool check_may_be_inconsistent(const world *w);
extern void check_destroyed(world *w, sim_host *h);	/* durable data of it was lost */
extern void check_needed(world *w, const mg_view *view);
extern bool check_may_leave(world *w, const sim_host *leaver);
extern bool check_may_miss(world *w, const sim_host *h);	/* are the others a majority without it? */
extern void check_gone(world *w, mg_member_id id);	/* it will not speak again */
extern bool check_needs_operator(world *w);	/* more was lost than the promise covers */
extern sim_host *check_most_complete(world *w);

/* ---- rules.c ---- */
extern void rules_begin(world *w);
extern void rules_end(world *w);
extern void rules_start(world *w, sim_host *h);
extern void rules_feed(world *w, sim_host *h);
extern void rules_heard(world *w, sim_host *h, sim_frame *frame);
extern void rules_round(world *w, sim_host *h);
extern void rules_effect(world *w, sim_host *h, const mg_effect *fx, const uint8_t *bytes);	/* before it is carried out */
extern void rules_recycle(world *w, sim_host *h, mg_seqno seqno);
extern bool rules_is_in_view(world *w, sim_host *h);
extern mg_seqno rules_log_end(const world *w, const sim_host *h);
extern bool rules_begins_behind(const world *w, const sim_host *h, mg_seqno seqno);
extern void rules_first_delivery(world *w, sim_host *h, mg_seqno seqno, bool changes);
extern void rules_delivery(world *w, sim_host *h, mg_seqno seqno);
extern void rules_host(world *w, sim_host *h);

/* ---- fault.c ---- */
extern void fault_scenario(world *w);
extern void fault_run(world *w);
extern bool fault_run_until(world *w, int64_t us, bool (*so) (world *w));
extern void fault_run_for(world *w, int64_t us);
extern uint32_t fault_kind(const char *name);	/* 0: no such kind */
extern void fault_list(FILE *to);
extern void fault_pause(world *w, sim_host *h, int64_t for_us);	/* 0: until it is resumed */
extern void fault_leave(world *w, sim_host *h);	/* if enough members remain */
extern void fault_resume(world *w, int host, int b);
extern void fault_mend_network(world *w, int partition, int b);	/* if that is the last one */
extern void fault_spoil(world *w, sim_host *h, mg_seqno seqno);

/* ---- sole_writer.c ---- */
extern void sole_writer_begin(world *w);
extern void sole_writer_end(world *w);
extern bool sole_writer_scene(world *w);

/* ---- availability.c ---- */
extern void availability_starve(world *w, sim_host *h, int64_t for_us);
extern void availability_slow_leader(world *w);
extern void availability_drain(world *w);
extern void availability_large_packets(world *w);
extern bool availability_stop_all(world *w);

/* ---- voters.c ---- */
extern void voters_scenario(world *w);
extern void voters_act(world *w, int a, int b);
extern void voters_expel_departed(world *w);
extern bool voters_lack_majority(const world *w);
extern void voters_follow_view(world *w, const mg_view *view);
extern void voters_check_durable(world *w, const sim_host *by, mg_seqno seqno, uint64_t hash);
extern bool voters_are_arbitrated(const mg_view *view);	/* may its present members count alone? */
extern void voters_stop_cleanly(world *w, sim_host *h, int64_t restart_in_us);
extern bool voters_stop_and_start(world *w);

/* ---- turns.c ---- */
extern void turns_tell(world *w, sim_host *h);
extern void turns_act(world *w, int a, int b);
extern bool turns_scene(world *w);
extern void space_receive(world *w, sim_host *h, const void *bytes, size_t len);
extern bool space_round(world *w, sim_host *h);
extern bool space_scene(world *w);

/* ---- resume.c ---- */
extern bool resume_scene(world *w);
extern void resume_receive(world *w, const sim_host *h, const void *bytes, size_t len);

/* ---- plot.c ---- */
extern void plot_begin(world *w);
extern void plot_taken_in(world *w, sim_host *h);
extern void plot_taken_out(world *w, sim_host *h);
extern void plot_taken_out_leads(world *w, const sim_host *h);
extern void plot_from_elsewhere(world *w, sim_host *h);

/* ---- replay.c ---- */
extern int	replay(const char *path, bool trace);	/* 0: its effects are the same */

#endif							/* MG_SIM_H */
