/*
 * pg/ddl/plan/persistence.c - see persistence.h.
 *
 * This node executes the parse tree and other nodes execute the text, so both are changed.  The
 * two changes are independent.  Before a statement is replicated, mgrepl_ddl_strings_of() checks
 * that its text still yields its tree.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "parser/scanner.h"
#include "utils/lsyscache.h"

#include "pg/catalog/ddl_text.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/ddl/plan/persistence.h"
#include "pg/util/compat.h"

#define UNLOGGED_LEN	(sizeof("unlogged") - 1)

typedef struct Edit
{
	bool		changed;
	List	   *options;		/* locations of the UNLOGGED options of identity columns */
} Edit;

static void
edit_new_relation(Edit *edit, RangeVar *name)
{
	if (name->relpersistence != RELPERSISTENCE_UNLOGGED)
		return;
	name->relpersistence = RELPERSISTENCE_PERMANENT;
	edit->changed = true;
}

/* Handles GENERATED ... AS IDENTITY (UNLOGGED) in a column definition or a constraint. */
static void
edit_identity(Edit *edit, Node *node)
{
	ListCell   *lc;

	if (node != NULL && IsA(node, ColumnDef))
	{
		foreach(lc, ((ColumnDef *) node)->constraints)
			edit_identity(edit, lfirst(lc));
	}
	if (node == NULL || !IsA(node, Constraint) || ((Constraint *) node)->contype != CONSTR_IDENTITY)
		return;
	foreach(lc, ((Constraint *) node)->options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (strcmp(option->defname, "unlogged") != 0)
			continue;
		option->defname = pstrdup("logged");
		edit->options = lappend_int(edit->options, option->location);
		edit->changed = true;
	}
}

/* SET LOGGED would replace the rows that other nodes have in such a table. */
static bool
is_unlogged_already(const RangeVar *name)
{
	Oid			relid = RangeVarGetRelid(name, NoLock, true);

	return OidIsValid(relid) && get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED;
}

static void
edit_alter_table(Edit *edit, AlterTableStmt *stmt)
{
	ListCell   *lc;

	if (is_unlogged_already(stmt->relation))
		return;
	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		edit_identity(edit, cmd->def);
		if (cmd->subtype != AT_SetUnLogged)
			continue;
		cmd->subtype = AT_SetLogged;
		edit->changed = true;
	}
}

static void
edit_tree(Edit *edit, Node *stmt)
{
	ListCell   *lc;

	switch (nodeTag(stmt))
	{
		case T_CreateStmt:
			edit_new_relation(edit, ((CreateStmt *) stmt)->relation);
			foreach(lc, ((CreateStmt *) stmt)->tableElts)
				edit_identity(edit, lfirst(lc));
			break;
		case T_CreateTableAsStmt:
			edit_new_relation(edit, ((CreateTableAsStmt *) stmt)->into->rel);
			break;
		case T_CreateSeqStmt:
			edit_new_relation(edit, ((CreateSeqStmt *) stmt)->sequence);
			break;
		case T_CreateSchemaStmt:
			foreach(lc, ((CreateSchemaStmt *) stmt)->schemaElts)
				edit_tree(edit, lfirst(lc));
			break;
		case T_AlterTableStmt:
			edit_alter_table(edit, (AlterTableStmt *) stmt);
			break;
		default:
			break;
	}
}

static bool
is_keyword(int token, const char *word)
{
	return token == ScanKeywordTokens[ScanKeywordLookup(word, &ScanKeywords)];
}

/* UNLOGGED is not reserved, so the tokens around it decide whether it is a name. */
static void
edit_text(const Edit *edit, const PlannedStmt *pstmt, char *sql)
{
	int			start = Max(pstmt->stmt_location, 0);
	char	   *own = pnstrdup(sql + start, pstmt->stmt_len > 0 ? pstmt->stmt_len : strlen(sql));
	bool		strings = mgrepl_ddl_strings_of(own, pstmt->utilityStmt);
	bool		alters = IsA(pstmt->utilityStmt, AlterTableStmt);
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(own, &extra, &ScanKeywords, ScanKeywordTokens);
	int			before = 0;
	int			token = 0;
	int			at = 0;

	MgScanStrings(extra, strings);
	MgScanWithoutEscapeWarning(extra);
	do
	{
		core_YYSTYPE value;
		YYLTYPE		location;
		int			next = core_yylex(&value, &location, scanner);
		bool		is_unlogged = is_keyword(token, "unlogged");
		bool		creates = is_keyword(before, "create") &&
			(is_keyword(next, "table") || is_keyword(next, "sequence"));
		bool		sets = alters && is_keyword(before, "set") &&
			(next == ',' || next == ';' || next == 0);

		if (is_unlogged && creates)
			memset(sql + at, ' ', UNLOGGED_LEN);
		else if (is_unlogged && (sets || list_member_int(edit->options, at)))
			memset(sql + at, ' ', strlen("un"));
		before = token;
		token = next;
		at = start + location;
	} while (token != 0);
	scanner_finish(scanner);
	pfree(own);
}

void
mgrepl_ddl_keep_logged(PlannedStmt **pstmt, const char **sql)
{
	Node	   *stmt = mgrepl_ddl_explained((*pstmt)->utilityStmt);
	Edit		edit = {0};
	PlannedStmt *copy;

	if (!IsA(stmt, CreateStmt) && !IsA(stmt, CreateTableAsStmt) && !IsA(stmt, CreateSeqStmt) &&
		!IsA(stmt, CreateSchemaStmt) && !IsA(stmt, AlterTableStmt))
		return;
	copy = copyObject(*pstmt);
	edit_tree(&edit, mgrepl_ddl_explained(copy->utilityStmt));
	if (!edit.changed)
		return;
	ereport(NOTICE,
			(errmsg("ignoring UNLOGGED"),
			 errdetail("Only logged tables and sequences can be replicated.")));

	/* For CREATE TABLE AS, other nodes get a definition that is read from the catalogs. */
	if (!IsA(stmt, CreateTableAsStmt))
	{
		char	   *text = pstrdup(*sql);

		edit_text(&edit, *pstmt, text);
		*sql = text;
	}
	*pstmt = copy;
}
