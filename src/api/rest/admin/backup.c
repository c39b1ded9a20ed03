/* backup.c - GET /snapshot sends a copy of the whole state, as a backup.
 *
 * The handler first waits until this node has applied all committed writes, unless ?consistency=
 * asks for less.  So the backup has every write that was acknowledged before the request.  Then the
 * node makes a snapshot.  The handler reads it from the node one chunk at a time, and sends each
 * chunk as fast as the client takes it.
 *
 * Only the client knows whether the backup arrived intact.  If it did, the client sends POST
 * /snapshot/verified, which records the time of the last good backup.
 *
 * GET /snapshot/entries sends the committed log entries, from which a client can bring a backup up
 * to any later moment. */
#include <api/call.h>
#include <api/parameters.h>
#include <api/respond.h>
#include <api/rest/admin/handlers.h>
#include <base/blob.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/memory_limit.h>
#include <http/http.h>
#include <node/op.h>
#include <wire/command/command.h>
#include <wire/entry_block.h>
#include <wire/snapshot_info.h>

#include <inttypes.h>
#include <stdio.h>

enum { SNAPSHOT_HEADERS = 7 };

/* The state of one download, stored in call->ctx. */
struct backup {
    struct http_stream *stream; /* The streaming response, or NULL once it has ended. */
    struct backup_open_op file;
    uint64_t offset, began_ms;
};

/* ---- Sending the body */

/* Ends the response, releases the snapshot and frees the call.  If the node is still reading a
 * chunk, this function only ends the response.  send_chunk then calls it again to finish the
 * cleanup. */
static void end_stream(struct call *call)
{
    struct backup *backup = call->ctx;
    call_on_stop(call, NULL);
    if (backup->stream != NULL)
        http_stream_end(backup->stream);
    backup->stream = NULL;
    if (call->submitted)
        return;
    call_close_backup(call->worker, backup->file.id);
    call_end(call);
}

static void read_chunk(void *arg);

static void send_chunk(struct call *call)
{
    struct backup *backup = call->ctx;
    struct op *op = &call->op;
    if (backup->stream != NULL && op->err != OK && op->err != ERR_SHUTTING_DOWN)
        log_warn("cannot read the whole snapshot", "err=%s", err_name(op->err));
    if (backup->stream == NULL || op->err != OK) {
        end_stream(call);
        return;
    }
    struct blob *bytes = blob_ref(op->backup_read.bytes);
    op_clear(op);
    backup->offset += bytes->size;
    bool ready = http_stream_send(backup->stream, bytes);
    if (backup->offset >= backup->file.info.size) {
        log_info("sent a snapshot to a client", "index=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64,
                 backup->file.info.index, backup->file.info.size,
                 call_now_ms(call) - backup->began_ms);
        end_stream(call);
    } else if (ready) {
        read_chunk(call);
    }
}

static void read_chunk(void *arg)
{
    struct call *call = arg;
    const struct backup *backup = call->ctx;
    uint64_t left = backup->file.info.size - backup->offset;
    call_prepare(call, OP_BACKUP_READ)->backup_read = (struct backup_read_op){
        .id = backup->file.id,
        .offset = backup->offset,
        .size = left < HTTP_STREAM_PART ? (size_t)left : HTTP_STREAM_PART,
    };
    call_submit_op(call, send_chunk);
}

static void on_close(void *arg)
{
    struct call *call = arg;
    struct backup *backup = call->ctx;
    log_info("a snapshot download was interrupted",
             "index=%" PRIu64 " bytes=%" PRIu64 " of=%" PRIu64, backup->file.info.index,
             backup->offset, backup->file.info.size);
    backup->stream = NULL;
    end_stream(call);
}

/* ---- Making the snapshot and sending the headers */

static void begin_stream(struct call *call)
{
    struct backup *backup = call->ctx;
    const struct snapshot_info *info = &backup->file.info;
    const struct http_stream_events events = { read_chunk, on_close, call };
    char index[TEXT_NUMBER_MAX], term[TEXT_NUMBER_MAX], revision[TEXT_NUMBER_MAX],
        keys[TEXT_NUMBER_MAX];
    char digest[TEXT_NUMBER_MAX], checksum[TEXT_NUMBER_MAX], name[96];

    snprintf(digest, sizeof digest, "%016" PRIx64, info->digest);
    snprintf(checksum, sizeof checksum, "%016" PRIx64, info->checksum);
    snprintf(name, sizeof name, "attachment; filename=\"holdfast-%" PRIu64 ".backup\"",
             info->revision);
    const struct http_header headers[SNAPSHOT_HEADERS] = {
        { "Holdfast-Snapshot-Index", text_number(info->index, index).data },
        { "Holdfast-Snapshot-Term", text_number(info->term, term).data },
        { "Holdfast-Snapshot-Revision", text_number(info->revision, revision).data },
        { "Holdfast-Snapshot-Keys", text_number(info->keys, keys).data },
        { "Holdfast-Snapshot-Digest", digest },
        { "Holdfast-Snapshot-Checksum", checksum },
        { "Content-Disposition", name },
    };
    backup->stream = call_reply_stream(call, "application/octet-stream", headers, SNAPSHOT_HEADERS,
                                       info->size, &events);
    call_on_stop(call, end_stream);
    if (backup->stream == NULL) {
        end_stream(call);
        return;
    }
    http_stream_allow_pause(backup->stream);
    read_chunk(call);
}

static void on_snapshot_created(struct call *call)
{
    struct backup *backup = call->ctx;
    enum err err = call->op.err;
    backup->file = call->op.backup_open;
    /* A stream keeps up to two parts of the body in memory. */
    const size_t buffered_bytes = (size_t)2 * HTTP_STREAM_PART;
    if (err == OK && http_reply_fits(call->http, buffered_bytes)) {
        begin_stream(call);
    } else if (err == OK) {
        call_close_backup(call->worker, backup->file.id);
        call_reject(call, ERR_OVERLOADED, "",
                    "large requests and responses in flight have reached the memory limit of "
                    "%" PRIu64 " bytes",
                    memory_budget(HTTP_BUFFERED_MAX));
    } else if (err == ERR_OVERLOADED) {
        call_reject(call, err, "try again in a few seconds, or ask another node",
                    "too many snapshot downloads; this node serves %d at a time", BACKUPS_MAX);
    } else if (err == ERR_NO_SPACE) {
        call_fail_err(call, err, "this node's disk has no space for a snapshot");
    } else {
        call_fail_op(call);
    }
}

static void on_read_barrier(struct call *call)
{
    if (!call_op_failed(call))
        call_submit(call, OP_BACKUP_OPEN, on_snapshot_created);
}

void backup_get(struct call *call)
{
    struct backup *backup = memory_new(sizeof *backup);
    call->ctx = backup;
    backup->began_ms = call_now_ms(call);
    call_submit(call, OP_BARRIER, on_read_barrier);
}

static void on_recorded(struct call *call)
{
    struct json out;
    if (call_op_failed(call))
        return;
    json_init_object(&out);
    json_u64(&out, "index", call->op.write.result->index);
    call_reply_object(call, 200, &out);
}

void backup_verified_post(struct call *call)
{
    call_write(call, command_encode_backup_verified(), on_recorded);
}

/* ---- Sending log entries */

static void on_entries_read(struct call *call)
{
    const struct entries_op *entries = &call->op.entries;
    if (call->op.err == ERR_COMPACTED) {
        call_reject(call, ERR_COMPACTED, "ask another node, or begin again with GET /snapshot",
                    "this node's log no longer has the entry after %" PRIu64, entries->after);
        return;
    }
    if (call_op_failed(call))
        return;
    /* A continuous backup polls for new entries several times a second, which would fill the audit
     * log even on an idle cluster.  A response without entries reveals no keys or values.  So mark
     * the call as already audited, which makes audit_response skip it. */
    if (entries->block.n == 0)
        call->is_audited = true;
    struct blob *bytes = entry_block_encode(&entries->block);
    call_reply(call, 200, "application/octet-stream", blob_slice(bytes));
    blob_unref(bytes);
}

void backup_entries_get(struct call *call)
{
    const struct parameters *parameters = &call->parameters;
    call_prepare(call, OP_ENTRIES)->entries = (struct entries_op){
        .has_after = (parameters->given & PARAM_AFTER) != 0,
        .after = parameters->after,
        .is_stored = parameters->stored,
    };
    call_submit_op(call, on_entries_read);
}
