/* statemachine_members.h - the cluster's members, as of the applied index.
 *
 * Each RAFT_MEMBERS entry replaces the configuration, which lists the members.  In addition, each
 * member *announces* its name and addresses with a COMMAND_ANNOUNCE.
 *
 * An announcement is refused with ERR_BAD_REQUEST if the member is not in the stored configuration,
 * and with ERR_TOO_LARGE if MEMBERS_MAX other members have already announced themselves.
 *
 * When a member is removed, the state deletes its announcement and remembers its id as removed.
 * This happens with the final configuration of the change, not with the joint one.
 *
 * src/statemachine/configuration.c and members.c have the implementation. */
#ifndef STATEMACHINE_STATEMACHINE_MEMBERS_H
#define STATEMACHINE_STATEMACHINE_MEMBERS_H

#include <base/blob.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <wire/command/command.h>
#include <wire/configuration.h>

struct statemachine;

/* Copies the applied Raft configuration to *out, or returns false if none is known yet.  Sets
 * *index to the index of its log entry, or to 0 if it is the configuration from
 * statemachine_bootstrap. */
bool statemachine_configuration(const struct statemachine *sm, struct configuration *out,
                                raft_index *index);
/* Sets the configuration with which the cluster was first started.  Every node must set the same
 * one, even a node that joins later and replays the whole log.  The configuration is in force until
 * a log entry replaces it, and is kept afterwards for joining nodes
 * (statemachine_first_configuration).  It becomes durable with the next flush.
 *
 * Call this only if no configuration is known yet. */
void statemachine_bootstrap(struct statemachine *sm, const struct configuration *configuration);
/* Encodes the cluster configuration, with the members' names and addresses, as a `struct roster`
 * (configuration.h).  The result is sent to a witness, which cannot learn the members from a log.
 * The caller must release the result.  Returns NULL before the first configuration entry is
 * applied, and while the configuration is joint. */
struct blob *statemachine_roster(const struct statemachine *sm);
/* Stores `roster`, a list of members that statemachine_roster has encoded on another node.  This is
 * how a witness learns the members, since it applies no log entries.  Returns false if the list is
 * invalid, or older than the stored configuration. */
bool statemachine_adopt_roster(struct statemachine *sm, struct slice roster);
/* Copies to *out the configuration with which the cluster was first started.  Returns false if this
 * state does not have it. */
bool statemachine_first_configuration(const struct statemachine *sm, struct configuration *out);
/* The state remembers the ids of this many of the most recently removed members. */
enum { REMOVED_MAX = 64 };
/* Returns true if `id` is among the last REMOVED_MAX members that were removed. */
bool statemachine_was_removed(const struct statemachine *sm, raft_id id);
/* Returns why `id` was removed, or REMOVAL_FORGOTTEN if it is not among those members. */
enum removal statemachine_removal(const struct statemachine *sm, raft_id id);
/* Returns true if the list of removed members is full, so that earlier ones may be missing. */
bool statemachine_forgets_removals(const struct statemachine *sm);
/* Returns the name and addresses that member `id` has announced, or NULL if it has announced none.
 * The pointer is valid until the next entry is applied. */
const struct member_info *statemachine_member(const struct statemachine *sm, raft_id id);
/* Copies the name and addresses that each member has announced to `out`, which must have
 * MEMBERS_MAX elements.  Returns the number of members copied.  The strings are valid until the
 * next entry is applied. */
uint32_t statemachine_members(const struct statemachine *sm, struct member_info *out);

/* Returns the cluster version at the applied index.  It selects the rules for applying the next
 * entry, so that nodes that run different releases of Holdfast get the same result. */
uint16_t statemachine_version(const struct statemachine *sm);

/* Returns the timeline.  A cluster that is rebuilt from an empty store issues the same revision
 * numbers again, but has another timeline, so clients can detect the rebuild.  Returns 0 until the
 * first entry is applied. */
uint64_t statemachine_timeline(const struct statemachine *sm);

#endif
