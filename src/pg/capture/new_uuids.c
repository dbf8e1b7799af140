/*
 * pg/capture/new_uuids.c - see new_uuids.h.
 */
#include "postgres.h"

#include "storage/proc.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/uuid.h"

#include "core/buf.h"
#include "pg/capture/new_uuids.h"
#include "pg/node/counters.h"
#include "pg/patch/builtins.h"
#include "pg/util/compat.h"

#define RECENT_UUIDS	1024

typedef struct RecentUuid
{
	pg_uuid_t	value;
	LocalTransactionId lxid;
} RecentUuid;

static RecentUuid recent[RECENT_UUIDS];

/* The last bytes are random in both version 4 and version 7. */
static RecentUuid *
entry_for(const pg_uuid_t *value)
{
	return &recent[mg_load_u32(value->data + UUID_LEN - sizeof(uint32)) % RECENT_UUIDS];
}

static Datum
remember(Datum value)
{
	*entry_for(DatumGetUUIDP(value)) = (RecentUuid) {*DatumGetUUIDP(value), MgProcLxid(MyProc)};
	return value;
}

bool
mgrepl_uuid_is_new(Datum value)
{
	const RecentUuid *entry = entry_for(DatumGetUUIDP(value));

	if (entry->lxid != MgProcLxid(MyProc) ||
		memcmp(&entry->value, DatumGetUUIDP(value), UUID_LEN) != 0)
		return false;
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_NEW_UUID, 1);
	return true;
}

static Datum
generate_version_4(PG_FUNCTION_ARGS)
{
	return remember(gen_random_uuid(fcinfo));
}

#ifdef F_UUIDV7_
static Datum
generate_version_7(PG_FUNCTION_ARGS)
{
	return remember(uuidv7(fcinfo));
}
#endif

void
mgrepl_new_uuids_install(void)
{
	static const MgReplacement replacements[] = {
		{F_GEN_RANDOM_UUID, generate_version_4},
#ifdef F_UUIDV7_
		{F_UUIDV4, generate_version_4},
		{F_UUIDV7_, generate_version_7},
#endif
	};

	mgrepl_builtins_replace(replacements, lengthof(replacements));
}
