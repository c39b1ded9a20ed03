/* auth_json.h - roles and tokens as JSON. */
#ifndef API_REST_ADMIN_AUTH_JSON_H
#define API_REST_ADMIN_AUTH_JSON_H

#include "../../problem.h"

#include <holdfast/auth.h>
#include <holdfast/json.h>

struct cJSON;

/* {"permissions":[...]} of a PUT.  The slices are borrowed from `*tree`, which the caller frees (it
 * may be NULL). */
bool role_read(struct slice body, struct cJSON **tree, struct auth_role *out,
               struct problem *problem);

/* {"name":...,"roles":[...],"ttl":...,"certificate":...} of a POST, likewise.  `*ttl_ms` is 0
 * without a ttl. */
bool token_read(struct slice body, struct cJSON **tree, struct auth_token *out, uint64_t *ttl_ms,
                struct problem *problem);

/* Checks that the token's name and its role names are valid. */
bool token_check(const struct auth_token *token, struct problem *problem);

/* the array's elements */
void role_write_permissions(struct json *out, const struct auth_role *role);
/* The members that each response about a token has; the caller opens and closes the object. */
void token_write_members(struct json *out, const struct auth_token *token);
void token_write_roles(struct json *out, const struct auth_token *token);
void token_write_expiry(struct json *out, uint64_t expires_ms);

#endif
