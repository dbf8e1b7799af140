/*
 * test/unit/journal_reader.h - reads what host/journal.c writes, for tests and the simulator.
 */
#ifndef MG_TEST_JOURNAL_READER_H
#define MG_TEST_JOURNAL_READER_H

#include <stdio.h>

#include "host/journal.h"

typedef struct mg_journal_reader
{
	FILE	   *file;			/* the caller opens and closes it */
	mg_node_config config;
	mg_gtid		position;
	int64_t		now_us;
	mg_input	in;
	uint32_t	checksum;
	mg_buf		buf;			/* the caller frees it */
} mg_journal_reader;

static inline void
read_node(mg_journal_reader *r, mg_reader *from)
{
	if (mg_read_u32(from) != MG_JOURNAL_MAGIC || mg_read_u32(from) != MG_JOURNAL_VERSION)
		from->bad = true;
	mg_read_copy(from, &r->config, sizeof(r->config));
	mg_read_copy(from, &r->position, sizeof(r->position));
	r->now_us = (int64_t) mg_read_u64(from);
}

static inline void
read_input(mg_input *in, mg_reader *from)
{
	uint32_t	text;

	in->type = mg_read_u8(from);
	in->now_us = (int64_t) mg_read_u64(from);
	in->peer = (int) mg_read_u32(from);
	in->slot = (int32_t) mg_read_u32(from);
	in->up = mg_read_u8(from) != 0;
	in->flags = mg_read_u8(from);
	in->generation = mg_read_u32(from);
	in->trial_ms = mg_read_u32(from);
	in->seqno = mg_read_u64(from);
	in->last_seen = mg_read_u64(from);
	in->offset = mg_read_size(from);
	in->total = mg_read_size(from);
	mg_read_copy(from, &in->uuid, sizeof(in->uuid));
	text = mg_read_u32(from);
	in->text = text > 0 ? (const char *) mg_read_bytes(from, text) : NULL;
	if (in->text != NULL && in->text[text - 1] != '\0')
		from->bad = true;
	in->len = mg_reader_left(from);
	in->bytes = mg_read_bytes(from, in->len);
}

static inline mg_journal_item
mg_journal_next(mg_journal_reader *r)
{
	uint8_t		head[MG_JOURNAL_ITEM_HEAD_BYTES];
	uint32_t	len;
	mg_reader	from;

	if (fread(head, 1, sizeof(head), r->file) < sizeof(head))
		return MG_JOURNAL_END;
	len = mg_load_u32(head + 1);
	if (len > MG_JOURNAL_ITEM_BYTES_MAX)
		return MG_JOURNAL_DAMAGED;
	mg_buf_reset(&r->buf);
	mg_buf_reserve(&r->buf, len);
	if (fread(r->buf.data, 1, len, r->file) < len)
		return MG_JOURNAL_END;
	mg_reader_init(&from, r->buf.data, len);
	switch (head[0])
	{
		case MG_JOURNAL_NODE:
			read_node(r, &from);
			break;
		case MG_JOURNAL_INPUT:
			read_input(&r->in, &from);
			break;
		case MG_JOURNAL_EFFECTS:
			r->checksum = mg_read_u32(&from);
			break;
		default:
			return MG_JOURNAL_DAMAGED;
	}
	return mg_reader_done(&from) ? (mg_journal_item) head[0] : MG_JOURNAL_DAMAGED;
}

#endif							/* MG_TEST_JOURNAL_READER_H */
