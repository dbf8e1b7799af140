/*
 * host/net/keyring.c - see keyring.h.
 *
 * A slot names its key by the place in the list.  When the list changes, each slot finds
 * its key again by the text.  What is remembered of an address, and what the log has said
 * about it, outlives the use of a slot: the core opens and closes slots while a node joins.
 */
#include "host/net/keyring.h"

#include <stdio.h>

#include "host/os/clock.h"

#define FAILURES_TOLD	3		/* more in a row than come from a server that ends */

typedef struct attempt
{
	char		endpoint[MG_ENDPOINT_BYTES_MAX];	/* empty: not dialed */
	int			key;			/* which of the known ones the server is asked for */
	int			wrong_keys;		/* so many in a row were not its own */
	int			broken;			/* so many handshakes have ended without a reason */
	bool		cut;			/* its key is no longer known */
} attempt;

/* The key that has answered at an address. */
typedef struct remembered
{
	char		endpoint[MG_ENDPOINT_BYTES_MAX];
	char		key[MG_KEY_TEXT_BYTES];
} remembered;

/* Why a slot's last address refuses this node, as the log has it. */
typedef struct complaint
{
	char		endpoint[MG_ENDPOINT_BYTES_MAX];
	const char *why;			/* NULL: it does not */
} complaint;

struct mg_keyring
{
	bool		in_use;
	mg_credentials credentials;
	mg_transport_stats *stats;
	void		(*log) (const char *line);
	bool		(*say) (void *arg, const char *line);
	void	   *arg;
	uint32_t	arbitrators;	/* slots whose last handshake was with an arbitrator's key */
	uint32_t	refusals;		/* slots that a primary server has refused, until that is reported */
	bool		is_primary;		/* what this node tells the clients that it refuses */
	attempt		peers[MG_TRANSPORT_PEERS_MAX];
	remembered	remembered[MG_TRANSPORT_PEERS_MAX];
	complaint	complaints[MG_TRANSPORT_PEERS_MAX];
};

/* ---- the list ---- */

/* Empty: no key is known. */
static const char *
key_of(const mg_keyring *k, int peer)
{
	return k->peers[peer].key < k->credentials.n ? k->credentials.known[k->peers[peer].key].key : "";
}

const mg_known_peer *
mg_keyring_answerer(const mg_keyring *k, int peer)
{
	const attempt *slot = &k->peers[peer];

	return slot->key < k->credentials.n && !slot->cut ? &k->credentials.known[slot->key] : NULL;
}

bool
mg_keyring_has_two_keys(const mg_keyring *k, int peer)
{
	const mg_known_peer *node = mg_keyring_answerer(k, peer);

	for (int i = 0; node != NULL && i < k->credentials.n; i++)
		if (k->credentials.known[i].is_second && strcmp(k->credentials.known[i].name, node->name) == 0)
			return true;
	return false;
}

uint32_t
mg_keyring_arbitrators(const mg_keyring *k)
{
	return k->arbitrators;
}

/* A key that was revoked during the handshake gets no data either. */
static void
note_role(mg_keyring *k, int peer)
{
	const mg_known_peer *known = mg_keyring_answerer(k, peer);

	if (k->in_use && (known == NULL || known->role == MG_ROLE_ARBITRATOR))
		k->arbitrators |= UINT32_C(1) << peer;
	else
		k->arbitrators &= ~(UINT32_C(1) << peer);
}

void
mg_keyring_know(mg_keyring *k, const mg_credentials *credentials)
{
	char		used[MG_TRANSPORT_PEERS_MAX][MG_KEY_TEXT_BYTES];
	char		line[MG_NAME_BYTES_MAX + 100];
	mg_known_peer gone;

	if (!k->in_use)
		return;
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		strcpy(used[i], key_of(k, i));
	k->credentials.n = credentials->n;
	memmove(k->credentials.known, credentials->known, sizeof(credentials->known));

	/* A key whose time is over is as good as none.  No stranger can cause these lines: they have no limit. */
	while (mg_credentials_expire(&k->credentials, mg_clock_wall_us(), &gone))
	{
		snprintf(line, sizeof(line), "the key of \"%s\" has expired: messages sent with it are ignored", gone.name);
		if (k->log != NULL)
			k->log(line);
	}
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
	{
		const mg_known_peer *known = mg_credentials_find(&k->credentials, used[i]);
		attempt    *slot = &k->peers[i];

		slot->key = known != NULL ? (int) (known - k->credentials.known) : 0;
		slot->cut = slot->endpoint[0] != '\0' && (slot->cut || known == NULL);	/* perhaps since the list before */
		if (known != NULL && !slot->cut)
			note_role(k, i);
	}
}

/* 0: no key has an end. */
static int64_t
first_end_us(const mg_keyring *k)
{
	int64_t		first = 0;

	for (int i = 0; i < k->credentials.n; i++)
	{
		int64_t		until = k->credentials.known[i].until_us;

		if (until != 0 && (first == 0 || until < first))
			first = until;
	}
	return first;
}

bool
mg_keyring_has_ends(const mg_keyring *k)
{
	return first_end_us(k) != 0;
}

bool
mg_keyring_expire(mg_keyring *k)
{
	int64_t		end = first_end_us(k);

	if (end == 0 || mg_clock_wall_us() < end)
		return false;
	mg_keyring_know(k, &k->credentials);
	return true;
}

mg_keyring *
mg_keyring_open(const mg_keyring_config *config)
{
	mg_keyring *k = mg_alloc(sizeof(*k));

	k->stats = config->stats;
	k->log = config->log;
	k->say = config->say;
	k->arg = config->arg;
	k->in_use = config->credentials != NULL;
	if (k->in_use)
	{
		memcpy(k->credentials.secret, config->credentials->secret, MG_KEY_BYTES);
		mg_keyring_know(k, config->credentials);
	}
	return k;
}

void
mg_keyring_set_secret(mg_keyring *k, const uint8_t secret[MG_KEY_BYTES])
{
	memcpy(k->credentials.secret, secret, MG_KEY_BYTES);
}

void
mg_keyring_close(mg_keyring *k)
{
	if (k == NULL)
		return;
	explicit_bzero(k->credentials.secret, MG_KEY_BYTES);
	mg_free(k);
}

const mg_credentials *
mg_keyring_credentials(const mg_keyring *k)
{
	return k->in_use ? &k->credentials : NULL;
}

void
mg_keyring_stranger(mg_keyring *k, const char *address)
{
	char		line[MG_ADDRESS_BYTES_MAX + 100];

	k->stats->strangers++;
	snprintf(line, sizeof(line), "a connection from %s was refused: %s", address,
			 k->in_use ? "its key is not in this node's list or has expired" :
			 "without keys, it must come from this server's system user");
	(void) k->say(k->arg, line);
}

void
mg_keyring_set_primary(mg_keyring *k, bool is_primary)
{
	k->is_primary = is_primary;
}

bool
mg_keyring_is_primary(const mg_keyring *k)
{
	return k->is_primary;
}

int
mg_keyring_next_refusal(mg_keyring *k)
{
	int			peer = k->refusals != 0 ? __builtin_ctz(k->refusals) : -1;

	k->refusals &= k->refusals - 1;
	return peer;
}

/* ---- which key is at an address ---- */

static remembered *
find_remembered(mg_keyring *k, const char *endpoint)
{
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		if (strcmp(k->remembered[i].endpoint, endpoint) == 0)
			return &k->remembered[i];
	return NULL;
}

void
mg_keyring_begin_anew(mg_keyring *k, int peer)
{
	attempt    *slot = &k->peers[peer];
	const remembered *r = find_remembered(k, slot->endpoint);
	const mg_known_peer *known = r == NULL ? NULL : mg_credentials_find(&k->credentials, r->key);

	slot->wrong_keys = slot->broken = 0;
	if (known != NULL)
		slot->key = (int) (known - k->credentials.known);
}

void
mg_keyring_dial(mg_keyring *k, int peer, const mg_host_address *to, int port)
{
	mg_endpoint_format(to->text, to->ipv6, port, k->peers[peer].endpoint);
	k->peers[peer].cut = false;
	mg_keyring_begin_anew(k, peer);
}

void
mg_keyring_hang_up(mg_keyring *k, int peer)
{
	k->peers[peer] = (attempt) {0};
	k->refusals &= ~(UINT32_C(1) << peer);
}

const char *
mg_keyring_endpoint(const mg_keyring *k, int peer)
{
	return k->peers[peer].endpoint;
}

bool
mg_keyring_take_cut(mg_keyring *k, int peer)
{
	if (!k->peers[peer].cut)
		return false;
	k->peers[peer].cut = false;
	k->peers[peer].wrong_keys = 0;
	return true;
}

void
mg_keyring_server(const mg_keyring *k, int peer, uint8_t key[MG_KEY_BYTES])
{
	if (!mg_key_parse(key_of(k, peer), key))
		memset(key, 0, MG_KEY_BYTES);
}

void
mg_keyring_linked(mg_keyring *k, int peer)
{
	attempt    *slot = &k->peers[peer];
	remembered *r = find_remembered(k, slot->endpoint);

	note_role(k, peer);
	k->complaints[peer].why = NULL;
	slot->wrong_keys = slot->broken = 0;
	if (r == NULL)
		r = &k->remembered[peer];
	strcpy(r->endpoint, slot->endpoint);
	strcpy(r->key, key_of(k, peer));
}

static void
complain(mg_keyring *k, int peer, const char *why)
{
	const char *endpoint = k->peers[peer].endpoint;
	complaint  *last = &k->complaints[peer];
	char		line[MG_ENDPOINT_BYTES_MAX + 128];

	snprintf(line, sizeof(line), "%s %s", endpoint, why);
	if ((last->why == why && strcmp(last->endpoint, endpoint) == 0) || !k->say(k->arg, line))
		return;
	last->why = why;
	memcpy(last->endpoint, endpoint, sizeof(last->endpoint));
}

mg_retry
mg_keyring_failed(mg_keyring *k, int peer, mg_mishap mishap)
{
	attempt    *slot = &k->peers[peer];
	const char *no_connection = k->in_use ?
		"is reachable but does not complete the handshake: check that it is an mgrepl node and that its key is in this node's list" :
		"is reachable but does not complete the handshake: check that it is an mgrepl node and that, like this node, it uses no keys";

	if (mishap == MG_MISHAP_REFUSED_BY_PRIMARY && mg_keyring_answerer(k, peer) != NULL)
		k->refusals |= UINT32_C(1) << peer;
	if (mishap == MG_MISHAP_REFUSED || mishap == MG_MISHAP_REFUSED_BY_PRIMARY)
	{
		complain(k, peer, k->in_use ? "refuses this node: this node's key is not in its list or has expired" :
				 "refuses this node: without keys, both must run as the same system user");
		return MG_RETRY_LATER;
	}
	if (mishap == MG_MISHAP_OTHER_USER)
	{
		complain(k, peer, "is not used: without keys, it must belong to this server's system user");
		return MG_RETRY_LATER;
	}
	if (mishap == MG_MISHAP_BROKEN || (mishap == MG_MISHAP_CLOSED && !k->in_use))
	{
		if (slot->broken < FAILURES_TOLD)
			slot->broken++;
		if (slot->broken == FAILURES_TOLD)
			complain(k, peer, no_connection);
		return MG_RETRY_AS_USUAL;
	}
	if (mishap == MG_MISHAP_FOREIGN || ++slot->wrong_keys >= k->credentials.n)
	{
		if (mishap != MG_MISHAP_FOREIGN && k->in_use)
			k->stats->keys_unfit++;
		complain(k, peer, no_connection);
		return MG_RETRY_LATER;
	}
	slot->key = (slot->key + 1) % k->credentials.n;
	return MG_RETRY_AT_ONCE;
}
