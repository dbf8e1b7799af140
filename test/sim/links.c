/*
 * Connections that are up, but do not reach the intended host.
 *
 * swap: for a while, names lead to other hosts.  A connection made meanwhile stays with the wrong
 * host after the names are right again.  hole: a proxy keeps a connection open and discards all
 * that is sent.  Neither heals when the faults end; only a redial does.
 *
 * Large packets can be dropped on the way to or from a host.  A connection then blocks at its first
 * large frame, until the transport replaces it.  The next one carries small frames again.
 */
#include "sim/sim.h"

#define MODE_SEED	UINT64_C(0x6c696e6b73)
#define PACKET_BYTES	9000
#define TCP_TIMEOUT_US	(3 * SECOND)

/* In the other seeds a node learns nothing about the other end of a link, as without keys. */
static bool
has_keys(const world *w)
{
	return mg_mix64(w->seed ^ MODE_SEED) % 2 == 0;
}

static sim_host *
of_transport(const mg_transport *transport)
{
	return (sim_host *) transport;
}

/* ---- faults ---- */

int
links_resolve(const world *w, int from, int to)
{
	return w->faults && w->now < w->misled_until ? (to + w->misled_by[from][to]) % w->n : to;
}

void
links_swap(world *w, int64_t for_us)
{
	int			a = (int) rnd(w, (uint64_t) w->n);
	int			b = (a + 1 + (int) rnd(w, (uint64_t) w->n - 1)) % w->n;
	bool		rotate = percent(w, 30);

	TRACE(w, -1, "names lead to other hosts for %lld ms", (long long) (for_us / MS));
	w->misled_until = w->now + for_us;
	w->stirred_us = w->now;
	memset(w->misled_by, 0, sizeof(w->misled_by));
	for (int i = 0; i < w->n; i++)
	{
		if (percent(w, 20))
			continue;			/* its name server is up to date */
		for (int j = 0; j < w->n && rotate; j++)
			w->misled_by[i][j] = 1;
		if (!rotate)
		{
			w->misled_by[i][a] = (b - a + w->n) % w->n;
			w->misled_by[i][b] = (a - b + w->n) % w->n;
		}
		for (sim_conn *c = w->hosts[i].conn; c < w->hosts[i].conn + MG_PEERS_MAX; c++)
			c->reset = c->to >= 0 && c->up && w->misled_by[i][c->to] != 0;
	}
}

void
links_hole(world *w, const sim_host *h)
{
	bool		from = percent(w, 50);
	bool		to = !from || percent(w, 50);

	TRACE(w, h->index, "connections die unnoticed:%s%s", from ? " its own" : "",
		  to ? " those to it" : "");
	w->stirred_us = w->now;
	for (int i = 0; i < w->n; i++)
		for (sim_conn *c = w->hosts[i].conn; c < w->hosts[i].conn + MG_PEERS_MAX; c++)
			if (c->to >= 0 && c->up && ((from && i == h->index) || (to && c->to == h->index)))
			{
				c->swallows = true;
				w->sum.links_holed++;
			}
}

static void
tcp_timeout_call(world *w, int host, int peer)
{
	sim_conn   *c = &w->hosts[host].conn[peer];

	if (c->to >= 0 && c->swallows && w->hosts[host].running)
		mg_transport_redial(w->hosts[host].replica.transport, peer);
}

void
links_send_large(world *w, int from, int to)
{
	if (!w->drops_large[from][to])
		return;
	for (int peer = 0; peer < MG_PEERS_MAX; peer++)
	{
		sim_conn   *c = &w->hosts[from].conn[peer];

		if (c->to != to || !c->up || c->swallows)
			continue;
		TRACE(w, from, "a large frame blocks the connection to n%d", to);
		c->swallows = true;
		world_call(w, TCP_TIMEOUT_US, tcp_timeout_call, from, peer);
	}
}

/* ---- checks ---- */

/* Has every connection that these faults broke been replaced? */
bool
links_are_right(const world *w)
{
	for (int i = 0; i < w->n; i++)
		for (const sim_conn *c = w->hosts[i].conn; c < w->hosts[i].conn + MG_PEERS_MAX; c++)
			if (w->hosts[i].running && c->to >= 0 && c->up && (c->swallows || c->reaches != c->to))
				return false;
	return true;
}

static bool
holds_data(const sim_frame *frame)
{
	mg_frame_header fh;
	mg_reader	r;
	mg_reader	body;
	mg_msg_type type;
	uint16_t	version;

	if (mg_frame_open(frame->bytes, frame->len, &fh, &r, &version) != MG_OK)
		return false;
	while (mg_msg_next(&r, &type, &body))
		if (type == MG_MSG_PAYLOAD || type == MG_MSG_ORDER || type == MG_MSG_ENTRIES ||
			type == MG_MSG_ENTRY_PART || type == MG_MSG_CHUNK || type == MG_MSG_DRAFT ||
			type == MG_MSG_OPEN_DRAFT ||
			type == MG_MSG_LOCKS || type == MG_MSG_RELAYED || type == MG_MSG_FORWARD)
			return true;
	return false;
}

void
links_send(world *w, const sim_host *h, const sim_conn *c, sim_frame *frame)
{
	if (frame->len > PACKET_BYTES)
		links_send_large(w, h->index, c->to);
	if (c->swallows)
		return;
	w->sum.frames_astray += c->reaches != c->to;
	if (w->hosts[c->reaches].role == MG_ROLE_ARBITRATOR && has_keys(w) && holds_data(frame))
		sim_fail(w, "%s sends data to the key of the arbitrator %s", h->name,
				 w->hosts[c->reaches].name);
	world_send(w, h->index, c->reaches, frame);
}

void
links_check_host(world *w, const sim_host *h)
{
	if (mg_node_damaged(h->node) > 0 && w->sum.frames_damaged == 0 && !w->has_liar)
		sim_fail(w, "%s counts a frame as damaged, but none was", h->name);
}

/* ---- host/net/transport.h ---- */

void
mg_transport_redial(mg_transport *transport, int peer)
{
	world	   *w = machine_world();
	sim_host   *h = of_transport(transport);
	sim_conn   *c = &h->conn[peer];

	w->sum.redials++;
	*c = (sim_conn) {.to = c->to,.moved = c->moved,.retry_us = w->now + between(w, 0, 3 * MS)};
	host_wake(w, h, 3 * MS);
}

const mg_known_peer *
mg_transport_answerer(const mg_transport *transport, int peer)
{
	static mg_known_peer answerer;
	const world *w = machine_world();
	const sim_conn *c = &of_transport(transport)->conn[peer];

	if (!c->up || !has_keys(w))
		return NULL;
	snprintf(answerer.name, sizeof(answerer.name), "%s", w->hosts[c->reaches].name);
	answerer.role = w->hosts[c->reaches].role;
	return &answerer;
}

uint32_t
mg_transport_arbitrators(const mg_transport *transport)
{
	const world *w = machine_world();
	const sim_conn *conn = of_transport(transport)->conn;
	uint32_t	mask = 0;

	if (!has_keys(w))
		return 0;
	for (int p = 0; p < MG_PEERS_MAX; p++)
		if (conn[p].to >= 0 && conn[p].up && w->hosts[conn[p].reaches].role == MG_ROLE_ARBITRATOR)
			mask |= UINT32_C(1) << p;
	return mask;
}
