/*
 * pg/writeset/tree_keys.h - the keys of partition and inheritance trees.
 *
 * The key of a table also stands for its descendants.  So whoever uses the key of a table must
 * share those of its ancestors: a writer with MG_KEY_KEY_SHARE, and DDL or an explicit lock with
 * MG_KEY_SHARE.  These two do not conflict, so work on one partition leaves its siblings alone.
 *
 * The functions read the catalogs, and lock none of the tables.
 */
#ifndef MGREPL_WRITESET_TREE_KEYS_H
#define MGREPL_WRITESET_TREE_KEYS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/writeset.h"

/* Returns the OID of each ancestor once.  A partition with a pending DETACH still has them. */
extern List *mgrepl_tree_ancestors(Oid relid);

/* Returns the tables in "relids" that have no ancestor there. */
extern List *mgrepl_tree_tops(const List *relids);

/* The key of the table and its descendants */
extern mg_key mgrepl_tree_key(Oid relid, mg_key_strength strength);

/*
 * The key of the table's list of children.  No writeset of rows has it, but a writer that names
 * the table waits while another node has reserved it with MG_KEY_UPDATE.
 */
extern mg_key mgrepl_tree_children_key(Oid relid, mg_key_strength strength);

/*
 * The writers' key for a table's own key or hash.  The writers of the table and its descendants
 * share both keys, while the writers of referencing tables share only the table's own.
 */
extern mg_key mgrepl_tree_writers_key(uint64 table, mg_key_strength strength);

/*
 * The lockers' key.  A transaction that only locks rows shares the table's own key, but not the
 * writers' key.  Without a primary key it also shares this one, which CREATE UNIQUE INDEX takes
 * because it can change how the rows are named.
 */
extern mg_key mgrepl_tree_lockers_key(Oid relid, mg_key_strength strength);

/* Returns a writer's two keys for the table and each ancestor, with room for two more. */
extern mg_key *mgrepl_tree_keys_of_writer(Oid relid, uint32 *n);

/* Appends the keys of the table's ancestors to a palloc'd array, and leaves room for two more. */
extern mg_key *mgrepl_tree_add_ancestors(mg_key *keys, uint32 *n, Oid relid,
										 mg_key_strength strength);

#endif							/* MGREPL_WRITESET_TREE_KEYS_H */
