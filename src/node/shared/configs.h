/* configs.h - tracks the cluster configurations in the log: the members and their addresses.
 *
 * The array `at` holds the applied configuration, followed by the later ones.  The newest is in
 * effect, whether it is committed or not (thesis 4.1).  In this example, the applied index is 40,
 * and the node D is replacing the node C:
 *
 *       at[0]  index 12  A B C, learner D
 *       at[1]  index 41  joint: A B C and A B D
 *       at[2]  index 42  A B D                     <- configs_current returns this one
 *
 * Applying entry 41 drops at[0].  Truncating the log from entry 42 on drops at[2]. */
#ifndef NODE_SHARED_CONFIGS_H
#define NODE_SHARED_CONFIGS_H

#include <base/blob.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <wire/command/command.h>
#include <wire/configuration.h>

struct configs {
    /* at[0] is the configuration at the applied index. The other elements are the later
     * configurations in the log, oldest first. */
    struct config_at {
        raft_index index; /* The index of the log entry that has this configuration. */
        struct configuration configuration;
    } *at;
    uint32_t n;
    /* A ring buffer of the latest announcements that startup found in the unapplied part of the
     * log.  An announcement is a log entry with a member's name and addresses.  A restarted node
     * cannot apply those entries until there is a leader, so meanwhile its member list takes the
     * names from here. */
    struct blob *announcements[MEMBERS_MAX];
    /* How many announcements were put into the ring, including overwritten ones. */
    uint32_t n_announcements;
};

/* At startup, loads the cluster's membership configurations into node->configs, from the state
 * machine and from the log entries `first` to `last`.  Returns ERR_NOT_FOUND if neither the state
 * machine nor the node's settings name the members.  After any error, `why` has a text for the
 * operator. */
MUST_CHECK enum err configs_boot(struct node *node, raft_index first, raft_index last,
                                 struct error_text *why);
void configs_fini(struct node *node);
/* Returns the cluster configurations in the log that are newer than the last applied one, in the
 * form that raft_init takes.  Sets `*n` to their number.  The caller frees the array. */
struct raft_config_at *configs_for_boot(const struct node *node, uint32_t *n);

const struct configuration *configs_current(const struct node *node);
/* Returns the log index of the entry that holds the configuration that configs_current returns. */
raft_index configs_last_index(const struct node *node);
uint32_t configs_voters(const struct configuration *configuration);
/* Returns the number of voters that store data, which excludes a witness. */
uint32_t configs_data_voters(const struct configuration *configuration);
/* Whether the cluster is new, and its founding members are still waiting for each other to elect
 * the first leader. */
bool configs_bootstrapping(const struct node *node);
/* Whether this node is being removed: the applied configuration lists it, but the newest
 * configuration in the log does not. */
bool configs_is_leaving(const struct node *node);
/* Whether the applied configuration, or any later one in the log, lists the node `id`. */
bool configs_is_recent_member(const struct node *node, raft_id id);
bool configs_is_voter(const struct node *node, raft_id id);
/* Like configs_is_voter, but ignores the old voters of a joint configuration. */
bool configs_has_new_voter(const struct configuration *configuration, raft_id id);
/* Whether this node is the only voter that stores data. */
bool configs_is_sole_voter(const struct node *node);
/* Looks for the name and addresses that the member `id` has announced, in the log entries that were
 * not yet applied at startup.  Returns false if those entries contain no such announcement.
 *
 * After a crash, the state may lack a recent announcement that is still in the log.  This function
 * lets the node show the member's name until it can apply that entry again. */
bool configs_find_announcement(const struct node *node, raft_id id, struct member_info *out);
/* Returns the incarnation that the log records for the member `id`. Returns 0 if none is
 * recorded. */
raft_incarnation configs_incarnation(const struct node *node, raft_id id);

/* Call when the log's entries from the index `first` on are erased. Drops their configurations. */
void configs_truncate(struct node *node, raft_index first);
/* Records `configuration` as the newest.  Call when its entry is appended to the log at `index`. */
void configs_push(struct node *node, raft_index index, const struct configuration *configuration);
/* Builds a full configuration in `out`, by adding to the Raft core's `members` the details that the
 * core does not store, such as each member's address.
 *
 * `wanted` is the configuration that this node is proposing, or NULL.  A member's details come from
 * `wanted` if the member is listed there, and otherwise from the current configuration. */
void configs_build(struct node *node, const struct raft_members *members,
                   const struct configuration *wanted, struct configuration *out);
/* Call when the entry `index` is applied.  Keeps the configuration that is in force at `index` and
 * all later ones, and drops the older ones. */
void configs_applied(struct node *node, raft_index index);
/* Call when a snapshot with this configuration replaces the log up to `index`. `keep` is true if
 * the log's later entries stay, and false if the whole log is discarded. */
void configs_install(struct node *node, raft_index index, const struct configuration *configuration,
                     bool keep);
/* Reloads the applied configuration from the state machine.  Call this after a snapshot has
 * replaced the state.  Also call it after a witness has stored the leader's list of members in its
 * state machine. */
void configs_installed(struct node *node);
void configs_log(const struct node *node);

/* Returns the cluster version that a new cluster records in its first log entry: the highest
 * version that all members support.  A restored cluster does the same, but never goes below the
 * version of its data.  Returns 0 if the cluster already has its first entry. */
uint16_t configs_first_version(const struct node *node);

#endif
