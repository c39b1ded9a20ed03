/* force_new_cluster.c - turns a node into a new single-node cluster, after the majority is lost.
 *
 * One log transaction writes the revision's jump, the new configuration, their term and vote, and
 * the new cluster id.  Before that, the state's row `cluster` is deleted.  A state without this row
 * takes the id from its log, so a crash in between leaves either the old cluster or the new one. */
#include "../lmdb/lmdb_txn.h"
#include "../meta_rows.h"
#include "../lmdb/meta_read.h"
#include "../lmdb/state_env.h"
#include "../crash_point.h"

#include <holdfast/clock.h>
#include <holdfast/text.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static enum err read_rows(const char *path, struct recovery *out, char *message)
{
    struct meta_put state[3];
    static const char *const names[3] = { "applied_index", "revision", "keys" };
    uint64_t *const numbers[3] = { &out->applied, &out->revision, &out->keys };
    for (unsigned i = 0; i < 3; i++)
        meta_put_text(&state[i], names[i], i == 1 ? "1" : "0");
    enum err err = meta_read(path, "state", state, 3, message);
    for (unsigned i = 0; err == OK && i < 3; i++)
        if (!text_read_number(slice_text(state[i].text), numbers[i]))
            err = storage_fail(message, ERR_CORRUPT, "the row %s in %.300s/state is not a number",
                               names[i], path);
    out->done = out->last > 0 && out->identity.recovered_at == out->last;
    return err;
}

static uint64_t new_cluster(const struct recovery *recovery)
{
    uint64_t words[3] = { recovery->identity.id, recovery->last, recovery->term };
    uint64_t cluster = checksum(recovery->identity.cluster, slice_of(words, sizeof words));
    return cluster != 0 ? cluster : 1;
}

static struct blob *encode_configuration(const struct recovery *recovery)
{
    struct configuration alone = { .members = { .n = 1, .version = cluster_version_supported() } };
    alone.members.at[0] =
        (struct raft_member) { .id = recovery->identity.id,
                               .incarnation = raft_incarnation_of(recovery->identity.incarnation),
                               .voter = true };
    snprintf(alone.raft_addr[0], sizeof alone.raft_addr[0], "%s", recovery->identity.raft_addr);
    return configuration_encode(&alone);
}

/* As from a node, so that it applies while auth is enabled, too. */
static struct blob *encode_jump(uint64_t min_revision)
{
    struct blob *body = command_encode_jump(min_revision);
    struct blob *command = command_encode_as_user(0, 0, blob_slice(body));
    blob_unref(body);
    return command;
}

/* Takes `payload`. */
static void set_entry(struct log_job *job, uint32_t i, enum raft_kind kind, struct blob *payload)
{
    const struct record record = { .index = job->first + i, .term = job->term, .kind = kind,
                                   .time_ms = clock_wall_ms(), .payload = blob_slice(payload) };
    job->entries[i].owner = record_encode(&record);
    job->entries[i].record = blob_slice(job->entries[i].owner);
    blob_unref(payload);
}

static enum err clear_state_cluster(const char *path, char *message)
{
    char full[ENV_PATH_MAX];
    struct lmdb_txn txn;
    MDB_env *env;
    snprintf(full, sizeof full, "%s/state", path);
    enum err err = lmdb_env_open(full, 0, false, &env, message);
    if (err != OK)
        return err;
    lmdb_txn_begin(&txn, env);
    MDB_dbi meta = lmdb_txn_database(&txn, state_table_names[TABLE_META], 0);
    lmdb_txn_delete(&txn, meta, slice_text("cluster"));
    int code = lmdb_txn_commit(&txn);
    lmdb_env_close(env);
    crash_point("recover: state's cluster id cleared");
    return code == 0 ? OK : storage_fail_code(message, code, "write", full);
}

static void write_log(struct log_store *log, const struct recovery *recovery, uint64_t min_revision)
{
    struct log_job *job = log_job_new(2, 2);
    char text[META_TEXT_MAX];
    job->ticket = 1;
    job->save_vote = true;
    job->term = recovery->term + 1;
    job->vote = recovery->identity.id;
    job->first = recovery->last + 1;
    set_entry(job, 0, RAFT_DATA, encode_jump(min_revision));
    set_entry(job, 1, RAFT_MEMBERS, encode_configuration(recovery));
    meta_of_cluster(recovery->cluster, &job->meta[0]);
    snprintf(text, sizeof text, META_RECOVERED_AT "%" PRIu64 META_RECOVERED_FROM "%016" PRIx64,
             recovery->last + job->n, recovery->identity.cluster);
    meta_put_text(&job->meta[1], META_ORIGIN, text);
    log->ops->submit(log, job);
}

static void ignore_wake(void *arg)
{
    (void)arg;
}

static bool note_time(void *arg, raft_index index, struct slice bytes)
{
    struct recovery *recovery = arg;
    struct record record;
    if (record_decode(index, bytes, &record) == OK)
        recovery->last_ms = record.time_ms;
    return false;
}

static enum err plan_recovery(const char *path, struct log_store *log, struct recovery *out,
                              char *message)
{
    struct log_boot boot = { 0 };
    enum err err = log->ops->boot(log, &boot);
    if (err == OK && boot.last > boot.base)
        err = log->ops->read(log, boot.last, note_time, out);
    if (err != OK)
        return storage_fail(message, err, "the log in %.300s cannot be read: %s", path,
                            err_text(err));
    out->first = boot.first;
    out->last = boot.last;
    out->last_term = boot.n_runs > 0 && boot.last > boot.base ? boot.runs[boot.n_runs - 1].term
                                                              : boot.base_term;
    out->term = boot.term > out->last_term ? boot.term : out->last_term;
    free(boot.runs);
    err = read_rows(path, out, message);
    out->cluster = out->done ? out->identity.cluster : new_cluster(out);
    return err;
}

enum err data_directory_recover(const char *path, bool write, uint64_t min_revision,
                                struct recovery *out, char *message)
{
    struct storage_options options = { .wake = ignore_wake };
    struct data_directory *dir = NULL;
    struct log_store *log = NULL;
    memset(out, 0, sizeof *out);
    enum err err = data_directory_identity(path, &out->identity, message);
    if (err == ERR_NOT_FOUND)
        return storage_fail(message, err, "there is no node in %.300s; use the --data-dir and "
                                          "--id that it was started with", path);
    if (err == OK)
        err = data_directory_open_checked(path, &out->identity, CHECK_REQUESTED, &dir, message);
    if (err == OK && dir->damage[0] != '\0') /* alone, it could never be repaired */
        err = storage_fail(message, ERR_CORRUPT,
                           "the state in %.200s is damaged: it %.200s; recover another node, or "
                           "restore a backup",
                           path, dir->damage);
    if (err == OK)
        err = log_lmdb_open(dir, &options, &log, message);
    if (err == OK)
        err = plan_recovery(path, log, out, message);
    if (err == OK && write && !out->done) {
        err = clear_state_cluster(path, message);
        if (err == OK)
            write_log(log, out, min_revision);
    }
    if (log != NULL)
        log->ops->close(log); /* finishes what was submitted, or ends the process */
    crash_point("recover: done");
    data_directory_close(dir);
    return err;
}
