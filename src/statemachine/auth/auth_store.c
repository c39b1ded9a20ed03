/* auth_store.c - applies the commands that change roles and tokens, and stores their rows.
 *
 * All roles and tokens are kept in memory, and as rows of TABLE_AUTH.  Except in the row `c`, the
 * value of a row is the encoded command that would create it:
 *
 *   key                           value
 *   r<name of the role>           COMMAND_SET_ROLE
 *   t<id, 8 bytes, big-endian>    COMMAND_SET_TOKEN
 *   e                             COMMAND_EDIT_AUTH; present only while auth is enabled
 *   c                             the state's clock, 8 bytes, big-endian
 *
 * The clock changes with nearly every entry, so its row is written only once per flush to disk.
 * The state's checksum is still updated immediately on each change, because nodes may compare their
 * checksums between flushes. */
#include <statemachine/auth/auth_store.h>

#include <auth/auth.h>
#include <auth/role_edits.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/slice.h>
#include <statemachine/auth/auth_private.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/mvcc/write_buffer.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_private.h>
#include <storage/state_store.h>
#include <wire/checksum.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_program.h>

#include <stdlib.h>

enum { KEY_ROLE = 'r', KEY_TOKEN = 't', KEY_CLOCK = 'c', KEY_ENABLED = 'e' };
enum { AUTH_KEY_MAX = 1 + IDENTITY_NAME_MAX };

/* ---- rows */

static struct slice role_key(struct slice name, unsigned char out[AUTH_KEY_MAX])
{
    out[0] = KEY_ROLE;
    slice_copy(out + 1, name);
    return slice_of(out, 1 + name.size);
}

static struct slice token_key(uint64_t id, unsigned char out[AUTH_KEY_MAX])
{
    out[0] = KEY_TOKEN;
    big_endian_put(out + 1, id, 8);
    return slice_of(out, 9);
}

static uint64_t clock_row_checksum(const struct identities *all)
{
    unsigned char value[8];
    if (all->clock_ms == 0)
        return 0;
    big_endian_put(value, all->clock_ms, 8);
    return row_checksum(TABLE_AUTH, slice_of("c", 1), slice_of(value, sizeof value));
}

/* Adds a row to TABLE_AUTH.  If `key` already has a row, the caller must first call delete_row,
 * which removes the old row from the state's digest. */
static void put_row(struct statemachine *sm, struct slice key, struct slice row)
{
    sm->identities->rows_changed++;
    tables_replace(&sm->mvcc.tables, TABLE_AUTH, key, NO_ROW, row);
}

static void delete_row(struct statemachine *sm, struct slice key, const struct blob *old)
{
    sm->identities->rows_changed++;
    sm->identities->version++;
    tables_replace(&sm->mvcc.tables, TABLE_AUTH, key, blob_slice(old), NO_ROW);
}

void auth_store_save_clock(struct statemachine *sm)
{
    if (sm->identities->clock_ms != 0)
        big_endian_put(buffer_put(&sm->mvcc.tables.open, TABLE_AUTH, slice_of("c", 1), 8, false),
                       sm->identities->clock_ms, 8);
}

/* ---- the clock by which tokens expire */

/* Updates `next_expiry_ms`.  Call this whenever a token is stored, is deleted or expires. */
static void find_next_expiry(struct identities *all)
{
    const struct token *next = identities_first_to_expire(all, all->clock_ms);
    all->next_expiry_ms = next != NULL ? next->token.expires_ms : 0;
}

void auth_store_applied(struct statemachine *sm, const struct record *entry)
{
    struct identities *all = sm->identities;
    if (all->clock_ms == 0 && all->n_roles == 0 && all->n_tokens == 0)
        return;
    bool goes_back = entry->time_ms < all->clock_ms && entry->time_ms != 0 && record_is_step(entry);
    if (entry->time_ms <= all->clock_ms && !goes_back)
        return;
    sm->mvcc.tables.sum -= clock_row_checksum(all);
    all->clock_ms = entry->time_ms;
    sm->mvcc.tables.sum += clock_row_checksum(all);
    if (goes_back || (all->next_expiry_ms != 0 && all->next_expiry_ms <= all->clock_ms)) {
        all->version++;
        find_next_expiry(all);
    }
}

/* ---- accessors */

bool statemachine_has_identities(const struct statemachine *sm)
{
    return sm->identities->n_roles > 0 || sm->identities->n_tokens > 0;
}

bool statemachine_auth_enabled(const struct statemachine *sm)
{
    return sm->identities->enabled != NULL;
}

uint64_t statemachine_token_clock(const struct statemachine *sm)
{
    return sm->identities->clock_ms;
}

uint64_t statemachine_next_token_expiry(const struct statemachine *sm)
{
    return sm->identities->next_expiry_ms;
}

uint64_t statemachine_auth_version(const struct statemachine *sm)
{
    return sm->identities->version;
}

uint64_t statemachine_auth_changes(const struct statemachine *sm)
{
    return sm->identities->rows_changed;
}

const struct auth_token *statemachine_token(const struct statemachine *sm, uint64_t id)
{
    const struct token *token = identities_token(sm->identities, id);
    return token != NULL ? &token->token : NULL;
}

/* ---- commands */

static void drop_role(struct statemachine *sm, struct role *role)
{
    unsigned char key[AUTH_KEY_MAX];
    delete_row(sm, role_key(role->role.name, key), role->row);
    identities_remove_role(sm->identities, role);
}

static void drop_token(struct statemachine *sm, struct token *token)
{
    struct identities *all = sm->identities;
    unsigned char key[AUTH_KEY_MAX];
    delete_row(sm, token_key(token->token.id, key), token->row);
    if (all->observer != NULL)
        all->observer(all->observer_arg,
                      &(struct auth_limits){ .token = &token->token, .is_deleted = true });
    identities_remove_token(all, token);
}

static enum err set_role(struct statemachine *sm, struct slice row, struct kv_result *result)
{
    struct identities *all = sm->identities;
    struct auth_role role;
    unsigned char key[AUTH_KEY_MAX];
    bool valid = role_decode(row, &role);
    ASSERT(valid); /* command_decode has already validated these bytes. */
    struct role *old = identities_stored_role(all, role.name);
    if (old == NULL && all->n_roles == ROLES_MAX)
        return ERR_TOO_LARGE;
    *result = (struct kv_result){ .type = KV_SET, .created = old == NULL };
    if (old != NULL)
        drop_role(sm, old);
    identities_add_role(all, row);
    put_row(sm, role_key(role.name, key), row);
    for (struct token *token = NULL;
         (token = identities_next_with_role(all, role.name, token)) != NULL;)
        identity_reports_notify(all, &token->token);
    return OK;
}

static enum err edit_token(struct statemachine *sm, struct token *token,
                           const struct auth_edit *edit)
{
    struct auth_token edited = token->token;
    unsigned char key[AUTH_KEY_MAX];
    enum err err = auth_edit_token(&edited, edit);
    if (err != OK)
        return err;
    struct blob *row = command_encode_token(&edited);
    /* auth_edit_token has accepted the edit, so the token can still be encoded. */
    ASSERT(row != NULL);
    delete_row(sm, token_key(edited.id, key), token->row);
    identities_edit_token(sm->identities, token, blob_slice(row));
    put_row(sm, token_key(edited.id, key), blob_slice(row));
    blob_unref(row);
    identity_reports_notify(sm->identities, &token->token);
    return OK;
}

/* Returns true if the user or role `name` must not be removed.  While authentication is enabled,
 * the user "root" must keep the role "root", or no client could disable authentication again. */
static bool is_protected(const struct identities *all, struct slice name)
{
    return all->enabled != NULL && auth_name_is_root(name);
}

/* Deletes a role, and revokes it from all tokens.  Otherwise those tokens would gain the
 * permissions of any later role with the same name. */
static enum err delete_role(struct statemachine *sm, struct slice name, struct kv_result *result)
{
    struct identities *all = sm->identities;
    struct role *role = identities_stored_role(all, name);
    const struct auth_edit revoke = { .kind = EDIT_REVOKE_ROLE, .role = name };
    if (is_protected(all, name))
        return ERR_BAD_REQUEST;
    if (role == NULL)
        return ERR_NO_ROLE;
    for (struct token *token = NULL; (token = identities_next_with_role(all, name, token)) != NULL;)
        (void)edit_token(sm, token, &revoke);
    drop_role(sm, role);
    *result = (struct kv_result){ .type = KV_DELETE, .deleted = 1 };
    return OK;
}

static enum err set_token(struct statemachine *sm, struct slice row, uint64_t now_ms,
                          struct kv_result *result)
{
    struct identities *all = sm->identities;
    struct auth_token token;
    unsigned char key[AUTH_KEY_MAX];
    bool valid = token_decode(row, &token);
    ASSERT(valid);
    for (uint32_t i = 0; i < token.n_roles; i++)
        if (identities_role(all, token.roles[i]) == NULL)
            return ERR_NO_ROLE;
    *result = (struct kv_result){ .type = KV_SET, .created = true };
    struct token *old = identities_token(all, token.id);
    /* An identical token with this id means that the request was repeated, which is not an
     * error. */
    if (old != NULL)
        return slice_equal(blob_slice(old->row), row) ? OK : ERR_TOKEN_EXISTS;
    old = identities_token_named(all, token.name);
    if (old != NULL && !token_has_expired(&old->token, now_ms))
        return ERR_TOKEN_EXISTS;
    if (old != NULL)
        drop_token(sm, old);
    if (all->n_tokens == TOKENS_MAX) {
        /* Delete the token that expired first, to free a slot for the new one. */
        old = identities_first_to_expire(all, 0);
        if (old == NULL || !token_has_expired(&old->token, now_ms))
            return ERR_TOO_LARGE;
        drop_token(sm, old);
    }
    identity_reports_notify(all, &identities_add_token(all, row)->token);
    put_row(sm, token_key(token.id, key), row);
    find_next_expiry(all);
    return OK;
}

static enum err delete_token(struct statemachine *sm, struct slice name, struct kv_result *result)
{
    struct identities *all = sm->identities;
    struct token *token = identities_token_named(all, name);
    uint64_t id;
    if (token == NULL && text_read_id(name, &id))
        token = identities_token(all, id);
    if (token == NULL)
        return ERR_NO_TOKEN;
    if (is_protected(all, token->token.name))
        return ERR_BAD_REQUEST;
    drop_token(sm, token);
    find_next_expiry(all);
    *result = (struct kv_result){ .type = KV_DELETE, .deleted = 1 };
    return OK;
}

static enum err edit_user(struct statemachine *sm, const struct auth_edit *edit)
{
    struct identities *all = sm->identities;
    struct token *user = identities_token_named(all, edit->user);
    if (user == NULL)
        return ERR_NO_TOKEN;
    if (edit->kind == EDIT_GRANT_ROLE && identities_role(all, edit->role) == NULL)
        return ERR_NO_ROLE;
    if (edit->kind == EDIT_REVOKE_ROLE && is_protected(all, edit->user) &&
        is_protected(all, edit->role))
        return ERR_BAD_REQUEST;
    return edit_token(sm, user, edit);
}

static enum err edit_role(struct statemachine *sm, const struct auth_edit *edit,
                          struct kv_result *result)
{
    const struct role *old = identities_stored_role(sm->identities, edit->role);
    bool found = old != NULL;
    if (found && edit->kind == EDIT_ADD_ROLE)
        return ERR_CONDITION_FAILED;
    if (!found && edit->kind != EDIT_ADD_ROLE)
        return ERR_NO_ROLE;
    struct auth_role role = found ? old->role : (struct auth_role){ .name = edit->role };
    enum err err = found ? auth_edit_role(&role, edit) : OK;
    if (err != OK)
        return err;
    struct blob *row = command_encode_role(&role);
    ASSERT(row != NULL);
    err = set_role(sm, blob_slice(row), result);
    blob_unref(row);
    return err;
}

static enum err enable(struct statemachine *sm, struct slice row)
{
    struct identities *all = sm->identities;
    const struct token *root = identities_token_named(all, slice_text(AUTH_ROOT));
    if (root == NULL)
        return ERR_NO_TOKEN;
    if (!auth_has_role(&root->token, slice_text(AUTH_ROOT)))
        return ERR_CONDITION_FAILED;
    if (all->enabled != NULL)
        return OK;
    all->enabled = blob_copy(row);
    all->version++;
    put_row(sm, slice_text(AUTH_ENABLED_KEY), row);
    /* Ask for an immediate flush of the state.  Otherwise a crash could lose this change.  The
     * restarted node would then serve clients without authentication, until it learns from a leader
     * that this entry is committed. */
    sm->urgent = true;
    return OK;
}

static enum err apply_edit(struct statemachine *sm, struct slice bytes, struct kv_result *result)
{
    struct identities *all = sm->identities;
    struct auth_edit edit;
    bool valid = edit_decode(bytes, &edit);
    ASSERT(valid);
    *result = (struct kv_result){ .type = KV_SET };
    if (auth_edit_has_user(edit.kind))
        return edit_user(sm, &edit);
    if (auth_edit_has_role(edit.kind))
        return edit_role(sm, &edit, result);
    if (edit.kind == EDIT_ENABLE)
        return enable(sm, bytes);
    if (all->enabled != NULL)
        delete_row(sm, slice_text(AUTH_ENABLED_KEY), all->enabled);
    blob_unref(all->enabled);
    all->enabled = NULL;
    return OK;
}

void auth_store_apply(struct statemachine *sm, const struct record *entry,
                      const struct command *command, uint64_t *work, struct command_result *result)
{
    uint64_t changes_before = sm->identities->rows_changed;
    switch (command->type) {
    case COMMAND_SET_ROLE:
        result->err = set_role(sm, command->subject, result->results);
        break;
    case COMMAND_DELETE_ROLE:
        result->err = delete_role(sm, command->subject, result->results);
        break;
    case COMMAND_SET_TOKEN:
        result->err = set_token(sm, command->subject,
                                max_u64(sm->identities->clock_ms, entry->time_ms), result->results);
        break;
    case COMMAND_DELETE_TOKEN:
        result->err = delete_token(sm, command->subject, result->results);
        break;
    case COMMAND_EDIT_AUTH:
        result->err = apply_edit(sm, command->subject, result->results);
        break;
    /* The default case is COMMAND_TIME, which needs no work here.  It only carries a time stamp, so
     * that tokens expire even in an idle cluster.  auth_store_applied reads every entry's time
     * stamp. */
    default:
        return;
    }
    result->n = result->err == OK ? 1 : 0;
    uint64_t changed_rows = sm->identities->rows_changed - changes_before;
    work_spend(work, WORK_RECORD * (1 + changed_rows) + command->subject.size / WORK_BUFFER_BYTES);
}

/* ---- loading and freeing */

static enum err load_one(void *arg, struct slice key, struct slice value)
{
    struct identities *all = arg;
    unsigned char wanted[AUTH_KEY_MAX];
    struct auth_role role;
    struct auth_token token;
    struct auth_edit edit;
    bool valid = false;
    switch (*(const char *)key.data) {
    case KEY_ROLE:
        valid = role_decode(value, &role) && slice_equal(key, role_key(role.name, wanted)) &&
                all->n_roles < ROLES_MAX;
        if (valid)
            identities_add_role(all, value);
        break;
    case KEY_TOKEN:
        valid = token_decode(value, &token) && slice_equal(key, token_key(token.id, wanted)) &&
                all->n_tokens < TOKENS_MAX && identities_token_named(all, token.name) == NULL;
        if (valid)
            identities_add_token(all, value);
        break;
    case KEY_ENABLED:
        valid = key.size == 1 && edit_decode(value, &edit) && edit.kind == EDIT_ENABLE;
        if (valid)
            all->enabled = blob_copy(value);
        break;
    case KEY_CLOCK:
        valid = key.size == 1 && value.size == 8;
        if (valid)
            all->clock_ms = big_endian_get(value.data, 8);
        break;
    }
    return valid ? OK : ERR_CORRUPT;
}

enum err auth_store_load(struct statemachine *sm)
{
    sm->identities = memory_new(sizeof *sm->identities);
    enum err err = tables_for_each(&sm->mvcc.tables, TABLE_AUTH, load_one, sm->identities);
    find_next_expiry(sm->identities);
    return err;
}

void auth_store_fini(struct statemachine *sm)
{
    struct identities *all = sm->identities;
    if (all == NULL)
        return;
    while (all->n_tokens > 0)
        identities_remove_token(all, RB_ROOT(&all->tokens));
    while (all->n_roles > 0)
        identities_remove_role(all, RB_ROOT(&all->roles));
    blob_unref(all->enabled);
    free(all);
}
