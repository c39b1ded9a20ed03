/* import_batches.c - writes the keys of an export file to a cluster.  Several threads work in
 * parallel.  Each takes the next keys from the file, and sends them as one transaction.
 *
 * Each lease in the export is replaced by a new lease.  A lease starts to run out as soon as it is
 * granted, so the import grants the new lease only when it writes the lease's first key.  If the
 * new lease expires before its last key is written, the remaining keys get another lease.
 *
 * An existing key is overwritten only if neither it nor the imported key has a lease.  A key with a
 * lease may be a lock, whose holder renews the lease but never looks at the key again.  If the
 * import overwrote that key, the holder would lose the lock without noticing.
 *
 * Clients queue for a lock by writing special keys (lock_key.h).  Those keys are not imported,
 * because they would block the queue on behalf of a client that does not exist. */
#include <cli/export/import_batches.h>

#include <base/arithmetic.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/lock_key.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <cli/export/cluster_time.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <pthread.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    THREADS = 4,
    /* Each key takes two operations of a transaction: a comparison and a write. */
    BATCH_KEYS = BATCH_OPS_ORDINARY / 2,
    /* A batch of this size is accepted even with the smallest --max-request-size. */
    BATCH_BYTES = 512 * 1024,
    /* The maximum number of leases in one batch.  They are granted one by one before the batch is
     * sent, so with too many, the first could expire before its keys are written. */
    BATCH_LEASES = 32,
    /* If the export has a larger value than this, only one thread writes, so that several large
     * values are not in flight at once. */
    PARALLEL_VALUE_MAX = 2 * 1024 * 1024,
    ATTEMPTS_MAX = 20,
    LEASE_TEXT = 17,
};

/* Maps the id of a lease in the export to the lease that replaces it in the cluster. */
struct new_lease {
    uint64_t old_id, ttl_ms;
    char id[LEASE_TEXT]; /* The id of the new lease, or "" if it has not been granted yet. */
};

struct importer {
    struct holdfast *db;
    const struct holdfast_call *call;
    uint64_t count;
    struct cluster_time time;

    pthread_mutex_t mutex; /* Protects all following members. */
    struct export_reader *reader;
    enum export_next next;
    /* The next key of the file, which is in no batch yet.  It is valid only if `next` is
     * EXPORT_ITEM. */
    struct export_item item;
    void *leases; /* A tsearch(3) tree of `struct new_lease`, ordered by `old_id`. */
    struct import_outcome outcome;
};

struct batch {
    struct holdfast_op ops[BATCH_KEYS];
    struct holdfast_comparison comparisons[BATCH_KEYS];
    size_t n;
    unsigned char *bytes; /* Holds the keys and values that `ops` points to. */
    size_t size, capacity;
    struct new_lease *leases[BATCH_LEASES];
    /* Copies of the lease ids in `leases`, for `ops` to point to.  The originals can change while
     * this batch is being sent: if a lease expires, another thread may grant a new one in its
     * place. */
    char ids[BATCH_LEASES][LEASE_TEXT];
    size_t n_leases;
};

/* Returns true if the request succeeded.  Always takes ownership of `result`: the import's first
 * failure is kept in `importer->outcome`, and any other result is freed. */
static bool note_result(struct importer *importer, struct holdfast_result *result)
{
    bool good = result->error == HOLDFAST_OK;
    if (!good && importer->outcome.failure == NULL)
        importer->outcome.failure = result;
    else
        holdfast_result_free(result);
    return good;
}

static void note_skipped(struct import_outcome *outcome, struct slice key)
{
    if (outcome->skipped < IMPORT_NAMED_MAX)
        outcome->skipped_keys[outcome->skipped] = blob_copy(key);
    outcome->skipped++;
}

/* ---- leases, with the mutex held */

static int compare_leases(const void *one, const void *other)
{
    const struct new_lease *a = one, *b = other;
    if (a->old_id == b->old_id)
        return 0;
    return a->old_id < b->old_id ? -1 : 1;
}

static struct new_lease *lease_of(struct importer *importer, const struct export_item *item)
{
    const struct new_lease probe = { .old_id = item->lease, .ttl_ms = item->ttl_ms };
    struct new_lease **found = tfind(&probe, &importer->leases, compare_leases);
    if (found != NULL)
        return *found;
    struct new_lease *lease = memory_new(sizeof *lease);
    *lease = probe;
    require_memory(tsearch(lease, &importer->leases, compare_leases) != NULL);
    importer->outcome.leases++;
    return lease;
}

static bool grant(struct importer *importer, struct new_lease *lease)
{
    char body[48];
    snprintf(body, sizeof body, "{\"ttl\":\"%" PRIu64 "ms\"}", lease->ttl_ms);
    struct holdfast_result *result =
        holdfast_request(importer->db, "POST", "/leases", holdfast_text(body), importer->call);
    cJSON *json = cJSON_ParseWithLength(result->json.data, result->json.size);
    tree_copy_text(json, "lease", lease->id, sizeof lease->id);
    cJSON_Delete(json);
    return note_result(importer, result);
}

static bool renew(struct importer *importer, struct new_lease *lease)
{
    char path[64];
    snprintf(path, sizeof path, "/leases/%s/keepalive", lease->id);
    struct holdfast_result *result =
        holdfast_request(importer->db, "POST", path, holdfast_bytes(NULL, 0), importer->call);
    if (result->error != HOLDFAST_NOT_FOUND)
        return note_result(importer, result);
    holdfast_result_free(result);
    return grant(importer, lease);
}

static bool prepare_leases(struct importer *importer, struct batch *batch, bool one_has_expired)
{
    for (size_t i = 0; i < batch->n_leases; i++) {
        struct new_lease *lease = batch->leases[i];
        bool is_usable = true;
        if (lease->id[0] == '\0')
            is_usable = grant(importer, lease);
        else if (one_has_expired)
            is_usable = renew(importer, lease);
        if (!is_usable)
            return false;
        memcpy(batch->ids[i], lease->id, LEASE_TEXT);
    }
    return true;
}

/* ---- filling a batch, with the mutex held */

/* Adds the lease to the batch if it is not there yet.  Returns the slot in `batch->ids` that will
 * receive its id, or NULL if the batch already has BATCH_LEASES other leases. */
static const char *add_lease(struct batch *batch, struct new_lease *lease)
{
    size_t i = 0;
    while (i < batch->n_leases && batch->leases[i] != lease)
        i++;
    if (i == BATCH_LEASES)
        return NULL;
    if (i == batch->n_leases)
        batch->leases[batch->n_leases++] = lease;
    return batch->ids[i];
}

static struct holdfast_bytes add_bytes(struct batch *batch, struct slice bytes)
{
    unsigned char *at = batch->bytes + batch->size;
    slice_copy(at, bytes);
    batch->size += bytes.size;
    return holdfast_bytes(at, bytes.size);
}

/* Adds a key of the export to the batch.  Drops a key that has expired, and skips one that
 * represents a client holding or waiting for a lock.  Returns false if the batch is full.  An empty
 * batch accepts a key of any size. */
static bool add_item(struct importer *importer, struct batch *batch, const struct export_item *item)
{
    size_t size = item->key.size + item->value.size;
    struct holdfast_op op = { .type = HOLDFAST_OP_SET };
    uint64_t left_ms = item->expires_ms != 0
                           ? saturating_sub(item->expires_ms, cluster_time_now(&importer->time))
                           : item->ttl_ms;
    if (item->expires_ms != 0 && left_ms == 0) {
        importer->outcome.expired++;
        return true;
    }
    if (item->lease != 0 && lock_key_lease(item->key) == item->lease) {
        note_skipped(&importer->outcome, item->key);
        return true;
    }
    if (batch->n == BATCH_KEYS || (batch->n > 0 && batch->size + size > BATCH_BYTES))
        return false;
    if (item->lease == 0) {
        op.ttl_ms = MIN(item->ttl_ms, MAX(left_ms, LEASE_TTL_MIN_MS));
    } else {
        op.lease = add_lease(batch, lease_of(importer, item));
        if (op.lease == NULL)
            return false;
    }
    if (size > batch->capacity) {
        batch->capacity = size;
        batch->bytes = memory_grow(batch->bytes, size, 1);
    }
    op.key = add_bytes(batch, item->key);
    op.value = add_bytes(batch, item->value);
    batch->comparisons[batch->n] = (struct holdfast_comparison){
        .key = op.key, .aspect = item->lease != 0 ? HOLDFAST_IS_ABSENT : HOLDFAST_IS_UNLEASED
    };
    batch->ops[batch->n++] = op;
    return true;
}

static bool fill(struct importer *importer, struct batch *batch)
{
    batch->n = batch->size = batch->n_leases = 0;
    while (importer->next == EXPORT_ITEM && add_item(importer, batch, &importer->item))
        importer->next = export_read(importer->reader, &importer->item);
    return batch->n > 0;
}

/* ---- sending */

/* Imports one key with a plain put, for a value that may be too large for a transaction. */
static struct holdfast_result *send_put(const struct importer *importer,
                                        const struct holdfast_op *op)
{
    struct holdfast_call call = *importer->call;
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    range.prefix = op->key;
    range.limit = 1;
    range.keys_only = true;
    /* Never overwrite a key that has a lease.  A conditional put cannot check for a lease, so look
     * the key up first.  Use a list request, because a get would also fetch the value. */
    struct holdfast_result *found = holdfast_list(importer->db, &range, &call);
    if (found->error != HOLDFAST_OK)
        return found;
    bool key_exists = found->n_kvs == 1 && found->kvs->key.size == op->key.size;
    bool may_replace = op->lease == NULL && key_exists && !found->kvs->expires;
    call.conditional = true;
    /* If the key may be replaced, require that it is unchanged since the lookup.  Otherwise require
     * that it is absent (`if_revision` 0).  If the condition is false, the put fails with
     * HOLDFAST_CONDITION_FAILED, and the import skips the key. */
    call.if_revision = may_replace ? found->kvs->revision : 0;
    call.ttl_ms = op->ttl_ms;
    call.lease = op->lease;
    holdfast_result_free(found);
    return holdfast_put(importer->db, op->key, op->value, &call);
}

/* Returns true if the batch must be sent as a plain put instead of a transaction.  A batch exceeds
 * BATCH_BYTES only if it holds a single large key-value pair.  The request size limit counts only
 * the value of a put, but both the key and the value in a transaction.  So a large pair may fit
 * only as a put. */
static bool needs_put(const struct batch *batch)
{
    return batch->size > BATCH_BYTES;
}

static struct holdfast_result *send_batch(const struct importer *importer,
                                          const struct batch *batch, size_t first, size_t n)
{
    struct holdfast_txn txn = HOLDFAST_TXN_INIT;
    if (needs_put(batch))
        return send_put(importer, &batch->ops[first]);
    txn.comparisons = &batch->comparisons[first];
    txn.then_ops = &batch->ops[first];
    txn.n_comparisons = txn.n_then = n;
    return holdfast_txn(importer->db, &txn, importer->call);
}

/* Writes `n` keys of the batch, starting at index `first`.  If one of their leases has expired,
 * retries with new leases.  The caller must hold `importer->mutex`, which this function releases
 * during each write.  Returns the write's result, or NULL if a lease could not be granted. */
static struct holdfast_result *write_with_leases(struct importer *importer, struct batch *batch,
                                                 size_t first, size_t n)
{
    for (int attempt = 1; prepare_leases(importer, batch, attempt > 1); attempt++) {
        pthread_mutex_unlock(&importer->mutex);
        struct holdfast_result *result = send_batch(importer, batch, first, n);
        pthread_mutex_lock(&importer->mutex);
        if (strcmp(result->code, "no_such_lease") != 0 || attempt == ATTEMPTS_MAX)
            return result;
        holdfast_result_free(result);
    }
    return NULL;
}

/* Writes `n` keys of the batch, starting at index `first`.  If one of the keys already exists and
 * must not be replaced, the whole transaction fails.  The function then writes each half
 * separately, and keeps splitting until that key is alone and can be skipped. */
static void write_batch(struct importer *importer, struct batch *batch, size_t first, size_t n)
{
    struct import_outcome *outcome = &importer->outcome;
    if (outcome->failure != NULL)
        return;
    struct holdfast_result *result = write_with_leases(importer, batch, first, n);
    if (result == NULL)
        return;
    bool is_refused = needs_put(batch) ? result->error == HOLDFAST_CONDITION_FAILED
                                       : result->error == HOLDFAST_OK && !result->succeeded;
    if (!is_refused) {
        outcome->revision = MAX(outcome->revision, result->revision);
        if (note_result(importer, result))
            outcome->keys += n;
        return;
    }
    holdfast_result_free(result);
    if (n == 1) {
        note_skipped(outcome, slice_of(batch->ops[first].key.data, batch->ops[first].key.size));
    } else {
        write_batch(importer, batch, first, n / 2);
        write_batch(importer, batch, first + n / 2, n - n / 2);
    }
}

static void *write_batches(void *arg)
{
    struct importer *importer = arg;
    struct batch *batch = memory_new(sizeof *batch);
    batch->capacity = BATCH_BYTES;
    batch->bytes = memory_new(batch->capacity);
    pthread_mutex_lock(&importer->mutex);
    while (importer->outcome.failure == NULL && fill(importer, batch)) {
        write_batch(importer, batch, 0, batch->n);
        progress_line_show("importing", importer->outcome.keys, importer->count, "key");
    }
    pthread_mutex_unlock(&importer->mutex);
    free(batch->bytes);
    free(batch);
    return NULL;
}

/* Tests whether the cluster accepts a value of `size` bytes.  It sends a put whose condition can
 * never hold, so nothing is written.  Returns NULL if the size is accepted, and otherwise the
 * failed result. */
static struct holdfast_result *check_size(struct holdfast *db, struct holdfast_call call,
                                          const struct blob *key, size_t size)
{
    call.conditional = true;
    call.if_revision = INT64_MAX;
    void *zeros = memory_new(size);
    struct holdfast_result *result =
        holdfast_put(db, holdfast_bytes(key->data, key->size), holdfast_bytes(zeros, size), &call);
    free(zeros);
    if (result->error != HOLDFAST_CONDITION_FAILED)
        return result;
    holdfast_result_free(result);
    return NULL;
}

struct import_outcome import_write_batches(struct holdfast *db, const struct holdfast_call *call,
                                           struct export_reader *reader,
                                           const struct import_plan *plan)
{
    struct importer importer = { .db = db,
                                 .call = call,
                                 .count = plan->count,
                                 .mutex = PTHREAD_MUTEX_INITIALIZER,
                                 .reader = reader };
    pthread_t threads[THREADS - 1];
    size_t n = 0;
    if (plan->largest_value > BATCH_BYTES)
        importer.outcome.failure = check_size(db, *call, plan->largest_key, plan->largest_value);
    if (plan->has_deadlines && importer.outcome.failure == NULL)
        importer.outcome.failure = cluster_time_read(&importer.time, db, call);
    importer.next = export_read(reader, &importer.item);
    bool in_parallel = plan->ascending && plan->largest_value <= PARALLEL_VALUE_MAX;
    while (in_parallel && n < THREADS - 1 &&
           pthread_create(&threads[n], NULL, write_batches, &importer) == 0)
        n++;
    write_batches(&importer);
    for (size_t i = 0; i < n; i++)
        pthread_join(threads[i], NULL);
    tdestroy(importer.leases, free);
    importer.outcome.is_invalid = importer.next == EXPORT_INVALID;
    return importer.outcome;
}
