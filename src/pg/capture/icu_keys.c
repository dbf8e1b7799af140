/*
 * pg/capture/icu_keys.c - see icu_keys.h.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/typcache.h"

#include "pg/capture/common_extensions.h"
#include "pg/capture/icu_keys.h"
#include "pg/node/upgrade.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/key_hash.h"

/* The last transaction that has computed such a hash */
static LocalTransactionId hashed_in = InvalidLocalTransactionId;

static bool
concerns_a_field(Oid row_type)
{
	TupleDesc	fields = lookup_rowtype_tupdesc_copy(row_type, -1);
	bool		concerns = false;

	for (int i = 0; i < fields->natts && !concerns; i++)
	{
		Form_pg_attribute field = TupleDescAttr(fields, i);

		concerns = !field->attisdropped &&
			mgrepl_icu_keys_concern(field->atttypid, field->attcollation);
	}
	FreeTupleDesc(fields);
	return concerns;
}

bool
mgrepl_icu_keys_concern(Oid type, Oid collation)
{
	Oid			base = getBaseType(type);

	if (OidIsValid(collation))
		return !get_collation_isdeterministic(collation);
	if (OidIsValid(get_element_type(base)))
		return mgrepl_icu_keys_concern(get_element_type(base), InvalidOid);
	if (type_is_multirange(base))
		return mgrepl_icu_keys_concern(get_multirange_range(base), InvalidOid);
	if (type_is_range(base))
		return mgrepl_icu_keys_concern(get_range_subtype(base), get_range_collation(base));
	return get_typtype(base) == TYPTYPE_COMPOSITE && concerns_a_field(base);
}

void
mgrepl_icu_keys_note(void)
{
	hashed_in = MgProcLxid(MyProc);
}

/* Release 1.7 neither reports its version nor has the key. */
bool
mgrepl_icu_keys_may_differ(void)
{
	return hashed_in == MgProcLxid(MyProc) && mgrepl_upgrade_has_switched() &&
		mgrepl_common_icu_may_differ();
}

void
mgrepl_icu_keys_capture(void)
{
	if (hashed_in == MgProcLxid(MyProc))
		mgrepl_capture_key(mg_key_make(mgrepl_hash_text("icu", mgrepl_key_hash_database()),
									   mgrepl_icu_keys_may_differ() ?
									   MG_KEY_UPDATE : MG_KEY_KEY_SHARE));
}
