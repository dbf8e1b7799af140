/*
 * pg/writeset/in_trial.c - see in_trial.h.
 */
#include "postgres.h"

#include "pg/writeset/in_trial.h"

bool		mgrepl_trial_differs = false;
