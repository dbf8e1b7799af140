/*
 * pg/writeset/footprint.c - see footprint.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_FOOTPRINT, then the regions.
 *
 * A row's region consists of the columns of its identity, and of other indexed columns, because
 * queries are likely to search by those.  The regions contain both versions of an updated row.  The
 * old one is the same on all nodes, or else the writeset fails certification.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_index.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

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

/* ---- the columns of a table ---- */

/* Other nodes may lack a column that is not sent, or have another one at its position. */
static bool
is_sent(const MgRelInfo *info, AttrNumber attnum)
{
	for (int i = 0; i < info->n_columns; i++)
		if (info->columns[i].attnum == attnum)
			return true;
	return false;
}

static void
consider_column(MgRelInfo *info, Relation rel, AttrNumber attnum)
{
	MgRangedColumns *ranged = &info->ranged;
	Oid			type;

	if (ranged->n == MG_REGION_COLUMNS || !is_sent(info, attnum))
		return;
	for (int i = 0; i < ranged->n; i++)
		if (ranged->attnums[i] == attnum)
			return;
	type = getBaseType(TupleDescAttr(RelationGetDescr(rel), attnum - 1)->atttypid);
	if (mgrepl_scale_of(type) == MG_SCALE_NONE)
		return;
	ranged->attnums[ranged->n] = attnum;
	ranged->types[ranged->n++] = type;
}

/* Returns the index's nth key column, counted from 0.  It is 0 for an expression, or for none. */
static AttrNumber
column_of_index(Oid index_oid, int nth)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index_oid));
	const FormData_pg_index *index;
	AttrNumber	attnum = 0;

	if (!HeapTupleIsValid(tuple))
		return 0;				/* DROP INDEX CONCURRENTLY has ended */
	index = (const FormData_pg_index *) GETSTRUCT(tuple);
	if (nth < index->indnkeyatts)
		attnum = index->indkey.values[nth];
	ReleaseSysCache(tuple);
	return attnum;
}

/* The first columns of all indexes are preferred to the second ones, and so on. */
void
mgrepl_footprint_describe(MgRelInfo *info, Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	ListCell   *cell;

	info->ranged = (MgRangedColumns) {0};
	for (int i = 0; i < info->n_identity; i++)
		consider_column(info, rel, info->identity_columns[i]);
	info->ranged.n_identity = info->ranged.n;
	for (int nth = 0; nth < MG_REGION_COLUMNS; nth++)
		foreach(cell, indexes)
			consider_column(info, rel, column_of_index(lfirst_oid(cell), nth));
	list_free(indexes);
}

/* ---- the open writeset ---- */

static void
follow_writeset(void)
{
	if (footprint.writeset == mgrepl_writeset_number)
		return;
	footprint.writeset = mgrepl_writeset_number;
	footprint.is_unknown = false;
	footprint.n = 0;
}

void
mgrepl_footprint_omit(void)
{
	follow_writeset();
	footprint.is_unknown = true;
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

/*
 * No comparison is true for NULL, so it may have any coordinate.  A value that is stored out of
 * line is not fetched, because it can be huge.
 */
static MgRange
range_of_column(TupleTableSlot *row, AttrNumber attnum, Oid type)
{
	bool		isnull;
	Datum		value = slot_getattr(row, attnum, &isnull);
	int64		at;

	if (isnull)
		return (MgRange) {PG_INT64_MIN, PG_INT64_MIN};
	if (TupleDescAttr(row->tts_tupleDescriptor, attnum - 1)->attlen == -1 &&
		VARATT_IS_EXTERNAL(DatumGetPointer(value)))
		return (MgRange) {PG_INT64_MIN, PG_INT64_MAX};
	at = mgrepl_coordinate(type, value);
	return (MgRange) {at, at};
}

static MgRegion
region_of_row(const MgRangedColumns *ranged, uint64 table_key, TupleTableSlot *row)
{
	MgRegion	region = mgrepl_region_of_table(table_key);

	for (int i = 0; i < ranged->n; i++)
		mgrepl_region_restrict(&region, row->tts_tupleDescriptor, ranged->attnums[i],
							   range_of_column(row, ranged->attnums[i], ranged->types[i]));
	return region;
}

/* Is the row inside the region, or does it directly follow it?  Only the identity counts. */
static bool
adjoins(const MgRegion *region, const MgRegion *row, int n_identity)
{
	for (int i = 0; i < n_identity; i++)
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
choose_region(const MgRegion *row, int n_identity)
{
	for (int i = footprint.n - 1; i >= 0; i--)
	{
		MgRegion   *region = &footprint.regions[i];

		if (region->table == row->table &&
			memcmp(region->columns, row->columns, sizeof(row->columns)) == 0 &&
			(footprint.n >= EXACT_REGIONS_MAX || adjoins(region, row, n_identity)))
			return region;
	}
	return NULL;
}

static void
add_version(const MgRangedColumns *ranged, uint64 table_key, TupleTableSlot *row)
{
	MgRegion	added = region_of_row(ranged, table_key, row);
	MgRegion   *region = choose_region(&added, ranged->n_identity);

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

void
mgrepl_footprint_add_change(const MgRelInfo *info, uint64 table_key, mg_event_type type,
							TupleTableSlot *old, TupleTableSlot *new)
{
	MgRangedColumns ranged = info->ranged;

	follow_writeset();

	/* A row locked FOR KEY SHARE has only its keys here, and others may update the rest. */
	if (type == MG_EVENT_LOCK)
		ranged.n = ranged.n_identity;

	/* Hooks read mgrepl's own tables, which no plan shows. */
	if (info->uses_reserve)
		footprint.is_unknown = true;
	if (old != NULL && !footprint.is_unknown)
		add_version(&ranged, table_key, old);
	if (new != NULL && !footprint.is_unknown)
		add_version(&ranged, table_key, new);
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
