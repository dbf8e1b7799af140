/*
 * A majority of the nodes loses its identities, and operators resume the cluster (core/resume.h).
 *
 * The nodes crash under load at different times, so their logs differ.  Unlike after other forced
 * bootstraps, no delivered entry may be missing.
 */
#include "core/resume.h"
#include "sim/sim.h"

#define RESUME_US	(30 * SECOND)
#define LOSS_PERCENT	20

void
resume_receive(world *w, const sim_host *h, const void *bytes, size_t len)
{
	if (w->resumes != NULL && !percent(w, LOSS_PERCENT))
		mg_resume_receive(&w->resumes[h->index], bytes, len);
}

/* Does what a provider does in one tick, and returns the step that the host has taken. */
static mg_resume_step
tick(world *w, sim_host *h)
{
	mg_resume  *r = &w->resumes[h->index];
	mg_input	in = {.type = MG_IN_DIRECT,.peer = -1,.slot = -1};
	mg_buf		message = {0};
	mg_resume_report own;
	mg_resume_step step;

	if (!h->running || r->n_nodes == 0)
		return MG_RESUME_ASK;
	mg_replica_describe(&h->replica, h->store.committed, 0, &own);
	if (h->store.n_pending > 0 || h->n_outcomes > 0 || h->bootstrap_due)
		own.flags |= MG_RESUME_BUSY;
	step = mg_resume_tick(r, &own, host_time(w, h));
	if (step == MG_RESUME_FOLLOW)
	{
		branch_consent(w, h);
		host_rejoin(w, h);
	}
	else if (step == MG_RESUME_FOUND)
	{
		if (own.last < w->n_history)
			sim_fail(w, "%s resumes the cluster without all delivered entries", h->name);
		h->evicted = true;
		host_bootstrap(w, h, true);
	}
	while (h->running && (in.text = mg_resume_next_message(r, &message)) != NULL)
	{
		in.bytes = message.data;
		in.len = message.len;
		host_feed(w, h, &in);
	}
	mg_buf_free(&message);
	host_wake(w, h, 1);
	return step;
}

/* Calls on "caller" and some other hosts, and returns the number of bootstraps. */
static int
call(world *w, const sim_host *caller)
{
	int64_t		until = w->now + RESUME_US;
	int			founded = 0;
	bool		is_pending = true;

	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (h->running && (h == caller || percent(w, 30)))
			mg_resume_begin(&w->resumes[h->index], h->node, "");
	while (is_pending)
	{
		if (w->now > until)
			sim_fail(w, "a call to resume does not end");
		is_pending = false;
		for (int i = 0; i < w->n; i++)
		{
			founded += tick(w, &w->hosts[i]) == MG_RESUME_FOUND;
			is_pending = is_pending || w->resumes[i].request.call != 0;
			fault_run_for(w, MG_RESUME_TICK_US / w->n);
		}
	}
	return founded;
}

/* Returns false if the scene does not apply.  It needs logs that are complete and durable. */
bool
resume_scene(world *w)
{
	sim_host   *late = &w->hosts[mg_mix64(w->seed + 1) % (uint64_t) w->n];
	sim_host   *caller = &w->hosts[(late->index + 1) % w->n];
	uint32_t	total = 0;
	uint32_t	intact = 0;

	if (mg_mix64(w->seed ^ UINT64_C(0x726573756d65)) % 2 != 0 || w->volatile_percent > 0 ||
		!w->history[w->last_view].e.view->keeps_votes || w->changes_rule || w->sum.flipped > 0)
		return false;
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if (h->role != MG_ROLE_DATA || h->out || h->weight == 0)
			return false;
		total += h->weight;
	}
	w->sum.resume_scenes++;
	w->resumes = mg_alloc((size_t) w->n * sizeof(mg_resume));
	w->load = true;
	for (int k = 1; k <= w->n; k++)
	{
		sim_host   *h = &w->hosts[(late->index + k) % w->n];

		fault_run_for(w, between(w, 0, 300 * MS));
		mg_resume_note_view(&w->resumes[h->index], w->history[w->last_view].e.view);
		h->gone = true;
		host_crash(w, h, CRASH_POWER, -1);
	}
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if ((intact + h->weight) * 2 < total && percent(w, 50))
			intact += h->weight;
		else
		{
			h->have_saved = false;
			check_destroyed(w, h);
		}
		if (h != late)
			host_start(w, h);
	}
	if (percent(w, 30) && call(w, caller) != 0)
		sim_fail(w, "the cluster resumes without %s", late->name);
	host_start(w, late);
	if (call(w, caller) != 1)
		sim_fail(w, "the cluster does not resume once: %s", w->resumes[caller->index].problem);
	mg_free(w->resumes);
	w->resumes = NULL;
	return true;
}
