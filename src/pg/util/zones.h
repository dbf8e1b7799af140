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

/* Describes all zones in one line.  Reads all their files if any has changed. */
extern const char *mgrepl_zones_summary(void);

#endif							/* MGREPL_ZONES_H */
