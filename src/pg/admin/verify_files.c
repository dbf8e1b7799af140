/*
 * pg/admin/verify_files.c - see verify_files.h.  Also has mgrepl.clear_damage().
 *
 * The check takes no locks, so it can read a page while the server writes it.  A page therefore
 * counts as invalid only if it has the same bytes before and after a checkpoint, which waits for
 * the writes in progress.  Files can disappear or shrink at any time.
 *
 * Reading through shared buffers would need no such care.  But it would miss a damaged page whose
 * intact version is cached, and a base backup copies the damaged one.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog.h"
#include "common/relpath.h"
#include "fmgr.h"
#include "postmaster/bgwriter.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#include "pg/admin/verify_files.h"
#include "pg/node/damage.h"
#include "pg/node/error.h"
#include "pg/storage/history.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/page_test.h"
#include "pg/util/waits.h"

#define STEP_US			10000
#define RETRY_US		INT64CONST(1000000)	/* after a step that raised an error */
#define POLL_MS			20L
#define TABLESPACES		"pg_tblspc"

PG_FUNCTION_INFO_V1(mgrepl_clear_damage);

static struct
{
	uint64		request;		/* that the running check serves */
	MemoryContext context;
	List	   *paths;			/* stack of the files and directories that are left */
	BlockNumber block;			/* the next page of the file at the top of the stack */
	int64		due_us;
}			check;

/* ---- pages ---- */

/* A page of zeros can be new, and a read error of another kind is not the file's fault. */
static MgPageState
read_page(int fd, const char *path, PGAlignedBlock *page)
{
	MgPageState state = mgrepl_page_read(fd, path, check.block, page);

	if (state == MG_PAGE_UNREADABLE && !mgrepl_errno_is_damage(errno))
		return MG_PAGE_ABSENT;
	return state == MG_PAGE_ZEROS ? MG_PAGE_VALID : state;
}

/* Reads the current page until its state is certain, and records a finding if it is damaged. */
static MgPageState
examine_page(int fd, const char *path)
{
	PGAlignedBlock before;
	PGAlignedBlock after;
	MgPageState state = read_page(fd, path, &before);

	/* A second read usually spares the checkpoint. */
	if (state >= MG_PAGE_INVALID)
		state = read_page(fd, path, &before);
	if (state == MG_PAGE_INVALID)
	{
		RequestCheckpoint(CHECKPOINT_IMMEDIATE | CHECKPOINT_FORCE | CHECKPOINT_WAIT);
		state = read_page(fd, path, &after);
		if (state == MG_PAGE_INVALID && memcmp(before.data, after.data, BLCKSZ) != 0)
			state = MG_PAGE_VALID; /* the server is writing it again */
	}
	if (state == MG_PAGE_INVALID)
		mgrepl_damage_record(psprintf("invalid page in block %u of file \"%s\"",
									  check.block, path), MG_DAMAGE_PAGE);
	else if (state == MG_PAGE_UNREADABLE)
		mgrepl_damage_record(psprintf("could not read block %u in file \"%s\": %m",
									  check.block, path), MG_DAMAGE_IO);
	return state;
}

/* ---- files ---- */

/* Matches databases, tablespaces and relation files, but no temporary ones. */
static bool
is_data_name(const char *name)
{
	const char *rest = name + strspn(name, "0123456789");
	ForkNumber	fork;

	if (rest == name)
		return false;
	if (rest[0] == '_' && forkname_chars(rest + 1, &fork) > 0)
		rest += 1 + forkname_chars(rest + 1, &fork);
	if (rest[0] == '.')
		rest += 1 + strspn(rest + 1, "0123456789");
	return rest[0] == '\0';
}

static void
push_path(const char *path)
{
	MemoryContext caller = MemoryContextSwitchTo(check.context);

	check.paths = lappend(check.paths, pstrdup(path));
	MemoryContextSwitchTo(caller);
}

static void
pop_path(void)
{
	pfree(llast(check.paths));
	check.paths = list_delete_last(check.paths);
	check.block = 0;
}

/* Replaces the directory at the top of the stack with its entries. */
static void
expand_directory(void)
{
	char	   *path = pstrdup(llast(check.paths));
	const char *below = strcmp(path, TABLESPACES) == 0 ? "/" TABLESPACE_VERSION_DIRECTORY : "";
	DIR		   *dir = AllocateDir(path);
	const struct dirent *entry;

	pop_path();
	while ((entry = ReadDirExtended(dir, path, DEBUG1)) != NULL)
		if (is_data_name(entry->d_name))
			push_path(psprintf("%s/%s%s", path, entry->d_name, below));
	FreeDir(dir);
}

/* Checks the file at the top of the stack until it ends or the time is over. */
static void
check_file(int64 until_us)
{
	const char *path = llast(check.paths);
	int			fd = OpenTransientFile(path, O_RDONLY | PG_BINARY);
	MgPageState state = MG_PAGE_ABSENT;

	if (fd < 0 && mgrepl_errno_is_damage(errno))
	{
		mgrepl_damage_record(psprintf("could not open file \"%s\": %m", path), MG_DAMAGE_IO);
		state = MG_PAGE_UNREADABLE;
	}
	while (fd >= 0 && (state = examine_page(fd, path)) == MG_PAGE_VALID)
	{
		check.block++;
		if (mgrepl_now_us() >= until_us)
			break;
	}
	if (fd >= 0)
		(void) CloseTransientFile(fd);
	if (state == MG_PAGE_ABSENT)
		pop_path();
	else if (state != MG_PAGE_VALID)
		check.paths = NIL;
}

static void
begin_check(uint64 request)
{
	if (check.context == NULL)
		check.context = AllocSetContextCreate(TopMemoryContext, "mgrepl file check",
											  ALLOCSET_DEFAULT_SIZES);
	MemoryContextReset(check.context);
	check.request = request;
	check.paths = NIL;
	check.block = 0;
	push_path(TABLESPACES);
	push_path("base");
	push_path("global");
}

int64
mgrepl_verify_files_due_us(void)
{
	uint64		request;

	if (mgrepl_damage_pending_check(&request) == MG_CHECK_NONE)
		return PG_INT64_MAX;
	return request == check.request ? check.due_us : 0;
}

void
mgrepl_verify_files_step(void *arg)
{
	uint64		request;
	MgCheckPace pace = mgrepl_damage_pending_check(&request);
	int64		started = mgrepl_now_us();
	int64		now;

	if (request != check.request)
		begin_check(request);
	check.due_us = started + RETRY_US;
	while (check.paths != NIL && mgrepl_now_us() < started + STEP_US)
	{
		struct stat st;

		if (stat(llast(check.paths), &st) == 0 && S_ISDIR(st.st_mode))
			expand_directory();
		else
			check_file(started + STEP_US);
	}
	mgrepl_damage_check_advanced(request, check.paths == NIL);
	now = mgrepl_now_us();
	check.due_us = pace == MG_CHECK_URGENT ? now :
		now + (now - started) * (100 - mgrepl_verify_rate) / mgrepl_verify_rate;
}

/* ---- SQL ---- */

static void
wait_for_check(void)
{
	uint64		request = mgrepl_damage_request_check(MG_CHECK_URGENT);

	while (mgrepl_damage_check_is_running() && !mgrepl_damage_check_is_done(request))
		mgrepl_sleep(POLL_MS, MG_WAIT_ANSWER);
	if (!mgrepl_damage_check_is_done(request))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the mgrepl verifier is not checking the data files"),
				 errhint("Check the server log, then try again.")));
}

/* clear_damage() returns boolean */
Datum
mgrepl_clear_damage(PG_FUNCTION_ARGS)
{
	char		reason[MG_REASON_BYTES_MAX];
	uint64		count;

	mgrepl_require_loaded();
	count = mgrepl_damage_count();
	if (!mgrepl_is_damaged())
		PG_RETURN_BOOL(false);
	wait_for_check();
	mgrepl_history_note(MG_HISTORY_SUSPECT);
	if (mgrepl_damage_clear(count))
		PG_RETURN_BOOL(true);
	(void) mgrepl_damage_reason(reason);
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node's data files are still damaged: %s", reason),
			 errhint("Repair or drop that relation, or rebuild the node.")));
}
