/* test_backup_runs.c - writes the folder of a continuous backup, and tests what can be read from
 * it, which state a moment names, and what expires. */
#include "tests/storage/crash.h"
#include "tests/support/test.h"

#include <backup/backup_choice.h>
#include <backup/backup_retention.h>
#include <backup/run_reader.h>
#include <backup/run_writer.h>
#include <base/error_text.h>
#include <cli/backup/backup_follow.h>
#include <storage/datadir/directory_remove.h>
#include <wire/checksum.h>
#include <wire/command/command.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

TEST_SETTINGS(.before_all = test_keep_files_in_ram);

enum { REAL = 3, EMPTY = 4 }; /* Two timelines. */

static char folder[256], head[SUMS_PATH_MAX];
static struct run_writer writer;
static struct backup_listing listing;

static const struct backup_listing *list(void)
{
    backup_listing_fini(&listing);
    ck_assert_int_eq(backup_listing_read(folder, &listing), 0);
    return &listing;
}

/* In these tests, each entry makes the revision that equals its index. */
static void begin_run(uint64_t timeline, raft_index index, uint64_t time_ms)
{
    const struct entry_block start = { .end = { 5, timeline, index, 0 },
                                       .latest = { index, time_ms },
                                       .time_ms = time_ms };
    ck_assert_int_eq(run_writer_begin_run(&writer, &start), 0);
}

static void add_checkpoint(void)
{
    char path[SUMS_PATH_MAX];
    ck_assert_int_eq(run_writer_finish_segment(&writer), 0);
    close(creat(backup_listing_path(folder, CHECKPOINT_PART_NAME, path), 0600));
    ck_assert_int_eq(run_writer_add_checkpoint(&writer, writer.head.end.index), 0);
}

/* The first run begins with a checkpoint at index 10, at the time 1000. */
static void create_folder(void)
{
    const char *base = getenv("TMPDIR");
    snprintf(folder, sizeof folder, "%s/holdfast-runs-XXXXXX", base != NULL ? base : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    backup_listing_path(folder, HEAD_NAME, head);
    ck_assert_int_eq(run_writer_open(&writer, list()), 0);
    begin_run(REAL, 10, 1000);
    add_checkpoint();
}

static void remove_folder(void)
{
    run_writer_close(&writer);
    backup_listing_fini(&listing);
    ck_assert_int_eq(temporary_directory_remove(folder), 0);
}

static void crash(void)
{
    run_writer_close(&writer);
    ck_assert_int_eq(run_writer_open(&writer, list()), 0);
}

static struct blob *block_of(const struct record *entries, size_t n, uint64_t time_ms)
{
    unsigned char records[256] = { 0 };
    struct entry_block block = { writer.head.end, n, slice_of(records, 0), .time_ms = time_ms };
    block.applied = block.begin.index + n;
    block.latest = (struct moment){ block.applied, time_ms };
    for (size_t i = 0; i < n; i++) {
        struct record entry = entries[i];
        entry.index = block.begin.index + 1 + i;
        entry.term = 1;
        entry.kind = entry.payload.size > 0 ? RAFT_DATA : RAFT_NOOP;
        struct blob *record = record_encode(&entry);
        entry_block_put(records + block.records.size, blob_slice(record));
        block.records.size += ENTRY_SIZE_BYTES + record->size;
        blob_unref(record);
    }
    return entry_block_encode(&block);
}

static void append(const struct record *entries, size_t n, uint64_t time_ms)
{
    struct blob *blob = block_of(entries, n, time_ms);
    struct slice bytes = blob_slice(blob);
    struct entry_block block;
    ck_assert_int_eq(entry_block_decode(&bytes, &block), OK);
    ck_assert_int_eq(run_writer_append(&writer, &block, time_ms), 0);
    blob_unref(blob);
}

#define COMMAND slice_text("command")

/* Saves one entry, 100 ms after the previous one. */
static void save(void)
{
    const struct record entry = { .time_ms = writer.head.end_ms + 100,
                                  .elapsed_ms = 100,
                                  .payload = COMMAND };
    append(&entry, 1, entry.time_ms);
    ck_assert_int_eq(run_writer_commit(&writer), 0);
}

/* Saves one block with an entry, a step 100 ms later, and another entry 100 ms after the step. */
static void save_step(uint64_t to_ms)
{
    const uint64_t now_ms = writer.head.end_ms;
    const struct record entries[] = {
        { .time_ms = now_ms },
        { .time_ms = to_ms,
          .stepped_from_ms = now_ms + 100,
          .elapsed_ms = 100,
          .payload = COMMAND },
        { .time_ms = to_ms + 100, .elapsed_ms = 100, .payload = COMMAND },
    };
    append(entries, 3, to_ms + 100);
    ck_assert_int_eq(run_writer_commit(&writer), 0);
}

static void save_with_checkpoints(int n)
{
    for (int i = 0; i < n; i++) {
        save();
        add_checkpoint();
    }
}

static const char *segment_path(uint64_t number)
{
    static char path[SUMS_PATH_MAX];
    return backup_listing_file_path(folder, writer.head.run, number, SEGMENT_SUFFIX, path);
}

static struct backup_choice choose(enum when_kind kind, uint64_t value, uint64_t run)
{
    return backup_choice_find(list(), (struct when){ kind, value }, run);
}

/* The index of the newest state, or 0 if it cannot be reached from the first checkpoint. */
static raft_index newest(void)
{
    struct error_text fault;
    const struct backup_choice choice = choose(WHEN_NOW, 0, 0);
    const struct backup_target *target = &choice.targets[0];
    return choice.verdict == CHOICE_FOUND &&
                   run_reader_entries(folder, target->run, 10, target->high, NULL, NULL, &fault)
               ? target->high
               : 0;
}

/* ---- Files */

TEST(an_idle_cluster_is_covered_without_new_files)
{
    create_folder();
    save();
    for (uint64_t i = 1; i <= 100; i++)
        append(NULL, 0, i * SEGMENT_MS);
    ck_assert_int_eq(run_writer_commit(&writer), 0);
    ck_assert_uint_eq(list()->runs[0].n_segments, 2);
    ck_assert_uint_eq(choose(WHEN_TIME, 100 * SEGMENT_MS, 0).targets[0].low, 11);
    ck_assert_int_eq(choose(WHEN_TIME, 100 * SEGMENT_MS + 1, 0).verdict, CHOICE_NOT_COVERED);
    remove_folder();
}

TEST(a_segment_is_finished_at_its_size)
{
    create_folder();
    save();
    writer.head.size = SEGMENT_BYTES - 1;
    save();
    ck_assert_uint_eq(writer.head.number, 1);
    writer.head.size = SEGMENT_BYTES;
    save();
    ck_assert_uint_eq(writer.head.number, 2);
    remove_folder();
}

TEST(damage_anywhere_in_the_head_is_noticed)
{
    create_folder();
    save();
    save();
    int fd = open(head, O_RDWR);
    for (off_t at = 0; at < (off_t)writer.head.size; at += at < SEGMENT_HEADER_SIZE ? 32 : 1) {
        unsigned char byte;
        ck_assert_int_eq(pread(fd, &byte, 1, at), 1);
        ck_assert_int_eq(pwrite(fd, &(unsigned char){ byte ^ 1 }, 1, at), 1);
        ck_assert_uint_eq(newest(), 0);
        ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
    }
    ck_assert_uint_eq(newest(), 12);
    ck_assert_int_eq(ftruncate(fd, (off_t)(SEGMENT_HEADER_SIZE + writer.head.size) / 2), 0);
    ck_assert_msg(newest() == 0, "a cut between two blocks is damage too");
    close(fd);
    remove_folder();
}

TEST(a_run_continues_after_a_crash_and_finished_files_stay_as_they_are)
{
    create_folder();
    save();
    append(&(struct record){ .time_ms = 1200 }, 1, 1200);
    ck_assert_uint_eq(newest(), 11);
    crash();
    save();
    ck_assert_int_eq(link(head, segment_path(2)), 0); /* The first step of finishing the head. */
    ck_assert_uint_eq(newest(), 12);
    crash();
    save();
    ck_assert_uint_eq(newest(), 13);
    ck_assert_uint_eq(listing.runs[0].segments[1].end.index, 12);
    remove_folder();
}

static void save_and_report(void *arg)
{
    (void)arg;
    save();
    crash_shared->durable = (unsigned)writer.head.end.index;
    add_checkpoint();
    save();
    crash_shared->durable = (unsigned)writer.head.end.index;
}

/* A killed process loses no writes, so only a power loss shows a missing flush. */
TEST(a_power_loss_at_any_step_leaves_an_intact_run_with_all_committed_entries)
{
    enum { LOSSES_PER_STEP = 8 }; /* These seeds lose each subset of two unflushed writes. */
    bool has_ended = false;
    for (unsigned i = 0; !has_ended; i++) {
        struct crash_shared *shared = crash_shared_new();
        shared->die_at = 1 + i / LOSSES_PER_STEP;
        shared->power_loss = true;
        shared->seed = i % LOSSES_PER_STEP;
        create_folder();
        shared->durable = (unsigned)writer.head.end.index;
        has_ended = crash_wait(crash_start(shared, save_and_report, NULL), shared);
        const raft_index end = newest();
        ck_assert_msg(end >= shared->durable, "entry %u is not restorable after step %u, %s",
                      shared->durable, shared->die_at, shared->where);
        crash();
        save();
        ck_assert_uint_eq(newest(), end + 1);
        remove_folder();
        crash_shared_free(shared);
    }
}

TEST(a_copy_with_an_older_head_is_read_to_its_last_file_but_not_continued)
{
    create_folder();
    save_with_checkpoints(3);
    ck_assert_int_eq(unlink(head), 0);
    ck_assert_int_eq(choose(WHEN_NOW, 0, 1).verdict, CHOICE_END_UNKNOWN);
    ck_assert_int_eq(link(segment_path(1), head), 0);
    ck_assert_uint_eq(newest(), 13);
    crash();
    ck_assert_int_eq(writer.fd, -1);
    remove_folder();
}

TEST(a_reader_keeps_its_files_while_the_writer_goes_on)
{
    char path[SUMS_PATH_MAX];
    uint64_t removed = 0;
    create_folder();
    save();
    const struct backup_run *run = &list()->runs[0];
    int pin = backup_listing_pin(
        backup_listing_file_path(folder, run->name, 10, CHECKPOINT_SUFFIX, path));
    save_with_checkpoints(2);
    ck_assert_int_eq(backup_listing_remove(folder, run->name, CHECKPOINT_SUFFIX, 13, &removed),
                     EWOULDBLOCK);
    ck_assert_uint_eq(removed, 0);
    ck_assert(run_reader_entries(folder, run, 10, 11, NULL, NULL, &(struct error_text){ "" }));
    close(pin);
    remove_folder();
}

/* ---- Choosing a moment */

TEST(a_time_that_was_skipped_or_repeated_is_refused)
{
    create_folder();
    save_step(9000); /* 1000 to 1100, then 9000 to 9200, and then 1050 to 1150. */
    save_step(1050);
    ck_assert_uint_eq(newest(), 16);
    ck_assert_int_eq(choose(WHEN_TIME, 5000, 0).verdict, CHOICE_NOT_COVERED);
    ck_assert_int_eq(choose(WHEN_TIME, 1070, 0).verdict, CHOICE_AMBIGUOUS);
    const uint64_t unique[][2] = { { 1020, 11 }, { 9150, 14 }, { 1150, 16 } };
    for (size_t i = 0; i < 3; i++) {
        const struct backup_choice choice = choose(WHEN_TIME, unique[i][0], 0);
        ck_assert_int_eq(choice.verdict, CHOICE_FOUND);
        ck_assert_uint_eq(choice.targets[0].low, unique[i][1]);
    }
    ck_assert_uint_eq(backup_choice_count_back(&listing, 1200, 200), 9150);
    ck_assert_uint_eq(backup_choice_count_back(&listing, 500, 50), 1100);
    remove_folder();
}

TEST(idle_time_that_was_saved_is_never_taken_back)
{
    /* The clock returns to after the last entry, which the log does not record, or to before it. */
    const struct record returns[] = { { .time_ms = 4000 },
                                      { .time_ms = 50, .stepped_from_ms = 1100 } };
    for (size_t i = 0; i < 2; i++) {
        create_folder();
        save();
        append(NULL, 0, 9000);
        append(NULL, 0, returns[i].time_ms);
        append(&returns[i], 1, returns[i].time_ms);
        append(NULL, 0, 7000);
        ck_assert_int_eq(run_writer_commit(&writer), 0);
        ck_assert_int_eq(choose(WHEN_TIME, 6000, 0).verdict, CHOICE_AMBIGUOUS);
        const struct backup_choice choice = choose(WHEN_TIME, 8000, 0);
        ck_assert_int_eq(choice.verdict, CHOICE_FOUND);
        ck_assert_uint_eq(choice.targets[0].high, 11);
        remove_folder();
    }
}

TEST(a_slow_commit_is_no_step)
{
    create_folder();
    save();
    append(NULL, 0, 9000);
    struct blob *command = command_encode_time();
    append(&(struct record){ .time_ms = 4000, .payload = blob_slice(command) }, 1, 9100);
    blob_unref(command);
    ck_assert_int_eq(run_writer_commit(&writer), 0);
    ck_assert_uint_eq(writer.head.steps_ms, 0);
    ck_assert_int_eq(choose(WHEN_TIME, 6000, 0).verdict, CHOICE_FOUND);
    remove_folder();
}

TEST(a_step_that_is_fetched_again_after_a_crash_counts_once)
{
    const struct record step = { .time_ms = 500, .stepped_from_ms = 2000 };
    create_folder();
    append(&step, 1, 500);
    crash();
    append(&step, 1, 500);
    ck_assert_int_eq(run_writer_commit(&writer), 0);
    ck_assert_int_eq(choose(WHEN_TIME, 700, 0).verdict, CHOICE_NOT_COVERED);
    ck_assert_int_eq(choose(WHEN_TIME, 1500, 0).verdict, CHOICE_FOUND);
    remove_folder();
}

TEST(overlapping_runs_need_a_number_even_if_one_has_lost_the_file)
{
    create_folder();
    save_with_checkpoints(3);
    ck_assert_int_eq(unlink(segment_path(2)), 0);
    begin_run(REAL, 11, 1120);
    ck_assert_int_eq(choose(WHEN_NOW, 0, 0).verdict, CHOICE_UNFINISHED);
    save_with_checkpoints(1);
    ck_assert_uint_eq(choose(WHEN_NOW, 0, 0).targets[0].high, 12);
    ck_assert_uint_eq(listing.head.highest.revision, 13);
    ck_assert_int_eq(choose(WHEN_TIME, 1150, 0).verdict, CHOICE_AMBIGUOUS);
    ck_assert_int_eq(choose(WHEN_REVISION, 12, 0).verdict, CHOICE_AMBIGUOUS);
    ck_assert_int_eq(choose(WHEN_REVISION, 12, 2).verdict, CHOICE_FOUND);
    ck_assert_int_eq(choose(WHEN_NOW, 0, 3).verdict, CHOICE_NO_SUCH_RUN);
    remove_folder();
}

TEST(a_lost_file_does_not_claim_the_times_that_its_step_has_skipped)
{
    create_folder();
    save_with_checkpoints(1);
    save_step(50000);
    const uint64_t lost = writer.head.number;
    save_with_checkpoints(2);
    ck_assert_int_eq(unlink(segment_path(lost)), 0);
    begin_run(REAL, 30, 20000);
    save_with_checkpoints(1);
    ck_assert_int_eq(choose(WHEN_TIME, 20050, 0).verdict, CHOICE_FOUND);
    begin_run(REAL, 40, 50000);
    save_with_checkpoints(1);
    ck_assert_int_eq(choose(WHEN_TIME, 50050, 0).verdict, CHOICE_AMBIGUOUS);
    remove_folder();
}

TEST(a_revision_just_before_a_step_does_not_need_the_next_file)
{
    create_folder();
    save_step(9000);
    ck_assert_int_eq(unlink(head), 0);
    ck_assert_int_eq(choose(WHEN_REVISION, 11, 0).verdict, CHOICE_FOUND);
    ck_assert_int_eq(choose(WHEN_REVISION, 14, 0).verdict, CHOICE_NOT_COVERED);
    remove_folder();
}

TEST(a_revision_at_which_two_runs_meet_is_one_state)
{
    create_folder();
    save();
    begin_run(REAL, 11, 1100);
    const struct backup_choice choice = choose(WHEN_REVISION, 11, 0);
    ck_assert_int_eq(choice.verdict, CHOICE_FOUND);
    ck_assert_ptr_eq(choice.same_state, &listing.runs[0]);
    remove_folder();
}

TEST(an_unrelated_cluster_never_becomes_the_default)
{
    create_folder();
    for (int i = 0; i < 3; i++) {
        begin_run(i < 2 ? EMPTY : REAL, 20, 2000);
        add_checkpoint();
        ck_assert_int_eq(choose(WHEN_NOW, 0, 0).verdict, i < 2 ? CHOICE_UNRELATED : CHOICE_FOUND);
    }
    writer.head.run = (struct run_name){ 9, ~writer.head.run.id }; /* From another folder. */
    add_checkpoint();
    ck_assert_int_eq(choose(WHEN_NOW, 0, 0).verdict, CHOICE_MIXED);
    remove_folder();
}

/* ---- Folders that others have touched */

TEST(a_second_writer_is_refused_without_a_lock_on_the_folder)
{
    struct run_writer second;
    create_folder();
    ck_assert_int_eq(run_writer_open(&second, list()), EBUSY);
    crash();
    ck_assert_int_eq(run_writer_open(&second, list()), EBUSY);
    remove_folder();
}

/* The real backup uploads its head last.  Or it cannot, because its first segment is refused. */
TEST(a_run_from_a_copy_of_the_folder_does_not_become_the_default)
{
    for (int has_real_head = 0; has_real_head <= 1; has_real_head++) {
        create_folder();
        save();
        struct segment real = writer.head;
        begin_run(REAL, 20, 2000);
        add_checkpoint();
        ck_assert_int_eq(choose(WHEN_NOW, 0, 0).verdict, CHOICE_FOUND);

        char path[SUMS_PATH_MAX];
        unsigned char header[SEGMENT_HEADER_SIZE];
        real.number++;
        real.begin = real.end;
        real.end_ms = has_real_head ? 1500 : 3000;
        segment_encode(&real, header);
        backup_listing_file_path(folder, real.run, real.number, SEGMENT_SUFFIX, path);
        int fd = creat(has_real_head ? head : path, 0600);
        ck_assert_int_eq(write(fd, header, sizeof header), sizeof header);
        close(fd);
        ck_assert_int_eq(choose(WHEN_NOW, 0, 0).verdict, CHOICE_CONTESTED);
        ck_assert_int_eq(choose(WHEN_NOW, 0, has_real_head ? 1 : 2).verdict, CHOICE_FOUND);
        remove_folder();
    }
}

TEST(a_head_with_the_only_copy_of_its_entries_is_kept)
{
    for (uint64_t cut = 1; cut <= 2; cut++) {
        char path[SUMS_PATH_MAX], kept[SUMS_PATH_MAX];
        struct error_text fault;
        create_folder();
        save();
        const struct run_name run = writer.head.run;
        close(creat(backup_listing_file_path(folder, run, cut, SEGMENT_SUFFIX, path), 0600));
        crash();
        begin_run(REAL, 20, 2000);
        backup_listing_file_path(folder, run, 1, OLD_HEAD_SUFFIX, kept);
        backup_listing_file_path(folder, run, 1, SEGMENT_SUFFIX, path);
        ck_assert_int_eq(rename(kept, path), 0);
        ck_assert(run_reader_entries(folder, list()->runs, 10, 11, NULL, NULL, &fault));
        remove_folder();
    }
}

TEST(a_renumbered_run_is_not_continued_and_numbers_do_not_wrap)
{
    char from[SUMS_PATH_MAX], to[SUMS_PATH_MAX];
    create_folder();
    backup_listing_run_path(folder, (struct run_name){ UINT64_MAX, writer.head.run.id }, to);
    ck_assert_int_eq(rename(backup_listing_run_path(folder, writer.head.run, from), to), 0);
    crash();
    ck_assert_int_eq(writer.fd, -1);
    ck_assert_int_eq(run_writer_begin_run(&writer, &(struct entry_block){ 0 }), EOVERFLOW);
    remove_folder();
}

/* ---- Retention */

static raft_index damaged;

static bool is_intact(const struct backup_listing *all, const struct backup_run *run,
                      const struct checkpoint *checkpoint)
{
    (void)all;
    (void)run;
    return checkpoint->index != damaged;
}

static raft_index oldest_kept(uint64_t keep_ms, raft_index damaged_checkpoint)
{
    damaged = damaged_checkpoint;
    return backup_retention_decide(list(), keep_ms, is_intact).index;
}

TEST(retention_keeps_its_time_and_two_intact_checkpoints)
{
    create_folder();
    save_with_checkpoints(5);
    ck_assert_uint_eq(oldest_kept(501, 0), 0);
    ck_assert_uint_eq(oldest_kept(301, 0), 11);
    ck_assert_uint_eq(oldest_kept(300, 0), 12);
    ck_assert_uint_eq(oldest_kept(300, 12), 11);
    ck_assert_uint_eq(oldest_kept(1, 0), 14);
    ck_assert_uint_eq(oldest_kept(1, 15), 13);
    remove_folder();
}

TEST(steps_gaps_and_unrelated_runs_are_no_time)
{
    create_folder();
    save_with_checkpoints(3);
    save_step(50000);
    begin_run(EMPTY, 20, 60000);
    save_with_checkpoints(4);
    begin_run(REAL, 30, 90000);
    add_checkpoint();
    save_with_checkpoints(1);
    ck_assert_uint_eq(oldest_kept(400, 0), 11);
    ck_assert_uint_eq(oldest_kept(100, 0), 30);
    remove_folder();
}

/* The outage may be a clock that was wrong at the start. */
TEST(the_outage_in_the_first_entry_of_a_term_is_no_time)
{
    create_folder();
    save_with_checkpoints(3);
    const struct record first = { .time_ms = writer.head.end_ms + 50000, .elapsed_ms = 50000 };
    append(&first, 1, first.time_ms);
    save_with_checkpoints(2);
    ck_assert_uint_eq(oldest_kept(501, 0), 0);
    remove_folder();
}

/* ---- Blocks and checkpoints */

TEST(a_block_of_a_later_release_is_not_taken_for_damage)
{
    struct blob *blob = block_of(NULL, 0, 1);
    struct slice bytes = blob_slice(blob);
    struct entry_block block;
    blob->data[strlen(ENTRY_BLOCK_MAGIC)]++;
    little_endian_put(blob->data + blob->size - 8,
                      checksum(0, slice_of(blob->data, blob->size - 8)), 8);
    ck_assert_int_eq(entry_block_decode(&bytes, &block), ERR_FOREIGN);
    blob_unref(blob);
}

TEST(a_checkpoint_is_due_at_its_size_or_age_or_with_a_new_cluster_version)
{
    const uint64_t min = CHECKPOINT_ENTRIES_BYTES_MIN;
    const struct {
        struct checkpoint_facts facts;
        bool is_due;
    } cases[] = {
        { { 1, min - 1, 9, 10, 1, 1 }, false },
        { { 1, min, 9, 10, 1, 1 }, true },
        { { 2 * min, 2 * min - 1, 9, 10, 1, 1 }, false },
        { { 2 * min, 2 * min, 9, 10, 1, 1 }, true },
        { { 1, 1, 10, 10, 1, 1 }, true },
        { { 1, 1, 9, 10, 1, 2 }, true },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_msg((backup_follow_why_checkpoint(&cases[i].facts) != NULL) == cases[i].is_due,
                      "case %zu", i);
}
