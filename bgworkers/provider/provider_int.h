/*
 * bgworkers/provider/provider_int.h - what the files of the provider share:
 *
 *	 provider.c            the process: its life, its rounds
 *	 bgworkers/provider/base.c       its state, the way into its core
 *	 bgworkers/provider/slots.c      what backends hand over, and what they are told
 *	 bgworkers/provider/node.c       the node that the process is: its files, its log, its status
 *	 bgworkers/provider/effects.c    what the core wants to have done
 *	 bgworkers/provider/commands.c   bootstrap(), join(), leave() and others
 *	 bgworkers/provider/order.c      a snapshot is ordered
 *	 bgworkers/provider/snapshots.c  when this node's data has to be replaced
 *
 * Nobody else's business; bgworkers/workers.h is the contract.  No locks: it is one
 * process, without threads that see any of this.
 */
#ifndef MGREPL_PROVIDER_INT_H
#define MGREPL_PROVIDER_INT_H

#include "postgres.h"

#include "core/node.h"
#include "host/net/credentials.h"
#include "host/replica.h"
#include "pg/condition/store.h"
#include "pg/node/shmem.h"

#define JOIN_TIMEOUT_US		10000000
#define ASK_ALONE_US		3000000	/* behind suspect_timeout: a cluster that runs has a leader again by then */
#define REJOIN_US			1000000
#define TELL_AGAIN_US		60000000	/* what is tried each second, and fails for the same reason */
#define SEGMENT_BYTES		(16 * 1024 * 1024)
#define FOREIGN_LOG_HINT	"Set mgrepl.gcache_dir to a directory for this node alone. If the files in it are not needed, remove them; the node then fetches the missing data from the members."

/* What becomes of a writeset that some member could not apply. */
typedef struct Outcome
{
	mg_seqno	at;				/* its own place: nothing from there on is published before it is carried out */
	mg_seqno	about;
	bool		aside;
	bool		lost;			/* this node's data differs, whatever it has done */
} Outcome;

/* How long commits have waited for a member that lags, while this node led. */
typedef struct HeldBack
{
	mg_member_id member;		/* 0: nobody */
	uint64		us;
} HeldBack;

typedef struct Provider
{
	mg_replica	replica;		/* the core, and the round around it */
	mg_node    *node;			/* the replica's */
	mg_log	   *log;
	mg_transport *transport;
	char		state_path[MAXPGPATH];
	mg_gtid		position;
	uint64_t	data_epoch;		/* no transaction of the data is of a higher one, 0: not known */
	mg_seqno	position_at;	/* the last seqno whose commit tells where the data stands ... */
	int64		position_us;	/* ... and when it was published */
	WaitEventSet *waits;
	int64		now;			/* of this round */
	int64		last_status;
	int64		cpu_us;			/* processor time, when it was last asked for */
	int64		rounds_us;		/* how long the rounds since then have taken */
	uint64		stuck_at;		/* committed so far, and nothing more ... */
	int64		stuck_since;	/* ... since then ... */
	bool		stuck_told;		/* ... which the log says */
	char		stuck_reason[MG_REASON_BYTES_MAX];	/* while stuck_told: what node_state_reason says */
	mg_seqno	awaited;		/* as the core was last told in MG_IN_AWAITED */
	mg_partner_counts partner_counts;	/* those of the core that are in the counters */
	int64		seen_due;		/* when the core gets its next MG_IN_SEEN */
	int64		blocked_at;		/* when an applier was last found waiting for a lock */
	int64		applied_until;	/* the others are asked to tell soon what they have committed */
	int64		rejoin_at;		/* 0: no */
	int64		linger_until;	/* has left: others may still need its last words, 0: not yet */
	int64		leave_until;	/* shutting down: wait for the leave until then, 0: no */
	int64		differs_until;	/* a command waits so long for this node to leave, since it differs; 0: none waits */
	int64		join_until;		/* told to join, but it is a member and in search of the others: waits so long, 0: no */
	int64		snapshot_pause;	/* before the next transfer, if this one fails */
	int64		ordered_at;		/* the transfer that is under way; 0: none is */
	int64		clean_at;		/* when to look after that next */
	bool		by_force;		/* told to take a snapshot whatever its data is */
	bool		rebuild_asked;	/* an automatic rebuild has asked the members for a state transfer */
	uint64		trusted_epoch;	/* of the data at startup, or when this node was last synced */
	bool		clean_due;		/* a transfer has left something; removed by a joiner worker */
	bool		old_there;		/* replaced data, removed when the node is SYNCED */
	bool		has_differed;	/* its data counts by force, and the core has not begun with that yet */
	bool		status_due;
	bool		evicted;
	char		own_key[MG_KEY_TEXT_BYTES];		/* the public half; "": no keys are in use */
	bool		key_unlisted;	/* ... and it is on no list under the name of this node, though others are */
	bool		key_replaced;	/* ... and that name is listed with another key */
	char		changed_setting[MG_REASON_BYTES_MAX];	/* since it was last a member, as the status says it; "": none */
	const char *setting_remedy; /* NULL unless that change can keep the members from answering */
	bool		settings_noted;	/* the file beside the log has the present ones */
	bool		asked;			/* a command from SQL is being carried out */
	bool		seeds_due;		/* to be written */
	mg_seqno	frozen_at;		/* nothing from there on leaves the log, 0: not frozen */
	mg_seqno	dropped_told;
	int64		dropped_at;		/* when that was told */
	uint32		donor_change;	/* what the node was told of pg/node/donor.h ... */
	bool		donor_told;		/* ... if anything */
	mg_seqno	pinned;			/* what the others keep in their logs for joiners of this node, 0: nothing */
	uint64		view_told;		/* to the notifier */
	HeldBack	held_back[MG_MEMBERS_MAX];
	uint64		held_back_told;	/* of what the node has counted */
	char		last_members[1024];	/* addresses of the others in the last view that this node was in */
	char		ask_alone[1024];	/* the next attempt to join asks only there; "": everywhere */
	int64		alone_until;	/* that attempt is given up then; 0: it is not under way */
	bool		asked_alone;	/* since this node was a member, or ordered a snapshot */
	char		seeds[2048];	/* where to ask for admission again */

	mg_resume	resume;
	bool		follows_founder;	/* mgrepl.resume() has ordered the join that begins now */

	/* what could not be applied */
	uint64		stuck;			/* what the node was told of it */
	bool		hindered;		/* ... and whether flow control need not wait for this node because of it */
	bool		differs_told;	/* ... and that the data differs */
	mg_seqno	stored;			/* what is committed up to it survives a crash of the server ... */
	mg_seqno	storing;		/* ... and up to this, 0: nothing, ... */
	XLogRecPtr	storing_at;		/* ... when the WAL is flushed up to here */
	mg_seqno	found;			/* a server that starts again finds its data at this seqno at least ... */
	mg_seqno	finding;		/* ... or at this one, when that is so */
	mg_seqno	noted;			/* the same, as a file beside the log says it ... */
	bool		put_back;		/* ... and the data is older: what the log holds behind it has been undone */
	mg_seqno	kept_last;		/* no writeset above it was set aside before this process */
	Outcome    *outcomes;		/* out of the order, not carried out; in its order */
	uint32_t	cap_outcomes;
	uint32_t	n_outcomes;

	/* deliveries that wait for the log's write, or for room in the ring */
	MgOrderEntry *pending;
	uint32		n_pending;
	uint32		first_pending;
	uint32		cap_pending;

	uint64		reserved_mark;	/* of the reservations that were published */
	uint64		reserved_until; /* the list has some that end when this is committed here, 0: none */

	uint64		committed;		/* here, as the core knows */
	uint64		seen_then;		/* what was committed at least SEEN_LAG_US ago ... */
	uint64		seen_next;		/* ... and at seen_at */
	int64		seen_at;
	uint64		held_then;		/* what was committed at least a quarter of the log ago ... */
	uint64		held_next;		/* ... and when so many bytes had been written: */
	uint64		held_bytes;


	char	   *spool;			/* a piece of a large writeset, read from its file */
	struct SpoolJob *jobs;		/* large writesets that are being read, the oldest first */
	uint32		n_jobs;
	uint32		cap_jobs;
} Provider;

extern Provider mgrepl_me;
extern volatile sig_atomic_t mgrepl_provider_shutdown_asked;

/* Being read and handed to the node, some of it in each round. */
typedef struct SpoolJob
{
	uint32		slot;
	uint64		len;
	uint64		at;
	int			fd;
	uint8		flags;
	uint64		last_seen;
} SpoolJob;

/*
 * Who was told to join, and needs a snapshot for it, goes on with that after a
 * crash too: this file beside the log says so until it has got one, or has
 * been told to leave.  It holds the addresses, behind a "!" if the snapshot is
 * to be taken whatever the own data is.
 */
#define WISH_FILE "joining"

/* This flag exists from a leave() until the node is SYNCED again. */
#define LEFT_FILE "left"

/* How far the data were that the log has gone along with. */
#define REACHED_FILE "reached"

/* ---- bgworkers/provider/base.c ---- */
extern void mgrepl_provider_file_path(char *to, size_t cap, const char *name);
extern void mgrepl_provider_step(const mg_input *in);
extern mg_input mgrepl_provider_input(mg_input_type type);
extern void mgrepl_provider_send_to(const char *address, const mg_buf *message);
extern void mgrepl_provider_addresses_of(const char *url, char *to, size_t cap);
extern const char *mgrepl_provider_own_address(void);
extern void mgrepl_provider_own_sql_address(char *to, size_t cap);
extern void mgrepl_provider_disk_is_broken(const char *what);
extern void mgrepl_provider_wait(MgCondition condition, const char *what, const char *reason, const char *hint);
extern void mgrepl_provider_wait_for_remedy(MgCondition condition, const char *what, const char *reason, const char *hint);

/* ---- bgworkers/provider/slots.c ---- */
extern void mgrepl_provider_slot_finish(uint32 slot_no, mg_trx_event event);
extern void mgrepl_provider_answer(bool ok, const char *message, const char *hint);
extern void mgrepl_provider_spool_end(uint32 i);
extern void mgrepl_provider_spool_forget(uint32 slot_no);
extern void mgrepl_provider_spool_advance(void);
extern void mgrepl_provider_follow_streams(void);
extern void mgrepl_provider_take_submissions(void);
extern bool mgrepl_provider_give_up_ring(void);
extern bool mgrepl_provider_holds_no_longer(void);

/* ---- bgworkers/provider/node.c ---- */
extern void mgrepl_provider_show_state(MgNodeState state, const char *reason);
extern void mgrepl_provider_release_log(void);
extern void mgrepl_provider_compare_settings(void);
extern void mgrepl_provider_publish_status(void);
extern void mgrepl_provider_watch_commits(void);
extern void mgrepl_provider_record_branch(void);
extern bool mgrepl_provider_join_is_ordered(void);
extern void mgrepl_provider_node_make(void);
extern void mgrepl_provider_note_reached(bool flush);
extern void mgrepl_provider_look_for_older_data(void);
extern void mgrepl_provider_drop_copied_identity(void);
extern bool mgrepl_provider_state_is_foreign(char *message, size_t cap);
extern void mgrepl_provider_refuse_foreign_log(void);
extern void mgrepl_provider_restore_state(void);
extern void mgrepl_provider_recover_log(void);
extern void mgrepl_provider_node_resume(void);
extern void mgrepl_provider_remember_seeds(void);
extern void mgrepl_provider_write_seeds(void);
extern void mgrepl_provider_forget_seeds(void);
extern void mgrepl_provider_remember_wish(bool by_force);
extern bool mgrepl_provider_has_wish(void);
extern void mgrepl_provider_forget_wish(void);
extern void mgrepl_provider_stay_out(void);
extern bool mgrepl_provider_lists_address(const char *list, const char *addresses);	/* both host:port,... */
extern void mgrepl_provider_add_setting_to_seeds(void);
extern void mgrepl_provider_read_seeds(void);
extern void mgrepl_provider_search_members(void);
extern void mgrepl_provider_name_former_members(void);
extern void mgrepl_provider_settle_sent_slots(void);
extern bool mgrepl_provider_ring_is_drained(void);

/* ---- bgworkers/provider/keys.c ---- */
extern bool mgrepl_provider_read_keys(mg_credentials *credentials);
extern void mgrepl_provider_reload_keys(void);
extern bool mgrepl_provider_has_key(const char *name);
extern void mgrepl_provider_on_keys(void *arg, const mg_known_peer *from, const char *list, size_t len);
extern void mgrepl_provider_preserve_key(void);
extern void mgrepl_provider_tend_keys(void);

/* ---- bgworkers/provider/order.c ---- */
extern void mgrepl_provider_order_snapshot(bool nothing_lost, const char *why, const char *hint);
extern void mgrepl_provider_rejoin_later(void);

/* ---- bgworkers/provider/effects.c ---- */
extern void mgrepl_provider_publish_reached(void);
extern void mgrepl_provider_tell_difference(void);
extern void mgrepl_provider_settle_outcomes(void);
extern void mgrepl_provider_publish_pending(void);
extern void mgrepl_provider_settle_position(void);
extern void mgrepl_provider_withdraw_drafts(void);
extern bool mgrepl_provider_on_effect(void *arg, const mg_effect *e, const char *text, const char *hint);
extern void mgrepl_provider_carry_out_rest(void);

/* ---- bgworkers/provider/commands.c ---- */
extern void mgrepl_provider_claim_origin(void);
extern void mgrepl_provider_node_renew(void);
extern void mgrepl_provider_bootstrap(bool force, bool resumes);
extern void mgrepl_provider_join(const char *addresses);
extern void mgrepl_provider_give_attempt_up(void);
extern void mgrepl_provider_rebuild(const char *addresses);
extern void mgrepl_provider_read_freeze(void);
extern void mgrepl_provider_take_command(void);
extern bool mgrepl_provider_is_out(void);

/* ---- bgworkers/provider/snapshots.c ---- */
extern void mgrepl_provider_watch_snapshot(void);

/* The log, and what lies beside it, is of other data than this server has now. */
extern void mgrepl_provider_remove_obsolete(void);
extern void mgrepl_provider_after_replacement(void);
extern void mgrepl_provider_resume_snapshot(void);
extern void mgrepl_provider_follow_donor(void);
extern void mgrepl_provider_maybe_rejoin(void);

/* ---- bgworkers/provider/mark.c ---- */

/* Makes the node INCONSISTENT.  Call it before anything after the cause becomes part of the data. */
extern void mgrepl_provider_mark_as_different(mg_seqno seqno, const char *why);

/* Before mgrepl_provider_mark_as_different() with the same reason, if a majority disagrees with this node. */
extern void mgrepl_provider_permit_rebuild(const char *why);
extern bool mgrepl_provider_rebuild_is_permitted(void);
extern void mgrepl_provider_revoke_rebuild(void);
extern void mgrepl_provider_rebuild_ordered(void);	/* completes the order of any state transfer */

/* ---- bgworkers/provider/rebuild.c ---- */
extern void mgrepl_provider_tend_rebuild(void);
extern void mgrepl_provider_rebuild_failed(const char *error, const char *hint);

/* ---- bgworkers/provider/formats.c ---- */

/* The refusal of a 1.0 member never arrives, so a node with 1.0 data reports this by itself. */
#define MGREPL_PROTOCOL_NOTICE \
	"this node speaks protocol version " CppAsString2(MG_PROTOCOL_VERSION) ", and members that still run release 1.0 speak version 1"

/* Before any file is opened for writing.  Does not return if this node is halted (pg/node/format.h). */
extern void mgrepl_provider_check_formats(void);

/* Before the node's effects are carried out. */
extern void mgrepl_provider_exit_if_halted(void);

#endif							/* MGREPL_PROVIDER_INT_H */
