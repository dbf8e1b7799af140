/*
 * pg/admin/as_owner.c - a statement that a superuser runs about a table, with the rights of its owner.
 *
 * To write a row is to call what the table's owner has put into constraints, domains and
 * indexes.  As REINDEX does, a repair gives that no more rights than its owner has.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/rel.h"

#include "pg/util/run_as.h"

PG_FUNCTION_INFO_V1(mgrepl_run_as_owner);

/* (relation, statement, its parameter) */
Datum
mgrepl_run_as_owner(PG_FUNCTION_ARGS)
{
	char	   *statement = text_to_cstring(PG_GETARG_TEXT_PP(1));
	Datum		value = PG_GETARG_DATUM(2);
	Oid			type = TEXTOID;
	Relation	table;
	int			result;

	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to run a statement as the owner of a table")));
	table = table_open(PG_GETARG_OID(0), AccessShareLock);
	MG_RUN_AS(table->rd_rel->relowner, MG_RUN_RESTRICTED);
	{
		table_close(table, NoLock);
		SPI_connect();
		result = SPI_execute_with_args(statement, 1, &type, &value, NULL, false, 0);
		if (result < 0)
			elog(ERROR, "mgrepl: could not execute a statement: %s", SPI_result_code_string(result));
		SPI_finish();
	}
	MG_END_RUN();

	PG_RETURN_VOID();
}
