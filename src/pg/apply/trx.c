/*
 * pg/apply/trx.c - what the files of the apply share of the present transaction: the
 * tables that the writeset has named, and as which owner the process works.
 */
#include "postgres.h"

#include "access/toast_compression.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "core/buf.h"
#include "pg/apply/apply_int.h"
#include "pg/util/run_as.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/value.h"

MgApplyTransaction mgrepl_trx;

MgEntered	mgrepl_entered;

void
mgrepl_table_leave(void)
{
	if (mgrepl_entered.table == NULL)
		return;
	mgrepl_run_end(&mgrepl_entered.run);
	default_toast_compression = TOAST_PGLZ_COMPRESSION;
	mgrepl_entered.table = NULL;
}

/* What a function sets is undone when the table is left: it reaches no other owner's function. */
void
mgrepl_table_enter(MgOpenTable *t)
{
	if (mgrepl_entered.table == t)
		return;
	mgrepl_table_leave();
	mgrepl_run_begin(&mgrepl_entered.run, t->rel->rd_rel->relowner, MG_RUN_RESTRICTED);
	mgrepl_value_set_neutral(t->table->needs);
	if (t->table->search_path != NULL)
		mgrepl_run_set("search_path", t->table->search_path);
	mgrepl_entered.table = t;
}

MgTableRef *
mgrepl_find_ref(uint32 number)
{
	/* From the end: rows mostly belong to the table named last. */
	for (int i = mgrepl_trx.n_refs - 1; i >= 0; i--)
		if (mgrepl_trx.refs[i].number == number)
			return &mgrepl_trx.refs[i];
	mgrepl_value_damaged("a row of a table that was not named");
}

bool
mgrepl_next_old_row(const MgApplyPoint *at, uint64 *offset, const MgTable *table, const uint8 **row, uint32 *len)
{
	mg_event	event;

	while (*offset != at->segment_end && mg_writeset_next_event(at->ws, offset, &event))
	{
		mg_reader	reader;

		if (event.type != MG_EVENT_UPDATE && event.type != MG_EVENT_DELETE && event.type != MG_EVENT_LOCK)
			continue;
		mg_reader_init(&reader, event.body, event.len);
		if (mgrepl_find_ref(mg_read_u32(&reader))->table != table || !(mg_read_u8(&reader) & MG_ROW_HAS_OLD))
			continue;
		*row = reader.p;
		for (int n = mg_read_u16(&reader); n > 0; n--)
		{
			const uint8 *value;

			(void) mgrepl_field_next(&reader, &value, len);
		}
		if (reader.bad)
			mgrepl_value_damaged("a row");
		*len = reader.p - *row;
		return true;
	}
	return false;
}
