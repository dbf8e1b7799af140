/*
 * pg/ddl/reconcile/digest.c - do the nodes have the same result after a statement?
 *
 * A replicated statement runs again on every other node, and can have another result there.  So
 * two messages follow each statement:
 *
 * 1. MG_MESSAGE_RESULT describes everything that the statement has changed (result.c), and decides
 *	  about a difference.  Logs of releases before 1.3 lack it, so their results are not compared.
 * 2. MG_MESSAGE_DEFINITIONS lists the new objects whose names PostgreSQL can generate.  An applier
 *	  uses it to give them the origin's names (names.c).  Earlier releases have listed other objects
 *	  too, which are ignored.
 *
 * In a trial, a difference is an error and refuses the transaction.  At the writeset's seqno it is
 * counted and logged, because an error would remove the node or undo the commit.  Verification then
 * decides whether the node's privileges are wrong.  But if this machine's time zones or locales can
 * be the cause, the node waits (pg/writeset/environment.h).  A damaged node leaves, because the
 * origin need not have waited for its trial.
 *
 * Second event body: u8 MG_MESSAGE_DEFINITIONS, u16 major version of PostgreSQL,
 * u16 number of objects, for each: text type, u8 n and texts of its name, u8 n and
 * texts of its arguments (as pg_get_object_address takes them), text column ("":
 * the whole), u8 1 if the object is new, u64 hash.  Versions may word a definition
 * differently: between two of them only the names are compared.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_statistic_ext.h"
#include "nodes/pg_list.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/partcache.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "core/buf.h"
#include "pg/catalog/ddl_definition.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/digest.h"
#include "pg/ddl/reconcile/names.h"
#include "pg/ddl/reconcile/references.h"
#include "pg/ddl/reconcile/result.h"
#include "pg/ddl/reconcile/versions.h"
#include "pg/node/counters.h"
#include "pg/node/damage.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/storage/history.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/environment.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/message_kinds.h"

#define FIRST_ROOM		256		/* of MgTouched.objects */

bool		mgrepl_digest_expects_difference = false;
bool		mgrepl_digest_skips_result = false;

/* Of the innermost statement that runs; NULL: none. */
static MgTouched *touched = NULL;

/* In an applier: since definitions were compared last, in this transaction. */
static MgTouched applied;
static LocalTransactionId applied_in;

/* In an applier: the MG_MESSAGE_RESULT that has just preceded, in the memory of the writeset */
static mg_reader result;
static bool has_result = false;
static bool is_by_result = false;	/* the current comparison has it */

/* In an applier: the record of changes awaits its comparison. */
static bool is_recording = false;

/* ---- what a statement touches ---- */

void
mgrepl_digest_begin(MgTouched *t)
{
	t->outer = touched;
	t->overtaken = false;
	t->is_captured = false;
	t->rows_travel = false;
	t->constraints = NIL;
	t->n = 0;
	t->room = FIRST_ROOM;
	t->objects = palloc(t->room * sizeof(ObjectAddress));
	if (t->outer == NULL)
		mgrepl_changes_begin();
	touched = t;
}

void
mgrepl_digest_end(MgTouched *t)
{
	if (touched != t)
		return;
	touched = t->outer;
	if (touched == NULL)
		mgrepl_changes_end();
}

/* Also what tries that failed have made, which is gone. */
void
mgrepl_digest_begin_applied(void)
{
	if (applied.objects == NULL)
	{
		applied.objects = MemoryContextAlloc(TopMemoryContext, FIRST_ROOM * sizeof(ObjectAddress));
		applied.room = FIRST_ROOM;
	}
	if (applied_in != MgProcLxid(MyProc))
		applied.n = 0;
	if (applied_in != MgProcLxid(MyProc) || !is_recording)
		mgrepl_changes_begin();
	is_recording = true;
	has_result = false;
	applied_in = MgProcLxid(MyProc);
	touched = &applied;
}

static bool
may_get_name(Oid class)
{
	return class == RelationRelationId || class == ConstraintRelationId || class == StatisticExtRelationId;
}

/* From object_access_hook, while catalogs are being changed: notes, and looks at nothing. */
void
mgrepl_digest_note(Oid class, Oid object, int subid, bool is_new)
{
	if (touched == NULL)
		return;
	mgrepl_changes_note(class, object, subid, is_new);
	if (!is_new || subid != 0 || !may_get_name(class))
		return;
	if (class == ConstraintRelationId && touched != &applied)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);

		touched->constraints = lappend_oid(touched->constraints, object);
		MemoryContextSwitchTo(caller);
	}

	/* A further attempt of an applier can use an OID again.  The search must not be quadratic. */
	for (int i = 0; i < Min(touched->n, FIRST_ROOM); i++)
		if (touched->objects[i].classId == class && touched->objects[i].objectId == object)
			return;
	if (touched->n == MG_TOUCHED_MAX)
		return;
	if (touched->n == touched->room)
	{
		touched->objects = repalloc(touched->objects, 2 * touched->room * sizeof(ObjectAddress));
		touched->room *= 2;
	}
	ObjectAddressSet(touched->objects[touched->n], class, object);
	touched->n++;
}

/* Everything that changes how PostgreSQL words a definition. */
static void
pin_settings(void)
{
	static const char *const pinned[][2] = {
		{"search_path", "pg_catalog"}, {"DateStyle", "ISO, YMD"}, {"IntervalStyle", "postgres"}, {"TimeZone", "UTC"},
		{"extra_float_digits", "1"}, {"bytea_output", "hex"}, {"quote_all_identifiers", "off"}, {"lc_monetary", "C"},
		{"standard_conforming_strings", "on"},
	};

	for (int i = 0; i < lengthof(pinned); i++)
		mgrepl_run_set(pinned[i][0], pinned[i][1]);
}

/* ---- the origin ---- */

static void
put_texts(mg_buf *to, List *texts)
{
	ListCell   *lc;

	mg_buf_put_u8(to, (uint8_t) list_length(texts));
	foreach(lc, texts)
		mg_buf_put_text(to, lfirst(lc));
}

/* Returns false for an object that is gone, temporary, or of another kind of relation. */
static bool
put_object(mg_buf *to, const ObjectAddress *object)
{
	char	   *type = getObjectTypeDescription(object, true);
	List	   *name = NIL;
	List	   *args = NIL;

	if (type == NULL || !mgrepl_digest_has_wording(object) ||
		getObjectIdentityParts(object, &name, &args, true) == NULL || name == NIL ||
		strncmp(linitial(name), "pg_", strlen("pg_")) == 0)
		return false;
	mg_buf_put_text(to, type);
	put_texts(to, name);
	put_texts(to, args);
	mg_buf_put_text(to, "");
	mg_buf_put_u8(to, true);
	mg_buf_put_u64(to, mgrepl_digest_of(object));
	return true;
}

void
mgrepl_digest_capture(MgTouched *t)
{
	static mg_buf objects;		/* kept, so that an error leaks nothing */
	static mg_buf body;
	uint16		n;

	mgrepl_digest_end(t);
	if (t->is_captured)
		return;
	t->is_captured = true;
	CommandCounterIncrement();

	/* Rows can change between a nested statement and the end of the outermost one. */
	if (t->outer == NULL && !t->overtaken && !t->rows_travel)
		mgrepl_changes_hash_contents();
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		pin_settings();
		PushActiveSnapshot(GetLatestSnapshot());	/* also under REPEATABLE READ: what has just been made */
		mg_buf_reset(&objects);
		n = 0;

		/* An applier forgets its new objects at each comparison, also that of a nested statement. */
		for (int i = 0; i < t->n && !t->overtaken; i++)
			n += put_object(&objects, &t->objects[i]);
		mgrepl_result_capture(t->outer != NULL);
		PopActiveSnapshot();
	}
	MG_END_RUN();
	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_DEFINITIONS);
	mg_buf_put_u16(&body, MG_PG_MAJOR);
	mg_buf_put_u16(&body, n);
	mg_buf_put(&body, objects.data, objects.len);
	mgrepl_capture_message(&body);
	for (MgTouched *outer = t->outer; outer != NULL; outer = outer->outer)
		outer->overtaken = true;

	/* By now they have the origin's names everywhere. */
	mgrepl_ddl_capture_references(t->constraints);
}

/* ---- the applier ---- */

static List *
read_texts(mg_reader *r)
{
	int			n = mg_read_u8(r);
	char	   *text = palloc(UINT16_MAX + 1);
	List	   *list = NIL;

	for (int i = 0; i < n && !r->bad; i++)
	{
		mg_read_text(r, text, UINT16_MAX + 1);
		list = lappend(list, pstrdup(text));
	}
	pfree(text);
	return list;
}

static List *
read_definitions(mg_reader *r, bool *same_version)
{
	List	   *definitions = NIL;
	int			n;

	*same_version = mg_read_u16(r) == MG_PG_MAJOR;
	n = mg_read_u16(r);
	for (int i = 0; i < n && !r->bad; i++)
	{
		MgDefinition *d = palloc0(sizeof(MgDefinition));
		char		column[NAMEDATALEN];
		bool		is_new;

		mg_read_text(r, d->type, sizeof(d->type));
		d->name = read_texts(r);
		(void) read_texts(r);
		mg_read_text(r, column, sizeof(column));
		is_new = mg_read_u8(r) != 0;
		d->hash = mg_read_u64(r);
		d->result = is_by_result ? &result : NULL;

		/* From PostgreSQL 18 on each NOT NULL is one, too. */
		if (is_new && column[0] == '\0' &&
			(*same_version || strcmp(d->type, "table constraint") != 0))
			definitions = lappend(definitions, d);
	}
	if (!mg_reader_done(r))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not decode list of object definitions")));
	return definitions;
}

static void
take_names(List *definitions, bool same_version)
{
	mgrepl_ddl_take_names(&applied, definitions, same_version);
}

typedef struct Attempt
{
	void		(*what) (List *definitions, bool same_version);
	mg_reader	r;
} Attempt;

static void
read_and_do(void *arg)
{
	Attempt    *attempt = arg;

	MG_RUN_WITH_SETTINGS(0);
	{
		bool		same_version;
		List	   *definitions = read_definitions(&attempt->r, &same_version);

		pin_settings();
		PushActiveSnapshot(GetLatestSnapshot());
		attempt->what(definitions, same_version);
		PopActiveSnapshot();
	}
	MG_END_RUN();
}

static void
compare_result(List *definitions, bool same_version)
{
	mgrepl_result_compare(result);
}

static void
compare_names(List *definitions, bool same_version)
{
	if (mgrepl_ddl_names_differ(&applied, definitions, same_version))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_OBJECT_DEFINITION),
				 errmsg("a new object has a different name on this node")));
}

/* The usual case needs one subtransaction, whose cost grows with the size of the transaction. */
static void
compare_both(List *definitions, bool same_version)
{
	compare_names(definitions, same_version);
	mgrepl_result_compare(result);
}

/* NULL, or why it has failed.  A comparison keeps no locks: it takes one for each object, which the origin need not have. */
static ErrorData *
try_with(void (*what) (List *definitions, bool same_version), mg_reader r)
{
	Attempt		attempt = {what, r};
	ErrorData  *error = what == take_names ? mgrepl_try(read_and_do, &attempt) : mgrepl_try_to_look(read_and_do, &attempt);

	if (error != NULL && mgrepl_ddl_may_pass(error))
		mgrepl_rethrow(error);
	return error;
}

void
mgrepl_digest_note_result(const mg_reader *r)
{
	result = *r;
	has_result = true;
}

/* Between major versions only names are compared, so a wrong value would go unnoticed. */
static void
require_comparable(mg_reader r)
{
	int			origin_major = mg_read_u16(&r);

	mgrepl_versions_check(origin_major);
	if (mgrepl_environment_difference() != NULL && origin_major != MG_PG_MAJOR)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot compare the result with that of another major version"),
				 errhint("Install the same time zone data and locales on all nodes.")));
}

void
mgrepl_digest_compare(const mg_reader *r)
{
	bool		is_nested = has_result && mgrepl_result_is_nested(result);
	bool		is_compared = has_result && !is_nested && !mgrepl_digest_skips_result;
	bool		must_agree = mgrepl_is_damaged() && !mgrepl_digest_expects_difference;
	ErrorData  *error;

	is_by_result = has_result;
	has_result = false;
	mgrepl_digest_expects_difference = false;
	mgrepl_digest_skips_result = false;

	/* No statement has run here if the origin's has done nothing. */
	mgrepl_digest_begin_applied();
	if (!is_nested)
	{
		mgrepl_changes_end();
		is_recording = false;
	}
	error = try_with(is_compared ? compare_both : compare_names, *r);
	if (error != NULL)
	{
		(void) try_with(take_names, *r);
		error = is_compared ? try_with(compare_result, *r) : NULL;
	}
	applied.n = 0;
	require_comparable(*r);
	if (error == NULL)
		return;
	if (!mgrepl_in_trial())
		mgrepl_environment_suspect_release();
	else if (mgrepl_environment_difference() == NULL)
		mgrepl_trial_differs = true;
	if (mgrepl_in_trial() || mgrepl_environment_difference() != NULL || must_agree)
		mgrepl_rethrow(error);
	mgrepl_count(MG_COUNTER_DEFINITIONS_DIFFER, 1);
	mgrepl_history_note(MG_HISTORY_JUST_DEVIATED);
	ereport(LOG,
			(errmsg("mgrepl: object definitions differ from those on the node where a replicated statement was run: %s",
					error->message),
			 errhint("Compare the output of pg_dump --schema-only on both nodes and fix this node with mgrepl.replicate set to off, or call mgrepl.rebuild().")));
	FreeErrorData(error);
}
