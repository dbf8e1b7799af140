/*
 * pg/sst/dump_owners.h - keeps users' code from running with the privileges of a dump's sessions.
 *
 * On a donor, a role that can read everything copies rows.  A superuser loads the dump: into a
 * joiner, or into the new database of "mgreplctl add-database", where appliers repeat the DDL.  Its
 * statements cannot run as the owners, which need not have the privileges to create what they own.
 * See decision 0112.
 *
 * The hooks call these functions.  They affect no other session.
 */
#ifndef MGREPL_DUMP_OWNERS_H
#define MGREPL_DUMP_OWNERS_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "fmgr.h"
#include "nodes/parsenodes.h"
#include "tcop/cmdtag.h"

/*
 * On the donor: if the query merely copies the rows of one table for a dump, returns that table.
 * It must then be planned in mgrepl_as_owner().  Its execution calls no user's code.
 */
extern Oid	mgrepl_dump_copied_table(const Query *query);

/* Is this the COPY FROM of a load?  The second function executes it as the table's owner. */
extern bool mgrepl_dump_loads_rows(const Node *statement);
extern void mgrepl_dump_load_rows(const CopyStmt *statement, const char *text, QueryCompletion *qc);

/* Raises an error if a user's function runs DDL during a load. */
extern void mgrepl_dump_check_utility(Node *statement);

/*
 * In a load, DDL evaluates expressions as the superuser: it simplifies them, checks literals
 * against domains, and validates constraints.  The first two functions make a user's function run
 * as its own owner there.  The third raises an error for a call that cannot be confined in this
 * way, such as one of pg_read_file().
 */
extern bool mgrepl_dump_needs_fmgr(Oid function);
extern void mgrepl_dump_around_function(FmgrHookEventType event, FmgrInfo *function);
extern void mgrepl_dump_check_access(ObjectAccessType access, Oid object);

#endif							/* MGREPL_DUMP_OWNERS_H */
