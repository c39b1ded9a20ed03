/* log_writer.c - passes writes to the log's writer thread, and tracks which entries are durable.
 *
 * The tail is a ring buffer. It has all entries that are not yet durable or not yet applied, and
 * older entries up to a size limit. So followers and the state machine rarely have to read the log
 * from disk. */
#include <node/log/log_writer.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/histogram.h>
#include <base/os/memory_limit.h>
#include <base/panic.h>
#include <base/slice.h>
#include <node/shared/moving_average.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_members.h>
#include <storage/meta_table.h>
#include <wire/formats.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    TAIL_BYTES_MAX = 8 * 1024 * 1024,
    TAIL_ENTRIES_MAX = 64 * 1024,
    AVERAGE_VALID_MS = 60 * 1000,
};

struct log_writer {
    struct tail {
        struct tail_entry {
            struct slice record;
            struct blob *owner;
        } *ring; /* Entry i is at ring[i % capacity]. The capacity is a power of two. */
        size_t capacity;
        raft_index first; /* The ring holds the `n` entries from this index on. */
        size_t n;
        size_t bytes;
    } tail;
    /* A ring buffer of the Raft core's writes that are not durable yet, oldest first. */
    struct unfinished {
        raft_ticket ticket;
        /* The indexes of the first and last entry that the write stores.  `first` is 0 if the write
         * changes no entries. */
        raft_index first, last;
        uint64_t since_ms;
    } writes[LOG_WRITES_MAX];
    /* The index of the oldest pending write in the ring buffer `writes`.  `node->n_log_writes`
     * slots are in use. */
    uint32_t head;
    /* Unless this is 0, the next write also deletes the entries up to this index. */
    raft_index drop_index;
    raft_term drop_term;
    const struct log_job *drop_job; /* The pending write that deletes old entries, or NULL. */
    /* The moving average of how long a write of entries takes. */
    uint64_t write_us;
    uint64_t written_ms;             /* The time at which the last write of entries finished. */
    uint64_t last_write_duration_ms; /* How long the last write of any kind took. */
};

/* ---- the tail: the newest entries, in memory */

static struct tail_entry *slot(const struct tail *tail, raft_index index)
{
    return &tail->ring[index & (tail->capacity - 1)];
}

static void release(struct tail *tail, raft_index index)
{
    struct tail_entry *entry = slot(tail, index);
    tail->bytes -= entry->record.size;
    blob_unref(entry->owner);
    tail->n--;
}

static void grow(struct tail *tail)
{
    struct tail bigger = *tail;
    bigger.capacity = 2 * tail->capacity;
    bigger.ring = memory_new_array(bigger.capacity, sizeof *bigger.ring);
    for (raft_index i = tail->first; i < tail->first + tail->n; i++)
        *slot(&bigger, i) = *slot(tail, i);
    free(tail->ring);
    *tail = bigger;
}

static void tail_push(struct tail *tail, raft_index index, struct slice record, struct blob *owner)
{
    ASSERT(index == tail->first + tail->n);
    if (tail->n == tail->capacity)
        grow(tail);
    *slot(tail, index) = (struct tail_entry){ record, blob_ref(owner) };
    tail->n++;
    tail->bytes += record.size;
}

static void tail_truncate(struct tail *tail, raft_index first)
{
    while (tail->n > 0 && tail->first + tail->n > first)
        release(tail, tail->first + tail->n - 1);
    if (tail->n == 0)
        tail->first = first;
}

/* While `tail` is too large, drops its oldest entry.  Entries after the index `last_droppable` are
 * always kept. */
static void tail_trim(struct tail *tail, raft_index last_droppable)
{
    while (tail->n > 0 && tail->first <= last_droppable &&
           (tail->bytes > memory_budget(TAIL_BYTES_MAX) || tail->n > TAIL_ENTRIES_MAX)) {
        release(tail, tail->first);
        tail->first++;
    }
}

void log_writer_start(struct node *node, const struct log_boot *log)
{
    node->log_writer = node_alloc(node, sizeof *node->log_writer);
    node->durable = log->last;
    struct tail *tail = &node->log_writer->tail;
    *tail = (struct tail){ .capacity = 1024, .first = log->last + 1 };
    tail->ring = memory_new_array(tail->capacity, sizeof *tail->ring);
}

void log_writer_stop(struct node *node)
{
    tail_truncate(&node->log_writer->tail, 0);
    free(node->log_writer->tail.ring);
}

/* ---- writing to the log */

static void attach_drop(struct log_writer *w, struct log_job *job)
{
    bool installs_snapshot = job->base != 0;
    /* A snapshot's installation deletes the old entries anyway, so cancel the pending deletion. */
    if (installs_snapshot)
        w->drop_index = 0;
    if (w->drop_index == 0 || w->drop_job != NULL)
        return;
    job->base = w->drop_index;
    job->base_term = w->drop_term;
    w->drop_index = 0;
    w->drop_job = job;
}

void log_writer_accept(struct node *node, struct log_job *job)
{
    struct log_writer *w = node->log_writer;
    ASSERT(node->n_log_writes < LOG_WRITES_MAX);
    struct unfinished *write = &w->writes[(w->head + node->n_log_writes) % LOG_WRITES_MAX];
    node->n_log_writes++;
    *write = (struct unfinished){ .ticket = job->ticket,
                                  .first = job->first,
                                  .since_ms = node_now(node) };
    if (job->first > 0) {
        write->last = job->first + job->n - 1;
        /* A job with `first` set but no entries installs a snapshot, which replaces the whole log.
         * So `tail` must be cleared too. */
        if (job->n == 0)
            tail_truncate(&w->tail, 0);
        tail_truncate(&w->tail, job->first);
        for (uint32_t i = 0; i < job->n; i++)
            tail_push(&w->tail, job->first + i, job->entries[i].record, job->entries[i].owner);
        if (job->first <= node->durable)
            node->durable = job->first - 1; /* The job overwrites the entries from `first` on. */
    }
    attach_drop(w, job);
}

void log_writer_submit(struct node *node, struct log_job *job)
{
    job->submitted_us = node_now_us(node);
    node->log->ops->submit(node->log, job);
}

void log_writer_save_row(struct node *node, const char *key, const char *text)
{
    struct log_job *job = log_job_new(0, 1);
    snprintf(job->meta[0].key, META_KEY_MAX, "%s", key);
    snprintf(job->meta[0].text, META_TEXT_MAX, "%s", text);
    log_writer_submit(node, job);
}

const char *log_writer_saved_row(const struct log_job *job, const char *key)
{
    return job->n_meta == 1 && strcmp(job->meta[0].key, key) == 0 ? job->meta[0].text : NULL;
}

/* Advances node->durable towards `last`, the last index of a finished log write.  Stops before the
 * first index of any pending write, because that write replaces the entries from there on, and the
 * replacements are not durable yet (pitfall B16 in tests/raft/pitfalls.md). */
static void note_durable(struct node *node, raft_index last)
{
    const struct log_writer *w = node->log_writer;
    for (uint32_t i = 0; i < node->n_log_writes; i++) {
        raft_index first = w->writes[(w->head + i) % LOG_WRITES_MAX].first;
        if (first > 0)
            last = min_u64(last, first - 1);
    }
    node->durable = max_u64(node->durable, last);
}

void log_writer_done(struct node *node, const struct log_job *job)
{
    struct log_writer *w = node->log_writer;
    uint64_t took_us = node_now_us(node) - job->submitted_us;
    w->last_write_duration_ms = took_us / 1000;
    if (job->n > 0) {
        histogram_add(&node->stats.log_us, took_us);
        w->written_ms = node_now(node);
        w->write_us = moving_average(w->write_us, took_us);
    }
    if (job == w->drop_job) {
        w->drop_job = NULL;
        node->stats.compactions++;
        node_wake(node);
    }
    if (job->ticket == 0)
        return;
    struct unfinished write = w->writes[w->head];
    ASSERT(node->n_log_writes > 0 && write.ticket == job->ticket);
    w->head = (w->head + 1) % LOG_WRITES_MAX;
    node->n_log_writes--;
    node->durable_ticket = job->ticket;
    if (write.first > 0) {
        note_durable(node, write.last);
        tail_trim(&w->tail, min_u64(node->durable, statemachine_applied(node->sm)));
    }
}

struct pending_write log_writer_oldest(const struct node *node, uint64_t now_ms)
{
    const struct unfinished *write = &node->log_writer->writes[node->log_writer->head];
    if (node->n_log_writes == 0)
        return (struct pending_write){ 0 };
    return (struct pending_write){ now_ms - min_u64(write->since_ms, now_ms), write->last };
}

uint64_t log_writer_latest_ms(const struct node *node, uint64_t now_ms)
{
    return max_u64(node->log_writer->last_write_duration_ms,
                   log_writer_oldest(node, now_ms).age_ms);
}

void log_writer_upgrade(struct node *node)
{
    /* An empty state, as during a repair, reports the newest version even in an older cluster. */
    bool is_due = statemachine_applied(node->sm) > 0 &&
                  statemachine_version(node->sm) >= LOG_SLOTS_CLUSTER_VERSION;
    if (is_due && node->log->ops->upgrade != NULL)
        node->log->ops->upgrade(node->log);
}

/* ---- deleting the oldest entries */

void log_writer_drop(struct node *node, raft_index base, raft_term base_term)
{
    node->log_writer->drop_index = base;
    node->log_writer->drop_term = base_term;
}

bool log_writer_is_dropping(const struct node *node)
{
    return node->log_writer->drop_index != 0;
}

void log_writer_flush(struct node *node)
{
    struct log_writer *w = node->log_writer;
    if (w->drop_index == 0 || w->drop_job != NULL || node->n_log_writes > 0)
        return;
    struct log_job *job = log_job_new(0, 0);
    attach_drop(w, job);
    log_writer_submit(node, job);
}

/* ---- reading the log */

/* The context for reading entries from disk.  It wraps the caller's callback `fn`, so that the read
 * stops where `tail` begins. */
struct store_reader {
    const struct tail *tail;
    raft_index next;
    bool stopped;
    log_read_fn *fn;
    void *arg;
};

static bool on_stored_record(void *arg, raft_index index, struct slice record)
{
    struct store_reader *from = arg;
    ASSERT(index == from->next);
    if (!from->fn(from->arg, index, record)) {
        from->stopped = true;
        return false;
    }
    from->next++;
    return from->next < from->tail->first;
}

void log_writer_read(struct node *node, raft_index first, log_read_fn *fn, void *arg)
{
    const struct tail *tail = &node->log_writer->tail;
    if (first < tail->first) {
        struct store_reader from = { tail, first, false, fn, arg };
        enum err err = node->log->ops->read(node->log, first, on_stored_record, &from);
        if (err != OK)
            panic(err == ERR_IO ? EXIT_STATUS_IO : EXIT_STATUS_CORRUPT,
                  "the log entry %llu cannot be read (%s): stopping and leaving the log "
                  "untouched; " DAMAGE_ADVICE,
                  (unsigned long long)from.next, err_name(err));
        if (from.stopped)
            return;
        first = from.next;
    }
    while (first < tail->first + tail->n && fn(arg, first, slot(tail, first)->record))
        first++;
}

bool log_writer_should_yield(const struct node *node, raft_index index)
{
    return index < node->log_writer->tail.first &&
           node->log->waited_us - node->log_waited_us > ITERATION_WAIT_US_MAX;
}

raft_index log_writer_memory_first(const struct node *node)
{
    return node->log_writer->tail.first;
}

uint64_t log_writer_bytes_after(const struct node *node, raft_index index)
{
    const struct tail *tail = &node->log_writer->tail;
    uint64_t bytes = 0;
    for (raft_index i = tail->first + tail->n; i > tail->first && i - 1 > index; i--)
        bytes += slot(tail, i - 1)->record.size;
    return bytes;
}

uint64_t log_writer_us(const struct node *node)
{
    const struct log_writer *w = node->log_writer;
    return node_now(node) - w->written_ms < AVERAGE_VALID_MS ? w->write_us : 0;
}
