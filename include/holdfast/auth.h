/* auth.h - credentials, identities and permissions.
 *
 * Pure: no I/O, no clock.  src/admission extracts a request's credential.  The node checks it
 * against the replicated roles and tokens; writes are checked at apply time. */
#ifndef HOLDFAST_AUTH_H
#define HOLDFAST_AUTH_H

#include <holdfast/blob.h>
#include <holdfast/err.h>
#include <holdfast/limits.h>

/* ---- credentials */

enum credential_kind {
    CREDENTIAL_UNCHECKED = 0, /* without --auth: no checks, unless etcd's auth is enabled */
    CREDENTIAL_NONE,          /* no credential */
    CREDENTIAL_ROOT,  /* the root token with this `digest`, verified at admission: full access */
    CREDENTIAL_TOKEN, /* `id`, the secret's SHA-256 `digest`, and the required `name` ("": any) */
    CREDENTIAL_CERTIFICATE, /* `name`: the common name of a verified client certificate */
    CREDENTIAL_NODE,        /* this node or another member, not a client: may do everything */
};

enum { AUTH_DIGEST_SIZE = 32, AUTH_SALT_SIZE = 16 };
#define GENERATION_ANY UINT32_MAX /* of a credential that does not depend on the password */

struct credential {
    enum credential_kind kind;
    uint32_t generation; /* of the token's password; set by the node */
    /* The secret was valid earlier in this call.  From then on `id` is enough,
     * so a watch or a stream of keepalives outlasts a change of the password. */
    bool is_confirmed;
    struct {
        uint64_t key, issued_ms; /* key 0: it is not a login token */
    } login;
    uint64_t id;
    unsigned char digest[AUTH_DIGEST_SIZE];
    unsigned char salt[AUTH_SALT_SIZE]; /* the stored one; set by the node, for admission_seal */
    char name[IDENTITY_NAME_MAX + 1];
    /* Not NULL: a token from a watch cookie, of which only `id` is known so far.  The node has it
     * decrypted when it checks the credential (node_host.unseal).  Borrowed from the request. */
    const struct blob *sealed;
    uint64_t cookie_key; /* a hash of that cookie, which outlasts `sealed`; 0: there is no cookie */
};

/* Compares in constant time. */
bool auth_same_digest(const unsigned char a[AUTH_DIGEST_SIZE],
                      const unsigned char b[AUTH_DIGEST_SIZE]);

/* ---- permissions, roles, tokens */

/* Administrative permissions, as bits. */
enum auth_area {
    AREA_MEMBERS = 1 << 0, /* change the members, move leadership */
    AREA_BACKUP = 1 << 1,  /* copy the whole state */
    AREA_AUTH = 1 << 2,    /* roles and tokens */
    AREA_OPERATE = 1 << 3, /* reload, and other changes to a node */
    AREA_ALL = AREA_MEMBERS | AREA_BACKUP | AREA_AUTH | AREA_OPERATE,
};

/* A permission with ACCESS_WRITE includes reading.  Decisions ask only for the first two. */
enum auth_access { ACCESS_READ = 1, ACCESS_WRITE = 2, ACCESS_WRITE_ONLY = 3 };
const char *auth_access_name(enum auth_access access);

enum auth_scope { GRANT_KEY = 1, GRANT_PREFIX = 2, GRANT_ADMIN = 3, GRANT_RANGE = 4 };
const char *auth_scope_name(enum auth_scope scope); /* of `key`: "key", "prefix" or "start" */

/* For example, { GRANT_PREFIX, ACCESS_WRITE, .key = "app/" } allows reading and writing "app/a",
 * and listing "app/x/", but not listing "ap". */
struct auth_permission {
    enum auth_scope scope;
    enum auth_access access; /* KEY, PREFIX, RANGE */
    uint32_t areas;          /* ADMIN: at least one */
    struct slice key;        /* KEY: 1..KEY_SIZE_MAX bytes; PREFIX: may be empty, which is every
                              * key */
    struct slice end;        /* RANGE: from `key` up to this one, excluded; size 0: no bound */
};

/* Converts a range to the equivalent prefix, if any, so that edits recognise it. */
void auth_simplify(struct auth_permission *permission);
/* Whether the range is empty, so that granting it would have no effect. */
bool auth_covers_no_key(const struct auth_permission *permission);

struct auth_role {
    struct slice name;
    uint32_t n; /* may be 0 */
    struct auth_permission permissions[ROLE_PERMISSIONS_MAX];
};

struct auth_token {
    uint64_t id;       /* not 0 */
    struct slice name; /* of the identity; unique */
    bool certificate;  /* no secret: authenticates by a client certificate with this common
                        * name */
    unsigned char digest[AUTH_DIGEST_SIZE]; /* SHA-256 of the secret; zeros with `certificate` */
    /* Not 0: it is a user, whose secret is derived from a password and the salt.  Counts the
     * passwords that it has had.  A client certificate with its name is accepted, too. */
    uint32_t generation;
    unsigned char salt[AUTH_SALT_SIZE];
    uint64_t expires_ms; /* wall clock; 0: never */
    uint32_t n_roles;
    struct slice roles[TOKEN_ROLES_MAX]; /* names; each must exist, none twice */
};

/* This role has all permissions and always exists.  etcd's clients may store a role of this name,
 * whose permissions are ignored, and a user. */
#define AUTH_ROOT "root"
const struct auth_role *auth_root_role(void);

/* A role or token name is 1..IDENTITY_NAME_MAX bytes of UTF-8 without control characters.  It may
 * not be "root". */
bool auth_name_valid(struct slice name);
bool auth_name_is_root(struct slice name);
bool auth_name_storable(struct slice name); /* either of the two */
/* Names, numbers and sizes are within their limits. */
bool auth_permission_valid(const struct auth_permission *permission);
bool auth_role_valid(const struct auth_role *role);
bool auth_token_valid(const struct auth_token *token);

/* "members", "backup", "auth", "operate", "all"; 0: there is no such area. */
uint32_t auth_area_of(struct slice name);
/* NULL: not exactly one area, nor all. */
const char *auth_area_name(uint32_t area);

/* ---- edits: changes to a part of a role or token, so that concurrent ones all take effect */

enum auth_edit_kind {
    EDIT_ENABLE = 1, /* every node requires an identity from here on */
    EDIT_DISABLE,
    EDIT_SET_PASSWORD, /* user, salt, digest */
    EDIT_GRANT_ROLE,   /* user, role */
    EDIT_REVOKE_ROLE,
    EDIT_ADD_ROLE,         /* role */
    EDIT_GRANT_PERMISSION, /* role, permission; replaces those for exactly the same keys */
    EDIT_REVOKE_PERMISSION,
};

struct auth_edit {
    enum auth_edit_kind kind;
    struct slice user, role; /* size 0 if the kind has none */
    struct auth_permission permission;
    unsigned char salt[AUTH_SALT_SIZE], digest[AUTH_DIGEST_SIZE];
};

bool auth_edit_has_user(enum auth_edit_kind kind);
bool auth_edit_has_role(enum auth_edit_kind kind);
bool auth_edit_has_permission(enum auth_edit_kind kind);
bool auth_edit_valid(const struct auth_edit *edit);
/* The result borrows from the edit.  ERR_TOO_LARGE; ERR_CONDITION_FAILED: nothing to revoke. */
enum err auth_edit_role(struct auth_role *role, const struct auth_edit *edit);
enum err auth_edit_token(struct auth_token *token, const struct auth_edit *edit);
bool auth_has_role(const struct auth_token *token, struct slice role);

/* ---- decisions */

/* The keys from the beginning of one permission to the end of another. */
struct auth_span {
    const struct auth_permission *first, *last;
};

/* What the roles of an identity allow together.  An identity may have 1,024 permissions, and each
 * step of a request is checked, so the permissions are sorted once and each check is a binary
 * search.  Zeros: nothing is allowed. */
struct auth_rights {
    uint32_t areas;
    struct auth_spans {
        struct auth_span *at; /* in order; no two of them overlap or touch */
        size_t n;
    } read, write;
};
/* Borrows the roles until auth_rights_fini. */
void auth_rights_init(struct auth_rights *rights, const struct auth_role *const *roles, uint32_t n);
void auth_rights_fini(struct auth_rights *rights);

bool auth_allows_key(const struct auth_rights *rights, enum auth_access access, struct slice key);
/* All keys with this prefix. */
bool auth_allows_prefix(const struct auth_rights *rights, enum auth_access access,
                        struct slice prefix);
/* All keys from `lower` on, up to `upper`, excluded; size 0: no bound.  Several permissions may
 * cover it together. */
bool auth_allows_range(const struct auth_rights *rights, enum auth_access access,
                       struct slice lower, struct slice upper);
/* The access extends from `key` up to *end, excluded (size 0: no bound).  *end borrows `rights`
 * or `buf`; `key` may be in `buf`.  False: `key` itself is not allowed. */
bool auth_allows_from(const struct auth_rights *rights, enum auth_access access, struct slice key,
                      unsigned char buf[KEY_SIZE_MAX + 1], struct slice *end);
/* Narrows a range to its first readable part, or its last if `backward`.  The bounds may then
 * borrow `rights` or `buf`.  False: no key in it is readable. */
bool auth_narrow_to_readable(const struct auth_rights *rights, bool backward,
                             unsigned char buf[KEY_SIZE_MAX + 1], struct slice *lower,
                             struct slice *upper);

/* All of these areas. */
bool auth_allows_areas(const struct auth_rights *rights, uint32_t areas);

/* The missing permission in the words of the API, to follow "this needs": `write on key "app/a"`,
 * `read on prefix "app/"`, `read on all keys`, `read on keys from "a" to "b"`, `admin on
 * "members"`.  Long keys are truncated; bytes outside printable ASCII appear as \xNN. */
enum { AUTH_WHY_MAX = 240 };
void auth_describe_key(enum auth_access access, struct slice key, char out[AUTH_WHY_MAX + 1]);
void auth_describe_prefix(enum auth_access access, struct slice prefix, char out[AUTH_WHY_MAX + 1]);
void auth_describe_range(enum auth_access access, struct slice lower, struct slice upper,
                         char out[AUTH_WHY_MAX + 1]);
void auth_describe_areas(uint32_t areas, char out[AUTH_WHY_MAX + 1]);

/* ---- what an operation needs besides the keys that it names */

struct auth_need {
    bool identity; /* any valid one */
    uint32_t areas;
};

#endif
