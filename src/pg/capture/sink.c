/*
 * pg/capture/sink.c - see sink.h.
 *
 * A file's checksum is computed for each chunk, which takes half the time of one for each event.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/fd.h"
#include "utils/memutils.h"

#include "pg/capture/sink.h"
#include "pg/writeset/open_writeset.h"

#define CHUNK_BYTES		65536

static void
raise_file_error(const char *action, const char *path)
{
	ereport(ERROR,
			(errcode_for_file_access(), errmsg("could not %s file \"%s\": %m", action, path)));
}

static bool
open_file(MgSink *sink, const char *path, int flags)
{
	sink->fd = OpenTransientFile(path, flags | O_WRONLY | PG_BINARY);
	if (sink->fd < 0)
		return false;
	sink->path = path;
	sink->chunk = MemoryContextAlloc(mgrepl_writeset_cxt, CHUNK_BYTES);
	sink->n_chunk = 0;
	return true;
}

void
mgrepl_sink_create(MgSink *sink, const char *path)
{
	*sink = (MgSink) {.file_bytes = MG_WRITESET_HEADER_BYTES};
	if (!open_file(sink, path, O_CREAT | O_TRUNC))
		raise_file_error("create", path);
}

bool
mgrepl_sink_reopen(MgSink *sink, const char *path)
{
	if (open_file(sink, path, 0))
		return true;
	if (errno != ENOENT)
		raise_file_error("open", path);
	return false;
}

void
mgrepl_sink_close(MgSink *sink)
{
	mgrepl_sink_flush(sink);
	if (CloseTransientFile(sink->fd) != 0)
		raise_file_error("close", sink->path);
	pfree(sink->chunk);
	sink->chunk = NULL;
	sink->path = NULL;
}

static void
write_at(const MgSink *sink, uint64 offset, const char *bytes, Size len)
{
	while (len > 0)
	{
		ssize_t		n = pwrite(sink->fd, bytes, len, (off_t) offset);

		if (n < 0 && errno == EINTR)
			continue;
		if (n == 0)
			errno = ENOSPC;
		if (n <= 0)
			raise_file_error("write to", sink->path);
		offset += n;
		bytes += n;
		len -= n;
	}
}

static void
append(MgSink *sink, const char *bytes, Size len)
{
	write_at(sink, sink->file_bytes, bytes, len);
	sink->crc = mg_crc32c(sink->crc, bytes, len);
	sink->file_bytes += len;
}

void
mgrepl_sink_flush(MgSink *sink)
{
	if (sink->n_chunk > 0)
		append(sink, sink->chunk, sink->n_chunk);
	sink->n_chunk = 0;
}

void
mgrepl_sink_put_header(MgSink *sink, const uint8 header[MG_WRITESET_HEADER_BYTES])
{
	write_at(sink, 0, (const char *) header, MG_WRITESET_HEADER_BYTES);
}

void
mgrepl_sink_put(MgSink *sink, const void *bytes, Size len)
{
	if (sink->to != NULL)
	{
		sink->crc = mg_crc32c(sink->crc, bytes, len);
		memcpy(sink->to, bytes, len);
		sink->to += len;
	}
	if (sink->path == NULL)
		return;
	if (sink->n_chunk + len > CHUNK_BYTES)
		mgrepl_sink_flush(sink);
	if (len > CHUNK_BYTES)
	{
		append(sink, bytes, len);
		return;
	}
	memcpy(sink->chunk + sink->n_chunk, bytes, len);
	sink->n_chunk += len;
}

void
mgrepl_sink_put_part(MgSink *sink, const void *bytes, Size len)
{
	mgrepl_sink_put(sink, bytes, len);
	sink->count.bytes += len;
}

void
mgrepl_sink_put_event(MgSink *sink, const void *bytes, Size len)
{
	mgrepl_sink_put_part(sink, bytes, len);
	sink->count.events++;
}
