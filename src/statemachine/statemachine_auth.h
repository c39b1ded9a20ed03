/* statemachine_auth.h - looks up roles and tokens in the replicated state, and checks permissions.
 * src/statemachine/auth has the implementation.
 *
 * A token is an identity with a list of roles.  A user of etcd's API is stored as a token too.
 *
 * All nodes must authorize a log entry in the same way.  So a token's expiry is checked against the
 * *state's clock*, and not against the node's own clock.  The state's clock is the time
 * stamp of the last applied log entry, or 0 until the first role or token is created. */
#ifndef STATEMACHINE_STATEMACHINE_AUTH_H
#define STATEMACHINE_STATEMACHINE_AUTH_H

#include <auth/auth.h>
#include <auth/permission_checks.h>
#include <auth/token_expiry.h>
#include <base/blob.h>
#include <base/slice.h>
#include <wire/command/command.h>

struct statemachine;

/* Returns the state's clock, in milliseconds since 1970. */
uint64_t statemachine_token_clock(const struct statemachine *sm);
/* Returns the time at which the next token expires, or 0 if no token will expire. */
uint64_t statemachine_next_token_expiry(const struct statemachine *sm);

/* Returns a counter that changes whenever a client may have lost a permission, so that callers know
 * when to check again.  A new role or token does not change it.  Its value differs between nodes.
 */
uint64_t statemachine_auth_version(const struct statemachine *sm);

/* An authenticated client's token, and the combined permissions of that token's roles. */
struct auth_identity {
    const struct auth_token *token;
    struct auth_rights rights;
};
/* Authenticates a CREDENTIAL_TOKEN or CREDENTIAL_CERTIFICATE.  Returns false if the token is
 * unknown or expired, or if the secret is wrong.  *out is valid until the next entry is applied. */
bool statemachine_identify(const struct statemachine *sm, const struct credential *credential,
                           struct auth_identity *out);
/* Call when statemachine_identify has refused a new request.  If that is only because the token has
 * expired, remembers `now_ms` for its warning.  That time is neither stored nor replicated. */
void statemachine_note_refusal(struct statemachine *sm, const struct credential *credential,
                               uint64_t now_ms);
/* Lists the tokens that are still sent after their end, and then the others that are near it
 * (token_expiry.h).  Within each group, the earliest end comes first. */
void statemachine_token_warnings(const struct statemachine *sm, uint64_t now_ms, bool with_names,
                                 struct token_warnings *out);
/* Returns the token with this id, or NULL.  The pointer is valid until the next entry is
 * applied. */
const struct auth_token *statemachine_token(const struct statemachine *sm, uint64_t id);
/* Returns a number that the tokens with the same roles share: their team (budget.h).  `client` is a
 * token's id, with or without CLIENT_AUTHENTICATED_BIT.  Returns 0 if no such token has a role. */
uint64_t statemachine_team(const struct statemachine *sm, uint64_t client);

/* Returns a counter that grows with every change of a role or token.  It restarts from 0 when the
 * state is loaded. */
uint64_t statemachine_auth_changes(const struct statemachine *sm);
/* Calls `fn` now for each identity, and later whenever an entry creates, changes or deletes one, or
 * changes one of its roles.  The argument is valid only during the call. */
typedef void identity_fn(void *arg, const struct auth_limits *identity);
void statemachine_observe_identities(struct statemachine *sm, identity_fn *fn, void *arg);

/* Returns true if at least one role or token exists. */
bool statemachine_has_identities(const struct statemachine *sm);
/* The key of the row of TABLE_AUTH that exists while statemachine_auth_enabled is true. */
#define AUTH_ENABLED_KEY "e"
/* Returns true if a client has switched authentication on, as with `etcdctl auth enable`. */
bool statemachine_auth_enabled(const struct statemachine *sm);
/* Returns true if the command's access token is still valid: the token exists and has not expired,
 * and its user's password has not changed since a node authenticated the request.  For a command
 * without a token, returns true only if the command needs none.  Does not check permissions. */
bool statemachine_token_is_valid(const struct statemachine *sm, const struct command *command);
/* Returns true if the command's token is valid (statemachine_token_is_valid), and its roles allow
 * every operation of the command.  Reads no keys. */
bool statemachine_permits(const struct statemachine *sm, const struct command *command);

/* A list of encoded roles and tokens.  Each item is a whole encoded command, of type
 * COMMAND_SET_ROLE or COMMAND_SET_TOKEN.  Decode it with role_decode or token_decode
 * (command_auth.h). */
struct auth_list {
    /* Set this to list only the requesting client's token and that token's roles.  The list is then
     * empty for a client without a token. */
    bool own;
    /* A user's name, or empty.  If `own` is set and this user exists, the list has the user's token
     * and roles instead of the requesting client's.  (A user is stored as a token with the user's
     * name.)
     *
     * A client must not read another user's token, so only the node's internal requests
     * (CREDENTIAL_NODE) may set this field. */
    struct slice user;
    uint32_t n_roles, n_tokens;
    /* The roles are sorted by name, and the tokens by id. */
    struct blob **roles, **tokens;
};
/* Fills `list` with all roles and tokens.  If the caller has set list->own, lists just one token
 * and its roles: that of the user list->user if there is one, and otherwise the token with the id
 * `token` (the requesting client's, or 0 for none).  The caller must release the list with
 * auth_list_clear. */
void statemachine_list_auth(const struct statemachine *sm, uint64_t token, struct auth_list *list);
/* Releases the roles and tokens in `list`, but does not free `list` itself. */
void auth_list_clear(struct auth_list *list);

#endif
