/* statemachine.c - loads the state at startup, and hands its changes to the store for each flush.
 *
 * The state's counters, such as the applied index and the revision, live in memory.  Each flush
 * adds them to its batch as rows of TABLE_META.  The store writes a batch in one transaction, so
 * after a crash the stored counters always match the stored data. */
#include <statemachine/statemachine.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/panic.h>
#include <statemachine/auth/auth_store.h>
#include <statemachine/charges.h>
#include <statemachine/configuration.h>
#include <statemachine/idempotency.h>
#include <statemachine/import_steps.h>
#include <statemachine/lease/lease_store.h>
#include <statemachine/members.h>
#include <statemachine/mvcc/clock_steps.h>
#include <statemachine/mvcc/mvcc.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/mvcc/write_buffer.h>
#include <statemachine/quotas.h>
#include <statemachine/revision_jump.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_compaction.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <statemachine/statemachine_reads.h>
#include <storage/meta_table.h>
#include <wire/checksum.h>
#include <wire/kv.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- the rows of TABLE_META, which are text: decimal numbers, and hexadecimal checksums */

enum { META_TEXT_SIZE = 48 };

static const char *const divergence_names[] = { [DIVERGENCE_UNDECIDED] = "undecided ",
                                                [DIVERGENCE_CONFIRMED] = "differs " };

/* The `meta` rows that hold the key count and the checksum of the state, as of the last fully
 * applied entry. */
static const char KEYS_ROW[] = "keys", DIGEST_ROW[] = "digest";
/* This row exists only if the last flush happened in the middle of applying a log entry.  It holds
 * the number of changes that the entry had made by then. */
static const char CHANGES_ROW[] = "unfinished_changes";
/* This row is absent until a client has reported a verified backup. */
static const char BACKUP_ROW[] = "last_backup_ms";
static const char PUTS_ROW[] = "puts_digest";

#define AT(member) offsetof(struct statemachine, member)
/* The counters that every flush stores in TABLE_META, with the names of their rows. */
static const struct {
    const char *name;
    size_t offset; /* The offset of the counter, a uint64_t, within struct statemachine. */
} NUMBERS[] = {
    { "applied_index", AT(applied) },
    { "applied_term", AT(applied_term) },
    { "revision", AT(mvcc.revision) },
    { "revision_time_ms", AT(mvcc.revision_ms) },
    { KEYS_ROW, AT(applied_keys) },
    { "data_bytes", AT(mvcc.data_bytes) },
    { "prepaid_bytes", AT(mvcc.prepaid) },
    { "charged_bytes", AT(mvcc.charged) },
    { "window", AT(charge_limit) },
    { "quota", AT(quota) },
    { "appended_bytes", AT(mvcc.offset) },
    { "compacted", AT(mvcc.compacted) },
    { "compacted_bytes", AT(mvcc.compacted_offset) },
    { "compacted_time_ms", AT(mvcc.compacted_ms) },
    { "horizon", AT(mvcc.horizon) },
    { "swept", AT(mvcc.swept) },
};
enum { META_NUMBERS = sizeof NUMBERS / sizeof NUMBERS[0] };

static uint64_t *number_at(struct statemachine *sm, unsigned i)
{
    return (void *)((char *)sm + NUMBERS[i].offset);
}

/* Loads a digest of the state from the entry `name` in TABLE_META.  A digest is a sum of checksums,
 * plus a hash of counters such as the number of keys.  This function sets *sum to the first part
 * alone.  `keys` must be the number of keys that the digest was computed with. */
static enum err get_sum(struct statemachine *sm, const char *name, uint64_t keys, uint64_t *sum)
{
    enum err err = tables_get_id(&sm->mvcc.tables, name, sum);
    /* state_digest(sum, ...) equals sum + state_digest(0, ...), so subtracting recovers the sum. */
    *sum -= state_digest(0, sm->mvcc.revision, sm->mvcc.compacted, keys);
    return err;
}

/* Sets `mvcc->keys` and `mvcc->tables.sum` to the key count and the checksum of the stored rows.
 *
 * Those rows include a half-applied log entry if the last flush happened in the middle of one.  The
 * function then also loads how many puts and deletes the entry had made.  statemachine_apply_part
 * later rolls them back, in order to apply the entry again from its start. */
static enum err load_unfinished(struct statemachine *sm)
{
    struct mvcc *mvcc = &sm->mvcc;
    uint64_t changes;
    mvcc->keys = sm->applied_keys;
    mvcc->tables.sum = sm->applied_sum;
    enum err err = tables_get_number(&mvcc->tables, CHANGES_ROW, &changes);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    if (changes == 0 || changes > UINT32_MAX)
        return ERR_CORRUPT;
    mvcc->unfinished_changes = (uint32_t)changes;
    err = tables_get_number(&mvcc->tables, META_UNFINISHED_KEYS, &mvcc->keys);
    return err == OK ? get_sum(sm, META_UNFINISHED_DIGEST, mvcc->keys, &mvcc->tables.sum) : err;
}

static enum err load_divergence(struct statemachine *sm)
{
    struct slice text;
    enum err err = tables_get_text(&sm->mvcc.tables, "divergence", &text);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    for (int divergence = DIVERGENCE_UNDECIDED; divergence <= DIVERGENCE_CONFIRMED; divergence++) {
        size_t size = strlen(divergence_names[divergence]);
        struct slice name = slice_of(divergence_names[divergence], size);
        if (!slice_has_prefix(text, name))
            continue;
        text = slice_of((const char *)text.data + size, text.size - size);
        sm->divergence = (enum state_divergence)divergence;
        return text_read_number(text, &sm->divergence_index) ? OK : ERR_CORRUPT;
    }
    return ERR_CORRUPT;
}

/* Loads the rows that a state may lack. */
static enum err load_optional(struct statemachine *sm)
{
    struct tables *tables = &sm->mvcc.tables;
    uint64_t stamp_index;
    enum err err = tables_get_number(tables, BACKUP_ROW, &sm->last_backup_ms);
    if (err == OK || err == ERR_NOT_FOUND)
        err = tables_get_number(tables, PROTECTIONS_ROW, &sm->protections);
    sm->stored_protections = sm->protections;
    if (err == OK || err == ERR_NOT_FOUND)
        err = tables_get_number(tables, META_STAMP_INDEX, &stamp_index);
    if (err == OK && stamp_index == sm->applied)
        err = tables_get_number(tables, META_STAMP, &sm->applied_time_ms);
    return err == ERR_NOT_FOUND ? OK : err;
}

/* Loads the counters and checksums from TABLE_META.  A store that was never flushed has none of
 * these rows.  Any other store must have all of them, or it is corrupt. */
static enum err load_meta(struct statemachine *sm)
{
    struct mvcc *mvcc = &sm->mvcc;
    unsigned found = 0;
    for (unsigned i = 0; i < META_NUMBERS; i++) {
        enum err err = tables_get_number(&sm->mvcc.tables, NUMBERS[i].name, number_at(sm, i));
        if (err != OK && err != ERR_NOT_FOUND)
            return err;
        if (err == OK)
            found++;
    }
    if (found == 0)
        return OK;
    bool is_revision_valid = mvcc->revision > 0 && mvcc->revision <= INT64_MAX;
    bool are_in_order = mvcc->swept <= mvcc->horizon && mvcc->horizon <= mvcc->compacted &&
                        mvcc->compacted <= mvcc->revision;
    if (found != META_NUMBERS || !is_revision_valid || !are_in_order)
        return ERR_CORRUPT;
    enum err err = get_sum(sm, DIGEST_ROW, sm->applied_keys, &sm->applied_sum);
    if (err == OK)
        err = tables_get_id(&mvcc->tables, PUTS_ROW, &mvcc->puts_sum);
    if (err == OK)
        err = tables_get_id(&sm->mvcc.tables, META_DIGEST, &sm->meta_digest);
    sm->applied_sum -= sm->meta_digest;
    if (err == OK)
        err = load_unfinished(sm);
    if (err == OK)
        err = clock_steps_load(&mvcc->steps, &mvcc->tables);
    sm->durable = sm->applied;
    sm->durable_swept = mvcc->swept;
    mvcc->last_delete = mvcc_end(mvcc);
    mvcc->sweep_at = (struct kv_position){ mvcc->swept, 0 };
    return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
}

static void put_unfinished(struct statemachine *sm)
{
    struct mvcc *mvcc = &sm->mvcc;
    if (mvcc->unfinished_changes == 0) {
        tables_put_text(&mvcc->tables, CHANGES_ROW, NO_ROW);
        tables_put_text(&mvcc->tables, META_UNFINISHED_KEYS, NO_ROW);
        tables_put_text(&mvcc->tables, META_UNFINISHED_DIGEST, NO_ROW);
        return;
    }
    tables_put_number(&mvcc->tables, CHANGES_ROW, mvcc->unfinished_changes);
    tables_put_number(&mvcc->tables, META_UNFINISHED_KEYS, mvcc->keys);
    tables_put_id(&mvcc->tables, META_UNFINISHED_DIGEST,
                  state_digest(mvcc->tables.sum, mvcc->revision, mvcc->compacted, mvcc->keys));
}

static void put_divergence(struct statemachine *sm)
{
    char text[META_TEXT_SIZE];
    struct slice row = NO_ROW;
    if (sm->divergence != DIVERGENCE_NONE) {
        snprintf(text, sizeof text, "%s%" PRIu64, divergence_names[sm->divergence],
                 sm->divergence_index);
        row = slice_text(text);
    }
    tables_put_text(&sm->mvcc.tables, "divergence", row);
    sm->divergence_unsaved = false;
}

static void put_meta(struct statemachine *sm)
{
    sm->applied_keys = statemachine_keys(sm);
    for (unsigned i = 0; i < META_NUMBERS; i++)
        tables_put_number(&sm->mvcc.tables, NUMBERS[i].name, *number_at(sm, i));
    tables_put_id(&sm->mvcc.tables, DIGEST_ROW, statemachine_digest(sm));
    tables_put_id(&sm->mvcc.tables, META_DIGEST, sm->meta_digest);
    tables_put_id(&sm->mvcc.tables, PUTS_ROW, sm->mvcc.puts_sum);
    if (sm->applied_time_ms != 0) {
        tables_put_number(&sm->mvcc.tables, META_STAMP, sm->applied_time_ms);
        tables_put_number(&sm->mvcc.tables, META_STAMP_INDEX, sm->applied);
    }
    if (sm->last_backup_ms != 0)
        tables_put_number(&sm->mvcc.tables, BACKUP_ROW, sm->last_backup_ms);
    if (sm->protections != sm->stored_protections)
        tables_put_number(&sm->mvcc.tables, PROTECTIONS_ROW, sm->protections);
    sm->stored_protections = sm->protections;
    put_unfinished(sm);
    quotas_save(sm);
    auth_store_save_clock(sm);
    if (sm->divergence_unsaved)
        put_divergence(sm);
}

/* ---- loading and freeing */

/* Recomputes `meta_digest` from the loaded counters and configuration, where that is possible.
 * This way, an incorrectly loaded value changes the digest, and nodes notice when they compare
 * digests. */
static void recompute_meta_digest(struct statemachine *sm)
{
    /* After a flush in the middle of a log entry, the counters include part of that entry.  The
     * digest must cover only complete entries, so keep the stored one. */
    if (sm->mvcc.unfinished_changes > 0)
        return;
    /* A restore from a backup removes the cluster configuration, which is an input of the digest.
     * A recomputed digest would thus differ from the backup's, although no data is damaged.  So
     * keep the stored digest. */
    bool is_restored = sm->configuration_index == 0 && sm->applied != 0;
    if (is_restored)
        return;
    sm->meta_digest = meta_digest_of(sm);
}

enum err statemachine_new(struct state_store *store, struct statemachine **out)
{
    enum err (*const loaders[])(struct statemachine *) = {
        load_meta,   load_divergence,  members_load,       auth_store_load,
        leases_load, idempotency_load, configuration_load, jump_load,
        import_load, load_optional,    quotas_load,
    };
    struct statemachine *sm = memory_new(sizeof *sm);
    enum err err = OK;
    sm->mvcc.tables.store = store;
    sm->mvcc.revision = 1;
    sm->charge_limit = CHARGE_LIMIT_UNSET;
    sm->mvcc.store_work_spent = store_work(store);
    sm->job.owner = sm;
    sm->program = program_state_new();
    for (size_t i = 0; err == OK && i < sizeof loaders / sizeof loaders[0]; i++)
        err = loaders[i](sm);
    sm->durable_charges = charges_now(sm);
    tables_end_read(&sm->mvcc.tables);
    recompute_meta_digest(sm);
    if (err != OK) {
        statemachine_free(sm);
        sm = NULL;
    }
    *out = sm;
    return err;
}

void statemachine_free(struct statemachine *sm)
{
    if (sm == NULL)
        return;
    program_state_free(sm->program);
    blob_unref(sm->replayed);
    members_fini(sm);
    auth_store_fini(sm);
    leases_fini(sm);
    idempotency_fini(sm);
    mvcc_fini(&sm->mvcc);
    free(sm->job.changes);
    free(sm);
}

/* ---- accessors */

raft_index statemachine_applied(const struct statemachine *sm)
{
    return sm->applied;
}

raft_term statemachine_applied_term(const struct statemachine *sm)
{
    return sm->applied_term;
}

raft_index statemachine_readable_index(const struct statemachine *sm)
{
    bool shows_next_entry = mvcc_readable_revision(&sm->mvcc) > sm->mvcc.revision;
    return shows_next_entry ? sm->applied + 1 : sm->applied;
}

uint64_t statemachine_applied_revision(const struct statemachine *sm)
{
    return sm->mvcc.revision;
}

struct moment statemachine_applied_moment(const struct statemachine *sm)
{
    return (struct moment){ sm->mvcc.revision, sm->mvcc.revision_ms };
}

uint64_t statemachine_applied_time_ms(const struct statemachine *sm)
{
    return sm->applied_time_ms;
}

void statemachine_estimate_applied_time(struct statemachine *sm, uint64_t time_ms)
{
    /* The clock of the tokens is exact, but runs only in a cluster that has had one. */
    uint64_t token_ms = statemachine_token_clock(sm);
    if (sm->applied_time_ms == 0)
        sm->applied_time_ms = token_ms != 0 ? token_ms : time_ms;
}

uint64_t statemachine_keys(const struct statemachine *sm)
{
    return sm->mvcc.unfinished_changes > 0 ? sm->applied_keys : sm->mvcc.keys;
}

uint64_t statemachine_digest(const struct statemachine *sm)
{
    const struct mvcc *mvcc = &sm->mvcc;
    uint64_t rows_sum = mvcc->unfinished_changes > 0 ? sm->applied_sum : mvcc->tables.sum;
    uint64_t tables_digest =
        state_digest(rows_sum, mvcc->revision, mvcc->compacted, statemachine_keys(sm));
    return tables_digest + sm->meta_digest;
}

void statemachine_buffer_usage(const struct statemachine *sm, struct buffer_usage *open,
                               struct buffer_usage *sealed)
{
    *open = buffer_usage_of(&sm->mvcc.tables.open);
    *sealed = buffer_usage_of(&sm->mvcc.tables.sealed);
}

size_t statemachine_unsaved_bytes(const struct statemachine *sm)
{
    return sm->mvcc.tables.open.bytes + sm->mvcc.tables.sealed.bytes;
}

raft_index statemachine_durable_index(const struct statemachine *sm)
{
    return sm->durable;
}

uint64_t statemachine_swept(const struct statemachine *sm)
{
    return sm->mvcc.swept;
}

/* Each flush copies `mvcc.swept` to `durable_swept`.  But if a compaction had nothing to delete, no
 * flush follows, and `durable_swept` lags behind.  So return `mvcc.swept` if all is flushed. */
uint64_t statemachine_durable_swept(const struct statemachine *sm)
{
    bool is_all_flushed = sm->mvcc.tables.open.n == 0 && !sm->is_flushing;
    return is_all_flushed ? sm->mvcc.swept : sm->durable_swept;
}

uint64_t statemachine_last_backup_ms(const struct statemachine *sm)
{
    return sm->last_backup_ms;
}

uint64_t statemachine_protections(const struct statemachine *sm)
{
    return sm->protections;
}

void statemachine_set_protections(struct statemachine *sm, uint64_t protections)
{
    sm->protections = protections;
}

bool statemachine_has_unflushed(const struct statemachine *sm)
{
    return !sm->failed &&
           (sm->applied != sm->durable || sm->mvcc.tables.open.n > 0 || sm->divergence_unsaved);
}

bool statemachine_needs_flush_now(const struct statemachine *sm)
{
    /* Tombstones in the write buffer slow down reads, and a transaction's limit on reading time
     * (PROGRAM_READ_MAX, about 500 ms) does not count them.  A flush removes them.  So ask for a
     * flush once all reads since the last flush have together spent about 50 ms on skipping
     * tombstones. */
    enum { TOMBSTONE_SCAN_WORK_MAX = PROGRAM_READ_MAX / 10 };
    return sm->divergence_unsaved || sm->urgent ||
           sm->mvcc.tombstone_scan_work > TOMBSTONE_SCAN_WORK_MAX;
}

enum state_divergence statemachine_divergence(const struct statemachine *sm)
{
    return sm->divergence;
}

raft_index statemachine_divergence_index(const struct statemachine *sm)
{
    return sm->divergence_index;
}

void statemachine_set_divergence(struct statemachine *sm, enum state_divergence divergence,
                                 raft_index index)
{
    sm->divergence = divergence;
    sm->divergence_index = index;
    sm->divergence_unsaved = true;
}

bool statemachine_is_flushing(const struct statemachine *sm)
{
    return sm->is_flushing;
}

/* ---- flushing */

struct state_job *statemachine_seal(struct statemachine *sm, raft_index *applied)
{
    struct tables *tables = &sm->mvcc.tables;
    ASSERT(!sm->is_flushing);
    if (!statemachine_has_unflushed(sm))
        return NULL;
    sm->urgent = false;
    put_meta(sm);
    tables->sealed = tables->open;
    tables->open = (struct write_buffer){ 0 };
    sm->sealed_applied = sm->applied;
    sm->sealed_swept = sm->mvcc.swept;
    sm->sealed_charges = charges_now(sm);
    sm->is_flushing = true;
    sm->job.n = tables->sealed.n;
    sm->job.changes = memory_grow(NULL, sm->job.n, sizeof *sm->job.changes);
    buffer_changes(&tables->sealed, sm->job.changes);
    *applied = sm->sealed_applied;
    return &sm->job;
}

void statemachine_flushed(struct statemachine *sm, struct state_job *job)
{
    ASSERT(sm->is_flushing && job == &sm->job);
    /* No read transaction may be open.  One that began before the flush would not see the flushed
     * rows in the store, and their copies in the write buffer are freed below. */
    ASSERT(!sm->mvcc.tables.store_reading);
    buffer_clear(&sm->mvcc.tables.sealed);
    /* The flushed tombstones are gone now, so drop the cache of gaps. */
    tables_forget_gaps(&sm->mvcc.tables);
    free(sm->job.changes);
    sm->job.changes = NULL;
    sm->job.n = 0;
    sm->mvcc.tombstone_scan_work = 0;
    sm->durable = sm->sealed_applied;
    sm->durable_swept = sm->sealed_swept;
    sm->durable_charges = sm->sealed_charges;
    sm->is_flushing = false;
}
