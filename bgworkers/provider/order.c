/*
 * bgworkers/provider/order.c - a member has said that this node cannot join with the
 * data it has: the provider orders a snapshot, or tries again later.
 *
 * bgworkers/provider/snapshots.c follows the transfer from there.
 */
#include "postgres.h"

#include "bgworkers/joiner.h"
#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/provider_int.h"
#include "pg/admin/database_view.h"
#include "pg/condition/new_node.h"
#include "pg/node/damage.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/sst/prepared.h"
#include "pg/sst/sst.h"
#include "pg/storage/history.h"
#include "pg/util/guc.h"

#define SNAPSHOT_PAUSE_US		5000000		/* after a failed transfer that nobody waits for; doubled each time */
#define SNAPSHOT_PAUSE_MAX_US	300000000
#define LEAP_EPOCHS				512			/* half of the least that a forced bootstrap leaps (core/group/join.c) */

/* The addresses of the other members that the refuser knows, separated by commas. */
static void
list_offered(char *to, size_t cap)
{
	const mg_view *offer = mg_node_offer(mgrepl_me.node);

	to[0] = '\0';
	for (const mg_member *m = offer->members; m < offer->members + mg_view_size(offer); m++)
	{
		if (strcmp(m->name, mgrepl_node_name) == 0 || strlen(to) + strlen(m->address) + 2 >= cap)
			continue;
		if (to[0] != '\0')
			strlcat(to, ",", cap);
		strlcat(to, m->address, cap);
	}
}

/* The members that the refuser knows, as far as they can give data. */
static void
fill_order(bool nothing_lost)
{
	const mg_view *offer = mg_node_offer(mgrepl_me.node);
	MgTransfer *t = &mgrepl_shared->transfer;

	t->n_donors = 0;
	list_offered(t->seeds, sizeof(t->seeds));
	for (uint32 i = 0; i < offer->n; i++)
	{
		const mg_member *m = &offer->members[i];

		if (strcmp(m->name, mgrepl_node_name) == 0)
			continue;
		if (m->role == MG_ROLE_DATA && m->sql_address[0] != '\0')
		{
			MgDonor    *d = &t->donors[t->n_donors++];

			strlcpy(d->name, m->name, sizeof(d->name));
			strlcpy(d->address, m->address, sizeof(d->address));
			strlcpy(d->sql_address, m->sql_address, sizeof(d->sql_address));
			d->segment = m->segment;
		}
	}
	t->automatic = !mgrepl_me.asked || mgrepl_me.rejoin_at != 0;

	/*
	 * What the cluster lost in a forced bootstrap may be nowhere else: nobody has said to throw it away.
	 * A member whose log begins later cannot tell that, but the leap of the epochs does.
	 */
	t->keep_old = !nothing_lost || mgrepl_kept_exists() ||
		(!mgrepl_me.asked && offer->epoch > mgrepl_me.data_epoch + LEAP_EPOCHS);

	/* The joiner examines unrelated data, which takes longer.  A dump leaves databases in place. */
	t->local_databases[0] = '\0';
	t->is_unrelated = !mg_uuid_equal(&mgrepl_me.position.uuid, &offer->uuid);
	if (!t->is_unrelated && !mgrepl_sst_is_logical())
		mgrepl_note_local_databases();

	/* A node that was only outvoted can have the one correct copy, whoever orders its rebuild. */
	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 && !mgrepl_is_damaged() &&
		!mgrepl_history_has(MG_HISTORY_REFUTED))
		t->keep_old = true;

	/* The operator has consented to another branch, but may not know what this one holds. */
	t->branch = *mg_node_offer_branch(mgrepl_me.node);
	if (mg_node_offer_drops_commits(mgrepl_me.node))
		t->keep_old = true;

	/* A rebuild compares no logs, so the two branches may have parted before the newer one began. */
	if (mgrepl_me.by_force && t->branch.id != mg_node_branch(mgrepl_me.node)->id)
		t->keep_old = true;
}

static bool
is_offered(const char *address)
{
	const mg_view *offer = mg_node_offer(mgrepl_me.node);

	for (uint32 i = 0; i < mg_view_size(offer); i++)
		if (strcmp(offer->members[i].address, address) == 0)
			return true;
	return false;
}

/*
 * The member that has answered first has another history.  A forced bootstrap may have begun that
 * beside the cluster of this node, which still runs.  So before the node gives its data up by
 * itself, it asks those of its last members alone that are not in that other cluster.
 */
static bool
asks_last_members_first(void)
{
	char		members[sizeof(mgrepl_me.last_members)];
	char	   *rest = members;
	char	   *address;
	size_t		len = 0;

	if (mgrepl_me.asked || mgrepl_me.by_force || mgrepl_me.asked_alone)
		return false;
	strlcpy(members, mgrepl_me.last_members, sizeof(members));
	while ((address = strsep(&rest, ",")) != NULL)
		if (address[0] != '\0' && !is_offered(address))
			len += snprintf(mgrepl_me.ask_alone + len, sizeof(mgrepl_me.ask_alone) - len, "%s%s", len > 0 ? "," : "", address);
	if (len == 0)
		return false;
	ereport(LOG,
			(errmsg("mgrepl: a cluster with another history has answered, trying this node's previous members first: %s", mgrepl_me.ask_alone),
			 errhint("If those members are running, there are two clusters. Stop the one that mgrepl.bootstrap() started, or give it other addresses.")));
	mgrepl_me.asked_alone = true;
	mgrepl_me.rejoin_at = mgrepl_me.now;
	return true;
}

/* Has this node asked to join by itself, and not on an operator's command? */
static bool
is_untold(void)
{
	return !mgrepl_me.asked && !mgrepl_me.by_force && !mgrepl_provider_has_wish();
}

/* The members that have refused this node are those to which it reports, and from which it can rebuild. */
static void
remember_offered(void)
{
	list_offered(mgrepl_me.seeds, sizeof(mgrepl_me.seeds) / 2 - 2);
	mgrepl_provider_write_seeds();
}

/*
 * The member that has answered is of another cluster than this node's data, and the node has come by itself.
 * mgrepl.bootstrap() on a machine that was set up anew begins such a cluster, and this data may be the last copy.
 */
static bool
meets_another_cluster_untold(void)
{
	return !mg_uuid_is_zero(&mgrepl_me.position.uuid) && !mg_uuid_equal(&mgrepl_me.position.uuid, &mg_node_offer(mgrepl_me.node)->uuid) &&
		is_untold();
}

/* Nothing will be otherwise soon: ever longer pauses. */
void
mgrepl_provider_rejoin_later(void)
{
	mgrepl_me.snapshot_pause = mgrepl_me.snapshot_pause == 0 ? SNAPSHOT_PAUSE_US : Min(mgrepl_me.snapshot_pause * 2, SNAPSHOT_PAUSE_MAX_US);
	mgrepl_me.rejoin_at = mgrepl_me.now + mgrepl_me.snapshot_pause;
}

/*
 * A member has said why this node cannot join with what it has.  Nobody who
 * waits for an answer gets one before the copy begins, or cannot.
 */
void
mgrepl_provider_order_snapshot(bool nothing_lost, const char *why, const char *hint)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	bool		is_foreign = mgrepl_me.ordered_at == 0 && meets_another_cluster_untold();

	if (mgrepl_me.ordered_at != 0 || ((!nothing_lost || is_foreign) && asks_last_members_first()))
		return;
	mgrepl_me.asked_alone = false;
	mgrepl_me.alone_until = 0;
	if (is_foreign)
	{
		ereport(LOG,
				(errmsg("mgrepl: a member of another cluster has answered: this node keeps its data and does not join automatically"),
				 errdetail("mgrepl.bootstrap() on an empty server starts a new cluster, regardless of its name and address."),
				 errhint("If that was a mistake, call mgrepl.leave() on that server and join it to this node's cluster. To replace this node's data with that cluster's, call mgrepl.join() here.")));
		mgrepl_provider_rejoin_later();
		return;
	}
	if (!nothing_lost && is_untold())
	{
		remember_offered();
		mgrepl_kept_follow_core();
		mgrepl_provider_mark_as_different(mgrepl_order_committed() + 1, why);
		mgrepl_me.rejoin_at = 0;
		return;
	}
	if (strcmp(mgrepl_prepared_method(), MGREPL_SST_METHOD_NONE) == 0)
	{
		mgrepl_provider_answer(false, why, hint);
		if (mgrepl_me.rejoin_at != 0)
			mgrepl_provider_rejoin_later();
		return;
	}
	fill_order(nothing_lost);
	if (t->n_donors == 0 && !mgrepl_new_node_is_prepared())	/* mgreplctl can name a donor */
	{
		mgrepl_provider_answer(false, why, "No member advertises the address of its server (mgrepl.sql_address). Start this node from a base backup.");
		if (mgrepl_me.rejoin_at != 0)
			mgrepl_provider_rejoin_later();
		return;
	}
	ereport(LOG,
			(errmsg("mgrepl: snapshot: needed, %s: members=%u automatic=%s", why, t->n_donors, t->automatic ? "yes" : "no")));
	strlcpy(t->why, why, sizeof(t->why));
	strlcpy(mgrepl_me.seeds, t->seeds, sizeof(mgrepl_me.seeds));	/* a member has just said so */
	if (mgrepl_me.asked)
		mgrepl_provider_remember_wish(mgrepl_me.by_force);
	mgrepl_me.rejoin_at = 0;
	mgrepl_me.ordered_at = mgrepl_me.now;
	mgrepl_provider_rebuild_ordered();
	mgrepl_transfer_order();
	if (!mgrepl_joiner_start(false))
		mgrepl_transfer_fail("could not register a background worker for the state transfer",
							 "Increase max_worker_processes and restart the server.");
}
