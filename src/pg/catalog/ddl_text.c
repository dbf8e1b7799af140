/*
 * pg/catalog/ddl_text.c - statements that travel in other words than they were said.
 *
 * - IMPORT FOREIGN SCHEMA asks a server, which could answer every node something
 *	 else.  The wrapper makes texts of CREATE FOREIGN TABLE out of the answer, and
 *	 PostgreSQL runs them as parts of the statement, in the schema that it names.
 *	 These travel, with that schema written in.
 * - TRUNCATE says the schemas of its tables.
 * - A statement about an index says its schema, if search_path has more than one.  A node may
 *	 lack the index, or have one more, and would find another one under the name.
 * - GRANT and REVOKE that name tables which only this node has together with
 *	 others: the statement is written anew, for the others alone.
 *
 * A name that the role has not said needs no right to its schema, where such words are run.
 *
 * All others travel as they were said.  A client's message is parsed as a whole, and a
 * function keeps what it has parsed: a setting that changes what a string means can be
 * another one by the time that the statement runs.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "parser/parser.h"
#include "parser/scanner.h"
#include "parser/scansup.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/varlena.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_text.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

/* Tokens of the scanner, whose numbers parser/scanner.h promises.  Not all versions install the header that names them. */
#define IDENT_TOKEN		258
#define UIDENT_TOKEN	259
#define SCONST_TOKEN	261
#define USCONST_TOKEN	262
#define TYPECAST_TOKEN	268

/* Parses with this value of standard_conforming_strings, and reports only errors. */
static List *
parse_without_notices(const char *sql, bool strings)
{
	List	   *parsed;

	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN_STRINGS(strings);
		MG_RUN_WITHOUT_ESCAPE_WARNING();	/* in the server's log, too */
		MG_RUN_ASSIGN(client_min_messages, ERROR);
		parsed = raw_parser(sql, RAW_PARSE_DEFAULT);
	}
	MG_END_RUN();
	return parsed;
}

/*
 * NIL: the text is no SQL.  Parsing reads this setting and memory, and leaves nothing behind when it fails.
 * What it has to say has been said.
 */
List *
mgrepl_ddl_parse_silently(const char *sql, bool strings)
{
	MemoryContext context = CurrentMemoryContext;
	List	   *volatile parsed = NIL;

	PG_TRY();
	{
		parsed = parse_without_notices(sql, strings);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
	}
	PG_END_TRY();
	return parsed;
}

static bool
has_meaning(const char *sql, Node *parsetree, bool strings)
{
	List	   *parsed = mgrepl_ddl_parse_silently(sql, strings);

	return list_length(parsed) == 1 && equal(linitial_node(RawStmt, parsed)->stmt, parsetree);
}

/* The error does not show the text, which may hold a password's verifier. */
void
mgrepl_ddl_require_readable(const char *sql)
{
	MemoryContext trees = AllocSetContextCreate(CurrentMemoryContext, "mgrepl statement read back", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(trees);
	bool		readable = mgrepl_ddl_parse_silently(sql, MgStandardStrings) != NIL;

	MemoryContextSwitchTo(caller);
	MemoryContextDelete(trees);
	if (!readable)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("this statement cannot be replicated"),
				 errdetail("Other nodes would not be able to parse the statement text that mgrepl generated."),
				 errhint("Rephrase the statement, and report this as a bug in mgrepl.")));
}

/*
 * Both values of the setting give the same tokens up to the first ordinary string constant that has
 * a backslash.  So the scan stops there, and never reaches text that only the other value can read.
 */
bool
mgrepl_ddl_depends_on_strings(const char *sql)
{
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(sql, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		location;
	int			token;
	bool		depends = false;

	MgScanStrings(extra, true);
	while (!depends && (token = core_yylex(&value, &location, scanner)) != 0)
		depends = token == SCONST_TOKEN && sql[location] == '\'' && strchr(value.str, '\\') != NULL;
	scanner_finish(scanner);
	return depends;
}

bool
mgrepl_ddl_strings_of(const char *sql, Node *parsetree)
{
	/* Their queries have been analyzed, and are other trees by now. */
	if (IsA(parsetree, CreateTableAsStmt) || IsA(parsetree, ExplainStmt) || has_meaning(sql, parsetree, MgStandardStrings))
		return MgStandardStrings;
	if (!has_meaning(sql, parsetree, !MgStandardStrings))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s cannot be replicated", CreateCommandName(parsetree)),
				 errdetail("The statement was generated by a program and does not match its source text."),
				 errhint("Execute the statement as SQL text.")));
	return !MgStandardStrings;
}

TruncateStmt *
mgrepl_ddl_with_schemas(const TruncateStmt *stmt)
{
	TruncateStmt *copy = copyObject(unconstify(TruncateStmt *, stmt));
	ListCell   *lc;

	foreach(lc, copy->relations)
	{
		RangeVar   *rv = lfirst_node(RangeVar, lc);
		Oid			relid = rv->schemaname == NULL ? RangeVarGetRelid(rv, NoLock, true) : InvalidOid;

		if (OidIsValid(relid) && get_rel_persistence(relid) != RELPERSISTENCE_TEMP)
			rv->schemaname = get_namespace_name(get_rel_namespace(relid));
	}
	return copy;
}

/* NULL: the name has its schema, or is not that of a permanent index which a node can have alone. */
static char *
schema_of_index(const RangeVar *name)
{
	Oid			relid = name != NULL && name->schemaname == NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;

	if (!OidIsValid(relid) || (get_rel_relkind(relid) != RELKIND_INDEX && get_rel_relkind(relid) != RELKIND_PARTITIONED_INDEX) ||
		get_rel_persistence(relid) == RELPERSISTENCE_TEMP)
		return NULL;
	return get_namespace_name(get_rel_namespace(relid));
}

static const char *
index_with_schema(List *names)
{
	char	   *schema = schema_of_index(makeRangeVarFromNameList(names));

	return schema != NULL ? quote_qualified_identifier(schema, strVal(linitial(names))) : NameListToQuotedString(names);
}

static char *
drop_with_schemas(const DropStmt *stmt)
{
	StringInfoData sql;
	ListCell   *lc;

	initStringInfo(&sql);
	appendStringInfo(&sql, "DROP INDEX %s%s", stmt->concurrent ? "CONCURRENTLY " : "", stmt->missing_ok ? "IF EXISTS " : "");
	foreach(lc, stmt->objects)
		appendStringInfo(&sql, "%s%s", foreach_current_index(lc) > 0 ? ", " : "", index_with_schema(lfirst_node(List, lc)));
	if (stmt->behavior == DROP_CASCADE)
		appendStringInfoString(&sql, " CASCADE");
	return sql.data;
}

RangeVar *
mgrepl_ddl_altered_name(Node *stmt)
{
	return IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->relation :
		IsA(stmt, RenameStmt) ? ((RenameStmt *) stmt)->relation :
		IsA(stmt, AlterObjectDependsStmt) ? ((AlterObjectDependsStmt *) stmt)->relation : NULL;
}

const char *
mgrepl_ddl_with_index_schemas(Node *stmt, const char *sql, int location)
{
	CommentStmt *comment = IsA(stmt, CommentStmt) && ((CommentStmt *) stmt)->objtype == OBJECT_INDEX ? (CommentStmt *) stmt : NULL;
	bool		drops = IsA(stmt, DropStmt) && ((DropStmt *) stmt)->removeType == OBJECT_INDEX;
	RangeVar   *name = mgrepl_ddl_altered_name(stmt);
	char	   *schema = schema_of_index(name);
	int			at = schema != NULL ? name->location - Max(location, 0) : 0;

	if ((comment == NULL && !drops && (at <= 0 || at >= (int) strlen(sql))) || list_length(fetch_search_path(false)) < 2)
		return sql;
	if (drops)
		return drop_with_schemas((DropStmt *) stmt);
	if (comment != NULL)
		return psprintf("COMMENT ON INDEX %s IS %s", index_with_schema(castNode(List, comment->object)),
						comment->comment != NULL ? quote_literal_cstr(comment->comment) : "NULL");
	return psprintf("%.*s %s.%s", at, sql, quote_identifier(schema), sql + at);
}

/* Where the name that begins here ends: words with points between them. */
static int
end_of_name(const char *sql, int at)
{
	core_yyscan_t scanner;
	core_yy_extra_type extra;
	core_YYSTYPE value;
	YYLTYPE		location;
	int			token;

	scanner = scanner_init(sql + at, &extra, &ScanKeywords, ScanKeywordTokens);
	do
	{
		(void) core_yylex(&value, &location, scanner);	/* a word */
		token = core_yylex(&value, &location, scanner);
	} while (token == '.');
	scanner_finish(scanner);
	return token != 0 ? at + location : (int) strlen(sql);
}

/* The word that begins here is pg_temp, or that with a number. */
static bool
is_temporary_schema(const char *word)
{
	word += word[0] == '"';
	if (pg_strncasecmp(word, "pg_temp", 7) != 0)
		return false;
	word += 7;
	if (word[0] == '_' && isdigit((unsigned char) word[1]))
		word += 1 + strspn(word + 1, "0123456789");
	return !isalnum((unsigned char) word[0]) && word[0] != '_' && word[0] != '$' && !IS_HIGHBIT_SET(word[0]);
}

/* By its words: PostgreSQL has no walker for all kinds of raw statements. */
bool
mgrepl_ddl_names_temporary(const char *sql, bool collations_only)
{
	core_yyscan_t scanner;
	core_yy_extra_type extra;
	core_YYSTYPE value;
	YYLTYPE		location;
	const char *word = NULL;	/* the latest one of a name that counts */
	bool		word_follows = false;
	bool		names = false;
	int			token;

	if (strcasestr(sql, "pg_temp") == NULL || (collations_only && strcasestr(sql, "collate") == NULL))
		return false;
	scanner = scanner_init(sql, &extra, &ScanKeywords, ScanKeywordTokens);
	while (!names && (token = core_yylex(&value, &location, scanner)) != 0)
	{
		names = token == '.' && word != NULL && is_temporary_schema(word);
		if (word_follows || !collations_only)
		{
			word = sql + location;
			word_follows = false;
			continue;
		}
		word_follows = token == ScanKeywordTokens[ScanKeywordLookup("collate", &ScanKeywords)] || (token == '.' && word != NULL);
		word = NULL;
	}
	scanner_finish(scanner);
	return names;
}

static void
add_word(List **words, const char *name, bool follows_dot)
{
	MgWord	   *word = palloc0(sizeof(MgWord));

	word->qualifier = follows_dot && *words != NIL ? ((MgWord *) llast(*words))->name : NULL;
	strlcpy(word->name, name, pg_mbcliplen(name, (int) strlen(name), NAMEDATALEN - 1) + 1);
	*words = lappend(*words, word);
}

/* A string can be a qualified name, a type, a signature, an array of these, or a function's body. */
static void
add_words_of_string(List **words, const char *string)
{
	int			first = list_length(*words);
	bool		follows_dot = false;
	List	   *parts;
	ListCell   *lc;

	add_word(words, string, false); /* as in CREATE DATABASE ... OWNER 'Name' */
	if (SplitIdentifierString(pstrdup(string), '.', &parts))
		foreach(lc, parts)
			add_word(words, lfirst(lc), foreach_current_index(lc) > 0);
	for (const char *at = string; *at != '\0';)
	{
		int			len = (int) strcspn(at, " \t\r\n.,;:()[]{}+-*/<>=~!@#%^&|`?'\"\\");

		if (at > string && at[-1] == '"' && *at != '.')
			add_word(words, pnstrdup(at, strcspn(at, "\"\\")), follows_dot);
		else if (len > 0)
			add_word(words, downcase_identifier(at, len, false, false), follows_dot);
		follows_dot = len == 0 && (*at == '.' || (follows_dot && strchr(" \"\\", *at) != NULL));
		at += Max(len, 1);
	}
	for_each_from(lc, *words, first)
		((MgWord *) lfirst(lc))->in_string = true;
}

bool
mgrepl_ddl_words_of(const char *sql, bool in_strings, List **words)
{
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(sql, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		location;
	int			token;

	MgScanWithoutEscapeWarning(extra);
	if (strchr(sql, '\\') != NULL && mgrepl_ddl_parse_silently(sql, MgStandardStrings) == NIL)
		MgScanStrings(extra, !MgStandardStrings);

	/* The client has already been told of truncated names.  The text has been scanned without error. */
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(client_min_messages, ERROR);
		for (int before = 0; (token = core_yylex(&value, &location, scanner)) != 0 &&
			 token != UIDENT_TOKEN && token != USCONST_TOKEN; before = token)
		{
			if (token == IDENT_TOKEN)
				add_word(words, value.str, before == '.');
			else if (token >= ScanKeywordTokens[0])
				add_word(words, value.keyword, before == '.');
			else if (token == SCONST_TOKEN && in_strings)
				add_words_of_string(words, value.str);
		}
	}
	MG_END_RUN();
	scanner_finish(scanner);
	return token == 0;
}

/* A word behind AS is more often an alias than a type, unless it is that of an array. */
bool
mgrepl_ddl_casts_to_temporary(const char *sql)
{
	core_yyscan_t scanner;
	core_yy_extra_type extra;
	core_YYSTYPE value;
	YYLTYPE		location;
	int			as = ScanKeywordTokens[ScanKeywordLookup("as", &ScanKeywords)];
	int			array = ScanKeywordTokens[ScanKeywordLookup("array", &ScanKeywords)];
	int			before = 0;
	const char *name = NULL;	/* the token before, if it may be a type */
	bool		is_after_as = false;
	bool		casts = false;
	Oid			temp;
	Oid			temp_toast;
	int			token;

	GetTempNamespaceState(&temp, &temp_toast);
	if (!OidIsValid(temp) || (strstr(sql, "::") == NULL && strcasestr(sql, "cast") == NULL))
		return false;
	scanner = scanner_init(sql, &extra, &ScanKeywords, ScanKeywordTokens);
	MgScanWithoutEscapeWarning(extra);
	if (strchr(sql, '\\') != NULL && mgrepl_ddl_parse_silently(sql, MgStandardStrings) == NIL)
		MgScanStrings(extra, !MgStandardStrings);	/* it was parsed before that was set */
	do
	{
		token = core_yylex(&value, &location, scanner);
		casts = name != NULL && (is_after_as ? token == '[' || token == array : token != '.') && mgrepl_ddl_is_temporary_type(TypenameGetTypid(name));
		if (before != TYPECAST_TOKEN && before != as)
			name = NULL;
		else
			name = token == IDENT_TOKEN ? value.str : token >= ScanKeywordTokens[0] ? value.keyword : NULL;
		is_after_as = before == as;
		before = token;
	} while (!casts && token != 0);
	scanner_finish(scanner);
	return casts;
}

char *
mgrepl_ddl_imported_table(CreateForeignTableStmt *stmt, const char *sql, int location, int len)
{
	RangeVar   *name = stmt->base.relation;
	int			start = Max(location, 0);
	int			end = len > 0 ? start + len : (int) strlen(sql);
	int			behind = end_of_name(sql, name->location);

	return psprintf("%.*s%s %.*s", name->location - start, sql + start,
					quote_qualified_identifier(name->schemaname, name->relname), end - behind, sql + behind);
}

static void
put_role(StringInfo sql, const RoleSpec *role)
{
	appendStringInfoString(sql, role->roletype == ROLESPEC_PUBLIC ? "PUBLIC" : quote_identifier(get_rolespec_name(role)));
}

static void
put_privilege(StringInfo sql, const AccessPriv *privilege)
{
	const char *separator = " (";
	ListCell   *lc;

	appendStringInfoString(sql, privilege->priv_name != NULL ? privilege->priv_name : "ALL");
	foreach(lc, privilege->cols)
	{
		appendStringInfo(sql, "%s%s", separator, quote_identifier(strVal(lfirst(lc))));
		separator = ", ";
	}
	if (privilege->cols != NIL)
		appendStringInfoChar(sql, ')');
}

char *
mgrepl_ddl_grant_begins(const GrantStmt *stmt)
{
	StringInfoData sql;
	ListCell   *lc;

	initStringInfo(&sql);
	appendStringInfoString(&sql, stmt->is_grant ? "GRANT " : stmt->grant_option ? "REVOKE GRANT OPTION FOR " : "REVOKE ");
	foreach(lc, stmt->privileges)
	{
		put_privilege(&sql, lfirst_node(AccessPriv, lc));
		if (lnext(stmt->privileges, lc) != NULL)
			appendStringInfoString(&sql, ", ");
	}
	appendStringInfo(&sql, "%s ON %s", stmt->privileges == NIL ? "ALL" : "", stmt->objtype == OBJECT_SEQUENCE ? "SEQUENCE" : "TABLE");
	return sql.data;
}

char *
mgrepl_ddl_grant_ends(const GrantStmt *stmt)
{
	StringInfoData sql;
	const char *separator = stmt->is_grant ? " TO " : " FROM ";
	ListCell   *lc;

	initStringInfo(&sql);
	foreach(lc, stmt->grantees)
	{
		appendStringInfoString(&sql, separator);
		put_role(&sql, lfirst_node(RoleSpec, lc));
		separator = ", ";
	}
	if (stmt->is_grant && stmt->grant_option)
		appendStringInfoString(&sql, " WITH GRANT OPTION");
	if (stmt->grantor != NULL)
	{
		appendStringInfoString(&sql, " GRANTED BY ");
		put_role(&sql, stmt->grantor);
	}
	if (!stmt->is_grant && stmt->behavior == DROP_CASCADE)
		appendStringInfoString(&sql, " CASCADE");
	return sql.data;
}

/* ---- names that the role has not said ---- */

Oid
mgrepl_ddl_relid_with_all_rights(const RangeVar *relation, LOCKMODE mode, bool missing_ok)
{
	Oid			relid;

	if (relation->schemaname == NULL)
		return RangeVarGetRelid(relation, mode, missing_ok);	/* search_path is the role's */
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, 0);
	{
		relid = RangeVarGetRelid(relation, mode, missing_ok);
	}
	MG_END_RUN();
	return relid;
}

void
mgrepl_ddl_find_type(TypeName *type)
{
	Oid			found;

	if (type == NULL || type->pct_type || list_length(type->names) != 2)
		return;
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, 0);
	{
		found = LookupTypeNameOid(NULL, type, true);
	}
	MG_END_RUN();
	if (!OidIsValid(found))
		return;
	type->names = NIL;
	type->typeOid = found;
}

void
mgrepl_ddl_find_collation(ColumnDef *column)
{
	if (column->typeName == NULL || column->collClause == NULL || list_length(column->collClause->collname) != 2)
		return;
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, 0);
	{
		column->collOid = get_collation_oid(column->collClause->collname, true);
	}
	MG_END_RUN();
	if (OidIsValid(column->collOid))
		column->collClause = NULL;
}
