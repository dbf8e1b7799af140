/*
 * pg/cron/schedule.h - the time for which a run of a pg_cron job was scheduled.
 *
 * pg_cron does not pass that time to the job, and can start a run late.
 */
#ifndef MGREPL_CRON_SCHEDULE_H
#define MGREPL_CRON_SCHEDULE_H

#include "postgres.h"

#include "pgtime.h"

/*
 * Returns the latest time up to "now" that matches the minute and hour of the schedule.  For a
 * schedule of N seconds, returns the latest multiple of N.  Returns 0 for @reboot.
 */
extern pg_time_t mgrepl_cron_scheduled_time(const char *schedule, pg_time_t now);

#endif							/* MGREPL_CRON_SCHEDULE_H */
