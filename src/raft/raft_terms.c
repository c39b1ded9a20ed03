/* raft_terms.c - stores the term of every log entry in memory, run-length encoded.
 *
 * A log of a million entries that three leaders have written has only three ranges.  So the core
 * can look up any term without reading the log from disk. */
#include <raft/raft_terms.h>

#include <base/panic.h>

static struct raft_term_range *range_at(struct raft_terms *terms, uint32_t i)
{
    return &terms->ranges[(terms->head + i) % RAFT_TERM_RANGES_MAX];
}

static const struct raft_term_range *range_read(const struct raft_terms *terms, uint32_t i)
{
    return &terms->ranges[(terms->head + i) % RAFT_TERM_RANGES_MAX];
}

/* Returns the number of the range that contains the entry `index`, where 0 is the oldest range.
 * Requires base < index <= last. */
static uint32_t range_of(const struct raft_terms *terms, raft_index index)
{
    uint32_t low = 0, high = terms->n - 1;
    /* Most lookups are in the newest term, so try it before the binary search. */
    if (range_read(terms, high)->first <= index)
        return high;
    while (low < high) {
        uint32_t middle = low + (high - low + 1) / 2;
        if (range_read(terms, middle)->first <= index)
            low = middle;
        else
            high = middle - 1;
    }
    return low;
}

/* Drops the entries of the oldest term, as if they had been compacted. */
static void forget_oldest(struct raft_terms *terms)
{
    ASSERT(terms->n > 1);
    terms->base_term = range_at(terms, 0)->term;
    terms->base = range_at(terms, 1)->first - 1;
    terms->head = (terms->head + 1) % RAFT_TERM_RANGES_MAX;
    terms->n--;
}

bool terms_init(struct raft_terms *terms, raft_index base, raft_term base_term, raft_index last,
                const struct raft_term_range *ranges, uint32_t n)
{
    ASSERT(last >= base);
    ASSERT((n == 0) == (last == base));
    terms_reset(terms, base, base_term);
    bool forgot = false;
    for (uint32_t i = 0; i < n; i++) {
        raft_index end = i + 1 < n ? ranges[i + 1].first - 1 : last;
        ASSERT(ranges[i].first == terms->last + 1 && end >= ranges[i].first);
        /* Terms rise from range to range.  But compaction can cut a range in two, so the first
         * range may have `base_term`, the term of the last compacted entry. */
        ASSERT(ranges[i].term > terms_last(terms) || (i == 0 && ranges[i].term == base_term));
        forgot |= terms_append(terms, ranges[i].term, end - ranges[i].first + 1);
    }
    return forgot;
}

raft_term terms_last(const struct raft_terms *terms)
{
    return terms->n == 0 ? terms->base_term : range_read(terms, terms->n - 1)->term;
}

raft_term terms_at(const struct raft_terms *terms, raft_index index)
{
    if (index == terms->base)
        return terms->base_term;
    if (index < terms->base || index > terms->last)
        return 0;
    return range_read(terms, range_of(terms, index))->term;
}

bool terms_append(struct raft_terms *terms, raft_term term, uint64_t count)
{
    ASSERT(count > 0 && term >= terms_last(terms) && term > 0);
    bool forgot = false;
    if (terms->n == 0 || range_at(terms, terms->n - 1)->term != term) {
        if (terms->n == RAFT_TERM_RANGES_MAX) {
            forget_oldest(terms);
            forgot = true;
        }
        terms->n++;
        *range_at(terms, terms->n - 1) = (struct raft_term_range){ terms->last + 1, term };
    }
    terms->last += count;
    return forgot;
}

void terms_truncate(struct raft_terms *terms, raft_index first)
{
    ASSERT(first > terms->base);
    if (first > terms->last)
        return;
    while (terms->n > 0 && range_at(terms, terms->n - 1)->first >= first)
        terms->n--;
    terms->last = first - 1;
}

void terms_compact(struct raft_terms *terms, raft_index index)
{
    ASSERT(index >= terms->base && index <= terms->last);
    if (index == terms->base)
        return;
    uint32_t gone = range_of(terms, index);
    terms->base_term = range_at(terms, gone)->term;
    terms->base = index;
    raft_index range_end = gone + 1 < terms->n ? range_at(terms, gone + 1)->first - 1 : terms->last;
    bool ends_there = index == range_end;
    if (ends_there)
        gone++;
    terms->head = (terms->head + gone) % RAFT_TERM_RANGES_MAX;
    terms->n -= gone;
    if (!ends_there)
        range_at(terms, 0)->first = index + 1;
}

void terms_reset(struct raft_terms *terms, raft_index base, raft_term base_term)
{
    ASSERT((base == 0) == (base_term == 0));
    terms->base = base;
    terms->last = base;
    terms->base_term = base_term;
    terms->head = 0;
    terms->n = 0;
}

raft_index terms_find(const struct raft_terms *terms, raft_index index, raft_term term)
{
    if (index > terms->last)
        index = terms->last;
    if (index <= terms->base || terms->n == 0)
        return terms->base;
    uint32_t i = range_of(terms, index);
    while (range_read(terms, i)->term > term) { /* Skip backwards over one whole term at a time. */
        index = range_read(terms, i)->first - 1;
        if (i == 0 || index <= terms->base)
            return terms->base;
        i--;
    }
    return index;
}
