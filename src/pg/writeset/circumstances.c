/*
 * pg/writeset/circumstances.c - see circumstances.h.
 */
#include "postgres.h"

#include "pg/condition/store.h"
#include "pg/node/damage.h"
#include "pg/node/shmem.h"
#include "pg/storage/history.h"
#include "pg/storage/tablespaces.h"
#include "pg/writeset/circumstances.h"
#include "pg/writeset/open_writeset.h"

static bool
is_full(void)
{
	bool		full = false;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		full |= mgrepl_shared->members[i].self && mgrepl_shared->members[i].space.room <= 0;
	LWLockRelease(mgrepl_shared->status_lock);
	return full;
}

uint32
mgrepl_circumstances_of_node(void)
{
	uint32		found = 0;

	if (mgrepl_shared->donations.desynced)
		found |= MG_IF_DESYNCED;
	if (is_full() && mgrepl_space_suffices(0, true))
		found |= MG_IF_FULL_MINORITY;
	if (!mgrepl_data_may_vote())
		found |= MG_IF_DOUBTED;
	if (mgrepl_is_damaged())
		found |= MG_IF_DAMAGED | MG_IF_DOUBTED;
	if (mgrepl_damage_may_pass())
		found |= MG_IF_IO_IS_RECENT;
	if ((mgrepl_services_elsewhere() & MG_SERVE_DONATING) != 0)
		found |= MG_IF_HAS_DONOR;
	return found;
}

uint32
mgrepl_circumstances_of_error(MgErrorClass error_class)
{
	if (error_class == MG_ERROR_CONFLICT || error_class == MG_ERROR_CANCELED)
		return 0;
	return mgrepl_circumstances_of_node() |
		(mgrepl_tablespaces_are_available() ? 0 : MG_IF_NO_VOLUME);
}
