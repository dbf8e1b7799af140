/*
 * pg/nontable/maintenance.h - asks the other nodes to repeat ANALYZE, VACUUM or a REINDEX.
 *
 * The transaction's writeset names the relations, which pg/ddl/repeat.h has chosen.  An applier
 * only adds them to a queue (maintenance_queue.h), and workers (bgworkers/maintainer.h) do the work
 * after the commit.  Maintenance decides no result, so the queue may be lost in a restart.
 */
#ifndef MGREPL_NONTABLE_MAINTENANCE_H
#define MGREPL_NONTABLE_MAINTENANCE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/buf.h"
#include "pg/nontable/maintenance_queue.h"

/* Converts between the options of a VACUUM statement and MgTaskKey.options, which lacks some. */
extern uint16 mgrepl_vacuum_options_encode(const List *options);
extern List *mgrepl_vacuum_options_decode(uint16 bits);

/* ---- in a session ---- */

/* Returns why this node cannot send a request now, as a sentence, or NULL if it can. */
extern const char *mgrepl_maintenance_obstacle(void);

/*
 * Returns the session's settings that change how values are read and written, or NULL if they are
 * too long.  The second function gives them to a background worker until it exits.
 */
extern char *mgrepl_maintenance_settings(void);
extern void mgrepl_maintenance_take_settings(const char *settings);

/*
 * Adds a request to the current transaction.  The other nodes check no privileges.  With is_toast,
 * the work is for the TOAST table of key.relid.  "settings" can be empty.
 */
extern void mgrepl_maintenance_request(MgTaskKey key, MgTaskRequest request, bool is_toast,
									   const char *settings);

/* Call before the transaction commits. */
extern void mgrepl_maintenance_capture(void);

/* ---- in an applier ---- */

/* Reads MG_MESSAGE_ANALYZE or MG_MESSAGE_MAINTENANCE, after its first byte. */
extern void mgrepl_maintenance_apply(int message, mg_reader *r);

/* Call when the transaction has its turn. */
extern void mgrepl_maintenance_at_turn(uint64 seqno);

#endif							/* MGREPL_NONTABLE_MAINTENANCE_H */
