/*
 * pg/sst/dump_owners.c - see dump_owners.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/copy.h"
#include "miscadmin.h"
#include "parser/parse_relation.h"
#include "tcop/pquery.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/regproc.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/sst/dump_expressions.h"
#include "pg/sst/dump_owners.h"
#include "pg/util/as_owner.h"
#include "pg/util/run_as.h"

/* How mgrepl-sst-dump names its sessions */
#define APPLICATION_PREFIX	"mgrepl sst "

typedef struct Load
{
	const CopyStmt *statement;
	ParseState *parse_state;
	Relation	table;
	uint64		rows;
} Load;

static struct
{
	PGFunction	next_code;		/* from the fmgr hook to the call_as_owner() that follows it */
	Oid			next_owner;
	bool		in_trusted_function;	/* one of a superuser, such as an event trigger */
}			calls;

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

/* ---- rows on the joiner ---- */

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

static bool
is_load_of_rows(const Node *statement)
{
	const CopyStmt *copy = (const CopyStmt *) statement;

	return IsA(statement, CopyStmt) && copy->is_from && copy->filename == NULL &&
		copy->whereClause == NULL;
}

bool
mgrepl_dump_run_utility(Node *statement, const char *text, ProcessUtilityContext context,
						QueryCompletion *qc)
{
	Load		load = {.statement = (const CopyStmt *) statement};

	if (!mgrepl_dump_is_loading())
		return false;

	/* The superuser's next statement could use a function or type that was created here. */
	if (context != PROCESS_UTILITY_SUBCOMMAND && InSecurityRestrictedOperation() &&
		GetCommandLogLevel(statement) == LOGSTMT_DDL)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("a function cannot run %s while a dump is being loaded",
						CreateCommandName(statement))));
	if (context != PROCESS_UTILITY_TOPLEVEL || !is_load_of_rows(statement) || !superuser())
		return false;

	PreventCommandIfReadOnly("COPY FROM");
	load.parse_state = make_parsestate(NULL);
	load.parse_state->p_sourcetext = text;
	load.table = table_openrv(load.statement->relation, RowExclusiveLock);
	(void) addRangeTableEntryForRelation(load.parse_state, load.table, RowExclusiveLock, NULL,
										 false, false);
	mgrepl_as_owner(RelationGetRelid(load.table), load_rows, &load);
	table_close(load.table, NoLock);
	if (qc != NULL)
		SetQueryCompletion(qc, CMDTAG_COPY, load.rows);
	return true;
}

/* ---- expressions in the joiner's DDL ---- */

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

	return mgrepl_dump_is_loading() && read_function(function, &form) && is_hooked(&form);
}

static Datum
call_as_owner(PG_FUNCTION_ARGS)
{
	PGFunction	code = calls.next_code;
	bool		is_trusted = superuser_arg(calls.next_owner);
	Datum		result;

	fcinfo->flinfo->fn_addr = code;
	MG_RUN_AS(is_trusted ? InvalidOid : calls.next_owner,
			  is_trusted ? 0 : MG_RUN_RESTRICTED | MG_RUN_DEFINER);
	{
		MG_RUN_ASSIGN(calls.in_trusted_function, is_trusted);
		result = code(fcinfo);
	}
	MG_END_RUN();
	return result;
}

/* A restricted operation already runs as the owner of a table or of a function. */
static bool
runs_with_privileges_of_load(void)
{
	return mgrepl_dump_is_loading() && !InSecurityRestrictedOperation();
}

void
mgrepl_dump_around_function(FmgrHookEventType event, FmgrInfo *function)
{
	FormData_pg_proc form;

	if (event != FHET_START || !runs_with_privileges_of_load() || !superuser_arg(GetOuterUserId()) ||
		!read_function(function->fn_oid, &form) || !is_hooked(&form))
		return;
	calls.next_code = function->fn_addr;
	calls.next_owner = form.proowner;
	function->fn_addr = call_as_owner;
}

/* The script's own statements, as opposed to DDL.  A statement has no portal during its analysis. */
static bool
is_in_statement_of_script(void)
{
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

void
mgrepl_dump_check_access(ObjectAccessType access, Oid object)
{
	FormData_pg_proc form;

	if (access != OAT_FUNCTION_EXECUTE || !runs_with_privileges_of_load() ||
		calls.in_trusted_function || is_in_statement_of_script() ||
		!read_function(object, &form))
		return;

	/* call_as_owner() confines it. */
	if (is_hooked(&form) && !superuser_arg(form.proowner))
		return;
	if (form.provolatile == PROVOLATILE_VOLATILE ||
		(form.prolang == SQLlanguageId && !superuser_arg(form.proowner)))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("cannot load a dump in which a constraint would call function %s "
						"as a superuser", format_procedure(object)),
				 errhint("Use mgrepl.sst_method = basebackup.")));
}
