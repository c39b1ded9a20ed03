/* snapshot.h - log compaction, and snapshots for followers that need compacted entries (paper
 * §7). */
#ifndef RAFT_SNAPSHOT_H
#define RAFT_SNAPSHOT_H

#include <raft/raft.h>

/* Handles the event RAFT_COMPACTED: forgets the entries up to `last`, and offers a snapshot to
 * the followers that still need them. */
enum raft_status on_compacted(struct raft *r, raft_index last);

/* Handles the event RAFT_INSTALLED, by which the caller presents a fully fetched snapshot.  Makes
 * the log begin after the snapshot's last entry, `last`.  Returns RAFT_INVALID if the snapshot is
 * rejected, for example because it is outdated. */
enum raft_status on_installed(struct raft *r, raft_index last, raft_term last_term,
                              const struct raft_members *members);

/* Handles a leader's snapshot offer.  Sets RAFT_FETCH_SNAPSHOT in the raft_update, so that the
 * caller fetches the snapshot, unless this server already has the entries that the snapshot covers.
 */
void on_snapshot(struct raft *r, const struct raft_msg *msg);

/* Puts a follower into the state PROGRESS_SNAPSHOT if the next entry to send it is compacted.
 * The leader must call this whenever it has compacted its log or lowered the follower's next
 * index, so that it never tries to send a compacted entry. */
void snapshot_if_needed(struct raft *r, uint32_t slot);
void snapshot_if_needed_all(struct raft *r);

/* Notifies a follower that it must fetch a snapshot. */
void snapshot_offer(struct raft *r, uint32_t slot);

#endif
