/*
 * pg/nontable/sequence_unlogged.c - see sequence_unlogged.h.  pg_depend says which tables draw from a
 * sequence.  It is asked once for each table of a transaction that has drawn from an unlogged one.
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/catalog/ddl_local.h"
#include "pg/nontable/sequence_unlogged.h"
#include "pg/util/xact_state.h"

static List *warned = NIL;		/* sequences, for the life of the session */

void
mgrepl_sequence_note_unlogged(Oid sequence)
{
	MgXactState *xact = mgrepl_xact();
	MemoryContext caller;

	if (list_member_oid(xact->unlogged_sequences, sequence) || list_member_oid(warned, sequence))
		return;
	caller = MemoryContextSwitchTo(TopTransactionContext);
	xact->unlogged_sequences = lappend_oid(xact->unlogged_sequences, sequence);
	MemoryContextSwitchTo(caller);
	xact->checked_tables = NIL;
}

/* The way can lead through a domain's default, or a function. */
static bool
note_table(const ObjectAddress *object, Oid schema, void *arg)
{
	List	  **tables = arg;
	Oid			relid = mgrepl_ddl_relation_of(object);

	if (OidIsValid(relid))
		*tables = lappend_oid(*tables, relid);
	return !OidIsValid(relid);
}

/* A partition gets its rows with the defaults of the table that the statement names. */
static bool
draws_from(Oid relid, Oid sequence)
{
	List	   *line = lcons_oid(relid, get_rel_relispartition(relid) ? get_partition_ancestors(relid) : NIL);
	List	   *tables = NIL;
	ObjectAddress start;
	Oid			owner;
	int32		column;
	ListCell   *lc;

	if (sequenceIsOwned(sequence, DEPENDENCY_INTERNAL, &owner, &column))
		tables = list_make1_oid(owner);
	ObjectAddressSet(start, RelationRelationId, sequence);
	mgrepl_ddl_follow_dependents(list_make1(&start), note_table, &tables);
	foreach(lc, line)
		if (list_member_oid(tables, lfirst_oid(lc)))
			return true;
	return false;
}

void
mgrepl_sequence_warn_unlogged(Oid relid)
{
	MgXactState *xact = mgrepl_xact();
	MemoryContext caller;
	ListCell   *lc;

	if (likely(xact->unlogged_sequences == NIL) || list_member_oid(xact->checked_tables, relid))
		return;
	foreach(lc, xact->unlogged_sequences)
	{
		Oid			sequence = lfirst_oid(lc);

		/* It may have been dropped or made logged since. */
		if (list_member_oid(warned, sequence) || get_rel_relkind(sequence) != RELKIND_SEQUENCE ||
			get_rel_persistence(sequence) != RELPERSISTENCE_UNLOGGED || !draws_from(relid, sequence))
			continue;
		ereport(WARNING,
				(errmsg("replicated table \"%s\" uses unlogged sequence \"%s\"", get_rel_name(relid), get_rel_name(sequence)),
				 errdetail("An unlogged sequence generates the same values on every node."),
				 errhint("If more than one node uses the sequence, run ALTER SEQUENCE %s SET LOGGED on the node where it has advanced furthest.",
						 quote_qualified_identifier(get_namespace_name(get_rel_namespace(sequence)), get_rel_name(sequence)))));
		caller = MemoryContextSwitchTo(TopMemoryContext);
		warned = lappend_oid(warned, sequence);
		MemoryContextSwitchTo(caller);
	}
	caller = MemoryContextSwitchTo(TopTransactionContext);
	xact->checked_tables = lappend_oid(xact->checked_tables, relid);
	MemoryContextSwitchTo(caller);
}
