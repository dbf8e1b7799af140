/*
 * pg/commit/prepare_setting.c - see prepare_setting.h.
 *
 * A query cluster is an ordinary client of its node groups, so its identifiers alone prove nothing.
 * Its role is recognized by the one privilege of mgrepl that a group's administrator grants to it.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "pg/commit/prepare_setting.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"

/* In a database without the extension, any user could have created a function of this name. */
static bool
may_execute_mark(void)
{
	Oid			argument = TEXTOID;
	Oid			extension = get_extension_oid(OWN_EXTENSION, true);
	Oid			mark = GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum("mark"),
									   PointerGetDatum(buildoidvector(&argument, 1)),
									   ObjectIdGetDatum(get_namespace_oid("mgrepl", true)));

	return OidIsValid(extension) && OidIsValid(mark) &&
		getExtensionOfObject(ProcedureRelationId, mark) == extension &&
		MgFunctionAclCheck(mark, GetSessionUserId(), ACL_EXECUTE) == ACLCHECK_OK;
}

void
mgrepl_prepare_setting_check(const char *gid)
{
	bool		is_for_group = strncmp(gid, MG_GROUP_GID_PREFIX, strlen(MG_GROUP_GID_PREFIX)) == 0;

	/* Outside a block, and in a failed one, the statement prepares nothing. */
	if (mgrepl_prepared_transactions || !IsTransactionBlock() || IsAbortedTransactionBlockState())
		return;
	if (is_for_group && may_execute_mark())
		return;

	/* Drivers expect that the statement ends its block even if it fails. */
	(void) EndTransactionBlock(false);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("prepared transactions are disabled"),
			 is_for_group ?
			 errhint("In the node group, grant EXECUTE on function mgrepl.mark(text) to the role "
					 "of the query cluster.") :
			 errhint("Run mgreplctl config set mgrepl.prepared_transactions on.")));
}
