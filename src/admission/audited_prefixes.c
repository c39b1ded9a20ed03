/* audited_prefixes.c - parses --audit-reads, and compares ranges of keys with its prefixes. */
#include <admission/audited_prefixes.h>

#include <base/blob.h>
#include <base/config/values.h>

#include <stdlib.h>
#include <string.h>

static int compare(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

static void sort_and_merge(struct audited_prefixes *list)
{
    size_t kept = 0;
    qsort(list->at, list->n, sizeof list->at[0], compare);
    for (size_t i = 0; i < list->n; i++)
        if (kept == 0 || !slice_has_prefix(list->at[i], list->at[kept - 1]))
            list->at[kept++] = list->at[i];
    list->n = kept;
}

struct audited_prefixes *audited_prefixes_replace(struct audited_prefixes *older, const char *text)
{
    if (older != NULL && strcmp(older->text, text) == 0)
        return older;
    size_t n_max = strlen(text) / 2 + 1;
    struct audited_prefixes *list = memory_new(sizeof *list + n_max * sizeof list->at[0]);
    list->older = older;
    list->text = memory_strdup(text);
    struct slice prefix;
    for (const char *rest = list->text; value_next_entry(&rest, &prefix);)
        if (prefix.size > 0)
            list->at[list->n++] = prefix;
    sort_and_merge(list);
    return list;
}

void audited_prefixes_free(struct audited_prefixes *list)
{
    for (struct audited_prefixes *older; list != NULL; list = older) {
        older = list->older;
        free(list->text);
        free(list);
    }
}

/* Returns 0 if `key` begins with `prefix`, and otherwise the order of `prefix` relative to `key`.
 * Most keys differ in their first bytes, where a call of memcmp would cost several times as much.
 */
static int order_of(struct slice prefix, struct slice key)
{
    const unsigned char *a = prefix.data, *b = key.data;
    for (size_t i = 0; i < prefix.size; i++)
        if (i == key.size || a[i] != b[i])
            return i < key.size && a[i] < b[i] ? -1 : 1;
    return 0;
}

/* Returns the first prefix that has keys at or after `key`, or NULL. */
static const struct slice *first_from(const struct audited_prefixes *list, struct slice key)
{
    size_t low = 0, high = list->n;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (order_of(list->at[middle], key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low < list->n ? &list->at[low] : NULL;
}

bool audited_prefixes_have_key(const struct audited_prefixes *list, struct slice key)
{
    const struct slice *next = first_from(list, key);
    return next != NULL && order_of(*next, key) == 0;
}

static struct slice later_of(struct slice a, struct slice b)
{
    return slice_compare(a, b) > 0 ? a : b;
}

bool audited_prefixes_overlap(const struct audited_prefixes *list, struct slice prefix,
                              struct slice start, struct slice end)
{
    struct slice lower = later_of(start, prefix);
    const struct slice *next = first_from(list, lower);
    if (next == NULL)
        return false;
    struct slice first_audited = later_of(lower, *next);
    return slice_has_prefix(first_audited, prefix) &&
           (end.size == 0 || slice_compare(first_audited, end) < 0);
}
