/*
 * pg/admin/skipped_rows.c - see skipped_rows.h.
 *
 * The events of a part change different rows.  Earlier releases did not keep their order, so they
 * are written as deletes, updates, inserts.  An update that changes the row's identity becomes a
 * DELETE and an INSERT where possible, because two rows may have exchanged their keys.
 *
 * A writeset is typically skipped because the row that it updates is missing.  An UPDATE alone
 * would then succeed and restore nothing, so an INSERT for that case follows it.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_operator.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/admin/skipped_rows.h"
#include "pg/catalog/fingerprint.h"
#include "pg/util/as_owner.h"
#include "pg/util/run_as.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/value.h"

typedef struct Field
{
	int			status;			/* MG_FIELD_* */
	const uint8 *bytes;
	uint32		len;
} Field;

typedef struct Change
{
	int			n;				/* fields in each row */
	Field	   *before;			/* NULL: not sent */
	Field	   *after;
} Change;

typedef struct Column
{
	const char *name;			/* quoted */
	Oid			type;
	MgCodec    *codec;
	FmgrInfo	output;
	bool		is_identity;	/* part of what identifies a row */
	bool		is_generated;
	bool		is_always;		/* GENERATED ALWAYS AS IDENTITY, which UPDATE cannot set */
} Column;

typedef struct Target
{
	Oid			relid;
	const char *name;			/* quoted and qualified */
	bool		is_matview;
	bool		has_key;
	bool		has_more_columns;	/* than the writeset knows; a DELETE would lose their values */
	int			n;
	Column	   *columns;
} Target;

typedef struct Part
{
	const Target *target;
	List	   *events;
	const MgSqlSink *sink;
	const char *search_path;	/* under which names are written */
} Part;

/* ---- events ---- */

MgSkippedTable *
mgrepl_skipped_read_table(const mg_event *event)
{
	MgSkippedTable *table = palloc0(sizeof(MgSkippedTable));
	mg_reader	r;

	mg_reader_init(&r, event->body, event->len);
	table->number = mg_read_u32(&r);
	table->flags = mg_read_u8(&r);
	mg_read_text(&r, table->schema, sizeof(table->schema));
	mg_read_text(&r, table->name, sizeof(table->name));
	table->fingerprint = mg_read_u64(&r);
	table->n_identity = mg_read_u8(&r);
	if (table->n_identity > INDEX_MAX_KEYS)
		mgrepl_value_damaged("a table's row identity");
	for (int i = 0; i < table->n_identity; i++)
		table->identity[i] = mg_read_u16(&r);
	if (r.bad)
		mgrepl_value_damaged("a table's name");
	return table;
}

static Field *
read_row(mg_reader *r, Change *change)
{
	int			n = mg_read_u16(r);
	Field	   *fields = palloc0(Max(n, 1) * sizeof(Field));

	for (int i = 0; i < n; i++)
		fields[i].status = mgrepl_field_next(r, &fields[i].bytes, &fields[i].len);
	if (r->bad || (change->before != NULL && n != change->n))
		mgrepl_value_damaged("a row");
	change->n = n;
	return fields;
}

static Change
read_change(const mg_event *event)
{
	Change		change = {0};
	mg_reader	r;
	int			flags;

	mg_reader_init(&r, event->body, event->len);
	(void) mg_read_u32(&r);
	flags = mg_read_u8(&r);
	if (flags & MG_ROW_HAS_OLD)
		change.before = read_row(&r, &change);
	if (flags & MG_ROW_HAS_NEW)
		change.after = read_row(&r, &change);
	if ((event->type == MG_EVENT_DELETE ? change.before : change.after) == NULL)
		mgrepl_value_damaged("a row event with the wrong parts");
	return change;
}

/* ---- comments ---- */

void
mgrepl_skipped_put_comment(const MgSqlSink *sink, const char *text)
{
	StringInfoData line;

	initStringInfo(&line);
	appendStringInfoString(&line, "-- ");
	for (const unsigned char *c = (const unsigned char *) text; *c != '\0'; c++)
	{
		if (*c < ' ' || *c == 0x7f)
			appendStringInfo(&line, "\\x%02x", *c);
		else
			appendStringInfoCharMacro(&line, (char) *c);
	}
	sink->put(sink->arg, line.data);
	pfree(line.data);
}

void
mgrepl_skipped_append_hex(StringInfo out, const uint8 *bytes, uint32 len)
{
	enlargeStringInfo(out, (int) Min(2 * (uint64) len, MaxAllocSize));
	out->len += (int) hex_encode((const char *) bytes, len, out->data + out->len);
	out->data[out->len] = '\0';
}

static bool
looks_like_text(const Field *field)
{
	for (uint32 i = 0; i < field->len; i++)
		if (field->bytes[i] < ' ' && field->bytes[i] != '\n' && field->bytes[i] != '\t')
			return false;
	return pg_verifymbstr((const char *) field->bytes, (int) field->len, true);
}

/* The type is unknown.  Text and integers are the likely ones, and neither form loses a byte. */
static void
append_raw_field(StringInfo out, const Field *field)
{
	Field		expanded = {.status = MG_FIELD_VALUE};

	if (field->status == MG_FIELD_COMPRESSED)
	{
		struct varlena *value =
			detoast_attr(mgrepl_field_get_compressed(NULL, field->bytes, field->len));

		expanded.bytes = (const uint8 *) VARDATA(value);
		expanded.len = VARSIZE(value) - VARHDRSZ;
		field = &expanded;
	}
	if (field->status != MG_FIELD_VALUE)
		appendStringInfoString(out, field->status == MG_FIELD_NULL ? "NULL" : "unchanged");
	else if (looks_like_text(field))
		appendStringInfoString(out, quote_literal_cstr(pnstrdup((const char *) field->bytes,
																field->len)));
	else
	{
		appendStringInfoString(out, "0x");
		mgrepl_skipped_append_hex(out, field->bytes, field->len);
		if (field->len == sizeof(int32))
			appendStringInfo(out, " (integer %d)", (int32) mg_load_u32(field->bytes));
		else if (field->len == sizeof(int64))
			appendStringInfo(out, " (bigint %lld)", (long long) mg_load_u64(field->bytes));
	}
}

static void
append_raw_row(StringInfo out, const char *label, const Field *fields, int n)
{
	if (fields == NULL)
		return;
	appendStringInfo(out, " %s (", label);
	for (int i = 0; i < n; i++)
	{
		appendStringInfoString(out, i > 0 ? ", " : "");
		append_raw_field(out, &fields[i]);
	}
	appendStringInfoChar(out, ')');
}

static MemoryContext
make_row_context(void)
{
	return AllocSetContextCreate(CurrentMemoryContext, "mgrepl skipped row",
								 ALLOCSET_DEFAULT_SIZES);
}

void
mgrepl_skipped_put_raw_rows(const MgSkippedTable *table, const MgSqlSink *sink)
{
	MemoryContext context = make_row_context();
	MemoryContext caller = MemoryContextSwitchTo(context);
	ListCell   *cell;

	foreach(cell, table->events)
	{
		const mg_event *event = lfirst(cell);
		Change		change = event->type == MG_EVENT_TRUNCATE ? (Change) {0} : read_change(event);
		StringInfoData text;

		CHECK_FOR_INTERRUPTS();
		initStringInfo(&text);
		appendStringInfo(&text, "%s %s",
						 event->type == MG_EVENT_INSERT ? "INSERT" :
						 event->type == MG_EVENT_UPDATE ? "UPDATE" :
						 event->type == MG_EVENT_DELETE ? "DELETE" : "TRUNCATE",
						 quote_qualified_identifier(table->schema, table->name));
		append_raw_row(&text, "old", change.before, change.n);
		append_raw_row(&text, "new", change.after, change.n);
		mgrepl_skipped_put_comment(sink, text.data);
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
}

/* ---- the table ---- */

static void
add_column(Target *target, Form_pg_attribute att)
{
	Column	   *column = &target->columns[target->n++];
	Oid			output;
	bool		is_varlena;

	column->name = quote_identifier(pstrdup(NameStr(att->attname)));
	column->type = att->atttypid;
	column->codec = mgrepl_codec_build(att->atttypid);
	column->is_identity = !target->has_key;
	column->is_generated = att->attgenerated != '\0';
	column->is_always = att->attidentity == ATTRIBUTE_IDENTITY_ALWAYS;
	getTypeOutputInfo(att->atttypid, &output, &is_varlena);
	fmgr_info(output, &column->output);
}

static Target *
find_target(const MgSkippedTable *table)
{
	Target	   *target = palloc0(sizeof(Target));
	Relation	rel = table_openrv(makeRangeVar(pstrdup(table->schema), pstrdup(table->name), -1),
								   AccessShareLock);
	int			natts = RelationGetNumberOfAttributes(rel);
	int			last = natts;

	target->relid = RelationGetRelid(rel);
	target->name = quote_qualified_identifier(table->schema, table->name);
	target->is_matview = rel->rd_rel->relkind == RELKIND_MATVIEW;
	target->has_key = table->n_identity > 0;
	while (last >= 0 && mgrepl_relation_fingerprint_upto(rel, last) != table->fingerprint)
		last--;
	if (last < 0 || (rel->rd_rel->relkind != RELKIND_RELATION && !target->is_matview))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s differs from the one that the writeset changed", target->name),
				 errhint("It must be an ordinary table that begins with columns of the same names "
						 "and types.")));
	target->has_more_columns = last < natts;
	target->columns = palloc0(Max(last, 1) * sizeof(Column));
	for (int i = 0; i < last; i++)
		if (mgrepl_column_is_sent(TupleDescAttr(RelationGetDescr(rel), i)))
			add_column(target, TupleDescAttr(RelationGetDescr(rel), i));
	for (int i = 0; i < table->n_identity; i++)
	{
		if (table->identity[i] >= target->n)
			mgrepl_value_damaged("a table's row identity");
		target->columns[table->identity[i]].is_identity = true;
	}
	table_close(rel, NoLock);
	return target;
}

/* ---- statements ---- */

static char *
literal(Column *column, const Field *field)
{
	Datum		value;

	if (field->status == MG_FIELD_UNSENT)
		mgrepl_value_damaged("a value that is needed was not sent");
	if (field->status == MG_FIELD_NULL)
		return "NULL";
	if (field->status == MG_FIELD_COMPRESSED)
		value = PointerGetDatum(mgrepl_field_get_compressed(column->codec, field->bytes,
															field->len));
	else
		value = mgrepl_value_get(column->codec, field->bytes, field->len);
	return quote_literal_cstr(OutputFunctionCall(&column->output, value));
}

/* The statements run with only pg_catalog in the search path. */
static char *
operator_name(Oid operator)
{
	HeapTuple	tuple = SearchSysCache1(OPEROID, ObjectIdGetDatum(operator));
	Form_pg_operator form;
	char	   *name;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for operator %u", operator);
	form = (Form_pg_operator) GETSTRUCT(tuple);
	name = IsCatalogNamespace(form->oprnamespace) ? pstrdup(NameStr(form->oprname)) :
		psprintf("OPERATOR(%s.%s)", quote_identifier(get_namespace_name(form->oprnamespace)),
				 NameStr(form->oprname));
	ReleaseSysCache(tuple);
	return name;
}

/* Without a key the text is compared: a type may lack equality, or find 1.0 equal to 1.00. */
static void
append_comparison(StringInfo sql, const Target *target, Column *column, const Field *field)
{
	Oid			base = getBaseType(column->type);
	Oid			equal = lookup_type_cache(base, TYPECACHE_EQ_OPR)->eq_opr;
	char	   *type = format_type_with_typemod(base, -1);

	if (field->status == MG_FIELD_NULL)
		appendStringInfo(sql, "%s::text IS NULL", column->name);
	else if (!target->has_key || !OidIsValid(equal))
		appendStringInfo(sql, "%s::text COLLATE \"C\" = %s::%s::text",
						 column->name, literal(column, field), type);
	else
		appendStringInfo(sql, "%s%s %s %s::%s", column->name,
						 base != column->type ? psprintf("::%s", type) : "",
						 operator_name(equal), literal(column, field), type);
}

/* Without a key, a change affects only one of several identical rows. */
static char *
condition(const Target *target, const Field *row)
{
	StringInfoData sql;

	initStringInfo(&sql);
	for (int i = 0; i < target->n; i++)
	{
		if (!target->columns[i].is_identity)
			continue;
		appendStringInfoString(&sql, sql.len > 0 ? " AND " : "");
		append_comparison(&sql, target, &target->columns[i], &row[i]);
	}
	if (target->has_key)
		return sql.data;
	return psprintf("ctid = (SELECT ctid FROM ONLY %s WHERE %s LIMIT 1)",
					target->name, sql.len > 0 ? sql.data : "true");
}

static char *
insert_sql(const Target *target, const Field *row, bool if_missing)
{
	StringInfoData names;
	StringInfoData values;
	const char *overriding = "";

	initStringInfo(&names);
	initStringInfo(&values);
	for (int i = 0; i < target->n; i++)
	{
		Column	   *column = &target->columns[i];
		const char *separator = names.len > 0 ? ", " : "";

		if (column->is_generated)
			continue;
		if (column->is_always)
			overriding = " OVERRIDING SYSTEM VALUE";
		appendStringInfo(&names, "%s%s", separator, column->name);
		appendStringInfo(&values, "%s%s", separator, literal(column, &row[i]));
	}
	if (if_missing)
		return psprintf("INSERT INTO %s%s%s SELECT %s "
						"WHERE NOT EXISTS (SELECT FROM ONLY %s WHERE %s);",
						target->name, names.len > 0 ? psprintf(" (%s)", names.data) : "",
						overriding, values.data, target->name, condition(target, row));
	if (names.len == 0)
		return psprintf("INSERT INTO %s DEFAULT VALUES;", target->name);
	return psprintf("INSERT INTO %s (%s)%s VALUES (%s);",
					target->name, names.data, overriding, values.data);
}

/* Is column i part of the row's identity, and has the update changed it? */
static bool
changes_identity(const Target *target, const Change *change, int i)
{
	const Field *after = &change->after[i];
	const Field *before = change->before != NULL ? &change->before[i] : after;

	return target->columns[i].is_identity && after->status != MG_FIELD_UNSENT &&
		(before->status != after->status || before->len != after->len ||
		 (after->len > 0 && memcmp(before->bytes, after->bytes, after->len) != 0));
}

static bool
has_whole_new_row(const Target *target, const Change *change)
{
	for (int i = 0; i < target->n; i++)
		if (change->after[i].status == MG_FIELD_UNSENT &&
			(!target->columns[i].is_generated || target->columns[i].is_identity))
			return false;
	return true;
}

/* Is this update written as a DELETE and an INSERT? */
static bool
replaces_row(const Target *target, const Change *change)
{
	if (target->has_more_columns || !has_whole_new_row(target, change))
		return false;
	for (int i = 0; i < target->n; i++)
		if (changes_identity(target, change, i) ||
			(target->columns[i].is_always && !target->columns[i].is_identity))
			return true;
	return false;
}

static const Field *
old_identity(const Change *change)
{
	return change->before != NULL ? change->before : change->after;
}

static void
put_update(const Target *target, const Change *change, const MgSqlSink *sink)
{
	StringInfoData set;

	initStringInfo(&set);
	for (int i = 0; i < target->n; i++)
	{
		Column	   *column = &target->columns[i];

		if (column->is_generated || change->after[i].status == MG_FIELD_UNSENT ||
			((column->is_identity || column->is_always) && !changes_identity(target, change, i)))
			continue;
		appendStringInfo(&set, "%s%s = %s", set.len > 0 ? ", " : "", column->name,
						 literal(column, &change->after[i]));
	}
	if (set.len > 0)
		sink->put(sink->arg, psprintf("UPDATE ONLY %s SET %s WHERE %s;", target->name, set.data,
									  condition(target, old_identity(change))));
	if (!has_whole_new_row(target, change))
		mgrepl_skipped_put_comment(sink, "If this row is missing, it is not restored: "
								   "the writeset lacks some of its unchanged values.");
	else
		sink->put(sink->arg, insert_sql(target, change->after, true));
}

static void
put_change(const Target *target, const mg_event *event, mg_event_type phase, const MgSqlSink *sink)
{
	Change		change = read_change(event);
	bool		replaces;

	if (change.n != target->n)
		mgrepl_value_damaged("wrong number of columns");
	replaces = event->type == MG_EVENT_UPDATE && replaces_row(target, &change);
	if (replaces ? phase == MG_EVENT_UPDATE : phase != event->type)
		return;
	if (phase == MG_EVENT_DELETE)
		sink->put(sink->arg, psprintf("DELETE FROM ONLY %s WHERE %s;", target->name,
									  condition(target, old_identity(&change))));
	else if (phase == MG_EVENT_UPDATE)
		put_update(target, &change, sink);
	else
		sink->put(sink->arg, insert_sql(target, change.after, false));
}

static void
put_changes(void *arg)
{
	static const mg_event_type phases[] = {MG_EVENT_DELETE, MG_EVENT_UPDATE, MG_EVENT_INSERT};
	const Part *part = arg;
	MemoryContext context;
	ListCell   *cell;

	mgrepl_run_set("search_path", part->search_path);
	if (((const mg_event *) linitial(part->events))->type == MG_EVENT_TRUNCATE)
	{
		/* TRUNCATE would refuse a table that a foreign key references. */
		mgrepl_skipped_put_comment(part->sink, "The writeset replaces all rows of this table. "
								   "Later changes to the table are lost.");
		part->sink->put(part->sink->arg, psprintf("DELETE FROM ONLY %s;", part->target->name));
		return;
	}
	context = make_row_context();
	for (int i = 0; i < lengthof(phases); i++)
	{
		foreach(cell, part->events)
		{
			MemoryContext caller = MemoryContextSwitchTo(context);

			CHECK_FOR_INTERRUPTS();
			put_change(part->target, lfirst(cell), phases[i], part->sink);
			MemoryContextSwitchTo(caller);
			MemoryContextReset(context);
		}
	}
	MemoryContextDelete(context);
}

/* Decoding a value can check a domain, and the sink can execute the statements. */
void
mgrepl_skipped_put_rows(const MgSkippedTable *table, const MgSqlSink *sink)
{
	Part		part = {.target = find_target(table),.events = table->events,.sink = sink};

	part.search_path = pstrdup(namespace_search_path);
	if (part.target->is_matview)
		sink->put(sink->arg, psprintf("REFRESH MATERIALIZED VIEW %s;", part.target->name));
	else
		mgrepl_as_owner(part.target->relid, put_changes, &part);
}
