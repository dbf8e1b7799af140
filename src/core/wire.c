/*
 * core/wire.c - encoding and checked decoding of frames, messages, entries and
 * views.
 *
 * How: fixed headers are written field by field through core/buf.h, so that
 * layout never depends on a compiler; decoding never trusts a length and is
 * done (or refused) before any state is touched.
 */
#include "core/wire.h"

/* What is said between versions, and what is on disk, keeps its numbers. */
_Static_assert(MG_FRAME_HEADER_BYTES == 4 + 2 + 2 + 4 + 4 + 3 * 8 + 4 * 4, "layout");
_Static_assert(MG_MSG_JOIN_REQUEST == 1 && MG_MSG_REFUSE == 3, "nodes of all versions understand these");
_Static_assert(MG_MSG_TYPE_COUNT <= UINT8_MAX, "one byte");
_Static_assert(MG_ENTRY_WRITESET == 1 && MG_ENTRY_VIEW == 2 && MG_ENTRY_OUTCOME == 3, "logs hold these");
_Static_assert(MG_ROLE_DATA == 0 && MG_ROLE_ARBITRATOR == 1, "views hold these");

#define FLAGS_AT	44			/* offsets in the header */
#define MEMBER_AT	48

void
mg_frame_begin(mg_buf *frame, const mg_frame_header *header)
{
	MG_ASSERT(frame->len == 0);
	mg_buf_put_u32(frame, MG_FRAME_MAGIC);
	mg_buf_put_u16(frame, MG_PROTOCOL_VERSION);
	mg_buf_put_u16(frame, 0);
	mg_buf_put_u32(frame, 0);
	mg_buf_put_u32(frame, 0);
	mg_buf_put_u64(frame, header->incarnation);
	mg_buf_put_u64(frame, header->cluster_hash);
	mg_buf_put_u64(frame, header->epoch);
	mg_buf_put_u32(frame, header->life);
	mg_buf_put_u32(frame, header->flags);
	mg_buf_put_u32(frame, header->member);
	mg_buf_put_u32(frame, header->member != 0 ? header->reach : header->was);
}

bool
mg_frame_prepend(mg_buf *frame, const mg_buf *first, uint32_t ignored)
{
	size_t		own = frame->len - MG_FRAME_HEADER_BYTES;
	size_t		added = first->len - MG_FRAME_HEADER_BYTES;
	uint8_t    *body;

	MG_ASSERT(frame->len >= MG_FRAME_HEADER_BYTES && first->len >= MG_FRAME_HEADER_BYTES);
	if (memcmp(frame->data, first->data, FLAGS_AT) != 0 ||
		((mg_load_u32(frame->data + FLAGS_AT) ^ mg_load_u32(first->data + FLAGS_AT)) & ~ignored) != 0 ||
		mg_load_u32(frame->data + MEMBER_AT) != mg_load_u32(first->data + MEMBER_AT))
		return false;
	mg_buf_reserve(frame, added);
	body = frame->data + MG_FRAME_HEADER_BYTES;
	memmove(body + added, body, own);
	memcpy(body, first->data + MG_FRAME_HEADER_BYTES, added);
	frame->len += added;
	return true;
}

void
mg_frame_end(mg_buf *frame)
{
	MG_ASSERT(frame->len >= MG_FRAME_HEADER_BYTES && frame->len <= UINT32_MAX);
	mg_buf_set_u32(frame, 8, (uint32_t) frame->len);
	mg_buf_set_u32(frame, 12, mg_crc32c(0, frame->data + 16, frame->len - 16));
}

mg_status
mg_frame_open(const void *bytes, size_t len, mg_frame_header *header, mg_reader *r, uint16_t *version)
{
	uint32_t	crc;
	uint32_t	last;

	*version = 0;
	mg_reader_init(r, bytes, len);
	if (len < 16)
		return MG_E_TRUNCATED;
	if (mg_read_u32(r) != MG_FRAME_MAGIC)
		return MG_E_FORMAT;
	*version = mg_read_u16(r);
	if (mg_read_u16(r) != 0)
		return MG_E_FORMAT;
	if (mg_read_u32(r) != len)
		return MG_E_TRUNCATED;
	crc = mg_read_u32(r);
	if (len < MG_FRAME_HEADER_BYTES)
		return MG_E_TRUNCATED;
	if (mg_crc32c(0, (const uint8_t *) bytes + 16, len - 16) != crc)
		return MG_E_CHECKSUM;
	header->incarnation = mg_read_u64(r);
	header->cluster_hash = mg_read_u64(r);
	header->epoch = mg_read_u64(r);
	header->life = mg_read_u32(r);
	header->flags = mg_read_u32(r);
	header->member = mg_read_u32(r);
	last = mg_read_u32(r);
	header->reach = header->member != 0 ? last : 0;
	header->was = header->member != 0 ? 0 : last;
	header->votes_only = false;
	return *version == MG_PROTOCOL_VERSION ? MG_OK : MG_E_VERSION;
}

size_t
mg_msg_begin(mg_buf *frame, mg_msg_type type)
{
	size_t		mark;

	MG_ASSERT(type > MG_MSG_NONE && type < MG_MSG_TYPE_COUNT);
	mg_buf_put_u8(frame, (uint8_t) type);
	mark = frame->len;
	mg_buf_put_u32(frame, 0);
	return mark;
}

void
mg_msg_end(mg_buf *frame, size_t mark)
{
	MG_ASSERT(mark + 4 <= frame->len);
	mg_buf_set_u32(frame, mark, (uint32_t) (frame->len - mark - 4));
}

bool
mg_msg_next(mg_reader *r, mg_msg_type *type, mg_reader *body)
{
	uint8_t		t;
	uint32_t	len;
	const uint8_t *bytes;

	if (r->bad || mg_reader_left(r) == 0)
		return false;
	t = mg_read_u8(r);
	len = mg_read_u32(r);
	bytes = mg_read_bytes(r, len);
	if (r->bad || bytes == NULL || t == MG_MSG_NONE || t >= MG_MSG_TYPE_COUNT)
	{
		r->bad = true;
		return false;
	}
	*type = (mg_msg_type) t;
	mg_reader_init(body, bytes, len);
	return true;
}

/* ---- views ---- */

/* In the number of present members: the number of absent ones follows.  Release 1.4 rejects it. */
#define KEEPS_VOTES		(UINT32_C(1) << 31)

void
mg_view_encode(mg_buf *to, const mg_view *view)
{
	mg_buf_put_u64(to, view->id);
	mg_buf_put_u64(to, view->epoch);
	mg_buf_put_u64(to, view->members_id);
	mg_buf_put(to, view->uuid.bytes, sizeof(view->uuid.bytes));
	mg_buf_put_u32(to, view->leader);
	mg_buf_put_u32(to, view->next_member_id);
	mg_buf_put_u32(to, view->joined);
	mg_buf_put_u32(to, view->left);
	mg_buf_put_u8(to, view->left_how);
	MG_ASSERT(mg_view_size(view) <= MG_MEMBERS_MAX && (view->keeps_votes || view->n_absent == 0));
	mg_buf_put_u32(to, view->n | (view->keeps_votes ? KEEPS_VOTES : 0));
	if (view->keeps_votes)
		mg_buf_put_u32(to, view->n_absent);
	for (uint32_t i = 0; i < mg_view_size(view); i++)
	{
		const mg_member *m = &view->members[i];

		mg_buf_put_u32(to, m->id);
		mg_buf_put_u8(to, m->role);
		mg_buf_put_u8(to, m->segment);
		mg_buf_put_u32(to, m->life);
		mg_buf_put_u32(to, m->weight);
		mg_buf_put_u64(to, m->incarnation);
		mg_buf_put_text(to, m->name);
		mg_buf_put_text(to, m->address);
		mg_buf_put_text(to, m->sql_address);
	}
}

mg_status
mg_view_decode(mg_reader *r, mg_view *view)
{
	memset(view, 0, sizeof(*view));
	view->id = mg_read_u64(r);
	view->epoch = mg_read_u64(r);
	view->members_id = mg_read_u64(r);
	mg_read_copy(r, view->uuid.bytes, sizeof(view->uuid.bytes));
	view->leader = mg_read_u32(r);
	view->next_member_id = mg_read_u32(r);
	view->joined = mg_read_u32(r);
	view->left = mg_read_u32(r);
	view->left_how = mg_read_u8(r);
	view->n = mg_read_u32(r);
	view->keeps_votes = (view->n & KEEPS_VOTES) != 0;
	view->n &= ~KEEPS_VOTES;
	view->n_absent = view->keeps_votes ? mg_read_u32(r) : 0;
	if (r->bad || view->n > MG_MEMBERS_MAX || view->n_absent > MG_MEMBERS_MAX - view->n)
	{
		view->n = view->n_absent = 0;
		return r->bad ? MG_E_TRUNCATED : MG_E_TOO_BIG;
	}
	for (uint32_t i = 0; i < mg_view_size(view); i++)
	{
		mg_member  *m = &view->members[i];

		m->id = mg_read_u32(r);
		m->role = mg_read_u8(r);
		m->segment = mg_read_u8(r);
		m->life = mg_read_u32(r);
		m->weight = mg_read_u32(r);
		m->incarnation = mg_read_u64(r);
		mg_read_text(r, m->name, sizeof(m->name));
		mg_read_text(r, m->address, sizeof(m->address));
		mg_read_text(r, m->sql_address, sizeof(m->sql_address));
		if (r->bad || m->id == 0 || m->role > MG_ROLE_ARBITRATOR || m->weight > MG_WEIGHT_MAX)
		{
			view->n = view->n_absent = 0;
			return r->bad ? MG_E_TRUNCATED : MG_E_FORMAT;
		}
	}
	return MG_OK;
}

int
mg_view_find(const mg_view *view, mg_member_id id)
{
	for (uint32_t i = 0; i < view->n; i++)
		if (view->members[i].id == id)
			return (int) i;
	return -1;
}

int
mg_view_find_incarnation(const mg_view *view, uint64_t incarnation)
{
	for (uint32_t i = 0; i < view->n; i++)
		if (view->members[i].incarnation == incarnation)
			return (int) i;
	return -1;
}

int
mg_view_find_name(const mg_view *view, const char *name)
{
	for (uint32_t i = 0; i < view->n; i++)
		if (strcmp(view->members[i].name, name) == 0)
			return (int) i;
	return -1;
}

int
mg_view_find_voter(const mg_view *view, mg_member_id id)
{
	for (uint32_t i = 0; i < mg_view_size(view); i++)
		if (view->members[i].id == id)
			return (int) i;
	return -1;
}

int
mg_view_find_voter_name(const mg_view *view, const char *name)
{
	for (uint32_t i = 0; i < mg_view_size(view); i++)
		if (strcmp(view->members[i].name, name) == 0)
			return (int) i;
	return -1;
}

bool
mg_view_is_absent(const mg_view *view, mg_member_id id)
{
	for (uint32_t i = view->n; i < mg_view_size(view); i++)
		if (view->members[i].id == id)
			return true;
	return false;
}

/* ---- outcomes ---- */

const char *
mg_failure_name(mg_failure why)
{
	switch (why)
	{
		case MG_FAILURE_NONE:
			return "none";
		case MG_FAILURE_DATA:
			return "the rows differ from those on the origin node";
		case MG_FAILURE_STATEMENT:
			return "a statement had a different result than on the origin node";
		case MG_FAILURE_BYTES:
			return "the writeset could not be read";
		case MG_FAILURE_OTHER:
			return "another error";
		case MG_FAILURE_DAMAGED:
			return "the node's data files are damaged";
		case MG_FAILURE_COUNT:
			break;
	}
	return "?";
}

void
mg_outcome_encode(mg_buf *to, const mg_outcome *outcome)
{
	MG_ASSERT(outcome->seqno != 0 && outcome->n_lost <= MG_MEMBERS_MAX && outcome->why < MG_FAILURE_COUNT);
	mg_buf_put_u64(to, outcome->seqno);
	mg_buf_put_u8(to, outcome->aside ? 1 : 0);
	mg_buf_put_u8(to, outcome->why);
	mg_buf_put_u32(to, outcome->n_lost);
	for (uint32_t i = 0; i < outcome->n_lost; i++)
		mg_buf_put_u32(to, outcome->lost[i]);
}

mg_status
mg_outcome_decode(mg_reader *r, mg_outcome *outcome)
{
	uint8_t		aside;

	memset(outcome, 0, sizeof(*outcome));
	outcome->seqno = mg_read_u64(r);
	aside = mg_read_u8(r);
	outcome->aside = aside != 0;
	outcome->why = mg_read_u8(r);
	outcome->n_lost = mg_read_u32(r);
	if (r->bad)
		return MG_E_TRUNCATED;
	if (outcome->seqno == 0 || aside > 1 || outcome->why >= MG_FAILURE_COUNT || outcome->n_lost > MG_MEMBERS_MAX)
	{
		outcome->n_lost = 0;
		return MG_E_FORMAT;
	}
	for (uint32_t i = 0; i < outcome->n_lost; i++)
		outcome->lost[i] = mg_read_u32(r);
	if (r->bad)
		return MG_E_TRUNCATED;
	return mg_reader_done(r) ? MG_OK : MG_E_FORMAT;
}

/* ---- entries ---- */

/* An earlier release must take new flags for a later format, and not for damage. */
static uint16_t
entry_version(uint8_t type, uint8_t flags)
{
	if (type == MG_ENTRY_WRITESET && (flags & MG_ENTRY_RENEWED) != 0)
		return 4;
	if ((flags & MG_ENTRY_VOTERS) != 0)
		return 3;
	return flags > MG_ENTRY_MEMORY ? 2 : MG_LOG_VERSION;
}

void
mg_entry_encode(mg_buf *to, const mg_entry_header *entry)
{
	MG_ASSERT(entry->n_failed <= MG_ENTRY_FAILED_MAX);
	mg_buf_reserve(to, 64 + 8 * (size_t) entry->n_failed);
	mg_buf_put_u16(to, entry_version(entry->type, entry->flags));
	mg_buf_put_u8(to, entry->type);
	mg_buf_put_u8(to, entry->flags);
	mg_buf_put_u32(to, entry->origin);
	mg_buf_put_u64(to, entry->msgno);
	mg_buf_put_u64(to, entry->epoch);
	mg_buf_put_u64(to, entry->view_id);
	mg_buf_put_u64(to, entry->floor);
	mg_buf_put_u64(to, entry->cert_upto);
	mg_buf_put_u8(to, entry->n_failed);
	for (int i = 0; i < entry->n_failed; i++)
		mg_buf_put_u64(to, entry->failed[i]);
}

mg_status
mg_entry_decode(mg_reader *r, mg_entry_header *entry)
{
	uint16_t	version = mg_read_u16(r);

	if (r->bad)
		return MG_E_TRUNCATED;
	if (version == 0 || version > entry_version(MG_ENTRY_WRITESET, MG_ENTRY_RENEWED))
		return MG_E_VERSION;
	entry->type = mg_read_u8(r);
	entry->flags = mg_read_u8(r);
	entry->origin = mg_read_u32(r);
	entry->msgno = mg_read_u64(r);
	entry->epoch = mg_read_u64(r);
	entry->view_id = mg_read_u64(r);
	entry->floor = mg_read_u64(r);
	entry->cert_upto = mg_read_u64(r);
	entry->n_failed = mg_read_u8(r);
	if (r->bad)
		return MG_E_TRUNCATED;
	if ((entry->type != MG_ENTRY_WRITESET && entry->type != MG_ENTRY_VIEW && entry->type != MG_ENTRY_OUTCOME) ||
		(entry->flags & ~MG_ENTRY_FLAGS_ALL) != 0 ||
		(entry->type == MG_ENTRY_OUTCOME && (entry->flags & MG_ENTRY_VOTERS) != 0) ||
		version != entry_version(entry->type, entry->flags) ||
		entry->n_failed > MG_ENTRY_FAILED_MAX)
		return MG_E_FORMAT;
	if (entry->type == MG_ENTRY_WRITESET &&
		(entry->origin == 0 || entry->msgno == 0 || entry->msgno > INT64_MAX))
		return MG_E_FORMAT;
	for (int i = 0; i < entry->n_failed; i++)
	{
		entry->failed[i] = mg_read_u64(r);
		if (entry->failed[i] > entry->cert_upto || (i > 0 && entry->failed[i] <= entry->failed[i - 1]))
			return r->bad ? MG_E_TRUNCATED : MG_E_FORMAT;
	}
	return r->bad ? MG_E_TRUNCATED : MG_OK;
}
