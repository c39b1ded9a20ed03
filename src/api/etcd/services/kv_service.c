/* kv_service.c - the handlers of etcd's KV service.
 *
 * Range and RangeStream read from the node without a log entry (range_read.c).  Put, DeleteRange
 * and Txn are each compiled to one command for the log (txn_compiler.c).  Compact has a command of
 * its own. */
#include <api/call.h>
#include <api/etcd/encoder.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/message.h>
#include <api/etcd/range_read.h>
#include <api/etcd/response_tree.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <api/etcd/services/services.h>
#include <api/etcd/txn_compiler.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <http/grpc.h>
#include <node/op.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>
#include <wire/kv.h>

/* Fills `range` from the call's RangeRequest.  Returns false, and ends the call, if the request has
 * no key. */
static bool set_up_range(struct call *call, struct range_read *range)
{
    const Etcd__RangeRequest *request = call->rpc->request;
    range->request = request;
    if (request->key.len == 0) {
        rpc_fail(call, ETCD_EMPTY_KEY);
        return false;
    }
    range->keys = key_range_of(&call->rpc->arena, request->key, request->range_end);
    if (request->serializable)
        call->parameters.consistency = CONSISTENCY_SERIALIZABLE;
    return true;
}

void etcd_range(struct call *call)
{
    struct response_part *part =
        response_begin(call, MESSAGE_NEW(&call->rpc->arena, range_response), 0);
    if (set_up_range(call, response_add_range(call, part, "kvs")))
        response_send(call);
}

/* ---- RangeStream, which is a Range that sends one message for each page of keys.  Only the last
 * message has the header, `count` and `more`, so merging all messages gives the response of a
 * Range. */

/* One of the messages that etcd's RangeStream call sends.  The message wraps a RangeResponse with
 * one page of keys. */
struct chunk {
    const struct range_read *range;
    /* The field of RangeStreamResponse in which `response` is sent.  If `field` is NULL,
     * encode_chunk omits the field's tag and length, which is how `size` is computed. */
    const ProtobufCFieldDescriptor *field;
    /* The RangeResponse without its keys.  The keys are encoded directly from the current page of
     * `range`. */
    Etcd__RangeResponse response;
    uint64_t size; /* The protobuf size of `response`, including the page's keys. */
};

/* Encodes `arg`, a struct chunk.  Only protobuf is supported, because RangeStream exists only in
 * gRPC and not in the JSON gateway. */
static void encode_chunk(struct encoder *encoder, const void *arg)
{
    const struct chunk *chunk = arg;
    const ProtobufCFieldDescriptor *kvs =
        protobuf_c_message_descriptor_get_field_by_name(&etcd__range_response__descriptor, "kvs");
    struct kv_item item;
    encode_open(encoder, chunk->field, &chunk->response.base, chunk->size);
    for (struct slice items = chunk->range->items; kv_items_next(&items, &item);)
        encode_key_value(encoder, kvs, &item, !chunk->range->request->keys_only);
}

static void send_page(struct call *call)
{
    struct range_read *range = call->rpc->state;
    struct chunk chunk = { .range = range, .response = ETCD__RANGE_RESPONSE__INIT };
    Etcd__Header header = rpc_header(call, range->revision);
    bool is_last = range->n_sent + range->n_items == range->n;
    if (is_last) {
        chunk.response.header = &header;
        chunk.response.count = (int64_t)range->count;
        chunk.response.more = range->more;
    }
    /* `chunk.size` must cover only the RangeResponse, without the protobuf tag and length that
     * precede it.  So compute the size before setting `chunk.field`. */
    chunk.size = encoded_size(encode_chunk, &chunk);
    chunk.field = &etcd__range_stream_response__descriptor.fields[0];
    if (!stream_fits(call, (size_t)chunk.size)) {
        range_drop_page(call, range);
        return;
    }
    stream_write(call, nested_size(chunk.size), encode_chunk, &chunk);
    range_page_sent(call, range);
    if (is_last)
        stream_finish(call);
    else
        stream_wake(call);
}

static void on_ready(struct call *call)
{
    range_fetch(call, call->rpc->state, send_page);
}

static void on_measured(struct call *call)
{
    /* No client repeats a RangeStream that breaks off. */
    static const struct stream_events events = { .ready = on_ready, .outlasts_stop = true };
    stream_open(call, &events);
}

static void clear_range(void *range)
{
    range_clear(range);
}

void etcd_range_stream(struct call *call)
{
    struct range_read *range = rpc_state(call, sizeof *range);
    call->rpc->clear_state = clear_range;
    if (set_up_range(call, range))
        range_measure(call, range, on_measured);
}

/* ---- Put, DeleteRange and Txn.  Each is compiled to a list of operations and submitted as a
 * write.  If the operations only read, the node runs them without a log entry. */

static void on_program_result(struct call *call)
{
    const struct program *program = call->rpc->state;
    if (!rpc_failed(call, (uint32_t)program->n_ops))
        txn_respond(call, program);
}

static void run(struct call *call, Etcd__RequestOp request)
{
    struct program *program = rpc_state(call, sizeof *program);
    *program = (struct program){ .arena = &call->rpc->arena, .request = request };
    struct rpc_error error = txn_compile(program);
    if (error.code != GRPC_OK) {
        rpc_fail(call, error);
        return;
    }
    if (program->has_serializable && !program->needs_latest)
        call->parameters.consistency = CONSISTENCY_SERIALIZABLE;
    struct blob *command = command_encode_program(program->ops, (uint32_t)program->n_ops);
    if (program->has_read)
        call_write_before_read(call, command, on_program_result);
    else
        call_write(call, command, on_program_result);
}

void etcd_txn(struct call *call)
{
    run(call, (Etcd__RequestOp){ .request_txn = call->rpc->request });
}

void etcd_put(struct call *call)
{
    run(call, (Etcd__RequestOp){ .request_put = call->rpc->request });
}

void etcd_delete(struct call *call)
{
    run(call, (Etcd__RequestOp){ .request_delete_range = call->rpc->request });
}

/* Delays the response to Compact until this node has applied the compaction.  Otherwise the
 * client's next serializable read, which this node answers from its own state, could still see the
 * compacted revisions.  Making that read wait for a revision, as after a Put, would not help: a
 * compaction creates no revision. */
static void on_compacted(struct call *call)
{
    const Etcd__CompactRequest *request = call->rpc->request;
    if (rpc_failed(call, 0))
        return;
    call->rpc->has_changed_keys = true; /* A repetition would fail with "compacted". */
    call->parameters.consistency = CONSISTENCY_LINEARIZABLE;
    struct op *op = call_prepare(call, OP_BARRIER);
    if (request->physical) {
        /* Also wait until this node has deleted the old versions from its disk.  That may take
         * longer than the default timeout. */
        op->read.min_swept_revision = (uint64_t)request->revision;
        call->parameters.timeout_ms = call->worker->api->defaults.timeout_max_ms;
    }
    call_submit_op(call, rpc_reply_done);
}

void etcd_compact(struct call *call)
{
    const Etcd__CompactRequest *request = call->rpc->request;
    if (request->revision < 0)
        rpc_fail(call, error_of(ERR_COMPACTED, NULL));
    else
        call_write_before_read(call, command_encode_compact((uint64_t)request->revision),
                               on_compacted);
}
