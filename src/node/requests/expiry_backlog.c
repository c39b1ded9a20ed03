/* expiry_backlog.c - collects the names of the keys that are due, and puts them into commands in
 * ascending order.
 *
 * Sorting a million names at once would block the event loop.  So each iteration of the loop sorts
 * only the names that it has read, into a *run*.  The commands then merge the runs: a tree orders
 * the runs by their next name. */
#include "expiry_backlog.h"

#include "../replication/lease_clock.h"

#include <holdfast/arithmetic.h>
#include <holdfast/command.h>
#include <holdfast/err.h>
#include <holdfast/kv.h>
#include <holdfast/rb_tree.h>
#include <holdfast/slice.h>

#include <stdlib.h>

enum {
    /* Phase 1 ends when the names take --write-buffer divided by this number.  By default that is
     * 32 MiB, enough for a million names of 30 bytes. */
    WRITE_BUFFER_DIVISOR = 2,
    /* The processor time for sorting one name, or for merging it into a command, in units of about
     * 50 ns.  Each BYTES_PER_WORK bytes of the name cost one more unit. */
    WORK_NAME = 8,
    BYTES_PER_WORK = 64,
    NAME_HEADER_SIZE = 2,
};

struct sorted_run {
    RB_ENTRY(sorted_run) link;
    size_t at, size;       /* The names from `at` to `size` are in no command yet. */
    unsigned char names[]; /* Each name follows its size, in NAME_HEADER_SIZE bytes. */
};

static struct slice next_name(const struct sorted_run *run)
{
    const unsigned char *header = run->names + run->at;
    return slice_of(header + NAME_HEADER_SIZE, little_endian_get(header, NAME_HEADER_SIZE));
}

/* Two runs can have the same name, if a key was put again while its old lease was orphaned.  The
 * tree needs distinct elements, so the addresses decide between such runs. */
static int compare_runs(const struct sorted_run *a, const struct sorted_run *b)
{
    int order = slice_compare(next_name(a), next_name(b));
    return order != 0 ? order : ((uintptr_t)a > (uintptr_t)b) - ((uintptr_t)a < (uintptr_t)b);
}

RB_GENERATE_PRIVATE(sorted_runs, sorted_run, link, compare_runs)

static void free_runs(struct expiry_backlog *backlog)
{
    for (struct sorted_run *run; (run = RB_ROOT(&backlog->runs)) != NULL; free(run))
        RB_REMOVE(sorted_runs, &backlog->runs, run);
}

void expiry_backlog_clear(struct expiry_backlog *backlog)
{
    free_runs(backlog);
    *backlog = (struct expiry_backlog){ 0 };
}

static void spend_on_names(struct node *node, size_t n, size_t bytes)
{
    node_spend(node, n * WORK_NAME + bytes / BYTES_PER_WORK);
}

/* ---- phase 1: collecting names */

static int compare_names(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* Adds the keys of `page`, which has at most `n_max` items, to the backlog as a new run. */
static void add_run(struct node *node, struct expiry_backlog *backlog, const struct kv_page *page,
                    size_t n_max)
{
    struct slice *names = memory_new_array(n_max, sizeof *names);
    struct kv_item item;
    size_t n = 0, bytes = 0;
    for (size_t at = 0; kv_page_next(page, &at, &item); n++) {
        names[n] = item.key;
        bytes += item.key.size;
    }
    qsort(names, n, sizeof *names, compare_names);
    size_t run_bytes = sizeof(struct sorted_run) + n * NAME_HEADER_SIZE + bytes;
    struct sorted_run *run = memory_new(run_bytes);
    for (size_t i = 0; i < n; i++) {
        little_endian_put(run->names + run->size, names[i].size, NAME_HEADER_SIZE);
        slice_copy(run->names + run->size + NAME_HEADER_SIZE, names[i]);
        run->size += NAME_HEADER_SIZE + names[i].size;
    }
    free(names);
    RB_INSERT(sorted_runs, &backlog->runs, run);
    backlog->n_keys += n;
    backlog->key_bytes += bytes;
    backlog->memory_bytes += run_bytes;
    spend_on_names(node, n, bytes);
}

static void end_collecting(struct expiry_backlog *backlog)
{
    backlog->has_collected = true;
    if (backlog->n_keys < EXPIRY_SORTED_KEYS_MIN)
        free_runs(backlog);
    /* Phase 3 gets about as many commands as the collected leases fill.  If a few leases remain,
     * the next round collects them again. */
    backlog->unnamed_commands_left = 1 + max_u64(backlog->cursor.n_leases / EXPIRE_KEYS_MAX,
                                                 backlog->key_bytes / EXPIRE_BYTES_MAX);
}

bool expiry_backlog_is_full(uint64_t memory_bytes, uint64_t write_buffer_bytes)
{
    return memory_bytes >= write_buffer_bytes / WRITE_BUFFER_DIVISOR;
}

static void collect_names(struct node *node, struct expiry_backlog *backlog)
{
    /* Reading gets half of the budget.  The rest is for sorting, and for the granted leases, which
     * must go on expiring meanwhile. */
    uint64_t allowed_work = node->work / 2, work = allowed_work;
    uint64_t n_before = backlog->cursor.n_leases;
    struct kv_page page = { 0 };
    enum err err = statemachine_list_due_keys(node->sm, lease_clock_at(node, node->now_ms),
                                              &backlog->cursor, &page, &work);
    node_spend(node, allowed_work - work);
    if (page.size > 0)
        add_run(node, backlog, &page, backlog->cursor.n_leases - n_before);
    kv_page_clear(&page);
    /* An error needs no report here.  Applying the commands reads the same rows, and reports the
     * damaged state. */
    if (err != OK || backlog->cursor.has_ended ||
        expiry_backlog_is_full(backlog->memory_bytes, node->config.write_buffer_bytes))
        end_collecting(backlog);
}

/* ---- phases 2 and 3: the commands */

static struct blob *encode_next_names(struct node *node, struct expiry_backlog *backlog)
{
    struct slice names[EXPIRE_KEYS_MAX];
    /* `names` points into the runs, so a run that has ended is freed only after the encoding. */
    struct sorted_run *ended[EXPIRE_KEYS_MAX];
    size_t n = 0, n_ended = 0, bytes = 0;
    for (; !command_expire_is_full(n, bytes) && !RB_EMPTY(&backlog->runs); n++) {
        struct sorted_run *run = RB_MIN(sorted_runs, &backlog->runs);
        RB_REMOVE(sorted_runs, &backlog->runs, run);
        names[n] = next_name(run);
        bytes += names[n].size;
        run->at += NAME_HEADER_SIZE + names[n].size;
        if (run->at < run->size)
            RB_INSERT(sorted_runs, &backlog->runs, run);
        else
            ended[n_ended++] = run;
    }
    struct blob *command = command_encode_expire_keys(names, n);
    for (size_t i = 0; i < n_ended; i++)
        free(ended[i]);
    spend_on_names(node, n, bytes);
    return command;
}

struct blob *expiry_backlog_next_command(struct node *node, struct expiry_backlog *backlog)
{
    if (!backlog->has_collected) {
        collect_names(node, backlog);
        return NULL;
    }
    if (!RB_EMPTY(&backlog->runs))
        return encode_next_names(node, backlog);
    backlog->unnamed_commands_left--;
    if (backlog->unnamed_commands_left == 0)
        expiry_backlog_clear(backlog);
    return command_encode_expire();
}
