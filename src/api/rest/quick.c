/* quick.c - frequent bodies, in one pass, without an allocation. */
#include "quick.h"

#include <holdfast/json.h>

#include <holdfast/limits.h>

#include <unistr.h>

struct scan {
    const unsigned char *at, *end;
};

static struct scan scan_of(struct slice body)
{
    const unsigned char *bytes = body.data;
    return body.size > 0 ? (struct scan){ bytes, bytes + body.size } : (struct scan){ NULL, NULL };
}

static void skip_space(struct scan *s)
{
    while (s->at < s->end && (*s->at == ' ' || *s->at == '\n' || *s->at == '\r' || *s->at == '\t'))
        s->at++;
}

/* Skips white space, then consumes `c` if it is next. */
static bool take(struct scan *s, unsigned char c)
{
    skip_space(s);
    if (s->at == s->end || *s->at != c)
        return false;
    s->at++;
    return true;
}

static bool take_string(struct scan *s, struct slice *out)
{
    if (!take(s, '"'))
        return false;
    const unsigned char *first = s->at;
    s->at += json_plain_prefix(s->at, (size_t)(s->end - s->at));
    const unsigned char *ascii = s->at; /* up to here there is no UTF-8 to be checked */
    while (s->at < s->end && *s->at >= 0x20 && *s->at != '"' && *s->at != '\\')
        s->at++;
    if (s->at == s->end || *s->at != '"' || u8_check(ascii, (size_t)(s->at - ascii)) != NULL)
        return false;
    *out = slice_of(first, (size_t)(s->at - first));
    s->at++;
    return true;
}

static bool take_name(struct scan *s, const char *name)
{
    struct slice found;
    return take_string(s, &found) && slice_equal(found, slice_text(name)) && take(s, ':');
}

static bool at_end(struct scan *s)
{
    skip_space(s);
    return s->at == s->end;
}

bool quick_value(struct slice body, struct slice *value)
{
    struct scan s = scan_of(body);
    return take(&s, '{') && take_name(&s, "value") && take_string(&s, value) && take(&s, '}') &&
           at_end(&s);
}

/* ---- batches */

enum { TYPE, KEY, VALUE, MEMBERS };

static bool take_member(struct scan *s, struct slice members[MEMBERS])
{
    struct slice name;
    if (!take_string(s, &name) || !take(s, ':'))
        return false;
    int i = slice_equal(name, slice_text("key"))     ? KEY
            : slice_equal(name, slice_text("value")) ? VALUE
            : slice_equal(name, slice_text("type"))  ? TYPE
                                                     : MEMBERS;
    return i < MEMBERS && members[i].data == NULL && take_string(s, &members[i]);
}

static bool take_operation(struct scan *s, struct kv_op *op)
{
    struct slice members[MEMBERS] = { { NULL, 0 } };
    if (!take(s, '{'))
        return false;
    do {
        if (!take_member(s, members))
            return false;
    } while (take(s, ','));
    const struct slice *type = &members[TYPE], *key = &members[KEY], *value = &members[VALUE];
    if (!take(s, '}') || type->data == NULL || key->size == 0 || key->size > KEY_SIZE_MAX ||
        value->size > VALUE_SIZE_MAX)
        return false;
    *op = (struct kv_op){ .key = *key, .value = *value };
    if (slice_equal(*type, slice_text("set")) || slice_equal(*type, slice_text("put"))) {
        op->type = KV_SET;
        return value->data != NULL;
    }
    op->type = slice_equal(*type, slice_text("get")) ? KV_GET : KV_DELETE;
    return value->data == NULL && (op->type == KV_GET || slice_equal(*type, slice_text("delete")));
}

bool quick_batch(struct slice body, struct kv_op *ops, uint32_t *n)
{
    struct scan s = scan_of(body);
    *n = 0;
    if (!take(&s, '{') || !take_name(&s, "operations") || !take(&s, '['))
        return false;
    do {
        if (*n == BATCH_OPS_MAX || !take_operation(&s, &ops[*n]))
            return false;
        ++*n;
    } while (take(&s, ','));
    return take(&s, ']') && take(&s, '}') && at_end(&s);
}
