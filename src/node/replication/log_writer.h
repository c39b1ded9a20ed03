/* log_writer.h - writes the log in order, one transaction per job, and reads it.
 *
 * Submitted entries are readable immediately, from an in-memory tail.  node->durable is the last
 * one that would survive a crash:
 *
 *   index   1 ... 90 | 91 ... 97 | 98 99
 *   store   yes      | yes       | being written     durable = 97
 *   tail    no       | yes       | yes               log_writer_memory_first = 91 */
#ifndef NODE_REPLICATION_LOG_WRITER_H
#define NODE_REPLICATION_LOG_WRITER_H

#include "../node_private.h"

#include <holdfast/raft.h>
#include <holdfast/storage.h>

enum { LOG_WRITES_MAX = 256 }; /* a step takes at most one */

void log_writer_start(struct node *node, const struct log_boot *log);
void log_writer_stop(struct node *node);

/* Notes a write that the Raft core asked for (job->ticket is set): its entries can be read from now
 * on. log_writer_submit follows. */
void log_writer_accept(struct node *node, struct log_job *job);
void log_writer_submit(struct node *node, struct log_job *job);
void log_writer_done(struct node *node, const struct log_job *job);
/* Stores a row of text in the log's environment. */
void log_writer_save_row(struct node *node, const char *key, const char *text);
/* The text that this job stored under `key`; NULL if it did not write that row. */
const char *log_writer_saved_row(const struct log_job *job, const char *key);

struct pending_write {
    uint64_t age_ms;
    raft_index last; /* 0: it has no entries */
};
/* The oldest write that is not durable yet; zeroes if there is none. */
struct pending_write log_writer_oldest(const struct node *node, uint64_t now_ms);
/* The latest write's duration, including queueing, or the oldest pending write's age if greater. */
uint64_t log_writer_latest_ms(const struct node *node, uint64_t now_ms);

/* Schedules dropping the entries up to `base` with the next write. */
void log_writer_drop(struct node *node, raft_index base, raft_term base_term);
bool log_writer_is_dropping(const struct node *node); /* scheduled, but not submitted yet */
/* Submits a scheduled drop on its own if the log is idle at the end of a loop iteration. */
void log_writer_flush(struct node *node);

/* Calls `fn` with consecutive records from `first` until it returns false or nothing is left.  A
 * corrupt record ends the process. */
void log_writer_read(struct node *node, raft_index first, log_read_fn *fn, void *arg);
/* True if the entry is not in memory, and this iteration has used up its time for log reads. */
bool log_writer_should_yield(const struct node *node, raft_index index);
/* Records from here on are in memory; older ones live only during the call of `fn`. */
raft_index log_writer_memory_first(const struct node *node);
/* Bytes of the entries after `index` that are in memory. */
uint64_t log_writer_bytes_behind(const struct node *node, raft_index index);
/* How long it takes to make entries durable; 0: none were written lately. */
uint64_t log_writer_us(const struct node *node);

#endif
