/*
 * pg/isolation/settings.h - the settings that an isolated server does not inherit.
 */
#ifndef MGREPL_ISOLATION_SETTINGS_H
#define MGREPL_ISOLATION_SETTINGS_H

#include "postgres.h"

/*
 * Postmaster, before a recovery.  Resets the settings in this process and in postgresql.auto.conf.
 * The original's values therefore do not return when the isolation ends, and the operator can
 * choose others.
 */
extern void mgrepl_isolation_reset_settings(void);

#endif							/* MGREPL_ISOLATION_SETTINGS_H */
