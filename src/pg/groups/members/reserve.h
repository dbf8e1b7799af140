/*
 * pg/groups/members/reserve.h - keeps a member's last connection slots from query nodes' sessions.
 *
 * A query node can have more sessions than a member has slots.  Without a reserve, they would lock
 * out the workers that resolve commits and check the group, state transfers, and monitoring.
 */
#ifndef MGREPL_GROUPS_MEMBERS_RESERVE_H
#define MGREPL_GROUPS_MEMBERS_RESERVE_H

#include "postgres.h"

#include "libpq/libpq-be.h"

/*
 * Call after authentication.  Refuses a session's connection with SQLSTATE 53300 unless sessions
 * leave 5 % of max_connections to others, and two slots stay free.  PostgreSQL's own reserved
 * slots count for neither.
 */
extern void mgrepl_link_reserve_start_session(const Port *port);

#endif							/* MGREPL_GROUPS_MEMBERS_RESERVE_H */
