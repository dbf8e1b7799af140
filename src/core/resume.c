/*
 * core/resume.c - see resume.h.
 *
 * There is one kind of message.  It has the sender's report, its request if it is a caller, and
 * the call that it answers.  A caller evaluates all reports again in each tick.
 *
 * A majority would not be enough: a restored voter has forgotten what it acknowledged, so any one
 * node can have the only copy of a commit.
 */
#include "core/resume.h"

#include <stdio.h>

#include "core/group/group.h"

#define SETTLE_US	INT64_C(2000000)	/* lets the originals of copies answer, too */
#define CHECK_US	INT64_C(3000000)
#define STEP_US		INT64_C(10000000)
#define FOLLOW_US	INT64_C(15000000)	/* longer than an attempt to join */

#define FORCE_HINT	"See \"A majority is lost\" in the manual."

/* ---- the nodes ---- */

/* Finds or adds another node.  Returns NULL if the address is invalid or the table is full. */
static mg_resume_node *
node_at(mg_resume *r, const char *address)
{
	mg_resume_node *added;

	MG_ASSERT(r->n_nodes <= MG_RESUME_NODES_MAX);
	if (r->n_nodes == 0)
		r->n_nodes = 1;
	for (int i = 1; i < r->n_nodes; i++)
		if (strcmp(r->nodes[i].report.address, address) == 0)
			return &r->nodes[i];
	if (r->n_nodes == MG_RESUME_NODES_MAX || !mg_address_is_valid(address))
		return NULL;
	added = &r->nodes[r->n_nodes++];
	memset(added, 0, sizeof(*added));
	snprintf(added->report.address, sizeof(added->report.address), "%s", address);
	return added;
}

/* The first answer from a node of this name, or NULL */
static const mg_resume_report *
answer_of(const mg_resume *r, const char *name)
{
	for (const mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
		if (n->has_answered && strcmp(n->report.name, name) == 0)
			return &n->report;
	return NULL;
}

static bool
has(const mg_resume_report *report, uint8_t flags)
{
	return (report->flags & flags) != 0;
}

static bool
takes_part(const mg_resume *r, const mg_resume_node *n)
{
	return n == r->nodes ||
		(n->has_answered && mg_view_find_voter_name(&r->voters, n->report.name) >= 0);
}

void
mg_resume_describe(const mg_node *node, mg_resume_report *own)
{
	MG_ASSERT(!mg_is_arbitrator(node));
	*own = (mg_resume_report) {.branch = node->branches.own.id};
	snprintf(own->name, sizeof(own->name), "%s", node->config.name);
	snprintf(own->address, sizeof(own->address), "%s", node->config.address);
	if (node->state == MG_STATE_INCONSISTENT)
		own->flags = MG_RESUME_DIFFERS;
	else if (mg_state_is_synced(node->state) || mg_leader_is_there(node))
		own->flags = MG_RESUME_HAS_LEADER;
	else if (node->self != 0)
		own->flags = MG_RESUME_HAS_IDENTITY;
}

void
mg_resume_note_view(mg_resume *r, const mg_view *view)
{
	if (view->epoch > r->voters.epoch ||
		(view->epoch == r->voters.epoch && view->id > r->voters.id))
		r->voters = *view;
}

/* ---- the caller ---- */

void
mg_resume_begin(mg_resume *r, const mg_node *node, const char *addresses)
{
	char		address[MG_ADDRESS_BYTES_MAX];

	r->request = (mg_resume_request) {
		.call = mg_mix64(node->config.incarnation ^ (uint64_t) node->now_us) | 1
	};
	r->step_us = node->now_us;
	r->result = MG_RESUME_PENDING;
	r->accepts_loss = r->may_lose = false;
	r->n_nodes = 1;
	while (mg_next_address(node, &addresses, address))
		(void) node_at(r, address);
}

void
mg_resume_begin_check(mg_resume *r, const mg_node *node, const char *addresses)
{
	mg_resume_begin(r, node, addresses);
	r->request.is_check = true;
}

void
mg_resume_cancel(mg_resume *r)
{
	r->request = (mg_resume_request) {0};
}

/* Notes why the call cannot continue now.  Returns false. */
static bool
blocked_by(mg_resume *r, const char *name, const char *problem, const char *hint)
{
	snprintf(r->problem, sizeof(r->problem), "node \"%.63s\" %.150s", name, problem);
	r->hint = hint;
	return false;
}

/* Returns the name under which two nodes have answered, or NULL. */
static const char *
copied_name(const mg_resume *r)
{
	for (const mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
		if (n->has_answered && answer_of(r, n->report.name) != &n->report)
			return n->report.name;
	return NULL;
}

bool
mg_resume_has_met_copy(const mg_resume *r)
{
	return copied_name(r) != NULL;
}

static bool
names_are_unique(mg_resume *r)
{
	return !mg_resume_has_met_copy(r) ||
		blocked_by(r, copied_name(r), "runs at two addresses",
				   "One of them is a copy. Stop it, or isolate the copies.");
}

/* Returns the result of the call if some node has a leader, and PENDING otherwise. */
static mg_resume_result
find_leader(mg_resume *r)
{
	const mg_resume_report *own = &r->nodes[0].report;
	mg_resume_result result = MG_RESUME_PENDING;

	for (const mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
	{
		if (!n->has_answered || !has(&n->report, MG_RESUME_HAS_LEADER))
			continue;
		if (own->follows[0] != '\0' || r->request.step == MG_RESUME_FOUND)
			return MG_RESUME_DONE;
		if (n->report.branch == own->branch)
		{
			memcpy(r->address, n->report.address, sizeof(r->address));
			return MG_RESUME_RUNNING;
		}
		(void) blocked_by(r, n->report.name, "is in a running cluster on another branch",
						  "Decide which branch to keep. mgrepl.join() with that node's address "
						  "moves this node there, and gives up the commits of its own branch.");
		result = MG_RESUME_REFUSED;
	}
	return result;
}

/* Do these members of the view have a majority?  Absent members vote, too. */
static bool
is_majority(const mg_view *view, uint32_t members)
{
	mg_view		electorate = *view;

	electorate.n = mg_view_size(view);
	electorate.n_absent = 0;
	return mg_view_is_majority(&electorate, members, 0);
}

/* Have all data members answered, and are they unable to elect a leader? */
static bool
voters_are_ready(mg_resume *r)
{
	const mg_resume_report *own = &r->nodes[0].report;
	const mg_view *view = &r->voters;
	uint32_t	intact = 0;

	if (view->n == 0)
		return blocked_by(r, own->name, "does not know the voters", FORCE_HINT);
	for (const mg_member *m = view->members; m < view->members + mg_view_size(view); m++)
	{
		const mg_resume_report *report = answer_of(r, m->name);

		if (report == NULL && m->role == MG_ROLE_DATA)
			return blocked_by(r, m->name, "does not answer, and may have the latest commits",
							  "Start it, and run mgreplctl doctor there. Add a new address to "
							  "mgrepl.cluster_address. If the node is permanently lost, see "
							  "\"A majority is lost\" in the manual.");
		if (report != NULL && report->branch != own->branch)
			return blocked_by(r, m->name, "is on another branch", FORCE_HINT);
		if (report != NULL && has(report, MG_RESUME_BUSY))
			return blocked_by(r, m->name, "is still applying or copying data", "Try again later.");
		if (report != NULL && has(report, MG_RESUME_HAS_IDENTITY))
			intact |= MG_VOTER_BIT(m - view->members);
	}
	if (is_majority(view, intact))
		return blocked_by(r, view->members[__builtin_ctz(intact)].name,
						  "is part of a majority that can still vote",
						  "Those nodes resume by themselves when they reach each other.");
	return true;
}

static bool
can_found(const mg_resume_report *report)
{
	return !has(report, MG_RESUME_DIFFERS | MG_RESUME_UNDONE);
}

/* The order of elections.  Ties are broken so that every caller chooses the same founder. */
static bool
is_better(const mg_resume_report *a, const mg_resume_report *b)
{
	if (a->epoch != b->epoch)
		return a->epoch > b->epoch;
	if (a->last != b->last)
		return a->last > b->last;
	if (can_found(a) != can_found(b))
		return can_found(a);
	if (has(a, MG_RESUME_HAS_LOG) != has(b, MG_RESUME_HAS_LOG))
		return has(a, MG_RESUME_HAS_LOG);
	return strcmp(a->name, b->name) < 0;
}

/* Does this node still have every entry that it has acknowledged?  A log in a backup is old. */
static bool
keeps_entries(const mg_resume_report *report)
{
	return has(report, MG_RESUME_UNDONE) ||
		(has(report, MG_RESUME_HAS_LOG) && !has(report, MG_RESUME_RESTORED));
}

/*
 * Returns a node whose lost log may have held an acknowledged commit that "best" lacks, or NULL.
 * Such a commit was in the logs of a majority, and in the data of its origin.  It is therefore
 * safe if the nodes without a log are no majority, or if the data of every origin is complete.
 *
 * An operator who has restored every node from a backup has already chosen to lose later commits.
 */
static const mg_resume_report *
find_needed_log(const mg_resume *r, const mg_resume_report *best)
{
	const mg_view *view = &r->voters;
	const mg_resume_report *needed = NULL;
	uint32_t	without_log = 0;
	bool		all_restored = true;
	bool		all_complete = best->last >= view->members_id;	/* covers removed members */

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		const mg_resume_report *report = answer_of(r, view->members[m].name);

		if (view->members[m].role != MG_ROLE_DATA)
		{
			without_log |= MG_VOTER_BIT(m);
			continue;
		}
		MG_ASSERT(report != NULL);
		all_restored = all_restored && has(report, MG_RESUME_RESTORED);
		all_complete = all_complete && has(report, MG_RESUME_COMPLETE);
		if (!keeps_entries(report))
		{
			without_log |= MG_VOTER_BIT(m);
			needed = report;
		}
	}
	return all_restored || all_complete || !is_majority(view, without_log) ? NULL : needed;
}

static bool
loss_is_excluded_or_accepted(mg_resume *r, const mg_resume_report *best)
{
	const mg_resume_report *needed = find_needed_log(r, best);

	r->may_lose = needed != NULL;
	return needed == NULL || r->accepts_loss ||
		blocked_by(r, needed->name, "lacks its writeset log, and the remaining logs may not have "
				   "all acknowledged commits",
				   "Restore the missing logs, and restart those servers. If they are permanently "
				   "lost, call mgrepl.resume(accept_loss => true). Before ALTER EXTENSION UPDATE, "
				   "call mgrepl.bootstrap(force => true) on the most advanced node instead.");
}

static const mg_resume_report *
most_advanced(const mg_resume *r)
{
	const mg_resume_report *best = &r->nodes[0].report;

	for (const mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
		if (takes_part(r, n) && is_better(&n->report, best))
			best = &n->report;
	return best;
}

const char *
mg_resume_silent_voter(const mg_resume *r)
{
	const mg_view *view = &r->voters;

	for (const mg_member *m = view->members; m < view->members + mg_view_size(view); m++)
		if (m->role == MG_ROLE_DATA && answer_of(r, m->name) == NULL)
			return m->name;
	return NULL;
}

const mg_resume_report *
mg_resume_last_resort(const mg_resume *r)
{
	if (r->voters.n == 0 || mg_resume_has_met_copy(r) || mg_resume_silent_voter(r) != NULL)
		return NULL;
	for (const mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
		if (n->has_answered &&
			(!has(&n->report, MG_RESUME_DIFFERS) || n->report.branch != r->nodes[0].report.branch))
			return NULL;
	return most_advanced(r);
}

static bool
choose_founder(mg_resume *r)
{
	const mg_resume_report *best = most_advanced(r);

	MG_ASSERT(!has(best, MG_RESUME_HAS_LEADER));
	if (!can_found(best))
		return blocked_by(r, best->name, "has the most advanced log, but its data has diverged or "
						  "was restored to an earlier point", FORCE_HINT);

	/*
	 * The unapplied end of a longer log of an earlier epoch was never acknowledged.  But a crash
	 * can leave data with a later epoch than its last commit, so only a log proves that.
	 */
	for (const mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
		if (takes_part(r, n) &&
			(has(best, MG_RESUME_HAS_LOG) ? n->report.applied : n->report.last) > best->last)
			return blocked_by(r, n->report.name,
							  "has transactions that the node with the latest epoch lacks",
							  "Decide which data to keep. " FORCE_HINT);
	if (!loss_is_excluded_or_accepted(r, best))
		return false;
	memcpy(r->request.founder, best->name, sizeof(best->name));
	memcpy(r->request.address, best->address, sizeof(best->address));
	return true;
}

static bool
all_follow(mg_resume *r)
{
	MG_ASSERT(answer_of(r, r->request.founder) != NULL);
	for (const mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
		if (takes_part(r, n) && !has(&n->report, MG_RESUME_DIFFERS) &&
			strcmp(n->report.name, r->request.founder) != 0 &&
			strcmp(n->report.follows, r->request.founder) != 0)
			return blocked_by(r, n->report.name, "does not follow the chosen node", "Try again.");
	return true;
}

static void
enter_step(mg_resume *r, mg_resume_step step, int64_t now_us)
{
	if (step <= r->request.step)
		return;
	MG_ASSERT(step == r->request.step + 1);
	r->request.step = step;
	r->step_us = now_us;
}

static mg_resume_result
advance_call(mg_resume *r, int64_t now_us)
{
	mg_resume_result result;

	MG_ASSERT(r->result == MG_RESUME_PENDING);
	if (r->request.is_check && now_us - r->step_us < SETTLE_US)
		return MG_RESUME_PENDING;	/* its owner wants all answers, whatever the result is */
	if (has(&r->nodes[0].report, MG_RESUME_HAS_LEADER))
		return MG_RESUME_DONE;
	if (!names_are_unique(r))
		return MG_RESUME_REFUSED;
	if (r->request.step == MG_RESUME_ASK && now_us - r->step_us < SETTLE_US)
		return MG_RESUME_PENDING;
	if ((result = find_leader(r)) != MG_RESUME_PENDING)
		return result;
	if (r->request.step == MG_RESUME_FOUND)
		(void) blocked_by(r, r->request.founder, "has not started the cluster yet",
						  "See its server log, and try again.");
	else if (voters_are_ready(r) && choose_founder(r))
	{
		if (r->request.is_check)
			return MG_RESUME_READY;
		enter_step(r, MG_RESUME_FOLLOW, now_us);
		if (all_follow(r))
			enter_step(r, MG_RESUME_FOUND, now_us);
	}
	if (r->may_lose && !r->accepts_loss)
		return MG_RESUME_REFUSED;	/* all have answered, so waiting cannot help */
	return now_us - r->step_us < (r->request.is_check ? CHECK_US : STEP_US) ?
		MG_RESUME_PENDING : MG_RESUME_REFUSED;
}

/* ---- any node ---- */

/* Returns the step that this node takes for a caller.  The branch exposes a delayed request. */
static mg_resume_step
obey(mg_resume *r, const mg_resume_node *caller, int64_t now_us)
{
	mg_resume_report *own = &r->nodes[0].report;
	const mg_resume_request *request = &caller->request;

	if (request->step == MG_RESUME_ASK || caller->report.branch != own->branch ||
		has(own, MG_RESUME_HAS_LEADER | MG_RESUME_BUSY | MG_RESUME_DIFFERS) ||
		own->follows[0] != '\0')
		return MG_RESUME_ASK;
	if (strcmp(request->founder, own->name) == 0)
		return request->step == MG_RESUME_FOUND ? MG_RESUME_FOUND : MG_RESUME_ASK;
	memcpy(own->follows, request->founder, sizeof(own->follows));
	memcpy(r->address, request->address, sizeof(r->address));
	r->follows_until_us = now_us + FOLLOW_US;
	return MG_RESUME_FOLLOW;
}

mg_resume_step
mg_resume_tick(mg_resume *r, const mg_resume_report *own, int64_t now_us)
{
	mg_resume_node *self = &r->nodes[0];
	mg_resume_report current = *own;
	mg_resume_step step = MG_RESUME_ASK;

	MG_ASSERT(r->n_nodes > 0);
	MG_ASSERT(own->applied <= own->last);
	if (now_us < r->follows_until_us && own->branch == self->report.branch)
		memcpy(current.follows, self->report.follows, sizeof(current.follows));
	self->report = current;
	self->has_answered = true;
	if (r->request.call != 0 && (r->result = advance_call(r, now_us)) != MG_RESUME_PENDING)
		mg_resume_cancel(r);
	self->request = r->request;
	for (uint32_t m = 0; m < mg_view_size(&r->voters) && r->request.call != 0; m++)
		if (r->voters.members[m].role == MG_ROLE_DATA)
			(void) node_at(r, r->voters.members[m].address);
	for (mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
	{
		if (step == MG_RESUME_ASK)
			step = obey(r, n, now_us);
		n->is_due = strcmp(n->report.address, own->address) != 0 &&
			(r->request.call != 0 || n->request.call != 0);
	}
	return step;
}

/* ---- messages ---- */

static void
put_message(const mg_resume *r, const mg_resume_node *receiver, mg_buf *to)
{
	const mg_resume_report *own = &r->nodes[0].report;

	MG_ASSERT(receiver != r->nodes);
	mg_buf_put_text(to, own->name);
	mg_buf_put_text(to, own->address);
	mg_buf_put_text(to, own->follows);
	mg_buf_put_u8(to, own->flags);
	mg_buf_put_u64(to, own->branch);
	mg_buf_put_u64(to, own->epoch);
	mg_buf_put_u64(to, own->last);
	mg_buf_put_u64(to, own->applied);
	mg_buf_put_u64(to, r->request.call);
	mg_buf_put_u8(to, (uint8_t) (takes_part(r, receiver) ? r->request.step : MG_RESUME_ASK));
	mg_buf_put_text(to, r->request.founder);
	mg_buf_put_text(to, r->request.address);
	mg_buf_put_u64(to, receiver->request.call);
	mg_view_encode(to, &r->voters);
}

const char *
mg_resume_next_message(mg_resume *r, mg_buf *to)
{
	for (mg_resume_node *n = r->nodes; n < r->nodes + r->n_nodes; n++)
	{
		if (!n->is_due)
			continue;
		mg_buf_reset(to);
		put_message(r, n, to);
		n->is_due = false;
		n->request = (mg_resume_request) {0};
		return n->report.address;
	}
	if (r->request.call == 0)
		r->n_nodes = 0;
	return NULL;
}

void
mg_resume_receive(mg_resume *r, const void *bytes, size_t len)
{
	mg_reader	reader;
	mg_resume_report report = {0};
	mg_resume_request request = {0};
	uint64_t	answered;
	mg_view		view;
	mg_resume_node *sender;

	mg_reader_init(&reader, bytes, len);
	mg_read_text(&reader, report.name, sizeof(report.name));
	mg_read_text(&reader, report.address, sizeof(report.address));
	mg_read_text(&reader, report.follows, sizeof(report.follows));
	report.flags = mg_read_u8(&reader);
	report.branch = mg_read_u64(&reader);
	report.epoch = mg_read_u64(&reader);
	report.last = mg_read_u64(&reader);
	report.applied = mg_read_u64(&reader);
	request.call = mg_read_u64(&reader);
	request.step = mg_read_u8(&reader);
	mg_read_text(&reader, request.founder, sizeof(request.founder));
	mg_read_text(&reader, request.address, sizeof(request.address));
	answered = mg_read_u64(&reader);
	if (mg_view_decode(&reader, &view) != MG_OK || !mg_reader_done(&reader) ||
		request.step > MG_RESUME_FOUND || (sender = node_at(r, report.address)) == NULL)
		return;
	sender->report = report;
	sender->request = request;
	if (answered != 0 && answered == r->request.call)
		sender->has_answered = true;
	if (report.branch == r->nodes[0].report.branch)
		mg_resume_note_view(r, &view);
}
