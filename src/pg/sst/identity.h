/*
 * pg/sst/identity.h - gives a node a system identifier and a timeline of its own.
 *
 * Members write different WAL.  Standbys, archives and backup tools tell servers apart by these
 * two numbers only, and a physical copy has the donor's.  See decision 0051.
 */
#ifndef MGREPL_IDENTITY_H
#define MGREPL_IDENTITY_H

#include "postgres.h"

/*
 * In the joiner, when the copy is complete and before mgrepl_swap_ready().  The copy gets this
 * server's system identifier, which its archive expects, and will start a new timeline.  After an
 * error the copy must be discarded.
 */
extern void mgrepl_identity_prepare_copy(void);

/*
 * In the postmaster, from _PG_init: executes a request of mgreplctl (MG_IDENTITY_FILE).  Call it
 * after mgrepl_unguarded_install(), which must see the old identity, and before
 * mgrepl_timeline_install().  An error stops the server, and the next start repeats the work.
 */
extern void mgrepl_identity_install(void);

#endif							/* MGREPL_IDENTITY_H */
