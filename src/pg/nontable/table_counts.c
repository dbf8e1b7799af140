/*
 * pg/nontable/table_counts.c - see table_counts.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_BALLAST, which version 1.0 passes over, u8 1; for each
 * table: text schema, text name, u64 inserted, updated, deleted, the same before it was
 * emptied, u8 1 if it was.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "core/buf.h"
#include "pg/nontable/table_counts.h"
#include "pg/patch/row_counts.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

/* Of the applier's transaction: in its writeset, which outlives that. */
static const uint8 *noted = NULL;
static uint32 noted_len;

void
mgrepl_table_counts_dropped(void)
{
	for (PgStat_TableXactStatus *counts = mgrepl_row_counts_first(GetCurrentTransactionNestLevel()); counts != NULL; counts = counts->next)
	{
		if (counts->truncdropped || get_rel_relkind(MgStatTableId(counts->parent)) != '\0')
			continue;
		counts->inserted_pre_truncdrop = counts->tuples_inserted;
		counts->updated_pre_truncdrop = counts->tuples_updated;
		counts->deleted_pre_truncdrop = counts->tuples_deleted;
		counts->tuples_inserted = counts->tuples_updated = counts->tuples_deleted = 0;
		counts->truncdropped = true;
	}
}

/* ---- prepared transactions: in a session ---- */

/* Not of a table that is dropped by now, nor of a TOAST table, whose name is each node's own. */
static bool
travels(const PgStat_TableXactStatus *counts)
{
	char		kind = get_rel_relkind(MgStatTableId(counts->parent));

	return kind != '\0' && kind != RELKIND_TOASTVALUE;
}

void
mgrepl_table_counts_capture(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_BALLAST);
	mg_buf_put_u8(&body, 1);
	for (PgStat_TableXactStatus *counts = mgrepl_row_counts_first(1); counts != NULL; counts = counts->next)
	{
		Oid			relid = MgStatTableId(counts->parent);

		if (!travels(counts))
			continue;
		mg_buf_put_text(&body, get_namespace_name(get_rel_namespace(relid)));
		mg_buf_put_text(&body, get_rel_name(relid));
		mg_buf_put_u64(&body, (uint64) counts->tuples_inserted);
		mg_buf_put_u64(&body, (uint64) counts->tuples_updated);
		mg_buf_put_u64(&body, (uint64) counts->tuples_deleted);
		mg_buf_put_u64(&body, (uint64) counts->inserted_pre_truncdrop);
		mg_buf_put_u64(&body, (uint64) counts->updated_pre_truncdrop);
		mg_buf_put_u64(&body, (uint64) counts->deleted_pre_truncdrop);
		mg_buf_put_u8(&body, counts->truncdropped);
	}
	mgrepl_capture_message(&body);
}

void
mgrepl_table_counts_hand_over(void)
{
	for (PgStat_TableXactStatus *counts = mgrepl_row_counts_first(1); counts != NULL; counts = counts->next)
		if (travels(counts))
		{
			counts->tuples_inserted = counts->tuples_updated = counts->tuples_deleted = 0;
			counts->truncdropped = false;
		}

	/* What the session has counted before comes first: if a table is emptied, its rows are counted anew. */
	pgstat_force_next_flush();
}

/* ---- and in an applier ---- */

void
mgrepl_table_counts_begin(void)
{
	noted = NULL;
	mgrepl_set_local("track_counts", "off");
}

void
mgrepl_table_counts_note(mg_reader *r)
{
	if (mg_read_u8(r) != 1)
		return;					/* nothing but its size */
	noted = r->p;
	noted_len = mg_reader_left(r);
}

void
mgrepl_table_counts_take(void)
{
	mg_reader	r;

	if (noted == NULL)
		return;					/* an earlier version does not send them */
	mg_reader_init(&r, noted, noted_len);
	noted = NULL;
	while (!r.bad && mg_reader_left(&r) > 0)
	{
		char		schema[NAMEDATALEN];
		char		name[NAMEDATALEN];
		PgStat_TableXactStatus from;
		Oid			namespace;
		Oid			relid;

		mg_read_text(&r, schema, sizeof(schema));
		mg_read_text(&r, name, sizeof(name));
		from.tuples_inserted = (PgStat_Counter) mg_read_u64(&r);
		from.tuples_updated = (PgStat_Counter) mg_read_u64(&r);
		from.tuples_deleted = (PgStat_Counter) mg_read_u64(&r);
		from.inserted_pre_truncdrop = (PgStat_Counter) mg_read_u64(&r);
		from.updated_pre_truncdrop = (PgStat_Counter) mg_read_u64(&r);
		from.deleted_pre_truncdrop = (PgStat_Counter) mg_read_u64(&r);
		from.truncdropped = mg_read_u8(&r) != 0;
		if (r.bad)
			break;
		namespace = get_namespace_oid(schema, true);
		relid = OidIsValid(namespace) ? get_relname_relid(name, namespace) : InvalidOid;
		if (OidIsValid(relid))
		{
			PgStat_TableXactStatus *to = mgrepl_row_counts_of(relid);

			to->tuples_inserted = from.tuples_inserted;
			to->tuples_updated = from.tuples_updated;
			to->tuples_deleted = from.tuples_deleted;
			to->inserted_pre_truncdrop = from.inserted_pre_truncdrop;
			to->updated_pre_truncdrop = from.updated_pre_truncdrop;
			to->deleted_pre_truncdrop = from.deleted_pre_truncdrop;
			to->truncdropped = from.truncdropped;
		}
	}
	if (r.bad)
		mgrepl_value_damaged("the row counts of a prepared transaction");
}

/* A node that cannot count is not to stand still for that. */
void
mgrepl_table_counts_report(void)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		(void) pgstat_report_stat(true);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
		LWLockReleaseAll();
	}
	PG_END_TRY();
}
