/*
 * pg/node/debug_point.h - steps of a commit at which a test can stop a process.
 *
 * They exist where PostgreSQL was configured with --enable-cassert, and cost nothing
 * elsewhere.  There a test makes itself the functions, in any session:
 *
 *	 CREATE FUNCTION pg_temp.stop(point text) RETURNS void LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_stop';
 *	 CREATE FUNCTION pg_temp.go(point text) RETURNS void LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_go';
 *	 CREATE FUNCTION pg_temp.who(point text) RETURNS int LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_who';
 *
 * From stop() to go() whoever comes to that point of this node waits there, deaf to
 * signals but for those that kill; who() is one that does, or NULL.
 */
#ifndef MGREPL_DEBUG_POINT_H
#define MGREPL_DEBUG_POINT_H

#include "postgres.h"
#include "port/atomics.h"

typedef enum MgDebugPoint
{
	MG_POINT_SUBMIT,			/* a session: nothing has left it */
	MG_POINT_TURN,				/* a session: its place is known, all before it is committed; it is not */
	MG_POINT_COMMITTED,			/* a session: it is visible; who comes next does not know yet */
	MG_POINT_DRAFT,				/* a draft is applied; this node has not voted */
	MG_POINT_APPLIED,			/* an applier: the rows are written, and not committed */
	MG_POINT_APPLIER_TURN,
	MG_POINT_APPLIER_COMMITTED,
	MG_POINT_COUNT
} MgDebugPoint;

#ifdef USE_ASSERT_CHECKING

typedef struct MgDebugStop
{
	pg_atomic_uint32 stops;		/* 1: who comes here waits [atomic] */
	pg_atomic_uint32 pid;		/* of one that does, 0: nobody [atomic] */
} MgDebugStop;

extern void mgrepl_debug_point(MgDebugPoint point);
#define MG_DEBUG_POINT(point)	mgrepl_debug_point(point)
#else
#define MG_DEBUG_POINT(point)	((void) 0)
#endif

#endif							/* MGREPL_DEBUG_POINT_H */
