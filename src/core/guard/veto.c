/*
 * core/guard/veto.c - see veto.h.
 *
 * A node has one veto in flight at a time.  The veto fails if a writeset that shares its key is
 * ordered first, and is then sent again.
 */
#include "core/guard/veto.h"

#include "core/group/group.h"
#include "core/keytable.h"
#include "core/renew.h"

#define GUARD_SEED		UINT64_C(0x6d67677561726473)
#define VETO_KEYS		2

/* ---- keys ---- */

mg_key
mg_guard_key(mg_guard guard, mg_member_id member)
{
	return mg_key_make(mg_mix64(mg_mix64(GUARD_SEED + guard) + member), MG_KEY_KEY_SHARE);
}

/* No member has the id 0. */
mg_key
mg_guard_enforce_key(mg_guard guard)
{
	return mg_guard_key(guard, 0);
}

static mg_key
veto_key(mg_guard guard, mg_member_id member)
{
	return mg_key_make(mg_guard_key(guard, member), MG_KEY_UPDATE);
}

static mg_key
session_key(uint64_t session)
{
	return mg_key_make(mg_mix64(GUARD_SEED ^ session), MG_KEY_KEY_SHARE);
}

bool
mg_writeset_is_veto(const mg_writeset *ws)
{
	return ws->header.n_events == 0 && ws->header.n_keys == VETO_KEYS && ws->header.flags == 0 &&
		ws->header.trx_id == 0;
}

/* ---- the queue ---- */

static bool
is_in_flight(const mg_node *node)
{
	return node->vetoes.msgno != 0 && node->vetoes.msgno >= node->own_undelivered &&
		node->vetoes.msgno < node->next_msgno;
}

static void
remove_veto(mg_vetoes *vetoes, uint32_t k)
{
	vetoes->n--;
	memmove(&vetoes->queue[k], &vetoes->queue[k + 1], (vetoes->n - k) * sizeof(mg_veto));
	if (k == 0)
		vetoes->msgno = 0;
}

static bool
is_in_latest_view(const mg_node *node, const mg_veto *veto)
{
	return mg_view_find(&node->latest, veto->member) >= 0;
}

/*
 * A view without the member replaces its veto, once that view is delivered.  A former leader has
 * granted nothing since it queued its vetoes, and its successor decides for itself.
 */
static void
remove_obsolete(mg_node *node)
{
	mg_vetoes  *vetoes = &node->vetoes;

	for (uint32_t k = vetoes->n; k-- > 0;)
	{
		const mg_veto *veto = &vetoes->queue[k];

		if ((!is_in_latest_view(node, veto) && mg_view_find(&node->view, veto->member) < 0) ||
			(veto->guard == MG_GUARD_LOCKS && !node->leading))
			remove_veto(vetoes, k);
	}
}

/* A veto that is in flight may be ordered already, so it is replaced and sent again. */
static void
add_veto(mg_node *node, mg_veto veto)
{
	mg_vetoes  *vetoes = &node->vetoes;

	remove_obsolete(node);
	for (uint32_t k = vetoes->n; k-- > 0;)
		if (vetoes->queue[k].guard == veto.guard && vetoes->queue[k].member == veto.member)
			remove_veto(vetoes, k);
	MG_ASSERT(vetoes->n < MG_VETOES_MAX);
	vetoes->queue[vetoes->n++] = veto;
}

void
mg_veto_locks(mg_node *node, mg_member_id member, uint64_t session)
{
	add_veto(node, (mg_veto) {MG_GUARD_LOCKS, member, session});
}

bool
mg_veto_is_pending(const mg_node *node, mg_guard guard)
{
	for (uint32_t k = 0; k < node->vetoes.n; k++)
		if (node->vetoes.queue[k].guard == guard)
			return true;
	return false;
}

uint8_t *
mg_veto_next(mg_node *node, uint64_t *len)
{
	const mg_veto *veto = &node->vetoes.queue[0];
	mg_writeset_header header = {.last_seen = node->delivered,.n_keys = VETO_KEYS};
	mg_key		keys[VETO_KEYS];
	uint8_t    *bytes;

	if (node->vetoes.n == 0 || is_in_flight(node) || !is_in_latest_view(node, veto))
		return NULL;
	keys[0] = veto_key(veto->guard, veto->member);
	keys[1] = session_key(veto->session);
	mg_keys_normalize(keys, &header.n_keys);
	bytes = mg_payload_of_keys(node, &header, keys);
	if (bytes != NULL)
		node->vetoes.msgno = node->next_msgno;
	*len = header.total_len;
	return bytes;
}

/* ---- enforcing a change ---- */

static bool
lacks(const mg_node *node, const mg_member *member, mg_seqno seqno)
{
	int			i = mg_peer_of_member(node, member->id);

	return member->role == MG_ROLE_DATA && member->id != node->self &&
		(i < 0 || node->peers[i].committed < seqno);
}

/* Is there a member that lacks this seqno, and is not known to lag? */
static bool
awaits_member(const mg_node *node, mg_seqno seqno)
{
	for (const mg_member *m = node->latest.members; m < node->latest.members + node->latest.n; m++)
	{
		int			i = mg_peer_of_member(node, m->id);

		if (i >= 0 && lacks(node, m, seqno) && !lacks(node, m, node->vetoes.last[i]))
			return true;
	}
	return false;
}

static void
enforce(mg_node *node, mg_guard guard)
{
	mg_vetoes  *vetoes = &node->vetoes;
	mg_veto_status *status = &vetoes->status[guard];

	if (status->enforced == status->due)
		return;
	if (vetoes->enforcing[guard] == 0)
	{
		vetoes->enforcing[guard] = status->due;
		vetoes->since_us[guard] = node->now_us;
	}
	if (vetoes->since_us[guard] != 0)
	{
		if (node->now_us - vetoes->since_us[guard] < MG_ENFORCE_US &&
			awaits_member(node, vetoes->enforcing[guard]))
			return;
		vetoes->since_us[guard] = 0;
		for (uint32_t m = 0; m < node->latest.n; m++)
			if (lacks(node, &node->latest.members[m], vetoes->enforcing[guard]))
				add_veto(node, (mg_veto) {guard, node->latest.members[m].id, 0});
	}
	if (mg_veto_is_pending(node, guard))
		return;
	status->enforced = vetoes->enforcing[guard];
	vetoes->enforcing[guard] = 0;
	node->more_to_deliver = node->more_to_deliver || status->enforced < status->due;
}

void
mg_veto_round(mg_node *node)
{
	remove_obsolete(node);
	enforce(node, MG_GUARD_PRIVILEGES);
	enforce(node, MG_GUARD_SEQUENCES);
}

/* ---- delivery ---- */

/* Until its next session begins, this member's sessions still claim the rows that it has kept. */
static bool
awaits_reset(const mg_node *node, const mg_writeset *veto)
{
	const mg_locks *locks = &node->locks;

	return locks->epoch != node->epoch || !locks->synced ||
		mg_writeset_has_key(veto, session_key(mg_mix64(locks->epoch) + locks->channel.session));
}

static void
note_veto(mg_node *node, const mg_entry *e, const mg_writeset *ws, bool is_own)
{
	mg_vetoes  *vetoes = &node->vetoes;

	if (is_own && e->h.msgno == vetoes->msgno)
	{
		int			i = mg_peer_of_member(node, vetoes->queue[0].member);

		if (i >= 0)
			vetoes->last[i] = e->seqno;
		remove_veto(vetoes, 0);
	}
	for (mg_guard guard = 0; guard < MG_GUARD_COUNT && e->seqno > node->position; guard++)
	{
		if (!mg_writeset_has_key(ws, veto_key(guard, node->self)))
			continue;
		vetoes->status[guard].vetoed = e->seqno;
		vetoes->status[guard].awaits_reset = guard == MG_GUARD_LOCKS && awaits_reset(node, ws);
	}
}

void
mg_veto_note_passed(mg_node *node, const mg_entry *e, const mg_writeset *ws, bool is_own)
{
	if (mg_writeset_is_veto(ws))
		note_veto(node, e, ws, is_own);
	for (mg_guard guard = MG_GUARD_PRIVILEGES; guard < MG_GUARD_COUNT && is_own; guard++)
		if (mg_writeset_has_key(ws, mg_guard_enforce_key(guard)))
		{
			node->vetoes.status[guard].due = e->seqno;
			node->ack_due = true;	/* the client waits until the others have committed it */
		}
}

mg_veto_status
mg_node_vetoes(const mg_node *node, mg_guard guard)
{
	return node->vetoes.status[guard];
}
