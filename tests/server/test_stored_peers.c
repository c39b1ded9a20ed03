/* test_stored_peers.c - the addresses that the advice for --join reads from a data directory. */
#include "tests/storage/harness.h"
#include "tests/support/test.h"

#include <base/encoding/text.h>
#include <server/directory/directory_advice.h>

#include <stdio.h>

/* Stores a list of `n` peers as a node does, and writes their addresses to `addresses`. */
static void store_peers(struct harness *h, unsigned n, char addresses[PEER_LIST_MAX])
{
    addresses[0] = '\0';
    for (unsigned i = 0; i <= n; i++) {
        char key[32], address[32], row[64] = "";
        snprintf(key, sizeof key, "peer.%u", i);
        snprintf(address, sizeof address, "host%u:9001", i);
        if (i < n) {
            snprintf(row, sizeof row, "%016x %s", i + 1, address);
            text_append(addresses, PEER_LIST_MAX, ",", address);
        }
        uint32_t done = h->n_done;
        submit(h, job_meta(key, row));
        wait_log(h, done + 1);
    }
}

TEST(the_advice_names_all_peers_while_a_cluster_shrinks_from_the_largest_size)
{
    static const unsigned sizes[] = { MEMBERS_MAX - 1, 11, 10, 9, 2 };
    static struct harness h;
    char expected[PEER_LIST_MAX], listed[PEER_LIST_MAX];
    harness_init(&h, KIND_LMDB);
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        store_peers(&h, sizes[i], expected);
        harness_close(&h);
        server_stored_peers(h.dir, listed);
        ck_assert_str_eq(listed, expected);
        harness_open(&h);
    }
    harness_fini(&h);
}
