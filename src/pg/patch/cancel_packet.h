/*
 * pg/patch/cancel_packet.h - finds the cancel request that this process has received.
 *
 * No hook sees a startup packet.  ProcessStartupPacket() allocates its buffer while it reads the
 * message, with one spare byte, in PostmasterContext (15, 16) or TopMemoryContext (17 on).  This
 * module wraps the allocation method of both contexts until the process has a PGPROC.
 *
 * Probe: cancel_packet.
 * Test: test/t/monitoring/294_sessions.pl.
 */
#ifndef MGREPL_PATCH_CANCEL_PACKET_H
#define MGREPL_PATCH_CANCEL_PACKET_H

#include "postgres.h"

/* Call in the postmaster. */
extern void mgrepl_cancel_packet_install(void);

/*
 * Returns the process ID and secret key as they were received, or NULL if the packet is not a
 * cancel request.  Call only while PostgreSQL processes the packet: it may be freed afterwards.
 */
extern const char *mgrepl_cancel_packet_key(size_t *len);

#endif							/* MGREPL_PATCH_CANCEL_PACKET_H */
