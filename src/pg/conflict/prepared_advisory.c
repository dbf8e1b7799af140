/*
 * pg/conflict/prepared_advisory.c - see prepared_advisory.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"

#include "pg/conflict/prepared_advisory.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

static LOCKTAG
substitute_of(const mg_lock_op *lock)
{
	return (LOCKTAG) {
		MyDatabaseId, (uint32) (lock->key >> 32), (uint32) lock->key,
		MG_SUBSTITUTE_SUBID + lock->kind, LOCKTAG_USERLOCK, USER_LOCKMETHOD
	};
}

/* The two modes conflict with the right requests, but not with each other or themselves. */
static void
take_substitute(const mg_lock_op *lock)
{
	LOCKTAG		tag = substitute_of(lock);

	(void) LockAcquire(&tag, lock->mode == MG_LOCK_SHARE ? RowShareLock : RowExclusiveLock,
					   false, false);
}

void
mgrepl_prepared_advisory_capture(const List *locks)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	ListCell   *cell;

	if (locks == NIL)
		return;
	if (list_length(locks) > max_locks_per_xact)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("cannot PREPARE a transaction that holds %d advisory locks",
						list_length(locks)),
				 errdetail("Every node must keep them, and each has room for %d.",
						   max_locks_per_xact),
				 errhint("Increase max_locks_per_transaction on all nodes.")));
	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_ADVISORY);
	foreach(cell, locks)
	{
		const mg_lock_op *lock = lfirst(cell);

		mg_buf_put_u8(&body, lock->kind);
		mg_buf_put_u8(&body, lock->mode);
		mg_buf_put_u64(&body, lock->key);
		take_substitute(lock);
	}
	mgrepl_capture_message(&body);
}

void
mgrepl_prepared_advisory_apply(mg_reader *r)
{
	while (mg_reader_left(r) > 0)
	{
		mg_lock_op	lock = {0};

		lock.kind = mg_read_u8(r);
		lock.mode = mg_read_u8(r);
		lock.key = mg_read_u64(r);
		if (r->bad || !mg_lock_is_fenced(lock.kind))
			mgrepl_value_damaged("an advisory lock");
		take_substitute(&lock);
	}
}

bool
mgrepl_prepared_advisory_wait(const mg_lock_op *lock)
{
	LOCKTAG		tag = substitute_of(lock);
	bool		nowait = (lock->flags & MG_LOCK_NOWAIT) != 0;

	if (LockAcquire(&tag, lock->mode, false, nowait) == LOCKACQUIRE_NOT_AVAIL)
		return false;
	(void) LockRelease(&tag, lock->mode, false);
	return true;
}
