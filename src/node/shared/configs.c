/* configs.c - keeps the cluster configurations that are in the log. The Raft core has the same
 * list, but knows members only by id. This list adds their addresses, and every member that it
 * names gets an entry in the table of peers.
 *
 * If the list overflows, the oldest configuration is dropped, as in the Raft core. */
#include <node/shared/configs.h>

#include <base/arithmetic.h>
#include <base/log.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/node.h>
#include <node/shared/peers.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_members.h>
#include <wire/cluster_version.h>
#include <wire/command/command_header.h>
#include <wire/log_record.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { CONFIGS_MAX = RAFT_CONFIGS_MAX + 1 };

const struct configuration *configs_current(const struct node *node)
{
    ASSERT(node->configs->n > 0);
    return &node->configs->at[node->configs->n - 1].configuration;
}

raft_index configs_last_index(const struct node *node)
{
    return node->configs->at[node->configs->n - 1].index;
}

uint32_t configs_voters(const struct configuration *configuration)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < configuration->members.n; i++)
        if (configuration->members.at[i].voter)
            voters++;
    return voters;
}

uint32_t configs_data_voters(const struct configuration *configuration)
{
    uint32_t copies = 0;
    for (uint32_t i = 0; i < configuration->members.n; i++)
        if (configuration->members.at[i].voter && !configuration->members.at[i].witness)
            copies++;
    return copies;
}

bool configs_bootstrapping(const struct node *node)
{
    return configs_current(node)->members.bootstrapping &&
           raft_last_position(node->raft).index == raft_first_index(node->raft) - 1;
}

/* The first leader knows what each member supports, because it needed the votes of all founding
 * members, and so has heard from each. */
uint16_t configs_first_version(const struct node *node)
{
    const struct raft_members *members = &configs_current(node)->members;
    if (!members->bootstrapping)
        return 0;
    uint64_t version = UINT16_MAX;
    for (uint32_t i = 0; i < members->n; i++)
        version = min_u64(version, peers_supported_version(node, members->at[i].id));
    return (uint16_t)version;
}

bool configs_has_new_voter(const struct configuration *configuration, raft_id id)
{
    int slot = configuration_slot(configuration, id);
    return slot >= 0 && configuration->members.at[slot].voter;
}

bool configs_is_voter(const struct node *node, raft_id id)
{
    const struct raft_members *members = &configs_current(node)->members;
    int i = configuration_slot(configs_current(node), id);
    return i >= 0 && (members->at[i].voter || members->at[i].old_voter);
}

bool configs_is_leaving(const struct node *node)
{
    raft_id self = node->config.identity.id;
    return configuration_slot(&node->configs->at[0].configuration, self) >= 0 &&
           configuration_slot(configs_current(node), self) < 0;
}

bool configs_is_recent_member(const struct node *node, raft_id id)
{
    for (uint32_t i = 0; i < node->configs->n; i++)
        if (configuration_slot(&node->configs->at[i].configuration, id) >= 0)
            return true;
    return false;
}

bool configs_is_sole_voter(const struct node *node)
{
    const struct raft_members *members = &configs_current(node)->members;
    uint32_t voters = 0;
    for (uint32_t i = 0; i < members->n; i++)
        if ((members->at[i].voter || members->at[i].old_voter) && !members->at[i].witness)
            voters++;
    return voters == 1 && !node_is_witness(node) &&
           configs_is_voter(node, node->config.identity.id);
}

raft_incarnation configs_incarnation(const struct node *node, raft_id id)
{
    for (uint32_t i = node->configs->n; i-- > 0;) {
        const struct configuration *configuration = &node->configs->at[i].configuration;
        int slot = configuration_slot(configuration, id);
        if (slot >= 0 && configuration->members.at[slot].incarnation != 0)
            return configuration->members.at[slot].incarnation;
    }
    return 0;
}

bool configs_find_announcement(const struct node *node, raft_id id, struct member_info *out)
{
    const struct configs *configs = node->configs;
    for (uint32_t age = 1; age <= min_u64(configs->n_announcements, MEMBERS_MAX); age++) {
        struct blob *bytes = configs->announcements[(configs->n_announcements - age) % MEMBERS_MAX];
        struct command command;
        if (command_decode(blob_slice(bytes), NULL, &command) == OK && command.member.id == id) {
            *out = command.member;
            return true;
        }
    }
    return false;
}

/* ---- keeping the table of peers in step with the configurations */

static void add_member_peers(struct node *node, const struct configuration *configuration)
{
    for (uint32_t i = 0; i < configuration->members.n; i++) {
        raft_id id = configuration->members.at[i].id;
        if (id == node->config.identity.id)
            continue;
        struct peer *peer = peers_add(node, id, configuration->raft_addr[i]);
        if (peer == NULL)
            continue;
        if (!peer->member && !peer->moved && peer->raft_addr[0] == '\0')
            peers_set_address(node, peer, configuration->raft_addr[i]);
        if (!peer->member)
            peer->witness = configuration->members.at[i].witness;
        peer->member = true;
    }
}

/* Recomputes which peers are members.  The configurations are visited from newest to oldest, so the
 * newest configuration that lists a peer decides the peer's properties.  This order also means
 * that, if the peer table is nearly full, the members of the newest configuration get the free
 * slots. */
static void update_peers(struct node *node)
{
    bool was_member[PEERS_MAX];
    raft_id ids[PEERS_MAX];
    uint32_t n = node->n_peers;
    for (uint32_t i = 0; i < n; i++) {
        was_member[i] = node->peers[i].member;
        ids[i] = node->peers[i].id;
        node->peers[i].member = false;
    }
    for (uint32_t i = node->configs->n; i-- > 0;) {
        add_member_peers(node, &node->configs->at[i].configuration);
        if (node->configs->at[i].index <= node->config.identity.recovered_at)
            /* `holdfast recover` wrote this configuration.  Stop here, because earlier
             * configurations list the members of the old cluster. */
            break;
    }
    for (uint32_t i = 0; i < n; i++) {
        struct peer *peer = peers_find(node, ids[i]);
        if (was_member[i] && peer != NULL && !peer->member)
            peer->last_ms = node_now(node);
    }
}

static const char *address_of(struct node *node, const struct configuration *configuration,
                              uint32_t i)
{
    raft_id id = configuration->members.at[i].id;
    const struct peer *peer = peers_find(node, id);
    if (id == node->config.identity.id)
        return node->config.identity.raft_addr;
    return peer != NULL ? peer->raft_addr : configuration->raft_addr[i];
}

/* ---- updating the list of configurations */

static void append(struct node *node, raft_index index, const struct configuration *configuration)
{
    struct configs *configs = node->configs;
    if (configs->n == CONFIGS_MAX) {
        configs->n--;
        memmove(configs->at, configs->at + 1, configs->n * sizeof *configs->at);
    }
    configs->at = memory_grow(configs->at, configs->n + 1, sizeof *configs->at);
    configs->at[configs->n++] = (struct config_at){ index, *configuration };
}

void configs_push(struct node *node, raft_index index, const struct configuration *configuration)
{
    append(node, index, configuration);
    update_peers(node);
}

void configs_truncate(struct node *node, raft_index first)
{
    uint32_t before = node->configs->n;
    while (node->configs->n > 1 && node->configs->at[node->configs->n - 1].index >= first)
        node->configs->n--;
    if (node->configs->n < before)
        update_peers(node);
}

void configs_applied(struct node *node, raft_index index)
{
    uint32_t drop = 0;
    while (drop + 1 < node->configs->n && node->configs->at[drop + 1].index <= index)
        drop++;
    node->configs->n -= drop;
    memmove(node->configs->at, node->configs->at + drop,
            node->configs->n * sizeof *node->configs->at);
    if (drop > 0)
        update_peers(node);
}

void configs_install(struct node *node, raft_index index, const struct configuration *configuration,
                     bool keep)
{
    if (keep)
        configs_applied(node, index);
    else
        node->configs->n = 1;
    node->configs->at[0] = (struct config_at){ index, *configuration };
    update_peers(node);
}

void configs_installed(struct node *node)
{
    struct config_at base;
    if (!statemachine_configuration(node->sm, &base.configuration, &base.index))
        return;
    configs_applied(node, statemachine_applied(node->sm));
    node->configs->at[0] = base;
    update_peers(node);
}

void configs_build(struct node *node, const struct raft_members *members,
                   const struct configuration *wanted, struct configuration *out)
{
    const struct configuration *current = configs_current(node);
    const struct configuration *sources[] = { wanted != NULL ? wanted : current, current };
    memset(out, 0, sizeof *out);
    out->members = *members;
    out->removal = sources[0]->removal; /* A final configuration inherits from the joint one. */
    for (uint32_t i = 0; i < members->n; i++) {
        bool learner = !members->at[i].voter && !members->at[i].leaving;
        int k = -1;
        for (size_t s = 0; s < 2 && k < 0; s++) {
            k = configuration_slot(sources[s], members->at[i].id);
            if (k < 0)
                continue;
            snprintf(out->raft_addr[i], sizeof out->raft_addr[i], "%s",
                     address_of(node, sources[s], (uint32_t)k));
            out->stays[i] = learner && sources[s]->stays[k];
            out->replaces[i] = learner ? sources[s]->replaces[k] : 0;
        }
        ASSERT(k >= 0);
    }
}

void configs_log(const struct node *node)
{
    const struct configuration *current = configs_current(node);
    log_info("membership changed", "index=%" PRIu64 " voters=%u members=%u joint=%s",
             configs_last_index(node), configs_voters(current), current->members.n,
             current->members.joint ? "yes" : "no");
}

/* ---- startup */

struct collection {
    struct node *node;
    raft_index next;
    /* The size of the records that the current read of the log has delivered so far. */
    size_t bytes;
    /* If this version of Holdfast cannot apply the entry at index `next`, this text says why.
     * Otherwise it is NULL. */
    const char *unknown;
};

static bool collect(void *arg, raft_index index, struct slice bytes)
{
    struct collection *collection = arg;
    struct record record = record_parse(index, bytes);
    struct configuration configuration;
    collection->unknown = record_unknown_part(&record);
    if (collection->unknown != NULL)
        return false;
    if (record.kind == RAFT_DATA && command_has_type(record.payload, COMMAND_ANNOUNCE)) {
        struct configs *configs = collection->node->configs;
        struct blob **slot = &configs->announcements[configs->n_announcements % MEMBERS_MAX];
        configs->n_announcements++;
        blob_unref(*slot);
        *slot = blob_copy(record.payload);
    }
    if (record.kind == RAFT_MEMBERS && configuration_decode(record.payload, &configuration) == OK)
        append(collection->node, index, &configuration);
    collection->next = index + 1;
    collection->bytes += bytes.size;
    /* The log store may keep all records of one read in memory, so end the read after a limited
     * number of bytes. The caller starts another read. */
    return collection->bytes < RECORD_SIZE_MAX;
}

static void initial_configuration(const struct node *node, struct configuration *out)
{
    const struct node_config *config = &node->config;
    bool is_restored = statemachine_timeline(node->sm) != 0;
    memset(out, 0, sizeof *out);
    out->members.n = config->n_members;
    out->members.bootstrapping = config->bootstraps;
    out->members.version = is_restored ? statemachine_version(node->sm) : CLUSTER_VERSION_FIRST;
    for (uint32_t i = 0; i < config->n_members; i++) {
        out->members.at[i] = (struct raft_member){ .id = config->members[i].id,
                                                   .voter = !config->members[i].learner };
        memcpy(out->raft_addr[i], config->members[i].raft_addr, sizeof out->raft_addr[i]);
    }
}

enum err configs_boot(struct node *node, raft_index first, raft_index last, struct error_text *why)
{
    struct config_at base;
    raft_index applied = statemachine_applied(node->sm);
    node->configs = node_alloc(node, sizeof *node->configs);
    /* A node that has lost its state starts with no configuration, and gets one with a snapshot. It
     * must not use the cluster's initial configuration, which may be long obsolete. */
    if (node->modes.stateless) {
        memset(&base, 0, sizeof base);
    } else if (!statemachine_configuration(node->sm, &base.configuration, &base.index)) {
        initial_configuration(node, &base.configuration);
        base.index = 0;
        if (!configuration_valid(&base.configuration)) {
            error_text_set(why,
                           "this node does not know its cluster yet: name a member with --join");
            return ERR_NOT_FOUND;
        }
        statemachine_bootstrap(node->sm, &base.configuration);
    }
    append(node, base.index, &base.configuration);
    struct collection collection = { .node = node, .next = max_u64(applied + 1, first) };
    enum err err = OK;
    while (err == OK && collection.unknown == NULL && collection.next <= last) {
        collection.bytes = 0;
        err = node->log->ops->read(node->log, collection.next, collect, &collection);
    }
    if (collection.unknown != NULL) {
        error_text_set(why,
                       "log entry %" PRIu64
                       " has %s, and this program supports only cluster version %u; "
                       "keep the data, and use the version that wrote it.  If the upgrade was not "
                       "finalized, this node can go back once it has caught up",
                       collection.next, collection.unknown, cluster_version_supported());
        return ERR_FOREIGN;
    }
    if (err == OK)
        update_peers(node);
    else
        error_text_set(why, "log entry %" PRIu64 " cannot be read: %s", collection.next,
                       err_text(err));
    return err;
}

struct raft_config_at *configs_for_boot(const struct node *node, uint32_t *n)
{
    *n = node->configs->n - 1;
    struct raft_config_at *out = memory_new_array(*n + 1, sizeof *out);
    for (uint32_t i = 0; i < *n; i++)
        out[i] = (struct raft_config_at){ node->configs->at[i + 1].index,
                                          node->configs->at[i + 1].configuration.members };
    return out;
}

void configs_fini(struct node *node)
{
    if (node->configs == NULL)
        return;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        blob_unref(node->configs->announcements[i]);
    free(node->configs->at);
}
