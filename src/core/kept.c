/*
 * core/kept.c - see kept.h.
 *
 * A report is a frame of its own, on a link to a stranger.  The receiver does not take it for a
 * sign of life, because its sender may still be in the view.
 */
#include "core/kept.h"

#include <stdio.h>

#include "core/group/group.h"
#include "core/keytable.h"

void
mg_kept_note(mg_node *node, mg_seqno common)
{
	mg_seqno	last = mg_max_seqno(node->position, node->delivered);

	/* The log can prove that more was delivered than a crash has left in the data. */
	if (node->stamped_upto <= node->appended)
		last = mg_max_seqno(last, node->stamped_upto);
	node->kept.own_first = common < last ? common + 1 : last;
	node->kept.own_last = last;
}

void
mg_kept_note_skipped(mg_node *node, mg_seqno seqno)
{
	MG_ASSERT(seqno != 0);
	if (node->kept.own_first == 0 || seqno < node->kept.own_first)
		node->kept.own_first = seqno;
	node->kept.own_last = mg_max_seqno(node->kept.own_last, seqno);
}

bool
mg_node_own_kept(const mg_node *node, mg_kept *kept)
{
	snprintf(kept->name, sizeof(kept->name), "%s", node->config.name);
	kept->first = node->kept.own_first;
	kept->last = node->kept.own_last;
	MG_ASSERT(kept->first <= kept->last);
	return kept->first != 0;
}

void
mg_kept_announce(mg_node *node, const char *address, mg_seqno first, mg_seqno last)
{
	int			i = mg_peer_for_notice(node, address);
	mg_buf	   *b;
	size_t		mark;

	if (i < 0)
		return;
	mg_send_frames(node);
	b = &node->peers[i].out;
	mark = mg_msg_peer(node, i, MG_MSG_KEPT);
	mg_buf_put(b, node->uuid.bytes, sizeof(node->uuid.bytes));
	mg_buf_put_text(b, node->config.name);
	mg_buf_put_u64(b, first);
	mg_buf_put_u64(b, last);
	mg_msg_end(b, mark);
	mg_send_frames(node);
}

void
mg_kept_receive(mg_node *node, const char *key_name, mg_reader *r)
{
	mg_uuid		uuid;
	mg_kept		report;
	int			place = 0;

	mg_read_copy(r, uuid.bytes, sizeof(uuid.bytes));
	mg_read_text(r, report.name, sizeof(report.name));
	report.first = mg_read_u64(r);
	report.last = mg_read_u64(r);
	if (report.first == 0 || report.first > report.last || report.last > INT64_MAX ||
		(!r->bad && key_name != NULL && strcmp(key_name, report.name) != 0))
		r->bad = true;
	if (!mg_message_is_whole(node, r) || !mg_uuid_equal(&uuid, &node->uuid))
		return;
	for (int k = 0; k < MG_MEMBERS_MAX; k++)
	{
		if (strcmp(node->kept.others[k].report.name, report.name) == 0)
		{
			place = k;
			break;
		}
		if (node->kept.others[k].heard_us < node->kept.others[place].heard_us)
			place = k;
	}
	node->kept.others[place].report = report;
	node->kept.others[place].heard_us = node->now_us;
}

uint32_t
mg_node_kept_elsewhere(const mg_node *node, mg_kept reports[MG_MEMBERS_MAX])
{
	uint32_t	n = 0;

	for (int k = 0; k < MG_MEMBERS_MAX; k++)
		if (node->kept.others[k].heard_us != 0 &&
			node->now_us - node->kept.others[k].heard_us < MG_KEPT_VALID_US)
			reports[n++] = node->kept.others[k].report;
	return n;
}
