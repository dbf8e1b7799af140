/*
 * pg/ddl/uncaptured.h - rejects transactions that change a permanent object on this node only.
 *
 * C code can create, alter or drop an object without a statement.  A function or event trigger can
 * also redirect a statement that was planned for temporary objects.  Nothing is captured in either
 * case.  A new object is not visible yet when PostgreSQL reports it, and a rollback to a savepoint
 * makes the change harmless, so the error is raised at COMMIT.
 */
#ifndef MGREPL_DDL_UNCAPTURED_H
#define MGREPL_DDL_UNCAPTURED_H

#include "postgres.h"

/* True while the innermost statement runs locally because its objects exist on this node only */
extern bool mgrepl_ddl_expects_local_objects;

/* From the object access hook, for a change that is not an internal part of another one */
extern void mgrepl_uncaptured_note(Oid class, Oid object, bool is_drop);

/* At COMMIT or PREPARE TRANSACTION, raises an error if such a change remains. */
extern void mgrepl_uncaptured_check(void);

#endif							/* MGREPL_DDL_UNCAPTURED_H */
