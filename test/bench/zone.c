/*
 * test/bench/zone.c - gives a server a disk with fixed delays, and slows its clocks.
 *
 * zone.pl preloads this library into the servers of one system.  All their processes map the file
 * that BENCH_ZONE names, which holds a Zone.  A flush is replaced by a sleep and writes nothing,
 * so the library is only fit for test data.  Any number of flushes and reads can overlap.
 *
 * Time is "stretched" by a factor: the delays last that many times as long, and the clocks run that
 * many times slower.  The server therefore measures the configured delays and takes its usual
 * decisions, while its CPU time shrinks in comparison.  Longer delays alone would make it behave as
 * on a wide-area network.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_US		INT64_C(1000)
#define NS_PER_MS		INT64_C(1000000)
#define NS_PER_S		INT64_C(1000000000)
#define PERIODS_MAX		255
#define PREFETCHES_MAX	16384
#define PAGE_BYTES		8192

/* If the stretch ends during a wait, the wait lasts at most this much longer than it should. */
#define OVERSLEEP_MS	50

/* A time with one stretch.  It is announced before it begins, so that no clock goes back. */
typedef struct Period
{
	int64_t		since_ns;		/* on the kernel's CLOCK_MONOTONIC */
	int64_t		lag_ns;			/* how far slow clocks are behind at that time */
	int64_t		stretch;
} Period;

typedef struct Prefetch
{
	_Atomic int64_t page;		/* 0: unused */
	_Atomic int64_t ready_ns;
} Prefetch;

/* zone.pl knows this layout up to the periods, and writes all of that except the two counters. */
typedef struct Zone
{
	_Atomic int64_t flushes;
	_Atomic int64_t reads;		/* slow reads only */
	int64_t		has_slow_clocks;
	int64_t		epoch_ns;		/* CLOCK_REALTIME minus CLOCK_MONOTONIC */
	_Atomic int64_t flush_us;
	_Atomic int64_t read_us;
	_Atomic int64_t last_period;
	Period		periods[PERIODS_MAX];
	Prefetch	prefetches[PREFETCHES_MAX]; /* a hash table in which the newer entry wins */
} Zone;

/* Declares "real", the C library's function of that name. */
#define DECLARE_REAL(function) \
	static __typeof__(&(function)) real; \
	if (real == NULL) \
		real = (__typeof__(&(function))) dlsym(RTLD_NEXT, #function)

/* Other libraries can call our functions before a constructor would run. */
static Zone *
zone(void)
{
	static Zone *mapped;

	if (mapped == NULL)
	{
		const char *path = getenv("BENCH_ZONE");
		int			fd = path != NULL ? open(path, O_RDWR) : -1;
		void	   *address = mmap(NULL, sizeof(Zone), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

		if (address == MAP_FAILED)
		{
			perror("could not map BENCH_ZONE");
			_exit(1);
		}
		close(fd);
		mapped = address;
	}
	return mapped;
}

/* ---- clocks ---- */

static int
kernel_clock(clockid_t clock, struct timespec *time)
{
	DECLARE_REAL(clock_gettime);
	return real(clock, time);
}

static int64_t
kernel_ns(void)
{
	struct timespec now;

	kernel_clock(CLOCK_MONOTONIC, &now);
	return now.tv_sec * NS_PER_S + now.tv_nsec;
}

static struct timespec
timespec_of(int64_t ns)
{
	return (struct timespec) {.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
}

static const Period *
period_at(int64_t ns)
{
	const Period *period = &zone()->periods[zone()->last_period];

	while (period->since_ns > ns)
		period--;
	return period;
}

/* Returns the slow counterpart of kernel_ns(). */
static int64_t
slow_ns(void)
{
	int64_t		now = kernel_ns();
	const Period *period = period_at(now);

	return period->since_ns - period->lag_ns + (now - period->since_ns) / period->stretch;
}

/*
 * Each slow clock keeps a fixed distance from slow_ns().  Subtracting the lag from the kernel's
 * clock would need two readings, and a process that lost its CPU between them would see a jump.
 */
int
clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	bool		is_steady = clock_id == CLOCK_MONOTONIC || clock_id == CLOCK_BOOTTIME;

	if (!zone()->has_slow_clocks || (!is_steady && clock_id != CLOCK_REALTIME))
		return kernel_clock(clock_id, tp);
	*tp = timespec_of(slow_ns() + (is_steady ? 0 : zone()->epoch_ns));
	return 0;
}

int
gettimeofday(struct timeval *restrict tv, void *restrict tz)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	*tv = (struct timeval) {.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / NS_PER_US};
	return 0;
}

/* PostgreSQL's latches wait here.  Its other timers fire early, and it then sets them again. */
int
epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
	int64_t		left_ns = timeout * NS_PER_MS;
	int64_t		end_ns;

	DECLARE_REAL(epoll_wait);
	if (timeout <= 0 || !zone()->has_slow_clocks)
		return real(epfd, events, maxevents, timeout);
	for (end_ns = slow_ns() + left_ns; left_ns > 0; left_ns = end_ns - slow_ns())
	{
		int64_t		stretched_ms = left_ns * period_at(kernel_ns())->stretch / NS_PER_MS + 1;
		int64_t		most_ms = left_ns / NS_PER_MS + OVERSLEEP_MS;
		int64_t		ms = stretched_ms < most_ms ? stretched_ms : most_ms;
		int			ready = real(epfd, events, maxevents, ms < INT_MAX ? (int) ms : INT_MAX);

		if (ready != 0)
			return ready;
	}
	return 0;
}

/* ---- the disk ---- */

/* Returns the kernel's time at which an operation ends that starts now and takes that long. */
static int64_t
end_after(int64_t us)
{
	int64_t		now = kernel_ns();

	return now + us * NS_PER_US * period_at(now)->stretch;
}

static void
sleep_until(int64_t ns)
{
	struct timespec end = timespec_of(ns);

	while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR)
		continue;
}

int
fsync(int fd)
{
	zone()->flushes++;
	sleep_until(end_after(zone()->flush_us));
	return 0;
}

int
fdatasync(int fildes)
{
	return fsync(fildes);
}

/*
 * Returns a number for that page if reading it is slow, or else 0.  Only tables and indexes are
 * slow.  Logs have just been written, so a real kernel would have them in its cache.
 */
static int64_t
slow_page(int fd, off_t offset)
{
	char		name[sizeof("/proc/self/fd/2147483647")];
	char		path[PATH_MAX] = "";
	struct stat status;

	if (zone()->read_us == 0)
		return 0;
	snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
	if (readlink(name, path, sizeof(path) - 1) < 0 || fstat(fd, &status) != 0)
		return 0;
	if (strstr(path, "/base/") == NULL && strstr(path, ".ibd") == NULL)
		return 0;
	return (int64_t) status.st_ino * 1000003 + offset / PAGE_BYTES;
}

/* A prefetch starts the read, so the read itself waits only for the rest of the delay. */
int
posix_fadvise(int fd, off_t offset, off_t len, int advise)
{
	int64_t		page = advise == POSIX_FADV_WILLNEED ? slow_page(fd, offset) : 0;
	Prefetch   *prefetch = &zone()->prefetches[page % PREFETCHES_MAX];

	if (page != 0 && prefetch->page != page)
	{
		prefetch->ready_ns = end_after(zone()->read_us);
		prefetch->page = page;
	}
	return 0;
}

static void
delay_read(int fd, off_t offset)
{
	int64_t		page = slow_page(fd, offset);
	Prefetch   *prefetch = &zone()->prefetches[page % PREFETCHES_MAX];

	if (page == 0)
		return;
	zone()->reads++;
	if (atomic_compare_exchange_strong(&prefetch->page, &page, 0))
		sleep_until(prefetch->ready_ns);
	else
		sleep_until(end_after(zone()->read_us));
}

ssize_t
pread(int fd, void *buf, size_t nbytes, off_t offset)
{
	DECLARE_REAL(pread);
	delay_read(fd, offset);
	return real(fd, buf, nbytes, offset);
}

ssize_t
pread64(int fd, void *buf, size_t nbytes, off64_t offset)
{
	return pread(fd, buf, nbytes, offset);
}

ssize_t
preadv(int fd, const struct iovec *iovec, int count, off_t offset)
{
	DECLARE_REAL(preadv);
	delay_read(fd, offset);
	return real(fd, iovec, count, offset);
}
