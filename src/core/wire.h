/*
 * core/wire.h - what nodes say to each other and what the log keeps: frames,
 * messages, entries, views.  Encoding and checked decoding, nothing else.
 *
 * Frame, little-endian:
 *	 0 u32 magic "MGFR"   4 u16 protocol version   6 u16 0
 *	 8 u32 total_len     12 u32 crc32c of [16, total_len)
 *	16 u64 sender's incarnation   24 u64 hash of the cluster's name, with its uuid from members
 *	32 u64 epoch  40 u32 sender's life  44 u32 flags (MG_FRAME_*; bits 15 to 31: core/link.h)
 *	48 u32 sender's member id  52 u32 of a member: how far its log reaches back; of who is
 *		none: which member it was; 0: not told
 *	56 messages: { u8 type, u32 len, body } until total_len
 * The header never changes: a node of another version can be recognised and
 * refused by name.
 *
 * Entry (a log record's body, and an element of MG_MSG_ENTRIES):
 *	 0 u16 version  2 u8 type  3 u8 flags  4 u32 origin  8 u64 msgno
 *	16 u64 epoch   24 u64 view id  32 u64 floor  40 u64 cert_upto
 *	48 u8 n_failed, n_failed * u64, payload to the end: a writeset, a view, or an outcome
 *
 * Stamps.  Every entry carries what certification needs to be the same
 * everywhere and rebuilt anywhere, as part of the order itself: `floor`, below
 * which no last_seen can arrive any more, and the verdicts of earlier entries:
 * all up to cert_upto are decided, and of those not yet named by an earlier
 * entry just `failed` failed.  So the log alone is enough to rebuild the index,
 * and every node checks its own verdicts against the leader's all the time.
 */
#ifndef MG_CORE_WIRE_H
#define MG_CORE_WIRE_H

#include "core/base.h"
#include "core/buf.h"

#define MG_FRAME_MAGIC			0x5246474du
#define MG_FRAME_HEADER_BYTES	56
#define MG_FRAME_BYTES_MAX		(32u * 1024u * 1024u)	/* what is large travels in pieces */
#define MG_ENTRY_FAILED_MAX		16
#define MG_WEIGHT_MAX			255
#define MG_LEAVE_DELAY_MS		500	/* default time from announcing a shutdown to leaving */
#define MG_LEAVE_DELAY_MAX_MS	60000

typedef enum mg_msg_type
{
	MG_MSG_NONE = 0,
	MG_MSG_JOIN_REQUEST,
	MG_MSG_JOIN_REPLY,
	MG_MSG_REFUSE,
	MG_MSG_PAYLOAD,
	MG_MSG_ORDER,
	MG_MSG_ACK,
	MG_MSG_FETCH,
	MG_MSG_ENTRIES,
	MG_MSG_LEAVE_REQUEST,
	MG_MSG_VOTE_REQUEST,
	MG_MSG_VOTE_REPLY,
	MG_MSG_LEAD,
	MG_MSG_NOT_MEMBER,
	MG_MSG_HANDOVER,
	MG_MSG_CHUNK,				/* u64 msgno, u8 flags, size total, size offset, a piece of the payload (size: mg_buf_put_size) */
	MG_MSG_CHUNK_ACK,			/* u64 msgno, size: bytes that are there from the beginning on, u8 something before the last piece is missing */
	MG_MSG_FETCH_PART,			/* u64 seqno, size: offset in the log record */
	MG_MSG_ENTRY_PART,			/* as ENTRIES, but size total, size offset, a piece of the log record */
	MG_MSG_DRAFT,				/* as CHUNK, of a draft (core/group/draft.c), with its lane in the upper four bits of
								 * the flags; total 0: it is none any longer */
	MG_MSG_DRAFT_ACK,			/* as CHUNK_ACK; the last byte is an mg_draft_reply.  After MG_DRAFT_NO: u64
								 * delivered, text reason */
	MG_MSG_NAMED,				/* u64 msgno, u8 flags, u64 number of the draft that has become this message */
	MG_MSG_PROBE,				/* u64 number, u8 this is the answer */
	MG_MSG_READS,				/* u8 kind, then as in core/reads.c */
	MG_MSG_LOCKS,				/* as in core/lock/channel.h */
	MG_MSG_MARK,				/* u8 this is the echo, u64 time, u64 bytes; only to senders of MG_FRAME_MARKS */
	MG_MSG_TIMING,				/* as in core/slow_leader.c */
	MG_MSG_ROUTE,				/* u32 the sender's relay (0: none), u64 its next seqno, size: bytes that it has of that
								 * log record; only to senders of MG_FRAME_RELAYS */
	MG_MSG_RELAYED,				/* u32 member, u64 incarnation and u64 epoch of the first sender, u8 type and the body
								 * of its message; only to senders of MG_MSG_ROUTE */
	MG_MSG_STREAM,				/* reserved: only release 1.3 sends it */
	MG_MSG_DIRECT,				/* as in core/line/direct.h */
	MG_MSG_RESIGN,				/* empty: the LEAVE_REQUEST that follows is for good (core/voters.h) */
	MG_MSG_OPT_OUT,				/* empty: the sender is configured not to keep votes */
	MG_MSG_EXPEL,				/* u32 an absent member that is to lose its vote */
	MG_MSG_KEPT,				/* uuid, text name, u64 first and u64 last seqno (core/kept.h) */
	MG_MSG_TURN,				/* as in core/turn.c */
	MG_MSG_ADDRESSED,			/* uuid, then as in core/line/direct.h */
	MG_MSG_FORWARD,				/* u64 seqno, u16 partners, an entry's header, and its payload unless the receiver is
								 * the origin (core/partner/partner.h) */
	MG_MSG_BATCH,				/* as in core/partner/partner.h */
	MG_MSG_OPEN_DRAFT,			/* as DRAFT, with the length so far (core/draft/open.h) */
	MG_MSG_TYPE_COUNT
} mg_msg_type;

#define MG_FRAME_LEADING	0x01	/* the sender leads its epoch and hears a quorum */
#define MG_FRAME_MARKS		0x100	/* the sender takes MG_MSG_MARK, and a u64 last seqno (0: none) at the end of FETCH and FETCH_PART */
#define MG_FRAME_COMPRESSED	0x200	/* the sender's host takes compressed frames (host/compress.h) */
#define MG_FRAME_RELAYS		0x800	/* the sender takes MG_MSG_ROUTE, and forwards payloads (core/line/relay.h) */

/*
 * These flags tell the sender's release and stage; use the functions of core/release.h.  Release
 * 1.7 sets all bits of MG_FRAME_RELEASE, and tests neither those nor MG_FRAME_STAGE.
 */
#define MG_FRAME_ADMITS_PREVIOUS 0x04	/* the sender admits the release before its own */
#define MG_FRAME_STAGE		0x18	/* its mg_upgrade_stage */
#define MG_FRAME_STAGE_SHIFT	3
#define MG_FRAME_RELEASE	0xe0	/* counts down by one with each release */
#define MG_FRAME_RELEASE_SHIFT	5
#define MG_FRAME_SUPPORTED	0x3000	/* releases before 1.5 lack one of these bits */
#define MG_FRAME_OUTDATED	0x4400	/* releases 1.5 and 1.6 set one of these bits */

typedef struct mg_frame_header
{
	uint64_t	incarnation;
	uint64_t	cluster_hash;
	uint64_t	epoch;			/* of the leader that the sender follows */
	uint32_t	life;			/* how often this member has started; 0 from who is none */
	uint32_t	flags;
	mg_member_id member;
	uint32_t	reach;			/* of a member: how many entries its log holds */
	mg_member_id was;			/* of who is none: as which member its disk has spoken last; `life` is that one's */
	bool		votes_only;		/* not in the bytes: whoever gets it knows that an arbitrator has sent it */
} mg_frame_header;

/* Starts a frame in an empty buffer / sets its length and checksum at the end. */
extern void mg_frame_begin(mg_buf *frame, const mg_frame_header *header);
extern void mg_frame_end(mg_buf *frame);

/*
 * Puts the messages of "first" before those of "frame"; neither has been ended.  Returns false and
 * does nothing if their headers differ in more than "reach" and the flags in "ignored".
 */
extern bool mg_frame_prepend(mg_buf *frame, const mg_buf *first, uint32_t ignored);

/*
 * Checks magic, version, length and checksum and leaves `r` at the first
 * message.  On MG_E_VERSION *version is the sender's, and the frame is whole:
 * header and `r` are set all the same.
 */
extern mg_status mg_frame_open(const void *bytes, size_t len, mg_frame_header *header,
							   mg_reader *r, uint16_t *version) MG_MUST_USE;

/* Appends a message's header; mg_msg_end sets its length. Returns a mark for mg_msg_end. */
extern size_t mg_msg_begin(mg_buf *frame, mg_msg_type type);
extern void mg_msg_end(mg_buf *frame, size_t mark);

/* The next message; false at the end or (r->bad) when the bytes are not messages. */
extern bool mg_msg_next(mg_reader *r, mg_msg_type *type, mg_reader *body);

/* ---- views ---- */
typedef enum mg_role
{
	MG_ROLE_DATA = 0,
	MG_ROLE_ARBITRATOR			/* votes on leaders and views; its vote never stands for data */
} mg_role;

/* Should members that stop or are evicted keep their votes (core/voters.h)? */
typedef enum mg_quorum_rule
{
	MG_QUORUM_CURRENT = 0,		/* as the cluster has it; no in a new one */
	MG_QUORUM_VOTERS,			/* yes */
	MG_QUORUM_MEMBERS			/* no, if all data members agree */
} mg_quorum_rule;

typedef struct mg_member
{
	mg_member_id id;
	uint8_t		role;			/* mg_role */
	uint8_t		segment;
	uint32_t	life;
	uint32_t	weight;
	uint64_t	incarnation;
	char		name[MG_NAME_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];
	char		sql_address[MG_ADDRESS_BYTES_MAX];	/* where clients reach its server, "": not told */
} mg_member;

typedef enum mg_left_how
{
	MG_LEFT_NOBODY = 0,
	MG_LEFT_GRACEFULLY,
	MG_LEFT_SUSPECTED,
	MG_LEFT_RESTARTED
} mg_left_how;

typedef struct mg_view
{
	uint64_t	id;				/* seqno of the entry that made it */
	uint64_t	epoch;
	uint64_t	members_id;		/* seqno of the last view that changed who counts: below it, all is agreed */
	mg_uuid		uuid;
	mg_member_id leader;
	mg_member_id next_member_id;	/* above all that were ever given in this log */
	mg_member_id joined;		/* 0: none; with MG_LEFT_RESTARTED and no `left`: came back in a new life */
	mg_member_id left;			/* 0: none */
	uint8_t		left_how;		/* mg_left_how */
	bool		keeps_votes;	/* members that go become absent (core/voters.h) */
	uint32_t	n;				/* present members ... */
	uint32_t	n_absent;		/* ... followed by the absent ones */
	mg_member	members[MG_MEMBERS_MAX];
} mg_view;

static inline uint32_t
mg_view_size(const mg_view *view)
{
	return view->n + view->n_absent;
}

extern void mg_view_encode(mg_buf *to, const mg_view *view);
extern mg_status mg_view_decode(mg_reader *r, mg_view *view) MG_MUST_USE;

/* Index among the present members, or -1. */
extern int	mg_view_find(const mg_view *view, mg_member_id id);
extern int	mg_view_find_incarnation(const mg_view *view, uint64_t incarnation);
extern int	mg_view_find_name(const mg_view *view, const char *name);

/* The same among the present and the absent members. */
extern int	mg_view_find_voter(const mg_view *view, mg_member_id id);
extern int	mg_view_find_voter_name(const mg_view *view, const char *name);
extern bool mg_view_is_absent(const mg_view *view, mg_member_id id);

/* ---- entries ---- */
typedef enum mg_entry_type
{
	MG_ENTRY_NONE = 0,
	MG_ENTRY_WRITESET,
	MG_ENTRY_VIEW,
	MG_ENTRY_OUTCOME			/* what becomes of a writeset that some member could not apply */
} mg_entry_type;

/*
 * What must be so before the entry is delivered: a majority of the view's data
 * members, by weight, has flushed it, or only holds it in memory.  Whoever wants
 * more than that waits after the commit; nobody else is held up by it.
 */
#define MG_ENTRY_MAJORITY	0x00
#define MG_ENTRY_MEMORY		0x01

/* Entry version 2.  See mg_locks_check_order() in core/lock/locks.h. */
#define MG_ENTRY_UNLOCKED	0x02	/* set by the origin: it has not locked the rows */
#define MG_ENTRY_REFUSED	0x04	/* set by the leader: the writeset fails certification */

/* Entry version 3. */
#define MG_ENTRY_VOTERS		0x08	/* a view that keeps votes */

/* Entry version 4: the same bit in a writeset.  See core/renew.h. */
#define MG_ENTRY_RENEWED	0x08	/* set by the origin: nothing up to the floor conflicts */
#define MG_ENTRY_FLAGS_ALL	0x0f	/* of a writeset */

/*
 * Never in an entry.  In a submission: nothing waits until all members have this writeset.  In a
 * PAYLOAD message: the leader is its only receiver, and is to forward it.
 */
#define MG_SUBMIT_ORDINARY	0x80

typedef struct mg_entry_header
{
	uint8_t		type;			/* mg_entry_type */
	uint8_t		flags;			/* MG_ENTRY_* */
	uint8_t		n_failed;
	mg_member_id origin;
	uint64_t	msgno;			/* the origin's own count of its messages, from 1; 0 for views */
	uint64_t	epoch;
	uint64_t	view_id;
	mg_seqno	floor;
	mg_seqno	cert_upto;
	mg_seqno	failed[MG_ENTRY_FAILED_MAX];
} mg_entry_header;

/* ---- outcomes ---- */

/* Why a member could not apply a writeset at its turn.  Only damage affects the decision. */
typedef enum mg_failure
{
	MG_FAILURE_NONE = 0,
	MG_FAILURE_DATA,			/* a row is not there, or one is in the way */
	MG_FAILURE_STATEMENT,		/* a statement ended otherwise than at its origin */
	MG_FAILURE_BYTES,			/* the writeset cannot be read */
	MG_FAILURE_OTHER,
	MG_FAILURE_DAMAGED,			/* its own files are unreadable; never sent (group/outcome.c) */
	MG_FAILURE_COUNT			/* not a failure */
} mg_failure;

extern const char *mg_failure_name(mg_failure why);

/*
 * The payload of MG_ENTRY_OUTCOME, made by a leader from what the members have
 * acknowledged: u64 seqno, u8 aside, u8 why, u32 n_lost, n_lost * u32.
 */
typedef struct mg_outcome
{
	mg_seqno	seqno;			/* of the writeset */
	bool		aside;			/* no member applies it; else every member must */
	uint8_t		why;			/* mg_failure: of one that failed */
	uint32_t	n_lost;
	mg_member_id lost[MG_MEMBERS_MAX];	/* known to have done otherwise: they leave */
} mg_outcome;

extern void mg_outcome_encode(mg_buf *to, const mg_outcome *outcome);
extern mg_status mg_outcome_decode(mg_reader *r, mg_outcome *outcome) MG_MUST_USE;
/* What the header takes in front of the payload. */
static inline uint32_t
mg_entry_header_bytes(const mg_entry_header *entry)
{
	return 49 + 8 * (uint32_t) entry->n_failed;
}

/* Appends the header; the payload's bytes follow. */
extern void mg_entry_encode(mg_buf *to, const mg_entry_header *entry);

/* Reads the header; what is left in `r` is the payload. */
extern mg_status mg_entry_decode(mg_reader *r, mg_entry_header *entry) MG_MUST_USE;

#endif							/* MG_CORE_WIRE_H */
