/*
 * bgworkers/provider/duplicate.h - a copy of a member stays out once it has met its original.
 *
 * Otherwise it would take the original's place at that node's next restart.  The mark is a file
 * beside the writeset log, and only an operator's command removes it.  Only the provider calls
 * these functions.
 */
#ifndef MGREPL_PROVIDER_DUPLICATE_H
#define MGREPL_PROVIDER_DUPLICATE_H

#include "postgres.h"

/* Reads the mark at startup. */
extern void mgrepl_duplicate_load(void);

/* Sets the mark if the core has met a running member of this node's name.  True if it did. */
extern bool mgrepl_duplicate_follow_core(void);

/* Why this node must not join by itself, or NULL. */
extern const char *mgrepl_duplicate_reason(void);

extern void mgrepl_duplicate_forget(void);

#endif							/* MGREPL_PROVIDER_DUPLICATE_H */
