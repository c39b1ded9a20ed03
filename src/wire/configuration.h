/* configuration.h - a cluster's configuration: its members, their roles and their addresses.  An
 * encoded configuration is the payload of a RAFT_MEMBERS log entry.
 *
 * The decoders are safe to call on untrusted bytes: they never read past the end of their input.
 * The slices that they return point into that input. */
#ifndef WIRE_CONFIGURATION_H
#define WIRE_CONFIGURATION_H

#include <base/blob.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/slice.h>
#include <raft/raft.h>

/* Why a member was removed.  The leader writes the cause into the configuration that removes the
 * member, and the state keeps it with the member's id.  The removed node reads it there, or in the
 * refusals of its peers.  If they name different causes, the lowest value counts. */
enum removal {
    REMOVAL_REQUESTED,     /* An operator has asked for the removal. */
    REMOVAL_REPLACED,      /* Another node has joined in order to take this member's place. */
    REMOVAL_UNTIL_RESTART, /* An operator has asked, and lets the node rejoin at its next start. */
    REMOVAL_DEAD,          /* The leader has removed the member, because it did not answer. */
    /* The following values are never in a configuration. */
    REMOVAL_UNKNOWN,   /* A witness may skip configurations, so it does not know the cause. */
    REMOVAL_FORGOTTEN, /* Later removals have displaced the record (REMOVED_MAX). */
    REMOVAL_CAUSES
};

/* Returns a single word, such as "dead". */
const char *removal_name(enum removal cause);
/* Returns the cause with whose name `text` begins, or else REMOVAL_REQUESTED. */
enum removal removal_parse(const char *text);

struct configuration {
    struct raft_members members;
    /* Element i of `raft_addr`, `stays` and `replaces` belongs to members.at[i]. */
    char raft_addr[MEMBERS_MAX][ADDRESS_MAX + 1];
    /* `stays` and `replaces` say what is to become of each learner.  They are in the log, so that a
     * new leader can complete a change that its predecessor began. */
    bool stays[MEMBERS_MAX]; /* True if the learner must not be promoted to voter automatically. */
    /* The id of the member to remove when the learner is promoted, or 0 for none. */
    raft_id replaces[MEMBERS_MAX];
    enum removal removal; /* The cause, if the change to this configuration removes members. */
};

/* Returns false if there are no voters or too many, or if the configuration has a duplicate id, an
 * invalid address or flags that contradict each other. */
bool configuration_valid(const struct configuration *configuration);

/* The configuration must be valid.  The caller owns the returned blob. */
struct blob *configuration_encode(const struct configuration *configuration);
enum { CONFIGURATION_SIZE_MAX = 16 * 1024 };
/* Decodes a configuration.  Returns ERR_CORRUPT if the bytes are malformed, if configuration_valid
 * fails, or if a voter has no incarnation.  Returns ERR_FOREIGN if the configuration has a newer
 * cluster version than this release supports. */
MUST_CHECK enum err configuration_decode(struct slice bytes, struct configuration *out);

/* A witness cannot learn the members from log entries.  So the leader sends it a roster: the
 * current configuration, and each member's name and addresses.  The slices hold bytes that are
 * still encoded. */
struct roster {
    raft_index index; /* The log index of the entry that holds the configuration. */
    struct slice configuration;
    uint32_t n;
    /* Each of the first `n` elements is one member's encoded COMMAND_ANNOUNCE. */
    struct slice announcements[MEMBERS_MAX];
};
struct blob *roster_encode(const struct roster *roster);
/* Returns false if the bytes are malformed.  The slices in `out` point into `bytes`. */
MUST_CHECK bool roster_decode(struct slice bytes, struct roster *out);

/* Returns the position of the member in members.at, or -1 if `id` is not a member. */
int configuration_slot(const struct configuration *configuration, raft_id id);

#endif
