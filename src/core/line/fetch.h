/*
 * core/line/fetch.h - reading missing entries from another node's log.
 *
 * The requester names the first byte that it lacks, and repeats the request freely.  The other node
 * remembers what it has sent.  It answers a request for something in flight with what follows, as
 * far as the window allows (core/line/line.h), and goes back only after a loss.
 */
#ifndef MG_CORE_LINE_FETCH_H
#define MG_CORE_LINE_FETCH_H

#include "core/node.h"

typedef struct mg_log_point
{
	mg_seqno	seqno;
	uint64_t	offset;			/* in the entry's log record */
} mg_log_point;

/* What one peer was sent from this node's log: passed <= check <= next. */
typedef struct mg_serving
{
	mg_log_point passed;		/* all before it has arrived or is lost */
	mg_log_point check;			/* an earlier `next`, which becomes `passed` ... */
	uint64_t	check_at;		/* ... when mg_line.passed reaches this */
	mg_log_point next;			/* the first byte that was not sent */
	uint64_t	next_at;
} mg_serving;

/* The entry that this node's log waits for. */
typedef struct mg_missing
{
	mg_seqno	seqno;			/* 0: none */
	int64_t		since_us;
} mg_missing;

/* Sends a request to the peer in slot `i`. */
extern void mg_put_fetch(mg_node *node, int i);

/* Sends a request to a suitable member, at most once in fetch_us. */
extern void mg_fetch_missing(mg_node *node);

/* Requests entries that are overdue. */
extern void mg_fetch_tick(mg_node *node);

/* At the end of a round in which an answer came, requests what follows. */
extern void mg_fetch_round(mg_node *node);

/* A peer lacks the log from here on.  If it has advanced within an entry, that is progress. */
extern void mg_fetch_note_progress(mg_node *node, int i, mg_log_point wanted);

/* Has the owner read the log for a request.  The peer needs no entry after `last`; 0: no limit. */
extern void mg_fetch_answer(mg_node *node, int i, mg_log_point wanted, mg_seqno last);

/* Notes that the result of such a read was added to the peer's frame. */
extern void mg_fetch_sent(mg_node *node, const mg_input *in);

#endif							/* MG_CORE_LINE_FETCH_H */
