/* repair.c - tracks the repair of a damaged state, which is done by fetching a snapshot from
 * another member.
 *
 * After log compaction, the member list exists only in the state.  A node that has lost its state
 * must not fall back to the cluster's initial members: a majority of the initial members could
 * elect one leader while a majority of the current members elects another.  Instead the node runs
 * without a configuration, and knows only the addresses at which to ask for a snapshot
 * (snapshot_fetch.c).
 *
 * A repair needs a few facts that must survive the loss of the state.  They are kept in the log's
 * `meta` table:
 *
 *    peer.0, peer.1, ...   the id and raft address of another member; an empty row ends the list
 *    auth                  "enabled" if authentication is on, so that /status stays protected
 *    repairs               the number of repairs as text; during a repair, the suffix IN_PROGRESS
 *                          is appended
 *
 * A node that has discarded its state for lack of space fetches a new state in the same way, but
 * does not count that as a repair.
 *
 * The new state may be older than the damaged one.  For example, it might still accept an auth
 * token that has been revoked.  So the node refuses clients, even across restarts, until it has
 * caught up with the leader. */
#include <node/health/repair.h>

#include <base/log.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/log/log_writer.h>
#include <node/shared/configs.h>
#include <node/shared/modes.h>
#include <node/shared/peers.h>
#include <raft/raft.h>
#include <statemachine/statemachine.h>
#include <storage/meta_table.h>
#include <wire/checksum.h>
#include <wire/node_identity.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char REPAIRS_ROW[] = "repairs";

/* The row REPAIRS_ROW has two fields: the number of completed repairs, and one of these codes. */
enum stage {
    DONE = 0,
    REPAIRING = 1,
    /* The old state was not damaged: the node threw it away only to make disk space for the
     * snapshot that replaces it. */
    REPLACING = 2,
};

struct repair {
    enum stage stage;
    bool ending; /* True once the write that records the end of the repair has begun. */
    uint64_t completed, completed_at_start;
    /* A hash of the peer list that was last saved to disk: the sum of peer_hash over its peers.
     * The list is saved again when the hash of the current peers differs. */
    uint64_t saved_peers_hash;
    bool saved_auth;
};

static bool get_row(const struct node *node, const char *key, char text[META_TEXT_MAX])
{
    return node->log->ops->meta_get(node->log, key, text) == OK && text[0] != '\0';
}

/* ---- storing and loading the peers' addresses */

static uint64_t peer_hash(raft_id id, const char *raft_addr)
{
    return checksum(id, slice_text(raft_addr));
}

static void peer_key(char key[META_KEY_MAX], uint32_t i)
{
    snprintf(key, META_KEY_MAX, PEER_ROW_PREFIX "%u", i);
}

static void add_member(struct node *node, raft_id id, const char *raft_addr)
{
    struct peer *peer = peers_add(node, id, raft_addr);
    if (peer == NULL)
        return;
    peers_set_address(node, peer, raft_addr);
    peer->member = true;
}

/* Reads the other members' addresses from the log store, and returns how many there are.  If this
 * node has lost its state file, also adds those members to the table of peers.  A node that still
 * has its state gets its peers from the Raft configuration instead. */
static uint32_t load_peers(struct node *node)
{
    char key[META_KEY_MAX], text[META_TEXT_MAX], *rest;
    uint32_t n = 0;
    for (; n < PEERS_MAX; n++) {
        peer_key(key, n);
        raft_id id = get_row(node, key, text) ? strtoull(text, &rest, 16) : 0;
        if (id == 0 || id == node->config.identity.id || rest[0] != ' ')
            break;
        const char *raft_addr = rest + 1;
        if (!address_valid(slice_text(raft_addr)))
            break;
        node->repair->saved_peers_hash += peer_hash(id, raft_addr);
        if (node->modes.stateless)
            add_member(node, id, raft_addr);
    }
    return n;
}

static bool has_data(const struct peer *peer)
{
    return peer->member && !peer->witness;
}

static void save_peers(struct node *node, uint32_t n_members)
{
    struct log_job *job = log_job_new(0, n_members + 1);
    uint32_t n = 0;
    for (uint32_t i = 0; i < node->n_peers; i++) {
        const struct peer *peer = &node->peers[i];
        if (!has_data(peer))
            continue;
        peer_key(job->meta[n].key, n);
        snprintf(job->meta[n].text, META_TEXT_MAX, "%016" PRIx64 " %s", peer->id, peer->raft_addr);
        n++;
    }
    peer_key(job->meta[n].key, n);
    job->meta[n].text[0] = '\0';
    log_writer_submit(node, job);
}

void repair_tick(struct node *node)
{
    struct repair *repair = node->repair;
    uint64_t hash = 0;
    uint32_t n = 0;
    if (node->modes.stateless || node_is_witness(node) || configs_bootstrapping(node))
        return;
    for (uint32_t i = 0; i < node->n_peers; i++) {
        const struct peer *peer = &node->peers[i];
        if (!has_data(peer))
            continue;
        hash += peer_hash(peer->id, peer->raft_addr);
        n++;
    }
    if (hash != repair->saved_peers_hash)
        save_peers(node, n);
    repair->saved_peers_hash = hash;
    if (node->auth_enabled != repair->saved_auth)
        log_writer_save_row(node, AUTH_ROW, node->auth_enabled ? AUTH_ROW_ENABLED : "disabled");
    repair->saved_auth = node->auth_enabled;
}

/* ---- the beginning and the end of a repair */

static bool read_progress(struct repair *repair, const char *text)
{
    unsigned stage;
    if (sscanf(text, "%" SCNu64 " %u", &repair->completed, &stage) != 2 || stage > REPLACING)
        return false;
    repair->stage = (enum stage)stage;
    return true;
}

enum err repair_boot(struct node *node, struct error_text *why)
{
    char text[META_TEXT_MAX];
    struct repair *repair = node->repair = node_alloc(node, sizeof *repair);
    if (get_row(node, REPAIRS_ROW, text) && !read_progress(repair, text)) {
        error_text_set(why, "the row `repairs` of the log is damaged; " DAMAGE_ADVICE);
        return ERR_CORRUPT;
    }
    repair->completed_at_start = repair->completed;
    repair->saved_auth = get_row(node, AUTH_ROW, text) && strcmp(text, AUTH_ROW_ENABLED) == 0;
    /* This node is alone if it has no saved addresses of other members, or if its current
     * configuration has no other member.  The second test is needed because after `holdfast
     * recover`, the saved addresses may still be those of the old cluster. */
    bool alone = load_peers(node) == 0 ||
                 (configs_current(node)->members.n == 1 && configs_is_sole_voter(node));
    if (!node->modes.stateless || !alone)
        return OK;
    error_text_set(why,
                   "the state is damaged, and this node knows no other member to repair it from; "
                   "stopping and leaving the data untouched");
    return ERR_CORRUPT;
}

static void save_progress(struct node *node, uint64_t completed, enum stage stage)
{
    char text[META_TEXT_MAX];
    snprintf(text, sizeof text, "%" PRIu64 " %d", completed, (int)stage);
    log_writer_save_row(node, REPAIRS_ROW, text);
}

void repair_start(struct node *node)
{
    if (!node->modes.stateless)
        return;
    node->modes.installing = true;
    node->auth_enabled = node->repair->saved_auth;
    node->repair->stage = node->state->discarded ? REPLACING : REPAIRING;
    /* Record on disk that a repair has begun.  Otherwise a node that restarts just after installing
     * the snapshot would find an intact state, and serve clients before it has caught up.
     *
     * There is no need to wait for this write.  It goes to the log writer, which works in order,
     * and installing the snapshot waits for a later job in the same queue. */
    save_progress(node, node->repair->completed, node->repair->stage);
    log_warn("repairing the state from another member; until then this node serves no clients",
             "peers=%u log_first_index=%" PRIu64, node->n_peers, raft_first_index(node->raft));
}

static bool has_caught_up(const struct node *node)
{
    return repair_is_in_progress(node) && !node->repair->ending && !node_is_catching_up(node);
}

uint64_t repair_deadline(const struct node *node)
{
    return has_caught_up(node) ? 0 : UINT64_MAX;
}

void repair_run(struct node *node)
{
    if (!has_caught_up(node))
        return;
    node->repair->ending = true;
    uint64_t completed = node->repair->completed;
    if (node->repair->stage == REPAIRING)
        completed++;
    save_progress(node, completed, DONE);
}

void repair_saved(struct node *node, const struct log_job *job)
{
    const char *text = log_writer_saved_row(job, REPAIRS_ROW);
    enum stage before = node->repair->stage;
    if (text == NULL || !read_progress(node->repair, text) || node->repair->stage != DONE)
        return;
    if (before == REPLACING)
        log_info("replaced the outdated state and serving again", "applied=%" PRIu64,
                 statemachine_applied(node->sm));
    else
        log_warn("repaired the state and serving again; check this node's disk and memory",
                 "applied=%" PRIu64 " repairs=%" PRIu64, statemachine_applied(node->sm),
                 node->repair->completed);
}

bool repair_is_in_progress(const struct node *node)
{
    return node->repair->stage != DONE;
}

void repair_status(const struct node *node, struct node_status *out)
{
    out->repairing = repair_is_in_progress(node);
    out->stateless = node->modes.stateless;
    out->repairs = node->repair->completed;
    out->repaired = node->repair->completed > node->repair->completed_at_start;
}
