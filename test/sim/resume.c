/*
 * A majority of the nodes loses its identities, and operators resume the cluster (core/resume.h).
 *
 * The nodes crash under load at different times, so their logs differ.  Unlike after other forced
 * bootstraps, no delivered entry may be missing.  Some nodes also start without their logs.  If an
 * entry could then be missing, the call must be refused until the logs are back.
 */
#include <stdlib.h>

#include "core/resume.h"
#include "sim/sim.h"

#define RESUME_US	(30 * SECOND)
#define LOSS_PERCENT	20

/* The logs that hosts had before they started without them */
typedef struct lost_logs
{
	sim_log		logs[HOSTS_MAX];
	uint32_t	hosts;			/* a bit for each */
	uint32_t	weight;
} lost_logs;

static bool
is_complete(const world *w, const sim_host *h)
{
	return h->store.committed >= w->n_history;
}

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
	mg_replica_describe(&h->replica, h->store.committed, h->store.epoch, &own);
	if (is_complete(w, h))
		own.flags |= MG_RESUME_COMPLETE;
	else if (h->log.last == 0 && h->index % 2 == 1)
		own.flags |= MG_RESUME_RESTORED;	/* that is no consent unless all hosts are */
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
call(world *w, const sim_host *caller, bool accepts_loss)
{
	int64_t		until = w->now + RESUME_US;
	int			founded = 0;
	bool		is_pending = true;

	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (h->running && (h == caller || percent(w, 30)))
			mg_resume_begin(&w->resumes[h->index], h->node, "");
	w->resumes[caller->index].accepts_loss = accepts_loss;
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

/* Runs a check, as mgreplctl doctor does.  No node may take a step for it. */
static mg_resume_result
check(world *w, const sim_host *caller)
{
	mg_resume  *r = &w->resumes[caller->index];
	int64_t		until = w->now + RESUME_US;

	mg_resume_begin_check(r, caller->node, "");
	while (r->result == MG_RESUME_PENDING)
		for (int i = 0; i < w->n; i++)
		{
			if (tick(w, &w->hosts[i]) != MG_RESUME_ASK || w->now > until)
				sim_fail(w, "a check for resuming takes a step, or does not end");
			fault_run_for(w, MG_RESUME_TICK_US / w->n);
		}
	return r->result;
}

static void
lose_log(sim_host *h, lost_logs *lost)
{
	log_copy(&lost->logs[h->index], &h->log);
	log_empty(&h->log);
	lost->hosts |= UINT32_C(1) << h->index;
	lost->weight += h->weight;
}

static void
return_logs(world *w, const lost_logs *lost)
{
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if ((lost->hosts & (UINT32_C(1) << h->index)) == 0)
			continue;
		host_crash(w, h, CRASH_KILL, -1);
		log_copy(&h->log, &lost->logs[h->index]);
		host_start(w, h);
	}
}

/*
 * A majority lacks its logs.  Unless all data is complete, a plain call must be refused.  Returns
 * true if the operator then accepts the loss, which happens only where nothing is really lost.
 */
static bool
survive_lost_logs(world *w, const sim_host *caller, const lost_logs *lost)
{
	bool		all_complete = true;
	bool		has_survived = false;

	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		all_complete = all_complete && is_complete(w, h);
		has_survived = has_survived || (h->log.last >= w->n_history && is_complete(w, h));
	}
	if (all_complete)
		return false;
	if (call(w, caller, false) != 0)
		sim_fail(w, "the cluster resumes without a majority of its logs, and without consent");
	w->sum.refused_resumes++;
	if (has_survived && percent(w, 50))
		return true;
	return_logs(w, lost);
	return false;
}

/* Returns false if the scene does not apply.  It needs logs that are complete and durable. */
bool
resume_scene(world *w)
{
	sim_host   *late = &w->hosts[mg_mix64(w->seed + 1) % (uint64_t) w->n];
	sim_host   *caller = &w->hosts[(late->index + 1) % w->n];
	uint32_t	total = 0;
	uint32_t	intact = 0;
	int			log_percent = (int) (mg_mix64(w->seed + 2) % 3) * 50;
	lost_logs	lost = {0};
	bool		accepts_loss;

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
	w->load = percent(w, 80);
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
			if (percent(w, log_percent))
				lose_log(h, &lost);
		}
		if (h != late)
			host_start(w, h);
	}
	if (mg_mix64(w->seed + 2) % 4 == 0 && check(w, caller) != MG_RESUME_REFUSED)
		sim_fail(w, "a check lets the cluster resume without %s", late->name);
	if (percent(w, 30) && call(w, caller, false) != 0)
		sim_fail(w, "the cluster resumes without %s", late->name);
	host_start(w, late);
	if (mg_mix64(w->seed + 2) % 4 == 1)
		(void) check(w, caller);
	accepts_loss = lost.weight * 2 > total && survive_lost_logs(w, caller, &lost);
	if (call(w, caller, accepts_loss) != 1)
		sim_fail(w, "the cluster does not resume once: %s", w->resumes[caller->index].problem);
	for (sim_log *log = lost.logs; log < lost.logs + w->n; log++)
	{
		if (log->ring != NULL)
			log_empty(log);
		free(log->ring);
	}
	mg_free(w->resumes);
	w->resumes = NULL;
	return true;
}
