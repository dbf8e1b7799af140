/*
 * pg/ddl/reconcile/kept_rows.c - see kept_rows.h.
 *
 * An applier gives each new column the origin's value as a constant default, just before PostgreSQL
 * evaluates the default.  The value is therefore in place for the rest of the statement: NOT NULL
 * needs no scan, and new indexes contain it.  The real default replaces the constant afterward.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "catalog/heap.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "nodes/makefuncs.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/catalog/ddl_differ.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/kept_rows.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

#define QUALIFIED_NAME_BYTES	(4 * NAMEDATALEN + 8)

typedef struct OldValue
{
	char		column[NAMEDATALEN];
	char		table[QUALIFIED_NAME_BYTES];
	uint8	   *bytes;			/* NULL for a null value */
	uint32		len;
} OldValue;

/* A constant that stands in for a column's default */
typedef struct StandIn
{
	Oid			relid;
	Oid			oid;			/* in pg_attrdef */
	RawColumnDefault real;
} StandIn;

typedef struct MgKeptRows
{
	List	   *values;			/* of OldValue */

	/* Of the current attempt */
	List	   *defaults;		/* of DefElem: a column's name, and its raw default or NULL */
	List	   *stand_ins;
} MgKeptRows;

static char *
qualified_name(Relation table)
{
	return quote_qualified_identifier(get_namespace_name(RelationGetNamespace(table)),
									  RelationGetRelationName(table));
}

static bool
has_rewritten(void)
{
	ListCell   *lc;

	foreach(lc, mgrepl_changes())
		if (((const MgChange *) lfirst(lc))->is_rewritten)
			return true;
	return false;
}

/* ---- the origin ---- */

/* Any other USING clause may have been reduced to the column by the result of a function. */
static bool
only_casts(const Node *using)
{
	while (using != NULL && (IsA(using, TypeCast) || IsA(using, CollateClause)))
		using = IsA(using, TypeCast) ? ((const TypeCast *) using)->arg :
			((const CollateClause *) using)->arg;
	return using == NULL || IsA(using, ColumnRef);
}

/* ALTER COLUMN TYPE creates the column's constraints again, and each node validates these. */
static bool
has_check_that_may_differ(void)
{
	ListCell   *lc;

	foreach(lc, mgrepl_changes())
	{
		const MgChange *change = lfirst(lc);

		if (change->object.classId == ConstraintRelationId && change->is_new &&
			mgrepl_differ_validation(change->object.objectId))
			return true;
	}
	return false;
}

bool
mgrepl_kept_rows_suffice(const AlterTableStmt *stmt)
{
	bool		validates = false;
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		const AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		if (cmd->subtype == AT_AlterColumnType &&
			!only_casts(castNode(ColumnDef, cmd->def)->raw_default))
			return false;
		validates |= cmd->subtype == AT_AlterColumnType || MgSetsExpression(cmd);
	}
	return !has_rewritten() && !(validates && has_check_that_may_differ());
}

/* Adds the value of one table unless it equals "first", which the first call fills. */
static void
put_value(mg_buf *body, Relation table, const char *column, StringInfo first)
{
	Oid			relid = RelationGetRelid(table);
	AttrNumber	attnum = get_attnum(relid, column);
	StringInfoData field;
	Datum		value;
	bool		isnull;

	if (table->rd_rel->relkind != RELKIND_RELATION || attnum <= 0 ||
		get_attgenerated(relid, attnum) != '\0')
		return;
	value = getmissingattr(RelationGetDescr(table), attnum, &isnull);
	initStringInfo(&field);
	mgrepl_field_put(mgrepl_codec_build(get_atttype(relid, attnum)), &field, value, isnull);
	if (first->data == NULL || field.len != first->len ||
		memcmp(field.data, first->data, field.len) != 0)
	{
		mg_buf_put_text(body, column);
		mg_buf_put_text(body, qualified_name(table));
		mg_buf_put(body, field.data, field.len);
	}
	if (first->data == NULL)
		*first = field;
	else
		pfree(field.data);
}

static void
put_column(mg_buf *body, Oid root, const ColumnDef *column)
{
	StringInfoData first = {0};
	ListCell   *lc;

	foreach(lc, find_all_inheritors(root, AccessShareLock, NULL))
	{
		Relation	table = relation_open(lfirst_oid(lc), NoLock);

		put_value(body, table, column->colname, &first);
		relation_close(table, NoLock);
	}
}

void
mgrepl_kept_rows_capture(const AlterTableStmt *stmt, Oid relid)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_KEPT_ROWS);
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS | MG_RUN_SERVER_ENCODING);
	{
		ListCell   *lc;

		mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
		foreach(lc, stmt->cmds)
			if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AddColumn)
				put_column(&body, relid, castNode(ColumnDef, lfirst_node(AlterTableCmd, lc)->def));
	}
	MG_END_RUN();
	mgrepl_capture_message(&body);
}

/* ---- an applier ---- */

void
mgrepl_kept_rows_note(mg_reader *message)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	MgKeptRows *kept = palloc0(sizeof(MgKeptRows));

	while (!message->bad && mg_reader_left(message) > 0)
	{
		OldValue   *value = palloc0(sizeof(OldValue));
		const uint8 *bytes;

		mg_read_text(message, value->column, sizeof(value->column));
		mg_read_text(message, value->table, sizeof(value->table));
		if (mgrepl_field_next(message, &bytes, &value->len) == MG_FIELD_VALUE && !message->bad)
			value->bytes = memcpy(palloc(value->len), bytes, value->len);
		kept->values = lappend(kept->values, value);
	}
	MemoryContextSwitchTo(caller);
	if (message->bad)
		mgrepl_value_damaged("the value of a new column");
	mgrepl_xact()->kept_rows = kept;
}

/* Returns NULL if the origin has sent no value for the column. */
static const OldValue *
find_value(const MgKeptRows *kept, const char *column, const char *table)
{
	const OldValue *found = NULL;
	ListCell   *lc;

	foreach(lc, kept->values)
	{
		const OldValue *value = lfirst(lc);

		if (strcmp(value->column, column) == 0 &&
			(found == NULL || strcmp(value->table, table) == 0))
			found = value;
	}
	return found;
}

static Node *
remove_default(ColumnDef *column)
{
	ListCell   *lc;

	foreach(lc, column->constraints)
	{
		Constraint *constraint = lfirst_node(Constraint, lc);

		if (constraint->contype == CONSTR_DEFAULT)
		{
			column->constraints = list_delete_cell(column->constraints, lc);
			return constraint->raw_expr;
		}
	}
	return NULL;
}

void
mgrepl_kept_rows_prepare(AlterTableStmt *stmt)
{
	MgKeptRows *kept = mgrepl_xact()->kept_rows;
	ListCell   *lc;

	if (kept == NULL)
		return;
	kept->defaults = kept->stand_ins = NIL;
	foreach(lc, stmt->cmds)
	{
		const AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);
		ColumnDef  *column = cmd->subtype == AT_AddColumn ? castNode(ColumnDef, cmd->def) : NULL;

		if (column != NULL && find_value(kept, column->colname, "") != NULL)
			kept->defaults = lappend(kept->defaults,
									 makeDefElem(column->colname, remove_default(column), -1));
	}
}

static Node *
make_constant(const FormData_pg_attribute *column, const OldValue *value)
{
	/* PostgreSQL stores no constant of these types, but casts an OID to them. */
	Oid			type = column->atttypid;
	bool		needs_cast = type == REGROLEOID || type == MG_REGDATABASEOID;
	Const	   *constant = makeNullConst(needs_cast ? OIDOID : type,
										 column->atttypmod, column->attcollation);

	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		MgCodec    *codec = mgrepl_codec_build(column->atttypid);

		mgrepl_value_set_neutral(mgrepl_codec_needs(codec));
		constant->constisnull = value->bytes == NULL;
		if (!constant->constisnull)
			constant->constvalue = mgrepl_value_get(codec, value->bytes, value->len);
	}
	MG_END_RUN();
	return (Node *) constant;
}

/* A column that has no default, not even from its type, needs none. */
static void
store_stand_in(MgKeptRows *kept, Relation table, AttrNumber attnum, const DefElem *real)
{
	FormData_pg_attribute column = *TupleDescAttr(RelationGetDescr(table), attnum - 1);
	const OldValue *value = find_value(kept, real->defname, qualified_name(table));
	StandIn    *stand_in;

	if (value == NULL || (real->arg == NULL && get_typdefault(column.atttypid) == NULL))
		return;
	stand_in = palloc0(sizeof(StandIn));
	stand_in->relid = RelationGetRelid(table);
	stand_in->oid = MgStoreNewColumnDefault(table, attnum, make_constant(&column, value));
	stand_in->real.attnum = attnum;
	stand_in->real.raw_default = copyObject(real->arg);
	kept->stand_ins = lappend(kept->stand_ins, stand_in);
}

/* With IF NOT EXISTS, a statement can add a column twice.  The first command takes effect. */
void
mgrepl_kept_rows_column_added(Oid relid, AttrNumber attnum)
{
	MgKeptRows *kept = mgrepl_xact()->kept_rows;
	Relation	table;
	ListCell   *lc;

	if (kept == NULL)
		return;
	CommandCounterIncrement();
	table = relation_open(relid, NoLock);
	foreach(lc, kept->defaults)
		if (get_attnum(relid, lfirst_node(DefElem, lc)->defname) == attnum)
		{
			store_stand_in(kept, table, attnum, lfirst_node(DefElem, lc));
			break;
		}
	relation_close(table, NoLock);
}

/* Checks no ownership, because the statement may have changed the owner. */
static void
restore_default(StandIn *stand_in)
{
	Relation	table;

	if (GetAttrDefaultOid(stand_in->relid, stand_in->real.attnum) != stand_in->oid)
		return;					/* the statement has set another default */
	RemoveAttrDefault(stand_in->relid, stand_in->real.attnum, DROP_RESTRICT, true, true);
	CommandCounterIncrement();
	if (stand_in->real.raw_default == NULL)
		return;
	table = relation_open(stand_in->relid, NoLock);
	(void) AddRelationNewConstraints(table, list_make1(&stand_in->real), NIL, false, true, false,
									 NULL);
	relation_close(table, NoLock);
	CommandCounterIncrement();
}

void
mgrepl_kept_rows_finish(void)
{
	const MgKeptRows *kept = mgrepl_xact()->kept_rows;
	ListCell   *lc;

	if (kept == NULL)
		return;
	if (has_rewritten())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("ALTER TABLE rewrites a table on this node only"),
				 errhint("Compare mgrepl.definitions() on all nodes.")));
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(lc, kept->stand_ins)
		restore_default(lfirst(lc));
	PopActiveSnapshot();
}

void
mgrepl_kept_rows_forget(void)
{
	mgrepl_xact()->kept_rows = NULL;
}
