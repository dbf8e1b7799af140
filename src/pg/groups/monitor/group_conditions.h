/*
 * pg/groups/monitor/group_conditions.h - the conditions that the node groups report.
 *
 * The worker of each database reads the view mgrepl.conditions of its groups, and keeps the rows in
 * shared memory.  So a reader needs no database and never waits for a group.  A group that does not
 * answer has no rows.  The table holds 8 rows for each group, faults first, and 128 in all.
 */
#ifndef MGREPL_GROUPS_GROUP_CONDITIONS_H
#define MGREPL_GROUPS_GROUP_CONDITIONS_H

#include "postgres.h"

#include "lib/stringinfo.h"

extern Size mgrepl_group_conditions_shmem_size(void);
extern void mgrepl_group_conditions_shmem_init(void);

/*
 * Appends the rows of mgrepl.stat_group_conditions as a JSON array in UTF-8.  Without details, they
 * have only names and fixed texts.  Takes status_lock.
 */
extern void mgrepl_group_conditions_json(StringInfo to, bool with_details);

#endif							/* MGREPL_GROUPS_GROUP_CONDITIONS_H */
