/* bench.h - the state of one run of `holdfast bench`, which sends a workload and measures its
 * latencies. */
#ifndef CLI_BENCH_BENCH_H
#define CLI_BENCH_BENCH_H

#include <cli/session/client_flags.h>
#include <holdfast/client.h>

#include <stdatomic.h>

enum bench_kind { BENCH_PUT, BENCH_GET, BENCH_MIXED, BENCH_BATCH };

enum {
    BENCH_KEY_DIGITS = 8, /* Each key is the prefix followed by a number of this many digits. */
    BENCH_KEY_MAX = HOLDFAST_KEY_MAX + 1,
    BENCH_BUCKETS_MAX = 20,
    BENCH_FAILURES_MAX = 40,
};

struct bench {
    struct bench_plan plan;
    /* All keys begin with `prefix`, and all writes store `value`. */
    struct holdfast_bytes prefix, value;
    /* One flag for each key number.  It is set before the key is first written, so that the cleanup
     * deletes every key that may exist. */
    atomic_uchar *written;
    struct holdfast_call call;
    /* The endpoints of the benchmark's clients. */
    char urls[HOLDFAST_ENDPOINTS_MAX][HOLDFAST_URL_MAX];
    size_t n_urls;
    /* True if --force was given, so the prefix may also contain keys that are not ours. */
    bool forced;
    bool interrupted;
    /* A read benchmark creates its keys before it starts measuring.  These fields say how many keys
     * it created, and how long that took. */
    uint64_t keys_created, preload_us;
    /* The revision at which all `keys_created` keys exist.  Each client waits until its node has
     * applied this revision. */
    uint64_t preload_revision;
    uint64_t deleted;
};

#endif
