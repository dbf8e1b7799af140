/*
 * test/fuzz/fuzz_zmtp.c - a connection over plain sockets, with arbitrary bytes on its wire.
 *
 * The first byte says whether there are keys, and in which pieces bytes arrive.  The rest
 * is a play: an end takes what is on its way, the client sends a frame, bytes on their way
 * are changed, added, repeated or cut off.  Chance opens no box, so the client may also put
 * bytes of the input into one: as its properties, or as a frame with any flags.
 *
 * Neither end may fall over.  With keys the server gives out only frames that the client has
 * sealed, each once and in their order, and only behind a handshake with the known key.
 */
#include "talk.h"

#define ACTS_MAX		64
#define PAYLOAD_MAX		300

extern int	LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static talk t;
static bool with_keys;
static bool over;				/* the server has ended the connection */
static mg_buf sent;				/* u16 length and payload of each frame ... */
static size_t given;			/* ... and how far the server has come in them */

static const uint8_t *
some_bytes(mg_reader *r, size_t most, size_t *len)
{
	*len = mg_read_u16(r) % (most + 1);
	if (*len > mg_reader_left(r))
		*len = mg_reader_left(r);
	return mg_read_bytes(r, *len);
}

static void
check_was_sent(const void *bytes, size_t len)
{
	for (;;)
	{
		const uint8_t *at;

		MG_ASSERT(given < sent.len);
		at = sent.data + given;
		given += 2 + (size_t) mg_load_u16(at);
		if (mg_load_u16(at) == len && memcmp(at + 2, bytes, len) == 0)
			return;
	}
}

static void
take_frames(void)
{
	MG_ASSERT(!with_keys || strcmp(t.end[SERVER].key, t.known.known[0].key) == 0);
	while (!over)
	{
		uint8_t    *at = t.said[CLIENT].data + t.heard[CLIENT];
		size_t		there = t.said[CLIENT].len - t.heard[CLIENT];
		size_t		need = mg_zmtp_needs(&t.end[SERVER], at, there, PAYLOAD_MAX);
		mg_zmtp_content content;
		uint8_t    *frame;
		const void *bytes;
		size_t		len;

		over = need == 0;
		if (over || need > there)
			return;
		frame = memcpy(mg_alloc(need), at, need);	/* the sanitizer watches its end */
		t.heard[CLIENT] += need;
		content = mg_zmtp_open(&t.end[SERVER], frame, need, &bytes, &len);
		over = content == MG_ZMTP_DAMAGED;
		if (content == MG_ZMTP_PAYLOAD)
		{
			MG_ASSERT(len <= PAYLOAD_MAX && (const uint8_t *) bytes + len == frame + need);
			if (with_keys)
				check_was_sent(bytes, len);
		}
		mg_free(frame);
	}
}

static void
send_frame(mg_reader *r, uint8_t flags)
{
	mg_buf	   *wire = &t.said[CLIENT];
	mg_zmtp		before = t.end[CLIENT];
	size_t		len;
	const uint8_t *bytes = some_bytes(r, PAYLOAD_MAX + 1, &len);

	if (t.step[CLIENT] != MG_ZMTP_DONE)
		return;
	mg_zmtp_put(&t.end[CLIENT], wire, bytes, len);
	if (with_keys && flags != 0)
	{
		wire->len -= len;
		mg_buf_put(wire, bytes, len);
		mg_box_seal(&before.box, flags, wire->data + wire->len - len - MG_BOX_MESSAGE_BYTES, len);
		return;
	}
	mg_buf_put_u16(&sent, (uint16_t) len);
	mg_buf_put(&sent, bytes, len);
}

/* The client answers the WELCOME on its way with properties of the input's, and says no more. */
static void
initiate(mg_reader *r)
{
	uint8_t		command[MG_ZMTP_COMMAND_BYTES_MAX + 1];
	uint8_t		header[MG_ZMTP_HEADER_BYTES_MAX];
	size_t		len;
	const uint8_t *properties = some_bytes(r, sizeof(command) - MG_BOX_INITIATE_BYTES, &len);
	size_t		header_len = mg_zmtp_header(header, MG_BOX_INITIATE_BYTES + len);
	size_t		welcome = t.heard[SERVER] + 2;

	if (t.step[CLIENT] != MG_ZMTP_GOES_ON || t.end[CLIENT].state != MG_ZMTP_WELCOME || welcome > t.said[SERVER].len)
		return;
	t.step[CLIENT] = MG_ZMTP_WRONG;
	if (len > 0)
		memcpy(command + MG_BOX_INITIATE_BYTES, properties, len);
	if (!mg_box_initiate(&t.end[CLIENT].box, &t.pair[CLIENT], t.said[SERVER].data + welcome, t.said[SERVER].len - welcome, command, len))
		return;
	header[0] |= 4;				/* a command */
	mg_buf_put(&t.said[CLIENT], header, header_len);
	mg_buf_put(&t.said[CLIENT], command, MG_BOX_INITIATE_BYTES + len);
}

static void
act(mg_reader *r, size_t most)
{
	uint8_t		what = mg_read_u8(r);
	int			end = what >> 3 & 1;
	mg_buf	   *wire = &t.said[end];
	size_t		on_its_way = wire->len - t.heard[end];
	const uint8_t *bytes;
	size_t		len;
	size_t		at;

	switch (what & 7)
	{
		case 0:
			(void) talk_hear(&t, end, most);
			break;
		case 1:
			talk_on(&t, most);
			if (t.step[SERVER] == MG_ZMTP_DONE)
				take_frames();
			break;
		case 2:
			send_frame(r, what >> 4);
			break;
		case 3:
			at = mg_read_u16(r);
			if (on_its_way > 0)
				wire->data[t.heard[end] + at % on_its_way] ^= mg_read_u8(r);
			break;
		case 4:
			bytes = some_bytes(r, 2 * MG_ZMTP_COMMAND_BYTES_MAX, &len);
			mg_buf_put(wire, bytes, len);
			break;
		case 5:
			len = mg_read_u16(r) % 1024 % (wire->len + 1);
			mg_buf_reserve(wire, len);
			mg_buf_put(wire, wire->data + wire->len - len, len);
			break;
		case 6:
			wire->len -= mg_read_u16(r) % (on_its_way + 1);
			break;
		case 7:
			initiate(r);
			break;
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	mg_reader	r;
	uint8_t		scene;

	if (t.known.n == 0)
		talk_keys(&t);
	mg_reader_init(&r, data, size);
	scene = mg_read_u8(&r);
	with_keys = (scene & 1) != 0;
	over = false;
	given = 0;
	talk_begin(&t, with_keys ? t.pair[SERVER].key : NULL);
	for (int k = 0; k < ACTS_MAX && mg_reader_left(&r) > 0; k++)
		act(&r, scene < 2 ? SIZE_MAX : scene / 2u);
	talk_free(&t);
	mg_buf_free(&sent);
	return 0;
}
