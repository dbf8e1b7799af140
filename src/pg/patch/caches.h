/*
 * pg/patch/caches.h - modifies entries in this process's catalog, relation and type caches.
 *
 * These functions make changes for which PostgreSQL has no interface.  They write no catalog and
 * affect no other process.  caches.c states the assumption behind each one; the callers in
 * pg/ddl/ decide when a change is needed.  Relations must be open.
 *
 * Probe: caches.
 * Tests: test/t/replication/178_caches.pl.
 */
#ifndef MGREPL_PATCH_CACHES_H
#define MGREPL_PATCH_CACHES_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/relcache.h"
#include "utils/reltrigger.h"
#include "utils/typcache.h"

/* ---- catalog cache ---- */

/*
 * Gives all roles the CREATE privilege on a tablespace, until the cache entry is invalidated.
 * The entry then points into the current memory context.  The caller must call
 * mgrepl_cache_revoke_tablespaces() before that context is reset, even after an error.
 */
extern void mgrepl_cache_grant_tablespace(Oid tablespace);

/* Undoes all such grants.  Cannot fail. */
extern void mgrepl_cache_revoke_tablespaces(void);

/* ---- relation cache ---- */

/* Discards the partition constraint, and the partition key if it contains expressions. */
extern void mgrepl_cache_reset_partitioning(Relation table);

/* Discards the expressions and the predicate of an index. */
extern void mgrepl_cache_reset_index_expressions(Relation index);

/*
 * Makes RelationGetIndexList() return "ordered", a permutation of its earlier result "indexes",
 * until the entry is invalidated.  Does nothing if the cached list has changed in the meantime.
 */
extern void mgrepl_cache_order_indexes(Relation table, const List *indexes, const List *ordered);

/* Keeps the table's TRUNCATE triggers from firing until the entry is invalidated. */
extern void mgrepl_cache_hide_truncate_triggers(Relation table);

/*
 * Keeps an AFTER ROW trigger of the table's entry from being queued until the entry is invalidated.
 * Running statements have a copy, and are not affected.
 */
extern void mgrepl_cache_hide_row_trigger(Relation table, Trigger *trigger);

/* ---- cached function lookups ---- */

/* Returns true if the function may have changed after "since", which is opaque to this module. */
typedef bool (*MgFunctionChanged) (Oid function, uint64 since);

/* Makes an index look up its changed support functions again. */
extern void mgrepl_cache_renew_index_functions(Relation index, MgFunctionChanged changed,
											   uint64 since);

/* Looks up the comparison and subtype_diff functions of a range type again, if they changed. */
extern void mgrepl_cache_renew_range_functions(Oid range, MgFunctionChanged changed, uint64 since);

/* Returns a copy of a range type's entry, with which any bounds are in order and canonical. */
extern TypeCacheEntry mgrepl_cache_unchecked_range(const TypeCacheEntry *range);

/* ---- simulated invalidations ---- */

/* Discards the cached constraints of all domains. */
extern void mgrepl_cache_reset_domains(void);

/* Discards which operator a name resolves to, and which operators compare a type. */
extern void mgrepl_cache_reset_operators(void);

#endif							/* MGREPL_PATCH_CACHES_H */
