/*
 * core/line/direct.c - see direct.h.
 */
#include "core/line/direct.h"

#include "core/group/group.h"

static bool
is_data_member(const mg_node *node, int i)
{
	return i >= 0 && node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].role == MG_ROLE_DATA;
}

bool
mg_node_direct_reaches(const mg_node *node, mg_member_id member)
{
	int			i = mg_peer_of_member(node, member);

	return node->self != 0 && is_data_member(node, i) && node->peers[i].spoke &&
		mg_member_is_heard(node, member);
}

void
mg_direct_input(mg_node *node, mg_member_id member, const void *bytes, size_t len)
{
	int			i = mg_peer_of_member(node, member);
	size_t		start;

	if (!mg_node_direct_reaches(node, member))
		return;
	start = mg_msg_peer(node, i, MG_MSG_DIRECT);
	mg_buf_put(&node->peers[i].out, bytes, len);
	mg_msg_end(&node->peers[i].out, start);
	mg_line_count(node, i, len);
}

void
mg_direct_receive(mg_node *node, int i, mg_reader *r)
{
	size_t		len = mg_reader_left(r);
	size_t		at = node->fx->bytes.len;
	mg_effect  *fx;

	if (!is_data_member(node, i) || len == 0)
		return;
	mg_buf_put(&node->fx->bytes, mg_read_bytes(r, len), len);
	fx = mg_fx_add(node, MG_FX_DIRECT);
	fx->member = node->peers[i].member;
	fx->at = at;
	fx->len = len;
}
