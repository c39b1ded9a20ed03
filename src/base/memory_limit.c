/* memory_limit.c - finds the limits on memory, and scales the budgets to them. */
#include <holdfast/memory_limit.h>

#include <inttypes.h>
#include <malloc.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    LINE_SIZE = 4096,
    MMAP_THRESHOLD = 256 * 1024,
    KEPT_FREE_BYTES = 16 * 1024 * 1024, /* at the top of an arena */
};

static uint64_t limit_bytes = UINT64_MAX;

static uint64_t resource_limit(unsigned resource)
{
    struct rlimit limit;
    bool is_set = getrlimit(resource, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY;
    return is_set ? limit.rlim_cur : UINT64_MAX;
}

uint64_t memory_address_space(void)
{
    return resource_limit(RLIMIT_AS);
}

/* ---- cgroups */

static FILE *open_in(const char *folder, const char *name)
{
    char path[3 * LINE_SIZE];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    return fopen(path, "re");
}

static uint64_t read_limit(const char *folder, const char *name)
{
    uint64_t bytes;
    FILE *file = open_in(folder, name);
    if (file == NULL)
        return UINT64_MAX;
    bool is_number = fscanf(file, "%" SCNu64, &bytes) == 1; /* else "max" */
    fclose(file);
    return is_number ? bytes : UINT64_MAX;
}

/* A line is "0::/path" for version 2, and such as "4:memory:/path" for version 1. */
static bool find_own_group(const char *proc, bool is_v2, char out[LINE_SIZE])
{
    char line[LINE_SIZE];
    bool found = false;
    FILE *file = open_in(proc, "cgroup");
    while (file != NULL && !found && fgets(line, sizeof line, file) != NULL) {
        char *path = strstr(line, ":/");
        if (path == NULL)
            continue;
        *path++ = '\0';
        found = is_v2 ? strcmp(line, "0:") == 0 : strstr(line, "memory") != NULL;
        snprintf(out, LINE_SIZE, "%.*s", (int)strcspn(path, "\n"), path);
    }
    if (file != NULL)
        fclose(file);
    return found;
}

/* The mount shows the group `root`, which in a container is usually the container's own. */
static uint64_t limit_in_mount(const char *mount, const char *root, const char *group)
{
    static const char *const files[] = { "memory.max", "memory.high", "memory.limit_in_bytes" };
    char folder[2 * LINE_SIZE];
    uint64_t limit = UINT64_MAX;
    size_t hidden = strcmp(root, "/") == 0 ? 0 : strlen(root);
    if (strncmp(group, root, hidden) != 0 || (group[hidden] != '/' && group[hidden] != '\0'))
        return UINT64_MAX;
    snprintf(folder, sizeof folder, "%s%s", mount, group + hidden);
    for (;;) {
        for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
            uint64_t bytes = read_limit(folder, files[i]);
            limit = MIN(limit, bytes);
        }
        char *last = strrchr(folder + strlen(mount), '/');
        if (last == NULL)
            return limit;
        *last = '\0';
    }
}

uint64_t memory_of_cgroup(const char *proc)
{
    char line[LINE_SIZE], root[LINE_SIZE], mount[LINE_SIZE], group[LINE_SIZE];
    uint64_t limit = UINT64_MAX;
    FILE *mounts = open_in(proc, "mountinfo");
    while (mounts != NULL && fgets(line, sizeof line, mounts) != NULL) {
        const char *v1 = strstr(line, " - cgroup ");
        bool is_v2 = strstr(line, " - cgroup2 ") != NULL;
        if ((!is_v2 && (v1 == NULL || strstr(v1, "memory") == NULL)) ||
            sscanf(line, "%*s %*s %*s %4095s %4095s", root, mount) != 2 ||
            !find_own_group(proc, is_v2, group))
            continue;
        uint64_t bytes = limit_in_mount(mount, root, group);
        limit = MIN(limit, bytes);
    }
    if (mounts != NULL)
        fclose(mounts);
    return limit;
}

/* ---- budgets */

uint64_t memory_detect(void)
{
    const uint64_t limits[] = { (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE),
                                memory_of_cgroup("/proc/self"), resource_limit(RLIMIT_DATA),
                                memory_address_space() / 4 };
    uint64_t bytes = UINT64_MAX;
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++)
        bytes = MIN(bytes, limits[i]);
    return MAX(bytes, MEMORY_MIN);
}

void memory_set_limit(uint64_t bytes)
{
    limit_bytes = bytes;
#ifdef __GLIBC__
    /* Each thread's arena reserves 64 MiB of address space, and keeps what it has freed. */
    if (bytes < MEMORY_AMPLE)
        mallopt(M_ARENA_MAX, 1);
    if (bytes < MEMORY_AMPLE / 4) {
        mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD); /* large blocks return to the system at once */
    } else { /* or each batch and each page of a list would fault its memory in again */
        mallopt(M_MMAP_THRESHOLD, KEPT_FREE_BYTES / 4);
        mallopt(M_TRIM_THRESHOLD, (int)memory_budget(KEPT_FREE_BYTES));
    }
#endif
}

uint64_t memory_limit(void)
{
    return limit_bytes;
}

/* Serialized: if a sanitizer or jemalloc has replaced glibc's allocator, this call initializes
 * glibc's, which is not thread-safe. */
void memory_trim(void)
{
#ifdef __GLIBC__
    static atomic_flag is_trimming = ATOMIC_FLAG_INIT;
    if (atomic_flag_test_and_set(&is_trimming))
        return;
    malloc_trim(0);
    atomic_flag_clear(&is_trimming);
#endif
}

uint64_t memory_budget(uint64_t ample_bytes)
{
    return ample_bytes * MIN(limit_bytes, MEMORY_AMPLE) / MEMORY_AMPLE;
}
