/*
 * core/writeset.c - the writeset's header, keys and events: coding and checks.
 *
 * Everything that another machine sent comes in through mg_writeset_open, and
 * whoever holds an opened writeset may rely on its lengths without looking
 * again.  So open walks all events once; the checksum has to touch these bytes
 * anyway.  It looks at cheap facts first: sizes before the checksum, the
 * checksum before the contents, so that random bytes are refused early and a
 * malformed writeset with a right checksum means a bug of its sender.
 */
#include "core/writeset.h"

#define STREAMED_VERSION	5

/* Offsets in the header. */
enum
{
	AT_MAGIC = 0,
	AT_VERSION = 4,
	AT_FLAGS = 6,
	AT_TOTAL_LEN = 8,
	AT_CRC = 12,
	AT_LAST_SEEN = 16,
	AT_TRX_ID = 24,
	AT_TIME_US = 32,
	AT_N_KEYS = 40,
	AT_N_EVENTS = 44,
	AT_EVENTS_LEN = 48,
	AT_EVENTS_LEN_HIGH = 52,
	AT_TOTAL_LEN_HIGH = 56,
	AT_DATABASE = 60
};

/* What is on disk and on the wire stays where it is: each field begins where the one before ends. */
_Static_assert(AT_VERSION == AT_MAGIC + 4 && AT_FLAGS == AT_VERSION + 2 && AT_TOTAL_LEN == AT_FLAGS + 2, "layout");
_Static_assert(AT_CRC == AT_TOTAL_LEN + 4 && AT_LAST_SEEN == AT_CRC + 4 && AT_TRX_ID == AT_LAST_SEEN + 8, "layout");
_Static_assert(AT_TIME_US == AT_TRX_ID + 8 && AT_N_KEYS == AT_TIME_US + 8 && AT_N_EVENTS == AT_N_KEYS + 4, "layout");
_Static_assert(AT_EVENTS_LEN == AT_N_EVENTS + 4 && AT_EVENTS_LEN_HIGH == AT_EVENTS_LEN + 4 && AT_TOTAL_LEN_HIGH == AT_EVENTS_LEN_HIGH + 4, "layout");
_Static_assert(AT_DATABASE == AT_TOTAL_LEN_HIGH + 4 && AT_DATABASE + 4 == MG_WRITESET_HEADER_BYTES && MG_EVENT_HEADER_BYTES == 1 + 4, "layout");
_Static_assert(MG_WS_FLAGS_ALL == (MG_WS_RESERVE | MG_WS_RELEASE | MG_WS_STATEMENT | MG_WS_STRICT | MG_WS_PREPARE | MG_WS_DATABASES | MG_WS_FLAGS_OF_FORMAT), "every flag is known");
_Static_assert(MG_EVENT_RELATION == 1 && MG_EVENT_MESSAGE == 8 && MG_EVENT_LOCK_TABLE == 10, "numbers of events are part of the format");

#define KEYS_INSERTION_SORT_MAX	32
#define EVENT_COST_BYTES		64	/* of a budget: each header is a line of the cache that is waited for, up to 100 ns */

/* ---- keys ---- */

bool
mg_key_strengths_conflict(mg_key_strength a, mg_key_strength b)
{
	/* Bit b of conflicts[a]; each strength conflicts with all that the weaker ones do. */
	static const uint8_t conflicts[4] = {
		[MG_KEY_KEY_SHARE] = 1 << MG_KEY_UPDATE,
		[MG_KEY_SHARE] = 1 << MG_KEY_NO_KEY_UPDATE | 1 << MG_KEY_UPDATE,
		[MG_KEY_NO_KEY_UPDATE] = 1 << MG_KEY_SHARE | 1 << MG_KEY_NO_KEY_UPDATE | 1 << MG_KEY_UPDATE,
		[MG_KEY_UPDATE] = 1 << MG_KEY_KEY_SHARE | 1 << MG_KEY_SHARE | 1 << MG_KEY_NO_KEY_UPDATE | 1 << MG_KEY_UPDATE
	};

	return (conflicts[a & 3] >> (b & 3) & 1) != 0;
}

static void
sort_few_keys(mg_key *keys, uint32_t n)
{
	for (uint32_t i = 1; i < n; i++)
	{
		mg_key		key = keys[i];
		uint32_t	at = i;

		for (; at > 0 && keys[at - 1] > key; at--)
			keys[at] = keys[at - 1];
		keys[at] = key;
	}
}

/*
 * Keys that agree above the byte at `shift`: by that byte, and then each part by the next.
 * Hashes are spread evenly, so two passes leave a million keys in parts of some fifteen.
 * That takes a fifth of the time of qsort, which also asks for a second array.
 */
static void
sort_keys(mg_key *keys, uint32_t n, int shift)
{
	uint32_t	next[256];		/* of each part: the first place that may have a key of another one */
	uint32_t	end[256];
	uint32_t	at = 0;

	if (n <= KEYS_INSERTION_SORT_MAX)
	{
		sort_few_keys(keys, n);
		return;
	}
	memset(end, 0, sizeof(end));
	for (uint32_t i = 0; i < n; i++)
		end[(uint8_t) (keys[i] >> shift)]++;
	for (int part = 0; part < 256; part++)
	{
		next[part] = at;
		end[part] = at += end[part];
	}
	MG_ASSERT(at == n);
	for (int part = 0; part < 256; part++)
		while (next[part] < end[part])
		{
			mg_key		key = keys[next[part]];

			/* It goes to its part, and so does the key that was there, until one belongs here. */
			for (int to; (to = (uint8_t) (key >> shift)) != part;)
			{
				mg_key		other = keys[next[to]];

				keys[next[to]++] = key;
				key = other;
			}
			keys[next[part]++] = key;
		}
	at = 0;
	for (int part = 0; part < 256 && shift > 0; at = end[part++])
		sort_keys(keys + at, end[part] - at, shift - 8);
}

void
mg_keys_normalize(mg_key *keys, uint32_t *n)
{
	uint32_t	kept = 0;

	sort_keys(keys, *n, 56);

	/* The strength is in the low bits: the strongest key of a hash comes last. */
	for (uint32_t i = 0; i < *n; i++)
	{
		if (kept > 0 && mg_key_get_hash(keys[kept - 1]) == mg_key_get_hash(keys[i]))
			kept--;
		keys[kept++] = keys[i];
	}
	*n = kept;
}

/* ---- encoding ---- */

static uint16_t
version_for(const mg_writeset_header *header)
{
	if ((header->flags & MG_WS_STREAMED) != 0)
		return STREAMED_VERSION;
	if ((header->flags & MG_WS_COMPRESSED) != 0)
		return 4;
	if ((header->flags & MG_WS_UPGRADED) != 0)
		return 3;
	return header->database != 0 || (header->flags & MG_WS_DATABASES) != 0 ? 2 : 1;
}

static void
encode(const mg_writeset_header *header, uint32_t crc, uint8_t *to)
{
	mg_store_u32(to + AT_MAGIC, MG_WRITESET_MAGIC);
	mg_store_u16(to + AT_VERSION, version_for(header));
	mg_store_u16(to + AT_FLAGS, header->flags);
	mg_store_u32(to + AT_TOTAL_LEN, (uint32_t) header->total_len);
	mg_store_u32(to + AT_CRC, crc);
	mg_store_u64(to + AT_LAST_SEEN, header->last_seen);
	mg_store_u64(to + AT_TRX_ID, header->trx_id);
	mg_store_u64(to + AT_TIME_US, header->time_us);
	mg_store_u32(to + AT_N_KEYS, header->n_keys);
	mg_store_u32(to + AT_N_EVENTS, header->n_events);
	mg_store_u32(to + AT_EVENTS_LEN, (uint32_t) header->events_len);
	mg_store_u32(to + AT_EVENTS_LEN_HIGH, (uint32_t) (header->events_len >> 32));
	mg_store_u32(to + AT_TOTAL_LEN_HIGH, (uint32_t) (header->total_len >> 32));
	mg_store_u32(to + AT_DATABASE, header->database);
}

uint32_t
mg_writeset_peek_database(const uint8_t header[MG_WRITESET_HEADER_BYTES])
{
	return mg_load_u32(header + AT_DATABASE);
}

/* The checksum of an encoded header without its own field. */
static uint32_t
header_crc(const uint8_t *header)
{
	uint32_t	crc = mg_crc32c(0, header, AT_CRC);

	return mg_crc32c(crc, header + AT_LAST_SEEN, MG_WRITESET_HEADER_BYTES - AT_LAST_SEEN);
}

static uint64_t
total_len(const mg_writeset_header *header)
{
	return MG_WRITESET_HEADER_BYTES + (uint64_t) header->n_keys * 8 + header->events_len;
}

uint32_t
mg_writeset_crc_begin(mg_writeset_header *header)
{
	uint8_t		encoded[MG_WRITESET_HEADER_BYTES];

	MG_ASSERT(total_len(header) <= MG_WRITESET_BYTES_MAX);
	header->total_len = total_len(header);
	encode(header, 0, encoded);
	return header_crc(encoded);
}

void
mg_writeset_header_encode(const mg_writeset_header *header, uint32_t crc,
						  uint8_t to[MG_WRITESET_HEADER_BYTES])
{
	MG_ASSERT(header->total_len == total_len(header));
	encode(header, crc, to);
}

uint32_t
mg_writeset_leader_encode(uint32_t database, uint8_t to[MG_WRITESET_HEADER_BYTES])
{
	static const uint8_t crc_of_nothing[sizeof(uint32_t)];

	encode(&(mg_writeset_header) {.flags = MG_WS_STREAMED,.database = database},
		   mg_crc32c(0, crc_of_nothing, sizeof(crc_of_nothing)), to);
	return header_crc(to);
}

void
mg_writeset_trailer_encode(mg_writeset_header *header, uint32_t crc,
						   uint8_t to[MG_WRITESET_TRAILER_BYTES])
{
	header->total_len = total_len(header) + MG_WRITESET_TRAILER_BYTES;
	MG_ASSERT(header->total_len <= MG_WRITESET_BYTES_MAX);
	encode(header, 0, to);
	mg_store_u32(to + MG_WRITESET_HEADER_BYTES, mg_crc32c(crc, to, MG_WRITESET_HEADER_BYTES));
}

/* ---- decoding ---- */

static bool
is_streamed(const uint8_t *p)
{
	return mg_load_u16(p + AT_FLAGS) == MG_WS_STREAMED && mg_load_u16(p + AT_VERSION) >= STREAMED_VERSION;
}

/* Magic, version, flags, lengths: everything that one can tell from the header. */
static mg_status
open_header(const uint8_t *p, size_t len, mg_writeset_header *header)
{
	const uint8_t *first = p;
	size_t		trailer_bytes = 0;

	if (len < MG_WRITESET_HEADER_BYTES)
		return MG_E_TRUNCATED;
	if (mg_load_u32(p + AT_MAGIC) != MG_WRITESET_MAGIC)
		return MG_E_FORMAT;
	if (mg_load_u16(p + AT_VERSION) == 0 || mg_load_u16(p + AT_VERSION) > MG_WRITESET_VERSION)
		return MG_E_VERSION;
	if (is_streamed(p))
	{
		trailer_bytes = MG_WRITESET_TRAILER_BYTES;
		if (len < MG_WRITESET_HEADER_BYTES + trailer_bytes)
			return MG_E_TRUNCATED;
		p += len - trailer_bytes;
		if (mg_load_u32(p + AT_MAGIC) != MG_WRITESET_MAGIC ||
			mg_writeset_peek_database(p) != mg_writeset_peek_database(first))
			return MG_E_FORMAT;
	}

	header->flags = mg_load_u16(p + AT_FLAGS);
	header->total_len = mg_load_u32(p + AT_TOTAL_LEN) | (uint64_t) mg_load_u32(p + AT_TOTAL_LEN_HIGH) << 32;
	header->last_seen = mg_load_u64(p + AT_LAST_SEEN);
	header->trx_id = mg_load_u64(p + AT_TRX_ID);
	header->time_us = mg_load_u64(p + AT_TIME_US);
	header->n_keys = mg_load_u32(p + AT_N_KEYS);
	header->n_events = mg_load_u32(p + AT_N_EVENTS);
	header->events_len = mg_load_u32(p + AT_EVENTS_LEN) | (uint64_t) mg_load_u32(p + AT_EVENTS_LEN_HIGH) << 32;
	header->database = mg_writeset_peek_database(p);

	if (header->total_len > MG_WRITESET_BYTES_MAX)
		return MG_E_TOO_BIG;
	if (header->total_len > len)
		return MG_E_TRUNCATED;
	if (header->total_len < len || header->events_len > len || total_len(header) + trailer_bytes != len)
		return MG_E_FORMAT;
	if ((header->flags & ~MG_WS_FLAGS_ALL) != 0 ||
		mg_load_u16(p + AT_VERSION) < version_for(header))
		return MG_E_FORMAT;
	if ((header->flags & MG_WS_RESERVE) != 0 &&
		((header->flags & MG_WS_RELEASE) != 0 || header->n_events > 0 || trailer_bytes > 0))
		return MG_E_FORMAT;
	return MG_OK;
}

enum
{
	OPEN_CRC = 0,
	OPEN_KEYS,
	OPEN_EVENTS
};

static size_t
min_size(size_t a, uint64_t b)
{
	return a < b ? a : (size_t) b;
}

uint32_t
mg_writeset_crc_more(uint32_t crc, size_t at, const void *bytes, size_t len)
{
	const uint8_t *p = bytes;
	size_t		before = at < AT_CRC ? min_size(len, AT_CRC - at) : 0;
	size_t		skip = 0;

	crc = mg_crc32c(crc, p, before);
	if (at + before >= AT_CRC && at + before < AT_LAST_SEEN)
		skip = min_size(len - before, AT_LAST_SEEN - at - before);
	return mg_crc32c(crc, p + before + skip, len - before - skip);
}

bool
mg_writeset_crc_is(const void *bytes, size_t len, uint32_t crc)
{
	return len >= MG_WRITESET_HEADER_BYTES && mg_load_u32((const uint8_t *) bytes + AT_CRC) == crc;
}

mg_status
mg_writeset_open_begin(mg_writeset_opening *o, const void *bytes, size_t len, bool checked)
{
	mg_status	status;

	memset(o, 0, sizeof(*o));
	status = open_header(bytes, len, &o->ws.header);
	if (status != MG_OK)
		return status;
	o->bytes = bytes;
	o->ws.keys = o->ws.events = o->bytes + MG_WRITESET_HEADER_BYTES;
	if (is_streamed(bytes))
		o->ws.keys += o->ws.header.events_len;
	else
		o->ws.events += (size_t) o->ws.header.n_keys * 8;
	o->stage = checked ? OPEN_KEYS : OPEN_CRC;
	return MG_OK;
}

/* Each part returns true when it is through. */
static bool
open_crc(mg_writeset_opening *o, uint64_t *budget, mg_status *status)
{
	size_t		n = min_size(o->ws.header.total_len - o->at, *budget > 0 ? *budget : 1);

	o->crc = mg_writeset_crc_more(o->crc, o->at, o->bytes + o->at, n);
	o->at += n;
	*budget -= min_size(n, *budget);
	if (o->at < o->ws.header.total_len)
		return false;
	if (!mg_writeset_crc_is(o->bytes, o->at, o->crc))
		*status = MG_E_CHECKSUM;
	o->at = 0;
	return true;
}

static bool
open_keys(mg_writeset_opening *o, uint64_t *budget, mg_status *status)
{
	uint32_t	n_keys = o->ws.header.n_keys;
	uint32_t	end = n_keys - o->n > *budget / 8 ? o->n + (uint32_t) (*budget / 8) + 1 : n_keys;

	*budget -= min_size((size_t) (end - o->n) * 8, *budget);
	for (; o->n < end; o->n++)
		if (o->n > 0 && mg_key_get_hash(mg_writeset_key(&o->ws, o->n - 1)) >= mg_key_get_hash(mg_writeset_key(&o->ws, o->n)))
			*status = MG_E_FORMAT;
	if (o->n < n_keys)
		return false;
	o->n = 0;
	return true;
}

/* Returns the size of the event at "p", or 0 if these bytes do not begin with a whole one. */
static uint64_t
event_bytes(const uint8_t *p, uint64_t len)
{
	if (len < MG_EVENT_HEADER_BYTES || p[0] == MG_EVENT_NONE || p[0] >= MG_EVENT_TYPE_COUNT ||
		len - MG_EVENT_HEADER_BYTES < mg_load_u32(p + 1))
		return 0;
	return MG_EVENT_HEADER_BYTES + (uint64_t) mg_load_u32(p + 1);
}

bool
mg_events_are_whole(const uint8_t *events, uint64_t len)
{
	uint64_t	at = 0;

	for (uint64_t n; (n = event_bytes(events + at, len - at)) != 0;)
		at += n;
	return at == len;
}

/* n_events events of known types, and not a byte more. */
static bool
open_events(mg_writeset_opening *o, uint64_t *budget, mg_status *status)
{
	const mg_writeset_header *h = &o->ws.header;
	uint32_t	end = h->n_events - o->n > *budget / EVENT_COST_BYTES ?
		o->n + (uint32_t) (*budget / EVENT_COST_BYTES) + 1 : h->n_events;

	*budget -= min_size((size_t) (end - o->n) * EVENT_COST_BYTES, *budget);
	for (; o->n < end; o->n++)
	{
		uint64_t	n = event_bytes(o->ws.events + o->at, h->events_len - o->at);

		if (n == 0)
		{
			*status = MG_E_FORMAT;
			return true;
		}
		o->at += n;
	}
	if (o->n < h->n_events)
		return false;
	if (o->at != h->events_len)
		*status = MG_E_FORMAT;
	return true;
}

mg_status
mg_writeset_open_more(mg_writeset_opening *o, uint64_t *budget, bool *done)
{
	mg_status	status = MG_OK;

	*done = false;
	do
	{
		bool		through = o->stage == OPEN_CRC ? open_crc(o, budget, &status) :
			o->stage == OPEN_KEYS ? open_keys(o, budget, &status) : open_events(o, budget, &status);

		if (status != MG_OK)
			return status;
		if (through && o->stage == OPEN_EVENTS)
		{
			*done = true;
			return MG_OK;
		}
		if (through)
			o->stage++;
	} while (*budget > 0);
	return MG_OK;
}

mg_status
mg_writeset_open(const void *bytes, size_t len, mg_writeset *out)
{
	mg_writeset_opening o;
	uint64_t	all = UINT64_MAX;
	bool		done = false;
	mg_status	status = mg_writeset_open_begin(&o, bytes, len, false);

	if (status == MG_OK)
		status = mg_writeset_open_more(&o, &all, &done);
	if (status != MG_OK)
		return status;
	MG_ASSERT(done);
	*out = o.ws;
	return MG_OK;
}

bool
mg_writeset_has_key(const mg_writeset *ws, mg_key key)
{
	uint32_t	low = 0;
	uint32_t	high = ws->header.n_keys;

	MG_ASSERT(ws->keys != NULL || high == 0);

	/* The strength is in the lowest bits: the first key that is not smaller is the only one that can do. */
	while (low < high)
	{
		uint32_t	middle = low + (high - low) / 2;

		if (mg_writeset_key(ws, middle) < key)
			low = middle + 1;
		else
			high = middle;
	}
	return low < ws->header.n_keys && mg_key_get_hash(mg_writeset_key(ws, low)) == mg_key_get_hash(key);
}

bool
mg_writeset_next_event(const mg_writeset *ws, uint64_t *at, mg_event *event)
{
	const uint8_t *p;

	if (*at >= ws->header.events_len)
		return false;
	p = ws->events + *at;
	event->type = (mg_event_type) p[0];
	event->len = mg_load_u32(p + 1);
	event->body = p + MG_EVENT_HEADER_BYTES;

	/* mg_writeset_open has seen to this; a caller that skipped it is wrong. */
	MG_ASSERT(ws->header.events_len - *at >= MG_EVENT_HEADER_BYTES &&
			  ws->header.events_len - *at - MG_EVENT_HEADER_BYTES >= event->len);
	*at += MG_EVENT_HEADER_BYTES + event->len;
	return true;
}

/*
 * A writeset of 1.0 begins with a STATEMENT, which starts with its own format number, with a
 * RELATION, or with a MESSAGE, whose layout has not changed.  Byte 5 of a RELATION was the high
 * byte of the length of a schema name, which is zero.  Now it is the low byte, which is not.
 */
mg_event_format
mg_writeset_event_format(const mg_writeset *ws)
{
	uint64_t	at = 0;
	mg_event	first;

	if (mg_writeset_next_event(ws, &at, &first) &&
		((first.type == MG_EVENT_STATEMENT && first.len > 0 && first.body[0] == 1) ||
		 (first.type == MG_EVENT_RELATION && first.len > 5 && first.body[5] == 0)))
		return MG_EVENT_FORMAT_1_0;
	return MG_EVENT_FORMAT_CURRENT;
}
