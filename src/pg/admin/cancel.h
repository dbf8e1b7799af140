/*
 * pg/admin/cancel.h - forwards a cancel request that a load balancer has sent to the wrong node.
 *
 * See docs/decisions/0050.
 */
#ifndef MGREPL_ADMIN_CANCEL_H
#define MGREPL_ADMIN_CANCEL_H

#include "postgres.h"

#include "pg/submit/direct.h"

extern Size mgrepl_cancel_shmem_size(void);
extern void mgrepl_cancel_shmem_init(void);

/* At authentication: makes this backend's cancel key known to the local provider. */
extern void mgrepl_cancel_start_session(void);

/*
 * From the emit_log hook.  If the message reports a cancel request that matches no local session,
 * offers the request to the other members.  Returns true if one of them has executed it.
 */
extern bool mgrepl_cancel_forward(const ErrorData *message);

/* The self-test sends requests for this PID, which no process has.  They are only counted. */
#define MG_CANCEL_PROBE_PID	PG_INT32_MAX
extern uint32 mgrepl_cancel_probes_seen(void);

/* In the provider, for MG_REQUEST_FIND_KEY and MG_REQUEST_CANCEL_KEY.  Returns true on success. */
extern bool mgrepl_cancel_serve(const MgDirectMessage *request);

#endif							/* MGREPL_ADMIN_CANCEL_H */
