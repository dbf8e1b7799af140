/*
 * pg/catalog/ddl_definition.c - the definition of an object as one number, which nodes can
 * compare (pg/ddl/reconcile/digest.c).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "catalog/objectaddress.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_definition.h"
#include "pg/catalog/local_objects.h"
#include "pg/util/audit.h"

#define DIGEST_SEED		UINT64CONST(0x6d67726570313003)

static void
add_function(StringInfo to, PGFunction function, Oid object)
{
	appendStringInfo(to, "%s\n", TextDatumGetCString(DirectFunctionCall1(function, ObjectIdGetDatum(object))));
}

static void
add_expression(StringInfo to, const char *expression, Oid relid)
{
	Datum		wording = DirectFunctionCall2(pg_get_expr, CStringGetTextDatum(expression), ObjectIdGetDatum(relid));

	appendStringInfo(to, " %s", TextDatumGetCString(wording));
}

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
add_column(StringInfo to, Relation rel, Form_pg_attribute column, bool whole)
{
	/* A default names no column.  Given a table, PostgreSQL compares the names of all its columns with each other. */
	Oid			named = column->attgenerated ? RelationGetRelid(rel) : InvalidOid;

	appendStringInfo(to, "%s %s", column_name(rel, column),
					 format_type_extended(column->atttypid, column->atttypmod, FORMAT_TYPE_TYPEMOD_GIVEN | FORMAT_TYPE_FORCE_QUALIFY));
	if (whole)
	{
		appendStringInfo(to, " %d %d %d", column->attnotnull, column->attidentity, column->attgenerated);
		if (column->atthasdef)
			for (int i = 0; i < rel->rd_att->constr->num_defval; i++)
				if (rel->rd_att->constr->defval[i].adnum == column->attnum)
					add_expression(to, rel->rd_att->constr->defval[i].adbin, named);
	}
	appendStringInfoChar(to, '\n');
}

static void
add_bound(StringInfo to, Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	bool		isnull;
	Datum		bound = SysCacheGetAttr(RELOID, tuple, Anum_pg_class_relpartbound, &isnull);

	if (!isnull)
		add_expression(to, TextDatumGetCString(bound), relid);
	ReleaseSysCache(tuple);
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
add_relation(StringInfo to, const ObjectAddress *object, bool is_new, int *name_at)
{
	Relation	rel = relation_open(object->objectId, AccessShareLock);

	appendStringInfo(to, "%c %c\n", rel->rd_rel->relkind, rel->rd_rel->relpersistence);
	for (int i = 0; i < rel->rd_att->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(rel->rd_att, i);

		if (!column->attisdropped && !mgrepl_local_is_pending(column->attrelid, column->attnum))
			add_column(to, rel, column, is_new || column->attnum == object->objectSubId);
	}
	if (is_new)
		switch (rel->rd_rel->relkind)
		{
			case RELKIND_VIEW:
			case RELKIND_MATVIEW:
				add_function(to, mgrepl_unaudited_viewdef, object->objectId);
				break;
			case RELKIND_INDEX:
			case RELKIND_PARTITIONED_INDEX:
				add_index(to, object->objectId, name_at);
				break;
			case RELKIND_PARTITIONED_TABLE:
				add_function(to, pg_get_partkeydef, object->objectId);
				break;
			case RELKIND_SEQUENCE:
				add_sequence(to, object->objectId);
				break;
			default:
				break;
		}
	if (is_new && rel->rd_rel->relispartition && rel->rd_rel->relkind != RELKIND_PARTITIONED_INDEX && rel->rd_rel->relkind != RELKIND_INDEX)
		add_bound(to, object->objectId);
	relation_close(rel, NoLock);
}

static void
add_type(StringInfo to, Oid type)
{
	HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));
	Form_pg_type t;
	CatCList   *labels;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for type %u", type);
	t = (Form_pg_type) GETSTRUCT(tuple);
	appendStringInfo(to, "%c %d", t->typtype, t->typnotnull);
	if (t->typtype == TYPTYPE_DOMAIN)
		appendStringInfo(to, " %s", format_type_extended(t->typbasetype, t->typtypmod, FORMAT_TYPE_TYPEMOD_GIVEN | FORMAT_TYPE_FORCE_QUALIFY));
	if (t->typtype == TYPTYPE_ENUM)
	{
		/* By name, as the cache has them; each with its place.  A dump does not keep the numbers that they are sorted by. */
		labels = SearchSysCacheList1(ENUMTYPOIDNAME, ObjectIdGetDatum(type));
		for (int i = 0; i < labels->n_members; i++)
		{
			Form_pg_enum label = (Form_pg_enum) GETSTRUCT(&labels->members[i]->tuple);
			int			place = 0;

			for (int k = 0; k < labels->n_members; k++)
				place += ((Form_pg_enum) GETSTRUCT(&labels->members[k]->tuple))->enumsortorder <= label->enumsortorder;
			appendStringInfo(to, " %s %d", NameStr(label->enumlabel), place);
		}
		ReleaseSysCacheList(labels);
	}
	ReleaseSysCache(tuple);
}

/* The parts of two equal foreign keys for a partition are told apart by their keys: each node names them in the order of its catalog's rows. */
static void
add_constraint(StringInfo to, Oid constraint)
{
	Oid			table = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conrelid, ObjectIdGetDatum(constraint));
	Oid			key = constraint;
	Oid			parent;

	add_function(to, pg_get_constraintdef, constraint);
	while (OidIsValid(parent = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conparentid, ObjectIdGetDatum(key))) &&
		   GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conrelid, ObjectIdGetDatum(parent)) == table)
		key = parent;
	if (key != constraint)
		appendStringInfo(to, "of %s\n", get_constraint_name(key));
}

void
mgrepl_digest_word(MgWording *wording, const ObjectAddress *object, bool is_new)
{
	StringInfo	text = &wording->text;

	initStringInfo(text);
	wording->name_at = -1;
	switch (object->classId)
	{
		case RelationRelationId:
			add_relation(text, object, is_new, &wording->name_at);
			break;
		case ConstraintRelationId:
			add_constraint(text, object->objectId);
			break;
		case TriggerRelationId:
			add_function(text, pg_get_triggerdef, object->objectId);
			break;
		case RewriteRelationId:
			add_function(text, mgrepl_unaudited_ruledef, object->objectId);
			break;
		case ProcedureRelationId:
			if (get_func_prokind(object->objectId) != PROKIND_AGGREGATE)
				add_function(text, pg_get_functiondef, object->objectId);
			break;
		case TypeRelationId:
			add_type(text, object->objectId);
			break;
		default:
			break;
	}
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
mgrepl_digest_of(const ObjectAddress *object, bool is_new)
{
	MgWording	wording;
	uint64		hash;

	mgrepl_digest_word(&wording, object, is_new);
	hash = mgrepl_digest_named(&wording, wording.name_at < 0 ? NULL : quote_identifier(get_rel_name(object->objectId)));
	pfree(wording.text.data);
	return hash;
}
