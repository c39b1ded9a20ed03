/* fake_node.h - replaces src/node with scripted results, so that a test can show the API every
 * outcome that an op may have.  There is no state behind it. */
#ifndef TESTS_SUPPORT_FAKE_NODE_H
#define TESTS_SUPPORT_FAKE_NODE_H

#include <node/node.h>

struct node {
    /* how it looks; to be edited freely */
    struct node_status status;
    struct identity identity;
    struct node_member members[MEMBERS_MAX];
    uint32_t n_members;

    /* how the next op ends, unless it is kept */
    enum err err;
    enum outcome outcome;
    const struct command_result *result;
    const struct leader_view *info;
    uint64_t staleness_ms;
    bool keep; /* ops wait for fake_node_finish */

    /* the backup that it serves; each byte is its offset modulo 251 */
    struct snapshot_info copy;
    uint32_t n_copies, n_parts, n_dropped;

    /* what was submitted, without what ends at once: OP_STATUS, parts of copies, what belongs to
     * the leader */
    uint32_t n_submitted;
    struct op *kept[16];
    uint32_t n_kept;
    uint64_t now_ms; /* at submit */
};

struct node *fake_node_new(void); /* a follower of node2 in a cluster of three */
/* Ends all kept ops as scripted. */
void fake_node_finish(struct node *node);

#endif
