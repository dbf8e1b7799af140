/*
 * pg/condition/list.c - see list.h.
 */
#include "postgres.h"

#include "pg/condition/gate.h"
#include "pg/condition/list.h"

static MgConditionSet
without_symptoms(MgConditionSet conditions)
{
	MgConditionSet symptoms = 0;
	bool		has_cause = false;

	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
	{
		const MgConditionRow *row = &mgrepl_condition_table[condition];

		if ((conditions & MG_COND_BIT(condition)) == 0)
			continue;
		has_cause |= row->is_cause || row->blocks_start;
		if (row->is_symptom)
			symptoms |= MG_COND_BIT(condition);
	}
	return has_cause ? conditions & ~symptoms : conditions;
}

List *
mgrepl_conditions_append(List *findings, MgCondition condition, const char *detail)
{
	MgFinding  *finding = palloc(sizeof(MgFinding));

	mgrepl_finding_make(finding, condition, (MgEvidence) {.detail = detail});
	return lappend(findings, finding);
}

static List *
append_own(List *findings, MgCondition condition)
{
	const MgConditionRow *row = &mgrepl_condition_table[condition];
	int			n = row->scope == MG_SCOPE_OF_DATABASE ? MG_DATABASE_FINDINGS_MAX + 1 : 1;
	MgFinding  *raised;

	if (row->test != NULL || row->test_member != NULL)
		return mgrepl_conditions_append(findings, condition,
										row->describe != NULL ? row->describe() : NULL);
	raised = palloc(n * sizeof(MgFinding));
	n = mgrepl_condition_findings(condition, raised, n);
	for (int i = 0; i < n; i++)
		findings = lappend(findings, &raised[i]);
	return findings;
}

static List *
append_reported(List *findings, MgCondition condition, MgConditionReport *report)
{
	int			before = list_length(findings);

	for (int i = 0; i < report->n_findings; i++)
		if (report->findings[i].condition == condition)
			findings = lappend(findings, &report->findings[i]);
	if (list_length(findings) == before)
		findings = mgrepl_conditions_append(findings, condition, NULL);
	return findings;
}

/* "report" is NULL for this node. */
static List *
list_findings(MgConditionSet conditions, MgConditionReport *report)
{
	List	   *findings = NIL;

	conditions = without_symptoms(conditions);
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
		if ((conditions & MG_COND_BIT(condition)) != 0)
			findings = report == NULL ? append_own(findings, condition) :
				append_reported(findings, condition, report);
	return findings;
}

List *
mgrepl_conditions_here(void)
{
	return list_findings(mgrepl_node_conditions(), NULL);
}

List *
mgrepl_conditions_of(const MgMemberInfo *member)
{
	MgConditionSet conditions = mgrepl_member_conditions(member);
	MgConditionReport *report;

	if (member->self)
		return list_findings(conditions, NULL);

	/* Everything else that is known about a silent member is out of date. */
	if ((conditions & MG_COND_BIT(MG_COND_SILENT)) != 0)
		return mgrepl_conditions_append(NIL, MG_COND_SILENT, NULL);

	/* So is what a node outside the primary component knows about the others. */
	if (!mgrepl_node_takes_work())
		return NIL;
	report = palloc(sizeof(MgConditionReport));
	mgrepl_condition_report_get(member->id, report);
	return list_findings(conditions, report);
}
