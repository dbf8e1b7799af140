/*
 * pg/gather/relation_names.c - see relation_names.h.
 *
 * A visitor gets an array of OIDs that ends with an invalid one, and sends one name for each.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "pg/gather/relation_names.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/util/clock.h"
#include "pg/util/visit.h"

#define LOOKUP_MS	2000

typedef struct Lookup
{
	const List *relations;
	Oid			database;
	int64		start_us;
	MemoryContext context;		/* for the names */
} Lookup;

static const char *
name_here(Oid relid)
{
	const char *name = get_rel_name(relid);

	return name != NULL ?
		quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)), name) : NULL;
}

void
mgrepl_send_relation_names(void)
{
	StartTransactionCommand();
	for (const Oid *relid = mgrepl_visit_argument(); OidIsValid(*relid); relid++)
	{
		const char *name = name_here(*relid);

		mgrepl_visit_send(mgrepl_visit_caller(), name != NULL ? name : "",
						  name != NULL ? strlen(name) + 1 : 1);
	}
	CommitTransactionCommand();
}

static long
ms_left(const Lookup *lookup)
{
	return Max(LOOKUP_MS - (long) ((mgrepl_now_us() - lookup->start_us) / 1000), 0);
}

static void
visit_database(void *arg)
{
	const Lookup *lookup = arg;
	Oid		   *relids = palloc0((list_length(lookup->relations) + 1) * sizeof(Oid));
	List	   *wanted = NIL;
	MgVisit    *visit;
	ListCell   *cell;

	foreach(cell, lookup->relations)
	{
		MgRelationName *relation = lfirst(cell);

		if (relation->database != lookup->database)
			continue;
		relids[list_length(wanted)] = relation->relid;
		wanted = lappend(wanted, relation);
	}
	visit = mgrepl_visit_begin(lookup->database, "mgrepl_send_relation_names", relids,
							   (list_length(wanted) + 1) * sizeof(Oid));
	foreach(cell, wanted)
	{
		const char *name = mgrepl_visit_receive(visit, NULL, ms_left(lookup));

		if (name == NULL)
			break;
		if (name[0] != '\0')
			((MgRelationName *) lfirst(cell))->name = MemoryContextStrdup(lookup->context, name);
	}
	(void) mgrepl_visit_end(visit, ms_left(lookup));
}

void
mgrepl_relation_names(const List *relations)
{
	Lookup		lookup = {relations, InvalidOid, mgrepl_now_us(), CurrentMemoryContext};
	List	   *others = NIL;
	ListCell   *cell;

	foreach(cell, relations)
	{
		MgRelationName *relation = lfirst(cell);

		if (!OidIsValid(relation->database) || relation->database == MyDatabaseId)
			relation->name = name_here(relation->relid);
		else
			others = list_append_unique_oid(others, relation->database);
	}
	for (int i = 0; i < list_length(others) && ms_left(&lookup) > 0; i++)
	{
		ErrorData  *error;

		lookup.database = list_nth_oid(others, i);
		error = mgrepl_try_to_look(visit_database, &lookup);
		if (error != NULL && error->sqlerrcode != ERRCODE_CONFIGURATION_LIMIT_EXCEEDED)
			mgrepl_rethrow(error);
	}
}
