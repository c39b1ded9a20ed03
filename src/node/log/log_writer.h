/* log_writer.h - writes the Raft log, and reads it.  Each write is a *job* for the writer thread,
 * which runs the jobs in order, one transaction each.
 *
 * The newest entries are also kept in memory, in the *tail*, so an entry can be sent and applied
 * while it is still being written.  node->durable is the last entry that would survive a crash:
 *
 *    index     1 ... 90 | 91 ... 97 | 98 99
 *    on disk   yes      | yes       | being written     node->durable = 97
 *    in tail   no       | yes       | yes               log_writer_memory_first = 91 */
#ifndef NODE_LOG_LOG_WRITER_H
#define NODE_LOG_LOG_WRITER_H

#include <node/shared/node_private.h>
#include <raft/raft.h>
#include <storage/log_store.h>

/* The most writes that may be pending. Each event of the Raft core adds at most one. */
enum { LOG_WRITES_MAX = 256 };

void log_writer_start(struct node *node, const struct log_boot *log);
void log_writer_stop(struct node *node);

/* Registers a log write that the Raft core has requested, so that its entries can be read before
 * they are on disk.  Call log_writer_submit with the same job afterwards. */
void log_writer_accept(struct node *node, struct log_job *job);
/* Passes the job to the log's writer thread. The finished job returns through node_on_storage. */
void log_writer_submit(struct node *node, struct log_job *job);
/* Call with each finished job, in order.  Records that the job's write is on disk, and advances
 * node->durable. */
void log_writer_done(struct node *node, const struct log_job *job);
/* Starts to save `text` under `key` in the log's `meta` table.  The write goes through the same
 * ordered queue as the writes of entries. */
void log_writer_save_row(struct node *node, const char *key, const char *text);
/* If `job` came from log_writer_save_row with this `key`, returns the text that it wrote. Otherwise
 * returns NULL. */
const char *log_writer_saved_row(const struct log_job *job, const char *key);

struct pending_write {
    uint64_t age_ms;
    raft_index last; /* The index of the write's last entry, or 0 if it has no entries. */
};
/* Returns the oldest of the Raft core's writes that is not durable yet, or zeros if there is
 * none. */
struct pending_write log_writer_oldest(const struct node *node, uint64_t now_ms);
/* Returns how long the last finished log write took, including its time in the queue.  If a pending
 * write has already taken longer, returns the age of that write instead. */
uint64_t log_writer_latest_ms(const struct node *node, uint64_t now_ms);

/* Gives the log its faster format, once the cluster can no longer return to a release that does not
 * read it. */
void log_writer_upgrade(struct node *node);

/* Schedules the deletion of the entries up to `base`. The next write of the log carries it out. */
void log_writer_drop(struct node *node, raft_index base, raft_term base_term);
/* Returns true if log_writer_drop has scheduled a deletion that has not yet been passed to the
 * writer thread. */
bool log_writer_is_dropping(const struct node *node);
/* Call this at the end of a loop iteration.  A deletion that log_writer_drop has scheduled is
 * normally carried out by the next log write.  If no log write is pending, this function submits a
 * write just for the deletion. */
void log_writer_flush(struct node *node);

/* Calls `fn` with each record from the index `first` on, until `fn` returns false or the log ends.
 * A corrupt record ends the process. */
void log_writer_read(struct node *node, raft_index first, log_read_fn *fn, void *arg);
/* Returns true if a caller that is reading log entries should stop at `index`, and resume in the
 * next iteration of the event loop.  That is the case if the entry is not in memory, and the
 * current iteration has already waited too long for the disk. */
bool log_writer_should_yield(const struct node *node, raft_index index);
/* Returns the index of the first log entry that is kept in memory.  Earlier entries are read from
 * disk, and their bytes are valid only during the callback of log_writer_read. */
raft_index log_writer_memory_first(const struct node *node);
/* Returns the total size of the entries after `index`, counting only those that are in memory. */
uint64_t log_writer_bytes_after(const struct node *node, raft_index index);
/* Returns the average time that it takes to make entries durable, or 0 if none were written in the
 * last minute. */
uint64_t log_writer_us(const struct node *node);

#endif
