/* export_command.c - holdfast export: writes the keys of one revision to standard output, from a
 * cluster or from a backup.
 *
 * Only one page of keys is in memory at a time.  The last line, with the count and the checksum, is
 * written only if all went well, so `holdfast import` notices an incomplete export.
 *
 * A key with its own time to live gets its deadline, so that the time goes on in the export.
 *
 * The history does not record leases, and each put with a time to live ends the key's previous
 * lease.  So if an exported key's lease has ended, the export uses the time to live that the key
 * has now, or else LEASE_TTL_UNKNOWN_MS. */
#include <backup/backup_checksums.h>
#include <backup/backup_file.h>
#include <backup/backup_source.h>
#include <backup/export_format.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/os/secret_file.h>
#include <base/pattern.h>
#include <base/progress_report.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/export/cluster_time.h>
#include <cli/keys/kv_commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_reads.h>
#include <wire/kv.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char COMPACTED_MEANWHILE_HINT[] =
    "the export is incomplete: run it again; if this recurs, write it "
    "to a file, or export from a backup with --backup";

/* Updates the progress line after a page of keys.  Returns false if writing to standard output has
 * failed. */
static bool end_page(const struct export_writer *writer)
{
    if (!isatty(STDOUT_FILENO))
        progress_line_show("exporting", writer->count, 0, "key");
    return !ferror(stdout);
}

static void warn_of_unknown_ttls(uint64_t n_keys)
{
    if (n_keys == 0)
        return;
    progress_line_clear();
    fprintf(stderr,
            "holdfast: the history lacks the time to live of %s whose lease ended after the "
            "exported revision; the export gives such keys %llu seconds\n",
            COUNTED(n_keys, "key"), LEASE_TTL_UNKNOWN_MS / 1000);
}

static void warn_of_unknown_deadlines(uint64_t n_keys)
{
    if (n_keys == 0)
        return;
    progress_line_clear();
    fprintf(stderr,
            "holdfast: no leader has told the time left for %s; the export gives such keys their "
            "time to live again in full\n",
            COUNTED(n_keys, "key"));
}

/* ---- from a cluster */

struct cluster_export {
    struct session *session;
    struct export_writer *writer;
    struct cluster_time time;
    uint64_t unknown_ttls, unknown_deadlines;
    bool has_lost_leader;
};

static bool has_own_ttl(const struct holdfast_kv *kv)
{
    return kv->expires && kv->lease == NULL;
}

/* `now` is the key as it is now, or NULL if it was not asked for or does not exist. */
static void write_kv(struct cluster_export *export, const struct holdfast_kv *kv,
                     const struct holdfast_kv *now)
{
    const struct holdfast_kv *expiry =
        kv->lease_ttl_unknown && now != NULL && now->expires ? now : kv;
    struct export_item item = { slice_of(kv->key.data, kv->key.size),
                                slice_of(kv->value.data, kv->value.size),
                                .ttl_ms = expiry->lease_ttl_unknown ? LEASE_TTL_UNKNOWN_MS
                                                                    : expiry->lease_ttl_ms };
    if (expiry->lease != NULL && !text_read_id(slice_text(kv->lease), &item.lease))
        item.lease = 0;
    bool is_of_past = export->session->call.at != NULL;
    bool has_just_ended =
        now == NULL && (has_own_ttl(kv) || (kv->lease_ttl_unknown && !is_of_past));
    if (has_just_ended)
        item.expires_ms = cluster_time_now(&export->time);
    else if (has_own_ttl(expiry))
        item.expires_ms =
            cluster_time_now(&export->time) + (now->left_ms != 0 ? now->left_ms : item.ttl_ms);
    export->unknown_ttls += expiry->lease_ttl_unknown && !has_just_ended;
    export->unknown_deadlines +=
        !has_just_ended && has_own_ttl(expiry) && !expiry->lease_ttl_unknown && now->left_ms == 0;
    export_write_item(export->writer, &item);
}

/* Writes a key whose lease has ended since the exported revision, or that is too large for a batch.
 * Like write_page, returns the result of a request that has failed, or NULL. */
static struct holdfast_result *write_alone(struct cluster_export *export,
                                           const struct holdfast_kv *kv,
                                           const struct holdfast_call *call)
{
    struct holdfast_result *now = holdfast_get(export->session->db, kv->key, call);
    if (now->error != HOLDFAST_OK && now->error != HOLDFAST_NOT_FOUND)
        return now;
    write_kv(export, kv, now->n_kvs > 0 ? now->kvs : NULL);
    holdfast_result_free(now);
    return NULL;
}

/* Only a leader can say how long a key has left, and a stale export must not wait for one. */
static bool goes_without_leader(const struct cluster_export *export)
{
    return export->session->call.consistency == HOLDFAST_STALE &&
           (!export->time.has_leader || export->has_lost_leader);
}

/* A list does not say how long a key has left, so one batch asks that for the whole page.  Returns
 * NULL if there is nothing to ask, or no leader. */
static struct holdfast_result *ask_time_left(struct cluster_export *export,
                                             const struct holdfast_result *page,
                                             const struct holdfast_call *call)
{
    struct holdfast_op *gets = memory_new_array(page->n_kvs + 1, sizeof *gets);
    size_t n = 0;
    for (size_t i = 0; i < page->n_kvs; i++)
        if (has_own_ttl(&page->kvs[i]))
            gets[n++] = (struct holdfast_op){ .type = HOLDFAST_OP_GET, .key = page->kvs[i].key };
    struct holdfast_result *result = n > 0 && !goes_without_leader(export)
                                         ? holdfast_batch(export->session->db, gets, n, call)
                                         : NULL;
    free(gets);
    if (result != NULL && result->error != HOLDFAST_OK && result->error != HOLDFAST_TOO_LARGE)
        export->has_lost_leader = true;
    return result;
}

static struct holdfast_result *write_page(struct cluster_export *export,
                                          const struct holdfast_result *page)
{
    struct holdfast_call call = export->session->call;
    struct holdfast_result *failure = NULL;
    call.at = NULL;
    for (size_t i = 0; failure == NULL && i < page->n_kvs; i++)
        if (has_own_ttl(&page->kvs[i]) || page->kvs[i].lease_ttl_unknown)
            failure = cluster_time_read(&export->time, export->session->db, &call);
    if (failure != NULL)
        return failure;
    struct holdfast_result *left = ask_time_left(export, page, &call);
    size_t n_answers = left != NULL && left->error == HOLDFAST_OK ? left->n_ops : 0, next = 0;
    for (size_t i = 0; failure == NULL && i < page->n_kvs; i++) {
        const struct holdfast_kv *kv = &page->kvs[i];
        if (!has_own_ttl(kv) && !kv->lease_ttl_unknown) {
            write_kv(export, kv, NULL);
        } else if (has_own_ttl(kv) && next < n_answers) {
            const struct holdfast_op_result *answer = &left->ops[next++];
            write_kv(export, kv, answer->ok ? &answer->kv : NULL);
        } else if (!kv->lease_ttl_unknown && goes_without_leader(export)) {
            write_kv(export, kv, kv);
        } else {
            failure = write_alone(export, kv, &call);
        }
    }
    holdfast_result_free(left);
    return failure;
}

static int export_cluster(struct session *session, struct holdfast_range range,
                          struct export_writer *writer)
{
    struct pager pager = { .range = &range };
    struct cluster_export export = { .session = session, .writer = writer };
    struct holdfast_result *failure = NULL;
    /* Turn off --output=json, which would print an error to standard output, where it would become
     * a line of the export. */
    session->flags.json = false;
    while (pager_next(session, &pager) && (failure = write_page(&export, pager.page)) == NULL) {
        if (!pager.page->more)
            export_write_end(writer, pager.page->revision);
        if (!end_page(writer))
            break;
    }
    if (failure != NULL || pager.failure != NULL) {
        progress_line_clear();
        if (failure != NULL)
            pager.status = client_fail(session, failure);
        else
            pager_report(session, &pager, COMPACTED_MEANWHILE_HINT);
        return pager_finish(session, &pager);
    }
    warn_of_unknown_ttls(export.unknown_ttls);
    warn_of_unknown_deadlines(export.unknown_deadlines);
    return pager_finish(session, &pager);
}

/* ---- from a backup */

struct backup_export {
    const struct backup_source *source;
    struct slice prefix, match;
    struct export_writer *writer;
    uint64_t unknown_ttls;
};

static enum err write_stored_key(struct backup_export *export, struct statemachine *sm,
                                 const struct kv_item *kv)
{
    struct key_lease lease;
    struct kv_item now = { 0 };
    struct blob *value = NULL;
    enum err err = statemachine_key_lease(sm, kv->lease, &lease);
    if (err == OK && lease.has_ended)
        err = statemachine_get(sm, kv_view_at(statemachine_revision(sm)), kv->key, 0, &now, &value);
    blob_unref(value);
    if (err == OK && now.lease != 0)
        err = statemachine_key_lease(sm, now.lease, &lease);
    if (err != OK && err != ERR_KEY_NOT_FOUND)
        return err;
    if (lease.has_ended) {
        lease.ttl_ms = LEASE_TTL_UNKNOWN_MS;
        export->unknown_ttls++;
    }
    export_write_item(export->writer,
                      &(struct export_item){ kv->key, kv->value, lease.ttl_ms,
                                             lease.is_implicit ? 0 : kv->lease, lease.expires_ms });
    return OK;
}

static enum err write_state(void *arg, struct statemachine *sm, uint64_t revision)
{
    struct backup_export *export = arg;
    struct list_query query = { .prefix = export->prefix, .match = export->match };
    struct blob *after = NULL;
    enum err err = OK;
    backup_source_estimate_time(export->source, sm);
    for (bool more = true; more;) {
        struct list_result page = { 0 };
        struct kv_item kv;
        err = statemachine_list(sm, kv_view_at(revision), &query, &page, &(uint64_t){ UINT64_MAX });
        for (size_t at = 0; err == OK && encoded_items_next(&page.items, &at, &kv);)
            err = write_stored_key(export, sm, &kv);
        more = err == OK && page.more && end_page(export->writer);
        if (more) {
            blob_unref(after);
            after = blob_ref(page.last);
            query.after = blob_slice(after);
        }
        list_result_clear(&page);
    }
    blob_unref(after);
    return err;
}

static int export_backup(const struct client_flags *flags, const struct holdfast_range *range,
                         struct export_writer *writer)
{
    struct backup_source source;
    struct backup_export export = { &source, slice_of(range->prefix.data, range->prefix.size),
                                    slice_of(range->match.data, range->match.size), writer, 0 };
    enum err err = backup_source_open(flags->backup, flags->call.at, flags->run, &source);
    if (err == OK)
        err = backup_source_read(&source, write_state, &export);
    int status = err == OK ? COMMAND_OK : backup_file_fail(&source.file, err);
    if (err == OK && !ferror(stdout))
        export_write_end(writer, source.revision);
    if (err == OK)
        warn_of_unknown_ttls(export.unknown_ttls);
    backup_source_close(&source);
    return status;
}

int client_export(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    if (!client_range(flags, argc, argv, &range))
        return COMMAND_USAGE;
    if (range.prefix.size > KEY_SIZE_MAX)
        return usage_error("the prefix is longer than %d bytes", KEY_SIZE_MAX);
    if (flags->match != NULL && !pattern_is_valid(slice_of(range.match.data, range.match.size)))
        return usage_error("--match takes a pattern of 1 to %d bytes, in which each backslash is "
                           "followed by the byte that it quotes",
                           PATTERN_SIZE_MAX);
    if (flags->run != 0 && flags->backup == NULL)
        return usage_error("--run needs --backup");
    secret_output(stdout);
    struct export_writer writer = { .out = stdout, .sums = checksums_new() };
    int status = flags->backup != NULL ? export_backup(flags, &range, &writer)
                                       : export_cluster(session, range, &writer);
    progress_line_clear();
    if (status == COMMAND_OK && writer.count == 0 && argc > 0 && flags->match == NULL)
        fputs("holdfast: no key has this prefix; to write a file, run: holdfast export > FILE\n",
              stderr);
    checksums_free(writer.sums);
    return status;
}
