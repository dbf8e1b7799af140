/*
 * pg/node/damage.c - see damage.h.
 *
 * The state is under a spinlock, because an error can be logged while any LWLock is held.
 */
#include "postgres.h"

#include "storage/shmem.h"

#include "pg/node/damage.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/page_test.h"

#define CHECK_STALL_US	(5 * USECS_PER_MINUTE)	/* a check can wait for a checkpoint */
#define IO_PATIENCE_US	(30 * USECS_PER_SEC)
#define PAGES_MAX		64		/* with more, only a comparison clears the finding */

typedef struct Damage
{
	slock_t		mutex;
	bool		is_damaged;		/* [lock: mutex; read alone without it] */
	char		reason[MG_REASON_BYTES_MAX];	/* [lock: mutex] */
	uint64		count;			/* [lock: mutex] */
	int64		found_us;		/* [lock: mutex] */
	bool		is_only_io;		/* [lock: mutex] */
	bool		has_other_pages;	/* than those listed [lock: mutex] */
	int			n_pages;		/* [lock: mutex] */
	MgPageAddress pages[PAGES_MAX]; /* the first of each file [lock: mutex] */

	int			checker;		/* process number of the verifier, or -1 [lock: mutex] */
	MgCheckPace pace;			/* of the pending check [lock: mutex] */
	uint64		requested;		/* number of the latest request [lock: mutex] */
	uint64		checked;		/* number of the latest completed request [lock: mutex] */
	int64		advanced_us;	/* time of the latest request or progress [lock: mutex] */
} Damage;

static Damage *damage = NULL;

Size
mgrepl_damage_shmem_size(void)
{
	return MAXALIGN(sizeof(Damage));
}

void
mgrepl_damage_shmem_init(void)
{
	bool		found;

	damage = ShmemInitStruct("mgrepl damage", sizeof(Damage), &found);
	if (found)
		return;
	memset(damage, 0, sizeof(Damage));
	SpinLockInit(&damage->mutex);
	damage->checker = -1;
}

static void
wake_workers(void)
{
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
	mgrepl_wake(*(volatile int *) &damage->checker);
}

/* ---- the finding of this node ---- */

/* Returns false if the list is full.  The caller holds the mutex. */
static bool
list_page(const MgPageAddress *page)
{
	for (int i = 0; i < damage->n_pages; i++)
		if (strcmp(damage->pages[i].path, page->path) == 0)
			return true;
	if (damage->n_pages == PAGES_MAX)
		return false;
	damage->pages[damage->n_pages++] = *page;
	return true;
}

/* The reason is stored in ASCII, because its readers can have another encoding. */
void
mgrepl_damage_record(const char *reason, MgDamageKind kind)
{
	MgPageAddress page;
	bool		has_page = kind != MG_DAMAGE_OTHER && mgrepl_page_of_message(reason, &page);
	int64		now = mgrepl_now_us();
	char		ascii[MG_REASON_BYTES_MAX];

	strlcpy(ascii, reason, sizeof(ascii));
	for (char *c = ascii; *c != '\0'; c++)
		if (IS_HIGHBIT_SET(*c))
			*c = '?';
	SpinLockAcquire(&damage->mutex);
	if (!damage->is_damaged)
	{
		damage->found_us = now;
		damage->is_only_io = true;
		damage->has_other_pages = false;
		damage->n_pages = 0;
	}
	damage->is_only_io &= kind == MG_DAMAGE_IO;
	damage->has_other_pages |= !has_page || !list_page(&page);
	memcpy(damage->reason, ascii, sizeof(ascii));
	damage->is_damaged = true;
	damage->count++;
	SpinLockRelease(&damage->mutex);
	wake_workers();
}

static Damage
copy_state(void)
{
	Damage		copy;

	SpinLockAcquire(&damage->mutex);
	copy = *damage;
	SpinLockRelease(&damage->mutex);
	return copy;
}

MgRetest
mgrepl_damage_retest(void)
{
	Damage		known = copy_state();
	bool		is_intact = known.is_only_io && !known.has_other_pages;

	for (int i = 0; i < known.n_pages; i++)
	{
		MgPageState state = mgrepl_page_test(&known.pages[i]);

		/* A page that could not be read may always have been empty. */
		if (state >= MG_PAGE_INVALID || (state == MG_PAGE_ZEROS && !known.is_only_io))
			return MG_RETEST_BAD_PAGES;
		is_intact &= state == MG_PAGE_VALID;
	}
	return is_intact ? MG_RETEST_INTACT : MG_RETEST_COMPARE;
}

bool
mgrepl_damage_may_pass(void)
{
	Damage		known = copy_state();

	return known.is_only_io && mgrepl_now_us() - known.found_us < IO_PATIENCE_US;
}

MgDamageKind
mgrepl_damage_kind_of(const ErrorData *error)
{
	if (mgrepl_error_damage_evidence(error) != MG_EVIDENCE_PAGE)
		return MG_DAMAGE_OTHER;
	return error->sqlerrcode == ERRCODE_DATA_CORRUPTED ? MG_DAMAGE_PAGE : MG_DAMAGE_IO;
}

static bool
is_valid_at_second_read(const ErrorData *error)
{
	MgPageAddress page;

	return mgrepl_damage_kind_of(error) != MG_DAMAGE_OTHER &&
		mgrepl_page_of_message(error->message, &page) && mgrepl_page_test(&page) == MG_PAGE_VALID;
}

bool
mgrepl_damage_record_error(const ErrorData *error, MgDamageEvidence least)
{
	if (mgrepl_error_damage_evidence(error) < least)
		return false;
	mgrepl_damage_record(error->message, mgrepl_damage_kind_of(error));
	return true;
}

/*
 * Sessions run arbitrary code, so only errors that SQL cannot cause count here.  A base backup can
 * report a checksum failure for a page that is being written, so the file check decides on that.
 */
void
mgrepl_damage_on_message(const ErrorData *error)
{
	if (error->elevel < ERROR || damage == NULL || MyProc == NULL)
		return;
	if (mgrepl_error_is_backup_read(error))
		(void) mgrepl_damage_request_check(MG_CHECK_URGENT);
	else if (is_valid_at_second_read(error))
		(void) mgrepl_damage_request_check(MG_CHECK_BACKGROUND);
	else
		(void) mgrepl_damage_record_error(error, MG_EVIDENCE_PAGE);
}

bool
mgrepl_is_damaged(void)
{
	return *(volatile bool *) &damage->is_damaged;
}

bool
mgrepl_damage_reason(char reason[MG_REASON_BYTES_MAX])
{
	bool		is_damaged;

	SpinLockAcquire(&damage->mutex);
	is_damaged = damage->is_damaged;
	memcpy(reason, damage->reason, MG_REASON_BYTES_MAX);
	SpinLockRelease(&damage->mutex);
	return is_damaged;
}

uint64
mgrepl_damage_count(void)
{
	uint64		count;

	SpinLockAcquire(&damage->mutex);
	count = damage->count;
	SpinLockRelease(&damage->mutex);
	return count;
}

bool
mgrepl_damage_clear(uint64 count)
{
	bool		is_unchanged;

	SpinLockAcquire(&damage->mutex);
	is_unchanged = damage->count == count;
	if (is_unchanged)
		damage->is_damaged = false;
	SpinLockRelease(&damage->mutex);
	wake_workers();
	return is_unchanged;
}

/* ---- the file check ---- */

uint64
mgrepl_damage_request_check(MgCheckPace pace)
{
	int64		now = mgrepl_now_us();
	uint64		request;

	SpinLockAcquire(&damage->mutex);
	if (pace == MG_CHECK_URGENT || damage->pace == MG_CHECK_NONE)
	{
		damage->pace = pace;
		damage->requested++;
		damage->advanced_us = now;
	}
	request = damage->requested;
	SpinLockRelease(&damage->mutex);
	wake_workers();
	return request;
}

bool
mgrepl_damage_check_is_done(uint64 request)
{
	bool		is_done;

	SpinLockAcquire(&damage->mutex);
	is_done = damage->checked >= request;
	SpinLockRelease(&damage->mutex);
	return is_done;
}

bool
mgrepl_damage_check_is_running(void)
{
	int64		now = mgrepl_now_us();
	bool		is_running;

	SpinLockAcquire(&damage->mutex);
	is_running = damage->pace == MG_CHECK_URGENT && damage->checker >= 0 &&
		now - damage->advanced_us < CHECK_STALL_US;
	SpinLockRelease(&damage->mutex);
	return is_running;
}

void
mgrepl_damage_set_checker(int procno)
{
	SpinLockAcquire(&damage->mutex);
	damage->checker = procno;
	SpinLockRelease(&damage->mutex);
}

MgCheckPace
mgrepl_damage_pending_check(uint64 *request)
{
	MgCheckPace pace;

	SpinLockAcquire(&damage->mutex);
	pace = damage->pace;
	*request = damage->requested;
	SpinLockRelease(&damage->mutex);
	return pace;
}

void
mgrepl_damage_check_advanced(uint64 request, bool has_ended)
{
	int64		now = mgrepl_now_us();

	SpinLockAcquire(&damage->mutex);
	damage->advanced_us = now;
	if (has_ended)
		damage->checked = request;
	if (damage->checked == damage->requested)
		damage->pace = MG_CHECK_NONE;
	SpinLockRelease(&damage->mutex);
}
