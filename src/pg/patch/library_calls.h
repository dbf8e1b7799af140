/*
 * pg/patch/library_calls.h - redirects the calls that other libraries make to the server or libc.
 *
 * C code calls a server function by its address, bypassing the table of built-in functions
 * (builtins.h).  The dynamic loader stores that address in a writable segment of the library.
 * Every word there that equals the address is assumed to be such a reference, and is overwritten.
 * A library that a session loads later needs its own call.  A lazily bound call would be missed,
 * but PostgreSQL loads its modules and their dependencies with RTLD_NOW.  The server's own call of
 * dlopen() has been bound since it loaded mgrepl.
 *
 * Probe: library_calls.
 * Tests: test/t/replication/078_sequences.pl, test/t/failover/715_failed_allocations.pl.
 */
#ifndef MGREPL_PATCH_LIBRARY_CALLS_H
#define MGREPL_PATCH_LIBRARY_CALLS_H

#include "postgres.h"

typedef struct MgRedirection
{
	pg_funcptr_t from;
	pg_funcptr_t to;			/* may call "from": mgrepl's own library is not modified */
} MgRedirection;

/* Call in the postmaster, after all preloaded libraries are loaded.  Child processes inherit it. */
extern void mgrepl_library_calls_redirect(const MgRedirection *list, int n);

/* For this process and the library that contains "inside".  Returns the number of changed words. */
extern int	mgrepl_library_calls_redirect_in(pg_funcptr_t inside, const MgRedirection *list, int n);

#endif							/* MGREPL_PATCH_LIBRARY_CALLS_H */
