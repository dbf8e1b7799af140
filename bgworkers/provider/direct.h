/*
 * bgworkers/provider/direct.h - connects the mailboxes of pg/submit/direct.h to the network.
 */
#ifndef MGREPL_PROVIDER_DIRECT_H
#define MGREPL_PROVIDER_DIRECT_H

#include "postgres.h"

/* Call once in each round, among its inputs. */
extern void mgrepl_provider_serve_mailboxes(void);

/* For MG_FX_DIRECT */
extern void mgrepl_provider_take_direct(uint32 member, const char *bytes, size_t len);

/* Call before the node is shown as accepting writes, for pg/lock/deferrable.h. */
extern void mgrepl_provider_note_working(void);

/* Could a snapshot at this seqno lack what was committed before that call, or is the call due? */
extern bool mgrepl_provider_predates_working(uint64 last_seen);

#endif							/* MGREPL_PROVIDER_DIRECT_H */
