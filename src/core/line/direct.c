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

static void
pass_to_owner(mg_node *node, mg_member_id sender, mg_reader *r)
{
	size_t		len = mg_reader_left(r);
	size_t		at = node->fx->bytes.len;
	mg_effect  *fx;

	MG_ASSERT(len > 0);
	mg_buf_put(&node->fx->bytes, mg_read_bytes(r, len), len);
	fx = mg_fx_add(node, MG_FX_DIRECT);
	fx->member = sender;
	fx->at = at;
	fx->len = len;
}

void
mg_direct_receive(mg_node *node, int i, mg_reader *r)
{
	if (is_data_member(node, i) && mg_reader_left(r) > 0)
		pass_to_owner(node, node->peers[i].member, r);
}

/*
 * The message has a frame of its own, which is no sign of a member's life.  It uses an existing
 * link if possible, because each request to join from that address would close a new one.  A
 * node does not ask for admission on a new link, or a mere question would make it join.
 */
void
mg_addressed_input(mg_node *node, const char *address, const void *bytes, size_t len)
{
	int			i = mg_peer_of_address(node, address);
	bool		is_new = i < 0;
	size_t		start;

	MG_ASSERT(mg_address_is_valid(address));
	if (i < 0 || node->peers[i].kind == MG_PEER_GONE)
		i = mg_peer_for_notice(node, address);
	if (i < 0)
		return;
	node->peers[i].only_addressed |= is_new;
	mg_send_frames(node);
	start = mg_msg_peer(node, i, MG_MSG_ADDRESSED);
	mg_buf_put(&node->peers[i].out, node->uuid.bytes, sizeof(node->uuid.bytes));
	mg_buf_put(&node->peers[i].out, bytes, len);
	mg_msg_end(&node->peers[i].out, start);
	mg_send_frames(node);
}

bool
mg_addressed_receive(mg_node *node, const mg_input *in, mg_reader r)
{
	mg_msg_type type;
	mg_reader	body;
	mg_reader	message;
	mg_uuid		uuid;
	char		name[MG_NAME_BYTES_MAX];

	if (!mg_msg_next(&r, &type, &body) || type != MG_MSG_ADDRESSED)
		return false;
	mg_read_copy(&body, uuid.bytes, sizeof(uuid.bytes));
	message = body;
	mg_read_text(&body, name, sizeof(name));
	if (body.bad || (in->text != NULL && (in->up || strcmp(in->text, name) != 0)))
		node->frames_damaged++;
	else if (!mg_uuid_is_zero(&uuid) && mg_uuid_equal(&uuid, &node->uuid))
		pass_to_owner(node, 0, &message);
	return true;
}
