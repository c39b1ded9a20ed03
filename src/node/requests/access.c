/* access.c - checks the permissions of client requests against the roles and tokens that this node
 * has applied.
 *
 * This node's state may lag. For example, it may lack a token that was just created through another
 * node. So before a request is denied, the node catches up with the leader and checks again. A
 * write is checked once more when it is applied, on every node. */
#include <node/requests/access.h>

#include <auth/auth.h>
#include <auth/missing_permission.h>
#include <auth/permission_checks.h>
#include <base/blob.h>
#include <base/limits.h>
#include <base/panic.h>
#include <node/lock_turn.h> /* for op->turn */
#include <node/replication/cluster_clock.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_import.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_reads.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>
#include <wire/command/command_header.h>
#include <wire/command/command_program.h>
#include <wire/command/command_quota.h>
#include <wire/kv.h>

#include <stdio.h>
#include <string.h>

/* ---- which permissions a request needs */

static uint32_t areas_of(const struct op *op)
{
    uint32_t areas = op->need.areas;
    if (op->type == OP_CHANGE)
        areas |= AREA_MEMBERS;
    if (op->type == OP_BACKUP_OPEN || op->type == OP_BACKUP_READ || op->type == OP_ENTRIES)
        areas |= AREA_BACKUP;
    if (op->type == OP_DEFRAG)
        areas |= AREA_OPERATE;
    if (op->type == OP_AUTH_LIST && !op->auth.own)
        areas |= AREA_AUTH;
    return areas;
}

static bool is_trusted(const struct op *op)
{
    return op->credential.kind == CREDENTIAL_ROOT || op->credential.kind == CREDENTIAL_NODE;
}

static bool needs_identity(const struct op *op)
{
    return op->need.identity || areas_of(op) != 0 || op_is_write(op) || op_waits_for_change(op) ||
           (op_is_read(op) && op->type != OP_BARRIER);
}

/* ---- permission checks */

static enum err authorize_key(const struct auth_rights *rights, struct slice key, char *missing)
{
    if (auth_allows_key(rights, ACCESS_READ, key))
        return OK;
    auth_describe_key(ACCESS_READ, key, missing);
    return ERR_FORBIDDEN;
}

static enum err authorize_range(const struct auth_rights *rights, struct slice lower,
                                struct slice upper, char *missing)
{
    if (auth_allows_range(rights, ACCESS_READ, lower, upper))
        return OK;
    auth_describe_range(ACCESS_READ, lower, upper, missing);
    return ERR_FORBIDDEN;
}

static enum err authorize_keys(const struct auth_rights *rights, const struct op *op, char *missing)
{
    unsigned char buf[KEY_SIZE_MAX];
    struct slice lower, upper;
    if (op->type == OP_GET)
        return authorize_key(rights, op->get.key, missing);
    if (op->type == OP_HISTORY && op->history.query.key.size > 0)
        return authorize_key(rights, op->history.query.key, missing);
    if (op->type == OP_HISTORY) {
        const struct history_query *query = &op->history.query;
        lower = query->start;
        upper = query->end;
        slice_narrow(&lower, &upper, query->prefix, slice_prefix_end(query->prefix, buf));
        return authorize_range(rights, lower, upper, missing);
    }
    if (op->type == OP_LIST) {
        list_query_range(&op->list.query, buf, &lower, &upper);
        unsigned char part[KEY_SIZE_MAX + 1];
        /* A list request with a delimiter leaves out the keys that the client may not read
         * (queries.c).  So the client only needs read permission for some part of the range. */
        if (op->list.query.delimiter.size > 0 &&
            auth_narrow_to_readable(rights, false, part, &lower, &upper))
            return OK;
        return authorize_range(rights, lower, upper, missing);
    }
    if (op->type == OP_LOCK_TURN)
        return authorize_range(rights, op->turn->prefix, slice_prefix_end(op->turn->prefix, buf),
                               missing);
    if (op->type == OP_WATCH)
        return authorize_range(rights, op->watch.cursor->lower, op->watch.cursor->upper, missing);
    return OK;
}

/* Checks that the client may read every key in the page that an OP_LEASE_GET has collected.  This
 * function is also called before the request has read any keys.  The page is still empty then, so
 * the check passes. */
static enum err authorize_lease(const struct auth_rights *rights, const struct op *op,
                                char *missing)
{
    struct kv_item item;
    for (size_t at = 0; encoded_items_next(&op->lease.keys.items, &at, &item);) {
        if (auth_allows_key(rights, ACCESS_READ, item.key))
            continue;
        snprintf(missing, MISSING_PERMISSION_MAX + 1, "read on all keys of the lease");
        return ERR_FORBIDDEN;
    }
    return OK;
}

/* A browser's watch cookie carries a token in encrypted ("sealed") form.  This function decrypts
 * it, which needs the token's record from the replicated state.  A node that lags may not have the
 * record yet.  `credential` then stays sealed, and the client counts as unauthenticated for now. */
static void unseal(struct node *node, struct credential *credential)
{
    const struct auth_token *stored = statemachine_token(node->sm, credential->id);
    if (stored != NULL && node->host.unseal != NULL)
        node->host.unseal(node->host.arg, credential, stored);
}

static enum err check_permissions(struct node *node, struct op *op)
{
    struct auth_identity identity;
    struct credential *credential = &op->credential;
    if (op->why != NULL) /* An earlier check of this request may have left a message. */
        op_set_why(op, NULL);
    if (credential->kind == CREDENTIAL_NODE)
        return OK;
    if (credential->kind == CREDENTIAL_UNCHECKED)
        return node->auth_enabled && needs_identity(op) ? ERR_UNAUTHENTICATED : OK;
    if (credential->kind == CREDENTIAL_ROOT) {
        bool is_valid =
            node->host.is_root == NULL || node->host.is_root(node->host.arg, credential);
        return is_valid ? OK : ERR_UNAUTHENTICATED;
    }
    if (credential->sealed != NULL)
        unseal(node, credential);
    if (credential->kind == CREDENTIAL_NONE || credential->sealed != NULL ||
        !statemachine_identify(node->sm, credential, &identity))
        return needs_identity(op) ? ERR_UNAUTHENTICATED : OK;
    *(char *)slice_copy(credential->name, identity.token->name) = '\0';
    credential->id = identity.token->id;
    memcpy(credential->salt, identity.token->salt, sizeof credential->salt);
    bool needs_password = credential->kind == CREDENTIAL_TOKEN && !credential->is_confirmed;
    credential->generation = needs_password ? identity.token->generation : GENERATION_ANY;
    op->identity = credential->name;

    char missing[MISSING_PERMISSION_MAX + 1];
    uint32_t areas = areas_of(op);
    enum err err = OK;
    if (!auth_allows_areas(&identity.rights, areas)) {
        auth_describe_areas(areas, missing);
        err = ERR_FORBIDDEN;
    } else if (op->type == OP_LEASE_GET) {
        err = authorize_lease(&identity.rights, op, missing);
    } else {
        err = authorize_keys(&identity.rights, op, missing);
    }
    if (err != OK)
        op_set_why(op, missing);
    return err;
}

/* Whether the request reads or writes keys or leases. Such requests are refused during an import,
 * because clients must not see half of the imported data. */
static bool uses_keys(const struct op *op)
{
    if (op_is_write(op))
        return command_uses_keys(blob_slice(op->write.command));
    return op_waits_for_change(op) ||
           (op_is_read(op) && op->type != OP_BARRIER && op->type != OP_AUTH_LIST &&
            op->type != OP_QUOTA_LIST && op->type != OP_ENTRIES);
}

enum err access_check(struct node *node, struct op *op)
{
    enum err err = check_permissions(node, op);
    return err == OK && statemachine_is_importing(node->sm) && uses_keys(op) ? ERR_IMPORTING : err;
}

/* ---- writes */

/* Whether the request is a write that uses a feature of a newer cluster version than the one in
 * effect. Returns false for a malformed command, which the leader will reject. */
static bool needs_higher_version(const struct node *node, const struct op *op)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    uint16_t version = statemachine_version(node->sm);
    struct command command;
    return version < cluster_version_supported() && op_is_write(op) &&
           command_decode(blob_slice(op->write.command), ops, &command) == OK &&
           command.version > version;
}

/* Checks a request that has not started yet. If it is a permitted write, adds the client's token id
 * to the command, so that every node can check the permissions again when applying the command. */
static enum err authorize(struct node *node, struct op *op)
{
    enum err err = access_check(node, op);
    if (err == OK && needs_higher_version(node, op))
        return ERR_NOT_FINALIZED;
    if (err != OK || !op_is_write(op) || op->credential.kind == CREDENTIAL_UNCHECKED)
        return err;
    struct blob *plain = op->write.command;
    if (op->credential.kind == CREDENTIAL_ROOT &&
        version_rules(statemachine_version(node->sm))->records_authors)
        op->write.command = command_encode_as_root(blob_slice(plain));
    else
        op->write.command = command_encode_as_user(is_trusted(op) ? 0 : op->credential.id,
                                                   op->credential.generation, blob_slice(plain));
    blob_unref(plain);
    return OK;
}

void access_explain(struct op *op, uint32_t failed_op)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    if (command_decode(blob_slice(op->write.command), ops, &command) != OK)
        return;
    char missing[MISSING_PERMISSION_MAX + 1];
    const struct kv_op *failed = &ops[failed_op];
    bool reverts = failed_op < command.n && failed->type == KV_REVERT;
    enum auth_access access = kv_op_writes(failed) || reverts ? ACCESS_WRITE : ACCESS_READ;
    if (command.type == COMMAND_END_LEASE)
        snprintf(missing, sizeof missing, "write on all keys of the lease");
    else if (command.type == COMMAND_IMPORT)
        auth_describe_prefix(ACCESS_WRITE, slice_text(""), missing);
    else if (command.type == COMMAND_BACKUP_VERIFIED)
        auth_describe_areas(AREA_BACKUP, missing);
    else if (command_needs_operate(command.type))
        auth_describe_areas(AREA_OPERATE, missing);
    else if (command.type != COMMAND_PROGRAM)
        auth_describe_areas(AREA_AUTH, missing);
    else if (failed_op >= command.n)
        return;
    else if (failed->scope == SCOPE_RANGE)
        auth_describe_range(access, failed->key, failed->end, missing);
    else if (failed->scope == SCOPE_PREFIX)
        auth_describe_prefix(access, failed->key, missing);
    else
        auth_describe_key(access, failed->key, missing);
    bool binds = failed_op < command.n && failed->lease != 0 && failed->ttl_ms == 0;
    bool pops = failed_op < command.n && failed->type == KV_POP;
    char all[MISSING_PERMISSION_MAX + 96];
    snprintf(all, sizeof all, "%s%s%s%s", reverts || pops ? "read and " : "", missing,
             pops && failed->to.size > 0 ? " and on the prefix of its claims" : "",
             binds ? " and on all keys of the lease" : "");
    op_set_why(op, all);
}

/* ---- checking a newly submitted request */

static enum access refuse(struct op *op, enum err err)
{
    op->err = err;
    return ACCESS_REFUSED;
}

/* This node has denied `op`, but its state may be outdated.  Returns true if `op` can fail at once,
 * and false if the node should catch up with the leader and check again. */
static bool is_denial_final(struct node *node, const struct op *op)
{
    bool reads = op_is_read(op);
    /* A stale read must be answered without a leader too.  It may be served from any state that has
     * reached `min_revision`, so it may then also be denied on the basis of that state. */
    if (reads && op->read.consistency == CONSISTENCY_STALE && node->leader == 0)
        return op->read.min_revision <= statemachine_revision(node->sm);
    /* An invalid root token stays invalid after catching up, because that token is not in the log.
     * But during an import from etcd, a valid root token is denied access to keys too, and catching
     * up may show that the import has ended. */
    if (op->credential.kind == CREDENTIAL_ROOT && !statemachine_is_importing(node->sm))
        return true;
    bool supports_recheck =
        reads || op_is_write(op) || op_waits_for_change(op) || op->type == OP_CHANGE;
    return !supports_recheck;
}

/* Returns true if the client's permission for the membership change `op` may already be revoked, by
 * a log entry that this node has not seen or applied yet.  This is a guess from the kind of
 * credential.  The log is not examined. */
static bool may_lose_permission(struct node *node, const struct op *op)
{
    bool is_auth_off = op->credential.kind == CREDENTIAL_UNCHECKED;
    /* Authentication is off in this node's state, but an unapplied entry could turn it on.  Assume
     * so only if someone has prepared for that by creating identities (roles or tokens).  A wrong
     * guess is safe: once authentication is on, the leader itself refuses a membership change that
     * has no credentials (change_requests.c). */
    if (is_auth_off)
        return statemachine_has_identities(node->sm);
    return !is_trusted(op);
}

enum access access_submit(struct node *node, struct op *op)
{
    enum credential_kind kind = op->credential.kind;
    /* A stream that its token's end cuts off has not sent the token again. */
    bool was_accepted =
        op->credential.is_confirmed || (op->identity != NULL && *op->identity != '\0');
    op->identity = kind == CREDENTIAL_ROOT ? AUTH_ROOT : "";
    /* Closing a backup must succeed even if the client has lost the permission since it opened the
     * backup.  Otherwise the backup's snapshot would stay open. */
    if (op->type == OP_BACKUP_CLOSE)
        return ACCESS_GRANTED;
    if (kind == CREDENTIAL_NONE && needs_identity(op))
        return refuse(op, ERR_UNAUTHENTICATED);
    enum err err = authorize(node, op);
    if (err == ERR_UNAUTHENTICATED && !was_accepted)
        statemachine_note_refusal(node->sm, &op->credential, cluster_clock_now(node));
    /* Unlike a write, a membership change (OP_CHANGE) gets no second permission check when it is
     * applied.  So if this node's copy of the permissions may be outdated, catch up with the leader
     * before allowing the change. */
    bool must_catch_up_first = op->type == OP_CHANGE && may_lose_permission(node, op);
    if (err == OK)
        return must_catch_up_first ? ACCESS_LATER : ACCESS_GRANTED;
    /* ERR_NOT_FINALIZED means that the request needs a newer cluster version.  An entry that this
     * node has not applied yet may already have raised the version, so check again after catching
     * up. */
    if (err == ERR_NOT_FINALIZED)
        return ACCESS_LATER;
    return is_denial_final(node, op) ? refuse(op, err) : ACCESS_RECHECK;
}

bool access_admit(struct node *node, struct op *op)
{
    op->err = authorize(node, op);
    return op->err == OK;
}

static bool has_full_access(const struct op *op)
{
    return op->credential.kind == CREDENTIAL_UNCHECKED || is_trusted(op);
}

bool access_may_operate(struct node *node, const struct op *op)
{
    struct auth_identity identity;
    return has_full_access(op) || (statemachine_identify(node->sm, &op->credential, &identity) &&
                                   auth_allows_areas(&identity.rights, AREA_OPERATE));
}

bool access_shows_quota(const struct op *op, const struct auth_identity *identity,
                        struct slice prefix)
{
    if (identity == NULL)
        return has_full_access(op);
    return auth_allows_areas(&identity->rights, AREA_OPERATE) ||
           auth_allows_prefix(&identity->rights, ACCESS_READ, prefix);
}

void access_hide_quota(struct node *node, struct op *op)
{
    struct auth_identity identity;
    if (op_write_result(op) == NULL)
        return;
    ASSERT(op->write.result == &op->write.stored);
    struct quota_info *quota = &op->write.stored.failed_quota;
    bool is_identified = statemachine_identify(node->sm, &op->credential, &identity);
    if (!access_shows_quota(op, is_identified ? &identity : NULL, quota->prefix))
        *quota = (struct quota_info){ 0 };
}
