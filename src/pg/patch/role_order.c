/*
 * pg/patch/role_order.c - see role_order.h.
 *
 * Sorting the lists once would not be enough, because any change of a membership discards all of
 * them, also in the middle of a statement.  So the hash function of the cache's first key is
 * replaced.  A search calls it first, and it loads and sorts the list that the search then finds.
 * No invalidation is processed in between.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/syscache.h"

#include "pg/patch/patches.h"
#include "pg/patch/role_order.h"

typedef struct Rank
{
	Oid			role;			/* must be first, for oid_cmp() */
	uint64		rank;
} Rank;

static struct
{
	CatCache   *cache;			/* NULL: the order is not changed */
	CCHashFN	hash;			/* PostgreSQL's function */
	bool		is_sorting;
	int			n;
	Rank	   *ranks;			/* ordered by OID */
}			order;

static uint64
rank_of(CatCTup *membership)
{
	Oid			role = ((Form_pg_auth_members) GETSTRUCT(&membership->tuple))->roleid;
	const Rank *found = bsearch(&role, order.ranks, order.n, sizeof(Rank), oid_cmp);

	return found != NULL ? found->rank : (uint64) order.n + role;
}

static int
compare_memberships(const void *a, const void *b)
{
	uint64		first = rank_of(*(CatCTup *const *) a);
	uint64		second = rank_of(*(CatCTup *const *) b);

	return (first > second) - (first < second);
}

static void
sort_memberships(Datum member)
{
	CatCList   *list = SearchSysCacheList1(AUTHMEMMEMROLE, member);

	qsort(list->members, list->n_members, sizeof(CatCTup *), compare_memberships);
	list->ordered = false;
	ReleaseSysCacheList(list);
}

static uint32
sort_and_hash(Datum member)
{
	if (!order.is_sorting)
	{
		order.is_sorting = true;
		PG_TRY();
		{
			sort_memberships(member);
		}
		PG_FINALLY();
		{
			order.is_sorting = false;
		}
		PG_END_TRY();
	}
	return order.hash(member);
}

void
mgrepl_role_order_begin(const List *roles)
{
	CatCList   *any;

	if (mgrepl_patch_is_disabled(MG_PATCH_ROLE_ORDER))
		return;
	order.n = list_length(roles);
	order.ranks = palloc(order.n * sizeof(Rank));
	for (int i = 0; i < order.n; i++)
		order.ranks[i] = (Rank) {list_nth_oid(roles, i), i};
	qsort(order.ranks, order.n, sizeof(Rank), oid_cmp);

	/* A search initializes the cache, and is the only way to get its address. */
	any = SearchSysCacheList1(AUTHMEMMEMROLE, ObjectIdGetDatum(BOOTSTRAP_SUPERUSERID));
	order.cache = any->my_cache;
	order.hash = order.cache->cc_hashfunc[0];
	order.cache->cc_hashfunc[0] = sort_and_hash;
	ReleaseSysCacheList(any);

	/* This also discards the results of earlier searches, which acl.c keeps. */
	CatalogCacheFlushCatalog(AuthMemRelationId);
}

void
mgrepl_role_order_end(void)
{
	if (order.cache == NULL)
		return;
	order.cache->cc_hashfunc[0] = order.hash;
	order.cache = NULL;
	CatalogCacheFlushCatalog(AuthMemRelationId);
}
