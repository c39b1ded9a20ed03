/* datasets.c - the table of datasets, and how they are written. */
#include "datasets.h"

#include <base/arithmetic.h>
#include <wire/command/command_auth.h>

#include <stdio.h>
#include <stdlib.h>

enum { KIB = 1024, LETTERS_MAX = 1024 * KIB, RESTRICTED_TOKEN = 9 };

/* Each is just large enough that reading all of it takes longer than the overhead of a request. */
const struct dataset_shape DATASET_SHAPES[] = {
    { "short keys", .n_keys = 2000, .key_size = 10, .value_size = 1, .rewrites = 1 },
    { "the longest keys of one segment", 500, KEY_FRAGMENT_SIZE, 1, .rewrites = 1 },
    { "the longest keys", 24, KEY_SIZE_MAX, 1, .rewrites = 1 },
    { "long keys after a short one", 16, KEY_SIZE_MAX, 1, .has_small_first = true },
    { "large values", 4, 10, 256 * KIB, .rewrites = 1, .has_small_first = true },
    { "small values that became large", 1, 10, 128 * KIB, .rewrites = 30,
      .had_small_values = true },
    { "keys with many versions", 16, 10, 1, .rewrites = 100 },
    { "one key in each folder", 1000, 12, 1, .has_folders = true },
    { "keys of one lease", 1000, 10, 1, .leases = ONE_LEASE },
    { "keys with a time to live", 1000, 10, 1, .leases = OWN_LEASES },
    { "deleted keys", 100, 10, 1, .n_deleted = 1000 },
    { "deletes that are not flushed", 100, 10, 1, .n_deleted = 500, .keeps_deletes = true },
};
const size_t N_DATASET_SHAPES = sizeof DATASET_SHAPES / sizeof DATASET_SHAPES[0];

/* ---- keys and values */

struct slice repeated_letter(size_t size)
{
    static char letters[LETTERS_MAX];
    if (letters[0] == '\0')
        memset(letters, 'a', sizeof letters);
    return slice_of(letters, size);
}

static void make_keys(struct dataset *data)
{
    const struct dataset_shape *shape = data->shape;
    uint32_t n = shape->n_deleted + shape->n_keys;
    data->keys = memory_new_array(n, shape->key_size);
    for (uint32_t i = 0; i < n; i++) {
        char *key = data->keys + (size_t)i * shape->key_size, end[16];
        size_t end_size = (size_t)sprintf(end, shape->has_folders ? "%05u/k" : "%05u", i);
        memset(key, 'a', shape->key_size);
        slice_copy(key, slice_text(DATASET_PREFIX));
        memcpy(key + shape->key_size - end_size, end, end_size);
    }
}

/* `i` counts the deleted keys too. */
static struct slice any_key(const struct dataset *data, uint32_t i)
{
    if (i == 0 && data->shape->has_small_first)
        return slice_text(DATASET_PREFIX "0");
    return slice_of(data->keys + (size_t)i * data->shape->key_size, data->shape->key_size);
}

struct slice dataset_key(const struct dataset *data, uint32_t i)
{
    return any_key(data, data->shape->n_deleted + i % data->shape->n_keys);
}

struct slice dataset_value(const struct dataset *data)
{
    static const char number[] = "111111111111111111";
    size_t size = data->shape->value_size;
    return size < sizeof number ? slice_of(number, size) : repeated_letter(size);
}

uint64_t dataset_new_id(struct dataset *data)
{
    return ++data->last_id;
}

/* ---- writing */

static void put_keys(struct dataset *data, uint32_t from, uint32_t to, bool has_small_values)
{
    const struct dataset_shape *shape = data->shape;
    struct kv_op *ops = memory_new_array(to - from, sizeof *ops);
    for (uint32_t i = from; i < to; i++) {
        struct kv_op *op = &ops[i - from];
        bool is_small = has_small_values || (i == 0 && shape->has_small_first);
        *op = (struct kv_op){ KV_SET, .key = any_key(data, i),
                              .value = is_small ? slice_text("1") : dataset_value(data) };
        if (shape->leases != NO_LEASES)
            op->lease = shape->leases == ONE_LEASE ? SHARED_LEASE : dataset_new_id(data);
        op->ttl_ms = shape->leases == OWN_LEASES ? LEASE_TTL_MAX_MS : 0;
    }
    timed_node_write(&data->timed, command_encode_program(ops, to - from));
    free(ops);
}

static void delete_first_keys(struct dataset *data)
{
    const struct kv_op delete = { KV_DELETE, SCOPE_RANGE, slice_text(DATASET_PREFIX),
                                  .end = dataset_key(data, 0) };
    timed_node_write(&data->timed, command_encode_program(&delete, 1));
}

void dataset_restore(struct dataset *data)
{
    const struct dataset_shape *shape = data->shape;
    const struct lease_info lease = { .id = SHARED_LEASE, .ttl_ms = LEASE_TTL_MAX_MS };
    uint32_t n = shape->n_deleted + shape->n_keys;
    timed_node_write(&data->timed, command_encode_lease(&lease));
    put_keys(data, 0, n, shape->had_small_values);
    data->past = timed_node_revision(&data->timed);
    for (uint32_t i = 0; i < shape->rewrites; i++)
        put_keys(data, 0, n, false);
    if (shape->n_deleted > 0)
        delete_first_keys(data);
}

/* Only the delete of a key that is in the store leaves a tombstone in the write buffer. */
void dataset_settle(struct dataset *data)
{
    if (data->shape->keeps_deletes)
        put_keys(data, 0, data->shape->n_deleted, false);
    timed_node_flush(&data->timed);
    if (data->shape->keeps_deletes)
        delete_first_keys(data);
}

/* The permissions resemble the keys, so that comparing them takes long, and they are not in order.
 * Only the last one, for all keys, allows what the requests do. */
static void add_restricted_user(struct dataset *data)
{
    enum { PERMISSIONS = TOKEN_ROLES_MAX * ROLE_PERMISSIONS_MAX, STRIDE = 389 /* a prime */ };
    static char names[TOKEN_ROLES_MAX][16];
    static struct auth_role role = { .n = ROLE_PERMISSIONS_MAX };
    struct auth_token token = { RESTRICTED_TOKEN, slice_text(RESTRICTED_USER), .certificate = true,
                                .n_roles = TOKEN_ROLES_MAX };
    size_t size = min_u64(data->shape->key_size, KEY_FRAGMENT_SIZE);
    char *keys = memory_new_array(role.n, size);
    for (uint32_t i = 0; i < TOKEN_ROLES_MAX; i++) {
        sprintf(names[i], "role%u", i);
        role.name = token.roles[i] = slice_text(names[i]);
        for (uint32_t j = 0; j < role.n; j++) {
            char *key = memcpy(keys + j * size, data->keys, size), end[16];
            sprintf(end, "x%04u", (i * role.n + j) * STRIDE % PERMISSIONS);
            memcpy(key + size - strlen(end), end, strlen(end));
            role.permissions[j] =
                (struct auth_permission){ GRANT_PREFIX, ACCESS_WRITE, .key = slice_of(key, size) };
        }
        if (i == TOKEN_ROLES_MAX - 1)
            role.permissions[role.n - 1] =
                (struct auth_permission){ GRANT_RANGE, ACCESS_WRITE, .key = slice_text("a"),
                                          .end = slice_text("z") };
        timed_node_write(&data->timed, command_encode_role(&role));
    }
    timed_node_write(&data->timed, command_encode_token(&token));
    free(keys);
}

/* Puts 256 short keys with this prefix, and deletes them again. */
static double measure_plain_batch(struct timed_node *timed, const char *prefix)
{
    enum { PUTS = 256 };
    static char keys[PUTS][8];
    static struct kv_op puts[PUTS];
    for (unsigned i = 0; i < PUTS; i++) {
        snprintf(keys[i], sizeof keys[i], "%s%02x", prefix, i);
        puts[i] = (struct kv_op){ KV_SET, .key = slice_text(keys[i]), .value = slice_text("1") };
    }
    struct blob *batch = command_encode_program(puts, PUTS);
    double bytes = (double)batch->size, units = (double)timed_node_write(timed, batch);
    const struct kv_op delete = { KV_DELETE, SCOPE_PREFIX, .key = slice_text(prefix) };
    timed_node_write(timed, command_encode_program(&delete, 1));
    return units / bytes;
}

void dataset_start(struct dataset *data, const struct dataset_shape *shape)
{
    *data = (struct dataset){ .shape = shape, .last_id = SHARED_LEASE };
    timed_node_start(&data->timed);
    make_keys(data);
    add_restricted_user(data);
    data->units_per_byte = measure_plain_batch(&data->timed, EMPTY_PREFIX);
    dataset_restore(data);
    timed_node_flush(&data->timed);
    data->adjacent_units_per_byte = measure_plain_batch(&data->timed, EMPTY_PREFIX);
}

void dataset_stop(struct dataset *data)
{
    timed_node_stop(&data->timed);
    free(data->keys);
}
