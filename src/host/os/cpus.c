/*
 * host/os/cpus.c - see cpus.h.
 *
 * A container without a cgroup namespace sees the host's path of its group, but has the group
 * itself mounted as the root.  Walking up to the root finds that quota too.
 */
#include "host/os/cpus.h"

#include <limits.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "host/os/syscalls.h"

/* The number at a position in a file's first line; 0 if there is none, as for "max". */
static long long
read_number(const char *directory, const char *name, int position)
{
	char		path[PATH_MAX];
	char		line[64];
	char	   *at;
	long long	number = 0;
	FILE	   *file;

	if (snprintf(path, sizeof(path), "%s/%s", directory, name) >= (int) sizeof(path))
		return 0;
	file = fopen(path, "re");
	if (file == NULL)
		return 0;
	at = fgets(line, sizeof(line), file);
	fclose(file);
	for (int i = 0; at != NULL && i <= position; i++)
		number = strtoll(at, &at, 10);
	return number;
}

static int
limit_by_group(int cpus, const char *mount, const char *group, bool v2)
{
	char		dir[PATH_MAX];

	if (snprintf(dir, sizeof(dir), "%s%s%s/", mount, v2 ? "" : "/cpu", group) >= (int) sizeof(dir))
		return cpus;
	for (char *slash; (slash = strrchr(dir + strlen(mount), '/')) != NULL;)
	{
		long long	quota;
		long long	period;

		*slash = '\0';
		quota = read_number(dir, v2 ? "cpu.max" : "cpu.cfs_quota_us", 0);
		period = v2 ? read_number(dir, "cpu.max", 1) : read_number(dir, "cpu.cfs_period_us", 0);
		if (quota > 0 && period > 0 && (quota - 1) / period < cpus)
			cpus = (int) ((quota - 1) / period) + 1;
	}
	return cpus;
}

int
mg_cpus_quota(const char *groups_file, const char *mount)
{
	FILE	   *file = fopen(groups_file, "re");
	char		line[PATH_MAX];
	int			cpus = INT_MAX;

	if (file == NULL)
		return cpus;

	/* Each line is ID:CONTROLLER,...:GROUP.  Version 2 names no controller. */
	while (fgets(line, sizeof(line), file) != NULL)
	{
		char	   *group = line;
		char	   *controllers;

		line[strcspn(line, "\n")] = '\0';
		(void) strsep(&group, ":");
		controllers = strsep(&group, ":");
		for (const char *name; group != NULL && (name = strsep(&controllers, ",")) != NULL;)
			if (name[0] == '\0' || strcmp(name, "cpu") == 0)
				cpus = limit_by_group(cpus, mount, group, name[0] == '\0');
	}
	fclose(file);
	return cpus;
}

int
mg_cpus_available(void)
{
	cpu_set_t	mask;
	int			quota = mg_cpus_quota("/proc/self/cgroup", "/sys/fs/cgroup");
	int			cpus = mg_syscalls_are_allowed(MG_SYSCALLS_AFFINITY) &&
		sched_getaffinity(0, sizeof(mask), &mask) == 0 ?
		CPU_COUNT(&mask) : (int) sysconf(_SC_NPROCESSORS_ONLN);

	if (cpus < 1)
		return 1;
	return quota < cpus ? quota : cpus;
}
