/*
 * pg/groups/reads/statement.h - lets each statement see whole transactions, and all decided ones.
 *
 * At READ COMMITTED, a statement that reads one group only asks it to check for pending
 * transactions, in the same message.  One that reads several clusters makes their snapshots agree
 * before it reads anything.  REPEATABLE READ does that once, for all groups.
 */
#ifndef MGREPL_GROUPS_STATEMENT_H
#define MGREPL_GROUPS_STATEMENT_H

#include "postgres.h"

#include "executor/executor.h"
#include "parser/parse_node.h"

/* From _PG_init.  Defines the setting, and takes over the tags of the links. */
extern void mgrepl_group_reads_install(void);

/* Call after parse analysis.  Can keep PL/pgSQL from evaluating an expression by itself. */
extern void mgrepl_group_reads_after_analysis(const ParseState *state, Query *query);

/*
 * Call these before a statement reads anything.  The first call of a REPEATABLE READ transaction
 * takes a snapshot in each cluster.  The failure of a group is not raised here, because the
 * transaction may never need it.
 */
extern void mgrepl_group_reads_before_query(void);
extern void mgrepl_group_reads_before_utility(const Node *statement);

/* Starts the query by calling "start".  May replace the contents of the query's snapshot. */
extern void mgrepl_group_reads_start(QueryDesc *query, int flags, ExecutorStart_hook_type start);

/* Call when the executor looks up a function. */
extern void mgrepl_group_reads_note_function(Oid function);

#endif							/* MGREPL_GROUPS_STATEMENT_H */
