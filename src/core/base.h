/*
 * core/base.h - the vocabulary that every room of the house shares.
 *
 * Decides: status codes, assertion, identifiers (node, sequence number, GTID),
 * hard limits.  Pure: C11 and libc's string functions.
 *
 * Trouble has three kinds (CONTRIBUTING.md): a bug is MG_ASSERT, on in
 * every build; an operating error is an mg_status that must not be ignored and
 * that leaves the object unchanged; an outcome has its own enum.
 */
#ifndef MG_CORE_BASE_H
#define MG_CORE_BASE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Cluster-wide place in the one order.  Dense, counts from 1; 0 means none. */
typedef uint64_t mg_seqno;

/*
 * A member's number, given by the leader when it joins, never given twice
 * under one cluster UUID: a node that left and came back is another member.
 * 0 means none.
 */
typedef uint32_t mg_member_id;

typedef struct mg_uuid
{
	uint8_t		bytes[16];
} mg_uuid;

typedef struct mg_gtid
{
	mg_uuid		uuid;
	mg_seqno	seqno;
} mg_gtid;

/* Limits.  Each is checked where bytes come in. */
#define MG_MEMBERS_MAX			16		/* members and learners of a view */
#define MG_NAME_BYTES_MAX		64		/* node and cluster names, with the 0 */
#define MG_ADDRESS_BYTES_MAX	256		/* "host:port", with the 0 */
#define MG_REASON_BYTES_MAX		256		/* texts that explain a refusal, with the 0 */
#define MG_WRITESET_BYTES_MAX	(UINT64_C(15) * 1024 * 1024 * 1024)
#define MG_ENTRY_BYTES_MAX		(MG_WRITESET_BYTES_MAX + 1024u * 1024u)	/* with all that the order adds */

/*
 * Format numbers.  Any change that an earlier release cannot read needs a new number, and a
 * node halts at a number that it does not know.  docs/internals/releases.md has them all.
 */
#define MG_PROTOCOL_VERSION		3
#define MG_WRITESET_VERSION		5		/* the lowest that suffices is written */
#define MG_LOG_VERSION			1

/* A record's place.  Valid until the log recycles or cuts the segment. */
#define MG_PLACE_OFFSET_BITS	30
#define MG_PLACE_LEN_BITS		34
typedef struct mg_log_place
{
	uint64_t	segment;		/* number in the file's name, counts from 1 */
	uint64_t	offset:MG_PLACE_OFFSET_BITS;	/* of the record header in the file */
	uint64_t	len:MG_PLACE_LEN_BITS;	/* of the body */
} mg_log_place;

_Static_assert(MG_PLACE_OFFSET_BITS + MG_PLACE_LEN_BITS == 64 && MG_ENTRY_BYTES_MAX >> MG_PLACE_LEN_BITS == 0, "a place is small: there is one for each record");

typedef enum mg_status
{
	MG_OK = 0,
	MG_E_TRUNCATED,				/* fewer bytes than the format needs */
	MG_E_FORMAT,				/* bytes that the format does not allow */
	MG_E_VERSION,				/* a version that this build does not speak */
	MG_E_CHECKSUM,				/* CRC32C differs */
	MG_E_TOO_BIG,				/* over a named limit */
	MG_E_FULL,					/* a bounded queue has no room: try later */
	MG_E_NOT_FOUND,
	MG_E_STATE,					/* not possible in the object's state */
	MG_E_IO,					/* the system refused: errno says why */
	MG_STATUS_COUNT
} mg_status;

/* "checksum mismatch" and the like; never NULL. */
extern const char *mg_status_name(mg_status status);

/* Reports file, line and text on standard error, then aborts. */
extern void mg_assert_failed(const char *what, const char *file, int line)
	__attribute__((noreturn, cold));

#define MG_ASSERT(cond) \
	((cond) ? (void) 0 : mg_assert_failed(#cond, __FILE__, __LINE__))

#define MG_MUST_USE __attribute__((warn_unused_result))

/*
 * Reports a failed allocation; "bytes" is 0 if its size is unknown.  It calls the handler, which
 * must not return, or aborts if there is none.  The object that needed the memory is unusable
 * afterwards, except for an mg_buf, which is unchanged.  Helper threads must not allocate with the
 * functions below, because the handler need not be thread-safe.
 */
extern void mg_out_of_memory(size_t bytes) __attribute__((noreturn, cold));
extern void (*mg_out_of_memory_handler) (size_t bytes);

/* calloc and realloc that call mg_out_of_memory().  Never NULL, 0 bytes included. */
extern void *mg_alloc(size_t bytes);			/* zeroed */
extern void *mg_realloc(void *p, size_t bytes);
extern void mg_free(void *p);

/*
 * Blocks for what is very long, which may be larger than the memory: a program can keep
 * them in files (host/os/memory.h).  Until it says so they are on the heap.
 * alloc: NULL, there is no room now; never with `must`, then it is memory if need be.
 * cut: shortens the block from `bytes` to `to` bytes, because to give back many pages takes
 * long; to 0: it is gone.  Returns where it is.
 * grow: lengthens the block without copying it.  Returns where it is, or NULL if there is no room;
 * the block is then unchanged.
 */
typedef struct mg_long_memory
{
	void	   *(*alloc) (uint64_t bytes, bool must);
	void	   *(*cut) (void *block, uint64_t bytes, uint64_t to);
	void	   *(*grow) (void *block, uint64_t bytes, uint64_t to);
} mg_long_memory;

extern mg_long_memory mg_long;

#define MG_LIMITS_DRAFT_BYTES	(2u * 1024u * 1024u)	/* larger writesets are sent as drafts */
#define MG_LONG_BYTES	(8u * 1024u * 1024u)	/* larger blocks are long */

#define MG_UUID_TEXT_BYTES 37	/* with the 0 */
extern void mg_uuid_format(const mg_uuid *uuid, char text[MG_UUID_TEXT_BYTES]);
/* The 36 characters of the canonical form, in either case; else MG_E_FORMAT. */
extern mg_status mg_uuid_parse(const char *text, mg_uuid *uuid) MG_MUST_USE;
extern bool mg_uuid_equal(const mg_uuid *a, const mg_uuid *b);
extern bool mg_uuid_is_zero(const mg_uuid *uuid);

/*
 * CRC32C (Castagnoli), as RFC 3720 appendix B.4.  Start with crc = 0; feeding
 * pieces one after the other gives the same value as feeding them at once.
 * Uses the processor's instruction on x86-64 with SSE 4.2; mg_crc32c_portable
 * gives the same value everywhere, at about a quarter of the speed.
 */
extern uint32_t mg_crc32c(uint32_t crc, const void *bytes, size_t len);
extern uint32_t mg_crc32c_portable(uint32_t crc, const void *bytes, size_t len);

/*
 * The checksum of two strings of bytes, one behind the other, from the first one's and that
 * of the second, which has `len` bytes.  (As zlib's crc32_combine: the first one's, times x to
 * the power of 8 * len, modulo the polynomial.)
 */
extern uint32_t mg_crc32c_combine(uint32_t first, uint32_t second, uint64_t len);

/* 64-bit mixing function (the finalizer of splitmix64), for seeded choices and tables. */
static inline uint64_t
mg_mix64(uint64_t x)
{
	x ^= x >> 30;
	x *= UINT64_C(0xbf58476d1ce4e5b9);
	x ^= x >> 27;
	x *= UINT64_C(0x94d049bb133111eb);
	x ^= x >> 31;
	return x;
}

#endif							/* MG_CORE_BASE_H */
