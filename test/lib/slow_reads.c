/*
 * test/lib/slow_reads.c - a slow disk, for LD_PRELOAD.
 *
 * SLOW_INODES lists files, with a space before and after each inode.  A read of one of them takes
 * 20 ms, and does not end while the working directory has a file named "reads_wait".
 */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define READ_US		20000

static void
delay(int fd)
{
	const char *inodes = getenv("SLOW_INODES");
	struct stat st;
	char		inode[32];

	if (inodes == NULL || fstat(fd, &st) != 0)
		return;
	snprintf(inode, sizeof(inode), " %llu ", (unsigned long long) st.st_ino);
	if (strstr(inodes, inode) == NULL)
		return;
	while (usleep(READ_US) != 0 || access("reads_wait", F_OK) == 0)
		continue;
}

ssize_t
pread(int fd, void *to, size_t len, off_t at)
{
	delay(fd);
	return ((__typeof__(&pread)) dlsym(RTLD_NEXT, "pread")) (fd, to, len, at);
}

ssize_t
preadv(int fd, const struct iovec *to, int n, off_t at)
{
	delay(fd);
	return ((__typeof__(&preadv)) dlsym(RTLD_NEXT, "preadv")) (fd, to, n, at);
}
