/* lease_store.h - changes the leases, and the bindings of keys to leases, while entries are
 * applied. */
#ifndef STATEMACHINE_LEASE_LEASE_STORE_H
#define STATEMACHINE_LEASE_LEASE_STORE_H

#include <auth/auth.h>
#include <base/err.h>
#include <base/slice.h>
#include <statemachine/mvcc/updates.h>
#include <statemachine/statemachine_leases.h>
#include <wire/command/command.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>
#include <wire/command/command_result.h>

struct statemachine;

/* ---- lease_store.c */
MUST_CHECK enum err leases_load(struct statemachine *sm);
/* Like statemachine_read_lease, but leaves the store's read transaction open, and also finds a
 * lease whose keys are being deleted. */
MUST_CHECK enum err leases_read(struct statemachine *sm, uint64_t id, struct lease *out);
void leases_grant(struct statemachine *sm, const struct command *command,
                  struct command_result *result);
/* Applies a COMMAND_RENEW_LEASE, a keepalive that went through the log.  Returns ERR_NO_LEASE if
 * the lease does not exist.
 *   - For an own lease, restarts the countdown.
 *   - For any other lease, records the current Raft term in the lease (see `renewal` in struct
 *     lease).  The leader answers further keepalives in this term without logging them. */
enum err leases_renew(struct statemachine *sm, uint64_t id);
/* Like leases_restart_granted, for the leases of all kinds. */
void leases_restart_all(struct statemachine *sm);
/* Checks whether a COMMAND_END_LEASE may proceed.  Returns ERR_NO_LEASE if the lease does not
 * exist, or if the command refers to an earlier grant of the same lease id.  Returns
 * ERR_CONDITION_FAILED if the command has `if_unused` set and the lease still has keys. */
enum err leases_check_end(struct statemachine *sm, const struct command *command);
/* Call when a put with a time to live has failed.  Removes the lease that leases_prepare created
 * for the put's key. */
void leases_discard(struct statemachine *sm, uint64_t id);
/* Creates or checks `op->lease`, the lease to which the put `op` will bind its key.
 *   - If the put has a time to live, creates `op->lease` for that one key.  Returns ERR_BAD_REQUEST
 *     if the id is in use.
 *   - If `op->lease` is a granted lease, returns the result of leases_authorize: the caller's auth
 *     `token` must be allowed to write every key of the lease.
 *   - Otherwise the put can only keep the lease that the key already has, `current`.  Returns
 *     ERR_NO_LEASE if `op->lease` differs from `current`. */
enum err leases_prepare(struct statemachine *sm, const struct kv_op *op, uint64_t current,
                        uint64_t token, uint64_t *work, int64_t *read_left);
/* Unbinds `key` from the lease `from`, and binds it to the lease `to`.  An id of 0 means no
 * lease. */
void leases_move(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to);
/* A callback for mvcc_undo, with the state machine as its `arg`.  It binds a key to its previous
 * lease again when a change is rolled back. */
lease_undo_fn leases_undo_move;
/* Removes own leases whose key was deleted or got another lease.  Call it after each command, with
 * the command's number of operations in `n_ops`.  To stay short, one call removes at most `n_ops`
 * leases for this command, plus a fixed number for any backlog.  The cost is subtracted from the
 * budget `*work`. */
MUST_CHECK enum err leases_remove_unused(struct statemachine *sm, uint32_t n_ops, uint64_t *work);
/* Must be called after each applied entry.  Advances the lease clock. */
void leases_applied(struct statemachine *sm, uint64_t *work);

/* ---- granted_leases.c */
void leases_fini(struct statemachine *sm);
/* Gives the granted leases their full time to live again, as if they had just been renewed. */
void leases_restart_granted(struct statemachine *sm);
/* Returns true if `key` has the form NAME/LEASE of a lock's key (lock_key.h), and that lease
 * exists. */
bool leases_is_lock_key(const struct statemachine *sm, struct slice key);
/* Returns the number of granted leases whose owner is this token. */
uint64_t leases_owned_by(const struct statemachine *sm, uint64_t token);
/* Removes the lease `id` from memory and from disk.  The caller must first unbind all keys from the
 * lease.
 *
 * Does nothing if the lease is not in memory.  Own leases are stored only on disk, and
 * leases_remove_unused removes those. */
void leases_drop(struct statemachine *sm, uint64_t id);

/* ---- key_expiry.c */
/* Applies a COMMAND_EXPIRE, which deletes expired keys.  The caller must then commit the deletes
 * with mvcc_commit.  Subtracts its cost from the budget `*work`, but runs to the end even if the
 * budget is used up. */
MUST_CHECK enum err leases_expire_keys(struct statemachine *sm, const struct command *command,
                                       uint64_t *work, struct command_result *result);
/* Returns ERR_OVERDUE if a key with the lease `id` is overdue at `clock_ms`, a time on the lease
 * clock.  No key is if either argument is 0.
 *
 * A long read may meet a key whose lease has been removed since the read began.  That key may have
 * been overdue, so it counts as such. */
MUST_CHECK enum err leases_refuse_overdue(struct statemachine *sm, uint64_t id, uint64_t clock_ms,
                                          uint64_t *work);
/* Deletes the overdue key that has the lease `id`.  The caller must then call mvcc_commit. */
MUST_CHECK enum err leases_expire_overdue(struct statemachine *sm, uint64_t id, uint64_t *work);
/* Renews the time to live of each key that a KV_TOUCH in `command` names.  Then updates `left_ms`
 * for those keys in `result->results`, which was filled in before the renewal.  A renewal cannot be
 * rolled back, so call this function only after the whole transaction has succeeded. */
MUST_CHECK enum err leases_touch(struct statemachine *sm, const struct command *command,
                                 struct command_result *result);
/* Reports how long a key has left to live.  `id` is the key's lease.  If that lease is an own
 * lease, sets result->own_lease to `id`, and result->left_ms to the time left at `now_ms`.  For any
 * other lease, changes nothing.  `now_ms` is a value of statemachine_lease_clock. */
MUST_CHECK enum err leases_report_time_left(struct statemachine *sm, uint64_t id, uint64_t now_ms,
                                            struct kv_result *result, uint64_t *work);

/* ---- lease_permissions.c */
/* Checks that the token with the id `token` has `access` to every key of lease `id`, and returns
 * ERR_FORBIDDEN if not.  A `token` of 0 always passes.  The cost of the check is subtracted from
 * both the time budget `*work` and the transaction's read budget `*read_left`.  Returns
 * ERR_TOO_LARGE if `*read_left` becomes negative. */
MUST_CHECK enum err leases_authorize(struct statemachine *sm, uint64_t id, uint64_t token,
                                     enum auth_access access, uint64_t *work, int64_t *read_left);

/* ---- placeholders.c */
/* Like leases_move, for a key that is imported from etcd.  If the lease `to` does not exist yet,
 * creates a placeholder for it, with a guessed time to live.  Does not check LEASES_MAX. */
void leases_move_imported(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to);
/* Creates a lease that is imported from etcd, with its full time to live.  The id may already exist
 * as a placeholder.  The new lease then replaces the placeholder.  Does not check LEASES_MAX. */
void leases_set_imported(struct statemachine *sm, const struct lease_info *info);
/* Gets rid of the leases that an import has copied from etcd earlier, but that have since ended
 * there.  Turns every granted lease into a placeholder.  The import then calls leases_set_imported
 * for each lease that etcd still has, which makes it a granted lease again. */
void leases_reset_imported(struct statemachine *sm);
/* Turns each placeholder that has exactly one key into that key's own lease (own_leases.h).  A
 * restore needs this, because early backups store a key's time to live in the form of a
 * placeholder.  Each call does part of the work, so repeat until *done is set. */
MUST_CHECK enum err leases_convert_placeholders(struct statemachine *sm, uint64_t *work,
                                                bool *done);

#endif
