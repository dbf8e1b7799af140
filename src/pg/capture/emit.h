/*
 * pg/capture/emit.h - the open writeset on its way out.
 */
#ifndef MGREPL_CAPTURE_EMIT_H
#define MGREPL_CAPTURE_EMIT_H

#include "postgres.h"

#include "core/base.h"

/*
 * Closes the writeset: its events ordered, keys normalized, its size known.
 * ERROR 54000 with a hint if it is over mgrepl.max_ws_size.  Returns total_len.
 */
extern uint64 mgrepl_capture_close(void);

/*
 * It is closed: waits as long as another node has reserved one of its keys (pg/submit/reserved.h).
 */
extern void mgrepl_capture_wait_reserved(void);

/* Calls visit() for each changed row version, until it returns false.  "table" counts from 0. */
struct ItemPointerData;
typedef bool (*MgVisitRow) (void *arg, uint32 table, struct ItemPointerData *tid);
extern void mgrepl_capture_visit_rows(MgVisitRow visit, void *arg);

/*
 * Writes the closed writeset with these header fields: into `to` (total_len
 * bytes), or with to == NULL into the file `path` (created, not synced).
 * `flags` is or-ed with what capture knows itself (MG_WS_STATEMENT).
 */
extern void mgrepl_capture_emit(mg_seqno last_seen, uint64 trx_id, uint16 flags,
								char *to, const char *path);

#endif							/* MGREPL_CAPTURE_EMIT_H */
