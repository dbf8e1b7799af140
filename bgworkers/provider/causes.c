/*
 * bgworkers/provider/causes.c - see causes.h.
 *
 * To such a node, the members often seem merely silent.  The remedy for a lost majority would then
 * split the cluster, so the cause is listed in its place.
 */
#include "postgres.h"

#include <unistd.h>

#include "utils/builtins.h"

#include "bgworkers/provider/causes.h"
#include "bgworkers/provider/duplicate.h"
#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/provider_int.h"
#include "host/os/statefile.h"
#include "pg/condition/store.h"
#include "pg/identity/copy.h"

#define LOSS_FILE	"identity_lost"
#define COPY_REMEDY \
	"Read its data with mgrepl.dirty_reads = on. To return it to the running cluster, run " \
	"mgreplctl invite on a member, and mgreplctl join --replace here. For a writable copy, use " \
	"mgreplctl restore --staging."

static char identity_loss[MG_REASON_BYTES_MAX]; /* empty: none is recorded */

void
mgrepl_identity_record_loss(const char *why)
{
	char		path[MAXPGPATH];

	if (strcmp(identity_loss, why) == 0)
		return;
	strlcpy(identity_loss, why, sizeof(identity_loss));
	mgrepl_provider_file_path(path, sizeof(path), LOSS_FILE);
	if (mg_statefile_write(path, identity_loss, strlen(identity_loss)) != MG_OK)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", path)));
}

void
mgrepl_identity_load_loss(void)
{
	char		path[MAXPGPATH];
	size_t		len;

	mgrepl_provider_file_path(path, sizeof(path), LOSS_FILE);
	if (mg_statefile_read(path, identity_loss, sizeof(identity_loss) - 1, &len) != MG_OK)
		len = 0;
	identity_loss[len] = '\0';
	if (mg_uuid_is_zero(&mgrepl_me.position.uuid))
		mgrepl_identity_forget_loss();
	else if (len == 0 && access(mgrepl_me.state_path, F_OK) != 0)
		mgrepl_identity_record_loss("its file node.state is missing: the writeset log was lost, or "
									"the data was restored or copied");
}

void
mgrepl_identity_forget_loss(void)
{
	char		path[MAXPGPATH];

	if (identity_loss[0] == '\0')
		return;
	identity_loss[0] = '\0';
	mgrepl_provider_file_path(path, sizeof(path), LOSS_FILE);
	(void) unlink(path);
}

/* mgrepl.resume() cannot help while another cause keeps the node out, so that one comes first. */
static void
test_identities(bool is_outside)
{
	MgConditionSet prior = MG_COND_BIT(MG_COND_DUPLICATE) | MG_COND_BIT(MG_COND_OTHER_BRANCH) |
		MG_COND_BIT(MG_COND_TRANSFER_FAILED) | MG_COND_BIT(MG_COND_KEY_UNLISTED);
	const char *voter = mg_node_joining_voter(mgrepl_me.node);
	char		detail[MG_REASON_BYTES_MAX] = "";
	bool		is_stranded = is_outside && mgrepl_me.ordered_at == 0 &&
		(mgrepl_conditions_raised() & prior) == 0;

	if (mg_node_self(mgrepl_me.node) != 0)
		mgrepl_identity_forget_loss();
	mgrepl_condition_set(MG_COND_IDENTITY_LOST, is_stranded && identity_loss[0] != '\0',
						 (MgEvidence) {.detail = identity_loss});
	if (voter != NULL)
		snprintf(detail, sizeof(detail),
				 "node \"%s\" was moved, restored or rebuilt, or has lost its writeset log", voter);
	mgrepl_condition_set(MG_COND_VOTER_LOST, is_stranded && voter != NULL,
						 (MgEvidence) {.detail = detail});
}

static void
test_key(bool is_unheard, bool is_open, const char *reason)
{
	static const MgEvidence replaced = {
		.detail = "its name is listed with another key, so its key file was lost or replaced, "
			"or it is a copy from a base backup",
		.remedy = "Restore the key file and restart the server, or run mgreplctl readmit on that "
			"node. Neither needs a majority.",
		.command = "mgreplctl readmit"
	};

	/* A copy must not take over the key of its original's name. */
	if (mgrepl_me.key_replaced)
		mgrepl_condition_set(MG_COND_KEY_UNLISTED, (is_unheard || is_open) &&
							 !mgrepl_condition_is_raised(MG_COND_DUPLICATE), replaced);
	else
		mgrepl_condition_set(MG_COND_KEY_UNLISTED, is_unheard && mgrepl_me.key_unlisted,
							 (MgEvidence) {.detail = reason});
}

/* Has that branch taken over everything that this node has?  Otherwise the operator must choose. */
static bool
is_contained_in(const mg_branch *branch)
{
	return branch->parent == mgrepl_shared->branch.id && mgrepl_shared->log_last <= branch->seqno;
}

/* A node whose data has diverged cannot join with it. */
static void
format_join_command(char *to, size_t cap, const mg_other_branch *branch)
{
	char		address[MG_ADDRESS_BYTES_MAX + NAMEDATALEN];
	char	   *literal;

	snprintf(address, sizeof(address), "gcomm://%s", branch->address);
	literal = quote_literal_cstr(address);
	snprintf(to, cap, "SELECT mgrepl.%s(%s)",
			 pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 ? "rebuild" : "join", literal);
	pfree(literal);
}

/* The recorded address may be gone, so a higher branch that is answering is preferred. */
static void
raise_superseded(const mg_other_branch *by, const mg_other_branch *other)
{
	uint64		own = mg_node_branch(mgrepl_me.node)->id;
	char		detail[2 * MG_REASON_BYTES_MAX];
	char		command[MG_ADDRESS_BYTES_MAX + NAMEDATALEN];
	MgEvidence	evidence = {
		.detail = detail,
		.remedy = "Run mgrepl.join() with that address on each node of this branch. Commits that "
			"only this branch has then leave the cluster, and remain in the node's kept data. To "
			"continue this branch instead, see \"Branches\" in the manual.",
		.command = command
	};

	if (other != NULL && other->primary && mg_branch_outranks(other->branch.id, own))
		by = other;
	snprintf(detail, sizeof(detail),
			 "%sits branch %s is closed, because branch %s at %s ranks higher",
			 mg_branch_is_copy(own) ? "it is a copy, and " : "", mg_branch_name_of(own).text,
			 mg_branch_name_of(by->branch.id).text, by->address);
	format_join_command(command, sizeof(command), by);

	/* The original refuses this node's key, so the command would fail. */
	if (mg_branch_is_copy(own) && mgrepl_me.key_unlisted)
		evidence = (MgEvidence) {.detail = detail,.remedy = COPY_REMEDY};

	/* A restore has printed its own commands, which also bring keys and the transfer password. */
	if (mgrepl_condition_is_raised(MG_COND_CLOSED))
		evidence = (MgEvidence) {.detail = detail,
		.remedy = mgrepl_condition_table[MG_COND_CLOSED].remedy};
	(void) mgrepl_condition_raise(MG_COND_OTHER_BRANCH, evidence);
}

static void
test_other_branch(bool is_outside, const char *reason)
{
	const mg_other_branch *by = mg_node_superseded_by(mgrepl_me.node);
	const mg_other_branch *other = mg_node_other_branch(mgrepl_me.node);
	char		command[MG_ADDRESS_BYTES_MAX + NAMEDATALEN] = "";

	/* A node that awaits the operator's consent can still be JOINED. */
	bool		is_stranded = other != NULL && other->primary &&
		(is_outside || mg_node_awaits_consent(mgrepl_me.node));

	/* During a state transfer the node serves nothing anyway, and needs no further command. */
	if (by != NULL && mgrepl_me.ordered_at == 0)
	{
		raise_superseded(by, other);
		return;
	}
	if (is_stranded && is_contained_in(&other->branch))
		format_join_command(command, sizeof(command), other);
	mgrepl_condition_set(MG_COND_OTHER_BRANCH, is_stranded,
						 (MgEvidence) {.detail = reason,.command = command});
}

/* Warns a member that serves about the nodes of another branch. */
static void
test_two_branches(bool is_synced)
{
	const mg_other_branch *other = mg_node_other_branch(mgrepl_me.node);
	char		detail[2 * MG_REASON_BYTES_MAX];
	MgEvidence	evidence = {.detail = detail};

	if (other == NULL || !is_synced || mg_node_superseded_by(mgrepl_me.node) != NULL)
	{
		(void) mgrepl_condition_clear(MG_COND_TWO_BRANCHES);
		return;
	}
	snprintf(detail, sizeof(detail), "it is on branch %s, and the node at %s is on branch %s%s",
			 mg_branch_name_of(mg_node_branch(mgrepl_me.node)->id).text, other->address,
			 mg_branch_name_of(other->branch.id).text,
			 other->primary ? ", which also accepts writes" : "");
	if (other->primary)
		evidence.remedy = "Stop the clients, and decide which branch to keep. Stop all nodes of "
			"the other one. Start them one at a time, and run mgrepl.join() with the address of a "
			"node that you keep; run mgrepl.leave() first if the node is SYNCED.";
	(void) mgrepl_condition_raise(MG_COND_TWO_BRANCHES, evidence);
}

static void
test_listener(bool is_unheard)
{
	char		detail[MG_REASON_BYTES_MAX] = "";
	bool		holds = is_unheard && mg_transport_is_unreachable(mgrepl_me.transport, detail);

	mgrepl_condition_set(MG_COND_LISTENS_ON_LOOPBACK, holds, (MgEvidence) {.detail = detail});
}

static void
test_copy(bool is_outside)
{
	const char *evidence = mgrepl_duplicate_reason();
	bool		has_key = mgrepl_me.own_key[0] != '\0';

	if (evidence == NULL && is_outside && mg_node_self(mgrepl_me.node) == 0 &&
		mgrepl_me.ordered_at == 0 && !mg_uuid_is_zero(&mgrepl_me.position.uuid))
		evidence = mgrepl_copy_evidence((MgOutsider) {
			.last_view = &mgrepl_me.resume.voters,
			.address = mgrepl_provider_own_address(),
			.has_key = has_key,
			.is_key_listed = has_key && !mgrepl_me.key_unlisted,
			.has_seeds = mgrepl_me.seeds[0] != '\0'
		});
	mgrepl_condition_set(MG_COND_DUPLICATE, evidence != NULL, (MgEvidence) {.detail = evidence});
}

const mg_branch *
mgrepl_provider_containing_branch(void)
{
	const mg_other_branch *other = mg_node_other_branch(mgrepl_me.node);

	return other != NULL && is_contained_in(&other->branch) ? &other->branch : NULL;
}

/* Only this process writes the status, so it reads it without status_lock. */
void
mgrepl_provider_test_causes(MgNodeState state)
{
	const char *reason = mgrepl_shared->state_reason;
	bool		is_unheard = state == MG_NODE_NON_PRIMARY || state == MG_NODE_PRIMARY;

	test_copy(is_unheard || state == MG_NODE_OPEN);
	mgrepl_condition_set(MG_COND_KEEPS_TRANSACTIONS,
						 state == MG_NODE_INCONSISTENT && mgrepl_kept_exists(),
						 (MgEvidence) {.detail = mgrepl_shared->kept_by});
	test_other_branch(is_unheard || state == MG_NODE_OPEN, reason);
	test_two_branches(state == MG_NODE_SYNCED || state == MG_NODE_DONOR);
	mgrepl_condition_set(MG_COND_SETTING_CHANGED, is_unheard && mgrepl_me.setting_remedy != NULL &&
						 !mgrepl_condition_is_raised(MG_COND_DUPLICATE),
						 (MgEvidence) {.detail = reason,.remedy = mgrepl_me.setting_remedy});
	test_listener(is_unheard);
	test_key(is_unheard, state == MG_NODE_OPEN && identity_loss[0] != '\0', reason);
	test_identities(is_unheard || state == MG_NODE_OPEN);
}
