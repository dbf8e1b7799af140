/*
 * pg/sst/swap.c - see swap.h.
 *
 * How: renameat2(RENAME_EXCHANGE) puts each entry of the copy into its place
 * and the old one into the copy's, in one step that nobody can see half of.  At
 * no moment does the data directory lack what a starting postmaster reads
 * before it loads libraries (PG_VERSION, global/pg_control, the configuration).
 * Which entries have been exchanged is told by their inode numbers, which the
 * journal holds: so the exchange can be interrupted anywhere and resumed, and
 * each step is repeated at will.
 *
 * Who: the postmaster, when it is the last process of the server: in its last
 * callback at exit (on_proc_exit; shared memory is gone, postmaster.pid is
 * not), then it executes the server anew: same process, same arguments.  A
 * postmaster that finds the journal at its start does the same before it has
 * looked into the data.
 *
 * Rejected: a symbolic link as data directory (not how servers are set up);
 * renaming the whole directory (it may be a mount point, and its parent
 * somebody else's); two renames per entry (a crash between them leaves a
 * directory without global/, in which no server starts, so none can mend it).
 */
#include "postgres.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#ifdef __linux__
#include <sys/syscall.h>
#endif
#include <unistd.h>

#include "access/xlog.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "common/file_perm.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/ipc.h"

#include "host/os/statefile.h"
#include "host/os/syscalls.h"
#include "pg/node/shmem.h"
#include "pg/sst/restart.h"
#include "pg/sst/swap.h"
#include "pg/util/guc.h"

#define MAGIC "mgrepl swap 1"
#define BACKUP_LABEL "backup_label"
#define TRIAL "pgsql_tmp.mgrepl_trial"
#define GUARD "pgsql_tmp.mgrepl_guard"	/* put_guard: as backup_label, while the exchange is under way */
#define DISOWN ".next"			/* behind MG_REPLACED_FILE, until the exchange is under way */
#define NAMES_MAX 1000

#ifndef RENAME_EXCHANGE
#define RENAME_EXCHANGE 2
#endif

/*
 * The journal's body: 0-terminated texts, each with a letter that says what it
 * is: P phase, M place that was made ("inode:path"), E entry
 * ("dev:inode:name"), O where the old data goes, G gcache_dir, S seeds.
 */
typedef struct Journal
{
	char		bytes[MG_STATEFILE_BYTES_MAX];
	size_t		len;
} Journal;

static pid_t postmaster = 0;	/* of the process that has installed the callback */

/* ------------------------------------------------------------- small parts */

static void
reason(char *why, size_t cap, const char *what, const char *path)
{
	snprintf(why, cap, "%s \"%s\": %s", what, path, strerror(errno));
}

static bool
exists(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0;
}

static bool
sync_path(const char *path)
{
	int			fd;
	int			rc;

	if (!enableFsync)
		return true;
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	rc = fsync(fd);
	close(fd);
	return rc == 0;
}

static int
exchange(const char *a, const char *b)
{
#if defined(__linux__) && defined(SYS_renameat2)
	if (!mg_syscalls_are_allowed(MG_SYSCALLS_EXCHANGE))
	{
		errno = EPERM;
		return -1;
	}
	return (int) syscall(SYS_renameat2, AT_FDCWD, a, AT_FDCWD, b, RENAME_EXCHANGE);
#else
	errno = ENOSYS;
	return -1;
#endif
}

void
mgrepl_swap_step_done(void)
{
	static int	n = 0;
	const char *at = getenv("MGREPL_TEST_STOP_AT");

	if (at != NULL && ++n == atoi(at))
		kill(getpid(), SIGKILL);
}

bool
mgrepl_remove_tree(const char *path)
{
	DIR		   *dir;
	struct dirent *de;
	bool		ok = true;
	struct stat st;

	if (lstat(path, &st) != 0)
		return errno == ENOENT;
	if (!S_ISDIR(st.st_mode))
		return unlink(path) == 0;
	if ((dir = opendir(path)) == NULL)
		return false;
	while ((de = readdir(dir)) != NULL)
	{
		char		below[MAXPGPATH];

		if (strcmp(de->d_name, ".") == 0 || strcmp(de->d_name, "..") == 0)
			continue;
		if (IsUnderPostmaster && InterruptPending)
		{
			closedir(dir);		/* the caller's next call goes on here */
			CHECK_FOR_INTERRUPTS();
			errno = EINTR;
			return false;
		}
		snprintf(below, sizeof(below), "%s/%s", path, de->d_name);
		ok = mgrepl_remove_tree(below) && ok;
	}
	closedir(dir);
	return rmdir(path) == 0 && ok;
}

/* ------------------------------------------------------------------ journal */

static void
put(Journal *j, char kind, const char *text)
{
	size_t		len = strlen(text);

	if (j->len + len + 2 > sizeof(j->bytes))
	{
		j->len = sizeof(j->bytes) + 1;	/* write refuses it */
		return;
	}
	j->bytes[j->len++] = kind;
	memcpy(j->bytes + j->len, text, len + 1);
	j->len += len + 1;
}

/* The next text of this kind behind *at, or NULL. */
static const char *
get(const Journal *j, char kind, size_t *at)
{
	while (*at < j->len)
	{
		const char *text = j->bytes + *at;

		*at += strlen(text) + 1;
		if (text[0] == kind)
			return text + 1;
	}
	return NULL;
}

static const char *
get_one(const Journal *j, char kind)
{
	size_t		at = 0;

	return get(j, kind, &at);
}

static MgSwapPhase
journal_read(Journal *j)
{
	const char *magic;
	const char *phase;
	mg_status	status = mg_statefile_read(MGREPL_JOURNAL_FILE, j->bytes, sizeof(j->bytes) - 1, &j->len);

	if (status == MG_E_NOT_FOUND)
		return MG_SWAP_NONE;
	if (status != MG_OK)
		return MG_SWAP_UNKNOWN;
	j->bytes[j->len] = '\0';
	magic = get_one(j, 'V');
	phase = get_one(j, 'P');
	if (magic == NULL || phase == NULL || strcmp(magic, MAGIC) != 0)
		return MG_SWAP_UNKNOWN;
	return strcmp(phase, "copy") == 0 ? MG_SWAP_COPY :
		strcmp(phase, "ready") == 0 ? MG_SWAP_READY : MG_SWAP_UNKNOWN;
}

static bool
journal_write(const Journal *j, char *why, size_t cap)
{
	if (mg_statefile_write(MGREPL_JOURNAL_FILE, j->bytes, j->len) == MG_OK)
		return true;
	reason(why, cap, "could not write", MGREPL_JOURNAL_FILE);
	return false;
}

MgSwapPhase
mgrepl_swap_phase(void)
{
	Journal    *j = palloc(sizeof(Journal));
	MgSwapPhase phase = journal_read(j);

	pfree(j);
	return phase;
}

/* ------------------------------------------------------------- before it */

/* The same device does not say it: a bind mount is one of its own too. */
static bool
is_mount_point(const char *path)
{
#ifdef STATX_ATTR_MOUNT_ROOT
	struct statx st;

	return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT, 0, &st) == 0 &&
		(st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
#else
	return false;
#endif
}

/* Can the entries below `prefix` ("": the data directory) be renamed within the data directory? */
static bool
entries_movable(const char *prefix, char *why, size_t cap)
{
	struct stat here;

	if (stat(".", &here) != 0)
	{
		reason(why, cap, "could not stat", DataDir);
		return false;
	}
	for (int i = 0; i < MG_DATA_ENTRIES; i++)
	{
		char		path[MAXPGPATH];
		struct stat st;

		snprintf(path, sizeof(path), "%s%s", prefix, mg_data_entries[i]);
		if (lstat(path, &st) != 0)
			continue;			/* of the data: nothing is in the way; of the copy: told by the caller */
		if (st.st_dev == here.st_dev && !is_mount_point(path))
			continue;
		snprintf(why, cap, "\"%s\" in the data directory is a mount point and cannot be exchanged for the copy's: %s",
				 path, strcmp(mg_data_entries[i], "pg_wal") == 0 ?
				 "mount that disk elsewhere and replace the directory with a symbolic link to it" : "it must be on the same file system as the data directory");
		return false;
	}
	return true;
}

bool
mgrepl_swap_possible(char *why, size_t cap)
{
	/* Sessions can run this beside the joiner, so each process has its own names. */
	const char *const names[] = {psprintf(TRIAL "%d.1", MyProcPid), psprintf(TRIAL "%d.2", MyProcPid)};
	char		forbidden[MG_REASON_BYTES_MAX];
	bool		ok = true;

	if (!entries_movable("", why, cap))
		return false;
	for (int i = 0; i < 2; i++)
		if (mkdir(names[i], pg_dir_create_mode) != 0 && errno != EEXIST)
		{
			reason(why, cap, "the data directory is not writable: could not create", names[i]);
			return false;
		}
	if (exchange(names[0], names[1]) != 0)
	{
		reason(why, cap, "the file system cannot exchange two directories (renameat2) in", DataDir);
		if (!mg_syscalls_check(MG_SYSCALLS_EXCHANGE, forbidden))
			strlcpy(why, forbidden, cap);
		ok = false;
	}
	for (int i = 0; i < 2; i++)
		(void) rmdir(names[i]);
	return ok;
}

bool
mgrepl_swap_begin(const MgSwapPlace *places, int n, char *why, size_t cap)
{
	Journal    *j = palloc0(sizeof(Journal));
	bool		ok;

	put(j, 'V', MAGIC);
	put(j, 'P', "copy");
	for (int i = 0; i < n; i++)
	{
		char		text[MAXPGPATH + 32];
		struct stat st;

		if (lstat(places[i].path, &st) != 0)
		{
			reason(why, cap, "could not stat", places[i].path);
			pfree(j);
			return false;
		}
		snprintf(text, sizeof(text), "%llu:%s", (unsigned long long) st.st_ino, places[i].path);
		put(j, 'M', text);
	}
	ok = journal_write(j, why, cap);
	pfree(j);
	return ok;
}

/* ---------------------------------------------------------------- leftovers */

/* Has this transfer's machinery made that directory?  Only those are removed themselves. */
static bool
made_by_us(const char *path)
{
	return strstr(path, ".mgrepl_") != NULL;
}

static bool
same_file(const char *a, const char *b)
{
	struct stat sa;
	struct stat sb;

	return stat(a, &sa) == 0 && stat(b, &sb) == 0 && sa.st_dev == sb.st_dev && sa.st_ino == sb.st_ino;
}

static bool
in_use_as_tablespace(const char *target)
{
	DIR		   *dir = opendir("pg_tblspc");
	struct dirent *de;
	bool		found = false;

	while (dir != NULL && !found && (de = readdir(dir)) != NULL)
	{
		char		link[MAXPGPATH];

		if (de->d_name[0] == '.')
			continue;
		snprintf(link, sizeof(link), "pg_tblspc/%s", de->d_name);
		found = same_file(link, target);
	}
	if (dir != NULL)
		closedir(dir);
	return found;
}

/* Where a symbolic link leads to; false if it is none. */
static bool
link_target(const char *path, char *to, size_t cap)
{
	ssize_t		n = readlink(path, to, cap - 1);

	if (n <= 0)
		return false;
	to[n] = '\0';
	return true;
}

static void
remove_or_tell(const char *path)
{
	if (!mgrepl_remove_tree(path))
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not remove \"%s\": %m", path),
				 errhint("Remove it manually; it is no longer needed.")));
}

/* The files of tablespaces that a data directory which is not in use links to. */
static void
remove_tablespaces(const char *data)
{
	char		links[MAXPGPATH];
	DIR		   *dir;
	struct dirent *de;

	snprintf(links, sizeof(links), "%s/pg_tblspc", data);
	if ((dir = opendir(links)) == NULL)
		return;
	while ((de = readdir(dir)) != NULL)
	{
		char		link[MAXPGPATH * 2];
		char		target[MAXPGPATH];
		char		files[MAXPGPATH * 2];

		snprintf(link, sizeof(link), "%s/%s", links, de->d_name);
		if (de->d_name[0] == '.' || !link_target(link, target, sizeof(target)) || in_use_as_tablespace(target))
			continue;
		snprintf(files, sizeof(files), "%s/%s", target, TABLESPACE_VERSION_DIRECTORY);
		remove_or_tell(files);
		if (made_by_us(target))
			(void) rmdir(target);
	}
	closedir(dir);
}

/* WAL that lies elsewhere.  Only its files: the new WAL's directory may lie below. */
static void
remove_wal(const char *data)
{
	char		link[MAXPGPATH];
	char		target[MAXPGPATH];
	char		path[MAXPGPATH * 2];
	DIR		   *dir;
	struct dirent *de;

	snprintf(link, sizeof(link), "%s/pg_wal", data);
	if (!link_target(link, target, sizeof(target)) || same_file(target, "pg_wal") || (dir = opendir(target)) == NULL)
		return;
	while ((de = readdir(dir)) != NULL)
	{
		struct stat st;

		snprintf(path, sizeof(path), "%s/%s", target, de->d_name);
		if (lstat(path, &st) == 0 && S_ISREG(st.st_mode))
			(void) unlink(path);
	}
	closedir(dir);
	snprintf(path, sizeof(path), "%s/archive_status", target);
	remove_or_tell(path);
	if (made_by_us(target))
		(void) rmdir(target);
}

static void
remove_data(const char *data)
{
	if (!exists(data))
		return;
	remove_tablespaces(data);
	remove_wal(data);
	remove_or_tell(data);
}

bool
mgrepl_swap_has_leftovers(void)
{
	MgSwapPhase phase = mgrepl_swap_phase();

	return phase == MG_SWAP_COPY || (phase == MG_SWAP_NONE && exists(MGREPL_STAGING_DIR));
}

/* MGREPL_OLD_DIR, or one with a number behind it; false: there is none (any more). */
static bool
next_old(DIR *dir, char *name, size_t cap)
{
	struct dirent *de;

	while (dir != NULL && (de = readdir(dir)) != NULL)
	{
		const char *number = de->d_name + strlen(MGREPL_OLD_DIR);

		if (strncmp(de->d_name, MGREPL_OLD_DIR, strlen(MGREPL_OLD_DIR)) != 0 || (*number != '\0' && *number != '.'))
			continue;
		strlcpy(name, de->d_name, cap);
		return true;
	}
	return false;
}

bool
mgrepl_swap_has_old(void)
{
	DIR		   *dir = opendir(".");
	char		name[MAXPGPATH];
	bool		found = next_old(dir, name, sizeof(name));

	if (dir != NULL)
		closedir(dir);
	return found;
}

int
mgrepl_swap_count_kept(void)
{
	DIR		   *dir = AllocateDir(".");
	struct dirent *de;
	int			n = 0;

	while ((de = ReadDirExtended(dir, ".", LOG)) != NULL)
		n += strncmp(de->d_name, MG_KEPT_DIR ".", strlen(MG_KEPT_DIR ".")) == 0;
	FreeDir(dir);
	return n;
}

/* The path of a place of the journal; NULL if what is there now is not what the transfer has made. */
static const char *
place_path(const char *place)
{
	unsigned long long ino;
	int			at = 0;
	struct stat st;

	if (sscanf(place, "%llu:%n", &ino, &at) < 1 || at == 0 ||
		lstat(place + at, &st) != 0 || !S_ISDIR(st.st_mode) || st.st_ino != (ino_t) ino)
		return NULL;
	return place + at;
}

/* What was made for an exchange that does not come. */
static void
unprepare(void)
{
	char		path[MAXPGPATH];

	snprintf(path, sizeof(path), "%s/" MG_REPLACED_FILE DISOWN, mgrepl_gcache_dir);
	(void) unlink(path);
	(void) unlink(GUARD);
}

static void
discard_places(const Journal *j)
{
	const char *place;

	for (size_t at = 0; (place = get(j, 'M', &at)) != NULL;)
		if ((place = place_path(place)) != NULL)
			remove_or_tell(place);
}

/* Where the copy's links lead to is not asked: if a method has copied them, it is to the donor's files. */
void
mgrepl_swap_discard(void)
{
	Journal    *j = palloc(sizeof(Journal));
	MgSwapPhase phase = journal_read(j);

	if (phase == MG_SWAP_COPY)
		discard_places(j);
	if (phase == MG_SWAP_COPY || phase == MG_SWAP_NONE)
	{
		unprepare();
		remove_or_tell(MGREPL_STAGING_DIR);
		if (phase == MG_SWAP_COPY && !exists(MGREPL_STAGING_DIR))
		{
			(void) unlink(MGREPL_JOURNAL_FILE);
			(void) sync_path(".");
		}
	}
	pfree(j);
}

void
mgrepl_swap_discard_old(void)
{
	DIR		   *dir = opendir(".");
	char		name[MAXPGPATH];

	PG_TRY();
	{
		while (next_old(dir, name, sizeof(name)))
			remove_data(name);
	}
	PG_FINALLY();
	{
		if (dir != NULL)
			closedir(dir);
	}
	PG_END_TRY();
}

/* ------------------------------------------------------- the copy is whole */

/*
 * A file that makes backup_label invalid: no server can start on this, with or
 * without the library, until the copy's own backup_label takes its place.
 */
static bool
write_guard(char *why, size_t cap)
{
	static const char text[] =
		"mgrepl is putting new data into this directory, and was interrupted.\n"
		"Start the server with shared_preload_libraries = 'mgrepl': it goes on and comes up.\n";
	int			fd = open(GUARD, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, pg_file_create_mode);
	bool		ok = fd >= 0 && write(fd, text, sizeof(text) - 1) == sizeof(text) - 1 && (!enableFsync || fsync(fd) == 0);

	if (!ok)
		reason(why, cap, "could not write", GUARD);
	if (fd >= 0 && close(fd) != 0 && ok)
	{
		reason(why, cap, "could not write", GUARD);
		ok = false;
	}
	return ok;
}

/*
 * All that the exchange will need, so that it only renames: a disk that is full
 * by then cannot stop it half way.
 */
static bool
prepare(const char *seeds, char *why, size_t cap)
{
	char		path[MAXPGPATH];

	snprintf(path, sizeof(path), "%s/" MG_REPLACED_FILE DISOWN, mgrepl_gcache_dir);
	if (mg_statefile_write(path, seeds, strlen(seeds)) != MG_OK)
	{
		reason(why, cap, "could not write", path);
		return false;
	}
	return write_guard(why, cap);
}

/* Does a link of the copy lead to a place that it was given?  What lies elsewhere may be the donor's own. */
static bool
leads_to_place(const Journal *begun, const char *link)
{
	const char *place;

	for (size_t at = 0; (place = get(begun, 'M', &at)) != NULL;)
		if ((place = place_path(place)) != NULL && same_file(link, place))
			return true;
	return false;
}

static bool
link_is_ours(const Journal *begun, const char *link, char *why, size_t cap)
{
	char		target[MAXPGPATH];

	if (!link_target(link, target, sizeof(target)) || leads_to_place(begun, link))
		return true;
	snprintf(why, cap, "the copy's \"%s\" links to \"%s\", which is not a directory of this transfer and was left untouched (a tablespace was created meanwhile, or the method copies links)",
			 link + strlen(MGREPL_STAGING_DIR "/"), target);
	return false;
}

static bool
links_are_ours(const Journal *begun, char *why, size_t cap)
{
	DIR		   *dir = opendir(MGREPL_STAGING_DIR "/pg_tblspc");
	struct dirent *de;
	bool		ok = link_is_ours(begun, MGREPL_STAGING_DIR "/pg_wal", why, cap);

	while (dir != NULL && ok && (de = readdir(dir)) != NULL)
	{
		char		link[MAXPGPATH];

		snprintf(link, sizeof(link), MGREPL_STAGING_DIR "/pg_tblspc/%s", de->d_name);
		ok = link_is_ours(begun, link, why, cap);
	}
	if (dir != NULL)
		closedir(dir);
	return ok;
}

/*
 * A write that has failed may be on the disk all the same, and would take
 * effect when the server stops, long after the transfer was given up.
 */
static void
take_back(const Journal *begun)
{
	char		why[MAXPGPATH * 2];

	if (journal_write(begun, why, sizeof(why)))
		return;
	discard_places(begun);		/* nothing will know of them */
	if (unlink(MGREPL_JOURNAL_FILE) != 0 || !sync_path("."))
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not remove \"%s\": %m", MGREPL_JOURNAL_FILE),
				 errhint("Repair the disk and remove that file before stopping the server. Otherwise the server might start with the data of a failed state transfer.")));
}

bool
mgrepl_swap_ready(const char *seeds, bool keep, char *why, size_t cap)
{
	Journal    *j = palloc0(sizeof(Journal));
	Journal    *begun = palloc0(sizeof(Journal));
	char		text[MAXPGPATH];
	struct stat st;
	bool		ok = true;

	if (journal_read(begun) != MG_SWAP_COPY)
	{
		snprintf(why, cap, "\"" MGREPL_JOURNAL_FILE "\" does not describe a state transfer in progress");
		pfree(begun);
		pfree(j);
		return false;
	}
	put(j, 'V', MAGIC);
	put(j, 'P', "ready");
	put(j, 'S', seeds);
	put(j, 'G', mgrepl_gcache_dir);
	put(j, 'O', keep ? mg_data_kept_name(text) : MGREPL_OLD_DIR);
	for (int i = 0; i < MG_DATA_ENTRIES && ok; i++)
	{
		snprintf(text, sizeof(text), MGREPL_STAGING_DIR "/%s", mg_data_entries[i]);
		if (stat(text, &st) != 0 || lstat(text, &st) != 0)
		{
			reason(why, cap, "the copy is incomplete", text);
			ok = false;
		}
		snprintf(text, sizeof(text), "%llu:%llu:%s", (unsigned long long) st.st_dev, (unsigned long long) st.st_ino,
				 mg_data_entries[i]);
		put(j, 'E', text);
	}
	if (ok && !exists(MGREPL_STAGING_DIR "/" BACKUP_LABEL))
	{
		reason(why, cap, "the copy is incomplete", MGREPL_STAGING_DIR "/" BACKUP_LABEL);
		ok = false;
	}
	ok = ok && links_are_ours(begun, why, cap) && entries_movable("", why, cap) &&
		entries_movable(MGREPL_STAGING_DIR "/", why, cap) && prepare(seeds, why, cap);
	if (ok && (!sync_path(MGREPL_STAGING_DIR) || !sync_path(".")))
	{
		reason(why, cap, "could not fsync", MGREPL_STAGING_DIR);
		ok = false;
	}
	if (ok && !journal_write(j, why, cap))
	{
		take_back(begun);
		ok = false;
	}
	if (!ok)
		unprepare();
	pfree(begun);
	pfree(j);
	return ok;
}

/* ------------------------------------------------------------- the exchange */

/* From here on only a server with the library starts.  Not there any more: it is in its place. */
static bool
put_guard(char *why, size_t cap)
{
	if ((rename(GUARD, BACKUP_LABEL) != 0 && errno != ENOENT) || !sync_path("."))
	{
		reason(why, cap, "could not install", GUARD);
		return false;
	}
	return true;
}

/*
 * The data is another's: its log and identity must not meet it.  The file lies
 * there already, on a disk that may be another one, under a name that nobody
 * looks for.
 */
static bool
disown_log(const char *gcache, const char *seeds, char *why, size_t cap)
{
	char		next[MAXPGPATH];
	char		path[MAXPGPATH];

	snprintf(path, sizeof(path), "%s/" MG_REPLACED_FILE, gcache);
	snprintf(next, sizeof(next), "%s" DISOWN, path);
	if (rename(next, path) == 0 ? sync_path(gcache) : errno == ENOENT &&
		(exists(path) || mg_statefile_write(path, seeds, strlen(seeds)) == MG_OK))
		return true;
	reason(why, cap, "could not install", next);
	return false;
}

/* Under its name, or, where something is that could not be removed, one with a number. */
static bool
put_old_away(const char *old, char *why, size_t cap)
{
	char		name[MAXPGPATH];

	strlcpy(name, old, sizeof(name));
	for (int i = 1; rename(MGREPL_STAGING_DIR, name) != 0 && errno != ENOENT; i++)
	{
		if ((errno != ENOTEMPTY && errno != EEXIST && errno != ENOTDIR && errno != EBUSY) || i == NAMES_MAX)
		{
			reason(why, cap, "could not move the old data to", name);
			return false;
		}
		snprintf(name, sizeof(name), "%s.%d", old, i);
	}
	if (sync_path("."))
		return true;
	reason(why, cap, "could not fsync", DataDir);
	return false;
}

static bool
exchange_entry(const char *entry, char *why, size_t cap)
{
	unsigned long long dev;
	unsigned long long ino;
	int			name_at = 0;
	char		staged[MAXPGPATH];
	struct stat st;
	int			rc;

	if (sscanf(entry, "%llu:%llu:%n", &dev, &ino, &name_at) < 2 || name_at == 0)
	{
		errno = EINVAL;
		reason(why, cap, "unexpected journal entry", entry);
		return false;
	}
	entry += name_at;
	snprintf(staged, sizeof(staged), MGREPL_STAGING_DIR "/%s", entry);
	if (lstat(entry, &st) == 0)
	{
		if (st.st_ino == (ino_t) ino)
			return true;		/* it is in its place */
		rc = exchange(staged, entry);
	}
	else
		rc = rename(staged, entry);
	if (rc != 0 || !sync_path(MGREPL_STAGING_DIR) || !sync_path("."))
	{
		reason(why, cap, "could not install", staged);
		return false;
	}
	mgrepl_swap_step_done();
	return true;
}

/* Every step can be repeated, each is durable before the next, none needs room on a disk. */
static bool
finish(const Journal *j, char *why, size_t cap)
{
	const char *entry;
	const char *old = get_one(j, 'O');
	const char *gcache = get_one(j, 'G');
	const char *seeds = get_one(j, 'S');

	mgrepl_swap_step_done();
	if (exists(MGREPL_STAGING_DIR "/" BACKUP_LABEL))
	{
		if (!put_guard(why, cap))
			return false;
		mgrepl_swap_step_done();
	}
	for (size_t at = 0; (entry = get(j, 'E', &at)) != NULL;)
		if (!exchange_entry(entry, why, cap))
			return false;

	if (!disown_log(gcache, seeds, why, cap))
		return false;
	mgrepl_swap_step_done();
	if (exists(MGREPL_STAGING_DIR "/" BACKUP_LABEL) &&
		(rename(MGREPL_STAGING_DIR "/" BACKUP_LABEL, BACKUP_LABEL) != 0 || !sync_path(".")))
	{
		reason(why, cap, "could not install", BACKUP_LABEL);
		return false;
	}
	mgrepl_swap_step_done();
	if (!put_old_away(old, why, cap))
		return false;
	mgrepl_swap_step_done();
	if (unlink(MGREPL_JOURNAL_FILE) != 0 || !sync_path("."))
	{
		reason(why, cap, "could not remove", MGREPL_JOURNAL_FILE);
		return false;
	}
	mgrepl_swap_step_done();
	return true;
}

/* ---------------------------------------------------------- the server anew */

/* Does not return when it could be done, unless the server is to stop. */
static void
exchange_and_start(int elevel)
{
	Journal    *j = malloc(sizeof(Journal));
	char		why[MAXPGPATH * 2] = "out of memory";
	MgSwapPhase phase = j == NULL ? MG_SWAP_UNKNOWN : journal_read(j);
	bool		done;

	if (phase == MG_SWAP_NONE || phase == MG_SWAP_COPY)
	{
		free(j);
		if (phase == MG_SWAP_COPY && postmaster == 0)
			mgrepl_swap_discard();	/* at a start: recovery may need the room, on a disk that the copy has filled */
		return;
	}
	if (phase == MG_SWAP_UNKNOWN)
		strlcpy(why, "\"" MGREPL_JOURNAL_FILE "\" could not be read", sizeof(why));
	done = phase == MG_SWAP_READY && finish(j, why, sizeof(why));
	if (done && postmaster != 0 && mgrepl_restart_is_unwanted())
	{
		free(j);
		ereport(LOG,
				(errmsg("mgrepl: the new data is in place, shutting down as requested"),
				 errhint("The node will join the cluster when the server is started again.")));
		return;
	}
	if (done)
	{
		mgrepl_restart_execute();
		snprintf(why, sizeof(why), "could not re-execute the server: %s", strerror(errno));
	}
	free(j);
	ereport(elevel,
			(errmsg("mgrepl: could not install the data of the state transfer: %s", why),
			 done ? errhint("The new data is in place. Start the server.") :
			 errhint("Fix the problem and start the server with mgrepl in shared_preload_libraries. The installation will resume where it was interrupted.")));
}

/* All other processes of the server have ended, in order, if the code is 0. */
static void
at_postmaster_exit(int code, Datum arg)
{
	if (code == 0 && getpid() == postmaster && !IsUnderPostmaster)
		exchange_and_start(LOG);
}

/*
 * PostgreSQL puts backup_label aside when it begins to recover a base backup.  If
 * that is interrupted, it recovers at the next start as after a crash, where it
 * does not look for the end of the backup, and refuses to start for ever ("WAL
 * ends before end of online backup").  With the label in its place it begins again.
 */
static void
recover_backup_anew(void)
{
	bool		intact;
	ControlFileData *control;
	uint32		hi = 0,
				lo = 0;
	FILE	   *label;

	if (exists(BACKUP_LABEL) || exists("recovery.signal") || exists("standby.signal") ||
		(label = fopen(BACKUP_LABEL ".old", "r")) == NULL)
		return;
	if (fscanf(label, "START WAL LOCATION: %X/%X", &hi, &lo) != 2)
		hi = lo = 0;
	(void) fclose(label);
	control = get_controlfile(DataDir, &intact);
	if (intact && control->backupEndRequired && control->backupStartPoint == ((uint64) hi << 32 | lo))
	{
		if (rename(BACKUP_LABEL ".old", BACKUP_LABEL) != 0 || !sync_path("."))
			ereport(FATAL,
					(errcode_for_file_access(),
					 errmsg("could not rename file \"%s\": %m", BACKUP_LABEL ".old")));
		ereport(LOG,
				(errmsg("mgrepl: restarting the interrupted recovery of a base backup")));
	}
	pfree(control);
}

void
mgrepl_swap_install(void)
{
	if (!IsPostmasterEnvironment)
	{
		if (exists(MGREPL_JOURNAL_FILE) && mgrepl_swap_phase() != MG_SWAP_COPY)
			ereport(FATAL,
					(errmsg("mgrepl was interrupted while installing new data in this directory"),
					 errhint("Start the server normally to complete the installation.")));
		return;
	}
	exchange_and_start(FATAL);
	recover_backup_anew();
	postmaster = getpid();
	mgrepl_restart_prepare();
	on_proc_exit(at_postmaster_exit, (Datum) 0);
}
