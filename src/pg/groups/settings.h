/*
 * pg/groups/settings.h - the settings of a session that also apply in the groups.
 *
 * These are lock_timeout, TimeZone, bytea_output, lc_monetary, lc_numeric and lc_time.  The formats
 * of dates, intervals and floats are fixed instead, because rows travel as text.
 */
#ifndef MGREPL_GROUPS_SETTINGS_H
#define MGREPL_GROUPS_SETTINGS_H

#include "postgres.h"

#include "lib/stringinfo.h"

#define MG_GROUP_SETTINGS	6

/* The values in a group's transaction.  Zeros mean those that the connection starts with. */
typedef struct MgGroupSettings
{
	bool		is_unknown;		/* set this after a rollback to a savepoint */
	char	   *changed[MG_GROUP_SETTINGS];
} MgGroupSettings;

/* libpq's "options" for a session's connections.  Only the first call can raise an error. */
extern const char *mgrepl_group_settings_options(void);

/* Appends the SET LOCAL commands that give the group this session's current values. */
extern void mgrepl_group_settings_update(MgGroupSettings *group, StringInfo message);

/* Call this when the group's transaction has ended. */
extern void mgrepl_group_settings_reset(MgGroupSettings *group);

#endif							/* MGREPL_GROUPS_SETTINGS_H */
