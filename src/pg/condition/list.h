/*
 * pg/condition/list.h - lists conditions with their evidence, in the order of the table.
 *
 * These functions take status_lock, and need no transaction.  They return palloc'd lists of
 * MgFinding.  A symptom is omitted if its cause is known.
 */
#ifndef MGREPL_CONDITION_LIST_H
#define MGREPL_CONDITION_LIST_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "pg/condition/store.h"

/* Those that this node finds by itself, whether or not it is a member */
extern List *mgrepl_conditions_here(void);

/* Those of a member of the view, which may be this node */
extern List *mgrepl_conditions_of(const MgMemberInfo *member);

/* Appends a finding with this detail, which may be NULL. */
extern List *mgrepl_conditions_append(List *findings, MgCondition condition, const char *detail);

#endif							/* MGREPL_CONDITION_LIST_H */
