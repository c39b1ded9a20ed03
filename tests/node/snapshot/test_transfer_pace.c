/* test_transfer_pace.c - the rate at which a snapshot is sent while clients write. */
#include "tests/support/test.h"

#include <node/snapshot/transfer_pace.h>

enum { LINK_RATE = 32 * PACE_RATE_MIN };

/* Three seconds in which commits take 1 ms, or 5 ms above `harmless_rate`.  Returns the rate. */
static uint64_t transfer(struct transfer_pace *pace, uint64_t commits, uint64_t harmless_rate)
{
    enum {
        STEP_US = 100,
        CHUNK = LINK_RATE / (1000000 / STEP_US),
        PER_S = 1000000 / PACE_INTERVAL_US
    };
    uint64_t bytes = 0, now_us = pace->since_us;
    for (int i = 0; i < 3 * PER_S; i++) {
        for (; now_us < pace->since_us + PACE_INTERVAL_US; now_us += STEP_US)
            if (now_us >= pace->next_us)
                transfer_pace_charge(pace, now_us, CHUNK);
        bytes += pace->bytes;
        uint64_t us = pace->bytes * PER_S > harmless_rate ? 5000 : 1000;
        transfer_pace_update(pace, now_us, pace->commits + commits, pace->commits_us + commits * us,
                             true);
    }
    return bytes / 3;
}

TEST(a_transfer_slows_down_only_while_it_delays_commits)
{
    struct transfer_pace pace = { 0 };
    transfer_pace_update(&pace, PACE_INTERVAL_US, 10, 10000, false);
    ck_assert_uint_gt(transfer(&pace, 10, LINK_RATE), LINK_RATE / 10 * 9);
    uint64_t rate = transfer(&pace, 10, LINK_RATE / 3);
    ck_assert(rate > LINK_RATE / 6 && rate < LINK_RATE / 3);
    rate = transfer(&pace, 10, 0);
    ck_assert(rate >= PACE_RATE_MIN && rate < 2 * PACE_RATE_MIN);
    ck_assert_uint_gt(transfer(&pace, 0, 0), LINK_RATE / 10 * 9);
}
