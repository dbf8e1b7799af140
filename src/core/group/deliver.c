/*
 * core/group/deliver.c - the one order comes out: certification, views, and the
 * check that everybody judges alike.
 *
 * How: entry by entry, once enough members have it (quorum.c).  Every entry
 * carries stamps: the verdicts that the leader reached on earlier ones.  They
 * are used twice.  Looking ahead, when an entry joins the log: a node that came
 * in the middle cannot certify what refers to before its time and takes these
 * verdicts from the stamps (they are facts: a leader names only what is
 * delivered).  And at delivery: each failure is named exactly once in the log,
 * so what this node found must be what the entry names; if it is not, the node
 * stops at once instead of diverging.
 *
 * A large writeset takes several rounds: it is looked through and certified in
 * steps, and delivery stands at it meanwhile (node->judging), while everything
 * else goes on.  That it is agreed was decided when the first step began.  Where
 * the steps end decides nothing.
 */
#include "core/cert_key.h"
#include "core/group/group.h"

#include <stdio.h>

#include "core/keytable.h"
#include "core/renew.h"
#include "core/writeset.h"

static void
verdict_differs(mg_node *node, mg_seqno seqno)
{
	char		why[MG_REASON_BYTES_MAX];

	snprintf(why, sizeof(why), "the certification result of seqno %llu differs from the leader's",
			 (unsigned long long) seqno);
	mg_inconsistent(node, why);
}

/*
 * After a crash the index is built from the own log: entries whose verdicts it
 * names need nothing, the others everything above their floor.  So what is below
 * the floor of delivery `mark_at` may be recycled only when the verdicts up to
 * mark_at are named by a durable entry (mark_by).
 */
void
mg_mark_floor(mg_node *node)
{
	if (node->mark_by != 0 && node->flushed >= node->mark_by)
	{
		MG_ASSERT(node->mark_floor >= node->safe_floor);	/* floors only rise */
		node->safe_floor = node->mark_floor;
		node->mark_at = node->mark_by = 0;
	}
	if (node->mark_at == 0)
	{
		node->mark_at = node->delivered;
		node->mark_floor = mg_cert_floor(node->cert);
	}
}

/* An entry is delivered: the failures it names are those found here, no more and no fewer. */
static void
check_stamps(mg_node *node, const mg_entry_header *h)
{
	int			i = 0;

	while (i < h->n_failed && h->failed[i] <= node->base)
		i++;					/* from before this node's time */
	for (; i < h->n_failed; i++)
	{
		if (mg_queue_empty(&node->own_failed) || mg_queue_front(&node->own_failed) != h->failed[i])
		{
			verdict_differs(node, h->failed[i]);
			return;
		}
		node->own_failed.head++;
	}
	if (!mg_queue_empty(&node->own_failed) && mg_queue_front(&node->own_failed) <= h->cert_upto)
	{
		verdict_differs(node, mg_queue_front(&node->own_failed));
		return;
	}
	if (h->cert_upto > node->delivered_cert_upto)
		node->delivered_cert_upto = h->cert_upto;
	if (h->floor > node->delivered_floor)
		node->delivered_floor = h->floor;
}

static void
cert_follows_view(mg_node *node, const mg_view *view)
{
	mg_cert_origin members[MG_MEMBERS_MAX];

	for (uint32_t m = 0; m < view->n; m++)
		members[m] = (mg_cert_origin) {view->members[m].id, view->members[m].life};
	mg_cert_keep_members(node->cert, members, view->n);
}

static void
has_left(mg_node *node)
{
	mg_own_submissions_unknown(node);
	if (node->leave_asked)
		mg_is_out(node);
	else
		mg_give_up_membership(node, "the cluster evicted this node");
}

/* Call this while node->view is still the previous view, which names the member that left. */
static void
log_view(mg_node *node, const mg_view *view)
{
	bool		restarted = view->left == 0 && view->left_how == MG_LEFT_RESTARTED;
	char		joined[sizeof(mg_label) + 16] = "";
	char		left[sizeof(mg_label) + 32] = "";

	if (view->joined != 0)
		snprintf(joined, sizeof(joined), ", %s %s", mg_member_label(node, view, view->joined).text,
				 restarted ? "restarted" : "joined");
	if (view->left != 0)
		snprintf(left, sizeof(left), ", %s left%s", mg_member_label(node, view, view->left).text,
				 mg_view_is_absent(view, view->left) ? " and keeps its vote" : "");
	mg_fx_log(node, "group: view installed: id %llu, epoch %llu, %u member%s, %s leads%s%s",
			  (unsigned long long) view->id, (unsigned long long) view->epoch,
			  view->n, view->n == 1 ? "" : "s",
			  mg_member_label(node, view, view->leader).text, joined, left);
}

static void
view_install(mg_node *node, const mg_view *view)
{
	int			m = node->self != 0 ? mg_view_find_voter(view, node->self) : -1;
	mg_origin  *gone;

	MG_ASSERT(view->id == node->delivered);
	cert_follows_view(node, view);
	mg_outcome_follow_view(node, view);

	/* On the way to its own view a joiner meets old ones: who was in them matters no more. */
	if (view->id <= node->view.id)
		return;
	log_view(node, view);
	node->view = *view;
	if (view->left != 0 && view->left != node->self && (gone = mg_origin_find(node, view->left)) != NULL)
		mg_origin_clear(node, gone);
	mg_fx_add(node, MG_FX_STATE);

	if (node->self == 0 || view->id <= node->position || view->id < node->member_since || node->state == MG_STATE_OPEN)
		return;					/* not in yet, or an old one while recovering */
	if (m < 0)
	{
		if (mg_view_find_voter(&node->latest, node->self) < 0)
			has_left(node);
		return;
	}
	if (mg_generation_is_over(node, view))
	{
		mg_end_generation(node, true);
		return;
	}
	if (view->members_id == node->latest.members_id && node->old.members_id != view->members_id)
	{
		/* Agreed: started again, it does not need the members before, who may be gone. */
		node->old = node->latest;
		mg_state_save(node);
	}
	if (view->left != 0)
	{
		/* Who left may wait for just this to know it. */
		mg_put_ack(node);
		mg_send_frames(node);
	}
	mg_peers_follow(node, view, true);
	node->ack_due = true;
}

void
mg_work_refill(mg_node *node)
{
	node->work.bytes = node->work.log_bytes = node->config.round_bytes;
	node->work.send = node->config.round_bytes;
	node->work.answered = 0;
	node->work.keys = node->work.purge = node->config.round_keys;	/* each key is looked at twice before it goes in: the purge keeps up */
}

/* Forgets keys below the floor, as far as this round allows. */
void
mg_cert_tidy(mg_node *node)
{
	if (!mg_cert_purge(node->cert, &node->work.purge))
		node->more_to_deliver = true;
}

static mg_cert_origin
origin_of(const mg_entry *e)
{
	return (mg_cert_origin) {e->h.origin, (uint32_t) (e->h.msgno >> MG_LIFE_SHIFT)};
}

static void
judge_begin(mg_node *node, const mg_entry *e)
{
	mg_judging *j = &node->judging;

	memset(j, 0, sizeof(*j));
	j->seqno = e->seqno;
	j->known = e->seqno <= node->known_upto;
	j->stamped_fail = j->known && !mg_queue_empty(&node->stamped_failed) &&
		mg_queue_front(&node->stamped_failed) == e->seqno;
	if ((e->h.flags & MG_ENTRY_REFUSED) != 0)
		j->known = j->stamped_fail = true;
}

/*
 * A large writeset that was not seen as a draft, as after a restart, gets its run here.  In the
 * table its keys would take many times the memory.  Returns false if the next round must go on.
 */
static bool
make_run(mg_node *node, mg_entry *e, uint64_t *keys)
{
	const mg_judging *j = &node->judging;

	if (e->len <= node->config.draft_bytes || j->stamped_fail)
		return true;
	if (e->run == NULL)
		e->run = mg_cert_expect(node->cert, e->h.origin, j->opening.ws.header.n_keys);
	return mg_cert_prepare(node->cert, e->run, &j->opening.ws, keys);
}

/* MG_OK, and *done says if it is opened; else it is no writeset. */
static mg_status
judge_open(mg_node *node, mg_entry *e, mg_work *work, bool *done)
{
	mg_judging *j = &node->judging;
	mg_status	status = MG_OK;
	mg_writeset ws;

	*done = j->opened;
	if (j->opened)
		return MG_OK;
	if (j->opening.bytes == NULL)
		status = mg_writeset_open_begin(&j->opening, e->payload, e->len, e->checked);
	if (status == MG_OK && e->opened)
		*done = true;
	else if (status == MG_OK)
		status = mg_writeset_open_more(&j->opening, &work->bytes, done);
	if (status != MG_OK || !*done)
		return status;
	e->opened = true;
	*done = make_run(node, e, &work->keys);
	if (!*done)
		return MG_OK;
	j->opened = true;
	ws = j->opening.ws;
	if ((e->h.flags & MG_ENTRY_RENEWED) != 0)
		ws.header.last_seen = mg_max_seqno(ws.header.last_seen, mg_cert_floor(node->cert));
	mg_cert_begin(node->cert, e->seqno, origin_of(e), &ws,
				  !j->known ? MG_CERT_JUDGE : j->stamped_fail ? MG_CERT_KNOWN_FAILED : MG_CERT_KNOWN_PASSED);
	mg_cert_use(node->cert, e->run);
	e->run = NULL;
	return MG_OK;
}

/*
 * Looks through and certifies the writeset, as far as the round allows.  False:
 * it stands here, the next round goes on.
 */
static bool
judge(mg_node *node, mg_entry *e, mg_work *work, mg_cert_result *result, mg_status *status)
{
	mg_judging *j = &node->judging;
	bool		done;

	*result = (mg_cert_result) {MG_VERDICT_NONE, e->seqno - 1, 0};
	*status = judge_open(node, e, work, &done);
	if (*status == MG_E_VERSION)
	{
		/* A later release may certify it, so this node must not guess the result. */
		node->unknown_format = e->seqno;
		return false;
	}
	if (*status != MG_OK)
	{
		/* The frame's checksum was right: the origin made it so, and every node sees the same. */
		mg_cert_skip(node->cert, e->seqno);
		result->verdict = MG_VERDICT_CONFLICT;
		mg_fx_log(node, "cert: seqno %llu from %s is not a valid writeset (%s) and fails certification on all nodes",
				  (unsigned long long) e->seqno, mg_member_label(node, NULL, e->h.origin).text, mg_status_name(*status));
		return true;
	}
	if (!done)
		return false;
	if (!mg_cert_work(node->cert, &work->keys, result))
		return false;
	if (j->known)
		result->depends = e->seqno - 1;
	return true;
}

/* What a transaction that was prepared has done becomes visible at this place; its keys are those of an earlier one. */
static bool
ends_prepared(const mg_writeset *ws)
{
	uint64_t	at = 0;
	mg_event	event;

	return ws->header.n_events == 1 && (ws->header.flags & MG_WS_PREPARE) == 0 &&
		mg_writeset_next_event(ws, &at, &event) && event.type == MG_EVENT_PREPARED;
}

/* False: it takes another round. */
static bool
deliver_writeset(mg_node *node, mg_entry *e, mg_work *work)
{
	mg_cert_result result;
	mg_status	status;
	const mg_writeset *ws = &node->judging.opening.ws;
	bool		own = e->h.origin == node->self && node->self != 0 &&
		e->h.msgno >> MG_LIFE_SHIFT == node->life;
	mg_effect  *fx;

	if (node->judging.seqno != e->seqno)
		judge_begin(node, e);
	if (!judge(node, e, work, &result, &status))
		return false;
	MG_ASSERT(e->slot < 0 || own);	/* only this process's clients wait for a slot */
	MG_ASSERT(result.verdict != MG_VERDICT_NONE && result.depends < e->seqno && result.against < e->seqno);
	node->judging.seqno = 0;
	node->delivered++;
	if (result.verdict != MG_VERDICT_PASS)
		mg_queue_push(&node->own_failed, e->seqno);

	if (status == MG_OK && own)
		mg_renew_note_delivered(node, e, ws, result.verdict == MG_VERDICT_PASS);
	if (result.verdict == MG_VERDICT_PASS)
		mg_veto_note_passed(node, e, ws, own);
	if (status == MG_OK && !own && e->draft == 0 && (ws->header.flags & MG_WS_STATEMENT) != 0)
		mg_shown_drop_ordered(node, mg_peer_of_member(node, e->h.origin), ws->header.trx_id);
	if (own && e->h.msgno >= node->own_undelivered)
		node->own_undelivered = e->h.msgno + 1;
	if (result.verdict != MG_VERDICT_PASS && mg_is_batched(node, e->seqno))
		mg_partners_note_conflict(node, e->seqno);
	if (mg_is_batched(node, e->seqno))
		mg_batch_note_delivered(node, e);
	else if (own)
		mg_ack_all(node, true);	/* who has not heard all the others can deliver it now */
	if (own && status == MG_OK && (ws->header.flags & MG_WS_STATEMENT) != 0)
		node->ack_due = true;	/* the client waits until the others have committed DDL */

	/* Events without keys are a message to the other members.  Its sender usually awaits them. */
	if (own && status == MG_OK && ws->header.n_keys == 0 && ws->header.n_events > 0)
		node->ack_due = true;
	if (result.verdict == MG_VERDICT_PASS)
	{
		/*
		 * Whoever has seen the end of a prepared transaction builds on it, and need have
		 * no key in common with it.  It is seen a moment before it counts as committed.
		 */
		mg_seqno	seen = ws->header.last_seen + 1;

		result.depends = mg_max_seqno(result.depends, seen < node->prepared_end ? seen : node->prepared_end);
		if (ends_prepared(ws))
			node->prepared_end = e->seqno;

		/*
		 * A row can use a new label of an enum without a key in common with that DDL.  Catalogs
		 * ignore the transaction's snapshot, so last_seen does not limit this dependency.
		 */
		result.depends = mg_max_seqno(result.depends, node->last_statement);
		if ((ws->header.flags & MG_WS_STATEMENT) != 0)
			node->last_statement = e->seqno;
	}
	if (e->seqno <= node->position)
		return true;			/* its effects are in the data already */

	if (result.verdict != MG_VERDICT_PASS || (ws->header.flags & MG_WS_RESERVE) != 0 ||
		(ws->header.n_events == 0))
	{
		/* A loser, a reservation or a bare release: its seqno passes by. */
		if (e->slot >= 0)
		{
			fx = mg_fx_add(node, MG_FX_VERDICT);
			fx->slot = e->slot;
			fx->verdict = result.verdict;
			fx->seqno = e->seqno;
			fx->against = result.against;
			fx->about = mg_cert_conflicting_key(node->cert, e->h.origin, ws, result.against);
		}
		fx = mg_fx_add(node, MG_FX_DELIVER);
		fx->kind = MG_DELIVER_SKIP;
		fx->seqno = e->seqno;
		fx->epoch = e->h.epoch;
		fx->member = e->h.origin;
		fx->draft = e->draft;
		fx->verdict = result.verdict;
		return true;
	}
	if (own)
		node->reads.own_last = e->seqno;
	fx = mg_fx_add(node, MG_FX_DELIVER);
	fx->kind = e->slot >= 0 ? MG_DELIVER_LOCAL : MG_DELIVER_REMOTE;
	fx->database = ws->header.database;
	fx->slot = e->slot;
	fx->seqno = e->seqno;
	fx->epoch = e->h.epoch;
	fx->depends = result.depends;
	fx->member = e->h.origin;
	fx->draft = e->draft;
	fx->verdict = result.verdict;
	return true;
}

static void
deliver_view(mg_node *node, const mg_entry *e)
{
	mg_view		view;
	mg_reader	r;
	mg_effect  *fx;

	mg_cert_skip(node->cert, e->seqno);
	if (e->seqno > node->position)
	{
		fx = mg_fx_add(node, MG_FX_DELIVER);
		fx->kind = MG_DELIVER_SKIP;
		fx->seqno = e->seqno;
		fx->epoch = e->h.epoch;
		fx->member = e->h.origin;
	}
	mg_reader_init(&r, e->payload, e->len);
	if (mg_view_decode(&r, &view) != MG_OK)
	{
		mg_inconsistent(node, "could not decode a view in the replication stream");	/* who counts from here on is not known */
		return;
	}
	view.id = e->seqno;
	view_install(node, &view);
}

/*
 * A node that cannot apply a seqno goes on hearing the order: what becomes of
 * that seqno, and of this node, is in it.
 *
 * A bootstrap must deliver the whole log in one attempt.  A second attempt would not know that the
 * first has voided an outcome (holds_open_outcome in join.c).
 */
static mg_seqno
uncommitted_max(const mg_node *node)
{
	if (node->leader == UINT32_MAX)
		return MG_UNCOMMITTED_HELD_MAX + MG_ENTRIES_MAX;
	return node->stuck != 0 || node->differs ? MG_UNCOMMITTED_HELD_MAX : MG_UNCOMMITTED_MAX;
}

/* May the entry behind the last delivered one come out now? */
static bool
is_ready(const mg_node *node, const mg_entry *e)
{
	if (!mg_quorum_has(node, e))
		return false;
	if (e->seqno > node->position && node->delivered >= node->committed + uncommitted_max(node))
		return false;			/* this node's appliers are far behind */
	return e->h.type != MG_ENTRY_WRITESET || e->seqno > node->known_upto || e->seqno <= node->stamped_upto;	/* else its verdict will be named by a later entry */
}

/* What an entry says of those before it. */
static void
take_entry(mg_node *node, const mg_entry *e)
{
	MG_ASSERT(e->seqno == node->delivered + 1 && e->have);
	check_stamps(node, &e->h);
	if (node->own_failed.tail - node->own_failed.head == MG_FAILED_CAP)
		verdict_differs(node, mg_queue_front(&node->own_failed));	/* no leader names so few */
	if (node->state != MG_STATE_INCONSISTENT)
		mg_cert_raise_floor(node->cert, e->h.floor);
}

/* Returns false if it stands at this entry. */
static bool
deliver_one(mg_node *node, mg_entry *e, mg_work *work)
{
	if (node->judging.seqno != e->seqno)
	{
		take_entry(node, e);
		if (node->state == MG_STATE_INCONSISTENT)
			return false;
	}
	if (e->h.type != MG_ENTRY_WRITESET)
	{
		node->delivered++;		/* a view counts from the next on */
		if (e->h.type == MG_ENTRY_OUTCOME)
			mg_deliver_outcome(node, e);
		else
			deliver_view(node, e);
	}
	else if (!deliver_writeset(node, e, work))
		return false;
	if (!mg_queue_empty(&node->stamped_failed) && mg_queue_front(&node->stamped_failed) <= e->seqno)
		node->stamped_failed.head++;
	mg_entry_drop(node, e->seqno);
	return true;
}

/* At most so many, and what the round allows: the rest in the next round. */
void
mg_deliver_ready(mg_node *node, uint32_t max)
{
	mg_work		all = {UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX, 0};
	mg_work    *work = max == UINT32_MAX ? &all : &node->work;

	if (node->entries == NULL || (work != &all && mg_batch_delays_delivery(node)))
		return;
	while (node->delivered < node->appended && node->state != MG_STATE_INCONSISTENT && !node->over &&
		   node->unknown_format == 0)
	{
		mg_entry   *e = mg_entry_at(node, node->delivered + 1);

		if (node->judging.seqno != e->seqno && !is_ready(node, e))
			break;
		if (node->judging.seqno != e->seqno && work != &all && !mg_reads_may_deliver(node, e))
			break;				/* recovery and a forced bootstrap wait for nobody */
		if (max-- == 0 || work->keys == 0 || work->bytes == 0 || !deliver_one(node, e, work))
		{
			node->more_to_deliver = true;
			break;
		}
	}
}

/* The entry at which delivery stands was agreed: it comes out now, whatever it takes. */
void
mg_deliver_finish(mg_node *node)
{
	mg_work		all = {UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX, 0};

	if (node->judging.seqno != 0 && node->state != MG_STATE_INCONSISTENT && !node->over)
		(void) deliver_one(node, mg_entry_at(node, node->judging.seqno), &all);
	MG_ASSERT(node->judging.seqno == 0 || node->state == MG_STATE_INCONSISTENT || node->over);
}
