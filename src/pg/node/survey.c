/*
 * pg/node/survey.c - see survey.h.
 */
#include "postgres.h"

#include "storage/lwlock.h"
#include "storage/shmem.h"

#include "host/os/clock.h"
#include "pg/node/shmem.h"
#include "pg/node/survey.h"
#include "pg/util/waits.h"

#define POLL_MS		50
#define ANSWER_US	INT64CONST(15000000)	/* for a survey in progress, and the next one */

typedef struct Shared
{
	pg_atomic_uint64 requested; /* [atomic] */
	pg_atomic_uint64 answered;	/* [atomic] */
	char		address[MG_ADDRESS_BYTES_MAX];	/* [lock: status_lock] */
	MgSurvey	survey;			/* [lock: status_lock] */
} Shared;

static Shared *shared = NULL;

Size
mgrepl_survey_shmem_size(void)
{
	return MAXALIGN(sizeof(Shared));
}

void
mgrepl_survey_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl survey", sizeof(Shared), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(Shared));
	pg_atomic_init_u64(&shared->requested, 0);
	pg_atomic_init_u64(&shared->answered, 0);
}

MgSurvey *
mgrepl_survey_take(const char *address)
{
	MgSurvey   *survey = palloc(sizeof(MgSurvey));
	int64		deadline_us = mg_clock_monotonic_us() + ANSWER_US;
	uint64		number;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(shared->address, address, sizeof(shared->address));
	number = pg_atomic_add_fetch_u64(&shared->requested, 1);
	LWLockRelease(mgrepl_shared->status_lock);
	while (pg_atomic_read_u64(&shared->answered) < number)
	{
		if (mg_clock_monotonic_us() >= deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the mgrepl provider did not ask the other nodes in time"),
					 errhint("See the server log, and try again.")));
		mgrepl_sleep(POLL_MS, MG_WAIT_PROVIDER);
	}
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	*survey = shared->survey;
	LWLockRelease(mgrepl_shared->status_lock);
	return survey;
}

uint64
mgrepl_survey_request(char address[MG_ADDRESS_BYTES_MAX])
{
	uint64		number = pg_atomic_read_u64(&shared->requested);

	if (number == pg_atomic_read_u64(&shared->answered))
		return 0;
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	strlcpy(address, shared->address, MG_ADDRESS_BYTES_MAX);
	LWLockRelease(mgrepl_shared->status_lock);
	return number;
}

/* The caller holds status_lock. */
static void
store_result(mg_resume_result result, const char *problem, const char *hint)
{
	MgSurvey   *survey = &shared->survey;

	memset(survey, 0, sizeof(*survey));
	survey->result = result;
	if (result != MG_RESUME_REFUSED)
		return;
	strlcpy(survey->problem, problem, sizeof(survey->problem));
	strlcpy(survey->hint, hint, sizeof(survey->hint));
}

/* Likewise. */
static void
store_node(const mg_resume_report *report, const mg_view *voters, const mg_branch *containing)
{
	MgSurveyNode *node = &shared->survey.nodes[shared->survey.n_nodes++];
	int			voter = mg_view_find_voter_name(voters, report->name);

	node->report = *report;
	node->has_taken_over = containing != NULL && containing->id == report->branch;
	if (voter >= 0)
		strlcpy(node->sql_address, voters->members[voter].sql_address, sizeof(node->sql_address));
}

void
mgrepl_survey_publish(uint64 number, const mg_resume *check, const mg_branch *containing)
{
	const mg_resume_report *last_resort = mg_resume_last_resort(check);
	const char *silent = mg_resume_silent_voter(check);

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	store_result(check->result, check->problem, check->hint);
	shared->survey.may_lose = check->may_lose;
	if (last_resort != NULL)
		strlcpy(shared->survey.last_resort, last_resort->name, sizeof(shared->survey.last_resort));
	if (silent != NULL)
		strlcpy(shared->survey.silent, silent, sizeof(shared->survey.silent));

	/* If a node has a copy, its answer is not reliable. */
	for (int i = 0; i < check->n_nodes && !mg_resume_has_met_copy(check); i++)
		if (check->nodes[i].has_answered)
			store_node(&check->nodes[i].report, &check->voters, containing);
	LWLockRelease(mgrepl_shared->status_lock);
	pg_atomic_write_u64(&shared->answered, number);
}

void
mgrepl_survey_refuse(uint64 number, const char *problem, const char *hint)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	store_result(MG_RESUME_REFUSED, problem, hint);
	LWLockRelease(mgrepl_shared->status_lock);
	pg_atomic_write_u64(&shared->answered, number);
}
