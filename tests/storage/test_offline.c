/* test_offline.c - restore, recovery and read-only access, on a data directory or a snapshot
 * file. */
#include "harness.h"
#include "tests/support/test.h"

#include <base/error_text.h>
#include <storage/datadir/directory_recover.h>
#include <storage/datadir/directory_scan.h>
#include <storage/readonly.h>
#include <storage/snapshot/snapshot_file.h>
#include <wire/formats.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static struct harness a;
static char file[128], base[64], path[128];
static struct error_text message;
static struct identity identity;

/* A state at index 42, term 6, with three keys; a copy of it at `file`, as a backup would be. */
static void setup(void)
{
    struct state_change changes[] = {
        set_text(TABLE_META, "applied_index", "42"),
        set_text(TABLE_META, "applied_term", "6"),
        set_text(TABLE_META, "keys", "3"),
        set_text(TABLE_META, "revision", "9"),
        set_text(TABLE_KEYS, "a", "one"),
        set_text(TABLE_KEYS, "b", "two"),
        set_text(TABLE_KEYS, "c", "three"),
        set_text(TABLE_MEMBERS, "m", "member"),
    };
    harness_init(&a, KIND_LMDB);
    submit(&a, job_entries(1, 1, 50, 6, 30));
    submit(&a, job_base(2, 40, 6));
    flush(&a, changes, 8);
    wait_log(&a, 2);
    make_temporary(base);
    snprintf(file, sizeof file, "%s/backup", base);
    snprintf(path, sizeof path, "%s/restored", base);
    struct snapshot_job copy = { .type = SNAPSHOT_COPY };
    ck_assert_int_eq(snapshot_do(&a, &copy), OK);
    struct snapshot_job read = { .type = SNAPSHOT_READ,
                                 .file = copy.file,
                                 .size = SNAPSHOT_CHUNK_MAX };
    ck_assert_int_eq(snapshot_do(&a, &read), OK);
    FILE *out = fopen(file, "w");
    ck_assert_ptr_nonnull(out);
    ck_assert_uint_eq(fwrite(read.bytes->data, 1, read.bytes->size, out), read.bytes->size);
    fclose(out);
    blob_unref(read.bytes);
    identity = identity_example();
}

static void teardown(void)
{
    harness_fini(&a);
    remove_tree(base);
}

static void flip(long at)
{
    FILE *out = fopen(file, "r+");
    fseek(out, at, at < 0 ? SEEK_END : SEEK_SET);
    int byte = getc(out);
    fseek(out, -1, SEEK_CUR);
    putc(byte ^ 1, out);
    fclose(out);
}

static enum err verify(struct snapshot_info *info)
{
    struct verifier verifier;
    verifier_init(&verifier, NULL);
    enum err err = verify_snapshot(&verifier, file);
    *info = verifier.info;
    return err;
}

static void expect_message(const char *part)
{
    ck_assert_msg(strstr(message.text, part) != NULL, "\"%s\" does not say \"%s\"", message.text,
                  part);
}

TEST_SETTINGS(.set_up = setup, .tear_down = teardown, .before_all = test_keep_files_in_ram);

TEST(a_directory_is_restored_from_a_snapshot)
{
    struct snapshot_info info;
    enum err err = restore_file(path, &identity, file, &message);
    ck_assert_msg(err == OK, "%s", message.text);
    ck_assert_int_eq(verify(&info), OK);
    ck_assert_uint_eq(info.index, 42);
    ck_assert_uint_eq(info.keys, 3);
    struct harness b = { .kind = KIND_LMDB, .identity = identity_example(), .wake_fd = a.wake_fd };
    ck_assert_uint_lt(strlen(path), sizeof b.dir);
    memcpy(b.dir, path, strlen(path));
    harness_open(&b);
    ck_assert(!b.data_directory->created);
    ck_assert_mem_eq(b.identity.incarnation, identity.incarnation, INCARNATION_SIZE);
    ck_assert_mem_ne(b.identity.incarnation, a.identity.incarnation, INCARNATION_SIZE);
    expect_bounds(&b, 42, 6, 42);
    expect_meta(&b, "term", "6");
    expect_meta(&b, "vote", "0000000000000000");
    expect_value(&b, TABLE_META, "applied_index", "42");
    expect_value(&b, TABLE_KEYS, "c", "three");
    expect_value(&b, TABLE_MEMBERS, "m", "member");
    harness_close(&b);
    err = restore_file(path, &identity, file, &message);
    ck_assert_int_eq(err, ERR_FOREIGN); /* never over a node that is there */
    expect_message("already holds a node");
}

TEST(a_backup_that_changes_after_its_verification_is_not_restored)
{
    struct snapshot_file opened;
    struct verifier verifier;
    verifier_init(&verifier, NULL);
    ck_assert_int_eq(snapshot_file_open(file, &verifier, &opened), OK);
    flip((char *)memmem(opened.map, opened.map_bytes, "three", 5) - (char *)opened.map);
    ck_assert_int_eq(
        data_directory_restore(path, &identity, &opened, &(struct adoption){ 0 }, &message),
        ERR_IO);
    ck_assert_int_eq(data_directory_identity(path, &identity, &message), ERR_NOT_FOUND);
    snapshot_file_close(&opened);
}

TEST(every_changed_byte_and_every_cut_is_refused_with_its_place)
{
    struct snapshot_info info;
    ck_assert_int_eq(verify(&info), OK);
    for (int cuts = 0; cuts < 2; cuts++)
        for (long at = (long)info.size - 1; at >= 0; at--) {
            flip(at);
            ck_assert(!cuts || truncate(file, at) == 0);
            ck_assert_int_eq(restore_file(path, &identity, file, &message), ERR_CORRUPT);
            expect_message(cuts ? "cut off at byte " : "at byte ");
            ck_assert(!cuts || atol(strstr(message.text, "byte ") + 5) == at);
            const char *begins = strstr(message.text, "begins at byte ");
            long place = atol(strstr(begins != NULL ? begins : message.text, "byte ") + 5);
            ck_assert_msg(place <= at && (place > 0 || at < 32), "byte %ld: %s", at, message.text);
            if (!cuts)
                flip(at);
        }
}

TEST(a_later_version_is_not_called_damaged)
{
    unsigned char header[32] = ROW_STREAM_MAGIC;
    header[8] = ROW_STREAM_VERSION_NEWEST + 1;
    little_endian_put(header + 24, checksum(0, slice_of(header, 24)), 8);
    FILE *out = fopen(file, "r+");
    ck_assert(fwrite(header, sizeof header, 1, out) == 1 && fclose(out) == 0);
    ck_assert_int_ne(restore_file(path, &identity, file, &message), OK);
    expect_message("use the version of the program that wrote it");
}

TEST(restoring_a_corrupt_snapshot_creates_nothing)
{
    struct snapshot_info info;
    ck_assert_int_eq(verify(&info), OK);
    ck_assert_int_eq(truncate(file, (off_t)info.size - 1), 0);
    ck_assert_int_eq(restore_file(path, &identity, file, &message), ERR_CORRUPT);
    expect_message("is cut off");
    FILE *text = fopen(file, "w");
    fputs("no snapshot at all", text);
    fclose(text);
    ck_assert_int_eq(verify(&info), ERR_CORRUPT);
    ck_assert_int_eq(truncate(file, 0), 0);
    ck_assert_int_eq(verify(&info), ERR_CORRUPT);
    unlink(file);
    ck_assert_int_eq(verify(&info), ERR_NOT_FOUND);
    ck_assert_int_ne(access(path, F_OK), 0);
}

TEST(a_flipped_bit_in_a_value_is_detected)
{
    struct snapshot_info info;
    char *all = memory_new(1 << 20);
    FILE *in = fopen(file, "r");
    size_t size = fread(all, 1, 1 << 20, in);
    fclose(in);
    char *at = memmem(all, size, "three", 5);
    ck_assert_ptr_nonnull(at);
    flip(at - all);
    ck_assert_int_eq(verify(&info), ERR_CORRUPT);
    free(all);
}

static enum err verify_restored(void)
{
    struct verifier verifier;
    struct readonly *readonly;
    ck_assert_msg(readonly_open(path, READONLY_STATE, &readonly, &message) == OK, "%s",
                  message.text);
    verifier_init(&verifier, NULL);
    enum err err = readonly_verify(readonly, &verifier);
    readonly_close(readonly);
    ck_assert_uint_eq(verifier.keys, 3);
    return err;
}

/* No child process and no signal handler protects the caller. */
TEST(a_flipped_bit_in_any_page_header_is_refused_or_harmless)
{
    struct snapshot_info info, after;
    unsigned refused = 0;
    harness_close(&a);
    snprintf(file, sizeof file, "%s/state/data.mdb", a.dir);
    ck_assert_int_eq(verify(&info), OK);
    for (long page = 0; page < (long)info.size && page < 16 * 4096; page += 4096)
        for (long at = page; at < page + (page < 8192 ? 152 : 24); at++) {
            flip(at);
            if (verify(&after) != OK) {
                refused++;
            } else {
                identity = identity_example();
                ck_assert_msg(restore_file(path, &identity, file, &message) == OK, "byte %ld: %s",
                              at, message.text);
                ck_assert_msg(verify_restored() == OK, "byte %ld", at);
                remove_tree(path);
            }
            flip(at);
        }
    ck_assert_uint_gt(refused, 100);
}

static const struct recovery_request request = { .name = "node1", .raft_addr = "127.0.0.1:1" };

/* A new log: the entries after the state, the configuration of one, and the jump. */
TEST(recovery_turns_a_node_into_a_single_node_cluster)
{
    struct recovery before, after;
    harness_close(&a);
    ck_assert_int_eq(data_directory_recover(a.dir, &request, &before, &message), OK);
    ck_assert_uint_eq(before.last, 50);
    ck_assert_uint_eq(before.last_term, 6);
    ck_assert_uint_eq(before.applied, 42);
    ck_assert_uint_eq(before.revision, 9);
    ck_assert_int_eq(data_directory_recover(a.dir, &request, &after, &message), OK);
    ck_assert(!before.done && after.done);
    ck_assert_uint_ne(after.identity.cluster, before.identity.cluster);
    ck_assert_uint_eq(after.identity.recovered_from, before.identity.cluster);

    a.identity = after.identity;
    harness_open(&a);
    expect_bounds(&a, 42, 6, 52);
    expect_meta(&a, "term", "7");
    char vote[20];
    snprintf(vote, sizeof vote, "%016llx", (unsigned long long)after.identity.id);
    expect_meta(&a, "vote", vote);
    expect_value(&a, TABLE_KEYS, "c", "three");
}

TEST(recovery_refuses_a_missing_or_locked_directory)
{
    struct recovery recovery;
    ck_assert_int_eq(data_directory_recover(path, &request, &recovery, &message), ERR_NOT_FOUND);
    expect_message("there is no node");
    ck_assert_int_eq(data_directory_recover(a.dir, &request, &recovery, &message), ERR_LOCKED);
}

struct seen {
    unsigned n, broken;
    raft_index first, last;
};

static bool on_row(void *arg, struct slice key, struct slice text)
{
    struct seen *seen = arg;
    seen->n++;
    if (slice_equal(key, slice_text("base_index")))
        expect_slice(text, "40");
    return true;
}

static bool on_item(void *arg, const struct readonly_item *item)
{
    struct seen *seen = arg;
    seen->n++;
    seen->broken += item->err != OK;
    if (slice_equal(item->key, slice_text("c")))
        expect_slice(item->content, "three");
    return true;
}

static bool on_entry(void *arg, const struct readonly_entry *entry)
{
    struct seen *seen = arg;
    seen->first = seen->n++ == 0 ? entry->index : seen->first;
    seen->last = entry->index;
    seen->broken += entry->err != OK;
    return seen->n < 5;
}

static struct readonly *open_readonly(enum readonly_env which)
{
    struct readonly *readonly;
    enum err err = readonly_open(a.dir, which, &readonly, &message);
    ck_assert_msg(err == OK, "%s", message.text);
    ck_assert_int_eq(readonly_begin(readonly), OK);
    return readonly;
}

/* Closed first: LMDB can open an environment only once per process. */
TEST(a_log_can_be_opened_read_only)
{
    struct seen meta = { 0 }, some = { 0 }, later = { 0 };
    struct readonly_stats stats;
    uint64_t number;
    raft_index first, last;
    harness_close(&a);
    struct readonly *log = open_readonly(READONLY_LOG);
    ck_assert_int_eq(readonly_rows(log, on_row, &meta), OK);
    ck_assert_uint_ge(meta.n, 9);
    ck_assert(readonly_number(log, "base_index", &number));
    ck_assert_uint_eq(number, 40);
    ck_assert(!readonly_number(log, "no such row", &number));
    ck_assert(!readonly_number(log, "format", &number)); /* no number */
    ck_assert_int_eq(readonly_bounds(log, &first, &last), OK);
    ck_assert(first == 41 && last == 50);
    ck_assert_int_eq(readonly_entries(log, 1, on_entry, &some), OK);
    ck_assert_uint_eq(some.first, 41);
    ck_assert_uint_eq(some.last, 45); /* the callback stopped it */
    ck_assert_int_eq(readonly_entries(log, 48, on_entry, &later), OK);
    ck_assert_uint_eq(later.n, 3);
    ck_assert_uint_eq(some.broken + later.broken, 0);
    ck_assert_int_eq(readonly_stats(log, &stats), OK);
    ck_assert_uint_eq(stats.entries[1], 1); /* the row that they share */
    ck_assert_uint_le(stats.used_bytes, stats.file_bytes);
    readonly_close(log);
}

TEST(a_state_can_be_opened_read_only)
{
    struct seen all = { 0 }, from = { 0 }, after = { 0 };
    struct readonly_stats stats;
    harness_close(&a);
    struct readonly *state = open_readonly(READONLY_STATE);
    ck_assert_int_eq(readonly_items(state, TABLE_KEYS, slice_of(NULL, 0), false, on_item, &all),
                     OK);
    ck_assert_int_eq(readonly_items(state, TABLE_KEYS, slice_text("b"), false, on_item, &from), OK);
    ck_assert_int_eq(readonly_items(state, TABLE_KEYS, slice_text("b"), true, on_item, &after), OK);
    ck_assert(all.n == 3 && from.n == 2 && after.n == 1);
    ck_assert_uint_eq(all.broken, 0);
    ck_assert_int_eq(readonly_stats(state, &stats), OK);
    ck_assert_uint_eq(stats.entries[TABLE_KEYS], 3);
    ck_assert_uint_eq(stats.entries[TABLE_MEMBERS], 1);
    readonly_close(state);
    ck_assert_int_eq(readonly_open(base, READONLY_STATE, &state, &message), ERR_NOT_FOUND);
    expect_message("there is no");
}

/* Without trying the lock, which could keep a node from starting. */
TEST(a_directory_scan_finds_the_lock_holder)
{
    struct directory_scan found;
    ck_assert_int_eq(directory_scan(a.dir, &found, &message), OK);
    ck_assert(found.log && found.state && found.lock && found.running);
    ck_assert_int_eq(found.holder, getpid());
    ck_assert_str_eq(found.other, "");
    harness_close(&a);
    ck_assert_int_eq(directory_scan(a.dir, &found, &message), OK);
    ck_assert(!found.running && !found.creating && !found.old_state && !found.incoming);
    ck_assert_int_eq(directory_scan("/nowhere/at/all", &found, &message), ERR_NOT_FOUND);
}
