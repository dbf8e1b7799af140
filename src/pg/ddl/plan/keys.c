/*
 * pg/ddl/plan/keys.c - adds the keys of single names and tables to a plan.
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "common/hashfn.h"
#include "utils/lsyscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_sequences.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/tree_keys.h"

/* An array type has its element's name, with leading underscores and a truncated end. */
#define SIGNIFICANT_BYTES	56

/* A statement with more keys takes schemas instead of further names. */
#define NAME_KEYS_MAX		400

bool
mgrepl_ddl_has_key(const DdlPlan *plan, mg_key key)
{
	for (uint32 i = 0; i < plan->n_keys; i++)
		if (mg_key_get_hash(plan->keys[i]) == mg_key_get_hash(key) &&
			mg_key_get_strength(plan->keys[i]) >= mg_key_get_strength(key))
			return true;
	return false;
}

void
mgrepl_ddl_add_key(DdlPlan *plan, uint64 hash, mg_key_strength strength)
{
	if (plan->n_keys <= DDL_KEYS_MAX && mgrepl_ddl_has_key(plan, mg_key_make(hash, strength)))
		return;
	if (plan->n_keys == plan->keys_cap)
	{
		plan->keys_cap = plan->keys_cap ? plan->keys_cap * 2 : 8;
		plan->keys = plan->keys ? repalloc(plan->keys, plan->keys_cap * sizeof(mg_key))
			: palloc(plan->keys_cap * sizeof(mg_key));
	}
	plan->keys[plan->n_keys++] = mg_key_make(hash, strength);
}

/* Does the plan have the key of one of the table's ancestors, with at least this strength? */
static bool
has_ancestor(const DdlPlan *plan, Oid relid, mg_key_strength strength)
{
	List	   *ancestors = mgrepl_tree_ancestors(relid);
	bool		found = false;

	for (int i = 0; !found && i < list_length(ancestors); i++)
		found = mgrepl_ddl_has_key(plan, mgrepl_tree_key(list_nth_oid(ancestors, i), strength));
	list_free(ancestors);
	return found;
}

void
mgrepl_ddl_share_ancestors(DdlPlan *plan, Oid relid)
{
	List	   *ancestors = mgrepl_tree_ancestors(relid);
	ListCell   *cell;

	foreach(cell, ancestors)
	{
		mg_key		key = mgrepl_tree_key(lfirst_oid(cell), MG_KEY_SHARE);

		if (!mgrepl_ddl_has_key(plan, key) &&
			!has_ancestor(plan, lfirst_oid(cell), MG_KEY_NO_KEY_UPDATE))
			mgrepl_ddl_add_key(plan, key, MG_KEY_SHARE);
	}
	list_free(ancestors);
}

static void
add_implied_key(DdlPlan *plan, uint64 hash, mg_key_strength strength)
{
	mg_key	   *key = palloc(sizeof(mg_key));

	*key = mg_key_make(hash, strength);
	plan->implied = lappend(plan->implied, key);
}

static void
add_name(DdlPlan *plan, const char *schema, const char *name, mg_key_strength strength,
		 bool implied)
{
	uint64		whole = mgrepl_key_hash_table(schema, "");
	uint64		hash;

	if (strength == MG_KEY_UPDATE && (!plan->by_name || plan->n_keys > NAME_KEYS_MAX))
		mgrepl_ddl_add_key(plan, whole, MG_KEY_UPDATE);
	if (mgrepl_ddl_has_key(plan, mg_key_make(whole, MG_KEY_UPDATE)))
		return;
	name += strspn(name, "_");
	hash = hash_bytes_extended((const unsigned char *) name,
							   (int) strnlen(name, SIGNIFICANT_BYTES), whole);
	mgrepl_ddl_add_key(plan, whole, MG_KEY_KEY_SHARE);
	if (implied)
		add_implied_key(plan, hash, strength);
	else
		mgrepl_ddl_add_key(plan, hash, strength);
}

void
mgrepl_ddl_add_name(DdlPlan *plan, const char *schema, const char *name, mg_key_strength strength)
{
	add_name(plan, schema, name, strength, false);
}

void
mgrepl_ddl_add_relation_name(DdlPlan *plan, Oid relid, Oid table)
{
	Oid			namespace = get_rel_namespace(relid);
	const char *schema = get_namespace_name(namespace);
	const char *name = get_rel_name(relid);

	if (schema == NULL || name == NULL || IsToastNamespace(namespace) ||
		isAnyTempNamespace(namespace))
		return;
	mgrepl_ddl_share_ancestors(plan, table);
	add_name(plan, schema, name, MG_KEY_UPDATE,
			 has_ancestor(plan, table, MG_KEY_NO_KEY_UPDATE));
}

/* Does the statement stop a table's writers, but not those of the tables that reference it? */
static bool
takes_writers_key(const DdlPlan *plan)
{
	return plan->lets_lock_rows && !plan->lets_write && plan->queues;
}

static bool
stops_writers_of_ancestor(const DdlPlan *plan, Oid relid)
{
	ListCell   *cell;

	foreach(cell, mgrepl_tree_ancestors(relid))
		if (mgrepl_ddl_has_key(plan, mgrepl_tree_writers_key(mgrepl_ddl_table_key(lfirst_oid(cell)),
															 MG_KEY_UPDATE)))
			return true;
	return false;
}

static bool
is_implied(const DdlPlan *plan, Oid relid)
{
	return has_ancestor(plan, relid, plan->lets_write ? MG_KEY_NO_KEY_UPDATE : MG_KEY_UPDATE) ||
		(takes_writers_key(plan) && stops_writers_of_ancestor(plan, relid));
}

static void
add_table_keys(DdlPlan *plan, const char *schema, const char *table, bool implied)
{
	uint64		hash = mgrepl_key_hash_table(schema, table);
	Oid			namespace = get_namespace_oid(schema, true);
	Oid			relid = OidIsValid(namespace) ? get_relname_relid(table, namespace) : InvalidOid;
	void		(*add) (DdlPlan *, uint64, mg_key_strength) =
		implied ? add_implied_key : mgrepl_ddl_add_key;
	bool		is_known = implied || (OidIsValid(relid) && !mgrepl_ddl_is_new(relid));
	bool		only_writers = is_known && takes_writers_key(plan);

	mgrepl_ddl_share_ancestors(plan, relid);
	if (!plan->keeps_names)
		add_name(plan, schema, table, MG_KEY_UPDATE, implied);
	if (OidIsValid(relid) && !plan->lets_write)
		plan->stopped = lappend_oid(plan->stopped, relid);

	/* Allocations take a sequence's key with MG_KEY_NO_KEY_UPDATE.  Its name excludes other DDL. */
	if (plan->lets_write && get_rel_relkind(relid) == RELKIND_SEQUENCE)
		add(plan, hash, MG_KEY_KEY_SHARE);
	else
		add(plan, hash, plan->lets_write || only_writers ? MG_KEY_NO_KEY_UPDATE : MG_KEY_UPDATE);
	if (only_writers)
		add(plan, mgrepl_tree_writers_key(hash, MG_KEY_UPDATE), MG_KEY_UPDATE);
	if (is_known)
		return;
	plan->unknown = plan->unknown != NULL ?
		repalloc(plan->unknown, (plan->n_unknown + 1) * sizeof(uint64)) : palloc(sizeof(uint64));
	plan->unknown[plan->n_unknown++] = mg_key_get_hash(hash);
}

void
mgrepl_ddl_choose_reserved(DdlPlan *plan)
{
	plan->reserve = palloc(plan->n_keys * sizeof(mg_key));
	for (uint32 i = 0; i < plan->n_keys; i++)
	{
		bool		known = true;

		for (uint32 j = 0; known && j < plan->n_unknown; j++)
			known = plan->unknown[j] != mg_key_get_hash(plan->keys[i]);
		if (known)
			plan->reserve[plan->n_reserve++] = plan->keys[i];
	}
}

void
mgrepl_ddl_add_relation_keys(DdlPlan *plan, Oid relid)
{
	char	   *schema = get_namespace_name(get_rel_namespace(relid));
	char	   *table = get_rel_name(relid);

	if (schema == NULL || table == NULL)
		plan->wide = true;
	else
		add_table_keys(plan, schema, table, is_implied(plan, relid));
}

void
mgrepl_ddl_add_sequence_keys(DdlPlan *plan, Node *parsetree)
{
	ListCell   *cell;

	foreach(cell, list_concat(mgrepl_ddl_changed_sequences(parsetree),
							  mgrepl_ddl_reached_sequences(parsetree, plan->reached)))
	{
		Oid			sequence = lfirst_oid(cell);

		if (get_rel_persistence(sequence) != RELPERSISTENCE_TEMP && !mgrepl_ddl_is_new(sequence))
			mgrepl_ddl_add_key(plan, mgrepl_tree_key(sequence, MG_KEY_UPDATE), MG_KEY_UPDATE);
	}
}

/* The name that it is going to have, in this schema or, if that is NULL, in its own. */
void
mgrepl_ddl_add_renamed_keys(DdlPlan *plan, Oid relid, const char *name, const char *schema)
{
	if (!OidIsValid(relid) || get_rel_persistence(relid) == RELPERSISTENCE_TEMP)
		return;
	if (schema == NULL)
		schema = get_namespace_name(get_rel_namespace(relid));
	if (name == NULL)
		name = get_rel_name(relid);
	if (schema != NULL && name != NULL)
		add_table_keys(plan, schema, name, is_implied(plan, relid));
}

void
mgrepl_ddl_add_new_table_keys(DdlPlan *plan, const char *schema, const char *table)
{
	add_table_keys(plan, schema, table, false);
}
