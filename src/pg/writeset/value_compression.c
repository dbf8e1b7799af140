/*
 * pg/writeset/value_compression.c - long values have room here if they had it at the origin.
 *
 * A value can travel without its compression, and PostgreSQL compresses a value once, by
 * the table that it is first written to: one that is copied to another table stays as it
 * is, also where the column's storage is PLAIN, and in an index.  There it would not fit
 * in its full length.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/genam.h"
#include "access/gist.h"
#include "access/heaptoast.h"
#include "access/htup_details.h"
#include "access/toast_compression.h"
#include "access/toast_internals.h"
#include "catalog/pg_am.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg/writeset/value_compression.h"

/* An entry of a B-tree has no more than a third of a page; below this nobody need care. */
#define LONG_ENTRY_BYTES	2000

/* With a short header or compressed, whichever is smaller; a PLAIN column may hold either. */
Datum
mgrepl_smallest(Datum value)
{
	static const char methods[] = {
		TOAST_PGLZ_COMPRESSION,
#ifdef USE_LZ4
		TOAST_LZ4_COMPRESSION
#endif
	};
	struct varlena *best = detoast_external_attr((struct varlena *) DatumGetPointer(value));
	struct varlena *plain = detoast_attr(best);

	if (VARATT_CAN_MAKE_SHORT(best))
	{
		Size		len = VARATT_CONVERTED_SHORT_SIZE(best);
		struct varlena *packed = palloc(len);

		SET_VARSIZE_SHORT(packed, len);
		memcpy(VARDATA_SHORT(packed), VARDATA(best), len - VARHDRSZ_SHORT);
		best = packed;
	}
	for (int i = 0; i < lengthof(methods); i++)
	{
		struct varlena *other = (struct varlena *) DatumGetPointer(
			toast_compress_datum(PointerGetDatum(plain), methods[i]));

		if (other != NULL && VARSIZE(other) < VARSIZE_ANY(best))
			best = other;
	}
	return PointerGetDatum(best);
}

/*
 * The access method stores the value as it is given, and in its own type.  Others store what
 * they compute of it.  GIN, hash and BRIN have no included columns.
 */
static bool
is_stored_as_given(Relation index, int i)
{
	return index->rd_rel->relam == BTREE_AM_OID ||
		i >= IndexRelationGetNumberOfKeyAttributes(index) ||
		(index->rd_rel->relam == GIST_AM_OID &&
		 !OidIsValid(index_getprocid(index, i + 1, GIST_COMPRESS_PROC)));
}

bool
mgrepl_entry_may_be_long(Relation index)
{
	for (int i = 0; i < IndexRelationGetNumberOfAttributes(index); i++)
		if (TupleDescAttr(RelationGetDescr(index), i)->attlen == -1 && is_stored_as_given(index, i))
			return true;
	return false;
}

/* Many short values also make a long entry.  Columns with stays[i] only count towards it. */
void
mgrepl_shrink_columns(Relation index, Datum *values, const bool *isnull, const bool *stays)
{
	TupleDesc	desc = RelationGetDescr(index);
	bool		may_shrink[INDEX_MAX_KEYS] = {false};
	Size		total = 0;

	for (int i = 0; i < desc->natts; i++)
	{
		int			len = TupleDescAttr(desc, i)->attlen;

		if (isnull[i])
			continue;
		may_shrink[i] = len == -1 && is_stored_as_given(index, i);
		total += may_shrink[i] ? toast_raw_datum_size(values[i]) : len > 0 ? len : NAMEDATALEN;
	}
	for (int i = 0; total > LONG_ENTRY_BYTES && i < desc->natts; i++)
		if (may_shrink[i] && (stays == NULL || !stays[i]) &&
			TypeIsToastable(TupleDescAttr(desc, i)->atttypid))
			values[i] = mgrepl_smallest(values[i]);
}

/*
 * How a value is compressed depends on the session that wrote it, and on the table that
 * it was read from.  What had room in the origin's index has room here.
 */
void
mgrepl_shrink_entry(Relation index, Datum *values, const bool *isnull)
{
	mgrepl_shrink_columns(index, values, isnull, NULL);
}

static bool
is_plain(Form_pg_attribute column)
{
	return !column->attisdropped && column->attlen == -1 &&
		column->attstorage == TYPSTORAGE_PLAIN && TypeIsToastable(column->atttypid);
}

/* An external value would be inlined at full length, while the origin may hold it compressed. */
TupleTableSlot *
mgrepl_shrink_rewritten(TupleTableSlot *row)
{
	TupleDesc	desc = row->tts_tupleDescriptor;
	TupleTableSlot *shrunk;
	Size		total = 0;
	bool		has_plain = false;

	slot_getallattrs(row);
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(desc, i);

		if (row->tts_isnull[i])
			continue;
		has_plain |= is_plain(column);
		total += is_plain(column) ? toast_raw_datum_size(row->tts_values[i]) :
			column->attlen > 0 ? column->attlen : MAXALIGN(TOAST_POINTER_SIZE);
	}
	if (!has_plain || total <= LONG_ROW_BYTES)
		return NULL;
	shrunk = MakeSingleTupleTableSlot(desc, &TTSOpsVirtual);
	for (int i = 0; i < desc->natts; i++)
	{
		shrunk->tts_isnull[i] = row->tts_isnull[i];
		shrunk->tts_values[i] = !row->tts_isnull[i] && is_plain(TupleDescAttr(desc, i)) ?
			mgrepl_smallest(row->tts_values[i]) :
			row->tts_values[i];
	}
	return ExecStoreVirtualTuple(shrunk);
}
