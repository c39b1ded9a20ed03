/* push_command.c - holdfast push: makes the keys of a prefix equal to the files of a folder.
 *
 * Two comparisons prove that the prefix is as we have read it.  No key has a later revision, so
 * none was written or added.  The number of keys is the same, so none was deleted either.  With
 * --in-parts, each part requires the state that the previous part has left.
 *
 * Only the node knows its --max-request-size.  So we send as much as any node could accept, and
 * half as much after each refusal. */
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/progress_report.h>
#include <base/text_stream.h>
#include <cli/commands.h>
#include <cli/folder/comparison.h>
#include <cli/folder/folder_read.h>
#include <cli/folder/listing.h>
#include <cli/folder/push_limits.h>
#include <cli/folder/survey.h>
#include <cli/keys/past_commands.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <holdfast/client.h>

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { WRITE_TIMEOUT_MS = 30 * 1000 };

struct push {
    struct session *session;
    struct comparison *comparison;
    struct holdfast_call call;
    struct holdfast_bytes prefix;
    struct difference *changes; /* The differences, in the order in which they are sent. */
    struct holdfast_op *ops;    /* One for each change. */
    uint64_t n_keys;            /* The number of keys that the prefix should have now. */
    size_t done;                /* The number of ops that have been applied. */
    uint64_t first_revision;    /* The revision of the first part, or 0. */
};

/* ---- reading */

/* A checkout, or an update of a ConfigMap, would give a mix of two versions. */
static bool is_unchanged(const char *folder, struct survey *first)
{
    struct survey second;
    survey_init(&second, folder);
    bool ok = folder_read_source(folder, NULL, &second) && survey_agrees(first, &second);
    survey_fini(&second);
    return ok;
}

static int read_files(const struct session *session, struct comparison *c, struct survey *survey)
{
    if (!folder_read_source(c->folder, &c->files, survey))
        return COMMAND_USAGE;
    c->files.hidden = survey->hidden.n;
    survey_print_omissions(survey);
    if (c->files.n == 0 && session->flags.deletes && !session->flags.yes)
        return usage_error("the folder %s has no files, so --delete would remove all keys; nothing "
                           "was changed; if you want that, add --yes",
                           QUOTED_ROOT(&c->files));
    for (size_t i = 0; i < c->files.n; i++)
        if (c->keys.root->size + c->files.items[i].name.size > KEY_SIZE_MAX)
            return usage_error("the key for %s would be longer than %d bytes; nothing was changed",
                               QUOTED_PATH(&c->files, c->files.items[i].name), KEY_SIZE_MAX);
    return COMMAND_OK;
}

static int read_both(struct session *session, struct comparison *c)
{
    struct survey survey;
    survey_init(&survey, c->folder);
    int status = read_files(session, c, &survey);
    if (status == COMMAND_OK)
        status = comparison_read_keys(session, &c->keys);
    /* This comes last, so that a slow writer has had time to show itself. */
    if (status == COMMAND_OK && !is_unchanged(c->folder, &survey))
        status = COMMAND_USAGE;
    survey_fini(&survey);
    return status;
}

/* ---- sending */

static size_t size_of(const struct holdfast_op *op)
{
    return op->key.size + op->value.size;
}

/* Sends `n` ops, on the condition that the prefix is unchanged and has `n_keys` keys. */
static struct holdfast_result *send_ops(const struct push *push, size_t first, size_t n,
                                        uint64_t n_keys)
{
    const struct holdfast_comparison guards[PUSH_GUARDS] = {
        { push->prefix, true, HOLDFAST_HAS_COUNT, HOLDFAST_EQUAL, .number = n_keys },
        { push->prefix, true, HOLDFAST_HAS_REVISION, HOLDFAST_LESS_OR_EQUAL,
          .number = push->comparison->revision },
    };
    struct holdfast_txn txn = HOLDFAST_TXN_INIT;
    txn.comparisons = guards;
    txn.n_comparisons = PUSH_GUARDS;
    txn.then_ops = &push->ops[first];
    txn.n_then = n;
    return holdfast_txn(push->session->db, &txn, &push->call);
}

/* Asks whether the largest file fits into a transaction of its own, whose condition cannot hold.
 * Otherwise --in-parts would be wrong advice, or would stop halfway. */
static int check_largest(const struct push *push)
{
    const struct comparison *c = push->comparison;
    size_t largest = 0;
    for (size_t i = 0; i < c->n; i++)
        largest = size_of(&push->ops[i]) > size_of(&push->ops[largest]) ? i : largest;
    struct holdfast_result *result = send_ops(push, largest, 1, UINT32_MAX);
    char hint[LISTING_QUOTED_MAX + 128];
    if (result->error == HOLDFAST_OK) {
        holdfast_result_free(result);
        return COMMAND_OK;
    }
    if (result->error != HOLDFAST_TOO_LARGE || result->branch[0] != '\0')
        return client_fail_with(push->session, result, "nothing was changed");
    snprintf(hint, sizeof hint,
             "the file %s (%s) is too large for the nodes' --max-request-size; nothing was changed",
             QUOTED_PATH(&c->files, push->changes[largest].name),
             SIZE_TEXT(push->ops[largest].value.size));
    return client_fail_with(push->session, result, hint);
}

/* Returns the number of ops in the next part, at least one, and their size in *bytes. */
static size_t next_part(const struct push *push, size_t bytes_max, size_t *bytes)
{
    size_t n = 1, left = push->comparison->n - push->done;
    const struct holdfast_op *ops = &push->ops[push->done];
    *bytes = size_of(&ops[0]);
    while (n < left && n < PUSH_PART_KEYS_MAX && *bytes + size_of(&ops[n]) <= bytes_max)
        *bytes += size_of(&ops[n++]);
    return n;
}

/* Takes the result of a part with `n` ops, and frees it. */
static int finish_part(struct push *push, size_t n, struct holdfast_result *result)
{
    struct comparison *c = push->comparison;
    if (result->error != HOLDFAST_OK || !result->succeeded)
        progress_line_clear();
    if (result->outcome == HOLDFAST_UNKNOWN)
        return client_fail_with(push->session, result,
                                "the transaction may still be applied, as a whole: --check shows "
                                "whether the keys still differ");
    if (result->error != HOLDFAST_OK)
        return client_fail(push->session, result);
    bool succeeded = result->succeeded;
    uint64_t revision = result->revision;
    holdfast_result_free(result);
    if (!succeeded)
        return command_fail(COMMAND_FAILED, "another client has changed keys under %s meanwhile%s",
                            QUOTED_ROOT(&c->keys),
                            push->done == 0 ? "; nothing was changed; push again to replace its "
                                              "changes, or add --dry-run to see them"
                                            : "");
    c->revision = revision;
    push->first_revision = push->done == 0 ? revision : push->first_revision;
    for (; n > 0; n--, push->done++) {
        push->n_keys += push->changes[push->done].before == NULL;
        push->n_keys -= push->changes[push->done].after == NULL;
    }
    return COMMAND_OK;
}

static int allow_parts(const struct push *push)
{
    progress_line_clear();
    int status = check_largest(push);
    if (status != COMMAND_OK)
        return status;
    if (push->session->flags.in_parts)
        return push_limits_allow_parts(push->session, push->comparison) ? COMMAND_OK
                                                                        : COMMAND_FAILED;
    return usage_error("the change (%s, %s) is too large for one transaction, which holds %d keys "
                       "and the nodes' --max-request-size; nothing was changed; --in-parts applies "
                       "it in several revisions, between which readers see a part of it",
                       COUNTED(push->comparison->n, "key"),
                       SIZE_TEXT(push_limits_size(push->comparison)), PUSH_PART_KEYS_MAX);
}

static int send_all(struct push *push)
{
    size_t total = push->comparison->n, bytes_max = REQUEST_SIZE_MAX, bytes;
    bool may_split = false;
    int status = COMMAND_OK;
    while (status == COMMAND_OK && push->done < total) {
        size_t n = next_part(push, bytes_max, &bytes);
        if (n < total && !may_split) {
            status = allow_parts(push);
            may_split = true;
            continue;
        }
        progress_line_show("pushing", push->done, total, "key");
        struct holdfast_result *result = send_ops(push, push->done, n, push->n_keys);
        if (result->error != HOLDFAST_TOO_LARGE) {
            status = finish_part(push, n, result);
        } else if (n > 1) {
            holdfast_result_free(result);
            bytes_max = bytes / 2;
        } else {
            progress_line_clear();
            status = check_largest(push);
            if (status == COMMAND_OK)
                status = client_fail(push->session, result);
            else
                holdfast_result_free(result);
        }
    }
    progress_line_clear();
    return status;
}

/* ---- the command that undoes it */

/* A cluster cannot undo one revision before its upgrade from 0.2.0 is finalized. */
static bool cluster_can_undo(const struct push *push)
{
    struct holdfast_revert revert = HOLDFAST_REVERT_INIT;
    revert.key = push->ops[0].key;
    revert.undo = push->first_revision;
    revert.dry_run = true;
    struct holdfast_result *preview =
        holdfast_revert(push->session->db, &revert, &push->session->call);
    bool is_refused = strcmp(preview->code, "not_finalized") == 0;
    holdfast_result_free(preview);
    return !is_refused;
}

static char *undo_command(const struct push *push)
{
    char any[] = "";
    struct session with_prefix = *push->session;
    with_prefix.flags.prefix = any;
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    if (push->comparison->undo_reverts_later_changes)
        client_print_revert(out, &with_prefix, "--to", push->first_revision - 1, push->prefix);
    else
        client_print_revert(out, &with_prefix, "--undo", push->first_revision, push->prefix);
    return text_stream_close(&stream);
}

/* What frees room under a quota goes before what needs room.  The caller frees the array. */
static struct difference *order_changes(const struct comparison *c)
{
    struct difference *changes = memory_new_array(c->n, sizeof *changes), *next = changes;
    for (size_t i = 0; i < c->n; i++)
        if (!push_limits_grows(&c->differences[i]))
            *next++ = c->differences[i];
    for (size_t i = 0; i < c->n; i++)
        if (push_limits_grows(&c->differences[i]))
            *next++ = c->differences[i];
    return changes;
}

static int write_keys(struct session *session, struct comparison *c)
{
    struct push push = { .session = session,
                         .comparison = c,
                         .call = session->call,
                         .prefix = holdfast_bytes(c->keys.root->data, c->keys.root->size),
                         .changes = order_changes(c),
                         .ops = memory_new_array(c->n, sizeof *push.ops),
                         .n_keys = c->keys.n + c->keys.hidden };
    struct blob **keys = memory_new_array(c->n, sizeof(struct blob *));
    push.call.timeout_ms = push.call.timeout_ms != 0 ? push.call.timeout_ms : WRITE_TIMEOUT_MS;
    for (size_t i = 0; i < c->n; i++) {
        const struct listed *after = push.changes[i].after;
        keys[i] = listing_path(&c->keys, push.changes[i].name);
        push.ops[i].type = after != NULL ? HOLDFAST_OP_SET : HOLDFAST_OP_DELETE;
        push.ops[i].key = holdfast_bytes(keys[i]->data, keys[i]->size);
        if (after != NULL)
            push.ops[i].value = holdfast_bytes(after->value->data, after->value->size);
    }
    int status = send_all(&push);
    if (status != COMMAND_OK && push.done > 0)
        command_fail(status, "applied %zu of %s; push again once the cause is gone, or undo them",
                     push.done, COUNTED(c->n, "change"));
    if (push.done > 0) {
        c->undo_reverts_later_changes =
            push.first_revision != c->revision || !cluster_can_undo(&push);
        c->undo = undo_command(&push);
    }
    for (size_t i = 0; i < c->n; i++)
        blob_unref(keys[i]);
    free(keys);
    free(push.ops);
    free(push.changes);
    return status;
}

int client_push(struct session *session, int argc, char **argv)
{
    static const struct direction push = { true, read_both, push_limits_allow_preview, write_keys,
                                           NULL };
    (void)argc;
    return comparison_run(session, &push, argv[0], argv[1]);
}
