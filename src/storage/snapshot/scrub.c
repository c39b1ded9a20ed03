/* scrub.c - runs the verifier on the live state file.
 *
 * The digest belongs to one state, so one read transaction covers the whole pass, and pins the
 * pages that are freed meanwhile.  Pausing in proportion to the work leaves most of any disk and
 * processor to clients; the total of the pauses is bounded to keep the file from growing. */
#include "scrub.h"
#include "verify_lmdb.h"

#include <holdfast/clock.h>
#include <holdfast/log.h>

#include <inttypes.h>
#include <unistd.h>

enum {
    SLICE_US = 2000,
    PAUSE_TIMES = 4,           /* as long as the slice before it took, */
    PAUSE_MAX_US = 200 * 1000, /* because other jobs wait for the end of a pause */
    PAUSES_MAX_US = 60 * 1000 * 1000,
};

struct pace {
    const atomic_uint *waiting;
    uint64_t slice_began_us, paused_us;
};

static bool proceed(void *arg)
{
    struct pace *pace = arg;
    uint64_t worked_us = clock_monotonic_us() - pace->slice_began_us;
    if (worked_us >= SLICE_US && pace->paused_us < PAUSES_MAX_US) {
        uint64_t us =
            worked_us < PAUSE_MAX_US / PAUSE_TIMES ? PAUSE_TIMES * worked_us : PAUSE_MAX_US;
        usleep((useconds_t)us);
        pace->paused_us += us;
        pace->slice_began_us = clock_monotonic_us();
    }
    return atomic_load_explicit(pace->waiting, memory_order_relaxed) == 0;
}

enum err scrub_state(struct state_env *state, const atomic_uint *waiting)
{
    struct pace pace = { waiting, clock_monotonic_us(), 0 };
    struct verifier verifier;
    const char *path;
    MDB_txn *txn;
    int fd;
    if (mdb_env_get_fd(state->env, &fd) != 0 || mdb_env_get_path(state->env, &path) != 0 ||
        mdb_txn_begin(state->env, NULL, MDB_RDONLY, &txn) != 0)
        return ERR_OVERLOADED; /* no free reader slot */
    verifier_init(&verifier, NULL);
    verifier.proceed = proceed;
    verifier.arg = &pace;
    enum err err = verify_pages(&verifier, fd);
    mdb_txn_abort(txn);
    if (err == OK || err == ERR_SHUTTING_DOWN)
        return err == OK ? OK : ERR_OVERLOADED;
    log_error("the state is damaged", "path=%s why=\"it %s\"", path, verifier.fault);
    return ERR_CORRUPT;
}
