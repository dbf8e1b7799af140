/*
 * pg/admin/group_report.h - the last check of each node group, for mgrepl.stat_groups and HTTP.
 *
 * It is kept in shared memory, so a reader needs no database and never waits for a group.
 */
#ifndef MGREPL_ADMIN_GROUP_REPORT_H
#define MGREPL_ADMIN_GROUP_REPORT_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

/* In the order of the columns of mgrepl.stat_groups. */
#define MGREPL_GROUP_FIGURES 6
extern const struct MgGroupFigure
{
	const char *name;
	const char *description;
}			mgrepl_group_figures[MGREPL_GROUP_FIGURES];

typedef struct MgGroupReport
{
	Oid			database;		/* invalid in a free entry */
	int64		checked_us;		/* by the monotonic clock */
	char		database_name[NAMEDATALEN]; /* the texts are in UTF-8 */
	char		name[NAMEDATALEN];
	char		error[256];
	int64		figures[MGREPL_GROUP_FIGURES];	/* -1 if unknown */
} MgGroupReport;

extern Size mgrepl_group_report_shmem_size(void);
extern void mgrepl_group_report_shmem_init(void);

/* Removes the reports of the current database. */
extern void mgrepl_group_reports_forget(void);

/* Copies of the reports of all databases.  Takes status_lock. */
extern List *mgrepl_group_reports(void);

/* Appends them as a JSON array, without unknown figures. */
extern void mgrepl_group_reports_json(StringInfo to, bool with_errors);

#endif							/* MGREPL_ADMIN_GROUP_REPORT_H */
