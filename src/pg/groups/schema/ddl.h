/*
 * pg/groups/schema/ddl.h - makes the groups follow DDL, TRUNCATE and SET CONSTRAINTS.
 */
#ifndef MGREPL_GROUPS_SCHEMA_DDL_H
#define MGREPL_GROUPS_SCHEMA_DDL_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "tcop/utility.h"

/* From the ProcessUtility hook.  run() executes the statement in the query cluster. */
extern void mgrepl_groups_ddl_run(const PlannedStmt *planned, const char *text,
								  ProcessUtilityContext context, void (*run) (void *arg),
								  void *arg);

/* From the object access hook. */
extern void mgrepl_groups_ddl_object_access(ObjectAccessType access, Oid class, Oid object,
											int subid);

#endif							/* MGREPL_GROUPS_SCHEMA_DDL_H */
