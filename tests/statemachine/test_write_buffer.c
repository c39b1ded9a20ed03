/* test_write_buffer.c - the ordered map of changes: order, seeks, and its size. */
#include "statemachine_fixture.h"
#include "tests/support/test.h"

#include <statemachine/mvcc/write_buffer.h>

static void put(struct write_buffer *buffer, enum state_table table, const char *key,
                const char *row)
{
    slice_copy(buffer_put(buffer, table, slice_text(key), strlen(row), false), slice_text(row));
}

static struct buffer_entry *find(struct write_buffer *buffer, const char *key)
{
    return buffer_find(buffer, TABLE_KEYS, slice_text(key));
}

TEST(a_put_replaces_the_buffered_row)
{
    struct write_buffer buffer = { 0 };
    put(&buffer, TABLE_KEYS, "a", "first");
    put(&buffer, TABLE_KEYS, "a", "a longer row");
    put(&buffer, TABLE_MEMBERS, "a", "other table");
    struct buffer_entry *node = find(&buffer, "a");
    ck_assert_ptr_nonnull(node);
    ck_assert(slice_equal(buffer_row(node), slice_text("a longer row")));
    ck_assert(!node->tombstone);
    buffer_delete(&buffer, TABLE_KEYS, slice_text("a"));
    node = find(&buffer, "a");
    ck_assert(node->tombstone && node->row_size == 0);
    put(&buffer, TABLE_KEYS, "a", "back");
    node = find(&buffer, "a");
    ck_assert(!node->tombstone && slice_equal(buffer_row(node), slice_text("back")));
    ck_assert_ptr_null(find(&buffer, "b"));
    ck_assert_uint_eq(buffer.n, 2);
    buffer_clear(&buffer);
    ck_assert_uint_eq(buffer.bytes, 0);
}

TEST(a_key_that_only_the_buffer_had_leaves_no_tombstone)
{
    struct write_buffer buffer = { 0 };
    buffer_put(&buffer, TABLE_KEYS, slice_text("new"), 0, true);
    put(&buffer, TABLE_KEYS, "new", "replaced");
    buffer_delete(&buffer, TABLE_KEYS, slice_text("new"));
    ck_assert_uint_eq(buffer.n, 0);

    buffer_delete(&buffer, TABLE_KEYS, slice_text("stored"));
    buffer_put(&buffer, TABLE_KEYS, slice_text("stored"), 0, true);
    buffer_delete(&buffer, TABLE_KEYS, slice_text("stored"));
    ck_assert(find(&buffer, "stored")->tombstone);
    buffer_clear(&buffer);
}

TEST(a_large_buffer_is_not_kept_for_a_small_row)
{
    struct write_buffer buffer = { 0 };
    memset(buffer_put(&buffer, TABLE_KEYS, slice_text("a"), 100000, false), 'x', 100000);
    ck_assert_uint_gt(buffer.bytes, 100000);
    buffer_delete(&buffer, TABLE_KEYS, slice_text("a"));
    ck_assert_uint_lt(buffer.bytes, 200);
    buffer_clear(&buffer);
}

TEST(seeks_find_neighbours_in_their_own_table)
{
    static const struct {
        const char *key, *forward, *backward;
    } cases[] = {
        { "", "b", "ff" }, { "a", "b", NULL }, { "b", "b", "b" },    { "c", "d", "b" },
        { "d", "d", "d" }, { "f", "ff", "d" }, { "ff", "ff", "ff" }, { "g", NULL, "ff" },
    };
    struct write_buffer buffer = { 0 };
    ck_assert_ptr_null(buffer_seek(&buffer, TABLE_KEYS, slice_of(NULL, 0), true));
    put(&buffer, TABLE_META, "z", "");
    ck_assert_ptr_null(buffer_seek(&buffer, TABLE_KEYS, slice_of(NULL, 0), true));
    ck_assert_ptr_null(buffer_seek(&buffer, TABLE_KEYS, slice_of(NULL, 0), false));
    put(&buffer, TABLE_MEMBERS, "a", "");
    put(&buffer, TABLE_KEYS, "b", "");
    put(&buffer, TABLE_KEYS, "d", "");
    put(&buffer, TABLE_KEYS, "ff", "");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (int backward = 0; backward < 2; backward++) {
            const char *wanted = backward ? cases[i].backward : cases[i].forward;
            struct buffer_entry *node =
                buffer_seek(&buffer, TABLE_KEYS, slice_text(cases[i].key), backward);
            ck_assert_msg((node == NULL) == (wanted == NULL) &&
                              (node == NULL || slice_equal(buffer_key(node), slice_text(wanted))),
                          "seek \"%s\" backward=%d", cases[i].key, backward);
        }
    }
    struct buffer_entry *node = buffer_seek(&buffer, TABLE_KEYS, slice_text("b"), false);
    ck_assert_ptr_null(buffer_neighbor(node, true));
    node = buffer_neighbor(buffer_neighbor(node, false), false);
    ck_assert(slice_equal(buffer_key(node), slice_text("ff")));
    ck_assert_ptr_null(buffer_neighbor(node, false));
    buffer_clear(&buffer);
}

TEST(an_empty_row_is_not_a_tombstone)
{
    struct write_buffer buffer = { 0 };
    struct state_change change;
    put(&buffer, TABLE_KEYS, "a", "");
    buffer_changes(&buffer, &change);
    ck_assert_ptr_nonnull(change.value.data);
    ck_assert_uint_eq(change.value.size, 0);
    buffer_clear(&buffer);
}

/* Zeros at the end, and ends on both sides of what a node keeps of the key. */
TEST(keys_are_ordered_bytewise)
{
    static const unsigned char letters[] = { 0, 1, 'a', 255 };
    struct write_buffer buffer = { 0 };
    uint64_t seed = 11;
    unsigned char key[40];
    for (int round = 0; round < 5000; round++) {
        size_t size = 1 + next_random(&seed) % 20, same = next_random(&seed) % 18;
        for (size_t i = 0; i < size; i++)
            key[i] = i < same ? 'k' : letters[next_random(&seed) % sizeof letters];
        struct slice bytes = slice_of(key, size);
        bool there = buffer_find(&buffer, TABLE_KEYS, bytes) != NULL;
        size_t before = buffer.n;
        buffer_put(&buffer, TABLE_KEYS, bytes, 0, false);
        ck_assert_uint_eq(buffer.n, before + !there);
        ck_assert(slice_equal(buffer_key(buffer_find(&buffer, TABLE_KEYS, bytes)), bytes));
    }
    struct buffer_entry *node = buffer_seek(&buffer, TABLE_KEYS, slice_of(NULL, 0), false), *next;
    for (; (next = buffer_neighbor(node, false)) != NULL; node = next)
        ck_assert_int_lt(slice_compare(buffer_key(node), buffer_key(next)), 0);
    ck_assert_uint_gt(buffer.n, 1000);
    buffer_clear(&buffer);
}

TEST(the_usage_returns_to_zero_after_random_changes)
{
    struct write_buffer buffer = { 0 };
    uint64_t seed = 3;
    for (int round = 0; round < 20000; round++) {
        enum state_table table = (enum state_table)(next_random(&seed) % STATE_TABLES);
        char key = (char)('a' + next_random(&seed) % 20);
        buffer_put(&buffer, table, slice_of(&key, 1), next_random(&seed) % 400, true);
        if (next_random(&seed) % 4 == 0)
            buffer_delete(&buffer, table, slice_of(&key, 1));
    }
    ck_assert_uint_gt(buffer.n, 100);
    for (enum state_table table = 0; table < STATE_TABLES; table++)
        for (char key = 'a'; key < 'a' + 20; key++) {
            buffer_put(&buffer, table, slice_of(&key, 1), 1, true);
            buffer_delete(&buffer, table, slice_of(&key, 1));
        }
    struct buffer_usage usage = buffer_usage_of(&buffer);
    ck_assert(usage.bytes == 0 && usage.appended_bytes == 0 && usage.index_pages == 0);
    buffer_clear(&buffer);
}
