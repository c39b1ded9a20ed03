/* range_index.c - the treap, which random weights keep balanced. */
#include <node/requests/watches/range_index.h>

#include <base/panic.h>

/* Compares two upper bounds. An empty bound means "unbounded", and is greater than any other. */
static int compare_upper(struct slice a, struct slice b)
{
    if (a.size == 0 || b.size == 0)
        return (a.size == 0) - (b.size == 0);
    return slice_compare(a, b);
}

static int compare(struct slice lower, struct slice upper, const struct range_entry *node)
{
    int order = slice_compare(lower, node->lower);
    return order != 0 ? order : compare_upper(upper, node->upper);
}

static void update_max_upper(struct range_entry *node)
{
    node->max_upper = node->upper;
    if (node->left != NULL && compare_upper(node->left->max_upper, node->max_upper) > 0)
        node->max_upper = node->left->max_upper;
    if (node->right != NULL && compare_upper(node->right->max_upper, node->max_upper) > 0)
        node->max_upper = node->right->max_upper;
}

struct range_entry *ranges_find(const struct ranges *ranges, struct slice lower, struct slice upper)
{
    struct range_entry *node = ranges->root;
    int order;
    while (node != NULL && (order = compare(lower, upper, node)) != 0)
        node = order < 0 ? node->left : node->right;
    return node;
}

/* ---- inserting and removing. The recursion is as deep as the tree is high, about 2 log n. */

/* Splits the tree `root` into two trees: `*below` gets the ranges that sort before the range `at`,
 * and `*above` gets those that sort after it. */
static void split(struct range_entry *root, const struct range_entry *at,
                  struct range_entry **below, struct range_entry **above)
{
    if (root == NULL) {
        *below = *above = NULL;
        return;
    }
    if (compare(at->lower, at->upper, root) < 0) {
        split(root->left, at, below, &root->left);
        *above = root;
    } else {
        split(root->right, at, &root->right, above);
        *below = root;
    }
    update_max_upper(root);
}

static struct range_entry *join(struct range_entry *below, struct range_entry *above)
{
    if (below == NULL || above == NULL)
        return below != NULL ? below : above;
    struct range_entry *root = below->weight > above->weight ? below : above;
    if (root == below)
        below->right = join(below->right, above);
    else
        above->left = join(below, above->left);
    update_max_upper(root);
    return root;
}

static struct range_entry *insert(struct range_entry *root, struct range_entry *node)
{
    if (root == NULL || node->weight > root->weight) {
        split(root, node, &node->left, &node->right);
        root = node;
    } else if (compare(node->lower, node->upper, root) < 0) {
        root->left = insert(root->left, node);
    } else {
        root->right = insert(root->right, node);
    }
    update_max_upper(root);
    return root;
}

static struct range_entry *remove_node(struct range_entry *root, struct range_entry *node)
{
    ASSERT(root != NULL);
    if (root == node)
        return join(node->left, node->right);
    if (compare(node->lower, node->upper, root) < 0)
        root->left = remove_node(root->left, node);
    else
        root->right = remove_node(root->right, node);
    update_max_upper(root);
    return root;
}

void ranges_insert(struct ranges *ranges, struct range_entry *node)
{
    /* A simple xorshift generator provides the treap's weights. They need not be unpredictable,
     * only unrelated to the order in which ranges are inserted. */
    ranges->seed = ranges->seed != 0 ? ranges->seed : 0x9e3779b97f4a7c15;
    ranges->seed ^= ranges->seed << 13;
    ranges->seed ^= ranges->seed >> 7;
    ranges->seed ^= ranges->seed << 17;
    node->weight = ranges->seed;
    node->left = node->right = NULL;
    ranges->root = insert(ranges->root, node);
}

void ranges_remove(struct ranges *ranges, struct range_entry *node)
{
    ranges->root = remove_node(ranges->root, node);
}

struct range_entry *ranges_find_containing(const struct ranges *ranges, struct slice key)
{
    struct range_entry *node = ranges->root;
    /* If some range R in the left subtree ends after the key, only the left subtree needs to be
     * searched.  Either R contains the key, or R begins after the key.  In the second case, this
     * node's range and all ranges to its right also begin after the key, so none of them can
     * match. */
    while (node != NULL) {
        if (node->left != NULL &&
            (node->left->max_upper.size == 0 || slice_compare(key, node->left->max_upper) < 0)) {
            node = node->left;
            continue;
        }
        if (slice_compare(key, node->lower) < 0)
            return NULL;
        if (node->upper.size == 0 || slice_compare(key, node->upper) < 0)
            return node;
        node = node->right;
    }
    return NULL;
}
