/* change_list.c - lists of changes to bytes and back (docs/internals/STORAGE.md, "The history").
 *
 * Derivable fields are omitted: a created key has version 1, a replaced one its old version plus
 * 1. */
#include "cursor.h"

#include <holdfast/changes.h>

#include <stdlib.h>

enum {
    HEAD_SIZE = 32,
    PART_LAST = 1,
    CHANGE_SIZE = 11, /* flags, sizes of key, value and old value */
    BEFORE_SIZE = 24, /* if the key existed */
    CHANGE_EXISTED = 1,
    CHANGE_EXISTS = 2,
    CHANGE_OMITTED = 4,
    CHANGE_ELSEWHERE = 8,
    CHANGE_LEASED = 16, /* the leases before and after follow */
    LEASES_SIZE = 16,
};

/* ---- writing */

static void drop_parts(struct change_list *list)
{
    while (list->n > 0)
        blob_unref(list->parts[--list->n]);
}

void changes_begin(struct change_list *list, uint64_t revision, uint64_t time_ms)
{
    drop_parts(list);
    list->revision = revision;
    list->time_ms = time_ms;
    list->size = list->bytes = list->old_bytes = 0;
}

void changes_free(struct change_list *list)
{
    drop_parts(list);
    free(list->parts);
    free(list->buf);
    *list = (struct change_list){ 0 };
}

void changes_write_key(struct change_position at, unsigned char out[CHANGES_KEY_SIZE])
{
    big_endian_put(out, at.revision, 8);
    big_endian_put(out + 8, at.part, 4);
}

static struct change_position read_key(struct reader *reader)
{
    const unsigned char *key = read_bytes(reader, CHANGES_KEY_SIZE);
    struct change_position at = { 0, 0 };
    if (key != NULL) {
        at.revision = big_endian_get(key, 8);
        at.part = (uint32_t)big_endian_get(key + 8, 4);
    }
    return at;
}

static void close_part(struct change_list *list, bool last)
{
    changes_write_key((struct change_position){ list->revision, list->n }, list->buf);
    struct writer writer = writer_of(list->buf + CHANGES_KEY_SIZE, HEAD_SIZE - CHANGES_KEY_SIZE);
    ASSERT(list->revision - list->segment < UINT32_MAX / 2);
    write_u32(&writer, (uint32_t)(list->revision - list->segment) << 1 | (last ? PART_LAST : 0));
    write_u64(&writer, list->time_ms);
    write_u64(&writer, list->position + list->bytes);
    list->bytes += list->size;
    if (list->n == list->capacity) {
        list->capacity = list->capacity > 0 ? 2 * list->capacity : 1;
        list->parts = memory_grow(list->parts, list->capacity, sizeof(struct blob *));
    }
    list->parts[list->n++] = blob_copy(slice_of(list->buf, list->size));
    list->size = 0;
}

/* Reserves space for a change of this size, in a part of its own if the current one is full. */
static struct writer reserve(struct change_list *list, size_t size)
{
    if (list->size > 0 && list->size + size > CHANGES_PART_BYTES)
        close_part(list, false);
    if (list->size == 0)
        list->size = HEAD_SIZE;
    size_t needed = list->size + size;
    if (needed > list->buf_size) {
        list->buf_size = needed > CHANGES_PART_BYTES ? needed : CHANGES_PART_BYTES;
        list->buf = memory_grow(list->buf, list->buf_size, 1);
    }
    struct writer writer = writer_of(list->buf + list->size, size);
    list->size = needed;
    return writer;
}

static bool is_leased(const struct kv_change *change)
{
    return change->before.lease != 0 || change->after.lease != 0;
}

static size_t size_of(const struct kv_change *change)
{
    size_t size = CHANGE_SIZE + change->key.size + change->before.value.size;
    if (change->exists)
        size += change->after.value.size;
    if (is_leased(change))
        size += LEASES_SIZE;
    return change->existed ? size + BEFORE_SIZE : size;
}

static void write_change(struct writer *writer, const struct kv_change *change)
{
    struct slice value = change->exists ? change->after.value : slice_of(NULL, 0);
    int flags = (change->existed ? CHANGE_EXISTED : 0) | (change->exists ? CHANGE_EXISTS : 0) |
                (change->old_omitted ? CHANGE_OMITTED : 0) |
                (change->old_elsewhere ? CHANGE_ELSEWHERE : 0);
    write_u8(writer, (uint8_t)(flags | (is_leased(change) ? CHANGE_LEASED : 0)));
    write_u16(writer, (uint16_t)change->key.size);
    write_u32(writer, (uint32_t)value.size);
    write_u32(writer, (uint32_t)change->before.value.size);
    if (change->existed) {
        write_u64(writer, change->before.create_revision);
        write_u64(writer, change->before.revision);
        write_u64(writer, change->before.version);
    }
    if (is_leased(change)) {
        write_u64(writer, change->before.lease);
        write_u64(writer, change->after.lease);
    }
    write_slice(writer, change->key);
    write_slice(writer, value);
    write_slice(writer, change->before.value);
}

void changes_add(struct change_list *list, const struct kv_change *change)
{
    struct kv_change kept = *change;
    if (!kept.existed || kept.old_elsewhere)
        kept.before.value.size = 0;
    kept.old_omitted = list->old_bytes + kept.before.value.size > CHANGES_OLD_BYTES_MAX;
    if (kept.old_omitted)
        kept.before.value.size = 0;
    list->old_bytes += kept.before.value.size;
    struct writer writer = reserve(list, size_of(&kept));
    write_change(&writer, &kept);
}

void changes_end(struct change_list *list)
{
    if (list->size > 0)
        close_part(list, true);
    list->position += list->bytes;
}

/* ---- reading */

bool changes_read_head(struct slice part, struct changes_head *out)
{
    struct reader reader = reader_of(part);
    out->at = read_key(&reader);
    uint32_t flags = read_u32(&reader);
    out->time_ms = read_u64(&reader);
    out->position = read_u64(&reader);
    out->last = (flags & PART_LAST) != 0;
    out->segment = out->at.revision - (flags >> 1);
    return !reader.bad;
}

static void read_change(struct reader *reader, uint64_t revision, struct kv_change *out)
{
    uint8_t flags = read_u8(reader);
    size_t key_size = read_u16(reader), value_size = read_u32(reader), old_size = read_u32(reader);
    *out = (struct kv_change) { .existed = flags & CHANGE_EXISTED,
                                .exists = flags & CHANGE_EXISTS,
                                .old_omitted = flags & CHANGE_OMITTED,
                                .old_elsewhere = flags & CHANGE_ELSEWHERE };
    if (out->existed) {
        out->before.create_revision = read_u64(reader);
        out->before.revision = read_u64(reader);
        out->before.version = read_u64(reader);
    }
    if (flags & CHANGE_LEASED) {
        out->before.lease = read_u64(reader);
        out->after.lease = read_u64(reader);
    }
    out->key = read_slice(reader, key_size);
    out->after.value = read_slice(reader, value_size);
    out->before.value = read_slice(reader, old_size);
    if (out->exists) {
        out->after.revision = revision;
        out->after.create_revision = out->existed ? out->before.create_revision : revision;
        out->after.version = out->existed ? out->before.version + 1 : 1;
    }
}

bool changes_next(struct slice part, size_t *at, struct kv_change *out)
{
    struct changes_head head;
    if (*at == 0)
        *at = HEAD_SIZE;
    if (!changes_read_head(part, &head) || *at >= part.size)
        return false;
    struct reader reader =
        reader_of(slice_of((const unsigned char *)part.data + *at, part.size - *at));
    read_change(&reader, head.at.revision, out);
    *at = part.size - reader.left;
    return !reader.bad;
}

/* Only the sizes of the other changes are read, because this runs once for each replaced value. */
bool changes_find_value(struct slice part, struct slice key, struct slice *value)
{
    struct reader reader = reader_of(part);
    bool found = false;
    read_bytes(&reader, HEAD_SIZE);
    while (reader.left > 0 && !reader.bad) {
        uint8_t flags = read_u8(&reader);
        size_t key_size = read_u16(&reader), size = read_u32(&reader), old_size = read_u32(&reader);
        read_bytes(&reader, (flags & CHANGE_EXISTED ? BEFORE_SIZE : 0u) +
                                (flags & CHANGE_LEASED ? LEASES_SIZE : 0u));
        struct slice own = read_slice(&reader, key_size), own_value = read_slice(&reader, size);
        read_bytes(&reader, old_size);
        if (!reader.bad && (flags & CHANGE_EXISTS) && slice_equal(own, key)) {
            *value = own_value;
            found = true; /* a later change may set it again */
        }
    }
    return found;
}

struct blob *changes_complete(struct blob *part, changes_find_fn *find, void *arg)
{
    struct kv_change change, *all = NULL;
    size_t size = HEAD_SIZE, n = 0;
    bool any = false;
    for (size_t at = 0; changes_next(blob_slice(part), &at, &change);) {
        if (change.old_elsewhere)
            change.old_omitted = !find(arg, &change, &change.before.value);
        any = any || change.old_elsewhere;
        change.old_elsewhere = false;
        size += size_of(&change);
        if ((n & (n - 1)) == 0)
            all = memory_grow(all, n > 0 ? 2 * n : 1, sizeof *all);
        all[n++] = change;
    }
    if (!any) {
        free(all);
        return blob_ref(part);
    }
    struct blob *whole = blob_new(size);
    struct writer writer = writer_of(whole->data, size);
    write_slice(&writer, slice_of(part->data, HEAD_SIZE));
    for (size_t i = 0; i < n; i++)
        write_change(&writer, &all[i]);
    free(all);
    return whole;
}
