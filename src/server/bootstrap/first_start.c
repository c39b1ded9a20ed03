/* first_start.c - works out the node's identity when the process starts: its id, its cluster's id,
 * and the cluster's initial members.
 *
 * There are three cases:
 *
 *   - The data directory exists.  The identity is read from there.
 *   - There is no data directory, and the node has --join or --discover.  The identity stays
 *     unknown for now, and comes from the other nodes later (join.c, discover.c).
 *   - Otherwise the node creates a new cluster with its --peers.  The ids are hashes of the raft
 *     addresses, so all initial members compute the same configuration without communicating. */
#include <server/bootstrap/first_start.h>

#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/address.h>
#include <base/os/memory_limit.h>
#include <base/os/random.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/situation.h>
#include <raft/raft.h>
#include <server/bootstrap/join.h>
#include <server/bootstrap/rejoin.h>
#include <server/bootstrap/rejoin_advice.h>
#include <server/directory/mount_check.h>
#include <server/directory/protections.h>
#include <server/process.h>
#include <server/server.h>
#include <storage/datadir/data_directory.h>
#include <storage/directory_identity.h>
#include <storage/meta_table.h>
#include <wire/node_identity.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { WRITE_BUFFER_DEFAULT_MAX = 64 * 1024 * 1024 };

static int by_address(const void *a, const void *b)
{
    const struct node_peer *first = a, *second = b;
    return strcmp(first->raft_addr, second->raft_addr);
}

static void add_member(struct node_config *config, const char *raft_addr)
{
    struct node_peer *member = &config->members[config->n_members++];
    member->id = id_of_address(raft_addr);
    memcpy(member->raft_addr, raft_addr, strlen(raft_addr) + 1);
}

static void format_member_list(struct node_config *config)
{
    static_assert(VOTERS_MAX * (ADDRESS_MAX + 1) <= META_TEXT_MAX, "the list fits in its row");
    ASSERT(config->n_members <= VOTERS_MAX);
    char *out = config->identity.members;
    out[0] = '\0';
    for (uint32_t i = 0; i < config->n_members; i++)
        text_append(out, META_TEXT_MAX, ",", config->members[i].raft_addr);
}

void server_live_settings(const struct options *options, struct node_config *config)
{
    config->degraded_after_ms = (uint32_t)options->degraded_after_ms;
    config->remove_dead_after_ms = options->remove_dead_after_ms;
    config->min_voters = (uint32_t)options->min_voters;
    config->flush_ms = (uint32_t)options->flush_ms;
    config->scrub_ms = options->storage == STORAGE_LMDB ? options->scrub_ms : 0;
    config->log_keep = options->log_keep;
    config->leader_priority = (uint8_t)options->leader_priority;
    config->quota = options->quota;
    config->snapshot_rate = options->snapshot_rate;
    uint64_t default_buffer_bytes = MIN(memory_budget(MEMORY_AMPLE) / 8, WRITE_BUFFER_DEFAULT_MAX);
    config->write_buffer_bytes =
        options->write_buffer_bytes > 0 ? options->write_buffer_bytes : default_buffer_bytes;
    config->history_bytes = options->history_bytes;
    config->history_age_ms = options->history_age_ms;
}

/* Returns how long the members of an earlier cluster may take to call this node.  They dial again a
 * second after each failure (outbound_link.c).  If this machine was down, an attempt may also have
 * sent its last SYN a second before its timeout (startup.c).
 *
 * The variable is for the tests and the demo, whose addresses are new each time. */
static uint32_t founder_listens_ms(const struct options *options)
{
    enum { REDIAL_MS = 1000, LOST_SYN_MS = 1000, HANDSHAKE_MS = 500 };
    const char *is_new = getenv("HOLDFAST_TEST_ADDRESSES_ARE_NEW");
    if (is_new != NULL && is_new[0] != '\0')
        return 0;
    bool is_local = address_is_loopback(options->raft_addr, false);
    return REDIAL_MS + (is_local ? 0 : LOST_SYN_MS) + HANDSHAKE_MS;
}

static void take_settings(struct process *process)
{
    const struct options *options = &process->options;
    struct node_config *config = &process->config;
    memcpy(config->http_addr, options->http_addr, sizeof config->http_addr);
    config->election_min_ms = (uint32_t)options->election.min_ms;
    config->election_max_ms = (uint32_t)options->election.max_ms;
    config->heartbeat_ms = (uint32_t)options->heartbeat_ms;
    config->batch_entries = (uint32_t)options->batch_entries;
    config->log_keep_bytes = LOG_KEEP_BYTES_MAX;
    config->protections = protections_required(options);
    server_live_settings(options, config);
    config->founder_listens_ms = founder_listens_ms(options);
    config->pre_vote = true;
    config->check_quorum = true;
    random_bytes(&config->seed, sizeof config->seed);
}

/* Loads the member addresses that were stored with the node's identity.  They are needed if the
 * node crashed before it stored a Raft configuration.  A node that was joining a cluster sends its
 * join request to these addresses again.  A node that was bootstrapping a cluster uses them as the
 * initial members. */
static void use_stored_members(struct process *process)
{
    struct identity *identity = &process->config.identity;
    struct address_list *join = &process->options.join;
    bool joined = server_has_joined(identity);
    const char *at = joined ? strchr(identity->members, ' ') + 1 : identity->members;
    for (struct slice entry; value_next_entry(&at, &entry) && entry.size > 0;) {
        char address[ADDRESS_MAX + 1];
        text_copy(address, sizeof address, entry);
        if (!joined && process->config.n_members < VOTERS_MAX)
            add_member(&process->config, address);
        if (joined && join->n < VOTERS_MAX && address_valid(slice_text(address)))
            memcpy(join->at[join->n++], address, sizeof address);
    }
}

/* Empties the data directory if the node has never voted or stored an entry.  The operator can thus
 * correct a typo in --peers or --join, and simply start the node again.
 *
 * Does nothing in these cases:
 *   - Neither flag is given.
 *   - An existing cluster has already admitted this node as a new member.
 *   - The cluster id and node id, if they can be computed from the flags, equal the stored ones.
 *
 * Sets *cleared if the directory was emptied.  On failure, returns false with a message in
 * `why`. */
static bool clear_if_unused(struct process *process, const char *path, bool *cleared,
                            struct error_text *why)
{
    const struct identity *stored = &process->config.identity;
    bool joins = process->options.join.n > 0, same = false;
    struct error_text message;
    *cleared = false;
    bool has_peers = process->options.peers.n > 0 || process->options.is_in_peers;
    if ((!has_peers && !joins) || server_has_joined(stored))
        return true;
    bool has_witness = stored->witness || process->options.witness;
    /* A witness or a node with --join cannot compute the cluster id from its flags, and gets it
     * from the members.  The stored id may be outdated, because a restore from a backup changes the
     * cluster id.  So such a node empties an unused directory in any case, and then gets the id
     * anew. */
    bool flags_determine_identity = !joins && !has_witness;
    if (flags_determine_identity) {
        /* The flags may now describe another cluster, for example if a typo in --peers was
         * corrected. */
        struct node_config asked = process->config;
        if (!server_first_members(&process->options, &asked, why))
            return false;
        same = asked.identity.cluster == stored->cluster && asked.identity.id == stored->id;
    }
    enum err err = same ? ERR_NOT_FOUND : data_directory_clear_unused(path, &message);
    if (err != OK && err != ERR_NOT_FOUND)
        return reject(why, "%s", message.text);
    *cleared = err == OK;
    if (*cleared && !has_witness)
        log_info("recreating an unused data directory that was created for other members",
                 "members_then=%s", stored->members);
    return true;
}

static bool refuse_other_kind(const struct process *process, const char *path,
                              struct error_text *why)
{
    bool was_witness = process->config.identity.witness;
    server_advise(process, SITUATION_OTHER_KIND, NULL);
    return reject(why,
                  "the data directory %.200s belongs to a %s, and a member never changes its kind: "
                  "start it %s --witness, or replace it",
                  path, was_witness ? "witness" : "node with data",
                  was_witness ? "with" : "without");
}

/* Finds out where the node's identity comes from.  The first case that applies is used:
 *   - The data directory exists.  The identity is read from it, regardless of --peers.
 *   - The node has --join or --discover.  Sets process->must_join or process->must_discover.
 *   - Otherwise the node must create a new cluster, with server_bootstrap.
 *
 * On failure, returns false with a message in `why`, and may set *cause. */
static bool find_identity(struct process *process, enum err *cause, struct error_text *why)
{
    const struct options *options = &process->options;
    struct identity *identity = &process->config.identity;
    bool discovers = options->discover.kind != DISCOVER_NONE;
    const char *path = process->path;
    struct error_text message;
    enum err err = ERR_NOT_FOUND;
    if (options->storage == STORAGE_LMDB)
        err = data_directory_act_as_owner(path, &message);
    if (err == OK)
        err = server_finish_moving_aside(path, &message);
    if (err == OK) {
        data_directory_prepare_start(path);
        err = data_directory_identity(path, identity, &message);
    }
    if (err == ERR_CORRUPT)
        *cause = err;
    if (err != OK && err != ERR_NOT_FOUND)
        return reject(why, "%s", message.text);
    bool cleared = false;
    if (err == OK && !clear_if_unused(process, path, &cleared, why))
        return false;
    bool has_stored_identity = err == OK && !cleared;
    if (has_stored_identity && strcmp(identity->name, options->id) != 0)
        return reject(why, "the data directory %.200s belongs to the node named %s, not to %s",
                      path, identity->name, options->id);
    if (has_stored_identity && identity->witness != options->witness)
        return refuse_other_kind(process, path, why);
    if (has_stored_identity) {
        memcpy(process->stored_raft_addr, identity->raft_addr, sizeof identity->raft_addr);
        process->has_same_raft_addr = strcmp(identity->raft_addr, options->raft_addr) == 0;
        process->may_move = options->join.n > 0 || discovers;
        bool has_taken_over =
            identity->lineage.purpose == PURPOSE_TAKE_OVER && !server_has_joined(identity);
        if (options->join.n == 0 || identity->recovered_at != 0 || has_taken_over)
            use_stored_members(process);
        return true;
    }
    if (options->storage == STORAGE_LMDB && !server_check_mounts(process, why)) {
        *cause = ERR_NOT_FOUND;
        return false;
    }
    *identity = (struct identity){ .witness = options->witness };
    if (options->rejoin)
        server_prepare_rejoin(process);
    if (options->join.n == 0 && !discovers)
        return server_bootstrap(process, why);
    process->must_join = !discovers;
    process->must_discover = discovers;
    memcpy(identity->name, options->id, sizeof identity->name);
    memcpy(identity->raft_addr, options->raft_addr, sizeof identity->raft_addr);
    memcpy(process->stored_raft_addr, options->raft_addr, sizeof options->raft_addr);
    return true;
}

bool server_first_members(const struct options *options, struct node_config *config,
                          struct error_text *why)
{
    struct identity *identity = &config->identity;

    config->n_members = 0;
    add_member(config, options->raft_addr);
    for (uint32_t i = 0; i < options->peers.n; i++)
        add_member(config, options->peers.at[i]);
    qsort(config->members, config->n_members, sizeof config->members[0], by_address);
    format_member_list(config);

    raft_id ids[MEMBERS_MAX];
    for (uint32_t i = 0; i < config->n_members; i++) {
        ids[i] = config->members[i].id;
        for (uint32_t j = i + 1; j < config->n_members; j++)
            if (ids[i] == config->members[j].id)
                return reject(why, "the addresses %s and %s give the same node id: change one",
                              config->members[i].raft_addr, config->members[j].raft_addr);
    }
    identity->cluster = cluster_id_of(ids, config->n_members);
    identity->id = id_of_address(options->raft_addr);
    memcpy(identity->name, options->id, sizeof identity->name);
    memcpy(identity->raft_addr, options->raft_addr, sizeof identity->raft_addr);
    return true;
}

bool server_can_bootstrap(const struct options *options, struct error_text *why)
{
    return !options->witness || options->peers.n > 0 ||
           reject(why, "a witness has no data, and cannot be a cluster by itself: name the nodes "
                       "with data in --peers, or in --join if their cluster is running");
}

bool server_bootstrap(struct process *process, struct error_text *why)
{
    if (!server_can_bootstrap(&process->options, why))
        return false;
    process->is_founder = true;
    process->must_ask_cluster_id = process->options.witness && !process->must_discover;
    memcpy(process->stored_raft_addr, process->options.raft_addr, sizeof process->stored_raft_addr);
    return server_first_members(&process->options, &process->config, why);
}

enum err server_find_identity(struct process *process, struct error_text *why)
{
    enum err cause = ERR_BAD_REQUEST;
    take_settings(process);
    return find_identity(process, &cause, why) ? OK : cause;
}
