/*
 * pg/storage/gaps.h - why this node may lack commits that it has acknowledged.
 *
 * A commit waits for the writeset logs of a majority, and not for the WAL.  mgrepl.resume() uses
 * these notes to decide whether it could lose one.  They survive restarts, and end when the node
 * has caught up with a cluster.  A backup has none of its source's notes.
 *
 * These functions access files, and only log a failure.
 */
#ifndef MGREPL_STORAGE_GAPS_H
#define MGREPL_STORAGE_GAPS_H

#include "postgres.h"

typedef enum MgGap
{
	MG_GAP_CRASH = 0,			/* a crash may have taken commits out of the data */
	MG_GAP_BACKUP,				/* the data was recovered from a base backup */
	MG_GAP_LOG,					/* the writeset log is a replacement for a lost one */
	MG_GAP_COUNT
} MgGap;

/* Postmaster, before each recovery: notes a crash or a backup. */
extern void mgrepl_gaps_before_start(void);

extern void mgrepl_gap_set(MgGap gap, bool exists);
extern bool mgrepl_gap_exists(MgGap gap);

#endif							/* MGREPL_STORAGE_GAPS_H */
