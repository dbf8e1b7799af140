/*
 * pg/admin/plan_steps.c - mgrepl.plan_steps(): this node's part of the plan of mgreplctl doctor.
 *
 * A condition proposes a command without regard to the other nodes.  For mgrepl.resume(), join()
 * and rebuild(), this file runs the command's own checks, and asks the other nodes with a survey
 * (pg/node/survey.h).  If no cluster runs that the node could return to, the step becomes one that
 * starts the cluster.  Any other command is passed on as it is.
 *
 * cli/inspect/plan.c merges the steps of all nodes.
 */
#include "postgres.h"

#include "access/xact.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/resowner.h"
#include "utils/tuplestore.h"

#include "core/branch.h"
#include "pg/admin/condition_view.h"
#include "pg/admin/donor_check.h"
#include "pg/admin/sqlfuncs.h"
#include "pg/node/error.h"
#include "pg/node/survey.h"
#include "pg/node/transfer.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

#define RESUME_COMMAND		"SELECT mgrepl.resume()"
#define BOOTSTRAP_COMMAND	"SELECT mgrepl.bootstrap(force => true)"

/* The values of column "stage".  cli/inspect/plan.c explains how they combine. */
#define STAGE_LOCAL		"local"
#define STAGE_START		"start"
#define STAGE_RETURN	"return"
#define STAGE_REPLACE	"replace"

PG_FUNCTION_INFO_V1(mgrepl_plan_steps);

typedef enum Action
{
	ACTION_OTHER = 0,
	ACTION_RESUME,
	ACTION_JOIN,
	ACTION_REBUILD
} Action;

typedef struct Step
{
	MgCondition condition;
	Action		action;
	char		address[MG_ADDRESS_BYTES_MAX];	/* the command's argument, or empty */
	const char *command;
	const char *stage;
	const char *loss;			/* the acknowledged commits that it can lose, or NULL */
	mg_trouble	obstacle;		/* the error is empty if the checks have passed */
} Step;

/* ---- commands ---- */

/* Returns the command that gives up commits, for a finding that proposes none. */
static const char *
command_with_consent(const MgNodeFinding *item)
{
	if (!item->is_self || mgrepl_node_takes_work())
		return NULL;
	if (item->finding->condition == MG_COND_KEEPS_TRANSACTIONS)
		return "SELECT mgrepl.rebuild()";
	return item->finding->condition == MG_COND_OTHER_BRANCH ? "SELECT mgrepl.join()" : NULL;
}

/* A command that consents to a loss says so in its text, with "accept_" or "force". */
static const char *
loss_of_other(const char *command)
{
	if (strstr(command, "accept_") == NULL && strstr(command, "force") == NULL)
		return NULL;
	return "run it only if the other remedies of that finding are impossible";
}

static char *
call_at(const char *function, const char *address)
{
	return psprintf("SELECT mgrepl.%s(%s)", function,
					address[0] != '\0' ? quote_literal_cstr(psprintf("gcomm://%s", address)) : "");
}

static void
recognize(Step *step)
{
	if (sscanf(step->command, "%*[^']'gcomm://%255[^']", step->address) != 1)
		step->address[0] = '\0';
	if (strcmp(step->command, RESUME_COMMAND) == 0)
		step->action = ACTION_RESUME;
	else if (strcmp(step->command, call_at("join", step->address)) == 0)
		step->action = ACTION_JOIN;
	else if (strcmp(step->command, call_at("rebuild", step->address)) == 0)
		step->action = ACTION_REBUILD;
}

/* ---- no cluster runs ---- */

static bool
needs_start(const MgSurvey *survey)
{
	return survey->result == MG_RESUME_READY || survey->result == MG_RESUME_REFUSED ||
		survey->last_resort[0] != '\0';
}

static void
plan_start(Step *step, const MgSurvey *survey)
{
	step->stage = STAGE_START;
	if (survey->result == MG_RESUME_READY && survey->may_lose)
	{
		step->command = "SELECT mgrepl.resume(accept_loss => true)";
		step->loss = "a majority of the writeset logs is missing; if possible, mount or restore "
			"them and restart those servers instead";
	}
	else if (survey->result == MG_RESUME_READY)
		step->command = RESUME_COMMAND;
	else if (survey->last_resort[0] == '\0')
		(void) mg_trouble_is(&step->obstacle, survey->hint, "%s", survey->problem);
	else if (strcmp(survey->last_resort, survey->nodes[0].report.name) != 0)
		(void) mg_trouble_is(&step->obstacle, "Run mgreplctl doctor on that node.",
							 "all nodes are INCONSISTENT, and node \"%s\" has the most advanced "
							 "log", survey->last_resort);
	else
	{
		step->command = BOOTSTRAP_COMMAND;
		step->loss = "all nodes are INCONSISTENT; this one has the most advanced log, but changes "
			"that are only in the data of another node are given up";
	}
}

/* ---- a cluster runs ---- */

static bool
is_running(const MgSurveyNode *node)
{
	return (node->report.flags & (MG_RESUME_HAS_LEADER | MG_RESUME_DIFFERS)) ==
		MG_RESUME_HAS_LEADER;
}

/* A diverged member stays for as long as the majority needs its vote. */
static bool
is_still_needed(const mg_resume_report *own)
{
	return (own->flags & MG_RESUME_HAS_LEADER) != 0 && (own->flags & MG_RESUME_DIFFERS) != 0;
}

/* Is that node on an earlier generation, such as the cluster that this node's branch has closed? */
static bool
is_outranked(const MgSurveyNode *node, const mg_resume_report *own)
{
	return !node->has_taken_over &&
		mg_branch_generation(node->report.branch) < mg_branch_generation(own->branch);
}

/* Returns the nodes through which the step can return.  The node's own branch has precedence. */
static List *
find_running(Step *step, const MgSurvey *survey)
{
	List	   *on_own = NIL;
	List	   *on_other = NIL;
	bool		is_ambiguous = false;

	for (int i = 1; i < survey->n_nodes; i++)
	{
		const MgSurveyNode *node = &survey->nodes[i];

		if (!is_running(node) ||
			(step->address[0] != '\0' ? strcmp(node->report.address, step->address) != 0 :
			 is_outranked(node, &survey->nodes[0].report)))
			continue;
		if (node->report.branch == survey->nodes[0].report.branch)
			on_own = lappend(on_own, unconstify(MgSurveyNode *, node));
		else
		{
			on_other = lappend(on_other, unconstify(MgSurveyNode *, node));
			is_ambiguous |= ((MgSurveyNode *) linitial(on_other))->report.branch !=
				node->report.branch;
		}
	}
	if (on_own != NIL || !is_ambiguous)
		return on_own != NIL ? on_own : on_other;
	(void) mg_trouble_is(&step->obstacle, "Decide which one to keep. See \"Branches\" in the "
						 "manual.", "several other branches of the cluster are running");
	return NIL;
}

static const char *
loss_of_return(const Step *step, const mg_resume_report *own, const MgSurveyNode *member)
{
	if (step->condition == MG_COND_KEEPS_TRANSACTIONS)
		return "this node has transactions that the cluster lacks; they remain only in its kept "
			"old data";
	if (is_outranked(member, own))
		return "that node is on a copy, or on a branch that this node's has replaced; commits that "
			"are only on this node's branch are given up";
	if (step->action == ACTION_REBUILD)
		return "changes that are only in this node's data are given up";
	if (own->branch != member->report.branch)
		return member->has_taken_over ? NULL :
			"commits that are only on this node's branch are given up";
	if (own->applied > member->report.last)
		return "this node is ahead of the cluster, and its later commits are given up";
	return NULL;
}

/* The joiner tries all donors, so one is enough.  One without a known address cannot be tested. */
static void
check_transfer(Step *step, const List *running)
{
	ListCell   *cell;

	foreach(cell, running)
	{
		const MgSurveyNode *node = lfirst(cell);
		mg_trouble	trouble;

		if (node->sql_address[0] == '\0' || mgrepl_donor_check(node->sql_address, true, &trouble))
		{
			step->obstacle.error[0] = '\0';
			return;
		}
		(void) mg_trouble_is(&step->obstacle, trouble.hint,
							 "a state transfer from %s would fail: %s", node->report.name,
							 trouble.error);
	}
}

/* The step names a running member, because the addresses that the node knows may lead to none. */
static void
plan_return(Step *step, const MgSurvey *survey, const List *running)
{
	const mg_resume_report *own = &survey->nodes[0].report;
	const MgSurveyNode *member = linitial(running);
	char	   *address = psprintf("gcomm://%s", member->report.address);

	step->command = call_at(step->action == ACTION_JOIN ? "join" : "rebuild",
							member->report.address);
	step->loss = loss_of_return(step, own, member);
	if (step->action == ACTION_JOIN)
		mgrepl_command_check_join(address);
	else if (!is_still_needed(own) || own->branch != member->report.branch)
		mgrepl_command_check_rebuild(address);
	else
	{
		(void) mg_trouble_is(&step->obstacle, "Start the absent voters, and wait until the other "
							 "members are SYNCED.", "the cluster still needs this node");
		return;
	}
	if (step->action == ACTION_REBUILD || step->condition == MG_COND_TRANSFER_FAILED ||
		step->loss != NULL)
		check_transfer(step, running);
}

/* ---- one step ---- */

/* Reports an obstacle by an error, or in the step. */
static void
plan_step(Step *step)
{
	const MgSurvey *survey;
	List	   *running;

	mgrepl_command_check_idle();
	if (mgrepl_transfer_stage_runs(mgrepl_transfer_stage()))
	{
		(void) mg_trouble_is(&step->obstacle, "Watch it with mgreplctl progress.",
							 "a state transfer to this node is in progress");
		return;
	}
	if (step->action == ACTION_REBUILD && mgrepl_command_rebuilds_member())
	{
		step->stage = STAGE_REPLACE;
		mgrepl_command_check_rebuild(step->address[0] != '\0' ? step->address : NULL);
		return;
	}

	survey = mgrepl_survey_take(step->address);
	if (step->action == ACTION_RESUME)
	{
		/* Beside a running cluster, the call only makes this node join it. */
		if (needs_start(survey))
			plan_start(step, survey);
		return;
	}

	/* Diverged data cannot join any branch. */
	if ((survey->nodes[0].report.flags & MG_RESUME_DIFFERS) != 0)
		step->action = ACTION_REBUILD;
	running = find_running(step, survey);
	if (running != NIL)
		plan_return(step, survey, running);
	else if (step->obstacle.error[0] != '\0')
		return;
	else if (needs_start(survey))
		plan_start(step, survey);
	else if (survey->silent[0] != '\0')
		(void) mg_trouble_is(&step->obstacle, "Start it. If it is permanently lost, see \"Failure "
							 "recovery\" in the manual.", "node \"%s\" does not answer, and no "
							 "other node can admit this one", survey->silent);
	else
		(void) mg_trouble_is(&step->obstacle, "Wait until another node is SYNCED.",
							 "no node that has answered can admit this one");
}

static void
plan_step_or_note_error(Step *step)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		plan_step(step);
		ReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		RollbackAndReleaseCurrentSubTransaction();
		MemoryContextSwitchTo(context);
		CurrentResourceOwner = owner;
		if (error->sqlerrcode == ERRCODE_QUERY_CANCELED)
			ReThrowError(error);
		(void) mg_trouble_is(&step->obstacle, error->hint != NULL ? error->hint :
							 "See the server log.", "%s", error->message);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
}

/* Returns NULL if the finding has no command. */
static Step *
make_step(const MgNodeFinding *item)
{
	const MgFinding *finding = item->finding;
	Step	   *step = palloc0(sizeof(Step));

	step->condition = finding->condition;
	step->command = finding->command[0] != '\0' ? finding->command :
		mgrepl_condition_table[finding->condition].command;
	if (step->command == NULL && (step->command = command_with_consent(item)) == NULL)
		return NULL;
	recognize(step);
	step->stage = step->action == ACTION_OTHER ? STAGE_LOCAL : STAGE_RETURN;
	if (step->condition == MG_COND_VOTE_WAITS)
		step->loss = "the cluster skips a writeset that the absent node may have committed; if "
			"possible, start that node instead";
	else if (step->action == ACTION_OTHER)
		step->loss = loss_of_other(step->command);
	else if (item->is_self)
		plan_step_or_note_error(step);
	else
		(void) mg_trouble_is(&step->obstacle, "Run mgreplctl doctor on that node.",
							 "the checks of its command need a login to that node");
	return step;
}

static void
put_step(ReturnSetInfo *rsinfo, const char *node, const Step *step)
{
	bool		is_blocked = step->obstacle.error[0] != '\0';
	const char *texts[] = {
		node, mgrepl_condition_table[step->condition].finding, step->stage, step->command,
		step->loss, is_blocked ? step->obstacle.error : NULL,
		is_blocked ? step->obstacle.hint : NULL
	};
	Datum		values[lengthof(texts)];
	bool		nulls[lengthof(texts)];

	for (int i = 0; i < lengthof(texts); i++)
	{
		nulls[i] = texts[i] == NULL;
		values[i] = nulls[i] ? (Datum) 0 : CStringGetTextDatum(texts[i]);
	}
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
}

/* A condition of the whole cluster becomes a step of this node. */
Datum
mgrepl_plan_steps(PG_FUNCTION_ARGS)
{
	ListCell   *cell;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, mgrepl_conditions_everywhere())
	{
		MgNodeFinding *item = lfirst(cell);
		const Step *step;

		if (item->node == NULL)
			*item = (MgNodeFinding) {mgrepl_node_name, true, item->finding};
		step = make_step(item);
		if (step != NULL)
			put_step((ReturnSetInfo *) fcinfo->resultinfo, item->node, step);
	}
	return (Datum) 0;
}
