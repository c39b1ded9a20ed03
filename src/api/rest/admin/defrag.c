/* defrag.c - POST /defrag makes this node return the free pages of its LMDB files to the file
 * system.
 *
 * The handler first waits until this node has applied all committed writes, as a linearizable read
 * does.  This way, the defragmentation also covers space freed by a compaction just before the
 * request. */
#include <api/call.h>
#include <api/respond.h>
#include <api/rest/admin/handlers.h>
#include <base/encoding/json.h>
#include <base/err.h>
#include <base/os/shortage.h>
#include <node/op.h>

static void reply(struct call *call)
{
    const struct op *op = &call->op;
    struct json out;
    if (op->err == ERR_NO_SPACE) {
        call_reject(
            call, op->err,
            op->defrag.shortage != SHORTAGE_BLOCKS
                ? shortage_advice(op->defrag.shortage)
                : "free space on that disk, or delete keys and compact; or replace this member "
                  "with a new one",
            "%s", op->why);
    } else if (!call_op_failed(call)) {
        json_init_object(&out);
        json_text(&out, "name", call->worker->api->identity.name);
        json_u64(&out, "bytes_before", op->defrag.bytes_before);
        json_u64(&out, "bytes_after", op->defrag.bytes_after);
        call_reply_object(call, 200, &out);
    }
}

static void on_read_barrier(struct call *call)
{
    if (!call_op_failed(call))
        call_submit(call, OP_DEFRAG, reply);
}

void defrag_post(struct call *call)
{
    /* Never redirect to the leader, because the client wants to defragment this very node. */
    call->parameters.redirect = false;
    call_submit(call, OP_BARRIER, on_read_barrier);
}
