/* scenes.c - the commands of the golden test.
 *
 * A scene that a released version plays never changes: add another, with a later `since`.  So
 * limits appear here as numbers, not by their names, and nothing is shared with other tests.  No
 * expression draws two random numbers, because compilers evaluate them in different orders. */
#include "golden_run.h"

#include <auth/role_edits.h>
#include <base/encoding/lock_key.h>
#include <statemachine/statemachine_charges.h>
#include <statemachine/statemachine_leases.h>
#include <wire/checksum.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>
#include <wire/command/command_quota.h>

#define PICK_OF(type, ...)                                                                         \
    (((const type[]){ __VA_ARGS__ })[below(sizeof((const type[]){ __VA_ARGS__ }) / sizeof(type))])
#define PICK(...) PICK_OF(uint32_t, __VA_ARGS__)

enum { KIB = 1024, MIB = 1024 * KIB, KEYS = 24, NAMES = 5 };

static char filler[11 * MIB]; /* zeros */
static struct kv_op ops[10242];

static uint32_t below(uint64_t n)
{
    return (uint32_t)(next_random(&run.random) % n);
}

static bool one_in(uint64_t n)
{
    return below(n) == 0;
}

static struct slice bytes(size_t size)
{
    return slice_of(filler, size);
}

static enum err run_op(struct kv_op op)
{
    return run_command(command_encode_program(&op, 1));
}

static enum err run_repeated(struct kv_op op, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        ops[i] = op;
    return run_command(command_encode_program(ops, n));
}

/* These take the command. */
static struct blob *as_user(uint64_t token, uint32_t generation, struct blob *command)
{
    struct blob *with =
        command != NULL ? command_encode_as_user(token, generation, blob_slice(command)) : NULL;
    blob_unref(command);
    return with;
}

static struct blob *idempotent(struct idempotency idempotency, struct blob *command)
{
    struct blob *with =
        command != NULL ? command_encode_idempotent(&idempotency, blob_slice(command)) : NULL;
    blob_unref(command);
    return with;
}

/* Valid until the next call. */
static struct slice numbered(const char *prefix, uint64_t number, size_t size)
{
    static char text[8192];
    size_t used = (size_t)snprintf(text, sizeof text, "%s%06u", prefix, (unsigned)number);
    memset(text + used, '.', size > used ? size - used : 0);
    return slice_of(text, size > used ? size : used);
}

static void put_many(const char *prefix, uint32_t from, uint32_t to, size_t key_size,
                     size_t value_size)
{
    for (uint32_t i = from; i < to; i++)
        run_op((struct kv_op){
            .type = KV_SET, .key = numbered(prefix, i, key_size), .value = bytes(value_size) });
}

/* ---- random commands */

static struct slice any_key(void)
{
    static char keys[KEYS][1000];
    uint64_t i = below(KEYS);
    snprintf(keys[i], sizeof keys[i], "%c/%0*u", (char)('a' + i % 3), i < KEYS - 3 ? 1 : 900,
             (unsigned)i);
    return slice_text(keys[i]);
}

static struct slice any_prefix(void)
{
    static const char *const prefixes[] = { "", "a/", "b/", "b/1", "c", "d" };
    return slice_text(prefixes[below(6)]);
}

static struct slice any_name(void)
{
    static const char *const names[NAMES] = { "ann", "bob", "cy", "dee", "root" };
    return slice_text(names[below(NAMES)]);
}

static struct slice any_value(void)
{
    static const char *const texts[] = { "",    "9",  "10",   "-3",
                                         "007", " 1", "text", "9223372036854775807" };
    return one_in(8) ? bytes(PICK(300, 2000, 5000, 40000)) : slice_text(texts[below(8)]);
}

static uint64_t any_revision(void)
{
    uint64_t latest = statemachine_revision(run.m.sm), back = PICK(0, 1, 2, 3, 6, 20, 200);
    return latest + 1 > back ? latest + 1 - back : 1;
}

static void choose_scope(struct kv_op *op)
{
    op->scope = PICK(SCOPE_KEY, SCOPE_KEY, SCOPE_KEY, SCOPE_PREFIX, SCOPE_RANGE);
    op->key = op->scope == SCOPE_PREFIX ? any_prefix() : any_key();
    if (op->scope == SCOPE_RANGE && !one_in(4))
        op->end = any_key();
}

static struct kv_op any_guard(void)
{
    struct kv_op op = { .type = KV_GUARD };
    choose_scope(&op);
    op.aspect = PICK(ASPECT_EXISTS, ASPECT_VALUE, ASPECT_REVISION, ASPECT_CREATE_REVISION,
                     ASPECT_VERSION, ASPECT_LEASE);
    op.relation = op.aspect == ASPECT_EXISTS ? RELATION_EQ : RELATION_EQ + below(6);
    op.holds_if_empty = op.scope != SCOPE_KEY && one_in(2);
    if (op.aspect == ASPECT_VALUE)
        op.value = any_value();
    else
        op.number = op.aspect == ASPECT_EXISTS || one_in(2) ? below(2) : any_revision();
    return op;
}

static void choose_put(struct kv_op *op)
{
    op->keep_value = one_in(20);
    op->keep_lease = one_in(20);
    if (op->keep_value || op->keep_lease)
        op->condition = CONDITION_EXISTS;
    if (!op->keep_value)
        op->value = any_value();
    if (!op->keep_lease && one_in(6)) {
        op->ttl_ms = PICK(0, 5000);
        op->lease = 1 + below(op->ttl_ms > 0 ? 1000 : 4);
    }
}

static struct kv_op any_operation(void)
{
    struct kv_op op = { .type = PICK(KV_SET, KV_SET, KV_SET, KV_SET, KV_ADD, KV_DELETE, KV_GET,
                                     KV_GET) };
    op.key = any_key();
    if (op.type == KV_SET)
        choose_put(&op);
    else if (op.type == KV_ADD)
        op.number = PICK_OF(uint64_t, 1, 5, UINT64_MAX, INT64_MAX);
    else
        choose_scope(&op);
    if (op.type == KV_GET && (op.deferrable = one_in(3)))
        op.as_of = one_in(2) ? any_revision() : 0;
    else if (op.type == KV_GET && op.scope != SCOPE_KEY)
        op.number = PICK(1, 3, 1000);
    else if (op.scope == SCOPE_KEY && op.condition == CONDITION_NONE && one_in(10))
        op.condition = PICK(CONDITION_REVISION, CONDITION_EXISTS);
    if (op.condition == CONDITION_REVISION)
        op.revision = one_in(2) ? any_revision() : 0;
    return op;
}

static struct blob *any_program(void)
{
    if (one_in(25)) {
        struct kv_op revert = { .type = KV_REVERT, .as_of = any_revision() };
        choose_scope(&revert);
        revert.revision = one_in(3) ? any_revision() : 0;
        revert.dry_run = one_in(3);
        return command_encode_program(&revert, 1);
    }
    uint32_t n_if = one_in(2) ? below(3) : 0, n_then = 1 + below(3),
             n_else = n_if > 0 ? below(3) : 0;
    for (uint32_t i = 0; i < n_if + n_then + n_else; i++)
        ops[i] = i < n_if ? any_guard() : any_operation();
    return n_if > 0 ? command_encode_txn(ops, n_if, n_then, n_else)
                    : command_encode_program(ops, n_then);
}

static struct blob *any_lease_command(void)
{
    struct lease_info lease = { .id = 1 + below(4) };
    const struct lease *granted = statemachine_lease(run.m.sm, lease.id);
    switch (below(10)) {
    case 0:
        return command_encode_end_lease(lease.id);
    case 1:
        return command_encode_end_unused_lease(lease.id);
    case 2:
        lease.granted = granted != NULL && one_in(2) ? granted->info.granted : 1;
        return command_encode_expiry(&lease);
    case 3:
    case 4:
        return command_encode_renew_lease(lease.id);
    case 5:
        return command_encode_expire();
    default:
        lease.ttl_ms = PICK_OF(uint64_t, 1000, 30000, 9000000000000);
        return command_encode_lease(&lease);
    }
}

static struct auth_permission any_permission(void)
{
    struct auth_permission p = { .scope = PICK(GRANT_KEY, GRANT_PREFIX, GRANT_PREFIX, GRANT_RANGE,
                                               GRANT_ADMIN) };
    if (p.scope == GRANT_ADMIN) {
        p.areas = 1 + below(15);
        return p;
    }
    p.access = PICK(ACCESS_READ, ACCESS_WRITE, ACCESS_WRITE, ACCESS_WRITE_ONLY);
    p.key = p.scope == GRANT_KEY ? any_key() : any_prefix();
    if (p.scope == GRANT_RANGE)
        p.end = any_prefix();
    return p;
}

static struct blob *any_role(void)
{
    struct auth_role role = { .name = any_name() };
    role.n = below(5);
    for (uint32_t i = 0; i < role.n; i++)
        role.permissions[i] = any_permission();
    return command_encode_role(&role);
}

static struct blob *any_token(void)
{
    struct auth_token token = { .id = 1 + below(NAMES), .n_roles = 1 };
    token.name = any_name();
    token.roles[0] = any_name();
    token.expires_ms = one_in(3) ? run.time_ms + below(100000) : 0;
    token.certificate = one_in(5);
    token.generation = !token.certificate && one_in(2);
    token.digest[0] = !token.certificate;
    return command_encode_token(&token);
}

static struct blob *any_edit(void)
{
    struct auth_edit edit = { .kind = EDIT_ENABLE + below(8) };
    if (auth_edit_has_user(edit.kind))
        edit.user = any_name();
    if (auth_edit_has_role(edit.kind))
        edit.role = any_name();
    if (auth_edit_has_permission(edit.kind))
        edit.permission = any_permission();
    edit.salt[0] = edit.digest[0] = edit.kind == EDIT_SET_PASSWORD;
    return command_encode_edit(&edit);
}

static struct blob *any_auth_command(void)
{
    uint64_t kind = below(16);
    return kind == 0   ? command_encode_delete_role(any_name())
           : kind == 1 ? command_encode_delete_token(any_name())
           : kind == 2 ? command_encode_time()
           : kind < 6  ? any_role()
           : kind < 10 ? any_token()
                       : any_edit();
}

static struct blob *any_other_command(void)
{
    struct member_info member = { 1 + below(5), slice_text("name"), slice_text("moved:1"),
                                  slice_text("host:2") };
    uint64_t kind = below(12);
    return kind == 0   ? command_encode_backup_verified()
           : kind == 1 ? command_encode_jump(PICK_OF(uint64_t, 0, 99999999999999))
           : kind < 5  ? command_encode_announce(&member)
                       : command_encode_compact(any_revision());
}

/* Few keys, so that there are retries, and reuses for other requests. */
static struct blob *maybe_idempotent(struct blob *command)
{
    if (!one_in(4))
        return command;
    struct idempotency idempotency = { .key = numbered("request", below(12), 0) };
    idempotency.done = slice_text(one_in(3) ? "request000001 request000002" : "");
    idempotency.fingerprint = one_in(5);
    idempotency.window_ms = PICK(1000, 20000, 60000);
    return idempotent(idempotency, command);
}

static struct blob *any_command(void)
{
    run.time_ms = run.time_ms + below(500) - 50; /* a leader's clock may go back */
    run.term += one_in(50);
    run.cost = PICK(NOT_EXPENSIVE, MODERATELY_EXPENSIVE, EXPENSIVE_RESULTS, EXPENSIVE_READS);
    return one_in(25)  ? any_other_command()
           : one_in(7) ? any_lease_command()
                       : maybe_idempotent(any_program());
}

/* ---- scenes */

static void keys_and_leases(void)
{
    for (int i = 0; i < 4000; i++) {
        run_command(any_command());
        if (one_in(300))
            run_configure(3 + below(3));
    }
}

static void charge_limit_and_quota(void)
{
    for (int i = 0; i < 3000; i++) {
        struct state_account account = statemachine_account(run.m.sm);
        uint64_t charge_limit = account.charged + below(40000),
                 quota = one_in(2) ? account.data_bytes + below(600) : 0;
        run_command(i % 20 == 0  ? command_encode_limits(charge_limit, quota)
                    : one_in(10) ? any_role()
                                 : any_command());
    }
    /* Stored results may exceed the charge limit by a fixed amount. */
    run_command(command_encode_limits(0, 0));
    for (uint32_t i = 0; i < 12; i++) {
        run_command(command_encode_limits(statemachine_account(run.m.sm).charged, 0));
        for (uint32_t j = 0; j < 20 * i; j++) {
            for (uint32_t k = 0; k < i; k++)
                ops[k] = op_delete("absent");
            run_command(idempotent(
                (struct idempotency){ numbered("full", 1000 * i + j, 64), .window_ms = 60000 },
                command_encode_program(ops, i)));
        }
    }
    for (uint32_t i = 0; i < 2000; i++)
        run_command(
            idempotent((struct idempotency){ numbered("fuller", i, 64), .window_ms = 60000 },
                       command_encode_program(ops, 1)));
}

static void permissions(void)
{
    for (int i = 0; i < 6000; i++) {
        bool is_admin = one_in(4);
        struct blob *command = is_admin ? any_auth_command() : any_command();
        uint64_t token = is_admin && !one_in(4) ? 0 : below(NAMES + 1);
        uint32_t generation = token != 0 ? PICK(0, 1, UINT32_MAX, UINT32_MAX) : 0;
        bool has_header = command != NULL && command->data[0] != COMMAND_ANNOUNCE &&
                          command->data[0] != COMMAND_TIME;
        run_command(has_header && !one_in(8) ? as_user(token, generation, command) : command);
    }
}

static void import_step(enum import_action action, uint64_t session, uint64_t revision,
                        struct encoded_items *items)
{
    run_command(command_encode_import(
        &(struct import_step){ action, session, 7, revision, encoded_items_slice(items) }));
    encoded_items_clear(items);
}

static void add_changes(struct encoded_items *items, uint64_t first)
{
    for (uint64_t i = 0; i < 40; i++) {
        struct kv_item item = { .key = any_key(), .revision = first + i / 2 };
        if (!one_in(5)) {
            item.value = any_value();
            item.create_revision = 2;
            item.version = 1 + below(40);
            item.lease = below(3);
        }
        encoded_items_add(items, &item);
    }
}

static void imports(void)
{
    struct encoded_items items = { 0 };
    for (uint64_t session = 1; session <= 12; session++) {
        uint64_t revision = 100 * session;
        import_step(IMPORT_BEGIN, session, revision, &items);
        import_step(IMPORT_CLEAR, session - 1, 0, &items);
        import_step(IMPORT_CLEAR, session, 0, &items);
        run_command(any_program());
        add_changes(&items, revision - 30);
        import_step(IMPORT_LOAD, session, revision, &items);
        import_step(IMPORT_FINISH, session, revision, &items);
        add_changes(&items, revision + 1);
        import_step(IMPORT_APPEND, session, revision, &items);
        import_step(IMPORT_RESET_LEASES, session, 0, &items);
        import_add_lease(&items, &(struct lease_info){ .id = 1 + below(3), .ttl_ms = 7000 });
        import_step(IMPORT_SET_LEASES, session, 0, &items);
    }
    import_step(IMPORT_FINISH, 12, 1220, &items);
    import_step(IMPORT_BEGIN, 13, 2000, &items);
}

/* The charge has steps where a row stops sharing a gap, needs parts, or has a long key. */
static void sizes(void)
{
    for (size_t size = 1; size <= 8192; size += size < 1000 ? 1 : 31) {
        run_op((struct kv_op){ .type = KV_SET, .key = bytes(size) });
        run_op((struct kv_op){
            .type = KV_SET, .key = bytes(size), .value = bytes(size), .lease = 1, .ttl_ms = 1000 });
        run_op((struct kv_op){ .type = KV_DELETE, .key = bytes(size) });
    }
    for (size_t size = 0; size < 100 * KIB; size += size < 2200 ? 1 : size / 16)
        run_op((struct kv_op){ .type = KV_SET, .key = bytes(1), .value = bytes(size) });
}

/* Each limit, and one more. */
static void limits(void)
{
    put_many("k", 0, 1100, 0, 1);
    for (uint32_t more = 0; more <= 1; more++) {
        run_op((struct kv_op){ .type = KV_SET, .key = bytes(8192 + more) });
        run_op((struct kv_op){ .type = KV_SET, .key = bytes(1), .value = bytes(10 * MIB + more) });
        run_op((struct kv_op){
            .type = KV_GET, .scope = SCOPE_PREFIX, .key = slice_text("k"), .number = 1000 + more });
        run_repeated(op_set("a", "1"), 1025 + more);
        run_repeated(op_delete_prefix("absent"), 256 + more);
        run_command(command_encode_lease(&(struct lease_info){ .id = 1, .ttl_ms = 1000 - more }));
        run_command(
            command_encode_lease(&(struct lease_info){ .id = 2, .ttl_ms = 9000000000000 + more }));
        run_command(idempotent((struct idempotency){ numbered("", 0, 64 + more), .window_ms = 1 },
                               program_of(op_get("a"))));
        run_command(
            idempotent((struct idempotency){ slice_text("i"), .window_ms = 604800000 + more },
                       program_of(op_get("a"))));
    }
    for (uint32_t more = 0; more <= 1; more++) { /* results of 11 MiB */
        run_op((struct kv_op){ .type = KV_SET,
                               .key = bytes(2),
                               .value = bytes(MIB - 3 - 2 * KV_ITEM_OVERHEAD + more) });
        ops[0] = (struct kv_op){ .type = KV_GET, .key = bytes(1) };
        ops[1] = (struct kv_op){ .type = KV_GET, .key = bytes(2) };
        run_command(command_encode_program(ops, 2));
    }
    uint64_t before = statemachine_revision(run.m.sm);
    run_op(op_delete_prefix("k"));
    run_op((struct kv_op){
        .type = KV_REVERT, .scope = SCOPE_PREFIX, .key = slice_text("k"), .as_of = before });
    for (uint32_t i = 0; i < 4097; i++) {
        struct auth_role role = { .name = numbered("role", i, 0) };
        run_command(command_encode_role(&role));
    }
    for (uint32_t i = 0; i < 4097; i++)
        run_command(command_encode_token(
            &(struct auth_token){ .id = i + 1, .name = numbered("token", i, 0), .digest = { 1 } }));
    for (uint32_t i = 0; i < 65; i++)
        run_command(command_encode_edit(&(struct auth_edit){
            EDIT_GRANT_PERMISSION, .role = slice_text("role000001"),
            .permission = { GRANT_KEY, ACCESS_READ, .key = numbered("k", i, 0) } }));
    for (uint32_t i = 0; i < 17; i++)
        run_command(command_encode_edit(&(struct auth_edit){
            EDIT_GRANT_ROLE, slice_text("token000001"), .role = numbered("role", i, 0) }));
}

static void work_limits(void)
{
    struct kv_op guard = { .type = KV_GUARD,
                           .scope = SCOPE_PREFIX,
                           .key = slice_text("k"),
                           .aspect = ASPECT_VERSION,
                           .relation = RELATION_GT };
    put_many("k", 0, 1020, 0, 0);
    run.cost = NOT_EXPENSIVE;
    for (uint32_t keys = 1020; keys < 1035; keys++) {
        put_many("k", keys, keys + 1, 0, 0);
        run_op(guard);
    }
    for (uint64_t limit = 200; limit < 210; limit++)
        run_op((struct kv_op){
            .type = KV_GET, .scope = SCOPE_PREFIX, .key = slice_text("k"), .number = limit });
    for (size_t size = 64 * KIB; size < 64 * KIB + 128;
         size += 8) { /* the retry of a large result */
        const struct idempotency retry = { .key = numbered("large", size, 0), .window_ms = 60000 };
        run_op((struct kv_op){ .type = KV_SET, .key = slice_text("v"), .value = bytes(size) });
        run.cost = EXPENSIVE_RESULTS;
        run_command(idempotent(retry, program_of(op_get("v"))));
        run.cost = NOT_EXPENSIVE;
        run_command(idempotent(retry, program_of(op_get("v"))));
    }
    for (size_t size = 64 * KIB - 10; size < 64 * KIB + 2; size++) {
        run_op((struct kv_op){ .type = KV_SET, .key = slice_text("v"), .value = bytes(size) });
        run_op(op_get("v"));
        run_op((struct kv_op){ .type = KV_GET, .key = slice_text("v"), .deferrable = true });
        run_op((struct kv_op){ .type = KV_SET,
                               .key = slice_text("v"),
                               .condition = CONDITION_EXISTS,
                               .keep_value = true });
    }
    run_op(op_delete_prefix("k"));
    run.cost = EXPENSIVE_READS;
    run_op(op_delete_prefix("k"));
    put_many("k", 0, 40, 8192, 0);
    run_repeated(guard, 216);
    run_repeated(guard, 217);
    run.cost = MODERATELY_EXPENSIVE;
    for (uint32_t n = 5; n < 9; n++)
        run_repeated(guard, n);
    for (size_t size = MIB - 2; size <= MIB; size++) {
        run_op((struct kv_op){ .type = KV_SET, .key = slice_text("v"), .value = bytes(size) });
        run_op(op_get("v"));
    }
    put_many("m", 0, 4657, 0, 0);
    for (uint32_t i = 0; i < 4; i++) { /* until the range is small enough */
        run_op(op_delete_prefix("m"));
        run_op((struct kv_op){ .type = KV_POP, .scope = SCOPE_PREFIX, .key = slice_text("m") });
    }
}

static void add_identities(uint64_t n)
{
    for (uint64_t id = 1; id <= n; id++)
        run_command(command_encode_token(&(struct auth_token){ .id = id,
                                                               .name = numbered("client", id, 0),
                                                               .digest = { 1 },
                                                               .n_roles = 1,
                                                               .roles = { slice_text("root") } }));
}

/* One client after the other takes what it can get. */
static void share(struct blob *(*request)(uint64_t number), uint64_t clients)
{
    uint64_t number = 0;
    add_identities(clients);
    for (uint64_t client = 1; client <= clients; client++)
        while (run_command(as_user(client, 0, request(++number))) == OK)
            if (number > 400000)
                ck_abort_msg("there is no limit");
    run_command(request(++number));
}

static struct blob *grant(uint64_t number)
{
    return command_encode_lease(&(struct lease_info){ .id = number, .ttl_ms = 1000 });
}

static struct blob *small_result(uint64_t number)
{
    return idempotent((struct idempotency){ numbered("", number, 0), .window_ms = 1000 },
                      command_encode_program(ops, 0));
}

static struct blob *large_result(uint64_t number)
{
    return idempotent((struct idempotency){ numbered("", number, 0), .window_ms = 1000 },
                      program_of(op_get("k000000")));
}

static void sharing_leases(void)
{
    share(grant, 3);
}

static void sharing_results(void)
{
    share(small_result, 1);
    run.time_ms += 2000; /* they expire, a few with each entry and more with a compaction */
    run_op(op_set("a", "1"));
    run_command(command_encode_compact(2));
}

static void sharing_result_bytes(void)
{
    put_many("k", 0, 1, 0, 200 * KIB);
    share(large_result, 6);
}

/* A new command, operation, flag or value changes which of these bytes are valid, unless it belongs
 * to a later version. */
static void invalid_commands(void)
{
    struct encoded_items items = { 0 };
    for (int i = 0; i < 400; i++) {
        struct blob *command = i == 0   ? command_encode_limits(1, 1)
                               : i == 1 ? command_encode_import(&(struct import_step){
                                              IMPORT_BEGIN, 1, 1, 1, encoded_items_slice(&items) })
                               : i % 4 == 0 ? any_auth_command()
                               : i % 8 == 1 ? any_other_command()
                               : i % 8 == 2 ? any_lease_command()
                                            : any_command();
        for (size_t at = 0; command != NULL && command->size < 200 && at < command->size && at < 24;
             at++) {
            unsigned char valid[256], original = command->data[at];
            for (unsigned byte = 0; byte < 256; byte++) {
                command->data[at] = (unsigned char)byte;
                run.refused += !(valid[byte] = run_accepts(blob_slice(command)));
            }
            command->data[at] = original;
            run.commands = checksum(run.commands, slice_of(valid, sizeof valid));
        }
        blob_unref(command);
    }
}

/* ---- queues, bounded counters and touches */

static struct kv_op any_queue_operation(void)
{
    struct kv_op op = { .type = PICK(KV_APPEND, KV_POP, KV_POP, KV_ADD) };
    op.scope = op.type == KV_ADD ? SCOPE_KEY : SCOPE_PREFIX;
    op.key = op.type == KV_ADD ? any_key() : any_prefix();
    if (op.type == KV_ADD) {
        op.number = PICK_OF(uint64_t, 1, 5, UINT64_MAX);
        op.min = (op.has_min = one_in(2)) ? -3 : 0;
        op.max = (op.has_max = one_in(2)) ? 10 : 0;
    }
    if (op.type == KV_POP && one_in(2))
        op.to = any_prefix();
    if (op.type == KV_APPEND || op.to.size > 0)
        op.value = any_value();
    if (op.to.size > 0 || (op.type != KV_POP && one_in(3))) {
        op.ttl_ms = PICK(0, 5000);
        op.lease = 1 + below(op.ttl_ms > 0 ? 1000 : 4);
    }
    return op;
}

static struct blob *any_queue_program(void)
{
    uint32_t n_if = below(2), n = n_if + 1 + below(4);
    for (uint32_t i = n_if; i < n; i++)
        ops[i] = one_in(3) ? any_operation() : any_queue_operation();
    if (n_if > 0) {
        ops[0] = (struct kv_op){ .type = KV_GUARD, .aspect = PICK(ASPECT_NUMBER, ASPECT_COUNT) };
        choose_scope(&ops[0]);
        ops[0].relation = RELATION_EQ + below(6);
        ops[0].number = (uint64_t)below(12) - 1;
    }
    return command_encode_txn(ops, n_if, n - n_if, 0);
}

static void queues(void)
{
    for (int i = 0; i < 3000; i++) {
        struct blob *command = one_in(3) ? any_command() : maybe_idempotent(any_queue_program());
        bool is_program = command != NULL && command->data[0] == COMMAND_PROGRAM;
        run_command(is_program && one_in(3) ? as_user(1 + below(NAMES), UINT32_MAX, command)
                                            : command);
        if (one_in(10))
            run_command(one_in(2) ? any_role() : any_token());
    }
}

/* Lists with patterns and delimiters: after any other step, and then many in one program.  The
 * keys that do not match count as work too. */
static void searching_lists(void)
{
    static const char *const patterns[] = { "", "*", "a/*", "**1*", "*/0**" };
    static const char *const delimiters[] = { "", "/", "1", "00" };
    struct kv_op list = { .type = KV_GET, .scope = SCOPE_PREFIX };
    for (int i = 0; i < 500; i++) {
        list.key = any_prefix();
        list.match = slice_text(patterns[below(5)]);
        list.delimiter = slice_text(delimiters[below(4)]);
        list.number = PICK(1, 3, 1000);
        ops[0] = any_operation();
        ops[1] = list;
        run_command(command_encode_program(ops, 2));
    }
    list = (struct kv_op){ KV_GET, SCOPE_PREFIX, slice_text("k"), .number = 1000 };
    put_many("k", 0, 40, 100, 0);
    for (uint32_t n = 1; n <= PROGRAM_RANGES_MAX; n += 3) {
        list.match = slice_text(n % 2 == 0 ? "**none" : "");
        list.delimiter = slice_text(n % 2 == 0 ? "" : "03");
        run_repeated(list, n);
    }
}

static void long_programs(void)
{
    struct kv_op append = { .type = KV_APPEND, .scope = SCOPE_PREFIX, .key = slice_text("k") };
    struct kv_op claim = {
        .type = KV_POP, .scope = SCOPE_PREFIX, .key = append.key, .to = slice_text("c"), .lease = 1
    };
    run_repeated(append, 10242);
    run_repeated(append, 10241);
    for (size_t size = 8166; size <= 8167; size++)
        run_op((struct kv_op){ .type = KV_APPEND, .scope = SCOPE_PREFIX, .key = bytes(size) });
    run_command(grant(1));
    run.cost = NOT_EXPENSIVE;
    while (run_op(claim) == OK) /* until it is expensive */
        ;
    run.cost = EXPENSIVE_READS;
    run_repeated(claim, 257);
    for (uint32_t i = 0; i < 10241; i++) /* each has a lease of its own */
        ops[i] = (struct kv_op){ .type = KV_APPEND,
                                 .scope = SCOPE_PREFIX,
                                 .key = slice_text("t"),
                                 .lease = 2 + i,
                                 .ttl_ms = 1000 };
    run_command(command_encode_program(ops, 10241));
    run_op(op_delete_prefix("t"));
    for (uint32_t i = 0; i < 10241; i++) /* a trial whose searches exceed the limit */
        ops[i] = i < 256 ? op_delete_prefix("x") : op_get("x");
    run_command(command_encode_program(ops, 10241));
}

static void times_to_live(void)
{
    static const char *const keys[] = { "a", "b", "c", "d" };
    for (uint64_t i = 0; i < 600; i++) {
        struct slice key = slice_text(keys[below(4)]);
        uint64_t ttl_ms = 1000 + below(3000), kind = below(8);
        if (kind == 0)
            run_command(command_encode_expire());
        else if (kind == 1)
            run_command(any_command());
        else if (kind < 4)
            run_op((struct kv_op){ .type = KV_SET,
                                   .key = key,
                                   .value = slice_text("1"),
                                   .lease = 1000 + i,
                                   .ttl_ms = ttl_ms });
        else if (kind < 6)
            run_op((struct kv_op){
                .type = KV_TOUCH, .key = key, .lease = 1000 + i, .ttl_ms = ttl_ms });
        else
            run_op((struct kv_op){
                .type = kind == 6 ? KV_SET : KV_ADD, .key = key, .keep_lease = true });
    }
}

/* Expiries that name their keys, among commands that meet the leases which those leave behind. */
static void named_expiries(void)
{
    static const char *const keys[] = { "a", "b", "c", "d" };
    static struct slice named[EXPIRE_KEYS_MAX];
    for (uint64_t i = 0; i < 600; i++) {
        uint64_t recent_lease = 1000 + i - below(10), kind = below(12);
        named[0] = slice_text(keys[below(4)]);
        named[1] = slice_text(keys[below(4)]);
        if (kind == 0)
            run_command(command_encode_expire());
        else if (kind == 1)
            run_command(command_encode_renew_lease(recent_lease));
        else if (kind == 2)
            run_command(command_encode_end_lease(recent_lease));
        else if (kind < 8)
            run_command(command_encode_expire_keys(named, 2));
        else
            run_op((struct kv_op){ KV_SET, .key = named[0], .lease = 1000 + i, .ttl_ms = 1000 });
    }
    for (size_t i = 0; i < EXPIRE_KEYS_MAX; i++)
        named[i] = slice_text(keys[i % 4]);
    run_command(command_encode_expire_keys(named, EXPIRE_KEYS_MAX));
}

/* Claims, and the results of deletes, with the limits ever further below the totals. */
static void overdrafts(void)
{
    struct kv_op append = {
        .type = KV_APPEND, .scope = SCOPE_PREFIX, .key = slice_text("k"), .value = bytes(400)
    };
    struct kv_op pop = { .type = KV_POP, .scope = SCOPE_PREFIX, .key = append.key };
    struct kv_op claim = {
        .type = KV_POP, .scope = SCOPE_PREFIX, .key = append.key, .to = slice_text("c"), .lease = 1
    };
    run_command(grant(1));
    for (int i = 0; i < 2; i++)
        run_repeated(append, 8000);
    run_command(command_encode_limits(0, 0));
    for (uint32_t i = 0; i < 600; i++) /* the first results are stored at any limit */
        run_command(
            idempotent((struct idempotency){ numbered("first", i, 64), .window_ms = 3600000 },
                       command_encode_program(&pop, 1)));
    for (uint32_t i = 0; i < 256; i++) {
        struct state_account account = statemachine_account(run.m.sm);
        run_command(command_encode_limits(account.charged - 6 * MIB - i * 8 * KIB, 0));
        run_command(
            idempotent((struct idempotency){ numbered("later", i, 64), .window_ms = 3600000 },
                       command_encode_program(&pop, 1)));
        run_op(claim);
        run_command(command_encode_limits(UINT64_MAX, account.data_bytes - i * 2 * KIB));
        run_op(claim);
    }
}

/* The attempts of requests that wait: half are transactions, and half are batches. */
static void attempts(void)
{
    for (int i = 0; i < 1000; i++) {
        struct blob *plain = any_queue_program();
        struct blob *attempt =
            plain != NULL ? command_encode_must_be_ready(blob_slice(plain), true) : NULL;
        blob_unref(plain);
        run_command(attempt != NULL ? maybe_idempotent(attempt) : NULL);
        if (one_in(3))
            run_command(any_command());
    }
}

/* Most undo one of the latest revisions, because the keys of an older one have changed again. */
static void undos(void)
{
    for (int i = 0; i < 1000; i++) {
        run_command(any_command());
        if (!one_in(3))
            continue;
        uint64_t latest = statemachine_revision(run.m.sm), back = below(4);
        struct kv_op undo = { .type = KV_REVERT, .scope = SCOPE_PREFIX, .undo = true };
        undo.as_of = latest > back && !one_in(4) ? latest - back : any_revision();
        undo.dry_run = one_in(4);
        if (one_in(2))
            choose_scope(&undo);
        run_op(undo);
    }
}

static void authors(void)
{
    for (int i = 0; i < 300; i++) {
        struct blob *command = any_command();
        run_command(command != NULL ? command_encode_as_root(blob_slice(command)) : NULL);
        blob_unref(command);
    }
}

static struct blob *any_quota_command(void)
{
    struct slice prefix = any_prefix();
    uint64_t max_bytes = one_in(2) ? below(3000) : 0;
    uint64_t max_keys = one_in(2) ? below(10) : 0;
    return one_in(4) ? command_encode_delete_quota(prefix)
                     : command_encode_quota(prefix, max_bytes, max_keys);
}

static void quotas(void)
{
    for (int i = 0; i < 3000; i++)
        run_command(one_in(15)  ? any_quota_command()
                    : one_in(3) ? any_queue_program()
                                : any_command());
}

/* The steps of a first count, the number of quotas, and the allowances. */
static void quota_limits(void)
{
    static char name[32];
    const struct kv_op claim = { KV_POP, SCOPE_PREFIX, slice_text("q/j"), .to = slice_text("q/c"),
                                 .lease = 1 };
    run_command(grant(1));
    put_many("q/j", 0, 9000, 0, 0);
    put_many("q/k", 0, 100, 8192, 0);
    run_command(command_encode_quota(slice_text("q/"), 0, 1));
    for (int i = 0; i < 8; i++)
        run_command(command_encode_count_quota());
    for (uint32_t i = 0; i < 1000; i++)
        run_command(command_encode_quota(numbered("r", i, 256), 1, 1));
    for (uint32_t i = 0; i < 1100; i++)
        run_op(claim);
    for (uint32_t i = 0; i < 16000; i++) {
        if (i == 4000)
            run_command(command_encode_quota(slice_text("q/"), 1, 0));
        if (i == 6000) {
            run_command(command_encode_delete_quota(slice_text("q/")));
            run_command(command_encode_limits(UINT64_MAX, 1));
        }
        snprintf(name, sizeof name, "q/l%05u/1", i);
        size_t size = i < 4000 ? 0 : i % 16 == 0 ? 1015 : 1014;
        run_op((struct kv_op){ KV_SET, .key = slice_text(name), .value = bytes(size), .lease = 1 });
    }
}

/* Few idempotency keys, sent by identities whose roles change, and that come and go. */
static void team_retries(void)
{
    static const char *const role_names[] = { "ann", "bob" };
    static struct auth_role role;
    char lock[1 + LOCK_KEY_SUFFIX_MAX + 1] = "a";
    lock_key_suffix(lock_lease_id(slice_text("a"), 1, 0), lock + 1);
    const struct kv_op release[] = {
        { KV_GUARD, .key = slice_text(lock), .aspect = ASPECT_EXISTS, .relation = RELATION_EQ,
          .number = 1 },
        { KV_DELETE, .key = slice_text(lock) },
    };
    for (uint64_t i = 0; i < 3000; i++) {
        if (i < 2 || one_in(40)) {
            role = (struct auth_role){ .name = slice_text(role_names[i % 2]), .n = 1 };
            role.permissions[0] =
                (struct auth_permission){ GRANT_PREFIX, ACCESS_WRITE,
                                          .key = slice_text(one_in(4) ? "b/" : "") };
            run_command(command_encode_role(&role));
        }
        uint64_t id = 1 + below(NAMES);
        if (one_in(10)) {
            struct auth_token token = { .id = id,
                                        .name = numbered("worker", id, 0),
                                        .digest = { 1 } };
            token.n_roles = PICK(0, 1, 1, 1, 1, 2);
            for (uint32_t j = 0; j < token.n_roles; j++)
                token.roles[j] = slice_text(role_names[(j + id / 4) % 2]);
            run_command(command_encode_delete_token(token.name));
            if (!one_in(4))
                run_command(command_encode_token(&token));
        }
        run.time_ms += below(500);
        struct blob *command = one_in(10)   ? command_encode_txn(release, 1, 1, 0)
                               : one_in(10) ? any_lease_command()
                               : one_in(4)  ? any_queue_program()
                                            : any_program();
        struct idempotency idempotency = { .key = numbered("request", below(12), 0) };
        idempotency.done = slice_text(one_in(3) ? "request000001 request000002" : "");
        idempotency.fingerprint = one_in(5);
        idempotency.window_ms = PICK(1000, 5000, 20000);
        run_command(as_user(one_in(10) ? 0 : id, 0, idempotent(idempotency, command)));
    }
}

const struct scene scenes[] = {
    { "keys and leases", keys_and_leases, 2, false },
    { "window and quota", charge_limit_and_quota, 2, false },
    { "permissions", permissions, 2, false },
    { "imports", imports, 2, false },
    { "sizes", sizes, 2, true },
    { "limits", limits, 2, true },
    { "work limits", work_limits, 2, false },
    { "sharing leases", sharing_leases, 2, true },
    { "sharing results", sharing_results, 2, true },
    { "sharing result bytes", sharing_result_bytes, 2, true },
    { "invalid commands", invalid_commands, 2, true },
    { "queues", queues, 2, false },
    { "long programs", long_programs, 2, true },
    { "times to live", times_to_live, 2, false },
    { "overdrafts", overdrafts, 2, true },
    { "attempts", attempts, 2, false },
    { "searching lists", searching_lists, 2, false },
    { "named expiries", named_expiries, 2, false },
    { "undos", undos, 3, false },
    { "authors", authors, 3, false },
    { "quotas", quotas, 3, false },
    { "quota limits", quota_limits, 3, true },
    { "team retries", team_retries, 4, false },
};
const int n_scenes = sizeof scenes / sizeof *scenes;
