/*
 * test/lib/slow_reads.c - a slow disk, for LD_PRELOAD.
 *
 * SLOW_INODES lists files, with a space before and after each inode.  A read of one of them takes
 * 5 ms.  A read of page N does not end while the working directory has a file "page_N_waits".
 */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define READ_US		5000
#define PAGE_BYTES	8192

static void
delay(int fd, off_t at)
{
	const char *inodes = getenv("SLOW_INODES");
	struct stat st;
	char		inode[32];
	char		gate[48];

	if (inodes == NULL || fstat(fd, &st) != 0)
		return;
	snprintf(inode, sizeof(inode), " %llu ", (unsigned long long) st.st_ino);
	if (strstr(inodes, inode) == NULL)
		return;
	snprintf(gate, sizeof(gate), "page_%lld_waits", (long long) at / PAGE_BYTES);
	while (usleep(READ_US) != 0 || access(gate, F_OK) == 0)
		continue;
}

ssize_t
pread(int fd, void *to, size_t len, off_t at)
{
	delay(fd, at);
	return ((__typeof__(&pread)) dlsym(RTLD_NEXT, "pread")) (fd, to, len, at);
}

ssize_t
preadv(int fd, const struct iovec *to, int n, off_t at)
{
	delay(fd, at);
	return ((__typeof__(&preadv)) dlsym(RTLD_NEXT, "preadv")) (fd, to, n, at);
}
