/*
 * pg/condition/store.c - see store.h.
 *
 * Each condition has one fixed place, for the finding that concerns the whole node.  Findings in
 * single databases share the places after those.
 */
#include "postgres.h"

#include "storage/shmem.h"

#include "pg/condition/store.h"

#define REPORTS_MAX		(2 * MG_MEMBERS_MAX)

typedef struct StoredReport
{
	uint32		member;			/* 0: the place is free */
	uint64		serial;
	MgConditionReport report;
} StoredReport;

typedef struct Store
{
	slock_t		mutex;
	pg_atomic_uint64 raised;	/* MgConditionSet [lock: mutex; read without it] */
	pg_atomic_uint32 elsewhere; /* [atomic] */
	pg_atomic_uint64 reported;	/* MgConditionSet of the other members [atomic] */
	MgFinding	findings[MG_FINDINGS_MAX];	/* MG_COND_NONE marks a free one [lock: mutex] */
	uint64		serial;			/* of the latest report [lock: mutex] */
	StoredReport reports[REPORTS_MAX];	/* [lock: mutex] */
} Store;

static Store *store = NULL;

Size
mgrepl_conditions_shmem_size(void)
{
	return MAXALIGN(sizeof(Store));
}

void
mgrepl_conditions_shmem_init(void)
{
	bool		found;

	store = ShmemInitStruct("mgrepl conditions", sizeof(Store), &found);
	if (found)
		return;
	memset(store, 0, sizeof(Store));
	SpinLockInit(&store->mutex);
	pg_atomic_init_u64(&store->raised, 0);
	pg_atomic_init_u32(&store->elsewhere, 0);
	pg_atomic_init_u64(&store->reported, 0);
	for (int i = 0; i < MG_FINDINGS_MAX; i++)
		store->findings[i].condition = MG_COND_NONE;
}

/* Control characters are replaced too, so that a name cannot add a line to doctor's output. */
static void
copy_ascii(char *to, const char *text, size_t size)
{
	strlcpy(to, text != NULL ? text : "", size);
	for (; *to != '\0'; to++)
		if (IS_HIGHBIT_SET(*to))
			*to = '?';
		else if (*to < ' ')
			*to = ' ';
}

void
mgrepl_finding_make(MgFinding *finding, MgCondition condition, MgEvidence evidence)
{
	finding->condition = condition;
	finding->database = evidence.database;
	copy_ascii(finding->database_name, evidence.database_name, sizeof(finding->database_name));
	copy_ascii(finding->detail, evidence.detail, sizeof(finding->detail));
	copy_ascii(finding->remedy, evidence.remedy, sizeof(finding->remedy));
	copy_ascii(finding->command, evidence.command, sizeof(finding->command));
}

/* ---- this node ---- */

MgConditionSet
mgrepl_conditions_raised(void)
{
	return pg_atomic_read_u64(&store->raised);
}

/* Returns the place that a finding has or would get.  The caller holds the mutex. */
static MgFinding *
place_of(MgCondition condition, Oid database)
{
	MgFinding  *place = &store->findings[condition];

	for (int i = MG_COND_COUNT; OidIsValid(database) && i < MG_FINDINGS_MAX; i++)
	{
		MgFinding  *other = &store->findings[i];

		if (other->condition == condition && other->database == database)
			return other;
		if (other->condition == MG_COND_NONE)
			place = other;
	}
	return place;
}

bool
mgrepl_condition_raise(MgCondition condition, MgEvidence evidence)
{
	MgFinding	finding;
	MgFinding  *place;
	bool		is_new;

	MG_ASSERT(mgrepl_condition_table[condition].test == NULL);
	mgrepl_finding_make(&finding, condition, evidence);
	SpinLockAcquire(&store->mutex);
	place = place_of(condition, evidence.database);
	if (place == &store->findings[condition])
	{
		finding.database = InvalidOid;
		finding.database_name[0] = '\0';
	}
	is_new = place->condition == MG_COND_NONE;
	*place = finding;
	pg_atomic_write_u64(&store->raised, mgrepl_conditions_raised() | MG_COND_BIT(condition));
	SpinLockRelease(&store->mutex);
	return is_new;
}

static bool
remove_findings(MgCondition condition, bool everywhere, Oid database)
{
	bool		removed = false;
	bool		remains = false;

	if ((mgrepl_conditions_raised() & MG_COND_BIT(condition)) == 0)
		return false;
	SpinLockAcquire(&store->mutex);
	for (int i = 0; i < MG_FINDINGS_MAX; i++)
	{
		MgFinding  *finding = &store->findings[i];

		if (finding->condition == condition && (everywhere || finding->database == database))
		{
			finding->condition = MG_COND_NONE;
			removed = true;
		}
		remains |= finding->condition == condition;
	}
	if (!remains)
		pg_atomic_write_u64(&store->raised, mgrepl_conditions_raised() & ~MG_COND_BIT(condition));
	SpinLockRelease(&store->mutex);
	return removed;
}

bool
mgrepl_condition_clear(MgCondition condition)
{
	return remove_findings(condition, true, InvalidOid);
}

bool
mgrepl_condition_clear_in(MgCondition condition, Oid database)
{
	return remove_findings(condition, false, database);
}

void
mgrepl_condition_set(MgCondition condition, bool holds, MgEvidence evidence)
{
	if (holds)
		(void) mgrepl_condition_raise(condition, evidence);
	else
		(void) mgrepl_condition_clear_in(condition, evidence.database);
}

static void
unblock_start_except(MgCondition kept)
{
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
		if (condition != kept && mgrepl_condition_table[condition].blocks_start)
			(void) mgrepl_condition_clear(condition);
}

void
mgrepl_condition_block_start(MgCondition condition, MgEvidence evidence)
{
	MG_ASSERT(mgrepl_condition_table[condition].blocks_start);
	(void) mgrepl_condition_raise(condition, evidence);
	unblock_start_except(condition);
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	copy_ascii(mgrepl_shared->state_reason, evidence.detail, sizeof(mgrepl_shared->state_reason));
	LWLockRelease(mgrepl_shared->status_lock);
}

void
mgrepl_condition_unblock_start(void)
{
	unblock_start_except(MG_COND_NONE);
}

bool
mgrepl_condition_find(MgCondition condition, Oid database, MgFinding *finding)
{
	const MgFinding *place;
	bool		found;

	SpinLockAcquire(&store->mutex);
	place = place_of(condition, database);
	if (place->condition != condition)
		place = &store->findings[condition];
	found = place->condition == condition;
	if (found && finding != NULL)
		*finding = *place;
	SpinLockRelease(&store->mutex);
	return found;
}

int
mgrepl_condition_findings(MgCondition condition, MgFinding *findings, int max)
{
	int			n = 0;

	for (int i = 0; i < MG_FINDINGS_MAX && n < max; i++)
	{
		SpinLockAcquire(&store->mutex);
		if (store->findings[i].condition == condition)
			findings[n++] = store->findings[i];
		SpinLockRelease(&store->mutex);
	}
	return n;
}

int
mgrepl_condition_databases(MgCondition condition, Oid databases[MG_FINDINGS_MAX])
{
	int			n = 0;

	SpinLockAcquire(&store->mutex);
	for (int i = 0; i < MG_FINDINGS_MAX; i++)
		if (store->findings[i].condition == condition)
			databases[n++] = store->findings[i].database;
	SpinLockRelease(&store->mutex);
	return n;
}

/* ---- other members ---- */

/* Returns the member's report, or else the oldest.  The caller holds the mutex. */
static StoredReport *
report_place_of(uint32 member)
{
	StoredReport *oldest = &store->reports[0];

	for (int i = 0; i < REPORTS_MAX; i++)
	{
		if (store->reports[i].member == member)
			return &store->reports[i];
		if (store->reports[i].serial < oldest->serial)
			oldest = &store->reports[i];
	}
	return oldest;
}

static size_t
report_size(const MgConditionReport *report)
{
	return offsetof(MgConditionReport, findings) + report->n_findings * sizeof(MgFinding);
}

void
mgrepl_condition_report_put(uint32 member, const MgConditionReport *report)
{
	StoredReport *place;

	SpinLockAcquire(&store->mutex);
	place = report_place_of(member);
	place->member = member;
	place->serial = ++store->serial;
	memcpy(&place->report, report, report_size(report));
	SpinLockRelease(&store->mutex);
}

void
mgrepl_condition_report_get(uint32 member, MgConditionReport *report)
{
	const StoredReport *place;

	memset(report, 0, offsetof(MgConditionReport, findings));
	SpinLockAcquire(&store->mutex);
	place = report_place_of(member);
	if (place->member == member)
		memcpy(report, &place->report, report_size(&place->report));
	SpinLockRelease(&store->mutex);
}

MgConditionSet
mgrepl_conditions_reported(uint32 member, uint32 *forbids)
{
	const StoredReport *place;
	MgConditionSet conditions;

	SpinLockAcquire(&store->mutex);
	place = report_place_of(member);
	conditions = place->member == member ? place->report.conditions : 0;
	if (forbids != NULL)
		*forbids = place->member == member ? place->report.forbids : 0;
	SpinLockRelease(&store->mutex);
	return conditions;
}

bool
mgrepl_conditions_reported_in(uint32 member, uint32 database, MgConditionSet *found)
{
	const StoredReport *place;
	bool		is_known;

	*found = 0;
	SpinLockAcquire(&store->mutex);
	place = report_place_of(member);
	is_known = place->member == member;
	for (int i = 0; is_known && i < place->report.n_databases; i++)
	{
		const MgAffectedDatabase *affected = &place->report.databases[i];

		if (affected->is_all || affected->number == database)
			*found |= MG_COND_BIT(affected->condition);
	}
	SpinLockRelease(&store->mutex);
	return is_known;
}

void
mgrepl_conditions_set_elsewhere(MgConditionSet conditions)
{
	if (mgrepl_conditions_elsewhere() != conditions)
		pg_atomic_write_u64(&store->reported, conditions);
}

MgConditionSet
mgrepl_conditions_elsewhere(void)
{
	return pg_atomic_read_u64(&store->reported);
}

void
mgrepl_services_set_elsewhere(uint32 services)
{
	if (mgrepl_services_elsewhere() != services)
		pg_atomic_write_u32(&store->elsewhere, services);
}

uint32
mgrepl_services_elsewhere(void)
{
	return pg_atomic_read_u32(&store->elsewhere);
}
