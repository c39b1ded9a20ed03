/* backup.c - GET /snapshot: a copy of the whole state, for backups.
 *
 * An ordinary read comes first, so that everything acknowledged before the request is applied here,
 * or as ?consistency= says. Then the node copies its state to a file, and the file is sent in
 * parts, as fast as the client takes it.  The call lives as long as the stream; each part is an
 * operation. */
#include "../handlers.h"

#include <holdfast/log.h>

#include <inttypes.h>
#include <stdio.h>

enum { NUMBER_TEXT = 24, SNAPSHOT_HEADERS = 7 };

/* Stored in call->room. */
struct backup {
    struct http_stream *stream; /* NULL: it is over */
    uint64_t began_ms;
};

/* ---- the body */

static void drop_copy(struct call *call)
{
    struct call *last = call_new(call->front, NULL);
    last->op.copy = call->op.copy;
    call_submit(last, OP_COPY_DROP, call_end);
}

/* The copy and the call are released once no read is in flight. */
static void end_stream(struct call *call)
{
    struct backup *backup = call->room;
    call_on_stop(call, NULL);
    if (backup->stream != NULL)
        http_stream_end(backup->stream);
    backup->stream = NULL;
    if (call->submitted)
        return;
    drop_copy(call);
    call_end(call);
}

static void read_part(void *arg);

static void send_part(struct call *call)
{
    struct backup *backup = call->room;
    struct op *op = &call->op;
    const struct api_config *config = &call->front->api->config;
    struct blob *bytes = op->bytes;
    op->bytes = NULL;
    if (backup->stream == NULL) {
        blob_unref(bytes);
        end_stream(call);
    } else if (op->err != OK) {
        if (op->err != ERR_SHUTTING_DOWN)
            log_warn("cannot read the whole snapshot", "err=%s", err_name(op->err));
        end_stream(call);
    } else {
        op->offset += bytes->size;
        bool ready = http_stream_send(backup->stream, bytes);
        if (op->offset < op->snapshot.size) {
            if (ready)
                read_part(call);
            return;
        }
        log_info("sent a snapshot to a client", "index=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64,
                 op->snapshot.index, op->snapshot.size,
                 config->now_ms(config->arg) - backup->began_ms);
        end_stream(call);
    }
}

static void read_part(void *arg)
{
    struct call *call = arg;
    uint64_t left = call->op.snapshot.size - call->op.offset;
    call->op.size = left < HTTP_STREAM_PART ? (size_t)left : HTTP_STREAM_PART;
    call_submit(call, OP_COPY_READ, send_part);
}

static void on_lost(void *arg)
{
    struct call *call = arg;
    struct backup *backup = call->room;
    log_info("a snapshot download was interrupted",
             "index=%" PRIu64 " bytes=%" PRIu64 " of=%" PRIu64, call->op.snapshot.index,
             call->op.offset, call->op.snapshot.size);
    backup->stream = NULL;
    end_stream(call);
}

/* ---- the head */

static void begin_stream(struct call *call)
{
    struct backup *backup = call->room;
    const struct snapshot_info *info = &call->op.snapshot;
    const struct http_stream_events events = { read_part, on_lost, call };
    char index[NUMBER_TEXT], term[NUMBER_TEXT], revision[NUMBER_TEXT], keys[NUMBER_TEXT];
    char digest[NUMBER_TEXT], checksum[NUMBER_TEXT], name[96];

    snprintf(index, sizeof index, "%" PRIu64, info->index);
    snprintf(term, sizeof term, "%" PRIu64, info->term);
    snprintf(revision, sizeof revision, "%" PRIu64, info->revision);
    snprintf(keys, sizeof keys, "%" PRIu64, info->keys);
    snprintf(digest, sizeof digest, "%016" PRIx64, info->digest);
    snprintf(checksum, sizeof checksum, "%016" PRIx64, info->checksum);
    snprintf(name, sizeof name, "attachment; filename=\"holdfast-%" PRIu64 ".mdb\"",
             info->revision);
    const struct http_header headers[SNAPSHOT_HEADERS] = {
        { "Holdfast-Snapshot-Index", index },       { "Holdfast-Snapshot-Term", term },
        { "Holdfast-Snapshot-Revision", revision }, { "Holdfast-Snapshot-Keys", keys },
        { "Holdfast-Snapshot-Digest", digest },     { "Holdfast-Snapshot-Checksum", checksum },
        { "Content-Disposition", name },
    };
    backup->stream = call_reply_stream(call, "application/octet-stream", headers, SNAPSHOT_HEADERS,
                                       info->size, &events);
    call_on_stop(call, end_stream);
    if (backup->stream != NULL)
        read_part(call);
    else
        end_stream(call);
}

static void copied(struct call *call)
{
    enum err err = call->op.err;
    if (err == OK && http_reply_has_room(call->http, (size_t)2 * HTTP_STREAM_PART)) {
        begin_stream(call);
    } else if (err == OK) {
        drop_copy(call);
        call_fail_err(call, ERR_OVERLOADED,
                      "the memory limit for large requests and responses has been reached");
    } else if (err == ERR_OVERLOADED) {
        struct problem problem;
        problem_set(&problem, err, "try again in a few seconds, or ask another node",
                    "too many snapshot downloads; this node serves %d at a time", BACKUPS_MAX);
        call_fail(call, &problem);
    } else if (err == ERR_NO_SPACE) {
        call_fail_err(call, err, "this node's disk has no room for a copy of the state");
    } else {
        call_fail_op(call);
    }
}

static void readable(struct call *call)
{
    if (call->op.err == OK)
        call_submit(call, OP_COPY, copied);
    else
        call_fail_op(call);
}

void backup_get(struct call *call)
{
    const struct api_config *config = &call->front->api->config;
    struct backup *backup = call->room = memory_new(sizeof *backup);
    backup->began_ms = config->now_ms(config->arg);
    call_submit(call, OP_READ, readable);
}
