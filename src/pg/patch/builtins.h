/*
 * pg/patch/builtins.h - functions of ours in the place of PostgreSQL's own.
 *
 * PostgreSQL finds its built-in functions in a table of its own, fmgr_builtins,
 * without a hook.  Entries are exchanged when the postmaster loads the library;
 * every process inherits them.  So nothing is written to any catalog: without the
 * library, or in a cluster no longer, all is as it was; plans, EXPLAIN, pg_dump and
 * rights see the function itself.  Calls from SQL and by the fast-path protocol come
 * here; C code that calls PostgreSQL's function by its name does not (but see library_calls.h).
 *
 * Probe: builtins.
 * Tests: test/t/replication/078_sequences.pl (including JIT), test/t/setup/160_startup_checks.pl.
 */
#ifndef MGREPL_BUILTINS_H
#define MGREPL_BUILTINS_H

#include "postgres.h"
#include "fmgr.h"

#define MG_REPLACEMENTS_MAX	149		/* of all callers */

typedef struct MgReplacement
{
	Oid			function;
	PGFunction	by;				/* may call PostgreSQL's own, by its name */
} MgReplacement;

/* Affects this process and its children.  Replacing a function a second time is a FATAL error. */
extern void mgrepl_builtins_replace(const MgReplacement *list, int n);

/* Returns all replacements so far. */
extern const MgReplacement *mgrepl_builtins_replacements(int *n);

/* From the needs_fmgr hook: returns true if a call of this function reaches a replacement. */
extern bool mgrepl_builtins_is_replaced(Oid function);

/* As mgrepl_builtins_replace(), for a part of another constant table of PostgreSQL's. */
extern void mgrepl_builtins_overwrite(const void *constant, const void *by, size_t len);

#endif							/* MGREPL_BUILTINS_H */
