/* range_index.h - an index of ranges of keys, which finds the ranges that contain a given key.  It
 * is used to find the watches that a change concerns.
 *
 * The index is a treap (a randomized search tree), ordered by the lower bound.  Each tree node
 * stores the greatest upper bound in its subtree, as `max_upper`.  With n ranges, a search takes
 * O(log n) steps.
 *
 * Example, with the ranges [a,z), [f,h) and [m,p):
 *
 *                       [f,h) max_upper z
 *            [a,z) max_upper z     [m,p) max_upper p
 *
 * A search for "q" goes left, because that subtree's `max_upper` is above "q", and finds [a,z). */
#ifndef NODE_REQUESTS_WATCHES_RANGE_INDEX_H
#define NODE_REQUESTS_WATCHES_RANGE_INDEX_H

#include <base/slice.h>

struct range_entry {
    /* The range has the keys with lower <= key < upper.  An empty slice means no bound.  The caller
     * sets both fields, and keeps their bytes valid while this struct is in the index. */
    struct slice lower, upper;
    /* The remaining fields are private to range_index.c. */
    struct range_entry *left, *right;
    uint64_t weight;
    struct slice max_upper; /* The greatest upper bound in this node's subtree. */
};

struct ranges {
    struct range_entry *root;
    uint64_t seed;
};

/* Returns the node that has exactly these bounds, or NULL if there is none. */
struct range_entry *ranges_find(const struct ranges *ranges, struct slice lower,
                                struct slice upper);
/* Adds `node` to the index.  The index must not already contain a node with the same bounds. */
void ranges_insert(struct ranges *ranges, struct range_entry *node);
void ranges_remove(struct ranges *ranges, struct range_entry *node);
/* Returns one of the ranges that contain `key`, or NULL if none does. To get all of them, remove
 * each result and call again. */
struct range_entry *ranges_find_containing(const struct ranges *ranges, struct slice key);

#endif
