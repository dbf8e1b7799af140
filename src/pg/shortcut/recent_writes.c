/*
 * pg/shortcut/recent_writes.c - see recent_writes.h.
 *
 * The regions form a ring in the order of the log.  A reader searches it backward, and then checks
 * that the provider has not overwritten what it has read.
 *
 * The ring is not cut with the log.  The next entry counts as unknown instead, so a later backlog
 * is covered only if it begins after that entry.
 */
#include "postgres.h"

#include "port/atomics.h"
#include "storage/shmem.h"

#include "core/wire.h"
#include "pg/shortcut/recent_writes.h"
#include "pg/writeset/footprint.h"

#define RING_SIZE		1024
#define SEARCHED_MAX	(RING_SIZE - 2 * MG_FOOTPRINT_REGIONS_MAX)

typedef struct Write
{
	uint64		seqno;
	MgRegion	region;
} Write;

/* Only the provider writes these fields, in this order. */
typedef struct RecentWrites
{
	Write		ring[RING_SIZE];
	pg_atomic_uint64 n_writes;	/* ever added to the ring [atomic] */
	pg_atomic_uint64 unknown;	/* all later entries have footprints [atomic] */
	pg_atomic_uint64 last;		/* the last entry [atomic] */
} RecentWrites;

static RecentWrites *recent = NULL;

Size
mgrepl_recent_writes_shmem_size(void)
{
	return sizeof(RecentWrites);
}

void
mgrepl_recent_writes_shmem_init(void)
{
	bool		found;

	recent = ShmemInitStruct("mgrepl recent writes", sizeof(RecentWrites), &found);
	if (found)
		return;
	pg_atomic_init_u64(&recent->n_writes, 0);
	pg_atomic_init_u64(&recent->unknown, 0);
	pg_atomic_init_u64(&recent->last, 0);
}

/* A writeset with a wrong checksum is never applied, so the checksum is not verified here. */
static bool
find_footprint(const void *record, size_t len, mg_reader *regions)
{
	mg_reader	reader;
	mg_entry_header entry;
	mg_writeset_opening opening;

	mg_reader_init(&reader, record, len);
	return mg_entry_decode(&reader, &entry) == MG_OK && entry.type == MG_ENTRY_WRITESET &&
		mg_writeset_open_begin(&opening, reader.p, mg_reader_left(&reader), true) == MG_OK &&
		(opening.ws.header.flags & ~(MG_WS_STRICT | MG_WS_FLAGS_OF_FORMAT)) == 0 &&
		mgrepl_footprint_find(&opening.ws, regions);
}

/* Returns false if the regions are malformed or too many. */
static bool
add_regions(uint64 seqno, mg_reader *regions)
{
	uint64		n_writes = pg_atomic_read_u64(&recent->n_writes);

	for (int i = 0; i < MG_FOOTPRINT_REGIONS_MAX && mg_reader_left(regions) > 0; i++)
	{
		Write	   *write = &recent->ring[n_writes++ % RING_SIZE];

		write->seqno = seqno;
		mgrepl_region_decode(regions, &write->region);
	}
	pg_write_barrier();
	pg_atomic_write_u64(&recent->n_writes, n_writes);
	return mg_reader_done(regions);
}

void
mgrepl_recent_writes_append(uint64 seqno, const void *record, size_t len)
{
	mg_reader	regions;

	if (seqno != pg_atomic_read_u64(&recent->last) + 1 ||
		!find_footprint(record, len, &regions) || !add_regions(seqno, &regions))
		pg_atomic_write_u64(&recent->unknown, seqno);

	/* This also makes n_writes visible before the next entry overwrites a part of the ring. */
	pg_write_barrier();
	pg_atomic_write_u64(&recent->last, seqno);
}

bool
mgrepl_recent_writes_cover(MgBacklog backlog)
{
	pg_read_barrier();			/* the caller has read the index */
	if (pg_atomic_read_u64(&recent->last) < backlog.index)
		return false;
	pg_read_barrier();
	return pg_atomic_read_u64(&recent->unknown) <= backlog.committed;
}

static bool
overlaps_any(const MgRegion *written, const MgRegion *regions, int n)
{
	for (int i = 0; i < n; i++)
		if (mgrepl_regions_overlap(written, &regions[i]))
			return true;
	return false;
}

uint64
mgrepl_recent_writes_search(MgBacklog backlog, const MgRegion *regions, int n)
{
	uint64		end = pg_atomic_read_u64(&recent->n_writes);
	uint64		at = end;
	uint64		found = 0;

	pg_read_barrier();
	while (at > 0 && found == 0)
	{
		const Write *write = &recent->ring[--at % RING_SIZE];
		uint64		seqno = write->seqno;

		if (seqno <= backlog.committed)
			break;
		if (end - at == SEARCHED_MAX ||
			(seqno <= backlog.index && overlaps_any(&write->region, regions, n)))
			found = Min(seqno, backlog.index);
	}

	/* The provider may be writing one more footprint than it has counted. */
	pg_read_barrier();
	if (pg_atomic_read_u64(&recent->n_writes) + MG_FOOTPRINT_REGIONS_MAX > at + RING_SIZE)
		return backlog.index;
	return found;
}
