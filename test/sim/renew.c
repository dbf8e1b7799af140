/*
 * Long work: reservations and drafts that stay open while much else is ordered.
 *
 * In three quarters of the seeds, a few writesets make a renewal due, so renewals meet all faults.
 * The checks are:
 *
 * - A reservation or a draft does not hold the floor further back than the limit (this file).
 * - A renewal repeats an open reservation, and passes (this file).
 * - The floor passes a reservation only if a later one has all its keys (check.c and rules.c).
 * - A renewed draft gets the verdict that the whole history since its last_seen gives (check.c).
 */
#include "sim/rules.h"

#define LONG_WORK_OF	8		/* one in so many transactions with a reservation */
#define LONG_WORK_US	(600 * MS)
#define BYTES_PER_KEY	128		/* each reserved key raises the limit by this */

void
renew_configure(const world *w, mg_node_config *c)
{
	uint64_t	r = mg_mix64(w->seed ^ UINT64_C(0x72656e6577));

	if (r % 4 != 0 && w->thin == NULL)
		c->renew_bytes = 1 + (uint32_t) (r >> 8) % 1500;
}

int64_t
renew_work_us(const world *w, uint64_t trx)
{
	uint64_t	r = mg_mix64(mg_mix64(w->seed) + trx);

	return w->faults && r % LONG_WORK_OF == 0 ? (int64_t) (r >> 8) % LONG_WORK_US : 0;
}

void
renew_follow(sim_host *h)
{
	for (uint32_t k = 0; k < h->node->n_uploads; k++)
	{
		const mg_upload *u = &h->node->uploads[k];

		if ((u->flags & MG_ENTRY_RENEWED) != 0)
			h->clients[u->slot].last_seen = u->last_seen;
	}
}

void
renew_history(world *w, mg_seqno seqno)
{
	const sim_history *x = &w->history[seqno];

	w->sum.drafts_below_floor += x->passed && x->e.last_seen < x->floor;
	if (!x->e.is_renewal)
		return;
	w->sum.reservations_renewed++;
	for (uint32_t i = 0; i < w->n_reserved; i++)
		if (w->reserved[i].trx_id == x->e.trx_id && x->passed)
			return;
	sim_fail(w, "the renewal at seqno %llu fails, or follows the release of trx %llu",
			 (unsigned long long) seqno, (unsigned long long) x->e.trx_id);
}

/* Fails if the writesets that the host has committed after "held" exceed the limit. */
static void
check_held(world *w, const sim_host *h, mg_seqno held, uint64_t limit, const char *what)
{
	uint64_t	bytes = 0;

	for (mg_seqno s = held + 1; s <= h->node->committed && s <= w->n_history; s++)
		bytes += w->history[s].e.ws_bytes;
	if (bytes > limit)
		sim_fail(w, "%s holds the floor at seqno %llu for a %s, %llu bytes back", h->name,
				 (unsigned long long) held, what, (unsigned long long) bytes);
}

void
renew_check(world *w, sim_host *h)
{
	mg_node    *node = h->node;
	uint64_t	limit = node->config.renew_bytes;

	if (!mg_node_takes_submissions(node) || h->store.orphan != 0)
		return;
	for (uint32_t k = 0; k < node->n_uploads; k++)
	{
		const mg_upload *u = &node->uploads[k];

		/* A draft that will fail certification is not renewed. */
		if (u->looking.done && u->last_seen >= mg_cert_floor(node->cert) &&
			mg_cert_run_against(u->looking.run) <= u->last_seen)
			check_held(w, h, u->last_seen, limit, "draft");
	}

	/* A message in flight may be the renewal, and faults can delay it without a limit. */
	limit += BYTES_PER_KEY * mg_cert_reserved_count(node->cert);
	for (uint32_t i = 0; i < node->n_reservations; i++)
		if (node->own_undelivered == node->next_msgno)
			check_held(w, h, node->reservations[i].seqno, limit, "reservation");
}
