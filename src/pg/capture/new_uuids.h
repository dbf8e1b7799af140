/*
 * pg/capture/new_uuids.h - remembers the random UUIDs that this transaction has generated.
 *
 * No other node knows such a value, so a key that contains one is locked without a request.  A UUID
 * from the client is different: a retry may be inserting the same one on another node.
 */
#ifndef MGREPL_CAPTURE_NEW_UUIDS_H
#define MGREPL_CAPTURE_NEW_UUIDS_H

#include "postgres.h"

/* From _PG_init: wraps PostgreSQL's generators. */
extern void mgrepl_new_uuids_install(void);

/* Returns true, and counts a shortcut, if this transaction has recently generated the value. */
extern bool mgrepl_uuid_is_new(Datum value);

#endif							/* MGREPL_CAPTURE_NEW_UUIDS_H */
