/*
 * bgworkers/provider/volumes.h - tracks the free disk space of all members (decision 0060).
 */
#ifndef MGREPL_PROVIDER_VOLUMES_H
#define MGREPL_PROVIDER_VOLUMES_H

#include "postgres.h"

#include "core/buf.h"

/* This node's volumes, as last measured */
typedef struct MgOwnSpace
{
	int64		room;			/* free bytes above the reserve, on the fullest volume */
	bool		is_ample;		/* each has enough space to go on without a full member */
	int64		shortage;		/* bytes that it lacks to return after stepping aside, or 0 */
	char		short_path[128];	/* a directory on the volume that lacks them */
} MgOwnSpace;

extern const MgOwnSpace *mgrepl_volumes_own(void);

/* Is this node full, while no majority of the present data members has room? */
extern bool mgrepl_volumes_block_writes(void);

/* Takes the question of a node that has stepped aside, or the answer.  Ignores other messages. */
extern void mgrepl_volumes_take_addressed(const char *bytes, size_t len);

extern void mgrepl_volumes_watch(void); /* once in each round, among its inputs */
extern void mgrepl_volumes_take_report(uint32_t member, mg_reader *r);	/* MG_REPORT_SPACE */
extern void mgrepl_volumes_publish(void);	/* after the members, under status_lock */
extern int64_t mgrepl_volumes_reserve(uint64_t volume_bytes);

#endif							/* MGREPL_PROVIDER_VOLUMES_H */
