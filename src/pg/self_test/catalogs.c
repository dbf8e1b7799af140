/*
 * pg/self_test/catalogs.c - probes for caches, type OIDs, operators, the parser and error texts.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/nbtree.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_tablespace.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/rangetypes.h"
#include "utils/rel.h"

#include "pg/patch/caches.h"
#include "pg/patch/error_texts.h"
#include "pg/patch/new_type.h"
#include "pg/patch/operator_loan.h"
#include "pg/patch/parser_state.h"
#include "pg/patch/role_order.h"
#include "pg/self_test/probe.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

#define BAD_CONSTANT_SQL	"SELECT 'x'::int"

static struct
{
	bool		row_check;
	bool		table_check;
	bool		constant;
}			seen;

static Oid
find_object(const char *kind, const char *name)
{
	return (Oid) mgrepl_probe_sql(psprintf("SELECT '%s'::reg%s::oid::int8", name, kind));
}

/* ---- caches ---- */

static bool
has_always_changed(Oid function, uint64 since)
{
	return true;
}

/* What is cached is overwritten first, so only a new lookup can give the right result. */
static void
check_index_caches(Relation table)
{
	Relation	index = index_open(find_object("class", "pg_temp.i"), AccessShareLock);
	List	   *indexes = RelationGetIndexList(table);
	List	   *reversed = list_make2_oid(lsecond_oid(indexes), linitial_oid(indexes));

	mgrepl_cache_order_indexes(table, indexes, reversed);
	MG_PROBE_EXPECT(equal(RelationGetIndexList(table), reversed),
					"the order of a table's indexes could not be changed");

	(void) RelationGetIndexExpressions(index);
	linitial(index->rd_indexprs) = NULL;
	mgrepl_cache_reset_index_expressions(index);
	MG_PROBE_EXPECT(linitial(RelationGetIndexExpressions(index)) != NULL,
					"the expressions of an index were not loaded again");

	index_getprocinfo(index, 1, BTORDER_PROC)->fn_addr = NULL;
	mgrepl_cache_renew_index_functions(index, has_always_changed, 0);
	MG_PROBE_EXPECT(index_getprocinfo(index, 1, BTORDER_PROC)->fn_addr != NULL,
					"the functions of an index were not looked up again");
	index_close(index, NoLock);
}

static bool
may_use_tablespace(void)
{
	return MgTablespaceAclCheck(GLOBALTABLESPACE_OID, ROLE_PG_SIGNAL_BACKEND, ACL_CREATE) ==
		ACLCHECK_OK;
}

static void
check_tablespace_cache(void)
{
	bool		before = may_use_tablespace();
	bool		granted;

	mgrepl_cache_grant_tablespace(GLOBALTABLESPACE_OID);
	granted = may_use_tablespace();
	mgrepl_cache_revoke_tablespaces();
	MG_PROBE_EXPECT(granted && may_use_tablespace() == before,
					"a cached privilege could not be changed");
}

/* The usual constructor raises an error for these bounds. */
static void
check_range_cache(void)
{
	TypeCacheEntry type =
		mgrepl_cache_unchecked_range(lookup_type_cache(INT4RANGEOID, TYPECACHE_RANGE_INFO));
	RangeBound	lower = {.val = Int32GetDatum(2), .inclusive = true, .lower = true};
	RangeBound	upper = {.val = Int32GetDatum(1)};

	MG_PROBE_EXPECT(!RangeIsEmpty(MgRangeSerialize(&type, &lower, &upper, false)),
					"a range was not built from its given bounds");
}

/* The trigger's function would raise an error if it fired.  Nothing here reads invalidations. */
static void
check_hidden_trigger(Relation table)
{
	EState	   *estate = CreateExecutorState();
	ResultRelInfo *target = makeNode(ResultRelInfo);
	TupleTableSlot *row = table_slot_create(table, &estate->es_tupleTable);

	mgrepl_cache_hide_row_trigger(table, &table->trigdesc->triggers[0]);
	InitResultRelInfo(target, table, 0, NULL, 0);
	AfterTriggerBeginQuery();
	ExecARInsertTriggers(estate, target, row, NIL, NULL);
	MG_PROBE_EXPECT(!AfterTriggerPendingOnRel(RelationGetRelid(table)),
					"a hidden trigger was queued");
	AfterTriggerEndQuery(estate);
	ExecResetTupleTable(estate->es_tupleTable, false);
	FreeExecutorState(estate);
}

void
mgrepl_probe_caches(void)
{
	Oid			relid = mgrepl_probe_table();
	Relation	table;

	(void) mgrepl_probe_sql("CREATE INDEX i ON t ((b + 1))");
	(void) mgrepl_probe_sql("CREATE TRIGGER hidden AFTER INSERT ON t FOR EACH ROW "
							"EXECUTE FUNCTION pg_catalog.suppress_redundant_updates_trigger()");
	CommandCounterIncrement();
	table = table_open(relid, AccessShareLock);
	check_index_caches(table);
	check_hidden_trigger(table);
	table_close(table, NoLock);
	check_tablespace_cache();
	check_range_cache();
}

/* ---- the order of roles ---- */

static Oid
grantor_for_monitor(const Acl *acl)
{
	Oid			grantor;
	AclMode		options;

	MG_RUN_AS(ROLE_PG_MONITOR, MG_RUN_RESTRICTED);
	{
		MgSelectBestGrantor(ACL_SELECT, acl, BOOTSTRAP_SUPERUSERID, &grantor, &options);
	}
	MG_END_RUN();
	return grantor;
}

/* Returns the grantor for pg_monitor if both roles have the grant option, in this order. */
static Oid
grantor_among(Oid first, Oid second)
{
	AclMode		options = ACL_SELECT | ACL_GRANT_OPTION_FOR(ACL_SELECT);
	AclItem		items[] = {
		{first, BOOTSTRAP_SUPERUSERID, options}, {second, BOOTSTRAP_SUPERUSERID, options}
	};
	Acl		   *acl = make_empty_acl();
	List	   *roles = list_make2_oid(first, second);
	volatile Oid grantor;

	for (size_t i = 0; i < lengthof(items); i++)
		acl = aclupdate(acl, &items[i], ACL_MODECHG_ADD, BOOTSTRAP_SUPERUSERID, DROP_RESTRICT);
	PG_TRY();
	{
		mgrepl_role_order_begin(roles);
		grantor = grantor_for_monitor(acl);
	}
	PG_FINALLY();
	{
		mgrepl_role_order_end();
	}
	PG_END_TRY();
	return grantor;
}

static bool
is_direct_role_of_monitor(Oid role)
{
	return has_privs_of_role(ROLE_PG_MONITOR, role) &&
		mgrepl_probe_sql(psprintf("SELECT count(*) FROM pg_auth_members "
								  "WHERE member = %u AND roleid = %u", ROLE_PG_MONITOR, role)) == 1;
}

/* A probe cannot create roles, so it needs two memberships that initdb has granted. */
void
mgrepl_probe_role_order(void)
{
	Oid			one = ROLE_PG_READ_ALL_SETTINGS;
	Oid			other = ROLE_PG_READ_ALL_STATS;

	if (!is_direct_role_of_monitor(one) || !is_direct_role_of_monitor(other) ||
		superuser_arg(ROLE_PG_MONITOR))
		mgrepl_probe_skip("the role pg_monitor has been changed");
	MG_PROBE_EXPECT(grantor_among(one, other) == one && grantor_among(other, one) == other,
					"the order of a role's memberships could not be changed");
}

/* ---- type OIDs ---- */

static void
note_new_type(ObjectAccessType access, Oid class, Oid object, int subid, void *arg)
{
	if (access == OAT_POST_CREATE)
		mgrepl_new_type_created(class);
}

static void
run_statement(void *sql)
{
	(void) mgrepl_probe_sql(sql);
}

static Oid
free_oid(Oid catalog, Oid index, AttrNumber column)
{
	Relation	rel = table_open(catalog, AccessShareLock);
	Oid			oid = GetNewOidWithIndex(rel, index, column);

	table_close(rel, AccessShareLock);
	return oid;
}

static void
create_with_oids(char *sql, MgNewOids *given)
{
	Node	   *stmt = mgrepl_probe_parse(sql);

	for (int i = 0; i < MG_NEW_TYPES; i++)
		given->types[i] = free_oid(TypeRelationId, TypeOidIndexId, Anum_pg_type_oid);
	given->relation = free_oid(RelationRelationId, ClassOidIndexId, Anum_pg_class_oid);
	mgrepl_new_type_create(stmt, given, run_statement, sql);
	CommandCounterIncrement();
	MG_PROBE_EXPECT(IsA(stmt, CreateSeqStmt) ||
					get_element_type(given->types[MG_NEW_ARRAY]) == given->types[MG_NEW_TYPE],
					"a type did not get the given OID in: %s", sql);
	MG_PROBE_EXPECT(IsA(stmt, CreateRangeStmt) || get_rel_name(given->relation) != NULL,
					"a relation did not get the given OID in: %s", sql);
}

void
mgrepl_probe_new_type(void)
{
	MgNewOids	given;
	const Oid  *oids = given.types;

	object_access_hook = note_new_type;
	create_with_oids("CREATE TEMP TABLE t (a int)", &given);
	create_with_oids("CREATE TEMP SEQUENCE s", &given);
	create_with_oids("CREATE TYPE pg_temp.r AS RANGE (subtype = int)", &given);
	MG_PROBE_EXPECT(get_range_multirange(oids[MG_NEW_TYPE]) == oids[MG_NEW_MULTIRANGE] &&
					get_array_type(oids[MG_NEW_MULTIRANGE]) == oids[MG_NEW_MULTIRANGE_ARRAY],
					"a multirange did not get the given OID");
}

/* ---- the parser ---- */

/* The parser never searches the temporary schema for an operator. */
void
mgrepl_probe_operator_loan(void)
{
	Oid			operator;
	List	   *loans;

	(void) mgrepl_probe_sql("CREATE OPERATOR pg_temp.=#~ "
							"(FUNCTION = int8pl, LEFTARG = int8, RIGHTARG = int8)");
	operator = (Oid) mgrepl_probe_sql("SELECT oid::int8 FROM pg_operator"
									  " WHERE oprnamespace = pg_my_temp_schema()");
	loans = mgrepl_operator_lend(NIL, operator);
	MG_PROBE_EXPECT(mgrepl_probe_sql("SELECT 3::int8 =#~ 4::int8") == 7,
					"a lent operator gave a wrong result");
	mgrepl_operator_end_loans(loans);
	MG_PROBE_EXPECT(mgrepl_probe_error("SELECT 3::int8 =#~ 4::int8") != NULL,
					"the loan of an operator did not end");
}

/* An input function's error calls this while the parser's callback is still the innermost one. */
static void
look_for_parser(void *arg)
{
	const ParseState *parser;

	seen.constant = mgrepl_parser_reads_constant(&parser) && parser != NULL &&
		strcmp(parser->p_sourcetext, BAD_CONSTANT_SQL) == 0;
}

void
mgrepl_probe_parser_state(void)
{
	ErrorContextCallback context = {.previous = error_context_stack, .callback = look_for_parser};

	error_context_stack = &context;
	(void) mgrepl_probe_error(BAD_CONSTANT_SQL);
	error_context_stack = context.previous;
	MG_PROBE_EXPECT(seen.constant, "a constant of a statement was not recognized");
}

/* ---- texts ---- */

static void
recognize_query(QueryDesc *query, int flags)
{
	seen.row_check |= mgrepl_query_is_fk_row_check(query->sourceText);
	seen.table_check |= mgrepl_query_is_fk_table_check(query->sourceText);
	standard_ExecutorStart(query, flags);
}

/* The start of the server has shown that most texts exist.  This shows that they are still used. */
void
mgrepl_probe_error_texts(void)
{
	static const struct
	{
		bool		(*recognizes) (const ErrorData *error);
		const char *sql;
	}			cases[] = {
		{mgrepl_error_is_cluster_on, "ALTER TABLE t CLUSTER ON missing"},
		{mgrepl_error_is_from_file_function, "SELECT pg_read_file('PG_VERSION', 0, -1)"},
		{mgrepl_error_is_library_load, "LOAD './missing'"}
	};

	(void) mgrepl_probe_table();
	ExecutorStart_hook = recognize_query;
	(void) mgrepl_probe_sql("ALTER TABLE t ADD FOREIGN KEY (b) REFERENCES t");
	MG_PROBE_EXPECT(seen.table_check, "the validation of a foreign key was not recognized");
	(void) mgrepl_probe_sql("DELETE FROM t WHERE a = 3");
	MG_PROBE_EXPECT(seen.row_check, "the check of a foreign key was not recognized");
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		const ErrorData *error = mgrepl_probe_error(cases[i].sql);

		MG_PROBE_EXPECT(error != NULL && cases[i].recognizes(error),
						"the error was not recognized in: %s", cases[i].sql);
	}
}
