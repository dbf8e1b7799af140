/*
 * pg/submit/stall_guard.c - see stall_guard.h.
 *
 * A trial cannot replace the refusal.  Messages have none, and a member that lacks the locale of a
 * database cannot connect to it in order to vote.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "storage/lwlock.h"

#include "pg/condition/gate.h"
#include "pg/condition/store.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/submit/stall_guard.h"
#include "pg/util/guc.h"
#include "pg/writeset/open_writeset.h"

#define CLOSES		MG_COND_BIT(MG_COND_UNFIT)
#define MAY_STALL \
	(CLOSES | MG_COND_BIT(MG_COND_VOLUME_UNAVAILABLE) | MG_COND_BIT(MG_COND_MISSING_FILES))
#define LACKS_XIDS	MG_COND_BIT(MG_COND_XID_LIMIT)
#define STALLED		MG_COND_BIT(MG_COND_APPLY_STALLED)

/*
 * A trial cannot protect a member that may wait already, and lag is the first sign of that.  But a
 * lagging member can also be merely slow, so it does not count towards a majority that would wait.
 */
#define BEHIND		(STALLED | MG_COND_BIT(MG_COND_LAGGING))

/* A data member that responds */
typedef struct Member
{
	uint32		id;
	uint32		weight;
	char		name[MG_NAME_BYTES_MAX];
	MgConditionSet certain;		/* its conditions that apply to this database */
	MgConditionSet possible;	/* with those whose databases it has not reported yet */
} Member;

typedef struct Members
{
	int			n;
	Member		at[MG_MEMBERS_MAX];
} Members;

static void
describe_member(Member *member, const MgMemberInfo *info, MgConditionSet all, uint32 database)
{
	MgConditionSet here;

	*member = (Member) {.id = info->id,.weight = info->weight};
	strlcpy(member->name, info->name, sizeof(member->name));
	member->certain = member->possible = all;
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
		if (mgrepl_condition_table[condition].scope == MG_SCOPE_OF_DATABASE)
			member->certain &= ~MG_COND_BIT(condition);
	if (mgrepl_conditions_reported_in(info->id, database, &here))
		member->certain = member->possible = member->certain | (all & here);
}

/* Finds no members if none has reported one of these conditions. */
static void
list_members(Members *members, MgConditionSet conditions)
{
	uint32		database;

	members->n = 0;
	if (likely((mgrepl_conditions_elsewhere() & conditions) == 0))
		return;
	database = mgrepl_database_number();
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		const MgMemberInfo *info = &mgrepl_shared->members[i];

		/* This node has already made the change, but without XIDs it cannot apply later ones. */
		MgConditionSet all = info->self ? mgrepl_conditions_raised() & LACKS_XIDS :
			mgrepl_member_conditions(info);

		if (info->role == MG_ROLE_DATA && (all & MG_COND_BIT(MG_COND_SILENT)) == 0)
			describe_member(&members->at[members->n++], info, all, database);
	}
	LWLockRelease(mgrepl_shared->status_lock);
}

/* Returns the member's finding for one of these conditions.  Its remedy is never empty. */
static MgFinding *
finding_of(const Member *member, MgConditionSet conditions)
{
	const MgConditionRow *row = mgrepl_conditions_first(conditions);
	MgEvidence	evidence = {.detail = row->finding,.database_name = mgrepl_database_name()};
	MgConditionReport *report = palloc(sizeof(MgConditionReport));
	MgFinding  *finding = palloc(sizeof(MgFinding));

	/* A report has only the first findings, so the row must stand in for the others. */
	mgrepl_finding_make(finding, mgrepl_condition_by_code(row->code), evidence);
	mgrepl_condition_report_get(member->id, report);
	for (int i = 0; i < report->n_findings; i++)
	{
		const MgFinding *reported = &report->findings[i];

		if (reported->condition == finding->condition &&
			(reported->database_name[0] == '\0' ||
			 strcmp(reported->database_name, finding->database_name) == 0))
		{
			*finding = *reported;
			break;
		}
	}
	if (finding->remedy[0] == '\0')
		strlcpy(finding->remedy, row->remedy, sizeof(finding->remedy));
	return finding;
}

/* ---- refusals ---- */

/* Returns a member that has the condition "cause" if a majority would wait, or else NULL. */
static const Member *
stalls_majority(Members *members, MgConditionSet cause)
{
	const Member *affected = NULL;
	uint64		all = 0;
	uint64		waiting = 0;

	list_members(members, cause);
	for (int i = 0; i < members->n; i++)
	{
		const Member *member = &members->at[i];

		all += member->weight;
		if ((member->certain & (cause | STALLED)) != 0)
			waiting += member->weight;

		/* Only the other members have a report, in which finding_of() looks. */
		if ((member->certain & cause) != 0 && affected == NULL &&
			member->id != mgrepl_shared->self_id)
			affected = member;
	}
	return waiting * 2 > all ? affected : NULL;
}

static const char *
names_with(const Members *members, MgConditionSet cause)
{
	StringInfoData names;

	initStringInfo(&names);
	for (int i = 0; i < members->n; i++)
		if ((members->at[i].certain & cause) != 0)
			appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "", members->at[i].name);
	return names.data;
}

/* The end of a prepared transaction must not be ordered after a change that none can apply. */
static void
refuse_if_out_of_xids(void)
{
	Members		members;
	const Member *affected = stalls_majority(&members, LACKS_XIDS);
	const MgFinding *finding;

	if (likely(affected == NULL))
		return;
	finding = finding_of(affected, LACKS_XIDS);
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("cannot commit changes while transaction ID wraparound is imminent on %s",
					names_with(&members, LACKS_XIDS)),
			 errdetail("A majority of the nodes would stop applying. "
					   "Node \"%s\" has condition \"%s\" (%s).", affected->name,
					   mgrepl_condition_table[finding->condition].code, finding->detail),
			 errhint("On node \"%s\": %s", affected->name, finding->remedy),
			 mgrepl_errfinal()));
}

static void
refuse_if_closed(void)
{
	Members		members;
	const Member *closed = stalls_majority(&members, CLOSES);
	const MgFinding *finding;

	if (likely(closed == NULL))
		return;
	finding = finding_of(closed, CLOSES);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot change database \"%s\" while it is closed on %s",
					mgrepl_database_name(), names_with(&members, CLOSES)),
			 errdetail("A majority of the nodes would stop applying in all databases. "
					   "Node \"%s\" has condition \"%s\" (%s).", closed->name,
					   mgrepl_condition_table[finding->condition].code, finding->detail),
			 errhint("On node \"%s\": %s", closed->name, finding->remedy),
			 mgrepl_errfinal()));
}

/*
 * A member can always connect to the main database.  If that is closed, only changes of tables are
 * certain to wait, and a trial decides about other transactions.
 */
void
mgrepl_stall_guard_check_transaction(void)
{
	refuse_if_out_of_xids();
	if (mgrepl_confirm != MG_CONFIRM_NEVER &&
		(mgrepl_open.at.n_tables > 0 || mgrepl_database_number() != 0))
		refuse_if_closed();
}

bool
mgrepl_stall_guard_permits_message(void)
{
	Members		members;

	return mgrepl_database_number() == 0 || stalls_majority(&members, CLOSES) == NULL;
}

void
mgrepl_stall_guard_check_message(void)
{
	if (mgrepl_database_number() != 0)
		refuse_if_closed();
}

/* ---- trials ---- */

/* If all affected members wait already, a trial would protect none, and could only time out. */
bool
mgrepl_stall_guard_needs_trial(void)
{
	Members		members;
	uint64		all = 0;
	uint64		doubtful = 0;
	bool		protects = false;

	list_members(&members, MAY_STALL);
	for (int i = 0; i < members.n; i++)
	{
		MgConditionSet conditions = members.at[i].possible;

		all += members.at[i].weight;
		if ((conditions & (MAY_STALL | STALLED)) != 0)
			doubtful += members.at[i].weight;
		protects |= (conditions & MAY_STALL) != 0 && (conditions & BEHIND) == 0;
	}
	return protects && doubtful * 2 > all;
}

const char *
mgrepl_stall_guard_hint(const char *node)
{
	Members		members;

	list_members(&members, MAY_STALL);
	for (int i = 0; i < members.n; i++)
	{
		const Member *member = &members.at[i];
		MgConditionSet causes = (member->certain & CLOSES) != 0 ? CLOSES :
			member->possible & MAY_STALL;
		const MgFinding *finding;

		if (strcmp(member->name, node) != 0 || causes == 0)
			continue;
		finding = finding_of(member, causes);
		return psprintf("The cause can be condition \"%s\" of that node (%s). %s",
						mgrepl_condition_table[finding->condition].code, finding->detail,
						finding->remedy);
	}
	return NULL;
}
