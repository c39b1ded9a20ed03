/* push_limits.c - compares a push with the size of a request, and with the quotas.
 *
 * The nodes refuse a transaction that adds to the use of a quota and leaves it above the limit.
 * Parts first lower the use and then raise it, so they all pass if the last one does. */
#include <cli/folder/push_limits.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <cli/folder/listing.h>
#include <holdfast/client.h>
#include <tools/quota_row.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>

/* What a push does to the keys, or to the bytes, of one quota. */
struct effect {
    int64_t net;
    bool has_growth; /* At least one difference adds some. */
};

size_t push_limits_size(const struct comparison *c)
{
    size_t bytes = 0;
    for (size_t i = 0; i < c->n; i++) {
        const struct difference *d = &c->differences[i];
        bytes += c->keys.root->size + d->name.size + (d->after != NULL ? d->after->value->size : 0);
    }
    return bytes;
}

bool push_limits_grows(const struct difference *d)
{
    return d->after != NULL &&
           (d->before == NULL || d->after->value->size > d->before->value->size);
}

static int64_t charge_of(const struct blob *key, const struct listed *item)
{
    return item != NULL ? (int64_t)(key->size + item->value->size + KEY_OVERHEAD) : 0;
}

static void add_effect(struct effect *effect, int64_t change)
{
    effect->net += change;
    effect->has_growth |= change > 0;
}

static bool would_exceed(uint64_t limit, uint64_t use, struct effect effect, bool is_split)
{
    bool adds = is_split ? effect.has_growth : effect.net > 0;
    return limit > 0 && adds && (int64_t)use + effect.net > (int64_t)limit;
}

/* The cluster's quota has the empty prefix. */
static bool fits_quota(const struct comparison *c, const struct quota_row *quota, bool is_split)
{
    struct slice prefix = quota_row_name(quota), root = blob_slice(c->keys.root);
    struct effect keys = {}, bytes = {};
    if (!slice_has_prefix(root, prefix) && !slice_has_prefix(prefix, root))
        return true;
    for (size_t i = 0; i < c->n; i++) {
        const struct difference *d = &c->differences[i];
        struct blob *key = listing_path(&c->keys, d->name);
        if (slice_has_prefix(blob_slice(key), prefix)) {
            add_effect(&keys, (d->after != NULL) - (d->before != NULL));
            add_effect(&bytes, charge_of(key, d->after) - charge_of(key, d->before));
        }
        blob_unref(key);
    }
    bool has_too_many = would_exceed(quota->max_keys, quota->keys, keys, is_split);
    if (!has_too_many && !would_exceed(quota->max_bytes, quota->bytes, bytes, is_split))
        return true;
    fputs("holdfast: this push would exceed the quota of ", stderr);
    if (prefix.size > 0)
        text_quote(stderr, prefix, prefix.size);
    else
        fputs("the cluster", stderr);
    fprintf(stderr, ": %" PRIu64 " %s, and the limit is %" PRIu64 "\n",
            has_too_many ? quota->keys + (uint64_t)keys.net : quota->bytes + (uint64_t)bytes.net,
            has_too_many ? "keys" : "bytes", has_too_many ? quota->max_keys : quota->max_bytes);
    return false;
}

/* Returns NULL if the request fails. */
static cJSON *fetch(const struct session *session, const char *path)
{
    struct holdfast_result *result = holdfast_document(session->db, path, &session->call);
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    holdfast_result_free(result);
    return json;
}

static bool fits_quotas(const struct session *session, const struct comparison *c, bool is_split)
{
    if (c->n_puts == 0)
        return true;
    cJSON *status = fetch(session, "/status"), *list = fetch(session, "/quotas"), *item;
    const cJSON *space = tree_get(status, "space");
    struct quota_row quota = { .bytes = tree_number(space, "data_bytes", 0),
                               .max_bytes = tree_number(space, "quota_bytes", 0) };
    bool fits = fits_quota(c, &quota, is_split);
    cJSON_ArrayForEach(item, tree_get(list, "quotas"))
    {
        quota_row_read(item, "prefix", &quota);
        fits &= fits_quota(c, &quota, is_split);
    }
    cJSON_Delete(list);
    cJSON_Delete(status);
    return fits;
}

bool push_limits_allow_preview(const struct session *session, const struct comparison *c)
{
    size_t bytes = push_limits_size(c) + PUSH_GUARDS * c->keys.root->size;
    bool needs_parts = c->n > PUSH_PART_KEYS_MAX || bytes > REQUEST_SIZE_MAX;
    /* The nodes may allow more than the default size. */
    bool may_need_parts = needs_parts || bytes > REQUEST_SIZE_DEFAULT;
    if (session->flags.in_parts)
        return fits_quotas(session, c, may_need_parts);
    if (needs_parts)
        print_failure("this push needs --in-parts");
    else if (may_need_parts)
        print_failure("this push (%s) exceeds the default --max-request-size, so it may need "
                      "--in-parts",
                      SIZE_TEXT(bytes));
    return fits_quotas(session, c, false) && !needs_parts;
}

bool push_limits_allow_parts(const struct session *session, const struct comparison *c)
{
    return fits_quotas(session, c, true) ||
           print_failure("nothing was changed; push less, or ask an operator to raise the limit");
}
