/* large_blocks.h - speeds up the tests that create thousands of nodes or open thousands of stores.
 *
 * A state machine and an LMDB environment each calloc a few megabytes, and use little of that. Once
 * such a block has been freed, glibc serves the next one from its heap, and must clear all of it.
 * A fresh mapping costs only the pages that are used. */
#ifndef TESTS_SUPPORT_LARGE_BLOCKS_H
#define TESTS_SUPPORT_LARGE_BLOCKS_H

#include <malloc.h>

static inline void map_large_blocks_afresh(void)
{
#ifdef __GLIBC__
    /* LMDB's list of dirty pages has 2 MiB.  A value of 1 MiB is filled anyway, so the heap is
     * better for it. */
    mallopt(M_MMAP_THRESHOLD, 1200 * 1024);
    /* With a fixed mmap threshold, glibc would shrink the heap whenever 128 KiB of it are free. */
    mallopt(M_TRIM_THRESHOLD, 64 * 1024 * 1024);
#endif
}

#endif
