/*
 * host/net/zmtp.c - see zmtp.h.
 *
 * Both ends begin with a greeting of 64 bytes, which names the mechanism.  Without keys
 * (NULL) each end sends READY with its properties behind it, and waits for nothing.  With
 * keys (CURVE) the four commands of host/net/box.h follow in turns, and the last two carry
 * the properties.  A server answers ERROR to a client whose key it does not know.  To all
 * else that is wrong it answers nothing, as ZeroMQ does.
 */
#include "host/net/zmtp.h"

#define GREETING_BYTES		64
#define GREETING_MECHANISM	12
#define GREETING_AS_SERVER	32
#define MECHANISM_BYTES		20

#define FLAG_LONG			2
#define FLAG_COMMAND		4
#define SEALED_COMMAND		2	/* the same, of the flags inside a box */
#define FRAME_BYTES_TOO_MANY (UINT64_C(1) << 40)	/* what a stranger announces must not overflow */

#define READY				"\5READY"
#define REFUSAL				"\5ERROR\003400"	/* with the status of RFC 27 that ZeroMQ takes for a refusal */
#define PRIMARY_REFUSAL		"\5ERROR\003500"	/* the only other status that ZeroMQ sends */
#define NAME_BYTES			6	/* of each */

/* ---- frames ---- */

size_t
mg_zmtp_header(uint8_t header[MG_ZMTP_HEADER_BYTES_MAX], size_t len)
{
	if (len <= UINT8_MAX)
	{
		header[0] = 0;
		header[1] = (uint8_t) len;
		return 2;
	}
	header[0] = FLAG_LONG;
	for (int i = 0; i < 8; i++)
		header[1 + i] = (uint8_t) ((uint64_t) len >> (56 - 8 * i));
	return MG_ZMTP_HEADER_BYTES_MAX;
}

static size_t
header_bytes(const uint8_t *at, size_t there)
{
	return there > 0 && (at[0] & FLAG_LONG) != 0 ? MG_ZMTP_HEADER_BYTES_MAX : 2;
}

size_t
mg_zmtp_frame_bytes(const uint8_t *at, size_t there)
{
	size_t		header = header_bytes(at, there);
	uint64_t	len = 0;

	if (there < header)
		return header;
	for (size_t i = 1; i < header; i++)
		len = len << 8 | at[i];
	return header + (size_t) (len < FRAME_BYTES_TOO_MANY ? len : FRAME_BYTES_TOO_MANY);
}

static size_t
seal_bytes(const mg_zmtp *z)
{
	return z->own != NULL ? MG_BOX_MESSAGE_BYTES : 0;
}

size_t
mg_zmtp_needs(const mg_zmtp *z, const uint8_t *at, size_t there, size_t payload_max)
{
	size_t		need = mg_zmtp_frame_bytes(at, there);

	if (there > 0 && (at[0] & ~(FLAG_LONG | FLAG_COMMAND)) != 0)
		return 0;
	return need - header_bytes(at, there) <= payload_max + seal_bytes(z) ? need : 0;
}

void
mg_zmtp_put(mg_zmtp *z, mg_buf *to, const void *bytes, size_t len)
{
	size_t		seal = seal_bytes(z);

	MG_ASSERT(z->state == MG_ZMTP_FRAMES && !z->server);
	mg_buf_reserve(to, MG_ZMTP_HEADER_BYTES_MAX + seal + len);
	to->len += mg_zmtp_header(to->data + to->len, seal + len) + seal;
	mg_buf_put(to, bytes, len);
	if (z->own != NULL)
		mg_box_seal(&z->box, 0, to->data + to->len - len - seal, len);
}

mg_zmtp_content
mg_zmtp_open(mg_zmtp *z, uint8_t *frame, size_t frame_len, const void **bytes, size_t *len)
{
	size_t		header = header_bytes(frame, frame_len);
	bool		is_command = (frame[0] & FLAG_COMMAND) != 0;

	MG_ASSERT(z->state == MG_ZMTP_FRAMES && z->server);
	if (z->own != NULL)
	{
		uint8_t		flags;

		/* No box protects the flag outside, so ZeroMQ never sets it. */
		if (is_command || !mg_box_open(&z->box, frame + header, frame_len - header, &flags) || (flags & ~SEALED_COMMAND) != 0)
			return MG_ZMTP_DAMAGED;
		is_command = flags != 0;
	}
	*bytes = frame + header + seal_bytes(z);
	*len = frame_len - header - seal_bytes(z);
	return is_command ? MG_ZMTP_COMMAND : MG_ZMTP_PAYLOAD;
}

/* ---- properties ---- */

static const char *
socket_type(bool server)
{
	return server ? "ROUTER" : "DEALER";
}

static size_t
put_property(uint8_t *to, const char *name, const void *value, size_t len)
{
	size_t		name_len = strlen(name);

	to[0] = (uint8_t) name_len;
	memcpy(to + 1, name, name_len);
	to += 1 + name_len;
	to[0] = to[1] = to[2] = 0;
	to[3] = (uint8_t) len;
	memcpy(to + 4, value, len);
	return 1 + name_len + 4 + len;
}

static size_t
put_properties(const mg_zmtp *z, uint8_t *to)
{
	const char *type = socket_type(z->server);
	size_t		len = put_property(to, "Socket-Type", type, strlen(type));

	return len + put_property(to + len, "Identity", z->id, z->server ? 0 : MG_ZMTP_ID_BYTES);
}

/* False: the other end is a socket of another kind, or another program. */
static bool
take_properties(mg_zmtp *z, const uint8_t *at, const uint8_t *end)
{
	const char *type = socket_type(!z->server);
	bool		typed = false;
	bool		named = !z->server;

	while (at < end)
	{
		size_t		name_len = *at++;
		const uint8_t *name = at;
		size_t		len;

		if ((size_t) (end - at) < name_len + 4 || at[name_len] != 0 || at[name_len + 1] != 0 || at[name_len + 2] != 0)
			return false;
		len = at[name_len + 3];
		at += name_len + 4;
		if ((size_t) (end - at) < len)
			return false;
		if (name_len == 11 && memcmp(name, "Socket-Type", 11) == 0)
			typed = len == strlen(type) && memcmp(at, type, len) == 0;
		else if (z->server && name_len == 8 && memcmp(name, "Identity", 8) == 0 && len == MG_ZMTP_ID_BYTES && *at == MG_ZMTP_ID_TAG)
		{
			memcpy(z->id, at, MG_ZMTP_ID_BYTES);
			named = true;
		}
		at += len;
	}
	return typed && named;
}

/* ---- the handshake ---- */

static void
say_command(mg_zmtp_words *say, const void *command, size_t len)
{
	uint8_t    *at = say->bytes + say->len;

	MG_ASSERT(say->len + MG_ZMTP_HEADER_BYTES_MAX + len <= sizeof(say->bytes));
	say->len += mg_zmtp_header(at, len);
	*at |= FLAG_COMMAND;
	memcpy(say->bytes + say->len, command, len);
	say->len += len;
}

static const char *
mechanism(const mg_zmtp *z)
{
	static const char names[2][MECHANISM_BYTES] = {"NULL", "CURVE"};

	return names[z->own != NULL];
}

static void
greet(mg_zmtp *z, mg_zmtp_words *say)
{
	uint8_t		ready[MG_ZMTP_COMMAND_BYTES_MAX] = READY;

	z->state = MG_ZMTP_GREETING;
	*say = (mg_zmtp_words) {.bytes = {0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3, 0}, .len = GREETING_BYTES};
	memcpy(say->bytes + GREETING_MECHANISM, mechanism(z), MECHANISM_BYTES);
	if (z->own != NULL)
		say->bytes[GREETING_AS_SERVER] = z->server;
	else
		say_command(say, ready, NAME_BYTES + put_properties(z, ready + NAME_BYTES));
}

void
mg_zmtp_be_client(mg_zmtp *z, const mg_key_pair *own, const uint8_t server[MG_KEY_BYTES],
				  const uint8_t id[MG_ZMTP_ID_BYTES], mg_zmtp_words *say)
{
	*z = (mg_zmtp) {.own = own};
	memcpy(z->id, id, MG_ZMTP_ID_BYTES);
	if (own != NULL)
		memcpy(z->box.peer, server, MG_KEY_BYTES);
	greet(z, say);
}

void
mg_zmtp_be_server(mg_zmtp *z, const mg_key_pair *own, const mg_credentials *known, mg_zmtp_words *say)
{
	MG_ASSERT((own == NULL) == (known == NULL));
	*z = (mg_zmtp) {.server = true, .own = own, .known = known};
	greet(z, say);
}

void
mg_zmtp_end(mg_zmtp *z)
{
	mg_box_wipe(&z->box);
	z->state = MG_ZMTP_NOTHING;
}

/* Of a stranger no more is waited for than shows that it is one. */
static mg_zmtp_step
take_greeting(mg_zmtp *z, mg_zmtp_words *say)
{
	const uint8_t *bytes = z->heard.bytes;
	size_t		len = z->heard.len;
	uint8_t		hello[MG_BOX_HELLO_BYTES];

	if (bytes[0] != 0xff || (len >= 10 && (bytes[9] & 1) == 0) || (len >= 11 && bytes[10] < 3))
		return MG_ZMTP_FOREIGN;
	if (len < GREETING_BYTES)
		return MG_ZMTP_GOES_ON;
	if (memcmp(bytes + GREETING_MECHANISM, mechanism(z), MECHANISM_BYTES) != 0)
		return MG_ZMTP_FOREIGN;
	z->heard.len = 0;
	z->state = z->own == NULL ? MG_ZMTP_READY : z->server ? MG_ZMTP_HELLO : MG_ZMTP_WELCOME;
	if (z->state == MG_ZMTP_WELCOME)
	{
		if (!mg_box_hello(&z->box, z->box.peer, hello))
			return MG_ZMTP_WRONG;
		say_command(say, hello, sizeof(hello));
	}
	return MG_ZMTP_GOES_ON;
}

static mg_zmtp_step
take_hello(mg_zmtp *z, uint8_t *command, size_t len, mg_zmtp_words *say)
{
	uint8_t		welcome[MG_BOX_WELCOME_BYTES];

	if (!mg_box_welcome(&z->box, z->own, command, len, welcome))
		return len == MG_BOX_HELLO_BYTES ? MG_ZMTP_MISTAKEN : MG_ZMTP_WRONG;
	say_command(say, welcome, sizeof(welcome));
	z->state = MG_ZMTP_INITIATE;
	return MG_ZMTP_GOES_ON;
}

static mg_zmtp_step
take_welcome(mg_zmtp *z, uint8_t *command, size_t len, mg_zmtp_words *say)
{
	uint8_t		initiate[MG_ZMTP_COMMAND_BYTES_MAX];
	size_t		properties_len = put_properties(z, initiate + MG_BOX_INITIATE_BYTES);

	if (!mg_box_initiate(&z->box, z->own, command, len, initiate, properties_len))
		return MG_ZMTP_WRONG;
	say_command(say, initiate, MG_BOX_INITIATE_BYTES + properties_len);
	z->state = MG_ZMTP_READY;
	return MG_ZMTP_GOES_ON;
}

static mg_zmtp_step
take_initiate(mg_zmtp *z, uint8_t *command, size_t len, mg_zmtp_words *say)
{
	uint8_t		ready[MG_ZMTP_COMMAND_BYTES_MAX];
	size_t		properties_len;

	if (!mg_box_open_initiate(&z->box, z->own, command, len))
		return MG_ZMTP_WRONG;
	mg_key_format(z->box.peer, z->key);
	if (mg_credentials_find(z->known, z->key) == NULL)
	{
		say_command(say, z->is_primary ? PRIMARY_REFUSAL : REFUSAL, strlen(REFUSAL));
		return MG_ZMTP_REFUSED;
	}
	if (!take_properties(z, command + MG_BOX_INITIATE_BYTES, command + len))
		return MG_ZMTP_WRONG;
	properties_len = put_properties(z, ready + MG_BOX_READY_BYTES);
	mg_box_ready(&z->box, ready, properties_len);
	say_command(say, ready, MG_BOX_READY_BYTES + properties_len);
	return MG_ZMTP_DONE;
}

static mg_zmtp_step
take_ready(mg_zmtp *z, uint8_t *command, size_t len)
{
	if (z->own == NULL)
	{
		if (len < NAME_BYTES || memcmp(command, READY, NAME_BYTES) != 0)
			return MG_ZMTP_WRONG;
		return take_properties(z, command + NAME_BYTES, command + len) ? MG_ZMTP_DONE : MG_ZMTP_WRONG;
	}
	if (len >= NAME_BYTES && memcmp(command, REFUSAL, NAME_BYTES) == 0)
	{
		z->is_primary = len == strlen(PRIMARY_REFUSAL) && memcmp(command, PRIMARY_REFUSAL, len) == 0;
		return MG_ZMTP_REFUSED;
	}
	if (!mg_box_open_ready(&z->box, command, len))
		return MG_ZMTP_WRONG;
	return take_properties(z, command + MG_BOX_READY_BYTES, command + len) ? MG_ZMTP_DONE : MG_ZMTP_WRONG;
}

static mg_zmtp_step
take_command(mg_zmtp *z, mg_zmtp_words *say)
{
	size_t		header = header_bytes(z->heard.bytes, z->heard.len);
	size_t		len = mg_zmtp_frame_bytes(z->heard.bytes, z->heard.len) - header;
	uint8_t    *command = z->heard.bytes + header;

	if ((z->heard.bytes[0] & ~FLAG_LONG) != FLAG_COMMAND || len > MG_ZMTP_COMMAND_BYTES_MAX)
		return MG_ZMTP_WRONG;
	if (z->heard.len < header + len)
		return MG_ZMTP_GOES_ON;
	z->heard.len = 0;
	switch (z->state)
	{
		case MG_ZMTP_HELLO:
			return take_hello(z, command, len, say);
		case MG_ZMTP_WELCOME:
			return take_welcome(z, command, len, say);
		case MG_ZMTP_INITIATE:
			return take_initiate(z, command, len, say);
		default:
			return take_ready(z, command, len);
	}
}

size_t
mg_zmtp_wants(mg_zmtp *z, uint8_t **to)
{
	size_t		whole = z->state == MG_ZMTP_GREETING ? GREETING_BYTES : mg_zmtp_frame_bytes(z->heard.bytes, z->heard.len);

	MG_ASSERT(z->state != MG_ZMTP_NOTHING && z->state != MG_ZMTP_FRAMES);
	MG_ASSERT(z->heard.len < whole && whole <= sizeof(z->heard.bytes));
	*to = z->heard.bytes + z->heard.len;
	return whole - z->heard.len;
}

mg_zmtp_step
mg_zmtp_took(mg_zmtp *z, size_t n, mg_zmtp_words *say)
{
	uint8_t    *to;
	size_t		wanted = mg_zmtp_wants(z, &to);
	mg_zmtp_step step;

	MG_ASSERT(n > 0 && n <= wanted);
	z->heard.len += n;
	say->len = 0;
	step = z->state == MG_ZMTP_GREETING ? take_greeting(z, say) : take_command(z, say);
	if (step == MG_ZMTP_DONE)
		z->state = MG_ZMTP_FRAMES;
	else if (step != MG_ZMTP_GOES_ON)
		mg_zmtp_end(z);
	return step;
}
