/*
 * pg/groups/wrapper.h - the foreign-data wrapper of node groups: postgres_fdw, with some of its
 * callbacks wrapped.
 */
#ifndef MGREPL_GROUPS_WRAPPER_H
#define MGREPL_GROUPS_WRAPPER_H

#include "postgres.h"

#include "foreign/fdwapi.h"

/* The original callbacks.  They are set before any wrapped one is called. */
extern FdwRoutine mgrepl_postgres_fdw;

#endif							/* MGREPL_GROUPS_WRAPPER_H */
