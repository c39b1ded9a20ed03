/* defrag.c - POST /defrag: this node returns the free pages of its files to the file system.
 *
 * An ordinary read comes first, so that a compaction that was acknowledged before the request is
 * applied here. */
#include "../../handlers.h"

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
    call->parameters.redirect = false; /* it is meant for this node */
    call_submit(call, OP_BARRIER, on_read_barrier);
}
