/* memory_faults.h - fault injection for the simulated disk of storage.h. */
#ifndef HOLDFAST_TESTS_MEMORY_FAULTS_H
#define HOLDFAST_TESTS_MEMORY_FAULTS_H

#include <storage/directory_identity.h>
#include <storage/memory_stores.h>
#include <storage/state_store.h>

void memory_disk_identity(const struct memory_disk *disk, struct identity *out);

/* While `held`, submitted jobs stay unwritten until memory_disk_write; otherwise they are
 * written, and wake is called, at submit. */
void memory_disk_hold(struct memory_disk *disk, bool held);
/* Writes the oldest unwritten job of the log (or of the state). False: there is none. */
bool memory_disk_write(struct memory_disk *disk, bool state);
/* The same for the snapshot jobs. */
bool memory_disk_write_snapshot(struct memory_disk *disk);
size_t memory_disk_unwritten_snapshot(const struct memory_disk *disk);
/* Simulates a crash: the disk's stores vanish without close.  The first `kept_log` and `kept_state`
 * unwritten jobs reach the disk without a completion (an install counts as a state job).  Unwritten
 * snapshot jobs are lost, as are snapshot bytes received since the last flush (every 4 KiB). */
void memory_disk_crash(struct memory_disk *disk, size_t kept_log, size_t kept_state);
size_t memory_disk_unwritten(const struct memory_disk *disk, bool state);
/* Flips one bit of the stored record of entry `index`, or of the value of a kv key. */
bool memory_disk_corrupt_log(struct memory_disk *disk, raft_index index, size_t bit);
bool memory_disk_corrupt_state(struct memory_disk *disk, enum state_table table, struct slice key,
                               size_t bit);
/* The check of a start, while no store is open.  True: the state is damaged, and reads as empty. */
bool memory_disk_check(struct memory_disk *disk);

/* Flips one bit of the unverified incoming snapshot, or of the newest outgoing one. */
bool memory_disk_corrupt_snapshot(struct memory_disk *disk, bool incoming, size_t bit);
/* Truncates the incoming snapshot to `size` bytes.  False: it is not longer, or is verified. */
bool memory_disk_truncate_snapshot(struct memory_disk *disk, size_t size);
/* While full, snapshot writes fail with ERR_NO_SPACE.  The other stores are unaffected. */
void memory_disk_fill(struct memory_disk *disk, bool full);

#endif
