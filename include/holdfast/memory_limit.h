/* memory_limit.h - how much memory and address space the process may use, and the budgets that
 * follow from it.
 *
 * The sizes of all large buffers and queues are chosen for MEMORY_AMPLE.  With less memory they
 * shrink in proportion. */
#ifndef HOLDFAST_MEMORY_LIMIT_H
#define HOLDFAST_MEMORY_LIMIT_H

#include <stdint.h>

enum {
    MEMORY_AMPLE = 1024 * 1024 * 1024,
    MEMORY_MIN = 64 * 1024 * 1024,      /* budgets do not shrink any further */
    MEMORY_PER_CONNECTION = 256 * 1024, /* for the default number of connections */
};

/* `ulimit -v` in bytes; UINT64_MAX: unlimited. */
uint64_t memory_address_space(void);

/* The smallest of: the machine's memory, the cgroup's limit, `ulimit -d`, and a quarter of
 * `ulimit -v`, which mapped files need too.  At least MEMORY_MIN. */
uint64_t memory_detect(void);

/* Before any thread is started.  Without this call, there is no limit. */
void memory_set_limit(uint64_t bytes);
uint64_t memory_limit(void);

/* Returns freed memory to the system.  Any thread may call it. */
void memory_trim(void);

/* The size, in this process, of a budget that has `ample_bytes` if memory is ample. */
uint64_t memory_budget(uint64_t ample_bytes);

#endif
