/*
 * pg/groups/schema/keys_once.c - see keys_once.h.
 *
 * The executor caches the functions of a table's triggers for one statement.  This file puts a
 * wrapper of PostgreSQL's check into that cache.  A server that ignored the entry would only check
 * every row.
 */
#include "pg/groups/schema/keys_once.h"

#include "access/tableam.h"
#include "commands/trigger.h"
#include "utils/datum.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

/* Longer values, and those beyond this number, are checked for each row. */
#define VALUE_BYTES_MAX		96
#define VALUES_MAX			100000

/* One foreign key in one statement.  It is kept in fn_extra of the trigger's function. */
typedef struct Checks
{
	const ForeignKeyCacheInfo *key;
	HTAB	   *passed;			/* the values whose referenced rows are locked */
} Checks;

static bool check_keys_once = false;

void
mgrepl_keys_once_define(void)
{
	DefineCustomBoolVariable("mgrepl.check_keys_once",
							 "Checks each value of a foreign key once for a statement.", NULL,
							 &check_keys_once, false, PGC_USERSET,
							 GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE,
							 NULL, NULL, NULL);
}

/* Writes the row's columns of the key into "value".  Returns false if they do not fit. */
static bool
serialize_value(const ForeignKeyCacheInfo *key, TupleTableSlot *row, char *value)
{
	char	   *end = value;

	for (int i = 0; i < key->nkeys; i++)
	{
		Form_pg_attribute column = TupleDescAttr(row->tts_tupleDescriptor, key->conkey[i] - 1);
		bool		is_null;
		Datum		datum = slot_getattr(row, key->conkey[i], &is_null);
		Size		bytes = datumEstimateSpace(datum, is_null, column->attbyval, column->attlen);

		if ((Size) (end - value) + bytes > VALUE_BYTES_MAX)
			return false;
		datumSerialize(datum, is_null, column->attbyval, column->attlen, &end);
	}
	return true;
}

static Datum
check_once(PG_FUNCTION_ARGS)
{
	const Checks *checks = fcinfo->flinfo->fn_extra;
	const TriggerData *event = (TriggerData *) fcinfo->context;
	char		value[VALUE_BYTES_MAX] = {0};
	bool		is_live;
	Datum		result;

	if (!serialize_value(checks->key, event->tg_trigslot, value))
		return RI_FKey_check_ins(fcinfo);
	if (hash_search(checks->passed, value, HASH_FIND, NULL) != NULL)
		return PointerGetDatum(NULL);

	/* PostgreSQL does not check a row that a trigger has deleted or updated meanwhile. */
	is_live = table_tuple_satisfies_snapshot(event->tg_relation, event->tg_trigslot, SnapshotSelf);
	result = RI_FKey_check_ins(fcinfo);
	if (is_live && hash_get_num_entries(checks->passed) < VALUES_MAX)
		(void) hash_search(checks->passed, value, HASH_ENTER, NULL);
	return result;
}

static void
wrap_check(FmgrInfo *function, const ForeignKeyCacheInfo *key)
{
	Checks	   *checks = palloc(sizeof(Checks));
	HASHCTL		layout = {
		.keysize = VALUE_BYTES_MAX, .entrysize = VALUE_BYTES_MAX, .hcxt = CurrentMemoryContext
	};

	checks->key = key;
	checks->passed = hash_create("mgrepl checked keys", 256, &layout,
								 HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	fmgr_info(F_RI_FKEY_CHECK_INS, function);
	function->fn_addr = check_once;
	function->fn_extra = checks;
}

static void
wrap_checks_of(const ResultRelInfo *table)
{
	List	   *keys = copyObjectImpl(RelationGetFKeyList(table->ri_RelationDesc));
	ListCell   *cell;

	for (int i = 0; table->ri_TrigDesc != NULL && i < table->ri_TrigDesc->numtriggers; i++)
	{
		const Trigger *trigger = &table->ri_TrigDesc->triggers[i];

		foreach(cell, keys)
		{
			const ForeignKeyCacheInfo *key = lfirst(cell);

			if (trigger->tgfoid == F_RI_FKEY_CHECK_INS && trigger->tgconstraint == key->conoid)
				wrap_check(&table->ri_TrigFunctions[i], key);
		}
	}
}

void
mgrepl_keys_once_watch(const QueryDesc *query)
{
	MemoryContext caller;
	ListCell   *cell;

	if (!check_keys_once)
		return;
	caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
	foreach(cell, query->estate->es_opened_result_relations)
		wrap_checks_of(lfirst(cell));
	MemoryContextSwitchTo(caller);
}
