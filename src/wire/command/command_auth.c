/* command_auth.c - encodes and decodes the commands about roles and tokens.
 *
 * A COMMAND_SET_ROLE or COMMAND_SET_TOKEN is stored unchanged as a row, so a change of these two
 * encodings also changes the format of the state file. */
#include <wire/command/command_auth.h>

#include <base/err.h>
#include <base/limits.h>
#include <wire/command/command.h>
#include <wire/command/command_private.h>
#include <wire/cursor.h>

#include <string.h>

enum {
    DELETE_HEADER_SIZE = 8,
    FLAG_CERTIFICATE = 1 << 0,
    /* A role's flag: its limits follow the permissions.  Cluster version 2 has no such flag. */
    FLAG_LIMITS = 1 << 0,
};

static void read_into(struct reader *reader, unsigned char *out, size_t size)
{
    struct slice bytes = read_slice(reader, size);
    if (!reader->bad)
        memcpy(out, bytes.data, size);
}

/* ---- COMMAND_SET_ROLE */

static void write_permission(struct writer *writer, const struct auth_permission *permission)
{
    write_u8(writer, (uint8_t)permission->scope);
    write_u8(writer, (uint8_t)permission->access);
    write_u16(writer, (uint16_t)permission->key.size);
    write_u16(writer, (uint16_t)permission->areas);
    write_u16(writer, (uint16_t)permission->end.size);
    write_slice(writer, permission->key);
    write_slice(writer, permission->end);
}

static void read_permission(struct reader *reader, struct auth_permission *out)
{
    out->scope = (enum auth_scope)read_u8(reader);
    out->access = (enum auth_access)read_u8(reader);
    size_t key_size = read_u16(reader);
    out->areas = read_u16(reader);
    size_t end_size = read_u16(reader);
    out->key = read_slice(reader, key_size);
    out->end = read_slice(reader, end_size);
}

static void write_role(struct writer *writer, const void *arg)
{
    const struct auth_role *role = arg;
    bool has_limits = auth_role_has_limits(role);
    write_u8(writer, COMMAND_SET_ROLE);
    write_u8(writer, (uint8_t)role->name.size);
    write_u8(writer, (uint8_t)role->n);
    write_u8(writer, has_limits ? FLAG_LIMITS : 0);
    write_zeros(writer, 4);
    write_slice(writer, role->name);
    for (uint32_t i = 0; i < role->n; i++)
        write_permission(writer, &role->permissions[i]);
    for (enum auth_rate rate = 0; has_limits && rate < AUTH_RATES; rate++)
        write_u64(writer, role->limits[rate]);
}

struct blob *command_encode_role(const struct auth_role *role)
{
    return auth_role_valid(role) ? writer_encode(write_role, role) : NULL;
}

bool role_decode(struct slice bytes, struct auth_role *out)
{
    struct reader reader = reader_of(bytes);
    uint8_t type = read_u8(&reader);
    size_t name_size = read_u8(&reader);
    out->n = read_u8(&reader);
    uint8_t flags = read_u8(&reader);
    read_zeros(&reader, 4);
    out->name = read_slice(&reader, name_size);
    if (reader.bad || type != COMMAND_SET_ROLE || out->n > ROLE_PERMISSIONS_MAX)
        return false;
    for (uint32_t i = 0; i < out->n; i++)
        read_permission(&reader, &out->permissions[i]);
    for (enum auth_rate rate = 0; rate < AUTH_RATES; rate++)
        out->limits[rate] = flags == FLAG_LIMITS ? read_u64(&reader) : 0;
    return flags == (auth_role_has_limits(out) ? FLAG_LIMITS : 0) && reader_ended(&reader) &&
           auth_role_valid(out);
}

/* ---- COMMAND_SET_TOKEN */

static void write_token(struct writer *writer, const void *arg)
{
    const struct auth_token *token = arg;
    /* A user is stored as a token too.  `generation` is the version number of the user's password,
     * or 0 if there is no password.  The salt is encoded only if there is a password. */
    struct slice salt = slice_of(token->salt, token->generation != 0 ? sizeof token->salt : 0);
    write_u8(writer, COMMAND_SET_TOKEN);
    write_u8(writer, (uint8_t)token->name.size);
    write_u8(writer, (uint8_t)token->n_roles);
    write_u8(writer, token->certificate ? FLAG_CERTIFICATE : 0);
    write_u32(writer, token->generation);
    write_u64(writer, token->id);
    write_u64(writer, token->expires_ms);
    write_slice(writer, slice_of(token->digest, sizeof token->digest));
    write_slice(writer, token->name);
    for (uint32_t i = 0; i < token->n_roles; i++) {
        write_u8(writer, (uint8_t)token->roles[i].size);
        write_slice(writer, token->roles[i]);
    }
    write_slice(writer, salt);
}

struct blob *command_encode_token(const struct auth_token *token)
{
    return auth_token_valid(token) ? writer_encode(write_token, token) : NULL;
}

bool token_decode(struct slice bytes, struct auth_token *out)
{
    struct reader reader = reader_of(bytes);
    uint8_t type = read_u8(&reader);
    size_t name_size = read_u8(&reader);
    out->n_roles = read_u8(&reader);
    uint8_t flags = read_u8(&reader);
    out->generation = read_u32(&reader);
    out->id = read_u64(&reader);
    out->expires_ms = read_u64(&reader);
    read_into(&reader, out->digest, sizeof out->digest);
    out->name = read_slice(&reader, name_size);
    if (reader.bad || type != COMMAND_SET_TOKEN || (flags & ~FLAG_CERTIFICATE) != 0 ||
        out->n_roles > TOKEN_ROLES_MAX)
        return false;
    out->certificate = flags & FLAG_CERTIFICATE;
    for (uint32_t i = 0; i < out->n_roles; i++)
        out->roles[i] = read_slice(&reader, read_u8(&reader));
    memset(out->salt, 0, sizeof out->salt);
    if (out->generation != 0)
        read_into(&reader, out->salt, sizeof out->salt);
    return reader_ended(&reader) && auth_token_valid(out);
}

/* ---- COMMAND_EDIT_AUTH */

static void write_edit(struct writer *writer, const void *arg)
{
    const struct auth_edit *edit = arg;
    write_u8(writer, COMMAND_EDIT_AUTH);
    write_u8(writer, (uint8_t)edit->kind);
    write_u8(writer, (uint8_t)edit->user.size);
    write_u8(writer, (uint8_t)edit->role.size);
    write_zeros(writer, 4);
    write_slice(writer, edit->user);
    write_slice(writer, edit->role);
    if (auth_edit_has_permission(edit->kind))
        write_permission(writer, &edit->permission);
    if (edit->kind == EDIT_SET_PASSWORD) {
        write_slice(writer, slice_of(edit->salt, sizeof edit->salt));
        write_slice(writer, slice_of(edit->digest, sizeof edit->digest));
    }
}

struct blob *command_encode_edit(const struct auth_edit *edit)
{
    return auth_edit_valid(edit) ? writer_encode(write_edit, edit) : NULL;
}

bool edit_decode(struct slice bytes, struct auth_edit *out)
{
    struct reader reader = reader_of(bytes);
    uint8_t type = read_u8(&reader);
    *out = (struct auth_edit){ .kind = (enum auth_edit_kind)read_u8(&reader) };
    size_t user_size = read_u8(&reader);
    size_t role_size = read_u8(&reader);
    read_zeros(&reader, 4);
    out->user = read_slice(&reader, user_size);
    out->role = read_slice(&reader, role_size);
    if (auth_edit_has_permission(out->kind))
        read_permission(&reader, &out->permission);
    if (out->kind == EDIT_SET_PASSWORD) {
        read_into(&reader, out->salt, sizeof out->salt);
        read_into(&reader, out->digest, sizeof out->digest);
    }
    return type == COMMAND_EDIT_AUTH && reader_ended(&reader) && auth_edit_valid(out);
}

/* ---- Deleting roles and tokens, and the decoder for all commands of this file */

static struct blob *encode_delete(enum command_type type, struct slice name)
{
    if (name.size == 0 || name.size > IDENTITY_NAME_MAX)
        return NULL;
    struct blob *blob = blob_new(DELETE_HEADER_SIZE + name.size);
    struct writer writer = writer_of(blob->data, blob->size);
    write_u8(&writer, (uint8_t)type);
    write_u8(&writer, (uint8_t)name.size);
    write_zeros(&writer, 6);
    write_slice(&writer, name);
    return blob;
}

struct blob *command_encode_delete_role(struct slice name)
{
    return encode_delete(COMMAND_DELETE_ROLE, name);
}

struct blob *command_encode_delete_token(struct slice name_or_id)
{
    return encode_delete(COMMAND_DELETE_TOKEN, name_or_id);
}

static enum err decode_delete(struct slice bytes, struct command *out)
{
    struct reader reader = reader_of(bytes);
    enum command_type type = (enum command_type)read_u8(&reader);
    size_t size = read_u8(&reader);
    read_zeros(&reader, 6);
    struct slice name = read_slice(&reader, size);
    if (!reader_ended(&reader) || size == 0 || size > IDENTITY_NAME_MAX)
        return ERR_CORRUPT;
    *out = (struct command){ .type = type, .subject = name };
    return OK;
}

enum err command_decode_auth(struct slice bytes, struct command *out)
{
    enum command_type type = bytes.size > 0 ? *(const unsigned char *)bytes.data : 0;
    struct auth_role role;
    struct auth_token token;
    struct auth_edit edit;
    if (type == COMMAND_DELETE_ROLE || type == COMMAND_DELETE_TOKEN)
        return decode_delete(bytes, out);
    *out = (struct command){ .type = type, .subject = bytes };
    bool valid = (type == COMMAND_SET_ROLE && role_decode(bytes, &role)) ||
                 (type == COMMAND_SET_TOKEN && token_decode(bytes, &token)) ||
                 (type == COMMAND_EDIT_AUTH && edit_decode(bytes, &edit));
    return valid ? OK : ERR_CORRUPT;
}
