/*
 * bgworkers/provider/voters.c - see voters.h.
 *
 * With node keys, the cluster's admission list says who is expelled, so the vote of a member goes
 * whenever that member becomes absent.  Without keys there is no such list, and it cannot change
 * while an inconsistency vote waits.  The session that runs mgrepl.remove_vote() names the member
 * in shared memory until its vote is gone.
 */
#include "bgworkers/provider/voters.h"

#include "bgworkers/provider/provider_int.h"
#include "core/turn.h"
#include "core/voters.h"
#include "pg/admin/admission.h"
#include "pg/condition/store.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "utils/builtins.h"

#define EXPEL_US	200000		/* between two reads of the admission list */

static struct
{
	int			quorum;			/* the last value that the core was given */
	int64		expel_at;
}			voters;

static bool
is_requested(const char *name)
{
	bool		found;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	found = strcmp(mgrepl_shared->voters.expel, name) == 0;
	LWLockRelease(mgrepl_shared->status_lock);
	return found;
}

/* The admission list of a node that is catching up can be outdated. */
static bool
is_expelled(const char *name)
{
	return mg_state_is_synced(mg_node_get_state(mgrepl_me.node)) &&
		!mgrepl_provider_has_key(name) && mgrepl_admission_is_expelled(name);
}

static void
expel_absent(void)
{
	const mg_view *view = mg_node_view(mgrepl_me.node);
	mg_input	in = mgrepl_provider_input(MG_IN_EXPEL);
	char		name[MG_NAME_BYTES_MAX];

	for (uint32 m = view->n; m < mg_view_size(view); m++)
	{
		strlcpy(name, view->members[m].name, sizeof(name));
		if (!is_requested(name) && !is_expelled(name))
			continue;
		in.text = name;
		mgrepl_provider_step(&in);
		mgrepl_me.replica.again = true;
		return;					/* the core changes one member at a time */
	}
}

static void
report_waiting_vote(void)
{
	mg_seqno	seqno;
	const char *name = mg_node_vote_awaits(mgrepl_me.node, &seqno);
	char		detail[MG_REASON_BYTES_MAX] = "";
	char		command[MG_REASON_BYTES_MAX] = "";

	if (name != NULL)
	{
		char	   *literal = quote_literal_cstr(name);

		snprintf(detail, sizeof(detail), "node \"%s\" may have committed writeset " UINT64_FORMAT
				 ", which no present member can apply", name, (uint64) seqno);
		snprintf(command, sizeof(command), "SELECT mgrepl.remove_vote(%s)", literal);
		pfree(literal);
	}
	mgrepl_condition_set(MG_COND_VOTE_WAITS, name != NULL,
						 (MgEvidence) {.detail = detail,.command = command});
}

void
mgrepl_voters_tend(void)
{
	if (voters.quorum != mgrepl_quorum)
	{
		mg_input	in = mgrepl_provider_input(MG_IN_QUORUM);

		voters.quorum = mgrepl_quorum;
		in.flags = (uint8_t) mgrepl_quorum;
		mgrepl_provider_step(&in);
	}

	mgrepl_condition_set(MG_COND_NO_SPARE_VOTE, mg_node_lacks_spare_vote(mgrepl_me.node),
						 (MgEvidence) {0});

	if (mgrepl_me.now >= voters.expel_at)
	{
		voters.expel_at = mgrepl_me.now + EXPEL_US;
		report_waiting_vote();
		expel_absent();
	}
}

void
mgrepl_voters_publish(void)
{
	const mg_view *view = mg_node_view(mgrepl_me.node);
	MgVoters   *shared = &mgrepl_shared->voters;
	bool		is_member = mg_node_self(mgrepl_me.node) != 0;

	shared->are_kept = is_member && view->keeps_votes;
	shared->n_absent = is_member ? view->n_absent : 0;
	memcpy(shared->absent, view->members + view->n, shared->n_absent * sizeof(mg_member));
}
