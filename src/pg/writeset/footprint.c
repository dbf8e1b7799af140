/*
 * pg/writeset/footprint.c - see footprint.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_FOOTPRINT, then the regions.
 *
 * A row's region consists of the columns of its identity.  An event has the old row whenever these
 * change, so the regions contain both versions.
 */
#include "postgres.h"

#include "access/transam.h"
#include "utils/lsyscache.h"

#include "pg/writeset/footprint.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/region.h"

/* With so many regions, only the first row of a table gets a new one. */
#define EXACT_REGIONS_MAX	(MG_FOOTPRINT_REGIONS_MAX / 2)

static struct
{
	uint64		writeset;		/* mgrepl_writeset_number */
	bool		is_unknown;
	int			n;
	MgRegion	regions[MG_FOOTPRINT_REGIONS_MAX];
	mg_buf		event;
}			footprint;

static void
follow_writeset(void)
{
	if (footprint.writeset == mgrepl_writeset_number)
		return;
	footprint.writeset = mgrepl_writeset_number;
	footprint.is_unknown = false;
	footprint.n = 0;
}

/* An allow-list.  Only nextval() depends on a floor, and it is never filtered. */
static bool
concerns_only_rows(mg_event_type type, const uint8 *body)
{
	if (type == MG_EVENT_MESSAGE)
		return body[0] == MG_MESSAGE_FLOOR;
	return type == MG_EVENT_RELATION || type == MG_EVENT_INSERT || type == MG_EVENT_UPDATE ||
		type == MG_EVENT_DELETE || type == MG_EVENT_LOCK;
}

void
mgrepl_footprint_add_event(mg_event_type type, const uint8 *body)
{
	follow_writeset();
	if (!concerns_only_rows(type, body))
		footprint.is_unknown = true;
}

static MgRegion
region_of_row(const MgRelInfo *info, uint64 table_key, TupleTableSlot *row)
{
	MgRegion	region = mgrepl_region_of_table(table_key);
	TupleDesc	desc = row->tts_tupleDescriptor;

	for (int i = 0; i < info->n_identity; i++)
	{
		AttrNumber	attnum = info->identity_columns[i];
		Oid			type = TupleDescAttr(desc, attnum - 1)->atttypid;
		bool		isnull;
		Datum		value = slot_getattr(row, attnum, &isnull);

		if (type >= FirstGenbkiObjectId)
			type = getBaseType(type);
		if (!isnull && mgrepl_scale_of(type) != MG_SCALE_NONE)
		{
			int64		at = mgrepl_coordinate(type, value);

			mgrepl_region_restrict(&region, desc, attnum, (MgRange) {at, at});
		}
	}
	return region;
}

/* Is the row inside the region, or does it directly follow it?  They have the same columns. */
static bool
adjoins(const MgRegion *region, const MgRegion *row)
{
	for (int i = 0; i < MG_REGION_COLUMNS; i++)
	{
		const MgRange *range = &region->ranges[i];
		int64		at = row->ranges[i].low;

		if (at < range->low || (at > range->high && at - 1 > range->high))
			return false;
	}
	return true;
}

/* Returns the region that should grow to contain the row, or NULL. */
static MgRegion *
choose_region(const MgRegion *row)
{
	for (int i = footprint.n - 1; i >= 0; i--)
	{
		MgRegion   *region = &footprint.regions[i];

		if (region->table == row->table &&
			memcmp(region->columns, row->columns, sizeof(row->columns)) == 0 &&
			(footprint.n >= EXACT_REGIONS_MAX || adjoins(region, row)))
			return region;
	}
	return NULL;
}

void
mgrepl_footprint_add_row(const MgRelInfo *info, uint64 table_key, TupleTableSlot *row)
{
	MgRegion	added;
	MgRegion   *region;

	follow_writeset();

	/* Hooks read mgrepl's own tables, which no plan shows. */
	if (info->uses_reserve)
		footprint.is_unknown = true;
	if (footprint.is_unknown)
		return;
	added = region_of_row(info, table_key, row);
	region = choose_region(&added);
	if (region != NULL)
	{
		for (int i = 0; i < MG_REGION_COLUMNS; i++)
		{
			region->ranges[i].low = Min(region->ranges[i].low, added.ranges[i].low);
			region->ranges[i].high = Max(region->ranges[i].high, added.ranges[i].high);
		}
	}
	else if (footprint.n < MG_FOOTPRINT_REGIONS_MAX)
		footprint.regions[footprint.n++] = added;
	else
		footprint.is_unknown = true;
}

const mg_buf *
mgrepl_footprint_encode(void)
{
	mg_buf	   *event = &footprint.event;

	follow_writeset();
	if (footprint.is_unknown || footprint.n == 0 || mgrepl_open.at.n_tables == 0)
		return NULL;
	mg_buf_reset(event);
	mg_buf_put_u8(event, MG_EVENT_MESSAGE);
	mg_buf_put_u32(event, 0);
	mg_buf_put_u8(event, MG_MESSAGE_FOOTPRINT);
	for (int i = 0; i < footprint.n; i++)
		mgrepl_region_encode(event, &footprint.regions[i]);
	mg_buf_set_u32(event, 1, (uint32) (event->len - MG_EVENT_HEADER_BYTES));
	return event;
}

bool
mgrepl_footprint_find(const mg_writeset *ws, mg_reader *regions)
{
	mg_reader	events;
	const uint8 *body;
	uint32		len;

	mg_reader_init(&events, ws->events, ws->header.events_len);
	if (mg_read_u8(&events) != MG_EVENT_MESSAGE)
		return false;
	len = mg_read_u32(&events);
	body = mg_read_bytes(&events, len);
	if (body == NULL)
		return false;
	mg_reader_init(regions, body, len);
	return mg_read_u8(regions) == MG_MESSAGE_FOOTPRINT;
}
