/*
 * pg/ddl/uncaptured.c - see uncaptured.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_event_trigger.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_user_mapping.h"
#include "postmaster/bgworker.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/index_state.h"
#include "pg/ddl/uncaptured.h"
#include "pg/util/compat.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ready.h"

typedef struct Change
{
	ObjectAddress object;
	TransactionId xid;			/* of the subtransaction that has made it */
	const char *dropped;		/* the description of a dropped permanent object, or NULL */
} Change;

static struct
{
	LocalTransactionId lxid;
	List	   *changes;		/* of Change, in the memory of that transaction */
}			noted;

bool		mgrepl_ddl_expects_local_objects = false;

/* Returns false for an object that belongs to this node, or that does not exist. */
static bool
is_replicated(const ObjectAddress *object)
{
	Oid			schema;

	switch (object->classId)
	{
		case AuthIdRelationId:
		case EventTriggerRelationId:
		case ExtensionRelationId:
		case ForeignDataWrapperRelationId:
		case ForeignServerRelationId:
		case PublicationRelationId:
		case UserMappingRelationId:
			return !mgrepl_ddl_expects_local_objects;
		case NamespaceRelationId:
			return !isAnyTempNamespace(object->objectId);
		case StatisticExtRelationId:
			return false;		/* they can be local in several ways, and change no result */
		case ProcedureRelationId:
			if (mgrepl_ddl_is_temporary_function(object->objectId))
				return false;
			break;
		case RelationRelationId:
			if (mgrepl_ddl_is_numbered_toast(object->objectId) ||
				mgrepl_ddl_is_left_over(object->objectId))
				return false;
			break;
		default:
			break;
	}
	schema = mgrepl_ddl_home_of(object);
	return OidIsValid(schema) && !isAnyTempNamespace(schema);
}

/* The workers of mgrepl change local objects on purpose, as do the other local statements. */
static bool
is_unexpected(void)
{
	return !mgrepl_ddl_inside.travels && !mgrepl_ddl_inside.script &&
		(mgrepl_ddl_expects_local_objects || !mgrepl_ddl_inside.definition) &&
		mgrepl_ddl_is_replicated_here() &&
		(MyBgworkerEntry == NULL || strcmp(MyBgworkerEntry->bgw_library_name, "mgrepl") != 0);
}

void
mgrepl_uncaptured_note(Oid class, Oid object, bool is_drop)
{
	Change		change = {.object = {class, object, 0}};
	MemoryContext caller;

	/* Large objects are captured without a statement. */
	if (class == LargeObjectRelationId || !is_unexpected() ||
		(is_drop && !is_replicated(&change.object)))
		return;
	change.xid = GetCurrentTransactionId();
	if (is_drop)
		change.dropped = MemoryContextStrdup(TopTransactionContext,
											 getObjectDescription(&change.object, false));
	if (noted.lxid != MgProcLxid(MyProc))
		noted.changes = NIL;
	noted.lxid = MgProcLxid(MyProc);
	caller = MemoryContextSwitchTo(TopTransactionContext);
	noted.changes = lappend(noted.changes, memcpy(palloc(sizeof(Change)), &change, sizeof(Change)));
	MemoryContextSwitchTo(caller);
}

void
mgrepl_uncaptured_check(void)
{
	ListCell   *lc;

	if (likely(noted.lxid != MgProcLxid(MyProc)))
		return;
	CommandCounterIncrement();
	foreach(lc, noted.changes)
	{
		const Change *change = lfirst(lc);
		const char *description = change->dropped;

		if (!TransactionIdIsCurrentTransactionId(change->xid))
			continue;
		if (description == NULL && is_replicated(&change->object))
			description = getObjectDescription(&change->object, true);
		if (description != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("the change of %s cannot be replicated", description),
					 errdetail("A function has changed it without a statement, or has redirected "
							   "a statement about temporary objects."),
					 errhint("Use SQL statements, and qualify temporary objects with pg_temp.")));
	}
}
