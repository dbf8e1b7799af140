/*
 * host/os/memory.c - malloc's settings, blocks in files, and what /proc says of this process.
 */
#include "host/os/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

#include "host/os/removal.h"

/*
 * The frames of a large writeset, of a megabyte each, stay below this.  With pages of their
 * own, each of them would cost 256 page faults: a third of the time of the origin's provider.
 */
#define LARGE_BYTES		(2 * 1024 * 1024)
#define KEPT_BYTES		(4 * 1024 * 1024)	/* at the top of the heap */
#define SPARE_BYTES		(UINT64_C(64) * 1024 * 1024)	/* may be in memory if the disk is full */
#define LONG_PATH_MAX	1024
#define TRIM_INTERVAL_US	INT64_C(10000000)

void
mg_memory_give_back(void)
{
#ifdef __GLIBC__
	(void) mallopt(M_MMAP_THRESHOLD, LARGE_BYTES);
	(void) mallopt(M_TRIM_THRESHOLD, KEPT_BYTES);
	(void) mallopt(M_ARENA_MAX, 2);
#endif
}

void
mg_memory_trim(int64_t now_us)
{
	static int64_t due_us;

	if (now_us < due_us)
		return;
	due_us = now_us + TRIM_INTERVAL_US;
#ifdef __GLIBC__
	(void) malloc_trim(KEPT_BYTES);
#endif
}

/* ---- long blocks ---- */

static char long_dir[LONG_PATH_MAX];

/* A file that is gone with its last descriptor and mapping. */
static int
open_nameless(void)
{
	char		path[LONG_PATH_MAX + 32];
	int			fd = open(long_dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

	if (fd >= 0)
		return fd;
	snprintf(path, sizeof(path), "%s/long.%ld.tmp", long_dir, (long) getpid());
	fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (fd >= 0)
		(void) unlink(path);
	return fd;
}

/* A block begins behind a page of its own, which says what to close in the end; -1: nothing. */
static uint64_t
head_bytes(void)
{
	return (uint64_t) sysconf(_SC_PAGESIZE);
}

/* The log is to have room for the same bytes: a disk that is full stops the node. */
static bool
is_room_for_both(int fd, uint64_t bytes)
{
	struct statvfs fs;

	if (fstatvfs(fd, &fs) != 0 || (uint64_t) fs.f_bavail * fs.f_frsize / 2 > bytes)
		return true;
	errno = ENOSPC;
	return false;
}

static bool
reserve(int fd, uint64_t from, uint64_t to)
{
	int			rc;

	do
		rc = fallocate(fd, 0, (off_t) from, (off_t) (to - from));
	while (rc != 0 && errno == EINTR);
	return rc == 0;
}

static void *
file_alloc(uint64_t bytes, bool must)
{
	uint64_t	all = head_bytes() + bytes;
	int			fd = open_nameless();
	uint8_t    *head = MAP_FAILED;

	if (fd >= 0 && (must || is_room_for_both(fd, all)) && reserve(fd, 0, all))
		head = mmap(NULL, all, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	else
	{
		bool		can = must || bytes <= SPARE_BYTES || errno == EOPNOTSUPP || errno == ENOSYS;

		if (fd >= 0)
			close(fd);
		fd = -1;
		if (can)
			head = mmap(NULL, all, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	}
	if (head != MAP_FAILED)
	{
		memcpy(head, &fd, sizeof(fd));
		return head + head_bytes();
	}
	if (fd >= 0)
		close(fd);
	if (must)
		mg_out_of_memory(all);
	return NULL;
}

static void *
file_cut(void *block, uint64_t bytes, uint64_t to)
{
	uint64_t	page = head_bytes();
	uint64_t	from = (to + page - 1) / page * page;
	uint8_t    *head = (uint8_t *) block - page;
	int			fd;

	MG_ASSERT(to < bytes);
	if (to > 0)
	{
		MG_ASSERT(from >= bytes || munmap(head + page + from, bytes - from) == 0);
		return block;
	}
	memcpy(&fd, head, sizeof(fd));
	MG_ASSERT(munmap(head, page + bytes) == 0);
	if (fd >= 0)
		mg_close_aside(fd);
	return NULL;
}

/* The log has nothing of a growing block yet, so the disk must keep room for all of it. */
static void *
file_grow(void *block, uint64_t bytes, uint64_t to)
{
	uint64_t	page = head_bytes();
	uint8_t    *head = (uint8_t *) block - page;
	int			fd;

	MG_ASSERT(to > bytes);
	memcpy(&fd, head, sizeof(fd));
	if (fd < 0 ? to > SPARE_BYTES :
		!is_room_for_both(fd, to - bytes / 2) || !reserve(fd, page + bytes, page + to))
		return NULL;
	head = mremap(head, page + bytes, page + to, MREMAP_MAYMOVE);
	return head == MAP_FAILED ? NULL : head + page;
}

void
mg_memory_in_files(const char *dir)
{
	MG_ASSERT(strlen(dir) < sizeof(long_dir));
	memcpy(long_dir, dir, strlen(dir) + 1);
	mg_long = (mg_long_memory) {file_alloc, file_cut, file_grow};
}

void *
mg_memory_of_file(int fd, uint64_t bytes)
{
	void	   *block = mmap(NULL, bytes, PROT_READ, MAP_SHARED, fd, 0);

	return block == MAP_FAILED ? NULL : block;
}

void
mg_memory_of_file_end(void *block, uint64_t bytes)
{
	MG_ASSERT(munmap(block, bytes) == 0);
}

static bool
read_text(const char *path, char *text, size_t size)
{
	int			fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t		n;

	if (fd < 0)
		return false;
	n = read(fd, text, size - 1);
	close(fd);
	text[n > 0 ? n : 0] = '\0';
	return n > 0;
}

uint64_t
mg_memory_own_bytes(void)
{
	char		text[256];
	unsigned long resident;
	unsigned long shared;

	if (!read_text("/proc/self/statm", text, sizeof(text)))
		return 0;
	if (sscanf(text, "%*u %lu %lu", &resident, &shared) != 2 || shared > resident)
		return 0;
	return (uint64_t) (resident - shared) * (uint64_t) sysconf(_SC_PAGESIZE);
}
