/* test_list.c - pages of keys from both parts of the write buffer and the store. */
#include "statemachine_fixture.h"
#include "tests/storage/memory_faults.h"
#include "tests/support/test.h"

/* Collects keys as text, "a b c", with values in the form "a=1" unless keys_only. */
struct page {
    char text[2048];
    uint64_t n;
    size_t bytes;
    bool more;
};

static struct page list(struct machine *m, struct list_query query)
{
    struct list_result result = list_at(m, latest_view(m), query);
    struct page page = { "", result.n, result.items.size, result.more };
    struct kv_item item;
    for (size_t at = 0; encoded_items_next(&result.items, &at, &item);) {
        size_t used = strlen(page.text);
        snprintf(page.text + used, sizeof page.text - used, "%s%.*s%s%.*s", used > 0 ? " " : "",
                 (int)item.key.size, (const char *)item.key.data, query.keys_only ? "" : "=",
                 (int)item.value.size, item.value.size > 0 ? (const char *)item.value.data : "");
    }
    list_result_clear(&result);
    return page;
}

static void expect(struct machine *m, struct list_query query, const char *text, bool more)
{
    query.keys_only = true;
    struct page page = list(m, query);
    ck_assert_str_eq(page.text, text);
    ck_assert_int_eq(page.more, more);
}

/* Keys a .. i, spread over all three layers, with deleted and overwritten ones among them. */
static void spread(struct machine *m)
{
    machine_init(m);
    memory_disk_hold(m->disk, true);
    set(m, "a", "store");
    set(m, "b", "store");
    set(m, "d", "store");
    set(m, "e", "store");
    set(m, "g", "store");
    set(m, "x", "store");
    machine_submit(m);
    ck_assert(memory_disk_write(m->disk, true));
    machine_drain(m);

    set(m, "b", "sealed");
    set(m, "c", "sealed");
    apply_one(m, op_delete("d"));
    apply_one(m, op_delete("e"));
    set(m, "f", "sealed");
    set(m, "h", "sealed");
    machine_submit(m);
    ck_assert(statemachine_is_flushing(m->sm));

    set(m, "c", "open");
    set(m, "e", "open");
    apply_one(m, op_delete("h"));
    apply_one(m, op_delete("x"));
    set(m, "i", "open");
}

static void expect_spread(struct machine *m)
{
    struct list_query all = { .limit = 100 };
    struct page page = list(m, all);
    ck_assert_str_eq(page.text, "a=store b=sealed c=open e=open f=sealed g=store i=open");
    ck_assert_uint_eq(page.n, 7);
    ck_assert(!page.more);
    all.descending = true;
    ck_assert_str_eq(list(m, all).text, "i=open g=store f=sealed e=open c=open b=sealed a=store");
    all.count_only = true;
    page = list(m, all);
    ck_assert_uint_eq(page.n, 7);
    ck_assert(!page.more && page.text[0] == '\0');
}

TEST(lists_merge_unflushed_flushing_and_stored_keys)
{
    struct machine m;
    spread(&m);
    expect_spread(&m);
    ck_assert(memory_disk_write(m.disk, true)); /* written, but the completion is still pending */
    expect_spread(&m);
    machine_drain(&m);
    expect_spread(&m);
    memory_disk_hold(m.disk, false);
    machine_flush(&m);
    ck_assert_uint_eq(statemachine_unsaved_bytes(m.sm), 0);
    expect_spread(&m);
    machine_fini(&m);
}

TEST(start_is_included_and_end_is_not)
{
    struct machine m;
    spread(&m);
    struct list_query query = { .start = slice_text("b"), .end = slice_text("f") };
    expect(&m, query, "b c e", false);
    query.descending = true;
    expect(&m, query, "e c b", false);
    query = (struct list_query){ .start = slice_text("d") }; /* a deleted key is a fine bound */
    expect(&m, query, "e f g i", false);
    query = (struct list_query){ .end = slice_text("d"), .descending = true };
    expect(&m, query, "c b a", false);
    query = (struct list_query){ .start = slice_text("f"), .end = slice_text("b") };
    expect(&m, query, "", false);
    query.descending = true;
    expect(&m, query, "", false);
    query = (struct list_query){ .start = slice_text("j") };
    expect(&m, query, "", false);
    query = (struct list_query){ .end = slice_text("a"), .descending = true };
    expect(&m, query, "", false);
    machine_fini(&m);
}

TEST(pages_continue_after_the_cursor)
{
    struct machine m;
    spread(&m);
    struct list_query query = { .limit = 3 };
    expect(&m, query, "a b c", true);
    query.after = slice_text("c");
    expect(&m, query, "e f g", true);
    query.after = slice_text("g");
    expect(&m, query, "i", false);
    query.after = slice_text("i");
    expect(&m, query, "", false);
    query = (struct list_query){ .limit = 3, .descending = true };
    expect(&m, query, "i g f", true);
    query.after = slice_text("f");
    expect(&m, query, "e c b", true);
    query.after = slice_text("b");
    expect(&m, query, "a", false);
    query.after = slice_text("a");
    expect(&m, query, "", false);
    query.after = slice_text("d"); /* its key was deleted between the pages */
    expect(&m, query, "c b a", false);
    query = (struct list_query){ .limit = 3, .after = slice_text("d") };
    expect(&m, query, "e f g", true);
    query = (struct list_query){ .start = slice_text("c"), .after = slice_text("a") };
    expect(&m, query, "c e f g i", false);
    query =
        (struct list_query){ .end = slice_text("c"), .after = slice_text("z"), .descending = true };
    expect(&m, query, "b a", false);
    machine_fini(&m);
}

TEST(the_more_flag_is_exact)
{
    struct machine m;
    machine_init(&m);
    set(&m, "a", "1");
    set(&m, "b", "1");
    set(&m, "c", "1");
    machine_flush(&m);
    apply_one(&m, op_delete("c")); /* hidden: behind b there is nothing */
    struct list_query query = { .limit = 2 };
    expect(&m, query, "a b", false);
    query.limit = 1;
    expect(&m, query, "a", true);
    query = (struct list_query){ .limit = 1, .end = slice_text("b") };
    expect(&m, query, "a", false);
    query = (struct list_query){ .limit = 1, .start = slice_text("b"), .descending = true };
    expect(&m, query, "b", false);
    machine_fini(&m);
}

TEST(prefixes_bound_both_ends)
{
    static const char *const keys[] = { "a", "a/",   "a/1",      "a/2",      "a0",
                                        "b", "\xff", "\xff\xff", "\xff\xffz" };
    struct machine m;
    machine_init(&m);
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        set(&m, keys[i], "1");
        if (i == 3)
            machine_flush(&m);
    }
    struct list_query query = { .prefix = slice_text("a/") };
    expect(&m, query, "a/ a/1 a/2", false);
    query.descending = true;
    expect(&m, query, "a/2 a/1 a/", false);
    query.after = slice_text("a/1");
    expect(&m, query, "a/", false);
    query = (struct list_query){ .prefix = slice_text("a/"),
                                 .start = slice_text("a/1"),
                                 .end = slice_text("a/2") };
    expect(&m, query, "a/1", false);
    query = (struct list_query){ .prefix = slice_text("a/"), .start = slice_text("a") };
    expect(&m, query, "a/ a/1 a/2", false);
    query = (struct list_query){ .prefix = slice_text("a/"), .end = slice_text("z") };
    expect(&m, query, "a/ a/1 a/2", false);
    query = (struct list_query){ .prefix = slice_text("\xff\xff") };
    expect(&m, query, "\xff\xff \xff\xffz", false);
    query.descending = true;
    expect(&m, query, "\xff\xffz \xff\xff", false);
    query = (struct list_query){ .prefix = slice_text("\xff"), .descending = true, .limit = 2 };
    expect(&m, query, "\xff\xffz \xff\xff", true);
    query = (struct list_query){ .prefix = slice_text("c") };
    expect(&m, query, "", false);
    machine_fini(&m);
}

TEST(keys_of_maximum_size_work_as_bounds)
{
    char key[KEY_SIZE_MAX + 1];
    struct machine m;
    machine_init(&m);
    memset(key, 0xff, KEY_SIZE_MAX);
    key[KEY_SIZE_MAX] = '\0';
    struct slice longest = slice_text(key);
    set(&m, key, "1");
    set(&m, "a", "1");
    machine_flush(&m);
    struct list_query query = { .prefix = longest, .limit = 10, .descending = true };
    ck_assert_uint_eq(list(&m, query).n, 1);
    query = (struct list_query){ .after = longest, .limit = 10 };
    ck_assert_uint_eq(list(&m, query).n, 0);
    query.descending = true;
    expect(&m, query, "a", false);
    query = (struct list_query){ .end = longest, .limit = 10 };
    expect(&m, query, "a", false);
    query.end.size++; /* just after it */
    ck_assert_uint_eq(list(&m, query).n, 2);
    query.descending = true;
    ck_assert_uint_eq(list(&m, query).n, 2);
    machine_fini(&m);
}

TEST(a_page_is_bounded_in_bytes)
{
    enum { EXTRA = KV_ITEM_OVERHEAD + 1 };
    static char value[PAGE_BYTES_MAX];
    /* a, b and c fill a page to the last byte */
    static const size_t sizes[] = { 400000, 400000,         PAGE_BYTES_MAX - 800000 - 3 * EXTRA,
                                    1,      PAGE_BYTES_MAX, 1 };
    static const struct {
        const char *after;
        uint64_t n;
        bool more;
        size_t bytes;
    } pages[] = {
        { "", 3, true, PAGE_BYTES_MAX },
        { "c", 1, true, EXTRA + 1 },              /* the next one would pass the bound */
        { "d", 1, true, EXTRA + PAGE_BYTES_MAX }, /* larger than a page: alone */
        { "e", 1, false, EXTRA + 1 },
    };
    char key[2] = "a";
    struct machine m;
    machine_init(&m);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++, key[0]++)
        apply_one(&m, (struct kv_op){ .type = KV_SET,
                                      .key = slice_text(key),
                                      .value = slice_of(value, sizes[i]) });
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++) {
        struct list_query query = { .limit = 100, .after = slice_text(pages[i].after) };
        struct page page = list(&m, query);
        ck_assert_uint_eq(page.n, pages[i].n);
        ck_assert_int_eq(page.more, pages[i].more);
        ck_assert_uint_eq(page.bytes, pages[i].bytes);
        query.keys_only = true; /* what is not delivered does not count */
        ck_assert(!list(&m, query).more);
    }
    machine_fini(&m);
}

/* Each growth of a page may copy the page's content. */
TEST(a_large_page_is_copied_little_while_it_grows)
{
    enum { KEYS = 200, VALUE_SIZE = 2000, PAGE_SIZE_MAX = 256 * 1024 };
    static char value[VALUE_SIZE + 1];
    const struct list_query query = { .limit = 500, .bytes_max = PAGE_SIZE_MAX };
    struct list_result result = { 0 };
    struct machine m;
    size_t copied = 0;
    machine_init(&m);
    memset(value, 'v', VALUE_SIZE);
    apply_to_many(&m, op_set("", value), "k", KEYS);
    while (!result.complete) {
        const struct encoded_items before = result.items;
        ck_assert_int_eq(
            statemachine_list(m.sm, latest_view(&m), &query, &result, &(uint64_t){ 1 }), OK);
        if (result.items.capacity != before.capacity)
            copied += before.size;
    }
    ck_assert(result.more);
    ck_assert_uint_le(copied, result.items.size / 4);
    ck_assert_uint_le(result.items.capacity, PAGE_SIZE_MAX);
    list_result_clear(&result);
    machine_fini(&m);
}
