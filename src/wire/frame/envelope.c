/* envelope.c - encodes and validates the envelope. */
#include <wire/frame/envelope.h>

#include <base/limits.h>
#include <wire/checksum.h>
#include <wire/cursor.h>
#include <wire/formats.h>
#include <wire/frame/frame_private.h>

#include <string.h>

enum { CHECKSUM_SIZE = 8, CHECKED_SIZE = ENVELOPE_SIZE - CHECKSUM_SIZE, MAGIC_SIZE = 8 };

static const char magic[MAGIC_SIZE] = { 'H', 'O', 'L', 'D', 'F', 'A', 'S', 'T' };

bool envelope_has_magic(struct slice bytes)
{
    return slice_has_prefix(bytes, slice_of(magic, MAGIC_SIZE));
}

void envelope_encode(const struct envelope *envelope, unsigned char out[ENVELOPE_SIZE])
{
    struct writer writer = writer_of(out, ENVELOPE_SIZE);
    write_slice(&writer, slice_of(magic, MAGIC_SIZE));
    write_u8(&writer, FRAME_VERSION_OLDEST);
    write_u8(&writer, FRAME_VERSION_NEWEST - FRAME_VERSION_OLDEST);
    write_u16(&writer, envelope->cluster_version);
    write_u32(&writer, envelope->n_frames);
    write_u64(&writer, envelope->cluster);
    write_u64(&writer, envelope->from);
    write_u64(&writer, envelope->to);
    write_slice(&writer, slice_of(envelope->incarnation, INCARNATION_SIZE));
    write_u64(&writer, checksum(0, slice_of(out, CHECKED_SIZE)));
}

/* Decodes the envelope into `out`.  Returns NULL if it is valid, or else a message that says what
 * is wrong.
 *
 * The magic number and the frame versions have the same offsets in every release, and are checked
 * before the checksum.  So data from another protocol or another release is not reported as
 * corrupt. */
static const char *envelope_error(struct slice bytes, struct envelope *out)
{
    if (bytes.size < ENVELOPE_SIZE)
        return "the body is too short for an envelope";
    struct reader reader = reader_of(slice_of(bytes.data, ENVELOPE_SIZE));
    if (memcmp(read_bytes(&reader, MAGIC_SIZE), magic, MAGIC_SIZE) != 0)
        return "the body does not begin with a Holdfast envelope";
    unsigned oldest = read_u8(&reader);
    unsigned newest = oldest + read_u8(&reader);
    if (oldest > FRAME_VERSION_NEWEST)
        return "no common frame version: the receiver's program is too old for the sender's; "
               "upgrade one release at a time, and compare the nodes with: holdfast version";
    if (newest < FRAME_VERSION_OLDEST)
        return "no common frame version: the sender's program is too old for the receiver's; "
               "upgrade one release at a time, and compare the nodes with: holdfast version";

    out->has_newer_frames = newest > FRAME_VERSION_NEWEST;
    out->cluster_version = read_u16(&reader);
    out->n_frames = read_u32(&reader);
    out->cluster = read_u64(&reader);
    out->from = read_u64(&reader);
    out->to = read_u64(&reader);
    memcpy(out->incarnation, read_bytes(&reader, INCARNATION_SIZE), INCARNATION_SIZE);
    if (read_u64(&reader) != checksum(0, slice_of(bytes.data, CHECKED_SIZE)))
        return "the envelope does not match its checksum";
    if (out->cluster == 0)
        return "the envelope names no cluster";
    if (out->from == 0 || out->to == 0)
        return "the envelope has no valid sender and receiver";
    if (out->n_frames > (PEER_BODY_MAX - ENVELOPE_SIZE) / FRAME_HEADER_SIZE)
        return "the envelope announces more frames than fit into a body";
    return NULL;
}

enum err envelope_decode(struct slice bytes, struct envelope *out, const char **why)
{
    *out = (struct envelope){ 0 };
    *why = envelope_error(bytes, out);
    return *why == NULL ? OK : ERR_BAD_REQUEST;
}
