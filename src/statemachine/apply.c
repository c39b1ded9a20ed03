/* apply.c - commands to changes and results.
 *
 * A batch changes the stage alone; when all of it has succeeded the stage moves into the open
 * table, else it is dropped.  What cannot fail after it has changed something changes the open
 * table immediately.  A batch that needs a lot of work takes several calls: the stage keeps what is
 * done so far.
 *
 * Which table a row is in must never affect a result: nodes flush at different times, but every
 * node must compute the same result for the same entry. */
#include "statemachine_private.h"

/* ---- operations: OK, why the batch fails (ERR_CONDITION_FAILED, ERR_TOO_LARGE), or what is
 * wrong with the store (ERR_CORRUPT, ERR_IO) */

/* What is staged corrects the count later, when it becomes visible. */
static void correct_count(struct statemachine *sm, struct slice key, int by)
{
    if (sm->followed != NULL && sm->batch.target == &sm->open)
        count_correct(sm->followed, key, by);
}

static enum err check_condition(struct batch *batch, const struct kv_op *op, bool exists,
                                const struct row *row)
{
    bool holds = op->condition == CONDITION_NONE ||
                 (op->condition == CONDITION_EXISTS && exists) ||
                 (op->condition == CONDITION_REVISION &&
                  op->revision == (exists ? row->revision : 0));
    batch->failed_revision = holds || !exists ? 0 : row->revision;
    return holds ? OK : ERR_CONDITION_FAILED;
}

/* Puts a change on the list while the row that it replaces is still there; NULL: the key does not
 * exist before, or after it. */
static void list_change(struct statemachine *sm, struct slice key, const struct row *before,
                        const struct row *after)
{
    struct kv_change change = { .key = key, .existed = before != NULL, .exists = after != NULL };
    if (before != NULL)
        change.before = (struct kv_version){ before->create_revision, before->revision,
                                             before->version, before->value, before->lease };
    change.old_elsewhere = before != NULL && before->revision >= sm->changes.segment &&
                           before->revision < sm->changes.revision;
    if (after != NULL)
        change.after = (struct kv_version){ .value = after->value, .lease = after->lease };
    changes_add(&sm->changes, &change);
}

/* `here`: the key's node in the target, if there is one. */
static void apply_set(struct statemachine *sm, const struct kv_op *op,
                      const struct pending_node *probe, struct pending_node *here,
                      const struct row *before, struct kv_result *result)
{
    struct batch *batch = &sm->batch;
    bool exists = probe->existed;
    struct row row = { batch->revision, batch->revision, 1, op->value, op->lease };
    if (exists) {
        row.create_revision = before->create_revision;
        row.version = before->version + 1;
        batch->sum -= digest_item(TABLE_KV, op->key, row_bytes(before)); /* while it is there */
    }
    list_change(sm, op->key, exists ? before : NULL, &row);
    if ((exists && before->lease != 0) || row.lease != 0)
        leases_move(sm, op->key, exists ? before->lease : 0, row.lease, op->ttl_ms);
    size_t size = row_header_size(&row) + op->value.size;
    unsigned char *dest = pending_put_found(batch->target, probe, here, size);
    row_encode(&row, dest);
    batch->sum += digest_item(TABLE_KV, op->key, slice_of(dest, size));
    batch->changed = true;
    batch->keys_created += !exists;
    correct_count(sm, op->key, !exists);
    result->created = !exists;
    result->revision = row.revision;
    result->create_revision = row.create_revision;
    result->version = row.version;
}

/* A key is deleted in two steps, because its row may be gone when it is reached: first what
 * follows from the row... */
static void before_delete(struct statemachine *sm, struct slice key, const struct row *row)
{
    sm->batch.sum -= digest_item(TABLE_KV, key, row_bytes(row));
    list_change(sm, key, row, NULL);
    if (row->lease != 0)
        leases_move(sm, key, row->lease, 0, 0);
}

/* ...then the deletion. */
static void delete_key(struct statemachine *sm, struct slice key, struct kv_result *result)
{
    struct batch *batch = &sm->batch;
    pending_delete(batch->target, TABLE_KV, key);
    batch->changed = true;
    batch->keys_deleted++;
    correct_count(sm, key, -1);
    result->deleted++;
}

/* The value is copied, because the result may outlive its row. */
static enum err apply_get(struct statemachine *sm, const struct row *row, struct kv_result *result)
{
    struct batch *batch = &sm->batch;
    batch->value_bytes += row->value.size;
    if (batch->value_bytes > BATCH_RESULT_MAX)
        return ERR_TOO_LARGE;
    struct blob *copy = sm->result_blobs[sm->n_result_blobs++] = blob_copy(row->value);
    result->found = true;
    result->revision = row->revision;
    result->create_revision = row->create_revision;
    result->version = row->version;
    result->value = blob_slice(copy);
    return OK;
}

static enum err delete_walked(struct statemachine *sm, struct walk *walk, uint64_t most,
                              struct kv_result *result)
{
    unsigned char key[KEY_SIZE_MAX];
    while (!walk->ended) {
        result->more = result->deleted == most;
        if (result->more)
            break;
        if (++sm->batch.prefix_keys > BATCH_PREFIX_KEYS_MAX)
            return ERR_TOO_LARGE;
        /* Advance first, keeping a copy of the key: deleting may free the node that holds it. */
        size_t size = walk->key.size;
        memcpy(key, walk->key.data, size);
        before_delete(sm, walk->key, &walk->row);
        enum err err = walk_next(walk);
        if (err != OK)
            return err;
        delete_key(sm, slice_of(key, size), result);
    }
    return OK;
}

static enum err delete_range(struct statemachine *sm, const struct range *range, uint64_t most,
                             struct kv_result *result)
{
    struct walk walk;
    enum err err = walk_open(&walk, sm, range);
    if (err == OK)
        err = delete_walked(sm, &walk, most, result);
    walk_close_part(&walk);
    return err;
}

/* Keys below the prefix that earlier operations of the batch have set. */
static enum err delete_own(struct statemachine *sm, struct slice prefix, struct kv_result *result)
{
    for (uint32_t i = sm->batch.first; i < sm->batch.next; i++) {
        struct slice key = sm->ops[i].key;
        struct row row;
        if ((sm->ops[i].type != KV_SET && sm->ops[i].type != KV_ADD) ||
            !slice_has_prefix(key, prefix))
            continue;
        enum err err = view_get(sm, key, &row);
        if (err == ERR_KEY_NOT_FOUND)
            continue;
        if (err == OK && ++sm->batch.prefix_keys > BATCH_PREFIX_KEYS_MAX)
            err = ERR_TOO_LARGE;
        if (err != OK)
            return err;
        before_delete(sm, key, &row);
        delete_key(sm, key, result);
    }
    return OK;
}

/* The first range at or after `from` that an earlier operation of the batch has deleted, or
 * NULL. */
static const struct kv_op *next_deleted(const struct statemachine *sm, struct slice from)
{
    const struct kv_op *first = NULL;
    for (uint32_t i = sm->batch.first; i < sm->batch.next; i++) {
        const struct kv_op *op = &sm->ops[i];
        if (op->type == KV_DELETE_PREFIX &&
            (slice_has_prefix(from, op->key) || slice_compare(op->key, from) > 0) &&
            (first == NULL || slice_compare(op->key, first->key) < 0))
            first = op;
    }
    return first;
}

/* Ranges that the batch has deleted before are left out: to walk over 100,000 deleted keys takes
 * nearly as long as to delete them.  Only what the batch itself has set since can exist there. */
static enum err apply_delete_prefix(struct statemachine *sm, const struct kv_op *op,
                                    struct kv_result *result)
{
    struct batch *batch = &sm->batch;
    unsigned char end[KEY_SIZE_MAX], behind[KEY_SIZE_MAX];
    struct slice after = slice_of(sm->passed, batch->passed_size), from = op->key;
    enum err err = OK;
    if (after.size > 0)
        from = after;
    else if (++batch->prefixes > BATCH_PREFIXES_MAX)
        return ERR_TOO_LARGE;
    else
        err = delete_own(sm, op->key, result);

    while (err == OK && slice_has_prefix(from, op->key)) {
        const struct kv_op *deleted = next_deleted(sm, from);
        if (deleted == NULL || !slice_has_prefix(from, deleted->key)) {
            bool within = deleted != NULL && slice_has_prefix(deleted->key, op->key);
            struct range range = { .lower = from,
                                   .after = after,
                                   .work = batch->work,
                                   .upper =
                                       within ? deleted->key : slice_prefix_end(op->key, end) };
            err = delete_range(sm, &range, UINT64_MAX, result);
            if (!within || batch->passed_size > 0)
                break;
        }
        after = slice_of(NULL, 0);
        from = slice_prefix_end(deleted->key, behind);
        if (from.size == 0)
            break;
    }
    return err;
}

/* Stores the sum as text, and returns it. */
static enum err apply_add(struct statemachine *sm, const struct kv_op *op,
                          const struct pending_node *probe, struct pending_node *here,
                          const struct row *before, struct kv_result *result)
{
    char text[INTEGER_TEXT_MAX + 1];
    enum err err = txn_add(probe->existed ? &before->value : NULL, (int64_t)op->number, text);
    if (err != OK)
        return err;
    sm->batch.value_bytes += strlen(text);
    if (sm->batch.value_bytes > BATCH_RESULT_MAX)
        return ERR_TOO_LARGE;
    struct blob *sum = sm->result_blobs[sm->n_result_blobs++] = blob_copy(slice_text(text));
    struct kv_op set = *op;
    set.value = result->value = blob_slice(sum);
    set.lease = probe->existed ? before->lease : 0; /* it stays bound */
    apply_set(sm, &set, probe, here, before, result);
    return OK;
}

static enum err apply_delete_range(struct statemachine *sm, const struct kv_op *op,
                                   struct kv_result *result)
{
    struct range range;
    enum err err = txn_range_of(sm, op, &range);
    return err == OK ? delete_range(sm, &range, op->number, result) : err;
}

/* Fills `op` with the value or lease that it keeps.  A value is copied, since its row is
 * replaced. */
static enum err keep_from(struct statemachine *sm, const struct row *row, struct kv_op *op)
{
    struct kv_result copy = { .value = op->value };
    enum err err = op->keep_value ? apply_get(sm, row, &copy) : OK;
    op->value = copy.value;
    if (op->keep_lease)
        op->lease = row->lease;
    return err;
}

static enum err apply_op(struct statemachine *sm, const struct kv_op *op, struct kv_result *result)
{
    struct batch *batch = &sm->batch;
    if (batch->passed_size == 0)
        *result = (struct kv_result){ .type = op->type };
    if (op->type == KV_DELETE_PREFIX)
        return apply_delete_prefix(sm, op, result);
    if (op->type == KV_LIST)
        return txn_list(sm, op, result);
    if (op->type == KV_RANGE)
        return txn_range(sm, op, result);
    if (op->type == KV_DELETE_RANGE)
        return apply_delete_range(sm, op, result);
    if (op->type == KV_GUARD || op->type == KV_SKIP)
        return txn_guard(sm, op, result);

    struct row row;
    struct pending_node probe = pending_probe(TABLE_KV, op->key), *here;
    enum err err = view_lookup(sm, &probe, batch->target, &here, &row);
    bool exists = probe.existed = err == OK;
    if (err != OK && err != ERR_KEY_NOT_FOUND)
        return err;
    spend_on(batch, exists ? &row : NULL);
    err = check_condition(batch, op, exists, &row);
    if (err == OK && op->lease != 0)
        err = leases_check(sm, op, exists && row.lease == op->lease);
    if (err != OK)
        return err;

    if (op->type == KV_SET && (op->keep_value || op->keep_lease)) {
        struct kv_op set = *op;
        err = keep_from(sm, &row, &set);
        if (err == OK)
            apply_set(sm, &set, &probe, here, &row, result);
    } else if (op->type == KV_SET) {
        apply_set(sm, op, &probe, here, &row, result);
    } else if (op->type == KV_ADD) {
        err = apply_add(sm, op, &probe, here, &row, result);
    } else if (exists && op->type == KV_GET) {
        err = apply_get(sm, &row, result);
    } else if (exists) {
        result->found = true;
        before_delete(sm, op->key, &row);
        delete_key(sm, op->key, result);
    }
    return err;
}

/* ---- commands */

static bool is_store_error(enum err err)
{
    return err == ERR_CORRUPT || err == ERR_IO;
}

static void commit_batch(struct statemachine *sm)
{
    const struct batch *batch = &sm->batch;
    if (batch->target == &sm->stage) {
        count_correct_staged(sm);
        pending_merge(&sm->open, &sm->stage);
    }
    sm->keys += batch->keys_created;
    sm->keys -= batch->keys_deleted;
    sm->sum += batch->sum;
    if (batch->changed)
        sm->revision = batch->revision;
    changes_end(&sm->changes);
    leases_commit(sm);
}

/* Nothing has to be undone: one operation on one key fails before it changes anything, and many
 * that only set and delete, without a condition, do not fail, unless the store does. */
static bool is_direct(const struct kv_op *ops, uint32_t n)
{
    if (n == 1)
        return !kv_op_has_prefix(ops) && !ops->ranged;
    for (uint32_t i = 0; i < n; i++)
        if ((ops[i].type != KV_SET && ops[i].type != KV_DELETE) ||
            ops[i].condition != CONDITION_NONE || ops[i].lease != 0)
            return false;
    return true;
}

/* Selects the branch to apply. */
static void begin_ops(struct batch *batch, const struct command *command, bool otherwise)
{
    uint32_t behind_then = command->n_if + command->n_then;
    batch->first = batch->next = otherwise ? behind_then : command->n_if;
    batch->end = otherwise ? command->n : behind_then;
    batch->otherwise = otherwise;
}

static enum err apply_ops(struct statemachine *sm, const struct command *command,
                          struct command_result *result)
{
    struct batch *batch = &sm->batch;
    while (batch->next < batch->end) {
        if (batch->work == 0 && batch->target == &sm->stage) {
            batch->paused = true;
            return OK;
        }
        enum err err =
            apply_op(sm, &command->ops[batch->next], &sm->results[batch->next - batch->first]);
        if (err != OK)
            return err;
        batch->next += batch->passed_size == 0;
    }
    commit_batch(sm);
    result->n = batch->end - batch->first;
    result->otherwise = batch->otherwise;
    return OK;
}

static enum err apply_batch(struct statemachine *sm, const struct record *entry,
                            const struct command *command, uint64_t *work,
                            struct command_result *result)
{
    struct batch *batch = &sm->batch;
    bool hold = true;
    enum err err = OK;
    if (!batch->paused) {
        *batch = (struct batch){ .revision = sm->revision + 1, .as = command->as };
        leases_begin(sm);
        changes_begin(&sm->changes, batch->revision, entry->time_ms);
    }
    batch->paused = false;
    batch->work = *work;
    if (batch->target == NULL) {
        err = txn_compare(sm, command, &hold);
        if (err == OK && !batch->paused) {
            begin_ops(batch, command, !hold);
            batch->target = is_direct(&command->ops[batch->first], batch->end - batch->first)
                                ? &sm->open
                                : &sm->stage;
        }
    }
    if (err == OK && !batch->paused)
        err = apply_ops(sm, command, result);
    *work = batch->work;
    if (err == OK)
        return OK;
    pending_clear(&sm->stage);
    changes_begin(&sm->changes, 0, 0);
    result->err = err;
    result->failed_op = batch->next;
    result->failed_revision = batch->failed_revision;
    return is_store_error(err) ? err : OK;
}

static void apply_other(struct statemachine *sm, const struct record *entry,
                        const struct command *command, struct command_result *result)
{
    if (command->type == COMMAND_SET_LEASE) {
        leases_grant(sm, command, result);
        return;
    }
    if (command->type == COMMAND_COMPACT) {
        result->err = history_compact(sm, command->revision);
        return;
    }
    if (command->type != COMMAND_ANNOUNCE) {
        identities_apply(sm, entry, command, result);
        return;
    }
    result->err = configuration_move(sm, command->member.id, command->member.raft_addr);
    if (result->err == OK)
        result->err = members_announce(sm, &command->member, entry->payload);
}

static enum err apply_command(struct statemachine *sm, const struct record *entry, uint64_t *work,
                              struct command_result *result)
{
    struct command command;
    uint64_t ended = 0; /* a lease: its end is a batch that deletes its keys */
    if (command_decode(entry->payload, sm->ops, &command) != OK ||
        command.type == COMMAND_KEEP_LEASE)
        result->err = ERR_BAD_REQUEST;
    else if (!statemachine_admits(sm, &command)) /* nor does it get a stored result */
        result->err = ERR_UNAUTHENTICATED;
    else if (idempotency_is_given(&command.idempotency) &&
             idempotency_find(sm, entry, &command, result))
        return OK;
    else if (command.type == COMMAND_END_LEASE)
        result->err = leases_end(sm, &command, &ended);
    if (result->err == OK && command.as != 0 && !sm->batch.paused)
        result->err = identities_authorize(sm, entry, &command, &result->failed_op);
    if (result->err != OK)
        return OK;
    if (!command_has_ops(&command)) {
        apply_other(sm, entry, &command, result);
        return OK;
    }
    enum err err = apply_batch(sm, entry, &command, work, result);
    if (ended != 0 && result->err == OK)
        leases_drop(sm, ended);
    return err;
}

static void release_result_blobs(struct statemachine *sm)
{
    while (sm->n_result_blobs > 0)
        blob_unref(sm->result_blobs[--sm->n_result_blobs]);
}

enum err statemachine_apply_part(struct statemachine *sm, const struct record *entry,
                                 uint64_t *work, struct command_result *result, bool *done)
{
    ASSERT(entry->index == sm->applied + 1 && !sm->reading && *work > 0);
    if (!sm->batch.paused) {
        release_result_blobs(sm);
        changes_begin(&sm->changes, 0, 0);
    }
    *result = (struct command_result){ .index = entry->index, .term = entry->term,
                                       .results = sm->results };
    enum err err = OK;
    sm->applying = true;
    if (entry->kind == RAFT_DATA)
        err = apply_command(sm, entry, work, result);
    else if (entry->kind == RAFT_MEMBERS)
        result->err = configuration_apply(sm, entry->index, entry->payload);
    sm->applying = false;
    view_close_store(sm);
    sm->failed = err != OK;
    *done = !sm->batch.paused;
    if (err != OK || !*done)
        return err;
    sm->applied = entry->index;
    sm->applied_term = entry->term;
    history_add(&sm->history, &sm->changes);
    identities_applied(sm, entry);
    if (!result->replayed)
        result->revision = sm->revision;
    idempotency_applied(sm, entry, result);
    return OK;
}

const struct change_list *statemachine_changes(const struct statemachine *sm)
{
    return &sm->changes;
}

void apply_fini(struct statemachine *sm)
{
    release_result_blobs(sm);
    changes_free(&sm->changes);
}
