/* term_ranges.c - finds the log index at which each term begins, by binary search.  That works
 * because terms never decrease along a log: if two entries have the same term, so do all entries
 * between them. */
#include <storage/term_ranges.h>

#include <base/blob.h>

#include <stdlib.h>
#include <sys/param.h>

static void push(struct log_boot *out, raft_index first, raft_term term)
{
    /* The array's capacity is not stored.  Whenever the length is 0 or a power of two, grow the
     * array enough to last until the next power of two. */
    if (powerof2(out->n_ranges))
        out->ranges = memory_grow(out->ranges, 2 * (size_t)out->n_ranges + 1, sizeof *out->ranges);
    out->ranges[out->n_ranges++] = (struct raft_term_range){ first, term };
}

/* Finds the first entry after `low` that has a later term than `term`, and returns its index in
 * *end and its term in *end_term.  The entry `low` must have `term`.  The entry `high` must have a
 * later term, which the caller passes in *end_term. */
static enum err find_end(raft_index low, raft_index high, raft_term term, term_at_fn *term_at,
                         void *arg, raft_index *end, raft_term *end_term)
{
    /* Most terms cover only a small part of the log.  So double the stride until it passes the end
     * of the term, and only then bisect. */
    raft_index stride = 1;
    bool doubling = true;
    while (high - low > 1) {
        raft_index probe = doubling && low + stride < high ? low + stride : low + (high - low) / 2;
        raft_term found;
        enum err err = term_at(arg, probe, &found);
        if (err != OK)
            return err;
        if (found < term)
            return ERR_CORRUPT;
        if (found == term) {
            low = probe;
            stride *= 2;
        } else {
            high = probe;
            *end_term = found;
            doubling = false;
        }
    }
    *end = high;
    return OK;
}

enum err term_ranges_find(struct log_boot *out, term_at_fn *term_at, void *arg)
{
    out->ranges = NULL;
    out->n_ranges = 0;
    if (out->first > out->last)
        return OK;

    raft_term term, last_term;
    enum err err = term_at(arg, out->first, &term);
    if (err == OK && term < out->base_term)
        err = ERR_CORRUPT;
    if (err == OK)
        err = term_at(arg, out->last, &last_term);
    raft_index at = out->first;
    while (err == OK && term < last_term) {
        push(out, at, term);
        raft_term next_term = last_term;
        err = find_end(at, out->last, term, term_at, arg, &at, &next_term);
        term = next_term;
    }
    if (err == OK && term > last_term)
        err = ERR_CORRUPT;
    if (err == OK)
        push(out, at, term);
    if (err != OK) {
        free(out->ranges);
        out->ranges = NULL;
        out->n_ranges = 0;
    }
    return err;
}
