/*
 * pg/node/survey.h - asks the other nodes for their state, without a majority and without a login.
 *
 * A survey is the first step of mgrepl.resume() (core/resume.h), and changes nothing on any node.
 * It is not a cluster command, so it delays none.  Concurrent sessions share one survey.
 */
#ifndef MGREPL_NODE_SURVEY_H
#define MGREPL_NODE_SURVEY_H

#include "postgres.h"

#include "core/resume.h"

typedef struct MgSurveyNode
{
	mg_resume_report report;
	char		sql_address[MG_ADDRESS_BYTES_MAX];	/* empty if unknown */
	bool		has_taken_over; /* it is on another branch, which has all of this node's commits */
} MgSurveyNode;

typedef struct MgSurvey
{
	mg_resume_result result;	/* what mgrepl.resume() would find; never PENDING */
	bool		may_lose;		/* with READY: only if the operator accepts a loss */
	char		problem[MG_REASON_BYTES_MAX];	/* with REFUSED */
	char		hint[MG_REASON_BYTES_MAX];
	char		last_resort[MG_NAME_BYTES_MAX]; /* see mg_resume_last_resort(); empty if none */
	char		silent[MG_NAME_BYTES_MAX];	/* a data voter that has not answered, or empty */
	int			n_nodes;		/* those that have answered; 0 if this node may not ask */
	MgSurveyNode nodes[MG_RESUME_NODES_MAX];	/* the first is this node */
} MgSurvey;

extern Size mgrepl_survey_shmem_size(void);
extern void mgrepl_survey_shmem_init(void);

/*
 * Returns a palloc'd survey that has begun after this call, which takes a few seconds.  It also
 * asks "address" unless that is empty.  Raises an error if the provider does not answer in time.
 */
extern MgSurvey *mgrepl_survey_take(const char *address);

/* Provider: returns the number of the latest request, or 0 if that has been answered. */
extern uint64 mgrepl_survey_request(char address[MG_ADDRESS_BYTES_MAX]);

/*
 * Provider: answers the requests up to "number", with a check that has just ended or a refusal.
 * "containing" is another branch that is known to have all of this node's commits, or NULL.
 */
extern void mgrepl_survey_publish(uint64 number, const mg_resume *check,
								  const mg_branch *containing);
extern void mgrepl_survey_refuse(uint64 number, const char *problem, const char *hint);

#endif							/* MGREPL_NODE_SURVEY_H */
