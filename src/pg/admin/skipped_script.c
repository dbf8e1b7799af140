/*
 * pg/admin/skipped_script.c - see skipped_script.h.  docs/internals/writeset.md has the events.
 *
 * The writeset already contains the effects of triggers and foreign keys.  The script therefore
 * runs with session_replication_role = replica, as an applier does.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/large_object.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "pg/admin/skipped_script.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/nontable/logical_message.h"
#include "pg/util/run_as.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/statement.h"
#include "pg/writeset/value.h"

#define TEXT_BYTES_MAX			(PG_UINT16_MAX + 1)
#define STATEMENT_VERSION_MAX	2

/* The kinds of events that docs/internals/writeset.md lists. */
enum
{
	OBJECT_DROPPED = 1, OBJECT_CREATED, OBJECT_PAGES
};
enum
{
	ITEM_PAGE = 1, ITEM_UNCHANGED
};
enum
{
	PREPARED_BEGIN = 1, PREPARED_COMMIT
};

typedef struct Script
{
	const MgSqlSink *sink;
	mg_seqno	seqno;
	int			only_part;		/* 0: all parts, and all other events */
	int			n_parts;		/* so far */
	List	   *tables;			/* of MgSkippedTable: all that were named */
	List	   *pending;		/* those with events since the last barrier */
	MemoryContext scratch;		/* for one part or event */
} Script;

static void
put(const Script *script, const char *sql)
{
	script->sink->put(script->sink->arg, sql);
}

static void
put_comment(const Script *script, const char *text)
{
	mgrepl_skipped_put_comment(script->sink, text);
}

/* ---- settings ---- */

static void
append_setting(StringInfo list, const char *name, const char *value)
{
	appendStringInfo(list, "%s(%s, %s)", list->len > 0 ? ", " : "",
					 quote_literal_cstr(name), quote_literal_cstr(value));
}

/* SET would quote a list such as search_path as one name. */
static void
put_settings(const Script *script, const StringInfoData *list)
{
	if (list->len > 0)
		put(script, psprintf("SELECT pg_catalog.count(pg_catalog.set_config(n, v, true)) "
							 "AS settings FROM (VALUES %s) AS s (n, v);", list->data));
}

/* Literals must be read under the settings that they were written with. */
static void
put_row_settings(const Script *script)
{
	static const char *const names[] = {
		"DateStyle", "IntervalStyle", "TimeZone", "extra_float_digits", "array_nulls",
		"xmloption", "lc_monetary"
	};
	StringInfoData list;

	initStringInfo(&list);
	append_setting(&list, "search_path", "pg_catalog, pg_temp");
	append_setting(&list, "row_security", "off");
	for (int i = 0; i < lengthof(names); i++)
		append_setting(&list, names[i], GetConfigOption(names[i], false, false));
	put_settings(script, &list);
}

/* ---- events other than rows ---- */

static char *
read_text(mg_reader *r)
{
	char	   *text = palloc(TEXT_BYTES_MAX);

	mg_read_text(r, text, TEXT_BYTES_MAX);
	return text;
}

/* Only an applier understands this statement (pg/ddl/contents.c), and no row depends on it. */
static bool
is_internal(const char *sql)
{
	static const char start[] = "ALTER TABLE ONLY ";

	return strncmp(sql, start, strlen(start)) == 0 &&
		strstr(sql, " SET (mgrepl.value_for_old_rows = '") != NULL;
}

static void
put_statement(const Script *script, const mg_event *event)
{
	MgStatement *st = palloc0(sizeof(MgStatement));
	StringInfoData list;
	bool		is_conforming = true;

	/* The decoder would halt the node at an unknown version. */
	if (event->len == 0 || event->body[0] > STATEMENT_VERSION_MAX)
		mgrepl_value_damaged("a statement of an unknown format");
	mgrepl_statement_decode(event, st);
	if (is_internal(st->sql))
	{
		put_comment(script, psprintf("Internal: %s", st->sql));
		return;
	}
	initStringInfo(&list);
	for (int i = 0; i < st->n_settings; i++)
	{
		const char *name = st->names[i];

		if (strcmp(name, "standard_conforming_strings") == 0)
			is_conforming = strcmp(st->values[i], "on") == 0;
		if (strchr(name, '.') != NULL ? strncmp(name, "mgrepl.", strlen("mgrepl.")) != 0 :
			GetConfigOption(name, true, false) != NULL)
			append_setting(&list, name, st->values[i]);
	}
	put(script, psprintf("SET LOCAL ROLE %s;", quote_identifier(st->role)));
	put_settings(script, &list);

	/* A client must not split a text whose backslashes it may read in another way. */
	if (!is_conforming || strchr(st->sql, '\\') != NULL)
		put(script, psprintf("DO %s;", quote_literal_cstr(psprintf("BEGIN EXECUTE %s; END",
																   quote_literal_cstr(st->sql)))));
	else
		put(script, psprintf("%s%s;", st->sql, strstr(st->sql, "--") != NULL ? "\n" : ""));
	put(script, "SET LOCAL ROLE NONE;");
	put_row_settings(script);
}

static void
put_pages(const Script *script, Oid oid, mg_reader *r)
{
	(void) mg_read_u64(r);		/* the range of pages */
	put_comment(script, psprintf("If the transaction truncated large object %u, "
								 "that is not repeated.", oid));
	while (!r->bad && mg_reader_left(r) > 0)
	{
		int			item = mg_read_u8(r);
		int64		page = mg_read_u32(r);
		uint32		len = item == ITEM_PAGE ? mg_read_u16(r) : sizeof(uint32);
		const uint8 *bytes = mg_read_bytes(r, len);
		StringInfoData sql;

		if (bytes == NULL || item != ITEM_PAGE)
			continue;
		initStringInfo(&sql);
		appendStringInfo(&sql, "SELECT lo_put(%u, %lld, decode('", oid,
						 (long long) page * LOBLKSIZE);
		mgrepl_skipped_append_hex(&sql, bytes, len);
		appendStringInfoString(&sql, "', 'hex'));");
		put(script, sql.data);
	}
}

static void
put_large_object(const Script *script, mg_reader *r)
{
	Oid			oid = mg_read_u32(r);
	int			kind = mg_read_u8(r);

	if (kind == OBJECT_DROPPED)
		put(script, psprintf("SELECT lo_unlink(%u);", oid));
	else if (kind == OBJECT_CREATED)
	{
		put(script, psprintf("SELECT lo_create(%u);", oid));
		put(script, psprintf("ALTER LARGE OBJECT %u OWNER TO %s;", oid,
							 quote_identifier(read_text(r))));
	}
	else if (kind == OBJECT_PAGES)
		put_pages(script, oid, r);
	else
		r->bad = true;
}

/* setval() could move the sequence back below values that were allocated since. */
static void
put_sequence(const Script *script, mg_reader *r)
{
	char	   *schema;
	char	   *name;

	(void) mg_read_u8(r);
	schema = read_text(r);
	name = read_text(r);
	put_comment(script, psprintf("Not repeated: sequence %s was set to %lld.",
								 quote_qualified_identifier(schema, name),
								 (long long) mg_read_u64(r)));
}

static void
put_notification(const Script *script, mg_reader *r)
{
	const char *channel = quote_identifier(read_text(r));

	put(script, psprintf("NOTIFY %s, %s;", channel, quote_literal_cstr(read_text(r))));
}

static void
put_prepared(const Script *script, mg_reader *r)
{
	int			kind = mg_read_u8(r);

	put_comment(script, psprintf("Not repeated: %s %s%s",
								 kind == PREPARED_BEGIN ? "PREPARE TRANSACTION" :
								 kind == PREPARED_COMMIT ? "COMMIT PREPARED" : "ROLLBACK PREPARED",
								 quote_literal_cstr(read_text(r)),
								 kind == PREPARED_BEGIN ? "; this script commits instead." : ""));
}

/* The other kinds of messages only guide the appliers. */
static void
put_message(const Script *script, mg_reader *r)
{
	int			kind = mg_read_u8(r);

	if (kind == MG_MESSAGE_MARK)
		put_comment(script, psprintf("Not repeated: mark %s.", quote_literal_cstr(read_text(r))));
	else if (kind == MG_MESSAGE_ALLOCATION)
		put_sequence(script, r);
	else if (kind == MG_MESSAGE_LOGICAL)
		put_comment(script, "Not repeated: a logical decoding message.");
}

static void
put_other(const Script *script, const mg_event *event)
{
	MemoryContext caller = MemoryContextSwitchTo(script->scratch);
	mg_reader	r;

	mg_reader_init(&r, event->body, event->len);
	if (event->type == MG_EVENT_STATEMENT)
		put_statement(script, event);
	else if (event->type == MG_EVENT_LARGE_OBJECT)
		put_large_object(script, &r);
	else if (event->type == MG_EVENT_SEQUENCE)
		put_sequence(script, &r);
	else if (event->type == MG_EVENT_NOTIFY)
		put_notification(script, &r);
	else if (event->type == MG_EVENT_PREPARED)
		put_prepared(script, &r);
	else if (event->type == MG_EVENT_MESSAGE)
		put_message(script, &r);
	if (r.bad)
		mgrepl_value_damaged("an event");
	MemoryContextSwitchTo(caller);
	MemoryContextReset(script->scratch);
}

/* ---- parts ---- */

static void
discard(void *arg, const char *sql)
{
}

static void
try_decoding(void *table)
{
	mgrepl_skipped_put_rows(table, &(MgSqlSink) {.put = discard});
}

/* A dry run comes first, so that a part is never written by halves. */
static void
put_part_or_call(const Script *script, MgSkippedTable *table)
{
	ErrorData  *error = mgrepl_try_to_look(try_decoding, table);

	if (error == NULL)
	{
		mgrepl_skipped_put_rows(table, script->sink);
		return;
	}
	if (mgrepl_ddl_may_pass(error))
		mgrepl_rethrow(error);
	put_comment(script, psprintf("These changes cannot be decoded now: %s", error->message));
	mgrepl_skipped_put_raw_rows(table, script->sink);
	put(script, psprintf("SELECT mgrepl.replay_skipped_part(%llu, %d);",
						 (unsigned long long) script->seqno, script->n_parts));
}

static void
end_segment(Script *script)
{
	ListCell   *cell;

	foreach(cell, script->pending)
	{
		MgSkippedTable *table = lfirst(cell);
		MemoryContext caller = MemoryContextSwitchTo(script->scratch);

		script->n_parts++;
		if (script->only_part == 0)
			put_part_or_call(script, table);
		else if (script->only_part == script->n_parts)
			mgrepl_skipped_put_rows(table, script->sink);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(script->scratch);
		list_free_deep(table->events);
		table->events = NIL;
	}
	list_free(script->pending);
	script->pending = NIL;
}

static void
add_to_part(Script *script, const mg_event *event)
{
	for (int i = list_length(script->tables) - 1; i >= 0 && event->len >= sizeof(uint32); i--)
	{
		MgSkippedTable *table = list_nth(script->tables, i);

		if (table->number != mg_load_u32(event->body))
			continue;
		if (table->events == NIL)
			script->pending = lappend(script->pending, table);
		table->events = lappend(table->events,
								memcpy(palloc(sizeof(mg_event)), event, sizeof(mg_event)));
		return;
	}
	mgrepl_value_damaged("a row of a table that was not named");
}

/* As in an applier, these events do not end a segment. */
static bool
is_beside_rows(const mg_event *event)
{
	return event->type == MG_EVENT_NOTIFY || event->type == MG_EVENT_LOCK ||
		mgrepl_logical_message_is(event);
}

static void
take_event(Script *script, const mg_event *event)
{
	if (event->type == MG_EVENT_RELATION)
	{
		MgSkippedTable *table = mgrepl_skipped_read_table(event);

		if (table->flags & MG_RELATION_BARRIER)
			end_segment(script);
		script->tables = lappend(script->tables, table);
	}
	else if (event->type == MG_EVENT_INSERT || event->type == MG_EVENT_UPDATE ||
			 event->type == MG_EVENT_DELETE)
	{
		/* A part changes each row only once. */
		if (event->len >= MG_ROW_HEAD_BYTES &&
			(event->body[MG_ROW_HEAD_BYTES - 1] & MG_ROW_FOLLOWS))
			end_segment(script);
		add_to_part(script, event);
	}
	else if (event->type == MG_EVENT_TRUNCATE)
	{
		end_segment(script);
		add_to_part(script, event);
		end_segment(script);
	}
	else
	{
		if (!is_beside_rows(event))
			end_segment(script);
		if (script->only_part == 0)
			put_other(script, event);
	}
}

static void
take_events(Script *script, const mg_writeset *ws)
{
	mg_event	event;

	script->scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl skipped writeset",
											ALLOCSET_DEFAULT_SIZES);
	for (uint64 at = 0; mg_writeset_next_event(ws, &at, &event);)
	{
		CHECK_FOR_INTERRUPTS();
		take_event(script, &event);
	}
	end_segment(script);
	MemoryContextDelete(script->scratch);
}

void
mgrepl_skipped_put_script(const mg_writeset *ws, mg_seqno seqno, const MgSqlSink *sink)
{
	Script		script = {.sink = sink,.seqno = seqno};

	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
		put_comment(&script, psprintf("Skipped writeset %llu", (unsigned long long) seqno));
		put(&script, "BEGIN;");
		put(&script, "SET LOCAL session_replication_role = replica;");
		put_row_settings(&script);
		take_events(&script, ws);
		put(&script, "COMMIT;");
	}
	MG_END_RUN();
}

void
mgrepl_skipped_put_part(const mg_writeset *ws, int part, const MgSqlSink *sink)
{
	Script		script = {.sink = sink,.only_part = part};

	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
		if (part > 0)
			take_events(&script, ws);
	}
	MG_END_RUN();
	if (part <= 0 || part > script.n_parts)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the writeset has no part %d", part),
				 errhint("Run the output of mgrepl.skipped_writeset_sql().")));
}
