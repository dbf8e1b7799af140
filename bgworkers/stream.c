/*
 * bgworkers/stream.c - see stream.h.
 *
 * Why the result equals that of the draft: the bytes are the same, and they are applied in the same
 * order under one command ID.  Each row is applied on top of all that its origin had committed at
 * that time.  From then on both nodes hold its locks.  A later writeset that needs one of them ends
 * the stream here.  DDL can matter without needing one, so any DDL ends the stream, too.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/proc.h"
#include "utils/memutils.h"

#include "bgworkers/applying.h"
#include "bgworkers/stream.h"
#include "core/buf.h"
#include "pg/apply/apply.h"
#include "pg/conflict/local_waits.h"
#include "pg/node/ahead.h"
#include "pg/node/order.h"
#include "pg/util/clock.h"
#include "pg/writeset/ready.h"

#define LOOK_MS			20		/* for processes that wait for this one */
#define LOCK_WAIT_MS	100		/* below deadlock_timeout, so that no session is the victim */
#define BASE_WAIT_MS	2
#define STEP_BYTES		65536

/* It may pause for this time, and for as long as it has grown: its triggers fire meanwhile. */
#define PAUSE_US		INT64CONST(10000000)

static struct
{
	int			fd;				/* closed with the transaction, at the latest */
	uint8	   *buffer;
	uint64		applied;
	uint64		began_after;	/* this was committed when it began */
	int64		began_us;
	int64		grown_us;
	int64		looked_us;
}			stream;

static void
give_up(const char *why)
{
	ereport(ERROR, (errcode(ERRCODE_LOCK_NOT_AVAILABLE), errmsg_internal("%s", why)));
}

/* Relation extension is locked only while a row is applied, so it is never found here. */
static void
make_way(void)
{
	if (mgrepl_local_waiters(NULL) != NIL)
		give_up("another process is waiting for its locks");
}

static void
require_no_ddl(void)
{
	pg_read_barrier();
	if (pg_atomic_read_u64(&mgrepl_shared->statement_at) > stream.began_after)
		give_up("DDL was executed in the meantime");
}

static void
check_limits(void)
{
	int64		now = mgrepl_now_us();

	mgrepl_applying_interrupts();
	if (mgrepl_order_busy(mgrepl_applier) != MG_AHEAD_SEQNO)
		give_up("the stream has ended");
	if (now - stream.looked_us < LOOK_MS * INT64CONST(1000))
		return;
	stream.looked_us = now;
	if (now - stream.grown_us > PAUSE_US + stream.grown_us - stream.began_us)
		give_up("its transaction has paused for too long");
	require_no_ddl();
	make_way();
}

static void
read_at(uint64 offset, size_t len)
{
	if (pread(stream.fd, stream.buffer, len, (off_t) offset) != (ssize_t) len)
		give_up("could not read its file");
}

/* The length of the complete events among the first "len" bytes of the buffer. */
static size_t
whole_events(size_t len)
{
	size_t		at = 0;

	while (len - at >= MG_EVENT_HEADER_BYTES &&
		   len - at - MG_EVENT_HEADER_BYTES >= mg_load_u32(stream.buffer + at + 1))
		at += MG_EVENT_HEADER_BYTES + mg_load_u32(stream.buffer + at + 1);
	return at;
}

/* Returns false if the next event does not end within the stream's first "upto" bytes. */
static bool
apply_step(uint64 upto)
{
	size_t		left = Min(upto - stream.applied, MG_STREAM_BATCH_BYTES);
	size_t		len = Min(left, STEP_BYTES);
	size_t		whole;

	read_at(stream.applied, len);
	whole = whole_events(len);
	if (whole == 0 && len < left)
	{
		read_at(stream.applied, left);
		whole = whole_events(left);
	}
	if (whole == 0)
		return false;
	mgrepl_apply_stream(stream.buffer, whole);
	stream.applied += whole;
	stream.grown_us = mgrepl_now_us();
	return true;
}

void
mgrepl_stream_follow(MgAhead *ahead)
{
	char		path[MAXPGPATH];
	uint64		upto = 0;
	uint64		base = 0;

	mgrepl_ahead_path(path, sizeof(path), ahead->stream_file);
	stream.fd = OpenTransientFile(path, O_RDONLY | PG_BINARY);
	if (stream.fd < 0)
		give_up("could not open its file");
	stream.buffer = palloc(MG_STREAM_BATCH_BYTES);
	stream.applied = 0;
	stream.began_after = mgrepl_order_committed();
	stream.began_us = stream.grown_us = stream.looked_us = mgrepl_now_us();
	LockTimeout = LOCK_WAIT_MS;

	while (pg_atomic_read_u32(&ahead->stream) == MG_STREAM_OPEN)
	{
		uint64		before = upto;

		check_limits();
		if (mgrepl_order_committed() < base)
		{
			mgrepl_applying_wait(BASE_WAIT_MS);
			continue;
		}
		if (stream.applied < upto && apply_step(upto))
			continue;
		upto = pg_atomic_read_u64(&ahead->stream_len);
		pg_read_barrier();
		base = pg_atomic_read_u64(&ahead->stream_base);
		if (upto == before)
			mgrepl_applying_wait(LOOK_MS);
	}
	pg_read_barrier();
}

void
mgrepl_stream_verify(const mg_writeset *ws)
{
	bool		same = stream.applied <= ws->header.events_len &&
		(ws->header.flags & MG_WS_PREPARE) == 0 &&
		mg_writeset_event_format(ws) != MG_EVENT_FORMAT_1_0;

	require_no_ddl();
	for (uint64 at = 0; same && at < stream.applied; at += MG_STREAM_BATCH_BYTES)
	{
		size_t		len = Min(stream.applied - at, MG_STREAM_BATCH_BYTES);

		CHECK_FOR_INTERRUPTS();
		read_at(at, len);
		same = memcmp(stream.buffer, ws->events + at, len) == 0;
	}
	if (!same)
		give_up("the writeset begins with other changes");
	(void) CloseTransientFile(stream.fd);
	pfree(stream.buffer);
}
