/* history.c - records the changes of each revision, trims them, and reads them back.
 *
 * Parts enter at the end, go to the store with the batch that has their entries, and stay in memory
 * afterwards within a size limit.  So the store has every part that memory has dropped, and a
 * reader goes through the store first, then through memory.  The row `history` of TABLE_META says
 * which revisions the store has; if it does not end at the state's, the history is discarded. */
#include "../statemachine_private.h"

#include <holdfast/limits.h>
#include <holdfast/log.h>
#include <holdfast/text.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PART_OVERHEAD = 64, /* a small part is smaller than its own bookkeeping */
    SCANNED_PER_WORK = 256, /* bytes that take as long to search as one change takes to read */
    TRIM_ROWS = 10 * 1000,
    SEGMENTS = 16,                    /* of a full history */
    SEGMENT_REVISIONS = 1024 * 1024,  /* in one of them, at most */
};

static const char META_ROW[] = "history";

/* ---- in memory */

static size_t cost(const struct blob *bytes)
{
    return bytes->size + PART_OVERHEAD;
}

static void drop_first(struct history *history)
{
    struct blob *bytes = history->parts[history->begin].bytes;
    history->bytes -= cost(bytes);
    blob_unref(bytes);
    history->begin = (history->begin + 1) & (history->capacity - 1);
    history->n--;
}

/* Evicts parts that are not waiting for a flush, until the memory limits are met. */
static void evict(struct history *history)
{
    while (history->n > history->n_open + history->n_sealed &&
           (history->bytes > RECENT_BYTES_MAX || history->n > RECENT_PARTS_MAX))
        drop_first(history);
}

static void grow(struct history *history)
{
    uint32_t capacity = history->capacity > 0 ? 2 * history->capacity : 64;
    struct history_part *parts = memory_new_array(capacity, sizeof *parts);
    for (uint32_t i = 0; i < history->n; i++)
        parts[i] = *history_get(history, i);
    free(history->parts);
    history->parts = parts;
    history->capacity = capacity;
    history->begin = 0;
}

/* After a revision with several parts, too: to find a value in it could take long. */
static void end_segment(struct history *history, struct change_list *list)
{
    bool old = list->time_ms > history->segment_ms &&
               list->time_ms - history->segment_ms > history->age_max_ms / SEGMENTS;
    if (list->n == 1 && !old &&
        list->position - history->segment_position < history->bytes_max / SEGMENTS &&
        list->revision - list->segment < SEGMENT_REVISIONS)
        return;
    list->segment = list->revision + 1;
    history->segment_position = list->position;
    history->segment_ms = list->time_ms;
}

void history_add(struct history *history, struct change_list *list)
{
    for (uint32_t i = 0; i < list->n; i++) {
        if (history->n == history->capacity)
            grow(history);
        history->n++;
        history->parts[(history->begin + history->n - 1) & (history->capacity - 1)] =
            (struct history_part) { { list->revision, i },
                                    i + 1 == list->n,
                                    blob_ref(list->parts[i]) };
        history->bytes += cost(list->parts[i]);
        if (history->bytes_max == 0)
            continue;
        history->n_open++;
        history->open_bytes += cost(list->parts[i]);
    }
    if (list->n > 0)
        end_segment(history, list);
    evict(history);
}

uint32_t history_seek(const struct history *history, struct change_position at)
{
    uint32_t low = 0, high = history->n;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (change_is_before(history_get(history, middle)->at, at))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* ---- in the store */

/* The first part of a revision, wherever it is. */
static enum err read_part(struct statemachine *sm, uint64_t revision, struct slice *bytes)
{
    const struct history *history = &sm->history;
    struct change_position at = { revision, 0 };
    uint32_t number = history_seek(history, at);
    if (number < history->n && history_get(history, number)->at.revision == revision &&
        history_get(history, number)->at.part == 0) {
        *bytes = blob_slice(history_get(history, number)->bytes);
        return OK;
    }
    unsigned char key[CHANGES_KEY_SIZE];
    changes_write_key(at, key);
    enum err err = view_open_store(sm);
    return err == OK
               ? sm->store->ops->get(sm->store, TABLE_HISTORY, slice_of(key, sizeof key), bytes)
               : err;
}

static enum err read_head(struct statemachine *sm, uint64_t revision, struct changes_head *out)
{
    struct slice bytes;
    enum err err = read_part(sm, revision, &bytes);
    if (err != OK)
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    return changes_read_head(bytes, out) ? OK : ERR_CORRUPT;
}

/* Advances the start of the history past revisions beyond the age or size limit. */
static enum err forget(struct statemachine *sm)
{
    struct history *history = &sm->history;
    uint64_t low = history->first, high = sm->revision + 1, segment = high;
    struct changes_head head, newest = { 0 };
    enum err err = low < high ? read_head(sm, sm->revision, &newest) : OK;
    /* The first revision is usually still within the limits, so test it first. */
    for (uint64_t look = low; err == OK && low < high; look = low + (high - low) / 2) {
        err = read_head(sm, look, &head);
        bool too_old =
            newest.time_ms > head.time_ms && newest.time_ms - head.time_ms > history->age_max_ms;
        if (err == OK && !too_old && sm->changes.position - head.position <= history->bytes_max) {
            high = look;
            segment = head.segment;
        } else {
            low = look + 1;
        }
    }
    if (segment > history->first)
        history->first = segment;
    if (history->first > sm->revision)
        sm->changes.segment = sm->revision + 1;
    return err;
}

/* ---- batches */

void history_prepare(struct statemachine *sm)
{
    struct history *history = &sm->history;
    char text[48];
    enum err err = history->bytes_max > 0 ? forget(sm) : OK;
    view_close_store(sm);
    if (err != OK)
        log_error("the history cannot be read; starting a new one", "err=%s", err_name(err));
    if (history->bytes_max == 0 || err != OK)
        history->first = sm->changes.segment = sm->revision + 1;
    snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, history->first, sm->revision);
    memcpy(pending_put(&sm->open, TABLE_META, slice_text(META_ROW), strlen(text)), text,
           strlen(text));
}

void history_seal(struct history *history, struct state_job *job)
{
    history->sealed = memory_new_array(history->n_open + 1, sizeof *history->sealed);
    for (uint32_t i = 0; i < history->n_open; i++)
        history->sealed[i] = blob_ref(history_get(history, history->n - 1 - i)->bytes);
    for (uint32_t i = history->n - history->n_open; i < history->n; i++) {
        struct slice bytes = blob_slice(history_get(history, i)->bytes);
        job->changes[job->n++] =
            (struct state_change) { TABLE_HISTORY, slice_of(bytes.data, CHANGES_KEY_SIZE), bytes };
    }
    job->trim = (struct state_trim){ .table = TABLE_HISTORY };
    if (history->trimmed < history->first) {
        changes_write_key((struct change_position){ history->first, 0 }, history->trim_key);
        job->trim.below = slice_of(history->trim_key, sizeof history->trim_key);
        job->trim.max_rows = TRIM_ROWS + 2 * (size_t)history->n_open;
        history->trimming = history->first;
    }
    history->n_sealed = history->n_open;
    history->sealed_bytes = history->open_bytes;
    history->n_open = 0;
    history->open_bytes = 0;
}

static void release_sealed(struct history *history)
{
    while (history->n_sealed > 0)
        blob_unref(history->sealed[--history->n_sealed]);
    free(history->sealed);
    history->sealed = NULL;
    history->sealed_bytes = 0;
}

void history_flushed(struct history *history, const struct state_job *job)
{
    history->excess = job->trim.max_rows > 0 && job->trim.done == job->trim.max_rows;
    if (!history->excess)
        history->trimmed = history->trimming;
    release_sealed(history);
    evict(history);
}

/* ---- compaction, as etcd's clients see it.  It only sets a mark: the history has its own
 * bounds. */

static const char COMPACTED_ROW[] = "compacted";

enum err history_compact(struct statemachine *sm, uint64_t revision)
{
    char text[24];
    if (revision > sm->revision)
        return ERR_OUT_OF_RANGE;
    if (sm->compacted > 0 && revision <= sm->compacted)
        return ERR_COMPACTED;
    sm->compacted = revision;
    size_t size = (size_t)snprintf(text, sizeof text, "%" PRIu64, revision);
    memcpy(pending_put(&sm->open, TABLE_META, slice_text(COMPACTED_ROW), size), text, size);
    return OK;
}

enum err history_load_compacted(struct statemachine *sm)
{
    struct slice text;
    enum err err = sm->store->ops->get(sm->store, TABLE_META, slice_text(COMPACTED_ROW), &text);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    return text_read_number(text, &sm->compacted) ? OK : ERR_CORRUPT;
}

uint64_t statemachine_compacted(const struct statemachine *sm)
{
    return sm->compacted;
}

/* ---- load and free */

/* "FIRST LAST": the revisions that the store has. */
static bool read_row(struct slice text, uint64_t *first, uint64_t *last)
{
    const char *space = memchr(text.data, ' ', text.size);
    if (space == NULL)
        return false;
    size_t size = (size_t)(space - (const char *)text.data);
    return text_read_number(slice_of(text.data, size), first) &&
           text_read_number(slice_of(space + 1, text.size - size - 1), last);
}

enum err history_load(struct statemachine *sm)
{
    const struct state_store_ops *ops = sm->store->ops;
    struct history *history = &sm->history;
    struct slice text, key, bytes;
    struct changes_head head;
    uint64_t first, last;
    history->bytes_max = history->age_max_ms = UINT64_MAX;
    history->first = sm->changes.segment = sm->revision + 1;
    enum err err = ops->get(sm->store, TABLE_META, slice_text(META_ROW), &text);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    if (!read_row(text, &first, &last) || last != sm->revision || first > last)
        return OK;
    struct state_cursor *cursor = ops->cursor_open(sm->store, TABLE_HISTORY);
    err = ops->seek(cursor, slice_of(NULL, 0), true, &key, &bytes);
    ops->cursor_close(cursor);
    if (err == OK && changes_read_head(bytes, &head) && head.at.revision == last) {
        history->first = first;
        sm->changes.position = history->segment_position = head.position + bytes.size;
    }
    return err == ERR_NOT_FOUND || err == ERR_CORRUPT ? OK : err;
}

void history_fini(struct history *history)
{
    release_sealed(history);
    while (history->n > 0)
        drop_first(history);
    free(history->parts);
}

void statemachine_keep_history(struct statemachine *sm, uint64_t bytes, uint64_t age_ms)
{
    struct history *history = &sm->history;
    if (bytes > 0 && history->bytes_max == 0) /* the parts in memory are not in the store */
        history->first = sm->changes.segment = sm->revision + 1;
    if (bytes == 0) {
        history->n_open = 0;
        history->open_bytes = 0;
    }
    if (history->bytes_max != UINT64_MAX && bytes < history->bytes_max / 2)
        history->excess = true;
    history->bytes_max = bytes;
    history->age_max_ms = age_ms;
}

/* ---- reading */

uint64_t statemachine_first_change(const struct statemachine *sm)
{
    const struct history *history = &sm->history;
    struct change_position in_memory = { sm->revision + 1, 0 };
    if (history->n > 0)
        in_memory = history_get(history, 0)->at;
    uint64_t first = in_memory.revision + (in_memory.part > 0);
    return history->bytes_max > 0 && history->first < first ? history->first : first;
}

/* From the store up to `end`.  *at advances; *more: `fn` wants what follows. */
static enum err read_stored(struct statemachine *sm, struct change_position *at,
                            struct change_position end, change_fn *fn, void *arg, bool *more)
{
    const struct state_store_ops *ops = sm->store->ops;
    unsigned char from[CHANGES_KEY_SIZE];
    struct slice key, bytes;
    changes_write_key(*at, from);
    enum err err = view_open_store(sm);
    if (err != OK)
        return err;
    struct state_cursor *cursor = ops->cursor_open(sm->store, TABLE_HISTORY);
    err = ops->seek(cursor, slice_of(from, sizeof from), false, &key, &bytes);
    while (err == OK && *more) {
        struct changes_head head;
        if (!changes_read_head(bytes, &head))
            err = ERR_CORRUPT;
        else if (!change_is_before(head.at, end))
            break;
        else
            *more = fn(arg, &head, bytes, NULL);
        if (err == OK && *more)
            err = ops->step(cursor, false, &key, &bytes);
    }
    ops->cursor_close(cursor);
    *at = end;
    return err == ERR_NOT_FOUND ? OK : err;
}

bool statemachine_replaced_value(struct statemachine *sm, const struct kv_change *change,
                                 struct slice *value, uint64_t *work)
{
    struct slice bytes;
    if (read_part(sm, change->before.revision, &bytes) != OK)
        return false;
    uint64_t cost = 1 + bytes.size / SCANNED_PER_WORK;
    *work -= cost < *work ? cost : *work;
    return changes_find_value(bytes, change->key, value);
}

static enum err read_changes(struct statemachine *sm, struct change_position from, change_fn *fn,
                             void *arg)
{
    const struct history *history = &sm->history;
    struct change_position end = { sm->revision + 1, 0 };
    bool more = true;
    if (from.revision > sm->revision)
        return OK;
    if (history->n > 0)
        end = history_get(history, 0)->at;
    if (change_is_before(from, end)) {
        if (from.revision < statemachine_first_change(sm) || history->bytes_max == 0)
            return ERR_COMPACTED;
        enum err err = read_stored(sm, &from, end, fn, arg, &more);
        if (err != OK)
            return err;
    }
    for (uint32_t i = history_seek(history, from); more && i < history->n; i++) {
        struct blob *bytes = history_get(history, i)->bytes;
        struct changes_head head;
        ASSERT(changes_read_head(blob_slice(bytes), &head));
        more = fn(arg, &head, blob_slice(bytes), bytes);
    }
    return OK;
}

enum err statemachine_read_changes(struct statemachine *sm, struct change_position from,
                                   change_fn *fn, void *arg)
{
    enum err err = read_changes(sm, from, fn, arg);
    view_close_store(sm); /* only now: `fn` may have used slices of the store */
    return err;
}
