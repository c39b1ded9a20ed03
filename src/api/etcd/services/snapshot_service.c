/* snapshot_service.c - etcd's Snapshot method, which `etcdctl snapshot save` calls.  It streams the
 * same backup file as GET /snapshot, followed by the file's SHA-256, which etcd's clients require.
 *
 * The client's call first asks the node to create the backup (OP_BACKUP_OPEN), and keeps the
 * backup's id and size in call->op.  Whenever the client is ready for more, one chunk is read
 * (OP_BACKUP_READ).  Each read uses a child call, so as not to overwrite call->op. */
#include <api/call.h>
#include <api/etcd/errors.h>
#include <api/etcd/etcd.pb-c.h>
#include <api/etcd/etcd_api.h>
#include <api/etcd/message.h>
#include <api/etcd/rpc.h>
#include <api/etcd/rpc_stream.h>
#include <api/etcd/services/services.h>
#include <backup/backup_checksums.h>
#include <base/blob.h>
#include <base/err.h>
#include <base/log.h>
#include <base/slice.h>
#include <node/op.h>

#include <inttypes.h>

enum { CHUNK_SIZE = 64 * 1024 };

struct transfer {
    struct checksums *sums;
    uint64_t left;
};

static void send_bytes(struct call *call, struct slice bytes)
{
    const struct transfer *transfer = call->rpc->state;
    Etcd__SnapshotResponse response = ETCD__SNAPSHOT_RESPONSE__INIT;
    response.remaining_bytes = transfer->left;
    response.version = field_of_text(ETCD_CLUSTER_VERSION);
    response.blob = field_of(bytes);
    stream_send(call, &response);
}

static void send_chunk(struct call *child)
{
    struct call *call = *(struct call **)child->ctx;
    struct transfer *transfer = call->rpc->state;
    if (child->op.err == OK) {
        struct slice part = blob_slice(child->op.backup_read.bytes);
        transfer->left -= part.size;
        checksums_add(transfer->sums, part.data, part.size);
        send_bytes(call, part);
    } else {
        rpc_fail(call, error_of(child->op.err, NULL));
    }
    stream_end_child(call, child);
    stream_wake(call);
}

static void send_trailer(struct call *call)
{
    const struct transfer *transfer = call->rpc->state;
    unsigned char digest[SHA256_SIZE];
    checksums_sha256_bytes(transfer->sums, digest);
    send_bytes(call, slice_of(digest, sizeof digest));
    log_info("sent a snapshot to a client", "index=%" PRIu64 " bytes=%" PRIu64,
             call->op.backup_open.info.index, call->op.backup_open.info.size);
    stream_finish(call);
}

static void on_ready(struct call *call)
{
    struct transfer *transfer = call->rpc->state;
    if (transfer->left == 0) {
        send_trailer(call);
    } else if (stream_oldest_child(call) == NULL) {
        struct call *child = stream_child(call, sizeof(struct call *));
        *(struct call **)child->ctx = call;
        call_prepare(child, OP_BACKUP_READ)->backup_read = (struct backup_read_op){
            .id = call->op.backup_open.id,
            .offset = call->op.backup_open.info.size - transfer->left,
            .size = transfer->left < CHUNK_SIZE ? (size_t)transfer->left : CHUNK_SIZE,
        };
        call_submit_op(child, send_chunk);
    }
}

static void on_closed(struct call *call)
{
    struct transfer *transfer = call->rpc->state;
    call_close_backup(call->worker, call->op.backup_open.id);
    checksums_free(transfer->sums);
}

static void on_snapshot_created(struct call *call)
{
    static const struct stream_events events = { .ready = on_ready,
                                                 .closed = on_closed,
                                                 .may_pause = true };
    if (rpc_failed(call, 0))
        return;
    struct transfer *transfer = rpc_state(call, sizeof *transfer);
    transfer->sums = checksums_new();
    transfer->left = call->op.backup_open.info.size;
    stream_open(call, &events);
}

static void on_read_barrier(struct call *call)
{
    if (!rpc_failed(call, 0))
        call_submit(call, OP_BACKUP_OPEN, on_snapshot_created);
}

/* If the cluster has a leader, the snapshot includes all committed writes.  Without a leader, the
 * node sends its local state, as etcd does, because backups matter most during an outage. */
void etcd_snapshot(struct call *call)
{
    call_catch_up_if_possible(call, on_read_barrier);
}
