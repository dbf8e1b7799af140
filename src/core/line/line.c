/*
 * core/line/line.c - marks, their echoes, and the send window.
 *
 * A mark carries the sender's time and byte count, and the echo returns both.  Neither side keeps a
 * list of marks, and a lost one is replaced by the next.
 *
 * The window follows the delay, as in FAST TCP: in each round trip it is multiplied by
 * (base + MG_LINE_QUEUE_US) / rtt, but at most doubled.  The link then stays busy, and a keepalive
 * or a small writeset waits about MG_LINE_QUEUE_US behind a large one.
 */
#include "core/line/line.h"

#include "core/group/group.h"

#define IDLE_MARK_US		INT64_C(1000000)	/* an idle link is measured this often */
#define BUSY_MARK_US		INT64_C(20000)	/* the same for a busy link that may be slow */
#define NEARLY_SLOW_US		(MG_LINE_SLOW_US * 3 / 4)
#define PIECES_PER_WINDOW	4
#define PIECE_BYTES_MIN		4096u
#define WINDOW_FIRST_PART	4	/* of window_bytes */
#define WINDOW_LEAST_PART	8
#define BASE_SAMPLES		8	/* the base time rises by this part of the difference */
#define LEAST_GROWTH		16	/* the least time rises by this part each second */

_Static_assert(WINDOW_FIRST_PART <= WINDOW_LEAST_PART, "the first window is not below the least");

static bool
is_measured(const mg_node *node, const mg_peer *p)
{
	return (p->kind == MG_PEER_MEMBER || (p->kind == MG_PEER_LEARNER && p->admitted)) &&
		p->role == MG_ROLE_DATA && p->line.takes_marks && !mg_is_arbitrator(node);
}

static uint32_t
window_of(const mg_node *node, const mg_line *line)
{
	return line->window != 0 ? line->window : node->config.window_bytes / WINDOW_FIRST_PART + 1;
}

static void
put_message(mg_node *node, int i, bool echo, int64_t time_us, uint64_t bytes)
{
	mg_buf	   *out = &node->peers[i].out;
	size_t		start = mg_msg_peer(node, i, MG_MSG_MARK);

	mg_buf_put_u8(out, echo);
	mg_buf_put_u64(out, (uint64_t) time_us);
	mg_buf_put_u64(out, bytes);
	mg_msg_end(out, start);
}

static void
put_mark(mg_node *node, int i)
{
	mg_line    *line = &node->peers[i].line;

	MG_ASSERT(line->takes_marks);	/* an earlier release would count the frame as damaged */
	put_message(node, i, false, node->now_us, line->sent);
	line->marked = line->sent;
	line->marked_us = node->now_us;
	line->wants_mark = false;
	if (line->passed == line->sent)
		line->idle_us = node->now_us;
}

/* `bytes` have left the link, and line->passed does not include them yet. */
static void
adjust_window(const mg_node *node, mg_line *line, uint64_t bytes)
{
	int64_t		most = node->config.window_bytes;
	int64_t		least = most / WINDOW_LEAST_PART + 1;
	int64_t		window = window_of(node, line);
	int64_t		n = bytes < (uint64_t) window ? (int64_t) bytes : window;
	int64_t		spare_us = line->base_us + MG_LINE_QUEUE_US - line->rtt_us;

	MG_ASSERT(line->rtt_us > 0 && line->base_us <= line->rtt_us);
	MG_ASSERT(bytes <= line->sent - line->passed);

	/* A window that was hardly used says nothing about a larger one. */
	if (spare_us > 0 && (line->sent - line->passed + 1) * PIECES_PER_WINDOW < (uint64_t) window)
		return;
	window += spare_us >= line->rtt_us ? n : n * spare_us / line->rtt_us;
	line->window = (uint32_t) (window > most ? most : window < least ? least : window);
}

/* "was_idle": the mark has not queued behind a large payload. */
static void
adjust_estimates(mg_line *line, int64_t marked_us, bool was_idle)
{
	MG_ASSERT(line->rtt_us > 0);
	if (was_idle && marked_us / IDLE_MARK_US != line->passed_us / IDLE_MARK_US)
		line->least_us += line->least_us / LEAST_GROWTH + 1;
	if (was_idle && line->base_us != 0)
		line->base_us += (line->rtt_us - line->base_us) / BASE_SAMPLES;
	if (line->base_us == 0)
		line->base_us = line->least_us = line->rtt_us;
	if (line->base_us > line->rtt_us)
		line->base_us = line->rtt_us;
	if (line->least_us > line->base_us)
		line->least_us = line->base_us;
}

static void
on_echo(const mg_node *node, mg_line *line, int64_t time_us, uint64_t bytes)
{
	/* A duplicate, or meant for an earlier process. */
	if (time_us <= 0 || time_us < line->passed_us || time_us > line->marked_us ||
		bytes < line->passed || bytes > line->marked ||
		(time_us == line->passed_us && bytes == line->passed))
		return;

	/*
	 * A round can lose its processor between reading the clock and the frames.  By its time, the
	 * echo would seem too fast, and one such sample lowers the estimates for many seconds.  The
	 * upper limit keeps a paused process from distorting them in the other direction.
	 */
	line->rtt_us = node->received_us - time_us + 1;
	if (line->rtt_us > 4 * node->config.suspect_us)
		line->rtt_us = 4 * node->config.suspect_us;
	adjust_estimates(line, time_us, time_us == line->idle_us && bytes == line->passed);
	adjust_window(node, line, bytes - line->passed);
	line->passed = bytes;
	line->passed_us = time_us;
}

void
mg_line_receive(mg_node *node, int i, mg_reader *r)
{
	bool		echo = mg_read_u8(r) != 0;
	int64_t		time_us = (int64_t) mg_read_u64(r);
	uint64_t	bytes = mg_read_u64(r);

	if (!mg_message_is_whole(node, r) || mg_is_arbitrator(node))
		return;
	if (echo)
		on_echo(node, &node->peers[i].line, time_us, bytes);
	else
		put_message(node, i, true, time_us, bytes);
}

/*
 * On busy processors, most round trips of a fast link take longer than MG_LINE_SLOW_US.  Only many
 * samples then find its real delay.  They are taken during commits, and share frames with those.
 */
static bool
needs_sample(const mg_node *node, const mg_peer *p)
{
	const mg_line *line = &p->line;

	return line->least_us >= NEARLY_SLOW_US && p->segment == node->config.segment &&
		line->passed_us == line->marked_us && node->now_us - line->marked_us >= BUSY_MARK_US &&
		node->delivered < node->ordered && (p->out.len > 0 || node->out_all.len > 0);
}

void
mg_lines_round(mg_node *node)
{
	for (int i = 0; i < node->n_peers && mg_active(node); i++)
	{
		const mg_peer *p = &node->peers[i];
		const mg_line *line = &p->line;

		if (is_measured(node, p) &&
			(line->wants_mark || line->marked < line->sent || needs_sample(node, p) ||
			 node->now_us - line->marked_us >=
			 (line->passed < line->sent ? node->config.keepalive_us : IDLE_MARK_US)))
			put_mark(node, i);
	}
}

bool
mg_node_has_slow_quorum(const mg_node *node)
{
	int			fast = 1;		/* this node */
	int			slow = 0;

	for (int i = 0; i < node->n_peers; i++)
	{
		const mg_peer *p = &node->peers[i];

		if (p->kind != MG_PEER_MEMBER || !is_measured(node, p))
			continue;
		if (mg_line_is_slow(&p->line))
			slow++;
		else
			fast++;
	}
	return slow >= fast;
}

bool
mg_line_has_room(const mg_node *node, int i)
{
	const mg_line *line = &node->peers[i].line;

	return !is_measured(node, &node->peers[i]) || line->sent - line->passed < window_of(node, line);
}

uint32_t
mg_line_piece_bytes(const mg_node *node, int i)
{
	uint32_t	window = window_of(node, &node->peers[i].line);
	uint32_t	piece = window / PIECES_PER_WINDOW;

	if (!is_measured(node, &node->peers[i]) || window >= node->config.window_bytes)
		return 0;
	return piece > PIECE_BYTES_MIN ? piece : PIECE_BYTES_MIN;
}

void
mg_line_count(mg_node *node, int i, uint64_t bytes)
{
	if (is_measured(node, &node->peers[i]))
		node->peers[i].line.sent += bytes;
}

void
mg_line_flush(mg_node *node, int i)
{
	if (!is_measured(node, &node->peers[i]))
		return;
	put_mark(node, i);
	mg_send_frames(node);
}

bool
mg_line_has_passed(mg_node *node, int i, int64_t sent_us)
{
	mg_line    *line = &node->peers[i].line;

	if (!is_measured(node, &node->peers[i]) || line->passed_us > sent_us)
		return true;
	if (line->marked_us <= sent_us || node->now_us - line->marked_us >= node->config.keepalive_us)
		line->wants_mark = true;
	return false;
}

/*
 * Returns true if the leader's ORDER for this message is overdue.  The leader echoes a mark at
 * once, but may gather messages for MG_GATHER_US before it orders them.  The first echo after the
 * message can therefore overtake its ORDER, so this waits for the echo of one more mark.
 */
static bool
order_is_overdue(mg_node *node, int leader, mg_pending *p)
{
	if (p->passed_us <= p->sent_us)
	{
		if (!mg_line_has_passed(node, leader, p->sent_us))
			return false;
		p->passed_us = node->now_us;
	}
	return mg_line_has_passed(node, leader, p->passed_us);
}

/*
 * Usually the leader has the message, and flow control holds it back.  Repeating it for all members
 * would then add load to the very link that is behind.  A member that lacks it fetches it later.
 */
void
mg_line_resend(mg_node *node, mg_pending *p)
{
	int			i = mg_peer_of_member(node, node->leader);
	const mg_buf *out;

	MG_ASSERT(!node->leading && !mg_is_large(node, p->len));
	if (i < 0 || !order_is_overdue(node, i, p))
		return;
	out = &node->peers[i].out;
	if (out->len > 0 && out->len + p->len > (uint64_t) 8 * MG_FETCH_BYTES)
		return;					/* frames have a limit; the next tick continues */
	mg_put_payload_for(node, i, p);
	p->sent_us = node->now_us;
}
