/*
 * pg/node/error.c - errors that several files raise, with one wording each; and one place to catch some.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/resowner.h"

#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/error_policy.h"
#include "pg/node/final_error.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"

void
mgrepl_require_loaded(void)
{
	if (mgrepl_shared == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("mgrepl must be loaded via shared_preload_libraries"),
				 errhint("Add mgrepl to shared_preload_libraries in postgresql.conf and restart the server.")));
}

Oid
mgrepl_replicated_database(void)
{
	Oid			noted = mgrepl_position_database();

	return OidIsValid(noted) ? noted : get_database_oid(mgrepl_database, true);
}

static struct
{
	Oid			oid;
	bool		is_main;
	uint32		number;
	uint32		map_version;
	char		name[NAMEDATALEN];
}			here;

/*
 * By OID, so that it costs nothing in the hook: a session cannot change its database, and a
 * database in use cannot be dropped.  bootstrap() can make it a replicated one.
 */
bool
mgrepl_in_database(void)
{
	if (mgrepl_shared == NULL || !OidIsValid(MyDatabaseId))
		return false;
	if (here.oid == MyDatabaseId && (here.is_main || here.number != 0))
		return true;

	/* No catalog can be read in a transaction that has failed; what is left to do there is PostgreSQL's alone. */
	if ((here.oid != MyDatabaseId || here.map_version != mgrepl_database_map_version()) && IsTransactionState())
	{
		uint32		version = mgrepl_database_map_version();
		const char *name = mgrepl_recode_database_name(MyDatabaseId);

		strlcpy(here.name, name != NULL ? name : "", sizeof(here.name));
		here.is_main = MyDatabaseId == mgrepl_replicated_database();
		here.number = here.is_main ? 0 : mgrepl_database_number_of(MyDatabaseId);
		here.map_version = version;
		here.oid = MyDatabaseId;
	}
	return here.is_main || here.number != 0;
}

bool
mgrepl_in_main_database(void)
{
	return mgrepl_in_database() && here.is_main;
}

uint32
mgrepl_database_number(void)
{
	return mgrepl_in_database() ? here.number : 0;
}

const char *
mgrepl_database_name(void)
{
	return here.name;
}

Oid
mgrepl_database_by_number(uint32 number)
{
	return number == 0 ? mgrepl_replicated_database() : mgrepl_database_oid_of(number);
}

void
mgrepl_require_database(void)
{
	mgrepl_require_loaded();
	if (mgrepl_in_database() ||
		(pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES &&
		 mgrepl_guc_lists_database(get_database_name(MyDatabaseId))))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("current database is not replicated"),
			 errhint("Connect to database \"%s\", which mgrepl.database names, or to another replicated database.", mgrepl_database)));
}

void
mgrepl_require_main_database(void)
{
	mgrepl_require_loaded();
	if (!mgrepl_in_main_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("current database is not the main database"),
				 errhint("Connect to database \"%s\", which mgrepl.database names.", mgrepl_database)));
}

void
mgrepl_require_right_setting(void)
{
	Oid			noted = IsTransactionState() ? mgrepl_position_database() : InvalidOid;

	if (OidIsValid(noted) && noted != get_database_oid(mgrepl_database, true))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node cannot start replication: its cluster replicates a database other than mgrepl.database (\"%s\")", mgrepl_database),
				 errhint("Set mgrepl.database to \"%s\" in postgresql.conf and restart the server.", get_database_name(noted))));
}

static ErrorData *
in_subtransaction(void (*what) (void *arg), void *arg, bool keep)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData  *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		what(arg);
		if (keep)
			ReleaseCurrentSubTransaction();
		else
			RollbackAndReleaseCurrentSubTransaction();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = mgrepl_catch_error();
		RollbackAndReleaseCurrentSubTransaction();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	return error;
}

ErrorData *
mgrepl_try(void (*what) (void *arg), void *arg)
{
	return in_subtransaction(what, arg, true);
}

ErrorData *
mgrepl_try_to_look(void (*what) (void *arg), void *arg)
{
	return in_subtransaction(what, arg, false);
}

bool
mgrepl_ddl_may_pass(const ErrorData *error)
{
	return mgrepl_error_action(MG_PHASE_STATEMENT, mgrepl_error_class(error), 0) == MG_ACTION_RETRY;
}
