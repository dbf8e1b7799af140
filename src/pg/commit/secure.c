/*
 * pg/commit/secure.c - see secure.h.
 *
 * A reservation returns when all earlier writesets are committed here.  The applier of one that
 * conflicts needs a lock of this transaction, and aborts it.  Reads have no such locks, so a
 * SERIALIZABLE transaction also has its keys certified.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "utils/lsyscache.h"

#include "pg/commit/secure.h"
#include "pg/conflict/bfabort.h"
#include "pg/lock/serializable.h"
#include "pg/submit/reservation.h"
#include "pg/submit/retry_reserve.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/open_writeset.h"

/* All nodes keep reserved keys in memory, so a writeset with more keys reserves its tables. */
#define KEYS_MAX	1000

/* Returns the keys of the tables in which the transaction has written or locked rows. */
static uint32
collect_table_keys(mg_key **keys)
{
	List	   *relations = mgrepl_retry_reserve_locked_relations();
	uint32		n = 0;
	ListCell   *cell;

	*keys = palloc(list_length(relations) * sizeof(mg_key));
	foreach(cell, relations)
	{
		Oid			relid = lfirst_oid(cell);
		char		kind = get_rel_relkind(relid);

		if ((kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) &&
			get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT)
			(*keys)[n++] = mgrepl_ddl_table_key(relid);
	}
	mg_keys_normalize(*keys, &n);
	return n;
}

void
mgrepl_secure_writeset(void)
{
	mg_key	   *keys = mgrepl_open.keys;
	uint32		n = mgrepl_open.at.n_keys;

	if (n > KEYS_MAX)
		n = collect_table_keys(&keys);
	if (n > 0)
		(void) mgrepl_reservation_lock(keys, n, true);
	mgrepl_serializable_certify_writeset();
	mgrepl_bfabort_check();
}
