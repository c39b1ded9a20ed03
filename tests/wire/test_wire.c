/* test_wire.c - records, commands, results, envelopes and identities survive encoding and
 * decoding. */
#include "tests/support/test.h"
#include "wire_fixture.h"

#include <auth/auth.h>
#include <auth/role_edits.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>
#include <wire/frame/envelope.h>
#include <wire/node_identity.h>

/* ---- records */

static void expect_record(const struct record *record)
{
    struct blob *blob = record_encode(record);
    struct record back;
    ck_assert_uint_eq(blob->size, record_header_size(record) + record->payload.size);
    ck_assert_int_eq(record_decode(record->index, blob_slice(blob), &back), OK);
    ck_assert_uint_eq(back.index, record->index);
    ck_assert_uint_eq(back.term, record->term);
    ck_assert_int_eq(back.kind, record->kind);
    ck_assert_uint_eq(back.time_ms, record->time_ms);
    ck_assert_uint_eq(back.elapsed_ms, record->elapsed_ms);
    ck_assert_uint_eq(back.stepped_from_ms, record->stepped_from_ms);
    ck_assert_mem_eq(&back.origin, &record->origin, sizeof back.origin);
    expect_slice(back.payload, record->payload);
    blob_unref(blob);
}

TEST(records_round_trip)
{
    struct blob *large = blob_new(COMMAND_SIZE_MAX);
    memset(large->data, 0xa5, large->size);
    expect_record(&(struct record){ 1, 1, RAFT_NOOP, 0, .payload = { NULL, 0 } });
    expect_record(&(struct record){ 1, 1, RAFT_DATA, 0, .payload = { NULL, 0 } });
    expect_record(
        &(struct record){ 2, 3, RAFT_DATA, 4, .payload = slice_text("x"), .elapsed_ms = 5 });
    expect_record(&(struct record){
        UINT64_MAX, UINT64_MAX, RAFT_DATA, UINT64_MAX, .payload = blob_slice(large),
        .elapsed_ms = RECORD_ELAPSED_MAX_MS, .stepped_from_ms = 6, .origin = { 7, UINT64_MAX } });
    expect_record(&(struct record){ 2, 3, RAFT_DATA, 4, .origin = { UINT64_MAX, 8 } });
    blob_unref(large);
}

TEST(a_record_at_another_index_fails_its_checksum)
{
    struct record record = { 42, 7, RAFT_DATA, 9, .payload = slice_text("payload") }, back;
    struct blob *blob = record_encode(&record);
    ck_assert_int_eq(record_decode(42, blob_slice(blob), &back), OK);
    ck_assert_int_eq(record_decode(43, blob_slice(blob), &back), ERR_CORRUPT);
    ck_assert_int_eq(record_decode(41, blob_slice(blob), &back), ERR_CORRUPT);
    ck_assert_int_eq(record_decode(0, blob_slice(blob), &back), ERR_CORRUPT);
    blob_unref(blob);
}

LOOP_TEST(a_flipped_bit_of_a_record_is_detected, 0, 4)
{
    struct record record = { 42, 7, RAFT_DATA, 9, .payload = slice_text("payload") }, back;
    record.stepped_from_ms = _i & 1;
    record.origin = (struct origin){ _i & 2, 5 };
    struct blob *blob = record_encode(&record);
    for (size_t bit = 0; bit < 8 * blob->size; bit++) {
        blob->data[bit / 8] ^= (unsigned char)(1u << (bit % 8));
        ck_assert_int_eq(record_decode(42, blob_slice(blob), &back), ERR_CORRUPT);
        blob->data[bit / 8] ^= (unsigned char)(1u << (bit % 8));
    }
    for (size_t size = 0; size < blob->size; size++)
        ck_assert_int_eq(record_decode(42, slice_of(blob->data, size), &back), ERR_CORRUPT);
    ck_assert_int_eq(record_decode(42, blob_slice(blob), &back), OK);
    blob_unref(blob);
}

/* ---- commands */

static struct kv_op ops_out[PROGRAM_OPS_MAX];

static void expect_op(const struct kv_op *got, const struct kv_op *wanted)
{
    ck_assert(got->type == wanted->type && got->scope == wanted->scope);
    ck_assert(got->condition == wanted->condition && got->revision == wanted->revision);
    ck_assert(got->number == wanted->number && got->skip == wanted->skip);
    ck_assert(got->lease == wanted->lease && got->ttl_ms == wanted->ttl_ms);
    ck_assert(got->keep_value == wanted->keep_value && got->keep_lease == wanted->keep_lease);
    ck_assert(got->deferrable == wanted->deferrable && got->as_of == wanted->as_of);
    ck_assert(got->aspect == wanted->aspect && got->relation == wanted->relation);
    ck_assert(got->holds_if_empty == wanted->holds_if_empty);
    expect_slice(got->key, wanted->key);
    expect_slice(got->end, wanted->end);
    expect_slice(got->value, wanted->value);
}

static void expect_ops(const struct kv_op *ops, uint32_t n)
{
    struct blob *blob = command_encode_program(ops, n);
    struct command back;
    bool writes = false;
    ck_assert_ptr_nonnull(blob);
    ck_assert_int_eq(command_decode(blob_slice(blob), ops_out, &back), OK);
    ck_assert(back.type == COMMAND_PROGRAM && back.n == n && back.ops == ops_out);
    for (uint32_t i = 0; i < n; i++) {
        expect_op(&ops_out[i], &ops[i]);
        writes |= kv_op_writes(&ops[i]);
    }
    ck_assert(command_is_readonly(blob_slice(blob)) == !writes);
    ck_assert_int_eq(command_decode(blob_slice(blob), NULL, &back), ERR_CORRUPT);
    blob_unref(blob);
}

TEST(programs_round_trip)
{
    struct kv_op ops[SAMPLE_OPS];
    sample_ops(ops);
    expect_ops(ops, 0);
    expect_ops(ops, SAMPLE_OPS);
    for (uint32_t i = 0; i < SAMPLE_OPS; i++)
        expect_ops(&ops[i], 1);
}

TEST(the_largest_programs_round_trip)
{
    static unsigned char key[KEY_SIZE_MAX + 1], value[VALUE_SIZE_MAX];
    static struct kv_op ops[PROGRAM_OPS_MAX];
    memset(key, 0xff, sizeof key);
    for (size_t i = 0; i < sizeof value; i++)
        value[i] = (unsigned char)i;
    ops[0] = (struct kv_op){ .type = KV_SET,
                             .key = slice_of(key, KEY_SIZE_MAX),
                             .value = slice_of(value, sizeof value) };
    ops[1] = (struct kv_op){ .type = KV_DELETE,
                             .scope = SCOPE_RANGE,
                             .key = ops[0].key,
                             .end = slice_of(key, KEY_SIZE_MAX + 1) };
    expect_ops(ops, 2);
    for (int i = 0; i < PROGRAM_OPS_MAX; i++)
        ops[i] = (struct kv_op){ .type = KV_SET,
                                 .key = slice_of(key, 500),
                                 .value = slice_of(value, 500) };
    expect_ops(ops, PROGRAM_OPS_MAX);
}

/* Encodes one operation, writes `byte` at `at`, and returns the result of decoding that. */
static enum err decode_changed(struct kv_op op, size_t at, unsigned char byte)
{
    struct blob *blob = command_encode_program(&op, 1);
    struct command back;
    ck_assert_uint_lt(at, blob->size);
    blob->data[at] = byte;
    enum err err = command_decode(blob_slice(blob), ops_out, &back);
    blob_unref(blob);
    return err;
}

TEST(malformed_programs_are_refused)
{
    struct slice key = slice_text("key");
    struct kv_op set = { .type = KV_SET, .key = key, .value = slice_text("value") };
    struct kv_op get = { .type = KV_GET, .key = key };
    struct kv_op add = { .type = KV_ADD, .key = key, .number = 1 };
    struct kv_op view = { .type = KV_GET, .key = key, .deferrable = true };
    struct {
        struct kv_op op;
        size_t at;
        unsigned char byte;
    } cases[] = {
        { set, 0, 0 },
        { set, 0, 99 }, /* unknown commands */
        { set, 1, 0 },
        { set, 1, 2 }, /* a write that claims to be read-only */
        { get, 1, 1 }, /* and the reverse */
        { set, 2, 0 },
        { set, 2, 2 }, /* an operation too many, or too few */
        { set, 3, 4 },
        { set, 4, 0 },
        { set, 4, 7 },               /* unknown operations */
        { set, 4, KV_DELETE },       /* a delete with a value */
        { get, 4, KV_GET | 3 << 4 }, /* an unknown scope */
        { get, 4, KV_GET | 3 << 6 }, /* an unknown condition */
        { get, 6, 0 },
        { get, 6, 4 }, /* an empty key, one beyond the end */
        { set, 8, 4 },
        { set, 8, 6 },      /* values that leave a byte, or lack one */
        { add, 12, 0 },     /* a field that is present but zero */
        { view, 13, 0 },    /* the same for the options */
        { view, 13, 0x14 }, /* an unknown option */
    };
    ck_assert_int_eq(decode_changed(set, 4, KV_SET), OK);
    ck_assert_int_eq(decode_changed(add, 12, 2), OK);
    ck_assert_int_eq(decode_changed(view, 13, 0x04), OK);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_msg(decode_changed(cases[i].op, cases[i].at, cases[i].byte) == ERR_CORRUPT,
                      "case %zu: byte %zu may not be %u", i, cases[i].at, cases[i].byte);
}

TEST(unused_fields_and_invalid_operands_are_refused)
{
    struct slice a = slice_text("a");
    const struct kv_op cases[] = {
        { .type = KV_SET, .key = a, .scope = SCOPE_PREFIX },
        { .type = KV_SET, .key = a, .number = 1 },
        { .type = KV_SET, .key = a, .revision = 1 },
        { .type = KV_SET, .key = a, .ttl_ms = 5000 },
        { .type = KV_SET, .key = a, .lease = 1, .ttl_ms = LEASE_TTL_MIN_MS - 1 },
        { .type = KV_ADD, .key = a, .keep_lease = true, .lease = 1 },
        { .type = KV_TOUCH, .key = a },
        { .type = KV_TOUCH, .key = a, .lease = 1 },
        { .type = KV_TOUCH, .scope = SCOPE_PREFIX, .key = a, .ttl_ms = 5000 },
        { .type = KV_SET, .key = a, .condition = CONDITION_EXISTS, .keep_value = true, .value = a },
        { .type = KV_SET, .key = a, .condition = CONDITION_EXISTS, .keep_lease = true, .lease = 1 },
        { .type = KV_ADD, .key = a, .ttl_ms = 5000 },
        { .type = KV_SET, .key = a, .has_max = true },
        { .type = KV_IMPORT, .key = a },
        { .type = KV_APPEND, .key = a },
        { .type = KV_APPEND, .scope = SCOPE_PREFIX, .to = a },
        { .type = KV_POP, .scope = SCOPE_RANGE },
        { .type = KV_POP, .scope = SCOPE_PREFIX, .key = a, .lease = 1 },
        { .type = KV_POP, .scope = SCOPE_PREFIX, .key = a, .to = slice_text("b") },
        { .type = KV_POP, .scope = SCOPE_PREFIX, .key = a, .to = slice_text("ab"), .lease = 1 },
        { .type = KV_GUARD, .key = a, .aspect = ASPECT_COUNT, .relation = RELATION_EQ },
        { .type = KV_DELETE, .scope = SCOPE_PREFIX, .end = a },
        { .type = KV_DELETE, .scope = SCOPE_PREFIX, .condition = CONDITION_EXISTS },
        { .type = KV_DELETE, .key = a, .relation = RELATION_EQ },
        { .type = KV_GET, .key = a, .as_of = 1 },
        { .type = KV_GET, .key = a, .number = 1 },
        { .type = KV_GET, .key = a, .deferrable = true, .condition = CONDITION_EXISTS },
        { .type = KV_GET, .scope = SCOPE_PREFIX },
        { .type = KV_GET, .scope = SCOPE_PREFIX, .number = PAGE_KEYS_MAX + 1 },
        { .type = KV_GET, .scope = SCOPE_PREFIX, .number = 1, .deferrable = true },
        { .type = KV_GUARD, .key = a, .relation = RELATION_EQ },
        { .type = KV_GUARD, .key = a, .aspect = ASPECT_COUNT + 1, .relation = RELATION_EQ },
        { .type = KV_GUARD, .key = a, .aspect = ASPECT_LEASE, .relation = RELATION_GTE + 1 },
        { .type = KV_GUARD, .key = a, .aspect = ASPECT_EXISTS, .relation = RELATION_LT },
        { .type = KV_GUARD,
          .key = a,
          .aspect = ASPECT_EXISTS,
          .relation = RELATION_EQ,
          .number = 2 },
        { .type = KV_GUARD,
          .key = a,
          .aspect = ASPECT_VALUE,
          .relation = RELATION_EQ,
          .number = 1 },
        { .type = KV_GUARD, .key = a, .aspect = ASPECT_LEASE, .relation = RELATION_EQ, .value = a },
        { .type = KV_GUARD,
          .key = a,
          .aspect = ASPECT_LEASE,
          .relation = RELATION_EQ,
          .holds_if_empty = true },
        { .type = KV_SKIP, .key = a },
        { .type = KV_SKIP, .skip = 1 }, /* beyond the end */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_msg(command_encode_program(&cases[i], 1) == NULL, "case %zu was encoded", i);
}

TEST(an_oversized_key_is_refused_by_the_decoder)
{
    static unsigned char bytes[12 + KEY_SIZE_MAX + 1] = { COMMAND_PROGRAM, 0, 1, 0, KV_GET };
    struct command back;
    little_endian_put(bytes + 6, KEY_SIZE_MAX + 1, 2);
    ck_assert_int_eq(command_decode(slice_of(bytes, sizeof bytes), ops_out, &back), ERR_CORRUPT);
    little_endian_put(bytes + 6, KEY_SIZE_MAX, 2);
    ck_assert_int_eq(command_decode(slice_of(bytes, sizeof bytes - 1), ops_out, &back), OK);
}

static void expect_encoded(struct blob *command, bool wanted)
{
    struct command back;
    ck_assert_int_eq(command != NULL, wanted);
    if (wanted)
        ck_assert_int_eq(command_decode(blob_slice(command), ops_out, &back), OK);
    blob_unref(command);
}

TEST(encoders_reject_invalid_input_without_asserting)
{
    static char bytes[VALUE_SIZE_MAX + 1];
    static struct kv_op ops[PROGRAM_OPS_MAX + 1];
    const struct {
        size_t key, value;
        uint32_t n;
        bool valid;
    } cases[] = {
        { KEY_SIZE_MAX, VALUE_SIZE_MAX, 1, true },
        { 1, 0, BATCH_OPS_MAX, true },
        { 0, 0, 1, false },
        { KEY_SIZE_MAX + 1, 0, 1, false },
        { 1, VALUE_SIZE_MAX + 1, 1, false },
        { 1, 0, PROGRAM_OPS_MAX + 1, false },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (uint32_t j = 0; j < cases[i].n; j++)
            ops[j] = (struct kv_op){ .type = KV_SET,
                                     .key = slice_of(bytes, cases[i].key),
                                     .value = slice_of(bytes, cases[i].value) };
        expect_encoded(command_encode_txn(ops, 0, 0, cases[i].n), cases[i].valid);
        expect_encoded(command_encode_program(ops, cases[i].n), cases[i].valid);
    }
    expect_encoded(command_encode_txn(ops, 0, 1, BATCH_OPS_MAX), false);
    expect_encoded(command_encode_txn(ops, 1, 0, 0), false);       /* a set is no guard */
    ops[0].value = ops[1].value = slice_of(bytes, VALUE_SIZE_MAX); /* together too large */
    expect_encoded(command_encode_program(ops, 2), false);
    expect_encoded(command_encode_txn(ops, 0, 1, 1), false);
    expect_encoded(command_encode_lease(&(struct lease_info){ .id = 1 }), false);
    expect_encoded(command_encode_end_lease(0), false);
    expect_encoded(command_encode_keep_lease(0, false), false);
    expect_encoded(command_encode_role(&(struct auth_role){ 0 }), false);
    expect_encoded(command_encode_token(&(struct auth_token){ 0 }), false);
    expect_encoded(command_encode_edit(&(struct auth_edit){ 0 }), false);
    expect_encoded(command_encode_delete_role(slice_of(bytes, IDENTITY_NAME_MAX + 1)), false);
    expect_encoded(command_encode_idempotent(&(struct idempotency){ 0 }, slice_of(bytes, 8)),
                   false);
}

TEST(transactions_compile_to_guards_and_a_skip)
{
    enum { MIDDLE = SAMPLE_IF + SAMPLE_THEN };
    struct kv_op ops[SAMPLE_TXN];
    struct command back;
    struct blob *blob = sample_txn_command();
    sample_txn(ops);
    ck_assert_int_eq(command_decode(blob_slice(blob), ops_out, &back), OK);
    ck_assert(back.type == COMMAND_PROGRAM && back.n == SAMPLE_TXN + 1);
    for (uint32_t i = 0; i < SAMPLE_TXN; i++) {
        ops[i].skip = i < SAMPLE_IF ? (uint16_t)(MIDDLE - i) : 0; /* to the first of `else` */
        expect_op(&ops_out[i < MIDDLE ? i : i + 1], &ops[i]);
    }
    expect_op(&ops_out[MIDDLE], &(struct kv_op){ .type = KV_SKIP, .skip = 1 });
    blob_unref(blob);

    blob = command_encode_txn(NULL, 0, 0, 0);
    ck_assert_int_eq(command_decode(blob_slice(blob), ops_out, &back), OK);
    ck_assert_uint_eq(back.n, 1);
    blob_unref(blob);
}

/* ---- headers */

static struct blob *with_key(struct blob *command, const char *key, const char *done)
{
    const struct idempotency idempotency = { slice_text(key), slice_text(done), 7, 1000 };
    struct blob *out = command_encode_idempotent(&idempotency, blob_slice(command));
    blob_unref(command);
    return out;
}

static struct blob *as_user(struct blob *command, uint64_t token, uint32_t generation)
{
    struct blob *out = command_encode_as_user(token, generation, blob_slice(command));
    blob_unref(command);
    return out;
}

TEST(each_part_of_the_header_is_set_without_changing_the_other)
{
    struct blob *body = sample_txn_command();
    struct blob *one = as_user(with_key(blob_ref(body), "k", "a b"), 5, 3);
    struct blob *other =
        with_key(as_user(with_key(as_user(blob_ref(body), 9, 9), "x", ""), 5, 3), "k", "a b");
    struct command back;
    expect_slice(blob_slice(one), blob_slice(other));
    expect_slice(command_body(blob_slice(one)), blob_slice(body));
    ck_assert_int_eq(command_decode(blob_slice(one), ops_out, &back), OK);
    ck_assert(back.as == 5 && back.generation == 3 && !back.vouched && back.n == SAMPLE_TXN + 1);
    ck_assert(back.idempotency.fingerprint == 7 && back.idempotency.window_ms == 1000);
    expect_slice(back.idempotency.key, slice_text("k"));
    expect_slice(back.idempotency.done, slice_text("a b"));

    one = as_user(one, 0, 0);
    ck_assert_int_eq(command_decode(blob_slice(one), ops_out, &back), OK);
    ck_assert(back.as == 0 && back.vouched);
    blob_unref(one);
    blob_unref(other);
    blob_unref(body);
}

static void expect_corrupt(struct blob *command)
{
    struct command back;
    ck_assert_int_eq(command_decode(blob_slice(command), ops_out, &back), ERR_CORRUPT);
    blob_unref(command);
}

TEST(a_limits_command_has_two_numbers_and_nothing_else)
{
    struct blob *command = command_encode_limits(UINT64_MAX - 1, UINT64_C(8) << 30);
    struct command back;
    ck_assert_int_eq(command_decode(blob_slice(command), ops_out, &back), OK);
    ck_assert_int_eq(back.type, COMMAND_LIMITS);
    ck_assert(back.charge_limit == UINT64_MAX - 1 && back.quota == UINT64_C(8) << 30);
    for (size_t size = 1; size < command->size; size++)
        expect_corrupt(blob_copy(slice_of(command->data, size)));
    command->data[7] = 1;
    expect_corrupt(command);
}

TEST(invalid_headers_are_refused)
{
    struct member_info member = sample_member();
    expect_corrupt(as_user(command_encode_time(), 5, 0));
    expect_corrupt(with_key(command_encode_announce(&member), "k", ""));
    expect_corrupt(with_key(command_encode_keep_lease(1, false), "", "a"));
    expect_encoded(as_user(command_encode_keep_lease(1, false), 5, 0), true);
    expect_corrupt(as_user(command_encode_compact(1), 0, 1)); /* a node has no password */
    expect_corrupt(as_user(blob_new(0), 5, 0));
    expect_encoded(blob_copy(slice_of("\1\0\0\0", 4)), true);
    expect_corrupt(blob_copy(slice_of("\10\0\1\0\0\0", 6))); /* no part */
    expect_corrupt(blob_copy(slice_of("\10\4\1\0\0\0", 6))); /* an unknown part */

    struct blob *once = as_user(command_encode_compact(1), 5, 0);
    size_t header_size = once->size - command_body(blob_slice(once)).size;
    struct blob *twice = blob_new(header_size + once->size);
    slice_copy(slice_copy(twice->data, slice_of(once->data, header_size)), blob_slice(once));
    expect_corrupt(twice);
    blob_unref(once);
}

TEST(an_idempotency_key_sends_a_read_through_the_log)
{
    const struct kv_op get = { .type = KV_GET, .key = slice_text("a") };
    struct blob *command = as_user(command_encode_program(&get, 1), 5, 0);
    ck_assert(command_is_readonly(blob_slice(command)));
    command = with_key(command, "", "a");
    ck_assert(!command_is_readonly(blob_slice(command)));
    command = with_key(command, "k", "");
    ck_assert(!command_is_readonly(blob_slice(command)));
    blob_unref(command);
    command = command_encode_keep_lease(1, true);
    ck_assert(!command_is_readonly(blob_slice(command)));
    blob_unref(command);
}

/* ---- other commands */

TEST(lease_commands_have_fixed_sizes)
{
    for (raft_index granted = 0; granted < 2; granted++) {
        const struct lease_info lease = { .id = 3, .ttl_ms = 5000, .owner = 4, .granted = granted };
        struct blob *both[] = { command_encode_lease(&lease), command_encode_expiry(&lease) };
        for (int i = 0; i < 2; i++) {
            struct command back;
            ck_assert_uint_eq(both[i]->size, i == 0 ? 40 : 24);
            ck_assert_int_eq(command_decode(blob_slice(both[i]), NULL, &back), OK);
            ck_assert(back.lease.id == 3 && back.lease.granted == granted);
            both[i]->size -= 8;
            expect_corrupt(both[i]);
        }
    }
}

TEST(published_member_attributes_round_trip)
{
    char address[ADDRESS_MAX], name[NODE_NAME_MAX];
    memset(address, 'h', sizeof address);
    memcpy(address + sizeof address - 6, ":65535", 6);
    memset(name, 'n', sizeof name);
    struct member_info members[] = {
        sample_member(),
        { UINT64_MAX, slice_of(name, sizeof name), slice_of(address, sizeof address),
          slice_of(address, sizeof address) },
    };
    for (size_t i = 0; i < 2; i++) {
        struct blob *blob = command_encode_announce(&members[i]);
        struct command back;
        ck_assert_int_eq(command_decode(blob_slice(blob), ops_out, &back), OK);
        ck_assert_int_eq(back.type, COMMAND_ANNOUNCE);
        ck_assert_uint_eq(back.member.id, members[i].id);
        expect_slice(back.member.name, members[i].name);
        expect_slice(back.member.raft_addr, members[i].raft_addr);
        expect_slice(back.member.http_addr, members[i].http_addr);
        blob_unref(blob);
    }
}

TEST(published_member_attributes_must_be_valid_text)
{
    struct member_info member = sample_member();
    struct blob *blob = command_encode_announce(&member);
    struct command back;
    static const size_t at[] = { 6, 7, 16, 21, 30 }; /* reserved; first bytes of the texts */
    for (size_t i = 0; i < sizeof at / sizeof at[0]; i++) {
        unsigned char before = blob->data[at[i]];
        blob->data[at[i]] = '\n';
        ck_assert_int_eq(command_decode(blob_slice(blob), ops_out, &back), ERR_CORRUPT);
        blob->data[at[i]] = before;
    }
    memset(blob->data + 8, 0, 8);
    ck_assert_int_eq(command_decode(blob_slice(blob), ops_out, &back), ERR_CORRUPT); /* id 0 */
    blob_unref(blob);
}

/* ---- results */

static struct kv_result results_out[PROGRAM_OPS_MAX];

static void expect_result(const struct command_result *result)
{
    struct blob *blob = result_encode(result);
    struct command_result back;
    ck_assert_int_eq(result_decode(blob_slice(blob), results_out, &back), OK);
    ck_assert_int_eq(back.err, result->err);
    ck_assert_uint_eq(back.revision, result->revision);
    ck_assert_uint_eq(back.index, result->index);
    ck_assert_uint_eq(back.term, result->term);
    ck_assert_uint_eq(back.failed_op, result->failed_op);
    ck_assert_uint_eq(back.failed_revision, result->failed_revision);
    ck_assert_uint_eq(back.n, result->n);
    ck_assert_int_eq(back.otherwise, result->otherwise);
    for (uint32_t i = 0; i < result->n; i++) {
        const struct kv_result *one = &results_out[i], *wanted = &result->results[i];
        ck_assert_int_eq(one->type, wanted->type);
        ck_assert_int_eq(one->holds, wanted->holds);
        ck_assert_int_eq(one->deferred, wanted->deferred);
        ck_assert(one->view.revision == wanted->view.revision && one->view.sub == wanted->view.sub);
        ck_assert_int_eq(one->created, wanted->created);
        ck_assert_int_eq(one->more, wanted->more);
        ck_assert_uint_eq(one->revision, wanted->revision);
        ck_assert_uint_eq(one->create_revision, wanted->create_revision);
        ck_assert_uint_eq(one->version, wanted->version);
        ck_assert_uint_eq(one->deleted, wanted->deleted);
        expect_slice(one->value, wanted->value);
    }
    blob_unref(blob);
}

TEST(results_round_trip)
{
    struct kv_result results[SAMPLE_RESULTS];
    struct command_result result = sample_result(results);
    expect_result(&result);
    result = sample_txn_result(results);
    expect_result(&result);
    expect_result(&(struct command_result){ .err = ERR_NO_INTEGER, .failed_op = 3 });
    expect_result(&(struct command_result){ .err = ERR_OUT_OF_RANGE, .failed_op = 3 });
    expect_result(&(struct command_result){ .err = OK, .revision = 1, .index = 1, .term = 1 });
    expect_result(&(struct command_result){ .err = ERR_CONDITION_FAILED,
                                            .revision = UINT64_MAX,
                                            .index = UINT64_MAX,
                                            .term = UINT64_MAX,
                                            .failed_op = PROGRAM_OPS_MAX - 1,
                                            .failed_revision = UINT64_MAX });
    expect_result(&(struct command_result){ .err = ERR_TOO_LARGE, .failed_op = 3 });
    expect_result(&(struct command_result){ .err = ERR_BAD_REQUEST });
}

/* Release 0.3.0 has one error, with the number 13, for a full disk and for the cluster's quota. */
TEST(the_clusters_quota_shares_its_number_with_a_full_disk)
{
    const struct command_result refused = { .err = ERR_CLUSTER_QUOTA, .failed_quota.needed = 7 };
    struct command_result back;
    struct blob *blob = result_encode(&refused);
    ck_assert_uint_eq(blob->data[0], 13);
    ck_assert_int_eq(result_decode(blob_slice(blob), results_out, &back), OK);
    ck_assert_int_eq(back.err, ERR_CLUSTER_QUOTA);
    ck_assert_uint_eq(back.failed_quota.needed, 7);
    blob_unref(blob);
}

TEST(results_hold_as_much_as_a_batch_may_return)
{
    enum { PARTS = 16, PART_SIZE = BATCH_RESULT_MAX / PARTS };
    static unsigned char value[PART_SIZE - KV_ITEM_OVERHEAD - 1];
    static struct kv_result results[PROGRAM_OPS_MAX];
    struct command_result result = { .err = OK, .n = PROGRAM_OPS_MAX, .results = results };
    struct encoded_items page = { 0 };
    encoded_items_add(
        &page, &(struct kv_item){ .key = slice_text("k"), .value = slice_of(value, sizeof value) });
    for (int i = 0; i < PROGRAM_OPS_MAX; i++)
        results[i] = (struct kv_result){ .type = KV_GET,
                                         .value = slice_of(page.bytes, i < PARTS ? page.size : 0) };
    expect_result(&result);

    /* one byte above BATCH_RESULT_MAX */
    results[PARTS] = (struct kv_result){ .type = KV_ADD, .value = slice_text("1") };
    struct blob *blob = result_encode(&result);
    struct command_result back;
    ck_assert_int_eq(result_decode(blob_slice(blob), results_out, &back), ERR_CORRUPT);
    blob_unref(blob);
    encoded_items_clear(&page);
}

/* ---- envelopes */

static struct envelope sample_envelope(void)
{
    struct envelope envelope = { .cluster = 0x1122334455667788,
                                 .from = 1,
                                 .to = UINT64_MAX,
                                 .n_frames = 3,
                                 .cluster_version = 2 };
    for (int i = 0; i < INCARNATION_SIZE; i++)
        envelope.incarnation[i] = (unsigned char)(0xf0 + i);
    return envelope;
}

TEST(peer_message_headers_round_trip)
{
    unsigned char bytes[ENVELOPE_SIZE + 5] = { 0 };
    struct envelope envelope = sample_envelope(), back;
    const char *why = "unset";
    envelope_encode(&envelope, bytes);
    ck_assert_int_eq(envelope_decode(slice_of(bytes, sizeof bytes), &back, &why), OK);
    ck_assert_ptr_null(why);
    ck_assert_uint_eq(back.cluster, envelope.cluster);
    ck_assert_uint_eq(back.from, envelope.from);
    ck_assert_uint_eq(back.to, envelope.to);
    ck_assert_uint_eq(back.n_frames, envelope.n_frames);
    ck_assert_uint_eq(back.cluster_version, envelope.cluster_version);
    ck_assert_mem_eq(back.incarnation, envelope.incarnation, INCARNATION_SIZE);
}

static void expect_refused(struct slice bytes, const char *word)
{
    struct envelope back;
    const char *why = NULL;
    unsigned char *copy = exact_copy(bytes);
    ck_assert_int_eq(envelope_decode(slice_of(copy, bytes.size), &back, &why), ERR_BAD_REQUEST);
    ck_assert_ptr_nonnull(why);
    ck_assert_msg(strstr(why, word) != NULL, "\"%s\" should speak of \"%s\"", why, word);
    free(copy);
}

TEST(a_refused_peer_message_header_comes_with_a_reason)
{
    unsigned char bytes[ENVELOPE_SIZE];
    struct envelope envelope = sample_envelope(), wrong;
    envelope_encode(&envelope, bytes);
    for (size_t size = 0; size < ENVELOPE_SIZE; size++)
        expect_refused(slice_of(bytes, size), "too short");
    for (size_t bit = 0; bit < 8 * ENVELOPE_SIZE; bit++) {
        bytes[bit / 8] ^= (unsigned char)(1u << (bit % 8));
        expect_refused(slice_of(bytes, sizeof bytes), bit < 64   ? "Holdfast envelope"
                                                      : bit < 72 ? "no common frame version"
                                                                 : "checksum");
        bytes[bit / 8] ^= (unsigned char)(1u << (bit % 8));
    }
    wrong = envelope, wrong.cluster = 0;
    envelope_encode(&wrong, bytes);
    expect_refused(slice_of(bytes, sizeof bytes), "no cluster");
    wrong = envelope, wrong.to = 0;
    envelope_encode(&wrong, bytes);
    expect_refused(slice_of(bytes, sizeof bytes), "sender and receiver");
    wrong = envelope, wrong.n_frames = UINT32_MAX;
    envelope_encode(&wrong, bytes);
    expect_refused(slice_of(bytes, sizeof bytes), "more frames");
}

/* ---- identity */

TEST(node_names_must_be_printable_utf8)
{
    static const char *const good[] = { "node1", "n", "K\xc3\xb6ln 2", "a\"b\\c", "\xe2\x9c\x93" };
    static const char *const bad[] = { "",         "a\nb", "\x7f",         "\xc3",    "\xff",
                                       "\xc2\x85", "a\tb", "\xed\xa0\x80", "\xc0\x80" };
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++)
        ck_assert_msg(node_name_valid(slice_text(good[i])), "\"%s\" is a name", good[i]);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(!node_name_valid(slice_text(bad[i])), "bad name %zu is none", i);
    ck_assert(!node_name_valid(slice_of("a\0b", 3)));
    char name[NODE_NAME_MAX + 1];
    memset(name, 'n', sizeof name);
    ck_assert(node_name_valid(slice_of(name, NODE_NAME_MAX)));
    ck_assert(!node_name_valid(slice_of(name, NODE_NAME_MAX + 1)));
}

TEST(addresses_are_host_and_port)
{
    static const char *const good[] = { "localhost:9001", "10.0.0.1:1", "[::1]:65535", "a-b.c_d:0",
                                        "[fe80::1%eth0]:80" };
    static const char *const bad[] = { "",        ":",       "localhost", "localhost:", ":9001",
                                       "a:65536", "a:-1",    "a:123456",  "a b:1",      "a/b:1",
                                       "[]:1",    "::1:80",  "a:1x",      "http://a:1", "u@h:1",
                                       "h:1\n",   "[::1:80", "\xc3\xb6:1" };
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++)
        ck_assert_msg(address_valid(slice_text(good[i])), "\"%s\" is an address", good[i]);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(!address_valid(slice_text(bad[i])), "\"%s\" is no address", bad[i]);
    char address[ADDRESS_MAX + 1];
    memset(address, 'h', sizeof address);
    memcpy(address + ADDRESS_MAX - 2, ":11", 3);
    ck_assert(address_valid(slice_of(address, ADDRESS_MAX)));
    ck_assert(!address_valid(slice_of(address, ADDRESS_MAX + 1)));
}

TEST(ids_are_the_same_on_every_node)
{
    raft_id one = id_of_address("localhost:9001"), two = id_of_address("localhost:9002");
    ck_assert_uint_ne(one, two);
    ck_assert_uint_ne(one, 0);
    ck_assert_uint_eq(cluster_id_of((raft_id[]){ one, two, 3 }, 3),
                      cluster_id_of((raft_id[]){ 3, two, one }, 3));
    ck_assert_uint_ne(cluster_id_of((raft_id[]){ one, two }, 2),
                      cluster_id_of((raft_id[]){ one, two, 3 }, 3));
    ck_assert_uint_ne(cluster_id_of(&one, 1), 0);
}

/* ---- known answers: what is written today must be read for ever.  A change here is a change
 * of the format on disk or between nodes, and needs a new version of it. */

TEST(encodings_match_the_golden_bytes)
{
    struct record noop = { 1, 2, RAFT_NOOP, 3, .payload = { NULL, 0 } };
    struct record data = { 1042, 7, RAFT_DATA, 1700000000000, .payload = slice_text("payload") };
    struct blob *blob = record_encode(&noop);
    expect_hex(blob_slice(blob),
               "02000000000000000000000000000000030000000000000072ed1aa1d20cd56e");
    blob_unref(blob);
    blob = record_encode(&data);
    expect_hex(blob_slice(blob),
               "070000000000000001000000000000000068e5cf8b01000041f85ad997a5212b7061796c6f6164");
    blob_unref(blob);
}

TEST(commands_match_the_golden_bytes)
{
    struct kv_op ops[SAMPLE_OPS];
    sample_ops(ops);
    struct blob *blob =
        command_encode_program(ops, 1); /* a plain PUT: 12 bytes besides key and value */
    expect_hex(blob_slice(blob), "01010100"
                                 "0100010005000000"
                                 "61"
                                 "76616c7565");
    blob = as_user(with_key(blob, "k", "a"), 5, 3);
    expect_hex(blob_slice(blob), "0803"
                                 "03000000"
                                 "0500000000000000"
                                 "010100"
                                 "e8030000"
                                 "0700000000000000"
                                 "6b"
                                 "61"
                                 "01010100"
                                 "0100010005000000"
                                 "61"
                                 "76616c7565");
    blob_unref(blob);
    blob = command_encode_program(ops, SAMPLE_OPS);
    expect_hex(blob_slice(blob), "01010d00"
                                 "0100010005000000"
                                 "61"
                                 "76616c7565"
                                 "4102010000000000"
                                 "3a00000000000000"
                                 "62"
                                 "010c010002000000"
                                 "0900000000000000"
                                 "8813000000000000"
                                 "61"
                                 "00ff"
                                 "8180010000000000"
                                 "0003"
                                 "61"
                                 "0201010000000000"
                                 "ffffffffffffffff"
                                 "61"
                                 "4300010000000000"
                                 "62"
                                 "1300000000000000"
                                 "2320010000000000"
                                 "0100"
                                 "61"
                                 "62"
                                 "0400010000000000"
                                 "61"
                                 "1401010000000000"
                                 "e803000000000000"
                                 "61"
                                 "2490010000000000"
                                 "0700000000000000"
                                 "0004"
                                 "61"
                                 "1581010000000000"
                                 "0900000000000000"
                                 "6608"
                                 "61"
                                 "0600000000000000");
    blob_unref(blob);

    struct member_info member = sample_member();
    blob = command_encode_announce(&member);
    expect_hex(blob_slice(blob),
               "02050e000e00000007000000000000006e6f6465316c6f63616c686f73743a393030316c6f63616c"
               "686f73743a38303031");
    blob_unref(blob);
}

TEST(results_and_identities_match_the_golden_bytes)
{
    unsigned char bytes[256];
    struct kv_result results[SAMPLE_RESULTS];
    struct command_result result = sample_result(results);
    struct blob *blob = result_encode(&result);
    expect_hex(blob_slice(blob), "00000000"
                                 "07000000"
                                 "3f00000000000000"
                                 "1204000000000000"
                                 "0700000000000000"
                                 "0102"
                                 "3f00000000000000"
                                 "3f00000000000000"
                                 "0100000000000000"
                                 "0400"
                                 "2a000000"
                                 "0500000000000000"
                                 "0400000000000000"
                                 "0200000000000000"
                                 "0900000000000000"
                                 "0100"
                                 "0100"
                                 "01000000"
                                 "61"
                                 "31"
                                 "0400"
                                 "00000000"
                                 "0408"
                                 "3f00000000000000"
                                 "01000000"
                                 "0300"
                                 "40420f0000000000"
                                 "0501"
                                 "0600");
    blob_unref(blob);
    result = (struct command_result){ .err = ERR_CONDITION_FAILED,
                                      .revision = 63,
                                      .index = 5,
                                      .term = 7,
                                      .failed_op = 2,
                                      .failed_revision = 58 };
    blob = result_encode(&result);
    expect_hex(blob_slice(blob),
               "06000000020000003f00000000000000050000000000000007000000000000003a00000000000000");
    blob_unref(blob);

    struct envelope envelope = sample_envelope();
    envelope_encode(&envelope, bytes);
    expect_hex(slice_of(bytes, ENVELOPE_SIZE),
               "484f4c44464153540a0002000300000088776655443322110100000000000000ffffffffffffffff"
               "f0f1f2f3f4f5f6f7f8f9fafbfcfdfeff53cb325896a6d570");

    ck_assert_uint_eq(id_of_address("localhost:9001"), UINT64_C(0x3aebbdfe4de41190));
    ck_assert_uint_eq(cluster_id_of((raft_id[]){ 1, 2, 3 }, 3), UINT64_C(0x7c68b4906e7ea780));
}
