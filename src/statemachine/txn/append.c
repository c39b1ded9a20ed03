/* append.c - finds a name that sorts last in a queue, and creates that key. */
#include <statemachine/txn/append.h>

#include <base/limits.h>
#include <base/slice.h>
#include <statemachine/mvcc/read_costs.h>
#include <statemachine/mvcc/versions.h>
#include <statemachine/statemachine_reads.h>
#include <statemachine/txn/put.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

#include <inttypes.h>
#include <stdio.h>

enum { PADDING_CHARACTER_MAX = 4 }; /* The most bytes that padding_character returns. */

/* A filter for mvcc_list that puts the first key into program->page, and ends the listing there. */
static enum err on_first_key(const void *arg, struct slice key, struct version *version,
                             enum list_choice *choice)
{
    const struct operation_context *ctx = arg;
    enum err err = operation_on_listed_key(ctx, key, version, choice);
    if (*choice == LIST_ADD) {
        encoded_items_add(&ctx->program->page.items, &(struct kv_item){ .key = key });
        *choice = LIST_STOP;
    }
    return err;
}

/* Returns the key for a new queue item.  The key is stored in `buf`, and has this form:
 *
 *     <queue prefix><padding><transaction's revision>-<index of the operation>
 *
 * The two numbers make the key unique.  `padding` is usually empty.  It serves to make the new item
 * sort last in its queue: "q/0042" would sort before a client's key "q/zebra", but with the padding
 * "~", "q/~0042" sorts after it. */
static struct slice appended_key(const struct operation_context *ctx, struct slice padding,
                                 char *buf)
{
    char *suffix = slice_copy(slice_copy(buf, ctx->op->key), padding);
    snprintf(suffix, APPEND_SUFFIX_SIZE + 1, "%020" PRIu64 "-%05u", ctx->program->revision + 1,
             (uint16_t)ctx->program->next);
    return slice_of(buf, (size_t)(suffix - buf) + APPEND_SUFFIX_SIZE);
}

/* Returns the character to insert after a queue's prefix, so that a new key sorts after an existing
 * key (see appended_key).  `text` is the end of that existing key, such as "zebra" in "q/zebra".
 *
 * The result is the first of these that is >= the first character of `text`:
 *   - "~", which keeps the key ASCII.
 *   - U+10FFFF, which keeps the key valid UTF-8.
 *   - The byte 0xff. */
static struct slice padding_character(struct slice text)
{
    const struct slice tilde = slice_text("~"), last_of_utf8 = slice_text("\xf4\x8f\xbf\xbf");
    if (slice_has_prefix(text, tilde) || slice_compare(text, tilde) < 0)
        return tilde;
    if (slice_has_prefix(text, last_of_utf8) || slice_compare(text, last_of_utf8) < 0)
        return last_of_utf8;
    return slice_text("\xff");
}

/* Returns the padding characters (see padding_character) at the start of `text`, which is a queue
 * item's key without the queue's prefix.  For "~~0042", that is "~~". */
static struct slice leading_padding(struct slice text)
{
    size_t size = 0;
    for (;;) {
        const struct slice rest = slice_of((const char *)text.data + size, text.size - size);
        const struct slice character = padding_character(rest);
        if (!slice_has_prefix(rest, character))
            return slice_of(text.data, size);
        size += character.size;
    }
}

/* Returns a key for a new queue item that sorts after `last`, the queue's highest key.  The key is
 * stored in `buf`. */
static struct slice appended_key_after(const struct operation_context *ctx, struct slice last,
                                       char *buf)
{
    const char *name = (const char *)last.data + ctx->op->key.size;
    size_t name_size = last.size - ctx->op->key.size;
    /* If `last` is itself padded, like "q/~~zebra", the new key needs at least the same padding
     * "~~" to sort after it.  Copy only that padding.  Copying "zebra" too would leak the name to
     * the client, which gets the new key but may lack permission to see `last`. */
    const struct slice old_padding = leading_padding(slice_of(name, name_size));
    struct slice key = appended_key(ctx, old_padding, buf);
    if (slice_compare(key, last) > 0)
        return key;

    char longer_padding[KEY_SIZE_MAX + PADDING_CHARACTER_MAX];
    const struct slice unpadded = slice_of(name + old_padding.size, name_size - old_padding.size);
    const struct slice extra = padding_character(unpadded);
    slice_copy(slice_copy(longer_padding, old_padding), extra);
    return appended_key(ctx, slice_of(longer_padding, old_padding.size + extra.size), buf);
}

enum err append_run(const struct operation_context *ctx)
{
    char buf[KEY_SIZE_MAX + PADDING_CHARACTER_MAX + APPEND_SUFFIX_SIZE + 1];
    struct slice key = appended_key(ctx, slice_of(NULL, 0), buf);
    const struct list_query later = { .prefix = ctx->op->key, .start = key, .descending = true };
    enum err err = ctx->program->is_range_unfinished
                       ? OK
                       : operation_count_read(ctx, WORK_LOOKUP + key_extra_work(key));
    if (err == OK)
        err = operation_list(ctx, later, on_first_key);
    if (err != OK || ctx->program->is_range_unfinished)
        return err;
    struct slice last = operation_first_key(ctx->program);
    if (last.size > 0)
        key = appended_key_after(ctx, last, buf);
    return key.size <= KEY_SIZE_MAX ? put_create(ctx, key) : ERR_TOO_LARGE;
}
