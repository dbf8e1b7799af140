/*
 * core/guard/message.c - writes the messages of core/reads.c and clocks.c.
 */
#include "core/group/group.h"

void
mg_reads_put(mg_node *node, int i, bool can_wait, mg_read_message kind, const uint64_t *words,
			 size_t n, uint8_t last, int64_t lease_us)
{
	mg_buf	   *b = i < 0 ? &node->out_all : &node->peers[i].out;
	size_t		mark;

	if (i >= 0 && can_wait && mg_batch_expects_frame(node, i))
	{
		b = &node->peers[i].batch.frame;
		mark = mg_msg_deferred(node, i, MG_MSG_READS);
		mg_batch_owe(node, i);
	}
	else
		mark = i < 0 ? mg_msg_all(node, MG_MSG_READS) : mg_msg_peer(node, i, MG_MSG_READS);
	mg_buf_put_u8(b, (uint8_t) kind);
	for (size_t k = 0; k < n; k++)
		mg_buf_put_u64(b, words[k]);
	if (kind != MG_READ_CONFIRM)
		mg_buf_put_u8(b, last);
	if (lease_us != 0)
		mg_buf_put_u64(b, (uint64_t) lease_us);
	mg_msg_end(b, mark);
}
