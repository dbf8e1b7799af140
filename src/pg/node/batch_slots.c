/*
 * pg/node/batch_slots.c - see batch_slots.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/shmem.h"

#include "pg/node/batch_slots.h"

MgBatchSlot *mgrepl_batch_slots = NULL;
mg_notice_filter *mgrepl_notice_filter = NULL;

static Size
filter_size(void)
{
	return CACHELINEALIGN(mg_notice_filter_size(MG_NOTICE_FILTER_CELLS));
}

Size
mgrepl_batch_slots_shmem_size(void)
{
	return add_size(filter_size(), mul_size(MaxBackends, sizeof(MgBatchSlot)));
}

/* The rows are left alone, so that they take no memory until they are used. */
void
mgrepl_batch_slots_shmem_init(void)
{
	bool		found;
	char	   *memory = ShmemInitStruct("mgrepl batches", mgrepl_batch_slots_shmem_size(), &found);

	mgrepl_notice_filter = (mg_notice_filter *) memory;
	mgrepl_batch_slots = (MgBatchSlot *) (memory + filter_size());
	if (found)
		return;
	(void) mg_notice_filter_init(memory, MG_NOTICE_FILTER_CELLS);
	for (int i = 0; i < MaxBackends; i++)
		memset(&mgrepl_batch_slots[i], 0, offsetof(MgBatchSlot, rows));
}
