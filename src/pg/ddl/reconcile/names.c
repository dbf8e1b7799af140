/*
 * pg/ddl/reconcile/names.c - what PostgreSQL makes up a name for has the same one on all nodes.
 *
 * A constraint, index, sequence or statistics object without a name gets the first that is
 * free.  A node may have an index of its own under that name (docs/develop/schema-changes.md), or the
 * origin may: then DROP CONSTRAINT would find nothing there, or DROP INDEX the wrong one.  So
 * where the names of the origin, which come behind each statement, are not found, the objects
 * get them.
 *
 * Which is which: objects of one kind, of one table or schema, with the same definition but for
 * the name, in the order in which they were made.  Constraints come first, since their indexes
 * have the same names and do not tell which of them can be deferred.
 *
 * LIKE names its copies of statistics objects in the order of the originals' OIDs.  The short hash
 * of such an object is empty, so the origin's full description tells them apart.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_statistic_ext.h"
#include "commands/alter.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/value.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_definition.h"
#include "pg/catalog/ddl_local.h"
#include "pg/ddl/reconcile/digest.h"
#include "pg/ddl/reconcile/names.h"
#include "pg/ddl/reconcile/own_index.h"
#include "pg/ddl/reconcile/result.h"

typedef struct Pair
{
	ObjectAddress object;
	const MgDefinition *wanted;
} Pair;

/* Its name as getObjectIdentityParts says it; NIL: it is gone. */
static List *
name_of(const ObjectAddress *o, char **type)
{
	List	   *name = NIL;
	List	   *args = NIL;

	*type = getObjectTypeDescription(o, true);
	if (*type == NULL || getObjectIdentityParts(o, &name, &args, true) == NULL)
		return NIL;
	return name;
}

static bool
same_names(List *a, List *b, bool but_the_last)
{
	if (list_length(a) != list_length(b))
		return false;
	for (int i = 0; i < list_length(a) - but_the_last; i++)
		if (strcmp(list_nth(a, i), list_nth(b, i)) != 0)
			return false;
	return true;
}

/* A new object of this node.  There can be thousands, and each is looked up once. */
typedef struct Candidate
{
	ObjectAddress object;
	char	   *type;
	List	   *name;
	MgWording	wording;
} Candidate;

static List *
candidates_of(const MgTouched *made, Oid class, bool same_version)
{
	List	   *candidates = NIL;

	for (int i = 0; i < made->n; i++)
	{
		const ObjectAddress *o = &made->objects[i];
		Candidate  *one;

		if (o->classId != class || !mgrepl_digest_has_wording(o))
			continue;
		one = palloc(sizeof(Candidate));
		one->object = *o;
		if ((one->name = name_of(o, &one->type)) == NIL)
			continue;
		if (same_version)
			mgrepl_digest_word(&one->wording, &one->object);
		candidates = lappend(candidates, one);
	}
	return candidates;
}

/* Takes the first that fits out of the list; NULL: none does. */
static Candidate *
take_fitting(List **candidates, const MgDefinition *wanted, bool by_name, bool same_version)
{
	const char *name = wanted->name != NIL ? quote_identifier(llast(wanted->name)) : "";
	ListCell   *lc;

	CHECK_FOR_INTERRUPTS();
	foreach(lc, *candidates)
	{
		Candidate  *one = lfirst(lc);

		if (strcmp(one->type, wanted->type) == 0 && same_names(one->name, wanted->name, !by_name) &&
			(!same_version || mgrepl_digest_named(&one->wording, name) == wanted->hash) &&
			(one->object.classId != StatisticExtRelationId || wanted->result == NULL ||
			 mgrepl_result_fits_statistics(*wanted->result, one->object.objectId, wanted->name)))
		{
			*candidates = list_delete_cell(*candidates, lc);
			return one;
		}
	}
	return NULL;
}

/* Those that have their names already are none of the others. */
static List *
find_pairs(const MgTouched *made, Oid class, List *definitions, bool same_version)
{
	List	   *candidates = candidates_of(made, class, same_version);
	List	   *pairs = NIL;
	ListCell   *lc;

	for (int by_name = 1; by_name >= 0; by_name--)
		foreach(lc, definitions)
		{
			const MgDefinition *wanted = lfirst(lc);
			const Candidate *found;

			if ((found = take_fitting(&candidates, wanted, by_name, same_version)) == NULL)
				continue;
			definitions = foreach_delete_current(definitions, lc);
			if (!by_name)
			{
				Pair	   *pair = palloc(sizeof(Pair));

				pair->object = found->object;
				pair->wanted = wanted;
				pairs = lappend(pairs, pair);
			}
		}
	return pairs;
}

static void
rename_statistics(Oid object, const char *name)
{
	RenameStmt *stmt = makeNode(RenameStmt);
	List	   *parts = NIL;
	List	   *args = NIL;
	ObjectAddress address;

	mgrepl_ddl_free_statistics_name(name);
	ObjectAddressSet(address, StatisticExtRelationId, object);
	(void) getObjectIdentityParts(&address, &parts, &args, false);
	stmt->renameType = OBJECT_STATISTIC_EXT;
	stmt->object = (Node *) list_make2(makeString(linitial(parts)), makeString(llast(parts)));
	stmt->newname = pstrdup(name);
	(void) ExecRenameStmt(stmt);
}

/* The relation whose name it has or is; invalid: none. */
static Oid
relation_named(const ObjectAddress *object)
{
	return object->classId == ConstraintRelationId ? get_constraint_index(object->objectId) :
		object->classId == RelationRelationId ? object->objectId : InvalidOid;
}

/* A constraint is renamed with its index. */
static void
rename_object(const ObjectAddress *object, const char *name)
{
	Oid			relid = relation_named(object);

	if (OidIsValid(relid))
		RenameRelationInternal(relid, name, true, get_rel_relkind(relid) == RELKIND_INDEX || get_rel_relkind(relid) == RELKIND_PARTITIONED_INDEX);
	else if (object->classId == ConstraintRelationId)
		RenameConstraintById(object->objectId, name);
	else
		rename_statistics(object->objectId, name);
	CommandCounterIncrement();
}

static void
take_names_of(Oid class, const MgTouched *made, List *definitions, bool same_version)
{
	List	   *pairs = find_pairs(made, class, list_copy(definitions), same_version);
	ListCell   *lc;

	/* One may have the name of another. */
	foreach(lc, pairs)
		rename_object(&((Pair *) lfirst(lc))->object, psprintf("mgrepl_%u", ((Pair *) lfirst(lc))->object.objectId));
	foreach(lc, pairs)
	{
		const Pair *pair = lfirst(lc);
		Oid			relid = relation_named(&pair->object);

		if (OidIsValid(relid))
			(void) mgrepl_ddl_drop_own_index(llast(pair->wanted->name), get_rel_namespace(relid));
		rename_object(&pair->object, llast(pair->wanted->name));
	}
}

bool
mgrepl_ddl_names_differ(const MgTouched *made, List *definitions, bool same_version)
{
	const Oid	classes[] = {ConstraintRelationId, RelationRelationId, StatisticExtRelationId};

	for (size_t i = 0; i < lengthof(classes); i++)
		if (find_pairs(made, classes[i], list_copy(definitions), same_version) != NIL)
			return true;
	return false;
}

void
mgrepl_ddl_take_names(const MgTouched *made, List *definitions, bool same_version)
{
	take_names_of(ConstraintRelationId, made, definitions, same_version);

	/* The definition of a foreign key's part holds the name of the key, which may have got it just now. */
	take_names_of(ConstraintRelationId, made, definitions, same_version);
	take_names_of(RelationRelationId, made, definitions, same_version);

	/* The definition of a partition's index holds the name of the topmost one, which may have got it just now. */
	take_names_of(RelationRelationId, made, definitions, same_version);
	take_names_of(StatisticExtRelationId, made, definitions, same_version);
}
