/* auth.h - credentials, roles and permissions.
 *
 * A credential is a token, a client certificate, or nothing.  src/admission extracts it from the
 * request.  The node then looks up the identity that the credential proves, in the replicated
 * state.  An identity has roles, and a role has permissions on keys or on areas of administration,
 * such as backups.  A write is checked when its log entry is applied, so that all nodes reach the
 * same decision.
 *
 * The functions here are pure: they do no I/O and read no clock. */
#ifndef AUTH_AUTH_H
#define AUTH_AUTH_H

#include <base/blob.h>
#include <base/limits.h>
#include <base/slice.h>

/* ---- credentials */

enum credential_kind {
    /* The node runs without --auth, so the request's credential was not read.  Such a request may
     * do everything.  But if a client has enabled authentication through etcd's API, the node
     * treats the request as anonymous. */
    CREDENTIAL_UNCHECKED = 0,
    CREDENTIAL_NONE, /* The request presented neither a token nor a client certificate. */
    /* The request presented a token from this node's --root-token-file, which allows everything.
     * src/admission has already verified it.  `digest` is the token's SHA-256. */
    CREDENTIAL_ROOT,
    /* The request presented a token that the cluster has issued.  `id` is the token's id, and
     * `digest` is the SHA-256 of its secret.  If `name` is not empty, the stored token must have
     * that name. */
    CREDENTIAL_TOKEN,
    /* The request came with a verified client certificate, whose name is in `name`. */
    CREDENTIAL_CERTIFICATE,
    /* The request comes from this node or another member, not a client, and may do everything. */
    CREDENTIAL_NODE,
};

enum { AUTH_DIGEST_SIZE = 32, AUTH_SALT_SIZE = 16 };
/* A credential whose `generation` is GENERATION_ANY stays valid when the password changes. */
#define GENERATION_ANY UINT32_MAX

struct credential {
    enum credential_kind kind;
    /* The generation of the user's password, which grows with each new password.  The node sets it
     * when it checks this credential.  A write with this credential fails if the generation has
     * changed by the time that the write is applied. */
    uint32_t generation;
    /* True if the node has already verified `digest`, the hash of the client's secret, during this
     * API call.  Later checks in the same call still look up the identity by its `id`, but do not
     * compare `digest` again.  So a long call, such as a watch, survives a change of the user's
     * password. */
    bool is_confirmed;
    struct {
        /* A hash of the login token, which a user gets in exchange for a password.  0 if the
         * credential is not a login token. */
        uint64_t key;
        uint64_t issued_ms; /* When the login token was issued, in milliseconds since 1970. */
    } login;
    uint64_t id;
    unsigned char digest[AUTH_DIGEST_SIZE];
    /* The salt stored in the token's record.  The node copies it here when it verifies the
     * credential.  admission_seal needs the salt to encrypt the token for a browser's cookie. */
    unsigned char salt[AUTH_SALT_SIZE];
    char name[IDENTITY_NAME_MAX + 1];
    /* The encrypted token from a browser's cookie, borrowed from the request.  NULL if there is no
     * cookie, or once the node has decrypted the token.  Until the decryption, this credential's
     * `id` is valid, but its `digest` is not. */
    const struct blob *sealed;
    /* A hash of the cookie that `sealed` came from, or 0 if the request has no such cookie.
     * admission.c remembers verified cookies by this hash.  Unlike `sealed`, the hash stays set
     * after the token has been decrypted. */
    uint64_t cookie_key;
};

/* Returns true if the digests are equal.  The comparison takes constant time, so its duration
 * reveals nothing about a stored digest. */
bool auth_same_digest(const unsigned char a[AUTH_DIGEST_SIZE],
                      const unsigned char b[AUTH_DIGEST_SIZE]);

/* ---- permissions, roles, tokens */

/* The areas of administration that a role can be allowed to use.  A set of areas is a bit mask. */
enum auth_area {
    AREA_MEMBERS = 1 << 0, /* Allows changing the members and transferring the leadership. */
    AREA_BACKUP = 1 << 1,  /* Allows downloading a backup, which contains the whole state. */
    AREA_AUTH = 1 << 2,    /* Allows managing roles and tokens. */
    AREA_OPERATE = 1 << 3, /* Allows operating a node, such as reloading its configuration. */
    AREA_ALL = AREA_MEMBERS | AREA_BACKUP | AREA_AUTH | AREA_OPERATE,
};

/* The access to keys that a permission grants, or that the auth_allows_* functions check for. */
enum auth_access {
    ACCESS_READ = 1,
    /* In a permission, ACCESS_WRITE grants both reading and writing.  As an argument of the
     * auth_allows_* functions, it asks "may the client write?". */
    ACCESS_WRITE = 2,
    /* Grants writing without reading.  For permissions only: never pass it to auth_allows_*. */
    ACCESS_WRITE_ONLY = 3
};
const char *auth_access_name(enum auth_access access);

enum auth_scope { GRANT_KEY = 1, GRANT_PREFIX = 2, GRANT_ADMIN = 3, GRANT_RANGE = 4 };
/* Returns the name of the JSON member that holds a permission's key: "key" for GRANT_KEY,
 * "prefix" for GRANT_PREFIX, and "start" for GRANT_RANGE.  Not meaningful for GRANT_ADMIN, which
 * has no key. */
const char *auth_scope_name(enum auth_scope scope);

/* One permission of a role.  For example, { GRANT_PREFIX, ACCESS_READ, .key = "app/" } allows
 * reading the key "app/a", and listing the prefix "app/x/".  It does not allow listing the
 * prefix "ap", which also covers other keys. */
struct auth_permission {
    enum auth_scope scope;
    /* What is allowed on the keys.  It is 0 for GRANT_ADMIN, which covers no keys. */
    enum auth_access access;
    /* For GRANT_ADMIN, a mask of at least one `enum auth_area`.  It is 0 for the other scopes. */
    uint32_t areas;
    /* The single key, the prefix, or the first key of the range.  A single key has 1 to
     * KEY_SIZE_MAX bytes.  An empty prefix covers all keys. */
    struct slice key;
    /* For GRANT_RANGE, the first key after the range.  If `end` is empty, the range has no upper
     * bound. */
    struct slice end;
};

/* Returns true if the permission is for an empty range, so that granting it would have no
 * effect. */
bool auth_covers_no_key(const struct auth_permission *permission);

/* What a role can limit for each of its identities, per second and node. */
enum auth_rate { RATE_REQUESTS, RATE_BYTES, AUTH_RATES };
/* Returns "rate" or "bytes", as the limit is called in JSON and on the command line. */
const char *auth_rate_name(enum auth_rate rate);
uint64_t auth_rate_max(enum auth_rate rate);

struct auth_role {
    struct slice name;
    uint32_t n; /* The number of entries in `permissions`, which may be 0. */
    struct auth_permission permissions[ROLE_PERMISSIONS_MAX];
    uint64_t limits[AUTH_RATES]; /* 0 if the role sets no such limit. */
};
bool auth_role_has_limits(const struct auth_role *role);

/* The cluster's record of one client identity.  The record is called a token, whichever way the
 * client authenticates:
 *   - With a random secret.
 *   - With a client certificate.
 *   - With a password.  Such a token is also called a user.  A user may present a client
 *     certificate for `name` in place of the password. */
struct auth_token {
    uint64_t id;       /* The id is never 0. */
    struct slice name; /* The name of the identity.  No two tokens have the same name. */
    /* True if the identity has no secret, and authenticates with a client certificate whose common
     * name is `name`. */
    bool certificate;
    /* The SHA-256 of the token's secret.  It is all zeros if `certificate` is true. */
    unsigned char digest[AUTH_DIGEST_SIZE];
    /* The version number of the password, or 0 if there is no password.  It starts at 1, and
     * grows with each new password. */
    uint32_t generation;
    /* If there is a password, the secret is derived from the password and this salt. */
    unsigned char salt[AUTH_SALT_SIZE];
    /* When the token expires, in milliseconds since 1970.  0 means that it never expires. */
    uint64_t expires_ms;
    uint32_t n_roles;
    /* The names of the identity's roles.  Each role must exist, and may be listed only once. */
    struct slice roles[TOKEN_ROLES_MAX];
};

/* For each kind of rate, the role that gives an identity its limit: the one with the highest. Roles
 * without such a limit do not count, so that granting one lifts nothing.  NULL if no role has one.
 */
struct auth_limits {
    const struct auth_token *token;
    const struct auth_role *roles[AUTH_RATES];
    uint64_t team;   /* See statemachine_team. */
    bool is_deleted; /* If true, only `token` is set. */
};

/* The name of the built-in role that has all permissions and always exists.  etcd makes its clients
 * create a role and a user with this name, so Holdfast lets them do that too.  If a client creates
 * the role, the permissions that it gives the role are ignored. */
#define AUTH_ROOT "root"
const struct auth_role *auth_root_role(void);

/* Returns true if `name` is valid for an ordinary role or token.  It must have 1 to
 * IDENTITY_NAME_MAX bytes of UTF-8 without control characters, and must not be "root". */
bool auth_name_valid(struct slice name);
bool auth_name_is_root(struct slice name);
/* Returns true if `name` passes auth_name_valid or is "root".  Clients of etcd's API may create a
 * user or a role named "root". */
bool auth_name_storable(struct slice name);
/* The next three functions return true if all fields are within their limits and consistent with
 * each other.  They do not check whether a role that a token names exists. */
bool auth_permission_valid(const struct auth_permission *permission);
bool auth_role_valid(const struct auth_role *role);
bool auth_token_valid(const struct auth_token *token);

/* Returns the bits of enum auth_area for `name`, which is "members", "backup", "auth", "operate" or
 * "all".  Returns 0 for any other name. */
uint32_t auth_area_of(struct slice name);
/* Returns the name of the administrative area whose bit is set in `area`, such as "backup".
 * Returns "all" for AREA_ALL, and NULL for any other mask that does not have exactly one area. */
const char *auth_area_name(uint32_t area);

/* ---- what a request needs besides permissions on the keys that it names */

struct auth_need {
    bool identity; /* True if the client must be authenticated.  Any identity will do. */
    uint32_t areas;
};

#endif
