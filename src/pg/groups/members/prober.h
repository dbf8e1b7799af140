/*
 * pg/groups/members/prober.h - keeps the shared table of members (pg/node/group_members.h) current.
 *
 * The prober is a background worker of its own in each database with node groups, so neither it nor
 * the periodic jobs can delay the other.  It probes all members concurrently.
 */
#ifndef MGREPL_GROUPS_MEMBERS_PROBER_H
#define MGREPL_GROUPS_MEMBERS_PROBER_H

#include "postgres.h"

#include "foreign/foreign.h"

/* Starts to watch a group, or notices that it was altered.  Needs a transaction. */
extern void mgrepl_prober_watch(const ForeignServer *server);

/* Stops watching all groups except for these servers. */
extern void mgrepl_prober_keep(const List *servers);

/* Advances all probes and publishes the results.  Returns the milliseconds until the next step. */
extern long mgrepl_prober_step(void);

#endif							/* MGREPL_GROUPS_MEMBERS_PROBER_H */
