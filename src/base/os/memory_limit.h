/* memory_limit.h - finds out how much memory the process may use, and scales buffers to fit.
 *
 * The maximum sizes of all large buffers and queues are chosen for a process with MEMORY_AMPLE
 * bytes.  With less memory, memory_budget shrinks each of them in proportion. */
#ifndef BASE_OS_MEMORY_LIMIT_H
#define BASE_OS_MEMORY_LIMIT_H

#include <stdint.h>

enum {
    MEMORY_AMPLE = 1024 * 1024 * 1024,
    /* A detected memory limit below MEMORY_MIN is raised to MEMORY_MIN, so that buffers do not
     * become too small. */
    MEMORY_MIN = 64 * 1024 * 1024,
    /* By default, a node accepts at most (memory limit / MEMORY_PER_CONNECTION) client
     * connections. */
    MEMORY_PER_CONNECTION = 256 * 1024,
};

/* Returns the limit on address space (`ulimit -v`) in bytes, or UINT64_MAX if there is none. */
uint64_t memory_address_space(void);

/* Returns how many bytes of memory the process may use.  This is the smallest of the machine's
 * memory, the cgroup's limit, `ulimit -d`, and a quarter of `ulimit -v`, but at least MEMORY_MIN.
 * Only a quarter of `ulimit -v` counts, because mapped files need the rest of the address space. */
uint64_t memory_detect(void);

/* Sets the limit that memory_limit returns and memory_budget uses, and tunes malloc for it.  Call
 * this before any thread is started.  Without this call, memory counts as unlimited. */
void memory_set_limit(uint64_t bytes);
uint64_t memory_limit(void);

/* Asks malloc to give its free memory back to the kernel.  Any thread may call this. */
void memory_trim(void);

/* Scales the maximum size of a buffer or queue to this process's memory limit.  Returns
 * `ample_bytes` if the limit is at least MEMORY_AMPLE, and proportionally less otherwise. */
uint64_t memory_budget(uint64_t ample_bytes);

#endif
