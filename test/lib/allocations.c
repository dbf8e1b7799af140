/*
 * test/lib/allocations.c - makes the nth call of malloc(), calloc() or realloc() fail.
 *
 * MgMemory.pm preloads this library into servers.  It therefore reaches the allocations of mgrepl,
 * of ZeroMQ and of PostgreSQL's memory contexts, in an ordinary build.  MG_ALLOCATIONS names the
 * file of the rules, which the test changes while the servers run.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define RULES		32
#define TITLE_BYTES	44

/* MgMemory.pm knows this layout. */
typedef struct rule
{
	atomic_int	pid;			/* of the process, or of its parent; 0: the rule is off */
	atomic_int	seen;			/* allocations so far */
	int			first;			/* the first one that fails, from 1 */
	int			last;
	int			in_threads;		/* only those of helper threads count */
	char		title[TITLE_BYTES]; /* if not empty, "pid" is the parent */
} rule;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): glibc's own names */
extern void *__libc_malloc(size_t bytes);
extern void *__libc_calloc(size_t n, size_t bytes);
extern void *__libc_realloc(void *old, size_t bytes);

/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static rule *rules = NULL;
static atomic_bool is_spared = false;

__attribute__((constructor))
static void
map_rules(void)
{
	const char *path = getenv("MG_ALLOCATIONS");
	int			fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;

	if (fd < 0)
		abort();
	rules = mmap(NULL, RULES * sizeof(rule), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (rules == MAP_FAILED)
		abort();
	close(fd);
}

/* PostgreSQL writes the title of a process over its first argument. */
static bool
applies(const rule *r)
{
	int			pid = r->pid;

	if (pid == 0 || (r->in_threads && gettid() == getpid()))
		return false;
	if (r->title[0] == '\0')
		return pid == getpid();
	return pid == getppid() && strstr(program_invocation_name, r->title) != NULL;
}

static bool
fails(void)
{
	for (int i = 0; rules != NULL && !is_spared && i < RULES; i++)
	{
		int			number = applies(&rules[i]) ? ++rules[i].seen : 0;

		if (number > 0 && number >= rules[i].first && number <= rules[i].last)
		{
			errno = ENOMEM;
			return true;
		}
	}
	return false;
}

void *
malloc(size_t bytes)
{
	return fails() ? NULL : __libc_malloc(bytes);
}

void *
calloc(size_t n, size_t bytes)
{
	return fails() ? NULL : __libc_calloc(n, bytes);
}

void *
realloc(void *old, size_t bytes)
{
	return fails() ? NULL : __libc_realloc(old, bytes);
}

/*
 * ZeroMQ calls this when it starts, and glibc 2.36 crashes if one of its allocations fails.  The
 * transport leaves free space in the heap for them, which a rule would not respect.
 */
int
getprotobyname_r(const char *name, struct protoent *entry, char *buffer, size_t bytes,
				 struct protoent **result)
{
	__typeof__(&getprotobyname_r) real;
	int			error;

	is_spared = true;
	real = (__typeof__(real)) dlsym(RTLD_NEXT, "getprotobyname_r");
	error = real(name, entry, buffer, bytes, result);
	is_spared = false;
	return error;
}
