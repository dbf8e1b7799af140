/*
 * pg/ddl/reconcile/versions.h - refuses DDL that has another result from PostgreSQL 19 on.
 *
 * Between major versions only the names of new objects are compared (result.h), so the known
 * differences are recognized by their form.  An applier does that in a trial, where an error
 * refuses the transaction.  At a writeset's seqno these functions do nothing.
 */
#ifndef MGREPL_DDL_RECONCILE_VERSIONS_H
#define MGREPL_DDL_RECONCILE_VERSIONS_H

#include "postgres.h"

#include "catalog/objectaccess.h"

/*
 * Call with true before a statement whose origin had standard_conforming_strings off, if this node
 * cannot turn it off.  Call with false after the statement, also after an error.
 */
extern void mgrepl_versions_note_other_strings(bool differ);

/* From the object access hook.  Raises an error if such a statement runs a function or script. */
extern void mgrepl_versions_note_access(ObjectAccessType access, Oid object);

/* Call after a statement has run.  The next function raises its error. */
extern void mgrepl_versions_examine(const char *sql);

/* Call when the origin's major version is known, with the result that follows the statement. */
extern void mgrepl_versions_check(int origin_major);

#endif							/* MGREPL_DDL_RECONCILE_VERSIONS_H */
