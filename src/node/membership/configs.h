/* configs.h - the cluster configurations in the log: the members and their addresses.
 *
 * The newest configuration is in effect, committed or not (thesis 4.1).  With applied index 40,
 * while D replaces C:
 *
 *   at[0]  index 12  A B C, learner D
 *   at[1]  index 41  joint: A B C and A B D
 *   at[2]  index 42  A B D                     configs_current
 *
 * Applying entry 41 drops at[0]; truncating the log from 42 drops at[2]. */
#ifndef NODE_MEMBERSHIP_CONFIGS_H
#define NODE_MEMBERSHIP_CONFIGS_H

#include "../node_private.h"

#include <holdfast/blob.h>
#include <holdfast/command.h>
#include <holdfast/configuration.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>
#include <holdfast/raft.h>

struct configs {
    struct config_at {
        raft_index index; /* of its log entry */
        struct configuration configuration;
    } *at; /* [0]: as of the applied index; then those after it in the log */
    uint32_t n;
    struct blob *announcements[MEMBERS_MAX]; /* the last ones that were unapplied at startup */
    uint32_t n_announcements;                /* all of them; the array is a ring */
};

/* Reads them from the state and the log.  ERR_NOT_FOUND: neither they nor node->config name the
 * members. */
MUST_CHECK enum err configs_boot(struct node *node, raft_index first, raft_index last,
                                 char *message);
void configs_fini(struct node *node);
/* For raft_init: an array (malloc'ed) of those after the first. */
struct raft_config_at *configs_for_boot(const struct node *node, uint32_t *n);

const struct configuration *configs_current(const struct node *node);
/* The log index of the current configuration. */
raft_index configs_last_index(const struct node *node);
uint32_t configs_voters(const struct configuration *configuration);
uint32_t configs_copies(const struct configuration *configuration); /* voters with data */
/* The first members are still waiting for each other. */
bool configs_bootstrapping(const struct node *node);
/* The log holds a configuration without this node, which was a member until then. */
bool configs_is_leaving(const struct node *node);
/* One of the configurations since the applied index lists it. */
bool configs_is_recent_member(const struct node *node, raft_id id);
bool configs_is_voter(const struct node *node, raft_id id);
bool configs_is_sole_voter(const struct node *node); /* this node is the only voter with data */
/* What a member has announced, if the log held that at startup and the state did not.  After a
 * crash the state lacks its last moments, and without a leader it does not catch up. */
bool configs_find_announcement(const struct node *node, raft_id id, struct member_info *out);
/* The data directory that the log records for this member; 0: none. */
raft_incarnation configs_incarnation(const struct node *node, raft_id id);

/* Entries from `first` on are erased; then these are appended. */
void configs_truncate(struct node *node, raft_index first);
void configs_push(struct node *node, raft_index index, const struct configuration *configuration);
/* Builds a configuration from the Raft core's members.  Addresses and learner plans come from
 * `wanted` (or NULL) and the current configuration. */
void configs_build(struct node *node, const struct raft_members *members,
                   const struct configuration *wanted, struct configuration *out);
void configs_applied(struct node *node, raft_index index);
/* A snapshot replaces the log up to `index`, or the whole log if !keep. */
void configs_install(struct node *node, raft_index index, const struct configuration *configuration,
                     bool keep);
/* The state machine was reopened on an installed snapshot. */
void configs_installed(struct node *node);
void configs_log(const struct node *node);

/* The cluster version for a new cluster's first entry: the highest that all members support.  0 if
 * there is no choice: a restored cluster keeps the version of its backup. */
uint16_t configs_first_version(const struct node *node);

#endif
