/*
 * pg/capture/finish.h - closes the open writeset at COMMIT, and writes it for the provider.
 */
#ifndef MGREPL_CAPTURE_FINISH_H
#define MGREPL_CAPTURE_FINISH_H

#include "postgres.h"

#include "core/base.h"
#include "pg/node/shmem.h"

/*
 * Normalizes the keys, and returns the writeset's length.  Raises ERROR 54000 with a hint if that
 * exceeds mgrepl.max_ws_size.
 */
extern uint64 mgrepl_capture_close(void);

/* For a closed writeset: waits while another node has reserved one of its keys. */
extern void mgrepl_capture_wait_reserved(void);

/*
 * Writes the closed writeset into this process's slot or its spool file, which is not flushed.  The
 * header takes last_seen, trx_id and ws_flags from the slot.  Sets the slot's fields that say where
 * the bytes are.
 */
extern void mgrepl_capture_emit(MgSlot *slot);

#endif							/* MGREPL_CAPTURE_FINISH_H */
