/*
 * pg/ddl/constants.c - constants in the text of a statement that travels.
 *
 * Each node's parser reads them anew, by the input functions of their types.  Two kinds
 * of these look at more than the text:
 *
 * - A domain, also inside of an array or a row, has its constraints checked.  They can call
 *	 functions that read what only the origin's session has, or that write.  The origin has
 *	 checked them, so other nodes read a value of the base type.
 * - regclass and its kin take a number, which names another object on each node, and the name
 *	 of a temporary object, of which no dependency tells inside of an array.  The origin
 *	 refuses both.
 *
 * The parser says where a constant stands while it reads one, by an error context callback.
 * That tells the statement's constants from all that the same functions read at other times.
 *
 * The options of foreign objects are constants, too.  The wrapper's validator has agreed to them
 * at the origin, and other nodes do not call it.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_dict.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "parser/parse_node.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/ddl/constants.h"
#include "pg/ddl/statements.h"
#include "pg/patch/builtins.h"
#include "pg/patch/parser_state.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ready.h"

const char *mgrepl_ddl_travelling = NULL;

static bool
is_constant(const ParseState **parser)
{
	return mgrepl_ddl_travelling != NULL && mgrepl_parser_reads_constant(parser);
}

/* Some parts of a statement are analyzed without its text; queries of functions never are. */
static bool
is_constant_of_statement(void)
{
	const ParseState *parser;

	if (!is_constant(&parser))
		return false;
	return parser == NULL || parser->p_sourcetext == NULL || parser->p_sourcetext == mgrepl_ddl_travelling;
}

/* ---- domains ---- */

/* ALTER COLUMN TYPE writes the column's indexes and statistics out as text, and reads that anew. */
static bool
is_constant_of_definition(void)
{
	const ParseState *parser;

	if (!is_constant(&parser))
		return false;
	return parser != NULL && (parser->p_expr_kind == EXPR_KIND_INDEX_EXPRESSION || parser->p_expr_kind == EXPR_KIND_INDEX_PREDICATE ||
							  parser->p_expr_kind == EXPR_KIND_STATS_EXPRESSION);
}

/* Other nodes do not call the functions of its constraints.  So what these set must not reach the rest of the statement. */
static Datum
read_checked(FunctionCallInfo fcinfo)
{
	Datum		value;

	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		value = domain_in(fcinfo);
	}
	MG_END_RUN();
	return value;
}

static Datum
read_domain(PG_FUNCTION_ARGS)
{
	int32		typmod = -1;
	Oid			input;
	Oid			ioparam;

	if (PG_ARGISNULL(1) || !(is_constant_of_statement() || is_constant_of_definition()))
		return domain_in(fcinfo);
	if (!mgrepl_is_applier)
		return read_checked(fcinfo);
	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	getTypeInputInfo(getBaseTypeAndTypmod(PG_GETARG_OID(1), &typmod), &input, &ioparam);
	return OidInputFunctionCall(input, PG_GETARG_CSTRING(0), ioparam, typmod);
}

/* ---- names of objects ---- */

static void
require_common_name(const char *said, Oid class, Oid number)
{
	ObjectAddress object;

	ObjectAddressSet(object, class, number);
	if (number < FirstNormalObjectId)
		return;
	mgrepl_ddl_require_permanent(&object);
	if (said[strspn(said, "0123456789")] == '\0')
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a statement that refers to an object by OID cannot be replicated"),
				 errdetail("On other nodes, OID %u might identify a different object, or none.", number),
				 errhint("Refer to the object by name.")));
}

static Datum
read_name(FunctionCallInfo fcinfo, PGFunction input, Oid class)
{
	Datum		number = input(fcinfo);

	if (!mgrepl_is_applier && !fcinfo->isnull && is_constant_of_statement())
		require_common_name(PG_GETARG_CSTRING(0), class, DatumGetObjectId(number));
	return number;
}

#define READS_NAME(input, class) \
	static Datum read_##input(PG_FUNCTION_ARGS) { return read_name(fcinfo, input, class); }

READS_NAME(regclassin, RelationRelationId)
READS_NAME(regcollationin, CollationRelationId)
READS_NAME(regconfigin, TSConfigRelationId)
#ifdef F_REGDATABASEIN
READS_NAME(regdatabasein, DatabaseRelationId)
#endif
READS_NAME(regdictionaryin, TSDictionaryRelationId)
READS_NAME(regnamespacein, NamespaceRelationId)
READS_NAME(regoperatorin, OperatorRelationId)
READS_NAME(regoperin, OperatorRelationId)
READS_NAME(regprocedurein, ProcedureRelationId)
READS_NAME(regprocin, ProcedureRelationId)
READS_NAME(regrolein, AuthIdRelationId)
READS_NAME(regtypein, TypeRelationId)

/* ---- validators of foreign data wrappers ---- */

static bool spares_validators = false;

static bool
has_foreign_options(Node *parsetree)
{
	ListCell   *lc;

	foreach(lc, IsA(parsetree, AlterTableStmt) ? ((AlterTableStmt *) parsetree)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_GenericOptions || lfirst_node(AlterTableCmd, lc)->subtype == AT_AlterColumnGenericOptions)
			return true;
	return mgrepl_ddl_statement_type(parsetree)->foreign_options;
}

/* By its arguments: the catalogs do not name the validator of a new wrapper yet. */
static bool
is_spared(Oid function)
{
	Oid		   *types;
	int			n;

	if (!spares_validators)
		return false;
	(void) get_func_signature(function, &types, &n);
	return n == 2 && types[0] == TEXTARRAYOID && types[1] == OIDOID;
}

static Datum
agree(PG_FUNCTION_ARGS)
{
	PG_RETURN_VOID();
}

bool
mgrepl_ddl_constants_needs_fmgr(Oid function)
{
	return is_spared(function);
}

/* PostgreSQL looks a validator up for each call, and calls what the lookup holds behind this hook. */
void
mgrepl_ddl_constants_around_function(FmgrHookEventType event, FmgrInfo *function)
{
	if (event == FHET_START && is_spared(function->fn_oid))
		function->fn_addr = agree;
}

/* ---- statements ---- */

void
mgrepl_ddl_with_constants(Node *parsetree, void (*run) (void *arg), void *arg)
{
	ParseCallbackState constant;

	if (IsA(parsetree, DefineStmt) && ((DefineStmt *) parsetree)->kind == OBJECT_AGGREGATE)
	{
		/* PostgreSQL reads INITCOND without the parser. */
		setup_parser_errposition_callback(&constant, NULL, -1);
		run(arg);
		cancel_parser_errposition_callback(&constant);
	}
	else if (mgrepl_is_applier && !spares_validators && has_foreign_options(parsetree))
	{
		spares_validators = true;
		PG_TRY();
		{
			run(arg);
		}
		PG_FINALLY();
		{
			spares_validators = false;
		}
		PG_END_TRY();
	}
	else
		run(arg);
}

void
mgrepl_ddl_constants_install(void)
{
	static const MgReplacement replacements[] = {
		{F_DOMAIN_IN, read_domain},
		{F_REGCLASSIN, read_regclassin},
		{F_REGCOLLATIONIN, read_regcollationin},
		{F_REGCONFIGIN, read_regconfigin},
#ifdef F_REGDATABASEIN
		{F_REGDATABASEIN, read_regdatabasein},
#endif
		{F_REGDICTIONARYIN, read_regdictionaryin},
		{F_REGNAMESPACEIN, read_regnamespacein},
		{F_REGOPERATORIN, read_regoperatorin},
		{F_REGOPERIN, read_regoperin},
		{F_REGPROCEDUREIN, read_regprocedurein},
		{F_REGPROCIN, read_regprocin},
		{F_REGROLEIN, read_regrolein},
		{F_REGTYPEIN, read_regtypein},
	};

	mgrepl_builtins_replace(replacements, lengthof(replacements));
}
