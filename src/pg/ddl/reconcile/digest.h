/*
 * pg/ddl/reconcile/digest.h - do the nodes hold the same definitions after a statement?
 */
#ifndef MGREPL_DDL_RECONCILE_DIGEST_H
#define MGREPL_DDL_RECONCILE_DIGEST_H

#include "postgres.h"

#include "catalog/objectaddress.h"
#include "nodes/pg_list.h"

#include "core/buf.h"

/* MG_MESSAGE_DEFINITIONS lists at most this many objects. */
#define MG_TOUCHED_MAX	UINT16_MAX

typedef struct MgTouched
{
	struct MgTouched *outer;
	bool		overtaken;		/* the definitions of a statement inside of it were sent first */
	bool		is_captured;
	bool		rows_travel;	/* set by the caller: other nodes receive the rows afterwards */

	/* at the origin: OIDs of all new ones, also beyond MG_TOUCHED_MAX */
	List	   *constraints;
	int			n;
	int			room;
	ObjectAddress *objects;		/* the new ones whose names PostgreSQL can generate */
} MgTouched;

/* Around a statement; end() also after an error, and after capture() again without harm. */
extern void mgrepl_digest_begin(MgTouched *touched);
extern void mgrepl_digest_end(MgTouched *touched);
extern void mgrepl_digest_note(Oid class, Oid object, int subid, bool is_new);

/*
 * What it has touched becomes part of the writeset, by names and hashes.  A second call does
 * nothing.
 */
extern void mgrepl_digest_capture(MgTouched *touched);

/* Applier: a statement of another node is about to run. */
extern void mgrepl_digest_begin_applied(void);

/*
 * Applier: these take MG_MESSAGE_RESULT and MG_MESSAGE_DEFINITIONS, after the kind of the message.
 * The second gives new objects the origin's names and compares the result.  A difference raises an
 * error in a trial, on a damaged node, or if this machine can be its cause.  Otherwise it is
 * counted and logged, and left to verification.
 */
extern void mgrepl_digest_note_result(const mg_reader *r);
extern void mgrepl_digest_compare(const mg_reader *r);

/* Applier: a remedy has left the last statement's index invalid.  No node leaves for that. */
extern bool mgrepl_digest_expects_difference;

/* Applier: the last statement was deliberately changed, so its result is not compared. */
extern bool mgrepl_digest_skips_result;

#endif							/* MGREPL_DDL_RECONCILE_DIGEST_H */
