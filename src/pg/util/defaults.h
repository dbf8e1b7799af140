/*
 * pg/util/defaults.h - the settings whose built-in default differs from the previous release's.
 *
 * These are mgrepl.mode, mgrepl.databases and mgrepl.quorum.  While a cluster is being upgraded,
 * they have the previous default wherever nothing sets them.  Their variables in guc.h and SHOW
 * give the value in effect.  No file is changed, so the previous release can still run the node.
 */
#ifndef MGREPL_UTIL_DEFAULTS_H
#define MGREPL_UTIL_DEFAULTS_H

#include "postgres.h"

/* From _PG_init, before mgrepl_guc_define() reserves the prefix */
extern void mgrepl_defaults_define(void);

/* Selects the defaults of this process (pg/node/upgrade.h).  Neither allocates nor fails. */
extern void mgrepl_defaults_use_previous(bool use_previous);

/* Returns true if this session is in optimistic mode only because that was the previous default. */
extern bool mgrepl_mode_is_previous_default(void);

#endif							/* MGREPL_UTIL_DEFAULTS_H */
