/* auth_store.c - stores the roles and tokens, authenticates clients, and checks the permissions of
 * commands.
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
 * The state's clock is the latest time stamp among the applied entries.  It determines when tokens
 * expire.
 *
 * The clock changes with nearly every entry, so its row is written only once per flush to disk.
 * The state's checksum is still updated immediately on each change, because nodes may compare their
 * checksums between flushes. */
#include <statemachine/auth/auth_store.h>

#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <auth/role_edits.h>
#include <auth/token_expiry.h>
#include <base/arithmetic.h>
#include <base/blob.h>
#include <base/budget.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/panic.h>
#include <base/rb_tree.h>
#include <base/slice.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/mvcc/work.h>
#include <statemachine/mvcc/write_buffer.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_auth.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <storage/state_store.h>
#include <wire/checksum.h>
#include <wire/cluster_version.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_program.h>

#include <stdlib.h>
#include <string.h>

struct role {
    struct blob *row;
    struct auth_role role; /* Decoded from `row`.  The strings in `role` point into `row`. */
};

/* Says that a token has the role with this name.  `role` points into the token's row. */
struct grant {
    RB_ENTRY(grant) link;
    struct slice role;
    uint64_t token_id;
};

struct token {
    struct blob *row;
    struct auth_token token;
    RB_ENTRY(token) by_expiry;
    struct grant *grants; /* One for each of the token's roles. */
    /* True once rights_of has computed `rights`, which it does on first use. */
    bool has_rights;
    /* The combined permissions of the token's roles.  `rights` points into the memory of those
     * roles. */
    struct auth_rights rights;
    uint64_t sent_ms; /* See statemachine_note_refusal. */
};

struct identities {
    uint32_t n_roles, n_tokens;
    struct role *roles[ROLES_MAX];    /* The roles are sorted by name. */
    struct token *tokens[TOKENS_MAX]; /* The tokens are sorted by id. */
    struct token *by_name[TOKENS_MAX];
    RB_HEAD(expiry_tree, token) by_expiry; /* Sorted by `expires_ms`, and then by id. */
    RB_HEAD(grant_tree, grant) grants;     /* Sorted by role, and then by the token's id. */
    /* The stored command that enabled authentication, or NULL while it is not enabled. */
    struct blob *enabled;
    /* `clock_ms` stays 0 until the first role or token is created.  `next_expiry_ms` is the time at
     * which the next token expires, or 0 if no token will expire. */
    uint64_t clock_ms, next_expiry_ms;
    /* The value of statemachine_auth_version.  It restarts from 0 when the roles and tokens are
     * loaded from the store. */
    uint64_t version;
    uint64_t rows_changed; /* A running total, by which commands are charged for their work. */
    identity_fn *observer; /* May be NULL. */
    void *observer_arg;
};

enum { KEY_ROLE = 'r', KEY_TOKEN = 't', KEY_CLOCK = 'c', KEY_ENABLED = 'e' };
enum { AUTH_KEY_MAX = 1 + IDENTITY_NAME_MAX };

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_expiries(const struct token *a, const struct token *b)
{
    int order = compare_numbers(a->token.expires_ms, b->token.expires_ms);
    return order != 0 ? order : compare_numbers(a->token.id, b->token.id);
}

static int compare_grants(const struct grant *a, const struct grant *b)
{
    int order = slice_compare(a->role, b->role);
    return order != 0 ? order : compare_numbers(a->token_id, b->token_id);
}

RB_GENERATE_PRIVATE(expiry_tree, token, by_expiry, compare_expiries)
RB_GENERATE_PRIVATE(grant_tree, grant, link, compare_grants)

/* ---- rows */

static struct slice role_key(struct slice name, unsigned char out[AUTH_KEY_MAX])
{
    out[0] = KEY_ROLE;
    memcpy(out + 1, name.data, name.size);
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

/* ---- lookups
 *
 * Each ..._index function searches a sorted array.  It returns the index of the match, or if *found
 * is false, the index at which to insert. */

static uint32_t role_index(const struct identities *all, struct slice name, bool *found)
{
    uint32_t low = 0, high = all->n_roles;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (slice_compare(all->roles[middle]->role.name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *found = high < all->n_roles && slice_equal(all->roles[high]->role.name, name);
    return high;
}

static uint32_t token_index(const struct identities *all, uint64_t id, bool *found)
{
    uint32_t low = 0, high = all->n_tokens;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (all->tokens[middle]->token.id < id)
            low = middle + 1;
        else
            high = middle;
    }
    *found = high < all->n_tokens && all->tokens[high]->token.id == id;
    return high;
}

static uint32_t name_index(const struct identities *all, struct slice name, bool *found)
{
    uint32_t low = 0, high = all->n_tokens;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (slice_compare(all->by_name[middle]->token.name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *found = high < all->n_tokens && slice_equal(all->by_name[high]->token.name, name);
    return high;
}

static struct token *token_by_id(const struct identities *all, uint64_t id)
{
    bool found;
    uint32_t i = token_index(all, id, &found);
    return found ? all->tokens[i] : NULL;
}

static struct token *token_by_name(const struct identities *all, struct slice name)
{
    bool found;
    uint32_t i = name_index(all, name, &found);
    return found ? all->by_name[i] : NULL;
}

static const struct auth_role *find_role(const struct identities *all, struct slice name)
{
    bool found;
    uint32_t i = role_index(all, name, &found);
    if (auth_name_is_root(name))
        return auth_root_role();
    return found ? &all->roles[i]->role : NULL;
}

/* Returns the token that follows `after` among those that have `role`, or NULL.  If `after` is
 * NULL, returns the first. */
static struct token *next_with_role(struct identities *all, struct slice role,
                                    const struct token *after)
{
    struct grant from = { .role = role, .token_id = after != NULL ? after->token.id : 0 };
    struct grant *grant = RB_NFIND(grant_tree, &all->grants, &from);
    if (grant != NULL && after != NULL && compare_grants(grant, &from) == 0)
        grant = RB_NEXT(grant_tree, &all->grants, grant);
    return grant != NULL && slice_equal(grant->role, role) ? token_by_id(all, grant->token_id)
                                                           : NULL;
}

/* Returns the first token to expire after `time_ms`, or NULL. */
static struct token *first_to_expire(struct identities *all, uint64_t time_ms)
{
    struct token from = { .token.expires_ms = time_ms + 1 };
    return time_ms < UINT64_MAX ? RB_NFIND(expiry_tree, &all->by_expiry, &from) : NULL;
}

/* ---- the clock by which tokens expire */

static bool has_expired(const struct auth_token *token, uint64_t now_ms)
{
    return token->expires_ms != 0 && token->expires_ms <= now_ms;
}

/* Updates `next_expiry_ms`.  Call this whenever a token is stored, is deleted or expires. */
static void find_next_expiry(struct identities *all)
{
    const struct token *next = first_to_expire(all, all->clock_ms);
    all->next_expiry_ms = next != NULL ? next->token.expires_ms : 0;
}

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

/* Results of log entries depend on which tokens get the same number.  The sum makes the order of
 * the roles irrelevant. */
static uint64_t team_of_token(const struct auth_token *token)
{
    uint64_t team = 0;
    for (uint32_t i = 0; i < token->n_roles; i++)
        team += checksum(0, token->roles[i]);
    return team;
}

uint64_t statemachine_team(const struct statemachine *sm, uint64_t client)
{
    /* A budget's number for a client hides the highest bit of the token's id. */
    const struct token *token = token_by_id(sm->identities, client | CLIENT_AUTHENTICATED_BIT);
    if (token == NULL)
        token = token_by_id(sm->identities, client & ~CLIENT_AUTHENTICATED_BIT);
    return token != NULL ? team_of_token(&token->token) : 0;
}

static bool counts_by_team(const struct statemachine *sm)
{
    return version_rules(statemachine_version(sm))->budgets_have_teams;
}

static uint64_t replicated_team_of(void *sm, uint64_t client)
{
    return counts_by_team(sm) ? statemachine_team(sm, client) : 0;
}

static uint64_t replicated_teams_version(void *sm)
{
    return counts_by_team(sm) ? 1 + statemachine_auth_changes(sm) : 0;
}

void auth_store_init_budget(struct statemachine *sm, struct budget *budget, uint64_t limit)
{
    budget_init(budget, limit);
    budget->teams = (struct budget_teams){ replicated_team_of, replicated_teams_version, sm };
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

/* ---- the observer */

static void report_limits(const struct identities *all, const struct auth_token *token)
{
    if (all->observer == NULL)
        return;
    struct auth_limits limits = { .token = token, .team = team_of_token(token) };
    const struct auth_role **highest = limits.roles;
    for (uint32_t i = 0; i < token->n_roles; i++) {
        const struct auth_role *role = find_role(all, token->roles[i]);
        for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++)
            if (role->limits[rate] > (highest[rate] != NULL ? highest[rate]->limits[rate] : 0))
                highest[rate] = role;
    }
    all->observer(all->observer_arg, &limits);
}

void statemachine_observe_identities(struct statemachine *sm, identity_fn *fn, void *arg)
{
    struct identities *all = sm->identities;
    all->observer = fn;
    all->observer_arg = arg;
    for (uint32_t i = 0; i < all->n_tokens; i++)
        report_limits(all, &all->tokens[i]->token);
}

/* ---- the roles and tokens in memory */

static void free_role(struct role *role)
{
    blob_unref(role->row);
    free(role);
}

/* Discards the token's cached permissions, which point into its roles.  Must be called
 * before one of those roles is freed, and when the token's list of roles changes. */
static void forget_rights(struct token *token)
{
    auth_rights_fini(&token->rights);
    token->has_rights = false;
}

static void forget_rights_from_role(struct identities *all, struct slice role)
{
    for (struct token *token = NULL; (token = next_with_role(all, role, token)) != NULL;)
        forget_rights(token);
}

static void add_grants(struct identities *all, struct token *token)
{
    const struct auth_token *stored = &token->token;
    token->grants =
        stored->n_roles > 0 ? memory_new_array(stored->n_roles, sizeof *token->grants) : NULL;
    for (uint32_t i = 0; i < stored->n_roles; i++) {
        token->grants[i] = (struct grant){ .role = stored->roles[i], .token_id = stored->id };
        const struct grant *same = RB_INSERT(grant_tree, &all->grants, &token->grants[i]);
        ASSERT(same == NULL); /* token_decode refuses a role that is listed twice. */
    }
}

static void remove_grants(struct identities *all, struct token *token)
{
    for (uint32_t i = 0; i < token->token.n_roles; i++)
        RB_REMOVE(grant_tree, &all->grants, &token->grants[i]);
    free(token->grants);
    token->grants = NULL;
}

static void free_token(struct token *token)
{
    forget_rights(token);
    blob_unref(token->row);
    free(token->grants);
    free(token);
}

/* Decodes the role in `row`, and adds or replaces it in memory.  Returns false if the row is
 * invalid, or if the role is new and ROLES_MAX roles exist already. */
static bool keep_role(struct identities *all, struct slice row)
{
    struct role *role = memory_new(sizeof *role);
    bool found = false;
    role->row = blob_copy(row);
    bool valid = role_decode(blob_slice(role->row), &role->role);
    uint32_t i = valid ? role_index(all, role->role.name, &found) : 0;
    if (!valid || (!found && all->n_roles == ROLES_MAX)) {
        free_role(role);
        return false;
    }
    if (found) {
        forget_rights_from_role(all, role->role.name);
        free_role(all->roles[i]);
    } else {
        memmove(&all->roles[i + 1], &all->roles[i], (all->n_roles - i) * sizeof all->roles[0]);
        all->n_roles++;
    }
    all->roles[i] = role;
    return true;
}

/* Decodes the token in `row`, and adds it in memory.  Returns false if the row is invalid, the
 * token's id or name is in use, or TOKENS_MAX tokens exist already. */
static bool keep_token(struct identities *all, struct slice row)
{
    struct token *token = memory_new(sizeof *token);
    bool has_id = false, has_name = false;
    uint32_t i = 0, j = 0;
    token->row = blob_copy(row);
    bool valid = token_decode(blob_slice(token->row), &token->token);
    if (valid) {
        i = token_index(all, token->token.id, &has_id);
        j = name_index(all, token->token.name, &has_name);
    }
    if (!valid || has_id || has_name || all->n_tokens == TOKENS_MAX) {
        free_token(token);
        return false;
    }
    memmove(&all->tokens[i + 1], &all->tokens[i], (all->n_tokens - i) * sizeof all->tokens[0]);
    memmove(&all->by_name[j + 1], &all->by_name[j], (all->n_tokens - j) * sizeof all->by_name[0]);
    all->tokens[i] = all->by_name[j] = token;
    all->n_tokens++;
    RB_INSERT(expiry_tree, &all->by_expiry, token);
    add_grants(all, token);
    report_limits(all, &token->token);
    return true;
}

static void drop_token(struct statemachine *sm, struct token *token)
{
    struct identities *all = sm->identities;
    unsigned char key[AUTH_KEY_MAX];
    bool found;
    uint32_t i = token_index(all, token->token.id, &found);
    uint32_t j = name_index(all, token->token.name, &found);
    ASSERT(found && all->tokens[i] == token && all->by_name[j] == token);
    delete_row(sm, token_key(token->token.id, key), token->row);
    all->n_tokens--;
    memmove(&all->tokens[i], &all->tokens[i + 1], (all->n_tokens - i) * sizeof all->tokens[0]);
    memmove(&all->by_name[j], &all->by_name[j + 1], (all->n_tokens - j) * sizeof all->by_name[0]);
    RB_REMOVE(expiry_tree, &all->by_expiry, token);
    remove_grants(all, token);
    if (all->observer != NULL)
        all->observer(all->observer_arg,
                      &(struct auth_limits){ .token = &token->token, .is_deleted = true });
    free_token(token);
}

/* ---- commands */

static enum err set_role(struct statemachine *sm, struct slice row, struct kv_result *result)
{
    struct identities *all = sm->identities;
    struct auth_role role;
    unsigned char key[AUTH_KEY_MAX];
    bool found, valid = role_decode(row, &role);
    ASSERT(valid); /* command_decode has already validated these bytes. */
    uint32_t i = role_index(all, role.name, &found);
    if (!found && all->n_roles == ROLES_MAX)
        return ERR_TOO_LARGE;
    if (found)
        delete_row(sm, role_key(role.name, key), all->roles[i]->row);
    valid = keep_role(all, row);
    ASSERT(valid);
    put_row(sm, role_key(role.name, key), row);
    for (struct token *token = NULL; (token = next_with_role(all, role.name, token)) != NULL;)
        report_limits(all, &token->token);
    *result = (struct kv_result){ .type = KV_SET, .created = !found };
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
    forget_rights(token);
    remove_grants(sm->identities, token);
    blob_unref(token->row);
    token->row = row;
    bool valid = token_decode(blob_slice(row), &token->token);
    ASSERT(valid);
    add_grants(sm->identities, token);
    put_row(sm, token_key(edited.id, key), blob_slice(row));
    report_limits(sm->identities, &token->token);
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
    unsigned char key[AUTH_KEY_MAX];
    bool found;
    uint32_t i = role_index(all, name, &found);
    const struct auth_edit revoke = { .kind = EDIT_REVOKE_ROLE, .role = name };
    if (is_protected(all, name))
        return ERR_BAD_REQUEST;
    if (!found)
        return ERR_NO_ROLE;
    for (struct token *token = NULL; (token = next_with_role(all, name, token)) != NULL;)
        (void)edit_token(sm, token, &revoke);
    delete_row(sm, role_key(name, key), all->roles[i]->row);
    free_role(all->roles[i]);
    all->n_roles--;
    memmove(&all->roles[i], &all->roles[i + 1], (all->n_roles - i) * sizeof all->roles[0]);
    *result = (struct kv_result){ .type = KV_DELETE, .deleted = 1 };
    return OK;
}

/* Deletes the token that expired first, to free a slot for a new one.  Returns false if no token
 * has expired. */
static bool drop_expired(struct statemachine *sm, uint64_t now_ms)
{
    struct token *first = first_to_expire(sm->identities, 0);
    if (first == NULL || !has_expired(&first->token, now_ms))
        return false;
    drop_token(sm, first);
    return true;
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
        if (find_role(all, token.roles[i]) == NULL)
            return ERR_NO_ROLE;
    *result = (struct kv_result){ .type = KV_SET, .created = true };
    struct token *old = token_by_id(all, token.id);
    /* An identical token with this id means that the request was repeated, which is not an
     * error. */
    if (old != NULL)
        return slice_equal(blob_slice(old->row), row) ? OK : ERR_TOKEN_EXISTS;
    old = token_by_name(all, token.name);
    if (old != NULL && !has_expired(&old->token, now_ms))
        return ERR_TOKEN_EXISTS;
    if (old != NULL)
        drop_token(sm, old);
    if (all->n_tokens == TOKENS_MAX && !drop_expired(sm, now_ms))
        return ERR_TOO_LARGE;
    valid = keep_token(all, row);
    ASSERT(valid);
    put_row(sm, token_key(token.id, key), row);
    find_next_expiry(all);
    return OK;
}

static enum err delete_token(struct statemachine *sm, struct slice name, struct kv_result *result)
{
    struct identities *all = sm->identities;
    struct token *token = token_by_name(all, name);
    uint64_t id;
    if (token == NULL && text_read_id(name, &id))
        token = token_by_id(all, id);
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
    struct token *user = token_by_name(all, edit->user);
    if (user == NULL)
        return ERR_NO_TOKEN;
    if (edit->kind == EDIT_GRANT_ROLE && find_role(all, edit->role) == NULL)
        return ERR_NO_ROLE;
    if (edit->kind == EDIT_REVOKE_ROLE && is_protected(all, edit->user) &&
        is_protected(all, edit->role))
        return ERR_BAD_REQUEST;
    return edit_token(sm, user, edit);
}

static enum err edit_role(struct statemachine *sm, const struct auth_edit *edit,
                          struct kv_result *result)
{
    struct identities *all = sm->identities;
    bool found;
    uint32_t i = role_index(all, edit->role, &found);
    if (found && edit->kind == EDIT_ADD_ROLE)
        return ERR_CONDITION_FAILED;
    if (!found && edit->kind != EDIT_ADD_ROLE)
        return ERR_NO_ROLE;
    struct auth_role role = found ? all->roles[i]->role : (struct auth_role){ .name = edit->role };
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
    const struct token *root = token_by_name(all, slice_text(AUTH_ROOT));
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

/* ---- permission checks */

static const struct auth_rights *rights_of(const struct identities *all, struct token *token)
{
    const struct auth_role *roles[TOKEN_ROLES_MAX];
    if (token->has_rights)
        return &token->rights;
    for (uint32_t i = 0; i < token->token.n_roles; i++)
        roles[i] = find_role(all, token->token.roles[i]);
    auth_rights_init(&token->rights, roles, token->token.n_roles);
    token->has_rights = true;
    return &token->rights;
}

/* Returns the token that `credential` proves, even if it has expired, or NULL. */
static inline struct token *proven_token(const struct identities *all,
                                         const struct credential *credential)
{
    static const struct token no_token;
    struct slice name = slice_text(credential->name);
    struct token *token;
    bool valid;
    if (credential->kind == CREDENTIAL_CERTIFICATE) {
        token = token_by_name(all, name);
        valid = token != NULL && (token->token.certificate || token->token.generation != 0);
    } else {
        token = token_by_id(all, credential->id);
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
    const struct identities *all = sm->identities;
    struct token *token = proven_token(all, credential);
    if (token == NULL || has_expired(&token->token, all->clock_ms))
        return false;
    *out = (struct auth_identity){ &token->token, *rights_of(all, token) };
    return true;
}

void statemachine_note_refusal(struct statemachine *sm, const struct credential *credential,
                               uint64_t now_ms)
{
    struct token *token = proven_token(sm->identities, credential);
    if (token != NULL && has_expired(&token->token, sm->identities->clock_ms))
        token->sent_ms = now_ms;
}

const struct auth_token *statemachine_token(const struct statemachine *sm, uint64_t id)
{
    const struct token *token = token_by_id(sm->identities, id);
    return token != NULL ? &token->token : NULL;
}

void auth_store_rights(const struct statemachine *sm, uint64_t token, struct auth_rights *out)
{
    struct token *found = token_by_id(sm->identities, token);
    *out = found != NULL ? *rights_of(sm->identities, found) : (struct auth_rights){ 0 };
}

bool statemachine_token_is_valid(const struct statemachine *sm, const struct command *command)
{
    const struct identities *all = sm->identities;
    if (command->as == 0)
        return all->enabled == NULL || command->vouched || command->type == COMMAND_ANNOUNCE ||
               command->type == COMMAND_TIME;
    const struct token *token = token_by_id(all, command->as);
    if (token == NULL || has_expired(&token->token, all->clock_ms))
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
    const struct identities *all = sm->identities;
    struct token *token = token_by_id(all, command->as);
    if (token == NULL || has_expired(&token->token, max_u64(all->clock_ms, time_ms)))
        return ERR_UNAUTHENTICATED;
    const struct auth_rights *rights = rights_of(all, token);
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

/* ---- listing */

static bool is_still_sent(const struct token *token, uint64_t now_ms)
{
    return token->sent_ms != 0 && saturating_sub(now_ms, token->sent_ms) < TOKEN_STILL_SENT_MS;
}

static bool is_only_near_end(const struct token *token, uint64_t now_ms)
{
    uint64_t end_ms = token->token.expires_ms;
    return !is_still_sent(token, now_ms) && !token_id_is_short_lived(token->token.id) &&
           max_u64(end_ms, now_ms) - min_u64(end_ms, now_ms) < TOKEN_NEAR_END_MS;
}

static void add_warnings(struct identities *all, bool (*applies)(const struct token *, uint64_t),
                         uint64_t now_ms, bool with_names, struct token_warnings *out)
{
    for (struct token *token = first_to_expire(all, 0);
         token != NULL && out->n < TOKEN_WARNINGS_MAX;
         token = RB_NEXT(expiry_tree, &all->by_expiry, token)) {
        if (!applies(token, now_ms))
            continue;
        struct token_warning *warning = &out->at[out->n++];
        text_copy(warning->name, sizeof warning->name,
                  with_names ? token->token.name : slice_text(""));
        warning->expires_ms = token->token.expires_ms;
        warning->sent_ms = is_still_sent(token, now_ms) ? token->sent_ms : 0;
    }
}

void statemachine_token_warnings(const struct statemachine *sm, uint64_t now_ms, bool with_names,
                                 struct token_warnings *out)
{
    out->n = 0;
    add_warnings(sm->identities, is_still_sent, now_ms, with_names, out);
    add_warnings(sm->identities, is_only_near_end, now_ms, with_names, out);
}

void statemachine_list_auth(const struct statemachine *sm, uint64_t token, struct auth_list *list)
{
    const struct identities *all = sm->identities;
    const struct token *own = token_by_name(all, list->user);
    if (own == NULL)
        own = token_by_id(all, token);
    list->n_roles = list->n_tokens = 0;
    /* Thousands of logins may each hold a list, so it takes no more space than it needs. */
    list->roles =
        memory_new_array(list->own ? TOKEN_ROLES_MAX : all->n_roles + 1, sizeof *list->roles);
    list->tokens = memory_new_array(list->own ? 1 : all->n_tokens + 1, sizeof *list->tokens);
    for (uint32_t i = 0; !list->own && i < all->n_tokens; i++)
        list->tokens[list->n_tokens++] = blob_ref(all->tokens[i]->row);
    for (uint32_t i = 0; !list->own && i < all->n_roles; i++)
        list->roles[list->n_roles++] = blob_ref(all->roles[i]->row);
    if (!list->own || own == NULL)
        return;
    list->tokens[list->n_tokens++] = blob_ref(own->row);
    for (uint32_t i = 0; i < own->token.n_roles; i++) {
        bool found;
        uint32_t role = role_index(all, own->token.roles[i], &found);
        if (found)
            list->roles[list->n_roles++] = blob_ref(all->roles[role]->row);
    }
}

uint64_t statemachine_auth_changes(const struct statemachine *sm)
{
    return sm->identities->rows_changed;
}

void auth_list_clear(struct auth_list *list)
{
    for (uint32_t i = 0; i < list->n_roles; i++)
        blob_unref(list->roles[i]);
    for (uint32_t i = 0; i < list->n_tokens; i++)
        blob_unref(list->tokens[i]);
    free(list->roles);
    free(list->tokens);
    *list = (struct auth_list){ 0 };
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
                keep_role(all, value);
        break;
    case KEY_TOKEN:
        valid = token_decode(value, &token) && slice_equal(key, token_key(token.id, wanted)) &&
                keep_token(all, value);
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
    for (uint32_t i = 0; all != NULL && i < all->n_roles; i++)
        free_role(all->roles[i]);
    for (uint32_t i = 0; all != NULL && i < all->n_tokens; i++)
        free_token(all->tokens[i]);
    if (all != NULL)
        blob_unref(all->enabled);
    free(all);
}
