/* lock_once.c - reads and creates the marker of `holdfast lock --once`. */
#include <cli/keys/lock_once.h>

#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>

#include <stdio.h>
#include <time.h>
#include <unistd.h>

enum { PAUSE_MS = 250 };

static struct holdfast_bytes name_marker(const char *name, char out[KEY_SIZE_MAX])
{
    snprintf(out, KEY_SIZE_MAX, "%s.once", name);
    return holdfast_text(out);
}

/* Returns the exit status for a marker that another process has created. */
static int judge_marker(const char *marker, const struct holdfast_kv *found)
{
    if (found->expires && isatty(STDERR_FILENO))
        print_failure("the job is skipped, because it has been started recently; to allow another "
                      "run now: holdfast delete -- %s",
                      SHELL_WORD(marker));
    if (found->expires)
        return COMMAND_OK;
    return command_fail(COMMAND_FAILED,
                        "the marker of --once never expires, so the job would never run; choose "
                        "another name for the lock, or run: holdfast delete -- %s",
                        SHELL_WORD(marker));
}

static int fail_marker(struct session *session, const char *marker, struct holdfast_result *result)
{
    char hint[KEY_SIZE_MAX + 128];
    if (result->outcome == HOLDFAST_UNKNOWN)
        return client_fail_with(session, result,
                                "the job has not run here, but its marker may exist and stop the "
                                "other machines; if none has run it, run it without --once");
    if (result->error != HOLDFAST_FORBIDDEN)
        return client_fail(session, result);
    snprintf(hint, sizeof hint,
             "--once needs the permission write:%s; an administrator can grant it with: holdfast "
             "role set",
             marker);
    return client_fail_with(session, result, hint);
}

/* Returns true if the marker does not exist.  Otherwise sets the exit status. */
static bool is_unmarked(struct session *session, const char *name, int *status)
{
    char marker[KEY_SIZE_MAX];
    struct holdfast_result *result =
        holdfast_get(session->db, name_marker(name, marker), &session->call);
    bool is_absent = result->error == HOLDFAST_NOT_FOUND;
    if (result->error != HOLDFAST_OK && !is_absent) {
        *status = fail_marker(session, marker, result);
        return false;
    }
    if (!is_absent)
        *status = judge_marker(marker, result->kvs);
    holdfast_result_free(result);
    return is_absent;
}

/* A holder without a marker may be about to create it, or to release the lock because it cannot.
 * So the holder gets the timeout of that write before we report it.  Only the pauses count, because
 * an election that delays our requests delays the holder's too. */
struct holdfast_result *lock_once_acquire(struct session *session, const char *name,
                                          const struct holdfast_lease_options *options,
                                          struct holdfast_lease **out, int *status)
{
    uint64_t timeout_ms = session->call.timeout_ms;
    uint64_t patience_ms = timeout_ms != 0 ? timeout_ms : CLIENT_DEFAULT_TIMEOUT_MS;
    struct holdfast_result *result = NULL;
    for (uint64_t paused_ms = 0; is_unmarked(session, name, status); paused_ms += PAUSE_MS) {
        if (paused_ms >= patience_ms)
            return result;
        holdfast_result_free(result);
        result = holdfast_lock(session->db, holdfast_text(name), options, out);
        if (result->error != HOLDFAST_CONDITION_FAILED)
            return result;
        nanosleep(&(struct timespec){ .tv_nsec = PAUSE_MS * 1000000L }, NULL);
    }
    holdfast_result_free(result);
    return NULL;
}

/* The write is fenced, so one that arrives after we have given up the lock stops no other machine.
 * The marker's value is the lock's key, by which a repeated write recognizes its own marker. */
static struct holdfast_result *write_marker(struct session *session, struct holdfast_bytes marker,
                                            const struct holdfast_lease *lock)
{
    struct holdfast_bytes key = holdfast_text(holdfast_lease_key(lock));
    struct holdfast_txn txn = HOLDFAST_TXN_INIT;
    txn.comparisons = (const struct holdfast_comparison[]){
        { .key = marker, .aspect = HOLDFAST_IS_ABSENT },
        { .key = key,
          .aspect = HOLDFAST_HAS_CREATE_REVISION,
          .number = holdfast_lease_token(lock) },
    };
    txn.then_ops =
        &(struct holdfast_op){ HOLDFAST_OP_SET, marker, key, .ttl_ms = session->flags.once_ms };
    txn.else_ops = &(struct holdfast_op){ HOLDFAST_OP_GET, .key = marker };
    txn.n_comparisons = 2;
    txn.n_then = txn.n_else = 1;
    return holdfast_txn(session->db, &txn, &session->call);
}

bool lock_once_mark(struct session *session, const char *name, struct holdfast_lease *lock,
                    bool (*gives_up)(void *arg), void *arg, int *status)
{
    char marker[KEY_SIZE_MAX];
    uint64_t end_ms = clock_boot_ms() + holdfast_lease_left_ms(lock);
    struct holdfast_result *result = write_marker(session, name_marker(name, marker), lock);
    /* If the write was applied, no other machine will run the job.  So try hard to find out. */
    while (result->outcome == HOLDFAST_UNKNOWN && clock_boot_ms() < end_ms && !gives_up(arg)) {
        holdfast_result_free(result);
        result = write_marker(session, holdfast_text(marker), lock);
        if (result->error != HOLDFAST_OK)
            result->outcome = HOLDFAST_UNKNOWN; /* The earlier write is still in doubt. */
    }
    if (result->error != HOLDFAST_OK) {
        *status = fail_marker(session, marker, result);
        return false;
    }
    const struct holdfast_kv *found =
        result->n_ops == 1 && result->ops->ok ? &result->ops->kv : NULL;
    bool is_ours = result->succeeded ||
                   (found != NULL && slice_equal(slice_of(found->value.data, found->value.size),
                                                 slice_text(holdfast_lease_key(lock))));
    if (!is_ours && found != NULL)
        *status = judge_marker(marker, found);
    else if (!is_ours)
        *status = command_fail(COMMAND_NO_CLUSTER, "the lock was lost before the job could start");
    holdfast_result_free(result);
    return is_ours;
}
