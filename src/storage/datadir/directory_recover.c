/* directory_recover.c - turns what is left of a node's data directory into a new single-node
 * cluster.
 *
 * The recovery keeps the state file and the log entries after the state's applied index.  If the
 * log is damaged, the state alone is enough.  If the state is damaged, the log alone is enough,
 * provided that it begins at entry 1.  A damaged file is renamed and kept, never deleted.
 *
 * The recovery writes a new log with the kept entries and two new ones.  The first is a
 * configuration with only this node, and the highest cluster version that it supports.  The second
 * raises the revision, by the rules of that version, to a number chosen by the caller, which should
 * exceed every revision of the old cluster.  The node gets a new id, so nothing that the old
 * cluster recorded about it, such as its removal, still applies.
 *
 * The recovery takes effect when the new log's data file is renamed into place.  A crash at any
 * point is safe. */
#include <storage/datadir/directory_recover.h>

#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/os/random.h>
#include <base/slice.h>
#include <storage/crash_point.h>
#include <storage/datadir/create.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/directory_access.h>
#include <storage/datadir/directory_facts.h>
#include <storage/datadir/directory_lock.h>
#include <storage/datadir/directory_scan.h>
#include <storage/datadir/identity_check.h>
#include <storage/files.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/lmdb_txn.h>
#include <storage/lmdb/log/log_row.h>
#include <storage/lmdb/meta_read.h>
#include <storage/lmdb_internals/page_check.h>
#include <storage/lmdb_internals/reader_table.h>
#include <storage/log_store.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <storage/readonly.h>
#include <storage/snapshot/snapshot_file.h>
#include <storage/snapshot/snapshot_swap.h>
#include <storage/snapshot/verify.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/configuration.h>
#include <wire/log_record.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <lmdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define LOG_FILE "log/data.mdb"
/* The new log is built inside `log`, because that folder may be a separate disk, and a rename
 * cannot cross disks. */
#define NEW_LOG_DIRECTORY "log/new"
struct plan {
    const char *path;
    const struct recovery_request *request;
    struct recovery *found;
    struct identity identity; /* The identity that the node gets in the new cluster. */
    /* The old log, with an open read transaction.  It is NULL if the log is unusable. */
    struct readonly *log;
    /* The id of the original cluster that created this data, before any restore or recovery, as the
     * state file records it.  It is 0 if the state is unusable. */
    uint64_t state_origin;
    /* True if the old log's `meta` table is damaged.  The log entries have their own checksums, so
     * they can still be used. */
    bool has_damaged_meta;
    bool unsupported; /* True if an entry of the old log needs a newer version of this program. */

    /* `txn` is the LMDB transaction that creates the new log.  `entries` is the new log's database
     * of entries, and `n_rows` counts the rows written so far. */
    struct lmdb_txn *txn;
    MDB_dbi entries;
    uint32_t n_rows;
};

static bool has_fault(const char *fault)
{
    return fault[0] != '\0';
}

/* ---- Finding out which data is usable */

/* Fails the recovery after a read error.  A recovery may skip a damaged file, but an unreadable
 * file may be intact, and skipping it could lose data. */
static enum err fail_to_read(const struct plan *plan, const char *part, struct error_text *why)
{
    return storage_fail(why, ERR_IO,
                        "cannot read %.300s/%s, which may be sound; try again, and if the disk is "
                        "failing, recover a copy of the directory on another disk",
                        plan->path, part);
}

/* Opens the data file of the log or the state.  A missing file counts as damage: *fd is then -1,
 * `fault` says so, and the result is OK.  Any other reason why the file cannot be opened is an
 * error. */
static enum err open_data_file(const char *file, int *fd, struct error_text *fault,
                               struct error_text *why)
{
    *fd = open(file, O_RDWR | O_CLOEXEC);
    if (*fd < 0 && errno != ENOENT)
        return storage_fail_code(why, errno, "open", file);
    strcpy(fault->text, *fd < 0 ? "is missing" : "");
    return OK;
}

/* Returns true if the log's `meta` table has a non-empty row `format`.  This tells apart two
 * reasons why a log's format is not recognised.  If the row is there, another version of the
 * program wrote the log.  If it is missing, the log may be damaged. */
static bool log_names_a_format(const struct plan *plan)
{
    struct error_text ignored;
    struct meta_put row = { "format", "" };
    return meta_read(plan->path, "log", &row, 1, &ignored) == OK && row.text[0] != '\0';
}

/* Checks the pages and the identity of the log, and describes any damage in `found->log_fault`.
 * Call check_state first, because this function reads its result, `found->state_fault`. */
static enum err check_log(struct plan *plan, struct error_text *why)
{
    struct recovery *found = plan->found;
    char file[ENV_PATH_MAX];
    int fd;
    files_join(file, plan->path, LOG_FILE);
    enum err err = open_data_file(file, &fd, &found->log_fault, why);
    if (fd < 0)
        return err;
    err = pages_check(fd, &(struct page_visitor){ 0 });
    close(fd);
    if (err != OK && err != ERR_CORRUPT)
        return fail_to_read(plan, "log", why);
    if (err == OK) {
        err = data_directory_identity(plan->path, &found->identity, why);
        plan->has_damaged_meta = err == ERR_CORRUPT;
    }
    /* A log without a `format` row is reported as ERR_FOREIGN, another program's file.  But if the
     * state database next to the log is intact, the directory is Holdfast's.  So treat the log as
     * damaged instead. */
    if (err == ERR_FOREIGN && !has_fault(found->state_fault.text) && !log_names_a_format(plan)) {
        error_text_set(&found->log_fault, "does not name its format");
        return OK;
    }
    if (err == ERR_CORRUPT)
        error_text_set(&found->log_fault, "has a damaged or missing %s",
                       plan->has_damaged_meta ? "row in meta" : "page");
    return err == ERR_CORRUPT ? OK : err;
}

static enum err check_state(struct plan *plan, struct verifier *verifier, struct error_text *why)
{
    char file[ENV_PATH_MAX];
    int fd;
    verifier_init(verifier, plan->request->checks);
    files_join(file, plan->path, STATE_DIRECTORY "/data.mdb");
    enum err err = open_data_file(file, &fd, &plan->found->state_fault, why);
    if (fd < 0)
        return err;
    close(fd);
    err = verify_snapshot(verifier, file);
    if (err != OK && err != ERR_CORRUPT)
        return fail_to_read(plan, STATE_DIRECTORY, why);
    if (err != OK)
        error_text_set(&plan->found->state_fault, "%s", verifier->fault.text);
    if (verifier->unsupported)
        return storage_fail(why, ERR_FOREIGN, "%.200s %s", file, verifier->fault.text);
    return OK;
}

static enum err read_state(struct plan *plan, const struct verifier *verifier,
                           struct error_text *why)
{
    struct recovery *found = plan->found;
    struct meta_put rows[] = { { "incarnation", "" },
                               { "revision_time_ms", "0" },
                               { "divergence", "" },
                               { META_STAMP, "0" },
                               { META_STAMP_INDEX, "0" } };
    uint64_t stamp_ms = 0, stamp_index = 0;
    found->applied = found->last = verifier->info.index;
    found->applied_term = found->last_term = verifier->info.term;
    found->revision = verifier->info.revision;
    found->keys = verifier->info.keys;
    plan->state_origin = verifier->origin;
    if (!text_read_number(slice_text(verifier->cluster_version), &found->cluster_version))
        found->cluster_version = 0;
    if (!has_fault(found->log_fault.text)) {
        enum err err = identity_check_state(plan->path, &found->identity, why);
        if (err == ERR_CORRUPT)
            error_text_set(&found->log_fault, "belongs to another state");
        else if (err != OK)
            return err;
    }
    if (verifier->has_cluster)
        found->identity.cluster = verifier->cluster;
    enum err err = meta_read(plan->path, STATE_DIRECTORY, rows, sizeof rows / sizeof rows[0], why);
    if (err == OK && (!text_read_number(slice_text(rows[3].text), &stamp_ms) ||
                      !text_read_number(slice_text(rows[4].text), &stamp_index) ||
                      !meta_parse_incarnation(rows[0].text, found->identity.incarnation) ||
                      !text_read_number(slice_text(rows[1].text), &found->last_ms)))
        return storage_fail(why, ERR_CORRUPT, "%.300s/state has a malformed row", plan->path);
    if (stamp_ms != 0 && stamp_index == found->applied)
        found->last_ms = found->last_entry_ms = stamp_ms;
    found->diverged = rows[2].text[0] != '\0';
    found->is_learner =
        directory_state_has_learner(plan->path, raft_incarnation_of(found->identity.incarnation));
    return err;
}

/* Finds the node by its incarnation, which is known even if the log's `meta` table is damaged. */
static bool lists_as_learner(const struct raft_members *members, const struct identity *identity)
{
    for (const struct raft_member *member = members->at; member < members->at + members->n;
         member++)
        if (member->incarnation == raft_incarnation_of(identity->incarnation))
            return !member->voter && !member->old_voter;
    return false;
}

/* Called for each log entry, starting at the state's applied index.  Extends the range of entries
 * that the recovery keeps, which ends at `found->last`.  Returns false to stop the scan. */
static bool accept_entry(void *arg, const struct readonly_entry *entry)
{
    struct plan *plan = arg;
    struct recovery *found = plan->found;
    const struct record *record = &entry->record;
    struct configuration configuration;
    /* If the log and the state disagree on the term of the applied entry, they come from different
     * histories (Raft paper, §5.3).  None of the log's entries may then be kept. */
    bool is_applied = entry->index == found->applied;
    bool contradicts_state = is_applied && entry->err == OK && record->term != found->applied_term;
    if (is_applied && !contradicts_state) {
        if (entry->err == OK)
            found->last_ms = found->last_entry_ms = record->time_ms;
        return true;
    }
    if (contradicts_state || entry->err != OK || entry->index != found->last + 1 ||
        record->term < found->last_term) {
        error_text_set(&found->log_fault, "has no usable entry %" PRIu64, found->last + 1);
        return false;
    }
    enum err err = record->kind == RAFT_MEMBERS
                       ? configuration_decode(record->payload, &configuration)
                       : ERR_NOT_FOUND;
    plan->unsupported = err == ERR_FOREIGN;
    if (err == OK) {
        found->cluster_version = configuration.members.version;
        found->is_learner = lists_as_learner(&configuration.members, &found->identity);
    }
    found->last = entry->index;
    found->last_term = record->term;
    found->last_ms = found->last_entry_ms = record->time_ms;
    return !plan->unsupported;
}

static enum err read_entries(struct plan *plan, struct error_text *why)
{
    struct recovery *found = plan->found;
    raft_index first, last = 0;
    enum err err = readonly_open(plan->path, READONLY_LOG, &plan->log, why);
    if (err != OK)
        return err;
    err = readonly_begin(plan->log);
    if (err == OK)
        err = readonly_entries(plan->log, found->applied, accept_entry, plan);
    if (err == OK)
        err = readonly_bounds(plan->log, &first, &last);
    if (err == OK && last == 0)
        readonly_number(plan->log, "base_index", &last);
    if (readonly_has_unusable_slots(plan->log))
        error_text_set(&found->log_fault, UNUSABLE_SLOTS);
    else if (err == ERR_CORRUPT || err == ERR_NOT_FOUND)
        error_text_set(&found->log_fault, "has a gap or a damaged row");
    else if (err != OK)
        return fail_to_read(plan, "log", why);
    else if (!has_fault(found->log_fault.text) && last != found->last)
        error_text_set(&found->log_fault, "ends at entry %" PRIu64 ", and does not fit the state",
                       last);
    found->lost = err == OK && last > found->last ? last - found->last : 0;
    if (plan->unsupported)
        return storage_fail(why, ERR_FOREIGN,
                            "the log in %.300s needs a higher cluster version; use the version of "
                            "the program that wrote it",
                            plan->path);
    return OK;
}

/* Returns true if the request asks for more than the node's last recovery has done. */
static bool asks_for_more(const struct plan *plan)
{
    const struct recovery_request *request = plan->request;
    return request->min_revision != 0 ||
           (request->purpose != PURPOSE_UNSTATED &&
            request->purpose != plan->found->identity.lineage.purpose);
}

static enum err examine(struct plan *plan, bool has_incoming, struct error_text *why)
{
    struct recovery *found = plan->found;
    struct verifier verifier;
    enum err err = check_state(plan, &verifier, why);
    if (err == OK)
        err = check_log(plan, why);
    if (err == OK && found->identity.witness)
        return storage_fail(why, ERR_FOREIGN,
                            "%.300s belongs to a witness, which has no data; recover another "
                            "member, or restore a backup",
                            plan->path);
    if (err == OK && has_incoming && !has_fault(found->log_fault.text)) {
        err = swap_recover(plan->path, !has_fault(found->state_fault.text), &found->identity, why);
        /* swap_recover may have replaced the state with a received snapshot, so check the state
         * again.  Check even if swap_recover returned ERR_CORRUPT: the damage may be in the
         * snapshot, with the old state still in place and usable. */
        if (err == OK || err == ERR_CORRUPT)
            err = check_state(plan, &verifier, why);
    }
    if (err == OK && !has_fault(found->state_fault.text))
        err = read_state(plan, &verifier, why);
    if (err == OK && (!has_fault(found->log_fault.text) || plan->has_damaged_meta))
        err = read_entries(plan, why);
    bool is_sound = !has_fault(found->log_fault.text) && !has_fault(found->state_fault.text);
    /* `holdfast recover` leaves the raft address empty, and the node fills it in when it next
     * starts. */
    bool is_freshly_recovered = found->identity.raft_addr[0] == '\0';
    found->done = is_sound && !found->diverged && is_freshly_recovered &&
                  strcmp(found->identity.name, plan->request->name) == 0 && !asks_for_more(plan);
    if (err != OK || is_sound || found->last > 0)
        return err;
    return storage_fail(
        why, ERR_CORRUPT, "%.200s cannot be recovered: the state %.150s, and the log %.100s",
        plan->path, has_fault(found->state_fault.text) ? found->state_fault.text : "is empty",
        has_fault(found->log_fault.text) ? found->log_fault.text : "is empty");
}

/* Returns ERR_FOREIGN if the request names a cluster to recover from (`from_cluster`), and the node
 * is in another cluster.
 *
 * There is one exception: the node has already been recovered from the named cluster, and the
 * operator is repeating the command.  The function then returns OK and sets `plan->found->done`,
 * which skips the recovery.  A second recovery would take the node out of the cluster that the
 * first one created. */
static enum err check_cluster(const struct plan *plan, struct error_text *why)
{
    const struct identity *identity = &plan->found->identity;
    uint64_t from = plan->request->from_cluster;
    if (from == 0 || from == identity->cluster)
        return OK;
    /* If the node has already been recovered from `from`, set `done` to skip the recovery.  But
     * fail if this request asks for more, because skipping would report that as done. */
    plan->found->done = from == identity->recovered_from && !asks_for_more(plan);
    if (plan->found->done)
        return OK;
    return storage_fail(why, ERR_FOREIGN,
                        "%.300s is in the cluster %016" PRIx64 ", not in %016" PRIx64
                        "; nothing was changed",
                        plan->path, identity->cluster, from);
}

/* ---- Writing the new log */

/* A recovery leaves `raft_addr` empty until the node first starts. */
static bool is_unstarted_recovery(const struct identity *old)
{
    return old->raft_addr[0] == '\0' && old->recovered_from != 0;
}

/* The cluster of an unstarted recovery never ran, so return the one that it has replaced. */
static uint64_t old_cluster(const struct identity *old)
{
    return is_unstarted_recovery(old) ? old->recovered_from : old->cluster;
}

/* Fills in `plan->identity`, with new random ids for the cluster and the node.
 *
 * The function deliberately does not set `identity->raft_addr`, so that the operator can still move
 * the directory to a machine with another address.  The node fills in that field at its first
 * start. */
static void choose_identity(struct plan *plan)
{
    const struct identity *old = &plan->found->identity;
    struct identity *identity = &plan->identity;
    while (identity->cluster == 0 || identity->id == 0) {
        random_bytes(&identity->cluster, sizeof identity->cluster);
        random_bytes(&identity->id, sizeof identity->id);
    }
    struct lineage lineage = identity_lineage(old);
    /* Both the log and the state record `lineage.origin`.  `old` was read from the log, which may
     * be damaged or lost, so prefer the id from the state. */
    if (plan->state_origin != 0)
        lineage.origin = plan->state_origin;
    identity->lineage = lineage_next(lineage, plan->found->last_ms, clock_wall_ms());
    identity->lineage.purpose = plan->found->purpose;
    memcpy(identity->incarnation, old->incarnation, INCARNATION_SIZE);
    /* `old` got its incarnation from the log's `meta` table or from the state.  If both are
     * damaged, the id is lost, so choose a new one. */
    if (plan->has_damaged_meta && has_fault(plan->found->state_fault.text))
        random_bytes(identity->incarnation, INCARNATION_SIZE);
    snprintf(identity->name, sizeof identity->name, "%s", plan->request->name);
    snprintf(identity->members, sizeof identity->members, "%s",
             address_valid(slice_text(old->raft_addr)) ? old->raft_addr : plan->request->raft_addr);
}

static struct blob *encode_configuration(const struct plan *plan)
{
    const struct identity *identity = &plan->identity;
    struct configuration alone = { .members.n = 1 };
    alone.members.version = cluster_version_supported();
    alone.members.at[0] = (struct raft_member){
        .id = identity->id, .incarnation = raft_incarnation_of(identity->incarnation), .voter = true
    };
    snprintf(alone.raft_addr[0], sizeof alone.raft_addr[0], "%.*s", ADDRESS_MAX, identity->members);
    return configuration_encode(&alone);
}

/* Encodes the command that makes the cluster's revision jump forward to at least `min_revision`.
 * The command carries the user id 0, which means that a node issued it.  So it is applied even if
 * authentication is enabled. */
static struct blob *encode_jump(uint64_t min_revision)
{
    struct blob *body = command_encode_jump(min_revision);
    struct blob *command = command_encode_as_user(0, 0, blob_slice(body));
    blob_unref(body);
    return command;
}

static raft_index next_index(const struct plan *plan)
{
    return plan->found->applied + plan->n_rows + 1;
}

static void append(struct plan *plan, struct slice record)
{
    struct log_entry entry = { .record = record };
    const struct log_job job = { .first = next_index(plan), .n = 1, .entries = &entry };
    /* Store each entry as one LMDB value.  `n_rows` counts values, and next_index derives the next
     * log index from it.  Splitting an entry into several values would therefore leave a gap in the
     * indexes. */
    const bool split_into_pages = false;
    log_rows_append(plan->txn, plan->entries, &plan->n_rows, &job, split_into_pages);
}

static bool copy_entry(void *arg, const struct readonly_entry *entry)
{
    struct plan *plan = arg;
    append(plan, entry->bytes);
    return entry->index < plan->found->last;
}

/* Appends a new entry to the new log, and releases `payload`. */
static void append_new(struct plan *plan, raft_term term, enum raft_kind kind, struct blob *payload)
{
    uint64_t now_ms = clock_wall_ms(), last_ms = plan->found->last_ms;
    bool knows_outage = plan->found->last_entry_ms != 0;
    bool begins_term = next_index(plan) == plan->found->last + 1;
    bool is_step = begins_term && now_ms + CLOCK_STEP_MS < last_ms;
    /* As in any term's first entry, the outage counts against keys' own times to live. */
    uint64_t outage_ms = begins_term && knows_outage ? saturating_sub(now_ms, last_ms) : 0;
    const struct record record = { .index = next_index(plan),
                                   .term = term,
                                   .kind = kind,
                                   .time_ms = now_ms,
                                   .elapsed_ms = min_u64(outage_ms, RECORD_ELAPSED_MAX_MS),
                                   .stepped_from_ms = is_step ? last_ms : 0,
                                   .payload = blob_slice(payload) };
    struct blob *bytes = record_encode(&record);
    append(plan, blob_slice(bytes));
    blob_unref(bytes);
    blob_unref(payload);
}

static void extend_log(void *arg, struct lmdb_txn *txn, MDB_dbi entries, MDB_dbi meta)
{
    struct plan *plan = arg;
    const struct recovery *found = plan->found;
    raft_term term = found->last_term + 1;
    struct meta_put rows[VOTE_ROWS + 2];
    plan->txn = txn;
    plan->entries = entries;
    if (found->last > found->applied &&
        readonly_entries(plan->log, found->applied + 1, copy_entry, plan) != OK)
        lmdb_txn_fail(txn, EIO);
    append_new(plan, term, RAFT_MEMBERS, encode_configuration(plan));
    append_new(plan, term, RAFT_DATA, encode_jump(plan->request->min_revision));
    meta_of_vote(term, plan->identity.id, rows);
    meta_put_id(&rows[VOTE_ROWS], META_RECOVERED_FROM, old_cluster(&found->identity));
    meta_put_number(&rows[VOTE_ROWS + 1], META_RECOVERED_AT, next_index(plan) - 1);
    for (unsigned i = 0; i < sizeof rows / sizeof *rows; i++)
        lmdb_txn_put_meta(txn, meta, &rows[i]);
}

/* ---- Changing the directory */

static enum err ensure_folder(const char *path, const char *name, struct error_text *why)
{
    int code = 0;
    files_make_directory(&code, path, name);
    files_sync(&code, path, ".");
    return code == 0 || code == EEXIST ? OK : storage_fail_code(why, code, "write", path);
}

/* Preserves the damaged log as log/damaged-ID.mdb.  A hard link is used so that the log also keeps
 * its usual name, and the recovery can be repeated after a crash.  On a file system without hard
 * links, the file is renamed instead. */
static int preserve_damaged_log(const struct plan *plan)
{
    char file[ENV_PATH_MAX], kept[ENV_PATH_MAX];
    files_join(file, plan->path, LOG_FILE);
    snprintf(kept, sizeof kept, "%s/log/damaged-%016" PRIx64 ".mdb", plan->path,
             plan->identity.cluster);
    if (link(file, kept) == 0 || rename(file, kept) == 0)
        return 0;
    return errno == ENOENT ? 0 : errno;
}

static enum err replace_log(const struct plan *plan, struct error_text *why)
{
    const char *path = plan->path;
    int code = has_fault(plan->found->log_fault.text) ? preserve_damaged_log(plan) : 0;
    files_move(&code, path, NEW_LOG_DIRECTORY "/lock.mdb", "log/lock.mdb");
    files_sync(&code, path, "log");
    files_move(&code, path, NEW_LOG_DIRECTORY "/data.mdb", LOG_FILE);
    files_sync(&code, path, "log");
    files_remove_environment(&code, path, NEW_LOG_DIRECTORY);
    return code == 0 ? OK : storage_fail_code(why, code, "replace the log in", path);
}

/* Renames `state.old` back to `state`.  This is needed if a crash interrupted the installation of a
 * snapshot after the old state was moved away.  The installation is repeated later if the log still
 * marks it as pending. */
static enum err put_back_old_state(const char *path, struct error_text *why)
{
    int code = 0;
    files_move(&code, path, OLD_STATE_DIRECTORY, STATE_DIRECTORY);
    files_sync(&code, path, ".");
    bool has_state = code == ENOTEMPTY || code == EEXIST || code == ENOTDIR;
    return code == 0 || has_state ? OK : storage_fail_code(why, code, "write", path);
}

static void preserve_damaged_state(int *code, const struct plan *plan, const char *name)
{
    char kept[48];
    snprintf(kept, sizeof kept, "state.damaged-%016" PRIx64 "%s", plan->identity.cluster,
             name + strlen(STATE_DIRECTORY));
    files_move(code, plan->path, name, kept);
    if (*code == ENOENT)
        *code = 0;
}

static enum err replace_state(const struct plan *plan, struct error_text *why)
{
    int code = 0;
    enum err err = create_empty_state(plan->path, &plan->identity, why);
    if (err != OK)
        return err;
    /* Keep the damaged state under another name.  Also keep the previous state that an interrupted
     * snapshot installation may have left in OLD_STATE_DIRECTORY.  The next start would otherwise
     * delete that folder. */
    preserve_damaged_state(&code, plan, OLD_STATE_DIRECTORY);
    preserve_damaged_state(&code, plan, STATE_DIRECTORY);
    files_move(&code, plan->path, EMPTY_STATE_DIRECTORY, STATE_DIRECTORY);
    files_sync(&code, plan->path, ".");
    return code == 0 ? OK : storage_fail_code(why, code, "replace the state in", plan->path);
}

static enum err delete_state_meta_row(const struct plan *plan, const char *row,
                                      struct error_text *why)
{
    char full[ENV_PATH_MAX];
    struct meta_put origin;
    struct lmdb_txn txn;
    MDB_env *env;
    files_join(full, plan->path, STATE_DIRECTORY);
    meta_of_origin(plan->identity.lineage, &origin);
    enum err err = lmdb_env_open(full, 0, false, &env, why);
    if (err != OK)
        return err;
    lmdb_txn_begin(&txn, env);
    MDB_dbi meta = lmdb_txn_database(&txn, "meta", 0);
    lmdb_txn_delete(&txn, meta, slice_text(row));
    /* Backups must identify the cluster in which the data began, before any restore or recovery.
     * The state's only record of that id may be the row "cluster", which a recovery deletes with
     * this function.  So save the id in a row of its own, `origin` (named META_LINEAGE). */
    lmdb_txn_put_meta(&txn, meta, &origin);
    int code = lmdb_txn_commit(&txn);
    lmdb_env_close(env);
    crash_point("recover: a row of the state deleted");
    return code == 0 ? OK : storage_fail_code(why, code, "write", full);
}

static enum err write_recovery(struct plan *plan, struct error_text *why)
{
    const struct recovery *found = plan->found;
    const struct creation creation = {
        .identity = &plan->identity,
        .info = { .index = found->applied, .term = found->applied_term },
        .extend_log = extend_log,
        .arg = plan,
    };
    choose_identity(plan);
    enum err err = ensure_folder(plan->path, "log", why);
    if (err == OK)
        err = create_log(plan->path, NEW_LOG_DIRECTORY, &creation, why);
    /* Delete the state's cluster id before replacing the log.  Otherwise a crash could leave the
     * old id in the state and the new id in the log, and the node would refuse to start. */
    if (err == OK && !has_fault(found->state_fault.text))
        err = delete_state_meta_row(plan, "cluster", why);
    if (err == OK)
        err = replace_log(plan, why);
    if (err == OK && has_fault(found->state_fault.text))
        err = replace_state(plan, why);
    /* The row `divergence` marks a state that differs from those of the other members.  Delete the
     * row only after replace_log has committed the recovery.  If we deleted it earlier and then
     * crashed, the node could rejoin the old cluster with wrong data and without the mark. */
    if (err == OK && found->diverged)
        err = delete_state_meta_row(plan, "divergence", why);
    return err;
}

enum err data_directory_recover(const char *path, const struct recovery_request *request,
                                struct recovery *out, struct error_text *why)
{
    struct plan plan = { .path = path, .request = request, .found = out };
    struct directory_scan scan;
    int lock;
    memset(out, 0, sizeof *out);
    enum err err = directory_scan(path, &scan, why);
    if (err == ERR_NOT_FOUND || (err == OK && !scan.log && !scan.state && !scan.old_state))
        return storage_fail(why, ERR_NOT_FOUND,
                            "there is no node in %.300s; use the --data-dir and --id that it was "
                            "started with",
                            path);
    if (err == OK)
        err = data_directory_act_as_owner(path, why);
    if (err == OK)
        err = directory_protect(path, why);
    if (err == OK)
        err = directory_lock(path, &lock, why);
    if (err != OK)
        return err;
    if (scan.old_state && !scan.state)
        err = put_back_old_state(path, why);
    if (err == OK)
        err = examine(&plan, scan.incoming, why);
    if (err == OK)
        err = check_cluster(&plan, why);
    out->purpose =
        request->purpose != PURPOSE_UNSTATED ? request->purpose : out->identity.lineage.purpose;
    if (err == OK && !out->done &&
        (request->confirm == NULL || request->confirm(request->arg, out)))
        err = write_recovery(&plan, why);
    crash_point("recover: done");
    readonly_close(plan.log);
    close(lock);
    return err;
}
