/*
 * core/writeset.h - what a transaction sends: keys, and events.
 *
 * Layout, little-endian, every offset in bytes:
 *
 *	 0 u32 magic "MGWS"      4 u16 version       6 u16 flags (MG_WS_*)
 *	 8 u32 total_len        12 u32 crc32c of [0, 12), [16, total_len)
 *	16 u64 last_seen        24 u64 trx_id        32 u64 time_us
 *	40 u32 n_keys           44 u32 n_events      48 u32 events_len
 *	52 u32 events_len, the upper half            56 u32 total_len, the upper half   60 u32 database
 *	64 keys: n_keys * u64, ascending, each hash once
 *	   events: n_events * { u8 type, u32 len, body }
 *
 * The bodies belong to the glue (docs/internals/writeset.md): the core never looks into
 * them.  Rows, statements, sequence values and messages are mixed in one
 * sequence: a statement meets the rows of before it, and those after it meet what it did.
 *
 * last_seen: the seqno up to which the origin had committed when the writeset
 * was submitted.  trx_id: the origin's own number for the transaction, unique
 * per member; it also names a reservation.  time_us: microseconds since the
 * Unix epoch, by the origin's clock; for people, nothing is decided by it.
 * database: the cluster's number for the database of the events; 0 is mgrepl.database.
 *
 * The version is 4 with MG_WS_COMPRESSED, and else 3 with MG_WS_UPGRADED.  Otherwise it is 2 if
 * the database is not 0 or MG_WS_DATABASES is set, and else 1.
 *
 * A streamed writeset is sent while it grows, so its bytes are only appended (version 5):
 *
 *	 0 the leader: a header with the magic, the version, the flags MG_WS_STREAMED, the database,
 *	   and a constant checksum; its other fields are 0
 *	64 events, then keys
 *	   the trailer: the real header with the checksum 0, then u32 crc32c of all bytes before
 *	   except [12, 16)
 *
 * Bytes that end with their own crc32c have a constant crc32c.  The leader holds that constant, so
 * the checksum of both layouts is verified in the same way.
 */
#ifndef MG_CORE_WRITESET_H
#define MG_CORE_WRITESET_H

#include "core/base.h"
#include "core/buf.h"

#define MG_WRITESET_MAGIC			0x5357474du		/* "MGWS" */
#define MG_WRITESET_HEADER_BYTES	64
#define MG_WRITESET_TRAILER_BYTES	(MG_WRITESET_HEADER_BYTES + 4)
#define MG_EVENT_HEADER_BYTES		5

/* Flags of a writeset. */
#define MG_WS_RESERVE	0x0001	/* takes its keys for the origin until released; no events */
#define MG_WS_RELEASE	0x0002	/* ends every reservation made under the same trx_id; never with RESERVE */
#define MG_WS_STATEMENT	0x0004	/* holds at least one statement event */
#define MG_WS_STRICT	0x0008	/* writesets of its own member above last_seen are in its way, too (core/trx.h: orphans) */
#define MG_WS_PREPARE	0x0010	/* is prepared at its place, and ended by a later one */
#define MG_WS_DATABASES	0x0020	/* creates, drops or renames a replicated database */
#define MG_WS_UPGRADED	0x0040	/* may lack keys or table locks that release 1.6 relies on */
#define MG_WS_COMPRESSED 0x0080	/* may have values in their compressed form */
#define MG_WS_FLAGS_ALL	0x00ff
#define MG_WS_STREAMED	0x0100	/* only in a leader, and alone; no opened header has it */

/* These flags describe the encoding, and say nothing about what the writeset does. */
#define MG_WS_FLAGS_OF_FORMAT	(MG_WS_UPGRADED | MG_WS_COMPRESSED)

/*
 * A certification key: 62 bits of hash, 2 bits of strength in the low bits.
 * The conflict table is PostgreSQL's own for row locks.
 */
typedef uint64_t mg_key;

typedef enum mg_key_strength
{
	MG_KEY_KEY_SHARE = 0,		/* referenced by a foreign key, locked FOR KEY SHARE; branch keys of ordinary writes */
	MG_KEY_SHARE = 1,
	MG_KEY_NO_KEY_UPDATE = 2,	/* row changed, no key column */
	MG_KEY_UPDATE = 3			/* row inserted, deleted or its key changed; DDL on a branch */
} mg_key_strength;

static inline mg_key
mg_key_make(uint64_t hash, mg_key_strength strength)
{
	return (hash & ~UINT64_C(3)) | (uint64_t) strength;
}

static inline mg_key_strength
mg_key_get_strength(mg_key key)
{
	return (mg_key_strength) (key & 3);
}

static inline uint64_t
mg_key_get_hash(mg_key key)
{
	return key & ~UINT64_C(3);
}

/* PostgreSQL's row-lock conflict table (lmgr README.tuplock). */
extern bool mg_key_strengths_conflict(mg_key_strength a, mg_key_strength b);

/* Sorts ascending and keeps one key per hash, the strongest; sets *n. */
extern void mg_keys_normalize(mg_key *keys, uint32_t *n);

typedef enum mg_event_type
{
	MG_EVENT_NONE = 0,
	MG_EVENT_RELATION = 1,		/* names a table and its columns before its first row */
	MG_EVENT_INSERT = 2,
	MG_EVENT_UPDATE = 3,
	MG_EVENT_DELETE = 4,
	MG_EVENT_TRUNCATE = 5,		/* the rows that follow replace a table's contents */
	MG_EVENT_STATEMENT = 6,		/* SQL text with its environment */
	MG_EVENT_SEQUENCE = 7,
	MG_EVENT_MESSAGE = 8,
	MG_EVENT_LOCK = 9,			/* a row lock that no change of the row implies */
	MG_EVENT_LOCK_TABLE = 10,
	MG_EVENT_NOTIFY = 11,
	MG_EVENT_LARGE_OBJECT = 12,
	MG_EVENT_PREPARED = 13,		/* a transaction is prepared, or one that was ends */
	MG_EVENT_TYPE_COUNT
} mg_event_type;

typedef struct mg_writeset_header
{
	uint16_t	flags;
	uint64_t	total_len;
	mg_seqno	last_seen;
	uint64_t	trx_id;
	uint64_t	time_us;
	uint32_t	n_keys;
	uint32_t	n_events;
	uint64_t	events_len;
	uint32_t	database;
} mg_writeset_header;

/* Reads that field from an encoded header, without any check. */
extern uint32_t mg_writeset_peek_database(const uint8_t header[MG_WRITESET_HEADER_BYTES]);

/*
 * Encodes the header.  The checksum covers all bytes but itself, the header
 * first, so: crc = mg_writeset_crc_begin(h); crc = mg_crc32c(crc, keys); crc =
 * mg_crc32c(crc, events); mg_writeset_header_encode(h, crc, to).
 * crc_begin computes total_len from the counts; more than
 * MG_WRITESET_BYTES_MAX is a bug: the caller has refused it before.
 */
extern uint32_t mg_writeset_crc_begin(mg_writeset_header *header);
extern void mg_writeset_header_encode(const mg_writeset_header *header, uint32_t crc,
									  uint8_t to[MG_WRITESET_HEADER_BYTES]);

/*
 * The same for a streamed writeset: crc = mg_writeset_leader_encode(database, to); crc =
 * mg_crc32c(crc, events); crc = mg_crc32c(crc, keys); mg_writeset_trailer_encode(h, crc, to).
 * The last call computes total_len.
 */
extern uint32_t mg_writeset_leader_encode(uint32_t database, uint8_t to[MG_WRITESET_HEADER_BYTES]);
extern void mg_writeset_trailer_encode(mg_writeset_header *header, uint32_t crc,
									   uint8_t to[MG_WRITESET_TRAILER_BYTES]);

/* Do events of known types fill these bytes exactly?  They can then be walked without a header. */
extern bool mg_events_are_whole(const uint8_t *events, uint64_t len);

typedef struct mg_writeset
{
	mg_writeset_header header;
	const uint8_t *keys;		/* n_keys * 8 bytes, any alignment */
	const uint8_t *events;		/* events_len bytes */
} mg_writeset;

/*
 * Checks the magic, the version, the flags (known ones; RESERVE has no events
 * and no RELEASE), every length (total_len is len), the checksum, that the
 * keys ascend with each hash once, and that n_events events of known types
 * fill events_len exactly; then points into the bytes (borrowed).
 * MG_E_TRUNCATED, MG_E_FORMAT, MG_E_VERSION, MG_E_CHECKSUM, MG_E_TOO_BIG; on
 * each of them *out is unchanged.
 */
extern mg_status mg_writeset_open(const void *bytes, size_t len, mg_writeset *out) MG_MUST_USE;

/*
 * The same in steps, for a large one: begin, then work until *done.  `budget` is
 * counted in bytes; each call takes off what it has used, and does at least
 * something.  The bytes must stay.  With `checked` the checksum is known to be
 * right (mg_writeset_crc_more) and is not computed again.
 */
typedef struct mg_writeset_opening
{
	const uint8_t *bytes;
	size_t		at;				/* checked so far by the stage */
	uint32_t	crc;
	uint32_t	n;				/* keys or events so far */
	uint8_t		stage;
	mg_writeset ws;
} mg_writeset_opening;

extern mg_status mg_writeset_open_begin(mg_writeset_opening *o, const void *bytes, size_t len, bool checked) MG_MUST_USE;
extern mg_status mg_writeset_open_more(mg_writeset_opening *o, uint64_t *budget, bool *done) MG_MUST_USE;

/*
 * The checksum of a writeset whose bytes come in pieces, in order: `crc` starts
 * at 0, `at` is the offset of the piece.  mg_writeset_crc_is says if the value at
 * the end is the one that its header names.
 */
extern uint32_t mg_writeset_crc_more(uint32_t crc, size_t at, const void *bytes, size_t len);
extern bool mg_writeset_crc_is(const void *bytes, size_t len, uint32_t crc);

static inline mg_key
mg_writeset_key(const mg_writeset *ws, uint32_t i)
{
	return mg_load_u64(ws->keys + (size_t) i * 8);
}

/* Has the opened writeset a key of this hash that is at least as strong?  A binary search. */
extern bool mg_writeset_has_key(const mg_writeset *ws, mg_key key);

typedef struct mg_event
{
	mg_event_type type;
	uint32_t	len;
	const uint8_t *body;		/* borrowed */
} mg_event;

/* Walks the events of an opened writeset: *at starts at 0; false at the end. */
extern bool mg_writeset_next_event(const mg_writeset *ws, uint64_t *at, mg_event *event);

/* Layouts of event bodies.  Both exist under writeset version 1; a third needs a new one. */
typedef enum mg_event_format
{
	MG_EVENT_FORMAT_CURRENT = 0,
	MG_EVENT_FORMAT_1_0
} mg_event_format;

/* The layout of the events of an opened writeset. */
extern mg_event_format mg_writeset_event_format(const mg_writeset *ws);

#endif							/* MG_CORE_WRITESET_H */
