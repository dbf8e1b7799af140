/*
 * pg/ddl/access.h - what happens to objects without a statement that says so.
 */
#ifndef MGREPL_DDL_ACCESS_H
#define MGREPL_DDL_ACCESS_H

#include "postgres.h"

#include "catalog/objectaccess.h"

/* ERROR 40001: the statement's names no longer mean what its plan has found. */
extern void mgrepl_ddl_raise_changed(void);

/* From the object_access hook. */
extern void mgrepl_ddl_object_access(ObjectAccessType access, Oid class, Oid object, int subid,
									 void *arg);

/* While it is true: ERROR 40001 if any object is made, changed or dropped. */
extern bool mgrepl_ddl_expects_nothing;

#endif							/* MGREPL_DDL_ACCESS_H */
