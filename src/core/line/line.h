/*
 * core/line/line.h - the round-trip time and the send window of the link to each peer.
 *
 * A node follows its data with a MARK message, which the peer echoes at once.  A link keeps the
 * order of its frames, so an echo shows that everything before the mark has arrived or is lost, and
 * that any reply to it has been sent.  Data is repeated only after such an echo.  A timeout could
 * not distinguish a lost frame from one that waits in a queue.
 *
 * The window limits the bytes of chunks, drafts and fetched entries that are in flight together.
 * It stays between an eighth of mg_node_config.window_bytes and that value.
 *
 * Marks go only to data nodes that set MG_FRAME_MARKS.  For other peers the window is always open
 * and everything counts as passed, which leaves the callers' timeouts.
 */
#ifndef MG_CORE_LINE_LINE_H
#define MG_CORE_LINE_LINE_H

#include "core/node.h"

/* The queueing delay that the window aims at. */
#define MG_LINE_QUEUE_US	INT64_C(100000)

/*
 * From this round-trip time on, a link is "slow".  Waiting for it then costs more than the
 * processor time of additional frames and flushes (decision 0128).
 */
#define MG_LINE_SLOW_US		500

/* Shorter frames are not compressed. */
#define MG_COMPRESS_BYTES_MIN	4096

typedef struct mg_line
{
	bool		takes_marks;	/* the peer's last frame had MG_FRAME_MARKS */
	bool		takes_compressed;	/* ... and MG_FRAME_COMPRESSED */
	bool		wants_mark;		/* a caller waits for an echo */
	uint32_t	window;			/* 0: the initial one */
	uint64_t	sent;			/* total of the bytes that count toward the window */
	uint64_t	marked;			/* `sent` and the time, as of the last mark */
	int64_t		marked_us;
	uint64_t	passed;			/* the same, of the last mark that was echoed */
	int64_t		passed_us;
	int64_t		idle_us;		/* time of the last mark with nothing in flight */
	int64_t		rtt_us;			/* the latest round-trip time; 0: none is measured */
	int64_t		base_us;		/* the round-trip time without queueing */
	int64_t		least_us;		/* the same, but it rises slowly, so busy processors hardly count */
} mg_line;

struct mg_pending;

/* A link that has not been measured is not slow. */
static inline bool
mg_line_is_slow(const mg_line *line)
{
	return line->least_us >= MG_LINE_SLOW_US;
}

/* In all functions, `i` is the slot of a peer. */
extern void mg_line_receive(mg_node *node, int i, mg_reader *r);

/* Sends the marks that are due.  Call it last in a round, before the frames are sent. */
extern void mg_lines_round(mg_node *node);

extern bool mg_line_has_room(const mg_node *node, int i);

/* How many bytes one frame should carry; 0 if the link needs no limit. */
extern uint32_t mg_line_piece_bytes(const mg_node *node, int i);

/* Counts bytes that were added to the peer's frame. */
extern void mg_line_count(mg_node *node, int i, uint64_t bytes);

/* Ends the peer's frame with a mark, and sends all frames. */
extern void mg_line_flush(mg_node *node, int i);

/* Has everything that was sent up to this time arrived or been lost?  If not, a mark finds out. */
extern bool mg_line_has_passed(mg_node *node, int i, int64_t sent_us);

/* Repeats an unordered small message for the leader, unless it may still be in flight. */
extern void mg_line_resend(mg_node *node, struct mg_pending *p);

#endif							/* MG_CORE_LINE_LINE_H */
