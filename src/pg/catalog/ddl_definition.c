/*
 * pg/catalog/ddl_definition.c - see ddl_definition.h.
 *
 * The hashes are stored in the log, so their wording must not change.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "catalog/objectaddress.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_sequence.h"
#include "common/hashfn.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_definition.h"

#define DIGEST_SEED		UINT64CONST(0x6d67726570313003)

/* An index keeps the names that columns and functions had when it was made.  A dump gives it the present ones. */
static const char *
column_name(Relation rel, Form_pg_attribute column)
{
	AttrNumber	of_table;

	if (rel->rd_index == NULL)
		return NameStr(column->attname);
	of_table = rel->rd_index->indkey.values[column->attnum - 1];
	return of_table != 0 ? get_attname(rel->rd_index->indrelid, of_table, false) : "expr";
}

static void
add_sequence(StringInfo to, Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(relid));
	Form_pg_sequence s;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", relid);
	s = (Form_pg_sequence) GETSTRUCT(tuple);
	appendStringInfo(to, "%u " INT64_FORMAT " " INT64_FORMAT " " INT64_FORMAT " " INT64_FORMAT " " INT64_FORMAT " %d",
					 s->seqtypid, s->seqstart, s->seqincrement, s->seqmin, s->seqmax, s->seqcache, s->seqcycle);
	ReleaseSysCache(tuple);
}

/*
 * CREATE [UNIQUE] INDEX name ON ..., without the name.  Two equal indexes of a new partition are told apart
 * by the topmost index of each: they were named in the order of OIDs, which a dump does not keep.
 */
static void
add_index(StringInfo to, Oid index, int *name_at)
{
	char	   *sql = TextDatumGetCString(DirectFunctionCall1(pg_get_indexdef, ObjectIdGetDatum(index)));
	char	   *at = strstr(sql, " INDEX ") + strlen(" INDEX ");

	appendBinaryStringInfo(to, sql, (int) (at - sql));
	*name_at = to->len;
	appendStringInfo(to, "%s\n", at + strlen(quote_identifier(get_rel_name(index))));
	if (get_rel_relispartition(index))
		appendStringInfo(to, "of %s\n", get_rel_name(llast_oid(get_partition_ancestors(index))));
}

static void
add_relation(StringInfo to, Oid relid, int *name_at)
{
	Relation	rel = relation_open(relid, AccessShareLock);

	appendStringInfo(to, "%c %c\n", rel->rd_rel->relkind, rel->rd_rel->relpersistence);
	for (int i = 0; i < rel->rd_att->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(rel->rd_att, i);

		appendStringInfo(to, "%s %s %d %d %d\n", column_name(rel, column),
						 format_type_extended(column->atttypid, column->atttypmod,
											  FORMAT_TYPE_TYPEMOD_GIVEN | FORMAT_TYPE_FORCE_QUALIFY),
						 column->attnotnull, column->attidentity, column->attgenerated);
	}
	if (rel->rd_rel->relkind == RELKIND_SEQUENCE)
		add_sequence(to, relid);
	else
		add_index(to, relid, name_at);
	relation_close(rel, NoLock);
}

/* The parts of two equal foreign keys for a partition are told apart by their keys: each node names them in the order of its catalog's rows. */
static void
add_constraint(StringInfo to, Oid constraint)
{
	Oid			table = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conrelid, ObjectIdGetDatum(constraint));
	Datum		definition = DirectFunctionCall1(pg_get_constraintdef, ObjectIdGetDatum(constraint));
	Oid			key = constraint;
	Oid			parent;

	appendStringInfo(to, "%s\n", TextDatumGetCString(definition));
	while (OidIsValid(parent = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conparentid, ObjectIdGetDatum(key))) &&
		   GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conrelid, ObjectIdGetDatum(parent)) == table)
		key = parent;
	if (key != constraint)
		appendStringInfo(to, "of %s\n", get_constraint_name(key));
}

bool
mgrepl_digest_has_wording(const ObjectAddress *object)
{
	char		kind;

	if (object->classId != RelationRelationId)
		return true;
	kind = get_rel_relkind(object->objectId);
	return kind == RELKIND_SEQUENCE || kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX;
}

void
mgrepl_digest_word(MgWording *wording, const ObjectAddress *object)
{
	initStringInfo(&wording->text);
	wording->name_at = -1;
	if (object->classId == RelationRelationId)
		add_relation(&wording->text, object->objectId, &wording->name_at);
	else if (object->classId == ConstraintRelationId)
		add_constraint(&wording->text, object->objectId);
}

uint64
mgrepl_digest_named(const MgWording *wording, const char *name)
{
	const char *words = wording->text.data;
	StringInfoData text;
	uint64		hash;

	if (wording->name_at < 0)
		return hash_bytes_extended((const unsigned char *) words, wording->text.len, DIGEST_SEED);
	initStringInfo(&text);
	appendBinaryStringInfo(&text, words, wording->name_at);
	appendStringInfoString(&text, name);
	appendStringInfoString(&text, words + wording->name_at);
	hash = hash_bytes_extended((const unsigned char *) text.data, text.len, DIGEST_SEED);
	pfree(text.data);
	return hash;
}

uint64
mgrepl_digest_of(const ObjectAddress *object)
{
	MgWording	wording;
	uint64		hash;

	mgrepl_digest_word(&wording, object);
	hash = mgrepl_digest_named(&wording, wording.name_at < 0 ? NULL : quote_identifier(get_rel_name(object->objectId)));
	pfree(wording.text.data);
	return hash;
}
