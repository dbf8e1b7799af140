/*
 * pg/catalog/ddl_text.h - statements that travel in other words than they were said.
 */
#ifndef MGREPL_CATALOG_DDL_TEXT_H
#define MGREPL_CATALOG_DDL_TEXT_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "storage/lockdefs.h"

/*
 * standard_conforming_strings, as it has to be for this text to mean that tree; ERROR if the text
 * means another one.
 */
extern bool mgrepl_ddl_strings_of(const char *sql, Node *parsetree);

/* Does standard_conforming_strings change the meaning of a string constant in this text? */
extern bool mgrepl_ddl_depends_on_strings(const char *sql);

/* Before a text travels: ERROR 0A000 if no node could parse it. */
extern void mgrepl_ddl_require_readable(const char *sql);

/* A copy that names the schema of each table that there is. */
extern TruncateStmt *mgrepl_ddl_with_schemas(const TruncateStmt *stmt);

/* Of a statement that changes or renames a relation.  NULL: it is another one. */
extern RangeVar *mgrepl_ddl_altered_name(Node *stmt);

/*
 * Does it say a name with a temporary schema?  PostgreSQL can read one and drop it, and then no
 * dependency tells.
 */
extern bool mgrepl_ddl_names_temporary(const char *sql, bool collations_only);

/*
 * Does it cast to a temporary type that it names without a schema?  No dependency tells of an empty
 * array's type, for example.
 */
extern bool mgrepl_ddl_casts_to_temporary(const char *sql);

typedef struct MgWord
{
	const char *qualifier;		/* the word before its dot, or NULL */
	char		name[NAMEDATALEN];
	bool		in_string;		/* it is part of a string constant */
} MgWord;

/*
 * Appends each word that could be a name to a list of MgWord, optionally also from strings.
 * Returns false if the list is incomplete because of a Unicode escape.
 */
extern bool mgrepl_ddl_words_of(const char *sql, bool in_strings, List **words);

/*
 * Before it runs: its text, with the schema of each index that it is about.  `location`: where
 * `sql` begins in what was parsed.
 */
extern const char *mgrepl_ddl_with_index_schemas(Node *stmt, const char *sql, int location);

/*
 * A part of IMPORT FOREIGN SCHEMA, with its schema; `location` and `len` say where it stands in the
 * text.
 */
extern char *mgrepl_ddl_imported_table(CreateForeignTableStmt *stmt, const char *sql, int location,
									   int len);

/* GRANT or REVOKE about tables or sequences: what stands before their names, and behind them. */
extern char *mgrepl_ddl_grant_begins(const GrantStmt *stmt);
extern char *mgrepl_ddl_grant_ends(const GrantStmt *stmt);

/*
 * What this extension has written into a statement, the role has not named: it needs no right to
 * the schema of a column's type, or of a partition.  A type or collation gets its number in the
 * tree.
 */
extern Oid	mgrepl_ddl_relid_with_all_rights(const RangeVar *relation, LOCKMODE mode,
											bool missing_ok);
extern void mgrepl_ddl_find_type(TypeName *type);
extern void mgrepl_ddl_find_collation(ColumnDef *column);

/* Parses with this standard_conforming_strings.  Reports nothing; returns NIL after an error. */
extern List *mgrepl_ddl_parse_silently(const char *sql, bool strings);

#endif							/* MGREPL_CATALOG_DDL_TEXT_H */
