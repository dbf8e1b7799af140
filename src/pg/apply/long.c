/*
 * pg/apply/long.c - compresses the long values of an applied row; see value_compression.c.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "utils/rel.h"

#include "pg/apply/apply_int.h"
#include "pg/writeset/value_compression.h"

void
mgrepl_shrink_row(const MgTable *table, TupleTableSlot *row)
{
	Size		total = 0;

	for (int i = 0; i < table->n_columns; i++)
	{
		const MgColumn *column = &table->columns[i];

		if (!row->tts_isnull[column->att])
			total += column->is_plain ? VARSIZE_ANY(DatumGetPointer(row->tts_values[column->att])) : column->len > 0 ? column->len : MAXALIGN(TOAST_POINTER_SIZE);
	}
	for (int i = 0; total > LONG_ROW_BYTES && i < table->n_columns; i++)
	{
		Datum	   *value = &row->tts_values[table->columns[i].att];

		if (table->columns[i].is_plain && !row->tts_isnull[table->columns[i].att] && !VARATT_IS_EXTERNAL(DatumGetPointer(*value)))
			*value = mgrepl_smallest(*value);
	}
}

/* A session of this node that changes the row makes new entries of its values, as the table holds them. */
void
mgrepl_shrink_indexed(MgOpenTable *t, TupleTableSlot *row)
{
	for (int n = 0; n < t->n_indexes; n++)
	{
		const IndexInfo *info = t->indexes[n].info;
		Datum		values[INDEX_MAX_KEYS];
		bool		isnull[INDEX_MAX_KEYS];
		bool		stays[INDEX_MAX_KEYS];

		if (!t->indexes[n].may_be_long)
			continue;
		for (int i = 0; i < info->ii_NumIndexAttrs; i++)
		{
			int			att = info->ii_IndexAttrNumbers[i] - 1;	/* -1: an expression */

			isnull[i] = att < 0 || row->tts_isnull[att];
			values[i] = isnull[i] ? (Datum) 0 : row->tts_values[att];

			/* A value outside of the row is one that an update leaves alone. */
			stays[i] = isnull[i] || TupleDescAttr(row->tts_tupleDescriptor, att)->attlen != -1 || VARATT_IS_EXTERNAL(DatumGetPointer(values[i]));
		}
		mgrepl_shrink_columns(t->indexes[n].rel, values, isnull, stays);
		for (int i = 0; i < info->ii_NumIndexAttrs; i++)
			if (!stays[i])
				row->tts_values[info->ii_IndexAttrNumbers[i] - 1] = values[i];
	}
}
