/* test_backup_chain.c - the files of a continuous backup, and when a new file or chain begins. */
#include "src/cli/backup_follow.h"
#include "tests/support/test.h"

#include <holdfast/backup_chain.h>
#include <holdfast/checksum.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static char folder[] = "/tmp/holdfast-chain-XXXXXX";
static const struct stored_backup backup = {
    .name = "holdfast-20261225T093000.123Z.backup",
    .position = { .timeline = 3, .revision = 1, .cluster = 5, .index = 10 },
};
static struct chain_writer writer;
static struct log_place place;

static void create_chain(void)
{
    place = (struct log_place){ 5, 3, 10, 0 };
    ck_assert_ptr_nonnull(mkdtemp(folder));
    ck_assert_int_eq(backup_folder_create_entries(folder, backup.name), 0);
    const struct chain_extent empty = { .end = place };
    ck_assert_int_eq(chain_writer_open(&writer, folder, backup.name, &empty), 0);
}

static void remove_chain(void)
{
    chain_writer_close(&writer);
    ck_assert_int_eq(backup_folder_remove_unfinished(folder), 0);
    ck_assert_msg(rmdir(folder) == 0, "the entries of a download that never ended are removed");
}

/* Returns the next block, with one entry. */
static struct blob *next_block(void)
{
    const struct record entry = { .index = place.index + 1, .term = 1, .kind = RAFT_NOOP };
    unsigned char records[ENTRY_SIZE_BYTES + RECORD_HEADER_SIZE];
    struct blob *record = record_encode(&entry);
    entry_block_put(records, blob_slice(record));
    struct blob *bytes = entry_block_encode(
        &(struct entry_block){ place, 1, slice_of(records, sizeof records), .applied = entry.index,
                               .latest.revision = entry.index });
    place.index++;
    place.fingerprint = entry_fingerprint(blob_slice(record));
    blob_unref(record);
    return bytes;
}

static void append(uint64_t now_ms)
{
    struct blob *bytes = next_block();
    ck_assert_int_eq(chain_writer_append(&writer, blob_slice(bytes), place.index, now_ms), 0);
    blob_unref(bytes);
}

static const char *path_of(const char *file)
{
    static char path[SUMS_PATH_MAX];
    snprintf(path, sizeof path, "%s/%s.log/%s", folder, backup.name, file);
    return path;
}

static struct chain_extent read_chain(void)
{
    struct chain_extent extent;
    chain_read(folder, &backup, NULL, NULL, &extent);
    return extent;
}

static void flip(const char *file, long offset)
{
    FILE *stream = fopen(path_of(file), "r+b");
    ck_assert(stream != NULL && fseek(stream, offset, SEEK_SET) == 0);
    int byte = fgetc(stream);
    ck_assert(fseek(stream, offset, SEEK_SET) == 0 && fputc(byte ^ 1, stream) != EOF);
    fclose(stream);
}

TEST(a_file_is_finished_at_its_age_or_size)
{
    create_chain();
    append(1);
    append(CHAIN_FILE_MS);
    ck_assert_uint_eq(read_chain().open_file_first_index, 11);
    append(CHAIN_FILE_MS + 1);
    ck_assert_uint_eq(read_chain().open_file_first_index, 13);
    writer.file_bytes = CHAIN_FILE_BYTES - 1;
    append(CHAIN_FILE_MS + 1);
    ck_assert_uint_eq(read_chain().open_file_first_index, 13);
    append(CHAIN_FILE_MS + 1);
    ck_assert_uint_eq(read_chain().open_file_first_index, 15);
    ck_assert_uint_eq(read_chain().latest.revision, 15);

    /* A copy that never deletes has the open file as well as the finished one. */
    fclose(fopen(path_of("000000000011.open"), "w"));
    ck_assert_str_eq(read_chain().fault, "");
    ck_assert_int_eq(truncate(path_of("000000000015.open"), CHAIN_FILE_BYTES_MAX + 1), 0);
    ck_assert_ptr_nonnull(strstr(read_chain().fault, "15.open cannot be read: File too large"));

    /* A file of the user stays, even if its name resembles those of the chain. */
    fclose(fopen(path_of("2024-notes-1.entries"), "w"));
    ck_assert_int_eq(backup_folder_remove_entries(folder, backup.name), 0);
    ck_assert_int_eq(access(path_of("000000000011.open"), F_OK), -1);
    ck_assert_int_eq(unlink(path_of("2024-notes-1.entries")), 0);
    ck_assert_int_eq(backup_folder_remove_entries(folder, backup.name), 0);
    remove_chain();
}

TEST(only_the_last_block_of_the_open_file_may_be_damaged)
{
    create_chain();
    append(1);
    const long block_bytes = (long)writer.file_bytes;
    append(1);
    for (long at = 0; at < 2 * block_bytes; at++) {
        flip("000000000011.open", at);
        const struct chain_extent extent = read_chain();
        ck_assert_uint_eq(extent.end.index, at < block_bytes ? 10 : 11);
        ck_assert_int_eq(extent.fault[0] != '\0', at < block_bytes);
        flip("000000000011.open", at);
    }
    ck_assert_int_eq(chain_writer_finish_file(&writer), 0);
    flip("000000000011-000000000012.entries", block_bytes);
    ck_assert_ptr_nonnull(strstr(read_chain().fault, "12.entries is damaged"));
    remove_chain();
}

TEST(a_block_of_a_later_release_is_not_taken_for_damage)
{
    struct blob *blob = next_block();
    struct slice bytes = blob_slice(blob);
    struct entry_block block;
    blob->data[strlen(ENTRY_BLOCK_MAGIC)]++;
    little_endian_put(blob->data + blob->size - 8,
                      checksum(0, slice_of(blob->data, blob->size - 8)), 8);
    ck_assert_int_eq(entry_block_decode(&bytes, &block), ERR_FOREIGN);
    blob_unref(blob);
}

TEST(a_new_chain_begins_at_its_size_or_age_or_with_a_new_cluster_version)
{
    const uint64_t min = CHAIN_ENTRIES_BYTES_MIN;
    const struct {
        struct chain_facts facts;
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
        ck_assert_msg((backup_follow_why_new_chain(&cases[i].facts) != NULL) == cases[i].is_due,
                      "case %zu", i);
}
