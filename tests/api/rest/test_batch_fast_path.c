/* test_batch_fast_path.c - the fast path for batches agrees with the general parser. */
#include "tests/support/test.h"

#include <api/rest/batch_parser.h>
#include <api/rest/json_reader.h>
#include <base/limits.h>

#include <stdio.h>
#include <stdlib.h>

static struct kv_op fast[BATCH_OPS_MAX], slow[BATCH_OPS_MAX];

/* True: the fast path accepted it, and so did the general parser, with the same operations. */
static bool agrees(struct slice body)
{
    uint32_t n_fast, n_slow = 0;
    struct problem problem;
    if (!batch_read_fast(body, fast, &n_fast))
        return false;
    struct cJSON *tree = json_parse(body, &problem);
    ck_assert_msg(tree != NULL && batch_read(tree, slow, &n_slow, &problem),
                  "only the fast path accepts %.*s", (int)body.size, (const char *)body.data);
    ck_assert_uint_eq(n_fast, n_slow);
    for (uint32_t i = 0; i < n_slow; i++) {
        ck_assert_int_eq(fast[i].type, slow[i].type);
        ck_assert_int_eq(fast[i].condition, slow[i].condition);
        ck_assert(slice_equal(fast[i].key, slow[i].key));
        ck_assert(slice_equal(fast[i].value, slow[i].value));
    }
    cJSON_Delete(tree);
    return true;
}

static bool agrees_text(const char *body)
{
    return agrees(slice_text(body));
}

TEST(simple_batches_take_the_fast_path)
{
    ck_assert(agrees_text("{\"operations\":[{\"type\":\"set\",\"key\":\"a\",\"value\":\"1\"}]}"));
    ck_assert(agrees_text("{\"operations\":[{\"type\":\"put\",\"key\":\"a\",\"value\":\"1\"}]}"));
    ck_assert(agrees_text(
        " {\n\"operations\" : [ { \"value\":\"\" , \"key\" :\"a/\xc3\xa4\",\t\"type\":\"set\" } ,"
        "{\"type\":\"get\",\"key\":\"b\"},{\"key\":\"c\",\"type\":\"delete\"} ] }\r\n"));
}

TEST(other_batches_are_left_to_the_general_parser)
{
    static const char *const bodies[] = {
        "",
        "{",
        "{}",
        "{\"operations\":[]}",
        "{\"operations\":[{}]}",
        "{\"operation\":[]}",
        "{\"operations\":[{\"type\":\"set\",\"key\":\"a\"}]}",
        "{\"operations\":[{\"type\":\"set\",\"key\":\"\",\"value\":\"1\"}]}",
        "{\"operations\":[{\"type\":\"add\",\"key\":\"a\"}]}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\",\"value\":\"1\"}]}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\",\"key\":\"b\"}]}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\",\"if_match\":\"*\"}]}",
        "{\"operations\":[{\"type\":\"get\",\"key_b64\":\"YQ==\"}]}",
        "{\"operations\":[{\"type\":\"delete_prefix\",\"prefix\":\"a\"}]}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\\n\"}]}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\xc3\"}]}",
        "{\"operations\":[{\"type\":\"get\",\"key\":1}]}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\"},]}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\"}],}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\"}]}x",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\"}],\"more\":1}",
        "{\"operations\":[{\"type\":\"get\",\"key\":\"a\"",
    };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++)
        ck_assert_msg(!agrees_text(bodies[i]), "taken: %s", bodies[i]);
    ck_assert(!agrees((struct slice){ NULL, 0 }) &&
              !json_looks_like_object((struct slice){ NULL, 0 }));
}

TEST(an_overlong_batch_does_not_take_the_fast_path)
{
    static char body[64 * (BATCH_OPS_MAX + 2)];
    for (uint32_t n = BATCH_OPS_MAX - 1; n <= BATCH_OPS_MAX + 1; n++) {
        char *at = body + sprintf(body, "{\"operations\":[");
        for (uint32_t i = 0; i < n; i++)
            at += sprintf(at, "%s{\"type\":\"get\",\"key\":\"%u\"}", i > 0 ? "," : "", i);
        sprintf(at, "]}");
        ck_assert_int_eq(agrees_text(body), n <= BATCH_OPS_MAX);
    }
}

TEST(key_limits_match_the_general_parser)
{
    char body[KEY_SIZE_MAX + 64], key[KEY_SIZE_MAX + 2];
    for (size_t size = KEY_SIZE_MAX - 1; size <= KEY_SIZE_MAX + 1; size++) {
        memset(key, 'k', size);
        key[size] = '\0';
        sprintf(body, "{\"operations\":[{\"type\":\"get\",\"key\":\"%s\"}]}", key);
        ck_assert_int_eq(agrees_text(body), size <= KEY_SIZE_MAX);
    }
}

TEST(both_parsers_agree_on_corrupt_batches)
{
    static const char seed_body[] =
        "{ \"operations\" : [{\"type\":\"set\",\"key\":\"a\xc3\xa4\",\"value\":\"b c\"},"
        "{\"key\":\"d\",\"type\":\"get\"}, {\"type\":\"delete\",\"key\":\"e\"} ] }";
    static const char bytes[] = "{}[]\",:\\ \n\xc3\xa4typkeyvalugd\0";
    unsigned state = 4711, taken = 0;
    for (unsigned round = 0; round < 100000; round++) {
        char body[sizeof seed_body];
        memcpy(body, seed_body, sizeof body);
        size_t size = sizeof body - 1;
        for (unsigned changes = 0; changes < 1 + round % 3; changes++) {
            state = state * 1664525u + 1013904223u;
            size_t at = (state >> 8) % size;
            body[at] = bytes[(state >> 20) % sizeof bytes];
            if (state % 7 == 0)
                size = at + 1;
        }
        taken += agrees(slice_of(body, size));
    }
    ck_assert_uint_gt(taken, 1000);
}
