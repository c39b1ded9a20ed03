/* cgroup.h - the smallest limits of this process's cgroup and its ancestors, version 1 or 2.
 * `proc` is "/proc/self".  UINT64_MAX: no limit. */
#ifndef HOLDFAST_CGROUP_H
#define HOLDFAST_CGROUP_H

#include <stdint.h>

uint64_t cgroup_memory(const char *proc);     /* bytes */
uint64_t cgroup_processors(const char *proc); /* the CPU quota, rounded down */

#endif
