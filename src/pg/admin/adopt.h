/*
 * pg/admin/adopt.h - makes the existing databases replicated ones, before a cluster is created.
 *
 * Other nodes get their contents by state transfer.  Each step commits by itself and can be
 * repeated, so a failure leaves only triggers that do nothing yet.
 */
#ifndef MGREPL_ADMIN_ADOPT_H
#define MGREPL_ADMIN_ADOPT_H

#include "postgres.h"

/* For those that mgrepl.databases names, and for template1 if it names any */
extern void mgrepl_adopt_databases(void);

/* The MgVisitor for one of them */
extern PGDLLEXPORT void mgrepl_adopt_this_database(void);

#endif							/* MGREPL_ADMIN_ADOPT_H */
