/*
 * pg/admin/other_databases.h - extends mgrepl.database_hash() to the other replicated databases.
 *
 * Those may lack the extension.  A visitor creates temporary copies of the functions that it needs,
 * runs them with the caller's privileges, and rolls its transaction back.
 */
#ifndef MGREPL_ADMIN_OTHER_DATABASES_H
#define MGREPL_ADMIN_OTHER_DATABASES_H

#include "postgres.h"

/* An MgVisitor (pg/util/visit.h) */
extern PGDLLEXPORT void mgrepl_hash_this_database(void);

#endif							/* MGREPL_ADMIN_OTHER_DATABASES_H */
