/*
 * pg/cron/schedule.c - see schedule.h.
 *
 * pg_cron has validated the schedule and has decided that the job is due.  The fields for the day
 * are therefore not needed; their meaning depends on the version and the settings of pg_cron.  A
 * field that is not understood matches every value, so no run is taken for an earlier one.
 */
#include "postgres.h"

#include <ctype.h>

#include "datatype/timestamp.h"
#include "utils/guc.h"

#include "pg/cron/schedule.h"

#define BLANKS		" \t\n"
#define ANY_VALUE	PG_UINT64_MAX

/* Daylight saving time can omit an hour on one day. */
#define LOOK_BACK_MINUTES	(2 * HOURS_PER_DAY * MINS_PER_HOUR)

/* Returns -1 unless *at points to a number from 0 to max. */
static int
read_number(const char **at, int max)
{
	char	   *end;
	long		number;

	if (!isdigit((unsigned char) **at))
		return -1;
	number = strtol(*at, &end, 10);
	*at = end;
	return number <= max ? (int) number : -1;
}

/* Returns one bit for each value in a list such as "1,10-20/5". */
static uint64
read_field(const char *at, int max)
{
	uint64		values = 0;

	do
	{
		int			first = 0;
		int			last = max;
		int			step = 1;

		if (*at == '*')
			at++;
		else
			first = last = read_number(&at, max);
		if (*at == '-')
		{
			at++;
			last = read_number(&at, max);
		}
		if (*at == '/')
		{
			at++;
			step = read_number(&at, max);
		}
		if (first < 0 || last < first || step < 1)
			return ANY_VALUE;
		for (int value = first; value <= last; value += step)
			values |= UINT64CONST(1) << value;
	} while (*at++ == ',');
	return values;
}

static pg_time_t
latest_match(uint64 minutes, uint64 hours, pg_time_t now)
{
	/* pg_cron has this setting from version 1.5 on. */
	const char *name = GetConfigOption("cron.timezone", true, false);
	pg_tz	   *zone = pg_tzset(name != NULL ? name : "GMT");
	pg_time_t	minute = now - now % SECS_PER_MINUTE;

	for (pg_time_t back = 0; zone != NULL && back <= LOOK_BACK_MINUTES; back++)
	{
		pg_time_t	candidate = minute - back * SECS_PER_MINUTE;
		const struct pg_tm *tm = pg_localtime(&candidate, zone);

		if (tm != NULL && ((minutes >> tm->tm_min) & (hours >> tm->tm_hour) & 1) != 0)
			return candidate;
	}
	return minute;
}

pg_time_t
mgrepl_cron_scheduled_time(const char *schedule, pg_time_t now)
{
	const char *first = schedule + strspn(schedule, BLANKS);
	const char *second = first;
	int			seconds = read_number(&second, SECS_PER_MINUTE);

	if (seconds > 0 && pg_strncasecmp(second + strspn(second, BLANKS), "second", 6) == 0)
		return now - now % seconds;

	/* @reboot and @restart */
	if (strncmp(first, "@re", 3) == 0)
		return 0;

	/* All other names except @hourly mean midnight. */
	if (first[0] == '@')
		return latest_match(1, first[1] == 'h' ? ANY_VALUE : 1, now);
	second = first + strcspn(first, BLANKS);
	second += strspn(second, BLANKS);
	return latest_match(read_field(first, MINS_PER_HOUR - 1),
						read_field(second, HOURS_PER_DAY - 1), now);
}
