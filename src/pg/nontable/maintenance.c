/*
 * pg/nontable/maintenance.c - see maintenance.h.
 *
 * Event bodies (MESSAGE):
 *
 *	 u8 MG_MESSAGE_ANALYZE, u16 statistics target, text schema, text name
 *	 u8 MG_MESSAGE_MAINTENANCE, u8 MgTaskKind, u16 options, u64 began, u32 pages, u8 is_toast,
 *		text settings, text schema, text name
 *
 * Both sides use the names as of the commit, because a transaction may rename what it has analyzed.
 * The name of a TOAST table differs between nodes, so it is sent as its main table with is_toast.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/defrem.h"
#include "nodes/makefuncs.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/condition/gate.h"
#include "pg/condition/store.h"
#include "pg/node/donor.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/nontable/maintenance.h"
#include "pg/submit/stall_guard.h"
#include "pg/util/session.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

typedef struct Request
{
	MgTaskKey	key;			/* an applier has the names instead of relid */
	MgTaskRequest request;
	const char *settings;
	bool		is_toast;
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];
} Request;

static List *requests = NIL;	/* of the current transaction */

/* ---- options and settings ---- */

/* The position of each entry is its bit in a message, so new ones go to the end. */
static const struct
{
	const char *name;
	const char *value;
}			vacuum_options[] = {
	{"freeze", "on"}, {"disable_page_skipping", "on"}, {"index_cleanup", "on"},
	{"index_cleanup", "off"}, {"truncate", "on"}, {"truncate", "off"}, {"process_toast", "off"}
};

/* Functions that are wrongly declared IMMUTABLE often depend on these.  Their order is sent. */
static const char *const value_settings[] = {
	"TimeZone", "timezone_abbreviations", "DateStyle", "IntervalStyle", "extra_float_digits",
	"bytea_output", "default_text_search_config", "lc_monetary", "lc_numeric", "lc_time",
	"array_nulls", "xmlbinary", "xmloption", "quote_all_identifiers", "transform_null_equals",
	"standard_conforming_strings"
};

/* INDEX_CLEANUP also accepts "auto", and that is its meaning without a value. */
static const char *
value_of(DefElem *option)
{
	if (strcmp(option->defname, "index_cleanup") == 0 &&
		(option->arg == NULL || pg_strcasecmp(defGetString(option), "auto") == 0))
		return "auto";
	return defGetBoolean(option) ? "on" : "off";
}

uint16
mgrepl_vacuum_options_encode(const List *options)
{
	uint16		bits = 0;
	ListCell   *cell;

	foreach(cell, options)
		for (size_t i = 0; i < lengthof(vacuum_options); i++)
		{
			DefElem    *option = lfirst_node(DefElem, cell);

			if (strcmp(option->defname, vacuum_options[i].name) != 0)
				continue;
			if (strcmp(value_of(option), vacuum_options[i].value) == 0)
				bits |= 1U << i;
			else
				bits &= ~(1U << i);
		}
	return bits;
}

List *
mgrepl_vacuum_options_decode(uint16 bits)
{
	List	   *options = NIL;

	for (size_t i = 0; i < lengthof(vacuum_options); i++)
		if ((bits & (1U << i)) != 0)
		{
			Node	   *value = (Node *) makeString(pstrdup(vacuum_options[i].value));

			options = lappend(options, makeDefElem(pstrdup(vacuum_options[i].name), value, -1));
		}
	return options;
}

char *
mgrepl_maintenance_settings(void)
{
	StringInfoData text;

	initStringInfo(&text);
	for (size_t i = 0; i < lengthof(value_settings); i++)
	{
		const char *value = GetConfigOption(value_settings[i], false, false);

		if (strchr(value, '\n') != NULL)
			return NULL;
		appendStringInfo(&text, "%s%s", i > 0 ? "\n" : "", value);
	}
	return text.len < MG_TASK_SETTINGS_BYTES ? text.data : NULL;
}

void
mgrepl_maintenance_take_settings(const char *settings)
{
	char	   *rest = settings[0] != '\0' ? pstrdup(settings) : NULL;

	for (size_t i = 0; i < lengthof(value_settings) && rest != NULL; i++)
		mgrepl_session_override(value_settings[i], strsep(&rest, "\n"));
}

/* ---- the requests of a transaction ---- */

static void
forget_requests(void *arg)
{
	requests = NIL;
}

static void
add_request(const Request *request)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	Request    *copy = palloc(sizeof(Request));

	if (requests == NIL)
	{
		MemoryContextCallback *callback = palloc0(sizeof(MemoryContextCallback));

		callback->func = forget_requests;
		MemoryContextRegisterResetCallback(TopTransactionContext, callback);
	}
	*copy = *request;
	copy->settings = pstrdup(request->settings);
	requests = lappend(requests, copy);
	MemoryContextSwitchTo(caller);
}

/* ---- in a session ---- */

/* Maintenance of a node that is out of service must neither fail nor wait. */
const char *
mgrepl_maintenance_obstacle(void)
{
	MgConditionSet conditions = mgrepl_conditions_raised() | mgrepl_conditions_elsewhere();

	if (mgrepl_donor_is_desynced())
		return "This node is desynced.";
	if (!mgrepl_node_serves() || !mgrepl_node_may(MG_SERVE_WRITES))
		return "This node cannot write to the cluster at present.";
	if ((conditions & MG_COND_BIT(MG_COND_XID_LIMIT)) != 0)
		return "A node is too close to transaction ID wraparound.";
	if (!mgrepl_stall_guard_permits_message())
		return "The database is closed on most nodes.";
	return NULL;
}

void
mgrepl_maintenance_request(MgTaskKey key, MgTaskRequest request, bool is_toast,
						   const char *settings)
{
	add_request(&(Request) {.key = key,.request = request,.is_toast = is_toast,
				.settings = settings});
}

static void
put_command(mg_buf *body, const Request *request)
{
	if (request->key.kind == MG_TASK_ANALYZE)
	{
		mg_buf_put_u8(body, MG_MESSAGE_ANALYZE);
		mg_buf_put_u16(body, request->request.target);
		return;
	}
	mg_buf_put_u8(body, MG_MESSAGE_MAINTENANCE);
	mg_buf_put_u8(body, (uint8) request->key.kind);
	mg_buf_put_u16(body, request->key.options);
	mg_buf_put_u64(body, request->request.began);
	mg_buf_put_u32(body, request->request.pages);
	mg_buf_put_u8(body, request->is_toast);
	mg_buf_put_text(body, request->settings);
}

void
mgrepl_maintenance_capture(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	ListCell   *cell;

	if (likely(requests == NIL) || mgrepl_maintenance_obstacle() != NULL)
		return;
	foreach(cell, requests)
	{
		const Request *request = lfirst(cell);
		const char *schema = get_namespace_name(get_rel_namespace(request->key.relid));
		const char *name = get_rel_name(request->key.relid);

		if (schema == NULL || name == NULL)
			continue;
		mg_buf_reset(&body);
		put_command(&body, request);
		mg_buf_put_text(&body, schema);
		mg_buf_put_text(&body, name);
		mgrepl_capture_message(&body);
	}
}

/* ---- in an applier ---- */

void
mgrepl_maintenance_apply(int message, mg_reader *r)
{
	char		settings[MG_TASK_SETTINGS_BYTES] = "";
	Request		request = {.key.kind = MG_TASK_ANALYZE,.settings = settings};

	if (message == MG_MESSAGE_ANALYZE)
		request.request.target = mg_read_u16(r);
	else
	{
		request.key.kind = mg_read_u8(r);
		request.key.options = mg_read_u16(r);
		request.request.began = mg_read_u64(r);
		request.request.pages = mg_read_u32(r);
		request.is_toast = mg_read_u8(r) != 0;
		mg_read_text(r, settings, sizeof(settings));
	}
	mg_read_text(r, request.schema, sizeof(request.schema));
	mg_read_text(r, request.name, sizeof(request.name));
	if (r->bad)
		mgrepl_value_damaged("a request to repeat maintenance");

	/* A later release may send other kinds. */
	if (request.key.kind <= MG_TASK_REINDEX)
		add_request(&request);
}

/* Returns InvalidOid if this node lacks the relation. */
static Oid
find_relation(const Request *request)
{
	Oid			schema = get_namespace_oid(request->schema, true);
	Oid			relid = get_relname_relid(request->name, schema);
	HeapTuple	tuple;

	if (!request->is_toast)
		return relid;
	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	relid = ((Form_pg_class) GETSTRUCT(tuple))->reltoastrelid;
	ReleaseSysCache(tuple);
	return relid;
}

void
mgrepl_maintenance_at_turn(uint64 seqno)
{
	int			skipped = 0;
	ListCell   *cell;

	if (likely(requests == NIL))
		return;
	AcceptInvalidationMessages();
	foreach(cell, requests)
	{
		Request    *request = lfirst(cell);

		request->key.database = mgrepl_database_number();
		request->key.relid = find_relation(request);
		request->request.seqno = seqno;
		if (OidIsValid(request->key.relid) &&
			!mgrepl_task_add(request->key, request->request, request->settings))
			skipped++;
	}
	if (skipped > 0)
		ereport(LOG,
				(errmsg("mgrepl: too many relations are waiting for maintenance, skipping %d",
						skipped),
				 errhint("Run the other node's ANALYZE, VACUUM or REINDEX on this node.")));
	mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
}
