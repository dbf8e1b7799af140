/*
 * core/step_aside.c - see step_aside.h.
 *
 * Rejected: staying a member that receives nothing.  It could vote only after fetching the log, for
 * which it has no space, and every path that sends to members would need an exception.
 */
#include "core/step_aside.h"

#include <stdio.h>

#include "core/group/group.h"
#include "core/turn.h"

#define PAUSE_FACTOR	4
#define STABLE_US		INT64_C(1800000000) /* as a member; the pause is then the shortest again */
#define ROOM_MAX		(INT64_MAX / 4) /* so that differences cannot overflow */

/* These values are sent to other nodes. */
typedef enum message_kind
{
	QUESTION = 1,
	SERVES,
	HAS_NO_MAJORITY
} message_kind;

typedef struct message
{
	char		name[MG_NAME_BYTES_MAX];
	uint8_t		kind;
	char		address[MG_ADDRESS_BYTES_MAX];
	uint64_t	branch;
	int64_t		asked_us;		/* by the clock of the node that asks */
	int64_t		room;
} message;

/* ---- leaving ---- */

uint64_t
mg_step_aside_request(mg_step_aside *s, const mg_node *node, bool blocks_writes)
{
	/* The turn must last until the node has gone. */
	if (s->is_aside)
		return (uint64_t) s->requested_us;
	if (!blocks_writes || node->self == 0)
		s->blocks_since_us = 0;
	else if (s->blocks_since_us == 0)
		s->blocks_since_us = node->now_us;

	/* A request with an obstacle could keep the turn from others while the disk is full. */
	if (s->blocks_since_us == 0 || node->now_us - s->blocks_since_us < MG_STEP_ASIDE_DELAY_US ||
		mg_node_turn_check(node, MG_TURN_SPACE).obstacle != MG_OBSTACLE_NONE)
		s->requested_us = 0;
	else if (s->requested_us == 0)
		s->requested_us = node->now_us;
	return (uint64_t) s->requested_us;
}

bool
mg_step_aside_begin(mg_step_aside *s, const mg_node *node)
{
	int64_t		pause_us = s->pause_us * PAUSE_FACTOR;

	if (s->is_aside || s->requested_us == 0 || node->turns.own.request.kind != MG_TURN_SPACE ||
		mg_node_turn_answer(node).obstacle != MG_OBSTACLE_NONE)
		return false;
	if (s->returned_us == 0 || node->now_us - s->returned_us > STABLE_US)
		pause_us = MG_STEP_ASIDE_PAUSE_MIN_US;
	else if (pause_us > MG_STEP_ASIDE_PAUSE_MAX_US)
		pause_us = MG_STEP_ASIDE_PAUSE_MAX_US;
	*s = (mg_step_aside) {
		.is_aside = true,
		.requested_us = s->requested_us,
		.pause_us = pause_us,
		.confirmed_us = node->now_us
	};
	return true;
}

/* ---- messages ---- */

/* The empty text stands where a message of core/resume.c has an address, which cannot be empty. */
static void
put_message(mg_buf *to, const mg_node *node, message_kind kind, int64_t asked_us, int64_t room)
{
	mg_buf_reset(to);
	mg_buf_put_text(to, node->config.name);
	mg_buf_put_text(to, "");
	mg_buf_put_u8(to, (uint8_t) kind);
	mg_buf_put_text(to, node->config.address);
	mg_buf_put_u64(to, mg_node_branch(node)->id);
	mg_buf_put_u64(to, (uint64_t) asked_us);
	mg_buf_put_u64(to, (uint64_t) room);
}

/* A later release can append fields. */
static bool
read_message(const void *bytes, size_t len, message *m)
{
	mg_reader	r;

	mg_reader_init(&r, bytes, len);
	mg_read_text(&r, m->name, sizeof(m->name));
	mg_read_text(&r, m->address, sizeof(m->address));
	if (r.bad || m->address[0] != '\0')
		return false;
	m->kind = mg_read_u8(&r);
	mg_read_text(&r, m->address, sizeof(m->address));
	m->branch = mg_read_u64(&r);
	m->asked_us = (int64_t) mg_read_u64(&r);
	m->room = (int64_t) mg_read_u64(&r);
	return !r.bad && mg_address_is_valid(m->address) && m->room >= -ROOM_MAX && m->room <= ROOM_MAX;
}

bool
mg_step_aside_ask(mg_step_aside *s, const mg_node *node, mg_buf *to)
{
	MG_ASSERT(s->is_aside && node->self == 0);
	if (s->asked_us != 0 && node->now_us - s->asked_us < MG_STEP_ASIDE_ASK_US)
		return false;
	s->asked_us = node->now_us;
	put_message(to, node, QUESTION, node->now_us, 0);
	return true;
}

/* An answer counts for the time of its question, so a delayed one cannot undo a later one. */
static void
take_answer(mg_step_aside *s, const message *m)
{
	if (!s->is_aside || m->asked_us < s->confirmed_us || m->asked_us > s->asked_us)
		return;
	if (m->kind == HAS_NO_MAJORITY)
	{
		if (s->denied_us == 0)
			s->denied_us = m->asked_us;
		s->is_needed = s->is_needed || m->asked_us - s->denied_us >= MG_STEP_ASIDE_NEEDED_US;
		return;
	}
	s->confirmed_us = m->asked_us;
	s->denied_us = 0;
	s->is_needed = false;
	if (s->witness[0] == '\0')
	{
		snprintf(s->witness, sizeof(s->witness), "%s", m->name);
		s->witness_room = m->room;
	}
	if (strcmp(s->witness, m->name) == 0)
		s->freed_bytes = m->room - s->witness_room;
}

bool
mg_step_aside_receive(mg_step_aside *s, const mg_node *node, const void *bytes, size_t len,
					  int64_t room, mg_buf *reply, char address[MG_ADDRESS_BYTES_MAX])
{
	message		m = {0};
	bool		serves = mg_state_is_synced(node->state) && !node->differs;

	if (mg_is_arbitrator(node) || !read_message(bytes, len, &m) ||
		m.branch != mg_node_branch(node)->id || strcmp(m.name, node->config.name) == 0)
		return false;
	if (m.kind == SERVES || m.kind == HAS_NO_MAJORITY)
		take_answer(s, &m);

	/* A node that is aside or catching up cannot tell whether writes work, so it is silent. */
	if (m.kind != QUESTION || s->is_aside ||
		(!serves && !node->differs && mg_leader_is_there(node)))
		return false;
	snprintf(s->asker, sizeof(s->asker), "%s", m.name);
	s->asker_heard_us = node->now_us;
	put_message(reply, node, serves ? SERVES : HAS_NO_MAJORITY, m.asked_us, room);
	memcpy(address, m.address, sizeof(m.address));
	return true;
}

const char *
mg_step_aside_other(const mg_step_aside *s, const mg_node *node)
{
	return s->asker[0] != '\0' && node->now_us - s->asker_heard_us < 10 * MG_STEP_ASIDE_ASK_US ?
		s->asker : NULL;
}

/* ---- returning ---- */

/*
 * A DROP frees nothing here until this node applies it.  So the node also returns if the data of a
 * member has shrunk by enough.  If it cannot catch up that far, it steps aside again.
 */
mg_return_cause
mg_step_aside_judge(mg_step_aside *s, const mg_node *node, int64_t shortage)
{
	MG_ASSERT(s->is_aside);
	if (s->is_needed)
		return MG_RETURN_NEEDED;
	if (node->now_us - s->confirmed_us >= MG_STEP_ASIDE_SILENCE_US)
		return MG_RETURN_UNANSWERED;
	if (shortage > 0 && shortage > s->freed_bytes)
		s->space_since_us = 0;
	else if (s->space_since_us == 0)
		s->space_since_us = node->now_us;
	if (s->space_since_us == 0 || node->now_us - s->space_since_us < s->pause_us)
		return MG_RETURN_NOT_YET;
	return shortage > 0 ? MG_RETURN_DATA_SHRANK : MG_RETURN_HAS_SPACE;
}

void
mg_step_aside_end(mg_step_aside *s, const mg_node *node)
{
	MG_ASSERT(s->is_aside);
	*s = (mg_step_aside) {.returned_us = node->now_us,.pause_us = s->pause_us};
}
