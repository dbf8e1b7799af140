/*
 * cli/restore/installation.c - see installation.h.
 *
 * The archives are read backwards, a file at a time, until all have shown one checkpoint.  Valid
 * checkpoints have the same order in all clusters, so that one is the last that they share.  Clocks
 * only decide which archive is read next, and when the search is hopeless.
 *
 * A checkpoint covers the groups of one database, but the query cluster can stop at only one.  The
 * groups of each other database get that database's last checkpoint before it.
 */
#include "cli/restore/installation.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/invite.h"
#include "cli/restore/chain.h"

#define CLOCK_SKEW_MAX_US	INT64_C(3600000000)
#define RELIST_MARGIN_US	INT64_C(60000000)

typedef struct cluster
{
	cli_chain	chain;
	char		title[3 * CLI_NAME_BYTES];
	bool		is_listed;		/* the query cluster's backup names it */
	bool		is_searched;	/* it must have the checkpoint of the current search */
	const cli_checkpoint *target;
} cluster;

typedef struct plan
{
	const cli_installation *options;
	cluster    *clusters;		/* the query cluster is the first */
	cluster    *end;
	cli_sharding sharding;		/* its groups, without the dropped ones */
	const cli_group *leader;	/* a group of the database whose checkpoint it stops at */
} plan;

typedef struct search
{
	char		prefix[CLI_MARK_BYTES]; /* of the database's checkpoints */
	const char *name;			/* NULL: any of them */
	const cli_checkpoint *before;	/* in the query cluster, or NULL */
	const char *found;
} search;

/* ---- the clusters ---- */

static bool
open_cluster(cluster *c, const char *given, int64_t until_us)
{
	char		backup[CLI_PATH_MAX];
	const char *comma = strchr(given, ',');

	if (comma == NULL)
		return cli_chain_open_list(&c->chain, given, until_us);
	snprintf(backup, sizeof(backup), "%.*s", (int) (comma - given), given);
	return cli_chain_open(&c->chain, backup, comma + 1, until_us);
}

static cluster *
find_cluster(const plan *p, const char *id)
{
	for (cluster *c = p->clusters; c < p->end; c++)
		if (strcmp(c->chain.cluster, id) == 0)
			return c;
	return NULL;
}

/* Opens all clusters, and moves the query cluster to the front. */
static bool
open_clusters(plan *p)
{
	const cli_installation *options = p->options;
	int64_t		until_us = options->until_us;
	int			n_query = 0;

	p->end = p->clusters = mg_alloc(sizeof(cluster) * (size_t) options->n_clusters);
	for (int i = 0; i < options->n_clusters; i++)
	{
		cluster		c = {.target = NULL};

		/* The time applies to the query cluster's clock, in is_wanted(). */
		if (!open_cluster(&c, options->clusters[i],
						  until_us == INT64_MAX ? until_us : until_us + CLOCK_SKEW_MAX_US))
			return false;
		if (find_cluster(p, c.chain.cluster) != NULL)
		{
			cli_error("\"%s\" is a second backup of the same cluster", options->clusters[i]);
			return false;
		}
		*p->end++ = c;
		if (c.chain.sharding.n_groups == 0)
			continue;
		n_query++;
		p->end[-1] = p->clusters[0];
		p->clusters[0] = c;
	}
	if (n_query == 1)
		return true;
	cli_error("%s of the backups is of a query cluster", n_query == 0 ? "none" : "more than one");
	cli_hint("Specify one that mgreplctl backup has taken on a query node that had groups.");
	return false;
}

static bool
is_dropped(const plan *p, const cli_group *group)
{
	for (int i = 0; i < p->options->n_dropped; i++)
		if (strcmp(p->options->dropped[i], group->name) == 0)
			return true;
	return false;
}

/* Names the clusters after their groups, and reports each group that has no backup. */
static bool
match_groups(plan *p)
{
	const cli_sharding *all = &p->clusters->chain.sharding;
	bool		good = true;

	p->sharding.groups = mg_alloc(sizeof(cli_group) * (size_t) all->n_groups);
	p->clusters->is_listed = true;
	snprintf(p->clusters->title, sizeof(p->clusters->title), "the query cluster");
	for (const cli_group *g = all->groups; g < all->groups + all->n_groups; g++)
	{
		cluster    *c = find_cluster(p, g->cluster);

		if (c == NULL && is_dropped(p, g))
			continue;
		p->sharding.groups[p->sharding.n_groups++] = *g;
		if (c == NULL)
		{
			cli_error("the backup of group \"%s\" of database \"%s\" is missing", g->name,
					  g->database);
			good = false;
		}
		else if (!c->is_listed)
		{
			snprintf(c->title, sizeof(c->title), "group \"%s\" of database \"%s\"", g->name,
					 g->database);
			c->is_listed = true;
		}
	}
	if (!good)
		cli_hint("Add --cluster for each group. If a group was dropped after the query cluster's "
				 "backup, add --dropped-group=NAME.");
	for (cluster *c = p->clusters; c < p->end; c++)
		if (!c->is_listed)
			snprintf(c->title, sizeof(c->title), "the later group of node \"%s\"", c->chain.node);
	if (all->unchecked != NULL)
		cli_error("warning: the query cluster's backup does not say whether database \"%s\" has "
				  "groups", all->unchecked);
	return good;
}

static bool
choose_database(plan *p)
{
	const cli_sharding *all = &p->clusters->chain.sharding;
	const cli_group *last = &all->groups[all->n_groups - 1];
	const char *wanted = p->options->database;

	if (wanted == NULL && strcmp(all->groups->number, last->number) != 0)
	{
		cli_error("several databases have node groups, such as \"%s\" and \"%s\"",
				  all->groups->database, last->database);
		cli_hint("A global checkpoint covers one database. Choose it with --database=NAME.");
		return false;
	}
	for (p->leader = all->groups; p->leader <= last; p->leader++)
		if (wanted == NULL || strcmp(p->leader->database, wanted) == 0)
			return true;
	cli_error("the query cluster's backup has no node groups in database \"%s\"", wanted);
	return false;
}

/* ---- the search ---- */

static bool
is_wanted(const plan *p, const search *s, const char *name)
{
	const cli_checkpoint *own;

	if (strncmp(name, s->prefix, strlen(s->prefix)) != 0 ||
		(s->name != NULL && strcmp(name, s->name) != 0))
		return false;
	for (const cluster *c = p->clusters; c < p->end; c++)
		if (c->is_searched && cli_chain_find(&c->chain, name) == NULL)
			return false;
	own = cli_chain_find(&p->clusters->chain, name);
	return own->time_us <= p->options->until_us &&
		(s->before == NULL || own->rank > s->before->rank);
}

/* Returns the cluster that has been read the least far back, or NULL if reading cannot help. */
static cluster *
next_to_read(const plan *p)
{
	cluster    *next = NULL;
	int64_t		earliest_us = INT64_MIN;

	for (cluster *c = p->clusters; c < p->end; c++)
	{
		if (!c->is_searched)
			continue;
		if (!c->chain.is_read)
			next = next == NULL || c->chain.reached_us > next->chain.reached_us ? c : next;
		else if (c->chain.oldest == NULL)
			return NULL;
		else if (c->chain.oldest->time_us - CLOCK_SKEW_MAX_US > earliest_us)
			earliest_us = c->chain.oldest->time_us - CLOCK_SKEW_MAX_US;
	}
	return next != NULL && next->chain.reached_us >= earliest_us ? next : NULL;
}

/* Sets s->found to the last wanted checkpoint, or NULL.  False: an archive could not be read. */
static bool
run_search(const plan *p, search *s)
{
	const cli_checkpoint *unseen = p->clusters->chain.newest;
	cli_progress progress;
	uint64_t	bytes = 0;
	bool		good = true;

	cli_progress_step(&progress, "search of the archives", NULL);
	while (good)
	{
		const cli_checkpoint *seen;
		cluster    *c;

		while (unseen != NULL && !is_wanted(p, s, unseen->name))
			unseen = unseen->older;
		if (unseen != NULL || (c = next_to_read(p)) == NULL)
			break;
		seen = c->chain.oldest;
		good = cli_chain_read(&c->chain);
		unseen = seen != NULL ? seen->older : c->chain.newest;
		bytes += c->chain.file_bytes;
		cli_progress_show(&progress, bytes, 0);
	}
	cli_progress_end(&progress, good);
	s->found = unseen != NULL ? unseen->name : NULL;
	return good;
}

/* Shows which checkpoints each cluster has, so that the operator can see the one that lags. */
static void
explain_no_checkpoint(const plan *p, const search *s, const char *database)
{
	int64_t		common_end_us = INT64_MAX;
	bool		is_cut = false;
	char		from[CLI_TIME_BYTES];
	char		to[CLI_TIME_BYTES];

	if (s->name != NULL)
		cli_error("not all clusters of database \"%s\" can be recovered to checkpoint \"%s\"",
				  database, s->name);
	else
		cli_error("the clusters of database \"%s\" have no global checkpoint in common", database);
	for (const cluster *c = p->clusters; c < p->end; c++)
	{
		const cli_chain *chain = &c->chain;

		if (!c->is_searched || (chain->newest == NULL && !chain->is_read))
			continue;
		if (chain->newest == NULL)
			cli_hint("The archive of %s has none after its backup.", c->title);
		else
			cli_hint("The checkpoints of %s were read from %s back to %s%s.", c->title,
					 cli_time_text(chain->newest->time_us, to),
					 cli_time_text(chain->oldest->time_us, from),
					 chain->is_read && !chain->is_cut ? ", the first after its backup" : "");
		if (chain->newest != NULL && chain->newest->time_us < common_end_us)
			common_end_us = chain->newest->time_us;
		is_cut |= chain->is_cut;
	}
	if (is_cut && common_end_us != INT64_MAX)
		cli_hint("A list omits older checkpoints. Repeat --checkpoints with a larger --count, or "
				 "with --time='%s'.", cli_time_text(common_end_us + RELIST_MARGIN_US, to));
	cli_hint("A checkpoint must follow the end of all backups. Try an earlier backup of the "
			 "cluster that begins last, or another node of the cluster that ends first.");
}

/* Finds the checkpoint of this group's database, for those of its clusters that have no target. */
static bool
choose_checkpoint(plan *p, const cli_group *group)
{
	bool		leads = group == p->leader;
	search		s = {.name = leads ? p->options->mark : NULL,.before = p->clusters->target};
	bool		is_needed = leads;

	snprintf(s.prefix, sizeof(s.prefix), CLI_CHECKPOINT_PREFIX "%.20s_", group->number);
	for (cluster *c = p->clusters; c < p->end; c++)
		c->is_searched = c == p->clusters || (leads && !c->is_listed);
	for (int i = 0; i < p->sharding.n_groups; i++)
	{
		const cli_group *g = &p->sharding.groups[i];
		cluster    *c = find_cluster(p, g->cluster);

		if (strcmp(g->number, group->number) == 0 && c->target == NULL)
			is_needed = c->is_searched = true;
	}
	if (!is_needed)
		return true;
	if (!run_search(p, &s))
		return false;
	if (s.found == NULL)
	{
		explain_no_checkpoint(p, &s, group->database);
		return false;
	}
	for (cluster *c = p->clusters; c < p->end; c++)
		if (c->is_searched && c->target == NULL)
			c->target = cli_chain_find(&c->chain, s.found);
	return true;
}

/* ---- the result ---- */

static void
report_loss(const plan *p)
{
	const cli_checkpoint *checkpoint = p->clusters->target;
	const cli_sharding *sharding = &p->sharding;
	char		time[CLI_TIME_BYTES];

	printf("%s %s, from %s.\nA restore to it drops these archived commits:\n",
		   p->options->mark != NULL ? "All clusters have the global checkpoint" :
		   "The last global checkpoint that all clusters have is", checkpoint->name,
		   cli_time_text(checkpoint->time_us, time));
	for (const cluster *c = p->clusters; c < p->end; c++)
	{
		int64_t		span_us = c->chain.last_commit_us - c->target->time_us;

		printf("  %s: %" PRIu64, c->title, c->target->later_commits);
		if (c->target->later_commits > 0)
			printf(", in the %.1f s until %s", span_us > 0 ? (double) span_us / 1e6 : 0.0,
				   cli_time_text(c->chain.last_commit_us, time));
		puts(c->chain.has_gap ? ", and all after a gap or a new timeline in its archive" : "");
	}
	puts("Commits that were not archived are lost too.");
	for (const cli_group *g = sharding->groups; g < sharding->groups + sharding->n_groups; g++)
		if (strcmp(g->number, p->leader->number) != 0 &&
			(g == sharding->groups || strcmp(g->number, g[-1].number) != 0))
		{
			cli_error("warning: the checkpoint does not cover database \"%s\", whose last "
					  "transactions across clusters can be incomplete", g->database);
			cli_hint("Its groups must be attached with force => true.");
		}
}

static void
print_commands(const plan *p)
{
	for (const cluster *c = p->clusters; c < p->end; c++)
	{
		char		backup[2 * CLI_PATH_MAX];
		char		archive[2 * CLI_PATH_MAX];
		char		mark[2 * CLI_MARK_BYTES];

		snprintf(backup, sizeof(backup), "--backup=%s", c->chain.backup);
		snprintf(archive, sizeof(archive), "--archive=%s", c->chain.archive);
		snprintf(mark, sizeof(mark), "--mark=%s", c->target->name);
		cli_say("\n%s %s, on node \"%s\":", c == p->clusters ?
				"Stop the clients. First restore" : "Then restore", c->title, c->chain.node);
		cli_print_command((const char *const[]) {"restore", "--in-place", backup, archive, mark,
		NULL});
	}
	cli_say("\nEach command bootstraps its cluster, and prints the join commands for its other "
			"members.\nOn a new machine, add --listen-address=HOST.");
	cli_sharding_print_attach(&p->sharding);
}

int
cli_installation_plan(const cli_installation *options)
{
	static plan p;

	p.options = options;
	if (!open_clusters(&p) || !match_groups(&p) || !choose_database(&p) ||
		!choose_checkpoint(&p, p.leader))
		return CLI_REFUSED;
	for (int i = 0; i < p.sharding.n_groups; i++)
		if (!choose_checkpoint(&p, &p.sharding.groups[i]))
			return CLI_REFUSED;
	report_loss(&p);
	if (options->mark == NULL)
	{
		cli_error("the restore needs your consent");
		cli_hint("To accept this loss and get the commands, repeat this command with --mark=%s.",
				 p.clusters->target->name);
		return CLI_REFUSED;
	}
	print_commands(&p);
	return CLI_DONE;
}
