/*
 * pg/identity/readmit.c - stores the new key of a node on this node alone; see sql/identity.sql.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "pg/admin/admission.h"
#include "pg/node/error.h"

PG_FUNCTION_INFO_V1(mgrepl_store_key);

Datum
mgrepl_store_key(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to replace a node key")));
	mgrepl_admission_replace_key(text_to_cstring(PG_GETARG_TEXT_PP(0)),
								 text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PG_RETURN_VOID();
}
