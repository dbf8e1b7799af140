/*
 * pg/hooks/transfer_role.c - see transfer_role.h.
 *
 * Read-only transactions would not do: a joiner redeems its token and creates temporary functions.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/htup_details.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/syscache.h"

#include "pg/hooks/transfer_role.h"
#include "pg/util/run_as.h"

static bool
is_restricted(void)
{
	static int	is_transfer = -1;

	if (is_transfer < 0 && MyProcPort != NULL)
	{
		Oid			user = GetAuthenticatedUserId();

		is_transfer = !superuser_arg(user) && has_rolreplication(user) &&
			is_member_of_role_nosuper(user, get_role_oid("mgrepl_transfer", true));
	}
	return is_transfer > 0 && !InLocalUserIdChange();	/* in mgrepl.accept_invitation() */
}

void
mgrepl_transfer_role_check_write(void)
{
	if (is_restricted())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("a role for state transfers cannot change data or call SECURITY DEFINER "
						"functions")));
}

void
mgrepl_transfer_role_check_utility(Node *statement)
{
	List	   *name = IsA(statement, CreateFunctionStmt) ?
		((CreateFunctionStmt *) statement)->funcname : NIL;

	if (IsA(statement, TransactionStmt) || !is_restricted())
		return;

	/* Event triggers would write. */
	if (list_length(name) == 2 && strcmp(strVal(linitial(name)), "pg_temp") == 0)
		mgrepl_set_local("session_replication_role", "replica");
	else if (GetCommandLogLevel(statement) != LOGSTMT_ALL)
		mgrepl_transfer_role_check_write();
}

void
mgrepl_transfer_role_check_access(ObjectAccessType access, Oid object)
{
	HeapTuple	row;
	Form_pg_proc function;

	if (access != OAT_FUNCTION_EXECUTE || !is_restricted() ||
		(row = SearchSysCacheCopy1(PROCOID, ObjectIdGetDatum(object))) == NULL)
		return;
	function = (Form_pg_proc) GETSTRUCT(row);
	if ((function->prosecdef && function->pronamespace != get_namespace_oid("mgrepl", true)) ||
		(IsCatalogNamespace(function->pronamespace) &&
		 strncmp(NameStr(function->proname), "lo_", 3) == 0) ||
		object == F_NEXTVAL || object == F_SETVAL_REGCLASS_INT8 ||
		object == F_SETVAL_REGCLASS_INT8_BOOL)
		mgrepl_transfer_role_check_write();
}

/* For mgrepl.transfer_files(); pg_stat_file() follows links. */
PG_FUNCTION_INFO_V1(mgrepl_is_symlink);

Datum
mgrepl_is_symlink(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(readlink(text_to_cstring(PG_GETARG_TEXT_PP(0)), &(char) {0}, 1) >= 0);
}
