/*
 * pg/writeset/table_info.h - a table's description, as pg/capture/relation.c builds it.
 */
#ifndef MGREPL_WRITESET_TABLE_INFO_H
#define MGREPL_WRITESET_TABLE_INFO_H

#include "postgres.h"

#include "access/attnum.h"
#include "nodes/pg_list.h"

#include "pg/writeset/region.h"
#include "pg/writeset/value.h"

/* A column whose values travel. */
typedef struct MgSentColumn
{
	AttrNumber	attnum;
	bool		toastable;		/* may be stored out of line */
	bool		uses_lz4;		/* is declared with COMPRESSION lz4, which every member must have */
	bool		has_reg;		/* mgrepl_codec_has_reg */
	bool		is_identity;	/* other nodes find the row by it */
	MgCodec    *codec;
} MgSentColumn;

/* What a cached description was made from, beside the table itself. */
typedef enum MgDependKind
{
	MG_DEPEND_RELATION = 1,		/* value: OID */
	MG_DEPEND_NAMESPACE,		/* value: hash value in the system cache */
	MG_DEPEND_TYPE				/* value: hash value in the system cache */
} MgDependKind;

typedef struct MgDepend
{
	uint32		kind;			/* MgDependKind */
	uint32		value;
} MgDepend;

/* What pg/shortcut/analysis.c has found in the expressions that a change of the table evaluates */
typedef struct MgTableTraits
{
	bool		are_known;
	uint8		traits;
} MgTableTraits;

/* The columns that have a range in the table's regions (pg/writeset/footprint.c) */
typedef struct MgRangedColumns
{
	int			n;
	int			n_identity;		/* these come first */
	AttrNumber	attnums[MG_REGION_COLUMNS];
	Oid			types[MG_REGION_COLUMNS];	/* base types */
} MgRangedColumns;

struct MgRelKeys;

typedef struct MgRelInfo
{
	Oid			relid;			/* hash key, must be first */
	bool		valid;
	MemoryContext cxt;			/* holds all that is pointed to below */

	char	   *schema;
	char	   *name;
	uint64		fingerprint;	/* mgrepl_relation_fingerprint */
	Oid			file;			/* its storage: row addresses mean something within one only */
	bool		in_tablespace;	/* it or an index is outside the database's tablespace */
	bool		uses_reserve;	/* one of mgrepl's tables, which stay writable on a full disk */

	MgSentColumn *columns;
	int			n_columns;
	int			n_evaluated;	/* indexes with expressions or a predicate */
	struct MgEvaluated *evaluated;
	int			needs;			/* MG_NEEDS_* of all that travels */
	MgTableTraits storing;		/* of an INSERT or UPDATE */
	MgTableTraits deleting;
	bool		plain;
	bool		has_references; /* it has a foreign key */

	/*
	 * OIDs of what an index or a foreign key calls that is written in a language, not in C.
	 * InvalidOid: some that are not listed.
	 */
	List	   *compared_by_users;

	/* Its rows need no confirmation if it is plain and these are trusted (pg/capture/plain.h). */
	List	   *extensions;		/* names */
	bool		needs_trust;	/* a common extension must be in mgrepl.trusted_extensions, too */

	/*
	 * What names a row (relation.c, describe_identity).  REPLICA IDENTITY is for
	 * logical replication and means nothing here.
	 */

	/* the unique index that tells rows apart between transactions; invalid: none */
	Oid			key;
	List	   *keys_in_change; /* OIDs of those that would, if they were valid */

	/* other nodes find a row by these columns; 0: by all, as the identical row */
	int			n_identity;
	AttrNumber *identity_columns;
	MgRangedColumns ranged;

	struct MgRelKeys *keys;		/* pg/capture/keys.h */
	struct MgValueKeys *value_keys; /* pg/capture/value_keys.h; NULL until SERIALIZABLE needs it */

	int			n_depends;
	int			cap_depends;
	MgDepend   *depends;

	uint64		announced;		/* number of the writeset that holds its RELATION event, 0 none */
	uint32		number;			/* the table's number in that writeset */
	int			compression;	/* default_toast_compression then */
	int			role;			/* SessionReplicationRole, likewise */
	char	   *search_path;	/* then, if compared_by_users; in the writeset's memory */
	Oid			user;			/* the current one then: it decides what search_path means */
} MgRelInfo;

#endif							/* MGREPL_WRITESET_TABLE_INFO_H */
