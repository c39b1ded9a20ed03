/* access_checks.c - authenticates clients, and checks the permissions of their commands. */
#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <base/arithmetic.h>
#include <base/err.h>
#include <base/slice.h>
#include <statemachine/auth/auth_private.h>
#include <statemachine/auth/auth_store.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_private.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>

/* Returns the token that `credential` proves, even if it has expired, or NULL. */
static inline struct token *proven_token(struct identities *all,
                                         const struct credential *credential)
{
    static const struct token no_token;
    struct slice name = slice_text(credential->name);
    struct token *token;
    bool valid;
    if (credential->kind == CREDENTIAL_CERTIFICATE) {
        token = identities_token_named(all, name);
        valid = token != NULL && (token->token.certificate || token->token.generation != 0);
    } else {
        token = identities_token(all, credential->id);
        /* Compare the secrets even if the token is unknown, so that the response time does not
         * reveal which token ids exist. */
        const struct auth_token *stored = token != NULL ? &token->token : &no_token.token;
        bool is_secret_right = auth_same_digest(stored->digest, credential->digest);
        bool is_name_right = name.size == 0 || slice_equal(name, stored->name);
        bool uses_secret = credential->kind == CREDENTIAL_TOKEN && !stored->certificate;
        valid = token != NULL && uses_secret && is_name_right &&
                (is_secret_right || credential->is_confirmed);
    }
    return valid ? token : NULL;
}

bool statemachine_identify(const struct statemachine *sm, const struct credential *credential,
                           struct auth_identity *out)
{
    struct identities *all = sm->identities;
    struct token *token = proven_token(all, credential);
    if (token == NULL || token_has_expired(&token->token, all->clock_ms))
        return false;
    *out = (struct auth_identity){ &token->token, *identities_rights(all, token) };
    return true;
}

void statemachine_note_refusal(struct statemachine *sm, const struct credential *credential,
                               uint64_t now_ms)
{
    struct token *token = proven_token(sm->identities, credential);
    if (token != NULL && token_has_expired(&token->token, sm->identities->clock_ms))
        token->sent_ms = now_ms;
}

void auth_store_rights(const struct statemachine *sm, uint64_t token, struct auth_rights *out)
{
    struct token *found = identities_token(sm->identities, token);
    *out = found != NULL ? *identities_rights(sm->identities, found) : (struct auth_rights){ 0 };
}

bool statemachine_token_is_valid(const struct statemachine *sm, const struct command *command)
{
    struct identities *all = sm->identities;
    if (command->as == 0)
        return all->enabled == NULL || command->vouched || command->type == COMMAND_ANNOUNCE ||
               command->type == COMMAND_TIME;
    const struct token *token = identities_token(all, command->as);
    if (token == NULL || token_has_expired(&token->token, all->clock_ms))
        return false;
    return command->generation == GENERATION_ANY || command->generation == token->token.generation;
}

static bool may_access(const struct auth_rights *rights, enum auth_access access,
                       const struct kv_op *op)
{
    if (op->scope == SCOPE_KEY)
        return auth_allows_key(rights, access, op->key);
    return op->scope == SCOPE_PREFIX ? auth_allows_prefix(rights, access, op->key)
                                     : auth_allows_range(rights, access, op->key, op->end);
}

static bool may_op(const struct auth_rights *rights, const struct kv_op *op)
{
    /* The dry run of a KV_REVERT writes nothing, but needs write access too, so that the dry run is
     * refused whenever the real revert would be. */
    bool writes = kv_op_writes(op) || op->type == KV_REVERT;
    if (op->type == KV_SKIP)
        return true;
    if (op->type == KV_POP && op->to.size > 0 &&
        !may_op(rights, &(struct kv_op){ .type = KV_POP, .scope = SCOPE_PREFIX, .key = op->to }))
        return false;
    bool reveals_data = op->type == KV_ADD || op->type == KV_POP || op->type == KV_REVERT ||
                        op->condition != CONDITION_NONE;
    if (reveals_data && !may_access(rights, ACCESS_READ, op))
        return false;
    return may_access(rights, writes ? ACCESS_WRITE : ACCESS_READ, op);
}

/* Checks the permissions for every operation of a transaction, including its conditions and both of
 * its branches.  If only the branch that runs were checked, success or refusal would reveal the
 * outcome of the conditions. */
static enum err authorize_program(const struct auth_rights *rights, const struct command *command,
                                  uint32_t *failed_op)
{
    for (uint32_t i = 0; i < command->n; i++) {
        if (may_op(rights, &command->ops[i]))
            continue;
        *failed_op = i;
        return ERR_FORBIDDEN;
    }
    return OK;
}

bool statemachine_permits(const struct statemachine *sm, const struct command *command)
{
    uint32_t failed_op;
    return statemachine_token_is_valid(sm, command) &&
           (command->as == 0 || auth_store_authorize(sm, 0, command, &failed_op) == OK);
}

enum err auth_store_authorize(const struct statemachine *sm, uint64_t time_ms,
                              const struct command *command, uint32_t *failed_op)
{
    struct identities *all = sm->identities;
    struct token *token = identities_token(all, command->as);
    if (token == NULL || token_has_expired(&token->token, max_u64(all->clock_ms, time_ms)))
        return ERR_UNAUTHENTICATED;
    const struct auth_rights *rights = identities_rights(all, token);
    if (command->type == COMMAND_SET_LEASE || command->type == COMMAND_END_LEASE)
        return OK;
    if (command->type == COMMAND_JUMP || command->type == COMMAND_LIMITS)
        return ERR_FORBIDDEN;
    if (command->type == COMMAND_BACKUP_VERIFIED)
        return auth_allows_areas(rights, AREA_BACKUP) ? OK : ERR_FORBIDDEN;
    if (command->type == COMMAND_IMPORT) {
        bool may_write_all_keys = auth_allows_prefix(rights, ACCESS_WRITE, NO_ROW);
        return auth_allows_areas(rights, AREA_OPERATE) && may_write_all_keys ? OK : ERR_FORBIDDEN;
    }
    if (command_needs_operate(command->type))
        return auth_allows_areas(rights, AREA_OPERATE) ? OK : ERR_FORBIDDEN;
    if (command->type != COMMAND_PROGRAM)
        return auth_allows_areas(rights, AREA_AUTH) ? OK : ERR_FORBIDDEN;
    return authorize_program(rights, command, failed_op);
}
