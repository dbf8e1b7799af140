/*
 * core/group/history.c - tells two histories apart that have counted the same epochs.
 *
 * An epoch has one leader as long as members keep their promises.  Disks that are rolled
 * back forget them.  If those are a quorum, as the last member of a stopped cluster is,
 * they elect a leader for an epoch that has had one.  Other nodes may hold entries of that
 * epoch from the first time, and would take them for the same.
 *
 * How: a process has a random incarnation, which no disk brings back.  So a node notes for
 * each epoch which process has led it, from the views of that epoch.  Joiners and leaders
 * say that along with the epoch.  What one of the two does not know is not compared.
 *
 * A history also breaks where an operator lets data count that differed.  Other nodes then
 * hold the same entries, and other rows.  So the epoch of that break is noted, too.
 *
 * Source: the timeline of PostgreSQL and the failover log of Couchbase's DCP, whose
 * branches have random names.
 */
#include "core/group/group.h"

/* Of the process that has led the epoch; 0: not known. */
uint64_t
mg_history_leader(const mg_node *node, uint64_t epoch)
{
	for (uint32_t k = 0; k < node->history.n; k++)
		if (node->history.led[k].epoch == epoch)
			return node->history.led[k].incarnation;
	return 0;
}

bool
mg_history_differs(const mg_node *node, uint64_t epoch, uint64_t incarnation)
{
	uint64_t	own = mg_history_leader(node, epoch);

	return own != 0 && incarnation != 0 && own != incarnation;
}

void
mg_history_note(mg_node *node, uint64_t epoch, uint64_t incarnation)
{
	mg_history *h = &node->history;
	uint32_t	k = 0;
	uint32_t	oldest = 0;

	MG_ASSERT(h->n <= MG_EPOCHS_MAX);
	for (; k < h->n && h->led[k].epoch != epoch; k++)
		if (h->led[k].epoch < h->led[oldest].epoch)
			oldest = k;
	if (k == MG_EPOCHS_MAX && epoch < h->led[oldest].epoch)
		return;
	if (k == MG_EPOCHS_MAX)
		k = oldest;
	else if (k == h->n)
		h->n++;
	h->led[k].epoch = epoch;
	h->led[k].incarnation = incarnation;
}

/* A view that takes its own leader out tells nothing. */
void
mg_history_note_view(mg_node *node, const mg_view *view)
{
	int			m = mg_view_find(view, view->leader);

	if (m >= 0 && view->epoch != 0)
		mg_history_note(node, view->epoch, view->members[m].incarnation);
}

/* A member's id tells the epoch in which it has come in.  Only a forced bootstrap leaves so many epochs out. */
bool
mg_history_came_by_force(const mg_node *node)
{
	uint64_t	epoch = node->self / MG_IDS_PER_EPOCH;

	for (uint32_t k = 0; k < node->history.n; k++)
		if (node->history.led[k].epoch < epoch && node->history.led[k].epoch + MG_FORCED_LEAP_MIN > epoch)
			return false;
	return epoch >= MG_FORCED_LEAP_MIN && mg_history_leader(node, epoch) != 0;
}

/* A joiner whose data is of `epoch` is admitted.  Its own notes of later epochs may be of another history. */
void
mg_history_adopt(mg_node *node, uint64_t epoch, const mg_history *other)
{
	mg_history *h = &node->history;

	for (uint32_t k = h->n; k-- > 0;)
		if (h->led[k].epoch > epoch)
			h->led[k] = h->led[--h->n];
	for (uint32_t k = 0; k < other->n; k++)
		mg_history_note(node, other->led[k].epoch, other->led[k].incarnation);
	if (other->broken_at > h->broken_at)
		h->broken_at = other->broken_at;
}

void
mg_history_encode(mg_buf *b, const mg_history *h)
{
	MG_ASSERT(h->n <= MG_EPOCHS_MAX);
	mg_buf_put_u64(b, h->broken_at);
	mg_buf_put_u32(b, h->n);
	for (uint32_t k = 0; k < h->n; k++)
	{
		mg_buf_put_u64(b, h->led[k].epoch);
		mg_buf_put_u64(b, h->led[k].incarnation);
	}
}

/* It comes last wherever it stands: earlier versions write none. */
void
mg_history_decode(mg_reader *r, mg_history *h)
{
	h->broken_at = h->n = 0;
	if (mg_reader_left(r) == 0)
		return;
	h->broken_at = mg_read_u64(r);
	h->n = mg_read_u32(r);
	if (h->n > MG_EPOCHS_MAX)
	{
		r->bad = true;
		h->n = 0;
	}
	for (uint32_t k = 0; k < h->n; k++)
	{
		h->led[k].epoch = mg_read_u64(r);
		h->led[k].incarnation = mg_read_u64(r);
	}
}

/* Has the own log entries of an epoch that another process has led in that history? */
bool
mg_history_log_differs(const mg_node *node, const mg_history *other)
{
	for (uint32_t k = 0; k < other->n; k++)
		if (mg_history_differs(node, other->led[k].epoch, other->led[k].incarnation))
			for (uint32_t e = 0; e < node->n_epochs; e++)
				if (node->epochs[e].epoch == other->led[k].epoch)
					return true;
	return false;
}
