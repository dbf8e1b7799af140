/*
 * pg/sst/timeline.h - WAL of its own for a server whose data is a copy of a member's.
 *
 * The copy has the donor's WAL.  A server that went on in its timeline would write files
 * whose names this node's archive can know from its earlier data, or from an earlier copy.
 * So the recovery of a copy ends in a new timeline, whose number this node has never used,
 * nor the one before it: a recovery of what was here earlier looks for the next number, does
 * not find it, and ends where that data has ended.  identity.c chooses the number.
 */
#ifndef MGREPL_TIMELINE_H
#define MGREPL_TIMELINE_H

#include "postgres.h"

#include "access/xlogdefs.h"

/*
 * At its next start, the data directory `data` recovers into this timeline, unless it is there
 * already.  It then stops offering earlier timelines to its followers.  Durable, or an error.
 */
extern void mgrepl_timeline_request(const char *data, TimeLineID timeline);

/* The number before the timeline that is requested for this data directory, or 0. */
extern TimeLineID mgrepl_timeline_last_taken(void);

/* From _PG_init: a copy is recovered in this way. */
extern void mgrepl_timeline_install(void);

/* After recovery: was this start to change the timeline, and has it failed to finish that? */
extern bool mgrepl_timeline_was_requested(void);
extern bool mgrepl_timeline_was_missed(void);

#endif							/* MGREPL_TIMELINE_H */
