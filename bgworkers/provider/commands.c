/*
 * bgworkers/provider/commands.c - bootstrap(), join(), leave() and others: what a session
 * asks for by one command at a time in shared memory.
 */
#include "postgres.h"

#include "replication/origin.h"
#include "replication/slot.h"
#include "storage/fd.h"

#include "bgworkers/provider/ahead.h"
#include "bgworkers/provider/duplicate.h"
#include "bgworkers/provider/hold.h"
#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/provider_int.h"
#include "host/log/home.h"
#include "host/os/clock.h"
#include "host/os/statefile.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/node/upgrade.h"
#include "pg/nontable/sequence.h"
#include "pg/storage/flag_file.h"
#include "pg/storage/gaps.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

/* ------------------------------------------------------------------ commands */

/*
 * The core starts anew at what has been delivered here so far.  Everything that
 * is in the ring must be committed before (the caller waits for that), because
 * the log may be emptied next.
 */
void
mgrepl_provider_node_renew(void)
{
	mgrepl_provider_carry_out_rest();			/* of the node that was */
	while (mgrepl_me.n_jobs > 0)
		mgrepl_provider_spool_end(mgrepl_me.n_jobs - 1);
	mgrepl_provider_settle_sent_slots();
	mgrepl_ahead_void_all();
	mgrepl_hold_lapse_all();
	mgrepl_me.position.seqno = mgrepl_order_committed();
	mgrepl_provider_node_make();
}

/* Takes the origin's place in shared memory now, not in the middle of a commit. */
void
mgrepl_provider_claim_origin(void)
{
	if (MG_MAX_ORIGINS == 0)
		return;
	MgOriginSessionSetup((RepOriginId) pg_atomic_read_u32(&mgrepl_shared->origin_id));
	replorigin_session_reset();
}

/* Where the data stands; made up for a node that begins a cluster. */
static void
position_of_new_cluster(void)
{
	mg_gtid		found;

	StartTransactionCommand();
	if (!mgrepl_position_read(&found))
	{
		mg_uuid		uuid = mgrepl_position_new_uuid();

		mgrepl_upgrade_forget();
		mgrepl_position_create(&uuid);
		mgrepl_upgrade_check_extension();	/* sets the data format */
		found.uuid = uuid;
	}
	CommitTransactionCommand();
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES)
		mgrepl_provider_claim_origin();
	mgrepl_me.position.uuid = found.uuid;
	mgrepl_sequence_forget_all();
	pg_atomic_write_u32(&mgrepl_shared->clustered, MG_CLUSTERED_YES);
}

/*
 * The core has begun with data that differed, and saves the break of the history with its first view.
 * The mark goes behind that: a provider that ends earlier leaves a node that is INCONSISTENT as before.
 */
static void
take_mark_off(void)
{
	char		path[MAXPGPATH];

	mgrepl_provider_carry_out_rest();
	mgrepl_provider_file_path(path, sizeof(path), "inconsistent");
	if (unlink(path) != 0 && errno != ENOENT)
		mgrepl_provider_disk_is_broken("removing the inconsistency marker");
	fsync_fname(mgrepl_gcache_dir, true);
	mgrepl_position_note_differs(false);
	mgrepl_kept_forget();
	mgrepl_me.has_differed = false;
}

/* Returns the branch that a replacement outranks.  For a copy, that is the one it was made from. */
static uint64
original_branch(void)
{
	const mg_branch *own = mg_node_branch(mgrepl_me.node);

	if (!mg_branch_is_copy(own->id))
		return own->id;
	return mg_branch_is_copy(own->parent) ? 0 : own->parent;
}

/*
 * A member in search of the others decides by itself whether it may: it has its
 * log and its promises.  In all other cases a new node is made from what lies
 * on the disk.  A log that does not reach the data cannot be continued by a node
 * that goes on alone.
 */
void
mgrepl_provider_bootstrap(bool force, bool resumes)
{
	mg_input	in = mgrepl_provider_input(MG_IN_BOOTSTRAP);
	mg_node_state state = mg_node_get_state(mgrepl_me.node);
	char		foreign[MG_REASON_BYTES_MAX];
	bool		is_foreign = mgrepl_provider_state_is_foreign(foreign, sizeof(foreign));
	bool		fits = !is_foreign && !mgrepl_me.put_back && mg_replica_log_fits(&mgrepl_me.replica, mgrepl_order_committed());
	size_t		len;

	if (is_foreign && !force)
	{
		mgrepl_provider_answer(false, foreign, FOREIGN_LOG_HINT);
		return;
	}
	if (mgrepl_me.put_back && !force)
	{
		mgrepl_provider_answer(false, "this server was restored from a backup that is older than the end of its writeset log",
							   "If the cluster is still running, call mgrepl.join(). To restart the cluster from this data, call mgrepl.bootstrap(force => true). That discards the later writesets; the server log explains how to keep them.");
		return;
	}

	/* A member of a closed branch needs no leave(), which would cost it its rank as a member. */
	if (force && mg_state_is_synced(state) && mg_node_superseded_by(mgrepl_me.node) != NULL)
		mgrepl_me.evicted = true;
	if (state == MG_STATE_OPEN || mgrepl_me.evicted || (state == MG_STATE_NON_PRIMARY && !fits && force))
	{
		mgrepl_provider_node_renew();			/* does it begin a cluster? it knows by the uuid that the data has before this */
		position_of_new_cluster();
		mgrepl_provider_restore_state();
		if (fits)
			mgrepl_provider_recover_log();
		else if ((force || mg_node_self(mgrepl_me.node) == 0) && !mg_replica_empty_log(&mgrepl_me.replica))
			mgrepl_provider_disk_is_broken(mgrepl_me.replica.trouble);
	}
	in.uuid = mgrepl_me.position.uuid;
	in.up = force;
	in.flags = (mgrepl_me.has_differed ? MG_BOOTSTRAP_DIFFERED : 0) |
		(resumes ? MG_BOOTSTRAP_RESUMES : 0) |
		(mgrepl_gap_exists(MG_GAP_BACKUP) ? MG_BOOTSTRAP_RESTORED : 0) |
		(mgrepl_flag_file_exists(mgrepl_gcache_dir, LEFT_FILE) ? MG_BOOTSTRAP_LEFT : 0);
	in.total = mg_node_branch(mgrepl_me.node)->id;	/* if the file names no branch */
	if (mg_statefile_read(MG_REPLACES_FILE, &in.total, sizeof(in.total), &len) == MG_OK)
		in.flags |= MG_BOOTSTRAP_REPLACES;
	else if (mgrepl_me.asked && strcmp(mgrepl_shared->command.argument, "replace") == 0)
	{
		in.flags |= MG_BOOTSTRAP_REPLACES;
		in.total = original_branch();
	}
	mgrepl_provider_step(&in);
	if (mg_node_get_state(mgrepl_me.node) != MG_STATE_JOINED)
		return;
	if (mgrepl_me.has_differed)
		take_mark_off();

	/* The effects record the former members, and a copy must know them before it is synced. */
	mgrepl_provider_carry_out_rest();
	mgrepl_provider_name_former_members();
}

void
mgrepl_provider_join(const char *addresses)
{
	mg_input	in = mgrepl_provider_input(MG_IN_JOIN);

	if (mg_node_get_state(mgrepl_me.node) == MG_STATE_OPEN || mgrepl_me.evicted)
	{
		StartTransactionCommand();
		if (!mgrepl_position_read(&mgrepl_me.position))
			memset(&mgrepl_me.position, 0, sizeof(mgrepl_me.position));
		mgrepl_me.data_epoch = mgrepl_position_epoch(&mgrepl_me.position.uuid);
		CommitTransactionCommand();
		mgrepl_provider_node_renew();

		/* What its data stands at, by its own log and promises: a member compares that with its own. */
		mgrepl_provider_restore_state();
		if (!mg_replica_recover_end(&mgrepl_me.replica, mgrepl_me.position.seqno))
			mgrepl_provider_disk_is_broken(mgrepl_me.replica.trouble);
	}
	in.text = addresses;
	in.flags = mgrepl_provider_join_is_ordered();
	mgrepl_provider_step(&in);
}

/* By force: a snapshot, whatever the own data and log are. */
void
mgrepl_provider_rebuild(const char *addresses)
{
	mg_input	in = mgrepl_provider_input(MG_IN_JOIN);

	mgrepl_provider_node_renew();
	mgrepl_provider_restore_state();	/* its promises: they are saved again without the member that it was */
	in.text = addresses;
	in.up = true;
	in.flags = mgrepl_provider_join_is_ordered();
	mgrepl_provider_step(&in);
}

/* Is one of the addresses that of another member?  Then this node is where it is told to go. */
static bool
names_a_member(const char *addresses)
{
	const mg_view *view = mg_node_view(mgrepl_me.node);

	while (*addresses != '\0')
	{
		size_t		len = strcspn(addresses, ",");

		for (uint32_t m = 0; m < view->n; m++)
			if (view->members[m].id != mg_node_self(mgrepl_me.node) && strlen(view->members[m].address) == len &&
				strncmp(view->members[m].address, addresses, len) == 0)
				return true;
		addresses += len + (addresses[len] == ',');
	}
	return false;
}

/*
 * Is this node catching up with the cluster that a command names?  The leader may already have
 * added it to the view.  A new attempt would then get no answer until that member is evicted.
 */
static bool
is_admitted_to(const char *argument)
{
	char		addresses[sizeof(mgrepl_me.seeds) / 2];

	if (mg_node_get_state(mgrepl_me.node) != MG_STATE_JOINER || mgrepl_me.evicted)
		return false;
	mgrepl_provider_addresses_of(argument, addresses, sizeof(addresses));
	return names_a_member(addresses);
}

/*
 * The node has begun by itself what it is now told: a member that lets it in, as a token makes it do,
 * may hear from it before the command is here.
 */
static bool
takes_that_snapshot(const char *told)
{
	char		addresses[sizeof(mgrepl_me.seeds) / 2];
	char	   *rest = addresses;
	char	   *address;

	if (!mgrepl_shared->transfer.automatic)
		return false;
	mgrepl_provider_addresses_of(told, addresses, sizeof(addresses));
	if (addresses[0] == '\0')
		return true;			/* rebuild() means the members that it knows */
	while ((address = strsep(&rest, ",")) != NULL)
		if (mgrepl_provider_lists_address(mgrepl_shared->transfer.seeds, address))
			return true;
	return false;
}

/* ---- freeze: the log keeps what a node will need that is not there for a while ---- */

void
mgrepl_provider_read_freeze(void)
{
	char		path[MAXPGPATH];
	size_t		len;
	uint64		at;

	mgrepl_provider_file_path(path, sizeof(path), "freeze");
	if (mg_statefile_read(path, &at, sizeof(at), &len) == MG_OK && len == sizeof(at))
		mgrepl_me.frozen_at = at;
}

/* "off", a seqno, or "": all that the members of now may ask for. */
static void
freeze(const char *argument)
{
	char		path[MAXPGPATH];
	char		text[MG_REASON_BYTES_MAX];
	uint64		at = 0;
	mg_seqno	first = mg_log_first(mgrepl_me.log);
	mg_seqno	next = Max(mg_log_last(mgrepl_me.log), mgrepl_order_committed()) + 1;

	mgrepl_provider_file_path(path, sizeof(path), "freeze");
	if (strcmp(argument, "off") != 0)
	{
		at = argument[0] != '\0' ? strtoull(argument, NULL, 10) :
			Min(mg_node_log_needed(mgrepl_me.node), mgrepl_order_committed()) + 1;
		at = Min(at, next);
		if (at < (first != 0 ? first : next) && argument[0] != '\0')
		{
			snprintf(text, sizeof(text), "the writeset log of this node begins at seqno %llu",
					 (unsigned long long) (first != 0 ? first : next));
			mgrepl_provider_answer(false, text, "Specify that seqno or a later one, or call mgrepl.gcache_freeze() without an argument.");
			return;
		}
		at = Max(at, 1);
	}
	if (at == 0 ? unlink(path) != 0 && errno != ENOENT : mg_statefile_write(path, &at, sizeof(at)) != MG_OK)
	{
		snprintf(text, sizeof(text), "could not write file \"%.100s\": %s", path, strerror(errno));
		mgrepl_provider_answer(false, text, "Check the disk that holds mgrepl.gcache_dir.");
		return;
	}
	mgrepl_me.frozen_at = at;
	mgrepl_provider_release_log();
	mgrepl_provider_answer(true, at == 0 ? "unfrozen" : "frozen", "");
}

/* join() for a member that comes back by itself: it has what it wants when it is back. */
static void
await_member(void)
{
	mg_node_state state = mg_node_get_state(mgrepl_me.node);

	if (mgrepl_me.join_until == 0)
		return;
	if (mgrepl_me.asked && mg_node_awaits_consent(mgrepl_me.node))
	{
		/* Its own branch has no leader, and another one runs: it leaves the former for that. */
		mgrepl_me.evicted = true;
		mgrepl_me.rejoin_at = mgrepl_me.now + REJOIN_US;
	}
	if (mgrepl_me.asked && !mgrepl_me.evicted &&
		(state == MG_STATE_JOINED || (state == MG_STATE_NON_PRIMARY && mgrepl_me.now < mgrepl_me.join_until)))
		return;
	mgrepl_me.join_until = 0;
	if (!mgrepl_me.asked)
		return;
	if (mg_state_is_synced(state))
		mgrepl_provider_answer(true, "is a member again", "");
	else if (state == MG_STATE_NON_PRIMARY && !mgrepl_me.evicted)
		mgrepl_provider_join(mgrepl_me.seeds);			/* it says why not */
	else
		mgrepl_me.asked = false;		/* no member any more: the command is carried out after all */
}

/*
 * The operator says that this node's data counts, though it differs from that of
 * others: they are rebuilt from it.  False if that has to wait a moment.
 */
static bool
count_as_right(void)
{
	if (!mgrepl_provider_give_up_ring())
		return false;
	mgrepl_me.has_differed = true;		/* the mark stays on disk until take_mark_off */
	ereport(LOG,
			(errmsg("mgrepl: mgrepl.bootstrap(force => true) made this node's data authoritative, although it had diverged: %s",
					mgrepl_shared->apply_error),
			 errhint("Every other node needs a state transfer when it joins. Call mgrepl.rebuild() on nodes that are INCONSISTENT.")));
	pg_atomic_write_u64(&mgrepl_shared->apply_failed, 0);
	mgrepl_provider_settle_position();	/* behind the outcome, which counts no longer */
	mgrepl_me.evicted = true;			/* a new node is made, whatever this one is */
	mgrepl_order_wake_appliers();
	return true;
}

/*
 * The operator goes on without the others, and nobody else can say what becomes of the
 * writeset at which this node holds still: what is not committed comes again from its log,
 * and it decides alone.  False if that has to wait a moment.
 */
static bool
hold_no_longer(void)
{
	bool		held = pg_atomic_read_u64(&mgrepl_shared->apply_stuck) != 0 || pg_atomic_read_u32(&mgrepl_shared->apply_given_up) != 0;

	if (!mgrepl_provider_holds_no_longer())
		return false;
	mgrepl_me.evicted = mgrepl_me.evicted || held;	/* a new node is made, whatever this one is */
	return true;
}

/* Nobody asks for that any more, and it was not done yet: the node holds still as before, and hears what becomes of it when the members are back. */
static void
hold_as_before(void)
{
	if (pg_atomic_read_u32(&mgrepl_shared->apply_given_up) == 0 || pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 ||
		mgrepl_provider_is_out() || mgrepl_me.ordered_at != 0)
		return;
	pg_atomic_write_u32(&mgrepl_shared->apply_given_up, 0);
	mgrepl_order_wake_appliers();
}

/* It is no member, or no longer. */
bool
mgrepl_provider_is_out(void)
{
	return mg_node_get_state(mgrepl_me.node) == MG_STATE_OPEN || mgrepl_me.evicted;
}

/* It asks for admission.  One that is JOINED is a member: it counts for the majority, and leaves as members do. */
static bool
asks_to_come_in(void)
{
	mg_node_state state = mg_node_get_state(mgrepl_me.node);

	return state == MG_STATE_PRIMARY || state == MG_STATE_JOINER;
}

void
mgrepl_provider_give_attempt_up(void)
{
	mg_input	in = mgrepl_provider_input(MG_IN_LEAVE);

	mgrepl_provider_step(&in);
	mgrepl_provider_carry_out_rest();
}

/*
 * Nobody waits for what is being done any more.  A join or rebuild that has got nowhere
 * was not meant; a member stays one.  Others need the place: no command can be given before it is free.
 */
static void
asker_is_gone(void)
{
	MgCommandKind kind = mgrepl_shared->command.kind;

	if ((kind != MG_COMMAND_JOIN && kind != MG_COMMAND_REBUILD) || mgrepl_me.ordered_at != 0)
		return;					/* it ends soon; a snapshot: mgrepl_provider_watch_snapshot */
	if (asks_to_come_in())
		mgrepl_provider_give_attempt_up();
	mgrepl_provider_answer(false, "", "");
}

/* One that comes back by itself still knows where it was before: what it is told may be wrong. */
static void
ask_there_first(const char *addresses)
{
	char		before[sizeof(mgrepl_me.seeds)];

	strlcpy(before, mgrepl_me.rejoin_at != 0 ? mgrepl_me.seeds : "", sizeof(before));
	if (mgrepl_provider_lists_address(before, addresses))
		return;
	strlcpy(mgrepl_me.seeds, addresses, sizeof(mgrepl_me.seeds));
	if (before[0] != '\0' && strlen(addresses) + strlen(before) + 1 < sizeof(mgrepl_me.seeds))
	{
		strlcat(mgrepl_me.seeds, ",", sizeof(mgrepl_me.seeds));
		strlcat(mgrepl_me.seeds, before, sizeof(mgrepl_me.seeds));
	}
}

/*
 * A member that differs is out within moments.  But a leader that differs takes no silent
 * member out, and has none to hand over to then: so a command does not wait for ever.
 */
static bool
is_about_to_leave(void)
{
	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0 || !mg_state_is_synced(mg_node_get_state(mgrepl_me.node)))
		return false;
	if (mgrepl_me.differs_until == 0)
		mgrepl_me.differs_until = mgrepl_me.now + mgrepl_inactive_timeout_ms * INT64CONST(1000);
	return mgrepl_me.now < mgrepl_me.differs_until;
}

void
mgrepl_provider_take_command(void)
{
	MgCommand  *c = &mgrepl_shared->command;
	char		addresses[sizeof(mgrepl_me.seeds) / 2];
	mg_input	in;
	bool		coming;				/* the node is on its way in by itself, or waits for its next attempt */

	await_member();
	if (pg_atomic_read_u32(&c->stage) != 1)
	{
		uint32		gone = 4;

		mgrepl_me.differs_until = 0;
		if (mgrepl_me.asked && pg_atomic_read_u32(&c->stage) == gone)
			asker_is_gone();

		/* The asker went away before its command was begun. */
		if (!mgrepl_me.asked)
		{
			hold_as_before();
			(void) pg_atomic_compare_exchange_u32(&c->stage, &gone, 0);
		}
		return;
	}
	if (mgrepl_me.asked)
		return;					/* it is being carried out */
	pg_read_barrier();
	if (c->kind == MG_COMMAND_RESUME)
		return;					/* see resume.c */
	if (c->kind == MG_COMMAND_FREEZE)
	{
		mgrepl_me.asked = true;
		freeze(c->argument);
		return;
	}
	coming = mgrepl_me.rejoin_at != 0 && mgrepl_me.ordered_at == 0 &&
		(mgrepl_provider_is_out() || asks_to_come_in());
	if (coming && c->kind == MG_COMMAND_JOIN && is_admitted_to(c->argument))
	{
		mgrepl_me.asked = true; /* the outcome of the automatic join answers the command */
		return;
	}
	if (coming && asks_to_come_in())
		mgrepl_provider_give_attempt_up();		/* its own, for what the user wants */
	mgrepl_me.asked = true;
	if (coming && c->kind == MG_COMMAND_LEAVE)
	{
		/* That it no longer comes is what was asked for. */
		mgrepl_provider_stay_out();
		mgrepl_provider_answer(true, "does not come back", "");
		return;
	}
	if (mgrepl_me.ordered_at != 0)
	{
		if (c->kind == MG_COMMAND_LEAVE && mgrepl_transfer_cancel())
		{
			mgrepl_provider_stay_out();
			mgrepl_provider_answer(true, "", "");
		}
		else if (c->kind != MG_COMMAND_LEAVE && pg_atomic_read_u32(&mgrepl_shared->transfer.cancelled) != 0)
			mgrepl_me.asked = false;	/* a transfer that is called off is no answer to this: look again when it has ended */
		else if ((c->kind != MG_COMMAND_JOIN && c->kind != MG_COMMAND_REBUILD) || !takes_that_snapshot(c->argument))	/* else it is answered when the copy begins */
			mgrepl_provider_answer(false, "a state transfer to this node is in progress", c->kind == MG_COMMAND_LEAVE ?
				   "The transfer can no longer be canceled, because the data is being installed. Call mgrepl.leave() when it has finished." :
				   "See mgrepl.transfer_progress. To cancel the transfer, call mgrepl.leave().");
		return;
	}
	if (is_about_to_leave())
	{
		mgrepl_me.asked = false;		/* look again in a moment */
		return;
	}
	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 && c->kind == MG_COMMAND_BOOTSTRAP &&
		c->argument[0] != '\0' && !count_as_right())
	{
		mgrepl_me.asked = false;
		return;
	}
	if (c->kind == MG_COMMAND_BOOTSTRAP && c->argument[0] != '\0' &&
		mg_node_get_state(mgrepl_me.node) == MG_STATE_NON_PRIMARY && !hold_no_longer())
	{
		mgrepl_me.asked = false;
		return;
	}
	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 && c->kind != MG_COMMAND_REBUILD)
	{
		mgrepl_provider_answer(false, "this node's data differs from the cluster's",
			   "Inspect the data if necessary, then call mgrepl.rebuild() to replace it with a member's. If no member is left, call mgrepl.bootstrap(force => true) on the node whose data you want to keep.");
		return;
	}
	if (MG_MAX_ORIGINS == 0)
	{
		mgrepl_provider_answer(false, "max_replication_slots is 0", "Set it to 4 or more. The node's position is stored in a replication origin.");
		return;
	}

	/*
	 * Starting anew needs everything that was delivered to be committed, and what was decided about writesets to be
	 * carried out, also if the data is to be replaced: that may fail.  Look again in a moment.
	 */
	if (c->kind != MG_COMMAND_LEAVE && (c->kind != MG_COMMAND_REBUILD || mgrepl_me.n_outcomes > 0) && !mgrepl_provider_ring_is_drained())
	{
		mgrepl_me.asked = false;
		return;
	}
	if (c->kind != MG_COMMAND_LEAVE && (c->kind != MG_COMMAND_BOOTSTRAP || c->argument[0] != '\0'))
		mgrepl_duplicate_forget();
	switch (c->kind)
	{
		case MG_COMMAND_NONE:
		case MG_COMMAND_RESUME:
		case MG_COMMAND_FREEZE:	/* done above */
			mgrepl_provider_answer(false, "unrecognized command", "");
			break;

			/* If one of these two is refused, a node that was on its way back in goes on with that. */
		case MG_COMMAND_BOOTSTRAP:
			mgrepl_provider_bootstrap(c->argument[0] != '\0', false);
			break;
		case MG_COMMAND_JOIN:
			mgrepl_provider_forget_wish();
			mgrepl_provider_addresses_of(c->argument, addresses, sizeof(addresses));
			if (mg_state_is_synced(mg_node_get_state(mgrepl_me.node)) && names_a_member(addresses))
			{
				mgrepl_provider_answer(true, "is a member already", "");
				break;
			}
			if (!mgrepl_me.evicted &&
				(mg_node_get_state(mgrepl_me.node) == MG_STATE_NON_PRIMARY || mg_node_get_state(mgrepl_me.node) == MG_STATE_JOINED))
			{
				mgrepl_me.join_until = mgrepl_me.now + JOIN_TIMEOUT_US;
				break;
			}
			ask_there_first(addresses);
			mgrepl_provider_join(addresses);
			break;
		case MG_COMMAND_LEAVE:
			mgrepl_me.rejoin_at = 0;
			in = mgrepl_provider_input(MG_IN_LEAVE);
			in.flags = c->argument[0] != '\0';	/* a rebuild follows */
			if (strcmp(c->argument, "closed") == 0)
				in.flags = 2;
			mgrepl_provider_step(&in);
			break;
		case MG_COMMAND_REBUILD:
			mgrepl_provider_addresses_of(c->argument, addresses, sizeof(addresses));
			if (addresses[0] == '\0')
				strlcpy(addresses, mgrepl_me.seeds, sizeof(addresses));
			if (mg_state_is_synced(mg_node_get_state(mgrepl_me.node)) || mg_node_get_state(mgrepl_me.node) == MG_STATE_JOINED)
			{
				if (mg_node_differs(mgrepl_me.node))
					mgrepl_provider_answer(false, "this node's data differs from the cluster's, and the node is still leaving", "Wait a moment, then call mgrepl.rebuild() again.");
				else
					mgrepl_provider_answer(false, "this node has just joined the cluster", "Wait until it is SYNCED, then call mgrepl.rebuild() again.");
			}
			else if (addresses[0] == '\0')
				mgrepl_provider_answer(false, "no member address is known", "Call mgrepl.rebuild('gcomm://host:port').");
			else
			{
				mgrepl_me.rejoin_at = 0;
				mgrepl_me.by_force = true;
				strlcpy(mgrepl_me.seeds, addresses, sizeof(mgrepl_me.seeds));
				mgrepl_provider_rebuild(addresses);
			}
			break;
	}
}
