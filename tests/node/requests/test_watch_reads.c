/* test_watch_reads.c - what watches share, and the limits on its memory: the remembered reads of
 * changes, and the encodings that are stored in a page of changes. */
#include "tests/statemachine/statemachine_fixture.h"
#include "tests/support/test.h"

#include <node/change_page.h>
#include <node/requests/watches/watch_reads.h>
#include <node/shared/node_private.h>

#include <string.h>

static struct node node;
static struct watch_reads recent;

/* Reads the changes of all keys from `revision` on.  Returns true if a remembered read was used. */
static bool is_remembered(uint64_t revision)
{
    struct watch_cursor cursor = { .next.revision = revision };
    struct change_page *page;
    uint64_t reads = node.stats.watch_reads;
    node.work = WORK_SLICE;
    ck_assert_int_eq(watch_reads_next(&recent, &node, &cursor, WORK_SLICE, &page), OK);
    ck_assert_uint_eq(cursor.next.revision, revision + 1);
    change_page_unref(page);
    return node.stats.watch_reads == reads;
}

/* Puts a value of `size` bytes, and returns the revision. */
static uint64_t put(struct machine *m, size_t size)
{
    static char value[WATCH_READS_BYTES_MAX + 1];
    memset(value, 'v', size);
    value[size] = '\0';
    apply_to_many(m, op_set("", value), "k", 1);
    return statemachine_revision(m->sm);
}

TEST(remembered_reads_are_limited_in_bytes)
{
    enum { THIRD = WATCH_READS_BYTES_MAX / 3 - 1000 };
    struct machine m;
    machine_init(&m);
    node.sm = m.sm;
    uint64_t first = put(&m, THIRD);
    for (int i = 1; i < 4; i++)
        put(&m, THIRD);
    uint64_t huge = put(&m, WATCH_READS_BYTES_MAX);
    for (uint64_t i = 0; i < 3; i++)
        ck_assert(!is_remembered(first + i));
    ck_assert(is_remembered(first));
    ck_assert(!is_remembered(first + 3));
    ck_assert(is_remembered(first + 1));
    ck_assert(!is_remembered(first));
    /* A read above the limit pushes out all others, but is itself shared. */
    ck_assert(!is_remembered(huge));
    ck_assert(is_remembered(huge));
    ck_assert(!is_remembered(first));
    watch_reads_clear(&recent);
    machine_fini(&m);
}

TEST(only_watches_with_equal_settings_share_a_read)
{
    struct machine m;
    machine_init(&m);
    node.sm = m.sm;
    const struct kv_position first = { .revision = put(&m, 1) };
    const struct kv_position second = { .revision = put(&m, 1) };
    const struct watch_cursor cursors[] = {
        { .next = first },
        { .next = second },
        { .next = { .revision = first.revision, .sub = 1 } },
        { .next = first, .lower = slice_text("a") },
        { .next = first, .upper = slice_text("z") },
        { .next = first, .match = slice_text("k*") },
        { .next = first, .keys_only = true },
        { .next = first, .previous = true },
        { .next = first, .previous = true, .previous_from = second.revision },
    };
    enum { CURSORS = sizeof cursors / sizeof cursors[0] };
    uint64_t before = node.stats.watch_reads;
    for (unsigned i = 0; i < 2 * CURSORS; i++) {
        struct watch_cursor cursor = cursors[i % CURSORS];
        struct change_page *page;
        node.work = WORK_SLICE;
        ck_assert_int_eq(watch_reads_next(&recent, &node, &cursor, WORK_SLICE, &page), OK);
        change_page_unref(page);
        ck_assert_uint_eq(node.stats.watch_reads - before, min_u64(i + 1, CURSORS));
    }
    watch_reads_clear(&recent);
    machine_fini(&m);
}

static unsigned encodings;

static struct blob *encode(void *size)
{
    encodings++;
    return blob_new(*(size_t *)size);
}

/* Encodes `page` twice in a format that yields `size` bytes.  Returns true if the page has stored
 * those bytes. */
static bool is_stored(struct change_page *page, size_t size)
{
    const struct change_format format = { encode, { size } };
    unsigned before = encodings;
    for (int i = 0; i < 2; i++)
        blob_unref(change_page_encode(page, &format, &size));
    return encodings == before + 1;
}

TEST(the_encodings_of_a_page_are_limited_in_bytes)
{
    struct encoded_items changes = { 0 };
    encoded_items_add_change(&changes, &(struct kv_change){ .item.key = slice_text("k") });
    size_t room = CHANGE_PAGE_GROWTH_MAX * changes.size + CHANGE_PAGE_EXTRA_BYTES;
    struct change_page *page = change_page_new(changes);
    ck_assert(!is_stored(page, room + 1));
    ck_assert(is_stored(page, room - 10));
    ck_assert(!is_stored(page, 11));
    ck_assert(is_stored(page, 10));
    change_page_unref(page);
}
