/*
 * pg/ddl/repeat.h - decides what the other nodes repeat of a client's maintenance command.
 *
 * They repeat ANALYZE, a plain VACUUM and REINDEX CONCURRENTLY (pg/nontable/maintenance.h).  The
 * client gets a notice if VACUUM, REINDEX or CLUSTER has run on this node only.
 */
#ifndef MGREPL_DDL_REPEAT_H
#define MGREPL_DDL_REPEAT_H

#include "postgres.h"

#include "pg/ddl/call.h"

/* Is this one of these commands, and not a step that mgrepl has added to a statement? */
extern bool mgrepl_ddl_is_maintenance(const Node *stmt);

/*
 * Calls run(call) for such a command, in a session whose DDL is replicated.  With is_on_each_node,
 * the other nodes run it by themselves, so neither a request nor a notice is needed.
 */
extern void mgrepl_ddl_run_and_repeat(const DdlCall *call, void (*run) (const DdlCall *call),
									  bool is_on_each_node);

#endif							/* MGREPL_DDL_REPEAT_H */
