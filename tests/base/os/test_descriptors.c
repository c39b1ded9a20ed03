/* test_descriptors.c - what a node does with the file descriptors that it may have. */
#include "tests/support/test.h"

#include <base/os/descriptors.h>

#include <stdio.h>
#include <stdlib.h>

TEST(clients_and_peers_get_a_share_of_any_file_descriptor_limit)
{
    struct descriptors share;
    for (uint32_t n_peers = 0; n_peers < 16; n_peers++) {
        ck_assert(!descriptors_share(0, n_peers, 0, 4096, &share));
        uint64_t needed = share.needed;
        ck_assert(!descriptors_share(needed - 1, n_peers, 0, 4096, &share));
        for (uint64_t limit = needed; limit < needed + 10000; limit += 13) {
            ck_assert(descriptors_share(limit, n_peers, 0, 4096, &share));
            ck_assert_uint_le(DESCRIPTORS_RESERVED + 2 * n_peers + share.clients + share.from_peers,
                              limit);
            ck_assert_uint_ge(share.clients, DESCRIPTORS_CLIENTS_MIN);
            ck_assert_uint_le(share.clients, 4096);
            ck_assert_uint_ge(share.from_peers, 2 * n_peers + DESCRIPTORS_NON_MEMBERS);
            ck_assert_uint_le(share.from_peers, DESCRIPTORS_PEERS_MAX);
        }
    }
}

TEST(three_nodes_fit_in_64_file_descriptors_and_use_more_if_available)
{
    struct descriptors share;
    ck_assert(descriptors_share(64, 2, 0, 4096, &share));
    ck_assert(descriptors_share(20000, 2, 0, 4096, &share));
    ck_assert_uint_eq(share.clients, 4096);
    ck_assert_uint_eq(share.from_peers, DESCRIPTORS_PEERS_MAX);
    ck_assert(descriptors_share(UINT64_MAX / 2, 2, 0, 1000000, &share));
    ck_assert_uint_eq(share.clients, 1000000);
}

TEST(the_file_descriptor_table_is_preallocated)
{
    char line[256];
    unsigned size = 0;
    descriptors_reserve(500);
    FILE *status = fopen("/proc/self/status", "r");
    ck_assert_ptr_nonnull(status);
    while (fgets(line, sizeof line, status) != NULL)
        (void)sscanf(line, "FDSize: %u", &size);
    fclose(status);
    ck_assert_uint_ge(size, 501);
}
