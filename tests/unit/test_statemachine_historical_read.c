/* test_statemachine_historical_read.c - a read at an earlier revision returns that revision's
 * state, also in pages while writes continue. */
#include "test_statemachine_support.h"

#include <holdfast/limits.h>

enum { KEYS = 60, REVISIONS = 900, LISTS = 1500 };

/* What there was at each revision: the revision in which each key was last set; 0: absent. */
struct model {
    uint64_t set_in[REVISIONS + 8][KEYS];
};

static struct slice key_of(int i, char out[8])
{
    snprintf(out, 8, "%c%c", 'a' + i / 10, 'a' + i % 10);
    return slice_text(out);
}

static void change(struct machine *m, struct model *model, uint64_t *seed)
{
    uint64_t revision = statemachine_revision(m->sm) + 1;
    struct kv_op ops[4];
    char keys[4][8], value[24];
    uint32_t n = 1 + (uint32_t)(next_random(seed) % 4);
    memcpy(model->set_in[revision], model->set_in[revision - 1], sizeof model->set_in[0]);
    snprintf(value, sizeof value, "%d", (int)revision);
    for (uint32_t i = 0; i < n; i++) {
        int key = (int)(next_random(seed) % KEYS);
        bool deletes = next_random(seed) % 3 == 0, prefix = next_random(seed) % 10 == 0;
        struct slice name = key_of(key, keys[i]);
        if (prefix)
            name.size = 1;
        ops[i] = (struct kv_op){ .type = prefix ? KV_DELETE_PREFIX : deletes ? KV_DELETE : KV_SET, .key = name,
                                 .value = deletes || prefix ? slice_of(NULL, 0) : slice_text(value) };
        for (int j = prefix ? key / 10 * 10 : key; j <= (prefix ? key / 10 * 10 + 9 : key); j++)
            model->set_in[revision][j] = deletes || prefix ? 0 : revision;
    }
    apply_ops(m, ops, n);
}

struct page {
    const uint64_t *set_in;
    int next; /* key */
    bool descending;
};

static void on_item(void *arg, const struct kv_item *item)
{
    struct page *page = arg;
    char key[8], value[24];
    int step = page->descending ? -1 : 1;
    while (page->next >= 0 && page->next < KEYS && page->set_in[page->next] == 0)
        page->next += step;
    ck_assert(page->next >= 0 && page->next < KEYS);
    ck_assert_msg(slice_equal(item->key, key_of(page->next, key)), "%.2s stands where %s should", (const char *)item->key.data, key);
    snprintf(value, sizeof value, "%d", (int)page->set_in[page->next]);
    ck_assert(slice_equal(item->value, slice_text(value)) && item->revision == page->set_in[page->next]);
    page->next += step;
}

static struct past *make_ready(struct machine *m, uint64_t revision, const struct list_query *query, uint64_t work)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct slice lower, upper;
    bool ready = false;
    uint64_t oldest;
    list_query_range(query, buf, &lower, &upper);
    if (query->after.size > 0)
        *(query->descending ? &upper : &lower) = query->after;
    struct past *past = statemachine_past_take(m->sm, revision, lower, upper, query->descending);
    ck_assert_ptr_nonnull(past);
    while (!ready)
        ck_assert_int_eq(statemachine_past_gather(m->sm, past, work, &ready, &oldest), OK);
    return past;
}

START_TEST(a_list_at_any_revision_returns_the_keys_of_that_revision)
{
    struct machine m;
    struct model *model = memory_new(sizeof *model);
    uint64_t seed = 11;
    machine_init(&m);
    while (statemachine_revision(m.sm) < REVISIONS) {
        uint64_t before = statemachine_revision(m.sm);
        change(&m, model, &seed);
        if (statemachine_revision(m.sm) == before) /* nothing was there to delete */
            continue;
        if (next_random(&seed) % 50 == 0)
            machine_flush(&m);
    }
    for (int i = 0; i < LISTS; i++) {
        uint64_t revision = 1 + next_random(&seed) % (statemachine_revision(m.sm) - 1);
        bool descending = next_random(&seed) % 2 == 0;
        struct page page = { model->set_in[revision], descending ? KEYS - 1 : 0, descending };
        struct list_query query = { .limit = 1 + (uint32_t)(next_random(&seed) % KEYS), .descending = descending };
        struct list_result result = { .more = true };
        while (result.more) {
            unsigned char after[KEY_SIZE_MAX];
            struct past *past = make_ready(&m, revision, &query, 1 + next_random(&seed) % 100);
            ck_assert_int_eq(statemachine_read_begin(m.sm), OK);
            statemachine_past_show(m.sm, past);
            ck_assert_int_eq(statemachine_list(m.sm, &query, on_item, &page, &result), OK);
            statemachine_read_end(m.sm);
            statemachine_past_release(past);
            memcpy(after, result.last, result.last_size);
            query.after = slice_of(after, result.last_size);
            if (statemachine_revision(m.sm) < REVISIONS + 4)
                change(&m, model, &seed);
        }
        for (; page.next >= 0 && page.next < KEYS; page.next += descending ? -1 : 1)
            ck_assert_uint_eq(page.set_in[page.next], 0);
    }
    free(model);
    machine_fini(&m);
}
END_TEST

static void on_old_item(void *arg, const struct kv_item *item)
{
    uint64_t *n = arg;
    ck_assert_uint_eq(item->value.size, 400 * 1000);
    ++*n;
}

/* More has been replaced than a table of the past may hold: pages end early, and nothing is missing. */
START_TEST(a_large_historical_read_is_split_into_more_pages)
{
    enum { MANY = 40 };
    struct machine m;
    char *value = memory_new(400 * 1000 + 1), key[8];
    machine_init(&m);
    memset(value, 'x', 400 * 1000);
    for (int i = 0; i < MANY; i++) {
        key_of(i, key);
        set(&m, key, value);
    }
    uint64_t revision = statemachine_revision(m.sm);
    for (int i = 0; i < MANY; i++) {
        key_of(i, key);
        set(&m, key, "new");
    }
    for (int descending = 0; descending < 2; descending++) {
        struct list_query query = { .limit = 1000, .descending = descending != 0 };
        struct list_result result = { .more = true };
        unsigned char after[KEY_SIZE_MAX];
        uint64_t n = 0;
        while (result.more) {
            struct past *past = make_ready(&m, revision, &query, UINT64_MAX);
            ck_assert_int_eq(statemachine_read_begin(m.sm), OK);
            statemachine_past_show(m.sm, past);
            ck_assert_int_eq(statemachine_list(m.sm, &query, on_old_item, &n, &result), OK);
            statemachine_read_end(m.sm);
            statemachine_past_release(past);
            memcpy(after, result.last, result.last_size);
            query.after = slice_of(after, result.last_size);
        }
        ck_assert_uint_eq(n, MANY);
    }
    free(value);
    machine_fini(&m);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_list_at_any_revision_returns_the_keys_of_that_revision,
        a_large_historical_read_is_split_into_more_pages,
    };
    return run_tests("past", tests, sizeof tests / sizeof tests[0], 60);
}
