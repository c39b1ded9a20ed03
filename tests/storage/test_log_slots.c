/* test_log_slots.c - the log's slots: their bytes, when they are added, and what the node and the
 * tools make of damaged ones.  test_crash_slots.c has the power losses. */
#include "harness.h"
#include "tests/support/test.h"

#include <base/error_text.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <storage/datadir/directory_recover.h>
#include <storage/lmdb/log/log_slots.h>
#include <storage/lmdb_stores.h>
#include <storage/meta_rows.h>
#include <storage/readonly.h>
#include <wire/checksum.h>

#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

enum { PAGE = 4096, META_BYTES = 2 * PAGE, FILE_BYTES = 1024 * 1024, PAYLOAD = 100 };

static struct harness h;
static unsigned char *file; /* The log's, mapped. */

static void append(raft_index first, uint32_t n, size_t size)
{
    submit(&h, job_entries(first, first, n, 1, size));
    wait_log(&h, h.n_done + 1);
}

static void wait_for_slots(void)
{
    char text[META_TEXT_MAX];
    uint64_t deadline_ms = clock_monotonic_ms() + HANG_MS;
    for (; h.log->ops->meta_get(h.log, "erasures", text) != OK; usleep(1000))
        ck_assert_uint_lt(clock_monotonic_ms(), deadline_ms);
    expect_meta(&h, "format", "holdfast-log 10");
}

/* Leaves a closed log with the entries 1 to 4 in rows, 5 and 6 only in one slot, and 7 only in the
 * other. */
static void hide_two_commits(void)
{
    char path[96];
    unsigned char meta_pages[META_BYTES];
    harness_init(&h, KIND_LMDB);
    append(1, 4, PAYLOAD);
    h.log->ops->upgrade(h.log);
    wait_for_slots();
    snprintf(path, sizeof path, "%s/log/data.mdb", h.dir);
    int fd = open(path, O_RDWR);
    file = mmap(NULL, FILE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(file, MAP_FAILED);
    close(fd);
    memcpy(meta_pages, file, META_BYTES);
    append(5, 2, PAYLOAD);
    append(7, 1, PAYLOAD);
    harness_close(&h);
    memcpy(file, meta_pages, META_BYTES);
}

static void tear_down(void)
{
    harness_fini(&h);
}

/* Returns the first page of the only value that spans 40 pages. */
static unsigned char *value_page(void)
{
    for (unsigned char *page = file; page < file + FILE_BYTES; page += PAGE)
        if (page[10] == 4 && little_endian_get(page + 12, 4) == 40)
            return page;
    ck_abort_msg("the file has no slots");
}

static unsigned char *slot_from(raft_index first)
{
    unsigned char *slot = value_page() + 32768;
    return little_endian_get(slot + 16, 8) == first ? slot : slot + 65536;
}

static void seal(unsigned char *slot, const unsigned char incarnation[INCARNATION_SIZE])
{
    char text[INCARNATION_TEXT];
    meta_incarnation_text(incarnation, text);
    size_t end = little_endian_get(slot + 28, 4);
    little_endian_put(slot, checksum(checksum(0, slice_text(text)), slice_of(slot + 8, end - 8)),
                      8);
}

/* Changes every copy, because LMDB keeps old pages. */
static void damage(const char *text)
{
    unsigned char *at;
    while ((at = memmem(file, FILE_BYTES, text, strlen(text))) != NULL)
        at[strlen(text) - 1] ^= 1;
}

static enum err bounds_for_tools(raft_index *last)
{
    struct readonly *log;
    raft_index first;
    ck_assert_int_eq(readonly_open(h.dir, READONLY_LOG, &log, &h.message), OK);
    ck_assert_int_eq(readonly_begin(log), OK);
    enum err err = readonly_bounds(log, &first, last);
    readonly_close(log);
    return err;
}

static void expect_last(raft_index expected)
{
    raft_index last;
    ck_assert_int_eq(bounds_for_tools(&last), OK);
    ck_assert_uint_eq(last, expected);
    harness_open(&h);
    expect_bounds(&h, 0, 0, expected);
}

static struct recovery recover(void)
{
    const struct recovery_request request = { .name = "node1", .raft_addr = "127.0.0.1:1" };
    struct recovery found;
    ck_assert_msg(data_directory_recover(h.dir, &request, &found, &h.message) == OK, "%s",
                  h.message.text);
    return found;
}

TEST_SETTINGS(.set_up = hide_two_commits, .tear_down = tear_down,
              .skip_reason = getpagesize() == PAGE ? NULL : "the offsets assume pages of 4 KiB");

TEST(a_slot_has_the_documented_bytes)
{
    unsigned char expected[PAGE] = { 0 };
    struct blob *record = entry_bytes(7, 1, PAYLOAD);
    little_endian_put(expected + 16, 7, 8);
    little_endian_put(expected + 24, 1, 4);
    little_endian_put(expected + 28, 36 + record->size, 4);
    little_endian_put(expected + 32, record->size, 4);
    slice_copy(expected + 36, blob_slice(record));
    seal(expected, h.identity.incarnation);
    ck_assert_mem_eq(slot_from(7), expected, PAGE);
    blob_unref(record);
}

TEST(a_start_commits_both_slots)
{
    expect_last(7);
    append(8, 1, PAYLOAD);
    harness_reopen(&h);
    expect_log(&h, 1, "1*8");
}

/* The appends cross several stretches of zeros, and the file's end. */
TEST(zeros_are_written_ahead_of_small_appends_and_spare_their_pages)
{
    enum { STRETCH = 256 * 1024, LAST = 200 };
    unsigned char *unused = file + STRETCH + 16 * PAGE;
    harness_open(&h);
    memset(unused, 0xff, PAGE);
    append(8, 1, 8000);
    ck_assert_uint_eq(unused[0], 0);
    for (raft_index index = 9; index <= LAST; index++)
        append(index, 1, 8000);
    harness_reopen(&h);
    expect_log(&h, 1, "1*200");
}

TEST(a_torn_last_slot_is_ignored)
{
    slot_from(7)[50] ^= 1;
    expect_last(6);
}

TEST(a_slot_of_another_directory_is_ignored)
{
    seal(slot_from(7), (unsigned char[INCARNATION_SIZE]){ 1 });
    expect_last(6);
}

LOOP_TEST(a_malformed_slot_with_a_valid_checksum_is_ignored, 0, 4)
{
    static const struct {
        size_t at;
        uint32_t value;
    } fields[] = { { 24, 0 }, { 24, 2 }, { 24, UINT32_MAX }, { 32, UINT32_MAX } };
    little_endian_put(slot_from(7) + fields[_i].at, fields[_i].value, 4);
    seal(slot_from(7), h.identity.incarnation);
    expect_last(6);
}

LOOP_TEST(damage_that_may_hide_a_commit_is_reported, 0, 6)
{
    struct log_store *log;
    raft_index last;
    if (_i == 0)
        slot_from(5)[50] ^= 1; /* The later slot proves that this one was flushed. */
    else if (_i == 1)
        value_page()[0] ^= 1; /* A write would go to other pages. */
    else
        damage((const char *[]){ "erasures", "erasures0", "incarnation", "slots" }[_i - 2]);
    ck_assert_int_eq(bounds_for_tools(&last), ERR_CORRUPT);
    ck_assert_int_eq(log_lmdb_open(&(struct data_directory){ .path = h.dir },
                                   &(struct storage_options){ 0 }, &log, &h.message),
                     ERR_CORRUPT);
    ck_assert_ptr_nonnull(strstr(h.message.text, DAMAGE_ADVICE));
}

TEST(a_recovery_keeps_the_entries_of_the_slots)
{
    struct recovery found = recover();
    ck_assert_str_eq(found.log_fault.text, "");
    ck_assert_uint_eq(found.last, 7);
    ck_assert_int_eq(data_directory_identity(h.dir, &h.identity, &h.message), OK);
    expect_last(9);
    expect_meta(&h, "format", "holdfast-log 9");
}

LOOP_TEST(a_recovery_that_cannot_use_the_slots_says_so, 0, 2)
{
    damage(_i == 0 ? "erasures" : "incarnation");
    struct recovery found = recover();
    ck_assert_uint_eq(found.last, 4);
    ck_assert_ptr_nonnull(strstr(found.log_fault.text, "may have lost its last commit"));
}

TEST(the_slots_count_as_used_space)
{
    struct log_stats stats;
    struct readonly_stats for_tools;
    struct readonly *log;
    harness_open(&h);
    harness_reopen(&h);
    h.log->ops->stats(h.log, &stats);
    harness_close(&h);
    ck_assert_uint_gt(stats.used_bytes, LOG_SLOTS_FILE_BYTES);
    ck_assert_int_eq(readonly_open(h.dir, READONLY_LOG, &log, &h.message), OK);
    ck_assert_int_eq(readonly_begin(log), OK);
    ck_assert_int_eq(readonly_stats(log, &for_tools), OK);
    ck_assert_uint_eq(for_tools.used_bytes, stats.used_bytes);
    readonly_close(log);
}

TEST_SETTINGS(.set_up = NULL);

TEST(a_log_without_space_for_slots_takes_writes_as_before)
{
    struct log_stats stats;
    harness_init(&h, KIND_LMDB);
    h.map_bytes = 2 * FILE_BYTES;
    harness_reopen(&h);
    append(1, 15, 60000);
    h.log->ops->upgrade(h.log);
    append(16, 1, PAYLOAD); /* The attempt comes before this job. */
    h.log->ops->stats(h.log, &stats);
    ck_assert(!stats.space.blocked);
    expect_meta(&h, "format", "holdfast-log 9");
}
