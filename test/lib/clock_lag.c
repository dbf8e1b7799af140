/*
 * clock_lag.c - for LD_PRELOAD: sets back the clocks that mgrepl reads, as a hypervisor does when
 * it has paused a machine.
 *
 * The file $MG_CLOCK_LAG has two 64-bit numbers of nanoseconds: the lag of CLOCK_BOOTTIME, and that
 * of CLOCK_REALTIME.  A test changes them while the server is stopped by SIGSTOP.
 */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS	INT64_C(1000000000)

typedef struct clock_lags
{
	int64_t		steady_ns;
	int64_t		wall_ns;
} clock_lags;

static const clock_lags no_lags;
static const volatile clock_lags *lags = &no_lags;

__attribute__((constructor))
static void
map_lags(void)
{
	const char *path = getenv("MG_CLOCK_LAG");
	int			fd = path != NULL ? open(path, O_RDONLY) : -1;

	if (fd < 0)
		abort();
	lags = mmap(NULL, sizeof(clock_lags), PROT_READ, MAP_SHARED, fd, 0);
	if (lags == MAP_FAILED)
		abort();
	(void) close(fd);
}

static struct timespec
plus(struct timespec time, int64_t ns)
{
	ns += time.tv_sec * SECOND_NS + time.tv_nsec;
	return (struct timespec) {.tv_sec = ns / SECOND_NS,.tv_nsec = ns % SECOND_NS};
}

/* The C library gives the parameters reserved names. */
/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name) */
int
clock_gettime(clockid_t clock, struct timespec *time)
{
	int			result = (int) syscall(SYS_clock_gettime, clock, time);

	if (result == 0 && (clock == CLOCK_BOOTTIME || clock == CLOCK_REALTIME))
		*time = plus(*time, clock == CLOCK_BOOTTIME ? -lags->steady_ns : -lags->wall_ns);
	return result;
}

int
timerfd_settime(int fd, int flags, const struct itimerspec *wanted, struct itimerspec *old)
{
	struct itimerspec real = *wanted;

	if ((flags & TFD_TIMER_ABSTIME) != 0 && real.it_value.tv_sec != 0)
		real.it_value = plus(real.it_value, lags->steady_ns);
	return (int) syscall(SYS_timerfd_settime, fd, flags, &real, old);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
