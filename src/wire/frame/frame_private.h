/* frame_private.h - defines the sizes that all frames share.  It also declares the functions in
 * frame_raft.c that frame.c calls to handle the body of a Raft message. */
#ifndef WIRE_FRAME_FRAME_PRIVATE_H
#define WIRE_FRAME_FRAME_PRIVATE_H

#include <base/limits.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <wire/cursor.h>
#include <wire/frame/envelope.h>
#include <wire/frame/frame.h>

enum {
    FRAME_HEADER_SIZE = 24,
    /* A frame begins with its checksum, which covers the bytes that follow. */
    FRAME_CHECKSUM_SIZE = 8,
    FRAME_SIZE_MAX = PEER_BODY_MAX - ENVELOPE_SIZE,
};

/* The body of a Raft message has two parts.  The frame's checksum covers the first, the *checked*
 * part.  The second part holds the log records of an AppendEntries message, each with its own
 * checksum.  This function returns the size of the first. */
size_t frame_raft_checked_size(enum raft_msg_type type);

void frame_raft_write(struct writer *writer, const struct frame *frame);

/* Sets `checked` to the number of bytes of `body` that the frame's checksum covers.  Returns false
 * if the type of message is unknown, or if `body` is too short. */
bool frame_raft_measure(struct slice body, size_t *checked);
/* Decodes the whole body, and returns false if it is invalid.  The caller has already verified the
 * frame's checksum. */
bool frame_raft_read(struct reader *reader, struct frame_scratch *scratch, struct frame *out);

#endif
