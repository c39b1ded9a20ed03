/* fuzz_message.c - etcd's messages as protobuf and as JSON; the first byte chooses.
 *
 * What is accepted survives both encodings unchanged, and a transaction that compiles is a valid
 * command. */
#include "tests/fuzz/fuzz.h"

#include <api/etcd/message.h>
#include <api/etcd/txn_compiler.h>
#include <wire/command/command.h>

static bool same_json(const ProtobufCMessage *message, const struct json *wanted)
{
    struct json json;
    json_init(&json);
    message_write_json(&json, NULL, message);
    bool same = slice_equal(json_slice(&json), json_slice(wanted));
    json_fini(&json);
    return same;
}

static void check_round_trips(struct arena *arena, const ProtobufCMessage *message, bool was_json)
{
    unsigned char *bytes = arena_take(arena, protobuf_c_message_get_packed_size(message));
    struct slice packed = slice_of(bytes, protobuf_c_message_pack(message, bytes));
    struct problem problem;
    struct json json;
    json_init(&json);
    message_write_json(&json, NULL, message);
    const ProtobufCMessage *again = message_unpack(arena, message->descriptor, packed, &problem);
    FUZZ_MUST(again != NULL && same_json(again, &json));
    struct slice text = json_slice(&json);
    again = message_read_json(arena, message->descriptor, &text, &problem);
    bool lossy = memmem(json.data, json.size, "\\ufffd", 6) != NULL; /* a string was not UTF-8 */
    FUZZ_MUST(again != NULL ? lossy || same_json(again, &json)
                            : !was_json); /* JSON may nest less deeply */
    json_fini(&json);
}

static void check_program(struct arena *arena, Etcd__TxnRequest *txn)
{
    static struct kv_op ops[BATCH_OPS_MAX];
    struct program program = { .arena = arena };
    struct command command;
    program.request = (Etcd__RequestOp){ .request_txn = txn };
    if (txn_compile(&program).code != GRPC_OK)
        return;
    struct blob *bytes = command_encode_program(program.ops, (uint32_t)program.n_ops);
    FUZZ_MUST(command_decode(blob_slice(bytes), ops, &command) == OK && command.n == program.n_ops);
    blob_unref(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const ProtobufCMessageDescriptor *const types[] = {
        &etcd__txn_request__descriptor,
        &etcd__watch_request__descriptor,
        &etcd__watch_response__descriptor,
        &etcd__lease_response__descriptor,
    };
    struct fuzz_input in = { data, size };
    struct arena arena = { 0 };
    struct problem problem;
    uint8_t choice = fuzz_u8(&in);
    const ProtobufCMessageDescriptor *type = types[choice / 2 % 4];
    struct slice bytes = fuzz_bytes(&in, in.left);
    void *message = choice % 2 ? message_read_json(&arena, type, &bytes, &problem)
                               : message_unpack(&arena, type, bytes, &problem);
    if (message != NULL)
        check_round_trips(&arena, message, choice % 2);
    if (message != NULL && type == &etcd__txn_request__descriptor)
        check_program(&arena, message);
    arena_clear(&arena);
    return 0;
}
