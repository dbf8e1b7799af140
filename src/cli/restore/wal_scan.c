/*
 * cli/restore/wal_scan.c - see wal_scan.h.
 *
 * The layout of pages and records is that of xlog_internal.h and xlogrecord.h, which differs in
 * only one flag between the supported versions.  pg_waldump was rejected, because it omits the time
 * of a mark, and must have the major version of the archive.
 */
#include "cli/restore/wal_scan.h"

#include <string.h>

#define PAGE_BYTES_MAX			65536
#define SHORT_HEADER_BYTES		24
#define CONTINUES_RECORD		0x0001	/* XLP_FIRST_IS_CONTRECORD */
#define ABANDONS_RECORD			0x0004	/* XLP_FIRST_IS_OVERWRITE_CONTRECORD */
#define ABANDONS_RECORD_UP_TO_18 0x0008
#define PAGE_MAGIC_OF_18		0xD118	/* XLOG_PAGE_MAGIC, which grows with each version */

#define RM_XLOG					0
#define XLOG_SWITCH				0x40
#define XLOG_BACKUP_END			0x50
#define XLOG_RESTORE_POINT		0x70
#define RM_XACT					1
#define XACT_COMMIT				0x00
#define XACT_COMMIT_PREPARED	0x30

#define ID_DATA_LONG			254
#define ID_ORIGIN				253
#define ID_TOPLEVEL_XID			252

#define POSTGRES_EPOCH_US		INT64_C(946684800000000)

/* The fields after the first SHORT_HEADER_BYTES exist only on the first page of a file. */
typedef struct page_header
{
	uint16_t	magic;
	uint16_t	info;
	uint32_t	timeline;
	uint64_t	position;
	uint32_t	remaining;		/* bytes of a record that began on an earlier page */
	uint32_t	padding;
	int64_t		identifier;
	uint32_t	file_bytes;
	uint32_t	page_bytes;
} page_header;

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
	uint8_t		start[128];
	uint32_t	read;
	uint32_t	remaining;		/* 0: there is no such record */
	uint32_t	crc;			/* of the bytes after the header */
} record;

typedef enum outcome
{
	GOES_ON = 0,
	ENDED,
	DAMAGED,
	UNUSED,						/* the file does not begin with the page of its position */
	FAILED						/* reported */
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

/* Checks a complete record, and visits it if it is of interest. */
static outcome
finish_record(const cli_wal_scan *scan, const record *r)
{
	record_header header;
	cli_wal_record found = {0};
	char		name[CLI_MARK_BYTES] = "";
	uint64_t	first_field;
	int			info;

	memcpy(&header, r->start, sizeof(header));
	if (mg_crc32c(r->crc, r->start, offsetof(record_header, crc)) != header.crc)
		return DAMAGED;
	info = header.info & (header.manager == RM_XACT ? 0x70 : 0xF0);
	if (header.manager == RM_XACT && (info == XACT_COMMIT || info == XACT_COMMIT_PREPARED))
		found.kind = CLI_WAL_COMMIT;
	else if (header.manager == RM_XLOG && info == XLOG_RESTORE_POINT)
		found.kind = CLI_WAL_MARK;
	else if (header.manager == RM_XLOG && info == XLOG_BACKUP_END)
		found.kind = CLI_WAL_BACKUP_END;
	else
		return header.manager == RM_XLOG && info == XLOG_SWITCH ? ENDED : GOES_ON;

	memcpy(&first_field, main_data(r), sizeof(first_field));
	if (found.kind == CLI_WAL_BACKUP_END)
		found.backup_start = first_field;
	else
		found.time_us = (int64_t) (first_field + POSTGRES_EPOCH_US);
	if (found.kind == CLI_WAL_MARK)
		found.name = memcpy(name, main_data(r) + sizeof(first_field), sizeof(name) - 1);
	scan->visit(scan->arg, &found);
	return GOES_ON;
}

/* Adds the part of the record that this page has, and advances `at` to the next record. */
static outcome
continue_record(const cli_wal_scan *scan, record *r, const uint8_t *page, uint32_t page_bytes,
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
abandons_record(const page_header *header)
{
	return header->info &
		(header->magic > PAGE_MAGIC_OF_18 ? ABANDONS_RECORD : ABANDONS_RECORD_UP_TO_18);
}

/* Reads the records of a page from offset `at`.  With `only_rest`, it begins no new one. */
static outcome
scan_page(const cli_wal_scan *scan, record *r, const uint8_t *page, uint32_t page_bytes,
		  uint32_t at, bool only_rest)
{
	page_header header;
	outcome		result = GOES_ON;

	memcpy(&header, page, sizeof(header));
	if (abandons_record(&header))
		r->remaining = 0;
	else if (r->remaining > 0)
		result = (header.info & CONTINUES_RECORD) && header.remaining == r->remaining ?
			continue_record(scan, r, page, page_bytes, &at) : DAMAGED;
	else if (header.info & CONTINUES_RECORD)
		result = skip_record(header.remaining, page, page_bytes, &at);

	if (only_rest)
		return result == GOES_ON && r->remaining == 0 ? ENDED : result;
	while (result == GOES_ON && at < page_bytes)
	{
		*r = (record) {.read = 0};
		memcpy(&r->remaining, page + at, sizeof(r->remaining));
		result = r->remaining < sizeof(record_header) ? DAMAGED :
			continue_record(scan, r, page, page_bytes, &at);
	}
	return result;
}

/* Reads the pages of an open file, after checking that they belong at its position. */
static outcome
scan_pages(const cli_wal_scan *scan, record *r, FILE *file, cli_wal_name name, bool only_rest)
{
	static uint8_t page[PAGE_BYTES_MAX];
	uint64_t	position = cli_gaps_position(name, scan->range->file_size);
	page_header first;
	outcome		result = GOES_ON;

	if (fread(&first, sizeof(first), 1, file) != 1 || first.position != position ||
		first.page_bytes < 1024 || first.page_bytes > PAGE_BYTES_MAX || first.page_bytes % 8 != 0 ||
		fseek(file, 0, SEEK_SET) != 0)
		return UNUSED;
	if (first.identifier != scan->identifier)
	{
		cli_error("archive \"%s\" does not belong to the node of backup \"%s\"",
				  scan->range->archive, scan->range->backup);
		cli_hint("WAL file %s has another system identifier.", name.text);
		return FAILED;
	}
	for (off_t at = 0; result == GOES_ON && at < scan->range->file_size; at += first.page_bytes)
	{
		page_header header;

		if (fread(page, first.page_bytes, 1, file) != 1)
			return DAMAGED;
		memcpy(&header, page, sizeof(header));
		if (header.magic != first.magic || header.position != position + (uint64_t) at)
			return DAMAGED;
		result = scan_page(scan, r, page, first.page_bytes,
						   at == 0 ? sizeof(page_header) : SHORT_HEADER_BYTES, only_rest);
	}
	return result;
}

static outcome
scan_file(const cli_wal_scan *scan, record *r, cli_wal_name name, bool only_rest)
{
	char		path[CLI_WAL_PATH_BYTES];
	FILE	   *file = fopen(cli_gaps_path(scan->range, name, path), "re");
	outcome		result = file != NULL ? scan_pages(scan, r, file, name, only_rest) : FAILED;

	if (file == NULL || ferror(file))
	{
		cli_error("could not read file \"%s\": %m", path);
		result = FAILED;
	}
	if (file != NULL)
		fclose(file);
	return result;
}

bool
cli_wal_scan_file(cli_wal_scan *scan, cli_wal_name name)
{
	const cli_wal_range *range = scan->range;
	record		r = {.remaining = 0};
	outcome		result = scan_file(scan, &r, name, false);

	while (result == GOES_ON && r.remaining > 0 && strcmp(name.text, range->last.text) != 0)
	{
		name = cli_gaps_neighbor(name, 1, range->file_size);
		result = scan_file(scan, &r, name, true);
	}
	if (result != DAMAGED && result != UNUSED)
		return result != FAILED;
	if (strcmp(name.text, range->last.text) == 0)
	{
		scan->ends_early = true;
		scan->last_is_unused = result == UNUSED;
		return true;
	}
	cli_error("WAL file %s of archive \"%s\" is damaged", name.text, range->archive);
	cli_hint("Use another node's backup and archive. To give up all later commits, move the file "
			 "out of the archive.");
	return false;
}
