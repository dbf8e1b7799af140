/*
 * What src/host/replica.c finds on a simulated machine: host/log/log.h, host/net/transport.h,
 * host/os/statefile.h and chance, with the promises of their headers and nothing more.
 *
 * A log, a transport and the path of a state file are the host itself here.
 */
#include "sim/sim.h"

#include <errno.h>
#include <stdlib.h>

#include "host/os/clock.h"
#include "host/os/statefile.h"

#define SETTLE_FRAMES	256
#define BODY_FAILS_OF	60			/* pieces */
#define LONG_FAILS_OF	8

static world *w;

/* Now and then the disk has no room for a long block. */
static void *
long_alloc(uint64_t bytes, bool must)
{
	return !must && mg_mix64(w->seed ^ ++w->n_long) % LONG_FAILS_OF == 0 ? NULL : mg_realloc(NULL, bytes);
}

void
machine_of(world *now)
{
	w = now;
	mg_long.alloc = long_alloc;
}

world *
machine_world(void)
{
	return w;
}

void
machine_attach(sim_host *h)
{
	h->replica.log = h->role == MG_ROLE_DATA ? (mg_log *) h : NULL;
	h->replica.transport = (mg_transport *) h;
	h->replica.state_path = h->name;
}

static sim_host *
of_log(const mg_log *log)
{
	return (sim_host *) (uintptr_t) log;
}

static sim_host *
of_transport(const mg_transport *transport)
{
	return (sim_host *) (uintptr_t) transport;
}

static sim_host *
of_path(const char *path)
{
	for (int i = 0; i < w->n; i++)
		if (strcmp(w->hosts[i].name, path) == 0)
			return &w->hosts[i];
	sim_fail(w, "there is no file \"%s\"", path);
}

mg_status
mg_random_bytes(void *to, size_t len)
{
	for (size_t i = 0; i < len; i++)
		((uint8_t *) to)[i] = (uint8_t) rnd(w, 256);
	return MG_OK;
}

/* ----------------------------------------------------------------------- disk */

static mg_status
use_disk(const sim_host *h)
{
	if (!h->disk_full)
		return MG_OK;
	w->sum.disk_full++;
	TRACE(w, h->index, "no space on the disk");
	errno = ENOSPC;
	return MG_E_IO;
}

mg_status
mg_statefile_write(const char *path, const void *body, size_t len)
{
	sim_host   *h = of_path(path);
	mg_status	status = use_disk(h);

	if (status != MG_OK)
		return status;
	h->saved = mg_realloc(h->saved, len + 1);
	memcpy(h->saved, body, len);
	h->saved_len = len;
	h->have_saved = true;
	h->log.damaged = false;
	return MG_OK;
}

mg_status
mg_statefile_read(const char *path, void *body, size_t cap, size_t *len)
{
	const sim_host *h = of_path(path);

	if (!h->have_saved)
		return MG_E_NOT_FOUND;
	if (h->saved_len > cap)
		return MG_E_TOO_BIG;
	memcpy(body, h->saved, h->saved_len);
	*len = h->saved_len;
	return MG_OK;
}

static bool
is_empty(const sim_log *log)
{
	return log->last < log->first || log->last == 0;
}

bool
mg_log_damaged(const mg_log *log)
{
	return of_log(log)->log.damaged;
}

mg_seqno
mg_log_first(const mg_log *log)
{
	return is_empty(&of_log(log)->log) ? 0 : of_log(log)->log.first;
}

mg_seqno
mg_log_last(const mg_log *log)
{
	return is_empty(&of_log(log)->log) ? 0 : of_log(log)->log.last;
}

mg_seqno
mg_log_flushed(const mg_log *log)
{
	const sim_log *l = &of_log(log)->log;

	return is_empty(l) || l->flushed < l->first ? 0 : l->flushed;
}

int
mg_log_flush_error(const mg_log *log)
{
	(void) log;
	return 0;					/* host_flushed ends the process */
}

mg_status
mg_log_append(mg_log *log, mg_seqno seqno, const void *body, uint64_t len, mg_log_place *place)
{
	sim_host   *h = of_log(log);
	mg_status	status = use_disk(h);

	if (status != MG_OK)
		return status;
	h->part_len = 0;
	log_append(w, h, seqno, body, (uint32_t) len);
	host_appended(w, h, seqno);
	*place = (mg_log_place) {.segment = 1,.len = len};
	return MG_OK;
}

/* A piece of a large record; what is unfinished when the process ends was never there. */
mg_status
mg_log_append_part(mg_log *log, mg_seqno seqno, uint64_t total, uint64_t offset, const void *bytes, uint32_t len, mg_log_place *place)
{
	sim_host   *h = of_log(log);
	mg_status	status = use_disk(h);

	if (status != MG_OK)
		return status;
	if (offset == 0)
		h->part_len = 0;
	if (offset != h->part_len || offset + len > total || (offset > 0 && h->part_seqno != seqno))
		sim_fail(w, "%s appends bytes %llu to %llu of seqno %llu, %llu of which are there", h->name, (unsigned long long) offset, (unsigned long long) offset + len,
				 (unsigned long long) seqno, (unsigned long long) h->part_len);
	w->sum.log_pieces++;
	h->part = mg_realloc(h->part, total);
	memcpy(h->part + offset, bytes, len);
	h->part_len += len;
	h->part_seqno = seqno;
	return h->part_len == total ? mg_log_append(log, seqno, h->part, total, place) : MG_OK;
}

/* The end of a record that has no place yet: -1 if there is no such body. */
static int
find_body(const sim_host *h, uint32_t number)
{
	for (int i = 0; i < MG_LOG_BODIES_MAX; i++)
		if (h->bodies[i].number == number)
			return i;
	return -1;
}

void
mg_log_body_drop(mg_log *log, uint32_t number)
{
	sim_host   *h = of_log(log);
	int			i = find_body(h, number);

	if (i < 0)
		return;
	free(h->bodies[i].bytes);
	memset(&h->bodies[i], 0, sizeof(h->bodies[i]));
}

void
mg_log_bodies_drop(mg_log *log)
{
	for (int i = 0; i < MG_LOG_BODIES_MAX; i++)
		if (of_log(log)->bodies[i].number != 0)
			mg_log_body_drop(log, of_log(log)->bodies[i].number);
}

/* Any of them may be one for which the disk has no room. */
mg_status
mg_log_body_part(mg_log *log, uint32_t number, uint64_t total, uint64_t offset, const void *bytes, uint32_t len)
{
	sim_host   *h = of_log(log);
	int			i;

	if (offset == 0)
		mg_log_body_drop(log, number);
	if (h->disk_full || mg_mix64(h->life ^ number ^ offset << 32) % BODY_FAILS_OF == 0)
	{
		mg_log_body_drop(log, number);
		errno = ENOSPC;
		return MG_E_IO;
	}
	i = find_body(h, offset == 0 ? 0 : number);
	if (i < 0)
		sim_fail(w, "%s has no body %u, or too many", h->name, number);
	if (offset == 0)
	{
		h->bodies[i].number = number;
		h->bodies[i].bytes = malloc(total);
		h->bodies[i].len = total;
	}
	if (total != h->bodies[i].len || offset != h->bodies[i].got || len > total - offset)
		sim_fail(w, "%s: body %u of %llu bytes has %llu and gets those from %llu on", h->name, number,
				 (unsigned long long) h->bodies[i].len, (unsigned long long) h->bodies[i].got, (unsigned long long) offset);
	memcpy(h->bodies[i].bytes + offset, bytes, len);
	h->bodies[i].got += len;
	if (h->bodies[i].got == total)
		h->bodies[i].durable_us = w->now + (h->slow_flush_us > 0 ? h->slow_flush_us : w->flush_us);
	return MG_OK;
}

uint32_t
mg_log_body_durable(mg_log *log)
{
	sim_host   *h = of_log(log);

	for (int i = 0; i < MG_LOG_BODIES_MAX; i++)
		if (h->bodies[i].durable_us != 0 && w->now >= h->bodies[i].durable_us && !h->bodies[i].told)
		{
			h->bodies[i].told = true;
			return h->bodies[i].number;
		}
	return 0;
}

mg_status
mg_log_append_body(mg_log *log, mg_seqno seqno, const void *head, uint32_t head_len, uint32_t number, mg_log_place *place)
{
	sim_host   *h = of_log(log);
	int			i = find_body(h, number);
	uint8_t    *record;
	uint32_t	len;
	mg_status	status;

	if (i < 0 || !h->bodies[i].told)
		sim_fail(w, "%s appends seqno %llu with body %u, which is not there", h->name, (unsigned long long) seqno, number);
	len = head_len + h->bodies[i].len;
	record = malloc(len);
	memcpy(record, head, head_len);
	memcpy(record + head_len, h->bodies[i].bytes, h->bodies[i].len);
	status = mg_log_append(log, seqno, record, len, place);
	free(record);
	if (status == MG_OK)
		w->sum.bodies++;
	mg_log_body_drop(log, number);
	return status;
}

mg_status
mg_log_write(mg_log *log)
{
	of_log(log)->log.written = of_log(log)->log.last;
	return MG_OK;
}

void
mg_log_request_flush(mg_log *log)
{
	log_flush(w, of_log(log));
}

mg_status
mg_log_find(const mg_log *log, mg_seqno seqno, mg_log_place *place)
{
	sim_log    *l = &of_log(log)->log;

	if (!log_has(l, seqno))
		return MG_E_NOT_FOUND;
	*place = (mg_log_place) {.segment = 1,.len = log_at(l, seqno)->len};
	return MG_OK;
}

mg_status
mg_log_read_part(mg_log *log, mg_seqno seqno, const mg_log_place *place, uint64_t offset, void *to, uint32_t len)
{
	sim_host   *h = of_log(log);
	const sim_record *r = log_at(&h->log, seqno);

	(void) place;
	if (r->bad)
	{
		TRACE(w, h->index, "cannot read seqno %llu", (unsigned long long) seqno);
		return MG_E_CHECKSUM;
	}
	w->sum.read_pieces += len < r->len;
	memcpy(to, r->bytes + offset, len);
	return MG_OK;
}

mg_status
mg_log_read(mg_log *log, mg_seqno seqno, const mg_log_place *place, void *to)
{
	return mg_log_read_part(log, seqno, place, 0, to, (uint32_t) place->len);
}

static mg_status
cut(sim_host *h, mg_seqno last)
{
	mg_status	status = use_disk(h);

	if (status != MG_OK)
		return status;
	h->part_len = 0;
	log_flush_ends(w, h);			/* it is waited for */
	h->flushing = false;
	h->late_flush = h->log.flushed;
	h->late_generation = h->replica.generation;
	if (last == 0 || last < h->log.first)
		log_empty(&h->log);
	else
		log_cut(&h->log, last);
	log_flush(w, h);
	return MG_OK;
}

mg_status
mg_log_truncate(mg_log *log, mg_seqno seqno)
{
	sim_host   *h = of_log(log);

	TRACE(w, h->index, "truncate behind %llu (last %llu)", (unsigned long long) seqno, (unsigned long long) h->log.last);
	if (rules_begins_behind(w, h, seqno))
		w->sum.resets_kept++;
	else
	{
		w->sum.truncations++;
		check_truncate(w, h, seqno, h->cuts_for);
	}
	return cut(h, seqno);
}

mg_status
mg_log_reset(mg_log *log)
{
	sim_host   *h = of_log(log);
	mg_status	status = cut(h, 0);

	w->sum.resets++;
	if (status == MG_OK)
		h->log.damaged = false;
	return status;
}

/* -------------------------------------------------------------------- network */

mg_status
mg_transport_connect(mg_transport *transport, int peer, const char *address)
{
	sim_host   *h = of_transport(transport);
	sim_conn   *c = &h->conn[peer];

	*c = (sim_conn) {.to = world_host_of(w, address),.retry_us = w->now + between(w, 0, 3 * MS)};
	c->moved = c->to >= 0 && strcmp(w->hosts[c->to].address, address) != 0;
	host_wake(w, h, 3 * MS);
	return MG_OK;
}

void
mg_transport_disconnect(mg_transport *transport, int peer)
{
	of_transport(transport)->conn[peer].to = -1;
}

uint32_t
mg_transport_send_many(mg_transport *transport, uint32_t peers, const void *bytes, size_t len)
{
	sim_host   *h = of_transport(transport);
	sim_frame  *f = frame_make(h->index, bytes, len);
	uint32_t	sent = 0;

	for (int p = 0; p < MG_PEERS_MAX; p++)
		if ((peers & (UINT32_C(1) << p)) != 0 && h->conn[p].to >= 0 && h->conn[p].up)
		{
			sent |= UINT32_C(1) << p;
			links_send(w, h, &h->conn[p], f);
		}
	frame_release(f);
	lie_behind(w, h, bytes, len);
	return sent;
}

/* What the core has got is over. */
static void
inbox_settle(sim_host *h)
{
	for (size_t i = 0; i < h->n_read; i++)
		frame_release(h->inbox[i]);
	h->n_inbox -= h->n_read;
	if (h->n_inbox > 0 && h->n_read > 0)
		memmove(h->inbox, h->inbox + h->n_read, h->n_inbox * sizeof(sim_frame *));
	h->n_read = 0;
}

bool
mg_transport_receive(mg_transport *transport, const void **bytes, size_t *len)
{
	sim_host   *h = of_transport(transport);
	sim_frame  *f;

	if (h->n_read == h->n_inbox || h->n_read >= SETTLE_FRAMES)
		inbox_settle(h);
	if (h->n_inbox == 0)
		return false;
	f = h->inbox[h->n_read++];
	rules_heard(w, h, f);
	*bytes = f->bytes;
	*len = f->len;
	return true;
}

/* All have keys.  A new machine in an old one's place has the same name. */
const mg_known_peer *
mg_transport_sender(const mg_transport *transport)
{
	static mg_known_peer sender;
	sim_host   *h = of_transport(transport);
	const sim_host *from = &w->hosts[h->inbox[h->n_read - 1]->from];

	memcpy(sender.name, from->name, sizeof(from->name));
	sender.role = from->role;
	return &sender;
}

/* Is the link to this peer as it was?  A closed socket is seen at once; where nothing comes through, only after a while, if ever. */
static bool
has_changed(sim_host *h, sim_conn *c)
{
	const sim_host *to = &w->hosts[c->up ? c->reaches : links_resolve(w, h->index, c->to)];
	bool		through = world_reaches(w, h->index, to->index) && world_reaches(w, to->index, h->index);

	if (c->reset)
	{
		c->reset = c->swallows = false;
		return true;
	}
	if (c->swallows)
		return false;
	if (!c->up)
	{
		if (w->now < c->retry_us)
			return false;
		c->retry_us = w->now + between(w, 10 * MS, 60 * MS);
		if (!to->running || to->paused || !through || c->moved || to->has_new_key)
			return false;
		if (h->has_new_key)
		{
			c->refused_by_primary = to->is_primary;
			return false;
		}
		c->reaches = to->index;
		c->life = to->life;
		c->broken_us = 0;
		return true;
	}
	if (to->running && to->life == c->life && through)
	{
		c->broken_us = 0;
		return false;
	}
	if (c->broken_us == 0)
	{
		c->broken_us = w->now;
		c->patience_us = percent(w, 30) ? between(w, 200 * MS, 2 * SECOND) : 10 * SECOND;
	}
	if ((!through || to->life == c->life || (!to->running && to->quiet)) && w->now - c->broken_us <= c->patience_us)
		return false;
	c->broken_us = 0;
	c->retry_us = w->now + between(w, 5 * MS, 60 * MS);
	return true;
}

void
mg_transport_links(mg_transport *transport, mg_transport_link_cb cb, void *arg)
{
	sim_host   *h = of_transport(transport);

	for (int p = 0; p < MG_PEERS_MAX; p++)
		if (h->conn[p].to >= 0 && has_changed(h, &h->conn[p]))
		{
			h->conn[p].up = !h->conn[p].up;
			TRACE(w, h->index, "link to n%d %s", h->conn[p].to, h->conn[p].up ? "up" : "down");
			cb(arg, p, h->conn[p].up);
		}
}

void
mg_transport_set_primary(mg_transport *transport, bool is_primary)
{
	of_transport(transport)->is_primary = is_primary;
}

int
mg_transport_next_refusal(mg_transport *transport)
{
	sim_host   *h = of_transport(transport);

	for (int p = 0; p < MG_PEERS_MAX && h->has_new_key; p++)
		if (h->conn[p].to >= 0 && h->conn[p].refused_by_primary)
		{
			h->conn[p].refused_by_primary = false;
			return p;
		}
	return -1;
}

void
machine_close(sim_host *h)
{
	h->is_primary = false;
	h->n_read = h->n_inbox;
	inbox_settle(h);
	for (int p = 0; p < MG_PEERS_MAX; p++)
		h->conn[p].to = -1;
}
