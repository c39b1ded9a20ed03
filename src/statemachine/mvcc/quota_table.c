/* quota_table.c - finds the quota of a key, counts its use, and stores it.
 *
 * Each quota has a row "quota.SLOT" in TABLE_META.  The row's text has six numbers, the prefix in
 * hexadecimal, and during the first count also the cursor. */
#include <statemachine/mvcc/quota_table.h>

#include <base/encoding/hex.h>
#include <base/encoding/text.h>
#include <base/panic.h>
#include <statemachine/mvcc/read_costs.h>
#include <storage/state_store.h>
#include <wire/checksum.h>

#include <endian.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define ROW_PREFIX "quota."

/* A step of a first count ends at either limit, after about a millisecond.  The limits belong to
 * cluster version 3, because a write during the count is judged by what has been counted. */
enum { STEP_KEYS_MAX = 4096, STEP_KEY_BYTES_MAX = 256 * 1024 };

enum { NUMBERS = 6 };

/* ---- finding */

/* Two keys with different heads sort as their heads do. */
static uint64_t head_of(struct slice key)
{
    uint64_t head = 0;
    memcpy(&head, key.data, MIN(key.size, sizeof head));
    return be64toh(head);
}

/* Returns the number of quotas whose prefixes do not sort after `key`. */
static uint32_t count_up_to(const struct quota_table *table, struct slice key)
{
    uint32_t low = 0, high = table->n;
    uint64_t head = high > 0 ? head_of(key) : 0;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        const struct quota *quota = table->at[middle];
        if (quota->head != head ? quota->head < head
                                : slice_compare(blob_slice(quota->prefix), key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct quota *quota_table_find(const struct quota_table *table, struct slice key)
{
    /* Whatever sorts between a prefix and one of its keys begins with that prefix.  Prefixes do not
     * overlap, so only the last one before the key can cover it. */
    uint32_t n = count_up_to(table, key);
    struct quota *last = n > 0 ? table->at[n - 1] : NULL;
    return last != NULL && slice_has_prefix(key, blob_slice(last->prefix)) ? last : NULL;
}

struct quota *quota_table_find_overlap(const struct quota_table *table, struct slice prefix)
{
    uint32_t next = count_up_to(table, prefix);
    if (next < table->n && slice_has_prefix(blob_slice(table->at[next]->prefix), prefix))
        return table->at[next];
    return quota_table_find(table, prefix);
}

/* ---- the changes of one entry */

static void add_use(struct quota_use *sum, struct quota_use more)
{
    sum->bytes += more.bytes;
    sum->keys += more.keys;
}

static void touch(struct quota_table *table, struct quota *quota)
{
    if (quota->is_touched)
        return;
    quota->is_touched = true;
    quota->before = quota->use;
    quota->change = (struct quota_use){ 0 };
    quota->next_touched = table->touched;
    table->touched = quota;
}

struct quota *quota_table_plan(struct quota_table *table, struct slice key, struct quota_use change)
{
    struct quota *quota = change.bytes != 0 ? quota_table_find(table, key) : NULL;
    if (quota != NULL) {
        touch(table, quota);
        add_use(&quota->change, change);
    }
    return quota;
}

void quota_table_note(struct quota_table *table, struct slice key, struct quota_use change)
{
    struct quota *quota = quota_table_plan(table, key, change);
    if (quota == NULL ||
        (quota->cursor != NULL && slice_compare(key, blob_slice(quota->cursor)) >= 0))
        return;
    add_use(&quota->use, change);
    quota->is_unsaved = true;
}

void quota_table_forget_plan(struct quota_table *table)
{
    for (struct quota *quota = table->touched; quota != NULL; quota = quota->next_touched)
        quota->change = (struct quota_use){ 0 };
}

static void get_numbers(const struct quota *quota, uint64_t out[NUMBERS])
{
    out[0] = quota->max_bytes;
    out[1] = quota->max_keys;
    out[2] = (uint64_t)quota->use.bytes;
    out[3] = (uint64_t)quota->use.keys;
    out[4] = (uint64_t)quota->lowest.bytes;
    out[5] = (uint64_t)quota->lowest.keys;
}

static void update_checksum(struct quota_table *table, struct quota *quota)
{
    uint64_t numbers[NUMBERS];
    get_numbers(quota, numbers);
    for (int i = 0; i < NUMBERS; i++)
        numbers[i] = htole64(numbers[i]);
    uint64_t sum =
        checksum(checksum(0, blob_slice(quota->prefix)), slice_of(numbers, sizeof numbers));
    if (quota->cursor != NULL)
        sum = checksum(sum, blob_slice(quota->cursor));
    table->sum += sum - quota->checksum;
    quota->checksum = sum;
}

void quota_table_settle(struct quota_table *table)
{
    for (struct quota *quota = table->touched; quota != NULL; quota = quota->next_touched) {
        quota->lowest.bytes = MIN(quota->lowest.bytes, quota->use.bytes);
        quota->lowest.keys = MIN(quota->lowest.keys, quota->use.keys);
        update_checksum(table, quota);
        quota->is_touched = false;
        quota->is_unsaved = true;
    }
    table->touched = NULL;
}

/* ---- adding and removing quotas */

static void set_cursor(struct quota_table *table, struct quota *quota, struct blob *cursor)
{
    table->n_counting -= quota->cursor != NULL ? 1 : 0;
    table->n_counting += cursor != NULL ? 1 : 0;
    blob_unref(quota->cursor);
    quota->cursor = cursor;
}

static struct quota *insert(struct quota_table *table, struct slice prefix, uint32_t slot)
{
    ASSERT(table->n < QUOTAS_MAX);
    struct quota *quota = memory_new(sizeof *quota);
    quota->prefix = blob_copy(prefix);
    quota->head = head_of(prefix);
    quota->slot = slot;
    uint32_t place = count_up_to(table, prefix);
    for (uint32_t i = table->n; i > place; i--)
        table->at[i] = table->at[i - 1];
    table->at[place] = quota;
    table->n++;
    return quota;
}

struct quota *quota_table_add(struct quota_table *table, struct slice prefix)
{
    bool is_used[QUOTAS_MAX + 1] = { false };
    uint32_t slot = 0;
    for (uint32_t i = 0; i < table->n; i++)
        is_used[table->at[i]->slot] = true;
    while (is_used[slot])
        slot++;
    struct quota *quota = insert(table, prefix, slot);
    set_cursor(table, quota, blob_copy(prefix));
    touch(table, quota);
    return quota;
}

void quota_table_set_limits(struct quota_table *table, struct quota *quota, uint64_t max_bytes,
                            uint64_t max_keys)
{
    touch(table, quota);
    /* A script may set the same limits again and again, which must not renew the allowances. */
    if (max_bytes != quota->max_bytes)
        quota->lowest.bytes = quota->use.bytes;
    if (max_keys != quota->max_keys)
        quota->lowest.keys = quota->use.keys;
    quota->max_bytes = max_bytes;
    quota->max_keys = max_keys;
}

static void put_row(struct tables *tables, const struct quota *quota, struct slice text)
{
    char name[QUOTA_ROW_NAME_MAX + 1];
    snprintf(name, sizeof name, ROW_PREFIX "%" PRIu32, quota->slot);
    tables_put_text(tables, name, text);
}

static void quota_free(struct quota *quota)
{
    blob_unref(quota->prefix);
    blob_unref(quota->cursor);
    free(quota);
}

void quota_table_remove(struct quota_table *table, struct quota *quota, struct tables *tables)
{
    ASSERT(!quota->is_touched);
    uint32_t next = count_up_to(table, blob_slice(quota->prefix));
    ASSERT(next > 0 && table->at[next - 1] == quota);
    for (uint32_t i = next; i < table->n; i++)
        table->at[i - 1] = table->at[i];
    table->n--;
    table->sum -= quota->checksum;
    set_cursor(table, quota, NULL);
    put_row(tables, quota, NO_ROW);
    quota_free(quota);
}

void quota_table_fini(struct quota_table *table)
{
    for (uint32_t i = 0; i < table->n; i++)
        quota_free(table->at[i]);
}

/* ---- counting the stored keys */

struct step {
    struct quota_use use;
    struct blob *rest; /* The first key of the range that the step has not counted, or NULL. */
    uint64_t work;
};

/* Counts the first keys of `range`.  Tombstones do not shorten the step, because each node has
 * others. */
static enum err count_step(struct tables *tables, const struct walk_range *range, struct step *out)
{
    struct walk walk;
    struct index_row row;
    size_t key_bytes = 0;
    *out = (struct step){ 0 };
    enum err err = walk_open(&walk, tables, TABLE_KEYS, range);
    for (; err == OK && !walk.ended; err = walk_next(&walk)) {
        out->work += WORK_ROW + key_extra_work(walk.key);
        if (walk.is_tombstone)
            continue;
        if (out->use.keys == STEP_KEYS_MAX || key_bytes >= STEP_KEY_BYTES_MAX) {
            out->rest = blob_copy(walk.key);
            break;
        }
        if (!index_row_decode(walk.row, &row)) {
            err = ERR_CORRUPT;
            break;
        }
        key_bytes += walk.key.size;
        add_use(&out->use, quota_use_change(walk.key.size, NULL, &row));
    }
    walk_close(&walk);
    return err;
}

enum err quota_table_count(struct quota_table *table, struct quota *quota, struct tables *tables,
                           uint64_t *work_done)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct step step;
    if (quota->cursor == NULL)
        return OK;
    const struct walk_range range = { .lower = blob_slice(quota->cursor),
                                      .upper = slice_prefix_end(blob_slice(quota->prefix), buf) };
    enum err err = count_step(tables, &range, &step);
    touch(table, quota);
    add_use(&quota->use, step.use);
    add_use(&quota->lowest, step.use);
    set_cursor(table, quota, step.rest);
    *work_done += step.work;
    return err;
}

static enum err verify_quota(const struct quota *quota, struct tables *tables)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct slice upper = quota->cursor != NULL ? blob_slice(quota->cursor)
                                               : slice_prefix_end(blob_slice(quota->prefix), buf);
    struct quota_use use = { 0 };
    enum err err = OK;
    for (struct blob *lower = blob_ref(quota->prefix); lower != NULL;) {
        struct step step;
        err = count_step(tables, &(struct walk_range){ .lower = blob_slice(lower), .upper = upper },
                         &step);
        add_use(&use, step.use);
        blob_unref(lower);
        lower = step.rest;
    }
    bool agree = use.bytes == quota->use.bytes && use.keys == quota->use.keys;
    return err == OK && !agree ? ERR_CORRUPT : err;
}

enum err quota_table_verify(const struct quota_table *table, struct tables *tables)
{
    enum err err = OK;
    for (uint32_t i = 0; err == OK && i < table->n; i++)
        err = verify_quota(table->at[i], tables);
    return err;
}

/* ---- the rows */

static char *append_hex(char *end, const struct blob *bytes)
{
    hex_encode(blob_slice(bytes), end);
    return end + 2 * bytes->size;
}

static void save_quota(const struct quota *quota, struct tables *tables)
{
    char text[QUOTA_ROW_MAX + 1], *end = text;
    uint64_t numbers[NUMBERS];
    get_numbers(quota, numbers);
    for (int i = 0; i < NUMBERS; i++)
        end += sprintf(end, "%" PRIu64 " ", numbers[i]);
    end = append_hex(end, quota->prefix);
    if (quota->cursor != NULL) {
        *end++ = ' ';
        end = append_hex(end, quota->cursor);
    }
    put_row(tables, quota, slice_of(text, (size_t)(end - text)));
}

void quota_table_save(struct quota_table *table, struct tables *tables)
{
    for (uint32_t i = 0; i < table->n; i++) {
        if (table->at[i]->is_unsaved)
            save_quota(table->at[i], tables);
        table->at[i]->is_unsaved = false;
    }
}

/* Removes the first word and its space from `text`, and returns the word. */
static struct slice take_word(struct slice *text)
{
    const char *start = text->data, *space = memchr(start, ' ', text->size);
    size_t size = space != NULL ? (size_t)(space - start) : text->size;
    size_t taken = space != NULL ? size + 1 : size;
    *text = slice_of(start + taken, text->size - taken);
    return slice_of(start, size);
}

/* Returns the bytes, or an empty slice if `word` is not hexadecimal or too long. */
static struct slice decode_word(struct slice word, unsigned char *buf, size_t capacity)
{
    size_t size = word.size / 2;
    return slice_of(buf, size <= capacity && hex_decode(word, buf, size) ? size : 0);
}

static enum err load_quota(struct quota_table *table, struct slice name, struct slice text)
{
    unsigned char prefix_buf[QUOTA_PREFIX_MAX], cursor_buf[KEY_SIZE_MAX];
    uint64_t slot, numbers[NUMBERS];
    size_t skipped = strlen(ROW_PREFIX);
    if (!text_read_number(slice_of((const char *)name.data + skipped, name.size - skipped), &slot))
        return ERR_CORRUPT;
    for (int i = 0; i < NUMBERS; i++)
        if (!text_read_number(take_word(&text), &numbers[i]))
            return ERR_CORRUPT;
    struct slice prefix = decode_word(take_word(&text), prefix_buf, sizeof prefix_buf);
    struct slice cursor = decode_word(text, cursor_buf, sizeof cursor_buf);
    if (slot >= QUOTAS_MAX || table->n == QUOTAS_MAX || prefix.size == 0 ||
        (text.size > 0 && !slice_has_prefix(cursor, prefix)) ||
        quota_table_find_overlap(table, prefix) != NULL)
        return ERR_CORRUPT;
    struct quota *quota = insert(table, prefix, (uint32_t)slot);
    quota->max_bytes = numbers[0];
    quota->max_keys = numbers[1];
    quota->use = (struct quota_use){ (int64_t)numbers[2], (int64_t)numbers[3] };
    quota->lowest = (struct quota_use){ (int64_t)numbers[4], (int64_t)numbers[5] };
    set_cursor(table, quota, cursor.size > 0 ? blob_copy(cursor) : NULL);
    update_checksum(table, quota);
    return OK;
}

enum err quota_table_load(struct quota_table *table, struct tables *tables)
{
    unsigned char buf[KEY_SIZE_MAX];
    const struct slice prefix = slice_text(ROW_PREFIX);
    const struct walk_range range = { .lower = prefix, .upper = slice_prefix_end(prefix, buf) };
    struct walk walk;
    enum err err = walk_open(&walk, tables, TABLE_META, &range);
    while (err == OK && !walk.ended) {
        err = load_quota(table, walk.key, walk.row);
        if (err == OK)
            err = walk_next(&walk);
    }
    walk_close(&walk);
    return err;
}
