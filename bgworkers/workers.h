/*
 * bgworkers/workers.h - the background workers of a node.
 *
 *	 provider   one; event loop over network, log, timers and submissions; the
 *	            only owner of the core (provider.c)
 *	 applier    mgrepl.appliers of them (applier.c), and up to four more while other
 *	            nodes show drafts (ahead.c)
 *	 joiner     while a snapshot of another node's data is taken (joiner.c)
 *	 resolver   one; clears local transactions out of a blocked applier's way (resolver.c)
 *	 sequencer  one; takes numbers for this node's sequences in the order (sequencer.c)
 *	 errand     while another node runs a statement with CONCURRENTLY (errand.c)
 *	 notifier   one; tells the world of changes of state and members (notifier.c)
 *	 verifier   one; compares the tables of all members (verifier.c)
 *	 http       one if mgrepl.http_port is set; answers load balancers and Prometheus (http.c)
 */
#ifndef MGREPL_WORKERS_H
#define MGREPL_WORKERS_H

#include "postgres.h"

extern void mgrepl_workers_register(void);	/* from _PG_init */

extern PGDLLEXPORT void mgrepl_provider_main(Datum arg);
extern PGDLLEXPORT void mgrepl_applier_main(Datum arg);
extern PGDLLEXPORT void mgrepl_pool_applier_main(Datum arg);
extern PGDLLEXPORT void mgrepl_visitor_main(Datum arg);
extern PGDLLEXPORT void mgrepl_ahead_main(Datum arg);	/* started on demand (provider/ahead.h) */

#endif							/* MGREPL_WORKERS_H */
