/*
 * pg/util/zones.h - fingerprints of this machine's time zone rules, for comparison between nodes.
 *
 * They depend only on the UTC offsets that the rules give, and not on the format of the files.
 */
#ifndef MGREPL_ZONES_H
#define MGREPL_ZONES_H

#include "postgres.h"

#include "pgtime.h"

/* Other releases compare this value, so its definition must not change. */
extern uint32 mgrepl_zone_hash(const pg_tz *zone);

/* Returns the zone that has a file of this name, or NULL.  A process reads each zone only once. */
extern pg_tz *mgrepl_zone_find(const char *name);

/* The release of the time zone database, such as "2025b", or "unknown".  The result is palloc'd. */
extern char *mgrepl_zones_release(void);

typedef struct MgZoneFiles
{
	uint64		stamp;			/* changes with any file; never 0 */
	pg_time_t	changed_at;		/* of the file that has changed last */
} MgZoneFiles;

extern MgZoneFiles mgrepl_zones_inspect_files(void);

/* Describes the rules of all zones in one line, as their files have them.  It is palloc'd. */
extern char *mgrepl_zones_summary(void);

/*
 * The same for the rules that this process uses, with a zone whose file has other rules now.  A new
 * process uses those of the postmaster for the zones that the server's settings have ever named.
 * This loads all zones for good, so call it only in a process that is about to exit.
 */
extern char *mgrepl_zones_summary_in_use(void);

#endif							/* MGREPL_ZONES_H */
