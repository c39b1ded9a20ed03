/* range_index.h - an index of ranges of keys, which finds those that hold a given key.
 *
 * A treap ordered by the lower bound, in which each node knows the greatest upper bound below it.
 * With n ranges a search takes O(log n) steps, and one for each range found.
 *
 * The ranges [a,z), [f,h) and [m,p):
 *
 *                [f,h) top z
 *        [a,z) top z     [m,p) top p
 *
 * A search for "q" goes left, because that subtree's top is above "q", and finds [a,z). */
#ifndef NODE_REQUESTS_RANGE_INDEX_H
#define NODE_REQUESTS_RANGE_INDEX_H

#include <holdfast/blob.h>

struct range_node {
    struct slice lower, upper; /* from `lower` up to `upper`, excluded; size 0: no bound.
                                * Borrowed */
    /* the index's own: */
    struct range_node *left, *right;
    uint64_t weight;
    struct slice top; /* the greatest upper bound in this subtree */
};

struct ranges {
    struct range_node *root;
    uint64_t seed;
};

/* The node with just these bounds, or NULL. */
struct range_node *ranges_find(const struct ranges *ranges, struct slice lower, struct slice upper);
void ranges_insert(struct ranges *ranges, struct range_node *node /* no other has these bounds */);
void ranges_remove(struct ranges *ranges, struct range_node *node);
/* A range that holds the key, or NULL.  To get all, remove each. */
struct range_node *ranges_find_containing(const struct ranges *ranges, struct slice key);

#endif
