/*
 * pg/nontable/logical_message.h - pg_logical_emit_message(true, ...) is in the logical stream of every node.
 *
 * PostgreSQL writes such a message into WAL, and nowhere else.  A client hears of its COMMIT
 * before this node's WAL is flushed, and a session that makes way for another transaction
 * rolls back and leaves its rows to an applier: the message would be lost, though its
 * transaction is committed.  So it travels in the writeset, and whoever applies that says it
 * anew, in front of the rows around it.
 *
 * One that belongs to no transaction is about the stream that it is in, as a heartbeat is:
 * it stays on its node.  It is refused if a consumer would miss it (pg/writeset/consumers.h).
 */
#ifndef MGREPL_LOGICAL_MESSAGE_H
#define MGREPL_LOGICAL_MESSAGE_H

#include "postgres.h"

#include "core/writeset.h"

/* From _PG_init: takes over pg_logical_emit_message(). */
extern void mgrepl_logical_message_install(void);

extern bool mgrepl_logical_message_is(const mg_event *event);

/* In an applier, for such an event.  ERROR if it cannot be decoded. */
extern void mgrepl_logical_message_apply(const mg_event *event);

#endif							/* MGREPL_LOGICAL_MESSAGE_H */
