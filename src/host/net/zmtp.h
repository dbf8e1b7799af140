/*
 * host/net/zmtp.h - the bytes of one connection over plain sockets: ZMTP 3 (RFC 23), without
 * keys or with them (CURVE, host/net/box.h).
 *
 * The client is what ZeroMQ calls a DEALER, and sends frames.  The server is a ROUTER, and
 * receives them.  Before that comes the handshake, of which the owner reads exactly what
 * mg_zmtp_wants asks for, and sends what each step gives.
 *
 * Nothing here knows a socket, and only mg_zmtp_put allocates.  A command of the handshake
 * has MG_ZMTP_COMMAND_BYTES_MAX at most: a stranger gets no memory beyond the struct.
 */
#ifndef MG_HOST_ZMTP_H
#define MG_HOST_ZMTP_H

#include "core/buf.h"
#include "host/net/box.h"

#define MG_ZMTP_ID_BYTES			13
#define MG_ZMTP_ID_TAG				'M' /* the first of them; ids that begin with 0 are ZeroMQ's own */
#define MG_ZMTP_HEADER_BYTES_MAX	9
#define MG_ZMTP_COMMAND_BYTES_MAX	512

/* What is to be sent; it fits into the kernel's buffer of a new connection. */
typedef struct mg_zmtp_words
{
	uint8_t		bytes[MG_ZMTP_HEADER_BYTES_MAX + MG_ZMTP_COMMAND_BYTES_MAX];
	size_t		len;
} mg_zmtp_words;

/* What comes next from the other end. */
typedef enum mg_zmtp_state
{
	MG_ZMTP_NOTHING = 0,		/* it has not begun, or is over */
	MG_ZMTP_GREETING,
	MG_ZMTP_HELLO,
	MG_ZMTP_WELCOME,
	MG_ZMTP_INITIATE,
	MG_ZMTP_READY,
	MG_ZMTP_FRAMES
} mg_zmtp_state;

typedef struct mg_zmtp
{
	mg_zmtp_state state;
	bool		server;
	bool		is_primary;		/* what a refusal says of the server; a server's owner sets it */
	const mg_key_pair *own;		/* NULL: no keys are in use */
	const mg_credentials *known;	/* the clients that a server with keys lets in */
	uint8_t		id[MG_ZMTP_ID_BYTES];	/* the client's */
	char		key[MG_KEY_TEXT_BYTES]; /* the client's, at a server that has let it in */
	mg_box		box;
	mg_zmtp_words heard;		/* of the greeting, or of the next command */
} mg_zmtp;

/* The first words of each end.  `own` and `known` are borrowed; `known` may change meanwhile. */
extern void mg_zmtp_be_client(mg_zmtp *z, const mg_key_pair *own, const uint8_t server[MG_KEY_BYTES],
							  const uint8_t id[MG_ZMTP_ID_BYTES], mg_zmtp_words *say);
extern void mg_zmtp_be_server(mg_zmtp *z, const mg_key_pair *own, const mg_credentials *known, mg_zmtp_words *say);

/* Wipes the secrets of the connection. */
extern void mg_zmtp_end(mg_zmtp *z);

typedef enum mg_zmtp_step
{
	MG_ZMTP_WRONG = 0,			/* bytes that the protocol does not allow, or that the keys do not open */
	MG_ZMTP_FOREIGN,			/* no ZMTP 3, or only one end has keys */
	MG_ZMTP_MISTAKEN,			/* at a server: a HELLO that its key does not open */
	MG_ZMTP_REFUSED,			/* the server does not know the client's key */
	MG_ZMTP_GOES_ON,			/* the only one after which more is read of the handshake */
	MG_ZMTP_DONE
} mg_zmtp_step;

/* The handshake needs so many bytes at *to, one at least; fewer may come. */
extern size_t mg_zmtp_wants(mg_zmtp *z, uint8_t **to);

/* `n` of them have come.  `say` is to be sent whatever the outcome, and may be empty. */
extern mg_zmtp_step mg_zmtp_took(mg_zmtp *z, size_t n, mg_zmtp_words *say) MG_MUST_USE;

/* ---- frames ---- */

/* What stands in front of `len` bytes; returns its length.  Without keys the two are a frame. */
extern size_t mg_zmtp_header(uint8_t header[MG_ZMTP_HEADER_BYTES_MAX], size_t len);

/* Appends a whole frame, sealed if there are keys.  Each frame that is put must be sent, in this order. */
extern void mg_zmtp_put(mg_zmtp *z, mg_buf *to, const void *bytes, size_t len);

/* The length of the frame that begins at `at`, where `there` bytes are; of its header, as long as that is not whole. */
extern size_t mg_zmtp_frame_bytes(const uint8_t *at, size_t there);

/* The same for a frame from a peer.  0: it has more than one part, or more payload than payload_max. */
extern size_t mg_zmtp_needs(const mg_zmtp *z, const uint8_t *at, size_t there, size_t payload_max);

typedef enum mg_zmtp_content
{
	MG_ZMTP_DAMAGED = 0,		/* changed or repeated on its way: the connection is over */
	MG_ZMTP_COMMAND,			/* of ZeroMQ's own, and of no interest */
	MG_ZMTP_PAYLOAD
} mg_zmtp_content;

/* Opens, in its place, a frame of the length that mg_zmtp_needs has said. */
extern mg_zmtp_content mg_zmtp_open(mg_zmtp *z, uint8_t *frame, size_t frame_len, const void **bytes, size_t *len) MG_MUST_USE;

#endif							/* MG_HOST_ZMTP_H */
