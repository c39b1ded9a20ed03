/* cgroup.h - reads the limits on memory and CPU that Linux control groups put on this process, as
 * in a container.  Versions 1 and 2 of cgroups are supported.
 *
 * Each function returns the smallest limit of the process's cgroup and its ancestors, or UINT64_MAX
 * if there is no limit.  Pass "/proc/self" as `proc`; only tests pass another directory. */
#ifndef BASE_OS_CGROUP_H
#define BASE_OS_CGROUP_H

#include <stdint.h>

uint64_t cgroup_memory(const char *proc); /* Returns the memory limit in bytes. */
/* Returns the CPU quota as a number of processors, rounded down. */
uint64_t cgroup_processors(const char *proc);

#endif
