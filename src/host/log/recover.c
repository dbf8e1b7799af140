/*
 * host/log/recover.c - opening: what is there, what is whole, what goes.
 */

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/buf.h"
#include "host/os/clock.h"
#include "host/log/log_int.h"

/* `len` bytes at `offset`, at most a window; NULL behind the end of the file or when reading fails. */
static const uint8_t *
scan_bytes(recovery *r, uint64_t offset, size_t len)
{
	if (offset + len > r->file_bytes)
		return NULL;
	if (offset < r->window_at || offset + len > r->window_at + r->window_len)
	{
		r->window_at = offset;
		r->window_len = 0;
		while (r->window_len < SCAN_WINDOW_BYTES)
		{
			ssize_t		n = pread(r->fd, r->window + r->window_len,
								  SCAN_WINDOW_BYTES - r->window_len,
								  (off_t) (offset + r->window_len));

			if (n < 0 && errno == EINTR)
				continue;
			if (n < 0)
				r->io_failed = true;
			if (n <= 0)
				break;
			r->window_len += (size_t) n;
		}
		if (r->window_len < len)
			return NULL;
	}
	return r->window + (offset - r->window_at);
}

static bool
scan_open(recovery *r, const found_file *file)
{
	char		path[PATH_BYTES_MAX];

	mg_log_path_of(r->log, file->number, path);
	r->fd = open(path, O_RDWR | O_CLOEXEC);
	r->file_bytes = file->file_bytes;
	r->window_at = 0;
	r->window_len = 0;
	if (r->fd < 0)
	{
		mg_log_explain(r->reason, "could not open \"%s\": %s", path, strerror(errno));
		return false;
	}
	return true;
}

static mg_status
read_failed(recovery *r, uint64_t number)
{
	mg_log_explain(r->reason, "could not read log segment %" PRIu64 " in \"%s\": %s",
			number, r->log->dir, strerror(errno));
	return MG_E_IO;
}

typedef enum scan_outcome
{
	SCAN_END = 0,				/* nothing that belongs here */
	SCAN_RECORD,
	SCAN_TORN					/* it would be the next record, but it is not whole */
} scan_outcome;

static scan_outcome
scan_record(recovery *r, uint64_t number, uint64_t offset, mg_seqno seqno, uint64_t *len)
{
	const uint8_t *bytes = scan_bytes(r, offset, MG_RECORD_HEADER_BYTES);
	uint64_t	at = offset + MG_RECORD_HEADER_BYTES;
	uint64_t	end;
	uint32_t	crc;
	uint32_t	expected;

	if (bytes == NULL || mg_load_u32(bytes) != MG_RECORD_MAGIC ||
		mg_load_u64(bytes + 16) != seqno)
		return SCAN_END;
	*len = mg_record_len(bytes);
	expected = mg_load_u32(bytes + 8);
	end = at + *len;
	if (*len > MG_RECORD_BODY_BYTES_MAX || end > r->file_bytes ||
		mg_load_u16(bytes + 12) != MG_LOG_VERSION)
		return SCAN_TORN;
	crc = mg_record_crc_begin(bytes, number);
	while (at < end)
	{
		size_t		part = end - at < SCAN_WINDOW_BYTES ? (size_t) (end - at) : SCAN_WINDOW_BYTES;

		/* Take what the window still holds before it moves. */
		if (at < r->window_at + r->window_len && part > r->window_at + r->window_len - at)
			part = (size_t) (r->window_at + r->window_len - at);
		bytes = scan_bytes(r, at, part);
		if (bytes == NULL)
			return SCAN_TORN;
		crc = mg_crc32c(crc, bytes, part);
		at += part;
	}
	return crc == expected ? SCAN_RECORD : SCAN_TORN;
}

/* Zeroes what lies behind the cut, unless it is zero already. */
static bool
scan_wipe(recovery *r, uint64_t cut)
{
	for (uint64_t at = cut; at < r->file_bytes;)
	{
		size_t		len = r->file_bytes - at < sizeof(mg_log_zeroes) ? (size_t) (r->file_bytes - at) : sizeof(mg_log_zeroes);
		const uint8_t *bytes = scan_bytes(r, at, len);

		if (bytes == NULL)
			return false;
		if (memcmp(bytes, mg_log_zeroes, len) != 0)
			return mg_log_write_zeroes(r->fd, at, r->file_bytes);
		at += len;
	}
	return true;
}

/*
 * Writes the same bytes once more: what no flush is known to have made durable may
 * be in the page cache alone, on pages that are marked as clean after a failed
 * flush of an earlier process, so that a sync would do nothing.
 */
static bool
scan_rewrite(recovery *r, uint64_t from, uint64_t to)
{
	while (from < to)
	{
		size_t		len = to - from < SCAN_WINDOW_BYTES ? (size_t) (to - from) : SCAN_WINDOW_BYTES;
		const uint8_t *bytes = scan_bytes(r, from, len);

		if (bytes == NULL || !mg_log_write_bytes(r->fd, bytes, len, from))
			return false;
		from += len;
	}
	return true;
}

/* Puts a segment's records into the index; `cut` is where they end. */
static mg_status
scan_segment(recovery *r, found_file *file, uint64_t *cut)
{
	mg_log	   *log = r->log;
	mg_seqno	seqno = file->first;
	uint64_t	offset = file->at;
	uint64_t	unsure = 0;		/* from here on nothing is known to be durable: the header too, if no record is */
	scan_outcome outcome = SCAN_END;
	uint64_t	len;

	while (offset >> MG_PLACE_OFFSET_BITS == 0 && (r->marks.cut == 0 || seqno <= r->marks.cut) &&
		   (outcome = scan_record(r, file->number, offset, seqno, &len)) == SCAN_RECORD)
	{
		mg_log_place place = {.segment = file->number,.offset = offset,.len = len};

		mg_log_index_push(log, seqno, &place);
		offset += mg_record_bytes(len);
		if (seqno <= r->marks.flushed)
			unsure = offset;
		seqno++;
	}
	if (r->io_failed || (unsure < offset && seqno > file->first && !scan_rewrite(r, unsure, offset < r->file_bytes ? offset : r->file_bytes)))
		return read_failed(r, file->number);
	if (outcome == SCAN_TORN)
		mg_log_explain(r->reason, "truncated at seqno %" PRIu64 ": torn record in segment %" PRIu64 " at byte %" PRIu64,
				seqno, file->number, offset);
	else if (seqno > file->first)
		r->reason[0] = '\0';	/* the log continues, so an earlier torn record truncated nothing */
	*cut = offset;
	file->kept = seqno > file->first;
	return MG_OK;
}

static int
by_number(const void *a, const void *b)
{
	uint64_t	x = ((const found_file *) a)->number;
	uint64_t	y = ((const found_file *) b)->number;

	return x < y ? -1 : x > y;
}

/* "<16 lower-case hex digits>.seg", not 0. */
static bool
parse_name(const char *name, uint64_t *number)
{
	if (strspn(name, "0123456789abcdef") != 16 || strcmp(name + 16, ".seg") != 0)
		return false;
	*number = strtoull(name, NULL, 16);
	return *number != 0 && *number <= INT64_MAX;
}

/* What was to become a record, and did not: host/log/body.c. */
static bool
is_body(const char *name)
{
	return strspn(name, "0123456789abcdef") == 8 && strcmp(name + 8, MG_LOG_BODY_SUFFIX) == 0;
}

static mg_status
recovery_list(recovery *r)
{
	DIR		   *dir = opendir(r->log->dir);
	struct dirent *entry;

	if (dir == NULL)
	{
		mg_log_explain(r->reason, "could not read directory \"%s\": %s", r->log->dir, strerror(errno));
		return MG_E_IO;
	}
	while ((errno = 0, entry = readdir(dir)) != NULL)
	{
		found_file	file = {0};

		if (is_body(entry->d_name) && unlinkat(dirfd(dir), entry->d_name, 0) != 0)
		{
			mg_log_explain(r->reason, "could not remove \"%s/%s\": %s", r->log->dir, entry->d_name, strerror(errno));
			closedir(dir);
			return MG_E_IO;
		}
		if (!parse_name(entry->d_name, &file.number))
			continue;
		r->files = mg_log_grow(r->files, r->len, &r->cap, sizeof(found_file));
		r->files[r->len++] = file;
	}
	if (errno != 0)
	{
		mg_log_explain(r->reason, "could not read directory \"%s\": %s", r->log->dir, strerror(errno));
		closedir(dir);
		return MG_E_IO;
	}
	closedir(dir);
	if (r->len > 0)
		qsort(r->files, r->len, sizeof(found_file), by_number);
	return MG_OK;
}

/* A header that verifies but has another version: not ours to cut. */
static mg_status
recovery_header(recovery *r, found_file *file)
{
	const uint8_t *header;
	struct stat st;
	mg_status	status = MG_OK;

	if (!scan_open(r, file))
		return MG_E_IO;
	if (fstat(r->fd, &st) != 0)
		status = read_failed(r, file->number);
	else
	{
		r->file_bytes = file->file_bytes = (uint64_t) st.st_size;
		header = scan_bytes(r, 0, MG_SEGMENT_HEADER_BYTES);
		if (r->io_failed)
			status = read_failed(r, file->number);
		else if (header != NULL && mg_load_u32(header) == MG_SEGMENT_MAGIC &&
				 mg_load_u32(header + 60) == mg_crc32c(0, header, 60))
		{
			if (mg_load_u32(header + 4) != MG_LOG_VERSION)
			{
				mg_log_explain(r->reason, "log segment %" PRIu64 " in \"%s\" has version %u, but this build supports version %u",
						file->number, r->log->dir, mg_load_u32(header + 4), MG_LOG_VERSION);
				status = MG_E_VERSION;
			}
			file->first = mg_load_u64(header + 16);
			file->valid = mg_load_u64(header + 8) == file->number && file->first <= INT64_MAX;
			file->id = mg_load_u64(header + 24);
			file->at = mg_segment_begins_at(header);
		}
	}
	mg_log_close_keep_errno(r->fd);
	return status;
}

/*
 * The newest header that verifies says which log this is, or the marks; a new
 * log draws its id.  The two disagree only when a crash came in the middle of a
 * reset, whose segment has no records yet; else somebody has mixed two logs.
 */
static mg_status
recovery_id(recovery *r)
{
	char		path[PATH_BYTES_MAX];
	bool		marked;

	mg_log_path_of_marks(r->log, path);
	r->log->marks_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (r->log->marks_fd < 0)
	{
		mg_log_explain(r->reason, "could not open \"%s\": %s", path, strerror(errno));
		return MG_E_IO;
	}
	if (mg_log_marks_format_is_unknown(r->log))
	{
		mg_log_explain(r->reason, "file \"%s\" has an unknown format", path);
		return MG_E_VERSION;
	}
	marked = mg_log_marks_read(r->log, &r->marks);
	for (size_t i = r->len; i-- > 0;)
	{
		if (r->files[i].valid)
		{
			r->log->id = r->files[i].id;
			if (!marked || r->marks.id == r->log->id)
				return MG_OK;
			if (r->files[i].first != 0)
			{
				mg_log_explain(r->reason, "segment %" PRIu64 " in \"%.100s\" belongs to a different log than the file \"marks\"",
						r->files[i].number, r->log->dir);
				return MG_E_FORMAT;
			}
			r->marks = (log_marks) {0};
			return MG_OK;
		}
	}
	if (marked)
	{
		r->log->id = r->marks.id;
		return MG_OK;
	}
	if (mg_random_bytes(&r->log->id, sizeof(r->log->id)) == MG_OK)
		return MG_OK;
	mg_log_explain(r->reason, "could not generate random numbers: %s", strerror(errno));
	return MG_E_IO;
}

/*
 * Scans the segments in order as long as they are dense.  What was written is
 * made durable before it counts as such: it may be in the page cache only.
 */
static mg_status
recovery_scan(recovery *r)
{
	mg_log	   *log = r->log;
	uint64_t	cut = 0;

	for (size_t i = 0; i < r->len; i++)
	{
		found_file *file = &r->files[i];
		mg_status	status;

		if (!file->valid || file->id != log->id || file->first == 0)
			continue;
		if (r->marks.cut != 0 && file->first > r->marks.cut)
			break;
		if (log->places_len > 0 && file->first != mg_log_last(log) + 1)
		{
			if (r->reason[0] == '\0')
				mg_log_explain(r->reason, "truncated at seqno %" PRIu64 ": segment %" PRIu64 " begins with %" PRIu64,
						mg_log_last(log) + 1, file->number, file->first);
			break;
		}
		if (!scan_open(r, file))
			return MG_E_IO;
		posix_fadvise(r->fd, 0, 0, POSIX_FADV_SEQUENTIAL);
		status = scan_segment(r, file, &cut);
		if (status == MG_OK && file->kept && mg_log_sync_data(log, r->fd) != 0)
			status = read_failed(r, file->number);
		mg_log_close_keep_errno(r->fd);
		if (status != MG_OK)
			return status;
		if (!file->kept)
			break;
		mg_log_segment_push(log, file->number, file->first, file->file_bytes);
		log->written_at = cut;
	}
	return MG_OK;
}

/* Before anything is wiped: what was durable once and is not there stays known. */
static mg_status
recovery_promised(recovery *r)
{
	mg_log	   *log = r->log;
	mg_seqno	last = mg_log_last(log);
	char		why[MG_REASON_BYTES_MAX];

	log->promised = r->marks.flushed;
	if (log->promised <= last)
		return MG_OK;
	snprintf(why, sizeof(why), "%.160s", r->reason[0] != '\0' ? r->reason : "records are missing");
	mg_log_explain(r->reason, "damaged: seqno %" PRIu64 " to %" PRIu64 " had been durable (%s)", last + 1, log->promised, why);
	if (mg_log_sync_data(log, log->marks_fd) == 0)
		return MG_OK;
	mg_log_explain(r->reason, "could not fsync the file \"marks\" in \"%s\": %s", log->dir, strerror(errno));
	return MG_E_IO;
}

/* The last segment goes on where its records end; behind that only zeros. */
static mg_status
recovery_tail(recovery *r)
{
	mg_log	   *log = r->log;
	found_file	file = {.number = mg_log_segment_last(log)->number, .file_bytes = mg_log_segment_last(log)->file_bytes};

	if (!scan_open(r, &file))
		return MG_E_IO;
	if (!scan_wipe(r, log->written_at) || mg_log_sync_data(log, r->fd) != 0)
	{
		mg_log_close_keep_errno(r->fd);
		return read_failed(r, file.number);
	}
	log->fd = r->fd;
	return MG_OK;
}

/*
 * The newest header that verifies has no records: a reset made it.  It stays,
 * to be used next; without it a left-over of before would be the newest.
 */
static mg_status
recovery_fresh(recovery *r)
{
	mg_log	   *log = r->log;
	size_t		i = r->len;

	while (i > 0 && !r->files[i - 1].valid)
		i--;
	if (i == 0 || r->files[i - 1].first != 0)
		return MG_OK;
	if (!scan_open(r, &r->files[i - 1]))
		return MG_E_IO;
	r->files[i - 1].kept = true;
	log->fresh = r->files[i - 1].number;
	log->fresh_fd = r->fd;
	return MG_OK;
}

static mg_status
recovery_remove(recovery *r)
{
	mg_log	   *log = r->log;
	char		path[PATH_BYTES_MAX];

	mg_log_path_of_spare(log, path);
	if (unlink(path) != 0 && errno != ENOENT)
	{
		mg_log_explain(r->reason, "could not remove \"%s\": %s", path, strerror(errno));
		return MG_E_IO;
	}
	for (size_t i = 0; i < r->len; i++)
	{
		if (r->files[i].kept)
			continue;
		mg_log_path_of(log, r->files[i].number, path);
		if (unlink(path) != 0)
		{
			mg_log_explain(r->reason, "could not remove \"%s\": %s", path, strerror(errno));
			return MG_E_IO;
		}
	}
	if (mg_log_sync_dir(log) != 0)
	{
		mg_log_explain(r->reason, "could not fsync \"%s\": %s", log->dir, strerror(errno));
		return MG_E_IO;
	}
	return MG_OK;
}

/* All that is there is durable, and nothing is to be cut any more. */
static mg_status
recovery_marks(recovery *r)
{
	mg_log	   *log = r->log;
	log_marks	marks = {log->id, mg_log_known_durable(log), 0};

	if (mg_log_marks_write(log, &marks) && mg_log_sync_data(log, log->marks_fd) == 0)
		return MG_OK;
	mg_log_explain(r->reason, "could not write the file \"marks\" in \"%s\": %s", log->dir, strerror(errno));
	return MG_E_IO;
}

mg_status
mg_log_recovery_run(recovery *r)
{
	mg_log	   *log = r->log;
	mg_status	status = recovery_list(r);

	for (size_t i = 0; i < r->len && status == MG_OK; i++)
		status = recovery_header(r, &r->files[i]);
	if (status == MG_OK)
		status = recovery_id(r);
	if (status == MG_OK)
		status = recovery_scan(r);
	if (status == MG_OK)
		status = recovery_promised(r);
	if (status == MG_OK && log->segments_len > 0)
		status = recovery_tail(r);
	if (status == MG_OK)
		status = recovery_fresh(r);
	if (status == MG_OK)
		status = recovery_remove(r);
	if (status != MG_OK)
		return status;

	for (size_t i = 0; i < log->segments_len; i++)
		log->bytes += log->segments[i].file_bytes;
	if (r->len > 0)
		log->number_last = r->files[r->len - 1].number;
	log->written = mg_log_last(log);
	log->flushed = log->written;
	log->spare = SPARE_WANTED;
	return recovery_marks(r);
}
