/* frame.h - defines frames, the messages between nodes.  Besides Raft's own messages, frames carry
 * forwarded requests, snapshots and status reports.  docs/internals/PROTOCOL.md has the layouts.
 *
 * frame_decode is safe to call on untrusted input.  A decoded frame is within the bounds of
 * limits.h, and its slices point into the input. */
#ifndef WIRE_FRAME_FRAME_H
#define WIRE_FRAME_FRAME_H

#include <base/blob.h>
#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <wire/command/command_result.h>
#include <wire/leader_view.h>
#include <wire/log_record.h>
#include <wire/member_change.h>
#include <wire/member_report.h>
#include <wire/snapshot_info.h>

enum frame_type {
    FRAME_RAFT = 1,    /* Carries one Raft message, with its log records if it is an append. */
    FRAME_FORWARD = 2, /* A follower forwards a client's write to the leader. */
    FRAME_FORWARD_REPLY = 3,
    /* A follower asks the leader which index it must apply to serve a linearizable read. */
    FRAME_READ_INDEX = 4,
    FRAME_READ_INDEX_REPLY = 5,
    FRAME_INFO = 6, /* A follower asks the leader for the status of all members. */
    FRAME_INFO_REPLY = 7,
    /* The leader asks a member for the digest of its state at a log index, to detect diverged
     * data. */
    FRAME_DIGEST = 8,
    FRAME_SNAPSHOT_OPEN = 9, /* A follower asks another member for a snapshot that it can fetch. */
    FRAME_SNAPSHOT_OPEN_REPLY = 10,
    FRAME_SNAPSHOT_READ = 11, /* A follower asks for one chunk of an opened snapshot. */
    FRAME_SNAPSHOT_CHUNK = 12,
    FRAME_CHANGE = 13, /* A follower forwards a change of the membership to the leader. */
    FRAME_CHANGE_REPLY = 14,
    FRAME_DIGEST_REPLY = 15,
    /* Each member regularly reports its health and its free space to the others. */
    FRAME_REPORT = 16,
    /* Answers a FRAME_REPORT whose `request` field is not 0.  The report's sender uses the reply to
     * measure the round trip, and to compare the two nodes' clocks. */
    FRAME_REPORT_REPLY = 17,
    /* The leader offers a follower its turn (turns.h), and the follower returns the frame if it has
     * no use for the turn.  `request` is the checksum of the condition. */
    FRAME_TURN = 18,
};
enum { FRAME_TYPE_LAST = FRAME_TURN };

/* A member's answer when the leader asks for the digest of its state at a log index. */
enum digest_status {
    DIGEST_TOO_OLD = 0, /* The member applied that entry too long ago to remember the digest. */
    DIGEST_KNOWN = 1,
    DIGEST_DIVERGED = 2, /* The member already knows that its state differs from the majority's. */
};

/* A traced write is forwarded with its W3C trace id (16 bytes) and the sender's span id (8
 * bytes). */
enum { FORWARD_TRACE_SIZE = 24 };

/* A node's reading of the cluster's clock (cluster_clock.h). */
struct clock_reading {
    uint64_t time_ms;
    uint64_t steps_ms; /* The sum of the steps that the time includes, modulo 2^64. */
    raft_term term;    /* Of the leader from which the time comes, or 0 if it comes from none. */
};

/* One decoded message between nodes.  `type` says which member of the union below is
 * valid. */
struct frame {
    enum frame_type type;
    /* The sender's incarnation.  It is not encoded: the receiver copies it from the envelope. */
    raft_incarnation incarnation;
    /* A number that the sender chooses and the reply repeats.  FRAME_RAFT does not use it. */
    uint64_t request;
    union {
        struct {
            struct raft_msg msg;
            /* For an append, records[i] is the entry with the index msg.append.prev + 1 + i.
             * frame_decode has verified its checksum.  The array is part of the caller's struct
             * frame_scratch. */
            struct record *records;
            /* The records of an append in encoded form, which the follower writes to its log
             * unchanged. */
            struct slice *record_bytes;
        } raft;
        struct {
            uint32_t timeout_ms;
            /* The sender's term, in which the receiver leads as far as the sender knows. */
            raft_term term;
            /* The encoded command, of 1 to COMMAND_SIZE_MAX bytes.  frame_decode checks only this
             * size, so the bytes need not be a valid command. */
            struct slice command;
            /* FORWARD_TRACE_SIZE bytes if the write is traced, otherwise empty. */
            struct slice trace;
        } forward;
        struct {
            /* Why the leader has no `result` for the write, or OK if it has one.  A problem of the
             * leader's own machine, such as a disk failure, is sent as ERR_INTERNAL. */
            enum err err;
            enum outcome outcome; /* Whether the write was applied: yes, no or unknown. */
            /* The state machine's answer, which may be a refusal, as an encoded struct
             * command_result.  Empty unless `err` is OK. */
            struct slice result;
        } forward_reply;
        struct {
            uint32_t timeout_ms;
            raft_term term; /* The sender believes that the receiver is the leader of this term. */
            struct member_change change;
            /* True if the sender has not checked the client's credential, because authentication
             * is off in the state that the sender has applied. */
            bool is_unchecked;
        } change;
        struct {
            enum err err;
            enum outcome outcome;
            /* After an error, a message for the operator, of at most CHANGE_WHY_MAX bytes. */
            struct slice why;
            /* After a success, the leader that the sender knew at that moment.  After
             * ERR_QUORUM_AT_RISK, the voter that is least healthy, or 0. */
            raft_id member;
            /* After a success, the encoded configuration that resulted from the change. */
            struct slice configuration;
        } change_reply;
        struct {
            raft_term term; /* The sender's term. */
        } read_index;
        struct {
            bool ok;
            raft_index index;
        } read_index_reply;
        struct leader_view info_reply;
        struct {
            /* The applied index of the node that asks for the snapshot.  A snapshot older than this
             * index would be useless to that node. */
            raft_index applied;
            /* The checksum of a snapshot that the requesting node has found to be damaged, or 0.
             * The node that gets this request stops offering that snapshot. */
            uint64_t damaged_checksum;
            /* The size of the largest snapshot that the requesting node can store, or 0 for no
             * limit. */
            uint64_t max_size;
        } snapshot_open;
        struct {
            /* The id of the offered snapshot, which the follower passes in each
             * FRAME_SNAPSHOT_READ.  It is 0 if no snapshot is available yet. */
            uint64_t file;
            uint32_t wait_ms; /* If `file` is 0, the follower should ask again after this delay. */
            struct snapshot_info info;
            /* The encoded configuration as of info.index, or empty if the sender does not know
             * it. */
            struct slice configuration;
        } snapshot_open_reply;
        struct {
            uint64_t file, offset;
            uint32_t size; /* The number of bytes to send, from 1 to SNAPSHOT_CHUNK_MAX. */
        } snapshot_read;
        struct {
            uint64_t file, offset, total;
            /* At most SNAPSHOT_CHUNK_MAX bytes from `offset` on.  If `bytes` is empty and `total`
             * is 0, the sender no longer has the snapshot. */
            struct slice bytes;
        } snapshot_chunk;
        struct {
            raft_term term; /* The term in which the sender leads. */
            /* The log index at which the leader wants a digest of the receiver's state.  Never
             * 0. */
            raft_index index;
            /* `agreed_index` is the latest log index at which a majority of the voters had the same
             * digest, and `agreed` is that digest.  Both are 0 until the first agreement. */
            raft_index agreed_index;
            uint64_t agreed;
            /* True if the members' digests at `index` differ, and no digest is shared by a
             * majority. */
            bool undecided;
        } digest;
        struct {
            enum digest_status status;
            uint64_t digest; /* The digest is 0 unless `status` is DIGEST_KNOWN. */
        } digest_reply;
        struct member_report report;
        struct {
            uint64_t wall_ms;
            struct clock_reading cluster;
            /* The list of members, as an encoded struct roster.  Empty unless the receiver is a
             * witness whose own list is out of date. */
            struct slice roster;
        } report_reply;
    };
};

/* The memory into which frame_decode puts the records of an append.  It is large, so callers
 * allocate it once and reuse it. */
struct frame_scratch {
    struct record records[RAFT_BATCH_MAX];
    struct slice record_bytes[RAFT_BATCH_MAX];
};

/* Returns the encoded frame in a new blob, which the caller owns.  For an append, the function
 * copies the encoded records from `raft.record_bytes`, and ignores `raft.records`. */
struct blob *frame_encode(const struct frame *frame);

/* An encoded append takes at most FRAME_OVERHEAD_MAX bytes, plus FRAME_RECORD_OVERHEAD and the
 * record's own size for each record. */
enum { FRAME_OVERHEAD_MAX = 128, FRAME_RECORD_OVERHEAD = 4 };

/* Decodes the first frame of `rest`, and removes it from `rest`.  Returns
 *
 *     ERR_NOT_FOUND  if `rest` is empty
 *     ERR_CORRUPT    if the frame or one of its records is invalid or fails its checksum
 *     ERR_FOREIGN    if the frame is intact, but its type belongs to a later frame version;
 *                    the frame is removed from `rest`, so the caller can decode the next one */
MUST_CHECK enum err frame_decode(struct slice *rest, struct frame_scratch *scratch,
                                 struct frame *out);

#endif
