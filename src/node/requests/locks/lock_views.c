/* lock_views.c - keeps one view of a lock's queue for all clients that wait for it at this node.
 *
 * A view lists the lock's keys once, and then follows them with one watch.  After a change it looks
 * only at the front of the queue, so neither a new waiter nor a release pays for the queue's
 * length.
 *
 * The callback of a view's list or watch only marks the view as due.  lock_views_run does the work,
 * within its budget of processor time. */
#include <node/requests/locks/lock_views.h>

#include <auth/auth.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/encoding/lock_key.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/memory_limit.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <node/lock_turn.h>
#include <node/requests/access.h>
#include <node/requests/parking.h>
#include <node/requests/reads/reads.h>
#include <node/requests/watches/watches.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>

#include <bsd/sys/queue.h>
#include <stdlib.h>

enum {
    /* The end of a lease does not delete a key that was detached from it, so no watch shows that
     * the entry has left.  A view looks for such entries at this interval. */
    CHECK_MS = 1000,
    /* A view with at least KEPT_ENTRIES_MIN entries outlives its last request by KEPT_MS, so that
     * clients that only poll or try do not list a long queue each time. */
    KEPT_ENTRIES_MIN = 16,
    KEPT_MS = 5000,
    /* The estimated processor time for one entry and for one request, in units of work. */
    WORK_ENTRY = 16,
    WORK_TURN = 256,
};

TAILQ_HEAD(turn_list, lock_turn);

struct lock_entry {
    RB_ENTRY(lock_entry) by_age, by_key;
    struct slice key;
    struct lock_blocker id;
    struct turn_list turns; /* The requests that wait for this entry's turn. */
};

struct lock_view {
    RB_ENTRY(lock_view) by_name;
    TAILQ_ENTRY(lock_view) link;
    struct node *node;
    bool counts_all_keys;
    bool is_due;
    RB_HEAD(entries_by_age, lock_entry) by_age;
    RB_HEAD(entries_by_key, lock_entry) by_key;
    size_t n_entries, n_detached, bytes;
    /* Its range is the lock's prefix.  `next` is zero until the keys have been listed. */
    struct watch_cursor cursor;
    struct op op; /* The list or the watch. */
    bool is_pending;
    /* The requests that have not found their entry yet, in the order of `revision`. */
    struct turn_list arrivals;
    size_t n_turns;
    uint64_t used_ms, check_ms;
};

struct lock_views {
    RB_HEAD(views_by_name, lock_view) by_name;
    TAILQ_HEAD(, lock_view) due;
    size_t bytes; /* The memory of all entries. */
    /* If this node has seen the upgrade from cluster version 2, its revision just afterwards. */
    uint64_t upgraded_revision;
    bool has_data_of_version_2;
};

static int compare_names(const struct lock_view *a, const struct lock_view *b)
{
    int order = slice_compare(a->cursor.lower, b->cursor.lower);
    return order != 0 ? order : a->counts_all_keys - b->counts_all_keys;
}

static int compare_keys(const struct lock_entry *a, const struct lock_entry *b)
{
    return slice_compare(a->key, b->key);
}

static int compare_ages(const struct lock_entry *a, const struct lock_entry *b)
{
    if (a->id.position != b->id.position)
        return a->id.position > b->id.position ? 1 : -1;
    return compare_keys(a, b);
}

RB_GENERATE_PRIVATE(views_by_name, lock_view, by_name, compare_names)
RB_GENERATE_PRIVATE(entries_by_key, lock_entry, by_key, compare_keys)
RB_GENERATE_PRIVATE(entries_by_age, lock_entry, by_age, compare_ages)

static struct lock_entry *find_entry(struct lock_view *view, struct slice key)
{
    return RB_FIND(entries_by_key, &view->by_key, &(struct lock_entry){ .key = key });
}

static void mark_due(struct lock_view *view)
{
    if (!view->is_due)
        TAILQ_INSERT_TAIL(&view->node->lock_views->due, view, link);
    view->is_due = true;
    node_wake(view->node);
}

static void count_visit(struct lock_view *view)
{
    view->node->stats.lock_entries_visited++;
    node_spend(view->node, WORK_ENTRY);
}

/* ---- Who holds the lock */

static struct slice name_of(const struct lock_view *view)
{
    return slice_of(view->cursor.lower.data, view->cursor.lower.size - 1);
}

static uint32_t limit_of(const struct lock_view *view, const struct lock_entry *entry,
                         uint32_t asked)
{
    if (view->counts_all_keys)
        return 1;
    return lock_turn_limit(name_of(view), entry->id.named_lease,
                           statemachine_version(view->node->sm), asked);
}

static void notice_upgrade(struct node *node)
{
    struct lock_views *all = node->lock_views;
    uint64_t revision = statemachine_revision(node->sm);
    bool is_old = statemachine_version(node->sm) < VERSION_OF_RECORDED_LIMITS;
    if (all->has_data_of_version_2 && !is_old)
        all->upgraded_revision = revision;
    all->has_data_of_version_2 = is_old && revision > 1;
}

/* If the client does not hold the lock, notes the nearest entries that prove it, because they leave
 * last. */
static bool holds_lock(struct lock_view *view, struct lock_turn *turn)
{
    struct lock_entry *own = turn->entry;
    struct lock_entry *entry = own != NULL ? RB_PREV(entries_by_age, &view->by_age, own)
                                           : RB_MAX(entries_by_age, &view->by_age);
    struct lock_tally tally = {};
    uint32_t recorded = own != NULL ? limit_of(view, own, turn->limit) : turn->limit;
    lock_tally_admit(&tally, (uint32_t)min_u64(turn->limit, recorded));
    bool lacks_record = lock_lease_limit(name_of(view), turn->lease) == 0;
    for (; entry != NULL; entry = RB_PREV(entries_by_age, &view->by_age, entry)) {
        count_visit(view);
        turn->blockers[tally.n - 1] = entry->id;
        lacks_record = lacks_record || lock_lease_limit(name_of(view), entry->id.named_lease) == 0;
        if (!lock_tally_admit(&tally, limit_of(view, entry, turn->limit)))
            break;
    }
    turn->n_blockers = entry != NULL ? tally.n - 1 : 0;
    if (entry == NULL)
        return true;
    notice_upgrade(view->node);
    /* As many blockers as the client's own limit are proof in cluster version 2 too. */
    turn->may_hold_by_old_rule = lacks_record && turn->n_blockers < turn->limit &&
                                 turn->position <= view->node->lock_views->upgraded_revision;
    return false;
}

static bool has_live_lease(const struct lock_view *view, uint64_t named_lease)
{
    return view->counts_all_keys || statemachine_lease(view->node->sm, named_lease) != NULL;
}

/* Completes the request, which must not be used afterwards. */
static void end_turn(struct lock_turn *turn, enum err err)
{
    struct lock_view *view = turn->view;
    struct node *node = view->node;
    TAILQ_REMOVE(turn->entry != NULL ? &turn->entry->turns : &view->arrivals, turn, link);
    parking_remove(node, &turn->parked);
    view->used_ms = node_now(node);
    if (--view->n_turns == 0)
        mark_due(view);
    if (err == OK)
        err = access_check(node, turn->parked.op);
    node_complete(node, turn->parked.op, err != OK ? err : turn->err);
}

/* Ends the request if there is an answer for it. */
static void decide(struct lock_view *view, struct lock_turn *turn)
{
    const struct lock_entry *entry = turn->entry;
    bool is_queued = entry != NULL && entry->id.position == turn->position &&
                     has_live_lease(view, entry->id.named_lease) &&
                     (!view->counts_all_keys || entry->id.attached_lease == turn->lease);
    if (turn->position != 0 && !is_queued)
        turn->state = TURN_REMOVED;
    else
        turn->state = holds_lock(view, turn) ? TURN_HOLDING : TURN_WAITING;
    turn->has_waited = turn->has_waited || turn->state == TURN_WAITING;
    const struct lock_entry *oldest = RB_MIN(entries_by_age, &view->by_age);
    turn->holder_lease = oldest != NULL ? oldest->id.named_lease : 0;
    if (turn->state != TURN_WAITING || turn->no_wait || entry == NULL)
        end_turn(turn, OK);
}

static void admit_front(struct lock_view *view)
{
    struct lock_tally tally = {};
    struct lock_entry *entry;
    struct lock_turn *turn, *next;
    RB_FOREACH (entry, entries_by_age, &view->by_age) {
        if (!lock_tally_admit(&tally, limit_of(view, entry, LOCK_HOLDERS_MAX)))
            return;
        count_visit(view);
        TAILQ_FOREACH_SAFE (turn, &entry->turns, link, next)
            decide(view, turn);
    }
}

/* Returns true if the view shows exactly one revision, which is at least `revision`. */
static bool has_reached(const struct lock_view *view, uint64_t revision)
{
    return view->cursor.next.revision > revision && view->cursor.next.sub == 0;
}

static void place_arrivals(struct lock_view *view)
{
    struct lock_turn *turn;
    while ((turn = TAILQ_FIRST(&view->arrivals)) != NULL && has_reached(view, turn->revision)) {
        turn->entry = turn->position != 0 ? find_entry(view, turn->key) : NULL;
        if (turn->entry != NULL) {
            TAILQ_REMOVE(&view->arrivals, turn, link);
            TAILQ_INSERT_TAIL(&turn->entry->turns, turn, link);
        }
        decide(view, turn);
        if (!node_spend(view->node, WORK_TURN))
            return;
    }
}

/* ---- Following the lock's keys */

static void count_entry(struct lock_view *view, const struct lock_entry *entry, int sign)
{
    size_t bytes = (size_t)sign * (sizeof *entry + entry->key.size);
    view->n_entries += (size_t)sign;
    view->n_detached += (size_t)sign * lock_blocker_is_detached(&entry->id);
    view->bytes += bytes;
    view->node->lock_views->bytes += bytes;
}

/* The entry's requests arrive again, and find out whether it has been replaced or is gone. */
static void remove_entry(struct lock_view *view, struct lock_entry *entry)
{
    for (struct lock_turn *turn; (turn = TAILQ_FIRST(&entry->turns)) != NULL;) {
        TAILQ_REMOVE(&entry->turns, turn, link);
        TAILQ_INSERT_HEAD(&view->arrivals, turn, link);
        turn->entry = NULL;
        turn->revision = 0;
    }
    RB_REMOVE(entries_by_key, &view->by_key, entry);
    RB_REMOVE(entries_by_age, &view->by_age, entry);
    count_entry(view, entry, -1);
    free(entry);
}

static void clear_entries(struct lock_view *view)
{
    while (!RB_EMPTY(&view->by_age))
        remove_entry(view, RB_MIN(entries_by_age, &view->by_age));
    view->cursor.next = (struct kv_position){ 0 };
    view->cursor.previous_from = 0;
}

static void take_key(struct lock_view *view, const struct kv_item *item, bool is_deleted)
{
    struct lock_entry *old = find_entry(view, item->key);
    count_visit(view);
    if (old != NULL)
        remove_entry(view, old);
    uint64_t named_lease = lock_key_lease(item->key);
    bool is_entry =
        view->counts_all_keys || lock_key_is_entry(view->cursor.lower, item->key, item->lease);
    if (is_deleted || !is_entry || !has_live_lease(view, named_lease))
        return;
    struct lock_entry *entry = memory_new(sizeof *entry + item->key.size);
    slice_copy(entry + 1, item->key);
    entry->key = slice_of(entry + 1, item->key.size);
    entry->id = (struct lock_blocker){ item->create_revision, named_lease, item->lease };
    TAILQ_INIT(&entry->turns);
    RB_INSERT(entries_by_key, &view->by_key, entry);
    RB_INSERT(entries_by_age, &view->by_age, entry);
    count_entry(view, entry, 1);
}

static void remove_ended_entries(struct lock_view *view)
{
    struct lock_entry *entry, *next;
    if (view->counts_all_keys || view->n_detached == 0 || node_now(view->node) < view->check_ms)
        return;
    view->check_ms = node_now(view->node) + CHECK_MS;
    RB_FOREACH_SAFE (entry, entries_by_age, &view->by_age, next)
        if (lock_blocker_is_detached(&entry->id) && !has_live_lease(view, entry->id.named_lease))
            remove_entry(view, entry);
}

static void on_read(struct op *op)
{
    struct lock_view *view = op->user;
    view->is_pending = false;
    mark_due(view);
}

static struct op *prepare_op(struct lock_view *view, enum op_type type, uint64_t deadline_ms)
{
    op_clear(&view->op);
    view->op =
        (struct op){ .type = type,
                     .deadline_ms = deadline_ms,
                     .credential.kind = CREDENTIAL_NODE,
                     .read = { .consistency = CONSISTENCY_STALE, .max_stale_ms = UINT64_MAX },
                     .done = on_read,
                     .user = view };
    return &view->op;
}

static void read_on(struct lock_view *view)
{
    struct node *node = view->node;
    view->is_pending = true;
    if (view->cursor.next.revision != 0) {
        /* A watch that waits does not say how far it has got. */
        view->cursor.no_wait = !TAILQ_EMPTY(&view->arrivals) || view->cursor.next.sub != 0;
        prepare_op(view, OP_WATCH, node_now(node) + CHECK_MS)->watch.cursor = &view->cursor;
        watches_submit(node, &view->op);
        return;
    }
    if (view->op.type == OP_LIST && view->op.err == OK && view->op.list.page.more)
        op_next_page(&view->op);
    else
        prepare_op(view, OP_LIST, UINT64_MAX)->list.query =
            (struct list_query){ .prefix = view->cursor.lower,
                                 .limit = PAGE_KEYS_MAX,
                                 .keys_only = true,
                                 .locks_only = !view->counts_all_keys };
    reads_submit(node, &view->op);
}

/* Applies the result of the view's list or watch, if any, to its entries. */
static enum err take_result(struct lock_view *view)
{
    const struct op *op = &view->op;
    struct kv_change change;
    if (op->err == ERR_COMPACTED) {
        clear_entries(view);
        return OK;
    }
    if (op->err == OK && op->type == OP_WATCH) {
        for (size_t at = 0; encoded_items_next_change(&op->watch.changes, &at, &change);)
            take_key(view, &change.item, change.deleted);
    } else if (op->err == OK && op->type == OP_LIST) {
        for (size_t at = 0; encoded_items_next(&op->list.page.items, &at, &change.item);)
            take_key(view, &change.item, false);
        if (!op->list.page.more)
            view->cursor.next = kv_view_at(op->read.seen_revision);
    }
    /* When memory runs out, a view with more than half of what the others leave free gives way. */
    uint64_t bytes = view->node->lock_views->bytes + view->bytes;
    return bytes > memory_budget(LOCK_VIEWS_BYTES_MAX) ? ERR_OVERLOADED : op->err;
}

/* ---- The life of a view */

static struct lock_view *view_of(struct node *node, const struct lock_turn *turn)
{
    struct lock_view probe = { .counts_all_keys = turn->counts_all_keys,
                               .cursor.lower = turn->prefix };
    struct lock_view *view = RB_FIND(views_by_name, &node->lock_views->by_name, &probe);
    if (view != NULL)
        return view;
    size_t size = turn->prefix.size;
    view = memory_new(sizeof *view + 2 * size);
    view->node = node;
    view->counts_all_keys = turn->counts_all_keys;
    view->op.type = OP_STATUS;
    TAILQ_INIT(&view->arrivals);
    /* The bounds are "jobs/" and "jobs0". */
    unsigned char *bounds = (unsigned char *)(view + 1);
    slice_copy(slice_copy(bounds, turn->prefix), turn->prefix);
    bounds[2 * size - 1]++;
    view->cursor = (struct watch_cursor){ .lower = slice_of(bounds, size),
                                          .upper = slice_of(bounds + size, size),
                                          .keys_only = true };
    RB_INSERT(views_by_name, &node->lock_views->by_name, view);
    return view;
}

static void view_free(struct lock_view *view)
{
    struct lock_views *all = view->node->lock_views;
    clear_entries(view);
    RB_REMOVE(views_by_name, &all->by_name, view);
    if (view->is_due)
        TAILQ_REMOVE(&all->due, view, link);
    op_clear(&view->op);
    free(view);
}

static bool is_needed(const struct lock_view *view)
{
    return view->n_turns > 0 ||
           (view->n_entries >= KEPT_ENTRIES_MIN && node_now(view->node) < view->used_ms + KEPT_MS);
}

/* Fails the present requests.  Those that their clients submit in response start afresh. */
static void fail_turns(struct lock_view *view, enum err err)
{
    clear_entries(view);
    prepare_op(view, OP_STATUS, 0);
    for (size_t n = view->n_turns; n > 0; n--) {
        struct lock_turn *turn = TAILQ_FIRST(&view->arrivals);
        turn->err = err;
        end_turn(turn, OK);
    }
}

static void advance(struct lock_view *view)
{
    bool waits_for_change = view->is_pending && view->op.type == OP_WATCH && !view->cursor.no_wait;
    if (waits_for_change && (!TAILQ_EMPTY(&view->arrivals) || !is_needed(view)))
        watches_cancel(view->node, &view->op);
    if (view->is_pending)
        return;
    enum err err = take_result(view);
    if (err != OK) {
        fail_turns(view, err);
    } else if (has_reached(view, 0)) {
        remove_ended_entries(view);
        admit_front(view);
        place_arrivals(view);
    }
    if (is_needed(view))
        read_on(view);
    else
        view_free(view);
}

void lock_views_run(struct node *node)
{
    struct lock_view *view;
    notice_upgrade(node);
    while ((view = TAILQ_FIRST(&node->lock_views->due)) != NULL) {
        TAILQ_REMOVE(&node->lock_views->due, view, link);
        view->is_due = false;
        advance(view);
        if (!node_spend(node, WORK_TURN))
            return;
    }
}

/* ---- Requests */

static void on_woken(struct node *, struct op *op, enum err err, bool)
{
    struct lock_turn *turn = op->turn;
    /* The entries ahead may have changed since the request was placed. */
    if (turn->entry != NULL && has_reached(turn->view, 0))
        holds_lock(turn->view, turn);
    end_turn(turn, err);
}

void lock_views_submit(struct node *node, struct op *op)
{
    struct lock_turn *turn = op->turn;
    struct lock_view *view = turn->view = view_of(node, turn);
    turn->state = TURN_UNKNOWN;
    turn->entry = NULL;
    turn->err = OK;
    turn->revision = statemachine_revision(node->sm);
    TAILQ_INSERT_TAIL(&view->arrivals, turn, link);
    view->n_turns++;
    mark_due(view);
    /* Without a leader, a REST waiter ends when it fails to renew its lease.  A client of etcd's
     * API renews the lease itself, perhaps at another node, so it must be told. */
    turn->parked = (struct parked){ op, on_woken, .needs_leader = turn->counts_all_keys,
                                    .counts_as_watch = true };
    enum err refusal = parking_admit(node, &turn->parked);
    if (refusal != OK)
        end_turn(turn, refusal);
}

void lock_views_start(struct node *node)
{
    node->lock_views = node_alloc(node, sizeof *node->lock_views);
    TAILQ_INIT(&node->lock_views->due);
}

void lock_views_fini(struct node *node)
{
    struct lock_view *view, *next;
    RB_FOREACH_SAFE (view, views_by_name, &node->lock_views->by_name, next)
        view_free(view);
}
