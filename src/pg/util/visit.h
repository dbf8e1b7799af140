/*
 * pg/util/visit.h - runs a function in another database, through a background worker.
 */
#ifndef MGREPL_VISIT_H
#define MGREPL_VISIT_H

#include "postgres.h"

#define MG_VISIT_TEXT_BYTES	512

/* It is called as the bootstrap superuser, outside a transaction. */
typedef void (*MgVisitor) (void);

/* In dynamic shared memory, between the caller and bgworkers/visitor.c */
typedef struct MgVisit
{
	Oid			database;
	char		function[NAMEDATALEN];
	bool		is_done;
	int			sqlerrcode;		/* 0: no error was reported */
	char		message[MG_VISIT_TEXT_BYTES];
	char		hint[MG_VISIT_TEXT_BYTES];
} MgVisit;

/*
 * Waits until the MgVisitor that this library exports under that name has returned.  Its error is
 * raised here.  A cancel ends the worker, too.
 */
extern void mgrepl_visit(Oid database, const char *function);

#endif							/* MGREPL_VISIT_H */
