/*
 * pg/followers/slot_functions.h - replaces the SQL functions that change replication slots.
 */
#ifndef MGREPL_FOLLOWERS_SLOT_FUNCTIONS_H
#define MGREPL_FOLLOWERS_SLOT_FUNCTIONS_H

#include "postgres.h"

/* From _PG_init */
extern void mgrepl_slot_functions_install(void);

#endif							/* MGREPL_FOLLOWERS_SLOT_FUNCTIONS_H */
