/*
 * host/log/body.c - the ends of large records that are on the disk before the records
 * have a place.
 *
 * How: a body is a file of its own, which becomes the next segment when its record is
 * appended.  The first page of the file is left free for what comes in front of the body:
 * the segment's header, and the record's header and beginning, which end where the body
 * begins.  The checksum of both parts comes from those of each (mg_crc32c_combine).  So
 * appending costs one page, whatever the size of the record.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "core/buf.h"
#include "host/log/log_int.h"

#define BODY_AT				4096u	/* in its file */
#define PADDING_BYTES		8u		/* behind it: records end at a multiple of this */
#define COPY_BYTES			(1u << 20)

static void
path_of(const mg_log *log, uint32_t number, char path[PATH_BYTES_MAX])
{
	snprintf(path, PATH_BYTES_MAX, "%s/%08x%s", log->dir, number, MG_LOG_BODY_SUFFIX);
}

static log_body *
find(mg_log *log, uint32_t number)
{
	for (uint32_t i = 0; i < log->n_bodies; i++)
		if (log->bodies[i].number == number)
			return &log->bodies[i];
	return NULL;
}

static uint64_t
file_bytes(uint64_t len)
{
	return BODY_AT + len + PADDING_BYTES;
}

/* The flusher may be at work on the file: closing it is left to it. */
static void
give_up(mg_log *log, log_body *b)
{
	char		path[PATH_BYTES_MAX];

	path_of(log, b->number, path);
	(void) unlink(path);			/* else it goes when the log is opened */
	atomic_fetch_sub(&log->bytes, file_bytes(b->len));
	mg_log_lock(log);
	mg_log_dirty_gone(log, b->fd);
	mg_log_unlock(log);
	mg_log_call_flusher(log);
	*b = log->bodies[--log->n_bodies];
}

/* The space is not reserved, because on some file systems that takes as long as writing it. */
static bool
has_room(int fd, uint64_t bytes)
{
	struct statvfs fs;

	if (fstatvfs(fd, &fs) != 0)
		return false;
	errno = ENOSPC;
	return (uint64_t) fs.f_bavail * fs.f_frsize >= bytes;
}

static log_body *
begin(mg_log *log, uint32_t number, uint64_t len)
{
	char		path[PATH_BYTES_MAX];
	log_body   *b = &log->bodies[log->n_bodies];

	if (log->n_bodies == MG_LOG_BODIES_MAX)
	{
		errno = EMFILE;
		return NULL;
	}
	path_of(log, number, path);
	*b = (log_body) {.number = number, .len = len, .fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
	if (b->fd < 0)
		return NULL;
	log->n_bodies++;
	atomic_fetch_add(&log->bytes, file_bytes(len));
	if (has_room(b->fd, file_bytes(len)))
		return b;
	give_up(log, b);
	return NULL;
}

mg_status
mg_log_body_part(mg_log *log, uint32_t number, uint64_t total, uint64_t offset, const void *bytes, uint32_t len)
{
	static const uint8_t padding[PADDING_BYTES];
	log_body   *b = find(log, number);

	if (offset == 0)
	{
		if (b != NULL)
			give_up(log, b);
		b = total > MG_RECORD_BODY_BYTES_MAX ? NULL : begin(log, number, total);
		if (b == NULL)
			return total > MG_RECORD_BODY_BYTES_MAX ? MG_E_TOO_BIG : MG_E_IO;
	}
	if (b == NULL || total != b->len || offset != b->done || len > total - offset)
		return MG_E_STATE;
	if (!mg_log_write_bytes(b->fd, bytes, len, BODY_AT + offset) ||
		(offset + len == total && !mg_log_write_bytes(b->fd, padding, sizeof(padding), BODY_AT + total)))
	{
		give_up(log, b);
		return MG_E_IO;
	}
	b->crc = mg_crc32c(b->crc, bytes, len);
	b->done += len;
	b->unflushed += len;
	if (b->done < total && b->unflushed < MG_LOG_EARLY_FLUSH_BYTES)
		return MG_OK;

	b->unflushed = 0;
	mg_log_lock(log);
	mg_log_dirty_push(log, 0, b->fd, false);
	log->flush_wanted = true;
	if (b->done == total)
		b->durable_with = log->flushes_begun + 1;
	mg_log_unlock(log);
	mg_log_call_flusher(log);
	return MG_OK;
}

uint32_t
mg_log_body_durable(mg_log *log)
{
	for (uint32_t i = 0; i < log->n_bodies; i++)
	{
		log_body   *b = &log->bodies[i];

		if (b->durable_with == 0 || b->told || atomic_load(&log->flushes_done) < b->durable_with)
			continue;
		b->told = true;
		return b->number;
	}
	return 0;
}

void
mg_log_body_drop(mg_log *log, uint32_t number)
{
	log_body   *b = find(log, number);

	if (b != NULL)
		give_up(log, b);
}

void
mg_log_bodies_drop(mg_log *log)
{
	while (log->n_bodies > 0)
		give_up(log, &log->bodies[log->n_bodies - 1]);
}

/* The log has begun a segment that has no record yet, and must not stay without one. */
static mg_status
append_copy(mg_log *log, mg_seqno seqno, log_body *b, const void *head, uint32_t head_len, mg_log_place *place)
{
	uint64_t	total = head_len + b->len;
	mg_status	status = mg_log_append_part(log, seqno, total, 0, head, head_len, place);
	uint8_t    *copy = mg_realloc(NULL, COPY_BYTES);

	for (uint64_t at = 0; status == MG_OK && at < b->len;)
	{
		uint32_t	n = b->len - at < COPY_BYTES ? (uint32_t) (b->len - at) : COPY_BYTES;
		ssize_t		got = pread(b->fd, copy, n, BODY_AT + (off_t) at);

		if (got < 0 && errno == EINTR)
			continue;
		if (got <= 0)
			status = mg_log_give_up(log);
		else
			status = mg_log_append_part(log, seqno, total, head_len + at, copy, (uint32_t) got, place);
		at += got > 0 ? (uint64_t) got : 0;
	}
	mg_free(copy);
	give_up(log, b);
	return status;
}

/* The number of the next segment.  A spare has one already, which may be used by nobody behind it. */
static uint64_t
take_number(mg_log *log)
{
	uint64_t	number;

	mg_log_lock(log);
	if (log->spare == SPARE_READY)
	{
		number = log->spare_number;
		close(log->spare_fd);
		atomic_fetch_sub(&log->bytes, log->segment_bytes);
		log->spare = SPARE_NONE;
	}
	else
		number = ++log->number_last;
	mg_log_unlock(log);
	return number;
}

/* What stands in front of the body; returns where the record begins. */
static uint32_t
fill_front(const mg_log *log, uint8_t front[BODY_AT], uint64_t number, mg_seqno seqno, const log_body *b, const void *head,
		   uint32_t head_len)
{
	uint32_t	at = BODY_AT - head_len - MG_RECORD_HEADER_BYTES;
	uint8_t    *record = front + at;
	uint32_t	crc;

	memset(front, 0, BODY_AT);
	mg_log_header_fill(front, number, seqno, log->id, at);
	mg_record_seal(record, number, seqno, mg_log_zeroes, 0);
	mg_record_set_len(record, head_len + b->len);
	memcpy(record + MG_RECORD_HEADER_BYTES, head, head_len);
	crc = mg_crc32c(mg_record_crc_begin(record, number), head, head_len);
	mg_store_u32(record + 8, mg_crc32c_combine(crc, b->crc, b->len));
	return at;
}

mg_status
mg_log_append_body(mg_log *log, mg_seqno seqno, const void *head, uint32_t head_len, uint32_t number, mg_log_place *place)
{
	log_body   *b = find(log, number);
	uint8_t		front[BODY_AT];
	char		from[PATH_BYTES_MAX];
	char		to[PATH_BYTES_MAX];
	uint64_t	end;

	if (b == NULL || b->done != b->len || seqno == 0 || (log->places_len > 0 && seqno != mg_log_last(log) + 1))
		return MG_E_STATE;
	if (head_len > BODY_AT - MG_SEGMENT_HEADER_BYTES - MG_RECORD_HEADER_BYTES || b->len > MG_RECORD_BODY_BYTES_MAX - head_len)
		return MG_E_TOO_BIG;
	if (log->broken)
	{
		errno = EIO;
		return MG_E_IO;
	}
	if (!mg_log_drop_part(log))
		return mg_log_give_up(log);
	if (log->fresh != 0 || (log->fd >= 0 && mg_log_segment_last(log)->first == seqno))
		return append_copy(log, seqno, b, head, head_len, place);
	if (mg_log_write(log) != MG_OK)
		return MG_E_IO;

	place->segment = take_number(log);
	place->offset = fill_front(log, front, place->segment, seqno, b, head, head_len);
	place->len = head_len + b->len;
	end = place->offset + mg_record_bytes(place->len);
	MG_ASSERT(end <= file_bytes(b->len));
	path_of(log, number, from);
	mg_log_path_of(log, place->segment, to);
	if (!mg_log_write_bytes(b->fd, front, sizeof(front), 0) || rename(from, to) != 0)
		return mg_log_give_up(log);
	mg_log_segment_begins(log, place->segment, b->fd, seqno, file_bytes(b->len), true);
	mg_log_note_written(log, end, seqno);
	*b = log->bodies[--log->n_bodies];
	mg_log_index_push(log, seqno, place);
	if (log->recent != NULL)
		mg_recent_put(log->recent, seqno, place, NULL);
	return MG_OK;
}
