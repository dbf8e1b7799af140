/*
 * pg/patch/relation_locks.c - see relation_locks.h.
 *
 * Copying the key is the last step of an insertion, and entries never move.  The table can
 * therefore be used and changed while before() runs.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "pg/patch/patches.h"
#include "pg/patch/relation_locks.h"
#include "pg/util/compat.h"

/* The first fields of HTAB, which is private to dynahash.c */
typedef struct HashHead
{
	void	   *control;
	void	   *directory;
	HashValueFunc hash;
	HashCompareFunc match;
	HashCopyFunc keycopy;
	MgHashAllocator allocator;
	MemoryContext context;
	char	   *name;			/* follows the HTAB, and identifies its memory context */
} HashHead;

static void (*on_lock) (Oid relid, LOCKMODE mode);
static void (*on_release) (Oid relid);

static HTAB *local_locks;
static LOCALLOCKTAG last_request;
static bool suspended = false;

/* The callbacks that one lock has caused */
static struct
{
	bool		is_done;
	int			locks;
	int			releases;
}			proof;

static bool
is_watched(const LOCKTAG *tag)
{
	return tag->locktag_type == LOCKTAG_RELATION && tag->locktag_field2 >= FirstNormalObjectId &&
		tag->locktag_field1 == MyDatabaseId && !suspended && IsTransactionState();
}

/* PostgreSQL would keep the entry of a failed request, and the next one would go unnoticed. */
static void
forget_failed_request(void)
{
	LOCALLOCK  *lock = hash_search(local_locks, &last_request, HASH_FIND, NULL);

	if (lock == NULL || lock->nLocks != 0 || lock->holdsStrongLockCount)
		return;
	if (lock->lockOwners != NULL)
		pfree(lock->lockOwners);
	(void) hash_search(local_locks, &last_request, HASH_REMOVE, NULL);
}

static void
on_subtransaction(SubXactEvent event, SubTransactionId id, SubTransactionId parent, void *arg)
{
	if (event == SUBXACT_EVENT_ABORT_SUB && local_locks != NULL)
		forget_failed_request();
}

static void
announce(LOCALLOCK *lock)
{
	/* The entry is not initialized yet, but the callback or a FATAL error can read it. */
	last_request = lock->tag;
	*lock = (LOCALLOCK) {.tag = last_request};
	suspended = true;
	PG_TRY();
	{
		on_lock(last_request.lock.locktag_field2, last_request.mode);
	}
	PG_CATCH();
	{
		suspended = false;
		forget_failed_request();
		PG_RE_THROW();
	}
	PG_END_TRY();
	suspended = false;
}

static void *
copy_key(void *entry, const void *key, Size size)
{
	LOCALLOCK  *lock = entry;

	lock->tag = *(const LOCALLOCKTAG *) key;
	if (is_watched(&lock->tag.lock) && INTERRUPTS_CAN_BE_PROCESSED())
		announce(lock);
	return entry;
}

/* Only RemoveLocalLock() searches with the key that is inside the entry. */
static int
compare_keys(const void *entry, const void *key, Size size)
{
	const LOCKTAG *tag = &((const LOCALLOCKTAG *) key)->lock;

	if (entry != key)
		return memcmp(entry, key, sizeof(LOCALLOCKTAG));
	if (is_watched(tag))
		on_release(tag->locktag_field2);
	return 0;
}

static MemoryContext
find_context(const char *name)
{
	MemoryContext context = TopMemoryContext->firstchild;

	while (context != NULL && (context->ident == NULL || strcmp(context->ident, name) != 0))
		context = context->nextchild;
	return context;
}

/*
 * Returns NULL if the table is not as expected.  A new table of the same kind shows the size of an
 * HTAB and its standard functions.
 */
static HashHead *
find_local_locks(void)
{
	HASHCTL		ctl = {.keysize = sizeof(LOCALLOCKTAG),.entrysize = sizeof(LOCALLOCK)};
	HashHead   *sample = (HashHead *) hash_create("mgrepl sample", 1, &ctl, HASH_ELEM | HASH_BLOBS);
	MemoryContext own = find_context("mgrepl sample");
	MemoryContext context = find_context("LOCALLOCK hash");
	HashHead   *table = NULL;

	if (own != NULL && context != NULL && sample->context == own && sample->name == own->ident)
		table = (HashHead *) (context->ident - (sample->name - (char *) sample));
	if (table == NULL || table->context != context || table->name != context->ident ||
		table->match != sample->match || table->keycopy != sample->keycopy)
		table = NULL;
	hash_destroy((HTAB *) sample);
	return table;
}

void
mgrepl_relation_locks_watch(void (*before) (Oid relid, LOCKMODE mode), void (*released) (Oid relid))
{
	HashHead   *table = find_local_locks();

	RegisterSubXactCallback(on_subtransaction, NULL);
	on_lock = before;
	on_release = released;
	if (table == NULL || mgrepl_patch_is_disabled(MG_PATCH_RELATION_LOCKS))
		return;
	local_locks = (HTAB *) table;
	table->keycopy = copy_key;
	table->match = compare_keys;
}

static void
count_lock(Oid relid, LOCKMODE mode)
{
	proof.locks++;
}

static void
count_release(Oid relid)
{
	proof.releases++;
}

/* Takes and releases a lock that no other process can hold in a conflicting mode. */
static void
prove_callbacks(void)
{
	void		(*before) (Oid relid, LOCKMODE mode) = on_lock;
	void		(*released) (Oid relid) = on_release;
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, OID_MAX);
	tag.locktag_field3 = 1;		/* no real relation's tag uses this field */
	proof.locks = proof.releases = 0;
	on_lock = count_lock;
	on_release = count_release;
	PG_TRY();
	{
		if (LockAcquire(&tag, AccessShareLock, false, true) != LOCKACQUIRE_NOT_AVAIL)
			(void) LockRelease(&tag, AccessShareLock, false);
	}
	PG_FINALLY();
	{
		on_lock = before;
		on_release = released;
	}
	PG_END_TRY();
	proof.is_done = true;
}

static bool
has_proof(void)
{
	return proof.is_done && proof.locks == 1 && proof.releases == 1;
}

bool
mgrepl_relation_locks_are_missed(void)
{
	if (unlikely(!proof.is_done) && on_lock != NULL && !suspended && IsTransactionState() &&
		INTERRUPTS_CAN_BE_PROCESSED())
		prove_callbacks();
	return proof.is_done && !has_proof();
}

bool
mgrepl_relation_locks_are_watched(void)
{
	return !mgrepl_relation_locks_are_missed() && proof.is_done && INTERRUPTS_CAN_BE_PROCESSED();
}

bool
mgrepl_try_lock_relation(Oid relid, LOCKMODE mode)
{
	volatile bool locked = false;

	suspended = true;
	PG_TRY();
	{
		locked = ConditionalLockRelationOid(relid, mode);
	}
	PG_FINALLY();
	{
		suspended = false;
	}
	PG_END_TRY();
	return locked;
}

/*
 * The private table has an entry for each mode of an object.  Returns all held modes for the
 * weakest entry, and 0 for the others, so that each object is listed once.
 */
static LOCKMASK
modes_if_weakest(const LOCALLOCK *lock)
{
	LOCALLOCKTAG key = lock->tag;
	LOCKMASK	modes = 0;

	for (key.mode = AccessShareLock; key.mode <= MaxLockMode; key.mode++)
	{
		const LOCALLOCK *other = hash_search(local_locks, &key, HASH_FIND, NULL);

		if (other == NULL || other->nLocks == 0)
			continue;
		if (key.mode < lock->tag.mode)
			return 0;
		modes |= LOCKBIT_ON(key.mode);
	}
	return modes;
}

static LockData *
read_private_table(void)
{
	LockData   *own = palloc0(sizeof(LockData));
	HASH_SEQ_STATUS scan;
	const LOCALLOCK *lock;

	own->locks = palloc(hash_get_num_entries(local_locks) * sizeof(LockInstanceData));
	hash_seq_init(&scan, local_locks);
	while ((lock = hash_seq_search(&scan)) != NULL)
	{
		LockInstanceData held = {.locktag = lock->tag.lock};

		held.holdMask = lock->nLocks > 0 ? modes_if_weakest(lock) : 0;
		if (held.holdMask != 0)
			own->locks[own->nelements++] = held;
	}
	return own;
}

LockData *
mgrepl_own_locks(void)
{
	LockData   *all;
	int			n = 0;

	if (has_proof())
		return read_private_table();
	all = GetLockStatusData();
	for (int i = 0; i < all->nelements; i++)
		if (all->locks[i].pid == MyProcPid && all->locks[i].holdMask != 0)
			all->locks[n++] = all->locks[i];
	all->nelements = n;
	return all;
}
