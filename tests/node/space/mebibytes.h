/* mebibytes.h - lets the tables of the space tests give all sizes in MiB. */
#ifndef TESTS_NODE_SPACE_MEBIBYTES_H
#define TESTS_NODE_SPACE_MEBIBYTES_H

#include <check.h>
#include <stdint.h>

static inline uint64_t mib(double mebibytes)
{
    return (uint64_t)(mebibytes * 1024 * 1024);
}

/* Fails with the row's description unless `bytes` are exactly `expected` MiB. */
#define expect_mib(why, bytes, expected)                                                           \
    ck_assert_msg((bytes) == mib(expected), "%s: %s is %g MiB, expected %g", why, #bytes,          \
                  (double)(bytes) / 1024 / 1024, (double)(expected))

#define expect_equal(why, value, expected)                                                         \
    ck_assert_msg((value) == (expected), "%s: %s is %d, expected %d", why, #value, (int)(value),   \
                  (int)(expected))

#define ROWS(table) (int)(sizeof(table) / sizeof *(table))

#endif
