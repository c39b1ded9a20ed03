/* term_history.c - keeps the *term history*: the log index at which each term begins.  Before a
 * node installs a snapshot, the node compares its own term history with the sender's, to find out
 * whether the two logs conflict.  If so, the node saves a copy of its own entries for the operator.
 * It saves even entries that seem uncommitted, because a crash can lower its commit index.
 *
 * Plain Raft needs no such check, because a leader has all committed entries.  But a member that
 * was started from an old copy of its data directory breaks Raft's rules in two ways:
 *   - It can help to elect a leader that lacks committed entries.  That leader's snapshot could
 *     overwrite the last copy of those entries.
 *   - It can forget its vote and vote again, so that one term has two leaders.  To tell the two
 *     leaders' entries apart, the history includes a checksum of each term's first entry.
 *
 * The history is stored as text in the rows `terms`, `terms.1` and so on of the log's `meta`
 * table. */
#include <node/log/term_history.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <node/log/log_writer.h>
#include <statemachine/statemachine.h>
#include <wire/checksum.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The maximum number of terms kept in memory.  The copy on disk may hold fewer, because it is
 * limited to TERM_TEXT_MAX bytes. */
enum { TERMS_MAX = 1024 };

struct term_start {
    raft_term term;
    raft_index first;
    /* A checksum of the term's first entry. 0 means that this entry is unknown, and that the term
     * may have begun before `first`. */
    uint16_t checksum;
};

struct term_history {
    struct term_start at[TERMS_MAX]; /* The terms in ascending order. */
    uint32_t n;
    raft_index last; /* The history describes the log up to this index. */
    bool is_dirty;   /* True if a term was added since the history was last stored. */
};

static void add(struct term_history *h, struct term_start start)
{
    if (h->n == TERMS_MAX) {
        h->n--;
        memmove(h->at, h->at + 1, h->n * sizeof *h->at);
    }
    h->at[h->n++] = start;
    h->is_dirty = true;
}

static raft_term last_term(const struct term_history *h)
{
    return h->n > 0 ? h->at[h->n - 1].term : 0;
}

/* Makes the term history `h` end at the log entry `end`.  If `end` is in another term than the last
 * one in `h`, the terms of the entries in between are unknown.  So `h` starts over, with just
 * `end.term`.  The checksum 0 records that this term may have begun before `end.index`. */
static void end_at(struct term_history *h, struct raft_position end)
{
    h->last = end.index;
    if (last_term(h) == end.term)
        return;
    h->n = 0;
    add(h, (struct term_start){ end.term, end.index, 0 });
}

/* ---- the history as text, such as "1 1 a0f3, 3 3 77c1" */

static struct term_history parse(const char *text, struct raft_position end)
{
    struct term_history h = { 0 };
    for (;;) {
        struct term_start start;
        int size;
        if (sscanf(text, "%" SCNu64 " %" SCNu64 " %" SCNx16 "%n", &start.term, &start.first,
                   &start.checksum, &size) != 3)
            break;
        bool is_in_order = start.term > last_term(&h) && start.first > h.last;
        if (!is_in_order || start.first > end.index)
            break;
        add(&h, start);
        h.last = start.first;
        text += size;
        if (*text == ',')
            text++;
    }
    h.is_dirty = false;
    end_at(&h, end);
    return h;
}

static size_t format_term(const struct term_start *start, const char *before, char *out,
                          size_t size)
{
    return (size_t)snprintf(out, size, "%s%" PRIu64 " %" PRIu64 " %04x", before, start->term,
                            start->first, start->checksum);
}

/* Writes the term history `h` to `out` as text.  If the terms do not all fit, the oldest are left
 * out. */
static void format(const struct term_history *h, char out[TERM_TEXT_MAX])
{
    uint32_t oldest = h->n;
    size_t size = 0;
    for (size_t needed = 0; oldest > 0; oldest--) {
        needed += format_term(&h->at[oldest - 1], ", ", NULL, 0);
        if (needed >= TERM_TEXT_MAX)
            break;
    }
    out[0] = '\0';
    for (uint32_t i = oldest; i < h->n; i++)
        size += format_term(&h->at[i], i > oldest ? ", " : "", out + size, TERM_TEXT_MAX - size);
}

/* ---- the text in the log's `meta` table, split over several rows if it is long */

static void row_key(char key[META_KEY_MAX], uint32_t i)
{
    snprintf(key, META_KEY_MAX, i == 0 ? "terms" : "terms.%u", i);
}

/* Formats the term history as text, splits the text into `rows` for the `meta` table, and returns
 * the number of rows. */
static uint32_t format_rows(const struct term_history *h, struct meta_put rows[TERM_ROWS_MAX])
{
    char text[TERM_TEXT_MAX];
    format(h, text);
    uint32_t n = (uint32_t)strlen(text) / TERM_ROW_BYTES + 1;
    for (uint32_t i = 0; i < n; i++) {
        row_key(rows[i].key, i);
        snprintf(rows[i].text, META_TEXT_MAX, "%.*s", TERM_ROW_BYTES, text + i * TERM_ROW_BYTES);
    }
    return n;
}

/* ---- this node's own history */

static struct raft_position position_at(const struct node *node, raft_index index)
{
    return (struct raft_position){ index, raft_term_at(node->raft, index) };
}

static raft_index log_base(const struct node *node)
{
    return raft_first_index(node->raft) - 1;
}

void term_history_start(struct node *node)
{
    char text[TERM_TEXT_MAX + 1] = "", key[META_KEY_MAX];
    for (uint32_t i = 0; i < TERM_ROWS_MAX && strlen(text) == i * TERM_ROW_BYTES; i++) {
        row_key(key, i);
        if (node->log->ops->meta_get(node->log, key, text + i * TERM_ROW_BYTES) != OK)
            text[i * TERM_ROW_BYTES] = '\0';
    }
    node->term_history = memory_new(sizeof *node->term_history);
    *node->term_history = parse(text, position_at(node, log_base(node)));
}

static bool take_checksum(void *arg, raft_index index, struct slice record)
{
    struct term_start *start = arg;
    start->checksum = (uint16_t)(checksum(index, record) % UINT16_MAX + 1);
    return false;
}

/* Adds the terms of the log's entries up to the index `last` to the history `h`. */
static void extend(struct node *node, struct term_history *h, raft_index last)
{
    /* The Raft core knows the terms of entries only from the index log_base(node) on.  If the
     * history ends before that index, the terms in between are unknown, so skip ahead to that
     * index. */
    if (h->last < log_base(node))
        end_at(h, position_at(node, log_base(node)));
    while (h->last < last) {
        if (raft_term_at(node->raft, last) == last_term(h)) {
            h->last = last;
            break;
        }
        h->last++;
        if (raft_term_at(node->raft, h->last) != last_term(h)) {
            struct term_start start = { raft_term_at(node->raft, h->last), h->last, 0 };
            log_writer_read(node, start.first, take_checksum, &start);
            add(h, start);
        }
    }
}

void term_history_text(struct node *node, raft_index last, char out[TERM_TEXT_MAX])
{
    extend(node, node->term_history, min_u64(last, node->commit));
    format(node->term_history, out);
}

void term_history_save(struct node *node, raft_index last)
{
    extend(node, node->term_history, last);
    if (!node->term_history->is_dirty)
        return;
    struct log_job *job = log_job_new(0, TERM_ROWS_MAX);
    job->n_meta = format_rows(node->term_history, job->meta);
    log_writer_submit(node, job);
    node->term_history->is_dirty = false;
}

/* ---- the history of a snapshot's sender */

uint32_t term_history_adopt(struct node *node, const char *text, const struct log_job *install,
                            struct meta_put rows[TERM_ROWS_MAX])
{
    *node->term_history = parse(text, (struct raft_position){ install->base, install->base_term });
    return format_rows(node->term_history, rows);
}

static bool is_same_term(struct term_start a, struct term_start b)
{
    bool is_start_unknown = a.checksum == 0 || b.checksum == 0;
    bool is_same_start = a.first == b.first && a.checksum == b.checksum;
    return a.term == b.term && (is_start_unknown || is_same_start);
}

static raft_index term_end(const struct term_history *h, uint32_t i)
{
    return i + 1 < h->n ? h->at[i + 1].first - 1 : h->last;
}

/* Returns the last entry that both histories are known to contain. Its index is 0 if there is
 * none. */
static struct raft_position last_shared(const struct term_history *a, const struct term_history *b)
{
    for (uint32_t i = a->n; i-- > 0;)
        for (uint32_t k = 0; k < b->n; k++)
            if (is_same_term(a->at[i], b->at[k]))
                return (struct raft_position){ min_u64(term_end(a, i), term_end(b, k)),
                                               a->at[i].term };
    return (struct raft_position){ 0 };
}

/* The node saves whatever conflicts with the sender's log, because it may have the last copy if
 * other voters have lost data. */
struct set_aside term_history_compare(struct node *node, const char *text,
                                      const struct snapshot_info *snapshot)
{
    struct term_history own = *node->term_history;
    const struct term_history senders =
        parse(text, (struct raft_position){ snapshot->index, snapshot->term });
    extend(node, &own, raft_last_index(node->raft));
    struct raft_position shared = last_shared(&own, &senders);
    /* One log is a prefix of the other, so nothing conflicts. */
    if (shared.index >= min_u64(own.last, snapshot->index))
        return (struct set_aside){ .what = SET_ASIDE_NOTHING };
    /* The logs differ only in entries that seem uncommitted.  They may yet be committed entries
     * that the other voters have lost, so keep a copy for the operator. */
    if (shared.index >= max_u64(node->commit, log_base(node)))
        return (struct set_aside){ SET_ASIDE_ENTRIES, shared };
    /* Committed entries differ, so the snapshot may lack changes that this node has applied. */
    raft_index flushed = max_u64(statemachine_durable_index(node->sm), log_base(node));
    return (struct set_aside){ SET_ASIDE_STATE, position_at(node, flushed) };
}
