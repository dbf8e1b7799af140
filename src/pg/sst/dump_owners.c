/*
 * pg/sst/dump_owners.c - see dump_owners.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/copy.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "parser/parse_relation.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/regproc.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/ddl/plan/create_database.h"
#include "pg/sst/dump_expressions.h"
#include "pg/sst/dump_owners.h"
#include "pg/util/as_owner.h"
#include "pg/util/run_as.h"

/* How bgworkers/joiner.c names the sessions of a transfer */
#define APPLICATION_PREFIX	"mgrepl sst"

typedef struct Load
{
	const CopyStmt *statement;
	ParseState *parse_state;
	Relation	table;
	uint64		rows;
} Load;

typedef enum Caller
{
	CALLER_STATEMENT,			/* no hooked function is running */
	CALLER_TRUSTED,				/* a superuser's function, such as an event trigger */
	CALLER_CONFINED				/* another role's function, or whatever that has called */
} Caller;

static struct
{
	bool		knows_database;
	bool		is_added_database;
	PGFunction	next_code;		/* from the fmgr hook to the call_function() that follows it */
	Oid			next_owner;
	Caller		caller;
}			state;

/* ---- the donor ---- */

static bool
is_column_or_row_literal(Node *expression)
{
	if (IsA(expression, FuncExpr) && ((FuncExpr *) expression)->funcid == F_RECORD_OUT)
		expression = linitial(((FuncExpr *) expression)->args);
	return IsA(expression, Var);
}

/* Any role can choose this application_name, so the query must have no expression of its own. */
Oid
mgrepl_dump_copied_table(const Query *query)
{
	const RangeTblEntry *table;
	ListCell   *cell;

	if (strncmp(application_name, APPLICATION_PREFIX, strlen(APPLICATION_PREFIX)) != 0 ||
		query->commandType != CMD_SELECT || list_length(query->rtable) != 1 ||
		query->jointree->quals != NULL || query->cteList != NIL || query->groupClause != NIL ||
		query->havingQual != NULL || query->windowClause != NIL || query->distinctClause != NIL ||
		query->sortClause != NIL || query->limitOffset != NULL || query->limitCount != NULL)
		return InvalidOid;
	foreach(cell, query->targetList)
		if (!is_column_or_row_literal((Node *) lfirst_node(TargetEntry, cell)->expr))
			return InvalidOid;
	table = linitial_node(RangeTblEntry, query->rtable);
	if (table->rtekind != RTE_RELATION || table->tablesample != NULL || table->securityQuals != NIL)
		return InvalidOid;
	if (table->relkind == RELKIND_MATVIEW || (table->relkind == RELKIND_RELATION && !table->inh))
		return table->relid;
	return InvalidOid;
}

/* ---- rows of a load ---- */

/* A database cannot be renamed while a process is connected to it, so one lookup is enough. */
static bool
is_loading(void)
{
	if (!state.knows_database && OidIsValid(MyDatabaseId) && IsNormalProcessingMode() &&
		IsTransactionState())
	{
		const char *name = get_database_name(MyDatabaseId);

		state.is_added_database = name != NULL &&
			strncmp(name, MG_ADDING_PREFIX, strlen(MG_ADDING_PREFIX)) == 0;
		state.knows_database = true;
	}
	return state.is_added_database || mgrepl_dump_is_loading();
}

/* Unlike DoCopy(), this needs no privileges on the table or its schema. */
static void
load_rows(void *arg)
{
	Load	   *load = arg;
	CopyFromState copy = BeginCopyFrom(load->parse_state, load->table, NULL, NULL, false, NULL,
									   load->statement->attlist, load->statement->options);

	load->rows = CopyFrom(copy);
	EndCopyFrom(copy);
}

bool
mgrepl_dump_loads_rows(const Node *statement)
{
	const CopyStmt *copy = (const CopyStmt *) statement;

	return IsA(statement, CopyStmt) && copy->is_from && copy->filename == NULL &&
		copy->whereClause == NULL && is_loading() && superuser();
}

void
mgrepl_dump_load_rows(const CopyStmt *statement, const char *text, QueryCompletion *qc)
{
	Load		load = {.statement = statement};

	PreventCommandIfReadOnly("COPY FROM");
	load.parse_state = make_parsestate(NULL);
	load.parse_state->p_sourcetext = text;
	load.table = table_openrv(statement->relation, RowExclusiveLock);
	(void) addRangeTableEntryForRelation(load.parse_state, load.table, RowExclusiveLock, NULL,
										 false, false);
	mgrepl_as_owner(RelationGetRelid(load.table), load_rows, &load);
	table_close(load.table, NoLock);
	if (qc != NULL)
		SetQueryCompletion(qc, CMDTAG_COPY, load.rows);
}

/* ---- expressions in the DDL of a load ---- */

/* Copies the fixed part of the function's row.  Returns false if it has been dropped. */
static bool
read_function(Oid oid, Form_pg_proc function)
{
	HeapTuple	row = SearchSysCache1(PROCOID, ObjectIdGetDatum(oid));

	if (!HeapTupleIsValid(row))
		return false;
	memcpy(function, GETSTRUCT(row), offsetof(FormData_pg_proc, proargtypes));
	ReleaseSysCache(row);
	return true;
}

/*
 * A hook on an SQL function prevents its inlining.  An index or a generated column can call one
 * that is not declared immutable only because it is inlined, so such a function gets no hook.
 */
static bool
is_hooked(Form_pg_proc function)
{
	if (function->prolang == SQLlanguageId)
		return function->provolatile == PROVOLATILE_IMMUTABLE && !superuser_arg(function->proowner);
	return function->prolang != INTERNALlanguageId && function->prolang != ClanguageId;
}

/* The answer must not depend on the current role, because PostgreSQL caches its consequences. */
bool
mgrepl_dump_needs_fmgr(Oid function)
{
	FormData_pg_proc form;

	return is_loading() && read_function(function, &form) && is_hooked(&form);
}

/* Only a superuser's privileges are exchanged, so a function never gains any. */
static Datum
call_function(PG_FUNCTION_ARGS)
{
	PGFunction	code = state.next_code;
	bool		is_trusted = superuser_arg(state.next_owner);
	Oid			role = superuser() ? state.next_owner : GetUserId();
	Datum		result;

	fcinfo->flinfo->fn_addr = code;
	MG_RUN_AS(is_trusted ? InvalidOid : role, is_trusted ? 0 : MG_RUN_RESTRICTED | MG_RUN_DEFINER);
	{
		if (state.caller != CALLER_CONFINED)
			MG_RUN_ASSIGN(state.caller, is_trusted ? CALLER_TRUSTED : CALLER_CONFINED);
		result = code(fcinfo);
	}
	MG_END_RUN();
	return result;
}

/* After this hook, PostgreSQL calls the address that the lookup holds. */
void
mgrepl_dump_around_function(FmgrHookEventType event, FmgrInfo *function)
{
	FormData_pg_proc form;

	if (event != FHET_START || !is_loading() || !read_function(function->fn_oid, &form) ||
		!is_hooked(&form))
		return;
	state.next_code = function->fn_addr;
	state.next_owner = form.proowner;
	function->fn_addr = call_function;
}

/* The superuser's next statement could use a function or type that is created here. */
void
mgrepl_dump_check_utility(Node *statement)
{
	if (state.caller == CALLER_CONFINED && GetCommandLogLevel(statement) == LOGSTMT_DDL)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("a function cannot run %s while a dump is being loaded",
						CreateCommandName(statement))));
}

/* These contain no user's expression.  A statement has no portal during its analysis. */
static bool
is_in_trusted_statement(void)
{
	/* pg_restore writes large objects through the fast-path interface, which has no query. */
	if (debug_query_string == NULL)
		return true;
	switch (ActivePortal != NULL ? ActivePortal->commandTag : CMDTAG_UNKNOWN)
	{
		case CMDTAG_SELECT:
		case CMDTAG_INSERT:
		case CMDTAG_UPDATE:
		case CMDTAG_DELETE:
		case CMDTAG_DO:
		case CMDTAG_CREATE_EXTENSION:
			return true;
		default:
			return false;
	}
}

/*
 * A restricted operation already runs as an owner.  An applier need not check, because the
 * statement's origin has.
 */
void
mgrepl_dump_check_access(ObjectAccessType access, Oid object)
{
	FormData_pg_proc form;

	if (access != OAT_FUNCTION_EXECUTE || MyProcPort == NULL || !is_loading() ||
		InSecurityRestrictedOperation() || state.caller != CALLER_STATEMENT ||
		is_in_trusted_statement() || !read_function(object, &form))
		return;

	/* call_function() confines it. */
	if (is_hooked(&form) && !superuser_arg(form.proowner))
		return;
	if (form.provolatile == PROVOLATILE_VOLATILE ||
		(form.prolang == SQLlanguageId && !superuser_arg(form.proowner)))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("cannot load a dump in which a constraint would call function %s "
						"as a superuser", format_procedure(object)),
				 errhint("Drop the constraint, and add it again afterwards.")));
}
