/*
 * pg/groups/parameters.h - computes the values that a statement sends to a group.
 *
 * postgres_fdw would evaluate them under its own search_path and DateStyle.
 */
#ifndef MGREPL_GROUPS_PARAMETERS_H
#define MGREPL_GROUPS_PARAMETERS_H

#include "postgres.h"

#include "foreign/fdwapi.h"

/* Wraps the callbacks concerned.  Call it once in each process. */
extern void mgrepl_parameters_wrap(FdwRoutine *routine);

#endif							/* MGREPL_GROUPS_PARAMETERS_H */
