/*
 * host/os/cpus.h - how many processors this process can keep busy.
 *
 * Any process may call these functions.  They read a few files each time, and never fail.
 */
#ifndef MG_HOST_CPUS_H
#define MG_HOST_CPUS_H

/* The processors in the affinity mask, limited by the CPU quota.  At least 1. */
extern int	mg_cpus_available(void);

/*
 * The lowest CPU quota of a control group (v1 or v2) and its ancestors, rounded up to whole
 * processors; INT_MAX if there is none.  `groups_file` has the format of /proc/self/cgroup, and
 * `mount` has the layout of /sys/fs/cgroup.
 */
extern int	mg_cpus_quota(const char *groups_file, const char *mount);

#endif							/* MG_HOST_CPUS_H */
