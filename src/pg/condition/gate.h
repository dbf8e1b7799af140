/*
 * pg/condition/gate.h - decides from the table whether a node offers a service.
 *
 * "services" is a set of MG_SERVE_* values, all of which are needed.  Except for
 * mgrepl_node_require(), these functions take no LWLock, raise no error and need no transaction.
 */
#ifndef MGREPL_CONDITION_GATE_H
#define MGREPL_CONDITION_GATE_H

#include "pg/condition/table.h"

/* ---- this node ---- */

/* The conditions that forbid one of the services, for this process and its database */
extern MgConditionSet mgrepl_node_obstacles(uint32 services);

static inline bool
mgrepl_node_may(uint32 services)
{
	return mgrepl_node_obstacles(services) == 0;
}

/* The same for a client's session.  Data of no cluster is served unless it is being replaced. */
extern bool mgrepl_session_may(uint32 services);

/* Is this node a member that can become current, so that its work for the cluster will end? */
extern bool mgrepl_node_serves(void);

/*
 * MG_SERVE_WORK is work for the whole cluster that any member could do, such as the run of a job.
 * A condition that permits writes forbids it only while another member offers it.  Work on a node's
 * own data needs only mgrepl_node_takes_work().
 *
 * Returns true if this node could do such work, but should leave it to another member.  That member
 * may lack the job or the subscription.  In that case, the caller does the work itself after it has
 * waited for MG_DEFER_WORK_MS.
 */
extern bool mgrepl_node_defers_work(void);

#define MG_DEFER_WORK_MS	15000

/* Raises an error that names the first obstacle to this one service, if there is any. */
extern void mgrepl_node_require(uint32 service);

/* The first of some conditions, and the SQLSTATE of a refusal because of them */
extern const MgConditionRow *mgrepl_conditions_first(MgConditionSet conditions);
extern int	mgrepl_conditions_sqlstate(MgConditionSet conditions);

/* All conditions of this node, except those that only test_member finds */
extern MgConditionSet mgrepl_node_conditions(void);

/* What a condition of this node forbids now, given the services of the other members */
extern uint32 mgrepl_condition_forbids_now(MgCondition condition);

/* ---- any member of the view, including this node ---- */

extern MgConditionSet mgrepl_member_conditions(const MgMemberInfo *member);

/*
 * The services that it offers in all databases.  An arbitrator offers none.  Conditions that yield
 * count in full, so that no member relies on one that serves only as a last resort.
 */
extern uint32 mgrepl_member_services(const MgMemberInfo *member);

static inline bool
mgrepl_member_may(const MgMemberInfo *member, uint32 services)
{
	return (mgrepl_member_services(member) & services) == services;
}

#endif							/* MGREPL_CONDITION_GATE_H */
