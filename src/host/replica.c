/*
 * host/replica.c - see replica.h.
 *
 * How: effects are carried out from a list of their own, because an answer to one of
 * them (an entry that was read from the log, an outcome that is settled) is an input,
 * and gives effects again.  Nothing is copied on the way: a payload goes from the list into
 * the log's buffer and into the frame's message.
 */
#include "host/replica.h"

#include <errno.h>
#include <stdio.h>

#include "core/copy.h"
#include "host/os/clock.h"
#include "host/os/statefile.h"

#define FRAMES_PER_ROUND	512
#define RECEIVED_BYTES_PER_ROUND	(2u * 1024u * 1024u)
#define TICK_US				1000
#define EPOCHS_TOLD			256
#define SEARCH_US			1000000	/* a member that hears no leader asks at other addresses, too */
#define IDLE_WAIT_MS		20
#define BUSY_WAIT_MS		5		/* votes are answers: they wait for a frame, not for the time */
#define ROOM_BYTES_MIN		65536
#define EFFECTS_KEPT_BYTES	(4u * 1024u * 1024u)	/* of the buffer for effects, from round to round */

static bool
fails(mg_replica *r, const char *what)
{
	r->trouble = what;
	return false;
}

static bool
tell(mg_replica *r, const char *text)
{
	mg_effect	line = {.type = MG_FX_LOG};

	return r->on_effect(r->arg, &line, text, "");
}

/* -------------------------------------------------------------------- journal */

/* It is for whoever looks for a fault: the node goes on without it. */
static void
journal_ends(mg_replica *r)
{
	char		text[MG_REASON_BYTES_MAX];
	const char *why = errno == EFBIG ? "the file has reached its size limit" : errno == EWOULDBLOCK ? "another process is writing the file" : strerror(errno);

	snprintf(text, sizeof(text), "could not write input journal \"%.100s\": %s", r->journal_path, why);
	mg_journal_end(r->journal);
	r->journal = NULL;
	(void) tell(r, text);
}

static void
journal_begins(mg_replica *r, const mg_node_config *config, const mg_gtid *position, int64_t now_us)
{
	mg_journal_end(r->journal);
	r->journal = NULL;
	if (r->journal_path == NULL)
		return;
	r->journal = mg_journal_begin(r->journal_path, r->journal_bytes != 0 ? r->journal_bytes : MG_JOURNAL_BYTES_MAX,
								  config, position, now_us);
	if (r->journal == NULL)
		journal_ends(r);
}

/* ------------------------------------------------------------------- its life */

bool
mg_replica_make(mg_replica *r, mg_node_config *config, const mg_gtid *position, int64_t now_us)
{
	if (r->node != NULL && !mg_replica_carry_out(r))
		return false;
	if (mg_random_bytes(&config->incarnation, sizeof(config->incarnation)) != MG_OK)
		return fails(r, "generating random numbers");
	config->incarnation |= 1;
	if (r->node != NULL)
		for (int i = 0; i < MG_PEERS_MAX; i++)
			mg_transport_disconnect(r->transport, i);
	mg_node_free(r->node);
	journal_begins(r, config, position, now_us);
	if (r->log != NULL)
		mg_log_bodies_drop(r->log);	/* the old one's */
	r->node = mg_node_new(config, position, now_us);
	r->now_us = now_us;
	r->generation = 0;
	r->log_told = false;
	r->unreadable = 0;
	r->ticked_us = r->searched_us = 0;
	return true;
}

void
mg_replica_drop(mg_replica *r)
{
	mg_effects_reset(&r->fx);
	mg_effects_reset(&r->doing);
	mg_node_free(r->node);
	r->node = NULL;
	mg_journal_end(r->journal);
	r->journal = NULL;
	r->appended = r->wants_flush = false;
}

static void
drop_room(mg_replica *r)
{
	if (r->buf_cap > MG_LONG_BYTES)
		(void) mg_long.cut(r->buf, r->buf_cap, 0);
	else
		mg_free(r->buf);
	r->buf = NULL;
	r->buf_cap = 0;
}

void
mg_replica_free(mg_replica *r)
{
	mg_replica_drop(r);
	mg_effects_free(&r->fx);
	mg_effects_free(&r->doing);
	mg_compressor_free(&r->compressor);
	drop_room(r);
}

/* For one thing after the other. */
static void *
room_for(mg_replica *r, size_t len)
{
	bool		is_long = len > MG_LONG_BYTES;

	if (r->buf_cap >= len && is_long == (r->buf_cap > MG_LONG_BYTES))
		return r->buf;
	drop_room(r);
	len = len < ROOM_BYTES_MIN ? ROOM_BYTES_MIN : len;
	r->buf = is_long ? mg_long.alloc(len, true) : mg_realloc(NULL, len);
	r->buf_cap = len;
	return r->buf;
}

mg_status
mg_replica_restore(mg_replica *r)
{
	mg_input	in = mg_replica_input(r, MG_IN_RESTORE);
	mg_status	status;

	if (r->state_path == NULL)
		return MG_E_NOT_FOUND;
	in.bytes = room_for(r, MG_STATEFILE_BYTES_MAX);
	status = mg_statefile_read(r->state_path, r->buf, MG_STATEFILE_BYTES_MAX, &in.len);
	if (status == MG_OK)
		mg_replica_step(r, &in);
	return status;
}

bool
mg_replica_state_format_is_unknown(const char *path)
{
	void	   *bytes = mg_realloc(NULL, MG_STATEFILE_BYTES_MAX);
	size_t		len;
	mg_status	status = mg_statefile_read(path, bytes, MG_STATEFILE_BYTES_MAX, &len);
	bool		unknown = status == MG_E_VERSION || (status == MG_OK && mg_state_format_is_unknown(bytes, len));

	mg_free(bytes);
	return unknown;
}

/* False: it is in the log, and cannot be read.  *len is 0 if it is not there. */
static bool
read_entry(mg_replica *r, mg_seqno seqno, size_t *len)
{
	mg_log_place place;

	*len = 0;
	if (r->log == NULL || seqno == 0 || mg_log_find(r->log, seqno, &place) != MG_OK)
		return true;
	if (mg_log_read(r->log, seqno, &place, room_for(r, place.len)) != MG_OK)
		return fails(r, "reading the writeset log");
	*len = place.len;
	return true;
}

static bool
recover_one(mg_replica *r, mg_seqno seqno)
{
	mg_input	in = mg_replica_input(r, MG_IN_RECOVER);

	if (!read_entry(r, seqno, &in.len))
		return false;
	in.seqno = seqno;
	in.bytes = r->buf;
	if (in.len > 0)
		mg_replica_step(r, &in);
	return true;
}

static bool
header_at(mg_replica *r, mg_seqno seqno, mg_entry_header *h)
{
	uint8_t		head[64 + 8 * MG_ENTRY_FAILED_MAX];
	uint32_t	len;
	mg_log_place place;
	mg_reader	reader;

	if (mg_log_find(r->log, seqno, &place) != MG_OK)
		return false;
	len = place.len < sizeof(head) ? (uint32_t) place.len : (uint32_t) sizeof(head);
	if (mg_log_read_part(r->log, seqno, &place, 0, head, len) != MG_OK)
		return false;
	mg_reader_init(&reader, head, len);
	return mg_entry_decode(&reader, h) == MG_OK;
}

static bool
epoch_at(mg_replica *r, mg_seqno seqno, uint64_t *epoch)
{
	mg_entry_header h;

	if (!header_at(r, seqno, &h))
		return false;
	*epoch = h.epoch;
	return true;
}

/*
 * What the log holds below `first` this node does not need, but others may ask for it.  So
 * the node is told where epochs begin there, as far back as all of that can be read.
 */
static void
tell_epochs(mg_replica *r, mg_seqno first)
{
	mg_seqno	oldest = mg_log_first(r->log);

	for (int n = 0; n < EPOCHS_TOLD && first > oldest; n++)
	{
		mg_seqno	low = oldest;
		uint64_t	epoch;
		uint64_t	e;

		if (!epoch_at(r, --first, &epoch))
			return;
		while (low < first)
		{
			mg_seqno	middle = low + (first - low) / 2;

			if (!epoch_at(r, middle, &e))
				return;
			if (e < epoch)
				low = middle + 1;
			else
				first = middle;
		}
		if (!recover_one(r, first))
		{
			r->trouble = NULL;
			return;
		}
	}
}

/*
 * Verdicts that the log does not name are those of its last entries.  They need what is
 * above the floor of these: far below, if a member or a serializable transaction has held it back.
 */
bool
mg_replica_recover(mg_replica *r, mg_seqno position)
{
	mg_seqno	first;
	mg_seqno	last;
	mg_seqno	enough = r->recover_entries != 0 ? r->recover_entries : MG_ENTRIES_MAX / 2;

	if (r->log == NULL || mg_log_last(r->log) == 0)
		return true;
	first = mg_log_first(r->log);
	last = mg_log_last(r->log);
	if (position > first + enough)
	{
		mg_seqno	from = position - enough;
		mg_reader	reader;
		mg_entry_header h;
		size_t		len;

		/* More than "enough" entries can still be without a verdict. */
		if (header_at(r, last, &h) && h.cert_upto < from)
			from = h.cert_upto + 1;
		if (!read_entry(r, from, &len))
			return false;
		mg_reader_init(&reader, r->buf, len);
		if (mg_entry_decode(&reader, &h) != MG_OK)
			h.floor = 0;
		if (h.floor < from)
			from = h.floor;		/* what comes behind refers to nothing at or below it */
		if (from > first)
			first = from;
	}
	for (mg_seqno s = first; s <= last; s++)
		if (!recover_one(r, s))
			return false;
	tell_epochs(r, first);
	return true;
}

bool
mg_replica_recover_end(mg_replica *r, mg_seqno position)
{
	if (!recover_one(r, position))
		return false;
	if (r->log != NULL && !mg_log_damaged(r->log) && mg_log_first(r->log) < position && position <= mg_log_last(r->log))
		tell_epochs(r, position);
	return true;
}

void
mg_replica_start(mg_replica *r)
{
	mg_input	in = mg_replica_input(r, MG_IN_START);

	in.up = r->log == NULL || !mg_log_damaged(r->log);
	mg_replica_step(r, &in);
}

bool
mg_replica_log_fits(const mg_replica *r, mg_seqno position)
{
	return mg_log_last(r->log) >= position && mg_log_first(r->log) <= position + 1;
}

void
mg_replica_describe(mg_replica *r, mg_seqno position, uint64_t data_epoch, mg_resume_report *own)
{
	mg_resume_describe(r->node, own);
	own->applied = own->last = position;
	own->epoch = data_epoch;
	if (mg_log_last(r->log) == 0 || mg_log_last(r->log) < position)
		return;
	own->last = mg_log_last(r->log);
	own->flags |= mg_replica_log_fits(r, position) ? MG_RESUME_HAS_LOG : MG_RESUME_UNDONE;
	if (!epoch_at(r, own->last, &own->epoch))
		own->flags |= MG_RESUME_BUSY;	/* the entry is not written yet */
}

bool
mg_replica_others(const mg_replica *r, char *to, size_t cap)
{
	const mg_view *view = mg_node_view(r->node);
	mg_member_id self = mg_node_self(r->node);
	size_t		len = 0;

	for (uint32_t i = 0; self != 0 && i < mg_view_size(view); i++)
		if (view->members[i].id != self && len + strlen(view->members[i].address) + 2 < cap)
			len += (size_t) snprintf(to + len, cap - len, "%s%s", len > 0 ? "," : "", view->members[i].address);
	return len > 0;
}

/* --------------------------------------------------------------------- inputs */

mg_input
mg_replica_input(const mg_replica *r, mg_input_type type)
{
	mg_input	in;

	memset(&in, 0, sizeof(in));
	in.type = type;
	in.now_us = r->now_us;
	in.peer = -1;
	in.slot = -1;
	return in;
}

void
mg_replica_step(mg_replica *r, const mg_input *in)
{
	size_t		n = r->fx.n;
	size_t		bytes = r->fx.bytes.len;

	if (in->type == MG_IN_SUBMIT && (in->offset == 0 || in->up))
		r->submitted_us = r->now_us;
	if (r->journal != NULL && !mg_journal_input(r->journal, in))
		journal_ends(r);
	mg_node_step(r->node, in, &r->fx);
	if (r->journal != NULL)
		mg_journal_effects(r->journal, mg_journal_checksum(&r->fx, n, bytes));
}

void
mg_replica_begin(mg_replica *r, int64_t now_us)
{
	r->now_us = now_us;
	r->again = false;
}

bool
mg_replica_gathers(const mg_replica *r)
{
	return (mg_node_undelivered(r->node) > 1 || mg_node_awaits_flush(r->node)) &&
		r->now_us - r->submitted_us < MG_GATHER_US && !mg_node_has_slow_quorum(r->node);
}

int
mg_replica_take_frames(mg_replica *r)
{
	const void *bytes;
	size_t		len;
	size_t		received = 0;
	int			n = 0;

	while (mg_transport_receive(r->transport, &bytes, &len))
	{
		const mg_known_peer *from = mg_transport_sender(r->transport);
		mg_input	in = mg_replica_input(r, MG_IN_RECEIVE);

		if (r->log != NULL && (from == NULL || from->role == MG_ROLE_DATA))
			mg_expand_frame(&r->compressor, &bytes, &len);
		in.bytes = bytes;
		in.len = len;
		in.offset = r->read_clock != NULL ? (uint64_t) (r->read_clock() - r->now_us) : 0;
		in.text = from != NULL ? from->name : NULL;
		in.up = from != NULL && from->role == MG_ROLE_ARBITRATOR;
		if (from == NULL || in.up || len < strlen(MG_KEYS_WORD) || memcmp(bytes, MG_KEYS_WORD, strlen(MG_KEYS_WORD)) != 0)
			mg_replica_step(r, &in);
		else if (r->on_keys != NULL)
			r->on_keys(r->arg, from, (const char *) bytes + strlen(MG_KEYS_WORD), len - strlen(MG_KEYS_WORD));
		received += len;
		if (++n == FRAMES_PER_ROUND || received >= RECEIVED_BYTES_PER_ROUND)
		{
			r->again = true;	/* the descriptor tells of frames only once: nothing may be left when it is waited for */
			break;
		}
	}
	return n;
}

/* The log has that body, or will not have it. */
static void
body_is(mg_replica *r, uint32_t number, bool taken)
{
	mg_input	in = mg_replica_input(r, MG_IN_BODY);

	in.seqno = number;
	in.up = taken;
	mg_replica_step(r, &in);
}

bool
mg_replica_take_flush(mg_replica *r)
{
	mg_seqno	first = mg_log_first(r->log);
	mg_input	in;

	if (first != 0 && first <= r->unreadable)
		first = r->unreadable + 1;
	if (mg_log_flushed(r->log) != r->flushed || !r->log_told)
	{
		r->flushed = mg_log_flushed(r->log);
		in = mg_replica_input(r, MG_IN_FLUSHED);
		in.seqno = r->flushed;
		in.generation = r->generation;
		mg_replica_step(r, &in);
	}
	if (first != r->first || !r->log_told)
	{
		r->first = first;
		in = mg_replica_input(r, MG_IN_LOG_FIRST);
		in.seqno = first;
		mg_replica_step(r, &in);
	}
	r->log_told = true;
	for (uint32_t body; (body = mg_log_body_durable(r->log)) != 0;)
		body_is(r, body, true);
	if (mg_log_flush_error(r->log) != 0)
	{
		errno = mg_log_flush_error(r->log);
		return fails(r, "flushing the writeset log");
	}
	return true;
}

static void
on_link(void *arg, int peer, bool up)
{
	mg_replica *r = arg;
	mg_input	in = mg_replica_input(r, MG_IN_LINK);
	const mg_known_peer *answerer = mg_transport_answerer(r->transport, peer);

	if (answerer != NULL && answerer->role == MG_ROLE_DATA && r->on_linked != NULL)
		r->on_linked(UINT32_C(1) << peer);
	in.text = answerer != NULL ? answerer->name : NULL;
	in.peer = peer;
	in.up = up;
	mg_replica_step(r, &in);
}

static void
exchange_refusals(mg_replica *r)
{
	mg_input	in = mg_replica_input(r, MG_IN_LINK);

	mg_transport_set_primary(r->transport, mg_node_closes_copies(r->node));
	in.flags = MG_LINK_REFUSED_BY_PRIMARY;
	while ((in.peer = mg_transport_next_refusal(r->transport)) >= 0)
		mg_replica_step(r, &in);
}

bool
mg_replica_tick(mg_replica *r)
{
	mg_input	in = mg_replica_input(r, MG_IN_TICK);

	mg_transport_links(r->transport, on_link, r);
	if (r->now_us - r->ticked_us < TICK_US)
		return false;
	r->ticked_us = r->now_us;
	exchange_refusals(r);
	mg_replica_step(r, &in);
	return true;
}

bool
mg_replica_searches(mg_replica *r)
{
	mg_node_state state = mg_node_get_state(r->node);

	if ((state != MG_STATE_NON_PRIMARY && state != MG_STATE_JOINED && mg_node_branch(r->node)->id == 0) || r->now_us - r->searched_us < SEARCH_US)
		return false;
	r->searched_us = r->now_us;
	return true;
}

void
mg_replica_end(mg_replica *r)
{
	mg_input	in = mg_replica_input(r, MG_IN_ROUND_END);

	mg_replica_step(r, &in);
}

/* -------------------------------------------------------------------- effects */

/* A connection that cannot be made is as one where nobody answers. */
static bool
connect_peer(mg_replica *r, int peer, const char *address)
{
	char		text[MG_ADDRESS_BYTES_MAX + 32];

	if (mg_transport_connect(r->transport, peer, address) == MG_OK)
		return true;
	mg_transport_disconnect(r->transport, peer);
	snprintf(text, sizeof(text), "could not connect to \"%s\"", address);
	return tell(r, text);
}

/* Any known key can answer at an address, so the role is checked for each frame. */
static void
send_frame(mg_replica *r, const mg_effect *e, const char *bytes)
{
	uint32_t	barred = e->ok ? mg_transport_arbitrators(r->transport) : 0;
	uint32_t	plain = e->peers & ~barred;
	uint32_t	compress = e->compress & plain;
	const void *compressed = bytes;
	size_t		len = e->len;

	if (compress != 0 && mg_compress_frame(&r->compressor, &compressed, &len))
	{
		(void) mg_transport_send_many(r->transport, compress, compressed, len);
		plain &= ~compress;
	}
	if (plain != 0)
		(void) mg_transport_send_many(r->transport, plain, bytes, e->len);
}

static bool
append(mg_replica *r, const mg_effect *e, const char *bytes)
{
	mg_log_place place;
	mg_status	status = e->body != 0 ? mg_log_append_body(r->log, e->seqno, bytes, (uint32_t) e->len, e->body, &place) :
		e->len == e->total ? mg_log_append(r->log, e->seqno, bytes, e->total, &place) :
		mg_log_append_part(r->log, e->seqno, e->total, e->offset, bytes, (uint32_t) e->len, &place);

	r->appended = true;
	r->wants_flush = r->wants_flush || !e->ok;
	return status == MG_OK || fails(r, "appending to the writeset log");
}

/* One that the log cannot take is written when it has its place: then a full disk counts. */
static void
take_body(mg_replica *r, const mg_effect *e, const char *bytes)
{
	if (e->total == 0)
		mg_log_body_drop(r->log, e->body);
	else if (mg_log_body_part(r->log, e->body, e->total, e->offset, bytes, (uint32_t) e->len) != MG_OK)
		body_is(r, e->body, false);
}

static bool
log_is_cut(mg_replica *r, const mg_effect *e, mg_status status)
{
	r->generation = e->generation;
	r->log_told = false;
	r->unreadable = 0;
	return status == MG_OK || fails(r, "truncating the writeset log");
}

/*
 * The node counts on its data from here on, which are durable: records before them that are
 * not would look lost after a crash.
 */
static mg_status
log_begins_behind(mg_replica *r, mg_seqno seqno)
{
	return seqno != 0 && mg_log_flushed(r->log) >= seqno ? mg_log_truncate(r->log, seqno) : mg_log_reset(r->log);
}

/*
 * One piece of a large record.  What it is a piece of cannot be checked here: the asker
 * checks the whole.  *whole: it is no writeset, and does not go in pieces.
 */
static mg_status
read_piece(mg_replica *r, const mg_log_place *place, const mg_effect *e, mg_input *in, bool *whole)
{
	mg_reader	reader;
	mg_entry_header h;
	mg_status	status;

	*whole = false;
	in->offset = in->seqno != e->seqno ? 0 : e->offset < place->len ? e->offset : place->len;
	in->total = place->len;
	in->len = place->len - in->offset < e->len ? place->len - in->offset : e->len;
	if (e->total != 0 && in->len > e->total)
		in->len = e->total;
	in->bytes = room_for(r, in->len);
	if (in->len == 0)
		return MG_OK;
	status = mg_log_read_part(r->log, in->seqno, place, in->offset, r->buf, (uint32_t) in->len);
	if (status != MG_OK)
		return status;
	mg_reader_init(&reader, in->bytes, in->len);
	*whole = in->offset == 0 && mg_entry_decode(&reader, &h) == MG_OK && h.type != MG_ENTRY_WRITESET;
	return MG_OK;
}

/*
 * For others the log begins behind it: who lacks it is told so, and takes a snapshot.  To
 * ask again would give no other answer, and this node goes on without that entry.
 *
 * What is not delivered may be in no other log.  If all who lack it gave up their membership
 * for that, too few would be left to go on.  So the process ends, and another member leads.
 */
static bool
cannot_read(mg_replica *r, mg_seqno seqno, mg_status status)
{
	char		text[MG_REASON_BYTES_MAX];

	if (seqno > mg_node_delivered(r->node))
	{
		errno = status == MG_E_IO ? errno : EIO;
		return fails(r, "reading the writeset log");
	}
	r->unreadable = seqno;
	r->log_told = false;
	snprintf(text, sizeof(text), "could not read seqno %llu from the writeset log: %s; a node that needs it will require a state transfer",
			 (unsigned long long) seqno, status == MG_E_IO ? strerror(errno) : mg_status_name(status));
	return tell(r, text);
}

/* Entries for a peer. */
static bool
read_log(mg_replica *r, const mg_effect *e)
{
	mg_input	in = mg_replica_input(r, MG_IN_LOG_READ);
	size_t		sent = 0;
	size_t		most = e->total != 0 ? e->total : r->fetch_bytes != 0 ? r->fetch_bytes : MG_FETCH_BYTES;
	mg_log_place place;

	in.peer = e->peer;
	in.generation = r->generation;
	r->again = true;
	for (in.seqno = e->seqno; sent < most && mg_log_find(r->log, in.seqno, &place) == MG_OK; in.seqno++)
	{
		bool		whole = (in.seqno != e->seqno || e->offset == 0) && place.len <= e->len;
		mg_status	status = whole ? MG_OK : read_piece(r, &place, e, &in, &whole);

		if (whole)
		{
			in.offset = in.total = 0;
			in.bytes = room_for(r, place.len);
			in.len = place.len;
			status = mg_log_read(r->log, in.seqno, &place, r->buf);
		}
		if (status != MG_OK)
			return cannot_read(r, in.seqno, status);
		if (in.len > 0)
			mg_replica_step(r, &in);
		if (!whole || in.seqno == e->about)
			break;
		sent += in.len;
	}
	return true;
}

bool
mg_replica_empty_log(mg_replica *r)
{
	mg_effect	e = {.type = MG_FX_RESET_LOG,.generation = r->generation};

	return r->on_effect(r->arg, &e, "", "") && log_is_cut(r, &e, mg_log_reset(r->log));
}

static bool
carry_out(mg_replica *r, const mg_effect *e)
{
	const char *at = r->doing.bytes.data == NULL ? "" : (const char *) r->doing.bytes.data + e->at;

	if (!r->on_effect(r->arg, e, at, e->type == MG_FX_ANSWER || e->type == MG_FX_SNAPSHOT ?
					  (const char *) r->doing.bytes.data + e->hint_at : ""))
		return false;
	switch (e->type)
	{
		case MG_FX_CONNECT:
			if (!e->ok)
				return connect_peer(r, e->peer, at);
			mg_transport_redial(r->transport, e->peer);
			return true;
		case MG_FX_DISCONNECT:
			mg_transport_disconnect(r->transport, e->peer);
			return true;
		case MG_FX_SEND:
			send_frame(r, e, at);
			return true;
		case MG_FX_SAVE:
			return r->state_path == NULL || mg_statefile_write(r->state_path, at, e->len) == MG_OK ||
				fails(r, "writing the node's state");
		case MG_FX_APPEND:
			return append(r, e, at);
		case MG_FX_STATE:		/* a node that stops would leave its last batch unflushed */
		case MG_FX_EVICTED:
		case MG_FX_FLUSH:
			r->wants_flush = r->log != NULL;
			return true;
		case MG_FX_BODY:
			take_body(r, e, at);
			return true;
		case MG_FX_TRUNCATE:
			return log_is_cut(r, e, mg_log_truncate(r->log, e->seqno));
		case MG_FX_RESET_LOG:
			return log_is_cut(r, e, log_begins_behind(r, e->seqno));
		case MG_FX_READ_LOG:
			return read_log(r, e);
		case MG_FX_NONE:
		case MG_FX_DELIVER:
		case MG_FX_VERDICT:
		case MG_FX_UNKNOWN:
		case MG_FX_REFUSED:
		case MG_FX_SHOWN:
		case MG_FX_AHEAD:
		case MG_FX_SNAPSHOT:
		case MG_FX_ANSWER:
		case MG_FX_LOG:
		case MG_FX_LOCKS:
		case MG_FX_DIRECT:
			break;				/* the owner's */
	}
	return true;
}

static void
swap_lists(mg_replica *r)
{
	mg_effects	fx = r->fx;

	r->fx = r->doing;
	r->doing = fx;
}

bool
mg_replica_carry_out(mg_replica *r)
{
	while (r->fx.n > 0)
	{
		swap_lists(r);
		for (size_t i = 0; i < r->doing.n; i++)
			if (!carry_out(r, &r->doing.list[i]))
				return false;
		mg_effects_reset(&r->doing);
		if (r->doing.bytes.cap > EFFECTS_KEPT_BYTES)
			mg_effects_free(&r->doing);
		if (r->fx.n == 0)
			swap_lists(r);		/* the same memory each time: it is in the processor's cache */
	}
	if (r->appended && mg_log_write(r->log) != MG_OK)
		return fails(r, "writing the writeset log");
	if (r->wants_flush)
		mg_log_request_flush(r->log);
	r->appended = r->wants_flush = false;
	return true;
}

bool
mg_replica_round(mg_replica *r, int64_t now_us)
{
	mg_replica_begin(r, now_us);
	mg_replica_take_frames(r);
	if (r->log != NULL && !mg_replica_take_flush(r))
		return false;
	(void) mg_replica_tick(r);
	mg_replica_end(r);
	return mg_replica_carry_out(r);
}

int
mg_replica_patience_ms(const mg_replica *r)
{
	return r->again || r->fx.n > 0 ? 0 : mg_node_wants_tick(r->node) ? BUSY_WAIT_MS : IDLE_WAIT_MS;
}
