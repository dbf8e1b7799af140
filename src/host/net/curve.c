/*
 * host/net/curve.c - see curve.h.
 */
#include "host/net/curve.h"

#include <errno.h>
#include <stdio.h>
#include <zmq.h>

#define DOORMAN_ENDPOINT	"inproc://zeromq.zap.01"	/* the protocol's, one in a context */
#define DOMAIN				"mgrepl"
#define KEY_Z85_BYTES		41	/* as ZeroMQ writes keys, with the 0 */
#define PART_BYTES_MAX		256

bool
mg_curve_public_key(const uint8_t secret[MG_KEY_BYTES], uint8_t key[MG_KEY_BYTES])
{
	char		from[KEY_Z85_BYTES];
	char		to[KEY_Z85_BYTES];
	bool		ok;

	ok = zmq_z85_encode(from, secret, MG_KEY_BYTES) != NULL &&
		zmq_curve_public(to, from) == 0 &&
		zmq_z85_decode(key, to) != NULL;
	explicit_bzero(from, sizeof(from));
	return ok;
}

static bool
set_key(void *socket, int option, const uint8_t key[MG_KEY_BYTES])
{
	return zmq_setsockopt(socket, option, key, MG_KEY_BYTES) == 0;
}

bool
mg_curve_be_client(void *socket, const uint8_t secret[MG_KEY_BYTES], const uint8_t server[MG_KEY_BYTES])
{
	uint8_t		own[MG_KEY_BYTES];

	return mg_curve_public_key(secret, own) &&
		set_key(socket, ZMQ_CURVE_SERVERKEY, server) &&
		set_key(socket, ZMQ_CURVE_PUBLICKEY, own) &&
		set_key(socket, ZMQ_CURVE_SECRETKEY, secret);
}

void *
mg_curve_be_server(void *context, void *socket, const uint8_t secret[MG_KEY_BYTES])
{
	void	   *doorman = zmq_socket(context, ZMQ_REP);
	int			on = 1;
	int			none = 0;
	int			saved;

	if (doorman == NULL)
		return NULL;
	if (zmq_setsockopt(doorman, ZMQ_LINGER, &none, sizeof(none)) == 0 &&
		zmq_bind(doorman, DOORMAN_ENDPOINT) == 0 &&
		(secret == NULL || (zmq_setsockopt(socket, ZMQ_CURVE_SERVER, &on, sizeof(on)) == 0 &&
							set_key(socket, ZMQ_CURVE_SECRETKEY, secret))) &&
		zmq_setsockopt(socket, ZMQ_ZAP_DOMAIN, DOMAIN, strlen(DOMAIN)) == 0)
		return doorman;
	saved = errno;
	zmq_close(doorman);
	errno = saved;
	return NULL;
}

/* ---- questions and answers ---- */

typedef struct part
{
	char		bytes[PART_BYTES_MAX];
	int			len;			/* what is longer is cut: none that is of use */
} part;

/* Version, number, domain, address, routing id, mechanism, the client's key. */
enum
{
	ASKED_NUMBER = 1,
	ASKED_ADDRESS = 3,
	ASKED_MECHANISM = 5,
	ASKED_KEY = 6,
	ASKED_PARTS = 7
};

/* False: there is none. */
static bool
next_part(void *doorman, part *p, bool *more)
{
	int			value = 0;
	size_t		size = sizeof(value);

	do
		p->len = zmq_recv(doorman, p->bytes, sizeof(p->bytes), ZMQ_DONTWAIT);
	while (p->len < 0 && errno == EINTR);
	if (p->len < 0)
		return false;
	if (p->len > PART_BYTES_MAX)
		p->len = PART_BYTES_MAX;
	*more = zmq_getsockopt(doorman, ZMQ_RCVMORE, &value, &size) == 0 && value != 0;
	return true;
}

static void
answer(void *doorman, const char *bytes, size_t len, bool more)
{
	while (zmq_send(doorman, bytes, len, ZMQ_DONTWAIT | (more ? ZMQ_SNDMORE : 0)) < 0 && errno == EINTR)
		;
}

/* Returns the number of parts, or 0 if there is no question.  Surplus parts go into the last one. */
static int
read_question(void *doorman, part asked[ASKED_PARTS + 1])
{
	int			n = 0;

	asked[ASKED_NUMBER].len = 0;
	for (bool more = true; more; n++)
		if (!next_part(doorman, &asked[n < ASKED_PARTS ? n : ASKED_PARTS], &more))
			return 0;
	return n;
}

/* Version, number, status, text, User-Id, nothing else.  A "user_id" of NULL refuses the client. */
static void
send_reply(void *doorman, const part *number, const char *user_id, bool is_primary)
{
	answer(doorman, "1.0", 3, true);
	answer(doorman, number->bytes, (size_t) number->len, true);
	answer(doorman, user_id != NULL ? "200" : is_primary ? "500" : "400", 3, true);
	answer(doorman, "", 0, true);
	answer(doorman, user_id != NULL ? user_id : "", user_id != NULL ? strlen(user_id) : 0, true);
	answer(doorman, "", 0, false);
}

bool
mg_curve_answer(void *doorman, const mg_credentials *credentials, bool is_primary,
				const mg_known_peer **known, char address[MG_ADDRESS_BYTES_MAX])
{
	part		asked[ASKED_PARTS + 1];
	char		key[MG_KEY_TEXT_BYTES] = "";
	int			n = read_question(doorman, asked);

	if (n == 0)
		return false;
	*known = NULL;
	address[0] = '\0';
	if (n == ASKED_PARTS && asked[ASKED_KEY].len == MG_KEY_BYTES &&
		asked[ASKED_MECHANISM].len == 5 && memcmp(asked[ASKED_MECHANISM].bytes, "CURVE", 5) == 0)
	{
		mg_key_format((const uint8_t *) asked[ASKED_KEY].bytes, key);
		*known = mg_credentials_find(credentials, key);
		snprintf(address, MG_ADDRESS_BYTES_MAX, "%.*s", asked[ASKED_ADDRESS].len, asked[ASKED_ADDRESS].bytes);
	}
	send_reply(doorman, &asked[ASKED_NUMBER], *known != NULL ? key : NULL, is_primary);
	return true;
}

bool
mg_curve_answer_keyless(void *doorman, bool (*admits) (void *arg), void *arg)
{
	part		asked[ASKED_PARTS + 1];

	if (read_question(doorman, asked) == 0)
		return false;
	send_reply(doorman, &asked[ASKED_NUMBER], admits(arg) ? "" : NULL, false);
	return true;
}
