/*
 * cli/restore/wal_scan.c - see wal_scan.h.
 *
 * The layout of pages and records is that of xlog_internal.h and xlogrecord.h, which differs in
 * only one flag between the supported versions.  pg_waldump was rejected, because it omits the time
 * of a mark, and must have the major version of the archive.
 */
#include "cli/restore/wal_scan.h"

#include <string.h>

#include "catalog/pg_control.h"

#define SHORT_HEADER_BYTES		24
#define CONTINUES_RECORD		0x0001	/* XLP_FIRST_IS_CONTRECORD */
#define ABANDONS_RECORD			0x0004	/* XLP_FIRST_IS_OVERWRITE_CONTRECORD */
#define ABANDONS_RECORD_UP_TO_18 0x0008
#define PAGE_MAGIC_OF_18		0xD118	/* XLOG_PAGE_MAGIC, which grows with each version */

#define RM_XLOG					0
#define RM_XACT					1
#define XACT_COMMIT				0x00
#define XACT_ABORT				0x20
#define XACT_COMMIT_PREPARED	0x30
#define XACT_ABORT_PREPARED		0x40

#define ID_DATA_LONG			254
#define ID_ORIGIN				253
#define ID_TOPLEVEL_XID			252

#define POSTGRES_EPOCH_US		INT64_C(946684800000000)

typedef struct record_header
{
	uint32_t	total_bytes;
	uint32_t	xid;
	uint64_t	previous;
	uint8_t		info;
	uint8_t		manager;
	uint16_t	padding;
	uint32_t	crc;
} record_header;

/* The record that is being read.  Its first bytes are enough to interpret it. */
typedef struct record
{
	uint8_t		start[192];
	uint64_t	position;
	uint32_t	read;
	uint32_t	remaining;		/* 0: there is no such record */
	uint32_t	crc;			/* of the bytes after the header */
} record;

typedef enum outcome
{
	GOES_ON = 0,
	ENDED,
	DAMAGED
} outcome;

/* Returns the main data of a record without block references. */
static const uint8_t *
main_data(const record *r)
{
	const uint8_t *at = r->start + sizeof(record_header);

	if (*at == ID_ORIGIN)
		at += 1 + sizeof(uint16_t);
	if (*at == ID_TOPLEVEL_XID)
		at += 1 + sizeof(uint32_t);
	return at + 1 + (*at == ID_DATA_LONG ? sizeof(uint32_t) : sizeof(uint8_t));
}

/* Sets the kind of a record that is of interest. */
static bool
find_kind(const record_header *header, cli_wal_kind *kind)
{
	static const struct
	{
		uint8_t		manager;
		uint8_t		info;
		cli_wal_kind kind;
	}			kinds[] = {
		{RM_XACT, XACT_COMMIT, CLI_WAL_COMMIT},
		{RM_XACT, XACT_COMMIT_PREPARED, CLI_WAL_COMMIT},
		{RM_XACT, XACT_ABORT, CLI_WAL_ABORT},
		{RM_XACT, XACT_ABORT_PREPARED, CLI_WAL_ABORT},
		{RM_XLOG, XLOG_RESTORE_POINT, CLI_WAL_MARK},
		{RM_XLOG, XLOG_CHECKPOINT_ONLINE, CLI_WAL_CHECKPOINT},
		{RM_XLOG, XLOG_CHECKPOINT_SHUTDOWN, CLI_WAL_CHECKPOINT},
		{RM_XLOG, XLOG_BACKUP_END, CLI_WAL_BACKUP_END},
	};
	int			info = header->info & (header->manager == RM_XACT ? 0x70 : 0xF0);

	for (size_t i = 0; i < lengthof(kinds); i++)
		if (kinds[i].manager == header->manager && kinds[i].info == info)
		{
			*kind = kinds[i].kind;
			return true;
		}
	return false;
}

/* The layout of a checkpoint depends on the version, and its size tells the layouts apart. */
static int64_t
checkpoint_time_us(const record *r)
{
	CheckPoint	checkpoint;

	if ((size_t) (main_data(r) - r->start) + sizeof(checkpoint) != r->read)
		return 0;
	memcpy(&checkpoint, main_data(r), sizeof(checkpoint));
	return checkpoint.time * INT64_C(1000000);
}

/* Checks a complete record, and visits it if it is of interest. */
static outcome
finish_record(cli_wal_scan *scan, const record *r)
{
	record_header header;
	cli_wal_record found = {.position = r->position};
	char		name[CLI_MARK_BYTES] = "";
	uint64_t	first_field;

	memcpy(&header, r->start, sizeof(header));
	if (mg_crc32c(r->crc, r->start, offsetof(record_header, crc)) != header.crc ||
		(scan->last_record != 0 && header.previous != scan->last_record))
		return DAMAGED;
	scan->last_record = r->position;
	if (scan->visit == NULL || !find_kind(&header, &found.kind))
		return header.manager == RM_XLOG && (header.info & 0xF0) == XLOG_SWITCH ? ENDED : GOES_ON;

	memcpy(&first_field, main_data(r), sizeof(first_field));
	if (found.kind == CLI_WAL_BACKUP_END)
		found.backup_start = first_field;
	else if (found.kind == CLI_WAL_CHECKPOINT)
		found.time_us = checkpoint_time_us(r);
	else
		found.time_us = (int64_t) (first_field + POSTGRES_EPOCH_US);
	if (found.kind == CLI_WAL_MARK)
		found.name = memcpy(name, main_data(r) + sizeof(first_field), sizeof(name) - 1);
	scan->visit(scan->arg, &found);
	return GOES_ON;
}

/* Adds the part of the record that this page has, and advances `at` to the next record. */
static outcome
continue_record(cli_wal_scan *scan, record *r, const uint8_t *page, uint32_t page_bytes,
				uint32_t *at)
{
	uint32_t	n = r->remaining < page_bytes - *at ? r->remaining : page_bytes - *at;
	size_t		in_header = r->read < sizeof(record_header) ? sizeof(record_header) - r->read : 0;

	if (r->read < sizeof(r->start))
		memcpy(r->start + r->read, page + *at,
			   n < sizeof(r->start) - r->read ? n : sizeof(r->start) - r->read);
	if (n > in_header)
		r->crc = mg_crc32c(r->crc, page + *at + in_header, n - in_header);
	r->read += n;
	r->remaining -= n;
	*at += (n + 7) & ~7u;
	return r->remaining == 0 ? finish_record(scan, r) : GOES_ON;
}

/*
 * Skips the part of a record that began in an earlier file.  If that record is a switch, this file
 * has nothing else.  A switch is only a header, so its last 8 bytes identify it.
 */
static outcome
skip_record(uint32_t remaining, const uint8_t *page, uint32_t page_bytes, uint32_t *at)
{
	record_header header;
	uint32_t	next_bytes;

	*at += remaining < page_bytes ? (remaining + 7) & ~7u : page_bytes;
	if (remaining != 8 && remaining != 16)
		return GOES_ON;
	memcpy(&header, page + *at - sizeof(header), sizeof(header));
	memcpy(&next_bytes, page + *at, sizeof(next_bytes));
	return next_bytes == 0 && header.manager == RM_XLOG && (header.info & 0xF0) == XLOG_SWITCH ?
		ENDED : GOES_ON;
}

/* Returns true if the page replaces the rest of a record that a crash has cut short. */
static bool
abandons_record(const cli_wal_page *header)
{
	return header->info &
		(header->magic > PAGE_MAGIC_OF_18 ? ABANDONS_RECORD : ABANDONS_RECORD_UP_TO_18);
}

/* Reads the records of a page from offset `*at`.  With `only_rest`, it begins no new one. */
static outcome
scan_page(cli_wal_scan *scan, record *r, const uint8_t *page, uint32_t page_bytes,
		  uint32_t *at, bool only_rest)
{
	cli_wal_page header;
	outcome		result = GOES_ON;

	memcpy(&header, page, sizeof(header));
	if (abandons_record(&header))
		r->remaining = 0;
	else if (r->remaining > 0)
		result = (header.info & CONTINUES_RECORD) && header.remaining == r->remaining ?
			continue_record(scan, r, page, page_bytes, at) : DAMAGED;
	else if (header.info & CONTINUES_RECORD)
		result = skip_record(header.remaining, page, page_bytes, at);

	if (only_rest)
		return result == GOES_ON && r->remaining == 0 ? ENDED : result;
	while (result == GOES_ON && *at < page_bytes)
	{
		*r = (record) {.position = header.position + *at};
		memcpy(&r->remaining, page + *at, sizeof(r->remaining));
		result = r->remaining < sizeof(record_header) ? DAMAGED :
			continue_record(scan, r, page, page_bytes, at);
	}
	return result;
}

/* Checks the pages of a file.  Sets `*reached` to the offset up to which it has read. */
static outcome
scan_pages(cli_wal_scan *scan, record *r, const cli_wal_file *file, bool only_rest, size_t *reached)
{
	const cli_wal_page *first = &file->first;
	outcome		result = GOES_ON;

	for (size_t start = 0; result == GOES_ON && start < first->file_bytes;
		 start += first->page_bytes)
	{
		cli_wal_page header;
		uint32_t	at = start == 0 ? sizeof(cli_wal_page) : SHORT_HEADER_BYTES;

		memcpy(&header, file->bytes + start, sizeof(header));
		result = header.magic != first->magic || header.position != first->position + start ?
			DAMAGED : scan_page(scan, r, file->bytes + start, first->page_bytes, &at, only_rest);
		*reached = start + at;
	}
	return result;
}

cli_wal_state
cli_wal_scan_file(cli_wal_scan *scan, cli_wal_name name)
{
	cli_wal_file *file = &scan->source->last;
	record		r = {.remaining = 0};
	outcome		result;
	size_t		reached = 0;
	bool		only_rest = false;

	do
	{
		if (cli_wal_read(scan->source, name)->state != CLI_WAL_READ &&
			!(scan->is_lenient && file->first.file_bytes > 0))
			return file->state;
		result = scan_pages(scan, &r, file, only_rest, &reached);
		name = cli_wal_neighbor(name, 1, file->first.file_bytes);
		only_rest = true;
	} while (result == GOES_ON && r.remaining > 0);
	if (result != DAMAGED)
		return CLI_WAL_READ;

	/* A partial file can end at any byte, but has nothing after the record that is cut off. */
	if (file->is_partial && file->used <= reached)
		return CLI_WAL_OPEN_END;
	snprintf(file->problem, sizeof(file->problem),
			 "WAL file %s is damaged: it has no valid record near byte %zu", file->name.text,
			 reached);
	return CLI_WAL_DAMAGED;
}
