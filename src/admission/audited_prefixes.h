/* audited_prefixes.h - the prefixes of --audit-reads, and whether a read overlaps one of them. */
#ifndef ADMISSION_AUDITED_PREFIXES_H
#define ADMISSION_AUDITED_PREFIXES_H

#include <base/slice.h>

/* A list never changes, so any thread may read it without a lock. */
struct audited_prefixes {
    struct audited_prefixes *older; /* The list that this one has replaced, or NULL. */
    char *text;                     /* The option's value, into which `at` points. */
    size_t n;
    struct slice at[]; /* Sorted.  None begins with another. */
};

/* Returns the list for `text`, which has commas between its prefixes.  Takes over `older`, which
 * may be NULL, and returns it if its text is the same.  Otherwise `older` stays valid until the
 * result is freed, because another thread may still be reading it. */
struct audited_prefixes *audited_prefixes_replace(struct audited_prefixes *older, const char *text);
void audited_prefixes_free(struct audited_prefixes *list);

bool audited_prefixes_have_key(const struct audited_prefixes *list, struct slice key);
/* Returns true if an audited key can begin with `prefix` and lie in [start, end).  An empty slice
 * sets no bound. */
bool audited_prefixes_overlap(const struct audited_prefixes *list, struct slice prefix,
                              struct slice start, struct slice end);

#endif
