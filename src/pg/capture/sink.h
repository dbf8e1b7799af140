/*
 * pg/capture/sink.h - the destination of a writeset's bytes: memory, a file, or none.
 *
 * A sink counts the events and keeps the checksum.  One that is all zero only counts.  For memory,
 * set "to".  The functions for files raise an error if they fail.
 */
#ifndef MGREPL_CAPTURE_SINK_H
#define MGREPL_CAPTURE_SINK_H

#include "postgres.h"

#include "core/writeset.h"

typedef struct MgEventCount
{
	uint64		bytes;
	uint32		events;
} MgEventCount;

typedef struct MgSink
{
	MgEventCount count;			/* of the events so far */
	uint32		n_versions;		/* those with MG_ROW_CONTINUES */
	uint32		crc;			/* of the bytes that have reached the memory or the file */
	char	   *to;				/* the next byte in memory, or NULL */
	const char *path;			/* of the open file, or NULL */
	int			fd;
	uint64		file_bytes;		/* the offset of the next write */
	char	   *chunk;			/* the bytes that wait for that write */
	uint32		n_chunk;
} MgSink;

/* Makes the sink an empty file, with room for the header.  "path" must stay until it is closed. */
extern void mgrepl_sink_create(MgSink *sink, const char *path);

/* Continues a closed sink in this file.  Returns false if the file does not exist. */
extern bool mgrepl_sink_reopen(MgSink *sink, const char *path);
extern void mgrepl_sink_close(MgSink *sink);

/* Appends bytes that are no events, a part of an event, or a whole event. */
extern void mgrepl_sink_put(MgSink *sink, const void *bytes, Size len);
extern void mgrepl_sink_put_part(MgSink *sink, const void *bytes, Size len);
extern void mgrepl_sink_put_event(MgSink *sink, const void *bytes, Size len);

/* Brings "crc" up to date. */
extern void mgrepl_sink_flush(MgSink *sink);

/* Writes the first bytes of a file.  They do not count for "crc". */
extern void mgrepl_sink_put_header(MgSink *sink, const uint8 header[MG_WRITESET_HEADER_BYTES]);

#endif							/* MGREPL_CAPTURE_SINK_H */
