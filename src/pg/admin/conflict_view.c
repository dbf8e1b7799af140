/*
 * pg/admin/conflict_view.c - the rows of mgrepl.conflicts and mgrepl.stat_conflicts.
 *
 * Keys follow the rules of PostgreSQL's own error details, and statements those of
 * pg_stat_activity.  Privileges are checked when the view is read.
 *
 * The catalogs of other databases are out of reach.  Their rows have no OID and no key, and the
 * stored name of the table is treated like a statement.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/partition.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/rls.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "pg/conflict/conflict_log.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/util/compat.h"
#include "pg/util/recode.h"

#define HIDDEN	"<insufficient privilege>"

PG_FUNCTION_INFO_V1(mgrepl_conflict_rows);
PG_FUNCTION_INFO_V1(mgrepl_conflict_count_rows);

enum
{
	COL_AT, COL_KIND, COL_RELID, COL_TABLE, COL_KEY, COL_WINNER, COL_SEQNO, COL_PID, COL_ROLE,
	COL_APPLICATION, COL_STATEMENT, COL_DATABASE, COL_COUNT
};

typedef struct Key
{
	MgConflictSubject *subject;
	MemoryContext context;
	char	   *text;			/* NULL: not shown */
} Key;

/* May the current user read the key's columns through this table or partition ancestor? */
static bool
may_read(const MgConflictSubject *subject, Oid relid)
{
	if (check_enable_rls(relid, InvalidOid, true) == RLS_ENABLED ||
		!DatumGetBool(DirectFunctionCall2(has_schema_privilege_id,
										  ObjectIdGetDatum(get_rel_namespace(relid)),
										  CStringGetTextDatum("USAGE"))))
		return false;
	if (pg_class_aclcheck(relid, GetUserId(), ACL_SELECT) == ACLCHECK_OK)
		return true;
	for (int i = 0; i < subject->n_columns; i++)
	{
		char	   *name = get_attname(subject->relid, subject->attnums[i], false);

		if (pg_attribute_aclcheck(relid, get_attnum(relid, name), GetUserId(),
								  ACL_SELECT) != ACLCHECK_OK)
			return false;
	}
	return true;
}

/* Do the stored datums still fit the columns?  A user-defined type can change with a rewrite. */
static bool
is_current(const MgConflictSubject *subject)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(subject->relid));
	bool		same_file;

	if (!HeapTupleIsValid(tuple))
		return false;
	same_file = ((Form_pg_class) GETSTRUCT(tuple))->relfilenode == subject->file;
	ReleaseSysCache(tuple);
	for (int i = 0; i < subject->n_columns; i++)
		if (get_atttype(subject->relid, subject->attnums[i]) != subject->types[i] ||
			(!same_file && subject->types[i] >= FirstNormalObjectId))
			return false;
	return true;
}

static char *
value_text(MgConflictSubject *subject, int i)
{
	char	   *at;
	Oid			output;
	bool		unused;

	if (subject->offsets[i] < 0)
		return subject->offsets[i] == MG_CONFLICT_NULL ? "null" : "...";
	at = subject->values + subject->offsets[i];
	getTypeOutputInfo(subject->types[i], &output, &unused);
	return OidOutputFunctionCall(output, datumRestore(&at, &unused));
}

static void
format_key(void *arg)
{
	Key		   *key = arg;
	MgConflictSubject *subject = key->subject;
	StringInfoData names;
	StringInfoData values;
	ListCell   *cell;
	bool		allowed;

	if (!is_current(subject))
		return;
	allowed = may_read(subject, subject->relid);
	if (!allowed && get_rel_relispartition(subject->relid))
		foreach(cell, get_partition_ancestors(subject->relid))
			allowed |= may_read(subject, lfirst_oid(cell));
	if (!allowed)
		return;
	initStringInfo(&names);
	initStringInfo(&values);
	for (int i = 0; i < subject->n_columns; i++)
	{
		appendStringInfo(&names, "%s%s", i > 0 ? ", " : "",
						 quote_identifier(get_attname(subject->relid, subject->attnums[i], false)));
		appendStringInfo(&values, "%s%s", i > 0 ? ", " : "", value_text(subject, i));
	}
	key->text = MemoryContextStrdup(key->context, psprintf("(%s)=(%s)", names.data, values.data));
}

static char *
key_text(MgConflictSubject *subject)
{
	Key			key = {.subject = subject,.context = CurrentMemoryContext};
	ErrorData  *error = subject->n_columns > 0 ? mgrepl_try_to_look(format_key, &key) : NULL;

	/* For example, an enum label that was rolled back has no text. */
	if (error != NULL && error->sqlerrcode == ERRCODE_QUERY_CANCELED)
		mgrepl_rethrow(error);
	return key.text;
}

/* An empty text is null.  The stored text may end in the middle of a character. */
static void
set_text(Datum *values, bool *nulls, int column, const char *text)
{
	int			len = text != NULL ? (int) strlen(text) : 0;

	nulls[column] = len == 0;
	if (len > 0)
		values[column] = PointerGetDatum(cstring_to_text_with_len(text,
			pg_encoding_verifymbstr(GetDatabaseEncoding(), text, len)));
}

static const char *
table_name(Oid database, Oid relid, const char *stored, bool visible)
{
	char	   *name;
	char	   *schema;

	if (database != MyDatabaseId)
		return visible ? mgrepl_recode(stored, database) : HIDDEN;
	name = get_rel_name(relid);
	schema = get_namespace_name(get_rel_namespace(relid));
	return name != NULL && schema != NULL ? quote_qualified_identifier(schema, name) : stored;
}

Datum
mgrepl_conflict_rows(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	MgConflict *all = palloc(MGREPL_CONFLICTS_MAX * sizeof(MgConflict));
	int			n;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	n = mgrepl_in_database() ? mgrepl_conflict_list(all) : 0;
	for (MgConflict *entry = all; entry < all + n; entry++)
	{
		Datum		values[COL_COUNT] = {0};
		bool		nulls[COL_COUNT] = {0};
		bool		visible = has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_STATS) ||
			has_privs_of_role(GetUserId(), entry->role);
		bool		is_here = entry->database == MyDatabaseId;

		values[COL_AT] = TimestampTzGetDatum(entry->at);
		set_text(values, nulls, COL_KIND, entry->at_certification ? "certification" : "abort");
		values[COL_RELID] = ObjectIdGetDatum(entry->subject.relid);
		nulls[COL_RELID] = !is_here || !OidIsValid(entry->subject.relid);
		set_text(values, nulls, COL_TABLE,
				 table_name(entry->database, entry->subject.relid, entry->subject.name, visible));
		set_text(values, nulls, COL_KEY, is_here ? key_text(&entry->subject) : NULL);
		set_text(values, nulls, COL_WINNER, entry->winner);
		values[COL_SEQNO] = Int64GetDatum((int64) entry->seqno);
		nulls[COL_SEQNO] = entry->seqno == 0;
		values[COL_PID] = Int32GetDatum(entry->pid);
		set_text(values, nulls, COL_ROLE, GetUserNameFromId(entry->role, true));
		set_text(values, nulls, COL_APPLICATION, entry->application);
		set_text(values, nulls, COL_STATEMENT,
				 visible ? mgrepl_recode(entry->statement, entry->database) : HIDDEN);
		set_text(values, nulls, COL_DATABASE, mgrepl_recode_database_name(entry->database));
		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	return (Datum) 0;
}

Datum
mgrepl_conflict_count_rows(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	MgConflictCount *all = palloc(MGREPL_CONFLICT_TABLES_MAX * sizeof(MgConflictCount));
	bool		visible = has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_STATS);
	int			n;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	n = mgrepl_in_database() ? mgrepl_conflict_counts(all, MGREPL_CONFLICT_TABLES_MAX) : 0;
	for (const MgConflictCount *count = all; count < all + n; count++)
	{
		Datum		values[] = {
			ObjectIdGetDatum(count->relid), 0, Int64GetDatum((int64) count->cert_failures),
			Int64GetDatum((int64) count->bf_aborts), TimestampTzGetDatum(count->last_at), 0
		};
		bool		nulls[lengthof(values)] = {
			count->database != MyDatabaseId || !OidIsValid(count->relid)
		};

		set_text(values, nulls, 1, table_name(count->database, count->relid, count->name, visible));
		set_text(values, nulls, 5, mgrepl_recode_database_name(count->database));
		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	return (Datum) 0;
}
