/* kv_check.c - the comparisons with the model. */
#include "kv_check.h"

#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum { STEPS_MAX = 1000 * 1000 }; /* a read that needs more makes no progress */

char check_context[128];
void (*check_on_failure)(const char *text);

void check_fail(const char *file, int line, const char *format, ...)
{
    char text[1024];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (check_on_failure != NULL)
        check_on_failure(text);
    ck_abort_msg("%s:%d: %s (%s)", file, line, text, check_context);
    abort();
}

void check_equal(const char *file, int line, const char *what, uint64_t got, uint64_t wanted)
{
    if (got != wanted)
        check_fail(file, line, "%s is %" PRIu64 ", and should be %" PRIu64, what, got, wanted);
}

/* ---- items */

static const char *describe(bool exists, const struct kv_item *item, char out[160])
{
    if (!exists)
        return "nothing";
    uint64_t start = big_endian_get(item->key.data, MIN(item->key.size, 4));
    snprintf(out, 160,
             "key %" PRIx64 " of %zu bytes, revision %" PRIu64 ", created %" PRIu64
             ", version %" PRIu64 ", lease %" PRIu64 ", %zu of %" PRIu32 " value bytes",
             start, item->key.size, item->revision, item->create_revision, item->version,
             item->lease, item->value.size, item->value_size);
    return out;
}

/* Encoded items, or changes. */
static void check_page(const char *what, struct slice got, struct slice wanted)
{
    for (unsigned i = 0; !slice_equal(got, wanted); i++) {
        struct slice a = got, b = wanted;
        struct kv_item one, other;
        char texts[2][160];
        bool has_one = kv_items_next(&got, &one), has_other = kv_items_next(&wanted, &other);
        a.size -= got.size;
        b.size -= wanted.size;
        if (!has_one || !slice_equal(a, b))
            check_fail(__FILE__, __LINE__, "%s: item %u is {%s}, and should be {%s}", what, i,
                       describe(has_one, &one, texts[0]), describe(has_other, &other, texts[1]));
    }
}

void check_item(const struct kv_item *wanted, const struct kv_item *got)
{
    struct encoded_items pages[2] = { { 0 }, { 0 } };
    if (got != NULL)
        encoded_items_add(&pages[0], got);
    if (wanted != NULL)
        encoded_items_add(&pages[1], wanted);
    check_page("get", encoded_items_slice(&pages[0]), encoded_items_slice(&pages[1]));
    encoded_items_clear(&pages[0]);
    encoded_items_clear(&pages[1]);
}

void check_list(const struct model *model, struct kv_position view, const struct list_query *query,
                const struct list_result *got)
{
    struct list_result wanted = model_list(model, view, query);
    check_page("list", encoded_items_slice(&got->items), encoded_items_slice(&wanted.items));
    EXPECT_EQ(got->n, wanted.n);
    EXPECT_EQ(got->more, wanted.more);
    EXPECT(!got->more || slice_equal(blob_slice(got->last), blob_slice(wanted.last)));
    list_result_clear(&wanted);
}

/* ---- results */

static void check_operation(const struct model *model, const struct kv_op *op,
                            const struct kv_result *got, struct kv_result wanted)
{
    struct encoded_items page = { 0 };
    if (wanted.deferred && !got->deferred && op->scope == SCOPE_KEY) { /* it may be either */
        const struct kv_item *item = model_get(model, wanted.view, op->key);
        if (item != NULL)
            encoded_items_add(&page, item);
        wanted = (struct kv_result){ .type = KV_GET, .value = encoded_items_slice(&page) };
    }
    EXPECT_EQ(got->type, wanted.type);
    EXPECT_EQ(got->holds, wanted.holds);
    EXPECT_EQ(got->created, wanted.created);
    EXPECT_EQ(got->more, wanted.more);
    EXPECT_EQ(got->deferred, wanted.deferred);
    EXPECT_EQ(got->revision, wanted.revision);
    EXPECT_EQ(got->create_revision, wanted.create_revision);
    EXPECT_EQ(got->version, wanted.version);
    EXPECT_EQ(got->deleted, wanted.deleted);
    EXPECT_EQ(got->reverted_to, wanted.reverted_to);
    EXPECT_EQ(got->put, wanted.put);
    EXPECT_EQ(got->skipped, wanted.skipped);
    EXPECT_EQ(got->copied_bytes, wanted.copied_bytes);
    EXPECT_EQ(got->view.revision, wanted.view.revision);
    EXPECT_EQ(got->view.sub, wanted.view.sub);
    if (got->type == KV_GET)
        check_page("get", got->value, wanted.value);
    EXPECT(slice_equal(got->value, wanted.value));
    encoded_items_clear(&page);
}

static const struct kv_op *ops_of(struct slice command)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command decoded;
    return command_decode(command, ops, &decoded) == OK ? ops : NULL;
}

void check_quota(const struct quota_info *got, const struct quota_info *wanted)
{
    EXPECT(slice_equal(got->prefix, wanted->prefix));
    EXPECT_EQ(got->max_bytes, wanted->max_bytes);
    EXPECT_EQ(got->max_keys, wanted->max_keys);
    EXPECT_EQ(got->bytes, wanted->bytes);
    EXPECT_EQ(got->keys, wanted->keys);
    EXPECT_EQ(got->is_counting, wanted->is_counting);
}

void check_result(const struct model *model, struct slice command, struct slice encoded,
                  const struct command_result *got)
{
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result wanted;
    const struct kv_op *ops = ops_of(command);
    EXPECT_EQ(result_decode(encoded, results, &wanted), OK);
    /* The model's result is encoded, and so has one code for the quota and the charge limit. */
    if (wanted.err == ERR_CLUSTER_QUOTA && got->needed_bytes > 0)
        wanted.err = ERR_NO_SPACE;
    if (got->err != wanted.err)
        check_fail(__FILE__, __LINE__, "the result is \"%s\" at %u, and should be \"%s\" at %u",
                   err_text(got->err), got->failed_op, err_text(wanted.err), wanted.failed_op);
    EXPECT_EQ(got->revision, wanted.revision);
    EXPECT(wanted.index == 0 || (got->index == wanted.index && got->term == wanted.term));
    EXPECT_EQ(got->otherwise, wanted.otherwise);
    EXPECT_EQ(got->replayed, wanted.replayed);
    EXPECT_EQ(got->failed_op, wanted.failed_op);
    EXPECT_EQ(got->failed_revision, wanted.failed_revision);
    EXPECT_EQ(got->failed_left_ms, wanted.failed_left_ms);
    check_quota(&got->failed_quota, &wanted.failed_quota);
    EXPECT_EQ(got->has_too_many_keys, wanted.has_too_many_keys);
    EXPECT_EQ(got->n, wanted.n);
    /* The time left in a read-only program depends on when the program ran. */
    for (uint32_t i = 0; wanted.index != 0 && i < got->n; i++)
        if (!wanted.results[i].deferred)
            EXPECT_EQ(got->results[i].left_ms, wanted.results[i].left_ms);
    for (uint32_t i = 0; i < got->n; i++)
        check_operation(model, &ops[i], &got->results[i], wanted.results[i]);
}

/* ---- the steps of reads; each returns whether there is another */

/* A read fails if, and only if, it begins before `oldest`. */
static bool is_compacted(struct checked_read *read, enum err err, struct kv_position oldest)
{
    read->compacted = kv_position_before(read->view, oldest);
    EXPECT_EQ(err == ERR_COMPACTED, read->compacted);
    return read->compacted;
}

static bool step_get(struct checked_read *read, const struct model *model, struct statemachine *sm)
{
    struct kv_item got;
    struct blob *buffer = NULL;
    enum err err = statemachine_get(sm, read->view, read->key, read->value_max, &got, &buffer);
    if (is_compacted(read, err, kv_view_at(statemachine_horizon(sm))))
        return false;
    const struct kv_item *found = model_get(model, read->view, read->key);
    EXPECT_EQ(err, found != NULL ? OK : ERR_KEY_NOT_FOUND);
    if (found == NULL)
        return false;
    struct kv_item wanted = *found;
    if (wanted.value_size > read->value_max) {
        wanted.value = slice_of(NULL, 0);
        EXPECT(buffer == NULL);
    }
    EXPECT_EQ(got.value_size, wanted.value_size);
    check_item(&wanted, &got);
    blob_unref(buffer);
    return false;
}

static bool step_list(struct checked_read *read, const struct model *model, struct statemachine *sm,
                      uint64_t *work)
{
    struct list_result *got = &read->list;
    enum err err = statemachine_list(sm, read->view, &read->query, got, work);
    if (is_compacted(read, err, kv_view_at(statemachine_horizon(sm))))
        return false;
    EXPECT_EQ(err, OK);
    if (!got->complete)
        return true;
    check_list(model, read->view, &read->query, got);
    bool more = got->more;
    if (more) {
        blob_unref(read->cursor);
        read->cursor = blob_ref(got->last);
        read->query.after = blob_slice(read->cursor);
    }
    list_result_clear(got);
    return more;
}

static void add_change(const struct model *model, const struct model_change *change,
                       const struct changes_query *query, uint64_t horizon,
                       struct encoded_items *page)
{
    struct kv_change out = { .item = change->item,
                             .deleted = change->deleted,
                             .expired = change->expired };
    uint64_t revision = change->at.revision;
    if (!kv_range_contains(query->lower, query->upper, change->item.key) ||
        !model_matches(query->match, change->item.key))
        return;
    out.has_previous = query->previous_from != 0 && revision >= query->previous_from &&
                       revision > horizon && change->previous != 0 &&
                       !model->changes[change->previous - 1].deleted;
    if (out.has_previous)
        out.previous = model->changes[change->previous - 1].item;
    if (query->keys_only)
        out.item.value = out.previous.value = slice_of(NULL, 0);
    encoded_items_add_change(page, &out);
}

size_t check_changes(const struct model *model, const struct changes_query *query, uint64_t horizon,
                     struct kv_position from, struct kv_position to,
                     const struct encoded_items *got)
{
    struct encoded_items wanted = { 0 };
    size_t before_last_revision = 0;
    for (size_t i = model_find_change(model, from);
         i < model->n_changes && kv_position_before(model->changes[i].at, to); i++) {
        if (model->changes[i].at.sub == 0)
            before_last_revision = wanted.size;
        add_change(model, &model->changes[i], query, horizon, &wanted);
    }
    check_page("changes", encoded_items_slice(got), encoded_items_slice(&wanted));
    encoded_items_clear(&wanted);
    return before_last_revision;
}

static bool step_changes(struct checked_read *read, const struct model *model,
                         struct statemachine *sm, uint64_t *work)
{
    struct kv_position at = read->view, end = kv_view_at(statemachine_applied_revision(sm));
    struct encoded_items got = { 0 };
    uint64_t horizon = statemachine_horizon(sm);
    enum err err = statemachine_changes(sm, &read->changes, &at, &got, work);
    if (is_compacted(read, err, (struct kv_position){ horizon, 0 }))
        return false;
    EXPECT_EQ(err, OK);
    EXPECT(!kv_position_before(end, at));
    EXPECT(kv_position_before(read->view, at) || !kv_position_before(at, end));
    EXPECT(at.sub == 0 || read->changes.revision_bytes_max < SIZE_MAX);
    EXPECT(check_changes(model, &read->changes, horizon, read->view, at, &got) <
           read->changes.bytes_max);
    encoded_items_clear(&got);
    read->view = at;
    return kv_position_before(at, end);
}

static uint64_t oldest_read(struct slice bytes, uint64_t revision)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    if (command_decode(bytes, ops, &command) != OK || command.n == 0 || ops[0].type != KV_REVERT)
        return revision;
    return ops[0].revision != 0 ? MIN(ops[0].revision, ops[0].as_of) : ops[0].as_of;
}

static bool step_program(struct checked_read *read, struct model *model, struct statemachine *sm,
                         uint64_t *work)
{
    struct slice command = blob_slice(read->command);
    struct command_result got;
    bool done;
    if (read->steps == 1) {
        read->view = kv_view_at(statemachine_revision(sm));
        read->compacted_at_start = statemachine_compacted(sm);
    }
    enum err err = statemachine_query(sm, read->program, command, work, &got, &done);
    uint64_t revision = read->view.revision - 1;
    read->compacted =
        err == ERR_COMPACTED && oldest_read(command, revision) < statemachine_horizon(sm);
    if (read->compacted)
        return false;
    EXPECT_EQ(err, OK);
    EXPECT_EQ(program_state_revision(read->program), done ? 0 : revision);
    if (!done)
        return true;
    if (got.err == ERR_COMPACTED) { /* a compaction since its start may count */
        uint64_t as_of = ops_of(command)[got.failed_op].as_of;
        if (as_of >= read->compacted_at_start && as_of < statemachine_compacted(sm))
            return false;
    }
    struct blob *wanted = model_query(model, command, revision, read->compacted_at_start);
    check_result(model, command, blob_slice(wanted), &got);
    blob_unref(wanted);
    return false;
}

bool read_step(struct checked_read *read, struct model *model, struct statemachine *sm,
               uint64_t work)
{
    uint64_t left = work;
    EXPECT(++read->steps < STEPS_MAX);
    bool more = read->type == READ_GET       ? step_get(read, model, sm)
                : read->type == READ_LIST    ? step_list(read, model, sm, &left)
                : read->type == READ_CHANGES ? step_changes(read, model, sm, &left)
                                             : step_program(read, model, sm, &left);
    EXPECT(left <= work);
    return more;
}

void read_clear(struct checked_read *read)
{
    list_result_clear(&read->list);
    blob_unref(read->cursor);
    blob_unref(read->command);
    program_state_free(read->program);
    *read = (struct checked_read){ .type = READ_NONE };
}

/* ---- choosing reads */

/* The latest; or at any change since just before the horizon, often near one of the two ends. */
static struct kv_position random_view(struct kv_random *random, const struct model *model,
                                      uint64_t horizon, uint64_t revision)
{
    size_t first = model_find_change(model, (struct kv_position){ horizon - (horizon > 0), 0 });
    size_t end = model_find_change(model, kv_view_at(revision));
    uint64_t kind = random_below(random, 4);
    if (kind == 0 || first >= end)
        return kv_view_at(revision);
    size_t step = random_below(random, kind == 1 ? end - first : MIN(end - first, 20));
    struct kv_position view = model->changes[kind == 2 ? end - 1 - step : first + step].at;
    view.sub = random_one_in(random, 2) ? view.sub : 0;
    return view;
}

struct kv_position read_random_view(struct kv_random *random, const struct model *model,
                                    const struct statemachine *sm, uint64_t revision)
{
    struct kv_position view = random_view(random, model, statemachine_horizon(sm), revision);
    if (view.revision > statemachine_applied_revision(sm))
        view.sub = 0;
    return view;
}

static struct changes_query random_changes(struct kv_random *random, uint64_t revision)
{
    static const size_t sizes[] = { 1, 100, 3000, SIZE_MAX };
    struct changes_query query = { .keys_only = random_one_in(random, 4) };
    if (random_one_in(random, 3))
        query.lower = random_bound(random);
    if (random_one_in(random, 3))
        query.upper = random_bound(random);
    if (!random_one_in(random, 4))
        query.previous_from = random_one_in(random, 2) ? 1 : revision + random_below(random, 4);
    query.bytes_max = sizes[random_below(random, 4)];
    query.revision_bytes_max = sizes[random_below(random, 4)];
    return query;
}

struct checked_read read_random(struct kv_random *random, const struct model *model,
                                const struct statemachine *sm, uint64_t revision)
{
    static const enum read_type types[] = { READ_GET,  READ_GET,  READ_GET,     READ_LIST,
                                            READ_LIST, READ_LIST, READ_CHANGES, READ_PROGRAM };
    struct checked_read read = { .type = types[random_below(random, 8)] };
    read.view = read_random_view(random, model, sm, revision);
    if (read.type == READ_GET) {
        read.key = random_key(random);
        read.value_max = random_one_in(random, 4) ? random_below(random, 20) : SIZE_MAX;
    } else if (read.type == READ_LIST) {
        read.query = random_query(random);
    } else if (read.type == READ_CHANGES) {
        read.changes = random_changes(random, read.view.revision);
        if (kv_position_before(kv_view_at(statemachine_applied_revision(sm)), read.view))
            read.view = kv_view_at(statemachine_applied_revision(sm));
    } else {
        read.command = random_readonly_program(random, model);
        read.program = program_state_new();
    }
    return read;
}

struct checked_read read_deferred(const struct kv_op *op, struct kv_position view)
{
    if (op->scope == SCOPE_KEY)
        return (struct checked_read){ READ_GET, view, .key = op->key, .value_max = SIZE_MAX };
    return (struct checked_read){ READ_LIST, view, .query = list_query_of(op) };
}

/* ---- in one call */

void check_lease_keys(const struct model *model, struct statemachine *sm, uint64_t id,
                      uint64_t work)
{
    struct kv_position view = kv_view_at(statemachine_revision(sm));
    struct list_result got = { 0 };
    struct kv_item item;
    size_t at = 0;
    for (uint64_t steps = 0; !got.complete; steps++) {
        EXPECT_EQ(statemachine_lease_keys(sm, id, slice_of(NULL, 0), &got, &(uint64_t){ work }),
                  OK);
        EXPECT(steps < STEPS_MAX);
    }
    for (size_t i = 0; i < model->n_keys; i++) {
        const struct kv_item *wanted = model_get(model, view, blob_slice(model->keys[i].key));
        if (wanted != NULL && wanted->lease == id)
            EXPECT(encoded_items_next(&got.items, &at, &item) &&
                   slice_equal(item.key, wanted->key));
    }
    EXPECT(at == got.items.size && !got.more);
    struct lease lease;
    EXPECT_EQ(statemachine_read_lease(sm, id, &lease), OK);
    EXPECT_EQ(lease.n_keys, got.n);
    list_result_clear(&got);
}

void check_everything(struct model *model, struct statemachine *sm)
{
    struct kv_position latest = kv_view_at(statemachine_revision(sm));
    struct checked_read reads[] = {
        { READ_LIST, .view = latest },
        { READ_LIST, .view = latest, .query.descending = true },
        { READ_LIST, .view = kv_view_at(MAX(statemachine_horizon(sm), 1)) },
        { READ_CHANGES, .view = { MAX(statemachine_horizon(sm), 1), 0 },
          .changes = { .previous_from = 1,
                       .bytes_max = SIZE_MAX,
                       .revision_bytes_max = SIZE_MAX } },
    };
    for (size_t i = 0; i < sizeof reads / sizeof reads[0]; i++) {
        while (read_step(&reads[i], model, sm, UINT64_MAX))
            ;
        EXPECT(!reads[i].compacted);
        read_clear(&reads[i]);
    }
    EXPECT_EQ(statemachine_verify(sm), OK);
}
