/*
 * bgworkers/provider/causes.c - see causes.h.
 *
 * To such a node, the members often seem merely silent.  The remedy for a lost majority would then
 * split the cluster, so the cause is listed in its place.
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "bgworkers/provider/causes.h"
#include "bgworkers/provider/duplicate.h"
#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/provider_int.h"
#include "pg/condition/store.h"

static void
test_other_branch(bool is_outside, const char *reason)
{
	const mg_other_branch *other = mg_node_other_branch(mgrepl_me.node);
	char		command[MG_ADDRESS_BYTES_MAX + NAMEDATALEN];
	char	   *address;

	if (!is_outside || other == NULL || !other->primary)
	{
		(void) mgrepl_condition_clear(MG_COND_OTHER_BRANCH);
		return;
	}
	snprintf(command, sizeof(command), "gcomm://%s", other->address);
	address = quote_literal_cstr(command);
	snprintf(command, sizeof(command), "SELECT mgrepl.join(%s)", address);
	pfree(address);
	(void) mgrepl_condition_raise(MG_COND_OTHER_BRANCH,
								  (MgEvidence) {.detail = reason,.command = command});
}

static void
test_listener(bool is_unheard)
{
	char		detail[MG_REASON_BYTES_MAX] = "";
	bool		holds = is_unheard && mg_transport_is_unreachable(mgrepl_me.transport, detail);

	mgrepl_condition_set(MG_COND_LISTENS_ON_LOOPBACK, holds, (MgEvidence) {.detail = detail});
}

/* Only this process writes the status, so it reads it without status_lock. */
void
mgrepl_provider_test_causes(MgNodeState state)
{
	const char *reason = mgrepl_shared->state_reason;
	bool		is_unheard = state == MG_NODE_NON_PRIMARY || state == MG_NODE_PRIMARY;

	mgrepl_condition_set(MG_COND_DUPLICATE, mgrepl_duplicate_reason() != NULL,
						 (MgEvidence) {.detail = mgrepl_duplicate_reason()});
	mgrepl_condition_set(MG_COND_KEEPS_TRANSACTIONS,
						 state == MG_NODE_INCONSISTENT && mgrepl_kept_exists(),
						 (MgEvidence) {.detail = mgrepl_shared->kept_by});
	test_other_branch(is_unheard || state == MG_NODE_OPEN, reason);
	mgrepl_condition_set(MG_COND_SETTING_CHANGED, is_unheard && mgrepl_me.setting_remedy != NULL,
						 (MgEvidence) {.detail = reason,.remedy = mgrepl_me.setting_remedy});
	test_listener(is_unheard);
	mgrepl_condition_set(MG_COND_KEY_UNLISTED, is_unheard && mgrepl_me.key_unlisted,
						 (MgEvidence) {.detail = reason});
}
