/*
 * pg/hooks/snapshot_ids.c - see snapshot_ids.h.
 */
#include "postgres.h"

#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"

#include "pg/hooks/snapshot_ids.h"
#include "pg/node/shmem.h"
#include "pg/patch/builtins.h"
#include "pg/patch/snapshots.h"
#include "pg/sst/dump_databases.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

static bool
is_member(void)
{
	return mgrepl_shared != NULL &&
		pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES;
}

static char *
suffix_of(uint32 member)
{
	return psprintf("-%X", member);
}

static char *
own_suffix(void)
{
	return suffix_of(*(volatile uint32 *) &mgrepl_shared->self_id);
}

static Datum
export_snapshot(PG_FUNCTION_ARGS)
{
	Datum		id = pg_export_snapshot(fcinfo);

	if (!mgrepl_is_transparent() || !is_member())
		return id;
	return CStringGetTextDatum(psprintf("%s%s", TextDatumGetCString(id), own_suffix()));
}

void
mgrepl_snapshot_ids_install(void)
{
	static const MgReplacement replacement = {F_PG_EXPORT_SNAPSHOT, export_snapshot};

	mgrepl_builtins_replace(&replacement, 1);
}

bool
mgrepl_snapshot_ids_is_import(const Node *parsetree)
{
	const VariableSetStmt *stmt = (const VariableSetStmt *) parsetree;

	return IsA(parsetree, VariableSetStmt) && stmt->kind == VAR_SET_MULTI &&
		strcmp(stmt->name, "TRANSACTION SNAPSHOT") == 0;
}

/* The name of the member with this suffix, or NULL. */
static char *
member_with(const char *suffix)
{
	char	   *name = NULL;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members && name == NULL; i++)
		if (strcmp(suffix_of(mgrepl_shared->members[i].id), suffix) == 0)
			name = pstrdup(mgrepl_shared->members[i].name);
	LWLockRelease(mgrepl_shared->status_lock);
	return name;
}

/* The SQLSTATE for a missing snapshot depends on the version of PostgreSQL. */
static void
add_hint(void *arg)
{
	const char *exporter = arg;

	if (geterrcode() != ERRCODE_INVALID_PARAMETER_VALUE && geterrcode() != ERRCODE_UNDEFINED_OBJECT)
		return;
	if (exporter != NULL)
		errdetail("The snapshot was exported on node \"%s\".", exporter);
	errhint("A snapshot can be imported only on the node that exported it. Connect programs such "
			"as pg_dump --jobs directly to one node, not through a load balancer.");
}

void
mgrepl_snapshot_ids_import(const DdlCall *call)
{
	ErrorContextCallback hint = {.previous = error_context_stack,.callback = add_hint};
	DdlCall		local = *call;
	VariableSetStmt *stmt;
	char	   *suffix;

	if (!is_member())
	{
		mgrepl_ddl_call(call);
		return;
	}
	local.pstmt = copyObject(call->pstmt);
	stmt = castNode(VariableSetStmt, local.pstmt->utilityStmt);
	if (mgrepl_dump_import_snapshot(strVal(&linitial_node(A_Const, stmt->args)->val)))
		return;
	suffix = mgrepl_snapshot_name_suffix(strVal(&linitial_node(A_Const, stmt->args)->val));
	if (suffix != NULL && strcmp(suffix, own_suffix()) == 0)
		*suffix = '\0';
	else if (suffix != NULL)
		hint.arg = member_with(suffix);
	error_context_stack = &hint;
	mgrepl_ddl_call(&local);
	error_context_stack = hint.previous;
}
