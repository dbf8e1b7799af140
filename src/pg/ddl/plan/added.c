/*
 * pg/ddl/plan/added.c - see added.h.
 */
#include "postgres.h"

#include "commands/event_trigger.h"
#include "executor/spi.h"

#include "pg/ddl/plan/added.h"
#include "pg/util/run_as.h"

/* True while a statement runs that mgrepl has added */
static bool is_added = false;

static void
execute_as(const char *sql, Oid role)
{
	MG_RUN_AS(role, MG_RUN_DEFINER);
	{
		int			result;

		SPI_connect();
		result = SPI_execute(sql, false, 0);
		if (result < 0)
			elog(ERROR, "mgrepl: SPI_execute returned %s", SPI_result_code_string(result));
		SPI_finish();
	}
	MG_END_RUN();
}

/* The statements get their own list of commands, or they would join that of an outer statement. */
void
mgrepl_ddl_run_added(const char *sql, Oid role)
{
	bool		outer = is_added;
	bool		has_list = EventTriggerBeginCompleteQuery();

	is_added = true;
	PG_TRY();
	{
		execute_as(sql, role);
	}
	PG_FINALLY();
	{
		is_added = outer;
		if (has_list)
			EventTriggerEndCompleteQuery();
	}
	PG_END_TRY();
}

bool
mgrepl_ddl_is_added(void)
{
	return is_added;
}
