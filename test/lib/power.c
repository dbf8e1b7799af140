/*
 * test/lib/power.c - a disk that loses its unflushed writes when the power fails.
 *
 * MgPower.pm preloads this library into servers.  The power is failing while JOURNAL exists.  No
 * flush ends during that time, and each pwrite() first appends the bytes that it replaces to that
 * file.  MgPower.pm puts them back after it has killed the server.
 *
 * No completed flush can have covered such a write, so a real disk could lose all of them.  All
 * other writes survive, and flushes therefore need not reach the machine's own disk.
 *
 * A record of the journal is a line "INODE OFFSET LENGTH PATH", followed by LENGTH bytes.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

/* A server's working directory is its data directory. */
#define JOURNAL		"../power_fails"
#define POLL_US		100000
#define NUMBERS_BYTES	64

#define REAL(function) ((__typeof__(&(function))) dlsym(RTLD_NEXT, #function))

/* ---- flushes ---- */

/* A process that has escaped the kill ends when the power returns. */
static int
flush(void)
{
	int			saved = errno;

	if (access(JOURNAL, F_OK) != 0)
	{
		errno = saved;
		return 0;
	}
	while (access(JOURNAL, F_OK) == 0)
		usleep(POLL_US);
	_exit(1);
}

int
fsync(int fd)
{
	return flush();
}

int
fdatasync(int fildes)
{
	return flush();
}

/* ---- writes ---- */

/* Appends one record.  Bytes beyond the end of the file are recorded as zeros. */
static void
record(int journal, int fd, off_t offset, size_t len)
{
	char		name[NUMBERS_BYTES];
	char		path[PATH_MAX] = "";
	char		line[PATH_MAX + NUMBERS_BYTES];
	struct stat status;
	struct iovec parts[] = {{.iov_base = line}, {.iov_base = calloc(len + 1, 1), .iov_len = len}};
	int			reader;

	/* The caller's descriptor can be open only for writing. */
	snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
	reader = open(name, O_RDONLY | O_CLOEXEC);
	if (reader < 0 || parts[1].iov_base == NULL || fstat(reader, &status) != 0 ||
		readlink(name, path, sizeof(path) - 1) < 0 ||
		pread(reader, parts[1].iov_base, len, offset) < 0)
		abort();
	parts[0].iov_len = (size_t) snprintf(line, sizeof(line), "%llu %lld %zu %s\n",
										 (unsigned long long) status.st_ino, (long long) offset,
										 len, path);
	if (writev(journal, parts, 2) != (ssize_t) (parts[0].iov_len + len))
		abort();
	close(reader);
	free(parts[1].iov_base);
}

static void
before_write(int fd, off_t offset, size_t len)
{
	int			saved = errno;
	int			journal = open(JOURNAL, O_WRONLY | O_APPEND | O_CLOEXEC);

	if (journal >= 0)
	{
		record(journal, fd, offset, len);
		close(journal);
	}
	errno = saved;
}

ssize_t
pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	static __typeof__(&pwrite) real;

	if (real == NULL)
		real = REAL(pwrite);
	before_write(fd, offset, n);
	return real(fd, buf, n, offset);
}

ssize_t
pwritev(int fd, const struct iovec *iovec, int count, off_t offset)
{
	static __typeof__(&pwritev) real;
	size_t		len = 0;

	if (real == NULL)
		real = REAL(pwritev);
	for (int i = 0; i < count; i++)
		len += iovec[i].iov_len;
	before_write(fd, offset, len);
	return real(fd, iovec, count, offset);
}

/* Code that is compiled with _FILE_OFFSET_BITS=64 uses these names. */
ssize_t
pwrite64(int fd, const void *buf, size_t n, off64_t offset)
{
	return pwrite(fd, buf, n, offset);
}

ssize_t
pwritev64(int fd, const struct iovec *iovec, int count, off64_t offset)
{
	return pwritev(fd, iovec, count, offset);
}
