/*
 * pg/util/recode.h - shows text of another database in the encoding of this one.
 *
 * The results are for display.  If a text cannot be converted, its non-ASCII bytes appear as \xNN.
 * These functions need a transaction, and allocate their results in the current memory context.
 */
#ifndef MGREPL_RECODE_H
#define MGREPL_RECODE_H

#include "postgres.h"

/* Text of this database is returned as it is.  The other database need not exist any more. */
extern const char *mgrepl_recode(const char *text, Oid database);

/* NULL if there is no such database */
extern char *mgrepl_recode_database_name(Oid database);

#endif							/* MGREPL_RECODE_H */
