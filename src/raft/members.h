/* members.h - tracks the cluster configuration in use, and computes whether a set of servers is a
 * majority of that configuration.  A `slot` is a server's index in the per-server arrays of struct
 * raft. */
#ifndef RAFT_MEMBERS_H
#define RAFT_MEMBERS_H

#include <raft/raft.h>

/* Returns false if `m` has no voter, too many members or voters, an id that is 0 or occurs
 * twice, or flags that contradict each other. */
bool members_are_valid(const struct raft_members *m);

/* Returns the position of the member `id` in `m->at`, or `m->n` if there is no such member. */
uint32_t members_find(const struct raft_members *m, raft_id id);
bool members_have_witness(const struct raft_members *m);

/* Returns the position of the server `id` in the per-server arrays, or `r->n_slots` if it has
 * none. */
uint32_t raft_slot(const struct raft *r, raft_id id);

/* Returns true if the server votes in the configuration in use.  In a joint configuration, both
 * old and new voters count. */
bool slot_is_voter(const struct raft *r, uint32_t slot);
bool slot_is_witness(const struct raft *r, uint32_t slot);

bool raft_is_only_voter(const struct raft *r);

/* Returns true if the cluster is new and, as far as this server knows, has not elected its first
 * leader yet. */
bool members_bootstrapping(const struct raft *r);

/* Returns true if `id` is a member, and the configuration `m` records a data directory id for it
 * that differs from `incarnation`.  That means that the member has lost its disk. */
bool members_have_other_incarnation(const struct raft_members *m, raft_id id,
                                    raft_incarnation incarnation);

/* Returns true if the latest configuration takes away this server's vote, and is not yet known
 * to be committed. */
bool members_self_is_leaving(const struct raft *r);

/* `values` has one number for each member, such as its match index.  Returns the largest number
 * that a majority of the voters has reached or exceeded.
 *
 * A joint configuration needs a majority of both the old and the new voters.  Until a new cluster
 * has had its first leader, all voters must have reached the number, not just a majority. */
uint64_t members_quorum_value(const struct raft *r, const uint64_t *values);

/* Returns the log index of the latest configuration, committed or not.  Returns 0 if the latest
 * configuration is the initial one that was passed to raft_init. */
raft_index members_latest_index(const struct raft *r);

/* Returns the highest index known to be committed.  This is normally the commit index, but can be
 * higher.  A leader appends a configuration only after the previous one is committed.  So a log
 * with configurations at the indexes 5 and 9 proves that entry 5 is committed, even if the commit
 * index is still 3. */
raft_index members_known_commit(const struct raft *r);

/* Loads the configurations from `boot`.  Call after terms_init has loaded the log. */
void members_init(struct raft *r, const struct raft_boot *boot);

/* Records the configuration entry at `index`, and starts using it at once. */
void members_append(struct raft *r, raft_index index, const struct raft_members *members);

/* Call when the log is erased from index `first` on.  If that erases the configuration in use,
 * the previous one is used again. */
void members_truncate(struct raft *r, raft_index first);

/* Call when the commit index has risen.  Forgets the configurations before the latest committed
 * one. */
void members_committed(struct raft *r);

/* Call when a snapshot that ends at the index `last` is installed.  `members` is the snapshot's
 * configuration.  If `keep` is true, the log entries after `last` are kept, including any
 * configuration entries among them. */
void members_install(struct raft *r, raft_index last, const struct raft_members *members,
                     bool keep);

/* Resets the replication progress of all servers, for a newly elected leader. */
void members_become_leader(struct raft *r);

/* Stops replicating to removed servers that have had enough time to learn of their removal.  The
 * leader calls this once per heartbeat interval. */
void members_forget_departed(struct raft *r);

#endif
