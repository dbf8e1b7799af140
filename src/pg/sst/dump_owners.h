/*
 * pg/sst/dump_owners.h - keeps users' code from running with the privileges of a dump's sessions.
 *
 * On the donor, a role that can read everything copies rows.  On the joiner, a superuser runs the
 * statements of pg_dump.  They cannot run as the owners, which need not have the privileges to
 * create what they own.  See decision 0112.
 *
 * The hooks call these functions.  None of them affects another session.
 */
#ifndef MGREPL_DUMP_OWNERS_H
#define MGREPL_DUMP_OWNERS_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "fmgr.h"
#include "nodes/parsenodes.h"
#include "tcop/utility.h"

/*
 * On the donor: if the query merely copies the rows of one table for a dump, returns that table.
 * It must then be planned in mgrepl_as_owner().  Its execution calls no user's code.
 */
extern Oid	mgrepl_dump_copied_table(const Query *query);

/*
 * On the joiner: executes COPY FROM as the table's owner, and returns true.  Returns false for
 * other statements.  Raises an error for DDL that a user's function runs.
 */
extern bool mgrepl_dump_run_utility(Node *statement, const char *text,
									ProcessUtilityContext context, QueryCompletion *qc);

/*
 * On the joiner, DDL evaluates expressions as the superuser: it simplifies them, checks literals
 * against domains, and validates constraints.  The first two functions make a user's function run
 * as its own owner there.  The third raises an error for a call that cannot be confined in this
 * way, such as one of pg_read_file().
 */
extern bool mgrepl_dump_needs_fmgr(Oid function);
extern void mgrepl_dump_around_function(FmgrHookEventType event, FmgrInfo *function);
extern void mgrepl_dump_check_access(ObjectAccessType access, Oid object);

#endif							/* MGREPL_DUMP_OWNERS_H */
