/*
 * pg/commit/group_commits.c - see group_commits.h.
 *
 * XIDs show the order.  A transaction whose XID was assigned after a commit's turn began is
 * prepared after that commit in the group's order, on whichever member it ran.
 */
#include "pg/commit/group_commits.h"

#include "access/transam.h"
#include "miscadmin.h"
#include "storage/condition_variable.h"
#include "storage/procarray.h"
#include "storage/shmem.h"
#include "storage/spin.h"

#include "pg/commit/prepare_setting.h"
#include "pg/commit/token.h"
#include "pg/node/prepared_list.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/waits.h"

#define COMMITS_MAX		256

typedef struct Commit
{
	Oid			database;
	TransactionId next_xid;		/* the lowest XID that was unassigned at the commit */
	char		token[MG_TOKEN_CHARS + 1];
} Commit;

typedef struct Shared
{
	ConditionVariable ended;	/* signals the end of any prepared transaction */
	slock_t		mutex;
	int64		complete_since_us;	/* the time of the last loss of commits [lock] */
	uint32		lives_ended;	/* the node's count of that name at that time [lock] */
	int			n_commits;		/* the length of "commits" [lock] */
	Commit		commits[COMMITS_MAX];	/* the oldest first [lock] */
} Shared;

static Shared *shared = NULL;

Size
mgrepl_group_commits_shmem_size(void)
{
	return sizeof(Shared);
}

void
mgrepl_group_commits_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl group commits", sizeof(Shared), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(Shared));
	ConditionVariableInit(&shared->ended);
	SpinLockInit(&shared->mutex);
	shared->complete_since_us = mgrepl_now_us();
}

char *
mgrepl_group_commits_token(const char *gid)
{
	size_t		prefix = strlen(MG_GROUP_GID_PREFIX);

	if (strncmp(gid, MG_GROUP_GID_PREFIX, prefix) != 0 ||
		strspn(gid + prefix, MG_TOKEN_PREFIX "0123456789abcdef") < MG_TOKEN_CHARS)
		return NULL;
	return pnstrdup(gid + prefix, MG_TOKEN_CHARS);
}

void
mgrepl_group_commits_note(const char *gid)
{
	const char *token = mgrepl_group_commits_token(gid);
	Commit		commit = {.database = MyDatabaseId};
	int64		now_us = mgrepl_now_us();
	MgPreparedXact prepared;
	int			kept = 0;

	if (token == NULL || !mgrepl_prepared_find(gid, &prepared))
		return;
	commit.next_xid = ReadNextTransactionId();
	strlcpy(commit.token, token, sizeof(commit.token));

	SpinLockAcquire(&shared->mutex);
	for (int i = 0; i < shared->n_commits; i++)
	{
		const Commit *earlier = &shared->commits[i];

		if (earlier->database != commit.database ||
			memcmp(earlier->token, token, MG_TOKEN_ISSUER_CHARS) != 0 ||
			TransactionIdPrecedes(prepared.xid, earlier->next_xid))
			shared->commits[kept++] = *earlier;
	}
	if (kept == COMMITS_MAX)
	{
		kept--;
		memmove(shared->commits, shared->commits + 1, kept * sizeof(Commit));
		shared->complete_since_us = now_us;
	}
	shared->commits[kept] = commit;
	shared->n_commits = kept + 1;
	SpinLockRelease(&shared->mutex);
}

void
mgrepl_group_commits_wake(void)
{
	ConditionVariableBroadcast(&shared->ended);
}

List *
mgrepl_group_commits_read(int64 *complete_us)
{
	Commit	   *copies = palloc(sizeof(shared->commits));
	uint32		lives_ended = pg_atomic_read_u32(&mgrepl_shared->lives_ended);
	int64		now_us = mgrepl_now_us();
	List	   *tokens = NIL;
	int			n;

	SpinLockAcquire(&shared->mutex);

	/* A node that was outside the cluster may have skipped commits by loading a dump. */
	if (shared->lives_ended != lives_ended)
		shared->complete_since_us = now_us;
	shared->lives_ended = lives_ended;
	*complete_us = now_us - shared->complete_since_us;
	n = shared->n_commits;
	memcpy(copies, shared->commits, n * sizeof(Commit));
	SpinLockRelease(&shared->mutex);

	for (int i = 0; i < n; i++)
		if (copies[i].database == MyDatabaseId)
			tokens = lappend(tokens, pstrdup(copies[i].token));
	pfree(copies);
	return tokens;
}

bool
mgrepl_group_commits_await(TransactionId xid, int64 deadline_us)
{
	bool		has_ended;

	ConditionVariablePrepareToSleep(&shared->ended);
	for (;;)
	{
		long		left_ms = (deadline_us - mgrepl_now_us()) / 1000;

		has_ended = !TransactionIdIsInProgress(xid);
		if (has_ended || left_ms <= 0)
			break;
		(void) ConditionVariableTimedSleep(&shared->ended, left_ms, MgWaitEvent(COMMIT));
	}
	ConditionVariableCancelSleep();
	return has_ended;
}
