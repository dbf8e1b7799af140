/*
 * bgworkers/provider/stream.c - see stream.h.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/stream.h"
#include "core/line/stream.h"
#include "host/os/removal.h"
#include "pg/node/ahead.h"

#define PIECE_BYTES			65536
#define PIECES_PER_ROUND	4
#define ALIVE_US			INT64CONST(250000)

/* The last piece that was sent, with "offset" at its end.  Number 0: there is no stream. */
static mg_stream_piece sent;
static int64 sent_us;
static int	fd = -1;

static void
send_piece(const uint8 *bytes, size_t len)
{
	static mg_buf encoded;
	mg_input	in = mgrepl_provider_input(MG_IN_STREAM);

	sent.bytes = bytes;
	sent.len = len;
	mg_buf_reset(&encoded);
	mg_stream_encode(&encoded, &sent);
	in.bytes = encoded.data;
	in.len = encoded.len;
	mgrepl_provider_step(&in);
	sent.offset += len;
	sent_us = mgrepl_me.now;
}

static void
end_stream(void)
{
	sent.is_void = true;
	send_piece(NULL, 0);
	pg_atomic_write_u64(&mgrepl_shared->stream.unwanted, sent.number);
	if (fd >= 0)
		mg_close_aside(fd);
	fd = -1;
	sent = (mg_stream_piece) {0};
}

static void
begin_stream(uint64 number, uint32 database)
{
	char		path[MAXPGPATH];

	mgrepl_stream_path(path, sizeof(path), number);
	sent = (mg_stream_piece) {.number = number,.database = database};
	fd = open(path, O_RDONLY | O_CLOEXEC);
}

/* Returns false if the stream cannot go on. */
static bool
send_upto(uint64 len)
{
	static uint8 bytes[PIECE_BYTES];

	for (int i = 0; i < PIECES_PER_ROUND && sent.offset < len; i++)
	{
		mg_stream_room room = mg_node_stream_room(mgrepl_me.node, sent.number, sent.offset);
		ssize_t		n;

		if (room != MG_STREAM_READY)
			return room == MG_STREAM_WAIT;
		n = pread(fd, bytes, Min(len - sent.offset, sizeof(bytes)), (off_t) sent.offset);
		if (n <= 0)
			return false;
		send_piece(bytes, (size_t) n);
	}
	mgrepl_me.replica.again |= sent.offset < len;
	return true;
}

void
mgrepl_provider_send_stream(void)
{
	MgStream   *shared = &mgrepl_shared->stream;
	uint64		number = pg_atomic_read_u64(&shared->number);
	uint64		len;
	uint64		base;
	uint64		trx_id;
	uint32		database;

	if (sent.number != 0 && sent.number != number)
		end_stream();
	if (number == 0 || number == pg_atomic_read_u64(&shared->unwanted))
		return;
	pg_read_barrier();
	len = pg_atomic_read_u64(&shared->len);
	pg_read_barrier();
	base = pg_atomic_read_u64(&shared->base);
	trx_id = pg_atomic_read_u64(&shared->trx_id);
	database = shared->database;
	pg_read_barrier();
	if (len == 0 || number != pg_atomic_read_u64(&shared->number))
		return;

	if (sent.number == 0)
		begin_stream(number, database);
	sent.base = base;

	/* Once the writeset is on its way, it carries the rest. */
	if (fd < 0 || (trx_id == 0 && !send_upto(len)))
		end_stream();
	else if (trx_id != sent.trx_id || mgrepl_me.now - sent_us >= ALIVE_US)
	{
		sent.trx_id = trx_id;
		send_piece(NULL, 0);
	}
}
