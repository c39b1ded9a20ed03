/* lease_store.h - changes the leases, and the bindings of keys to leases, while entries are
 * applied. */
#ifndef STATEMACHINE_LEASE_LEASE_STORE_H
#define STATEMACHINE_LEASE_LEASE_STORE_H

#include "../mvcc/updates.h"

#include <holdfast/auth.h>
#include <holdfast/command.h>
#include <holdfast/command_lease.h>
#include <holdfast/command_program.h>
#include <holdfast/command_result.h>
#include <holdfast/err.h>
#include <holdfast/slice.h>
#include <holdfast/statemachine_reads.h>

struct lease;
struct statemachine;

MUST_CHECK enum err leases_load(struct statemachine *sm);
void leases_fini(struct statemachine *sm);
/* Checks that the rows of the own leases agree with each other.  Returns ERR_CORRUPT if not. */
MUST_CHECK enum err leases_verify(struct statemachine *sm);
/* Like statemachine_read_lease and statemachine_read_next_lease, but the store's read transaction
 * stays open. */
MUST_CHECK enum err leases_read(struct statemachine *sm, uint64_t id, struct lease *out);
MUST_CHECK enum err leases_read_next(struct statemachine *sm, uint64_t id, struct lease *out);
MUST_CHECK enum err leases_find_next_key_expiry(struct statemachine *sm, uint64_t *work);
/* The functions that move keys between leases return no error, although they read from the store.
 * This function returns the first error of those reads, or OK. */
MUST_CHECK enum err leases_store_error(const struct statemachine *sm);

void leases_grant(struct statemachine *sm, const struct command *command,
                  struct command_result *result);
/* Applies a COMMAND_RENEW_LEASE, which records that the current leader may answer keepalives for
 * this lease.  An own lease is restarted instead.  Returns ERR_NO_LEASE if the lease does not
 * exist. */
enum err leases_renew(struct statemachine *sm, uint64_t id);
/* Applies a COMMAND_EXPIRE, in one call.  The caller must then call mvcc_commit. */
MUST_CHECK enum err leases_expire_keys(struct statemachine *sm, uint64_t *work,
                                       struct command_result *result);
/* Discards the time that each lease has gone without a keepalive or a touch, so each gets its full
 * time to live again. */
void leases_forget_silence(struct statemachine *sm);
/* Restarts the time to live of each key that a KV_TOUCH in `command` names, and corrects the time
 * left in the results.  This cannot be rolled back, so call it only after the whole transaction has
 * succeeded. */
MUST_CHECK enum err leases_touch(struct statemachine *sm, const struct command *command,
                                 struct command_result *result);
/* If `id` is an own lease, sets result->own_lease to `id`, and result->left_ms to the time that the
 * lease has left when the lease clock is at `now_ms`.  Otherwise changes nothing. */
MUST_CHECK enum err leases_report_time_left(struct statemachine *sm, uint64_t id, uint64_t now_ms,
                                            struct kv_result *result, uint64_t *work);
/* Checks whether a COMMAND_END_LEASE may proceed.  Returns ERR_NO_LEASE if the lease does not
 * exist, or if the command refers to an earlier grant of the same lease id.  Returns
 * ERR_CONDITION_FAILED if the command has `if_unused` set and the lease still has keys. */
enum err leases_check_end(struct statemachine *sm, const struct command *command);
/* Returns true if `key` has the form NAME/LEASE of a lock's key (lock_key.h), and that lease
 * exists. */
bool leases_is_lock_key(const struct statemachine *sm, struct slice key);
/* Removes a granted lease, whose keys must be gone already.  Does nothing if there is no such
 * lease. */
void leases_drop(struct statemachine *sm, uint64_t id);
/* Removes the own lease that leases_prepare has created for a put that then failed. */
void leases_discard(struct statemachine *sm, uint64_t id);

/* Prepares the lease `op->lease` before a put binds a key to it.  `as` is the id of the requester's
 * token, or 0 to skip the permission check.
 *
 * If `op` has a time to live, the function creates an own lease for this key.  It returns
 * ERR_BAD_REQUEST if the lease id is in use.
 *
 * If `op` has no time to live, the lease must be a granted one, or the own lease that the key
 * already has (`current`).  Otherwise the function returns ERR_NO_LEASE.  The requester must also
 * be allowed to write all keys of the lease (leases_authorize). */
enum err leases_prepare(struct statemachine *sm, const struct kv_op *op, uint64_t current,
                        uint64_t as, uint64_t *work, int64_t *read_left);
/* Checks that the token with the id `token` has `access` to every key of lease `id`, and returns
 * ERR_FORBIDDEN if not.  A `token` of 0 always passes.  The cost of the check is subtracted from
 * both the time budget `*work` and the transaction's read budget `*read_left`.  Returns
 * ERR_TOO_LARGE if `*read_left` becomes negative. */
MUST_CHECK enum err leases_authorize(struct statemachine *sm, uint64_t id, uint64_t token,
                                     enum auth_access access, uint64_t *work, int64_t *read_left);
/* Unbinds `key` from the lease `from`, and binds it to the lease `to`.  An id of 0 means no
 * lease. */
void leases_move(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to);
/* A callback for mvcc_undo, with the state machine as its `arg`.  It binds a key to its previous
 * lease again when a change is rolled back. */
lease_undo_fn leases_undo_move;
/* A callback for mvcc_undo, used when a restore rolls back committed revisions.  It binds a key to
 * its previous lease again, and recreates that lease if it has ended in the meantime. */
lease_undo_fn leases_undo_past_move;
/* Moves a key that is imported from etcd from the lease `from` to the lease `to`, like leases_move.
 * If `to` does not exist yet, creates a placeholder lease, which is removed with its last key.
 * Does not check LEASES_MAX. */
void leases_move_imported(struct statemachine *sm, struct slice key, uint64_t from, uint64_t to);
/* Creates a lease that is imported from etcd, with its full time to live.  The id may already exist
 * as a placeholder, a provisional lease that is removed with its last key.  The new lease then
 * replaces the placeholder.  Does not check LEASES_MAX. */
void leases_set_imported(struct statemachine *sm, const struct lease_info *info);
/* Turns every lease into a placeholder, which is a lease that is removed with its last key.  An
 * import calls this before it copies etcd's current leases. */
void leases_reset_imported(struct statemachine *sm);
/* Lists a page of at most `bytes_max` bytes of the keys that are bound to lease `id`.  Starts after
 * result->last if that is set, and otherwise after the key `after`.  Call it again until
 * result->complete is set. */
MUST_CHECK enum err leases_list_keys(struct statemachine *sm, uint64_t id, struct slice after,
                                     size_t bytes_max, struct list_result *result, uint64_t *work);
/* Removes own leases whose key is gone.  Call it after each command, and pass the number of the
 * command's operations.  The function removes at most that many leases plus a fixed number, so that
 * it takes little time, but keeps up with the commands. */
MUST_CHECK enum err leases_remove_unused(struct statemachine *sm, uint32_t n_ops, uint64_t *work);
/* Must be called after each applied entry.  Advances the lease clock. */
void leases_applied(struct statemachine *sm, uint64_t *work);
/* Returns true if an own lease has lost its key, and is not removed yet. */
bool leases_have_unused(const struct statemachine *sm);
/* Turns each placeholder that has exactly one key into an own lease, so that it takes no memory and
 * can be touched.  A restore calls this until it sets *done.  Early backups have such a placeholder
 * for each key with a time to live. */
MUST_CHECK enum err leases_convert_placeholders(struct statemachine *sm, uint64_t *work,
                                                bool *done);

#endif
